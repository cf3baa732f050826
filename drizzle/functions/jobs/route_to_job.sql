-- Sends a page of events to a job, and moves the offset of its trigger in the same transaction (J3). The lock on the
-- trigger keeps the messages in the order of their events. o_more is null if another call has it.
--
-- If more than a page is waiting, the events of small tenants come first: see events_ahead. The trigger remembers them until
-- its offset has passed them.
--
-- The run of an event of 512 bytes or more shares its data: see shared_bytes and keep_event_data.
CREATE OR REPLACE FUNCTION "millrace"."route_to_job"(
  p_stream_id integer,
  p_queue_id integer,
  p_horizon bigint,
  OUT o_routed integer,
  OUT o_more boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  v_trigger record;
  v_event record;
  v_stream text;
  v_from jsonb;
  v_through bigint;
  v_rows integer := 1000;
  v_bytes bigint := 4194304;
  v_data text[];
  v_types text[];
  v_keys text[];
  v_headers text[];
  v_seen bigint;
  v_until bigint;
  v_ahead bigint[];
  v_size integer;
  v_offsets bigint[];
  v_ids bigint[];
BEGIN
  o_routed := 0;
  SELECT * INTO v_trigger FROM "millrace"."job_triggers" t
    WHERE t.stream_id = p_stream_id AND t.queue_id = p_queue_id AND t.routing IS NULL AND t.retired_at IS NULL FOR UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  SELECT s.name INTO v_stream FROM "millrace"."streams" s WHERE s.id = p_stream_id;
  SELECT o -> 'from' INTO v_from
    FROM "millrace"."jobs" j CROSS JOIN jsonb_array_elements(j.declaration -> 'on') o
    WHERE j.queue_id = p_queue_id AND o ->> 'stream' = v_stream;
  v_seen := greatest(v_trigger.seen_through, v_trigger."offset" + v_rows);
  v_until := least(p_horizon, v_trigger."offset" + 200000);
  IF v_seen < v_until AND coalesce(cardinality(v_trigger.routed_ahead), 0) < 2000 THEN
    v_ahead := "millrace"."events_ahead"(p_stream_id, v_trigger."offset", v_seen, v_until);
    v_trigger.seen_through := v_until;
  END IF;
  FOR v_event IN
    SELECT e.*, (v_trigger.types IS NULL OR e.type = ANY (v_trigger.types) OR e.type LIKE ANY (v_trigger.type_patterns))
        AND (v_from IS NULL OR "millrace"."is_from"(v_from, e.origin, e.type, e.headers))
        AND e."offset" > coalesce((SELECT t.erase_through FROM "millrace"."tenants" t WHERE t.name = e.tenant), 0) AS is_wanted
      FROM (
        SELECT e.*, true AS is_ahead FROM unnest(v_ahead) AS a ("offset") CROSS JOIN LATERAL (
          SELECT * FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" = a."offset" OFFSET 0) e
        UNION ALL
        (SELECT e.*, false FROM "millrace"."events" e
          WHERE e.stream_id = p_stream_id AND e."offset" > v_trigger."offset" AND e."offset" <= p_horizon
          ORDER BY e."offset" LIMIT v_rows)
      ) e
  LOOP
    IF NOT v_event.is_ahead THEN
      v_through := v_event."offset";
      v_rows := v_rows - 1;
    END IF;
    CONTINUE WHEN NOT v_event.is_wanted OR v_event."offset" = ANY (v_trigger.routed_ahead);
    IF v_event.is_ahead THEN
      v_trigger.routed_ahead := v_trigger.routed_ahead || v_event."offset";
    END IF;
    o_routed := o_routed + 1;
    v_data[o_routed] := v_event.data::text;
    v_size := octet_length(v_data[o_routed]);
    IF v_size >= 512 AND v_event."offset" > v_trigger.shares_after THEN
      v_data[o_routed] := format('"Stored with its event: %s bytes"', v_size);
    END IF;
    v_offsets[o_routed] := v_event."offset";
    v_types[o_routed] := v_event.type;
    v_keys[o_routed] := v_event.key;
    v_headers[o_routed] := "millrace"."run_headers"(v_stream, v_event."offset", v_event.published_at, v_event.tenant, v_event.headers);
    v_bytes := v_bytes - v_size;
    EXIT WHEN v_bytes <= 0;
  END LOOP;
  o_more := v_rows = 0 OR v_bytes <= 0;
  UPDATE "millrace"."job_triggers" t
    SET "offset" = coalesce(v_through, t."offset"), seen_through = v_trigger.seen_through,
        shares_after = coalesce(t.shares_after, "millrace"."last_offset"()),
        routed_ahead = CASE WHEN v_trigger.routed_ahead IS NOT NULL THEN (
          SELECT array_agg(a."offset") FROM unnest(v_trigger.routed_ahead) AS a ("offset")
            WHERE a."offset" > coalesce(v_through, t."offset")) END
    WHERE t.stream_id = p_stream_id AND t.queue_id = p_queue_id AND NOT t.cancels AND (v_through IS NOT NULL OR o_routed > 0);
  IF o_routed > 0 THEN
    SELECT ("millrace"."send_messages"(j.d ->> 'name', v_data, v_types, v_keys, v_headers, ARRAY[(j.d ->> 'priority')::bigint],
        NULL, NULL, ARRAY[(j.d ->> 'maxAttempts')::bigint], ARRAY[(j.d ->> 'leaseMs')::bigint],
        ARRAY[(j.d #>> '{backoff,baseMs}')::bigint], ARRAY[(j.d #>> '{backoff,maxMs}')::bigint],
        ARRAY[(j.d #>> '{backoff,factor}')::double precision], NULL, NULL, NULL)).o_ids INTO v_ids
      FROM (SELECT j.declaration AS d FROM "millrace"."jobs" j WHERE j.queue_id = p_queue_id) j;
    IF v_trigger.reserved_ids IS NOT NULL THEN
      v_ids := "millrace"."use_reserved_ids"(p_queue_id, v_trigger.reserved_ids, v_ids, v_offsets, false);
    END IF;
    PERFORM "millrace"."note_run_events"(p_stream_id, v_ids, v_offsets, v_data);
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
  IF v_trigger.reserved_ids IS NOT NULL THEN
    PERFORM "millrace"."forget_reserved_ids"(p_stream_id, p_queue_id);
  END IF;
END
$$;
