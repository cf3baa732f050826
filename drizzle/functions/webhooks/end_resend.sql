-- Ends a webhook's resend (W23). The events that the resend has sent stay delivered, and all others are again what they were
-- before the seek. Returns whether a resend was running.
--
-- The rows that the resend has written up to p_kept_through stay, because a seek keeps earlier retries. So do those of events that the
-- webhook owes anyway.
--
-- The lease stays, so that its worker can save the new events that it has sent. That worker notices the version, and without_dropped_rows
-- keeps it from writing the repeats again. The lease only ends if the worker's next save could undo what is restored here.
CREATE OR REPLACE FUNCTION "millrace"."end_resend"(p_id text, p_kept_through bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  -- harmlessStep of src/webhooks/engine/claim/versions.ts
  v_harmless_step CONSTANT integer := 65536;
  v_webhook record;
  v_resend record;
  v_dropped bigint[];
  v_undone_after bigint;
  v_offset bigint;
  v_keeps_lease boolean;
BEGIN
  SELECT w.stream_id, w."offset", w.settled::jsonb AS settled, w.resend INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id FOR UPDATE;
  IF "millrace"."resend_of"(p_id, 1) IS NULL THEN
    RETURN false;
  END IF;
  SELECT * INTO v_resend FROM jsonb_to_record(v_webhook.resend) AS r (after bigint, origin bigint, settled jsonb, spans jsonb);
  DELETE FROM "millrace"."saved_deliveries" s
    WHERE s.webhook_id = p_id AND CASE WHEN "millrace"."is_past"(s."offset", v_webhook."offset", v_webhook.settled)
      THEN EXISTS (SELECT FROM "millrace"."sent_events"(p_id, s."offset" - 1, s."offset"))
        -- a deleted event without a row was sent, or counts as missed (U3)
        OR coalesce((SELECT true FROM "millrace"."events" e WHERE e.stream_id = v_webhook.stream_id AND e."offset" = s."offset"),
          (SELECT true FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = s."offset")) IS NULL END;
  v_dropped := ARRAY(
    SELECT d."offset" FROM "millrace"."deliveries" d
      WHERE d.webhook_id = p_id AND d."offset" > greatest(v_resend.after, p_kept_through) AND coalesce(
        -- A dead letter that was asked for is queued anew if it has died again: that request may have begun before the endpoint was fixed.
        (SELECT NOT s.is_owed OR (d.state = 'dead' AND s.delivery ->> 'state' = 'dead') IS TRUE
          FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id AND s."offset" = d."offset"),
        "millrace"."is_past"(d."offset", v_resend.origin, v_resend.settled))
      ORDER BY d."offset");
  -- up to here, the resend has sent all that it selects, so its own spans are right
  v_undone_after := least(v_webhook."offset", v_dropped[1] - 1, (
    SELECT s."offset" - 1 FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id ORDER BY s."offset" LIMIT 1));
  -- unless it may select less than the webhook did, which would make delivered events look skipped
  IF EXISTS (
      SELECT FROM jsonb_to_recordset(v_resend.spans) AS o (types text[], filter text), "millrace"."webhook_spans" s
        WHERE s.webhook_id = p_id AND s.after >= v_resend.after AND (s.types IS NOT NULL OR s.filter IS NOT NULL)
          AND o.types IS DISTINCT FROM ARRAY[''] AND (s.types, s.filter::text) IS DISTINCT FROM (o.types, o.filter)) THEN
    v_undone_after := v_resend.after;
  END IF;
  IF v_undone_after < v_resend.origin THEN
    PERFORM "millrace"."restore_spans"(p_id, v_resend.spans, v_undone_after, v_resend.origin, v_dropped);
  END IF;
  DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = ANY (v_dropped);
  v_offset := greatest(v_webhook."offset", v_resend.origin);
  -- the worker would overwrite `settled`, and could give the unit of a restored retry a second head
  v_keeps_lease := "millrace"."join_settled"(v_offset, v_resend.settled, NULL) IS NULL AND NOT EXISTS (
    SELECT FROM "millrace"."saved_deliveries" s
      WHERE s.webhook_id = p_id AND s.is_owed AND s.delivery IS NOT NULL
        AND (SELECT true FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = s."offset") IS NULL);
  UPDATE "millrace"."webhooks" w
    SET "offset" = v_offset, settled = "millrace"."join_settled"(v_offset, v_resend.settled, v_webhook.settled), resend = NULL,
      lease_token = CASE WHEN v_keeps_lease THEN w.lease_token END, lease_until = CASE WHEN v_keeps_lease THEN w.lease_until END,
      lease_version = w.lease_version + CASE WHEN v_keeps_lease THEN v_harmless_step ELSE 1 END, updated_at = clock_timestamp()
    WHERE w.id = p_id;
  PERFORM "millrace"."restore_deliveries"(p_id);
  PERFORM "millrace"."settle_webhook"(p_id);
  RETURN true;
END
$$;
