-- Finds out who has events that the backlog doesn't cover yet: those after `routed_streams.through`. o_last has the offset of each
-- tenant's last one under "STREAM_ID TENANT", and that of the stream's last one under "STREAM_ID ".
--
-- o_capped: there are more than p_limit. Then it also reads the last ones before p_before, in case `through` is just out of date.
CREATE OR REPLACE FUNCTION "millrace"."unrouted_events"(p_before timestamptz, p_limit integer, OUT o_last jsonb, OUT o_capped boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  WITH streams AS MATERIALIZED (
    SELECT s.*, (SELECT true FROM "millrace"."webhooks" w WHERE w.stream_id = s.id AND w.tenant IS NOT NULL ORDER BY w.tenant LIMIT 1) AS has_tenants
      FROM (
        SELECT s.*, (SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = s.id AND e."offset" > s.through ORDER BY e."offset" DESC LIMIT 1) AS head
          FROM (
            -- a join would search for each stream's row
            SELECT s.id, max(s.through) AS through FROM (
              SELECT s.id, 0 AS through FROM "millrace"."streams" s
              UNION ALL SELECT r.stream_id, r.through FROM "millrace"."routed_streams" r) s GROUP BY s.id) s OFFSET 0) s
      -- a burst leaves `through` behind, and must not hide the streams that are busy now
      WHERE s.head IS NOT NULL ORDER BY s.head DESC
  ), oldest AS MATERIALIZED (
    SELECT s.id, e.* FROM streams s CROSS JOIN LATERAL (
        SELECT e.tenant, e."offset" FROM "millrace"."events" e WHERE e.stream_id = s.id AND e."offset" > s.through ORDER BY e."offset") e
      WHERE s.has_tenants LIMIT p_limit
  ), newest AS (
    SELECT s.id, e.* FROM (SELECT s.id, "millrace"."offset_at"(s.id, p_before) AS last FROM streams s WHERE s.has_tenants LIMIT 50) s
      CROSS JOIN LATERAL (
        SELECT e.tenant, e."offset" FROM "millrace"."events" e WHERE e.stream_id = s.id AND e."offset" <= s.last
          ORDER BY e."offset" DESC LIMIT 500) e
      WHERE (SELECT count(*) FROM oldest) = p_limit
  )
  SELECT jsonb_object_agg(concat(e.id, ' ', e.tenant), e.last), (SELECT count(*) FROM oldest) = p_limit INTO o_last, o_capped FROM (
    SELECT e.id, coalesce(e.tenant, '') AS tenant, max(e."offset") AS last
      FROM (TABLE oldest UNION ALL TABLE newest UNION ALL SELECT s.id, NULL, s.head FROM streams s) e GROUP BY 1, 2) e;
END
$$;
