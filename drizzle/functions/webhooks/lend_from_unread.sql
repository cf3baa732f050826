-- A saturated webhook's new events wait in the stream, and have no rows. This passes the newest to lend_to_next_retry (W18). While a retry
-- takes its tries, it sets `seen_through`. Claims then take the webhook for each later event, and the flush that releases it comes
-- here again.
--
-- The flush has locked the webhook. It relies on its callers' planner settings.
CREATE OR REPLACE FUNCTION "millrace"."lend_from_unread"(p_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_webhook record;
  v_new record;
  v_seen bigint;
BEGIN
  SELECT w.stream_id, w.tenant, nullif(w.types, '{}') AS types, w.seen_through,
      CASE WHEN w.seen_through IS NOT NULL THEN w.newest_seen_at END AS seen_at,
      greatest(w.seen_through, w."offset", (
        SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id ORDER BY d."offset" DESC LIMIT 1)) AS after
    INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id;
  SELECT coalesce(max(e."offset"), v_webhook.after) AS last,
      coalesce(max(e.published_at) FILTER (WHERE v_webhook.types IS NULL OR EXISTS (
        SELECT FROM unnest(v_webhook.types) AS t (type)
          WHERE e.type = t.type OR (right(t.type, 1) = '*' AND starts_with(e.type, left(t.type, -1))))), v_webhook.seen_at) AS since
    INTO v_new FROM (
      (SELECT e."offset", e.type, e.published_at FROM "millrace"."events" e
        WHERE v_webhook.tenant IS NULL AND e.stream_id = v_webhook.stream_id AND e."offset" > v_webhook.after
        ORDER BY e."offset" DESC LIMIT CASE WHEN v_webhook.types IS NULL THEN 1 ELSE 1000 END)
      UNION ALL
      -- `= ANY` and the order by tenant select the index of tenants
      (SELECT e."offset", e.type, e.published_at FROM "millrace"."events" e
        WHERE v_webhook.tenant IS NOT NULL AND e.tenant = ANY (ARRAY[v_webhook.tenant])
          AND e.stream_id = v_webhook.stream_id AND e."offset" > v_webhook.after
        ORDER BY e.tenant DESC, e."offset" DESC LIMIT CASE WHEN v_webhook.types IS NULL THEN 1 ELSE 1000 END)) e;
  IF "millrace"."lend_to_next_retry"(p_id, v_new.since) THEN
    v_seen := v_new.last;
  END IF;
  IF v_seen IS DISTINCT FROM v_webhook.seen_through THEN
    UPDATE "millrace"."webhooks" w SET seen_through = v_seen, newest_seen_at = v_new.since WHERE w.id = p_id;
  END IF;
END
$$;
