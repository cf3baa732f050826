-- Gives its options to an undecided run, which the caller has locked. It is sent again, and keeps its id. It is cancelled if it
-- turns out to be a duplicate, or if p_choice is null, which skips its event.
--
-- Its send and its cancellation can wait while the caller holds the run: see the cycles in docs/contributing/locks.md. It releases the
-- old key last, whose lock settle_early_runs has got beforehand.
CREATE OR REPLACE FUNCTION "millrace"."apply_run_options"(p_run "millrace"."messages", p_choice jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_is_early CONSTANT boolean := p_run.headers ->> 'millrace-undecided' = 'early';
  v_tenant CONSTANT text := p_run.headers ->> 'millrace-tenant';
  v_key CONSTANT text := "millrace"."stored_dedupe_key"(p_choice ->> 'dedupeKey', v_tenant);
  v_old_key text;
  v_id bigint;
  v_sent "millrace"."messages";
BEGIN
  -- an early run gives up the dedupe key that it had, and its delay has begun
  IF v_is_early THEN
    v_old_key := (SELECT r.dedupe_key FROM "millrace"."runs" r WHERE r.id = p_run.id);
    PERFORM "millrace"."assign_shared_keys"(p_run.queue_id, ARRAY[v_old_key, p_choice ->> 'dedupeKey'], ARRAY[v_tenant, v_tenant]);
    DELETE FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_run.queue_id AND k.message_id + 0 = p_run.id
      AND k.key = "millrace"."stored_dedupe_key"(v_old_key, v_tenant);
    -- a later early run may only have the new key because of outdated code, and would make this one a duplicate
    DELETE FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_run.queue_id AND k.key = v_key AND k.message_id + 0 > p_run.id
      AND k.first_sent_at IS NULL AND "millrace"."is_early"(p_run.queue_id, k.message_id)
      AND (SELECT m.headers ->> 'millrace-undecided' FROM "millrace"."messages" m WHERE m.id = k.message_id) = 'early';
    UPDATE "millrace"."runs" r SET dedupe_key = NULL WHERE r.id = p_run.id;
    IF p_choice ? 'delayMs' THEN
      p_choice := p_choice || jsonb_build_object('delayMs',
        greatest(0, (p_choice ->> 'delayMs')::bigint - floor(extract(epoch FROM clock_timestamp() - p_run.sent_at) * 1000)::bigint));
    END IF;
    -- After the longest wait, replace_messages would give it the id of the run that it replaces, which would then vanish. So it is
    -- due at once, with a longest wait that isn't over.
    IF EXISTS (
      SELECT FROM "millrace"."dedupe_keys" k JOIN "millrace"."messages" m ON m.id = k.message_id
        WHERE (p_choice ->> 'dedupeWindowMs')::bigint < 0 AND k.queue_id = p_run.queue_id AND k.key = v_key
          AND k.first_sent_at - (p_choice ->> 'dedupeWindowMs')::bigint * interval '1 ms' <= clock_timestamp()
          AND m.state || '' IN ('ready', 'delayed', 'blocked') AND NOT "millrace"."has_started"(m.attempts, m.lapses, m.last_error, m.headers)
    ) THEN
      p_choice := p_choice - '{at,delayMs}'::text[] || '{"dedupeWindowMs":-2592000000}';
    END IF;
  END IF;
  IF p_choice IS NOT NULL THEN
    v_id := ("millrace"."send_chosen"(p_run.queue_id, ARRAY[p_run.data::text], ARRAY[p_run.type],
      ARRAY[(p_run.headers::jsonb - 'millrace-undecided')::text], ARRAY[p_choice]))[1];
  END IF;
  IF v_id IS NULL THEN
    PERFORM "millrace"."cancel_runs"(ARRAY[p_run.id],
      CASE WHEN p_choice IS NULL THEN 'runOptions has skipped its event' ELSE 'another run has its dedupe key' END, true);
    RETURN;
  END IF;
  -- It keeps its row, because a signal or a cancellation may be waiting for that. The stamp is for its earlier id: see move_front.
  DELETE FROM "millrace"."messages" m WHERE m.id = v_id RETURNING * INTO v_sent;
  UPDATE "millrace"."messages" m
    SET state = CASE WHEN m.state = 'blocked' AND m.key = v_sent.key THEN m.state ELSE v_sent.state END,
        due_at = v_sent.due_at, start_by = v_sent.start_by, key = v_sent.key, priority = v_sent.priority, headers = v_sent.headers,
        max_attempts = v_sent.max_attempts, lease_ms = v_sent.lease_ms, backoff_base_ms = v_sent.backoff_base_ms,
        backoff_max_ms = v_sent.backoff_max_ms, backoff_factor = v_sent.backoff_factor, attempts = 0, lease_token = NULL,
        last_error = NULL, counted = NULL, shares_key = NULL, paced_until = NULL, provisional = NULL, lapses = NULL,
        finish_by = NULL, worker = NULL, stamp = pg_sequence_last_value('"millrace"."messages_id_seq"'),
        -- a start limit has counted the claim that found it undecided (Q11)
        started = CASE WHEN v_is_early AND m.key IS NOT DISTINCT FROM v_sent.key AND v_sent.state = 'ready' THEN m.started END
    WHERE m.id = p_run.id;
  UPDATE "millrace"."dedupe_keys" k SET message_id = p_run.id WHERE k.queue_id = p_run.queue_id AND k.key = v_key;
  WITH gone AS (DELETE FROM "millrace"."runs" r WHERE r.id = v_id RETURNING r.*)
  INSERT INTO "millrace"."runs" (id, queue_id, tenant, dedupe_key) SELECT p_run.id, g.queue_id, g.tenant, g.dedupe_key FROM gone g
    ON CONFLICT (id) DO UPDATE SET dedupe_key = excluded.dedupe_key;
  IF p_run.key IS NOT NULL AND (p_run.state = 'leased' OR p_run.key IS DISTINCT FROM v_sent.key) THEN
    PERFORM "millrace"."release_keys"(p_run.queue_id, ARRAY[p_run.key]);
  END IF;
END
$$;
