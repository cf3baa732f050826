-- Returns a webhook's unread events p_offsets without those that had arrived before its resend began, in order. Nobody misses a
-- repeat (U3). The events are still stored.
CREATE OR REPLACE FUNCTION "millrace"."without_repeats"(p_id text, p_offsets bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_resend record;
BEGIN
  SELECT w.stream_id, r.* INTO v_resend FROM "millrace"."webhooks" w
    CROSS JOIN LATERAL jsonb_to_record(w.resend) AS r (after bigint, origin bigint, settled jsonb, spans jsonb)
    WHERE w.id = p_id AND w.resend IS NOT NULL;
  IF NOT FOUND THEN
    RETURN p_offsets;
  END IF;
  RETURN ARRAY(
    WITH spans AS MATERIALIZED (
      SELECT s.after, lead(s.after) OVER (ORDER BY s.after) AS through, s.skipped, s.types, s.filter::json AS filter, s.taken
        FROM jsonb_to_recordset(v_resend.spans) AS s (after bigint, skipped boolean, types text[], filter text, taken bigint[]))
    SELECT o."offset" FROM unnest(p_offsets) AS o ("offset")
      WHERE (CASE WHEN o."offset" > v_resend.after AND "millrace"."is_past"(o."offset", v_resend.origin, v_resend.settled)
          AND (SELECT d.delivery FROM "millrace"."saved_deliveries" d WHERE d.webhook_id = p_id AND d."offset" = o."offset") IS NULL
        THEN (
          SELECT CASE WHEN o."offset" = ANY (s.taken) THEN true WHEN s.skipped THEN false ELSE (
              SELECT "millrace"."selects_event"(s.types, s.filter, e.type, e.key, e.data) FROM "millrace"."events" e
                WHERE e.stream_id = v_resend.stream_id AND e."offset" = o."offset") END
            FROM spans s WHERE s.after < o."offset" AND (s.through < o."offset") IS NOT TRUE) END) IS NOT TRUE
      ORDER BY o."offset");
END
$$;
