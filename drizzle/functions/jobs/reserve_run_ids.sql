-- Draws ids for the events that wait up to p_through, before some of them get early runs. The runs of a key start in the order of their
-- ids, so an event that only other code wants would otherwise come after those (J3). Returns the new `reserved_ids` of the trigger,
-- which the caller has locked. See use_reserved_ids.
--
-- An event gets one id for its early run, and one for the run that it gets if that is cancelled. Events of all types count, because other
-- code may select more. An event without ids must never come before one with ids, so this ends at the horizon. It also ends after
-- 10,000 events, because each page that is routed rewrites the column.
CREATE OR REPLACE FUNCTION "millrace"."reserve_run_ids"(p_trigger "millrace"."job_triggers", p_through bigint) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_sequence CONSTANT regclass := '"millrace"."messages_id_seq"';
  v_horizon CONSTANT bigint := ("millrace"."horizon"(p_trigger.stream_id)).o_horizon;
  v_known record;
  v_offsets bigint[];
  v_reserved jsonb;
BEGIN
  SELECT count(*) AS count, greatest(max(k::bigint), p_trigger."offset") AS through INTO v_known
    FROM jsonb_object_keys(p_trigger.reserved_ids) AS k;
  v_offsets := ARRAY(
    SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = p_trigger.stream_id AND e."offset" > v_known.through AND e."offset" <= p_through AND e."offset" <= v_horizon
      ORDER BY e."offset" LIMIT 10000 - v_known.count);
  IF v_offsets = '{}' THEN
    RETURN p_trigger.reserved_ids;
  END IF;
  -- as in send_messages
  IF has_function_privilege('"millrace"."continue_sequences"'::regproc::oid, 'EXECUTE')
      AND current_setting(btrim('"millrace"', '"') || '.sequences', true) IS DISTINCT FROM 'continued' THEN
    PERFORM "millrace"."continue_sequences"(false);
  END IF;
  IF has_function_privilege('"millrace"."mark_sequences"'::regproc::oid, 'EXECUTE')
      AND (pg_sequence_last_value(v_sequence) & 16383) + 2 * cardinality(v_offsets) > 16383 THEN
    PERFORM "millrace"."mark_sequences"();
  END IF;
  UPDATE "millrace"."job_triggers" t
    SET reserved_ids = coalesce(t.reserved_ids, '{}') || (
      SELECT jsonb_object_agg(u."offset", ARRAY[nextval(v_sequence), nextval(v_sequence)]) FROM unnest(v_offsets) AS u ("offset"))
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_trigger.stream_id, p_trigger.queue_id, false)
    RETURNING t.reserved_ids INTO v_reserved;
  RETURN v_reserved;
END
$$;
