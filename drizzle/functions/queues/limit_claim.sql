-- Applies the limits of a queue to a claim of p_limit messages. Returns how many it can take, and what limits it
-- (`paused`, `target`: the target was changed, `concurrency` or `rate`). From here on, claims of the queue take
-- turns, so that together they stay within the limits. Sending and settling never wait for them.
--
-- With a rate limit, each message has its own start time, o_gap after the previous one. o_next_at is the time of
-- the next one: see next_starts.
CREATE OR REPLACE FUNCTION "millrace"."limit_claim"(
  p_queue_id integer,
  p_limit integer,
  p_ahead_ms integer,
  p_target_version integer,
  OUT o_limit integer,
  OUT o_why text,
  OUT o_counted boolean,
  OUT o_next_at timestamptz,
  OUT o_gap interval,
  OUT o_key_gap interval
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans) AS $$
DECLARE
  v_queue record;
  v_free integer;
  v_is_locked boolean;
BEGIN
  SELECT q.paused, q.concurrency, q.rate_limit, q.key_rate_limit, q.target_version INTO v_queue
    FROM "millrace"."queues" q WHERE q.id = p_queue_id;
  o_limit := p_limit;
  IF v_queue.paused OR v_queue.target_version <> p_target_version THEN
    o_limit := 0;
    o_why := CASE WHEN v_queue.paused THEN 'paused' ELSE 'target' END;
    RETURN;
  END IF;
  o_key_gap := interval '1 second' / v_queue.key_rate_limit;
  IF v_queue.concurrency IS NULL AND v_queue.rate_limit IS NULL THEN
    RETURN;
  END IF;
  -- keys are never empty, so this lock belongs to the queue itself
  PERFORM pg_advisory_xact_lock("millrace"."key_lock"(p_queue_id, ''));

  IF v_queue.concurrency IS NOT NULL THEN
    o_counted := true;
    v_free := "millrace"."free_places"(p_queue_id, v_queue.concurrency);
    IF v_free < o_limit THEN
      o_limit := v_free;
      o_why := 'concurrency';
    END IF;
  END IF;

  IF v_queue.rate_limit IS NOT NULL THEN
    o_gap := interval '1 second' / v_queue.rate_limit;
    SELECT p.next_at, (SELECT true FROM "millrace"."paces" l WHERE l.ctid = p.ctid FOR UPDATE SKIP LOCKED) IS NULL INTO o_next_at, v_is_locked
      FROM "millrace"."paces" p WHERE p.queue_id = p_queue_id AND p.key = '';
    -- a claim that waited for this row would hold up a whole drain (D6)
    IF v_is_locked THEN
      SELECT 0, 'rate', clock_timestamp() + interval '1 second' + p_ahead_ms * interval '1 millisecond', NULL INTO o_limit, o_why, o_next_at, o_gap;
      RETURN;
    END IF;
    SELECT s.o_first_at, s.o_count INTO o_next_at, v_free
      FROM "millrace"."next_starts"(o_next_at, clock_timestamp(), v_queue.rate_limit, p_ahead_ms, p_limit) s;
    IF v_free < o_limit THEN
      o_limit := v_free;
      o_why := 'rate';
    END IF;
  END IF;
END
$$;
