-- Returns up to p_limit runs of a job that have ended longer ago than p_retain_ms; null: 7 days, or 30 if they have failed.
CREATE OR REPLACE FUNCTION "millrace"."expired_runs"(p_queue_id integer, p_retain_ms bigint, p_limit integer) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_now CONSTANT timestamptz := clock_timestamp();
BEGIN
  RETURN ARRAY(
    SELECT r.id FROM (VALUES ('succeeded', 604800000), ('failed', 2592000000), ('cancelled', 604800000)) AS u (state, default_ms)
      CROSS JOIN LATERAL (
        SELECT r.id FROM "millrace"."runs" r WHERE r.queue_id = p_queue_id AND r.state = u.state
            AND r.ended_at <= v_now - coalesce(p_retain_ms, u.default_ms) * interval '1 ms'
          ORDER BY r.ended_at LIMIT p_limit) r
      LIMIT p_limit);
END
$$;
