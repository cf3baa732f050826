-- Sends messages to a queue, in the caller's transaction. The queue is created with its first message. The arrays
-- are parallel to p_data, with one element per message; if an array is null, so are all its values. For priorities,
-- attempts, leases and backoffs, the first element applies to all messages without one, because sending the same
-- numbers a thousand times would cost more than the messages. If its tenant has taken the dedupe key of a message, the message
-- isn't sent: o_ids has the id of the one with the key, and o_sent doesn't contain its position. o_sent has the
-- positions (from 1) of the messages that were sent; null: all.
--
-- In the modes `replace` and `debounce`, a negative dedupe window is the longest wait, from the first of the replaced sends.
--
-- It checks no argument: src/work/queues/validate-message.ts and send_text do. It wakes nobody, so the caller has to. Dedupe keys are
-- all that it waits for in a queue that exists, unless it replaces messages. The upsert also locks the row of a key that it doesn't
-- take, which take_dedupe_keys and replace_messages rely on.
CREATE OR REPLACE FUNCTION "millrace"."send_messages"(
  p_queue text,
  p_data text[],
  p_types text[],
  p_keys text[],
  p_headers text[],
  p_priorities bigint[],
  p_delays_ms bigint[],
  p_times text[],
  p_max_attempts bigint[],
  p_lease_ms bigint[],
  p_backoff_base_ms bigint[],
  p_backoff_max_ms bigint[],
  p_backoff_factors double precision[],
  p_dedupe_keys text[],
  p_dedupe_windows_ms bigint[],
  p_dedupe_modes text[],
  OUT o_queue_id integer,
  OUT o_ids bigint[],
  OUT o_sent bigint[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan) SET enable_seqscan = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_sequence regclass := '"millrace"."messages_id_seq"';
  v_ids bigint[];
  v_behind boolean[];
  v_taken bigint;
  v_has_duplicates boolean;
  -- the dedupe keys with their tenants
  v_keys text[];
  v_shared_keys_until timestamptz;
  v_is_job boolean;
  v_tenants text[];
  v_has_front boolean;
  v_offsets bigint[];
  v_reused bigint[];
  v_start_within interval;
  v_due_at timestamptz;
BEGIN
  -- See guard_sequences. A role with hand-picked grants may lack these two, and still has to be able to send.
  IF current_setting(btrim('"millrace"', '"') || '.sequences', true) IS DISTINCT FROM 'continued'
      AND has_function_privilege('"millrace"."continue_sequences"'::regproc::oid, 'EXECUTE') THEN
    PERFORM "millrace"."continue_sequences"(false);
  END IF;
  IF (pg_sequence_last_value(v_sequence) & 16383) + cardinality(p_data) > 16383
      AND has_function_privilege('"millrace"."mark_sequences"'::regproc::oid, 'EXECUTE') THEN
    PERFORM "millrace"."mark_sequences"();
  END IF;
  SELECT q.id, q.start_within_ms * interval '1 ms', q.shared_keys_until INTO o_queue_id, v_start_within, v_shared_keys_until
    FROM "millrace"."queues" q WHERE q.name = p_queue;
  o_queue_id := coalesce(o_queue_id, "millrace"."ensure_queue"(p_queue));
  IF starts_with(p_headers[1], '{"millrace-schedule"') AND p_dedupe_keys IS NULL THEN
    SELECT * INTO p_headers, p_dedupe_keys, p_dedupe_windows_ms, p_dedupe_modes
      FROM "millrace"."scheduled_options"(p_queue, o_queue_id, p_headers);
  END IF;
  -- before the ids are taken: see move_front
  LOCK TABLE "millrace"."messages" IN ROW EXCLUSIVE MODE;
  IF cardinality(p_data) = 1 THEN
    v_ids := ARRAY[nextval(v_sequence)];
  ELSE
    v_ids := ARRAY(SELECT nextval(v_sequence) FROM generate_series(1, cardinality(p_data)));
  END IF;
  o_ids := v_ids;
  IF strpos(array_to_string(p_headers, ''), '"millrace-tenant"') > 0 THEN
    v_tenants := ARRAY(SELECT unnest(p_headers)::json ->> 'millrace-tenant');
    -- an older snapshot may not show it
    v_has_front := current_setting('transaction_isolation') <> 'read committed'
      OR (SELECT f.rank FROM "millrace"."queue_fronts" f WHERE f.queue_id = o_queue_id ORDER BY f.rank LIMIT 1) IS NOT NULL;
  END IF;

  IF p_dedupe_keys IS NOT NULL THEN
    IF v_shared_keys_until > v_now THEN
      PERFORM "millrace"."assign_shared_keys"(o_queue_id, p_dedupe_keys, v_tenants);
    END IF;
    IF cardinality(p_dedupe_keys) = 1 THEN
      v_keys := ARRAY["millrace"."stored_dedupe_key"(p_dedupe_keys[1], v_tenants[1])];
    ELSE
      v_keys := ARRAY(SELECT "millrace"."stored_dedupe_key"(u.key, u.tenant) FROM unnest(p_dedupe_keys, v_tenants) AS u (key, tenant));
    END IF;
    -- a call that has given up its wait for the key counts from when it was made: see replace_messages
    IF p_dedupe_modes && '{replace,debounce}' THEN
      v_now := least(v_now, nullif(current_setting('millrace.called_at', true), '')::timestamptz);
    END IF;
    IF p_dedupe_modes && '{replace,debounce}' AND strpos(array_to_string(p_headers, ''), '"millrace-stream"') > 0 THEN
      v_offsets := ARRAY(
        SELECT CASE WHEN h.header ->> 'millrace-stream' IS NULL THEN 0 ELSE (h.header ->> 'millrace-offset')::bigint END
          FROM unnest(p_headers::json[]) AS h (header));
    END IF;
    INSERT INTO "millrace"."dedupe_keys" AS k (queue_id, key, message_id, expires_at, until_done, unless_failed, first_sent_at, event_offset)
      SELECT o_queue_id, d.key, v_ids[d.position], v_now + CASE WHEN d.window_ms < 0 THEN 86400000 ELSE d.window_ms END * interval '1 ms',
          d.mode NOT IN ('window', 'unlessFailed'), d.mode = 'unlessFailed',
          CASE WHEN d.mode IN ('replace', 'debounce') THEN v_now END, nullif(v_offsets[d.position], 0)
        FROM "millrace"."first_of_dedupe_keys"(v_keys, p_dedupe_windows_ms, p_dedupe_modes) d
      ON CONFLICT (queue_id, key) DO UPDATE
        SET message_id = excluded.message_id, expires_at = excluded.expires_at, until_done = excluded.until_done,
            unless_failed = excluded.unless_failed, first_sent_at = excluded.first_sent_at, event_offset = excluded.event_offset
        -- a run keeps its key past the window until it has ended: take_dedupe_keys looks at that
        WHERE k.expires_at <= v_now AND NOT k.until_done
          AND NOT (SELECT q.is_job FROM "millrace"."queues" q WHERE q.id = o_queue_id);
    GET DIAGNOSTICS v_taken = ROW_COUNT;
    v_has_duplicates := v_taken < cardinality(array_remove(v_keys, NULL));
    IF v_has_duplicates THEN
      IF v_taken < (SELECT count(DISTINCT u.key) FROM unnest(v_keys) AS u (key)) THEN
        PERFORM "millrace"."take_dedupe_keys"(o_queue_id, v_ids, v_keys, p_dedupe_windows_ms, p_dedupe_modes);
        IF p_dedupe_modes && '{replace,debounce}' THEN
          v_ids := "millrace"."replace_messages"(p_queue, o_queue_id, v_now, v_ids, v_keys, p_dedupe_windows_ms, p_dedupe_modes, v_offsets);
          v_reused := ARRAY(SELECT u.id FROM unnest(v_ids, o_ids) AS u (id, drawn) WHERE u.id <> u.drawn);
        END IF;
      END IF;
    END IF;
    IF 0 > ANY (p_dedupe_windows_ms) THEN
      p_times := ARRAY(
        SELECT CASE WHEN u.window_ms < 0 THEN to_json(least(coalesce(u.at::timestamptz, v_now + u.delay_ms * interval '1 ms', v_now),
            (SELECT k.first_sent_at FROM "millrace"."dedupe_keys" k WHERE k.queue_id = o_queue_id AND k.key = u.key) - u.window_ms * interval '1 ms'
          )) #>> '{}' ELSE u.at END
          FROM unnest(v_keys, p_dedupe_windows_ms, p_delays_ms, p_times) AS u (key, window_ms, delay_ms, at));
    END IF;
    IF v_has_duplicates THEN
      o_ids := ARRAY(
        SELECT coalesce(k.message_id, v_ids[u.position])
          FROM unnest(v_keys) WITH ORDINALITY AS u (key, position)
          LEFT JOIN LATERAL (
            SELECT k.message_id FROM "millrace"."dedupe_keys" k WHERE k.queue_id = o_queue_id AND k.key = u.key OFFSET 0) k ON true
          ORDER BY u.position
      );
      o_sent := ARRAY(
        SELECT u.position FROM unnest(v_ids, o_ids) WITH ORDINALITY AS u (drawn, id, position)
          WHERE u.drawn = u.id
          ORDER BY u.position
      );
    END IF;
  END IF;

  -- All messages after the first one with the same key are blocked immediately. They are committed together, so
  -- whoever settles the first one finds them. Where keys have no order, claims decide instead.
  IF cardinality(p_data) > 1 AND array_remove(p_keys, NULL) <> '{}' THEN
    IF NOT EXISTS (
      SELECT FROM "millrace"."queues" q WHERE q.id = o_queue_id AND "millrace"."key_places"(q.key_concurrency, q.key_order) IS NOT NULL
    ) THEN
      v_behind := ARRAY(
        SELECT k.key IS NOT NULL AND row_number() OVER (PARTITION BY k.key, k.sent ORDER BY k.position) > 1
          FROM (
            SELECT u.key, u.position, o_ids[u.position] = v_ids[u.position] AS sent
              FROM unnest(p_keys) WITH ORDINALITY AS u (key, position)
          ) k
          ORDER BY k.position
      );
    END IF;
  END IF;
  -- For a single message, the plain INSERT takes much less time. Change both together.
  IF cardinality(p_data) = 1 AND o_ids = v_ids THEN
    v_due_at := nullif(greatest(coalesce(p_times[1]::timestamptz, v_now + p_delays_ms[1] * interval '1 ms'), v_now), v_now);
    INSERT INTO "millrace"."messages" (id, due_at, queue_id, state, priority, attempts, max_attempts, lease_ms,
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, tenant, stamp, start_by)
      VALUES (v_ids[1], v_due_at, o_queue_id, CASE WHEN v_due_at IS NOT NULL THEN 'delayed' ELSE 'ready' END,
        coalesce(p_priorities[1], 0), 0, p_max_attempts[1], p_lease_ms[1], p_backoff_base_ms[1], p_backoff_max_ms[1],
        p_backoff_factors[1], v_now, p_types[1], p_keys[1], p_data[1]::json, p_headers[1]::json, coalesce(v_tenants[1], ''),
        CASE WHEN v_due_at IS NOT NULL OR v_has_front AND v_tenants[1] <> '' THEN v_ids[1] END,
        CASE WHEN v_start_within IS NOT NULL AND p_headers[1]::json ->> 'millrace-failed-run' IS NULL
          THEN coalesce(v_due_at, v_now) + v_start_within END);
  ELSE
    INSERT INTO "millrace"."messages" (id, due_at, queue_id, state, priority, attempts, max_attempts, lease_ms,
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, tenant, stamp, start_by)
      SELECT v_ids[u.position], w.due_at, o_queue_id,
          CASE
            WHEN v_behind[u.position] THEN 'blocked'
            WHEN w.due_at IS NOT NULL THEN 'delayed'
            ELSE 'ready'
          END,
          coalesce(u.priority, p_priorities[1], 0), 0,
          coalesce(u.max_attempts, p_max_attempts[1]), coalesce(u.lease_ms, p_lease_ms[1]),
          coalesce(u.backoff_base_ms, p_backoff_base_ms[1]), coalesce(u.backoff_max_ms, p_backoff_max_ms[1]),
          coalesce(u.backoff_factor, p_backoff_factors[1]), v_now, u.type, u.key, u.data::json, u.headers::json,
          coalesce(u.tenant, ''), CASE WHEN w.due_at IS NOT NULL OR v_has_front AND u.tenant <> '' THEN v_ids[u.position] END,
          CASE WHEN v_start_within IS NOT NULL AND u.headers::json ->> 'millrace-failed-run' IS NULL
            THEN coalesce(w.due_at, v_now) + v_start_within END
        FROM unnest(p_data, p_types, p_keys, p_headers, v_tenants, p_priorities, p_delays_ms, p_times, p_max_attempts,
          p_lease_ms, p_backoff_base_ms, p_backoff_max_ms, p_backoff_factors) WITH ORDINALITY
          AS u (data, type, key, headers, tenant, priority, delay_ms, at, max_attempts,
          lease_ms, backoff_base_ms, backoff_max_ms, backoff_factor, position)
        CROSS JOIN LATERAL (
          SELECT CASE WHEN d.at > v_now THEN d.at END AS due_at
            FROM (SELECT coalesce(u.at::timestamptz, v_now + u.delay_ms * interval '1 ms') AS at) d
        ) w
        WHERE o_ids[u.position] = v_ids[u.position];
  END IF;
  IF v_reused <> '{}' THEN
    -- each may be the first of its key, and this stamps them: see move_front
    UPDATE "millrace"."messages" m SET state = 'ready' WHERE m.id = ANY (v_reused);
  END IF;

  -- runs are found by their tenant and their dedupe key, which messages have no index for
  IF v_tenants IS NULL AND p_dedupe_keys IS NULL THEN
    RETURN;
  END IF;
  v_is_job := (SELECT q.is_job FROM "millrace"."queues" q WHERE q.id = o_queue_id);
  IF v_is_job OR v_tenants IS NOT NULL THEN
    INSERT INTO "millrace"."runs" (id, queue_id, tenant, dedupe_key)
      SELECT u.id, o_queue_id, u.tenant, u.dedupe_key
        FROM unnest(v_ids, o_ids, v_tenants, p_dedupe_keys) AS u (drawn, id, tenant, dedupe_key)
        WHERE u.drawn = u.id AND (v_is_job AND u.dedupe_key IS NOT NULL OR u.tenant IS NOT NULL);
  END IF;
END
$$;
