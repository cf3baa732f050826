-- Publishes the events of millrace.jobs that are due (J10), and returns how many. With p_stalls, it also looks for stalled
-- jobs, if anybody listens. If another call is at it, this one does nothing, and next_alert_at tells what that has left.
CREATE OR REPLACE FUNCTION "millrace"."publish_alerts"(p_stalls boolean) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) SET enable_nestloop = on AS $$
DECLARE
  v_stalls boolean := p_stalls AND "millrace"."has_alert_listener"();
  v_events record;
BEGIN
  IF NOT v_stalls AND NOT EXISTS (SELECT FROM "millrace"."failure_alerts"() f WHERE f.o_due_at <= clock_timestamp()) THEN
    RETURN 0;
  ELSIF NOT pg_try_advisory_xact_lock("millrace"."key_lock"(0, E'\nalerts')) THEN
    RETURN 0;
  END IF;
  SELECT array_agg(e.type) AS types, array_agg(e.data) AS data INTO v_events
    FROM (
      SELECT 'job.failed', "millrace"."report_failures"(f.o_queue_id) FROM "millrace"."failure_alerts"() f
        WHERE CASE WHEN f.o_due_at <= clock_timestamp() THEN NOT "millrace"."has_refusals"() OR "millrace"."passes_alone"('alerts', f.o_queue_id::text,
          $sql$SELECT "millrace"."append_alerts"('{job.failed}', ARRAY["millrace"."report_failures"($1::integer)])$sql$, NULL) END
      UNION ALL
      SELECT 'job.stalled', s.data FROM "millrace"."report_stalls"() AS s (data) WHERE v_stalls
    ) e (type, data);
  PERFORM "millrace"."append_alerts"(v_events.types, v_events.data);
  RETURN coalesce(cardinality(v_events.types), 0);
END
$$;
