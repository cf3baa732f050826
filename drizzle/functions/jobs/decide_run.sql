-- Gives its options to a run that was created without them (J6), if its lease is still the given one. See apply_run_options. An early
-- run waits for settle_early_runs instead, because earlier events may change what becomes of it. Its lease then ends without
-- await_commits, because its handler hasn't started, and without release_keys, because the run is claimed again in 250 ms.
CREATE OR REPLACE FUNCTION "millrace"."decide_run"(p_id bigint, p_lease uuid, p_choice jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_run "millrace"."messages";
BEGIN
  SELECT * INTO v_run FROM "millrace"."messages" m WHERE m.id = p_id AND m.lease_token = p_lease FOR UPDATE;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  IF "millrace"."is_early"(v_run.queue_id, p_id) OR EXISTS (
    -- after release_early_runs, earlier events may still get runs that come before it
    SELECT FROM "millrace"."run_events" n JOIN "millrace"."job_triggers" t ON t.stream_id = n.stream_id
      WHERE n.run_id = p_id AND t.queue_id = v_run.queue_id AND NOT t.cancels AND t.retired_at IS NULL
        AND n."offset" > t."offset" AND t.reserved_ids ? n."offset"::text
  ) THEN
    UPDATE "millrace"."messages" m
      SET state = 'delayed', due_at = clock_timestamp() + interval '250 milliseconds', lease_token = NULL, attempts = m.attempts - 1
      WHERE m.id = p_id;
    PERFORM "millrace"."wake_queue"(v_run.queue_id);
  ELSE
    PERFORM "millrace"."apply_run_options"(v_run, p_choice);
  END IF;
END
$$;
