-- Returns the ranges of a stream in which a reader may no longer hold what it held, and forgets those holds. Checking the ranges again
-- notes the ones that remain. The caller has the stream's retention lock.
CREATE OR REPLACE FUNCTION "millrace"."release_holds"(p_stream_id integer) RETURNS int8multirange
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) SET enable_nestloop = on AS $$
DECLARE
  v_hold record;
  v_left numeric;
  v_freed int8range[] := '{}';
BEGIN
  FOR v_hold IN
    SELECT r.*, h.o_place, CASE WHEN h.o_terms = r.hold_terms AND e.is_left THEN least(greatest(h.o_reach, r.holds_from - 1), r.holds_through)
        ELSE r.holds_through END AS through
      FROM "millrace"."reader_states" r CROSS JOIN LATERAL "millrace"."hold_of"(r.stream_id, r.kind, r.tenant, r.name) h
      -- a trim or an erasure may have deleted what it held
      LEFT JOIN LATERAL (
        SELECT true AS is_left FROM "millrace"."events" e
          WHERE e.stream_id = p_stream_id AND e."offset" BETWEEN r.holds_from AND r.holds_through ORDER BY e."offset" LIMIT 1) e ON true
      WHERE r.stream_id = p_stream_id AND r.holds_from IS NOT NULL
        AND (e.is_left IS NULL OR (h.o_terms, h.o_place) IS DISTINCT FROM (r.hold_terms, r.hold_place))
      ORDER BY r.kind, r.tenant, r.name
  LOOP
    v_freed := v_freed || int8range(v_hold.holds_from, v_hold.through + 1);
    v_left := (v_hold.holds_through - v_hold.through)::numeric / (v_hold.holds_through - v_hold.holds_from + 1);
    DELETE FROM "millrace"."reader_states" r
      WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_stream_id, v_hold.kind, v_hold.tenant, v_hold.name)
        AND NOT EXISTS (SELECT FROM "millrace"."find_reader"(p_stream_id, r.kind, r.tenant, r.name));
    UPDATE "millrace"."reader_states" r
      SET holds_from = CASE WHEN v_left > 0 THEN v_hold.through + 1 END, holds_through = CASE WHEN v_left > 0 THEN r.holds_through END,
        hold_place = v_hold.o_place, held_events = ceil(r.held_events * v_left), held_bytes = ceil(r.held_bytes * v_left)
      WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_stream_id, v_hold.kind, v_hold.tenant, v_hold.name);
  END LOOP;
  RETURN coalesce((SELECT range_agg(f) FROM unnest(v_freed) AS f), '{}');
END
$$;
