-- Compatible with processes that know 0097_older_grants.
CREATE TABLE "millrace"."delivery_receipts" (
	"id" bigint NOT NULL,
	"at" timestamp with time zone NOT NULL,
	"bin" bigint NOT NULL,
	"first_offset" bigint NOT NULL,
	"last_offset" bigint NOT NULL,
	"version" bigint NOT NULL,
	"count" integer NOT NULL,
	"attempt" integer,
	"webhook_id" text NOT NULL,
	"entries" text NOT NULL,
	"worker" text,
	CONSTRAINT "delivery_receipts_webhook_id_bin_id_pk" PRIMARY KEY("webhook_id","bin","id")
);
--> statement-breakpoint
CREATE TABLE "millrace"."former_urls" (
	"webhook_id" text NOT NULL,
	"last_version" bigint NOT NULL,
	"url" text NOT NULL,
	"replaced_at" timestamp with time zone NOT NULL,
	"lease_token" uuid,
	CONSTRAINT "former_urls_webhook_id_last_version_pk" PRIMARY KEY("webhook_id","last_version")
);
--> statement-breakpoint
ALTER TABLE "millrace"."tenants" ADD COLUMN "links_revoked_at" timestamp with time zone;
--> statement-breakpoint
ALTER TABLE "millrace"."former_urls" ADD CONSTRAINT "former_urls_webhook_id_webhooks_id_fk" FOREIGN KEY ("webhook_id") REFERENCES "millrace"."webhooks"("id") ON DELETE cascade ON UPDATE no action;
--> statement-breakpoint
CREATE INDEX "delivery_receipts_at" ON "millrace"."delivery_receipts" USING btree ("webhook_id","at") WHERE "millrace"."delivery_receipts"."count" > 0;
--> statement-breakpoint
-- From drizzle/tables.sql
-- Table settings that src/postgres/schema can't express. When this file changes, a migration contains all of it, so every
-- statement has to be repeatable.

-- Thousands of rows are inserted and deleted here, and claims have to skip rows that vacuum hasn't removed yet. So
-- don't wait until a fifth of the table is dead.
ALTER TABLE "millrace"."messages" SET (autovacuum_vacuum_scale_factor = 0.02, autovacuum_analyze_scale_factor = 0.1);

-- Leaves room on each page for another version of every row, so that saving a webhook's progress doesn't have to
-- update indexes.
ALTER TABLE "millrace"."webhooks" SET (fillfactor = 50);

-- Requests of up to a page are stored as they are. Compressing each would cost more than all else that is written for a
-- delivery.
ALTER TABLE "millrace"."sent_requests" SET (toast_tuple_target = 8160);

-- Millrace's own streams. They are created here, so that publishing to one never has to wait for another transaction
-- that is creating it.
INSERT INTO "millrace"."streams" (name, retain_age_ms) VALUES ('millrace.webhooks', 2592000000), ('millrace.audit', 2592000000)
  ON CONFLICT (name) DO NOTHING;

-- See continue_scans.sql. A new database has no old rows.
INSERT INTO "millrace"."scans" (name, due_at)
  SELECT n, CASE WHEN starts_with(n, 'old ') AND NOT EXISTS (SELECT FROM "millrace"."streams" s WHERE s.name NOT IN ('millrace.webhooks', 'millrace.audit'))
      THEN 'infinity' ELSE '-infinity' END::timestamptz
    FROM unnest(ARRAY['deliveries', 'failed events', 'readers', 'receipts', 'old attempts', 'old deliveries', 'old notices', 'old requests']) AS n
  ON CONFLICT (name) DO NOTHING;

-- A value of this type can only be parsed in a session with the settings that Millrace's statements rely on. A statement
-- that contains one fails in other sessions before it has done anything: see src/postgres/db/settings-guard.ts.
DO $$ BEGIN
  CREATE DOMAIN "millrace"."usual_settings" AS boolean CONSTRAINT usual_settings CHECK (
    current_setting('transaction_isolation') IN ('read committed', 'read uncommitted')
    AND starts_with(current_setting('DateStyle'), 'ISO')
    AND current_setting('array_nulls') = 'on'
    AND coalesce(current_setting('plpgsql.extra_errors', true), '') IN ('', 'none')
    AND current_setting('synchronous_commit') <> 'off');
EXCEPTION WHEN duplicate_object THEN NULL;
END $$;

-- Parsing such a value also turns JIT off, before the statement is planned. That ends with the statement's own transaction.
DO $$ BEGIN
  ALTER DOMAIN "millrace"."usual_settings" ADD CONSTRAINT without_jit CHECK (set_config('jit', 'off', true) IS NOT NULL);
EXCEPTION WHEN duplicate_object THEN NULL;
END $$;
--> statement-breakpoint
-- From drizzle/functions/base/highest_number.sql
-- The highest number from a sequence that a row still has; null: there is none.
CREATE OR REPLACE FUNCTION "millrace"."highest_number"(p_sequence text) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
BEGIN
  RETURN CASE p_sequence
    WHEN 'messages_id_seq' THEN greatest(
      (SELECT max(m.id) FROM "millrace"."messages" m),
      (SELECT max(r.id) FROM "millrace"."runs" r),
      (SELECT max(d.id) FROM "millrace"."dead_letters" d),
      (SELECT max(s.run_id) FROM "millrace"."steps" s),
      (SELECT -min(f.rank) FROM "millrace"."queue_fronts" f))
    WHEN 'lock_fence' THEN (SELECT max(l.fence) FROM "millrace"."locks" l)
    WHEN 'attempts_id_seq' THEN greatest(
      (SELECT max(a.id) FROM "millrace"."attempts" a),
      -- With many quiet customers, reading the whole log costs less than a search for each. A page has about 20 webhooks.
      CASE WHEN pg_relation_size('"millrace"."successes"') < 20 * pg_relation_size('"millrace"."webhooks"')
        THEN (SELECT max(s.id) FROM "millrace"."successes" s)
        ELSE (SELECT max((SELECT max(s.id) FROM "millrace"."successes" s WHERE s.webhook_id = w.id)) FROM "millrace"."webhooks" w) END,
      CASE WHEN pg_relation_size('"millrace"."delivery_receipts"') < 20 * pg_relation_size('"millrace"."webhooks"')
        THEN (SELECT max(r.id) FROM "millrace"."delivery_receipts" r)
        ELSE (SELECT max((SELECT r.id FROM "millrace"."delivery_receipts" r
            WHERE r.webhook_id = w.id AND r.count > 0 ORDER BY r.at DESC, r.id DESC LIMIT 1))
          FROM "millrace"."webhooks" w) END)
    WHEN 'fan_outs_id_seq' THEN (SELECT max(f.id) FROM "millrace"."fan_outs" f)
    WHEN 'backlog_id_seq' THEN (SELECT max(b.id) FROM "millrace"."backlog" b)
    WHEN 'streams_id_seq' THEN (SELECT max(s.id) FROM "millrace"."streams" s)
    WHEN 'queues_id_seq' THEN (SELECT max(q.id) FROM "millrace"."queues" q)
    WHEN 'deployments_id_seq' THEN (SELECT max(d.id) FROM "millrace"."deployments" d)
  END;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/add_wait.sql
-- Returns the arguments p_entries and p_log of write_receipts for a flush that has waited p_ms, such as for a migration's lock. A delivery's
-- time is stored as its distance to the writing of its row, and the worker only knows the distance to the start of the flush.
CREATE OR REPLACE FUNCTION "millrace"."add_wait"(p_entries text[], p_log json, p_ms bigint, OUT o_entries text[], OUT o_log json)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  o_entries := ARRAY(
    SELECT (
        SELECT '[[' || string_agg(array_to_string(f.fields[:3] || (f.fields[4]::bigint + p_ms)::text || f.fields[5:], ','), '],[' ORDER BY e.n) || ']]'
          FROM unnest(string_to_array(btrim(l.entries, '[]'), '],[')) WITH ORDINALITY AS e (entry, n), string_to_array(e.entry, ',') AS f (fields))
      FROM unnest(p_entries) WITH ORDINALITY AS l (entries, n) ORDER BY l.n);
  SELECT json_agg(a.entry::jsonb || jsonb_build_object('agoMs', coalesce((a.entry ->> 'agoMs')::bigint, 0) + p_ms)) INTO o_log
    FROM json_array_elements(p_log) AS a (entry) WHERE a.entry ->> 'outcome' = 'delivered';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/is_deeper_than.sql
-- Whether a JSON text is nested deeper than p_levels. It doesn't parse the text, so no depth can exhaust the stack. Unpaired brackets
-- may count as too deep.
CREATE OR REPLACE FUNCTION "millrace"."is_deeper_than"(p_json text, p_levels integer) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_text CONSTANT text COLLATE "C" := p_json;
  v_brackets text COLLATE "C";
BEGIN
  IF octet_length(v_text) - octet_length(replace(replace(v_text, '[', ''), '{', '')) <= p_levels THEN
    RETURN false;
  END IF;
  SELECT translate(regexp_replace(string_agg(p.part, '' ORDER BY p.place), '[^][{}]+', '', 'g'), '{}', '[]')
    INTO v_brackets
    FROM string_to_table(replace(replace(v_text, E'\\\\', ''), E'\\"', ''), '"') WITH ORDINALITY AS p (part, place)
    WHERE p.place % 2 = 1;
  -- each round removes the innermost level
  FOR v_level IN 1..p_levels LOOP
    v_brackets := replace(v_brackets, '[]', '');
    EXIT WHEN v_brackets = '';
  END LOOP;
  RETURN v_brackets <> '';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/append_change.sql
-- Appends the event of an ordinary change of a row, in a fraction of the time that append takes. Returns false and does
-- nothing if anything is unusual: then record_change takes over.
--
-- @param p_stream_id from guess_stream_id
-- @param p_key as it is inside a JSON string, like p_tenant. Without a backslash, that is the text itself.
CREATE OR REPLACE FUNCTION "millrace"."append_change"(
  p_stream text,
  p_stream_id integer,
  p_type text,
  p_key text,
  p_tenant text,
  p_data text
) RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
BEGIN
  IF (octet_length(p_data) <= 400000 AND octet_length(concat(p_type, p_key, p_tenant)) <= 256 AND p_key <> ''
      AND (p_tenant IS NULL OR octet_length(p_tenant) <= 128 AND p_tenant <> ALL ('{"",.,..}'))
      AND strpos(concat(p_key, p_tenant), chr(92)) + strpos(concat(p_key, p_tenant), chr(127)) = 0
      AND coalesce(current_setting(btrim('"millrace"', '"') || '.queued', true), '') = ''
      AND NOT has_function_privilege('public', '"millrace"."append_change"'::regproc::oid, 'EXECUTE')
      AND (octet_length(p_data) <= 1024 OR NOT "millrace"."is_deeper_than"(p_data, 512))) IS NOT TRUE THEN
    RETURN false;
  END IF;
  -- The setting lists the streams for which this transaction has done what follows below. It is rolled back with a savepoint,
  -- as the lock is. A writer who forges it only makes readers miss its own events, which it can switch off anyway.
  IF strpos(current_setting(btrim('"millrace"', '"') || '.changing', true), concat(' ', p_stream, '=', p_stream_id, ' ')) > 0 THEN
    INSERT INTO "millrace"."events" (stream_id, "offset", type, key, data, published_at, tenant, origin)
      VALUES (p_stream_id, nextval('"millrace"."event_offset"'), p_type, p_key, p_data::json, clock_timestamp(), p_tenant, 'table');
    RETURN true;
  END IF;
  -- The steps of append, in their order: the statement locks the table, its condition reads the sequence and takes the lock
  -- that shows what it read, and only then comes the offset.
  INSERT INTO "millrace"."events" (stream_id, "offset", type, key, data, published_at, tenant, origin)
    SELECT s.id, nextval('"millrace"."event_offset"'), p_type, p_key, p_data::json, clock_timestamp(), p_tenant, 'table'
      FROM "millrace"."streams" s
      WHERE s.name = p_stream AND CASE
        WHEN s.id = p_stream_id AND current_setting(btrim('"millrace"', '"') || '.offsets', true) = 'continued' AND NOT starts_with(p_stream, 'millrace.')
        THEN pg_try_advisory_xact_lock_shared("millrace"."stream_lock_key"(s.id),
          (pg_sequence_last_value('"millrace"."event_offset"') & 2147483647)::integer) END;
  -- as wake_stream does, without the call
  RETURN CASE WHEN FOUND THEN CASE WHEN pg_try_advisory_xact_lock(hashtextextended('"millrace".notifies', 0))
      THEN pg_notify(btrim('"millrace"', '"') || '.wake', concat('s', p_stream_id)) IS NOT NULL
      ELSE "millrace"."leave_wake"(concat('s', p_stream_id)) IS NOT NULL END
    AND set_config(btrim('"millrace"', '"') || '.changing',
      concat(current_setting(btrim('"millrace"', '"') || '.changing', true), ' ', p_stream, '=', p_stream_id, ' '), true) IS NOT NULL
    ELSE false END;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."append_change" FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/base/passes_alone.sql
-- Whether a statement that many items share may work on this one (D6). If the item is set aside and due again, or any shared
-- statement has just been refused, it rehearses p_work and rolls that back. An item that is refused or locked is set aside.
--
-- @param p_work a constant statement that does the item's work. It gets p_name as $1, and p_numbers as $2.
CREATE OR REPLACE FUNCTION "millrace"."passes_alone"(p_kind text, p_name text, p_work text, p_numbers bigint[]) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET lock_timeout = 100 AS $$
DECLARE
  v_retry_at CONSTANT timestamptz := (SELECT a.retry_at FROM "millrace"."set_aside" a WHERE a.kind = p_kind AND a.name = p_name);
  v_table text;
  v_constraint text;
BEGIN
  IF v_retry_at > clock_timestamp() THEN
    RETURN false;
  ELSIF v_retry_at IS NULL AND NOT EXISTS (
    SELECT FROM "millrace"."set_aside" a WHERE a.kind = 'all' AND a.name = '' AND a.refused_at > now() - interval '2 seconds'
  ) THEN
    RETURN true;
  END IF;
  EXECUTE p_work USING p_name, p_numbers;
  -- Deferred constraints and triggers would otherwise only refuse the commit. The rollback defers them again.
  SET CONSTRAINTS ALL IMMEDIATE;
  RAISE SQLSTATE 'MR000';
