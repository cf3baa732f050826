-- Compatible with processes that know 0080_log_answers.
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
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = on AS $$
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
        facts.*, tries.early_tries, h.stream_id, h.tenant IS NULL AS is_shared,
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
      -- A full join is never a nested loop, which would take quadratic time. The coalesce below keeps it a full join.
      FULL JOIN held h ON h.id = r.id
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
      WHERE coalesce(r.id = h.id, false)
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
    SELECT array_agg(r.stream_id) AS streams, array_agg(r."offset") AS offsets, array_agg(r.tenant) AS tenants
      FROM changed r WHERE r.is_shared
  )
  -- No events for webhooks on the operational stream itself: each would be one more delivery that may fail.
  SELECT array_agg(r.id ORDER BY r.id, r."offset"),
      array_agg(json_build_object('webhookId', r.id, 'stream', s.name, 'offset', r."offset", 'type', e.type,
        'key', e.key, 'attempts', r.attempts, 'status', r.status, 'error', r.error)::text ORDER BY r.id, r."offset"),
      ARRAY(SELECT g.id FROM changed g WHERE g.state = 'gone'), ARRAY(SELECT g."offset" FROM changed g WHERE g.state = 'gone'),
      (SELECT a.streams FROM shared a), (SELECT a.offsets FROM shared a), (SELECT a.tenants FROM shared a)
    INTO o_keys, o_data, v_gone_ids, v_gone_offsets, v_shared_streams, v_shared_offsets, v_shared_tenants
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
