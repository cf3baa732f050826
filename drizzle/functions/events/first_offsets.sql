-- The offset of a tenant's oldest event in each stream that has any, by the stream's name. Trims and erasures delete the
-- oldest events first, so this shows how far they have come.
CREATE OR REPLACE FUNCTION "millrace"."first_offsets"(p_tenant text) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
BEGIN
  RETURN (
    SELECT coalesce(jsonb_object_agg(s.name, f."offset"), '{}') FROM "millrace"."streams" s CROSS JOIN LATERAL (
      SELECT e."offset" FROM "millrace"."events" e WHERE e.tenant = p_tenant AND e.stream_id = s.id AND e."offset" > s.starts_after
        ORDER BY e."offset" LIMIT 1) f);
END
$$;
