-- Compatible with processes that know 0080_log_answers.
ALTER TABLE "millrace"."deliveries" ADD COLUMN "first_status" integer;
--> statement-breakpoint
ALTER TABLE "millrace"."deliveries" ADD COLUMN "is_given_up" boolean;
--> statement-breakpoint
ALTER TABLE "millrace"."deliveries" ADD COLUMN "has_one_try" boolean;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "slowdown_ends_at" timestamp with time zone;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "slowed_since" timestamp with time zone;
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
        WHERE w.id BETWEEN p_ids[n] AND p_ids[n] AND w.format <> 'mcp' AND NOT w.log_answers AND (greatest(w.slowed_until, w.failing_since, w.took_refused_at) > now() - interval '2 minutes') IS NOT TRUE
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
              'pauseMs', coalesce(ceil(1000 * extract(epoch FROM w.slowed_until - now())), -60000),
              'rate', CASE WHEN w.slowdown_ends_at > now() THEN w.slowed_rate END,
              'endsInMs', ceil(1000 * extract(epoch FROM w.slowdown_ends_at - now())), 'futileRounds', 0,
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
            'unorderedRetries', CASE WHEN p.has_many_units THEN 2147483647 ELSE (SELECT count(*) FROM (
              SELECT FROM "millrace"."deliveries" d
                WHERE d.webhook_id = w.id AND d.state = 'retrying' AND d.unit IS NULL LIMIT 1000) t) END) END),
        '"logAnswers" : ' || (json_object_agg(w.id, true) FILTER (WHERE w.log_answers))::text || ', '
      INTO v_agents, v_troubles, v_logging
      FROM unnest(p_ids) AS c (id)
      LEFT JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w ON true
      CROSS JOIN LATERAL (
        SELECT
          -- A recovery can queue any number of keys, too many to list in each claim. Without the list, the worker must take no
          -- new events, so it gets a count that keeps it saturated. follow_recoveries ends that.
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
-- From drizzle/functions/webhooks/give_up_delivery.sql
-- Makes one delivery a dead letter, and the next one in its unit due (W14). p_waits: the webhook selects the event, and hadn't
-- passed it when the caller looked. Returns false if there is nothing to give up; null if there is no such webhook.
--
-- The lease stays, so that its worker can still save its other outcomes. It notices the version, which grows by p_step, and
-- write_deliveries keeps it from reviving the delivery until then. Like a seek, this publishes no `webhook.exhausted`.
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
  UPDATE "millrace"."webhooks" w SET lease_version = w.lease_version + p_step, saturated = false, due_at = (
      SELECT d.due_at FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d.state = 'retrying' ORDER BY d.due_at LIMIT 1)
    WHERE w.id = p_id;
  PERFORM "millrace"."wake_webhook"(p_id), "millrace"."wake_stream"(v_webhook.stream_id);
  RETURN true;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/end_single_tries.sql
-- The step of flush_outcomes that gives an event up again if its one try in a recovery has failed (W22). Workers don't know of that
-- rule, so this corrects what they report: the log says `dead`, and the failure neither disables the webhook nor makes it count as
-- failing. o_counted is the log without those tries. p_held_ids are locked, and the other arguments are those of flush_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."end_single_tries"(
  p_held_ids text[], p_ids text[], p_rows json, INOUT p_flags integer[], INOUT p_disable json, INOUT p_log json, OUT o_counted json)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_failed CONSTANT integer := 16;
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
  p_flags := ARRAY(
    SELECT CASE WHEN l.id IN (
        SELECT a.id FROM json_to_recordset(o_counted) AS a (id text, outcome text, early boolean) WHERE a.outcome <> 'delivered' AND a.early IS NOT TRUE
      ) THEN l.flags ELSE l.flags & ~v_failed END
      FROM unnest(p_ids, p_flags) WITH ORDINALITY AS l (id, flags, place) ORDER BY l.place);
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
          is_in_outage,slowed_until,slowed_rate,slowdown_ends_at,slowed_since,
          is_slowed_for_backlog,backlog_resumes_at,futile_rounds,took_refused_at,
          seen_through,newest_seen_at,is_reported,audit_offsets,recovery_version,recovered_through,recovering_until,
          lease_token,lease_until,lease_version,takeover_version,takeovers,owner,subscription,expires_at,lost_through}'));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/note_taken_refusal.sql
