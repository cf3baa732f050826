-- Compatible with processes that know 0000_baseline.
ALTER TABLE "millrace"."messages" ADD COLUMN "start_by" timestamp with time zone;
--> statement-breakpoint
ALTER TABLE "millrace"."messages" ADD COLUMN "finish_by" timestamp with time zone;
--> statement-breakpoint
ALTER TABLE "millrace"."queues" ADD COLUMN "start_within_ms" bigint;
--> statement-breakpoint
ALTER TABLE "millrace"."queues" ADD COLUMN "finish_within_ms" bigint;
--> statement-breakpoint
CREATE INDEX "messages_deadline" ON "millrace"."messages" USING btree (coalesce("finish_by", "start_by")) WHERE coalesce("millrace"."messages"."finish_by", "millrace"."messages"."start_by") is not null;
--> statement-breakpoint
CREATE INDEX "runs_unfinished" ON "millrace"."runs" USING btree ("tenant","queue_id","id") WHERE "millrace"."runs"."tenant" is not null and "millrace"."runs"."state" is null;
--> statement-breakpoint
-- From drizzle/functions/called_runs.sql
-- Returns the runs that these have called, and that are cancelled with them (R15). Those of `step.call` only count with p_all.
-- It also returns those that have ended, because the runs that they have called may not have.
CREATE OR REPLACE FUNCTION "millrace"."called_runs"(p_ids bigint[], p_all boolean) RETURNS SETOF bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  IF p_all THEN
    RETURN QUERY
      SELECT s.child_id FROM (SELECT s.child_id FROM "millrace"."steps" s WHERE s.run_id = ANY (p_ids) OFFSET 0) s
        WHERE s.child_id IS NOT NULL;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/run_tree.sql
-- Returns some runs and their called_runs at any depth, one generation after the other. o_ends has the position at which each
-- generation ends.
CREATE OR REPLACE FUNCTION "millrace"."run_tree"(p_ids bigint[], p_all boolean, OUT o_ids bigint[], OUT o_ends integer[])
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_next bigint[] := p_ids;
BEGIN
  o_ids := '{}';
  o_ends := '{}';
  WHILE v_next <> '{}' LOOP
    o_ids := o_ids || v_next;
    o_ends := o_ends || cardinality(o_ids);
    -- a run has one caller, so only those of p_ids could come twice
    v_next := ARRAY(SELECT "millrace"."called_runs"(v_next, p_all) EXCEPT SELECT unnest(p_ids));
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/try_lock_runs.sql
-- Locks the messages and dead letters of some runs, but never waits for a lock: it tries again up to p_tries times, a
-- millisecond apart. Returns a run that it didn't get; null: it has all. Without p_blocked, it leaves blocked messages out.
CREATE OR REPLACE FUNCTION "millrace"."try_lock_runs"(p_ids bigint[], p_blocked boolean, p_tries integer) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_left bigint[] := p_ids;
  v_locked bigint[];
BEGIN
  IF p_ids = '{}' THEN
    RETURN NULL;
  END IF;
  FOR v_try IN 0..p_tries LOOP
    IF v_try > 0 THEN
      PERFORM pg_sleep(0.001);
    END IF;
    v_locked := ARRAY(
      SELECT m.id FROM "millrace"."messages" m WHERE m.id = ANY (v_left) AND (p_blocked OR m.state || '' <> 'blocked')
        FOR UPDATE SKIP LOCKED);
    IF cardinality(v_locked) = cardinality(v_left) THEN
      RETURN NULL;
    END IF;
    v_locked := v_locked || ARRAY(
      SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (v_left) ORDER BY d.id FOR UPDATE SKIP LOCKED);
    -- one snapshot for both, or a run that just fails or is retried would be in neither
    v_left := ARRAY(
      SELECT m.id FROM "millrace"."messages" m WHERE m.id = ANY (v_left) AND (p_blocked OR m.state || '' <> 'blocked')
      UNION ALL (SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (v_left) ORDER BY d.id)
      EXCEPT SELECT unnest(v_locked));
    EXIT WHEN v_left = '{}';
  END LOOP;
  RETURN v_left[1];
END
$$;
--> statement-breakpoint
-- From drizzle/functions/callers_of.sql
-- Returns the runs that answer_callers locks when these end.
CREATE OR REPLACE FUNCTION "millrace"."callers_of"(p_ids bigint[]) RETURNS SETOF bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN QUERY
    SELECT s.run_id FROM (SELECT s.run_id, s.state FROM "millrace"."steps" s WHERE s.child_id = ANY (p_ids) OFFSET 0) s
      WHERE s.state = 'waiting';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/try_locks.sql
-- Like try_lock_runs, for advisory locks.
CREATE OR REPLACE FUNCTION "millrace"."try_locks"(p_locks bigint[], p_tries integer) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
DECLARE
  v_left bigint[] := p_locks;
BEGIN
  FOR v_try IN 0..p_tries LOOP
    IF v_try > 0 THEN
      PERFORM pg_sleep(0.001);
    END IF;
    v_left := ARRAY(SELECT u.lock FROM unnest(v_left) AS u (lock) WHERE NOT pg_try_advisory_xact_lock(u.lock));
    EXIT WHEN v_left = '{}';
  END LOOP;
  RETURN v_left[1];
