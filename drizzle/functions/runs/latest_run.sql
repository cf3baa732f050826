-- Returns the id of a tenant's latest run with a dedupe key; null: there is none. A p_tenant of null means runs without a tenant.
--
-- Thousands of tenants may use one key, and a tenant may have millions of runs. So this skips back through `runs_dedupe_key` and
-- `runs_tenant` in turns, and only needs as many steps as the shorter list has runs.
CREATE OR REPLACE FUNCTION "millrace"."latest_run"(p_queue_id integer, p_key text, p_tenant text) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_through bigint := 9223372036854775807;
  v_run record;
BEGIN
  IF coalesce(p_tenant, '') = '' THEN
    RETURN (SELECT r.id FROM "millrace"."runs" r
      WHERE r.queue_id = p_queue_id AND r.dedupe_key BETWEEN p_key AND p_key AND coalesce(r.tenant, '') = ''
      ORDER BY r.dedupe_key DESC, r.id DESC LIMIT 1);
  END IF;
  LOOP
    SELECT r.id, r.tenant INTO v_run FROM "millrace"."runs" r
      WHERE r.queue_id = p_queue_id AND r.dedupe_key BETWEEN p_key AND p_key AND r.id <= v_through
      ORDER BY r.dedupe_key DESC, r.id DESC LIMIT 1;
    IF NOT FOUND OR v_run.tenant = p_tenant THEN
      RETURN v_run.id;
    END IF;
    v_through := (SELECT r.id FROM "millrace"."runs" r WHERE r.tenant BETWEEN p_tenant AND p_tenant AND r.id < v_run.id
      ORDER BY r.tenant DESC, r.id DESC LIMIT 1);
  END LOOP;
END
$$;
