-- The roles that own the trigger function of a watched table, or may put it on a table of their own, although they have no rights
-- over this table: its former owner, or one that default privileges name.
CREATE OR REPLACE FUNCTION "millrace"."other_watch_roles"(p_table regclass, p_function oid) RETURNS regrole[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN ARRAY(
    SELECT DISTINCT a.grantee::regrole FROM pg_proc p CROSS JOIN LATERAL (SELECT p.proowner UNION SELECT g.grantee FROM aclexplode(p.proacl) g) a (grantee)
      WHERE p.oid = p_function AND a.grantee <> 0 AND NOT EXISTS (
        SELECT FROM unnest("millrace"."table_parts"(p_table)) AS t (id) WHERE has_table_privilege(a.grantee, t.id, 'TRIGGER')));
END
$$;
