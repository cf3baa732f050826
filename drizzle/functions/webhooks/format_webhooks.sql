-- The webhooks of a stream that have one format in code, at most p_limit; null: all.
CREATE OR REPLACE FUNCTION "millrace"."format_webhooks"(p_stream_id integer, p_format text, p_limit integer)
RETURNS TABLE (o_id text, o_tenant text, o_offset bigint, o_is_active boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order) AS $$
BEGIN
  RETURN QUERY
    SELECT w.id, w.tenant, w."offset", NOT "millrace"."is_stopped"(w) FROM "millrace"."webhooks" w
      WHERE w.format <> ALL (ARRAY['standard', 'raw', 'cloudevents', 'cloudevents-binary', 'mcp'])
        -- BETWEEN and ORDER BY choose the index
        AND w.format BETWEEN p_format AND p_format AND w.stream_id = p_stream_id
      ORDER BY w.format LIMIT p_limit;
END
$$;
