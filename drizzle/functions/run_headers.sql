-- The headers that an event gives to its run. src/jobs/event-of.ts reads them.
CREATE OR REPLACE FUNCTION "millrace"."run_headers"(
  p_stream text,
  p_offset bigint,
  p_published_at timestamptz,
  p_tenant text,
  p_headers json
) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_headers jsonb := jsonb_strip_nulls(jsonb_build_object('millrace-stream', p_stream, 'millrace-offset', p_offset::text,
    'millrace-published-at', to_char(p_published_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'),
    'millrace-tenant', p_tenant));
BEGIN
  IF json_typeof(p_headers) = 'object' THEN
    -- Millrace's headers steer a run, so a publisher can't set them. Those of schedules only inform.
    SELECT v_headers || coalesce(jsonb_object_agg(h.key, h.value), '{}') INTO v_headers FROM json_each_text(p_headers) h
      WHERE NOT starts_with(h.key, 'millrace-') OR h.key IN ('millrace-schedule', 'millrace-due-at', 'millrace-checked', 'millrace-alert');
  END IF;
  RETURN v_headers;
END
$$;
