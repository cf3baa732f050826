-- Returns the offsets of the first p_limit events in a range that a trigger selects, and hasn't routed ahead.
CREATE OR REPLACE FUNCTION "millrace"."wanted_offsets"(
  p_trigger "millrace"."job_triggers",
  p_after bigint,
  p_through bigint,
  p_limit integer
) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_from jsonb := (
    SELECT o -> 'from' FROM "millrace"."jobs" j
      CROSS JOIN jsonb_array_elements(j.declaration -> CASE WHEN p_trigger.cancels THEN 'cancelOn' ELSE 'on' END) o
      WHERE j.queue_id = p_trigger.queue_id
        AND o ->> 'stream' = (SELECT s.name FROM "millrace"."streams" s WHERE s.id = p_trigger.stream_id));
BEGIN
  RETURN ARRAY(
    SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = p_trigger.stream_id AND e."offset" > p_after AND e."offset" <= p_through
        AND (p_trigger.types IS NULL OR e.type = ANY (p_trigger.types) OR e.type LIKE ANY (p_trigger.type_patterns))
        AND (v_from IS NULL OR "millrace"."is_from"(v_from, e.origin, e.type, e.headers))
        AND (e."offset" = ANY (p_trigger.routed_ahead)) IS NOT TRUE
        AND e."offset" > coalesce((SELECT t.erase_through FROM "millrace"."tenants" t WHERE t.name = e.tenant), 0)
      ORDER BY e."offset" LIMIT p_limit);
END
$$;
