-- The names of the calls that a run waits for; null: it also waits for something else. Only the open steps that it has reached last
-- count, because an earlier one may have lost a race.
CREATE OR REPLACE FUNCTION "millrace"."awaited_calls"(p_id bigint) RETURNS text[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN (
    SELECT CASE WHEN bool_and(s.kind IN ('call', 'callMany')) THEN array_agg(s.name) END
      FROM (SELECT s.name, s.kind, s.seen FROM "millrace"."steps" s WHERE s.run_id = p_id AND s.position IS NULL ORDER BY s.due_at OFFSET 0) s
      GROUP BY s.seen ORDER BY s.seen DESC NULLS LAST LIMIT 1);
END
$$;
