-- Returns the first deadline of any run; null: none has one.
CREATE OR REPLACE FUNCTION "millrace"."next_deadline"() RETURNS timestamptz
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN (
    SELECT coalesce(m.finish_by, m.start_by) FROM "millrace"."messages" m WHERE coalesce(m.finish_by, m.start_by) IS NOT NULL
      ORDER BY coalesce(m.finish_by, m.start_by) LIMIT 1);
END
$$;
