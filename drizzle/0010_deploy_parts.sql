-- Compatible with processes that know 0000_baseline.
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
  v_header jsonb;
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
    v_header := jsonb_strip_nulls(jsonb_build_object('millrace-stream', v_stream, 'millrace-offset', v_through::text,
      'millrace-published-at', to_char(v_event.published_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'),
      'millrace-tenant', v_event.tenant));
    IF json_typeof(v_event.headers) = 'object' THEN
      -- Millrace's headers steer a run, so a publisher can't set them. Those of schedules only inform.
      SELECT v_header || coalesce(jsonb_object_agg(h.key, h.value), '{}') INTO v_header FROM json_each_text(v_event.headers) h
        WHERE NOT starts_with(h.key, 'millrace-') OR h.key IN ('millrace-schedule', 'millrace-due-at');
    END IF;
    v_headers[o_routed] := v_header;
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
  v_names jsonb;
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
    -- A bundler may give a function only the modules that it imports. That doesn't end the other jobs of its deploy.
    v_names := jsonb_path_query_array(v_ask.declarations, '$.jobs[*].name');
    IF v_ask.version <> '' AND v_ask.mode <> 'force' AND EXISTS (
      SELECT FROM "millrace"."deployments" d CROSS JOIN jsonb_path_query_array(d.declarations, '$.jobs[*].name') AS names
        WHERE d.app = v_ask.app AND d.state = 'current' AND d.versions[1] = v_ask.version AND names @> v_names AND names <> v_names
    ) THEN
      RETURN jsonb_build_object('outcome', 'partial');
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
