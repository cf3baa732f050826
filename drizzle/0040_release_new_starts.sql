-- Compatible with processes that know 0000_baseline.
-- From drizzle/functions/unblock_heads.sql
-- Releases the first message of each key that has no leased message. Where keys have no order, it releases as many
-- as can still be leased; with a key's start limit, at most one for each time that the key is given. The caller holds the locks of the keys.
CREATE OR REPLACE FUNCTION "millrace"."unblock_heads"(p_queue_id integer, p_keys text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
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
      coalesce(q.start_limit, q.key_start_limit) IS NOT NULL, q.key_start_limit IS NOT NULL
    INTO v_places, v_most, v_has_starts, v_has_key_starts
    FROM "millrace"."queues" q WHERE q.id = p_queue_id;
  -- First, so that the few that follow are new ones. Otherwise, none might be left to wait for the key's next start.
  IF v_has_starts AND v_places IS NOT NULL THEN
    PERFORM "millrace"."unblock_started"(p_queue_id, p_keys);
  END IF;
  LOOP
    IF v_places IS NOT NULL THEN
      -- With a rate limit, one for each that is settled. Otherwise, more and more messages would wait for their start times.
      v_ids := ARRAY(
        SELECT b.id FROM (SELECT u.key, count(*) AS times FROM unnest(v_keys) AS u (key) GROUP BY u.key) k
          CROSS JOIN LATERAL "millrace"."leased_of_key"(p_queue_id, k.key) l
          CROSS JOIN LATERAL (
            SELECT b.id FROM "millrace"."messages" b
              WHERE b.queue_id = p_queue_id AND b.key BETWEEN k.key AND k.key AND b.state = 'blocked'
              ORDER BY b.key DESC, b.id
              LIMIT least(v_most, CASE WHEN v_has_key_starts THEN k.times END, greatest(0, v_places - l.o_count))
          ) b);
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
--> statement-breakpoint
-- From drizzle/functions/replace_messages.sql
-- For messages in the modes `replace` and `debounce`: takes over their dedupe keys, and cancels the messages that had them. The
-- arrays are those of send_messages, which has locked the rows of the keys. Returns the ids for the new messages.
--
-- `debounce` spares a message that has started (Q13). In the mode `replace`, one that is running gets a key of its own, which no
-- sender can use, so that drop_replaced deletes it before another attempt. Writing to its row would make its worker wait for the
-- sender's transaction.
--
-- If the longest wait is over, the new message gets the id of the old one, and with it its place. Otherwise, steady sends would
-- keep it at the end of a backlog.
--
-- "millrace"."param" p_offsets of the events that the messages are for; 0: none. An event never replaces a later one.
CREATE OR REPLACE FUNCTION "millrace"."replace_messages"(
  p_queue text,
  p_queue_id integer,
  p_now timestamptz,
  p_ids bigint[],
  p_keys text[],
  p_windows_ms bigint[],
  p_modes text[],
  p_offsets bigint[]
)
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  -- parallel, with an element for each key that is taken over
  v_positions bigint[];
  v_keys text[];
  v_old bigint[];
  v_firsts timestamptz[];
  v_offsets bigint[];
  -- the old messages, by what happens to them
  v_replaced bigint[];
  v_watched bigint[];
  v_overdue bigint[];
  v_unstarted bigint[];
BEGIN
  SELECT array_agg(d.position), array_agg(d.key), array_agg(k.message_id), array_agg(k.first_sent_at),
      array_agg(greatest(nullif(p_offsets[d.position], 0), k.event_offset)),
      array_agg(k.message_id) FILTER (WHERE d.mode = 'replace'),
      array_agg(k.message_id) FILTER (WHERE d.mode = 'debounce' OR d.window_ms < 0),
      array_agg(k.message_id) FILTER (WHERE d.window_ms < 0 AND k.first_sent_at - d.window_ms * interval '1 ms' <= p_now)
    INTO v_positions, v_keys, v_old, v_firsts, v_offsets, v_replaced, v_watched, v_overdue
    FROM "millrace"."first_of_dedupe_keys"(p_keys, p_windows_ms, p_modes) d
    CROSS JOIN LATERAL (SELECT * FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = d.key OFFSET 0) k
    WHERE d.mode IN ('replace', 'debounce') AND k.message_id <> p_ids[d.position]
      AND (nullif(p_offsets[d.position], 0) < k.event_offset) IS NOT TRUE;
  IF v_positions IS NULL THEN
    RETURN p_ids;
  END IF;

  IF v_watched IS NOT NULL THEN
    -- Locked, so that none starts before it is cancelled. Their keys come first, but of many only those whose holders may wait
    -- for these rows: see try_lock_keys.
    PERFORM "millrace"."lock_keys"(p_queue_id, ARRAY(
      SELECT m.key FROM "millrace"."messages" m
        WHERE m.id = ANY (v_watched) AND m.key IS NOT NULL AND m.state || '' IN ('ready', 'delayed', 'blocked')
          AND (cardinality(v_watched) <= 500 OR m.state || '' = 'blocked')
          AND NOT "millrace"."has_started"(m.attempts, m.lapses, m.last_error, m.headers)));
    v_unstarted := ARRAY(
      SELECT m.id FROM "millrace"."messages" m
        WHERE m.id = ANY (v_watched) AND m.state || '' IN ('ready', 'delayed', 'blocked')
          AND NOT "millrace"."has_started"(m.attempts, m.lapses, m.last_error, m.headers)
        FOR UPDATE);
  END IF;
  PERFORM "millrace"."cancel_replaced"(p_queue, v_replaced || v_unstarted, true) WHERE v_replaced || v_unstarted <> '{}';
  INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done)
    SELECT p_queue_id, E'\n' || m.id, m.id, p_now + interval '24 hours', true
      FROM "millrace"."messages" m WHERE m.id = ANY (v_replaced) AND m.state <> 'done'
    ON CONFLICT DO NOTHING;

  IF v_overdue && v_unstarted THEN
    v_overdue := ARRAY(SELECT unnest(v_overdue) INTERSECT SELECT unnest(v_unstarted));
    PERFORM "millrace"."remove_runs"(v_overdue);
    FOR i IN 1..cardinality(v_old) LOOP
      CONTINUE WHEN v_old[i] <> ALL (v_overdue);
      -- remove_runs skips what is locked
      CONTINUE WHEN EXISTS (SELECT FROM "millrace"."runs" r WHERE r.id = v_old[i]);
      p_ids[v_positions[i]] := v_old[i];
    END LOOP;
  END IF;

  -- an insert, because a cancellation can delete a key
  INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done, first_sent_at, event_offset)
    SELECT p_queue_id, u.key, p_ids[u.position], p_now + interval '24 hours', true,
        least(p_now, CASE WHEN u.id IN (SELECT unnest(v_unstarted)) THEN u.first_sent_at END), u.event_offset
      FROM unnest(v_positions, v_keys, v_old, v_firsts, v_offsets) AS u (position, key, id, first_sent_at, event_offset)
    ON CONFLICT (queue_id, key) DO UPDATE
      SET message_id = excluded.message_id, expires_at = excluded.expires_at, until_done = true, unless_failed = false,
          first_sent_at = excluded.first_sent_at, event_offset = excluded.event_offset;
  RETURN p_ids;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/hold_starts.sql
