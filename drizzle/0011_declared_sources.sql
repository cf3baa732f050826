-- Compatible with processes that know 0000_baseline.
-- From drizzle/functions/retire_jobs.sql
-- Stops the crons and triggers of the jobs that no current deployment declares. It only deletes the rows that list
-- the sources of replaced deployments.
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
  FOR v_job IN
    SELECT j.queue_id, j.declaration ->> 'name' AS name, j.declaration -> 'schedule' <> 'null' AS has_cron
      FROM "millrace"."jobs" j
      WHERE j.retired_at IS NULL AND j.declaration -> 'name' NOT IN (
        SELECT jsonb_path_query(d.declarations, '$.jobs[*].name') FROM "millrace"."deployments" d WHERE d.state = 'current')
  LOOP
    SELECT s.next_at INTO v_cron_at FROM "millrace"."schedules" s WHERE s.name = v_job.name AND v_job.has_cron FOR UPDATE;
    UPDATE "millrace"."schedules" s SET next_at = NULL, revision = gen_random_uuid() WHERE s.name = v_job.name AND v_job.has_cron;
    UPDATE "millrace"."jobs" j SET retired_at = v_now, cron_at = v_cron_at WHERE j.queue_id = v_job.queue_id;
    UPDATE "millrace"."job_triggers" t SET retired_at = v_now WHERE t.queue_id = v_job.queue_id AND t.retired_at IS NULL;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/apply_declarations.sql
-- Makes a deployment the current one of its app, and returns its id. The caller has locked `deployments`.
--
-- Without a name, only a job in common shows that two deployments are one app. Others may be an earlier version, or another
-- service. So they are only displaced: their jobs stop, and continue without a gap as soon as they show a sign of life.
CREATE OR REPLACE FUNCTION "millrace"."apply_declarations"(
  p_app text,
  p_hash text,
  p_declarations jsonb,
  p_cron_times jsonb,
  p_since timestamptz
) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_id integer;
  v_item jsonb;
  v_names text[] := ARRAY(SELECT j ->> 'name' FROM jsonb_array_elements(p_declarations -> 'jobs') j);
  v_replaced integer[];
  v_before jsonb;
BEGIN
  -- earlier events go by the earlier declarations
  PERFORM "millrace"."route_to_jobs"();
  v_replaced := ARRAY(
    SELECT d.id FROM "millrace"."deployments" d
      WHERE d.state <> 'replaced' AND (d.app = p_app AND (p_app <> '' OR d.declarations -> 'jobs' = '[]')
        OR d.app = '' AND jsonb_path_query_array(d.declarations, '$.jobs[*].name') ?| v_names));
  SELECT jsonb_object_agg(s ->> 'name', s ORDER BY d.applied_at) INTO v_before
    FROM "millrace"."deployments" d CROSS JOIN jsonb_array_elements(d.declarations -> 'streams') s WHERE d.id = ANY (v_replaced);
  UPDATE "millrace"."deployments" d
    SET state = CASE WHEN d.id = ANY (v_replaced) THEN 'replaced' WHEN d.state = 'current' THEN 'displaced' ELSE d.state END,
        alone_since = NULL
    WHERE d.id = ANY (v_replaced) OR d.app = p_app AND (d.state = 'current' OR d.alone_since IS NOT NULL);
  UPDATE "millrace"."deployments" d SET state = 'current', applied_at = clock_timestamp() WHERE d.hash = p_hash
    RETURNING d.id INTO v_id;
  IF NOT FOUND THEN
    INSERT INTO "millrace"."deployments" (app, hash, versions, declarations, state)
      VALUES (p_app, p_hash, '{}', p_declarations, 'current') RETURNING id INTO v_id;
  END IF;

  -- first, because their streams only get a retention if they are new
  PERFORM "millrace"."put_source"(s::json, NULL) FROM jsonb_array_elements(p_declarations -> 'sources') s;
  FOR v_item IN SELECT jsonb_array_elements(p_declarations -> 'streams') LOOP
    PERFORM "millrace"."declare_stream"(v_item, v_before -> (v_item ->> 'name'));
  END LOOP;
  FOR v_item IN SELECT jsonb_array_elements(p_declarations -> 'jobs') LOOP
    PERFORM "millrace"."declare_job"(v_id, v_item, (p_cron_times ->> (v_item ->> 'name'))::timestamptz, p_since);
  END LOOP;
  PERFORM "millrace"."retire_jobs"();
  RETURN v_id;
END
$$;