END
$$;
--> statement-breakpoint
-- From drizzle/functions/try_lock_keys.sql
-- Like try_locks, for the keys of messages that are about to be deleted. Returns the keys that the caller has to release
-- afterwards, each with its queue. If o_busy isn't null, it didn't get that lock.
--
-- Postgres only has room for some thousand advisory locks. So for many keys, it keeps the claims of their queues from
-- blocking any message (may_block), and only locks those keys that already have other blocked messages.
CREATE OR REPLACE FUNCTION "millrace"."try_lock_keys"(
  p_ids bigint[],
  p_tries integer,
  OUT o_queue_ids integer[],
  OUT o_keys text[],
  OUT o_busy bigint
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  SELECT array_agg(k.queue_id), array_agg(k.key) INTO o_queue_ids, o_keys FROM (
    SELECT DISTINCT m.queue_id, m.key FROM (SELECT m.queue_id, m.key FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) OFFSET 0) m
      WHERE m.key IS NOT NULL) k;
  IF cardinality(o_keys) > 500 THEN
    o_busy := "millrace"."try_locks"(
      ARRAY(SELECT "millrace"."key_lock"(q.id, E'\nblocking') FROM (SELECT DISTINCT unnest(o_queue_ids) AS id) q), p_tries);
    SELECT array_agg(k.queue_id), array_agg(k.key) INTO o_queue_ids, o_keys FROM (
      SELECT DISTINCT s.queue_id, s.key FROM (
        SELECT k.queue_id, k.key, b.id FROM unnest(o_queue_ids, o_keys) AS k (queue_id, key) CROSS JOIN LATERAL (
          SELECT b.id FROM "millrace"."messages" b
            WHERE b.queue_id = k.queue_id AND b.key BETWEEN k.key AND k.key AND b.state = 'blocked'
            ORDER BY b.key DESC, b.id OFFSET 0) b
        EXCEPT SELECT m.queue_id, m.key, m.id FROM "millrace"."messages" m WHERE m.id = ANY (p_ids)) s) k;
  END IF;
  IF o_keys IS NOT NULL AND o_busy IS NULL THEN
    o_busy := "millrace"."try_locks"(
      ARRAY(SELECT "millrace"."key_lock"(k.queue_id, k.key) FROM unnest(o_queue_ids, o_keys) AS k (queue_id, key)), p_tries);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/end_cancelled.sql
-- Moves the messages of p_tree to the history, as cancelled. Those in p_ids get p_reason; the others were called by them. The
-- caller has all the locks, and passes on the keys of try_lock_keys.
CREATE OR REPLACE FUNCTION "millrace"."end_cancelled"(
  p_ids bigint[],
  p_tree bigint[],
  p_reason text,
  p_queue_ids integer[],
  p_keys text[]
)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_ids bigint[];
  v_freed integer[];
BEGIN
  WITH gone AS (
    DELETE FROM "millrace"."messages" m WHERE m.id = ANY (p_tree) AND m.state || '' <> 'done'
      RETURNING m.id, m.queue_id, m.sent_at, m.attempts, m.type, m.key, m.data, m.counted,
        CASE WHEN m.lease_token IS NOT NULL THEN "millrace"."await_commits"(m.id, m.headers) END
  ), kept AS (
    INSERT INTO "millrace"."runs" (id, queue_id, state, ended_at, error, sent_at, attempts, type, key, data)
      SELECT g.id, g.queue_id, 'cancelled', v_now,
          CASE WHEN g.id IN (SELECT unnest(p_ids)) THEN p_reason ELSE 'a run that called it was cancelled' END,
          g.sent_at, g.attempts, g.type, g.key, g.data
        FROM gone g
      ON CONFLICT (id) DO UPDATE
        SET state = 'cancelled', ended_at = v_now, error = excluded.error, sent_at = excluded.sent_at,
            attempts = excluded.attempts, type = excluded.type, key = excluded.key, data = excluded.data
  )
  SELECT array_agg(g.id), array_agg(DISTINCT g.queue_id) FILTER (WHERE g.counted OR g.key IS NOT NULL) INTO v_ids, v_freed
    FROM gone g;
  PERFORM "millrace"."answer_callers"(v_ids);
  IF p_keys IS NOT NULL THEN
    PERFORM "millrace"."release_keys"(k.queue_id, array_agg(k.key)) FROM unnest(p_queue_ids, p_keys) AS k (queue_id, key)
      GROUP BY k.queue_id;
  END IF;
  -- others may be waiting for their places in a concurrency, or for their keys
  IF v_freed IS NOT NULL THEN
    PERFORM "millrace"."wake_queue"(q.id) FROM unnest(v_freed) AS q (id) WHERE "millrace"."ready_messages"(q.id, NULL, 1) <> '{}';
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/try_cancel.sql
-- One attempt of cancel_runs, all or nothing. If it doesn't get a lock within p_tries, it gives back all the others, and says
-- which run or advisory lock is busy; o_ids is then null.
--
-- It locks in the order of an acknowledgement: called runs, their callers, keys, and then blocked messages. So a transaction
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
    SELECT t.o_ids, t.o_ends INTO v_tree, v_ends FROM "millrace"."run_tree"(v_ids, p_called) t;
    EXIT WHEN v_tree = v_locked;
    FOR i IN REVERSE cardinality(v_ends)..1 LOOP
      o_busy_run := "millrace"."try_lock_runs"(v_tree[coalesce(v_ends[i - 1], 0) + 1:v_ends[i]], false, p_tries);
      EXIT locking WHEN o_busy_run IS NOT NULL;
    END LOOP;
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
-- Returns those of p_ids that it has cancelled.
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
  IF v_is_job THEN
    RETURN "millrace"."cancel_runs"(
      ARRAY(SELECT m.id FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.queue_id = v_queue_id), NULL, false, true, false);
  END IF;
  SELECT array_agg(DISTINCT m.key) INTO v_keys
    FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.queue_id = v_queue_id AND m.key IS NOT NULL;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."lock_keys"(v_queue_id, v_keys);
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
-- From drizzle/functions/cancel_replaced.sql
-- Like cancel_messages, for messages that others have replaced. A run gets that as its reason. For p_wait, see cancel_runs.
CREATE OR REPLACE FUNCTION "millrace"."cancel_replaced"(p_queue text, p_ids bigint[], p_wait boolean) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN (
    SELECT CASE WHEN q.is_job THEN "millrace"."cancel_runs"(p_ids, 'a later run with its dedupe key has replaced it', false, p_wait, false)
        ELSE "millrace"."cancel_messages"(q.name, p_ids) END
      FROM "millrace"."queues" q WHERE q.name = p_queue);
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
  v_start_within interval;
