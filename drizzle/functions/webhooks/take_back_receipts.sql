-- A flush that seems to have failed may have been committed. The next one repeats its deliveries, which would look like a resend. So
-- this deletes the receipts of a webhook's last flush if they come again. The arguments are those of write_outcomes, which has locked
-- the webhooks, except those in p_except. It waits for no lock.
CREATE OR REPLACE FUNCTION "millrace"."take_back_receipts"(
  p_ids text[], p_versions bigint[], p_flags jsonb, p_entries text[], p_log json, p_except text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_webhook record;
BEGIN
  FOR v_webhook IN
    SELECT l.* FROM unnest(p_ids, p_versions, p_entries) AS l (id, version, entries)
      WHERE p_flags -> l.id ? 'isRepeat' AND l.id <> ALL (p_except)
  LOOP
    DELETE FROM "millrace"."delivery_receipts" d WHERE d.ctid = ANY (ARRAY(
      SELECT r.ctid FROM "millrace"."delivery_receipts" r
        WHERE r.webhook_id = v_webhook.id AND r.count > 0 AND r.version = v_webhook.version
          -- `>=` and the order select the index of times
          AND r.at >= (SELECT n.at FROM "millrace"."delivery_receipts" n WHERE n.webhook_id = v_webhook.id AND n.count > 0 ORDER BY n.at DESC LIMIT 1)
          -- the offset, status and duration of its first entry
          AND CASE WHEN r.attempt IS NULL THEN strpos(v_webhook.entries, substring(r.entries FROM '^.(.[0-9]+,[0-9]+,[0-9]+,)')) > 0
            ELSE EXISTS (
              SELECT FROM json_to_recordset(p_log) AS a (id text, "offset" bigint, attempt integer, "durationMs" integer, status integer)
                WHERE a.id = r.webhook_id AND a.attempt = r.attempt
                  AND starts_with(r.entries, format('[[%s,%s,%s,', a."offset", a.status, a."durationMs"))) END
        ORDER BY r.at FOR UPDATE OF r SKIP LOCKED));
  END LOOP;
END
$$;
