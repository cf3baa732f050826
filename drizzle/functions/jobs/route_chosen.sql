-- Does what an app has chosen for the pages of offer_events, and moves the job's triggers in the same transaction (J3). It
-- ignores the events that another call has routed meanwhile, and all of them if a deploy has changed the job's `routing`.
-- src/work/jobs/route-chosen.ts describes the pages.
--
-- It locks all triggers of the job, so that a cancellation sees the runs of other calls, or they see its row in `cancellations`.
CREATE OR REPLACE FUNCTION "millrace"."route_chosen"(p_job text, p_routing text, p_pages jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_queue_id integer := (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_job);
  v_triggers "millrace"."job_triggers"[];
  v_trigger "millrace"."job_triggers";
  v_page record;
  v_routed bigint;
  v_horizon bigint;
BEGIN
  v_triggers := ARRAY(
    SELECT t FROM "millrace"."job_triggers" t WHERE t.queue_id = v_queue_id AND t.routing = p_routing AND t.retired_at IS NULL
      ORDER BY t.stream_id, t.cancels FOR UPDATE);
  IF p_pages @? '$[*] ? (@.cancels == true).choices[*]' THEN
    PERFORM "millrace"."cancel_for_events"(v_queue_id, p_routing, p_pages);
  END IF;
  FOREACH v_trigger IN ARRAY v_triggers LOOP
    SELECT * INTO v_page
      FROM jsonb_to_recordset(p_pages) AS p ("streamId" integer, cancels boolean, through bigint, seen bigint, ahead bigint[], choices jsonb)
      WHERE p."streamId" = v_trigger.stream_id AND p.cancels = v_trigger.cancels;
    CONTINUE WHEN NOT FOUND;
    IF NOT v_trigger.cancels THEN
      IF v_trigger.early_runs IS NOT NULL THEN
        v_page.choices := "millrace"."settle_early_runs"(v_trigger, v_page.choices, v_page.through, v_page.ahead);
      END IF;
      PERFORM "millrace"."start_chosen_runs"(v_trigger, v_page.choices);
    END IF;
    PERFORM "millrace"."advance_trigger"(v_trigger, v_page.through, v_page.ahead, v_page.seen);
  END LOOP;

  IF v_triggers = '{}' OR NOT EXISTS (SELECT FROM "millrace"."cancellations" c WHERE c.queue_id = v_queue_id) THEN
    RETURN;
  END IF;
  v_routed := "millrace"."last_offset"();
  FOR v_trigger IN
    SELECT * FROM "millrace"."job_triggers" t
      WHERE t.queue_id = v_queue_id AND t.routing IS NOT NULL AND t.retired_at IS NULL AND NOT t.cancels
  LOOP
    v_horizon := ("millrace"."horizon"(v_trigger.stream_id)).o_horizon;
    v_routed := least(v_routed, v_horizon, "millrace"."next_event"(v_trigger.stream_id, v_trigger."offset"));
  END LOOP;
  DELETE FROM "millrace"."cancellations" c WHERE c.queue_id = v_queue_id AND c."offset" <= v_routed;
END
$$;
