-- Like read_events, but for the events of one tenant. It finds them with an index, so events of other tenants cost
-- nothing. It checks sizes while it reads, because a customer usually has few events at a time. If there are no
-- more events of the tenant, `through` is the last offset of the whole stream. `last` is the offset of the tenant's
-- last event.
--
-- `= ANY` and the order by tenant select that index. With `=`, Postgres may walk through the events of all tenants.
CREATE OR REPLACE FUNCTION "millrace"."read_tenant_events"(
  p_stream text,
  p_after bigint,
  p_limit integer,
  p_types text[],
  p_type_patterns text[],
  p_max_bytes bigint,
  p_scan_limit integer,
  p_tenant text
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
  v_start bigint;
  v_last bigint;
  v_horizon bigint := 0;
  v_held boolean := false;
  v_scanned bigint;
  v_through bigint := 0;
  v_more boolean := false;
  v_rows integer := 0;
  v_bytes bigint := 0;
  v_data json;
  v_headers json;
BEGIN
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'streams are read at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  SELECT s.id, s.starts_after, greatest(p_after, s.starts_after) INTO v_stream_id, v_start, p_after
    FROM "millrace"."streams" s WHERE s.name = p_stream;
  IF v_stream_id IS NULL THEN
    v_last := "millrace"."last_offset"();
  ELSE
    -- The same order as in read_events, on which its correctness depends: first the horizon, then a newer snapshot
    -- for the events.
    SELECT h.o_last, h.o_horizon INTO v_last, v_horizon FROM "millrace"."horizon"(v_stream_id) h;
    v_held := v_horizon < v_last AND (
      SELECT 1 FROM "millrace"."events" e
        WHERE e.stream_id = v_stream_id AND e.tenant = ANY (ARRAY[p_tenant]) AND e."offset" > greatest(v_horizon, p_after)
        ORDER BY e.tenant, e."offset" LIMIT 1) IS NOT NULL;
    SELECT max(s."offset"), count(*) >= p_scan_limit INTO v_scanned, v_more
      FROM (
        SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = v_stream_id AND e.tenant = ANY (ARRAY[p_tenant])
            AND e."offset" > p_after AND e."offset" <= v_horizon
          ORDER BY e.tenant, e."offset"
          LIMIT p_scan_limit
      ) s;
    FOR o_offset, o_type, o_key, v_data, v_headers, o_published, o_tenant IN
      SELECT e."offset", e.type, e.key, e.data, e.headers, encode(timestamptz_send(e.published_at), 'hex'), e.tenant
        FROM "millrace"."events" e
        WHERE e.stream_id = v_stream_id AND e.tenant = ANY (ARRAY[p_tenant])
          AND e."offset" > p_after AND e."offset" <= v_scanned
          AND (p_types IS NULL AND p_type_patterns IS NULL
            OR e.type = ANY (p_types) OR e.type LIKE ANY (p_type_patterns))
        ORDER BY e.tenant, e."offset"
        LIMIT p_limit
    LOOP
      o_data := v_data;
      o_headers := v_headers;
      RETURN NEXT;
      v_rows := v_rows + 1;
      v_bytes := v_bytes + octet_length(o_data) + coalesce(octet_length(o_headers), 0);
      EXIT WHEN v_bytes >= p_max_bytes;
    END LOOP;
    IF v_rows >= p_limit OR v_bytes >= p_max_bytes THEN
      v_more := true;
    ELSIF v_more THEN
      v_through := v_scanned;
    ELSE
      v_through := coalesce((SELECT e."offset" FROM "millrace"."events" e
        WHERE e.stream_id = v_stream_id AND e."offset" > v_start AND e."offset" <= v_horizon ORDER BY e."offset" DESC LIMIT 1), 0);
    END IF;
  END IF;

  o_offset := v_last;
  o_type := NULL;
  o_key := NULL;
  o_data := json_build_object('horizon', v_horizon, 'through', v_through, 'more', v_more, 'held', v_held,
    'last', coalesce((SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = v_stream_id AND e.tenant = ANY (ARRAY[p_tenant]) AND e."offset" > v_start AND e."offset" <= v_horizon
      ORDER BY e.tenant DESC, e."offset" DESC LIMIT 1), 0));
  o_headers := NULL;
  o_published := NULL;
  o_tenant := NULL;
  RETURN NEXT;
END
$$;
