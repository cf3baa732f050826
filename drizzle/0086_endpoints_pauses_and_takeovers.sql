-- Compatible with processes that know 0000_baseline.
ALTER TABLE "millrace"."deliveries" ADD COLUMN "first_failed_at" timestamp with time zone;
--> statement-breakpoint
ALTER TABLE "millrace"."deliveries" ADD COLUMN "early_tries" integer;
--> statement-breakpoint
ALTER TABLE "millrace"."deliveries" ADD COLUMN "lent_from" timestamp with time zone;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "is_slowed_for_backlog" boolean;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "backlog_resumes_at" timestamp with time zone;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "futile_rounds" integer;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "took_refused_at" timestamp with time zone;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "takeover_version" bigint;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "takeovers" jsonb;
--> statement-breakpoint
-- From drizzle/tables.sql
-- Table settings that src/postgres/schema can't express. When this file changes, a migration contains all of it, so every
-- statement has to be repeatable.

-- Thousands of rows are inserted and deleted here, and claims have to skip rows that vacuum hasn't removed yet. So
-- don't wait until a fifth of the table is dead.
ALTER TABLE "millrace"."messages" SET (autovacuum_vacuum_scale_factor = 0.02, autovacuum_analyze_scale_factor = 0.1);

-- Leaves room on each page for another version of every row, so that saving a webhook's progress doesn't have to
-- update indexes.
ALTER TABLE "millrace"."webhooks" SET (fillfactor = 50);

-- Requests of up to a page are stored as they are. Compressing each would cost more than all else that is written for a
-- delivery.
ALTER TABLE "millrace"."sent_requests" SET (toast_tuple_target = 8160);

-- Millrace's own streams. They are created here, so that publishing to one never has to wait for another transaction
-- that is creating it.
INSERT INTO "millrace"."streams" (name, retain_age_ms) VALUES ('millrace.webhooks', 2592000000), ('millrace.audit', 2592000000)
  ON CONFLICT (name) DO NOTHING;

-- See continue_scans.sql. A new database has no old rows.
INSERT INTO "millrace"."scans" (name, due_at)
  SELECT n, CASE WHEN starts_with(n, 'old ') AND NOT EXISTS (SELECT FROM "millrace"."streams" s WHERE s.name NOT IN ('millrace.webhooks', 'millrace.audit'))
      THEN 'infinity' ELSE '-infinity' END::timestamptz
    FROM unnest(ARRAY['deliveries', 'failed events', 'readers', 'old attempts', 'old deliveries', 'old notices', 'old requests']) AS n
  ON CONFLICT (name) DO NOTHING;

-- Earlier releases didn't record whether a stream's start is gone. So once, this goes by what retention may have deleted.
UPDATE "millrace"."streams" s SET is_trimmed = true
  WHERE to_regproc('"millrace"."rebuild_consumer"') IS NULL AND (s.trimmed_through > 0 OR s.retain_count IS NOT NULL
    OR s.created_at + s.retain_age_ms::double precision * interval '1 millisecond' < now());

-- Once, this makes check_backlog due, which frees the webhooks that 0.7.0 has left waiting after a pause.
UPDATE "millrace"."routed_streams" r SET checked_at = least(r.checked_at, now() - interval '48 hours')
  WHERE to_regproc('"millrace"."keep_pause"') IS NULL;

-- A value of this type can only be parsed in a session with the settings that Millrace's statements rely on. A statement
-- that contains one fails in other sessions before it has done anything: see src/postgres/db/settings-guard.ts.
DO $$ BEGIN
  CREATE DOMAIN "millrace"."usual_settings" AS boolean CONSTRAINT usual_settings CHECK (
    current_setting('transaction_isolation') IN ('read committed', 'read uncommitted')
    AND starts_with(current_setting('DateStyle'), 'ISO')
    AND current_setting('array_nulls') = 'on'
    AND coalesce(current_setting('plpgsql.extra_errors', true), '') IN ('', 'none')
    AND current_setting('synchronous_commit') <> 'off');
EXCEPTION WHEN duplicate_object THEN NULL;
END $$;

-- Parsing such a value also turns JIT off, before the statement is planned. That ends with the statement's own transaction.
DO $$ BEGIN
  ALTER DOMAIN "millrace"."usual_settings" ADD CONSTRAINT without_jit CHECK (set_config('jit', 'off', true) IS NOT NULL);
EXCEPTION WHEN duplicate_object THEN NULL;
END $$;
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
        greatest(clock_timestamp(), CASE WHEN (w.saturated OR w.due_at = w.slowed_until) AND w.lease_token IS NULL THEN w.due_at END)
      FROM (SELECT * FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids) OFFSET 0) w
      CROSS JOIN LATERAL "millrace"."first_event"(w.stream_id, w.tenant, w."offset")
      WHERE w.state = 'active' AND NOT w.suspended;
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
    SELECT c.id, c.due_at AS since, w.stream_id, w.tenant, w.lease_until, w.due_at <= v_now AS due,
        greatest(w."offset", CASE WHEN w.saturated THEN w.seen_through END) AS "offset",
        w.state = 'active' AND NOT w.suspended AND (w.due_at <= v_now OR w.due_at IS NULL
          OR (w.saturated OR w.due_at = w.slowed_until) IS NOT TRUE
          -- see lend_from_stream
          OR (w.seen_through IS NOT NULL AND w.due_at > v_now + interval '1 second')) AS takes_work
      FROM (
        (SELECT b.webhook_id AS id, b.due_at FROM "millrace"."backlog" b
          WHERE b.format = p_format AND b.due_at <= v_now ORDER BY b.due_at DESC)
        UNION ALL
        (SELECT b.webhook_id, b.due_at FROM "millrace"."backlog" b
          WHERE b.format = "millrace"."backlog_line"(p_format, NULL) AND b.due_at <= v_now ORDER BY b.due_at DESC)
        UNION ALL
        (SELECT w.id, w.due_at FROM "millrace"."webhooks" w
          WHERE "millrace"."format_key"(w.stream_id, w.format) = p_format AND w.state = 'active' AND NOT w.suspended
            AND w.due_at <= v_now ORDER BY w.due_at DESC)
        ORDER BY due_at DESC
      ) c
      LEFT JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w ON true
  LOOP
    IF v_webhook.lease_until > v_now THEN
      -- Its worker tells nobody when it gives the webhook back, or when the next retry is.
      o_next_at := least(v_webhook.lease_until, v_now + greatest(v_now - v_webhook.since, interval '2 seconds'));
      EXIT;
    END IF;
    v_first := ("millrace"."events_after"(v_webhook.stream_id, v_webhook.tenant, v_webhook."offset")).o_first;
    IF (v_webhook.takes_work AND (v_webhook.due OR v_first IS NOT NULL)) IS NOT TRUE THEN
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
-- From drizzle/functions/tenants/forget_deliveries_to.sql
-- For an erasure: removes the deliveries of some events to the webhooks for all tenants, and to those in p_webhook_ids.
-- Deliveries that were blocked by them continue. Workers may have such events in memory, so this increases
-- the version of the webhooks: the workers see that their claim is outdated, finish what they are sending, and take
-- nothing more from it. Returns whether there may be such workers.
CREATE OR REPLACE FUNCTION "millrace"."forget_deliveries_to"(p_stream_id integer, p_offsets bigint[], p_webhook_ids text[])
RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
DECLARE
  v_last CONSTANT bigint := (SELECT max(o) FROM unnest(p_offsets) AS o);
  v_ids text[] := p_webhook_ids || ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE w.stream_id = p_stream_id AND w.tenant IS NULL);
  v_freed_ids text[];
  v_freed_units text[];
