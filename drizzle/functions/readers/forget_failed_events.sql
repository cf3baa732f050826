-- Deletes up to p_limit rows of `failed_events` whose events no delivery, attempt or notice can quote any more. Returns whether
-- there may be more. A row whose event still has a delivery is checked again after another 31 days.
CREATE OR REPLACE FUNCTION "millrace"."forget_failed_events"(p_limit integer) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  -- a row stands for what is written in the day after it, too
  v_before CONSTANT timestamptz := least(now() - interval '720 hours', (SELECT min(a.at) FROM "millrace"."attempts" a), (
    SELECT e.published_at FROM "millrace"."streams" s CROSS JOIN LATERAL (
        SELECT e.published_at FROM "millrace"."events" e WHERE e.stream_id = s.id AND e."offset" > s.starts_after ORDER BY e."offset" LIMIT 1) e
      WHERE s.name = 'millrace.webhooks'
  )) - interval '25 hours';
  v_kept record;
BEGIN
  WITH gone AS (
    DELETE FROM "millrace"."failed_events" f WHERE f.ctid = ANY (ARRAY(
      SELECT o.ctid FROM "millrace"."failed_events" o WHERE o.at < v_before ORDER BY o.at LIMIT p_limit FOR UPDATE SKIP LOCKED))
      RETURNING f.*
  )
  SELECT (SELECT count(*) FROM gone) AS count, array_agg(g.stream_id) AS stream_ids, array_agg(g."offset") AS offsets,
      array_agg(g.tenant) AS tenants INTO v_kept
    FROM gone g WHERE (
      SELECT true FROM "millrace"."webhooks" w
        WHERE w.stream_id = g.stream_id AND w.tenant IS NULL
          AND ((SELECT true FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = g."offset")
            OR (SELECT true FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = w.id AND s."offset" = g."offset"))
        ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant LIMIT 1);
  PERFORM "millrace"."note_failed_events"(v_kept.stream_ids, v_kept.offsets, v_kept.tenants);
  RETURN v_kept.count >= p_limit;
END
$$;
