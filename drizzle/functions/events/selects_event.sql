-- Whether types and a filter select an event, as `typeMatcher` and `filterMatcher` in src/events/streams decide for delivery.
-- Large data is only fetched if the filter names it.
CREATE OR REPLACE FUNCTION "millrace"."selects_event"(p_types text[], p_filter json, p_type text, p_key text, p_data json) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF cardinality(p_types) > 0 AND NOT EXISTS (
      SELECT FROM unnest(p_types) AS t WHERE t = p_type OR (right(t, 1) = '*' AND starts_with(p_type, left(t, -1)))) THEN
    RETURN false;
  END IF;
  RETURN NOT EXISTS (
    SELECT FROM jsonb_each(nullif("millrace"."comparable_json"(p_filter)::jsonb, 'null')) f
      WHERE NOT "millrace"."matches_pattern"(f.value, "millrace"."comparable_json"(
        CASE f.key WHEN 'type' THEN to_json(p_type) WHEN 'key' THEN to_json(p_key) ELSE p_data END)));
END
$$;
