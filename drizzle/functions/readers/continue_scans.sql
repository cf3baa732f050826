-- Takes one step of each scan that is due, and that no other call is at. A scan that has finished starts again after 20 hours, so
-- that every run of a daily cron has one. Those of old rows only run once. o_removed counts dead letters.
CREATE OR REPLACE FUNCTION "millrace"."continue_scans"(p_limit integer, OUT o_removed integer, OUT o_more boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
DECLARE
  v_scan record;
  v_position text[];
BEGIN
  o_removed := 0;
  o_more := false;
  FOR v_scan IN SELECT s.name, s.position FROM "millrace"."scans" s WHERE s.due_at <= now() ORDER BY s.name FOR UPDATE SKIP LOCKED LOOP
    -- the scan of deliveries begins with the saved ones
    IF (SELECT "millrace"."forget_resends"(p_limit) >= p_limit WHERE v_scan.name = 'deliveries' AND v_scan.position[1] IS NULL) THEN
      v_position := '{}';
    ELSIF v_scan.name = 'deliveries' THEN
      SELECT t.o_position, t.o_removed INTO v_position, o_removed FROM "millrace"."tidy_deliveries"(v_scan.position, p_limit) t;
    ELSIF v_scan.name = 'failed events' THEN
      v_position := CASE WHEN "millrace"."forget_failed_events"(p_limit) THEN '{}'::text[] END;
    ELSIF v_scan.name = 'receipts' THEN
      v_position := "millrace"."tidy_receipts"(v_scan.position, p_limit);
    ELSIF v_scan.name = 'readers' THEN
      v_position := "millrace"."forget_readers"(v_scan.position, p_limit);
    ELSE
      v_position := "millrace"."trace_old_failures"(v_scan.name, v_scan.position, p_limit);
    END IF;
    UPDATE "millrace"."scans" s SET position = v_position, due_at = CASE
        WHEN v_position IS NOT NULL THEN s.due_at WHEN starts_with(s.name, 'old ') THEN 'infinity' ELSE now() + interval '20 hours' END
      WHERE s.name = v_scan.name;
    o_more := o_more OR v_position IS NOT NULL;
  END LOOP;
END
$$;
