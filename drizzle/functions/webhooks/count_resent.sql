-- Counts the stored events of a tenant and types in a range of offsets. Null means all tenants, or all types. It looks at p_limit events of
-- the tenant, and never at more than 100,000, so that it is fast in any stream. o_capped: there are more to look at.
CREATE OR REPLACE FUNCTION "millrace"."count_resent"(
  p_stream_id integer,
  p_tenant text,
  p_types text[],
  p_after bigint,
  p_through bigint,
  p_limit bigint DEFAULT NULL,
  OUT o_count bigint,
  OUT o_capped boolean
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk, no_parallel) AS $$
DECLARE
  v_limit CONSTANT bigint := least(p_limit, 100000);
  v_after CONSTANT bigint := greatest(p_after, (SELECT s.starts_after FROM "millrace"."streams" s WHERE s.id = p_stream_id));
  v_prefixes CONSTANT text[] := ARRAY(SELECT left(t, -1) FROM unnest(p_types) AS t WHERE right(t, 1) = '*');
BEGIN
  SELECT count(*) FILTER (WHERE e.place <= v_limit AND (p_types IS NULL OR e.type = ANY (p_types) OR e.type ^@ ANY (v_prefixes))),
      count(*) > v_limit
    INTO o_count, o_capped
    FROM (
      SELECT e.type, row_number() OVER (ROWS UNBOUNDED PRECEDING) AS place FROM (
        (SELECT e.type FROM "millrace"."events" e
          WHERE p_tenant IS NULL AND e.stream_id = p_stream_id AND e."offset" > v_after AND e."offset" <= p_through
          ORDER BY e."offset")
        UNION ALL
        -- ANY and ORDER BY choose the index of tenants
        (SELECT e.type FROM "millrace"."events" e
          WHERE p_tenant IS NOT NULL AND e.tenant = ANY (ARRAY[p_tenant]) AND e.stream_id = p_stream_id
            AND e."offset" > v_after AND e."offset" <= p_through
          ORDER BY e.tenant, e."offset")) e
        LIMIT v_limit + 1) e;
END
$$;