BEGIN
  DELETE FROM "millrace"."attempts" a WHERE a.webhook_id = ANY (v_ids) AND a."offset" = ANY (p_offsets);
  DELETE FROM "millrace"."sent_requests" r WHERE r.webhook_id = ANY (v_ids) AND r."offset" = ANY (p_offsets);
  v_ids := ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids)
        AND (w."offset" < v_last OR EXISTS (
          SELECT FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = ANY (p_offsets)))
      ORDER BY w.id FOR UPDATE);
  IF cardinality(v_ids) = 0 THEN
    RETURN false;
  END IF;
  WITH gone AS (
    DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = ANY (v_ids) AND d."offset" = ANY (p_offsets)
      RETURNING d.webhook_id, d.unit, d.state
  )
  SELECT array_agg(g.webhook_id), array_agg(g.unit) INTO v_freed_ids, v_freed_units
    FROM (SELECT DISTINCT g.webhook_id, g.unit FROM gone g WHERE g.state <> 'dead' AND g.unit IS NOT NULL) g;
  UPDATE "millrace"."deliveries" d
    SET state = 'retrying', due_at = clock_timestamp(), updated_at = clock_timestamp()
    FROM unnest(v_freed_ids, v_freed_units) AS f (id, unit)
    CROSS JOIN LATERAL (
      SELECT n."offset" FROM "millrace"."deliveries" n
        WHERE n.webhook_id = f.id AND n.unit = f.unit AND n.state <> 'dead' ORDER BY n."offset" LIMIT 1) head
    WHERE d.webhook_id = f.id AND d."offset" = head."offset" AND d.state = 'blocked';
  UPDATE "millrace"."webhooks" w
    SET lease_version = w.lease_version + 1, saturated = false,
        due_at = (SELECT min(d.due_at) FROM "millrace"."deliveries" d
          WHERE d.webhook_id = w.id AND d.state = 'retrying')
    WHERE w.id = ANY (v_ids);
  PERFORM "millrace"."wake_webhook"(i.id) FROM unnest(v_ids) AS i (id);
  RETURN true;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/check_backlog.sql
