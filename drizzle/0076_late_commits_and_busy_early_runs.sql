-- Compatible with processes that know 0000_baseline.
-- From drizzle/functions/jobs/is_from_now.sql
-- Like is_from, for an event that has committed after the caller's statement began. It is VOLATILE, so it has a newer snapshot.
CREATE OR REPLACE FUNCTION "millrace"."is_from_now"(p_from jsonb, p_stream_id integer, p_offset bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  RETURN (
    SELECT "millrace"."is_from"(p_from, e.origin, e.type, e.headers) FROM "millrace"."events" e
      WHERE e.stream_id = p_stream_id AND e."offset" = p_offset);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/read_batch.sql
-- Reads what a consumer that Millrace runs has to do next. The first row only has o_data, a `Place` of src/work/consumers/batches.ts. The
-- rows of read_events follow, unless a reset is due or the job is declared with another p_selection. An event that a job wouldn't
-- get has no data. No row: the consumer is no longer declared.
--
-- @param p_is_first it is the first read for this message: see count_old_wakes
CREATE OR REPLACE FUNCTION "millrace"."read_batch"(
  p_job text, p_selection text, p_limit integer, p_max_bytes bigint, p_scan_limit integer, p_is_first boolean)
RETURNS TABLE (o_offset bigint, o_type text, o_key text, o_data text, o_headers text, o_published text, o_tenant text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_place record;
  v_from jsonb;
BEGIN
  SELECT t.stream_id, t.queue_id, t.types, t.type_patterns, t."offset" AS woken_through, o."offset", o.rebuild, o.applied_through, t.failure, t.memory,
      CASE WHEN t.rebuild > coalesce(o.rebuild, 0) THEN t.rebuild END AS due_rebuild,
      j.declaration #>> '{consumer,selection}' = p_selection AS is_own, j.declaration #> '{on,0}' AS selected
    INTO v_place
    FROM "millrace"."jobs" j
    JOIN "millrace"."job_triggers" t ON t.queue_id = j.queue_id AND t.retired_at IS NULL
    CROSS JOIN LATERAL (SELECT * FROM "millrace"."offsets" o WHERE o.stream_id = t.stream_id AND o.tenant = '' AND o.consumer = t.consumer OFFSET 0) o
    WHERE j.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_job);
  IF NOT FOUND THEN
    RETURN;
  END IF;
  IF p_is_first AND "millrace"."count_old_wakes"(v_place.queue_id) > 0 THEN
    PERFORM "millrace"."wake_queue"(v_place.queue_id);
  END IF;
  o_data := json_build_object('streamId', v_place.stream_id, 'after', v_place."offset", 'wokenThrough', v_place.woken_through,
    'rebuild', v_place.rebuild, 'dueRebuild', v_place.due_rebuild, 'isOwn', v_place.is_own,
    'appliedThrough', coalesce(v_place.applied_through, 0), 'memory', coalesce(v_place.memory, '{}'),
    'hasFailure', v_place.failure IS NOT NULL, 'server', "millrace"."server_run"());
  RETURN NEXT;
  IF v_place.due_rebuild IS NOT NULL OR NOT v_place.is_own THEN
    RETURN;
  END IF;
  v_from := v_place.selected -> 'from';
  IF v_from IS NULL AND (SELECT t.name FROM "millrace"."tenants" t WHERE t.erasing_since IS NOT NULL ORDER BY t.erasing_since LIMIT 1) IS NULL THEN
    RETURN QUERY
      SELECT * FROM "millrace"."read_events"(v_place.selected ->> 'stream', v_place."offset", p_limit, v_place.types, v_place.type_patterns, p_max_bytes, p_scan_limit);
    RETURN;
  END IF;
  RETURN QUERY
    SELECT r.o_offset, r.o_type, r.o_key,
        CASE WHEN r.o_type IS NULL OR r.o_offset > coalesce((SELECT t.erase_through FROM "millrace"."tenants" t WHERE t.name = r.o_tenant), 0)
          AND (v_from IS NULL OR coalesce((
            SELECT "millrace"."is_from"(v_from, e.origin, e.type, e.headers) FROM "millrace"."events" e
              WHERE e.stream_id = v_place.stream_id AND e."offset" = r.o_offset),
            -- read_events has a newer snapshot than this statement
            "millrace"."is_from_now"(v_from, v_place.stream_id, r.o_offset))) THEN r.o_data END,
        r.o_headers, r.o_published, r.o_tenant
      FROM "millrace"."read_events"(v_place.selected ->> 'stream', v_place."offset", p_limit, v_place.types, v_place.type_patterns, p_max_bytes, p_scan_limit) r;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/settle_early.sql
-- The part of route_chosen for the events that start_early has had. Their runs get the options that were chosen now, or are
-- cancelled. Returns the choices that are left for start_chosen.
--
-- It only waits for a run to cancel it: the transaction that has signalled one may need the trigger next. decide_run
-- gives a busy run its options, like one that `runOptions` has failed for.
--
-- But decide_run only sees a run once it is claimed, and an outdated delay or key can put that off for long. So this first tries
-- for 200 ms to lock all runs whose key changes, or whose delay gets over a second shorter. It holds no run while it sleeps.
--
-- @param p_trigger a row of job_triggers
-- @param p_through with p_ahead, the events of the page. Those without a choice are skipped
CREATE OR REPLACE FUNCTION "millrace"."settle_early"(p_trigger record, p_choices jsonb, p_through bigint, p_ahead bigint[]) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_choices CONSTANT jsonb := (SELECT jsonb_object_agg(c ->> 'offset', c) FROM jsonb_array_elements(p_choices) AS c);
  v_job CONSTANT text := (SELECT q.name FROM "millrace"."queues" q WHERE q.id = p_trigger.queue_id);
  v_event record;
  v_run "millrace"."messages";
  v_keeps_key boolean;
  v_is_free boolean;
  v_settled bigint[] := '{}';
  v_outdated bigint[];
  v_old_keys bigint[];
BEGIN
  SELECT array_agg(m.id), array_agg("millrace"."key_lock"(p_trigger.queue_id, m.old_key)) FILTER (WHERE m.old_key IS NOT NULL)
    INTO v_outdated, v_old_keys
    FROM jsonb_each_text(p_trigger.early_runs) e
      CROSS JOIN jsonb_to_record(v_choices -> e.key) AS c (key text, "delayMs" double precision, at timestamptz, error text, unreadable text)
      CROSS JOIN LATERAL (
        SELECT m.id, m.state, m.sent_at, m.due_at, nullif(m.key, c.key) AS old_key FROM "millrace"."messages" m
          WHERE m.id = e.value::bigint AND e.key::bigint = (SELECT n."offset" FROM "millrace"."run_events" n WHERE n.run_id = m.id) OFFSET 0) m
    WHERE (e.key::bigint <= p_through OR e.key::bigint = ANY (p_ahead)) AND c.error IS NULL AND c.unreadable IS NULL
      AND (m.old_key IS NOT NULL OR m.state <> 'leased'
        AND m.due_at > greatest(clock_timestamp(), c.at, m.sent_at + c."delayMs" * interval '1 ms') + interval '1 second');
  FOR v_try IN 1..20 LOOP
    EXIT WHEN v_outdated IS NULL;
    -- all or none: the exception gives the locks back
    BEGIN
      EXIT WHEN "millrace"."try_locks"(v_old_keys, 0) IS NULL AND "millrace"."try_lock_runs"(v_outdated, true, 0) IS NULL;
      RAISE no_data_found;
    EXCEPTION WHEN no_data_found THEN
      PERFORM pg_sleep(0.01);
    END;
  END LOOP;

  FOR v_event IN
    SELECT u.*, r.*, u."offset" <> (SELECT n."offset" FROM "millrace"."run_events" n WHERE n.run_id = u.id) AS is_duplicate
      FROM (SELECT e.key::bigint AS "offset", e.value::bigint AS id, v_choices -> e.key AS choice
        FROM jsonb_each_text(p_trigger.early_runs) e WHERE e.value IS NOT NULL) u
      CROSS JOIN jsonb_to_record(u.choice) AS r (key text, "dedupeKey" text, "dedupeMode" text, "dedupeWindowMs" bigint)
      WHERE u."offset" <= p_through OR u."offset" = ANY (p_ahead) ORDER BY u."offset"
  LOOP
    v_keeps_key := v_event."dedupeKey" = (SELECT r.dedupe_key FROM "millrace"."runs" r WHERE r.id = v_event.id);
    IF v_event.is_duplicate THEN
      -- if the caller has cancelled that run, this event doesn't start it again
      v_settled := v_settled || CASE WHEN v_keeps_key AND v_event."dedupeMode" NOT IN ('replace', 'debounce')
        AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = v_event.id) IS NULL
        AND (SELECT r.error IS NULL FROM "millrace"."runs" r WHERE r.id = v_event.id) THEN ARRAY[v_event."offset"] END;
      CONTINUE;
    END IF;
    v_settled := v_settled || v_event."offset";
    -- a run that was sent after it has replaced it, and the events before it
    UPDATE "millrace"."dedupe_keys" k SET event_offset = greatest(k.event_offset, v_event."offset")
      WHERE v_event."dedupeMode" IN ('replace', 'debounce') AND k.queue_id = p_trigger.queue_id AND k.key = v_event."dedupeKey"
        AND k.message_id + 0 > v_event.id AND (SELECT n.run_id FROM "millrace"."run_events" n WHERE n.run_id = k.message_id) IS NULL;
    IF FOUND THEN
      PERFORM "millrace"."cancel_replaced"(v_job, ARRAY[v_event.id], true);
      CONTINUE;
    END IF;
    SELECT * INTO v_run FROM "millrace"."messages" m
      WHERE m.id = v_event.id AND m.headers ->> 'millrace-undecided' = 'early' FOR UPDATE SKIP LOCKED;
    v_is_free := FOUND AND (v_event.choice ?| '{error,unreadable}') IS NOT TRUE;
    -- others take the key first
    IF v_is_free AND v_run.key IS NOT NULL AND (v_run.state = 'leased' OR v_run.key IS DISTINCT FROM v_event.key) THEN
      v_is_free := pg_try_advisory_xact_lock("millrace"."key_lock"(p_trigger.queue_id, v_run.key));
    END IF;
    IF v_is_free THEN
      PERFORM "millrace"."resend_run"(v_run, v_event.choice);
    ELSIF v_keeps_key AND v_event.id IS DISTINCT FROM (
      SELECT k.message_id FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_trigger.queue_id AND k.key = v_event."dedupeKey"
    ) THEN
      -- it is busy or has ended, but takes its dedupe key all the same
      INSERT INTO "millrace"."dedupe_keys" AS k (queue_id, key, message_id, expires_at, until_done)
        VALUES (p_trigger.queue_id, v_event."dedupeKey", 0, clock_timestamp(), true)
        ON CONFLICT (queue_id, key) DO UPDATE SET until_done = k.until_done WHERE false;
      PERFORM "millrace"."take_dedupe_keys"(p_trigger.queue_id, ARRAY[v_event.id], ARRAY[v_event."dedupeKey"],
        ARRAY[v_event."dedupeWindowMs"], ARRAY[v_event."dedupeMode"]);
      PERFORM "millrace"."replace_messages"(v_job, p_trigger.queue_id, clock_timestamp(), ARRAY[v_event.id], ARRAY[v_event."dedupeKey"],
        ARRAY[0::bigint], ARRAY[v_event."dedupeMode"], ARRAY[v_event."offset"]);
    END IF;
    PERFORM "millrace"."cancel_runs"(ARRAY[v_event.id], format('the event %s has cancelled it', n.type), true) FROM "millrace"."cancellations" n
      WHERE n.tenant = coalesce((SELECT r.tenant FROM "millrace"."runs" r WHERE r.id = v_event.id), '') AND n.key = v_event.key
        AND n.queue_id = p_trigger.queue_id AND n."offset" + 0 > v_event."offset";
  END LOOP;
  RETURN (SELECT jsonb_agg(c) FROM jsonb_array_elements(p_choices) AS c WHERE (c ->> 'offset')::bigint <> ALL (v_settled));
END
$$;
