-- Returns how many rows of a watched table a backfill has left. It stops counting at p_limit, and then returns that. Null: it can't
-- read the table without running another role's code, so backfill_rows refuses it, or read_table would have to write.
CREATE OR REPLACE FUNCTION "millrace"."count_backfill"(p_table regclass, p_limit integer) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
DECLARE
  v_published bigint;
BEGIN
  SELECT coalesce(max(b.rows), 0) INTO v_published FROM "millrace"."watched_tables"() w
    JOIN "millrace"."backfills" b ON b.trigger_id = w.o_trigger::bigint AND b.name = w.o_name WHERE w.o_table = p_table;
  RETURN (SELECT r.texts[1]::bigint FROM "millrace"."read_table"(p_table, 'true AS is_row',
    format('SELECT ARRAY[count(*)::text] FROM (SELECT FROM %%1$s t OFFSET %s LIMIT %s) t', v_published, p_limit)) AS r (texts));
EXCEPTION WHEN invalid_parameter_value OR read_only_sql_transaction THEN
  RETURN NULL;
END
$$;