-- Notes that a webhook's endpoint has taken an event that it had refused. So its refusals aren't the events' fault, and those
-- that were left off the ladder for that reason are due again (W18). It relies on its caller's planner settings.
CREATE OR REPLACE FUNCTION "millrace"."note_taken_refusal"(p_id text, p_most_steps integer) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM FROM "millrace"."webhooks" w WHERE w.id = p_id AND w.took_refused_at > now() - interval '2 minutes';
  IF NOT FOUND THEN
    UPDATE "millrace"."deliveries" d SET planned_at = d.due_at, due_at = greatest(d.early_from, now())
      WHERE d.ctid = ANY (ARRAY(
        SELECT r.row FROM (
          -- import_tenant postpones deliveries beyond 1200 hours, while another database may still send them
          SELECT r.ctid AS row, r.due_at, r.planned_at, r.early_from, r.early_tries, r.last_status FROM "millrace"."deliveries" r
            WHERE r.webhook_id = p_id AND r.state = 'retrying' AND r.due_at > now() AND r.due_at < now() + interval '1200 hours'
            ORDER BY r.due_at LIMIT 5000) r
          WHERE r.planned_at IS NULL AND r.early_from < r.due_at AND r.early_tries < p_most_steps
            AND (r.last_status IN (429, 502, 503) OR r.last_status BETWEEN 520 AND 529)));
  END IF;
  UPDATE "millrace"."webhooks" w SET took_refused_at = now() WHERE w.id = p_id;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/write_deliveries.sql
