-- Compatible with processes that know 0097_older_grants.
-- A default fills the rows that exist, without writing them. A dedupe key lasts up to 30 days, and sweep_queues gives their tenant
-- to the keys that last longer.
ALTER TABLE "millrace"."queues" ADD COLUMN "shared_keys_until" timestamp with time zone DEFAULT pg_catalog.now() + interval '768 hours';
--> statement-breakpoint
ALTER TABLE "millrace"."queues" ALTER COLUMN "shared_keys_until" DROP DEFAULT;
--> statement-breakpoint
-- An idempotency key lasts 24 hours.
ALTER TABLE "millrace"."streams" ADD COLUMN "shared_keys_until" timestamp with time zone DEFAULT pg_catalog.now() + interval '25 hours';
--> statement-breakpoint
ALTER TABLE "millrace"."streams" ALTER COLUMN "shared_keys_until" DROP DEFAULT;
--> statement-breakpoint
-- From drizzle/functions/queues/stored_dedupe_key.sql
-- The key in `dedupe_keys` for a tenant's dedupe key (Q15). No dedupe key contains a line break, so no other pair gives the same
-- text. It has no settings, so that Postgres inlines it.
CREATE OR REPLACE FUNCTION "millrace"."stored_dedupe_key"(p_key text, p_tenant text) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
  SELECT CASE WHEN p_tenant OPERATOR(pg_catalog.<>) '' THEN p_key OPERATOR(pg_catalog.||) E'\n' OPERATOR(pg_catalog.||) p_tenant ELSE p_key END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/assign_shared_keys.sql
-- Release 0.9.0 stored dedupe keys without their tenant. This gives each of these keys to the tenant whose message has it, so that
-- the key still holds for that tenant, and for nobody else. Call it before you take a key. The arrays are parallel.
--
-- A tenant leaves the key of another tenant alone, so it never waits for that tenant's transaction.
CREATE OR REPLACE FUNCTION "millrace"."assign_shared_keys"(p_queue_id integer, p_keys text[], p_tenants text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_key record;
  v_owner text;
BEGIN
  FOR v_key IN
    SELECT u.key, u.tenant, k.message_id FROM unnest(p_keys, p_tenants) AS u (key, tenant)
      CROSS JOIN LATERAL (SELECT k.message_id FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = u.key OFFSET 0) k
      ORDER BY u.key
  LOOP
    v_owner := coalesce(
      (SELECT r.tenant FROM "millrace"."runs" r WHERE r.id = v_key.message_id),
      (SELECT t.tenant FROM "millrace"."dedupe_tenants" t WHERE t.tenant = v_key.tenant AND t.message_id = v_key.message_id), '');
    CONTINUE WHEN v_owner = '' OR v_owner <> nullif(v_key.tenant, '');
    WITH gone AS (
      DELETE FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = v_key.key AND k.message_id + 0 = v_key.message_id
        RETURNING k.*
    )
    INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done, unless_failed, first_sent_at, event_offset)
      SELECT g.queue_id, "millrace"."stored_dedupe_key"(g.key, v_owner), g.message_id, g.expires_at, g.until_done, g.unless_failed,
          g.first_sent_at, g.event_offset
        FROM gone g
      ON CONFLICT DO NOTHING;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/keep_closed.sql
-- For runs that are about to be removed: stores what closed_by can only see while they exist. So the runs that they have
-- called, and their tenants' earlier runs with their dedupe keys, stay closed (R25).
CREATE OR REPLACE FUNCTION "millrace"."keep_closed"(p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  IF (SELECT o.run_id FROM "millrace"."resumptions" o ORDER BY o.run_id DESC LIMIT 1) IS NULL THEN
    RETURN;
  END IF;
  PERFORM "millrace"."close_runs"(ARRAY(SELECT "millrace"."called_runs"(ARRAY(
    SELECT r.id FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND r.state || '' <> 'succeeded'), true)), 'caller');
  PERFORM "millrace"."close_runs"(ARRAY(
    SELECT o.run_id FROM (SELECT r.id, r.queue_id, r.tenant, r.dedupe_key FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) OFFSET 0) r
      CROSS JOIN LATERAL (
        SELECT o.run_id FROM "millrace"."resumptions" o
          WHERE o.dedupe_key BETWEEN r.dedupe_key AND r.dedupe_key AND o.queue_id = r.queue_id AND o.closed_by IS NULL
            AND coalesce(o.tenant, '') = coalesce(r.tenant, '')
          ORDER BY o.dedupe_key OFFSET 0) o
      WHERE o.run_id < r.id), 'dedupeKey');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/remove_runs.sql
-- Deletes runs that have ended, with their steps, entries and dead letters. Returns how many. It skips those that are
-- just being retried, or get a copy of their event's data.
CREATE OR REPLACE FUNCTION "millrace"."remove_runs"(p_ids bigint[]) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_dead bigint[] := ARRAY(SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (p_ids) ORDER BY d.id FOR UPDATE SKIP LOCKED);
  v_busy bigint[] := ARRAY(SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (p_ids) AND d.id <> ALL (v_dead) ORDER BY d.id);
  v_ids bigint[];
  v_have_ended boolean;
  v_sharing bigint[] := ARRAY(SELECT e.run_id FROM "millrace"."run_events" e WHERE e.run_id = ANY (p_ids) FOR UPDATE SKIP LOCKED);
BEGIN
  v_busy := v_busy || ARRAY(
    SELECT e.run_id FROM "millrace"."run_events" e WHERE e.run_id = ANY (p_ids) EXCEPT SELECT unnest(v_sharing));
  SELECT coalesce(array_agg(r.id), '{}'), bool_or(r.state IS NOT NULL) INTO v_ids, v_have_ended FROM (
    SELECT r.id, r.state FROM "millrace"."runs" r
      WHERE r.id = ANY (p_ids) AND r.id <> ALL (v_busy) AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = r.id) IS NULL
      FOR UPDATE SKIP LOCKED) r;
  PERFORM "millrace"."pass_on_events"(v_ids) WHERE v_have_ended;
  v_ids := "millrace"."remove_fan_outs"(v_ids);
  IF v_have_ended THEN
    PERFORM "millrace"."keep_closed"(v_ids);
  END IF;
  PERFORM "millrace"."free_dedupe_keys"(ARRAY(SELECT r.id FROM "millrace"."runs" r WHERE r.id = ANY (v_ids) AND r.state <> 'succeeded'), false);
  -- an erasure finds dedupe keys by their runs
  WITH gone AS (DELETE FROM "millrace"."runs" r WHERE r.id = ANY (v_ids) RETURNING r.id, r.queue_id, r.tenant, r.dedupe_key)
  INSERT INTO "millrace"."dedupe_tenants" (tenant, message_id, queue_id, key, expires_at)
    SELECT g.tenant, g.id, g.queue_id, g.dedupe_key, k.expires_at FROM gone g CROSS JOIN LATERAL (
      -- both forms: see assign_shared_keys
      SELECT k.message_id, k.expires_at FROM "millrace"."dedupe_keys" k
        WHERE k.queue_id = g.queue_id AND k.key IN (g.dedupe_key, "millrace"."stored_dedupe_key"(g.dedupe_key, g.tenant)) OFFSET 0) k
      WHERE g.tenant IS NOT NULL AND g.dedupe_key IS NOT NULL AND k.message_id = g.id AND v_have_ended
    ON CONFLICT DO NOTHING;
  DELETE FROM "millrace"."steps" s WHERE s.run_id = ANY (v_ids);
  DELETE FROM "millrace"."run_entries" e WHERE e.run_id = ANY (v_ids);
  IF v_have_ended THEN
    DELETE FROM "millrace"."resumptions" o WHERE o.run_id = ANY (v_ids);
  END IF;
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
-- From drizzle/functions/queues/send_messages.sql
-- Sends messages to a queue, in the caller's transaction. The queue is created with its first message. The arrays
-- are parallel to p_data, with one element per message; if an array is null, so are all its values. For priorities,
-- attempts, leases and backoffs, the first element applies to all messages without one, because sending the same
-- numbers a thousand times would cost more than the messages. If its tenant has taken the dedupe key of a message, the message
-- isn't sent: o_ids has the id of the one with the key, and o_sent doesn't contain its position. o_sent has the
-- positions (from 1) of the messages that were sent; null: all.
--
-- In the modes `replace` and `debounce`, a negative dedupe window is the longest wait, from the first of the replaced sends.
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
SET jit = off SET plan_cache_mode = force_generic_plan SET enable_seqscan = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_sequence regclass := '"millrace"."messages_id_seq"';
  v_ids bigint[];
  v_behind boolean[];
  v_taken bigint;
  v_has_duplicates boolean;
  -- the dedupe keys with their tenants
  v_keys text[];
  v_shared_keys_until timestamptz;
  v_is_job boolean;
  v_tenants text[];
  v_has_front boolean;
  v_offsets bigint[];
  v_reused bigint[];
  v_start_within interval;
  v_due_at timestamptz;
