-- Stores a job: the limits of its queue, its schedule and its triggers. It never changes whether they are paused. A job that
-- was retired less than a day ago continues where it was, so that a rollback loses no runs.
--
-- It is a part of apply_declarations, so `deployments` and all shared limits are locked. It doesn't check p_job, which the app has
-- built.
--
-- @param p_cron_at when its cron is due next
-- @param p_since a new trigger gets the events from this time on
CREATE OR REPLACE FUNCTION "millrace"."declare_job"(
  p_deployment_id integer,
  p_job jsonb,
  p_cron_at timestamptz,
  p_since timestamptz
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_name text := p_job ->> 'name';
  v_id integer := "millrace"."ensure_queue"(v_name);
  v_recently timestamptz := clock_timestamp() - interval '24 hours';
  v_end_hook_id integer := CASE WHEN p_job ? 'endHook' THEN "millrace"."ensure_queue"(p_job ->> 'endHook') END;
  v_was record;
BEGIN
  SELECT j.declaration, CASE WHEN j.retired_at > v_recently THEN j.cron_at END AS cron_at INTO v_was
    FROM "millrace"."jobs" j WHERE j.queue_id = v_id;
  INSERT INTO "millrace"."jobs" (queue_id, deployment_id, declaration) VALUES (v_id, p_deployment_id, p_job)
    ON CONFLICT (queue_id) DO UPDATE SET deployment_id = p_deployment_id, declaration = p_job, retired_at = NULL, cron_at = NULL;
  PERFORM "millrace"."declare_queue"(v_id, p_job -> 'limits', v_was.declaration -> 'limits');
  PERFORM "millrace"."declare_deadlines"(v_id, p_job);
  -- the first runs may have been sent before this
  INSERT INTO "millrace"."runs" (id, queue_id, dedupe_key)
    SELECT k.message_id, v_id, k.key FROM "millrace"."dedupe_keys" k
      WHERE v_was.declaration IS NULL AND k.queue_id = v_id AND NOT starts_with(k.key, E'\n')
        AND (SELECT m.state FROM "millrace"."messages" m WHERE m.id = k.message_id) <> 'done'
    ON CONFLICT (id) DO NOTHING;
  UPDATE "millrace"."queues" q SET is_job = NOT p_job ? 'consumer', is_consumer = p_job ? 'consumer',
      has_failure_hook = (p_job ->> 'hasFailureHook')::boolean IS TRUE, end_hook_id = v_end_hook_id
    WHERE q.id = v_id;

  PERFORM "millrace"."hold_schedules"(v_name, false);
  IF p_cron_at IS NOT NULL THEN
    INSERT INTO "millrace"."schedules" AS s (name, target_kind, target, cron, time_zone, catch_up, data, next_at)
      VALUES (v_name, 'queue', v_name, p_job #>> '{schedule,cron}', p_job #>> '{schedule,timeZone}',
        p_job #>> '{schedule,catchUp}', 'null', p_cron_at)
      ON CONFLICT (name) DO UPDATE
        SET cron = excluded.cron, time_zone = excluded.time_zone, every_ms = NULL, catch_up = excluded.catch_up,
            next_at = coalesce(CASE WHEN (s.cron, s.time_zone) = (excluded.cron, excluded.time_zone)
              THEN coalesce(s.next_at, v_was.cron_at) END, p_cron_at),
            revision = gen_random_uuid(), failures = 0, last_error = NULL, retry_at = NULL, updated_at = clock_timestamp();
  ELSIF v_was.declaration -> 'schedule' <> 'null' THEN
    UPDATE "millrace"."schedules" s SET next_at = NULL, revision = gen_random_uuid() WHERE s.name = v_name;
  END IF;

  PERFORM "millrace"."declare_triggers"(p_deployment_id, v_id, p_job, p_since);
  IF p_job ? 'consumer' THEN
    PERFORM "millrace"."declare_consumer"(v_id, p_job);
  END IF;
END
$$;
