-- Sends dead letters of a queue again, the oldest first, with the same ids and a new set of attempts: those in
-- p_ids, or all if it is null. A generic plan would compare every dead letter with every id.
--
-- For runs, it first waits for their failed callers (lock_callers). It skips dead letters that are locked. It needs no locks of keys,
-- because the messages return as ready, and claims block those that have to wait.
CREATE OR REPLACE FUNCTION "millrace"."redrive_dead_letters"(p_queue text, p_ids bigint[], p_limit integer) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (nested_loops) SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  v_queue_id integer;
  v_is_job boolean;
  v_ids bigint[];
BEGIN
  SELECT q.id, q.is_job INTO v_queue_id, v_is_job FROM "millrace"."queues" q WHERE q.name = p_queue;
  IF v_is_job THEN
    PERFORM "millrace"."lock_callers"(ARRAY(
      SELECT d.id FROM "millrace"."dead_letters" d
        WHERE d.queue_id = v_queue_id AND (p_ids IS NULL OR d.id = ANY (p_ids)) ORDER BY d.id LIMIT p_limit));
  END IF;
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
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, last_error, stamp, tenant, started)
      SELECT g.id, g.queue_id, 'ready', g.priority, 0, g.max_attempts, g.lease_ms,
          g.backoff_base_ms, g.backoff_max_ms, g.backoff_factor, g.sent_at, g.type, g.key, g.data, g.headers, g.reason,
          pg_sequence_last_value('"millrace"."messages_id_seq"'),
          coalesce((SELECT r.tenant FROM "millrace"."runs" r WHERE r.id = g.id), ''), true
        FROM gone g
      RETURNING id
  )
  SELECT array_agg(s.id ORDER BY s.id) INTO v_ids FROM sent s;
  IF v_ids IS NOT NULL THEN
    -- they run even if they were replaced: see replace_messages
    DELETE FROM "millrace"."dedupe_keys" k
      WHERE k.queue_id = v_queue_id AND k.key = ANY (ARRAY(SELECT E'\n' || unnest(v_ids)));
    IF v_is_job THEN
      PERFORM "millrace"."reopen_runs"(v_ids);
      PERFORM "millrace"."resume_callers"("millrace"."failed_callers"(v_ids));
    END IF;
    PERFORM "millrace"."wake_queue"(v_queue_id);
  END IF;
  RETURN coalesce(v_ids, '{}');
END
$$;
