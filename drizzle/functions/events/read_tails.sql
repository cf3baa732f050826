-- Reads what is new in several streams, for all readers of a process that wait at their ends. p_tails is a list with:
-- - `tail`: a number, which the rows repeat as o_tail
-- - `stream`, and its `id` as far as the caller knows it
-- - `after`: how far the caller has read
-- - `tenants`: whose events it wants; `whole`: whether it also wants those of the whole stream, with o_whole
--
-- It always gets to the horizon, so that one busy tenant doesn't delay the others. Whoever has too many events or bytes
-- is only named, and reads on its own.
--
-- A stream without news has no rows. Otherwise, its last row has no type, and o_data is JSON:
-- - `id`
-- - `head`: the offset of the last event up to the horizon
-- - `newest`: that of the last committed event. If it is higher, an open transaction holds it back
-- - `skipped`: the tenants whose events are incomplete; null stands for the whole stream
CREATE OR REPLACE FUNCTION "millrace"."read_tails"(p_tails json, p_max_bytes integer)
RETURNS TABLE (
  o_tail integer,
  o_whole boolean,
  o_offset bigint,
  o_type text,
  o_key text,
  o_data text,
  o_headers text,
  o_published text,
  o_tenant text
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  v_tail record;
  v_part record;
  v_event record;
  v_horizon bigint;
  v_head bigint;
  v_newest bigint;
  v_seen text[];
  v_tenants text[];
  v_skipped text[];
  v_offset bigint;
  v_bytes bigint := 0;
  v_most_bytes bigint;
BEGIN
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'streams are read at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  FOR v_tail IN
    SELECT t.tail, t.after, t.tenants, t.whole, s.id
      FROM json_to_recordset(p_tails) AS t (tail integer, stream text, id integer, after bigint, tenants text[], whole boolean)
      LEFT JOIN LATERAL (SELECT s.id FROM "millrace"."streams" s WHERE s.name = t.stream OFFSET 0) s ON true
      WHERE s.id IS DISTINCT FROM t.id OR t.after <> coalesce((
        SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = s.id ORDER BY e."offset" DESC LIMIT 1), 0)
  LOOP
    -- The same order as in read_events: first the horizon, then newer snapshots for the events.
    v_horizon := CASE WHEN v_tail.id IS NOT NULL THEN (SELECT h.o_horizon FROM "millrace"."horizon"(v_tail.id) h) END;
    v_head := coalesce((SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = v_tail.id AND e."offset" <= v_horizon ORDER BY e."offset" DESC LIMIT 1), 0);
    v_newest := coalesce((SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = v_tail.id ORDER BY e."offset" DESC LIMIT 1), 0);

    -- With few events, they say which tenants to read. With many, it is cheaper to try each tenant.
    v_seen := ARRAY(SELECT e.tenant FROM "millrace"."events" e
      WHERE e.stream_id = v_tail.id AND e."offset" > v_tail.after AND e."offset" <= v_head ORDER BY e."offset" LIMIT 1001);
    v_tenants := CASE WHEN cardinality(v_seen) > 1000 THEN v_tail.tenants
      ELSE ARRAY(SELECT unnest(v_seen) INTERSECT SELECT unnest(v_tail.tenants)) END;
    v_skipped := '{}';
    o_tail := v_tail.tail;

    FOR v_part IN
      SELECT NULL::text AS tenant, 1000 AS most, ARRAY(SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = v_tail.id AND e."offset" > v_tail.after AND e."offset" <= v_head
          ORDER BY e."offset" LIMIT 1001) AS offsets
        WHERE v_tail.whole
      UNION ALL
      -- `= ANY` and the order by tenant select the index of tenants
      SELECT t.tenant, 100, ARRAY(SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = v_tail.id AND e.tenant = ANY (ARRAY[t.tenant]) AND e."offset" > v_tail.after AND e."offset" <= v_head
          ORDER BY e.tenant, e."offset" LIMIT 101)
        FROM unnest(v_tenants) AS t (tenant)
    LOOP
      IF cardinality(v_part.offsets) > v_part.most THEN
        v_skipped := array_append(v_skipped, v_part.tenant);
        CONTINUE;
      END IF;
      o_whole := v_part.tenant IS NULL;
      v_most_bytes := least(v_bytes + p_max_bytes / 8, p_max_bytes);
      -- One by one, so that it only decompresses what it returns.
      FOREACH v_offset IN ARRAY v_part.offsets LOOP
        SELECT e.type, e.key, e.data, e.headers, e.published_at, e.tenant INTO v_event FROM "millrace"."events" e
          WHERE e.stream_id = v_tail.id AND e."offset" BETWEEN v_offset AND v_offset ORDER BY e."offset" LIMIT 1;
        CONTINUE WHEN NOT FOUND;
        o_data := CASE WHEN v_bytes + pg_column_size(v_event.data) <= v_most_bytes THEN v_event.data::text END;
        IF o_data IS NULL OR v_bytes + octet_length(o_data) > v_most_bytes THEN
          v_skipped := array_append(v_skipped, v_part.tenant);
          EXIT;
        END IF;
        o_offset := v_offset;
        o_type := v_event.type;
        o_key := v_event.key;
        o_headers := v_event.headers::text;
        o_published := encode(timestamptz_send(v_event.published_at), 'hex');
        o_tenant := v_event.tenant;
        RETURN NEXT;
        -- the other columns count, too, or there would be no limit to tiny events
        v_bytes := v_bytes + octet_length(o_data) + coalesce(octet_length(o_headers), 0) + 200;
      END LOOP;
    END LOOP;

    RETURN QUERY SELECT v_tail.tail, false, v_head, NULL::text, NULL::text,
      json_build_object('id', v_tail.id, 'head', v_head, 'newest', v_newest, 'skipped', v_skipped)::text,
      NULL::text, NULL::text, NULL::text;
  END LOOP;
END
$$;
