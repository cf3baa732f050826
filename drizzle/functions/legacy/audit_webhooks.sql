-- audit_webhooks_2 for 0.8.0, which doesn't say what the URL was before.
CREATE OR REPLACE FUNCTION "millrace"."audit_webhooks"(
  p_type text,
  p_by json,
  p_fields text[],
  p_ids text[],
  p_stream_ids integer[],
  p_tenants text[]
) RETURNS void
LANGUAGE sql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
  SELECT "millrace"."audit_webhooks_2"(p_type, p_by, p_fields, p_ids, p_stream_ids, p_tenants, NULL)
$$;
