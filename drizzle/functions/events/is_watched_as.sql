-- Whether a table has just the function and the triggers that watch_table would give it. `doctor` advises that call for many
-- repairs, so equal settings aren't enough. The arguments are as watch_source takes them.
CREATE OR REPLACE FUNCTION "millrace"."is_watched_as"(
  p_table regclass,
  p_stream text,
  p_name text,
  p_columns text[],
  p_listed integer,
  p_keyed integer
) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_prefix CONSTANT text := btrim('"millrace"', '"') || '_watch';
  v_parts CONSTANT oid[] := "millrace"."table_parts"(p_table);
BEGIN
  RETURN EXISTS (
    SELECT FROM "millrace"."watched_tables"() w JOIN pg_proc p ON p.oid = w.o_function JOIN pg_class c ON c.oid = w.o_table
      WHERE w.o_table = p_table AND p.prosrc = "millrace"."watch_source"(p_table, p_stream, p_name, p_columns, p_listed, p_keyed)
        AND p.pronamespace = c.relnamespace
        AND p.proname = concat(v_prefix, substring(substr(p.proname, length(v_prefix) + 1), '^[0-9]*'), '_', c.relname)::name
        AND p.prosecdef AND (pg_get_userbyid(p.proowner) = current_user OR p.proowner = c.relowner AND "millrace"."may_publish_changes"(p.proowner))
        AND has_function_privilege(c.relowner, p.oid, 'EXECUTE') AND NOT has_function_privilege('public', p.oid, 'EXECUTE')
        -- each part has one trigger for rows, one for their order, and one for TRUNCATE
        AND (SELECT count(*) = 3 * cardinality(v_parts) AND bool_and(t.tgenabled = 'O' AND t.tgrelid = ANY (v_parts))
          FROM pg_trigger t WHERE t.tgfoid = p.oid));
END
$$;
