-- The key in `dedupe_keys` for a tenant's dedupe key (Q15). No dedupe key contains a line break, so no other pair gives the same
-- text. It has no settings, so that Postgres inlines it.
CREATE OR REPLACE FUNCTION "millrace"."stored_dedupe_key"(p_key text, p_tenant text) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
  SELECT CASE WHEN p_tenant OPERATOR(pg_catalog.<>) '' THEN p_key OPERATOR(pg_catalog.||) E'\n' OPERATOR(pg_catalog.||) p_tenant ELSE p_key END
$$;
