-- For an erasure: cancels runs, and deletes them with their dedupe keys. Returns how many. It skips those that remove_runs does. It
-- waits for busy runs, although an erasure has other locks by then: see the cycles in docs/contributing/locks.md.
CREATE OR REPLACE FUNCTION "millrace"."forget_runs"(p_ids bigint[]) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_run record;
BEGIN
  FOR v_run IN SELECT r.id, r.queue_id, r.tenant, r.dedupe_key FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) LOOP
    -- both forms: see assign_shared_keys
    DELETE FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_run.queue_id
      AND k.key IN (v_run.dedupe_key, "millrace"."stored_dedupe_key"(v_run.dedupe_key, v_run.tenant)) AND k.message_id = v_run.id;
  END LOOP;
  PERFORM "millrace"."cancel_runs"(p_ids, NULL, false) WHERE p_ids <> '{}';
  -- a queue that is no job may have kept them
  DELETE FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.state || '' = 'done';
  RETURN "millrace"."remove_runs"(p_ids);
END
$$;
