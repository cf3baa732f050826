-- Compatible with processes that know 0080_log_answers.
-- From drizzle/functions/base/key_lock.sql
-- The advisory lock of a key in a queue. It keeps messages with the same key in order.
--
-- These messages are processed one after the other, by id. If a claim finds one that has to wait, it marks it as
-- `blocked`, which removes it from the index that claims use (admit_in_key_order). When a message is settled,
-- buried or returned, the next one with its key is released (release_keys).
--
-- Both happen with the key's lock, which is held until commit. A claim only tries to get the lock, and skips a key
-- that somebody else is working on. Settling waits for it, but only a short claim, or another call that settles the
-- same message, can hold it.
--
-- This is always true: while no message of a key is leased, the first one isn't blocked. With a key_concurrency above 1,
-- admit_beside_others has another rule.
CREATE OR REPLACE FUNCTION "millrace"."key_lock"(p_queue_id integer, p_key text) RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN pg_catalog.hashtextextended(
  '"millrace"' OPERATOR(pg_catalog.||) p_queue_id::text OPERATOR(pg_catalog.||) ':' OPERATOR(pg_catalog.||) p_key, 0);
--> statement-breakpoint
-- From drizzle/functions/queues/run_lock.sql
-- The advisory lock that keeps a run's lease from ending while a step commits at REPEATABLE READ or SERIALIZABLE (R2, R5).
-- Such a transaction can't lock the message, which has changed since its snapshot.
--
-- It shares this lock instead (commit_step). Only then does its worker check the lease, from outside (confirm_lease).
-- Whoever ends a lease holds this lock alone, until commit (await_commits, release_due). So either the check sees that the
-- lease has ended, or the step commits first. Parking and acknowledging need no lock: they follow the step's outcome.
CREATE OR REPLACE FUNCTION "millrace"."run_lock"(p_id bigint) RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN pg_catalog.hashtextextended('"millrace"' OPERATOR(pg_catalog.||) 'run:' OPERATOR(pg_catalog.||) p_id::text, 0);
--> statement-breakpoint
-- From drizzle/functions/webhooks/backlog_line.sql
-- The value of `backlog.format` for a webhook. Webhooks without a tenant wait in a line of their own, so that an event for
-- thousands of them doesn't delay tenants. A row with the bare format key is valid for every webhook.
CREATE OR REPLACE FUNCTION "millrace"."backlog_line"(p_format_key text, p_tenant text) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN CASE WHEN (p_tenant IS NULL) THEN p_format_key OPERATOR(pg_catalog.||) '*' ELSE p_format_key END;
--> statement-breakpoint
-- From drizzle/functions/webhooks/format_key.sql
-- Says which processes can deliver to a webhook (W11). '': all of them, because its format is built in. Otherwise, those
-- whose code has this format of this stream. The indexes that claims read begin with it, so a claim never walks past
-- webhooks that wait for other code. src/postgres/schema/webhook-tables.ts has the same expression.
CREATE OR REPLACE FUNCTION "millrace"."format_key"(p_stream_id integer, p_format text) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN CASE WHEN (p_format OPERATOR(pg_catalog.=) ANY (ARRAY['standard', 'raw', 'cloudevents', 'cloudevents-binary', 'mcp'])) THEN ''
  ELSE p_stream_id::text OPERATOR(pg_catalog.||) ' ' OPERATOR(pg_catalog.||) p_format END;
