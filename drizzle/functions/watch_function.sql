-- Writes the trigger function of a watched table beside the table, and returns its name. A function for all tables would
-- have to read whole rows, or plan a query for each, and would run users' casts as Millrace's owner. This one only reads
-- its columns, as the role that watches. All that a later version may change is in the functions that it calls.
CREATE OR REPLACE FUNCTION "millrace"."watch_function"(
  p_table regclass,
  p_stream text,
  p_name text,
  p_columns text[],
  p_listed integer,
  p_keyed integer
) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_function text;
  v_number integer := 0;
  v_old text;
  v_new text;
BEGIN
  -- a table that was renamed keeps its function
  LOOP
    SELECT format('%s.%I', c.relnamespace::regnamespace,
        concat(btrim('"millrace"', '"'), '_watch', nullif(v_number, 0), '_', p_name)::name)
      INTO v_function FROM pg_class c WHERE c.oid = p_table;
    EXIT WHEN NOT EXISTS (SELECT FROM pg_trigger t WHERE t.tgfoid = to_regprocedure(v_function || '()'));
    v_number := v_number + 1;
  END LOOP;
  SELECT string_agg("millrace"."column_json"(p_table, 'OLD', u.name), ', ' ORDER BY u.place),
      string_agg("millrace"."column_json"(p_table, 'NEW', u.name), ', ' ORDER BY u.place)
    INTO v_old, v_new FROM unnest(p_columns) WITH ORDINALITY AS u (name, place);
  -- The settings are those of backfill_rows: values look the same whoever writes them.
  EXECUTE format($sql$CREATE OR REPLACE FUNCTION %s() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
      SET search_path = pg_catalog, pg_temp SET TimeZone = 'UTC' SET DateStyle = 'ISO' SET IntervalStyle = 'postgres'
      SET extra_float_digits = 1 SET bytea_output = 'hex' AS %L$sql$,
    v_function, format($sql$
      DECLARE
        v_old text[];
        v_new text[];
        v_changed boolean;
      BEGIN
        IF TG_OP = 'TRUNCATE' THEN
          PERFORM "millrace"."defer_truncation"(%1$L, %2$L, CASE WHEN TG_NARGS > 0 THEN TG_RELID END);
          RETURN NULL;
        END IF;
        BEGIN
          IF TG_OP <> 'INSERT' THEN v_old := ARRAY[%6$s]; END IF;
          IF TG_OP <> 'DELETE' THEN v_new := ARRAY[%7$s]; END IF;
        EXCEPTION WHEN OTHERS THEN
          IF TG_OP <> 'INSERT' THEN v_old := "millrace"."read_columns"(TG_RELID, OLD, %3$L); END IF;
          IF TG_OP <> 'DELETE' THEN v_new := "millrace"."read_columns"(TG_RELID, NEW, %3$L); END IF;
        END;
        v_changed := "millrace"."publish_change"(%1$L, %2$L, %3$L, %4$s, %5$s, v_old, v_new);
        RETURN NULL;
      END$sql$, p_stream, p_name, p_columns, p_listed, p_keyed, v_old, v_new));
  EXECUTE format('REVOKE ALL ON FUNCTION %s() FROM PUBLIC', v_function);
  -- a new partition gets a copy of the trigger, which takes this privilege
  EXECUTE (SELECT format('GRANT EXECUTE ON FUNCTION %s() TO %s', v_function, c.relowner::regrole)
    FROM pg_class c WHERE c.oid = p_table);
  RETURN v_function;
END
$$;
