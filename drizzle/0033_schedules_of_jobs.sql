-- Compatible with processes that know 0000_baseline.
ALTER TABLE "millrace"."schedules" ADD COLUMN "tenant" text;
--> statement-breakpoint
ALTER TABLE "millrace"."schedules" ADD COLUMN "is_of_job" boolean DEFAULT false NOT NULL;
--> statement-breakpoint
ALTER TABLE "millrace"."schedules" ADD COLUMN "held_at" timestamp with time zone;
--> statement-breakpoint
CREATE INDEX "schedules_of_tenant" ON "millrace"."schedules" USING btree ("tenant") WHERE "millrace"."schedules"."tenant" is not null;
--> statement-breakpoint
CREATE INDEX "schedules_held" ON "millrace"."schedules" USING btree ("target") WHERE "millrace"."schedules"."held_at" is not null;
--> statement-breakpoint
-- From drizzle/functions/scheduled_options.sql
-- What send_messages adds to the messages of a schedule: its tenant, and a dedupe key if its job skips overlaps (J8, J9). It
-- happens here, so that it also holds when a process of an earlier release fires the schedule.
CREATE OR REPLACE FUNCTION "millrace"."scheduled_options"(
  p_queue text,
  p_queue_id integer,
  INOUT p_headers text[],
  OUT o_dedupe_keys text[],
  OUT o_dedupe_windows_ms bigint[],
  OUT o_dedupe_modes text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_name text := p_headers[1]::json ->> 'millrace-schedule';
  v_size integer[] := ARRAY[cardinality(p_headers)];
  v_tenant text;
BEGIN
  SELECT s.tenant INTO v_tenant FROM "millrace"."schedules" s
    WHERE s.name = v_name AND s.target_kind = 'queue' AND s.target = p_queue
      -- not for a batch in which only the first message has these headers
      AND NOT EXISTS (SELECT FROM unnest(p_headers) AS u (headers)
        WHERE u.headers::jsonb - 'millrace-due-at' IS DISTINCT FROM jsonb_build_object('millrace-schedule', v_name));
  IF NOT FOUND THEN
    RETURN;
  END IF;
  IF v_tenant IS NOT NULL THEN
    p_headers := ARRAY(SELECT (unnest(p_headers)::jsonb || jsonb_build_object('millrace-tenant', v_tenant))::text);
  END IF;
  IF (SELECT j.declaration ->> 'overlap' FROM "millrace"."jobs" j WHERE j.queue_id = p_queue_id) = 'skip' THEN
    o_dedupe_keys := array_fill('millrace.schedule:' || v_name, v_size);
    o_dedupe_windows_ms := array_fill(86400000::bigint, v_size);
    o_dedupe_modes := array_fill('untilDone'::text, v_size);
  END IF;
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
  v_tenants text[];
  v_has_front boolean;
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
    INSERT INTO "millrace"."dedupe_keys" AS k (queue_id, key, message_id, expires_at, until_done)
      SELECT o_queue_id, d.key, v_ids[d.position], v_now + d.window_ms * interval '1 ms', d.mode <> 'window'
        FROM "millrace"."first_of_dedupe_keys"(p_dedupe_keys, p_dedupe_windows_ms, p_dedupe_modes) d
      ON CONFLICT (queue_id, key) DO UPDATE
        SET message_id = excluded.message_id, expires_at = excluded.expires_at, until_done = excluded.until_done
        -- a run keeps its key past the window until it has ended: take_dedupe_keys looks at that
        WHERE k.expires_at <= v_now AND NOT k.until_done
          AND NOT (SELECT q.is_job FROM "millrace"."queues" q WHERE q.id = o_queue_id);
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
-- From drizzle/functions/hold_schedules.sql
-- Stops the schedules that `job.schedule` has made while their job is retired, or lets them continue. `catch_up` decides about
-- the times in between (J9).
CREATE OR REPLACE FUNCTION "millrace"."hold_schedules"(p_job text, p_holds boolean) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF p_holds THEN
    UPDATE "millrace"."schedules" s SET held_at = s.next_at, next_at = NULL, revision = gen_random_uuid()
      WHERE s.is_of_job AND s.target_kind = 'queue' AND s.target = p_job AND s.next_at IS NOT NULL;
  ELSE
    UPDATE "millrace"."schedules" s SET next_at = coalesce(s.next_at, s.held_at), held_at = NULL, revision = gen_random_uuid()
      WHERE s.target = p_job AND s.held_at IS NOT NULL;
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
-- From drizzle/functions/retire_jobs.sql
-- Stops the crons and triggers of the jobs that no current deployment declares. It only deletes the rows that list
-- the sources of replaced deployments.
--
-- @param p_deployment_id a deployment that ends without a successor
CREATE OR REPLACE FUNCTION "millrace"."retire_jobs"(p_deployment_id integer DEFAULT NULL) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_job record;
  v_cron_at timestamptz;
  v_now timestamptz := clock_timestamp();
BEGIN
  LOCK TABLE "millrace"."deployments" IN SHARE ROW EXCLUSIVE MODE;
  UPDATE "millrace"."deployments" d SET state = 'replaced' WHERE d.id = p_deployment_id;
  DELETE FROM "millrace"."sources" s WHERE s.sealed IS NULL AND to_jsonb(s.name) NOT IN (
    SELECT jsonb_path_query(d.declarations, '$.sources[*].name') FROM "millrace"."deployments" d WHERE d.state <> 'replaced');
  FOR v_job IN
    SELECT j.queue_id, j.declaration ->> 'name' AS name, j.declaration -> 'schedule' <> 'null' AS has_cron
      FROM "millrace"."jobs" j
      WHERE j.retired_at IS NULL AND j.declaration -> 'name' NOT IN (
        SELECT jsonb_path_query(d.declarations, '$.jobs[*].name') FROM "millrace"."deployments" d WHERE d.state = 'current')
  LOOP
    SELECT s.next_at INTO v_cron_at FROM "millrace"."schedules" s WHERE s.name = v_job.name AND v_job.has_cron FOR UPDATE;
    UPDATE "millrace"."schedules" s SET next_at = NULL, revision = gen_random_uuid() WHERE s.name = v_job.name AND v_job.has_cron;
    PERFORM "millrace"."hold_schedules"(v_job.name, true);
    UPDATE "millrace"."jobs" j SET retired_at = v_now, cron_at = v_cron_at WHERE j.queue_id = v_job.queue_id;
    UPDATE "millrace"."job_triggers" t SET retired_at = v_now WHERE t.queue_id = v_job.queue_id AND t.retired_at IS NULL;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/note_deployment.sql
-- A sign of life of a deployment. If it is current, no older one takes over. If it was only displaced, it is another app
-- after all, and its jobs continue. Returns its state before the call; null: it is unknown.
CREATE OR REPLACE FUNCTION "millrace"."note_deployment"(p_hash text) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_own record;
  v_job record;
BEGIN
  SELECT d.id, d.app, d.state INTO v_own FROM "millrace"."deployments" d WHERE d.hash = p_hash;
  IF v_own.state = 'current' AND EXISTS (
    SELECT FROM "millrace"."deployments" d WHERE d.app = v_own.app AND d.alone_since IS NOT NULL
  ) THEN
    UPDATE "millrace"."deployments" d SET alone_since = NULL WHERE d.app = v_own.app AND d.alone_since IS NOT NULL;
  ELSIF v_own.state = 'displaced' THEN
    UPDATE "millrace"."deployments" d SET state = 'current' WHERE d.id = v_own.id AND d.state = 'displaced';
    IF FOUND THEN
      FOR v_job IN SELECT * FROM "millrace"."jobs" j WHERE j.deployment_id = v_own.id AND j.retired_at IS NOT NULL LOOP
        UPDATE "millrace"."schedules" s SET next_at = v_job.cron_at, revision = gen_random_uuid()
          WHERE s.name = v_job.declaration ->> 'name' AND s.next_at IS NULL;
        PERFORM "millrace"."hold_schedules"(v_job.declaration ->> 'name', false);
        UPDATE "millrace"."jobs" j SET retired_at = NULL, cron_at = NULL WHERE j.queue_id = v_job.queue_id;
        UPDATE "millrace"."job_triggers" t SET retired_at = NULL
          WHERE t.queue_id = v_job.queue_id AND t.retired_at = v_job.retired_at;
      END LOOP;
      PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', 't');
    END IF;
  END IF;
  RETURN v_own.state;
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
  -- with the lock of pass_turn, so that no claim waits for these rows
  PERFORM pg_advisory_xact_lock("millrace"."key_lock"(t.queue_id, E'\nturns')) FROM "millrace"."queue_turns" t WHERE t.tenant = p_tenant;
  DELETE FROM "millrace"."queue_turns" t WHERE t.tenant = p_tenant;
  RETURN EXISTS (SELECT FROM "millrace"."runs" r WHERE r.tenant = p_tenant);
END
$$;
