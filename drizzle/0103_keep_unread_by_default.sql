-- Compatible with processes that know 0097_older_grants.
ALTER TABLE "millrace"."held_ranges" ADD COLUMN "checked_bytes" bigint;
--> statement-breakpoint
ALTER TABLE "millrace"."held_ranges" ADD COLUMN "round_began_at" timestamp with time zone DEFAULT now() NOT NULL;
--> statement-breakpoint
ALTER TABLE "millrace"."reader_states" ADD COLUMN "hold_reported_at" timestamp with time zone;
--> statement-breakpoint
ALTER TABLE "millrace"."streams" ADD COLUMN "drops_unread" boolean DEFAULT false NOT NULL;
--> statement-breakpoint
-- From drizzle/functions/events/retention_of.sql
-- The retention of a stream, with the fields that the API has.
CREATE OR REPLACE FUNCTION "millrace"."retention_of"(p_stream_id integer) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (SELECT jsonb_build_object('ageMs', s.retain_age_ms, 'count', s.retain_count,
      'keepUnread', CASE WHEN s.keep_unread THEN true WHEN s.drops_unread THEN false END)
    FROM "millrace"."streams" s WHERE s.id = p_stream_id);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/declare_retention.sql
-- The part of declare_stream for the retention. Each field has one owner (J14). An operator who has set it to keep more than the
-- code declares owns it until both agree. Otherwise the code does.
--
-- A field that isn't what the last deploy declared was set by somebody else, whichever release or app that was. If that deploy
-- didn't declare it, `retention_owners` tells.
CREATE OR REPLACE FUNCTION "millrace"."declare_retention"(p_stream_id integer, p_declared jsonb, p_before jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_owners jsonb;
  v_values jsonb;
  v_field text;
  v_now jsonb;
  v_new jsonb;
  v_keeps_more boolean;
BEGIN
  SELECT s.retention_owners INTO v_owners FROM "millrace"."streams" s WHERE s.id = p_stream_id FOR NO KEY UPDATE;
  v_values := "millrace"."retention_of"(p_stream_id);
  FOR v_field, v_now IN SELECT * FROM jsonb_each(v_values) LOOP
    CONTINUE WHEN (p_declared ? v_field OR p_before ? v_field) IS NOT TRUE;
    v_new := coalesce(p_declared -> v_field, 'null');
    v_keeps_more := CASE WHEN v_field = 'keepUnread' THEN v_now <> v_new AND (v_now = 'true' OR v_new = 'false')
      ELSE v_new <> 'null' AND (v_now = 'null' OR v_now > v_new) END;
    IF coalesce(v_now <> p_before -> v_field, v_owners ->> v_field = 'operator') AND v_keeps_more THEN
      v_owners := coalesce(v_owners, '{}') || jsonb_build_object(v_field, 'operator');
    ELSE
      v_owners := coalesce(v_owners, '{}') || jsonb_build_object(v_field, 'code');
      v_values := v_values || jsonb_build_object(v_field, v_new);
    END IF;
  END LOOP;
  UPDATE "millrace"."streams" s
    SET retain_age_ms = (v_values ->> 'ageMs')::bigint, retain_count = (v_values ->> 'count')::bigint,
        keep_unread = v_values -> 'keepUnread' = 'true', drops_unread = v_values -> 'keepUnread' = 'false', retention_owners = v_owners
    WHERE s.id = p_stream_id;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/may_alert.sql
-- Whether append lets the caller publish alerts. A role may have been granted no more than trims.
CREATE OR REPLACE FUNCTION "millrace"."may_alert"() RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '"millrace"."webhooks"', 'UPDATE');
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
-- @param p_holders it may leave out those for which retention doesn't wait: see hold_kind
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
  v_all CONSTANT boolean := NOT p_holders OR (SELECT s.keep_unread OR NOT s.drops_unread FROM "millrace"."streams" s WHERE s.id = p_stream_id);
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
-- tenants. It waits for the stream's row and its retention lock, which expire_events has already.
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
  v_may_alert CONSTANT boolean := "millrace"."may_alert"();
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
-- From drizzle/functions/readers/hold_ends_at.sql
-- When a limited hold on an event ends (U2): 90 days after the stream's age limit, and at least a week after an alert about the reader.
-- An alert only counts for the events that were published before it. Without one, this is the earliest that the hold can end.
--
-- @param p_reported_at `hold_reported_at` of the reader
CREATE OR REPLACE FUNCTION "millrace"."hold_ends_at"(p_age_ms bigint, p_published_at timestamptz, p_reported_at timestamptz)
RETURNS timestamptz
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN greatest(p_published_at + coalesce(p_age_ms, 0)::double precision * interval '1 millisecond' + interval '2160 hours',
    CASE WHEN p_reported_at >= p_published_at THEN p_reported_at ELSE now() END + interval '168 hours');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/hold_kind.sql
