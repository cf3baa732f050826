-- Puts the webhooks that have new events into the backlog, for p_stream_ids or, if that is null, for all streams. It
-- only looks at the events after `routed_streams.through`, so its cost doesn't depend on the number of customers. It checks
-- all webhooks of a stream instead if that was last done more than p_check_after ago.
--
-- o_more: there are more events to look at. o_held: an open transaction holds back some events.
-- p_horizons has those that this transaction has computed, by stream. One that doesn't reach the stream's last event is computed again.
--
-- Calls don't wait for each other. Only the one that has locked the stream's row moves `through`; a webhook that is in
-- the backlog twice does no harm.
CREATE OR REPLACE FUNCTION "millrace"."fill_backlog_2"(
  p_stream_ids integer[],
  p_check_after interval,
  INOUT p_horizons jsonb,
  OUT o_more boolean,
  OUT o_held boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  v_step CONSTANT integer := 10000;
  v_stream record;
  v_horizon bigint;
  v_mine boolean;
  v_checks boolean;
  v_through bigint;
  v_count integer;
  v_tenants text[];
  v_ids text[];
  v_formats text[];
BEGIN
  o_more := false;
  o_held := false;
  FOR v_stream IN
    SELECT s.id, r.through, h.head
      FROM (
        SELECT s.id FROM "millrace"."streams" s WHERE p_stream_ids IS NULL
        UNION SELECT unnest(p_stream_ids)
        -- Millrace itself publishes to them
        UNION SELECT s.id FROM "millrace"."streams" s WHERE s.name IN ('millrace.webhooks', 'millrace.jobs')
      ) s
      LEFT JOIN LATERAL (SELECT * FROM "millrace"."routed_streams" r WHERE r.stream_id = s.id OFFSET 0) r ON true
      CROSS JOIN LATERAL (
        SELECT e."offset" AS head FROM "millrace"."events" e WHERE e.stream_id = s.id ORDER BY e."offset" DESC LIMIT 1) h
      WHERE (r.through IS NULL OR h.head > r.through OR r.checked_at < now() - p_check_after)
        AND (SELECT w.stream_id FROM "millrace"."webhooks" w WHERE w.stream_id >= s.id ORDER BY w.stream_id LIMIT 1) = s.id
      ORDER BY s.id
  LOOP
    IF v_stream.through IS NULL THEN
      INSERT INTO "millrace"."routed_streams" (stream_id, through, checked_at) VALUES (v_stream.id, 0, 'epoch')
        ON CONFLICT DO NOTHING;
    END IF;
    SELECT r.checked_at < now() - p_check_after INTO v_checks
      FROM "millrace"."routed_streams" r WHERE r.stream_id = v_stream.id FOR UPDATE SKIP LOCKED;
    v_mine := FOUND;
    -- First the horizon, then newer snapshots for the events: so none up to the horizon is missed.
    v_horizon := p_horizons ->> v_stream.id::text;
    IF (v_horizon >= v_stream.head) IS NOT TRUE THEN
      v_horizon := ("millrace"."horizon"(v_stream.id)).o_horizon;
      p_horizons := p_horizons || jsonb_build_object(v_stream.id, v_horizon);
    END IF;
    o_held := o_held OR v_stream.head > v_horizon;
    IF v_checks THEN
      SELECT e."offset" INTO v_through FROM "millrace"."events" e
        WHERE e.stream_id = v_stream.id AND e."offset" <= v_horizon ORDER BY e."offset" DESC LIMIT 1;
      SELECT array_agg(w.id), array_agg(w.format) INTO v_ids, v_formats FROM "millrace"."webhooks" w
        CROSS JOIN LATERAL "millrace"."events_after"(w.stream_id, w.tenant, w."offset") a
        WHERE w.stream_id = v_stream.id AND w.state = 'active' AND w."offset" < v_through AND a.o_first IS NOT NULL;
    ELSE
      SELECT max(e."offset"), count(*), array_agg(DISTINCT e.tenant) INTO v_through, v_count, v_tenants
        FROM (
          SELECT e."offset", e.tenant FROM "millrace"."events" e
            WHERE e.stream_id = v_stream.id AND e."offset" > coalesce(v_stream.through, 0) AND e."offset" <= v_horizon
            ORDER BY e."offset" LIMIT v_step
        ) e;
      CONTINUE WHEN v_count = 0;
      o_more := o_more OR (v_count = v_step AND v_mine);
      o_held := o_held OR (v_count = v_step AND NOT v_mine);
      SELECT array_agg(w.id), array_agg(w.format) INTO v_ids, v_formats FROM (
        (SELECT w.id, w.format FROM "millrace"."webhooks" w
          WHERE w.stream_id = v_stream.id AND w.tenant IS NULL AND w.state = 'active' AND w."offset" < v_through
          ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant)
        UNION ALL
        -- BETWEEN and ORDER BY choose the index, as in route_to_webhooks
        SELECT w.id, w.format FROM unnest(v_tenants) AS t (tenant)
          CROSS JOIN LATERAL (
            SELECT w.id, w.format FROM "millrace"."webhooks" w
              WHERE w.stream_id = v_stream.id AND w.tenant BETWEEN t.tenant AND t.tenant AND w.state = 'active'
              ORDER BY w.tenant) w) w;
    END IF;
    -- A row that is there only counts if it can be locked. Otherwise, move_in_backlog may be removing it, without having
    -- seen these events.
    INSERT INTO "millrace"."backlog" (webhook_id, format)
      SELECT i.id, k.format FROM unnest(v_ids, v_formats) AS i (id, format)
        CROSS JOIN LATERAL "millrace"."format_key"(v_stream.id, i.format) AS k (format)
        WHERE NOT coalesce((
          SELECT b.due_at <= clock_timestamp() AND b.format = k.format FROM "millrace"."backlog" b WHERE b.webhook_id = i.id
            LIMIT 1 FOR KEY SHARE SKIP LOCKED), false);
    IF v_mine THEN
      UPDATE "millrace"."routed_streams" r
        SET through = CASE WHEN v_checks THEN coalesce(v_through, 0) ELSE greatest(r.through, v_through) END,
            checked_at = CASE WHEN v_checks THEN now() ELSE r.checked_at END
        WHERE r.stream_id = v_stream.id;
    END IF;
  END LOOP;
END
$$;
