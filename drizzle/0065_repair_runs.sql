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
          ended_at = NULL, due_at = CASE WHEN s.state <> 'pending' THEN s.due_at END
      WHERE s.ctid = v_step.row;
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
