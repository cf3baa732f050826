-- Compatible with processes that know 0000_baseline.
-- From drizzle/functions/server_run.sql
-- Names this run of this server, and the database. A transaction's id means nothing to another run, and a notification stays in
-- its database.
CREATE OR REPLACE FUNCTION "millrace"."server_run"() RETURNS text
LANGUAGE sql STABLE
RETURN concat(date_part('epoch', pg_postmaster_start_time())::bigint, current_database());
--> statement-breakpoint
-- From drizzle/functions/wake_after_write.sql
-- Sees to it that workers are woken when the caller's transaction commits. p_waker says who does that:
--
-- - null: this transaction.
-- - '': the process that has begun it. The wake is only announced, in case that process ends first.
-- - a server_run: the session of a burst, if it is on this server (src/postgres/db/burst-wakes.ts). Only then does this return
--   the transaction's id, which that session needs. Otherwise, the result is empty.
--
-- It is one expression, which Postgres puts in place of the call.
--
-- @param p_kind stream or queue
CREATE OR REPLACE FUNCTION "millrace"."wake_after_write"(p_kind text, p_name text, p_id integer, p_waker text) RETURNS text
LANGUAGE sql VOLATILE AS $$
  SELECT CASE
    WHEN p_waker OPERATOR(pg_catalog.=) "millrace"."server_run"() THEN pg_catalog.pg_current_xact_id()::pg_catalog.text
    WHEN p_waker OPERATOR(pg_catalog.=) '' THEN CASE WHEN "millrace"."announce_wake"(p_kind, p_name) IS NOT NULL THEN '' END
    WHEN p_kind OPERATOR(pg_catalog.=) 'queue' THEN "millrace"."wake_queue"(p_id)::pg_catalog.text
    ELSE "millrace"."wake_stream"(p_id)::pg_catalog.text
  END
$$;
--> statement-breakpoint
-- From drizzle/functions/append_one.sql
-- Appends one event in the caller's transaction, and wakes readers: see append and wake_after_write.
--
-- Returns JSON: the transaction's id, the result of wake_after_write, the stream's id, the offset, and whether the call is a
-- repeat. As one text, that needs no query around the call, which Postgres would have to plan.
CREATE OR REPLACE FUNCTION "millrace"."append_one"(
  p_stream text,
  p_type text,
  p_key text,
  p_data text,
  p_headers text,
  p_idempotency_key text,
  p_content_hash text,
  p_tenant text,
  p_catalogue text,
  p_waker text
) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_added record := "millrace"."append"(p_stream, ARRAY[p_type], ARRAY[p_key], ARRAY[p_data], ARRAY[p_headers], p_idempotency_key,
    p_content_hash, ARRAY[p_tenant], p_catalogue, false);
BEGIN
  RETURN json_build_array(pg_current_xact_id(), "millrace"."wake_after_write"('stream', p_stream, v_added.o_stream_id, p_waker),
    v_added.o_stream_id, v_added.o_offsets[1], v_added.o_replayed);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/send_one.sql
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
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_queue_id integer;
  v_is_job boolean;
  v_start_within interval;
  v_id bigint;
  v_due_at timestamptz;
  v_tenant text;
  v_is_stamped boolean;
  v_is_duplicate boolean;
BEGIN
  <<usual>>
  BEGIN
    -- if the sequence needs a jump or a mark, send_messages sees to that
    SELECT q.id, q.is_job, q.start_within_ms * interval '1 ms' INTO v_queue_id, v_is_job, v_start_within FROM "millrace"."queues" q
      WHERE q.name = p_queue AND current_setting(btrim('"millrace"', '"') || '.sequences', true) = 'continued'
        AND pg_sequence_last_value('"millrace"."messages_id_seq"') & 16383 < 16383;
    EXIT usual WHEN NOT FOUND OR p_dedupe_window_ms < 0;
    -- before the id is taken: see move_front
    LOCK TABLE "millrace"."messages" IN ROW EXCLUSIVE MODE;
    v_id := nextval('"millrace"."messages_id_seq"');
    -- Postgres sets up each expression anew in each transaction, so a plain message skips them all
    IF NOT (p_headers, p_dedupe_key, p_at, p_delay_ms) IS NULL THEN
      IF p_dedupe_key IS NOT NULL THEN
        INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done, unless_failed, first_sent_at)
          VALUES (v_queue_id, p_dedupe_key, v_id, v_now + p_dedupe_window_ms * interval '1 ms',
            p_dedupe_mode NOT IN ('window', 'unlessFailed'), p_dedupe_mode = 'unlessFailed',
            CASE WHEN p_dedupe_mode IN ('replace', 'debounce') THEN v_now END)
          ON CONFLICT DO NOTHING;
        EXIT usual WHEN NOT FOUND;
      END IF;
      v_due_at := nullif(greatest(coalesce(p_at::timestamptz, v_now + p_delay_ms * interval '1 ms'), v_now), v_now);
      v_tenant := p_headers::json ->> 'millrace-tenant';
      v_is_stamped := v_due_at IS NOT NULL;
      IF v_tenant <> '' AND NOT v_is_stamped THEN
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
        p_lease_ms, p_backoff_base_ms, p_backoff_max_ms, p_backoff_factor, v_now, p_type, p_key, p_data::json, p_headers::json,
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
--> statement-breakpoint
-- From drizzle/functions/wake_committed.sql
-- Wakes for the writes of a burst that have committed, or whose server has gone: see src/postgres/db/burst-wakes.ts. Returns
-- JSON: the server_run, and the positions (from 1) of the writes whose transactions have ended.
--
-- @param p_writes a list of objects with the write's server_run as `server`, its transaction's `id`, and the wake's `subject`
-- @param p_payloads a list of further notifications
CREATE OR REPLACE FUNCTION "millrace"."wake_committed"(p_writes json, p_payloads json) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_server text := "millrace"."server_run"();
  v_ended bigint[];
  v_subjects text[];
BEGIN
  SELECT array_agg(s.position) FILTER (WHERE s.status <> 'in progress'), array_agg(DISTINCT s.subject) FILTER (WHERE s.status = 'committed')
    INTO v_ended, v_subjects
    FROM (
      SELECT w.position, w.subject, coalesce(CASE WHEN w.server = v_server THEN pg_xact_status(w.id) END, 'committed') AS status
        FROM ROWS FROM (json_to_recordset(p_writes) AS (server text, id xid8, subject text)) WITH ORDINALITY AS w (server, id, subject, position)
        -- a transaction that commits between two readings would count as ended, and not as committed
        OFFSET 0) s;
  PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', p.payload)
    FROM unnest(v_subjects || ARRAY(SELECT json_array_elements_text(p_payloads))) AS p (payload);
  RETURN json_build_array(v_server, v_ended);
END
$$;
