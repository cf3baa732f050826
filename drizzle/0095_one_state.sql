-- Compatible with processes that know 0080_log_answers.
-- From drizzle/functions/webhooks/is_stopped.sql
-- Whether a webhook is paused, disabled or suspended. Retention and alerts treat it as a reader that may never come back.
CREATE OR REPLACE FUNCTION "millrace"."is_stopped"(w "millrace"."webhooks") RETURNS boolean
LANGUAGE sql STABLE PARALLEL SAFE AS $$
  SELECT w.state OPERATOR(pg_catalog.<>) 'active' OR w.suspended
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/format_webhooks.sql
-- The webhooks of a stream that have one format in code, at most p_limit; null: all.
CREATE OR REPLACE FUNCTION "millrace"."format_webhooks"(p_stream_id integer, p_format text, p_limit integer)
RETURNS TABLE (o_id text, o_tenant text, o_offset bigint, o_is_active boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off AS $$
BEGIN
  RETURN QUERY
    SELECT w.id, w.tenant, w."offset", NOT "millrace"."is_stopped"(w) FROM "millrace"."webhooks" w
      WHERE w.format <> ALL (ARRAY['standard', 'raw', 'cloudevents', 'cloudevents-binary', 'mcp'])
        -- BETWEEN and ORDER BY choose the index
        AND w.format BETWEEN p_format AND p_format AND w.stream_id = p_stream_id
      ORDER BY w.format LIMIT p_limit;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/is_active.sql
-- Whether a webhook may send at all. Nobody claims one that may not, and its worker stops at the next flush. Postgres inlines this
-- function and those that build on it, so they hide no index: see "A webhook's state" in docs/contributing/delivery.md.
CREATE OR REPLACE FUNCTION "millrace"."is_active"(w "millrace"."webhooks") RETURNS boolean
LANGUAGE sql STABLE PARALLEL SAFE AS $$
  SELECT NOT "millrace"."is_stopped"(w)
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/is_due.sql
-- Whether a webhook has work at p_at without a new event: a retry, or the end of a pause. Null counts as false.
CREATE OR REPLACE FUNCTION "millrace"."is_due"(w "millrace"."webhooks", p_at timestamptz) RETURNS boolean
LANGUAGE sql STABLE PARALLEL SAFE AS $$
  SELECT "millrace"."is_active"(w) AND w.due_at OPERATOR(pg_catalog.<=) p_at
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/takes_events.sql
-- False while a webhook's new events wait until it is due: too many deliveries are failing, or it is in a pause (see keep_pause).
CREATE OR REPLACE FUNCTION "millrace"."takes_events"(w "millrace"."webhooks") RETURNS boolean
LANGUAGE sql STABLE PARALLEL SAFE AS $$
  SELECT w.due_at IS NULL OR (w.saturated OR w.due_at OPERATOR(pg_catalog.=) w.slowed_until) IS NOT TRUE
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/work_after.sql
-- The offset after which an event is a reason to claim a webhook; null: none is. One that takes no events is still claimed for an
-- event that can bring its next try forward: see lend_from_stream.
CREATE OR REPLACE FUNCTION "millrace"."work_after"(w "millrace"."webhooks", p_at timestamptz) RETURNS bigint
LANGUAGE sql STABLE PARALLEL SAFE AS $$
  SELECT CASE WHEN "millrace"."takes_events"(w) THEN w."offset"
    WHEN w.seen_through IS NOT NULL AND w.due_at OPERATOR(pg_catalog.>) (p_at OPERATOR(pg_catalog.+) interval '1 second')
      THEN greatest(w."offset", w.seen_through) END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/move_in_backlog.sql
-- Moves webhooks to the end of the backlog, or to their next retry if they take no new events before that. Removes those
-- that have no events to deliver.
--
-- The correctness depends on the order: first delete the rows, then look at the webhooks with a newer snapshot. Whoever
-- relied on one of these rows has committed by then, and everybody else adds a row of their own.
CREATE OR REPLACE FUNCTION "millrace"."move_in_backlog"(p_ids text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
BEGIN
  DELETE FROM "millrace"."backlog" b WHERE b.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."backlog" o WHERE o.webhook_id = ANY (p_ids) FOR UPDATE SKIP LOCKED));
  INSERT INTO "millrace"."backlog" (webhook_id, format, due_at)
    SELECT w.id, "millrace"."backlog_line"("millrace"."format_key"(w.stream_id, w.format), w.tenant),
        greatest(clock_timestamp(), CASE WHEN NOT "millrace"."takes_events"(w) AND w.lease_token IS NULL THEN w.due_at END)
      FROM (SELECT * FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids) OFFSET 0) w
      CROSS JOIN LATERAL "millrace"."first_event"(w.stream_id, w.tenant, w."offset")
      WHERE "millrace"."is_active"(w);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/next_retry_at.sql
-- When the first retry after p_after is due, of the webhooks with one of these format keys; null: there is none.
--
-- It relies on its callers' planner settings, because setting them again would cost every event.
CREATE OR REPLACE FUNCTION "millrace"."next_retry_at"(p_formats text[], p_after timestamptz) RETURNS timestamptz
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_format text;
  v_at timestamptz;
BEGIN
  FOREACH v_format IN ARRAY p_formats LOOP
    v_at := least(v_at, (
      SELECT w.due_at FROM "millrace"."webhooks" w
        WHERE "millrace"."format_key"(w.stream_id, w.format) = v_format AND "millrace"."is_active"(w)
          AND w.due_at > p_after ORDER BY w.due_at LIMIT 1));
  END LOOP;
  RETURN v_at;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/format_work.sql
-- Says whether webhooks of one format wait for their app. Call fill_backlog first. It only goes back to the last webhook that
-- got work, so its cost doesn't depend on how many wait. Like claim_backlog, it removes rows whose work is done: a started app
-- leaves them.
--
-- o_since: when that webhook began to wait; null: none waits, or a worker has it. o_next_at: when to look again.
CREATE OR REPLACE FUNCTION "millrace"."format_work"(p_format text, OUT o_since timestamptz, OUT o_next_at timestamptz)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_webhook record;
  v_first bigint;
  v_idle text[] := '{}';
BEGIN
  FOR v_webhook IN
    SELECT c.id, c.due_at AS since, w.stream_id, w.tenant, w.lease_until, "millrace"."is_due"(w, v_now) AS due,
        CASE WHEN "millrace"."is_active"(w) THEN "millrace"."work_after"(w, v_now) END AS work_after
      FROM (
        (SELECT b.webhook_id AS id, b.due_at FROM "millrace"."backlog" b
          WHERE b.format = p_format AND b.due_at <= v_now ORDER BY b.due_at DESC)
        UNION ALL
        (SELECT b.webhook_id, b.due_at FROM "millrace"."backlog" b
          WHERE b.format = "millrace"."backlog_line"(p_format, NULL) AND b.due_at <= v_now ORDER BY b.due_at DESC)
        UNION ALL
        (SELECT w.id, w.due_at FROM "millrace"."webhooks" w
          WHERE "millrace"."format_key"(w.stream_id, w.format) = p_format AND "millrace"."is_due"(w, v_now) ORDER BY w.due_at DESC)
        ORDER BY due_at DESC
      ) c
      LEFT JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w ON true
  LOOP
    IF v_webhook.lease_until > v_now THEN
      -- Its worker tells nobody when it gives the webhook back, or when the next retry is.
      o_next_at := least(v_webhook.lease_until, v_now + greatest(v_now - v_webhook.since, interval '2 seconds'));
      EXIT;
    END IF;
    v_first := (SELECT f.o_first FROM "millrace"."first_event"(v_webhook.stream_id, v_webhook.tenant, v_webhook.work_after) f);
    IF (v_webhook.due OR v_first IS NOT NULL) IS NOT TRUE THEN
      v_idle := v_idle || v_webhook.id;
      CONTINUE WHEN cardinality(v_idle) < 2000;
      o_next_at := v_now;
      EXIT;
    END IF;
    IF v_webhook.due OR v_first <= ("millrace"."horizon"(v_webhook.stream_id)).o_horizon THEN
      -- the row may be left from earlier events
      o_since := greatest(v_webhook.since, v_webhook.lease_until, (
        SELECT e.published_at FROM "millrace"."events" e WHERE e.stream_id = v_webhook.stream_id AND e."offset" = v_first));
      EXIT;
    END IF;
    -- a transaction that rolls back wakes nobody
    o_next_at := v_now + interval '2 seconds';
  END LOOP;
  -- after the clock has stepped back, a row can be due later without a retry
  o_next_at := least(o_next_at,
    (SELECT b.due_at FROM "millrace"."backlog" b WHERE b.format = p_format AND b.due_at > v_now ORDER BY b.due_at LIMIT 1),
    (SELECT b.due_at FROM "millrace"."backlog" b
      WHERE b.format = "millrace"."backlog_line"(p_format, NULL) AND b.due_at > v_now ORDER BY b.due_at LIMIT 1));
  IF v_idle <> '{}' THEN
    PERFORM "millrace"."move_in_backlog"(v_idle);
  END IF;
  o_next_at := least(o_next_at, "millrace"."next_retry_at"(ARRAY[p_format], v_now));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/lacks_key.sql
