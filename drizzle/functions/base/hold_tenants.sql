-- Like ensure_tenant, for many tenants, of which one that is refused doesn't stop the others. Without p_hold, it only looks.
--
-- Returns an object with the tenants that need attention: "suspended" for those that are, and {code, message} for those
-- that can't get a webhook.
CREATE OR REPLACE FUNCTION "millrace"."hold_tenants"(p_tenants text[], p_hold boolean) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans) AS $$
DECLARE
  v_known text[] := p_tenants;
  v_missing text[] := CASE WHEN p_hold THEN p_tenants ELSE '{}' END;
BEGIN
  WHILE v_missing <> '{}' LOOP
    -- in one order, so that two calls never wait for each other
    WITH made AS (
      INSERT INTO "millrace"."tenants" (name) SELECT n FROM unnest(v_missing) AS n ORDER BY n COLLATE "C"
        ON CONFLICT DO NOTHING RETURNING name)
    SELECT ARRAY(SELECT unnest(v_known) EXCEPT SELECT m.name FROM made m) INTO v_known;
    -- one that was erased just now is inserted again
    v_missing := ARRAY(
      SELECT n FROM unnest(v_known) AS n
        WHERE (SELECT true FROM "millrace"."tenants" t WHERE t.name = n FOR SHARE) IS NULL);
  END LOOP;
  RETURN (
    SELECT coalesce(jsonb_object_agg(t.name, CASE WHEN t.erasing_since IS NULL THEN '"suspended"'
        ELSE jsonb_build_object('code', 'MR005', 'message', 'the tenant is being erased') END), '{}')
      FROM unnest(v_known) AS n CROSS JOIN LATERAL (SELECT * FROM "millrace"."tenants" t WHERE t.name = n OFFSET 0) t
      WHERE t.suspended_at IS NOT NULL OR t.erasing_since IS NOT NULL);
END
$$;
