-- The watched tables. Their settings are the argument of their trigger, so they follow a table that is renamed, dumped
-- or dropped. o_columns, o_listed and o_keyed are as describe_change takes them.
--
-- o_outdated: the columns that are gone, and those that are or were virtual and that the trigger computes in another way.
--
-- A table's owner can write any trigger. So its argument only counts if the function, which may be another role's, says the same.
-- And any role can write both, so nothing in them may make this fail.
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
DECLARE
  v_found record;
BEGIN
  FOR v_found IN
    SELECT t.tgrelid, t.oid, t.tgfoid, t.tgargs, p.prosrc, p.proowner FROM pg_trigger t JOIN pg_proc p ON p.oid = t.tgfoid
        JOIN pg_class c ON c.oid = t.tgrelid
      WHERE t.tgname = btrim('"millrace"', '"') || '_watch' AND t.tgparentid = 0 AND t.tgnargs = 1
        AND c.relkind IN ('r', 'p') AND NOT pg_is_other_temp_schema(c.relnamespace)
  LOOP
    BEGIN
      RETURN QUERY
        SELECT v_found.tgrelid::regclass, v_found.oid, v_found.tgfoid::regproc, w.stream, w.name, w.columns, w.listed, w.keyed,
            ARRAY(SELECT DISTINCT u.name FROM unnest(w.columns) AS u (name)
              LEFT JOIN pg_attribute a ON a.attrelid = v_found.tgrelid AND a.attname = u.name COLLATE "C" AND a.attnum > 0
              WHERE a.attname IS NULL OR CASE
                WHEN (a.attgenerated = 'v' OR strpos(v_found.prosrc, ' computed ("' || replace(u.name, '"', '""') || '")') > 0)
                  AND "millrace"."may_publish_changes"(v_found.proowner)
                THEN strpos(v_found.prosrc, "millrace"."column_json"(v_found.tgrelid, 'NEW', u.name)) = 0 END)
          FROM json_to_record(convert_from(substr(v_found.tgargs, 1, length(v_found.tgargs) - 1), getdatabaseencoding())::json)
            AS w (stream text, name text, columns text[], listed integer, keyed integer)
          WHERE strpos(v_found.prosrc, format('_change"(%L, %L, %L, %s, %s,', w.stream, w.name, w.columns, w.listed, w.keyed)) > 0
            AND num_nulls(w.stream, w.name) = 0 AND array_position(w.columns, NULL) IS NULL
            AND least(w.listed, w.keyed) > 0 AND cardinality(w.columns) - w.listed - w.keyed IN (0, 1);
    EXCEPTION WHEN data_exception OR program_limit_exceeded OR feature_not_supported THEN
      NULL;
    END;
  END LOOP;
END
$$;
