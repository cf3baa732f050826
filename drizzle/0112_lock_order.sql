-- Compatible with processes that know 0097_older_grants.
-- From drizzle/functions/runs/callers_of.sql
-- Returns the runs that answer_callers may lock when these end: their callers, and the parents of their open fan-outs.
CREATE OR REPLACE FUNCTION "millrace"."callers_of"(p_ids bigint[]) RETURNS SETOF bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  RETURN QUERY
    SELECT s.run_id FROM (SELECT s.run_id, s.state FROM "millrace"."steps" s WHERE s.child_id = ANY (p_ids) OFFSET 0) s
      WHERE s.state = 'waiting'
    UNION ALL
    SELECT f.run_id FROM "millrace"."fan_outs" f
      WHERE f.id = ANY (ARRAY(SELECT c.fan_out_id FROM "millrace"."fan_out_children" c WHERE c.child_id = ANY (p_ids))) AND f.is_open;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/cancel_messages.sql
-- Deletes waiting messages, and returns their ids. Messages that are leased or done aren't deleted. It locks
-- in the order of a send that replaces them: dedupe rows, keys, messages. For a job, it is cancel_runs, which may wait.
CREATE OR REPLACE FUNCTION "millrace"."cancel_messages"(p_queue text, p_ids bigint[]) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_queue_id integer;
  v_is_job boolean;
  v_keys text[];
  v_cancelled bigint[];
  v_frees_dedupe_keys boolean;
BEGIN
  SELECT q.id, q.is_job INTO v_queue_id, v_is_job FROM "millrace"."queues" q WHERE q.name = p_queue;
  IF v_is_job THEN
    RETURN "millrace"."cancel_runs"(
      ARRAY(SELECT m.id FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.queue_id = v_queue_id
        UNION ALL (SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (p_ids) AND d.queue_id + 0 = v_queue_id ORDER BY d.id)),
      NULL, false, true, false);
  END IF;
  PERFORM FROM "millrace"."dedupe_keys" k WHERE k.unless_failed AND k.message_id = ANY (p_ids) ORDER BY k.key FOR UPDATE;
  v_frees_dedupe_keys := FOUND;
  SELECT array_agg(DISTINCT m.key) INTO v_keys
    FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.queue_id = v_queue_id AND m.key IS NOT NULL;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."lock_keys"(v_queue_id, v_keys);
  END IF;
  WITH gone AS (
    DELETE FROM "millrace"."messages" m
      WHERE m.id = ANY (p_ids) AND m.queue_id = v_queue_id AND m.state IN ('ready', 'delayed', 'blocked')
      RETURNING m.id
  )
  SELECT array_agg(g.id) INTO v_cancelled FROM gone g;
  PERFORM "millrace"."free_dedupe_keys"(v_cancelled, true) WHERE v_frees_dedupe_keys;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."release_keys"(v_queue_id, v_keys);
  END IF;
  RETURN coalesce(v_cancelled, '{}');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/release_due.sql
