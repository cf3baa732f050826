-- Compatible with processes that know 0000_baseline.
-- From drizzle/functions/ready_messages.sql
-- Returns the ids of the first p_limit ready messages of p_types (null: of any type), in the order of a claim. It starts at
-- the queue's front, if there is one (see move_front), and locks nothing. With many delayed messages, Postgres would
-- start parallel workers for the stamps, which takes far longer than the query.
CREATE OR REPLACE FUNCTION "millrace"."ready_messages"(p_queue_id integer, p_types text[], p_limit integer) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  v_stamp bigint;
  v_priorities integer[];
  v_ids bigint[];
BEGIN
  SELECT f.stamp, f.priorities, f.ids INTO v_stamp, v_priorities, v_ids
    FROM "millrace"."queue_fronts" f WHERE f.queue_id = p_queue_id ORDER BY f.rank LIMIT 1;
  IF NOT FOUND THEN
    v_priorities := '{-32768}';
    v_ids := '{0}';
  END IF;
  RETURN ARRAY(
    WITH span AS (SELECT * FROM unnest(v_priorities, v_priorities[2:] || 32768, v_ids) AS s (low, high, id))
    SELECT r.id FROM (
      (SELECT m.priority, m.id FROM span s
        CROSS JOIN LATERAL (
          SELECT m.priority, m.id FROM "millrace"."messages" m
            WHERE m.queue_id = p_queue_id AND m.state = 'ready'
              AND m.priority >= s.low AND m.priority < s.high AND m.id >= s.id
            ORDER BY m.priority, m.id LIMIT p_limit) m
        WHERE p_types IS NULL
        LIMIT p_limit)
      UNION
      SELECT m.priority, m.id FROM unnest(p_types) AS t (type) CROSS JOIN span s
        -- no upper end: after a range of types, the scan wouldn't stop there
        CROSS JOIN LATERAL (
          SELECT m.priority, m.id FROM "millrace"."messages" m
            WHERE m.queue_id = p_queue_id AND m.state = 'ready' AND m.type BETWEEN t.type AND t.type
              AND m.priority >= s.low AND m.id >= s.id
            ORDER BY m.type, m.priority, m.id LIMIT p_limit) m
      UNION
      SELECT m.priority, m.id FROM "millrace"."messages" m
        WHERE m.queue_id = p_queue_id AND m.stamp >= v_stamp AND m.state || '' = 'ready'
          AND (p_types IS NULL OR m.type = ANY (p_types))
    ) r
    ORDER BY r.priority, r.id LIMIT p_limit);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/end_runs.sql
-- Moves the messages of a job to its history, as `succeeded` or `cancelled`, if their lease is the given one. Waiting messages
-- are cancelled without one. Returns the positions (from 1) of those that were moved.
CREATE OR REPLACE FUNCTION "millrace"."end_runs"(
  p_queue_id integer,
  p_state text,
  p_ids bigint[],
  p_leases uuid[],
  p_results text[],
  p_durations_ms bigint[]
)
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_nestloop = off SET enable_mergejoin = off
SET enable_hashjoin = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_positions bigint[];
  v_ids bigint[];
  v_keys text[];
  v_counted boolean;
BEGIN
  WITH gone AS (
    DELETE FROM "millrace"."messages" m
      USING unnest(p_ids, p_leases, p_results, p_durations_ms) WITH ORDINALITY AS g (id, lease, result, ms, position)
      WHERE m.id = ANY (p_ids) AND m.id = g.id AND m.queue_id = p_queue_id
        AND (m.lease_token = g.lease OR p_state = 'cancelled' AND m.state || '' IN ('ready', 'delayed', 'blocked'))
      RETURNING m.id, m.sent_at, m.attempts, m.type, m.key, m.data, m.counted, g.result, g.ms, g.position
  ), kept AS (
    INSERT INTO "millrace"."runs" AS r (id, queue_id, state, started_at, ended_at, result, sent_at, attempts, type, key, data)
      SELECT g.id, p_queue_id, p_state, v_now - g.ms * interval '1 ms', v_now, g.result::json,
          g.sent_at, g.attempts, g.type, g.key, g.data
        FROM gone g
      ON CONFLICT (id) DO UPDATE
        SET state = p_state, started_at = coalesce(r.started_at, excluded.started_at), ended_at = v_now,
            result = excluded.result, sent_at = excluded.sent_at, attempts = excluded.attempts, type = excluded.type,
            key = excluded.key, data = excluded.data
  )
  SELECT array_agg(g.position), array_agg(g.id), array_agg(g.key) FILTER (WHERE g.key IS NOT NULL), bool_or(g.counted)
    INTO v_positions, v_ids, v_keys, v_counted FROM gone g;
  IF EXISTS (SELECT FROM "millrace"."steps" s WHERE s.child_id = ANY (v_ids)) THEN
    PERFORM "millrace"."answer_callers"(v_ids);
  END IF;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."release_keys"(p_queue_id, v_keys);
  END IF;
  -- as in ack_messages
  IF v_counted IS TRUE AND current_setting('millrace.claims_next', true) IS DISTINCT FROM 'on'
    AND "millrace"."ready_messages"(p_queue_id, NULL, 1) <> '{}' THEN
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
  RETURN coalesce(v_positions, '{}');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/bury_messages.sql