BEGIN
  -- See guard_sequences. A role with hand-picked grants may lack these two, and still has to be able to send.
  IF current_setting(btrim('"millrace"', '"') || '.sequences', true) IS DISTINCT FROM 'continued'
      AND has_function_privilege('"millrace"."continue_sequences"'::regproc::oid, 'EXECUTE') THEN
    PERFORM "millrace"."continue_sequences"(false);
  END IF;
  IF (pg_sequence_last_value(v_sequence) & 16383) + cardinality(p_data) > 16383
      AND has_function_privilege('"millrace"."mark_sequences"'::regproc::oid, 'EXECUTE') THEN
    PERFORM "millrace"."mark_sequences"();
  END IF;
  SELECT q.id, q.start_within_ms * interval '1 ms', q.shared_keys_until INTO o_queue_id, v_start_within, v_shared_keys_until
    FROM "millrace"."queues" q WHERE q.name = p_queue;
  o_queue_id := coalesce(o_queue_id, "millrace"."ensure_queue"(p_queue));
  IF starts_with(p_headers[1], '{"millrace-schedule"') AND p_dedupe_keys IS NULL THEN
    SELECT * INTO p_headers, p_dedupe_keys, p_dedupe_windows_ms, p_dedupe_modes
      FROM "millrace"."scheduled_options"(p_queue, o_queue_id, p_headers);
  END IF;
  -- before the ids are taken: see move_front
  LOCK TABLE "millrace"."messages" IN ROW EXCLUSIVE MODE;
  IF cardinality(p_data) = 1 THEN
    v_ids := ARRAY[nextval(v_sequence)];
  ELSE
    v_ids := ARRAY(SELECT nextval(v_sequence) FROM generate_series(1, cardinality(p_data)));
  END IF;
  o_ids := v_ids;
  IF strpos(array_to_string(p_headers, ''), '"millrace-tenant"') > 0 THEN
    v_tenants := ARRAY(SELECT unnest(p_headers)::json ->> 'millrace-tenant');
    -- an older snapshot may not show it
    v_has_front := current_setting('transaction_isolation') <> 'read committed'
      OR (SELECT f.rank FROM "millrace"."queue_fronts" f WHERE f.queue_id = o_queue_id ORDER BY f.rank LIMIT 1) IS NOT NULL;
  END IF;

  IF p_dedupe_keys IS NOT NULL THEN
    IF v_shared_keys_until > v_now THEN
      PERFORM "millrace"."assign_shared_keys"(o_queue_id, p_dedupe_keys, v_tenants);
    END IF;
    IF cardinality(p_dedupe_keys) = 1 THEN
      v_keys := ARRAY["millrace"."stored_dedupe_key"(p_dedupe_keys[1], v_tenants[1])];
    ELSE
      v_keys := ARRAY(SELECT "millrace"."stored_dedupe_key"(u.key, u.tenant) FROM unnest(p_dedupe_keys, v_tenants) AS u (key, tenant));
    END IF;
    -- a call that has given up its wait for the key counts from when it was made: see replace_messages
    IF p_dedupe_modes && '{replace,debounce}' THEN
      v_now := least(v_now, nullif(current_setting('millrace.called_at', true), '')::timestamptz);
    END IF;
    IF p_dedupe_modes && '{replace,debounce}' AND strpos(array_to_string(p_headers, ''), '"millrace-stream"') > 0 THEN
      v_offsets := ARRAY(
        SELECT CASE WHEN h.header ->> 'millrace-stream' IS NULL THEN 0 ELSE (h.header ->> 'millrace-offset')::bigint END
          FROM unnest(p_headers::json[]) AS h (header));
    END IF;
    INSERT INTO "millrace"."dedupe_keys" AS k (queue_id, key, message_id, expires_at, until_done, unless_failed, first_sent_at, event_offset)
      SELECT o_queue_id, d.key, v_ids[d.position], v_now + CASE WHEN d.window_ms < 0 THEN 86400000 ELSE d.window_ms END * interval '1 ms',
          d.mode NOT IN ('window', 'unlessFailed'), d.mode = 'unlessFailed',
          CASE WHEN d.mode IN ('replace', 'debounce') THEN v_now END, nullif(v_offsets[d.position], 0)
        FROM "millrace"."first_of_dedupe_keys"(v_keys, p_dedupe_windows_ms, p_dedupe_modes) d
      ON CONFLICT (queue_id, key) DO UPDATE
        SET message_id = excluded.message_id, expires_at = excluded.expires_at, until_done = excluded.until_done,
            unless_failed = excluded.unless_failed, first_sent_at = excluded.first_sent_at, event_offset = excluded.event_offset
        -- a run keeps its key past the window until it has ended: take_dedupe_keys looks at that
        WHERE k.expires_at <= v_now AND NOT k.until_done
          AND NOT (SELECT q.is_job FROM "millrace"."queues" q WHERE q.id = o_queue_id);
    GET DIAGNOSTICS v_taken = ROW_COUNT;
    v_has_duplicates := v_taken < cardinality(array_remove(v_keys, NULL));
    IF v_has_duplicates THEN
      IF v_taken < (SELECT count(DISTINCT u.key) FROM unnest(v_keys) AS u (key)) THEN
        PERFORM "millrace"."take_dedupe_keys"(o_queue_id, v_ids, v_keys, p_dedupe_windows_ms, p_dedupe_modes);
        IF p_dedupe_modes && '{replace,debounce}' THEN
          v_ids := "millrace"."replace_messages"(p_queue, o_queue_id, v_now, v_ids, v_keys, p_dedupe_windows_ms, p_dedupe_modes, v_offsets);
          v_reused := ARRAY(SELECT u.id FROM unnest(v_ids, o_ids) AS u (id, drawn) WHERE u.id <> u.drawn);
        END IF;
      END IF;
    END IF;
    IF 0 > ANY (p_dedupe_windows_ms) THEN
      p_times := ARRAY(
        SELECT CASE WHEN u.window_ms < 0 THEN to_json(least(coalesce(u.at::timestamptz, v_now + u.delay_ms * interval '1 ms', v_now),
            (SELECT k.first_sent_at FROM "millrace"."dedupe_keys" k WHERE k.queue_id = o_queue_id AND k.key = u.key) - u.window_ms * interval '1 ms'
          )) #>> '{}' ELSE u.at END
          FROM unnest(v_keys, p_dedupe_windows_ms, p_delays_ms, p_times) AS u (key, window_ms, delay_ms, at));
    END IF;
    IF v_has_duplicates THEN
      o_ids := ARRAY(
        SELECT coalesce(k.message_id, v_ids[u.position])
          FROM unnest(v_keys) WITH ORDINALITY AS u (key, position)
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
  END IF;

  -- All messages after the first one with the same key are blocked immediately. They are committed together, so
  -- whoever settles the first one finds them. Where keys have no order, claims decide instead.
  IF cardinality(p_data) > 1 AND array_remove(p_keys, NULL) <> '{}' THEN
    IF NOT EXISTS (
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
  END IF;
  -- For a single message, the plain INSERT takes much less time. Change both together.
  IF cardinality(p_data) = 1 AND o_ids = v_ids THEN
    v_due_at := nullif(greatest(coalesce(p_times[1]::timestamptz, v_now + p_delays_ms[1] * interval '1 ms'), v_now), v_now);
    INSERT INTO "millrace"."messages" (id, due_at, queue_id, state, priority, attempts, max_attempts, lease_ms,
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, tenant, stamp, start_by)
      VALUES (v_ids[1], v_due_at, o_queue_id, CASE WHEN v_due_at IS NOT NULL THEN 'delayed' ELSE 'ready' END,
        coalesce(p_priorities[1], 0), 0, p_max_attempts[1], p_lease_ms[1], p_backoff_base_ms[1], p_backoff_max_ms[1],
        p_backoff_factors[1], v_now, p_types[1], p_keys[1], p_data[1]::json, p_headers[1]::json, coalesce(v_tenants[1], ''),
        CASE WHEN v_due_at IS NOT NULL OR v_has_front AND v_tenants[1] <> '' THEN v_ids[1] END,
        CASE WHEN v_start_within IS NOT NULL AND p_headers[1]::json ->> 'millrace-failed-run' IS NULL
          THEN coalesce(v_due_at, v_now) + v_start_within END);
  ELSE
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
  END IF;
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
-- From drizzle/functions/runs/latest_run.sql
-- Returns the id of a tenant's latest run with a dedupe key; null: there is none. A p_tenant of null means runs without a tenant.
--
-- Thousands of tenants may use one key, and a tenant may have millions of runs. So this skips back through `runs_dedupe_key` and
-- `runs_tenant` in turns, and only needs as many steps as the shorter list has runs.
CREATE OR REPLACE FUNCTION "millrace"."latest_run"(p_queue_id integer, p_key text, p_tenant text) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_through bigint := 9223372036854775807;
  v_run record;
BEGIN
  IF coalesce(p_tenant, '') = '' THEN
    RETURN (SELECT r.id FROM "millrace"."runs" r
      WHERE r.queue_id = p_queue_id AND r.dedupe_key BETWEEN p_key AND p_key AND coalesce(r.tenant, '') = ''
      ORDER BY r.dedupe_key DESC, r.id DESC LIMIT 1);
  END IF;
  LOOP
    SELECT r.id, r.tenant INTO v_run FROM "millrace"."runs" r
      WHERE r.queue_id = p_queue_id AND r.dedupe_key BETWEEN p_key AND p_key AND r.id <= v_through
      ORDER BY r.dedupe_key DESC, r.id DESC LIMIT 1;
    IF NOT FOUND OR v_run.tenant = p_tenant THEN
      RETURN v_run.id;
    END IF;
    v_through := (SELECT r.id FROM "millrace"."runs" r WHERE r.tenant BETWEEN p_tenant AND p_tenant AND r.id < v_run.id
      ORDER BY r.tenant DESC, r.id DESC LIMIT 1);
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/closed_by.sql
-- Says what keeps a run that has failed or was cancelled from going on by itself (R25); null: nothing does. Whatever closes a
-- caller also closes the runs below it. `CallerObstacle` in src/base/api/job.ts explains the values.
CREATE OR REPLACE FUNCTION "millrace"."closed_by"(p_id bigint) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_id bigint := p_id;
  v_reason text;
BEGIN
  WHILE v_id IS NOT NULL LOOP
    SELECT CASE
        WHEN r.state = 'cancelled' OR (SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = v_id) IS NULL THEN 'cancellation'
        WHEN o.run_id IS NULL THEN 'upgrade'
        WHEN o.closed_by IS NOT NULL THEN o.closed_by
        -- the job may have got the option since
        WHEN (SELECT j.declaration -> 'atMostOnce' FROM "millrace"."jobs" j WHERE j.queue_id = r.queue_id) IS NOT NULL THEN 'atMostOnce'
        WHEN o.until <= clock_timestamp() THEN 'deadline'
        WHEN r.dedupe_key IS NOT NULL AND "millrace"."latest_run"(r.queue_id, r.dedupe_key, r.tenant) > v_id THEN 'dedupeKey'
      END INTO v_reason
      FROM "millrace"."runs" r LEFT JOIN LATERAL (SELECT * FROM "millrace"."resumptions" o WHERE o.run_id = v_id OFFSET 0) o ON true
      WHERE r.id = v_id AND r.state || '' IN ('failed', 'cancelled');
    IF v_reason IS NOT NULL THEN
      RETURN CASE WHEN v_id = p_id THEN v_reason ELSE 'caller' END;
    END IF;
    v_id := "millrace"."caller_of"(v_id);
  END LOOP;
  RETURN NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/hold_dedupe_key.sql
-- Keeps senders from the dedupe key of a failed run that is about to go on by itself, and returns whether it still may. It may not
-- if a sender has the key just now, because that could be sending a later run.
CREATE OR REPLACE FUNCTION "millrace"."hold_dedupe_key"(p_id bigint, p_queue_id integer, p_key text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_tenant CONSTANT text := (SELECT r.tenant FROM "millrace"."runs" r WHERE r.id = p_id);
  v_key CONSTANT text := "millrace"."stored_dedupe_key"(p_key, v_tenant);
BEGIN
  PERFORM "millrace"."assign_shared_keys"(p_queue_id, ARRAY[p_key], ARRAY[v_tenant]);
  -- As in reopen_runs. Only an insert waits for a sender who is inserting the key.
  IF (SELECT k.key FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = v_key) IS NULL THEN
    INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done)
      VALUES (p_queue_id, v_key, p_id, clock_timestamp() + interval '24 hours', true) ON CONFLICT DO NOTHING;
  END IF;
  PERFORM FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = v_key FOR UPDATE SKIP LOCKED;
  RETURN FOUND AND "millrace"."closed_by"(p_id) IS NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/reopen_runs.sql
-- Lets runs whose dead letters were redriven continue at their failed steps (R7). A failure stays if the job's code has
-- started another step after it, because that step may have undone earlier ones. A run of bury_late also continues at the
-- steps that were being retried. Fan-outs that the end of their run has stopped go on.
CREATE OR REPLACE FUNCTION "millrace"."reopen_runs"(p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_late bigint[] := ARRAY(SELECT r.id FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND r.state || '' = 'cancelled');
  v_run record;
  v_step record;
  v_child record;
BEGIN
  UPDATE "millrace"."runs" r SET state = NULL, ended_at = NULL, error = NULL, cause_steps = NULL, key = NULL, data = NULL
    WHERE r.id = ANY (p_ids);
  DELETE FROM "millrace"."resumptions" o WHERE o.run_id = ANY (p_ids);
  -- in the order of note_children, because children may be ending
  PERFORM FROM "millrace"."fan_outs" f
    WHERE f.id = ANY (ARRAY(SELECT o.id FROM "millrace"."fan_outs" o WHERE o.run_id = ANY (p_ids))) ORDER BY f.id FOR UPDATE;
  -- They are unfinished again, so they get their dedupe keys back, unless other runs have them. With IS NOT NULL, Postgres 14
  -- would read the whole index of dedupe keys.
  PERFORM "millrace"."assign_shared_keys"(r.queue_id, ARRAY[r.dedupe_key], ARRAY[r.tenant])
    FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND coalesce(r.dedupe_key, '') <> '';
  INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done)
    SELECT r.queue_id, "millrace"."stored_dedupe_key"(r.dedupe_key, r.tenant), r.id, clock_timestamp() + interval '24 hours', true
      FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND coalesce(r.dedupe_key, '') <> ''
    ON CONFLICT DO NOTHING;
  -- The row of a key outlasts the run that had it: see take_dedupe_keys. If it is locked, a sender is taking it.
  FOR v_run IN
    SELECT r.id, r.queue_id, "millrace"."stored_dedupe_key"(r.dedupe_key, r.tenant) AS dedupe_key
      FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND coalesce(r.dedupe_key, '') <> ''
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
-- From drizzle/functions/events/tenant_publish_key.sql
-- The key in `publish_keys` for a tenant's idempotency key. Any other key with a line break begins with one, or with the name of a
-- source: see append. It has no settings, so that Postgres inlines it.
CREATE OR REPLACE FUNCTION "millrace"."tenant_publish_key"(p_key text, p_tenant text) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
  SELECT E'\t' OPERATOR(pg_catalog.||) p_tenant OPERATOR(pg_catalog.||) E'\n' OPERATOR(pg_catalog.||) p_key
$$;
--> statement-breakpoint
-- From drizzle/functions/events/append.sql
-- Appends events to a stream, in the caller's transaction. The stream is created with its first event. The arrays
-- are parallel, with one element per event. With an idempotency key, a repeated call within 24 hours returns the
-- offsets of the first call (o_replayed), or raises MR002 if the content hash differs. If all events have one tenant, the key is that tenant's own.
--
-- Without an idempotency key, p_content_hash is the events' origin: see assert_origin. An argument of its own would make
-- this another function, without the grants that roles have on it.
--
-- p_catalogue is the version of the stream's event types that the events were checked against ('': no types). If it
-- is outdated, nothing is stored, and o_offsets is null, or with p_must_match it raises MR007. If it is null, the
-- version isn't checked.
--
-- It runs with its owner's privileges, so that a role that publishes doesn't need privileges on the events table,
-- and can't bypass this function. That's why it has a fixed search path, and requires a grant.
CREATE OR REPLACE FUNCTION "millrace"."append"(
  p_stream text,
  p_types text[],
  p_keys text[],
  p_data text[],
  p_headers text[],
  p_idempotency_key text,
  p_content_hash text,
  p_tenants text[] DEFAULT NULL,
  p_catalogue text DEFAULT NULL,
  p_must_match boolean DEFAULT false,
  OUT o_stream_id integer,
  OUT o_offsets bigint[],
  OUT o_replayed boolean
)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off SET enable_seqscan = off AS $$
DECLARE
  v_lock_key integer;
  v_held text;
  v_last bigint;
  v_shown bigint;
  v_hash text;
  v_catalogue uuid;
  v_shared_keys_until timestamptz;
  v_is_shared boolean;
  v_key_tenant text;
  v_origin CONSTANT text := CASE WHEN p_idempotency_key IS NULL THEN p_content_hash END;
BEGIN
  -- the condition saves each publish a call
  IF has_function_privilege('public', '"millrace"."append"'::regproc::oid, 'EXECUTE') THEN
    PERFORM "millrace"."assert_caller"('"millrace"."append"', '"millrace"."publish_event"', '"millrace"."publish_on_commit"');
  END IF;
  o_replayed := false;
  -- Millrace's own streams can only be written by roles that manage webhooks.
  IF starts_with(p_stream, 'millrace.') AND NOT has_table_privilege(
      coalesce(nullif(current_setting('role'), 'none'), session_user), '"millrace"."webhooks"', 'UPDATE') THEN
    RAISE EXCEPTION 'the stream % is written by Millrace itself', p_stream USING ERRCODE = '42501';
  END IF;
  -- Every reader has to be able to hold an event, and an index its key. If everything together is small, the events
  -- don't have to be checked one by one.
  IF pg_column_size(p_data) > 4194304 OR pg_column_size(p_headers) > 65536 OR pg_column_size(p_keys) > 2048
      OR pg_column_size(p_types) > 1024 OR pg_column_size(p_tenants) > 512 THEN
    PERFORM FROM unnest(p_types, p_keys, p_data, p_headers, p_tenants) AS e (type, key, data, headers, tenant)
      WHERE octet_length(e.data) > 4194304 OR octet_length(e.headers) > 65536 OR octet_length(e.key) > 2048
        OR octet_length(e.type) > 1024 OR octet_length(e.tenant) > 512;
    IF FOUND THEN
      RAISE EXCEPTION 'an event is too large' USING ERRCODE = 'MR006',
        DETAIL = 'At most: 4 MiB of data, 64 KiB of headers, and 256, 512 and 128 characters of type, key and tenant.';
    END IF;
  END IF;
  -- Most calls need no closer look. A header's name can be written with escapes.
  IF (CASE WHEN v_origin IS NULL THEN array_to_string(p_headers, '') ~* E'"source"|\\\\u'
      ELSE v_origin <> 'table' OR pg_trigger_depth() = 0 END) THEN
    PERFORM "millrace"."assert_origin"(p_stream, v_origin, p_headers);
  END IF;
  -- Once per session, because this may be another server than before, with a sequence that was left behind.
  IF current_setting(btrim('"millrace"', '"') || '.offsets', true) IS DISTINCT FROM 'continued' THEN
    PERFORM "millrace"."continue_offsets"(false);
  END IF;
  SELECT s.id, s.catalogue_version, s.shared_keys_until INTO o_stream_id, v_catalogue, v_shared_keys_until
    FROM "millrace"."streams" s WHERE s.name = p_stream;
  IF NOT FOUND THEN
    IF p_stream !~ '^[A-Za-z0-9][A-Za-z0-9._:-]{0,127}$' THEN
      RAISE EXCEPTION 'a stream name has 1 to 128 letters, digits, ".", "_", ":" and "-", and begins with a letter or digit'
        USING ERRCODE = '22023';
    END IF;
    o_stream_id := "millrace"."ensure_stream"(p_stream);
    SELECT s.catalogue_version INTO v_catalogue FROM "millrace"."streams" s WHERE s.id = o_stream_id;
  END IF;
  -- The ids of a source begin with its name and a line break (append_received), so callers' keys with a line break are
  -- kept apart by one in front, and tenants' keys by their tenant. Those that an earlier release has stored count until they expire.
  IF p_idempotency_key IS NOT NULL THEN
    IF strpos(p_idempotency_key, chr(10)) > 0 THEN
      PERFORM FROM "millrace"."publish_keys" k WHERE k.stream_id = o_stream_id AND k.key = p_idempotency_key
        AND k.content_hash <> '' AND k.expires_at > clock_timestamp() + interval '1 minute' AND NOT starts_with(k.key, chr(10))
        AND k.tenant IS NOT DISTINCT FROM p_tenants[1];
      IF NOT FOUND THEN
        p_idempotency_key := chr(10) || p_idempotency_key;
      END IF;
    END IF;
    IF p_tenants[1] = ALL (p_tenants) THEN
      IF v_shared_keys_until > now() THEN
        PERFORM FROM "millrace"."publish_keys" k WHERE k.stream_id = o_stream_id AND k.key = p_idempotency_key
          AND k.tenant || '' = p_tenants[1] AND k.expires_at > clock_timestamp();
        v_is_shared := FOUND;
      END IF;
      IF v_is_shared IS NOT TRUE THEN
        p_idempotency_key := "millrace"."tenant_publish_key"(p_idempotency_key, p_tenants[1]);
      END IF;
      v_key_tenant := p_tenants[1];
    END IF;
  END IF;
  IF p_catalogue <> coalesce(v_catalogue::text, '') THEN
    -- A repeated call stores nothing, so it succeeds even with outdated types. Keys that expire within a minute don't
    -- count, because they could be gone before the lookup below.
    PERFORM FROM "millrace"."publish_keys" k WHERE k.stream_id = o_stream_id AND k.key = p_idempotency_key
      AND k.expires_at > clock_timestamp() + interval '1 minute';
    IF NOT FOUND AND p_must_match THEN
      RAISE EXCEPTION 'the event types of the stream % have changed', p_stream USING ERRCODE = 'MR007';
    ELSIF NOT FOUND THEN
      RETURN;
    END IF;
  END IF;

  -- Events about a tenant's webhook belong to that tenant.
  IF p_stream = 'millrace.webhooks' THEN
    p_tenants := ARRAY(
      SELECT (SELECT w.tenant FROM "millrace"."webhooks" w WHERE w.id = k.id)
        FROM unnest(p_keys) WITH ORDINALITY AS k (id, place) ORDER BY k.place);
  END IF;

  -- Before taking the lock, because waiting here for a concurrent call with the same key must not hold back
  -- readers.
  IF p_idempotency_key IS NOT NULL THEN
    INSERT INTO "millrace"."publish_keys" AS k (stream_id, key, content_hash, tenant, expires_at)
      VALUES (o_stream_id, p_idempotency_key, p_content_hash, v_key_tenant, clock_timestamp() + interval '24 hours')
      ON CONFLICT (stream_id, key) DO UPDATE
        SET content_hash = excluded.content_hash, tenant = excluded.tenant, offsets = NULL,
          expires_at = excluded.expires_at
        WHERE k.expires_at < clock_timestamp();
    IF NOT FOUND THEN
      SELECT k.content_hash, k.offsets INTO v_hash, o_offsets FROM "millrace"."publish_keys" k
        WHERE k.stream_id = o_stream_id AND k.key = p_idempotency_key;
      IF v_hash IS DISTINCT FROM p_content_hash THEN
        RAISE EXCEPTION 'the idempotency key was used with other content' USING ERRCODE = 'MR002';
      END IF;
      o_replayed := true;
      RETURN;
    END IF;
  END IF;

  -- By this lock, readers recognise publishers among all sessions that hold such an advisory lock: see horizon. It
  -- has to come first.
  LOCK TABLE "millrace"."events" IN ROW EXCLUSIVE MODE;
  v_lock_key := "millrace"."stream_lock_key"(o_stream_id);
  -- the same as last_offset, but faster; null before the first offset
  v_last := pg_sequence_last_value('"millrace"."event_offset"');
  IF v_last IS NULL THEN
    v_last := "millrace"."last_offset"();
  END IF;
  v_shown := v_last;
  -- One lock per stream and transaction is enough, because the first one shows the lowest L. More would fill up the
  -- lock table if a transaction publishes thousands of times. The setting remembers the lock. It is local to the
  -- transaction, and is rolled back with a savepoint, as the lock is. The caller could change it, so it is only a
  -- hint: the lock is taken again, and its value has to be one that readers can interpret.
  v_held := coalesce(current_setting('millrace.held', true), '');
  IF v_held <> '' THEN
    v_shown := coalesce(
      nullif(split_part(split_part(v_held, ',' || v_lock_key || '=', 2), ',', 1), '')::bigint, v_last);
    IF v_shown NOT BETWEEN v_last - 1073741824 AND v_last THEN
      v_shown := v_last;
    END IF;
  END IF;
  -- This only fails if another database user holds an exclusive lock. Then another number avoids it.
  WHILE NOT pg_try_advisory_xact_lock_shared(v_lock_key, (v_shown & 2147483647)::integer) LOOP
    v_last := nextval('"millrace"."event_offset"');
    v_shown := v_last;
  END LOOP;
  IF v_shown = v_last THEN
    v_held := set_config('millrace.held', ',' || v_lock_key || '=' || v_last || ',' || v_held, true);
  END IF;

  -- Offsets may only be taken after this point. For a single event, the plain INSERT takes half the time.
  IF cardinality(p_types) = 1 THEN
    INSERT INTO "millrace"."events" (stream_id, "offset", type, key, data, headers, published_at, tenant, origin)
      VALUES (o_stream_id, nextval('"millrace"."event_offset"'), p_types[1], p_keys[1], p_data[1]::json,
        p_headers[1]::json, clock_timestamp(), p_tenants[1], v_origin)
      RETURNING ARRAY["offset"] INTO o_offsets;
  ELSE
    WITH inserted AS (
      INSERT INTO "millrace"."events" (stream_id, "offset", type, key, data, headers, published_at, tenant, origin)
      SELECT o_stream_id, nextval('"millrace"."event_offset"'), e.type, e.key, e.data::json, e.headers::json,
             clock_timestamp(), e.tenant, v_origin
        FROM unnest(p_types, p_keys, p_data, p_headers, p_tenants) AS e (type, key, data, headers, tenant)
      RETURNING "offset"
    )
    SELECT coalesce(array_agg(i."offset" ORDER BY i."offset"), '{}') INTO o_offsets FROM inserted i;
  END IF;

  IF p_idempotency_key IS NOT NULL THEN
    UPDATE "millrace"."publish_keys" k SET offsets = o_offsets
      WHERE k.stream_id = o_stream_id AND k.key = p_idempotency_key;
  END IF;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."append"(text, text[], text[], text[], text[], text, text, text[], text, boolean)
  FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/jobs/resend_run.sql
-- Gives its options to an undecided run, which the caller has locked. It is sent again, and keeps its id. It is cancelled if it
-- turns out to be a duplicate, or if p_choice is null, which skips its event.
--
-- @param p_run a row of messages
CREATE OR REPLACE FUNCTION "millrace"."resend_run"(p_run record, p_choice jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_is_early CONSTANT boolean := p_run.headers ->> 'millrace-undecided' = 'early';
  v_tenant CONSTANT text := p_run.headers ->> 'millrace-tenant';
  v_key CONSTANT text := "millrace"."stored_dedupe_key"(p_choice ->> 'dedupeKey', v_tenant);
  v_old_key text;
  v_id bigint;
  v_sent "millrace"."messages";
BEGIN
  -- an early run gives up the dedupe key that it had, and its delay has begun
  IF v_is_early THEN
    v_old_key := (SELECT r.dedupe_key FROM "millrace"."runs" r WHERE r.id = p_run.id);
    PERFORM "millrace"."assign_shared_keys"(p_run.queue_id, ARRAY[v_old_key, p_choice ->> 'dedupeKey'], ARRAY[v_tenant, v_tenant]);
    DELETE FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_run.queue_id AND k.message_id + 0 = p_run.id
      AND k.key = "millrace"."stored_dedupe_key"(v_old_key, v_tenant);
    UPDATE "millrace"."runs" r SET dedupe_key = NULL WHERE r.id = p_run.id;
    IF p_choice ? 'delayMs' THEN
      p_choice := p_choice || jsonb_build_object('delayMs',
        greatest(0, (p_choice ->> 'delayMs')::bigint - floor(extract(epoch FROM clock_timestamp() - p_run.sent_at) * 1000)::bigint));
    END IF;
    -- After the longest wait, replace_messages would give it the id of the run that it replaces, which would then vanish. So it is
    -- due at once, with a longest wait that isn't over.
    IF EXISTS (
      SELECT FROM "millrace"."dedupe_keys" k JOIN "millrace"."messages" m ON m.id = k.message_id
        WHERE (p_choice ->> 'dedupeWindowMs')::bigint < 0 AND k.queue_id = p_run.queue_id AND k.key = v_key
          AND k.first_sent_at - (p_choice ->> 'dedupeWindowMs')::bigint * interval '1 ms' <= clock_timestamp()
          AND m.state || '' IN ('ready', 'delayed', 'blocked') AND NOT "millrace"."has_started"(m.attempts, m.lapses, m.last_error, m.headers)
    ) THEN
      p_choice := p_choice - '{at,delayMs}'::text[] || '{"dedupeWindowMs":-2592000000}';
    END IF;
  END IF;
  IF p_choice IS NOT NULL THEN
    v_id := ("millrace"."send_chosen"(p_run.queue_id, ARRAY[p_run.data::text], ARRAY[p_run.type],
      ARRAY[(p_run.headers::jsonb - 'millrace-undecided')::text], ARRAY[p_choice]))[1];
  END IF;
  IF v_id IS NULL THEN
    PERFORM "millrace"."cancel_runs"(ARRAY[p_run.id],
      CASE WHEN p_choice IS NULL THEN 'runOptions has skipped its event' ELSE 'another run has its dedupe key' END, true);
    RETURN;
  END IF;
  -- It keeps its row, because a signal or a cancellation may be waiting for that. The stamp is for its earlier id: see move_front.
  DELETE FROM "millrace"."messages" m WHERE m.id = v_id RETURNING * INTO v_sent;
  UPDATE "millrace"."messages" m
    SET state = CASE WHEN m.state = 'blocked' AND m.key = v_sent.key THEN m.state ELSE v_sent.state END,
        due_at = v_sent.due_at, start_by = v_sent.start_by, key = v_sent.key, priority = v_sent.priority, headers = v_sent.headers,
        max_attempts = v_sent.max_attempts, lease_ms = v_sent.lease_ms, backoff_base_ms = v_sent.backoff_base_ms,
        backoff_max_ms = v_sent.backoff_max_ms, backoff_factor = v_sent.backoff_factor, attempts = 0, lease_token = NULL,
        last_error = NULL, counted = NULL, shares_key = NULL, paced_until = NULL, provisional = NULL, lapses = NULL,
        finish_by = NULL, worker = NULL, stamp = pg_sequence_last_value('"millrace"."messages_id_seq"'),
        -- a start limit has counted the claim that found it undecided (Q11)
        started = CASE WHEN v_is_early AND m.key IS NOT DISTINCT FROM v_sent.key AND v_sent.state = 'ready' THEN m.started END
    WHERE m.id = p_run.id;
  UPDATE "millrace"."dedupe_keys" k SET message_id = p_run.id WHERE k.queue_id = p_run.queue_id AND k.key = v_key;
  WITH gone AS (DELETE FROM "millrace"."runs" r WHERE r.id = v_id RETURNING r.*)
  INSERT INTO "millrace"."runs" (id, queue_id, tenant, dedupe_key) SELECT p_run.id, g.queue_id, g.tenant, g.dedupe_key FROM gone g
    ON CONFLICT (id) DO UPDATE SET dedupe_key = excluded.dedupe_key;
  IF p_run.key IS NOT NULL AND (p_run.state = 'leased' OR p_run.key IS DISTINCT FROM v_sent.key) THEN
    PERFORM "millrace"."release_keys"(p_run.queue_id, ARRAY[p_run.key]);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/forget_runs.sql
-- For an erasure: cancels runs, and deletes them with their dedupe keys. Returns how many. It skips those that remove_runs does.
CREATE OR REPLACE FUNCTION "millrace"."forget_runs"(p_ids bigint[]) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_run record;
BEGIN
  FOR v_run IN SELECT r.id, r.queue_id, r.tenant, r.dedupe_key FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) LOOP
    -- both forms: see assign_shared_keys
    DELETE FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_run.queue_id
      AND k.key IN (v_run.dedupe_key, "millrace"."stored_dedupe_key"(v_run.dedupe_key, v_run.tenant)) AND k.message_id = v_run.id;
  END LOOP;
  PERFORM "millrace"."cancel_runs"(p_ids, NULL, false) WHERE p_ids <> '{}';
  -- a queue that is no job may have kept them
  DELETE FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.state || '' = 'done';
  RETURN "millrace"."remove_runs"(p_ids);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/erase_runs.sql
-- Cancels and deletes up to p_limit runs of a tenant (R9), its schedules, and the dedupe keys of its earlier runs. Returns whether
-- any are left, including runs that the others have started meanwhile.
CREATE OR REPLACE FUNCTION "millrace"."erase_runs"(p_tenant text, p_limit integer) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_run record;
BEGIN
  -- first, to wait for one that is firing
  DELETE FROM "millrace"."schedules" s WHERE s.tenant = p_tenant;
  PERFORM "millrace"."forget_runs"(ARRAY(
    SELECT r.id FROM "millrace"."runs" r WHERE r.tenant BETWEEN p_tenant AND p_tenant ORDER BY r.tenant DESC, r.id DESC LIMIT p_limit));
  FOR v_run IN
    DELETE FROM "millrace"."dedupe_tenants" t WHERE t.ctid = ANY (ARRAY(
      SELECT o.ctid FROM "millrace"."dedupe_tenants" o WHERE o.tenant = p_tenant LIMIT p_limit)) RETURNING t.*
  LOOP
    -- both forms: see assign_shared_keys
    DELETE FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_run.queue_id
      AND k.key IN (v_run.key, "millrace"."stored_dedupe_key"(v_run.key, p_tenant)) AND k.message_id = v_run.message_id;
  END LOOP;
  DELETE FROM "millrace"."cancellations" c WHERE c.tenant = p_tenant;
  -- with the lock of pass_turn, so that no claim waits for these rows
  PERFORM pg_advisory_xact_lock("millrace"."key_lock"(t.queue_id, E'\nturns')) FROM "millrace"."queue_turns" t WHERE t.tenant = p_tenant;
  DELETE FROM "millrace"."queue_turns" t WHERE t.tenant = p_tenant;
  RETURN EXISTS (SELECT FROM "millrace"."runs" r WHERE r.tenant = p_tenant)
    OR EXISTS (SELECT FROM "millrace"."dedupe_tenants" t WHERE t.tenant = p_tenant);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/has_several_tenants.sql
-- Whether a job has runs with this dedupe key for more than one tenant. Runs without a tenant count as one tenant.
--
-- It reads all runs with the key, which can be many. So in a job that has never started a tenant's run, it stops after the latest 100.
CREATE OR REPLACE FUNCTION "millrace"."has_several_tenants"(p_queue text, p_key text) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_queue record;
  v_first text;
  v_tenant text;
BEGIN
  SELECT q.id, q.has_tenants INTO v_queue FROM "millrace"."queues" q WHERE q.name = p_queue;
  -- a run without a tenant has no row in `runs` until its job is declared
  v_first := (SELECT m.tenant FROM "millrace"."messages" m
    WHERE m.id = (SELECT k.message_id FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_queue.id AND k.key = p_key));
  FOR v_tenant IN
    SELECT coalesce(r.tenant, '') FROM "millrace"."runs" r WHERE r.queue_id = v_queue.id AND r.dedupe_key BETWEEN p_key AND p_key
      ORDER BY r.dedupe_key DESC, r.id DESC LIMIT CASE WHEN NOT v_queue.has_tenants THEN 100 END
  LOOP
    v_first := coalesce(v_first, v_tenant);
    IF v_tenant <> v_first THEN
      RETURN true;
    END IF;
  END LOOP;
  RETURN false;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/locate_run.sql
-- Returns the id of a job's run: p_id, or that of p_tenant's latest one with p_dedupe_key; null: there is none. Without a tenant,
-- the key may belong to any one tenant, and is refused if it belongs to several (Q15).
CREATE OR REPLACE FUNCTION "millrace"."locate_run"(p_queue text, p_id bigint, p_dedupe_key text, p_tenant text) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_queue_id integer := (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_queue);
  v_id bigint := p_id;
  v_tenant text := p_tenant;
  v_latest bigint;
BEGIN
  IF p_id IS NULL THEN
    IF p_tenant IS NOT NULL THEN
      v_latest := "millrace"."latest_run"(v_queue_id, p_dedupe_key, p_tenant);
    ELSIF "millrace"."has_several_tenants"(p_queue, p_dedupe_key) THEN
      -- the same words as in src/work/steps/run-address.ts
      RAISE EXCEPTION 'several tenants have a run with this dedupe key: also pass the tenant, as in { dedupeKey, tenant }, or use the run''s id'
        USING ERRCODE = 'MR005';
    ELSE
      SELECT r.id, r.tenant INTO v_latest, v_tenant FROM "millrace"."runs" r
        WHERE r.queue_id = v_queue_id AND r.dedupe_key BETWEEN p_dedupe_key AND p_dedupe_key ORDER BY r.dedupe_key DESC, r.id DESC LIMIT 1;
    END IF;
    -- dedupe_keys has the keys of runs that were sent before the job was declared, but forgets them after their window
    v_id := (SELECT k.message_id FROM "millrace"."dedupe_keys" k
      WHERE k.queue_id = v_queue_id AND k.key = "millrace"."stored_dedupe_key"(p_dedupe_key, v_tenant));
    -- an early run takes no key away from another run, but is about to
    IF v_id IS NULL OR v_latest > v_id AND "millrace"."is_early"(v_queue_id, v_latest) THEN
      v_id := v_latest;
    END IF;
  END IF;
  RETURN CASE WHEN v_queue_id = coalesce(
    (SELECT m.queue_id FROM "millrace"."messages" m WHERE m.id = v_id),
    (SELECT r.queue_id FROM "millrace"."runs" r WHERE r.id = v_id)) THEN v_id END;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/queue_event.sql
-- Checks the arguments of publish_on_commit, and keeps the event for publish_queued. It refuses now what append would refuse at
-- the commit, but takes none of append's locks, so nobody waits for the caller. The arguments are as publish_text takes them.
--
-- Each row fires the trigger itself, and stays out of queue_change's list. Otherwise it could have that list published while an
-- earlier change of a watched row is still on its way.
CREATE OR REPLACE FUNCTION "millrace"."queue_event"(
  p_stream text,
  p_type text,
  p_data text,
  p_data_type regtype,
  p_data_is_null boolean,
  p_key text,
  p_tenant text,
  p_headers jsonb,
  p_idempotency_key text
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_data text;
  v_headers text;
  v_hash text;
  v_key text;
  v_ignored boolean;
BEGIN
  -- assignments, because PERFORM would start the executor
  v_ignored := "millrace"."assert_caller"('"millrace"."publish_on_commit"') IS NULL;
  -- The trigger can't be enabled for such sessions, because a logical replica would then publish the event again.
  IF current_setting('session_replication_role') = 'replica' THEN
    RAISE EXCEPTION 'publish_on_commit needs a trigger, which session_replication_role = replica turns off'
      USING ERRCODE = '55000', HINT = 'Call publish_event instead.';
  END IF;
  -- the cast checks the syntax
  v_data := "millrace"."storable_json_2"(CASE WHEN NOT p_data_is_null THEN p_data END, p_data_type)::json;
  v_headers := "millrace"."storable_headers"(p_headers);
  v_ignored := "millrace"."assert_name"('stream', p_stream) IS NULL
    OR "millrace"."assert_labels"(coalesce(p_type, ''), p_key, p_tenant) IS NULL;
  IF v_headers IS NOT NULL THEN
    PERFORM "millrace"."assert_origin"(p_stream, NULL, ARRAY[v_headers]);
  END IF;
  IF p_tenant IS NOT NULL THEN
    PERFORM "millrace"."assert_resident"(ARRAY[p_tenant]) FROM "millrace"."installation" i WHERE i.database_name IS NOT NULL;
  END IF;
  IF p_idempotency_key IS NOT NULL THEN
    v_hash := "millrace"."content_hash"(p_idempotency_key, p_type, p_key, v_data, p_headers, p_tenant);
    -- These reads would make serializable transactions fail each other, even with different keys.
    IF current_setting('transaction_isolation') <> 'serializable' THEN
      -- append explains the line break
      v_key := CASE WHEN strpos(p_idempotency_key, chr(10)) > 0 THEN chr(10) ELSE '' END || p_idempotency_key;
      IF v_hash <> coalesce(
          (SELECT q.content_hash FROM "millrace"."queued_changes" q
            WHERE q.stream = p_stream AND q.idempotency_key = p_idempotency_key AND q.event_tenant IS NOT DISTINCT FROM p_tenant LIMIT 1),
          (SELECT k.content_hash FROM "millrace"."publish_keys" k
            WHERE k.stream_id = (SELECT s.id FROM "millrace"."streams" s WHERE s.name = p_stream)
              AND k.key = CASE WHEN p_tenant IS NULL THEN v_key ELSE "millrace"."tenant_publish_key"(v_key, p_tenant) END
              AND k.expires_at >= clock_timestamp())) THEN
        RAISE EXCEPTION 'the idempotency key was used with other content' USING ERRCODE = 'MR002';
      END IF;
    END IF;
  END IF;
  -- also after SET CONSTRAINTS ALL IMMEDIATE
  SET CONSTRAINTS "millrace"."publish_queued" DEFERRED;
  INSERT INTO "millrace"."queued_changes" (stream, type, key, event_tenant, data, headers, idempotency_key, content_hash)
    VALUES (p_stream, p_type, p_key, p_tenant, v_data, v_headers, p_idempotency_key, v_hash);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/settle_early.sql
-- The part of route_chosen for the events that start_early has had. Their runs get the options that were chosen now, or are
-- cancelled. Returns the choices that are left for start_chosen.
--
-- It only waits for a run to cancel it: the transaction that has signalled one may need the trigger next. decide_run
-- gives a busy run its options, like one that `runOptions` has failed for.
--
-- But decide_run only sees a run once it is claimed, and an outdated delay or key can put that off for long. So this first tries
-- for 200 ms to lock all runs whose key changes, or whose delay gets over a second shorter. It holds no run while it sleeps.
--
-- @param p_trigger a row of job_triggers
-- @param p_through with p_ahead, the events of the page. Those without a choice are skipped
CREATE OR REPLACE FUNCTION "millrace"."settle_early"(p_trigger record, p_choices jsonb, p_through bigint, p_ahead bigint[]) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_choices CONSTANT jsonb := (SELECT jsonb_object_agg(c ->> 'offset', c) FROM jsonb_array_elements(p_choices) AS c);
  v_job CONSTANT text := (SELECT q.name FROM "millrace"."queues" q WHERE q.id = p_trigger.queue_id);
  v_event record;
  v_run "millrace"."messages";
  v_tenant text;
  -- the event's dedupe key with its tenant
  v_key text;
  v_keeps_key boolean;
  v_is_free boolean;
  v_settled bigint[] := '{}';
  v_outdated bigint[];
  v_old_keys bigint[];
BEGIN
  SELECT array_agg(m.id), array_agg("millrace"."key_lock"(p_trigger.queue_id, m.old_key)) FILTER (WHERE m.old_key IS NOT NULL)
    INTO v_outdated, v_old_keys
    FROM jsonb_each_text(p_trigger.early_runs) e
      CROSS JOIN jsonb_to_record(v_choices -> e.key) AS c (key text, "delayMs" double precision, at timestamptz, error text, unreadable text)
      CROSS JOIN LATERAL (
        SELECT m.id, m.state, m.sent_at, m.due_at, nullif(m.key, c.key) AS old_key FROM "millrace"."messages" m
          WHERE m.id = e.value::bigint AND e.key::bigint = (SELECT n."offset" FROM "millrace"."run_events" n WHERE n.run_id = m.id) OFFSET 0) m
    WHERE (e.key::bigint <= p_through OR e.key::bigint = ANY (p_ahead)) AND c.error IS NULL AND c.unreadable IS NULL
      AND (m.old_key IS NOT NULL OR m.state <> 'leased'
        AND m.due_at > greatest(clock_timestamp(), c.at, m.sent_at + c."delayMs" * interval '1 ms') + interval '1 second');
  FOR v_try IN 1..20 LOOP
    EXIT WHEN v_outdated IS NULL;
    -- all or none: the exception gives the locks back
    BEGIN
      EXIT WHEN "millrace"."try_locks"(v_old_keys, 0) IS NULL AND "millrace"."try_lock_runs"(v_outdated, true, 0) IS NULL;
      RAISE no_data_found;
    EXCEPTION WHEN no_data_found THEN
      PERFORM pg_sleep(0.01);
    END;
  END LOOP;

  FOR v_event IN
    SELECT u.*, r.*, u."offset" <> (SELECT n."offset" FROM "millrace"."run_events" n WHERE n.run_id = u.id) AS is_duplicate
      FROM (SELECT e.key::bigint AS "offset", e.value::bigint AS id, v_choices -> e.key AS choice
        FROM jsonb_each_text(p_trigger.early_runs) e WHERE e.value IS NOT NULL) u
      CROSS JOIN jsonb_to_record(u.choice) AS r (key text, "dedupeKey" text, "dedupeMode" text, "dedupeWindowMs" bigint)
      WHERE u."offset" <= p_through OR u."offset" = ANY (p_ahead) ORDER BY u."offset"
  LOOP
    v_keeps_key := v_event."dedupeKey" = (SELECT r.dedupe_key FROM "millrace"."runs" r WHERE r.id = v_event.id);
    IF v_event.is_duplicate THEN
      -- if the caller has cancelled that run, this event doesn't start it again
      v_settled := v_settled || CASE WHEN v_keeps_key AND v_event."dedupeMode" NOT IN ('replace', 'debounce')
        AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = v_event.id) IS NULL
        AND (SELECT r.error IS NULL FROM "millrace"."runs" r WHERE r.id = v_event.id) THEN ARRAY[v_event."offset"] END;
      CONTINUE;
    END IF;
    v_settled := v_settled || v_event."offset";
    v_tenant := (SELECT e.tenant FROM "millrace"."events" e WHERE e.stream_id = p_trigger.stream_id AND e."offset" = v_event."offset");
    PERFORM "millrace"."assign_shared_keys"(p_trigger.queue_id, ARRAY[v_event."dedupeKey"], ARRAY[v_tenant]);
    v_key := "millrace"."stored_dedupe_key"(v_event."dedupeKey", v_tenant);
    -- a run that was sent after it has replaced it, and the events before it
    UPDATE "millrace"."dedupe_keys" k SET event_offset = greatest(k.event_offset, v_event."offset")
      WHERE v_event."dedupeMode" IN ('replace', 'debounce') AND k.queue_id = p_trigger.queue_id AND k.key = v_key
        AND k.message_id + 0 > v_event.id AND (SELECT n.run_id FROM "millrace"."run_events" n WHERE n.run_id = k.message_id) IS NULL;
    IF FOUND THEN
      PERFORM "millrace"."cancel_replaced"(v_job, ARRAY[v_event.id], true);
      CONTINUE;
    END IF;
    SELECT * INTO v_run FROM "millrace"."messages" m
      WHERE m.id = v_event.id AND m.headers ->> 'millrace-undecided' = 'early' FOR UPDATE SKIP LOCKED;
    v_is_free := FOUND AND (v_event.choice ?| '{error,unreadable}') IS NOT TRUE;
    -- others take the key first
    IF v_is_free AND v_run.key IS NOT NULL AND (v_run.state = 'leased' OR v_run.key IS DISTINCT FROM v_event.key) THEN
      v_is_free := pg_try_advisory_xact_lock("millrace"."key_lock"(p_trigger.queue_id, v_run.key));
    END IF;
    IF v_is_free THEN
      PERFORM "millrace"."resend_run"(v_run, v_event.choice);
    ELSIF v_keeps_key AND v_event.id IS DISTINCT FROM (
      SELECT k.message_id FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_trigger.queue_id AND k.key = v_key
    ) THEN
      -- it is busy or has ended, but takes its dedupe key all the same
      INSERT INTO "millrace"."dedupe_keys" AS k (queue_id, key, message_id, expires_at, until_done)
        VALUES (p_trigger.queue_id, v_key, 0, clock_timestamp(), true)
        ON CONFLICT (queue_id, key) DO UPDATE SET until_done = k.until_done WHERE false;
      PERFORM "millrace"."take_dedupe_keys"(p_trigger.queue_id, ARRAY[v_event.id], ARRAY[v_key],
        ARRAY[v_event."dedupeWindowMs"], ARRAY[v_event."dedupeMode"]);
      PERFORM "millrace"."replace_messages"(v_job, p_trigger.queue_id, clock_timestamp(), ARRAY[v_event.id], ARRAY[v_key],
        ARRAY[0::bigint], ARRAY[v_event."dedupeMode"], ARRAY[v_event."offset"]);
    END IF;
    PERFORM "millrace"."cancel_runs"(ARRAY[v_event.id], format('the event %s has cancelled it', n.type), true) FROM "millrace"."cancellations" n
      WHERE n.tenant = coalesce(v_tenant, '') AND n.key = v_event.key
        AND n.queue_id = p_trigger.queue_id AND n."offset" + 0 > v_event."offset";
  END LOOP;
  RETURN (SELECT jsonb_agg(c) FROM jsonb_array_elements(p_choices) AS c WHERE (c ->> 'offset')::bigint <> ALL (v_settled));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/start_chosen.sql
-- The part of route_chosen that creates runs, like route_to_job. Some end at once: those that a later event has cancelled (J7),
-- and those whose `runOptions` has failed (J6). They are sent without their keys, so that they wait for no other run.
--
-- @param p_trigger a row of job_triggers
CREATE OR REPLACE FUNCTION "millrace"."start_chosen"(p_trigger record, p_choices jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_stream text := (SELECT s.name FROM "millrace"."streams" s WHERE s.id = p_trigger.stream_id);
  v_may_be_cancelled boolean := EXISTS (SELECT FROM "millrace"."cancellations" c WHERE c.queue_id = p_trigger.queue_id);
  v_group record;
  v_ids bigint[];
  v_lease uuid;
BEGIN
  FOR v_group IN
    SELECT r.cancelled_by, r.choice ? 'error' AS has_failed, array_agg(r.choice ORDER BY r."offset") AS choices,
        array_agg(r."offset" ORDER BY r."offset") AS offsets, array_agg(r.type ORDER BY r."offset") AS types,
        array_agg(r.headers ORDER BY r."offset") AS headers, array_agg(r.data ORDER BY r."offset") AS data
      FROM (
        -- Cancelled runs are sent first. So the duplicate of an earlier event that isn't cancelled stays with that one, where it
        -- is dropped, and can't take its dedupe key.
        SELECT o.choice, o."offset", o.type, o.data, o.headers,
            CASE WHEN o.choice ->> 'dedupeKey' IS NULL OR o.choice ->> 'dedupeMode' IN ('replace', 'debounce')
              OR every(o.cancelled_by IS NOT NULL) OVER (PARTITION BY o.tenant, o.choice ->> 'dedupeKey' ORDER BY o."offset")
              THEN o.cancelled_by END AS cancelled_by
        FROM (
          SELECT c.choice, e."offset", e.type, e.tenant,
              CASE WHEN octet_length(e.text) >= 512 AND e."offset" > p_trigger.shares_after
                THEN format('"Stored with its event: %s bytes"', octet_length(e.text)) ELSE e.text END AS data,
              ("millrace"."run_headers"(v_stream, e."offset", e.published_at, e.tenant, e.headers) || CASE
                WHEN c.choice ?| '{error,unreadable,early}' THEN jsonb_build_object('millrace-event-key', coalesce(e.key, ''),
                  'millrace-undecided', CASE WHEN c.choice ? 'early' THEN 'early' ELSE '1' END)
                -- a run that is cancelled at once has no key yet when its `onEnd` is sent
                WHEN c.choice ->> 'key' IS DISTINCT FROM e.key OR v_may_be_cancelled THEN jsonb_build_object('millrace-event-key', coalesce(e.key, ''))
                ELSE '{}' END)::text AS headers,
              CASE WHEN v_may_be_cancelled AND NOT c.choice ? 'early' THEN (
                SELECT n.type FROM "millrace"."cancellations" n
                  WHERE n.tenant = coalesce(e.tenant, '') AND n.key = c.choice ->> 'key' AND n.queue_id = p_trigger.queue_id
                    AND n."offset" + 0 > e."offset") END AS cancelled_by
            FROM jsonb_array_elements(p_choices) AS c (choice) CROSS JOIN LATERAL (
              SELECT e.*, e.data::text AS text FROM "millrace"."events" e
                WHERE e.stream_id = p_trigger.stream_id AND e."offset" = (c.choice ->> 'offset')::bigint OFFSET 0) e
            WHERE e."offset" > p_trigger."offset" AND (e."offset" = ANY (p_trigger.routed_ahead)) IS NOT TRUE
              AND e."offset" > coalesce((SELECT t.erase_through FROM "millrace"."tenants" t WHERE t.name = e.tenant), 0)
            OFFSET 0
        ) o
      ) r
      GROUP BY 1, 2 ORDER BY 1 NULLS LAST, 2
  LOOP
    v_ids := "millrace"."send_chosen"(p_trigger.queue_id, v_group.data, v_group.types, v_group.headers,
      CASE WHEN v_group.cancelled_by IS NULL THEN v_group.choices ELSE ARRAY(SELECT unnest(v_group.choices) - 'key') END);
    PERFORM "millrace"."note_run_events"(p_trigger.stream_id, v_ids, v_group.offsets, v_group.data);
    IF v_group.cancelled_by IS NOT NULL THEN
      PERFORM "millrace"."cancel_runs"(array_remove(v_ids, NULL), format('the event %s has cancelled it', v_group.cancelled_by), true, false);
      FOR v_place IN 1..cardinality(v_ids) LOOP
        UPDATE "millrace"."runs" r SET key = v_group.choices[v_place] ->> 'key' WHERE r.id = v_ids[v_place];
      END LOOP;
    ELSIF v_group.has_failed THEN
      v_lease := gen_random_uuid();
      UPDATE "millrace"."messages" m SET state = 'leased', lease_token = v_lease, due_at = clock_timestamp(), attempts = 1
        WHERE m.id = ANY (v_ids);
      PERFORM "millrace"."bury_messages"(p_trigger.queue_id, v_ids, array_fill(v_lease, ARRAY[cardinality(v_ids)]),
        ARRAY(SELECT unnest(v_group.choices) ->> 'error'));
    END IF;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/send.sql
-- Sends messages outside a transaction, in one round trip: send, COMMIT, and only then wake. See `publish` for the
-- reason. Inside a transaction, this raises 2D000: call `send_messages` and `wake_queue` instead.
CREATE OR REPLACE PROCEDURE "millrace"."send"(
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
  INOUT o_queue_id integer DEFAULT NULL,
  INOUT o_ids bigint[] DEFAULT NULL,
  INOUT o_sent bigint[] DEFAULT NULL
)
LANGUAGE plpgsql AS $$
DECLARE
  v_lock_timeout CONSTANT pg_catalog.text := pg_catalog.current_setting('lock_timeout');
  v_called_at CONSTANT pg_catalog.text := pg_catalog.current_setting('millrace.called_at', true);
BEGIN
  IF pg_catalog.current_setting('transaction_isolation') OPERATOR(pg_catalog.<>) 'read committed' THEN
    COMMIT;
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
  END IF;
  IF "millrace"."announce_wake"('queue', p_queue) THEN
    SET LOCAL synchronous_commit = off;
    SET LOCAL lock_timeout TO DEFAULT;
    COMMIT AND CHAIN;
  END IF;
  IF pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.=) 'off' THEN
    SET LOCAL synchronous_commit = on;
  END IF;
  -- The call's arguments may have set it for the transaction, which a commit above has ended. It never applies to a commit.
  IF pg_catalog.current_setting('lock_timeout') OPERATOR(pg_catalog.<>) v_lock_timeout THEN
    PERFORM pg_catalog.set_config('lock_timeout', v_lock_timeout, true);
  END IF;
  IF v_called_at OPERATOR(pg_catalog.<>) '' THEN
    PERFORM pg_catalog.set_config('millrace.called_at', v_called_at, true);
  END IF;
  SELECT s.o_queue_id, s.o_ids, s.o_sent INTO o_queue_id, o_ids, o_sent
    FROM "millrace"."send_messages"(p_queue, p_data, p_types, p_keys, p_headers, p_priorities, p_delays_ms,
      p_times, p_max_attempts, p_lease_ms, p_backoff_base_ms, p_backoff_max_ms, p_backoff_factors,
      p_dedupe_keys, p_dedupe_windows_ms, p_dedupe_modes) s;
  SET LOCAL lock_timeout TO DEFAULT;
  COMMIT AND CHAIN;
  -- Also if there are only duplicates, because the call that sent them may have ended before this.
  IF pg_catalog.cardinality(o_ids) OPERATOR(pg_catalog.>) 0 THEN
    SET LOCAL synchronous_commit = off;
    PERFORM "millrace"."wake_queue"(o_queue_id);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/send_one.sql
-- Sends one message in the caller's transaction, and wakes workers: see wake_after_write. It does what send_messages does, in
-- half the time, and leaves everything unusual to it. Change both together. The headers are a caller's, so none of them steers a run.
--
-- Returns JSON: the transaction's id, the result of wake_after_write, the queue's id, the message's id, and whether it is a
-- duplicate. As one text, that needs no query around the call, which Postgres would have to plan.
CREATE OR REPLACE FUNCTION "millrace"."send_one"(
  p_queue text,
  p_data text,
  p_type text,
  p_key text,
  p_headers text,
  p_priority bigint,
  p_delay_ms bigint,
  p_at text,
  p_max_attempts bigint,
  p_lease_ms bigint,
  p_backoff_base_ms bigint,
  p_backoff_max_ms bigint,
  p_backoff_factor double precision,
  p_dedupe_key text,
  p_dedupe_window_ms bigint,
  p_dedupe_mode text,
  p_waker text
) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET enable_seqscan = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_queue_id integer;
  v_is_job boolean;
  v_start_within interval;
  v_shared_keys_until timestamptz;
  v_id bigint;
  v_due_at timestamptz;
  v_headers json;
  v_tenant text;
  v_is_stamped boolean;
  v_is_duplicate boolean;
BEGIN
  <<usual>>
  BEGIN
    -- if the sequence needs a jump or a mark, send_messages sees to that
    SELECT q.id, q.is_job, q.start_within_ms * interval '1 ms', q.shared_keys_until
      INTO v_queue_id, v_is_job, v_start_within, v_shared_keys_until FROM "millrace"."queues" q
      WHERE q.name = p_queue AND current_setting(btrim('"millrace"', '"') || '.sequences', true) = 'continued'
        AND pg_sequence_last_value('"millrace"."messages_id_seq"') & 16383 < 16383;
    EXIT usual WHEN NOT FOUND OR p_dedupe_window_ms < 0;
    -- before the id is taken: see move_front
    LOCK TABLE "millrace"."messages" IN ROW EXCLUSIVE MODE;
    v_id := nextval('"millrace"."messages_id_seq"');
    -- Postgres sets up each expression anew in each transaction, so a plain message skips them all
    IF NOT (p_headers, p_dedupe_key, p_at, p_delay_ms) IS NULL THEN
      v_headers := p_headers::json;
      v_tenant := v_headers ->> 'millrace-tenant';
      IF p_dedupe_key IS NOT NULL THEN
        IF v_tenant IS NOT NULL AND v_shared_keys_until > v_now THEN
          -- see assign_shared_keys
          PERFORM FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_queue_id AND k.key = p_dedupe_key;
          EXIT usual WHEN FOUND;
          -- A stamp is never wrong, and saving the look for a front below pays for this one.
          v_is_stamped := true;
        END IF;
        INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done, unless_failed, first_sent_at)
          VALUES (v_queue_id, "millrace"."stored_dedupe_key"(p_dedupe_key, v_tenant), v_id, v_now + p_dedupe_window_ms * interval '1 ms',
            p_dedupe_mode NOT IN ('window', 'unlessFailed'), p_dedupe_mode = 'unlessFailed',
            CASE WHEN p_dedupe_mode IN ('replace', 'debounce') THEN v_now END)
          ON CONFLICT DO NOTHING;
        EXIT usual WHEN NOT FOUND;
      END IF;
      IF NOT (p_at, p_delay_ms) IS NULL THEN
        v_due_at := nullif(greatest(coalesce(p_at::timestamptz, v_now + p_delay_ms * interval '1 ms'), v_now), v_now);
        v_is_stamped := v_is_stamped OR v_due_at IS NOT NULL;
      END IF;
      IF v_tenant <> '' AND v_is_stamped IS NOT TRUE THEN
        v_is_stamped := current_setting('transaction_isolation') <> 'read committed'
          OR (SELECT f.rank FROM "millrace"."queue_fronts" f WHERE f.queue_id = v_queue_id ORDER BY f.rank LIMIT 1) IS NOT NULL;
      END IF;
      IF v_tenant IS NOT NULL OR v_is_job AND p_dedupe_key IS NOT NULL THEN
        INSERT INTO "millrace"."runs" (id, queue_id, tenant, dedupe_key) VALUES (v_id, v_queue_id, v_tenant, p_dedupe_key);
      END IF;
    END IF;
    INSERT INTO "millrace"."messages" (id, due_at, queue_id, state, priority, attempts, max_attempts, lease_ms,
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, tenant, stamp, start_by)
      VALUES (v_id, v_due_at, v_queue_id, CASE WHEN v_due_at IS NOT NULL THEN 'delayed' ELSE 'ready' END, p_priority, 0, p_max_attempts,
        p_lease_ms, p_backoff_base_ms, p_backoff_max_ms, p_backoff_factor, v_now, p_type, p_key, p_data::json, v_headers,
        coalesce(v_tenant, ''), CASE WHEN v_is_stamped THEN v_id END, coalesce(v_due_at, v_now) + v_start_within);
    v_is_duplicate := false;
  END;
  IF v_is_duplicate IS NULL THEN
    SELECT s.o_queue_id, s.o_ids[1], s.o_sent IS NOT DISTINCT FROM '{}' INTO v_queue_id, v_id, v_is_duplicate
      FROM "millrace"."send_messages"(p_queue, ARRAY[p_data], ARRAY[p_type], ARRAY[p_key], ARRAY[p_headers], ARRAY[p_priority],
        ARRAY[p_delay_ms], ARRAY[p_at], ARRAY[p_max_attempts], ARRAY[p_lease_ms], ARRAY[p_backoff_base_ms], ARRAY[p_backoff_max_ms],
        ARRAY[p_backoff_factor], CASE WHEN p_dedupe_key IS NOT NULL THEN ARRAY[p_dedupe_key] END, ARRAY[p_dedupe_window_ms],
        ARRAY[p_dedupe_mode]) s;
  END IF;
  RETURN json_build_array(pg_current_xact_id(), "millrace"."wake_after_write"('queue', p_queue, v_queue_id, p_waker), v_queue_id, v_id,
    v_is_duplicate);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/start_early.sql
-- Creates early runs, for a call whose code may be outdated (J5, R26). They have the caller's options, but don't start. Their
-- events still wait for a process that runs the job, and settle_early then gives them its options.
--
-- So nothing here may be final: no trigger moves, and no other run is replaced or cancelled. A run that would do that is sent
-- without its dedupe key, and locate_run prefers it. `early_runs` of the trigger gets the id of each event's run, or of the early
-- run that it is a duplicate of, or else null.
--
-- @param p_choices in order: see `EarlyChoice` in src/work/jobs/early-runs.ts
CREATE OR REPLACE FUNCTION "millrace"."start_early"(p_job text, p_routing text, p_choices jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_queue_id integer := (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_job);
  v_trigger "millrace"."job_triggers";
  v_event record;
  v_latest record;
  v_takes_over boolean;
  v_id bigint;
  v_unsent jsonb[];
  v_offsets bigint[];
  v_ids bigint[];
  v_early jsonb;
BEGIN
  -- in the order of route_chosen
  PERFORM FROM "millrace"."job_triggers" t WHERE t.queue_id = v_queue_id ORDER BY t.stream_id, t.cancels FOR UPDATE;
  FOR v_trigger IN
    SELECT * FROM "millrace"."job_triggers" t WHERE t.queue_id = v_queue_id AND t.routing = p_routing AND t.retired_at IS NULL AND NOT t.cancels
  LOOP
    v_early := coalesce(v_trigger.early_runs || '{}', '{}');
    v_trigger.early_runs := NULL;
    v_unsent := '{}';
    v_offsets := '{}';
    v_ids := '{}';
    FOR v_event IN
      SELECT c.choice, e.tenant, r.*, r."dedupeMode" IN ('replace', 'debounce') AS replaces,
          r."dedupeKey" IS NOT NULL AND r."offset" < max(r."offset") OVER (PARTITION BY e.tenant, r."dedupeKey", r."dedupeMode") AS is_followed
        FROM jsonb_array_elements(p_choices) AS c (choice) CROSS JOIN jsonb_to_record(c.choice)
          AS r ("streamId" integer, "offset" bigint, "dedupeKey" text, "dedupeMode" text, "cancelledAt" bigint)
          LEFT JOIN LATERAL (
            SELECT e.tenant FROM "millrace"."events" e WHERE e.stream_id = v_trigger.stream_id AND e."offset" = r."offset" OFFSET 0) e ON true
        WHERE r."streamId" = v_trigger.stream_id AND r."offset" > v_trigger."offset" AND NOT v_early ? r."offset"::text
        ORDER BY r."offset"
    LOOP
      SELECT r.id, coalesce(n."offset", 0) AS "offset", m.headers ->> 'millrace-undecided' = 'early' AS is_early INTO v_latest
        FROM "millrace"."latest_run"(v_queue_id, v_event."dedupeKey", v_event.tenant) AS r (id)
        LEFT JOIN "millrace"."run_events" n ON n.run_id = r.id LEFT JOIN "millrace"."messages" m ON m.id = r.id
        WHERE r.id IS NOT NULL;
      v_takes_over := v_event.replaces OR v_event."dedupeMode" <> 'window' AND v_latest."offset" < v_event."cancelledAt";
      v_id := NULL;
      IF v_event.replaces AND (v_event.is_followed OR v_latest."offset" > v_event."offset") THEN
        NULL;
      ELSIF v_latest.is_early AND NOT coalesce(v_takes_over, false) THEN
        v_id := v_latest.id;
      ELSE
        -- Its event is routed like any other, in case this one turns out not to replace it. So leave it to a worker that is
        -- there: that may be routing its event alone, which would get a second run.
        IF v_latest.is_early AND v_event.replaces AND v_early ? v_latest."offset"::text AND NOT EXISTS (
          SELECT FROM "millrace"."present_workers"() p JOIN "millrace"."workers" w ON w.name = p.o_name
            WHERE p.o_state IS NOT NULL AND p_job = ANY (w.jobs)
        ) THEN
          v_early := CASE WHEN "millrace"."cancel_replaced"(p_job, ARRAY[v_latest.id], false) = '{}' THEN v_early
            ELSE v_early || jsonb_build_object(v_latest."offset", NULL) END;
        END IF;
        v_unsent := v_unsent || ('{"early":true}' || CASE
          WHEN v_takes_over THEN v_event.choice - '{dedupeKey,dedupeMode,dedupeWindowMs}'::text[] ELSE v_event.choice END);
        -- the others are sent together, which is much faster
        IF v_takes_over OR v_event.is_followed THEN
          PERFORM "millrace"."start_chosen"(v_trigger, to_jsonb(v_unsent));
          v_unsent := '{}';
          INSERT INTO "millrace"."runs" (id, queue_id, dedupe_key)
            SELECT m.id, v_queue_id, v_event."dedupeKey" FROM "millrace"."run_events" n JOIN "millrace"."messages" m ON m.id = n.run_id
              WHERE v_takes_over AND n.stream_id = v_trigger.stream_id AND n."offset" = v_event."offset" AND m.queue_id + 0 = v_queue_id
            ON CONFLICT (id) DO UPDATE SET dedupe_key = excluded.dedupe_key;
        END IF;
      END IF;
      v_offsets := v_offsets || v_event."offset";
      v_ids := v_ids || v_id;
    END LOOP;
    PERFORM "millrace"."start_chosen"(v_trigger, to_jsonb(v_unsent));
    UPDATE "millrace"."job_triggers" t
      SET early_runs = v_early || (
        SELECT jsonb_object_agg(u.place, coalesce(u.id, (
            SELECT max(m.id) FROM "millrace"."run_events" n JOIN "millrace"."messages" m ON m.id = n.run_id
              WHERE n.stream_id = v_trigger.stream_id AND n."offset" = u.place AND m.queue_id + 0 = v_queue_id)))
          FROM unnest(v_offsets, v_ids) AS u (place, id))
      WHERE (t.stream_id, t.queue_id, t.cancels) = (v_trigger.stream_id, v_queue_id, false) AND v_offsets <> '{}';
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/sweep_queues.sql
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
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_queue_id integer;
  v_swept record;
  v_count bigint;
  v_has_refusals CONSTANT boolean := "millrace"."has_refusals"();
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
  PERFORM "millrace"."end_lost_transactions"(NULL);
  FOR v_queue_id IN SELECT q.id FROM "millrace"."queues" q ORDER BY q.id LOOP
    CONTINUE WHEN v_has_refusals AND NOT "millrace"."passes_alone"(
      'sweep', v_queue_id::text, 'SELECT "millrace"."sweep_queue"($1::integer, $2[1]::integer)', ARRAY[p_limit]);
    v_swept := "millrace"."sweep_queue"(v_queue_id, p_limit);
    o_released := o_released + v_swept.o_released;
    o_died := o_died + v_swept.o_died;
    o_removed := o_removed + v_swept.o_removed;
    o_more := o_more OR v_swept.o_more;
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
    UPDATE "millrace"."dedupe_keys" k SET expires_at = v_now + interval '1 day', until_done = true,
        -- as in assign_shared_keys, because senders only call that for a time
        key = coalesce((
          SELECT s.key FROM "millrace"."runs" r, "millrace"."stored_dedupe_key"(r.dedupe_key, r.tenant) AS s (key)
            WHERE r.id = k.message_id AND r.dedupe_key || '' = k.key
              AND (SELECT o.key FROM "millrace"."dedupe_keys" o WHERE o.queue_id = k.queue_id AND o.key = s.key) IS NULL), k.key)
      WHERE k.ctid = ANY (ARRAY(SELECT e.row FROM expired e WHERE e.held))
  ), gone AS (
    DELETE FROM "millrace"."dedupe_keys" k
      WHERE k.ctid = ANY (ARRAY(SELECT e.row FROM expired e WHERE NOT e.held))
  )
  SELECT count(*) FILTER (WHERE NOT e.held), o_more OR count(*) >= p_limit INTO o_forgotten, o_more FROM expired e;
  DELETE FROM "millrace"."dedupe_tenants" t WHERE t.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."dedupe_tenants" o WHERE o.expires_at <= v_now ORDER BY o.expires_at LIMIT p_limit FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS v_count = ROW_COUNT;
  o_more := o_more OR v_count >= p_limit;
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
-- Without drizzle/functions/runs/find_run.sql
-- The next release runs: DROP FUNCTION "millrace"."find_run";