BEGIN
  SELECT q.id, q.start_within_ms * interval '1 ms' INTO o_queue_id, v_start_within FROM "millrace"."queues" q WHERE q.name = p_queue;
  o_queue_id := coalesce(o_queue_id, "millrace"."ensure_queue"(p_queue));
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
      backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, tenant, stamp, start_by)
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
        coalesce(u.tenant, ''), CASE WHEN w.due_at IS NOT NULL OR v_has_front AND u.tenant <> '' THEN v_ids[u.position] END,
        CASE WHEN v_start_within IS NOT NULL AND u.headers::json ->> 'millrace-failed-run' IS NULL
          THEN coalesce(w.due_at, v_now) + v_start_within END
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
-- From drizzle/functions/may_block.sql
-- Whether a claim may block messages of a queue, until it commits. It may not while runs with many keys are being cancelled,
-- because nobody would release them: see try_lock_keys.
CREATE OR REPLACE FUNCTION "millrace"."may_block"(p_queue_id integer) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN pg_try_advisory_xact_lock_shared("millrace"."key_lock"(p_queue_id, E'\nblocking'));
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
  IF o_parked AND NOT "millrace"."may_block"(p_queue_id) THEN
    o_contended := o_contended || v_locked;
    o_parked := false;
  END IF;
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
-- From drizzle/functions/admit_beside_others.sql
-- Like admit_in_key_order, but up to p_places messages of a key can be leased at once, without an order. If a key has that
-- many, its other messages near the front are blocked, and whoever settles one releases others (unblock_heads).
--
-- This is always true: while messages of a key are blocked, others of that key are leased or can be claimed.
CREATE OR REPLACE FUNCTION "millrace"."admit_beside_others"(
  p_queue_id integer,
  p_ids bigint[],
  p_places integer,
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
  v_full text[];
BEGIN
  WITH tried AS MATERIALIZED (
    SELECT d.key, pg_try_advisory_xact_lock("millrace"."key_lock"(p_queue_id, d.key)) AS got
      FROM (SELECT DISTINCT m.key FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.key IS NOT NULL) d
  )
  SELECT array_agg(t.key) FILTER (WHERE t.got), array_agg(t.key) FILTER (WHERE NOT t.got)
    INTO v_locked, o_contended FROM tried t;

  -- A new statement, so that it sees what those who held the locks before have committed.
  WITH free AS MATERIALIZED (
    SELECT u.key, p_places - l.o_count AS places
      FROM unnest(v_locked) AS u (key) CROSS JOIN LATERAL "millrace"."leased_of_key"(p_queue_id, u.key) l
  ), ranked AS (
    SELECT m.id, m.key, row_number() OVER (PARTITION BY m.key ORDER BY m.priority, m.id) AS rank
      FROM "millrace"."messages" m WHERE m.id = ANY (p_ids)
  )
  SELECT array_agg(r.id) FILTER (WHERE r.key IS NULL OR r.rank <= f.places),
      array_agg(DISTINCT r.key) FILTER (WHERE r.rank > f.places)
    INTO o_admitted, v_full
    FROM ranked r LEFT JOIN free f ON f.key = r.key;

  o_parked := v_full IS NOT NULL;
  IF o_parked AND NOT "millrace"."may_block"(p_queue_id) THEN
    o_contended := o_contended || v_full;
    o_parked := false;
  END IF;
  IF o_parked THEN
    PERFORM "millrace"."block_keys"(p_queue_id, v_full, p_ids, o_admitted);
  END IF;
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
    PERFORM "millrace"."cancel_replaced"(p_queue, v_replaced, false);
  END IF;
  RETURN v_kept;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/cancel_late.sql
-- Of some runs, cancels those that are past their deadline (R16), and returns how many. For p_wait, see cancel_runs.
CREATE OR REPLACE FUNCTION "millrace"."cancel_late"(p_ids bigint[], p_wait boolean) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_unstarted bigint[];
  v_unfinished bigint[];
  v_count integer := 0;
BEGIN
  SELECT array_agg(m.id) FILTER (WHERE m.start_by <= v_now), array_agg(m.id) FILTER (WHERE m.finish_by <= v_now)
    INTO v_unstarted, v_unfinished FROM "millrace"."messages" m WHERE m.id = ANY (p_ids);
  IF v_unfinished IS NOT NULL THEN
    v_count := cardinality("millrace"."cancel_runs"(v_unfinished, 'it did not finish in time (finishWithinMs)', true, p_wait));
  END IF;
  IF v_unstarted IS NOT NULL THEN
    -- a claim that was just in time may be about to commit
    v_count := v_count + cardinality("millrace"."cancel_runs"(v_unstarted, 'it did not start in time (startWithinMs)', true, p_wait, false));
  END IF;
  RETURN v_count;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/drop_late.sql
-- Of the runs that a claim can take, cancels those that are past their deadline, and returns the others (R16). With p_finishes,
-- the claim gives them a deadline for their end, which whoever calls cancel_overdue has to learn of.
CREATE OR REPLACE FUNCTION "millrace"."drop_late"(p_queue_id integer, p_ids bigint[], p_finishes boolean) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_late bigint[];
  v_starts boolean;
BEGIN
  SELECT array_agg(m.id) FILTER (WHERE coalesce(m.finish_by, m.start_by) <= v_now), bool_or(m.finish_by IS NULL)
    INTO v_late, v_starts FROM "millrace"."messages" m WHERE m.id = ANY (p_ids);
  IF p_finishes AND v_starts THEN
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
  IF v_late IS NULL THEN
    RETURN p_ids;
  END IF;
  PERFORM "millrace"."cancel_late"(v_late, false);
  -- some of the others may have been called by them
  RETURN (
    SELECT array_agg(u.id) FROM unnest(p_ids) AS u (id)
      WHERE u.id <> ALL (v_late) AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = u.id) IS NOT NULL);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/with_time_left.sql
