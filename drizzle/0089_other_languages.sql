-- Compatible with processes that know 0080_log_answers.
-- From drizzle/functions/queues/put_off_uncancelled.sql
-- Delays the messages that a claim could not cancel, because another transaction has locked a run that ends with them. If they
-- stayed ready, each claim would choose them again, and never reach those behind. The caller has the locks of their keys.
CREATE OR REPLACE FUNCTION "millrace"."put_off_uncancelled"(p_queue_id integer, p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_keys text[];
BEGIN
  WITH delayed AS (
    UPDATE "millrace"."messages" m SET state = 'delayed', due_at = clock_timestamp() + interval '1 second'
      WHERE m.id = ANY (p_ids) AND m.state || '' = 'ready' RETURNING m.key)
  SELECT array_agg(DISTINCT d.key) INTO v_keys FROM delayed d WHERE d.key IS NOT NULL;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."unblock_heads"(p_queue_id, v_keys);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/drop_replaced.sql
-- Of the messages that a claim can take, deletes those that were replaced during an earlier attempt (see replace_messages),
-- and returns the others. The caller has the locks of their keys.
CREATE OR REPLACE FUNCTION "millrace"."drop_replaced"(p_queue text, p_queue_id integer, p_ids bigint[]) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_kept bigint[];
  v_replaced bigint[];
BEGIN
  SELECT array_agg(u.id) FILTER (WHERE k.key IS NULL), array_agg(u.id) FILTER (WHERE k.key IS NOT NULL)
    INTO v_kept, v_replaced
    FROM unnest(p_ids) AS u (id)
    LEFT JOIN LATERAL (
      SELECT k.key FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = E'\n' || u.id OFFSET 0) k ON true;
  IF v_replaced IS NOT NULL THEN
    PERFORM "millrace"."cancel_replaced"(p_queue, v_replaced, false);
    PERFORM "millrace"."put_off_uncancelled"(p_queue_id, v_replaced);
  END IF;
  RETURN v_kept;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/drop_late.sql
-- Of the runs that a claim can take, cancels those that are past their deadline, and returns the others (R16). With p_finishes,
-- the claim gives them a deadline for their end, which whoever calls cancel_overdue has to learn of.
CREATE OR REPLACE FUNCTION "millrace"."drop_late"(p_queue_id integer, p_ids bigint[], p_finishes boolean) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_late bigint[];
  v_starts boolean;
BEGIN
  SELECT array_agg(m.id) FILTER (WHERE coalesce(m.finish_by, m.start_by) <= v_now), bool_or(m.finish_by IS NULL)
    INTO v_late, v_starts FROM "millrace"."messages" m WHERE m.id = ANY (p_ids);
  IF p_finishes AND v_starts THEN
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
  IF v_late IS NULL THEN
    RETURN p_ids;
  END IF;
  PERFORM "millrace"."cancel_late"(v_late, false);
  PERFORM "millrace"."put_off_uncancelled"(p_queue_id, v_late);
  -- some of the others may have been called by them
  RETURN (
    SELECT array_agg(u.id) FROM unnest(p_ids) AS u (id)
      WHERE u.id <> ALL (v_late) AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = u.id) IS NOT NULL);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/key_comparison.sql