EXCEPTION
  WHEN SQLSTATE 'MR000' THEN
    -- whether a webhook's outcomes can be saved only shows later
    DELETE FROM "millrace"."set_aside" a WHERE a.kind = p_kind AND a.name = p_name AND p_kind <> 'webhook';
    RETURN true;
  -- OTHERS leaves out a trigger's ASSERT
  WHEN OTHERS OR assert_failure THEN
    -- An outage, a conflict, a full disk, and a missing grant or migration aren't the item's fault. Whatever `isRefusal` in
    -- src/base/errors accepts must not be raised here, or the repeat would fail for all items.
    IF SQLSTATE ~ '^(08|0A000|25006|25P0[2-4]|26|40|42501|42703|42P0[15]|5[378]|55006|72|XX000|MR00[134])' THEN
      RAISE;
    -- nor is the lock of a migration or of CREATE INDEX, which the caller outwaits
    ELSIF SQLSTATE = '55P03' AND EXISTS (
      SELECT FROM pg_locks l JOIN pg_database d ON d.oid = l.database JOIN pg_class c ON c.oid = l.relation
        WHERE d.datname = current_database() AND c.relnamespace = '"millrace"'::regnamespace AND l.locktype = 'relation'
          AND l.mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
    ) THEN
      RETURN true;
    END IF;
    GET STACKED DIAGNOSTICS v_table = TABLE_NAME, v_constraint = CONSTRAINT_NAME;
    PERFORM "millrace"."note_refusal"(p_kind, p_name, SQLSTATE, v_table, v_constraint);
    RETURN false;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/audit_webhooks.sql
-- Publishes the same change of some webhooks on millrace.audit, after the caller has written their rows. p_ids and the next two arrays
-- are parallel. They are passed in, because a deleted webhook has no row. An update without fields has changed nothing.
--
-- p_old_url is the URL before an update. Like the new one, it stays out of the event (W21).
--
-- The `keyName` of p_by is stored beside `by`, because a server of 0.9.0 shows a customer all of `by` except its name.
CREATE OR REPLACE FUNCTION "millrace"."audit_webhooks"(
  p_type text,
  p_by json,
  p_fields text[],
  p_ids text[],
  p_stream_ids integer[],
  p_tenants text[],
  p_old_url text
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- the changes that the webhook's own row lists. Older ones go to `webhook_changes`
  v_kept CONSTANT integer := 50;
  v_count CONSTANT integer := coalesce(cardinality(p_ids), 0);
  -- a role whose grants were written by hand may lack these
  v_may_note CONSTANT boolean := has_table_privilege('"millrace"."webhook_changes"', 'INSERT')
    AND has_table_privilege('"millrace"."events"', 'SELECT');
  v_key_name CONSTANT text := p_by ->> 'keyName';
  v_added record;
BEGIN
  IF v_count = 0 OR p_by IS NULL OR (p_type = 'webhook.updated' AND p_fields = '{}') THEN
    RETURN;
  END IF;
  -- A role with grants of its own could always change webhooks without publishing, and has to keep working.
  IF NOT (has_function_privilege('"millrace"."append"'::regproc::oid, 'EXECUTE')
      AND has_function_privilege('"millrace"."wake_stream"(integer)', 'EXECUTE')
      AND has_table_privilege('"millrace"."streams"', 'SELECT')
      AND has_table_privilege('"millrace"."webhooks"', 'SELECT') AND has_table_privilege('"millrace"."webhooks"', 'UPDATE')) THEN
    RAISE WARNING 'the role % may not publish on millrace.audit, so this change of a webhook is not recorded', current_user
      USING HINT = 'Run `millrace grants --check`.';
    RETURN;
  END IF;
  v_added := "millrace"."append"('millrace.audit', array_fill(p_type, ARRAY[v_count]), p_ids,
    ARRAY(
      SELECT CASE WHEN v_key_name IS NULL THEN row_to_json(d)::text
          ELSE ((to_jsonb(d) #- '{by,keyName}') || jsonb_build_object('keyName', v_key_name))::text END FROM (
        SELECT c.id AS "webhookId", (SELECT s.name FROM "millrace"."streams" s WHERE s.id = c.stream_id) AS stream,
            p_fields AS fields, p_by AS "by", CASE WHEN p_fields && '{state,suspended}' THEN (
              SELECT CASE WHEN w.suspended AND p_fields = '{suspended}' THEN 'suspended' ELSE w.state END
                FROM "millrace"."webhooks" w WHERE w.id = c.id) END AS state
          FROM unnest(p_ids, p_stream_ids) AS c (id, stream_id)) d),
    array_fill(NULL::text, ARRAY[v_count]), NULL, NULL, p_tenants);
  IF v_may_note AND (p_type = 'webhook.created' OR 'url' = ANY (p_fields)) THEN
    INSERT INTO "millrace"."webhook_changes" ("offset", webhook_id, tenant, old_url, new_url)
      SELECT c."offset", c.id, c.tenant, p_old_url, (SELECT w.url FROM "millrace"."webhooks" w WHERE w.id = c.id)
        FROM unnest(v_added.o_offsets, p_ids, p_tenants) AS c ("offset", id, tenant);
  END IF;
  FOR n IN 1 .. v_count LOOP
    CONTINUE WHEN p_tenants[n] IS NOT NULL;
    IF v_may_note THEN
      INSERT INTO "millrace"."webhook_changes" ("offset", webhook_id)
        SELECT e."offset", p_ids[n] FROM "millrace"."events" e
          WHERE e.stream_id = v_added.o_stream_id
            AND e."offset" = (SELECT w.audit_offsets[v_kept] FROM "millrace"."webhooks" w WHERE w.id = p_ids[n])
        ON CONFLICT DO NOTHING;
    END IF;
    UPDATE "millrace"."webhooks" w SET audit_offsets = (v_added.o_offsets[n] || w.audit_offsets)[:v_kept] WHERE w.id = p_ids[n];
  END LOOP;
  PERFORM "millrace"."wake_stream"(v_added.o_stream_id);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/describe_change.sql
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
  v_row text[];
  v_old text;
  v_new text;
  v_missing text[];
  -- places in p_new, and negated ones in p_old
  v_left_out integer[];
BEGIN
  -- An event has at most 512 levels, of which two are around the values. A deeper value is left out like one that can't be read.
  IF greatest(pg_column_size(p_old), pg_column_size(p_new)) > 1020 THEN
    FOR i IN 1..p_listed LOOP
      IF octet_length(p_new[i]) > 1020 AND "millrace"."is_deeper_than"(p_new[i], 510) THEN
        p_new[i] := NULL;
      END IF;
      IF octet_length(p_old[i]) > 1020 AND "millrace"."is_deeper_than"(p_old[i], 510) THEN
        p_old[i] := NULL;
      END IF;
    END LOOP;
  END IF;
  v_row := coalesce(p_new, p_old);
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
-- From drizzle/functions/webhooks/receipt_bins.sql
-- The five bins of `delivery_receipts` that can have an event. write_receipts puts a row into the smallest bin that has all its
-- entries, so a look-up reads only the few rows near the event, however long the history is.
CREATE OR REPLACE FUNCTION "millrace"."receipt_bins"(p_offset bigint) RETURNS bigint[]
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN ARRAY[p_offset, p_offset OPERATOR(pg_catalog.|) 15::bigint, p_offset OPERATOR(pg_catalog.|) 255::bigint,
  p_offset OPERATOR(pg_catalog.|) 4095::bigint, p_offset OPERATOR(pg_catalog.|) 65535::bigint];
--> statement-breakpoint
-- From drizzle/functions/tenants/erase_receipts.sql
-- For an erasure: takes events out of the receipts of some webhooks. It locks rows in the order of their key, before the caller
-- locks the webhooks.
CREATE OR REPLACE FUNCTION "millrace"."erase_receipts"(p_ids text[], p_offsets bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_sort = on SET enable_nestloop = on AS $$
DECLARE
  v_bins CONSTANT bigint[] := ARRAY(SELECT DISTINCT unnest("millrace"."receipt_bins"(o)) FROM unnest(p_offsets) AS o);
  v_found record;
  v_row record;
  v_left text[];
BEGIN
  FOR v_found IN
    -- sorted apart: to take the order from the index, Postgres 14 would read all bins
    SELECT * FROM (
      SELECT r.webhook_id, r.bin, r.id FROM "millrace"."delivery_receipts" r
        WHERE r.webhook_id = ANY (p_ids) AND r.bin = ANY (v_bins)
          AND EXISTS (SELECT FROM unnest(p_offsets) AS o WHERE o BETWEEN r.first_offset AND r.last_offset OFFSET 0) OFFSET 0) r
      ORDER BY r.webhook_id, r.bin, r.id
  LOOP
    SELECT r.ctid AS row, r.count, r.entries INTO v_row FROM "millrace"."delivery_receipts" r
      WHERE r.webhook_id = v_found.webhook_id AND r.bin = v_found.bin AND r.id = v_found.id FOR UPDATE;
    CONTINUE WHEN NOT FOUND;
    v_left := ARRAY(SELECT e FROM unnest(string_to_array(btrim(v_row.entries, '[]'), '],[')) AS e
      WHERE split_part(e, ',', 1)::bigint NOT IN (SELECT unnest(p_offsets)));
    IF v_left = '{}' THEN
      DELETE FROM "millrace"."delivery_receipts" r WHERE r.ctid = v_row.row;
    ELSIF cardinality(v_left) < v_row.count THEN
      UPDATE "millrace"."delivery_receipts" r SET count = cardinality(v_left), entries = '[[' || array_to_string(v_left, '],[') || ']]'
        WHERE r.ctid = v_row.row;
    END IF;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/forget_deliveries_to.sql
-- For an erasure: removes the deliveries of some events to the webhooks for all tenants, and to those in p_webhook_ids.
-- Deliveries that were blocked by them continue. Workers may have such events in memory, so this increases
-- the version of the webhooks: the workers see that their claim is outdated, finish what they are sending, and take
-- nothing more from it. Returns whether there may be such workers.
CREATE OR REPLACE FUNCTION "millrace"."forget_deliveries_to"(p_stream_id integer, p_offsets bigint[], p_webhook_ids text[])
RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
DECLARE
  v_last CONSTANT bigint := (SELECT max(o) FROM unnest(p_offsets) AS o);
  v_ids text[] := p_webhook_ids || ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE w.stream_id = p_stream_id AND w.tenant IS NULL);
  -- a flush that passes the events during this call commits receipts that it doesn't see
  v_was_behind CONSTANT boolean := EXISTS (SELECT FROM "millrace"."webhooks" w WHERE w.id = ANY (v_ids) AND w."offset" < v_last);
  v_freed_ids text[];
  v_freed_units text[];
BEGIN
  DELETE FROM "millrace"."attempts" a WHERE a.webhook_id = ANY (v_ids) AND a."offset" = ANY (p_offsets);
  PERFORM "millrace"."erase_receipts"(v_ids, p_offsets);
  DELETE FROM "millrace"."sent_requests" r WHERE r.webhook_id = ANY (v_ids) AND r."offset" = ANY (p_offsets);
  v_ids := ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids)
        AND (w."offset" < v_last OR EXISTS (
          SELECT FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = ANY (p_offsets)) OR EXISTS (
          SELECT FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = w.id AND s."offset" = ANY (p_offsets)))
      ORDER BY w.id FOR UPDATE);
  IF cardinality(v_ids) = 0 THEN
    RETURN v_was_behind;
  END IF;
  DELETE FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = ANY (v_ids) AND s."offset" = ANY (p_offsets);
  WITH gone AS (
    DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = ANY (v_ids) AND d."offset" = ANY (p_offsets)
      RETURNING d.webhook_id, d.unit, d.state
  )
  SELECT array_agg(g.webhook_id), array_agg(g.unit) INTO v_freed_ids, v_freed_units
    FROM (SELECT DISTINCT g.webhook_id, g.unit FROM gone g WHERE g.state <> 'dead' AND g.unit IS NOT NULL) g;
  UPDATE "millrace"."deliveries" d
    SET state = 'retrying', due_at = clock_timestamp(), updated_at = clock_timestamp()
    FROM unnest(v_freed_ids, v_freed_units) AS f (id, unit)
    CROSS JOIN LATERAL (
      SELECT n."offset" FROM "millrace"."deliveries" n
        WHERE n.webhook_id = f.id AND n.unit = f.unit AND n.state <> 'dead' ORDER BY n."offset" LIMIT 1) head
    WHERE d.webhook_id = f.id AND d."offset" = head."offset" AND d.state = 'blocked';
  UPDATE "millrace"."webhooks" w SET lease_version = w.lease_version + 1 WHERE w.id = ANY (v_ids);
  PERFORM "millrace"."settle_webhook"(i.id) FROM unnest(v_ids) AS i (id);
  RETURN true;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/begin_event_erasure.sql
