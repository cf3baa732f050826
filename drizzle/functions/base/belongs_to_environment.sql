-- Whether a process of the environment p_environment may work on a database. The name and identity come from the
-- installation row. If the database has a name, it has to match. Without one, it belongs to production. Both only hold in
-- the place where it was created or adopted. A copy belongs to nobody, and neither does a database into which another
-- installation's rows were loaded. Servers that were made from one image have the same identity, so a dump is also told by
-- the OID of a table.
--
-- `dev-or-preview` is a process that isn't live and has no name (J5). It gets a database that is named for development, or
-- one that shows no sign of production: no other kind of process has declared anything, and no webhooks were there first.
CREATE OR REPLACE FUNCTION "millrace"."belongs_to_environment"(p_name text, p_identity text, p_environment text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF EXISTS (SELECT FROM "millrace"."ancestry" a
      WHERE a.installation_id <> (SELECT i.id FROM "millrace"."installation" i) OR a.table_oid <> a.tableoid::bigint) THEN
    RETURN false;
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
