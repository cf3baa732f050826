-- Compatible with processes that know 0000_baseline.
ALTER TABLE "millrace"."webhooks" ADD COLUMN "recovery_version" bigint;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "recovered_through" bigint;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "recovering_until" timestamp with time zone;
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
      -- New events soon outgrow a rate. Retries may wait a minute for their `Retry-After`, and still need it then.
      CROSS JOIN LATERAL (
        SELECT CASE WHEN w.slowed_until > now() - interval '2 minutes' THEN w.slowed_rate END AS rate,
          w.is_slowed_for_backlog IS TRUE OR w.slowed_until < now() - interval '30 seconds' AS is_for_backlog,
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
          seen_through,newest_seen_at,is_reported,audit_offsets,recovery_version,recovered_through,recovering_until,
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
        -- a refused try by hand is repeated whatever the schedule (W22)
        CASE WHEN (h.has_default_schedule AND r.attempts + 1 < h.max_attempts OR facts.is_early AND r."triesEarly") AND tries.early_tries < v_most_early_tries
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
-- From drizzle/functions/webhooks/units_to_promote.sql
-- Returns p_promote for write_deliveries, with all units in p_rows whose webhook was changed after the claim: their head may have
-- been given up (W14), and the worker doesn't know that yet. The arguments are those of flush_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."units_to_promote"(p_ids text[], p_flags integer[], p_versions bigint[], p_rows json, p_promote json)
RETURNS json
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_changed CONSTANT text[] := ARRAY(
    SELECT l.id FROM unnest(p_ids, p_flags, p_versions) AS l (id, flags, version)
      WHERE l.flags & 32 <> 0 AND l.version <> (SELECT w.lease_version FROM "millrace"."webhooks" w WHERE w.id = l.id));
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
-- From drizzle/functions/webhooks/recover_delivery.sql
-- Puts one delivery of a locked webhook into the unit p_unit, at the place of its offset (W22). If it is the first there, or has no unit,
-- it is due now, and the unit's former head waits behind it. Both keep the time of their next attempt in `planned_at`, so a request
-- before that time is an early try.
--
-- The count of early tries begins anew. Otherwise, tries by hand would use up those that bring the event when the endpoint is back.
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
      planned_at = CASE WHEN d.state <> 'dead' THEN coalesce(d.planned_at, d.due_at) END,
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
-- From drizzle/functions/webhooks/follow_recoveries.sql
-- The step of flush_outcomes for webhooks on which recover_webhook was called (W22). p_held_ids are locked, and their deliveries are
-- written. The other arguments are those of flush_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."follow_recoveries"(p_held_ids text[], p_ids text[], p_flags integer[], p_versions bigint[], p_rows json)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_saturated CONSTANT integer := 4;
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
        + CASE WHEN w.ordering = 'key' AND p_flags[v_webhook.place] & v_saturated <> 0 THEN v_harmless_step ELSE 0 END
      WHERE w.id = v_webhook.id;
  END LOOP;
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
-- From drizzle/functions/webhooks/recover_webhook.sql
-- One step of `webhooks.recover` (W22): queues the next p_limit of a webhook's stored deliveries, oldest first. The last step turns a
-- disabled webhook on. Returns no row if there is no such webhook.
--
-- Between steps, the webhook pauses, or a key's newer events would pass the dead letters of a later step. If no step follows, the
-- pause ends by itself, and the next call begins anew.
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
      -- while nothing was sent, the earlier steps still hold
      CASE WHEN w.recovering_until > CASE w.state WHEN 'active' THEN clock_timestamp() ELSE w.updated_at END THEN w.recovered_through END AS through
    INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id FOR UPDATE;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  v_through := coalesce(v_webhook.through, -1);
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
        recovered_through = v_through, recovering_until = v_pause_until,
        slowed_until = greatest(nullif(w.slowed_until, w.recovering_until),
          CASE WHEN o_resent > 0 OR w.slowed_until = w.recovering_until THEN v_pause_until END),
        -- our pause must not bring back the rate of one that the endpoint asked for long ago
        slowed_rate = CASE WHEN w.slowed_until > now() - interval '2 minutes' THEN w.slowed_rate END,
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
  UPDATE "millrace"."deliveries" d
    SET due_at = d.due_at - CASE WHEN d.due_at > now() + interval '1200 hours' THEN interval '2400 hours' ELSE interval '0' END,
      -- a try by hand may have made the postponed time its plan
      planned_at = d.planned_at - CASE WHEN d.planned_at > now() + interval '1200 hours' THEN interval '2400 hours' ELSE interval '0' END
    FROM "millrace"."shared_trouble"(p_tenant) t
    WHERE d.webhook_id = t.delivery ->> 'webhook_id' AND d."offset" = t."offset"
      AND greatest(d.due_at, d.planned_at) > clock_timestamp() + interval '50 days';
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
