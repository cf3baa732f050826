-- The step of write_outcomes that gives an event up again if its one try in a recovery has failed (W22). Workers don't know of that
-- rule, so this corrects what they report: the log says `dead`, and the failure neither disables the webhook nor makes it count as
-- failing. o_counted is the log without those tries. p_held_ids are locked, and the other arguments are those of write_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."end_single_tries"(
  p_held_ids text[], p_rows json, INOUT p_flags jsonb, INOUT p_disable json, INOUT p_log json, OUT o_counted json)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk, short_waits) AS $$
DECLARE
  -- harmlessStep of src/webhooks/engine/claim/versions.ts
  v_harmless_step CONSTANT integer := 65536;
  v_row record;
  v_ended text[];
BEGIN
  o_counted := p_log;
  FOR v_row IN
    SELECT r.* FROM json_to_recordset(p_rows) AS r (id text, "offset" bigint, state text, attempts integer, status integer, error text, answer text)
      WHERE r.error IS NOT NULL AND r.id = ANY (p_held_ids)
        AND (SELECT d.has_one_try FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset")
  LOOP
    UPDATE "millrace"."deliveries" d
      SET attempts = v_row.attempts, last_status = v_row.status, last_error = v_row.error, last_answer = v_row.answer, answer_attempt_id = NULL
      WHERE d.webhook_id = v_row.id AND d."offset" = v_row."offset";
    -- A worker that expects a retry holds the unit's later events back, until the version tells it of a change.
    PERFORM "millrace"."give_up_delivery"(v_row.id, v_row."offset", false, CASE v_row.state WHEN 'dead' THEN 0 ELSE v_harmless_step END);
    v_ended := v_ended || format('%s %s', v_row.id, v_row."offset");
  END LOOP;
  IF v_ended IS NULL THEN
    RETURN;
  END IF;
  SELECT json_agg(a.entry || CASE WHEN a.has_ended THEN '{"outcome": "dead"}'::jsonb ELSE '{}' END), json_agg(a.entry) FILTER (WHERE NOT a.has_ended)
    INTO p_log, o_counted FROM (
      SELECT e.entry, format('%s %s', e.entry ->> 'id', e.entry ->> 'offset') IN (SELECT unnest(v_ended)) AS has_ended
        FROM jsonb_array_elements(p_log::jsonb) AS e (entry)) a;
  SELECT json_object_agg(d.key, d.value) INTO p_disable FROM json_each(p_disable) d
    WHERE d.key IN (SELECT a.id FROM json_to_recordset(o_counted) AS a (id text, outcome text) WHERE a.outcome = 'disabled');
  SELECT jsonb_object_agg(f.key, CASE WHEN f.key IN (
      SELECT a.id FROM json_to_recordset(o_counted) AS a (id text, outcome text, early boolean) WHERE a.outcome <> 'delivered' AND a.early IS NOT TRUE
    ) THEN f.value ELSE f.value - 'failed' END) INTO p_flags FROM jsonb_each(p_flags) f;
END
$$;
