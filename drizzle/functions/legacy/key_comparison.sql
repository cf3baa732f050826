-- For a call of `backfill_rows` that began before 0.9.0 replaced it.
CREATE OR REPLACE FUNCTION "millrace"."key_comparison"(p_table regclass, p_columns text[], p_operator text, p_values text[]) RETURNS text
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (
    SELECT format('(%s) %s (%s)',
        string_agg(format(f.form, format('CASE WHEN true THEN t.%I END', u.name)), ', ' ORDER BY u.place), p_operator,
        string_agg(format(f.form, format('CASE WHEN false THEN t.%I ELSE %L END', u.name, u.value)), ', ' ORDER BY u.place))
      FROM unnest(p_columns, p_values) WITH ORDINALITY AS u (name, value, place)
      CROSS JOIN LATERAL (
        SELECT CASE WHEN NOT bool_or(o.oprname = p_operator::name AND o.oprnamespace = c.opcnamespace
              AND has_schema_privilege(o.oprnamespace, 'USAGE')) THEN 'ARRAY[%s]' ELSE '%s' END AS form
          FROM pg_index i JOIN pg_opclass c ON c.oid = i.indclass[u.place - 1]
          JOIN pg_amop m ON m.amopfamily = c.opcfamily JOIN pg_operator o ON o.oid = m.amopopr
          WHERE i.indrelid = p_table AND i.indisprimary) f);
END
$$;
