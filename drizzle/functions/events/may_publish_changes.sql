-- Whether a role has the grants that the trigger function of a watched table needs. Without them, every write would fail.
CREATE OR REPLACE FUNCTION "millrace"."may_publish_changes"(p_role oid) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN has_schema_privilege(p_role, '"millrace"'::regnamespace::oid, 'USAGE')
    AND has_table_privilege(p_role, '"millrace"."streams"'::regclass::oid, 'SELECT')
    AND has_function_privilege(p_role, '"millrace"."record_change"'::regproc::oid, 'EXECUTE')
    AND has_function_privilege(p_role, '"millrace"."append_change"'::regproc::oid, 'EXECUTE');
END
$$;
