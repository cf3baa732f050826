-- Conditions on a row `t`, whose columns k1, k2, … are a table's primary key. Together they select the keys after p_values, or
-- with p_after = false those up to and including them. They come in the order of the key. Without values, there is one: `true`.
--
-- Each is one range of the index: (a, b) > (1, 2) becomes `a = 1 AND b > 2`, and then `a > 1`. A comparison of whole rows would
-- have to find the operators of all columns by one name, so an extension's schema would have to be in the search path.
--
-- CASE gives both sides the column's base type, without a cast, and the planner removes it. Otherwise, a domain over an enum has
-- no operator, and the text of a composite value can't be read. An extension's operator is only named if it has exactly that
-- type, because then no other can take its place. If it doesn't, or its schema is closed, the values are compared in arrays. That
-- gives the same order, but can't start in the middle of the index.
CREATE OR REPLACE FUNCTION "millrace"."key_ranges"(p_table regclass, p_columns text[], p_values text[], p_after boolean) RETURNS text[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_type oid;
  v_is_builtin boolean;
  -- by the strategies of a B-tree: <, <=, =, >=, >
  v_operators text[];
  v_form text;
  v_column text;
  v_value text;
  v_equal text := '';
  v_range text;
  v_ranges text[];
BEGIN
  FOR i IN 1..coalesce(cardinality(p_values), 0) LOOP
    WITH RECURSIVE types AS (
      SELECT t.* FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
        WHERE a.attrelid = p_table AND a.attname = p_columns[i] COLLATE "C"
      UNION ALL
      SELECT t.* FROM types d JOIN pg_type t ON t.oid = d.typbasetype)
    SELECT t.oid, t.typtype <> 'b' OR t.typsubscript = 'array_subscript_handler'::regproc OR t.typnamespace = 'pg_catalog'::regnamespace
      INTO v_type, v_is_builtin FROM types t WHERE t.typtype <> 'd';
    SELECT array_agg(format('OPERATOR(%s.%s)', o.oprnamespace::regnamespace, o.oprname) ORDER BY m.amopstrategy) INTO v_operators
      FROM pg_opclass c JOIN pg_am a ON a.oid = c.opcmethod
      JOIN pg_amop m ON m.amopfamily = c.opcfamily AND m.amoplefttype = v_type AND m.amoprighttype = v_type
      JOIN pg_operator o ON o.oid = m.amopopr
      WHERE a.amname = 'btree' AND c.opcdefault AND c.opcintype = v_type AND has_schema_privilege(o.oprnamespace, 'USAGE')
        AND has_schema_privilege((SELECT r.relowner FROM pg_class r WHERE r.oid = p_table), o.oprnamespace, 'USAGE')
      HAVING count(*) = 5;
    v_form := CASE WHEN v_is_builtin OR v_operators IS NOT NULL THEN '%s' ELSE 'ARRAY[%s]' END;
    v_operators := coalesce(v_operators, '{<,<=,=,>=,>}');
    v_column := format(v_form, format('CASE WHEN true THEN t.k%s END', i));
    v_value := format(v_form, format('CASE WHEN false THEN t.k%s ELSE %L END', i, p_values[i]));
    v_range := v_equal || concat_ws(' ', v_column,
      v_operators[CASE WHEN p_after THEN 5 WHEN i = cardinality(p_values) THEN 2 ELSE 1 END], v_value);
    v_ranges := CASE WHEN p_after THEN v_range || v_ranges ELSE v_ranges || v_range END;
    v_equal := v_equal || concat_ws(' ', v_column, v_operators[3], v_value, 'AND ');
  END LOOP;
  RETURN coalesce(v_ranges, '{true}');
END
$$;
