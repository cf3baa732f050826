-- For end_resend: puts the saved spans p_spans back, between p_after and the resend's origin. An event that a saved span leaves out is added to
-- its `taken` if the resend has sent it, or if it keeps its row. p_dropped has the offsets of the rows that are about to be deleted.
-- The webhook is locked.
CREATE OR REPLACE FUNCTION "millrace"."restore_spans"(p_id text, p_spans jsonb, p_after bigint, p_origin bigint, p_dropped bigint[])
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_saved record;
  v_span "millrace"."webhook_spans";
  v_spans "millrace"."webhook_spans"[] := '{}';
  v_taken bigint[];
BEGIN
  FOR v_saved IN
    SELECT * FROM (
      SELECT greatest(s.after, p_after) AS after, least(lead(s.after) OVER (ORDER BY s.after), p_origin) AS through,
          s.skipped, s.types, s.filter, s.taken
        FROM jsonb_to_recordset(p_spans) AS s (after bigint, skipped boolean, types text[], filter text, taken bigint[])) s
      WHERE s.after < s.through
  LOOP
    v_taken := '{}';
    -- usually the resend has selected the same events, and then there is no need to read them
    IF v_saved.skipped OR EXISTS (
        SELECT FROM "millrace"."webhook_spans" s WHERE s.webhook_id = p_id
          AND s.after >= (SELECT max(o.after) FROM "millrace"."webhook_spans" o WHERE o.webhook_id = p_id AND o.after <= p_after)
          AND (s.types, s.filter::text) IS DISTINCT FROM (v_saved.types, v_saved.filter)) THEN
      v_taken := ARRAY(
        SELECT e.o_offset FROM "millrace"."sent_events"(p_id, v_saved.after, v_saved.through) e
          WHERE v_saved.skipped OR NOT "millrace"."selects_event"(v_saved.types, v_saved.filter::json, e.o_type, e.o_key, e.o_data)
        UNION ALL
        SELECT d."offset" FROM "millrace"."deliveries" d
          WHERE d.webhook_id = p_id AND d."offset" > v_saved.after AND d."offset" <= v_saved.through
            AND (d."offset" IN (SELECT unnest(p_dropped))) IS NOT TRUE);
    END IF;
    v_span.webhook_id := p_id;
    v_span.after := v_saved.after;
    v_span.skipped := v_saved.skipped;
    v_span.filter := v_saved.filter::json;
    v_span.taken := CASE WHEN v_taken = '{}' THEN v_saved.taken ELSE ARRAY(SELECT DISTINCT unnest(v_saved.taken || v_taken)) END;
    -- An earlier release has kept no selection. With `taken`, the span would claim that it had selected every event.
    v_span.types := CASE WHEN v_saved.skipped AND v_saved.taken IS NULL AND v_taken <> '{}' THEN ARRAY[''] ELSE v_saved.types END;
    v_spans := v_spans || v_span;
  END LOOP;
  INSERT INTO "millrace"."webhook_spans" (webhook_id, after, types, filter)
    SELECT p_id, p_origin, s.types, s.filter FROM "millrace"."webhook_spans" s
      WHERE s.webhook_id = p_id AND s.after <= p_origin ORDER BY s.after DESC LIMIT 1
    ON CONFLICT DO NOTHING;
  DELETE FROM "millrace"."webhook_spans" s WHERE s.webhook_id = p_id AND s.after >= p_after AND s.after < p_origin;
  INSERT INTO "millrace"."webhook_spans" SELECT * FROM unnest(v_spans);
  -- otherwise, each resend would leave two more spans
  DELETE FROM "millrace"."webhook_spans" s
    WHERE s.webhook_id = p_id AND s.after IN (p_after, p_origin) AND NOT s.skipped AND s.taken IS NULL AND (
      SELECT NOT o.skipped AND (o.types, o.filter::text) IS NOT DISTINCT FROM (s.types, s.filter::text)
        FROM "millrace"."webhook_spans" o WHERE o.webhook_id = p_id AND o.after < s.after ORDER BY o.after DESC LIMIT 1);
END
$$;
