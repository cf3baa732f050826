-- The part of offer_events for one trigger: up to 1000 events, and before them those of small tenants, as in route_to_job.
--
-- o_through: it has left out no event up to this offset. o_page is null if there is none. o_waits: the stream has events
-- after the trigger's offset.
CREATE OR REPLACE FUNCTION "millrace"."page_to_offer"(
  p_trigger "millrace"."job_triggers",
  p_horizon bigint,
  p_bytes bigint,
  p_with_data boolean,
  OUT o_page text,
  OUT o_through bigint,
  OUT o_bytes bigint,
  OUT o_waits boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_next bigint;
  v_stream text;
  v_wanted bigint[];
  v_ahead bigint[] := '{}';
  v_seen bigint;
  v_until bigint;
  v_event record;
  v_events text[];
  v_count integer := 0;
BEGIN
  SELECT t."offset", t.routed_ahead INTO p_trigger."offset", p_trigger.routed_ahead FROM "millrace"."job_triggers" t
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_trigger.stream_id, p_trigger.queue_id, p_trigger.cancels);
  v_next := "millrace"."next_event"(p_trigger.stream_id, p_trigger."offset");
  o_through := least(p_horizon, v_next + 100000);
  o_bytes := 0;
  o_waits := v_next IS NOT NULL;
  IF (v_next <= p_horizon) IS NOT TRUE THEN
    RETURN;
  END IF;
  v_wanted := "millrace"."wanted_offsets"(p_trigger, p_trigger."offset", o_through, 1000);
  IF cardinality(v_wanted) = 1000 THEN
    o_through := v_wanted[1000];
    v_seen := greatest(p_trigger.seen_through, o_through);
    v_until := least(p_horizon, p_trigger."offset" + 200000);
    IF NOT p_trigger.cancels AND v_seen < v_until AND coalesce(cardinality(p_trigger.routed_ahead), 0) < 2000 THEN
      v_ahead := ARRAY(
        SELECT unnest("millrace"."wanted_offsets"(p_trigger, a."offset" - 1, a."offset", 1))
          FROM unnest("millrace"."events_ahead"(p_trigger.stream_id, p_trigger."offset", v_seen, v_until)) AS a ("offset"));
      p_trigger.seen_through := v_until;
    END IF;
  END IF;
  SELECT s.name INTO v_stream FROM "millrace"."streams" s WHERE s.id = p_trigger.stream_id;
  FOR v_event IN
    SELECT e.*, u.place > cardinality(v_ahead) AS is_in_turn
      FROM unnest(v_ahead || v_wanted) WITH ORDINALITY AS u ("offset", place) CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."events" e WHERE e.stream_id = p_trigger.stream_id AND e."offset" = u."offset" OFFSET 0) e
      WHERE u.place <= cardinality(v_ahead) OR u."offset" <> ALL (v_ahead)
  LOOP
    IF o_bytes >= p_bytes THEN
      o_through := CASE WHEN v_event.is_in_turn THEN v_event."offset" ELSE v_wanted[1] END - 1;
      EXIT;
    END IF;
    v_count := v_count + 1;
    v_events[v_count] := concat('[', json_build_array(v_event."offset", v_event.type, v_event.key), ',',
      "millrace"."run_headers"(v_stream, v_event."offset", v_event.published_at, v_event.tenant, v_event.headers), ',',
      CASE WHEN p_with_data THEN v_event.data ELSE 'null' END, ']');
    o_bytes := o_bytes + octet_length(v_events[v_count]);
  END LOOP;
  o_page := format('{"streamId":%s,"cancels":%s,"through":%s,"seen":%s,"events":[%s]}', p_trigger.stream_id,
    p_trigger.cancels::text, o_through, coalesce(p_trigger.seen_through::text, 'null'), array_to_string(v_events, ','));
END
$$;
