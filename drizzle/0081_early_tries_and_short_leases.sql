-- Compatible with processes that know 0000_baseline.
ALTER TABLE "millrace"."attempts" ADD COLUMN "early" boolean;
--> statement-breakpoint
ALTER TABLE "millrace"."deliveries" ADD COLUMN "planned_at" timestamp with time zone;
--> statement-breakpoint
ALTER TABLE "millrace"."deliveries" ADD COLUMN "early_from" timestamp with time zone;
--> statement-breakpoint
ALTER TABLE "millrace"."deliveries" ADD COLUMN "lent_through" timestamp with time zone;
--> statement-breakpoint
ALTER TABLE "millrace"."deliveries" ADD COLUMN "is_brought_forward" boolean;
--> statement-breakpoint
ALTER TABLE "millrace"."webhook_leases" ADD COLUMN "graced_ids" text[];
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "is_in_outage" boolean;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "slowed_until" timestamp with time zone;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "slowed_rate" real;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "seen_through" bigint;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "newest_seen_at" timestamp with time zone;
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
        w.state = 'active' AND NOT w.suspended AND (w.due_at <= v_now OR NOT w.saturated OR w.due_at IS NULL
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
  IF v_idle <> '{}' THEN
    PERFORM "millrace"."move_in_backlog"(v_idle);
  END IF;
  o_next_at := least(o_next_at, "millrace"."next_retry_at"(ARRAY[p_format], v_now));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/grant_grace.sql
-- Extends the short leases of these claims that have ended by 1.5 seconds, once. A lease also ends while Postgres is away, or
-- while a transaction locks its webhook. Its worker then has outcomes to save, and tries twice a second. Without the grace period,
-- the first claim after the outage would take the webhook, and send those events again. A lost worker lets it pass.
--
-- Claims call this before they take anything, so it also binds the workers of earlier releases. Returns the webhooks that are locked,
-- and so still have their grace period to come.
CREATE OR REPLACE FUNCTION "millrace"."grant_grace"(p_tokens uuid[]) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_until timestamptz := clock_timestamp() + interval '1.5 seconds';
  v_claim record;
  v_found record;
  v_granted text[];
  v_locked text[] := '{}';
BEGIN
  FOR v_claim IN
    SELECT l.token, l.webhook_ids, l.graced_ids FROM "millrace"."webhook_leases" l WHERE l.token = ANY (p_tokens) AND l.graced_ids IS NOT NULL
  LOOP
    -- a lease that lasts longer than a grace period was renewed, and gets another one the next time
    SELECT coalesce(array_agg(w.id) FILTER (WHERE w.id = ANY (v_claim.graced_ids)), '{}') AS graced,
        coalesce(array_agg(w.id) FILTER (WHERE w.lease_until <= now() AND w.id <> ALL (v_claim.graced_ids)), '{}') AS ended
      INTO v_found FROM unnest(v_claim.webhook_ids) AS i (id)
      JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = i.id OFFSET 0) w
        ON w.lease_token = v_claim.token AND w.lease_until <= v_until;
    CONTINUE WHEN v_found.ended = '{}' AND cardinality(v_found.graced) = cardinality(v_claim.graced_ids);
    v_granted := '{}';
    PERFORM FROM "millrace"."webhook_leases" l WHERE l.token = v_claim.token AND l.graced_ids = v_claim.graced_ids FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
      v_granted := ARRAY(
        SELECT w.id FROM "millrace"."webhooks" w
          WHERE w.id = ANY (v_found.ended) AND w.lease_token = v_claim.token AND w.lease_until <= now() FOR UPDATE SKIP LOCKED);
      UPDATE "millrace"."webhooks" w SET lease_until = v_until WHERE w.id = ANY (v_granted);
      UPDATE "millrace"."webhook_leases" l SET graced_ids = v_found.graced || v_granted WHERE l.token = v_claim.token;
    END IF;
    v_locked := v_locked || ARRAY(SELECT unnest(v_found.ended) EXCEPT SELECT unnest(v_granted));
  END LOOP;
  RETURN v_locked;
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
          WHERE b.format = v_key AND b.due_at <= v_now ORDER BY b.due_at;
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
        (w.due_at <= v_now) IS TRUE AS due, w.saturated AND w.due_at IS NOT NULL AS is_full, w.due_at, w.seen_through,
        -- earlier releases don't list 'credentials', and would send requests without them
        (w.credentials_origin IS NULL OR p_key_ids @> array_remove(ARRAY['credentials',
          substring(w.sealed_auth, '^v1[.]([^.]+)'), substring(w.sealed_headers, '^v1[.]([^.]+)')], NULL))
          -- nor do they list 'large filters', and would send every event
          AND ('large filters' = ANY (p_key_ids) OR "millrace"."is_large_filter"(w.filter) IS NOT TRUE) AS opens,
        (SELECT f.o_first FROM "millrace"."first_event"(w.stream_id, w.tenant, w."offset") f WHERE (w.lease_until > v_now) IS NOT TRUE) AS first
      INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = v_id;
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
  v_ended uuid[];
