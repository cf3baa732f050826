-- Returns the next events after an offset that wait for a job, for a call by dedupe key. It changes nothing, and also shows
-- what open transactions hold back. Null: the job has another `routing`. src/work/jobs/early-runs.ts describes the result.
CREATE OR REPLACE FUNCTION "millrace"."offer_waiting"(p_job text, p_routing text, p_after bigint, p_through bigint) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans) AS $$
DECLARE
  v_triggers "millrace"."job_triggers"[] := ARRAY(
    SELECT t FROM "millrace"."job_triggers" t
      WHERE t.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_job) AND t.routing IS NOT NULL AND t.retired_at IS NULL);
  v_horizons jsonb;
  v_event record;
  v_events text[];
  v_count integer := 0;
  v_bytes bigint := 0;
BEGIN
  IF EXISTS (SELECT FROM unnest(v_triggers) t WHERE t.routing <> p_routing) THEN
    RETURN NULL;
  END IF;
  -- First the horizons, then a newer snapshot for the events: so none up to a horizon is missed.
  SELECT jsonb_object_agg(t.stream_id, ("millrace"."horizon"(t.stream_id)).o_horizon) INTO v_horizons FROM unnest(v_triggers) t;
  FOR v_event IN
    SELECT w.cancels, e.*, (SELECT s.name FROM "millrace"."streams" s WHERE s.id = w.stream_id) AS stream FROM (
        SELECT t.stream_id, t.cancels, u."offset" FROM "millrace"."job_triggers" t
          CROSS JOIN unnest("millrace"."waiting_offsets"(t, greatest(t."offset", p_after), p_through, 1000, true)) AS u ("offset")
          WHERE t.queue_id = (v_triggers[1]).queue_id AND t.routing = p_routing AND t.retired_at IS NULL
          ORDER BY u."offset", t.cancels DESC LIMIT 1000) w
      CROSS JOIN LATERAL (
        SELECT e.*, "millrace"."is_own_row"(e.xmin) AS is_own FROM "millrace"."events" e WHERE e.stream_id = w.stream_id AND e."offset" = w."offset" OFFSET 0) e
  LOOP
    EXIT WHEN v_bytes >= 4194304;
    v_count := v_count + 1;
    v_events[v_count] := format('{"streamId":%s,"cancels":%s,"isOwn":%s,"event":[%s,%s,%s]}', v_event.stream_id,
      v_event.cancels::text, v_event.is_own::text, json_build_array(v_event."offset", v_event.type, v_event.key),
      "millrace"."run_headers"(v_event.stream, v_event."offset", v_event.published_at, v_event.tenant, v_event.headers), v_event.data);
    v_bytes := v_bytes + octet_length(v_events[v_count]);
  END LOOP;
  RETURN format('{"horizons":%s,"more":%s,"events":[%s]}', coalesce(v_horizons, '{}'),
    (v_count = 1000 OR v_bytes >= 4194304)::text, array_to_string(v_events, ','));
END
$$;
