-- Ends the early runs' wait for settle_early_runs, when their trigger will never call it. The caller has locked the trigger.
-- Their events count as routed, and decide_run gives them their options. It waits for those of p_unwanted that are busy, because they
-- would otherwise run under both names.
--
-- @param p_unwanted runs to cancel instead. Their events still wait
CREATE OR REPLACE FUNCTION "millrace"."release_early_runs"(p_trigger "millrace"."job_triggers", p_unwanted bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_cancelled bigint[] := '{}';
BEGIN
  IF p_unwanted <> '{}' THEN
    v_cancelled := "millrace"."cancel_runs"(p_unwanted, 'a job with another name has taken over its event', true);
  END IF;
  UPDATE "millrace"."job_triggers" t
    SET early_runs = NULL, routed_ahead = t.routed_ahead || ARRAY(
      SELECT n."offset" FROM jsonb_each_text(t.early_runs) e
        JOIN "millrace"."run_events" n ON n.run_id = e.value::bigint AND n."offset" = e.key::bigint
        WHERE n.run_id <> ALL (v_cancelled))
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_trigger.stream_id, p_trigger.queue_id, false);
END
$$;
