-- Checks data as src/base/json/storable-json.ts does, and returns the text to store. The insert checks its syntax.
--
-- @param p_type the type of the value that the caller has passed
CREATE OR REPLACE FUNCTION "millrace"."storable_json"(p_data text, p_type regtype) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_trimmed bytea;
  v_text text COLLATE "C";
BEGIN
  IF p_type <> ALL ('{text,varchar,json,jsonb}'::regtype[]) THEN
    RAISE EXCEPTION 'data must be text, json or jsonb: convert other values with to_jsonb()' USING ERRCODE = '22023';
  ELSIF p_data IS NULL THEN
    RAISE EXCEPTION 'data must not be NULL: for no data, pass ''null'' or ''{}''' USING ERRCODE = '22023';
  END IF;
  -- As bytes, because btrim first lists all characters of a text, which takes almost as long as storing them.
  v_trimmed := btrim(convert_to(p_data, 'SQL_ASCII'), E' \t\r\n'::bytea);
  v_text := CASE WHEN octet_length(v_trimmed) = octet_length(p_data) THEN p_data ELSE convert_from(v_trimmed, 'SQL_ASCII') END;
  IF octet_length(v_text) > 4194304 THEN
    RAISE EXCEPTION 'data is larger than 4 MiB' USING ERRCODE = '22023';
  END IF;
  -- the length saves small data a call, and the cast reports unpaired brackets as a syntax error
  IF octet_length(v_text) > 1024 AND "millrace"."is_deeper_than"(v_text, 512) THEN
    PERFORM v_text::json;
    PERFORM "millrace"."assert_argument"(false, 'data is nested deeper than 512 levels');
  END IF;
  RETURN v_text;
END
$$;
