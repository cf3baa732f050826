-- Compatible with processes that know 0097_older_grants.
-- From drizzle/functions/webhooks/settle_webhook.sql
-- Brings a webhook in line with its deliveries, and wakes it. Outside of the flush, whatever changes a waiting delivery or a pause ends
-- with this call. A needless call costs one claim at most. For a webhook that doesn't exist, it does nothing.
--
-- It promises:
-- - `due_at` is the time of the first retry; null: there is none. If a lost worker has left events of a webhook with a format in code,
--   it is now at the latest (see review_leases). During a pause, keep_pause makes it the pause's end.
-- - `saturated` is off, because the change may have made room. Only a worker knows its limit, and its flush sets the flag again.
-- - The webhook is in the backlog, and the commit notifies the workers, even if no column has changed.
-- - The lease and its version stay. If the change makes a worker's data wrong, the caller must increase `lease_version`.
--
-- Locks: the caller locks the webhook's row (FOR UPDATE or FOR NO KEY UPDATE) before it changes a delivery, and several webhooks in the
-- order of their ids (docs/contributing/locks.md). Without that lock, this waits for it, so claims and clean-ups take it with SKIP LOCKED first.
--
-- It only sees what the calling statement has already written. So a statement that writes in a CTE must read that CTE to its end first.
--
-- test/webhooks/delivery/settle.test.ts holds all this, and scripts/column-writers.mjs keeps others from setting the two columns.
CREATE OR REPLACE FUNCTION "millrace"."settle_webhook"(p_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_webhook record;
  v_due_at timestamptz;
BEGIN
  -- The lock has its own statement, so that the next one sees the deliveries of a transaction that this one has waited for.
  SELECT w.stream_id, w.tenant, w."offset", w.lease_until <= now() AND "millrace"."format_key"(w.stream_id, w.format) <> '' AS is_left
    INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id FOR NO KEY UPDATE;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  v_due_at := (SELECT d.due_at FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d.state = 'retrying' ORDER BY d.due_at LIMIT 1);
  IF v_webhook.is_left THEN
    IF ("millrace"."events_after"(v_webhook.stream_id, v_webhook.tenant, v_webhook."offset")).o_first IS NOT NULL THEN
      v_due_at := least(v_due_at, now());
    END IF;
  END IF;
  -- Always written: a transaction with an older snapshot must fail at the lock above, and not overlook the caller's deliveries.
  UPDATE "millrace"."webhooks" w SET due_at = v_due_at, saturated = false WHERE w.id = p_id;
  PERFORM "millrace"."wake_webhook"(p_id);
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
          SELECT FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = ANY (p_offsets)) OR EXISTS (
          SELECT FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = w.id AND s."offset" = ANY (p_offsets)))
      ORDER BY w.id FOR UPDATE);
  IF cardinality(v_ids) = 0 THEN
    RETURN false;
  END IF;
  DELETE FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = ANY (v_ids) AND s."offset" = ANY (p_offsets);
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
  UPDATE "millrace"."webhooks" w SET lease_version = w.lease_version + 1 WHERE w.id = ANY (v_ids);
  PERFORM "millrace"."settle_webhook"(i.id) FROM unnest(v_ids) AS i (id);
  RETURN true;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/check_backlog.sql
-- Goes through all webhooks of these streams, and adds those that the backlog lacks. That sets the backlog up for a stream with a
-- history, and later is a safety net. It leaves a stream alone whose last check has ended less than p_check_after ago.
--
-- 0.7.0 stored a pause as `saturated`, and could leave that flag behind. So it settles a webhook that has the flag and has had a pause.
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
      PERFORM "millrace"."settle_webhook"(i.id) FROM unnest(v_cleared) AS i (id);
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
-- From drizzle/functions/webhooks/review_leases.sql
-- Rechecks claims with a lease that may have ended. Counts the webhooks that each still holds, and sets when to look next.
-- Forgets a claim unless one of its webhooks is still leased, or has work that nobody could take (p_waiting). All others are
-- found by their next event or retry. Returns false if another worker is reviewing some of the claims at this moment.
--
-- The caller may lack a webhook's format, and can't tell then whether it has work. So settle_webhook makes a webhook with a
-- format in code due instead, which only those see who can take it (W11).
CREATE OR REPLACE FUNCTION "millrace"."review_leases"(p_tokens uuid[], p_waiting text[]) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_tokens uuid[];
  v_left text[];
  v_locked boolean;
