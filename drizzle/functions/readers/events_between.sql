-- Lists the first p_limit events of a stream from p_from to p_through, in order.
--
-- @param p_tenant only those of this tenant; '': all
CREATE OR REPLACE FUNCTION "millrace"."events_between"(p_stream_id integer, p_tenant text, p_from bigint, p_through bigint, p_limit integer)
RETURNS TABLE (o_offset bigint, o_published_at timestamptz)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  IF p_tenant = '' THEN
    RETURN QUERY SELECT e."offset", e.published_at FROM "millrace"."events" e
      WHERE e.stream_id = p_stream_id AND e."offset" BETWEEN p_from AND p_through ORDER BY e."offset" LIMIT p_limit;
  ELSE
    -- ANY and ORDER BY choose the index of tenants
    RETURN QUERY SELECT e."offset", e.published_at FROM "millrace"."events" e
      WHERE e.tenant = ANY (ARRAY[p_tenant]) AND e.stream_id = p_stream_id AND e."offset" BETWEEN p_from AND p_through
      ORDER BY e.tenant, e."offset" LIMIT p_limit;
  END IF;
END
$$;
