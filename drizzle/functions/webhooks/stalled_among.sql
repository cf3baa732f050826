-- Lists those of p_ids that have had an event or a retry due since p_before, and have logged no attempt since. A lease
-- doesn't count as progress, because a worker can hold one and get nothing done.
CREATE OR REPLACE FUNCTION "millrace"."stalled_among"(p_ids text[], p_before timestamptz)
RETURNS TABLE (o_id text, o_since timestamptz, o_stream_id integer, o_offset bigint)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
BEGIN
  RETURN QUERY
    WITH due AS MATERIALIZED (
      SELECT w.id, w.stream_id, w.updated_at, w.slowed_until, n.o_untried,
          -- otherwise, new events wait for a retry
          least(w.due_at, CASE WHEN "millrace"."takes_events"(w) THEN n.o_untried_since END) AS at
        FROM (SELECT * FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids) OFFSET 0) w
        CROSS JOIN LATERAL "millrace"."unread_events"(w.stream_id, 'webhook', coalesce(w.tenant, ''), w.id, 1) n
        WHERE "millrace"."is_active"(w) AND NOT "millrace"."has_expired"(w, now())
    ), still AS MATERIALIZED (
      -- A webhook that was just created, resumed or moved back has old events, but hasn't waited. Nor has one in a pause.
      SELECT d.id, greatest(d.at, d.updated_at, d.slowed_until,
          (SELECT a.at FROM "millrace"."attempts" a WHERE a.webhook_id BETWEEN d.id AND d.id
            ORDER BY a.webhook_id DESC, a.id DESC LIMIT 1),
          (SELECT r.at FROM "millrace"."delivery_receipts" r WHERE r.webhook_id = d.id AND r.count > 0 ORDER BY r.at DESC LIMIT 1),
          (SELECT s.at FROM "millrace"."successes" s WHERE s.webhook_id = d.id ORDER BY s.id DESC LIMIT 1)) AS since,
          d.stream_id, d.o_untried
        FROM due d WHERE d.at < p_before
    )
    SELECT * FROM still s WHERE s.since < p_before;
END
$$;
