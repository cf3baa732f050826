-- Returns those of some expired events that retention has to keep, and notes for whom. It reads the events and the readers' places
-- in one snapshot, so release_holds notices every later change. The caller has the stream's retention lock, so the order of the rows
-- doesn't matter.
--
-- @param p_bytes the average size of these events
CREATE OR REPLACE FUNCTION "millrace"."note_holds"(p_stream_id integer, p_offsets bigint[], p_tenants text[], p_bytes bigint)
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) SET enable_nestloop = on AS $$
DECLARE
  v_age_ms CONSTANT bigint := (SELECT s.retain_age_ms FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  v_held bigint[];
BEGIN
  WITH holders AS MATERIALIZED (
    SELECT o.o_kind, o.o_tenant, o.o_name, k.o_offsets, h.o_terms, h.o_place, cardinality(k.o_offsets)::bigint
          - coalesce(width_bucket(r.holds_through, k.o_offsets) - width_bucket(r.holds_from - 1, k.o_offsets), 0) AS added,
        -- holders with the same size share a turn in release_holds, so a few bytes keep them apart
        CASE WHEN r.holds_from IS NULL THEN hashtext(o.o_name) & 255 ELSE 0 END AS spread
      FROM "millrace"."owed_events"(p_stream_id, p_offsets, p_tenants, true) o
      CROSS JOIN LATERAL "millrace"."hold_of"(p_stream_id, o.o_kind, o.o_tenant, o.o_name) h
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."reader_states" r
          WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_stream_id, o.o_kind, o.o_tenant, o.o_name) OFFSET 0) r ON true
      CROSS JOIN LATERAL (
        SELECT CASE WHEN r.hold_reported_at IS NULL OR "millrace"."hold_kind"(p_stream_id, o.o_kind, o.o_tenant, o.o_name) = 'endless'
          THEN o.o_offsets ELSE ARRAY(
            SELECT e."offset" FROM unnest(o.o_offsets) AS e ("offset") WHERE "millrace"."hold_ends_at"(v_age_ms, (
              SELECT t.published_at FROM "millrace"."events" t WHERE t.stream_id = p_stream_id AND t."offset" = e."offset"), r.hold_reported_at) > now())
          END AS o_offsets OFFSET 0) k
      WHERE h.o_terms IS NOT NULL
  ), noted AS (
    INSERT INTO "millrace"."reader_states" AS r (
        stream_id, kind, tenant, name, holds_from, holds_through, hold_terms, hold_place, held_events, held_bytes)
      SELECT p_stream_id, h.o_kind, h.o_tenant, h.o_name, h.o_offsets[1], h.o_offsets[cardinality(h.o_offsets)], h.o_terms, h.o_place,
          h.added, h.added * p_bytes + h.spread
        FROM holders h WHERE h.added > 0
      ON CONFLICT (stream_id, kind, tenant, name) DO UPDATE
        SET holds_from = least(r.holds_from, excluded.holds_from), holds_through = greatest(r.holds_through, excluded.holds_through),
          hold_terms = CASE WHEN r.holds_from IS NULL THEN excluded.hold_terms ELSE r.hold_terms END,
          hold_place = CASE WHEN r.holds_from IS NULL THEN excluded.hold_place ELSE r.hold_place END,
          held_events = r.held_events + excluded.held_events, held_bytes = r.held_bytes + excluded.held_bytes
  )
  SELECT array_agg(DISTINCT e) INTO v_held FROM (SELECT DISTINCT h.o_offsets FROM holders h) h CROSS JOIN LATERAL unnest(h.o_offsets) AS e;
  RETURN coalesce(v_held, '{}');
END
$$;
