-- Moves a locked webhook to p_offset, with its spans and its deliveries. Returns how many earlier deliveries still wait.
--
-- A running resend ends first. So a second seek back has the first one's origin, and a seek forward skips no event that was delivered
-- before the resend (W23). With p_skip, it keeps none of its repeats, which would become dead letters.
--
-- Its statements have new snapshots. The caller's snapshot lacks what a flush wrote while the caller waited for the lock.
CREATE OR REPLACE FUNCTION "millrace"."seek_webhook"(p_id text, p_offset bigint, p_skip boolean) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  -- a role whose grants were written by hand may lack these, and then its seek can't be stopped
  v_may_save CONSTANT boolean := has_table_privilege('"millrace"."saved_deliveries"', 'INSERT')
    AND has_table_privilege('"millrace"."events"', 'SELECT');
  v_webhook record;
  v_resend jsonb;
  v_waiting bigint;
BEGIN
  IF v_may_save THEN
    PERFORM "millrace"."end_resend"(p_id, CASE WHEN p_skip THEN 0 ELSE p_offset END);
    DELETE FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id;
  END IF;
  SELECT w."offset", w.types, w.filter INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id;
  IF p_offset < v_webhook."offset" AND v_may_save THEN
    v_resend := "millrace"."begin_resend"(p_id, p_offset);
  ELSIF p_offset > v_webhook."offset" THEN
    INSERT INTO "millrace"."webhook_spans" (webhook_id, after, skipped, types, filter, taken)
      VALUES (p_id, v_webhook."offset", true, v_webhook.types, v_webhook.filter, ARRAY(
        SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" > v_webhook."offset" AND d."offset" <= p_offset
        UNION ALL SELECT e.o_offset FROM "millrace"."sent_events"(p_id, v_webhook."offset", p_offset) e WHERE v_may_save))
      ON CONFLICT (webhook_id, after) DO UPDATE SET skipped = true, types = excluded.types, filter = excluded.filter, taken = excluded.taken;
  END IF;
  DELETE FROM "millrace"."webhook_spans" s WHERE s.webhook_id = p_id AND s.after >= p_offset;
  INSERT INTO "millrace"."webhook_spans" (webhook_id, after, types, filter)
    SELECT w.id, p_offset, w.types, w.filter FROM "millrace"."webhooks" w WHERE w.id = p_id;
  v_waiting := "millrace"."seek_deliveries"(p_id, p_offset, p_skip);
  UPDATE "millrace"."webhooks" w SET "offset" = p_offset, settled = NULL, resend = v_resend WHERE w.id = p_id;
  PERFORM "millrace"."settle_webhook"(p_id);
  RETURN v_waiting;
END
$$;
