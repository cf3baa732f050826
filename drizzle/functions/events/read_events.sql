-- Reads a stream after an offset, up to the horizon. It returns the events in order. The last row has no type, and
-- contains facts about the page: o_offset is the last offset taken in this database, and o_data is JSON:
-- - `horizon`
-- - `more`: whether the page ended before the stream did
-- - `through`: how far a filtered read has checked, if the page contains everything that it found, otherwise 0
-- - `held`: whether there are committed events above the horizon, held back by an open transaction. If that one
--   rolls back, nobody is woken, so readers have to look again.
--
-- The page ends with the event at which the size of data and headers reaches p_max_bytes. Times are microseconds
-- since 2000 in hex, as they are stored, because that is the fastest format to write and read.
--
-- It is VOLATILE, so each statement inside uses a new snapshot, and the SELECT sees every commit up to the horizon.
-- At REPEATABLE READ and above, that isn't the case, so it raises an error.
CREATE OR REPLACE FUNCTION "millrace"."read_events"(
  p_stream text,
  p_after bigint,
  p_limit integer,
  p_types text[],
  p_type_patterns text[],
  p_max_bytes bigint,
  p_scan_limit integer
)
RETURNS TABLE (
  o_offset bigint,
  o_type text,
  o_key text,
  o_data text,
  o_headers text,
  o_published text,
  o_tenant text
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order) AS $$
DECLARE
  v_stream_id integer;
  v_last bigint;
  v_horizon bigint := 0;
  v_held boolean := false;
  v_filtered boolean := p_types IS NOT NULL OR p_type_patterns IS NOT NULL;
  v_through bigint;
  v_scanned bigint := 0;
  v_more boolean := false;
  v_rows integer := 0;
  v_bytes bigint := 0;
  v_loop boolean;
  v_share bigint;
  v_data json;
  v_headers json;
BEGIN
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'streams are read at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  SELECT s.id, greatest(p_after, s.starts_after) INTO v_stream_id, p_after FROM "millrace"."streams" s WHERE s.name = p_stream;
  IF v_stream_id IS NULL THEN
    -- Not a horizon from last_offset(), because the stream may just be committing its first events.
    v_last := "millrace"."last_offset"();
  ELSE
    -- steps 1 and 2
    SELECT h.o_last, h.o_horizon INTO v_last, v_horizon FROM "millrace"."horizon"(v_stream_id) h;
    -- step 3
    v_through := v_horizon;
    IF v_horizon < v_last THEN
      v_held := EXISTS (
        SELECT 1 FROM "millrace"."events" e
          WHERE e.stream_id = v_stream_id AND e."offset" > greatest(v_horizon, p_after));
    END IF;
    -- A filter that matches few events must not scan millions of them in one call.
    IF v_filtered THEN
      SELECT coalesce(max(s."offset"), 0), count(*) >= p_scan_limit INTO v_scanned, v_more
        FROM (
          SELECT e."offset" FROM "millrace"."events" e
            WHERE e.stream_id = v_stream_id AND e."offset" > p_after AND e."offset" <= v_horizon
            ORDER BY e."offset"
            LIMIT p_scan_limit
        ) s;
      v_through := v_scanned;
    END IF;

    -- step 4. Most pages are far too small to reach the limit, because no event has more than its share of
    -- p_max_bytes. The size of an event is only known without reading it if it isn't compressed, because a few
    -- bytes can become a hundred times as many. For a few events, the check isn't worth it.
    v_loop := v_through - p_after <= 100;
    IF NOT v_loop THEN
      v_share := p_max_bytes / greatest(p_limit, 1);
      v_loop := EXISTS (
        SELECT 1
          FROM (
            SELECT e.data, e.headers FROM "millrace"."events" e
              WHERE e.stream_id = v_stream_id AND e."offset" > p_after AND e."offset" <= v_through
                AND (NOT v_filtered OR e.type = ANY (p_types) OR e.type LIKE ANY (p_type_patterns))
              ORDER BY e."offset"
              LIMIT p_limit
          ) s
          WHERE pg_column_size(s.data) >= v_share OR pg_column_compression(s.data) IS NOT NULL
            OR s.headers IS NOT NULL AND (
              pg_column_size(s.data) + pg_column_size(s.headers) >= v_share
              OR pg_column_compression(s.headers) IS NOT NULL));
    END IF;
    IF NOT v_loop THEN
      RETURN QUERY
        SELECT e."offset", e.type, e.key, e.data::text, e.headers::text, encode(timestamptz_send(e.published_at), 'hex'),
            e.tenant
          FROM "millrace"."events" e
          WHERE e.stream_id = v_stream_id AND e."offset" > p_after AND e."offset" <= v_through
            AND (NOT v_filtered OR e.type = ANY (p_types) OR e.type LIKE ANY (p_type_patterns))
          ORDER BY e."offset"
          LIMIT p_limit;
      GET DIAGNOSTICS v_rows = ROW_COUNT;
    ELSE
      -- A loop, so that it only decompresses as many events as the page can hold.
      FOR o_offset, o_type, o_key, v_data, v_headers, o_published, o_tenant IN
        SELECT e."offset", e.type, e.key, e.data, e.headers, encode(timestamptz_send(e.published_at), 'hex'), e.tenant
          FROM "millrace"."events" e
          WHERE e.stream_id = v_stream_id AND e."offset" > p_after AND e."offset" <= v_through
            AND (NOT v_filtered OR e.type = ANY (p_types) OR e.type LIKE ANY (p_type_patterns))
          ORDER BY e."offset"
          LIMIT p_limit
      LOOP
        o_data := v_data;
        o_headers := v_headers;
        RETURN NEXT;
        v_rows := v_rows + 1;
        v_bytes := v_bytes + octet_length(o_data) + coalesce(octet_length(o_headers), 0);
        EXIT WHEN v_bytes >= p_max_bytes;
      END LOOP;
    END IF;
    IF v_rows >= p_limit OR v_bytes >= p_max_bytes THEN
      v_more := true;
      v_scanned := 0;
    END IF;
  END IF;

  o_offset := v_last;
  o_type := NULL;
  o_key := NULL;
  o_data := json_build_object('horizon', v_horizon, 'through', v_scanned, 'more', v_more, 'held', v_held);
  o_headers := NULL;
  o_published := NULL;
  o_tenant := NULL;
  RETURN NEXT;
END
$$;
