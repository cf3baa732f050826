-- The part of cancel_circular_calls for cycles through the keys of other runs, as when two runs call each other's keys (J12). It cancels the
-- called runs with which p_id has closed such a cycle. Returns false if it can't tell yet, so that the run has to look again.
--
-- Runs that are parked at the same moment don't see each other. So each tries a lock on its own id, and a shared one on each other run before
-- it reads that. One of them then fails to get a lock. It follows up to 200 runs beyond its own calls.
CREATE OR REPLACE FUNCTION "millrace"."cancel_deadlocked_calls"(p_id bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order) AS $$
DECLARE
  -- runs share locks, or a statement that parks many could fill Postgres's lock table
  v_locks CONSTANT integer := 1024;
  v_is_sure boolean := pg_try_advisory_xact_lock("millrace"."key_lock"(0, E'\nparks ' || p_id % v_locks));
  -- p_id with the runs that it has called, at any depth; and the others that those wait for
  v_own bigint[] := '{}';
  v_others bigint[] := '{}';
  v_next bigint[] := ARRAY[p_id];
  -- parallel: who waits, in which step, for whom
  v_waiters bigint[];
  v_steps text[];
  v_blockers bigint[];
  v_stuck bigint[];
  v_call record;
BEGIN
  WHILE v_next IS NOT NULL LOOP
    v_own := v_own || v_next;
    SELECT v_waiters || array_agg(u.id), v_steps || array_agg(b.o_step), v_blockers || array_agg(b.o_id),
        array_agg(b.o_id) FILTER (WHERE b.o_step IS NOT NULL AND b.o_id IS NOT NULL)
      INTO v_waiters, v_steps, v_blockers, v_next FROM unnest(v_next) AS u (id) CROSS JOIN LATERAL "millrace"."blockers_of"(u.id) b;
  END LOOP;
  WHILE array_position(v_steps, NULL) IS NOT NULL LOOP
    v_next := ARRAY(SELECT unnest(array_remove(v_blockers, NULL)) EXCEPT SELECT unnest(v_own || v_others) LIMIT 200 - cardinality(v_others));
    EXIT WHEN v_next = '{}';
    v_others := v_others || v_next;
    v_is_sure := (SELECT bool_and(pg_try_advisory_xact_lock_shared("millrace"."key_lock"(0, E'\nparks ' || u.id % v_locks)))
      FROM unnest(v_next) AS u (id)) AND v_is_sure;
    SELECT v_waiters || array_agg(u.id), v_steps || array_agg(b.o_step), v_blockers || array_agg(b.o_id)
      INTO v_waiters, v_steps, v_blockers FROM unnest(v_next) AS u (id) CROSS JOIN LATERAL "millrace"."blockers_of"(u.id) b;
  END LOOP;

  IF p_id = ANY (v_blockers) THEN
    -- a run stays stuck as long as each of its steps waits for a stuck run
    v_next := v_own || v_others;
    LOOP
      v_stuck := v_next;
      v_next := ARRAY(
        SELECT s.waiter FROM (
          SELECT w.waiter, bool_or(w.blocker IN (SELECT unnest(v_stuck))) IS TRUE AS is_stuck
            FROM unnest(v_waiters, v_steps, v_blockers) AS w (waiter, step, blocker) GROUP BY w.waiter, w.step) s
          GROUP BY s.waiter HAVING bool_and(s.is_stuck));
      EXIT WHEN cardinality(v_next) = cardinality(v_stuck);
    END LOOP;
    FOR v_call IN
      WITH RECURSIVE waits AS (
        SELECT * FROM unnest(v_waiters, v_steps, v_blockers) AS w (waiter, step, blocker) WHERE w.waiter = ANY (v_stuck) AND p_id = ANY (v_stuck)
      ), behind (id) AS (
        SELECT p_id UNION SELECT w.waiter FROM behind b JOIN waits w ON w.blocker = b.id
      )
      SELECT w.blocker, array_agg(w.waiter) AS ids FROM waits w
        WHERE w.step IS NULL AND w.waiter = ANY (v_own) AND w.blocker IN (SELECT b.id FROM behind b) GROUP BY w.blocker
    LOOP
      v_is_sure := v_call.ids <@ "millrace"."cancel_runs"(v_call.ids, "millrace"."circular_reason"(v_call.blocker), false, false, false)
        AND v_is_sure;
    END LOOP;
  END IF;

  IF v_others <> '{}' AND "millrace"."will_call_keys"(v_others) THEN
    RETURN false;
  END IF;
  IF "millrace"."will_call_keys"(ARRAY[p_id]) THEN
    -- its next inputs can only close a cycle with a called run that waits for one of its keys
    RETURN v_is_sure AND NOT EXISTS (
      SELECT FROM "millrace"."call_chain"(p_id) c CROSS JOIN LATERAL (
          SELECT m.id FROM "millrace"."messages" m
            WHERE m.queue_id = c.o_queue_id AND m.state <> 'done' AND m.key BETWEEN c.o_key AND c.o_key ORDER BY m.key, m.id LIMIT 200) m
        WHERE m.id <> c.o_id AND "millrace"."caller_of"(m.id) IS NOT NULL);
  END IF;
  RETURN v_is_sure;
END
$$;
