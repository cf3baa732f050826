-- For `migrate`. Rewrites the trigger functions that an earlier release has written, or whose columns have other types now,
-- hands them to their tables' owners, and closes those that a restore without privileges has opened to every role. It leaves what
-- the role may not change to `doctor`.
CREATE OR REPLACE FUNCTION "millrace"."renew_watches"() RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_function regprocedure;
  v_watch record;
BEGIN
  FOR v_function IN
    SELECT p.oid FROM pg_proc p
      WHERE starts_with(p.proname, btrim('"millrace"', '"') || '_watch') AND strpos(p.prosrc, '"defer_truncation"') > 0
        AND has_function_privilege('public', p.oid, 'EXECUTE') AND pg_has_role(p.proowner, 'USAGE')
        AND has_schema_privilege(p.pronamespace, 'USAGE') AND NOT pg_is_other_temp_schema(p.pronamespace) AND p.prokind = 'f'
  LOOP
    EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', v_function);
  END LOOP;
  FOR v_watch IN
    SELECT w.*, format('%s.%I', p.pronamespace::regnamespace, p.proname) AS function
      FROM "millrace"."watched_tables"() w JOIN pg_proc p ON p.oid = w.o_function JOIN pg_class c ON c.oid = w.o_table
      WHERE CASE WHEN "millrace"."may_publish_changes"(p.proowner) THEN
        p.prosrc <> "millrace"."watch_source"(w.o_table, w.o_stream, w.o_name, w.o_columns, w.o_listed, w.o_keyed)
          OR NOT has_function_privilege(c.relowner, p.oid, 'EXECUTE') OR "millrace"."should_hand_over"(w.o_table, p.proowner)
          OR "millrace"."other_watch_roles"(w.o_table, p.oid) <> '{}' END
      ORDER BY w.o_table
  LOOP
    BEGIN
      PERFORM "millrace"."write_watch"(v_watch.function, v_watch.o_table, v_watch.o_stream, v_watch.o_name, v_watch.o_columns,
        v_watch.o_listed, v_watch.o_keyed);
      PERFORM "millrace"."hand_over_watch"(v_watch.o_table, v_watch.o_function);
    EXCEPTION WHEN insufficient_privilege THEN
      NULL;
    END;
  END LOOP;
END
$$;
