-- For messages in the modes `replace` and `debounce`: takes over their dedupe keys, and cancels the messages that had them. The arrays
-- are those of send_messages, and the caller has locked the rows of the keys. Returns the ids for the new messages.
--
-- `debounce` spares a message that has started (Q13). In the mode `replace`, one that is running gets a key of its own, which no
-- sender can use, so that drop_replaced deletes it before another attempt. Writing to its row would make its worker wait for the
-- sender's transaction.
--
-- If the longest wait is over, the new message gets the id of the old one, and with it its place. Otherwise, steady sends would
-- keep it at the end of a backlog. Such a run only gets new data, so it isn't cancelled, and its `onEnd` isn't called (R21).
--
-- Postgres doesn't keep the order of those who wait for a row. So a call that commits by itself, which `millrace.called_at` shows,
-- doesn't replace a message that was sent while it waited.
--
-- It has to wait for a busy run, which would otherwise go on beside its successor. With only dedupe rows held, cancel_runs may do
-- that. Without a longest wait, `replace` locks nothing else. For v_unstarted, this locks the keys and then the messages itself, so
-- the cancellation has nothing left to wait for. Never lock a started run in that way: it can be a caller, whose lock comes before
-- keys. A call with both kinds, or with over 500 messages, does wait with keys held: see the cycles in docs/contributing/locks.md.
--
-- @param p_offsets of the events that the messages are for; 0: none. An event never replaces a later one, nor a later send.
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
PLANNER (index_walk) AS $$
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
  v_cancelled bigint[];
  v_freed text[];
BEGIN
  IF p_offsets IS NOT NULL THEN
    PERFORM "millrace"."keep_later_sends"(p_queue_id, p_keys, p_offsets);
  END IF;
  SELECT array_agg(d.position), array_agg(d.key), array_agg(k.message_id), array_agg(k.first_sent_at),
      array_agg(greatest(nullif(p_offsets[d.position], 0), k.event_offset)),
      array_agg(k.message_id) FILTER (WHERE d.mode = 'replace'),
      array_agg(k.message_id) FILTER (WHERE d.mode = 'debounce' OR d.window_ms < 0),
      array_agg(k.message_id) FILTER (WHERE d.window_ms < 0 AND k.first_sent_at - d.window_ms * interval '1 ms' <= p_now)
    INTO v_positions, v_keys, v_old, v_firsts, v_offsets, v_replaced, v_watched, v_overdue
    FROM "millrace"."first_of_dedupe_keys"(p_keys, p_windows_ms, p_modes) d
    CROSS JOIN LATERAL (SELECT * FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = d.key OFFSET 0) k
    WHERE d.mode IN ('replace', 'debounce') AND k.message_id <> p_ids[d.position]
      AND (nullif(p_offsets[d.position], 0) < k.event_offset) IS NOT TRUE
      AND (current_setting('millrace.called_at', true) <> '' AND (
        SELECT m.sent_at > p_now AND m.sent_at <= clock_timestamp() FROM "millrace"."messages" m WHERE m.id = k.message_id)) IS NOT TRUE;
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
  v_cancelled := v_replaced || v_unstarted;
  IF v_overdue && v_unstarted THEN
    -- remove_runs would skip what is locked. Whoever copies an event's data may be waiting for us, so such a run loses its place.
    v_overdue := ARRAY(
      SELECT unnest(v_overdue) INTERSECT SELECT unnest(v_unstarted)
      EXCEPT (SELECT e.run_id FROM "millrace"."run_events" e WHERE e.run_id = ANY (v_overdue)
        EXCEPT SELECT l.run_id FROM (SELECT e.run_id FROM "millrace"."run_events" e WHERE e.run_id = ANY (v_overdue) FOR UPDATE SKIP LOCKED) l));
    PERFORM FROM "millrace"."runs" r WHERE r.id = ANY (v_overdue) FOR UPDATE;
    WITH gone AS (DELETE FROM "millrace"."messages" m WHERE m.id = ANY (v_overdue) RETURNING m.key)
    SELECT array_agg(DISTINCT g.key) INTO v_freed FROM gone g WHERE g.key IS NOT NULL;
    PERFORM "millrace"."release_keys"(p_queue_id, v_freed) WHERE v_freed IS NOT NULL;
    PERFORM "millrace"."remove_runs"(v_overdue);
    FOR i IN 1..cardinality(v_old) LOOP
      CONTINUE WHEN v_old[i] <> ALL (v_overdue);
      p_ids[v_positions[i]] := v_old[i];
    END LOOP;
    v_cancelled := ARRAY(SELECT unnest(v_cancelled) EXCEPT SELECT unnest(v_overdue));
  END IF;
  PERFORM "millrace"."cancel_replaced"(p_queue, v_cancelled, true) WHERE v_cancelled <> '{}';
  INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done)
    SELECT p_queue_id, E'\n' || m.id, m.id, p_now + interval '24 hours', true
      FROM "millrace"."messages" m WHERE m.id = ANY (v_replaced) AND m.state <> 'done'
    ON CONFLICT DO NOTHING;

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
