-- Saves what a seek of a locked webhook back to p_offset is about to delete, so that end_resend can restore it (W23). The deliveries go to
-- `saved_deliveries`. Returns the rest, as the value for `webhooks.resend`.
CREATE OR REPLACE FUNCTION "millrace"."begin_resend"(p_id text, p_offset bigint) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  -- after a failover, a webhook can be beyond this, and a stop must not take it past new events
  v_last CONSTANT bigint := "millrace"."last_offset"();
  v_covering CONSTANT bigint := (SELECT max(s.after) FROM "millrace"."webhook_spans" s WHERE s.webhook_id = p_id AND s.after <= p_offset);
  -- before its first span, a webhook has selected nothing, and no event has an empty type
  v_spans jsonb := CASE WHEN v_covering IS NULL
    THEN jsonb_build_array(jsonb_build_object('after', p_offset, 'skipped', false, 'types', ARRAY[''])) ELSE '[]' END;
BEGIN
  INSERT INTO "millrace"."saved_deliveries" (webhook_id, "offset", delivery, is_owed)
    SELECT p_id, d."offset", CASE WHEN d.answer_attempt_id IS NULL THEN to_json(d) ELSE "millrace"."with_answer"(to_json(d)) END, d.state <> 'dead'
      FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" > p_offset
    -- No event has the offset 0. This row lets forget_resends find a resend that has saved nothing else.
    UNION ALL SELECT w.id, 0, NULL, false FROM "millrace"."webhooks" w WHERE w.id = p_id;
  -- a filter stays text, because jsonb would reorder it, and can't hold all JSON
  SELECT v_spans || coalesce(jsonb_agg(jsonb_build_object(
      'after', s.after, 'skipped', s.skipped, 'types', s.types, 'filter', s.filter::text, 'taken', s.taken)), '[]')
    INTO v_spans FROM "millrace"."webhook_spans" s WHERE s.webhook_id = p_id AND s.after >= coalesce(v_covering, p_offset);
  RETURN (
    SELECT jsonb_build_object('after', p_offset, 'origin', least(w."offset", v_last), 'spans', v_spans,
        'settled', CASE WHEN w."offset" < v_last THEN w.settled END,
        'startedAt', to_char(clock_timestamp() AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'), 'total', c.o_count, 'totalCapped', c.o_capped)
      FROM "millrace"."webhooks" w CROSS JOIN LATERAL "millrace"."count_resent"(w.stream_id, w.tenant, w.types, p_offset, w."offset") c
      WHERE w.id = p_id);
END
$$;
