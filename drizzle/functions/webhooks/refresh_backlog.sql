-- Puts the webhooks that have new events into the backlog, for p_stream_ids or, if that is null, for all streams. It
-- only looks at the events after `routed_streams.through`, so its cost doesn't depend on the number of customers. It also checks
-- all webhooks of a stream if that was last done more than p_check_after ago: see check_backlog.
--
-- o_more: there is more to look at. o_held: an open transaction holds back some events.
-- p_horizons has those that this transaction has computed, by stream. One that doesn't reach the stream's last event is computed again.
CREATE OR REPLACE FUNCTION "millrace"."refresh_backlog"(
  p_stream_ids integer[],
  p_check_after interval,
  INOUT p_horizons jsonb,
  OUT o_more boolean,
  OUT o_held boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  v_stream record;
  v_unchecked integer[];
  v_ids integer[] := '{}';
  v_heads bigint[];
  v_horizon bigint;
  v_advance record;
  -- how many streams it may still advance
  v_room integer := 500;
BEGIN
  o_more := false;
  o_held := false;
  FOR v_stream IN
    SELECT s.id, r.through, r.checked_at, h.head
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
      -- streams take turns
      ORDER BY r.through, s.id
  LOOP
    IF (v_stream.checked_at >= now() - p_check_after) IS NOT TRUE THEN
      v_unchecked := v_unchecked || v_stream.id;
    END IF;
    CONTINUE WHEN v_stream.head = v_stream.through;
    v_ids := v_ids || v_stream.id;
    v_heads := v_heads || v_stream.head;
  END LOOP;
  IF v_unchecked IS NOT NULL THEN
    SELECT * INTO o_more, o_held FROM "millrace"."check_backlog"(v_unchecked, p_check_after);
  END IF;
  FOR n IN 1 .. cardinality(v_ids) LOOP
    o_more := o_more OR v_room = 0;
    EXIT WHEN v_room = 0;
    -- First the horizon, then newer snapshots for the events: so none up to the horizon is missed.
    v_horizon := p_horizons ->> v_ids[n]::text;
    IF (v_horizon >= v_heads[n]) IS NOT TRUE THEN
      v_horizon := ("millrace"."horizon"(v_ids[n])).o_horizon;
      p_horizons := p_horizons || jsonb_build_object(v_ids[n], v_horizon);
    END IF;
    v_advance := "millrace"."advance_backlog"(v_ids[n], v_horizon);
    o_more := o_more OR (v_advance.o_is_behind AND v_advance.o_moved);
    o_held := o_held OR (v_advance.o_is_behind AND NOT v_advance.o_moved) OR v_heads[n] > v_horizon;
    -- streams that are held back must not make the caller come back at once
    v_room := v_room - (v_advance.o_moved OR o_more)::integer;
  END LOOP;
END
$$;
