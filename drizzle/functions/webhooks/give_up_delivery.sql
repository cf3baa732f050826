-- Makes one delivery a dead letter, and the next one in its unit due (W14). p_waits: the webhook selects the event, and hadn't
-- passed it when the caller looked. Returns false if there is nothing to give up; null if there is no such webhook.
--
-- The lease stays, so that its worker can still save its other outcomes. It notices the version, which grows by p_step, and
-- write_troubled_deliveries keeps it from reviving the delivery until then. Like a seek, this publishes no `webhook.exhausted`.
CREATE OR REPLACE FUNCTION "millrace"."give_up_delivery"(p_id text, p_offset bigint, p_waits boolean, p_step integer)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  v_webhook record;
  v_row record;
BEGIN
  SELECT w.stream_id, w."offset", w.settled::jsonb AS settled INTO v_webhook
    FROM "millrace"."webhooks" w WHERE w.id = p_id FOR UPDATE;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  SELECT d.state, d.unit INTO v_row FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = p_offset;
  IF v_row.state = 'dead' THEN
    RETURN true;
  ELSIF v_row.state IS NULL AND (NOT p_waits OR p_offset <= v_webhook."offset" OR v_webhook.settled -> 'done' @> to_jsonb(p_offset)
      OR (p_offset <= (v_webhook.settled ->> 'to')::bigint AND NOT v_webhook.settled -> 'open' @> to_jsonb(p_offset))) THEN
    RETURN false;
  END IF;
  INSERT INTO "millrace"."deliveries" AS d (webhook_id, "offset", state, last_error, is_given_up) VALUES (p_id, p_offset, 'dead', 'given up', true)
    ON CONFLICT (webhook_id, "offset") DO UPDATE SET
      state = 'dead', due_at = NULL, format_error = NULL, format_failing_since = NULL, updated_at = clock_timestamp(),
      is_given_up = true, has_one_try = NULL, last_error = excluded.last_error || coalesce('; last error: ' || d.last_error, '');
  UPDATE "millrace"."deliveries" d SET state = 'retrying', due_at = clock_timestamp(), updated_at = clock_timestamp()
    WHERE d.webhook_id = p_id AND d.state = 'blocked' AND d."offset" = (
      SELECT h."offset" FROM "millrace"."deliveries" h
        WHERE h.webhook_id = p_id AND h.unit BETWEEN v_row.unit AND v_row.unit AND h.state <> 'dead'
        ORDER BY h.unit, h."offset" LIMIT 1);
  UPDATE "millrace"."webhooks" w SET lease_version = w.lease_version + p_step WHERE w.id = p_id;
  PERFORM "millrace"."settle_webhook"(p_id), "millrace"."wake_stream"(v_webhook.stream_id);
  RETURN true;
END
$$;