BEGIN
  v_tokens := ARRAY(
    SELECT l.token FROM "millrace"."webhook_leases" l WHERE l.token = ANY (p_tokens) FOR UPDATE SKIP LOCKED);
  WITH claim AS MATERIALIZED (
    SELECT l.token, min(w.lease_until) FILTER (WHERE CASE WHEN w.is_left THEN k.id IS NULL
          ELSE w.lease_until > now() OR w.id = ANY (p_waiting) END) AS ends_at,
        array_agg(k.id) AS left_ids, bool_or(w.is_left AND k.id IS NULL) AS locked,
        -- of those whose lease has ended, too: their worker may still give them back
        count(*) AS held
      FROM "millrace"."webhook_leases" l
      CROSS JOIN LATERAL unnest(l.webhook_ids) AS i (id)
      JOIN LATERAL (
        SELECT w.*, w.lease_until <= now() AND "millrace"."format_key"(w.stream_id, w.format) <> '' AS is_left
          FROM "millrace"."webhooks" w WHERE w.id = i.id OFFSET 0) w ON w.lease_token = l.token
      LEFT JOIN LATERAL (
        SELECT k.id FROM "millrace"."webhooks" k WHERE w.is_left AND k.id = w.id FOR UPDATE SKIP LOCKED) k ON true
      WHERE l.token = ANY (v_tokens)
      GROUP BY l.token
  ), kept AS (
    UPDATE "millrace"."webhook_leases" l SET ends_at = c.ends_at, held = c.held
      FROM claim c WHERE l.token = c.token AND c.ends_at IS NOT NULL
  ), forgotten AS (
    DELETE FROM "millrace"."webhook_leases" l
      WHERE l.token = ANY (v_tokens)
        AND NOT EXISTS (SELECT FROM claim c WHERE c.token = l.token AND c.ends_at IS NOT NULL)
  )
  SELECT array_agg(i.id) FILTER (WHERE i.id IS NOT NULL), bool_or(c.locked) INTO v_left, v_locked
    FROM claim c CROSS JOIN unnest(c.left_ids) AS i (id);
  IF v_left IS NOT NULL THEN
    PERFORM "millrace"."settle_webhook"(i.id) FROM unnest(v_left) AS i (id);
  END IF;
  RETURN cardinality(v_tokens) = cardinality(p_tokens) AND v_locked IS NOT TRUE;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/give_up_delivery.sql
-- Makes one delivery a dead letter, and the next one in its unit due (W14). p_waits: the webhook selects the event, and hadn't
-- passed it when the caller looked. Returns false if there is nothing to give up; null if there is no such webhook.
--
-- The lease stays, so that its worker can still save its other outcomes. It notices the version, which grows by p_step, and
-- write_troubled_deliveries keeps it from reviving the delivery until then. Like a seek, this publishes no `webhook.exhausted`.
CREATE OR REPLACE FUNCTION "millrace"."give_up_delivery"(p_id text, p_offset bigint, p_waits boolean, p_step integer)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  v_webhook record;
  v_row record;
BEGIN
  SELECT w.stream_id, w."offset", w.settled::jsonb AS settled INTO v_webhook
    FROM "millrace"."webhooks" w WHERE w.id = p_id FOR UPDATE;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  SELECT d.state, d.unit INTO v_row FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = p_offset;
  IF v_row.state = 'dead' THEN
    RETURN true;
  ELSIF v_row.state IS NULL AND (NOT p_waits OR p_offset <= v_webhook."offset" OR v_webhook.settled -> 'done' @> to_jsonb(p_offset)
      OR (p_offset <= (v_webhook.settled ->> 'to')::bigint AND NOT v_webhook.settled -> 'open' @> to_jsonb(p_offset))) THEN
    RETURN false;
  END IF;
  INSERT INTO "millrace"."deliveries" AS d (webhook_id, "offset", state, last_error, is_given_up) VALUES (p_id, p_offset, 'dead', 'given up', true)
    ON CONFLICT (webhook_id, "offset") DO UPDATE SET
      state = 'dead', due_at = NULL, format_error = NULL, format_failing_since = NULL, updated_at = clock_timestamp(),
      is_given_up = true, has_one_try = NULL, last_error = excluded.last_error || coalesce('; last error: ' || d.last_error, '');
  UPDATE "millrace"."deliveries" d SET state = 'retrying', due_at = clock_timestamp(), updated_at = clock_timestamp()
    WHERE d.webhook_id = p_id AND d.state = 'blocked' AND d."offset" = (
      SELECT h."offset" FROM "millrace"."deliveries" h
        WHERE h.webhook_id = p_id AND h.unit BETWEEN v_row.unit AND v_row.unit AND h.state <> 'dead'
        ORDER BY h.unit, h."offset" LIMIT 1);
  UPDATE "millrace"."webhooks" w SET lease_version = w.lease_version + p_step WHERE w.id = p_id;
  PERFORM "millrace"."settle_webhook"(p_id), "millrace"."wake_stream"(v_webhook.stream_id);
  RETURN true;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/end_resend.sql
