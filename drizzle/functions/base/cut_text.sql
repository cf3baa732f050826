-- Like `left`. In SQL_ASCII, that counts bytes, and no client could read a text that ends with half a character.
CREATE OR REPLACE FUNCTION "millrace"."cut_text"(p_text text, p_length integer) RETURNS text
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF getdatabaseencoding() <> 'SQL_ASCII' OR length(p_text) <= p_length THEN
    RETURN left(p_text, p_length);
  END IF;
  RETURN regexp_replace(left(p_text, p_length + 1), E'[^\\x80-\\xbf][\\x80-\\xbf]*$', '');
END
$$;