-- Applies what has become due: delayed messages become ready. So do messages with expired leases, or they become
-- dead letters if that was their last attempt. Messages that another transaction has locked are
-- left for the next call. If that transaction is the run's own, it is ended (R28).
--
-- It has the keys before bury_messages locks the callers of runs, which is against the usual order. So it only waits 100 ms for
-- a caller, and then leaves all last attempts for the next call: see test/work/steps/lock-order.test.ts.
--
-- A provisional attempt is given back (Q8): the message may never have started, or another one crashed the worker.
-- After two expired leases, workers run the message in a way that leaves no such doubt: see start_message.
-- Only a job with `atMostOnce` sets `provisional` to false for a last attempt: see src/work/steps/at-most-once.ts.
CREATE OR REPLACE FUNCTION "millrace"."release_due"(
  p_queue_id integer,
  p_limit integer,
  OUT o_released bigint,
  OUT o_died bigint
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_from timestamptz := "millrace"."next_due_at"(p_queue_id);
  v_ids bigint[];
  v_keys text[];
  v_dead_ids bigint[];
  v_dead_leases uuid[];
  v_reasons text[];
  v_crashed bigint[];
  v_has_expired boolean;
  v_lock_timeout text;
BEGIN
  SELECT array_agg(d.id) FILTER (WHERE NOT d.exhausted),
      array_agg(DISTINCT d.key) FILTER (WHERE d.key IS NOT NULL AND d.state = 'leased'),
      array_agg(d.id) FILTER (WHERE d.exhausted),
      array_agg(d.lease_token) FILTER (WHERE d.exhausted),
      array_agg(format('the lease of attempt %s of %s ran out', d.attempts, d.max_attempts)
        || CASE WHEN NOT d.provisional THEN '. It may have done its work, so atMostOnce keeps it from starting again' ELSE '' END
        || coalesce('; before that: ' || d.last_error, '')) FILTER (WHERE d.exhausted),
      array_agg(d.id) FILTER (WHERE d.state = 'leased' AND NOT d.exhausted)
    INTO v_ids, v_keys, v_dead_ids, v_dead_leases, v_reasons, v_crashed
    FROM (
      SELECT m.*, m.state = 'leased' AND m.attempts >= m.max_attempts AND m.provisional IS NOT TRUE AS exhausted
        FROM "millrace"."messages" m
        WHERE m.queue_id = p_queue_id AND m.state IN ('delayed', 'leased') AND m.due_at BETWEEN v_from AND v_now
          AND (m.state = 'delayed' OR m.key IS NULL
            OR pg_try_advisory_xact_lock("millrace"."key_lock"(p_queue_id, m.key)))
          AND (m.state = 'delayed' OR pg_try_advisory_xact_lock("millrace"."run_lock"(m.id)))
        ORDER BY m.due_at
        LIMIT p_limit
        FOR UPDATE SKIP LOCKED
    ) d;
  o_released := coalesce(cardinality(v_ids), 0);
  o_died := coalesce(cardinality(v_dead_ids), 0);
  v_has_expired := v_crashed IS NOT NULL OR o_died > 0;
  IF NOT v_has_expired AND o_released < p_limit THEN
    v_has_expired := EXISTS (
      SELECT FROM "millrace"."messages" m
        WHERE m.queue_id = p_queue_id AND m.state IN ('delayed', 'leased') AND m.due_at BETWEEN v_from AND v_now
          AND m.state || '' = 'leased');
  END IF;
  IF v_crashed IS NOT NULL THEN
    PERFORM "millrace"."note_crashes"(p_queue_id, v_crashed);
  END IF;
  IF o_released > 0 THEN
    UPDATE "millrace"."messages" m
      SET state = 'ready', due_at = NULL, lease_token = NULL,
          attempts = m.attempts - (m.state = 'leased' AND m.provisional IS TRUE)::integer,
          lapses = CASE WHEN m.state = 'leased' THEN coalesce(m.lapses, 0) + 1 ELSE m.lapses END
      WHERE m.id = ANY (v_ids);
  END IF;
  IF o_died > 0 THEN
    v_lock_timeout := current_setting('lock_timeout');
    BEGIN
      PERFORM set_config('lock_timeout', '100', true);
      PERFORM "millrace"."note_crashes"(p_queue_id, v_dead_ids);
      PERFORM "millrace"."bury_messages"(p_queue_id, v_dead_ids, v_dead_leases, v_reasons);
      PERFORM set_config('lock_timeout', v_lock_timeout, true);
    EXCEPTION WHEN lock_not_available THEN
      o_died := 0;
    END;
  END IF;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."unblock_heads"(p_queue_id, v_keys);
  END IF;
  IF v_has_expired THEN
    PERFORM "millrace"."end_lost_transactions"(q.id) FROM "millrace"."queues" q WHERE q.id = p_queue_id AND (q.is_job OR q.is_consumer);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/ack_and_claim.sql
-- Acknowledges messages and claims others, so that the next message of a key needs no round trip of its own. The first
-- row only has o_held, the result of ack_messages. The others are those of claim_messages. p_keys are the keys of the
-- acknowledged messages: if the claim takes the next message of each, and leaves no place of the queue's
-- concurrency that a message waits for, nobody is woken.
--
-- It claims with the locks of the acknowledgement. So it only tries shared limits, and claims nothing if one is busy.
CREATE OR REPLACE FUNCTION "millrace"."ack_and_claim"(
  p_queue text,
  p_limit integer,
  p_types text[],
  p_lease_ms integer,
  p_environment text,
  p_ahead_ms integer,
  p_target_version integer,
  p_can_start boolean,
  p_worker text,
  p_ids bigint[],
  p_leases uuid[],
  p_keys text[]
)
RETURNS TABLE (
  o_id bigint,
  o_lease uuid,
  o_attempt integer,
  o_max_attempts integer,
  o_lease_ms integer,
  o_priority integer,
  o_type text,
  o_key text,
  o_data text,
  o_headers text,
  o_sent_at timestamptz,
  o_last_error text,
  o_next_ms bigint,
  o_suspect boolean,
  o_held bigint[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_durability text := current_setting('synchronous_commit');
  v_queue_id integer;
  v_ordered boolean;
  v_concurrency integer;
  v_has_limits boolean;
BEGIN
  SELECT q.id, "millrace"."key_places"(q.key_concurrency, q.key_order) IS NULL, q.concurrency, q.limit_options IS NOT NULL
    INTO v_queue_id, v_ordered, v_concurrency, v_has_limits FROM "millrace"."queues" q WHERE q.name = p_queue;
  PERFORM set_config('millrace.claims_next', CASE WHEN v_ordered THEN 'on' ELSE 'off' END, true);
  o_held := "millrace"."ack_messages"(p_queue, p_ids, p_leases);
  RETURN NEXT;
  IF NOT v_has_limits OR "millrace"."lock_limits"(v_queue_id, false) THEN
    RETURN QUERY SELECT l.*, NULL::bigint[] FROM "millrace"."claim_messages"(
      p_queue, p_limit, p_types, p_lease_ms, p_environment, p_ahead_ms, p_target_version, p_can_start, p_worker) l;
  END IF;
  -- a claim doesn't wait for the disk, but an acknowledgement does
  PERFORM set_config('synchronous_commit', v_durability, true), set_config('millrace.claims_next', 'off', true);
  IF v_ordered AND EXISTS (
    SELECT FROM unnest(p_keys) AS u (key)
      CROSS JOIN LATERAL "millrace"."head_of_key"(v_queue_id, u.key) h
      WHERE (SELECT m.state FROM "millrace"."messages" m WHERE m.id = h.o_id) <> 'leased'
  ) OR v_concurrency IS NOT NULL AND "millrace"."free_places"(v_queue_id, v_concurrency) > 0
    AND "millrace"."ready_messages"(v_queue_id, NULL, 1) <> '{}' THEN
    PERFORM "millrace"."wake_queue"(v_queue_id);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/start_chosen_runs.sql
-- The part of route_chosen that creates runs, like route_to_job. Some end at once: those that a later event has cancelled (J7),
-- and those whose `runOptions` has failed (J6). They are sent without their keys, so that they wait for no other run.
--
-- The caller has locked the trigger, so p_trigger says which events have their runs. Nobody else sees the new runs yet, and those that
-- end have no keys. So their cancellation has nothing to wait for, and bury_messages returns no key to release.
CREATE OR REPLACE FUNCTION "millrace"."start_chosen_runs"(p_trigger "millrace"."job_triggers", p_choices jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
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
              OR every(o.cancelled_by IS NOT NULL) OVER (PARTITION BY o.tenant, o.choice ->> 'dedupeKey' ORDER BY o."offset")
              THEN o.cancelled_by END AS cancelled_by
        FROM (
          SELECT c.choice, e."offset", e.type, e.tenant,
              CASE WHEN octet_length(e.text) >= 512 AND e."offset" > p_trigger.shares_after
                THEN format('"Stored with its event: %s bytes"', octet_length(e.text)) ELSE e.text END AS data,
              ("millrace"."run_headers"(v_stream, e."offset", e.published_at, e.tenant, e.headers) || CASE
                WHEN c.choice ?| '{error,unreadable,early}' THEN jsonb_build_object('millrace-event-key', coalesce(e.key, ''),
                  'millrace-undecided', CASE WHEN c.choice ? 'early' THEN 'early' ELSE '1' END)
                -- a run that is cancelled at once has no key yet when its `onEnd` is sent
                WHEN c.choice ->> 'key' IS DISTINCT FROM e.key OR v_may_be_cancelled THEN jsonb_build_object('millrace-event-key', coalesce(e.key, ''))
                ELSE '{}' END)::text AS headers,
              CASE WHEN v_may_be_cancelled AND NOT c.choice ? 'early' THEN (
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
      CASE WHEN v_group.cancelled_by IS NULL AND NOT v_group.has_failed THEN v_group.choices
        ELSE ARRAY(SELECT unnest(v_group.choices) - 'key') END);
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
--> statement-breakpoint
-- From drizzle/functions/queues/sweep_queues.sql
-- Cleans up what claims haven't: expired leases in queues without workers, finished messages and runs after their retention, and
-- expired dedupe keys. At most p_limit of each kind and queue; o_more means that there is more left. It skips locked rows. In a
-- database of another environment than p_environment, it does nothing.
CREATE OR REPLACE FUNCTION "millrace"."sweep_queues"(
  p_limit integer,
  p_environment text,
  OUT o_released bigint,
  OUT o_died bigint,
  OUT o_removed bigint,
  OUT o_forgotten bigint,
  OUT o_more boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_queue_id integer;
  v_swept record;
  v_count bigint;
  v_has_refusals CONSTANT boolean := "millrace"."has_refusals"();
BEGIN
  o_released := 0;
  o_died := 0;
  o_removed := 0;
  o_more := false;
  o_forgotten := 0;
  IF NOT EXISTS (
    SELECT FROM "millrace"."installation" i
      WHERE "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment)
  ) THEN
    RETURN;
  END IF;
  PERFORM "millrace"."end_lost_transactions"(NULL);
  FOR v_queue_id IN SELECT q.id FROM "millrace"."queues" q ORDER BY q.id LOOP
    CONTINUE WHEN v_has_refusals AND NOT "millrace"."passes_alone"(
      'sweep', v_queue_id::text, 'SELECT "millrace"."sweep_queue"($1::integer, $2[1]::integer)', ARRAY[p_limit]);
    v_swept := "millrace"."sweep_queue"(v_queue_id, p_limit);
    o_released := o_released + v_swept.o_released;
    o_died := o_died + v_swept.o_died;
    o_removed := o_removed + v_swept.o_removed;
    o_more := o_more OR v_swept.o_more;
  END LOOP;
  -- claims do this too, but a queue may have gone quiet. The front of a shared limit stays, because its line is found by it.
  PERFORM "millrace"."move_front"(f.queue_id) FROM "millrace"."queue_fronts" f
    WHERE f.queue_id >= 0 AND NOT (SELECT "millrace"."has_old_snapshot"());
  -- Keys that are valid until their message is done, as those of runs are at least, are checked again after a day.
  WITH expired AS MATERIALIZED (
    SELECT e.ctid AS row, (e.until_done OR (SELECT q.is_job FROM "millrace"."queues" q WHERE q.id = e.queue_id)) AND (
        SELECT m.id FROM "millrace"."messages" m WHERE m.id = e.message_id AND m.queue_id = e.queue_id AND m.state <> 'done'
      ) IS NOT NULL AS held
      FROM "millrace"."dedupe_keys" e
      WHERE e.expires_at <= v_now
      ORDER BY e.expires_at
      LIMIT p_limit
      FOR UPDATE SKIP LOCKED
  ), kept AS (
    UPDATE "millrace"."dedupe_keys" k SET expires_at = v_now + interval '1 day', until_done = true,
        -- as in assign_shared_keys, because senders only call that for a time
        key = coalesce((
          SELECT s.key FROM "millrace"."runs" r, "millrace"."stored_dedupe_key"(r.dedupe_key, r.tenant) AS s (key)
            WHERE r.id = k.message_id AND r.dedupe_key || '' = k.key
              AND (SELECT o.key FROM "millrace"."dedupe_keys" o WHERE o.queue_id = k.queue_id AND o.key = s.key) IS NULL), k.key)
      WHERE k.ctid = ANY (ARRAY(SELECT e.row FROM expired e WHERE e.held))
  ), gone AS (
    DELETE FROM "millrace"."dedupe_keys" k
      WHERE k.ctid = ANY (ARRAY(SELECT e.row FROM expired e WHERE NOT e.held))
  )
  SELECT count(*) FILTER (WHERE NOT e.held), o_more OR count(*) >= p_limit INTO o_forgotten, o_more FROM expired e;
  DELETE FROM "millrace"."dedupe_tenants" t WHERE t.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."dedupe_tenants" o WHERE o.expires_at <= v_now ORDER BY o.expires_at LIMIT p_limit FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS v_count = ROW_COUNT;
  o_more := o_more OR v_count >= p_limit;
  DELETE FROM "millrace"."paces" p WHERE p.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."paces" o WHERE o.next_at < v_now - interval '1 minute' FOR UPDATE SKIP LOCKED));
  -- take_blocked leaves these when the last blocked messages of a key go in another way
  DELETE FROM "millrace"."blocked_priorities" p WHERE p.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."queues" q CROSS JOIN LATERAL (
      SELECT o.ctid FROM "millrace"."blocked_priorities" o
        WHERE o.queue_id = q.id AND (
          SELECT b.id FROM "millrace"."messages" b WHERE b.queue_id = q.id AND b.state = 'blocked' ORDER BY b.key DESC, b.id LIMIT 1) IS NULL
        LIMIT p_limit FOR UPDATE SKIP LOCKED) o));
  GET DIAGNOSTICS v_count = ROW_COUNT;
  o_more := o_more OR v_count >= p_limit;
  DELETE FROM "millrace"."stopping_runs" s WHERE s.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."stopping_runs" o WHERE o.until < v_now - interval '1 minute'
      ORDER BY o.until LIMIT p_limit FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS v_count = ROW_COUNT;
  o_more := o_more OR v_count >= p_limit;
  -- their runs were cancelled
  DELETE FROM "millrace"."limit_waits" w WHERE w.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."limit_waits" o
      WHERE o.due_at < v_now - interval '1 hour' AND o.run_id IS NOT NULL LIMIT p_limit FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS v_count = ROW_COUNT;
  o_more := o_more OR v_count >= p_limit;
  o_more := "millrace"."forget_starts"(p_limit) OR o_more;
END
$$;
