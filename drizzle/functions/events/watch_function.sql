-- Writes the trigger function of a watched table beside the table, and returns its name. The name has that of the table, by
-- which `doctor` finds a table that has taken its place.
CREATE OR REPLACE FUNCTION "millrace"."watch_function"(
  p_table regclass,
  p_stream text,
  p_name text,
  p_columns text[],
  p_listed integer,
  p_keyed integer
) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_function text;
  v_number integer := 0;
BEGIN
  -- A table that was renamed keeps its function. That of a dropped table is replaced, if it is ours or was handed over.
  LOOP
    SELECT format('%s.%I', c.relnamespace::regnamespace,
        concat(btrim('"millrace"', '"'), '_watch', nullif(v_number, 0), '_', c.relname)::name)
      INTO v_function FROM pg_class c WHERE c.oid = p_table;
    EXIT WHEN NOT EXISTS (
      SELECT FROM pg_proc p WHERE p.oid = to_regprocedure(v_function || '()')
        AND (NOT (pg_get_userbyid(p.proowner) = current_user OR pg_has_role(p.proowner, 'USAGE') AND strpos(p.prosrc, '"defer_truncation"') > 0
            AND "millrace"."may_publish_changes"(p.proowner))
          OR EXISTS (SELECT FROM pg_trigger t WHERE t.tgfoid = p.oid AND t.tgdeferrable)));
    v_number := v_number + 1;
  END LOOP;
  PERFORM "millrace"."lock_for_watch"(p_table, to_regprocedure(v_function || '()'));
  IF to_regprocedure(v_function || '()') IS NOT NULL THEN
    EXECUTE format('DROP FUNCTION %s() CASCADE', v_function);
  END IF;
  -- without OR REPLACE, which would keep the owner of a function that another role has created meanwhile
  EXECUTE format('CREATE FUNCTION %s() RETURNS trigger LANGUAGE plpgsql AS %L', v_function, 'BEGIN END');
  PERFORM "millrace"."write_watch"(v_function, p_table, p_stream, p_name, p_columns, p_listed, p_keyed);
  RETURN v_function;
END
$$;
