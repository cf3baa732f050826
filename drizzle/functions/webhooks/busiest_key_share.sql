-- The share, from 0 to 1, that the most frequent key has among the first thousand events in a range of offsets. A null tenant means all.
CREATE OR REPLACE FUNCTION "millrace"."busiest_key_share"(p_stream_id integer, p_tenant text, p_after bigint, p_through bigint) RETURNS numeric
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk, no_parallel) AS $$
BEGIN
  RETURN (
    SELECT coalesce(max(k.events) FILTER (WHERE k.key IS NOT NULL) / sum(k.events), 0) FROM (
      SELECT e.key, count(*) AS events FROM (
        (SELECT e.key FROM "millrace"."events" e
          WHERE p_tenant IS NULL AND e.stream_id = p_stream_id AND e."offset" > p_after AND e."offset" <= p_through
          ORDER BY e."offset" LIMIT 1000)
        UNION ALL
        -- ANY and ORDER BY choose the index of tenants
        (SELECT e.key FROM "millrace"."events" e
          WHERE p_tenant IS NOT NULL AND e.tenant = ANY (ARRAY[p_tenant]) AND e.stream_id = p_stream_id
            AND e."offset" > p_after AND e."offset" <= p_through
          ORDER BY e.tenant, e."offset" LIMIT 1000)) e
        GROUP BY e.key) k);
END
$$;