-- Of the messages that a claim can take, returns those that the start limit of their key lets go. For each key that has used it
-- up, one message is delayed until there is room, and the others are blocked behind it, so that a backlog costs nothing while it
-- waits. count_starts releases them again. The caller has the locks of the keys.
CREATE OR REPLACE FUNCTION "millrace"."hold_starts"(p_queue_id integer, p_ids bigint[], p_now timestamptz) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  -- While the limit is being changed (see pace_keys) or many runs are being cancelled, nobody would release what we hold back.
  -- So it only waits for a moment.
  v_is_changing boolean := NOT (
    pg_try_advisory_xact_lock_shared("millrace"."key_lock"(p_queue_id, E'\nrates')) AND "millrace"."may_block"(p_queue_id));
  v_queue record;
  v_key record;
  v_held bigint[];
  v_keys text[];
  v_kept bigint[];
BEGIN
  SELECT q.key_start_limit, q.key_start_period_ms INTO v_queue FROM "millrace"."queues" q WHERE q.id = p_queue_id;
  IF v_queue.key_start_limit IS NULL THEN
    RETURN p_ids;
  END IF;
  FOR v_key IN
    SELECT k.key, k.ids[r.o_room + 1:] AS ids, r.o_next_at FROM (
      SELECT m.key, array_agg(m.id ORDER BY m.priority, m.id) AS ids FROM "millrace"."messages" m
        WHERE m.id = ANY (p_ids) AND m.key IS NOT NULL AND m.started IS NULL GROUP BY m.key) k
      CROSS JOIN LATERAL "millrace"."room_for_starts"("millrace"."key_lock"(p_queue_id, k.key), v_queue.key_start_limit, v_queue.key_start_period_ms,
        p_now, cardinality(k.ids)) r
      WHERE r.o_room < cardinality(k.ids)
  LOOP
    v_held := v_held || v_key.ids;
    v_keys := v_keys || v_key.key;
    IF v_is_changing THEN
      UPDATE "millrace"."messages" m SET state = 'delayed', due_at = p_now + interval '250 ms' WHERE m.id = ANY (v_key.ids);
    ELSE
      UPDATE "millrace"."messages" m SET state = 'delayed', due_at = v_key.o_next_at, paced_until = v_key.o_next_at WHERE m.id = v_key.ids[1];
    END IF;
  END LOOP;
  IF v_held IS NULL THEN
    RETURN p_ids;
  END IF;
  SELECT array_agg(u.id) INTO v_kept FROM unnest(p_ids) AS u (id) WHERE u.id <> ALL (v_held);
  IF NOT v_is_changing THEN
    PERFORM "millrace"."block_keys"(p_queue_id, v_keys, p_ids, v_kept);
  END IF;
  PERFORM "millrace"."unblock_started"(p_queue_id, v_keys);
  RETURN v_kept;
END
$$;
