-- Whether a value that is no list matches one of a filter's alternatives, apart from `exists`. See matches_pattern.sql.
CREATE OR REPLACE FUNCTION "millrace"."matches_alternatives"(p_alternatives jsonb, p_value json) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_number double precision;
BEGIN
  IF p_value IS NULL OR json_typeof(p_value) = 'object' THEN
    RETURN false;
  ELSIF json_typeof(p_value) <> 'number' THEN
    RETURN p_alternatives @> p_value::jsonb OR EXISTS (
      SELECT FROM jsonb_path_query(p_alternatives, '$[*] ? (@.type() == "object")') AS a
        WHERE NOT (a -> 'anything-but') @> p_value::jsonb
          OR (json_typeof(p_value) = 'string' AND starts_with(p_value #>> '{}', a ->> 'prefix')));
  END IF;
  -- jsonb would compare digits that JavaScript rounds away
  v_number := "millrace"."parse_number"(p_value::text);
  RETURN EXISTS (
    SELECT FROM jsonb_array_elements(p_alternatives) AS a
      WHERE CASE
        WHEN jsonb_typeof(a) = 'number' THEN a::double precision = v_number
        WHEN a -> 'anything-but' IS NOT NULL THEN NOT EXISTS (
          SELECT FROM jsonb_path_query(a -> 'anything-but', '$[*] ? (@.type() == "number")') AS n WHERE n::double precision = v_number)
        WHEN a -> 'numeric' IS NOT NULL THEN (
          SELECT bool_and(CASE a -> 'numeric' ->> (i - 1)
              WHEN '=' THEN v_number = b.bound
              WHEN '<' THEN v_number < b.bound
              WHEN '<=' THEN v_number <= b.bound
              WHEN '>' THEN v_number > b.bound
              WHEN '>=' THEN v_number >= b.bound END)
            FROM generate_series(1, jsonb_array_length(a -> 'numeric'), 2) AS i
            -- an infinite bound is stored as null, which JavaScript compares as zero
            CROSS JOIN LATERAL (SELECT coalesce((a -> 'numeric' ->> i)::double precision, 0) AS bound) b)
        END);
END
$$;
