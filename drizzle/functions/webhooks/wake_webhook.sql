-- Notifies the worker that delivers to a webhook that it was changed. It also puts the webhook into the backlog, for those who get
-- no notification. Claims remove the rows. A webhook with a format in code may wait long for a claim, so its rows make way for
-- the new one. It needs no lock of the webhook, and waits for none.
CREATE OR REPLACE FUNCTION "millrace"."wake_webhook"(p_webhook_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  -- null: it was deleted
  v_format text := (SELECT "millrace"."format_key"(w.stream_id, w.format) FROM "millrace"."webhooks" w WHERE w.id = p_webhook_id);
BEGIN
  -- at a higher level, deleting a row that somebody else has deleted would fail the caller's transaction
  IF v_format IS DISTINCT FROM '' AND current_setting('transaction_isolation') = 'read committed' THEN
    DELETE FROM "millrace"."backlog" b WHERE b.id = ANY (ARRAY(
      SELECT o.id FROM "millrace"."backlog" o WHERE o.webhook_id = p_webhook_id AND o.format <> '' FOR UPDATE SKIP LOCKED));
  END IF;
  INSERT INTO "millrace"."backlog" (webhook_id, format) SELECT p_webhook_id, coalesce(v_format, '') WHERE p_webhook_id IS NOT NULL;
  PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', 'w' || p_webhook_id);
END
$$;
