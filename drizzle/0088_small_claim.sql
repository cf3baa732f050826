-- Compatible with processes that know 0080_log_answers.
CREATE INDEX "webhook_leases_end" ON "millrace"."webhook_leases" USING btree ("ends_at") WHERE "millrace"."webhook_leases"."held" > 0;
--> statement-breakpoint
CREATE INDEX "webhook_leases_front" ON "millrace"."webhook_leases" USING btree ("ends_at") WHERE "millrace"."webhook_leases"."held" = 0;
--> statement-breakpoint
-- From drizzle/functions/webhooks/choose_webhooks.sql
-- The phase of claim_webhooks_and_events that decides about each webhook in p_wanted, and locks those to lease.
-- It changes no row. An empty list and false may be null in its results, because each assignment costs every event.
--
-- A free webhook with work that isn't taken must be found again, or its event would be lost. So either p_ends comes back below
-- that event, or the webhook is in o_deferred, or o_missed has the claim repeated.
--
-- A webhook is only leased if its row is unchanged when it is locked: another worker may have held it since the
-- snapshot, and using the older state would break the order of its events (W3).
--
-- - p_waited: those that waiting_webhooks has locked. They come first. p_spared count as locked by others: see grant_grace.
-- - p_streams, p_from, p_ends, p_horizons: the streams with tenants' webhooks, and for each the position before and after this
--   claim, and the horizon. p_other_horizons has those of other streams, by id.
-- - p_reserve: the part of p_tenant_room that only new events and p_waited may use
-- - p_is_crowd: too many webhooks have new events to hold a position back for them. p_lag: how far a locked one may hold it back.
-- - o_ids, o_rows, o_offsets, o_heads: the webhooks to lease, with the ctid, the offset to read after and the last event of each
-- - o_page_*: which events to read for them, as tenant_pages takes it. Returning the events would copy them several times.
-- - o_left: free webhooks with work that weren't taken. o_missed: one of them had room, but was locked or has changed.
-- - o_deferred, o_deferred_lines: those of o_left that have to go into the backlog. o_overflowed: one of them had no room.
-- - o_unfinished: the streams of the deferred webhooks that have no tenant
--
-- The other arguments and results are as in the claim.
--
-- It relies on its caller's planner settings, because setting them again would cost every event.
CREATE OR REPLACE FUNCTION "millrace"."choose_webhooks"(
  p_wanted text[],
  p_waited text[],
  p_spared text[],
  p_streams integer[],
  p_from bigint[],
  INOUT p_ends bigint[],
  p_horizons bigint[],
  p_other_horizons jsonb,
  p_shared_room integer,
  p_tenant_room integer,
  p_reserve integer,
  p_is_crowd boolean,
  p_lag bigint,
  p_token uuid,
  p_key_ids text[],
  p_formats text[],
  p_positions jsonb,
  OUT o_ids text[],
  OUT o_rows tid[],
  OUT o_offsets bigint[],
  OUT o_heads bigint[],
  OUT o_page_streams integer[],
  OUT o_page_tenants text[],
  OUT o_page_starts bigint[],
  OUT o_page_horizons bigint[],
  OUT o_busy json[],
  OUT o_elsewhere text[],
  OUT o_unreadable text[],
  OUT o_left text[],
  OUT o_missed boolean,
  OUT o_deferred text[],
  OUT o_deferred_lines text[],
  OUT o_overflowed boolean,
  OUT o_unfinished integer[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_webhook record;
  -- the offset of the webhook's last unread event; null: it has none
  v_head bigint;
  -- of the webhook's stream; null: this claim hasn't computed it
  v_horizon bigint;
  -- the offset after which its worker reads on
  v_page_start bigint;
  -- its tenant's first unread event is after the position
  v_is_new boolean;
  v_has_room boolean;
  v_has_lock boolean;
  -- how many pages there are; null: none
  v_pages integer;
BEGIN
  FOR v_webhook IN
    SELECT w.ctid AS row, w.id, w.stream_id, w.tenant, w.format, w."offset", w.lease_token, w.lease_until > now() AS busy,
        w.id = ANY (p_waited) AS has_waited, array_position(p_streams, w.stream_id) AS place,
        w.due_at <= now() AS due, w.due_at, w.seen_through,
        -- it takes no new events before it is due: see keep_pause
        (w.saturated AND w.due_at IS NOT NULL) OR (w.due_at = w.slowed_until) IS TRUE AS is_full,
        -- the first new events of its tenant, which are usually all
        ARRAY(SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = w.stream_id AND e.tenant = ANY (ARRAY[w.tenant]) AND e."offset" > w."offset"
          ORDER BY e.tenant, e."offset" LIMIT 8) AS news,
        CASE WHEN w.tenant IS NULL THEN (
          SELECT e."offset" FROM "millrace"."events" e
            WHERE e.stream_id = w.stream_id AND e."offset" > w."offset" ORDER BY e."offset" DESC LIMIT 1) END AS head,
        (w.credentials_origin IS NULL OR p_key_ids @> array_remove(ARRAY[
          substring(w.sealed_auth, '^v1[.]([^.]+)'), substring(w.sealed_headers, '^v1[.]([^.]+)')], NULL)) AND (
            -- not EXISTS, for which Postgres would read the secrets of all webhooks
            SELECT k.id FROM "millrace"."webhook_secrets" k
              WHERE k.webhook_id = w.id AND (k.expires_at IS NULL OR k.expires_at > now())
                AND k.sealed ^@ 'v1.' AND split_part(k.sealed, '.', 2) <> ALL (p_key_ids) LIMIT 1) IS NULL AS readable
      FROM "millrace"."webhooks" w
      WHERE w.id = ANY (p_wanted)
        AND w.state = 'active' AND NOT w.suspended AND (w.expires_at IS NULL OR w.expires_at > now())
        AND "millrace"."format_key"(w.stream_id, w.format) = ANY (p_formats)
      -- tenants' webhooks in the order of their first new events, so that the position moves on
      ORDER BY has_waited DESC, place, news, w.lease_version, w.id
  LOOP
    v_head := coalesce(v_webhook.head, v_webhook.news[cardinality(v_webhook.news)]);
    IF cardinality(v_webhook.news) = 8 AND (v_webhook.busy OR p_tenant_room > 0) THEN
      v_head := greatest(v_head, ("millrace"."events_after"(v_webhook.stream_id, v_webhook.tenant, v_head)).o_last);
    END IF;
    v_horizon := p_horizons[v_webhook.place];
    IF v_horizon IS NULL THEN
      v_horizon := p_other_horizons ->> v_webhook.stream_id::text;
    END IF;
    IF v_webhook.busy THEN
      CONTINUE WHEN v_head IS NULL;
      IF v_webhook.tenant IS NOT NULL THEN
        o_busy := o_busy || json_build_array(v_webhook.id, v_head);
      -- Its worker may give it back, and die before it looks for new events. Tokens of one worker begin alike.
      ELSIF left(v_webhook.lease_token::text, 18) <> left(p_token::text, 18) THEN
        o_elsewhere := o_elsewhere || v_webhook.id;
      END IF;
      v_page_start := (p_positions ->> v_webhook.id)::bigint;
    -- a new event of a full webhook is work too, if its try would be sooner than the next one: see lend_from_stream
    ELSIF v_webhook.due IS NOT TRUE AND (v_head IS NULL
        OR (v_webhook.is_full AND (v_head > v_webhook.seen_through AND v_webhook.due_at > now() + interval '1 second') IS NOT TRUE)) THEN
      CONTINUE;
    ELSIF v_webhook.readable IS NOT TRUE THEN
      o_unreadable := o_unreadable || v_webhook.id;
      CONTINUE;
    ELSE
      v_has_lock := false;
      v_is_new := v_webhook.news[1] > p_from[v_webhook.place];
      -- If others are just claiming or changing a webhook, the next one takes its place. Otherwise, workers that claim at the
      -- same time would all want the same ones.
      v_has_room := CASE WHEN v_webhook.tenant IS NULL THEN p_shared_room
        WHEN v_is_new OR v_webhook.has_waited THEN p_tenant_room ELSE p_tenant_room - p_reserve END > 0;
      IF v_has_room AND (v_webhook.id = ANY (p_spared)) IS NOT TRUE THEN
        -- a row that has changed since has another ctid
        SELECT w.ctid = v_webhook.row INTO v_has_lock FROM "millrace"."webhooks" w WHERE w.ctid = v_webhook.row FOR UPDATE SKIP LOCKED;
      END IF;
      IF v_has_lock IS NOT TRUE THEN
        o_missed := o_missed OR v_has_room;
        o_left := o_left || v_webhook.id;
        -- The position stops before a tenant's new event, so the next claim meets it again. But each claim would then sort a crowd
        -- again, or read more and more events behind a webhook that stays locked.
        IF v_is_new AND NOT p_is_crowd AND NOT (v_has_room AND p_ends[v_webhook.place] - v_webhook.news[1] > p_lag) THEN
          p_ends[v_webhook.place] := least(p_ends[v_webhook.place], v_webhook.news[1] - 1);
        -- No position leads back to this event, so the backlog has to. Two cases need no row: a retry stays due, and a locked
        -- webhook without a tenant is found by its own offset when the claim is repeated.
        ELSIF v_head IS NOT NULL AND NOT (v_has_room AND v_webhook.tenant IS NULL) THEN
          o_deferred := o_deferred || v_webhook.id;
          o_deferred_lines := o_deferred_lines || "millrace"."backlog_line"("millrace"."format_key"(v_webhook.stream_id, v_webhook.format), v_webhook.tenant);
          o_overflowed := o_overflowed OR NOT v_has_room;
          CONTINUE WHEN v_webhook.tenant IS NOT NULL;
          o_unfinished := o_unfinished || v_webhook.stream_id;
        END IF;
        CONTINUE;
      ELSIF v_webhook.tenant IS NULL THEN
        p_shared_room := p_shared_room - 1;
      ELSE
        p_tenant_room := p_tenant_room - CASE WHEN cardinality(v_webhook.news) > 1 THEN 4 ELSE 3 END;
      END IF;
      -- above the horizon, an earlier event may still be uncommitted
      v_page_start := CASE WHEN v_webhook.news[1] > 0 AND v_horizon > 0
        THEN greatest(v_webhook."offset", least(v_webhook.news[1] - 1, v_horizon)) END;
      o_rows := o_rows || v_webhook.row;
      o_ids := o_ids || v_webhook.id;
      o_offsets := o_offsets || v_page_start;
      o_heads := o_heads || v_head;
    END IF;
    -- The webhooks of a tenant that are equally far come one after the other, and share a page.
    IF v_page_start < v_head AND v_horizon IS NOT NULL AND v_webhook.tenant IS NOT NULL AND NOT v_webhook.is_full
        AND (v_page_start = o_page_starts[v_pages] AND v_webhook.tenant = o_page_tenants[v_pages]
          AND v_webhook.stream_id = o_page_streams[v_pages]) IS NOT TRUE THEN
      v_pages := coalesce(v_pages + 1, 1);
      o_page_streams := o_page_streams || v_webhook.stream_id;
      o_page_tenants := o_page_tenants || v_webhook.tenant;
      o_page_starts := o_page_starts || v_page_start;
      o_page_horizons := o_page_horizons || v_horizon;
    END IF;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/ended_leases.sql
-- The claims of which a lease may have ended; null: none.
--
-- While a session holds an old snapshot, Postgres keeps the index entries of all claims since, and each call would step over them.
-- So this stores a front, a row that holds no webhook: no claim's `ends_at` is before it. The front stays ten seconds behind, for claims
-- that haven't committed yet. It follows a clock that steps back, and is removed once the snapshot has ended.
--
-- It relies on its callers' planner settings.
CREATE OR REPLACE FUNCTION "millrace"."ended_leases"() RETURNS uuid[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_read CONSTANT bigint := pg_stat_get_xact_tuples_returned('"millrace"."webhook_leases_end"'::regclass);
  v_front timestamptz;
  v_ended uuid[];
  v_next timestamptz;
BEGIN
  SELECT l.ends_at INTO v_front FROM "millrace"."webhook_leases" l WHERE l.held = 0 ORDER BY l.ends_at DESC LIMIT 1;
  v_ended := nullif(ARRAY(
    SELECT l.token FROM "millrace"."webhook_leases" l
      WHERE l.held > 0 AND l.ends_at BETWEEN CASE WHEN v_front <= now() THEN v_front ELSE '-infinity' END AND now() ORDER BY l.ends_at), '{}');
  IF coalesce(v_front BETWEEN now() - interval '20 seconds' AND now(),
      pg_stat_get_xact_tuples_returned('"millrace"."webhook_leases_end"'::regclass) - v_read < 200) THEN
    RETURN v_ended;
  END IF;
  IF "millrace"."has_old_snapshot"() THEN
    v_next := least(now() - interval '10 seconds', (SELECT l.ends_at FROM "millrace"."webhook_leases" l WHERE l.token = v_ended[1]));
  END IF;
  IF v_next IS DISTINCT FROM v_front THEN
    DELETE FROM "millrace"."webhook_leases" l WHERE l.token = ANY (ARRAY(
      SELECT f.token FROM "millrace"."webhook_leases" f WHERE f.held = 0 AND f.ends_at = v_front FOR UPDATE SKIP LOCKED));
    INSERT INTO "millrace"."webhook_leases" (token, webhook_ids, held, ends_at) SELECT gen_random_uuid(), '{}', 0, v_next WHERE v_next IS NOT NULL;
  END IF;
  RETURN v_ended;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/waiting_webhooks.sql
-- Finds and locks webhooks whose work has waited, for the claims of forwarders and drains. Each of p_formats has three lines:
-- due retries, and, if p_reads_backlog, the two lines of the backlog (see backlog_line). The lines take turns. In each, whoever
-- has waited longest comes first, so the cost follows the room and not the length of the lines.
--
-- A forwarder has room for p_shared_room webhooks without a tenant, and p_tenant_room for the others, which count as in
-- claim_webhooks_and_events. A drain takes p_limit of any kind, and none with a timeout above p_timeout_ms. Null: no such limit.
--
-- - o_ids, o_rows: the locked webhooks, and their ctids
-- - o_stale: give these to move_in_backlog after the lease. They have had their turn, or have nothing to do.
-- - o_busy: webhooks in the backlog that somebody holds
-- - o_unreadable: some with work, but with a secret that none of p_key_ids can decrypt
-- - o_waiting: how many are left for other drains, counted up to 20
-- - o_more: it has stopped at the end of a forwarder's room, or after 2,000 stale rows
-- - o_held: an open transaction holds back some work. p_horizons: see fill_backlog_2.
--
-- It relies on its callers' planner settings, because setting them again would cost every event.
CREATE OR REPLACE FUNCTION "millrace"."waiting_webhooks"(
  p_formats text[],
  p_key_ids text[],
  p_reads_backlog boolean,
  p_shared_room integer,
  p_tenant_room integer,
  p_limit integer,
  p_timeout_ms integer,
  INOUT p_horizons jsonb,
  OUT o_ids text[],
  OUT o_rows tid[],
  OUT o_stale text[],
  OUT o_busy text[],
  OUT o_unreadable text[],
  OUT o_waiting integer,
  OUT o_more boolean,
  OUT o_held boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  -- For each line: its cursor, format key and `backlog.format` (null for retries), its first webhook (null at its end), since when
  -- that waits, and the line's share of this call so far: 100 for a webhook, and 1 for a stale row.
  v_cursors refcursor[] := '{}';
  v_formats text[];
  v_keys text[];
  v_firsts text[];
  v_times timestamptz[];
  v_shares integer[];
  -- the line whose turn it is
  v_line integer;
  v_cursor refcursor;
  v_format text;
  v_key text;
  v_id text;
  v_time timestamptz;
  v_webhook record;
  v_computed integer[] := '{}';
  v_waiting text[] := '{}';
  v_is_locked boolean;
  -- locked webhooks whose rows this transaction has added
  v_new text[];
BEGIN
  o_ids := '{}';
  o_stale := '{}';
  o_unreadable := '{}';
  o_more := false;
  o_held := false;
  FOREACH v_format IN ARRAY p_formats LOOP
    FOREACH v_key IN ARRAY ARRAY[NULL, v_format, "millrace"."backlog_line"(v_format, NULL)] LOOP
      v_cursor := NULL;
      IF v_key IS NULL THEN
        OPEN v_cursor NO SCROLL FOR SELECT w.id, w.due_at FROM "millrace"."webhooks" w
          WHERE "millrace"."format_key"(w.stream_id, w.format) = v_format AND w.state = 'active' AND w.due_at <= v_now
            AND (w.lease_until > v_now OR w.suspended) IS NOT TRUE ORDER BY w.due_at;
      ELSE
        EXIT WHEN NOT p_reads_backlog;
        OPEN v_cursor NO SCROLL FOR SELECT b.webhook_id, b.due_at FROM "millrace"."backlog" b
          WHERE b.format = v_key ORDER BY b.due_at;
      END IF;
      FETCH v_cursor INTO v_id, v_time;
      IF NOT FOUND THEN
        CLOSE v_cursor;
        CONTINUE;
      END IF;
      v_cursors := v_cursors || v_cursor;
      v_formats := v_formats || v_format;
      v_keys := v_keys || v_key;
      v_firsts := v_firsts || v_id;
      v_times := v_times || v_time;
      v_shares := v_shares || 0;
    END LOOP;
  END LOOP;

  WHILE cardinality(o_stale) < 2000 AND (cardinality(v_waiting) < 20 OR cardinality(o_ids) < p_limit) LOOP
    IF v_firsts[v_line] IS NOT NULL THEN
      FETCH v_cursor INTO v_id, v_time;
      v_firsts[v_line] := v_id;
      v_times[v_line] := v_time;
    END IF;
    v_line := NULL;
    FOR n IN 1 .. cardinality(v_cursors) LOOP
      CONTINUE WHEN v_firsts[n] IS NULL OR (v_shares[n], v_times[n]) >= (v_shares[v_line], v_times[v_line]);
      v_line := n;
    END LOOP;
    EXIT WHEN v_line IS NULL;
    v_cursor := v_cursors[v_line];
    v_format := v_formats[v_line];
    v_key := v_keys[v_line];
    v_id := v_firsts[v_line];

    SELECT w.ctid AS row, w.stream_id, w.tenant, w.timeout_ms, w.lease_until > v_now AS busy, w.expires_at <= v_now AS expired,
        -- a row under another format is moved to the right one
        w.state = 'active' AND NOT w.suspended AND "millrace"."format_key"(w.stream_id, w.format) = v_format AS active,
        (w.due_at <= v_now) IS TRUE AS due, w.due_at, w.seen_through,
        -- it takes no new events before it is due: see keep_pause
        (w.saturated AND w.due_at IS NOT NULL) OR (w.due_at = w.slowed_until) IS TRUE AS is_full,
        (w.credentials_origin IS NULL OR p_key_ids @> array_remove(ARRAY[
          substring(w.sealed_auth, '^v1[.]([^.]+)'), substring(w.sealed_headers, '^v1[.]([^.]+)')], NULL)) AS opens,
        (SELECT f.o_first FROM "millrace"."first_event"(w.stream_id, w.tenant, w."offset") f WHERE (w.lease_until > v_now) IS NOT TRUE) AS first
      INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = v_id;
    -- A row that waits for its webhook's retry ends the line, and that retry has a timer. Any other row in the future has none, so
    -- it counts as due: the clock has stepped back, or the retry has moved.
    IF v_times[v_line] > v_now AND v_times[v_line] = v_webhook.due_at AND v_webhook.active THEN
      v_firsts[v_line] := NULL;
      CONTINUE;
    END IF;
    -- an expired subscription keeps its row until it is deleted
    CONTINUE WHEN v_webhook.expired;
    -- a new event of a full webhook is work too, if its try would be sooner than the next one: see lend_from_stream
    IF v_webhook.seen_through IS NOT NULL AND v_webhook.due_at > v_now + interval '1 second' THEN
      v_webhook.is_full := v_webhook.is_full
        AND NOT EXISTS (SELECT FROM "millrace"."first_event"(v_webhook.stream_id, v_webhook.tenant, v_webhook.seen_through));
    END IF;
    IF v_webhook.busy THEN
      o_busy := o_busy || v_id;
      CONTINUE;
    ELSIF v_webhook.active IS NOT TRUE OR (NOT v_webhook.due AND (v_webhook.is_full OR v_webhook.first IS NULL)) OR v_id = ANY (o_ids) THEN
      CONTINUE WHEN v_key IS NULL;
      v_shares[v_line] := v_shares[v_line] + 1;
      o_stale := o_stale || v_id;
      CONTINUE;
    END IF;
    CONTINUE WHEN v_id = ANY (v_waiting);

    IF (CASE WHEN v_webhook.tenant IS NULL THEN p_shared_room ELSE p_tenant_room END) <= 0 THEN
      o_more := true;
      IF v_key <> "millrace"."backlog_line"(v_format, v_webhook.tenant) THEN
        -- it makes way for the tenants behind it
        o_stale := o_stale || v_id;
      ELSIF v_key IS NOT NULL OR greatest(p_shared_room, p_tenant_room) <= 0 THEN
        v_firsts[v_line] := NULL;
      -- Both kinds share the index of retries. Go on with the kind that has room.
      ELSIF p_tenant_room > 0 THEN
        CLOSE v_cursor;
        OPEN v_cursor NO SCROLL FOR SELECT w.id, w.due_at FROM "millrace"."webhooks" w
          WHERE "millrace"."format_key"(w.stream_id, w.format) = v_format AND w.state = 'active' AND w.due_at <= v_now AND w.tenant IS NOT NULL
            AND (SELECT true FROM "millrace"."webhooks" t WHERE t.tenant IS NOT NULL ORDER BY t.stream_id, t.tenant LIMIT 1)
          ORDER BY w.due_at;
      ELSE
        -- There are usually few. If not, the rest wait for their turn among the tenants.
        CLOSE v_cursor;
        OPEN v_cursor NO SCROLL FOR SELECT w.id, w.due_at FROM (
            SELECT w.id, w.due_at FROM "millrace"."webhooks" w WHERE w.tenant IS NULL
              ORDER BY w.stream_id, "millrace"."format_key"(w.stream_id, w.format) LIMIT 1024) w
          WHERE w.due_at <= v_now;
      END IF;
      CONTINUE;
    END IF;

    IF v_webhook.first > coalesce((p_horizons ->> v_webhook.stream_id::text)::bigint, 0) AND v_webhook.stream_id <> ALL (v_computed) THEN
      p_horizons := p_horizons || jsonb_build_object(v_webhook.stream_id, ("millrace"."horizon"(v_webhook.stream_id)).o_horizon);
      v_computed := v_computed || v_webhook.stream_id;
    END IF;
    IF NOT v_webhook.due AND v_webhook.first > (p_horizons ->> v_webhook.stream_id::text)::bigint THEN
      o_held := true;
    ELSIF NOT v_webhook.opens OR EXISTS (
      SELECT FROM "millrace"."webhook_secrets" k
        WHERE k.webhook_id = v_id AND (k.expires_at IS NULL OR k.expires_at > now())
          AND k.sealed ^@ 'v1.' AND split_part(k.sealed, '.', 2) <> ALL (p_key_ids)
    ) THEN
      o_unreadable := (o_unreadable || v_id)[1:20];
    ELSIF cardinality(o_ids) >= p_limit OR v_webhook.timeout_ms > p_timeout_ms THEN
      v_waiting := v_waiting || v_id;
      -- a line with many long timeouts must not stop the others
      IF cardinality(v_waiting) % 20 = 0 THEN
        v_firsts[v_line] := NULL;
      END IF;
    ELSE
      -- a row that has changed since has another ctid
      SELECT w.ctid = v_webhook.row INTO v_is_locked FROM "millrace"."webhooks" w WHERE w.ctid = v_webhook.row FOR UPDATE SKIP LOCKED;
      o_held := o_held OR v_is_locked IS NOT TRUE;
      CONTINUE WHEN v_is_locked IS NOT TRUE;
      o_ids := o_ids || v_id;
      o_rows := o_rows || v_webhook.row;
      v_shares[v_line] := v_shares[v_line] + 100;
      IF v_key IS NOT NULL AND v_times[v_line] < now() THEN
        o_stale := o_stale || v_id;
      ELSIF v_key IS NOT NULL THEN
        v_new := v_new || v_id;
      END IF;
      IF v_webhook.tenant IS NULL THEN
        p_shared_room := p_shared_room - 1;
      ELSIF p_tenant_room IS NOT NULL THEN
        p_tenant_room := p_tenant_room - 3 - (SELECT count(*) FROM "millrace"."first_event"(v_webhook.stream_id, v_webhook.tenant, v_webhook.first));
      END IF;
    END IF;
  END LOOP;
  FOREACH v_cursor IN ARRAY v_cursors LOOP
    CLOSE v_cursor;
  END LOOP;
  o_waiting := least(cardinality(v_waiting), 20);
  o_more := o_more OR cardinality(o_stale) >= 2000;
  -- a row that was added just now is at the end already, unless others came with it and have to wait
  IF o_more OR o_waiting > 0 THEN
    o_stale := o_stale || v_new;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/claim_backlog_2.sql
-- Leases up to p_limit webhooks for a drain, as waiting_webhooks finds them. It only looks at the formats that p_key_ids lists (W11).
-- A webhook stays in the backlog until a later call finds it done, so nothing is lost if the drain is killed.
--
-- o_waiting: how many more there are for other drains, counted up to 20. o_more: call again at once. o_held: an open
-- transaction holds back some work. p_horizons: see fill_backlog_2.
CREATE OR REPLACE FUNCTION "millrace"."claim_backlog_2"(
  p_token uuid,
  p_lease_ms integer,
  p_limit integer,
  p_timeout_ms integer,
  p_key_ids text[],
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
  v_found := "millrace"."waiting_webhooks"("millrace"."known_formats"(p_key_ids), p_key_ids, true, NULL, NULL, p_limit, p_timeout_ms, p_horizons);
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
-- From drizzle/functions/webhooks/claim_horizon.sql
-- Like horizon, with a shortcut. If the events since an earlier claim's horizon leave no offset out, no publish is open below the last
-- of them. That saves reading all locks of the server. A forwarder's position would not do instead, because it is only the caller's word.
--
-- A claim must store no horizon above an event that exists: if somebody sets the sequence back, the offsets after the last one are taken again.
--
-- It relies on its callers' planner settings, because setting them again would cost every event.
CREATE OR REPLACE FUNCTION "millrace"."claim_horizon"(p_stream_id integer, OUT o_last bigint, OUT o_horizon bigint)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_since bigint[];
  v_computed record;
BEGIN
  SELECT l.horizon, ARRAY(
      SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" > l.horizon ORDER BY e."offset" LIMIT 64)
    INTO o_last, v_since FROM "millrace"."webhook_leases" l
    WHERE l.held > 0 AND l.ends_at > now() AND l.stream_id = p_stream_id ORDER BY l.ends_at DESC;
  o_last := o_last + cardinality(v_since);
  IF v_since[cardinality(v_since)] = o_last AND cardinality(v_since) < 64 THEN
    o_horizon := o_last;
    RETURN;
  END IF;
  v_computed := "millrace"."horizon"(p_stream_id);
  o_last := v_computed.o_last;
  o_horizon := v_computed.o_horizon;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/survey_streams.sql
-- The phase of claim_webhooks_and_events that finds out where the new events of the streams in p_asked begin and end. It writes
-- nothing. p_all, p_stream_ids, p_routed and p_token are the claim's.
--
-- For webhooks without a tenant:
-- - o_shared_ids: those with new events, except those that the caller holds
-- - o_crowded: the streams that would bring these to more than p_crowd. Their events have to go through the backlog.
-- - o_active: the entries of the claim's o_active
--
-- For tenants' webhooks:
-- - o_streams, o_from, o_horizons: the streams that have any, with the position and the horizon of each. New events lie between the two.
-- - o_unknown: those of o_streams for which the caller has no position, so that the claim has to read the backlog
--
-- o_more and o_held are as in the claim. An empty list and false may be null, because each assignment costs every event.
--
-- It relies on its caller's planner settings, because setting them again would cost every event.
CREATE OR REPLACE FUNCTION "millrace"."survey_streams"(
  p_asked integer[],
  p_all boolean,
  p_stream_ids integer[],
  p_routed bigint[],
  p_token uuid,
  p_formats text[],
  p_crowd integer,
  OUT o_shared_ids text[],
  OUT o_crowded integer[],
  OUT o_active json[],
  OUT o_streams integer[],
  OUT o_from bigint[],
  OUT o_horizons bigint[],
  OUT o_unknown integer[],
  OUT o_more boolean,
  OUT o_held boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_stream integer;
  v_found record;
  v_shared record;
  v_stored record;
  v_position bigint;
  v_horizon record;
BEGIN
  FOREACH v_stream IN ARRAY p_asked LOOP
    -- not EXISTS, because Postgres would then read all of them
    SELECT (SELECT w.id FROM "millrace"."webhooks" w WHERE w.stream_id = v_stream AND w.tenant IS NOT NULL
          ORDER BY w.tenant DESC LIMIT 1) IS NOT NULL AS has_tenants,
        (SELECT true FROM "millrace"."webhooks" w WHERE w.stream_id = v_stream AND w.tenant IS NULL
          ORDER BY "millrace"."format_key"(w.stream_id, w.format) LIMIT 1) AS has_shared
      INTO v_found;
    IF v_found.has_shared THEN
      SELECT count(*), coalesce(array_agg(w.id) FILTER (WHERE w."offset" < (
          SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_stream ORDER BY e."offset" DESC LIMIT 1)
            AND (w.lease_until > now() AND left(w.lease_token::text, 18) = left(p_token::text, 18)) IS NOT TRUE), '{}') AS ids
        INTO v_shared FROM (
          SELECT w.* FROM unnest(p_formats) AS k (format)
            CROSS JOIN LATERAL (
              SELECT w.id, w."offset", w.lease_until, w.lease_token FROM "millrace"."webhooks" w
                WHERE w.stream_id = v_stream AND "millrace"."format_key"(w.stream_id, w.format) = k.format AND w.tenant IS NULL
                  AND w.state = 'active' AND NOT w.suspended ORDER BY w.tenant) w
            WHERE k.format = '' OR k.format ^@ (v_stream::text || ' ') LIMIT p_crowd + 1) w;
      IF v_shared.count > p_crowd OR coalesce(cardinality(o_shared_ids), 0) + cardinality(v_shared.ids) > p_crowd THEN
        o_crowded := o_crowded || v_stream;
      ELSIF v_shared.count > 0 THEN
        o_shared_ids := o_shared_ids || v_shared.ids;
        o_active := o_active || json_build_array(v_stream, v_shared.count);
      END IF;
    ELSIF NOT v_found.has_tenants THEN
      o_active := o_active || json_build_array(v_stream, 0);
    END IF;
    CONTINUE WHEN NOT v_found.has_tenants;
    v_position := coalesce(p_routed[array_position(p_stream_ids, v_stream)], -1);
    IF v_position < 0 OR p_all THEN
      IF v_position < 0 THEN
        o_unknown := o_unknown || v_stream;
      END IF;
      SELECT * INTO v_stored FROM "millrace"."routed_streams" r WHERE r.stream_id = v_stream;
      v_position := greatest(v_position, v_stored.through, 0);
      -- during a check, the backlog may be incomplete
      o_more := o_more OR (v_stored.checked_id IS NOT NULL AND NOT p_all);
    END IF;
    o_streams := o_streams || v_stream;
    o_from := o_from || v_position;
    -- claims only store the horizon of their first stream
    IF v_stream = p_asked[1] THEN
      v_horizon := "millrace"."claim_horizon"(v_stream);
    ELSE
      v_horizon := "millrace"."horizon"(v_stream);
    END IF;
    o_horizons := o_horizons || v_horizon.o_horizon;
    IF v_horizon.o_horizon < v_horizon.o_last THEN
      o_held := o_held OR EXISTS (SELECT FROM "millrace"."events" e WHERE e.stream_id = v_stream AND e."offset" > v_horizon.o_horizon);
    END IF;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/describe_few_webhooks.sql
-- Like describe_webhooks, but returns a JSON list of objects. That needs no aggregates, which cost most for a few webhooks.
-- Returns null if one of them is an agent's, logs answers, is slowed down, has begun to fail, was just taken over, or has deliveries in trouble.
--
-- It relies on its callers' planner settings, because setting them again would cost every event.
CREATE OR REPLACE FUNCTION "millrace"."describe_few_webhooks"(p_ids text[], p_offsets bigint[], p_heads bigint[])
RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_rows text[];
BEGIN
  SELECT ARRAY(SELECT (SELECT row_to_json(t)::text FROM (
      SELECT w.id, w.stream_id AS "streamId", (SELECT s.name FROM "millrace"."streams" s WHERE s.id = w.stream_id) AS stream,
          w.tenant, w.url, w.types, w.ordering, w.format, w.signature, w.max_attempts AS "maxAttempts",
          w.schedule_ms AS "scheduleMs", w.jitter_percent AS "jitterPercent", w.give_up_on AS "giveUpOn",
          w.disable_after_ms AS "disableAfterMs", w.timeout_ms AS "timeoutMs", w.rate_limit AS "rateLimit", w.headers,
          w.event_headers AS "eventHeaders", w.header_prefix AS "headerPrefix", w.saturated, w.settled, w.lease_version AS version,
          CASE WHEN NOT "millrace"."is_large_filter"(w.filter) THEN w.filter END AS filter,
          CASE WHEN "millrace"."is_large_filter"(w.filter) THEN extract(epoch FROM w.updated_at)::text END AS "filterStamp",
          CASE WHEN w.credentials_origin IS NOT NULL
            THEN json_build_object('auth', w.sealed_auth, 'headers', w.sealed_headers) END AS credentials,
          CASE WHEN "millrace"."format_key"(w.stream_id, w.format) <> ''
            THEN json_build_object('description', w.description, 'metadata', w.metadata) END AS notes,
          coalesce(p_offsets[n], w."offset") AS "offset", p_heads[n] AS head,
          ceil(extract(epoch FROM w.due_at - now()) * 1000) AS "dueInMs",
          ceil(extract(epoch FROM w.expires_at - now()) * 1000) AS "expiresInMs",
          (SELECT i.format_1_through FROM "millrace"."installation" i WHERE i.singleton = 1) AS "format1Through",
          ARRAY(
            SELECT json_build_object('id', k.id, 'sealed', k.sealed, 'expiresInMs', ceil(extract(epoch FROM k.expires_at - now()) * 1000))
              FROM "millrace"."webhook_secrets" k WHERE k.webhook_id = w.id AND (k.expires_at IS NULL OR k.expires_at > now())
              ORDER BY k.expires_at DESC NULLS FIRST, k.created_at DESC) AS secrets
        FROM "millrace"."webhooks" w
        WHERE w.id BETWEEN p_ids[n] AND p_ids[n] AND w.format <> 'mcp' AND NOT w.log_answers AND (greatest(w.slowed_until, w.failing_since) > now() - interval '2 minutes') IS NOT TRUE
          AND w.takeover_version IS DISTINCT FROM w.lease_version AND coalesce(
          (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" > w."offset" ORDER BY d."offset" LIMIT 1),
          (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d.state <> 'dead' ORDER BY d.unit LIMIT 1)
        ) IS NULL
        -- backwards, as in release_webhooks
        ORDER BY w.id DESC LIMIT 1) t)
    FROM generate_subscripts(p_ids, 1) n) INTO v_rows;
  RETURN CASE WHEN array_position(v_rows, NULL) IS NULL THEN '[' || array_to_string(v_rows, ',') || ']' END;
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
  v_formats text[] := "millrace"."known_formats"(p_key_ids);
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
        WHERE "millrace"."format_key"(d.stream_id, d.format) = ANY (v_formats) AND d.state = 'active' AND d.due_at <= now() LIMIT 1)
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
      v_filled := "millrace"."fill_backlog_2"(v_crowded, v_check_after, '{}');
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
        CASE WHEN 'short lease' = ANY (p_key_ids) THEN '{}'::text[] END);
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
  v_found record;
  v_horizon record;
  v_row record;
  v_full record;
  v_sealed text;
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
          WHERE w.stream_id = p_stream_id AND w.tenant IS NULL AND w.state = 'active'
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
              "millrace"."format_key"(w.stream_id, w.format) AS format_key, w.saturated OR w.due_at = w.slowed_until OR w.expires_at <= now() AS is_closed,
              ARRAY[w.sealed_auth, w.sealed_headers] || ARRAY(
                SELECT k.sealed FROM "millrace"."webhook_secrets" k WHERE k.webhook_id = w.id AND (k.expires_at <= now()) IS NOT TRUE) AS sealed,
              (SELECT n."offset" FROM "millrace"."events" n WHERE n.stream_id = p_stream_id AND n.tenant = ANY (ARRAY[e.tenant])
                  AND n."offset" > coalesce(CASE WHEN w.lease_token IS NOT NULL THEN (p_positions -> w.id)::bigint END, w."offset")
                ORDER BY n.tenant, n."offset" LIMIT 1) AS first_unread
            FROM "millrace"."webhooks" w
            WHERE w.stream_id = p_stream_id AND w.tenant BETWEEN e.tenant AND e.tenant AND w.state = 'active' AND NOT w.suspended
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
        EXIT small WHEN v_row.is_closed OR v_row.first_unread <= p_position;
        FOREACH v_sealed IN ARRAY v_row.sealed LOOP
          EXIT small WHEN v_sealed ^@ 'v1.' AND split_part(v_sealed, '.', 2) <> ALL (p_key_ids);
        END LOOP;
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
      EXIT small WHEN pg_column_size(v_row.data) > 65536 OR octet_length(v_row.data::text) > 65536;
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
    IF v_missed IS NULL AND v_horizon.o_horizon / 2048 > p_position / 2048 THEN
      v_more := "millrace"."trail_positions"(
        ARRAY[p_stream_id], ARRAY[p_position], ARRAY[v_horizon.o_horizon], ARRAY[v_horizon.o_horizon], '{}', false, 2048, interval '36 hours');
    END IF;
    RETURN array_to_string(ARRAY[json_build_array(v_found.id, v_horizon.o_horizon, v_missed, v_held, v_more, v_busy,
      ceil(extract(epoch FROM v_look_at - clock_timestamp()) * 1000))::text, v_webhooks] || v_events, E'\x1E', '');
  END;

  v_full := "millrace"."claim_webhooks_and_events"(false, ARRAY[p_stream_id], ARRAY[p_position], '{}', p_token, p_lease_ms, p_limit, p_tenant_limit,
    p_environment, p_key_ids || p_format_keys || CASE WHEN p_has_grace THEN ARRAY['short lease'] END, p_page_events, p_page_bytes, p_positions);
  -- beside the rest, so that these large texts aren't escaped again
  v_webhooks := v_full.o_webhooks;
  v_pages := v_full.o_pages;
  v_full.o_webhooks := NULL;
  v_full.o_pages := NULL;
  RETURN concat(row_to_json(v_full), E'\x1E', v_webhooks, E'\x1E') || coalesce(v_pages, '');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/declare_app.sql
-- Decides whether the declarations of a deployment apply, and stores them. src/work/jobs/declare-app.ts describes the request
-- and the result. Declarations that the database has never seen are newer than all others, and so are known ones with a
-- version that it has never seen. If nothing has changed, it takes no lock and writes nothing.
--
-- A deployment that may not be live changes nothing (J5). It only notes since when it has run, as a row of
-- `deployment_timers` that ends 15 minutes later. If it turns out to be live, its new jobs get the events since then.
CREATE OR REPLACE FUNCTION "millrace"."declare_app"(p_request jsonb) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_ask record;
  v_row record;
  v_refusal text;
  v_is_new boolean;
  v_is_back boolean;
  v_names jsonb;
  v_formats text[];
  v_note text;
  v_wait interval;
  v_new_jobs text[];
  v_before jsonb;
  v_effects jsonb;
BEGIN
  SELECT * INTO v_ask FROM jsonb_to_record(p_request) AS r (
    environment text, app text, hash text, version text, url text, mode text, declarations jsonb, "cronTimes" jsonb,
    since timestamptz, "isPassive" boolean, "usedForMs" double precision, "waitMs" double precision);
  SELECT CASE
      WHEN NOT "millrace"."belongs_to_environment"(i.environment, i.database_identity, v_ask.environment) THEN 'foreign'
      WHEN i.database_name IS NOT NULL THEN 'several' END
    INTO v_refusal FROM "millrace"."installation" i;
  IF v_refusal IS NOT NULL THEN
    RETURN jsonb_build_object('outcome', v_refusal);
  END IF;

  v_note := 'unproven ' || v_ask.hash || v_ask.version;
  v_wait := coalesce(v_ask."waitMs", 600000) * interval '1 millisecond';

  FOR v_round IN 1..2 LOOP
    SELECT d.id, d.state, d.versions, d.url, d.alone_since INTO v_row FROM "millrace"."deployments" d WHERE d.hash = v_ask.hash;
    v_is_new := NOT FOUND OR (v_ask.version <> ALL (v_row.versions)
      AND (v_ask.version <> '' OR v_row.versions = '{dev-or-preview}'));
    -- after a rollback to a deploy with the same declarations
    v_is_back := v_ask.mode = 'contest' AND v_row.state = 'current' AND v_ask.version NOT IN ('', v_row.versions[1]);
    EXIT WHEN v_round = 2;
    IF v_ask.mode = 'ask' AND (v_is_new OR v_row.state <> 'current' OR v_ask.version NOT IN ('', v_row.versions[1])) THEN
      INSERT INTO "millrace"."deployment_timers" (owner, at)
        SELECT v_note, clock_timestamp() + interval '15 minutes' - least(v_ask."usedForMs", 60000) * interval '1 millisecond'
          WHERE NOT EXISTS (SELECT FROM "millrace"."deployment_timers" t WHERE t.owner = v_note AND t.at > clock_timestamp())
        ON CONFLICT DO NOTHING;
      RETURN jsonb_build_object('outcome', 'unproven');
    END IF;
    IF NOT v_is_new AND NOT v_is_back AND (
        v_row.state = 'current' AND (v_ask.url IS NULL OR v_ask.url = v_row.url OR v_ask.mode = 'ask')
        OR v_row.state = 'replaced' AND (v_ask.mode = 'sync' OR v_ask.mode = 'contest' AND v_row.alone_since > clock_timestamp() - v_wait)
    ) THEN
      RETURN jsonb_build_object('outcome', v_row.state, 'id', v_row.id);
    END IF;
    LOCK TABLE "millrace"."deployments" IN SHARE ROW EXCLUSIVE MODE;
  END LOOP;

  IF v_row.state IS DISTINCT FROM 'current' AND (v_is_new OR v_ask.mode = 'force'
      OR v_ask.mode = 'contest' AND v_row.alone_since <= clock_timestamp() - v_wait) THEN
    IF v_ask.declarations IS NULL THEN
      RETURN jsonb_build_object('outcome', 'wanted', 'now', floor(extract(epoch FROM clock_timestamp()) * 1000));
    END IF;
    -- A bundler may give a function only the modules that it imports. That doesn't end the other jobs or formats of its deploy.
    -- Without a version, it could be a deploy that removes them. Then a process that runs jobs will say so.
    v_names := jsonb_path_query_array(v_ask.declarations, '$.jobs[*].name');
    v_formats := "millrace"."declared_formats"(v_ask.declarations);
    IF (v_ask.version <> '' OR v_ask."isPassive" AND (v_names <> '[]' OR v_formats <> '{}')) AND v_ask.mode <> 'force' AND EXISTS (
      SELECT FROM "millrace"."deployments" d CROSS JOIN jsonb_path_query_array(d.declarations, '$.jobs[*].name') AS names
        CROSS JOIN "millrace"."declared_formats"(d.declarations) AS formats
        WHERE d.app = v_ask.app AND d.state = 'current' AND d.versions[1] = v_ask.version AND names @> v_names
          AND (names <> v_names OR formats @> v_formats AND formats <> v_formats)
    ) THEN
      RETURN jsonb_build_object('outcome', 'partial');
    END IF;
    -- The platform gives the app's deploys an id, so this is a script that runs somewhere else.
    IF v_ask."isPassive" AND EXISTS (
      SELECT FROM "millrace"."deployments" d
        WHERE d.app = v_ask.app AND d.state = 'current' AND d.versions[1] NOT IN ('', 'dev-or-preview') AND (d.app <> ''
          OR jsonb_path_query_array(d.declarations, '$.jobs[*].name') ?| (SELECT "millrace"."all_job_names"(v_ask.declarations))
          OR d.declarations -> 'jobs' = '[]' AND "millrace"."declared_formats"(d.declarations) && v_formats)
    ) THEN
      RETURN jsonb_build_object('outcome', 'partial', 'lacksId', true);
    END IF;
    SELECT s.name INTO v_refusal FROM "millrace"."schedules" s
      WHERE v_ask."cronTimes" ? s.name AND (s.target_kind, s.target) <> ('queue', s.name);
    IF FOUND THEN
      RETURN jsonb_build_object('outcome', 'taken', 'schedule', v_refusal);
    END IF;
    v_new_jobs := ARRAY(SELECT jsonb_array_elements_text(v_names)
      EXCEPT SELECT j.declaration ->> 'name' FROM "millrace"."jobs" j WHERE j.retired_at IS NULL);
    v_before := "millrace"."before_deploy"(v_ask.declarations);
    v_row.id := "millrace"."apply_declarations"(v_ask.app, v_ask.hash, v_ask.declarations, v_ask."cronTimes", least(v_ask.since, (
      SELECT min(t.at) - interval '15 minutes' FROM "millrace"."deployment_timers" t
        WHERE t.owner = v_note AND t.at > clock_timestamp())));
    v_effects := "millrace"."deploy_effects"(v_ask.declarations, v_before);
    v_row.state := 'applied';
  ELSIF v_row.state = 'displaced' THEN
    PERFORM "millrace"."note_deployment"(v_ask.hash);
    v_row.state := 'applied';
  END IF;

  v_is_back := v_is_back OR v_ask.mode = 'contest' AND v_row.state = 'applied' AND v_ask.version <> '';
  DELETE FROM "millrace"."deployment_timers" t WHERE t.owner = v_note;
  UPDATE "millrace"."deployments" d
    SET versions = CASE WHEN v_is_new OR v_is_back THEN v_ask.version || array_remove(d.versions[:999], v_ask.version) ELSE d.versions END,
        url = CASE WHEN v_is_new OR v_is_back OR v_ask.version IN ('', d.versions[1]) THEN coalesce(v_ask.url, d.url) ELSE d.url END,
        alone_since = CASE WHEN d.state = 'replaced' AND v_ask.mode = 'contest' THEN coalesce(d.alone_since, clock_timestamp()) END
    WHERE d.id = v_row.id;
  IF v_new_jobs <> '{}' THEN
    PERFORM "millrace"."expect_workers"(v_new_jobs, true);
  END IF;
  -- for schedules, forwarders, and the processes of other deployments, which answer with note_deployment
  PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', 't');
  RETURN jsonb_build_object('outcome', v_row.state, 'id', v_row.id, 'effects', v_effects);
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
BEGIN
  SELECT * INTO v_ask FROM json_to_record(p_request) AS r (
    environment text, "keyIds" text[], "streamIds" integer[], drain uuid, "maxDrains" integer, busy boolean,
    "cronTimeoutMs" integer, token uuid, "leaseMs" integer, "limit" integer, "timeoutMs" integer, "pageEvents" integer,
    "tenantEvents" integer, "pageBytes" integer, "webhookIds" text[], "readyCount" integer, deployment jsonb,
    "countsConnections" boolean, "wakesApps" boolean, worker json);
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
  IF (SELECT f.at FROM "millrace"."unreported_failures" f ORDER BY f.queue_id, f.at LIMIT 1) IS NOT NULL THEN
    v_alerts := "millrace"."publish_alerts"(false);
  END IF;
  v_routed := "millrace"."route_to_jobs_2"();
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

  v_filled := "millrace"."fill_backlog_2"(v_ask."streamIds",
    CASE WHEN v_ask."cronTimeoutMs" IS NULL THEN interval '36 hours' ELSE interval '1 hour' END, v_routed.o_horizons);
  v_now := clock_timestamp();
  v_claim := "millrace"."claim_backlog_2"(
    v_ask.token, v_ask."leaseMs", CASE WHEN v_slot IS NULL THEN 0 ELSE v_ask."limit" END, v_ask."timeoutMs", v_ask."keyIds", v_filled.p_horizons);
  IF v_claim.o_ids <> '{}' THEN
    o_webhooks := "millrace"."describe_webhooks"(v_claim.o_ids, '{}', v_claim.o_heads);
    o_pages := "millrace"."first_pages_2"(v_claim.o_ids, least(v_ask."pageEvents", (
        SELECT v_ask."tenantEvents" / nullif(count(w.tenant), 0) FROM "millrace"."webhooks" w WHERE w.id = ANY (v_claim.o_ids)
      ))::integer, v_ask."pageBytes", v_claim.p_horizons);
  END IF;
  v_formats := "millrace"."known_formats"(v_ask."keyIds");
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
    'waiting', v_claim.o_waiting, 'unreadable', v_claim.o_unreadable, 'appUrls', v_app_urls,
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
      "millrace"."next_retry_at"(v_formats, v_now),
      v_apps_at,
      v_deadline,
      -- A forwarder renews its short leases, so a drain at the end of each would be in vain. A grace period ends within seconds, and a
      -- drain waits for what is due in under one: see grant_grace.
      (SELECT min(CASE WHEN l.graced_ids IS NULL THEN l.ends_at WHEN l.graced_ids = '{}' THEN l.ends_at + interval '25 seconds'
          ELSE least(l.ends_at, v_now + interval '0.9 seconds') END)
        FROM "millrace"."webhook_leases" l WHERE l.held > 0 AND l.ends_at > now()),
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
-- From drizzle/functions/webhooks/release_webhooks.sql
-- The usual step of flush_outcomes: gives back the healthy webhooks whose events have all succeeded, with one look-up for each.
-- Returns their ids. It leaves those that are locked, changed or lost to hold_webhooks. The arguments are those of flush_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."release_webhooks"(p_ids text[], p_tokens uuid[], p_offsets bigint[], p_versions bigint[])
RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_released text[];
BEGIN
  WITH released AS (
    UPDATE "millrace"."webhooks" w SET "offset" = greatest(w."offset", l."offset"), lease_token = NULL, lease_until = NULL
      FROM unnest(p_ids, p_tokens, p_offsets, p_versions) AS l (id, token, "offset", version)
      CROSS JOIN LATERAL (
        -- backwards, because the newest of the versions that an old snapshot keeps is usually the last
        SELECT h.ctid AS row FROM "millrace"."webhooks" h
          WHERE h.id BETWEEN l.id AND l.id AND h.lease_token = l.token AND h.lease_version = l.version AND h.state = 'active'
            AND NOT (h.suspended OR h.saturated) AND num_nonnulls(h.due_at, h.settled, h.failing_since, h.disable_after) = 0
          ORDER BY h.id DESC LIMIT 1 FOR UPDATE SKIP LOCKED) h
      WHERE w.ctid = h.row
      RETURNING w.id
  )
  SELECT ARRAY(SELECT r.id FROM released r) INTO v_released;
  RETURN v_released;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/hold_webhooks.sql
-- The first step of flush_outcomes: locks the webhooks whose lease is still valid, which the token proves. It waits
-- for no row lock, so a transaction that locks one webhook doesn't delay the others: o_busy has those that someone
-- else is changing right now. Later statements in the same call have a newer snapshot than the locks. The state is
-- only returned for webhooks that aren't both active and healthy, because arrays cost time by their length.
CREATE OR REPLACE FUNCTION "millrace"."hold_webhooks"(
  p_ids text[],
  p_tokens uuid[],
  OUT o_ids text[],
  OUT o_not_healthy text[],
  OUT o_states text[],
  OUT o_failing_since timestamptz[],
  OUT o_disable_after timestamptz[],
  OUT o_busy text[],
  OUT o_lost text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_nestloop = off SET enable_mergejoin = off AS $$
BEGIN
  IF p_ids = '{}' THEN
    RETURN;
  END IF;
  SELECT coalesce(array_agg(h.id), '{}'), array_agg(h.id) FILTER (WHERE h.not_healthy),
      array_agg(h.state) FILTER (WHERE h.not_healthy), array_agg(h.failing_since) FILTER (WHERE h.not_healthy),
      array_agg(h.disable_after) FILTER (WHERE h.not_healthy)
    INTO o_ids, o_not_healthy, o_states, o_failing_since, o_disable_after
    FROM (
      SELECT w.id, w.state, w.failing_since, w.disable_after,
          w.state <> 'active' OR w.failing_since IS NOT NULL OR w.disable_after IS NOT NULL OR w.saturated AS not_healthy
        FROM "millrace"."webhooks" w
        JOIN unnest(p_ids, p_tokens) AS l (id, token) ON l.id = w.id AND l.token = w.lease_token
        WHERE w.id = ANY (p_ids)
        FOR UPDATE OF w SKIP LOCKED
    ) h;
  IF cardinality(o_ids) < cardinality(p_ids) THEN
    SELECT array_agg(w.id) INTO o_busy FROM "millrace"."webhooks" w
      JOIN unnest(p_ids, p_tokens) AS l (id, token) ON l.id = w.id AND l.token = w.lease_token
      WHERE w.id = ANY (p_ids) AND w.id NOT IN (SELECT h.id FROM unnest(o_ids) AS h (id));
    o_lost := ARRAY(
      SELECT l.id FROM unnest(p_ids) AS l (id)
      EXCEPT SELECT h.id FROM unnest(o_ids || o_busy) AS h (id));
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/write_webhooks.sql
-- Writes the state of webhooks locked by hold_webhooks: their offset, whether they work, and whether the lease is
-- kept.
--
-- Each of p_flags is a sum of the flags that are declared below; plan_tries has one more. p_disable has the reasons for webhooks
-- to disable, by id, and p_settled what is done beyond the offset.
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
  p_flags integer[],
  p_versions bigint[],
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
  -- what to do with the lease
  v_release CONSTANT integer := 1;
  v_renew CONSTANT integer := 2;
  -- as many deliveries are in trouble as allowed
  v_saturated CONSTANT integer := 4;
  -- any attempt has succeeded; the last one has failed
  v_succeeded CONSTANT integer := 8;
  v_failed CONSTANT integer := 16;
  -- deliveries in trouble were written
  v_troubled CONSTANT integer := 32;
  -- the caller knows that the webhook was changed
  v_changed CONSTANT integer := 64;
  -- an event has failed its last attempt
  v_exhausted CONSTANT integer := 128;
  -- the last failure was part of an outage
  v_in_outage CONSTANT integer := 512;
  v_lease CONSTANT interval := p_lease_ms * interval '1 millisecond';
  v_now CONSTANT timestamptz := clock_timestamp();
BEGIN
  IF p_held_ids IS NULL THEN
    o_news := '[]';
    RETURN;
  END IF;
  WITH lane AS MATERIALIZED (
    SELECT l.id, l."offset", l.version, l.flags & v_release <> 0 AS release, l.flags & v_renew <> 0 AS renew,
        l.flags & v_saturated <> 0 AS saturated, l.flags & v_succeeded <> 0 AS succeeded, l.flags & v_failed <> 0 AS failed,
        l.flags & v_troubled <> 0 AS troubled, l.flags & v_changed <> 0 AS changed, l.flags & v_in_outage <> 0 AS is_in_outage,
        p_disable ->> l.id AS disable, coalesce(h.state, 'active') AS was, h.failing_since AS failed_since,
        p_disable ->> l.id IS NOT NULL OR (l.flags & v_exhausted <> 0 AND l.flags & v_succeeded = 0
          AND h.disable_after - "millrace"."disable_after_lead"() + (
          SELECT w.disable_after_ms * interval '1 millisecond' FROM "millrace"."webhooks" w WHERE w.id = l.id
        ) < clock_timestamp()) AS over
      FROM unnest(p_ids, p_offsets, p_flags, p_versions) AS l (id, "offset", flags, version)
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
      RETURNING w.id, w.stream_id, w.state, w.suspended, w.state_reason, w.due_at, w.lease_version, l.version,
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
        CASE WHEN f.suspended AND f.state = 'active' THEN 'paused' ELSE f.state END, 'version', f.lease_version,
        'dueInMs', ceil(extract(epoch FROM f.due_at - clock_timestamp()) * 1000))), '[]')
        FROM flushed f
        WHERE f.state <> 'active' OR f.suspended OR f.due_at IS NOT NULL OR f.lease_version <> f.version)::text,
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
-- This is a function because sessions cache the plans of functions: as a plain statement, it took 2 ms to parse and
-- plan, and 0.3 ms to run.
CREATE OR REPLACE FUNCTION "millrace"."flush_outcomes"(
  p_ids text[],
  p_tokens uuid[],
  p_offsets bigint[],
  p_flags integer[],
  p_versions bigint[],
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
  v_dead record;
  v_now record;
  v_failing record;
  v_types text[];
  v_told integer;
  -- the failing webhooks of which an event has had its last attempt
  v_exhausted text[];
  v_trimmed json;
  -- the claims whose webhooks were released, and how many webhooks of each
  v_claims uuid[];
  v_counts integer[];
BEGIN
  -- Usually all went well, and the webhooks are given back: flag 1, with or without 8.
  IF p_flags <@ '{1,9}' AND coalesce(p_disable, p_settled, p_rows, p_promote, p_log) IS NULL THEN
    v_released := "millrace"."release_webhooks"(p_ids, p_tokens, p_offsets, p_versions);
    SELECT coalesce(array_agg(l.id), '{}'), array_agg(l.token) INTO v_ids, v_tokens
      FROM unnest(p_ids, p_tokens) AS l (id, token) WHERE cardinality(v_released) < cardinality(p_ids) AND l.id <> ALL (v_released);
  END IF;
  v_held := "millrace"."hold_webhooks"(v_ids, v_tokens);
  -- The log says which events have used their last attempt, whichever release the worker has. A dead letter that isn't in the log
  -- has lost its event, so its previous attempt was its last. That only counts if it was late enough: while no worker ran, the
  -- endpoint may have recovered.
  IF v_held.o_not_healthy IS NOT NULL AND coalesce(p_rows, p_log) IS NOT NULL THEN
    v_exhausted := ARRAY(SELECT a.id FROM json_to_recordset(p_log) AS a (id text, outcome text) WHERE a.outcome = 'dead');
    SELECT json_agg(r) INTO v_trimmed FROM json_to_recordset(p_rows) AS r (id text, "offset" bigint, state text, attempts integer)
      WHERE r.state = 'dead' AND r.attempts > 0 AND r.id NOT IN (SELECT unnest(v_exhausted));
    IF v_trimmed IS NOT NULL THEN
      -- this is rare, and a plan that was kept from small tables would scan them
      EXECUTE $sql$SELECT $1 || ARRAY(
        SELECT r.id FROM json_to_recordset($2) AS r (id text, "offset" bigint)
          WHERE (SELECT d.updated_at FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset") > (
            SELECT w.disable_after - "millrace"."disable_after_lead"() + w.disable_after_ms * interval '1 millisecond'
              FROM "millrace"."webhooks" w WHERE w.id = r.id))$sql$
        INTO v_exhausted USING v_exhausted, v_trimmed;
    END IF;
    p_flags := ARRAY(
      SELECT l.flags | CASE WHEN l.id IN (SELECT unnest(v_exhausted)) THEN 128 ELSE 0 END
        FROM unnest(p_ids, p_flags) WITH ORDINALITY AS l (id, flags, place) ORDER BY l.place);
  END IF;
  SELECT '{}'::text[] AS o_keys, '{}'::text[] AS o_data INTO v_dead;
  IF coalesce(p_rows, p_promote, p_log) IS NOT NULL THEN
    SELECT * INTO v_dead
      FROM "millrace"."write_deliveries"(
        v_held.o_ids, p_rows, "millrace"."units_to_promote"(p_ids, p_flags, p_versions, p_rows, p_promote), p_log);
  END IF;
  IF v_held.o_not_healthy IS NOT NULL OR p_rows IS NOT NULL THEN
    PERFORM "millrace"."plan_tries"(v_held.o_ids, p_ids, p_flags, p_rows, p_log);
  END IF;
  IF p_rows IS NOT NULL THEN
    PERFORM "millrace"."follow_recoveries"(v_held.o_ids, p_ids, p_flags, p_versions, p_rows);
  END IF;
  IF p_success_counts IS NOT NULL THEN
    PERFORM "millrace"."log_successes"(p_ids, p_success_counts, p_successes, coalesce(v_held.o_busy || v_held.o_lost, '{}'));
  END IF;
  v_now := "millrace"."write_webhooks"(
    v_held.o_ids, v_held.o_not_healthy, v_held.o_states, v_held.o_failing_since, v_held.o_disable_after,
    p_ids, p_offsets, p_flags, p_versions, p_disable, p_settled, p_lease_ms);
  IF v_held.o_not_healthy IS NOT NULL THEN
    v_failing := "millrace"."report_failing"(v_held.o_not_healthy, p_log);
    IF v_failing.o_keys IS NOT NULL THEN
      v_now.o_types := v_now.o_types || array_fill('webhook.failing'::text, ARRAY[cardinality(v_failing.o_keys)]);
      v_now.o_keys := v_now.o_keys || v_failing.o_keys;
      v_now.o_data := v_now.o_data || v_failing.o_data;
    END IF;
  END IF;
  SELECT array_agg(c.token), array_agg(c.count) INTO v_claims, v_counts
    FROM (
      SELECT l.token, count(*) FROM unnest(p_ids, p_tokens, p_flags) AS l (id, token, flags)
        WHERE l.flags & 1 <> 0 AND l.id <> ALL (coalesce(v_held.o_busy || v_held.o_lost || v_now.o_kept, '{}'))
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
-- Without drizzle/functions/claim_messages.sql
DROP FUNCTION "millrace"."claim_messages";
--> statement-breakpoint
-- Without drizzle/functions/route_events.sql
DROP FUNCTION "millrace"."route_events";
--> statement-breakpoint
-- Without drizzle/functions/claim_webhooks.sql
DROP FUNCTION "millrace"."claim_webhooks";
--> statement-breakpoint
-- Without drizzle/functions/count_events.sql
DROP FUNCTION "millrace"."count_events";
--> statement-breakpoint
-- Without drizzle/functions/legacy/claim_backlog.sql
DROP FUNCTION "millrace"."claim_backlog";
--> statement-breakpoint
-- Without drizzle/functions/legacy/first_pages.sql
DROP FUNCTION "millrace"."first_pages";
--> statement-breakpoint
-- Without drizzle/functions/waiting_targets.sql
DROP FUNCTION "millrace"."waiting_targets";
--> statement-breakpoint
-- Without drizzle/functions/lock_ready.sql
DROP FUNCTION "millrace"."lock_ready";
--> statement-breakpoint
-- Without drizzle/functions/end_runs.sql
DROP FUNCTION "millrace"."end_runs";
--> statement-breakpoint
-- Without drizzle/functions/fail_runs.sql
DROP FUNCTION "millrace"."fail_runs";
--> statement-breakpoint
-- Without drizzle/functions/cancel_run.sql
DROP FUNCTION "millrace"."cancel_run";
--> statement-breakpoint
-- Without drizzle/functions/legacy/pass_causes.sql
DROP FUNCTION "millrace"."pass_causes";
--> statement-breakpoint
-- Without drizzle/functions/legacy/unfinished_runs.sql
DROP FUNCTION "millrace"."unfinished_runs";
--> statement-breakpoint
-- Without drizzle/functions/legacy/keep_requests.sql
DROP FUNCTION "millrace"."keep_requests";
--> statement-breakpoint
-- Without drizzle/functions/report_late.sql
DROP FUNCTION "millrace"."report_late";
--> statement-breakpoint
-- Without drizzle/functions/readers/owed_events.sql
DROP FUNCTION "millrace"."owed_events";
