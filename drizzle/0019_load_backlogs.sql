-- Compatible with processes that know 0000_baseline.
-- From drizzle/functions/write_deliveries.sql
-- Writes deliveries in trouble, removes those that no longer are, and adds to the attempt log, for webhooks locked
-- by hold_webhooks. p_rows has the new state of deliveries. p_promote names units whose head is gone: the next
-- blocked delivery of each becomes the head and is due at once. Returns the operational events for deliveries that
-- have just become dead. It is planned for every call, because the sizes vary.
--
-- A row with `refers` points to its answer in the log instead of repeating it. Versions that only read last_answer
-- don't set that.
CREATE OR REPLACE FUNCTION "millrace"."write_deliveries"(
  p_ids text[],
  p_rows json,
  p_promote json,
  p_log json,
  OUT o_keys text[],
  OUT o_data text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_sort = on SET plan_cache_mode = force_custom_plan SET jit = off AS $$
DECLARE
  v_gone_ids text[];
  v_gone_offsets bigint[];
  v_step record;
BEGIN
  WITH logged AS (
    INSERT INTO "millrace"."attempts" (webhook_id, "offset", attempt, at, duration_ms, outcome, status, error, answer)
      SELECT a.id, a."offset", a.attempt, clock_timestamp(), a."durationMs", a.outcome, a.status, a.error, a.answer
        FROM json_to_recordset(coalesce(p_log, '[]')) AS a (
          id text, "offset" bigint, attempt integer, "durationMs" integer, outcome text,
          status integer, error text, answer text)
        JOIN unnest(p_ids) AS h (id) ON h.id = a.id
      RETURNING id, webhook_id, "offset", answer
  ), answered AS MATERIALIZED (
    SELECT DISTINCT ON (l.webhook_id, l."offset") l.* FROM logged l WHERE l.answer <> ''
      ORDER BY l.webhook_id, l."offset", l.id DESC
  ), held AS MATERIALIZED (
    SELECT w.id, w.stream_id FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids)
  ), changed AS MATERIALIZED (
    SELECT r.* FROM json_to_recordset(coalesce(p_rows, '[]')) AS r (
      id text, "offset" bigint, unit text, state text, attempts integer, delay bigint,
      status integer, error text, answer text, refers boolean)
      JOIN held h ON h.id = r.id
  ), written AS (
    INSERT INTO "millrace"."deliveries" AS d (
        webhook_id, "offset", unit, state, attempts, due_at, last_status, last_error, last_answer, answer_attempt_id)
      SELECT r.id, r."offset", r.unit, r.state, r.attempts,
          CASE WHEN r.state = 'retrying' THEN clock_timestamp() + r.delay * interval '1 millisecond' END,
          r.status, r.error, CASE WHEN a.id IS NULL THEN r.answer END, a.id
        FROM changed r
        -- a full join is never a nested loop, which would take quadratic time here
        FULL JOIN answered a ON a.webhook_id = r.id AND a."offset" = r."offset" AND r.refers AND a.answer = r.answer
        WHERE coalesce(r.state, 'gone') <> 'gone'
      ON CONFLICT (webhook_id, "offset") DO UPDATE SET
        state = excluded.state, attempts = excluded.attempts, due_at = excluded.due_at,
        last_status = excluded.last_status, last_error = excluded.last_error,
        last_answer = excluded.last_answer, answer_attempt_id = excluded.answer_attempt_id,
        updated_at = clock_timestamp()
  )
  -- No events for webhooks on the operational stream itself: each would be one more delivery that may fail.
  SELECT array_agg(r.id ORDER BY r.id, r."offset"),
      array_agg(json_build_object('webhookId', r.id, 'stream', s.name, 'offset', r."offset", 'type', e.type,
        'key', e.key, 'attempts', r.attempts, 'status', r.status, 'error', r.error)::text ORDER BY r.id, r."offset"),
      ARRAY(SELECT g.id FROM changed g WHERE g.state = 'gone'), ARRAY(SELECT g."offset" FROM changed g WHERE g.state = 'gone')
    INTO o_keys, o_data, v_gone_ids, v_gone_offsets
    FROM changed r JOIN held h ON h.id = r.id
    JOIN "millrace"."streams" s ON s.id = h.stream_id AND s.name <> 'millrace.webhooks'
    LEFT JOIN LATERAL (
      SELECT e.type, e.key FROM "millrace"."events" e WHERE e.stream_id = h.stream_id AND e."offset" = r."offset" OFFSET 0) e ON true
    WHERE r.state = 'dead' AND 'dead' IS DISTINCT FROM (
      SELECT d.state FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset");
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
-- From drizzle/functions/load_deliveries.sql
-- Returns stored deliveries with their events. Without p_units, these are the due retries of each webhook in p_ids, the
-- oldest first. With p_units, they are the deliveries of each of these units of one webhook, in order. Each webhook or unit
-- gets p_each at most, and none with an offset in p_skip. o_type is null if the event was trimmed.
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
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_now CONSTANT timestamptz := clock_timestamp();
  v_data json;
  v_rows integer := 0;
  v_bytes bigint := 0;
BEGIN
  FOR o_webhook_id, o_offset, o_unit, o_attempts, o_due_in_ms, o_type, o_key, o_tenant, v_data, o_headers, o_published IN
    SELECT w.id, d."offset", d.unit, d.attempts,
        CASE WHEN d.due_at > v_now THEN (extract(epoch FROM d.due_at - v_now) * 1000)::bigint ELSE 0 END,
        e.type, e.key, e.tenant, e.data, e.headers::text, encode(timestamptz_send(e.published_at), 'hex')
      FROM unnest(p_ids) AS i (id)
      CROSS JOIN LATERAL (SELECT w.id, w.stream_id FROM "millrace"."webhooks" w WHERE w.id = i.id OFFSET 0) w
      CROSS JOIN LATERAL (
        (SELECT d."offset", d.unit, d.attempts, d.due_at FROM "millrace"."deliveries" d
          WHERE p_units IS NULL AND d.webhook_id = w.id AND d.state = 'retrying' AND d.due_at <= v_now
            AND d."offset" NOT IN (SELECT unnest(p_skip))
          ORDER BY d.due_at LIMIT p_each)
        UNION ALL
        SELECT d.* FROM unnest(p_units) AS u (unit) CROSS JOIN LATERAL (
          SELECT d."offset", d.unit, d.attempts, d.due_at FROM "millrace"."deliveries" d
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
--> statement-breakpoint
-- From drizzle/functions/redrive_dead_letters.sql
-- Sends dead letters of a queue again, the oldest first, with the same ids and a new set of attempts: those in
-- p_ids, or all if it is null. A generic plan would compare every dead letter with every id.
CREATE OR REPLACE FUNCTION "millrace"."redrive_dead_letters"(p_queue text, p_ids bigint[], p_limit integer) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  v_queue_id integer;
  v_is_job boolean;
  v_ids bigint[];
BEGIN
  SELECT q.id, q.is_job INTO v_queue_id, v_is_job FROM "millrace"."queues" q WHERE q.name = p_queue;
  WITH chosen AS (
    SELECT d.id FROM "millrace"."dead_letters" d
      WHERE d.queue_id = v_queue_id AND (p_ids IS NULL OR d.id = ANY (p_ids))
      ORDER BY d.id
      LIMIT p_limit
      FOR UPDATE SKIP LOCKED
  ), gone AS (
    DELETE FROM "millrace"."dead_letters" d WHERE d.id = ANY (ARRAY(SELECT c.id FROM chosen c)) RETURNING d.*
  ), sent AS (
    INSERT INTO "millrace"."messages" (id, queue_id, state, priority, attempts, max_attempts, lease_ms,
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, last_error, stamp)
      SELECT g.id, g.queue_id, 'ready', g.priority, 0, g.max_attempts, g.lease_ms,
          g.backoff_base_ms, g.backoff_max_ms, g.backoff_factor, g.sent_at, g.type, g.key, g.data, g.headers, g.reason,
          pg_sequence_last_value('"millrace"."messages_id_seq"')
        FROM gone g
      RETURNING id
  )
  SELECT array_agg(s.id ORDER BY s.id) INTO v_ids FROM sent s;
  IF v_ids IS NOT NULL THEN
    -- they run even if they were replaced: see take_dedupe_keys
    DELETE FROM "millrace"."dedupe_keys" k
      WHERE k.queue_id = v_queue_id AND k.key = ANY (ARRAY(SELECT E'\n' || unnest(v_ids)));
    IF v_is_job THEN
      PERFORM "millrace"."reopen_runs"(v_ids);
    END IF;
    PERFORM "millrace"."wake_queue"(v_queue_id);
  END IF;
  RETURN coalesce(v_ids, '{}');
END
$$;
