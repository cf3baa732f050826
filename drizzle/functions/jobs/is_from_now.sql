-- Like is_from, for an event that has committed after the caller's statement began. It is VOLATILE, so it has a newer snapshot.
CREATE OR REPLACE FUNCTION "millrace"."is_from_now"(p_from jsonb, p_stream_id integer, p_offset bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  RETURN (
    SELECT "millrace"."is_from"(p_from, e.origin, e.type, e.headers) FROM "millrace"."events" e
      WHERE e.stream_id = p_stream_id AND e."offset" = p_offset);
END
$$;
