-- Runs a query on a user's table, and returns its rows, each of them one array of texts. Even planning it can run the code of the
-- table's owner, so an administrator's query runs as that owner. Any other role reads the table itself, as with a query of
-- its own, and this raises 22023 if foreign_code finds that it would lend its rights.
--
-- @param p_columns the select list of a query on the table, which it calls `t`
-- @param p_query a text for `format`, in which %1$s stands for the rows of p_columns
CREATE OR REPLACE FUNCTION "millrace"."read_table"(p_table regclass, p_columns text, p_query text) RETURNS SETOF text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET row_security = off AS $$
DECLARE
  -- the rows of tables that inherit from it aren't watched
  v_from CONSTANT text := (SELECT CASE c.relkind WHEN 'r' THEN 'ONLY ' ELSE '' END || p_table::text FROM pg_class c WHERE c.oid = p_table);
  v_rows CONSTANT text := format('SELECT %s FROM %s t', p_columns, v_from);
  v_result CONSTANT text := format('"millrace".%I', 'owners_rows_' || pg_backend_pid());
  v_temporary CONSTANT oid[] := ARRAY(SELECT d.objid FROM pg_depend d
    WHERE d.refclassid = 'pg_namespace'::regclass AND d.refobjid = pg_my_temp_schema());
  v_code text;
BEGIN
  -- it keeps the owner, indexes and checks as they are
  EXECUTE format('LOCK TABLE %s IN ROW EXCLUSIVE MODE', v_from);
  IF "millrace"."lend_rows_to_owner"(p_table, v_rows, p_query) THEN
    -- Postgres fills a materialized view in a "security-restricted operation". So the owner's code can't leave a cursor, a
    -- deferred trigger, a prepared statement or a setting behind, which would later run with this session's rights.
    EXECUTE format('CREATE MATERIALIZED VIEW %s AS SELECT * FROM "millrace"."owners_rows"() WITH ORDINALITY AS r (texts, place)', v_result);
    RETURN QUERY EXECUTE format('SELECT r.texts FROM %s r ORDER BY r.place', v_result);
    EXECUTE format('DROP MATERIALIZED VIEW %s; DROP FUNCTION pg_temp.read_watched_rows(); DROP VIEW pg_temp.watched_rows', v_result);
    -- It can still create a temporary type, which would hide Postgres's own from this session's later statements.
    IF EXISTS (SELECT FROM pg_depend d
        WHERE d.refclassid = 'pg_namespace'::regclass AND d.refobjid = pg_my_temp_schema() AND d.objid <> ALL (v_temporary)) THEN
      RAISE EXCEPTION 'the code of % has created a temporary object within a security-restricted operation', p_table USING ERRCODE = '42501';
    END IF;
    RETURN;
  END IF;
  v_code := "millrace"."foreign_code"(p_table);
  PERFORM "millrace"."assert_argument"(v_code IS NULL,
    format('reading %s could run %s, with the rights of %s: run the backfill as that role', p_table, v_code, current_user));
  RETURN QUERY EXECUTE format(p_query, '(' || v_rows || ')');
END
$$;
