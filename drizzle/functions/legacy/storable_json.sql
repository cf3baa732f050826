-- For calls of `publish_event` and `send_message` that began before 0.9.0 replaced them.
CREATE OR REPLACE FUNCTION "millrace"."storable_json"(p_data anycompatible) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_text text COLLATE "C";
  v_brackets text COLLATE "C";
BEGIN
  -- A cast from any other type could be the caller's own code, and would run with the owner's privileges.
  IF pg_typeof(p_data) <> ALL ('{text,varchar,json,jsonb}'::regtype[]) THEN
    RAISE EXCEPTION 'data must be text, json or jsonb: convert other values with to_jsonb()' USING ERRCODE = '22023';
  ELSIF p_data IS NULL THEN
    RAISE EXCEPTION 'data must not be NULL: for no data, pass ''null'' or ''{}''' USING ERRCODE = '22023';
  END IF;
  v_text := btrim(p_data::text, E' \t\r\n');
  IF octet_length(v_text) > 4194304 THEN
    RAISE EXCEPTION 'data is larger than 4 MiB' USING ERRCODE = '22023';
  END IF;
  IF octet_length(v_text) - octet_length(replace(replace(v_text, '[', ''), '{', '')) > 512 THEN
    SELECT translate(regexp_replace(string_agg(p.part, '' ORDER BY p.place), '[^][{}]+', '', 'g'), '{}', '[]')
      INTO v_brackets
      FROM string_to_table(replace(replace(v_text::json::text, E'\\\\', ''), E'\\"', ''), '"')
        WITH ORDINALITY AS p (part, place)
      WHERE p.place % 2 = 1;
    -- each round removes the innermost level
    FOR v_level IN 1..512 LOOP
      v_brackets := replace(v_brackets, '[]', '');
      EXIT WHEN v_brackets = '';
    END LOOP;
    PERFORM "millrace"."assert_argument"(v_brackets = '', 'data is nested deeper than 512 levels');
  END IF;
  RETURN v_text;
END
$$;
