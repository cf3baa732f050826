-- The watched tables. Their settings are the argument of their trigger, so they follow a table that is renamed, dumped
-- or dropped. o_columns, o_listed and o_keyed are as describe_change takes them.
--
-- o_outdated: the columns that are gone, or have a type that the trigger would publish in another way.
CREATE OR REPLACE FUNCTION "millrace"."watched_tables"() RETURNS TABLE (
  o_table regclass,
  o_trigger oid,
  o_function regproc,
  o_stream text,
  o_name text,
  o_columns text[],
  o_listed integer,
  o_keyed integer,
  o_outdated text[]
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN QUERY
    SELECT t.tgrelid::regclass, t.oid, t.tgfoid::regproc, w.stream, w.name, w.columns, w.listed, w.keyed,
        ARRAY(SELECT DISTINCT u.name FROM unnest(w.columns) AS u (name)
          WHERE coalesce(strpos(p.prosrc, "millrace"."column_json"(t.tgrelid, 'NEW', u.name)), 0) = 0)
      FROM (
        SELECT * FROM pg_trigger t
          WHERE t.tgname = btrim('"millrace"', '"') || '_watch' AND t.tgparentid = 0 AND t.tgnargs = 1 OFFSET 0) t
      JOIN pg_proc p ON p.oid = t.tgfoid
      CROSS JOIN json_to_record(convert_from(substr(t.tgargs, 1, length(t.tgargs) - 1), getdatabaseencoding())::json)
        AS w (stream text, name text, columns text[], listed integer, keyed integer);
END
$$;
