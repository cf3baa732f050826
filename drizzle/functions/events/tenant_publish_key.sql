-- The key in `publish_keys` for a tenant's idempotency key. Any other key with a line break begins with one, or with the name of a
-- source: see append. It has no settings, so that Postgres inlines it.
CREATE OR REPLACE FUNCTION "millrace"."tenant_publish_key"(p_key text, p_tenant text) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
  SELECT E'\t' OPERATOR(pg_catalog.||) p_tenant OPERATOR(pg_catalog.||) E'\n' OPERATOR(pg_catalog.||) p_key
$$;
