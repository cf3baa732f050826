-- Returns a page of a run's output as JSON: see OutputPage in src/api/output.ts. It has at most 1,000 parts, and p_bytes
-- besides the first one.
CREATE OR REPLACE FUNCTION "millrace"."read_output"(p_id bigint, p_after integer, p_bytes integer) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN (
    SELECT format('{"parts":[%s],"next":%s,"hasMore":%s}',
        string_agg(format('{"type":"%s","position":%s,"step":%s,"%s":%s}', e.type, e.position, coalesce(to_json(e.step), 'null'),
          CASE e.type WHEN 'chunk' THEN 'value' ELSE 'from' END, e.data), ',') FILTER (WHERE e.fits AND e.type <> 'mark'),
        coalesce(max(e.position) FILTER (WHERE e.fits), p_after), (bool_or(NOT e.fits) IS TRUE)::text)
      FROM (
        SELECT e.position, e.type, e.step, e.data, row_number() OVER w <= 1000 AND e.bytes - first_value(e.bytes) OVER w <= p_bytes AS fits
          FROM "millrace"."run_entries" e WHERE e.run_id = p_id AND e.kind = 'output' AND e.position > p_after
          WINDOW w AS (ORDER BY e.position ROWS UNBOUNDED PRECEDING) ORDER BY e.position LIMIT 1001) e);
END
$$;
