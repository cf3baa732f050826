-- first_pages_2, as find_work calls it if that began before it was replaced.
CREATE OR REPLACE FUNCTION "millrace"."first_pages"(p_ids text[], p_max_events integer, p_max_bytes integer) RETURNS text
LANGUAGE sql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
  SELECT "millrace"."first_pages_2"(p_ids, p_max_events, p_max_bytes, '{}')
$$;
