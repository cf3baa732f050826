-- The value of `backlog.format` for a webhook. Webhooks without a tenant wait in a line of their own, so that an event for
-- thousands of them doesn't delay tenants. A row with the bare format key is valid for every webhook.
CREATE OR REPLACE FUNCTION "millrace"."backlog_line"(p_format_key text, p_tenant text) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN CASE WHEN (p_tenant IS NULL) THEN p_format_key OPERATOR(pg_catalog.||) '*' ELSE p_format_key END;
