-- For calls that began before 0.9.0 replaced their function. p_key_ids has the format keys too.
CREATE OR REPLACE FUNCTION "millrace"."known_formats"(p_key_ids text[]) RETURNS text[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN "millrace"."known_formats_2"(p_key_ids);
END
$$;
