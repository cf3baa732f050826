-- Lets runs whose dead letters were redriven continue at their failed steps (R7). A failure stays if the job's code has
-- started another step after it, because that step may have undone earlier ones. A run of bury_late also continues at the
-- steps that were being retried. Fan-outs that the end of their run has stopped go on.
--
-- redrive_dead_letters has locked their failed callers, and inserted their messages in this transaction. This goes on downwards, and
-- only waits for the called run of a step that has failed. That run doesn't wait for its caller when it ends.
CREATE OR REPLACE FUNCTION "millrace"."reopen_runs"(p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_late bigint[] := ARRAY(SELECT r.id FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND r.state || '' = 'cancelled');
  v_run record;
  v_step record;
  v_child record;
BEGIN
  UPDATE "millrace"."runs" r SET state = NULL, ended_at = NULL, error = NULL, cause_steps = NULL, key = NULL, data = NULL
    WHERE r.id = ANY (p_ids);
  DELETE FROM "millrace"."resumptions" o WHERE o.run_id = ANY (p_ids);
  -- in the order of note_children, because children may be ending
  PERFORM FROM "millrace"."fan_outs" f
    WHERE f.id = ANY (ARRAY(SELECT o.id FROM "millrace"."fan_outs" o WHERE o.run_id = ANY (p_ids))) ORDER BY f.id FOR UPDATE;
  -- They are unfinished again, so they get their dedupe keys back, unless other runs have them. With IS NOT NULL, Postgres 14
  -- would read the whole index of dedupe keys.
  PERFORM "millrace"."assign_shared_keys"(r.queue_id, ARRAY[r.dedupe_key], ARRAY[r.tenant])
    FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND coalesce(r.dedupe_key, '') <> '';
  INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done)
    SELECT r.queue_id, "millrace"."stored_dedupe_key"(r.dedupe_key, r.tenant), r.id, clock_timestamp() + interval '24 hours', true
      FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND coalesce(r.dedupe_key, '') <> ''
    ON CONFLICT DO NOTHING;
  -- The row of a key outlasts the run that had it: see take_dedupe_keys. If it is locked, a sender is taking it.
  FOR v_run IN
    SELECT r.id, r.queue_id, "millrace"."stored_dedupe_key"(r.dedupe_key, r.tenant) AS dedupe_key
      FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND coalesce(r.dedupe_key, '') <> ''
  LOOP
    PERFORM FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_run.queue_id AND k.key = v_run.dedupe_key AND k.message_id <> v_run.id
      FOR UPDATE SKIP LOCKED;
    CONTINUE WHEN NOT FOUND;
    UPDATE "millrace"."dedupe_keys" k SET message_id = v_run.id
      WHERE k.queue_id = v_run.queue_id AND k.key = v_run.dedupe_key
        AND (k.until_done OR k.expires_at <= clock_timestamp()
          OR k.unless_failed AND (SELECT r.state FROM "millrace"."runs" r WHERE r.id = k.message_id) IN ('failed', 'cancelled'))
        AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = k.message_id) IS NULL;
  END LOOP;
  FOR v_step IN
    SELECT s.* FROM (
      SELECT s.ctid AS row, s.run_id, s.name, s.kind, s.child_id, s.state, s.position, max(s.seen) OVER (PARTITION BY s.run_id) AS seen
        FROM "millrace"."steps" s WHERE s.run_id = ANY (p_ids)) s
      WHERE s.state = 'failed' AND s.position > s.seen
        OR s.run_id = ANY (v_late) AND s.state = 'pending' OR s.state = 'waiting' AND s.kind = 'callMany'
  LOOP
    UPDATE "millrace"."steps" s
      SET state = CASE WHEN s.kind IN ('call', 'callMany') THEN 'waiting' ELSE 'pending' END, position = NULL, attempts = 0,
          ended_at = NULL, due_at = CASE WHEN s.state <> 'pending' THEN s.due_at END,
          error = CASE WHEN s.kind NOT IN ('call', 'callMany') THEN s.error END
      WHERE s.ctid = v_step.row;
    -- a caller only waits now, maybe for long, and must not look as if it were failing
    IF v_step.kind IN ('call', 'callMany') THEN
      UPDATE "millrace"."messages" m SET last_error = NULL WHERE m.id = v_step.run_id AND m.last_error IS NOT NULL;
    END IF;
    IF v_step.kind = 'callMany' THEN
      PERFORM "millrace"."resume_fan_out"(v_step.run_id, v_step.name);
    END IF;
    CONTINUE WHEN v_step.child_id IS NULL;
    -- the called run continues too, unless somebody has already retried it
    PERFORM FROM "millrace"."dead_letters" d WHERE d.id = v_step.child_id FOR UPDATE;
    CONTINUE WHEN "millrace"."lock_run"(v_step.child_id);
    SELECT r.state, (SELECT q.name FROM "millrace"."queues" q WHERE q.id = r.queue_id) AS job INTO v_child
      FROM "millrace"."runs" r WHERE r.id = v_step.child_id;
    IF v_child.state = 'succeeded' THEN
      PERFORM "millrace"."answer_callers"(ARRAY[v_step.child_id]);
    ELSIF "millrace"."redrive_dead_letters"(v_child.job, ARRAY[v_step.child_id], 1) = '{}' THEN
      -- it was cancelled or removed, so the step starts a new one
      DELETE FROM "millrace"."steps" s WHERE s.child_id = v_step.child_id;
    END IF;
  END LOOP;
  PERFORM "millrace"."take_back_reached"(p_ids);
END
$$;
