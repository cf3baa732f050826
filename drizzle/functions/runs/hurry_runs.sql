-- Ends the pause before the next attempt of runs and their steps (R7), and returns how many runs that were. One that only waits
-- for a rate limit goes on waiting. Of several runs, it skips those that somebody has locked. The caller ensures that they are runs of
-- p_job, whose workers it wakes.
CREATE OR REPLACE FUNCTION "millrace"."hurry_runs"(p_job text, p_ids bigint[]) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_ids bigint[];
BEGIN
  IF cardinality(p_ids) = 1 THEN
    PERFORM FROM "millrace"."messages" m WHERE m.id = p_ids[1] AND m.state || '' = 'delayed' AND "millrace"."open_failure"(m.id) IS NOT NULL
      FOR UPDATE;
  END IF;
  v_ids := ARRAY(
    SELECT m.id FROM "millrace"."messages" m
      WHERE m.id = ANY (p_ids) AND m.state || '' = 'delayed' AND (m.paced_until = m.due_at) IS NOT TRUE
        AND "millrace"."open_failure"(m.id) IS NOT NULL
      FOR UPDATE SKIP LOCKED);
  IF v_ids <> '{}' THEN
    UPDATE "millrace"."messages" m SET state = 'ready', due_at = NULL WHERE m.id = ANY (v_ids);
    UPDATE "millrace"."steps" s SET due_at = least(s.due_at, now())
      WHERE s.run_id = ANY (v_ids) AND s.position IS NULL AND s.state = 'pending' AND s.attempts > 0 AND s.error IS NOT NULL;
    PERFORM "millrace"."wake_queue"(q.id) FROM "millrace"."queues" q WHERE q.name = p_job;
  END IF;
  RETURN cardinality(v_ids);
END
$$;
