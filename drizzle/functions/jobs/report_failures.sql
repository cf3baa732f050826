-- Takes the unreported failures of a job, starts its next pause, and returns the data of their event. The pauses are 1, 5,
-- 25 and then 60 minutes. They start again once an hour has passed without a pause. The caller has the lock of publish_alerts, and has
-- seen that there are some.
CREATE OR REPLACE FUNCTION "millrace"."report_failures"(p_queue_id integer) RETURNS json
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) SET enable_nestloop = on AS $$
DECLARE
  v_failed record;
  v_pause_ms integer;
  v_error text;
BEGIN
  WITH taken AS (DELETE FROM "millrace"."unreported_failures" f WHERE f.queue_id = p_queue_id RETURNING f.*)
  SELECT sum(t.count) AS count, min(t.at) AS since, (array_agg(t.run_id ORDER BY t.at DESC))[1] AS run INTO v_failed FROM taken t;
  v_pause_ms := coalesce((
    SELECT least(5 * a.pause_ms, 3600000) FROM "millrace"."job_alerts" a
      WHERE a.queue_id = p_queue_id AND a.paused_until > v_failed.since - interval '1 hour'), 60000);
  INSERT INTO "millrace"."job_alerts" (queue_id, pause_ms, paused_until)
    VALUES (p_queue_id, v_pause_ms, clock_timestamp() + v_pause_ms * interval '1 ms')
    ON CONFLICT (queue_id) DO UPDATE SET pause_ms = excluded.pause_ms, paused_until = excluded.paused_until;
  -- The alert belongs to no tenant, so it would keep a customer's data past an erasure.
  v_error := (SELECT r.error FROM "millrace"."runs" r WHERE r.id = v_failed.run AND r.tenant IS NULL);
  -- The error may quote the run's event, and outlives the run.
  IF v_error IS NOT NULL THEN
    INSERT INTO "millrace"."failed_events" AS f (stream_id, "offset", tenant, run_ids)
      SELECT e.o_stream_id, e.o_offset, '', ARRAY[v_failed.run] FROM "millrace"."event_of_run"(v_failed.run) e
      ON CONFLICT (stream_id, "offset", at) DO UPDATE SET run_ids = f.run_ids || excluded.run_ids;
  END IF;
  RETURN json_build_object('job', (SELECT q.name FROM "millrace"."queues" q WHERE q.id = p_queue_id), 'count', v_failed.count,
    'since', to_char(v_failed.since AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'), 'run', v_failed.run, 'error', v_error);
END
$$;
