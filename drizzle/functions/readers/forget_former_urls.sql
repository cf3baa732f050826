-- Deletes the former URLs of a webhook that no receipt names, unless the worker that had one can still write a receipt. It waits for
-- no lock. It is one statement, so it sees a worker's last receipts together with the end of its lease.
--
-- Versions have no index, so it searches the time in which the webhook had the URL. Only if that has no receipt, it adds an hour on
-- each side, for a clock that was set back.
CREATE OR REPLACE FUNCTION "millrace"."forget_former_urls"(p_webhook_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  DELETE FROM "millrace"."former_urls" f WHERE f.ctid = ANY (ARRAY(
    SELECT u.ctid FROM "millrace"."former_urls" u
      LEFT JOIN LATERAL (
        SELECT b.last_version, b.replaced_at FROM "millrace"."former_urls" b
          WHERE b.webhook_id = p_webhook_id AND b.last_version < u.last_version ORDER BY b.last_version DESC LIMIT 1) previous ON true
      WHERE u.webhook_id = p_webhook_id
        AND (u.lease_token = (SELECT w.lease_token FROM "millrace"."webhooks" w WHERE w.id = p_webhook_id)) IS NOT TRUE
        AND NOT EXISTS (
          SELECT FROM unnest('{0,1 hour}'::interval[]) AS m (margin) WHERE (
            SELECT r.version <= u.last_version FROM "millrace"."delivery_receipts" r
              WHERE r.webhook_id = p_webhook_id AND r.count > 0 AND r.at >= coalesce(previous.replaced_at - m.margin, '-infinity')
                AND r.version > coalesce(previous.last_version, -1)
                AND (r.version <= u.last_version OR r.at > u.replaced_at + m.margin)
              ORDER BY r.at LIMIT 1) OFFSET 0)
      FOR UPDATE OF u SKIP LOCKED));
END
$$;
