-- wake_for_formats_2 for 0.7.0 and 0.8.0.
CREATE OR REPLACE FUNCTION "millrace"."wake_for_formats"(p_key_ids text[]) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN "millrace"."wake_for_formats_2"(p_key_ids);
END
$$;
