-- Locks all of the tables by p_until, or none: against writes, and those in p_exclusive against reads too. It takes them one by
-- one, because lock_timeout would begin again for each partition.
CREATE OR REPLACE FUNCTION "millrace"."try_lock_tables"(p_tables oid[], p_exclusive oid[], p_until timestamptz) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET lock_timeout = 1 AS $$
DECLARE
  v_table oid;
BEGIN
  FOREACH v_table IN ARRAY p_tables LOOP
    -- it may be gone, and a role may be allowed to change triggers, but not to use LOCK TABLE
    PERFORM FROM pg_class c WHERE c.oid = v_table
      AND has_table_privilege(c.oid, 'UPDATE, DELETE, TRUNCATE') AND has_schema_privilege(c.relnamespace, 'USAGE');
    CONTINUE WHEN NOT FOUND;
    PERFORM set_config('lock_timeout', greatest(1, ceil(extract(epoch FROM p_until - clock_timestamp()) * 1000))::text, true);
    EXECUTE format('LOCK TABLE ONLY %s IN %s MODE', v_table::regclass,
      CASE WHEN v_table = ANY (p_exclusive) THEN 'ACCESS EXCLUSIVE' ELSE 'SHARE ROW EXCLUSIVE' END);
  END LOOP;
  RETURN true;
EXCEPTION WHEN lock_not_available OR undefined_table THEN
  RETURN false;
END
$$;
