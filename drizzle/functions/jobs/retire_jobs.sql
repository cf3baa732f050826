-- Stops the crons and triggers of the jobs that no current deployment declares. It only deletes the rows that list
-- the sources of replaced deployments. Formats pass to the deployments that still have them. A consumer's messages all go together, so
-- no key is left to release.
--
-- @param p_deployment_id a deployment that ends without a successor
CREATE OR REPLACE FUNCTION "millrace"."retire_jobs"(p_deployment_id integer DEFAULT NULL) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_job record;
  v_cron_at timestamptz;
  v_now timestamptz := clock_timestamp();
BEGIN
  LOCK TABLE "millrace"."deployments" IN SHARE ROW EXCLUSIVE MODE;
  UPDATE "millrace"."deployments" d SET state = 'replaced' WHERE d.id = p_deployment_id;
  DELETE FROM "millrace"."sources" s WHERE s.sealed IS NULL AND to_jsonb(s.name) NOT IN (
    SELECT jsonb_path_query(d.declarations, '$.sources[*].name') FROM "millrace"."deployments" d WHERE d.state <> 'replaced');
  PERFORM "millrace"."declare_formats"();
  PERFORM "millrace"."retire_streams"();
  FOR v_job IN
    SELECT j.queue_id, j.declaration ->> 'name' AS name, j.declaration -> 'schedule' <> 'null' AS has_cron,
        j.declaration ? 'consumer' AS is_consumer
      FROM "millrace"."jobs" j
      WHERE j.retired_at IS NULL AND j.declaration -> 'name' NOT IN (
        SELECT jsonb_path_query(d.declarations, '$.jobs[*].name') FROM "millrace"."deployments" d WHERE d.state = 'current')
  LOOP
    SELECT s.next_at INTO v_cron_at FROM "millrace"."schedules" s WHERE s.name = v_job.name AND v_job.has_cron FOR UPDATE;
    UPDATE "millrace"."schedules" s SET next_at = NULL, revision = gen_random_uuid() WHERE s.name = v_job.name AND v_job.has_cron;
    PERFORM "millrace"."hold_schedules"(v_job.name, true);
    UPDATE "millrace"."jobs" j SET retired_at = v_now, cron_at = v_cron_at WHERE j.queue_id = v_job.queue_id;
    UPDATE "millrace"."job_triggers" t SET retired_at = v_now, failure = NULL WHERE t.queue_id = v_job.queue_id AND t.retired_at IS NULL;
    -- they only wake it, as declare_consumer does if it returns
    DELETE FROM "millrace"."messages" m WHERE v_job.is_consumer AND m.queue_id = v_job.queue_id AND m.key = 'batches' AND m.state <> 'done';
  END LOOP;
END
$$;
