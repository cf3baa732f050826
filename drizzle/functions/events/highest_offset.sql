-- The highest offset in this database, in events and in saved positions of readers and webhooks. It is never higher
-- than the last one taken from the sequence, unless the sequence was left behind.
CREATE OR REPLACE FUNCTION "millrace"."highest_offset"() RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit, index_order) SET enable_incremental_sort = off AS $$
BEGIN
  RETURN (SELECT coalesce(max(a."offset"), 0) FROM (
    SELECT greatest(s.starts_after, (SELECT max(e."offset") FROM "millrace"."events" e WHERE e.stream_id = s.id)) AS "offset"
      FROM "millrace"."streams" s
    UNION ALL SELECT max(o."offset") FROM "millrace"."offsets" o
    UNION ALL SELECT max(t."offset") FROM "millrace"."job_triggers" t
    UNION ALL SELECT max(h.horizon) FROM "millrace"."horizon_marks" h
    UNION ALL SELECT max(r.through) FROM "millrace"."routed_streams" r
    UNION ALL
    SELECT max(greatest(w."offset", (w.settled ->> 'to')::bigint, (w.settled -> 'done' ->> -1)::bigint)) FROM "millrace"."webhooks" w
    UNION ALL (
      -- Most webhooks have no failed delivery, and a few have very many. So this reads the index backwards, a few rows at a
      -- time, and skips the rest of the last webhook's.
      WITH RECURSIVE page (webhook_id, "offset") AS (
        (SELECT d.webhook_id, d."offset" FROM "millrace"."deliveries" d ORDER BY d.webhook_id DESC, d."offset" DESC LIMIT 1)
        UNION ALL
        SELECT n.* FROM page p CROSS JOIN LATERAL (
          SELECT min(d.webhook_id), max(d."offset") FROM (
            SELECT d.webhook_id, d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id < p.webhook_id
              ORDER BY d.webhook_id DESC, d."offset" DESC LIMIT 16) d) n
          WHERE p.webhook_id IS NOT NULL)
      SELECT max(p."offset") FROM page p)
  ) a);
END
$$;
