-- The part of sweep_queues for the messages and runs of one queue. It relies on its caller's planner settings. It gives up on a lock
-- that it can't skip, and a repeat of sweep_queues then goes on without the queue (D6).
CREATE OR REPLACE FUNCTION "millrace"."sweep_queue"(
  p_queue_id integer, p_limit integer, OUT o_released bigint, OUT o_died bigint, OUT o_removed bigint, OUT o_more boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (short_waits) AS $$
DECLARE
  v_count bigint;
  v_ids bigint[];
BEGIN
  SELECT d.o_released, d.o_died INTO o_released, o_died FROM "millrace"."release_due"(p_queue_id, p_limit) d;
  IF o_released + o_died > 0 THEN
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
  DELETE FROM "millrace"."messages" m WHERE m.id = ANY (ARRAY(
    SELECT f.id FROM "millrace"."messages" f WHERE f.queue_id = p_queue_id AND f.state = 'done' AND f.due_at <= (SELECT clock_timestamp())
      ORDER BY f.due_at LIMIT p_limit FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS o_removed = ROW_COUNT;
  o_more := o_released + o_died >= p_limit OR o_removed >= p_limit;
  SELECT "millrace"."expired_runs"(q.id, q.retain_finished_ms, p_limit) INTO v_ids FROM "millrace"."queues" q WHERE q.id = p_queue_id AND q.is_job;
  IF v_ids <> '{}' THEN
    v_ids := "millrace"."counted_runs"(p_queue_id, v_ids, p_limit);
    v_count := "millrace"."remove_runs"(v_ids);
    o_removed := o_removed + v_count;
    -- large fan-outs go one by one
    o_more := o_more OR v_count >= p_limit OR v_count BETWEEN 1 AND cardinality(v_ids) - 1;
  END IF;
END
$$;
