-- Names code that reading a table could run, and whose owner would gain rights if the current role ran it; null if there is
-- none. Postgres evaluates parts of indexes, checks, statistics and partition keys when it plans a query. Comparing the
-- primary key can reach casts, and the checks of domains inside its values. Millrace's owner is trusted: this is its code too.
--
-- The table's owner can add code after this check, so it is only for roles that can't read as that owner: see read_table.
CREATE OR REPLACE FUNCTION "millrace"."foreign_code"(p_table regclass) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan) AS $$
BEGIN
  RETURN (
    WITH RECURSIVE tables (oid) AS (
      SELECT p_table::oid UNION SELECT p.relid::oid FROM pg_partition_tree(p_table) p
      UNION SELECT a.relid::oid FROM pg_partition_ancestors(p_table) a
    ), primary_key AS (
      SELECT i.indkey FROM pg_index i WHERE i.indrelid = p_table AND i.indisprimary
    ), key_types (oid, is_inside) AS (
      SELECT a.atttypid, false FROM primary_key k JOIN pg_attribute a ON a.attrelid = p_table AND a.attnum = ANY (k.indkey)
      UNION
      SELECT i.* FROM key_types k JOIN pg_type t ON t.oid = k.oid CROSS JOIN LATERAL (
        SELECT t.typbasetype, k.is_inside UNION SELECT t.typelem, true
        UNION SELECT a.atttypid, true FROM pg_attribute a WHERE a.attrelid = t.typrelid AND a.attnum > 0
        UNION SELECT r.rngsubtype, true FROM pg_range r WHERE t.oid IN (r.rngtypid, r.rngmultitypid)) i
    ), reached (class, oid) AS (
      SELECT 'pg_class'::regclass::oid, t.oid FROM tables t
      UNION SELECT 'pg_class'::regclass, i.indexrelid FROM pg_index i JOIN tables t ON t.oid = i.indrelid
      UNION SELECT 'pg_constraint'::regclass, c.oid FROM pg_constraint c JOIN tables t ON t.oid = c.conrelid WHERE c.contype = 'c'
      UNION SELECT 'pg_statistic_ext'::regclass, s.oid FROM pg_statistic_ext s JOIN tables t ON t.oid = s.stxrelid
      UNION SELECT 'pg_type'::regclass, k.oid FROM key_types k
      UNION SELECT 'pg_cast'::regclass, c.oid FROM pg_cast c JOIN key_types k ON k.oid = c.castsource WHERE c.castcontext = 'i'
      UNION
      SELECT d.refclassid, d.refobjid FROM reached r JOIN pg_depend d ON d.classid = r.class AND d.objid = r.oid
        WHERE d.refclassid IN ('pg_proc'::regclass, 'pg_operator'::regclass)
    ), code (name, owner) AS (
      SELECT 'the function ' || p.oid::regprocedure::text, p.proowner
        FROM reached r JOIN pg_proc p ON r.class = 'pg_proc'::regclass AND p.oid = r.oid JOIN pg_language l ON l.oid = p.prolang
        WHERE l.lanname NOT IN ('c', 'internal')
      UNION ALL
      SELECT 'the check of ' || t.oid::regtype::text, t.typowner
        FROM key_types k JOIN pg_type t ON t.oid = k.oid JOIN pg_constraint c ON c.contypid = t.oid WHERE k.is_inside
    )
    SELECT format('%s, which belongs to %s', c.name, c.owner::regrole) FROM code c
      WHERE NOT pg_has_role(c.owner, current_user, 'MEMBER')
        AND c.owner <> (SELECT p.proowner FROM pg_proc p WHERE p.oid = '"millrace"."foreign_code"'::regproc)
      ORDER BY 1 LIMIT 1);
END
$$;
