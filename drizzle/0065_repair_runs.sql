-- Compatible with processes that know 0000_baseline.
-- From drizzle/functions/is_abandoned.sql
-- Whether the fan-outs of a run have to stop: it has failed or was cancelled, or its tenant is being erased. After its
-- success they go on, like a called run.
CREATE OR REPLACE FUNCTION "millrace"."is_abandoned"(p_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN NOT EXISTS (
    SELECT FROM "millrace"."runs" r WHERE r.id = p_id AND coalesce(r.state, '') NOT IN ('failed', 'cancelled')
      AND (SELECT t.erases_runs FROM "millrace"."tenants" t WHERE t.name = r.tenant) IS NOT TRUE);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/limit_key.sql
-- The key under which a shared limit keeps its line and its pace, in all ('') or for one key. See move_limits.
CREATE OR REPLACE FUNCTION "millrace"."limit_key"(p_limit_id integer, p_key text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  IF p_key <> '' THEN
    RETURN p_key;
  END IF;
  -- keys have no control characters
  RETURN coalesce((SELECT E'\n' || f.rank::text FROM "millrace"."queue_fronts" f WHERE f.queue_id = p_limit_id ORDER BY f.rank LIMIT 1), '');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/line_of.sql
-- The subject in `limit_waits` of those that wait for a shared limit, in all ('') or for one key.
CREATE OR REPLACE FUNCTION "millrace"."line_of"(p_limit_id integer, p_key text) RETURNS bigint
LANGUAGE sql STABLE AS $$
  SELECT "millrace"."key_lock"(p_limit_id, "millrace"."limit_key"(p_limit_id, p_key))
$$;
--> statement-breakpoint
-- From drizzle/functions/limit_line.sql
-- The jobs that wait for a shared limit, or for one key of it, in their order: up to p_most that are before p_since and p_queue_id.
-- It leaves out those that are paused, have nothing to start any more, or were asked to claim and haven't done so in time.
-- o_check_at is when a job behind this one has to ask it, or may pass it: see wait_for_limit.
CREATE OR REPLACE FUNCTION "millrace"."limit_line"(p_subject bigint, p_since timestamptz, p_queue_id integer, p_now timestamptz, p_most integer)
RETURNS TABLE (o_queue_id integer, o_run_id bigint, o_wanted integer, o_check_at timestamptz)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off SET max_parallel_workers_per_gather = 0 AS $$
BEGIN
  RETURN QUERY
    SELECT w.queue_id, w.run_id, w.wanted, CASE WHEN w.asked_at > e.seen_at THEN w.asked_at + interval '750 ms'
        WHEN w.wanted = 0 OR e.seen_at >= w.seen_at THEN greatest(w.seen_at, e.seen_at) + interval '1 second'
        ELSE w.seen_at + interval '250 ms' END
      FROM (
        SELECT w.* FROM "millrace"."limit_waits" w WHERE w.subject = p_subject AND (w.since, w.queue_id) < (p_since, p_queue_id)
          -- those that wait for another limit come last, so that the first one can start
          ORDER BY w.wanted = 0, w.since, w.queue_id OFFSET 0) w
      -- A run keeps its key's turn while its job waits for a place or a rate, although no claim gets as far as the key. A start
      -- limit can take days, so for that, it only does in the last minute.
      CROSS JOIN LATERAL (
        SELECT coalesce(max((
            SELECT o.seen_at FROM "millrace"."limit_waits" o WHERE o.subject = "millrace"."line_of"(j.limit_id, '') AND o.queue_id = w.queue_id AND o.wanted > 0
              AND (j.kind > 1 OR o.due_at - p_now <= interval '1 minute')
          )), '-infinity')
          FROM "millrace"."job_limits" j
          WHERE j.queue_id = w.queue_id AND NOT j.per_key
            AND (SELECT m.state FROM "millrace"."messages" m WHERE m.id = w.run_id) = 'ready') e (seen_at)
      WHERE (w.asked_at > e.seen_at AND w.asked_at + interval '750 ms' <= p_now) IS NOT TRUE
        AND (SELECT NOT q.paused FROM "millrace"."queues" q WHERE q.id = w.queue_id)
        AND CASE WHEN w.run_id IS NULL THEN "millrace"."ready_messages"(w.queue_id, NULL, 1) <> '{}'
          ELSE (SELECT true FROM "millrace"."messages" m WHERE m.id = w.run_id) END
      LIMIT p_most;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/wake_line.sql
-- Wakes the first job that waits for a shared limit, in all ('') or for one key, and returns whether there is one. Its claim
-- wakes the next. In case it has no worker, the others look within a second. For a key, that would cost too much, so only
-- the run of the job that has claimed last is due then.
-- It waits for nothing, and leaves the line as it is, so it can run in a user's transaction.
CREATE OR REPLACE FUNCTION "millrace"."wake_line"(p_limit_id integer, p_key text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_first integer := (
    SELECT l.o_queue_id FROM "millrace"."limit_line"("millrace"."line_of"(p_limit_id, p_key), 'infinity', 0, v_now, 1) l WHERE l.o_wanted > 0);
  v_waiter record;
BEGIN
  IF p_key <> '' THEN
    FOR v_waiter IN
      SELECT w.queue_id, w.run_id FROM (
        SELECT w.*, rank() OVER (ORDER BY w.queue_id = v_first, w.is_out, w.seen_at DESC, w.since) AS recency FROM (
          SELECT w.*, (SELECT q.paused FROM "millrace"."queues" q WHERE q.id = w.queue_id)
              OR (SELECT true FROM "millrace"."messages" m WHERE m.id = w.run_id) IS NULL AS is_out
            FROM "millrace"."limit_waits" w WHERE w.subject = "millrace"."line_of"(p_limit_id, p_key) AND w.wanted > 0) w) w
        -- nothing else would release the run of a paused job
        WHERE w.queue_id = v_first OR w.recency = 1 OR w.is_out
    LOOP
      IF "millrace"."release_waiter"(v_waiter.run_id, CASE WHEN v_waiter.queue_id <> v_first THEN v_now + interval '1 second' END) IS NOT NULL THEN
        PERFORM "millrace"."wake_queue"(v_waiter.queue_id);
      END IF;
    END LOOP;
  ELSIF v_first IS NOT NULL THEN
    PERFORM "millrace"."wake_queue"(v_first);
  END IF;
  RETURN v_first IS NOT NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/try_cancel.sql
-- One attempt of cancel_runs, all or nothing. If it doesn't get a lock within p_tries, it gives back all the others, and says
-- which run or advisory lock is busy; o_ids is then null.
--
-- It locks in the order of an acknowledgement: called runs, their fan-outs and callers, keys, and then blocked messages. So a transaction
-- that it has to try again for can usually finish. Until it has them all, the runs go on and may call others.
CREATE OR REPLACE FUNCTION "millrace"."try_cancel"(
  p_ids bigint[],
  p_reason text,
  p_called boolean,
  p_running boolean,
  p_tries integer,
  OUT o_ids bigint[],
  OUT o_busy_run bigint,
  OUT o_busy_lock bigint
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_ids bigint[];
  v_tree bigint[];
  v_ends integer[];
  v_locked bigint[] := '{}';
  v_queue_ids integer[];
  v_keys text[];
BEGIN
  <<locking>>
  LOOP
    v_ids := ARRAY(
      SELECT m.id FROM "millrace"."messages" m
        WHERE m.id = ANY (p_ids) AND m.state || '' <> 'done' AND (p_running OR m.lease_token IS NULL) ORDER BY m.id);
    -- A run that somebody cancels by its id may have ended before its called runs. It keeps its state, and they end.
    IF v_ids = '{}' AND cardinality(p_ids) = 1 AND p_reason IS NULL AND p_running THEN
      v_tree := ("millrace"."run_tree"(p_ids, p_called)).o_ids;
      IF EXISTS (SELECT FROM "millrace"."messages" m WHERE m.id = ANY (v_tree) AND m.state || '' <> 'done') THEN
        v_ids := p_ids;
      END IF;
    END IF;
    SELECT t.o_ids, t.o_ends INTO v_tree, v_ends FROM "millrace"."run_tree"(v_ids, p_called) t;
    EXIT WHEN v_tree = v_locked;
    o_busy_run := "millrace"."try_lock_children"(v_tree, p_tries);
    EXIT WHEN o_busy_run IS NOT NULL;
    FOR i IN REVERSE cardinality(v_ends)..1 LOOP
      o_busy_run := "millrace"."try_lock_runs"(v_tree[coalesce(v_ends[i - 1], 0) + 1:v_ends[i]], false, p_tries);
      EXIT locking WHEN o_busy_run IS NOT NULL;
    END LOOP;
    o_busy_run := "millrace"."try_lock_fan_outs"(v_tree, p_tries);
    EXIT WHEN o_busy_run IS NOT NULL;
    o_busy_run := "millrace"."try_lock_runs"(ARRAY(SELECT "millrace"."callers_of"(v_tree) EXCEPT SELECT unnest(v_tree)), true, p_tries);
    EXIT WHEN o_busy_run IS NOT NULL;
    SELECT k.o_queue_ids, k.o_keys, k.o_busy INTO v_queue_ids, v_keys, o_busy_lock FROM "millrace"."try_lock_keys"(v_tree, p_tries) k;
    EXIT WHEN o_busy_lock IS NOT NULL;
    o_busy_run := "millrace"."try_lock_runs"(v_tree, true, p_tries);
    EXIT WHEN o_busy_run IS NOT NULL;
    v_locked := v_tree;
  END LOOP;
  IF coalesce(o_busy_run, o_busy_lock) IS NOT NULL THEN
    RAISE no_data_found;
  END IF;
  IF v_ids <> '{}' THEN
    PERFORM "millrace"."note_stopping"(v_tree);
    -- or those of a run that has succeeded would replace each cancelled child with the next
    UPDATE "millrace"."fan_outs" f SET is_open = false
      WHERE f.run_id = ANY (v_tree) AND f.is_open AND f.started > f.succeeded + f.failed + f.cancelled;
    PERFORM "millrace"."end_cancelled"(v_ids, v_tree, p_reason, v_queue_ids, v_keys);
  END IF;
  o_ids := v_ids;
EXCEPTION WHEN no_data_found THEN
  NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/cancel_runs.sql
-- Cancels runs of any jobs and in any state, with their called_runs (R5, R14, R15). Every cancellation goes through this.
-- Returns those of p_ids that it has cancelled, or whose called runs it has: see try_cancel.
--
-- Workers, senders and signals lock runs and keys in several orders. So it never waits for a lock while it has others, and
-- causes no deadlock, unless its caller has some. Such a caller passes p_wait = false, which skips the runs that are busy.
--
-- @param p_reason the error of the runs; null: none
-- @param p_called also the runs of their `step.call`s
-- @param p_running false: spare those of p_ids that a worker has
CREATE OR REPLACE FUNCTION "millrace"."cancel_runs"(
  p_ids bigint[],
  p_reason text,
  p_called boolean,
  p_wait boolean DEFAULT true,
  p_running boolean DEFAULT true
)
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_tried record;
  v_tries integer := 10;
BEGIN
  IF p_running AND current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'runs are cancelled at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  LOOP
    SELECT * INTO v_tried FROM "millrace"."try_cancel"(p_ids, p_reason, p_called, p_running, v_tries);
    IF v_tried.o_ids IS NOT NULL THEN
      RETURN v_tried.o_ids;
    END IF;
    EXIT WHEN NOT p_wait;
    -- waits for the lock, and the exception gives it back
    BEGIN
      PERFORM pg_advisory_xact_lock(v_tried.o_busy_lock);
      PERFORM FROM "millrace"."messages" m WHERE m.id = v_tried.o_busy_run FOR UPDATE;
      IF NOT FOUND THEN
        PERFORM FROM "millrace"."dead_letters" d WHERE d.id = v_tried.o_busy_run FOR UPDATE;
      END IF;
      RAISE no_data_found;
    EXCEPTION WHEN no_data_found THEN
      v_tries := least(2 * v_tries, 200);
    END;
  END LOOP;
  RETURN ARRAY(
    SELECT unnest(t.o_ids) FROM unnest(p_ids) AS u (id)
      CROSS JOIN LATERAL "millrace"."try_cancel"(ARRAY[u.id], p_reason, p_called, p_running, 0) t
      WHERE cardinality(p_ids) > 1);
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
-- keep it at the end of a backlog. Such a run only gets new data, so it isn't cancelled, and its `onEnd` isn't called (R21).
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
  v_cancelled bigint[];
  v_freed text[];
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
--> statement-breakpoint
-- From drizzle/functions/advance_fan_out.sql
-- Adds to the counts of a fan-out, which the caller has locked, and starts as many children as its concurrency allows.
-- Returns whether its step ends now. Then the caller has to answer it with fan_out_outcome.
--
-- While its run has failed, it stays open, but neither starts children nor ends: resume_fan_out does that at a retry.
CREATE OR REPLACE FUNCTION "millrace"."advance_fan_out"(
  p_id bigint,
  p_succeeded bigint,
  p_failed bigint,
  p_cancelled bigint,
  p_bytes bigint
)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_fan_out record;
  v_ended integer;
  v_ends boolean := false;
BEGIN
  SELECT f.run_id, f.job, f.message, f.concurrency, f.total, f.started, f.all_settled, f.bytes + p_bytes AS bytes,
      f.succeeded + p_succeeded AS succeeded, f.failed + p_failed AS failed, f.cancelled + p_cancelled AS cancelled,
      f.is_open, f.is_open AND "millrace"."is_abandoned"(f.run_id) AS is_abandoned,
      (SELECT r.state FROM "millrace"."runs" r WHERE r.id = f.run_id) AS run_state
    INTO v_fan_out FROM "millrace"."fan_outs" f WHERE f.id = p_id;
  v_ended := v_fan_out.succeeded + v_fan_out.failed + v_fan_out.cancelled;
  IF v_fan_out.is_abandoned THEN
    v_fan_out.is_open := v_fan_out.run_state IS NOT DISTINCT FROM 'failed';
  ELSIF v_fan_out.is_open THEN
    v_ends := v_ended = v_fan_out.total OR v_fan_out.bytes > 16777216 OR v_ended > v_fan_out.succeeded AND NOT v_fan_out.all_settled;
    IF NOT v_ends AND v_fan_out.started < least(v_fan_out.total, v_ended + v_fan_out.concurrency) THEN
      PERFORM "millrace"."start_children"(p_id, v_fan_out.job, v_fan_out.message,
        ARRAY(SELECT generate_series(v_fan_out.started, least(v_fan_out.total, v_ended + v_fan_out.concurrency) - 1)));
      v_fan_out.started := least(v_fan_out.total, v_ended + v_fan_out.concurrency);
    END IF;
  END IF;
  UPDATE "millrace"."fan_outs" f
    SET started = v_fan_out.started, succeeded = v_fan_out.succeeded, failed = v_fan_out.failed, cancelled = v_fan_out.cancelled,
        bytes = v_fan_out.bytes, is_open = v_fan_out.is_open AND NOT v_ends
    WHERE f.id = p_id;
  RETURN v_ends;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/entries_read.sql
-- Returns a counter of the entries, dead or alive, that this session has read in the indexes of claims. It only rises
-- within a transaction.
CREATE OR REPLACE FUNCTION "millrace"."entries_read"() RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN pg_stat_get_xact_tuples_returned('"millrace"."messages_ready"'::regclass)
    + pg_stat_get_xact_tuples_returned('"millrace"."messages_ready_type"'::regclass)
    + pg_stat_get_xact_tuples_returned('"millrace"."messages_started"'::regclass)
    + pg_stat_get_xact_tuples_returned('"millrace"."messages_due"'::regclass)
    + pg_stat_get_xact_tuples_returned('"millrace"."messages_stamp"'::regclass);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/failed_by_calls.sql
-- Of these runs, returns those that have a dead letter only because runs that they called have failed (R25): all steps that
-- reopen_runs would repeat are calls, and the run's error quotes or wraps the failure of one. A run with `atMostOnce`
-- needs a retry of its own, because somebody may have done its work by hand (R23).
-- o_is_retried: all of those called runs were retried since. o_has_dead: one of them has a dead letter.
CREATE OR REPLACE FUNCTION "millrace"."failed_by_calls"(p_ids bigint[])
RETURNS TABLE (o_id bigint, o_is_retried boolean, o_has_dead boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN QUERY
    SELECT u.id, c.is_retried, c.has_dead FROM unnest(p_ids) AS u (id)
      CROSS JOIN LATERAL (SELECT d.reason, d.queue_id FROM "millrace"."dead_letters" d WHERE d.id BETWEEN u.id AND u.id ORDER BY d.id LIMIT 1) d
      CROSS JOIN LATERAL (
        SELECT bool_and(s.kind IN ('call', 'callMany')) AS are_calls,
            bool_or(s.state = 'failed' AND (d.reason = s.error OR strpos(d.reason, s.quote) > 0 OR strpos((
              SELECT e.data::text FROM "millrace"."run_entries" e WHERE e.run_id = u.id AND e.kind = 'error' ORDER BY e.position DESC LIMIT 1),
              btrim(to_json(s.quote)::text, '"')) > 0)) AS is_cause,
            -- a step also fails if results are too large, and would do that again
            bool_and(CASE s.kind
              WHEN 'call' THEN coalesce(
                (SELECT r.state = 'succeeded' AND r.ended_at > s.ended_at FROM "millrace"."runs" r WHERE r.id = s.child_id AND r.state || '' <> ''),
                (SELECT m.state <> 'done' FROM "millrace"."messages" m WHERE m.id = s.child_id), false)
              WHEN 'callMany' THEN f.bytes <= 16777216 AND NOT EXISTS (
                SELECT FROM "millrace"."fan_out_children" c WHERE c.state IN ('failed', 'cancelled') AND c.fan_out_id = f.id
                  AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = c.child_id) IS NULL) END) AS is_retried,
            bool_or(EXISTS (SELECT FROM "millrace"."dead_letters" l WHERE l.id = s.child_id) OR EXISTS (
              SELECT FROM "millrace"."fan_out_children" c WHERE c.state IN ('failed', 'cancelled') AND c.fan_out_id = f.id
                AND (SELECT l.id FROM "millrace"."dead_letters" l WHERE l.id = c.child_id) IS NOT NULL)) AS has_dead
          FROM (
            SELECT s.name, s.kind, s.state, s.position, s.child_id, s.ended_at, s.error, format('step "%s": ', s.name) AS quote,
                max(s.seen) OVER () AS seen
              FROM "millrace"."steps" s WHERE s.run_id = u.id) s
          LEFT JOIN LATERAL (
            SELECT f.id, f.bytes, f.all_settled, f.is_open FROM "millrace"."fan_outs" f WHERE f.run_id = u.id AND f.name = s.name OFFSET 0) f ON true
          WHERE s.state = 'failed' AND s.position > s.seen OR s.state = 'waiting' AND NOT (f.all_settled AND f.is_open)) c
      -- see bury_late
      WHERE c.are_calls AND c.is_cause AND (SELECT r.state FROM "millrace"."runs" r WHERE r.id = u.id) = 'failed'
        AND (SELECT j.declaration -> 'atMostOnce' FROM "millrace"."jobs" j WHERE j.queue_id = d.queue_id) IS NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/failed_callers.sql
-- Returns the runs in which a step has failed that called one of these, and failed runs that have one of them in a fan-out.
CREATE OR REPLACE FUNCTION "millrace"."failed_callers"(p_ids bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN ARRAY(
    SELECT s.run_id FROM (SELECT s.run_id, s.state FROM "millrace"."steps" s WHERE s.child_id = ANY (p_ids) OFFSET 0) s
      WHERE s.state = 'failed'
    UNION
    SELECT f.run_id
      FROM (SELECT DISTINCT c.fan_out_id AS id FROM (
        SELECT c.fan_out_id FROM "millrace"."fan_out_children" c WHERE c.child_id = ANY (p_ids) OFFSET 0) c) u
      CROSS JOIN LATERAL (SELECT f.run_id, f.name FROM "millrace"."fan_outs" f WHERE f.id BETWEEN u.id AND u.id ORDER BY f.id LIMIT 1) f
      WHERE 'failed' IN ((SELECT r.state FROM "millrace"."runs" r WHERE r.id = f.run_id),
        (SELECT s.state FROM "millrace"."steps" s WHERE s.run_id = f.run_id AND s.name = f.name AND s.kind = 'callMany')));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/lock_callers.sql
-- Locks the failed_callers of these runs at any depth. So of a retry and a caller that is just failing, one sees the other (R25).
-- A caller's id is the lower one, so they are locked from the top down, like a retry of the topmost would.
CREATE OR REPLACE FUNCTION "millrace"."lock_callers"(p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_next bigint[] := p_ids;
  v_all bigint[] := '{}';
  v_id bigint;
BEGIN
  WHILE v_next <> '{}' LOOP
    v_next := "millrace"."failed_callers"(v_next);
    v_all := v_all || v_next;
  END LOOP;
  FOR v_id IN SELECT DISTINCT u.id FROM unnest(v_all) AS u (id) ORDER BY u.id LOOP
    CONTINUE WHEN "millrace"."lock_run"(v_id);
    PERFORM FROM "millrace"."dead_letters" d WHERE d.id = v_id FOR UPDATE;
    IF NOT FOUND THEN
      PERFORM "millrace"."lock_run"(v_id);
    END IF;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/resume_fan_out.sql
-- Continues a `callMany` that has failed or was stopped, for a retry of its run (R7). Children that have succeeded stay, those
-- that have failed continue, and those that were cancelled or removed are sent again. With `allSettled`, one that is still open
-- was only held up by its run's failure, and keeps all outcomes.
CREATE OR REPLACE FUNCTION "millrace"."resume_fan_out"(p_id bigint, p_name text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_fan_out record;
  v_ids bigint[];
  v_gone integer[];
BEGIN
  SELECT * INTO v_fan_out FROM "millrace"."fan_outs" f WHERE f.run_id = p_id AND f.name = p_name FOR UPDATE;
  UPDATE "millrace"."fan_outs" f SET is_open = true WHERE f.id = v_fan_out.id;
  -- over its limit, it only fails again
  IF v_fan_out.bytes <= 16777216 AND NOT (v_fan_out.is_open AND v_fan_out.all_settled) THEN
    v_ids := ARRAY(
      SELECT c.child_id FROM "millrace"."fan_out_children" c WHERE c.state IN ('failed', 'cancelled') AND c.fan_out_id = v_fan_out.id);
    PERFORM FROM "millrace"."dead_letters" d WHERE d.id = ANY (v_ids) FOR UPDATE;
    PERFORM "millrace"."redrive_dead_letters"(v_fan_out.job, v_ids, cardinality(v_ids));
    -- Their messages aren't locked. One that is ending now waits for the fan-out, and is recorded after this.
    WITH resumed AS (
      UPDATE "millrace"."fan_out_children" c SET state = 'running', result = NULL, error = NULL WHERE c.child_id = ANY (v_ids)
        RETURNING c.index, c.child_id
    )
    SELECT array_agg(r.index ORDER BY r.index) INTO v_gone FROM resumed r
      WHERE (SELECT m.id FROM "millrace"."messages" m WHERE m.id = r.child_id) IS NULL;
    IF v_gone IS NOT NULL THEN
      PERFORM "millrace"."start_children"(v_fan_out.id, v_fan_out.job, v_fan_out.message, v_gone);
    END IF;
    UPDATE "millrace"."fan_outs" f SET failed = 0, cancelled = 0 WHERE f.id = v_fan_out.id;
  END IF;
  IF "millrace"."advance_fan_out"(v_fan_out.id, 0, 0, 0, 0) THEN
    PERFORM "millrace"."answer_step"(p_id, p_name, 'callMany', o.o_result, o.o_error) FROM "millrace"."fan_out_outcome"(v_fan_out.id) o;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/reopen_runs.sql
-- Lets runs whose dead letters were redriven continue at their failed steps (R7). A failure stays if the job's code has
-- started another step after it, because that step may have undone earlier ones. A run of bury_late also continues at the
-- steps that were being retried. Fan-outs that the end of their run has stopped go on.
CREATE OR REPLACE FUNCTION "millrace"."reopen_runs"(p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_late bigint[] := ARRAY(SELECT r.id FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND r.state || '' = 'cancelled');
  v_run record;
  v_step record;
  v_child record;
BEGIN
  UPDATE "millrace"."runs" r SET state = NULL, ended_at = NULL, error = NULL, key = NULL, data = NULL WHERE r.id = ANY (p_ids);
  -- in the order of note_children, because children may be ending
  PERFORM FROM "millrace"."fan_outs" f
    WHERE f.id = ANY (ARRAY(SELECT o.id FROM "millrace"."fan_outs" o WHERE o.run_id = ANY (p_ids))) ORDER BY f.id FOR UPDATE;
  -- They are unfinished again, so they get their dedupe keys back, unless other runs have them. With IS NOT NULL, Postgres 14
  -- would read the whole index of dedupe keys.
  INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done)
    SELECT r.queue_id, r.dedupe_key, r.id, clock_timestamp() + interval '24 hours', true
      FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND coalesce(r.dedupe_key, '') <> ''
    ON CONFLICT DO NOTHING;
  -- The row of a key outlasts the run that had it: see take_dedupe_keys. If it is locked, a sender is taking it.
  FOR v_run IN
    SELECT r.id, r.queue_id, r.dedupe_key FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND coalesce(r.dedupe_key, '') <> ''
  LOOP
    PERFORM FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_run.queue_id AND k.key = v_run.dedupe_key AND k.message_id <> v_run.id
      FOR UPDATE SKIP LOCKED;
    CONTINUE WHEN NOT FOUND;
    UPDATE "millrace"."dedupe_keys" k SET message_id = v_run.id
      WHERE k.queue_id = v_run.queue_id AND k.key = v_run.dedupe_key
        AND (k.until_done OR k.expires_at <= clock_timestamp()
          OR k.unless_failed AND (SELECT r.state FROM "millrace"."runs" r WHERE r.id = k.message_id) IN ('failed', 'cancelled'))
        AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = k.message_id) IS NULL;
  END LOOP;
  FOR v_step IN
    SELECT s.* FROM (
      SELECT s.ctid AS row, s.run_id, s.name, s.kind, s.child_id, s.state, s.position, max(s.seen) OVER (PARTITION BY s.run_id) AS seen
        FROM "millrace"."steps" s WHERE s.run_id = ANY (p_ids)) s
      WHERE s.state = 'failed' AND s.position > s.seen
        OR s.run_id = ANY (v_late) AND s.state = 'pending' OR s.state = 'waiting' AND s.kind = 'callMany'
  LOOP
    UPDATE "millrace"."steps" s
      SET state = CASE WHEN s.kind IN ('call', 'callMany') THEN 'waiting' ELSE 'pending' END, position = NULL, attempts = 0,
          ended_at = NULL, due_at = CASE WHEN s.state <> 'pending' THEN s.due_at END,
          error = CASE WHEN s.kind NOT IN ('call', 'callMany') THEN s.error END
      WHERE s.ctid = v_step.row;
    -- a caller only waits now, maybe for long, and must not look as if it were failing
    IF v_step.kind IN ('call', 'callMany') THEN
      UPDATE "millrace"."messages" m SET last_error = NULL WHERE m.id = v_step.run_id AND m.last_error IS NOT NULL;
    END IF;
    IF v_step.kind = 'callMany' THEN
      PERFORM "millrace"."resume_fan_out"(v_step.run_id, v_step.name);
    END IF;
    CONTINUE WHEN v_step.child_id IS NULL;
    -- the called run continues too, unless somebody has already retried it
    PERFORM FROM "millrace"."dead_letters" d WHERE d.id = v_step.child_id FOR UPDATE;
    CONTINUE WHEN "millrace"."lock_run"(v_step.child_id);
    SELECT r.state, (SELECT q.name FROM "millrace"."queues" q WHERE q.id = r.queue_id) AS job INTO v_child
      FROM "millrace"."runs" r WHERE r.id = v_step.child_id;
    IF v_child.state = 'succeeded' THEN
      PERFORM "millrace"."answer_callers"(ARRAY[v_step.child_id]);
    ELSIF "millrace"."redrive_dead_letters"(v_child.job, ARRAY[v_step.child_id], 1) = '{}' THEN
      -- it was cancelled or removed, so the step starts a new one
      DELETE FROM "millrace"."steps" s WHERE s.child_id = v_step.child_id;
    END IF;
  END LOOP;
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
  IF v_is_job THEN
    PERFORM "millrace"."lock_callers"(ARRAY(
      SELECT d.id FROM "millrace"."dead_letters" d
        WHERE d.queue_id = v_queue_id AND (p_ids IS NULL OR d.id = ANY (p_ids)) ORDER BY d.id LIMIT p_limit));
  END IF;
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
      PERFORM "millrace"."resume_callers"("millrace"."failed_callers"(v_ids));
    END IF;
    PERFORM "millrace"."wake_queue"(v_queue_id);
  END IF;
  RETURN coalesce(v_ids, '{}');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/resume_callers.sql
-- Retries those of these runs that have only failed because of called runs, if all of those were retried (R25). Returns their ids.
CREATE OR REPLACE FUNCTION "millrace"."resume_callers"(p_ids bigint[]) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_job record;
  v_resumed bigint[] := '{}';
BEGIN
  IF p_ids = '{}' THEN
    RETURN v_resumed;
  END IF;
  FOR v_job IN
    SELECT (SELECT q.name FROM "millrace"."queues" q WHERE q.id = r.queue_id) AS name, array_agg(f.o_id) AS ids
      FROM "millrace"."failed_by_calls"(p_ids) f
      CROSS JOIN LATERAL (SELECT r.queue_id FROM "millrace"."runs" r WHERE r.id = f.o_id OFFSET 0) r
      WHERE f.o_is_retried GROUP BY r.queue_id
  LOOP
    v_resumed := v_resumed || "millrace"."redrive_dead_letters"(v_job.name, v_job.ids, cardinality(v_job.ids));
  END LOOP;
  RETURN v_resumed;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/fail_runs.sql
-- Records that runs have become dead letters. With p_hooks, it sends a message for the failure hook of each, in the same
-- transaction, so that the hook also runs if no worker was left to see the failure (R8).
CREATE OR REPLACE FUNCTION "millrace"."fail_runs"(p_queue text, p_ids bigint[], p_hooks boolean) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  INSERT INTO "millrace"."runs" (id, queue_id, state, ended_at, error, sent_at, attempts, type, key, data)
    SELECT d.id, d.queue_id, 'failed', d.died_at, d.reason, d.sent_at, d.attempts, d.type, d.key, d.data
      FROM unnest(p_ids) AS u (id) CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."dead_letters" d WHERE d.id BETWEEN u.id AND u.id ORDER BY d.id LIMIT 1) d
    ON CONFLICT (id) DO UPDATE
      SET state = 'failed', ended_at = excluded.ended_at, error = excluded.error, parked = NULL, sent_at = excluded.sent_at,
          attempts = excluded.attempts, type = excluded.type, key = excluded.key, data = excluded.data;
  -- a called run may have been retried before its caller got to fail (R25)
  p_ids := ARRAY(SELECT u.id FROM unnest(p_ids) AS u (id) WHERE u.id <> ALL ((SELECT "millrace"."resume_callers"(p_ids))::bigint[]));
  IF p_ids = '{}' THEN
    RETURN;
  END IF;
  PERFORM "millrace"."note_endings"(p_ids);
  PERFORM "millrace"."note_failures"(p_ids);
  PERFORM "millrace"."answer_callers"(p_ids);
  IF p_hooks THEN
    PERFORM "millrace"."send_failure_hooks"(p_queue, p_ids);
  END IF;
  IF (SELECT q.end_hook_id FROM "millrace"."queues" q WHERE q.name = p_queue) IS NOT NULL THEN
    PERFORM "millrace"."send_end_hooks"(array_agg(d.id), array_agg(d.headers)) FROM "millrace"."dead_letters" d WHERE d.id = ANY (p_ids);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/limit_turn.sql
-- Since when a job waits for a kind of shared limit, in all ('') or for one key; null: it doesn't. The time is the same in all
-- its lines of that kind, so two jobs can't each be ahead of the other.
CREATE OR REPLACE FUNCTION "millrace"."limit_turn"(p_queue_id integer, p_kind integer, p_key text) RETURNS timestamptz
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off SET max_parallel_workers_per_gather = 0 AS $$
BEGIN
  RETURN (
    SELECT min((SELECT w.since FROM "millrace"."limit_waits" w WHERE w.subject = "millrace"."line_of"(j.limit_id, p_key) AND w.queue_id = p_queue_id))
      FROM "millrace"."job_limits" j WHERE j.queue_id = p_queue_id AND j.kind = p_kind);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/limit_room.sql
-- How many of p_wanted runs of a job may start under one option of a shared limit, in all ('') or for one key (Q14). What the jobs
-- ahead of it in the line want is kept for them. If o_room is 0, o_until is when to look again without a wake, and o_yields says
-- whether that is only because of those jobs.
--
-- The starts of a period become free together, so a job also leaves an equal share of them to each job behind it.
CREATE OR REPLACE FUNCTION "millrace"."limit_room"(
  p_limit_id integer,
  p_queue_id integer,
  p_key text,
  p_wanted integer,
  p_now timestamptz,
  OUT o_room integer,
  OUT o_until timestamptz,
  OUT o_yields boolean
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  v_key text := "millrace"."limit_key"(p_limit_id, p_key);
  v_subject bigint := "millrace"."key_lock"(p_limit_id, v_key);
  v_rule record;
  v_free integer;
  v_kept integer;
  v_check_at timestamptz;
  v_is_contended boolean;
BEGIN
  SELECT j.kind, j.amount, j.per_ms INTO v_rule FROM "millrace"."job_limits" j WHERE j.queue_id = p_queue_id AND j.limit_id = p_limit_id;
  -- at most
  SELECT coalesce(sum(greatest(w.wanted, 1)), 0) INTO v_kept FROM "millrace"."limit_waits" w WHERE w.subject = v_subject AND w.queue_id <> p_queue_id;
  v_is_contended := v_kept > 0;
  IF v_rule.kind = 1 THEN
    SELECT r.o_room, r.o_next_at INTO v_free, o_until
      FROM "millrace"."room_for_starts"("millrace"."key_lock"(p_limit_id, p_key), v_rule.amount::integer, v_rule.per_ms, p_now, p_wanted + v_kept) r;
  ELSIF v_rule.kind = 2 THEN
    SELECT v_rule.amount - p.o_taken, p.o_ends_at INTO v_free, o_until FROM "millrace"."limit_places"(p_limit_id, p_key, p_now) p;
  ELSE
    SELECT s.o_count, s.o_first_at INTO v_free, o_until FROM "millrace"."next_starts"(
      (SELECT p.next_at FROM "millrace"."paces" p WHERE p.queue_id = p_limit_id AND p.key = v_key), p_now, v_rule.amount, 0, p_wanted + v_kept) s;
  END IF;
  IF v_is_contended AND (v_free > 0 OR v_rule.kind <> 2) THEN
    SELECT coalesce(sum(greatest(l.o_wanted, 1)), 0), (array_agg(l.o_check_at))[1] INTO v_kept, v_check_at FROM "millrace"."limit_line"(
      v_subject, coalesce("millrace"."limit_turn"(p_queue_id, v_rule.kind, p_key), 'infinity'), p_queue_id, p_now, greatest(v_free, 1)) l;
  END IF;
  o_room := greatest(0, least(p_wanted, v_free - v_kept));
  IF v_is_contended AND v_rule.kind = 1 AND o_room > 1 THEN
    -- rounded down for itself and up for the others, so that the remainder goes round
    SELECT least(o_room, greatest(1, floor(min(l.share))::integer, v_free - coalesce(sum(least(l.wanted, ceil(l.share)))::integer, 0))) INTO o_room FROM (
      SELECT greatest(l.o_wanted, 1)::double precision AS wanted, v_rule.amount / (1 + count(*) OVER ())::double precision AS share
        FROM "millrace"."limit_line"(v_subject, 'infinity', 0, p_now, NULL) l WHERE l.o_queue_id <> p_queue_id) l;
  END IF;
  o_yields := o_room = 0 AND v_free > 0;
  IF o_yields THEN
    o_until := v_check_at;
  ELSIF v_check_at IS NOT NULL THEN
    -- it is woken when it is the first in line, unless a job ahead has lost its workers
    o_until := o_until + interval '1 second';
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/started_messages.sql
-- Like ready_messages, for those that have started before, in the order of a claim whose start limit is used up. It leaves out
-- those with a key in p_busy.
CREATE OR REPLACE FUNCTION "millrace"."started_messages"(p_queue_id integer, p_types text[], p_busy text[], p_limit integer) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  v_front record;
BEGIN
  SELECT f.stamp, f.priorities, f.ids, (SELECT min(h.id) FROM unnest(f.head_ids) AS h (id)) AS head_id
    INTO v_front FROM "millrace"."queue_fronts" f WHERE f.queue_id = p_queue_id ORDER BY f.rank LIMIT 1;
  RETURN ARRAY(
    SELECT r.id FROM (
      SELECT m.* FROM unnest(coalesce(v_front.priorities, '{-32768}'), v_front.priorities[2:], v_front.ids) AS s (low, high, id)
        CROSS JOIN LATERAL (
          SELECT m.priority, m.id FROM "millrace"."messages" m
            WHERE m.queue_id = p_queue_id AND m.state = 'ready' AND m.started
              AND m.priority >= s.low AND m.priority < coalesce(s.high, 32768) AND m.id >= coalesce(least(s.id, v_front.head_id), 0)
              AND (p_types IS NULL OR m.type = ANY (p_types)) AND (m.key IS NULL OR m.key <> ALL (p_busy))
            ORDER BY m.priority, m.id LIMIT p_limit) m
      UNION
      SELECT m.priority, m.id FROM "millrace"."messages" m
        WHERE m.queue_id = p_queue_id AND m.stamp >= v_front.stamp AND m.state || '' = 'ready' AND m.started
          AND (p_types IS NULL OR m.type = ANY (p_types)) AND (m.key IS NULL OR m.key <> ALL (p_busy))
    ) r
    ORDER BY r.priority, r.id LIMIT p_limit);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/limit_hold.sql
-- The shared limit that holds back a run of a job: among those for all keys (''), or those for this key. All null: none does.
-- o_until and o_yields are those of limit_room.
--
-- @param p_has_started start limits don't apply to it; null: ask for the job's ready runs
CREATE OR REPLACE FUNCTION "millrace"."limit_hold"(
  p_queue_id integer,
  p_key text,
  p_has_started boolean,
  p_now timestamptz,
  OUT o_limit_id integer,
  OUT o_name text,
  OUT o_option text,
  OUT o_kind integer,
  OUT o_until timestamptz,
  OUT o_yields boolean
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off SET max_parallel_workers_per_gather = 0 AS $$
BEGIN
  SELECT j.limit_id, j.name, j.option, j.kind, r.o_until, r.o_yields INTO o_limit_id, o_name, o_option, o_kind, o_until, o_yields
    FROM (
      SELECT j.* FROM "millrace"."job_limits" j
        WHERE j.queue_id = p_queue_id AND j.per_key = (p_key <> '')
          AND (j.kind <> 1 OR NOT coalesce(p_has_started, "millrace"."started_messages"(p_queue_id, NULL, '{}', 1) <> '{}'))
        ORDER BY j.kind, j.limit_id OFFSET 0) j
    CROSS JOIN LATERAL "millrace"."limit_room"(j.limit_id, p_queue_id, p_key, 1, p_now) r
    WHERE r.o_room = 0 LIMIT 1;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/leave_lines.sql
-- Takes a job out of the lines of its shared limits of these kinds, in all ('') or for one key, and wakes those that are next.
-- The caller has the locks of the limits.
CREATE OR REPLACE FUNCTION "millrace"."leave_lines"(p_queue_id integer, p_key text, p_kinds integer[], p_now timestamptz) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_rule record;
BEGIN
  FOR v_rule IN
    SELECT j.* FROM "millrace"."job_limits" j WHERE j.queue_id = p_queue_id AND j.per_key = (p_key <> '') AND j.kind = ANY (p_kinds)
  LOOP
    DELETE FROM "millrace"."limit_waits" w WHERE w.subject = "millrace"."line_of"(v_rule.limit_id, p_key) AND w.queue_id = p_queue_id;
    CONTINUE WHEN NOT FOUND;
    -- whoever frees a place wakes the line, but for a rate, the first one has to learn its time
    CONTINUE WHEN v_rule.kind = 2 AND ("millrace"."limit_places"(v_rule.limit_id, p_key, p_now)).o_taken >= v_rule.amount;
    PERFORM "millrace"."wake_line"(v_rule.limit_id, p_key);
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/wait_for_limit.sql
-- Puts a job in line for the shared limit that holds back its next run, in all ('') or for one key (Q14). o_until is when to claim
-- again without a wake; null: no limit holds it back. The caller has the locks of the limits.
--
-- Only a claim does this, so a job without a free worker is in nobody's way. If its worker has gone since, the jobs behind it ask
-- it to claim, and pass it if it doesn't.
--
-- A job with several limits would starve if they never had room at the same moment. So it stays in the lines of the same and of
-- earlier kinds, where it keeps one start or place. The order of kinds prevents deadlocks. It also keeps a job from holding a
-- place while it waits for a period to end, or the only next start of a rate while it waits for a place.
CREATE OR REPLACE FUNCTION "millrace"."wait_for_limit"(
  p_queue_id integer,
  p_key text,
  p_run_id bigint,
  p_has_started boolean,
  p_wanted integer,
  p_now timestamptz,
  OUT o_until timestamptz,
  OUT o_kind integer
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_hold record := "millrace"."limit_hold"(p_queue_id, p_key, p_has_started, p_now);
  v_subject bigint := "millrace"."line_of"(v_hold.o_limit_id, p_key);
  v_since timestamptz;
  v_other record;
BEGIN
  o_until := v_hold.o_until;
  o_kind := v_hold.o_kind;
  IF o_kind IS NULL THEN
    RETURN;
  END IF;
  -- the clock of a test stands still
  v_since := coalesce("millrace"."limit_turn"(p_queue_id, o_kind, p_key),
    (SELECT greatest(p_now, max(w.since) + interval '1 microsecond') FROM "millrace"."limit_waits" w WHERE w.subject = v_subject));
  INSERT INTO "millrace"."limit_waits" (subject, queue_id, limit_id, run_id, since, wanted, seen_at, due_at)
    VALUES (v_subject, p_queue_id, v_hold.o_limit_id, p_run_id, v_since, p_wanted, p_now, o_until)
    ON CONFLICT (subject, queue_id) DO UPDATE
      SET run_id = p_run_id, wanted = p_wanted, seen_at = p_now, asked_at = NULL, due_at = o_until;
  FOR v_other IN
    SELECT j.limit_id, j.kind, w.subject, w.wanted FROM "millrace"."job_limits" j
      CROSS JOIN LATERAL (
        SELECT w.* FROM "millrace"."limit_waits" w WHERE w.subject = "millrace"."line_of"(j.limit_id, p_key) AND w.queue_id = p_queue_id OFFSET 0) w
      WHERE j.queue_id = p_queue_id AND j.limit_id <> v_hold.o_limit_id
  LOOP
    IF v_other.kind > o_kind THEN
      PERFORM "millrace"."leave_lines"(p_queue_id, p_key, ARRAY[v_other.kind], p_now);
    ELSE
      UPDATE "millrace"."limit_waits" w SET run_id = p_run_id, wanted = 0, seen_at = p_now, asked_at = NULL
        WHERE w.subject = v_other.subject AND w.queue_id = p_queue_id;
      PERFORM "millrace"."wake_line"(v_other.limit_id, p_key) WHERE v_other.wanted > 0;
    END IF;
  END LOOP;

  IF o_until <= p_now AND v_hold.o_yields THEN
    -- Only the first is asked, which is cheap. But if one has just failed to answer, a process with many jobs may have gone.
    FOR v_other IN
      SELECT l.* FROM "millrace"."limit_line"(v_subject, v_since, p_queue_id, p_now, CASE WHEN NOT EXISTS (
        SELECT FROM "millrace"."limit_waits" w
          WHERE w.subject = v_subject AND p_now - w.asked_at BETWEEN interval '750 ms' AND interval '1 second') THEN 1 END) l
        WHERE l.o_check_at <= p_now
    LOOP
      UPDATE "millrace"."limit_waits" w SET asked_at = p_now WHERE w.subject = v_subject AND w.queue_id = v_other.o_queue_id;
      -- for a key, it may only be able to answer in its other lines: see limit_line
      UPDATE "millrace"."limit_waits" w SET asked_at = p_now WHERE p_key <> '' AND w.ctid = ANY (ARRAY(
        SELECT o.ctid FROM "millrace"."job_limits" j CROSS JOIN LATERAL (
          SELECT o.ctid FROM "millrace"."limit_waits" o
            WHERE o.subject = "millrace"."line_of"(j.limit_id, '') AND o.queue_id = j.queue_id AND o.asked_at IS NULL FOR UPDATE SKIP LOCKED) o
          WHERE j.queue_id = v_other.o_queue_id));
      PERFORM "millrace"."release_waiter"(v_other.o_run_id, NULL), "millrace"."wake_queue"(v_other.o_queue_id);
    END LOOP;
    o_until := ("millrace"."limit_room"(v_hold.o_limit_id, p_queue_id, p_key, 1, p_now)).o_until;
  ELSIF o_until <= p_now AND o_kind = 2 THEN
    -- a lease has expired, and its job may have no worker left that would notice
    PERFORM "millrace"."wake_queue"(h.id)
      FROM (SELECT DISTINCT unnest(p.o_queue_ids) AS id FROM "millrace"."limit_places"(v_hold.o_limit_id, p_key, p_now) p) h
      CROSS JOIN LATERAL "millrace"."release_due"(h.id, 1000) d WHERE d.o_released + d.o_died > 0;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/count_for_limits.sql
-- Counts the runs that a claim has just leased towards the rates of their shared limits, and ends their job's turn (Q14). Call it
-- before count_starts marks them as started. The caller has the locks of the limits and the keys.
CREATE OR REPLACE FUNCTION "millrace"."count_for_limits"(p_queue_id integer, p_ids bigint[], p_has_keys boolean, p_now timestamptz) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_group record;
  v_rule record;
  v_subject bigint;
  v_key text;
BEGIN
  FOR v_group IN
    SELECT coalesce(m.key, '') AS key, count(*)::integer AS runs, (count(*) FILTER (WHERE m.started IS NULL))::integer AS starts
      FROM "millrace"."messages" m WHERE m.id = ANY (p_ids)
      GROUP BY ROLLUP (m.key) HAVING grouping(m.key) = 1 OR p_has_keys AND m.key IS NOT NULL
  LOOP
    FOR v_rule IN SELECT j.* FROM "millrace"."job_limits" j WHERE j.queue_id = p_queue_id AND j.per_key = (v_group.key <> '') AND j.kind <> 2 LOOP
      IF v_rule.kind = 1 THEN
        v_subject := "millrace"."key_lock"(v_rule.limit_id, v_group.key);
        INSERT INTO "millrace"."starts" (subject, number, at, queue_id)
          SELECT v_subject, l.last + generate_series(1, v_group.starts), p_now, v_rule.limit_id FROM "millrace"."last_start"(v_subject) AS l (last);
      ELSE
        v_key := "millrace"."limit_key"(v_rule.limit_id, v_group.key);
        INSERT INTO "millrace"."paces" (queue_id, key, next_at)
          SELECT v_rule.limit_id, v_key, s.o_first_at + v_group.runs::double precision * interval '1 second' / v_rule.amount
            FROM "millrace"."next_starts"((SELECT p.next_at FROM "millrace"."paces" p WHERE p.queue_id = v_rule.limit_id AND p.key = v_key),
              p_now, v_rule.amount, 0, 1) s
          ON CONFLICT (queue_id, key) DO UPDATE SET next_at = excluded.next_at;
      END IF;
    END LOOP;
    -- runs that continue don't cost their job its turn for a first start
    PERFORM "millrace"."leave_lines"(p_queue_id, v_group.key, CASE WHEN v_group.starts > 0 THEN ARRAY[1, 2, 3] ELSE ARRAY[2, 3] END, p_now);
  END LOOP;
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
  IF v_queue.start_limit IS NULL OR "millrace"."started_messages"(p_queue_id, p_types, '{}', 1) <> '{}' THEN
    RETURN NULL;
  END IF;
  v_number := "millrace"."last_start"(v_subject) - v_queue.start_limit + 1;
  RETURN (SELECT s.at FROM "millrace"."starts" s WHERE s.subject = v_subject AND s.number = v_number)
    + v_queue.start_period_ms * interval '1 ms';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/replace_front.sql
-- Stores a front that isn't a queue's: that of a shared limit, or of all deadlines. The caller keeps others from doing the same.
CREATE OR REPLACE FUNCTION "millrace"."replace_front"(p_id integer, p_due_at timestamptz) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  DELETE FROM "millrace"."queue_fronts" f WHERE f.queue_id = p_id
    AND f.rank = (SELECT o.rank FROM "millrace"."queue_fronts" o WHERE o.queue_id = p_id ORDER BY o.rank LIMIT 1);
  INSERT INTO "millrace"."queue_fronts" (queue_id, rank, priorities, ids, due_at, counted_at, moved_at)
    VALUES (p_id, -nextval('"millrace"."messages_id_seq"'), '{}', '{}', p_due_at, '-infinity', now());
END
$$;
--> statement-breakpoint
-- From drizzle/functions/move_limits.sql
-- Claims change the line and the pace of a shared limit all the time, and an old snapshot keeps every version. So with a job's front,
-- they move to a new key, which has none: see limit_key. Without the limit's lock, read the key and its rows in one statement.
CREATE OR REPLACE FUNCTION "millrace"."move_limits"(p_queue_id integer) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_id integer;
  v_old text;
  v_new text;
BEGIN
  IF NOT "millrace"."lock_limits"(p_queue_id, false) THEN
    RETURN;
  END IF;
  FOR v_id IN SELECT j.limit_id FROM "millrace"."job_limits" j WHERE j.queue_id = p_queue_id AND NOT j.per_key LOOP
    v_old := "millrace"."limit_key"(v_id, '');
    PERFORM "millrace"."replace_front"(v_id, '-infinity');
    v_new := "millrace"."limit_key"(v_id, '');
    UPDATE "millrace"."limit_waits" w SET subject = "millrace"."key_lock"(v_id, v_new) WHERE w.subject = "millrace"."key_lock"(v_id, v_old);
    UPDATE "millrace"."paces" p SET key = v_new WHERE p.queue_id = v_id AND p.key = v_old;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/next_deadline.sql
-- Returns the first deadline of any run; null: none has one.
--
-- An old snapshot keeps the deadlines of finished runs in the index. So while claims keep moving their front (see move_deadlines),
-- this only looks from there to a few seconds ahead, and may return that time instead.
CREATE OR REPLACE FUNCTION "millrace"."next_deadline"() RETURNS timestamptz
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_from timestamptz;
  v_until timestamptz;
BEGIN
  SELECT f.due_at, clock_timestamp() + interval '10 seconds' INTO v_from, v_until
    FROM (SELECT f.due_at, f.moved_at FROM "millrace"."queue_fronts" f WHERE f.queue_id = 0 ORDER BY f.rank LIMIT 1) f
    WHERE f.moved_at > now() - interval '1 minute';
  RETURN coalesce((
    SELECT coalesce(m.finish_by, m.start_by) FROM "millrace"."messages" m
      WHERE coalesce(m.finish_by, m.start_by) BETWEEN coalesce(v_from, '-infinity') AND coalesce(v_until, 'infinity')
      ORDER BY coalesce(m.finish_by, m.start_by) LIMIT 1), v_until);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/move_deadlines.sql
-- Moves the front of all deadlines, which has the id 0: no run's deadline is before its due_at. See next_deadline.
--
-- @param p_settled_at whoever was writing messages then has ended. Later writers set deadlines from their own time, which they may
--   have read just before.
CREATE OR REPLACE FUNCTION "millrace"."move_deadlines"(p_settled_at timestamptz) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  IF pg_try_advisory_xact_lock("millrace"."key_lock"(0, E'\nfront')) THEN
    PERFORM "millrace"."replace_front"(0, least(p_settled_at - interval '10 seconds', "millrace"."next_deadline"()));
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/move_front.sql
-- While any session holds an old snapshot, Postgres keeps the index entries of finished messages, and each claim would
-- step over all of them. This stores the queue's front: the places in the indexes where its messages begin. Claims call it
-- when they have stepped over too many entries. Without an old snapshot, it removes the front.
--
-- This is always true: a message that is ready, delayed or leased is at or behind the front, or has a stamp from the
-- front's on. ready_messages, started_messages, next_due_at and free_places look in both places. Stamps and ids come from
-- the same sequence, and every writer locks the table before it reads that:
--
-- - A message that is sent has a new id, and also a stamp if it is delayed. With a tenant, it has a stamp if the
--   sender sees a front, because each tenant has its own place in the index, and a new one has none in the front.
-- - A message that becomes ready or delayed later gets a stamp from the trigger stamp_message, or when it is redriven.
-- - A lease gets a stamp if the claim sees a front. So the first call only stores a front at the very beginning.
--
-- The correctness depends on the order of the steps. Each later call takes a number, and then notes who has the table
-- locked. Once they have all ended, everything with a smaller id or stamp is visible, and the next call moves the front up
-- to that number. So only a transaction that writes messages can hold the front back.
CREATE OR REPLACE FUNCTION "millrace"."move_front"(p_queue_id integer) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_front record;
  v_next bigint;
  v_writers text[];
  v_prepared boolean;
BEGIN
  -- each step needs a new snapshot; keys have no control characters, so this lock is the front's own
  IF current_setting('transaction_isolation') <> 'read committed'
    OR NOT pg_try_advisory_xact_lock("millrace"."key_lock"(p_queue_id, E'\nfront')) THEN
    RETURN;
  END IF;
  SELECT * INTO v_front FROM "millrace"."queue_fronts" f WHERE f.queue_id = p_queue_id ORDER BY f.rank LIMIT 1;
  -- this transaction has stored it, and others don't see it yet
  IF v_front.moved_at = now() THEN
    RETURN;
  END IF;
  IF NOT "millrace"."has_old_snapshot"() THEN
    DELETE FROM "millrace"."queue_fronts" f WHERE f.queue_id = p_queue_id AND f.rank = v_front.rank;
    RETURN;
  END IF;
  v_next := nextval('"millrace"."messages_id_seq"');
  IF v_front.rank IS NULL THEN
    INSERT INTO "millrace"."queue_fronts" (queue_id, rank, priorities, ids, due_at, counted_at, moved_at)
      VALUES (p_queue_id, -v_next, '{-32768}', '{0}', '-infinity', '-infinity', now());
    RETURN;
  END IF;

  -- A prepared transaction has no pid, and may have been any of the writers. Our own writes commit with the front.
  SELECT coalesce(array_agg(l.virtualtransaction), '{}'), bool_or(l.pid IS NULL) INTO v_writers, v_prepared
    FROM pg_locks l
    WHERE l.relation = '"millrace"."messages"'::regclass AND l.mode = 'RowExclusiveLock'
      AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database())
      AND l.pid IS DISTINCT FROM pg_backend_pid();
  IF v_prepared OR v_writers && v_front.writers THEN
    RETURN;
  END IF;
  IF v_front.writers IS NOT NULL THEN
    IF v_front.stamp IS NULL OR v_front.head_ids IS NOT NULL OR EXISTS (
      SELECT FROM "millrace"."messages" m WHERE m.queue_id = p_queue_id AND m.stamp >= v_front.stamp AND m.tenant <> ''
    ) THEN
      SELECT h.o_priorities, h.o_tenants, h.o_ids INTO v_front.head_priorities, v_front.head_tenants, v_front.head_ids
        FROM "millrace"."find_heads"(p_queue_id) h;
    END IF;
    SELECT -v_front.rank, n.o_priorities, n.o_ids, n.o_due_at, n.o_counted_at
      INTO v_front.stamp, v_front.priorities, v_front.ids, v_front.due_at, v_front.counted_at
      FROM "millrace"."find_front"(p_queue_id) n;
    PERFORM CASE WHEN q.limit_options IS NOT NULL THEN "millrace"."move_limits"(q.id) END,
        CASE WHEN coalesce(q.start_within_ms, q.finish_within_ms) IS NOT NULL THEN "millrace"."move_deadlines"(v_front.moved_at) END
      FROM "millrace"."queues" q WHERE q.id = p_queue_id;
  END IF;
  DELETE FROM "millrace"."queue_fronts" f WHERE f.queue_id = p_queue_id AND f.rank = v_front.rank;
  INSERT INTO "millrace"."queue_fronts" (queue_id, rank, writers, stamp, priorities, ids, due_at, counted_at, moved_at,
      head_priorities, head_tenants, head_ids)
    VALUES (p_queue_id, -v_next, v_writers, v_front.stamp, v_front.priorities, v_front.ids, v_front.due_at,
      v_front.counted_at, now(), v_front.head_priorities, v_front.head_tenants, v_front.head_ids);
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
-- So does a job with shared limits (Q14). Its o_type is `shared` if one of them has held back runs.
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
  v_has_deadlines boolean;
  v_finish_within interval;
  v_worker text;
  -- the options of its shared limits; null: it has none
  v_shared text[];
  v_shares_keys boolean;
  v_share record;
  -- what the shared limits have taken off v_left
  v_withheld integer;
  v_is_waiting boolean;
  v_has_missed boolean;
BEGIN
  SELECT q.id, "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment),
      q.paused OR coalesce(q.concurrency, q.rate_limit, q.key_rate_limit) IS NOT NULL OR q.target_version <> p_target_version,
      "millrace"."key_places"(q.key_concurrency, q.key_order), q.claimed_at, q.has_tenants, q.has_tenants AND p_types IS NULL,
      q.start_limit, q.start_period_ms, q.key_start_limit IS NOT NULL, coalesce(q.start_limit, q.key_start_limit) IS NOT NULL,
      coalesce(q.start_within_ms, q.finish_within_ms) IS NOT NULL, q.finish_within_ms * interval '1 ms',
      CASE WHEN q.is_job THEN nullif(current_setting('millrace.worker', true), '') END, q.limit_options
    INTO v_queue_id, v_ours, v_limited, v_key_places, v_noted_at, v_has_tenants, v_in_turns,
      v_starts, v_period_ms, v_has_key_starts, v_counts_starts, v_has_deadlines, v_finish_within, v_worker, v_shared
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

  IF v_shared IS NOT NULL THEN
    PERFORM "millrace"."lock_limits"(v_queue_id, true);
    v_now := clock_timestamp();
    v_counts_starts := v_counts_starts OR v_shared && '{startLimit,keyStartLimit}';
    v_shares_keys := v_shared && '{keyConcurrency,keyRateLimit,keyStartLimit}';
    v_has_missed := "millrace"."release_missed"(v_queue_id);
  END IF;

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
    -- another tenant's message may be due behind these, and only gets a turn once it is ready; so may an urgent one
    -- that competes for the next start of its key
    IF v_more AND (v_in_turns OR v_key_places IS NOT NULL AND (v_limited OR v_has_key_starts)) THEN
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
  IF v_shared IS NOT NULL AND v_left > 0 THEN
    -- the leases of other jobs say nothing about this queue's front
    v_entries := v_entries - "millrace"."entries_read"();
    v_share := "millrace"."limits_room"(v_queue_id, '', v_left, v_now);
    v_entries := v_entries + "millrace"."entries_read"();
    v_withheld := v_left - least(v_left, v_share.o_room);
    v_left := v_left - v_withheld;
    v_start_room := least(v_start_room, v_share.o_start_room);
    v_counted := true;
  END IF;

  WHILE v_left > 0 LOOP
    v_rounds := v_rounds + 1;
    IF v_start_room = 0 AND v_front_at IS NOT NULL THEN
      -- a few more, in case some are locked
      SELECT array_agg(c.id), bool_or(c.key IS NOT NULL), true, false, sum(c.bytes)
        INTO v_ids, v_keyed, v_moved, v_met_tenant, v_bytes
        FROM (
          SELECT m.* FROM unnest("millrace"."started_messages"(v_queue_id, p_types, v_busy, v_left + 10)) AS r (id)
            CROSS JOIN LATERAL (
              SELECT m.id, m.key, "millrace"."most_bytes"(m.data, m.headers) AS bytes FROM "millrace"."messages" m
                WHERE m.id = r.id AND m.state || '' = 'ready' FOR UPDATE SKIP LOCKED) m
            LIMIT v_left
        ) c;
    ELSIF v_start_room = 0 THEN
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
      IF v_key_places IS NOT NULL AND (v_has_key_starts OR v_key_gap IS NOT NULL OR v_shares_keys) AND v_rounds < 20 THEN
        CONTINUE WHEN "millrace"."unblock_urgent"(v_queue_id, v_ids);
      END IF;
    END IF;
    IF v_moved THEN
      v_fitting := "millrace"."drop_replaced"(p_queue, v_queue_id, v_ids);
      v_parked := v_parked OR v_fitting IS DISTINCT FROM v_ids;
      v_ids := v_fitting;
    END IF;
    IF v_has_deadlines AND v_ids IS NOT NULL THEN
      v_fitting := "millrace"."drop_late"(v_queue_id, v_ids, v_finish_within IS NOT NULL);
      v_parked := v_parked OR v_fitting IS DISTINCT FROM v_ids;
      v_ids := v_fitting;
    END IF;
    IF v_keyed AND v_ids IS NOT NULL THEN
      -- A lease that has just ended may have kept others blocked. The order selects the index. An old snapshot fills that with dead
      -- entries, so with a front, it is cheaper to ask for each key.
      PERFORM FROM "millrace"."stopping_runs" s WHERE v_front_at IS NULL AND s.until > v_now - interval '1 minute' ORDER BY s.until DESC LIMIT 1;
      IF FOUND OR v_front_at IS NOT NULL THEN
        v_fitting := "millrace"."wait_for_stopping"(v_queue_id, v_ids, v_key_places);
        v_parked := v_parked OR v_fitting IS DISTINCT FROM v_ids;
        v_ids := v_fitting;
      END IF;
    END IF;
    IF v_keyed AND v_has_key_starts AND v_ids IS NOT NULL THEN
      v_fitting := "millrace"."hold_starts"(v_queue_id, v_ids, v_now);
      v_parked := v_parked OR v_fitting IS DISTINCT FROM v_ids;
      v_ids := v_fitting;
    END IF;
    IF v_shares_keys AND v_keyed AND v_ids IS NOT NULL THEN
      v_fitting := "millrace"."fit_limits"(v_queue_id, v_ids, v_key_places, v_now);
      IF v_fitting IS DISTINCT FROM v_ids THEN
        v_parked := true;
        v_is_waiting := true;
      END IF;
      v_ids := v_fitting;
    END IF;
    IF v_keyed AND v_key_gap IS NOT NULL AND v_ids IS NOT NULL THEN
      v_fitting := "millrace"."pace_keys"(v_queue_id, v_ids, v_key_gap);
      v_parked := v_parked OR v_key_places > 1 IS TRUE OR v_fitting IS DISTINCT FROM v_ids;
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
              start_by = NULL, worker = v_worker,
              finish_by = CASE WHEN v_finish_within IS NOT NULL AND m.headers ->> 'millrace-failed-run' IS NULL
                THEN coalesce(m.finish_by, v_now + v_finish_within) END,
              due_at = v_now + coalesce(p_lease_ms, m.lease_ms) * interval '1 ms'
          WHERE m.id = ANY (v_ids)
          RETURNING m.id, v_token, m.attempts, m.max_attempts, coalesce(p_lease_ms, m.lease_ms), m.priority::integer,
              m.type, m.key, "millrace"."data_of"(m.id, m.data)::text,
              CASE WHEN m.finish_by IS NULL THEN m.headers::text ELSE "millrace"."with_time_left"(m.headers, m.finish_by) END,
              m.sent_at, m.last_error,
              CASE WHEN v_gap IS NOT NULL THEN greatest(0, ceil(extract(epoch
                FROM v_next_at + (array_position(v_ids, m.id) - 1) * v_gap - v_now) * 1000))::bigint END,
              m.lapses >= 2;
      IF v_gap IS NOT NULL THEN
        v_next_at := v_next_at + cardinality(v_ids) * v_gap;
      END IF;
      IF v_shared IS NOT NULL THEN
        PERFORM "millrace"."count_for_limits"(v_queue_id, v_ids, v_shares_keys, v_now);
        IF v_shares_keys AND v_keyed AND v_key_places > 1 THEN
          -- two for each, as in count_starts
          PERFORM "millrace"."unblock_heads"(v_queue_id, ARRAY(
            SELECT m.key FROM "millrace"."messages" m CROSS JOIN generate_series(1, 2) WHERE m.id = ANY (v_ids) AND m.key IS NOT NULL));
          v_parked := true;
        END IF;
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
  o_type := CASE WHEN v_counts_starts OR v_shared IS NOT NULL THEN 'starts' END;
  IF v_shared IS NOT NULL THEN
    v_left := v_left + coalesce(v_withheld, 0);
    IF v_left <= 0 AND p_limit > 0 AND v_taken = 0 THEN
      PERFORM "millrace"."leave_lines"(v_queue_id, '', '{2,3}', v_now);
    END IF;
  END IF;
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
    IF v_shared IS NOT NULL THEN
      v_share := "millrace"."end_limited_claim"(v_queue_id, v_skipped AND (v_held_until > v_now) IS NOT TRUE, v_left, v_now);
      v_held_until := greatest(v_held_until, v_share.o_until);
      IF v_is_waiting OR v_share.o_until IS NOT NULL THEN
        o_type := 'shared';
      END IF;
      IF v_share.o_has_expired THEN
        v_held_until := NULL;
      END IF;
    END IF;
    IF v_due_at IS NOT NULL THEN
      o_next_ms := greatest(0, ceil(extract(epoch FROM v_due_at - clock_timestamp()) * 1000));
    END IF;
    IF v_more OR v_full THEN
      o_next_ms := 0;
    ELSIF o_next_ms = 0 OR v_skipped AND v_held_until IS NULL OR v_has_missed THEN
      o_suspect := true;
      o_next_ms := least(1000, nullif(o_next_ms, 0));
    END IF;
    IF v_skipped AND v_held_until IS NOT NULL THEN
      o_next_ms := least(o_next_ms, greatest(1, ceil(extract(epoch FROM v_held_until - clock_timestamp()) * 1000)));
    END IF;
    RETURN NEXT;
  ELSIF v_gap IS NOT NULL OR o_type IS NOT NULL THEN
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
-- From drizzle/functions/awaited_calls.sql
-- The names of the calls that a run waits for; null: it also waits for something else. A wait for a signal that it has reached before
-- its last call doesn't count, because that may have lost a race. Whatever has a time counts, because the run is parked again then.
CREATE OR REPLACE FUNCTION "millrace"."awaited_calls"(p_id bigint) RETURNS text[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN (
    SELECT array_agg(s.name) FILTER (WHERE s.is_call) FROM (
      SELECT s.name, s.kind IN ('call', 'callMany') AS is_call, s.seen, s.due_at FROM "millrace"."steps" s
        WHERE s.run_id = p_id AND s.position IS NULL ORDER BY s.due_at OFFSET 0) s
      HAVING count(s.due_at) = 0 AND max(s.seen) FILTER (WHERE s.is_call) > coalesce(max(s.seen) FILTER (WHERE NOT s.is_call), -1));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/call_chain.sql
-- A run, its caller, that one's caller and so on, as long as they haven't ended.
CREATE OR REPLACE FUNCTION "millrace"."call_chain"(p_id bigint)
RETURNS TABLE (o_id bigint, o_queue_id integer, o_key text, o_is_parked boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  o_id := p_id;
  WHILE o_id IS NOT NULL LOOP
    SELECT m.queue_id, m.key, m.state = 'delayed' AND (SELECT r.parked FROM "millrace"."runs" r WHERE r.id = m.id) IS TRUE
      INTO o_queue_id, o_key, o_is_parked FROM "millrace"."messages" m WHERE m.id = o_id;
    EXIT WHEN NOT FOUND;
    RETURN NEXT;
    SELECT s.run_id INTO o_id FROM (
      SELECT s.run_id FROM "millrace"."steps" s WHERE s.child_id = o_id
      UNION ALL
      SELECT f.run_id FROM "millrace"."fan_outs" f
        WHERE f.id = (SELECT c.fan_out_id FROM "millrace"."fan_out_children" c WHERE c.child_id = o_id)) s;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs_behind.sql
-- The runs with this job and key that a parked run can't go on without, up to p_depth calls away; null: it can, because one of its
-- calls leads to none, and may win a race. A null among them stands for inputs of a fan-out that have no run yet.
CREATE OR REPLACE FUNCTION "millrace"."runs_behind"(p_id bigint, p_queue_id integer, p_key text, p_depth integer) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_name text;
  v_found bigint[];
  v_ids bigint[];
BEGIN
  FOREACH v_name IN ARRAY coalesce("millrace"."awaited_calls"(p_id), '{}') LOOP
    WITH f AS (SELECT f.id, f.job, f.started FROM "millrace"."fan_outs" f WHERE f.run_id = p_id AND f.name = v_name)
    SELECT array_agg(b.id) INTO v_ids
      FROM (
        SELECT s.child_id FROM "millrace"."steps" s WHERE s.run_id = p_id AND s.name = v_name AND s.kind = 'call'
        UNION ALL
        (SELECT c.child_id FROM "millrace"."fan_out_children" c WHERE c.state BETWEEN 'running' AND 'running' AND c.fan_out_id = (SELECT f.id FROM f)
          ORDER BY c.state, c.index)
        UNION ALL
        (SELECT NULL FROM f JOIN "millrace"."fan_out_children" c ON c.fan_out_id = f.id AND c.index >= f.started
          WHERE f.job = (SELECT q.name FROM "millrace"."queues" q WHERE q.id = p_queue_id) AND c.key = p_key LIMIT 1)) c (id)
      LEFT JOIN LATERAL (SELECT m.state, m.queue_id, m.key FROM "millrace"."messages" m WHERE m.id = c.id OFFSET 0) m ON true
      CROSS JOIN unnest(CASE WHEN c.id IS NULL OR m.queue_id = p_queue_id AND m.key = p_key THEN ARRAY[c.id]
        WHEN p_depth > 1 AND m.state = 'delayed' AND (SELECT r.parked FROM "millrace"."runs" r WHERE r.id = c.id)
          THEN "millrace"."runs_behind"(c.id, p_queue_id, p_key, p_depth - 1) END) AS b (id);
    IF v_ids IS NULL THEN
      RETURN NULL;
    END IF;
    v_found := v_found || v_ids;
  END LOOP;
  RETURN v_found;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/cancel_circular_calls.sql
-- For a run that was just parked: cancels the called runs that can never start, because they are in an ordered key behind a run that
-- waits for them (J12). That fails the steps that have called them. Whichever run closes such a circle is parked last, so nobody else
-- has to look. A caller that also waits for a time, a signal or another call may end without the answer, so it closes none.
CREATE OR REPLACE FUNCTION "millrace"."cancel_circular_calls"(p_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  -- far less than Postgres has stack for
  v_depth CONSTANT integer := 50;
  v_holder record;
  v_ids bigint[];
BEGIN
  FOR v_holder IN
    SELECT c.* FROM "millrace"."call_chain"(p_id) WITH ORDINALITY c WHERE c.o_key IS NOT NULL
      AND (SELECT "millrace"."key_places"(q.key_concurrency, q.key_order) FROM "millrace"."queues" q WHERE q.id = c.o_queue_id) IS NULL
  LOOP
    CONTINUE WHEN "millrace"."runs_behind"(p_id, v_holder.o_queue_id, v_holder.o_key, v_depth) IS NULL;
    -- without the lock, two runs of one caller that are parked together would each take the other for its way out
    IF pg_try_advisory_xact_lock("millrace"."key_lock"(0, E'\n' || v_holder.o_id))
      AND (SELECT bool_and(c.o_is_parked) FROM "millrace"."call_chain"(p_id) WITH ORDINALITY c WHERE c.ordinality <= v_holder.ordinality) THEN
      v_ids := "millrace"."runs_behind"(v_holder.o_id, v_holder.o_queue_id, v_holder.o_key, v_depth);
      CONTINUE WHEN v_ids IS NULL;
      CONTINUE WHEN v_ids <@ "millrace"."cancel_runs"(array_remove(v_ids, NULL), format(
        'it can never start: its key puts it behind run %s, which waits for it. Call it with another key, or give its job keyOrder: false',
        v_holder.o_id), false, false, false);
    END IF;
    -- A caller may be parked at this moment without seeing this run, a lock was busy, or a fan-out has yet to get there. That can
    -- take days, so it looks ever more rarely (R6).
    UPDATE "millrace"."messages" m SET due_at = least(m.due_at, clock_timestamp() + greatest(interval '5 seconds', (
        SELECT least(interval '1 hour', clock_timestamp() - max(s.started_at)) FROM "millrace"."steps" s WHERE s.run_id = p_id AND s.position IS NULL)))
      WHERE m.id = p_id AND m.state || '' = 'delayed';
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/limit_due_at.sql
-- For waiting_queues: until when a claim of a job's ready runs would be in vain because of its shared limits. Null: it is due. That
-- includes a job that isn't in line yet, or was asked whether it still waits, because only a claim can say so.
CREATE OR REPLACE FUNCTION "millrace"."limit_due_at"(p_queue_id integer, p_now timestamptz) RETURNS timestamptz
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  v_hold record := "millrace"."limit_hold"(p_queue_id, '', NULL, p_now);
BEGIN
  RETURN (
    SELECT v_hold.o_until FROM "millrace"."job_limits" j
      CROSS JOIN LATERAL (
        SELECT w.* FROM "millrace"."limit_waits" w WHERE w.subject = "millrace"."line_of"(j.limit_id, '') AND w.queue_id = p_queue_id OFFSET 0) w
      WHERE j.queue_id = p_queue_id
      HAVING bool_or(j.limit_id = v_hold.o_limit_id AND w.wanted > 0) AND bool_and(w.asked_at IS NULL));
END
$$;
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
    -- a shared limit holds it back, or did so a short time ago
    CONTINUE WHEN ("millrace"."limit_hold"(v_id, '', NULL, clock_timestamp())).o_name IS NOT NULL OR EXISTS (
      SELECT FROM "millrace"."job_limits" j WHERE j.queue_id = v_id
        AND (SELECT w.due_at FROM "millrace"."limit_waits" w WHERE w.subject = "millrace"."line_of"(j.limit_id, '') AND w.queue_id = v_id) >= p_before);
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
-- From drizzle/functions/hurry_runs.sql
-- Ends the pause before the next attempt of runs and their steps (R7), and returns how many runs that were. One that only waits
-- for a rate limit goes on waiting. Of several runs, it skips those that somebody has locked.
CREATE OR REPLACE FUNCTION "millrace"."hurry_runs"(p_job text, p_ids bigint[]) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_ids bigint[];
BEGIN
  IF cardinality(p_ids) = 1 THEN
    PERFORM FROM "millrace"."messages" m WHERE m.id = p_ids[1] AND m.state || '' = 'delayed' AND "millrace"."open_failure"(m.id) IS NOT NULL
      FOR UPDATE;
  END IF;
  v_ids := ARRAY(
    SELECT m.id FROM "millrace"."messages" m
      WHERE m.id = ANY (p_ids) AND m.state || '' = 'delayed' AND (m.paced_until = m.due_at) IS NOT TRUE
        AND "millrace"."open_failure"(m.id) IS NOT NULL
      FOR UPDATE SKIP LOCKED);
  IF v_ids <> '{}' THEN
    UPDATE "millrace"."messages" m SET state = 'ready', due_at = NULL WHERE m.id = ANY (v_ids);
    UPDATE "millrace"."steps" s SET due_at = least(s.due_at, now())
      WHERE s.run_id = ANY (v_ids) AND s.position IS NULL AND s.state = 'pending' AND s.attempts > 0;
    PERFORM "millrace"."wake_queue"(q.id) FROM "millrace"."queues" q WHERE q.name = p_job;
  END IF;
  RETURN cardinality(v_ids);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/hurry_calls.sql
-- Ends the pause before the next attempt of the runs that a run waits for, at any depth (R7), and returns how many those were.
CREATE OR REPLACE FUNCTION "millrace"."hurry_calls"(p_id bigint) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_ids bigint[] := ARRAY[p_id];
  v_count integer := 0;
BEGIN
  WHILE v_ids <> '{}' LOOP
    -- a run that has ended waits for nothing, although its calls may go on
    v_ids := ARRAY(SELECT m.id FROM "millrace"."messages" m WHERE m.id = ANY (v_ids) AND m.state || '' <> 'done');
    v_ids := ARRAY(
      SELECT s.child_id FROM (SELECT s.child_id, s.position FROM "millrace"."steps" s WHERE s.run_id = ANY (v_ids) OFFSET 0) s
        WHERE s.position IS NULL AND s.child_id IS NOT NULL
      UNION ALL SELECT "millrace"."called_runs"(v_ids, false));
    -- No run has the id 0. It makes hurry_runs skip a locked run, where waiting could deadlock with a cancellation.
    v_count := v_count + (
      SELECT coalesce(sum("millrace"."hurry_runs"((SELECT q.name FROM "millrace"."queues" q WHERE q.id = j.queue_id), j.ids || 0::bigint)), 0)
        FROM (SELECT m.queue_id, array_agg(m.id) AS ids
          FROM (SELECT m.id, m.queue_id FROM "millrace"."messages" m WHERE m.id = ANY (v_ids) OFFSET 0) m GROUP BY m.queue_id) j);
  END LOOP;
  RETURN v_count;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/save_steps.sql
-- The one statement of runs that are being processed, for any number of runs of a job. It checks their leases, saves steps
-- and progress, parks those that only wait, and returns what their workers don't know yet. Repeating it has no effect.
-- src/steps/save-steps.ts describes the request. p_results is parallel to p_steps, and `run` is a position in p_runs.
-- The inputs of fan-outs follow in p_results, at the position that `inputs` gives.
--
-- Each run gets a row without a name: o_state is `held`, `parked`, `lost` or `busy`, and o_position is that of its last
-- step. The steps that ended after `known` follow, up to 3 MiB. An empty o_result stands for the one that was just sent.
-- Their o_due_in_ms is the time of their end instead, in microseconds since 1970.
--
-- Usually, every run is held and there is nothing new but the steps that were sent. If the runs give the number of those
-- in `sent`, the answer is then a single row without o_run, whose o_due_in_ms is the time of their end.
--
-- With several runs, it waits for none: one that somebody has locked is `busy`. With p_strict, it raises an error
-- unless it saves every step, so that the caller's other writes roll back (R2).
CREATE OR REPLACE FUNCTION "millrace"."save_steps"(p_runs json, p_steps json, p_results text[], p_strict boolean)
RETURNS TABLE (
  o_run integer,
  o_name text,
  o_kind text,
  o_state text,
  o_position integer,
  o_seen integer,
  o_attempts integer,
  o_due_in_ms bigint,
  o_error text,
  o_result text
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_is_alone boolean;
  v_has_waited boolean := false;
  v_now timestamptz;
  v_queue_id integer;
  -- parallel to p_runs; the id is null unless the run is held
  v_ids bigint[];
  v_known integer[];
  v_lasts integer[];
  v_leases_ms integer[];
  -- the runs that need each part of the work
  v_touched bigint[];
  v_advanced bigint[];
  v_waiting bigint[];
  v_loading bigint[];
  v_parked bigint[];
  v_notes boolean;
  v_parks boolean;
  v_sent integer;
  v_saved integer;
  v_keys text[];
BEGIN
  LOOP
    v_now := clock_timestamp();
    SELECT min(m.queue_id), array_agg(m.id), array_agg(r.known), array_agg(r."leaseMs"),
        -- extend_messages skips a locked row, so this renews the lease well before that is due
        array_agg(m.id) FILTER (WHERE r."ageMs" IS NOT NULL AND m.headers ->> 'millrace-steps' IS NULL
          OR m.due_at < v_now + r."leaseMs" * interval '0.75 ms' OR r.advances AND (m.attempts > 1 OR m.lapses > 0 OR m.has_error)),
        array_agg(m.id) FILTER (WHERE r.advances), array_agg(m.id) FILTER (WHERE r.waits), array_agg(m.id) FILTER (WHERE r.loads),
        bool_or(r."ageMs" IS NOT NULL OR r.progress IS NOT NULL), bool_or(r.park IS NOT NULL), sum(r.sent)
      INTO v_queue_id, v_ids, v_known, v_leases_ms, v_touched, v_advanced, v_waiting, v_loading, v_notes, v_parks, v_sent
      FROM json_to_recordset(p_runs) AS r (id bigint, lease uuid, "leaseMs" integer, known integer, "ageMs" bigint,
        advances boolean, waits boolean, loads boolean, progress text, park json, sent integer)
      LEFT JOIN LATERAL (
        SELECT m.id, m.queue_id, m.due_at, m.attempts, m.lapses, m.headers, m.last_error IS NOT NULL AS has_error
          FROM "millrace"."messages" m
          WHERE m.id = r.id AND m.lease_token = r.lease FOR UPDATE SKIP LOCKED) m ON true;
    v_is_alone := cardinality(v_ids) = 1;
    EXIT WHEN v_has_waited OR v_is_alone IS NOT TRUE OR v_ids[1] IS NOT NULL;
    PERFORM FROM "millrace"."messages" m WHERE m.id = (p_runs -> 0 ->> 'id')::bigint FOR UPDATE;
    v_has_waited := true;
  END LOOP;

  IF v_touched IS NOT NULL THEN
    -- the header tells later claims that there is something to load
    UPDATE "millrace"."messages" m
      SET headers = (coalesce(m.headers::jsonb, '{}') || '{"millrace-steps": "1"}')::json,
          due_at = greatest(m.due_at, v_now + v_leases_ms[array_position(v_ids, m.id)] * interval '1 ms'),
          attempts = CASE WHEN m.id = ANY (v_advanced) THEN 1 ELSE m.attempts END,
          lapses = CASE WHEN m.id = ANY (v_advanced) THEN NULL ELSE m.lapses END,
          last_error = CASE WHEN m.id = ANY (v_advanced) THEN NULL ELSE m.last_error END
      WHERE m.id = ANY (v_touched);
  END IF;
  IF v_notes THEN
    INSERT INTO "millrace"."runs" AS o (id, queue_id, started_at, progress)
      SELECT v_ids[r.run], v_queue_id, v_now - r."ageMs" * interval '1 ms', r.progress::json
        FROM ROWS FROM (json_to_recordset(p_runs) AS ("ageMs" bigint, progress text)) WITH ORDINALITY AS r ("ageMs", progress, run)
        WHERE v_ids[r.run] IS NOT NULL AND (r."ageMs" IS NOT NULL OR r.progress IS NOT NULL)
      ON CONFLICT (id) DO UPDATE
        SET parked = NULL, started_at = coalesce(o.started_at, excluded.started_at), progress = coalesce(excluded.progress, o.progress);
  END IF;
  IF v_waiting IS NOT NULL THEN
    PERFORM "millrace"."end_waits"(u.id) FROM unnest(v_waiting) AS u (id);
  END IF;

  v_lasts := ARRAY(SELECT l.o_position FROM unnest(v_ids) AS u (id) CROSS JOIN LATERAL "millrace"."last_step"(u.id) l);
  INSERT INTO "millrace"."steps" AS o
      (run_id, name, kind, state, position, seen, attempts, started_at, ended_at, due_at, bytes, result, error)
    SELECT v_ids[s.run], s.name, s.kind, s.state, v_lasts[s.run] + s.rank, s.seen, s.attempts,
        v_now - coalesce(s."tookMs", 0) * interval '1 ms', CASE WHEN s.rank IS NOT NULL THEN v_now END,
        CASE WHEN s.backoff IS NULL THEN coalesce(s.at, v_now + s."waitMs" * interval '1 ms') ELSE (
          -- as in retry_messages
          SELECT v_now + (0.5 + random() / 2) * interval '1 ms' * least(coalesce(b."maxMs", m.backoff_max_ms),
              coalesce(b."baseMs", m.backoff_base_ms) * power(coalesce(b.factor, m.backoff_factor), least(s.attempts, 64) - 1))
            FROM "millrace"."messages" m, json_to_record(s.backoff) AS b ("baseMs" integer, "maxMs" integer, factor double precision)
            WHERE m.id = v_ids[s.run]) END,
        coalesce(octet_length(s.unnest), 0), s.unnest::json, s.error
      FROM ROWS FROM (
        json_to_recordset(p_steps) AS (run integer, rank integer, name text, kind text, state text, seen integer,
          attempts integer, "tookMs" bigint, "waitMs" bigint, at timestamptz, backoff json, error text),
        unnest(p_results)) s
      WHERE v_ids[s.run] IS NOT NULL
    ON CONFLICT (run_id, name, kind) DO UPDATE
      SET state = excluded.state, position = excluded.position, attempts = excluded.attempts, ended_at = excluded.ended_at,
          due_at = excluded.due_at, bytes = excluded.bytes, result = excluded.result, error = coalesce(excluded.error, o.error)
      WHERE o.state = 'pending' AND o.attempts < excluded.attempts;
  GET DIAGNOSTICS v_saved = ROW_COUNT;
  IF p_strict AND v_saved < json_array_length(p_steps) THEN
    RAISE EXCEPTION 'the run was cancelled, or another attempt has taken over the step' USING ERRCODE = 'MR005';
  END IF;
  -- only a run that waits can have a pending step, whose row would differ from what was sent
  IF v_saved = v_sent AND v_lasts = v_known AND v_waiting IS NULL AND v_loading IS NULL AND NOT v_parks
    AND array_position(v_ids, NULL) IS NULL THEN
    o_due_in_ms := extract(epoch FROM v_now) * 1000000;
    RETURN NEXT;
    RETURN;
  END IF;
  -- a run that saves a wait also loads it
  IF v_loading IS NOT NULL THEN
    PERFORM CASE WHEN s."fanOut" IS NULL THEN "millrace"."start_call"(v_ids[s.run], s.name, s.job, s.message)
        ELSE "millrace"."start_fan_out"(v_ids[s.run], s.name, s.job, s.message, s."fanOut", p_results[s.inputs]) END
      FROM json_to_recordset(p_steps) AS s (run integer, name text, job text, message json, "fanOut" json, inputs integer)
      WHERE s.job IS NOT NULL AND v_ids[s.run] IS NOT NULL;
  END IF;

  IF v_parks THEN
    SELECT array_agg(v_ids[r.run]), array_remove(array_agg("millrace"."park_run"(v_ids[r.run], r.park)), NULL) INTO v_parked, v_keys
      FROM ROWS FROM (json_to_recordset(p_runs) AS (park text[])) WITH ORDINALITY AS r (park, run)
      WHERE r.park IS NOT NULL AND v_ids[r.run] IS NOT NULL AND v_lasts[r.run] = v_known[r.run];
    IF v_keys <> '{}' THEN
      PERFORM "millrace"."release_keys"(v_queue_id, v_keys);
    END IF;
    IF v_parked IS NOT NULL THEN
      PERFORM "millrace"."cancel_circular_calls"(u.id) FROM unnest(v_parked) AS u (id) WHERE "millrace"."awaited_calls"(u.id) IS NOT NULL;
      PERFORM "millrace"."wake_queue"(v_queue_id);
      PERFORM "millrace"."wake_limits"(q.id) FROM "millrace"."queues" q WHERE q.id = v_queue_id AND q.limit_options IS NOT NULL;
    END IF;
  END IF;

  RETURN QUERY
    SELECT r.run::integer, a.* FROM unnest(v_ids, v_known, v_lasts) WITH ORDINALITY AS r (id, known, last, run)
      CROSS JOIN LATERAL (
        SELECT NULL::text, NULL::text,
            CASE WHEN r.id = ANY (v_parked) THEN 'parked' WHEN r.id IS NOT NULL THEN 'held' WHEN v_is_alone THEN 'lost' ELSE 'busy' END,
            l.o_position, NULL::integer, NULL::integer, NULL::bigint, NULL::text, NULL::text
          FROM "millrace"."last_step"(r.id) l
        UNION ALL
        SELECT s.name, s.kind, s.state, s.position, s.seen, s.attempts, (extract(epoch FROM s.ended_at) * 1000000)::bigint, s.error,
            CASE WHEN s.position > r.last THEN '' ELSE s.result::text END
          FROM (
            SELECT s.*, sum(s.bytes) OVER (ORDER BY s.position ROWS UNBOUNDED PRECEDING) AS total FROM "millrace"."steps" s
              WHERE s.run_id = r.id AND s.position > r.known) s
          WHERE s.total - s.bytes < 3145728
        UNION ALL
        (SELECT s.name, s.kind, s.state, NULL, s.seen, s.attempts, ceil(extract(epoch FROM s.due_at - v_now) * 1000)::bigint, NULL, NULL
          FROM "millrace"."steps" s
          WHERE r.id = ANY (v_loading) AND (r.id = ANY (v_parked)) IS NOT TRUE AND s.run_id = r.id AND s.position IS NULL
          ORDER BY s.due_at)
      ) a;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/seek_deliveries.sql
-- The part of a seek that changes the stored deliveries of a webhook, which the caller has locked. It deletes those after
-- p_offset. With p_skip, the earlier ones become dead letters (W13). Returns how many still wait.
--
-- This is a function for its new snapshot: that of the seek lacks what a flush wrote while it waited for the lock. It publishes
-- no `webhook.exhausted`, because somebody has asked for these dead letters, and there can be millions.
CREATE OR REPLACE FUNCTION "millrace"."seek_deliveries"(p_id text, p_offset bigint, p_skip boolean) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_custom_plan SET jit = off AS $$
BEGIN
  DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" > p_offset;
  IF NOT p_skip THEN
    RETURN (SELECT count(*) FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d.state <> 'dead');
  END IF;
  UPDATE "millrace"."deliveries" d
    SET state = 'dead', due_at = NULL, format_error = NULL, format_failing_since = NULL, updated_at = clock_timestamp(),
        last_error = 'skipped by a seek' || coalesce('; last error: ' || d.last_error, '')
    WHERE d.webhook_id = p_id AND d.state <> 'dead';
  UPDATE "millrace"."webhooks" w SET due_at = NULL WHERE w.id = p_id;
  RETURN 0;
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
  FOR v_queue_id, v_ids IN
    SELECT q.id, "millrace"."expired_runs"(q.id, q.retain_finished_ms, p_limit) FROM "millrace"."queues" q WHERE q.is_job ORDER BY q.id
  LOOP
    CONTINUE WHEN v_ids = '{}';
    v_ids := "millrace"."counted_runs"(v_queue_id, v_ids, p_limit);
    v_count := "millrace"."remove_runs"(v_ids);
    o_removed := o_removed + v_count;
    -- large fan-outs go one by one
    o_more := o_more OR v_count >= p_limit OR v_count BETWEEN 1 AND cardinality(v_ids) - 1;
  END LOOP;
  -- claims do this too, but a queue may have gone quiet. The front of a shared limit stays, because its line is found by it.
  PERFORM "millrace"."move_front"(f.queue_id) FROM "millrace"."queue_fronts" f
    WHERE f.queue_id >= 0 AND NOT (SELECT "millrace"."has_old_snapshot"());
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
  -- take_blocked leaves these when the last blocked messages of a key go in another way
  DELETE FROM "millrace"."blocked_priorities" p WHERE p.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."queues" q CROSS JOIN LATERAL (
      SELECT o.ctid FROM "millrace"."blocked_priorities" o
        WHERE o.queue_id = q.id AND (
          SELECT b.id FROM "millrace"."messages" b WHERE b.queue_id = q.id AND b.state = 'blocked' ORDER BY b.key DESC, b.id LIMIT 1) IS NULL
        LIMIT p_limit FOR UPDATE SKIP LOCKED) o));
  GET DIAGNOSTICS v_count = ROW_COUNT;
  o_more := o_more OR v_count >= p_limit;
  DELETE FROM "millrace"."stopping_runs" s WHERE s.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."stopping_runs" o WHERE o.until < v_now - interval '1 minute'
      ORDER BY o.until LIMIT p_limit FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS v_count = ROW_COUNT;
  o_more := o_more OR v_count >= p_limit;
  -- their runs were cancelled
  DELETE FROM "millrace"."limit_waits" w WHERE w.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."limit_waits" o
      WHERE o.due_at < v_now - interval '1 hour' AND o.run_id IS NOT NULL LIMIT p_limit FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS v_count = ROW_COUNT;
  o_more := o_more OR v_count >= p_limit;
  o_more := "millrace"."forget_starts"(p_limit) OR o_more;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/unrouted_through.sql
-- Whether events that wait for a job's `runOptions` may give a dedupe key to a new run (R26). Returns the offset up to which
-- they have to be routed first; null: find_run has the answer. Both use the snapshot of the caller's statement.
--
-- @param p_through an earlier result, so that later events don't count; null: all count
CREATE OR REPLACE FUNCTION "millrace"."unrouted_through"(p_queue text, p_dedupe_key text, p_through bigint) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_trigger record;
  v_queue_id integer;
  v_through bigint;
  v_starts boolean := false;
  v_cancels boolean := false;
BEGIN
  FOR v_trigger IN
    SELECT t.queue_id, t.cancels, t."offset", t AS whole, least(h.head, p_through) AS through FROM "millrace"."job_triggers" t
      CROSS JOIN LATERAL (
        SELECT e."offset" AS head FROM "millrace"."events" e WHERE e.stream_id = t.stream_id ORDER BY e."offset" DESC LIMIT 1) h
      WHERE t.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_queue)
        AND t.routing IS NOT NULL AND t.retired_at IS NULL AND least(h.head, p_through) > t."offset"
  LOOP
    CONTINUE WHEN "millrace"."wanted_events"(v_trigger.whole, v_trigger."offset", v_trigger.through, 1) = '{}';
    v_queue_id := v_trigger.queue_id;
    v_through := greatest(v_through, v_trigger.through);
    v_starts := v_starts OR NOT v_trigger.cancels;
    v_cancels := v_cancels OR v_trigger.cancels;
  END LOOP;
  IF NOT v_starts OR NOT (SELECT j.declaration ? 'hasRunOptions' FROM "millrace"."jobs" j WHERE j.queue_id = v_queue_id) THEN
    RETURN NULL;
  END IF;
  -- While the key is taken, its events are duplicates, unless they replace the run or a cancellation frees it.
  IF NOT v_cancels AND EXISTS (
    SELECT FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_queue_id AND k.key = p_dedupe_key AND k.first_sent_at IS NULL
      AND (NOT k.until_done AND NOT k.unless_failed AND k.expires_at > clock_timestamp()
        OR (SELECT m.state FROM "millrace"."messages" m WHERE m.id = k.message_id) <> 'done')
  ) THEN
    RETURN NULL;
  END IF;
  RETURN v_through;
END
$$;
