-- The part of declare_job for the events that start and cancel its runs. A trigger keeps its offset if the job gains or loses
-- its `routing`, so the events that wait go by the new declaration.
CREATE OR REPLACE FUNCTION "millrace"."declare_triggers"(p_deployment_id integer, p_queue_id integer, p_job jsonb, p_since timestamptz)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_on record;
  v_starting integer[] := '{}';
  v_cancelling integer[] := '{}';
BEGIN
  -- in the order of route_chosen
  PERFORM FROM "millrace"."job_triggers" t WHERE t.queue_id = p_queue_id ORDER BY t.stream_id, t.cancels FOR UPDATE;
  DELETE FROM "millrace"."job_triggers" t WHERE t.queue_id = p_queue_id AND t.retired_at <= clock_timestamp() - interval '24 hours';
  FOR v_on IN
    SELECT r.*, k.cancels, "millrace"."ensure_stream"(r.stream) AS id FROM (VALUES ('on', false), ('cancelOn', true)) k (field, cancels)
      CROSS JOIN jsonb_to_recordset(p_job -> k.field) AS r (stream text, exact text[], patterns text[])
  LOOP
    IF v_on.cancels THEN
      v_cancelling := v_cancelling || v_on.id;
    ELSE
      v_starting := v_starting || v_on.id;
    END IF;
    UPDATE "millrace"."job_triggers" t
      SET types = v_on.exact, type_patterns = v_on.patterns, routing = p_job ->> 'routing', retired_at = NULL
      WHERE t.stream_id = v_on.id AND t.queue_id = p_queue_id AND t.cancels = v_on.cancels;
    CONTINUE WHEN FOUND;
    INSERT INTO "millrace"."job_triggers" (stream_id, queue_id, cancels, types, type_patterns, routing, "offset")
      VALUES (v_on.id, p_queue_id, v_on.cancels, v_on.exact, v_on.patterns, p_job ->> 'routing',
        "millrace"."trigger_start"(p_deployment_id, v_on.id, p_since));
  END LOOP;
  UPDATE "millrace"."job_triggers" t SET retired_at = clock_timestamp()
    WHERE t.queue_id = p_queue_id AND t.stream_id <> ALL (CASE WHEN t.cancels THEN v_cancelling ELSE v_starting END)
      AND t.retired_at IS NULL;
  -- route_to_job knows no early runs
  PERFORM "millrace"."release_early_runs"(t, '{}') FROM "millrace"."job_triggers" t
    WHERE t.queue_id = p_queue_id AND t.routing IS NULL AND t.early_runs IS NOT NULL;
  DELETE FROM "millrace"."cancellations" c WHERE c.queue_id = p_queue_id AND v_cancelling = '{}';
END
$$;
