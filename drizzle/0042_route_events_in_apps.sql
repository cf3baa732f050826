-- Compatible with processes that know 0000_baseline.
CREATE TABLE "millrace"."cancellations" (
	"offset" bigint NOT NULL,
	"queue_id" integer NOT NULL,
	"tenant" text NOT NULL,
	"key" text NOT NULL,
	"type" text NOT NULL,
	CONSTRAINT "cancellations_tenant_key_queue_id_pk" PRIMARY KEY("tenant","key","queue_id")
);
--> statement-breakpoint
ALTER TABLE "millrace"."job_triggers" ADD COLUMN "cancels" boolean DEFAULT false NOT NULL;
ALTER TABLE "millrace"."job_triggers" DROP CONSTRAINT "job_triggers_stream_id_queue_id_pk";
--> statement-breakpoint
ALTER TABLE "millrace"."job_triggers" ADD CONSTRAINT "job_triggers_stream_id_queue_id_cancels_pk" PRIMARY KEY("stream_id","queue_id","cancels");
--> statement-breakpoint
--> statement-breakpoint
ALTER TABLE "millrace"."job_triggers" ADD COLUMN "routing" text;
--> statement-breakpoint
CREATE INDEX "cancellations_offset" ON "millrace"."cancellations" USING btree ("queue_id","offset");
--> statement-breakpoint
CREATE INDEX "job_triggers_routing" ON "millrace"."job_triggers" USING btree ("queue_id") WHERE "millrace"."job_triggers"."routing" is not null and "millrace"."job_triggers"."retired_at" is null;
--> statement-breakpoint
-- From drizzle/functions/run_headers.sql
-- The headers that an event gives to its run. src/jobs/event-of.ts reads them.
CREATE OR REPLACE FUNCTION "millrace"."run_headers"(
  p_stream text,
  p_offset bigint,
  p_published_at timestamptz,
  p_tenant text,
  p_headers json
) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_headers jsonb := jsonb_strip_nulls(jsonb_build_object('millrace-stream', p_stream, 'millrace-offset', p_offset::text,
    'millrace-published-at', to_char(p_published_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'),
    'millrace-tenant', p_tenant));
BEGIN
  IF json_typeof(p_headers) = 'object' THEN
    -- Millrace's headers steer a run, so a publisher can't set them. Those of schedules only inform.
    SELECT v_headers || coalesce(jsonb_object_agg(h.key, h.value), '{}') INTO v_headers FROM json_each_text(p_headers) h
      WHERE NOT starts_with(h.key, 'millrace-') OR h.key IN ('millrace-schedule', 'millrace-due-at', 'millrace-checked', 'millrace-alert');
  END IF;
  RETURN v_headers;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/note_run_events.sql
-- Stores which event has started each run. A run whose data is a stand-in reads its event's through this: see data_of. The
-- others get a placeholder, so that keep_event_data copies nothing. The arrays are parallel; a null id is skipped.
CREATE OR REPLACE FUNCTION "millrace"."note_run_events"(p_stream_id integer, p_ids bigint[], p_offsets bigint[], p_data text[])
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  INSERT INTO "millrace"."run_events" (run_id, stream_id, "offset", data)
    SELECT u.id, p_stream_id, u."offset", CASE WHEN NOT starts_with(u.data, '"Stored with its event: ') THEN 'null'::json END
      FROM unnest(p_ids, p_offsets, p_data) AS u (id, "offset", data) WHERE u.id IS NOT NULL;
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
  v_seen bigint;
  v_until bigint;
  v_ahead bigint[];
  v_shares boolean;
  v_size integer;
  v_offsets bigint[];
  v_ids bigint[];
BEGIN
  o_routed := 0;
  SELECT * INTO v_trigger FROM "millrace"."job_triggers" t
    WHERE t.stream_id = p_stream_id AND t.queue_id = p_queue_id AND t.routing IS NULL AND t.retired_at IS NULL FOR UPDATE SKIP LOCKED;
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
    IF v_shares AND v_size >= 512 AND v_event."offset" > v_trigger.shares_after THEN
      v_data[o_routed] := format('"Stored with its event: %s bytes"', v_size);
    END IF;
    v_offsets[o_routed] := v_event."offset";
    v_types[o_routed] := v_event.type;
    v_keys[o_routed] := v_event.key;
    v_headers[o_routed] := "millrace"."run_headers"(v_stream, v_event."offset", v_event.published_at, v_event.tenant, v_event.headers);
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
    WHERE t.stream_id = p_stream_id AND t.queue_id = p_queue_id AND NOT t.cancels AND (v_through IS NOT NULL OR o_routed > 0);
  IF o_routed > 0 THEN
    SELECT ("millrace"."send_messages"(j.d ->> 'name', v_data, v_types, v_keys, v_headers, ARRAY[(j.d ->> 'priority')::bigint],
        NULL, NULL, ARRAY[(j.d ->> 'maxAttempts')::bigint], ARRAY[(j.d ->> 'leaseMs')::bigint],
        ARRAY[(j.d #>> '{backoff,baseMs}')::bigint], ARRAY[(j.d #>> '{backoff,maxMs}')::bigint],
        ARRAY[(j.d #>> '{backoff,factor}')::double precision], NULL, NULL, NULL)).o_ids INTO v_ids
      FROM (SELECT j.declaration AS d FROM "millrace"."jobs" j WHERE j.queue_id = p_queue_id) j;
    PERFORM "millrace"."note_run_events"(p_stream_id, v_ids, v_offsets, v_data);
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/next_event.sql
-- The offset of a stream's first event after p_after; null: it has none.
CREATE OR REPLACE FUNCTION "millrace"."next_event"(p_stream_id integer, p_after bigint) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN (SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" > p_after ORDER BY e."offset" LIMIT 1);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/wanted_events.sql
-- Returns the offsets of the first p_limit events in a range that a trigger selects, and hasn't routed ahead.
--
-- @param p_trigger a row of job_triggers
CREATE OR REPLACE FUNCTION "millrace"."wanted_events"(
  p_trigger record,
  p_after bigint,
  p_through bigint,
  p_limit integer
) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_from jsonb := (
    SELECT o -> 'from' FROM "millrace"."jobs" j
      CROSS JOIN jsonb_array_elements(j.declaration -> CASE WHEN p_trigger.cancels THEN 'cancelOn' ELSE 'on' END) o
      WHERE j.queue_id = p_trigger.queue_id
        AND o ->> 'stream' = (SELECT s.name FROM "millrace"."streams" s WHERE s.id = p_trigger.stream_id));
BEGIN
  RETURN ARRAY(
    SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = p_trigger.stream_id AND e."offset" > p_after AND e."offset" <= p_through
        AND (p_trigger.types IS NULL OR e.type = ANY (p_trigger.types) OR e.type LIKE ANY (p_trigger.type_patterns))
        AND (v_from IS NULL OR "millrace"."is_from"(v_from, e.origin, e.type, e.headers))
        AND (e."offset" = ANY (p_trigger.routed_ahead)) IS NOT TRUE
        AND e."offset" > coalesce((SELECT t.erase_through FROM "millrace"."tenants" t WHERE t.name = e.tenant), 0)
      ORDER BY e."offset" LIMIT p_limit);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/move_trigger.sql
-- Notes that a trigger, which the caller has locked, is done with the events up to p_through and with those in p_ahead. It
-- never moves back.
--
-- @param p_trigger a row of job_triggers
CREATE OR REPLACE FUNCTION "millrace"."move_trigger"(
  p_trigger record,
  p_through bigint,
  p_ahead bigint[],
  p_seen bigint
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  UPDATE "millrace"."job_triggers" t
    SET "offset" = greatest(t."offset", p_through), seen_through = greatest(t.seen_through, p_seen),
        shares_after = coalesce(t.shares_after, CASE WHEN NOT t.cancels THEN "millrace"."last_offset"() END),
        routed_ahead = (
          SELECT array_agg(DISTINCT a."offset") FROM unnest(t.routed_ahead || p_ahead) AS a ("offset")
            WHERE a."offset" > greatest(t."offset", p_through))
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_trigger.stream_id, p_trigger.queue_id, p_trigger.cancels);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/skip_unwanted.sql
-- Moves a trigger that only the app can route past the events that it doesn't select. So those wake no app, and retention
-- doesn't wait for one. Returns whether to call again; null: another call has the trigger.
--
-- @param p_trigger a row of job_triggers
CREATE OR REPLACE FUNCTION "millrace"."skip_unwanted"(p_trigger record, p_horizon bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_next bigint := "millrace"."next_event"(p_trigger.stream_id, p_trigger."offset");
  v_end bigint := least(p_horizon, v_next + 100000);
  v_wanted bigint;
BEGIN
  IF (v_next <= p_horizon) IS NOT TRUE OR "millrace"."wanted_events"(p_trigger, v_next - 1, v_next, 1) <> '{}' THEN
    RETURN false;
  END IF;
  -- read again, because a deploy may have changed what it selects
  SELECT * INTO p_trigger FROM "millrace"."job_triggers" t
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_trigger.stream_id, p_trigger.queue_id, p_trigger.cancels) AND t.retired_at IS NULL
    FOR UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  v_wanted := ("millrace"."wanted_events"(p_trigger, p_trigger."offset", v_end, 1))[1];
  PERFORM "millrace"."move_trigger"(p_trigger, coalesce(v_wanted - 1, v_end), NULL, NULL);
  RETURN v_wanted IS NULL AND v_end < p_horizon;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/route_to_jobs.sql
-- Creates the messages for new events, one page for each trigger. Calls don't wait for each other. It leaves the events
-- of a trigger with a `routing` to the app: see offer_events.
--
-- o_more: call again. o_held: an open transaction or another call holds back some events, and may wake nobody.
CREATE OR REPLACE FUNCTION "millrace"."route_to_jobs"(OUT o_routed integer, OUT o_more boolean, OUT o_held boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_sort = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_trigger record;
  v_page record;
  v_stream_id integer;
  v_horizon bigint;
BEGIN
  o_routed := 0;
  o_more := false;
  o_held := false;
  FOR v_trigger IN
    SELECT t.stream_id, t.queue_id, t.routing, t AS whole, h.head FROM "millrace"."job_triggers" t
      CROSS JOIN LATERAL (
        SELECT e."offset" AS head FROM "millrace"."events" e WHERE e.stream_id = t.stream_id ORDER BY e."offset" DESC LIMIT 1) h
      WHERE t.retired_at IS NULL AND h.head > t."offset"
      ORDER BY t.stream_id, t.queue_id
  LOOP
    -- First the horizon, then newer snapshots for the events: so none up to the horizon is missed.
    IF v_stream_id IS DISTINCT FROM v_trigger.stream_id THEN
      v_stream_id := v_trigger.stream_id;
      SELECT h.o_horizon INTO v_horizon FROM "millrace"."horizon"(v_stream_id) h;
    END IF;
    IF v_trigger.routing IS NULL THEN
      SELECT * INTO v_page FROM "millrace"."route_to_job"(v_stream_id, v_trigger.queue_id, v_horizon);
    ELSE
      SELECT 0 AS o_routed, "millrace"."skip_unwanted"(v_trigger.whole, v_horizon) AS o_more INTO v_page;
      -- for a forwarder, which wakes the app
      PERFORM "millrace"."wake_queue"(j.queue_id) FROM "millrace"."jobs" j
        WHERE j.queue_id = v_trigger.queue_id AND (SELECT d.url FROM "millrace"."deployments" d WHERE d.id = j.deployment_id) IS NOT NULL;
    END IF;
    o_routed := o_routed + v_page.o_routed;
    o_more := o_more OR coalesce(v_page.o_more, false);
    o_held := o_held OR v_page.o_more IS NULL OR v_trigger.head > v_horizon;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/declare_triggers.sql
-- The part of declare_job for the events that start and cancel its runs. A trigger keeps its offset if the job gains or loses
-- its `routing`, so the events that wait go by the new declaration.
CREATE OR REPLACE FUNCTION "millrace"."declare_triggers"(p_deployment_id integer, p_queue_id integer, p_job jsonb, p_since timestamptz)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_on record;
  v_starting integer[] := '{}';
  v_cancelling integer[] := '{}';
BEGIN
  -- in the order of route_chosen
  PERFORM FROM "millrace"."job_triggers" t WHERE t.queue_id = p_queue_id ORDER BY t.stream_id, t.cancels FOR UPDATE;
  DELETE FROM "millrace"."job_triggers" t WHERE t.queue_id = p_queue_id AND t.retired_at <= clock_timestamp() - interval '24 hours';
  FOR v_on IN
    SELECT r.*, k.cancels, "millrace"."ensure_stream"(r.stream) AS id FROM (VALUES ('on', false), ('cancelOn', true)) k (field, cancels)
      CROSS JOIN jsonb_to_recordset(p_job -> k.field) AS r (stream text, exact text[], patterns text[])
  LOOP
    IF v_on.cancels THEN
      v_cancelling := v_cancelling || v_on.id;
    ELSE
      v_starting := v_starting || v_on.id;
    END IF;
    UPDATE "millrace"."job_triggers" t
      SET types = v_on.exact, type_patterns = v_on.patterns, routing = p_job ->> 'routing', retired_at = NULL
      WHERE t.stream_id = v_on.id AND t.queue_id = p_queue_id AND t.cancels = v_on.cancels;
    CONTINUE WHEN FOUND;
    INSERT INTO "millrace"."job_triggers" (stream_id, queue_id, cancels, types, type_patterns, routing, "offset")
      VALUES (v_on.id, p_queue_id, v_on.cancels, v_on.exact, v_on.patterns, p_job ->> 'routing',
        "millrace"."trigger_start"(p_deployment_id, v_on.id, p_since));
  END LOOP;
  UPDATE "millrace"."job_triggers" t SET retired_at = clock_timestamp()
    WHERE t.queue_id = p_queue_id AND t.stream_id <> ALL (CASE WHEN t.cancels THEN v_cancelling ELSE v_starting END)
      AND t.retired_at IS NULL;
  DELETE FROM "millrace"."cancellations" c WHERE c.queue_id = p_queue_id AND v_cancelling = '{}';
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

  PERFORM "millrace"."declare_triggers"(p_deployment_id, v_id, p_job, p_since);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/cancel_for_events.sql
-- The part of route_chosen for cancelling events (J7). Offsets are in order across streams, so they say which event was
-- earlier. For a run that was sent, the database's clock does. Earlier events that have no run yet find a row in
-- `cancellations`.
CREATE OR REPLACE FUNCTION "millrace"."cancel_for_events"(p_queue_id integer, p_routing text, p_pages jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_ids bigint[];
  v_types text;
BEGIN
  WITH latest AS (
    SELECT DISTINCT ON (e.tenant, c.key) coalesce(e.tenant, '') AS tenant, c.key, e."offset", e.type, e.published_at
      FROM jsonb_to_recordset(p_pages) AS p ("streamId" integer, cancels boolean, choices jsonb)
      CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."job_triggers" t
          WHERE t.stream_id = p."streamId" AND t.queue_id = p_queue_id AND t.cancels AND p.cancels
            AND t.routing = p_routing AND t.retired_at IS NULL OFFSET 0) t
      CROSS JOIN jsonb_to_recordset(p.choices) AS c ("offset" bigint, key text)
      CROSS JOIN LATERAL (SELECT * FROM "millrace"."events" e WHERE e.stream_id = t.stream_id AND e."offset" = c."offset" OFFSET 0) e
      WHERE c."offset" > t."offset"
        AND e."offset" > coalesce((SELECT n.erase_through FROM "millrace"."tenants" n WHERE n.name = e.tenant), 0)
      ORDER BY e.tenant, c.key, e."offset" DESC
  ), noted AS (
    INSERT INTO "millrace"."cancellations" AS c (tenant, key, queue_id, "offset", type)
      SELECT l.tenant, l.key, p_queue_id, l."offset", l.type FROM latest l
      ON CONFLICT (tenant, key, queue_id) DO UPDATE SET "offset" = excluded."offset", type = excluded.type
        WHERE c."offset" < excluded."offset"
  )
  SELECT array_agg(m.id), string_agg(DISTINCT l.type, ' or ') INTO v_ids, v_types FROM latest l
    CROSS JOIN LATERAL "millrace"."unfinished_runs"(p_queue_id, l.key, l.tenant) AS u (id)
    CROSS JOIN LATERAL (SELECT m.id, m.sent_at, m.headers FROM "millrace"."messages" m WHERE m.id = u.id OFFSET 0) m
    WHERE CASE WHEN m.headers ->> 'millrace-stream' IS NULL THEN m.sent_at <= l.published_at
      ELSE (m.headers ->> 'millrace-offset')::bigint < l."offset" END;
  IF v_ids IS NOT NULL THEN
    PERFORM "millrace"."cancel_runs"(v_ids, format('the event %s has cancelled it', left(v_types, 1000)), true);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/send_chosen.sql
-- Sends runs with the options that `runOptions` has chosen, and the job's own for the rest. The arrays are parallel, and so is
-- the result: the id of each run, or null for a duplicate.
--
-- @param p_choices see `Choice` in src/jobs/choose.ts
CREATE OR REPLACE FUNCTION "millrace"."send_chosen"(
  p_queue_id integer,
  p_data text[],
  p_types text[],
  p_headers text[],
  p_choices jsonb[]
) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_job jsonb := (SELECT j.declaration FROM "millrace"."jobs" j WHERE j.queue_id = p_queue_id);
  v_all record;
  v_sent record;
  v_ids bigint[];
  v_place integer;
BEGIN
  SELECT CASE WHEN count(c ->> 'key') > 0 THEN array_agg(c ->> 'key') END AS keys,
      array_agg(coalesce(c ->> 'priority', v_job ->> 'priority')::bigint) AS priorities,
      array_agg((c ->> 'delayMs')::bigint) AS delays_ms, array_agg(c ->> 'at') AS times,
      CASE WHEN count(c ->> 'dedupeKey') > 0 THEN array_agg(c ->> 'dedupeKey') END AS dedupe_keys,
      array_agg((c ->> 'dedupeWindowMs')::bigint) AS windows_ms, array_agg(c ->> 'dedupeMode') AS modes
    INTO v_all FROM unnest(p_choices) AS c;
  v_sent := "millrace"."send_messages"(v_job ->> 'name', p_data, p_types, v_all.keys, p_headers, v_all.priorities,
    v_all.delays_ms, v_all.times, ARRAY[(v_job ->> 'maxAttempts')::bigint], ARRAY[(v_job ->> 'leaseMs')::bigint],
    ARRAY[(v_job #>> '{backoff,baseMs}')::bigint], ARRAY[(v_job #>> '{backoff,maxMs}')::bigint],
    ARRAY[(v_job #>> '{backoff,factor}')::double precision], v_all.dedupe_keys, v_all.windows_ms, v_all.modes);
  PERFORM "millrace"."wake_queue"(p_queue_id);
  IF v_sent.o_sent IS NULL THEN
    RETURN v_sent.o_ids;
  END IF;
  v_ids := array_fill(NULL::bigint, ARRAY[cardinality(p_data)]);
  FOREACH v_place IN ARRAY v_sent.o_sent LOOP
    v_ids[v_place] := v_sent.o_ids[v_place];
  END LOOP;
  RETURN v_ids;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/decide_run.sql
-- Gives its options to a run that was created without them (J6), if its lease is still the given one. It is sent again, and
-- keeps its id. It is cancelled if it turns out to be a duplicate, or if p_choice is null, which skips its event.
CREATE OR REPLACE FUNCTION "millrace"."decide_run"(p_id bigint, p_lease uuid, p_choice jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_run "millrace"."messages";
  v_id bigint;
BEGIN
  SELECT * INTO v_run FROM "millrace"."messages" m WHERE m.id = p_id AND m.lease_token = p_lease FOR UPDATE;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  IF p_choice IS NOT NULL THEN
    v_id := ("millrace"."send_chosen"(v_run.queue_id, ARRAY[v_run.data::text], ARRAY[v_run.type],
      ARRAY[(v_run.headers::jsonb - 'millrace-undecided')::text], ARRAY[p_choice]))[1];
  END IF;
  IF v_id IS NULL THEN
    PERFORM "millrace"."cancel_runs"(ARRAY[p_id],
      CASE WHEN p_choice IS NULL THEN 'runOptions has skipped its event' ELSE 'another run has its dedupe key' END, true);
    RETURN;
  END IF;
  DELETE FROM "millrace"."messages" m WHERE m.id = p_id;
  -- the stamp is for its earlier id: see move_front
  UPDATE "millrace"."messages" m SET id = p_id, stamp = pg_sequence_last_value('"millrace"."messages_id_seq"') WHERE m.id = v_id;
  UPDATE "millrace"."dedupe_keys" k SET message_id = p_id WHERE k.queue_id = v_run.queue_id AND k.key = p_choice ->> 'dedupeKey';
  WITH gone AS (DELETE FROM "millrace"."runs" r WHERE r.id = v_id RETURNING r.*)
  INSERT INTO "millrace"."runs" (id, queue_id, tenant, dedupe_key) SELECT p_id, g.queue_id, g.tenant, g.dedupe_key FROM gone g
    ON CONFLICT (id) DO UPDATE SET dedupe_key = excluded.dedupe_key;
  IF v_run.key IS NOT NULL THEN
    PERFORM "millrace"."release_keys"(v_run.queue_id, ARRAY[v_run.key]);
  END IF;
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
  DELETE FROM "millrace"."cancellations" c WHERE c.tenant = p_tenant;
  -- with the lock of pass_turn, so that no claim waits for these rows
  PERFORM pg_advisory_xact_lock("millrace"."key_lock"(t.queue_id, E'\nturns')) FROM "millrace"."queue_turns" t WHERE t.tenant = p_tenant;
  DELETE FROM "millrace"."queue_turns" t WHERE t.tenant = p_tenant;
  RETURN EXISTS (SELECT FROM "millrace"."runs" r WHERE r.tenant = p_tenant);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/unrouted_jobs.sql
-- Lists the jobs with events that wait for their app (J6, J7): since when, and the `routing` that a process needs for them.
CREATE OR REPLACE FUNCTION "millrace"."unrouted_jobs"() RETURNS TABLE (o_queue_id integer, o_routing text, o_since timestamptz)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN QUERY
    SELECT t.queue_id, min(t.routing), min(e.published_at) FROM "millrace"."job_triggers" t
      CROSS JOIN LATERAL (
        SELECT e.published_at FROM "millrace"."events" e
          WHERE e.stream_id = t.stream_id AND e."offset" > t."offset" ORDER BY e."offset" LIMIT 1) e
      WHERE t.routing IS NOT NULL AND t.retired_at IS NULL GROUP BY t.queue_id;
END
$$;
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
  IF p_jobs THEN
    -- a job whose events wait for its app has another row, without o_ready, so that every release wakes the app
    RETURN QUERY SELECT u.o_queue_id, u.o_since, NULL::integer FROM "millrace"."unrouted_jobs"() u;
  END IF;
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
-- From drizzle/functions/find_jobs.sql
-- The part of find_work for a drain that runs jobs. o_queues: those of its jobs that have messages. o_facts: see `JobFacts`
-- in src/drains/find-work.ts.
CREATE OR REPLACE FUNCTION "millrace"."find_jobs"(p_deployment jsonb, p_count integer, OUT o_queues jsonb, OUT o_facts jsonb)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_timeouts jsonb := p_deployment -> 'timeouts';
  v_now timestamptz := clock_timestamp();
  v_other_at timestamptz;
  v_overdue boolean;
  v_latest text;
  v_unrouted jsonb;
BEGIN
  SELECT coalesce(jsonb_agg(jsonb_build_object('id', w.id, 'name', w.name, 'url', NULL, 'timeoutMs', v_timeouts -> w.name,
        'concurrency', w.concurrency, 'ready', w.o_ready,
        'dueInMs', ceil(extract(epoch FROM w.o_due_at - clock_timestamp()) * 1000)) ORDER BY w.turn)
        FILTER (WHERE w.is_own AND w.o_ready IS NOT NULL), '[]'),
      coalesce(jsonb_agg(w.name) FILTER (WHERE w.is_own AND w.o_ready IS NULL), '[]'),
      -- the longer nobody has taken them, the less often it is worth another wake
      min(greatest(w.o_due_at, v_now + least((v_now - w.turn) / 2, interval '1 hour'))) FILTER (WHERE NOT w.is_own),
      bool_or(w.o_due_at <= v_now) FILTER (WHERE NOT w.is_own)
    INTO o_queues, v_unrouted, v_other_at, v_overdue
    FROM (
      SELECT t.*, q.id, q.name, q.concurrency, greatest(t.o_due_at, q.claimed_at) AS turn,
          CASE WHEN t.o_ready IS NOT NULL THEN v_timeouts ? q.name ELSE EXISTS (
            SELECT FROM "millrace"."jobs" j
              WHERE j.queue_id = q.id AND j.declaration -> 'routing' = p_deployment -> 'routings' -> q.name) END AS is_own
        FROM "millrace"."waiting_queues"(p_count, true) t
        CROSS JOIN LATERAL (SELECT * FROM "millrace"."queues" q WHERE q.id = t.o_queue_id OFFSET 0) q
    ) w
    WHERE w.is_own OR (
      SELECT coalesce(j.retired_at, v_now) > v_now - interval '24 hours'
          AND (SELECT d.app FROM "millrace"."deployments" d WHERE d.id = j.deployment_id) = p_deployment ->> 'app'
        FROM "millrace"."jobs" j WHERE j.queue_id = w.id);
  -- A platform may deliver each wake to the deployment that sent it. If an earlier one didn't leave the timers to the latest,
  -- it would wake up for every cron, for ever.
  SELECT coalesce(min(d.hash || d.versions[1]) FILTER (WHERE d.hash = p_deployment ->> 'hash'),
      CASE WHEN count(*) = 1 THEN min(d.hash || d.versions[1]) END)
    INTO v_latest FROM "millrace"."deployments" d WHERE d.app = p_deployment ->> 'app' AND d.state = 'current';
  o_facts := jsonb_build_object(
    'othersInMs', ceil(extract(epoch FROM v_other_at - v_now) * 1000), 'othersWait', coalesce(v_overdue, false),
    'unrouted', v_unrouted,
    'timers', ARRAY(
      SELECT round(extract(epoch FROM t.at) * 1000) FROM "millrace"."deployment_timers" t
        WHERE t.owner IN (p_deployment ->> 'owner', v_latest) AND t.at > v_now ORDER BY t.at LIMIT 10));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/offer_page.sql
-- The part of offer_events for one trigger: up to 1000 events, and before them those of small tenants, as in route_to_job.
--
-- o_through: it has left out no event up to this offset. o_page is null if there is none. o_waits: the stream has events
-- after the trigger's offset.
--
-- @param p_trigger a row of job_triggers
CREATE OR REPLACE FUNCTION "millrace"."offer_page"(
  p_trigger record,
  p_horizon bigint,
  p_bytes bigint,
  p_with_data boolean,
  OUT o_page text,
  OUT o_through bigint,
  OUT o_bytes bigint,
  OUT o_waits boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_next bigint;
  v_stream text;
  v_wanted bigint[];
  v_ahead bigint[] := '{}';
  v_seen bigint;
  v_until bigint;
  v_event record;
  v_events text[];
  v_count integer := 0;
BEGIN
  SELECT t."offset", t.routed_ahead INTO p_trigger."offset", p_trigger.routed_ahead FROM "millrace"."job_triggers" t
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_trigger.stream_id, p_trigger.queue_id, p_trigger.cancels);
  v_next := "millrace"."next_event"(p_trigger.stream_id, p_trigger."offset");
  o_through := least(p_horizon, v_next + 100000);
  o_bytes := 0;
  o_waits := v_next IS NOT NULL;
  IF (v_next <= p_horizon) IS NOT TRUE THEN
    RETURN;
  END IF;
  v_wanted := "millrace"."wanted_events"(p_trigger, p_trigger."offset", o_through, 1000);
  IF cardinality(v_wanted) = 1000 THEN
    o_through := v_wanted[1000];
    v_seen := greatest(p_trigger.seen_through, o_through);
    v_until := least(p_horizon, p_trigger."offset" + 200000);
    IF NOT p_trigger.cancels AND v_seen < v_until AND coalesce(cardinality(p_trigger.routed_ahead), 0) < 2000 THEN
      v_ahead := ARRAY(
        SELECT unnest("millrace"."wanted_events"(p_trigger, a."offset" - 1, a."offset", 1))
          FROM unnest("millrace"."events_ahead"(p_trigger.stream_id, p_trigger."offset", v_seen, v_until)) AS a ("offset"));
      p_trigger.seen_through := v_until;
    END IF;
  END IF;
  SELECT s.name INTO v_stream FROM "millrace"."streams" s WHERE s.id = p_trigger.stream_id;
  FOR v_event IN
    SELECT e.*, u.place > cardinality(v_ahead) AS is_in_turn
      FROM unnest(v_ahead || v_wanted) WITH ORDINALITY AS u ("offset", place) CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."events" e WHERE e.stream_id = p_trigger.stream_id AND e."offset" = u."offset" OFFSET 0) e
      WHERE u.place <= cardinality(v_ahead) OR u."offset" <> ALL (v_ahead)
  LOOP
    IF o_bytes >= p_bytes THEN
      o_through := CASE WHEN v_event.is_in_turn THEN v_event."offset" ELSE v_wanted[1] END - 1;
      EXIT;
    END IF;
    v_count := v_count + 1;
    v_events[v_count] := concat('[', json_build_array(v_event."offset", v_event.type, v_event.key), ',',
      "millrace"."run_headers"(v_stream, v_event."offset", v_event.published_at, v_event.tenant, v_event.headers), ',',
      CASE WHEN p_with_data THEN v_event.data ELSE 'null' END, ']');
    o_bytes := o_bytes + octet_length(v_events[v_count]);
  END LOOP;
  o_page := format('{"streamId":%s,"cancels":%s,"through":%s,"seen":%s,"events":[%s]}', p_trigger.stream_id,
    p_trigger.cancels::text, o_through, coalesce(p_trigger.seen_through::text, 'null'), array_to_string(v_events, ','));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/offer_events.sql
-- Returns the events that wait for the jobs of an app, whose code then chooses what route_chosen does with them (J6, J7). It
-- holds nothing for the caller, so a crash costs nothing, and several callers may get the same events. src/jobs/offer-events.ts
-- describes the result.
--
-- A job's cancelling events come first, and its other pages end where those do. So when a run is created, every earlier
-- cancellation is done, and can't free a dedupe key too late. A job without pages is held back by an open transaction.
--
-- @param p_routings the `routing` of each job that the caller has, by name
CREATE OR REPLACE FUNCTION "millrace"."offer_events"(p_routings jsonb) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_job record;
  v_trigger "millrace"."job_triggers";
  v_page record;
  v_horizons jsonb := '{}';
  v_bytes bigint := 4194304;
  v_bound bigint;
  v_through bigint;
  v_waits boolean;
  v_pages text[];
  v_jobs text[];
BEGIN
  FOR v_job IN
    SELECT u.o_queue_id AS id, u.o_routing AS routing, j.declaration FROM "millrace"."unrouted_jobs"() u
      CROSS JOIN LATERAL (SELECT j.declaration FROM "millrace"."jobs" j WHERE j.queue_id = u.o_queue_id OFFSET 0) j
      WHERE p_routings ->> (j.declaration ->> 'name') = u.o_routing ORDER BY u.o_since
  LOOP
    EXIT WHEN v_bytes <= 0;
    v_bound := NULL;
    v_waits := false;
    v_pages := NULL;
    FOR v_trigger IN
      SELECT * FROM "millrace"."job_triggers" t WHERE t.queue_id = v_job.id AND t.routing = v_job.routing AND t.retired_at IS NULL
        ORDER BY t.cancels DESC, t."offset"
    LOOP
      -- First the horizon, then newer snapshots for the events: so none up to the horizon is missed.
      IF NOT v_horizons ? v_trigger.stream_id::text THEN
        v_horizons := v_horizons || jsonb_build_object(v_trigger.stream_id, ("millrace"."horizon"(v_trigger.stream_id)).o_horizon);
      END IF;
      v_through := (v_horizons ->> v_trigger.stream_id::text)::bigint;
      PERFORM "millrace"."skip_unwanted"(v_trigger, v_through);
      SELECT * INTO v_page FROM "millrace"."offer_page"(v_trigger, least(v_through, CASE WHEN NOT v_trigger.cancels THEN v_bound END),
        v_bytes, v_job.declaration ? CASE WHEN v_trigger.cancels THEN 'hasCancelKey' ELSE 'hasRunOptions' END);
      v_bytes := v_bytes - v_page.o_bytes;
      v_waits := v_waits OR v_page.o_waits;
      v_pages := v_pages || v_page.o_page;
      IF v_trigger.cancels THEN
        v_bound := least(v_bound, v_page.o_through);
      END IF;
    END LOOP;
    CONTINUE WHEN NOT v_waits;
    v_jobs := v_jobs || format('{"name":%s,"pages":[%s]}', v_job.declaration -> 'name', array_to_string(v_pages, ','));
  END LOOP;
  RETURN format('{"jobs":[%s],"more":%s,"streamIds":%s}', array_to_string(v_jobs, ','), (v_bytes <= 0)::text, to_json(ARRAY(
    SELECT DISTINCT t.stream_id FROM "millrace"."job_triggers" t WHERE t.routing IS NOT NULL AND t.retired_at IS NULL)));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/start_chosen.sql
-- The part of route_chosen that creates runs, like route_to_job. Some end at once: those that a later event has cancelled (J7),
-- and those whose `runOptions` has failed (J6). They are sent without their keys, so that they wait for no other run.
--
-- @param p_trigger a row of job_triggers
CREATE OR REPLACE FUNCTION "millrace"."start_chosen"(p_trigger record, p_choices jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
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
        SELECT c.choice, e."offset", e.type,
            CASE WHEN octet_length(e.text) >= 512 AND e."offset" > p_trigger.shares_after
              THEN format('"Stored with its event: %s bytes"', octet_length(e.text)) ELSE e.text END AS data,
            ("millrace"."run_headers"(v_stream, e."offset", e.published_at, e.tenant, e.headers) || CASE
              WHEN c.choice ?| '{error,unreadable}' THEN jsonb_build_object('millrace-event-key', coalesce(e.key, ''), 'millrace-undecided', '1')
              WHEN c.choice ->> 'key' IS DISTINCT FROM e.key THEN jsonb_build_object('millrace-event-key', coalesce(e.key, ''))
              ELSE '{}' END)::text AS headers,
            CASE WHEN v_may_be_cancelled THEN (
              SELECT n.type FROM "millrace"."cancellations" n
                WHERE n.tenant = coalesce(e.tenant, '') AND n.key = c.choice ->> 'key' AND n.queue_id = p_trigger.queue_id
                  AND n."offset" + 0 > e."offset") END AS cancelled_by
          FROM jsonb_array_elements(p_choices) AS c (choice) CROSS JOIN LATERAL (
            SELECT e.*, e.data::text AS text FROM "millrace"."events" e
              WHERE e.stream_id = p_trigger.stream_id AND e."offset" = (c.choice ->> 'offset')::bigint OFFSET 0) e
          WHERE e."offset" > p_trigger."offset" AND (e."offset" = ANY (p_trigger.routed_ahead)) IS NOT TRUE
            AND e."offset" > coalesce((SELECT t.erase_through FROM "millrace"."tenants" t WHERE t.name = e.tenant), 0)
          OFFSET 0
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
-- From drizzle/functions/route_chosen.sql
-- Does what an app has chosen for the pages of offer_events, and moves the job's triggers in the same transaction (J3). It
-- ignores the events that another call has routed meanwhile, and all of them if a deploy has changed the job's `routing`.
-- src/jobs/route-chosen.ts describes the pages.
--
-- It locks all triggers of the job, so that a cancellation sees the runs of other calls, or they see its row in `cancellations`.
CREATE OR REPLACE FUNCTION "millrace"."route_chosen"(p_job text, p_routing text, p_pages jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_queue_id integer := (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_job);
  v_triggers "millrace"."job_triggers"[];
  v_trigger "millrace"."job_triggers";
  v_page record;
  v_routed bigint;
  v_horizon bigint;
BEGIN
  v_triggers := ARRAY(
    SELECT t FROM "millrace"."job_triggers" t WHERE t.queue_id = v_queue_id AND t.routing = p_routing AND t.retired_at IS NULL
      ORDER BY t.stream_id, t.cancels FOR UPDATE);
  IF p_pages @? '$[*] ? (@.cancels == true).choices[*]' THEN
    PERFORM "millrace"."cancel_for_events"(v_queue_id, p_routing, p_pages);
  END IF;
  FOREACH v_trigger IN ARRAY v_triggers LOOP
    SELECT * INTO v_page
      FROM jsonb_to_recordset(p_pages) AS p ("streamId" integer, cancels boolean, through bigint, seen bigint, ahead bigint[], choices jsonb)
      WHERE p."streamId" = v_trigger.stream_id AND p.cancels = v_trigger.cancels;
    CONTINUE WHEN NOT FOUND;
    IF NOT v_trigger.cancels THEN
      PERFORM "millrace"."start_chosen"(v_trigger, v_page.choices);
    END IF;
    PERFORM "millrace"."move_trigger"(v_trigger, v_page.through, v_page.ahead, v_page.seen);
  END LOOP;

  IF v_triggers = '{}' OR NOT EXISTS (SELECT FROM "millrace"."cancellations" c WHERE c.queue_id = v_queue_id) THEN
    RETURN;
  END IF;
  v_routed := "millrace"."last_offset"();
  FOR v_trigger IN
    SELECT * FROM "millrace"."job_triggers" t
      WHERE t.queue_id = v_queue_id AND t.routing IS NOT NULL AND t.retired_at IS NULL AND NOT t.cancels
  LOOP
    v_horizon := ("millrace"."horizon"(v_trigger.stream_id)).o_horizon;
    v_routed := least(v_routed, v_horizon, "millrace"."next_event"(v_trigger.stream_id, v_trigger."offset"));
  END LOOP;
  DELETE FROM "millrace"."cancellations" c WHERE c.queue_id = v_queue_id AND c."offset" <= v_routed;
END
$$;
