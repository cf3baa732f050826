-- Compatible with processes that know 0000_baseline.
CREATE TABLE "millrace"."runs" (
	"id" bigint PRIMARY KEY NOT NULL,
	"started_at" timestamp with time zone,
	"ended_at" timestamp with time zone,
	"hook_of" bigint,
	"queue_id" integer NOT NULL,
	"state" text,
	"parked" boolean,
	"tenant" text,
	"dedupe_key" text,
	"progress" json,
	"result" json,
	"error" text,
	"sent_at" timestamp with time zone,
	"attempts" integer,
	"type" text,
	"key" text,
	"data" json
);
--> statement-breakpoint
CREATE TABLE "millrace"."steps" (
	"run_id" bigint NOT NULL,
	"started_at" timestamp with time zone NOT NULL,
	"ended_at" timestamp with time zone,
	"due_at" timestamp with time zone,
	"child_id" bigint,
	"position" integer,
	"seen" integer,
	"attempts" integer NOT NULL,
	"bytes" integer NOT NULL,
	"name" text NOT NULL,
	"kind" text NOT NULL,
	"state" text NOT NULL,
	"result" json,
	"error" text,
	CONSTRAINT "steps_run_id_name_kind_pk" PRIMARY KEY("run_id","name","kind")
);
--> statement-breakpoint
ALTER TABLE "millrace"."queues" ADD COLUMN "is_job" boolean DEFAULT false NOT NULL;
--> statement-breakpoint
ALTER TABLE "millrace"."queues" ADD COLUMN "has_failure_hook" boolean DEFAULT false NOT NULL;
--> statement-breakpoint
ALTER TABLE "millrace"."tenants" ADD COLUMN "erases_runs" boolean;
--> statement-breakpoint
CREATE INDEX "runs_ended" ON "millrace"."runs" USING btree ("queue_id","state","ended_at","id") WHERE "millrace"."runs"."ended_at" is not null;
--> statement-breakpoint
CREATE INDEX "runs_key" ON "millrace"."runs" USING btree ("queue_id","key","id") WHERE "millrace"."runs"."key" is not null;
--> statement-breakpoint
CREATE INDEX "runs_dedupe_key" ON "millrace"."runs" USING btree ("queue_id","dedupe_key","id") WHERE "millrace"."runs"."dedupe_key" is not null;
--> statement-breakpoint
CREATE INDEX "runs_tenant" ON "millrace"."runs" USING btree ("tenant","id") WHERE "millrace"."runs"."tenant" is not null;
--> statement-breakpoint
CREATE UNIQUE INDEX "steps_ended" ON "millrace"."steps" USING btree ("run_id","position") WHERE "millrace"."steps"."position" is not null;
--> statement-breakpoint
CREATE INDEX "steps_open" ON "millrace"."steps" USING btree ("run_id","due_at") WHERE "millrace"."steps"."position" is null;
--> statement-breakpoint
CREATE INDEX "steps_child" ON "millrace"."steps" USING btree ("child_id") WHERE "millrace"."steps"."child_id" is not null;
--> statement-breakpoint
-- From drizzle/functions/lock_run.sql
-- Locks the message of a run, for somebody other than its worker. Returns whether there is one. It renews the lease,
-- because extend_messages skips a locked row.
CREATE OR REPLACE FUNCTION "millrace"."lock_run"(p_id bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_state text;
BEGIN
  SELECT m.state INTO v_state FROM "millrace"."messages" m WHERE m.id = p_id FOR UPDATE;
  IF v_state = 'leased' THEN
    UPDATE "millrace"."messages" m SET due_at = greatest(m.due_at, clock_timestamp() + m.lease_ms * interval '1 ms')
      WHERE m.id = p_id;
  END IF;
  RETURN (v_state <> 'done') IS TRUE;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/last_step.sql
-- Returns the position of the step of a run that ended last; 0: none has.
CREATE OR REPLACE FUNCTION "millrace"."last_step"(p_id bigint) RETURNS TABLE (o_position integer)
LANGUAGE sql STABLE AS $$
  SELECT coalesce((
    SELECT s.position FROM "millrace"."steps" s WHERE s.run_id OPERATOR(pg_catalog.=) p_id AND s.position IS NOT NULL
      ORDER BY s.position DESC LIMIT 1), 0)
$$;
--> statement-breakpoint
-- From drizzle/functions/end_waits.sql
-- Ends the sleeps and timeouts of a run that are due, in the order of their times. Call it before another step of the run
-- ends, so that positions follow the database's clock even if no worker was there.
CREATE OR REPLACE FUNCTION "millrace"."end_waits"(p_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_row tid;
BEGIN
  FOR v_row IN
    SELECT s.ctid FROM "millrace"."steps" s
      WHERE s.run_id = p_id AND s.position IS NULL AND s.due_at <= v_now AND s.state = 'waiting' ORDER BY s.due_at
  LOOP
    UPDATE "millrace"."steps" s
      SET state = CASE s.kind WHEN 'sleep' THEN 'succeeded' ELSE 'timedOut' END, ended_at = greatest(s.due_at, s.started_at),
          position = (SELECT l.o_position + 1 FROM "millrace"."last_step"(p_id) l)
      WHERE s.ctid = v_row;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/answer_step.sql
-- Ends the wait for a signal or a call, or keeps the answer for when the run gets there. Returns false if that step has
-- already ended. The caller has locked the run. save_steps parks it under the same lock, and only if its worker knows of
-- every step that has ended, so no wake is lost (R3).
CREATE OR REPLACE FUNCTION "millrace"."answer_step"(p_id bigint, p_name text, p_kind text, p_result json, p_error text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_awaited boolean;
  v_queue_id integer;
BEGIN
  PERFORM "millrace"."end_waits"(p_id);
  INSERT INTO "millrace"."steps" AS s (run_id, name, kind, state, position, attempts, started_at, ended_at, bytes, result, error)
    SELECT p_id, p_name, p_kind, CASE WHEN p_error IS NULL THEN 'succeeded' ELSE 'failed' END, l.o_position + 1, 0,
        v_now, v_now, coalesce(octet_length(p_result::text), 0), p_result, p_error
      FROM "millrace"."last_step"(p_id) l
    ON CONFLICT (run_id, name, kind) DO UPDATE
      SET state = excluded.state, position = excluded.position, ended_at = v_now, bytes = excluded.bytes,
          result = excluded.result, error = coalesce(p_error, s.error)
      WHERE s.position IS NULL
    RETURNING s.seen IS NOT NULL INTO v_awaited;
  IF v_awaited AND (SELECT r.parked FROM "millrace"."runs" r WHERE r.id = p_id) THEN
    UPDATE "millrace"."messages" m SET state = 'ready', due_at = NULL WHERE m.id = p_id AND m.state || '' = 'delayed'
      RETURNING m.queue_id INTO v_queue_id;
    IF FOUND THEN
      PERFORM "millrace"."wake_queue"(v_queue_id);
    END IF;
  END IF;
  RETURN v_awaited IS NOT NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/answer_callers.sql
-- Passes the outcomes of runs that have ended to the steps that called them (R4).
CREATE OR REPLACE FUNCTION "millrace"."answer_callers"(p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_call record;
BEGIN
  FOR v_call IN
    SELECT * FROM (SELECT s.run_id, s.name, s.child_id, s.state FROM "millrace"."steps" s WHERE s.child_id = ANY (p_ids) OFFSET 0) s
      WHERE s.state = 'waiting' ORDER BY s.run_id
  LOOP
    -- a caller that has failed needs the answer if it is retried, and that may be happening just now
    IF NOT "millrace"."lock_run"(v_call.run_id) THEN
      PERFORM FROM "millrace"."dead_letters" d WHERE d.id = v_call.run_id FOR UPDATE;
      CONTINUE WHEN NOT FOUND AND NOT "millrace"."lock_run"(v_call.run_id);
    END IF;
    PERFORM "millrace"."answer_step"(v_call.run_id, v_call.name, 'call', r.result,
        CASE r.state WHEN 'failed' THEN r.error WHEN 'cancelled' THEN format('run %s was cancelled', r.id) END)
      FROM "millrace"."runs" r WHERE r.id = v_call.child_id;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/end_runs.sql
-- Moves the messages of a job to its history, as `succeeded` or `cancelled`, if their lease is the given one. Waiting messages
-- are cancelled without one. Returns the positions (from 1) of those that were moved.
CREATE OR REPLACE FUNCTION "millrace"."end_runs"(
  p_queue_id integer,
  p_state text,
  p_ids bigint[],
  p_leases uuid[],
  p_results text[],
  p_durations_ms bigint[]
)
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_nestloop = off SET enable_mergejoin = off
SET enable_hashjoin = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_positions bigint[];
  v_ids bigint[];
  v_keys text[];
  v_counted boolean;
BEGIN
  WITH gone AS (
    DELETE FROM "millrace"."messages" m
      USING unnest(p_ids, p_leases, p_results, p_durations_ms) WITH ORDINALITY AS g (id, lease, result, ms, position)
      WHERE m.id = ANY (p_ids) AND m.id = g.id AND m.queue_id = p_queue_id
        AND (m.lease_token = g.lease OR p_state = 'cancelled' AND m.state || '' IN ('ready', 'delayed', 'blocked'))
      RETURNING m.id, m.sent_at, m.attempts, m.type, m.key, m.data, m.counted, g.result, g.ms, g.position
  ), kept AS (
    INSERT INTO "millrace"."runs" AS r (id, queue_id, state, started_at, ended_at, result, sent_at, attempts, type, key, data)
      SELECT g.id, p_queue_id, p_state, v_now - g.ms * interval '1 ms', v_now, g.result::json,
          g.sent_at, g.attempts, g.type, g.key, g.data
        FROM gone g
      ON CONFLICT (id) DO UPDATE
        SET state = p_state, started_at = coalesce(r.started_at, excluded.started_at), ended_at = v_now,
            result = excluded.result, sent_at = excluded.sent_at, attempts = excluded.attempts, type = excluded.type,
            key = excluded.key, data = excluded.data
  )
  SELECT array_agg(g.position), array_agg(g.id), array_agg(g.key) FILTER (WHERE g.key IS NOT NULL), bool_or(g.counted)
    INTO v_positions, v_ids, v_keys, v_counted FROM gone g;
  IF EXISTS (SELECT FROM "millrace"."steps" s WHERE s.child_id = ANY (v_ids)) THEN
    PERFORM "millrace"."answer_callers"(v_ids);
  END IF;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."release_keys"(p_queue_id, v_keys);
  END IF;
  -- as in ack_messages
  IF v_counted AND current_setting('millrace.claims_next', true) IS DISTINCT FROM 'on'
    AND "millrace"."ready_messages"(p_queue_id, NULL, 1) <> '{}' THEN
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
  RETURN coalesce(v_positions, '{}');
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
  SELECT q.id, coalesce(q.key_concurrency, 1) = 1 INTO v_queue_id, v_ordered FROM "millrace"."queues" q WHERE q.name = p_queue;
  IF p_claims_next AND v_ordered THEN
    PERFORM set_config('millrace.claims_next', 'on', true);
  END IF;
  v_positions := "millrace"."end_runs"(v_queue_id, 'succeeded', p_ids, p_leases, p_results, p_durations_ms);
  RETURN CASE WHEN cardinality(v_positions) = cardinality(p_ids) THEN '{0}' ELSE v_positions END;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/ack_messages.sql
-- Marks messages as done: deletes them, or keeps them if the queue has a retention for finished messages.
--
-- All functions that settle messages (ack, retry, return, extend, fail) take the lease of each message (Q1). They
-- return the positions (from 1) of the messages whose lease was still valid, and don't change the others. A lease
-- ends when the message is settled, or when somebody claims or sweeps it after its time. Until then it stays valid,
-- so work that is done a moment late still counts.
--
-- If all leases were valid, which is nearly always the case, this returns {0}. Writing and reading a thousand
-- positions took the caller as long as the rest of the result.
--
-- None of these functions checks the state: a message has a token if and only if it is `leased` (a check
-- constraint). With the state in the query, the planner would use the partial index of all leased or delayed
-- messages. They read the messages by id, and match the leases with a hash join: in a nested loop, Postgres would read the
-- whole table if the statistics say that it is empty.
CREATE OR REPLACE FUNCTION "millrace"."ack_messages"(p_queue text, p_ids bigint[], p_leases uuid[]) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_nestloop = off SET enable_mergejoin = off
SET enable_hashjoin = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_queue_id integer;
  v_retain_ms bigint;
  v_positions bigint[];
  v_keys text[];
  v_counted boolean;
  v_ids bigint[];
  v_is_job boolean;
BEGIN
  SELECT q.id, q.retain_finished_ms, q.concurrency IS NOT NULL, q.is_job INTO v_queue_id, v_retain_ms, v_counted, v_is_job
    FROM "millrace"."queues" q WHERE q.name = p_queue;
  IF v_is_job THEN
    RETURN CASE WHEN p_ids = '{}' THEN p_ids ELSE "millrace"."ack_runs"(p_queue, p_ids, p_leases, NULL, NULL, false) END;
  ELSIF v_retain_ms IS NULL AND p_leases[1] = ALL (p_leases) THEN
    -- usually they are from one claim, which needs no join
    WITH done AS (
      DELETE FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.queue_id = v_queue_id AND m.lease_token = p_leases[1]
        RETURNING m.id, m.key
    )
    SELECT array_agg(d.id), array_agg(d.key) FILTER (WHERE d.key IS NOT NULL) INTO v_ids, v_keys FROM done d;
    IF cardinality(v_ids) < cardinality(p_ids) THEN
      v_positions := ARRAY(SELECT array_position(p_ids, unnest(v_ids)));
    END IF;
  ELSIF v_retain_ms IS NULL THEN
    WITH done AS (
      DELETE FROM "millrace"."messages" m
        USING unnest(p_ids, p_leases) WITH ORDINALITY AS g (id, lease, position)
        WHERE m.id = ANY (p_ids) AND m.id = g.id AND m.queue_id = v_queue_id AND m.lease_token = g.lease
        RETURNING g.position, m.key
    )
    SELECT array_agg(d.position), array_agg(DISTINCT d.key) FILTER (WHERE d.key IS NOT NULL)
      INTO v_positions, v_keys FROM done d;
  ELSE
    WITH done AS (
      UPDATE "millrace"."messages" m
        SET state = 'done', lease_token = NULL, due_at = clock_timestamp() + v_retain_ms * interval '1 ms'
        FROM unnest(p_ids, p_leases) WITH ORDINALITY AS g (id, lease, position)
        WHERE m.id = ANY (p_ids) AND m.id = g.id AND m.queue_id = v_queue_id AND m.lease_token = g.lease
        RETURNING g.position, m.key
    )
    SELECT array_agg(d.position), array_agg(DISTINCT d.key) FILTER (WHERE d.key IS NOT NULL)
      INTO v_positions, v_keys FROM done d;
  END IF;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."release_keys"(v_queue_id, v_keys);
  END IF;
  -- others may be waiting for these places of the queue's concurrency; ack_and_lease decides after its claim
  IF v_counted AND current_setting('millrace.claims_next', true) IS DISTINCT FROM 'on'
    AND "millrace"."ready_messages"(v_queue_id, NULL, 1) <> '{}' THEN
    PERFORM "millrace"."wake_queue"(v_queue_id);
  END IF;
  IF cardinality(coalesce(v_ids, v_positions)) = cardinality(p_ids) THEN
    RETURN '{0}';
  END IF;
  RETURN coalesce(v_positions, '{}');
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
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."release_keys"(v_queue_id, v_keys);
  END IF;
  RETURN coalesce(v_cancelled, '{}');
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
BEGIN
  o_queue_id := "millrace"."ensure_queue"(p_queue);
  -- before the ids are taken: see move_front
  LOCK TABLE "millrace"."messages" IN ROW EXCLUSIVE MODE;
  v_ids := ARRAY(SELECT nextval(v_sequence) FROM generate_series(1, cardinality(p_data)));
  o_ids := v_ids;

  IF p_dedupe_keys IS NOT NULL THEN
    INSERT INTO "millrace"."dedupe_keys" AS k (queue_id, key, message_id, expires_at, until_done)
      SELECT o_queue_id, d.key, v_ids[d.position], v_now + d.window_ms * interval '1 ms', d.mode <> 'window'
        FROM "millrace"."first_of_dedupe_keys"(p_dedupe_keys, p_dedupe_windows_ms, p_dedupe_modes) d
      ON CONFLICT (queue_id, key) DO UPDATE
        SET message_id = excluded.message_id, expires_at = excluded.expires_at, until_done = excluded.until_done
        WHERE k.expires_at <= v_now AND NOT k.until_done;
    GET DIAGNOSTICS v_taken = ROW_COUNT;
    IF v_taken < (SELECT count(DISTINCT u.key) FROM unnest(p_dedupe_keys) AS u (key)) THEN
      PERFORM "millrace"."take_dedupe_keys"(o_queue_id, v_ids, p_dedupe_keys, p_dedupe_windows_ms, p_dedupe_modes);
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
  -- whoever settles the first one finds them. With a key_concurrency above 1, claims decide instead.
  IF p_keys IS NOT NULL AND NOT EXISTS (
    SELECT FROM "millrace"."queues" q WHERE q.id = o_queue_id AND q.key_concurrency > 1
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
  INSERT INTO "millrace"."messages" (id, due_at, queue_id, state, priority, attempts, max_attempts, lease_ms,
      backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, stamp)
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
        CASE WHEN w.due_at IS NOT NULL THEN v_ids[u.position] END
      FROM unnest(p_data, p_types, p_keys, p_headers, p_priorities, p_delays_ms, p_times, p_max_attempts,
        p_lease_ms, p_backoff_base_ms, p_backoff_max_ms, p_backoff_factors) WITH ORDINALITY
        AS u (data, type, key, headers, priority, delay_ms, at, max_attempts,
        lease_ms, backoff_base_ms, backoff_max_ms, backoff_factor, position)
      CROSS JOIN LATERAL (
        SELECT CASE WHEN d.at > v_now THEN d.at END AS due_at
          FROM (SELECT coalesce(u.at::timestamptz, v_now + u.delay_ms * interval '1 ms') AS at) d
      ) w
      WHERE o_ids[u.position] = v_ids[u.position];

  -- runs are found by their tenant and their dedupe key, which messages have no index for
  IF p_headers IS NULL AND p_dedupe_keys IS NULL THEN
    RETURN;
  END IF;
  v_is_job := (SELECT q.is_job FROM "millrace"."queues" q WHERE q.id = o_queue_id);
  IF v_is_job OR strpos(array_to_string(p_headers, ''), '"millrace-tenant"') > 0 THEN
    INSERT INTO "millrace"."runs" (id, queue_id, tenant, dedupe_key)
      SELECT u.id, o_queue_id, u.headers::json ->> 'millrace-tenant', u.dedupe_key
        FROM unnest(v_ids, o_ids, p_headers, p_dedupe_keys) AS u (drawn, id, headers, dedupe_key)
        WHERE u.drawn = u.id AND (v_is_job AND u.dedupe_key IS NOT NULL OR u.headers::json ->> 'millrace-tenant' IS NOT NULL);
  END IF;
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
    PERFORM "millrace"."wake_queue"(v_dead.queue_id);
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/bury_messages.sql
-- Moves messages to the dead letters, each with a reason, if their lease is still the given one. Returns the
-- positions (from 1) of those that were moved, and their keys, which the caller has to release.
CREATE OR REPLACE FUNCTION "millrace"."bury_messages"(
  p_queue_id integer,
  p_ids bigint[],
  p_leases uuid[],
  p_reasons text[],
  OUT o_positions bigint[],
  OUT o_keys text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_nestloop = off SET enable_mergejoin = off
SET enable_hashjoin = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_counted boolean;
  v_ids bigint[];
BEGIN
  WITH gone AS (
    DELETE FROM "millrace"."messages" m
      USING unnest(p_ids, p_leases, p_reasons) WITH ORDINALITY AS g (id, lease, reason, position)
      WHERE m.id = ANY (p_ids) AND m.id = g.id AND m.queue_id = p_queue_id AND m.lease_token = g.lease
      RETURNING m.*, g.reason, g.position
  ), buried AS (
    INSERT INTO "millrace"."dead_letters" (id, queue_id, priority, attempts, max_attempts, lease_ms,
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, died_at, reason)
      SELECT g.id, g.queue_id, g.priority, g.attempts, g.max_attempts, g.lease_ms,
          g.backoff_base_ms, g.backoff_max_ms, g.backoff_factor, g.sent_at, g.type, g.key, g.data, g.headers,
          clock_timestamp(),
          coalesce(g.reason, format('attempt %s of %s failed', g.attempts, g.max_attempts))
        FROM gone g
  )
  SELECT array_agg(g.position), array_agg(DISTINCT g.key) FILTER (WHERE g.key IS NOT NULL), bool_or(g.counted), array_agg(g.id)
    INTO o_positions, o_keys, v_counted, v_ids FROM gone g;
  IF v_ids IS NOT NULL THEN
    PERFORM "millrace"."fail_runs"(q.name, v_ids, q.has_failure_hook) FROM "millrace"."queues" q WHERE q.id = p_queue_id AND q.is_job;
  END IF;
  -- others may be waiting for these places of the queue's concurrency
  IF v_counted AND "millrace"."ready_messages"(p_queue_id, NULL, 1) <> '{}' THEN
    PERFORM "millrace"."wake_queue"(p_queue_id);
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
  -- the first runs may have been sent before this
  INSERT INTO "millrace"."runs" (id, queue_id, dedupe_key)
    SELECT k.message_id, v_id, k.key FROM "millrace"."dedupe_keys" k
      WHERE v_was.declaration IS NULL AND k.queue_id = v_id AND NOT starts_with(k.key, E'\n')
        AND (SELECT m.state FROM "millrace"."messages" m WHERE m.id = k.message_id) <> 'done'
    ON CONFLICT (id) DO NOTHING;
  UPDATE "millrace"."queues" q SET is_job = true, has_failure_hook = (p_job ->> 'hasFailureHook')::boolean IS TRUE WHERE q.id = v_id;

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
-- From drizzle/functions/begin_erasure.sql
-- Starts to erase a tenant, or finds that this has already started. From now on, nothing is sent to its webhooks,
-- its keys and sources are deleted, and it can't get new ones until it is erased. Events that are published after this stay.
-- Returns the webhooks that are currently being delivered to, at most 100.
CREATE OR REPLACE FUNCTION "millrace"."begin_erasure"(p_tenant text, p_left boolean DEFAULT false) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF p_left AND EXISTS (SELECT FROM "millrace"."placements" p WHERE p.tenant = p_tenant AND NOT p.away) THEN
    RAISE EXCEPTION 'the tenant has not left this database' USING ERRCODE = 'MR005';
  END IF;
  INSERT INTO "millrace"."tenants" (name) VALUES (p_tenant) ON CONFLICT DO NOTHING;
  UPDATE "millrace"."tenants" t
    SET erasing_since = clock_timestamp(), erase_through = "millrace"."last_offset"(), notices_through = 0
    WHERE t.name = p_tenant AND t.erasing_since IS NULL;
  -- runs stay in the home database when their tenant moves
  UPDATE "millrace"."tenants" t SET erases_runs = true WHERE t.name = p_tenant AND NOT p_left;
  UPDATE "millrace"."webhooks" w SET suspended = true WHERE w.tenant = p_tenant AND NOT w.suspended;
  -- if it has moved to another database, only delete what is left here, because its keys and sources are still in use
  DELETE FROM "millrace"."sources" s WHERE s.tenant = p_tenant AND NOT p_left;
  DELETE FROM "millrace"."api_keys" k WHERE k.tenant = p_tenant AND NOT p_left;
  IF FOUND THEN
    PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', 'k');
  END IF;
  PERFORM "millrace"."wake_webhook"(w.id) FROM "millrace"."webhooks" w
    WHERE w.tenant = p_tenant AND w.lease_until > clock_timestamp();
  -- if the caller doesn't finish, housekeeping continues within a minute
  PERFORM "millrace"."wake_stream"(s.id) FROM "millrace"."streams" s WHERE s.name = 'millrace.webhooks';
  RETURN ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.tenant = p_tenant AND w.lease_until > clock_timestamp() LIMIT 100);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/cancel_run.sql
-- Cancels a run, also one that is being processed: its worker can't save anything after this (R5). Returns false if it
-- has already ended.
CREATE OR REPLACE FUNCTION "millrace"."cancel_run"(p_id bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_run record;
BEGIN
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'runs are cancelled at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  LOOP
    SELECT m.queue_id, m.key, m.lease_token INTO v_run FROM "millrace"."messages" m WHERE m.id = p_id AND m.state || '' <> 'done';
    IF NOT FOUND THEN
      RETURN false;
    END IF;
    -- The lock of a key comes before the row of a waiting message, but after that of a leased one. If a claim gets in
    -- between, the exception gives the lock back.
    BEGIN
      IF v_run.key IS NOT NULL AND v_run.lease_token IS NULL THEN
        PERFORM "millrace"."lock_keys"(v_run.queue_id, ARRAY[v_run.key]);
      END IF;
      IF "millrace"."end_runs"(v_run.queue_id, 'cancelled', ARRAY[p_id], ARRAY[v_run.lease_token], NULL, NULL) = '{}' THEN
        RAISE no_data_found;
      END IF;
      RETURN true;
    EXCEPTION WHEN no_data_found THEN
      NULL;
    END;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/remove_runs.sql
-- Deletes runs that have ended, with their steps and dead letters. Returns how many. It skips those that are just being
-- retried.
CREATE OR REPLACE FUNCTION "millrace"."remove_runs"(p_ids bigint[]) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_dead bigint[] := ARRAY(SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (p_ids) ORDER BY d.id FOR UPDATE SKIP LOCKED);
  v_busy bigint[] := ARRAY(SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (p_ids) AND d.id <> ALL (v_dead) ORDER BY d.id);
  v_ids bigint[];
BEGIN
  v_ids := ARRAY(
    SELECT r.id FROM "millrace"."runs" r
      WHERE r.id = ANY (p_ids) AND r.id <> ALL (v_busy) AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = r.id) IS NULL
      FOR UPDATE SKIP LOCKED);
  DELETE FROM "millrace"."runs" r WHERE r.id = ANY (v_ids);
  DELETE FROM "millrace"."steps" s WHERE s.run_id = ANY (v_ids);
  IF v_dead <> '{}' THEN
    DELETE FROM "millrace"."dead_letters" d WHERE d.id = ANY (v_ids);
  END IF;
  RETURN cardinality(v_ids);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/erase_runs.sql
-- Cancels and deletes up to p_limit runs of a tenant (R9). Returns whether any are left, including those that the others
-- have started meanwhile.
CREATE OR REPLACE FUNCTION "millrace"."erase_runs"(p_tenant text, p_limit integer) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_ids bigint[];
  v_run record;
BEGIN
  -- the latest first, because a run that ends locks its caller after itself
  FOR v_run IN
    SELECT r.id, r.queue_id, r.dedupe_key FROM "millrace"."runs" r WHERE r.tenant BETWEEN p_tenant AND p_tenant
      ORDER BY r.tenant DESC, r.id DESC LIMIT p_limit
  LOOP
    DELETE FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_run.queue_id AND k.key = v_run.dedupe_key AND k.message_id = v_run.id;
    PERFORM "millrace"."cancel_run"(v_run.id);
    v_ids := v_ids || v_run.id;
  END LOOP;
  -- a queue that is no job may have kept them
  DELETE FROM "millrace"."messages" m WHERE m.id = ANY (v_ids) AND m.state || '' = 'done';
  PERFORM "millrace"."remove_runs"(v_ids);
  RETURN EXISTS (SELECT FROM "millrace"."runs" r WHERE r.tenant = p_tenant);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/erase_tenant.sql
-- One step of erasing a tenant. It deletes at most p_rows of each kind, so that it doesn't hold locks for long.
-- Call it until it returns that all is done. You can stop and repeat this at any time. It only finishes when all
-- transactions have ended that published before the erasure started; o_idle means that there is nothing else left
-- to do.
--
-- It runs with its owner's privileges, like append, because events can only be deleted by such functions.
CREATE OR REPLACE FUNCTION "millrace"."erase_tenant"(
  p_tenant text,
  p_rows integer,
  OUT o_events bigint,
  OUT o_webhooks bigint,
  OUT o_done boolean,
  OUT o_idle boolean
)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_custom_plan SET jit = off AS $$
DECLARE
  v_through bigint;
  v_notices bigint;
  v_own integer;
  v_horizon bigint;
  v_undecided boolean;
  v_rows bigint;
  v_more boolean := false;
  v_page record;
  v_erases_runs boolean;
BEGIN
  o_events := 0;
  o_webhooks := 0;
  o_done := false;
  o_idle := false;
  SELECT t.erase_through, t.notices_through, t.erases_runs INTO v_through, v_notices, v_erases_runs
    FROM "millrace"."tenants" t WHERE t.name = p_tenant AND t.erasing_since IS NOT NULL FOR UPDATE;
  IF NOT FOUND THEN
    o_done := true;
    RETURN;
  END IF;
  -- before the queries below, so that they see everything that is committed by now
  v_undecided := "millrace"."is_undecided"(v_through);

  -- its webhooks, but first their failed deliveries, because there can be many
  DELETE FROM "millrace"."deliveries" d USING (
      SELECT o.webhook_id, o."offset" FROM "millrace"."webhooks" w
        JOIN "millrace"."deliveries" o ON o.webhook_id = w.id WHERE w.tenant = p_tenant LIMIT p_rows) old
    WHERE d.webhook_id = old.webhook_id AND d."offset" = old."offset";
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_rows >= p_rows;
  DELETE FROM "millrace"."attempts" a WHERE a.id IN (
    SELECT o.id FROM "millrace"."webhooks" w
      JOIN "millrace"."attempts" o ON o.webhook_id = w.id WHERE w.tenant = p_tenant LIMIT p_rows);
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."successes" s USING (
      SELECT o.webhook_id, o.id FROM "millrace"."webhooks" w
        JOIN "millrace"."successes" o ON o.webhook_id = w.id WHERE w.tenant = p_tenant LIMIT p_rows) old
    WHERE s.webhook_id = old.webhook_id AND s.id = old.id;
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  IF NOT v_more THEN
    DELETE FROM "millrace"."webhooks" w WHERE w.id IN (
      SELECT o.id FROM "millrace"."webhooks" o WHERE o.tenant = p_tenant LIMIT p_rows);
    GET DIAGNOSTICS o_webhooks = ROW_COUNT;
    v_more := o_webhooks >= p_rows;
  END IF;

  IF v_erases_runs THEN
    v_more := "millrace"."erase_runs"(p_tenant, p_rows) OR v_more;
  END IF;
  DELETE FROM "millrace"."offsets" o WHERE o.tenant = p_tenant;
  DELETE FROM "millrace"."publish_keys" k USING (
      SELECT o.stream_id, o.key FROM "millrace"."publish_keys" o
        WHERE o.tenant = p_tenant AND o.offsets[1] <= v_through LIMIT p_rows) old
    WHERE k.stream_id = old.stream_id AND k.key = old.key;
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;

  -- Events that Millrace has published about the tenant's webhooks, and about deliveries of its events to other
  -- webhooks. They can only be found while the tenant's events exist.
  SELECT s.id INTO v_own FROM "millrace"."streams" s WHERE s.name = 'millrace.webhooks';
  SELECT h.o_horizon, h.o_horizon < h.o_last OR v_undecided INTO v_horizon, v_undecided FROM "millrace"."horizon"(v_own) h;
  SELECT max(n."offset") AS "offset", count(*) AS rows, array_agg(n."offset") FILTER (
      WHERE n.tenant = p_tenant OR (n.type = 'webhook.exhausted' AND EXISTS (
        SELECT FROM "millrace"."streams" s JOIN "millrace"."events" e ON e.stream_id = s.id
          WHERE s.name = n.data ->> 'stream' AND e."offset" = (n.data ->> 'offset')::bigint AND e.tenant = p_tenant))
    ) AS offsets INTO v_page
    FROM (
      SELECT e."offset", e.type, e.data, e.tenant FROM "millrace"."events" e
        WHERE e.stream_id = v_own AND e."offset" > v_notices AND e."offset" <= v_horizon
        ORDER BY e."offset" LIMIT p_rows) n;
  DELETE FROM "millrace"."events" e WHERE e.stream_id = v_own AND e."offset" = ANY (v_page.offsets);
  UPDATE "millrace"."tenants" t SET notices_through = v_page."offset"
    WHERE t.name = p_tenant AND v_page.rows > 0;
  IF v_page.rows >= p_rows THEN
    RETURN;
  END IF;

  FOR v_page IN
    SELECT p.stream_id, array_agg(p."offset") AS offsets FROM (
      SELECT e.stream_id, e."offset" FROM "millrace"."events" e
        WHERE e.tenant = p_tenant AND e."offset" <= v_through ORDER BY e.stream_id, e."offset" LIMIT p_rows) p
      GROUP BY p.stream_id
  LOOP
    IF "millrace"."forget_deliveries"(v_page.stream_id, v_page.offsets) THEN
      INSERT INTO "millrace"."erased_events" (stream_id, "offset", due_at)
        SELECT v_page.stream_id, o, clock_timestamp() + interval '2 minutes' FROM unnest(v_page.offsets) AS o
        ON CONFLICT DO NOTHING;
    END IF;
    DELETE FROM "millrace"."events" e
      WHERE e.stream_id = v_page.stream_id AND e."offset" = ANY (v_page.offsets);
    o_events := o_events + cardinality(v_page.offsets);
  END LOOP;

  IF v_more OR o_events >= p_rows THEN
    RETURN;
  END IF;
  o_idle := v_undecided;
  IF NOT v_undecided THEN
    DELETE FROM "millrace"."tenants" t WHERE t.name = p_tenant;
    o_done := true;
  END IF;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."erase_tenant"(text, integer) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/expired_runs.sql
-- Returns up to p_limit runs of a job that have ended longer ago than p_retain_ms; null: 7 days.
CREATE OR REPLACE FUNCTION "millrace"."expired_runs"(p_queue_id integer, p_retain_ms bigint, p_limit integer) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_before timestamptz := clock_timestamp() - coalesce(p_retain_ms, 604800000) * interval '1 ms';
BEGIN
  RETURN ARRAY(
    SELECT r.id FROM unnest('{succeeded,failed,cancelled}'::text[]) AS u (state)
      CROSS JOIN LATERAL (
        SELECT r.id FROM "millrace"."runs" r WHERE r.queue_id = p_queue_id AND r.state = u.state AND r.ended_at <= v_before
          ORDER BY r.ended_at LIMIT p_limit) r
      LIMIT p_limit);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/find_run.sql
-- Returns the id of a job's run: p_id, or that of the latest one with p_dedupe_key; null: there is none.
CREATE OR REPLACE FUNCTION "millrace"."find_run"(p_queue text, p_id bigint, p_dedupe_key text) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_queue_id integer := (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_queue);
  v_id bigint;
BEGIN
  -- dedupe_keys has the keys of runs that were sent before the job was declared, but forgets them after their window
  v_id := coalesce(p_id,
    (SELECT k.message_id FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_queue_id AND k.key = p_dedupe_key),
    (SELECT r.id FROM "millrace"."runs" r WHERE r.queue_id = v_queue_id AND r.dedupe_key BETWEEN p_dedupe_key AND p_dedupe_key
      ORDER BY r.dedupe_key DESC, r.id DESC LIMIT 1));
  RETURN CASE WHEN v_queue_id = coalesce(
    (SELECT m.queue_id FROM "millrace"."messages" m WHERE m.id = v_id),
    (SELECT r.queue_id FROM "millrace"."runs" r WHERE r.id = v_id)) THEN v_id END;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/park_run.sql
-- Ends the lease of a run until the first of the steps p_names is due, and gives its attempt back (R6). If none has a
-- time, the message is delayed without one. Returns its key, which the caller has to release.
CREATE OR REPLACE FUNCTION "millrace"."park_run"(p_id bigint, p_names text[]) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_due_at timestamptz;
  v_key text;
BEGIN
  SELECT s.due_at INTO v_due_at FROM "millrace"."steps" s
    WHERE s.run_id = p_id AND s.position IS NULL AND s.name = ANY (p_names) ORDER BY s.due_at LIMIT 1;
  UPDATE "millrace"."runs" r SET parked = true WHERE r.id = p_id;
  UPDATE "millrace"."messages" m SET state = 'delayed', due_at = v_due_at, lease_token = NULL, attempts = m.attempts - 1
    WHERE m.id = p_id RETURNING m.key INTO v_key;
  RETURN v_key;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/reopen_runs.sql
-- Lets runs whose dead letters were redriven continue at their failed steps (R7). A failure stays if the job's code has
-- started another step after it, because that step may have undone earlier ones.
CREATE OR REPLACE FUNCTION "millrace"."reopen_runs"(p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_step record;
  v_child record;
BEGIN
  UPDATE "millrace"."runs" r SET state = NULL, ended_at = NULL, error = NULL, key = NULL, data = NULL WHERE r.id = ANY (p_ids);
  FOR v_step IN
    SELECT s.* FROM (
      SELECT s.ctid AS row, s.child_id, s.state, s.position, max(s.seen) OVER (PARTITION BY s.run_id) AS seen
        FROM "millrace"."steps" s WHERE s.run_id = ANY (p_ids)) s
      WHERE s.state = 'failed' AND s.position > s.seen
  LOOP
    UPDATE "millrace"."steps" s
      SET state = CASE s.kind WHEN 'call' THEN 'waiting' ELSE 'pending' END, position = NULL, attempts = 0, ended_at = NULL
      WHERE s.ctid = v_step.row;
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
-- p_ids, or all if it is null.
CREATE OR REPLACE FUNCTION "millrace"."redrive_dead_letters"(p_queue text, p_ids bigint[], p_limit integer) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off AS $$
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
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, last_error, stamp)
      SELECT g.id, g.queue_id, 'ready', g.priority, 0, g.max_attempts, g.lease_ms,
          g.backoff_base_ms, g.backoff_max_ms, g.backoff_factor, g.sent_at, g.type, g.key, g.data, g.headers, g.reason,
          pg_sequence_last_value('"millrace"."messages_id_seq"')
        FROM gone g
      RETURNING id
  )
  SELECT array_agg(s.id ORDER BY s.id) INTO v_ids FROM sent s;
  IF v_ids IS NOT NULL THEN
    -- they run even if they were replaced: see take_dedupe_keys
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
-- From drizzle/functions/start_call.sql
-- Starts the run that a step calls, unless it has one. p_message is a ReadyMessage (src/queues/validate-message.ts).
CREATE OR REPLACE FUNCTION "millrace"."start_call"(p_id bigint, p_name text, p_job text, p_message json) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_sent record;
BEGIN
  IF (SELECT s.child_id FROM "millrace"."steps" s WHERE s.run_id = p_id AND s.name = p_name AND s.kind = 'call') IS NOT NULL THEN
    RETURN;
  END IF;
  SELECT s.* INTO v_sent
    FROM json_to_record(p_message) AS m ("dataText" text, type text, key text, headers text, priority bigint,
        "delayMs" bigint, "maxAttempts" bigint, "leaseMs" bigint, backoff json),
      json_to_record(m.backoff) AS b ("baseMs" bigint, "maxMs" bigint, factor double precision),
      "millrace"."send_messages"(p_job, ARRAY[m."dataText"], ARRAY[m.type], ARRAY[m.key], ARRAY[m.headers], ARRAY[m.priority],
        ARRAY[m."delayMs"], NULL, ARRAY[m."maxAttempts"], ARRAY[m."leaseMs"], ARRAY[b."baseMs"], ARRAY[b."maxMs"],
        ARRAY[b.factor], NULL, NULL, NULL) s;
  UPDATE "millrace"."steps" s SET child_id = v_sent.o_ids[1] WHERE s.run_id = p_id AND s.name = p_name AND s.kind = 'call';
  PERFORM "millrace"."wake_queue"(v_sent.o_queue_id);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/save_steps.sql
-- The one statement of runs that are being processed, for any number of runs of a job. It checks their leases, saves steps
-- and progress, parks those that only wait, and returns what their workers don't know yet. Repeating it has no effect.
-- src/steps/save-steps.ts describes the request. p_results is parallel to p_steps, and `run` is a position in p_runs.
--
-- Each run gets a row without a name: o_state is `held`, `parked`, `lost` or `busy`, and o_position is that of its last
-- step. The steps that ended after `known` follow, up to 3 MiB. An empty o_result stands for the one that was just sent.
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
  v_is_alone boolean := json_array_length(p_runs) = 1;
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
  v_saved integer;
  v_keys text[];
BEGIN
  IF v_is_alone THEN
    PERFORM FROM "millrace"."messages" m WHERE m.id = (p_runs -> 0 ->> 'id')::bigint FOR UPDATE;
  END IF;
  v_now := clock_timestamp();
  SELECT min(m.queue_id), array_agg(m.id), array_agg(r.known), array_agg(r."leaseMs"),
      -- extend_messages skips a locked row, so this renews the lease well before that is due
      array_agg(m.id) FILTER (WHERE r."ageMs" IS NOT NULL AND m.headers ->> 'millrace-steps' IS NULL
        OR m.due_at < v_now + r."leaseMs" * interval '0.75 ms' OR r.advances AND (m.attempts > 1 OR m.lapses > 0 OR m.has_error)),
      array_agg(m.id) FILTER (WHERE r.advances), array_agg(m.id) FILTER (WHERE r.waits), array_agg(m.id) FILTER (WHERE r.loads),
      bool_or(r."ageMs" IS NOT NULL OR r.progress IS NOT NULL), bool_or(r.park IS NOT NULL)
    INTO v_queue_id, v_ids, v_known, v_leases_ms, v_touched, v_advanced, v_waiting, v_loading, v_notes, v_parks
    FROM json_to_recordset(p_runs) AS r (id bigint, lease uuid, "leaseMs" integer, known integer, "ageMs" bigint,
      advances boolean, waits boolean, loads boolean, progress text, park json)
    LEFT JOIN LATERAL (
      SELECT m.id, m.queue_id, m.due_at, m.attempts, m.lapses, m.headers, m.last_error IS NOT NULL AS has_error
        FROM "millrace"."messages" m
        WHERE m.id = r.id AND m.lease_token = r.lease FOR UPDATE SKIP LOCKED) m ON true;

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
  -- a run that saves a wait also loads it
  IF v_loading IS NOT NULL THEN
    PERFORM "millrace"."start_call"(v_ids[s.run], s.name, s.job, s.message)
      FROM json_to_recordset(p_steps) AS s (run integer, name text, job text, message json)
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
      PERFORM "millrace"."wake_queue"(v_queue_id);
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
        SELECT s.name, s.kind, s.state, s.position, s.seen, s.attempts, NULL, s.error,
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
-- From drizzle/functions/signal_run.sql
-- Sends a signal to a run. Returns a SignalOutcome: see src/api/run.ts.
CREATE OR REPLACE FUNCTION "millrace"."signal_run"(p_id bigint, p_name text, p_value json) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_has record;
BEGIN
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'signals are sent at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  IF NOT "millrace"."lock_run"(p_id) THEN
    RETURN CASE WHEN p_id IS NULL THEN 'unknown' ELSE 'ended' END;
  END IF;
  IF NOT "millrace"."answer_step"(p_id, p_name, 'signal', p_value, NULL) THEN
    RETURN (SELECT CASE s.state WHEN 'timedOut' THEN 'late' ELSE 'duplicate' END
      FROM "millrace"."steps" s WHERE s.run_id = p_id AND s.name = p_name AND s.kind = 'signal');
  END IF;
  SELECT count(*) FILTER (WHERE s.seen IS NULL) AS early, sum(s.bytes) AS bytes INTO v_has
    FROM "millrace"."steps" s WHERE s.run_id = p_id;
  IF v_has.early > 1000 OR v_has.bytes > 16777216 THEN
    RAISE EXCEPTION 'the signal does not fit: a run keeps up to 1000 early signals, and 16 MiB in all' USING ERRCODE = 'MR006';
  END IF;
  RETURN 'accepted';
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
    o_more := o_more OR v_count >= p_limit;
  END LOOP;
  -- claims do this too, but a queue may have gone quiet
  PERFORM "millrace"."move_front"(f.queue_id) FROM "millrace"."queue_fronts" f
    WHERE NOT (SELECT "millrace"."has_old_snapshot"());
  -- Keys that are valid until their message is done are checked again after a day.
  WITH expired AS MATERIALIZED (
    SELECT e.ctid AS row, e.until_done AND (
        SELECT m.id FROM "millrace"."messages" m WHERE m.id = e.message_id AND m.queue_id = e.queue_id AND m.state <> 'done'
      ) IS NOT NULL AS held
      FROM "millrace"."dedupe_keys" e
      WHERE e.expires_at <= v_now
      ORDER BY e.expires_at
      LIMIT p_limit
      FOR UPDATE SKIP LOCKED
  ), kept AS (
    UPDATE "millrace"."dedupe_keys" k SET expires_at = v_now + interval '1 day'
      WHERE k.ctid = ANY (ARRAY(SELECT e.row FROM expired e WHERE e.held))
  ), gone AS (
    DELETE FROM "millrace"."dedupe_keys" k
      WHERE k.ctid = ANY (ARRAY(SELECT e.row FROM expired e WHERE NOT e.held))
  )
  SELECT count(*) FILTER (WHERE NOT e.held), o_more OR count(*) >= p_limit INTO o_forgotten, o_more FROM expired e;
  DELETE FROM "millrace"."paces" p WHERE p.next_at < v_now - interval '1 minute';
END
$$;