-- Whether a stored secret is encrypted, as `v1.KEY_ID.`, with a master key that isn't among p_key_ids.
CREATE OR REPLACE FUNCTION "millrace"."lacks_key"(p_sealed text, p_key_ids text[]) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
  SELECT (p_sealed OPERATOR(pg_catalog.^@) 'v1.' AND pg_catalog.split_part(p_sealed, '.', 2) OPERATOR(pg_catalog.<>) ALL (p_key_ids)) IS TRUE
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/can_decrypt.sql
-- Whether a worker with these master keys can read a webhook's credentials and secrets. It returns a row, so that it is inlined.
CREATE OR REPLACE FUNCTION "millrace"."can_decrypt"(p_id text, p_auth text, p_headers text, p_key_ids text[]) RETURNS TABLE (o_can boolean)
LANGUAGE sql STABLE AS $$
  -- not EXISTS, for which Postgres would read the secrets of all webhooks
  SELECT NOT ("millrace"."lacks_key"(p_auth, p_key_ids) OR "millrace"."lacks_key"(p_headers, p_key_ids)) AND (
    SELECT k.id FROM "millrace"."webhook_secrets" k WHERE k.webhook_id OPERATOR(pg_catalog.=) p_id
      AND (k.expires_at OPERATOR(pg_catalog.<=) pg_catalog.now()) IS NOT TRUE AND "millrace"."lacks_key"(k.sealed, p_key_ids) LIMIT 1) IS NULL
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/has_expired.sql
-- Whether an agent's subscription has ended. It still counts as active, because the agent can renew it until it is deleted.
CREATE OR REPLACE FUNCTION "millrace"."has_expired"(w "millrace"."webhooks", p_at timestamptz) RETURNS boolean
LANGUAGE sql STABLE PARALLEL SAFE AS $$
  SELECT (w.expires_at OPERATOR(pg_catalog.<=) p_at) IS TRUE
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/count_webhooks.sql
-- Counts what falls under one limit. Without p_owner, these are a customer's webhooks on a stream. With it, they are the
-- owner's subscriptions that haven't expired, and all keys of a customer are one owner, because it can create any number.
--
-- With p_hold, others who count the same wait until the caller commits, and then see what it has added. A count in the
-- caller's own statement couldn't, because its snapshot is from before the wait.
CREATE OR REPLACE FUNCTION "millrace"."count_webhooks"(p_stream_id integer, p_tenant text, p_owner text, p_hold boolean)
RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
DECLARE
  v_of_keys CONSTANT boolean := p_tenant IS NOT NULL AND starts_with(p_owner, 'key_');
BEGIN
  IF p_hold THEN
    IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
      RAISE EXCEPTION 'webhooks are counted at READ COMMITTED only' USING ERRCODE = 'MR001';
    END IF;
    PERFORM pg_advisory_xact_lock(hashtextextended('"millrace".webhooks ' ||
      CASE WHEN p_owner IS NULL OR v_of_keys THEN p_tenant ELSE p_owner END, 0));
  END IF;
  IF p_owner IS NULL THEN
    RETURN (SELECT count(*) FROM "millrace"."webhooks" w
      WHERE w.stream_id = p_stream_id AND w.tenant = p_tenant AND w.owner IS NULL);
  ELSIF v_of_keys THEN
    RETURN (SELECT count(*) FROM "millrace"."webhooks" w
      WHERE w.tenant = p_tenant AND starts_with(w.owner, 'key_') AND NOT "millrace"."has_expired"(w, clock_timestamp()));
  END IF;
  RETURN (SELECT count(*) FROM "millrace"."webhooks" w
    WHERE w.owner = p_owner AND NOT "millrace"."has_expired"(w, clock_timestamp()));
END
$$;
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
  v_has_refusals CONSTANT boolean := "millrace"."has_refusals"();
