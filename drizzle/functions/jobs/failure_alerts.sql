-- Lists the jobs that have unreported failures, each with the time at which they may be reported.
CREATE OR REPLACE FUNCTION "millrace"."failure_alerts"() RETURNS TABLE (o_queue_id integer, o_due_at timestamptz)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) SET enable_nestloop = on AS $$
BEGIN
  o_queue_id := 0;
  LOOP
    SELECT f.queue_id, greatest(f.at, (SELECT a.paused_until FROM "millrace"."job_alerts" a WHERE a.queue_id = f.queue_id),
        "millrace"."set_aside_until"('{alerts}', f.queue_id::text))
      INTO o_queue_id, o_due_at
      FROM "millrace"."unreported_failures" f WHERE f.queue_id > o_queue_id ORDER BY f.queue_id, f.at LIMIT 1;
    EXIT WHEN NOT FOUND;
    RETURN NEXT;
  END LOOP;
END
$$;