-- Writes deliveries in trouble, removes those that no longer are, and adds to the attempt log, for webhooks locked
-- by hold_webhooks. p_rows has the new state of deliveries. p_promote names units whose head is gone: the next
-- blocked delivery of each becomes the head and is due at once. Returns the operational events for deliveries that
-- have just become dead. One plan serves all sizes, because planning costs more than writing a few rows.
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
-- says that after a 502 or 503 too.
--
-- After a 429, 502, 503 or 52x, the next try is a step of the ladder: within half the time for which the event has been failing.
-- With `isSpared`, the last attempt itself becomes that step, until the ladder ends.
CREATE OR REPLACE FUNCTION "millrace"."write_deliveries"(
  p_ids text[],
  p_rows json,
  p_promote json,
  p_log json,
  OUT o_keys text[],
  OUT o_data text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = on AS $$
DECLARE
  -- with ten attempts, an event reaches the customer's code at most 40 times
  v_most_early_tries CONSTANT integer := 30;
  -- the others are for coming forward when a long outage ends
  v_most_steps CONSTANT integer := 28;
  v_gone_ids text[];
  v_gone_offsets bigint[];
  v_step record;
  v_is_time_stopped boolean;
  v_status integer;
  v_taking_ids text[] := '{}';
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
    SELECT w.id, w.stream_id, w.tenant, w.max_attempts, w.failing_since, w.schedule_ms IS NULL AS has_default_schedule,
        w.took_refused_at > now() - interval '2 minutes' AS takes_refused
      FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids)
  ), changed AS MATERIALIZED (
    SELECT r.*, was.attempts AS was_attempts, was.due_at AS was_due_at, was.planned_at, was.updated_at, was.is_brought_forward,
        was.lent_through AS was_lent_through, facts.*, tries.early_tries, h.stream_id, h.tenant IS NULL AS is_shared, r.attempts < h.max_attempts AS has_attempts_left,
        CASE WHEN (h.has_default_schedule OR r.status = 429) AND tries.early_tries < v_most_early_tries THEN facts.asked_at END AS early_from,
        -- by then, the schedule's own gaps are about as long
        tries.early_tries < v_most_steps AND facts.first_failed_at > now() - interval '36 hours' AND CASE
          -- a try by hand that is refused is repeated, whatever the schedule (W22)
          WHEN r.status = 429 THEN h.has_default_schedule OR h.takes_refused OR r."isSpared" OR facts.is_early AND was.early_tries IS NULL
          -- If another event has succeeded since its first flush, it may be crashing the customer's code.
          WHEN r.status IN (502, 503) OR r.status BETWEEN 520 AND 529 THEN h.has_default_schedule
            AND (facts.is_unreached OR h.takes_refused OR coalesce(was.attempts, 0) = 0
              OR h.failing_since < facts.first_failed_at + interval '1 second')
          END AS is_on_ladder,
        -- Such a step is only taken for an event that waits behind it.
        CASE WHEN r."isTimeStopped" THEN true WHEN h.takes_refused OR r."isSpared" THEN false
          -- just after a success, it may fail alone too
          WHEN coalesce(was.attempts, 0) = 0 THEN r.status <> 429 AND NOT facts.is_unreached AND now() - interval '5 seconds' < (
            SELECT s.at FROM "millrace"."successes" s WHERE s.webhook_id = r.id ORDER BY s.id DESC LIMIT 1)
          -- a webhook's only waiting event isn't worth waking a database, or starting a drain, 28 times
          WHEN facts.first_failed_at < now() - interval '45 seconds' THEN (
            SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d.state <> 'dead' ORDER BY d.unit OFFSET 1 LIMIT 1) IS NULL
            AND (r.unit = '' AND EXISTS (SELECT FROM "millrace"."first_event"(h.stream_id, h.tenant, r."offset"))) IS NOT TRUE
          END AS needs_lender
      FROM json_to_recordset(coalesce(p_rows, '[]')) AS r (
        id text, "offset" bigint, unit text, state text, attempts integer, delay bigint,
        status integer, error text, answer text, refers boolean, "formatError" text, tenant text,
        "isEarly" boolean, "earlyInMs" integer, "isUnreached" boolean, "isSpared" boolean, "isTimeStopped" boolean)
      -- A full join is never a nested loop, which would take quadratic time. The coalesce below keeps it a full join.
      FULL JOIN held h ON h.id = r.id
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."deliveries" d WHERE r.state = 'retrying' AND d.webhook_id = r.id AND d."offset" = r."offset" OFFSET 0
      ) was ON true
      CROSS JOIN LATERAL (
        SELECT was.attempts IS NOT NULL AND coalesce(r."isEarly", was.planned_at > now(), false) AS is_early,
          h.has_default_schedule AND r.attempts + 1 < h.max_attempts AS may_borrow,
          (r."isUnreached" AND coalesce(r.status, 0) NOT IN (502, 503)) IS TRUE AS is_unreached,
          now() + r."earlyInMs" * interval '1 millisecond' AS asked_at,
          -- a redrive begins anew
          CASE WHEN was.attempts > 0 THEN coalesce(was.first_failed_at, was.created_at) ELSE now() END AS first_failed_at
      ) facts
      CROSS JOIN LATERAL (
        SELECT CASE WHEN was.attempts > 0 THEN coalesce(was.early_tries, 0) ELSE 0 END
          + (facts.is_early AND NOT facts.is_unreached)::integer AS early_tries
      ) tries
      WHERE coalesce(r.id = h.id, false)
  ), spared AS (
    -- an endpoint that was failing before gets its whole time again, because it had no chance meanwhile
    UPDATE "millrace"."webhooks" w SET disable_after = NULL
      WHERE w.id = ANY (ARRAY(SELECT r.id FROM changed r WHERE r."formatError" IS NOT NULL)) AND w.disable_after IS NOT NULL
  ), written AS (
    INSERT INTO "millrace"."deliveries" AS d (
        webhook_id, "offset", unit, state, attempts, due_at, last_status, last_error, last_answer, answer_attempt_id,
        format_error, format_failing_since, updated_at, early_from, lent_through, is_brought_forward,
        planned_at, first_failed_at, early_tries, lent_from, is_given_up, first_status)
      SELECT r.id, r."offset", r.unit, r.state,
          CASE WHEN r."isSpared" AND ladder.step_at IS NULL THEN r.attempts + 1 WHEN r.is_early THEN r.was_attempts ELSE r.attempts END,
          least(next.attempt_at, next.try_at), r.status, r.error, CASE WHEN a.id IS NULL THEN r.answer END, a.id,
          r."formatError", CASE WHEN r."formatError" IS NOT NULL THEN clock_timestamp() END,
          CASE WHEN r.is_early THEN r.updated_at ELSE clock_timestamp() END, r.early_from,
          -- The request began after it was due, so an event that has come since then still has its first try to lend.
          CASE WHEN r.may_borrow AND r.early_from IS NOT NULL
              AND (r.is_unreached OR CASE WHEN r."isTimeStopped" THEN r.status IN (502, 503)
                ELSE r.is_on_ladder AND (r.needs_lender OR r.status <> 429) END)
            THEN least(coalesce(r.was_due_at, now() - interval '1 second'), now()) END,
          CASE WHEN r.is_early THEN r.is_brought_forward END,
          CASE WHEN next.try_at < next.attempt_at THEN next.attempt_at END, r.first_failed_at, r.early_tries,
          -- After a gap without a new event, the next one need not wait for the step: see lend_try.
          CASE WHEN r.status <> 429 AND NOT r.is_unreached AND ladder.step_at IS NOT NULL
            THEN CASE WHEN r.was_lent_through IS NULL OR r.needs_lender THEN ladder.step_at ELSE r.early_from END END,
          CASE WHEN r.state = 'dead' THEN r.has_attempts_left END,
          r.status
        FROM changed r
        -- Without jitter, events that were refused together would return together. After two minutes they are spread out.
        CROSS JOIN LATERAL (
          SELECT CASE WHEN r.is_on_ladder AND r.early_from IS NOT NULL THEN greatest(r.early_from, now() + (now() - r.first_failed_at)
            * (0.5 - (hashint8(r."offset" * 64 + r.early_tries) & 255) / 255.0
              * CASE WHEN r.first_failed_at > now() - interval '2 minutes' THEN 0.25 ELSE 0.05 END)::double precision) END AS step_at
          OFFSET 0
        ) ladder
        CROSS JOIN LATERAL (
          SELECT CASE WHEN r."isSpared" THEN coalesce(ladder.step_at, r.asked_at)
              -- without planned_at, somebody has asked for a retry meanwhile
              WHEN r.is_early THEN greatest(coalesce(r.planned_at, r.was_due_at), r.asked_at)
              WHEN r.state = 'retrying' THEN clock_timestamp() + r.delay * interval '1 millisecond' END AS attempt_at,
            CASE WHEN r.needs_lender IS NOT TRUE THEN ladder.step_at END AS try_at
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
        first_failed_at = excluded.first_failed_at, early_tries = excluded.early_tries, lent_from = excluded.lent_from,
        first_status = CASE WHEN d.attempts > 0 THEN d.first_status ELSE excluded.first_status END,
        is_given_up = excluded.is_given_up, has_one_try = CASE WHEN excluded.state <> 'dead' THEN d.has_one_try END
        WHERE d.state <> 'dead' AND d.unit IS NOT DISTINCT FROM excluded.unit
  ), shared AS (
    SELECT array_agg(r.stream_id) AS streams, array_agg(r."offset") AS offsets, array_agg(r.tenant) AS tenants
      FROM changed r WHERE r.is_shared
  )
  -- No events for webhooks on the operational stream itself: each would be one more delivery that may fail.
  SELECT array_agg(r.id ORDER BY r.id, r."offset"),
      array_agg(json_build_object('webhookId', r.id, 'stream', s.name, 'offset', r."offset", 'type', e.type,
        'key', e.key, 'attempts', r.attempts, 'status', r.status, 'error', r.error)::text ORDER BY r.id, r."offset"),
      ARRAY(SELECT g.id FROM changed g WHERE g.state = 'gone'), ARRAY(SELECT g."offset" FROM changed g WHERE g.state = 'gone'),
      EXISTS (SELECT FROM changed g WHERE g."isTimeStopped"),
      (SELECT a.streams FROM shared a), (SELECT a.offsets FROM shared a), (SELECT a.tenants FROM shared a)
    INTO o_keys, o_data, v_gone_ids, v_gone_offsets, v_is_time_stopped, v_shared_streams, v_shared_offsets, v_shared_tenants
    FROM changed r
    JOIN LATERAL (SELECT s.name FROM "millrace"."streams" s WHERE s.id = r.stream_id OFFSET 0) s ON s.name <> 'millrace.webhooks'
    LEFT JOIN LATERAL (
      SELECT e.type, e.key FROM "millrace"."events" e WHERE e.stream_id = r.stream_id AND e."offset" = r."offset" OFFSET 0) e ON true
    WHERE r.state = 'dead' AND 'dead' IS DISTINCT FROM (
      SELECT d.state FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset");
  IF v_shared_offsets IS NOT NULL THEN
    PERFORM "millrace"."note_failed_events"(v_shared_streams, v_shared_offsets, v_shared_tenants);
  END IF;
  -- One by one, because a join reads the whole table if the statistics say that it is empty. The setting ends with this call.
  SET LOCAL enable_sort = off;
  FOR v_step IN SELECT * FROM unnest(v_gone_ids, v_gone_offsets) AS g (id, "offset") LOOP
    DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = v_step.id AND d."offset" = v_step."offset"
      RETURNING d.last_status INTO v_status;
    IF (v_status IN (429, 502, 503) OR v_status BETWEEN 520 AND 529) AND v_step.id <> ALL (v_taking_ids) THEN
      v_taking_ids := v_taking_ids || v_step.id;
    END IF;
  END LOOP;
  PERFORM "millrace"."note_taken_refusal"(u.id, v_most_steps) FROM unnest(v_taking_ids) AS u (id) WHERE NOT v_is_time_stopped;
  -- If the first delivery left in a unit isn't blocked, the unit has a head already.
  FOR v_step IN
    SELECT p.id, head."offset" FROM json_to_recordset(p_promote) AS p (id text, unit text)
      CROSS JOIN LATERAL (
        SELECT d."offset", d.state FROM "millrace"."deliveries" d
          WHERE d.webhook_id = p.id AND d.unit BETWEEN p.unit AND p.unit AND d.state <> 'dead'
          ORDER BY d.unit, d."offset" LIMIT 1) head
      WHERE p.id = ANY (p_ids) AND head.state = 'blocked'
  LOOP
    -- It is a first attempt, so the next worker has to load it before the retries that are due.
    UPDATE "millrace"."deliveries" d SET state = 'retrying', updated_at = clock_timestamp(), due_at = least(clock_timestamp(), (
        SELECT r.due_at - interval '1 microsecond' FROM "millrace"."deliveries" r
          WHERE r.webhook_id = v_step.id AND r.state = 'retrying' ORDER BY r.due_at LIMIT 1))
      WHERE d.webhook_id = v_step.id AND d."offset" = v_step."offset";
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/lend_try.sql
-- Makes a retry due at the next time at which a waiting event would have been tried without order (W18), unless it is due
-- before. That event has waited since p_since, and its tries up to p_lent_through are used. A retry that is on the ladder has tries of its
-- own, so it only takes a new event's first try, and then none until its next request.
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
  UPDATE "millrace"."deliveries" d
    SET planned_at = coalesce(d.planned_at, d.due_at), due_at = least(d.due_at, greatest(v_at, d.early_from, d.lent_from)),
      lent_through = CASE WHEN d.lent_from IS NULL OR d.planned_at IS NULL THEN d.lent_through END
    WHERE d.webhook_id = p_id AND d."offset" = p_offset AND CASE WHEN d.lent_from IS NOT NULL AND d.planned_at IS NOT NULL
      THEN p_since > p_lent_through ELSE d.due_at > greatest(v_at, d.early_from, d.lent_from) END;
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
          ELSE v_now + coalesce(v_step.ends_in_ms, 60000) * interval '1 millisecond' END,
        slowed_since = coalesce(CASE WHEN greatest(w.slowdown_ends_at, w.slowed_until) > v_now - interval '1 minute' THEN w.slowed_since END, v_now)
      WHERE w.id = v_step.id;
  END LOOP;

  SELECT array_agg(a.id) FILTER (WHERE a.has_failed), array_agg(a.id) FILTER (WHERE a.is_crowded) INTO v_with_failures, v_crowded FROM (
    SELECT a.id, bool_or(a.outcome = 'retry') AS has_failed, bool_or(a.outcome = 'delivered') AND count(*) FILTER (WHERE a.attempt > 1) > 3 AS is_crowded
      FROM json_to_recordset(p_log) AS a (id text, attempt integer, outcome text) GROUP BY a.id) a;
  FOR v_step IN
    SELECT l.id, l.flags, w.* FROM unnest(p_ids, p_flags) AS l (id, flags)
      CROSS JOIN LATERAL (
        SELECT w.failing_since, w.took_refused_at, CASE WHEN w.schedule_ms IS NULL THEN w.max_attempts END AS default_attempts
          FROM "millrace"."webhooks" w WHERE w.id = l.id OFFSET 0) w
      WHERE l.flags & (v_saturated | v_succeeded | v_recovered) <> 0 AND l.id = ANY (p_held_ids)
  LOOP
    -- The endpoint works, and takes no event that it has refused, so a 502 or 503 may be the event's own fault: its ladder ends.
    -- A try before `lent_from` is no step of the ladder.
    IF v_step.flags & (v_succeeded | v_failed) = v_succeeded AND (v_step.id = ANY (v_with_failures) OR v_step.failing_since IS NOT NULL)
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
    IF v_step.flags & v_recovered <> 0 OR v_step.id = ANY (v_crowded) THEN
      -- the limit keeps a flush short during a redrive
      UPDATE "millrace"."deliveries" d
        SET planned_at = coalesce(d.planned_at, d.due_at), due_at = greatest(d.early_from, v_now), is_brought_forward = true
        WHERE d.ctid = ANY (ARRAY(
          SELECT r.row FROM (
            SELECT r.ctid AS row, r.due_at, r.planned_at, r.early_from, r.is_brought_forward, r.early_tries, r.attempts FROM "millrace"."deliveries" r
              WHERE r.webhook_id = v_step.id AND r.state = 'retrying' AND r.due_at > v_now AND r.due_at < v_postponed
              ORDER BY r.due_at LIMIT 5000) r
            WHERE r.early_from < r.due_at AND r.attempts + 1 < v_step.default_attempts
              AND (r.is_brought_forward IS NULL AND v_step.flags & v_recovered <> 0
                OR v_step.id = ANY (v_crowded) AND r.planned_at IS NULL AND r.early_from > v_lately AND r.early_tries < v_most_in_crowds)));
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
-- From drizzle/functions/webhooks/recover_delivery.sql
-- Puts one delivery of a locked webhook into the unit p_unit, at the place of its offset (W22). If it is the first there, or has no unit,
-- it is due now, and the unit's former head waits behind it. Both keep the time of their next attempt in `planned_at`, so a request
-- before that time is an early try.
--
-- The count of early tries begins anew. Otherwise, tries by hand would use up those that bring the event when the endpoint is back.
--
-- A dead letter that was given up gets one try. Earlier releases didn't store that fact, but such a dead letter has attempts left.
--
-- It relies on its callers' planner settings.
CREATE OR REPLACE FUNCTION "millrace"."recover_delivery"(p_id text, p_offset bigint, p_unit text, p_attempts integer)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_now CONSTANT timestamptz := clock_timestamp();
  v_first_other CONSTANT bigint := (
    SELECT d."offset" FROM "millrace"."deliveries" d
      WHERE d.webhook_id = p_id AND d.unit BETWEEN p_unit AND p_unit AND d.state <> 'dead' AND d."offset" <> p_offset
      ORDER BY d.unit, d."offset" LIMIT 1);
  v_is_head CONSTANT boolean := (v_first_other < p_offset) IS NOT TRUE;
BEGIN
  UPDATE "millrace"."deliveries" d
    SET unit = p_unit, attempts = p_attempts, state = CASE WHEN v_is_head THEN 'retrying' ELSE 'blocked' END,
      due_at = CASE WHEN v_is_head THEN least(d.due_at, v_now) END,
      planned_at = CASE WHEN d.state <> 'dead' THEN coalesce(d.planned_at, d.due_at) END, is_given_up = NULL,
      has_one_try = CASE WHEN d.state <> 'dead' THEN d.has_one_try
        ELSE coalesce(d.is_given_up, d.attempts < (SELECT w.max_attempts FROM "millrace"."webhooks" w WHERE w.id = p_id)) END,
      updated_at = CASE WHEN d.state = 'dead' THEN v_now ELSE d.updated_at END, early_tries = NULL, is_brought_forward = NULL
    WHERE d.webhook_id = p_id AND d."offset" = p_offset;
  IF v_first_other > p_offset THEN
    -- `|| ''` keeps Postgres from searching an index of all the webhook's retries
    UPDATE "millrace"."deliveries" d
      SET state = 'blocked', due_at = NULL, planned_at = coalesce(d.planned_at, d.due_at), early_tries = NULL, is_brought_forward = NULL
      WHERE d.webhook_id = p_id AND d."offset" = v_first_other AND d.state || '' = 'retrying';
  END IF;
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
  -- the held webhooks with deliveries or attempts to write, so that one failure costs the others no look-up
  v_written text[];
  v_dead record;
  v_now record;
  v_failing record;
  v_types text[];
  v_told integer;
  -- the failing webhooks of which an event has had its last attempt
  v_exhausted text[];
  v_trimmed json;
  -- the attempts that can raise an alert or disable their webhook
  v_counted json;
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
  SELECT '{}'::text[] AS o_keys, '{}'::text[] AS o_data INTO v_dead;
  IF coalesce(p_rows, p_promote, p_log) IS NOT NULL THEN
    SELECT * INTO p_flags, p_disable, p_log, v_counted FROM "millrace"."end_single_tries"(v_held.o_ids, p_ids, p_rows, p_flags, p_disable, p_log);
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
      p_flags := ARRAY(
        SELECT l.flags | CASE WHEN l.id IN (SELECT unnest(v_exhausted)) THEN 128 ELSE 0 END
          FROM unnest(p_ids, p_flags) WITH ORDINALITY AS l (id, flags, place) ORDER BY l.place);
    END IF;
    v_written := ARRAY(SELECT unnest(v_held.o_ids)
      INTERSECT SELECT r.id FROM unnest(ARRAY[p_rows, p_promote, p_log]) AS j (list), json_to_recordset(j.list) AS r (id text));
    v_dead := "millrace"."write_deliveries"(v_written, p_rows, "millrace"."units_to_promote"(p_ids, p_flags, p_versions, p_rows, p_promote), p_log);
  END IF;
  IF v_held.o_not_healthy IS NOT NULL OR p_rows IS NOT NULL THEN
    PERFORM "millrace"."plan_tries"(v_written || v_held.o_not_healthy, p_ids, p_flags, p_rows, p_log);
    PERFORM "millrace"."follow_recoveries"(v_written, p_ids, p_flags, p_versions, p_rows) WHERE p_rows IS NOT NULL;
  END IF;
  IF p_success_counts IS NOT NULL THEN
    PERFORM "millrace"."log_successes"(p_ids, p_success_counts, p_successes, coalesce(v_held.o_busy || v_held.o_lost, '{}'));
  END IF;
  v_now := "millrace"."write_webhooks"(
    v_held.o_ids, v_held.o_not_healthy, v_held.o_states, v_held.o_failing_since, v_held.o_disable_after,
    p_ids, p_offsets, p_flags, p_versions, p_disable, p_settled, p_lease_ms);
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
-- From drizzle/functions/webhooks/recover_webhook.sql
-- One step of `webhooks.recover` (W22): queues the next p_limit of a webhook's stored deliveries, oldest first. The last step turns a
-- disabled webhook on. Returns no row if there is no such webhook.
--
-- Between steps, the webhook pauses, or a key's newer events would pass the dead letters of a later step. If no step follows, the
-- pause ends by itself, and the next call begins anew. For five seconds after the last of several steps, a call queues nothing: it
-- comes from a second caller, who was told that there is more, and would count every event again.
--
-- The lease stays, so that its worker can save what it has sent. That worker notices the version, which grows by p_version_step.
CREATE OR REPLACE FUNCTION "millrace"."recover_webhook"(p_id text, p_limit integer, p_version_step integer)
RETURNS TABLE (o_resent integer, o_has_more boolean, o_turned_on boolean, o_stream_id integer, o_tenant text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- import_tenant postpones deliveries beyond this, while another database may still send them
  v_postponed CONSTANT timestamptz := clock_timestamp() + interval '1200 hours';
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
  o_resent := 0;
  FOR v_row IN
    SELECT d.*, e.key, e."offset" IS NOT NULL AS is_stored FROM (
        SELECT d."offset", d.state, d.unit, d.attempts, greatest(d.planned_at, d.due_at) AS attempt_at FROM "millrace"."deliveries" d
          WHERE d.webhook_id = p_id AND d."offset" > v_through ORDER BY d."offset" LIMIT p_limit) d
      LEFT JOIN LATERAL (
        SELECT e."offset", e.key FROM "millrace"."events" e WHERE e.stream_id = v_webhook.stream_id AND e."offset" = d."offset" OFFSET 0) e ON true
  LOOP
    v_through := v_row."offset";
    -- An event that was given up before its turn would pass the earlier ones of its key, which are still in the stream.
    CONTINUE WHEN v_row.state = 'dead' AND (NOT v_row.is_stored
      OR (v_row."offset" > v_webhook."offset" AND v_row.attempts = 0 AND v_row.unit IS NULL));
    CONTINUE WHEN v_row.attempt_at > v_postponed;
    o_resent := o_resent + v_row.is_stored::integer;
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
          CASE WHEN o_resent > 0 OR w.slowed_until = w.recovering_until THEN v_pause_until END),
        due_at = (SELECT d.due_at FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d.state = 'retrying' ORDER BY d.due_at LIMIT 1)
      WHERE w.id = p_id;
  END IF;
  o_turned_on := v_webhook.is_disabled AND NOT o_has_more;
  IF o_turned_on THEN
    UPDATE "millrace"."webhooks" w SET state = 'active', state_reason = NULL, disable_after = NULL, updated_at = clock_timestamp()
      WHERE w.id = p_id;
  END IF;
  PERFORM "millrace"."wake_webhook"(p_id), "millrace"."wake_stream"(v_webhook.stream_id);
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
  UPDATE "millrace"."webhooks" w SET due_at = NULL WHERE w.id = p_id;
  RETURN 0;
END
$$;
