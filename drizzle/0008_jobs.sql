-- Compatible with processes that know 0000_baseline.
CREATE TABLE "millrace"."deployment_timers" (
	"owner" text NOT NULL,
	"at" timestamp with time zone NOT NULL,
	CONSTRAINT "deployment_timers_owner_at_pk" PRIMARY KEY("owner","at")
);
--> statement-breakpoint
CREATE TABLE "millrace"."deployments" (
	"id" integer PRIMARY KEY GENERATED ALWAYS AS IDENTITY (sequence name "millrace"."deployments_id_seq" INCREMENT BY 1 MINVALUE 1 MAXVALUE 2147483647 START WITH 1 CACHE 1),
	"app" text NOT NULL,
	"hash" text NOT NULL,
	"versions" text[] NOT NULL,
	"declarations" jsonb NOT NULL,
	"state" text NOT NULL,
	"url" text,
	"alone_since" timestamp with time zone,
	"applied_at" timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
	CONSTRAINT "deployments_hash" UNIQUE("hash")
);
--> statement-breakpoint
CREATE TABLE "millrace"."job_triggers" (
	"stream_id" integer NOT NULL,
	"queue_id" integer NOT NULL,
	"types" text[],
	"type_patterns" text[],
	"offset" bigint NOT NULL,
	"retired_at" timestamp with time zone,
	CONSTRAINT "job_triggers_stream_id_queue_id_pk" PRIMARY KEY("stream_id","queue_id")
);
--> statement-breakpoint
CREATE TABLE "millrace"."jobs" (
	"queue_id" integer PRIMARY KEY NOT NULL,
	"deployment_id" integer NOT NULL,
	"declaration" jsonb NOT NULL,
	"retired_at" timestamp with time zone,
	"cron_at" timestamp with time zone
);
--> statement-breakpoint
CREATE INDEX "deployments_current" ON "millrace"."deployments" USING btree ("app") WHERE "millrace"."deployments"."state" = 'current';
--> statement-breakpoint
CREATE INDEX "deployments_alone" ON "millrace"."deployments" USING btree ("app") WHERE "millrace"."deployments"."alone_since" is not null;
--> statement-breakpoint
-- From drizzle/functions/highest_offset.sql
-- The highest offset in this database, in events and in saved positions of readers and webhooks. It is never higher
-- than the last one taken from the sequence, unless the sequence was left behind.
CREATE OR REPLACE FUNCTION "millrace"."highest_offset"() RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (SELECT coalesce(max(a."offset"), 0) FROM (
    SELECT (SELECT max(e."offset") FROM "millrace"."events" e WHERE e.stream_id = s.id) AS "offset"
      FROM "millrace"."streams" s
    UNION ALL SELECT max(o."offset") FROM "millrace"."offsets" o
    UNION ALL SELECT max(t."offset") FROM "millrace"."job_triggers" t
    UNION ALL SELECT max(h.horizon) FROM "millrace"."horizon_marks" h
    UNION ALL
    SELECT greatest(w."offset", (w.settled ->> 'to')::bigint, (w.settled -> 'done' ->> -1)::bigint,
        (SELECT max(d."offset") FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id))
      FROM "millrace"."webhooks" w
  ) a);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/route_to_job.sql
-- Sends a page of events to a job, and moves the offset of its trigger in the same transaction (J3). The lock on the
-- trigger keeps the messages in the order of their events. o_more is null if another call has it.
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
  v_through bigint;
  v_rows integer := 1000;
  v_bytes bigint := 4194304;
  v_data text[];
  v_types text[];
  v_keys text[];
  v_headers text[];
