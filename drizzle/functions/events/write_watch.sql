-- Writes the trigger function of a watched table, or brings it up to date. It runs as its owner, so that
-- writers need no grant: see hand_over_watch. The arguments are as watch_source takes them.
--
-- @param p_function its name, with the schema and quoted for SQL
CREATE OR REPLACE FUNCTION "millrace"."write_watch"(
  p_function text,
  p_table regclass,
  p_stream text,
  p_name text,
  p_columns text[],
  p_listed integer,
  p_keyed integer
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_trigger CONSTANT text := btrim('"millrace"', '"') || '_watch_order';
BEGIN
  -- The settings are those of backfill_rows: values look the same whoever writes them. They take time, and most types need none.
  EXECUTE format('CREATE OR REPLACE FUNCTION %s() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
      SET search_path = pg_catalog, pg_temp %s AS %L', p_function,
    (SELECT $sql$SET TimeZone = 'UTC' SET DateStyle = 'ISO' SET IntervalStyle = 'postgres' SET extra_float_digits = 1
        SET bytea_output = 'hex'$sql$
      FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
      WHERE a.attrelid = p_table AND a.attname = ANY (p_columns COLLATE "C") AND (a.attgenerated = 'v' OR t.typtype <> 'e'
        AND t.oid <> ALL ('{bool,int2,int4,int8,numeric,text,varchar,bpchar,uuid,jsonb,date,timestamp}'::regtype[]))
      LIMIT 1),
    "millrace"."watch_source"(p_table, p_stream, p_name, p_columns, p_listed, p_keyed));
  EXECUTE format('REVOKE ALL ON FUNCTION %s() FROM PUBLIC', p_function);
  -- a new partition gets a copy of the trigger, which takes this privilege
  EXECUTE (SELECT format('GRANT EXECUTE ON FUNCTION %s() TO %s', p_function, c.relowner::regrole)
    FROM pg_class c WHERE c.oid = p_table);
  -- This trigger never fires. Its condition is evaluated as soon as a row changes, and tells the function and publish_queued.
  IF NOT EXISTS (SELECT FROM pg_trigger t WHERE t.tgrelid = p_table AND t.tgname = v_trigger) THEN
    EXECUTE format($sql$CREATE TRIGGER %I AFTER UPDATE OR DELETE ON %s FOR EACH ROW WHEN (set_config(
        CASE current_setting('millrace.watch', true) WHEN 'off' THEN %L ELSE %L END, 'yes', true) IS NULL)
      EXECUTE FUNCTION %s()$sql$, v_trigger, p_table, btrim('"millrace"', '"') || '.skipped',
      "millrace"."changed_setting"(p_stream, p_name), p_function);
  END IF;
END
$$;