-- The headers that a claim hands out for a run with a deadline: see src/jobs/watch-deadline.ts.
CREATE OR REPLACE FUNCTION "millrace"."with_time_left"(p_headers json, p_finish_by timestamptz) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (coalesce(p_headers::jsonb, '{}') || jsonb_build_object('millrace-time-left-ms',
    ceil(extract(epoch FROM p_finish_by - clock_timestamp()) * 1000)::bigint::text))::text;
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
  v_has_deadlines boolean;
  v_finish_within interval;
BEGIN
  SELECT q.id, "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment),
      q.paused OR coalesce(q.concurrency, q.rate_limit, q.key_rate_limit) IS NOT NULL OR q.target_version <> p_target_version,
      "millrace"."key_places"(q.key_concurrency, q.key_order), q.claimed_at, q.has_tenants, q.has_tenants AND p_types IS NULL,
      q.start_limit, q.start_period_ms, q.key_start_limit IS NOT NULL, coalesce(q.start_limit, q.key_start_limit) IS NOT NULL,
      coalesce(q.start_within_ms, q.finish_within_ms) IS NOT NULL, q.finish_within_ms * interval '1 ms'
    INTO v_queue_id, v_ours, v_limited, v_key_places, v_noted_at, v_has_tenants, v_in_turns,
      v_starts, v_period_ms, v_has_key_starts, v_counts_starts, v_has_deadlines, v_finish_within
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
    IF v_has_deadlines AND v_ids IS NOT NULL THEN
      v_fitting := "millrace"."drop_late"(v_queue_id, v_ids, v_finish_within IS NOT NULL);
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
              start_by = NULL,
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
-- From drizzle/functions/declare_deadlines.sql
-- Stores `startWithinMs` and `finishWithinMs` of a job (R16). Its runs keep the deadlines that they have, unless the option is
-- gone. If `startWithinMs` is new, the runs that wait for their start get it too, because a deployment can send them first.
CREATE OR REPLACE FUNCTION "millrace"."declare_deadlines"(p_queue_id integer, p_job jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  v_start_ms bigint := p_job ->> 'startWithinMs';
  v_finish_ms bigint := p_job ->> 'finishWithinMs';
  v_was record;
BEGIN
  SELECT q.start_within_ms, q.finish_within_ms INTO v_was FROM "millrace"."queues" q WHERE q.id = p_queue_id;
  IF (v_was.start_within_ms, v_was.finish_within_ms) IS NOT DISTINCT FROM (v_start_ms, v_finish_ms) THEN
    RETURN;
  END IF;
  UPDATE "millrace"."queues" q SET start_within_ms = v_start_ms, finish_within_ms = v_finish_ms WHERE q.id = p_queue_id;
  UPDATE "millrace"."messages" m
    SET start_by = CASE WHEN v_start_ms IS NOT NULL THEN m.start_by END,
        finish_by = CASE WHEN v_finish_ms IS NOT NULL THEN m.finish_by END
    WHERE m.id = ANY (ARRAY(
      SELECT l.id FROM "millrace"."messages" l
        WHERE coalesce(l.finish_by, l.start_by) IS NOT NULL AND l.queue_id = p_queue_id
          AND (v_start_ms IS NULL AND l.start_by IS NOT NULL OR v_finish_ms IS NULL AND l.finish_by IS NOT NULL)
        FOR UPDATE SKIP LOCKED));
  IF v_was.start_within_ms IS NULL AND v_start_ms IS NOT NULL THEN
    -- a run no longer says when its delay has ended, so they count from now on
    UPDATE "millrace"."messages" m SET start_by = greatest(m.due_at, clock_timestamp()) + v_start_ms * interval '1 ms'
      WHERE m.id = ANY (ARRAY(
        SELECT l.id FROM "millrace"."messages" l
          WHERE l.queue_id = p_queue_id AND (l.state = 'ready' OR l.state = 'delayed' OR l.state = 'blocked')
            AND NOT "millrace"."has_started"(l.attempts, l.lapses, l.last_error, l.headers) AND l.finish_by IS NULL
            AND l.headers ->> 'millrace-failed-run' IS NULL
          FOR UPDATE SKIP LOCKED));
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/declare_job.sql
-- Stores a job: the limits of its queue, its schedule and its triggers. It never changes whether they are paused. A job that
-- was retired less than a day ago continues where it was, so that a rollback loses no runs.
--
-- @param p_cron_at when its cron is due next
-- @param p_since a new trigger gets the events from this time on
CREATE OR REPLACE FUNCTION "millrace"."declare_job"(
  p_deployment_id integer,
  p_job jsonb,
  p_cron_at timestamptz,
  p_since timestamptz
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_name text := p_job ->> 'name';
  v_id integer := "millrace"."ensure_queue"(v_name);
  v_recently timestamptz := clock_timestamp() - interval '24 hours';
  v_was record;
  v_on record;
  v_stream_ids integer[] := '{}';
BEGIN
  SELECT j.declaration, CASE WHEN j.retired_at > v_recently THEN j.cron_at END AS cron_at INTO v_was
    FROM "millrace"."jobs" j WHERE j.queue_id = v_id;
  INSERT INTO "millrace"."jobs" (queue_id, deployment_id, declaration) VALUES (v_id, p_deployment_id, p_job)
    ON CONFLICT (queue_id) DO UPDATE SET deployment_id = p_deployment_id, declaration = p_job, retired_at = NULL, cron_at = NULL;
  PERFORM "millrace"."declare_queue"(v_id, p_job -> 'limits', v_was.declaration -> 'limits');
  PERFORM "millrace"."declare_deadlines"(v_id, p_job);
  -- the first runs may have been sent before this
  INSERT INTO "millrace"."runs" (id, queue_id, dedupe_key)
    SELECT k.message_id, v_id, k.key FROM "millrace"."dedupe_keys" k
      WHERE v_was.declaration IS NULL AND k.queue_id = v_id AND NOT starts_with(k.key, E'\n')
        AND (SELECT m.state FROM "millrace"."messages" m WHERE m.id = k.message_id) <> 'done'
    ON CONFLICT (id) DO NOTHING;
  UPDATE "millrace"."queues" q SET is_job = true, has_failure_hook = (p_job ->> 'hasFailureHook')::boolean IS TRUE WHERE q.id = v_id;

  PERFORM "millrace"."hold_schedules"(v_name, false);
  IF p_cron_at IS NOT NULL THEN
    INSERT INTO "millrace"."schedules" AS s (name, target_kind, target, cron, time_zone, catch_up, data, next_at)
      VALUES (v_name, 'queue', v_name, p_job #>> '{schedule,cron}', p_job #>> '{schedule,timeZone}',
        p_job #>> '{schedule,catchUp}', 'null', p_cron_at)
      ON CONFLICT (name) DO UPDATE
        SET cron = excluded.cron, time_zone = excluded.time_zone, every_ms = NULL, catch_up = excluded.catch_up,
            next_at = coalesce(CASE WHEN (s.cron, s.time_zone) = (excluded.cron, excluded.time_zone)
              THEN coalesce(s.next_at, v_was.cron_at) END, p_cron_at),
            revision = gen_random_uuid(), failures = 0, last_error = NULL, retry_at = NULL, updated_at = clock_timestamp();
  ELSIF v_was.declaration -> 'schedule' <> 'null' THEN
    UPDATE "millrace"."schedules" s SET next_at = NULL, revision = gen_random_uuid() WHERE s.name = v_name;
  END IF;

  FOR v_on IN
    SELECT r.*, "millrace"."ensure_stream"(r.stream) AS id
      FROM jsonb_to_recordset(p_job -> 'on') AS r (stream text, exact text[], patterns text[])
  LOOP
    v_stream_ids := v_stream_ids || v_on.id;
    DELETE FROM "millrace"."job_triggers" t WHERE t.stream_id = v_on.id AND t.queue_id = v_id AND t.retired_at <= v_recently;
    UPDATE "millrace"."job_triggers" t SET types = v_on.exact, type_patterns = v_on.patterns, retired_at = NULL
      WHERE t.stream_id = v_on.id AND t.queue_id = v_id;
    CONTINUE WHEN FOUND;
    INSERT INTO "millrace"."job_triggers" (stream_id, queue_id, types, type_patterns, "offset")
      VALUES (v_on.id, v_id, v_on.exact, v_on.patterns, "millrace"."trigger_start"(p_deployment_id, v_on.id, p_since));
  END LOOP;
  UPDATE "millrace"."job_triggers" t SET retired_at = clock_timestamp()
    WHERE t.queue_id = v_id AND t.stream_id <> ALL (v_stream_ids) AND t.retired_at IS NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/next_deadline.sql
-- Returns the first deadline of any run; null: none has one.
CREATE OR REPLACE FUNCTION "millrace"."next_deadline"() RETURNS timestamptz
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN (
    SELECT coalesce(m.finish_by, m.start_by) FROM "millrace"."messages" m WHERE coalesce(m.finish_by, m.start_by) IS NOT NULL
      ORDER BY coalesce(m.finish_by, m.start_by) LIMIT 1);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/cancel_overdue.sql
-- Cancels runs of all jobs that are past their deadline (R16), and says when to call it again; null: no run has a deadline.
-- It doesn't depend on claims, because a job may be paused, or all its workers busy. It never waits for a lock.
CREATE OR REPLACE FUNCTION "millrace"."cancel_overdue"(OUT o_cancelled integer, OUT o_next_at timestamptz)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
BEGIN
  o_cancelled := 0;
  o_next_at := "millrace"."next_deadline"();
  IF o_next_at <= v_now THEN
    o_cancelled := "millrace"."cancel_late"(ARRAY(
      SELECT m.id FROM "millrace"."messages" m WHERE coalesce(m.finish_by, m.start_by) BETWEEN o_next_at AND v_now
        ORDER BY coalesce(m.finish_by, m.start_by) LIMIT 500), false);
    o_next_at := "millrace"."next_deadline"();
  END IF;
  -- another transaction has it, and may end without a wake (N6)
  IF o_next_at <= v_now AND o_cancelled = 0 THEN
    o_next_at := clock_timestamp() + interval '1 second';
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/cancel_run.sql
-- What earlier releases call to cancel a run. Returns false if it has already ended.
CREATE OR REPLACE FUNCTION "millrace"."cancel_run"(p_id bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN "millrace"."cancel_runs"(ARRAY[p_id], NULL, false) <> '{}';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/check_deadline.sql
-- For the worker of a run whose time seems to be up: cancels it, if the database's clock agrees (R16). Returns the milliseconds
-- that are left; 0: the run has ended; null: it has no deadline.
CREATE OR REPLACE FUNCTION "millrace"."check_deadline"(p_id bigint) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_finish_by timestamptz;
BEGIN
  PERFORM "millrace"."cancel_late"(ARRAY[p_id], true);
  SELECT m.finish_by INTO v_finish_by FROM "millrace"."messages" m WHERE m.id = p_id;
  RETURN CASE WHEN NOT FOUND THEN 0
    WHEN v_finish_by IS NOT NULL THEN greatest(1, ceil(extract(epoch FROM v_finish_by - clock_timestamp()) * 1000)) END;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/erase_runs.sql
-- Cancels and deletes up to p_limit runs of a tenant (R9), and its schedules. Returns whether any runs are left, including
-- those that the others have started meanwhile.
CREATE OR REPLACE FUNCTION "millrace"."erase_runs"(p_tenant text, p_limit integer) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_ids bigint[];
  v_run record;
BEGIN
  -- first, to wait for one that is firing
  DELETE FROM "millrace"."schedules" s WHERE s.tenant = p_tenant;
  FOR v_run IN
    SELECT r.id, r.queue_id, r.dedupe_key FROM "millrace"."runs" r WHERE r.tenant BETWEEN p_tenant AND p_tenant
      ORDER BY r.tenant DESC, r.id DESC LIMIT p_limit
  LOOP
    DELETE FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_run.queue_id AND k.key = v_run.dedupe_key AND k.message_id = v_run.id;
    v_ids := v_ids || v_run.id;
  END LOOP;
  PERFORM "millrace"."cancel_runs"(v_ids, NULL, false) WHERE v_ids IS NOT NULL;
  -- a queue that is no job may have kept them
  DELETE FROM "millrace"."messages" m WHERE m.id = ANY (v_ids) AND m.state || '' = 'done';
  PERFORM "millrace"."remove_runs"(v_ids);
  -- with the lock of pass_turn, so that no claim waits for these rows
  PERFORM pg_advisory_xact_lock("millrace"."key_lock"(t.queue_id, E'\nturns')) FROM "millrace"."queue_turns" t WHERE t.tenant = p_tenant;
  DELETE FROM "millrace"."queue_turns" t WHERE t.tenant = p_tenant;
  RETURN EXISTS (SELECT FROM "millrace"."runs" r WHERE r.tenant = p_tenant);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/find_work.sql
-- Everything that a drain needs to go on, in one statement: it claims webhooks with their first events, lists the queues
-- that have something for their targets or its jobs, and says what is left and when more is due.
-- src/drains/find-work.ts describes the request and the results. They are JSON, so that deployments of different versions
-- can call the same function.
--
-- A drain only gets work while it holds one of `maxDrains` slots. It gives its slot back with the call that finds nothing
-- more to do. With `countsConnections`, it only gets a slot if Postgres has four free connections for each drain, which is
-- the most that one opens. So the app keeps some even if all drains open theirs at once. One drain may always work, and
-- a cron run beside it, which has more time than some.
CREATE OR REPLACE FUNCTION "millrace"."find_work"(p_request json, OUT o_facts text, OUT o_webhooks text, OUT o_pages text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_sort = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_ask record;
  v_owner record;
  v_filled record;
  v_claim record;
  v_slot integer;
  v_most integer;
  v_highest integer;
  v_keeps boolean;
  v_targets json;
  v_targets_due boolean;
  v_now timestamptz;
  v_commit text := current_setting('synchronous_commit');
  v_state text;
  v_routed record;
  v_job_queues jsonb := '[]';
  v_job_facts jsonb;
  v_deadline timestamptz;
BEGIN
  SELECT * INTO v_ask FROM json_to_record(p_request) AS r (
    environment text, "keyIds" text[], "streamIds" integer[], drain uuid, "maxDrains" integer, busy boolean,
    "cronTimeoutMs" integer, token uuid, "leaseMs" integer, "limit" integer, "timeoutMs" integer, "pageEvents" integer,
    "tenantEvents" integer, "pageBytes" integer, "webhookIds" text[], "readyCount" integer, deployment jsonb,
    "countsConnections" boolean);
  SELECT i.id AS "installationId", i.environment,
      "millrace"."belongs_to_environment"(i.environment, i.database_identity, v_ask.environment) AS ours
    INTO v_owner FROM "millrace"."installation" i;
  IF v_owner.ours IS NOT TRUE THEN
    o_facts := CASE WHEN FOUND THEN to_json(v_owner) END;
    RETURN;
  END IF;
  IF v_ask.deployment IS NOT NULL THEN
    v_state := "millrace"."note_deployment"(v_ask.deployment ->> 'hash');
  END IF;
  SELECT * INTO v_routed FROM "millrace"."route_to_jobs"();
  v_deadline := ("millrace"."cancel_overdue"()).o_next_at;
  -- if Postgres crashes and forgets this call, the next one finds the same work
  PERFORM set_config('synchronous_commit', 'off', true);

  IF NOT EXISTS (SELECT FROM "millrace"."drain_slots" d WHERE d.slot = v_ask."maxDrains") THEN
    INSERT INTO "millrace"."drain_slots" (slot) SELECT generate_series(0, v_ask."maxDrains") ON CONFLICT DO NOTHING;
  END IF;
  IF v_ask."cronTimeoutMs" IS NOT NULL THEN
    UPDATE "millrace"."drain_slots" d SET until = now() + interval '150 seconds', timeout_ms = v_ask."cronTimeoutMs"
      WHERE d.slot = (SELECT c.slot FROM "millrace"."drain_slots" c WHERE c.slot = 0 FOR UPDATE SKIP LOCKED);
  END IF;
  v_most := v_ask."maxDrains";
  IF v_ask."countsConnections" THEN
    v_most := greatest(1, least(v_most, "millrace"."free_connections"() / 4));
  END IF;
  IF v_most < v_ask."maxDrains" THEN
    -- The count lacks the drains that take a slot right now, so the slot's number is limited too. The spare number is for
    -- a cron run, or in case a drain that is about to leave has locked the only other one.
    SELECT CASE WHEN count(*) < v_most + (v_ask."cronTimeoutMs" IS NOT NULL)::integer THEN v_most + 1 ELSE 0 END INTO v_highest
      FROM "millrace"."drain_slots" d WHERE d.slot > 0 AND d.until > now() AND d.drain <> v_ask.drain;
  END IF;
  SELECT d.slot INTO v_slot FROM "millrace"."drain_slots" d
    WHERE d.slot BETWEEN 1 AND v_ask."maxDrains" AND (d.drain = v_ask.drain OR d.until IS NULL OR d.until <= now())
      AND (d.drain = v_ask.drain OR v_highest IS NULL OR d.slot <= v_highest)
    ORDER BY d.drain IS DISTINCT FROM v_ask.drain, d.slot LIMIT 1 FOR UPDATE SKIP LOCKED;

  SELECT * INTO v_filled FROM "millrace"."fill_backlog"(v_ask."streamIds",
    CASE WHEN v_ask."cronTimeoutMs" IS NULL THEN interval '36 hours' ELSE interval '1 hour' END);
  v_now := clock_timestamp();
  SELECT * INTO v_claim FROM "millrace"."claim_backlog"(
    v_ask.token, v_ask."leaseMs", CASE WHEN v_slot IS NULL THEN 0 ELSE v_ask."limit" END, v_ask."timeoutMs", v_ask."keyIds");
  IF v_claim.o_ids <> '{}' THEN
    o_webhooks := "millrace"."describe_webhooks"(v_claim.o_ids, '{}', v_claim.o_heads);
    o_pages := "millrace"."first_pages"(v_claim.o_ids, least(v_ask."pageEvents", (
        SELECT v_ask."tenantEvents" / nullif(count(w.tenant), 0) FROM "millrace"."webhooks" w WHERE w.id = ANY (v_claim.o_ids)
      ))::integer, v_ask."pageBytes");
  END IF;

  SELECT coalesce(json_agg(json_build_object('id', q.id, 'name', q.name, 'url', q.target_url,
        'timeoutMs', q.target_timeout_ms, 'secret', q.target_secret, 'auth', q.target_auth, 'version', q.target_version,
        'concurrency', q.concurrency, 'ready', t.o_ready,
        'dueInMs', ceil(extract(epoch FROM t.o_due_at - clock_timestamp()) * 1000)) ORDER BY t.turn), '[]'),
      coalesce(bool_or(t.o_due_at <= clock_timestamp() AND q.target_timeout_ms <= v_ask."timeoutMs"), false)
    INTO v_targets, v_targets_due
    FROM (
      -- queues take turns, however old their backlogs are
      SELECT t.*, greatest(t.o_due_at, (SELECT q.claimed_at FROM "millrace"."queues" q WHERE q.id = t.o_queue_id)) AS turn
        FROM "millrace"."waiting_queues"(v_ask."readyCount", false) t ORDER BY turn LIMIT 256
    ) t
    CROSS JOIN LATERAL (SELECT * FROM "millrace"."queues" q WHERE q.id = t.o_queue_id OFFSET 0) q;

  IF v_ask.deployment IS NOT NULL THEN
    SELECT j.o_queues, j.o_facts || jsonb_build_object('state', v_state) INTO v_job_queues, v_job_facts
      FROM "millrace"."find_jobs"(v_ask.deployment, v_ask."readyCount") j;
    v_targets_due := v_targets_due OR (v_ask."timeoutMs" > 0 AND v_job_queues @? '$[*] ? (@.dueInMs <= 0)');
  END IF;
  -- if this call were forgotten, an event would get a second run, with another id (J3)
  IF v_routed.o_routed > 0 THEN
    PERFORM set_config('synchronous_commit', v_commit, true);
  END IF;

  v_keeps := v_slot IS NOT NULL AND (v_ask.busy OR v_claim.o_ids <> '{}' OR v_targets_due);
  UPDATE "millrace"."drain_slots" d
    SET drain = CASE WHEN v_keeps THEN v_ask.drain END,
        until = CASE WHEN v_keeps THEN now() + v_ask."leaseMs" * interval '1 millisecond' END
    WHERE d.slot = v_slot AND (v_keeps OR d.drain IS NOT NULL);

  o_facts := to_jsonb(v_owner) || jsonb_build_object(
    'admitted', v_slot IS NOT NULL, 'holdsSlot', v_keeps, 'targets', v_targets::jsonb || v_job_queues, 'jobs', v_job_facts,
    'waiting', v_claim.o_waiting, 'unreadable', v_claim.o_unreadable,
    'more', v_filled.o_more OR v_claim.o_more OR v_routed.o_more OR v_state IS NOT DISTINCT FROM 'displaced',
    'held', v_filled.o_held OR v_claim.o_held OR v_routed.o_held,
    'maxDrains', v_most, 'backendId', pg_backend_pid(),
    'drains', (SELECT count(*) FROM "millrace"."drain_slots" d WHERE d.slot > 0 AND d.until > now()),
    'cronTimeoutMs', (SELECT d.timeout_ms FROM "millrace"."drain_slots" d WHERE d.slot = 0 AND d.until > now()),
    'heads', (
      SELECT coalesce(json_agg(json_build_array(w.id, a.o_last)), '[]') FROM "millrace"."webhooks" w
        CROSS JOIN LATERAL "millrace"."events_after"(w.stream_id, w.tenant, w."offset") a
        WHERE w.id = ANY (v_ask."webhookIds") AND a.o_last IS NOT NULL),
    'nextDueInMs', ceil(1000 * extract(epoch FROM least(
      (SELECT w.due_at FROM "millrace"."webhooks" w WHERE w.state = 'active' AND NOT w.suspended AND w.due_at > v_now
        ORDER BY w.due_at LIMIT 1),
      v_deadline,
      (SELECT min(l.ends_at) FROM "millrace"."webhook_leases" l WHERE l.ends_at > now()),
      -- Erasures only continue when a drain starts, so they are always left to a later one.
      (SELECT v_now + interval '1 minute' FROM "millrace"."tenants" t WHERE t.erasing_since IS NOT NULL
        ORDER BY t.erasing_since LIMIT 1),
      (SELECT greatest(e.due_at, v_now + interval '1 minute') FROM "millrace"."erased_events" e ORDER BY e.due_at LIMIT 1)
    ) - clock_timestamp())));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/unfinished_runs.sql
-- Returns the runs of a job that haven't ended, and have this key, this tenant, or both (R14). Null stands for any, but with
-- two nulls it returns none. With a key, the tenant '' stands for runs without one. It reads no run that has ended.
CREATE OR REPLACE FUNCTION "millrace"."unfinished_runs"(p_queue_id integer, p_key text, p_tenant text) RETURNS SETOF bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  IF p_key IS NOT NULL THEN
    -- the order selects the index, as in head_of_key
    RETURN QUERY
      SELECT m.id FROM "millrace"."messages" m
        WHERE m.queue_id = p_queue_id AND m.key BETWEEN p_key AND p_key AND m.state <> 'done'
          AND (p_tenant IS NULL OR m.tenant = p_tenant)
        ORDER BY m.key, m.id;
  ELSE
    RETURN QUERY
      SELECT r.id FROM "millrace"."runs" r
        WHERE r.queue_id BETWEEN p_queue_id AND p_queue_id AND r.tenant = p_tenant AND r.state IS NULL
        ORDER BY r.queue_id, r.id;
  END IF;
END
$$;
