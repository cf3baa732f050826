-- Conditions on a row `t`, whose columns k1, k2, ... are a table's primary key. Together they select the keys after p_values, or
-- with p_after = false those up to and including them. They come in the order of the key. Without values, there is one: `true`.
-- o_columns continues the select list that makes `t` of the table. It has the comparisons that need an extension's schema, which
-- the table's owner may not be allowed to use: see read_table.
--
-- Each is one range of the index: (a, b) > (1, 2) becomes `a = 1 AND b > 2`, and then `a > 1`. A comparison of whole rows would
-- have to find the operators of all columns by one name, so an extension's schema would have to be in the search path.
--
-- CASE gives both sides the column's base type, without a cast, and the planner removes it. Otherwise, a domain over an enum has
-- no operator, and the text of a composite value can't be read. An extension's operator is only named if it has exactly that
-- type, because then no other can take its place. If it doesn't, or its schema is closed, the values are compared in arrays. That
-- gives the same order, but can't start in the middle of the index.
CREATE OR REPLACE FUNCTION "millrace"."key_ranges"(p_table regclass, p_columns text[], p_values text[], p_after boolean,
  OUT o_ranges text[], OUT o_columns text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_type oid;
  v_is_builtin boolean;
  -- by the strategies of a B-tree: <, <=, =, >=, >
  v_operators text[];
  v_form text;
  v_is_listed boolean;
  v_column text;
  v_strategy integer;
  v_comparison text;
  v_equal text := '';
BEGIN
  o_columns := '';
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
      HAVING count(*) = 5;
    v_form := CASE WHEN v_is_builtin OR v_operators IS NOT NULL THEN '%s' ELSE 'ARRAY[%s]' END;
    v_is_listed := NOT v_is_builtin AND v_operators IS NOT NULL;
    v_column := CASE WHEN v_is_listed THEN format('t.%I', p_columns[i]) ELSE 't.k' || i END;
    FOREACH v_strategy IN ARRAY ARRAY[CASE WHEN p_after THEN 5 WHEN i = cardinality(p_values) THEN 2 ELSE 1 END, 3] LOOP
      v_comparison := concat_ws(' ', format(v_form, format('CASE WHEN true THEN %s END', v_column)),
        (coalesce(v_operators, '{<,<=,=,>=,>}'))[v_strategy], format(v_form, format('CASE WHEN false THEN %s ELSE %L END', v_column, p_values[i])));
      IF v_is_listed THEN
        o_columns := o_columns || format(', %s AS %s_%s_%s', v_comparison, p_after, i, v_strategy);
        v_comparison := format('t.%s_%s_%s', p_after, i, v_strategy);
      END IF;
      IF v_strategy = 3 THEN
        v_equal := v_equal || v_comparison || ' AND ';
      ELSE
        o_ranges := CASE WHEN p_after THEN (v_equal || v_comparison) || o_ranges ELSE o_ranges || (v_equal || v_comparison) END;
      END IF;
    END LOOP;
  END LOOP;
  o_ranges := coalesce(o_ranges, '{true}');
END
$$;
