-- Moves a trigger that only the app can route past the events that it doesn't select. So those wake no app, and retention
-- doesn't wait for one. Returns whether to call again; null: another call has the trigger.
CREATE OR REPLACE FUNCTION "millrace"."skip_unwanted_events"(p_trigger "millrace"."job_triggers", p_horizon bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_next bigint := "millrace"."next_event"(p_trigger.stream_id, p_trigger."offset");
  v_end bigint := least(p_horizon, v_next + 100000);
  v_wanted bigint;
BEGIN
  IF (v_next <= p_horizon) IS NOT TRUE OR "millrace"."wanted_offsets"(p_trigger, v_next - 1, v_next, 1) <> '{}' THEN
    RETURN false;
  END IF;
  -- read again, because a deploy may have changed what it selects
  SELECT * INTO p_trigger FROM "millrace"."job_triggers" t
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_trigger.stream_id, p_trigger.queue_id, p_trigger.cancels) AND t.retired_at IS NULL
    FOR UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  v_wanted := ("millrace"."wanted_offsets"(p_trigger, p_trigger."offset", v_end, 1))[1];
  PERFORM "millrace"."advance_trigger"(p_trigger, coalesce(v_wanted - 1, v_end), NULL, NULL);
  RETURN v_wanted IS NULL AND v_end < p_horizon;
END
$$;
