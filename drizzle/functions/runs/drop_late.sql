-- Of the runs that a claim can take, cancels those that are past their deadline, and returns the others (R16). With p_finishes,
-- the claim gives them a deadline for their end, which whoever calls cancel_overdue has to learn of. The claim has locked these runs
-- and their keys, so this doesn't wait for the runs that end with them (test/work/steps/locked-child.test.ts).
CREATE OR REPLACE FUNCTION "millrace"."drop_late"(p_queue_id integer, p_ids bigint[], p_finishes boolean) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_late bigint[];
  v_starts boolean;
BEGIN
  SELECT array_agg(m.id) FILTER (WHERE coalesce(m.finish_by, m.start_by) <= v_now), bool_or(m.finish_by IS NULL)
    INTO v_late, v_starts FROM "millrace"."messages" m WHERE m.id = ANY (p_ids);
  IF p_finishes AND v_starts THEN
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
  IF v_late IS NULL THEN
    RETURN p_ids;
  END IF;
  PERFORM "millrace"."cancel_late"(v_late, false);
  PERFORM "millrace"."put_off_uncancelled"(p_queue_id, v_late);
  -- some of the others may have been called by them
  RETURN (
    SELECT array_agg(u.id) FROM unnest(p_ids) AS u (id)
      WHERE u.id <> ALL (v_late) AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = u.id) IS NOT NULL);
END
$$;
