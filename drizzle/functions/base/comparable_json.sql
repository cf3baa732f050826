-- Rewrites JSON so that Postgres can read all of its strings, which fails for NUL and for half a surrogate pair. These, both halves
-- of whole pairs, and U+0001 become U+0001 and four hex digits. Two such strings are equal, or one begins with the other, exactly if
-- that is so in JavaScript.
CREATE OR REPLACE FUNCTION "millrace"."comparable_json"(p_value json) RETURNS json
LANGUAGE plpgsql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_special CONSTANT text COLLATE "C" := E'\\\\u(000[01]|[dD][89a-fA-F]..)|([\\U00010000-\\U0010ffff])';
BEGIN
  IF p_value::text !~ v_special THEN
    RETURN p_value;
  END IF;
  RETURN (
    SELECT string_agg(coalesce(
        E'\\u0001' || lower(m.parts[1]),
        E'\\u0001' || to_hex(55232 + ascii(m.parts[2]) / 1024) || E'\\u0001' || to_hex(56320 + ascii(m.parts[2]) % 1024),
        m.parts[3]), '' ORDER BY m.place)::json
      FROM regexp_matches(p_value::text, v_special || E'|(\\\\.|[^\\\\\\U00010000-\\U0010ffff]+)', 'g')
        WITH ORDINALITY AS m (parts, place));
END
$$;
