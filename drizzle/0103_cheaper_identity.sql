-- Compatible with processes that know 0097_older_grants.
-- From drizzle/functions/base/database_identity.sql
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
--> statement-breakpoint
-- From drizzle/functions/base/belongs_to_environment.sql
-- Whether a process of the environment p_environment may work on a database. The name and identity come from the
-- installation row. If the database has a name, it has to match. Without one, it belongs to production. Both only hold in
-- the place where it was created or adopted. A copy belongs to nobody, and neither does a database into which another
-- installation's rows were loaded.
--
-- `dev-or-preview` is a process that isn't live and has no name (J5). It gets a database that is named for development, or
-- one that shows no sign of production: no other kind of process has declared anything, and no webhooks were there first.
CREATE OR REPLACE FUNCTION "millrace"."belongs_to_environment"(p_name text, p_identity text, p_environment text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  -- a role may have the grants of an earlier release
  IF has_table_privilege('"millrace"."ancestry"'::regclass::oid, 'SELECT') THEN
    IF EXISTS (SELECT FROM "millrace"."ancestry" a WHERE a.installation_id <> (SELECT i.id FROM "millrace"."installation" i)) THEN
      RETURN false;
    END IF;
  END IF;
  -- Every claim runs this, and each transaction prepares the expressions that it reaches, so the usual ones are short.
  IF p_name = p_environment THEN
    NULL;
  ELSIF p_environment = 'dev-or-preview' THEN
    IF p_name <> 'development' OR p_name IS NULL AND NOT coalesce(
      (SELECT bool_and(d.versions = ARRAY[p_environment]) FROM "millrace"."deployments" d),
      NOT EXISTS (SELECT FROM "millrace"."webhooks")) THEN
      RETURN false;
    END IF;
  ELSIF p_name IS NOT NULL OR p_environment <> 'production' THEN
    RETURN false;
  END IF;
  -- the value that the session has already read
  IF p_identity = current_setting('millrace.database_identity', true) THEN
    RETURN true;
  END IF;
  -- Over HTTP, Neon resets that value after each statement. This spares the call: a catalog's path has the database's OID.
  IF current_setting('neon.branch_id', true) <> '' THEN
    IF p_identity = concat(current_setting('neon.branch_id'), '/', split_part(pg_relation_filepath('pg_class'::regclass), '/', 2)) THEN
      RETURN true;
    END IF;
  END IF;
  RETURN p_identity IS NULL OR p_identity = "millrace"."database_identity"();
END
$$;
