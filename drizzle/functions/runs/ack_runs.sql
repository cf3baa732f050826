-- Like ack_messages for a job, with the result and the duration of each run. p_claims_next: the same statement goes on to
-- call ack_and_claim, which decides whom to wake.
CREATE OR REPLACE FUNCTION "millrace"."ack_runs"(
  p_queue text,
  p_ids bigint[],
  p_leases uuid[],
  p_results text[],
  p_durations_ms bigint[],
  p_claims_next boolean
)
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, hash_joins) SET enable_hashjoin = on AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_queue_id integer;
  v_ordered boolean;
  v_has_end_hook boolean;
  v_positions bigint[];
  v_ids bigint[];
  v_headers json[];
  v_keys text[];
  v_counted boolean;
BEGIN
  SELECT q.id, "millrace"."key_places"(q.key_concurrency, q.key_order) IS NULL, q.end_hook_id IS NOT NULL
    INTO v_queue_id, v_ordered, v_has_end_hook FROM "millrace"."queues" q WHERE q.name = p_queue;
  IF p_claims_next AND v_ordered THEN
    PERFORM set_config('millrace.claims_next', 'on', true);
  END IF;
  WITH gone AS (
    DELETE FROM "millrace"."messages" m
      USING unnest(p_ids, p_leases, p_results, p_durations_ms) WITH ORDINALITY AS g (id, lease, result, ms, position)
      WHERE m.id = ANY (p_ids) AND m.id = g.id AND m.queue_id = v_queue_id AND m.lease_token = g.lease
      RETURNING m.id, m.sent_at, m.attempts, m.type, m.key, m.data, m.headers, m.counted, m.worker, g.result, g.ms, g.position
  ), kept AS (
    INSERT INTO "millrace"."runs" AS r (id, queue_id, state, started_at, ended_at, result, sent_at, attempts, type, key, data, worker)
      SELECT g.id, v_queue_id, 'succeeded', v_now - g.ms * interval '1 ms', v_now, g.result::json,
          g.sent_at, g.attempts, g.type, g.key, g.data, g.worker
        FROM gone g
      ON CONFLICT (id) DO UPDATE
        SET state = 'succeeded', started_at = coalesce(r.started_at, excluded.started_at), ended_at = v_now,
            result = excluded.result, sent_at = excluded.sent_at, attempts = excluded.attempts, type = excluded.type,
            key = excluded.key, data = excluded.data, worker = excluded.worker
  )
  SELECT array_agg(g.position), array_agg(g.id), array_agg(g.headers) FILTER (WHERE v_has_end_hook),
      array_agg(g.key) FILTER (WHERE g.key IS NOT NULL), bool_or(g.counted)
    INTO v_positions, v_ids, v_headers, v_keys, v_counted FROM gone g;
  -- most successes concern nobody
  IF v_headers IS NOT NULL OR EXISTS (SELECT FROM "millrace"."steps" s WHERE s.child_id = ANY (v_ids))
    OR EXISTS (SELECT FROM "millrace"."fan_out_children" c WHERE c.child_id = ANY (v_ids)) THEN
    PERFORM "millrace"."finish_runs"(v_ids, 'succeeded', v_headers);
  END IF;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."release_keys"(v_queue_id, v_keys);
  END IF;
  IF v_counted THEN
    v_counted := NOT "millrace"."wake_limits"(v_queue_id);
  END IF;
  -- as in ack_messages
  IF v_counted IS TRUE AND current_setting('millrace.claims_next', true) IS DISTINCT FROM 'on'
    AND "millrace"."ready_messages"(v_queue_id, NULL, 1) <> '{}' THEN
    PERFORM "millrace"."wake_queue"(v_queue_id);
  END IF;
  RETURN CASE WHEN cardinality(v_positions) = cardinality(p_ids) THEN '{0}' ELSE coalesce(v_positions, '{}') END;
END
$$;
