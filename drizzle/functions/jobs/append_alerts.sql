-- Publishes events on millrace.jobs. The key of each is the job or the reader that it is about.
CREATE OR REPLACE FUNCTION "millrace"."append_alerts"(p_types text[], p_data json[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) SET enable_nestloop = on AS $$
DECLARE
  v_stream_id integer;
BEGIN
  IF coalesce(cardinality(p_types), 0) = 0 THEN
    RETURN;
  END IF;
  SELECT a.o_stream_id INTO v_stream_id
    FROM "millrace"."append"('millrace.jobs', p_types, ARRAY(SELECT d ->> 'job' FROM unnest(p_data) AS d),
      p_data::text[], array_fill(NULL::text, ARRAY[cardinality(p_types)]), NULL, NULL) a;
  -- here, because the first webhook or job on the stream may have created it. An owner has chosen "forever"
  UPDATE "millrace"."streams" s SET retain_age_ms = 2592000000
    WHERE s.id = (SELECT o.id FROM "millrace"."streams" o WHERE o.id = v_stream_id AND o.retain_age_ms IS NULL
      AND o.retention_owners -> 'ageMs' IS NULL FOR NO KEY UPDATE SKIP LOCKED);
  PERFORM "millrace"."wake_stream"(v_stream_id);
END
$$;
