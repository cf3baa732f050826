-- Applies what has become due: delayed messages become ready. So do messages with expired leases, or they become
-- dead letters if that was their last attempt. Messages that another transaction has locked are
-- left for the next call. If that transaction is the run's own, it is ended (R28).
--
-- It has the keys before bury_messages locks the callers of runs, which is against the usual order. So it only waits 100 ms for
-- a caller, and then leaves all last attempts for the next call: see test/work/steps/lock-order.test.ts.
--
-- A provisional attempt is given back (Q8): the message may never have started, or another one crashed the worker.
-- After two expired leases, workers run the message in a way that leaves no such doubt: see start_message.
-- Only a job with `atMostOnce` sets `provisional` to false for a last attempt: see src/work/steps/at-most-once.ts.
CREATE OR REPLACE FUNCTION "millrace"."release_due"(
  p_queue_id integer,
  p_limit integer,
  OUT o_released bigint,
  OUT o_died bigint
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_from timestamptz := "millrace"."next_due_at"(p_queue_id);
  v_ids bigint[];
  v_keys text[];
  v_dead_ids bigint[];
  v_dead_leases uuid[];
  v_reasons text[];
  v_crashed bigint[];
  v_has_expired boolean;
  v_lock_timeout text;
BEGIN
  SELECT array_agg(d.id) FILTER (WHERE NOT d.exhausted),
      array_agg(DISTINCT d.key) FILTER (WHERE d.key IS NOT NULL AND d.state = 'leased'),
      array_agg(d.id) FILTER (WHERE d.exhausted),
      array_agg(d.lease_token) FILTER (WHERE d.exhausted),
      array_agg(format('the lease of attempt %s of %s ran out', d.attempts, d.max_attempts)
        || CASE WHEN NOT d.provisional THEN '. It may have done its work, so atMostOnce keeps it from starting again' ELSE '' END
        || coalesce('; before that: ' || d.last_error, '')) FILTER (WHERE d.exhausted),
      array_agg(d.id) FILTER (WHERE d.state = 'leased' AND NOT d.exhausted)
    INTO v_ids, v_keys, v_dead_ids, v_dead_leases, v_reasons, v_crashed
    FROM (
      SELECT m.*, m.state = 'leased' AND m.attempts >= m.max_attempts AND m.provisional IS NOT TRUE AS exhausted
        FROM "millrace"."messages" m
        WHERE m.queue_id = p_queue_id AND m.state IN ('delayed', 'leased') AND m.due_at BETWEEN v_from AND v_now
          AND (m.state = 'delayed' OR m.key IS NULL
            OR pg_try_advisory_xact_lock("millrace"."key_lock"(p_queue_id, m.key)))
          AND (m.state = 'delayed' OR pg_try_advisory_xact_lock("millrace"."run_lock"(m.id)))
        ORDER BY m.due_at
        LIMIT p_limit
        FOR UPDATE SKIP LOCKED
    ) d;
  o_released := coalesce(cardinality(v_ids), 0);
  o_died := coalesce(cardinality(v_dead_ids), 0);
  v_has_expired := v_crashed IS NOT NULL OR o_died > 0;
  IF NOT v_has_expired AND o_released < p_limit THEN
    v_has_expired := EXISTS (
      SELECT FROM "millrace"."messages" m
        WHERE m.queue_id = p_queue_id AND m.state IN ('delayed', 'leased') AND m.due_at BETWEEN v_from AND v_now
          AND m.state || '' = 'leased');
  END IF;
  IF v_crashed IS NOT NULL THEN
    PERFORM "millrace"."note_crashes"(p_queue_id, v_crashed);
  END IF;
  IF o_released > 0 THEN
    UPDATE "millrace"."messages" m
      SET state = 'ready', due_at = NULL, lease_token = NULL,
          attempts = m.attempts - (m.state = 'leased' AND m.provisional IS TRUE)::integer,
          lapses = CASE WHEN m.state = 'leased' THEN coalesce(m.lapses, 0) + 1 ELSE m.lapses END
      WHERE m.id = ANY (v_ids);
  END IF;
  IF o_died > 0 THEN
    v_lock_timeout := current_setting('lock_timeout');
    BEGIN
      PERFORM set_config('lock_timeout', '100', true);
      PERFORM "millrace"."note_crashes"(p_queue_id, v_dead_ids);
      PERFORM "millrace"."bury_messages"(p_queue_id, v_dead_ids, v_dead_leases, v_reasons);
      PERFORM set_config('lock_timeout', v_lock_timeout, true);
    EXCEPTION WHEN lock_not_available THEN
      o_died := 0;
    END;
  END IF;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."unblock_heads"(p_queue_id, v_keys);
  END IF;
  IF v_has_expired THEN
    PERFORM "millrace"."end_lost_transactions"(q.id) FROM "millrace"."queues" q WHERE q.id = p_queue_id AND (q.is_job OR q.is_consumer);
  END IF;
END
$$;
