-- Returns a webhook's `resend` for the API, counted up to p_limit; null: no resend is running (W23).
--
-- A resend runs while the webhook has events to read before its origin, or one of the repeats waits in `deliveries`. The offset alone
-- would end it too soon: after one failure for each key, a worker quickly writes rows for all other events, and moves on.
--
-- It is volatile, so that it sees what the calling statement has changed.
CREATE OR REPLACE FUNCTION "millrace"."resend_of"(p_id text, p_limit bigint) RETURNS json
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_webhook record;
  v_unread record;
  v_waiting bigint;
  v_left bigint;
BEGIN
  SELECT w.stream_id, w.tenant, w.types, w."offset", r.* INTO v_webhook FROM "millrace"."webhooks" w
    CROSS JOIN LATERAL jsonb_to_record(w.resend) AS r (after bigint, origin bigint, "startedAt" text, total bigint, "totalCapped" boolean)
    WHERE w.id = p_id AND w.resend IS NOT NULL;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  SELECT count(*) INTO v_waiting FROM (
    SELECT FROM "millrace"."deliveries" d
      -- `|| ''` hides the partial index of waiting deliveries, which would read all of the webhook's
      WHERE d.webhook_id = p_id AND d."offset" > v_webhook.after AND d."offset" <= least(v_webhook."offset", v_webhook.origin)
        AND d.state || '' <> 'dead'
        AND (SELECT s.is_owed FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id AND s."offset" = d."offset") IS NOT TRUE
      ORDER BY d."offset" LIMIT p_limit + 1) d;
  IF v_waiting = 0 AND NOT (
      "millrace"."count_resent"(v_webhook.stream_id, v_webhook.tenant, NULL, v_webhook."offset", v_webhook.origin, 0)).o_capped THEN
    RETURN NULL;
  END IF;
  v_unread := "millrace"."count_resent"(v_webhook.stream_id, v_webhook.tenant, v_webhook.types, v_webhook."offset", v_webhook.origin, p_limit);
  v_left := least(v_unread.o_count + v_waiting, p_limit);
  -- a change of the types can add events
  RETURN json_build_object('startedAt', v_webhook."startedAt", 'total', greatest(v_webhook.total, v_left), 'totalCapped', v_webhook."totalCapped",
    'left', v_left, 'leftCapped', v_unread.o_capped OR v_unread.o_count + v_waiting > p_limit);
END
$$;
