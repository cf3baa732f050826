-- Compatible with processes that know 0000_baseline.
-- From drizzle/functions/park_run.sql
-- Ends the lease of a run until the first of the steps p_names is due, and gives its attempt back (R6). If none has a
-- time, the message is delayed without one. Returns its key, which the caller has to release.
--
-- A run that was replaced meanwhile doesn't wait, or it would keep its key from the newer one: the next claim cancels it.
CREATE OR REPLACE FUNCTION "millrace"."park_run"(p_id bigint, p_names text[]) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_due_at timestamptz;
  v_key text;
  v_is_replaced boolean;
BEGIN
  SELECT s.due_at INTO v_due_at FROM "millrace"."steps" s
    WHERE s.run_id = p_id AND s.position IS NULL AND s.name = ANY (p_names) ORDER BY s.due_at LIMIT 1;
  UPDATE "millrace"."runs" r SET parked = true WHERE r.id = p_id
    RETURNING r.dedupe_key IS NOT NULL
      AND (SELECT k.key FROM "millrace"."dedupe_keys" k WHERE k.queue_id = r.queue_id AND k.key = E'\n' || p_id) IS NOT NULL
    INTO v_is_replaced;
  UPDATE "millrace"."messages" m
    SET state = CASE WHEN v_is_replaced THEN 'ready' ELSE 'delayed' END, due_at = CASE WHEN v_is_replaced IS NOT TRUE THEN v_due_at END,
      lease_token = NULL, attempts = m.attempts - 1,
      -- the code has seen all steps that have ended: see src/steps/replay-mark.ts
      headers = CASE WHEN EXISTS (SELECT FROM "millrace"."run_entries" e WHERE e.run_id = p_id AND e.kind = 'log')
        THEN (m.headers::jsonb || jsonb_build_object('millrace-reached', (SELECT l.o_position::text FROM "millrace"."last_step"(p_id) l)))::json
        ELSE m.headers END
    WHERE m.id = p_id RETURNING m.key INTO v_key;
  RETURN v_key;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/reopen_runs.sql
-- Lets runs whose dead letters were redriven continue at their failed steps (R7). A failure stays if the job's code has
-- started another step after it, because that step may have undone earlier ones.
CREATE OR REPLACE FUNCTION "millrace"."reopen_runs"(p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_run record;
  v_step record;
  v_child record;
BEGIN
  UPDATE "millrace"."runs" r SET state = NULL, ended_at = NULL, error = NULL, key = NULL, data = NULL WHERE r.id = ANY (p_ids);
  -- they are unfinished again, so they get their dedupe keys back, unless other runs have them
  INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done)
    SELECT r.queue_id, r.dedupe_key, r.id, clock_timestamp() + interval '24 hours', true
      FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND r.dedupe_key IS NOT NULL
    ON CONFLICT DO NOTHING;
  -- The row of a key outlasts the run that had it: see take_dedupe_keys. If it is locked, a sender is taking it.
  FOR v_run IN
    SELECT r.id, r.queue_id, r.dedupe_key FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND r.dedupe_key IS NOT NULL
  LOOP
    PERFORM FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_run.queue_id AND k.key = v_run.dedupe_key AND k.message_id <> v_run.id
      FOR UPDATE SKIP LOCKED;
    CONTINUE WHEN NOT FOUND;
    UPDATE "millrace"."dedupe_keys" k SET message_id = v_run.id
      WHERE k.queue_id = v_run.queue_id AND k.key = v_run.dedupe_key
        AND (k.until_done OR k.expires_at <= clock_timestamp()
          OR k.unless_failed AND (SELECT r.state FROM "millrace"."runs" r WHERE r.id = k.message_id) IN ('failed', 'cancelled'))
        AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = k.message_id) IS NULL;
  END LOOP;
  FOR v_step IN
    SELECT s.* FROM (
      SELECT s.ctid AS row, s.run_id, s.name, s.kind, s.child_id, s.state, s.position, max(s.seen) OVER (PARTITION BY s.run_id) AS seen
        FROM "millrace"."steps" s WHERE s.run_id = ANY (p_ids)) s
      WHERE s.state = 'failed' AND s.position > s.seen
  LOOP
    UPDATE "millrace"."steps" s
      SET state = CASE WHEN s.kind IN ('call', 'callMany') THEN 'waiting' ELSE 'pending' END, position = NULL, attempts = 0,
          ended_at = NULL
      WHERE s.ctid = v_step.row;
    IF v_step.kind = 'callMany' THEN
      PERFORM "millrace"."resume_fan_out"(v_step.run_id, v_step.name);
    END IF;
    CONTINUE WHEN v_step.child_id IS NULL;
    -- the called run continues too, unless somebody has already retried it
    PERFORM FROM "millrace"."dead_letters" d WHERE d.id = v_step.child_id FOR UPDATE;
    CONTINUE WHEN "millrace"."lock_run"(v_step.child_id);
    SELECT r.state, (SELECT q.name FROM "millrace"."queues" q WHERE q.id = r.queue_id) AS job INTO v_child
      FROM "millrace"."runs" r WHERE r.id = v_step.child_id;
    IF v_child.state = 'succeeded' THEN
      PERFORM "millrace"."answer_callers"(ARRAY[v_step.child_id]);
    ELSIF "millrace"."redrive_dead_letters"(v_child.job, ARRAY[v_step.child_id], 1) = '{}' THEN
      -- it was cancelled or removed, so the step starts a new one
      DELETE FROM "millrace"."steps" s WHERE s.child_id = v_step.child_id;
    END IF;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/retry_messages.sql
