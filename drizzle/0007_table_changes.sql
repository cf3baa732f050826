-- Compatible with processes that know 0000_baseline.
CREATE TABLE "millrace"."backfills" (
	"trigger_id" bigint NOT NULL,
	"name" text NOT NULL,
	"after" text[],
	"rows" bigint DEFAULT 0 NOT NULL,
	CONSTRAINT "backfills_trigger_id_name_pk" PRIMARY KEY("trigger_id","name")
);
--> statement-breakpoint
CREATE TABLE "millrace"."truncations" (
	"id" uuid PRIMARY KEY NOT NULL,
	"stream" text NOT NULL,
	"name" text NOT NULL,
	"partition" text
);
--> statement-breakpoint
-- From drizzle/functions/assert_argument.sql
-- Refuses an argument of a public function if p_holds is false. Null passes, which suits optional arguments.
CREATE OR REPLACE FUNCTION "millrace"."assert_argument"(p_holds boolean, p_problem text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF NOT p_holds THEN
    RAISE EXCEPTION '%', p_problem USING ERRCODE = '22023';
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/is_label.sql
-- The rule of `assertLabel` in src/schema/labels.ts. Null for null.
CREATE OR REPLACE FUNCTION "millrace"."is_label"(p_text text, p_max_length integer) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN length(p_text) BETWEEN 1 AND p_max_length AND p_text COLLATE "C" !~ E'[\\x01-\\x1f\\x7f]';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/assert_labels.sql
-- Checks the labels that events and messages have in common. Each may be null.
CREATE OR REPLACE FUNCTION "millrace"."assert_labels"(p_type text, p_key text, p_tenant text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM
    "millrace"."assert_argument"("millrace"."is_label"(p_type, 256),
      'type must be 1 to 256 characters, without control characters'),
    "millrace"."assert_argument"("millrace"."is_label"(p_key, 512),
      'key must be 1 to 512 characters, without control characters'),
    "millrace"."assert_argument"("millrace"."is_label"(p_tenant, 128) AND p_tenant NOT IN ('.', '..'),
      'tenant must be 1 to 128 characters, without control characters, and not "." or ".."');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/assert_name.sql
-- The rule of `assertSharedName` in src/schema/names.ts.
CREATE OR REPLACE FUNCTION "millrace"."assert_name"(p_kind text, p_name text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM
    "millrace"."assert_argument"(
      p_name IS NOT NULL AND length(p_name) <= 128 AND p_name COLLATE "C" ~ '^[A-Za-z0-9][A-Za-z0-9._:-]*$',
      p_kind || ' must be 1 to 128 letters, digits, ".", "_", ":" and "-", and begin with a letter or digit'),
    "millrace"."assert_argument"(NOT starts_with(p_name COLLATE "C", 'millrace.'),
      p_kind || ' must not begin with "millrace.", which is reserved');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/column_json.sql
-- The expression that turns a column of a watched table into JSON text; null if the table has no such column. Values of
-- `bigint` and `numeric` become strings, because most readers would round them.
--
-- @param p_row the expression for the row, such as `NEW`
CREATE OR REPLACE FUNCTION "millrace"."column_json"(p_table regclass, p_row text, p_column text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (
    SELECT format('coalesce(to_json(%s."%s"%s)::text COLLATE "default", ''null'')', p_row, replace(p_column, '"', '""'), CASE
        WHEN ARRAY[t.oid, t.typbasetype]::regtype[] && '{int8,numeric}' THEN '::text'
        WHEN ARRAY[t.oid, t.typbasetype]::regtype[] && '{_int8,_numeric}' THEN '::text[]' END)
      FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
      WHERE a.attrelid = p_table AND a.attname = p_column COLLATE "C" AND a.attnum > 0 AND NOT a.attisdropped);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/watched_tables.sql
-- The watched tables. Their settings are the argument of their trigger, so they follow a table that is renamed, dumped
-- or dropped. o_columns, o_listed and o_keyed are as describe_change takes them.
--
-- o_outdated: the columns that are gone, or have a type that the trigger would publish in another way.
CREATE OR REPLACE FUNCTION "millrace"."watched_tables"() RETURNS TABLE (
  o_table regclass,
  o_trigger oid,
  o_function regproc,
  o_stream text,
  o_name text,
  o_columns text[],
  o_listed integer,
  o_keyed integer,
  o_outdated text[]
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN QUERY
    SELECT t.tgrelid::regclass, t.oid, t.tgfoid::regproc, w.stream, w.name, w.columns, w.listed, w.keyed,
        ARRAY(SELECT DISTINCT u.name FROM unnest(w.columns) AS u (name)
          WHERE coalesce(strpos(p.prosrc, "millrace"."column_json"(t.tgrelid, 'NEW', u.name)), 0) = 0)
      FROM (
        SELECT * FROM pg_trigger t
          WHERE t.tgname = btrim('"millrace"', '"') || '_watch' AND t.tgparentid = 0 AND t.tgnargs = 1 OFFSET 0) t
      JOIN pg_proc p ON p.oid = t.tgfoid
      CROSS JOIN json_to_record(convert_from(substr(t.tgargs, 1, length(t.tgargs) - 1), getdatabaseencoding())::json)
        AS w (stream text, name text, columns text[], listed integer, keyed integer);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/describe_change.sql
-- Makes the event for a row of a watched table. p_old or p_new is null if the row was inserted or deleted.
--
-- The arrays are parallel: first the p_listed columns that are published, then the p_keyed columns of the primary key,
-- then the tenant's column if there is one. Values are JSON texts; null: it could not be read.
CREATE OR REPLACE FUNCTION "millrace"."describe_change"(
  p_columns text[],
  p_listed integer,
  p_keyed integer,
  p_old text[],
  p_new text[],
  OUT o_key text,
  OUT o_tenant text,
  OUT o_data text
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_row text[] := coalesce(p_new, p_old);
  v_old text;
  v_new text;
  v_missing text[];
  -- places in p_new, and negated ones in p_old
  v_left_out integer[];
BEGIN
  -- Values stay as far as they fit into the 1 MiB that receivers expect: new ones before old ones, the smallest first.
  IF array_position(v_row, NULL) > 0 OR array_position(p_old, NULL) > 0
      OR greatest(pg_column_size(p_old), pg_column_size(p_new)) > 400000 THEN
    SELECT array_agg(DISTINCT p_columns[abs(c.place)]), array_agg(c.place) INTO v_missing, v_left_out
      FROM (
        SELECT v.place, v.bytes, sum(v.bytes) OVER (ORDER BY v.bytes > 1000000, v.place < 0, v.bytes, v.place) AS total
          FROM (
            SELECT i, octet_length(p_new[i]) + octet_length(p_columns[i]) FROM generate_subscripts(p_new, 1) i
            UNION ALL
            SELECT -i, octet_length(p_old[i]) + octet_length(p_columns[i]) FROM generate_subscripts(p_old, 1) i
              WHERE (p_old[i] = p_new[i]) IS NOT TRUE
          ) v (place, bytes)
      ) c
      WHERE c.bytes IS NULL OR c.total > 1000000;
  END IF;
  FOR i IN 1..p_listed LOOP
    IF p_new[i] IS NOT NULL AND (i = ANY (v_left_out)) IS NOT TRUE THEN
      v_new := concat_ws(',', v_new, to_json(p_columns[i])::text || ':' || p_new[i]);
    END IF;
    IF p_old[i] <> coalesce(p_new[i], '') AND (-i = ANY (v_left_out)) IS NOT TRUE THEN
      v_old := concat_ws(',', v_old, to_json(p_columns[i])::text || ':' || p_old[i]);
    END IF;
  END LOOP;

  IF p_keyed = 1 THEN
    o_key := v_row[p_listed + 1]::json #>> '{}';
  ELSIF array_position(v_row[p_listed + 1 : p_listed + p_keyed], NULL) IS NULL THEN
    o_key := '[' || array_to_string(v_row[p_listed + 1 : p_listed + p_keyed], ',') || ']';
  END IF;
  IF NOT "millrace"."is_label"(o_key, 512) THEN
    o_key := 'sha256:' || encode(sha256(convert_to(o_key, 'UTF8')), 'hex');
  END IF;
  o_tenant := v_row[p_listed + p_keyed + 1]::json #>> '{}';
  IF NOT "millrace"."is_label"(o_tenant, 128) OR o_tenant IN ('.', '..') THEN
    o_tenant := NULL;
    v_missing := array_remove(v_missing, p_columns[p_listed + p_keyed + 1]) || p_columns[p_listed + p_keyed + 1];
  END IF;
  -- `missing` comes first, where `doctor` looks for it
  o_data := '{' || concat_ws(',', '"missing":' || to_json(v_missing)::text,
    CASE WHEN p_new IS NOT NULL THEN concat('"new":{', v_new, '}') END,
    CASE WHEN p_old IS NOT NULL THEN concat('"old":{', v_old, '}') END) || '}';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/backfill_rows.sql
-- Publishes the next p_limit rows of a watched table, and saves how far it got. o_rows counts those of earlier calls too.
--
-- Rows are locked, or an outdated one could be published after its update. The end of the batch is found first, because
-- a row whose key changes under the lock would otherwise move it. Only a batch of one waits for its lock, so a writer
-- never gets into a deadlock with it: others raise 55P03. Row-level security raises an error instead of hiding rows.
CREATE OR REPLACE FUNCTION "millrace"."backfill_rows"(p_table regclass, p_limit integer, OUT o_rows bigint, OUT o_done boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET TimeZone = 'UTC' SET DateStyle = 'ISO'
SET IntervalStyle = 'postgres' SET extra_float_digits = 1 SET bytea_output = 'hex' SET row_security = off
SET enable_seqscan = off SET jit = off AS $$
DECLARE
  v_watch record;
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
  INSERT INTO "millrace"."backfills" AS b (trigger_id, name) VALUES (v_watch.o_trigger::bigint, v_watch.o_name)
    ON CONFLICT (trigger_id, name) DO UPDATE SET rows = b.rows RETURNING b.after, b.rows INTO v_after, o_rows;
  SELECT string_agg(format('t.%I', u.name), ', ' ORDER BY u.place), string_agg(format('t.%I::text', u.name), ', ' ORDER BY u.place)
    INTO v_key, v_key_texts
    FROM unnest(v_watch.o_columns[v_watch.o_listed + 1 : v_watch.o_listed + v_watch.o_keyed]) WITH ORDINALITY AS u (name, place);
  SELECT string_agg("millrace"."column_json"(p_table, 't', u.name), ', ' ORDER BY u.place) INTO v_values
    FROM unnest(v_watch.o_columns) WITH ORDINALITY AS u (name, place);

  -- A key of an extension's type, such as citext, has to be compared as its index sorts it. The search
  -- path is restored when the function returns.
  PERFORM set_config('search_path', concat_ws(', ', 'pg_catalog', string_agg(c.opcnamespace::regnamespace::text, ', '), 'pg_temp'), true)
    FROM pg_index i JOIN pg_opclass c ON c.oid = ANY (i.indclass) WHERE i.indrelid = p_table AND i.indisprimary;
  v_range := coalesce((SELECT '(' || v_key || ') > (' || string_agg(quote_literal(u), ', ') || ')' FROM unnest(v_after) u), 'true');
  EXECUTE format('SELECT ARRAY[%s] FROM (SELECT %2$s FROM %3$s t WHERE %4$s ORDER BY %2$s OFFSET %5$s LIMIT 1) t',
    v_key_texts, v_key, p_table, v_range, p_limit - 1) INTO v_through;
  o_done := v_through IS NULL;
  v_range := concat(v_range, (SELECT ' AND (' || v_key || ') <= (' || string_agg(quote_literal(u), ', ') || ')' FROM unnest(v_through) u));
  EXECUTE format('SELECT count(*)::integer AS count, array_agg((c.e).o_key) AS keys, array_agg((c.e).o_data) AS data,
        array_agg((c.e).o_tenant) AS tenants
      FROM (SELECT "millrace"."describe_change"($1, $2, $3, NULL, ARRAY[%s]) AS e FROM %s t WHERE %s ORDER BY %s FOR SHARE %s) c',
      v_values, p_table, v_range, v_key,
      CASE WHEN p_limit > 1 THEN 'NOWAIT' END)
    INTO v_rows USING v_watch.o_columns, v_watch.o_listed, v_watch.o_keyed;
  IF v_rows.count > 0 THEN
    PERFORM "millrace"."wake_stream"(a.o_stream_id)
      FROM "millrace"."append"(v_watch.o_stream, array_fill(v_watch.o_name || '.backfilled', ARRAY[v_rows.count]),
        v_rows.keys, v_rows.data, NULL, NULL, NULL, v_rows.tenants) a;
  END IF;

  o_rows := o_rows + v_rows.count;
  IF o_done THEN
    DELETE FROM "millrace"."backfills" b WHERE b.trigger_id = v_watch.o_trigger::bigint;
  ELSE
    UPDATE "millrace"."backfills" b SET after = v_through, rows = o_rows WHERE b.trigger_id = v_watch.o_trigger::bigint;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/defer_truncation.sql
-- Publishes a TRUNCATE at the commit, in order with the rows' events. Its own trigger can't be deferred, and would hold
-- readers back for the rest of the transaction. So it writes a row whose trigger can: see publish_truncation.
--
-- @param p_partition null: the whole table
CREATE OR REPLACE FUNCTION "millrace"."defer_truncation"(p_stream text, p_name text, p_partition regclass) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_id uuid := gen_random_uuid();
BEGIN
  -- a partition keeps its trigger when it is detached
  IF (SELECT NOT c.relispartition FROM pg_class c WHERE c.oid = p_partition) THEN
    RETURN;
  END IF;
  INSERT INTO "millrace"."truncations" (id, stream, name, partition) VALUES (v_id, p_stream, p_name, p_partition::text);
  DELETE FROM "millrace"."truncations" t WHERE t.id = v_id;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/primary_key_of.sql
-- The columns of a table's primary key; null if it has none. A deferrable one doesn't count: two rows can share a key
-- until it is checked, and their events could not be told apart.
CREATE OR REPLACE FUNCTION "millrace"."primary_key_of"(p_table regclass) RETURNS text[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (
    SELECT array_agg(a.attname::text ORDER BY array_position(c.conkey, a.attnum))
      FROM pg_constraint c JOIN pg_attribute a ON a.attrelid = c.conrelid AND a.attnum = ANY (c.conkey)
      WHERE c.conrelid = p_table AND c.contype = 'p' AND NOT c.condeferrable);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/publish_change.sql
-- Publishes the change of a row, and returns whether there was one. See describe_change for the arguments.
--
-- The functions that watch_table has written into users' schemas call this, read_columns and defer_truncation, so these
-- three can never be dropped.
CREATE OR REPLACE FUNCTION "millrace"."publish_change"(
  p_stream text,
  p_name text,
  p_columns text[],
  p_listed integer,
  p_keyed integer,
  p_old text[],
  p_new text[]
) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_event record;
BEGIN
  -- a column that can't be read may have changed
  IF p_old = p_new AND array_position(p_new, NULL) IS NULL THEN
    RETURN false;
  END IF;
  -- With another key or tenant it is another row, and its new tenant must not see the old values.
  IF p_old[p_listed + 1:] <> p_new[p_listed + 1:] THEN
    PERFORM "millrace"."publish_change"(p_stream, p_name, p_columns, p_listed, p_keyed, p_old, NULL);
    p_old := NULL;
  END IF;
  v_event := "millrace"."describe_change"(p_columns, p_listed, p_keyed, p_old, p_new);
  -- an expression, because PERFORM would start the executor
  RETURN "millrace"."wake_stream"(("millrace"."append"(p_stream,
    ARRAY[p_name || CASE WHEN p_old IS NULL THEN '.inserted' WHEN p_new IS NULL THEN '.deleted' ELSE '.updated' END],
    ARRAY[v_event.o_key], ARRAY[v_event.o_data], NULL, NULL, NULL, ARRAY[v_event.o_tenant])).o_stream_id) IS NOT NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/storable_json.sql
-- Checks data as src/json/storable-json.ts does, and returns the text to store. The insert checks its syntax.
CREATE OR REPLACE FUNCTION "millrace"."storable_json"(p_data anycompatible) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_text text COLLATE "C";
  v_brackets text COLLATE "C";
BEGIN
  -- A cast from any other type could be the caller's own code, and would run with the owner's privileges.
  PERFORM
    "millrace"."assert_argument"(pg_typeof(p_data) = ANY ('{text,varchar,json,jsonb}'::regtype[]),
      'data must be text, json or jsonb: convert other values with to_jsonb()'),
    "millrace"."assert_argument"(p_data IS NOT NULL, 'data must not be NULL: for no data, pass ''null'' or ''{}''');
  v_text := btrim(p_data::text, E' \t\r\n');
  IF octet_length(v_text) > 4194304 THEN
    RAISE EXCEPTION 'data is larger than 4 MiB' USING ERRCODE = '22023';
  END IF;
  IF octet_length(v_text) - octet_length(replace(replace(v_text, '[', ''), '{', '')) > 512 THEN
    SELECT translate(regexp_replace(string_agg(p.part, '' ORDER BY p.place), '[^][{}]+', '', 'g'), '{}', '[]')
      INTO v_brackets
      FROM string_to_table(replace(replace(v_text::json::text, E'\\\\', ''), E'\\"', ''), '"')
        WITH ORDINALITY AS p (part, place)
      WHERE p.place % 2 = 1;
    -- each round removes the innermost level
    FOR v_level IN 1..512 LOOP
      v_brackets := replace(v_brackets, '[]', '');
      EXIT WHEN v_brackets = '';
    END LOOP;
    PERFORM "millrace"."assert_argument"(v_brackets = '', 'data is nested deeper than 512 levels');
  END IF;
  RETURN v_text;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/storable_headers.sql
-- Checks headers as `assertHeaders` in src/schema/labels.ts does, and returns them as JSON without white space; null if
-- there are none.
CREATE OR REPLACE FUNCTION "millrace"."storable_headers"(p_headers jsonb) RETURNS text
LANGUAGE plpgsql VOLATILE STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_all record;
BEGIN
  PERFORM "millrace"."assert_argument"(jsonb_typeof(p_headers) = 'object', 'headers must be an object of strings');
  SELECT bool_and(jsonb_typeof(h.value) = 'string') AS strings, bool_and("millrace"."is_label"(h.key, 256)) AS named,
      count(*) <= 64 AND sum(octet_length(h.key) + octet_length(h.value #>> '{}')) <= 8192 AS fits,
      '{' || string_agg(to_json(h.key)::text || ':' || h.value::text, ',') || '}' AS compact
    INTO v_all FROM jsonb_each(p_headers) h;
  PERFORM
    "millrace"."assert_argument"(v_all.strings, 'headers must be an object of strings'),
    "millrace"."assert_argument"(v_all.named, 'headers need names of 1 to 256 characters, without control characters'),
    "millrace"."assert_argument"(v_all.fits, 'headers can have at most 64 entries, and 8 KiB in total');
  RETURN v_all.compact;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/publish_event.sql
-- Public: see docs/reference/sql.md. Publishes an event in the caller's transaction, and returns its offset.
--
-- `anycompatible` takes text, json and jsonb without overloads, and reads a literal or an untyped parameter as text.
CREATE OR REPLACE FUNCTION "millrace"."publish_event"(
  stream text,
  type text,
  data anycompatible,
  key text DEFAULT NULL,
  tenant text DEFAULT NULL,
  headers jsonb DEFAULT NULL,
  idempotency_key text DEFAULT NULL
) RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_data text := "millrace"."storable_json"(data);
  v_headers text := "millrace"."storable_headers"(headers);
  v_hash text;
  v_appended record;
BEGIN
  PERFORM "millrace"."assert_name"('stream', stream), "millrace"."assert_labels"(coalesce(type, ''), key, tenant),
    "millrace"."assert_argument"(length(idempotency_key) BETWEEN 1 AND 256, 'idempotency_key must be 1 to 256 characters');
  IF idempotency_key IS NOT NULL THEN
    -- the same as `contentHash` in src/streams/append-events.ts, so that a repeat can come from the library or over HTTP
    v_hash := encode(sha256(convert_to(to_json(ARRAY[[to_json(type), to_json(key), to_json(v_data),
      "millrace"."storable_headers"(headers - 'traceparent')::json, to_json(tenant)]])::text, 'UTF8')), 'hex');
  END IF;
  v_appended := "millrace"."append"(stream COLLATE "default", ARRAY[type], ARRAY[key], ARRAY[v_data], ARRAY[v_headers],
    idempotency_key, v_hash, ARRAY[tenant]);
  PERFORM "millrace"."wake_stream"(v_appended.o_stream_id);
  RETURN v_appended.o_offsets[1];
END
$$;

REVOKE ALL ON FUNCTION "millrace"."publish_event" FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/publish_truncation.sql
-- Publishes what defer_truncation has noted. It runs at the commit, for a role that may have no grants.
CREATE OR REPLACE FUNCTION "millrace"."publish_truncation"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  -- the columns of another table could have casts, which would run with the owner's privileges
  IF TG_RELID = '"millrace"."truncations"'::regclass THEN
    PERFORM "millrace"."publish_event"(NEW.stream, NEW.name || '.truncated',
      json_strip_nulls(json_build_object('partition', NEW.partition)));
  END IF;
  RETURN NULL;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."publish_truncation"() FROM PUBLIC;

DO $do$ BEGIN
  CREATE CONSTRAINT TRIGGER "publish_truncation" AFTER INSERT ON "millrace"."truncations"
    DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION "millrace"."publish_truncation"();
EXCEPTION WHEN duplicate_object THEN NULL;
END $do$;
--> statement-breakpoint
-- From drizzle/functions/read_columns.sql
-- The slow way to the values of a watched row, for when the trigger's own expression fails: a column was renamed or
-- dropped, or is too large for a string. Returns JSON texts, with null for each column that can't be published.
CREATE OR REPLACE FUNCTION "millrace"."read_columns"(p_table regclass, p_row anyelement, p_columns text[]) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_column text;
  v_value text;
  v_values text[] := '{}';
BEGIN
  FOREACH v_column IN ARRAY p_columns LOOP
    BEGIN
      EXECUTE 'SELECT ' || coalesce("millrace"."column_json"(p_table, '($1)', v_column), 'NULL') INTO v_value USING p_row;
    EXCEPTION WHEN OTHERS THEN
      v_value := NULL;
    END;
    v_values := array_append(v_values, CASE WHEN octet_length(v_value) <= 1000000 THEN v_value END);
  END LOOP;
  RETURN v_values;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/send_message.sql
-- Public: see docs/reference/sql.md. Sends a message in the caller's transaction, and returns its id. Limits and
-- defaults are those of src/queues/validate-message.ts.
CREATE OR REPLACE FUNCTION "millrace"."send_message"(
  queue text,
  data anycompatible,
  type text DEFAULT NULL,
  key text DEFAULT NULL,
  tenant text DEFAULT NULL,
  headers jsonb DEFAULT NULL,
  priority bigint DEFAULT NULL,
  delay_ms bigint DEFAULT NULL,
  at timestamptz DEFAULT NULL,
  max_attempts bigint DEFAULT NULL,
  lease_ms bigint DEFAULT NULL,
  dedupe_key text DEFAULT NULL,
  dedupe_window_ms bigint DEFAULT NULL,
  dedupe_mode text DEFAULT NULL
) RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_data text := "millrace"."storable_json"(data);
  v_headers text := "millrace"."storable_headers"(
    coalesce(headers, '{}') || jsonb_strip_nulls(jsonb_build_object('millrace-tenant', tenant)));
  v_sent record;
BEGIN
  PERFORM "millrace"."assert_name"('queue', queue), "millrace"."assert_labels"(type, key, tenant);
  PERFORM "millrace"."assert_argument"(r.holds, r.problem)
    FROM (VALUES
      (priority BETWEEN -32768 AND 32767, 'priority must be from -32768 to 32767'),
      (delay_ms BETWEEN 0 AND 31622400000, 'delay_ms must be from 0 to 31622400000'),
      (at >= '0001-01-01Z' AND at < '10000-01-01Z', 'at must be in the years 1 to 9999'),
      (at IS NULL OR delay_ms IS NULL, 'at cannot be combined with delay_ms'),
      (max_attempts BETWEEN 1 AND 1000, 'max_attempts must be from 1 to 1000'),
      (lease_ms BETWEEN 1 AND 86400000, 'lease_ms must be from 1 to 86400000'),
      ("millrace"."is_label"(dedupe_key, 256), 'dedupe_key must be 1 to 256 characters, without control characters'),
      (dedupe_window_ms BETWEEN 1 AND 2592000000, 'dedupe_window_ms must be from 1 to 2592000000'),
      (dedupe_mode IN ('window', 'untilDone', 'replace'), 'dedupe_mode must be one of window, untilDone, replace'),
      (dedupe_key IS NOT NULL OR (dedupe_mode, dedupe_window_ms) IS NULL, 'dedupe_mode and dedupe_window_ms need a dedupe_key'),
      (dedupe_window_ms IS NULL OR dedupe_mode = 'window', 'dedupe_window_ms can only be used with the dedupe_mode window')
    ) r (holds, problem)
    WHERE NOT r.holds;
  v_sent := "millrace"."send_messages"(queue COLLATE "default", ARRAY[v_data], ARRAY[type],
    CASE WHEN key IS NOT NULL THEN ARRAY[key] END, ARRAY[v_headers], ARRAY[priority], ARRAY[delay_ms],
    ARRAY[to_json(at) #>> '{}'], ARRAY[coalesce(max_attempts, 25)], ARRAY[coalesce(lease_ms, 30000)], '{1000}', '{10800000}', '{2}',
    CASE WHEN dedupe_key IS NOT NULL THEN ARRAY[dedupe_key] END, ARRAY[coalesce(dedupe_window_ms, 86400000)], ARRAY[dedupe_mode]);
  PERFORM "millrace"."wake_queue"(v_sent.o_queue_id);
  RETURN v_sent.o_ids[1];
END
$$;

REVOKE ALL ON FUNCTION "millrace"."send_message" FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/unwatch_table.sql
-- Public: see docs/reference/sql.md. Removes what watch_table has made, and returns whether the table was watched.
CREATE OR REPLACE FUNCTION "millrace"."unwatch_table"(table_name regclass) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET client_min_messages = warning AS $$
DECLARE
  v_watch record;
BEGIN
  SELECT * INTO v_watch FROM "millrace"."watched_tables"() w WHERE w.o_table = table_name;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  -- earlier writes of this transaction would lose their events with the trigger
  EXECUTE (
    SELECT 'SET CONSTRAINTS ' || string_agg(format('%s.%I', c.connamespace::regnamespace, c.conname), ', ')
        || ', "millrace"."publish_truncation" IMMEDIATE'
      FROM pg_trigger t JOIN pg_constraint c ON c.oid = t.tgconstraint WHERE t.tgfoid = v_watch.o_function);
  EXECUTE format('DROP FUNCTION %s CASCADE', v_watch.o_function::regprocedure);
  DELETE FROM "millrace"."backfills" b WHERE b.trigger_id = v_watch.o_trigger::bigint;
  RETURN true;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/watch_function.sql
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
--> statement-breakpoint
-- From drizzle/functions/watch_table.sql
-- Public: see docs/reference/sql.md. Publishes the changes of a table from now on, and returns the stream's name.
--
-- The trigger is deferred, so a transaction only holds the stream's readers back while it commits. It names no column,
-- so it is never in the way of ALTER TABLE. It is a row trigger, because only those see writes to a partition.
CREATE OR REPLACE FUNCTION "millrace"."watch_table"(
  table_name regclass,
  columns text[],
  stream text DEFAULT NULL,
  tenant_column text DEFAULT NULL
) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_trigger CONSTANT text := btrim('"millrace"', '"') || '_watch';
  v_is_on CONSTANT text := $sql$current_setting('millrace.watch', true) IS DISTINCT FROM 'off'$sql$;
  v_name text := (SELECT c.relname FROM pg_class c WHERE c.oid = table_name AND c.relkind IN ('r', 'p')
    AND c.relnamespace <> '"millrace"'::regnamespace AND NOT c.relispartition);
  v_stream text := coalesce(stream, v_name);
  v_keys text[] := "millrace"."primary_key_of"(table_name);
  v_columns text[] := ARRAY(SELECT unnest(columns)) || v_keys || array_remove(ARRAY[tenant_column], NULL);
  v_function text;
  v_part regclass;
BEGIN
  -- without it, every write would fail
  IF NOT has_function_privilege('"millrace"."append"'::regproc, 'EXECUTE') THEN
    RAISE EXCEPTION 'the role % may not publish: run `millrace grants` for it', current_user USING ERRCODE = '42501';
  END IF;
  PERFORM
    "millrace"."assert_argument"(v_name IS NOT NULL,
      format('%s must be a table of your own, not a view or a partition', coalesce(table_name::text, 'table_name'))),
    "millrace"."assert_argument"(v_keys IS NOT NULL, format('%s needs a primary key that is not deferrable', table_name)),
    "millrace"."assert_argument"((SELECT count(DISTINCT u) = greatest(count(*), 1) FROM unnest(columns) u),
      'columns must list the columns to publish, each of them once'),
    "millrace"."assert_name"('stream', v_stream), "millrace"."assert_labels"(v_name, NULL, NULL);
  PERFORM "millrace"."assert_argument"("millrace"."column_json"(table_name, 'NEW', u.name) IS NOT NULL,
      format('%s has no column "%s"', table_name, u.name))
    FROM unnest(v_columns) AS u (name);

  -- Here, because the first write that created it would make all others wait.
  INSERT INTO "millrace"."streams" (name, retain_age_ms, keep_unread) VALUES (v_stream, 2592000000, true)
    ON CONFLICT (name) DO NOTHING;
  PERFORM "millrace"."unwatch_table"(table_name);
  v_function := "millrace"."watch_function"(table_name, v_stream, v_name, v_columns, cardinality(columns), cardinality(v_keys));
  EXECUTE format('CREATE CONSTRAINT TRIGGER %I AFTER INSERT OR UPDATE OR DELETE ON %s DEFERRABLE INITIALLY DEFERRED
      FOR EACH ROW WHEN (%s) EXECUTE FUNCTION %s(%L)', v_trigger, table_name, v_is_on, v_function,
    json_build_object('stream', v_stream, 'name', v_name, 'columns', v_columns,
      'listed', cardinality(columns), 'keyed', cardinality(v_keys)));
  FOR v_part IN SELECT table_name UNION SELECT p.relid FROM pg_partition_tree(table_name) p LOOP
    EXECUTE format('CREATE OR REPLACE TRIGGER %I AFTER TRUNCATE ON %s WHEN (%s) EXECUTE FUNCTION %s(%s)',
      v_trigger || '_truncate', v_part, v_is_on, v_function, CASE WHEN v_part <> table_name THEN '''partition''' END);
  END LOOP;
  RETURN v_stream;
END
$$;
