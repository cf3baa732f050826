-- The offset of a stream's first event after p_after; null: it has none.
CREATE OR REPLACE FUNCTION "millrace"."next_event"(p_stream_id integer, p_after bigint) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order) AS $$
BEGIN
  RETURN (
    SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = p_stream_id AND e."offset" > greatest(p_after, (SELECT s.starts_after FROM "millrace"."streams" s WHERE s.id = p_stream_id))
      ORDER BY e."offset" LIMIT 1);
END
$$;