-- How long retention waits for a reader (U2): 'endless', 'limited' (see hold_ends_at) or null, not at all. It always waits for jobs (J3),
-- for the consumers that Millrace runs, and for webhooks whose format is missing (W11). It never waits for the consumers of tenants, so
-- that customers can't fill the operator's disk.
CREATE OR REPLACE FUNCTION "millrace"."hold_kind"(p_stream_id integer, p_kind text, p_tenant text, p_name text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  RETURN (
    SELECT CASE
        WHEN p_kind = 'consumer' AND p_tenant <> '' THEN NULL
        WHEN p_kind = 'job' OR s.keep_unread THEN 'endless'
        WHEN p_kind = 'consumer' THEN CASE
          WHEN EXISTS (SELECT FROM "millrace"."managed_consumer"(p_stream_id, p_name)) THEN 'endless'
          WHEN NOT s.drops_unread THEN 'limited' END
        ELSE (
          SELECT CASE
              WHEN NOT "millrace"."is_stopped"(w) AND "millrace"."format_key"(w.stream_id, w.format) <> '' AND (
                SELECT f.o_is_kept FROM "millrace"."formats_in_use"() f WHERE f.o_stream_id = p_stream_id AND f.o_name = w.format) THEN 'endless'
              WHEN NOT s.drops_unread AND w.state <> 'disabled' THEN 'limited' END
            FROM "millrace"."webhooks" w WHERE w.id = p_name) END
      FROM "millrace"."streams" s WHERE s.id = p_stream_id);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/events_between.sql
-- Lists the first p_limit events of a stream from p_from to p_through, in order.
--
-- @param p_tenant only those of this tenant; '': all
CREATE OR REPLACE FUNCTION "millrace"."events_between"(p_stream_id integer, p_tenant text, p_from bigint, p_through bigint, p_limit integer)
RETURNS TABLE (o_offset bigint, o_published_at timestamptz)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  IF p_tenant = '' THEN
    RETURN QUERY SELECT e."offset", e.published_at FROM "millrace"."events" e
      WHERE e.stream_id = p_stream_id AND e."offset" BETWEEN p_from AND p_through ORDER BY e."offset" LIMIT p_limit;
  ELSE
    -- ANY and ORDER BY choose the index of tenants
    RETURN QUERY SELECT e."offset", e.published_at FROM "millrace"."events" e
      WHERE e.tenant = ANY (ARRAY[p_tenant]) AND e.stream_id = p_stream_id AND e."offset" BETWEEN p_from AND p_through
      ORDER BY e.tenant, e."offset" LIMIT p_limit;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/end_hold.sql
-- Returns up to which offset a reader's hold has ended (U2); null: for none of its events. A week before that, it publishes the
-- alert without which no hold ends. The caller has the stream's retention lock.
--
-- @param p_oldest when the first stored event in the hold's range was published
CREATE OR REPLACE FUNCTION "millrace"."end_hold"(p_hold "millrace"."reader_states", p_age_ms bigint, p_oldest timestamptz) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_in_a_week CONSTANT timestamptz := now() + interval '168 hours';
  v_since timestamptz;
  v_through bigint;
  v_page record;
BEGIN
  IF "millrace"."hold_ends_at"(p_age_ms, p_oldest, NULL) > v_in_a_week
    OR "millrace"."hold_kind"(p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name) IS DISTINCT FROM 'limited' THEN
    RETURN NULL;
  END IF;
  v_since := ("millrace"."unread_events"(p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name, 1, p_hold.holds_from - 1, p_hold.holds_through)).o_since;
  IF v_since IS NULL OR "millrace"."hold_ends_at"(p_age_ms, v_since, p_hold.hold_reported_at) > v_in_a_week THEN
    RETURN NULL;
  END IF;
  IF (p_hold.hold_reported_at >= v_since) IS NOT TRUE THEN
    UPDATE "millrace"."reader_states" r SET hold_reported_at = now()
      WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name) AND "millrace"."may_alert"();
    IF FOUND THEN
      PERFORM "millrace"."append_alerts"('{reader.behind}',
        ARRAY["millrace"."reader_alert"(p_hold.stream_id, p_hold.kind, p_hold.name, 'holds', v_since, p_hold.missed)]);
    END IF;
    RETURN NULL;
  END IF;
  WHILE "millrace"."hold_ends_at"(p_age_ms, v_since, p_hold.hold_reported_at) <= now() LOOP
    SELECT count(*), max(e.o_offset) AS last INTO v_page
      FROM "millrace"."events_between"(p_hold.stream_id, p_hold.tenant, coalesce(v_through + 1, p_hold.holds_from), p_hold.holds_through, 50) e
      WHERE "millrace"."hold_ends_at"(p_age_ms, e.o_published_at, p_hold.hold_reported_at) <= now();
    v_through := coalesce(v_page.last, v_through);
    EXIT WHEN v_page.count = 0;
  END LOOP;
  RETURN v_through;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/hold_of.sql
