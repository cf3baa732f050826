-- Compatible with processes that know 0000_baseline.
CREATE TABLE "millrace"."fan_out_children" (
	"fan_out_id" bigint NOT NULL,
	"child_id" bigint,
	"index" integer NOT NULL,
	"state" text,
	"key" text,
	"checked" text,
	"data" text,
	"result" json,
	"error" text,
	CONSTRAINT "fan_out_children_fan_out_id_index_pk" PRIMARY KEY("fan_out_id","index")
);
--> statement-breakpoint
CREATE TABLE "millrace"."fan_outs" (
	"id" bigint PRIMARY KEY GENERATED ALWAYS AS IDENTITY (sequence name "millrace"."fan_outs_id_seq" INCREMENT BY 1 MINVALUE 1 MAXVALUE 9223372036854775807 START WITH 1 CACHE 1),
	"run_id" bigint NOT NULL,
	"bytes" bigint NOT NULL,
	"concurrency" integer NOT NULL,
	"total" integer NOT NULL,
	"started" integer DEFAULT 0 NOT NULL,
	"succeeded" integer DEFAULT 0 NOT NULL,
	"failed" integer DEFAULT 0 NOT NULL,
	"cancelled" integer DEFAULT 0 NOT NULL,
	"all_settled" boolean NOT NULL,
	"is_open" boolean DEFAULT true NOT NULL,
	"name" text NOT NULL,
	"job" text NOT NULL,
	"message" json NOT NULL
);
--> statement-breakpoint
CREATE INDEX "fan_out_children_child" ON "millrace"."fan_out_children" USING btree ("child_id") WHERE "millrace"."fan_out_children"."child_id" is not null;
--> statement-breakpoint
CREATE INDEX "fan_out_children_state" ON "millrace"."fan_out_children" USING btree ("state","fan_out_id","index") WHERE "millrace"."fan_out_children"."state" is not null;
--> statement-breakpoint
CREATE UNIQUE INDEX "fan_outs_step" ON "millrace"."fan_outs" USING btree ("run_id","name");
--> statement-breakpoint
-- From drizzle/functions/is_abandoned.sql
-- Whether the fan-outs of a run have to stop: it was cancelled, or its tenant is being erased. After any other end of the
-- run they go on, like a called run.
CREATE OR REPLACE FUNCTION "millrace"."is_abandoned"(p_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN NOT EXISTS (
    SELECT FROM "millrace"."runs" r WHERE r.id = p_id AND r.state IS DISTINCT FROM 'cancelled'
      AND (SELECT t.erases_runs FROM "millrace"."tenants" t WHERE t.name = r.tenant) IS NOT TRUE);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/start_children.sql
-- Sends a run for each of these inputs of a fan-out, which the caller has locked.
CREATE OR REPLACE FUNCTION "millrace"."start_children"(p_id bigint, p_job text, p_message json, p_indexes integer[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_message record;
  v_inputs record;
  v_sent record;
BEGIN
  SELECT * INTO v_message
    FROM json_to_record(p_message) AS m (headers text, priority bigint, "delayMs" bigint, "maxAttempts" bigint, "leaseMs" bigint,
        backoff json),
      json_to_record(m.backoff) AS b ("baseMs" bigint, "maxMs" bigint, factor double precision);
  SELECT array_agg(c.ctid) AS rows, array_agg(c.data) AS data, CASE WHEN count(c.key) > 0 THEN array_agg(c.key) END AS keys,
      array_agg(CASE WHEN c.checked IS NULL THEN v_message.headers
        ELSE (v_message.headers::jsonb || jsonb_build_object('millrace-checked', c.checked))::text END) AS headers,
      array_agg(v_message."delayMs") AS delays_ms
    INTO v_inputs
    FROM unnest(p_indexes) AS u (index) CROSS JOIN LATERAL (
      SELECT c.ctid, c.data, c.key, c.checked FROM "millrace"."fan_out_children" c WHERE c.fan_out_id = p_id AND c.index = u.index OFFSET 0) c;
  SELECT * INTO v_sent FROM "millrace"."send_messages"(p_job, v_inputs.data, NULL, v_inputs.keys, v_inputs.headers,
    ARRAY[v_message.priority], v_inputs.delays_ms, NULL, ARRAY[v_message."maxAttempts"], ARRAY[v_message."leaseMs"],
    ARRAY[v_message."baseMs"], ARRAY[v_message."maxMs"], ARRAY[v_message.factor], NULL, NULL, NULL);
  UPDATE "millrace"."fan_out_children" c SET child_id = u.id, state = 'running', result = NULL, error = NULL
    FROM unnest(v_inputs.rows, v_sent.o_ids) AS u (row, id) WHERE c.ctid = u.row;
  PERFORM "millrace"."wake_queue"(v_sent.o_queue_id);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/advance_fan_out.sql
-- Adds to the counts of a fan-out, which the caller has locked, and starts as many children as its concurrency allows.
-- Returns whether its step ends now. Then the caller has to answer it with fan_out_outcome.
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
      f.is_open AND NOT "millrace"."is_abandoned"(f.run_id) AS is_open
    INTO v_fan_out FROM "millrace"."fan_outs" f WHERE f.id = p_id;
  v_ended := v_fan_out.succeeded + v_fan_out.failed + v_fan_out.cancelled;
  IF v_fan_out.is_open THEN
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
-- From drizzle/functions/note_children.sql
-- Records the outcomes of those runs that are children of fan-outs, and starts the next ones. Returns the fan-outs whose steps
-- end now. It doesn't touch their parents, so it costs the same for any number of inputs.
CREATE OR REPLACE FUNCTION "millrace"."note_children"(p_ids bigint[]) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_group record;
  v_fan_out record;
  v_added record;
  v_ending bigint[];
BEGIN
  FOR v_group IN
    SELECT c.fan_out_id AS id, array_agg(c.child_id) AS children
      FROM (SELECT c.fan_out_id, c.child_id FROM "millrace"."fan_out_children" c WHERE c.child_id = ANY (p_ids) OFFSET 0) c
      GROUP BY c.fan_out_id ORDER BY c.fan_out_id
  LOOP
    SELECT f.all_settled, f.bytes > 16777216 AS is_full INTO v_fan_out FROM "millrace"."fan_outs" f WHERE f.id = v_group.id FOR UPDATE;
    CONTINUE WHEN NOT FOUND;
    WITH ended AS (
      SELECT c.ctid AS row, c.state AS was, r.state, r.result,
          CASE r.state WHEN 'failed' THEN r.error
            WHEN 'cancelled' THEN format('run %s was cancelled', u.id) || coalesce(': ' || r.error, '') END AS error
        FROM unnest(v_group.children) AS u (id)
        CROSS JOIN LATERAL (SELECT c.ctid, c.state FROM "millrace"."fan_out_children" c WHERE c.child_id = u.id OFFSET 0) c
        CROSS JOIN LATERAL (SELECT r.state, r.result, r.error FROM "millrace"."runs" r WHERE r.id = u.id OFFSET 0) r
        -- somebody may have retried one that had failed
        WHERE c.state = 'running' OR c.state = 'failed' AND r.state = 'succeeded'
    ), noted AS (
      UPDATE "millrace"."fan_out_children" c
        SET state = e.state, error = e.error, result = CASE WHEN NOT v_fan_out.is_full THEN e.result END,
            data = CASE WHEN e.state <> 'succeeded' THEN c.data END
        FROM ended e WHERE c.ctid = e.row
    )
    SELECT count(*) FILTER (WHERE e.state = 'succeeded') AS succeeded,
        count(*) FILTER (WHERE e.state = 'failed') - count(*) FILTER (WHERE e.was = 'failed') AS failed,
        count(*) FILTER (WHERE e.state = 'cancelled') AS cancelled,
        -- what each takes at least in fan_out_outcome
        coalesce(sum(CASE WHEN e.state = 'succeeded' THEN coalesce(octet_length(e.result::text), 0) + 3
          WHEN v_fan_out.all_settled THEN octet_length(to_json(left(e.error, 100))::text) + 11 END), 0) AS bytes
      INTO v_added FROM ended e;
    IF "millrace"."advance_fan_out"(v_group.id, v_added.succeeded, v_added.failed, v_added.cancelled, v_added.bytes) THEN
      v_ending := v_ending || v_group.id;
    END IF;
  END LOOP;
  RETURN v_ending;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/fan_out_outcome.sql
-- The result and the error with which the step of a fan-out ends. src/steps/call-many.ts reads them.
CREATE OR REPLACE FUNCTION "millrace"."fan_out_outcome"(p_id bigint, OUT o_result json, OUT o_error text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_fan_out record;
BEGIN
  SELECT f.bytes, f.failed + f.cancelled > 0 AND NOT f.all_settled AS has_failed INTO v_fan_out FROM "millrace"."fan_outs" f WHERE f.id = p_id;
  IF v_fan_out.bytes > 16777216 THEN
    o_result := 'null';
    o_error := 'the sum of all results is over the limit of 16777216 bytes. Let the called job store its result, and return an id';
  ELSIF v_fan_out.has_failed THEN
    SELECT c.result, format('inputs[%s]: %s', c.index, c.error) INTO o_result, o_error
      FROM unnest('{failed,cancelled}'::text[]) AS u (state) CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."fan_out_children" c WHERE c.state = u.state AND c.fan_out_id = p_id ORDER BY c.index LIMIT 1) c
      LIMIT 1;
  ELSE
    -- Failures are shortened once they have used their room, so that every child may fail.
    SELECT '[' || string_agg(CASE WHEN c.state = 'succeeded' THEN concat('[', c.result, ']')
          WHEN c.used <= least(4194304, (16777216 - v_fan_out.bytes) / 2)
            THEN concat('{"error":', to_json(c.error), ',"cause":' || c.result::text, '}')
          ELSE concat('{"error":', to_json(left(c.error, 100)), '}') END, ',' ORDER BY c.index) || ']'
      INTO o_result
      FROM (
        SELECT c.index, c.state, c.result, c.error,
            sum(octet_length(to_json(c.error)::text) + coalesce(octet_length(c.result::text) + 9, 0))
              OVER (ORDER BY c.index ROWS UNBOUNDED PRECEDING) AS used
          FROM "millrace"."fan_out_children" c WHERE c.fan_out_id = p_id) c;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/answer_callers.sql
-- Passes the outcomes of runs that have ended to the steps that called them (R4, R17).
CREATE OR REPLACE FUNCTION "millrace"."answer_callers"(p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_call record;
  v_fan_outs bigint[] := "millrace"."note_children"(p_ids);
BEGIN
  FOR v_call IN
    SELECT s.run_id, s.name, s.child_id, NULL::bigint AS fan_out_id
      FROM (SELECT s.run_id, s.name, s.child_id, s.state FROM "millrace"."steps" s WHERE s.child_id = ANY (p_ids) OFFSET 0) s
      WHERE s.state = 'waiting'
    UNION ALL
    SELECT f.run_id, f.name, NULL, f.id FROM "millrace"."fan_outs" f WHERE f.id = ANY (v_fan_outs)
    ORDER BY run_id
  LOOP
    -- a caller that has failed needs the answer if it is retried, and that may be happening just now
    IF NOT "millrace"."lock_run"(v_call.run_id) THEN
      PERFORM FROM "millrace"."dead_letters" d WHERE d.id = v_call.run_id FOR UPDATE;
      CONTINUE WHEN NOT FOUND AND NOT "millrace"."lock_run"(v_call.run_id);
    END IF;
    IF v_call.fan_out_id IS NOT NULL THEN
      PERFORM "millrace"."answer_step"(v_call.run_id, v_call.name, 'callMany', o.o_result, o.o_error)
        FROM "millrace"."fan_out_outcome"(v_call.fan_out_id) o;
      CONTINUE;
    END IF;
    PERFORM "millrace"."answer_step"(v_call.run_id, v_call.name, 'call', r.result,
        CASE r.state WHEN 'failed' THEN r.error WHEN 'cancelled' THEN format('run %s was cancelled', r.id) || coalesce(': ' || r.error, '') END)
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
      RETURNING m.id, m.sent_at, m.attempts, m.type, m.key, m.data, m.counted, g.result, g.ms, g.position,
        CASE WHEN p_state = 'cancelled' AND m.lease_token IS NOT NULL THEN "millrace"."await_commits"(m.id, m.headers) END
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
  IF EXISTS (SELECT FROM "millrace"."steps" s WHERE s.child_id = ANY (v_ids))
    OR EXISTS (SELECT FROM "millrace"."fan_out_children" c WHERE c.child_id = ANY (v_ids)) THEN
    PERFORM "millrace"."answer_callers"(v_ids);
  END IF;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."release_keys"(p_queue_id, v_keys);
  END IF;
  -- as in ack_messages
  IF v_counted IS TRUE AND current_setting('millrace.claims_next', true) IS DISTINCT FROM 'on'
    AND "millrace"."ready_messages"(p_queue_id, NULL, 1) <> '{}' THEN
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
  RETURN coalesce(v_positions, '{}');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/remove_fan_outs.sql
-- Deletes the fan-outs of runs that are about to be removed, and returns the runs that may go. A run stays while it still has
-- children to start or to wait for, or if this call has already deleted 100,000 inputs. It never waits.
CREATE OR REPLACE FUNCTION "millrace"."remove_fan_outs"(p_ids bigint[]) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_run record;
  v_locked bigint[];
  v_deleted bigint := 0;
BEGIN
  FOR v_run IN
    SELECT f.run_id AS id, count(*) AS steps, sum(f.total) AS inputs, bool_or(f.is_open) AS is_open
      FROM "millrace"."fan_outs" f WHERE f.run_id = ANY (p_ids) GROUP BY f.run_id
  LOOP
    v_locked := ARRAY(
      SELECT f.id FROM "millrace"."fan_outs" f
        WHERE f.run_id = v_run.id AND v_deleted < 100000 AND (NOT v_run.is_open OR "millrace"."is_abandoned"(v_run.id))
        FOR UPDATE SKIP LOCKED);
    IF cardinality(v_locked) < v_run.steps THEN
      p_ids := array_remove(p_ids, v_run.id);
      CONTINUE;
    END IF;
    DELETE FROM "millrace"."fan_out_children" c WHERE c.fan_out_id = ANY (v_locked);
    DELETE FROM "millrace"."fan_outs" f WHERE f.id = ANY (v_locked);
    v_deleted := v_deleted + v_run.inputs;
  END LOOP;
  RETURN p_ids;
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
-- From drizzle/functions/pass_child_causes.sql
-- Like pass_causes, for the children of fan-outs. A step that this statement has ended gets its outcome again, with the causes.
CREATE OR REPLACE FUNCTION "millrace"."pass_child_causes"(p_ids bigint[], p_causes text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_ids bigint[];
  v_step record;
BEGIN
  WITH passed AS (
    UPDATE "millrace"."fan_out_children" c SET result = u.cause::json
      FROM unnest(p_ids, p_causes) AS u (id, cause)
      WHERE c.child_id = u.id AND u.cause IS NOT NULL AND c.state || '' = 'failed' AND c.xmin = pg_current_xact_id()::xid
      RETURNING c.fan_out_id
  )
  SELECT array_agg(p.fan_out_id) INTO v_ids FROM passed p;
  FOR v_step IN
    SELECT s.ctid AS row, f.id FROM "millrace"."fan_outs" f CROSS JOIN LATERAL (
        SELECT s.ctid, s.xmin FROM "millrace"."steps" s WHERE s.run_id = f.run_id AND s.name = f.name AND s.kind = 'callMany' OFFSET 0) s
      WHERE f.id = ANY (v_ids) AND NOT f.is_open AND s.xmin = pg_current_xact_id()::xid
  LOOP
    UPDATE "millrace"."steps" s SET result = o.o_result, bytes = coalesce(octet_length(o.o_result::text), 0)
      FROM "millrace"."fan_out_outcome"(v_step.id) o WHERE s.ctid = v_step.row;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/pass_causes.sql
-- Gives the errors of runs to the steps that called them, if this statement has failed those steps. So it holds the locks
-- of their runs, and no worker has seen them without their cause. Returns how many there were.
CREATE OR REPLACE FUNCTION "millrace"."pass_causes"(p_ids bigint[], p_causes text[]) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_count integer;
BEGIN
  UPDATE "millrace"."steps" s SET result = u.cause::json, bytes = octet_length(u.cause)
    FROM unnest(p_ids, p_causes) AS u (id, cause)
    WHERE s.child_id = u.id AND u.cause IS NOT NULL AND s.state = 'failed' AND s.xmin = pg_current_xact_id()::xid;
  GET DIAGNOSTICS v_count = ROW_COUNT;
  PERFORM "millrace"."pass_child_causes"(p_ids, p_causes);
  RETURN v_count;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/resume_fan_out.sql
-- Continues a `callMany` that has failed, for a retry of its run (R7). Children that have succeeded stay, those that have
-- failed continue, and those that were cancelled or removed are sent again.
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
  UPDATE "millrace"."fan_outs" f SET is_open = true WHERE f.run_id = p_id AND f.name = p_name RETURNING f.* INTO v_fan_out;
  -- over its limit, it only fails again
  IF v_fan_out.bytes <= 16777216 THEN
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
  -- they are unfinished again, so they get their dedupe keys back, unless other runs have them
  INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done)
    SELECT r.queue_id, r.dedupe_key, r.id, clock_timestamp() + interval '24 hours', true
      FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND r.dedupe_key IS NOT NULL
    ON CONFLICT DO NOTHING;
  FOR v_step IN
    SELECT s.* FROM (
      SELECT s.ctid AS row, s.run_id, s.name, s.kind, s.child_id, s.state, s.position, max(s.seen) OVER (PARTITION BY s.run_id) AS seen
        FROM "millrace"."steps" s WHERE s.run_id = ANY (p_ids)) s
      WHERE s.state = 'failed' AND s.position > s.seen
  LOOP
    UPDATE "millrace"."steps" s
      SET state = CASE WHEN s.kind IN ('call', 'callMany') THEN 'waiting' ELSE 'pending' END, position = NULL, attempts = 0,
          ended_at = NULL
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
-- From drizzle/functions/start_fan_out.sql
-- Stores all inputs of a `callMany` and starts its first children, unless that was done before (R17). The caller has locked
-- the run. src/steps/call-many.ts describes p_options and p_inputs.
CREATE OR REPLACE FUNCTION "millrace"."start_fan_out"(
  p_id bigint,
  p_name text,
  p_job text,
  p_message json,
  p_options json,
  p_inputs text
)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_id bigint;
BEGIN
  IF EXISTS (SELECT FROM "millrace"."fan_outs" f WHERE f.run_id = p_id AND f.name = p_name) THEN
    RETURN;
  END IF;
  INSERT INTO "millrace"."fan_outs" AS f (run_id, name, job, message, concurrency, total, all_settled, bytes)
    SELECT p_id, p_name, p_job, p_message, o.concurrency, o.total, o."allSettled",
        (SELECT sum(s.bytes) + 1 FROM "millrace"."steps" s WHERE s.run_id = p_id)
      FROM json_to_record(p_options) AS o (concurrency integer, total integer, "allSettled" boolean)
    RETURNING f.id INTO v_id;
  INSERT INTO "millrace"."fan_out_children" (fan_out_id, index, key, checked, data)
    SELECT v_id, u.position - 1, nullif(split_part(u.input, E'\x1F', 1), ''), nullif(split_part(u.input, E'\x1F', 2), ''),
        split_part(u.input, E'\x1F', 3)
      FROM unnest(string_to_array(p_inputs, E'\x1D')) WITH ORDINALITY AS u (input, position);
  PERFORM "millrace"."advance_fan_out"(v_id, 0, 0, 0, 0);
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
END
$$;