-- Goes through all webhooks of these streams, and adds those that the backlog lacks. That sets the backlog up for a stream with a
-- history, and later is a safety net. It leaves a stream alone whose last check has ended less than p_check_after ago.
--
-- 0.7.0 stored a pause as `saturated`, and could leave that flag behind. So it clears the flag of a webhook that has had a pause.
-- If the flag was right, that costs one claim, whose worker sets it again.
--
-- A call checks about 5,000 webhooks, and the next call of any worker goes on from `routed_streams.checked_id`.
-- o_more: call again. o_held: another call has locked one of the streams.
CREATE OR REPLACE FUNCTION "millrace"."check_backlog"(p_stream_ids integer[], p_check_after interval, OUT o_more boolean, OUT o_held boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_room integer := 5000;
  v_id integer;
  v_stream record;
  v_horizon bigint;
  v_page record;
  v_cleared text[];
BEGIN
  o_more := false;
  o_held := false;
  -- An insert waits for that of another call, so all calls use one order.
  FOR v_id IN SELECT s.id FROM unnest(p_stream_ids) AS s (id) ORDER BY s.id LOOP
    o_more := v_room <= 0;
    EXIT WHEN o_more;
    INSERT INTO "millrace"."routed_streams" (stream_id, through, checked_at)
      SELECT v_id, 0, 'epoch' WHERE NOT EXISTS (SELECT FROM "millrace"."routed_streams" r WHERE r.stream_id = v_id)
      ON CONFLICT DO NOTHING;
    SELECT * INTO v_stream FROM "millrace"."routed_streams" r WHERE r.stream_id = v_id FOR UPDATE SKIP LOCKED;
    o_held := o_held OR NOT FOUND;
    CONTINUE WHEN NOT FOUND OR v_stream.checked_at >= now() - p_check_after;
    -- The check saves reading a long history. It also mends a position that a restore has left beyond the last event.
    IF v_stream.checked_id IS NULL AND (
      (SELECT true FROM "millrace"."events" e WHERE e.stream_id = v_id AND e."offset" > v_stream.through ORDER BY e."offset" OFFSET 10000 LIMIT 1)
      OR v_stream.through > (SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_id ORDER BY e."offset" DESC LIMIT 1)
    ) THEN
      v_horizon := ("millrace"."horizon"(v_id)).o_horizon;
      v_stream.through := coalesce((
        SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_id AND e."offset" <= v_horizon ORDER BY e."offset" DESC LIMIT 1), 0);
    END IF;
    SELECT count(*), max(w.id) AS last_id, array_agg(w.id) FILTER (WHERE w.is_behind) AS ids,
        array_agg(w.id) FILTER (WHERE w.is_doubtful) AS doubtful_ids,
        array_agg("millrace"."backlog_line"("millrace"."format_key"(v_id, w.format), w.tenant)) FILTER (WHERE w.is_behind) AS lines
      INTO v_page FROM (
        SELECT w.id, w.format, w.tenant, w.saturated AND w.slowed_until IS NOT NULL AS is_doubtful,
            w.state = 'active' AND w."offset" < v_stream.through
            AND (SELECT f.o_first FROM "millrace"."first_event"(v_id, w.tenant, w."offset") f) <= v_stream.through AS is_behind
          FROM "millrace"."webhooks" w
          -- a stream's first check has nothing to find without a history
          WHERE (v_stream.through > 0 OR v_stream.checked_at <> 'epoch' OR v_stream.checked_id IS NOT NULL)
            AND w.stream_id = ANY (ARRAY[v_id]) AND w.id > coalesce(v_stream.checked_id, '')
          ORDER BY w.stream_id, w.id LIMIT v_room) w;
    PERFORM "millrace"."add_to_backlog"(v_page.ids, v_page.lines);
    IF v_page.doubtful_ids IS NOT NULL THEN
      v_cleared := ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE w.id = ANY (v_page.doubtful_ids) FOR UPDATE SKIP LOCKED);
      -- setting `due_at` lets keep_pause correct it
      UPDATE "millrace"."webhooks" w SET saturated = false, due_at = w.due_at WHERE w.id = ANY (v_cleared);
      PERFORM "millrace"."wake_webhook"(i.id) FROM unnest(v_cleared) AS i (id);
    END IF;
    o_more := v_page.count = v_room;
    UPDATE "millrace"."routed_streams" r
      SET through = v_stream.through, checked_id = CASE WHEN o_more THEN v_page.last_id END,
        checked_at = CASE WHEN o_more THEN 'epoch' ELSE now() END
      WHERE r.stream_id = v_id;
    -- a stream costs about as much as ten webhooks
    v_room := v_room - v_page.count - 10;
  END LOOP;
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
        -- earlier releases don't list 'credentials', and would send requests without them
        (w.credentials_origin IS NULL OR p_key_ids @> array_remove(ARRAY['credentials',
          substring(w.sealed_auth, '^v1[.]([^.]+)'), substring(w.sealed_headers, '^v1[.]([^.]+)')], NULL))
          -- nor do they list 'large filters', and would send every event
          AND ('large filters' = ANY (p_key_ids) OR "millrace"."is_large_filter"(w.filter) IS NOT TRUE) AS opens,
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
-- From drizzle/functions/webhooks/lease_webhooks.sql
-- Writes a lease into webhooks that the transaction has locked. p_rows has the ctids of their rows. All other ways to
-- find them are disabled, so that Postgres never reads other webhooks, even if it misjudges the size of the table.
--
-- A webhook that still has a token is taken over from a lost worker, which may have sent events without saving that. Their offsets
-- go into `takeovers`, so that the log can explain a repeat (W1). They may be too many, but must not be too few.
--
-- It relies on its callers' planner settings, because setting them again would cost every event.
CREATE OR REPLACE FUNCTION "millrace"."lease_webhooks"(p_rows tid[], p_token uuid, p_until timestamptz)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET enable_indexscan = off AS $$
DECLARE
  v_leased integer;
