-- Returns the offsets that one reader may no longer hold, and takes them off its hold. The caller has the stream's retention lock, and
-- checks them again.
--
-- Other customers' held events lie between those of a tenant. So for a tenant's webhook, it returns single events, unless it has more
-- than p_most of them. Otherwise it returns a range, and the check notes again what the reader still holds there.
CREATE OR REPLACE FUNCTION "millrace"."release_hold"(p_hold "millrace"."reader_states", p_age_ms bigint, p_most integer)
RETURNS int8range[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) SET enable_nestloop = on AS $$
DECLARE
  v_now CONSTANT record := "millrace"."hold_of"(p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name);
  -- null: a trim or an erasure has deleted what it held
  v_oldest CONSTANT timestamptz := (
    SELECT e.o_published_at FROM "millrace"."events_between"(p_hold.stream_id, p_hold.tenant, p_hold.holds_from, p_hold.holds_through, 1) e);
  v_stands CONSTANT boolean := (v_now.o_terms = p_hold.hold_terms AND v_oldest IS NOT NULL) IS TRUE;
  v_ended bigint;
  v_through bigint := p_hold.holds_through;
  v_kept bigint[] := '{}';
  v_freed int8range[];
  v_left numeric;
BEGIN
  IF v_stands THEN
    v_ended := "millrace"."end_hold"(p_hold, p_age_ms, v_oldest);
    IF v_now.o_place = p_hold.hold_place AND v_ended IS NULL THEN
      RETURN '{}';
    END IF;
    v_through := least(v_through, greatest(CASE WHEN v_now.o_place <> p_hold.hold_place THEN v_now.o_reach END, v_ended, p_hold.holds_from - 1));
  END IF;
  IF p_hold.tenant <> '' AND p_most > 0 THEN
    IF v_stands AND p_hold.kind = 'dead letters' THEN
      v_kept := "millrace"."held_dead_letters"(p_hold.name, p_hold.holds_from - 1, v_through, NULL);
    ELSIF v_stands THEN
      v_kept := ("millrace"."unread_events"(p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name, NULL,
        greatest(p_hold.holds_from - 1, v_ended), v_through)).o_offsets;
    END IF;
    v_freed := ARRAY(
      SELECT int8range(e.o_offset, e.o_offset + 1)
        FROM "millrace"."events_between"(p_hold.stream_id, p_hold.tenant, p_hold.holds_from, v_through, cardinality(v_kept) + p_most + 1) e
        WHERE e.o_offset NOT IN (SELECT unnest(v_kept)));
  END IF;
  IF v_freed IS NULL OR cardinality(v_freed) > p_most THEN
    v_freed := array_remove(ARRAY[int8range(p_hold.holds_from, v_through + 1)], 'empty');
    v_kept := '{}';
  END IF;
  -- the share of its held events that it keeps
  v_left := least(1, (p_hold.holds_through - v_through)::numeric / (p_hold.holds_through - p_hold.holds_from + 1)
    + cardinality(v_kept)::numeric / greatest(p_hold.held_events, 1));
  DELETE FROM "millrace"."reader_states" r
    WHERE NOT v_stands AND (r.stream_id, r.kind, r.tenant, r.name) = (p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name)
      AND NOT EXISTS (SELECT FROM "millrace"."find_reader"(r.stream_id, r.kind, r.tenant, r.name));
  UPDATE "millrace"."reader_states" r
    SET holds_from = CASE WHEN v_left > 0 THEN coalesce(v_kept[1], v_through + 1) END, holds_through = CASE WHEN v_left > 0 THEN r.holds_through END,
      hold_place = v_now.o_place, held_events = ceil(round(r.held_events * v_left, 6)), held_bytes = ceil(round(r.held_bytes * v_left, 6))
    WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name);
  RETURN v_freed;
END
$$;
