-- Whether append lets the caller publish alerts. A role may have been granted no more than trims.
CREATE OR REPLACE FUNCTION "millrace"."may_alert"() RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '"millrace"."webhooks"', 'UPDATE');
END
$$;