-- Starts to erase single events: it deletes them and their deliveries, and leaves the rest to sweep_erased. They may be gone
-- already. It ignores offsets that an event can still get. o_delivering has the webhooks that may be sending one, at most 100.
--
-- It runs with its owner's privileges, like append, because events can only be deleted by such functions.
CREATE OR REPLACE FUNCTION "millrace"."begin_event_erasure"(p_stream text, p_offsets bigint[], OUT o_events integer, OUT o_delivering text[])
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  v_stream_id integer;
  v_horizon bigint;
  v_offsets bigint[];
  v_stored bigint[];
  v_gone bigint[];
  v_ids text[] := '{}';
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."begin_event_erasure"');
  SELECT s.id INTO v_stream_id FROM "millrace"."streams" s WHERE s.name = p_stream;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  SELECT h.o_horizon INTO v_horizon FROM "millrace"."horizon"(v_stream_id) h;
  v_stored := ARRAY(SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_stream_id AND e."offset" = ANY (p_offsets));
  v_offsets := ARRAY(SELECT o FROM unnest(p_offsets) AS o WHERE o <= v_horizon UNION SELECT unnest(v_stored));

  -- Nothing says whose an event was once it is gone, so this reads the log of each of the stream's webhooks.
  v_gone := ARRAY(SELECT unnest(v_offsets) EXCEPT SELECT unnest(v_stored) EXCEPT SELECT e."offset" FROM "millrace"."erased_events" e
    WHERE e.stream_id = v_stream_id AND e."offset" = ANY (v_offsets) AND e.webhook_ids IS NOT NULL);
  IF v_gone <> '{}' THEN
    v_ids := ARRAY(
      SELECT w.id FROM "millrace"."webhooks" w
        WHERE w.stream_id = v_stream_id AND w.tenant IS NOT NULL AND (w.lease_until > clock_timestamp()
          OR EXISTS (SELECT FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = ANY (v_gone) OFFSET 0)
          OR EXISTS (SELECT FROM "millrace"."attempts" a WHERE a.webhook_id = w.id AND a."offset" = ANY (v_gone) OFFSET 0)
          OR EXISTS (SELECT FROM "millrace"."delivery_receipts" r WHERE r.webhook_id = w.id
            AND r.bin = ANY (ARRAY(SELECT DISTINCT unnest("millrace"."receipt_bins"(o)) FROM unnest(v_gone) AS o))
            AND EXISTS (SELECT FROM unnest(v_gone) AS o WHERE o BETWEEN r.first_offset AND r.last_offset OFFSET 0) OFFSET 0)
          OR EXISTS (SELECT FROM "millrace"."sent_requests" r WHERE r.webhook_id = w.id AND r."offset" = ANY (v_gone) OFFSET 0)));
  END IF;
  WITH noted AS (
    INSERT INTO "millrace"."erased_events" AS n (stream_id, "offset", due_at, notices_through, webhook_ids)
      SELECT v_stream_id, o, 'epoch', o, CASE WHEN o = ANY (v_gone) THEN v_ids ELSE ARRAY(
          SELECT w.id FROM "millrace"."webhooks" w WHERE w.stream_id = v_stream_id
            AND w.tenant = (SELECT e.tenant FROM "millrace"."events" e WHERE e.stream_id = v_stream_id AND e."offset" = o)) END
        FROM unnest(v_offsets) AS o ORDER BY o
      ON CONFLICT (stream_id, "offset") DO UPDATE SET due_at = excluded.due_at, last = false,
        notices_through = coalesce(n.notices_through, excluded.notices_through), webhook_ids = coalesce(n.webhook_ids, excluded.webhook_ids)
      RETURNING n.webhook_ids
  )
  SELECT ARRAY(SELECT DISTINCT unnest(n.webhook_ids) FROM noted n) INTO v_ids;

  o_delivering := ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids || ARRAY(SELECT a.id FROM "millrace"."webhooks" a WHERE a.stream_id = v_stream_id AND a.tenant IS NULL))
        AND w.lease_until > clock_timestamp() AND (w."offset" < (SELECT max(o) FROM unnest(v_offsets) AS o)
          OR EXISTS (SELECT FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = ANY (v_offsets) OFFSET 0))
      LIMIT 100);
  PERFORM "millrace"."forget_deliveries_to"(v_stream_id, v_offsets, v_ids);
  DELETE FROM "millrace"."events" e WHERE e.stream_id = v_stream_id AND e."offset" = ANY (v_stored);
  GET DIAGNOSTICS o_events = ROW_COUNT;
  DELETE FROM "millrace"."webhook_changes" c WHERE p_stream = 'millrace.audit' AND c."offset" = ANY (v_stored);
  -- waits for whoever has read them and is creating their runs, so that the next step finds those
  PERFORM FROM "millrace"."job_triggers" t
    WHERE t.stream_id = v_stream_id AND t.consumer IS NULL AND t."offset" < (SELECT max(o) FROM unnest(v_stored) AS o)
    ORDER BY t.queue_id, t.cancels FOR SHARE;
  DELETE FROM "millrace"."cancellations" c WHERE c."offset" = ANY (v_stored)
    AND c.queue_id = ANY (ARRAY(SELECT t.queue_id FROM "millrace"."job_triggers" t WHERE t.stream_id = v_stream_id AND t.cancels));
  -- if the caller doesn't finish, housekeeping continues within a minute
  PERFORM "millrace"."wake_stream"(s.id) FROM "millrace"."streams" s WHERE s.name = 'millrace.webhooks';
END
$$;

REVOKE ALL ON FUNCTION "millrace"."begin_event_erasure"(text, bigint[]) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/webhooks/begin_resend.sql
-- Saves what a seek of a locked webhook back to p_offset is about to delete, so that end_resend can restore it (W23). The deliveries go to
-- `saved_deliveries`. Returns the rest, as the value for `webhooks.resend`.
CREATE OR REPLACE FUNCTION "millrace"."begin_resend"(p_id text, p_offset bigint) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- after a failover, a webhook can be beyond this, and a stop must not take it past new events
  v_last CONSTANT bigint := "millrace"."last_offset"();
  v_covering CONSTANT bigint := (SELECT max(s.after) FROM "millrace"."webhook_spans" s WHERE s.webhook_id = p_id AND s.after <= p_offset);
  -- before its first span, a webhook has selected nothing, and no event has an empty type
  v_spans jsonb := CASE WHEN v_covering IS NULL
    THEN jsonb_build_array(jsonb_build_object('after', p_offset, 'skipped', false, 'types', ARRAY[''])) ELSE '[]' END;
