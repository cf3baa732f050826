-- Releases the first message of each key that has no leased message. Where keys have no order, it releases as many as can still be
-- leased, by priority; with a key's start limit or shared limit, at most one for each time that the key is given. The caller holds the
-- locks of the keys, and this waits for the blocked messages. Only src/work/queues/update-message.ts calls it without, for a key
-- without an order, where claims block again what is too much.
CREATE OR REPLACE FUNCTION "millrace"."unblock_heads"(p_queue_id integer, p_keys text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_places integer;
  v_most integer;
  v_has_starts boolean;
  v_has_key_starts boolean;
  v_ids bigint[];
  v_keys text[] := p_keys;
BEGIN
  SELECT "millrace"."key_places"(q.key_concurrency, q.key_order), CASE WHEN q.key_rate_limit IS NOT NULL THEN 1 END,
      coalesce(q.start_limit, q.key_start_limit) IS NOT NULL OR q.limit_options && '{startLimit,keyStartLimit}',
      q.key_start_limit IS NOT NULL OR q.limit_options && '{keyConcurrency,keyRateLimit,keyStartLimit}'
    INTO v_places, v_most, v_has_starts, v_has_key_starts
    FROM "millrace"."queues" q WHERE q.id = p_queue_id;
  -- First, so that the few that follow are new ones. Otherwise, none might be left to wait for the key's next start.
  IF v_has_starts AND v_places IS NOT NULL THEN
    PERFORM "millrace"."unblock_started"(p_queue_id, p_keys);
  END IF;
  LOOP
    IF v_places IS NOT NULL THEN
      -- With a rate limit, one for each that is settled. Otherwise, more and more messages would wait for their start times.
      SELECT CASE WHEN count(*) > 0 THEN "millrace"."take_blocked"(p_queue_id, array_agg(k.key),
          array_agg(least(v_most, CASE WHEN v_has_key_starts THEN k.times END, v_places - l.o_count)), NULL) END
        INTO v_ids
        FROM (SELECT u.key, count(*) AS times FROM unnest(v_keys) AS u (key) GROUP BY u.key) k
        CROSS JOIN LATERAL (
          SELECT FROM "millrace"."messages" b
            WHERE b.queue_id = p_queue_id AND b.key BETWEEN k.key AND k.key AND b.state = 'blocked'
            ORDER BY b.key DESC, b.id LIMIT 1) b
        CROSS JOIN LATERAL "millrace"."leased_of_key"(p_queue_id, k.key) l;
    ELSE
      v_ids := ARRAY(
        SELECT h.o_id FROM unnest(v_keys) AS u (key) CROSS JOIN LATERAL "millrace"."head_of_key"(p_queue_id, u.key) h
          WHERE (SELECT l.o_count FROM "millrace"."leased_of_key"(p_queue_id, u.key) l) = 0);
    END IF;
    WITH released AS (
      UPDATE "millrace"."messages" m
        SET state = CASE WHEN m.due_at > v_now THEN 'delayed' ELSE 'ready' END,
            due_at = CASE WHEN m.due_at > v_now THEN m.due_at END
        WHERE m.id = ANY (v_ids) AND m.state || '' = 'blocked'
        RETURNING m.key, m.state
    )
    -- Where a key has no order, a message that isn't due yet takes no place from those behind it.
    SELECT array_agg(r.key) INTO v_keys FROM released r WHERE r.state = 'delayed' AND v_places IS NOT NULL;
    EXIT WHEN v_keys IS NULL;
  END LOOP;
END
$$;
