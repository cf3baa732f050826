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
  IF has_table_privilege('"millrace"."ancestry"', 'SELECT') THEN
    IF EXISTS (SELECT FROM "millrace"."ancestry" a WHERE a.installation_id <> (SELECT i.id FROM "millrace"."installation" i)) THEN
      RETURN false;
    END IF;
  END IF;
  IF p_name IS NULL AND p_environment = 'dev-or-preview' THEN
    RETURN coalesce(p_identity = "millrace"."database_identity"(), true) AND coalesce(
      (SELECT bool_and(d.versions = ARRAY[p_environment]) FROM "millrace"."deployments" d),
      NOT EXISTS (SELECT FROM "millrace"."webhooks"));
  END IF;
  RETURN CASE WHEN p_name IS NULL THEN coalesce(p_environment, 'production') = 'production'
      ELSE coalesce(p_name = p_environment OR p_environment = 'dev-or-preview' AND p_name = 'development', false) END
    AND (p_identity IS NULL
      -- uses the value that the session has already read, without calling the function
      OR p_identity = coalesce(current_setting('millrace.database_identity', true), '')
      OR p_identity = "millrace"."database_identity"());
END
$$;
