-- Public: see docs/reference/sql.md. Removes what watch_table has made, and returns whether the table was watched.
CREATE OR REPLACE FUNCTION "millrace"."unwatch_table"(table_name regclass) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET client_min_messages = warning AS $$
DECLARE
  v_watch record;
BEGIN
  PERFORM "millrace"."lock_for_watch"(table_name, w.o_function) FROM "millrace"."watched_tables"() w WHERE w.o_table = table_name;
  -- another call may have changed the watch meanwhile
  SELECT * INTO v_watch FROM "millrace"."watched_tables"() w WHERE w.o_table = table_name;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  -- earlier writes of this transaction would lose their events with the trigger
  PERFORM "millrace"."hurry_changes"(v_watch.o_function);
  EXECUTE format('DROP FUNCTION %s CASCADE', v_watch.o_function::regprocedure);
  DELETE FROM "millrace"."backfills" b WHERE b.trigger_id = v_watch.o_trigger::bigint;
  RETURN true;
END
$$;
