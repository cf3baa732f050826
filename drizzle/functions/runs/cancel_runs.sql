-- Cancels runs of any jobs and in any state, with their called_runs (R5, R14, R15). Every cancellation goes through this.
-- Returns those of p_ids that it has cancelled, or whose called runs it has: see try_cancel. It closes those that have failed (R25).
--
-- It never waits for a run or a key while it has others. So a caller may hold triggers and dedupe rows, which come before those
-- (docs/contributing/locks.md). One that holds other messages or keys passes p_wait = false, which skips the runs that are busy.
--
-- @param p_reason the error of the runs; null: none
-- @param p_called also the runs of their `step.call`s
-- @param p_running false: spare those of p_ids that a worker has
CREATE OR REPLACE FUNCTION "millrace"."cancel_runs"(
  p_ids bigint[],
  p_reason text,
  p_called boolean,
  p_wait boolean DEFAULT true,
  p_running boolean DEFAULT true
)
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_tried record;
  v_tries integer := 10;
BEGIN
  IF p_running AND current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'runs are cancelled at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  LOOP
    SELECT * INTO v_tried FROM "millrace"."try_cancel"(p_ids, p_reason, p_called, p_running, v_tries);
    IF v_tried.o_ids IS NOT NULL THEN
      RETURN v_tried.o_ids;
    END IF;
    EXIT WHEN NOT p_wait;
    -- waits for the lock, and the exception gives it back
    BEGIN
      PERFORM pg_advisory_xact_lock(v_tried.o_busy_lock);
      PERFORM FROM "millrace"."messages" m WHERE m.id = v_tried.o_busy_run FOR UPDATE;
      IF NOT FOUND THEN
        PERFORM FROM "millrace"."dead_letters" d WHERE d.id = v_tried.o_busy_run FOR UPDATE;
      END IF;
      RAISE no_data_found;
    EXCEPTION WHEN no_data_found THEN
      v_tries := least(2 * v_tries, 200);
    END;
  END LOOP;
  RETURN ARRAY(
    SELECT unnest(t.o_ids) FROM unnest(p_ids) AS u (id)
      CROSS JOIN LATERAL "millrace"."try_cancel"(ARRAY[u.id], p_reason, p_called, p_running, 0) t
      WHERE cardinality(p_ids) > 1);
END
$$;
