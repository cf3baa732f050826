-- Whether a job has runs with this dedupe key for more than one tenant. Runs without a tenant count as one tenant.
--
-- It reads all runs with the key, which can be many. So in a job that has never started a tenant's run, it stops after the latest 100.
CREATE OR REPLACE FUNCTION "millrace"."has_several_tenants"(p_queue text, p_key text) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_queue record;
  v_first text;
  v_tenant text;
BEGIN
  SELECT q.id, q.has_tenants INTO v_queue FROM "millrace"."queues" q WHERE q.name = p_queue;
  -- a run without a tenant has no row in `runs` until its job is declared
  v_first := (SELECT m.tenant FROM "millrace"."messages" m
    WHERE m.id = (SELECT k.message_id FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_queue.id AND k.key = p_key));
  FOR v_tenant IN
    SELECT coalesce(r.tenant, '') FROM "millrace"."runs" r WHERE r.queue_id = v_queue.id AND r.dedupe_key BETWEEN p_key AND p_key
      ORDER BY r.dedupe_key DESC, r.id DESC LIMIT CASE WHEN NOT v_queue.has_tenants THEN 100 END
  LOOP
    v_first := coalesce(v_first, v_tenant);
    IF v_tenant <> v_first THEN
      RETURN true;
    END IF;
  END LOOP;
  RETURN false;
END
$$;