-- Retries messages after the given delay, or after their own backoff: between half of base * factor^(attempt - 1)
-- and all of it, at most max. A negative delay is the minimum for the backoff. After the last attempt, they become
-- dead letters instead, with the error as the reason. One that was replaced meanwhile has no delay, as in park_run.
CREATE OR REPLACE FUNCTION "millrace"."retry_messages"(
  p_queue text,
  p_ids bigint[],
  p_leases uuid[],
  p_delays_ms bigint[],
  p_errors text[],
  OUT o_waiting bigint[],
  OUT o_dead bigint[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_nestloop = off SET enable_mergejoin = off
SET enable_hashjoin = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_queue_id integer;
  v_now timestamptz := clock_timestamp();
  v_keys text[];
  v_dead_keys text[];
BEGIN
  SELECT q.id INTO v_queue_id FROM "millrace"."queues" q WHERE q.name = p_queue;
  WITH waiting AS (
    UPDATE "millrace"."messages" m
      SET state = CASE WHEN w.delay_ms > 0 THEN 'delayed' ELSE 'ready' END,
          due_at = CASE WHEN w.delay_ms > 0 THEN v_now + w.delay_ms * interval '1 ms' END,
          lease_token = NULL,
          last_error = coalesce(w.error, m.last_error)
      FROM (
        -- the random delay is computed here, once, because two columns use it; after 64 attempts, every maximum is
        -- reached
        SELECT c.id, g.position, g.error, g.lease,
            CASE WHEN (SELECT k.key FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_queue_id AND k.key = E'\n' || c.id) IS NOT NULL
              THEN 0 WHEN g.delay_ms >= 0 THEN g.delay_ms ELSE greatest(-g.delay_ms, ceil(
              least(c.backoff_max_ms, c.backoff_base_ms * power(c.backoff_factor, least(c.attempts, 64) - 1))
              * (0.5 + random() / 2)
            )::bigint) END AS delay_ms
          FROM unnest(p_ids, p_leases, p_delays_ms, p_errors) WITH ORDINALITY AS g (id, lease, delay_ms, error, position)
          JOIN "millrace"."messages" c ON c.id = g.id AND c.lease_token = g.lease
          WHERE c.id = ANY (p_ids)
          OFFSET 0
      ) w
      WHERE m.id = ANY (p_ids) AND m.id = w.id AND m.queue_id = v_queue_id AND m.lease_token = w.lease
        AND m.attempts < m.max_attempts
      RETURNING w.position, m.key, "millrace"."await_commits"(m.id, m.headers)
  )
  SELECT coalesce(array_agg(w.position), '{}'), array_agg(DISTINCT w.key) FILTER (WHERE w.key IS NOT NULL)
    INTO o_waiting, v_keys FROM waiting w;
  SELECT coalesce(b.o_positions, '{}'), b.o_keys INTO o_dead, v_dead_keys
    FROM "millrace"."bury_messages"(v_queue_id, p_ids, p_leases, p_errors) b;
  IF v_keys IS NOT NULL OR v_dead_keys IS NOT NULL THEN
    PERFORM "millrace"."release_keys"(v_queue_id, coalesce(v_keys, '{}') || coalesce(v_dead_keys, '{}'));
  END IF;
  IF o_waiting <> '{}' THEN
    PERFORM "millrace"."wake_queue"(v_queue_id);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/start_chosen.sql
-- The part of route_chosen that creates runs, like route_to_job. Some end at once: those that a later event has cancelled (J7),
-- and those whose `runOptions` has failed (J6). They are sent without their keys, so that they wait for no other run.
--
-- @param p_trigger a row of job_triggers
CREATE OR REPLACE FUNCTION "millrace"."start_chosen"(p_trigger record, p_choices jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_stream text := (SELECT s.name FROM "millrace"."streams" s WHERE s.id = p_trigger.stream_id);
  v_may_be_cancelled boolean := EXISTS (SELECT FROM "millrace"."cancellations" c WHERE c.queue_id = p_trigger.queue_id);
  v_group record;
  v_ids bigint[];
  v_lease uuid;
BEGIN
  FOR v_group IN
    SELECT r.cancelled_by, r.choice ? 'error' AS has_failed, array_agg(r.choice ORDER BY r."offset") AS choices,
        array_agg(r."offset" ORDER BY r."offset") AS offsets, array_agg(r.type ORDER BY r."offset") AS types,
        array_agg(r.headers ORDER BY r."offset") AS headers, array_agg(r.data ORDER BY r."offset") AS data
      FROM (
        -- Cancelled runs are sent first. So the duplicate of an earlier event that isn't cancelled stays with that one, where it
        -- is dropped, and can't take its dedupe key.
        SELECT o.choice, o."offset", o.type, o.data, o.headers,
            CASE WHEN o.choice ->> 'dedupeKey' IS NULL OR o.choice ->> 'dedupeMode' IN ('replace', 'debounce')
              OR every(o.cancelled_by IS NOT NULL) OVER (PARTITION BY o.choice ->> 'dedupeKey' ORDER BY o."offset")
              THEN o.cancelled_by END AS cancelled_by
        FROM (
          SELECT c.choice, e."offset", e.type,
              CASE WHEN octet_length(e.text) >= 512 AND e."offset" > p_trigger.shares_after
                THEN format('"Stored with its event: %s bytes"', octet_length(e.text)) ELSE e.text END AS data,
              ("millrace"."run_headers"(v_stream, e."offset", e.published_at, e.tenant, e.headers) || CASE
                WHEN c.choice ?| '{error,unreadable}' THEN jsonb_build_object('millrace-event-key', coalesce(e.key, ''), 'millrace-undecided', '1')
                WHEN c.choice ->> 'key' IS DISTINCT FROM e.key THEN jsonb_build_object('millrace-event-key', coalesce(e.key, ''))
                ELSE '{}' END)::text AS headers,
              CASE WHEN v_may_be_cancelled THEN (
                SELECT n.type FROM "millrace"."cancellations" n
                  WHERE n.tenant = coalesce(e.tenant, '') AND n.key = c.choice ->> 'key' AND n.queue_id = p_trigger.queue_id
                    AND n."offset" + 0 > e."offset") END AS cancelled_by
            FROM jsonb_array_elements(p_choices) AS c (choice) CROSS JOIN LATERAL (
              SELECT e.*, e.data::text AS text FROM "millrace"."events" e
                WHERE e.stream_id = p_trigger.stream_id AND e."offset" = (c.choice ->> 'offset')::bigint OFFSET 0) e
            WHERE e."offset" > p_trigger."offset" AND (e."offset" = ANY (p_trigger.routed_ahead)) IS NOT TRUE
              AND e."offset" > coalesce((SELECT t.erase_through FROM "millrace"."tenants" t WHERE t.name = e.tenant), 0)
            OFFSET 0
        ) o
      ) r
      GROUP BY 1, 2 ORDER BY 1 NULLS LAST, 2
  LOOP
    v_ids := "millrace"."send_chosen"(p_trigger.queue_id, v_group.data, v_group.types, v_group.headers,
      CASE WHEN v_group.cancelled_by IS NULL THEN v_group.choices ELSE ARRAY(SELECT unnest(v_group.choices) - 'key') END);
    PERFORM "millrace"."note_run_events"(p_trigger.stream_id, v_ids, v_group.offsets, v_group.data);
    IF v_group.cancelled_by IS NOT NULL THEN
      PERFORM "millrace"."cancel_runs"(array_remove(v_ids, NULL), format('the event %s has cancelled it', v_group.cancelled_by), true, false);
      FOR v_place IN 1..cardinality(v_ids) LOOP
        UPDATE "millrace"."runs" r SET key = v_group.choices[v_place] ->> 'key' WHERE r.id = v_ids[v_place];
      END LOOP;
    ELSIF v_group.has_failed THEN
      v_lease := gen_random_uuid();
      UPDATE "millrace"."messages" m SET state = 'leased', lease_token = v_lease, due_at = clock_timestamp(), attempts = 1
        WHERE m.id = ANY (v_ids);
      PERFORM "millrace"."bury_messages"(p_trigger.queue_id, v_ids, array_fill(v_lease, ARRAY[cardinality(v_ids)]),
        ARRAY(SELECT unnest(v_group.choices) ->> 'error'));
    END IF;
  END LOOP;
END
$$;
