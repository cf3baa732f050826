-- Returns the runs that answer_callers may lock when these end: their callers, and the parents of their open fan-outs.
CREATE OR REPLACE FUNCTION "millrace"."callers_of"(p_ids bigint[]) RETURNS SETOF bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  RETURN QUERY
    SELECT s.run_id FROM (SELECT s.run_id, s.state FROM "millrace"."steps" s WHERE s.child_id = ANY (p_ids) OFFSET 0) s
      WHERE s.state = 'waiting'
    UNION ALL
    SELECT f.run_id FROM "millrace"."fan_outs" f
      WHERE f.id = ANY (ARRAY(SELECT c.fan_out_id FROM "millrace"."fan_out_children" c WHERE c.child_id = ANY (p_ids))) AND f.is_open;
END
$$;