BEGIN
  FOR v_webhook IN
    SELECT w.ctid AS row, w.id, w.stream_id, w.tenant, w.format, w."offset", w.lease_token, w.lease_until > now() AS busy,
        w.id = ANY (p_waited) AS has_waited, array_position(p_streams, w.stream_id) AS place,
        "millrace"."is_due"(w, now()) AS due, "millrace"."takes_events"(w) AS takes_events, "millrace"."work_after"(w, now()) AS work_after,
        -- the first new events of its tenant, which are usually all
        ARRAY(SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = w.stream_id AND e.tenant = ANY (ARRAY[w.tenant]) AND e."offset" > w."offset"
          ORDER BY e.tenant, e."offset" LIMIT 8) AS news,
        CASE WHEN w.tenant IS NULL THEN (
          SELECT e."offset" FROM "millrace"."events" e
            WHERE e.stream_id = w.stream_id AND e."offset" > w."offset" ORDER BY e."offset" DESC LIMIT 1) END AS head,
        c.o_can AS readable
      FROM "millrace"."webhooks" w CROSS JOIN LATERAL "millrace"."can_decrypt"(w.id, w.sealed_auth, w.sealed_headers, p_key_ids) c
      WHERE w.id = ANY (p_wanted) AND "millrace"."is_active"(w) AND NOT "millrace"."has_expired"(w, now())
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
    ELSIF (v_webhook.due OR v_head > v_webhook.work_after) IS NOT TRUE THEN
      CONTINUE;
    ELSIF v_webhook.readable IS NOT TRUE THEN
      o_unreadable := o_unreadable || v_webhook.id;
      CONTINUE;
    ELSIF v_has_refusals AND NOT "millrace"."may_lease"(v_webhook.id) THEN
      o_elsewhere := o_elsewhere || v_webhook.id;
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
    IF v_page_start < v_head AND v_horizon IS NOT NULL AND v_webhook.tenant IS NOT NULL AND v_webhook.takes_events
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
-- - o_busy: webhooks that somebody holds, or that are set aside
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
  v_has_refusals CONSTANT boolean := "millrace"."has_refusals"();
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
          WHERE "millrace"."format_key"(w.stream_id, w.format) = v_format AND "millrace"."is_due"(w, v_now)
            AND (w.lease_until > v_now) IS NOT TRUE ORDER BY w.due_at;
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

    SELECT w.ctid AS row, w.stream_id, w.tenant, w.timeout_ms, w.lease_until > v_now AS busy, "millrace"."has_expired"(w, v_now) AS expired,
        -- a row under another format is moved to the right one
        "millrace"."is_active"(w) AND "millrace"."format_key"(w.stream_id, w.format) = v_format AS active,
        "millrace"."is_due"(w, v_now) IS TRUE AS due, w.due_at, w."offset", "millrace"."work_after"(w, v_now) AS work_after, w.sealed_auth, w.sealed_headers,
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
    IF v_webhook.work_after IS DISTINCT FROM v_webhook."offset" AND NOT v_webhook.due AND NOT EXISTS (
      SELECT FROM "millrace"."first_event"(v_webhook.stream_id, v_webhook.tenant, v_webhook.work_after)
    ) THEN
      v_webhook.first := NULL;
    END IF;
    IF v_webhook.busy THEN
      o_busy := o_busy || v_id;
      CONTINUE;
    ELSIF v_webhook.active IS NOT TRUE OR (NOT v_webhook.due AND v_webhook.first IS NULL) OR v_id = ANY (o_ids) THEN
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
          WHERE "millrace"."format_key"(w.stream_id, w.format) = v_format AND "millrace"."is_due"(w, v_now) AND w.tenant IS NOT NULL
            AND (SELECT true FROM "millrace"."webhooks" t WHERE t.tenant IS NOT NULL ORDER BY t.stream_id, t.tenant LIMIT 1)
          ORDER BY w.due_at;
      ELSE
        -- There are usually few. If not, the rest wait for their turn among the tenants.
        CLOSE v_cursor;
        OPEN v_cursor NO SCROLL FOR SELECT w.id, w.due_at FROM (
            SELECT w.id, w.due_at, "millrace"."is_due"(w, v_now) AS is_due FROM "millrace"."webhooks" w WHERE w.tenant IS NULL
              ORDER BY w.stream_id, "millrace"."format_key"(w.stream_id, w.format) LIMIT 1024) w
          WHERE w.is_due;
      END IF;
      CONTINUE;
    END IF;

    IF v_webhook.first > coalesce((p_horizons ->> v_webhook.stream_id::text)::bigint, 0) AND v_webhook.stream_id <> ALL (v_computed) THEN
      p_horizons := p_horizons || jsonb_build_object(v_webhook.stream_id, ("millrace"."horizon"(v_webhook.stream_id)).o_horizon);
      v_computed := v_computed || v_webhook.stream_id;
    END IF;
    IF NOT v_webhook.due AND v_webhook.first > (p_horizons ->> v_webhook.stream_id::text)::bigint THEN
      o_held := true;
    ELSIF NOT (SELECT c.o_can FROM "millrace"."can_decrypt"(v_id, v_webhook.sealed_auth, v_webhook.sealed_headers, p_key_ids) c) THEN
      o_unreadable := (o_unreadable || v_id)[1:20];
    ELSIF v_has_refusals AND NOT "millrace"."may_lease"(v_id) THEN
      o_busy := o_busy || v_id;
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
-- From drizzle/functions/webhooks/claim_backlog_3.sql
-- Leases up to p_limit webhooks for a drain, as waiting_webhooks finds them. p_formats is from known_formats (W11).
-- A webhook stays in the backlog until a later call finds it done, so nothing is lost if the drain is killed.
--
-- o_waiting: how many more there are for other drains, counted up to 20. o_more: call again at once. o_held: an open
-- transaction holds back some work. p_horizons: see fill_backlog_2.
CREATE OR REPLACE FUNCTION "millrace"."claim_backlog_3"(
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
-- From drizzle/functions/webhooks/known_formats_2.sql
-- The format keys of the webhooks that a process may take. p_format_keys lists its formats as 'format STREAM NAME'.
--
-- It would skip the events for which it has no text. So it leaves a chat format alone, unless it also lists each type for
-- which the current deployment has one, as 'text STREAM NAME TYPE'.
CREATE OR REPLACE FUNCTION "millrace"."known_formats_2"(p_format_keys text[]) RETURNS text[]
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
-- From drizzle/functions/legacy/claim_backlog_2.sql
-- For calls of `find_work` that began before 0.9.0 replaced it.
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
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  SELECT * INTO p_horizons, o_ids, o_heads, o_unreadable, o_waiting, o_more, o_held
    FROM "millrace"."claim_backlog_3"(p_token, p_lease_ms, p_limit, p_timeout_ms, p_key_ids, "millrace"."known_formats_2"(p_key_ids), p_horizons);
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
                  AND "millrace"."is_active"(w) ORDER BY w.tenant) w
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
-- From drizzle/functions/webhooks/route_to_webhooks.sql
-- Finds the webhooks of the tenants that have new events. Those that other workers hold are in o_elsewhere: these workers
-- look at their own webhooks themselves. The arrays are parallel: streams, the offset up to which their events were handed
-- out before, and their horizon. It stops when it has found p_limit / 2 free webhooks, or has read about 10,000 events of
-- streams that have more. o_through has the offset that it reached in each stream, and o_more says whether there is more.
--
-- It leaves out webhooks whose format isn't in p_formats. Each worker has its own offsets, so those that have it still find them.
--
-- It looks at one stream and a limited number of events at a time, so that each plan walks along an index.
--
-- It relies on its callers' planner settings, because setting them again would cost every event.
CREATE OR REPLACE FUNCTION "millrace"."route_to_webhooks"(
  p_stream_ids integer[],
  p_after bigint[],
  p_horizons bigint[],
  p_limit integer,
  p_token uuid,
  p_formats text[],
  OUT o_webhook_ids text[],
  OUT o_elsewhere text[],
  OUT o_through bigint[],
  OUT o_more boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  -- Each event may be for a different webhook, and it's no use to look up many more than a claim can lease.
  v_step integer := least(greatest(p_limit, 20), 1000);
  v_read integer := 0;
  v_stream integer;
  v_after bigint;
  v_end bigint;
  -- The tokens of a worker begin alike.
  v_worker text := left(p_token::text, 18);
  -- how many webhooks nobody held
  v_free integer := 0;
  v_webhook record;
BEGIN
  o_webhook_ids := '{}';
  o_elsewhere := '{}';
  o_through := '{}';
  o_more := false;
  FOR n IN 1 .. cardinality(p_stream_ids) LOOP
    v_stream := p_stream_ids[n];
    v_after := greatest(p_after[n], 0);
    WHILE v_after < p_horizons[n] AND 2 * v_free < p_limit AND v_read < 10000 LOOP
      v_end := p_horizons[n];
      IF v_end - v_after > v_step THEN
        v_end := coalesce((
          SELECT e."offset" FROM "millrace"."events" e
            WHERE e.stream_id = v_stream AND e."offset" > v_after AND e."offset" <= p_horizons[n]
            ORDER BY e."offset" OFFSET v_step - 1 LIMIT 1), v_end);
        v_read := v_read + CASE WHEN v_end < p_horizons[n] THEN v_step ELSE 0 END;
      END IF;
      FOR v_webhook IN
        SELECT w.* FROM (
            SELECT e.tenant, max(e."offset") AS "offset" FROM "millrace"."events" e
              WHERE e.stream_id = v_stream AND e."offset" > v_after AND e."offset" <= v_end AND e.tenant IS NOT NULL
              GROUP BY e.tenant
          ) t
          -- BETWEEN and ORDER BY make Postgres use the index on stream and tenant, because only that one has this order.
          -- With `=`, it may use the index on streams if it expects few webhooks.
          CROSS JOIN LATERAL (
            SELECT w.id, w.lease_token, w.lease_until > now() AS busy FROM "millrace"."webhooks" w
              WHERE w.stream_id = v_stream AND w.tenant BETWEEN t.tenant AND t.tenant AND w."offset" < t."offset"
                AND "millrace"."is_active"(w) AND "millrace"."format_key"(w.stream_id, w.format) = ANY (p_formats)
              ORDER BY w.tenant) w
      LOOP
        IF v_webhook.busy IS NOT TRUE THEN
          v_free := v_free + 1;
        ELSIF left(v_webhook.lease_token::text, 18) <> v_worker THEN
          o_elsewhere := o_elsewhere || v_webhook.id;
          CONTINUE;
        END IF;
        o_webhook_ids := o_webhook_ids || v_webhook.id;
      END LOOP;
      -- If others hold all of these webhooks, take longer and longer steps: each looks up a tenant only once.
      IF v_free = 0 THEN
        v_step := least(2 * v_step, 10000);
      END IF;
      v_after := v_end;
    END LOOP;
    o_more := o_more OR v_after < p_horizons[n];
    o_through := o_through || v_after;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/describe_webhooks.sql
-- Returns everything that is needed to deliver to some webhooks, as a JSON object that has a list for each field: Postgres
-- writes that in a third of the time that a list of objects takes. The three arrays are parallel: p_offsets has the offset
-- to continue after (null: the webhook's own), and p_heads has the offset of its last event, if known. Secrets are in lists of
-- their own, with the position of their webhook. Deliveries in trouble are only looked up for webhooks that have any.
-- A large filter is left out, and has a stamp instead: see src/webhooks/engine/claim/large-filters.ts.
CREATE OR REPLACE FUNCTION "millrace"."describe_webhooks"(p_ids text[], p_offsets bigint[], p_heads bigint[])
RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_default_disable_ms CONSTANT bigint := 5 * 86400000;
  v_usual text;
  v_has_rare boolean;
  v_agents json[] := array_fill(NULL::json, ARRAY[cardinality(p_ids)]);
  v_troubles json[] := v_agents;
  -- left out unless one of them logs answers
  v_logging text;
BEGIN
  SELECT json_build_object(
      'id', array_agg(t.id), 'streamId', array_agg(t.stream_id), 'stream', array_agg((SELECT s.name FROM "millrace"."streams" s WHERE s.id = t.stream_id)),
      'tenant', array_agg(t.tenant), 'url', array_agg(t.url), 'types', array_agg(to_json(t.types)),
      'filter', array_agg(CASE WHEN NOT t.has_large_filter THEN t.filter END),
      'filterStamps', json_object_agg(t.id, extract(epoch FROM t.updated_at)::text) FILTER (WHERE t.has_large_filter),
      'ordering', array_agg(t.ordering), 'format', array_agg(t.format),
      'maxAttempts', array_agg(t.max_attempts), 'signature', array_agg(t.signature),
      'scheduleMs', array_agg(to_json(t.schedule_ms)), 'jitterPercent', array_agg(t.jitter_percent),
      'giveUpOn', json_object_agg(t.id, t.give_up_on) FILTER (WHERE t.give_up_on IS NOT NULL),
      'disableAfterMs', json_object_agg(t.id, t.disable_after_ms) FILTER (WHERE t.disable_after_ms IS DISTINCT FROM v_default_disable_ms),
      'timeoutMs', array_agg(t.timeout_ms), 'rateLimit', array_agg(t.rate_limit), 'headers', array_agg(t.headers),
      'eventHeaders', array_agg(t.event_headers), 'headerPrefix', array_agg(t.header_prefix),
      'credentials', json_object_agg(t.id, json_build_object('auth', t.sealed_auth, 'headers', t.sealed_headers))
        FILTER (WHERE t.credentials_origin IS NOT NULL),
      'notes', json_object_agg(t.id, json_build_object('description', t.description, 'metadata', t.metadata))
        FILTER (WHERE t.format NOT IN ('standard', 'raw', 'cloudevents', 'cloudevents-binary', 'mcp')),
      'offset', array_agg(coalesce(c."offset", t."offset")), 'head', array_agg(c.head), 'saturated', array_agg(t.saturated),
      'settled', array_agg(t.settled), 'dueInMs', array_agg(ceil(extract(epoch FROM t.due_at - now()) * 1000)),
      'expiresInMs', array_agg(ceil(extract(epoch FROM t.expires_at - now()) * 1000)),
      'format1Through', (SELECT i.format_1_through FROM "millrace"."installation" i WHERE i.singleton = 1),
      'version', array_agg(t.lease_version), 'secrets', (
        SELECT json_build_object('of', array_agg(k.position - 1), 'id', array_agg(k.id), 'sealed', array_agg(k.sealed),
            'expiresInMs', array_agg(ceil(extract(epoch FROM k.expires_at - now()) * 1000)))
          FROM (
            SELECT c.position, k.* FROM unnest(p_ids) WITH ORDINALITY AS c (id, position)
              CROSS JOIN LATERAL (
                SELECT k.id, k.sealed, k.expires_at, k.created_at FROM "millrace"."webhook_secrets" k
                  WHERE k.webhook_id = c.id AND (k.expires_at IS NULL OR k.expires_at > now()) OFFSET 0) k
              ORDER BY c.position, k.expires_at DESC NULLS FIRST, k.created_at DESC
          ) k)),
      -- old dead letters are nothing that a worker has to know
      bool_or(t.format = 'mcp' OR t.log_answers OR greatest(t.slowed_until, t.failing_since, t.took_refused_at) > now() - interval '2 minutes'
        OR t.takeover_version = t.lease_version OR coalesce(
        (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = t.id AND d."offset" > t."offset" ORDER BY d."offset" LIMIT 1),
        (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = t.id AND d.state <> 'dead' ORDER BY d.unit LIMIT 1)
      ) IS NOT NULL)
    INTO v_usual, v_has_rare
    FROM unnest(p_ids, p_offsets, p_heads) AS c (id, "offset", head)
    -- OFFSET 0 makes Postgres use the index for each webhook, even if it misjudges the size of the table
    CROSS JOIN LATERAL (
      SELECT w.*, "millrace"."is_large_filter"(w.filter) AS has_large_filter FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) t;
  IF v_has_rare THEN
    SELECT array_agg(CASE WHEN w.format = 'mcp' THEN json_build_object('event', w.subscription ->> 'event',
          'lost', coalesce(w.lost_through > w."offset", false), 'numbers', CASE WHEN w.tenant IS NOT NULL THEN (
            SELECT left("millrace"."tenant_secret"(i.id, w.tenant), 24) FROM "millrace"."installation" i) END) END),
        array_agg(CASE WHEN (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id LIMIT 1) IS NOT NULL
            OR w.takeover_version = w.lease_version
            OR greatest(w.slowed_until, w.took_refused_at) > now() - interval '2 minutes'
          THEN json_build_object(
            'isTakeover', w.takeover_version = w.lease_version,
            'failures', CASE WHEN w.failing_since IS NULL THEN 0 WHEN w.is_in_outage THEN 2 ELSE 1 END,
            'takesRefusedMs', ceil(1000 * extract(epoch FROM w.took_refused_at + interval '2 minutes' - now())),
            'slowed', CASE WHEN greatest(w.slowdown_ends_at, w.slowed_until) > now() OR w.failing_since IS NOT NULL THEN json_build_object(
              'pauseMs', coalesce(ceil(1000 * extract(epoch FROM w.slowed_until - now())), -60000), -- none: as if it were long over
              'rate', CASE WHEN w.slowdown_ends_at > now() THEN w.slowed_rate END,
              'endsInMs', ceil(1000 * extract(epoch FROM w.slowdown_ends_at - now())), 'futileRounds', 0, -- only 0.8.0 reads it
              'failing', CASE WHEN w.failing_since IS NOT NULL THEN json_build_object(
                'ms', ceil(extract(epoch FROM now() - w.failing_since) * 1000),
                'refused', (SELECT count(*) FROM (
                  SELECT d.first_failed_at, d.first_status FROM "millrace"."deliveries" d
                    WHERE d.webhook_id = w.id ORDER BY d."offset" DESC LIMIT 32) d
                  WHERE d.first_failed_at > w.failing_since - interval '100 milliseconds' AND d.first_status IN (429, 503))) END) END,
            'units', (SELECT json_agg(DISTINCT d.unit) FROM "millrace"."deliveries" d
              WHERE NOT p.has_many_units AND d.webhook_id = w.id AND d.state <> 'dead' AND d.unit IS NOT NULL),
            'recorded', (SELECT json_agg(d."offset") FROM "millrace"."deliveries" d
              WHERE d.webhook_id = w.id AND d."offset" > w."offset"),
            'unorderedRetries', (SELECT count(*) FROM (
              SELECT FROM "millrace"."deliveries" d
                WHERE d.webhook_id = w.id AND d.state = 'retrying' AND d.unit IS NULL LIMIT 1000) t), 'hasUnlistedUnits', p.has_many_units) END),
        '"logAnswers" : ' || (json_object_agg(w.id, true) FILTER (WHERE w.log_answers))::text || ', '
      INTO v_agents, v_troubles, v_logging
      FROM unnest(p_ids) AS c (id)
      LEFT JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w ON true
      CROSS JOIN LATERAL (
        SELECT
          -- A recovery can queue any number of keys, too many to list in each claim. Without the list, the worker must take no
          -- new events. follow_recoveries ends that.
          w.recovery_version IS NOT NULL AND w.ordering = 'key' AND (
            SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d.state = 'retrying' ORDER BY d.due_at OFFSET 999 LIMIT 1
          ) IS NOT NULL AND (
            SELECT d.unit FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d.state <> 'dead' ORDER BY d.unit LIMIT 1
          ) IS NOT NULL AS has_many_units OFFSET 0) p;
  END IF;
  RETURN format('{"agent" : %s, "trouble" : %s, %s', to_json(v_agents), to_json(v_troubles), v_logging) || substr(v_usual, 2);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/claim_webhooks_and_events_2.sql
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
CREATE OR REPLACE FUNCTION "millrace"."claim_webhooks_and_events_2"(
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
  v_formats text[] := "millrace"."known_formats_2"(p_format_keys);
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
-- From drizzle/functions/legacy/with_saturating_count.sql
-- 0.7.0 and 0.8.0 don't know `hasUnlistedUnits` in the result of describe_webhooks. The highest count keeps them from taking new events too.
CREATE OR REPLACE FUNCTION "millrace"."with_saturating_count"(p_described text) RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN CASE WHEN strpos(p_described, '"hasUnlistedUnits" : true') = 0 THEN p_described
    ELSE regexp_replace(p_described, '"unorderedRetries" : [0-9]+, "hasUnlistedUnits" : true', '"unorderedRetries" : 2147483647', 'g') END;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/legacy/claim_webhooks_and_events.sql
-- claim_webhooks_and_events_2 for 0.7.0 and 0.8.0, which list their formats and 'short lease' among the ids of their keys.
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
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  SELECT * INTO o_webhooks, o_pages, o_unreadable, o_busy, o_elsewhere, o_routed, o_more, o_held, o_active, o_next_due_in_ms,
      o_installation_id, o_environment, o_ours
    FROM "millrace"."claim_webhooks_and_events_2"(p_all, p_stream_ids, p_routed, p_ids, p_token, p_lease_ms, 'short lease' = ANY (p_key_ids),
      p_limit, p_tenant_limit, p_environment, p_key_ids, array_remove(p_key_ids, 'short lease'), p_page_events, p_page_bytes, p_positions);
  o_webhooks := "millrace"."with_saturating_count"(o_webhooks);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/claim_webhooks_for_news_2.sql
-- The small claim of a forwarder: a few new events in one stream, after the caller's position, for tenants' webhooks that have nothing
-- older to send. It looks for no retries and no lost workers. If it meets anything else, it has written nothing yet, and makes the
-- full claim instead: claim_webhooks_and_events, which explains the arguments.
--
-- The result is a list of texts between \x1E, which JSON can't contain: see src/webhooks/engine/claim/small-claim.ts.
CREATE OR REPLACE FUNCTION "millrace"."claim_webhooks_for_news_2"(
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
        CONTINUE WHEN v_row.format_key <> ALL ("millrace"."known_formats_2"(p_format_keys));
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

  v_full := "millrace"."claim_webhooks_and_events_2"(false, ARRAY[p_stream_id], ARRAY[p_position], '{}', p_token, p_lease_ms, p_has_grace,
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
-- From drizzle/functions/legacy/claim_webhooks_for_news.sql
-- claim_webhooks_for_news_2 for 0.8.0. The second text of the result has the webhooks, and the later ones have users' data.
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
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_texts text[] := string_to_array("millrace"."claim_webhooks_for_news_2"(p_stream_id, p_position, p_token, p_lease_ms, p_has_grace, p_limit,
    p_tenant_limit, p_environment, p_key_ids, p_format_keys, p_page_events, p_page_bytes, p_positions), E'\x1E');
BEGIN
  v_texts[2] := "millrace"."with_saturating_count"(v_texts[2]);
  RETURN array_to_string(v_texts, E'\x1E');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/tidy_deliveries.sql
-- Checks about p_limit deliveries after p_position for events that are gone. It deletes their dead letters after 30 days. Their retries
-- become dead letters if the webhook is stopped, because then no worker does that. Like a seek, this publishes no `webhook.exhausted`.
-- o_position is null at the end of the table.
--
-- It only reads deliveries below a stream's first event, or among the events that retention has left for a reader.
CREATE OR REPLACE FUNCTION "millrace"."tidy_deliveries"(p_position text[], p_limit integer, OUT o_position text[], OUT o_removed integer)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_id text := coalesce(p_position[1], '');
  v_after bigint := p_position[2];
  v_endless CONSTANT bigint := 9223372036854775807;
  v_left integer := p_limit;
  v_webhook record;
  v_page record;
  v_count integer;
  -- each takes several statements, with its webhook locked
  v_may_give_up integer := p_limit / 10;
  v_row record;
BEGIN
  o_removed := 0;
  WHILE v_left > 0 LOOP
    IF v_after IS NULL THEN
      v_id := (SELECT d.webhook_id FROM "millrace"."deliveries" d WHERE d.webhook_id > v_id ORDER BY d.webhook_id, d."offset" LIMIT 1);
      IF v_id IS NULL THEN
        RETURN;
      END IF;
    END IF;
    SELECT w.stream_id, greatest((SELECT upper(h.offsets) FROM "millrace"."held_ranges" h WHERE h.stream_id = w.stream_id), coalesce((
        SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = w.stream_id AND e."offset" > (SELECT s.starts_after FROM "millrace"."streams" s WHERE s.id = w.stream_id)
          ORDER BY e."offset" LIMIT 1), v_endless)) AS below
      INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = v_id;
    SELECT count(*), max(d."offset") AS last,
        array_agg(d."offset") FILTER (WHERE d.is_gone AND d.state = 'dead') AS dead,
        array_agg(d."offset") FILTER (WHERE d.is_gone AND d.state <> 'dead') AS waiting INTO v_page
      FROM (
        SELECT d."offset", d.state, (SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_webhook.stream_id AND e."offset" = d."offset") IS NULL AS is_gone
          FROM "millrace"."deliveries" d
          WHERE d.webhook_id = v_id AND d."offset" > coalesce(v_after, -v_endless) AND d."offset" < v_webhook.below
          ORDER BY d."offset" LIMIT v_left) d;
    IF v_page.dead IS NOT NULL THEN
      DELETE FROM "millrace"."deliveries" d WHERE d.ctid = ANY (ARRAY(
        SELECT o.ctid FROM "millrace"."deliveries" o
          WHERE o.webhook_id = v_id AND o."offset" = ANY (v_page.dead) AND o.state = 'dead' AND o.updated_at < now() - interval '720 hours'
          ORDER BY o."offset" FOR UPDATE SKIP LOCKED));
      GET DIAGNOSTICS v_count = ROW_COUNT;
      o_removed := o_removed + v_count;
    END IF;
    -- an erasure locks deliveries before their webhook, so it could deadlock with this
    PERFORM FROM "millrace"."webhooks" w
      WHERE v_page.waiting IS NOT NULL AND w.id = v_id AND "millrace"."is_stopped"(w) AND (w.lease_until > now()) IS NOT TRUE
        AND (SELECT t.erasing_since FROM "millrace"."tenants" t WHERE t.name = w.tenant) IS NULL
      FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
      -- `|| ''` hides the partial index of waiting deliveries, which would read all of the webhook's
      FOR v_row IN
        SELECT d."offset" FROM "millrace"."deliveries" d
          WHERE d.webhook_id = v_id AND d."offset" = ANY (v_page.waiting) AND d.state || '' <> 'dead' ORDER BY d."offset" FOR UPDATE SKIP LOCKED
      LOOP
        PERFORM "millrace"."give_up_delivery"(v_id, v_row."offset", false, 1);
        UPDATE "millrace"."deliveries" d SET last_error = 'the event was trimmed from the stream before it could be delivered',
            last_status = NULL, last_answer = NULL, answer_attempt_id = NULL
          WHERE d.webhook_id = v_id AND d."offset" = v_row."offset";
        v_may_give_up := v_may_give_up - 1;
        IF v_may_give_up <= 0 THEN
          o_position := ARRAY[v_id, v_row."offset"::text];
          RETURN;
        END IF;
      END LOOP;
    END IF;
    v_after := CASE WHEN v_page.count = v_left THEN v_page.last END;
    v_left := v_left - greatest(v_page.count, 5);
  END LOOP;
  o_position := ARRAY[v_id, v_after::text];
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/owed_events_2.sql
-- Lists the readers that haven't read some of a stream's events, each with those events and its own offset. p_offsets is in order, and
-- p_tenants has their tenants. It only asks the readers of these tenants and those of all events, so other customers cost nothing.
--
-- A reader is plain if its offset alone says which of these events it is done with. Plain readers with the same tenant and types share one
-- search, so those that have stopped cost little. The others go by unread_events.
--
-- @param p_holders it may leave out those for which retention doesn't wait: see hold_of
CREATE OR REPLACE FUNCTION "millrace"."owed_events_2"(p_stream_id integer, p_offsets bigint[], p_tenants text[], p_holders boolean)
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
        -- BETWEEN and ORDER BY choose the indexes, as in fill_backlog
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
-- From drizzle/functions/legacy/named_flags.sql
-- 0.7.0 and 0.8.0 pass the flags of a flush as a sum of bits. This returns them as flush_outcomes_2 takes them.
CREATE OR REPLACE FUNCTION "millrace"."named_flags"(p_ids text[], p_flags integer[],
  OUT o_releases boolean[], OUT o_renews boolean[], OUT o_succeeded boolean[], OUT o_flags jsonb, OUT o_exhausted text[])
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  SELECT coalesce(array_agg(l.bits & 1 <> 0), '{}'), array_agg(l.bits & 2 <> 0), array_agg(l.bits & 8 <> 0),
      jsonb_object_agg(l.id, ARRAY(
        SELECT f.name FROM unnest('{4,16,32,64,256,512}'::integer[], '{saturated,failed,troubled,changed,recovered,isInOutage}'::text[]) AS f (bit, name)
          WHERE l.bits & f.bit <> 0)) FILTER (WHERE l.bits & ~(1 | 2 | 8) <> 0),
      coalesce(array_agg(l.id) FILTER (WHERE l.bits & 128 <> 0), '{}')
    INTO o_releases, o_renews, o_succeeded, o_flags, o_exhausted FROM unnest(p_ids, p_flags) AS l (id, bits);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/end_single_tries_2.sql
-- The step of flush_outcomes that gives an event up again if its one try in a recovery has failed (W22). Workers don't know of that
-- rule, so this corrects what they report: the log says `dead`, and the failure neither disables the webhook nor makes it count as
-- failing. o_counted is the log without those tries. p_held_ids are locked, and the other arguments are those of flush_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."end_single_tries_2"(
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
-- From drizzle/functions/legacy/end_single_tries.sql
-- For calls of `flush_outcomes` that began before 0.9.0 replaced it. Bit 16 is `failed`.
CREATE OR REPLACE FUNCTION "millrace"."end_single_tries"(
  p_held_ids text[], p_ids text[], p_rows json, INOUT p_flags integer[], INOUT p_disable json, INOUT p_log json, OUT o_counted json)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_named record := "millrace"."named_flags"(p_ids, p_flags);
BEGIN
  SELECT * INTO v_named.o_flags, p_disable, p_log, o_counted FROM "millrace"."end_single_tries_2"(p_held_ids, p_rows, v_named.o_flags, p_disable, p_log);
  p_flags := ARRAY(SELECT CASE WHEN v_named.o_flags -> l.id ? 'failed' THEN l.bits ELSE l.bits & ~16 END FROM unnest(p_ids, p_flags) AS l (id, bits));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/hold_of.sql
-- On what terms retention waits for a reader (U2); null: it doesn't, or the reader is gone. With `keepUnread`, it waits for all but the
-- consumers of tenants, so that customers can't fill the operator's disk. It always waits for jobs (J3), for the consumers that
-- Millrace runs, and for webhooks whose format is missing (W11).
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
    WHERE s.id = p_stream_id AND CASE
      WHEN p_kind = 'job' THEN true
      WHEN p_kind = 'consumer' THEN p_tenant = '' AND (s.keep_unread OR EXISTS (SELECT FROM "millrace"."managed_consumer"(p_stream_id, p_name)))
      ELSE s.keep_unread OR (
        SELECT NOT "millrace"."is_stopped"(w) AND (
            SELECT f.o_is_kept FROM "millrace"."formats_in_use"() f WHERE f.o_stream_id = p_stream_id AND f.o_name = w.format)
          FROM "millrace"."webhooks" w WHERE w.id = p_name) END;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/find_work_2.sql
-- Everything that a drain needs to go on, in one statement: it claims webhooks with their first events, lists the queues
-- that have something for their targets or its jobs, and says what is left and when more is due.
-- src/runtime/drains/find-work.ts describes the request and the results. They are JSON, so that deployments of different versions
-- can call the same function.
--
-- A drain only gets work while it holds one of `maxDrains` slots. It gives its slot back with the call that finds nothing
-- more to do. With `countsConnections`, it only gets a slot if Postgres has four free connections for each drain, which is
-- the most that one opens. So the app keeps some even if all drains open theirs at once. One drain may always work, and
-- a cron run beside it, which has more time than some.
CREATE OR REPLACE FUNCTION "millrace"."find_work_2"(p_request json, OUT o_facts text, OUT o_webhooks text, OUT o_pages text)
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
BEGIN
  SELECT * INTO v_ask FROM json_to_record(p_request) AS r (
    environment text, "keyIds" text[], "formatKeys" text[], "streamIds" integer[], drain uuid, "maxDrains" integer, busy boolean,
    "cronTimeoutMs" integer, token uuid, "leaseMs" integer, "limit" integer, "timeoutMs" integer, "pageEvents" integer,
    "tenantEvents" integer, "pageBytes" integer, "webhookIds" text[], "readyCount" integer, deployment jsonb,
    "countsConnections" boolean, "wakesApps" boolean, worker json, "lockTimeoutMs" text);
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
  v_routed := "millrace"."route_to_jobs_2"();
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

  v_filled := "millrace"."fill_backlog_2"(v_ask."streamIds",
    CASE WHEN v_ask."cronTimeoutMs" IS NULL THEN interval '36 hours' ELSE interval '1 hour' END, v_routed.o_horizons);
  v_now := clock_timestamp();
  v_formats := "millrace"."known_formats_2"(v_ask."formatKeys");
  v_claim := "millrace"."claim_backlog_3"(v_ask.token, v_ask."leaseMs",
    CASE WHEN v_slot IS NULL THEN 0 ELSE v_ask."limit" END, v_ask."timeoutMs", v_ask."keyIds", v_formats, v_filled.p_horizons);
  IF v_claim.o_ids <> '{}' THEN
    o_webhooks := "millrace"."describe_webhooks"(v_claim.o_ids, '{}', v_claim.o_heads);
    o_pages := "millrace"."first_pages_2"(v_claim.o_ids, least(v_ask."pageEvents", (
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
      "millrace"."set_aside_until"('{webhook,events}'),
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
-- From drizzle/functions/legacy/find_work.sql
-- find_work_2 for 0.7.0 and 0.8.0, which list their formats among the ids of their keys.
CREATE OR REPLACE FUNCTION "millrace"."find_work"(p_request json, OUT o_facts text, OUT o_webhooks text, OUT o_pages text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  SELECT f.o_facts, "millrace"."with_saturating_count"(f.o_webhooks), f.o_pages INTO o_facts, o_webhooks, o_pages
    FROM "millrace"."find_work_2"((p_request::jsonb || jsonb_build_object('formatKeys', p_request -> 'keyIds'))::json) f;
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
          WHERE h.id BETWEEN l.id AND l.id AND h.lease_token = l.token AND h.lease_version = l.version AND "millrace"."is_active"(h)
            AND NOT h.saturated AND num_nonnulls(h.due_at, h.settled, h.failing_since, h.disable_after) = 0
          ORDER BY h.id DESC LIMIT 1 FOR UPDATE SKIP LOCKED) h
      WHERE w.ctid = h.row
      RETURNING w.id
  )
  SELECT ARRAY(SELECT r.id FROM released r) INTO v_released;
  RETURN v_released;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/units_to_promote_2.sql
-- Returns p_promote for write_deliveries, with all units in p_rows whose webhook was changed after the claim: their head may have
-- been given up (W14), and the worker doesn't know that yet. The arguments are those of flush_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."units_to_promote_2"(p_ids text[], p_flags jsonb, p_versions bigint[], p_rows json, p_promote json)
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
-- From drizzle/functions/webhooks/plan_tries_2.sql
-- The step of flush_outcomes that moves the next tries of webhooks in trouble: later if the worker has slowed down (W19),
-- and earlier after a recovery or for events that wait (W18). p_held_ids are locked, and their deliveries are written. The other
-- arguments are those of flush_outcomes.
--
-- An early try moves a retry's `due_at`, and keeps its time by the schedule in `planned_at`. write_deliveries moves it back if
-- the try fails. The database does both, so that a worker of an earlier release uses up no attempt either.
CREATE OR REPLACE FUNCTION "millrace"."plan_tries_2"(p_held_ids text[], p_ids text[], p_succeeded boolean[], p_flags jsonb, p_rows json, p_log json)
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
-- From drizzle/functions/webhooks/follow_recoveries_2.sql
-- The step of flush_outcomes for webhooks on which recover_webhook was called (W22). p_held_ids are locked, and their deliveries are
-- written. The other arguments are those of flush_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."follow_recoveries_2"(p_held_ids text[], p_ids text[], p_flags jsonb, p_versions bigint[], p_rows json)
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
-- From drizzle/functions/webhooks/write_webhooks_2.sql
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
CREATE OR REPLACE FUNCTION "millrace"."write_webhooks_2"(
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
-- From drizzle/functions/webhooks/flush_outcomes_2.sql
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
CREATE OR REPLACE FUNCTION "millrace"."flush_outcomes_2"(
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
    SELECT * INTO p_flags, p_disable, p_log, v_counted FROM "millrace"."end_single_tries_2"(v_held.o_ids, p_rows, p_flags, p_disable, p_log);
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
    v_dead := "millrace"."write_deliveries"(v_written, p_rows, "millrace"."units_to_promote_2"(p_ids, p_flags, p_versions, p_rows, p_promote), p_log);
  END IF;
  IF v_held.o_not_healthy IS NOT NULL OR p_rows IS NOT NULL THEN
    PERFORM "millrace"."plan_tries_2"(v_written || v_held.o_not_healthy, p_ids, p_succeeded, p_flags, p_rows, p_log);
    PERFORM "millrace"."follow_recoveries_2"(v_written, p_ids, p_flags, p_versions, p_rows) WHERE p_rows IS NOT NULL;
  END IF;
  IF p_success_counts IS NOT NULL THEN
    PERFORM "millrace"."log_successes"(p_ids, p_success_counts, p_successes, coalesce(v_held.o_busy || v_held.o_lost, '{}'));
  END IF;
  v_now := "millrace"."write_webhooks_2"(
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
-- From drizzle/functions/legacy/flush_outcomes.sql
-- flush_outcomes_2 for 0.7.0 and 0.8.0.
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
  v_named record := "millrace"."named_flags"(p_ids, p_flags);
BEGIN
  SELECT * INTO o_news, o_busy, o_lost FROM "millrace"."flush_outcomes_2"(p_ids, p_tokens, p_offsets, v_named.o_releases, v_named.o_renews,
    v_named.o_succeeded, p_versions, v_named.o_flags, p_disable, p_settled, p_rows, p_promote, p_log, p_success_counts, p_successes, p_lease_ms);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/legacy/follow_recoveries.sql
-- For calls of `flush_outcomes` that began before 0.9.0 replaced it.
CREATE OR REPLACE FUNCTION "millrace"."follow_recoveries"(p_held_ids text[], p_ids text[], p_flags integer[], p_versions bigint[], p_rows json)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_named record := "millrace"."named_flags"(p_ids, p_flags);
BEGIN
  PERFORM "millrace"."follow_recoveries_2"(p_held_ids, p_ids, v_named.o_flags, p_versions, p_rows);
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
        'deletes', NOT s.keep_unread AND coalesce(s.retain_age_ms, s.retain_count) IS NOT NULL))
      FROM "millrace"."streams" s WHERE s.id BETWEEN v_low AND v_high);
  v_stalled integer := 0;
  v_recent integer := 0;
  v_reader record;
BEGIN
  FOR v_reader IN
    SELECT r.*, s.allowed, r.updated_at + s.allowed > now() AS is_recent FROM (
        (SELECT o.stream_id, 'consumer'::text AS kind, o.tenant, o.consumer AS name, o."offset", o.updated_at, false AS has_retry
          FROM "millrace"."streams" s CROSS JOIN LATERAL (
            SELECT * FROM "millrace"."offsets" o WHERE o.stream_id = s.id AND o.tenant = '' ORDER BY o.consumer) o
          WHERE s.id BETWEEN v_low AND v_high LIMIT p_scan / 10)
        UNION ALL
        SELECT w.stream_id, 'webhook', coalesce(w.tenant, ''), w.id, w."offset", w.updated_at, w.due_at IS NOT NULL FROM (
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
          (v_streams -> r.stream_id::text -> 'deletes')::boolean AS deletes) s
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
--> statement-breakpoint
-- From drizzle/functions/legacy/known_formats.sql
-- For calls that began before 0.9.0 replaced their function. p_key_ids has the format keys too.
CREATE OR REPLACE FUNCTION "millrace"."known_formats"(p_key_ids text[]) RETURNS text[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN "millrace"."known_formats_2"(p_key_ids);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/webhooks_behind.sql
-- Lists up to p_scan active webhooks that have an event which they haven't tried, the oldest first. o_since: when the oldest was
-- published. o_capped: there may be others.
--
-- With fewer than p_scan webhooks, or only a few for each stream, it checks each. Otherwise, it checks those that are leased, are in
-- the backlog, or have events that the backlog doesn't cover yet. If that can't tell, it also checks up to ten times p_scan others.
--
-- @param p_before only events from before then, and no webhooks whose events wait for a retry or a pause; null: all
CREATE OR REPLACE FUNCTION "millrace"."webhooks_behind"(
  p_before timestamptz, p_scan integer, OUT o_ids text[], OUT o_since timestamptz, OUT o_capped boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  -- looking at a stream costs as much as checking two webhooks
  v_few CONSTANT integer := greatest(p_scan, 2 * (SELECT count(*) FROM "millrace"."streams"));
  v_most CONSTANT integer := greatest(10 * p_scan, v_few);
  -- unread_events would take many seconds for all customers, and in an outage the exact number doesn't matter
  v_asked CONSTANT integer := 10000;
  v_listed CONSTANT integer := least(p_scan, 5000);
  v_checks_all boolean := NOT EXISTS (SELECT w."offset" FROM "millrace"."webhooks" w OFFSET v_few - 1);
  v_reads_all boolean := v_checks_all;
  v_last jsonb;
  v_ids text[];
BEGIN
  o_capped := false;
  IF NOT v_checks_all THEN
    SELECT u.o_last, u.o_capped INTO v_last, o_capped FROM "millrace"."unrouted_events"(coalesce(p_before, 'infinity'), v_most) u;
    WITH RECURSIVE lines (format) AS (
      (SELECT b.format FROM "millrace"."backlog" b ORDER BY b.format LIMIT 1)
      UNION ALL
      SELECT (SELECT b.format FROM "millrace"."backlog" b WHERE b.format > k.format ORDER BY b.format LIMIT 1) FROM lines k WHERE k.format IS NOT NULL
    )
    SELECT array_agg(b.webhook_id), o_capped OR count(*) >= p_scan INTO v_ids, o_capped
      FROM lines k CROSS JOIN LATERAL (
        SELECT b.webhook_id FROM "millrace"."backlog" b
          WHERE b.format = k.format AND b.due_at <= CASE WHEN p_before IS NULL THEN 'infinity' ELSE now() END
          ORDER BY b.due_at LIMIT p_scan) b;
    -- the backlog is incomplete until its stream has been checked
    o_capped := o_capped OR EXISTS (SELECT FROM "millrace"."routed_streams" r WHERE r.checked_at = 'epoch' AND r.through > 0);
    v_ids := v_ids || ARRAY(SELECT unnest(l.webhook_ids) FROM "millrace"."webhook_leases" l LIMIT p_scan);
    IF o_capped THEN
      o_capped := EXISTS (SELECT w."offset" FROM "millrace"."webhooks" w OFFSET v_most);
      v_checks_all := NOT o_capped;
      v_ids := v_ids || ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE o_capped LIMIT 10 * p_scan);
    END IF;
    -- finding a webhook by an index takes about four pages
    v_reads_all := v_checks_all OR 4 * (cardinality(v_ids) + (SELECT count(*) FROM jsonb_object_keys(v_last)))
      > pg_relation_size('"millrace"."webhooks"') / 8192;
  END IF;
  WITH unrouted AS (
    SELECT split_part(l.key, ' ', 1)::integer AS stream_id, substr(l.key, strpos(l.key, ' ') + 1) AS tenant, l.value::bigint AS last
      FROM jsonb_each(v_last) l WHERE NOT v_reads_all
  ), likely AS MATERIALIZED (
    SELECT w.id, w.stream_id, w.tenant, w."offset" FROM (
        SELECT * FROM "millrace"."webhooks" w WHERE v_reads_all
          AND (v_checks_all OR w."offset" < (v_last -> concat(w.stream_id, ' ', w.tenant))::bigint OR w.id IN (SELECT unnest(v_ids)))
        UNION ALL
        (SELECT * FROM "millrace"."webhooks" w WHERE NOT v_reads_all AND w.id = ANY (v_ids) OFFSET 0)
        UNION ALL
        -- BETWEEN and ORDER BY choose the indexes
        SELECT w.* FROM unrouted u CROSS JOIN LATERAL (
            (SELECT * FROM "millrace"."webhooks" w WHERE u.tenant = '' AND w.stream_id = u.stream_id AND w.tenant IS NULL
              ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant OFFSET 0)
            UNION ALL
            (SELECT * FROM "millrace"."webhooks" w WHERE u.tenant <> '' AND w.stream_id = u.stream_id AND w.tenant BETWEEN u.tenant AND u.tenant
              ORDER BY w.tenant OFFSET 0)) w
          WHERE w."offset" < u.last AND w.id NOT IN (SELECT unnest(v_ids))) w
      WHERE "millrace"."is_active"(w) AND (p_before IS NULL OR "millrace"."takes_events"(w)) LIMIT 2 * v_most
  ), behind AS MATERIALIZED (
    SELECT w.*, f.o_first FROM likely w CROSS JOIN LATERAL "millrace"."first_event"(w.stream_id, w.tenant, w."offset") f
      ORDER BY f.o_first LIMIT v_asked
  )
  SELECT coalesce(array_agg(b.id ORDER BY b.since, b.o_first), '{}'), min(b.since),
      o_capped OR count(*) = v_listed OR (SELECT count(*) FROM likely) = 2 * v_most OR (SELECT count(*) FROM behind) = v_asked
    INTO o_ids, o_since, o_capped FROM (
      SELECT b.id, b.o_first, u.o_untried_since AS since
        FROM behind b CROSS JOIN LATERAL "millrace"."unread_events"(b.stream_id, 'webhook', coalesce(b.tenant, ''), b.id, 1) u
        WHERE u.o_untried_since < coalesce(p_before, 'infinity') AND (p_before IS NULL
          OR (SELECT e.published_at FROM "millrace"."events" e WHERE e.stream_id = b.stream_id AND e."offset" = b.o_first) < p_before)
        LIMIT v_listed) b;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/overdue_webhooks.sql
-- Lists the webhooks that may have had work due since p_before: up to p_scan with an event, and for each format as many with a retry.
-- o_capped: there may be others.
CREATE OR REPLACE FUNCTION "millrace"."overdue_webhooks"(p_before timestamptz, p_scan integer, OUT o_ids text[], OUT o_capped boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- as in webhooks_behind
  v_most CONSTANT integer := least(p_scan, 5000);
BEGIN
  SELECT b.o_ids, b.o_capped INTO o_ids, o_capped FROM "millrace"."webhooks_behind"(p_before, p_scan) b;
  SELECT o_ids || array_agg(w.id), o_capped OR count(*) >= v_most INTO o_ids, o_capped
    FROM (SELECT '' UNION ALL SELECT "millrace"."format_key"(f.o_stream_id, f.o_name) FROM "millrace"."formats_in_use"() f) k (format)
    CROSS JOIN LATERAL (
      SELECT w.id FROM "millrace"."webhooks" w
        WHERE "millrace"."format_key"(w.stream_id, w.format) = k.format AND "millrace"."is_due"(w, p_before)
        ORDER BY w.due_at LIMIT v_most) w;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/legacy/plan_tries.sql
-- For calls of `flush_outcomes` that began before 0.9.0 replaced it.
CREATE OR REPLACE FUNCTION "millrace"."plan_tries"(p_held_ids text[], p_ids text[], p_flags integer[], p_rows json, p_log json)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_named record := "millrace"."named_flags"(p_ids, p_flags);
BEGIN
  PERFORM "millrace"."plan_tries_2"(p_held_ids, p_ids, v_named.o_succeeded, v_named.o_flags, p_rows, p_log);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/stalled_among.sql
-- Lists those of p_ids that have had an event or a retry due since p_before, and have logged no attempt since. A lease
-- doesn't count as progress, because a worker can hold one and get nothing done.
CREATE OR REPLACE FUNCTION "millrace"."stalled_among"(p_ids text[], p_before timestamptz)
RETURNS TABLE (o_id text, o_since timestamptz, o_stream_id integer, o_offset bigint)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
BEGIN
  RETURN QUERY
    WITH due AS MATERIALIZED (
      SELECT w.id, w.stream_id, w.updated_at, w.slowed_until, n.o_untried,
          -- otherwise, new events wait for a retry
          least(w.due_at, CASE WHEN "millrace"."takes_events"(w) THEN n.o_untried_since END) AS at
        FROM (SELECT * FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids) OFFSET 0) w
        CROSS JOIN LATERAL "millrace"."unread_events"(w.stream_id, 'webhook', coalesce(w.tenant, ''), w.id, 1) n
        WHERE "millrace"."is_active"(w) AND NOT "millrace"."has_expired"(w, now())
    ), still AS MATERIALIZED (
      -- A webhook that was just created, resumed or moved back has old events, but hasn't waited. Nor has one in a pause.
      SELECT d.id, greatest(d.at, d.updated_at, d.slowed_until,
          (SELECT a.at FROM "millrace"."attempts" a WHERE a.webhook_id BETWEEN d.id AND d.id
            ORDER BY a.webhook_id DESC, a.id DESC LIMIT 1),
          (SELECT s.at FROM "millrace"."successes" s WHERE s.webhook_id = d.id ORDER BY s.id DESC LIMIT 1)) AS since,
          d.stream_id, d.o_untried
        FROM due d WHERE d.at < p_before
    )
    SELECT * FROM still s WHERE s.since < p_before;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/waits_of_stream.sql
-- Lists the active webhooks of a stream that only select what apps no longer declare: see stuck_work. It reads up to p_scan
-- webhooks. An event that came more than a day after the removal shows that somebody else publishes them.
CREATE OR REPLACE FUNCTION "millrace"."waits_of_stream"(p_stream_id integer, p_scan integer)
RETURNS TABLE (o_what text, o_needs text, o_since timestamptz, o_example text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_retired_at CONSTANT timestamptz := (SELECT s.retired_at FROM "millrace"."streams" s WHERE s.id = p_stream_id);
BEGIN
  IF v_retired_at IS NULL THEN
    PERFORM FROM "millrace"."event_types" t WHERE t.stream_id = p_stream_id AND t.retired_at IS NOT NULL LIMIT 1;
    IF NOT FOUND THEN
      RETURN;
    END IF;
  ELSIF EXISTS (
    -- these publish without the app, however rarely
    SELECT FROM "millrace"."streams" s WHERE s.id = p_stream_id AND s.name IN (
      SELECT o.stream FROM "millrace"."sources" o
      UNION ALL
      SELECT w.o_stream FROM "millrace"."watched_tables"() w
      UNION ALL
      SELECT d.target FROM (
        SELECT * FROM "millrace"."schedules" d WHERE NOT d.paused AND d.next_at IS NOT NULL ORDER BY greatest(d.next_at, d.retry_at) LIMIT p_scan) d
        WHERE d.target_kind = 'stream')
  ) THEN
    RETURN;
  END IF;
  RETURN QUERY
    WITH latest AS MATERIALIZED (
      SELECT e.type, max(e.published_at) - interval '24 hours' AS at FROM (
        SELECT e.type, e.published_at FROM "millrace"."events" e
          WHERE e.stream_id = p_stream_id AND e."offset" > (SELECT s.starts_after FROM "millrace"."streams" s WHERE s.id = p_stream_id)
          ORDER BY e."offset" DESC LIMIT 1000) e
        GROUP BY e.type
    ), types AS MATERIALIZED (
      SELECT t.type, t.retired_at FROM "millrace"."event_types" t WHERE t.stream_id = p_stream_id
    ), webhooks AS MATERIALIZED (
      SELECT w.id, w.types FROM (
        SELECT * FROM "millrace"."webhooks" w WHERE w.stream_id = p_stream_id ORDER BY w.stream_id, w.id LIMIT p_scan) w
        WHERE NOT "millrace"."is_stopped"(w) AND w.expires_at IS NULL
    ), selections AS MATERIALIZED (
      SELECT s.types, r.since FROM (SELECT DISTINCT w.types FROM webhooks w) s
        CROSS JOIN LATERAL (
          SELECT ARRAY(SELECT replace(replace(u, '_', E'\\_'), '*', '%') FROM unnest(coalesce(s.types, '{*}')) u) AS patterns OFFSET 0) p
        CROSS JOIN LATERAL (
          SELECT coalesce(v_retired_at, (
            SELECT max(t.retired_at) FROM types t WHERE t.type LIKE ANY (p.patterns) HAVING count(*) = count(t.retired_at))) AS since OFFSET 0) r
        WHERE r.since IS NOT NULL AND NOT EXISTS (SELECT FROM latest l WHERE l.at > r.since AND l.type LIKE ANY (p.patterns))
    )
    SELECT 'webhooks', CASE WHEN v_retired_at IS NULL THEN 'types' ELSE 'stream' END, s.since, w.id
      FROM selections s JOIN webhooks w ON w.types IS NOT DISTINCT FROM s.types;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/legacy/units_to_promote.sql
-- For calls of `flush_outcomes` that began before 0.9.0 replaced it.
CREATE OR REPLACE FUNCTION "millrace"."units_to_promote"(p_ids text[], p_flags integer[], p_versions bigint[], p_rows json, p_promote json)
RETURNS json
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_named record := "millrace"."named_flags"(p_ids, p_flags);
BEGIN
  RETURN "millrace"."units_to_promote_2"(p_ids, v_named.o_flags, p_versions, p_rows, p_promote);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/wake_for_formats_2.sql
-- What a forwarder does for the formats that it lacks (W11): it finds their webhooks with new events as a drain does, and then
-- the apps to wake. src/runtime/node/wake-for-formats.ts describes the result.
CREATE OR REPLACE FUNCTION "millrace"."wake_for_formats_2"(p_format_keys text[]) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
  v_formats text[] := "millrace"."known_formats_2"(p_format_keys);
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
  SELECT * INTO v_filled FROM "millrace"."fill_backlog"(v_streams, interval '36 hours');
  SELECT * INTO v_apps FROM "millrace"."apps_to_wake"(v_formats, NULL, interval '0.25 seconds');
  RETURN json_build_object('streamIds', v_streams, 'urls', v_apps.o_urls, 'nextDueInMs', least(
    ceil(extract(epoch FROM v_apps.o_next_at - clock_timestamp()) * 1000),
    CASE WHEN v_filled.o_more THEN 0 WHEN v_filled.o_held THEN 1000 END));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/legacy/wake_for_formats.sql
-- wake_for_formats_2 for 0.7.0 and 0.8.0.
CREATE OR REPLACE FUNCTION "millrace"."wake_for_formats"(p_key_ids text[]) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN "millrace"."wake_for_formats_2"(p_key_ids);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/legacy/write_webhooks.sql
-- For calls of `flush_outcomes` that began before 0.9.0 replaced it.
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
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_named record := "millrace"."named_flags"(p_ids, p_flags);
BEGIN
  SELECT * INTO o_news, o_kept, o_types, o_keys, o_data FROM "millrace"."write_webhooks_2"(p_held_ids, p_not_healthy, p_states, p_failing_since,
    p_disable_after, p_ids, p_offsets, v_named.o_releases, v_named.o_renews, v_named.o_succeeded, p_versions, v_named.o_flags,
    v_named.o_exhausted, p_disable, p_settled, p_lease_ms);
END
$$;
