-- Creates the function that runs a query of read_table as the table's owner, and returns true. Returns false if the current role
-- has no more rights than that owner, or isn't an administrator who may act as it. No error makes it return false,
-- because the owner can cause errors.
--
-- The function reads through a view of the current role. So the owner needs no grant of Millrace's, and row-level security
-- applies as it does to the current role. Nobody else ever sees either, because read_table drops them before it returns.
CREATE OR REPLACE FUNCTION "millrace"."lend_rows_to_owner"(p_table regclass, p_rows text, p_query text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_owner CONSTANT regrole := (SELECT c.relowner FROM pg_class c WHERE c.oid = p_table);
BEGIN
  IF pg_has_role(v_owner::oid, current_user, 'MEMBER') OR NOT (pg_has_role(v_owner::oid, 'USAGE')
      AND pg_has_role(v_owner::oid, CASE WHEN current_setting('server_version_num')::integer < 160000 THEN 'MEMBER' ELSE 'SET' END)
      AND has_schema_privilege('"millrace"'::regnamespace::oid, 'CREATE')
      AND (has_database_privilege(v_owner::oid, current_database(), 'TEMPORARY')
        OR (SELECT r.rolsuper FROM pg_roles r WHERE r.rolname = current_user))
      AND has_function_privilege(v_owner::oid, '"millrace"."is_type"'::regproc::oid, 'EXECUTE')
      AND has_function_privilege(v_owner::oid, '"millrace"."has_native_cast"'::regproc::oid, 'EXECUTE')) THEN
    RETURN false;
  END IF;
  -- Postgres would plan a body in SQL as the current role, to check it. Locking rows takes UPDATE.
  EXECUTE format($sql$CREATE TEMPORARY VIEW watched_rows AS %2$s;
    GRANT SELECT, UPDATE ON pg_temp.watched_rows TO %1$s;
    CREATE FUNCTION pg_temp.read_watched_rows() RETURNS SETOF text[] LANGUAGE plpgsql SECURITY DEFINER AS %3$L;
    ALTER FUNCTION pg_temp.read_watched_rows() OWNER TO %1$s$sql$,
    v_owner, p_rows, format('BEGIN RETURN QUERY EXECUTE %L; END', format(p_query, 'pg_temp.watched_rows')));
  RETURN true;
END
$$;
