-- Creates the messages for new events, one page for each trigger. Calls don't wait for each other. It leaves the events
-- of a trigger with a `routing` to the app: see offer_events.
--
-- o_more: call again. o_held: an open transaction or another call holds back some events, and may wake nobody. o_horizons: see refresh_backlog.
CREATE OR REPLACE FUNCTION "millrace"."route_to_triggers"(OUT o_routed integer, OUT o_more boolean, OUT o_held boolean, OUT o_horizons jsonb)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  v_trigger record;
  v_page record;
  v_stream_id integer;
  v_horizon bigint;
  v_has_refusals boolean;
BEGIN
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'events are routed at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  o_routed := 0;
  o_more := false;
  o_held := false;
  o_horizons := '{}';
  FOR v_trigger IN
    SELECT t.stream_id, t.queue_id, t.routing, t.consumer, t AS whole, h.head FROM "millrace"."job_triggers" t
      CROSS JOIN LATERAL (
        SELECT e."offset" AS head FROM "millrace"."events" e WHERE e.stream_id = t.stream_id AND e."offset" > t."offset" ORDER BY e."offset" DESC LIMIT 1) h
      WHERE t.retired_at IS NULL
      ORDER BY t.stream_id, t.queue_id
  LOOP
    -- First the horizon, then newer snapshots for the events: so none up to the horizon is missed.
    IF v_stream_id IS DISTINCT FROM v_trigger.stream_id THEN
      v_stream_id := v_trigger.stream_id;
      v_horizon := ("millrace"."horizon"(v_stream_id)).o_horizon;
      o_horizons := o_horizons || jsonb_build_object(v_stream_id, v_horizon);
    END IF;
    v_has_refusals := coalesce(v_has_refusals, "millrace"."has_refusals"());
    CONTINUE WHEN v_has_refusals AND NOT "millrace"."passes_alone"('events', v_trigger.queue_id || ' ' || v_stream_id, CASE
      WHEN v_trigger.consumer IS NOT NULL THEN 'SELECT "millrace"."route_to_consumer"($2[1]::integer, $2[2]::integer, $2[3])'
      ELSE 'SELECT "millrace"."route_to_job"($2[1]::integer, $2[2]::integer, $2[3])' END, ARRAY[v_stream_id, v_trigger.queue_id, v_horizon]);
    IF v_trigger.consumer IS NOT NULL THEN
      SELECT * INTO v_page FROM "millrace"."route_to_consumer"(v_stream_id, v_trigger.queue_id, v_horizon);
    ELSIF v_trigger.routing IS NULL THEN
      SELECT * INTO v_page FROM "millrace"."route_to_job"(v_stream_id, v_trigger.queue_id, v_horizon);
    ELSE
      SELECT 0 AS o_routed, "millrace"."skip_unwanted_events"(v_trigger.whole, v_horizon) AS o_more INTO v_page;
      -- for a forwarder, which wakes the app
      PERFORM "millrace"."wake_queue"(j.queue_id) FROM "millrace"."jobs" j
        WHERE j.queue_id = v_trigger.queue_id AND (SELECT d.url FROM "millrace"."deployments" d WHERE d.id = j.deployment_id) IS NOT NULL;
    END IF;
    o_routed := o_routed + v_page.o_routed;
    o_more := o_more OR coalesce(v_page.o_more, false);
    o_held := o_held OR v_page.o_more IS NULL OR v_trigger.head > v_horizon;
  END LOOP;
END
$$;
