-- Compatible with processes that know 0000_baseline.
-- From drizzle/functions/server_run.sql
-- Names this run of this server, and the database. A transaction's id means nothing to another run, and a notification stays in
-- its database.
CREATE OR REPLACE FUNCTION "millrace"."server_run"() RETURNS text
LANGUAGE sql STABLE
RETURN concat(date_part('epoch', pg_postmaster_start_time())::bigint, current_database());
--> statement-breakpoint
-- From drizzle/functions/wake_after_write.sql
-- Sees to it that workers are woken when the caller's transaction commits. p_waker says who does that:
--
-- - null: this transaction.
-- - '': the process that has begun it. The wake is only announced, in case that process ends first.
-- - a server_run: the session of a burst, if it is on this server (src/postgres/db/burst-wakes.ts). Only then does this return
--   the transaction's id, which that session needs. Otherwise, the result is empty.
--
-- It is one expression, which Postgres puts in place of the call.
--
-- @param p_kind stream or queue
CREATE OR REPLACE FUNCTION "millrace"."wake_after_write"(p_kind text, p_name text, p_id integer, p_waker text) RETURNS text
LANGUAGE sql VOLATILE AS $$
  SELECT CASE
    WHEN p_waker OPERATOR(pg_catalog.=) "millrace"."server_run"() THEN pg_catalog.pg_current_xact_id()::pg_catalog.text
    WHEN p_waker OPERATOR(pg_catalog.=) '' THEN CASE WHEN "millrace"."announce_wake"(p_kind, p_name) IS NOT NULL THEN '' END
    WHEN p_kind OPERATOR(pg_catalog.=) 'queue' THEN "millrace"."wake_queue"(p_id)::pg_catalog.text
    ELSE "millrace"."wake_stream"(p_id)::pg_catalog.text
  END
$$;
--> statement-breakpoint
-- From drizzle/functions/append_one.sql
-- Appends one event in the caller's transaction, and wakes readers: see append and wake_after_write.
--
-- Returns JSON: the transaction's id, the result of wake_after_write, the stream's id, the offset, and whether the call is a
-- repeat. As one text, that needs no query around the call, which Postgres would have to plan.
CREATE OR REPLACE FUNCTION "millrace"."append_one"(
  p_stream text,
  p_type text,
  p_key text,
  p_data text,
  p_headers text,
  p_idempotency_key text,
  p_content_hash text,
  p_tenant text,
  p_catalogue text,
  p_waker text
) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_added record := "millrace"."append"(p_stream, ARRAY[p_type], ARRAY[p_key], ARRAY[p_data], ARRAY[p_headers], p_idempotency_key,
    p_content_hash, ARRAY[p_tenant], p_catalogue, false);
BEGIN
  RETURN json_build_array(pg_current_xact_id(), "millrace"."wake_after_write"('stream', p_stream, v_added.o_stream_id, p_waker),
    v_added.o_stream_id, v_added.o_offsets[1], v_added.o_replayed);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/route_to_jobs.sql