BEGIN
  INSERT INTO "millrace"."saved_deliveries" (webhook_id, "offset", delivery, is_owed)
    SELECT p_id, d."offset", CASE WHEN d.answer_attempt_id IS NULL THEN to_json(d) ELSE "millrace"."with_answer"(to_json(d)) END, d.state <> 'dead'
      FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" > p_offset
    -- No event has the offset 0. This row lets forget_resends find a resend that has saved nothing else.
    UNION ALL SELECT w.id, 0, NULL, false FROM "millrace"."webhooks" w WHERE w.id = p_id;
  -- a filter stays text, because jsonb would reorder it, and can't hold all JSON
  SELECT v_spans || coalesce(jsonb_agg(jsonb_build_object(
      'after', s.after, 'skipped', s.skipped, 'types', s.types, 'filter', s.filter::text, 'taken', s.taken)), '[]')
    INTO v_spans FROM "millrace"."webhook_spans" s WHERE s.webhook_id = p_id AND s.after >= coalesce(v_covering, p_offset);
  RETURN (
    SELECT jsonb_build_object('after', p_offset, 'origin', least(w."offset", v_last), 'spans', v_spans,
        'settled', CASE WHEN w."offset" < v_last THEN w.settled END,
        'startedAt', to_char(clock_timestamp() AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'), 'total', c.o_count, 'totalCapped', c.o_capped)
      FROM "millrace"."webhooks" w CROSS JOIN LATERAL "millrace"."count_resent"(w.stream_id, w.tenant, w.types, p_offset, w."offset") c
      WHERE w.id = p_id);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/may_lease.sql
-- False while a webhook is set aside, because Postgres refuses its outcomes or any change of its row (D6).
CREATE OR REPLACE FUNCTION "millrace"."may_lease"(p_id text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  -- it writes what lease_webhooks does, because a constraint or a trigger may depend on any of it
  RETURN "millrace"."passes_alone"('webhook', p_id, $sql$UPDATE "millrace"."webhooks" w
    SET lease_token = gen_random_uuid(), lease_until = clock_timestamp() + interval '30 seconds', lease_version = w.lease_version + 1
    WHERE w.ctid = (SELECT l.ctid FROM "millrace"."webhooks" l WHERE l.id = $1 FOR UPDATE SKIP LOCKED)$sql$, NULL);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/forget_former_urls.sql
-- Deletes the former URLs of a webhook that no receipt names, unless the worker that had one can still write a receipt. It waits for
-- no lock. It is one statement, so it sees a worker's last receipts together with the end of its lease.
--
-- Versions have no index, so it searches the time in which the webhook had the URL. Only if that has no receipt, it adds an hour on
-- each side, for a clock that was set back.
CREATE OR REPLACE FUNCTION "millrace"."forget_former_urls"(p_webhook_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  DELETE FROM "millrace"."former_urls" f WHERE f.ctid = ANY (ARRAY(
    SELECT u.ctid FROM "millrace"."former_urls" u
      LEFT JOIN LATERAL (
        SELECT b.last_version, b.replaced_at FROM "millrace"."former_urls" b
          WHERE b.webhook_id = p_webhook_id AND b.last_version < u.last_version ORDER BY b.last_version DESC LIMIT 1) previous ON true
      WHERE u.webhook_id = p_webhook_id
        AND (u.lease_token = (SELECT w.lease_token FROM "millrace"."webhooks" w WHERE w.id = p_webhook_id)) IS NOT TRUE
        AND NOT EXISTS (
          SELECT FROM unnest('{0,1 hour}'::interval[]) AS m (margin) WHERE (
            SELECT r.version <= u.last_version FROM "millrace"."delivery_receipts" r
              WHERE r.webhook_id = p_webhook_id AND r.count > 0 AND r.at >= coalesce(previous.replaced_at - m.margin, '-infinity')
                AND r.version > coalesce(previous.last_version, -1)
                AND (r.version <= u.last_version OR r.at > u.replaced_at + m.margin)
              ORDER BY r.at LIMIT 1) OFFSET 0)
      FOR UPDATE OF u SKIP LOCKED));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/tidy_receipts.sql
-- Checks about p_limit rows of receipts after p_position, and deletes those whose webhook or whose events are gone. After a webhook's
-- receipts come its former URLs. Returns the next position; null at the end. It waits for no lock.
--
-- It reads no block of offsets beyond the last event that was trimmed.
CREATE OR REPLACE FUNCTION "millrace"."tidy_receipts"(p_position text[], p_limit integer) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_id text := coalesce(p_position[1], '');
  -- the bin and id of the last row that was checked; null: the webhook is done
  v_after bigint[] := p_position[2:3];
  v_left integer := p_limit;
  v_webhook record;
  v_page record;
BEGIN
  WHILE v_left > 0 LOOP
    IF v_after[1] IS NULL THEN
      v_id := least(
        (SELECT r.webhook_id FROM "millrace"."delivery_receipts" r WHERE r.webhook_id > v_id ORDER BY r.webhook_id, r.bin LIMIT 1),
        (SELECT u.webhook_id FROM "millrace"."former_urls" u WHERE u.webhook_id > v_id ORDER BY u.webhook_id LIMIT 1));
      IF v_id IS NULL THEN
        RETURN NULL;
      END IF;
    END IF;
    SELECT w.stream_id, w.tenant, s.starts_after, greatest(s.deleted_through, s.starts_after) AS through INTO v_webhook
      FROM "millrace"."webhooks" w JOIN "millrace"."streams" s ON s.id = w.stream_id WHERE w.id = v_id;
    SELECT count(*), max(ARRAY[r.bin, r.id]) AS last, array_agg(r.row) FILTER (WHERE CASE
          WHEN v_webhook.stream_id IS NULL OR r.last_offset <= v_webhook.starts_after THEN true
          WHEN r.first_offset > v_webhook.through THEN false
          -- retention leaves gaps behind a reader that it waits for
          ELSE ((SELECT f.o_first FROM "millrace"."first_event"(v_webhook.stream_id, v_webhook.tenant, r.first_offset - 1) f)
            <= r.last_offset) IS NOT TRUE END) AS gone INTO v_page
      FROM (
        SELECT r.ctid AS row, r.bin, r.id, r.first_offset, r.last_offset FROM "millrace"."delivery_receipts" r
          WHERE r.webhook_id = v_id AND (r.bin, r.id) > (coalesce(v_after[1], -1), coalesce(v_after[2], 0))
            AND r.bin <= CASE v_webhook.through WHEN 0 THEN -1 ELSE coalesce(v_webhook.through | 65535, 9223372036854775807) END
          ORDER BY r.bin, r.id LIMIT v_left) r;
    IF v_page.gone IS NOT NULL THEN
      DELETE FROM "millrace"."delivery_receipts" r WHERE r.ctid = ANY (ARRAY(
        SELECT o.ctid FROM "millrace"."delivery_receipts" o WHERE o.ctid = ANY (v_page.gone) FOR UPDATE SKIP LOCKED));
    END IF;
    v_after := CASE WHEN v_page.count = v_left THEN v_page.last END;
    IF v_after IS NULL THEN
      PERFORM "millrace"."forget_former_urls"(v_id);
    END IF;
    v_left := v_left - greatest(v_page.count, 5);
  END LOOP;
  RETURN ARRAY[v_id] || v_after::text[];
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/continue_scans.sql
-- Takes one step of each scan that is due, and that no other call is at. A scan that has finished starts again after 20 hours, so
-- that every run of a daily cron has one. Those of old rows only run once. o_removed counts dead letters.
CREATE OR REPLACE FUNCTION "millrace"."continue_scans"(p_limit integer, OUT o_removed integer, OUT o_more boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
DECLARE
  v_scan record;
  v_position text[];
BEGIN
  o_removed := 0;
  o_more := false;
  FOR v_scan IN SELECT s.name, s.position FROM "millrace"."scans" s WHERE s.due_at <= now() ORDER BY s.name FOR UPDATE SKIP LOCKED LOOP
    -- the scan of deliveries begins with the saved ones
    IF (SELECT "millrace"."forget_resends"(p_limit) >= p_limit WHERE v_scan.name = 'deliveries' AND v_scan.position[1] IS NULL) THEN
      v_position := '{}';
    ELSIF v_scan.name = 'deliveries' THEN
      SELECT t.o_position, t.o_removed INTO v_position, o_removed FROM "millrace"."tidy_deliveries"(v_scan.position, p_limit) t;
    ELSIF v_scan.name = 'failed events' THEN
      v_position := CASE WHEN "millrace"."forget_failed_events"(p_limit) THEN '{}'::text[] END;
    ELSIF v_scan.name = 'receipts' THEN
      v_position := "millrace"."tidy_receipts"(v_scan.position, p_limit);
    ELSIF v_scan.name = 'readers' THEN
      v_position := "millrace"."forget_readers"(v_scan.position, p_limit);
    ELSE
      v_position := "millrace"."trace_old_failures"(v_scan.name, v_scan.position, p_limit);
    END IF;
    UPDATE "millrace"."scans" s SET position = v_position, due_at = CASE
        WHEN v_position IS NOT NULL THEN s.due_at WHEN starts_with(s.name, 'old ') THEN 'infinity' ELSE now() + interval '20 hours' END
      WHERE s.name = v_scan.name;
    o_more := o_more OR v_position IS NOT NULL;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/without_repeats.sql
-- Returns a webhook's unread events p_offsets without those that had arrived before its resend began, in order. Nobody misses a
-- repeat (U3). The events are still stored.
CREATE OR REPLACE FUNCTION "millrace"."without_repeats"(p_id text, p_offsets bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_resend record;
BEGIN
  SELECT w.stream_id, r.* INTO v_resend FROM "millrace"."webhooks" w
    CROSS JOIN LATERAL jsonb_to_record(w.resend) AS r (after bigint, origin bigint, settled jsonb, spans jsonb)
    WHERE w.id = p_id AND w.resend IS NOT NULL;
  IF NOT FOUND THEN
    RETURN p_offsets;
  END IF;
  RETURN ARRAY(
    WITH spans AS MATERIALIZED (
      SELECT s.after, lead(s.after) OVER (ORDER BY s.after) AS through, s.skipped, s.types, s.filter::json AS filter, s.taken
        FROM jsonb_to_recordset(v_resend.spans) AS s (after bigint, skipped boolean, types text[], filter text, taken bigint[]))
    SELECT o."offset" FROM unnest(p_offsets) AS o ("offset")
      WHERE (CASE WHEN o."offset" > v_resend.after AND "millrace"."is_past"(o."offset", v_resend.origin, v_resend.settled)
          AND (SELECT d.delivery FROM "millrace"."saved_deliveries" d WHERE d.webhook_id = p_id AND d."offset" = o."offset") IS NULL
        THEN (
          SELECT CASE WHEN o."offset" = ANY (s.taken) THEN true WHEN s.skipped THEN false ELSE (
              SELECT "millrace"."selects_event"(s.types, s.filter, e.type, e.key, e.data) FROM "millrace"."events" e
                WHERE e.stream_id = v_resend.stream_id AND e."offset" = o."offset") END
            FROM spans s WHERE s.after < o."offset" AND (s.through < o."offset") IS NOT TRUE) END) IS NOT TRUE
      ORDER BY o."offset");
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/delete_events.sql
-- Deletes events that the caller has locked, and returns how many. Each reader that hasn't read some gets them as `missed` (U3), and
-- the operator gets an alert: once until the reader moves, and at most once an hour. p_offsets is in order, and p_tenants has their
-- tenants. It waits for the stream's row and its retention lock, which expire_events has already.
--
-- Agents are told, too. If an agent's oldest event is being retried, the agent has already passed it, and is told before its next event.
CREATE OR REPLACE FUNCTION "millrace"."delete_events"(p_stream_id integer, p_offsets bigint[], p_tenants text[]) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_last CONSTANT bigint := p_offsets[cardinality(p_offsets)];
  v_now CONSTANT timestamptz := clock_timestamp();
  v_may_alert CONSTANT boolean := "millrace"."may_alert"();
  v_agents CONSTANT boolean := (SELECT s.agents FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  -- Retention locks rows of `reader_states` in no one order. So a trim keeps it out before it locks a row that both may need.
  v_retention CONSTANT bigint := (SELECT "millrace"."key_lock"(0, E'\nretention ' || s.name) FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  v_losses record;
  v_alerts json[] := '{}';
BEGIN
  IF v_last IS NULL THEN
    RETURN 0;
  END IF;
  PERFORM pg_advisory_xact_lock_shared(v_retention) WHERE v_agents;
  -- A rebuild has to know of every deletion (C4). So a trim waits for the row, and retention has locked it already.
  UPDATE "millrace"."streams" s SET is_trimmed = true, deleted_through = v_last
    WHERE s.id = p_stream_id AND coalesce(s.deleted_through, 0) < v_last;
  -- locks the stream before its webhooks, in the same order as closing it to agents
  UPDATE "millrace"."streams" s SET trimmed_through = v_last WHERE s.id = p_stream_id AND s.agents AND s.trimmed_through < v_last;
  SELECT array_agg(o.o_kind) AS kinds, array_agg(o.o_tenant) AS tenants, array_agg(o.o_name) AS names, array_agg(o.o_offset) AS places,
      array_agg(cardinality(m.offsets)) AS counts, array_agg(m.offsets[cardinality(m.offsets)]) AS lasts
    INTO v_losses FROM "millrace"."owed_events"(p_stream_id, p_offsets, p_tenants, false) o
    CROSS JOIN LATERAL (
      SELECT CASE o.o_kind WHEN 'webhook' THEN "millrace"."without_repeats"(o.o_name, o.o_offsets) ELSE o.o_offsets END AS offsets OFFSET 0) m
    WHERE m.offsets <> '{}';
  IF v_losses.names IS NOT NULL THEN
    PERFORM pg_advisory_xact_lock_shared(v_retention);
    WITH noted AS (
      INSERT INTO "millrace"."reader_states" AS r (
          stream_id, kind, tenant, name, missed, missed_lately, missed_through, missed_at, loss_reported_offset, loss_reported_at)
        SELECT p_stream_id, l.kind, l.tenant, l.name, l.count, l.count, l.last, v_now, l.place,
            -- the consumers of tenants aren't the operator's concern
            CASE WHEN v_may_alert AND (l.kind <> 'consumer' OR l.tenant = '') THEN v_now END
          FROM unnest(v_losses.kinds, v_losses.tenants, v_losses.names, v_losses.places, v_losses.counts, v_losses.lasts)
            AS l (kind, tenant, name, place, count, last)
          ORDER BY l.kind, l.tenant, l.name
        ON CONFLICT (stream_id, kind, tenant, name) DO UPDATE
          SET missed = r.missed + excluded.missed, missed_at = v_now, missed_through = greatest(r.missed_through, excluded.missed_through),
            missed_lately = excluded.missed + CASE WHEN excluded.loss_reported_offset < r.missed_through THEN r.missed_lately ELSE 0 END,
            (loss_reported_offset, loss_reported_at) = (
              SELECT CASE WHEN a.is_due THEN excluded.loss_reported_offset ELSE r.loss_reported_offset END,
                  CASE WHEN a.is_due THEN v_now ELSE r.loss_reported_at END
                FROM (SELECT excluded.loss_reported_at IS NOT NULL AND (r.loss_reported_at IS NULL
                  OR r.loss_reported_offset <> excluded.loss_reported_offset AND r.loss_reported_at <= v_now - interval '1 hour') AS is_due) a)
        RETURNING r.kind, r.tenant, r.name, r.missed, r.loss_reported_at
    )
    SELECT coalesce(array_agg("millrace"."reader_alert"(p_stream_id, n.kind, n.name, 'missed', v_now, n.missed)), '{}')
      INTO v_alerts FROM noted n
      -- the subquery sees the row as it was
      WHERE CASE WHEN n.loss_reported_at = v_now THEN v_now IS DISTINCT FROM (
        SELECT r.loss_reported_at FROM "millrace"."reader_states" r
          WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_stream_id, n.kind, n.tenant, n.name)) END;
    UPDATE "millrace"."webhooks" w SET lost_through = greatest(w.lost_through, v_last, w."offset" + 1)
      WHERE v_agents AND w.owner IS NOT NULL
        AND w.id = ANY (ARRAY(SELECT l.name FROM unnest(v_losses.kinds, v_losses.names) AS l (kind, name) WHERE l.kind = 'webhook'));
  END IF;
  DELETE FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" = ANY (p_offsets);
  IF (SELECT s.name FROM "millrace"."streams" s WHERE s.id = p_stream_id) = 'millrace.audit' THEN
    DELETE FROM "millrace"."webhook_changes" c WHERE c."offset" = ANY (p_offsets);
  END IF;
  PERFORM "millrace"."append_alerts"(array_fill('reader.behind'::text, ARRAY[cardinality(v_alerts)]), v_alerts);
  PERFORM "millrace"."advance_start"(p_stream_id);
  RETURN cardinality(p_offsets);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/describe_alerts.sql
-- The step of write_outcomes that adds to each alert what a mail about the endpoint needs. The arrays are parallel, and so is the
-- result. The webhooks p_ids are locked, and already written. p_log is that of write_outcomes.
--
-- The stored `url` is the one that the webhook shows: it has no credentials, and for Slack and Discord only the origin (W12).
CREATE OR REPLACE FUNCTION "millrace"."describe_alerts"(p_types text[], p_ids text[], p_data text[], p_log json) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_iso CONSTANT text := 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"';
  -- the last failure of each webhook
  v_failures jsonb;
BEGIN
  IF 'webhook.disabled' = ANY (p_types) THEN
    -- requests that were open beside the one that has disabled the webhook can end later
    SELECT jsonb_object_agg(a.entry ->> 'id', a.entry ORDER BY a.entry ->> 'outcome' = 'disabled', a.place) INTO v_failures
      FROM json_array_elements(p_log) WITH ORDINALITY AS a (entry, place) WHERE a.entry ->> 'outcome' <> 'delivered';
  END IF;
  RETURN ARRAY(
    SELECT (a.data::jsonb || jsonb_build_object('url', w.url, 'description', w.description) || CASE a.type
          -- a 410 disables a webhook that hasn't failed before
          WHEN 'webhook.disabled' THEN jsonb_build_object('failingSince', coalesce(w.since, to_char(clock_timestamp() AT TIME ZONE 'UTC', v_iso)),
            'status', v_failures -> a.id -> 'status', 'error', v_failures -> a.id -> 'error')
          WHEN 'webhook.exhausted' THEN jsonb_build_object('failingSince', w.since)
          ELSE '{}' END)::text
      FROM unnest(p_types, p_ids, p_data) WITH ORDINALITY AS a (type, id, data, place)
      LEFT JOIN LATERAL (
        SELECT w.url, w.description, to_char(w.failing_since AT TIME ZONE 'UTC', v_iso) AS since
          FROM "millrace"."webhooks" w WHERE w.id = a.id OFFSET 0) w ON true
      ORDER BY a.place);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/end_resend.sql
-- Ends a webhook's resend (W23). The events that the resend has sent stay delivered, and all others are again what they were
-- before the seek. Returns whether a resend was running.
--
-- The rows that the resend has written up to p_kept_through stay, because a seek keeps earlier retries. So do those of events that the
-- webhook owes anyway.
--
-- The lease stays, so that its worker can save the new events that it has sent. That worker notices the version, and without_dropped_rows
-- keeps it from writing the repeats again. The lease only ends if the worker's next save could undo what is restored here.
CREATE OR REPLACE FUNCTION "millrace"."end_resend"(p_id text, p_kept_through bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- harmlessStep of src/webhooks/engine/claim/versions.ts
  v_harmless_step CONSTANT integer := 65536;
  v_webhook record;
  v_resend record;
  v_dropped bigint[];
  v_undone_after bigint;
  v_offset bigint;
  v_keeps_lease boolean;
BEGIN
  SELECT w.stream_id, w."offset", w.settled::jsonb AS settled, w.resend INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id FOR UPDATE;
  IF "millrace"."resend_of"(p_id, 1) IS NULL THEN
    RETURN false;
  END IF;
  SELECT * INTO v_resend FROM jsonb_to_record(v_webhook.resend) AS r (after bigint, origin bigint, settled jsonb, spans jsonb);
  DELETE FROM "millrace"."saved_deliveries" s
    WHERE s.webhook_id = p_id AND CASE WHEN "millrace"."is_past"(s."offset", v_webhook."offset", v_webhook.settled)
      THEN EXISTS (SELECT FROM "millrace"."sent_events"(p_id, s."offset" - 1, s."offset"))
        -- a deleted event without a row was sent, or counts as missed (U3)
        OR coalesce((SELECT true FROM "millrace"."events" e WHERE e.stream_id = v_webhook.stream_id AND e."offset" = s."offset"),
          (SELECT true FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = s."offset")) IS NULL END;
  v_dropped := ARRAY(
    SELECT d."offset" FROM "millrace"."deliveries" d
      WHERE d.webhook_id = p_id AND d."offset" > greatest(v_resend.after, p_kept_through) AND coalesce(
        -- A dead letter that was asked for is queued anew if it has died again: that request may have begun before the endpoint was fixed.
        (SELECT NOT s.is_owed OR (d.state = 'dead' AND s.delivery ->> 'state' = 'dead') IS TRUE
          FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id AND s."offset" = d."offset"),
        "millrace"."is_past"(d."offset", v_resend.origin, v_resend.settled))
      ORDER BY d."offset");
  -- up to here, the resend has sent all that it selects, so its own spans are right
  v_undone_after := least(v_webhook."offset", v_dropped[1] - 1, (
    SELECT s."offset" - 1 FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id ORDER BY s."offset" LIMIT 1));
  -- unless it may select less than the webhook did, which would make delivered events look skipped
  IF EXISTS (
      SELECT FROM jsonb_to_recordset(v_resend.spans) AS o (types text[], filter text), "millrace"."webhook_spans" s
        WHERE s.webhook_id = p_id AND s.after >= v_resend.after AND (s.types IS NOT NULL OR s.filter IS NOT NULL)
          AND o.types IS DISTINCT FROM ARRAY[''] AND (s.types, s.filter::text) IS DISTINCT FROM (o.types, o.filter)) THEN
    v_undone_after := v_resend.after;
  END IF;
  IF v_undone_after < v_resend.origin THEN
    PERFORM "millrace"."restore_spans"(p_id, v_resend.spans, v_undone_after, v_resend.origin, v_dropped);
  END IF;
  DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = ANY (v_dropped);
  v_offset := greatest(v_webhook."offset", v_resend.origin);
  -- the worker would overwrite `settled`, and could give the unit of a restored retry a second head
  v_keeps_lease := "millrace"."join_settled"(v_offset, v_resend.settled, NULL) IS NULL AND NOT EXISTS (
    SELECT FROM "millrace"."saved_deliveries" s
      WHERE s.webhook_id = p_id AND s.is_owed AND s.delivery IS NOT NULL
        AND (SELECT true FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = s."offset") IS NULL);
  UPDATE "millrace"."webhooks" w
    SET "offset" = v_offset, settled = "millrace"."join_settled"(v_offset, v_resend.settled, v_webhook.settled), resend = NULL,
      lease_token = CASE WHEN v_keeps_lease THEN w.lease_token END, lease_until = CASE WHEN v_keeps_lease THEN w.lease_until END,
      lease_version = w.lease_version + CASE WHEN v_keeps_lease THEN v_harmless_step ELSE 1 END, updated_at = clock_timestamp()
    WHERE w.id = p_id;
  PERFORM "millrace"."restore_deliveries"(p_id);
  PERFORM "millrace"."settle_webhook"(p_id);
  RETURN true;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/erase_tenant.sql
-- One step of erasing a tenant. It deletes at most p_rows of each kind, so that it doesn't hold locks for long.
-- Call it until it returns that all is done. You can stop and repeat this at any time. It only finishes when all
-- transactions have ended that published before the erasure started; o_idle means that there is nothing else left
-- to do.
--
-- It runs with its owner's privileges, like append, because events can only be deleted by such functions.
--
-- Steps take turns on the tenant's row. It deletes deliveries before it locks their webhooks: see docs/contributing/locks.md.
CREATE OR REPLACE FUNCTION "millrace"."erase_tenant"(
  p_tenant text,
  p_rows integer,
  OUT o_events bigint,
  OUT o_webhooks bigint,
  OUT o_done boolean,
  OUT o_idle boolean
)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  v_through bigint;
  v_notices bigint;
  v_own integer;
  v_audit integer;
  v_horizon bigint;
  v_undecided boolean;
  v_rows bigint;
  v_more boolean := false;
  v_page record;
  v_failed tid[];
  v_ids text[];
  v_is_quoted boolean;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."erase_tenant"');
  o_events := 0;
  o_webhooks := 0;
  o_done := false;
  o_idle := false;
  SELECT t.erase_through, t.notices_through INTO v_through, v_notices
    FROM "millrace"."tenants" t WHERE t.name = p_tenant AND t.erasing_since IS NOT NULL FOR UPDATE;
  IF NOT FOUND THEN
    o_done := true;
    RETURN;
  END IF;
  -- before the queries below, so that they see everything that is committed by now
  v_undecided := "millrace"."is_undecided"(v_through);

  -- its webhooks, but first their failed deliveries, because there can be many
  v_ids := ARRAY(SELECT w.o_id FROM "millrace"."webhooks_of_tenants"(ARRAY[p_tenant]) w);
  DELETE FROM "millrace"."deliveries" d USING (
      SELECT o.webhook_id, o."offset" FROM "millrace"."deliveries" o WHERE o.webhook_id = ANY (v_ids) LIMIT p_rows) old
    WHERE d.webhook_id = old.webhook_id AND d."offset" = old."offset";
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_rows >= p_rows;
  DELETE FROM "millrace"."saved_deliveries" s USING (
      SELECT o.webhook_id, o."offset" FROM "millrace"."saved_deliveries" o WHERE o.webhook_id = ANY (v_ids) LIMIT p_rows) old
    WHERE s.webhook_id = old.webhook_id AND s."offset" = old."offset";
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."attempts" a WHERE a.id IN (
    SELECT o.id FROM "millrace"."attempts" o WHERE o.webhook_id = ANY (v_ids) LIMIT p_rows);
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."successes" s USING (
      SELECT o.webhook_id, o.id FROM "millrace"."successes" o WHERE o.webhook_id = ANY (v_ids) LIMIT p_rows) old
    WHERE s.webhook_id = old.webhook_id AND s.id = old.id;
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."delivery_receipts" r WHERE r.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."delivery_receipts" o WHERE o.webhook_id = ANY (v_ids)
      ORDER BY o.webhook_id, o.bin, o.id LIMIT p_rows FOR UPDATE));
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  -- also the requests with its events to webhooks for all customers
  DELETE FROM "millrace"."sent_requests" r WHERE r.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."sent_requests" o WHERE o.webhook_id = ANY (v_ids)
    UNION ALL SELECT o.ctid FROM "millrace"."sent_requests" o WHERE o.tenant = p_tenant LIMIT p_rows));
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."skipped_events" k USING (
      SELECT o.webhook_id, o."offset" FROM "millrace"."skipped_events" o WHERE o.webhook_id = ANY (v_ids) LIMIT p_rows) old
    WHERE k.webhook_id = old.webhook_id AND k."offset" = old."offset";
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  IF NOT v_more THEN
    DELETE FROM "millrace"."webhooks" w WHERE w.id = ANY (v_ids[:p_rows]);
    GET DIAGNOSTICS o_webhooks = ROW_COUNT;
    v_more := o_webhooks >= p_rows;
  END IF;

  v_more := "millrace"."erase_runs"(p_tenant, p_rows) OR v_more;
  DELETE FROM "millrace"."offsets" o WHERE o.tenant = p_tenant;
  DELETE FROM "millrace"."publish_keys" k USING (
      SELECT o.stream_id, o.key FROM "millrace"."publish_keys" o
        WHERE o.tenant = p_tenant AND o.offsets[1] <= v_through LIMIT p_rows) old
    WHERE k.stream_id = old.stream_id AND k.key = old.key;
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."receipts" r WHERE r.id = ANY (ARRAY(
    SELECT o.id FROM "millrace"."receipts" o WHERE o.tenant = p_tenant LIMIT p_rows));
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;

  -- Events that Millrace has published about the tenant's webhooks, and about deliveries of its events to other
  -- webhooks. They can only be found while the tenant's events exist, or their rows in `failed_events`.
  SELECT s.id INTO v_own FROM "millrace"."streams" s WHERE s.name = 'millrace.webhooks';
  SELECT h.o_horizon, h.o_horizon < h.o_last OR v_undecided INTO v_horizon, v_undecided FROM "millrace"."horizon"(v_own) h;
  -- The second kind has no index. Once `failed_events` is complete, it shows whether there can be any.
  v_is_quoted := EXISTS (SELECT FROM "millrace"."failed_events" f WHERE f.tenant = p_tenant)
    OR EXISTS (SELECT FROM "millrace"."scans" s WHERE s.name = 'old notices' AND s.due_at <> 'infinity');
  SELECT max(n."offset") AS "offset", count(*) AS rows, array_agg(n."offset") FILTER (
      WHERE n.tenant = p_tenant OR (n.type = 'webhook.exhausted' AND (
        SELECT p_tenant = coalesce(
            (SELECT e.tenant FROM "millrace"."events" e WHERE e.stream_id = s.id AND e."offset" = (n.data ->> 'offset')::bigint),
            (SELECT f.tenant FROM "millrace"."failed_events" f WHERE f.stream_id = s.id AND f."offset" = (n.data ->> 'offset')::bigint LIMIT 1))
          FROM "millrace"."streams" s WHERE s.name = n.data ->> 'stream'))
    ) AS offsets INTO v_page
    FROM (
      (SELECT e."offset", e.type, e.data, e.tenant FROM "millrace"."events" e
        WHERE v_is_quoted AND e.stream_id = v_own AND e."offset" > v_notices AND e."offset" <= v_horizon
        ORDER BY e."offset" LIMIT p_rows)
      UNION ALL
      -- without statistics, a range of offsets would make the primary key look better than the index of tenants
      (SELECT e."offset", e.type, e.data, e.tenant FROM "millrace"."events" e
        WHERE NOT v_is_quoted AND e.tenant = p_tenant AND e.stream_id = v_own AND e."offset" + 0 BETWEEN v_notices + 1 AND v_horizon
        ORDER BY e."offset" LIMIT p_rows)) n;
  PERFORM "millrace"."forget_deliveries"(v_own, v_page.offsets) WHERE v_page.offsets IS NOT NULL;
  -- the runs that these events have started, and those that they have called, become the tenant's, for the next step
  IF v_page.offsets IS NOT NULL THEN
    INSERT INTO "millrace"."runs" AS r (id, queue_id, tenant)
      SELECT u.id, u.queue_id, p_tenant FROM (
        SELECT t.id, coalesce((SELECT o.queue_id FROM "millrace"."runs" o WHERE o.id = t.id),
            (SELECT m.queue_id FROM "millrace"."messages" m WHERE m.id = t.id)) AS queue_id
          FROM unnest(("millrace"."run_tree"(ARRAY(
            SELECT e.run_id FROM "millrace"."run_events" e WHERE e.stream_id = v_own AND e."offset" = ANY (v_page.offsets)), true)).o_ids) AS t (id)) u
        WHERE u.queue_id IS NOT NULL ORDER BY u.id
      ON CONFLICT (id) DO UPDATE SET tenant = p_tenant WHERE r.tenant IS NULL;
    v_more := v_more OR FOUND;
  END IF;
  DELETE FROM "millrace"."events" e WHERE e.stream_id = v_own AND e."offset" = ANY (v_page.offsets);
  UPDATE "millrace"."tenants" t SET notices_through = v_page."offset"
    WHERE t.name = p_tenant AND v_page.rows > 0;
  IF v_page.rows >= p_rows THEN
    RETURN;
  END IF;

  -- Its webhooks could be changed until they were deleted, so their history goes on after v_through. It isn't counted.
  SELECT s.id INTO v_audit FROM "millrace"."streams" s WHERE s.name = 'millrace.audit';
  DELETE FROM "millrace"."webhook_changes" c WHERE c."offset" = ANY (ARRAY(
    SELECT o."offset" FROM "millrace"."webhook_changes" o WHERE o.tenant = p_tenant LIMIT p_rows));
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  v_failed := ARRAY(
    SELECT f.ctid FROM "millrace"."failed_events" f WHERE f.tenant = p_tenant AND f."offset" <= v_through LIMIT p_rows FOR UPDATE);
  FOR v_page IN
    SELECT p.stream_id, array_agg(p."offset") AS offsets FROM (
      (SELECT e.stream_id, e."offset" FROM "millrace"."events" e
        WHERE e.tenant = p_tenant AND e."offset" <= v_through ORDER BY e.stream_id, e."offset" LIMIT p_rows)
      UNION (SELECT e.stream_id, e."offset" FROM "millrace"."events" e
        WHERE e.tenant = ANY (ARRAY[p_tenant]) AND e.stream_id = v_audit ORDER BY e.tenant, e."offset" LIMIT p_rows)
      UNION SELECT f.stream_id, f."offset" FROM "millrace"."failed_events" f WHERE f.ctid = ANY (v_failed)) p
      GROUP BY p.stream_id
  LOOP
    IF "millrace"."forget_deliveries"(v_page.stream_id, v_page.offsets) THEN
      INSERT INTO "millrace"."erased_events" (stream_id, "offset", due_at)
        SELECT v_page.stream_id, o, clock_timestamp() + interval '2 minutes' FROM unnest(v_page.offsets) AS o
        ON CONFLICT DO NOTHING;
    END IF;
    DELETE FROM "millrace"."events" e
      WHERE e.stream_id = v_page.stream_id AND e."offset" = ANY (v_page.offsets);
    GET DIAGNOSTICS v_rows = ROW_COUNT;
    IF v_page.stream_id = v_audit THEN
      v_more := v_more OR v_rows >= p_rows;
    ELSE
      o_events := o_events + v_rows;
    END IF;
  END LOOP;
  DELETE FROM "millrace"."failed_events" f WHERE f.ctid = ANY (v_failed);
  v_more := v_more OR EXISTS (SELECT FROM "millrace"."failed_events" f WHERE f.tenant = p_tenant AND f."offset" <= v_through)
    OR EXISTS (SELECT FROM "millrace"."events" e WHERE e.tenant = p_tenant AND e."offset" <= v_through);
  -- Last, and without waiting: retention and trims lock events before these rows, and may have added some.
  DELETE FROM "millrace"."reader_states" r WHERE r.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."reader_states" o WHERE o.tenant = p_tenant AND o.tenant <> '' FOR UPDATE SKIP LOCKED));
  v_undecided := v_undecided OR EXISTS (SELECT FROM "millrace"."reader_states" r WHERE r.tenant = p_tenant AND r.tenant <> '');
  v_undecided := NOT "millrace"."unblock_consumers"() OR v_undecided;

  IF v_more OR o_events >= p_rows THEN
    RETURN;
  END IF;
  o_idle := v_undecided;
  IF NOT v_undecided THEN
    DELETE FROM "millrace"."tenants" t WHERE t.name = p_tenant;
    o_done := true;
  END IF;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."erase_tenant"(text, integer) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/webhooks/receipts_of.sql
-- The receipts of one event at one webhook, oldest first. They outlast a trimmed event until the next scan, so the caller checks
-- that the event exists. Entries are searched as text, which is faster than unpacking them.
CREATE OR REPLACE FUNCTION "millrace"."receipts_of"(p_webhook_id text, p_offset bigint)
RETURNS TABLE (o_at timestamptz, o_status integer, o_attempt integer, o_url text)
LANGUAGE plpgsql STABLE ROWS 1 SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET max_parallel_workers_per_gather = 0 SET enable_sort = on SET enable_nestloop = on AS $$
BEGIN
  RETURN QUERY
    SELECT r.at - split_part(split_part(e.rest, ']', 1), ',', 3)::double precision * interval '1 millisecond',
        split_part(e.rest, ',', 1)::integer, coalesce(r.attempt, 1), coalesce(
          (SELECT u.url FROM "millrace"."former_urls" u
            WHERE u.webhook_id = p_webhook_id AND u.last_version >= r.version ORDER BY u.last_version LIMIT 1),
          (SELECT w.url FROM "millrace"."webhooks" w WHERE w.id = p_webhook_id))
      FROM "millrace"."delivery_receipts" r
      CROSS JOIN LATERAL unnest((string_to_array(r.entries, '[' || p_offset::text || ','))[2:]) AS e (rest)
      WHERE r.webhook_id = p_webhook_id AND r.bin = ANY ("millrace"."receipt_bins"(p_offset))
        AND p_offset BETWEEN r.first_offset AND r.last_offset
      ORDER BY r.id, 1;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/event_receipts.sql
-- Public: see docs/reference/sql.md. A row for each successful delivery of an event that still exists.
CREATE OR REPLACE FUNCTION "millrace"."event_receipts"(stream text, event_offset bigint)
RETURNS TABLE (webhook_id text, tenant text, delivered_at timestamptz, status integer, attempt integer, url text)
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
  PERFORM "millrace"."assert_caller"('"millrace"."event_receipts"');
  RETURN QUERY
    SELECT w.id, w.tenant, r.o_at, r.o_status, r.o_attempt, r.o_url FROM "millrace"."events" e
      -- the orders choose the indexes that leave out other tenants' webhooks
      CROSS JOIN LATERAL (
        (SELECT w.id, w.tenant FROM "millrace"."webhooks" w
          WHERE w.stream_id = e.stream_id AND w.tenant IS NULL ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant)
        UNION ALL
        (SELECT w.id, w.tenant FROM "millrace"."webhooks" w
          WHERE w.stream_id = e.stream_id AND w.tenant BETWEEN e.tenant AND e.tenant ORDER BY w.tenant, w.id)) w
      CROSS JOIN LATERAL "millrace"."receipts_of"(w.id, e."offset") r
      WHERE e.stream_id = (SELECT t.id FROM "millrace"."streams" t WHERE t.name = v_stream) AND e."offset" = event_offset;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."event_receipts" FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/base/guard_sequences.sql
-- Calls continue_sequences before a session's first insert into a table that takes numbers, and mark_sequences when locks are
-- deleted. It is a trigger, so that no statement can forget it. send_messages does both for messages,
-- because it takes their ids before it inserts them.
CREATE OR REPLACE FUNCTION "millrace"."guard_sequences"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF TG_OP = 'INSERT' THEN
    PERFORM "millrace"."continue_sequences"(false);
  ELSE
    PERFORM "millrace"."mark_sequences"();
  END IF;
  RETURN NULL;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."guard_sequences"() FROM PUBLIC;

-- tells the migrator which locks the block below needs
LOCK TABLE "millrace"."locks", "millrace"."deployments", "millrace"."streams", "millrace"."queues", "millrace"."fan_outs",
  "millrace"."attempts", "millrace"."successes", "millrace"."delivery_receipts", "millrace"."backlog" IN SHARE ROW EXCLUSIVE MODE;

DO $do$
DECLARE
  v_table text;
BEGIN
  FOREACH v_table IN ARRAY '{locks,deployments,streams,queues,fan_outs,attempts,successes,delivery_receipts,backlog}'::text[] LOOP
    EXECUTE pg_catalog.format($trigger$
      CREATE OR REPLACE TRIGGER continue_sequences BEFORE INSERT ON "millrace".%I FOR EACH STATEMENT
        WHEN (pg_catalog.current_setting(%L, true) IS DISTINCT FROM 'continued')
        EXECUTE FUNCTION "millrace"."guard_sequences"()
    $trigger$, v_table, pg_catalog.concat(pg_catalog.btrim('"millrace"', '"'), '.sequences'));
  END LOOP;
END $do$;

CREATE OR REPLACE TRIGGER mark_sequences AFTER DELETE ON "millrace"."locks" FOR EACH STATEMENT
  EXECUTE FUNCTION "millrace"."guard_sequences"();
--> statement-breakpoint
-- From drizzle/functions/webhooks/note_former_url.sql
-- Keeps the URL that a webhook had before a change, because a receipt only has the version of its claim. It is a trigger, so that no
-- statement can forget it. The update has locked the webhook.
CREATE OR REPLACE FUNCTION "millrace"."note_former_url"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  INSERT INTO "millrace"."former_urls" (webhook_id, last_version, url, replaced_at, lease_token)
    VALUES (OLD.id, OLD.lease_version, OLD.url, clock_timestamp(), OLD.lease_token) ON CONFLICT DO NOTHING;
  RETURN NULL;
END
$$;

CREATE OR REPLACE TRIGGER note_former_url AFTER UPDATE OF url ON "millrace"."webhooks" FOR EACH ROW
  WHEN (OLD.url OPERATOR(pg_catalog.<>) NEW.url) EXECUTE FUNCTION "millrace"."note_former_url"();
--> statement-breakpoint
-- From drizzle/functions/base/storable_json.sql
-- Checks data as src/base/json/storable-json.ts does, and returns the text to store. The insert checks its syntax.
--
-- @param p_type the type of the value that the caller has passed
CREATE OR REPLACE FUNCTION "millrace"."storable_json"(p_data text, p_type regtype) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_text text COLLATE "C";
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
  -- the length saves small data a call, and the cast reports unpaired brackets as a syntax error
  IF octet_length(v_text) > 1024 AND "millrace"."is_deeper_than"(v_text, 512) THEN
    PERFORM v_text::json;
    PERFORM "millrace"."assert_argument"(false, 'data is nested deeper than 512 levels');
  END IF;
  RETURN v_text;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/receipt_page.sql
-- The receipts that one page of a webhook's log looks at, so that it costs the same however long the history is. With p_offset, those
-- are the rows that may have that event. Otherwise they are the newest before p_before, and without that, none. They have every
-- delivery that has ended since o_edge; null: nothing is older.
--
-- A delivery ends before its row is written, but after the flush before the previous one. So two flushes after p_before can have some.
CREATE OR REPLACE FUNCTION "millrace"."receipt_page"(
  p_webhook_id text, p_offset bigint, p_before timestamptz, OUT o_rows "millrace"."delivery_receipts"[], OUT o_edge timestamptz)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  v_enough CONSTANT integer := 500;
  -- the time of the flush that fills the page
  v_filled_at timestamptz;
  v_through timestamptz;
BEGIN
  IF p_offset IS NOT NULL THEN
    o_rows := ARRAY(SELECT r FROM "millrace"."delivery_receipts" r
      WHERE r.webhook_id = p_webhook_id AND r.bin = ANY ("millrace"."receipt_bins"(p_offset))
        AND p_offset BETWEEN r.first_offset AND r.last_offset);
  ELSIF p_before IS NOT NULL THEN
    SELECT n.at INTO v_filled_at FROM (
        SELECT r.at, sum(r.count) OVER (ORDER BY r.at DESC ROWS UNBOUNDED PRECEDING) AS seen FROM "millrace"."delivery_receipts" r
          WHERE r.webhook_id = p_webhook_id AND r.count > 0 AND r.at < p_before) n
      WHERE n.seen >= v_enough LIMIT 1;
    SELECT r.at INTO o_edge FROM "millrace"."delivery_receipts" r
      WHERE r.webhook_id = p_webhook_id AND r.count > 0 AND r.at < v_filled_at ORDER BY r.at DESC LIMIT 1;
    SELECT r.at INTO v_through FROM "millrace"."delivery_receipts" r
      WHERE r.webhook_id = p_webhook_id AND r.count > 0 AND r.at > (
        SELECT n.at FROM "millrace"."delivery_receipts" n
          WHERE n.webhook_id = p_webhook_id AND n.count > 0 AND n.at >= p_before ORDER BY n.at LIMIT 1)
      ORDER BY r.at LIMIT 1;
    o_rows := ARRAY(SELECT r FROM "millrace"."delivery_receipts" r
      WHERE r.webhook_id = p_webhook_id AND r.count > 0 AND r.at BETWEEN coalesce(o_edge, '-infinity') AND coalesce(v_through, 'infinity')
      ORDER BY r.at);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/stalled_among.sql
-- Lists those of p_ids that have had an event or a retry due since p_before, and have logged no attempt since. A lease
-- doesn't count as progress, because a worker can hold one and get nothing done.
CREATE OR REPLACE FUNCTION "millrace"."stalled_among"(p_ids text[], p_before timestamptz)
RETURNS TABLE (o_id text, o_since timestamptz, o_stream_id integer, o_offset bigint)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
BEGIN
  RETURN QUERY
    WITH due AS MATERIALIZED (
      SELECT w.id, w.stream_id, w.updated_at, w.slowed_until, n.o_untried,
          -- otherwise, new events wait for a retry
          least(w.due_at, CASE WHEN "millrace"."takes_events"(w) THEN n.o_untried_since END) AS at
        FROM (SELECT * FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids) OFFSET 0) w
        CROSS JOIN LATERAL "millrace"."unread_events"(w.stream_id, 'webhook', coalesce(w.tenant, ''), w.id, 1) n
        WHERE "millrace"."is_active"(w) AND NOT "millrace"."has_expired"(w, now())
    ), still AS MATERIALIZED (
      -- A webhook that was just created, resumed or moved back has old events, but hasn't waited. Nor has one in a pause.
      SELECT d.id, greatest(d.at, d.updated_at, d.slowed_until,
          (SELECT a.at FROM "millrace"."attempts" a WHERE a.webhook_id BETWEEN d.id AND d.id
            ORDER BY a.webhook_id DESC, a.id DESC LIMIT 1),
          (SELECT r.at FROM "millrace"."delivery_receipts" r WHERE r.webhook_id = d.id AND r.count > 0 ORDER BY r.at DESC LIMIT 1),
          (SELECT s.at FROM "millrace"."successes" s WHERE s.webhook_id = d.id ORDER BY s.id DESC LIMIT 1)) AS since,
          d.stream_id, d.o_untried
        FROM due d WHERE d.at < p_before
    )
    SELECT * FROM still s WHERE s.since < p_before;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/take_back_receipts.sql
-- A flush that seems to have failed may have been committed. The next one repeats its deliveries, which would look like a resend. So
-- this deletes the receipts of a webhook's last flush if they come again. The arguments are those of write_outcomes, which has locked
-- the webhooks, except those in p_except. It waits for no lock.
CREATE OR REPLACE FUNCTION "millrace"."take_back_receipts"(
  p_ids text[], p_versions bigint[], p_flags jsonb, p_entries text[], p_log json, p_except text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_webhook record;
BEGIN
  FOR v_webhook IN
    SELECT l.* FROM unnest(p_ids, p_versions, p_entries) AS l (id, version, entries)
      WHERE p_flags -> l.id ? 'isRepeat' AND l.id <> ALL (p_except)
  LOOP
    DELETE FROM "millrace"."delivery_receipts" d WHERE d.ctid = ANY (ARRAY(
      SELECT r.ctid FROM "millrace"."delivery_receipts" r
        WHERE r.webhook_id = v_webhook.id AND r.count > 0 AND r.version = v_webhook.version
          -- `>=` and the order select the index of times
          AND r.at >= (SELECT n.at FROM "millrace"."delivery_receipts" n WHERE n.webhook_id = v_webhook.id AND n.count > 0 ORDER BY n.at DESC LIMIT 1)
          -- the offset, status and duration of its first entry
          AND CASE WHEN r.attempt IS NULL THEN strpos(v_webhook.entries, substring(r.entries FROM '^.(.[0-9]+,[0-9]+,[0-9]+,)')) > 0
            ELSE EXISTS (
              SELECT FROM json_to_recordset(p_log) AS a (id text, "offset" bigint, attempt integer, "durationMs" integer, status integer)
                WHERE a.id = r.webhook_id AND a.attempt = r.attempt
                  AND starts_with(r.entries, format('[[%s,%s,%s,', a."offset", a.status, a."durationMs"))) END
        ORDER BY r.at FOR UPDATE OF r SKIP LOCKED));
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/without_dropped_rows.sql
-- Returns p_rows without the deliveries that were deleted after the claim, as the stop of a resend does (W23): the webhook is past their
-- events, and they have no row. A worker that doesn't know that yet would bring them back, and a delivered event would fail again.
-- The webhooks are locked. The arguments are those of write_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."without_dropped_rows"(p_ids text[], p_flags jsonb, p_versions bigint[], p_rows json)
RETURNS json
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  -- the offsets of the webhooks that were changed, by id
  v_changed CONSTANT jsonb := (
    SELECT jsonb_object_agg(l.id, w."offset") FROM unnest(p_ids, p_versions) AS l (id, version)
      CROSS JOIN LATERAL (SELECT w."offset", w.lease_version FROM "millrace"."webhooks" w WHERE w.id = l.id OFFSET 0) w
      WHERE p_flags -> l.id ? 'troubled' AND l.version <> w.lease_version);
BEGIN
  IF v_changed IS NULL THEN
    RETURN p_rows;
  END IF;
  RETURN (
    SELECT coalesce(json_agg(j.row), '[]') FROM json_array_elements(p_rows) AS j (row)
      CROSS JOIN LATERAL json_to_record(j.row) AS r (id text, "offset" bigint)
      WHERE (r."offset" <= (v_changed -> r.id)::bigint) IS NOT TRUE
        OR (SELECT true FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset"));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/write_troubled_deliveries.sql
-- Writes deliveries in trouble, removes those that no longer are, and adds to the attempt log, for webhooks locked
-- by hold_webhooks. p_rows has the new state of deliveries. p_promote names units whose head is gone: the next
-- blocked delivery of each becomes the head and is due at once. Returns the operational events for deliveries that
-- have just become dead. One plan serves all sizes, because planning costs more than writing a few rows.
--
-- The worker may not know yet that a delivery was given up (W14). So it changes no dead letter, nor one that is being sent again,
-- which has lost its unit.
--
-- A row with `refers` points to its answer in the log instead of repeating it.
--
-- A row with `formatError` waits at least as long as its format has failed already, up to 15 minutes, so the delay doubles
-- whichever process tries next.
--
-- An early try that has failed leaves the attempts and the planned time as they were (W18). A row says so with `isEarly`. Those
-- without a request don't say, and are early if the planned time hasn't come. `earlyInMs` is the time until the next try may be
-- early, and `isUnreached` says that the request can't have reached the customer's code.
--
-- After a 429, 502, 503 or 52x, the next try is a step of the ladder: within half the time for which the event has been failing.
-- With `isSpared`, the last attempt itself becomes that step, until the ladder ends.
CREATE OR REPLACE FUNCTION "millrace"."write_troubled_deliveries"(
  p_ids text[],
  p_rows json,
  p_promote json,
  p_log json,
  p_worker text,
  OUT o_keys text[],
  OUT o_data text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET lock_timeout = 100 SET enable_sort = on AS $$
DECLARE
  -- with ten attempts, an event reaches the customer's code at most 40 times
  v_most_early_tries CONSTANT integer := 30;
  -- the others are for coming forward when a long outage ends
  v_most_steps CONSTANT integer := 28;
  v_gone_ids text[];
  v_gone_offsets bigint[];
  v_step record;
  v_is_time_stopped boolean;
  v_status integer;
  v_taking_ids text[] := '{}';
  v_shared_streams integer[];
  v_shared_offsets bigint[];
  v_shared_tenants text[];
BEGIN
  WITH logged AS (
    INSERT INTO "millrace"."attempts" (webhook_id, "offset", attempt, at, duration_ms, outcome, status, error, answer, early, worker)
      SELECT a.id, a."offset", a.attempt, clock_timestamp(), a."durationMs", a.outcome, a.status, a.error, a.answer, a.early, p_worker
        FROM json_to_recordset(coalesce(p_log, '[]')) AS a (
          id text, "offset" bigint, attempt integer, "durationMs" integer, outcome text,
          status integer, error text, answer text, early boolean)
        JOIN unnest(p_ids) AS h (id) ON h.id = a.id
      RETURNING id, webhook_id, "offset", answer
  ), answered AS MATERIALIZED (
    SELECT DISTINCT ON (l.webhook_id, l."offset") l.* FROM logged l WHERE l.answer <> ''
      ORDER BY l.webhook_id, l."offset", l.id DESC
  ), held AS MATERIALIZED (
    SELECT w.id, w.stream_id, w.tenant, w.max_attempts, w.failing_since, w.schedule_ms IS NULL AS has_default_schedule,
        w.took_refused_at > now() - interval '2 minutes' AS takes_refused
      FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids)
  ), changed AS MATERIALIZED (
    SELECT r.*, was.attempts AS was_attempts, was.due_at AS was_due_at, was.planned_at, was.updated_at, was.is_brought_forward,
        was.lent_through AS was_lent_through, facts.*, tries.early_tries, h.stream_id, h.tenant IS NULL AS is_shared, r.attempts < h.max_attempts AS has_attempts_left,
        CASE WHEN (h.has_default_schedule OR r.status = 429) AND tries.early_tries < v_most_early_tries THEN facts.asked_at END AS early_from,
        -- by then, the schedule's own gaps are about as long
        tries.early_tries < v_most_steps AND facts.first_failed_at > now() - interval '36 hours' AND CASE
          -- a try by hand that is refused is repeated, whatever the schedule (W22)
          WHEN r.status = 429 THEN h.has_default_schedule OR h.takes_refused OR r."isSpared" OR facts.is_early AND was.early_tries IS NULL
          -- If another event has succeeded since its first flush, it may be crashing the customer's code.
          WHEN r.status IN (502, 503) OR r.status BETWEEN 520 AND 529 THEN h.has_default_schedule
            AND (facts.is_unreached OR h.takes_refused OR coalesce(was.attempts, 0) = 0
              OR h.failing_since < facts.first_failed_at + interval '1 second')
          END AS is_on_ladder,
        -- Such a step is only taken for an event that waits behind it.
        CASE WHEN r."isTimeStopped" THEN true WHEN h.takes_refused OR r."isSpared" THEN false
          -- just after a success, it may fail alone too
          WHEN coalesce(was.attempts, 0) = 0 THEN r.status <> 429 AND NOT facts.is_unreached AND now() - interval '5 seconds' < (
            SELECT s.at FROM "millrace"."delivery_receipts" s
              WHERE s.webhook_id = r.id AND s.count > 0 AND (s.attempt IS NULL OR s.at < now() - interval '5 seconds') ORDER BY s.at DESC LIMIT 1)
          -- a webhook's only waiting event isn't worth waking a database, or starting a drain, 28 times
          WHEN facts.first_failed_at < now() - interval '45 seconds' THEN (
            SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d.state <> 'dead' ORDER BY d.unit OFFSET 1 LIMIT 1) IS NULL
            AND (r.unit = '' AND EXISTS (SELECT FROM "millrace"."first_event"(h.stream_id, h.tenant, r."offset"))) IS NOT TRUE
          END AS needs_lender
      FROM json_to_recordset(coalesce(p_rows, '[]')) AS r (
        id text, "offset" bigint, unit text, state text, attempts integer, delay bigint,
        status integer, error text, answer text, refers boolean, "formatError" text, tenant text,
        "isEarly" boolean, "earlyInMs" integer, "isUnreached" boolean, "isSpared" boolean, "isTimeStopped" boolean, "isRefused" boolean)
      -- A full join is never a nested loop, which would take quadratic time. The coalesce below keeps it a full join.
      FULL JOIN held h ON h.id = r.id
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."deliveries" d WHERE r.state = 'retrying' AND d.webhook_id = r.id AND d."offset" = r."offset" OFFSET 0
      ) was ON true
      CROSS JOIN LATERAL (
        SELECT was.attempts IS NOT NULL AND coalesce(r."isEarly", was.planned_at > now(), false) AS is_early,
          h.has_default_schedule AND r.attempts + 1 < h.max_attempts AS may_borrow,
          r."isUnreached" IS TRUE AS is_unreached,
          now() + r."earlyInMs" * interval '1 millisecond' AS asked_at,
          -- a redrive begins anew
          CASE WHEN was.attempts > 0 THEN coalesce(was.first_failed_at, was.created_at) ELSE now() END AS first_failed_at
      ) facts
      CROSS JOIN LATERAL (
        SELECT CASE WHEN was.attempts > 0 THEN coalesce(was.early_tries, 0) ELSE 0 END
          + (facts.is_early AND NOT facts.is_unreached)::integer AS early_tries
      ) tries
      WHERE coalesce(r.id = h.id, false)
  ), spared AS (
    -- an endpoint that was failing before gets its whole time again, because it had no chance meanwhile
    UPDATE "millrace"."webhooks" w SET disable_after = NULL
      WHERE w.id = ANY (ARRAY(SELECT r.id FROM changed r WHERE r."formatError" IS NOT NULL)) AND w.disable_after IS NOT NULL
  ), written AS (
    INSERT INTO "millrace"."deliveries" AS d (
        webhook_id, "offset", unit, state, attempts, due_at, last_status, last_error, last_answer, answer_attempt_id,
        format_error, format_failing_since, updated_at, early_from, lent_through, is_brought_forward,
        planned_at, first_failed_at, early_tries, lent_from, is_given_up, first_status)
      SELECT r.id, r."offset", r.unit, r.state,
          CASE WHEN r."isSpared" AND ladder.step_at IS NULL THEN r.attempts + 1 WHEN r.is_early THEN r.was_attempts ELSE r.attempts END,
          least(next.attempt_at, next.try_at), r.status, r.error, CASE WHEN a.id IS NULL THEN r.answer END, a.id,
          r."formatError", CASE WHEN r."formatError" IS NOT NULL THEN clock_timestamp() END,
          CASE WHEN r.is_early THEN r.updated_at ELSE clock_timestamp() END, r.early_from,
          -- The request began after it was due, so an event that has come since then still has its first try to lend.
          CASE WHEN r.may_borrow AND r.early_from IS NOT NULL
              AND (r.is_unreached OR CASE WHEN r."isTimeStopped" THEN r.status IN (502, 503)
                ELSE r.is_on_ladder AND (r.needs_lender OR r.status <> 429) END)
            THEN least(coalesce(r.was_due_at, now() - interval '1 second'), now()) END,
          CASE WHEN r.is_early THEN r.is_brought_forward END,
          CASE WHEN next.try_at < next.attempt_at THEN next.attempt_at END, r.first_failed_at, r.early_tries,
          -- After a gap without a new event, the next one need not wait for the step: see lend_try.
          CASE WHEN r.status <> 429 AND NOT r.is_unreached AND ladder.step_at IS NOT NULL
            THEN CASE WHEN r.was_lent_through IS NULL OR r.needs_lender THEN ladder.step_at ELSE r.early_from END END,
          CASE WHEN r.state = 'dead' THEN r.has_attempts_left END,
          -- describe_webhooks counts refusals by this status, and a 503 without Retry-After isn't one (W19)
          CASE WHEN r."isRefused" THEN r.status END
        FROM changed r
        -- Without jitter, events that were refused together would return together. After two minutes they are spread out.
        CROSS JOIN LATERAL (
          SELECT CASE WHEN r.is_on_ladder AND r.early_from IS NOT NULL THEN greatest(r.early_from, now() + (now() - r.first_failed_at)
            * (0.5 - (hashint8(r."offset" * 64 + r.early_tries) & 255) / 255.0
              * CASE WHEN r.first_failed_at > now() - interval '2 minutes' THEN 0.25 ELSE 0.05 END)::double precision) END AS step_at
          OFFSET 0
        ) ladder
        CROSS JOIN LATERAL (
          SELECT CASE WHEN r."isSpared" THEN coalesce(ladder.step_at, r.asked_at)
              -- without planned_at, somebody has asked for a retry meanwhile
              WHEN r.is_early THEN greatest(coalesce(r.planned_at, r.was_due_at), r.asked_at)
              WHEN r.state = 'retrying' THEN clock_timestamp() + r.delay * interval '1 millisecond' END AS attempt_at,
            CASE WHEN r.needs_lender IS NOT TRUE THEN ladder.step_at END AS try_at
          OFFSET 0
        ) next
        -- a full join is never a nested loop, which would take quadratic time here
        FULL JOIN answered a ON a.webhook_id = r.id AND a."offset" = r."offset" AND r.refers AND a.answer = r.answer
        WHERE coalesce(r.state, 'gone') <> 'gone'
      ON CONFLICT (webhook_id, "offset") DO UPDATE SET
        state = excluded.state, attempts = excluded.attempts,
        due_at = CASE WHEN excluded.format_error IS NULL OR d.format_failing_since IS NULL THEN excluded.due_at
          ELSE greatest(excluded.due_at,
            clock_timestamp() + least(clock_timestamp() - d.format_failing_since, interval '15 minutes')) END,
        format_error = excluded.format_error,
        format_failing_since = CASE WHEN excluded.format_error IS NOT NULL
          THEN coalesce(d.format_failing_since, excluded.format_failing_since) END,
        last_status = excluded.last_status, last_error = excluded.last_error,
        last_answer = excluded.last_answer, answer_attempt_id = excluded.answer_attempt_id,
        updated_at = excluded.updated_at, planned_at = excluded.planned_at, early_from = excluded.early_from,
        lent_through = excluded.lent_through, is_brought_forward = excluded.is_brought_forward,
        -- a dead letter keeps this time, or describe_webhooks would count its last retry as a refused first attempt (W19)
        first_failed_at = coalesce(CASE WHEN d.attempts > 0 THEN d.first_failed_at END, excluded.first_failed_at),
        early_tries = excluded.early_tries, lent_from = excluded.lent_from,
        first_status = CASE WHEN d.attempts > 0 THEN d.first_status ELSE excluded.first_status END,
        is_given_up = excluded.is_given_up, has_one_try = CASE WHEN excluded.state <> 'dead' THEN d.has_one_try END
        WHERE d.state <> 'dead' AND d.unit IS NOT DISTINCT FROM excluded.unit
  ), shared AS (
    SELECT array_agg(r.stream_id) AS streams, array_agg(r."offset") AS offsets, array_agg(r.tenant) AS tenants
      FROM changed r WHERE r.is_shared
  )
  -- No events for webhooks on the operational stream itself: each would be one more delivery that may fail.
  SELECT array_agg(r.id ORDER BY r.id, r."offset"),
      array_agg(json_build_object('webhookId', r.id, 'stream', s.name, 'offset', r."offset", 'type', e.type,
        'key', e.key, 'attempts', r.attempts, 'status', r.status, 'error', r.error)::text ORDER BY r.id, r."offset"),
      ARRAY(SELECT g.id FROM changed g WHERE g.state = 'gone'), ARRAY(SELECT g."offset" FROM changed g WHERE g.state = 'gone'),
      EXISTS (SELECT FROM changed g WHERE g."isTimeStopped"),
      (SELECT a.streams FROM shared a), (SELECT a.offsets FROM shared a), (SELECT a.tenants FROM shared a)
    INTO o_keys, o_data, v_gone_ids, v_gone_offsets, v_is_time_stopped, v_shared_streams, v_shared_offsets, v_shared_tenants
    FROM changed r
    JOIN LATERAL (SELECT s.name FROM "millrace"."streams" s WHERE s.id = r.stream_id OFFSET 0) s ON s.name <> 'millrace.webhooks'
    LEFT JOIN LATERAL (
      SELECT e.type, e.key FROM "millrace"."events" e WHERE e.stream_id = r.stream_id AND e."offset" = r."offset" OFFSET 0) e ON true
    WHERE r.state = 'dead' AND 'dead' IS DISTINCT FROM (
      SELECT d.state FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset");
  IF v_shared_offsets IS NOT NULL THEN
    PERFORM "millrace"."note_failed_events"(v_shared_streams, v_shared_offsets, v_shared_tenants);
  END IF;
  -- One by one, because a join reads the whole table if the statistics say that it is empty. The setting ends with this call.
  SET LOCAL enable_sort = off;
  FOR v_step IN SELECT * FROM unnest(v_gone_ids, v_gone_offsets) AS g (id, "offset") LOOP
    DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = v_step.id AND d."offset" = v_step."offset"
      RETURNING d.last_status INTO v_status;
    IF (v_status IN (429, 502, 503) OR v_status BETWEEN 520 AND 529) AND v_step.id <> ALL (v_taking_ids) THEN
      v_taking_ids := v_taking_ids || v_step.id;
    END IF;
  END LOOP;
  PERFORM "millrace"."note_taken_refusal"(u.id, v_most_steps) FROM unnest(v_taking_ids) AS u (id) WHERE NOT v_is_time_stopped;
  -- If the first delivery left in a unit isn't blocked, the unit has a head already.
  FOR v_step IN
    SELECT p.id, head."offset" FROM json_to_recordset(p_promote) AS p (id text, unit text)
      CROSS JOIN LATERAL (
        SELECT d."offset", d.state FROM "millrace"."deliveries" d
          WHERE d.webhook_id = p.id AND d.unit BETWEEN p.unit AND p.unit AND d.state <> 'dead'
          ORDER BY d.unit, d."offset" LIMIT 1) head
      WHERE p.id = ANY (p_ids) AND head.state = 'blocked'
  LOOP
    -- It is a first attempt, so the next worker has to load it before the retries that are due.
    UPDATE "millrace"."deliveries" d SET state = 'retrying', updated_at = clock_timestamp(), due_at = least(clock_timestamp(), (
        SELECT r.due_at - interval '1 microsecond' FROM "millrace"."deliveries" r
          WHERE r.webhook_id = v_step.id AND r.state = 'retrying' ORDER BY r.due_at LIMIT 1))
      WHERE d.webhook_id = v_step.id AND d."offset" = v_step."offset";
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/write_receipts.sql
-- Writes the receipts of a flush (W26). p_entries has each webhook's deliveries that succeeded at once, and p_counts their number,
-- null if there are none. Those that succeeded later are in p_log, and get a row each, because their offsets can be far apart.
-- Nothing is written for webhooks in p_except. write_outcomes has locked all the others.
--
-- A webhook usually gets one row. It gets more if there are over 1,000 entries, or if they are in different blocks of 65,536 offsets.
--
-- It also counts the deliveries that succeeded at once by the minute, for all webhooks together.
CREATE OR REPLACE FUNCTION "millrace"."write_receipts"(
  p_ids text[],
  p_versions bigint[],
  p_counts integer[],
  p_entries text[],
  p_log json,
  p_except text[],
  p_worker text
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
  v_at CONSTANT timestamptz := clock_timestamp();
BEGIN
  -- a lone event is the usual case, and needs no grouping
  IF 1 = ANY (p_counts) THEN
    INSERT INTO "millrace"."delivery_receipts" (id, at, bin, first_offset, last_offset, version, count, webhook_id, entries, worker)
      SELECT nextval('"millrace"."attempts_id_seq"'), v_at, l."offset", l."offset", l."offset", l.version, 1, l.id, l.entries, p_worker
        FROM (
          SELECT l.id, l.version, l.entries, split_part(substr(l.entries, 3), ',', 1)::bigint AS "offset"
            FROM unnest(p_ids, p_versions, p_counts, p_entries) AS l (id, version, count, entries)
            WHERE l.count = 1 AND l.id <> ALL (p_except) OFFSET 0) l;
  END IF;
  IF 1 < ANY (p_counts) THEN
    INSERT INTO "millrace"."delivery_receipts" (id, at, bin, first_offset, last_offset, version, count, webhook_id, entries, worker)
      SELECT nextval('"millrace"."attempts_id_seq"'), v_at,
          r.last | CASE WHEN r.first = r.last THEN 0 WHEN r.first # r.last < 16 THEN 15 WHEN r.first # r.last < 256 THEN 255
            WHEN r.first # r.last < 4096 THEN 4095 ELSE 65535 END::bigint,
          r.first, r.last, l.version, r.count, l.id, '[[' || r.entries || ']]', p_worker
        FROM unnest(p_ids, p_versions, p_counts, p_entries) AS l (id, version, count, entries)
        CROSS JOIN LATERAL (
          SELECT min(e."offset") AS first, max(e."offset") AS last, count(*) AS count, string_agg(e.entry, '],[') AS entries FROM (
              SELECT e.entry, e.n, split_part(e.entry, ',', 1)::bigint AS "offset"
                FROM unnest(string_to_array(btrim(l.entries, '[]'), '],[')) WITH ORDINALITY AS e (entry, n) OFFSET 0) e
            GROUP BY (e.n - 1) / 1000, e."offset" >> 16 ORDER BY (e.n - 1) / 1000, e."offset" >> 16) r
        WHERE l.count > 1 AND l.id <> ALL (p_except);
  END IF;
  IF p_counts IS NOT NULL THEN
    INSERT INTO "millrace"."delivery_counts" AS c (minute, session, delivered)
      SELECT date_trunc('minute', v_at), pg_backend_pid(), sum(l.count)
        FROM unnest(p_ids, p_counts) AS l (id, count) WHERE l.count > 0 AND l.id <> ALL (p_except) HAVING count(*) > 0
      ON CONFLICT (minute, session) DO UPDATE SET delivered = c.delivered + excluded.delivered;
  END IF;
  IF p_log IS NOT NULL THEN
    INSERT INTO "millrace"."delivery_receipts" (id, at, bin, first_offset, last_offset, version, count, attempt, webhook_id, entries)
      SELECT nextval('"millrace"."attempts_id_seq"'), v_at, a."offset", a."offset", a."offset", p_versions[array_position(p_ids, a.id)], 1,
          a.attempt, a.id, format('[[%s,%s,%s,%s]]', a."offset", a.status, a."durationMs", coalesce(a."agoMs", 0))
        FROM json_to_recordset(p_log) AS a (
          id text, "offset" bigint, attempt integer, "durationMs" integer, "agoMs" bigint, outcome text, status integer)
        WHERE a.outcome = 'delivered' AND a.id <> ALL (p_except);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/write_outcomes.sql
-- Writes the outcomes of many webhooks: offsets, deliveries in trouble, the attempt log, receipts and leases. Publishes
-- operational events, such as a disabled webhook. The arrays p_ids to p_versions, p_success_counts and p_successes
-- have an entry for each webhook; write_webhooks and write_receipts explain them. The lease token guards each
-- webhook's part, so a worker that lost its lease changes nothing. The results are JSON: nothing was written for
-- webhooks in o_lost, which lost their lease, and in o_busy, which someone else is changing right now. For all
-- others, o_news has their state if it is news to the caller. p_worker is the caller's name, for the attempt log.
--
-- p_flags lists by id what is true of only a few webhooks:
-- - saturated: as many deliveries are in trouble as allowed. troubled: it has an entry in p_rows or p_promote.
-- - failed: its last attempt has failed. isInOutage: that was part of an outage. recovered: an outage has ended.
-- - changed: the caller knows that the webhook was changed. isRepeat: it repeats a flush that has failed.
--
-- This is a function because sessions cache the plans of functions: as a plain statement, it took 2 ms to parse and
-- plan, and 0.3 ms to run.
CREATE OR REPLACE FUNCTION "millrace"."write_outcomes"(
  p_ids text[],
  p_tokens uuid[],
  p_offsets bigint[],
  p_releases boolean[],
  p_renews boolean[],
  p_succeeded boolean[],
  p_versions bigint[],
  p_flags jsonb,
  p_disable json,
  p_settled json,
  p_rows json,
  p_promote json,
  p_log json,
  p_success_counts integer[],
  p_successes text[],
  p_lease_ms integer,
  p_worker text,
  OUT o_news text,
  OUT o_busy text,
  OUT o_lost text
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_released text[];
  -- all other webhooks
  v_ids text[] := p_ids;
  v_tokens uuid[] := p_tokens;
  v_held record;
  -- the held webhooks with deliveries or attempts to write, so that one failure costs the others no look-up
  v_written text[];
  v_dead record;
  v_now record;
  v_failing record;
  v_types text[];
  v_told integer;
  -- the failing webhooks of which an event has had its last attempt
  v_exhausted text[] := '{}';
  v_trimmed json;
  -- the attempts that can raise an alert or disable their webhook
  v_counted json;
  -- the claims whose webhooks were released, and how many webhooks of each
  v_claims uuid[];
  v_counts integer[];
  -- p_log, for the receipts
  v_delivered json;
BEGIN
  -- Usually all went well, and the webhooks are given back.
  IF true = ALL (p_releases) AND p_flags IS NULL AND coalesce(p_disable, p_settled, p_rows, p_promote, p_log) IS NULL THEN
    v_released := "millrace"."release_webhooks"(p_ids, p_tokens, p_offsets, p_versions);
    SELECT coalesce(array_agg(l.id), '{}'), array_agg(l.token) INTO v_ids, v_tokens
      FROM unnest(p_ids, p_tokens) AS l (id, token) WHERE cardinality(v_released) < cardinality(p_ids) AND l.id <> ALL (v_released);
  END IF;
  v_held := "millrace"."hold_webhooks"(v_ids, v_tokens);
  SELECT '{}'::text[] AS o_keys, '{}'::text[] AS o_data INTO v_dead;
  -- The steps below give up on a locked row. The lock of a migration or of CREATE INDEX is no webhook's fault, so this outwaits it.
  IF v_held.o_not_healthy IS NOT NULL OR coalesce(p_rows, p_promote, p_log) IS NOT NULL THEN
    LOCK TABLE "millrace"."attempts", "millrace"."deliveries", "millrace"."failed_events" IN ROW EXCLUSIVE MODE;
  END IF;
  IF p_rows IS NOT NULL THEN
    p_rows := "millrace"."without_dropped_rows"(p_ids, p_flags, p_versions, p_rows);
  END IF;
  IF coalesce(p_rows, p_promote, p_log) IS NOT NULL THEN
    SELECT * INTO p_flags, p_disable, p_log, v_counted FROM "millrace"."end_single_tries"(v_held.o_ids, p_rows, p_flags, p_disable, p_log);
    -- The log says which events have used their last attempt. A dead letter that isn't in the log
    -- has lost its event, so its previous attempt was its last. That only counts if it was late enough: while no worker ran, the
    -- endpoint may have recovered.
    IF v_held.o_not_healthy IS NOT NULL THEN
      v_exhausted := ARRAY(SELECT a.id FROM json_to_recordset(v_counted) AS a (id text, outcome text) WHERE a.outcome = 'dead');
      SELECT json_agg(r) INTO v_trimmed FROM json_to_recordset(p_rows) AS r (id text, "offset" bigint, state text, attempts integer)
        WHERE r.state = 'dead' AND r.attempts > 0 AND r.id NOT IN (SELECT a.id FROM json_to_recordset(p_log) AS a (id text, outcome text) WHERE a.outcome = 'dead');
      IF v_trimmed IS NOT NULL THEN
        -- this is rare, and a plan that was kept from small tables would scan them
        EXECUTE $sql$SELECT $1 || ARRAY(
          SELECT r.id FROM json_to_recordset($2) AS r (id text, "offset" bigint)
            WHERE (SELECT d.updated_at FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset") > (
              SELECT w.disable_after - "millrace"."disable_after_lead"() + w.disable_after_ms * interval '1 millisecond'
                FROM "millrace"."webhooks" w WHERE w.id = r.id))$sql$
          INTO v_exhausted USING v_exhausted, v_trimmed;
      END IF;
    END IF;
    v_written := ARRAY(SELECT unnest(v_held.o_ids)
      INTERSECT SELECT r.id FROM unnest(ARRAY[p_rows, p_promote, p_log]) AS j (list), json_to_recordset(j.list) AS r (id text));
    v_dead := "millrace"."write_troubled_deliveries"(
      v_written, p_rows, "millrace"."units_to_promote"(p_ids, p_flags, p_versions, p_rows, p_promote), p_log, p_worker);
  END IF;
  IF v_held.o_not_healthy IS NOT NULL OR p_rows IS NOT NULL THEN
    PERFORM "millrace"."plan_tries"(v_written || v_held.o_not_healthy, p_ids, p_succeeded, p_flags, p_rows, p_log);
    PERFORM "millrace"."follow_recoveries"(v_written, p_ids, p_flags, p_versions, p_rows) WHERE p_rows IS NOT NULL;
  END IF;
  IF p_success_counts IS NOT NULL OR p_log IS NOT NULL THEN
    IF p_flags IS NOT NULL THEN
      PERFORM "millrace"."take_back_receipts"(p_ids, p_versions, p_flags, p_successes, p_log, coalesce(v_held.o_busy || v_held.o_lost, '{}'));
    END IF;
    v_delivered := p_log;
    IF clock_timestamp() > now() + interval '250 milliseconds' THEN
      SELECT * INTO p_successes, v_delivered
        FROM "millrace"."add_wait"(p_successes, p_log, (extract(epoch FROM clock_timestamp() - now()) * 1000)::bigint);
    END IF;
    PERFORM "millrace"."write_receipts"(
      p_ids, p_versions, p_success_counts, p_successes, v_delivered, coalesce(v_held.o_busy || v_held.o_lost, '{}'), p_worker);
  END IF;
  v_now := "millrace"."write_webhooks"(
    v_held.o_ids, v_held.o_not_healthy, v_held.o_states, v_held.o_failing_since, v_held.o_disable_after,
    p_ids, p_offsets, p_releases, p_renews, p_succeeded, p_versions, p_flags, v_exhausted, p_disable, p_settled, p_lease_ms);
  IF v_held.o_not_healthy IS NOT NULL THEN
    v_failing := "millrace"."report_failing"(v_held.o_not_healthy, v_counted);
    IF v_failing.o_keys IS NOT NULL THEN
      v_now.o_types := v_now.o_types || array_fill('webhook.failing'::text, ARRAY[cardinality(v_failing.o_keys)]);
      v_now.o_keys := v_now.o_keys || v_failing.o_keys;
      v_now.o_data := v_now.o_data || v_failing.o_data;
    END IF;
  END IF;
  SELECT array_agg(c.token), array_agg(c.count) INTO v_claims, v_counts
    FROM (
      SELECT l.token, count(*) FROM unnest(p_ids, p_tokens, p_releases) AS l (id, token, release)
        WHERE l.release AND l.id <> ALL (coalesce(v_held.o_busy || v_held.o_lost || v_now.o_kept, '{}'))
        GROUP BY l.token
    ) c;
  IF v_claims IS NOT NULL THEN
    PERFORM "millrace"."end_leases"(v_claims, v_counts);
  END IF;
  v_types := array_fill('webhook.exhausted'::text, ARRAY[coalesce(cardinality(v_dead.o_keys), 0)]) || v_now.o_types;
  IF cardinality(v_types) > 0 THEN
    SELECT a.o_stream_id INTO v_told FROM "millrace"."append"(
      'millrace.webhooks', v_types, v_dead.o_keys || v_now.o_keys,
      "millrace"."describe_alerts"(v_types, v_dead.o_keys || v_now.o_keys, v_dead.o_data || v_now.o_data, p_log),
      array_fill(NULL::text, ARRAY[cardinality(v_types)]), NULL, NULL) a;
    PERFORM "millrace"."wake_stream"(v_told);
  END IF;
  o_news := v_now.o_news;
  o_busy := array_to_json(coalesce(v_held.o_busy, '{}'));
  o_lost := array_to_json(coalesce(v_held.o_lost, '{}'));
END
$$;
--> statement-breakpoint
-- Without drizzle/functions/webhooks/write_successes.sql
-- The next release runs: DROP FUNCTION "millrace"."write_successes";
