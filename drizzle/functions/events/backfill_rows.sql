-- Publishes the next p_limit rows of a watched table, and saves how far it got. o_rows counts those of earlier calls too.
--
-- Rows are locked, or an outdated one could be published after its update. The end of the batch is found first, because
-- a row whose key changes under the lock would otherwise move it. Only a batch of one waits for its lock, so a writer
-- never gets into a deadlock with it: others raise 55P03. Row-level security raises an error instead of hiding rows.
--
-- It runs with the caller's rights, so it only handles the texts that read_table returns.
CREATE OR REPLACE FUNCTION "millrace"."backfill_rows"(p_table regclass, p_limit integer, OUT o_rows bigint, OUT o_done boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET TimeZone = 'UTC' SET DateStyle = 'ISO'
SET IntervalStyle = 'postgres' SET extra_float_digits = 1 SET bytea_output = 'hex'
PLANNER (no_jit) SET enable_seqscan = off AS $$
DECLARE
  v_watch record;
  v_key_columns text[];
  v_key text;
  v_key_texts text;
  v_columns text;
  v_after text[];
  v_later record;
  v_earlier record;
  v_through text[];
  v_rows record;
BEGIN
  SELECT * INTO v_watch FROM "millrace"."watched_tables"() w WHERE w.o_table = p_table;
  PERFORM "millrace"."assert_argument"(FOUND, format('%s is not watched: call watch_table first', p_table)),
    "millrace"."assert_argument"(v_watch.o_outdated = '{}', format('columns of %s have changed: call watch_table again', p_table));
  -- otherwise the table's owner could choose the stream, with a trigger of its own
  PERFORM "millrace"."assert_argument"("millrace"."may_publish_changes"(p.proowner)
        OR has_function_privilege(p.proowner, '"millrace"."append"'::regproc, 'EXECUTE'),
      format('the trigger of %s runs as %s, which may not publish: call watch_table again', p_table, p.proowner::regrole))
    FROM pg_proc p WHERE p.oid = v_watch.o_function;
  -- before the backfill's row, as in unwatch_table
  EXECUTE format('LOCK TABLE ONLY %s IN ROW EXCLUSIVE MODE', p_table);
  INSERT INTO "millrace"."backfills" AS b (trigger_id, name) VALUES (v_watch.o_trigger::bigint, v_watch.o_name)
    ON CONFLICT (trigger_id, name) DO UPDATE SET rows = b.rows RETURNING b.after, b.rows INTO v_after, o_rows;
  v_key_columns := v_watch.o_columns[v_watch.o_listed + 1 : v_watch.o_listed + v_watch.o_keyed];
  SELECT string_agg('t.k' || u.place, ', ' ORDER BY u.place), string_agg(format('concat(t.k%s) COLLATE "default"', u.place), ', ' ORDER BY u.place),
      string_agg(format('t.%I AS k%s', u.name, u.place), ', ' ORDER BY u.place)
    INTO v_key, v_key_texts, v_columns
    FROM unnest(v_key_columns) WITH ORDINALITY AS u (name, place);

  -- read_table formats the queries again, so a % in a key is doubled
  v_later := "millrace"."key_ranges"(p_table, v_key_columns, v_after, true);
  v_through := (SELECT * FROM "millrace"."read_table"(p_table, v_columns || v_later.o_columns, (
    SELECT format('SELECT ARRAY[%s] FROM (%s) t ORDER BY %s OFFSET %s LIMIT 1', v_key_texts,
        string_agg(format('(SELECT * FROM %%1$s t WHERE %s ORDER BY %s LIMIT %s)', replace(l.range, '%', '%%'), v_key, p_limit), ' UNION ALL '),
        v_key, p_limit - 1)
      FROM unnest(v_later.o_ranges) AS l (range))));
  o_done := v_through IS NULL;
  v_earlier := "millrace"."key_ranges"(p_table, v_key_columns, v_through, false);
  v_columns := v_columns || v_later.o_columns || v_earlier.o_columns;
  SELECT count(*)::integer AS count, array_agg(e.o_key) AS keys, array_agg(e.o_data) AS data, array_agg(e.o_tenant) AS tenants
    INTO v_rows
    FROM "millrace"."read_table"(p_table,
      (SELECT format('%s, ARRAY[%s] AS texts', v_columns, string_agg("millrace"."column_json"(p_table, 't', u.name), ', ' ORDER BY u.place))
        FROM unnest(v_watch.o_columns) WITH ORDINALITY AS u (name, place)),
      (SELECT string_agg(format('SELECT * FROM (SELECT t.texts FROM %%1$s t WHERE %s ORDER BY %s FOR SHARE %s) t',
            replace(l.range || ' AND ' || e.range, '%', '%%'), v_key, CASE WHEN p_limit > 1 THEN 'NOWAIT' END),
          ' UNION ALL ' ORDER BY l.place, e.place)
        FROM unnest(v_later.o_ranges) WITH ORDINALITY AS l (range, place),
          unnest(v_earlier.o_ranges) WITH ORDINALITY AS e (range, place))) AS r (texts)
    CROSS JOIN LATERAL "millrace"."describe_change"(v_watch.o_columns, v_watch.o_listed, v_watch.o_keyed, NULL, r.texts) e;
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