BEGIN
  UPDATE "millrace"."webhooks" w
    SET lease_token = p_token, lease_until = p_until, lease_version = w.lease_version + 1
    WHERE w.ctid = ANY (p_rows) AND w.lease_token IS NULL;
  GET DIAGNOSTICS v_leased = ROW_COUNT;
  IF v_leased = cardinality(p_rows) THEN
    RETURN;
  END IF;

  DECLARE
    -- a worker reads no further than this beyond what it has saved: `maxWindow` in src/webhooks/engine/limits/settings.ts
    v_window CONSTANT integer := 1024;
    -- more deliveries than this are stored as one range, to keep the webhook's row small
    v_listed CONSTANT integer := 100;
    -- the rows above have other ctids by now
    v_ids CONSTANT text[] := ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE w.ctid = ANY (p_rows));
    v_id text;
    v_lost record;
    v_last bigint;
    v_deliveries bigint[];
    v_offsets int8multirange;
  BEGIN
    SET LOCAL enable_indexscan = on;
    FOREACH v_id IN ARRAY v_ids LOOP
      SELECT w.stream_id, w.tenant, w.lease_until, w.settled -> 'open' AS open, greatest(w."offset", (w.settled ->> 'to')::bigint) AS after,
          w.types IS NULL AND w.filter IS NULL AS takes_all
        INTO v_lost FROM "millrace"."webhooks" w WHERE w.id = v_id;
      -- A worker starts no request after its lease has ended (W5). `= ANY` and the order by tenant select the index of tenants.
      SELECT CASE WHEN count(*) = v_window AND NOT v_lost.takes_all AND min(e.published_at) <= v_lost.lease_until
            THEN ("millrace"."events_after"(v_lost.stream_id, v_lost.tenant, v_lost.after)).o_last
          ELSE coalesce(max(e."offset") FILTER (WHERE e.published_at <= v_lost.lease_until), v_lost.after) END
        INTO v_last FROM (
          (SELECT e."offset", e.published_at FROM "millrace"."events" e
            WHERE v_lost.tenant IS NULL AND e.stream_id = v_lost.stream_id AND e."offset" > v_lost.after ORDER BY e."offset" LIMIT v_window)
          UNION ALL
          (SELECT e."offset", e.published_at FROM "millrace"."events" e
            WHERE v_lost.tenant IS NOT NULL AND e.tenant = ANY (ARRAY[v_lost.tenant]) AND e.stream_id = v_lost.stream_id
              AND e."offset" > v_lost.after ORDER BY e.tenant, e."offset" LIMIT v_window)) e;
      -- The retries that were due, and what waits behind them. A row without an error is that of a slow request, which was under way.
      v_deliveries := ARRAY(
        SELECT u."offset" FROM (
            SELECT d."offset", d.unit, d.due_at, d.last_error FROM "millrace"."deliveries" d
              WHERE d.webhook_id = v_id AND d.state = 'retrying' ORDER BY d.due_at LIMIT v_window) h
          CROSS JOIN LATERAL (
            SELECT h."offset"
            UNION ALL
            (SELECT d."offset" FROM "millrace"."deliveries" d
              WHERE d.webhook_id = v_id AND d.unit BETWEEN h.unit AND h.unit AND d.state <> 'dead' AND d."offset" <> h."offset"
              ORDER BY d.unit, d."offset" LIMIT v_listed)) u
          WHERE h.due_at <= v_lost.lease_until OR h.last_error IS NULL LIMIT v_listed + 1)
        || ARRAY(SELECT o::bigint FROM json_array_elements_text(v_lost.open) AS o);
      v_offsets := int8multirange(int8range(v_lost.after, v_last, '(]')) + CASE WHEN cardinality(v_deliveries) > v_listed
        THEN int8multirange(int8range(NULL, greatest(v_last, (SELECT max(o) FROM unnest(v_deliveries) AS o)), '(]'))
        ELSE (SELECT coalesce(range_agg(int8range(o, o, '[]')), '{}') FROM unnest(v_deliveries) AS o) END;
      UPDATE "millrace"."webhooks" w
        SET lease_token = p_token, lease_until = p_until, lease_version = w.lease_version + 1, takeover_version = w.lease_version + 1,
          takeovers = CASE WHEN isempty(v_offsets) THEN w.takeovers
            ELSE (jsonb_build_array(jsonb_build_object('at', clock_timestamp(), 'offsets', v_offsets)) || coalesce(w.takeovers, '[]')) - 10 END
        WHERE w.id = v_id;
    END LOOP;
  END;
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
        WHERE w.id = p_ids[n] AND w.format <> 'mcp' AND NOT w.log_answers AND (greatest(w.slowed_until, w.failing_since) > now() - interval '2 minutes') IS NOT TRUE
          AND w.takeover_version IS DISTINCT FROM w.lease_version AND coalesce(
          (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" > w."offset" ORDER BY d."offset" LIMIT 1),
          (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d.state <> 'dead' ORDER BY d.unit LIMIT 1)
        ) IS NULL) t)
    FROM generate_subscripts(p_ids, 1) n) INTO v_rows;
  RETURN CASE WHEN array_position(v_rows, NULL) IS NULL THEN '[' || array_to_string(v_rows, ',') || ']' END;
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
      'disableAfterMs', json_object_agg(t.id, t.disable_after_ms) FILTER (WHERE t.disable_after_ms IS DISTINCT FROM 432000000),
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
      bool_or(t.format = 'mcp' OR t.log_answers OR greatest(t.slowed_until, t.failing_since) > now() - interval '2 minutes'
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
            OR w.slowed_until > now() - interval '2 minutes'
          THEN json_build_object(
            'isTakeover', w.takeover_version = w.lease_version,
            'failures', CASE WHEN w.failing_since IS NULL THEN 0 WHEN w.is_in_outage THEN 2 ELSE 1 END,
            'slowed', CASE WHEN p.rate IS NOT NULL OR w.slowed_until > now() OR w.failing_since IS NOT NULL THEN json_build_object(
              'pauseMs', ceil(1000 * extract(epoch FROM CASE WHEN w.slowed_until > now() THEN w.slowed_until - now()
                WHEN p.rate IS NULL THEN interval '-1 minute'
                WHEN p.is_for_backlog THEN least(w.backlog_resumes_at - now(), interval '0') ELSE w.slowed_until - now() END)),
              'rate', p.rate, 'isForBacklog', p.rate IS NOT NULL AND p.is_for_backlog,
              'futileRounds', CASE WHEN p.rate IS NULL THEN 0 ELSE coalesce(w.futile_rounds, 0) END,
              'failing', CASE WHEN w.failing_since IS NOT NULL THEN json_build_object(
                'ms', ceil(extract(epoch FROM now() - w.failing_since) * 1000),
                'refused', (SELECT count(*) FROM (
                  SELECT d.first_failed_at, d.last_status FROM "millrace"."deliveries" d
                    WHERE d.webhook_id = w.id ORDER BY d."offset" DESC LIMIT 32) d
                  WHERE d.first_failed_at >= w.failing_since AND d.last_status IN (429, 503))) END) END,
            'units', (SELECT json_agg(DISTINCT d.unit) FROM "millrace"."deliveries" d
              WHERE d.webhook_id = w.id AND d.state <> 'dead' AND d.unit IS NOT NULL),
            'recorded', (SELECT json_agg(d."offset") FROM "millrace"."deliveries" d
              WHERE d.webhook_id = w.id AND d."offset" > w."offset"),
            'unorderedRetries', (SELECT count(*) FROM (
              SELECT FROM "millrace"."deliveries" d
                WHERE d.webhook_id = w.id AND d.state = 'retrying' AND d.unit IS NULL LIMIT 1000) t)) END),
        '"logAnswers" : ' || (json_object_agg(w.id, true) FILTER (WHERE w.log_answers))::text || ', '
      INTO v_agents, v_troubles, v_logging
      FROM unnest(p_ids) AS c (id)
      LEFT JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w ON true
      -- New events soon outgrow a rate. Retries may wait a minute for their `Retry-After`, and still need it then.
      CROSS JOIN LATERAL (
        SELECT CASE WHEN w.slowed_until > now() - interval '2 minutes' THEN w.slowed_rate END AS rate,
          w.is_slowed_for_backlog IS TRUE OR w.slowed_until < now() - interval '30 seconds' AS is_for_backlog) p;
  END IF;
  RETURN format('{"agent" : %s, "trouble" : %s, %s', to_json(v_agents), to_json(v_troubles), v_logging) || substr(v_usual, 2);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/shared_columns.sql
