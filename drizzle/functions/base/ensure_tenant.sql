-- Makes sure that a tenant exists before it gets a webhook or a key, and returns whether it is suspended. Until the
-- caller commits, the tenant can't be suspended, resumed or erased, so those functions also see the new webhook or
-- key.
CREATE OR REPLACE FUNCTION "millrace"."ensure_tenant"(p_tenant text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_suspended boolean;
  v_erasing boolean;
BEGIN
  LOOP
    SELECT t.suspended_at IS NOT NULL, t.erasing_since IS NOT NULL INTO v_suspended, v_erasing
      FROM "millrace"."tenants" t WHERE t.name = p_tenant FOR SHARE;
    EXIT WHEN FOUND;
    INSERT INTO "millrace"."tenants" (name) VALUES (p_tenant) ON CONFLICT DO NOTHING;
  END LOOP;
  IF v_erasing THEN
    RAISE EXCEPTION 'the tenant is being erased' USING ERRCODE = 'MR005';
  END IF;
  RETURN v_suspended;
END
$$;
