-- Sends a signal to a run. Returns a SignalOutcome: see src/base/api/run.ts. p_id is null if the caller has found no run. It only
-- locks the run's message, which a user's transaction then keeps.
CREATE OR REPLACE FUNCTION "millrace"."signal_run"(p_id bigint, p_name text, p_value json) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_has record;
BEGIN
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'signals are sent at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  IF NOT "millrace"."lock_run"(p_id) THEN
    RETURN CASE WHEN p_id IS NULL THEN 'unknown' ELSE 'ended' END;
  END IF;
  IF NOT "millrace"."answer_step"(p_id, p_name, 'signal', p_value, NULL) THEN
    RETURN (SELECT CASE s.state WHEN 'timedOut' THEN 'late' ELSE 'duplicate' END
      FROM "millrace"."steps" s WHERE s.run_id = p_id AND s.name = p_name AND s.kind = 'signal');
  END IF;
  SELECT count(*) FILTER (WHERE s.seen IS NULL) AS early, sum(s.bytes) AS bytes INTO v_has
    FROM "millrace"."steps" s WHERE s.run_id = p_id;
  IF v_has.early > 1000 OR v_has.bytes > 16777216 THEN
    RAISE EXCEPTION 'the signal does not fit: a run keeps up to 1000 early signals, and 16 MiB in all' USING ERRCODE = 'MR006';
  END IF;
  RETURN 'accepted';
END
$$;