-- Ends a webhook's resend, and its lease (W23). The events that the resend has sent stay delivered, and all others are again what they were
-- before the seek. Returns whether a resend was running.
--
-- The rows that the resend has written up to p_kept_through stay, because a seek keeps earlier retries. So do those of events that the
-- webhook owes anyway.
CREATE OR REPLACE FUNCTION "millrace"."end_resend"(p_id text, p_kept_through bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_webhook record;
  v_resend record;
  v_dropped bigint[];
  v_undone_after bigint;
  v_offset bigint;
BEGIN
  SELECT w.stream_id, w."offset", w.settled::jsonb AS settled, w.resend INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id FOR UPDATE;
  IF "millrace"."resend_of"(p_id, 1) IS NULL THEN
    RETURN false;
  END IF;
  SELECT * INTO v_resend FROM jsonb_to_record(v_webhook.resend) AS r (after bigint, origin bigint, settled jsonb, spans jsonb);
  DELETE FROM "millrace"."saved_deliveries" s
    WHERE s.webhook_id = p_id AND CASE WHEN "millrace"."is_past"(s."offset", v_webhook."offset", v_webhook.settled)
      THEN EXISTS (SELECT FROM "millrace"."sent_events"(p_id, s."offset" - 1, s."offset"))
        -- a deleted event without a row was sent, or counts as missed (U3)
        OR coalesce((SELECT true FROM "millrace"."events" e WHERE e.stream_id = v_webhook.stream_id AND e."offset" = s."offset"),
          (SELECT true FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = s."offset")) IS NULL END;
  v_dropped := ARRAY(
    SELECT d."offset" FROM "millrace"."deliveries" d
      WHERE d.webhook_id = p_id AND d."offset" > greatest(v_resend.after, p_kept_through) AND coalesce(
        -- A dead letter that was asked for is queued anew if it has died again: that request may have begun before the endpoint was fixed.
        (SELECT NOT s.is_owed OR (d.state = 'dead' AND s.delivery ->> 'state' = 'dead') IS TRUE
          FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id AND s."offset" = d."offset"),
        "millrace"."is_past"(d."offset", v_resend.origin, v_resend.settled))
      ORDER BY d."offset");
  -- up to here, the resend has sent all that it selects, so its own spans are right
  v_undone_after := least(v_webhook."offset", v_dropped[1] - 1, (
    SELECT s."offset" - 1 FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id ORDER BY s."offset" LIMIT 1));
  -- unless it may select less than the webhook did, which would make delivered events look skipped
  IF EXISTS (
      SELECT FROM jsonb_to_recordset(v_resend.spans) AS o (types text[], filter text), "millrace"."webhook_spans" s
        WHERE s.webhook_id = p_id AND s.after >= v_resend.after AND (s.types IS NOT NULL OR s.filter IS NOT NULL)
          AND o.types IS DISTINCT FROM ARRAY[''] AND (s.types, s.filter::text) IS DISTINCT FROM (o.types, o.filter)) THEN
    v_undone_after := v_resend.after;
  END IF;
  IF v_undone_after < v_resend.origin THEN
    PERFORM "millrace"."restore_spans"(p_id, v_resend.spans, v_undone_after, v_resend.origin, v_dropped);
  END IF;
  DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = ANY (v_dropped);
  v_offset := greatest(v_webhook."offset", v_resend.origin);
  UPDATE "millrace"."webhooks" w
    SET "offset" = v_offset, settled = "millrace"."join_settled"(v_offset, v_resend.settled, v_webhook.settled), resend = NULL,
      lease_token = NULL, lease_until = NULL, lease_version = w.lease_version + 1, updated_at = clock_timestamp()
    WHERE w.id = p_id;
  PERFORM "millrace"."restore_deliveries"(p_id);
  PERFORM "millrace"."settle_webhook"(p_id);
  RETURN true;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/recover_deliveries.sql
-- One step of `webhooks.recover` (W22): queues the next p_limit of a webhook's stored deliveries, oldest first. The last step turns a
-- disabled webhook on. Returns no row if there is no such webhook.
--
-- Between steps, the webhook pauses, or a key's newer events would pass the dead letters of a later step. If no step follows, the
-- pause ends by itself, and the next call begins anew. For five seconds after the last of several steps, a call queues nothing: it
-- comes from a second caller, who was told that there is more, and would count every event again.
--
-- The lease stays, so that its worker can save what it has sent. That worker notices the version, which grows by p_version_step.
--
-- @param p_exact, p_patterns the types of a portal link; null: all. Dead letters of other types stay dead. Their retries are queued, because
--   they are sent in any case, and later events may wait behind them.
CREATE OR REPLACE FUNCTION "millrace"."recover_deliveries"(p_id text, p_limit integer, p_version_step integer, p_exact text[], p_patterns text[])
RETURNS TABLE (o_resent integer, o_has_more boolean, o_turned_on boolean, o_stream_id integer, o_tenant text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_webhook record;
  v_row record;
  v_through bigint;
  v_pause_until timestamptz;
BEGIN
  SELECT w.stream_id, w.tenant, w.ordering, w."offset", w.state = 'disabled' AS is_disabled,
      w.recovered_through IS NULL AND w.recovering_until > clock_timestamp() AND w.state <> 'disabled' AS has_just_ended,
      -- while nothing was sent, the earlier steps still hold
      CASE WHEN w.recovering_until > CASE w.state WHEN 'active' THEN clock_timestamp() ELSE w.updated_at END THEN w.recovered_through END AS through
    INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id FOR UPDATE;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  -- null selects no delivery
  v_through := CASE WHEN v_webhook.has_just_ended THEN NULL ELSE coalesce(v_webhook.through, -1) END;
  PERFORM "millrace"."owe_deliveries"(p_id, NULL, '-infinity', 'infinity') WHERE v_through = -1;
  o_resent := 0;
  FOR v_row IN
    SELECT d.*, e.key, e."offset" IS NOT NULL AND (p_exact IS NULL OR e.type = ANY (p_exact) OR e.type LIKE ANY (p_patterns)) AS is_wanted FROM (
        SELECT d."offset", d.state, d.unit, d.attempts, greatest(d.planned_at, d.due_at) AS attempt_at FROM "millrace"."deliveries" d
          WHERE d.webhook_id = p_id AND d."offset" > v_through ORDER BY d."offset" LIMIT p_limit) d
      LEFT JOIN LATERAL (
        SELECT e."offset", e.key, e.type FROM "millrace"."events" e WHERE e.stream_id = v_webhook.stream_id AND e."offset" = d."offset" OFFSET 0) e ON true
  LOOP
    v_through := v_row."offset";
    -- An event that was given up before its turn would pass the earlier ones of its key, which are still in the stream.
    CONTINUE WHEN v_row.state = 'dead' AND (NOT v_row.is_wanted
      OR (v_row."offset" > v_webhook."offset" AND v_row.attempts = 0 AND v_row.unit IS NULL));
    o_resent := o_resent + v_row.is_wanted::integer;
    CONTINUE WHEN v_row.state = 'blocked';
    PERFORM "millrace"."recover_delivery"(p_id, v_row."offset",
      -- a redrive takes a delivery out of its unit
      coalesce(v_row.unit, CASE v_webhook.ordering WHEN 'stream' THEN '' WHEN 'key' THEN v_row.key END),
      CASE WHEN v_row.state = 'dead' THEN 0
        -- Its time has passed, so it can't be early. It repeats its last attempt instead, or each call would cost one after a 410.
        WHEN v_webhook.is_disabled AND v_row.attempt_at <= clock_timestamp() THEN greatest(v_row.attempts - 1, 0)
        ELSE v_row.attempts END);
  END LOOP;

  PERFORM FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" > v_through ORDER BY d."offset" LIMIT 1;
  o_has_more := FOUND;
  v_pause_until := CASE WHEN o_has_more THEN clock_timestamp() + interval '30 seconds' END;
  IF v_through >= 0 THEN
    UPDATE "millrace"."webhooks" w
      SET lease_version = w.lease_version + p_version_step, recovery_version = w.lease_version + p_version_step,
        recovered_through = CASE WHEN o_has_more THEN v_through END,
        recovering_until = coalesce(v_pause_until, CASE WHEN v_webhook.through IS NOT NULL THEN clock_timestamp() + interval '5 seconds' END),
        slowed_until = greatest(nullif(w.slowed_until, w.recovering_until),
          CASE WHEN o_resent > 0 OR w.slowed_until = w.recovering_until THEN v_pause_until END)
      WHERE w.id = p_id;
  END IF;
  o_turned_on := v_webhook.is_disabled AND NOT o_has_more;
  IF o_turned_on THEN
    UPDATE "millrace"."webhooks" w SET state = 'active', state_reason = NULL, disable_after = NULL, updated_at = clock_timestamp()
      WHERE w.id = p_id;
  END IF;
  PERFORM "millrace"."settle_webhook"(p_id), "millrace"."wake_stream"(v_webhook.stream_id);
  o_stream_id := v_webhook.stream_id;
  o_tenant := v_webhook.tenant;
  RETURN NEXT;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/seek_deliveries.sql
-- The part of a seek that changes the stored deliveries of a webhook, which the caller has locked. It deletes those after
-- p_offset. With p_skip, the earlier ones become dead letters (W13). Returns how many still wait.
--
-- This is a function for its new snapshot: that of the seek lacks what a flush wrote while it waited for the lock. It publishes
-- no `webhook.exhausted`, because somebody has asked for these dead letters, and there can be millions.
CREATE OR REPLACE FUNCTION "millrace"."seek_deliveries"(p_id text, p_offset bigint, p_skip boolean) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
BEGIN
  DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" > p_offset;
  IF NOT p_skip THEN
    RETURN (SELECT count(*) FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d.state <> 'dead');
  END IF;
  UPDATE "millrace"."deliveries" d
    SET state = 'dead', due_at = NULL, format_error = NULL, format_failing_since = NULL, updated_at = clock_timestamp(),
        is_given_up = true, has_one_try = NULL, last_error = 'skipped by a seek' || coalesce('; last error: ' || d.last_error, '')
    WHERE d.webhook_id = p_id AND d.state <> 'dead';
  RETURN 0;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/seek_webhook.sql
-- Moves a locked webhook to p_offset, with its spans and its deliveries. Returns how many earlier deliveries still wait.
--
-- A running resend ends first. So a second seek back has the first one's origin, and a seek forward skips no event that was delivered
-- before the resend (W23). With p_skip, it keeps none of its repeats, which would become dead letters.
CREATE OR REPLACE FUNCTION "millrace"."seek_webhook"(p_id text, p_offset bigint, p_skip boolean) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- a role whose grants were written by hand may lack these, and then its seek can't be stopped
  v_may_save CONSTANT boolean := has_table_privilege('"millrace"."saved_deliveries"', 'INSERT')
    AND has_table_privilege('"millrace"."events"', 'SELECT');
  v_webhook record;
  v_resend jsonb;
  v_waiting bigint;
BEGIN
  IF v_may_save THEN
    PERFORM "millrace"."end_resend"(p_id, CASE WHEN p_skip THEN 0 ELSE p_offset END);
    DELETE FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id;
  END IF;
  SELECT w."offset", w.types, w.filter INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id;
  IF p_offset < v_webhook."offset" AND v_may_save THEN
    v_resend := "millrace"."begin_resend"(p_id, p_offset);
  ELSIF p_offset > v_webhook."offset" THEN
    INSERT INTO "millrace"."webhook_spans" (webhook_id, after, skipped, types, filter, taken)
      VALUES (p_id, v_webhook."offset", true, v_webhook.types, v_webhook.filter, ARRAY(
        SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" > v_webhook."offset" AND d."offset" <= p_offset
        UNION ALL SELECT e.o_offset FROM "millrace"."sent_events"(p_id, v_webhook."offset", p_offset) e WHERE v_may_save))
      ON CONFLICT (webhook_id, after) DO UPDATE SET skipped = true, types = excluded.types, filter = excluded.filter, taken = excluded.taken;
  END IF;
  DELETE FROM "millrace"."webhook_spans" s WHERE s.webhook_id = p_id AND s.after >= p_offset;
  INSERT INTO "millrace"."webhook_spans" (webhook_id, after, types, filter)
    SELECT w.id, p_offset, w.types, w.filter FROM "millrace"."webhooks" w WHERE w.id = p_id;
  v_waiting := "millrace"."seek_deliveries"(p_id, p_offset, p_skip);
  UPDATE "millrace"."webhooks" w SET "offset" = p_offset, settled = NULL, resend = v_resend WHERE w.id = p_id;
  PERFORM "millrace"."settle_webhook"(p_id);
  RETURN v_waiting;
END
$$;
