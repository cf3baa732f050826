-- The rows of the function that lend_rows_to_owner has created. A materialized view can't depend on a temporary function itself.
CREATE OR REPLACE FUNCTION "millrace"."owners_rows"() RETURNS SETOF text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN QUERY EXECUTE 'SELECT * FROM pg_temp.read_watched_rows()';
END
$$;
