-- When the last event of a tenant was published, in the first 100 streams with its events. Events that Millrace
-- publishes about the tenant's webhooks don't count.
CREATE OR REPLACE FUNCTION "millrace"."last_event_at"(p_tenant text) RETURNS timestamptz
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order) AS $$
DECLARE
  v_own integer[];
  v_stream_id integer := 0;
  v_at timestamptz;
  v_last timestamptz;
BEGIN
  v_own := ARRAY(SELECT s.id FROM "millrace"."streams" s WHERE s.name IN ('millrace.webhooks', 'millrace.audit'));
  FOR v_streams IN 1..100 LOOP
    SELECT e.stream_id INTO v_stream_id FROM "millrace"."events" e
      WHERE e.tenant = p_tenant AND e.stream_id > v_stream_id ORDER BY e.stream_id LIMIT 1;
    EXIT WHEN NOT FOUND;
    CONTINUE WHEN v_stream_id = ANY (v_own);
    SELECT e.published_at INTO v_at FROM "millrace"."events" e
      WHERE e.tenant = p_tenant AND e.stream_id = v_stream_id ORDER BY e."offset" DESC LIMIT 1;
    v_last := greatest(v_last, v_at);
  END LOOP;
  RETURN v_last;
END
$$;
