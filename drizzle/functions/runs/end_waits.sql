-- Ends the sleeps and timeouts of a run that are due, in the order of their times. Call it before another step of the run
-- ends, so that positions follow the database's clock even if no worker was there. It also gives a position
-- to the steps of commit_step. The caller has locked the run.
CREATE OR REPLACE FUNCTION "millrace"."end_waits"(p_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_row tid;
BEGIN
  FOR v_row IN
    SELECT s.ctid FROM "millrace"."steps" s
      WHERE s.run_id = p_id AND s.position IS NULL AND s.due_at <= v_now AND s.state IN ('waiting', 'succeeded')
      ORDER BY s.due_at
  LOOP
    UPDATE "millrace"."steps" s
      SET state = CASE WHEN s.kind = 'sleep' OR s.state = 'succeeded' THEN 'succeeded' ELSE 'timedOut' END,
          ended_at = greatest(s.due_at, s.started_at),
          position = (SELECT l.o_position + 1 FROM "millrace"."last_step"(p_id) l)
      WHERE s.ctid = v_row;
  END LOOP;
END
$$;
