-- Of runs that are about to be cancelled for their `finishWithinMs`, gives a dead letter to those that were failing, or that have
-- called a run that was (R16). So they are in the groups of failures, and can be retried. Returns their ids; null: there are none. The
-- caller has locked their messages, and deletes them afterwards.
CREATE OR REPLACE FUNCTION "millrace"."bury_late"(p_ids bigint[]) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_id bigint;
  v_error text;
  v_buried bigint[];
BEGIN
  FOREACH v_id IN ARRAY p_ids LOOP
    SELECT CASE WHEN f.id <> v_id THEN format('called run %s: ', f.id) ELSE '' END || f.error INTO v_error
      FROM (SELECT u.id, "millrace"."open_failure"(u.id) AS error
        FROM unnest(("millrace"."run_tree"(ARRAY[v_id], true)).o_ids) AS u (id) OFFSET 0) f
      WHERE f.error IS NOT NULL LIMIT 1;
    CONTINUE WHEN v_error IS NULL;
    INSERT INTO "millrace"."dead_letters" (id, queue_id, priority, attempts, max_attempts, lease_ms,
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, died_at, reason)
      SELECT m.id, m.queue_id, m.priority, m.attempts, m.max_attempts, m.lease_ms,
          m.backoff_base_ms, m.backoff_max_ms, m.backoff_factor, m.sent_at, m.type, m.key, "millrace"."data_of"(m.id, m.data), m.headers,
          clock_timestamp(), "millrace"."late_reason"() || '; last error: ' || v_error
        FROM "millrace"."messages" m WHERE m.id = v_id;
    v_buried := v_buried || v_id;
  END LOOP;
  RETURN v_buried;
END
$$;
