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
-- - o_held: an open transaction holds back some work. p_horizons: see refresh_backlog.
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
