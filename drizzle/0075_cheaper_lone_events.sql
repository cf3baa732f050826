-- Compatible with processes that know 0000_baseline.
ALTER TABLE "millrace"."webhook_leases" ADD COLUMN "stream_id" integer;
--> statement-breakpoint
ALTER TABLE "millrace"."webhook_leases" ADD COLUMN "horizon" bigint;
--> statement-breakpoint
-- From drizzle/functions/events/horizon.sql
-- Returns the offset up to which every publish to the stream is either committed or rolled back.
--
-- The correctness depends on the order of the steps. A publisher reads the sequence (L), takes a lock that shows L,
-- and only then takes its offsets, all of them above L. It releases the lock after its commit is visible. So
-- whoever took an offset <= o_last held its lock before step 1. If step 2 doesn't find that lock, the publish has
-- ended, and any snapshot taken after step 2 shows its result.
CREATE OR REPLACE FUNCTION "millrace"."horizon"(p_stream_id integer, OUT o_last bigint, OUT o_horizon bigint)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_class oid := "millrace"."stream_lock_key"(p_stream_id)::oid;
  v_events oid := '"millrace"."events"'::regclass;
  v_locks pg_catalog.pg_locks[];
  v_lowest bigint;
BEGIN
  IF pg_is_in_recovery() THEN
    RAISE EXCEPTION 'streams are read on the primary: a standby does not show the locks of publishers'
      USING ERRCODE = 'MR003';
  END IF;
  -- step 1
  o_last := "millrace"."last_offset"();
  -- Step 2. The lock only has room for the low 31 bits of L. The full value is the one near o_last: at most 2^20
  -- above it, if it was read after step 1, otherwise below it. This session's own locks don't count, because it
  -- sees its own rows.
  --
  -- Any database user can take an advisory lock with this key. So it only counts if the session also holds a lock
  -- on the events table, which requires privileges. A publisher takes that lock first and keeps both until its
  -- transaction ends, so whoever took an offset <= o_last holds both. While a transaction is being prepared
  -- (PREPARE TRANSACTION), the two may briefly show different owners, one of them without a pid. So locks without a
  -- pid always count, and while a lock on the table has no pid, all advisory locks count.
  v_locks := ARRAY(
    SELECT l FROM pg_catalog.pg_locks l
      WHERE (l.classid = v_class OR l.relation = v_events AND l.mode = 'RowExclusiveLock') AND l.granted);
  -- Usually nobody is publishing, and the query below would cost more than all the rest.
  IF cardinality(v_locks) = 0 THEN
    o_horizon := o_last;
    RETURN;
  END IF;
  WITH held AS MATERIALIZED (
    SELECT l.locktype, l.objid, l.pid FROM unnest(v_locks) l
      WHERE l.database = (SELECT d.oid FROM pg_catalog.pg_database d WHERE d.datname = current_database())
        AND (l.locktype = 'advisory' AND l.objsubid = 2 AND l.pid IS DISTINCT FROM pg_backend_pid() OR l.locktype = 'relation')
  )
  SELECT min(o_last + CASE
      WHEN raw.difference >= 1048576 THEN raw.difference - 2147483648
      WHEN raw.difference < 1048576 - 2147483648 THEN raw.difference + 2147483648
      ELSE raw.difference END)
    INTO v_lowest
    FROM held l
    CROSS JOIN LATERAL (SELECT l.objid::bigint - (o_last & 2147483647) AS difference) raw
    WHERE l.locktype = 'advisory' AND (l.pid IS NULL OR EXISTS (
      SELECT FROM held m WHERE m.locktype = 'relation' AND (m.pid = l.pid OR m.pid IS NULL)));
  o_horizon := least(o_last, v_lowest);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/route_to_jobs_2.sql
