-- Notes that a trigger, which the caller has locked, is done with the events up to p_through and with those in p_ahead. It
-- never moves back.
CREATE OR REPLACE FUNCTION "millrace"."advance_trigger"(
  p_trigger "millrace"."job_triggers",
  p_through bigint,
  p_ahead bigint[],
  p_seen bigint
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans) AS $$
BEGIN
  UPDATE "millrace"."job_triggers" t
    SET "offset" = greatest(t."offset", p_through), seen_through = greatest(t.seen_through, p_seen),
        shares_after = coalesce(t.shares_after, CASE WHEN NOT t.cancels THEN "millrace"."last_offset"() END),
        routed_ahead = (
          SELECT array_agg(DISTINCT a."offset") FROM unnest(t.routed_ahead || p_ahead) AS a ("offset")
            WHERE a."offset" > greatest(t."offset", p_through)),
        early_runs = (
          SELECT jsonb_object_agg(e.key, e.value) FROM jsonb_each(t.early_runs) e
            WHERE e.key::bigint > p_through AND (e.key::bigint = ANY (p_ahead)) IS NOT TRUE)
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_trigger.stream_id, p_trigger.queue_id, p_trigger.cancels);
  IF p_trigger.reserved_ids IS NOT NULL THEN
    PERFORM "millrace"."forget_reserved_ids"(p_trigger.stream_id, p_trigger.queue_id);
  END IF;
END
$$;
