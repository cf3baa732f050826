-- What send_messages adds to the messages of a schedule: its tenant, and a dedupe key if its job skips overlaps (J8, J9).
CREATE OR REPLACE FUNCTION "millrace"."scheduled_options"(
  p_queue text,
  p_queue_id integer,
  INOUT p_headers text[],
  OUT o_dedupe_keys text[],
  OUT o_dedupe_windows_ms bigint[],
  OUT o_dedupe_modes text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan) SET enable_seqscan = off AS $$
DECLARE
  v_name text := p_headers[1]::json ->> 'millrace-schedule';
  v_size integer[] := ARRAY[cardinality(p_headers)];
  v_tenant text;
BEGIN
  SELECT s.tenant INTO v_tenant FROM "millrace"."schedules" s
    WHERE s.name = v_name AND s.target_kind = 'queue' AND s.target = p_queue
      -- not for a batch in which only the first message has these headers
      AND NOT EXISTS (SELECT FROM unnest(p_headers) AS u (headers)
        WHERE u.headers::jsonb - 'millrace-due-at' IS DISTINCT FROM jsonb_build_object('millrace-schedule', v_name));
  IF NOT FOUND THEN
    RETURN;
  END IF;
  IF v_tenant IS NOT NULL THEN
    p_headers := ARRAY(SELECT (unnest(p_headers)::jsonb || jsonb_build_object('millrace-tenant', v_tenant))::text);
  END IF;
  IF (SELECT j.declaration ->> 'overlap' FROM "millrace"."jobs" j WHERE j.queue_id = p_queue_id) = 'skip' THEN
    o_dedupe_keys := array_fill('millrace.schedule:' || v_name, v_size);
    o_dedupe_windows_ms := array_fill(86400000::bigint, v_size);
    o_dedupe_modes := array_fill('untilDone'::text, v_size);
  END IF;
END
$$;