-- Creates the messages for new events, one page for each trigger. Calls don't wait for each other. It leaves the events
-- of a trigger with a `routing` to the app: see offer_events.
--
-- o_more: call again. o_held: an open transaction or another call holds back some events, and may wake nobody. o_horizons: see fill_backlog_2.
CREATE OR REPLACE FUNCTION "millrace"."route_to_jobs_2"(OUT o_routed integer, OUT o_more boolean, OUT o_held boolean, OUT o_horizons jsonb)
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
        SELECT e."offset" AS head FROM "millrace"."events" e WHERE e.stream_id = t.stream_id ORDER BY e."offset" DESC LIMIT 1) h
      WHERE t.retired_at IS NULL AND h.head > t."offset"
      ORDER BY t.stream_id, t.queue_id
  LOOP
    -- First the horizon, then newer snapshots for the events: so none up to the horizon is missed.
    IF v_stream_id IS DISTINCT FROM v_trigger.stream_id THEN
      v_stream_id := v_trigger.stream_id;
      v_horizon := ("millrace"."horizon"(v_stream_id)).o_horizon;
      o_horizons := o_horizons || jsonb_build_object(v_stream_id, v_horizon);
    END IF;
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
-- From drizzle/functions/jobs/route_to_jobs.sql
-- route_to_jobs_2, for callers that have no use for its horizons.
CREATE OR REPLACE FUNCTION "millrace"."route_to_jobs"(OUT o_routed integer, OUT o_more boolean, OUT o_held boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN SELECT r.o_routed, r.o_more, r.o_held INTO o_routed, o_more, o_held FROM "millrace"."route_to_jobs_2"() r; END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/next_retry_at.sql
-- When the first retry after p_after is due, of the webhooks with one of these format keys; null: there is none.
CREATE OR REPLACE FUNCTION "millrace"."next_retry_at"(p_formats text[], p_after timestamptz) RETURNS timestamptz
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off AS $$
DECLARE
  v_format text;
  v_at timestamptz;
BEGIN
  FOREACH v_format IN ARRAY p_formats LOOP
    v_at := least(v_at, (
      SELECT w.due_at FROM "millrace"."webhooks" w
        WHERE "millrace"."format_key"(w.stream_id, w.format) = v_format AND w.state = 'active' AND NOT w.suspended
          AND w.due_at > p_after ORDER BY w.due_at LIMIT 1));
  END LOOP;
  RETURN v_at;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/claim_backlog_2.sql
-- Leases up to p_limit webhooks for a drain: those in the backlog and those with a due retry, whichever has waited
-- longest. It leaves out those with a timeout above p_timeout_ms, and those with a secret that none of p_key_ids can
-- decrypt (o_unreadable). A webhook stays in the backlog until a later call finds it done, so nothing is lost if the drain
-- is killed.
--
-- It only looks at the formats that p_key_ids lists (W11), each with the same chance to come first.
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
  v_formats text[] := "millrace"."known_formats"(p_key_ids);
  v_turn integer := 1 + floor(random() * cardinality(v_formats)::double precision);
  v_webhook record;
  v_events record;
  v_computed integer[] := '{}';
  v_row tid;
  v_rows tid[] := '{}';
  v_idle text[] := '{}';
  v_moves boolean := false;
  v_waiting text[] := '{}';
  v_ended uuid[];
  v_until timestamptz := clock_timestamp() + p_lease_ms * interval '1 millisecond';
  v_now timestamptz := clock_timestamp();
BEGIN
  o_ids := '{}';
  o_heads := '{}';
  o_unreadable := '{}';
  o_more := false;
  o_held := false;
  FOR v_webhook IN
    SELECT c.id, c.listed, c.listed AND c.due_at >= now() AS is_new, w.stream_id, w.tenant, w."offset", w.timeout_ms, w.lease_version,
        -- a row under another format is moved to the right one
        coalesce(w.state = 'active' AND NOT w.suspended AND "millrace"."format_key"(w.stream_id, w.format) = k.format, false) AS active,
        coalesce(w.due_at <= v_now, false) AS due,
        -- earlier releases don't list 'credentials', and would send requests without them
        (w.credentials_origin IS NULL OR p_key_ids @> array_remove(ARRAY['credentials',
          substring(w.sealed_auth, '^v1[.]([^.]+)'), substring(w.sealed_headers, '^v1[.]([^.]+)')], NULL))
          -- nor do they list 'large filters', and would send every event
          AND ('large filters' = ANY (p_key_ids) OR "millrace"."is_large_filter"(w.filter) IS NOT TRUE) AS opens,
        w.saturated AND w.due_at IS NOT NULL AS saturated
      FROM unnest(v_formats[v_turn:] || v_formats[:v_turn - 1]) AS k (format)
      CROSS JOIN LATERAL (
        (SELECT b.webhook_id AS id, b.due_at, true AS listed FROM "millrace"."backlog" b
          WHERE b.format = k.format AND b.due_at <= v_now ORDER BY b.due_at)
        UNION ALL
        (SELECT w.id, w.due_at, false FROM "millrace"."webhooks" w
          WHERE "millrace"."format_key"(w.stream_id, w.format) = k.format AND w.state = 'active' AND w.due_at <= v_now
          ORDER BY w.due_at)
        ORDER BY due_at
      ) c
      LEFT JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w ON true
      -- an expired subscription keeps its row until it is renewed or deleted
      WHERE (w.lease_until IS NULL OR w.lease_until <= v_now) AND (w.expires_at IS NULL OR w.expires_at > v_now)
  LOOP
    CONTINUE WHEN v_webhook.id = ANY (o_ids) OR v_webhook.id = ANY (v_waiting);
    v_events := "millrace"."events_after"(v_webhook.stream_id, v_webhook.tenant, v_webhook."offset");
    IF NOT v_webhook.active OR (NOT v_webhook.due AND (v_webhook.saturated OR v_events.o_first IS NULL)) THEN
      CONTINUE WHEN NOT v_webhook.listed;
      v_idle := v_idle || v_webhook.id;
      o_more := cardinality(v_idle) >= 2000;
      EXIT WHEN o_more;
      CONTINUE;
    END IF;
    IF (v_events.o_first <= (p_horizons ->> v_webhook.stream_id::text)::bigint) IS NOT TRUE AND v_webhook.stream_id <> ALL (v_computed) THEN
      p_horizons := p_horizons || jsonb_build_object(v_webhook.stream_id, ("millrace"."horizon"(v_webhook.stream_id)).o_horizon);
      v_computed := v_computed || v_webhook.stream_id;
    END IF;
    IF NOT v_webhook.due AND v_events.o_first > (p_horizons ->> v_webhook.stream_id::text)::bigint THEN
      o_held := true;
    ELSIF NOT v_webhook.opens OR EXISTS (
      SELECT FROM "millrace"."webhook_secrets" k
        WHERE k.webhook_id = v_webhook.id AND (k.expires_at IS NULL OR k.expires_at > now())
          AND k.sealed ^@ 'v1.' AND split_part(k.sealed, '.', 2) <> ALL (p_key_ids)
    ) THEN
      o_unreadable := (o_unreadable || v_webhook.id)[1:20];
    ELSIF cardinality(o_ids) >= p_limit OR v_webhook.timeout_ms > p_timeout_ms THEN
      v_waiting := v_waiting || v_webhook.id;
      EXIT WHEN cardinality(v_waiting) >= 20;
    ELSE
      -- another worker may have held or changed it since the snapshot
      SELECT w.ctid INTO v_row FROM "millrace"."webhooks" w
        WHERE w.id = v_webhook.id AND w.lease_version = v_webhook.lease_version AND w.state = 'active' AND NOT w.suspended
          AND (w.lease_until IS NULL OR w.lease_until <= v_now)
        FOR UPDATE SKIP LOCKED;
      o_held := o_held OR NOT FOUND;
      CONTINUE WHEN NOT FOUND;
      v_rows := v_rows || v_row;
      v_moves := v_moves OR NOT v_webhook.is_new;
      o_ids := o_ids || v_webhook.id;
      o_heads := o_heads || v_events.o_last;
    END IF;
  END LOOP;
  o_waiting := cardinality(v_waiting);

  IF o_ids <> '{}' THEN
    PERFORM "millrace"."lease_webhooks"(v_rows, p_token, v_until);
    INSERT INTO "millrace"."webhook_leases" (token, webhook_ids, held, ends_at)
      VALUES (p_token, o_ids, cardinality(o_ids), v_until);
  END IF;
  -- a row that was added just now is at the end already, unless others came with it and have to wait
  IF v_moves OR v_idle <> '{}' OR o_waiting > 0 AND o_ids <> '{}' THEN
    PERFORM "millrace"."move_in_backlog"(o_ids || v_idle);
  END IF;
  SELECT array_agg(l.token) INTO v_ended FROM "millrace"."webhook_leases" l WHERE l.ends_at <= now();
  -- forwarders don't read the backlog, so the claims of dead workers are kept for them while there is work
  IF v_ended IS NOT NULL THEN
    o_held := NOT "millrace"."review_leases"(v_ended, ARRAY(
      SELECT b.webhook_id FROM "millrace"."webhook_leases" l
        CROSS JOIN LATERAL (SELECT b.webhook_id FROM "millrace"."backlog" b WHERE b.webhook_id = ANY (l.webhook_ids) OFFSET 0) b
        WHERE l.token = ANY (v_ended))) OR o_held;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/legacy/claim_backlog.sql
-- claim_backlog_2, as find_work calls it if that began before it was replaced.
CREATE OR REPLACE FUNCTION "millrace"."claim_backlog"( p_token uuid, p_lease_ms integer, p_limit integer, p_timeout_ms integer, p_key_ids text[],
  OUT o_ids text[], OUT o_heads bigint[], OUT o_unreadable text[], OUT o_waiting integer, OUT o_more boolean, OUT o_held boolean )
LANGUAGE sql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
  SELECT o_ids, o_heads, o_unreadable, o_waiting, o_more, o_held FROM "millrace"."claim_backlog_2"(p_token, p_lease_ms, p_limit, p_timeout_ms, p_key_ids, '{}')
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/route_to_webhooks.sql
-- Finds the webhooks of the tenants that have new events. Those that other workers hold are in o_elsewhere: these workers
-- look at their own webhooks themselves. The arrays are parallel: streams, the offset up to which their events were handed
-- out before, and their horizon. It stops when it has found p_limit / 2 free webhooks. The rest is for webhooks that the
-- claim finds in other ways. o_through has the offset that it reached in each stream, and o_more says whether there is more.
--
-- With many customers, a new worker needs a while to find the earliest event that is left, so it begins with others. For
-- that, p_after and o_through can have these values instead of an offset:
-- - null, for a worker that has just started: begin with any event, but not far from the earliest
-- - -1: events may be left anywhere, so find the earliest
--
-- It leaves out webhooks whose format isn't in p_formats. Each worker has its own offsets, so those that have it still find them.
--
-- It looks at one stream and a limited number of events at a time, so that each plan walks along an index.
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
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  -- Each event may be for a different webhook, and it's no use to look up many more than a claim can lease.
  v_step integer := least(greatest(p_limit, 20), 1000);
  v_steps integer := 0;
  v_stream integer;
  v_after bigint;
  v_end bigint;
  -- The tokens of a worker begin alike.
  v_worker text := left(p_token::text, 18);
  -- how many webhooks nobody held
  v_free integer := 0;
  -- whether all events up to v_after were handed out
  v_looked boolean;
  v_found text[];
  v_held text[];
  v_webhook record;
BEGIN
  o_webhook_ids := '{}';
  o_elsewhere := '{}';
  o_through := '{}';
  o_more := false;
  FOR n IN 1 .. cardinality(p_stream_ids) LOOP
    v_stream := p_stream_ids[n];
    v_after := p_after[n];
    v_looked := true;
    IF v_after IS NULL THEN
      -- If there are only a few webhooks that have something to do, this finds them all. Otherwise, it finds an event to
      -- begin with. It doesn't take these webhooks, because their events may be on many pages.
      SELECT coalesce(array_agg(w.id) FILTER (WHERE w.free OR w.own), '{}'),
          coalesce(array_agg(w.id) FILTER (WHERE NOT (w.free OR w.own)), '{}'), count(*) < p_limit, min(w.first) - 1
        INTO v_found, v_held, v_looked, v_after
        FROM (
          SELECT w.id, e."offset" AS first, left(w.lease_token::text, 18) = v_worker AS own,
              w.lease_until IS NULL OR w.lease_until <= now() AS free
            FROM "millrace"."webhooks" w
            CROSS JOIN LATERAL (
              SELECT e."offset" FROM "millrace"."events" e
                WHERE e.stream_id = v_stream AND e.tenant = ANY (ARRAY[w.tenant]) AND e."offset" > w."offset"
                  AND e."offset" <= p_horizons[n]
                ORDER BY e.tenant, e."offset" LIMIT 1) e
            WHERE w.stream_id = v_stream AND w.tenant IS NOT NULL AND w.state = 'active' AND NOT w.suspended
              AND NOT (w.saturated AND w.due_at IS NOT NULL) AND "millrace"."format_key"(w.stream_id, w.format) = ANY (p_formats)
            ORDER BY w.tenant
            LIMIT greatest(p_limit, 0)
        ) w;
      IF v_looked THEN
        o_webhook_ids := o_webhook_ids || v_found;
        o_elsewhere := o_elsewhere || v_held;
        v_after := p_horizons[n];
      ELSE
        -- Is it the first event of the stream?
        v_looked := (
          SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_stream AND e."offset" <= v_after LIMIT 1) IS NULL;
      END IF;
    ELSIF v_after < 0 THEN
      -- Find out where the events begin that are left.
      SELECT least(min(e.first) - 1, p_horizons[n]) INTO v_after
        FROM "millrace"."webhooks" w
        CROSS JOIN LATERAL (
          SELECT e."offset" AS first FROM "millrace"."events" e
            WHERE e.stream_id = v_stream AND e.tenant = ANY (ARRAY[w.tenant]) AND e."offset" > w."offset"
            ORDER BY e.tenant, e."offset" LIMIT 1) e
        WHERE w.stream_id = v_stream AND w.tenant IS NOT NULL AND w.state = 'active' AND NOT w.suspended
          AND NOT (w.saturated AND w.due_at IS NOT NULL) AND "millrace"."format_key"(w.stream_id, w.format) = ANY (p_formats);
    END IF;
    WHILE v_after < p_horizons[n] AND 2 * v_free < p_limit AND v_steps < 100 LOOP
      v_steps := v_steps + 1;
      v_end := p_horizons[n];
      IF v_end - v_after > v_step THEN
        v_end := coalesce((
          SELECT e."offset" FROM "millrace"."events" e
            WHERE e.stream_id = v_stream AND e."offset" > v_after AND e."offset" <= p_horizons[n]
            ORDER BY e."offset" OFFSET v_step - 1 LIMIT 1), v_end);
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
                AND "millrace"."format_key"(w.stream_id, w.format) = ANY (p_formats)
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
    o_more := o_more OR NOT v_looked OR v_after < p_horizons[n];
    o_through := o_through || CASE WHEN v_looked THEN v_after ELSE -1 END;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/describe_few_webhooks.sql
-- Like describe_webhooks, but returns a JSON list of objects. That needs no aggregates, which cost most for a few webhooks.
-- Returns null if one of them is an agent's, or has deliveries in trouble.
CREATE OR REPLACE FUNCTION "millrace"."describe_few_webhooks"(p_ids text[], p_offsets bigint[], p_heads bigint[])
RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off AS $$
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
        WHERE w.id = p_ids[n] AND w.format <> 'mcp' AND coalesce(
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
-- A large filter is left out, and has a stamp instead: see src/webhooks/engine/large-filters.ts.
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
      bool_or(t.format = 'mcp' OR coalesce(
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
          THEN json_build_object(
            'units', (SELECT json_agg(DISTINCT d.unit) FROM "millrace"."deliveries" d
              WHERE d.webhook_id = w.id AND d.state <> 'dead' AND d.unit IS NOT NULL),
            'recorded', (SELECT json_agg(d."offset") FROM "millrace"."deliveries" d
              WHERE d.webhook_id = w.id AND d."offset" > w."offset"),
            'unorderedRetries', (SELECT count(*) FROM (
              SELECT FROM "millrace"."deliveries" d
                WHERE d.webhook_id = w.id AND d.state = 'retrying' AND d.unit IS NULL LIMIT 1000) t)) END)
      INTO v_agents, v_troubles
      FROM unnest(p_ids) AS c (id)
      LEFT JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w ON true;
  END IF;
  RETURN format('{"agent" : %s, "trouble" : %s, ', to_json(v_agents), to_json(v_troubles)) || substr(v_usual, 2);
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
-- to which it has handed out all events. Then only tenants with later events are checked. Null: unknown. route_to_webhooks
-- explains the negative values.
--
-- The correctness depends on the order: first read the horizon, below which every publish is committed or rolled
-- back, then take a newer snapshot to read the events. So no event up to the horizon is missed, and later events
-- are left to the next call. The caller passes o_routed, an array of streams and offsets, to that call. It stays
-- below any event that did not fit into p_tenant_limit. That is the limit for tenants' webhooks, where each counts 3,
-- or 4 if it has several events. p_limit is the maximum number of all others.
--
-- It leaves out webhooks with a format that p_key_ids doesn't list (W11), and says nothing about them: see known_formats.
--
-- The other results:
-- - o_pages: up to p_page_events events for each tenant's webhook, as tenant_pages returns them. That includes those that
--   the caller holds already, if p_positions has the offset up to which they have read.
-- - o_unreadable: some webhooks that have work, but a secret that none of p_key_ids can decrypt
-- - o_busy: tenants' webhooks that another claim holds, with the offset of their last new event
-- - o_elsewhere: more webhooks that others hold or are changing, without their events
-- - o_more: there are more events to hand out right away
-- - o_held: there are events above the horizon, or a webhook with work was locked. That transaction may never wake anybody,
--   so look at the same streams again soon, and at those of p_ids that are in o_elsewhere.
-- - o_active: how many active webhooks without a tenant each of p_stream_ids has. 0 is only listed for a stream that has
--   no webhook at all, in any state.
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
  -- whether a stream may have webhooks without a tenant, or none at all
  v_has_others boolean := p_all;
  -- the webhooks that may have work, besides due retries
  v_wanted text[];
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
  v_reviewed boolean := true;
  v_lease_until timestamptz;
BEGIN
  SELECT i.id::text, i.environment, "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment),
      ARRAY(SELECT l.token FROM "millrace"."webhook_leases" l WHERE l.ends_at <= now())
    INTO o_installation_id, o_environment, o_ours, v_ended FROM "millrace"."installation" i;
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

  IF p_all THEN
    v_asked := ARRAY(
      SELECT s.id FROM "millrace"."streams" s WHERE (SELECT w.id FROM "millrace"."webhooks" w WHERE w.stream_id = s.id LIMIT 1) IS NOT NULL);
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
    v_has_others := v_has_others OR v_found.has_shared OR NOT v_found.has_tenants;
    CONTINUE WHEN NOT v_found.has_tenants;
    v_streams := v_streams || v_stream;
    v_from := v_from || p_routed[array_position(p_stream_ids, v_stream)];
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
    v_wanted := v_routed.o_webhook_ids;
    v_elsewhere := v_routed.o_elsewhere;
    v_ends := v_routed.o_through;
    o_more := v_routed.o_more;
  END IF;
  IF v_ended <> '{}' THEN
    v_wanted := v_wanted || ARRAY(
      SELECT w.id FROM "millrace"."webhook_leases" l
        CROSS JOIN LATERAL unnest(l.webhook_ids) AS i (id)
        JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = i.id OFFSET 0) w
          ON w.lease_token = l.token AND w.lease_until <= now()
        WHERE l.token = ANY (v_ended));
  END IF;
  IF v_has_others THEN
    SELECT coalesce(json_agg(json_build_array(a.id, a.count)), '[]'), max(a.count) > 0 INTO o_active, v_has_others
      FROM (
        SELECT s.id, (
            SELECT count(*) FROM unnest(v_formats) AS k (format)
              CROSS JOIN LATERAL (
                SELECT FROM "millrace"."webhooks" w
                  WHERE w.stream_id = s.id AND "millrace"."format_key"(w.stream_id, w.format) = k.format AND w.tenant IS NULL
                    AND w.state = 'active' AND NOT w.suspended ORDER BY w.tenant) w
              WHERE k.format = '' OR k.format ^@ (s.id::text || ' ')) AS count
          FROM unnest(p_stream_ids) AS s (id) OFFSET 0
      ) a
      WHERE a.count > 0 OR ((a.id = ANY (v_streams)) IS NOT TRUE AND (
        SELECT w.id FROM "millrace"."webhooks" w WHERE w.stream_id BETWEEN a.id AND a.id ORDER BY w.stream_id, w.id LIMIT 1
      ) IS NULL);
  END IF;
  IF p_all OR v_has_others THEN
    v_wanted := v_wanted || ARRAY(
      SELECT w.id FROM unnest(v_asked) AS s (id)
        CROSS JOIN LATERAL (
          SELECT e."offset" AS head FROM "millrace"."events" e WHERE e.stream_id = s.id ORDER BY e."offset" DESC LIMIT 1) h
        JOIN unnest(v_formats) AS k (format) ON k.format = '' OR k.format ^@ (s.id::text || ' ')
        CROSS JOIN LATERAL (
          SELECT w.id FROM "millrace"."webhooks" w
            WHERE w.stream_id = s.id AND "millrace"."format_key"(w.stream_id, w.format) = k.format AND w.tenant IS NULL
              AND w."offset" < h.head ORDER BY w.tenant) w);
  END IF;

  FOR v_webhook IN
    SELECT w.ctid AS row, w.id, w.stream_id, w.tenant, w."offset", w.lease_token, w.lease_until > now() AS busy,
        w.due_at <= now() AS due, w.saturated AND w.due_at IS NOT NULL AS is_full,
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
      WHERE w.id = ANY (v_wanted || p_ids || ARRAY(
          SELECT d.id FROM "millrace"."webhooks" d
            WHERE "millrace"."format_key"(d.stream_id, d.format) = ANY (v_formats) AND d.state = 'active' AND d.due_at <= now()))
        AND w.state = 'active' AND NOT w.suspended AND (w.expires_at IS NULL OR w.expires_at > now())
        AND "millrace"."format_key"(w.stream_id, w.format) = ANY (v_formats)
      -- tenants' webhooks in the order of their first new events, so that o_routed moves on
      ORDER BY news, w.lease_version, w.id
  LOOP
    v_head := coalesce(v_webhook.head, v_webhook.news[cardinality(v_webhook.news)]);
    IF cardinality(v_webhook.news) = 8 AND (v_webhook.busy OR v_tenant_room > 0) THEN
      v_head := greatest(v_head, ("millrace"."events_after"(v_webhook.stream_id, v_webhook.tenant, v_head)).o_last);
    END IF;
    v_place := array_position(v_streams, v_webhook.stream_id);
    IF v_webhook.busy THEN
      CONTINUE WHEN v_head IS NULL;
      IF v_webhook.tenant IS NOT NULL THEN
        v_busy := v_busy || json_build_array(v_webhook.id, v_head);
      -- Its worker may give it back, and die before it looks for new events. Tokens of one worker begin alike.
      ELSIF left(v_webhook.lease_token::text, 18) <> left(p_token::text, 18) THEN
        v_elsewhere := v_elsewhere || v_webhook.id;
      END IF;
      v_start := (p_positions ->> v_webhook.id)::bigint;
    ELSIF v_webhook.due IS NOT TRUE AND (v_webhook.is_full OR v_head IS NULL) THEN
      CONTINUE;
    ELSIF v_webhook.readable IS NOT TRUE THEN
      v_unreadable := v_unreadable || v_webhook.id;
      CONTINUE;
    ELSE
      v_is_locked := false;
      -- If others are just claiming or changing a webhook, the next one takes its place. Otherwise, workers that claim at the
      -- same time would all want the same ones.
      v_has_room := CASE WHEN v_webhook.tenant IS NULL THEN v_shared_room ELSE v_tenant_room END > 0;
      IF v_has_room THEN
        -- a row that has changed since has another ctid
        SELECT w.ctid = v_webhook.row INTO v_is_locked FROM "millrace"."webhooks" w WHERE w.ctid = v_webhook.row FOR UPDATE SKIP LOCKED;
      END IF;
      IF v_is_locked IS NOT TRUE THEN
        v_missed := v_missed OR v_has_room;
        v_left := v_left || v_webhook.id;
        CONTINUE WHEN v_place IS NULL;
        v_ends[v_place] := least(v_ends[v_place], v_webhook.news[1] - 1);
        CONTINUE;
      ELSIF v_webhook.tenant IS NULL THEN
        v_shared_room := v_shared_room - 1;
      ELSE
        v_tenant_room := v_tenant_room - CASE WHEN cardinality(v_webhook.news) > 1 THEN 4 ELSE 3 END;
      END IF;
      -- above the horizon, an earlier event may still be uncommitted
      v_start := CASE WHEN v_webhook.news[1] > 0 AND v_horizons[v_place] > 0
        THEN greatest(v_webhook."offset", least(v_webhook.news[1] - 1, v_horizons[v_place])) END;
      v_rows := v_rows || v_webhook.row;
      v_ids := v_ids || v_webhook.id;
      v_offsets := v_offsets || v_start;
      v_heads := v_heads || v_head;
    END IF;
    -- The webhooks of a tenant that are equally far come one after the other, and share a page.
    IF v_start < v_head AND v_place > 0 AND v_webhook.tenant IS NOT NULL AND NOT v_webhook.is_full AND p_page_events > 0
        AND (v_start = v_page_starts[v_pages] AND v_webhook.tenant = v_page_tenants[v_pages]
          AND v_webhook.stream_id = v_page_streams[v_pages]) IS NOT TRUE THEN
      v_pages := v_pages + 1;
      v_page_streams := v_page_streams || v_webhook.stream_id;
      v_page_tenants := v_page_tenants || v_webhook.tenant;
      v_page_starts := v_page_starts || v_start;
      v_page_horizons := v_page_horizons || v_horizons[v_place];
    END IF;
  END LOOP;

  IF v_pages > 0 THEN
    o_pages := "millrace"."tenant_pages"(
      v_page_streams, v_page_tenants, v_page_starts, array_fill(p_page_events, ARRAY[v_pages]), v_page_horizons, p_page_bytes);
  END IF;
  IF v_busy IS NOT NULL THEN
    o_busy := to_json(v_busy);
  END IF;
  IF v_unreadable IS NOT NULL THEN
    o_unreadable := to_json(ARRAY(SELECT u.id FROM unnest(v_unreadable) AS u (id) ORDER BY u.id LIMIT 20));
  END IF;
  IF v_missed THEN
    -- A transaction that locks one of these and rolls back wakes nobody. It may lock them for a long time.
    o_held := true;
    o_more := o_more AND v_ids IS NOT NULL;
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
    INSERT INTO "millrace"."webhook_leases" (token, webhook_ids, held, ends_at, stream_id, horizon)
      VALUES (p_token, v_ids, cardinality(v_ids), v_lease_until, v_streams[1], CASE WHEN v_head > 0 THEN least(v_horizons[1], v_head) END);
    o_webhooks := coalesce(
      CASE WHEN cardinality(v_ids) <= 10 AND 'webhook rows' = ANY (p_key_ids) THEN "millrace"."describe_few_webhooks"(v_ids, v_offsets, v_heads) END,
      "millrace"."describe_webhooks"(v_ids, v_offsets, v_heads));
  END IF;
  FOR n IN 1 .. coalesce(cardinality(v_streams), 0) LOOP
    v_through := v_through || json_build_array(v_streams[n], v_ends[n]);
  END LOOP;
  o_routed := coalesce(to_json(v_through), '[]');
  IF v_ended <> '{}' THEN
    v_reviewed := "millrace"."review_leases"(v_ended, v_left);
  END IF;
  -- Look again after a second at webhooks that others were just claiming or changing.
  SELECT least(ceil(extract(epoch FROM least(min(l.ends_at), "millrace"."next_retry_at"(v_formats, now())) - clock_timestamp()) * 1000),
      CASE WHEN v_missed OR NOT v_reviewed THEN 1000 END)
    INTO o_next_due_in_ms FROM "millrace"."webhook_leases" l WHERE l.ends_at > now();
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/end_leases.sql
-- Notes that webhooks of these claims were given back: p_counts has their number for each claim. Forgets claims that hold none.
CREATE OR REPLACE FUNCTION "millrace"."end_leases"(p_tokens uuid[], p_counts integer[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_tokens uuid[];
  v_ended integer;
BEGIN
  -- one that another worker is reviewing at this moment is left to the next review
  v_tokens := ARRAY(
    SELECT l.token FROM "millrace"."webhook_leases" l WHERE l.token = ANY (p_tokens) FOR UPDATE SKIP LOCKED);
  DELETE FROM "millrace"."webhook_leases" l WHERE l.token = ANY (v_tokens) AND l.held <= p_counts[array_position(p_tokens, l.token)];
  GET DIAGNOSTICS v_ended = ROW_COUNT;
  IF v_ended < cardinality(v_tokens) THEN
    UPDATE "millrace"."webhook_leases" l SET held = l.held - p_counts[array_position(p_tokens, l.token)] WHERE l.token = ANY (v_tokens);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/fill_backlog_2.sql
-- Puts the webhooks that have new events into the backlog, for p_stream_ids or, if that is null, for all streams. It
-- only looks at the events after `routed_streams.through`, so its cost doesn't depend on the number of customers. It checks
-- all webhooks of a stream instead if that was last done more than p_check_after ago.
--
-- o_more: there are more events to look at. o_held: an open transaction holds back some events.
-- p_horizons has those that this transaction has computed, by stream. One that doesn't reach the stream's last event is computed again.
--
-- Calls don't wait for each other. Only the one that has locked the stream's row moves `through`; a webhook that is in
-- the backlog twice does no harm.
CREATE OR REPLACE FUNCTION "millrace"."fill_backlog_2"(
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
  v_step CONSTANT integer := 10000;
  v_stream record;
  v_horizon bigint;
  v_mine boolean;
  v_checks boolean;
  v_through bigint;
  v_count integer;
  v_tenants text[];
  v_ids text[];
  v_formats text[];
BEGIN
  o_more := false;
  o_held := false;
  FOR v_stream IN
    SELECT s.id, r.through, h.head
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
      ORDER BY s.id
  LOOP
    IF v_stream.through IS NULL THEN
      INSERT INTO "millrace"."routed_streams" (stream_id, through, checked_at) VALUES (v_stream.id, 0, 'epoch')
        ON CONFLICT DO NOTHING;
    END IF;
    SELECT r.checked_at < now() - p_check_after INTO v_checks
      FROM "millrace"."routed_streams" r WHERE r.stream_id = v_stream.id FOR UPDATE SKIP LOCKED;
    v_mine := FOUND;
    -- First the horizon, then newer snapshots for the events: so none up to the horizon is missed.
    v_horizon := p_horizons ->> v_stream.id::text;
    IF (v_horizon >= v_stream.head) IS NOT TRUE THEN
      v_horizon := ("millrace"."horizon"(v_stream.id)).o_horizon;
      p_horizons := p_horizons || jsonb_build_object(v_stream.id, v_horizon);
    END IF;
    o_held := o_held OR v_stream.head > v_horizon;
    IF v_checks THEN
      SELECT e."offset" INTO v_through FROM "millrace"."events" e
        WHERE e.stream_id = v_stream.id AND e."offset" <= v_horizon ORDER BY e."offset" DESC LIMIT 1;
      SELECT array_agg(w.id), array_agg(w.format) INTO v_ids, v_formats FROM "millrace"."webhooks" w
        CROSS JOIN LATERAL "millrace"."events_after"(w.stream_id, w.tenant, w."offset") a
        WHERE w.stream_id = v_stream.id AND w.state = 'active' AND w."offset" < v_through AND a.o_first IS NOT NULL;
    ELSE
      SELECT max(e."offset"), count(*), array_agg(DISTINCT e.tenant) INTO v_through, v_count, v_tenants
        FROM (
          SELECT e."offset", e.tenant FROM "millrace"."events" e
            WHERE e.stream_id = v_stream.id AND e."offset" > coalesce(v_stream.through, 0) AND e."offset" <= v_horizon
            ORDER BY e."offset" LIMIT v_step
        ) e;
      CONTINUE WHEN v_count = 0;
      o_more := o_more OR (v_count = v_step AND v_mine);
      o_held := o_held OR (v_count = v_step AND NOT v_mine);
      SELECT array_agg(w.id), array_agg(w.format) INTO v_ids, v_formats FROM (
        (SELECT w.id, w.format FROM "millrace"."webhooks" w
          WHERE w.stream_id = v_stream.id AND w.tenant IS NULL AND w.state = 'active' AND w."offset" < v_through
          ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant)
        UNION ALL
        -- BETWEEN and ORDER BY choose the index, as in route_to_webhooks
        SELECT w.id, w.format FROM unnest(v_tenants) AS t (tenant)
          CROSS JOIN LATERAL (
            SELECT w.id, w.format FROM "millrace"."webhooks" w
              WHERE w.stream_id = v_stream.id AND w.tenant BETWEEN t.tenant AND t.tenant AND w.state = 'active'
              ORDER BY w.tenant) w) w;
    END IF;
    -- A row that is there only counts if it can be locked. Otherwise, move_in_backlog may be removing it, without having
    -- seen these events.
    INSERT INTO "millrace"."backlog" (webhook_id, format)
      SELECT i.id, k.format FROM unnest(v_ids, v_formats) AS i (id, format)
        CROSS JOIN LATERAL "millrace"."format_key"(v_stream.id, i.format) AS k (format)
        WHERE NOT coalesce((
          SELECT b.due_at <= clock_timestamp() AND b.format = k.format FROM "millrace"."backlog" b WHERE b.webhook_id = i.id
            LIMIT 1 FOR KEY SHARE SKIP LOCKED), false);
    IF v_mine THEN
      UPDATE "millrace"."routed_streams" r
        SET through = CASE WHEN v_checks THEN coalesce(v_through, 0) ELSE greatest(r.through, v_through) END,
            checked_at = CASE WHEN v_checks THEN now() ELSE r.checked_at END
        WHERE r.stream_id = v_stream.id;
    END IF;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/fill_backlog.sql
-- fill_backlog_2, for callers that have no horizons.
CREATE OR REPLACE FUNCTION "millrace"."fill_backlog"( p_stream_ids integer[], p_check_after interval, OUT o_more boolean, OUT o_held boolean )
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN SELECT f.o_more, f.o_held INTO o_more, o_held FROM "millrace"."fill_backlog_2"(p_stream_ids, p_check_after, '{}') f; END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/find_jobs.sql
-- The part of find_work for a drain that runs jobs. o_queues: those of its jobs that have messages. o_facts: see `JobFacts`
-- in src/drains/find-work.ts.
CREATE OR REPLACE FUNCTION "millrace"."find_jobs"(p_deployment jsonb, p_count integer, OUT o_queues jsonb, OUT o_facts jsonb)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_timeouts jsonb := p_deployment -> 'timeouts';
  v_now timestamptz := clock_timestamp();
  v_other_at timestamptz;
  v_overdue boolean;
  v_latest text;
  v_unrouted jsonb := '[]';
  v_waiting json := (SELECT json_agg(t) FROM "millrace"."waiting_queues"(p_count, true) t);
  v_once record;
BEGIN
  o_queues := '[]';
  IF v_waiting IS NOT NULL THEN
    SELECT coalesce(jsonb_agg(jsonb_build_object('id', w.id, 'name', w.name, 'url', NULL, 'timeoutMs', v_timeouts -> w.name,
          'concurrency', w.concurrency, 'ready', w.o_ready,
          'dueInMs', ceil(extract(epoch FROM w.o_due_at - clock_timestamp()) * 1000)) ORDER BY w.turn)
          FILTER (WHERE w.is_own AND w.o_ready IS NOT NULL), '[]'),
        coalesce(jsonb_agg(w.name) FILTER (WHERE w.is_own AND w.o_ready IS NULL), '[]'),
        -- the longer nobody has taken them, the less often it is worth another wake
        min(greatest(w.o_due_at, v_now + least((v_now - w.turn) / 2, interval '1 hour'))) FILTER (WHERE NOT w.is_own),
        bool_or(w.o_due_at <= v_now) FILTER (WHERE NOT w.is_own)
      INTO o_queues, v_unrouted, v_other_at, v_overdue
      FROM (
        SELECT t.*, q.id, q.name, q.concurrency, greatest(t.o_due_at, q.claimed_at) AS turn,
            CASE WHEN t.o_ready IS NOT NULL THEN v_timeouts ? q.name ELSE EXISTS (
              SELECT FROM "millrace"."jobs" j
                WHERE j.queue_id = q.id AND j.declaration -> 'routing' = p_deployment -> 'routings' -> q.name) END AS is_own
          FROM json_to_recordset(v_waiting) AS t (o_queue_id integer, o_due_at timestamptz, o_ready integer)
          CROSS JOIN LATERAL (SELECT * FROM "millrace"."queues" q WHERE q.id = t.o_queue_id OFFSET 0) q
      ) w
      WHERE w.is_own OR (
        SELECT coalesce(j.retired_at, v_now) > v_now - interval '24 hours'
            AND (SELECT d.app FROM "millrace"."deployments" d WHERE d.id = j.deployment_id) = p_deployment ->> 'app'
          FROM "millrace"."jobs" j WHERE j.queue_id = w.id);
  END IF;
  -- for jobs with `atMostOnce`: see src/runtime/drains/once-backlogs.ts
  IF p_deployment ? 'asksForHelp' THEN
    FOR v_once IN
      SELECT e.place::integer - 1 AS place, (e.queue ->> 'id')::integer AS id,
          p_deployment -> 'asksForHelp' -> (e.queue ->> 'name') = 'true' AND (e.queue ->> 'ready')::integer > 0 AS asks
        FROM jsonb_array_elements(o_queues) WITH ORDINALITY AS e (queue, place)
        WHERE p_deployment -> 'asksForHelp' ? (e.queue ->> 'name')
    LOOP
      -- it lasts until the next cron has judged the job, and is renewed only now and then
      UPDATE "millrace"."jobs" j SET needs_help_until = v_now + interval '90 seconds'
        WHERE v_once.asks AND j.queue_id = (
          SELECT l.queue_id FROM "millrace"."jobs" l
            WHERE l.queue_id = v_once.id AND (l.needs_help_until > v_now + interval '80 seconds') IS NOT TRUE FOR NO KEY UPDATE SKIP LOCKED);
      o_queues := jsonb_set(o_queues, ARRAY[v_once.place::text], o_queues -> v_once.place || jsonb_build_object(
        'needsHelp', (SELECT j.needs_help_until > v_now FROM "millrace"."jobs" j WHERE j.queue_id = v_once.id) IS TRUE,
        'holdsBack', EXISTS (
          SELECT FROM unnest("millrace"."ready_messages"(v_once.id, NULL, p_count)) AS r (id)
            CROSS JOIN LATERAL (SELECT m.key FROM "millrace"."messages" m WHERE m.id = r.id OFFSET 0) m
            CROSS JOIN LATERAL (
              SELECT FROM "millrace"."messages" b WHERE b.queue_id = v_once.id AND b.key = m.key AND b.state = 'blocked' OFFSET 2 LIMIT 1) b)));
    END LOOP;
  END IF;
  -- A platform may deliver each wake to the deployment that sent it. If an earlier one didn't leave the timers to the latest,
  -- it would wake up for every cron, for ever.
  SELECT coalesce(min(d.hash || d.versions[1]) FILTER (WHERE d.hash = p_deployment ->> 'hash'),
      CASE WHEN count(*) = 1 THEN min(d.hash || d.versions[1]) END)
    INTO v_latest FROM "millrace"."deployments" d WHERE d.app = p_deployment ->> 'app' AND d.state = 'current';
  o_facts := jsonb_build_object(
    'othersInMs', ceil(extract(epoch FROM v_other_at - v_now) * 1000), 'othersWait', coalesce(v_overdue, false),
    'unrouted', v_unrouted,
    'timers', ARRAY(
      SELECT round(extract(epoch FROM t.at) * 1000) FROM "millrace"."deployment_timers" t
        WHERE t.owner IN (p_deployment ->> 'owner', v_latest) AND t.at > v_now ORDER BY t.at LIMIT 10));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/first_pages_2.sql
-- Reads the next events of some webhooks, about p_max_bytes in all, so that a drain can send right after its claim.
-- Returns a JSON list of pages: `stream`, `streamId`, `tenant`, `after`, and `rows` like those of read_events. For p_horizons, see fill_backlog_2.
CREATE OR REPLACE FUNCTION "millrace"."first_pages_2"(p_ids text[], p_max_events integer, p_max_bytes integer, p_horizons jsonb) RETURNS text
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
      (SELECT min(l.ends_at) FROM "millrace"."webhook_leases" l WHERE l.ends_at > now()),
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
-- From drizzle/functions/legacy/first_pages.sql
-- first_pages_2, as find_work calls it if that began before it was replaced.
CREATE OR REPLACE FUNCTION "millrace"."first_pages"(p_ids text[], p_max_events integer, p_max_bytes integer) RETURNS text
LANGUAGE sql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
  SELECT "millrace"."first_pages_2"(p_ids, p_max_events, p_max_bytes, '{}')
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/write_webhooks.sql
-- Writes the state of webhooks locked by hold_webhooks: their offset, whether they work, and whether the lease is
-- kept.
--
-- p_flags is a sum: 1 releases the lease, 2 renews it, 4: as many deliveries are in trouble as allowed, 8: an
-- attempt has succeeded, 16: the last attempt failed, 32: deliveries in trouble were written, 64: the caller knows that
-- the webhook was changed, 128: an event has failed its last attempt. p_disable has the reasons for webhooks to disable, by
-- id, and p_settled what is done beyond the offset.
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
BEGIN
  -- Usually all went well, and the webhooks are given back. Setting up the statement below would cost more than that work.
  IF p_flags <@ '{1,9}' AND p_not_healthy IS NULL AND p_disable IS NULL AND p_settled IS NULL THEN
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
  WITH lane AS MATERIALIZED (
    SELECT l.id, l."offset", l.version, l.flags & 1 <> 0 AS release, l.flags & 2 <> 0 AS renew,
        l.flags & 4 <> 0 AS saturated, l.flags & 8 <> 0 AS succeeded, l.flags & 16 <> 0 AS failed,
        l.flags & 32 <> 0 AS troubled, l.flags & 64 <> 0 AS changed,
        p_disable ->> l.id AS disable, coalesce(h.state, 'active') AS was, h.failing_since AS failed_since,
        p_disable ->> l.id IS NOT NULL OR (l.flags & 152 = 144 AND h.disable_after - v_default_limit + (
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
          WHEN l.renew OR w.lease_until < clock_timestamp() + v_lease / 2 THEN clock_timestamp() + v_lease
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
  -- the claims whose webhooks were released, and how many webhooks of each
  v_claims uuid[];
  v_counts integer[];
BEGIN
  v_held := "millrace"."hold_webhooks"(p_ids, p_tokens);
  SELECT '{}'::text[] AS o_keys, '{}'::text[] AS o_data INTO v_dead;
  IF coalesce(p_rows, p_promote, p_log) IS NOT NULL THEN
    SELECT * INTO v_dead
      FROM "millrace"."write_deliveries"(
        v_held.o_ids, p_rows, "millrace"."units_to_promote"(p_ids, p_flags, p_versions, p_rows, p_promote), p_log);
  END IF;
  IF p_success_counts IS NOT NULL THEN
    PERFORM "millrace"."log_successes"(p_ids, p_success_counts, p_successes, coalesce(v_held.o_busy || v_held.o_lost, '{}'));
  END IF;
  -- The log says which events have used their last attempt, whichever release the worker has.
  IF p_log IS NOT NULL AND v_held.o_not_healthy IS NOT NULL THEN
    p_flags := ARRAY(
      SELECT l.flags | CASE WHEN l.id IN (
          SELECT a.id FROM json_to_recordset(p_log) AS a (id text, outcome text) WHERE a.outcome = 'dead') THEN 128 ELSE 0 END
        FROM unnest(p_ids, p_flags) WITH ORDINALITY AS l (id, flags, place) ORDER BY l.place);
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
-- From drizzle/functions/events/publish.sql
-- Publishes outside a transaction, in one round trip: append, COMMIT, and only then notify. A commit with a
-- notification takes a global lock, which would otherwise be held while the data is written to disk. The second
-- commit doesn't wait for the disk, because a notification doesn't survive a server crash anyway. Inside a
-- transaction, this raises 2D000: call `append` and `wake_stream` instead.
--
-- Whatever the session's defaults are, the events are written at READ COMMITTED, and their commit waits for the disk.
CREATE OR REPLACE PROCEDURE "millrace"."publish"(
  p_stream text,
  p_types text[],
  p_keys text[],
  p_data text[],
  p_headers text[],
  p_idempotency_key text,
  p_content_hash text,
  INOUT o_stream_id integer DEFAULT NULL,
  INOUT o_offsets bigint[] DEFAULT NULL,
  INOUT o_replayed boolean DEFAULT NULL,
  p_tenants text[] DEFAULT NULL,
  p_catalogue text DEFAULT NULL
)
LANGUAGE plpgsql AS $$
DECLARE
  v_lock_timeout CONSTANT pg_catalog.text := pg_catalog.current_setting('lock_timeout');
BEGIN
  IF pg_catalog.current_setting('transaction_isolation') OPERATOR(pg_catalog.<>) 'read committed' THEN
    COMMIT;
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
  END IF;
  IF "millrace"."announce_wake"('stream', p_stream) THEN
    SET LOCAL synchronous_commit = off;
    SET LOCAL lock_timeout TO DEFAULT;
    COMMIT AND CHAIN;
  END IF;
  IF pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.=) 'off' THEN
    SET LOCAL synchronous_commit = on;
  END IF;
  -- The call's arguments may have set it for the transaction, which a commit above has ended. It never applies to a commit.
  IF pg_catalog.current_setting('lock_timeout') OPERATOR(pg_catalog.<>) v_lock_timeout THEN
    PERFORM pg_catalog.set_config('lock_timeout', v_lock_timeout, true);
  END IF;
  SELECT a.o_stream_id, a.o_offsets, a.o_replayed INTO o_stream_id, o_offsets, o_replayed
    FROM "millrace"."append"(p_stream, p_types, p_keys, p_data, p_headers, p_idempotency_key, p_content_hash,
      p_tenants, p_catalogue) a;
  SET LOCAL lock_timeout TO DEFAULT;
  COMMIT AND CHAIN;
  IF o_offsets IS NULL THEN
    RETURN;
  END IF;
  -- Also for a repeated call, because the first one may have ended before this.
  SET LOCAL synchronous_commit = off;
  PERFORM "millrace"."wake_stream"(o_stream_id);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/send.sql
-- Sends messages outside a transaction, in one round trip: send, COMMIT, and only then wake. See `publish` for the
-- reason. Inside a transaction, this raises 2D000: call `send_messages` and `wake_queue` instead.
CREATE OR REPLACE PROCEDURE "millrace"."send"(
  p_queue text,
  p_data text[],
  p_types text[],
  p_keys text[],
  p_headers text[],
  p_priorities bigint[],
  p_delays_ms bigint[],
  p_times text[],
  p_max_attempts bigint[],
  p_lease_ms bigint[],
  p_backoff_base_ms bigint[],
  p_backoff_max_ms bigint[],
  p_backoff_factors double precision[],
  p_dedupe_keys text[],
  p_dedupe_windows_ms bigint[],
  p_dedupe_modes text[],
  INOUT o_queue_id integer DEFAULT NULL,
  INOUT o_ids bigint[] DEFAULT NULL,
  INOUT o_sent bigint[] DEFAULT NULL
)
LANGUAGE plpgsql AS $$
DECLARE
  v_lock_timeout CONSTANT pg_catalog.text := pg_catalog.current_setting('lock_timeout');
  v_called_at CONSTANT pg_catalog.text := pg_catalog.current_setting('millrace.called_at', true);
BEGIN
  IF pg_catalog.current_setting('transaction_isolation') OPERATOR(pg_catalog.<>) 'read committed' THEN
    COMMIT;
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
  END IF;
  IF "millrace"."announce_wake"('queue', p_queue) THEN
    SET LOCAL synchronous_commit = off;
    SET LOCAL lock_timeout TO DEFAULT;
    COMMIT AND CHAIN;
  END IF;
  IF pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.=) 'off' THEN
    SET LOCAL synchronous_commit = on;
  END IF;
  -- The call's arguments may have set it for the transaction, which a commit above has ended. It never applies to a commit.
  IF pg_catalog.current_setting('lock_timeout') OPERATOR(pg_catalog.<>) v_lock_timeout THEN
    PERFORM pg_catalog.set_config('lock_timeout', v_lock_timeout, true);
  END IF;
  IF v_called_at OPERATOR(pg_catalog.<>) '' THEN
    PERFORM pg_catalog.set_config('millrace.called_at', v_called_at, true);
  END IF;
  SELECT s.o_queue_id, s.o_ids, s.o_sent INTO o_queue_id, o_ids, o_sent
    FROM "millrace"."send_messages"(p_queue, p_data, p_types, p_keys, p_headers, p_priorities, p_delays_ms,
      p_times, p_max_attempts, p_lease_ms, p_backoff_base_ms, p_backoff_max_ms, p_backoff_factors,
      p_dedupe_keys, p_dedupe_windows_ms, p_dedupe_modes) s;
  -- The commit ends this setting of send_messages. So o_sent tells of it, with a position that no message has.
  IF p_dedupe_keys IS NOT NULL THEN
    IF pg_catalog.current_setting('millrace.shared_dedupe_key', true) OPERATOR(pg_catalog.=) p_queue THEN
      o_sent := pg_catalog.array_append(o_sent, 0::pg_catalog.int8);
    END IF;
  END IF;
  SET LOCAL lock_timeout TO DEFAULT;
  COMMIT AND CHAIN;
  -- Also if there are only duplicates, because the call that sent them may have ended before this.
  IF pg_catalog.cardinality(o_ids) OPERATOR(pg_catalog.>) 0 THEN
    SET LOCAL synchronous_commit = off;
    PERFORM "millrace"."wake_queue"(o_queue_id);
  END IF;
END
$$;
