-- Sends one message in the caller's transaction, and wakes workers: see wake_after_write. It does what send_messages does, in
-- half the time, and leaves everything unusual to it. Change both together. The headers are a caller's, so none of them steers a run.
--
-- Returns JSON: the transaction's id, the result of wake_after_write, the queue's id, the message's id, and whether it is a
-- duplicate. As one text, that needs no query around the call, which Postgres would have to plan.
CREATE OR REPLACE FUNCTION "millrace"."send_one"(
  p_queue text,
  p_data text,
  p_type text,
  p_key text,
  p_headers text,
  p_priority bigint,
  p_delay_ms bigint,
  p_at text,
  p_max_attempts bigint,
  p_lease_ms bigint,
  p_backoff_base_ms bigint,
  p_backoff_max_ms bigint,
  p_backoff_factor double precision,
  p_dedupe_key text,
  p_dedupe_window_ms bigint,
  p_dedupe_mode text,
  p_waker text
) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) SET enable_seqscan = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_queue_id integer;
  v_is_job boolean;
  v_start_within interval;
  v_shared_keys_until timestamptz;
  v_id bigint;
  v_due_at timestamptz;
  v_headers json;
  v_tenant text;
  v_is_stamped boolean;
  v_is_duplicate boolean;
BEGIN
  <<usual>>
  BEGIN
    -- if the sequence needs a jump or a mark, send_messages sees to that
    SELECT q.id, q.is_job, q.start_within_ms * interval '1 ms', q.shared_keys_until
      INTO v_queue_id, v_is_job, v_start_within, v_shared_keys_until FROM "millrace"."queues" q
      WHERE q.name = p_queue AND current_setting(btrim('"millrace"', '"') || '.sequences', true) = 'continued'
        AND pg_sequence_last_value('"millrace"."messages_id_seq"') & 16383 < 16383;
    EXIT usual WHEN NOT FOUND OR p_dedupe_window_ms < 0;
    -- before the id is taken: see move_front
    LOCK TABLE "millrace"."messages" IN ROW EXCLUSIVE MODE;
    v_id := nextval('"millrace"."messages_id_seq"');
    -- Postgres sets up each expression anew in each transaction, so a plain message skips them all
    IF NOT (p_headers, p_dedupe_key, p_at, p_delay_ms) IS NULL THEN
      v_headers := p_headers::json;
      v_tenant := v_headers ->> 'millrace-tenant';
      IF p_dedupe_key IS NOT NULL THEN
        IF v_tenant IS NOT NULL AND v_shared_keys_until > v_now THEN
          -- see assign_shared_keys
          PERFORM FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_queue_id AND k.key = p_dedupe_key;
          EXIT usual WHEN FOUND;
          -- A stamp is never wrong, and saving the look for a front below pays for this one.
          v_is_stamped := true;
        END IF;
        INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done, unless_failed, first_sent_at)
          VALUES (v_queue_id, "millrace"."stored_dedupe_key"(p_dedupe_key, v_tenant), v_id, v_now + p_dedupe_window_ms * interval '1 ms',
            p_dedupe_mode NOT IN ('window', 'unlessFailed'), p_dedupe_mode = 'unlessFailed',
            CASE WHEN p_dedupe_mode IN ('replace', 'debounce') THEN v_now END)
          ON CONFLICT DO NOTHING;
        EXIT usual WHEN NOT FOUND;
      END IF;
      IF NOT (p_at, p_delay_ms) IS NULL THEN
        v_due_at := nullif(greatest(coalesce(p_at::timestamptz, v_now + p_delay_ms * interval '1 ms'), v_now), v_now);
        v_is_stamped := v_is_stamped OR v_due_at IS NOT NULL;
      END IF;
      IF v_tenant <> '' AND v_is_stamped IS NOT TRUE THEN
        v_is_stamped := current_setting('transaction_isolation') <> 'read committed'
          OR (SELECT f.rank FROM "millrace"."queue_fronts" f WHERE f.queue_id = v_queue_id ORDER BY f.rank LIMIT 1) IS NOT NULL;
      END IF;
      IF v_tenant IS NOT NULL OR v_is_job AND p_dedupe_key IS NOT NULL THEN
        INSERT INTO "millrace"."runs" (id, queue_id, tenant, dedupe_key) VALUES (v_id, v_queue_id, v_tenant, p_dedupe_key);
      END IF;
    END IF;
    INSERT INTO "millrace"."messages" (id, due_at, queue_id, state, priority, attempts, max_attempts, lease_ms,
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, tenant, stamp, start_by)
      VALUES (v_id, v_due_at, v_queue_id, CASE WHEN v_due_at IS NOT NULL THEN 'delayed' ELSE 'ready' END, p_priority, 0, p_max_attempts,
        p_lease_ms, p_backoff_base_ms, p_backoff_max_ms, p_backoff_factor, v_now, p_type, p_key, p_data::json, v_headers,
        coalesce(v_tenant, ''), CASE WHEN v_is_stamped THEN v_id END, coalesce(v_due_at, v_now) + v_start_within);
    v_is_duplicate := false;
  END;
  IF v_is_duplicate IS NULL THEN
    SELECT s.o_queue_id, s.o_ids[1], s.o_sent IS NOT DISTINCT FROM '{}' INTO v_queue_id, v_id, v_is_duplicate
      FROM "millrace"."send_messages"(p_queue, ARRAY[p_data], ARRAY[p_type], ARRAY[p_key], ARRAY[p_headers], ARRAY[p_priority],
        ARRAY[p_delay_ms], ARRAY[p_at], ARRAY[p_max_attempts], ARRAY[p_lease_ms], ARRAY[p_backoff_base_ms], ARRAY[p_backoff_max_ms],
        ARRAY[p_backoff_factor], CASE WHEN p_dedupe_key IS NOT NULL THEN ARRAY[p_dedupe_key] END, ARRAY[p_dedupe_window_ms],
        ARRAY[p_dedupe_mode]) s;
  END IF;
  RETURN json_build_array(pg_current_xact_id(), "millrace"."wake_after_write"('queue', p_queue, v_queue_id, p_waker), v_queue_id, v_id,
    v_is_duplicate);
END
$$;
