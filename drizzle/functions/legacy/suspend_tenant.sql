-- suspend_tenant_2 for 0.6.0, which doesn't say who calls.
CREATE OR REPLACE FUNCTION "millrace"."suspend_tenant"(p_tenant text, p_suspended boolean) RETURNS text[]
LANGUAGE sql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
  SELECT "millrace"."suspend_tenant_2"(p_tenant, p_suspended, NULL)
$$;
