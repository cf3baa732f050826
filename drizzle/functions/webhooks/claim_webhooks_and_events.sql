-- Leases webhooks that have work and that nobody else holds, and returns everything needed to deliver to them.
--
-- It looks at the webhooks of p_stream_ids (of all streams if p_all), at the changed webhooks in p_ids, and always
-- at due retries and at what dead workers left. A webhook without a tenant has work if its stream has events after
-- its offset. A tenant's webhook has work if its tenant has such events. Checking that for a hundred thousand
-- webhooks at each wake would take too long, so the caller passes p_routed: for each of p_stream_ids, the offset up
-- to which it has handed out all events. Then only tenants with later events are checked.
--
-- Without a position (null or negative), it goes on from `routed_streams.through`, and reads the backlog for all earlier work.
-- So does every claim for all streams. Claims fill the backlog some way behind their position, where most webhooks are done and
-- need no row. No webhook pulls a position back: earlier work that has no room goes into the backlog. So do the events for
-- over 1,024 webhooks without a tenant, and in a claim for all streams, those of all but 32. New events get half of the room
-- if they need it, and retries and the backlog get the rest.
--
-- The correctness depends on the order: first read the horizon, below which every publish is committed or rolled
-- back, then take a newer snapshot to read the events. So no event up to the horizon is missed, and later events
-- are left to the next call. The caller passes o_routed, an array of streams and offsets, to that call. It stays
-- below any new event that did not fit into p_tenant_limit. That is the limit for tenants' webhooks, where each counts 3,
-- or 4 if it has several events. p_limit is the maximum number of all others.
--
-- It leaves out webhooks with a format that p_key_ids doesn't list (W11), and says nothing about them: see known_formats.
-- If p_key_ids lists 'short lease', its leases have a grace period: see grant_grace.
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
--
-- A webhook is only leased if its row is unchanged when it is locked: another worker may have held it since the
-- snapshot, and using the older state would break the order of its events (W3).
--
-- Postgres sets up every node and aggregate of a statement for each call, and for a few events that is most of its cost.
-- So the usual statements are flat, loops collect their rows, and what only some claims need has a statement of its own.
CREATE OR REPLACE FUNCTION "millrace"."claim_webhooks_and_events"(
  p_all boolean,
  p_stream_ids integer[],
  p_routed bigint[],
  p_ids text[],
  p_token uuid,
  p_lease_ms integer,
  p_limit integer,
  p_tenant_limit integer,
  p_environment text,
  p_key_ids text[],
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
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  v_check_after CONSTANT interval := interval '36 hours';
  -- how many offsets the backlog stays behind a position, and how many it moves at a time
  v_lag CONSTANT bigint := 2048;
  -- If more webhooks have new events, each claim would sort them all.
  v_crowd CONSTANT integer := 1024;
  v_formats text[] := "millrace"."known_formats"(p_key_ids);
  v_asked integer[] := p_stream_ids;
  v_stream integer;
  v_found record;
  v_horizon record;
  v_routed record;
  v_webhook record;
  -- the streams with tenants' webhooks
  v_streams integer[];
  v_from bigint[];
  v_horizons bigint[];
  -- for each of v_streams, the offset up to which events are handed out now
  v_ends bigint[];
  v_place integer;
  -- those of v_streams for which the caller has no position
  v_unknown integer[];
  -- the streams whose new events go through the backlog
  v_crowded integer[];
  -- the streams with webhooks without a tenant that had no room
  v_unfinished integer[] := '{}';
  v_reads_backlog boolean := p_all;
  v_has_retries boolean;
  v_routes_more boolean := false;
  v_shared record;
  v_stored record;
  v_unrouted record;
  v_filled record;
  v_waiting record;
  -- the webhooks that may have work, and how many of them have new events
  v_wanted text[];
  v_new_shared integer := 0;
  v_new_tenants integer := 0;
  -- the room that is kept for those of tenants
  v_reserve integer;
  v_is_new boolean;
  -- what waiting_webhooks has returned
  v_waited text[];
  v_stale text[];
  v_other_horizons jsonb;
  -- what goes into the backlog
  v_deferred text[];
  v_deferred_lines text[];
  v_active json[];
  v_page_horizon bigint;
  v_head bigint;
  v_start bigint;
  v_has_room boolean;
  v_is_locked boolean;
  v_shared_room integer := p_limit;
  v_tenant_room integer := p_tenant_limit;
  -- what is leased
  v_rows tid[];
  v_ids text[];
  v_offsets bigint[];
  v_heads bigint[];
  -- the pages to read
  v_pages integer := 0;
  v_page_streams integer[];
  v_page_tenants text[];
  v_page_starts bigint[];
  v_page_horizons bigint[];
  v_through json[];
  v_busy json[];
  v_elsewhere text[];
  v_unreadable text[];
  -- the free webhooks with work that did not fit, or were missed
  v_left text[];
  -- another worker or a change was faster
  v_missed boolean := false;
  -- claims of which a lease may have ended
  v_ended uuid[];
  -- their webhooks that were locked, and may not be taken before they have had a grace period
  v_spared text[] := '{}';
  v_reviewed boolean := true;
  v_lease_until timestamptz;
BEGIN
  SELECT i.id::text, i.environment, "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment),
      ARRAY(SELECT l.token FROM "millrace"."webhook_leases" l WHERE l.ends_at <= now()),
      (SELECT true FROM "millrace"."webhooks" d
        WHERE "millrace"."format_key"(d.stream_id, d.format) = ANY (v_formats) AND d.state = 'active' AND d.due_at <= now() LIMIT 1)
    INTO o_installation_id, o_environment, o_ours, v_ended, v_has_retries FROM "millrace"."installation" i;
  o_unreadable := '[]';
  o_busy := '[]';
  o_elsewhere := '[]';
  o_routed := '[]';
  o_active := '[]';
  o_more := false;
  o_held := false;
  IF NOT o_ours THEN
    RETURN;
  END IF;
  IF v_ended <> '{}' THEN
    v_spared := "millrace"."grant_grace"(v_ended);
  END IF;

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
  FOREACH v_stream IN ARRAY v_asked LOOP
    -- not EXISTS, because Postgres would then read all of them
    SELECT (SELECT w.id FROM "millrace"."webhooks" w WHERE w.stream_id = v_stream AND w.tenant IS NOT NULL
          ORDER BY w.tenant LIMIT 1) IS NOT NULL AS has_tenants,
        (SELECT true FROM "millrace"."webhooks" w WHERE w.stream_id = v_stream AND w.tenant IS NULL
          ORDER BY "millrace"."format_key"(w.stream_id, w.format) LIMIT 1) AS has_shared,
        l.horizon, ARRAY(SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = v_stream AND e."offset" > l.horizon ORDER BY e."offset" LIMIT 64) AS since
      INTO v_found FROM (
        -- only for the first stream, because it reads all leases
        SELECT max(l.horizon) AS horizon FROM "millrace"."webhook_leases" l WHERE l.stream_id = v_stream AND v_stream = v_asked[1]) l;
    IF v_found.has_shared THEN
      SELECT count(*), coalesce(array_agg(w.id) FILTER (WHERE w."offset" < (
          SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_stream ORDER BY e."offset" DESC LIMIT 1)
            AND (w.lease_until > now() AND left(w.lease_token::text, 18) = left(p_token::text, 18)) IS NOT TRUE), '{}') AS ids
        INTO v_shared FROM (
          SELECT w.* FROM unnest(v_formats) AS k (format)
            CROSS JOIN LATERAL (
              SELECT w.id, w."offset", w.lease_until, w.lease_token FROM "millrace"."webhooks" w
                WHERE w.stream_id = v_stream AND "millrace"."format_key"(w.stream_id, w.format) = k.format AND w.tenant IS NULL
                  AND w.state = 'active' AND NOT w.suspended ORDER BY w.tenant) w
            WHERE k.format = '' OR k.format ^@ (v_stream::text || ' ') LIMIT v_crowd + 1) w;
      IF v_shared.count > v_crowd OR v_new_shared + cardinality(v_shared.ids) > v_crowd THEN
        v_crowded := v_crowded || v_stream;
      ELSIF v_shared.count > 0 THEN
        v_wanted := v_wanted || v_shared.ids;
        v_new_shared := cardinality(v_wanted);
        v_active := v_active || json_build_array(v_stream, v_shared.count);
      END IF;
    ELSIF NOT v_found.has_tenants THEN
      v_active := v_active || json_build_array(v_stream, 0);
    END IF;
    CONTINUE WHEN NOT v_found.has_tenants;
    v_start := coalesce(p_routed[array_position(p_stream_ids, v_stream)], -1);
    IF v_start < 0 THEN
      v_unknown := v_unknown || v_stream;
    END IF;
    IF v_start < 0 OR p_all THEN
      SELECT * INTO v_stored FROM "millrace"."routed_streams" r WHERE r.stream_id = v_stream;
      v_start := greatest(v_start, v_stored.through, 0);
      v_reads_backlog := true;
      -- during a check, the backlog may be incomplete
      o_more := o_more OR (v_stored.checked_id IS NOT NULL AND NOT p_all);
    END IF;
    v_streams := v_streams || v_stream;
    v_from := v_from || v_start;
    -- If the events since an earlier claim's horizon leave no offset out, no publish is open below the last of them. That
    -- saves reading all locks of the server. p_routed would not do instead, because it is only the caller's word.
    v_head := v_found.horizon + cardinality(v_found.since);
    IF v_found.since[cardinality(v_found.since)] = v_head AND cardinality(v_found.since) < 64 THEN
      v_horizons := v_horizons || v_head;
      CONTINUE;
    END IF;
    v_horizon := "millrace"."horizon"(v_stream);
    v_horizons := v_horizons || v_horizon.o_horizon;
    IF v_horizon.o_horizon < v_horizon.o_last THEN
      o_held := o_held OR EXISTS (SELECT FROM "millrace"."events" e WHERE e.stream_id = v_stream AND e."offset" > v_horizon.o_horizon);
    END IF;
  END LOOP;

  -- From here on, the snapshots are newer than the horizons.
  IF v_streams IS NOT NULL THEN
    v_routed := "millrace"."route_to_webhooks"(v_streams, v_from, v_horizons, (p_tenant_limit + 2) / 3, p_token, v_formats);
    v_wanted := v_wanted || v_routed.o_webhook_ids;
    v_new_tenants := cardinality(v_routed.o_webhook_ids);
    v_elsewhere := v_routed.o_elsewhere;
    v_ends := v_routed.o_through;
    v_routes_more := v_routed.o_more;
  END IF;
  IF v_crowded <> '{}' THEN
    SET LOCAL synchronous_commit = off;
    v_filled := "millrace"."fill_backlog_2"(v_crowded, v_check_after, '{}');
    o_more := o_more OR v_filled.o_more;
    o_held := o_held OR v_filled.o_held;
    v_reads_backlog := true;
  END IF;
  v_reserve := least(4 * v_new_tenants, greatest(p_tenant_limit / 2, 3));
  IF v_reads_backlog OR v_has_retries THEN
    -- Room for one webhook can't be halved, so chance decides. Otherwise, a new event that nobody can take would keep it for ever.
    v_waiting := "millrace"."waiting_webhooks"(v_formats, p_key_ids, v_reads_backlog,
      greatest(p_limit - least(v_new_shared, (p_limit + 1) / 2), least(p_limit, random()::integer)),
      greatest(p_tenant_limit - v_reserve, least(p_tenant_limit, random()::integer)),
      NULL, NULL, coalesce(jsonb_object(v_streams::text[], v_horizons::text[]), '{}'));
    v_waited := v_waiting.o_ids;
    v_wanted := v_wanted || v_waited || v_waiting.o_busy;
    v_stale := v_waiting.o_stale;
    v_unreadable := v_waiting.o_unreadable;
    v_other_horizons := v_waiting.p_horizons;
    v_missed := v_waiting.o_held;
    -- repeating a claim for some streams would not read the backlog again
    o_more := o_more OR v_waiting.o_more OR (v_missed AND v_reads_backlog AND NOT p_all);
  END IF;
  IF v_ended <> '{}' THEN
    v_wanted := v_wanted || ARRAY(
      SELECT w.id FROM "millrace"."webhook_leases" l
        CROSS JOIN LATERAL unnest(l.webhook_ids) AS i (id)
        JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = i.id OFFSET 0) w
          ON w.lease_token = l.token AND w.lease_until <= now()
        WHERE l.token = ANY (v_ended));
  END IF;

  FOR v_webhook IN
    SELECT w.ctid AS row, w.id, w.stream_id, w.tenant, w.format, w."offset", w.lease_token, w.lease_until > now() AS busy,
        w.id = ANY (v_waited) AS has_waited, array_position(v_streams, w.stream_id) AS place,
        w.due_at <= now() AS due, w.saturated AND w.due_at IS NOT NULL AS is_full, w.due_at, w.seen_through,
        -- the first new events of its tenant, which are usually all
        ARRAY(SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = w.stream_id AND e.tenant = ANY (ARRAY[w.tenant]) AND e."offset" > w."offset"
          ORDER BY e.tenant, e."offset" LIMIT 8) AS news,
        CASE WHEN w.tenant IS NULL THEN (
          SELECT e."offset" FROM "millrace"."events" e
            WHERE e.stream_id = w.stream_id AND e."offset" > w."offset" ORDER BY e."offset" DESC LIMIT 1) END AS head,
        -- earlier releases don't list 'credentials', and would send requests without them
        (w.credentials_origin IS NULL OR p_key_ids @> array_remove(ARRAY['credentials',
          substring(w.sealed_auth, '^v1[.]([^.]+)'), substring(w.sealed_headers, '^v1[.]([^.]+)')], NULL))
          -- nor do they list 'large filters', and would send every event
          AND ('large filters' = ANY (p_key_ids) OR "millrace"."is_large_filter"(w.filter) IS NOT TRUE) AND (
            -- not EXISTS, for which Postgres would read the secrets of all webhooks
            SELECT k.id FROM "millrace"."webhook_secrets" k
              WHERE k.webhook_id = w.id AND (k.expires_at IS NULL OR k.expires_at > now())
                AND k.sealed ^@ 'v1.' AND split_part(k.sealed, '.', 2) <> ALL (p_key_ids) LIMIT 1) IS NULL AS readable
      FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_wanted || p_ids)
        AND w.state = 'active' AND NOT w.suspended AND (w.expires_at IS NULL OR w.expires_at > now())
        AND "millrace"."format_key"(w.stream_id, w.format) = ANY (v_formats)
      -- tenants' webhooks in the order of their first new events, so that o_routed moves on
      ORDER BY has_waited DESC, place, news, w.lease_version, w.id
  LOOP
    v_head := coalesce(v_webhook.head, v_webhook.news[cardinality(v_webhook.news)]);
    IF cardinality(v_webhook.news) = 8 AND (v_webhook.busy OR v_tenant_room > 0) THEN
      v_head := greatest(v_head, ("millrace"."events_after"(v_webhook.stream_id, v_webhook.tenant, v_head)).o_last);
    END IF;
    v_place := v_webhook.place;
    v_page_horizon := v_horizons[v_place];
    IF v_place IS NULL THEN
      v_page_horizon := v_other_horizons ->> v_webhook.stream_id::text;
    END IF;
    IF v_webhook.busy THEN
      CONTINUE WHEN v_head IS NULL;
      IF v_webhook.tenant IS NOT NULL THEN
        v_busy := v_busy || json_build_array(v_webhook.id, v_head);
      -- Its worker may give it back, and die before it looks for new events. Tokens of one worker begin alike.
      ELSIF left(v_webhook.lease_token::text, 18) <> left(p_token::text, 18) THEN
        v_elsewhere := v_elsewhere || v_webhook.id;
      END IF;
      v_start := (p_positions ->> v_webhook.id)::bigint;
    -- a new event of a full webhook is work too, if its try would be sooner than the next one: see lend_from_stream
    ELSIF v_webhook.due IS NOT TRUE AND (v_head IS NULL
        OR (v_webhook.is_full AND (v_head > v_webhook.seen_through AND v_webhook.due_at > now() + interval '1 second') IS NOT TRUE)) THEN
      CONTINUE;
    ELSIF v_webhook.readable IS NOT TRUE THEN
      v_unreadable := v_unreadable || v_webhook.id;
      CONTINUE;
    ELSE
      v_is_locked := false;
      v_is_new := v_webhook.news[1] > v_from[v_place];
      -- If others are just claiming or changing a webhook, the next one takes its place. Otherwise, workers that claim at the
      -- same time would all want the same ones.
      v_has_room := CASE WHEN v_webhook.tenant IS NULL THEN v_shared_room
        WHEN v_is_new OR v_webhook.has_waited THEN v_tenant_room ELSE v_tenant_room - v_reserve END > 0;
      IF v_has_room AND v_webhook.id <> ALL (v_spared) THEN
        -- a row that has changed since has another ctid
        SELECT w.ctid = v_webhook.row INTO v_is_locked FROM "millrace"."webhooks" w WHERE w.ctid = v_webhook.row FOR UPDATE SKIP LOCKED;
      END IF;
      IF v_is_locked IS NOT TRUE THEN
        v_missed := v_missed OR v_has_room;
        v_left := v_left || v_webhook.id;
        -- a webhook that stays locked must not hold the position back for long
        IF v_is_new AND v_new_tenants <= v_crowd AND NOT (v_has_room AND v_ends[v_place] - v_webhook.news[1] > v_lag) THEN
          v_ends[v_place] := least(v_ends[v_place], v_webhook.news[1] - 1);
        ELSIF v_head IS NOT NULL AND NOT (v_has_room AND v_webhook.tenant IS NULL) THEN
          v_deferred := v_deferred || v_webhook.id;
          v_deferred_lines := v_deferred_lines || "millrace"."backlog_line"("millrace"."format_key"(v_webhook.stream_id, v_webhook.format), v_webhook.tenant);
          o_more := o_more OR NOT (v_has_room AND p_all);
          CONTINUE WHEN v_webhook.tenant IS NOT NULL;
          v_unfinished := v_unfinished || v_webhook.stream_id;
        END IF;
        CONTINUE;
      ELSIF v_webhook.tenant IS NULL THEN
        v_shared_room := v_shared_room - 1;
      ELSE
        v_tenant_room := v_tenant_room - CASE WHEN cardinality(v_webhook.news) > 1 THEN 4 ELSE 3 END;
      END IF;
      -- above the horizon, an earlier event may still be uncommitted
      v_start := CASE WHEN v_webhook.news[1] > 0 AND v_page_horizon > 0
        THEN greatest(v_webhook."offset", least(v_webhook.news[1] - 1, v_page_horizon)) END;
      v_rows := v_rows || v_webhook.row;
      v_ids := v_ids || v_webhook.id;
      v_offsets := v_offsets || v_start;
      v_heads := v_heads || v_head;
    END IF;
    -- The webhooks of a tenant that are equally far come one after the other, and share a page.
    IF v_start < v_head AND v_page_horizon IS NOT NULL AND v_webhook.tenant IS NOT NULL AND NOT v_webhook.is_full AND p_page_events > 0
        AND (v_start = v_page_starts[v_pages] AND v_webhook.tenant = v_page_tenants[v_pages]
          AND v_webhook.stream_id = v_page_streams[v_pages]) IS NOT TRUE THEN
      v_pages := v_pages + 1;
      v_page_streams := v_page_streams || v_webhook.stream_id;
      v_page_tenants := v_page_tenants || v_webhook.tenant;
      v_page_starts := v_page_starts || v_start;
      v_page_horizons := v_page_horizons || v_page_horizon;
    END IF;
  END LOOP;

  IF v_pages > 0 THEN
    o_pages := "millrace"."tenant_pages"(
      v_page_streams, v_page_tenants, v_page_starts, array_fill(p_page_events, ARRAY[v_pages]), v_page_horizons, p_page_bytes);
  END IF;
  IF v_busy IS NOT NULL THEN
    o_busy := to_json(v_busy);
  END IF;
  IF v_active IS NOT NULL AND NOT p_all THEN
    o_active := to_json(v_active);
  END IF;
  IF v_unreadable <> '{}' THEN
    o_unreadable := to_json(ARRAY(SELECT DISTINCT u.id FROM unnest(v_unreadable) AS u (id) ORDER BY u.id LIMIT 20));
  END IF;
  IF v_missed THEN
    -- A transaction that locks one of these and rolls back wakes nobody. It may lock them for a long time.
    o_held := true;
    v_routes_more := v_routes_more AND (v_ids IS NOT NULL OR v_ends <> v_from);
    v_elsewhere := v_elsewhere || ARRAY(SELECT l.id FROM unnest(v_left) AS l (id) WHERE l.id = ANY (p_ids));
  END IF;
  IF v_elsewhere <> '{}' THEN
    o_elsewhere := (SELECT json_agg(DISTINCT e.id) FROM unnest(v_elsewhere) AS e (id));
  END IF;
  IF v_ids IS NOT NULL THEN
    v_lease_until := clock_timestamp() + p_lease_ms * interval '1 millisecond';
    SET LOCAL synchronous_commit = off;
    PERFORM "millrace"."lease_webhooks"(v_rows, p_token, v_lease_until);
    -- No horizon above an event that exists: if somebody sets the sequence back, the offsets after the last one are taken again.
    v_head := v_heads[cardinality(v_heads)];
    INSERT INTO "millrace"."webhook_leases" (token, webhook_ids, held, ends_at, stream_id, horizon, graced_ids)
      VALUES (p_token, v_ids, cardinality(v_ids), v_lease_until, v_streams[1], CASE WHEN v_head > 0 THEN least(v_horizons[1], v_head) END,
        CASE WHEN 'short lease' = ANY (p_key_ids) THEN '{}'::text[] END);
    o_webhooks := coalesce(
      CASE WHEN cardinality(v_ids) <= 10 AND 'webhook rows' = ANY (p_key_ids) THEN "millrace"."describe_few_webhooks"(v_ids, v_offsets, v_heads) END,
      "millrace"."describe_webhooks"(v_ids, v_offsets, v_heads));
  END IF;

  IF p_ids <> '{}' THEN
    -- each change has added a row
    v_stale := v_stale || ARRAY(
      SELECT b.webhook_id FROM (SELECT * FROM "millrace"."backlog" b WHERE b.webhook_id = ANY (p_ids) OFFSET 0) b WHERE b.format = ANY (v_formats)
      EXCEPT SELECT unnest(v_left));
  END IF;
  IF v_stale || v_deferred <> '{}' THEN
    SET LOCAL synchronous_commit = off;
    PERFORM "millrace"."move_in_backlog"(v_stale), "millrace"."add_to_backlog"(v_deferred, v_deferred_lines);
  END IF;
  FOR n IN 1 .. coalesce(cardinality(v_streams), 0) LOOP
    v_through := v_through || json_build_array(v_streams[n], v_ends[n]);
    CONTINUE WHEN NOT p_all AND v_ends[n] / v_lag = v_from[n] / v_lag;
    -- the next poll should find the stream quiet
    v_head := CASE WHEN p_all AND v_streams[n] <> ALL (v_unfinished) AND v_streams[n] = ANY (v_unknown)
      THEN v_ends[n] WHEN v_ends[n] / v_lag > v_from[n] / v_lag THEN v_ends[n] - v_lag END;
    CONTINUE WHEN v_head IS NULL;
    SET LOCAL synchronous_commit = off;
    PERFORM "millrace"."advance_backlog"(v_streams[n], least(v_head, v_horizons[n]));
    -- It has read many events, and found little. If far more events are left than there are webhooks, a check is the shorter way.
    IF v_routes_more AND 6 * v_new_tenants < p_tenant_limit THEN
      PERFORM "millrace"."check_backlog"(ARRAY[r.stream_id], interval '0') FROM "millrace"."routed_streams" r
        WHERE r.stream_id = v_streams[n]
          AND (SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = r.stream_id AND e."offset" > r.through
            ORDER BY e."offset" OFFSET 10000 LIMIT 1) <= v_horizons[n]
          AND (SELECT true FROM "millrace"."webhooks" w WHERE w.stream_id = r.stream_id AND w.tenant IS NOT NULL
            ORDER BY w.tenant OFFSET greatest(v_horizons[n] - r.through, 0) / 10 LIMIT 1) IS NULL;
    END IF;
    -- a claim for all streams does the regular checks
    o_more := o_more OR (NOT p_all AND NOT EXISTS (
      SELECT FROM "millrace"."routed_streams" r WHERE r.stream_id = v_streams[n] AND r.checked_at >= now() - v_check_after));
  END LOOP;
  IF p_all THEN
    PERFORM "millrace"."advance_backlog"(s.id, ("millrace"."horizon"(s.id)).o_horizon)
      FROM unnest(v_asked) AS s (id) WHERE s.id <> ALL (v_streams || v_crowded || v_unfinished);
  END IF;
  o_more := o_more OR v_routes_more;
  o_routed := coalesce(to_json(v_through), '[]');
  IF v_ended <> '{}' THEN
    v_reviewed := "millrace"."review_leases"(v_ended, v_left);
  END IF;
  -- Look again after a second at webhooks that others were just claiming or changing.
  SELECT least(ceil(extract(epoch FROM least(min(l.ends_at), "millrace"."next_retry_at"(v_formats, now())) - clock_timestamp()) * 1000),
      CASE WHEN v_missed OR NOT v_reviewed THEN 1000 END)
    INTO o_next_due_in_ms FROM "millrace"."webhook_leases" l
    -- The caller claims again if it loses a lease. A look at the end of its own short one would cost most events a statement.
    WHERE l.ends_at > now() AND (l.token <> p_token OR l.graced_ids IS NULL);
END
$$;
