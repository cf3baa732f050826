-- Returns the events that wait for the jobs of an app, whose code then chooses what route_chosen does with them (J6, J7). It
-- holds nothing for the caller, so a crash costs nothing, and several callers may get the same events. src/work/jobs/offer-events.ts
-- describes the result.
--
-- A job's cancelling events come first, and its other pages end where those do. So when a run is created, every earlier
-- cancellation is done, and can't free a dedupe key too late. A job without pages is held back by an open transaction.
--
-- @param p_routings the `routing` of each job that the caller has, by name
CREATE OR REPLACE FUNCTION "millrace"."offer_events"(p_routings jsonb) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_job record;
  v_trigger "millrace"."job_triggers";
  v_page record;
  v_horizons jsonb := '{}';
  v_bytes bigint := 4194304;
  v_bound bigint;
  v_through bigint;
  v_waits boolean;
  v_pages text[];
  v_jobs text[];
BEGIN
  FOR v_job IN
    SELECT u.o_queue_id AS id, u.o_routing AS routing, j.declaration FROM "millrace"."unrouted_jobs"() u
      CROSS JOIN LATERAL (SELECT j.declaration FROM "millrace"."jobs" j WHERE j.queue_id = u.o_queue_id OFFSET 0) j
      WHERE p_routings ->> (j.declaration ->> 'name') = u.o_routing ORDER BY u.o_since
  LOOP
    EXIT WHEN v_bytes <= 0;
    v_bound := NULL;
    v_waits := false;
    v_pages := NULL;
    FOR v_trigger IN
      SELECT * FROM "millrace"."job_triggers" t WHERE t.queue_id = v_job.id AND t.routing = v_job.routing AND t.retired_at IS NULL
        ORDER BY t.cancels DESC, t."offset"
    LOOP
      -- First the horizon, then newer snapshots for the events: so none up to the horizon is missed.
      IF NOT v_horizons ? v_trigger.stream_id::text THEN
        v_horizons := v_horizons || jsonb_build_object(v_trigger.stream_id, ("millrace"."horizon"(v_trigger.stream_id)).o_horizon);
      END IF;
      v_through := (v_horizons ->> v_trigger.stream_id::text)::bigint;
      PERFORM "millrace"."skip_unwanted_events"(v_trigger, v_through);
      SELECT * INTO v_page FROM "millrace"."page_to_offer"(v_trigger, least(v_through, CASE WHEN NOT v_trigger.cancels THEN v_bound END),
        v_bytes, v_job.declaration ? CASE WHEN v_trigger.cancels THEN 'hasCancelKey' ELSE 'hasRunOptions' END);
      v_bytes := v_bytes - v_page.o_bytes;
      v_waits := v_waits OR v_page.o_waits;
      v_pages := v_pages || v_page.o_page;
      IF v_trigger.cancels THEN
        v_bound := least(v_bound, v_page.o_through);
      END IF;
    END LOOP;
    CONTINUE WHEN NOT v_waits;
    v_jobs := v_jobs || format('{"name":%s,"pages":[%s]}', v_job.declaration -> 'name', array_to_string(v_pages, ','));
  END LOOP;
  RETURN format('{"jobs":[%s],"more":%s,"streamIds":%s}', array_to_string(v_jobs, ','), (v_bytes <= 0)::text, to_json(ARRAY(
    SELECT DISTINCT t.stream_id FROM "millrace"."job_triggers" t WHERE t.routing IS NOT NULL AND t.retired_at IS NULL)));
END
$$;
