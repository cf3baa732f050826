-- The offset after which the events of a stream begin that were published at or after a time. It uses a binary
-- search, because times increase with offsets, except for events of long transactions.
CREATE OR REPLACE FUNCTION "millrace"."offset_at"(p_stream_id integer, p_time timestamptz) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order) AS $$
DECLARE
  v_start CONSTANT bigint := (SELECT s.starts_after FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  v_low bigint := 0;
  v_high bigint;
  v_middle bigint;
  v_found bigint;
  v_time timestamptz;
BEGIN
  v_high := coalesce((
    SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" > v_start ORDER BY e."offset" DESC LIMIT 1), 0);
  -- invariant: events up to v_low are older, and those after v_high aren't
  WHILE v_low < v_high LOOP
    v_middle := (v_low + v_high) / 2;
    SELECT e."offset", e.published_at INTO v_found, v_time FROM "millrace"."events" e
      WHERE e.stream_id = p_stream_id AND e."offset" > greatest(v_middle, v_start)
      ORDER BY e."offset" LIMIT 1;
    IF v_found IS NULL OR v_time >= p_time THEN
      v_high := v_middle;
    ELSE
      v_low := v_found;
    END IF;
  END LOOP;
  RETURN v_low;
END
$$;
