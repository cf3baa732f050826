-- Lists the readers that have unread events and don't read: webhooks that are paused, disabled or suspended, and the operator's
-- consumers. Each is stalled from o_stalled_at on, unless it changes: after two days, or half of the stream's retention if that is
-- less. Among ten times p_scan webhooks, it checks up to p_scan that are idle, the lowest offsets first.
--
-- Only a few are ever shown. So unless it is for alerts, it stops after 60 that are stalled, and after 60 webhooks that were stopped
-- lately and will miss events.
--
-- @param p_stream_id null: all streams
-- @param p_unreported for alerts: without the webhooks of tenants and those that were reported at their offset, and with consumers
--   that have saved lately
CREATE OR REPLACE FUNCTION "millrace"."idle_readers"(p_stream_id integer, p_scan integer, p_unreported boolean)
RETURNS TABLE (o_stream_id integer, o_kind text, o_tenant text, o_name text, o_offset bigint, o_since timestamptz, o_stalled_at timestamptz)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk, no_parallel) AS $$
DECLARE
  v_low CONSTANT integer := coalesce(p_stream_id, 0);
  v_high CONSTANT integer := coalesce(p_stream_id, 2147483647);
  -- a stream's index is in another order than the table
  v_reads_all CONSTANT boolean := NOT p_unreported AND (p_stream_id IS NULL OR EXISTS (
    SELECT FROM "millrace"."webhooks" w WHERE w.stream_id = p_stream_id ORDER BY w.stream_id, w.id OFFSET 1000));
  v_streams CONSTANT jsonb := (
    SELECT jsonb_object_agg(s.id, jsonb_build_object('allowedMs', least(s.retain_age_ms / 2, 2 * 86400000),
        'deletes', NOT s.keep_unread AND coalesce(s.retain_age_ms, s.retain_count) IS NOT NULL, 'drops', s.drops_unread))
      FROM "millrace"."streams" s WHERE s.id BETWEEN v_low AND v_high);
  v_stalled integer := 0;
  v_recent integer := 0;
  v_reader record;
BEGIN
  FOR v_reader IN
    SELECT r.*, s.allowed, r.updated_at + s.allowed > now() AS is_recent FROM (
        (SELECT o.stream_id, 'consumer'::text AS kind, o.tenant, o.consumer AS name, o."offset", o.updated_at, false AS has_retry,
            false AS is_disabled
          FROM "millrace"."streams" s CROSS JOIN LATERAL (
            SELECT * FROM "millrace"."offsets" o WHERE o.stream_id = s.id AND o.tenant = '' ORDER BY o.consumer) o
          WHERE s.id BETWEEN v_low AND v_high LIMIT p_scan / 10)
        UNION ALL
        SELECT w.stream_id, 'webhook', coalesce(w.tenant, ''), w.id, w."offset", w.updated_at, w.due_at IS NOT NULL, w.state = 'disabled' FROM (
            SELECT * FROM "millrace"."webhooks" w WHERE v_reads_all
            UNION ALL
            (SELECT * FROM "millrace"."webhooks" w WHERE NOT v_reads_all AND NOT p_unreported AND w.stream_id = p_stream_id ORDER BY w.stream_id, w.id)
            UNION ALL
            (SELECT * FROM "millrace"."webhooks" w WHERE p_unreported AND w.tenant IS NULL
              ORDER BY w.stream_id, "millrace"."format_key"(w.stream_id, w.format), w.tenant)
            LIMIT 10 * p_scan) w
          WHERE "millrace"."is_stopped"(w) AND w.stream_id BETWEEN v_low AND v_high) r
      CROSS JOIN LATERAL (
        SELECT (v_streams -> r.stream_id::text -> 'allowedMs')::double precision * interval '1 millisecond' AS allowed,
          (v_streams -> r.stream_id::text -> 'deletes')::boolean AND (r.is_disabled OR (v_streams -> r.stream_id::text -> 'drops')::boolean) AS deletes) s
      WHERE CASE WHEN p_unreported THEN r."offset" IS DISTINCT FROM (
          SELECT n.stall_reported_offset FROM "millrace"."reader_states" n
            WHERE (n.stream_id, n.kind, n.tenant, n.name) = (r.stream_id, r.kind, r.tenant, r.name))
        ELSE r.updated_at + s.allowed <= now() OR r.kind = 'webhook' AND s.deletes END
      ORDER BY r.kind, r."offset" LIMIT p_scan
  LOOP
    CONTINUE WHEN NOT p_unreported AND CASE WHEN v_reader.is_recent THEN v_recent ELSE v_stalled END >= 60;
    -- many customers have left, which is quicker to find out
    CONTINUE WHEN v_reader.tenant <> '' AND NOT v_reader.has_retry
      AND (SELECT f.o_first FROM "millrace"."first_event"(v_reader.stream_id, v_reader.tenant, v_reader."offset") f) IS NULL;
    SELECT v_reader.stream_id, v_reader.kind, v_reader.tenant, v_reader.name, v_reader."offset", u.o_since,
        greatest(u.o_since, v_reader.updated_at) + v_reader.allowed
      INTO o_stream_id, o_kind, o_tenant, o_name, o_offset, o_since, o_stalled_at
      FROM "millrace"."unread_events"(v_reader.stream_id, v_reader.kind, v_reader.tenant, v_reader.name, 1) u;
    CONTINUE WHEN o_since IS NULL;
    v_stalled := v_stalled + (o_stalled_at <= now())::integer;
    v_recent := v_recent + v_reader.is_recent::integer;
    RETURN NEXT;
  END LOOP;
END
$$;
