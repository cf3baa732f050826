-- The step of write_outcomes that finds the `webhook.failing` events: one for each outage, with the first failure after 30 minutes
-- without a success. p_not_healthy are locked, and already written. p_log is that of write_outcomes.
--
-- A webhook stays reported until it has recovered. A lone success between two failures of one flush publishes no
-- `webhook.recovered`, so it doesn't end the outage here either. But one that was disabled gets a new deadline when it is resumed,
-- and so another warning.
CREATE OR REPLACE FUNCTION "millrace"."report_failing"(p_not_healthy text[], p_log json, OUT o_keys text[], OUT o_data text[])
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans) AS $$
DECLARE
  v_lead CONSTANT interval := "millrace"."disable_after_lead"();
  v_iso CONSTANT text := 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"';
  v_webhook record;
  v_failures jsonb;
BEGIN
  FOR v_webhook IN
    SELECT w.id, w.is_reported, w.disable_after - v_lead AS since, w.failing_since, w.disable_after_ms,
        (SELECT s.name FROM "millrace"."streams" s WHERE s.id = w.stream_id) AS stream
      FROM "millrace"."webhooks" w
      WHERE w.id = ANY (p_not_healthy) AND CASE WHEN w.failing_since IS NULL THEN w.is_reported IS NOT NULL
        WHEN w.is_reported THEN w.state = 'disabled'
        ELSE w.state = 'active' AND w.disable_after IS NOT NULL
          AND greatest(w.failing_since, w.disable_after - v_lead) <= clock_timestamp() - interval '30 minutes' END
  LOOP
    IF v_webhook.is_reported OR v_webhook.failing_since IS NULL THEN
      UPDATE "millrace"."webhooks" w SET is_reported = CASE WHEN w.failing_since IS NOT NULL THEN false END WHERE w.id = v_webhook.id;
      CONTINUE;
    END IF;
    -- the last failure of each webhook
    v_failures := coalesce(v_failures, (
      SELECT jsonb_object_agg(a.id, to_jsonb(a)) FROM json_to_recordset(p_log) AS a (id text, outcome text, status integer, error text)
        WHERE a.outcome <> 'delivered'), '{}');
    -- an alert about a webhook on the stream of alerts would wait behind that webhook's own failure
    CONTINUE WHEN NOT v_failures ? v_webhook.id OR v_webhook.stream = 'millrace.webhooks';
    UPDATE "millrace"."webhooks" w SET is_reported = true WHERE w.id = v_webhook.id;
    o_keys := o_keys || v_webhook.id;
    o_data := o_data || json_build_object('webhookId', v_webhook.id, 'stream', v_webhook.stream,
      'failingSince', to_char(greatest(v_webhook.failing_since, v_webhook.since) AT TIME ZONE 'UTC', v_iso),
      'disableAt', to_char((v_webhook.since + v_webhook.disable_after_ms * interval '1 millisecond') AT TIME ZONE 'UTC', v_iso),
      'status', v_failures -> v_webhook.id -> 'status', 'error', v_failures -> v_webhook.id -> 'error')::text;
  END LOOP;
END
$$;
