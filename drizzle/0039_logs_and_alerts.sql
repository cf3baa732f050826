-- Compatible with processes that know 0000_baseline.
CREATE TABLE "millrace"."job_alerts" (
	"queue_id" integer PRIMARY KEY NOT NULL,
	"pause_ms" integer,
	"paused_until" timestamp with time zone,
	"confirm_at" timestamp with time zone,
	"stall_seen_at" timestamp with time zone,
	"stall_reported_at" timestamp with time zone
);
--> statement-breakpoint
CREATE TABLE "millrace"."unreported_failures" (
	"at" timestamp with time zone NOT NULL,
	"run_id" bigint NOT NULL,
	"queue_id" integer NOT NULL,
	"count" integer NOT NULL,
	CONSTRAINT "unreported_failures_queue_id_at_run_id_pk" PRIMARY KEY("queue_id","at","run_id")
);
--> statement-breakpoint
-- From drizzle/functions/note_crashes.sql
-- Adds a failed attempt to the record of runs whose leases have run out (R20). The caller has locked their messages.
-- A run keeps its last 20: see src/steps/entry-kinds.ts.
CREATE OR REPLACE FUNCTION "millrace"."note_crashes"(p_queue_id integer, p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_run record;
BEGIN
  FOR v_run IN
    SELECT m.id, m.attempts, m.provisional, m.lease_token, m.due_at, coalesce((
        SELECT e.position FROM "millrace"."run_entries" e WHERE e.run_id = m.id AND e.kind = 'error'
          ORDER BY e.position DESC LIMIT 1), 0) + 1 AS position
      FROM "millrace"."messages" m
      WHERE m.id = ANY (p_ids) AND (SELECT q.is_job FROM "millrace"."queues" q WHERE q.id = p_queue_id)
  LOOP
    INSERT INTO "millrace"."run_entries" (run_id, kind, position, at, bytes, lease, number, attempt, type, data)
      VALUES (v_run.id, 'error', v_run.position, v_run.due_at, 0, v_run.lease_token, 0, v_run.attempts, 'crashed',
        json_build_object('error', json_build_object('name', 'Error', 'stack', NULL, 'fields', '{}'::json, 'causes', '[]'::json,
          'message', 'the lease ran out: the worker has crashed, was frozen or has lost the database'
            || CASE WHEN v_run.provisional THEN '. The run may not have started, so the attempt does not count' ELSE '' END)));
    DELETE FROM "millrace"."run_entries" e WHERE e.run_id = v_run.id AND e.kind = 'error' AND e.position <= v_run.position - 20;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/is_from_alert.sql
-- Whether a message with these headers goes back to an event of Millrace itself, so that reporting it could close a circle
-- (J10). src/ports/alert-mark.ts adds the header to what such a run sends or publishes.
CREATE OR REPLACE FUNCTION "millrace"."is_from_alert"(p_headers json) RETURNS boolean
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
  SELECT p_headers ->> 'millrace-alert' IS NOT NULL OR starts_with(p_headers ->> 'millrace-stream', 'millrace.') IS TRUE
$$;
--> statement-breakpoint
-- From drizzle/functions/has_alert_listener.sql
-- Whether a webhook or a job waits for the events of millrace.jobs. Otherwise, they are not worth a wake.
CREATE OR REPLACE FUNCTION "millrace"."has_alert_listener"() RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_id integer := (SELECT s.id FROM "millrace"."streams" s WHERE s.name = 'millrace.jobs');
BEGIN
  IF v_id IS NULL THEN
    RETURN false;
  END IF;
  RETURN EXISTS (SELECT FROM "millrace"."job_triggers" t WHERE t.stream_id = v_id AND t.retired_at IS NULL)
    OR (SELECT w.stream_id FROM "millrace"."webhooks" w WHERE w.stream_id >= v_id ORDER BY w.stream_id LIMIT 1) IS NOT DISTINCT FROM v_id;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/note_failures.sql
-- Leaves a note for publish_alerts that these runs of one job have become dead letters.
CREATE OR REPLACE FUNCTION "millrace"."note_failures"(p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_queue_id integer;
BEGIN
  INSERT INTO "millrace"."unreported_failures" (queue_id, at, run_id, count)
    SELECT min(d.queue_id), min(d.died_at), max(d.id), count(*) FROM "millrace"."dead_letters" d
      WHERE d.id = ANY (p_ids) AND NOT "millrace"."is_from_alert"(d.headers) HAVING count(*) > 0
    ON CONFLICT (queue_id, at, run_id) DO UPDATE SET count = unreported_failures.count + excluded.count
    RETURNING queue_id INTO v_queue_id;
  IF v_queue_id IS NULL OR NOT "millrace"."has_alert_listener"() THEN
    RETURN;
  END IF;
  -- in a process, the sweep keeps the time at which the pause ends; without a pause, the loop that routes events is faster
  PERFORM "millrace"."wake_queue"(v_queue_id);
  IF NOT EXISTS (SELECT FROM "millrace"."job_alerts" a WHERE a.queue_id = v_queue_id AND a.paused_until > clock_timestamp()) THEN
    PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', 't');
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
  PERFORM "millrace"."note_failures"(p_ids);
  PERFORM "millrace"."answer_callers"(p_ids);
  FOR v_dead IN
    SELECT * FROM "millrace"."dead_letters" d
      WHERE p_hooks AND d.id = ANY (p_ids) AND d.headers ->> 'millrace-failed-run' IS NULL ORDER BY d.id
  LOOP
    SELECT * INTO v_hook FROM "millrace"."send_messages"(p_queue, ARRAY[v_dead.data::text], ARRAY[v_dead.type], NULL,
      ARRAY[jsonb_strip_nulls(coalesce(v_dead.headers::jsonb, '{}') || jsonb_build_object('millrace-steps', NULL, 'millrace-reached', NULL,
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
-- From drizzle/functions/release_due.sql
-- Applies what has become due: delayed messages become ready. So do messages with expired leases, or they become
-- dead letters if that was their last attempt. It never waits: messages that another transaction has locked are
-- left for the next call.
--
-- A provisional attempt is given back (Q8): the message may never have started, or another one crashed the worker.
-- After two expired leases, workers run the message in a way that leaves no such doubt: see start_message.
CREATE OR REPLACE FUNCTION "millrace"."release_due"(
  p_queue_id integer,
  p_limit integer,
  OUT o_released bigint,
  OUT o_died bigint
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_from timestamptz := "millrace"."next_due_at"(p_queue_id);
  v_ids bigint[];
  v_keys text[];
  v_dead_ids bigint[];
  v_dead_leases uuid[];
  v_reasons text[];
  v_crashed bigint[];
BEGIN
  SELECT array_agg(d.id) FILTER (WHERE NOT d.exhausted),
      array_agg(DISTINCT d.key) FILTER (WHERE d.key IS NOT NULL AND d.state = 'leased'),
      array_agg(d.id) FILTER (WHERE d.exhausted),
      array_agg(d.lease_token) FILTER (WHERE d.exhausted),
      array_agg(format('the lease of attempt %s of %s ran out', d.attempts, d.max_attempts)
        || coalesce('; before that: ' || d.last_error, '')) FILTER (WHERE d.exhausted),
      array_agg(d.id) FILTER (WHERE d.state = 'leased')
    INTO v_ids, v_keys, v_dead_ids, v_dead_leases, v_reasons, v_crashed
    FROM (
      SELECT m.*, m.state = 'leased' AND m.attempts >= m.max_attempts AND m.provisional IS NOT TRUE AS exhausted
        FROM "millrace"."messages" m
        WHERE m.queue_id = p_queue_id AND m.state IN ('delayed', 'leased') AND m.due_at BETWEEN v_from AND v_now
          AND (m.state = 'delayed' OR m.key IS NULL
            OR pg_try_advisory_xact_lock("millrace"."key_lock"(p_queue_id, m.key)))
          AND (m.state = 'delayed' OR pg_try_advisory_xact_lock("millrace"."run_lock"(m.id)))
        ORDER BY m.due_at
        LIMIT p_limit
        FOR UPDATE SKIP LOCKED
    ) d;
  o_released := coalesce(cardinality(v_ids), 0);
  o_died := coalesce(cardinality(v_dead_ids), 0);
  IF v_crashed IS NOT NULL THEN
    PERFORM "millrace"."note_crashes"(p_queue_id, v_crashed);
  END IF;
  IF o_released > 0 THEN
    UPDATE "millrace"."messages" m
      SET state = 'ready', due_at = NULL, lease_token = NULL,
          attempts = m.attempts - (m.state = 'leased' AND m.provisional IS TRUE)::integer,
          lapses = CASE WHEN m.state = 'leased' THEN coalesce(m.lapses, 0) + 1 ELSE m.lapses END
      WHERE m.id = ANY (v_ids);
  END IF;
  IF o_died > 0 THEN
    PERFORM "millrace"."bury_messages"(p_queue_id, v_dead_ids, v_dead_leases, v_reasons);
  END IF;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."unblock_heads"(p_queue_id, v_keys);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/route_to_job.sql
-- Sends a page of events to a job, and moves the offset of its trigger in the same transaction (J3). The lock on the
-- trigger keeps the messages in the order of their events. o_more is null if another call has it.
--
-- If more than a page is waiting, the events of small tenants come first: see events_ahead. The trigger remembers them until
-- its offset has passed them.
--
-- The run of an event of 512 bytes or more shares its data: see shared_bytes and keep_event_data. Earlier releases can run
-- it, but would show the stand-in. So this waits until a release that knows it has declared the job.
CREATE OR REPLACE FUNCTION "millrace"."route_to_job"(
  p_stream_id integer,
  p_queue_id integer,
  p_horizon bigint,
  OUT o_routed integer,
  OUT o_more boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_sort = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_trigger record;
  v_event record;
  v_stream text;
  v_from jsonb;
  v_through bigint;
  v_rows integer := 1000;
  v_bytes bigint := 4194304;
  v_data text[];
  v_types text[];
  v_keys text[];
  v_headers text[];
  v_header jsonb;
  v_seen bigint;
  v_until bigint;
  v_ahead bigint[];
  v_shares boolean;
  v_size integer;
  v_shared bigint[];
  v_ids bigint[];
BEGIN
  o_routed := 0;
  SELECT * INTO v_trigger FROM "millrace"."job_triggers" t
    WHERE t.stream_id = p_stream_id AND t.queue_id = p_queue_id AND t.retired_at IS NULL FOR UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  SELECT s.name INTO v_stream FROM "millrace"."streams" s WHERE s.id = p_stream_id;
  SELECT o -> 'from', j.declaration -> 'sharesEventData' = 'true' INTO v_from, v_shares
    FROM "millrace"."jobs" j CROSS JOIN jsonb_array_elements(j.declaration -> 'on') o
    WHERE j.queue_id = p_queue_id AND o ->> 'stream' = v_stream;
  v_seen := greatest(v_trigger.seen_through, v_trigger."offset" + v_rows);
  v_until := least(p_horizon, v_trigger."offset" + 200000);
  IF v_seen < v_until AND coalesce(cardinality(v_trigger.routed_ahead), 0) < 2000 THEN
    v_ahead := "millrace"."events_ahead"(p_stream_id, v_trigger."offset", v_seen, v_until);
    v_trigger.seen_through := v_until;
  END IF;
  FOR v_event IN
    SELECT e.*, (v_trigger.types IS NULL OR e.type = ANY (v_trigger.types) OR e.type LIKE ANY (v_trigger.type_patterns))
        AND (v_from IS NULL OR "millrace"."is_from"(v_from, e.origin, e.type, e.headers))
        AND e."offset" > coalesce((SELECT t.erase_through FROM "millrace"."tenants" t WHERE t.name = e.tenant), 0) AS is_wanted
      FROM (
        SELECT e.*, true AS is_ahead FROM unnest(v_ahead) AS a ("offset") CROSS JOIN LATERAL (
          SELECT * FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" = a."offset" OFFSET 0) e
        UNION ALL
        (SELECT e.*, false FROM "millrace"."events" e
          WHERE e.stream_id = p_stream_id AND e."offset" > v_trigger."offset" AND e."offset" <= p_horizon
          ORDER BY e."offset" LIMIT v_rows)
      ) e
  LOOP
    IF NOT v_event.is_ahead THEN
      v_through := v_event."offset";
      v_rows := v_rows - 1;
    END IF;
    CONTINUE WHEN NOT v_event.is_wanted OR v_event."offset" = ANY (v_trigger.routed_ahead);
    IF v_event.is_ahead THEN
      v_trigger.routed_ahead := v_trigger.routed_ahead || v_event."offset";
    END IF;
    o_routed := o_routed + 1;
    v_data[o_routed] := v_event.data::text;
    v_size := octet_length(v_data[o_routed]);
    v_shared[o_routed] := CASE WHEN v_shares AND v_size >= 512 AND v_event."offset" > v_trigger.shares_after THEN v_event."offset" END;
    IF v_shared[o_routed] IS NOT NULL THEN
      v_data[o_routed] := format('"Stored with its event: %s bytes"', v_size);
    END IF;
    v_types[o_routed] := v_event.type;
    v_keys[o_routed] := v_event.key;
    v_header := jsonb_strip_nulls(jsonb_build_object('millrace-stream', v_stream, 'millrace-offset', v_event."offset"::text,
      'millrace-published-at', to_char(v_event.published_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'),
      'millrace-tenant', v_event.tenant));
    IF json_typeof(v_event.headers) = 'object' THEN
      -- Millrace's headers steer a run, so a publisher can't set them. Those of schedules only inform.
      SELECT v_header || coalesce(jsonb_object_agg(h.key, h.value), '{}') INTO v_header FROM json_each_text(v_event.headers) h
        WHERE NOT starts_with(h.key, 'millrace-') OR h.key IN ('millrace-schedule', 'millrace-due-at', 'millrace-checked', 'millrace-alert');
    END IF;
    v_headers[o_routed] := v_header;
    v_bytes := v_bytes - v_size;
    EXIT WHEN v_bytes <= 0;
  END LOOP;
  o_more := v_rows = 0 OR v_bytes <= 0;
  UPDATE "millrace"."job_triggers" t
    SET "offset" = coalesce(v_through, t."offset"), seen_through = v_trigger.seen_through,
        shares_after = coalesce(t.shares_after, CASE WHEN v_shares THEN "millrace"."last_offset"() END),
        routed_ahead = CASE WHEN v_trigger.routed_ahead IS NOT NULL THEN (
          SELECT array_agg(a."offset") FROM unnest(v_trigger.routed_ahead) AS a ("offset")
            WHERE a."offset" > coalesce(v_through, t."offset")) END
    WHERE t.stream_id = p_stream_id AND t.queue_id = p_queue_id AND (v_through IS NOT NULL OR o_routed > 0);
  IF o_routed > 0 THEN
    SELECT ("millrace"."send_messages"(j.d ->> 'name', v_data, v_types, v_keys, v_headers, ARRAY[(j.d ->> 'priority')::bigint],
        NULL, NULL, ARRAY[(j.d ->> 'maxAttempts')::bigint], ARRAY[(j.d ->> 'leaseMs')::bigint],
        ARRAY[(j.d #>> '{backoff,baseMs}')::bigint], ARRAY[(j.d #>> '{backoff,maxMs}')::bigint],
        ARRAY[(j.d #>> '{backoff,factor}')::double precision], NULL, NULL, NULL)).o_ids INTO v_ids
      FROM (SELECT j.declaration AS d FROM "millrace"."jobs" j WHERE j.queue_id = p_queue_id) j;
    IF array_remove(v_shared, NULL) <> '{}' THEN
      INSERT INTO "millrace"."run_events" (run_id, stream_id, "offset")
        SELECT u.id, p_stream_id, u."offset" FROM unnest(v_ids, v_shared) AS u (id, "offset") WHERE u."offset" IS NOT NULL;
    END IF;
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/failure_alerts.sql
-- Lists the jobs that have unreported failures, each with the time at which they may be reported.
CREATE OR REPLACE FUNCTION "millrace"."failure_alerts"() RETURNS TABLE (o_queue_id integer, o_due_at timestamptz)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  o_queue_id := 0;
  LOOP
    SELECT f.queue_id, greatest(f.at, (SELECT a.paused_until FROM "millrace"."job_alerts" a WHERE a.queue_id = f.queue_id))
      INTO o_queue_id, o_due_at
      FROM "millrace"."unreported_failures" f WHERE f.queue_id > o_queue_id ORDER BY f.queue_id, f.at LIMIT 1;
    EXIT WHEN NOT FOUND;
    RETURN NEXT;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/fill_backlog.sql
-- Puts the webhooks that have new events into the backlog, for p_stream_ids or, if that is null, for all streams. It
-- only looks at the events after `routed_streams.through`, so its cost doesn't depend on the number of customers. It checks
-- all webhooks of a stream instead if that was last done more than p_check_after ago.
--
-- o_more: there are more events to look at. o_held: an open transaction holds back some events.
--
-- Calls don't wait for each other. Only the one that has locked the stream's row moves `through`; a webhook that is in
-- the backlog twice does no harm.
CREATE OR REPLACE FUNCTION "millrace"."fill_backlog"(
  p_stream_ids integer[],
  p_check_after interval,
  OUT o_more boolean,
  OUT o_held boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_sort = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_step CONSTANT integer := 10000;
  v_stream record;
  v_horizon bigint;
  v_mine boolean;
  v_checks boolean;
  v_through bigint;
  v_count integer;
  v_tenants text[];
  v_ids text[];
BEGIN
  o_more := false;
  o_held := false;
  FOR v_stream IN
    SELECT s.id, r.through, h.head
      FROM (
        SELECT s.id FROM "millrace"."streams" s WHERE p_stream_ids IS NULL
        UNION SELECT unnest(p_stream_ids)
        -- Millrace itself publishes to them
        UNION SELECT s.id FROM "millrace"."streams" s WHERE s.name IN ('millrace.webhooks', 'millrace.jobs')
      ) s
      LEFT JOIN LATERAL (SELECT * FROM "millrace"."routed_streams" r WHERE r.stream_id = s.id OFFSET 0) r ON true
      CROSS JOIN LATERAL (
        SELECT e."offset" AS head FROM "millrace"."events" e WHERE e.stream_id = s.id ORDER BY e."offset" DESC LIMIT 1) h
      WHERE (r.through IS NULL OR h.head > r.through OR r.checked_at < now() - p_check_after)
        AND (SELECT w.stream_id FROM "millrace"."webhooks" w WHERE w.stream_id >= s.id ORDER BY w.stream_id LIMIT 1) = s.id
      ORDER BY s.id
  LOOP
    IF v_stream.through IS NULL THEN
      INSERT INTO "millrace"."routed_streams" (stream_id, through, checked_at) VALUES (v_stream.id, 0, 'epoch')
        ON CONFLICT DO NOTHING;
    END IF;
    SELECT r.checked_at < now() - p_check_after INTO v_checks
      FROM "millrace"."routed_streams" r WHERE r.stream_id = v_stream.id FOR UPDATE SKIP LOCKED;
    v_mine := FOUND;
    -- First the horizon, then newer snapshots for the events: so none up to the horizon is missed.
    SELECT h.o_horizon INTO v_horizon FROM "millrace"."horizon"(v_stream.id) h;
    o_held := o_held OR v_stream.head > v_horizon;
    IF v_checks THEN
      SELECT e."offset" INTO v_through FROM "millrace"."events" e
        WHERE e.stream_id = v_stream.id AND e."offset" <= v_horizon ORDER BY e."offset" DESC LIMIT 1;
      v_ids := ARRAY(
        SELECT w.id FROM "millrace"."webhooks" w
          CROSS JOIN LATERAL "millrace"."events_after"(w.stream_id, w.tenant, w."offset") a
          WHERE w.stream_id = v_stream.id AND w.state = 'active' AND w."offset" < v_through AND a.o_first IS NOT NULL);
    ELSE
      SELECT max(e."offset"), count(*), array_agg(DISTINCT e.tenant) INTO v_through, v_count, v_tenants
        FROM (
          SELECT e."offset", e.tenant FROM "millrace"."events" e
            WHERE e.stream_id = v_stream.id AND e."offset" > coalesce(v_stream.through, 0) AND e."offset" <= v_horizon
            ORDER BY e."offset" LIMIT v_step
        ) e;
      CONTINUE WHEN v_count = 0;
      o_more := o_more OR (v_count = v_step AND v_mine);
      o_held := o_held OR (v_count = v_step AND NOT v_mine);
      v_ids := ARRAY(
        (SELECT w.id FROM "millrace"."webhooks" w
          WHERE w.stream_id = v_stream.id AND w.tenant IS NULL AND w.state = 'active' AND w."offset" < v_through
          ORDER BY w.tenant)
        UNION ALL
        -- BETWEEN and ORDER BY choose the index, as in route_events
        SELECT w.id FROM unnest(v_tenants) AS t (tenant)
          CROSS JOIN LATERAL (
            SELECT w.id FROM "millrace"."webhooks" w
              WHERE w.stream_id = v_stream.id AND w.tenant BETWEEN t.tenant AND t.tenant AND w.state = 'active'
              ORDER BY w.tenant) w);
    END IF;
    -- A row that is there only counts if it can be locked. Otherwise, move_in_backlog may be removing it, without having
    -- seen these events.
    INSERT INTO "millrace"."backlog" (webhook_id)
      SELECT i.id FROM unnest(v_ids) AS i (id)
        WHERE NOT coalesce((
          SELECT b.due_at <= clock_timestamp() FROM "millrace"."backlog" b WHERE b.webhook_id = i.id
            LIMIT 1 FOR KEY SHARE SKIP LOCKED), false);
    IF v_mine THEN
      UPDATE "millrace"."routed_streams" r
        SET through = CASE WHEN v_checks THEN coalesce(v_through, 0) ELSE greatest(r.through, v_through) END,
            checked_at = CASE WHEN v_checks THEN now() ELSE r.checked_at END
        WHERE r.stream_id = v_stream.id;
    END IF;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/report_failures.sql
-- Takes the unreported failures of a job, starts its next pause, and returns the data of their event. The pauses are 1, 5,
-- 25 and then 60 minutes. They start again once an hour has passed without a pause.
CREATE OR REPLACE FUNCTION "millrace"."report_failures"(p_queue_id integer) RETURNS json
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_failed record;
  v_pause_ms integer;
BEGIN
  WITH taken AS (DELETE FROM "millrace"."unreported_failures" f WHERE f.queue_id = p_queue_id RETURNING f.*)
  SELECT sum(t.count) AS count, min(t.at) AS since, (array_agg(t.run_id ORDER BY t.at DESC))[1] AS run INTO v_failed FROM taken t;
  v_pause_ms := coalesce((
    SELECT least(5 * a.pause_ms, 3600000) FROM "millrace"."job_alerts" a
      WHERE a.queue_id = p_queue_id AND a.paused_until > v_failed.since - interval '1 hour'), 60000);
  INSERT INTO "millrace"."job_alerts" (queue_id, pause_ms, paused_until)
    VALUES (p_queue_id, v_pause_ms, clock_timestamp() + v_pause_ms * interval '1 ms')
    ON CONFLICT (queue_id) DO UPDATE SET pause_ms = excluded.pause_ms, paused_until = excluded.paused_until;
  RETURN json_build_object('job', (SELECT q.name FROM "millrace"."queues" q WHERE q.id = p_queue_id), 'count', v_failed.count,
    'since', to_char(v_failed.since AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'), 'run', v_failed.run,
    -- The event belongs to no tenant, so it would keep a customer's data past an erasure.
    'error', (SELECT r.error FROM "millrace"."runs" r WHERE r.id = v_failed.run AND r.tenant IS NULL));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/stall_alerts.sql
-- Lists the jobs that have work waiting and none under way, unless that was reported. They are stalled two minutes after
-- o_since. o_confirm_at: see job_alerts; null: this stall is new. A stall ends when a run is claimed.
CREATE OR REPLACE FUNCTION "millrace"."stall_alerts"()
RETURNS TABLE (o_queue_id integer, o_name text, o_since timestamptz, o_confirm_at timestamptz)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN QUERY
    SELECT q.id, q.name, s.since, a.confirm_at
      FROM (
        SELECT w.name, min(w.since) AS since, bool_or(w.is_event) AS has_event FROM (
          SELECT s.o_name, s.o_since, false FROM "millrace"."stalled_queues"(now(), 1000) s
          UNION ALL
          -- events that have no run yet
          SELECT q.name, e.published_at, true FROM "millrace"."job_triggers" t
            CROSS JOIN LATERAL (SELECT * FROM "millrace"."queues" q WHERE q.id = t.queue_id AND NOT q.paused OFFSET 0) q
            CROSS JOIN LATERAL (
              SELECT e.published_at, e.headers FROM "millrace"."events" e WHERE e.stream_id = t.stream_id AND e."offset" > t."offset"
                ORDER BY e."offset" LIMIT 1) e
            WHERE t.retired_at IS NULL AND NOT "millrace"."is_from_alert"(e.headers)
              AND NOT starts_with((SELECT s.name FROM "millrace"."streams" s WHERE s.id = t.stream_id), 'millrace.')
        ) w (name, since, is_event) GROUP BY w.name
      ) s
      CROSS JOIN LATERAL (SELECT * FROM "millrace"."queues" q WHERE q.name = s.name AND q.is_job OFFSET 0) q
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."job_alerts" a
          WHERE a.queue_id = q.id AND a.stall_seen_at > coalesce(q.claimed_at, '-infinity') OFFSET 0) a ON true
      WHERE (a.queue_id IS NULL OR a.confirm_at IS NOT NULL) AND (s.has_event OR EXISTS (
        SELECT FROM (
          SELECT m.headers FROM "millrace"."messages" m WHERE m.queue_id = q.id AND m.state = 'ready'
            ORDER BY m.priority, m.tenant DESC, m.id LIMIT 100
        ) m WHERE NOT "millrace"."is_from_alert"(m.headers)));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/report_stalls.sql
-- Returns the data of an event for each job that is stalled now, and was a minute ago. One look isn't enough: a run that has
-- just woken up counts from when it was sent. A job gets at most one such event in an hour.
CREATE OR REPLACE FUNCTION "millrace"."report_stalls"() RETURNS SETOF json
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_job record;
  v_stalled integer[] := '{}';
BEGIN
  FOR v_job IN SELECT * FROM "millrace"."stall_alerts"() s WHERE s.o_since <= v_now - interval '2 minutes' LOOP
    v_stalled := v_stalled || v_job.o_queue_id;
    IF v_job.o_confirm_at IS NULL THEN
      INSERT INTO "millrace"."job_alerts" AS a (queue_id, stall_seen_at, confirm_at)
        VALUES (v_job.o_queue_id, v_now, v_now + interval '1 minute')
        ON CONFLICT (queue_id) DO UPDATE
          SET stall_seen_at = v_now, confirm_at = greatest(excluded.confirm_at, a.stall_reported_at + interval '1 hour');
    ELSIF v_job.o_confirm_at <= v_now THEN
      UPDATE "millrace"."job_alerts" a SET confirm_at = NULL, stall_reported_at = v_now WHERE a.queue_id = v_job.o_queue_id;
      RETURN NEXT json_build_object('job', v_job.o_name,
        'since', to_char(v_job.o_since AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'));
    END IF;
  END LOOP;
  UPDATE "millrace"."job_alerts" a SET confirm_at = NULL, stall_seen_at = NULL
    WHERE a.queue_id > 0 AND a.confirm_at IS NOT NULL AND a.queue_id <> ALL (v_stalled);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/publish_alerts.sql
-- Publishes the events of millrace.jobs that are due (J10), and returns how many. With p_stalls, it also looks for stalled
-- jobs, if anybody listens. If another call is at it, this one does nothing, and next_alert_at tells what that has left.
CREATE OR REPLACE FUNCTION "millrace"."publish_alerts"(p_stalls boolean) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_stalls boolean := p_stalls AND "millrace"."has_alert_listener"();
  v_events record;
  v_stream_id integer;
BEGIN
  IF NOT v_stalls AND NOT EXISTS (SELECT FROM "millrace"."failure_alerts"() f WHERE f.o_due_at <= clock_timestamp()) THEN
    RETURN 0;
  ELSIF NOT pg_try_advisory_xact_lock("millrace"."key_lock"(0, E'\nalerts')) THEN
    RETURN 0;
  END IF;
  SELECT array_agg(e.type) AS types, array_agg(e.data ->> 'job') AS keys, array_agg(e.data::text) AS data,
      array_agg(NULL::text) AS headers
    INTO v_events
    FROM (
      SELECT 'job.failed', "millrace"."report_failures"(f.o_queue_id) FROM "millrace"."failure_alerts"() f
        WHERE f.o_due_at <= clock_timestamp()
      UNION ALL
      SELECT 'job.stalled', s.data FROM "millrace"."report_stalls"() AS s (data) WHERE v_stalls
    ) e (type, data);
  IF v_events.types IS NULL THEN
    RETURN 0;
  END IF;
  SELECT a.o_stream_id INTO v_stream_id
    FROM "millrace"."append"('millrace.jobs', v_events.types, v_events.keys, v_events.data, v_events.headers, NULL, NULL) a;
  -- here, because the first webhook or job on the stream may have created it
  UPDATE "millrace"."streams" s SET retain_age_ms = 2592000000
    WHERE s.id = (SELECT o.id FROM "millrace"."streams" o WHERE o.id = v_stream_id AND o.retain_age_ms IS NULL FOR NO KEY UPDATE SKIP LOCKED);
  PERFORM "millrace"."wake_stream"(v_stream_id);
  RETURN cardinality(v_events.types);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/next_alert_at.sql
-- When publish_alerts has something to do that is worth a wake; null: never, as things stand.
CREATE OR REPLACE FUNCTION "millrace"."next_alert_at"(p_stalls boolean) RETURNS timestamptz
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_at timestamptz := (SELECT min(f.o_due_at) FROM "millrace"."failure_alerts"() f);
BEGIN
  IF v_at IS NULL AND NOT p_stalls OR NOT "millrace"."has_alert_listener"() THEN
    RETURN NULL;
  ELSIF NOT p_stalls THEN
    RETURN v_at;
  END IF;
  RETURN least(v_at,
    (SELECT min(s.o_since) + interval '2 minutes' FROM "millrace"."stall_alerts"() s WHERE s.o_confirm_at IS NULL),
    (SELECT min(a.confirm_at) FROM "millrace"."job_alerts" a WHERE a.queue_id > 0));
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
  v_alerts integer;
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
  v_alerts := "millrace"."publish_alerts"(false);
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
  IF v_routed.o_routed + v_alerts > 0 THEN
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
      -- if it is due, another call has it
      (SELECT greatest(a.at, v_now + interval '1 second') FROM "millrace"."next_alert_at"(false) AS a (at) WHERE a.at IS NOT NULL),
      -- Erasures only continue when a drain starts, so they are always left to a later one.
      (SELECT v_now + interval '1 minute' FROM "millrace"."tenants" t WHERE t.erasing_since IS NOT NULL
        ORDER BY t.erasing_since LIMIT 1),
      (SELECT greatest(e.due_at, v_now + interval '1 minute') FROM "millrace"."erased_events" e ORDER BY e.due_at LIMIT 1)
    ) - clock_timestamp())));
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
  UPDATE "millrace"."messages" m SET state = 'delayed', due_at = v_due_at, lease_token = NULL, attempts = m.attempts - 1,
      -- the code has seen all steps that have ended: see src/steps/replay-mark.ts
      headers = CASE WHEN EXISTS (SELECT FROM "millrace"."run_entries" e WHERE e.run_id = p_id AND e.kind = 'log')
        THEN (m.headers::jsonb || jsonb_build_object('millrace-reached', (SELECT l.o_position::text FROM "millrace"."last_step"(p_id) l)))::json
        ELSE m.headers END
    WHERE m.id = p_id RETURNING m.key INTO v_key;
  RETURN v_key;
END
$$;
