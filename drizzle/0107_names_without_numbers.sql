-- Compatible with processes that know 0097_older_grants.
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
-- From drizzle/functions/jobs/apply_declarations.sql
-- Makes a deployment the current one of its app, and returns its id. The caller has locked `deployments`.
--
-- Without a name, only a job in common, under any of its names, shows that two deployments are one app, or a format if the earlier
-- one has no jobs. Others may be an earlier version, or another service. So they are only displaced: their jobs stop, and continue
-- without a gap as soon as they show a sign of life.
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
  v_job record;
  v_names text[] := "millrace"."all_job_names"(p_declarations);
  v_formats text[] := "millrace"."declared_formats"(p_declarations);
  v_replaced integer[];
  v_before jsonb;
BEGIN
  -- Retention can't note a deletion while a deploy has locked the stream's row, and a new consumer has to learn of it: see note_incomplete.
  PERFORM pg_advisory_xact_lock_shared("millrace"."key_lock"(0, E'\nretention ' || (j #>> '{on,0,stream}')))
    FROM jsonb_array_elements(p_declarations -> 'jobs') j WHERE j ? 'consumer';
  PERFORM "millrace"."lock_limits"(NULL, true);
  v_replaced := ARRAY(
    SELECT d.id FROM "millrace"."deployments" d CROSS JOIN "millrace"."declared_formats"(d.declarations) AS formats
      WHERE d.state <> 'replaced' AND (d.app = p_app AND (p_app <> '' OR d.declarations -> 'jobs' = '[]' AND formats = '{}')
        OR d.app = '' AND d.declarations -> 'jobs' = '[]' AND formats && v_formats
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

  FOR v_job IN
    SELECT j AS declaration, r.* FROM jsonb_array_elements(p_declarations -> 'jobs') j
      JOIN "millrace"."renamed_jobs"(p_declarations) r ON r.o_name = j ->> 'name' ORDER BY r.o_name
  LOOP
    PERFORM "millrace"."take_over_triggers"(v_job.declaration, v_job.o_others);
    p_cron_times := p_cron_times
      || jsonb_strip_nulls(jsonb_build_object(v_job.o_name, "millrace"."take_over_cron"(v_job.declaration, v_job.o_others)));
  END LOOP;
  -- other earlier events go by the earlier declarations
  PERFORM "millrace"."route_to_triggers"();

  -- first, because their streams only get a retention if they have none
  PERFORM "millrace"."put_source"(s::json, NULL) FROM jsonb_array_elements(p_declarations -> 'sources') s;
  FOR v_item IN SELECT jsonb_array_elements(p_declarations -> 'streams') LOOP
    PERFORM "millrace"."declare_stream"(v_item, v_before -> (v_item ->> 'name'));
  END LOOP;
  FOR v_item IN SELECT jsonb_array_elements(p_declarations -> 'jobs') LOOP
    PERFORM "millrace"."declare_job"(v_id, v_item, (p_cron_times ->> (v_item ->> 'name'))::timestamptz, p_since);
  END LOOP;
  PERFORM "millrace"."retire_jobs"();
  PERFORM "millrace"."declare_limits"();
  RETURN v_id;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/audit_webhooks.sql
-- Publishes the same change of some webhooks on millrace.audit, after the caller has written their rows. p_ids and the next two arrays
-- are parallel. They are passed in, because a deleted webhook has no row. An update without fields has changed nothing.
--
-- p_old_url is the URL before an update. Like the new one, it stays out of the event (W21).
CREATE OR REPLACE FUNCTION "millrace"."audit_webhooks"(
  p_type text,
  p_by json,
  p_fields text[],
  p_ids text[],
  p_stream_ids integer[],
  p_tenants text[],
  p_old_url text
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- as many as 0.8.0 shows of a history. Older ones go to `webhook_changes`
  v_kept CONSTANT integer := 50;
  v_count CONSTANT integer := coalesce(cardinality(p_ids), 0);
  -- a role whose grants were written by hand may lack these
  v_may_note CONSTANT boolean := has_table_privilege('"millrace"."webhook_changes"', 'INSERT')
    AND has_table_privilege('"millrace"."events"', 'SELECT');
  v_added record;
BEGIN
  IF v_count = 0 OR p_by IS NULL OR (p_type = 'webhook.updated' AND p_fields = '{}') THEN
    RETURN;
  END IF;
  -- A role with grants of its own could always change webhooks without publishing, and has to keep working.
  IF NOT (has_function_privilege('"millrace"."append"'::regproc::oid, 'EXECUTE')
      AND has_function_privilege('"millrace"."wake_stream"(integer)', 'EXECUTE')
      AND has_table_privilege('"millrace"."streams"', 'SELECT')
      AND has_table_privilege('"millrace"."webhooks"', 'SELECT') AND has_table_privilege('"millrace"."webhooks"', 'UPDATE')) THEN
    RAISE WARNING 'the role % may not publish on millrace.audit, so this change of a webhook is not recorded', current_user
      USING HINT = 'Run `millrace grants --check`.';
    RETURN;
  END IF;
  v_added := "millrace"."append"('millrace.audit', array_fill(p_type, ARRAY[v_count]), p_ids,
    ARRAY(
      SELECT row_to_json(d)::text FROM (
        SELECT c.id AS "webhookId", (SELECT s.name FROM "millrace"."streams" s WHERE s.id = c.stream_id) AS stream,
            p_fields AS fields, p_by AS "by", CASE WHEN p_fields && '{state,suspended}' THEN (
              SELECT CASE WHEN w.suspended AND p_fields = '{suspended}' THEN 'suspended' ELSE w.state END
                FROM "millrace"."webhooks" w WHERE w.id = c.id) END AS state
          FROM unnest(p_ids, p_stream_ids) AS c (id, stream_id)) d),
    array_fill(NULL::text, ARRAY[v_count]), NULL, NULL, p_tenants);
  IF v_may_note AND (p_type = 'webhook.created' OR 'url' = ANY (p_fields)) THEN
    INSERT INTO "millrace"."webhook_changes" ("offset", webhook_id, tenant, old_url, new_url)
      SELECT c."offset", c.id, c.tenant, p_old_url, (SELECT w.url FROM "millrace"."webhooks" w WHERE w.id = c.id)
        FROM unnest(v_added.o_offsets, p_ids, p_tenants) AS c ("offset", id, tenant);
  END IF;
  FOR n IN 1 .. v_count LOOP
    CONTINUE WHEN p_tenants[n] IS NOT NULL;
    IF v_may_note THEN
      INSERT INTO "millrace"."webhook_changes" ("offset", webhook_id)
        SELECT e."offset", p_ids[n] FROM "millrace"."events" e
          WHERE e.stream_id = v_added.o_stream_id
            AND e."offset" = (SELECT w.audit_offsets[v_kept] FROM "millrace"."webhooks" w WHERE w.id = p_ids[n])
        ON CONFLICT DO NOTHING;
    END IF;
    UPDATE "millrace"."webhooks" w SET audit_offsets = (v_added.o_offsets[n] || w.audit_offsets)[:v_kept] WHERE w.id = p_ids[n];
  END LOOP;
  PERFORM "millrace"."wake_stream"(v_added.o_stream_id);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/claim_backlog.sql
-- Leases up to p_limit webhooks for a drain, as waiting_webhooks finds them. p_formats is from known_formats (W11).
-- A webhook stays in the backlog until a later call finds it done, so nothing is lost if the drain is killed.
--
-- o_waiting: how many more there are for other drains, counted up to 20. o_more: call again at once. o_held: an open
-- transaction holds back some work. p_horizons: see refresh_backlog.
CREATE OR REPLACE FUNCTION "millrace"."claim_backlog"(
  p_token uuid,
  p_lease_ms integer,
  p_limit integer,
  p_timeout_ms integer,
  p_key_ids text[],
  p_formats text[],
  INOUT p_horizons jsonb,
  OUT o_ids text[],
  OUT o_heads bigint[],
  OUT o_unreadable text[],
  OUT o_waiting integer,
  OUT o_more boolean,
  OUT o_held boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_until timestamptz := clock_timestamp() + p_lease_ms * interval '1 millisecond';
  v_found record;
  v_ended uuid[] := "millrace"."ended_leases"();
BEGIN
  IF v_ended IS NOT NULL THEN
    PERFORM "millrace"."grant_grace"(v_ended);
  END IF;
  v_found := "millrace"."waiting_webhooks"(p_formats, p_key_ids, true, NULL, NULL, p_limit, p_timeout_ms, p_horizons);
  p_horizons := v_found.p_horizons;
  o_ids := v_found.o_ids;
  o_heads := '{}';
  o_unreadable := v_found.o_unreadable;
  o_waiting := v_found.o_waiting;
  o_more := v_found.o_more;
  o_held := v_found.o_held;
  IF o_ids <> '{}' THEN
    o_heads := ARRAY(
      SELECT (SELECT ("millrace"."events_after"(w.stream_id, w.tenant, w."offset")).o_last FROM "millrace"."webhooks" w WHERE w.id = i.id)
        FROM unnest(o_ids) AS i (id));
    PERFORM "millrace"."lease_webhooks"(v_found.o_rows, p_token, v_until);
    INSERT INTO "millrace"."webhook_leases" (token, webhook_ids, held, ends_at)
      VALUES (p_token, o_ids, cardinality(o_ids), v_until);
  END IF;
  IF v_found.o_stale <> '{}' THEN
    PERFORM "millrace"."move_in_backlog"(v_found.o_stale);
  END IF;
  -- forwarders that listen rarely read the backlog, so the claims of dead workers are kept for them while there is work
  IF v_ended IS NOT NULL THEN
    o_held := NOT "millrace"."review_leases"(v_ended, ARRAY(
      SELECT b.webhook_id FROM "millrace"."webhook_leases" l
        CROSS JOIN LATERAL (SELECT b.webhook_id FROM "millrace"."backlog" b WHERE b.webhook_id = ANY (l.webhook_ids) OFFSET 0) b
        WHERE l.token = ANY (v_ended))) OR o_held;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/known_formats.sql
-- The format keys of the webhooks that a process may take. p_format_keys lists its formats as 'format STREAM NAME'.
--
-- It would skip the events for which it has no text. So it leaves a chat format alone, unless it also lists each type for
-- which the current deployment has one, as 'text STREAM NAME TYPE'.
CREATE OR REPLACE FUNCTION "millrace"."known_formats"(p_format_keys text[]) RETURNS text[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
BEGIN
  IF p_format_keys = '{}' THEN
    RETURN ARRAY[''];
  END IF;
  RETURN ARRAY[''] || ARRAY(
    SELECT "millrace"."format_key"(s.id, split_part(k.id, ' ', 3))
      FROM unnest(p_format_keys) AS k (id)
      CROSS JOIN LATERAL (SELECT s.id FROM "millrace"."streams" s WHERE s.name = split_part(k.id, ' ', 2) OFFSET 0) s
      WHERE k.id ^@ 'format ' AND p_format_keys @> ARRAY(
        SELECT 'text ' || substr(k.id, 8) || ' ' || unnest(f.types) FROM "millrace"."webhook_formats" f
          WHERE f.stream_id = s.id AND f.name = split_part(k.id, ' ', 3) AND f.chat IS NOT NULL));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/refresh_backlog.sql
-- Puts the webhooks that have new events into the backlog, for p_stream_ids or, if that is null, for all streams. It
-- only looks at the events after `routed_streams.through`, so its cost doesn't depend on the number of customers. It also checks
-- all webhooks of a stream if that was last done more than p_check_after ago: see check_backlog.
--
-- o_more: there is more to look at. o_held: an open transaction holds back some events.
-- p_horizons has those that this transaction has computed, by stream. One that doesn't reach the stream's last event is computed again.
CREATE OR REPLACE FUNCTION "millrace"."refresh_backlog"(
  p_stream_ids integer[],
  p_check_after interval,
  INOUT p_horizons jsonb,
  OUT o_more boolean,
  OUT o_held boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_stream record;
  v_unchecked integer[];
  v_ids integer[] := '{}';
  v_heads bigint[];
  v_horizon bigint;
  v_advance record;
  -- how many streams it may still advance
  v_room integer := 500;
BEGIN
  o_more := false;
  o_held := false;
  FOR v_stream IN
    SELECT s.id, r.through, r.checked_at, h.head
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
      -- streams take turns
      ORDER BY r.through, s.id
  LOOP
    IF (v_stream.checked_at >= now() - p_check_after) IS NOT TRUE THEN
      v_unchecked := v_unchecked || v_stream.id;
    END IF;
    CONTINUE WHEN v_stream.head = v_stream.through;
    v_ids := v_ids || v_stream.id;
    v_heads := v_heads || v_stream.head;
  END LOOP;
  IF v_unchecked IS NOT NULL THEN
    SELECT * INTO o_more, o_held FROM "millrace"."check_backlog"(v_unchecked, p_check_after);
  END IF;
  FOR n IN 1 .. cardinality(v_ids) LOOP
    o_more := o_more OR v_room = 0;
    EXIT WHEN v_room = 0;
    -- First the horizon, then newer snapshots for the events: so none up to the horizon is missed.
    v_horizon := p_horizons ->> v_ids[n]::text;
    IF (v_horizon >= v_heads[n]) IS NOT TRUE THEN
      v_horizon := ("millrace"."horizon"(v_ids[n])).o_horizon;
      p_horizons := p_horizons || jsonb_build_object(v_ids[n], v_horizon);
    END IF;
    v_advance := "millrace"."advance_backlog"(v_ids[n], v_horizon);
    o_more := o_more OR (v_advance.o_is_behind AND v_advance.o_moved);
    o_held := o_held OR (v_advance.o_is_behind AND NOT v_advance.o_moved) OR v_heads[n] > v_horizon;
    -- streams that are held back must not make the caller come back at once
    v_room := v_room - (v_advance.o_moved OR o_more)::integer;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/claim_webhooks_and_events.sql
-- The full claim: leases webhooks that have work and that nobody else holds, and returns everything needed to deliver to them.
-- docs/contributing/delivery.md follows one claim through the seven phases.
--
-- It looks at the webhooks of p_stream_ids (of all streams if p_all), at the changed webhooks in p_ids, and always at due
-- retries and at what dead workers left. p_routed has the caller's position in each of p_stream_ids: only tenants with later events
-- are checked. Without a position (null or negative), it goes on from `routed_streams.through`, and reads the backlog for all
-- earlier work. So does every claim for all streams. o_routed has the streams and positions for the next call.
--
-- p_tenant_limit is the room for tenants' webhooks, where each counts 3, or 4 if it has several events. p_limit is the maximum
-- number of all others. New events get half of the room if they need it, and retries and the backlog get the rest.
--
-- It leaves out webhooks with a format that p_format_keys doesn't list (W11), and says nothing about them: see known_formats.
-- With p_has_grace, its leases have a grace period: see grant_grace.
--
-- The other results:
-- - o_pages: up to p_page_events events for each tenant's webhook, as tenant_pages returns them. That includes those that
--   the caller holds already, if p_positions has the offset up to which they have read.
-- - o_unreadable: some webhooks that have work, but a secret that none of p_key_ids can decrypt
-- - o_busy: tenants' webhooks that another claim holds, with the offset of their last new event
-- - o_elsewhere: more webhooks that others hold or are changing, without their events
-- - o_more: there is more to hand out right away, by a claim for all streams
-- - o_held: there are events above the horizon, or a webhook with work was locked. That transaction may never wake anybody,
--   so look at the same streams again soon, and at those of p_ids that are in o_elsewhere.
-- - o_active: how many active webhooks without a tenant each of p_stream_ids has. 0 is only listed for a stream that has
--   no webhook at all, in any state. A claim for all streams lists none.
CREATE OR REPLACE FUNCTION "millrace"."claim_webhooks_and_events"(
  p_all boolean,
  p_stream_ids integer[],
  p_routed bigint[],
  p_ids text[],
  p_token uuid,
  p_lease_ms integer,
  p_has_grace boolean,
  p_limit integer,
  p_tenant_limit integer,
  p_environment text,
  p_key_ids text[],
  p_format_keys text[],
  p_page_events integer,
  p_page_bytes integer,
  p_positions jsonb,
  OUT o_webhooks text,
  OUT o_pages text,
  OUT o_unreadable text,
  OUT o_busy text,
  OUT o_elsewhere text,
  OUT o_routed text,
  OUT o_more boolean,
  OUT o_held boolean,
  OUT o_active text,
  OUT o_next_due_in_ms bigint,
  OUT o_installation_id text,
  OUT o_environment text,
  OUT o_ours boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_check_after CONSTANT interval := interval '36 hours';
  -- how many offsets the backlog stays behind a position, and how many it moves at a time
  v_lag CONSTANT bigint := 2048;
  -- If more webhooks have new events, each claim would sort them all.
  v_crowd CONSTANT integer := 1024;
  v_formats text[] := "millrace"."known_formats"(p_format_keys);
  -- in a claim for all streams, those to survey; and those whose new events go through the backlog instead
  v_asked integer[];
  v_crowded integer[];
  -- claims of which a lease may have ended, and their locked webhooks that still have a grace period to come
  v_ended uuid[];
  v_spared text[];
  v_has_retries boolean;
  v_unrouted record;
  v_survey record;
  v_routed record;
  v_filled record;
  v_waiting record;
  v_chosen record;
  -- the webhooks that may have work, beside those of the survey and p_ids
  v_wanted text[];
  -- how many tenants' webhooks have new events, and the room that is kept for them
  v_new_tenants integer := 0;
  v_reserve integer;
  -- how far routing has read in each stream, and whether it has stopped before a horizon
  v_reached bigint[];
  v_routes_more boolean;
  v_reads_backlog boolean;
  v_waited text[];
  v_stale text[];
  v_other_horizons jsonb;
  v_elsewhere text[];
  v_unreadable text[];
  -- an open transaction has kept waiting_webhooks from some work
  v_missed boolean;
  v_lease_until timestamptz;
  v_positions json[];
  v_trails boolean;
  v_is_check_due boolean;
  v_reviewed boolean;
BEGIN
  -- 1. Prepare.
  SELECT i.id::text, i.environment, "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment),
      (SELECT true FROM "millrace"."webhooks" d
        WHERE "millrace"."format_key"(d.stream_id, d.format) = ANY (v_formats) AND "millrace"."is_due"(d, now()) LIMIT 1)
    INTO o_installation_id, o_environment, o_ours, v_has_retries FROM "millrace"."installation" i;
  o_unreadable := '[]';
  o_busy := '[]';
  o_elsewhere := '[]';
  o_active := '[]';
  IF NOT o_ours THEN
    SELECT '[]', false, false INTO o_routed, o_more, o_held;
    RETURN;
  END IF;
  v_ended := "millrace"."ended_leases"();
  IF v_ended IS NOT NULL THEN
    v_spared := "millrace"."grant_grace"(v_ended);
  END IF;

  -- 2. Survey the streams. Events are only read after this, with snapshots newer than the horizons, so none is missed.
  IF p_all THEN
    -- if Postgres crashes and forgets this call, the next one finds the same work
    SET LOCAL synchronous_commit = off;
    v_unrouted := "millrace"."unrouted_streams"(v_check_after);
    v_asked := v_unrouted.o_ids[:32];
    v_crowded := v_unrouted.o_ids[33:];
    IF v_unrouted.o_unchecked IS NOT NULL THEN
      SELECT * INTO o_more, o_held FROM "millrace"."check_backlog"(v_unrouted.o_unchecked, v_check_after);
    END IF;
  END IF;
  v_survey := "millrace"."survey_streams"(coalesce(v_asked, p_stream_ids), p_all, p_stream_ids, p_routed, p_token, v_formats, v_crowd);

  -- 3. Collect the webhooks that may have work: for new events, retries, the backlog, and what dead workers have left.
  IF v_survey.o_streams IS NOT NULL THEN
    v_routed := "millrace"."route_to_webhooks"(
      v_survey.o_streams, v_survey.o_from, v_survey.o_horizons, (p_tenant_limit + 2) / 3, p_token, v_formats);
    v_wanted := v_routed.o_webhook_ids;
    v_new_tenants := cardinality(v_routed.o_webhook_ids);
    v_elsewhere := v_routed.o_elsewhere;
    v_reached := v_routed.o_through;
    v_routes_more := v_routed.o_more;
  END IF;
  v_reserve := least(4 * v_new_tenants, greatest(p_tenant_limit / 2, 3));
  v_reads_backlog := p_all OR v_survey.o_unknown IS NOT NULL OR v_survey.o_crowded IS NOT NULL;
  IF v_reads_backlog OR v_has_retries THEN
    v_crowded := v_crowded || v_survey.o_crowded;
    IF v_crowded <> '{}' THEN
      SET LOCAL synchronous_commit = off;
      v_filled := "millrace"."refresh_backlog"(v_crowded, v_check_after, '{}');
      o_more := o_more OR v_filled.o_more;
      o_held := o_held OR v_filled.o_held;
    END IF;
    -- Room for one webhook can't be halved, so chance decides. Otherwise, a new event that nobody can take would keep it for ever.
    v_waiting := "millrace"."waiting_webhooks"(v_formats, p_key_ids, v_reads_backlog,
      greatest(p_limit - least(coalesce(cardinality(v_survey.o_shared_ids), 0), (p_limit + 1) / 2), least(p_limit, random()::integer)),
      greatest(p_tenant_limit - v_reserve, least(p_tenant_limit, random()::integer)),
      NULL, NULL, coalesce(jsonb_object(v_survey.o_streams::text[], v_survey.o_horizons::text[]), '{}'));
    v_waited := v_waiting.o_ids;
    v_wanted := v_wanted || v_waited || v_waiting.o_busy;
    v_stale := v_waiting.o_stale;
    v_unreadable := nullif(v_waiting.o_unreadable, '{}');
    v_other_horizons := v_waiting.p_horizons;
    v_missed := v_waiting.o_held;
    -- repeating a claim for some streams would not read the backlog again
    o_more := o_more OR v_waiting.o_more OR (v_missed AND v_reads_backlog AND NOT p_all);
  END IF;
  IF v_ended IS NOT NULL THEN
    v_wanted := v_wanted || "millrace"."abandoned_webhooks"(v_ended);
  END IF;

  -- 4. Choose and lock.
  v_chosen := "millrace"."choose_webhooks"(
    v_survey.o_shared_ids || v_wanted || p_ids, v_waited, v_spared,
    v_survey.o_streams, v_survey.o_from, v_reached, v_survey.o_horizons, v_other_horizons,
    p_limit, p_tenant_limit, v_reserve, v_new_tenants > v_crowd, v_lag,
    p_token, p_key_ids, v_formats, p_positions);
  IF v_missed OR v_chosen.o_missed THEN
    -- A transaction that locks one of these and rolls back wakes nobody. It may lock them for a long time.
    o_held := true;
    v_routes_more := v_routes_more AND (v_chosen.o_ids IS NOT NULL OR v_chosen.p_ends <> v_survey.o_from);
    v_elsewhere := v_elsewhere || ARRAY(SELECT l.id FROM unnest(v_chosen.o_left) AS l (id) WHERE l.id = ANY (p_ids));
  END IF;

  -- 5. Read the first events, and lease.
  IF v_chosen.o_page_starts IS NOT NULL AND p_page_events > 0 THEN
    o_pages := "millrace"."tenant_pages"(v_chosen.o_page_streams, v_chosen.o_page_tenants, v_chosen.o_page_starts,
      array_fill(p_page_events, ARRAY[cardinality(v_chosen.o_page_starts)]), v_chosen.o_page_horizons, p_page_bytes);
  END IF;
  IF v_chosen.o_ids IS NOT NULL THEN
    v_lease_until := clock_timestamp() + p_lease_ms * interval '1 millisecond';
    SET LOCAL synchronous_commit = off;
    PERFORM "millrace"."lease_webhooks"(v_chosen.o_rows, p_token, v_lease_until);
    INSERT INTO "millrace"."webhook_leases" (token, webhook_ids, held, ends_at, stream_id, horizon, graced_ids)
      VALUES (p_token, v_chosen.o_ids, cardinality(v_chosen.o_ids), v_lease_until, v_survey.o_streams[1],
        least(v_survey.o_horizons[1], coalesce(v_chosen.o_heads[cardinality(v_chosen.o_heads)], 0)),
        CASE WHEN p_has_grace THEN '{}'::text[] END);
    o_webhooks := coalesce(
      CASE WHEN cardinality(v_chosen.o_ids) <= 10 THEN "millrace"."describe_few_webhooks"(v_chosen.o_ids, v_chosen.o_offsets, v_chosen.o_heads) END,
      "millrace"."describe_webhooks"(v_chosen.o_ids, v_chosen.o_offsets, v_chosen.o_heads));
  END IF;

  -- 6. Update the backlog.
  IF p_ids <> '{}' THEN
    -- each change has added a row
    v_stale := v_stale || ARRAY(
      SELECT b.webhook_id FROM (SELECT * FROM "millrace"."backlog" b WHERE b.webhook_id = ANY (p_ids) OFFSET 0) b WHERE b.format = ANY (v_formats)
      EXCEPT SELECT unnest(v_chosen.o_left));
  END IF;
  IF v_stale <> '{}' OR v_chosen.o_deferred IS NOT NULL THEN
    SET LOCAL synchronous_commit = off;
    PERFORM "millrace"."move_in_backlog"(v_stale), "millrace"."add_to_backlog"(v_chosen.o_deferred, v_chosen.o_deferred_lines);
    -- It takes a claim for all streams to read these rows. If this is one, repeating it at once would not help a locked webhook.
    o_more := o_more OR v_chosen.o_overflowed OR (v_chosen.o_deferred IS NOT NULL AND NOT p_all);
  END IF;
  FOR n IN 1 .. coalesce(cardinality(v_survey.o_streams), 0) LOOP
    v_positions := v_positions || json_build_array(v_survey.o_streams[n], v_chosen.p_ends[n]);
    v_trails := v_trails OR p_all OR v_chosen.p_ends[n] / v_lag > v_survey.o_from[n] / v_lag;
  END LOOP;
  IF v_trails THEN
    v_is_check_due := "millrace"."trail_positions"(v_survey.o_streams, v_survey.o_from, v_chosen.p_ends, v_survey.o_horizons,
      -- the next poll should find these streams quiet
      ARRAY(SELECT s.id FROM unnest(v_survey.o_unknown) AS s (id) WHERE p_all AND (s.id = ANY (v_chosen.o_unfinished)) IS NOT TRUE),
      v_routes_more AND 6 * v_new_tenants < p_tenant_limit, v_lag, v_check_after);
    -- a claim for all streams does the regular checks
    o_more := o_more OR (v_is_check_due AND NOT p_all);
  END IF;
  IF p_all THEN
    -- streams without tenants' webhooks have no position
    PERFORM "millrace"."advance_backlog"(s.id, ("millrace"."horizon"(s.id)).o_horizon)
      FROM unnest(v_asked) AS s (id) WHERE s.id <> ALL (v_survey.o_streams || v_crowded || v_chosen.o_unfinished);
  END IF;

  -- 7. Report, and say when to claim again.
  o_routed := coalesce(to_json(v_positions), '[]');
  o_more := (o_more OR v_survey.o_more OR v_routes_more) IS TRUE;
  o_held := (o_held OR v_survey.o_held) IS TRUE;
  IF v_chosen.o_busy IS NOT NULL THEN
    o_busy := to_json(v_chosen.o_busy);
  END IF;
  IF v_survey.o_active IS NOT NULL AND NOT p_all THEN
    o_active := to_json(v_survey.o_active);
  END IF;
  IF v_unreadable IS NOT NULL OR v_chosen.o_unreadable IS NOT NULL THEN
    o_unreadable := to_json(ARRAY(SELECT DISTINCT u.id FROM unnest(v_unreadable || v_chosen.o_unreadable) AS u (id) ORDER BY u.id LIMIT 20));
  END IF;
  IF v_elsewhere <> '{}' OR v_chosen.o_elsewhere IS NOT NULL THEN
    o_elsewhere := (SELECT json_agg(DISTINCT e.id) FROM unnest(v_elsewhere || v_chosen.o_elsewhere) AS e (id));
  END IF;
  IF v_ended IS NOT NULL THEN
    v_reviewed := "millrace"."review_leases"(v_ended, v_chosen.o_left);
  END IF;
  -- Look again after a second at webhooks that others were just claiming or changing.
  SELECT least(ceil(extract(epoch FROM least(min(l.ends_at), "millrace"."next_retry_at"(v_formats, now())) - clock_timestamp()) * 1000),
      CASE WHEN v_missed OR v_chosen.o_missed OR NOT v_reviewed THEN 1000 END)
    INTO o_next_due_in_ms FROM "millrace"."webhook_leases" l
    -- The caller claims again if it loses a lease. A look at the end of its own short one would cost most events a statement.
    WHERE l.held > 0 AND l.ends_at > now() AND (l.token <> p_token OR l.graced_ids IS NULL);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/claim_webhooks_for_news.sql
-- The small claim of a forwarder: a few new events in one stream, after the caller's position, for tenants' webhooks that have nothing
-- older to send. It looks for no retries and no lost workers. If it meets anything else, it has written nothing yet, and makes the
-- full claim instead: claim_webhooks_and_events, which explains the arguments.
--
-- The result is a list of texts between \x1E, which JSON can't contain: see src/webhooks/engine/claim/small-claim.ts.
CREATE OR REPLACE FUNCTION "millrace"."claim_webhooks_for_news"(
  p_stream_id integer,
  p_position bigint,
  p_token uuid,
  p_lease_ms integer,
  p_has_grace boolean,
  p_limit integer,
  p_tenant_limit integer,
  p_environment text,
  p_key_ids text[],
  p_format_keys text[],
  p_page_events integer,
  p_page_bytes integer,
  p_positions jsonb
) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  -- pairs of an event and a webhook; for more, the full claim is cheaper
  v_room integer := least(16, p_page_events, p_tenant_limit / 4);
  v_lag CONSTANT bigint := 2048; -- as in the full claim
  v_found record;
  v_horizon record;
  v_row record;
  v_full record;
  v_has_lock boolean;
  -- the webhooks to lease, with the offset to read after and the last event of each
  v_ids text[];
  v_rows tid[];
  v_offsets bigint[];
  v_heads bigint[];
  v_busy json[];
  v_events text[];
  v_last_event bigint;
  -- when a lease of another worker ends, or a retry that such a worker may have left is due
  v_look_at timestamptz;
  v_held boolean;
  v_missed boolean;
  v_more boolean;
  v_until timestamptz;
  v_webhooks text;
  v_pages text;
BEGIN
  <<small>>
  BEGIN
    -- 1. Prepare. Webhooks without a tenant need no claim while the caller holds them. Tokens of one worker begin alike.
    SELECT i.id, "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment) AS is_ours,
        ARRAY(SELECT w.lease_until > now() AND w.lease_token::text ^@ left(p_token::text, 18) FROM "millrace"."webhooks" w
          WHERE w.stream_id = p_stream_id AND w.tenant IS NULL AND "millrace"."is_active"(w)
          ORDER BY "millrace"."format_key"(w.stream_id, w.format) LIMIT 16) AS shared
      INTO v_found FROM "millrace"."installation" i;
    EXIT small WHEN (v_found.is_ours AND true = ALL (v_found.shared) AND cardinality(v_found.shared) < 16
      AND current_setting('transaction_isolation') = 'read committed') IS NOT TRUE;

    -- 2. Compute the horizon. Events are only read after this, with a newer snapshot, so none below it is missed.
    v_horizon := "millrace"."claim_horizon"(p_stream_id);
    -- The loop fetches ahead, so it would only notice a burst after looking up 60 webhooks.
    IF v_horizon.o_horizon - p_position > v_room THEN
      PERFORM FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" > p_position ORDER BY e."offset" OFFSET greatest(v_room, 0) LIMIT 1;
      EXIT small WHEN FOUND;
    END IF;

    -- 3. Read the events with their webhooks, and lock the free ones.
    FOR v_row IN
      SELECT e."offset", e.tenant, e.type, e.key, e.published_at, e.headers, e.data, w.*
        FROM "millrace"."events" e
        -- BETWEEN, `= ANY` and the order by tenant select the indexes of tenants
        LEFT JOIN LATERAL (
          SELECT w.ctid AS row, w.id, w."offset" AS done, w.lease_token, w.lease_until, w.due_at,
              "millrace"."format_key"(w.stream_id, w.format) AS format_key,
              "millrace"."takes_events"(w) AND NOT "millrace"."has_expired"(w, now()) AND c.o_can AS is_open,
              (SELECT n."offset" FROM "millrace"."events" n WHERE n.stream_id = p_stream_id AND n.tenant = ANY (ARRAY[e.tenant])
                  AND n."offset" > coalesce(CASE WHEN w.lease_token IS NOT NULL THEN (p_positions -> w.id)::bigint END, w."offset")
                ORDER BY n.tenant, n."offset" LIMIT 1) AS first_unread
            FROM "millrace"."webhooks" w CROSS JOIN LATERAL "millrace"."can_decrypt"(w.id, w.sealed_auth, w.sealed_headers, p_key_ids) c
            WHERE w.stream_id = p_stream_id AND w.tenant BETWEEN e.tenant AND e.tenant AND "millrace"."is_active"(w)
            ORDER BY w.tenant) w ON true
        WHERE e.stream_id = p_stream_id AND e."offset" > p_position ORDER BY e."offset"
    LOOP
      IF v_row."offset" > v_horizon.o_horizon THEN
        v_held := v_horizon.o_horizon < v_horizon.o_last;
        EXIT;
      END IF;
      v_room := v_room - 1;
      EXIT small WHEN v_room < 0 OR v_row.lease_until <= now();
      IF v_row.format_key <> '' THEN
        CONTINUE WHEN v_row.format_key <> ALL ("millrace"."known_formats"(p_format_keys));
      END IF;
      IF (v_row.lease_token IS NULL AND v_row.done < v_row."offset") IS NOT TRUE THEN
        -- Another worker may die, and leave its lease or its retries.
        IF (v_row.lease_token::text ^@ left(p_token::text, 18)) IS NOT TRUE THEN
          v_look_at := least(v_look_at, coalesce(v_row.lease_until, v_row.due_at));
        END IF;
        CONTINUE WHEN (v_row.done < v_row."offset") IS NOT TRUE;
        v_busy := v_busy || json_build_array(v_row.id, v_row."offset", CASE WHEN v_row.first_unread > p_position THEN v_row.tenant END);
        CONTINUE WHEN NOT p_positions ? v_row.id;
      ELSIF v_row.id = ANY (v_ids) THEN
        v_heads[array_position(v_ids, v_row.id)] := v_row."offset";
      ELSE
        EXIT small WHEN NOT v_row.is_open OR v_row.first_unread <= p_position;
        -- a row that has changed since has another ctid
        SELECT w.ctid = v_row.row INTO v_has_lock FROM "millrace"."webhooks" w WHERE w.ctid = v_row.row FOR UPDATE SKIP LOCKED;
        IF v_has_lock IS NOT TRUE OR v_row.first_unread < v_row."offset" THEN
          -- Usually, another forwarder is just claiming it. The position stays, so that the next claim finds out.
          v_missed := true;
          CONTINUE;
        END IF;
        v_ids := v_ids || v_row.id;
        v_rows := v_rows || v_row.row;
        v_offsets := v_offsets || v_row."offset" - 1;
        v_heads := v_heads || v_row."offset";
      END IF;
      CONTINUE WHEN v_row."offset" = v_last_event;
      EXIT small WHEN pg_column_size(v_row.data) > 65536 OR octet_length(v_row.data::text) > 65536; -- 64 KiB: see tenant_pages
      v_last_event := v_row."offset";
      v_events := v_events || ARRAY[json_build_array(v_row."offset", v_row.tenant, v_row.type, v_row.key,
        encode(timestamptz_send(v_row.published_at), 'hex'), v_row.headers::text)::text, v_row.data::text];
    END LOOP;

    -- 4. Lease.
    IF v_ids IS NOT NULL THEN
      v_until := clock_timestamp() + p_lease_ms * interval '1 millisecond';
      SET LOCAL synchronous_commit = off;
      PERFORM "millrace"."lease_webhooks"(v_rows, p_token, v_until);
      INSERT INTO "millrace"."webhook_leases" (token, webhook_ids, held, ends_at, stream_id, horizon, graced_ids)
        VALUES (p_token, v_ids, cardinality(v_ids), v_until, p_stream_id, v_last_event, CASE WHEN p_has_grace THEN '{}'::text[] END);
      v_webhooks := coalesce("millrace"."describe_few_webhooks"(v_ids, v_offsets, v_heads), "millrace"."describe_webhooks"(v_ids, v_offsets, v_heads));
    END IF;

    -- 5. Let the backlog follow, as the full claim does, and report.
    IF v_missed IS NULL AND v_horizon.o_horizon / v_lag > p_position / v_lag THEN
      v_more := "millrace"."trail_positions"(
        ARRAY[p_stream_id], ARRAY[p_position], ARRAY[v_horizon.o_horizon], ARRAY[v_horizon.o_horizon], '{}', false, v_lag, interval '36 hours');
    END IF;
    RETURN array_to_string(ARRAY[json_build_array(v_found.id, v_horizon.o_horizon, v_missed, v_held, v_more, v_busy,
      ceil(extract(epoch FROM v_look_at - clock_timestamp()) * 1000))::text, v_webhooks] || v_events, E'\x1E', '');
  END;

  v_full := "millrace"."claim_webhooks_and_events"(false, ARRAY[p_stream_id], ARRAY[p_position], '{}', p_token, p_lease_ms, p_has_grace,
    p_limit, p_tenant_limit, p_environment, p_key_ids, p_format_keys, p_page_events, p_page_bytes, p_positions);
  -- beside the rest, so that these large texts aren't escaped again
  v_webhooks := v_full.o_webhooks;
  v_pages := v_full.o_pages;
  v_full.o_webhooks := NULL;
  v_full.o_pages := NULL;
  RETURN concat(row_to_json(v_full), E'\x1E', v_webhooks, E'\x1E') || coalesce(v_pages, '');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/owed_events.sql
-- Lists the readers that haven't read some of a stream's events, each with those events and its own offset. p_offsets is in order, and
-- p_tenants has their tenants. It only asks the readers of these tenants and those of all events, so other customers cost nothing.
--
-- A reader is plain if its offset alone says which of these events it is done with. Plain readers with the same tenant and types share one
-- search, so those that have stopped cost little. The others go by unread_events.
--
-- @param p_holders it may leave out those for which retention doesn't wait: see hold_of
CREATE OR REPLACE FUNCTION "millrace"."owed_events"(p_stream_id integer, p_offsets bigint[], p_tenants text[], p_holders boolean)
RETURNS TABLE (o_kind text, o_tenant text, o_name text, o_offsets bigint[], o_offset bigint)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_first CONSTANT bigint := p_offsets[1];
  v_last CONSTANT bigint := p_offsets[cardinality(p_offsets)];
  v_all CONSTANT boolean := NOT p_holders OR (SELECT s.keep_unread FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  -- those that managed_consumer may know
  v_managed CONSTANT text[] := ARRAY(
    SELECT t.consumer FROM "millrace"."job_triggers" t
      WHERE t.stream_id = p_stream_id AND t.consumer IS NOT NULL AND (t.retired_at IS NULL OR t.retired_at > now() - interval '24 hours'));
BEGIN
  RETURN QUERY
    WITH tenants (name, last) AS MATERIALIZED (
      SELECT e.tenant, max(e."offset") FROM unnest(p_offsets, p_tenants) AS e ("offset", tenant) WHERE e.tenant <> '' GROUP BY e.tenant
      UNION ALL SELECT '', v_last
    ), readers (kind, tenant, name, "offset", types, is_plain) AS MATERIALIZED (
      SELECT 'webhook', t.name, w.id, w."offset", nullif(w.types, '{}'), d.has_failed IS NULL AND (
          (w.settled ->> 'to')::bigint >= v_first OR v_first <= ANY (translate(w.settled ->> 'done', '[]', '{}')::bigint[])) IS NOT TRUE
        FROM tenants t
        -- BETWEEN and ORDER BY choose the indexes, as in refresh_backlog
        CROSS JOIN LATERAL (
          (SELECT w.id, w."offset", w.types, w.settled FROM "millrace"."webhooks" w
            WHERE t.name = '' AND w.stream_id = p_stream_id AND w.tenant IS NULL AND (v_all OR NOT "millrace"."is_stopped"(w))
            ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant)
          UNION ALL
          (SELECT w.id, w."offset", w.types, w.settled FROM "millrace"."webhooks" w
            WHERE w.stream_id = p_stream_id AND w.tenant BETWEEN t.name AND t.name AND (v_all OR NOT "millrace"."is_stopped"(w))
            ORDER BY w.tenant)) w
        LEFT JOIN LATERAL (
          SELECT true AS has_failed FROM "millrace"."deliveries" d
            WHERE d.webhook_id = w.id AND d."offset" BETWEEN v_first AND t.last ORDER BY d."offset" LIMIT 1) d ON true
        WHERE w."offset" < t.last OR d.has_failed
      UNION ALL
      SELECT 'consumer', t.name, o.consumer, o."offset", NULL, true FROM tenants t CROSS JOIN LATERAL (
        SELECT o.consumer, o."offset" FROM "millrace"."offsets" o
          WHERE v_all AND o.stream_id = p_stream_id AND o.tenant = t.name AND o."offset" < t.last AND (t.name <> '' OR o.consumer <> ALL (v_managed))
          ORDER BY o.consumer) o
      UNION ALL
      -- it may wait for its reset
      SELECT 'consumer', '', m.name, NULL, NULL, false FROM unnest(v_managed) AS m (name)
      UNION ALL
      SELECT DISTINCT 'job', '', (SELECT q.name FROM "millrace"."queues" q WHERE q.id = t.queue_id), NULL::bigint, NULL::text[], false
        FROM "millrace"."job_triggers" t WHERE t.stream_id = p_stream_id AND t."offset" < v_last AND t.consumer IS NULL
    ), page (by_tenant) AS MATERIALIZED (
      -- the offsets by tenant and type, with all of them under ''
      SELECT jsonb_object_agg(t.tenant, t.by_type) FROM (
        SELECT e.tenant, jsonb_object_agg(e.type, e.offsets) AS by_type FROM (
          SELECT coalesce(e.tenant, '') AS tenant, e.type, array_agg(e."offset") AS offsets FROM "millrace"."events" e
            WHERE e.stream_id = p_stream_id AND e."offset" = ANY (p_offsets)
            GROUP BY GROUPING SETS ((e.tenant, e.type), (e.type)) HAVING e.tenant <> '' OR grouping(e.tenant) = 1) e
          GROUP BY e.tenant) t
    ), selections AS MATERIALIZED (
      SELECT r.tenant, array_agg(r.kind) AS kinds, array_agg(r.name) AS names, array_agg(r."offset") AS places,
          CASE WHEN r.tenant = '' AND r.types IS NULL THEN p_offsets ELSE ARRAY(
            SELECT o::bigint FROM jsonb_each((SELECT p.by_tenant FROM page p) -> r.tenant) AS e (type, offsets)
              CROSS JOIN LATERAL jsonb_array_elements(e.offsets) AS o
              WHERE r.types IS NULL OR EXISTS (
                SELECT FROM unnest(r.types) AS t WHERE t = e.type OR right(t, 1) = '*' AND starts_with(e.type, left(t, -1)))
              ORDER BY 1) END AS offsets
        FROM readers r WHERE r.is_plain GROUP BY r.tenant, r.types
    ), others AS MATERIALIZED (
      -- `IS TRUE` makes it a hashed look-up instead of a join
      SELECT r.kind, r.tenant, r.name, ARRAY(SELECT o FROM unnest(u.o_offsets) AS o WHERE (o IN (SELECT unnest(p_offsets))) IS TRUE) AS offsets
        FROM readers r CROSS JOIN LATERAL "millrace"."unread_events"(p_stream_id, r.kind, r.tenant, r.name, NULL, v_first - 1, v_last) u
        WHERE NOT r.is_plain
    )
    SELECT r.kind, s.tenant, r.name, s.offsets[width_bucket(r."offset", s.offsets) + 1:], r."offset"
      FROM selections s CROSS JOIN LATERAL unnest(s.kinds, s.names, s.places) AS r (kind, name, "offset")
      WHERE r."offset" < s.offsets[cardinality(s.offsets)]
    UNION ALL
    SELECT o.*, (SELECT min(r.o_offset) FROM "millrace"."find_reader"(p_stream_id, o.kind, o.tenant, o.name) r)
      FROM others o WHERE o.offsets <> '{}';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/delete_events.sql
-- Deletes events that the caller has locked, and returns how many. Each reader that hasn't read some gets them as `missed` (U3), and
-- the operator gets an alert: once until the reader moves, and at most once an hour. p_offsets is in order, and p_tenants has their
-- tenants.
--
-- Agents are told, too. If an agent's oldest event is being retried, the agent has already passed it, and is told before its next event.
CREATE OR REPLACE FUNCTION "millrace"."delete_events"(p_stream_id integer, p_offsets bigint[], p_tenants text[]) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_last CONSTANT bigint := p_offsets[cardinality(p_offsets)];
  v_now CONSTANT timestamptz := clock_timestamp();
  -- append lets only such roles publish alerts, and a role may have been granted no more than trims
  v_may_alert CONSTANT boolean := has_table_privilege(
    coalesce(nullif(current_setting('role'), 'none'), session_user), '"millrace"."webhooks"', 'UPDATE');
  v_agents CONSTANT boolean := (SELECT s.agents FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  -- Retention locks rows of `reader_states` in no one order. So a trim keeps it out before it locks a row that both may need.
  v_retention CONSTANT bigint := (SELECT "millrace"."key_lock"(0, E'\nretention ' || s.name) FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  v_losses record;
  v_alerts json[] := '{}';
BEGIN
  IF v_last IS NULL THEN
    RETURN 0;
  END IF;
  PERFORM pg_advisory_xact_lock_shared(v_retention) WHERE v_agents;
  -- A rebuild has to know of every deletion (C4). So a trim waits for the row, and retention has locked it already.
  UPDATE "millrace"."streams" s SET is_trimmed = true, deleted_through = v_last
    WHERE s.id = p_stream_id AND coalesce(s.deleted_through, 0) < v_last;
  -- locks the stream before its webhooks, in the same order as closing it to agents
  UPDATE "millrace"."streams" s SET trimmed_through = v_last WHERE s.id = p_stream_id AND s.agents AND s.trimmed_through < v_last;
  SELECT array_agg(o.o_kind) AS kinds, array_agg(o.o_tenant) AS tenants, array_agg(o.o_name) AS names, array_agg(o.o_offset) AS places,
      array_agg(cardinality(o.o_offsets)) AS counts, array_agg(o.o_offsets[cardinality(o.o_offsets)]) AS lasts
    INTO v_losses FROM "millrace"."owed_events"(p_stream_id, p_offsets, p_tenants, false) o;
  IF v_losses.names IS NOT NULL THEN
    PERFORM pg_advisory_xact_lock_shared(v_retention);
    WITH noted AS (
      INSERT INTO "millrace"."reader_states" AS r (
          stream_id, kind, tenant, name, missed, missed_lately, missed_through, missed_at, loss_reported_offset, loss_reported_at)
        SELECT p_stream_id, l.kind, l.tenant, l.name, l.count, l.count, l.last, v_now, l.place,
            -- the consumers of tenants aren't the operator's concern
            CASE WHEN v_may_alert AND (l.kind <> 'consumer' OR l.tenant = '') THEN v_now END
          FROM unnest(v_losses.kinds, v_losses.tenants, v_losses.names, v_losses.places, v_losses.counts, v_losses.lasts)
            AS l (kind, tenant, name, place, count, last)
          ORDER BY l.kind, l.tenant, l.name
        ON CONFLICT (stream_id, kind, tenant, name) DO UPDATE
          SET missed = r.missed + excluded.missed, missed_at = v_now, missed_through = greatest(r.missed_through, excluded.missed_through),
            missed_lately = excluded.missed + CASE WHEN excluded.loss_reported_offset < r.missed_through THEN r.missed_lately ELSE 0 END,
            (loss_reported_offset, loss_reported_at) = (
              SELECT CASE WHEN a.is_due THEN excluded.loss_reported_offset ELSE r.loss_reported_offset END,
                  CASE WHEN a.is_due THEN v_now ELSE r.loss_reported_at END
                FROM (SELECT excluded.loss_reported_at IS NOT NULL AND (r.loss_reported_at IS NULL
                  OR r.loss_reported_offset <> excluded.loss_reported_offset AND r.loss_reported_at <= v_now - interval '1 hour') AS is_due) a)
        RETURNING r.kind, r.tenant, r.name, r.missed, r.loss_reported_at
    )
    SELECT coalesce(array_agg("millrace"."reader_alert"(p_stream_id, n.kind, n.name, 'missed', v_now, n.missed)), '{}')
      INTO v_alerts FROM noted n
      -- the subquery sees the row as it was
      WHERE CASE WHEN n.loss_reported_at = v_now THEN v_now IS DISTINCT FROM (
        SELECT r.loss_reported_at FROM "millrace"."reader_states" r
          WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_stream_id, n.kind, n.tenant, n.name)) END;
    UPDATE "millrace"."webhooks" w SET lost_through = greatest(w.lost_through, v_last, w."offset" + 1)
      WHERE v_agents AND w.owner IS NOT NULL
        AND w.id = ANY (ARRAY(SELECT l.name FROM unnest(v_losses.kinds, v_losses.names) AS l (kind, name) WHERE l.kind = 'webhook'));
  END IF;
  DELETE FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" = ANY (p_offsets);
  IF (SELECT s.name FROM "millrace"."streams" s WHERE s.id = p_stream_id) = 'millrace.audit' THEN
    DELETE FROM "millrace"."webhook_changes" c WHERE c."offset" = ANY (p_offsets);
  END IF;
  PERFORM "millrace"."append_alerts"(array_fill('reader.behind'::text, ARRAY[cardinality(v_alerts)]), v_alerts);
  PERFORM "millrace"."advance_start"(p_stream_id);
  RETURN cardinality(p_offsets);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/end_single_tries.sql
-- The step of flush_outcomes that gives an event up again if its one try in a recovery has failed (W22). Workers don't know of that
-- rule, so this corrects what they report: the log says `dead`, and the failure neither disables the webhook nor makes it count as
-- failing. o_counted is the log without those tries. p_held_ids are locked, and the other arguments are those of flush_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."end_single_tries"(
  p_held_ids text[], p_rows json, INOUT p_flags jsonb, INOUT p_disable json, INOUT p_log json, OUT o_counted json)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET lock_timeout = 100 AS $$
DECLARE
  -- harmlessStep of src/webhooks/engine/claim/versions.ts
  v_harmless_step CONSTANT integer := 65536;
  v_row record;
  v_ended text[];
BEGIN
  o_counted := p_log;
  FOR v_row IN
    SELECT r.* FROM json_to_recordset(p_rows) AS r (id text, "offset" bigint, state text, attempts integer, status integer, error text, answer text)
      WHERE r.error IS NOT NULL AND r.id = ANY (p_held_ids)
        AND (SELECT d.has_one_try FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset")
  LOOP
    UPDATE "millrace"."deliveries" d
      SET attempts = v_row.attempts, last_status = v_row.status, last_error = v_row.error, last_answer = v_row.answer, answer_attempt_id = NULL
      WHERE d.webhook_id = v_row.id AND d."offset" = v_row."offset";
    -- A worker that expects a retry holds the unit's later events back, until the version tells it of a change.
    PERFORM "millrace"."give_up_delivery"(v_row.id, v_row."offset", false, CASE v_row.state WHEN 'dead' THEN 0 ELSE v_harmless_step END);
    v_ended := v_ended || format('%s %s', v_row.id, v_row."offset");
  END LOOP;
  IF v_ended IS NULL THEN
    RETURN;
  END IF;
  SELECT json_agg(a.entry || CASE WHEN a.has_ended THEN '{"outcome": "dead"}'::jsonb ELSE '{}' END), json_agg(a.entry) FILTER (WHERE NOT a.has_ended)
    INTO p_log, o_counted FROM (
      SELECT e.entry, format('%s %s', e.entry ->> 'id', e.entry ->> 'offset') IN (SELECT unnest(v_ended)) AS has_ended
        FROM jsonb_array_elements(p_log::jsonb) AS e (entry)) a;
  SELECT json_object_agg(d.key, d.value) INTO p_disable FROM json_each(p_disable) d
    WHERE d.key IN (SELECT a.id FROM json_to_recordset(o_counted) AS a (id text, outcome text) WHERE a.outcome = 'disabled');
  SELECT jsonb_object_agg(f.key, CASE WHEN f.key IN (
      SELECT a.id FROM json_to_recordset(o_counted) AS a (id text, outcome text, early boolean) WHERE a.outcome <> 'delivered' AND a.early IS NOT TRUE
    ) THEN f.value ELSE f.value - 'failed' END) INTO p_flags FROM jsonb_each(p_flags) f;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/note_holds.sql
-- Returns those of some expired events that retention has to keep, and notes for whom. It reads the events and the readers' places
-- in one snapshot, so release_holds notices every later change.
--
-- @param p_bytes the average size of these events
CREATE OR REPLACE FUNCTION "millrace"."note_holds"(p_stream_id integer, p_offsets bigint[], p_tenants text[], p_bytes bigint)
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_nestloop = on AS $$
DECLARE
  v_held bigint[];
BEGIN
  WITH holders AS MATERIALIZED (
    SELECT o.*, h.o_terms, h.o_place, cardinality(o.o_offsets)::bigint
        - coalesce(width_bucket(r.holds_through, o.o_offsets) - width_bucket(r.holds_from - 1, o.o_offsets), 0) AS added
      FROM "millrace"."owed_events"(p_stream_id, p_offsets, p_tenants, true) o
      CROSS JOIN LATERAL "millrace"."hold_of"(p_stream_id, o.o_kind, o.o_tenant, o.o_name) h
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."reader_states" r
          WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_stream_id, o.o_kind, o.o_tenant, o.o_name) OFFSET 0) r ON true
      WHERE h.o_terms IS NOT NULL
  ), noted AS (
    INSERT INTO "millrace"."reader_states" AS r (
        stream_id, kind, tenant, name, holds_from, holds_through, hold_terms, hold_place, held_events, held_bytes)
      SELECT p_stream_id, h.o_kind, h.o_tenant, h.o_name, h.o_offsets[1], h.o_offsets[cardinality(h.o_offsets)], h.o_terms, h.o_place,
          h.added, h.added * p_bytes
        FROM holders h WHERE h.added > 0
      ON CONFLICT (stream_id, kind, tenant, name) DO UPDATE
        SET holds_from = least(r.holds_from, excluded.holds_from), holds_through = greatest(r.holds_through, excluded.holds_through),
          hold_terms = CASE WHEN r.holds_from IS NULL THEN excluded.hold_terms ELSE r.hold_terms END,
          hold_place = CASE WHEN r.holds_from IS NULL THEN excluded.hold_place ELSE r.hold_place END,
          held_events = r.held_events + excluded.held_events, held_bytes = r.held_bytes + excluded.held_bytes
  )
  SELECT array_agg(DISTINCT e) INTO v_held FROM (SELECT DISTINCT h.o_offsets FROM holders h) h CROSS JOIN LATERAL unnest(h.o_offsets) AS e;
  RETURN coalesce(v_held, '{}');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/first_pages.sql
-- Reads the next events of some webhooks, about p_max_bytes in all, so that a drain can send right after its claim.
-- Returns a JSON list of pages: `stream`, `streamId`, `tenant`, `after`, and `rows` like those of read_events. For p_horizons, see refresh_backlog.
CREATE OR REPLACE FUNCTION "millrace"."first_pages"(p_ids text[], p_max_events integer, p_max_bytes integer, p_horizons jsonb) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_start record;
  v_event record;
  v_horizon bigint;
  v_rows json[];
  v_data text;
  v_more boolean;
  v_pages text[] := '{}';
  v_bytes bigint := 0;
BEGIN
  FOR v_start IN
    SELECT (SELECT s.name FROM "millrace"."streams" s WHERE s.id = w.stream_id) AS stream, w.stream_id, w.tenant,
        w."offset", p_max_bytes / count(*) OVER () AS bytes,
        coalesce((SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = w.stream_id ORDER BY e."offset" DESC LIMIT 1), 0) AS head
      FROM (SELECT w.stream_id, w.tenant, w."offset", w.saturated FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids) OFFSET 0) w
      WHERE NOT w.saturated GROUP BY w.stream_id, w.tenant, w."offset"
  LOOP
    v_horizon := p_horizons ->> v_start.stream_id::text;
    IF (v_horizon >= v_start.head) IS NOT TRUE THEN
      v_horizon := ("millrace"."horizon"(v_start.stream_id)).o_horizon;
      p_horizons := p_horizons || jsonb_build_object(v_start.stream_id, v_horizon);
    END IF;
    v_rows := '{}';
    v_more := p_max_events < 1;
    -- As in read_events, this snapshot is newer than the horizon. `= ANY` and the order by tenant select the index of tenants.
    FOR v_event IN
      (SELECT e."offset", e.type, e.key, e.data, e.headers, e.published_at, e.tenant FROM "millrace"."events" e
        WHERE v_start.tenant IS NULL AND e.stream_id = v_start.stream_id AND e."offset" > v_start."offset" AND e."offset" <= v_horizon
        ORDER BY e."offset" LIMIT p_max_events)
      UNION ALL
      (SELECT e."offset", e.type, e.key, e.data, e.headers, e.published_at, e.tenant FROM "millrace"."events" e
        WHERE v_start.tenant IS NOT NULL AND e.stream_id = v_start.stream_id AND e.tenant = ANY (ARRAY[v_start.tenant])
          AND e."offset" > v_start."offset" AND e."offset" <= v_horizon ORDER BY e.tenant, e."offset" LIMIT p_max_events)
    LOOP
      v_data := v_event.data;
      v_rows := array_append(v_rows, json_build_object('o_offset', v_event."offset", 'o_type', v_event.type, 'o_key', v_event.key, 'o_data', v_data,
        'o_headers', v_event.headers::text, 'o_published', encode(timestamptz_send(v_event.published_at), 'hex'), 'o_tenant', v_event.tenant));
      v_start.bytes := v_start.bytes - octet_length(v_data) - coalesce(octet_length(v_event.headers::text), 0);
      v_more := cardinality(v_rows) >= p_max_events OR v_start.bytes <= 0;
      EXIT WHEN v_more;
    END LOOP;
    -- checked after reading, because if the events are missing since the tenant has moved, that is visible by now
    CONTINUE WHEN (SELECT p.away FROM "millrace"."placements" p WHERE p.tenant = v_start.tenant);
    v_pages := v_pages || json_build_object('stream', v_start.stream, 'streamId', v_start.stream_id, 'tenant', v_start.tenant,
      'after', v_start."offset", 'rows', v_rows || json_build_object('o_data', json_build_object(
        'horizon', v_horizon, 'more', v_more, 'held', v_start.head > greatest(v_horizon, v_start."offset"),
        'through', CASE WHEN v_more OR v_start.head > v_horizon THEN 0 ELSE v_start.head END)::text))::text;
    v_bytes := v_bytes + octet_length(v_pages[cardinality(v_pages)]);
    -- each page has at least one event, however large
    EXIT WHEN v_bytes >= 2 * p_max_bytes;
  END LOOP;
  RETURN '[' || array_to_string(v_pages, ',') || ']';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/find_work.sql
-- Everything that a drain needs to go on, in one statement: it claims webhooks with their first events, lists the queues
-- that have something for their targets or its jobs, and says what is left and when more is due.
-- src/runtime/drains/find-work.ts describes the request and the results. They are JSON, so that deployments of different versions
-- can call the same function.
--
-- A drain only gets work while it holds one of `maxDrains` slots. It gives its slot back with the call that finds nothing
-- more to do. With `countsConnections`, it only gets a slot if Postgres has four free connections for each drain, which is
-- the most that one opens. So the app keeps some even if all drains open theirs at once. One drain may always work, and
-- a cron run beside it, which has more time than some.
--
-- A drain with `leavesRequests` may not send (W6), and asks with a limit of 0. It only learns who has to take the webhooks and
-- targets. If they counted as its work, it would come back for them again and again.
CREATE OR REPLACE FUNCTION "millrace"."find_work"(p_request json, OUT o_facts text, OUT o_webhooks text, OUT o_pages text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_ask record;
  v_owner record;
  v_filled record;
  v_claim record;
  v_slot integer;
  v_most integer;
  v_highest integer;
  v_keeps boolean;
  v_targets json := '[]';
  v_targets_due boolean := false;
  v_erasure_at timestamptz;
  v_now timestamptz;
  v_commit text := current_setting('synchronous_commit');
  v_lock_timeout text := current_setting('lock_timeout');
  v_state text;
  v_alerts integer := 0;
  v_routed record;
  v_job_queues jsonb := '[]';
  v_job_facts jsonb;
  v_deadline timestamptz;
  v_formats text[];
  v_app_urls text[];
  v_apps_at timestamptz;
  v_relay text;
  v_left_to text;
BEGIN
  SELECT * INTO v_ask FROM json_to_record(p_request) AS r (
    environment text, "keyIds" text[], "formatKeys" text[], "streamIds" integer[], drain uuid, "maxDrains" integer, busy boolean,
    "cronTimeoutMs" integer, token uuid, "leaseMs" integer, "limit" integer, "timeoutMs" integer, "pageEvents" integer,
    "tenantEvents" integer, "pageBytes" integer, "webhookIds" text[], "readyCount" integer, deployment jsonb,
    "countsConnections" boolean, "wakesApps" boolean, worker json, "lockTimeoutMs" text, "leavesRequests" boolean);
  SELECT i.id AS "installationId", i.environment,
      "millrace"."belongs_to_environment"(i.environment, i.database_identity, v_ask.environment) AS ours
    INTO v_owner FROM "millrace"."installation" i;
  IF v_owner.ours IS NOT TRUE THEN
    o_facts := CASE WHEN FOUND THEN to_json(v_owner) END;
    RETURN;
  END IF;
  -- before this transaction wakes anybody itself
  IF has_function_privilege('"millrace"."relay_state"'::regproc::oid, 'EXECUTE') THEN
    v_relay := "millrace"."relay_state"();
  END IF;
  IF v_ask.deployment IS NOT NULL THEN
    v_state := "millrace"."note_deployment"(v_ask.deployment ->> 'hash');
  END IF;
  PERFORM set_config('lock_timeout', v_ask."lockTimeoutMs", true) WHERE v_ask."lockTimeoutMs" IS NOT NULL;
  IF (SELECT f.at FROM "millrace"."unreported_failures" f ORDER BY f.queue_id, f.at LIMIT 1) IS NOT NULL THEN
    v_alerts := "millrace"."publish_alerts"(false);
  END IF;
  v_routed := "millrace"."route_to_triggers"();
  v_deadline := ("millrace"."cancel_overdue"()).o_next_at;
  -- if Postgres crashes and forgets this call, the next one finds the same work
  PERFORM set_config('synchronous_commit', 'off', true), set_config('lock_timeout', v_lock_timeout, true);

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

  v_filled := "millrace"."refresh_backlog"(v_ask."streamIds",
    CASE WHEN v_ask."cronTimeoutMs" IS NULL THEN interval '36 hours' ELSE interval '1 hour' END, v_routed.o_horizons);
  v_now := clock_timestamp();
  v_formats := "millrace"."known_formats"(v_ask."formatKeys");
  v_claim := "millrace"."claim_backlog"(v_ask.token, v_ask."leaseMs",
    CASE WHEN v_slot IS NULL THEN 0 ELSE v_ask."limit" END, v_ask."timeoutMs", v_ask."keyIds", v_formats, v_filled.p_horizons);
  IF v_claim.o_ids <> '{}' THEN
    o_webhooks := "millrace"."describe_webhooks"(v_claim.o_ids, '{}', v_claim.o_heads);
    o_pages := "millrace"."first_pages"(v_claim.o_ids, least(v_ask."pageEvents", (
        SELECT v_ask."tenantEvents" / nullif(count(w.tenant), 0) FROM "millrace"."webhooks" w WHERE w.id = ANY (v_claim.o_ids)
      ))::integer, v_ask."pageBytes", v_claim.p_horizons);
  END IF;
  IF v_ask."wakesApps" THEN
    SELECT * INTO v_app_urls, v_apps_at FROM "millrace"."apps_to_wake"(v_formats, v_ask.deployment ->> 'app', '0')
      WHERE (SELECT f.name FROM "millrace"."webhook_formats" f ORDER BY f.stream_id, f.name LIMIT 1) IS NOT NULL;
  END IF;

  IF (SELECT q.id FROM "millrace"."queues" q WHERE q.target_url IS NOT NULL ORDER BY q.id LIMIT 1) IS NOT NULL THEN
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
  END IF;

  IF v_ask."leavesRequests" THEN
    IF v_claim.o_waiting > 0 OR v_claim.o_unreadable <> '{}' OR json_array_length(v_targets) > 0 THEN
      v_left_to := "millrace"."who_sends"(v_formats);
    END IF;
    v_claim.o_waiting := 0;
    v_claim.o_unreadable := '{}';
    v_targets := '[]';
    v_targets_due := false;
  END IF;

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
  -- last, so that it waits for nothing while it has those locks
  IF v_ask.worker IS NOT NULL THEN
    PERFORM "millrace"."note_worker"(v_ask.worker, v_ask.environment);
  END IF;

  v_erasure_at := least((SELECT e.due_at FROM "millrace"."erased_events" e ORDER BY e.due_at LIMIT 1),
    (SELECT v_now FROM "millrace"."tenants" t WHERE t.erasing_since IS NOT NULL ORDER BY t.erasing_since LIMIT 1));
  o_facts := to_jsonb(v_owner) || jsonb_build_object(
    'admitted', v_slot IS NOT NULL, 'holdsSlot', v_keeps, 'targets', v_targets::jsonb || v_job_queues, 'jobs', v_job_facts,
    'waiting', v_claim.o_waiting, 'unreadable', v_claim.o_unreadable, 'appUrls', v_app_urls, 'leftTo', v_left_to,
    'more', v_filled.o_more OR v_claim.o_more OR v_routed.o_more OR v_state IS NOT DISTINCT FROM 'displaced',
    'held', v_filled.o_held OR v_claim.o_held OR v_routed.o_held,
    'maxDrains', v_most, 'backendId', pg_backend_pid(), 'relay', v_relay,
    'drains', (SELECT count(*) FROM "millrace"."drain_slots" d WHERE d.slot > 0 AND d.until > now()),
    'cronTimeoutMs', (SELECT d.timeout_ms FROM "millrace"."drain_slots" d WHERE d.slot = 0 AND d.until > now()),
    'heads', (
      SELECT coalesce(json_agg(json_build_array(w.id, a.o_last)), '[]') FROM "millrace"."webhooks" w
        CROSS JOIN LATERAL "millrace"."events_after"(w.stream_id, w.tenant, w."offset") a
        WHERE w.id = ANY (v_ask."webhookIds") AND a.o_last IS NOT NULL),
    'erases', (v_erasure_at <= v_now) IS TRUE,
    'scheduleInMs', (SELECT ceil(1000 * extract(epoch FROM greatest(s.next_at, s.retry_at) - clock_timestamp())) FROM "millrace"."schedules" s
      WHERE NOT s.paused AND s.next_at IS NOT NULL ORDER BY greatest(s.next_at, s.retry_at) LIMIT 1),
    'nextDueInMs', ceil(1000 * extract(epoch FROM least(
      CASE WHEN v_ask."leavesRequests" IS NOT TRUE THEN "millrace"."next_retry_at"(v_formats, v_now) END,
      v_apps_at,
      v_deadline,
      "millrace"."set_aside_until"('{webhook,events}'),
      -- A forwarder renews its short leases, so a drain at the end of each would be in vain. A grace period ends within seconds, and a
      -- drain waits for what is due in under one: see grant_grace.
      (SELECT min(CASE WHEN l.graced_ids IS NULL THEN l.ends_at WHEN l.graced_ids = '{}' THEN l.ends_at + interval '25 seconds'
          ELSE least(l.ends_at, v_now + interval '0.9 seconds') END)
        FROM "millrace"."webhook_leases" l WHERE l.held > 0 AND l.ends_at > now() AND v_ask."leavesRequests" IS NOT TRUE),
      -- if it is due, another call has it
      (SELECT greatest(a.at, v_now + interval '1 second') FROM "millrace"."next_alert_at"(false) AS a (at)
        WHERE a.at IS NOT NULL AND (SELECT f.at FROM "millrace"."unreported_failures" f ORDER BY f.queue_id, f.at LIMIT 1) IS NOT NULL),
      -- Erasures only continue when a drain starts, so they are always left to a later one.
      CASE WHEN v_erasure_at IS NOT NULL THEN greatest(v_erasure_at, v_now + interval '1 minute') END
    ) - clock_timestamp())),
    'timers', jsonb_build_object('now', ceil(1000 * extract(epoch FROM clock_timestamp())), 'rows', coalesce(v_job_facts -> 'timers', to_jsonb(ARRAY(
      SELECT round(1000 * extract(epoch FROM t.at)) FROM "millrace"."timers" t WHERE t.at > clock_timestamp() ORDER BY t.at LIMIT 10)))));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/units_to_promote.sql
-- Returns p_promote for write_deliveries, with all units in p_rows whose webhook was changed after the claim: their head may have
-- been given up (W14), and the worker doesn't know that yet. The arguments are those of flush_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."units_to_promote"(p_ids text[], p_flags jsonb, p_versions bigint[], p_rows json, p_promote json)
RETURNS json
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_changed CONSTANT text[] := ARRAY(
    SELECT l.id FROM unnest(p_ids, p_versions) AS l (id, version)
      WHERE p_flags -> l.id ? 'troubled' AND l.version <> (SELECT w.lease_version FROM "millrace"."webhooks" w WHERE w.id = l.id));
BEGIN
  IF v_changed = '{}' THEN
    RETURN p_promote;
  END IF;
  RETURN (
    SELECT json_agg(u) FROM (
      SELECT p.id, p.unit FROM json_to_recordset(p_promote) AS p (id text, unit text)
      UNION
      -- a recovery may have given the delivery a unit since the worker loaded it
      SELECT r.id, coalesce(r.unit, (SELECT d.unit FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset"))
        FROM json_to_recordset(p_rows) AS r (id text, "offset" bigint, unit text) WHERE r.id = ANY (v_changed)) u
      WHERE u.unit IS NOT NULL);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/plan_tries.sql
-- The step of flush_outcomes that moves the next tries of webhooks in trouble: later if the worker has slowed down (W19),
-- and earlier after a recovery or for events that wait (W18). p_held_ids are locked, and their deliveries are written. The other
-- arguments are those of flush_outcomes.
--
-- An early try moves a retry's `due_at`, and keeps its time by the schedule in `planned_at`. write_deliveries moves it back if
-- the try fails. The database does both, so that a worker of an earlier release uses up no attempt either.
CREATE OR REPLACE FUNCTION "millrace"."plan_tries"(p_held_ids text[], p_ids text[], p_succeeded boolean[], p_flags jsonb, p_rows json, p_log json)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET lock_timeout = 100 AS $$
DECLARE
  -- so that a recovery doesn't use up the early tries of an event that always fails
  v_most_in_crowds CONSTANT integer := 6;
  v_now CONSTANT timestamptz := clock_timestamp();
  -- import_tenant postpones deliveries beyond this, while another database may still send them
  v_postponed CONSTANT timestamptz := v_now + interval '1200 hours';
  v_lately CONSTANT timestamptz := v_now - interval '5 seconds';
  -- the webhooks of which a request has failed in this flush, and those that had several retries, of which one has succeeded
  v_with_failures text[];
  v_crowded text[];
  v_step record;
  v_unit text;
  v_head record;
BEGIN
  FOR v_step IN
    SELECT DISTINCT ON (a.id) a.*, max(a."pauseMs") OVER (PARTITION BY a.id) AS pause_ms
      FROM ROWS FROM (json_to_recordset(p_log) AS (id text, "pauseMs" integer, rate real, "endsInMs" integer, "isForBacklog" boolean))
        WITH ORDINALITY AS a (id, "pauseMs", rate, ends_in_ms, is_for_backlog, place)
      -- 0.8.0 has a rate that only holds retries, and gives its rates no end
      WHERE a."pauseMs" IS NOT NULL AND a.is_for_backlog IS NOT TRUE AND a.id = ANY (p_held_ids) ORDER BY a.id, a.place DESC
  LOOP
    UPDATE "millrace"."webhooks" w
      SET slowed_until = greatest(w.slowed_until, v_now + v_step.pause_ms * interval '1 millisecond'), slowed_rate = v_step.rate,
        -- a flush is late, which must not prolong the slowdown each time
        slowdown_ends_at = CASE WHEN v_step.rate IS NULL OR w.slowdown_ends_at > v_now + interval '2 seconds' THEN w.slowdown_ends_at
          ELSE v_now + coalesce(v_step.ends_in_ms * interval '1 millisecond', interval '1 minute') END,
        slowed_since = coalesce(CASE WHEN greatest(w.slowdown_ends_at, w.slowed_until) > v_now - interval '1 minute' THEN w.slowed_since END, v_now)
      WHERE w.id = v_step.id;
  END LOOP;

  SELECT array_agg(a.id) FILTER (WHERE a.has_failed), array_agg(a.id) FILTER (WHERE a.is_crowded) INTO v_with_failures, v_crowded FROM (
    SELECT a.id, bool_or(a.outcome = 'retry') AS has_failed, bool_or(a.outcome = 'delivered') AND count(*) FILTER (WHERE a.attempt > 1) > 3 AS is_crowded
      FROM json_to_recordset(p_log) AS a (id text, attempt integer, outcome text) GROUP BY a.id) a;
  FOR v_step IN
    SELECT l.*, coalesce(p_flags -> l.id, '[]') AS flags, w.* FROM unnest(p_ids, p_succeeded) AS l (id, succeeded)
      CROSS JOIN LATERAL (
        SELECT w.failing_since, w.took_refused_at, CASE WHEN w.schedule_ms IS NULL THEN w.max_attempts END AS default_attempts
          FROM "millrace"."webhooks" w WHERE w.id = l.id OFFSET 0) w
      WHERE (l.succeeded OR p_flags -> l.id ?| '{saturated,recovered}') AND l.id = ANY (p_held_ids)
  LOOP
    -- The endpoint works, and takes no event that it has refused, so a 502 or 503 may be the event's own fault: its ladder ends.
    -- A try before `lent_from` is no step of the ladder.
    IF v_step.succeeded AND NOT v_step.flags ? 'failed' AND (v_step.id = ANY (v_with_failures) OR v_step.failing_since IS NOT NULL)
        AND (v_step.took_refused_at > v_now - interval '2 minutes') IS NOT TRUE THEN
      UPDATE "millrace"."deliveries" d
        SET lent_through = NULL, lent_from = NULL,
          due_at = CASE WHEN d.is_brought_forward OR d.due_at < d.lent_from THEN d.due_at ELSE coalesce(d.planned_at, d.due_at) END,
          planned_at = CASE WHEN d.is_brought_forward OR d.due_at < d.lent_from THEN d.planned_at END
        WHERE d.ctid = ANY (ARRAY(
          SELECT r.row FROM (
            SELECT r.ctid AS row, r.lent_from FROM "millrace"."deliveries" r
              WHERE r.webhook_id = v_step.id AND r.state = 'retrying' AND r.due_at > v_now AND r.due_at < v_postponed
              ORDER BY r.due_at LIMIT 5000) r
            WHERE r.lent_from IS NOT NULL));
    END IF;
    -- An outage is over, or the retries that have just failed may only have been too many at once.
    IF v_step.flags ? 'recovered' OR v_step.id = ANY (v_crowded) THEN
      -- the limit keeps a flush short during a redrive
      UPDATE "millrace"."deliveries" d
        SET planned_at = coalesce(d.planned_at, d.due_at), due_at = greatest(d.early_from, v_now), is_brought_forward = true
        WHERE d.ctid = ANY (ARRAY(
          SELECT r.row FROM (
            SELECT r.ctid AS row, r.due_at, r.planned_at, r.early_from, r.is_brought_forward, r.early_tries, r.attempts FROM "millrace"."deliveries" r
              WHERE r.webhook_id = v_step.id AND r.state = 'retrying' AND r.due_at > v_now AND r.due_at < v_postponed
              ORDER BY r.due_at LIMIT 5000) r
            WHERE r.early_from < r.due_at AND r.attempts + 1 < v_step.default_attempts
              AND (r.is_brought_forward IS NULL AND v_step.flags ? 'recovered'
                OR v_step.id = ANY (v_crowded) AND r.planned_at IS NULL AND r.early_from > v_lately AND r.early_tries < v_most_in_crowds)));
    END IF;
    IF v_step.flags ? 'saturated' THEN
      PERFORM "millrace"."lend_from_stream"(v_step.id, v_postponed);
    END IF;
  END LOOP;

  FOR v_step IN
    SELECT r.id, array_agg(DISTINCT r.unit) AS units FROM json_to_recordset(p_rows) AS r (id text, unit text, state text)
      WHERE r.state IN ('retrying', 'blocked') AND r.unit IS NOT NULL AND r.id = ANY (p_held_ids) GROUP BY r.id
  LOOP
    -- without order, so many failures would saturate the webhook, and all its keys would share their early tries
    PERFORM FROM "millrace"."deliveries" d WHERE d.webhook_id = v_step.id AND d.state <> 'dead' ORDER BY d.unit OFFSET 999 LIMIT 1;
    IF FOUND THEN
      PERFORM "millrace"."lend_to_next"(v_step.id, d.created_at, v_postponed)
        FROM (SELECT d.state, d.created_at FROM "millrace"."deliveries" d WHERE d.webhook_id = v_step.id ORDER BY d."offset" DESC LIMIT 1) d
        WHERE d.state = 'blocked';
      CONTINUE;
    END IF;
    FOREACH v_unit IN ARRAY v_step.units LOOP
      SELECT d."offset", d.state, d.due_at, d.lent_through INTO v_head FROM "millrace"."deliveries" d
        WHERE d.webhook_id = v_step.id AND d.unit BETWEEN v_unit AND v_unit AND d.state <> 'dead'
        ORDER BY d.unit, d."offset" LIMIT 1;
      CONTINUE WHEN (v_head.state = 'retrying' AND v_head.lent_through IS NOT NULL AND v_head.due_at < v_postponed) IS NOT TRUE;
      PERFORM "millrace"."lend_try"(v_step.id, v_head."offset", d.created_at, v_head.lent_through) FROM (
          SELECT d.state, d.created_at FROM "millrace"."deliveries" d
            WHERE d.webhook_id = v_step.id AND d.unit BETWEEN v_unit AND v_unit AND d.state <> 'dead'
            ORDER BY d.unit DESC, d."offset" DESC LIMIT 1) d
        WHERE d.state = 'blocked';
    END LOOP;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/follow_recoveries.sql
-- The step of flush_outcomes for webhooks on which recover_deliveries was called (W22). p_held_ids are locked, and their deliveries are
-- written. The other arguments are those of flush_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."follow_recoveries"(p_held_ids text[], p_ids text[], p_flags jsonb, p_versions bigint[], p_rows json)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET lock_timeout = 100 AS $$
DECLARE
  -- harmlessStep of src/webhooks/engine/claim/versions.ts
  v_harmless_step CONSTANT integer := 65536;
  v_webhook record;
BEGIN
  FOR v_webhook IN
    SELECT w.id, w.recovery_version, array_position(p_ids, w.id) AS place FROM "millrace"."webhooks" w
      WHERE w.id = ANY (p_held_ids) AND w.recovery_version IS NOT NULL
  LOOP
    IF p_versions[v_webhook.place] < v_webhook.recovery_version THEN
      -- These requests were under way during the call. Their failures must neither undo it, nor give a unit a second head.
      PERFORM "millrace"."recover_delivery"(r.id, r."offset", d.unit, d.attempts)
        FROM json_to_recordset(p_rows) AS r (id text, "offset" bigint)
        CROSS JOIN LATERAL (SELECT * FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset" OFFSET 0) d
        WHERE r.id = v_webhook.id AND d.state = 'retrying';
      CONTINUE;
    END IF;
    PERFORM FROM "millrace"."deliveries" d WHERE d.webhook_id = v_webhook.id AND d.state = 'retrying' ORDER BY d.due_at OFFSET 999 LIMIT 1;
    CONTINUE WHEN FOUND;
    -- describe_webhooks lists the units again. A worker that didn't get them takes no new events until it claims the webhook anew.
    UPDATE "millrace"."webhooks" w SET recovery_version = NULL, lease_version = w.lease_version
        + CASE WHEN w.ordering = 'key' AND p_flags -> w.id ? 'saturated' THEN v_harmless_step ELSE 0 END
      WHERE w.id = v_webhook.id;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/write_webhooks.sql
-- Writes the state of webhooks locked by hold_webhooks: their offset, whether they work, and whether the lease is
-- kept.
--
-- For each of p_ids, the parallel arrays say whether to release or renew its lease, and whether any attempt has succeeded. flush_outcomes
-- explains p_flags. In p_exhausted, an event has failed its last attempt. p_disable has the reasons for webhooks to disable, by id,
-- and p_settled what is done beyond the offset.
--
-- During a pause, keep_pause replaces the `due_at` that is set here.
--
-- A webhook is also disabled when an event fails its last attempt, and all attempts have failed for disable_after_ms.
--
-- After a change, the next worker has to look at all events after the offset again, because it may want some that this
-- one has skipped. So the offset stays. The lease is only released if the caller knows about the change, because only
-- then does p_settled list what must not be sent again.
--
-- o_news has, as JSON, the state of webhooks for which it is news to the caller: those that are no longer active
-- (or whose tenant is suspended, which counts as paused), have a retry, or have another version than in p_versions.
-- o_kept has the webhooks that were to be released, but weren't because of such a change. The other results are the
-- operational events: a webhook works again, or was disabled.
CREATE OR REPLACE FUNCTION "millrace"."write_webhooks"(
  p_held_ids text[],
  p_not_healthy text[],
  p_states text[],
  p_failing_since timestamptz[],
  p_disable_after timestamptz[],
  p_ids text[],
  p_offsets bigint[],
  p_releases boolean[],
  p_renews boolean[],
  p_succeeded boolean[],
  p_versions bigint[],
  p_flags jsonb,
  p_exhausted text[],
  p_disable json,
  p_settled json,
  p_lease_ms integer,
  OUT o_news text,
  OUT o_kept text[],
  OUT o_types text[],
  OUT o_keys text[],
  OUT o_data text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_nestloop = off SET enable_mergejoin = off AS $$
DECLARE
  v_lease CONSTANT interval := p_lease_ms * interval '1 millisecond';
  v_now CONSTANT timestamptz := clock_timestamp();
BEGIN
  IF p_held_ids IS NULL THEN
    o_news := '[]';
    RETURN;
  END IF;
  WITH lane AS MATERIALIZED (
    SELECT l.*, (p_flags -> l.id ? 'saturated') IS TRUE AS saturated, (p_flags -> l.id ? 'failed') IS TRUE AS failed,
        p_flags -> l.id ? 'troubled' AS troubled, (p_flags -> l.id ? 'changed') IS TRUE AS changed, p_flags -> l.id ? 'isInOutage' AS is_in_outage,
        p_disable ->> l.id AS disable, coalesce(h.state, 'active') AS was, h.failing_since AS failed_since,
        p_disable ->> l.id IS NOT NULL OR (l.id = ANY (p_exhausted) AND NOT l.succeeded
          AND h.disable_after - "millrace"."disable_after_lead"() + (
          SELECT w.disable_after_ms * interval '1 millisecond' FROM "millrace"."webhooks" w WHERE w.id = l.id
        ) < clock_timestamp()) AS over
      FROM unnest(p_ids, p_offsets, p_releases, p_renews, p_succeeded, p_versions) AS l (id, "offset", release, renew, succeeded, version)
      LEFT JOIN unnest(p_not_healthy, p_states, p_failing_since, p_disable_after)
        AS h (id, state, failing_since, disable_after) ON h.id = l.id
  ), flushed AS (
    UPDATE "millrace"."webhooks" w SET
        "offset" = CASE WHEN w.lease_version = l.version THEN greatest(w."offset", l."offset") ELSE w."offset" END,
        -- the change may have made room
        saturated = l.saturated AND w.lease_version = l.version,
        -- during a pause, a new event can bring no try forward
        seen_through = CASE WHEN l.saturated AND (w.slowed_until > v_now) IS NOT TRUE THEN w.seen_through END,
        is_in_outage = CASE WHEN l.failed THEN l.is_in_outage ELSE w.is_in_outage END,
        settled = CASE
          WHEN w.lease_version <> l.version AND NOT l.changed THEN w.settled
          WHEN w.lease_version <> l.version OR greatest((coalesce(p_settled -> l.id, w.settled) ->> 'to')::bigint,
            (coalesce(p_settled -> l.id, w.settled) -> 'done' ->> -1)::bigint) > l."offset"
          THEN coalesce(p_settled -> l.id, w.settled) END,
        lease_token = CASE WHEN l.release AND (l.changed OR w.lease_version = l.version) THEN NULL
          ELSE w.lease_token END,
        -- Keeping the old end saves index updates. An end that is near is always replaced: a claim that saw it pass
        -- has older data than what is written here, and must find the row changed.
        lease_until = CASE WHEN l.release AND (l.changed OR w.lease_version = l.version) THEN NULL
          WHEN l.renew OR w.lease_until < clock_timestamp() + v_lease / 2
          -- a flush that arrives late must not shorten a lease that has grown since
          THEN greatest(clock_timestamp() + v_lease, w.lease_until + interval '1 microsecond')
          ELSE w.lease_until END,
        -- a webhook without a retry only gets one when rows are written
        due_at = CASE WHEN w.due_at IS NOT NULL OR l.troubled THEN (
          SELECT d.due_at FROM "millrace"."deliveries" d
            WHERE d.webhook_id = w.id AND d.state = 'retrying' ORDER BY d.due_at LIMIT 1) END,
        failing_since = CASE
          WHEN l.succeeded AND NOT l.failed THEN NULL
          WHEN l.succeeded THEN clock_timestamp()
          WHEN l.failed THEN coalesce(w.failing_since, clock_timestamp())
          ELSE w.failing_since END,
        disable_after = CASE
          -- once it is enabled again, its time starts anew
          WHEN l.over OR (l.succeeded AND NOT l.failed) THEN NULL
          WHEN l.succeeded THEN clock_timestamp() + "millrace"."disable_after_lead"()
          WHEN l.failed THEN coalesce(w.disable_after, clock_timestamp() + "millrace"."disable_after_lead"())
          ELSE w.disable_after END,
        state = CASE WHEN w.state = 'active' AND l.over THEN 'disabled' ELSE w.state END,
        state_reason = CASE WHEN w.state <> 'active' THEN w.state_reason ELSE coalesce(l.disable,
          CASE WHEN l.over THEN (
            SELECT format('every attempt has failed for %s %s%s', w.disable_after_ms / u.ms, u.name,
                CASE WHEN w.disable_after_ms > u.ms THEN 's' END)
              FROM (VALUES (86400000, 'day'), (3600000, 'hour'), (60000, 'minute'), (1000, 'second'), (1, 'millisecond')) AS u (ms, name)
              WHERE w.disable_after_ms % u.ms = 0 ORDER BY u.ms DESC LIMIT 1) END, w.state_reason) END,
        updated_at = CASE WHEN w.state = 'active' AND l.over THEN clock_timestamp() ELSE w.updated_at END
      FROM lane l
      WHERE w.id = ANY (p_held_ids) AND w.id = l.id
      RETURNING w.id, w.stream_id, w.state, "millrace"."is_active"(w), w.state_reason, w.due_at, w.lease_version, l.version,
        l.release AND w.lease_token IS NOT NULL AS kept, l.failed_since, w.is_reported,
        CASE WHEN l.was = 'active' AND w.state = 'disabled' THEN 'webhook.disabled'
          WHEN l.failed_since IS NOT NULL AND l.succeeded AND NOT l.failed AND NOT l.over
          THEN 'webhook.recovered' END AS news
  ), told AS (
    -- for webhooks on the operational stream itself, only report that they were disabled, which happens once
    SELECT f.id, f.news, CASE f.news
        WHEN 'webhook.disabled' THEN json_build_object('webhookId', f.id, 'stream', s.name, 'reason', f.state_reason)
        ELSE json_build_object('webhookId', f.id, 'stream', s.name, 'failingSince',
          to_char(f.failed_since AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'), 'wasReported', f.is_reported IS NOT NULL) END AS data
      FROM flushed f JOIN "millrace"."streams" s ON s.id = f.stream_id
      WHERE f.news = 'webhook.disabled' OR (f.news IS NOT NULL AND s.name <> 'millrace.webhooks')
  )
  SELECT
      (SELECT coalesce(json_agg(json_build_object('webhookId', f.id, 'state',
        CASE WHEN NOT f.is_active AND f.state = 'active' THEN 'paused' ELSE f.state END, 'version', f.lease_version,
        'dueInMs', ceil(extract(epoch FROM f.due_at - clock_timestamp()) * 1000))), '[]')
        FROM flushed f
        WHERE NOT f.is_active OR f.due_at IS NOT NULL OR f.lease_version <> f.version)::text,
      (SELECT array_agg(f.id) FROM flushed f WHERE f.kept),
      (SELECT array_agg(t.news) FROM told t),
      (SELECT array_agg(t.id) FROM told t),
      (SELECT array_agg(t.data::text) FROM told t)
    INTO o_news, o_kept, o_types, o_keys, o_data;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/flush_outcomes.sql
-- Writes the outcomes of many webhooks: offsets, deliveries in trouble, the attempt log and leases. Publishes
-- operational events, such as a disabled webhook. The arrays p_ids to p_versions, p_success_counts and p_successes
-- have an entry for each webhook; write_webhooks and log_successes explain them. The lease token guards each
-- webhook's part, so a worker that lost its lease changes nothing. The results are JSON: nothing was written for
-- webhooks in o_lost, which lost their lease, and in o_busy, which someone else is changing right now. For all
-- others, o_news has their state if it is news to the caller.
--
-- p_flags lists by id what is true of only a few webhooks:
-- - saturated: as many deliveries are in trouble as allowed. troubled: it has an entry in p_rows or p_promote.
-- - failed: its last attempt has failed. isInOutage: that was part of an outage. recovered: an outage has ended.
-- - changed: the caller knows that the webhook was changed.
--
-- This is a function because sessions cache the plans of functions: as a plain statement, it took 2 ms to parse and
-- plan, and 0.3 ms to run.
CREATE OR REPLACE FUNCTION "millrace"."flush_outcomes"(
  p_ids text[],
  p_tokens uuid[],
  p_offsets bigint[],
  p_releases boolean[],
  p_renews boolean[],
  p_succeeded boolean[],
  p_versions bigint[],
  p_flags jsonb,
  p_disable json,
  p_settled json,
  p_rows json,
  p_promote json,
  p_log json,
  p_success_counts integer[],
  p_successes text[],
  p_lease_ms integer,
  OUT o_news text,
  OUT o_busy text,
  OUT o_lost text
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_released text[];
  -- all other webhooks
  v_ids text[] := p_ids;
  v_tokens uuid[] := p_tokens;
  v_held record;
  -- the held webhooks with deliveries or attempts to write, so that one failure costs the others no look-up
  v_written text[];
  v_dead record;
  v_now record;
  v_failing record;
  v_types text[];
  v_told integer;
  -- the failing webhooks of which an event has had its last attempt
  v_exhausted text[] := '{}';
  v_trimmed json;
  -- the attempts that can raise an alert or disable their webhook
  v_counted json;
  -- the claims whose webhooks were released, and how many webhooks of each
  v_claims uuid[];
  v_counts integer[];
BEGIN
  -- Usually all went well, and the webhooks are given back.
  IF true = ALL (p_releases) AND p_flags IS NULL AND coalesce(p_disable, p_settled, p_rows, p_promote, p_log) IS NULL THEN
    v_released := "millrace"."release_webhooks"(p_ids, p_tokens, p_offsets, p_versions);
    SELECT coalesce(array_agg(l.id), '{}'), array_agg(l.token) INTO v_ids, v_tokens
      FROM unnest(p_ids, p_tokens) AS l (id, token) WHERE cardinality(v_released) < cardinality(p_ids) AND l.id <> ALL (v_released);
  END IF;
  v_held := "millrace"."hold_webhooks"(v_ids, v_tokens);
  SELECT '{}'::text[] AS o_keys, '{}'::text[] AS o_data INTO v_dead;
  -- The steps below give up on a locked row. The lock of a migration or of CREATE INDEX is no webhook's fault, so this outwaits it.
  IF v_held.o_not_healthy IS NOT NULL OR coalesce(p_rows, p_promote, p_log) IS NOT NULL THEN
    LOCK TABLE "millrace"."attempts", "millrace"."deliveries", "millrace"."failed_events" IN ROW EXCLUSIVE MODE;
  END IF;
  IF coalesce(p_rows, p_promote, p_log) IS NOT NULL THEN
    SELECT * INTO p_flags, p_disable, p_log, v_counted FROM "millrace"."end_single_tries"(v_held.o_ids, p_rows, p_flags, p_disable, p_log);
    -- The log says which events have used their last attempt, whichever release the worker has. A dead letter that isn't in the log
    -- has lost its event, so its previous attempt was its last. That only counts if it was late enough: while no worker ran, the
    -- endpoint may have recovered.
    IF v_held.o_not_healthy IS NOT NULL THEN
      v_exhausted := ARRAY(SELECT a.id FROM json_to_recordset(v_counted) AS a (id text, outcome text) WHERE a.outcome = 'dead');
      SELECT json_agg(r) INTO v_trimmed FROM json_to_recordset(p_rows) AS r (id text, "offset" bigint, state text, attempts integer)
        WHERE r.state = 'dead' AND r.attempts > 0 AND r.id NOT IN (SELECT a.id FROM json_to_recordset(p_log) AS a (id text, outcome text) WHERE a.outcome = 'dead');
      IF v_trimmed IS NOT NULL THEN
        -- this is rare, and a plan that was kept from small tables would scan them
        EXECUTE $sql$SELECT $1 || ARRAY(
          SELECT r.id FROM json_to_recordset($2) AS r (id text, "offset" bigint)
            WHERE (SELECT d.updated_at FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset") > (
              SELECT w.disable_after - "millrace"."disable_after_lead"() + w.disable_after_ms * interval '1 millisecond'
                FROM "millrace"."webhooks" w WHERE w.id = r.id))$sql$
          INTO v_exhausted USING v_exhausted, v_trimmed;
      END IF;
    END IF;
    v_written := ARRAY(SELECT unnest(v_held.o_ids)
      INTERSECT SELECT r.id FROM unnest(ARRAY[p_rows, p_promote, p_log]) AS j (list), json_to_recordset(j.list) AS r (id text));
    v_dead := "millrace"."write_deliveries"(v_written, p_rows, "millrace"."units_to_promote"(p_ids, p_flags, p_versions, p_rows, p_promote), p_log);
  END IF;
  IF v_held.o_not_healthy IS NOT NULL OR p_rows IS NOT NULL THEN
    PERFORM "millrace"."plan_tries"(v_written || v_held.o_not_healthy, p_ids, p_succeeded, p_flags, p_rows, p_log);
    PERFORM "millrace"."follow_recoveries"(v_written, p_ids, p_flags, p_versions, p_rows) WHERE p_rows IS NOT NULL;
  END IF;
  IF p_success_counts IS NOT NULL THEN
    PERFORM "millrace"."log_successes"(p_ids, p_success_counts, p_successes, coalesce(v_held.o_busy || v_held.o_lost, '{}'));
  END IF;
  v_now := "millrace"."write_webhooks"(
    v_held.o_ids, v_held.o_not_healthy, v_held.o_states, v_held.o_failing_since, v_held.o_disable_after,
    p_ids, p_offsets, p_releases, p_renews, p_succeeded, p_versions, p_flags, v_exhausted, p_disable, p_settled, p_lease_ms);
  IF v_held.o_not_healthy IS NOT NULL THEN
    v_failing := "millrace"."report_failing"(v_held.o_not_healthy, v_counted);
    IF v_failing.o_keys IS NOT NULL THEN
      v_now.o_types := v_now.o_types || array_fill('webhook.failing'::text, ARRAY[cardinality(v_failing.o_keys)]);
      v_now.o_keys := v_now.o_keys || v_failing.o_keys;
      v_now.o_data := v_now.o_data || v_failing.o_data;
    END IF;
  END IF;
  SELECT array_agg(c.token), array_agg(c.count) INTO v_claims, v_counts
    FROM (
      SELECT l.token, count(*) FROM unnest(p_ids, p_tokens, p_releases) AS l (id, token, release)
        WHERE l.release AND l.id <> ALL (coalesce(v_held.o_busy || v_held.o_lost || v_now.o_kept, '{}'))
        GROUP BY l.token
    ) c;
  IF v_claims IS NOT NULL THEN
    PERFORM "millrace"."end_leases"(v_claims, v_counts);
  END IF;
  v_types := array_fill('webhook.exhausted'::text, ARRAY[coalesce(cardinality(v_dead.o_keys), 0)]) || v_now.o_types;
  IF cardinality(v_types) > 0 THEN
    SELECT a.o_stream_id INTO v_told FROM "millrace"."append"(
      'millrace.webhooks', v_types, v_dead.o_keys || v_now.o_keys, v_dead.o_data || v_now.o_data,
      array_fill(NULL::text, ARRAY[cardinality(v_types)]), NULL, NULL) a;
    PERFORM "millrace"."wake_stream"(v_told);
  END IF;
  o_news := v_now.o_news;
  o_busy := array_to_json(coalesce(v_held.o_busy, '{}'));
  o_lost := array_to_json(coalesce(v_held.o_lost, '{}'));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/keep_requests.sql
-- Keeps what formats in code have made of events, and the answers for `logAnswers`.
-- It runs after flush_outcomes, in the same statement, and writes
-- nothing for the webhooks in p_busy and p_lost, which are that function's results. The arrays p_ids to p_answers have
-- an entry for each attempt, and p_skipped_ids and p_skipped_offsets for each event that was skipped. p_answers may be empty.
--
-- As many requests of a webhook are kept as attempts. Older ones are deleted here now and then, as in log_successes.
CREATE OR REPLACE FUNCTION "millrace"."keep_requests"(
  p_busy text,
  p_lost text,
  p_ids text[],
  p_offsets bigint[],
  p_attempts integer[],
  p_at_once boolean[],
  p_tenants text[],
  p_requests text[],
  p_answers text[],
  p_skipped_ids text[],
  p_skipped_offsets bigint[]
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_except CONSTANT text[] := ARRAY(SELECT jsonb_array_elements_text(p_busy::jsonb || p_lost::jsonb));
  v_step record;
  -- of the oldest row that is kept; null: all are
  v_first timestamptz;
BEGIN
  INSERT INTO "millrace"."sent_requests" (webhook_id, at_once, at, "offset", attempt, tenant, request, answer)
    SELECT r.id, r.at_once, statement_timestamp(), r."offset", r.attempt, r.tenant, r.request, r.answer
      FROM unnest(p_ids, p_at_once, p_offsets, p_attempts, p_tenants, p_requests, p_answers)
        AS r (id, at_once, "offset", attempt, tenant, request, answer)
      WHERE r.id <> ALL (v_except)
    ON CONFLICT DO NOTHING;
  -- after a seek, new code may send what it has skipped before
  FOR v_step IN
    SELECT r.id, r."offset" FROM unnest(p_ids, p_offsets) AS r (id, "offset")
      CROSS JOIN LATERAL (
        SELECT FROM "millrace"."skipped_events" k WHERE k.webhook_id = r.id AND k."offset" = r."offset" OFFSET 0) k
      WHERE r.id <> ALL (v_except)
  LOOP
    DELETE FROM "millrace"."skipped_events" k WHERE k.ctid = (
      SELECT o.ctid FROM "millrace"."skipped_events" o WHERE o.webhook_id = v_step.id AND o."offset" = v_step."offset" FOR UPDATE SKIP LOCKED);
  END LOOP;
  INSERT INTO "millrace"."skipped_events" (webhook_id, "offset", stream_id)
    SELECT k.id, k."offset", (SELECT w.stream_id FROM "millrace"."webhooks" w WHERE w.id = k.id)
      FROM unnest(p_skipped_ids, p_skipped_offsets) AS k (id, "offset")
      WHERE k.id <> ALL (v_except)
    ON CONFLICT DO NOTHING;
  FOR v_step IN
    SELECT c.* FROM (
      SELECT r.id, r.at_once, count(*) AS added, CASE WHEN r.at_once THEN 1000 ELSE 10000 END AS kept
        FROM unnest(p_ids, p_at_once) AS r (id, at_once) WHERE r.id <> ALL (v_except)
        GROUP BY r.id, r.at_once OFFSET 0) c
      WHERE c.added > random() * c.kept / 10
  LOOP
    SELECT r.at INTO v_first FROM "millrace"."sent_requests" r
      WHERE r.webhook_id = v_step.id AND r.at_once = v_step.at_once
      ORDER BY r.at DESC OFFSET v_step.kept - 1 LIMIT 1;
    DELETE FROM "millrace"."sent_requests" r WHERE r.ctid = ANY (ARRAY(SELECT o.ctid FROM "millrace"."sent_requests" o
      WHERE o.webhook_id = v_step.id AND o.at_once = v_step.at_once AND o.at < v_first FOR UPDATE SKIP LOCKED));
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/storable_json.sql
-- Checks data as src/base/json/storable-json.ts does, and returns the text to store. The insert checks its syntax.
--
-- @param p_type the type of the value that the caller has passed
CREATE OR REPLACE FUNCTION "millrace"."storable_json"(p_data text, p_type regtype) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_text text COLLATE "C";
  v_brackets text COLLATE "C";
BEGIN
  IF p_type <> ALL ('{text,varchar,json,jsonb}'::regtype[]) THEN
    RAISE EXCEPTION 'data must be text, json or jsonb: convert other values with to_jsonb()' USING ERRCODE = '22023';
  ELSIF p_data IS NULL THEN
    RAISE EXCEPTION 'data must not be NULL: for no data, pass ''null'' or ''{}''' USING ERRCODE = '22023';
  END IF;
  v_text := btrim(p_data, E' \t\r\n');
  IF octet_length(v_text) > 4194304 THEN
    RAISE EXCEPTION 'data is larger than 4 MiB' USING ERRCODE = '22023';
  END IF;
  IF octet_length(v_text) - octet_length(replace(replace(v_text, '[', ''), '{', '')) > 512 THEN
    SELECT translate(regexp_replace(string_agg(p.part, '' ORDER BY p.place), '[^][{}]+', '', 'g'), '{}', '[]')
      INTO v_brackets
      FROM string_to_table(replace(replace(v_text::json::text, E'\\\\', ''), E'\\"', ''), '"')
        WITH ORDINALITY AS p (part, place)
      WHERE p.place % 2 = 1;
    -- each round removes the innermost level
    FOR v_level IN 1..512 LOOP
      v_brackets := replace(v_brackets, '[]', '');
      EXIT WHEN v_brackets = '';
    END LOOP;
    PERFORM "millrace"."assert_argument"(v_brackets = '', 'data is nested deeper than 512 levels');
  END IF;
  RETURN v_text;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/publish_text.sql
-- Checks the arguments of publish_event, and appends the event. `data` is the text of the value that it got.
CREATE OR REPLACE FUNCTION "millrace"."publish_text"(
  stream text,
  type text,
  data text,
  data_type regtype,
  data_is_null boolean,
  key text,
  tenant text,
  headers jsonb,
  idempotency_key text
) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_data text := "millrace"."storable_json"(CASE WHEN NOT data_is_null THEN data END, data_type);
  v_headers text := "millrace"."storable_headers"(headers);
  v_hash text;
  v_appended record;
  v_ignored boolean;
BEGIN
  -- assignments, because PERFORM would start the executor
  v_ignored := "millrace"."assert_name"('stream', stream) IS NULL OR "millrace"."assert_labels"(coalesce(type, ''), key, tenant) IS NULL;
  IF idempotency_key IS NOT NULL THEN
    v_hash := "millrace"."content_hash"(idempotency_key, type, key, v_data, headers, tenant);
  END IF;
  v_appended := "millrace"."append"(stream COLLATE "default", ARRAY[type], ARRAY[key], ARRAY[v_data], ARRAY[v_headers],
    idempotency_key, v_hash, ARRAY[tenant]);
  v_ignored := "millrace"."wake_stream"(v_appended.o_stream_id) IS NULL;
  RETURN v_appended.o_offsets[1];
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
  v_data := "millrace"."storable_json"(CASE WHEN NOT p_data_is_null THEN p_data END, p_data_type)::json;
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
-- From drizzle/functions/queues/send_text.sql
-- Checks the arguments of send_message, and sends the message. `data` is the text of the value that it got. Limits and
-- defaults are those of src/work/queues/validate-message.ts, or those that the queue's job declares.
CREATE OR REPLACE FUNCTION "millrace"."send_text"(
  queue text,
  data text,
  data_type regtype,
  data_is_null boolean,
  type text,
  key text,
  tenant text,
  headers jsonb,
  priority bigint,
  delay_ms bigint,
  at timestamptz,
  max_attempts bigint,
  lease_ms bigint,
  dedupe_key text,
  dedupe_window_ms bigint,
  dedupe_mode text
) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_data text := "millrace"."storable_json"(CASE WHEN NOT data_is_null THEN data END, data_type);
  -- only Millrace sets these (I4): see steeringHeaders in src/work/queues/run-headers.ts
  v_steering text[] := ARRAY['millrace-stream', 'millrace-offset', 'millrace-published-at', 'millrace-event-key',
    'millrace-undecided', 'millrace-steps', 'millrace-output', 'millrace-time-left-ms', 'millrace-reached',
    'millrace-schedule', 'millrace-failed-run', 'millrace-failed-key', 'millrace-error'];
  v_headers text := "millrace"."storable_headers"(
    coalesce(CASE WHEN jsonb_typeof(headers) = 'object' THEN headers - v_steering ELSE headers END, '{}')
      || jsonb_strip_nulls(jsonb_build_object('millrace-tenant', tenant)));
  v_job jsonb := (SELECT j.declaration FROM "millrace"."jobs" j
    WHERE j.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = queue COLLATE "default"));
  v_sent record;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."send_message"');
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
      (dedupe_mode IN ('window', 'untilDone', 'replace', 'debounce', 'unlessFailed'),
        'dedupe_mode must be one of window, untilDone, replace, debounce, unlessFailed'),
      (dedupe_key IS NOT NULL OR (dedupe_mode, dedupe_window_ms) IS NULL, 'dedupe_mode and dedupe_window_ms need a dedupe_key'),
      (dedupe_window_ms IS NULL OR dedupe_mode <> 'untilDone', 'dedupe_window_ms cannot be used with the dedupe_mode untilDone')
    ) r (holds, problem)
    WHERE NOT r.holds;
  v_sent := "millrace"."send_messages"(queue COLLATE "default", ARRAY[v_data], ARRAY[type],
    CASE WHEN key IS NOT NULL THEN ARRAY[key] END, ARRAY[v_headers], ARRAY[coalesce(priority, (v_job ->> 'priority')::bigint)],
    ARRAY[delay_ms], ARRAY[to_json(at) #>> '{}'], ARRAY[coalesce(max_attempts, (v_job ->> 'maxAttempts')::bigint, 25)],
    ARRAY[coalesce(lease_ms, (v_job ->> 'leaseMs')::bigint, 30000)], ARRAY[coalesce((v_job #>> '{backoff,baseMs}')::bigint, 1000)],
    ARRAY[coalesce((v_job #>> '{backoff,maxMs}')::bigint, 10800000)], ARRAY[coalesce((v_job #>> '{backoff,factor}')::double precision, 2)],
    CASE WHEN dedupe_key IS NOT NULL THEN ARRAY[dedupe_key] END,
    ARRAY[coalesce(CASE WHEN dedupe_mode IN ('replace', 'debounce') THEN -dedupe_window_ms ELSE dedupe_window_ms END, 86400000)],
    ARRAY[dedupe_mode]);
  PERFORM "millrace"."wake_queue"(v_sent.o_queue_id);
  RETURN v_sent.o_ids[1];
END
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/suspend_tenant.sql
-- Suspends or resumes a tenant. This marks each of its webhooks, which keep their own state. Returns the webhooks
-- that are currently being delivered to, at most 100. Null: there is no such tenant to resume. p_by is for audit_webhooks.
CREATE OR REPLACE FUNCTION "millrace"."suspend_tenant"(p_tenant text, p_suspended boolean, p_by json) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_erasing boolean;
  v_ids text[];
  v_changed record;
BEGIN
  PERFORM "millrace"."assert_resident"(ARRAY[p_tenant]);
  IF p_suspended THEN
    INSERT INTO "millrace"."tenants" (name) VALUES (p_tenant) ON CONFLICT DO NOTHING;
  END IF;
  UPDATE "millrace"."tenants" t
    SET suspended_at = CASE WHEN p_suspended THEN coalesce(t.suspended_at, clock_timestamp()) END
    WHERE t.name = p_tenant
    RETURNING t.erasing_since IS NOT NULL INTO v_erasing;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  IF v_erasing THEN
    RAISE EXCEPTION 'the tenant is being erased' USING ERRCODE = 'MR005';
  END IF;
  v_ids := ARRAY(SELECT w.o_id FROM "millrace"."webhooks_of_tenants"(ARRAY[p_tenant]) w);
  WITH changed AS (
    UPDATE "millrace"."webhooks" w SET suspended = p_suspended, updated_at = clock_timestamp()
      WHERE w.id = ANY (v_ids) AND w.suspended <> p_suspended RETURNING w.id, w.stream_id, w.tenant
  )
  SELECT array_agg(c.id) AS ids, array_agg(c.stream_id) AS stream_ids, array_agg(c.tenant) AS tenants INTO v_changed FROM changed c;
  PERFORM "millrace"."audit_webhooks"('webhook.updated', p_by, '{suspended}', v_changed.ids, v_changed.stream_ids, v_changed.tenants, NULL);
  PERFORM "millrace"."wake_webhook"(w.id) FROM "millrace"."webhooks" w
    WHERE w.id = ANY (v_ids) AND (NOT p_suspended OR w.lease_until > clock_timestamp());
  RETURN ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids) AND w.lease_until > clock_timestamp() LIMIT 100);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/wake_for_formats.sql
-- What a forwarder does for the formats that it lacks (W11): it finds their webhooks with new events as a drain does, and then
-- the apps to wake. src/runtime/node/wake-for-formats.ts describes the result.
CREATE OR REPLACE FUNCTION "millrace"."wake_for_formats"(p_format_keys text[]) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
  v_formats text[] := "millrace"."known_formats"(p_format_keys);
  v_streams integer[];
  v_filled record;
  v_apps record;
BEGIN
  v_streams := ARRAY(
    SELECT DISTINCT f.stream_id FROM "millrace"."webhook_formats" f
      CROSS JOIN LATERAL (SELECT d.state, d.url FROM "millrace"."deployments" d WHERE d.id = f.deployment_id OFFSET 0) d
      WHERE "millrace"."format_key"(f.stream_id, f.name) <> ALL (v_formats) AND d.state = 'current' AND d.url IS NOT NULL);
  IF v_streams = '{}' THEN
    RETURN NULL;
  END IF;
  -- if Postgres crashes and forgets this call, the next one finds the same work
  PERFORM set_config('synchronous_commit', 'off', true);
  SELECT * INTO v_filled FROM "millrace"."refresh_backlog"(v_streams, interval '36 hours', '{}');
  SELECT * INTO v_apps FROM "millrace"."apps_to_wake"(v_formats, NULL, interval '0.25 seconds');
  RETURN json_build_object('streamIds', v_streams, 'urls', v_apps.o_urls, 'nextDueInMs', least(
    ceil(extract(epoch FROM v_apps.o_next_at - clock_timestamp()) * 1000),
    CASE WHEN v_filled.o_more THEN 0 WHEN v_filled.o_held THEN 1000 END));
END
$$;
--> statement-breakpoint
-- Without drizzle/functions/jobs/route_to_jobs.sql
-- The next release runs: DROP FUNCTION "millrace"."route_to_jobs";
--> statement-breakpoint
-- Without drizzle/functions/readers/owed_events_2.sql
-- The next release runs: DROP FUNCTION "millrace"."owed_events_2";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/keep_requests_2.sql
-- The next release runs: DROP FUNCTION "millrace"."keep_requests_2";
--> statement-breakpoint
-- Without drizzle/functions/tenants/suspend_tenant_2.sql
-- The next release runs: DROP FUNCTION "millrace"."suspend_tenant_2";
--> statement-breakpoint
-- Without drizzle/functions/base/storable_json_2.sql
-- The next release runs: DROP FUNCTION "millrace"."storable_json_2";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/claim_webhooks_for_news_2.sql
-- The next release runs: DROP FUNCTION "millrace"."claim_webhooks_for_news_2";
--> statement-breakpoint
-- Without drizzle/functions/jobs/find_work_2.sql
-- The next release runs: DROP FUNCTION "millrace"."find_work_2";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/flush_outcomes_2.sql
-- The next release runs: DROP FUNCTION "millrace"."flush_outcomes_2";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/wake_for_formats_2.sql
-- The next release runs: DROP FUNCTION "millrace"."wake_for_formats_2";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/fill_backlog.sql
-- The next release runs: DROP FUNCTION "millrace"."fill_backlog";
--> statement-breakpoint
-- Without drizzle/functions/jobs/route_to_jobs_2.sql
-- The next release runs: DROP FUNCTION "millrace"."route_to_jobs_2";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/first_pages_2.sql
-- The next release runs: DROP FUNCTION "millrace"."first_pages_2";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/claim_backlog_3.sql
-- The next release runs: DROP FUNCTION "millrace"."claim_backlog_3";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/claim_webhooks_and_events_2.sql
-- The next release runs: DROP FUNCTION "millrace"."claim_webhooks_and_events_2";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/end_single_tries_2.sql
-- The next release runs: DROP FUNCTION "millrace"."end_single_tries_2";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/units_to_promote_2.sql
-- The next release runs: DROP FUNCTION "millrace"."units_to_promote_2";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/plan_tries_2.sql
-- The next release runs: DROP FUNCTION "millrace"."plan_tries_2";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/follow_recoveries_2.sql
-- The next release runs: DROP FUNCTION "millrace"."follow_recoveries_2";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/write_webhooks_2.sql
-- The next release runs: DROP FUNCTION "millrace"."write_webhooks_2";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/audit_webhooks_2.sql
-- The next release runs: DROP FUNCTION "millrace"."audit_webhooks_2";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/fill_backlog_2.sql
-- The next release runs: DROP FUNCTION "millrace"."fill_backlog_2";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/known_formats_2.sql
-- The next release runs: DROP FUNCTION "millrace"."known_formats_2";
