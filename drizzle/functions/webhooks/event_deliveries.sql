-- Public: see docs/reference/sql.md. The state of an event at each webhook that selects it.
--
-- The rules are those of `createFates` in src/webhooks/registry/log/delivery-fate.ts, and test/webhooks/delivery/sql-deliveries.ci.test.ts
-- compares the two. Without ROWS, Postgres would expect 1,000 rows from each call, and plan the caller's join for that.
CREATE OR REPLACE FUNCTION "millrace"."event_deliveries"(stream text, event_offset bigint)
RETURNS TABLE (webhook_id text, tenant text, state text, attempts integer, last_status integer, next_attempt_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 2 SET search_path = pg_catalog, pg_temp
PLANNER (index_walk, no_parallel) AS $$
DECLARE
  v_stream text COLLATE "default" := stream;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."event_deliveries"');
  RETURN QUERY
    SELECT w.id, w.tenant,
        CASE
          WHEN d.state = 'blocked' THEN 'waiting'
          WHEN d.state IS NOT NULL THEN d.state
          WHEN s.skipped AND s.is_taken IS NOT TRUE THEN 'skipped'
          WHEN (e."offset" <= w."offset" OR (w.settled -> 'done')::jsonb @> to_jsonb(e."offset")
            OR (e."offset" <= (w.settled ->> 'to')::bigint AND NOT (w.settled -> 'open')::jsonb @> to_jsonb(e."offset"))) IS NOT TRUE
            THEN 'waiting'
          WHEN (SELECT true FROM "millrace"."skipped_events" k WHERE k.webhook_id = w.id AND k."offset" = e."offset") THEN 'skipped'
          ELSE 'delivered' END,
        coalesce(d.attempts, "millrace"."logged_attempts"(w.id, e."offset", e.published_at)),
        d.last_status,
        CASE WHEN d.state = 'retrying' THEN coalesce(d.planned_at, d.due_at) END
      FROM "millrace"."events" e
      -- the orders choose the indexes that leave out other tenants' webhooks
      CROSS JOIN LATERAL (
        (SELECT w.id, w.tenant, w."offset", w.settled FROM "millrace"."webhooks" w
          WHERE w.stream_id = e.stream_id AND w.tenant IS NULL ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant)
        UNION ALL
        (SELECT w.id, w.tenant, w."offset", w.settled FROM "millrace"."webhooks" w
          WHERE w.stream_id = e.stream_id AND w.tenant BETWEEN e.tenant AND e.tenant ORDER BY w.tenant, w.id)) w
      LEFT JOIN LATERAL (
        SELECT s.after, s.skipped, s.types, s.filter, e."offset" = ANY (s.taken) AS is_taken
          FROM "millrace"."webhook_spans" s WHERE s.webhook_id = w.id AND s.after < e."offset" ORDER BY s.after DESC LIMIT 1) s ON true
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = e."offset" LIMIT 1) d ON true
      WHERE e.stream_id = (SELECT t.id FROM "millrace"."streams" t WHERE t.name = v_stream) AND e."offset" = event_offset
        AND (d.state IS NOT NULL OR s.is_taken
          OR (s.after IS NOT NULL AND "millrace"."selects_event"(s.types, s.filter, e.type, e.key, e.data)));
END
$$;

REVOKE ALL ON FUNCTION "millrace"."event_deliveries" FROM PUBLIC;
