-- The first of a webhook's types or patterns that matches no described type and no recent event. Null if there is none, or if the
-- stream describes no types. Recent are the newest 1,000 events of the stream, and those of the tenant.
--
-- The answer depends on nothing that is hidden from the caller, provided that p_types has no entry beyond p_link_types.
--
-- @param p_had the types that the webhook has already, and may keep
-- @param p_link_types those of the caller's portal link; null: all. They stand for "all events", so they are never refused
-- @param p_is_customer only the tenant's events count
CREATE OR REPLACE FUNCTION "millrace"."unmatched_type"(
  p_stream_id integer,
  p_tenant text,
  p_types text[],
  p_had text[],
  p_link_types text[],
  p_is_customer boolean
) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order) AS $$
DECLARE
  v_described CONSTANT text[] := ARRAY(SELECT t.type FROM "millrace"."event_types" t WHERE t.stream_id = p_stream_id);
  v_start CONSTANT bigint := (SELECT s.starts_after FROM "millrace"."streams" s WHERE s.id = p_stream_id);
BEGIN
  IF NOT EXISTS (SELECT FROM unnest(v_described) d (type) WHERE "millrace"."selects_event"(p_link_types, NULL, d.type, NULL, NULL)) THEN
    RETURN NULL;
  END IF;
  RETURN (
    WITH known (type) AS MATERIALIZED (
      SELECT unnest(v_described)
      UNION ALL
      -- read_tenant_events explains `= ANY` and the order
      (SELECT e.type FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e.tenant = ANY (ARRAY[p_tenant]) AND e."offset" > v_start
        ORDER BY e.tenant DESC, e."offset" DESC LIMIT 1000)
      UNION ALL
      (SELECT e.type FROM "millrace"."events" e WHERE NOT p_is_customer AND e.stream_id = p_stream_id AND e."offset" > v_start
        ORDER BY e."offset" DESC LIMIT 1000))
    SELECT u.entry FROM unnest(p_types) u (entry)
      WHERE (u.entry = ANY (p_had || p_link_types)) IS NOT TRUE AND NOT EXISTS (
        SELECT FROM known k WHERE k.type = u.entry OR right(u.entry, 1) = '*' AND starts_with(k.type, left(u.entry, -1)) OFFSET 0)
      LIMIT 1);
END
$$;
