-- Stores `startWithinMs` and `finishWithinMs` of a job (R16). Its runs keep the deadlines that they have, unless the option is
-- gone. If `startWithinMs` is new, the runs that wait for their start get it too, because a deployment can send them first. It skips
-- runs that are locked, so that a deploy waits for none.
CREATE OR REPLACE FUNCTION "millrace"."declare_deadlines"(p_queue_id integer, p_job jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
DECLARE
  v_start_ms bigint := p_job ->> 'startWithinMs';
  v_finish_ms bigint := p_job ->> 'finishWithinMs';
  v_was record;
BEGIN
  SELECT q.start_within_ms, q.finish_within_ms INTO v_was FROM "millrace"."queues" q WHERE q.id = p_queue_id;
  IF (v_was.start_within_ms, v_was.finish_within_ms) IS NOT DISTINCT FROM (v_start_ms, v_finish_ms) THEN
    RETURN;
  END IF;
  UPDATE "millrace"."queues" q SET start_within_ms = v_start_ms, finish_within_ms = v_finish_ms WHERE q.id = p_queue_id;
  UPDATE "millrace"."messages" m
    SET start_by = CASE WHEN v_start_ms IS NOT NULL THEN m.start_by END,
        finish_by = CASE WHEN v_finish_ms IS NOT NULL THEN m.finish_by END
    WHERE m.id = ANY (ARRAY(
      SELECT l.id FROM "millrace"."messages" l
        WHERE coalesce(l.finish_by, l.start_by) IS NOT NULL AND l.queue_id = p_queue_id
          AND (v_start_ms IS NULL AND l.start_by IS NOT NULL OR v_finish_ms IS NULL AND l.finish_by IS NOT NULL)
        FOR UPDATE SKIP LOCKED));
  IF v_was.start_within_ms IS NULL AND v_start_ms IS NOT NULL THEN
    -- a run no longer says when its delay has ended, so they count from now on
    UPDATE "millrace"."messages" m SET start_by = greatest(m.due_at, clock_timestamp()) + v_start_ms * interval '1 ms'
      WHERE m.id = ANY (ARRAY(
        SELECT l.id FROM "millrace"."messages" l
          WHERE l.queue_id = p_queue_id AND (l.state = 'ready' OR l.state = 'delayed' OR l.state = 'blocked')
            AND NOT "millrace"."has_started"(l.attempts, l.lapses, l.last_error, l.headers) AND l.finish_by IS NULL
            AND l.headers ->> 'millrace-failed-run' IS NULL
          FOR UPDATE SKIP LOCKED));
  END IF;
END
$$;
