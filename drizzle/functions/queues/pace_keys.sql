-- Of the messages that a claim can take, returns one for each key that had no other message within p_gap. The others are
-- delayed until it's their turn. Where a key has several places, only the most urgent one is, and the rest is blocked, as in
-- hold_starts: each start releases the next (Q12). The caller has the locks of the keys.
CREATE OR REPLACE FUNCTION "millrace"."pace_keys"(p_queue_id integer, p_ids bigint[], p_gap interval) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_ids bigint[];
  v_changed boolean;
  v_paced bigint[];
  v_times timestamptz[];
  v_has_places boolean;
  v_firsts bigint[];
  v_keys text[];
BEGIN
  -- If the limit is just being changed, apply_rates wouldn't see what we delay. So all keys wait for a moment instead.
  v_changed := NOT pg_try_advisory_xact_lock_shared("millrace"."key_lock"(p_queue_id, E'\nrates'));
  SELECT v_changed OR interval '1 second' / q.key_rate_limit IS DISTINCT FROM p_gap, q.key_concurrency > 1
    INTO v_changed, v_has_places FROM "millrace"."queues" q WHERE q.id = p_queue_id;
  SELECT array_agg(t.id), array_agg(t.due_at) INTO v_paced, v_times
    FROM (
      SELECT k.id, CASE WHEN v_changed OR p.is_locked THEN v_now + interval '250 ms'
          ELSE greatest(v_now, least(coalesce(p.next_at, v_now), v_now + p_gap)) + (k.rank - 1) * p_gap END AS due_at
        FROM (
          SELECT r.id, r.key, row_number() OVER (PARTITION BY r.key ORDER BY r.priority, r.id) AS rank
            FROM "millrace"."messages" r WHERE r.id = ANY (p_ids) AND r.key IS NOT NULL
        ) k
        LEFT JOIN LATERAL (
          SELECT p.next_at, (SELECT true FROM "millrace"."paces" l WHERE l.ctid = p.ctid FOR UPDATE SKIP LOCKED) IS NULL AS is_locked
            FROM "millrace"."paces" p WHERE p.queue_id = p_queue_id AND p.key = k.key OFFSET 0) p ON true
    ) t
    WHERE t.due_at > v_now;
  SELECT array_agg(g.id) INTO v_ids FROM unnest(p_ids) AS g (id) WHERE g.id <> ALL (coalesce(v_paced, '{}'));
  IF v_has_places AND v_paced IS NOT NULL AND NOT v_changed AND "millrace"."may_block"(p_queue_id) THEN
    SELECT array_agg(f.id), array_agg(f.key) INTO v_firsts, v_keys FROM (
      SELECT DISTINCT ON (m.key) m.id, m.key FROM "millrace"."messages" m WHERE m.id = ANY (v_paced)
        ORDER BY m.key, m.priority, m.id) f;
    PERFORM "millrace"."block_keys"(p_queue_id, v_keys, v_paced, v_firsts || v_ids);
  END IF;
  UPDATE "millrace"."messages" m
    SET state = 'delayed', due_at = v_times[array_position(v_paced, m.id)], paced_until = v_times[array_position(v_paced, m.id)]
    WHERE m.id = ANY (coalesce(v_firsts, v_paced));
  IF v_has_places AND v_ids IS NOT NULL THEN
    PERFORM "millrace"."unblock_heads"(p_queue_id, ARRAY(
      SELECT m.key FROM "millrace"."messages" m
        WHERE m.id = ANY (v_ids) AND m.key IS NOT NULL AND m.key <> ALL (coalesce(v_keys, '{}'))));
  END IF;
  INSERT INTO "millrace"."paces" (queue_id, key, next_at)
    SELECT p_queue_id, m.key, v_now + p_gap FROM "millrace"."messages" m
      WHERE m.id = ANY (v_ids) AND m.key IS NOT NULL
    ON CONFLICT (queue_id, key) DO UPDATE SET next_at = excluded.next_at;
  RETURN v_ids;
END
$$;
