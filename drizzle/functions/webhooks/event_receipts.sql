-- Public: see docs/reference/sql.md. A row for each successful delivery of an event that still exists.
CREATE OR REPLACE FUNCTION "millrace"."event_receipts"(stream text, event_offset bigint)
RETURNS TABLE (webhook_id text, tenant text, delivered_at timestamptz, status integer, attempt integer, url text)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 2 SET search_path = pg_catalog, pg_temp
PLANNER (index_walk, no_parallel) AS $$
DECLARE
  v_stream text COLLATE "default" := stream;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."event_receipts"');
  RETURN QUERY
    SELECT w.id, w.tenant, r.o_at, r.o_status, r.o_attempt, r.o_url FROM "millrace"."events" e
      -- the orders choose the indexes that leave out other tenants' webhooks
      CROSS JOIN LATERAL (
        (SELECT w.id, w.tenant FROM "millrace"."webhooks" w
          WHERE w.stream_id = e.stream_id AND w.tenant IS NULL ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant)
        UNION ALL
        (SELECT w.id, w.tenant FROM "millrace"."webhooks" w
          WHERE w.stream_id = e.stream_id AND w.tenant BETWEEN e.tenant AND e.tenant ORDER BY w.tenant, w.id)) w
      CROSS JOIN LATERAL "millrace"."receipts_of"(w.id, e."offset") r
      WHERE e.stream_id = (SELECT t.id FROM "millrace"."streams" t WHERE t.name = v_stream) AND e."offset" = event_offset;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."event_receipts" FROM PUBLIC;