--> statement-breakpoint
-- From drizzle/functions/events/stream_lock_key.sql
-- The first key of a stream's advisory locks. XOR guarantees that the streams of a schema have different keys. The
-- hash separates schemas, and other programs that use advisory locks with two keys.
CREATE OR REPLACE FUNCTION "millrace"."stream_lock_key"(p_stream_id integer) RETURNS integer
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN pg_catalog.hashtext('"millrace"') OPERATOR(pg_catalog.#) p_stream_id;
--> statement-breakpoint
-- From drizzle/functions/base/server_run.sql
-- Names this run of this server, and the database. A transaction's id means nothing to another run, and a notification stays in
-- its database.
CREATE OR REPLACE FUNCTION "millrace"."server_run"() RETURNS text
LANGUAGE sql STABLE
RETURN pg_catalog.concat(pg_catalog.date_part('epoch', pg_catalog.pg_postmaster_start_time())::bigint, pg_catalog.current_database());
--> statement-breakpoint
-- From drizzle/functions/base/is_label.sql
-- The rule of `assertLabel` in src/base/names/labels.ts. Null for null.
CREATE OR REPLACE FUNCTION "millrace"."is_label"(p_text text, p_max_length integer) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
  SELECT pg_catalog.length(p_text) OPERATOR(pg_catalog.<=) p_max_length
    AND p_text COLLATE pg_catalog."C" OPERATOR(pg_catalog.!~) E'^$|[\\x01-\\x1f\\x7f]'
$$;
--> statement-breakpoint
-- From drizzle/functions/events/may_publish_changes.sql
-- Whether a role has the grants that the trigger function of a watched table needs. Without them, every write would fail.
CREATE OR REPLACE FUNCTION "millrace"."may_publish_changes"(p_role oid) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN has_schema_privilege(p_role, '"millrace"'::regnamespace::oid, 'USAGE')
    AND has_table_privilege(p_role, '"millrace"."streams"'::regclass::oid, 'SELECT')
    AND has_function_privilege(p_role, '"millrace"."record_change"'::regproc::oid, 'EXECUTE')
    AND has_function_privilege(p_role, '"millrace"."append_change"'::regproc::oid, 'EXECUTE');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/watched_tables.sql
-- The watched tables. Their settings are the argument of their trigger, so they follow a table that is renamed, dumped
-- or dropped. o_columns, o_listed and o_keyed are as describe_change takes them.
--
-- o_outdated: the columns that are gone, and those that are or were virtual and that the trigger computes in another way.
--
-- A table's owner can write any trigger. So its argument only counts if the function, which may be another role's, says the same.
-- And any role can write both, so nothing in them may make this fail.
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
DECLARE
  v_found record;
BEGIN
  FOR v_found IN
    SELECT t.tgrelid, t.oid, t.tgfoid, t.tgargs, p.prosrc, p.proowner FROM pg_trigger t JOIN pg_proc p ON p.oid = t.tgfoid
        JOIN pg_class c ON c.oid = t.tgrelid
      WHERE t.tgname = btrim('"millrace"', '"') || '_watch' AND t.tgparentid = 0 AND t.tgnargs = 1
        AND c.relkind IN ('r', 'p') AND NOT pg_is_other_temp_schema(c.relnamespace)
  LOOP
    BEGIN
      RETURN QUERY
        SELECT v_found.tgrelid::regclass, v_found.oid, v_found.tgfoid::regproc, w.stream, w.name, w.columns, w.listed, w.keyed,
            ARRAY(SELECT DISTINCT u.name FROM unnest(w.columns) AS u (name)
              LEFT JOIN pg_attribute a ON a.attrelid = v_found.tgrelid AND a.attname = u.name COLLATE "C" AND a.attnum > 0
              WHERE a.attname IS NULL OR CASE
                WHEN (a.attgenerated = 'v' OR strpos(v_found.prosrc, ' computed ("' || replace(u.name, '"', '""') || '")') > 0)
                  AND "millrace"."may_publish_changes"(v_found.proowner)
                THEN strpos(v_found.prosrc, "millrace"."column_json"(v_found.tgrelid, 'NEW', u.name)) = 0 END)
          FROM json_to_record(convert_from(substr(v_found.tgargs, 1, length(v_found.tgargs) - 1), getdatabaseencoding())::json)
            AS w (stream text, name text, columns text[], listed integer, keyed integer)
          WHERE strpos(v_found.prosrc, format('_change"(%L, %L, %L, %s, %s,', w.stream, w.name, w.columns, w.listed, w.keyed)) > 0
            AND num_nulls(w.stream, w.name) = 0 AND array_position(w.columns, NULL) IS NULL
            AND least(w.listed, w.keyed) > 0 AND cardinality(w.columns) - w.listed - w.keyed IN (0, 1);
    EXCEPTION WHEN data_exception OR program_limit_exceeded OR feature_not_supported THEN
      NULL;
    END;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/key_ranges.sql
-- Conditions on a row `t`, whose columns k1, k2, … are a table's primary key. Together they select the keys after p_values, or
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
--> statement-breakpoint
-- From drizzle/functions/events/lend_rows_to_owner.sql
-- Creates the function that runs a query of read_table as the table's owner, and returns true. Returns false if the current role
-- has no more rights than that owner, or isn't an administrator who may act as it. No error makes it return false,
-- because the owner can cause errors.
--
-- The function reads through a view of the current role. So the owner needs no grant of Millrace's, and row-level security
-- applies as it does to the current role. Nobody else ever sees either, because read_table drops them before it returns.
CREATE OR REPLACE FUNCTION "millrace"."lend_rows_to_owner"(p_table regclass, p_rows text, p_query text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_owner CONSTANT regrole := (SELECT c.relowner FROM pg_class c WHERE c.oid = p_table);
BEGIN
  IF pg_has_role(v_owner::oid, current_user, 'MEMBER') OR NOT (pg_has_role(v_owner::oid, 'USAGE')
      AND pg_has_role(v_owner::oid, CASE WHEN current_setting('server_version_num')::integer < 160000 THEN 'MEMBER' ELSE 'SET' END)
      AND has_schema_privilege('"millrace"'::regnamespace::oid, 'CREATE')
      AND (has_database_privilege(v_owner::oid, current_database(), 'TEMPORARY')
        OR (SELECT r.rolsuper FROM pg_roles r WHERE r.rolname = current_user))
      AND has_function_privilege(v_owner::oid, '"millrace"."is_type"'::regproc::oid, 'EXECUTE')
      AND has_function_privilege(v_owner::oid, '"millrace"."has_native_cast"'::regproc::oid, 'EXECUTE')) THEN
    RETURN false;
  END IF;
  -- Postgres would plan a body in SQL as the current role, to check it. Locking rows takes UPDATE.
  EXECUTE format($sql$CREATE TEMPORARY VIEW watched_rows AS %2$s;
    GRANT SELECT, UPDATE ON pg_temp.watched_rows TO %1$s;
    CREATE FUNCTION pg_temp.read_watched_rows() RETURNS SETOF text[] LANGUAGE plpgsql SECURITY DEFINER AS %3$L;
    ALTER FUNCTION pg_temp.read_watched_rows() OWNER TO %1$s$sql$,
    v_owner, p_rows, format('BEGIN RETURN QUERY EXECUTE %L; END', format(p_query, 'pg_temp.watched_rows')));
  RETURN true;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/owners_rows.sql
-- The rows of the function that lend_rows_to_owner has created. A materialized view can't depend on a temporary function itself.
CREATE OR REPLACE FUNCTION "millrace"."owners_rows"() RETURNS SETOF text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN QUERY EXECUTE 'SELECT * FROM pg_temp.read_watched_rows()';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/foreign_code.sql
-- Names code that reading a table could run, and whose owner would gain rights if the current role ran it; null if there is
-- none. Postgres evaluates parts of indexes, checks, statistics and partition keys when it plans a query. Comparing the
-- primary key can reach casts, and the checks of domains inside its values. Millrace's owner is trusted: this is its code too.
--
-- The table's owner can add code after this check, so it is only for roles that can't read as that owner: see read_table.
CREATE OR REPLACE FUNCTION "millrace"."foreign_code"(p_table regclass) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
  RETURN (
    WITH RECURSIVE tables (oid) AS (
      SELECT p_table::oid UNION SELECT p.relid::oid FROM pg_partition_tree(p_table) p
      UNION SELECT a.relid::oid FROM pg_partition_ancestors(p_table) a
    ), primary_key AS (
      SELECT i.indkey FROM pg_index i WHERE i.indrelid = p_table AND i.indisprimary
    ), key_types (oid, is_inside) AS (
      SELECT a.atttypid, false FROM primary_key k JOIN pg_attribute a ON a.attrelid = p_table AND a.attnum = ANY (k.indkey)
      UNION
      SELECT i.* FROM key_types k JOIN pg_type t ON t.oid = k.oid CROSS JOIN LATERAL (
        SELECT t.typbasetype, k.is_inside UNION SELECT t.typelem, true
        UNION SELECT a.atttypid, true FROM pg_attribute a WHERE a.attrelid = t.typrelid AND a.attnum > 0
        UNION SELECT r.rngsubtype, true FROM pg_range r WHERE t.oid IN (r.rngtypid, r.rngmultitypid)) i
    ), reached (class, oid) AS (
      SELECT 'pg_class'::regclass::oid, t.oid FROM tables t
      UNION SELECT 'pg_class'::regclass, i.indexrelid FROM pg_index i JOIN tables t ON t.oid = i.indrelid
      UNION SELECT 'pg_constraint'::regclass, c.oid FROM pg_constraint c JOIN tables t ON t.oid = c.conrelid WHERE c.contype = 'c'
      UNION SELECT 'pg_statistic_ext'::regclass, s.oid FROM pg_statistic_ext s JOIN tables t ON t.oid = s.stxrelid
      UNION SELECT 'pg_type'::regclass, k.oid FROM key_types k
      UNION SELECT 'pg_cast'::regclass, c.oid FROM pg_cast c JOIN key_types k ON k.oid = c.castsource WHERE c.castcontext = 'i'
      UNION
      SELECT d.refclassid, d.refobjid FROM reached r JOIN pg_depend d ON d.classid = r.class AND d.objid = r.oid
        WHERE d.refclassid IN ('pg_proc'::regclass, 'pg_operator'::regclass)
    ), code (name, owner) AS (
      SELECT 'the function ' || p.oid::regprocedure::text, p.proowner
        FROM reached r JOIN pg_proc p ON r.class = 'pg_proc'::regclass AND p.oid = r.oid JOIN pg_language l ON l.oid = p.prolang
        WHERE l.lanname NOT IN ('c', 'internal')
      UNION ALL
      SELECT 'the check of ' || t.oid::regtype::text, t.typowner
        FROM key_types k JOIN pg_type t ON t.oid = k.oid JOIN pg_constraint c ON c.contypid = t.oid WHERE k.is_inside
    )
    SELECT format('%s, which belongs to %s', c.name, c.owner::regrole) FROM code c
      WHERE NOT pg_has_role(c.owner, current_user, 'MEMBER')
        AND c.owner <> (SELECT p.proowner FROM pg_proc p WHERE p.oid = '"millrace"."foreign_code"'::regproc)
      ORDER BY 1 LIMIT 1);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/read_table.sql
-- Runs a query on a user's table, and returns its rows, each of them one array of texts. Even planning it can run the code of the
-- table's owner, so an administrator's query runs as that owner. Any other role reads the table itself, as with a query of
-- its own, and this raises 22023 if foreign_code finds that it would lend its rights.
--
-- @param p_columns the select list of a query on the table, which it calls `t`
-- @param p_query a text for `format`, in which %1$s stands for the rows of p_columns
CREATE OR REPLACE FUNCTION "millrace"."read_table"(p_table regclass, p_columns text, p_query text) RETURNS SETOF text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET row_security = off AS $$
DECLARE
  -- the rows of tables that inherit from it aren't watched
  v_from CONSTANT text := (SELECT CASE c.relkind WHEN 'r' THEN 'ONLY ' ELSE '' END || p_table::text FROM pg_class c WHERE c.oid = p_table);
  v_rows CONSTANT text := format('SELECT %s FROM %s t', p_columns, v_from);
  v_result CONSTANT text := format('"millrace".%I', 'owners_rows_' || pg_backend_pid());
  v_temporary CONSTANT oid[] := ARRAY(SELECT d.objid FROM pg_depend d
    WHERE d.refclassid = 'pg_namespace'::regclass AND d.refobjid = pg_my_temp_schema());
  v_code text;
BEGIN
  -- it keeps the owner, indexes and checks as they are
  EXECUTE format('LOCK TABLE %s IN ROW EXCLUSIVE MODE', v_from);
  IF "millrace"."lend_rows_to_owner"(p_table, v_rows, p_query) THEN
    -- Postgres fills a materialized view in a "security-restricted operation". So the owner's code can't leave a cursor, a
    -- deferred trigger, a prepared statement or a setting behind, which would later run with this session's rights.
    EXECUTE format('CREATE MATERIALIZED VIEW %s AS SELECT * FROM "millrace"."owners_rows"() WITH ORDINALITY AS r (texts, place)', v_result);
    RETURN QUERY EXECUTE format('SELECT r.texts FROM %s r ORDER BY r.place', v_result);
    EXECUTE format('DROP MATERIALIZED VIEW %s; DROP FUNCTION pg_temp.read_watched_rows(); DROP VIEW pg_temp.watched_rows', v_result);
    -- It can still create a temporary type, which would hide Postgres's own from this session's later statements.
    IF EXISTS (SELECT FROM pg_depend d
        WHERE d.refclassid = 'pg_namespace'::regclass AND d.refobjid = pg_my_temp_schema() AND d.objid <> ALL (v_temporary)) THEN
      RAISE EXCEPTION 'the code of % has created a temporary object within a security-restricted operation', p_table USING ERRCODE = '42501';
    END IF;
    RETURN;
  END IF;
  v_code := "millrace"."foreign_code"(p_table);
  PERFORM "millrace"."assert_argument"(v_code IS NULL,
    format('reading %s could run %s, with the rights of %s: run the backfill as that role', p_table, v_code, current_user));
  RETURN QUERY EXECUTE format(p_query, '(' || v_rows || ')');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/backfill_rows.sql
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
SET jit = off SET enable_seqscan = off AS $$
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
--> statement-breakpoint
-- From drizzle/functions/webhooks/tenant_secret.sql
-- The key for hiding offsets from a tenant: 64 hexadecimal digits, the same for all its keys and subscriptions.
CREATE OR REPLACE FUNCTION "millrace"."tenant_secret"(p_installation_id uuid, p_tenant text) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN pg_catalog.encode(pg_catalog.sha256(pg_catalog.convert_to(
  p_installation_id::text OPERATOR(pg_catalog.||) ' ' OPERATOR(pg_catalog.||) p_tenant, 'UTF8')), 'hex');
--> statement-breakpoint
-- From drizzle/functions/events/count_backfill.sql
-- Returns how many rows of a watched table a backfill has left. It stops counting at p_limit, and then returns that. Null: it can't
-- read the table without running another role's code, so backfill_rows refuses it, or read_table would have to write.
CREATE OR REPLACE FUNCTION "millrace"."count_backfill"(p_table regclass, p_limit integer) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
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
--> statement-breakpoint
-- From drizzle/functions/jobs/worker_lock.sql
-- The advisory lock of a row in `workers`. A process holds it on its LISTEN session, so Postgres releases it when the process
-- is gone. A drain holds it while it writes the row.
CREATE OR REPLACE FUNCTION "millrace"."worker_lock"(p_name text) RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN pg_catalog.hashtextextended('"millrace"' OPERATOR(pg_catalog.||) 'worker:' OPERATOR(pg_catalog.||) p_name, 0);
--> statement-breakpoint
-- From drizzle/functions/events/other_watch_roles.sql
-- The roles that own the trigger function of a watched table, or may put it on a table of their own, although they have no rights
-- over this table: its former owner, or one that default privileges name.
CREATE OR REPLACE FUNCTION "millrace"."other_watch_roles"(p_table regclass, p_function oid) RETURNS regrole[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN ARRAY(
    SELECT DISTINCT a.grantee::regrole FROM pg_proc p CROSS JOIN LATERAL (SELECT p.proowner UNION SELECT g.grantee FROM aclexplode(p.proacl) g) a (grantee)
      WHERE p.oid = p_function AND a.grantee <> 0 AND NOT EXISTS (
        SELECT FROM unnest("millrace"."table_parts"(p_table)) AS t (id) WHERE has_table_privilege(a.grantee, t.id, 'TRIGGER')));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/should_hand_over.sql
-- Whether the trigger function of a table should go from the role p_from to the table's owner, and the current role may hand it over.
-- It should if either role could otherwise use the other's rights, but never if that owner lacks grants.
CREATE OR REPLACE FUNCTION "millrace"."should_hand_over"(p_table regclass, p_from oid) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (
    SELECT NOT (pg_has_role(c.relowner, p_from, 'MEMBER') AND has_table_privilege(p_from, c.oid, 'TRIGGER'))
        AND pg_has_role(c.relowner, 'USAGE') AND "millrace"."may_publish_changes"(c.relowner)
        AND (SELECT bool_and(has_table_privilege(c.relowner, '"millrace"."truncations"'::regclass::oid, p))
          FROM unnest('{SELECT,INSERT,DELETE}'::text[]) p)
      FROM pg_class c WHERE c.oid = p_table);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/hand_over_watch.sql
-- Gives the trigger function of a watched table to the table's owner, if should_hand_over says so, because it reads values of
-- that role's types. If it still has rights that this owner lacks, it warns (T6). Other roles lose their grants on it.
CREATE OR REPLACE FUNCTION "millrace"."hand_over_watch"(p_table regclass, p_function regprocedure) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_owner CONSTANT regrole := (SELECT c.relowner FROM pg_class c WHERE c.oid = p_table);
  v_role CONSTANT regrole := (SELECT p.proowner FROM pg_proc p WHERE p.oid = p_function);
  v_other regrole;
BEGIN
  FOREACH v_other IN ARRAY array_remove("millrace"."other_watch_roles"(p_table, p_function), v_role) LOOP
    EXECUTE format('REVOKE ALL ON FUNCTION %s FROM %s CASCADE', p_function, v_other);
  END LOOP;
  IF "millrace"."should_hand_over"(p_table, v_role) THEN
    BEGIN
      EXECUTE format('ALTER FUNCTION %s OWNER TO %s', p_function, v_owner);
      RETURN;
    EXCEPTION WHEN insufficient_privilege THEN
      -- the owner may not create functions in its table's schema, or the current role may not switch to it
      NULL;
    END;
  END IF;
  IF NOT pg_has_role(v_owner::oid, v_role::oid, 'MEMBER') THEN
    RAISE WARNING 'the trigger of % runs as %, so the table''s owner % may be able to use that role''s rights', p_table, v_role, v_owner
      USING HINT = format('Give the table to %s. Or give %s CREATE on the table''s schema and the grants of `millrace grants`, '
        'which cover all of Millrace''s data. Then call watch_table again with the rights of both roles.', v_role, v_owner);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/watch_source.sql
-- The body of a watched table's trigger function. A function for all tables would have to read whole rows, or plan a query
-- for each. This one only reads its columns. The arguments are as describe_change takes them.
--
-- Each expression costs time for every row, and more for the first one of a transaction. So it builds the event of an
-- ordinary change itself, as describe_change would, for append_change. All other changes go to record_change, which also
-- explains `v_is_next`.
--
-- The table's owner can also put it on a view, whose `xmin` and `ctid` are ordinary columns, of any type. So they are guarded as
-- value_json guards the others, which costs nothing once they are planned.
--
-- The functions that it calls can never be dropped, because `migrate` may lack the rights to replace it.
CREATE OR REPLACE FUNCTION "millrace"."watch_source"(
  p_table regclass,
  p_stream text,
  p_name text,
  p_columns text[],
  p_listed integer,
  p_keyed integer
) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_parts record;
  v_insert text;
  v_update text;
  v_delete text;
  v_guard CONSTANT text := $sql$CASE WHEN "millrace"."is_type"(CASE WHEN false THEN %1$s END, '{%2$s}') THEN %1$s::%2$s END$sql$;
BEGIN
  -- a column's values are in the variables oN and nN, where N is its first place
  SELECT
      string_agg(format('o%1$s text; n%1$s text;', c.place), ' ' ORDER BY c.place)
        FILTER (WHERE c.place = c.n) AS variables,
      string_agg(format('o%s := %s;', c.n, coalesce(c.old, 'NULL')), E'\n' ORDER BY c.place) FILTER (WHERE c.place = c.n) AS read_old,
      string_agg(format('n%s := %s;', c.n, coalesce(c.new, 'NULL')), E'\n' ORDER BY c.place) FILTER (WHERE c.place = c.n) AS read_new,
      string_agg('o' || c.n, ', ' ORDER BY c.place) AS old,
      string_agg('n' || c.n, ', ' ORDER BY c.place) AS new,
      string_agg(format('%L, o%s', c.member, c.n), ', ' ORDER BY c.place) FILTER (WHERE c.place <= p_listed) AS old_members,
      string_agg(format('%L, n%s', c.member, c.n), ', ' ORDER BY c.place) FILTER (WHERE c.place <= p_listed) AS new_members,
      string_agg(format('CASE WHEN o%1$s <> n%1$s THEN %2$L || o%1$s END', c.n, ',' || ltrim(c.member, ',')), ', ' ORDER BY c.place)
        FILTER (WHERE c.place <= p_listed) AS changed_members,
      string_agg(format('o%1$s = n%1$s', c.n), ' AND ' ORDER BY c.place) FILTER (WHERE c.place > p_listed) AS is_same_row,
      string_agg(format('coalesce(n%1$s, o%1$s)', c.n), $sql$ || ',' || $sql$ ORDER BY c.place)
        FILTER (WHERE c.place - p_listed BETWEEN 1 AND p_keyed) AS key,
      min(format($sql$btrim(nullif(coalesce(n%1$s, o%1$s), 'null'), '"')$sql$, c.n)) FILTER (WHERE c.place > p_listed + p_keyed) AS tenant,
      -- A function takes 100 arguments. A label of type json can have any white space.
      count(*) <= 48 AND NOT bool_or(c.place > p_listed AND c.new ~ '[{]json[[}]') AS is_ordinary
    INTO v_parts
    FROM (
      SELECT u.place, array_position(p_columns, u.name) AS n, concat(CASE WHEN u.place > 1 THEN ',' END, to_json(u.name), ':') AS member,
          "millrace"."column_json"(p_table, 'OLD', u.name) AS old, "millrace"."column_json"(p_table, 'NEW', u.name) AS new
        FROM unnest(p_columns) WITH ORDINALITY AS u (name, place) OFFSET 0) c;
  IF v_parts.is_ordinary THEN
    v_insert := format($sql$v_data := CASE WHEN v_is_next AND num_nulls(%s) = 0 THEN concat('{"new":{', %s, '}}') END;$sql$,
      v_parts.new, v_parts.new_members);
    v_delete := format($sql$v_data := CASE WHEN v_is_next AND num_nulls(%s) = 0 THEN concat('{"old":{', %s, '}}') END;$sql$,
      v_parts.old, v_parts.old_members);
    v_update := format($sql$v_data := CASE WHEN v_is_next AND num_nulls(%s, %s) = 0 AND %s
        THEN concat('{"new":{', %s, '},"old":{') || nullif(substr(concat(%s), 2), '') || '}}' END;$sql$,
      v_parts.old, v_parts.new, v_parts.is_same_row, v_parts.new_members, v_parts.changed_members);
  END IF;
  RETURN format($sql$
      DECLARE
        %6$s
        v_is_next boolean;
        v_data text;
        v_old text[];
        v_new text[];
      BEGIN
        BEGIN
          IF TG_OP = 'INSERT' THEN
            v_is_next := current_setting(%7$L, true) IS DISTINCT FROM 'yes';
            %9$s
            %10$s
          ELSIF TG_OP <> 'TRUNCATE' THEN
            v_is_next := age(%17$s) > 0;
            %8$s
            IF TG_OP = 'UPDATE' THEN
              %9$s
              %11$s
            ELSE
              %12$s
            END IF;
          END IF;
        EXCEPTION WHEN OTHERS THEN
          NULL;
        END;
        IF "millrace"."append_change"(%1$L, "millrace"."guess_stream_id"(%1$L),
            CASE TG_OP WHEN 'INSERT' THEN %2$L || '.inserted' WHEN 'UPDATE' THEN %2$L || '.updated' ELSE %2$L || '.deleted' END,
            CASE WHEN v_data IS NOT NULL THEN %13$s END, CASE WHEN v_data IS NOT NULL THEN %14$s END, v_data) THEN
          RETURN NULL;
        ELSIF TG_OP = 'TRUNCATE' THEN
          PERFORM "millrace"."defer_truncation"(%1$L, %2$L, CASE WHEN TG_NARGS > 0 THEN TG_RELID END);
          RETURN NULL;
        END IF;
        BEGIN
          IF TG_OP <> 'INSERT' THEN v_old := ARRAY[%15$s]; END IF;
          IF TG_OP <> 'DELETE' THEN v_new := ARRAY[%16$s]; END IF;
        EXCEPTION WHEN program_limit_exceeded THEN
          v_new := ARRAY[NULL];
        END;
        IF array_position(v_old, NULL) > 0 OR array_position(v_new, NULL) > 0 THEN
          IF TG_OP <> 'INSERT' THEN v_old := "millrace"."read_columns"(TG_RELID, OLD, %3$L); END IF;
          IF TG_OP <> 'DELETE' THEN v_new := "millrace"."read_columns"(TG_RELID, NEW, %3$L); END IF;
        END IF;
        v_is_next := "millrace"."record_change"(%1$L, %2$L, %3$L, %4$s, %5$s, v_old, v_new, v_is_next, TG_RELID, %18$s, %19$s);
        RETURN NULL;
      END$sql$, p_stream, p_name, p_columns, p_listed, p_keyed, v_parts.variables, "millrace"."changed_setting"(p_stream, p_name),
    v_parts.read_old, v_parts.read_new, v_insert, v_update, v_delete,
    format(CASE p_keyed WHEN 1 THEN $sql$btrim(%s, '"')$sql$ ELSE $sql$'[' || %s || ']'$sql$ END, v_parts.key),
    coalesce(v_parts.tenant, 'NULL'), v_parts.old, v_parts.new,
    format(v_guard, 'OLD.xmin', 'xid'), format(v_guard, 'OLD.ctid', 'tid'), format(v_guard, 'NEW.ctid', 'tid'));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/is_watched_as.sql
-- Whether a table has just the function and the triggers that watch_table would give it. `doctor` advises that call for many
-- repairs, so equal settings aren't enough. The arguments are as watch_source takes them.
CREATE OR REPLACE FUNCTION "millrace"."is_watched_as"(
  p_table regclass,
  p_stream text,
  p_name text,
  p_columns text[],
  p_listed integer,
  p_keyed integer
) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_prefix CONSTANT text := btrim('"millrace"', '"') || '_watch';
  v_parts CONSTANT oid[] := "millrace"."table_parts"(p_table);
BEGIN
  RETURN EXISTS (
    SELECT FROM "millrace"."watched_tables"() w JOIN pg_proc p ON p.oid = w.o_function JOIN pg_class c ON c.oid = w.o_table
      WHERE w.o_table = p_table AND p.prosrc = "millrace"."watch_source"(p_table, p_stream, p_name, p_columns, p_listed, p_keyed)
        AND p.pronamespace = c.relnamespace
        AND p.proname = concat(v_prefix, substring(substr(p.proname, length(v_prefix) + 1), '^[0-9]*'), '_', c.relname)::name
        AND p.prosecdef AND (pg_get_userbyid(p.proowner) = current_user OR p.proowner = c.relowner AND "millrace"."may_publish_changes"(p.proowner))
        AND has_function_privilege(c.relowner, p.oid, 'EXECUTE') AND NOT has_function_privilege('public', p.oid, 'EXECUTE')
        -- each part has one trigger for rows, one for their order, and one for TRUNCATE
        AND (SELECT count(*) = 3 * cardinality(v_parts) AND bool_and(t.tgenabled = 'O' AND t.tgrelid = ANY (v_parts))
          FROM pg_trigger t WHERE t.tgfoid = p.oid));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/storable_json_2.sql
-- Checks data as src/base/json/storable-json.ts does, and returns the text to store. The insert checks its syntax.
--
-- @param p_type the type of the value that the caller has passed
CREATE OR REPLACE FUNCTION "millrace"."storable_json_2"(p_data text, p_type regtype) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_text text COLLATE "C";
  v_brackets text COLLATE "C";
BEGIN
  IF p_type <> ALL ('{text,varchar,json,jsonb}'::regtype[]) THEN
    RAISE EXCEPTION 'data must be text, json or jsonb: convert other values with to_jsonb()' USING ERRCODE = '22023';
  ELSIF p_data IS NULL THEN
    RAISE EXCEPTION 'data must not be NULL: for no data, pass ''null'' or ''{}''' USING ERRCODE = '22023';
  END IF;
  v_text := btrim(p_data, E' \t\r\n');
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
-- From drizzle/functions/events/publish_text.sql
-- Checks the arguments of publish_event, and appends the event. `data` is the text of the value that it got.
CREATE OR REPLACE FUNCTION "millrace"."publish_text"(
  stream text,
  type text,
  data text,
  data_type regtype,
  data_is_null boolean,
  key text,
  tenant text,
  headers jsonb,
  idempotency_key text
) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_data text := "millrace"."storable_json_2"(CASE WHEN NOT data_is_null THEN data END, data_type);
  v_headers text := "millrace"."storable_headers"(headers);
  v_hash text;
  v_appended record;
  v_ignored boolean;
BEGIN
  -- assignments, because PERFORM would start the executor
  v_ignored := "millrace"."assert_name"('stream', stream) IS NULL OR "millrace"."assert_labels"(coalesce(type, ''), key, tenant) IS NULL;
  IF idempotency_key IS NOT NULL THEN
    PERFORM "millrace"."assert_argument"(length(idempotency_key) BETWEEN 1 AND 256, 'idempotency_key must be 1 to 256 characters');
    -- the same as `contentHash` in src/events/streams/append-events.ts, so that a repeat can come from the library or over HTTP
    v_hash := encode(sha256(convert_to(to_json(ARRAY[[to_json(type), to_json(key), to_json(v_data),
      "millrace"."storable_headers"(headers - 'traceparent')::json, to_json(tenant)]])::text, 'UTF8')), 'hex');
  END IF;
  v_appended := "millrace"."append"(stream COLLATE "default", ARRAY[type], ARRAY[key], ARRAY[v_data], ARRAY[v_headers],
    idempotency_key, v_hash, ARRAY[tenant]);
  v_ignored := "millrace"."wake_stream"(v_appended.o_stream_id) IS NULL;
  RETURN v_appended.o_offsets[1];
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/publish_event.sql
-- Public: see docs/reference/sql.md. Publishes an event in the caller's transaction, and returns its offset.
--
-- `anycompatible` takes text, json and jsonb without overloads, and reads a literal or an untyped parameter as text.
--
-- It also takes the caller's own types, whose code would run here with the owner's rights: PL/pgSQL checks a domain again as
-- soon as it gets the argument, and a cast can be any function. So this is plain SQL, and only passes on the value's text.
CREATE OR REPLACE FUNCTION "millrace"."publish_event"(
  stream text,
  type text,
  data anycompatible,
  key text DEFAULT NULL,
  tenant text DEFAULT NULL,
  headers jsonb DEFAULT NULL,
  idempotency_key text DEFAULT NULL
) RETURNS bigint
LANGUAGE sql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
  SELECT "millrace"."publish_text"(stream, type, concat(data), pg_typeof(data), data IS NULL,
    key, tenant, headers, idempotency_key)
$$;

REVOKE ALL ON FUNCTION "millrace"."publish_event" FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/events/renew_watches.sql
-- For `migrate`. Rewrites the trigger functions that an earlier release has written, or whose columns have other types now,
-- hands them to their tables' owners, and closes those that a restore without privileges has opened to every role. It leaves what
-- the role may not change to `doctor`.
CREATE OR REPLACE FUNCTION "millrace"."renew_watches"() RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_function regprocedure;
  v_watch record;
BEGIN
  FOR v_function IN
    SELECT p.oid FROM pg_proc p
      WHERE starts_with(p.proname, btrim('"millrace"', '"') || '_watch') AND strpos(p.prosrc, '"defer_truncation"') > 0
        AND has_function_privilege('public', p.oid, 'EXECUTE') AND pg_has_role(p.proowner, 'USAGE')
        AND has_schema_privilege(p.pronamespace, 'USAGE') AND NOT pg_is_other_temp_schema(p.pronamespace) AND p.prokind = 'f'
  LOOP
    EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', v_function);
  END LOOP;
  FOR v_watch IN
    SELECT w.*, format('%s.%I', p.pronamespace::regnamespace, p.proname) AS function
      FROM "millrace"."watched_tables"() w JOIN pg_proc p ON p.oid = w.o_function JOIN pg_class c ON c.oid = w.o_table
      WHERE CASE WHEN "millrace"."may_publish_changes"(p.proowner) THEN
        p.prosrc <> "millrace"."watch_source"(w.o_table, w.o_stream, w.o_name, w.o_columns, w.o_listed, w.o_keyed)
          OR NOT has_function_privilege(c.relowner, p.oid, 'EXECUTE') OR "millrace"."should_hand_over"(w.o_table, p.proowner)
          OR "millrace"."other_watch_roles"(w.o_table, p.oid) <> '{}' END
      ORDER BY w.o_table
  LOOP
    BEGIN
      PERFORM "millrace"."write_watch"(v_watch.function, v_watch.o_table, v_watch.o_stream, v_watch.o_name, v_watch.o_columns,
        v_watch.o_listed, v_watch.o_keyed);
      PERFORM "millrace"."hand_over_watch"(v_watch.o_table, v_watch.o_function);
    EXCEPTION WHEN insufficient_privilege THEN
      NULL;
    END;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/send_text.sql
-- Checks the arguments of send_message, and sends the message. `data` is the text of the value that it got. Limits and
-- defaults are those of src/work/queues/validate-message.ts, or those that the queue's job declares.
CREATE OR REPLACE FUNCTION "millrace"."send_text"(
  queue text,
  data text,
  data_type regtype,
  data_is_null boolean,
  type text,
  key text,
  tenant text,
  headers jsonb,
  priority bigint,
  delay_ms bigint,
  at timestamptz,
  max_attempts bigint,
  lease_ms bigint,
  dedupe_key text,
  dedupe_window_ms bigint,
  dedupe_mode text
) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_data text := "millrace"."storable_json_2"(CASE WHEN NOT data_is_null THEN data END, data_type);
  -- only Millrace sets these (I4): see steeringHeaders in src/work/queues/run-headers.ts
  v_steering text[] := ARRAY['millrace-stream', 'millrace-offset', 'millrace-published-at', 'millrace-event-key',
    'millrace-undecided', 'millrace-steps', 'millrace-output', 'millrace-time-left-ms', 'millrace-reached',
    'millrace-schedule', 'millrace-failed-run', 'millrace-failed-key', 'millrace-error'];
  v_headers text := "millrace"."storable_headers"(
    coalesce(CASE WHEN jsonb_typeof(headers) = 'object' THEN headers - v_steering ELSE headers END, '{}')
      || jsonb_strip_nulls(jsonb_build_object('millrace-tenant', tenant)));
  v_job jsonb := (SELECT j.declaration FROM "millrace"."jobs" j
    WHERE j.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = queue COLLATE "default"));
  v_sent record;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."send_message"');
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
      (dedupe_mode IN ('window', 'untilDone', 'replace', 'debounce', 'unlessFailed'),
        'dedupe_mode must be one of window, untilDone, replace, debounce, unlessFailed'),
      (dedupe_key IS NOT NULL OR (dedupe_mode, dedupe_window_ms) IS NULL, 'dedupe_mode and dedupe_window_ms need a dedupe_key'),
      (dedupe_window_ms IS NULL OR dedupe_mode <> 'untilDone', 'dedupe_window_ms cannot be used with the dedupe_mode untilDone')
    ) r (holds, problem)
    WHERE NOT r.holds;
  v_sent := "millrace"."send_messages"(queue COLLATE "default", ARRAY[v_data], ARRAY[type],
    CASE WHEN key IS NOT NULL THEN ARRAY[key] END, ARRAY[v_headers], ARRAY[coalesce(priority, (v_job ->> 'priority')::bigint)],
    ARRAY[delay_ms], ARRAY[to_json(at) #>> '{}'], ARRAY[coalesce(max_attempts, (v_job ->> 'maxAttempts')::bigint, 25)],
    ARRAY[coalesce(lease_ms, (v_job ->> 'leaseMs')::bigint, 30000)], ARRAY[coalesce((v_job #>> '{backoff,baseMs}')::bigint, 1000)],
    ARRAY[coalesce((v_job #>> '{backoff,maxMs}')::bigint, 10800000)], ARRAY[coalesce((v_job #>> '{backoff,factor}')::double precision, 2)],
    CASE WHEN dedupe_key IS NOT NULL THEN ARRAY[dedupe_key] END,
    ARRAY[coalesce(CASE WHEN dedupe_mode IN ('replace', 'debounce') THEN -dedupe_window_ms ELSE dedupe_window_ms END, 86400000)],
    ARRAY[dedupe_mode]);
  PERFORM "millrace"."wake_queue"(v_sent.o_queue_id);
  RETURN v_sent.o_ids[1];
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/send_message.sql
-- Public: see docs/reference/sql.md. Sends a message in the caller's transaction, and returns its id. publish_event explains
-- why it only passes on the text of `data`.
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
LANGUAGE sql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
  SELECT "millrace"."send_text"(queue, concat(data), pg_typeof(data), data IS NULL, type, key, tenant,
    headers, priority, delay_ms, at, max_attempts, lease_ms, dedupe_key, dedupe_window_ms, dedupe_mode)
$$;

REVOKE ALL ON FUNCTION "millrace"."send_message" FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/events/watch_function.sql
-- Writes the trigger function of a watched table beside the table, and returns its name. The name has that of the table, by
-- which `doctor` finds a table that has taken its place.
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
BEGIN
  -- A table that was renamed keeps its function. That of a dropped table is replaced, if it is ours or was handed over.
  LOOP
    SELECT format('%s.%I', c.relnamespace::regnamespace,
        concat(btrim('"millrace"', '"'), '_watch', nullif(v_number, 0), '_', c.relname)::name)
      INTO v_function FROM pg_class c WHERE c.oid = p_table;
    EXIT WHEN NOT EXISTS (
      SELECT FROM pg_proc p WHERE p.oid = to_regprocedure(v_function || '()')
        AND (NOT (pg_get_userbyid(p.proowner) = current_user OR pg_has_role(p.proowner, 'USAGE') AND strpos(p.prosrc, '"defer_truncation"') > 0
            AND "millrace"."may_publish_changes"(p.proowner))
          OR EXISTS (SELECT FROM pg_trigger t WHERE t.tgfoid = p.oid AND t.tgdeferrable)));
    v_number := v_number + 1;
  END LOOP;
  PERFORM "millrace"."lock_for_watch"(p_table, to_regprocedure(v_function || '()'));
  IF to_regprocedure(v_function || '()') IS NOT NULL THEN
    EXECUTE format('DROP FUNCTION %s() CASCADE', v_function);
  END IF;
  -- without OR REPLACE, which would keep the owner of a function that another role has created meanwhile
  EXECUTE format('CREATE FUNCTION %s() RETURNS trigger LANGUAGE plpgsql AS %L', v_function, 'BEGIN END');
  PERFORM "millrace"."write_watch"(v_function, p_table, p_stream, p_name, p_columns, p_listed, p_keyed);
  RETURN v_function;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/watch_table.sql
-- Public: see docs/reference/sql.md. Publishes the changes of a table from now on, and returns the stream's name.
--
-- The trigger is deferred, so a transaction only holds the stream's readers back while it commits. It names no column,
-- so it is never in the way of ALTER TABLE. It is a row trigger, because only those see writes to a partition.
--
-- A table that is watched again keeps the name that it has in events, because subscribers select them by it.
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
  v_stream text;
  v_keys text[] := "millrace"."primary_key_of"(table_name);
  v_columns text[] := ARRAY(SELECT unnest(columns)) || v_keys || array_remove(ARRAY[tenant_column], NULL);
  v_function text;
  v_part regclass;
BEGIN
  IF NOT "millrace"."may_publish_changes"(to_regrole(quote_ident(current_user))) THEN
    RAISE EXCEPTION 'the role % may not publish: run `millrace grants` for it', current_user USING ERRCODE = '42501';
  END IF;
  PERFORM "millrace"."assert_argument"(v_name IS NOT NULL,
    format('%s must be a table of your own, not a view or a partition', coalesce(table_name::text, 'table_name')));
  v_name := coalesce((SELECT w.o_name FROM "millrace"."watched_tables"() w WHERE w.o_table = table_name), v_name);
  v_stream := coalesce(stream, v_name);
  PERFORM
    "millrace"."assert_argument"(v_keys IS NOT NULL, format('%s needs a primary key that is not deferrable', table_name)),
    "millrace"."assert_argument"((SELECT count(DISTINCT u) = greatest(count(*), 1) FROM unnest(columns) u),
      'columns must list the columns to publish, each of them once'),
    "millrace"."assert_name"('stream', v_stream), "millrace"."assert_labels"(v_name, NULL, NULL);
  PERFORM "millrace"."assert_argument"("millrace"."column_json"(table_name, 'NEW', u.name) IS NOT NULL,
      format('%s has no column "%s"', table_name, u.name))
    FROM unnest(v_columns) AS u (name);
  PERFORM "millrace"."assert_argument"(false, format(
      '%s already publishes %s.* to the stream %s, and subscribers could not tell the two apart: pass another stream, or call unwatch_table for it first',
      w.o_table, v_name, v_stream))
    FROM "millrace"."watched_tables"() w JOIN pg_proc p ON p.oid = w.o_function
    WHERE w.o_table <> table_name AND w.o_stream = v_stream AND w.o_name = v_name AND "millrace"."may_publish_changes"(p.proowner);

  -- Here, because the first write that created it would make all others wait.
  PERFORM "millrace"."default_retention"(v_stream);
  IF NOT "millrace"."is_watched_as"(table_name, v_stream, v_name, v_columns, cardinality(columns), cardinality(v_keys)) THEN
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
  END IF;
  -- Drizzle runs all migrations in one transaction
  PERFORM "millrace"."hurry_changes"(t.tgfoid), "millrace"."hand_over_watch"(table_name, t.tgfoid)
    FROM pg_trigger t WHERE t.tgrelid = table_name AND t.tgname = v_trigger;
  RETURN v_stream;
END
$$;
