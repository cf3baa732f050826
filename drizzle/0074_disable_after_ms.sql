-- Compatible with processes that know 0000_baseline.
ALTER TABLE "millrace"."webhooks" ADD COLUMN "disable_after_ms" bigint DEFAULT 432000000;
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
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
BEGIN
  RETURN (
    SELECT json_build_object(
        'id', array_agg(t.id), 'streamId', array_agg(t.stream_id), 'stream', array_agg(t.stream),
        'tenant', array_agg(t.tenant), 'url', array_agg(t.url), 'types', array_agg(to_json(t.types)),
        'filter', array_agg(CASE WHEN NOT t.has_large_filter THEN t.filter END),
        'filterStamps', json_object_agg(t.id, extract(epoch FROM t.updated_at)::text) FILTER (WHERE t.has_large_filter),
        'ordering', array_agg(t.ordering), 'format', array_agg(t.format),
        'agent', array_agg(t.agent), 'maxAttempts', array_agg(t.max_attempts), 'signature', array_agg(t.signature),
        'scheduleMs', array_agg(to_json(t.schedule_ms)), 'jitterPercent', array_agg(t.jitter_percent),
        'giveUpOn', json_object_agg(t.id, t.give_up_on) FILTER (WHERE t.give_up_on IS NOT NULL),
        'disableAfterMs', json_object_agg(t.id, t.disable_after_ms) FILTER (WHERE t.disable_after_ms IS DISTINCT FROM 432000000),
        'timeoutMs', array_agg(t.timeout_ms), 'rateLimit', array_agg(t.rate_limit), 'headers', array_agg(t.headers),
        'eventHeaders', array_agg(t.event_headers), 'headerPrefix', array_agg(t.header_prefix),
        'credentials', json_object_agg(t.id, json_build_object('auth', t.sealed_auth, 'headers', t.sealed_headers))
          FILTER (WHERE t.credentials_origin IS NOT NULL),
        'notes', json_object_agg(t.id, json_build_object('description', t.description, 'metadata', t.metadata))
          FILTER (WHERE t.format NOT IN ('standard', 'raw', 'cloudevents', 'cloudevents-binary', 'mcp')),
        'offset', array_agg(t.from_offset), 'head', array_agg(t.head), 'saturated', array_agg(t.saturated),
        'settled', array_agg(t.settled), 'dueInMs', array_agg(t.due_in_ms), 'expiresInMs', array_agg(t.expires_in_ms),
        'format1Through', (SELECT i.format_1_through FROM "millrace"."installation" i WHERE i.singleton = 1),
        'version', array_agg(t.lease_version), 'trouble', array_agg(t.trouble), 'secrets', (
          SELECT json_build_object('of', array_agg(k.position - 1), 'id', array_agg(k.id), 'sealed', array_agg(k.sealed),
              'expiresInMs', array_agg(ceil(extract(epoch FROM k.expires_at - now()) * 1000)))
            FROM (
              SELECT c.position, k.* FROM unnest(p_ids) WITH ORDINALITY AS c (id, position)
                CROSS JOIN LATERAL (
                  SELECT k.id, k.sealed, k.expires_at, k.created_at FROM "millrace"."webhook_secrets" k
                    WHERE k.webhook_id = c.id AND (k.expires_at IS NULL OR k.expires_at > now()) OFFSET 0) k
                ORDER BY c.position, k.expires_at DESC NULLS FIRST, k.created_at DESC
            ) k))::text
      FROM (
        SELECT w.*, s.name AS stream, coalesce(c."offset", w."offset") AS from_offset, c.head,
            "millrace"."is_large_filter"(w.filter) AS has_large_filter,
            ceil(extract(epoch FROM w.due_at - now()) * 1000) AS due_in_ms,
            ceil(extract(epoch FROM w.expires_at - now()) * 1000) AS expires_in_ms,
            CASE WHEN w.format = 'mcp' THEN json_build_object('event', w.subscription ->> 'event',
              'lost', coalesce(w.lost_through > w."offset", false), 'numbers', CASE WHEN w.tenant IS NOT NULL THEN (
                SELECT left("millrace"."tenant_secret"(i.id, w.tenant), 24) FROM "millrace"."installation" i) END) END AS agent,
            CASE WHEN (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id LIMIT 1) IS NOT NULL
              THEN json_build_object(
                'units', (SELECT json_agg(DISTINCT d.unit) FROM "millrace"."deliveries" d
                  WHERE d.webhook_id = w.id AND d.state <> 'dead' AND d.unit IS NOT NULL),
                'recorded', (SELECT json_agg(d."offset") FROM "millrace"."deliveries" d
                  WHERE d.webhook_id = w.id AND d."offset" > w."offset"),
                'unorderedRetries', (SELECT count(*) FROM (
                  SELECT FROM "millrace"."deliveries" d
                    WHERE d.webhook_id = w.id AND d.state = 'retrying' AND d.unit IS NULL LIMIT 1000) t)) END AS trouble
          FROM unnest(p_ids, p_offsets, p_heads) WITH ORDINALITY AS c (id, "offset", head, position)
          -- OFFSET 0 makes Postgres use the index for each webhook, even if it misjudges the size of the table
          CROSS JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w
          CROSS JOIN LATERAL (SELECT s.name FROM "millrace"."streams" s WHERE s.id = w.stream_id OFFSET 0) s
          ORDER BY c.position
      ) t
  );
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
    INSERT INTO "millrace"."attempts" (webhook_id, "offset", attempt, at, duration_ms, outcome, status, error, answer, worker)
      SELECT a.id, a."offset", a.attempt, clock_timestamp(), a."durationMs", a.outcome, a.status, a.error, a.answer,
          nullif(current_setting('millrace.worker', true), '')
        FROM json_to_recordset(coalesce(p_log, '[]')) AS a (
          id text, "offset" bigint, attempt integer, "durationMs" integer, outcome text,
          status integer, error text, answer text)
        JOIN unnest(p_ids) AS h (id) ON h.id = a.id
      RETURNING id, webhook_id, "offset", answer
  ), answered AS MATERIALIZED (
    SELECT DISTINCT ON (l.webhook_id, l."offset") l.* FROM logged l WHERE l.answer <> ''
      ORDER BY l.webhook_id, l."offset", l.id DESC
  ), held AS MATERIALIZED (
    SELECT w.id, w.stream_id, w.tenant FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids)
  ), changed AS MATERIALIZED (
    SELECT r.* FROM json_to_recordset(coalesce(p_rows, '[]')) AS r (
      id text, "offset" bigint, unit text, state text, attempts integer, delay bigint,
      status integer, error text, answer text, refers boolean, "formatError" text, tenant text)
      JOIN held h ON h.id = r.id
  ), spared AS (
    -- an endpoint that was failing before gets its whole time again, because it had no chance meanwhile
    UPDATE "millrace"."webhooks" w SET disable_after = NULL
      WHERE w.id = ANY (ARRAY(SELECT r.id FROM changed r WHERE r."formatError" IS NOT NULL)) AND w.disable_after IS NOT NULL
  ), written AS (
    INSERT INTO "millrace"."deliveries" AS d (
        webhook_id, "offset", unit, state, attempts, due_at, last_status, last_error, last_answer, answer_attempt_id,
        format_error, format_failing_since)
      SELECT r.id, r."offset", r.unit, r.state, r.attempts,
          CASE WHEN r.state = 'retrying' THEN clock_timestamp() + r.delay * interval '1 millisecond' END,
          r.status, r.error, CASE WHEN a.id IS NULL THEN r.answer END, a.id,
          r."formatError", CASE WHEN r."formatError" IS NOT NULL THEN clock_timestamp() END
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
        updated_at = clock_timestamp()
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
BEGIN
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
  SELECT * INTO v_held FROM "millrace"."hold_webhooks"(p_ids, p_tokens);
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
  SELECT * INTO v_now FROM "millrace"."write_webhooks"(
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
