-- Starts the run that a step calls, unless it has one. p_message is a ReadyMessage (src/work/queues/validate-message.ts). save_steps
-- has locked the calling run, and saved the step. A called run has no dedupe key, so the send waits for no other.
CREATE OR REPLACE FUNCTION "millrace"."start_call"(p_id bigint, p_name text, p_job text, p_message json) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_sent record;
BEGIN
  IF (SELECT s.child_id FROM "millrace"."steps" s WHERE s.run_id = p_id AND s.name = p_name AND s.kind = 'call') IS NOT NULL THEN
    RETURN;
  END IF;
  SELECT s.* INTO v_sent
    FROM json_to_record(p_message) AS m ("dataText" text, type text, key text, headers text, priority bigint,
        "delayMs" bigint, "maxAttempts" bigint, "leaseMs" bigint, backoff json),
      json_to_record(m.backoff) AS b ("baseMs" bigint, "maxMs" bigint, factor double precision),
      "millrace"."send_messages"(p_job, ARRAY[m."dataText"], ARRAY[m.type], ARRAY[m.key], ARRAY[m.headers], ARRAY[m.priority],
        ARRAY[m."delayMs"], NULL, ARRAY[m."maxAttempts"], ARRAY[m."leaseMs"], ARRAY[b."baseMs"], ARRAY[b."maxMs"],
        ARRAY[b.factor], NULL, NULL, NULL) s;
  UPDATE "millrace"."steps" s SET child_id = v_sent.o_ids[1] WHERE s.run_id = p_id AND s.name = p_name AND s.kind = 'call';
  PERFORM "millrace"."wake_queue"(v_sent.o_queue_id);
END
$$;
