-- Checks the arguments of send_message, and sends the message. `data` is the text of the value that it got. Limits and
-- defaults are those of src/work/queues/validate-message.ts, or those that the queue's job declares.
CREATE OR REPLACE FUNCTION "millrace"."send_text"(
  queue text,
  data text,
  data_type regtype,
  data_is_null boolean,
  type text,
  key text,
  tenant text,
  headers jsonb,
  priority bigint,
  delay_ms bigint,
  at timestamptz,
  max_attempts bigint,
  lease_ms bigint,
  dedupe_key text,
  dedupe_window_ms bigint,
  dedupe_mode text
) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_data text := "millrace"."storable_json"(CASE WHEN NOT data_is_null THEN data END, data_type);
  -- only Millrace sets these (I4): see steeringHeaders in src/work/queues/run-headers.ts
  v_steering text[] := ARRAY['millrace-stream', 'millrace-offset', 'millrace-published-at', 'millrace-event-key',
    'millrace-undecided', 'millrace-steps', 'millrace-output', 'millrace-time-left-ms', 'millrace-reached',
    'millrace-schedule', 'millrace-failed-run', 'millrace-failed-key', 'millrace-error'];
  v_headers text := "millrace"."storable_headers"(
    coalesce(CASE WHEN jsonb_typeof(headers) = 'object' THEN headers - v_steering ELSE headers END, '{}')
      || jsonb_strip_nulls(jsonb_build_object('millrace-tenant', tenant)));
  v_job jsonb := (SELECT j.declaration FROM "millrace"."jobs" j
    WHERE j.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = queue COLLATE "default"));
  v_sent record;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."send_message"');
  PERFORM "millrace"."assert_name"('queue', queue), "millrace"."assert_labels"(type, key, tenant);
  PERFORM "millrace"."assert_argument"(r.holds, r.problem)
    FROM (VALUES
      (priority BETWEEN -32768 AND 32767, 'priority must be from -32768 to 32767'),
      (delay_ms BETWEEN 0 AND 31622400000, 'delay_ms must be from 0 to 31622400000'),
      (at >= '0001-01-01Z' AND at < '10000-01-01Z', 'at must be in the years 1 to 9999'),
      (at IS NULL OR delay_ms IS NULL, 'at cannot be combined with delay_ms'),
      (max_attempts BETWEEN 1 AND 1000, 'max_attempts must be from 1 to 1000'),
      (lease_ms BETWEEN 1 AND 86400000, 'lease_ms must be from 1 to 86400000'),
      ("millrace"."is_label"(dedupe_key, 256), 'dedupe_key must be 1 to 256 characters, without control characters'),
      (dedupe_window_ms BETWEEN 1 AND 2592000000, 'dedupe_window_ms must be from 1 to 2592000000'),
      (dedupe_mode IN ('window', 'untilDone', 'replace', 'debounce', 'unlessFailed'),
        'dedupe_mode must be one of window, untilDone, replace, debounce, unlessFailed'),
      (dedupe_key IS NOT NULL OR (dedupe_mode, dedupe_window_ms) IS NULL, 'dedupe_mode and dedupe_window_ms need a dedupe_key'),
      (dedupe_window_ms IS NULL OR dedupe_mode <> 'untilDone', 'dedupe_window_ms cannot be used with the dedupe_mode untilDone')
    ) r (holds, problem)
    WHERE NOT r.holds;
  v_sent := "millrace"."send_messages"(queue COLLATE "default", ARRAY[v_data], ARRAY[type],
    CASE WHEN key IS NOT NULL THEN ARRAY[key] END, ARRAY[v_headers], ARRAY[coalesce(priority, (v_job ->> 'priority')::bigint)],
    ARRAY[delay_ms], ARRAY[to_json(at) #>> '{}'], ARRAY[coalesce(max_attempts, (v_job ->> 'maxAttempts')::bigint, 25)],
    ARRAY[coalesce(lease_ms, (v_job ->> 'leaseMs')::bigint, 30000)], ARRAY[coalesce((v_job #>> '{backoff,baseMs}')::bigint, 1000)],
    ARRAY[coalesce((v_job #>> '{backoff,maxMs}')::bigint, 10800000)], ARRAY[coalesce((v_job #>> '{backoff,factor}')::double precision, 2)],
    CASE WHEN dedupe_key IS NOT NULL THEN ARRAY[dedupe_key] END,
    ARRAY[coalesce(CASE WHEN dedupe_mode IN ('replace', 'debounce') THEN -dedupe_window_ms ELSE dedupe_window_ms END, 86400000)],
    ARRAY[dedupe_mode]);
  PERFORM "millrace"."wake_queue"(v_sent.o_queue_id);
  RETURN v_sent.o_ids[1];
END
$$;
