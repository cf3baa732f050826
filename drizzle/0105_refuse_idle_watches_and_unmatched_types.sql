-- Compatible with processes that know 0097_older_grants.
-- From drizzle/functions/webhooks/unmatched_type.sql
-- The first of a webhook's types or patterns that matches no described type and no recent event. Null if there is none, or if the
-- stream describes no types. Recent are the newest 1,000 events of the stream, and those of the tenant.
--
-- The answer depends on nothing that is hidden from the caller, provided that p_types has no entry beyond p_link_types.
--
-- @param p_had the types that the webhook has already, and may keep
-- @param p_link_types those of the caller's portal link; null: all. They stand for "all events", so they are never refused
-- @param p_is_customer only the tenant's events count
CREATE OR REPLACE FUNCTION "millrace"."unmatched_type"(
  p_stream_id integer,
  p_tenant text,
  p_types text[],
  p_had text[],
  p_link_types text[],
  p_is_customer boolean
) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off AS $$
DECLARE
  v_described CONSTANT text[] := ARRAY(SELECT t.type FROM "millrace"."event_types" t WHERE t.stream_id = p_stream_id);
  v_start CONSTANT bigint := (SELECT s.starts_after FROM "millrace"."streams" s WHERE s.id = p_stream_id);
BEGIN
  IF NOT EXISTS (SELECT FROM unnest(v_described) d (type) WHERE "millrace"."selects_event"(p_link_types, NULL, d.type, NULL, NULL)) THEN
    RETURN NULL;
  END IF;
  RETURN (
    WITH known (type) AS MATERIALIZED (
      SELECT unnest(v_described)
      UNION ALL
      -- read_tenant_events explains `= ANY` and the order
      (SELECT e.type FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e.tenant = ANY (ARRAY[p_tenant]) AND e."offset" > v_start
        ORDER BY e.tenant DESC, e."offset" DESC LIMIT 1000)
      UNION ALL
      (SELECT e.type FROM "millrace"."events" e WHERE NOT p_is_customer AND e.stream_id = p_stream_id AND e."offset" > v_start
        ORDER BY e."offset" DESC LIMIT 1000))
    SELECT u.entry FROM unnest(p_types) u (entry)
      WHERE (u.entry = ANY (p_had || p_link_types)) IS NOT TRUE AND NOT EXISTS (
        SELECT FROM known k WHERE k.type = u.entry OR right(u.entry, 1) = '*' AND starts_with(k.type, left(u.entry, -1)) OFFSET 0)
      LIMIT 1);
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
--
-- It refuses a trigger with rights that the table's owner lacks, unless the table's trigger already ran as that role (T6).
--
-- It also refuses a table that logical replication fills, which fires no ordinary trigger. With ENABLE ALWAYS, the first copy would
-- publish every old row as inserted, and a replica of a whole database would publish each change a second time.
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
  v_ran_as oid;
  v_lent record;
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
      '%s is filled by the subscription %I, whose changes fire no trigger: watch the table in the database that it comes from. '
      'If it has moved here, drop the subscription first', table_name, s.subname))
    FROM pg_subscription_rel r JOIN pg_subscription s ON s.oid = r.srsubid WHERE r.srrelid = ANY ("millrace"."table_parts"(table_name));
  PERFORM "millrace"."assert_argument"(false, format(
      '%s already publishes %s.* to the stream %s, and subscribers could not tell the two apart: pass another stream, or call unwatch_table for it first',
      w.o_table, v_name, v_stream))
    FROM "millrace"."watched_tables"() w JOIN pg_proc p ON p.oid = w.o_function
    WHERE w.o_table <> table_name AND w.o_stream = v_stream AND w.o_name = v_name AND "millrace"."may_publish_changes"(p.proowner);

  SELECT p.proowner INTO v_ran_as FROM pg_trigger t JOIN pg_proc p ON p.oid = t.tgfoid
    WHERE t.tgrelid = table_name AND t.tgname = v_trigger;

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
  SELECT p.proowner::regrole AS role, c.relowner::regrole AS owner, c.relnamespace::regnamespace AS schema INTO v_lent
    FROM pg_trigger t JOIN pg_proc p ON p.oid = t.tgfoid JOIN pg_class c ON c.oid = t.tgrelid
    WHERE t.tgrelid = table_name AND t.tgname = v_trigger
      AND p.proowner IS DISTINCT FROM v_ran_as AND NOT pg_has_role(c.relowner, p.proowner, 'MEMBER');
  IF FOUND THEN
    RAISE EXCEPTION USING ERRCODE = '42501', MESSAGE = format(
      'the trigger of %1$s would run as %2$s, whose rights the table''s owner %3$s could then use. '
      'Either give the table away: ALTER TABLE %1$s OWNER TO %2$s. '
      'Or give %3$s CREATE on the schema %4$s and the grants of `millrace grants --role ROLE`, which cover all of Millrace''s data, '
      'and call watch_table as that role or with the rights of both', table_name, v_lent.role, v_lent.owner, v_lent.schema);
  END IF;
  RETURN v_stream;
END
$$;
