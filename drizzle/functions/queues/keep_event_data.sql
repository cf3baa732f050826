-- Gives runs a copy of the data that they share with events that are deleted (J3). It is a trigger, so that it covers
-- retention, erasures, and the statements of operators.
--
-- A call of route_to_job may be about to share one of these events. So this first locks the triggers of jobs that haven't
-- passed them, which waits for that call and keeps later ones out. Above READ COMMITTED, it fails if there was one. A
-- trigger that is too new to be seen here only shares events that are newer still.
CREATE OR REPLACE FUNCTION "millrace"."keep_event_data"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) SET enable_nestloop = on AS $$
DECLARE
  v_stream record;
  v_run record;
BEGIN
  IF TG_OP = 'TRUNCATE' THEN
    PERFORM FROM "millrace"."job_triggers" t WHERE t.shares_after IS NOT NULL FOR SHARE SKIP LOCKED;
    UPDATE "millrace"."run_events" r SET data = "millrace"."event_data"(r.run_id) WHERE r.data IS NULL;
    RETURN NULL;
  END IF;
  FOR v_stream IN SELECT g.stream_id AS id, max(g."offset") AS last FROM gone g GROUP BY g.stream_id ORDER BY g.stream_id LOOP
    PERFORM FROM "millrace"."job_triggers" t
      WHERE t.stream_id = v_stream.id AND t."offset" < v_stream.last AND t.shares_after < v_stream.last
      ORDER BY t.queue_id FOR SHARE;
  END LOOP;
  FOR v_run IN
    SELECT r.run_id, g.data FROM gone g CROSS JOIN LATERAL (
      SELECT r.run_id FROM "millrace"."run_events" r
        WHERE r.stream_id = g.stream_id AND r."offset" = g."offset" AND r.data IS NULL OFFSET 0) r
  LOOP
    UPDATE "millrace"."run_events" r SET data = v_run.data WHERE r.run_id = v_run.run_id;
  END LOOP;
  RETURN NULL;
END
$$;
CREATE OR REPLACE TRIGGER keep_event_data AFTER DELETE ON "millrace"."events" REFERENCING OLD TABLE AS gone
  FOR EACH STATEMENT EXECUTE FUNCTION "millrace"."keep_event_data"();
CREATE OR REPLACE TRIGGER keep_all_event_data BEFORE TRUNCATE ON "millrace"."events"
  FOR EACH STATEMENT EXECUTE FUNCTION "millrace"."keep_event_data"();
