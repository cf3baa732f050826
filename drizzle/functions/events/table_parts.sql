-- A table and all its partitions, parents first. pg_partition_tree would keep a lock on each, so two callers that went on to
-- change the table would get into a deadlock.
CREATE OR REPLACE FUNCTION "millrace"."table_parts"(p_table regclass) RETURNS oid[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN ARRAY(
    WITH RECURSIVE parts (id, depth) AS (
      SELECT p_table::oid, 0
      UNION ALL
      SELECT c.oid, p.depth + 1 FROM parts p JOIN pg_inherits i ON i.inhparent = p.id
        JOIN pg_class c ON c.oid = i.inhrelid AND c.relispartition)
    SELECT p.id FROM parts p ORDER BY p.depth, p.id);
END
$$;