-- Creates the messages for new events, one page for each trigger. Calls don't wait for each other. It leaves the events
-- of a trigger with a `routing` to the app: see offer_events.
--
-- o_more: call again. o_held: an open transaction or another call holds back some events, and may wake nobody.
CREATE OR REPLACE FUNCTION "millrace"."route_to_jobs"(OUT o_routed integer, OUT o_more boolean, OUT o_held boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_sort = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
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
  FOR v_trigger IN
    SELECT t.stream_id, t.queue_id, t.routing, t AS whole, h.head FROM "millrace"."job_triggers" t
      CROSS JOIN LATERAL (
        SELECT e."offset" AS head FROM "millrace"."events" e WHERE e.stream_id = t.stream_id ORDER BY e."offset" DESC LIMIT 1) h
      WHERE t.retired_at IS NULL AND h.head > t."offset"
      ORDER BY t.stream_id, t.queue_id
  LOOP
    -- First the horizon, then newer snapshots for the events: so none up to the horizon is missed.
    IF v_stream_id IS DISTINCT FROM v_trigger.stream_id THEN
      v_stream_id := v_trigger.stream_id;
      SELECT h.o_horizon INTO v_horizon FROM "millrace"."horizon"(v_stream_id) h;
    END IF;
    IF v_trigger.routing IS NULL THEN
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
-- From drizzle/functions/claim_webhooks_and_events.sql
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
-- Whether a webhook is free is checked again when its row is locked: another worker may have held it since the
-- snapshot, and using the older state would break the order of its events (W3).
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
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_formats text[] := "millrace"."known_formats"(p_key_ids);
  v_streams integer[];
  v_from bigint[];
  v_horizons bigint[];
  -- for each of v_streams, the offset up to which events are handed out now
  v_ends bigint[];
  -- tenants' webhooks with new events
  v_news text[] := '{}';
  v_elsewhere text[];
  v_rows tid[];
  v_ids text[];
  v_offsets bigint[];
  v_heads bigint[];
  -- for each stream with webhooks to claim: the first event of all, and of those that did not fit
  v_of integer[];
  v_first bigint[];
  v_left_over bigint[];
  -- another worker or a change was faster
  v_missed boolean;
  -- those of p_ids that have work, and weren't leased
  v_skipped text[];
  -- claims of which a lease may have ended, the webhooks whose lease has, and those of them that have work
  v_ended uuid[];
  v_expired text[] := '{}';
  v_waiting text[];
  v_reviewed boolean := true;
  v_lease_until timestamptz;
BEGIN
  SELECT i.id::text, i.environment, "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment)
    INTO o_installation_id, o_environment, o_ours FROM "millrace"."installation" i;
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

  IF p_all OR p_stream_ids <> '{}' THEN
    SELECT array_agg(s.id), array_agg(s.routed), array_agg(h.o_horizon), bool_or(h.o_horizon < h.o_last AND EXISTS (
        SELECT FROM "millrace"."events" e WHERE e.stream_id = s.id AND e."offset" > h.o_horizon))
      INTO v_streams, v_from, v_horizons, o_held
      FROM (
        SELECT s.id, g.routed FROM "millrace"."streams" s
          LEFT JOIN unnest(p_stream_ids, p_routed) AS g (id, routed) ON g.id = s.id
          WHERE (p_all OR g.id IS NOT NULL)
            -- not EXISTS, because Postgres would then read all of them
            AND (SELECT w.id FROM "millrace"."webhooks" w WHERE w.stream_id = s.id AND w.tenant IS NOT NULL LIMIT 1) IS NOT NULL
      ) s
      CROSS JOIN LATERAL "millrace"."horizon"(s.id) h;
    o_held := coalesce(o_held, false);
  END IF;

  -- From here on, the snapshot is newer than the horizons.
  IF v_streams IS NOT NULL THEN
    SELECT r.o_webhook_ids, r.o_elsewhere, r.o_through, r.o_more INTO v_news, v_elsewhere, v_ends, o_more
      FROM "millrace"."route_to_webhooks"(v_streams, v_from, v_horizons, (p_tenant_limit + 2) / 3, p_token, v_formats) r;
  END IF;
  IF p_ids <> '{}' THEN
    v_news := v_news || ARRAY(
      SELECT w.id FROM (SELECT * FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids) OFFSET 0) w
        CROSS JOIN LATERAL "millrace"."events_after"(w.stream_id, w.tenant, w."offset") a
        WHERE w.tenant IS NOT NULL AND a.o_first IS NOT NULL);
  END IF;

  v_lease_until := clock_timestamp() + p_lease_ms * interval '1 millisecond';
  SELECT array_agg(l.token) INTO v_ended FROM "millrace"."webhook_leases" l WHERE l.ends_at <= now();
  IF v_ended IS NOT NULL THEN
    v_expired := ARRAY(
      SELECT w.id FROM "millrace"."webhook_leases" l
        CROSS JOIN LATERAL unnest(l.webhook_ids) AS i (id)
        JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = i.id OFFSET 0) w
          ON w.lease_token = l.token AND w.lease_until <= now()
        WHERE l.token = ANY (v_ended));
  END IF;

  WITH behind AS MATERIALIZED (
    -- webhooks without a tenant whose stream has events after their offset
    SELECT w.id, h.head
      FROM "millrace"."streams" s
      CROSS JOIN LATERAL (
        SELECT e."offset" AS head FROM "millrace"."events" e WHERE e.stream_id = s.id ORDER BY e."offset" DESC LIMIT 1) h
      JOIN unnest(v_formats) AS k (format) ON k.format = '' OR k.format ^@ (s.id::text || ' ')
      CROSS JOIN LATERAL (
        SELECT w.id FROM "millrace"."webhooks" w
          WHERE w.stream_id = s.id AND "millrace"."format_key"(w.stream_id, w.format) = k.format AND w.tenant IS NULL
            AND w."offset" < h.head ORDER BY w.tenant) w
      WHERE p_all OR s.id = ANY (p_stream_ids)
    UNION ALL
    SELECT w.id, h.head FROM (SELECT * FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids) OFFSET 0) w
      CROSS JOIN LATERAL (
        SELECT e."offset" AS head FROM "millrace"."events" e WHERE e.stream_id = w.stream_id ORDER BY e."offset" DESC LIMIT 1) h
      WHERE w.tenant IS NULL AND w."offset" < h.head
  ), due AS MATERIALIZED (
    SELECT w.id FROM unnest(v_formats) AS k (format)
      CROSS JOIN LATERAL (
        SELECT w.id FROM "millrace"."webhooks" w
          WHERE "millrace"."format_key"(w.stream_id, w.format) = k.format AND w.state = 'active' AND w.due_at <= now() OFFSET 0) w
    UNION ALL
    SELECT x.id FROM unnest(v_expired) AS x (id)
  ), wanted AS MATERIALIZED (
    SELECT c.id, max(c.head) AS head
      FROM (SELECT n.id, NULL::bigint AS head FROM unnest(v_news) AS n (id) UNION ALL SELECT b.id, b.head FROM behind b
        UNION ALL SELECT d.id, NULL FROM due d) c
      GROUP BY c.id
  ), found AS MATERIALIZED (
    SELECT w.id, w.stream_id, w.tenant, w.lease_version, w.lease_token, t.first,
        coalesce(c.head, t.last, CASE WHEN w.tenant IS NULL THEN (
          SELECT e."offset" FROM "millrace"."events" e
            WHERE e.stream_id = w.stream_id AND e."offset" > w."offset" ORDER BY e."offset" DESC LIMIT 1) END) AS head,
        CASE WHEN t.first < t.last THEN 4 ELSE 3 END AS weight,
        -- earlier releases don't list 'credentials', and would send requests without them
        (w.credentials_origin IS NULL OR p_key_ids @> array_remove(ARRAY['credentials',
          substring(w.sealed_auth, '^v1[.]([^.]+)'), substring(w.sealed_headers, '^v1[.]([^.]+)')], NULL))
          -- nor do they list 'large filters', and would send every event
          AND ('large filters' = ANY (p_key_ids) OR "millrace"."is_large_filter"(w.filter) IS NOT TRUE) AS opens,
        w.lease_until > now() AS busy, w.due_at <= now() AS due, w.saturated AND w.due_at IS NOT NULL AS full
      FROM wanted c
      -- OFFSET 0 makes Postgres use the index for each webhook, even if it misjudges the size of the table
      CROSS JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w
      LEFT JOIN LATERAL (
        -- few tenants have several new events, so the last one is only looked up for those
        SELECT n.first, CASE WHEN n.count = 1 THEN n.first ELSE (
            SELECT e."offset" FROM "millrace"."events" e
              WHERE e.stream_id = w.stream_id AND e.tenant = ANY (ARRAY[w.tenant]) AND e."offset" > w."offset"
              ORDER BY e.tenant DESC, e."offset" DESC LIMIT 1) END AS last
          FROM (
            SELECT min(e."offset") AS first, count(*) FROM (
              SELECT e."offset" FROM "millrace"."events" e
                WHERE e.stream_id = w.stream_id AND e.tenant = ANY (ARRAY[w.tenant]) AND e."offset" > w."offset"
                ORDER BY e.tenant, e."offset" LIMIT 2) e
          ) n
      ) t ON w.tenant IS NOT NULL
      WHERE w.state = 'active' AND NOT w.suspended AND (w.expires_at IS NULL OR w.expires_at > now())
        AND "millrace"."format_key"(w.stream_id, w.format) = ANY (v_formats)
  ), free AS MATERIALIZED (
    SELECT f.*, (
        -- not EXISTS, for which Postgres would read the secrets of all webhooks
        SELECT k.id FROM "millrace"."webhook_secrets" k
          WHERE k.webhook_id = f.id AND (k.expires_at IS NULL OR k.expires_at > now())
            AND k.sealed ^@ 'v1.' AND split_part(k.sealed, '.', 2) <> ALL (p_key_ids) LIMIT 1) IS NULL AND f.opens AS readable
      FROM found f
      WHERE f.busy IS NOT TRUE AND (f.due OR (NOT f.full AND f.head IS NOT NULL))
  ), ranked AS MATERIALIZED (
    -- tenants' webhooks in the order of their first new events, so that o_routed moves on
    SELECT f.*, f.before >= CASE WHEN f.tenant IS NULL THEN 3 * p_limit ELSE p_tenant_limit END AS left_over
      FROM (
        SELECT f.*, sum(f.weight) OVER (
              PARTITION BY f.tenant IS NULL ORDER BY f.first NULLS FIRST, f.lease_version, f.id ROWS UNBOUNDED PRECEDING
            ) - f.weight AS before
          FROM free f WHERE f.readable
      ) f
  ), lowest AS MATERIALIZED (
    SELECT c.stream_id, min(c.first) AS first, min(c.first) FILTER (WHERE c.left_over) AS left_over
      FROM ranked c WHERE c.first > 0 GROUP BY c.stream_id
  ), locked AS MATERIALIZED (
    -- If others are just claiming or changing some of these webhooks, the next ones take their place. Otherwise, workers
    -- that claim at the same time would all want the same ones.
    SELECT l.* FROM (
        SELECT c.tenant IS NULL AS shared, count(*) AS most FROM ranked c WHERE NOT c.left_over GROUP BY c.tenant IS NULL
      ) k
      CROSS JOIN LATERAL (
        SELECT w.row, w.id, c.head, c.left_over, c.stream_id, c.tenant, c.full,
            -- above the horizon, an earlier event may still be uncommitted
            CASE WHEN c.first > 0 AND u.horizon > 0 THEN greatest(w."offset", least(c.first - 1, u.horizon)) END AS "offset"
          FROM (SELECT * FROM ranked c WHERE (c.tenant IS NULL) = k.shared ORDER BY c.before) c
          CROSS JOIN LATERAL (
            SELECT w.ctid AS row, w.id, w."offset" FROM "millrace"."webhooks" w
              WHERE w.id = c.id AND w.lease_version = c.lease_version AND w.lease_token IS NOT DISTINCT FROM c.lease_token
                AND w.state = 'active' AND NOT w.suspended AND (w.lease_until IS NULL OR w.lease_until <= now())
              FOR UPDATE SKIP LOCKED) w
          LEFT JOIN unnest(v_streams, v_horizons) AS u (id, horizon) ON u.id = c.stream_id
          LIMIT k.most
      ) l
  ), starts AS (
    SELECT l.stream_id, l.tenant, l."offset" FROM locked l WHERE l."offset" IS NOT NULL AND NOT l.full
    UNION
    SELECT f.stream_id, f.tenant, (p_positions ->> f.id)::bigint FROM found f
      WHERE f.busy AND NOT f.full AND f.stream_id = ANY (v_streams) AND (p_positions ->> f.id)::bigint < f.head
  )
  SELECT
      (SELECT "millrace"."tenant_pages"(array_agg(s.stream_id), array_agg(s.tenant), array_agg(s."offset"),
          array_agg(p_page_events), array_agg(v_horizons[array_position(v_streams, s.stream_id)]), p_page_bytes)
        FROM starts s WHERE p_page_events > 0 HAVING count(*) > 0),
      l.rows, l.ids, l.offsets, l.heads,
      (SELECT coalesce(json_agg(u.id), '[]') FROM (
        SELECT f.id FROM free f WHERE NOT f.readable ORDER BY f.id LIMIT 20) u)::text,
      (SELECT coalesce(json_agg(json_build_array(f.id, f.head)), '[]') FROM found f
        WHERE f.busy AND f.tenant IS NOT NULL AND f.head IS NOT NULL)::text,
      -- The worker of a webhook may give it back, and die before it looks for new events. Tokens of one worker begin alike.
      v_elsewhere || ARRAY(SELECT f.id FROM found f
        WHERE f.busy AND f.tenant IS NULL AND f.head IS NOT NULL AND left(f.lease_token::text, 18) <> left(p_token::text, 18)),
      (SELECT count(*) FROM ranked c WHERE NOT c.left_over) > l.planned,
      ARRAY(SELECT c.id FROM ranked c WHERE c.id = ANY (p_ids) EXCEPT SELECT unnest(l.ids)),
      (SELECT array_agg(l.stream_id ORDER BY l.stream_id) FROM lowest l),
      (SELECT array_agg(l.first ORDER BY l.stream_id) FROM lowest l),
      (SELECT array_agg(l.left_over ORDER BY l.stream_id) FROM lowest l),
      (SELECT array_agg(c.id) FROM ranked c WHERE c.id = ANY (v_expired))
    INTO o_pages, v_rows, v_ids, v_offsets, v_heads, o_unreadable, o_busy, v_elsewhere, v_missed, v_skipped,
      v_of, v_first, v_left_over, v_waiting
    FROM (
      SELECT array_agg(l.row) AS rows, array_agg(l.id) AS ids, array_agg(l."offset") AS offsets, array_agg(l.head) AS heads,
          count(*) FILTER (WHERE NOT l.left_over) AS planned
        FROM (SELECT * FROM locked ORDER BY "offset" NULLS FIRST) l
    ) l;

  IF v_missed THEN
    -- A transaction that locks one of these and rolls back wakes nobody.
    o_held := true;
    v_elsewhere := v_elsewhere || v_skipped;
  END IF;
  IF v_elsewhere <> '{}' THEN
    o_elsewhere := (SELECT json_agg(DISTINCT e.id) FROM unnest(v_elsewhere) AS e (id));
  END IF;
  IF v_ids IS NOT NULL THEN
    PERFORM set_config('synchronous_commit', 'off', true);
    PERFORM "millrace"."lease_webhooks"(v_rows, p_token, v_lease_until);
    INSERT INTO "millrace"."webhook_leases" (token, webhook_ids, held, ends_at)
      VALUES (p_token, v_ids, cardinality(v_ids), v_lease_until);
    o_webhooks := "millrace"."describe_webhooks"(v_ids, v_offsets, v_heads);
  END IF;
  IF v_streams IS NOT NULL THEN
    SELECT json_agg(json_build_array(u.id, least(u.through, CASE WHEN v_missed THEN l.first ELSE l.left_over END - 1)))
      INTO o_routed
      FROM unnest(v_streams, v_ends) AS u (id, through)
      LEFT JOIN unnest(v_of, v_first, v_left_over) AS l (id, first, left_over) ON l.id = u.id;
    -- A transaction may lock them for a long time.
    o_more := o_more AND (v_ids IS NOT NULL OR NOT v_missed);
  END IF;
  IF p_stream_ids <> '{}' THEN
    SELECT coalesce(json_agg(json_build_array(a.stream_id, a.count)), '[]') INTO o_active
      FROM (
        SELECT s.id AS stream_id, count(*) AS count FROM (SELECT DISTINCT unnest(p_stream_ids) AS id) s
          JOIN unnest(v_formats) AS k (format) ON k.format = '' OR k.format ^@ (s.id::text || ' ')
          CROSS JOIN LATERAL (
            SELECT FROM "millrace"."webhooks" w
              WHERE w.stream_id = s.id AND "millrace"."format_key"(w.stream_id, w.format) = k.format AND w.tenant IS NULL
                AND w.state = 'active' AND NOT w.suspended ORDER BY w.tenant) w
          GROUP BY s.id
        UNION ALL
        SELECT s.id, 0 FROM unnest(p_stream_ids) AS s (id)
          WHERE (
            SELECT w.id FROM "millrace"."webhooks" w WHERE w.stream_id BETWEEN s.id AND s.id ORDER BY w.stream_id, w.id LIMIT 1
          ) IS NULL
      ) a;
  END IF;
  IF v_ended IS NOT NULL THEN
    v_reviewed := "millrace"."review_leases"(v_ended, v_waiting);
  END IF;
  -- Look again after a second at webhooks that others were just claiming or changing.
  SELECT least(ceil(extract(epoch FROM min(t.at) - clock_timestamp()) * 1000),
      CASE WHEN v_missed OR NOT v_reviewed THEN 1000 END)
    INTO o_next_due_in_ms
    FROM (
      SELECT "millrace"."next_retry_at"(v_formats, now()) AS at
      UNION ALL
      SELECT min(l.ends_at) FROM "millrace"."webhook_leases" l WHERE l.ends_at > now()
    ) t;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/save_steps.sql
