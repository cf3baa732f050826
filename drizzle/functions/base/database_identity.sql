-- Identifies the current database, so that a copy can be detected: by the branch on Neon, otherwise by the server's
-- system identifier and the database's OID. A restart, a minor upgrade and a standby that takes over don't change
-- it. If a service hides the system identifier, only the OID is left.
--
-- It is computed once per session, which takes 0.1 ms. It runs with its owner's privileges, so that all roles get
-- the same result.
CREATE OR REPLACE FUNCTION "millrace"."database_identity"() RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_identity text := current_setting('millrace.database_identity', true);
BEGIN
  IF v_identity <> '' THEN
    RETURN v_identity;
  END IF;
  v_identity := nullif(current_setting('neon.branch_id', true), '');
  IF v_identity IS NULL THEN
    BEGIN
      v_identity := (pg_control_system()).system_identifier::text;
    EXCEPTION WHEN OTHERS THEN
      v_identity := 'hidden';
    END;
  END IF;
  v_identity := v_identity || '/' || (SELECT d.oid::text FROM pg_database d WHERE d.datname = current_database());
  RETURN set_config('millrace.database_identity', v_identity, false);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."database_identity"() FROM PUBLIC;
