-- Call this after settling messages with these keys in the same transaction. It releases the next ones and wakes
-- workers. It also wakes them if the next one wasn't blocked, because a claim may have skipped the key in the
-- meantime. It waits for their locks, so pass all keys in one call, after finish_runs.
CREATE OR REPLACE FUNCTION "millrace"."release_keys"(p_queue_id integer, p_keys text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  -- With an older snapshot, it wouldn't see which messages are blocked, and they would never be released.
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'messages with a key are settled at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  PERFORM "millrace"."lock_keys"(p_queue_id, p_keys);
  PERFORM "millrace"."unblock_heads"(p_queue_id, p_keys);
  PERFORM "millrace"."wake_line"(j.limit_id, k.key) FROM "millrace"."job_limits" j CROSS JOIN (SELECT DISTINCT unnest(p_keys) AS key) k
    WHERE j.queue_id = p_queue_id AND j.option = 'keyConcurrency';
  -- ack_and_claim decides after its claim whether anything is left for others
  IF current_setting('millrace.claims_next', true) = 'on' THEN
    RETURN;
  END IF;
  IF EXISTS (SELECT FROM unnest(p_keys) AS u (key) CROSS JOIN LATERAL "millrace"."head_of_key"(p_queue_id, u.key)) THEN
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
END
$$;
