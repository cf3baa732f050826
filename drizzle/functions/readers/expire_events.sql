-- One step of a stream's retention: of the next p_limit events after p_after and up to p_through, it deletes those that nobody
-- holds (U2). Pass 0 as p_after first, and then o_next until that is null. If another call is at the stream, this one does nothing.
-- If a transaction has locked the stream's row, both results are null.
--
-- `held_ranges` says where all events that are left are held. They aren't read again until one of their holders changes, so a round
-- doesn't cost more with their number (D4).
CREATE OR REPLACE FUNCTION "millrace"."expire_events"(
  p_stream text,
  p_after bigint,
  p_through bigint,
  p_limit integer,
  OUT o_deleted integer,
  OUT o_next bigint
)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_stream record;
  v_known int8multirange;
  v_checked int8multirange;
  v_due int8multirange;
  v_range int8range;
  v_page record;
  v_held bigint[] := '{}';
  v_free record;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."expire_events"');
  o_deleted := 0;
  SELECT s.id, s.starts_after INTO v_stream FROM "millrace"."streams" s WHERE s.name = p_stream;
  IF NOT FOUND OR NOT pg_try_advisory_xact_lock("millrace"."key_lock"(0, E'\nretention ' || p_stream)) THEN
    RETURN;
  END IF;
  v_known := coalesce((SELECT h.offsets FROM "millrace"."held_ranges" h WHERE h.stream_id = v_stream.id FOR UPDATE), '{}');
  v_checked := v_known;
  IF p_after = 0 THEN
    v_checked := v_checked - "millrace"."release_holds"(v_stream.id);
  END IF;
  v_due := int8multirange(int8range(p_after + 1, p_through + 1)) - v_checked;
  IF NOT isempty(v_due) THEN
    v_range := range_merge(v_due);
    SELECT count(*), max(e."offset") AS last, avg(e.bytes)::bigint AS bytes,
        array_agg(e."offset") AS offsets, array_agg(e.tenant) AS tenants
      INTO v_page
      FROM (
        SELECT e.* FROM unnest(v_due) AS r CROSS JOIN LATERAL (
          SELECT e."offset", e.tenant, 100 + pg_column_size(e.data) + coalesce(pg_column_size(e.headers), 0) AS bytes
            FROM "millrace"."events" e
            WHERE e.stream_id = v_stream.id AND e."offset" >= greatest(lower(r), v_stream.starts_after + 1) AND e."offset" < upper(r)
            ORDER BY e."offset" LIMIT p_limit) e
          LIMIT p_limit) e;
    IF v_page.count = p_limit THEN
      v_range := int8range(lower(v_range), v_page.last + 1);
    END IF;
    IF v_page.offsets IS NOT NULL THEN
      v_held := "millrace"."note_holds"(v_stream.id, v_page.offsets, v_page.tenants, v_page.bytes);
      SELECT array_agg(e."offset") AS offsets, array_agg(e.tenant) AS tenants INTO v_free FROM (
        SELECT e."offset", e.tenant FROM "millrace"."events" e
          WHERE e.stream_id = v_stream.id AND e."offset" = ANY (ARRAY(SELECT unnest(v_page.offsets) EXCEPT SELECT unnest(v_held)))
          ORDER BY e."offset" FOR UPDATE SKIP LOCKED) e;
      -- delete_events would wait for the stream's row. A later round deletes them instead
      PERFORM FROM "millrace"."streams" s WHERE s.id = v_stream.id AND v_free.offsets IS NOT NULL FOR NO KEY UPDATE SKIP LOCKED;
      IF FOUND THEN
        o_deleted := "millrace"."delete_events"(v_stream.id, v_free.offsets, v_free.tenants);
      ELSIF v_free.offsets IS NOT NULL THEN
        o_deleted := NULL;
      END IF;
    END IF;
    IF o_deleted + cardinality(v_held) = v_page.count THEN
      v_checked := v_checked + int8multirange(v_range);
    END IF;
    o_next := CASE WHEN o_deleted IS NOT NULL AND upper(v_range) < upper(v_due) THEN upper(v_range) - 1 END;
  END IF;
  IF NOT EXISTS (SELECT FROM "millrace"."reader_states" r WHERE r.stream_id = v_stream.id AND r.holds_from IS NOT NULL) THEN
    DELETE FROM "millrace"."held_ranges" h WHERE h.stream_id = v_stream.id;
  ELSIF v_checked <> v_known THEN
    INSERT INTO "millrace"."held_ranges" (stream_id, offsets) VALUES (v_stream.id, v_checked)
      ON CONFLICT (stream_id) DO UPDATE SET offsets = excluded.offsets;
  END IF;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."expire_events"(text, bigint, bigint, integer) FROM PUBLIC;