BEGIN
  o_routed := 0;
  SELECT * INTO v_trigger FROM "millrace"."job_triggers" t
    WHERE t.stream_id = p_stream_id AND t.queue_id = p_queue_id AND t.retired_at IS NULL FOR UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  SELECT s.name INTO v_stream FROM "millrace"."streams" s WHERE s.id = p_stream_id;
  FOR v_event IN
    SELECT e.*, (v_trigger.types IS NULL OR e.type = ANY (v_trigger.types) OR e.type LIKE ANY (v_trigger.type_patterns))
        AND e."offset" > coalesce((SELECT t.erase_through FROM "millrace"."tenants" t WHERE t.name = e.tenant), 0) AS is_wanted
      FROM "millrace"."events" e
      WHERE e.stream_id = p_stream_id AND e."offset" > v_trigger."offset" AND e."offset" <= p_horizon
      ORDER BY e."offset" LIMIT v_rows
  LOOP
    v_through := v_event."offset";
    v_rows := v_rows - 1;
    CONTINUE WHEN NOT v_event.is_wanted;
    o_routed := o_routed + 1;
    v_data[o_routed] := v_event.data::text;
    v_types[o_routed] := v_event.type;
    v_keys[o_routed] := v_event.key;
    -- As text, because jsonb refuses some escapes. Of two equal names, the last one counts.
    v_headers[o_routed] := coalesce(nullif(rtrim(v_event.headers::text, E'} \t\r\n'), '{') || ',', '{')
      || substr(json_strip_nulls(json_build_object('millrace-stream', v_stream, 'millrace-offset', v_through::text,
        'millrace-published-at', to_char(v_event.published_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'),
        'millrace-tenant', v_event.tenant))::text, 2);
    v_bytes := v_bytes - octet_length(v_data[o_routed]);
    EXIT WHEN v_bytes <= 0;
  END LOOP;
  o_more := v_rows = 0 OR v_bytes <= 0;
  UPDATE "millrace"."job_triggers" t SET "offset" = v_through
    WHERE t.stream_id = p_stream_id AND t.queue_id = p_queue_id AND v_through IS NOT NULL;
  IF o_routed > 0 THEN
    PERFORM "millrace"."send_messages"(j.d ->> 'name', v_data, v_types, v_keys, v_headers, ARRAY[(j.d ->> 'priority')::bigint],
        NULL, NULL, ARRAY[(j.d ->> 'maxAttempts')::bigint], ARRAY[(j.d ->> 'leaseMs')::bigint],
        ARRAY[(j.d #>> '{backoff,baseMs}')::bigint], ARRAY[(j.d #>> '{backoff,maxMs}')::bigint],
        ARRAY[(j.d #>> '{backoff,factor}')::double precision], NULL, NULL, NULL)
      FROM (SELECT j.declaration AS d FROM "millrace"."jobs" j WHERE j.queue_id = p_queue_id) j;
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/route_to_jobs.sql
-- Creates the messages for new events, one page for each trigger. Calls don't wait for each other.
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
    SELECT t.stream_id, t.queue_id, h.head FROM "millrace"."job_triggers" t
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
    SELECT * INTO v_page FROM "millrace"."route_to_job"(v_stream_id, v_trigger.queue_id, v_horizon);
    o_routed := o_routed + v_page.o_routed;
    o_more := o_more OR coalesce(v_page.o_more, false);
    o_held := o_held OR v_page.o_more IS NULL OR v_trigger.head > v_horizon;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/declared_value.sql
-- The new value of a setting, as text: what is declared; null, if only the deployment before declared it; otherwise what
-- it is now, because an operator may have set it.
CREATE OR REPLACE FUNCTION "millrace"."declared_value"(p_name text, p_declared jsonb, p_before jsonb, p_now jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN CASE WHEN p_declared ? p_name OR p_before ? p_name THEN p_declared ->> p_name ELSE p_now #>> '{}' END;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/declare_stream.sql
-- Stores the retention and the event types of a stream. p_before is its last declaration. Event types that are no longer
-- declared stay, because their events do.
CREATE OR REPLACE FUNCTION "millrace"."declare_stream"(p_stream jsonb, p_before jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_id integer := "millrace"."ensure_stream"(p_stream ->> 'name');
  v_new jsonb := p_stream -> 'retention';
  -- a stream without a declared retention keeps the one it has: another service may have declared it
  v_old jsonb := CASE WHEN v_new IS NOT NULL THEN p_before -> 'retention' END;
BEGIN
  UPDATE "millrace"."streams" s
    SET retain_age_ms = "millrace"."declared_value"('ageMs', v_new, v_old, to_jsonb(s.retain_age_ms))::bigint,
        retain_count = "millrace"."declared_value"('count', v_new, v_old, to_jsonb(s.retain_count))::bigint,
        keep_unread = coalesce("millrace"."declared_value"('keepUnread', v_new, v_old, to_jsonb(s.keep_unread))::boolean, false)
    WHERE s.id = v_id;
  INSERT INTO "millrace"."event_types" AS t
      (stream_id, type, description, schema, example, version, deprecated, on_mismatch, pattern_bytes)
    SELECT v_id, r.type, r.description, r.schema::json, r.example::json, r.version, r.deprecated, r."onMismatch", r."patternBytes"
      FROM jsonb_to_recordset(p_stream -> 'eventTypes') AS r (type text, description text, schema text, example text,
        version text, deprecated boolean, "onMismatch" text, "patternBytes" integer)
    ON CONFLICT (stream_id, type) DO UPDATE
      SET description = excluded.description, schema = excluded.schema, example = excluded.example,
          version = excluded.version, deprecated = excluded.deprecated, on_mismatch = excluded.on_mismatch,
          pattern_bytes = excluded.pattern_bytes, updated_at = clock_timestamp()
      WHERE (t.description, t.schema::text, t.example::text, t.version, t.deprecated, t.on_mismatch) IS DISTINCT FROM
        (excluded.description, excluded.schema::text, excluded.example::text, excluded.version, excluded.deprecated,
          excluded.on_mismatch);
  IF FOUND THEN
    UPDATE "millrace"."streams" s SET catalogue_version = gen_random_uuid() WHERE s.id = v_id;
  END IF;
  PERFORM "millrace"."wake_stream"(v_id);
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
        target_url = NULL, target_timeout_ms = NULL, target_secret = NULL,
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
-- From drizzle/functions/trigger_start.sql
-- The offset after which a new trigger starts: before the events since p_since, and before those of open transactions. A
-- stream from the last day that no other deployment has declared comes with this one. SQL may have published to it before
-- the app first ran, so it is read from its beginning.
CREATE OR REPLACE FUNCTION "millrace"."trigger_start"(p_deployment_id integer, p_stream_id integer, p_since timestamptz)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off AS $$
DECLARE
  v_horizon bigint;
BEGIN
  IF EXISTS (
    SELECT FROM "millrace"."streams" s
      WHERE s.id = p_stream_id AND s.created_at > p_since - interval '24 hours' AND NOT EXISTS (
        SELECT FROM "millrace"."deployments" d
          WHERE d.id <> p_deployment_id AND d.declarations -> 'streams' @> jsonb_build_array(jsonb_build_object('name', s.name)))
  ) THEN
    RETURN 0;
  END IF;
  SELECT h.o_horizon INTO v_horizon FROM "millrace"."horizon"(p_stream_id) h;
  RETURN coalesce((
    SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = p_stream_id AND e."offset" <= v_horizon AND e.published_at < p_since
      ORDER BY e."offset" DESC LIMIT 1), 0);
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
-- Stops the crons and triggers of the jobs that no current deployment declares. It deletes nothing.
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
  FOR v_job IN
    SELECT j.queue_id, j.declaration ->> 'name' AS name, j.declaration -> 'schedule' <> 'null' AS has_cron
      FROM "millrace"."jobs" j
      WHERE j.retired_at IS NULL AND j.declaration -> 'name' NOT IN (
        SELECT jsonb_path_query(d.declarations, '$.jobs[*].name') FROM "millrace"."deployments" d WHERE d.state = 'current')
  LOOP
    SELECT s.next_at INTO v_cron_at FROM "millrace"."schedules" s WHERE s.name = v_job.name AND v_job.has_cron FOR UPDATE;
    UPDATE "millrace"."schedules" s SET next_at = NULL, revision = gen_random_uuid() WHERE s.name = v_job.name AND v_job.has_cron;
    UPDATE "millrace"."jobs" j SET retired_at = v_now, cron_at = v_cron_at WHERE j.queue_id = v_job.queue_id;
    UPDATE "millrace"."job_triggers" t SET retired_at = v_now WHERE t.queue_id = v_job.queue_id AND t.retired_at IS NULL;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/apply_declarations.sql
-- Makes a deployment the current one of its app, and returns its id. The caller has locked `deployments`.
--
-- Without a name, only a job in common shows that two deployments are one app. Others may be an earlier version, or another
-- service. So they are only displaced: their jobs stop, and continue without a gap as soon as they show a sign of life.
CREATE OR REPLACE FUNCTION "millrace"."apply_declarations"(
  p_app text,
  p_hash text,
  p_declarations jsonb,
  p_cron_times jsonb,
  p_since timestamptz
) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_id integer;
  v_item jsonb;
  v_names text[] := ARRAY(SELECT j ->> 'name' FROM jsonb_array_elements(p_declarations -> 'jobs') j);
  v_replaced integer[];
  v_before jsonb;
BEGIN
  -- earlier events go by the earlier declarations
  PERFORM "millrace"."route_to_jobs"();
  v_replaced := ARRAY(
    SELECT d.id FROM "millrace"."deployments" d
      WHERE d.state <> 'replaced' AND (d.app = p_app AND (p_app <> '' OR d.declarations -> 'jobs' = '[]')
        OR d.app = '' AND jsonb_path_query_array(d.declarations, '$.jobs[*].name') ?| v_names));
  SELECT jsonb_object_agg(s ->> 'name', s ORDER BY d.applied_at) INTO v_before
    FROM "millrace"."deployments" d CROSS JOIN jsonb_array_elements(d.declarations -> 'streams') s WHERE d.id = ANY (v_replaced);
  UPDATE "millrace"."deployments" d
    SET state = CASE WHEN d.id = ANY (v_replaced) THEN 'replaced' WHEN d.state = 'current' THEN 'displaced' ELSE d.state END,
        alone_since = NULL
    WHERE d.id = ANY (v_replaced) OR d.app = p_app AND (d.state = 'current' OR d.alone_since IS NOT NULL);
  UPDATE "millrace"."deployments" d SET state = 'current', applied_at = clock_timestamp() WHERE d.hash = p_hash
    RETURNING d.id INTO v_id;
  IF NOT FOUND THEN
    INSERT INTO "millrace"."deployments" (app, hash, versions, declarations, state)
      VALUES (p_app, p_hash, '{}', p_declarations, 'current') RETURNING id INTO v_id;
  END IF;

  FOR v_item IN SELECT jsonb_array_elements(p_declarations -> 'streams') LOOP
    PERFORM "millrace"."declare_stream"(v_item, v_before -> (v_item ->> 'name'));
  END LOOP;
  FOR v_item IN SELECT jsonb_array_elements(p_declarations -> 'jobs') LOOP
    PERFORM "millrace"."declare_job"(v_id, v_item, (p_cron_times ->> (v_item ->> 'name'))::timestamptz, p_since);
  END LOOP;
  PERFORM "millrace"."retire_jobs"();
  RETURN v_id;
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
-- From drizzle/functions/declare_app.sql
-- Decides whether the declarations of a deployment apply, and stores them. src/jobs/declare-app.ts describes the request
-- and the result. Declarations that the database has never seen are newer than all others, and so are known ones with a
-- version that it has never seen. If nothing has changed, it takes no lock and writes nothing.
CREATE OR REPLACE FUNCTION "millrace"."declare_app"(p_request jsonb) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_ask record;
  v_row record;
  v_refusal text;
  v_is_new boolean;
BEGIN
  SELECT * INTO v_ask FROM jsonb_to_record(p_request) AS r (
    environment text, app text, hash text, version text, url text, mode text, declarations jsonb, "cronTimes" jsonb,
    since timestamptz);
  SELECT CASE
      WHEN NOT "millrace"."belongs_to_environment"(i.environment, i.database_identity, v_ask.environment) THEN 'foreign'
      WHEN i.database_name IS NOT NULL THEN 'several' END
    INTO v_refusal FROM "millrace"."installation" i;
  IF v_refusal IS NOT NULL THEN
    RETURN jsonb_build_object('outcome', v_refusal);
  END IF;

  FOR v_round IN 1..2 LOOP
    SELECT d.id, d.state, d.versions, d.url, d.alone_since INTO v_row FROM "millrace"."deployments" d WHERE d.hash = v_ask.hash;
    v_is_new := NOT FOUND OR (v_ask.version <> '' AND v_ask.version <> ALL (v_row.versions));
    EXIT WHEN v_round = 2;
    IF NOT v_is_new AND (v_row.state = 'current' AND (v_ask.url IS NULL OR v_ask.url = v_row.url)
        OR v_row.state = 'replaced' AND v_ask.mode = 'sync') THEN
      RETURN jsonb_build_object('outcome', v_row.state, 'id', v_row.id);
    END IF;
    LOCK TABLE "millrace"."deployments" IN SHARE ROW EXCLUSIVE MODE;
  END LOOP;

  IF v_row.state IS DISTINCT FROM 'current' AND (v_is_new OR v_ask.mode = 'force'
      OR v_ask.mode = 'contest' AND v_row.alone_since <= clock_timestamp() - interval '10 minutes') THEN
    IF v_ask.declarations IS NULL THEN
      RETURN jsonb_build_object('outcome', 'wanted', 'now', floor(extract(epoch FROM clock_timestamp()) * 1000));
    END IF;
    SELECT s.name INTO v_refusal FROM "millrace"."schedules" s
      WHERE v_ask."cronTimes" ? s.name AND (s.target_kind, s.target) <> ('queue', s.name);
    IF FOUND THEN
      RETURN jsonb_build_object('outcome', 'taken', 'schedule', v_refusal);
    END IF;
    v_row.id := "millrace"."apply_declarations"(v_ask.app, v_ask.hash, v_ask.declarations, v_ask."cronTimes", v_ask.since);
    v_row.state := 'applied';
  ELSIF v_row.state = 'displaced' THEN
    PERFORM "millrace"."note_deployment"(v_ask.hash);
    v_row.state := 'applied';
  END IF;

  UPDATE "millrace"."deployments" d
    SET versions = CASE WHEN v_is_new THEN v_ask.version || d.versions[:999] ELSE d.versions END,
        url = CASE WHEN v_is_new OR v_ask.version IN ('', d.versions[1]) THEN coalesce(v_ask.url, d.url) ELSE d.url END,
        alone_since = CASE WHEN d.state = 'replaced' AND v_ask.mode = 'contest' THEN coalesce(d.alone_since, clock_timestamp()) END
    WHERE d.id = v_row.id;
  -- for schedules, forwarders, and the processes of other deployments, which answer with note_deployment
  PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', 't');
  RETURN jsonb_build_object('outcome', v_row.state, 'id', v_row.id);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/waiting_queues.sql
-- Lists the queues of jobs, or those with a target, that have messages and aren't paused: when each has something to hand
-- out, and how many messages are ready then, counted up to p_count. It jumps back and forth between the indexes of queues
-- and messages, so empty queues and those of another kind cost nothing.
CREATE OR REPLACE FUNCTION "millrace"."waiting_queues"(p_count integer, p_jobs boolean)
RETURNS TABLE (o_queue_id integer, o_due_at timestamptz, o_ready integer)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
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
      SELECT q.id, q.paused, q.concurrency, q.rate_limit INTO v_queue FROM "millrace"."queues" q
        WHERE q.id = (SELECT j.queue_id FROM "millrace"."jobs" j WHERE j.queue_id >= v_from ORDER BY j.queue_id LIMIT 1);
    ELSE
      SELECT q.id, q.paused, q.concurrency, q.rate_limit INTO v_queue FROM "millrace"."queues" q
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
BEGIN
  SELECT coalesce(jsonb_agg(jsonb_build_object('id', w.id, 'name', w.name, 'url', NULL, 'timeoutMs', v_timeouts -> w.name,
        'concurrency', w.concurrency, 'ready', w.o_ready,
        'dueInMs', ceil(extract(epoch FROM w.o_due_at - clock_timestamp()) * 1000)) ORDER BY w.turn) FILTER (WHERE w.is_own), '[]'),
      -- the longer nobody has taken them, the less often it is worth another wake
      min(greatest(w.o_due_at, v_now + least((v_now - w.turn) / 2, interval '1 hour'))) FILTER (WHERE NOT w.is_own),
      bool_or(w.o_due_at <= v_now) FILTER (WHERE NOT w.is_own)
    INTO o_queues, v_other_at, v_overdue
    FROM (
      SELECT t.*, q.id, q.name, q.concurrency, v_timeouts ? q.name AS is_own, greatest(t.o_due_at, q.claimed_at) AS turn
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
    'timers', ARRAY(
      SELECT round(extract(epoch FROM t.at) * 1000) FROM "millrace"."deployment_timers" t
        WHERE t.owner IN (p_deployment ->> 'owner', v_latest) AND t.at > v_now ORDER BY t.at LIMIT 10));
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
-- more to do.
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
  v_keeps boolean;
  v_targets json;
  v_targets_due boolean;
  v_now timestamptz;
  v_commit text := current_setting('synchronous_commit');
  v_state text;
  v_routed record;
  v_job_queues jsonb := '[]';
  v_job_facts jsonb;
BEGIN
  SELECT * INTO v_ask FROM json_to_record(p_request) AS r (
    environment text, "keyIds" text[], "streamIds" integer[], drain uuid, "maxDrains" integer, busy boolean,
    "cronTimeoutMs" integer, token uuid, "leaseMs" integer, "limit" integer, "timeoutMs" integer, "pageEvents" integer,
    "pageBytes" integer, "webhookIds" text[], "readyCount" integer, deployment jsonb);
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
  -- if Postgres crashes and forgets this call, the next one finds the same work
  PERFORM set_config('synchronous_commit', 'off', true);

  IF NOT EXISTS (SELECT FROM "millrace"."drain_slots" d WHERE d.slot = v_ask."maxDrains") THEN
    INSERT INTO "millrace"."drain_slots" (slot) SELECT generate_series(0, v_ask."maxDrains") ON CONFLICT DO NOTHING;
  END IF;
  IF v_ask."cronTimeoutMs" IS NOT NULL THEN
    UPDATE "millrace"."drain_slots" d SET until = now() + interval '150 seconds', timeout_ms = v_ask."cronTimeoutMs"
      WHERE d.slot = (SELECT c.slot FROM "millrace"."drain_slots" c WHERE c.slot = 0 FOR UPDATE SKIP LOCKED);
  END IF;
  SELECT d.slot INTO v_slot FROM "millrace"."drain_slots" d
    WHERE d.slot BETWEEN 1 AND v_ask."maxDrains" AND (d.drain = v_ask.drain OR d.until IS NULL OR d.until <= now())
    ORDER BY d.drain IS DISTINCT FROM v_ask.drain, d.slot LIMIT 1 FOR UPDATE SKIP LOCKED;

  SELECT * INTO v_filled FROM "millrace"."fill_backlog"(v_ask."streamIds",
    CASE WHEN v_ask."cronTimeoutMs" IS NULL THEN interval '36 hours' ELSE interval '1 hour' END);
  v_now := clock_timestamp();
  SELECT * INTO v_claim FROM "millrace"."claim_backlog"(
    v_ask.token, v_ask."leaseMs", CASE WHEN v_slot IS NULL THEN 0 ELSE v_ask."limit" END, v_ask."timeoutMs", v_ask."keyIds");
  IF v_claim.o_ids <> '{}' THEN
    o_webhooks := "millrace"."describe_webhooks"(v_claim.o_ids, '{}', v_claim.o_heads);
    o_pages := "millrace"."first_pages"(v_claim.o_ids, v_ask."pageEvents", v_ask."pageBytes");
  END IF;

  SELECT coalesce(json_agg(json_build_object('id', q.id, 'name', q.name, 'url', q.target_url,
        'timeoutMs', q.target_timeout_ms, 'secret', q.target_secret, 'version', q.target_version,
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
    'drains', (SELECT count(*) FROM "millrace"."drain_slots" d WHERE d.slot > 0 AND d.until > now()),
    'cronTimeoutMs', (SELECT d.timeout_ms FROM "millrace"."drain_slots" d WHERE d.slot = 0 AND d.until > now()),
    'heads', (
      SELECT coalesce(json_agg(json_build_array(w.id, a.o_last)), '[]') FROM "millrace"."webhooks" w
        CROSS JOIN LATERAL "millrace"."events_after"(w.stream_id, w.tenant, w."offset") a
        WHERE w.id = ANY (v_ask."webhookIds") AND a.o_last IS NOT NULL),
    'nextDueInMs', ceil(1000 * extract(epoch FROM least(
      (SELECT w.due_at FROM "millrace"."webhooks" w WHERE w.state = 'active' AND NOT w.suspended AND w.due_at > v_now
        ORDER BY w.due_at LIMIT 1),
      (SELECT min(l.ends_at) FROM "millrace"."webhook_leases" l WHERE l.ends_at > now())) - clock_timestamp())));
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
  v_headers text := "millrace"."storable_headers"(
    coalesce(headers, '{}') || jsonb_strip_nulls(jsonb_build_object('millrace-tenant', tenant)));
  v_job jsonb := (SELECT j.declaration FROM "millrace"."jobs" j
    WHERE j.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = queue COLLATE "default"));
  v_sent record;
BEGIN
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
      (dedupe_mode IN ('window', 'untilDone', 'replace'), 'dedupe_mode must be one of window, untilDone, replace'),
      (dedupe_key IS NOT NULL OR (dedupe_mode, dedupe_window_ms) IS NULL, 'dedupe_mode and dedupe_window_ms need a dedupe_key'),
      (dedupe_window_ms IS NULL OR dedupe_mode = 'window', 'dedupe_window_ms can only be used with the dedupe_mode window')
    ) r (holds, problem)
    WHERE NOT r.holds;
  v_sent := "millrace"."send_messages"(queue COLLATE "default", ARRAY[v_data], ARRAY[type],
    CASE WHEN key IS NOT NULL THEN ARRAY[key] END, ARRAY[v_headers], ARRAY[coalesce(priority, (v_job ->> 'priority')::bigint)],
    ARRAY[delay_ms], ARRAY[to_json(at) #>> '{}'], ARRAY[coalesce(max_attempts, (v_job ->> 'maxAttempts')::bigint, 25)],
    ARRAY[coalesce(lease_ms, (v_job ->> 'leaseMs')::bigint, 30000)], ARRAY[coalesce((v_job #>> '{backoff,baseMs}')::bigint, 1000)],
    ARRAY[coalesce((v_job #>> '{backoff,maxMs}')::bigint, 10800000)], ARRAY[coalesce((v_job #>> '{backoff,factor}')::double precision, 2)],
    CASE WHEN dedupe_key IS NOT NULL THEN ARRAY[dedupe_key] END, ARRAY[coalesce(dedupe_window_ms, 86400000)], ARRAY[dedupe_mode]);
  PERFORM "millrace"."wake_queue"(v_sent.o_queue_id);
  RETURN v_sent.o_ids[1];
END
$$;

REVOKE ALL ON FUNCTION "millrace"."send_message" FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/waiting_targets.sql
-- waiting_queues for the queues with a target.
CREATE OR REPLACE FUNCTION "millrace"."waiting_targets"(p_count integer)
RETURNS TABLE (o_queue_id integer, o_due_at timestamptz, o_ready integer)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN QUERY SELECT * FROM "millrace"."waiting_queues"(p_count, false);
END
$$;
