-- Compatible with processes that know 0000_baseline.
CREATE TABLE "millrace"."starts" (
	"subject" bigint NOT NULL,
	"number" bigint NOT NULL,
	"at" timestamp with time zone NOT NULL,
	"queue_id" integer NOT NULL,
	CONSTRAINT "starts_subject_number_pk" PRIMARY KEY("subject","number")
);
--> statement-breakpoint
ALTER TABLE "millrace"."dedupe_keys" ADD COLUMN "unless_failed" boolean DEFAULT false NOT NULL;
--> statement-breakpoint
ALTER TABLE "millrace"."dedupe_keys" ADD COLUMN "first_sent_at" timestamp with time zone;
--> statement-breakpoint
ALTER TABLE "millrace"."dedupe_keys" ADD COLUMN "event_offset" bigint;
--> statement-breakpoint
ALTER TABLE "millrace"."messages" ADD COLUMN "started" boolean;
--> statement-breakpoint
ALTER TABLE "millrace"."queues" ADD COLUMN "start_limit" integer;
--> statement-breakpoint
ALTER TABLE "millrace"."queues" ADD COLUMN "start_period_ms" bigint;
--> statement-breakpoint
ALTER TABLE "millrace"."queues" ADD COLUMN "key_start_limit" integer;
--> statement-breakpoint
ALTER TABLE "millrace"."queues" ADD COLUMN "key_start_period_ms" bigint;
--> statement-breakpoint
ALTER TABLE "millrace"."queues" ADD COLUMN "key_order" boolean;
--> statement-breakpoint
CREATE INDEX "starts_at" ON "millrace"."starts" USING btree ("queue_id","at");
--> statement-breakpoint
CREATE INDEX "dedupe_keys_unless_failed" ON "millrace"."dedupe_keys" USING btree ("message_id") WHERE "millrace"."dedupe_keys"."unless_failed";
--> statement-breakpoint
CREATE INDEX "messages_started" ON "millrace"."messages" USING btree ("queue_id","priority","id") WHERE "millrace"."messages"."started" and "millrace"."messages"."state" = 'ready';
--> statement-breakpoint
CREATE INDEX "messages_started_blocked" ON "millrace"."messages" USING btree ("queue_id","key" NULLS FIRST,"id") WHERE "millrace"."messages"."started" and "millrace"."messages"."state" = 'blocked';
--> statement-breakpoint
-- From drizzle/functions/key_places.sql
-- How many messages of a key can be leased at once, from the columns of a queue; null: one, and they keep their order (Q12).
CREATE OR REPLACE FUNCTION "millrace"."key_places"(p_key_concurrency integer, p_key_order boolean) RETURNS integer
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
  SELECT CASE WHEN p_key_order IS FALSE OR p_key_concurrency OPERATOR(pg_catalog.>) 1 THEN coalesce(p_key_concurrency, 1) END
$$;
--> statement-breakpoint
-- From drizzle/functions/first_of_dedupe_keys.sql
-- Of messages that are sent together, selects the one that is sent for each dedupe key: the first, or the last in
-- the modes `replace` and `debounce`. Sorted by key, so that two senders with the same keys can't deadlock.
CREATE OR REPLACE FUNCTION "millrace"."first_of_dedupe_keys"(p_keys text[], p_windows_ms bigint[], p_modes text[])
RETURNS TABLE (key text, window_ms bigint, mode text, "position" bigint)
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
  SELECT DISTINCT ON (u.key) u.key, u.window_ms, coalesce(u.mode, 'window'), u.position
    FROM unnest(p_keys, p_windows_ms, p_modes) WITH ORDINALITY AS u (key, window_ms, mode, position)
    WHERE u.key IS NOT NULL
    ORDER BY u.key, CASE WHEN u.mode IN ('replace', 'debounce') THEN -u.position ELSE u.position END
$$;
--> statement-breakpoint
-- From drizzle/functions/take_dedupe_keys.sql
-- For messages whose dedupe keys are taken by others: takes over the key if the other message is done, and the key is only valid
-- until then or its window is over. A key from the mode `unlessFailed` is also free if its message has failed or was cancelled.
-- The modes `replace` and `debounce` are left to replace_messages.
--
-- The caller has locked the rows of the keys. Separate statements after that are sure to see the messages of the
-- previous lock holders.
CREATE OR REPLACE FUNCTION "millrace"."take_dedupe_keys"(
  p_queue_id integer,
  p_ids bigint[],
  p_keys text[],
  p_windows_ms bigint[],
  p_modes text[]
)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  d record;
BEGIN
  FOR d IN
    SELECT * FROM "millrace"."first_of_dedupe_keys"(p_keys, p_windows_ms, p_modes) f WHERE f.mode NOT IN ('replace', 'debounce')
  LOOP
    UPDATE "millrace"."dedupe_keys" k
      SET message_id = p_ids[d.position], until_done = d.mode = 'untilDone', unless_failed = d.mode = 'unlessFailed',
          expires_at = clock_timestamp() + d.window_ms * interval '1 ms', first_sent_at = NULL
      WHERE k.queue_id = p_queue_id AND k.key = d.key AND k.message_id <> p_ids[d.position]
        AND (k.until_done OR k.expires_at <= clock_timestamp() OR k.unless_failed AND (
          (SELECT l.id FROM "millrace"."dead_letters" l WHERE l.id = k.message_id) IS NOT NULL
          OR (SELECT r.state FROM "millrace"."runs" r WHERE r.id = k.message_id) IN ('failed', 'cancelled')))
        AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = k.message_id AND m.queue_id = p_queue_id AND m.state <> 'done') IS NULL;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/has_started.sql
-- Whether a waiting message has had an attempt, from its columns of these names. An attempt that was given back doesn't count,
-- unless it has saved something.
CREATE OR REPLACE FUNCTION "millrace"."has_started"(p_attempts integer, p_lapses integer, p_last_error text, p_headers json)
RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
  SELECT p_attempts OPERATOR(pg_catalog.>) 0 OR p_lapses IS NOT NULL OR p_last_error IS NOT NULL
    OR (p_headers OPERATOR(pg_catalog.->>) 'millrace-steps'::text) IS NOT NULL
$$;
--> statement-breakpoint
-- From drizzle/functions/free_dedupe_keys.sql
-- Frees the keys from the mode `unlessFailed` of messages that have failed or were cancelled. Call it when the last record of
-- that is deleted; until then, take_dedupe_keys finds out by itself. Without p_waits, it skips keys that a sender has locked.
CREATE OR REPLACE FUNCTION "millrace"."free_dedupe_keys"(p_ids bigint[], p_waits boolean) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  IF NOT p_waits THEN
    p_ids := ARRAY(
      SELECT k.message_id FROM "millrace"."dedupe_keys" k WHERE k.unless_failed AND k.message_id = ANY (p_ids) FOR UPDATE SKIP LOCKED);
  END IF;
  DELETE FROM "millrace"."dedupe_keys" k WHERE k.unless_failed AND k.message_id = ANY (p_ids);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/unblock_started.sql
