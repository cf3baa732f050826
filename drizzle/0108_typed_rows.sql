-- Compatible with processes that know 0097_older_grants.
-- From drizzle/functions/jobs/advance_trigger.sql
-- Notes that a trigger, which the caller has locked, is done with the events up to p_through and with those in p_ahead. It
-- never moves back.
CREATE OR REPLACE FUNCTION "millrace"."advance_trigger"(
  p_trigger "millrace"."job_triggers",
  p_through bigint,
  p_ahead bigint[],
  p_seen bigint
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
BEGIN
  UPDATE "millrace"."job_triggers" t
    SET "offset" = greatest(t."offset", p_through), seen_through = greatest(t.seen_through, p_seen),
        shares_after = coalesce(t.shares_after, CASE WHEN NOT t.cancels THEN "millrace"."last_offset"() END),
        routed_ahead = (
          SELECT array_agg(DISTINCT a."offset") FROM unnest(t.routed_ahead || p_ahead) AS a ("offset")
            WHERE a."offset" > greatest(t."offset", p_through)),
        early_runs = (
          SELECT jsonb_object_agg(e.key, e.value) FROM jsonb_each(t.early_runs) e
            WHERE e.key::bigint > p_through AND (e.key::bigint = ANY (p_ahead)) IS NOT TRUE)
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_trigger.stream_id, p_trigger.queue_id, p_trigger.cancels);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/release_early_runs.sql
-- Ends the early runs' wait for settle_early_runs, when their trigger will never call it. The caller has locked the trigger.
-- Their events count as routed, and decide_run gives them their options.
--
-- @param p_unwanted runs to cancel instead. Their events still wait
CREATE OR REPLACE FUNCTION "millrace"."release_early_runs"(p_trigger "millrace"."job_triggers", p_unwanted bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_cancelled bigint[] := '{}';
BEGIN
  IF p_unwanted <> '{}' THEN
    v_cancelled := "millrace"."cancel_runs"(p_unwanted, 'a job with another name has taken over its event', true);
  END IF;
  UPDATE "millrace"."job_triggers" t
    SET early_runs = NULL, routed_ahead = t.routed_ahead || ARRAY(
      SELECT n."offset" FROM jsonb_each_text(t.early_runs) e
        JOIN "millrace"."run_events" n ON n.run_id = e.value::bigint AND n."offset" = e.key::bigint
        WHERE n.run_id <> ALL (v_cancelled))
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_trigger.stream_id, p_trigger.queue_id, false);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/take_over_triggers.sql
-- Gives a job the positions that its other names have reached (J13), right before declare_job. It writes them as triggers that
-- were retired just now, so the job continues there like any that returns.
--
-- In each stream, the position is that of the active trigger, or else of the one that was retired last. That trigger ends here,
-- under its lock, unless a current deployment declares it. So no event gets a run under both names.
--
-- Cancelling triggers go back to the earlier position, and both stay: to cancel twice does no harm (J7).
CREATE OR REPLACE FUNCTION "millrace"."take_over_triggers"(p_job jsonb, p_others text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_id integer := "millrace"."ensure_queue"(p_job ->> 'name');
  v_ids integer[] := v_id || ARRAY(SELECT q.id FROM "millrace"."queues" q WHERE q.name = ANY (p_others));
  v_now timestamptz := clock_timestamp();
  v_on record;
  v_from record;
  v_kept text[];
  v_has_taken boolean := false;
BEGIN
  -- in the order of route_chosen
  PERFORM FROM "millrace"."job_triggers" t WHERE t.queue_id = ANY (v_ids) ORDER BY t.stream_id, t.queue_id, t.cancels FOR UPDATE;
  DELETE FROM "millrace"."job_triggers" t WHERE t.queue_id = ANY (v_ids) AND t.retired_at <= v_now - interval '24 hours';
  FOR v_on IN
    SELECT s.id, s.name, k.cancels FROM (VALUES ('on', false), ('cancelOn', true)) k (field, cancels)
      CROSS JOIN jsonb_array_elements(p_job -> k.field) o JOIN "millrace"."streams" s ON s.name = o ->> 'stream' ORDER BY k.cancels
  LOOP
    v_kept := ARRAY(SELECT j ->> 'name' FROM "millrace"."current_jobs"(p_others) j
      WHERE j -> 'on' @> jsonb_build_array(jsonb_build_object('stream', v_on.name)));
    -- an early run keeps its name if that still has code to choose its options
    PERFORM "millrace"."release_early_runs"(t, ARRAY(
        SELECT m.id FROM jsonb_each_text(t.early_runs) e JOIN "millrace"."messages" m ON m.id = e.value::bigint
          WHERE m.headers ->> 'millrace-undecided' = 'early'
            AND NOT EXISTS (SELECT FROM "millrace"."current_jobs"(ARRAY[q.name]) j WHERE j ? 'routing')))
      FROM "millrace"."job_triggers" t JOIN "millrace"."queues" q ON q.id = t.queue_id
      WHERE NOT v_on.cancels AND t.stream_id = v_on.id AND t.early_runs IS NOT NULL AND q.name = ANY (p_others) AND q.name <> ALL (v_kept);
    SELECT * INTO v_from FROM "millrace"."job_triggers" t
      WHERE t.stream_id = v_on.id AND t.cancels = v_on.cancels AND t.queue_id = ANY (v_ids)
        AND NOT (v_on.cancels AND v_has_taken AND t.queue_id = v_id)
      ORDER BY t.retired_at DESC NULLS FIRST, t.queue_id <> v_id LIMIT 1;
    IF v_from.queue_id <> v_id THEN
      v_has_taken := v_has_taken OR NOT v_on.cancels;
      INSERT INTO "millrace"."job_triggers" AS t (stream_id, queue_id, cancels, "offset", routed_ahead, seen_through, retired_at)
        VALUES (v_on.id, v_id, v_on.cancels, v_from."offset", v_from.routed_ahead, v_from.seen_through, v_now)
        ON CONFLICT (stream_id, queue_id, cancels) DO UPDATE
          SET "offset" = least(excluded."offset", CASE WHEN t.cancels THEN t."offset" END), routed_ahead = excluded.routed_ahead,
              seen_through = excluded.seen_through, retired_at = v_now;
      INSERT INTO "millrace"."cancellations" AS c (tenant, key, queue_id, "offset", type)
        SELECT o.tenant, o.key, v_id, o."offset", o.type FROM "millrace"."cancellations" o
          WHERE v_on.cancels AND o.queue_id = v_from.queue_id
        ON CONFLICT (tenant, key, queue_id) DO UPDATE SET "offset" = excluded."offset", type = excluded.type
          WHERE c."offset" < excluded."offset";
    END IF;
    CONTINUE WHEN v_on.cancels;
    -- within an app, src/work/jobs/replaces.ts has left that `on` out
    PERFORM "millrace"."assert_argument"(NOT coalesce(p_job ->> 'replaces' = ANY (v_kept), false), format(
      'the job "%s" cannot replace "%s", which another app still runs on the stream "%s": remove its `on` there first',
      p_job ->> 'name', p_job ->> 'replaces', v_on.name));
    UPDATE "millrace"."job_triggers" t SET retired_at = v_now FROM "millrace"."queues" q
      WHERE q.id = t.queue_id AND q.name = ANY (p_others) AND q.name <> ALL (v_kept)
        AND t.stream_id = v_on.id AND NOT t.cancels AND t.retired_at IS NULL;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/wanted_offsets.sql
-- Returns the offsets of the first p_limit events in a range that a trigger selects, and hasn't routed ahead.
CREATE OR REPLACE FUNCTION "millrace"."wanted_offsets"(
  p_trigger "millrace"."job_triggers",
  p_after bigint,
  p_through bigint,
  p_limit integer
) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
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
-- From drizzle/functions/jobs/skip_unwanted_events.sql
-- Moves a trigger that only the app can route past the events that it doesn't select. So those wake no app, and retention
-- doesn't wait for one. Returns whether to call again; null: another call has the trigger.
CREATE OR REPLACE FUNCTION "millrace"."skip_unwanted_events"(p_trigger "millrace"."job_triggers", p_horizon bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_next bigint := "millrace"."next_event"(p_trigger.stream_id, p_trigger."offset");
  v_end bigint := least(p_horizon, v_next + 100000);
  v_wanted bigint;
BEGIN
  IF (v_next <= p_horizon) IS NOT TRUE OR "millrace"."wanted_offsets"(p_trigger, v_next - 1, v_next, 1) <> '{}' THEN
    RETURN false;
  END IF;
  -- read again, because a deploy may have changed what it selects
  SELECT * INTO p_trigger FROM "millrace"."job_triggers" t
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_trigger.stream_id, p_trigger.queue_id, p_trigger.cancels) AND t.retired_at IS NULL
    FOR UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  v_wanted := ("millrace"."wanted_offsets"(p_trigger, p_trigger."offset", v_end, 1))[1];
  PERFORM "millrace"."advance_trigger"(p_trigger, coalesce(v_wanted - 1, v_end), NULL, NULL);
  RETURN v_wanted IS NULL AND v_end < p_horizon;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/route_to_triggers.sql
-- Creates the messages for new events, one page for each trigger. Calls don't wait for each other. It leaves the events
-- of a trigger with a `routing` to the app: see offer_events.
--
-- o_more: call again. o_held: an open transaction or another call holds back some events, and may wake nobody. o_horizons: see refresh_backlog.
CREATE OR REPLACE FUNCTION "millrace"."route_to_triggers"(OUT o_routed integer, OUT o_more boolean, OUT o_held boolean, OUT o_horizons jsonb)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_trigger record;
  v_page record;
  v_stream_id integer;
  v_horizon bigint;
  v_has_refusals boolean;
BEGIN
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'events are routed at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  o_routed := 0;
  o_more := false;
  o_held := false;
  o_horizons := '{}';
  FOR v_trigger IN
    SELECT t.stream_id, t.queue_id, t.routing, t.consumer, t AS whole, h.head FROM "millrace"."job_triggers" t
      CROSS JOIN LATERAL (
        SELECT e."offset" AS head FROM "millrace"."events" e WHERE e.stream_id = t.stream_id AND e."offset" > t."offset" ORDER BY e."offset" DESC LIMIT 1) h
      WHERE t.retired_at IS NULL
      ORDER BY t.stream_id, t.queue_id
  LOOP
    -- First the horizon, then newer snapshots for the events: so none up to the horizon is missed.
    IF v_stream_id IS DISTINCT FROM v_trigger.stream_id THEN
      v_stream_id := v_trigger.stream_id;
      v_horizon := ("millrace"."horizon"(v_stream_id)).o_horizon;
      o_horizons := o_horizons || jsonb_build_object(v_stream_id, v_horizon);
    END IF;
    v_has_refusals := coalesce(v_has_refusals, "millrace"."has_refusals"());
    CONTINUE WHEN v_has_refusals AND NOT "millrace"."passes_alone"('events', v_trigger.queue_id || ' ' || v_stream_id, CASE
      WHEN v_trigger.consumer IS NOT NULL THEN 'SELECT "millrace"."route_to_consumer"($2[1]::integer, $2[2]::integer, $2[3])'
      ELSE 'SELECT "millrace"."route_to_job"($2[1]::integer, $2[2]::integer, $2[3])' END, ARRAY[v_stream_id, v_trigger.queue_id, v_horizon]);
    IF v_trigger.consumer IS NOT NULL THEN
      SELECT * INTO v_page FROM "millrace"."route_to_consumer"(v_stream_id, v_trigger.queue_id, v_horizon);
    ELSIF v_trigger.routing IS NULL THEN
      SELECT * INTO v_page FROM "millrace"."route_to_job"(v_stream_id, v_trigger.queue_id, v_horizon);
    ELSE
      SELECT 0 AS o_routed, "millrace"."skip_unwanted_events"(v_trigger.whole, v_horizon) AS o_more INTO v_page;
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
-- From drizzle/functions/jobs/declare_triggers.sql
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
  -- route_to_job knows no early runs
  PERFORM "millrace"."release_early_runs"(t, '{}') FROM "millrace"."job_triggers" t
    WHERE t.queue_id = p_queue_id AND t.routing IS NULL AND t.early_runs IS NOT NULL;
  DELETE FROM "millrace"."cancellations" c WHERE c.queue_id = p_queue_id AND v_cancelling = '{}';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/apply_run_options.sql
-- Gives its options to an undecided run, which the caller has locked. It is sent again, and keeps its id. It is cancelled if it
-- turns out to be a duplicate, or if p_choice is null, which skips its event.
CREATE OR REPLACE FUNCTION "millrace"."apply_run_options"(p_run "millrace"."messages", p_choice jsonb) RETURNS void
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
-- From drizzle/functions/jobs/cancel_for_events.sql
-- The part of route_chosen for cancelling events (J7). Offsets are in order across streams, so they say which event was
-- earlier. For a run that was sent, the database's clock does. Earlier events that have no run yet find a row in
-- `cancellations`.
CREATE OR REPLACE FUNCTION "millrace"."cancel_for_events"(p_queue_id integer, p_routing text, p_pages jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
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
    CROSS JOIN unnest("millrace"."replaced_queues"(p_queue_id)) AS q (id)
    CROSS JOIN LATERAL "millrace"."selected_runs"(q.id, l.key, l.tenant) AS u (id)
    CROSS JOIN LATERAL (
      SELECT m.id, m.sent_at, m.headers FROM "millrace"."messages" m WHERE m.id = u.id
      UNION ALL SELECT d.id, d.sent_at, d.headers FROM "millrace"."dead_letters" d WHERE d.id = u.id LIMIT 1) m
    WHERE CASE WHEN m.headers ->> 'millrace-stream' IS NULL THEN m.sent_at <= l.published_at
      ELSE (m.headers ->> 'millrace-offset')::bigint < l."offset" END
      -- its key isn't final, so settle_early_runs does it
      AND NOT "millrace"."is_early"(p_queue_id, m.id);
  IF v_ids IS NOT NULL THEN
    PERFORM "millrace"."cancel_runs"(v_ids, format('the event %s has cancelled it', "millrace"."cut_text"(v_types, 1000)), true);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/decide_run.sql
-- Gives its options to a run that was created without them (J6), if its lease is still the given one. See apply_run_options.
-- An early run waits for settle_early_runs instead, because earlier events may change what becomes of it.
CREATE OR REPLACE FUNCTION "millrace"."decide_run"(p_id bigint, p_lease uuid, p_choice jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_run "millrace"."messages";
BEGIN
  SELECT * INTO v_run FROM "millrace"."messages" m WHERE m.id = p_id AND m.lease_token = p_lease FOR UPDATE;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  IF "millrace"."is_early"(v_run.queue_id, p_id) THEN
    UPDATE "millrace"."messages" m
      SET state = 'delayed', due_at = clock_timestamp() + interval '250 milliseconds', lease_token = NULL, attempts = m.attempts - 1
      WHERE m.id = p_id;
    PERFORM "millrace"."wake_queue"(v_run.queue_id);
  ELSE
    PERFORM "millrace"."apply_run_options"(v_run, p_choice);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/deploy_effects.sql
-- Returns what a deploy has done that its author may not expect (J13, J14). src/work/jobs/deploy-warnings.ts describes the result.
--
-- @param p_before the result of before_deploy
CREATE OR REPLACE FUNCTION "millrace"."deploy_effects"(p_declarations jsonb, p_before jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
BEGIN
  RETURN (
    WITH ended AS MATERIALIZED (
      SELECT t AS whole, t.stream_id, t."offset", q.name FROM "millrace"."job_triggers" t JOIN "millrace"."queues" q ON q.id = t.queue_id
        WHERE NOT t.cancels AND t.retired_at IS NOT NULL AND p_before -> 'jobs' -> q.name @> to_jsonb(t.stream_id)
    )
    SELECT jsonb_build_object(
      'left', ARRAY(
        SELECT jsonb_build_object('job', t.name, 'stream', s.name, 'events', count(*))
          FROM ended t JOIN "millrace"."streams" s ON s.id = t.stream_id
          LEFT JOIN "millrace"."renamed_jobs"(p_declarations) r ON r.o_name = t.name
          CROSS JOIN unnest("millrace"."wanted_offsets"(t.whole, t."offset", "millrace"."last_offset"(), 1000)) AS e ("offset")
          WHERE NOT EXISTS (
            SELECT FROM "millrace"."job_triggers" n JOIN "millrace"."queues" o ON o.id = n.queue_id
              WHERE o.name = ANY (r.o_others) AND n.stream_id = t.stream_id AND NOT n.cancels AND n.retired_at IS NULL
                AND "millrace"."wanted_offsets"(n, e."offset" - 1, e."offset", 1) <> '{}')
          GROUP BY t.name, s.name ORDER BY t.name, s.name),
      'unhandled', ARRAY(
        SELECT j.declaration ->> 'name' FROM "millrace"."jobs" j JOIN "millrace"."deployments" d ON d.id = j.deployment_id
          WHERE p_before -> 'jobs' ? (j.declaration ->> 'name') AND j.retired_at IS NOT NULL AND d.state = 'replaced'
            AND (j.queue_id IN (SELECT w.o_queue_id FROM "millrace"."waiting_queues"(1, true) w) OR (
              SELECT m.id FROM "millrace"."messages" m
                WHERE m.queue_id = j.queue_id AND m.state IN ('delayed', 'leased') AND m.due_at IS NULL ORDER BY m.due_at LIMIT 1) IS NOT NULL)
          ORDER BY 1),
      'unknown', ARRAY(
        SELECT jsonb_build_object('job', n -> 'name', 'replaces', n -> 'replaces') FROM jsonb_array_elements(p_declarations -> 'jobs') n
          WHERE n ? 'replaces' AND p_before -> 'jobs' <> 'null' AND NOT p_before -> 'jobs' ? (n ->> 'name')
            AND NOT EXISTS (SELECT FROM "millrace"."jobs" j WHERE j.declaration -> 'name' = n -> 'replaces')),
      'consumers', ARRAY(SELECT r FROM "millrace"."consumer_risks"() r WHERE NOT p_before -> 'consumers' @> jsonb_build_array(r) ORDER BY r),
      'retentions', ARRAY(
        SELECT jsonb_build_object('stream', s.name, 'declared', d -> 'retention', 'was', p_before -> 'retentions' -> s.name,
            'is', "millrace"."retention_of"(s.id), 'hasReset', "millrace"."rebuildable_consumers"(s.id) <> '{}')
          FROM jsonb_array_elements(p_declarations -> 'streams') d JOIN "millrace"."streams" s ON s.name = d ->> 'name'
          WHERE d ? 'retention')));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/page_to_offer.sql
-- The part of offer_events for one trigger: up to 1000 events, and before them those of small tenants, as in route_to_job.
--
-- o_through: it has left out no event up to this offset. o_page is null if there is none. o_waits: the stream has events
-- after the trigger's offset.
CREATE OR REPLACE FUNCTION "millrace"."page_to_offer"(
  p_trigger "millrace"."job_triggers",
  p_horizon bigint,
  p_bytes bigint,
  p_with_data boolean,
  OUT o_page text,
  OUT o_through bigint,
  OUT o_bytes bigint,
  OUT o_waits boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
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
  v_wanted := "millrace"."wanted_offsets"(p_trigger, p_trigger."offset", o_through, 1000);
  IF cardinality(v_wanted) = 1000 THEN
    o_through := v_wanted[1000];
    v_seen := greatest(p_trigger.seen_through, o_through);
    v_until := least(p_horizon, p_trigger."offset" + 200000);
    IF NOT p_trigger.cancels AND v_seen < v_until AND coalesce(cardinality(p_trigger.routed_ahead), 0) < 2000 THEN
      v_ahead := ARRAY(
        SELECT unnest("millrace"."wanted_offsets"(p_trigger, a."offset" - 1, a."offset", 1))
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
-- From drizzle/functions/jobs/offer_events.sql
-- Returns the events that wait for the jobs of an app, whose code then chooses what route_chosen does with them (J6, J7). It
-- holds nothing for the caller, so a crash costs nothing, and several callers may get the same events. src/work/jobs/offer-events.ts
-- describes the result.
--
-- A job's cancelling events come first, and its other pages end where those do. So when a run is created, every earlier
-- cancellation is done, and can't free a dedupe key too late. A job without pages is held back by an open transaction.
--
-- @param p_routings the `routing` of each job that the caller has, by name
CREATE OR REPLACE FUNCTION "millrace"."offer_events"(p_routings jsonb) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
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
      PERFORM "millrace"."skip_unwanted_events"(v_trigger, v_through);
      SELECT * INTO v_page FROM "millrace"."page_to_offer"(v_trigger, least(v_through, CASE WHEN NOT v_trigger.cancels THEN v_bound END),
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
-- From drizzle/functions/jobs/waiting_offsets.sql
-- Like wanted_offsets, but without the events that start_early has had.
--
-- @param p_with_own false: also without those of the caller's transaction, which nobody can route before it commits
CREATE OR REPLACE FUNCTION "millrace"."waiting_offsets"(
  p_trigger "millrace"."job_triggers",
  p_after bigint,
  p_through bigint,
  p_limit integer,
  p_with_own boolean
) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- a copy, or each use would decompress it
  v_early CONSTANT jsonb := coalesce(p_trigger.early_runs || '{}', '{}');
  v_may_be_own CONSTANT boolean := NOT p_with_own AND pg_current_xact_id_if_assigned() IS NOT NULL;
  v_size integer := p_limit;
  v_wanted bigint[];
  v_found bigint[] := '{}';
BEGIN
  LOOP
    v_wanted := "millrace"."wanted_offsets"(p_trigger, p_after, p_through, v_size);
    v_found := v_found || ARRAY(
      SELECT u."offset" FROM unnest(v_wanted) AS u ("offset")
        WHERE CASE WHEN v_early ? u."offset"::text THEN false WHEN v_may_be_own THEN NOT "millrace"."is_own_row"((
          SELECT e.xmin FROM "millrace"."events" e WHERE e.stream_id = p_trigger.stream_id AND e."offset" = u."offset")) ELSE true END
        LIMIT p_limit - cardinality(v_found));
    IF cardinality(v_wanted) < v_size OR cardinality(v_found) = p_limit THEN
      RETURN v_found;
    END IF;
    p_after := v_wanted[v_size];
    v_size := 1000;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/offer_waiting.sql
-- Returns the next events after an offset that wait for a job, for a call by dedupe key. It changes nothing, and also shows
-- what open transactions hold back. Null: the job has another `routing`. src/work/jobs/early-runs.ts describes the result.
CREATE OR REPLACE FUNCTION "millrace"."offer_waiting"(p_job text, p_routing text, p_after bigint, p_through bigint) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_triggers "millrace"."job_triggers"[] := ARRAY(
    SELECT t FROM "millrace"."job_triggers" t
      WHERE t.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_job) AND t.routing IS NOT NULL AND t.retired_at IS NULL);
  v_horizons jsonb;
  v_event record;
  v_events text[];
  v_count integer := 0;
  v_bytes bigint := 0;
BEGIN
  IF EXISTS (SELECT FROM unnest(v_triggers) t WHERE t.routing <> p_routing) THEN
    RETURN NULL;
  END IF;
  -- First the horizons, then a newer snapshot for the events: so none up to a horizon is missed.
  SELECT jsonb_object_agg(t.stream_id, ("millrace"."horizon"(t.stream_id)).o_horizon) INTO v_horizons FROM unnest(v_triggers) t;
  FOR v_event IN
    SELECT w.cancels, e.*, (SELECT s.name FROM "millrace"."streams" s WHERE s.id = w.stream_id) AS stream FROM (
        SELECT t.stream_id, t.cancels, u."offset" FROM "millrace"."job_triggers" t
          CROSS JOIN unnest("millrace"."waiting_offsets"(t, greatest(t."offset", p_after), p_through, 1000, true)) AS u ("offset")
          WHERE t.queue_id = (v_triggers[1]).queue_id AND t.routing = p_routing AND t.retired_at IS NULL
          ORDER BY u."offset", t.cancels DESC LIMIT 1000) w
      CROSS JOIN LATERAL (
        SELECT e.*, "millrace"."is_own_row"(e.xmin) AS is_own FROM "millrace"."events" e WHERE e.stream_id = w.stream_id AND e."offset" = w."offset" OFFSET 0) e
  LOOP
    EXIT WHEN v_bytes >= 4194304;
    v_count := v_count + 1;
    v_events[v_count] := format('{"streamId":%s,"cancels":%s,"isOwn":%s,"event":[%s,%s,%s]}', v_event.stream_id,
      v_event.cancels::text, v_event.is_own::text, json_build_array(v_event."offset", v_event.type, v_event.key),
      "millrace"."run_headers"(v_event.stream, v_event."offset", v_event.published_at, v_event.tenant, v_event.headers), v_event.data);
    v_bytes := v_bytes + octet_length(v_events[v_count]);
  END LOOP;
  RETURN format('{"horizons":%s,"more":%s,"events":[%s]}', coalesce(v_horizons, '{}'),
    (v_count = 1000 OR v_bytes >= 4194304)::text, array_to_string(v_events, ','));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/settle_early_runs.sql
-- The part of route_chosen for the events that start_early has had. Their runs get the options that were chosen now, or are
-- cancelled. Returns the choices that are left for start_chosen_runs.
--
-- It only waits for a run to cancel it: the transaction that has signalled one may need the trigger next. decide_run
-- gives a busy run its options, like one that `runOptions` has failed for.
--
-- But decide_run only sees a run once it is claimed, and an outdated delay or key can put that off for long. So this first tries
-- for 200 ms to lock all runs whose key changes, or whose delay gets over a second shorter. It holds no run while it sleeps.
--
-- @param p_through with p_ahead, the events of the page. Those without a choice are skipped
CREATE OR REPLACE FUNCTION "millrace"."settle_early_runs"(p_trigger "millrace"."job_triggers", p_choices jsonb, p_through bigint, p_ahead bigint[]) RETURNS jsonb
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
      PERFORM "millrace"."apply_run_options"(v_run, v_event.choice);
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
-- From drizzle/functions/jobs/start_chosen_runs.sql
-- The part of route_chosen that creates runs, like route_to_job. Some end at once: those that a later event has cancelled (J7),
-- and those whose `runOptions` has failed (J6). They are sent without their keys, so that they wait for no other run.
CREATE OR REPLACE FUNCTION "millrace"."start_chosen_runs"(p_trigger "millrace"."job_triggers", p_choices jsonb) RETURNS void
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
-- From drizzle/functions/jobs/route_chosen.sql
-- Does what an app has chosen for the pages of offer_events, and moves the job's triggers in the same transaction (J3). It
-- ignores the events that another call has routed meanwhile, and all of them if a deploy has changed the job's `routing`.
-- src/work/jobs/route-chosen.ts describes the pages.
--
-- It locks all triggers of the job, so that a cancellation sees the runs of other calls, or they see its row in `cancellations`.
CREATE OR REPLACE FUNCTION "millrace"."route_chosen"(p_job text, p_routing text, p_pages jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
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
      IF v_trigger.early_runs IS NOT NULL THEN
        v_page.choices := "millrace"."settle_early_runs"(v_trigger, v_page.choices, v_page.through, v_page.ahead);
      END IF;
      PERFORM "millrace"."start_chosen_runs"(v_trigger, v_page.choices);
    END IF;
    PERFORM "millrace"."advance_trigger"(v_trigger, v_page.through, v_page.ahead, v_page.seen);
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
--> statement-breakpoint
-- From drizzle/functions/jobs/start_early.sql
-- Creates early runs, for a call whose code may be outdated (J5, R26). They have the caller's options, but don't start. Their
-- events still wait for a process that runs the job, and settle_early_runs then gives them its options.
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
          PERFORM "millrace"."start_chosen_runs"(v_trigger, to_jsonb(v_unsent));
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
    PERFORM "millrace"."start_chosen_runs"(v_trigger, to_jsonb(v_unsent));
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
-- From drizzle/functions/jobs/unrouted_through.sql
-- Whether events that wait for a job's `runOptions` may give a dedupe key to a new run (R26). Returns the offset up to which
-- they have to be routed first; null: locate_run has the answer. Both use the snapshot of the caller's statement. The
-- events of the caller's own transaction don't count.
--
-- @param p_dedupe_key with its tenant, if the call has one: see stored_dedupe_key
-- @param p_through an earlier result, so that later events don't count; null: all count
CREATE OR REPLACE FUNCTION "millrace"."unrouted_through"(p_queue text, p_dedupe_key text, p_through bigint) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_trigger record;
  v_queue_id integer;
  v_through bigint;
  v_starts boolean := false;
  v_cancels boolean := false;
BEGIN
  FOR v_trigger IN
    SELECT t.queue_id, t.cancels, t."offset", t AS whole, least(h.head, p_through) AS through FROM "millrace"."job_triggers" t
      CROSS JOIN LATERAL (
        SELECT e."offset" AS head FROM "millrace"."events" e WHERE e.stream_id = t.stream_id AND e."offset" > t."offset" ORDER BY e."offset" DESC LIMIT 1) h
      WHERE t.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_queue)
        AND t.routing IS NOT NULL AND t.retired_at IS NULL AND least(h.head, p_through) > t."offset"
  LOOP
    CONTINUE WHEN "millrace"."waiting_offsets"(v_trigger.whole, v_trigger."offset", v_trigger.through, 1, false) = '{}';
    v_queue_id := v_trigger.queue_id;
    v_through := greatest(v_through, v_trigger.through);
    v_starts := v_starts OR NOT v_trigger.cancels;
    v_cancels := v_cancels OR v_trigger.cancels;
  END LOOP;
  IF NOT v_starts OR NOT (SELECT j.declaration ? 'hasRunOptions' FROM "millrace"."jobs" j WHERE j.queue_id = v_queue_id) THEN
    RETURN NULL;
  END IF;
  -- While the key is taken, its events are duplicates, unless they replace the run or a cancellation frees it.
  IF NOT v_cancels AND EXISTS (
    SELECT FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_queue_id AND k.key = p_dedupe_key AND k.first_sent_at IS NULL
      AND (NOT k.until_done AND NOT k.unless_failed AND k.expires_at > clock_timestamp()
        OR (SELECT m.state FROM "millrace"."messages" m WHERE m.id = k.message_id) <> 'done')
  ) THEN
    RETURN NULL;
  END IF;
  RETURN v_through;
END
$$;
--> statement-breakpoint
-- Without drizzle/functions/skip_unwanted.sql
-- The next release runs: DROP FUNCTION "millrace"."skip_unwanted";
--> statement-breakpoint
-- Without drizzle/functions/offer_page.sql
-- The next release runs: DROP FUNCTION "millrace"."offer_page";
--> statement-breakpoint
-- Without drizzle/functions/jobs/start_chosen.sql
-- The next release runs: DROP FUNCTION "millrace"."start_chosen";
--> statement-breakpoint
-- Without drizzle/functions/jobs/waiting_events.sql
-- The next release runs: DROP FUNCTION "millrace"."waiting_events";
--> statement-breakpoint
-- Without drizzle/functions/jobs/settle_early.sql
-- The next release runs: DROP FUNCTION "millrace"."settle_early";
--> statement-breakpoint
-- Without drizzle/functions/jobs/release_early.sql
-- The next release runs: DROP FUNCTION "millrace"."release_early";
--> statement-breakpoint
-- Without drizzle/functions/wanted_events.sql
-- The next release runs: DROP FUNCTION "millrace"."wanted_events";
--> statement-breakpoint
-- Without drizzle/functions/jobs/move_trigger.sql
-- The next release runs: DROP FUNCTION "millrace"."move_trigger";
--> statement-breakpoint
-- Without drizzle/functions/jobs/resend_run.sql
-- The next release runs: DROP FUNCTION "millrace"."resend_run";
