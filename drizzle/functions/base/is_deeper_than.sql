-- Whether a JSON text is nested deeper than p_levels. It doesn't parse the text, so no depth can exhaust the stack. Unpaired brackets
-- may count as too deep.
CREATE OR REPLACE FUNCTION "millrace"."is_deeper_than"(p_json text, p_levels integer) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_text CONSTANT text COLLATE "C" := p_json;
  -- a string, or a character that is no bracket
  v_flat CONSTANT text := E'[^][{}"\\\\]|"(?:[^"\\\\]|\\\\.)*"';
  v_brackets text COLLATE "C";
BEGIN
  -- if the beginning alone has too many braces, the rest needs no counting
  IF split_part(left(v_text, octet_length(v_text) / 16), '{', p_levels + 2) = ''
      AND octet_length(v_text) - octet_length(replace(replace(v_text, '[', ''), '{', '')) <= p_levels THEN
    RETURN false;
  END IF;
  -- One pattern recognizes texts of up to 32 levels, in a tenth of the time that the rest takes. It needs four bytes for each character.
  IF p_levels >= 32 AND octet_length(v_text) <= 4194304
      AND v_text ~ ('^' || repeat('(?:' || v_flat || '|[[{]', 32) || '(?:' || v_flat || ')*' || repeat('[]}])*', 32) || '$') THEN
    RETURN false;
  END IF;
  SELECT translate(regexp_replace(string_agg(p.part, '' ORDER BY p.place), '[^][{}]+', '', 'g'), '{}', '[]')
    INTO v_brackets
    FROM string_to_table(replace(replace(v_text, E'\\\\', ''), E'\\"', ''), '"') WITH ORDINALITY AS p (part, place)
    WHERE p.place % 2 = 1;
  -- each round removes the innermost level
  FOR v_level IN 1..p_levels LOOP
    v_brackets := replace(v_brackets, '[]', '');
    EXIT WHEN v_brackets = '';
  END LOOP;
  RETURN v_brackets <> '';
END
$$;
