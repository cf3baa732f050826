-- Goes through all webhooks of these streams, and adds those that the backlog lacks. That sets the backlog up for a stream with a
-- history, and later is a safety net. It leaves a stream alone whose last check has ended less than p_check_after ago.
--
-- In an upgraded database, `saturated` can be left over from a pause. So this settles a webhook that has the flag and has had a pause.
-- If the flag was right, that costs one claim, whose worker sets it again.
--
-- A call checks about 5,000 webhooks, and the next call of any worker goes on from `routed_streams.checked_id`.
-- o_more: call again. o_held: another call has locked one of the streams.
CREATE OR REPLACE FUNCTION "millrace"."check_backlog"(p_stream_ids integer[], p_check_after interval, OUT o_more boolean, OUT o_held boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  v_room integer := 5000;
  v_id integer;
  v_stream record;
  v_horizon bigint;
  v_page record;
  v_cleared text[];
BEGIN
  o_more := false;
  o_held := false;
  -- An insert waits for that of another call, so all calls use one order.
  FOR v_id IN SELECT s.id FROM unnest(p_stream_ids) AS s (id) ORDER BY s.id LOOP
    o_more := v_room <= 0;
    EXIT WHEN o_more;
    INSERT INTO "millrace"."routed_streams" (stream_id, through, checked_at)
      SELECT v_id, 0, 'epoch' WHERE NOT EXISTS (SELECT FROM "millrace"."routed_streams" r WHERE r.stream_id = v_id)
      ON CONFLICT DO NOTHING;
    SELECT * INTO v_stream FROM "millrace"."routed_streams" r WHERE r.stream_id = v_id FOR UPDATE SKIP LOCKED;
    o_held := o_held OR NOT FOUND;
    CONTINUE WHEN NOT FOUND OR v_stream.checked_at >= now() - p_check_after;
    -- The check saves reading a long history. It also mends a position that a restore has left beyond the last event.
    IF v_stream.checked_id IS NULL AND (
      (SELECT true FROM "millrace"."events" e WHERE e.stream_id = v_id AND e."offset" > v_stream.through ORDER BY e."offset" OFFSET 10000 LIMIT 1)
      OR v_stream.through > (SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_id ORDER BY e."offset" DESC LIMIT 1)
    ) THEN
      v_horizon := ("millrace"."horizon"(v_id)).o_horizon;
      v_stream.through := coalesce((
        SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_id AND e."offset" <= v_horizon ORDER BY e."offset" DESC LIMIT 1), 0);
    END IF;
    SELECT count(*), max(w.id) AS last_id, array_agg(w.id) FILTER (WHERE w.is_behind) AS ids,
        array_agg(w.id) FILTER (WHERE w.is_doubtful) AS doubtful_ids,
        array_agg("millrace"."backlog_line"("millrace"."format_key"(v_id, w.format), w.tenant)) FILTER (WHERE w.is_behind) AS lines
      INTO v_page FROM (
        SELECT w.id, w.format, w.tenant, w.saturated AND w.slowed_until IS NOT NULL AS is_doubtful,
            w.state = 'active' AND w."offset" < v_stream.through
            AND (SELECT f.o_first FROM "millrace"."first_event"(v_id, w.tenant, w."offset") f) <= v_stream.through AS is_behind
          FROM "millrace"."webhooks" w
          -- a stream's first check has nothing to find without a history
          WHERE (v_stream.through > 0 OR v_stream.checked_at <> 'epoch' OR v_stream.checked_id IS NOT NULL)
            AND w.stream_id = ANY (ARRAY[v_id]) AND w.id > coalesce(v_stream.checked_id, '')
          ORDER BY w.stream_id, w.id LIMIT v_room) w;
    PERFORM "millrace"."add_to_backlog"(v_page.ids, v_page.lines);
    IF v_page.doubtful_ids IS NOT NULL THEN
      v_cleared := ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE w.id = ANY (v_page.doubtful_ids) FOR UPDATE SKIP LOCKED);
      PERFORM "millrace"."settle_webhook"(i.id) FROM unnest(v_cleared) AS i (id);
    END IF;
    o_more := v_page.count = v_room;
    UPDATE "millrace"."routed_streams" r
      SET through = v_stream.through, checked_id = CASE WHEN o_more THEN v_page.last_id END,
        checked_at = CASE WHEN o_more THEN 'epoch' ELSE now() END
      WHERE r.stream_id = v_id;
    -- a stream costs about as much as ten webhooks
    v_room := v_room - v_page.count - 10;
  END LOOP;
END
$$;
