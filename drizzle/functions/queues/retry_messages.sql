-- Retries messages after the given delay, or after their own backoff: between half of base * factor^(attempt - 1)
-- and all of it, at most max. A negative delay is the minimum for the backoff. After the last attempt, they become
-- dead letters instead, with the error as the reason. One that was replaced meanwhile has no delay, as in park_run. bury_messages gets
-- all of them, but only those without attempts left still have their lease then.
CREATE OR REPLACE FUNCTION "millrace"."retry_messages"(
  p_queue text,
  p_ids bigint[],
  p_leases uuid[],
  p_delays_ms bigint[],
  p_errors text[],
  OUT o_waiting bigint[],
  OUT o_dead bigint[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, hash_joins) SET enable_hashjoin = on AS $$
DECLARE
  v_queue_id integer;
  v_has_limits boolean;
  v_now timestamptz := clock_timestamp();
  v_keys text[];
  v_dead_keys text[];
BEGIN
  SELECT q.id, q.limit_options IS NOT NULL INTO v_queue_id, v_has_limits FROM "millrace"."queues" q WHERE q.name = p_queue;
  WITH waiting AS (
    UPDATE "millrace"."messages" m
      SET state = CASE WHEN w.delay_ms > 0 THEN 'delayed' ELSE 'ready' END,
          due_at = CASE WHEN w.delay_ms > 0 THEN v_now + w.delay_ms * interval '1 ms' END,
          lease_token = NULL,
          last_error = coalesce(w.error, m.last_error)
      FROM (
        -- the random delay is computed here, once, because two columns use it; after 64 attempts, every maximum is
        -- reached
        SELECT c.id, g.position, g.error, g.lease,
            CASE WHEN (SELECT k.key FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_queue_id AND k.key = E'\n' || c.id) IS NOT NULL
              THEN 0 WHEN g.delay_ms >= 0 THEN g.delay_ms ELSE greatest(-g.delay_ms, ceil(
              least(c.backoff_max_ms, c.backoff_base_ms * power(c.backoff_factor, least(c.attempts, 64) - 1))
              * (0.5 + random() / 2)
            )::bigint) END AS delay_ms
          FROM unnest(p_ids, p_leases, p_delays_ms, p_errors) WITH ORDINALITY AS g (id, lease, delay_ms, error, position)
          JOIN "millrace"."messages" c ON c.id = g.id AND c.lease_token = g.lease
          WHERE c.id = ANY (p_ids)
          OFFSET 0
      ) w
      WHERE m.id = ANY (p_ids) AND m.id = w.id AND m.queue_id = v_queue_id AND m.lease_token = w.lease
        AND m.attempts < m.max_attempts
      RETURNING w.position, m.key, "millrace"."await_commits"(m.id, m.headers)
  )
  SELECT coalesce(array_agg(w.position), '{}'), array_agg(DISTINCT w.key) FILTER (WHERE w.key IS NOT NULL)
    INTO o_waiting, v_keys FROM waiting w;
  SELECT coalesce(b.o_positions, '{}'), b.o_keys INTO o_dead, v_dead_keys
    FROM "millrace"."bury_messages"(v_queue_id, p_ids, p_leases, p_errors) b;
  IF v_keys IS NOT NULL OR v_dead_keys IS NOT NULL THEN
    PERFORM "millrace"."release_keys"(v_queue_id, coalesce(v_keys, '{}') || coalesce(v_dead_keys, '{}'));
  END IF;
  IF o_waiting <> '{}' THEN
    PERFORM "millrace"."wake_queue"(v_queue_id), CASE WHEN v_has_limits THEN "millrace"."wake_limits"(v_queue_id) END;
  END IF;
END
$$;
