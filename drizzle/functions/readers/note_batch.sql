-- Stores why a consumer that Millrace runs doesn't get on, or without p_failure, that it does again. After p_max_attempts, it alerts
-- once. The message never runs out of attempts, so the consumer continues when its code is fixed. It locks the trigger before the
-- message, as whoever moves the consumer does.
--
-- Returns false if that is out of date: the lease is lost, or somebody has moved the consumer since p_place was read.
--
-- @param p_failure `offset` and `error`
-- @param p_max_attempts null: nothing has failed, but a batch has been open for too long. That alerts at once, and blocks nothing
-- @param p_is_over the attempt has failed, and is retried here, so that no move comes in between. Otherwise, the one before it has
CREATE OR REPLACE FUNCTION "millrace"."note_batch"(
  p_job text,
  p_id bigint,
  p_lease uuid,
  p_place json,
  p_failure jsonb,
  p_max_attempts integer,
  p_is_over boolean,
  p_delay_ms bigint
) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_trigger record;
  v_attempts integer;
  v_since timestamptz;
  v_failure jsonb;
BEGIN
  SELECT * INTO v_trigger FROM "millrace"."job_triggers" t
    WHERE t.stream_id = (p_place ->> 'streamId')::integer AND t.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_job)
      AND t.retired_at IS NULL FOR UPDATE;
  IF p_failure IS NOT NULL AND NOT EXISTS (
    SELECT FROM "millrace"."offsets" o WHERE o.stream_id = v_trigger.stream_id AND o.tenant = '' AND o.consumer = v_trigger.consumer
      AND o."offset" = (p_place ->> 'after')::bigint
      AND (v_trigger.rebuild > coalesce((p_place ->> 'dueRebuild')::bigint, (p_place ->> 'rebuild')::bigint, 0)) IS NOT TRUE
  ) THEN
    RETURN false;
  END IF;
  UPDATE "millrace"."messages" m
    SET attempts = CASE WHEN p_failure IS NULL THEN 1 ELSE least(m.attempts, 500) END, last_error = p_failure ->> 'error'
    WHERE m.id = p_id AND m.lease_token = p_lease RETURNING m.attempts - (NOT p_is_over)::integer INTO v_attempts;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  IF p_failure IS NOT NULL THEN
    v_since := coalesce((v_trigger.failure ->> 'since')::timestamptz, clock_timestamp());
    v_failure := CASE WHEN p_is_over THEN p_failure ELSE coalesce(v_trigger.failure, p_failure) END
      || jsonb_build_object('since', to_char(v_since AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'),
      'isBlocked', (v_attempts >= p_max_attempts OR (v_trigger.failure ->> 'isBlocked')::boolean) IS TRUE);
  END IF;
  UPDATE "millrace"."job_triggers" t SET failure = v_failure WHERE t.stream_id = v_trigger.stream_id AND t.queue_id = v_trigger.queue_id;
  IF p_is_over THEN
    PERFORM "millrace"."retry_messages"(p_job, ARRAY[p_id], ARRAY[p_lease], ARRAY[p_delay_ms], ARRAY[p_failure ->> 'error']);
  END IF;
  IF (v_failure ->> 'isBlocked')::boolean AND (v_trigger.failure ->> 'isBlocked')::boolean IS NOT TRUE
    OR p_max_attempts IS NULL AND v_trigger.failure IS NULL THEN
    PERFORM "millrace"."append_alerts"('{reader.behind}', ARRAY["millrace"."reader_alert"(v_trigger.stream_id, 'consumer', v_trigger.consumer, 'stalled', v_since,
      coalesce((SELECT r.missed FROM "millrace"."reader_states" r
        WHERE (r.stream_id, r.kind, r.tenant, r.name) = (v_trigger.stream_id, 'consumer', '', v_trigger.consumer)), 0))]);
  END IF;
  RETURN true;
END
$$;