-- On what terms retention waits for a reader (U2); null: it doesn't (see hold_kind), or the reader is gone.
--
-- While o_terms and o_place stay the same, so do the events that it holds. If only o_place changes, those after o_reach do.
CREATE OR REPLACE FUNCTION "millrace"."hold_of"(
  p_stream_id integer,
  p_kind text,
  p_tenant text,
  p_name text,
  OUT o_terms text,
  OUT o_place text,
  OUT o_reach bigint
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  SELECT md5(string_agg((s.retain_age_ms, s.retain_count, r.o_types, r.o_patterns)::text, '')),
      md5(string_agg((r, d.count, d.sum, a.count)::text, '')),
      max(greatest(r.o_offset, r.o_to, a.last, (SELECT max(o) FROM unnest(r.o_done) AS o)))
    INTO o_terms, o_place, o_reach
    FROM "millrace"."streams" s
    CROSS JOIN "millrace"."find_reader"(p_stream_id, p_kind, p_tenant, p_name) r
    CROSS JOIN (
      SELECT count(*), sum(d."offset") FROM (
        SELECT d."offset" FROM "millrace"."deliveries" d WHERE p_kind = 'webhook' AND d.webhook_id = p_name AND d.state <> 'dead'
          ORDER BY d.unit, d."offset" LIMIT 1000) d) d
    -- an event can be given up before the webhook has reached it
    CROSS JOIN LATERAL (
      SELECT count(*), max(a."offset") AS last FROM (
        SELECT a."offset" FROM "millrace"."deliveries" a WHERE p_kind = 'webhook' AND a.webhook_id = p_name AND a."offset" > r.o_offset
          ORDER BY a."offset" LIMIT 1000) a) a
    WHERE s.id = p_stream_id AND "millrace"."hold_kind"(p_stream_id, p_kind, p_tenant, p_name) IS NOT NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/release_hold.sql
-- Returns the offsets that one reader may no longer hold, and takes them off its hold. The caller has the stream's retention lock, and
-- checks them again.
--
-- Other customers' held events lie between those of a tenant. So for a tenant's webhook, it returns single events, unless it has more
-- than p_most of them. Otherwise it returns a range, and the check notes again what the reader still holds there.
CREATE OR REPLACE FUNCTION "millrace"."release_hold"(p_hold "millrace"."reader_states", p_age_ms bigint, p_most integer)
RETURNS int8range[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_nestloop = on AS $$
DECLARE
  v_now CONSTANT record := "millrace"."hold_of"(p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name);
  -- null: a trim or an erasure has deleted what it held
  v_oldest CONSTANT timestamptz := (
    SELECT e.o_published_at FROM "millrace"."events_between"(p_hold.stream_id, p_hold.tenant, p_hold.holds_from, p_hold.holds_through, 1) e);
  v_stands CONSTANT boolean := (v_now.o_terms = p_hold.hold_terms AND v_oldest IS NOT NULL) IS TRUE;
  v_ended bigint;
  v_through bigint := p_hold.holds_through;
  v_kept bigint[] := '{}';
  v_freed int8range[];
  v_left numeric;
BEGIN
  IF v_stands THEN
    v_ended := "millrace"."end_hold"(p_hold, p_age_ms, v_oldest);
    IF v_now.o_place = p_hold.hold_place AND v_ended IS NULL THEN
      RETURN '{}';
    END IF;
    v_through := least(v_through, greatest(CASE WHEN v_now.o_place <> p_hold.hold_place THEN v_now.o_reach END, v_ended, p_hold.holds_from - 1));
  END IF;
  IF p_hold.tenant <> '' AND p_most > 0 THEN
    IF v_stands THEN
      v_kept := ("millrace"."unread_events"(p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name, NULL,
        greatest(p_hold.holds_from - 1, v_ended), v_through)).o_offsets;
    END IF;
    v_freed := ARRAY(
      SELECT int8range(e.o_offset, e.o_offset + 1)
        FROM "millrace"."events_between"(p_hold.stream_id, p_hold.tenant, p_hold.holds_from, v_through, cardinality(v_kept) + p_most + 1) e
        WHERE e.o_offset NOT IN (SELECT unnest(v_kept)));
  END IF;
  IF v_freed IS NULL OR cardinality(v_freed) > p_most THEN
    v_freed := array_remove(ARRAY[int8range(p_hold.holds_from, v_through + 1)], 'empty');
    v_kept := '{}';
  END IF;
  -- the share of its held events that it keeps
  v_left := least(1, (p_hold.holds_through - v_through)::numeric / (p_hold.holds_through - p_hold.holds_from + 1)
    + cardinality(v_kept)::numeric / greatest(p_hold.held_events, 1));
  DELETE FROM "millrace"."reader_states" r
    WHERE NOT v_stands AND (r.stream_id, r.kind, r.tenant, r.name) = (p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name)
      AND NOT EXISTS (SELECT FROM "millrace"."find_reader"(r.stream_id, r.kind, r.tenant, r.name));
  UPDATE "millrace"."reader_states" r
    SET holds_from = CASE WHEN v_left > 0 THEN coalesce(v_kept[1], v_through + 1) END, holds_through = CASE WHEN v_left > 0 THEN r.holds_through END,
      hold_place = v_now.o_place, held_events = ceil(round(r.held_events * v_left, 6)), held_bytes = ceil(round(r.held_bytes * v_left, 6))
    WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name);
  RETURN v_freed;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/release_holds.sql
-- Returns the offsets of a stream that a reader may no longer hold: see release_hold. The caller has the stream's retention lock.
--
-- It checks each of the operator's readers. Thousands of customers may hold events, so their webhooks take turns (D4), in the order of
-- the index `reader_states_holding`. A call stops after ten that free nothing, unless their round has taken 20 hours. So a daily cron
-- checks them all.
CREATE OR REPLACE FUNCTION "millrace"."release_holds"(p_stream_id integer) RETURNS int8multirange
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_age_ms CONSTANT bigint := (SELECT s.retain_age_ms FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  v_after bigint;
  v_is_late boolean;
  v_hold "millrace"."reader_states";
  v_checked bigint;
  v_unchanged integer := 0;
  v_own int8range[];
  v_freed int8range[] := '{}';
BEGIN
  SELECT coalesce(min(h.checked_bytes), -1), coalesce(min(h.round_began_at) <= now() - interval '20 hours', true) INTO v_after, v_is_late
    FROM "millrace"."held_ranges" h WHERE h.stream_id = p_stream_id;
  -- coalesce hides the index of all holders
  FOR v_hold IN
    SELECT r.* FROM unnest('{consumer,job,webhook}'::text[]) AS k (kind) CROSS JOIN LATERAL (
      SELECT * FROM "millrace"."reader_states" r
        WHERE r.stream_id = p_stream_id AND r.kind = k.kind AND r.tenant = '' AND coalesce(r.holds_from, 0) > 0 ORDER BY r.name) r
  LOOP
    v_freed := v_freed || "millrace"."release_hold"(v_hold, v_age_ms, 0);
  END LOOP;
  FOR v_hold IN
    (SELECT * FROM "millrace"."reader_states" r
      WHERE r.stream_id = p_stream_id AND r.holds_from IS NOT NULL AND r.held_bytes > v_after AND r.tenant || '' <> '' ORDER BY r.held_bytes)
    UNION ALL
    (SELECT * FROM "millrace"."reader_states" r
      WHERE r.stream_id = p_stream_id AND r.holds_from IS NOT NULL AND r.held_bytes <= v_after AND r.tenant || '' <> '' ORDER BY r.held_bytes)
  LOOP
    IF v_unchanged >= 10 AND NOT v_is_late AND v_hold.held_bytes <> v_checked THEN
      UPDATE "millrace"."held_ranges" h
        SET checked_bytes = v_checked, round_began_at = CASE WHEN v_checked <= v_after THEN now() ELSE h.round_began_at END
        WHERE h.stream_id = p_stream_id;
      EXIT;
    END IF;
    -- each step of retention stores all the gaps, so there mustn't be too many
    v_own := "millrace"."release_hold"(v_hold, v_age_ms, 10000 - cardinality(v_freed));
    v_freed := v_freed || v_own;
    v_unchanged := v_unchanged + (v_own = '{}')::integer;
    v_checked := v_hold.held_bytes;
  END LOOP;
  UPDATE "millrace"."held_ranges" h SET round_began_at = now() WHERE v_is_late AND h.stream_id = p_stream_id;
  RETURN coalesce((SELECT range_agg(f) FROM unnest(v_freed) AS f), '{}');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/note_holds.sql
-- Returns those of some expired events that retention has to keep, and notes for whom. It reads the events and the readers' places
-- in one snapshot, so release_holds notices every later change. The caller has the stream's retention lock, so the order of the rows
-- doesn't matter.
--
-- @param p_bytes the average size of these events
CREATE OR REPLACE FUNCTION "millrace"."note_holds"(p_stream_id integer, p_offsets bigint[], p_tenants text[], p_bytes bigint)
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_nestloop = on AS $$
DECLARE
  v_age_ms CONSTANT bigint := (SELECT s.retain_age_ms FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  v_held bigint[];
BEGIN
  WITH holders AS MATERIALIZED (
    SELECT o.o_kind, o.o_tenant, o.o_name, k.o_offsets, h.o_terms, h.o_place, cardinality(k.o_offsets)::bigint
          - coalesce(width_bucket(r.holds_through, k.o_offsets) - width_bucket(r.holds_from - 1, k.o_offsets), 0) AS added,
        -- holders with the same size share a turn in release_holds, so a few bytes keep them apart
        CASE WHEN r.holds_from IS NULL THEN hashtext(o.o_name) & 255 ELSE 0 END AS spread
      FROM "millrace"."owed_events"(p_stream_id, p_offsets, p_tenants, true) o
      CROSS JOIN LATERAL "millrace"."hold_of"(p_stream_id, o.o_kind, o.o_tenant, o.o_name) h
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."reader_states" r
          WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_stream_id, o.o_kind, o.o_tenant, o.o_name) OFFSET 0) r ON true
      CROSS JOIN LATERAL (
        SELECT CASE WHEN r.hold_reported_at IS NULL OR "millrace"."hold_kind"(p_stream_id, o.o_kind, o.o_tenant, o.o_name) = 'endless'
          THEN o.o_offsets ELSE ARRAY(
            SELECT e."offset" FROM unnest(o.o_offsets) AS e ("offset") WHERE "millrace"."hold_ends_at"(v_age_ms, (
              SELECT t.published_at FROM "millrace"."events" t WHERE t.stream_id = p_stream_id AND t."offset" = e."offset"), r.hold_reported_at) > now())
          END AS o_offsets OFFSET 0) k
      WHERE h.o_terms IS NOT NULL
  ), noted AS (
    INSERT INTO "millrace"."reader_states" AS r (
        stream_id, kind, tenant, name, holds_from, holds_through, hold_terms, hold_place, held_events, held_bytes)
      SELECT p_stream_id, h.o_kind, h.o_tenant, h.o_name, h.o_offsets[1], h.o_offsets[cardinality(h.o_offsets)], h.o_terms, h.o_place,
          h.added, h.added * p_bytes + h.spread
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
-- From drizzle/functions/readers/expire_events.sql
-- One step of a stream's retention: of the next p_limit events after p_after and up to p_through, it deletes those that nobody
-- holds (U2). Pass 0 as p_after first, and then o_next until that is null. If another call is at the stream, this one does nothing.
-- If a transaction has locked the stream's row, both results are null.
--
-- `held_ranges` says where all events that are left are held. They aren't read again until one of their holders changes, so a round
-- doesn't cost more with their number (D4).
CREATE OR REPLACE FUNCTION "millrace"."expire_events"(
  p_stream text,
  p_after bigint,
  p_through bigint,
  p_limit integer,
  OUT o_deleted integer,
  OUT o_next bigint
)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_stream record;
  v_known int8multirange;
  v_checked int8multirange;
  v_due int8multirange;
  v_range int8range;
  v_page record;
  v_held bigint[] := '{}';
  v_free record;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."expire_events"');
  o_deleted := 0;
  SELECT s.id, s.starts_after INTO v_stream FROM "millrace"."streams" s WHERE s.name = p_stream;
  IF NOT FOUND OR NOT pg_try_advisory_xact_lock("millrace"."key_lock"(0, E'\nretention ' || p_stream)) THEN
    RETURN;
  END IF;
  v_known := coalesce((SELECT h.offsets FROM "millrace"."held_ranges" h WHERE h.stream_id = v_stream.id FOR UPDATE), '{}');
  v_checked := v_known;
  IF p_after = 0 THEN
    v_checked := v_checked - "millrace"."release_holds"(v_stream.id);
  END IF;
  v_due := int8multirange(int8range(p_after + 1, p_through + 1)) - v_checked;
  IF NOT isempty(v_due) THEN
    v_range := range_merge(v_due);
    SELECT count(*), max(e."offset") AS last, avg(e.bytes)::bigint AS bytes,
        array_agg(e."offset") AS offsets, array_agg(e.tenant) AS tenants
      INTO v_page
      FROM (
        SELECT e.* FROM unnest(v_due) AS r CROSS JOIN LATERAL (
          SELECT e."offset", e.tenant, 100 + pg_column_size(e.data) + coalesce(pg_column_size(e.headers), 0) AS bytes
            FROM "millrace"."events" e
            WHERE e.stream_id = v_stream.id AND e."offset" >= greatest(lower(r), v_stream.starts_after + 1) AND e."offset" < upper(r)
            ORDER BY e."offset" LIMIT p_limit) e
          LIMIT p_limit) e;
    IF v_page.count = p_limit THEN
      v_range := int8range(lower(v_range), v_page.last + 1);
    END IF;
    IF v_page.offsets IS NOT NULL THEN
      v_held := "millrace"."note_holds"(v_stream.id, v_page.offsets, v_page.tenants, v_page.bytes);
      SELECT array_agg(e."offset") AS offsets, array_agg(e.tenant) AS tenants INTO v_free FROM (
        SELECT e."offset", e.tenant FROM "millrace"."events" e
          WHERE e.stream_id = v_stream.id AND e."offset" = ANY (ARRAY(SELECT unnest(v_page.offsets) EXCEPT SELECT unnest(v_held)))
          ORDER BY e."offset" FOR UPDATE SKIP LOCKED) e;
      -- delete_events would wait for the stream's row. A later round deletes them instead
      PERFORM FROM "millrace"."streams" s WHERE s.id = v_stream.id AND v_free.offsets IS NOT NULL FOR NO KEY UPDATE SKIP LOCKED;
      IF FOUND THEN
        o_deleted := "millrace"."delete_events"(v_stream.id, v_free.offsets, v_free.tenants);
      ELSIF v_free.offsets IS NOT NULL THEN
        o_deleted := NULL;
      END IF;
    END IF;
    IF o_deleted + cardinality(v_held) = v_page.count THEN
      v_checked := v_checked + int8multirange(v_range);
    END IF;
    o_next := CASE WHEN o_deleted IS NOT NULL AND upper(v_range) < upper(v_due) THEN upper(v_range) - 1 END;
  END IF;
  IF NOT EXISTS (SELECT FROM "millrace"."reader_states" r WHERE r.stream_id = v_stream.id AND r.holds_from IS NOT NULL) THEN
    DELETE FROM "millrace"."held_ranges" h WHERE h.stream_id = v_stream.id;
  ELSIF v_checked <> v_known THEN
    INSERT INTO "millrace"."held_ranges" (stream_id, offsets) VALUES (v_stream.id, v_checked)
      ON CONFLICT (stream_id) DO UPDATE SET offsets = excluded.offsets;
  END IF;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."expire_events"(text, bigint, bigint, integer) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/runs/expired_runs.sql
-- Returns up to p_limit runs of a job that have ended longer ago than p_retain_ms; null: 7 days, or 30 if they have failed.
CREATE OR REPLACE FUNCTION "millrace"."expired_runs"(p_queue_id integer, p_retain_ms bigint, p_limit integer) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_now CONSTANT timestamptz := clock_timestamp();
BEGIN
  RETURN ARRAY(
    SELECT r.id FROM (VALUES ('succeeded', 604800000), ('failed', 2592000000), ('cancelled', 604800000)) AS u (state, default_ms)
      CROSS JOIN LATERAL (
        SELECT r.id FROM "millrace"."runs" r WHERE r.queue_id = p_queue_id AND r.state = u.state
            AND r.ended_at <= v_now - coalesce(p_retain_ms, u.default_ms) * interval '1 ms'
          ORDER BY r.ended_at LIMIT p_limit) r
      LIMIT p_limit);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/idle_readers.sql
-- Lists the readers that have unread events and don't read: webhooks that are paused, disabled or suspended, and the operator's
-- consumers. Each is stalled from o_stalled_at on, unless it changes: after two days, or half of the stream's retention if that is
-- less. Among ten times p_scan webhooks, it checks up to p_scan that are idle, the lowest offsets first.
--
-- Only a few are ever shown. So unless it is for alerts, it stops after 60 that are stalled, and after 60 webhooks that were stopped
-- lately and will miss events.
--
-- @param p_stream_id null: all streams
-- @param p_unreported for alerts: without the webhooks of tenants and those that were reported at their offset, and with consumers
--   that have saved lately
CREATE OR REPLACE FUNCTION "millrace"."idle_readers"(p_stream_id integer, p_scan integer, p_unreported boolean)
RETURNS TABLE (o_stream_id integer, o_kind text, o_tenant text, o_name text, o_offset bigint, o_since timestamptz, o_stalled_at timestamptz)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  v_low CONSTANT integer := coalesce(p_stream_id, 0);
  v_high CONSTANT integer := coalesce(p_stream_id, 2147483647);
  -- a stream's index is in another order than the table
  v_reads_all CONSTANT boolean := NOT p_unreported AND (p_stream_id IS NULL OR EXISTS (
    SELECT FROM "millrace"."webhooks" w WHERE w.stream_id = p_stream_id ORDER BY w.stream_id, w.id OFFSET 1000));
  v_streams CONSTANT jsonb := (
    SELECT jsonb_object_agg(s.id, jsonb_build_object('allowedMs', least(s.retain_age_ms / 2, 2 * 86400000),
        'deletes', NOT s.keep_unread AND coalesce(s.retain_age_ms, s.retain_count) IS NOT NULL, 'drops', s.drops_unread))
      FROM "millrace"."streams" s WHERE s.id BETWEEN v_low AND v_high);
  v_stalled integer := 0;
  v_recent integer := 0;
  v_reader record;
BEGIN
  FOR v_reader IN
    SELECT r.*, s.allowed, r.updated_at + s.allowed > now() AS is_recent FROM (
        (SELECT o.stream_id, 'consumer'::text AS kind, o.tenant, o.consumer AS name, o."offset", o.updated_at, false AS has_retry,
            false AS is_disabled
          FROM "millrace"."streams" s CROSS JOIN LATERAL (
            SELECT * FROM "millrace"."offsets" o WHERE o.stream_id = s.id AND o.tenant = '' ORDER BY o.consumer) o
          WHERE s.id BETWEEN v_low AND v_high LIMIT p_scan / 10)
        UNION ALL
        SELECT w.stream_id, 'webhook', coalesce(w.tenant, ''), w.id, w."offset", w.updated_at, w.due_at IS NOT NULL, w.state = 'disabled' FROM (
            SELECT * FROM "millrace"."webhooks" w WHERE v_reads_all
            UNION ALL
            (SELECT * FROM "millrace"."webhooks" w WHERE NOT v_reads_all AND NOT p_unreported AND w.stream_id = p_stream_id ORDER BY w.stream_id, w.id)
            UNION ALL
            (SELECT * FROM "millrace"."webhooks" w WHERE p_unreported AND w.tenant IS NULL
              ORDER BY w.stream_id, "millrace"."format_key"(w.stream_id, w.format), w.tenant)
            LIMIT 10 * p_scan) w
          WHERE "millrace"."is_stopped"(w) AND w.stream_id BETWEEN v_low AND v_high) r
      CROSS JOIN LATERAL (
        SELECT (v_streams -> r.stream_id::text -> 'allowedMs')::double precision * interval '1 millisecond' AS allowed,
          (v_streams -> r.stream_id::text -> 'deletes')::boolean AND (r.is_disabled OR (v_streams -> r.stream_id::text -> 'drops')::boolean) AS deletes) s
      WHERE CASE WHEN p_unreported THEN r."offset" IS DISTINCT FROM (
          SELECT n.stall_reported_offset FROM "millrace"."reader_states" n
            WHERE (n.stream_id, n.kind, n.tenant, n.name) = (r.stream_id, r.kind, r.tenant, r.name))
        ELSE r.updated_at + s.allowed <= now() OR r.kind = 'webhook' AND s.deletes END
      ORDER BY r.kind, r."offset" LIMIT p_scan
  LOOP
    CONTINUE WHEN NOT p_unreported AND CASE WHEN v_reader.is_recent THEN v_recent ELSE v_stalled END >= 60;
    -- many customers have left, which is quicker to find out
    CONTINUE WHEN v_reader.tenant <> '' AND NOT v_reader.has_retry
      AND (SELECT f.o_first FROM "millrace"."first_event"(v_reader.stream_id, v_reader.tenant, v_reader."offset") f) IS NULL;
    SELECT v_reader.stream_id, v_reader.kind, v_reader.tenant, v_reader.name, v_reader."offset", u.o_since,
        greatest(u.o_since, v_reader.updated_at) + v_reader.allowed
      INTO o_stream_id, o_kind, o_tenant, o_name, o_offset, o_since, o_stalled_at
      FROM "millrace"."unread_events"(v_reader.stream_id, v_reader.kind, v_reader.tenant, v_reader.name, 1) u;
    CONTINUE WHEN o_since IS NULL;
    v_stalled := v_stalled + (o_stalled_at <= now())::integer;
    v_recent := v_recent + v_reader.is_recent::integer;
    RETURN NEXT;
  END LOOP;
END
$$;