-- The SQL that compares the key of the row `t` with some values, as the primary key's index sorts them; null without values.
--
-- CASE gives both sides the column's base type, without a cast, and the planner removes it. Otherwise, a domain over an enum has
-- no operator, and the text of a composite value can't be read. If backfill_rows can't find a type's operator, as with hstore,
-- the values are compared in arrays. That gives the same order, but can't start in the middle of the index.
CREATE OR REPLACE FUNCTION "millrace"."key_comparison"(p_table regclass, p_columns text[], p_operator text, p_values text[]) RETURNS text
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (
    SELECT format('(%s) %s (%s)',
        string_agg(format(f.form, format('CASE WHEN true THEN t.%I END', u.name)), ', ' ORDER BY u.place), p_operator,
        string_agg(format(f.form, format('CASE WHEN false THEN t.%I ELSE %L END', u.name, u.value)), ', ' ORDER BY u.place))
      FROM unnest(p_columns, p_values) WITH ORDINALITY AS u (name, value, place)
      CROSS JOIN LATERAL (
        SELECT CASE WHEN NOT bool_or(o.oprname = p_operator::name AND o.oprnamespace = c.opcnamespace
              AND has_schema_privilege(o.oprnamespace, 'USAGE')) THEN 'ARRAY[%s]' ELSE '%s' END AS form
          FROM pg_index i JOIN pg_opclass c ON c.oid = i.indclass[u.place - 1]
          JOIN pg_amop m ON m.amopfamily = c.opcfamily JOIN pg_operator o ON o.oid = m.amopopr
          WHERE i.indrelid = p_table AND i.indisprimary) f);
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
-- It runs with the caller's rights, so it casts no value, and refuses a table that would make it run another role's code.
CREATE OR REPLACE FUNCTION "millrace"."backfill_rows"(p_table regclass, p_limit integer, OUT o_rows bigint, OUT o_done boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET TimeZone = 'UTC' SET DateStyle = 'ISO'
SET IntervalStyle = 'postgres' SET extra_float_digits = 1 SET bytea_output = 'hex' SET row_security = off
SET jit = off SET enable_seqscan = off AS $$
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
--> statement-breakpoint
-- From drizzle/functions/base/comparable_json.sql
-- Rewrites JSON so that Postgres can read all of its strings, which fails for NUL and for half a surrogate pair. These, both halves
-- of whole pairs, and U+0001 become U+0001 and four hex digits. Two such strings are equal, or one begins with the other, exactly if
-- that is so in JavaScript.
CREATE OR REPLACE FUNCTION "millrace"."comparable_json"(p_value json) RETURNS json
LANGUAGE plpgsql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_special CONSTANT text COLLATE "C" := E'\\\\u(000[01]|[dD][89a-fA-F]..)|([\\U00010000-\\U0010ffff])';
BEGIN
  IF p_value::text !~ v_special THEN
    RETURN p_value;
  END IF;
  RETURN (
    SELECT string_agg(coalesce(
        E'\\u0001' || lower(m.parts[1]),
        E'\\u0001' || to_hex(55232 + ascii(m.parts[2]) / 1024) || E'\\u0001' || to_hex(56320 + ascii(m.parts[2]) % 1024),
        m.parts[3]), '' ORDER BY m.place)::json
      FROM regexp_matches(p_value::text, v_special || E'|(\\\\.|[^\\\\\\U00010000-\\U0010ffff]+)', 'g')
        WITH ORDINALITY AS m (parts, place));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/logged_attempts.sql
-- How many attempts a successful retry took, or 0, like `successfulRetries` in src/webhooks/registry/log/delivery-row.ts.
-- It stops where the log gets older than the event, so earlier history costs nothing. The hour allows for slow requests and clocks.
CREATE OR REPLACE FUNCTION "millrace"."logged_attempts"(p_webhook_id text, p_offset bigint, p_published_at timestamptz) RETURNS integer
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET max_parallel_workers_per_gather = 0 AS $$
BEGIN
  RETURN coalesce((
    SELECT CASE WHEN a.is_success THEN a.attempt END FROM (
        SELECT a.attempt, a.at, a."offset" = p_offset AND a.outcome = 'delivered' AND a.attempt > 1 AS is_success
          FROM "millrace"."attempts" a WHERE a.webhook_id BETWEEN p_webhook_id AND p_webhook_id
          ORDER BY a.webhook_id DESC, a.id DESC LIMIT 1000) a
      WHERE a.is_success OR a.at < p_published_at - interval '1 hour' LIMIT 1), 0);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/parse_number.sql
-- Reads a JSON number as JavaScript does. Where a cast would fail, a huge number is infinite, and a tiny one is zero.
CREATE OR REPLACE FUNCTION "millrace"."parse_number"(p_text text) RETURNS double precision
LANGUAGE plpgsql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN p_text::double precision;
EXCEPTION WHEN numeric_value_out_of_range THEN
  -- the parts: the sign, the digits before the point, the zeros after "0.", and the exponent's sign and first digits
  RETURN (
    SELECT CASE WHEN coalesce(length(p[2]), -length(p[3])) + coalesce((p[4] || p[5])::bigint, 0) > 0
        THEN (p[1] || 'Infinity')::double precision ELSE 0 END
      FROM regexp_match(p_text, '(-?)(?:([1-9][0-9]*)|0[.](0*))[.0-9]*(?:[eE]([-+]?)0*([0-9]{1,12}))?') AS p);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/matches_alternatives.sql
-- Whether a value that is no list matches one of a filter's alternatives, apart from `exists`. See matches_pattern.sql.
CREATE OR REPLACE FUNCTION "millrace"."matches_alternatives"(p_alternatives jsonb, p_value json) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_number double precision;
BEGIN
  IF p_value IS NULL OR json_typeof(p_value) = 'object' THEN
    RETURN false;
  ELSIF json_typeof(p_value) <> 'number' THEN
    RETURN p_alternatives @> p_value::jsonb OR EXISTS (
      SELECT FROM jsonb_path_query(p_alternatives, '$[*] ? (@.type() == "object")') AS a
        WHERE NOT (a -> 'anything-but') @> p_value::jsonb
          OR (json_typeof(p_value) = 'string' AND starts_with(p_value #>> '{}', a ->> 'prefix')));
  END IF;
  -- jsonb would compare digits that JavaScript rounds away
  v_number := "millrace"."parse_number"(p_value::text);
  RETURN EXISTS (
    SELECT FROM jsonb_array_elements(p_alternatives) AS a
      WHERE CASE
        WHEN jsonb_typeof(a) = 'number' THEN a::double precision = v_number
        WHEN a -> 'anything-but' IS NOT NULL THEN NOT EXISTS (
          SELECT FROM jsonb_path_query(a -> 'anything-but', '$[*] ? (@.type() == "number")') AS n WHERE n::double precision = v_number)
        WHEN a -> 'numeric' IS NOT NULL THEN (
          SELECT bool_and(CASE a -> 'numeric' ->> (i - 1)
              WHEN '=' THEN v_number = b.bound
              WHEN '<' THEN v_number < b.bound
              WHEN '<=' THEN v_number <= b.bound
              WHEN '>' THEN v_number > b.bound
              WHEN '>=' THEN v_number >= b.bound END)
            FROM generate_series(1, jsonb_array_length(a -> 'numeric'), 2) AS i
            -- an infinite bound is stored as null, which JavaScript compares as zero
            CROSS JOIN LATERAL (SELECT coalesce((a -> 'numeric' ->> i)::double precision, 0) AS bound) b)
        END);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/matches_pattern.sql
-- Whether a value matches a part of a filter, by the rules of `testOf` in src/events/streams/event-filter.ts. Both arguments come
-- from comparable_json. A null p_value is a missing field. It is json, because jsonb refuses some numbers.
CREATE OR REPLACE FUNCTION "millrace"."matches_pattern"(p_pattern jsonb, p_value json) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN p_pattern @> jsonb_build_array(jsonb_build_object('exists', p_value IS NOT NULL)) OR EXISTS (
    -- a list matches if any of its items does
    WITH RECURSIVE items (item) AS (
      SELECT p_value
      UNION ALL
      SELECT json_array_elements(i.item) FROM items i WHERE json_typeof(i.item) = 'array')
    SELECT FROM items i
      WHERE CASE
        WHEN json_typeof(i.item) = 'array' THEN false
        WHEN jsonb_typeof(p_pattern) = 'array' THEN "millrace"."matches_alternatives"(p_pattern, i.item)
        ELSE NOT EXISTS (SELECT FROM jsonb_each(p_pattern) f WHERE NOT "millrace"."matches_pattern"(f.value, i.item -> f.key)) END);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/selects_event.sql
-- Whether types and a filter select an event, as `typeMatcher` and `filterMatcher` in src/events/streams decide for delivery.
-- Large data is only fetched if the filter names it.
CREATE OR REPLACE FUNCTION "millrace"."selects_event"(p_types text[], p_filter json, p_type text, p_key text, p_data json) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF cardinality(p_types) > 0 AND NOT EXISTS (
      SELECT FROM unnest(p_types) AS t WHERE t = p_type OR (right(t, 1) = '*' AND starts_with(p_type, left(t, -1)))) THEN
    RETURN false;
  END IF;
  RETURN NOT EXISTS (
    SELECT FROM jsonb_each(nullif("millrace"."comparable_json"(p_filter)::jsonb, 'null')) f
      WHERE NOT "millrace"."matches_pattern"(f.value, "millrace"."comparable_json"(
        CASE f.key WHEN 'type' THEN to_json(p_type) WHEN 'key' THEN to_json(p_key) ELSE p_data END)));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/event_deliveries.sql
-- Public: see docs/reference/sql.md. The state of an event at each webhook that selects it.
--
-- The rules are those of `createFates` in src/webhooks/registry/log/delivery-fate.ts, and test/webhooks/delivery/sql-deliveries.ci.test.ts
-- compares the two. Without ROWS, Postgres would expect 1,000 rows from each call, and plan the caller's join for that.
CREATE OR REPLACE FUNCTION "millrace"."event_deliveries"(stream text, event_offset bigint)
RETURNS TABLE (webhook_id text, tenant text, state text, attempts integer, last_status integer, next_attempt_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 2 SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  v_stream text COLLATE "default" := stream;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."event_deliveries"');
  RETURN QUERY
    SELECT w.id, w.tenant,
        CASE
          WHEN d.state = 'blocked' THEN 'waiting'
          WHEN d.state IS NOT NULL THEN d.state
          WHEN s.skipped AND s.is_taken IS NOT TRUE THEN 'skipped'
          WHEN (e."offset" <= w."offset" OR (w.settled -> 'done')::jsonb @> to_jsonb(e."offset")
            OR (e."offset" <= (w.settled ->> 'to')::bigint AND NOT (w.settled -> 'open')::jsonb @> to_jsonb(e."offset"))) IS NOT TRUE
            THEN 'waiting'
          WHEN (SELECT true FROM "millrace"."skipped_events" k WHERE k.webhook_id = w.id AND k."offset" = e."offset") THEN 'skipped'
          ELSE 'delivered' END,
        coalesce(d.attempts, "millrace"."logged_attempts"(w.id, e."offset", e.published_at)),
        d.last_status,
        CASE WHEN d.state = 'retrying' THEN coalesce(d.planned_at, d.due_at) END
      FROM "millrace"."events" e
      -- the orders choose the indexes that leave out other tenants' webhooks
      CROSS JOIN LATERAL (
        (SELECT w.id, w.tenant, w."offset", w.settled FROM "millrace"."webhooks" w
          WHERE w.stream_id = e.stream_id AND w.tenant IS NULL ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant)
        UNION ALL
        (SELECT w.id, w.tenant, w."offset", w.settled FROM "millrace"."webhooks" w
          WHERE w.stream_id = e.stream_id AND w.tenant BETWEEN e.tenant AND e.tenant ORDER BY w.tenant, w.id)) w
      LEFT JOIN LATERAL (
        SELECT s.after, s.skipped, s.types, s.filter, s.skipped AND e."offset" = ANY (s.taken) AS is_taken
          FROM "millrace"."webhook_spans" s WHERE s.webhook_id = w.id AND s.after < e."offset" ORDER BY s.after DESC LIMIT 1) s ON true
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = e."offset" LIMIT 1) d ON true
      WHERE e.stream_id = (SELECT t.id FROM "millrace"."streams" t WHERE t.name = v_stream) AND e."offset" = event_offset
        AND (d.state IS NOT NULL OR s.is_taken
          OR (s.after IS NOT NULL AND "millrace"."selects_event"(s.types, s.filter, e.type, e.key, e.data)));
END
$$;

REVOKE ALL ON FUNCTION "millrace"."event_deliveries" FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/events/table_parts.sql
-- A table and all its partitions, parents first. pg_partition_tree would keep a lock on each, so two callers that went on to
-- change the table would get into a deadlock.
CREATE OR REPLACE FUNCTION "millrace"."table_parts"(p_table regclass) RETURNS oid[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN ARRAY(
    WITH RECURSIVE parts (id, depth) AS (
      SELECT p_table::oid, 0
      UNION ALL
      SELECT c.oid, p.depth + 1 FROM parts p JOIN pg_inherits i ON i.inhparent = p.id
        JOIN pg_class c ON c.oid = i.inhrelid AND c.relispartition)
    SELECT p.id FROM parts p ORDER BY p.depth, p.id);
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
        AND p.prosecdef AND pg_get_userbyid(p.proowner) = current_user
        AND has_function_privilege(c.relowner, p.oid, 'EXECUTE') AND NOT has_function_privilege('public', p.oid, 'EXECUTE')
        -- each part has one trigger for rows, one for their order, and one for TRUNCATE
        AND (SELECT count(*) = 3 * cardinality(v_parts) AND bool_and(t.tgenabled = 'O' AND t.tgrelid = ANY (v_parts))
          FROM pg_trigger t WHERE t.tgfoid = p.oid));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/table_holders.sql
-- The other transactions that try_lock_tables would wait for; null: none. o_wait_for_us: one of them waits for this
-- transaction, directly or through others.
CREATE OR REPLACE FUNCTION "millrace"."table_holders"(p_tables oid[], p_exclusive oid[],
  OUT o_transactions text[], OUT o_pids text, OUT o_wait_for_us boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
BEGIN
  WITH RECURSIVE holders AS (
    SELECT DISTINCT l.pid, l.virtualtransaction FROM pg_locks l JOIN pg_database d ON d.oid = l.database
      WHERE d.datname = current_database() AND l.locktype = 'relation' AND l.relation = ANY (p_tables) AND l.granted
        AND l.pid IS DISTINCT FROM pg_backend_pid() AND l.mode <> 'SIReadLock'
        AND (l.relation = ANY (p_exclusive) OR l.mode NOT IN ('AccessShareLock', 'RowShareLock'))
  ), awaited (pid) AS (
    SELECT h.pid FROM holders h UNION SELECT unnest(pg_blocking_pids(a.pid)) FROM awaited a
  )
  SELECT array_agg(h.virtualtransaction), string_agg(h.pid::text, ', '), EXISTS (SELECT FROM awaited a WHERE a.pid = pg_backend_pid())
    INTO o_transactions, o_pids, o_wait_for_us FROM holders h;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/try_lock_tables.sql
-- Locks all of the tables by p_until, or none: against writes, and those in p_exclusive against reads too. It takes them one by
-- one, because lock_timeout would begin again for each partition.
CREATE OR REPLACE FUNCTION "millrace"."try_lock_tables"(p_tables oid[], p_exclusive oid[], p_until timestamptz) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET lock_timeout = 1 AS $$
DECLARE
  v_table oid;
BEGIN
  FOREACH v_table IN ARRAY p_tables LOOP
    -- it may be gone, and a role may be allowed to change triggers, but not to use LOCK TABLE
    PERFORM FROM pg_class c WHERE c.oid = v_table
      AND has_table_privilege(c.oid, 'UPDATE, DELETE, TRUNCATE') AND has_schema_privilege(c.relnamespace, 'USAGE');
    CONTINUE WHEN NOT FOUND;
    PERFORM set_config('lock_timeout', greatest(1, ceil(extract(epoch FROM p_until - clock_timestamp()) * 1000))::text, true);
    EXECUTE format('LOCK TABLE ONLY %s IN %s MODE', v_table::regclass,
      CASE WHEN v_table = ANY (p_exclusive) THEN 'ACCESS EXCLUSIVE' ELSE 'SHARE ROW EXCLUSIVE' END);
  END LOOP;
  RETURN true;
EXCEPTION WHEN lock_not_available OR undefined_table THEN
  RETURN false;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/lock_for_watch.sql
-- Takes the locks for dropping the triggers of p_dropped, which may be null, and for adding triggers to a table.
--
-- The app's statements queue up behind a request for such a lock. So a try is short, and after it, this waits outside of the
-- queue for the transactions that were in the way. Only the caller's own timeouts make it give up.
--
-- If long transactions always overlap, no try would ever succeed. So after five, this returns without the locks, and the caller queues.
CREATE OR REPLACE FUNCTION "millrace"."lock_for_watch"(p_table regclass, p_dropped oid) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  -- longer than the default deadlock_timeout, after which an autovacuum gives way
  v_try CONSTANT interval := '1.5 seconds';
  v_give_up_at CONSTANT timestamptz := clock_timestamp() + nullif(current_setting('lock_timeout')::interval, interval '0');
  v_tables oid[];
  v_exclusive oid[];
  v_holders record;
  v_outlasting text[] := '{}';
  v_failed_at timestamptz;
  v_tries integer := 0;
BEGIN
  LOOP
    v_exclusive := ARRAY(SELECT DISTINCT t.tgrelid FROM pg_trigger t WHERE t.tgfoid = p_dropped);
    v_tables := "millrace"."table_parts"(p_table) || v_exclusive;
    v_holders := "millrace"."table_holders"(v_tables, v_exclusive);
    IF v_failed_at IS NULL OR v_holders.o_transactions IS NULL OR v_holders.o_wait_for_us
      OR NOT v_holders.o_transactions && v_outlasting AND clock_timestamp() > v_failed_at + v_try THEN
      v_tries := v_tries + 1;
      EXIT WHEN v_tries > 5;
      -- Postgres only finds a deadlock among those who are in a queue
      EXIT WHEN "millrace"."try_lock_tables"(v_tables, v_exclusive, least(v_give_up_at, clock_timestamp()
        + greatest(v_try, CASE WHEN v_holders.o_wait_for_us THEN current_setting('deadlock_timeout')::interval * 1.5 END)));
      IF v_failed_at IS NULL THEN
        RAISE WARNING 'waiting for other transactions to release %', p_table
          USING DETAIL = format('Their process ids: %s.', coalesce(v_holders.o_pids, 'unknown'));
      END IF;
      v_outlasting := coalesce(v_holders.o_transactions, '{}');
      v_failed_at := clock_timestamp();
    END IF;
    IF clock_timestamp() >= v_give_up_at THEN
      RAISE lock_not_available USING MESSAGE = format('canceling statement due to lock timeout: %s is in use', p_table);
    END IF;
    PERFORM pg_sleep(0.1);
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/unwatch_table.sql
-- Public: see docs/reference/sql.md. Removes what watch_table has made, and returns whether the table was watched.
CREATE OR REPLACE FUNCTION "millrace"."unwatch_table"(table_name regclass) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET client_min_messages = warning AS $$
DECLARE
  v_watch record;
BEGIN
  PERFORM "millrace"."lock_for_watch"(table_name, w.o_function) FROM "millrace"."watched_tables"() w WHERE w.o_table = table_name;
  -- another call may have changed the watch meanwhile
  SELECT * INTO v_watch FROM "millrace"."watched_tables"() w WHERE w.o_table = table_name;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  -- earlier writes of this transaction would lose their events with the trigger
  PERFORM "millrace"."hurry_changes"(v_watch.o_function);
  EXECUTE format('DROP FUNCTION %s CASCADE', v_watch.o_function::regprocedure);
  DELETE FROM "millrace"."backfills" b WHERE b.trigger_id = v_watch.o_trigger::bigint;
  RETURN true;
END
$$;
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
  -- A table that was renamed keeps its function. That of a dropped table is replaced, unless another role could change it.
  LOOP
    SELECT format('%s.%I', c.relnamespace::regnamespace,
        concat(btrim('"millrace"', '"'), '_watch', nullif(v_number, 0), '_', c.relname)::name)
      INTO v_function FROM pg_class c WHERE c.oid = p_table;
    EXIT WHEN NOT EXISTS (
      SELECT FROM pg_proc p WHERE p.oid = to_regprocedure(v_function || '()')
        AND (pg_get_userbyid(p.proowner) <> current_user OR EXISTS (SELECT FROM pg_trigger t WHERE t.tgfoid = p.oid AND t.tgdeferrable)));
    v_number := v_number + 1;
  END LOOP;
  PERFORM "millrace"."lock_for_watch"(p_table, to_regprocedure(v_function || '()'));
  IF to_regprocedure(v_function || '()') IS NOT NULL THEN
    EXECUTE format('DROP FUNCTION %s() CASCADE', v_function);
  END IF;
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
  -- without it, every write would fail
  IF NOT (has_function_privilege('"millrace"."record_change"'::regproc, 'EXECUTE')
      AND has_function_privilege('"millrace"."append_change"'::regproc, 'EXECUTE')) THEN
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
    FROM "millrace"."watched_tables"() w WHERE w.o_table <> table_name AND w.o_stream = v_stream AND w.o_name = v_name;

  -- Here, because the first write that created it would make all others wait.
  PERFORM "millrace"."default_retention"(v_stream);
  IF "millrace"."is_watched_as"(table_name, v_stream, v_name, v_columns, cardinality(columns), cardinality(v_keys)) THEN
    PERFORM "millrace"."hurry_changes"(t.tgfoid) FROM pg_trigger t WHERE t.tgrelid = table_name AND t.tgname = v_trigger;
    RETURN v_stream;
  END IF;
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
  -- Drizzle runs all migrations in one transaction
  PERFORM "millrace"."hurry_changes"(t.tgfoid) FROM pg_trigger t WHERE t.tgrelid = table_name AND t.tgname = v_trigger;
  RETURN v_stream;
END
$$;