-- The one statement of runs that are being processed, for any number of runs of a job. It checks their leases, saves steps
-- and progress, parks those that only wait, and returns what their workers don't know yet. Repeating it has no effect.
-- src/steps/save-steps.ts describes the request. p_results is parallel to p_steps, and `run` is a position in p_runs.
-- The inputs of fan-outs follow in p_results, at the position that `inputs` gives.
--
-- Each run gets a row without a name: o_state is `held`, `parked`, `lost` or `busy`, and o_position is that of its last
-- step. The steps that ended after `known` follow, up to 3 MiB. An empty o_result stands for the one that was just sent.
-- Their o_due_in_ms is the time of their end instead, in microseconds since 1970.
--
-- Usually, every run is held and there is nothing new but the steps that were sent. If the runs give the number of those
-- in `sent`, the answer is then a single row without o_run, whose o_due_in_ms is the time of their end.
--
-- With several runs, it waits for none: one that somebody has locked is `busy`. With p_strict, it raises an error
-- unless it saves every step, so that the caller's other writes roll back (R2).
CREATE OR REPLACE FUNCTION "millrace"."save_steps"(p_runs json, p_steps json, p_results text[], p_strict boolean)
RETURNS TABLE (
  o_run integer,
  o_name text,
  o_kind text,
  o_state text,
  o_position integer,
  o_seen integer,
  o_attempts integer,
  o_due_in_ms bigint,
  o_error text,
  o_result text
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_is_alone boolean;
  v_has_waited boolean := false;
  v_now timestamptz;
  v_queue_id integer;
  -- parallel to p_runs; the id is null unless the run is held
  v_ids bigint[];
  v_known integer[];
  v_lasts integer[];
  v_leases_ms integer[];
  -- the runs that need each part of the work
  v_touched bigint[];
  v_advanced bigint[];
  v_waiting bigint[];
  v_loading bigint[];
  v_parked bigint[];
  v_notes boolean;
  v_parks boolean;
  v_sent integer;
  v_saved integer;
  v_keys text[];
BEGIN
  LOOP
    v_now := clock_timestamp();
    SELECT min(m.queue_id), array_agg(m.id), array_agg(r.known), array_agg(r."leaseMs"),
        -- extend_messages skips a locked row, so this renews the lease well before that is due
        array_agg(m.id) FILTER (WHERE r."ageMs" IS NOT NULL AND m.headers ->> 'millrace-steps' IS NULL
          OR m.due_at < v_now + r."leaseMs" * interval '0.75 ms' OR r.advances AND (m.attempts > 1 OR m.lapses > 0 OR m.has_error)),
        array_agg(m.id) FILTER (WHERE r.advances), array_agg(m.id) FILTER (WHERE r.waits), array_agg(m.id) FILTER (WHERE r.loads),
        bool_or(r."ageMs" IS NOT NULL OR r.progress IS NOT NULL), bool_or(r.park IS NOT NULL), sum(r.sent)
      INTO v_queue_id, v_ids, v_known, v_leases_ms, v_touched, v_advanced, v_waiting, v_loading, v_notes, v_parks, v_sent
      FROM json_to_recordset(p_runs) AS r (id bigint, lease uuid, "leaseMs" integer, known integer, "ageMs" bigint,
        advances boolean, waits boolean, loads boolean, progress text, park json, sent integer)
      LEFT JOIN LATERAL (
        SELECT m.id, m.queue_id, m.due_at, m.attempts, m.lapses, m.headers, m.last_error IS NOT NULL AS has_error
          FROM "millrace"."messages" m
          WHERE m.id = r.id AND m.lease_token = r.lease FOR UPDATE SKIP LOCKED) m ON true;
    v_is_alone := cardinality(v_ids) = 1;
    EXIT WHEN v_has_waited OR v_is_alone IS NOT TRUE OR v_ids[1] IS NOT NULL;
    PERFORM FROM "millrace"."messages" m WHERE m.id = (p_runs -> 0 ->> 'id')::bigint FOR UPDATE;
    v_has_waited := true;
  END LOOP;

  IF v_touched IS NOT NULL THEN
    -- the header tells later claims that there is something to load
    UPDATE "millrace"."messages" m
      SET headers = (coalesce(m.headers::jsonb, '{}') || '{"millrace-steps": "1"}')::json,
          due_at = greatest(m.due_at, v_now + v_leases_ms[array_position(v_ids, m.id)] * interval '1 ms'),
          attempts = CASE WHEN m.id = ANY (v_advanced) THEN 1 ELSE m.attempts END,
          lapses = CASE WHEN m.id = ANY (v_advanced) THEN NULL ELSE m.lapses END,
          last_error = CASE WHEN m.id = ANY (v_advanced) THEN NULL ELSE m.last_error END
      WHERE m.id = ANY (v_touched);
  END IF;
  IF v_notes THEN
    INSERT INTO "millrace"."runs" AS o (id, queue_id, started_at, progress)
      SELECT v_ids[r.run], v_queue_id, v_now - r."ageMs" * interval '1 ms', r.progress::json
        FROM ROWS FROM (json_to_recordset(p_runs) AS ("ageMs" bigint, progress text)) WITH ORDINALITY AS r ("ageMs", progress, run)
        WHERE v_ids[r.run] IS NOT NULL AND (r."ageMs" IS NOT NULL OR r.progress IS NOT NULL)
      ON CONFLICT (id) DO UPDATE
        SET parked = NULL, started_at = coalesce(o.started_at, excluded.started_at), progress = coalesce(excluded.progress, o.progress);
  END IF;
  IF v_waiting IS NOT NULL THEN
    PERFORM "millrace"."end_waits"(u.id) FROM unnest(v_waiting) AS u (id);
  END IF;

  v_lasts := ARRAY(SELECT l.o_position FROM unnest(v_ids) AS u (id) CROSS JOIN LATERAL "millrace"."last_step"(u.id) l);
  INSERT INTO "millrace"."steps" AS o
      (run_id, name, kind, state, position, seen, attempts, started_at, ended_at, due_at, bytes, result, error)
    SELECT v_ids[s.run], s.name, s.kind, s.state, v_lasts[s.run] + s.rank, s.seen, s.attempts,
        v_now - coalesce(s."tookMs", 0) * interval '1 ms', CASE WHEN s.rank IS NOT NULL THEN v_now END,
        CASE WHEN s.backoff IS NULL THEN coalesce(s.at, v_now + s."waitMs" * interval '1 ms') ELSE (
          -- as in retry_messages
          SELECT v_now + (0.5 + random() / 2) * interval '1 ms' * least(coalesce(b."maxMs", m.backoff_max_ms),
              coalesce(b."baseMs", m.backoff_base_ms) * power(coalesce(b.factor, m.backoff_factor), least(s.attempts, 64) - 1))
            FROM "millrace"."messages" m, json_to_record(s.backoff) AS b ("baseMs" integer, "maxMs" integer, factor double precision)
            WHERE m.id = v_ids[s.run]) END,
        coalesce(octet_length(s.unnest), 0), s.unnest::json, s.error
      FROM ROWS FROM (
        json_to_recordset(p_steps) AS (run integer, rank integer, name text, kind text, state text, seen integer,
          attempts integer, "tookMs" bigint, "waitMs" bigint, at timestamptz, backoff json, error text),
        unnest(p_results)) s
      WHERE v_ids[s.run] IS NOT NULL
    ON CONFLICT (run_id, name, kind) DO UPDATE
      SET state = excluded.state, position = excluded.position, attempts = excluded.attempts, ended_at = excluded.ended_at,
          due_at = excluded.due_at, bytes = excluded.bytes, result = excluded.result, error = coalesce(excluded.error, o.error)
      WHERE o.state = 'pending' AND o.attempts < excluded.attempts;
  GET DIAGNOSTICS v_saved = ROW_COUNT;
  IF p_strict AND v_saved < json_array_length(p_steps) THEN
    RAISE EXCEPTION 'the run was cancelled, or another attempt has taken over the step' USING ERRCODE = 'MR005';
  END IF;
  -- only a run that waits can have a pending step, whose row would differ from what was sent
  IF v_saved = v_sent AND v_lasts = v_known AND v_waiting IS NULL AND v_loading IS NULL AND NOT v_parks
    AND array_position(v_ids, NULL) IS NULL THEN
    o_due_in_ms := extract(epoch FROM v_now) * 1000000;
    RETURN NEXT;
    RETURN;
  END IF;
  -- a run that saves a wait also loads it
  IF v_loading IS NOT NULL THEN
    PERFORM CASE WHEN s."fanOut" IS NULL THEN "millrace"."start_call"(v_ids[s.run], s.name, s.job, s.message)
        ELSE "millrace"."start_fan_out"(v_ids[s.run], s.name, s.job, s.message, s."fanOut", p_results[s.inputs]) END
      FROM json_to_recordset(p_steps) AS s (run integer, name text, job text, message json, "fanOut" json, inputs integer)
      WHERE s.job IS NOT NULL AND v_ids[s.run] IS NOT NULL;
  END IF;

  IF v_parks THEN
    SELECT array_agg(v_ids[r.run]), array_remove(array_agg("millrace"."park_run"(v_ids[r.run], r.park)), NULL) INTO v_parked, v_keys
      FROM ROWS FROM (json_to_recordset(p_runs) AS (park text[])) WITH ORDINALITY AS r (park, run)
      WHERE r.park IS NOT NULL AND v_ids[r.run] IS NOT NULL AND v_lasts[r.run] = v_known[r.run];
    IF v_keys <> '{}' THEN
      PERFORM "millrace"."release_keys"(v_queue_id, v_keys);
    END IF;
    IF v_parked IS NOT NULL THEN
      PERFORM "millrace"."wake_queue"(v_queue_id);
      PERFORM "millrace"."wake_limits"(q.id) FROM "millrace"."queues" q WHERE q.id = v_queue_id AND q.limit_options IS NOT NULL;
    END IF;
  END IF;

  RETURN QUERY
    SELECT r.run::integer, a.* FROM unnest(v_ids, v_known, v_lasts) WITH ORDINALITY AS r (id, known, last, run)
      CROSS JOIN LATERAL (
        SELECT NULL::text, NULL::text,
            CASE WHEN r.id = ANY (v_parked) THEN 'parked' WHEN r.id IS NOT NULL THEN 'held' WHEN v_is_alone THEN 'lost' ELSE 'busy' END,
            l.o_position, NULL::integer, NULL::integer, NULL::bigint, NULL::text, NULL::text
          FROM "millrace"."last_step"(r.id) l
        UNION ALL
        SELECT s.name, s.kind, s.state, s.position, s.seen, s.attempts, (extract(epoch FROM s.ended_at) * 1000000)::bigint, s.error,
            CASE WHEN s.position > r.last THEN '' ELSE s.result::text END
          FROM (
            SELECT s.*, sum(s.bytes) OVER (ORDER BY s.position ROWS UNBOUNDED PRECEDING) AS total FROM "millrace"."steps" s
              WHERE s.run_id = r.id AND s.position > r.known) s
          WHERE s.total - s.bytes < 3145728
        UNION ALL
        (SELECT s.name, s.kind, s.state, NULL, s.seen, s.attempts, ceil(extract(epoch FROM s.due_at - v_now) * 1000)::bigint, NULL, NULL
          FROM "millrace"."steps" s
          WHERE r.id = ANY (v_loading) AND (r.id = ANY (v_parked)) IS NOT TRUE AND s.run_id = r.id AND s.position IS NULL
          ORDER BY s.due_at)
      ) a;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/send_one.sql
-- Sends one message in the caller's transaction, and wakes workers: see wake_after_write. It does what send_messages does, in
-- half the time, and leaves everything unusual to it. Change both together. The headers are a caller's, so none of them steers a run.
--
-- Returns JSON: the transaction's id, the result of wake_after_write, the queue's id, the message's id, and whether it is a
-- duplicate. As one text, that needs no query around the call, which Postgres would have to plan.
CREATE OR REPLACE FUNCTION "millrace"."send_one"(
  p_queue text,
  p_data text,
  p_type text,
  p_key text,
  p_headers text,
  p_priority bigint,
  p_delay_ms bigint,
  p_at text,
  p_max_attempts bigint,
  p_lease_ms bigint,
  p_backoff_base_ms bigint,
  p_backoff_max_ms bigint,
  p_backoff_factor double precision,
  p_dedupe_key text,
  p_dedupe_window_ms bigint,
  p_dedupe_mode text,
  p_waker text
) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_queue_id integer;
  v_is_job boolean;
  v_start_within interval;
  v_id bigint;
  v_due_at timestamptz;
  v_tenant text;
  v_is_stamped boolean;
  v_is_duplicate boolean;
BEGIN
  <<usual>>
  BEGIN
    -- if the sequence needs a jump or a mark, send_messages sees to that
    SELECT q.id, q.is_job, q.start_within_ms * interval '1 ms' INTO v_queue_id, v_is_job, v_start_within FROM "millrace"."queues" q
      WHERE q.name = p_queue AND current_setting(btrim('"millrace"', '"') || '.sequences', true) = 'continued'
        AND pg_sequence_last_value('"millrace"."messages_id_seq"') & 16383 < 16383;
    EXIT usual WHEN NOT FOUND OR p_dedupe_window_ms < 0;
    -- before the id is taken: see move_front
    LOCK TABLE "millrace"."messages" IN ROW EXCLUSIVE MODE;
    v_id := nextval('"millrace"."messages_id_seq"');
    -- Postgres sets up each expression anew in each transaction, so a plain message skips them all
    IF NOT (p_headers, p_dedupe_key, p_at, p_delay_ms) IS NULL THEN
      IF p_dedupe_key IS NOT NULL THEN
        INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done, unless_failed, first_sent_at)
          VALUES (v_queue_id, p_dedupe_key, v_id, v_now + p_dedupe_window_ms * interval '1 ms',
            p_dedupe_mode NOT IN ('window', 'unlessFailed'), p_dedupe_mode = 'unlessFailed',
            CASE WHEN p_dedupe_mode IN ('replace', 'debounce') THEN v_now END)
          ON CONFLICT DO NOTHING;
        EXIT usual WHEN NOT FOUND;
      END IF;
      v_due_at := nullif(greatest(coalesce(p_at::timestamptz, v_now + p_delay_ms * interval '1 ms'), v_now), v_now);
      v_tenant := p_headers::json ->> 'millrace-tenant';
      v_is_stamped := v_due_at IS NOT NULL;
      IF v_tenant <> '' AND NOT v_is_stamped THEN
        v_is_stamped := current_setting('transaction_isolation') <> 'read committed'
          OR (SELECT f.rank FROM "millrace"."queue_fronts" f WHERE f.queue_id = v_queue_id ORDER BY f.rank LIMIT 1) IS NOT NULL;
      END IF;
      IF v_tenant IS NOT NULL OR v_is_job AND p_dedupe_key IS NOT NULL THEN
        INSERT INTO "millrace"."runs" (id, queue_id, tenant, dedupe_key) VALUES (v_id, v_queue_id, v_tenant, p_dedupe_key);
      END IF;
    END IF;
    INSERT INTO "millrace"."messages" (id, due_at, queue_id, state, priority, attempts, max_attempts, lease_ms,
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, tenant, stamp, start_by)
      VALUES (v_id, v_due_at, v_queue_id, CASE WHEN v_due_at IS NOT NULL THEN 'delayed' ELSE 'ready' END, p_priority, 0, p_max_attempts,
        p_lease_ms, p_backoff_base_ms, p_backoff_max_ms, p_backoff_factor, v_now, p_type, p_key, p_data::json, p_headers::json,
        coalesce(v_tenant, ''), CASE WHEN v_is_stamped THEN v_id END, coalesce(v_due_at, v_now) + v_start_within);
    v_is_duplicate := false;
  END;
  IF v_is_duplicate IS NULL THEN
    SELECT s.o_queue_id, s.o_ids[1], s.o_sent IS NOT DISTINCT FROM '{}' INTO v_queue_id, v_id, v_is_duplicate
      FROM "millrace"."send_messages"(p_queue, ARRAY[p_data], ARRAY[p_type], ARRAY[p_key], ARRAY[p_headers], ARRAY[p_priority],
        ARRAY[p_delay_ms], ARRAY[p_at], ARRAY[p_max_attempts], ARRAY[p_lease_ms], ARRAY[p_backoff_base_ms], ARRAY[p_backoff_max_ms],
        ARRAY[p_backoff_factor], CASE WHEN p_dedupe_key IS NOT NULL THEN ARRAY[p_dedupe_key] END, ARRAY[p_dedupe_window_ms],
        ARRAY[p_dedupe_mode]) s;
  END IF;
  RETURN json_build_array(pg_current_xact_id(), "millrace"."wake_after_write"('queue', p_queue, v_queue_id, p_waker), v_queue_id, v_id,
    v_is_duplicate);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/wake_committed.sql
