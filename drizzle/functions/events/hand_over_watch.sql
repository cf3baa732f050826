-- Gives the trigger function of a watched table to the table's owner, if should_hand_over says so, because it reads values of
-- that role's types. Other roles lose their grants on it (T6).
CREATE OR REPLACE FUNCTION "millrace"."hand_over_watch"(p_table regclass, p_function regprocedure) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_owner CONSTANT regrole := (SELECT c.relowner FROM pg_class c WHERE c.oid = p_table);
  v_role CONSTANT regrole := (SELECT p.proowner FROM pg_proc p WHERE p.oid = p_function);
  v_other regrole;
BEGIN
  FOREACH v_other IN ARRAY array_remove("millrace"."other_watch_roles"(p_table, p_function), v_role) LOOP
    EXECUTE format('REVOKE ALL ON FUNCTION %s FROM %s CASCADE', p_function, v_other);
  END LOOP;
  IF "millrace"."should_hand_over"(p_table, v_role) THEN
    BEGIN
      EXECUTE format('ALTER FUNCTION %s OWNER TO %s', p_function, v_owner);
    EXCEPTION WHEN insufficient_privilege THEN
      -- the owner may not create functions in its table's schema, or the current role may not switch to it
      NULL;
    END;
  END IF;
END
$$;
