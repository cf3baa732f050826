-- Returns the data of an event for each job that is stalled now, and was a minute ago. One look isn't enough: a run that has
-- just woken up counts from when it was sent. A job gets at most one such event in an hour. The caller has the lock of publish_alerts.
CREATE OR REPLACE FUNCTION "millrace"."report_stalls"() RETURNS SETOF json
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) SET enable_nestloop = on AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_job record;
  v_stalled integer[] := '{}';
BEGIN
  FOR v_job IN SELECT * FROM "millrace"."stall_alerts"() s WHERE s.o_since <= v_now - interval '2 minutes' LOOP
    v_stalled := v_stalled || v_job.o_queue_id;
    IF v_job.o_confirm_at IS NULL THEN
      INSERT INTO "millrace"."job_alerts" AS a (queue_id, stall_seen_at, confirm_at)
        VALUES (v_job.o_queue_id, v_now, v_now + interval '1 minute')
        ON CONFLICT (queue_id) DO UPDATE
          SET stall_seen_at = v_now, confirm_at = greatest(excluded.confirm_at, a.stall_reported_at + interval '1 hour');
    ELSIF v_job.o_confirm_at <= v_now THEN
      UPDATE "millrace"."job_alerts" a SET confirm_at = NULL, stall_reported_at = v_now WHERE a.queue_id = v_job.o_queue_id;
      RETURN NEXT json_build_object('job', v_job.o_name,
        'since', to_char(v_job.o_since AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'));
    END IF;
  END LOOP;
  UPDATE "millrace"."job_alerts" a SET confirm_at = NULL, stall_seen_at = NULL
    WHERE a.queue_id > 0 AND a.confirm_at IS NOT NULL AND a.queue_id <> ALL (v_stalled);
END
$$;
