-- Takes a job out of the lines of its shared limits of these kinds, in all ('') or for one key, and wakes those that are next.
-- The caller has the locks of the limits.
CREATE OR REPLACE FUNCTION "millrace"."leave_lines"(p_queue_id integer, p_key text, p_kinds integer[], p_now timestamptz) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_rule record;
  v_run_id bigint;
BEGIN
  FOR v_rule IN
    SELECT j.* FROM "millrace"."job_limits" j WHERE j.queue_id = p_queue_id AND j.per_key = (p_key <> '') AND j.kind = ANY (p_kinds)
  LOOP
    DELETE FROM "millrace"."limit_waits" w WHERE w.subject = "millrace"."line_of"(v_rule.limit_id, p_key) AND w.queue_id = p_queue_id
      RETURNING w.run_id INTO v_run_id;
    CONTINUE WHEN NOT FOUND;
    -- Another run of the key may have used the job's turn. Without its row in the line, nobody would wake the run that has waited (N6).
    IF v_run_id IS NOT NULL THEN
      PERFORM "millrace"."release_waiter"(v_run_id, NULL);
    END IF;
    -- whoever frees a place wakes the line, but for a rate, the first one has to learn its time
    CONTINUE WHEN v_rule.kind = 2 AND ("millrace"."limit_places"(v_rule.limit_id, p_key, p_now)).o_taken >= v_rule.amount;
    PERFORM "millrace"."wake_line"(v_rule.limit_id, p_key);
  END LOOP;
END
$$;
