-- The expression that turns a column of a watched table into JSON text; null if the table has no such column. Values of
-- `bigint` and `numeric` become strings, because most readers would round them.
--
-- A virtual column is null in a trigger, so it is computed. The settings keep the text of its expression the same.
--
-- @param p_row the expression for the row, such as `NEW`
CREATE OR REPLACE FUNCTION "millrace"."column_json"(p_table regclass, p_row text, p_column text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET TimeZone = 'UTC' SET DateStyle = 'ISO'
SET IntervalStyle = 'postgres' SET extra_float_digits = 1 SET bytea_output = 'hex' AS $$
BEGIN
  RETURN (
    SELECT format('coalesce(to_json(%s%s)::text COLLATE "default", ''null'')',
        CASE WHEN a.attgenerated = 'v' THEN (
          SELECT format('(SELECT (%s)::%s FROM (SELECT %s.*) r)', pg_get_expr(d.adbin, d.adrelid), format_type(a.atttypid, a.atttypmod), p_row)
            FROM pg_attrdef d WHERE d.adrelid = a.attrelid AND d.adnum = a.attnum)
          ELSE format('%s."%s"', p_row, replace(p_column, '"', '""')) END,
        CASE WHEN ARRAY[t.oid, t.typbasetype]::regtype[] && '{int8,numeric}' THEN '::text'
          WHEN ARRAY[t.oid, t.typbasetype]::regtype[] && '{_int8,_numeric}' THEN '::text[]' END)
      FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
      WHERE a.attrelid = p_table AND a.attname = p_column COLLATE "C" AND a.attnum > 0 AND NOT a.attisdropped);
END
$$;