BEGIN
  SELECT array_agg(l.token) INTO v_ended FROM "millrace"."webhook_leases" l WHERE l.ends_at <= now();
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
-- From drizzle/functions/webhooks/describe_few_webhooks.sql
-- Like describe_webhooks, but returns a JSON list of objects. That needs no aggregates, which cost most for a few webhooks.
-- Returns null if one of them is an agent's, logs answers, is slowed down, or has deliveries in trouble.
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
        WHERE w.id = p_ids[n] AND w.format <> 'mcp' AND NOT w.log_answers AND (w.slowed_until > now() - interval '1 minute') IS NOT TRUE AND coalesce(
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
      bool_or(t.format = 'mcp' OR t.log_answers OR t.slowed_until > now() - interval '1 minute' OR coalesce(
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
            OR w.slowed_until > now() - interval '1 minute'
          THEN json_build_object(
            'failures', CASE WHEN w.failing_since IS NULL THEN 0 WHEN w.is_in_outage THEN 2 ELSE 1 END,
            'slowed', CASE WHEN w.slowed_until > now() - interval '1 minute' THEN json_build_object(
              'pauseMs', ceil(extract(epoch FROM w.slowed_until - now()) * 1000), 'rate', w.slowed_rate) END,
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
      LEFT JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w ON true;
  END IF;
  RETURN format('{"agent" : %s, "trouble" : %s, %s', to_json(v_agents), to_json(v_troubles), v_logging) || substr(v_usual, 2);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/claim_webhooks_and_events.sql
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
          is_in_outage,slowed_until,slowed_rate,seen_through,newest_seen_at,
          lease_token,lease_until,lease_version,owner,subscription,expires_at,lost_through}'));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/find_work.sql
-- Everything that a drain needs to go on, in one statement: it claims webhooks with their first events, lists the queues
-- that have something for their targets or its jobs, and says what is left and when more is due.
-- src/drains/find-work.ts describes the request and the results. They are JSON, so that deployments of different versions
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
    'maxDrains', v_most, 'backendId', pg_backend_pid(),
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
        FROM "millrace"."webhook_leases" l WHERE l.ends_at > now()),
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
-- time until the next try may be early, and `isUnreached` says that the request can't have reached the customer's code.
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
  v_gone_ids text[];
  v_gone_offsets bigint[];
  v_step record;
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
    SELECT w.id, w.stream_id, w.tenant, w.max_attempts, w.schedule_ms IS NULL AS has_default_schedule
      FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids)
  ), changed AS MATERIALIZED (
    SELECT r.*, was.attempts AS was_attempts, was.due_at AS was_due_at, was.planned_at, was.updated_at, was.is_brought_forward,
        was.attempts IS NOT NULL AND coalesce(r."isEarly", was.planned_at > now(), false) AS is_early,
        CASE WHEN h.has_default_schedule AND r.attempts + 1 < h.max_attempts
          THEN clock_timestamp() + r."earlyInMs" * interval '1 millisecond' END AS early_from
      FROM json_to_recordset(coalesce(p_rows, '[]')) AS r (
        id text, "offset" bigint, unit text, state text, attempts integer, delay bigint,
        status integer, error text, answer text, refers boolean, "formatError" text, tenant text,
        "isEarly" boolean, "earlyInMs" integer, "isUnreached" boolean)
      JOIN held h ON h.id = r.id
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."deliveries" d WHERE r.state = 'retrying' AND d.webhook_id = r.id AND d."offset" = r."offset" OFFSET 0
      ) was ON true
  ), spared AS (
    -- an endpoint that was failing before gets its whole time again, because it had no chance meanwhile
    UPDATE "millrace"."webhooks" w SET disable_after = NULL
      WHERE w.id = ANY (ARRAY(SELECT r.id FROM changed r WHERE r."formatError" IS NOT NULL)) AND w.disable_after IS NOT NULL
  ), written AS (
    INSERT INTO "millrace"."deliveries" AS d (
        webhook_id, "offset", unit, state, attempts, due_at, last_status, last_error, last_answer, answer_attempt_id,
        format_error, format_failing_since, updated_at, early_from, lent_through, is_brought_forward)
      SELECT r.id, r."offset", r.unit, r.state, CASE WHEN r.is_early THEN r.was_attempts ELSE r.attempts END,
          -- without planned_at, somebody has asked for a retry meanwhile
          CASE WHEN r.is_early THEN greatest(coalesce(r.planned_at, r.was_due_at), r.early_from)
            WHEN r.state = 'retrying' THEN clock_timestamp() + r.delay * interval '1 millisecond' END,
          r.status, r.error, CASE WHEN a.id IS NULL THEN r.answer END, a.id,
          r."formatError", CASE WHEN r."formatError" IS NOT NULL THEN clock_timestamp() END,
          CASE WHEN r.is_early THEN r.updated_at ELSE clock_timestamp() END, r.early_from,
          -- The request began after it was due, so an event that has come since then still has its first try to lend.
          CASE WHEN r."isUnreached" AND r.early_from IS NOT NULL THEN least(coalesce(r.was_due_at, now() - interval '1 second'), now()) END,
          CASE WHEN r.is_early THEN r.is_brought_forward END
        FROM changed r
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
        updated_at = excluded.updated_at, planned_at = NULL, early_from = excluded.early_from,
        lent_through = excluded.lent_through, is_brought_forward = excluded.is_brought_forward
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
    DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = v_step.id AND d."offset" = v_step."offset";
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
  UPDATE "millrace"."deliveries" d SET planned_at = coalesce(d.planned_at, d.due_at), due_at = greatest(v_at, d.early_from)
    WHERE d.webhook_id = p_id AND d."offset" = p_offset AND v_at > p_lent_through AND d.due_at > greatest(v_at, d.early_from);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/lend_to_next.sql
-- Like lend_try, for the one retry of a webhook that is due next and takes such tries. It leaves out those that are due after
-- p_before. Returns whether there is one.
--
-- It relies on its callers' planner settings.
CREATE OR REPLACE FUNCTION "millrace"."lend_to_next"(p_id text, p_since timestamptz, p_before timestamptz) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_head record;
BEGIN
  -- a try of any of them counts, or one event would lend its try to each
  SELECT (array_agg(d."offset"))[1] AS "offset", max(d.lent_through) AS lent_through INTO v_head FROM (
      SELECT d."offset", d.lent_through FROM "millrace"."deliveries" d
        WHERE d.webhook_id = p_id AND d.state = 'retrying' AND d.due_at < p_before ORDER BY d.due_at LIMIT 100) d
    WHERE d.lent_through IS NOT NULL;
  IF v_head."offset" IS NOT NULL AND p_since IS NOT NULL THEN
    PERFORM "millrace"."lend_try"(p_id, v_head."offset", p_since, v_head.lent_through);
  END IF;
  RETURN v_head."offset" IS NOT NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/lend_from_stream.sql
-- A saturated webhook's new events wait in the stream, and have no rows. This passes the newest to lend_to_next (W18). While a retry
-- takes its tries, it sets `seen_through`. Claims then take the webhook for each later event, and the flush that releases it comes
-- here again.
--
-- It relies on its callers' planner settings.
CREATE OR REPLACE FUNCTION "millrace"."lend_from_stream"(p_id text, p_before timestamptz) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_webhook record;
  v_new record;
  v_seen bigint;
BEGIN
  SELECT w.stream_id, w.tenant, nullif(w.types, '{}') AS types, w.seen_through,
      CASE WHEN w.seen_through IS NOT NULL THEN w.newest_seen_at END AS seen_at,
      greatest(w.seen_through, w."offset", (
        SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id ORDER BY d."offset" DESC LIMIT 1)) AS after
    INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id;
  SELECT coalesce(max(e."offset"), v_webhook.after) AS last,
      coalesce(max(e.published_at) FILTER (WHERE v_webhook.types IS NULL OR EXISTS (
        SELECT FROM unnest(v_webhook.types) AS t (type)
          WHERE e.type = t.type OR (right(t.type, 1) = '*' AND starts_with(e.type, left(t.type, -1))))), v_webhook.seen_at) AS since
    INTO v_new FROM (
      (SELECT e."offset", e.type, e.published_at FROM "millrace"."events" e
        WHERE v_webhook.tenant IS NULL AND e.stream_id = v_webhook.stream_id AND e."offset" > v_webhook.after
        ORDER BY e."offset" DESC LIMIT CASE WHEN v_webhook.types IS NULL THEN 1 ELSE 1000 END)
      UNION ALL
      -- `= ANY` and the order by tenant select the index of tenants
      (SELECT e."offset", e.type, e.published_at FROM "millrace"."events" e
        WHERE v_webhook.tenant IS NOT NULL AND e.tenant = ANY (ARRAY[v_webhook.tenant])
          AND e.stream_id = v_webhook.stream_id AND e."offset" > v_webhook.after
        ORDER BY e.tenant DESC, e."offset" DESC LIMIT CASE WHEN v_webhook.types IS NULL THEN 1 ELSE 1000 END)) e;
  IF "millrace"."lend_to_next"(p_id, v_new.since, p_before) THEN
    v_seen := v_new.last;
  END IF;
  IF v_seen IS DISTINCT FROM v_webhook.seen_through THEN
    UPDATE "millrace"."webhooks" w SET seen_through = v_seen, newest_seen_at = v_new.since WHERE w.id = p_id;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/plan_tries.sql
-- The step of flush_outcomes that moves the next tries of webhooks in trouble: later if the endpoint has asked us to slow down (W19),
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
  v_recovered CONSTANT integer := 256;
  v_now CONSTANT timestamptz := clock_timestamp();
  -- import_tenant postpones deliveries beyond this, while another database may still send them
  v_postponed CONSTANT timestamptz := v_now + interval '1200 hours';
  v_step record;
  v_unit text;
  v_head record;
BEGIN
  FOR v_step IN
    SELECT a.id, max(a."pauseMs") AS pause_ms, min(a.rate) AS rate
      FROM json_to_recordset(p_log) AS a (id text, "pauseMs" integer, rate real)
      WHERE a."pauseMs" IS NOT NULL AND a.id = ANY (p_held_ids) GROUP BY a.id
  LOOP
    UPDATE "millrace"."webhooks" w
      SET slowed_until = greatest(w.slowed_until, v_now + v_step.pause_ms * interval '1 millisecond'), slowed_rate = v_step.rate
      WHERE w.id = v_step.id;
  END LOOP;

  FOR v_step IN
    SELECT l.id, l.flags FROM unnest(p_ids, p_flags) AS l (id, flags)
      WHERE l.flags & (v_saturated | v_recovered) <> 0 AND l.id = ANY (p_held_ids)
  LOOP
    IF v_step.flags & v_recovered <> 0 THEN
      -- the limit keeps a flush short during a redrive
      UPDATE "millrace"."deliveries" d
        SET planned_at = coalesce(d.planned_at, d.due_at), due_at = greatest(d.early_from, v_now), is_brought_forward = true
        WHERE d.ctid = ANY (ARRAY(
          SELECT r.row FROM (
            SELECT r.ctid AS row, r.due_at, r.early_from, r.is_brought_forward FROM "millrace"."deliveries" r
              WHERE r.webhook_id = v_step.id AND r.state = 'retrying' AND r.due_at > v_now AND r.due_at < v_postponed
              ORDER BY r.due_at LIMIT 5000) r
            WHERE r.early_from < r.due_at AND r.is_brought_forward IS NULL));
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
-- p_flags is a sum: 1 releases the lease, 2 renews it, 4: as many deliveries are in trouble as allowed, 8: an
-- attempt has succeeded, 16: the last attempt failed, 32: deliveries in trouble were written, 64: the caller knows that
-- the webhook was changed, 128: an event has failed its last attempt, 256: an outage has ended (see plan_tries), 512: the
-- last failure was part of an outage. p_disable has the reasons for webhooks to disable, by id, and p_settled what is done beyond
-- the offset.
--
-- While its endpoint has asked for a pause, a webhook counts as saturated, and is due when the pause ends. So the claims of every
-- release leave it alone until then (W19).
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
  -- Earlier releases read disable_after as this long after the first failure, so it is that for every disable_after_ms.
  v_default_limit CONSTANT interval := interval '120 hours';
  v_lease CONSTANT interval := p_lease_ms * interval '1 millisecond';
  v_released text[];
  v_now timestamptz;
BEGIN
  -- Usually all went well, and the webhooks are given back. Setting up the statement below would cost more than that work.
  IF p_flags <@ '{1,9}' AND p_not_healthy IS NULL AND p_disable IS NULL AND p_settled IS NULL THEN
    WITH released AS (
      UPDATE "millrace"."webhooks" w
        SET "offset" = greatest(w."offset", l."offset"), saturated = false, lease_token = NULL, lease_until = NULL
        FROM unnest(p_ids, p_offsets, p_versions) AS l (id, "offset", version)
        WHERE w.id = ANY (p_held_ids) AND w.id = l.id AND w.lease_version = l.version
          AND NOT w.suspended AND w.due_at IS NULL AND w.settled IS NULL AND (w.slowed_until > now()) IS NOT TRUE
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
    SELECT l.id, l."offset", l.version, l.flags & 1 <> 0 AS release, l.flags & 2 <> 0 AS renew,
        l.flags & 4 <> 0 AS saturated, l.flags & 8 <> 0 AS succeeded, l.flags & 16 <> 0 AS failed,
        l.flags & 32 <> 0 AS troubled, l.flags & 64 <> 0 AS changed, l.flags & 512 <> 0 AS is_in_outage,
        p_disable ->> l.id AS disable, coalesce(h.state, 'active') AS was, h.failing_since AS failed_since,
        p_disable ->> l.id IS NOT NULL OR (l.flags & 136 = 128 AND h.disable_after - v_default_limit + (
          SELECT w.disable_after_ms * interval '1 millisecond' FROM "millrace"."webhooks" w WHERE w.id = l.id
        ) < clock_timestamp()) AS over
      FROM unnest(p_ids, p_offsets, p_flags, p_versions) AS l (id, "offset", flags, version)
      LEFT JOIN unnest(p_not_healthy, p_states, p_failing_since, p_disable_after)
        AS h (id, state, failing_since, disable_after) ON h.id = l.id
  ), flushed AS (
    UPDATE "millrace"."webhooks" w SET
        "offset" = CASE WHEN w.lease_version = l.version THEN greatest(w."offset", l."offset") ELSE w."offset" END,
        -- the change may have made room
        saturated = (l.saturated AND w.lease_version = l.version) OR (w.slowed_until > v_now) IS TRUE,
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
        due_at = CASE WHEN w.slowed_until > v_now THEN w.slowed_until WHEN w.due_at IS NOT NULL OR l.troubled THEN (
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
          WHEN l.succeeded THEN clock_timestamp() + v_default_limit
          WHEN l.failed THEN coalesce(w.disable_after, clock_timestamp() + v_default_limit)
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
        l.release AND w.lease_token IS NOT NULL AS kept, l.failed_since,
        CASE WHEN l.was = 'active' AND w.state = 'disabled' THEN 'webhook.disabled'
          WHEN l.failed_since IS NOT NULL AND l.succeeded AND NOT l.failed AND NOT l.over
          THEN 'webhook.recovered' END AS news
  ), told AS (
    -- for webhooks on the operational stream itself, only report that they were disabled, which happens once
    SELECT f.id, f.news, CASE f.news
        WHEN 'webhook.disabled' THEN json_build_object('webhookId', f.id, 'stream', s.name, 'reason', f.state_reason)
        ELSE json_build_object('webhookId', f.id, 'stream', s.name, 'failingSince',
          to_char(f.failed_since AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')) END AS data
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
  v_held record;
  v_dead record;
  v_now record;
  v_types text[];
  v_told integer;
  -- the failing webhooks of which an event has had its last attempt
  v_exhausted text[];
  v_trimmed json;
  -- the claims whose webhooks were released, and how many webhooks of each
  v_claims uuid[];
  v_counts integer[];
BEGIN
  v_held := "millrace"."hold_webhooks"(p_ids, p_tokens);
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
            SELECT w.disable_after - interval '120 hours' + w.disable_after_ms * interval '1 millisecond'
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
  IF p_success_counts IS NOT NULL THEN
    PERFORM "millrace"."log_successes"(p_ids, p_success_counts, p_successes, coalesce(v_held.o_busy || v_held.o_lost, '{}'));
  END IF;
  v_now := "millrace"."write_webhooks"(
    v_held.o_ids, v_held.o_not_healthy, v_held.o_states, v_held.o_failing_since, v_held.o_disable_after,
    p_ids, p_offsets, p_flags, p_versions, p_disable, p_settled, p_lease_ms);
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
-- From drizzle/functions/webhooks/load_deliveries.sql
-- Returns stored deliveries with their events. Without p_units, these are the due retries of each webhook in p_ids, the
-- oldest first. With p_units, they are the deliveries of each of these units of one webhook, in order. Each webhook or unit
-- gets p_each at most, and none with an offset in p_skip. o_type is null if the event was trimmed.
--
-- o_due_in_ms is 0 for a delivery that is due. For an early try (W18), it is minus the time until the planned attempt. Earlier
-- releases read that as due, and a further column would break them.
--
-- It stops after the row that reaches p_rows (null: no limit) or p_bytes, and marks that row with o_cut.
CREATE OR REPLACE FUNCTION "millrace"."load_deliveries"(
  p_ids text[],
  p_units text[],
  p_skip bigint[],
  p_each integer,
  p_rows integer,
  p_bytes integer
) RETURNS TABLE (
  o_webhook_id text, o_offset bigint, o_unit text, o_attempts integer, o_due_in_ms bigint,
  o_type text, o_key text, o_tenant text, o_data text, o_headers text, o_published text, o_cut boolean
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off SET enable_incremental_sort = off AS $$
DECLARE
  v_now CONSTANT timestamptz := clock_timestamp();
  v_data json;
  v_rows integer := 0;
  v_bytes bigint := 0;
BEGIN
  FOR o_webhook_id, o_offset, o_unit, o_attempts, o_due_in_ms, o_type, o_key, o_tenant, v_data, o_headers, o_published IN
    SELECT w.id, d."offset", d.unit, d.attempts,
        CASE WHEN d.due_at > v_now THEN (extract(epoch FROM d.due_at - v_now) * 1000)::bigint
          WHEN d.planned_at > v_now THEN (extract(epoch FROM v_now - d.planned_at) * 1000)::bigint ELSE 0 END,
        e.type, e.key, e.tenant, e.data, e.headers::text, encode(timestamptz_send(e.published_at), 'hex')
      FROM unnest(p_ids) AS i (id)
      CROSS JOIN LATERAL (SELECT w.id, w.stream_id FROM "millrace"."webhooks" w WHERE w.id = i.id OFFSET 0) w
      CROSS JOIN LATERAL (
        (SELECT d."offset", d.unit, d.attempts, d.due_at, d.planned_at FROM "millrace"."deliveries" d
          WHERE p_units IS NULL AND d.webhook_id = w.id AND d.state = 'retrying' AND d.due_at <= v_now
            AND d."offset" NOT IN (SELECT unnest(p_skip))
          ORDER BY d.due_at LIMIT p_each)
        UNION ALL
        SELECT d.* FROM unnest(p_units) AS u (unit) CROSS JOIN LATERAL (
          SELECT d."offset", d.unit, d.attempts, d.due_at, d.planned_at FROM "millrace"."deliveries" d
            WHERE d.webhook_id = w.id AND d.unit BETWEEN u.unit AND u.unit AND d.state <> 'dead'
              AND d."offset" NOT IN (SELECT unnest(p_skip))
            ORDER BY d.unit, d."offset" LIMIT p_each) d
      ) d
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."events" e WHERE e.stream_id = w.stream_id AND e."offset" = d."offset" OFFSET 0) e ON true
  LOOP
    -- not in the query, which runs ahead and would decompress events that don't fit
    o_data := v_data::text;
    v_rows := v_rows + 1;
    v_bytes := v_bytes + coalesce(octet_length(o_data), 0);
    o_cut := (v_rows >= p_rows OR v_bytes >= p_bytes) IS TRUE;
    RETURN NEXT;
    EXIT WHEN o_cut;
  END LOOP;
END
$$;
