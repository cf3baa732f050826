-- Returns the id of a job's run: p_id, or that of p_tenant's latest one with p_dedupe_key; null: there is none. Without a tenant,
-- the key may belong to any one tenant, and is refused if it belongs to several (Q15).
CREATE OR REPLACE FUNCTION "millrace"."locate_run"(p_queue text, p_id bigint, p_dedupe_key text, p_tenant text) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_queue_id integer := (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_queue);
  v_id bigint := p_id;
  v_tenant text := p_tenant;
  v_latest bigint;
BEGIN
  IF p_id IS NULL THEN
    IF p_tenant IS NOT NULL THEN
      v_latest := "millrace"."latest_run"(v_queue_id, p_dedupe_key, p_tenant);
    ELSIF "millrace"."has_several_tenants"(p_queue, p_dedupe_key) THEN
      -- the same words as in src/work/steps/run-address.ts
      RAISE EXCEPTION 'several tenants have a run with this dedupe key: also pass the tenant, as in { dedupeKey, tenant }, or use the run''s id'
        USING ERRCODE = 'MR005';
    ELSE
      SELECT r.id, r.tenant INTO v_latest, v_tenant FROM "millrace"."runs" r
        WHERE r.queue_id = v_queue_id AND r.dedupe_key BETWEEN p_dedupe_key AND p_dedupe_key ORDER BY r.dedupe_key DESC, r.id DESC LIMIT 1;
    END IF;
    -- dedupe_keys has the keys of runs that were sent before the job was declared, but forgets them after their window
    v_id := (SELECT k.message_id FROM "millrace"."dedupe_keys" k
      WHERE k.queue_id = v_queue_id AND k.key = "millrace"."stored_dedupe_key"(p_dedupe_key, v_tenant));
    -- an early run takes no key away from another run, but is about to
    IF v_id IS NULL OR v_latest > v_id AND "millrace"."is_early"(v_queue_id, v_latest) THEN
      v_id := v_latest;
    END IF;
  END IF;
  RETURN CASE WHEN v_queue_id = coalesce(
    (SELECT m.queue_id FROM "millrace"."messages" m WHERE m.id = v_id),
    (SELECT r.queue_id FROM "millrace"."runs" r WHERE r.id = v_id)) THEN v_id END;
END
$$;
