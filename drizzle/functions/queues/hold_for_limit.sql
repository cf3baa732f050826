-- Delays the most urgent of p_ids, which are runs of a key that a shared limit holds back, and puts it in line. It stands for all runs
-- of its job and key, so it takes over from the one that did before. Where the key has no order, the caller blocks the runs
-- that this returns: p_ids, and the run that has waited before.
CREATE OR REPLACE FUNCTION "millrace"."hold_for_limit"(p_queue_id integer, p_key text, p_ids bigint[], p_now timestamptz) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_ids bigint[];
  v_first record;
  v_is_settling boolean;
  v_until timestamptz;
BEGIN
  v_ids := p_ids || ARRAY(
    SELECT w.run_id FROM "millrace"."job_limits" j
      CROSS JOIN LATERAL (
        SELECT w.run_id FROM "millrace"."limit_waits" w WHERE w.subject = "millrace"."key_lock"(j.limit_id, p_key) AND w.queue_id = p_queue_id
          -- a run can keep its id and get another key: see replace_messages
          AND (SELECT m.key FROM "millrace"."messages" m WHERE m.id = w.run_id) = p_key OFFSET 0) w
      WHERE j.queue_id = p_queue_id AND "millrace"."release_waiter"(w.run_id, NULL));
  -- In a key with an order, p_ids only has the first run. Claims never block that run, so it has to be the one that waits.
  -- Otherwise, every claim would pick it again.
  IF v_ids <> p_ids AND (
    SELECT "millrace"."key_places"(q.key_concurrency, q.key_order) FROM "millrace"."queues" q WHERE q.id = p_queue_id) IS NULL THEN
    v_ids := p_ids;
  END IF;
  SELECT m.id, m.started IS TRUE AS has_started INTO v_first FROM "millrace"."messages" m
    WHERE m.id = ANY (v_ids) ORDER BY m.started NULLS LAST, m.priority, m.id LIMIT 1;
  -- Whoever frees a place takes the lock of its key, and then looks at the line. If somebody has it now, they won't see this run.
  SELECT bool_or(NOT pg_try_advisory_xact_lock("millrace"."key_lock"(h.id, p_key))) INTO v_is_settling
    FROM "millrace"."job_limits" j CROSS JOIN LATERAL unnest(("millrace"."limit_places"(j.limit_id, p_key, p_now)).o_queue_ids) AS h (id)
    WHERE j.queue_id = p_queue_id AND j.option = 'keyConcurrency';
  v_until := ("millrace"."wait_for_limit"(p_queue_id, p_key, v_first.id, v_first.has_started, 1, p_now)).o_until;
  IF v_until IS NULL THEN
    RETURN '{}';
  ELSIF v_is_settling OR v_until <= p_now THEN
    v_until := p_now + interval '100 ms';
  END IF;
  UPDATE "millrace"."messages" m SET state = 'delayed', due_at = v_until, paced_until = v_until WHERE m.id = v_first.id;
  RETURN v_ids;
END
$$;
