-- Moves messages to the dead letters, each with a reason, if their lease is still the given one. Returns the
-- positions (from 1) of those that were moved, and their keys, which the caller has to release. For runs, it waits for their callers
-- (finish_runs), so call it before you lock keys.
CREATE OR REPLACE FUNCTION "millrace"."bury_messages"(
  p_queue_id integer,
  p_ids bigint[],
  p_leases uuid[],
  p_reasons text[],
  OUT o_positions bigint[],
  OUT o_keys text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, hash_joins) SET enable_hashjoin = on AS $$
DECLARE
  v_counted boolean;
  v_ids bigint[];
  v_deadlines timestamptz[];
  v_once boolean[];
BEGIN
  WITH gone AS (
    DELETE FROM "millrace"."messages" m
      USING unnest(p_ids, p_leases, p_reasons) WITH ORDINALITY AS g (id, lease, reason, position)
      WHERE m.id = ANY (p_ids) AND m.id = g.id AND m.queue_id = p_queue_id AND m.lease_token = g.lease
      RETURNING m.*, g.reason, g.position, "millrace"."await_commits"(m.id, m.headers)
  ), buried AS (
    INSERT INTO "millrace"."dead_letters" (id, queue_id, priority, attempts, max_attempts, lease_ms,
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, died_at, reason)
      SELECT g.id, g.queue_id, g.priority, g.attempts, g.max_attempts, g.lease_ms,
          g.backoff_base_ms, g.backoff_max_ms, g.backoff_factor, g.sent_at, g.type, g.key, "millrace"."data_of"(g.id, g.data), g.headers,
          clock_timestamp(),
          coalesce(g.reason, format('attempt %s of %s failed', g.attempts, g.max_attempts))
        FROM gone g
  )
  SELECT array_agg(g.position), array_agg(DISTINCT g.key) FILTER (WHERE g.key IS NOT NULL), bool_or(g.counted), array_agg(g.id),
      -- the mark of `atMostOnce`: see release_due
      array_agg(g.finish_by), array_agg(NOT g.provisional AND g.attempts >= g.max_attempts)
    INTO o_positions, o_keys, v_counted, v_ids, v_deadlines, v_once FROM gone g;
  IF v_ids IS NOT NULL THEN
    PERFORM "millrace"."bury_runs"(q.id, v_ids, v_deadlines, v_once) FROM "millrace"."queues" q WHERE q.id = p_queue_id AND q.is_job;
  END IF;
  IF v_counted THEN
    PERFORM "millrace"."wake_limits"(p_queue_id);
  END IF;
  -- others may be waiting for these places of the queue's concurrency
  IF v_counted IS TRUE AND "millrace"."ready_messages"(p_queue_id, NULL, 1) <> '{}' THEN
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
END
$$;
