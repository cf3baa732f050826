-- Lists the webhooks that have had a retry due since p_before: up to p_scan for each format. o_capped: there may be others.
CREATE OR REPLACE FUNCTION "millrace"."overdue_retries"(p_before timestamptz, p_scan integer, OUT o_ids text[], OUT o_capped boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  -- as in webhooks_behind
  v_most CONSTANT integer := least(p_scan, 5000);
BEGIN
  SELECT array_agg(w.id), count(*) >= v_most INTO o_ids, o_capped
    FROM (SELECT '' UNION ALL SELECT "millrace"."format_key"(f.o_stream_id, f.o_name) FROM "millrace"."formats_in_use"() f) k (format)
    CROSS JOIN LATERAL (
      SELECT w.id FROM "millrace"."webhooks" w
        WHERE "millrace"."format_key"(w.stream_id, w.format) = k.format AND "millrace"."is_due"(w, p_before)
        ORDER BY w.due_at LIMIT v_most) w;
END
$$;
