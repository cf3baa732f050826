-- Reads the next events of some webhooks, about p_max_bytes in all, so that a drain can send right after its claim.
-- Returns a JSON list of pages: `stream`, `streamId`, `tenant`, `after`, and `rows` like those of read_events. For p_horizons, see refresh_backlog.
CREATE OR REPLACE FUNCTION "millrace"."first_pages"(p_ids text[], p_max_events integer, p_max_bytes integer, p_horizons jsonb) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  v_start record;
  v_event record;
  v_horizon bigint;
  v_rows json[];
  v_data text;
  v_more boolean;
  v_pages text[] := '{}';
  v_bytes bigint := 0;
BEGIN
  FOR v_start IN
    SELECT (SELECT s.name FROM "millrace"."streams" s WHERE s.id = w.stream_id) AS stream, w.stream_id, w.tenant,
        w."offset", p_max_bytes / count(*) OVER () AS bytes,
        coalesce((SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = w.stream_id ORDER BY e."offset" DESC LIMIT 1), 0) AS head
      FROM (SELECT w.stream_id, w.tenant, w."offset", w.saturated FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids) OFFSET 0) w
      WHERE NOT w.saturated GROUP BY w.stream_id, w.tenant, w."offset"
  LOOP
    v_horizon := p_horizons ->> v_start.stream_id::text;
    IF (v_horizon >= v_start.head) IS NOT TRUE THEN
      v_horizon := ("millrace"."horizon"(v_start.stream_id)).o_horizon;
      p_horizons := p_horizons || jsonb_build_object(v_start.stream_id, v_horizon);
    END IF;
    v_rows := '{}';
    v_more := p_max_events < 1;
    -- As in read_events, this snapshot is newer than the horizon. `= ANY` and the order by tenant select the index of tenants.
    FOR v_event IN
      (SELECT e."offset", e.type, e.key, e.data, e.headers, e.published_at, e.tenant FROM "millrace"."events" e
        WHERE v_start.tenant IS NULL AND e.stream_id = v_start.stream_id AND e."offset" > v_start."offset" AND e."offset" <= v_horizon
        ORDER BY e."offset" LIMIT p_max_events)
      UNION ALL
      (SELECT e."offset", e.type, e.key, e.data, e.headers, e.published_at, e.tenant FROM "millrace"."events" e
        WHERE v_start.tenant IS NOT NULL AND e.stream_id = v_start.stream_id AND e.tenant = ANY (ARRAY[v_start.tenant])
          AND e."offset" > v_start."offset" AND e."offset" <= v_horizon ORDER BY e.tenant, e."offset" LIMIT p_max_events)
    LOOP
      v_data := v_event.data;
      v_rows := array_append(v_rows, json_build_object('o_offset', v_event."offset", 'o_type', v_event.type, 'o_key', v_event.key, 'o_data', v_data,
        'o_headers', v_event.headers::text, 'o_published', encode(timestamptz_send(v_event.published_at), 'hex'), 'o_tenant', v_event.tenant));
      v_start.bytes := v_start.bytes - octet_length(v_data) - coalesce(octet_length(v_event.headers::text), 0);
      v_more := cardinality(v_rows) >= p_max_events OR v_start.bytes <= 0;
      EXIT WHEN v_more;
    END LOOP;
    v_pages := v_pages || json_build_object('stream', v_start.stream, 'streamId', v_start.stream_id, 'tenant', v_start.tenant,
      'after', v_start."offset", 'rows', v_rows || json_build_object('o_data', json_build_object(
        'horizon', v_horizon, 'more', v_more, 'held', v_start.head > greatest(v_horizon, v_start."offset"),
        'through', CASE WHEN v_more OR v_start.head > v_horizon THEN 0 ELSE v_start.head END)::text))::text;
    v_bytes := v_bytes + octet_length(v_pages[cardinality(v_pages)]);
    -- each page has at least one event, however large
    EXIT WHEN v_bytes >= 2 * p_max_bytes;
  END LOOP;
  RETURN '[' || array_to_string(v_pages, ',') || ']';
END
$$;
