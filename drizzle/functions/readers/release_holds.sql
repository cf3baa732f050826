-- Returns the offsets of a stream that a reader may no longer hold: see release_hold. The caller has the stream's retention lock.
--
-- It checks each of the operator's readers. Thousands of customers may hold events, so their webhooks take turns (D4), in the order of
-- the index `reader_states_holding`. A call stops after ten that free nothing, unless their round has taken 20 hours. So a daily cron
-- checks them all.
CREATE OR REPLACE FUNCTION "millrace"."release_holds"(p_stream_id integer) RETURNS int8multirange
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_age_ms CONSTANT bigint := (SELECT s.retain_age_ms FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  v_after bigint;
  v_is_late boolean;
  v_hold "millrace"."reader_states";
  v_checked bigint;
  v_unchanged integer := 0;
  v_own int8range[];
  v_freed int8range[] := '{}';
BEGIN
  SELECT coalesce(min(h.checked_bytes), -1), coalesce(min(h.round_began_at) <= now() - interval '20 hours', true) INTO v_after, v_is_late
    FROM "millrace"."held_ranges" h WHERE h.stream_id = p_stream_id;
  -- coalesce hides the index of all holders
  FOR v_hold IN
    SELECT r.* FROM unnest('{consumer,dead letters,job,webhook}'::text[]) AS k (kind) CROSS JOIN LATERAL (
      SELECT * FROM "millrace"."reader_states" r
        WHERE r.stream_id = p_stream_id AND r.kind = k.kind AND r.tenant = '' AND coalesce(r.holds_from, 0) > 0 ORDER BY r.name) r
  LOOP
    v_freed := v_freed || "millrace"."release_hold"(v_hold, v_age_ms, 0);
  END LOOP;
  FOR v_hold IN
    (SELECT * FROM "millrace"."reader_states" r
      WHERE r.stream_id = p_stream_id AND r.holds_from IS NOT NULL AND r.held_bytes > v_after AND r.tenant || '' <> '' ORDER BY r.held_bytes)
    UNION ALL
    (SELECT * FROM "millrace"."reader_states" r
      WHERE r.stream_id = p_stream_id AND r.holds_from IS NOT NULL AND r.held_bytes <= v_after AND r.tenant || '' <> '' ORDER BY r.held_bytes)
  LOOP
    IF v_unchanged >= 10 AND NOT v_is_late AND v_hold.held_bytes <> v_checked THEN
      UPDATE "millrace"."held_ranges" h
        SET checked_bytes = v_checked, round_began_at = CASE WHEN v_checked <= v_after THEN now() ELSE h.round_began_at END
        WHERE h.stream_id = p_stream_id;
      EXIT;
    END IF;
    -- each step of retention stores all the gaps, so there mustn't be too many
    v_own := "millrace"."release_hold"(v_hold, v_age_ms, 10000 - cardinality(v_freed));
    v_freed := v_freed || v_own;
    v_unchanged := v_unchanged + (v_own = '{}')::integer;
    v_checked := v_hold.held_bytes;
  END LOOP;
  UPDATE "millrace"."held_ranges" h SET round_began_at = now() WHERE v_is_late AND h.stream_id = p_stream_id;
  RETURN coalesce((SELECT range_agg(f) FROM unnest(v_freed) AS f), '{}');
END
$$;
