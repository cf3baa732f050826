-- When a limited hold on an event ends (U2): 90 days after the stream's age limit, and at least a week after an alert about the reader.
-- An alert only counts for the events that were published before it. Without one, this is the earliest that the hold can end.
--
-- @param p_reported_at `hold_reported_at` of the reader
CREATE OR REPLACE FUNCTION "millrace"."hold_ends_at"(p_age_ms bigint, p_published_at timestamptz, p_reported_at timestamptz)
RETURNS timestamptz
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN greatest(p_published_at + coalesce(p_age_ms, 0)::double precision * interval '1 millisecond' + interval '2160 hours',
    CASE WHEN p_reported_at >= p_published_at THEN p_reported_at ELSE now() END + interval '168 hours');
END
$$;