-- Moves messages to the dead letters, each with a reason, if their lease is still the given one. Returns the
-- positions (from 1) of those that were moved, and their keys, which the caller has to release.
CREATE OR REPLACE FUNCTION "millrace"."bury_messages"(
  p_queue_id integer,
  p_ids bigint[],
  p_leases uuid[],
  p_reasons text[],
  OUT o_positions bigint[],
  OUT o_keys text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_nestloop = off SET enable_mergejoin = off
SET enable_hashjoin = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_counted boolean;
  v_ids bigint[];
BEGIN
  WITH gone AS (
    DELETE FROM "millrace"."messages" m
      USING unnest(p_ids, p_leases, p_reasons) WITH ORDINALITY AS g (id, lease, reason, position)
      WHERE m.id = ANY (p_ids) AND m.id = g.id AND m.queue_id = p_queue_id AND m.lease_token = g.lease
      RETURNING m.*, g.reason, g.position
  ), buried AS (
    INSERT INTO "millrace"."dead_letters" (id, queue_id, priority, attempts, max_attempts, lease_ms,
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, died_at, reason)
      SELECT g.id, g.queue_id, g.priority, g.attempts, g.max_attempts, g.lease_ms,
          g.backoff_base_ms, g.backoff_max_ms, g.backoff_factor, g.sent_at, g.type, g.key, g.data, g.headers,
          clock_timestamp(),
          coalesce(g.reason, format('attempt %s of %s failed', g.attempts, g.max_attempts))
        FROM gone g
  )
  SELECT array_agg(g.position), array_agg(DISTINCT g.key) FILTER (WHERE g.key IS NOT NULL), bool_or(g.counted), array_agg(g.id)
    INTO o_positions, o_keys, v_counted, v_ids FROM gone g;
  IF v_ids IS NOT NULL THEN
    PERFORM "millrace"."fail_runs"(q.name, v_ids, q.has_failure_hook) FROM "millrace"."queues" q WHERE q.id = p_queue_id AND q.is_job;
  END IF;
  -- others may be waiting for these places of the queue's concurrency
  IF v_counted IS TRUE AND "millrace"."ready_messages"(p_queue_id, NULL, 1) <> '{}' THEN
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/free_places.sql
-- Returns how many more messages can be leased in a queue with this concurrency. It starts at the queue's front, if there
-- is one: see move_front.
CREATE OR REPLACE FUNCTION "millrace"."free_places"(p_queue_id integer, p_concurrency integer) RETURNS integer
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  v_stamp bigint;
  v_from timestamptz;
BEGIN
  SELECT f.stamp, f.counted_at INTO v_stamp, v_from
    FROM "millrace"."queue_fronts" f WHERE f.queue_id = p_queue_id ORDER BY f.rank LIMIT 1;
  RETURN p_concurrency - (
    SELECT count(*) FROM (
      SELECT FROM "millrace"."messages" m
        WHERE m.queue_id = p_queue_id AND m.stamp >= v_stamp AND m.counted AND m.state || '' = 'leased' AND m.due_at < v_from
      UNION ALL
      (SELECT FROM "millrace"."messages" m
        WHERE m.queue_id = p_queue_id AND m.counted AND m.state = 'leased' AND m.due_at >= coalesce(v_from, '-infinity')
        ORDER BY m.due_at, m.id)
      LIMIT p_concurrency) l);
END
$$;
