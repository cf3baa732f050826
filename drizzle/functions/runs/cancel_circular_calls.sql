-- For a run that was just parked: cancels the called runs that can never start, because they are in an ordered key behind a run that
-- waits for them (J12). That fails the steps that have called them. Whichever run closes such a circle is parked last, so nobody else
-- has to look. A caller that also waits for a time, a signal or another call may end without the answer, so it closes none.
--
-- save_steps has locked the run and its key, so this only tries other locks.
CREATE OR REPLACE FUNCTION "millrace"."cancel_circular_calls"(p_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) SET enable_nestloop = on AS $$
DECLARE
  -- far less than Postgres has stack for
  v_depth CONSTANT integer := 50;
  v_holder record;
  v_ids bigint[];
  v_holds_key boolean := false;
  v_is_sure boolean := true;
BEGIN
  FOR v_holder IN
    SELECT c.* FROM "millrace"."call_chain"(p_id) WITH ORDINALITY c WHERE c.o_key IS NOT NULL
      AND (SELECT "millrace"."key_places"(q.key_concurrency, q.key_order) FROM "millrace"."queues" q WHERE q.id = c.o_queue_id) IS NULL
  LOOP
    v_holds_key := true;
    CONTINUE WHEN "millrace"."runs_behind"(p_id, v_holder.o_queue_id, v_holder.o_key, v_depth) IS NULL;
    -- without the lock, two runs of one caller that are parked together would each take the other for its way out
    IF pg_try_advisory_xact_lock("millrace"."key_lock"(0, E'\n' || v_holder.o_id))
      AND (SELECT bool_and(c.o_is_parked) FROM "millrace"."call_chain"(p_id) WITH ORDINALITY c WHERE c.ordinality <= v_holder.ordinality) THEN
      v_ids := "millrace"."runs_behind"(v_holder.o_id, v_holder.o_queue_id, v_holder.o_key, v_depth);
      CONTINUE WHEN v_ids IS NULL;
      CONTINUE WHEN v_ids <@ "millrace"."cancel_runs"(array_remove(v_ids, NULL),
        "millrace"."circular_reason"(v_holder.o_id), false, false, false);
    END IF;
    v_is_sure := false;
  END LOOP;
  IF v_holds_key THEN
    v_is_sure := "millrace"."cancel_deadlocked_calls"(p_id) AND v_is_sure;
  END IF;
  IF NOT v_is_sure THEN
    -- Another run may be parked at this moment without seeing this one, a lock was busy, or a fan-out has yet to get there. That can
    -- take days, so it looks ever more rarely (R6).
    UPDATE "millrace"."messages" m SET due_at = least(m.due_at, clock_timestamp() + greatest(interval '5 seconds', (
        SELECT least(interval '1 hour', clock_timestamp() - max(s.started_at)) FROM "millrace"."steps" s WHERE s.run_id = p_id AND s.position IS NULL)))
      WHERE m.id = p_id AND m.state || '' = 'delayed';
  END IF;
END
$$;
