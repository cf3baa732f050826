-- The key for hiding offsets from a tenant: 64 hexadecimal digits, the same for all its keys and subscriptions.
CREATE OR REPLACE FUNCTION "millrace"."tenant_secret"(p_installation_id uuid, p_tenant text) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN pg_catalog.encode(pg_catalog.sha256(pg_catalog.convert_to(
  p_installation_id::text OPERATOR(pg_catalog.||) ' ' OPERATOR(pg_catalog.||) p_tenant, 'UTF8')), 'hex');
