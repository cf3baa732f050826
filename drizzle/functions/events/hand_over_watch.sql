-- Gives the trigger function of a watched table to the table's owner, if should_hand_over says so, because it reads values of
-- that role's types. If it still has rights that this owner lacks, it warns (T6). Other roles lose their grants on it.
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
      RETURN;
    EXCEPTION WHEN insufficient_privilege THEN
      -- the owner may not create functions in its table's schema, or the current role may not switch to it
      NULL;
    END;
  END IF;
  IF NOT pg_has_role(v_owner::oid, v_role::oid, 'MEMBER') THEN
    RAISE WARNING 'the trigger of % runs as %, so the table''s owner % may be able to use that role''s rights', p_table, v_role, v_owner
      USING HINT = format('Give the table to %s. Or give %s CREATE on the table''s schema and the grants of `millrace grants`, '
        'which cover all of Millrace''s data. Then call watch_table again with the rights of both roles.', v_role, v_owner);
  END IF;
END
$$;