-- The columns with the settings of a webhook, but not its progress. In an installation with several databases, a
-- webhook for all customers has the same settings in each of them.
CREATE OR REPLACE FUNCTION "millrace"."shared_columns"() RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (
    SELECT string_agg(quote_ident(a.attname), ', ' ORDER BY a.attnum) FROM pg_attribute a
      WHERE a.attrelid = '"millrace"."webhooks"'::regclass AND a.attnum > 0 AND NOT a.attisdropped
        AND a.attname <> ALL ('{id,stream_id,offset,due_at,saturated,settled,failing_since,disable_after,
          is_in_outage,slowed_until,slowed_rate,is_slowed_for_backlog,backlog_resumes_at,futile_rounds,took_refused_at,
          seen_through,newest_seen_at,is_reported,audit_offsets,
          lease_token,lease_until,lease_version,takeover_version,takeovers,owner,subscription,expires_at,lost_through}'));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/write_deliveries.sql
-- Writes deliveries in trouble, removes those that no longer are, and adds to the attempt log, for webhooks locked
-- by hold_webhooks. p_rows has the new state of deliveries. p_promote names units whose head is gone: the next
-- blocked delivery of each becomes the head and is due at once. Returns the operational events for deliveries that
-- have just become dead. It is planned for every call, because the sizes vary.
--
-- The worker may not know yet that a delivery was given up (W14). So it changes no dead letter, nor one that is being sent again,
-- which has lost its unit.
--
-- A row with `refers` points to its answer in the log instead of repeating it. Versions that only read last_answer
-- don't set that.
--
-- A row with `formatError` waits at least as long as its format has failed already, up to 15 minutes, so the delay doubles
-- whichever process tries next.
--
-- An early try that has failed leaves the attempts and the planned time as they were (W18). A row says so with `isEarly`. Those of
-- earlier releases, and those without a request, don't say, and are early if the planned time hasn't come. `earlyInMs` is the
-- time until the next try may be early, and `isUnreached` says that the request can't have reached the customer's code. 0.7.0
-- says that after a 502 or 503 too. With `triesEarly`, the next try is early: after about 1, 4, 16 … seconds, or after 1, 1.5, 2.25 …
-- while the endpoint takes other events that it has refused.
CREATE OR REPLACE FUNCTION "millrace"."write_deliveries"(
  p_ids text[],
  p_rows json,
  p_promote json,
  p_log json,
  OUT o_keys text[],
  OUT o_data text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET enable_seqscan = off SET enable_sort = on SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  -- with ten attempts, an event reaches the customer's code at most 40 times
  v_most_early_tries CONSTANT integer := 30;
  v_most_after_refusals CONSTANT integer := 5;
  v_gone_ids text[];
  v_gone_offsets bigint[];
  v_step record;
  v_status integer;
  v_shared_streams integer[];
  v_shared_offsets bigint[];
  v_shared_tenants text[];
BEGIN
  WITH logged AS (
    INSERT INTO "millrace"."attempts" (webhook_id, "offset", attempt, at, duration_ms, outcome, status, error, answer, early, worker)
      SELECT a.id, a."offset", a.attempt, clock_timestamp(), a."durationMs", a.outcome, a.status, a.error, a.answer, a.early,
          nullif(current_setting('millrace.worker', true), '')
        FROM json_to_recordset(coalesce(p_log, '[]')) AS a (
          id text, "offset" bigint, attempt integer, "durationMs" integer, outcome text,
          status integer, error text, answer text, early boolean)
        JOIN unnest(p_ids) AS h (id) ON h.id = a.id
      RETURNING id, webhook_id, "offset", answer
  ), answered AS MATERIALIZED (
    SELECT DISTINCT ON (l.webhook_id, l."offset") l.* FROM logged l WHERE l.answer <> ''
      ORDER BY l.webhook_id, l."offset", l.id DESC
  ), held AS MATERIALIZED (
    SELECT w.id, w.stream_id, w.tenant, w.max_attempts, w.took_refused_at, w.failing_since, w.schedule_ms IS NULL AS has_default_schedule
      FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids)
  ), changed AS MATERIALIZED (
    SELECT r.*, was.attempts AS was_attempts, was.due_at AS was_due_at, was.planned_at, was.updated_at, was.is_brought_forward,
        facts.*, tries.early_tries,
        -- an early try doesn't make a webhook count as failing, so no success would end its lending
        facts.may_be_unreached AND (h.failing_since IS NOT NULL OR NOT facts.is_early) AS lends_in_doubt,
        h.took_refused_at > now() - interval '2 minutes' AS takes_refused,
        CASE WHEN h.has_default_schedule AND r.attempts + 1 < h.max_attempts AND tries.early_tries < v_most_early_tries
          THEN facts.asked_at END AS early_from
      FROM json_to_recordset(coalesce(p_rows, '[]')) AS r (
        id text, "offset" bigint, unit text, state text, attempts integer, delay bigint,
        status integer, error text, answer text, refers boolean, "formatError" text, tenant text,
        "isEarly" boolean, "earlyInMs" integer, "isUnreached" boolean, "triesEarly" boolean)
      JOIN held h ON h.id = r.id
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."deliveries" d WHERE r.state = 'retrying' AND d.webhook_id = r.id AND d."offset" = r."offset" OFFSET 0
      ) was ON true
      CROSS JOIN LATERAL (
        SELECT was.attempts IS NOT NULL AND coalesce(r."isEarly", was.planned_at > now(), false) AS is_early,
          r.status IN (502, 503) AS may_be_unreached, now() + r."earlyInMs" * interval '1 millisecond' AS asked_at,
          -- a redrive begins anew
          CASE WHEN was.attempts > 0 THEN coalesce(was.first_failed_at, was.created_at) ELSE now() END AS first_failed_at
      ) facts
      CROSS JOIN LATERAL (
        SELECT CASE WHEN was.attempts > 0 THEN coalesce(was.early_tries, 0) ELSE 0 END
          + (facts.is_early AND (facts.may_be_unreached OR r."triesEarly" OR r."isUnreached" IS NOT TRUE) IS TRUE)::integer AS early_tries
      ) tries
  ), spared AS (
    -- an endpoint that was failing before gets its whole time again, because it had no chance meanwhile
    UPDATE "millrace"."webhooks" w SET disable_after = NULL
      WHERE w.id = ANY (ARRAY(SELECT r.id FROM changed r WHERE r."formatError" IS NOT NULL)) AND w.disable_after IS NOT NULL
  ), written AS (
    INSERT INTO "millrace"."deliveries" AS d (
        webhook_id, "offset", unit, state, attempts, due_at, last_status, last_error, last_answer, answer_attempt_id,
        format_error, format_failing_since, updated_at, early_from, lent_through, is_brought_forward,
        planned_at, first_failed_at, early_tries, lent_from)
      SELECT r.id, r."offset", r.unit, r.state, CASE WHEN r.is_early THEN r.was_attempts ELSE r.attempts END,
          least(next.attempt_at, next.try_at), r.status, r.error, CASE WHEN a.id IS NULL THEN r.answer END, a.id,
          r."formatError", CASE WHEN r."formatError" IS NOT NULL THEN clock_timestamp() END,
          CASE WHEN r.is_early THEN r.updated_at ELSE clock_timestamp() END, r.early_from,
          -- The request began after it was due, so an event that has come since then still has its first try to lend.
          CASE WHEN CASE WHEN r.may_be_unreached THEN r.lends_in_doubt ELSE r."isUnreached" END AND r.early_from IS NOT NULL
            THEN least(coalesce(r.was_due_at, now() - interval '1 second'), now()) END,
          CASE WHEN r.is_early THEN r.is_brought_forward END,
          CASE WHEN next.try_at < next.attempt_at THEN next.attempt_at END, r.first_failed_at, r.early_tries,
          CASE WHEN r.lends_in_doubt THEN now() + (now() - r.first_failed_at) / 2::double precision END
        FROM changed r
        CROSS JOIN LATERAL (
          -- without planned_at, somebody has asked for a retry meanwhile
          SELECT CASE WHEN r.is_early THEN greatest(coalesce(r.planned_at, r.was_due_at), r.asked_at)
              WHEN r.state = 'retrying' THEN clock_timestamp() + r.delay * interval '1 millisecond' END AS attempt_at,
            CASE WHEN r."triesEarly" IS NOT TRUE OR r.early_from IS NULL THEN NULL
              WHEN r.takes_refused THEN greatest(r.early_from, now() + 1.5::double precision ^ (r.early_tries - 1)::double precision * interval '1 second')
              -- with jitter, so that events which were refused together find out at different times whether the endpoint is back
              WHEN r.early_tries < v_most_after_refusals THEN greatest(r.early_from,
                now() + 4::double precision ^ (r.early_tries - (hashint8(r."offset") & 255) / 512::double precision) * interval '1 second')
              END AS try_at
          OFFSET 0
        ) next
        -- a full join is never a nested loop, which would take quadratic time here
        FULL JOIN answered a ON a.webhook_id = r.id AND a."offset" = r."offset" AND r.refers AND a.answer = r.answer
        WHERE coalesce(r.state, 'gone') <> 'gone'
      ON CONFLICT (webhook_id, "offset") DO UPDATE SET
        state = excluded.state, attempts = excluded.attempts,
        due_at = CASE WHEN excluded.format_error IS NULL OR d.format_failing_since IS NULL THEN excluded.due_at
          ELSE greatest(excluded.due_at,
            clock_timestamp() + least(clock_timestamp() - d.format_failing_since, interval '15 minutes')) END,
        format_error = excluded.format_error,
        format_failing_since = CASE WHEN excluded.format_error IS NOT NULL
          THEN coalesce(d.format_failing_since, excluded.format_failing_since) END,
        last_status = excluded.last_status, last_error = excluded.last_error,
        last_answer = excluded.last_answer, answer_attempt_id = excluded.answer_attempt_id,
        updated_at = excluded.updated_at, planned_at = excluded.planned_at, early_from = excluded.early_from,
        lent_through = excluded.lent_through, is_brought_forward = excluded.is_brought_forward,
        first_failed_at = excluded.first_failed_at, early_tries = excluded.early_tries, lent_from = excluded.lent_from
        WHERE d.state <> 'dead' AND d.unit IS NOT DISTINCT FROM excluded.unit
  ), shared AS (
    SELECT array_agg(h.stream_id) AS streams, array_agg(r."offset") AS offsets, array_agg(r.tenant) AS tenants
      FROM changed r JOIN held h ON h.id = r.id WHERE h.tenant IS NULL
  )
  -- No events for webhooks on the operational stream itself: each would be one more delivery that may fail.
  SELECT array_agg(r.id ORDER BY r.id, r."offset"),
      array_agg(json_build_object('webhookId', r.id, 'stream', s.name, 'offset', r."offset", 'type', e.type,
        'key', e.key, 'attempts', r.attempts, 'status', r.status, 'error', r.error)::text ORDER BY r.id, r."offset"),
      ARRAY(SELECT g.id FROM changed g WHERE g.state = 'gone'), ARRAY(SELECT g."offset" FROM changed g WHERE g.state = 'gone'),
      (SELECT a.streams FROM shared a), (SELECT a.offsets FROM shared a), (SELECT a.tenants FROM shared a)
    INTO o_keys, o_data, v_gone_ids, v_gone_offsets, v_shared_streams, v_shared_offsets, v_shared_tenants
    FROM changed r JOIN held h ON h.id = r.id
    JOIN "millrace"."streams" s ON s.id = h.stream_id AND s.name <> 'millrace.webhooks'
    LEFT JOIN LATERAL (
      SELECT e.type, e.key FROM "millrace"."events" e WHERE e.stream_id = h.stream_id AND e."offset" = r."offset" OFFSET 0) e ON true
    WHERE r.state = 'dead' AND 'dead' IS DISTINCT FROM (
      SELECT d.state FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset");
  IF v_shared_offsets IS NOT NULL THEN
    PERFORM "millrace"."note_failed_events"(v_shared_streams, v_shared_offsets, v_shared_tenants);
  END IF;
  -- One by one, because a join reads the whole table if the statistics say that it is empty. The settings end with this call.
  SET LOCAL plan_cache_mode = force_generic_plan;
  SET LOCAL enable_sort = off;
  FOR v_step IN SELECT * FROM unnest(v_gone_ids, v_gone_offsets) AS g (id, "offset") LOOP
    DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = v_step.id AND d."offset" = v_step."offset"
      RETURNING d.last_status INTO v_status;
    IF v_status IN (429, 503) THEN
      UPDATE "millrace"."webhooks" w SET took_refused_at = now() WHERE w.id = v_step.id AND w.took_refused_at IS DISTINCT FROM now();
    END IF;
  END LOOP;
  -- If the first delivery left in a unit isn't blocked, the unit has a head already.
  FOR v_step IN
    SELECT p.id, head."offset" FROM json_to_recordset(p_promote) AS p (id text, unit text)
      CROSS JOIN LATERAL (
        SELECT d."offset", d.state FROM "millrace"."deliveries" d
          WHERE d.webhook_id = p.id AND d.unit BETWEEN p.unit AND p.unit AND d.state <> 'dead'
          ORDER BY d.unit, d."offset" LIMIT 1) head
      WHERE p.id = ANY (p_ids) AND head.state = 'blocked'
  LOOP
    UPDATE "millrace"."deliveries" d SET state = 'retrying', due_at = clock_timestamp(), updated_at = clock_timestamp()
      WHERE d.webhook_id = v_step.id AND d."offset" = v_step."offset";
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/lend_try.sql
-- Makes a retry due at the next time at which a waiting event would have been tried without order (W18), unless it is due
-- before. That event has waited since p_since, and its tries up to p_lent_through are used.
--
-- It relies on its callers' planner settings.
CREATE OR REPLACE FUNCTION "millrace"."lend_try"(p_id text, p_offset bigint, p_since timestamptz, p_lent_through timestamptz)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  -- the same as defaultScheduleMs, in seconds
  v_delays CONSTANT double precision[] := '{0,5,300,1800,7200,18000,36000,50400,72000,86400}';
  -- a delay only begins when the request before it has failed, and that is saved
  v_request_seconds CONSTANT double precision := 0.5;
  -- from 0 up to 1, and the same in each call for this event
  v_chance CONSTANT double precision := extract(microseconds FROM p_since)::integer % 1000 / 1000.0;
  v_webhook record;
  v_at timestamptz := p_since;
BEGIN
  SELECT w.max_attempts, w.jitter_percent INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id;
  FOR attempt IN 2 .. v_webhook.max_attempts LOOP
    EXIT WHEN v_at > p_lent_through;
    v_at := v_at + interval '1 second' * (
      v_request_seconds + v_delays[least(attempt, cardinality(v_delays))] * (1 + v_chance * v_webhook.jitter_percent / 100));
  END LOOP;
  IF v_at <= p_lent_through THEN
    RETURN;
  END IF;
  -- the last of these tries may have gone to another retry
  v_at := greatest(v_at, p_lent_through + interval '1 second');
  UPDATE "millrace"."deliveries" d SET planned_at = coalesce(d.planned_at, d.due_at), due_at = greatest(v_at, d.early_from, d.lent_from)
    WHERE d.webhook_id = p_id AND d."offset" = p_offset AND d.due_at > greatest(v_at, d.early_from, d.lent_from);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/lend_to_next.sql
-- Like lend_try, for one of the retries of a webhook that are due next: the first that can take such a try. It leaves out those that are due after
-- p_before. Returns whether there is one.
--
-- It relies on its callers' planner settings.
CREATE OR REPLACE FUNCTION "millrace"."lend_to_next"(p_id text, p_since timestamptz, p_before timestamptz) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_head record;
BEGIN
  -- a try of any of them counts, or one event would lend its try to each
  SELECT (array_agg(d."offset" ORDER BY greatest(d.lent_from, now()), d.due_at))[1] AS "offset", max(d.lent_through) AS lent_through
    INTO v_head FROM (
      SELECT d."offset", d.lent_through, d.lent_from, d.due_at FROM "millrace"."deliveries" d
        WHERE d.webhook_id = p_id AND d.state = 'retrying' AND d.due_at < p_before ORDER BY d.due_at LIMIT 100) d
    WHERE d.lent_through IS NOT NULL;
  IF v_head."offset" IS NOT NULL AND p_since IS NOT NULL THEN
    PERFORM "millrace"."lend_try"(p_id, v_head."offset", p_since, v_head.lent_through);
  END IF;
  RETURN v_head."offset" IS NOT NULL;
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
CREATE OR REPLACE FUNCTION "millrace"."plan_tries"(p_held_ids text[], p_ids text[], p_flags integer[], p_rows json, p_log json)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_saturated CONSTANT integer := 4;
  v_succeeded CONSTANT integer := 8;
  v_failed CONSTANT integer := 16;
  v_recovered CONSTANT integer := 256;
  -- so that a recovery doesn't use up the early tries of an event that always fails
  v_most_in_crowds CONSTANT integer := 6;
  v_now CONSTANT timestamptz := clock_timestamp();
  -- import_tenant postpones deliveries beyond this, while another database may still send them
  v_postponed CONSTANT timestamptz := v_now + interval '1200 hours';
  v_lately CONSTANT timestamptz := v_now - interval '5 seconds';
  -- the webhooks of which a request has failed in this flush, and those of which a retry has succeeded
  v_with_failures text[];
  v_with_retried text[];
  v_was_crowded boolean;
  v_step record;
  v_unit text;
  v_head record;
BEGIN
  FOR v_step IN
    SELECT DISTINCT ON (a.id) a.*, max(a."pauseMs") OVER (PARTITION BY a.id) AS pause_ms
      FROM ROWS FROM (json_to_recordset(p_log) AS (id text, "pauseMs" integer, rate real, "isForBacklog" boolean, "futileRounds" integer))
        WITH ORDINALITY AS a (id, "pauseMs", rate, is_for_backlog, futile_rounds, place)
      WHERE a."pauseMs" IS NOT NULL AND a.id = ANY (p_held_ids) ORDER BY a.id, a.place DESC
  LOOP
    UPDATE "millrace"."webhooks" w
      SET slowed_until = greatest(w.slowed_until, v_now + v_step.pause_ms * interval '1 millisecond'), slowed_rate = v_step.rate,
        is_slowed_for_backlog = v_step.is_for_backlog, futile_rounds = v_step.futile_rounds,
        backlog_resumes_at = v_now + interval '1 millisecond' * (
          SELECT least(coalesce(max(r."earlyInMs"), 0), 60000) FROM json_to_recordset(p_rows) AS r (id text, "earlyInMs" integer) WHERE r.id = w.id)
      WHERE w.id = v_step.id;
  END LOOP;

  SELECT array_agg(DISTINCT a.id) FILTER (WHERE a.outcome = 'retry'), array_agg(DISTINCT a.id) FILTER (WHERE a.outcome = 'delivered')
    INTO v_with_failures, v_with_retried FROM json_to_recordset(p_log) AS a (id text, outcome text);
  FOR v_step IN
    SELECT l.id, l.flags FROM unnest(p_ids, p_flags) AS l (id, flags)
      WHERE l.flags & (v_saturated | v_succeeded | v_recovered) <> 0 AND l.id = ANY (p_held_ids)
  LOOP
    -- The endpoint works, so a 502 or 503 may be the event's own fault: its lending ends. Tries before `lent_from` weren't lent.
    IF v_step.flags & (v_succeeded | v_failed) = v_succeeded AND (v_step.id = ANY (v_with_failures)
        OR (SELECT w.failing_since FROM "millrace"."webhooks" w WHERE w.id = v_step.id) IS NOT NULL) THEN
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
    -- A retry has succeeded while several early tries failed, so those may only have been too many at once.
    v_was_crowded := v_step.id = ANY (v_with_retried) AND (
      SELECT count(*) > 2 FROM (
        SELECT a.early, a.at FROM "millrace"."attempts" a WHERE a.webhook_id BETWEEN v_step.id AND v_step.id
          ORDER BY a.webhook_id DESC, a.id DESC LIMIT 64) a
        WHERE a.early AND a.at > v_lately);
    IF v_step.flags & v_recovered <> 0 OR v_was_crowded THEN
      -- the limit keeps a flush short during a redrive
      UPDATE "millrace"."deliveries" d
        SET planned_at = coalesce(d.planned_at, d.due_at), due_at = greatest(d.early_from, v_now), is_brought_forward = true
        WHERE d.ctid = ANY (ARRAY(
          SELECT r.row FROM (
            SELECT r.ctid AS row, r.due_at, r.early_from, r.is_brought_forward, r.early_tries FROM "millrace"."deliveries" r
              WHERE r.webhook_id = v_step.id AND r.state = 'retrying' AND r.due_at > v_now AND r.due_at < v_postponed
              ORDER BY r.due_at LIMIT 5000) r
            WHERE r.early_from < r.due_at AND CASE WHEN r.is_brought_forward IS NULL THEN v_step.flags & v_recovered <> 0
              ELSE v_was_crowded AND r.early_from > v_lately AND r.early_tries < v_most_in_crowds END));
    END IF;
    IF v_step.flags & v_saturated <> 0 THEN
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
  v_released text[];
  v_now timestamptz;
BEGIN
  -- Usually all went well, and the webhooks are given back. Setting up the statement below would cost more than that work.
  IF p_flags <@ ARRAY[v_release, v_release | v_succeeded] AND p_not_healthy IS NULL AND p_disable IS NULL AND p_settled IS NULL THEN
    WITH released AS (
      UPDATE "millrace"."webhooks" w
        SET "offset" = greatest(w."offset", l."offset"), saturated = false, lease_token = NULL, lease_until = NULL
        FROM unnest(p_ids, p_offsets, p_versions) AS l (id, "offset", version)
        WHERE w.id = ANY (p_held_ids) AND w.id = l.id AND w.lease_version = l.version
          AND NOT w.suspended AND w.due_at IS NULL AND w.settled IS NULL
        RETURNING w.id
    )
    SELECT ARRAY(SELECT r.id FROM released r) INTO v_released;
    IF cardinality(v_released) = cardinality(p_held_ids) THEN
      o_news := '[]';
      RETURN;
    END IF;
    p_held_ids := ARRAY(SELECT unnest(p_held_ids) EXCEPT SELECT unnest(v_released));
  END IF;
  v_now := clock_timestamp();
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
-- From drizzle/functions/webhooks/keep_pause.sql
-- While a webhook's endpoint has asked for a pause, the webhook is due at the end of that pause, whatever a statement sets (W19).
-- A later time would prolong the pause, and an earlier one would cost claims that can send nothing. It is a trigger, so that it
-- also covers the statements of earlier releases.
CREATE OR REPLACE FUNCTION "millrace"."keep_pause"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF NEW.slowed_until > clock_timestamp() THEN
    NEW.due_at := NEW.slowed_until;
  END IF;
  RETURN NEW;
END
$$;
CREATE OR REPLACE TRIGGER keep_pause BEFORE UPDATE OF due_at, slowed_until ON "millrace"."webhooks" FOR EACH ROW
  WHEN (NEW.slowed_until IS NOT NULL)
  EXECUTE FUNCTION "millrace"."keep_pause"();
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
      WHERE w.state = 'active' AND NOT w.suspended
        AND (p_before IS NULL OR w.due_at IS NULL OR (w.saturated OR w.due_at = w.slowed_until) IS NOT TRUE) LIMIT 2 * v_most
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
-- From drizzle/functions/tenants/settle_tenant.sql
-- From now on, a tenant belongs to this database: it was placed here, has arrived, or stays after all. Deliveries
-- of its events continue.
CREATE OR REPLACE FUNCTION "millrace"."settle_tenant"(p_tenant text, p_tag text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_ids text[];
BEGIN
  INSERT INTO "millrace"."placements" (tenant, tag, database, away)
    SELECT p_tenant, p_tag, i.database_name, false FROM "millrace"."installation" i
    ON CONFLICT (tenant) DO UPDATE SET database = excluded.database, away = false, held_until = NULL, untold = false;
  -- deliveries that import_tenant has postponed
  UPDATE "millrace"."deliveries" d SET due_at = d.due_at - interval '2400 hours'
    FROM "millrace"."shared_trouble"(p_tenant) t
    WHERE d.webhook_id = t.delivery ->> 'webhook_id' AND d."offset" = t."offset"
      AND d.due_at > clock_timestamp() + interval '50 days';
  WITH going_on AS (
    UPDATE "millrace"."webhooks" w SET suspended = false, lease_version = w.lease_version + 1, saturated = false,
        due_at = (SELECT min(d.due_at) FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d.state = 'retrying')
      WHERE (w.tenant = p_tenant AND w.suspended AND NOT EXISTS (
          SELECT FROM "millrace"."tenants" t
            WHERE t.name = p_tenant AND (t.suspended_at IS NOT NULL OR t.erasing_since IS NOT NULL)))
        OR (w.tenant IS NULL AND (w.suspended OR w.due_at > clock_timestamp() + interval '50 days' OR w.id IN (
          SELECT t.delivery ->> 'webhook_id' FROM "millrace"."shared_trouble"(p_tenant) t)))
      RETURNING w.id
  )
  SELECT array_agg(g.id) INTO v_ids FROM going_on g;
  PERFORM "millrace"."wake_webhook"(i) FROM unnest(v_ids) AS i;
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
          least(w.due_at, CASE WHEN NOT (w.saturated AND w.due_at IS NOT NULL) THEN n.o_untried_since END) AS at
        FROM (SELECT * FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids) OFFSET 0) w
        CROSS JOIN LATERAL "millrace"."unread_events"(w.stream_id, 'webhook', coalesce(w.tenant, ''), w.id, 1) n
        WHERE w.state = 'active' AND NOT w.suspended AND (w.expires_at IS NULL OR w.expires_at > now())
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
