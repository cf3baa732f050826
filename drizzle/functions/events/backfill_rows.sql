-- Publishes the next p_limit rows of a watched table, and saves how far it got. o_rows counts those of earlier calls too.
--
-- Rows are locked, or an outdated one could be published after its update. The end of the batch is found first, because
-- a row whose key changes under the lock would otherwise move it. Only a batch of one waits for its lock, so a writer
-- never gets into a deadlock with it: others raise 55P03. Row-level security raises an error instead of hiding rows.
--
-- It runs with the caller's rights, so it casts no value, and refuses a table that would make it run another role's code.
CREATE OR REPLACE FUNCTION "millrace"."backfill_rows"(p_table regclass, p_limit integer, OUT o_rows bigint, OUT o_done boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET TimeZone = 'UTC' SET DateStyle = 'ISO'
SET IntervalStyle = 'postgres' SET extra_float_digits = 1 SET bytea_output = 'hex' SET row_security = off
PLANNER (no_jit) SET enable_seqscan = off AS $$
DECLARE
  v_watch record;
  v_from text;
  v_code text;
  v_key_columns text[];
  v_key text;
  v_key_texts text;
  v_values text;
  v_after text[];
  v_through text[];
  v_range text;
  v_rows record;
BEGIN
  SELECT * INTO v_watch FROM "millrace"."watched_tables"() w WHERE w.o_table = p_table;
  PERFORM "millrace"."assert_argument"(FOUND, format('%s is not watched: call watch_table first', p_table)),
    "millrace"."assert_argument"(v_watch.o_outdated = '{}', format('columns of %s have changed: call watch_table again', p_table));
  -- The rows of tables that inherit from it aren't watched. The lock keeps indexes and checks as they are.
  SELECT CASE c.relkind WHEN 'r' THEN 'ONLY ' ELSE '' END || p_table::text INTO v_from FROM pg_class c WHERE c.oid = p_table;
  EXECUTE format('LOCK TABLE %s IN ROW EXCLUSIVE MODE', v_from);
  v_code := "millrace"."foreign_code"(p_table);
  PERFORM "millrace"."assert_argument"(v_code IS NULL,
    format('reading %s could run %s, with the rights of %s: run the backfill as that role', p_table, v_code, current_user));
  INSERT INTO "millrace"."backfills" AS b (trigger_id, name) VALUES (v_watch.o_trigger::bigint, v_watch.o_name)
    ON CONFLICT (trigger_id, name) DO UPDATE SET rows = b.rows RETURNING b.after, b.rows INTO v_after, o_rows;
  v_key_columns := v_watch.o_columns[v_watch.o_listed + 1 : v_watch.o_listed + v_watch.o_keyed];
  SELECT string_agg(format('t.%I', u.name), ', ' ORDER BY u.place), string_agg(format('concat(t.%I) COLLATE "default"', u.name), ', ' ORDER BY u.place)
    INTO v_key, v_key_texts
    FROM unnest(v_key_columns) WITH ORDINALITY AS u (name, place);
  SELECT string_agg("millrace"."column_json"(p_table, 't', u.name), ', ' ORDER BY u.place) INTO v_values
    FROM unnest(v_watch.o_columns) WITH ORDINALITY AS u (name, place);

  -- A key of an extension's type, such as citext, has to be compared as its index sorts it. The search
  -- path is restored when the function returns.
  PERFORM set_config('search_path', concat_ws(', ', 'pg_catalog', string_agg(c.opcnamespace::regnamespace::text, ', '), 'pg_temp'), true)
    FROM pg_index i JOIN pg_opclass c ON c.oid = ANY (i.indclass) WHERE i.indrelid = p_table AND i.indisprimary;
  v_range := coalesce("millrace"."key_comparison"(p_table, v_key_columns, '>', v_after), 'true');
  EXECUTE format('SELECT ARRAY[%s] FROM (SELECT %2$s FROM %3$s t WHERE %4$s ORDER BY %2$s OFFSET %5$s LIMIT 1) t',
    v_key_texts, v_key, v_from, v_range, p_limit - 1) INTO v_through;
  o_done := v_through IS NULL;
  v_range := v_range || coalesce(' AND ' || "millrace"."key_comparison"(p_table, v_key_columns, '<=', v_through), '');
  EXECUTE format('SELECT count(*)::integer AS count, array_agg((c.e).o_key) AS keys, array_agg((c.e).o_data) AS data,
        array_agg((c.e).o_tenant) AS tenants
      FROM (SELECT "millrace"."describe_change"($1, $2, $3, NULL, ARRAY[%s]) AS e FROM %s t WHERE %s ORDER BY %s FOR SHARE %s) c',
      v_values, v_from, v_range, v_key,
      CASE WHEN p_limit > 1 THEN 'NOWAIT' END)
    INTO v_rows USING v_watch.o_columns, v_watch.o_listed, v_watch.o_keyed;
  IF v_rows.count > 0 THEN
    PERFORM "millrace"."wake_stream"(a.o_stream_id)
      FROM "millrace"."append"(v_watch.o_stream, array_fill(v_watch.o_name || '.backfilled', ARRAY[v_rows.count]),
        v_rows.keys, v_rows.data, NULL, NULL, 'table', v_rows.tenants) a;
  END IF;

  o_rows := o_rows + v_rows.count;
  IF o_done THEN
    DELETE FROM "millrace"."backfills" b WHERE b.trigger_id = v_watch.o_trigger::bigint;
  ELSE
    UPDATE "millrace"."backfills" b SET after = v_through, rows = o_rows WHERE b.trigger_id = v_watch.o_trigger::bigint;
  END IF;
END
$$;
