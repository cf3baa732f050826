-- Writes deliveries in trouble, removes those that no longer are, and adds to the attempt log, for webhooks locked
-- by hold_webhooks. p_rows has the new state of deliveries. p_promote names units whose head is gone: the next
-- blocked delivery of each becomes the head and is due at once. Returns the operational events for deliveries that
-- have just become dead. One plan serves all sizes, because planning costs more than writing a few rows.
--
-- The worker may not know yet that a delivery was given up (W14). So it changes no dead letter, nor one that is being sent again,
-- which has lost its unit.
--
-- A row with `refers` points to its answer in the log instead of repeating it.
--
-- A row with `formatError` waits at least as long as its format has failed already, up to 15 minutes, so the delay doubles
-- whichever process tries next.
--
-- An early try that has failed leaves the attempts and the planned time as they were (W18). A row says so with `isEarly`. Those
-- without a request don't say, and are early if the planned time hasn't come. `earlyInMs` is the time until the next try may be
-- early, and `isUnreached` says that the request can't have reached the customer's code.
--
-- After a 429, 502, 503 or 52x, the next try is a step of the ladder: within half the time for which the event has been failing.
-- With `isSpared`, the last attempt itself becomes that step, until the ladder ends.
CREATE OR REPLACE FUNCTION "millrace"."write_troubled_deliveries"(
  p_ids text[],
  p_rows json,
  p_promote json,
  p_log json,
  p_worker text,
  OUT o_keys text[],
  OUT o_data text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, short_waits) SET enable_sort = on AS $$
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
      SELECT a.id, a."offset", a.attempt, clock_timestamp(), a."durationMs", a.outcome, a.status, a.error, a.answer, a.early, p_worker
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
            SELECT s.at FROM "millrace"."delivery_receipts" s
              WHERE s.webhook_id = r.id AND s.count > 0 AND (s.attempt IS NULL OR s.at < now() - interval '5 seconds') ORDER BY s.at DESC LIMIT 1)
          -- a webhook's only waiting event isn't worth waking a database, or starting a drain, 28 times
          WHEN facts.first_failed_at < now() - interval '45 seconds' THEN (
            SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d.state <> 'dead' ORDER BY d.unit OFFSET 1 LIMIT 1) IS NULL
            AND (r.unit = '' AND EXISTS (SELECT FROM "millrace"."first_event"(h.stream_id, h.tenant, r."offset"))) IS NOT TRUE
          END AS needs_lender
      FROM json_to_recordset(coalesce(p_rows, '[]')) AS r (
        id text, "offset" bigint, unit text, state text, attempts integer, delay bigint,
        status integer, error text, answer text, refers boolean, "formatError" text, tenant text,
        "isEarly" boolean, "earlyInMs" integer, "isUnreached" boolean, "isSpared" boolean, "isTimeStopped" boolean, "isRefused" boolean)
      -- A full join is never a nested loop, which would take quadratic time. The coalesce below keeps it a full join.
      FULL JOIN held h ON h.id = r.id
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."deliveries" d WHERE r.state = 'retrying' AND d.webhook_id = r.id AND d."offset" = r."offset" OFFSET 0
      ) was ON true
      CROSS JOIN LATERAL (
        SELECT was.attempts IS NOT NULL AND coalesce(r."isEarly", was.planned_at > now(), false) AS is_early,
          h.has_default_schedule AND r.attempts + 1 < h.max_attempts AS may_borrow,
          r."isUnreached" IS TRUE AS is_unreached,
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
          -- describe_webhooks counts refusals by this status, and a 503 without Retry-After isn't one (W19)
          CASE WHEN r."isRefused" THEN r.status END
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
        -- a dead letter keeps this time, or describe_webhooks would count its last retry as a refused first attempt (W19)
        first_failed_at = coalesce(CASE WHEN d.attempts > 0 THEN d.first_failed_at END, excluded.first_failed_at),
        early_tries = excluded.early_tries, lent_from = excluded.lent_from,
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
