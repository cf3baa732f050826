-- Whether a value matches a part of a filter, by the rules of `testOf` in src/events/streams/event-filter.ts. Both arguments come
-- from comparable_json. A null p_value is a missing field. It is json, because jsonb refuses some numbers.
CREATE OR REPLACE FUNCTION "millrace"."matches_pattern"(p_pattern jsonb, p_value json) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN p_pattern @> jsonb_build_array(jsonb_build_object('exists', p_value IS NOT NULL)) OR EXISTS (
    -- a list matches if any of its items does
    WITH RECURSIVE items (item) AS (
      SELECT p_value
      UNION ALL
      SELECT json_array_elements(i.item) FROM items i WHERE json_typeof(i.item) = 'array')
    SELECT FROM items i
      WHERE CASE
        WHEN json_typeof(i.item) = 'array' THEN false
        WHEN jsonb_typeof(p_pattern) = 'array' THEN "millrace"."matches_alternatives"(p_pattern, i.item)
        ELSE NOT EXISTS (SELECT FROM jsonb_each(p_pattern) f WHERE NOT "millrace"."matches_pattern"(f.value, i.item -> f.key)) END);
END
$$;