-- Wakes for the writes of a burst that have committed, or whose server has gone: see src/postgres/db/burst-wakes.ts. Returns
-- JSON: the server_run, and the positions (from 1) of the writes whose transactions have ended.
--
-- @param p_writes a list of objects with the write's server_run as `server`, its transaction's `id`, and the wake's `subject`
-- @param p_payloads a list of further notifications
CREATE OR REPLACE FUNCTION "millrace"."wake_committed"(p_writes json, p_payloads json) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_server text := "millrace"."server_run"();
  v_ended bigint[];
  v_subjects text[];
BEGIN
  SELECT array_agg(s.position) FILTER (WHERE s.status <> 'in progress'), array_agg(DISTINCT s.subject) FILTER (WHERE s.status = 'committed')
    INTO v_ended, v_subjects
    FROM (
      SELECT w.position, w.subject, coalesce(CASE WHEN w.server = v_server THEN pg_xact_status(w.id) END, 'committed') AS status
        FROM ROWS FROM (json_to_recordset(p_writes) AS (server text, id xid8, subject text)) WITH ORDINALITY AS w (server, id, subject, position)
        -- a transaction that commits between two readings would count as ended, and not as committed
        OFFSET 0) s;
  PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', p.payload)
    FROM unnest(v_subjects || ARRAY(SELECT json_array_elements_text(p_payloads))) AS p (payload);
  RETURN json_build_array(v_server, v_ended);
END
$$;