-- Where keys have no order, releases as many blocked messages that have started before as their keys have free places. They
-- must not wait behind those that a start limit holds back (Q11). The caller holds the locks of the keys.
CREATE OR REPLACE FUNCTION "millrace"."unblock_started"(p_queue_id integer, p_keys text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_places integer := (SELECT "millrace"."key_places"(q.key_concurrency, q.key_order) FROM "millrace"."queues" q WHERE q.id = p_queue_id);
BEGIN
  UPDATE "millrace"."messages" m
    SET state = CASE WHEN m.due_at > v_now THEN 'delayed' ELSE 'ready' END, due_at = CASE WHEN m.due_at > v_now THEN m.due_at END
    WHERE m.state || '' = 'blocked' AND m.id = ANY (ARRAY(
      SELECT b.id FROM (SELECT DISTINCT u.key FROM unnest(p_keys) AS u (key) WHERE v_places IS NOT NULL) k
        CROSS JOIN LATERAL "millrace"."leased_of_key"(p_queue_id, k.key) l
        CROSS JOIN LATERAL (
          SELECT b.id FROM "millrace"."messages" b
            WHERE b.queue_id = p_queue_id AND b.key BETWEEN k.key AND k.key AND b.state = 'blocked' AND b.started
            ORDER BY b.key NULLS FIRST, b.id LIMIT greatest(0, v_places - l.o_count)) b));
END
$$;
--> statement-breakpoint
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
  IF v_has_starts AND v_places IS NOT NULL THEN
    PERFORM "millrace"."unblock_started"(p_queue_id, p_keys);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/cancel_messages.sql
-- Deletes waiting messages, and returns their ids. Messages that are leased or done aren't deleted. As in claims,
-- the locks of their keys are taken first, to avoid deadlocks.
CREATE OR REPLACE FUNCTION "millrace"."cancel_messages"(p_queue text, p_ids bigint[]) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_queue_id integer;
  v_is_job boolean;
  v_keys text[];
  v_cancelled bigint[];
BEGIN
  SELECT q.id, q.is_job INTO v_queue_id, v_is_job FROM "millrace"."queues" q WHERE q.name = p_queue;
  SELECT array_agg(DISTINCT m.key) INTO v_keys
    FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.queue_id = v_queue_id AND m.key IS NOT NULL;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."lock_keys"(v_queue_id, v_keys);
  END IF;
  IF v_is_job THEN
    RETURN ARRAY(SELECT p_ids[u.position] FROM unnest("millrace"."end_runs"(v_queue_id, 'cancelled', p_ids, NULL, NULL, NULL)) AS u (position));
  END IF;
  WITH gone AS (
    DELETE FROM "millrace"."messages" m
      WHERE m.id = ANY (p_ids) AND m.queue_id = v_queue_id AND m.state IN ('ready', 'delayed', 'blocked')
      RETURNING m.id
  )
  SELECT array_agg(g.id) INTO v_cancelled FROM gone g;
  PERFORM "millrace"."free_dedupe_keys"(v_cancelled, true);
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."release_keys"(v_queue_id, v_keys);
  END IF;
  RETURN coalesce(v_cancelled, '{}');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/remove_runs.sql
-- Deletes runs that have ended, with their steps, entries and dead letters. Returns how many. It skips those that are
-- just being retried, or get a copy of their event's data.
CREATE OR REPLACE FUNCTION "millrace"."remove_runs"(p_ids bigint[]) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_dead bigint[] := ARRAY(SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (p_ids) ORDER BY d.id FOR UPDATE SKIP LOCKED);
  v_busy bigint[] := ARRAY(SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (p_ids) AND d.id <> ALL (v_dead) ORDER BY d.id);
  v_ids bigint[];
  v_sharing bigint[] := ARRAY(SELECT e.run_id FROM "millrace"."run_events" e WHERE e.run_id = ANY (p_ids) FOR UPDATE SKIP LOCKED);
BEGIN
  v_busy := v_busy || ARRAY(
    SELECT e.run_id FROM "millrace"."run_events" e WHERE e.run_id = ANY (p_ids) EXCEPT SELECT unnest(v_sharing));
  v_ids := ARRAY(
    SELECT r.id FROM "millrace"."runs" r
      WHERE r.id = ANY (p_ids) AND r.id <> ALL (v_busy) AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = r.id) IS NULL
      FOR UPDATE SKIP LOCKED);
  v_ids := "millrace"."remove_fan_outs"(v_ids);
  PERFORM "millrace"."free_dedupe_keys"(ARRAY(SELECT r.id FROM "millrace"."runs" r WHERE r.id = ANY (v_ids) AND r.state <> 'succeeded'), false);
  DELETE FROM "millrace"."runs" r WHERE r.id = ANY (v_ids);
  DELETE FROM "millrace"."steps" s WHERE s.run_id = ANY (v_ids);
  DELETE FROM "millrace"."run_entries" e WHERE e.run_id = ANY (v_ids);
  IF v_sharing <> '{}' THEN
    DELETE FROM "millrace"."run_events" e WHERE e.run_id = ANY (v_ids);
  END IF;
  IF v_dead <> '{}' THEN
    DELETE FROM "millrace"."dead_letters" d WHERE d.id = ANY (v_ids);
  END IF;
  RETURN cardinality(v_ids);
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
    -- locked, so that none starts before it is cancelled
    PERFORM "millrace"."lock_keys"(p_queue_id, ARRAY(
      SELECT m.key FROM "millrace"."messages" m
        WHERE m.id = ANY (v_watched) AND m.key IS NOT NULL AND m.state || '' IN ('ready', 'delayed', 'blocked')
          AND NOT "millrace"."has_started"(m.attempts, m.lapses, m.last_error, m.headers)));
    v_unstarted := ARRAY(
      SELECT m.id FROM "millrace"."messages" m
        WHERE m.id = ANY (v_watched) AND m.state || '' IN ('ready', 'delayed', 'blocked')
          AND NOT "millrace"."has_started"(m.attempts, m.lapses, m.last_error, m.headers)
        FOR UPDATE);
  END IF;
  PERFORM "millrace"."cancel_messages"(p_queue, v_replaced || v_unstarted) WHERE v_replaced || v_unstarted <> '{}';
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
-- From drizzle/functions/send_messages.sql
-- Sends messages to a queue, in the caller's transaction. The queue is created with its first message. The arrays
-- are parallel to p_data, with one element per message; if an array is null, so are all its values. For priorities,
-- attempts, leases and backoffs, the first element applies to all messages without one, because sending the same
-- numbers a thousand times would cost more than the messages. If the dedupe key of a message is taken, the message
-- isn't sent: o_ids has the id of the one with the key, and o_sent doesn't contain its position. o_sent has the
-- positions (from 1) of the messages that were sent; null: all.
--
-- In the modes `replace` and `debounce`, a negative dedupe window is the longest wait, from the first of the replaced sends.
--
-- The setting keeps the planner from making a new plan for each call, depending on the lengths of the arrays.
CREATE OR REPLACE FUNCTION "millrace"."send_messages"(
  p_queue text,
  p_data text[],
  p_types text[],
  p_keys text[],
  p_headers text[],
  p_priorities bigint[],
  p_delays_ms bigint[],
  p_times text[],
  p_max_attempts bigint[],
  p_lease_ms bigint[],
  p_backoff_base_ms bigint[],
  p_backoff_max_ms bigint[],
  p_backoff_factors double precision[],
  p_dedupe_keys text[],
  p_dedupe_windows_ms bigint[],
  p_dedupe_modes text[],
  OUT o_queue_id integer,
  OUT o_ids bigint[],
  OUT o_sent bigint[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_sequence regclass := '"millrace"."messages_id_seq"';
  v_ids bigint[];
  v_behind boolean[];
  v_taken bigint;
  v_is_job boolean;
  v_tenants text[];
  v_has_front boolean;
  v_offsets bigint[];
  v_reused bigint[];
BEGIN
  o_queue_id := "millrace"."ensure_queue"(p_queue);
  IF starts_with(p_headers[1], '{"millrace-schedule"') AND p_dedupe_keys IS NULL THEN
    SELECT * INTO p_headers, p_dedupe_keys, p_dedupe_windows_ms, p_dedupe_modes
      FROM "millrace"."scheduled_options"(p_queue, o_queue_id, p_headers);
  END IF;
  -- before the ids are taken: see move_front
  LOCK TABLE "millrace"."messages" IN ROW EXCLUSIVE MODE;
  v_ids := ARRAY(SELECT nextval(v_sequence) FROM generate_series(1, cardinality(p_data)));
  o_ids := v_ids;

  IF p_dedupe_keys IS NOT NULL THEN
    IF p_dedupe_modes && '{replace,debounce}' AND strpos(array_to_string(p_headers, ''), '"millrace-stream"') > 0 THEN
      v_offsets := ARRAY(
        SELECT CASE WHEN h.header ->> 'millrace-stream' IS NULL THEN 0 ELSE (h.header ->> 'millrace-offset')::bigint END
          FROM unnest(p_headers::json[]) AS h (header));
    END IF;
    INSERT INTO "millrace"."dedupe_keys" AS k (queue_id, key, message_id, expires_at, until_done, unless_failed, first_sent_at, event_offset)
      SELECT o_queue_id, d.key, v_ids[d.position], v_now + CASE WHEN d.window_ms < 0 THEN 86400000 ELSE d.window_ms END * interval '1 ms',
          d.mode NOT IN ('window', 'unlessFailed'), d.mode = 'unlessFailed',
          CASE WHEN d.mode IN ('replace', 'debounce') THEN v_now END, nullif(v_offsets[d.position], 0)
        FROM "millrace"."first_of_dedupe_keys"(p_dedupe_keys, p_dedupe_windows_ms, p_dedupe_modes) d
      ON CONFLICT (queue_id, key) DO UPDATE
        SET message_id = excluded.message_id, expires_at = excluded.expires_at, until_done = excluded.until_done,
            unless_failed = excluded.unless_failed, first_sent_at = excluded.first_sent_at, event_offset = excluded.event_offset
        -- a run keeps its key past the window until it has ended: take_dedupe_keys looks at that
        WHERE k.expires_at <= v_now AND NOT k.until_done
          AND NOT (SELECT q.is_job FROM "millrace"."queues" q WHERE q.id = o_queue_id);
    GET DIAGNOSTICS v_taken = ROW_COUNT;
    IF v_taken < (SELECT count(DISTINCT u.key) FROM unnest(p_dedupe_keys) AS u (key)) THEN
      PERFORM "millrace"."take_dedupe_keys"(o_queue_id, v_ids, p_dedupe_keys, p_dedupe_windows_ms, p_dedupe_modes);
      IF p_dedupe_modes && '{replace,debounce}' THEN
        v_ids := "millrace"."replace_messages"(p_queue, o_queue_id, v_now, v_ids, p_dedupe_keys, p_dedupe_windows_ms, p_dedupe_modes, v_offsets);
        v_reused := ARRAY(SELECT u.id FROM unnest(v_ids, o_ids) AS u (id, drawn) WHERE u.id <> u.drawn);
      END IF;
    END IF;
    IF 0 > ANY (p_dedupe_windows_ms) THEN
      p_times := ARRAY(
        SELECT CASE WHEN u.window_ms < 0 THEN to_json(least(coalesce(u.at::timestamptz, v_now + u.delay_ms * interval '1 ms', v_now),
            (SELECT k.first_sent_at FROM "millrace"."dedupe_keys" k WHERE k.queue_id = o_queue_id AND k.key = u.key) - u.window_ms * interval '1 ms'
          )) #>> '{}' ELSE u.at END
          FROM unnest(p_dedupe_keys, p_dedupe_windows_ms, p_delays_ms, p_times) AS u (key, window_ms, delay_ms, at));
    END IF;
    o_ids := ARRAY(
      SELECT coalesce(k.message_id, v_ids[u.position])
        FROM unnest(p_dedupe_keys) WITH ORDINALITY AS u (key, position)
        LEFT JOIN LATERAL (
          SELECT k.message_id FROM "millrace"."dedupe_keys" k WHERE k.queue_id = o_queue_id AND k.key = u.key OFFSET 0) k ON true
        ORDER BY u.position
    );
    o_sent := ARRAY(
      SELECT u.position FROM unnest(v_ids, o_ids) WITH ORDINALITY AS u (drawn, id, position)
        WHERE u.drawn = u.id
        ORDER BY u.position
    );
  END IF;

  -- All messages after the first one with the same key are blocked immediately. They are committed together, so
  -- whoever settles the first one finds them. Where keys have no order, claims decide instead.
  IF p_keys IS NOT NULL AND NOT EXISTS (
    SELECT FROM "millrace"."queues" q WHERE q.id = o_queue_id AND "millrace"."key_places"(q.key_concurrency, q.key_order) IS NOT NULL
  ) THEN
    v_behind := ARRAY(
      SELECT k.key IS NOT NULL AND row_number() OVER (PARTITION BY k.key, k.sent ORDER BY k.position) > 1
        FROM (
          SELECT u.key, u.position, o_ids[u.position] = v_ids[u.position] AS sent
            FROM unnest(p_keys) WITH ORDINALITY AS u (key, position)
        ) k
        ORDER BY k.position
    );
  END IF;
  IF strpos(array_to_string(p_headers, ''), '"millrace-tenant"') > 0 THEN
    v_tenants := ARRAY(SELECT unnest(p_headers)::json ->> 'millrace-tenant');
    -- an older snapshot may not show it
    v_has_front := current_setting('transaction_isolation') <> 'read committed'
      OR (SELECT f.rank FROM "millrace"."queue_fronts" f WHERE f.queue_id = o_queue_id ORDER BY f.rank LIMIT 1) IS NOT NULL;
  END IF;
  INSERT INTO "millrace"."messages" (id, due_at, queue_id, state, priority, attempts, max_attempts, lease_ms,
      backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, tenant, stamp)
    SELECT v_ids[u.position], w.due_at, o_queue_id,
        CASE
          WHEN v_behind[u.position] THEN 'blocked'
          WHEN w.due_at IS NOT NULL THEN 'delayed'
          ELSE 'ready'
        END,
        coalesce(u.priority, p_priorities[1], 0), 0,
        coalesce(u.max_attempts, p_max_attempts[1]), coalesce(u.lease_ms, p_lease_ms[1]),
        coalesce(u.backoff_base_ms, p_backoff_base_ms[1]), coalesce(u.backoff_max_ms, p_backoff_max_ms[1]),
        coalesce(u.backoff_factor, p_backoff_factors[1]), v_now, u.type, u.key, u.data::json, u.headers::json,
        coalesce(u.tenant, ''), CASE WHEN w.due_at IS NOT NULL OR v_has_front AND u.tenant <> '' THEN v_ids[u.position] END
      FROM unnest(p_data, p_types, p_keys, p_headers, v_tenants, p_priorities, p_delays_ms, p_times, p_max_attempts,
        p_lease_ms, p_backoff_base_ms, p_backoff_max_ms, p_backoff_factors) WITH ORDINALITY
        AS u (data, type, key, headers, tenant, priority, delay_ms, at, max_attempts,
        lease_ms, backoff_base_ms, backoff_max_ms, backoff_factor, position)
      CROSS JOIN LATERAL (
        SELECT CASE WHEN d.at > v_now THEN d.at END AS due_at
          FROM (SELECT coalesce(u.at::timestamptz, v_now + u.delay_ms * interval '1 ms') AS at) d
      ) w
      WHERE o_ids[u.position] = v_ids[u.position];
  IF v_reused <> '{}' THEN
    -- each may be the first of its key, and this stamps them: see move_front
    UPDATE "millrace"."messages" m SET state = 'ready' WHERE m.id = ANY (v_reused);
  END IF;

  -- runs are found by their tenant and their dedupe key, which messages have no index for
  IF v_tenants IS NULL AND p_dedupe_keys IS NULL THEN
    RETURN;
  END IF;
  v_is_job := (SELECT q.is_job FROM "millrace"."queues" q WHERE q.id = o_queue_id);
  IF v_is_job OR v_tenants IS NOT NULL THEN
    INSERT INTO "millrace"."runs" (id, queue_id, tenant, dedupe_key)
      SELECT u.id, o_queue_id, u.tenant, u.dedupe_key
        FROM unnest(v_ids, o_ids, v_tenants, p_dedupe_keys) AS u (drawn, id, tenant, dedupe_key)
        WHERE u.drawn = u.id AND (v_is_job AND u.dedupe_key IS NOT NULL OR u.tenant IS NOT NULL);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/ack_runs.sql
-- Like ack_messages for a job, with the result and the duration of each run. p_claims_next: the same statement goes on to
-- call ack_and_lease, which decides whom to wake.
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
SET enable_seqscan = off AS $$
DECLARE
  v_queue_id integer;
  v_ordered boolean;
  v_positions bigint[];
BEGIN
  SELECT q.id, "millrace"."key_places"(q.key_concurrency, q.key_order) IS NULL INTO v_queue_id, v_ordered
    FROM "millrace"."queues" q WHERE q.name = p_queue;
  IF p_claims_next AND v_ordered THEN
    PERFORM set_config('millrace.claims_next', 'on', true);
  END IF;
  v_positions := "millrace"."end_runs"(v_queue_id, 'succeeded', p_ids, p_leases, p_results, p_durations_ms);
  RETURN CASE WHEN cardinality(v_positions) = cardinality(p_ids) THEN '{0}' ELSE v_positions END;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/fail_runs.sql
-- Records that runs have become dead letters. With p_hooks, it sends a message for the failure hook of each, in the same
-- transaction, so that the hook also runs if no worker was left to see the failure (R8). That message has no key, because
-- it must not wait behind other runs.
CREATE OR REPLACE FUNCTION "millrace"."fail_runs"(p_queue text, p_ids bigint[], p_hooks boolean) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_dead record;
  v_hook record;
BEGIN
  INSERT INTO "millrace"."runs" (id, queue_id, state, ended_at, error, sent_at, attempts, type, key, data)
    SELECT d.id, d.queue_id, 'failed', d.died_at, d.reason, d.sent_at, d.attempts, d.type, d.key, d.data
      FROM unnest(p_ids) AS u (id) CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."dead_letters" d WHERE d.id BETWEEN u.id AND u.id ORDER BY d.id LIMIT 1) d
    ON CONFLICT (id) DO UPDATE
      SET state = 'failed', ended_at = excluded.ended_at, error = excluded.error, parked = NULL, sent_at = excluded.sent_at,
          attempts = excluded.attempts, type = excluded.type, key = excluded.key, data = excluded.data;
  PERFORM "millrace"."answer_callers"(p_ids);
  FOR v_dead IN
    SELECT * FROM "millrace"."dead_letters" d
      WHERE p_hooks AND d.id = ANY (p_ids) AND d.headers ->> 'millrace-failed-run' IS NULL ORDER BY d.id
  LOOP
    SELECT * INTO v_hook FROM "millrace"."send_messages"(p_queue, ARRAY[v_dead.data::text], ARRAY[v_dead.type], NULL,
      ARRAY[jsonb_strip_nulls(coalesce(v_dead.headers::jsonb, '{}') || jsonb_build_object('millrace-steps', NULL,
        'millrace-failed-run', v_dead.id::text, 'millrace-failed-key', v_dead.key, 'millrace-error', v_dead.reason))::text],
      ARRAY[v_dead.priority], NULL, NULL, ARRAY[greatest(v_dead.max_attempts, 10)], ARRAY[v_dead.lease_ms],
      ARRAY[v_dead.backoff_base_ms], ARRAY[v_dead.backoff_max_ms], ARRAY[v_dead.backoff_factor], NULL, NULL, NULL);
    INSERT INTO "millrace"."runs" (id, queue_id, hook_of) VALUES (v_hook.o_ids[1], v_dead.queue_id, v_dead.id)
      ON CONFLICT (id) DO UPDATE SET hook_of = excluded.hook_of;
    -- no start limit holds it back
    UPDATE "millrace"."messages" m SET started = true WHERE m.id = v_hook.o_ids[1]
      AND (SELECT q.start_limit FROM "millrace"."queues" q WHERE q.id = v_dead.queue_id) IS NOT NULL;
    PERFORM "millrace"."wake_queue"(v_dead.queue_id);
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/last_start.sql
-- The number of the latest start that is on record: see room_for_starts. 0: there is none.
CREATE OR REPLACE FUNCTION "millrace"."last_start"(p_subject bigint) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN coalesce((SELECT s.number FROM "millrace"."starts" s WHERE s.subject = p_subject ORDER BY s.number DESC LIMIT 1), 0);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/room_for_starts.sql
-- How many first starts a limit of p_starts in any period of p_per_ms allows at p_now, up to p_wanted (Q11). Starts are numbered,
-- and each has to be a period after the one p_starts before it. If there is less room than wanted, o_next_at is when there is
-- more after the room is used. p_subject is the key_lock of the queue or of a key.
CREATE OR REPLACE FUNCTION "millrace"."room_for_starts"(
  p_subject bigint,
  p_starts integer,
  p_per_ms bigint,
  p_now timestamptz,
  p_wanted integer,
  OUT o_room integer,
  OUT o_next_at timestamptz
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_period interval := p_per_ms * interval '1 ms';
  v_from bigint := "millrace"."last_start"(p_subject) - p_starts + 1;
BEGIN
  SELECT s.number - v_from, s.at + v_period INTO o_room, o_next_at FROM "millrace"."starts" s
    WHERE s.subject = p_subject AND s.number >= v_from AND s.number < v_from + p_wanted AND s.at + v_period > p_now
    ORDER BY s.number LIMIT 1;
  IF NOT FOUND THEN
    o_room := least(p_wanted, p_starts);
    o_next_at := p_now + v_period;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/fit_starts.sql
-- Cuts the list of messages that a claim can take before the first one that would be more than p_room first starts.
CREATE OR REPLACE FUNCTION "millrace"."fit_starts"(p_ids bigint[], p_room integer) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN ARRAY(
    SELECT c.id FROM (
      SELECT u.id, count(*) FILTER (WHERE (SELECT m.started FROM "millrace"."messages" m WHERE m.id = u.id) IS NULL)
          OVER (ORDER BY u.position) AS starts
        FROM unnest(p_ids) WITH ORDINALITY AS u (id, position)
    ) c WHERE c.starts <= p_room);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/admit_in_key_order.sql
-- Of the messages that a claim has locked, returns those that can be claimed now. The others are marked as blocked,
-- together with further messages of their keys near the front of the queue. If another transaction is working on a
-- key, its messages are left alone.
CREATE OR REPLACE FUNCTION "millrace"."admit_in_key_order"(
  p_queue_id integer,
  p_ids bigint[],
  OUT o_admitted bigint[],
  OUT o_contended text[],
  OUT o_parked boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_locked text[];
  v_is_changing boolean;
BEGIN
  WITH tried AS MATERIALIZED (
    SELECT d.key, pg_try_advisory_xact_lock("millrace"."key_lock"(p_queue_id, d.key)) AS got
      FROM (SELECT DISTINCT m.key FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.key IS NOT NULL) d
  )
  SELECT array_agg(t.key) FILTER (WHERE t.got), array_agg(t.key) FILTER (WHERE NOT t.got)
    INTO v_locked, o_contended FROM tried t;

  -- A new statement, so that it sees what the previous holders of the locks have committed.
  WITH head AS MATERIALIZED (
    SELECT h.o_id AS id FROM unnest(v_locked) AS u (key) CROSS JOIN LATERAL "millrace"."head_of_key"(p_queue_id, u.key) h
      WHERE (SELECT l.o_count FROM "millrace"."leased_of_key"(p_queue_id, u.key) l) = 0
  )
  SELECT array_agg(c.id) FILTER (WHERE c.admitted), bool_or(NOT c.admitted AND c.key = ANY (v_locked)) IS TRUE
    INTO o_admitted, o_parked
    FROM (
      SELECT m.id, m.key, m.key IS NULL OR m.id IN (SELECT head.id FROM head) AS admitted
        FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) OFFSET 0
    ) c;
  IF NOT o_parked THEN
    RETURN;
  END IF;
  -- If the order is just being dropped, apply_key_rules wouldn't see what we block, and the first message may sleep for days.
  v_is_changing := NOT pg_try_advisory_xact_lock_shared("millrace"."key_lock"(p_queue_id, E'\nrates'));
  IF v_is_changing OR (SELECT q.key_order FROM "millrace"."queues" q WHERE q.id = p_queue_id) IS FALSE THEN
    o_contended := o_contended || v_locked;
    o_parked := false;
    RETURN;
  END IF;
  PERFORM "millrace"."block_keys"(p_queue_id, v_locked, p_ids, o_admitted);
  -- The claim hasn't leased the admitted messages yet, so their keys look free here. That's fine: their first
  -- message is the admitted one, which isn't blocked.
  PERFORM "millrace"."unblock_heads"(p_queue_id, v_locked);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/drop_replaced.sql
-- Of the messages that a claim can take, deletes those that were replaced during an earlier attempt (see replace_messages),
-- and returns the others. The caller has the locks of their keys.
CREATE OR REPLACE FUNCTION "millrace"."drop_replaced"(p_queue text, p_queue_id integer, p_ids bigint[]) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_kept bigint[];
  v_replaced bigint[];
BEGIN
  SELECT array_agg(u.id) FILTER (WHERE k.key IS NULL), array_agg(u.id) FILTER (WHERE k.key IS NOT NULL)
    INTO v_kept, v_replaced
    FROM unnest(p_ids) AS u (id)
    LEFT JOIN LATERAL (
      SELECT k.key FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = E'\n' || u.id OFFSET 0) k ON true;
  IF v_replaced IS NOT NULL THEN
    PERFORM "millrace"."cancel_messages"(p_queue, v_replaced);
  END IF;
  RETURN v_kept;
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
  -- as in pace_keys
  v_is_changing boolean := NOT pg_try_advisory_xact_lock_shared("millrace"."key_lock"(p_queue_id, E'\nrates'));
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
--> statement-breakpoint
-- From drizzle/functions/count_starts.sql
-- Records the first starts among the messages that a claim has just leased, and marks them as started (Q11). Returns how many
-- there were, and whether messages of their keys may have been released. The caller has the lock of whatever has a limit: of the
-- queue if p_of_queue, and of the keys if p_of_keys.
CREATE OR REPLACE FUNCTION "millrace"."count_starts"(
  p_queue_id integer,
  p_ids bigint[],
  p_now timestamptz,
  p_of_queue boolean,
  p_of_keys boolean,
  OUT o_count integer,
  OUT o_released boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_keys text[];
BEGIN
  WITH marked AS (
    UPDATE "millrace"."messages" m SET started = true WHERE m.id = ANY (p_ids) AND m.started IS NULL RETURNING m.key
  )
  SELECT count(*), array_agg(m.key) FILTER (WHERE p_of_keys AND m.key IS NOT NULL) INTO o_count, v_keys FROM marked m;
  INSERT INTO "millrace"."starts" (subject, number, at, queue_id)
    SELECT s.subject, s.last + generate_series(1, s.count), p_now, p_queue_id
      FROM (
        SELECT c.subject, c.count, "millrace"."last_start"(c.subject) AS last FROM (
          SELECT "millrace"."key_lock"(p_queue_id, ''), o_count WHERE p_of_queue AND o_count > 0
          UNION ALL
          SELECT "millrace"."key_lock"(p_queue_id, u.key), count(*) FROM unnest(v_keys) AS u (key) GROUP BY u.key
        ) c (subject, count) OFFSET 0
      ) s;
  o_released := v_keys IS NOT NULL
    AND (SELECT "millrace"."key_places"(q.key_concurrency, q.key_order) FROM "millrace"."queues" q WHERE q.id = p_queue_id) > 1 IS TRUE;
  IF o_released THEN
    -- Two for each start, so that a burst grows quickly, and few have to be blocked again when the room is used up.
    PERFORM "millrace"."unblock_heads"(p_queue_id, v_keys || v_keys);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/held_until.sql
-- From when the start limit of a queue lets a ready message go; that may be in the past. Null: it holds nothing back, or a
-- message is ready that has started before.
CREATE OR REPLACE FUNCTION "millrace"."held_until"(p_queue_id integer, p_types text[]) RETURNS timestamptz
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_queue record;
  v_subject bigint := "millrace"."key_lock"(p_queue_id, '');
  v_number bigint;
BEGIN
  SELECT q.start_limit, q.start_period_ms INTO v_queue FROM "millrace"."queues" q WHERE q.id = p_queue_id;
  IF v_queue.start_limit IS NULL OR (
    SELECT m.id FROM "millrace"."messages" m
      WHERE m.queue_id = p_queue_id AND m.state = 'ready' AND m.started AND (p_types IS NULL OR m.type = ANY (p_types))
      ORDER BY m.priority, m.id LIMIT 1) IS NOT NULL THEN
    RETURN NULL;
  END IF;
  v_number := "millrace"."last_start"(v_subject) - v_queue.start_limit + 1;
  RETURN (SELECT s.at FROM "millrace"."starts" s WHERE s.subject = v_subject AND s.number = v_number)
    + v_queue.start_period_ms * interval '1 ms';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/lease_messages.sql
-- Claims up to p_limit messages with a new lease token. If there are fewer, the last row has no id, and says in how
-- many milliseconds to look again (null: nothing is due by itself). The caller sorts the rows, because that is
-- cheaper there. If the database belongs to another environment than p_environment, it raises MR004.
--
-- If it had to leave a message that is due, because another transaction has locked its row or its key, o_suspect of the
-- last row is true, and the time is a second at most. That transaction may end without a wake (N6).
--
-- Within a priority, tenants take turns (Q10), unless the claim has p_types. A queue only pays for that from the first claim on
-- that meets a tenant: they come first in the index.
--
-- A claim ends with the message at which the size of data and headers reaches 3 MiB, so it returns fewer large
-- messages.
--
-- If a limit of the queue held back messages, o_type of the last row says which one: see limit_claim. With a rate
-- limit, o_next_ms of a message is the time until it can start, counted from o_sent_at of the last row, and only a claim
-- with p_ahead_ms gets messages that have to wait. A sender for the queue's target passes the p_target_version it knows.
--
-- A queue with a start limit (Q11) always has a last row, whose o_type is `starts` unless another limit applies. A claim counts
-- as the start, so this tells workers not to claim ahead. When the limit is used up, messages stay ready, and the claim only
-- reads those that have started before, which have an index of their own.
--
-- A worker that holds several messages passes p_can_start: whether it can start one at once. Its attempts are then
-- provisional (see release_due), except for a single message that starts at once and has more attempts left. o_suspect
-- says that the worker has to call start_message before it starts the message.
--
-- The settings control the planner. The plan is cached for the session, and a plan from when the table was empty
-- would sort the whole table later. They also make sure that it is cached at all: otherwise, the planner would make
-- a new one for each call, depending on the lengths of the arrays, which took longer than everything else. JIT is
-- off, because up to Postgres 17, disabled plan types make a plan look so expensive that it would be compiled for
-- each call.
CREATE OR REPLACE FUNCTION "millrace"."lease_messages"(
  p_queue text,
  p_limit integer,
  p_types text[],
  p_lease_ms integer,
  p_environment text,
  p_ahead_ms integer,
  p_target_version integer,
  p_can_start boolean
)
RETURNS TABLE (
  o_id bigint,
  o_lease uuid,
  o_attempt integer,
  o_max_attempts integer,
  o_lease_ms integer,
  o_priority integer,
  o_type text,
  o_key text,
  o_data text,
  o_headers text,
  o_sent_at timestamptz,
  o_last_error text,
  o_next_ms bigint,
  o_suspect boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET enable_incremental_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_queue_id integer;
  v_ours boolean;
  v_limited boolean;
  v_key_places integer;
  v_why text;
  v_counted boolean;
  v_next_at timestamptz;
  v_gap interval;
  v_key_gap interval;
  v_now timestamptz := clock_timestamp();
  v_token uuid := gen_random_uuid();
  v_left integer := p_limit;
  v_rounds integer := 0;
  v_ids bigint[];
  v_keyed boolean;
  v_contended text[];
  v_busy text[] := '{}';
  v_parked boolean;
  v_more boolean := false;
  v_bytes bigint;
  v_fitting bigint[];
  v_unsure boolean;
  v_full boolean := false;
  v_noted_at timestamptz;
  v_room bigint := 3145728;
  v_entries bigint := "millrace"."entries_read"();
  v_front_at timestamptz;
  v_stamp bigint;
  v_moved boolean;
  v_due_at timestamptz;
  v_taken integer := 0;
  v_skipped boolean;
  v_has_tenants boolean;
  v_in_turns boolean;
  v_met_tenant boolean;
  v_order bigint[];
  v_heads integer;
  v_starts integer;
  v_period_ms bigint;
  v_has_key_starts boolean;
  v_counts_starts boolean;
  -- how many first starts are left for this claim; null: any number
  v_start_room integer;
  v_is_cut boolean;
  v_started record;
  v_held_until timestamptz;
BEGIN
  SELECT q.id, "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment),
      q.paused OR coalesce(q.concurrency, q.rate_limit, q.key_rate_limit) IS NOT NULL OR q.target_version <> p_target_version,
      "millrace"."key_places"(q.key_concurrency, q.key_order), q.claimed_at, q.has_tenants, q.has_tenants AND p_types IS NULL,
      q.start_limit, q.start_period_ms, q.key_start_limit IS NOT NULL, coalesce(q.start_limit, q.key_start_limit) IS NOT NULL
    INTO v_queue_id, v_ours, v_limited, v_key_places, v_noted_at, v_has_tenants, v_in_turns,
      v_starts, v_period_ms, v_has_key_starts, v_counts_starts
    FROM "millrace"."installation" i LEFT JOIN "millrace"."queues" q ON q.name = p_queue
    WHERE i.singleton = 1;
  IF v_ours IS NOT TRUE THEN
    RAISE EXCEPTION 'the database belongs to another environment' USING ERRCODE = 'MR004';
  END IF;
  IF v_queue_id IS NULL THEN
    RETURN;
  END IF;
  -- If the server crashes and forgets this claim, the messages are waiting again and the lease is invalid. Nothing
  -- is lost, so the commit doesn't have to wait for the disk.
  PERFORM set_config('synchronous_commit', 'off', true);

  -- before the front is read: see move_front
  LOCK TABLE "millrace"."messages" IN ROW EXCLUSIVE MODE;
  SELECT f.moved_at, cardinality(f.head_priorities) INTO v_front_at, v_heads
    FROM "millrace"."queue_fronts" f WHERE f.queue_id = v_queue_id ORDER BY f.rank LIMIT 1;
  -- an older snapshot may not show it
  IF FOUND OR current_setting('transaction_isolation') <> 'read committed' THEN
    v_stamp := pg_sequence_last_value('"millrace"."messages_id_seq"');
    v_due_at := "millrace"."next_due_at"(v_queue_id);
  ELSE
    SELECT m.due_at INTO v_due_at FROM "millrace"."messages" m
      WHERE m.queue_id = v_queue_id AND m.state IN ('delayed', 'leased') AND m.due_at <= v_now
      LIMIT 1;
  END IF;
  IF v_due_at <= v_now THEN
    SELECT d.o_released + d.o_died >= p_limit + 100 INTO v_more
      FROM "millrace"."release_due"(v_queue_id, p_limit + 100) d;
    -- another tenant's message may be due behind these, and only gets a turn once it is ready
    IF v_more AND v_in_turns THEN
      PERFORM "millrace"."release_delayed"(v_queue_id, 10000);
    END IF;
  END IF;

  IF v_limited THEN
    SELECT l.o_limit, l.o_why, l.o_counted, l.o_next_at, l.o_gap, l.o_key_gap
      INTO v_left, v_why, v_counted, v_next_at, v_gap, v_key_gap
      FROM "millrace"."limit_claim"(v_queue_id, p_limit, p_ahead_ms, p_target_version) l;
    v_now := clock_timestamp();
  END IF;
  IF v_starts IS NOT NULL AND v_left > 0 THEN
    -- the lock of limit_claim
    PERFORM pg_advisory_xact_lock("millrace"."key_lock"(v_queue_id, ''));
    v_now := clock_timestamp();
    SELECT r.o_room INTO v_start_room
      FROM "millrace"."room_for_starts"("millrace"."key_lock"(v_queue_id, ''), v_starts, v_period_ms, v_now, v_left) r;
  END IF;

  WHILE v_left > 0 LOOP
    v_rounds := v_rounds + 1;
    IF v_start_room = 0 THEN
      SELECT array_agg(c.id), bool_or(c.key IS NOT NULL), true, false, sum(c.bytes)
        INTO v_ids, v_keyed, v_moved, v_met_tenant, v_bytes
        FROM (
          SELECT m.id, m.key, "millrace"."most_bytes"(m.data, m.headers) AS bytes FROM "millrace"."messages" m
            WHERE m.queue_id = v_queue_id AND m.state = 'ready' AND m.started AND (p_types IS NULL OR m.type = ANY (p_types))
              AND (m.key IS NULL OR m.key <> ALL (v_busy))
            ORDER BY m.priority, m.id
            LIMIT v_left
            FOR UPDATE SKIP LOCKED
        ) c;
    ELSIF v_front_at IS NOT NULL OR v_in_turns THEN
      SELECT l.o_ids, l.o_keyed, l.o_moved, l.o_tenants, l.o_bytes INTO v_ids, v_keyed, v_moved, v_met_tenant, v_bytes
        FROM "millrace"."lock_next"(v_queue_id, p_types, v_busy, v_left, v_in_turns) l;
    ELSIF p_types IS NULL THEN
      SELECT array_agg(c.id), bool_or(c.key IS NOT NULL), bool_or(c.stamp IS NOT NULL), bool_or(c.tenant <> ''), sum(c.bytes)
        INTO v_ids, v_keyed, v_moved, v_met_tenant, v_bytes
        FROM (
          SELECT m.id, m.key, m.stamp, m.tenant, "millrace"."most_bytes"(m.data, m.headers) AS bytes FROM "millrace"."messages" m
            WHERE m.queue_id = v_queue_id AND m.state = 'ready'
              AND (m.key IS NULL OR m.key <> ALL (v_busy))
            ORDER BY m.priority, m.tenant DESC, m.id
            LIMIT v_left
            FOR UPDATE SKIP LOCKED
        ) c;
    ELSE
      -- Reads each type from its own index, without looking at other messages.
      SELECT array_agg(c.id), bool_or(c.key IS NOT NULL), bool_or(c.stamp IS NOT NULL), sum(c.bytes)
        INTO v_ids, v_keyed, v_moved, v_bytes
        FROM (
          SELECT f.id, f.key, f.stamp, f.bytes FROM (SELECT DISTINCT unnest(p_types) AS type) t
            CROSS JOIN LATERAL (
              SELECT m.id, m.key, m.stamp, m.priority, "millrace"."most_bytes"(m.data, m.headers) AS bytes
                FROM "millrace"."messages" m
                WHERE m.queue_id = v_queue_id AND m.state = 'ready' AND m.type BETWEEN t.type AND t.type
                  AND (m.key IS NULL OR m.key <> ALL (v_busy))
                ORDER BY m.type, m.priority, m.id
                LIMIT v_left
                FOR UPDATE SKIP LOCKED
            ) f
            ORDER BY f.priority, f.id
            LIMIT v_left
        ) c;
    END IF;
    IF v_met_tenant AND NOT v_in_turns AND p_types IS NULL THEN
      v_in_turns := true;
      CONTINUE;
    END IF;
    v_order := v_ids;
    v_parked := false;
    IF v_start_room > 0 AND cardinality(v_ids) > v_start_room THEN
      v_ids := "millrace"."fit_starts"(v_ids, v_start_room);
    END IF;
    v_is_cut := v_ids <> v_order;
    IF v_keyed THEN
      IF v_key_places IS NULL THEN
        SELECT a.o_admitted, a.o_contended, a.o_parked INTO v_ids, v_contended, v_parked
          FROM "millrace"."admit_in_key_order"(v_queue_id, v_ids) a;
      ELSE
        SELECT a.o_admitted, a.o_contended, a.o_parked INTO v_ids, v_contended, v_parked
          FROM "millrace"."admit_beside_others"(v_queue_id, v_ids, v_key_places) a;
      END IF;
      v_busy := v_busy || coalesce(v_contended, '{}');
    END IF;
    IF v_moved THEN
      v_fitting := "millrace"."drop_replaced"(p_queue, v_queue_id, v_ids);
      v_parked := v_parked OR v_fitting IS DISTINCT FROM v_ids;
      v_ids := v_fitting;
    END IF;
    IF v_keyed AND v_has_key_starts AND v_ids IS NOT NULL THEN
      v_fitting := "millrace"."hold_starts"(v_queue_id, v_ids, v_now);
      v_parked := v_parked OR v_fitting IS DISTINCT FROM v_ids;
      v_ids := v_fitting;
    END IF;
    IF v_keyed AND v_key_gap IS NOT NULL AND v_ids IS NOT NULL THEN
      v_fitting := "millrace"."pace_keys"(v_queue_id, v_ids, v_key_gap);
      v_parked := v_parked OR v_fitting IS DISTINCT FROM v_ids;
      v_ids := v_fitting;
    END IF;
    IF v_keyed AND (v_in_turns OR v_bytes > v_room) AND v_ids IS NOT NULL THEN
      v_ids := ARRAY(SELECT u.id FROM unnest(v_order) AS u (id) WHERE u.id = ANY (v_ids));
    END IF;
    IF v_bytes > v_room AND cardinality(v_ids) > 1 THEN
      v_fitting := "millrace"."fit_messages"(v_ids, v_room);
      v_full := cardinality(v_fitting) < cardinality(v_ids);
      v_ids := v_fitting;
    END IF;
    IF v_ids IS NOT NULL THEN
      -- messages that pass those that are held back must not move the turn past them
      IF v_in_turns AND v_start_room IS DISTINCT FROM 0 THEN
        PERFORM "millrace"."pass_turn"(v_queue_id, v_ids);
      END IF;
      v_unsure := NOT p_can_start OR v_taken > 0 OR cardinality(v_ids) > 1 OR v_gap IS NOT NULL;
      RETURN QUERY
        UPDATE "millrace"."messages" m
          SET state = 'leased', lease_token = v_token, attempts = m.attempts + 1, counted = v_counted, stamp = v_stamp,
              shares_key = v_key_places IS NOT NULL OR NULL,
              provisional = CASE WHEN p_can_start IS NOT NULL
                THEN v_unsure OR m.lapses >= 2 OR m.attempts + 1 >= m.max_attempts END,
              due_at = v_now + coalesce(p_lease_ms, m.lease_ms) * interval '1 ms'
          WHERE m.id = ANY (v_ids)
          RETURNING m.id, v_token, m.attempts, m.max_attempts, coalesce(p_lease_ms, m.lease_ms), m.priority::integer,
              m.type, m.key, "millrace"."data_of"(m.id, m.data)::text, m.headers::text, m.sent_at, m.last_error,
              CASE WHEN v_gap IS NOT NULL THEN greatest(0, ceil(extract(epoch
                FROM v_next_at + (array_position(v_ids, m.id) - 1) * v_gap - v_now) * 1000))::bigint END,
              m.lapses >= 2;
      IF v_gap IS NOT NULL THEN
        v_next_at := v_next_at + cardinality(v_ids) * v_gap;
      END IF;
      IF v_counts_starts THEN
        v_started := "millrace"."count_starts"(v_queue_id, v_ids, v_now, v_starts IS NOT NULL, v_has_key_starts);
        v_start_room := v_start_room - v_started.o_count;
        v_parked := v_parked OR v_started.o_released;
      END IF;
      v_left := v_left - cardinality(v_ids);
      v_taken := v_taken + cardinality(v_ids);
    END IF;
    EXIT WHEN v_left <= 0 OR v_full;
    v_room := v_room - coalesce(v_bytes, 0);
    EXIT WHEN NOT v_parked AND v_contended IS NULL AND v_is_cut IS NOT TRUE;
    -- Enough messages were blocked for one call.
    IF v_rounds >= 20 THEN
      v_more := true;
      EXIT;
    END IF;
    v_contended := NULL;
  END LOOP;

  IF v_gap IS NOT NULL THEN
    INSERT INTO "millrace"."paces" (queue_id, key, next_at) VALUES (v_queue_id, '', v_next_at)
      ON CONFLICT (queue_id, key) DO UPDATE SET next_at = excluded.next_at;
  END IF;

  -- For stalled_queues. Seldom, without waiting, and after all other locks, because all claims share this row.
  IF v_taken > 0 AND (v_noted_at IS NULL OR v_noted_at < v_now - interval '15 seconds' OR v_in_turns AND NOT v_has_tenants) THEN
    UPDATE "millrace"."queues" q SET claimed_at = v_now, has_tenants = q.has_tenants OR v_in_turns
      WHERE q.id = (SELECT o.id FROM "millrace"."queues" o WHERE o.id = v_queue_id FOR NO KEY UPDATE SKIP LOCKED);
  END IF;

  o_sent_at := CASE WHEN v_gap IS NOT NULL THEN v_now END;
  o_type := CASE WHEN v_counts_starts THEN 'starts' END;
  IF v_left <= 0 AND v_why IS NOT NULL THEN
    o_type := v_why;
    o_next_ms := CASE v_why
      -- Workers that settle a message know that there is room again. All others check from time to time.
      WHEN 'concurrency' THEN 1000
      -- wait until several can start, not just the next one
      WHEN 'rate' THEN greatest(1, ceil(extract(epoch FROM v_next_at - clock_timestamp()) * 1000
        + CASE WHEN p_ahead_ms > 0 THEN -p_ahead_ms / 2 ELSE 25 END))
    END;
    RETURN NEXT;
  ELSIF v_left > 0 THEN
    -- One snapshot for both, or a message that another claim moves from one state to the other would be in neither.
    SELECT "millrace"."next_due_at"(v_queue_id), "millrace"."ready_messages"(v_queue_id, p_types, 1) <> '{}',
        CASE WHEN v_start_room = 0 THEN "millrace"."held_until"(v_queue_id, p_types) END
      INTO v_due_at, v_skipped, v_held_until;
    IF v_due_at IS NOT NULL THEN
      o_next_ms := greatest(0, ceil(extract(epoch FROM v_due_at - clock_timestamp()) * 1000));
    END IF;
    IF v_more OR v_full THEN
      o_next_ms := 0;
    ELSIF o_next_ms = 0 OR v_skipped AND v_held_until IS NULL THEN
      o_suspect := true;
      o_next_ms := least(1000, nullif(o_next_ms, 0));
    END IF;
    IF v_skipped AND v_held_until IS NOT NULL THEN
      o_next_ms := least(o_next_ms, greatest(1, ceil(extract(epoch FROM v_held_until - clock_timestamp()) * 1000)));
    END IF;
    RETURN NEXT;
  ELSIF v_gap IS NOT NULL OR v_counts_starts THEN
    o_next_ms := 0;
    RETURN NEXT;
  END IF;
  -- Each message leaves a few dead entries, which the next claim marks so that no scan reads them again. If there are
  -- more, an old snapshot may be keeping them. Turns read more entries, and a move reads one for each tenant.
  IF "millrace"."entries_read"() - v_entries > 40 + (CASE WHEN v_in_turns THEN 16 ELSE 4 END) * v_taken + coalesce(v_heads, 0)
    OR v_front_at < v_now - interval '1 minute' THEN
    PERFORM "millrace"."move_front"(v_queue_id);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/ack_and_lease.sql
-- Acknowledges messages and claims others, so that the next message of a key needs no round trip of its own. The first
-- row only has o_held, the result of ack_messages. The others are those of lease_messages. p_keys are the keys of the
-- acknowledged messages: if the claim takes the next message of each, and leaves no place of the queue's
-- concurrency that a message waits for, nobody is woken.
CREATE OR REPLACE FUNCTION "millrace"."ack_and_lease"(
  p_queue text,
  p_limit integer,
  p_types text[],
  p_lease_ms integer,
  p_environment text,
  p_ahead_ms integer,
  p_target_version integer,
  p_can_start boolean,
  p_ids bigint[],
  p_leases uuid[],
  p_keys text[]
)
RETURNS TABLE (
  o_id bigint,
  o_lease uuid,
  o_attempt integer,
  o_max_attempts integer,
  o_lease_ms integer,
  o_priority integer,
  o_type text,
  o_key text,
  o_data text,
  o_headers text,
  o_sent_at timestamptz,
  o_last_error text,
  o_next_ms bigint,
  o_suspect boolean,
  o_held bigint[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_durability text := current_setting('synchronous_commit');
  v_queue_id integer;
  v_ordered boolean;
  v_concurrency integer;
BEGIN
  SELECT q.id, "millrace"."key_places"(q.key_concurrency, q.key_order) IS NULL, q.concurrency INTO v_queue_id, v_ordered, v_concurrency
    FROM "millrace"."queues" q WHERE q.name = p_queue;
  PERFORM set_config('millrace.claims_next', CASE WHEN v_ordered THEN 'on' ELSE 'off' END, true);
  o_held := "millrace"."ack_messages"(p_queue, p_ids, p_leases);
  RETURN NEXT;
  RETURN QUERY SELECT l.*, NULL::bigint[] FROM "millrace"."lease_messages"(
    p_queue, p_limit, p_types, p_lease_ms, p_environment, p_ahead_ms, p_target_version, p_can_start) l;
  -- a claim doesn't wait for the disk, but an acknowledgement does
  PERFORM set_config('synchronous_commit', v_durability, true), set_config('millrace.claims_next', 'off', true);
  IF v_ordered AND EXISTS (
    SELECT FROM unnest(p_keys) AS u (key)
      CROSS JOIN LATERAL "millrace"."head_of_key"(v_queue_id, u.key) h
      WHERE (SELECT m.state FROM "millrace"."messages" m WHERE m.id = h.o_id) <> 'leased'
  ) OR v_concurrency IS NOT NULL AND "millrace"."free_places"(v_queue_id, v_concurrency) > 0
    AND "millrace"."ready_messages"(v_queue_id, NULL, 1) <> '{}' THEN
    PERFORM "millrace"."wake_queue"(v_queue_id);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/declare_queue.sql
-- Stores the limits of a job's queue, with the same effects as src/queues/configure-queue.ts. The job's handler takes the
-- place of a target.
CREATE OR REPLACE FUNCTION "millrace"."declare_queue"(p_id integer, p_new jsonb, p_old jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_was record;
  v_is record;
BEGIN
  SELECT * INTO v_was FROM "millrace"."queues" q WHERE q.id = p_id FOR NO KEY UPDATE;
  UPDATE "millrace"."queues" q
    SET retain_finished_ms = "millrace"."declared_value"('retainFinishedMs', p_new, p_old, to_jsonb(q.retain_finished_ms))::bigint,
        concurrency = "millrace"."declared_value"('concurrency', p_new, p_old, to_jsonb(q.concurrency))::integer,
        key_concurrency = "millrace"."declared_value"('keyConcurrency', p_new, p_old, to_jsonb(q.key_concurrency))::integer,
        rate_limit = "millrace"."declared_value"('rateLimit', p_new, p_old, to_jsonb(q.rate_limit))::double precision,
        key_rate_limit = "millrace"."declared_value"('keyRateLimit', p_new, p_old, to_jsonb(q.key_rate_limit))::double precision,
        key_order = "millrace"."declared_value"('keyOrder', p_new, p_old, to_jsonb(q.key_order))::boolean,
        (start_limit, start_period_ms) = (
          SELECT * FROM json_to_record(coalesce("millrace"."declared_value"('startLimit', p_new, p_old,
            jsonb_build_object('starts', q.start_limit, 'perMs', q.start_period_ms)), '{}')::json) AS l (starts integer, "perMs" bigint)),
        (key_start_limit, key_start_period_ms) = (
          SELECT * FROM json_to_record(coalesce("millrace"."declared_value"('keyStartLimit', p_new, p_old,
            jsonb_build_object('starts', q.key_start_limit, 'perMs', q.key_start_period_ms)), '{}')::json) AS l (starts integer, "perMs" bigint)),
        target_url = NULL, target_timeout_ms = NULL, target_secret = NULL, target_auth = NULL,
        target_version = q.target_version + (q.target_url IS NOT NULL)::integer
    WHERE q.id = p_id RETURNING * INTO v_is;
  IF v_is.concurrency IS NOT NULL AND v_was.concurrency IS NULL THEN
    UPDATE "millrace"."messages" m SET counted = true WHERE m.id = ANY (ARRAY(
      SELECT l.id FROM "millrace"."messages" l WHERE l.queue_id = p_id AND l.state = 'leased' FOR UPDATE SKIP LOCKED));
  END IF;
  IF v_is.key_concurrency IS DISTINCT FROM v_was.key_concurrency
      OR v_is.key_concurrency > 1 AND v_is.key_rate_limit IS DISTINCT FROM v_was.key_rate_limit THEN
    UPDATE "millrace"."messages" m
      SET state = CASE WHEN m.due_at > now() THEN 'delayed' ELSE 'ready' END, due_at = CASE WHEN m.due_at > now() THEN m.due_at END
      WHERE m.id = ANY (ARRAY(
        SELECT b.id FROM "millrace"."messages" b WHERE b.queue_id = p_id AND b.state = 'blocked' FOR UPDATE SKIP LOCKED));
  END IF;
  PERFORM "millrace"."wake_queue"(p_id);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/apply_key_rules.sql
-- Applies a change of a queue's start limits or key order to the messages that are waiting. It releases all that the old rules
-- have held back, and the next claims hold those that still have to wait. Like apply_rates, it is a trigger.
CREATE OR REPLACE FUNCTION "millrace"."apply_key_rules"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
BEGIN
  -- waits for the claims that still use the old rules: see hold_starts and admit_in_key_order
  PERFORM pg_advisory_xact_lock("millrace"."key_lock"(NEW.id, E'\nrates'));
  IF coalesce(OLD.start_limit, OLD.key_start_limit) IS NULL AND coalesce(NEW.start_limit, NEW.key_start_limit) IS NOT NULL THEN
    UPDATE "millrace"."messages" m SET started = true WHERE m.id = ANY (ARRAY(
      SELECT s.id FROM "millrace"."messages" s
        WHERE s.queue_id = NEW.id AND (s.state = 'ready' OR s.state IN ('delayed', 'leased') OR s.state = 'blocked')
          AND s.started IS NULL
          AND ("millrace"."has_started"(s.attempts, s.lapses, s.last_error, s.headers) OR s.headers ->> 'millrace-failed-run' IS NOT NULL)
        FOR UPDATE SKIP LOCKED));
  END IF;
  IF (OLD.key_order IS FALSE, OLD.key_start_limit, OLD.key_start_period_ms, OLD.key_rate_limit)
    IS NOT DISTINCT FROM (NEW.key_order IS FALSE, NEW.key_start_limit, NEW.key_start_period_ms, NEW.key_rate_limit) THEN
    RETURN NULL;
  END IF;
  UPDATE "millrace"."messages" m SET state = 'ready', due_at = NULL WHERE m.id = ANY (ARRAY(
    SELECT d.id FROM "millrace"."messages" d
      WHERE OLD.key_start_limit IS NOT NULL AND d.queue_id = NEW.id AND d.state = 'delayed' AND d.due_at = d.paced_until
      FOR UPDATE SKIP LOCKED));
  UPDATE "millrace"."messages" m
    SET state = CASE WHEN m.due_at > v_now THEN 'delayed' ELSE 'ready' END, due_at = CASE WHEN m.due_at > v_now THEN m.due_at END
    WHERE m.id = ANY (ARRAY(SELECT b.id FROM "millrace"."messages" b WHERE b.queue_id = NEW.id AND b.state = 'blocked' FOR UPDATE SKIP LOCKED));
  RETURN NULL;
END
$$;
CREATE OR REPLACE TRIGGER apply_key_rules AFTER UPDATE ON "millrace"."queues" FOR EACH ROW
  WHEN ((OLD.key_order IS FALSE) <> (NEW.key_order IS FALSE) OR OLD.start_limit IS NULL AND NEW.start_limit IS NOT NULL
    OR OLD.key_start_limit IS DISTINCT FROM NEW.key_start_limit OR OLD.key_start_period_ms IS DISTINCT FROM NEW.key_start_period_ms
    OR NEW.key_order IS FALSE AND OLD.key_rate_limit IS DISTINCT FROM NEW.key_rate_limit)
  EXECUTE FUNCTION "millrace"."apply_key_rules"();
--> statement-breakpoint
-- From drizzle/functions/waiting_queues.sql
-- Lists the queues of jobs, or those with a target, that have messages and aren't paused: when each has something to hand
-- out, and how many messages are ready then, counted up to p_count. It jumps back and forth between the indexes of queues
-- and messages, so empty queues and those of another kind cost nothing.
--
-- It locks nothing, so it also lists what a claim would have to skip. It is STABLE, so that it has one snapshot. Otherwise,
-- it would miss a message that a claim makes ready just then (N6).
CREATE OR REPLACE FUNCTION "millrace"."waiting_queues"(p_count integer, p_jobs boolean)
RETURNS TABLE (o_queue_id integer, o_due_at timestamptz, o_ready integer)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_sort = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_queue record;
  v_ids bigint[];
  v_from integer := 0;
  v_now timestamptz := clock_timestamp();
  -- when the next delay or lease ends
  v_freed_at timestamptz;
BEGIN
  LOOP
    IF p_jobs THEN
      SELECT q.id, q.paused, q.concurrency, q.rate_limit, q.start_limit INTO v_queue FROM "millrace"."queues" q
        WHERE q.id = (SELECT j.queue_id FROM "millrace"."jobs" j WHERE j.queue_id >= v_from ORDER BY j.queue_id LIMIT 1);
    ELSE
      SELECT q.id, q.paused, q.concurrency, q.rate_limit, q.start_limit INTO v_queue FROM "millrace"."queues" q
        WHERE q.target_url IS NOT NULL AND q.id >= v_from ORDER BY q.id LIMIT 1;
    END IF;
    EXIT WHEN NOT FOUND;
    -- a jump ends at the next queue with a front, because that has many dead entries
    SELECT f.queue_id INTO v_from FROM "millrace"."queue_fronts" f WHERE f.queue_id >= v_queue.id ORDER BY f.queue_id LIMIT 1;
    v_from := least(v_from,
      (SELECT m.queue_id FROM "millrace"."messages" m
        WHERE m.queue_id BETWEEN v_queue.id AND coalesce(v_from - 1, 2147483647) AND m.state = 'ready'
        ORDER BY m.queue_id, m.priority LIMIT 1),
      (SELECT m.queue_id FROM "millrace"."messages" m
        WHERE m.queue_id BETWEEN v_queue.id AND coalesce(v_from - 1, 2147483647) AND m.state IN ('delayed', 'leased')
        ORDER BY m.queue_id, m.due_at LIMIT 1));
    EXIT WHEN v_from IS NULL;
    CONTINUE WHEN v_from > v_queue.id;
    v_from := v_from + 1;
    CONTINUE WHEN v_queue.paused;

    v_ids := "millrace"."ready_messages"(v_queue.id, NULL, p_count);
    SELECT min(m.sent_at), count(*) INTO o_due_at, o_ready FROM "millrace"."messages" m WHERE m.id = ANY (v_ids);
    v_freed_at := "millrace"."next_due_at"(v_queue.id);
    IF v_freed_at <= v_now THEN
      SELECT o_ready + count(*) INTO o_ready FROM (
        SELECT FROM "millrace"."messages" m
          WHERE m.queue_id = v_queue.id AND m.state IN ('delayed', 'leased') AND m.due_at BETWEEN v_freed_at AND v_now
          ORDER BY m.due_at LIMIT p_count - o_ready) m;
    END IF;
    IF o_due_at IS NOT NULL AND v_queue.start_limit IS NOT NULL THEN
      -- a delay or a lease that ends may be that of a message which has started before
      o_due_at := least(greatest(o_due_at, "millrace"."held_until"(v_queue.id, NULL)), v_freed_at);
    END IF;
    IF o_due_at IS NULL THEN
      o_due_at := v_freed_at;
    ELSIF coalesce(v_queue.concurrency, v_queue.rate_limit) IS NOT NULL THEN
      o_due_at := greatest(o_due_at,
        -- a time further ahead than the rate allows is from before the rate was raised, and the next claim corrects it
        (SELECT p.next_at FROM (SELECT * FROM "millrace"."paces" p WHERE p.queue_id = v_queue.id AND p.key = '' OFFSET 0) p
          WHERE p.next_at > v_now
            AND p.next_at <= clock_timestamp() + interval '1 second' / v_queue.rate_limit + interval '1 second'),
        -- whoever processes `concurrency` messages continues with the next ones, so others only check when a lease ends
        CASE WHEN v_queue.concurrency IS NOT NULL AND "millrace"."free_places"(v_queue.id, v_queue.concurrency) = 0 THEN v_freed_at END);
    END IF;
    CONTINUE WHEN o_due_at IS NULL;
    o_queue_id := v_queue.id;
    RETURN NEXT;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/forget_starts.sql
-- Deletes up to p_limit starts of each queue that no limit counts any more, and returns whether more are left. They stay an hour
-- longer than their period, so that stalled_queues knows since when there is room.
CREATE OR REPLACE FUNCTION "millrace"."forget_starts"(p_limit integer) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_id integer := 0;
  v_before timestamptz;
  v_count bigint;
  v_more boolean := false;
BEGIN
  LOOP
    v_id := (SELECT s.queue_id FROM "millrace"."starts" s WHERE s.queue_id > v_id ORDER BY s.queue_id LIMIT 1);
    EXIT WHEN v_id IS NULL;
    v_before := clock_timestamp() - interval '1 hour' - interval '1 ms'
      * coalesce((SELECT greatest(q.start_period_ms, q.key_start_period_ms) FROM "millrace"."queues" q WHERE q.id = v_id), 0);
    DELETE FROM "millrace"."starts" s WHERE s.ctid = ANY (ARRAY(
      SELECT o.ctid FROM "millrace"."starts" o WHERE o.queue_id = v_id AND o.at < v_before ORDER BY o.at LIMIT p_limit FOR UPDATE SKIP LOCKED));
    GET DIAGNOSTICS v_count = ROW_COUNT;
    v_more := v_more OR v_count >= p_limit;
  END LOOP;
  RETURN v_more;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/redrive_dead_letters.sql
-- Sends dead letters of a queue again, the oldest first, with the same ids and a new set of attempts: those in
-- p_ids, or all if it is null. A generic plan would compare every dead letter with every id.
CREATE OR REPLACE FUNCTION "millrace"."redrive_dead_letters"(p_queue text, p_ids bigint[], p_limit integer) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  v_queue_id integer;
  v_is_job boolean;
  v_ids bigint[];
BEGIN
  SELECT q.id, q.is_job INTO v_queue_id, v_is_job FROM "millrace"."queues" q WHERE q.name = p_queue;
  WITH chosen AS (
    SELECT d.id FROM "millrace"."dead_letters" d
      WHERE d.queue_id = v_queue_id AND (p_ids IS NULL OR d.id = ANY (p_ids))
      ORDER BY d.id
      LIMIT p_limit
      FOR UPDATE SKIP LOCKED
  ), gone AS (
    DELETE FROM "millrace"."dead_letters" d WHERE d.id = ANY (ARRAY(SELECT c.id FROM chosen c)) RETURNING d.*
  ), sent AS (
    INSERT INTO "millrace"."messages" (id, queue_id, state, priority, attempts, max_attempts, lease_ms,
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, last_error, stamp, tenant, started)
      SELECT g.id, g.queue_id, 'ready', g.priority, 0, g.max_attempts, g.lease_ms,
          g.backoff_base_ms, g.backoff_max_ms, g.backoff_factor, g.sent_at, g.type, g.key, g.data, g.headers, g.reason,
          pg_sequence_last_value('"millrace"."messages_id_seq"'),
          coalesce((SELECT r.tenant FROM "millrace"."runs" r WHERE r.id = g.id), ''), true
        FROM gone g
      RETURNING id
  )
  SELECT array_agg(s.id ORDER BY s.id) INTO v_ids FROM sent s;
  IF v_ids IS NOT NULL THEN
    -- they run even if they were replaced: see replace_messages
    DELETE FROM "millrace"."dedupe_keys" k
      WHERE k.queue_id = v_queue_id AND k.key = ANY (ARRAY(SELECT E'\n' || unnest(v_ids)));
    IF v_is_job THEN
      PERFORM "millrace"."reopen_runs"(v_ids);
    END IF;
    PERFORM "millrace"."wake_queue"(v_queue_id);
  END IF;
  RETURN coalesce(v_ids, '{}');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/send_message.sql
-- Public: see docs/reference/sql.md. Sends a message in the caller's transaction, and returns its id. Limits and
-- defaults are those of src/queues/validate-message.ts, or those that the queue's job declares.
CREATE OR REPLACE FUNCTION "millrace"."send_message"(
  queue text,
  data anycompatible,
  type text DEFAULT NULL,
  key text DEFAULT NULL,
  tenant text DEFAULT NULL,
  headers jsonb DEFAULT NULL,
  priority bigint DEFAULT NULL,
  delay_ms bigint DEFAULT NULL,
  at timestamptz DEFAULT NULL,
  max_attempts bigint DEFAULT NULL,
  lease_ms bigint DEFAULT NULL,
  dedupe_key text DEFAULT NULL,
  dedupe_window_ms bigint DEFAULT NULL,
  dedupe_mode text DEFAULT NULL
) RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_data text := "millrace"."storable_json"(data);
  -- only route_to_job says that an event has started a run (I4)
  v_headers text := "millrace"."storable_headers"(
    coalesce(CASE WHEN jsonb_typeof(headers) = 'object' THEN headers - 'millrace-stream' ELSE headers END, '{}')
      || jsonb_strip_nulls(jsonb_build_object('millrace-tenant', tenant)));
  v_job jsonb := (SELECT j.declaration FROM "millrace"."jobs" j
    WHERE j.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = queue COLLATE "default"));
  v_sent record;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."send_message"');
  PERFORM "millrace"."assert_name"('queue', queue), "millrace"."assert_labels"(type, key, tenant);
  PERFORM "millrace"."assert_argument"(r.holds, r.problem)
    FROM (VALUES
      (priority BETWEEN -32768 AND 32767, 'priority must be from -32768 to 32767'),
      (delay_ms BETWEEN 0 AND 31622400000, 'delay_ms must be from 0 to 31622400000'),
      (at >= '0001-01-01Z' AND at < '10000-01-01Z', 'at must be in the years 1 to 9999'),
      (at IS NULL OR delay_ms IS NULL, 'at cannot be combined with delay_ms'),
      (max_attempts BETWEEN 1 AND 1000, 'max_attempts must be from 1 to 1000'),
      (lease_ms BETWEEN 1 AND 86400000, 'lease_ms must be from 1 to 86400000'),
      ("millrace"."is_label"(dedupe_key, 256), 'dedupe_key must be 1 to 256 characters, without control characters'),
      (dedupe_window_ms BETWEEN 1 AND 2592000000, 'dedupe_window_ms must be from 1 to 2592000000'),
      (dedupe_mode IN ('window', 'untilDone', 'replace', 'debounce', 'unlessFailed'),
        'dedupe_mode must be one of window, untilDone, replace, debounce, unlessFailed'),
      (dedupe_key IS NOT NULL OR (dedupe_mode, dedupe_window_ms) IS NULL, 'dedupe_mode and dedupe_window_ms need a dedupe_key'),
      (dedupe_window_ms IS NULL OR dedupe_mode <> 'untilDone', 'dedupe_window_ms cannot be used with the dedupe_mode untilDone')
    ) r (holds, problem)
    WHERE NOT r.holds;
  v_sent := "millrace"."send_messages"(queue COLLATE "default", ARRAY[v_data], ARRAY[type],
    CASE WHEN key IS NOT NULL THEN ARRAY[key] END, ARRAY[v_headers], ARRAY[coalesce(priority, (v_job ->> 'priority')::bigint)],
    ARRAY[delay_ms], ARRAY[to_json(at) #>> '{}'], ARRAY[coalesce(max_attempts, (v_job ->> 'maxAttempts')::bigint, 25)],
    ARRAY[coalesce(lease_ms, (v_job ->> 'leaseMs')::bigint, 30000)], ARRAY[coalesce((v_job #>> '{backoff,baseMs}')::bigint, 1000)],
    ARRAY[coalesce((v_job #>> '{backoff,maxMs}')::bigint, 10800000)], ARRAY[coalesce((v_job #>> '{backoff,factor}')::double precision, 2)],
    CASE WHEN dedupe_key IS NOT NULL THEN ARRAY[dedupe_key] END,
    ARRAY[coalesce(CASE WHEN dedupe_mode IN ('replace', 'debounce') THEN -dedupe_window_ms ELSE dedupe_window_ms END, 86400000)],
    ARRAY[dedupe_mode]);
  PERFORM "millrace"."wake_queue"(v_sent.o_queue_id);
  RETURN v_sent.o_ids[1];
END
$$;

REVOKE ALL ON FUNCTION "millrace"."send_message" FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/stalled_queues.sql
-- Lists the queues that have had a message due since p_before, although none was claimed since, none is being processed,
-- and no pause or rate limit holds it back. It checks up to p_scan queues with messages. Empty ones cost nothing.
CREATE OR REPLACE FUNCTION "millrace"."stalled_queues"(p_before timestamptz, p_scan integer)
RETURNS TABLE (o_name text, o_since timestamptz, o_has_target boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_sort = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_id integer := 0;
  v_due_at timestamptz;
BEGIN
  FOR v_checked IN 1..p_scan LOOP
    v_id := least(
      (SELECT m.queue_id FROM "millrace"."messages" m WHERE m.queue_id > v_id AND m.state = 'ready'
        ORDER BY m.queue_id, m.priority LIMIT 1),
      (SELECT m.queue_id FROM "millrace"."messages" m WHERE m.queue_id > v_id AND m.state IN ('delayed', 'leased')
        ORDER BY m.queue_id, m.due_at LIMIT 1));
    EXIT WHEN v_id IS NULL;
    v_due_at := least(
      (SELECT greatest(m.sent_at, "millrace"."held_until"(v_id, NULL)) FROM "millrace"."messages" m WHERE m.queue_id = v_id AND m.state = 'ready'
        ORDER BY m.priority, m.tenant DESC, m.id LIMIT 1),
      (SELECT m.due_at FROM "millrace"."messages" m WHERE m.queue_id = v_id AND m.state IN ('delayed', 'leased')
        ORDER BY m.due_at LIMIT 1));
    CONTINUE WHEN (v_due_at < p_before) IS NOT TRUE;
    SELECT q.name, q.target_url IS NOT NULL,
        greatest(v_due_at, q.claimed_at + coalesce(interval '1 second' / q.rate_limit, interval '0'))
      INTO o_name, o_has_target, o_since
      FROM "millrace"."queues" q WHERE q.id = v_id AND NOT q.paused;
    CONTINUE WHEN (o_since < p_before) IS NOT TRUE;
    -- Leases share their index with delayed messages, of which there may be millions, but mostly end sooner.
    CONTINUE WHEN EXISTS (
      SELECT FROM (
        SELECT m.state FROM "millrace"."messages" m
          WHERE m.queue_id = v_id AND m.state IN ('delayed', 'leased') AND m.due_at > now() ORDER BY m.due_at LIMIT 10000
      ) m WHERE m.state = 'leased');
    RETURN NEXT;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/sweep_queues.sql
-- Cleans up what claims haven't: expired leases in queues without workers, finished messages and runs after their retention,
-- and expired dedupe keys. At most p_limit of each kind and queue; o_more means that there is more left. It never
-- waits for a lock. In a database of another environment than p_environment, it does nothing.
CREATE OR REPLACE FUNCTION "millrace"."sweep_queues"(
  p_limit integer,
  p_environment text,
  OUT o_released bigint,
  OUT o_died bigint,
  OUT o_removed bigint,
  OUT o_forgotten bigint,
  OUT o_more boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_queue_id integer;
  v_released bigint;
  v_died bigint;
  v_count bigint;
  v_ids bigint[];
BEGIN
  o_released := 0;
  o_died := 0;
  o_removed := 0;
  o_more := false;
  o_forgotten := 0;
  IF NOT EXISTS (
    SELECT FROM "millrace"."installation" i
      WHERE "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment)
  ) THEN
    RETURN;
  END IF;
  FOR v_queue_id IN SELECT q.id FROM "millrace"."queues" q ORDER BY q.id LOOP
    SELECT d.o_released, d.o_died INTO v_released, v_died FROM "millrace"."release_due"(v_queue_id, p_limit) d;
    IF v_released + v_died > 0 THEN
      PERFORM "millrace"."wake_queue"(v_queue_id);
    END IF;
    DELETE FROM "millrace"."messages" m
      WHERE m.id = ANY (ARRAY(
        SELECT f.id FROM "millrace"."messages" f
          WHERE f.queue_id = v_queue_id AND f.state = 'done' AND f.due_at <= v_now
          ORDER BY f.due_at
          LIMIT p_limit
          FOR UPDATE SKIP LOCKED
      ));
    GET DIAGNOSTICS v_count = ROW_COUNT;
    o_released := o_released + v_released;
    o_died := o_died + v_died;
    o_removed := o_removed + v_count;
    o_more := o_more OR v_released + v_died >= p_limit OR v_count >= p_limit;
  END LOOP;
  FOR v_ids IN SELECT "millrace"."expired_runs"(q.id, q.retain_finished_ms, p_limit) FROM "millrace"."queues" q WHERE q.is_job ORDER BY q.id LOOP
    CONTINUE WHEN v_ids = '{}';
    v_count := "millrace"."remove_runs"(v_ids);
    o_removed := o_removed + v_count;
    -- large fan-outs go one by one
    o_more := o_more OR v_count >= p_limit OR v_count BETWEEN 1 AND cardinality(v_ids) - 1;
  END LOOP;
  -- claims do this too, but a queue may have gone quiet
  PERFORM "millrace"."move_front"(f.queue_id) FROM "millrace"."queue_fronts" f
    WHERE NOT (SELECT "millrace"."has_old_snapshot"());
  -- Keys that are valid until their message is done, as those of runs are at least, are checked again after a day.
  WITH expired AS MATERIALIZED (
    SELECT e.ctid AS row, (e.until_done OR (SELECT q.is_job FROM "millrace"."queues" q WHERE q.id = e.queue_id)) AND (
        SELECT m.id FROM "millrace"."messages" m WHERE m.id = e.message_id AND m.queue_id = e.queue_id AND m.state <> 'done'
      ) IS NOT NULL AS held
      FROM "millrace"."dedupe_keys" e
      WHERE e.expires_at <= v_now
      ORDER BY e.expires_at
      LIMIT p_limit
      FOR UPDATE SKIP LOCKED
  ), kept AS (
    UPDATE "millrace"."dedupe_keys" k SET expires_at = v_now + interval '1 day', until_done = true
      WHERE k.ctid = ANY (ARRAY(SELECT e.row FROM expired e WHERE e.held))
  ), gone AS (
    DELETE FROM "millrace"."dedupe_keys" k
      WHERE k.ctid = ANY (ARRAY(SELECT e.row FROM expired e WHERE NOT e.held))
  )
  SELECT count(*) FILTER (WHERE NOT e.held), o_more OR count(*) >= p_limit INTO o_forgotten, o_more FROM expired e;
  DELETE FROM "millrace"."paces" p WHERE p.next_at < v_now - interval '1 minute';
  o_more := "millrace"."forget_starts"(p_limit) OR o_more;
END
$$;
