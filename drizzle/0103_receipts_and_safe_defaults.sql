-- Compatible with processes that know 0097_older_grants.
-- Folded from 0103_safe_defaults_and_receipts.
-- Folded from 0105_refuse_idle_watches_and_unmatched_types.
-- Folded from 0106_lose_nothing.
-- Folded from 0107_receipts.
-- Folded from 0108_last_test.
-- Folded from 0109_skip_through.
-- Folded from 0110_cheaper_sql_publish_and_overview.
-- Folded from 0104_load_checks_the_version.
ALTER TABLE "millrace"."ancestry" ADD COLUMN "table_oid" bigint DEFAULT '"millrace"."ancestry"'::regclass::oid::bigint NOT NULL;
--> statement-breakpoint
ALTER TABLE "millrace"."job_triggers" ADD COLUMN "reserved_ids" jsonb;
--> statement-breakpoint
ALTER TABLE "millrace"."offsets" ADD COLUMN "seek_id" uuid;
--> statement-breakpoint
ALTER TABLE "millrace"."workers" ADD COLUMN "hash" text;
--> statement-breakpoint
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
ALTER TABLE "millrace"."webhooks" ADD COLUMN "last_test" json;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "tested_url_hash" bigint;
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
-- From drizzle/functions/jobs/forget_reserved_ids.sql
-- Deletes the ids that reserve_run_ids has drawn for the events that a trigger has passed. The caller has locked the trigger.
CREATE OR REPLACE FUNCTION "millrace"."forget_reserved_ids"(p_stream_id integer, p_queue_id integer) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
BEGIN
  UPDATE "millrace"."job_triggers" t
    SET reserved_ids = (SELECT jsonb_object_agg(e.key, e.value) FROM jsonb_each(t.reserved_ids) e WHERE e.key::bigint > t."offset")
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_stream_id, p_queue_id, false);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/advance_trigger.sql
-- Notes that a trigger, which the caller has locked, is done with the events up to p_through and with those in p_ahead. It
-- never moves back.
CREATE OR REPLACE FUNCTION "millrace"."advance_trigger"(
  p_trigger "millrace"."job_triggers",
  p_through bigint,
  p_ahead bigint[],
  p_seen bigint
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
BEGIN
  UPDATE "millrace"."job_triggers" t
    SET "offset" = greatest(t."offset", p_through), seen_through = greatest(t.seen_through, p_seen),
        shares_after = coalesce(t.shares_after, CASE WHEN NOT t.cancels THEN "millrace"."last_offset"() END),
        routed_ahead = (
          SELECT array_agg(DISTINCT a."offset") FROM unnest(t.routed_ahead || p_ahead) AS a ("offset")
            WHERE a."offset" > greatest(t."offset", p_through)),
        early_runs = (
          SELECT jsonb_object_agg(e.key, e.value) FROM jsonb_each(t.early_runs) e
            WHERE e.key::bigint > p_through AND (e.key::bigint = ANY (p_ahead)) IS NOT TRUE)
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_trigger.stream_id, p_trigger.queue_id, p_trigger.cancels);
  IF p_trigger.reserved_ids IS NOT NULL THEN
    PERFORM "millrace"."forget_reserved_ids"(p_trigger.stream_id, p_trigger.queue_id);
  END IF;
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
  -- a string, or a character that is no bracket
  v_flat CONSTANT text := E'[^][{}"\\\\]|"(?:[^"\\\\]|\\\\.)*"';
  v_brackets text COLLATE "C";
BEGIN
  -- if the beginning alone has too many braces, the rest needs no counting
  IF split_part(left(v_text, octet_length(v_text) / 16), '{', p_levels + 2) = ''
      AND octet_length(v_text) - octet_length(replace(replace(v_text, '[', ''), '{', '')) <= p_levels THEN
    RETURN false;
  END IF;
  -- One pattern recognizes texts of up to 32 levels, in a tenth of the time that the rest takes. It needs four bytes for each character.
  IF p_levels >= 32 AND octet_length(v_text) <= 4194304
      AND v_text ~ ('^' || repeat('(?:' || v_flat || '|[[{]', 32) || '(?:' || v_flat || ')*' || repeat('[]}])*', 32) || '$') THEN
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
-- From drizzle/functions/jobs/apply_run_options.sql
-- Gives its options to an undecided run, which the caller has locked. It is sent again, and keeps its id. It is cancelled if it
-- turns out to be a duplicate, or if p_choice is null, which skips its event.
--
-- Its send and its cancellation can wait while the caller holds the run: see the cycles in docs/contributing/locks.md. It releases the
-- old key last, whose lock settle_early_runs has got beforehand.
CREATE OR REPLACE FUNCTION "millrace"."apply_run_options"(p_run "millrace"."messages", p_choice jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_is_early CONSTANT boolean := p_run.headers ->> 'millrace-undecided' = 'early';
  v_tenant CONSTANT text := p_run.headers ->> 'millrace-tenant';
  v_key CONSTANT text := "millrace"."stored_dedupe_key"(p_choice ->> 'dedupeKey', v_tenant);
  v_old_key text;
  v_id bigint;
  v_sent "millrace"."messages";
BEGIN
  -- an early run gives up the dedupe key that it had, and its delay has begun
  IF v_is_early THEN
    v_old_key := (SELECT r.dedupe_key FROM "millrace"."runs" r WHERE r.id = p_run.id);
    PERFORM "millrace"."assign_shared_keys"(p_run.queue_id, ARRAY[v_old_key, p_choice ->> 'dedupeKey'], ARRAY[v_tenant, v_tenant]);
    DELETE FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_run.queue_id AND k.message_id + 0 = p_run.id
      AND k.key = "millrace"."stored_dedupe_key"(v_old_key, v_tenant);
    -- a later early run may only have the new key because of outdated code, and would make this one a duplicate
    DELETE FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_run.queue_id AND k.key = v_key AND k.message_id + 0 > p_run.id
      AND k.first_sent_at IS NULL AND "millrace"."is_early"(p_run.queue_id, k.message_id)
      AND (SELECT m.headers ->> 'millrace-undecided' FROM "millrace"."messages" m WHERE m.id = k.message_id) = 'early';
    UPDATE "millrace"."runs" r SET dedupe_key = NULL WHERE r.id = p_run.id;
    IF p_choice ? 'delayMs' THEN
      p_choice := p_choice || jsonb_build_object('delayMs',
        greatest(0, (p_choice ->> 'delayMs')::bigint - floor(extract(epoch FROM clock_timestamp() - p_run.sent_at) * 1000)::bigint));
    END IF;
    -- After the longest wait, replace_messages would give it the id of the run that it replaces, which would then vanish. So it is
    -- due at once, with a longest wait that isn't over.
    IF EXISTS (
      SELECT FROM "millrace"."dedupe_keys" k JOIN "millrace"."messages" m ON m.id = k.message_id
        WHERE (p_choice ->> 'dedupeWindowMs')::bigint < 0 AND k.queue_id = p_run.queue_id AND k.key = v_key
          AND k.first_sent_at - (p_choice ->> 'dedupeWindowMs')::bigint * interval '1 ms' <= clock_timestamp()
          AND m.state || '' IN ('ready', 'delayed', 'blocked') AND NOT "millrace"."has_started"(m.attempts, m.lapses, m.last_error, m.headers)
    ) THEN
      p_choice := p_choice - '{at,delayMs}'::text[] || '{"dedupeWindowMs":-2592000000}';
    END IF;
  END IF;
  IF p_choice IS NOT NULL THEN
    v_id := ("millrace"."send_chosen"(p_run.queue_id, ARRAY[p_run.data::text], ARRAY[p_run.type],
      ARRAY[(p_run.headers::jsonb - 'millrace-undecided')::text], ARRAY[p_choice]))[1];
  END IF;
  IF v_id IS NULL THEN
    PERFORM "millrace"."cancel_runs"(ARRAY[p_run.id],
      CASE WHEN p_choice IS NULL THEN 'runOptions has skipped its event' ELSE 'another run has its dedupe key' END, true);
    RETURN;
  END IF;
  -- It keeps its row, because a signal or a cancellation may be waiting for that. The stamp is for its earlier id: see move_front.
  DELETE FROM "millrace"."messages" m WHERE m.id = v_id RETURNING * INTO v_sent;
  UPDATE "millrace"."messages" m
    SET state = CASE WHEN m.state = 'blocked' AND m.key = v_sent.key THEN m.state ELSE v_sent.state END,
        due_at = v_sent.due_at, start_by = v_sent.start_by, key = v_sent.key, priority = v_sent.priority, headers = v_sent.headers,
        max_attempts = v_sent.max_attempts, lease_ms = v_sent.lease_ms, backoff_base_ms = v_sent.backoff_base_ms,
        backoff_max_ms = v_sent.backoff_max_ms, backoff_factor = v_sent.backoff_factor, attempts = 0, lease_token = NULL,
        last_error = NULL, counted = NULL, shares_key = NULL, paced_until = NULL, provisional = NULL, lapses = NULL,
        finish_by = NULL, worker = NULL, stamp = pg_sequence_last_value('"millrace"."messages_id_seq"'),
        -- a start limit has counted the claim that found it undecided (Q11)
        started = CASE WHEN v_is_early AND m.key IS NOT DISTINCT FROM v_sent.key AND v_sent.state = 'ready' THEN m.started END
    WHERE m.id = p_run.id;
  UPDATE "millrace"."dedupe_keys" k SET message_id = p_run.id WHERE k.queue_id = p_run.queue_id AND k.key = v_key;
  WITH gone AS (DELETE FROM "millrace"."runs" r WHERE r.id = v_id RETURNING r.*)
  INSERT INTO "millrace"."runs" (id, queue_id, tenant, dedupe_key) SELECT p_run.id, g.queue_id, g.tenant, g.dedupe_key FROM gone g
    ON CONFLICT (id) DO UPDATE SET dedupe_key = excluded.dedupe_key;
  IF p_run.key IS NOT NULL AND (p_run.state = 'leased' OR p_run.key IS DISTINCT FROM v_sent.key) THEN
    PERFORM "millrace"."release_keys"(p_run.queue_id, ARRAY[p_run.key]);
  END IF;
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
      SELECT CASE WHEN p_fields = '{state}' AND d.state = 'disabled' THEN (to_jsonb(d) || jsonb_build_object('reason', (
            SELECT w.state_reason FROM "millrace"."webhooks" w WHERE w.id = d."webhookId")))::text
          WHEN v_key_name IS NULL THEN row_to_json(d)::text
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
-- From drizzle/functions/webhooks/audit_disabled.sql
-- The step of write_outcomes that adds a disabling to the history. The webhooks p_ids are locked, and already written.
CREATE OR REPLACE FUNCTION "millrace"."audit_disabled"(p_ids text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  PERFORM "millrace"."audit_webhooks"('webhook.updated', '{"kind":"system","name":null,"isCustomer":false}', '{state}',
      array_agg(w.id), array_agg(w.stream_id), array_agg(w.tenant), NULL)
    FROM unnest(p_ids) AS c (id)
    CROSS JOIN LATERAL (SELECT w.id, w.stream_id, w.tenant FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w;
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
-- From drizzle/functions/base/belongs_to_environment.sql
-- Whether a process of the environment p_environment may work on a database. The name and identity come from the
-- installation row. If the database has a name, it has to match. Without one, it belongs to production. Both only hold in
-- the place where it was created or adopted. A copy belongs to nobody, and neither does a database into which another
-- installation's rows were loaded. Servers that were made from one image have the same identity, so a dump is also told by
-- the OID of a table.
--
-- `dev-or-preview` is a process that isn't live and has no name (J5). It gets a database that is named for development, or
-- one that shows no sign of production: no other kind of process has declared anything, and no webhooks were there first.
CREATE OR REPLACE FUNCTION "millrace"."belongs_to_environment"(p_name text, p_identity text, p_environment text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF EXISTS (SELECT FROM "millrace"."ancestry" a
      WHERE a.installation_id <> (SELECT i.id FROM "millrace"."installation" i) OR a.table_oid <> a.tableoid::bigint) THEN
    RETURN false;
  END IF;
  -- Every claim runs this, and each transaction prepares the expressions that it reaches, so the usual ones are short.
  IF p_name = p_environment THEN
    NULL;
  ELSIF p_environment = 'dev-or-preview' THEN
    IF p_name <> 'development' OR p_name IS NULL AND NOT coalesce(
      (SELECT bool_and(d.versions = ARRAY[p_environment]) FROM "millrace"."deployments" d),
      NOT EXISTS (SELECT FROM "millrace"."webhooks")) THEN
      RETURN false;
    END IF;
  ELSIF p_name IS NOT NULL OR p_environment <> 'production' THEN
    RETURN false;
  END IF;
  -- the value that the session has already read
  IF p_identity = current_setting('millrace.database_identity', true) THEN
    RETURN true;
  END IF;
  -- Over HTTP, Neon resets that value after each statement. This spares the call: a catalog's path has the database's OID.
  IF current_setting('neon.branch_id', true) <> '' THEN
    IF p_identity = concat(current_setting('neon.branch_id'), '/', split_part(pg_relation_filepath('pg_class'::regclass), '/', 2)) THEN
      RETURN true;
    END IF;
  END IF;
  RETURN p_identity IS NULL OR p_identity = "millrace"."database_identity"();
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/blockers_of.sql
-- The runs that a run has to wait for. For a parked run that only waits for calls, these are the called runs, with the name of their step.
-- It goes on once all runs of any one step have ended. Each step has a row, if need be without an id. For another run, it is the first
-- of its ordered key, without a step.
CREATE OR REPLACE FUNCTION "millrace"."blockers_of"(p_id bigint) RETURNS TABLE (o_step text, o_id bigint)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_run record;
BEGIN
  SELECT m.queue_id, m.key, m.state = 'delayed' AND (SELECT r.parked FROM "millrace"."runs" r WHERE r.id = m.id) AS is_parked INTO v_run
    FROM "millrace"."messages" m WHERE m.id = p_id AND m.state || '' IN ('ready', 'delayed', 'blocked');
  IF v_run.is_parked THEN
    RETURN QUERY
      SELECT u.name, c.id FROM unnest("millrace"."awaited_calls"(p_id)) AS u (name) LEFT JOIN LATERAL (
        SELECT s.child_id FROM "millrace"."steps" s WHERE s.run_id = p_id AND s.name = u.name AND s.kind = 'call'
        UNION ALL
        (SELECT c.child_id FROM "millrace"."fan_out_children" c
          WHERE c.state BETWEEN 'running' AND 'running'
            AND c.fan_out_id = (SELECT f.id FROM "millrace"."fan_outs" f WHERE f.run_id = p_id AND f.name = u.name)
          ORDER BY c.state, c.index)) c (id) ON true;
  ELSIF v_run.key IS NOT NULL THEN
    RETURN QUERY
      SELECT NULL::text, h.o_id FROM "millrace"."head_of_key"(v_run.queue_id, v_run.key) h WHERE h.o_id <> p_id
        AND (SELECT "millrace"."key_places"(q.key_concurrency, q.key_order) FROM "millrace"."queues" q WHERE q.id = v_run.queue_id) IS NULL;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/circular_reason.sql
-- The error of a called run that is cancelled because it is behind p_first in an ordered key, which waits for it (J12).
CREATE OR REPLACE FUNCTION "millrace"."circular_reason"(p_first bigint) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
  SELECT format(
    'it can never start: its key puts it behind run %s, which waits for it. Call it with another key, or give its job keyOrder: false', p_first)
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/will_call_keys.sql
-- Whether a fan-out of one of these runs has yet to send an input with a key. No run is parked when it does, so nobody looks for a cycle then.
CREATE OR REPLACE FUNCTION "millrace"."will_call_keys"(p_ids bigint[]) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  RETURN EXISTS (
    SELECT FROM "millrace"."fan_outs" f CROSS JOIN LATERAL (
        SELECT FROM "millrace"."fan_out_children" c WHERE c.fan_out_id = f.id AND c.index >= f.started AND c.key IS NOT NULL LIMIT 1) c
      WHERE f.run_id = ANY (p_ids) AND f.is_open);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/cancel_deadlocked_calls.sql
-- The part of cancel_circular_calls for cycles through the keys of other runs, as when two runs call each other's keys (J12). It cancels the
-- called runs with which p_id has closed such a cycle. Returns false if it can't tell yet, so that the run has to look again.
--
-- Runs that are parked at the same moment don't see each other. So each tries a lock on its own id, and a shared one on each other run before
-- it reads that. One of them then fails to get a lock. It follows up to 200 runs beyond its own calls.
CREATE OR REPLACE FUNCTION "millrace"."cancel_deadlocked_calls"(p_id bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off AS $$
DECLARE
  -- runs share locks, or a statement that parks many could fill Postgres's lock table
  v_locks CONSTANT integer := 1024;
  v_is_sure boolean := pg_try_advisory_xact_lock("millrace"."key_lock"(0, E'\nparks ' || p_id % v_locks));
  -- p_id with the runs that it has called, at any depth; and the others that those wait for
  v_own bigint[] := '{}';
  v_others bigint[] := '{}';
  v_next bigint[] := ARRAY[p_id];
  -- parallel: who waits, in which step, for whom
  v_waiters bigint[];
  v_steps text[];
  v_blockers bigint[];
  v_stuck bigint[];
  v_call record;
BEGIN
  WHILE v_next IS NOT NULL LOOP
    v_own := v_own || v_next;
    SELECT v_waiters || array_agg(u.id), v_steps || array_agg(b.o_step), v_blockers || array_agg(b.o_id),
        array_agg(b.o_id) FILTER (WHERE b.o_step IS NOT NULL AND b.o_id IS NOT NULL)
      INTO v_waiters, v_steps, v_blockers, v_next FROM unnest(v_next) AS u (id) CROSS JOIN LATERAL "millrace"."blockers_of"(u.id) b;
  END LOOP;
  WHILE array_position(v_steps, NULL) IS NOT NULL LOOP
    v_next := ARRAY(SELECT unnest(array_remove(v_blockers, NULL)) EXCEPT SELECT unnest(v_own || v_others) LIMIT 200 - cardinality(v_others));
    EXIT WHEN v_next = '{}';
    v_others := v_others || v_next;
    v_is_sure := (SELECT bool_and(pg_try_advisory_xact_lock_shared("millrace"."key_lock"(0, E'\nparks ' || u.id % v_locks)))
      FROM unnest(v_next) AS u (id)) AND v_is_sure;
    SELECT v_waiters || array_agg(u.id), v_steps || array_agg(b.o_step), v_blockers || array_agg(b.o_id)
      INTO v_waiters, v_steps, v_blockers FROM unnest(v_next) AS u (id) CROSS JOIN LATERAL "millrace"."blockers_of"(u.id) b;
  END LOOP;

  IF p_id = ANY (v_blockers) THEN
    -- a run stays stuck as long as each of its steps waits for a stuck run
    v_next := v_own || v_others;
    LOOP
      v_stuck := v_next;
      v_next := ARRAY(
        SELECT s.waiter FROM (
          SELECT w.waiter, bool_or(w.blocker IN (SELECT unnest(v_stuck))) IS TRUE AS is_stuck
            FROM unnest(v_waiters, v_steps, v_blockers) AS w (waiter, step, blocker) GROUP BY w.waiter, w.step) s
          GROUP BY s.waiter HAVING bool_and(s.is_stuck));
      EXIT WHEN cardinality(v_next) = cardinality(v_stuck);
    END LOOP;
    FOR v_call IN
      WITH RECURSIVE waits AS (
        SELECT * FROM unnest(v_waiters, v_steps, v_blockers) AS w (waiter, step, blocker) WHERE w.waiter = ANY (v_stuck) AND p_id = ANY (v_stuck)
      ), behind (id) AS (
        SELECT p_id UNION SELECT w.waiter FROM behind b JOIN waits w ON w.blocker = b.id
      )
      SELECT w.blocker, array_agg(w.waiter) AS ids FROM waits w
        WHERE w.step IS NULL AND w.waiter = ANY (v_own) AND w.blocker IN (SELECT b.id FROM behind b) GROUP BY w.blocker
    LOOP
      v_is_sure := v_call.ids <@ "millrace"."cancel_runs"(v_call.ids, "millrace"."circular_reason"(v_call.blocker), false, false, false)
        AND v_is_sure;
    END LOOP;
  END IF;

  IF v_others <> '{}' AND "millrace"."will_call_keys"(v_others) THEN
    RETURN false;
  END IF;
  IF "millrace"."will_call_keys"(ARRAY[p_id]) THEN
    -- its next inputs can only close a cycle with a called run that waits for one of its keys
    RETURN v_is_sure AND NOT EXISTS (
      SELECT FROM "millrace"."call_chain"(p_id) c CROSS JOIN LATERAL (
          SELECT m.id FROM "millrace"."messages" m
            WHERE m.queue_id = c.o_queue_id AND m.state <> 'done' AND m.key BETWEEN c.o_key AND c.o_key ORDER BY m.key, m.id LIMIT 200) m
        WHERE m.id <> c.o_id AND "millrace"."caller_of"(m.id) IS NOT NULL);
  END IF;
  RETURN v_is_sure;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/cancel_circular_calls.sql
-- For a run that was just parked: cancels the called runs that can never start, because they are in an ordered key behind a run that
-- waits for them (J12). That fails the steps that have called them. Whichever run closes such a circle is parked last, so nobody else
-- has to look. A caller that also waits for a time, a signal or another call may end without the answer, so it closes none.
--
-- save_steps has locked the run and its key, so this only tries other locks.
CREATE OR REPLACE FUNCTION "millrace"."cancel_circular_calls"(p_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_nestloop = on AS $$
DECLARE
  -- far less than Postgres has stack for
  v_depth CONSTANT integer := 50;
  v_holder record;
  v_ids bigint[];
  v_holds_key boolean := false;
  v_is_sure boolean := true;
BEGIN
  FOR v_holder IN
    SELECT c.* FROM "millrace"."call_chain"(p_id) WITH ORDINALITY c WHERE c.o_key IS NOT NULL
      AND (SELECT "millrace"."key_places"(q.key_concurrency, q.key_order) FROM "millrace"."queues" q WHERE q.id = c.o_queue_id) IS NULL
  LOOP
    v_holds_key := true;
    CONTINUE WHEN "millrace"."runs_behind"(p_id, v_holder.o_queue_id, v_holder.o_key, v_depth) IS NULL;
    -- without the lock, two runs of one caller that are parked together would each take the other for its way out
    IF pg_try_advisory_xact_lock("millrace"."key_lock"(0, E'\n' || v_holder.o_id))
      AND (SELECT bool_and(c.o_is_parked) FROM "millrace"."call_chain"(p_id) WITH ORDINALITY c WHERE c.ordinality <= v_holder.ordinality) THEN
      v_ids := "millrace"."runs_behind"(v_holder.o_id, v_holder.o_queue_id, v_holder.o_key, v_depth);
      CONTINUE WHEN v_ids IS NULL;
      CONTINUE WHEN v_ids <@ "millrace"."cancel_runs"(array_remove(v_ids, NULL),
        "millrace"."circular_reason"(v_holder.o_id), false, false, false);
    END IF;
    v_is_sure := false;
  END LOOP;
  IF v_holds_key THEN
    v_is_sure := "millrace"."cancel_deadlocked_calls"(p_id) AND v_is_sure;
  END IF;
  IF NOT v_is_sure THEN
    -- Another run may be parked at this moment without seeing this one, a lock was busy, or a fan-out has yet to get there. That can
    -- take days, so it looks ever more rarely (R6).
    UPDATE "millrace"."messages" m SET due_at = least(m.due_at, clock_timestamp() + greatest(interval '5 seconds', (
        SELECT least(interval '1 hour', clock_timestamp() - max(s.started_at)) FROM "millrace"."steps" s WHERE s.run_id = p_id AND s.position IS NULL)))
      WHERE m.id = p_id AND m.state || '' = 'delayed';
  END IF;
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
-- From drizzle/functions/jobs/decide_run.sql
-- Gives its options to a run that was created without them (J6), if its lease is still the given one. See apply_run_options. An early
-- run waits for settle_early_runs instead, because earlier events may change what becomes of it. Its lease then ends without
-- await_commits, because its handler hasn't started, and without release_keys, because the run is claimed again in 250 ms.
CREATE OR REPLACE FUNCTION "millrace"."decide_run"(p_id bigint, p_lease uuid, p_choice jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_run "millrace"."messages";
BEGIN
  SELECT * INTO v_run FROM "millrace"."messages" m WHERE m.id = p_id AND m.lease_token = p_lease FOR UPDATE;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  IF "millrace"."is_early"(v_run.queue_id, p_id) OR EXISTS (
    -- after release_early_runs, earlier events may still get runs that come before it
    SELECT FROM "millrace"."run_events" n JOIN "millrace"."job_triggers" t ON t.stream_id = n.stream_id
      WHERE n.run_id = p_id AND t.queue_id = v_run.queue_id AND NOT t.cancels AND t.retired_at IS NULL
        AND n."offset" > t."offset" AND t.reserved_ids ? n."offset"::text
  ) THEN
    UPDATE "millrace"."messages" m
      SET state = 'delayed', due_at = clock_timestamp() + interval '250 milliseconds', lease_token = NULL, attempts = m.attempts - 1
      WHERE m.id = p_id;
    PERFORM "millrace"."wake_queue"(v_run.queue_id);
  ELSE
    PERFORM "millrace"."apply_run_options"(v_run, p_choice);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/held_dead_letters.sql
-- Lists the offsets of the first p_limit dead letters of a webhook after p_after and up to p_through that hold their events (U2), in order.
-- A dead letter does that for 30 days, so that somebody can still redrive it.
--
-- Retention treats them as a reader of their own, of the kind 'dead letters'. As a part of the webhook's hold, they would be checked again
-- whenever the webhook moves.
CREATE OR REPLACE FUNCTION "millrace"."held_dead_letters"(p_webhook_id text, p_after bigint, p_through bigint, p_limit integer) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  RETURN ARRAY(
    SELECT d."offset" FROM "millrace"."deliveries" d
      WHERE d.webhook_id = p_webhook_id AND d.state = 'dead' AND d."offset" > p_after AND d."offset" <= p_through
        AND d.updated_at > now() - interval '720 hours'
      ORDER BY d."offset" LIMIT p_limit);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/find_reader.sql
-- What a reader selects from a stream, and how far it is. No row: there is no such reader. A job that the stream both starts and
-- cancels has two.
--
-- It is done with the events up to o_offset, with those up to o_to except o_open, and with those in o_done.
--
-- @param p_kind 'webhook', 'consumer' or 'job'; or 'dead letters', those of the webhook p_name. They are done with every event, and
--   change once a day, which is when retention checks what they hold
-- @param p_tenant the tenant that the reader belongs to; '': none
CREATE OR REPLACE FUNCTION "millrace"."find_reader"(p_stream_id integer, p_kind text, p_tenant text, p_name text)
RETURNS TABLE (
  o_types text[], o_patterns text[], o_offset bigint, o_to bigint, o_open bigint[], o_done bigint[], o_changed_at timestamptz)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_nestloop = on AS $$
BEGIN
  IF p_kind = 'webhook' THEN
    RETURN QUERY
      SELECT nullif(w.types, '{}'), ARRAY(
            SELECT regexp_replace(left(t, -1), E'([\\\\%_])', E'\\\\\\1', 'g') || '%' FROM unnest(w.types) AS t WHERE right(t, 1) = '*'),
          w."offset", (w.settled ->> 'to')::bigint, translate(w.settled ->> 'open', '[]', '{}')::bigint[],
          translate(w.settled ->> 'done', '[]', '{}')::bigint[], w.updated_at
        FROM "millrace"."webhooks" w WHERE w.id = p_name;
  ELSIF p_kind = 'dead letters' THEN
    RETURN QUERY
      SELECT NULL::text[], NULL::text[], 9223372036854775807, NULL::bigint, NULL::bigint[], NULL::bigint[], date_trunc('day', now(), 'UTC')
        FROM "millrace"."webhooks" w WHERE w.id = p_name;
  ELSIF p_kind = 'consumer' THEN
    RETURN QUERY
      SELECT c.o_types, c.o_patterns, coalesce(c.o_offset, o."offset"), NULL::bigint, NULL::bigint[], NULL::bigint[], o.updated_at
        FROM "millrace"."offsets" o
        LEFT JOIN LATERAL (SELECT * FROM "millrace"."managed_consumer"(p_stream_id, p_name) WHERE o.batches IS NOT NULL OFFSET 0) c ON true
        WHERE o.stream_id = p_stream_id AND o.tenant = p_tenant AND o.consumer = p_name;
  ELSE
    RETURN QUERY
      SELECT t.types, t.type_patterns, t."offset", NULL::bigint, NULL::bigint[], t.routed_ahead, NULL::timestamptz
        FROM "millrace"."job_triggers" t
        WHERE t.stream_id = p_stream_id AND t.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_name)
          -- nobody has removed a displaced job, so it may continue at any moment: see note_deployment
          AND (t.retired_at IS NULL OR t.retired_at > now() - interval '24 hours' AND (
            SELECT d.state = 'displaced' FROM "millrace"."jobs" j JOIN "millrace"."deployments" d ON d.id = j.deployment_id
              WHERE j.queue_id = t.queue_id AND j.retired_at = t.retired_at));
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/owed_events.sql
-- Lists the readers that haven't read some of a stream's events, each with those events and its own offset. p_offsets is in order, and
-- p_tenants has their tenants. It only asks the readers of these tenants and those of all events, so other customers cost nothing.
--
-- A reader is plain if its offset alone says which of these events it is done with. Plain readers with the same tenant and types share one
-- search, so those that have stopped cost little. The others go by unread_events.
--
-- @param p_holders it may leave out those for which retention doesn't wait (see hold_kind), and adds the dead letters that hold events
CREATE OR REPLACE FUNCTION "millrace"."owed_events"(p_stream_id integer, p_offsets bigint[], p_tenants text[], p_holders boolean)
RETURNS TABLE (o_kind text, o_tenant text, o_name text, o_offsets bigint[], o_offset bigint)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_first CONSTANT bigint := p_offsets[1];
  v_last CONSTANT bigint := p_offsets[cardinality(p_offsets)];
  v_all CONSTANT boolean := NOT p_holders OR (SELECT s.keep_unread OR NOT s.drops_unread FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  -- those that managed_consumer may know
  v_managed CONSTANT text[] := ARRAY(
    SELECT t.consumer FROM "millrace"."job_triggers" t
      WHERE t.stream_id = p_stream_id AND t.consumer IS NOT NULL AND (t.retired_at IS NULL OR t.retired_at > now() - interval '24 hours'));
BEGIN
  RETURN QUERY
    WITH tenants (name, last) AS MATERIALIZED (
      SELECT e.tenant, max(e."offset") FROM unnest(p_offsets, p_tenants) AS e ("offset", tenant) WHERE e.tenant <> '' GROUP BY e.tenant
      UNION ALL SELECT '', v_last
    ), readers (kind, tenant, name, "offset", types, is_plain) AS MATERIALIZED (
      SELECT 'webhook', t.name, w.id, w."offset", nullif(w.types, '{}'), d.has_failed IS NULL AND (
          (w.settled ->> 'to')::bigint >= v_first OR v_first <= ANY (translate(w.settled ->> 'done', '[]', '{}')::bigint[])) IS NOT TRUE
        FROM tenants t
        -- BETWEEN and ORDER BY choose the indexes, as in refresh_backlog
        CROSS JOIN LATERAL (
          (SELECT w.id, w."offset", w.types, w.settled FROM "millrace"."webhooks" w
            WHERE t.name = '' AND w.stream_id = p_stream_id AND w.tenant IS NULL AND (v_all OR NOT "millrace"."is_stopped"(w))
            ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant)
          UNION ALL
          (SELECT w.id, w."offset", w.types, w.settled FROM "millrace"."webhooks" w
            WHERE w.stream_id = p_stream_id AND w.tenant BETWEEN t.name AND t.name AND (v_all OR NOT "millrace"."is_stopped"(w))
            ORDER BY w.tenant)) w
        LEFT JOIN LATERAL (
          SELECT true AS has_failed FROM "millrace"."deliveries" d
            WHERE d.webhook_id = w.id AND d."offset" BETWEEN v_first AND t.last ORDER BY d."offset" LIMIT 1) d ON true
        WHERE w."offset" < t.last OR d.has_failed
      UNION ALL
      SELECT 'consumer', t.name, o.consumer, o."offset", NULL, true FROM tenants t CROSS JOIN LATERAL (
        SELECT o.consumer, o."offset" FROM "millrace"."offsets" o
          WHERE v_all AND o.stream_id = p_stream_id AND o.tenant = t.name AND o."offset" < t.last AND (t.name <> '' OR o.consumer <> ALL (v_managed))
          ORDER BY o.consumer) o
      UNION ALL
      -- it may wait for its reset
      SELECT 'consumer', '', m.name, NULL, NULL, false FROM unnest(v_managed) AS m (name)
      UNION ALL
      SELECT DISTINCT 'job', '', (SELECT q.name FROM "millrace"."queues" q WHERE q.id = t.queue_id), NULL::bigint, NULL::text[], false
        FROM "millrace"."job_triggers" t WHERE t.stream_id = p_stream_id AND t."offset" < v_last AND t.consumer IS NULL
    ), page (by_tenant) AS MATERIALIZED (
      -- the offsets by tenant and type, with all of them under ''
      SELECT jsonb_object_agg(t.tenant, t.by_type) FROM (
        SELECT e.tenant, jsonb_object_agg(e.type, e.offsets) AS by_type FROM (
          SELECT coalesce(e.tenant, '') AS tenant, e.type, array_agg(e."offset") AS offsets FROM "millrace"."events" e
            WHERE e.stream_id = p_stream_id AND e."offset" = ANY (p_offsets)
            GROUP BY GROUPING SETS ((e.tenant, e.type), (e.type)) HAVING e.tenant <> '' OR grouping(e.tenant) = 1) e
          GROUP BY e.tenant) t
    ), selections AS MATERIALIZED (
      SELECT r.tenant, array_agg(r.kind) AS kinds, array_agg(r.name) AS names, array_agg(r."offset") AS places,
          CASE WHEN r.tenant = '' AND r.types IS NULL THEN p_offsets ELSE ARRAY(
            SELECT o::bigint FROM jsonb_each((SELECT p.by_tenant FROM page p) -> r.tenant) AS e (type, offsets)
              CROSS JOIN LATERAL jsonb_array_elements(e.offsets) AS o
              WHERE r.types IS NULL OR EXISTS (
                SELECT FROM unnest(r.types) AS t WHERE t = e.type OR right(t, 1) = '*' AND starts_with(e.type, left(t, -1)))
              ORDER BY 1) END AS offsets
        FROM readers r WHERE r.is_plain GROUP BY r.tenant, r.types
    ), others AS MATERIALIZED (
      -- `IS TRUE` makes it a hashed look-up instead of a join
      SELECT r.kind, r.tenant, r.name, ARRAY(SELECT o FROM unnest(u.o_offsets) AS o WHERE (o IN (SELECT unnest(p_offsets))) IS TRUE) AS offsets
        FROM readers r CROSS JOIN LATERAL "millrace"."unread_events"(p_stream_id, r.kind, r.tenant, r.name, NULL, v_first - 1, v_last) u
        WHERE NOT r.is_plain
      UNION ALL
      SELECT 'dead letters', r.tenant, r.name, ARRAY(
          SELECT o FROM unnest("millrace"."held_dead_letters"(r.name, v_first - 1, v_last, NULL)) AS o WHERE (o IN (SELECT unnest(p_offsets))) IS TRUE)
        FROM readers r WHERE p_holders AND r.kind = 'webhook' AND NOT r.is_plain
    )
    SELECT r.kind, s.tenant, r.name, s.offsets[width_bucket(r."offset", s.offsets) + 1:], r."offset"
      FROM selections s CROSS JOIN LATERAL unnest(s.kinds, s.names, s.places) AS r (kind, name, "offset")
      WHERE r."offset" < s.offsets[cardinality(s.offsets)]
    UNION ALL
    SELECT o.*, (SELECT min(r.o_offset) FROM "millrace"."find_reader"(p_stream_id, o.kind, o.tenant, o.name) r)
      FROM others o WHERE o.offsets <> '{}';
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
-- From drizzle/functions/readers/hold_kind.sql
-- How long retention waits for a reader (U2): 'endless', 'limited' (see hold_ends_at) or null, not at all. It always waits for jobs (J3),
-- for the consumers that Millrace runs, and for webhooks whose format is missing (W11). It never waits for the consumers of tenants, so
-- that customers can't fill the operator's disk. Dead letters count as 'endless', because each lets go by itself (see held_dead_letters).
CREATE OR REPLACE FUNCTION "millrace"."hold_kind"(p_stream_id integer, p_kind text, p_tenant text, p_name text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  RETURN (
    SELECT CASE
        WHEN p_kind = 'consumer' AND p_tenant <> '' THEN NULL
        WHEN p_kind = 'job' OR s.keep_unread THEN 'endless'
        WHEN p_kind = 'dead letters' THEN CASE WHEN NOT s.drops_unread THEN 'endless' END
        WHEN p_kind = 'consumer' THEN CASE
          WHEN EXISTS (SELECT FROM "millrace"."managed_consumer"(p_stream_id, p_name)) THEN 'endless'
          WHEN NOT s.drops_unread THEN 'limited' END
        ELSE (
          SELECT CASE
              WHEN NOT "millrace"."is_stopped"(w) AND "millrace"."format_key"(w.stream_id, w.format) <> '' AND (
                SELECT f.o_is_kept FROM "millrace"."formats_in_use"() f WHERE f.o_stream_id = p_stream_id AND f.o_name = w.format) THEN 'endless'
              WHEN NOT s.drops_unread AND w.state <> 'disabled' THEN 'limited' END
            FROM "millrace"."webhooks" w WHERE w.id = p_name) END
      FROM "millrace"."streams" s WHERE s.id = p_stream_id);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/keep_later_sends.sql
-- Keeps events from replacing the runs that were sent after them (Q13). If such a run has an event's dedupe key, this moves the key's
-- `event_offset` past the event, which replace_messages respects. Returns whether it has found any. The arrays are parallel.
--
-- A send that has started may have run before the event's transaction committed, and missed what that wrote. So it only counts if the
-- event had a run when it was sent, which proves the commit.
--
-- It doesn't see a send that is uncommitted, unless the caller has locked the rows of the keys.
CREATE OR REPLACE FUNCTION "millrace"."keep_later_sends"(p_queue_id integer, p_keys text[], p_offsets bigint[]) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_send record;
  v_found boolean := false;
BEGIN
  FOR v_send IN
    SELECT u.key, u."offset", k.id FROM unnest(p_keys, p_offsets) AS u (key, "offset")
      CROSS JOIN LATERAL (
        SELECT k.message_id AS id FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = u.key OFFSET 0) k
      WHERE u."offset" > 0 AND (SELECT n.run_id FROM "millrace"."run_events" n WHERE n.run_id = k.id) IS NULL
  LOOP
    CONTINUE WHEN NOT EXISTS (
      SELECT FROM "millrace"."job_triggers" t
        LEFT JOIN "millrace"."messages" m ON m.id = v_send.id
        WHERE t.queue_id = p_queue_id AND NOT t.cancels AND (
          m.state <> 'done' AND NOT "millrace"."has_started"(m.attempts, m.lapses, m.last_error, m.headers) AND m.sent_at > (
            SELECT e.published_at FROM "millrace"."events" e WHERE e.stream_id = t.stream_id AND e."offset" = v_send."offset")
          OR EXISTS (
            SELECT FROM "millrace"."run_events" n
              LEFT JOIN "millrace"."messages" o ON o.id = n.run_id LEFT JOIN "millrace"."runs" r ON r.id = n.run_id
              WHERE n.stream_id = t.stream_id AND n."offset" = v_send."offset" AND coalesce(o.queue_id, r.queue_id) = p_queue_id
                -- after the longest wait, a send gets the id of an earlier one
                AND (v_send.id > n.run_id OR coalesce(o.sent_at, r.sent_at)
                  < coalesce(m.sent_at, (SELECT s.sent_at FROM "millrace"."runs" s WHERE s.id = v_send.id)))
                -- the key of a send that is under way names a run that doesn't exist yet
                AND coalesce(m.id, (SELECT s.id FROM "millrace"."runs" s WHERE s.id = v_send.id)) IS NOT NULL
              OFFSET 0)));
    UPDATE "millrace"."dedupe_keys" k SET event_offset = greatest(k.event_offset, v_send."offset" + 1)
      WHERE k.queue_id = p_queue_id AND k.key = v_send.key;
    v_found := true;
  END LOOP;
  RETURN v_found;
END
$$;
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
-- From drizzle/functions/jobs/note_worker.sql
-- Writes the row of a process or of an app's drains (O1). src/admin/health/workers.ts describes p_worker. Returns false, and
-- removes the row, if the database belongs to another environment.
--
-- It waits for no other worker. Drains share a row, so they write it once a second at most, and not while another one does.
-- Whoever adds a row removes those that have ended, so they never pile up.
CREATE OR REPLACE FUNCTION "millrace"."note_worker"(p_worker json, p_environment text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
DECLARE
  v_now CONSTANT timestamptz := clock_timestamp();
  v_own record;
  v_seen_at timestamptz;
BEGIN
  SELECT r.*, split_part(r.name, ':', 1) AS kind INTO v_own FROM json_to_record(p_worker) AS r (
    name text, host text, version text, app text, deployment text, hash text, jobs text[], refusal text,
    "runsForMs" double precision, "pollsForMs" double precision, "sleepsForMs" double precision);
  IF NOT EXISTS (
    SELECT FROM "millrace"."installation" i WHERE "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment)
  ) THEN
    DELETE FROM "millrace"."workers" w WHERE w.name = v_own.name;
    RETURN false;
  END IF;
  SELECT w.seen_at INTO v_seen_at FROM "millrace"."workers" w WHERE w.name = v_own.name;
  IF v_own.kind = 'drain' THEN
    IF v_seen_at BETWEEN v_now - interval '1 second' AND v_now THEN
      RETURN true;
    ELSIF NOT pg_try_advisory_xact_lock("millrace"."worker_lock"(v_own.name)) THEN
      RETURN true;
    END IF;
  END IF;
  INSERT INTO "millrace"."workers" (
      name, kind, host, version, app, deployment, hash, jobs, refusal, database_identity, started_at, seen_at, polls_until, sleeps_until)
    VALUES (v_own.name, v_own.kind, v_own.host, v_own.version, v_own.app, v_own.deployment, v_own.hash, v_own.jobs, v_own.refusal,
      "millrace"."database_identity"(), v_now - v_own."runsForMs" * interval '1 ms', v_now,
      v_now + v_own."pollsForMs" * interval '1 ms', v_now + v_own."sleepsForMs" * interval '1 ms')
    ON CONFLICT (name) DO UPDATE
      SET version = excluded.version, deployment = excluded.deployment, database_identity = excluded.database_identity,
          refusal = excluded.refusal, seen_at = v_now, polls_until = excluded.polls_until, sleeps_until = excluded.sleeps_until;

  IF v_seen_at IS NULL AND v_own.kind = 'drain' THEN
    -- the drains of a current deployment stay, however long their app is idle
    DELETE FROM "millrace"."workers" w WHERE w.name = ANY (ARRAY(
      SELECT o.name FROM "millrace"."workers" o
        WHERE starts_with(o.name, 'drain:') AND o.seen_at < v_now - interval '24 hours' AND NOT EXISTS (
          SELECT FROM "millrace"."deployments" d WHERE d.state = 'current' AND starts_with(d.hash, split_part(o.name, ':', 2)))
        FOR UPDATE SKIP LOCKED));
  ELSIF v_seen_at IS NULL THEN
    -- A process that ends in its sleep can't say so, and one that starts on its host with some of its jobs is probably its
    -- successor. If not, it is back when it wakes.
    -- A row that was written since this call began is newer than what the locks have shown.
    DELETE FROM "millrace"."workers" w WHERE w.name = ANY (ARRAY(
      SELECT o.name FROM "millrace"."workers" o LEFT JOIN "millrace"."present_workers"() p ON p.o_name = o.name
        WHERE o.kind <> 'drain' AND o.seen_at < v_now AND (p.o_name IS NULL
          OR p.o_state = 'sleeping' AND (o.kind, o.host, o.app) IS NOT DISTINCT FROM (v_own.kind, v_own.host, v_own.app)
            AND (o.jobs && v_own.jobs OR o.jobs = v_own.jobs)
            AND o.seen_at < v_now - v_own."runsForMs" * interval '1 ms')
        FOR UPDATE OF o SKIP LOCKED));
  END IF;
  RETURN true;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/overdue_retries.sql
-- Lists the webhooks that have had a retry due since p_before: up to p_scan for each format. o_capped: there may be others.
CREATE OR REPLACE FUNCTION "millrace"."overdue_retries"(p_before timestamptz, p_scan integer, OUT o_ids text[], OUT o_capped boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- as in webhooks_behind
  v_most CONSTANT integer := least(p_scan, 5000);
BEGIN
  SELECT array_agg(w.id), count(*) >= v_most INTO o_ids, o_capped
    FROM (SELECT '' UNION ALL SELECT "millrace"."format_key"(f.o_stream_id, f.o_name) FROM "millrace"."formats_in_use"() f) k (format)
    CROSS JOIN LATERAL (
      SELECT w.id FROM "millrace"."webhooks" w
        WHERE "millrace"."format_key"(w.stream_id, w.format) = k.format AND "millrace"."is_due"(w, p_before)
        ORDER BY w.due_at LIMIT v_most) w;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/unrouted_events.sql
-- Finds out who has events that the backlog doesn't cover yet: those after `routed_streams.through`. o_last has the offset of each
-- tenant's last one under "STREAM_ID TENANT", and that of the stream's last one under "STREAM_ID ".
--
-- o_capped: there are more than p_limit. Then it also reads the last ones before p_before, in case `through` is just out of date.
CREATE OR REPLACE FUNCTION "millrace"."unrouted_events"(p_before timestamptz, p_limit integer, OUT o_last jsonb, OUT o_capped boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  WITH streams AS MATERIALIZED (
    SELECT s.*, (SELECT true FROM "millrace"."webhooks" w WHERE w.stream_id = s.id AND w.tenant IS NOT NULL ORDER BY w.tenant LIMIT 1) AS has_tenants
      FROM (
        SELECT s.*, (SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = s.id AND e."offset" > s.through ORDER BY e."offset" DESC LIMIT 1) AS head
          FROM (
            -- a join would search for each stream's row
            SELECT s.id, max(s.through) AS through FROM (
              SELECT s.id, 0 AS through FROM "millrace"."streams" s
              UNION ALL SELECT r.stream_id, r.through FROM "millrace"."routed_streams" r) s GROUP BY s.id) s OFFSET 0) s
      -- a burst leaves `through` behind, and must not hide the streams that are busy now
      WHERE s.head IS NOT NULL ORDER BY s.head DESC
  ), oldest AS MATERIALIZED (
    SELECT s.id, e.* FROM streams s CROSS JOIN LATERAL (
        SELECT e.tenant, e."offset" FROM "millrace"."events" e WHERE e.stream_id = s.id AND e."offset" > s.through ORDER BY e."offset") e
      WHERE s.has_tenants LIMIT p_limit
  ), newest AS (
    SELECT s.id, e.* FROM (SELECT s.id, "millrace"."offset_at"(s.id, p_before) AS last FROM streams s WHERE s.has_tenants LIMIT 50) s
      CROSS JOIN LATERAL (
        SELECT e.tenant, e."offset" FROM "millrace"."events" e WHERE e.stream_id = s.id AND e."offset" <= s.last
          ORDER BY e."offset" DESC LIMIT 500) e
      WHERE (SELECT count(*) FROM oldest) = p_limit
  )
  SELECT jsonb_object_agg(concat(e.id, ' ', e.tenant), e.last), (SELECT count(*) FROM oldest) = p_limit INTO o_last, o_capped FROM (
    SELECT e.id, coalesce(e.tenant, '') AS tenant, max(e."offset") AS last
      FROM (TABLE oldest UNION ALL TABLE newest UNION ALL SELECT s.id, NULL, s.head FROM streams s) e GROUP BY 1, 2) e;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/webhooks_behind.sql
-- Lists up to p_scan active webhooks that have an event which they haven't tried, the oldest first. o_since: when the oldest was
-- published. o_capped: there may be others.
--
-- With fewer than p_scan webhooks, or only a few for each stream, it checks each. Otherwise, it checks those that are leased, are in
-- the backlog, or have events that the backlog doesn't cover yet. If that can't tell, it also checks up to ten times p_scan others.
--
-- @param p_before only events from before then, and no webhooks whose events wait for a retry or a pause; null: all
CREATE OR REPLACE FUNCTION "millrace"."webhooks_behind"(
  p_before timestamptz, p_scan integer, OUT o_ids text[], OUT o_since timestamptz, OUT o_capped boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  -- looking at a stream costs as much as checking two webhooks
  v_few CONSTANT integer := greatest(p_scan, 2 * (SELECT count(*) FROM "millrace"."streams"));
  v_most CONSTANT integer := greatest(10 * p_scan, v_few);
  -- unread_events would take many seconds for all customers, and in an outage the exact number doesn't matter
  v_asked CONSTANT integer := 10000;
  v_listed CONSTANT integer := least(p_scan, 5000);
  v_checks_all boolean := NOT EXISTS (SELECT w."offset" FROM "millrace"."webhooks" w OFFSET v_few - 1);
  v_reads_all boolean := true;
  v_events integer;
  v_last jsonb;
  v_ids text[];
BEGIN
  IF NOT v_checks_all THEN
    -- With more of these events than webhooks, checking each webhook is cheaper. The statistics may know too few of those.
    SELECT least(v_most, greatest(v_few, c.reltuples)) INTO v_events FROM pg_class c WHERE c.oid = '"millrace"."webhooks"'::regclass::oid;
    SELECT u.o_last, u.o_capped INTO v_last, o_capped FROM "millrace"."unrouted_events"(coalesce(p_before, 'infinity'), v_events) u;
    IF o_capped AND v_events < v_most THEN
      v_checks_all := NOT EXISTS (SELECT w."offset" FROM "millrace"."webhooks" w OFFSET v_most);
      SELECT u.o_last, u.o_capped INTO v_last, o_capped FROM "millrace"."unrouted_events"(coalesce(p_before, 'infinity'), v_most) u
        WHERE NOT v_checks_all;
    END IF;
  END IF;
  IF v_checks_all THEN
    o_capped := false;
  ELSE
    WITH RECURSIVE lines (format) AS (
      (SELECT b.format FROM "millrace"."backlog" b ORDER BY b.format LIMIT 1)
      UNION ALL
      SELECT (SELECT b.format FROM "millrace"."backlog" b WHERE b.format > k.format ORDER BY b.format LIMIT 1) FROM lines k WHERE k.format IS NOT NULL
    )
    SELECT array_agg(b.webhook_id), o_capped OR count(*) >= p_scan INTO v_ids, o_capped
      FROM lines k CROSS JOIN LATERAL (
        SELECT b.webhook_id FROM "millrace"."backlog" b
          WHERE b.format = k.format AND b.due_at <= CASE WHEN p_before IS NULL THEN 'infinity' ELSE now() END
          ORDER BY b.due_at LIMIT p_scan) b;
    -- the backlog is incomplete until its stream has been checked
    o_capped := o_capped OR EXISTS (SELECT FROM "millrace"."routed_streams" r WHERE r.checked_at = 'epoch' AND r.through > 0);
    v_ids := v_ids || ARRAY(SELECT unnest(l.webhook_ids) FROM "millrace"."webhook_leases" l LIMIT p_scan);
    IF o_capped THEN
      o_capped := EXISTS (SELECT w."offset" FROM "millrace"."webhooks" w OFFSET v_most);
      v_checks_all := NOT o_capped;
      v_ids := v_ids || ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE o_capped LIMIT 10 * p_scan);
    END IF;
    -- finding a webhook by an index takes about four pages
    v_reads_all := v_checks_all OR 4 * (cardinality(v_ids) + (SELECT count(*) FROM jsonb_object_keys(v_last)))
      > pg_relation_size('"millrace"."webhooks"') / 8192;
  END IF;
  WITH unrouted AS (
    SELECT split_part(l.key, ' ', 1)::integer AS stream_id, substr(l.key, strpos(l.key, ' ') + 1) AS tenant, l.value::bigint AS last
      FROM jsonb_each(v_last) l WHERE NOT v_reads_all
  ), likely AS MATERIALIZED (
    SELECT w.id, w.stream_id, w.tenant, w."offset" FROM (
        SELECT * FROM "millrace"."webhooks" w WHERE v_reads_all
          AND (v_checks_all OR w."offset" < (v_last -> concat(w.stream_id, ' ', w.tenant))::bigint OR w.id IN (SELECT unnest(v_ids)))
        UNION ALL
        (SELECT * FROM "millrace"."webhooks" w WHERE NOT v_reads_all AND w.id = ANY (v_ids) OFFSET 0)
        UNION ALL
        -- BETWEEN and ORDER BY choose the indexes
        SELECT w.* FROM unrouted u CROSS JOIN LATERAL (
            (SELECT * FROM "millrace"."webhooks" w WHERE u.tenant = '' AND w.stream_id = u.stream_id AND w.tenant IS NULL
              ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant OFFSET 0)
            UNION ALL
            (SELECT * FROM "millrace"."webhooks" w WHERE u.tenant <> '' AND w.stream_id = u.stream_id AND w.tenant BETWEEN u.tenant AND u.tenant
              ORDER BY w.tenant OFFSET 0)) w
          WHERE w."offset" < u.last AND w.id NOT IN (SELECT unnest(v_ids))) w
      WHERE "millrace"."is_active"(w) AND (p_before IS NULL OR "millrace"."takes_events"(w)) LIMIT 2 * v_most
  ), behind AS MATERIALIZED (
    SELECT w.*, f.o_first FROM likely w CROSS JOIN LATERAL "millrace"."first_event"(w.stream_id, w.tenant, w."offset") f
      ORDER BY f.o_first LIMIT v_asked
  )
  SELECT coalesce(array_agg(b.id ORDER BY b.since, b.o_first), '{}'), min(b.since),
      o_capped OR count(*) = v_listed OR (SELECT count(*) FROM likely) = 2 * v_most OR (SELECT count(*) FROM behind) = v_asked
    INTO o_ids, o_since, o_capped FROM (
      SELECT b.id, b.o_first, u.o_untried_since AS since
        FROM behind b CROSS JOIN LATERAL "millrace"."unread_events"(b.stream_id, 'webhook', coalesce(b.tenant, ''), b.id, 1) u
        WHERE u.o_untried_since < coalesce(p_before, 'infinity') AND (p_before IS NULL
          OR (SELECT e.published_at FROM "millrace"."events" e WHERE e.stream_id = b.stream_id AND e."offset" = b.o_first) < p_before)
        LIMIT v_listed) b;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/overdue_webhooks.sql
-- Lists the webhooks that may have had work due since p_before: up to p_scan with an event, and for each format as many with a retry.
-- o_capped: there may be others.
CREATE OR REPLACE FUNCTION "millrace"."overdue_webhooks"(p_before timestamptz, p_scan integer, OUT o_ids text[], OUT o_capped boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  SELECT b.o_ids || r.o_ids, b.o_capped OR r.o_capped INTO o_ids, o_capped
    FROM "millrace"."webhooks_behind"(p_before, p_scan) b, "millrace"."overdue_retries"(p_before, p_scan) r;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/park_run.sql
-- Ends the lease of a run until the first of the steps p_names is due, and gives its attempt back (R6). If none has a
-- time, the message is delayed without one. Returns its key, which the caller has to release. save_steps has locked the message, and
-- checked its lease.
--
-- A run that was replaced meanwhile doesn't wait, or it would keep its key from the newer one: the next claim cancels it.
CREATE OR REPLACE FUNCTION "millrace"."park_run"(p_id bigint, p_names text[]) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_due_at timestamptz;
  v_key text;
  v_is_replaced boolean;
BEGIN
  SELECT s.due_at INTO v_due_at FROM "millrace"."steps" s
    WHERE s.run_id = p_id AND s.position IS NULL AND s.name = ANY (p_names) ORDER BY s.due_at LIMIT 1;
  UPDATE "millrace"."runs" r SET parked = true WHERE r.id = p_id
    RETURNING r.dedupe_key IS NOT NULL
      AND (SELECT k.key FROM "millrace"."dedupe_keys" k WHERE k.queue_id = r.queue_id AND k.key = E'\n' || p_id) IS NOT NULL
    INTO v_is_replaced;
  UPDATE "millrace"."messages" m
    SET state = CASE WHEN v_is_replaced THEN 'ready' ELSE 'delayed' END, due_at = CASE WHEN v_is_replaced IS NOT TRUE THEN v_due_at END,
      lease_token = NULL, attempts = m.attempts - 1,
      -- this attempt hasn't crashed, and a poll that snoozes for weeks must not collect the crashes of others (Q8)
      lapses = NULL,
      -- the code has seen all steps that have ended: see src/work/steps/replay-mark.ts
      headers = (m.headers::jsonb || jsonb_build_object('millrace-reached', (SELECT l.o_position::text FROM "millrace"."last_step"(p_id) l)))::json
    WHERE m.id = p_id RETURNING m.key INTO v_key;
  RETURN v_key;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/storable_json.sql
-- Checks data as src/base/json/storable-json.ts does, and returns the text to store. The insert checks its syntax.
--
-- @param p_type the type of the value that the caller has passed
CREATE OR REPLACE FUNCTION "millrace"."storable_json"(p_data text, p_type regtype) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_trimmed bytea;
  v_text text COLLATE "C";
BEGIN
  IF p_type <> ALL ('{text,varchar,json,jsonb}'::regtype[]) THEN
    RAISE EXCEPTION 'data must be text, json or jsonb: convert other values with to_jsonb()' USING ERRCODE = '22023';
  ELSIF p_data IS NULL THEN
    RAISE EXCEPTION 'data must not be NULL: for no data, pass ''null'' or ''{}''' USING ERRCODE = '22023';
  END IF;
  -- As bytes, because btrim first lists all characters of a text, which takes almost as long as storing them.
  v_trimmed := btrim(convert_to(p_data, 'SQL_ASCII'), E' \t\r\n'::bytea);
  v_text := CASE WHEN octet_length(v_trimmed) = octet_length(p_data) THEN p_data ELSE convert_from(v_trimmed, 'SQL_ASCII') END;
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
-- From drizzle/functions/events/publish_text.sql
-- Checks the arguments of publish_event, and appends the event. `data` is the text of the value that it got.
--
-- A query may publish each of its rows. So after a transaction's first event in a stream, a plain event skips append, and the calls
-- that would only say what is wrong with it. That has no function of its own, because each call costs a twentieth of the time.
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
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
DECLARE
  v_data text := "millrace"."storable_json"(CASE WHEN NOT data_is_null THEN data END, data_type);
  v_headers text := "millrace"."storable_headers"(headers);
  v_stream_id integer;
  v_shown bigint;
  v_offset bigint;
  v_hash text;
  v_appended record;
  v_ignored boolean;
BEGIN
  IF current_setting('millrace.held', true) <> '' AND headers IS NULL AND idempotency_key IS NULL
      AND NOT starts_with(stream COLLATE "C", 'millrace.') AND "millrace"."is_label"(type, 256)
      AND (key IS NULL OR "millrace"."is_label"(key, 512))
      AND (tenant IS NULL OR "millrace"."is_label"(tenant, 128) AND tenant NOT IN ('.', '..'))
      AND current_setting(btrim('"millrace"', '"') || '.offsets', true) = 'continued'
      AND NOT has_function_privilege('public', '"millrace"."append"'::regproc::oid, 'EXECUTE') THEN
    -- As in append, the setting is only a hint: the lock is taken again, with a value that readers can interpret.
    SELECT s.id INTO v_stream_id FROM "millrace"."streams" s WHERE s.name = stream COLLATE "default";
    v_shown := nullif(split_part(split_part(current_setting('millrace.held'),
      ',' || "millrace"."stream_lock_key"(v_stream_id) || '=', 2), ',', 1), '')::bigint;
    IF (CASE WHEN pg_sequence_last_value('"millrace"."event_offset"') - v_shown BETWEEN 0 AND 1073741824
        THEN pg_try_advisory_xact_lock_shared("millrace"."stream_lock_key"(v_stream_id), (v_shown & 2147483647)::integer) END) THEN
      -- the statement locks the table before it takes the offset
      INSERT INTO "millrace"."events" AS e (stream_id, "offset", type, key, data, published_at, tenant, origin)
        VALUES (v_stream_id, nextval('"millrace"."event_offset"'), type, key, v_data::json, clock_timestamp(), tenant, NULL)
        RETURNING e."offset" INTO v_offset;
      v_ignored := "millrace"."wake_stream"(v_stream_id) IS NULL;
      RETURN v_offset;
    END IF;
  END IF;
  -- assignments, because PERFORM would start the executor
  v_ignored := "millrace"."assert_name"('stream', stream) IS NULL OR "millrace"."assert_labels"(coalesce(type, ''), key, tenant) IS NULL;
  IF idempotency_key IS NOT NULL THEN
    v_hash := "millrace"."content_hash"(idempotency_key, type, key, v_data, headers, tenant);
  END IF;
  v_appended := "millrace"."append"(stream COLLATE "default", ARRAY[type], ARRAY[key], ARRAY[v_data], ARRAY[v_headers],
    idempotency_key, v_hash, ARRAY[tenant]);
  v_ignored := "millrace"."wake_stream"(v_appended.o_stream_id) IS NULL;
  RETURN v_appended.o_offsets[1];
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/read_waiting_deliveries.sql
-- Returns stored deliveries with their events. Without p_units, these are the due retries of each webhook in p_ids, the
-- oldest first. With p_units, they are the deliveries of each of these units of one webhook, in order. Each webhook or unit
-- gets p_each at most, and none with an offset in p_skip. o_type is null if the event was trimmed.
--
-- o_due_in_ms is 0 for a delivery that is due. If that is an early try (W18), o_planned_in_ms is the time until the planned
-- attempt. Otherwise that is 0.
--
-- It stops after the row that reaches p_rows (null: no limit) or p_bytes, and marks that row with o_cut.
--
-- p_version is the version at which the caller has claimed its one webhook; null: it isn't checked. After a change, the result is
-- one row of nulls. A seek deletes deliveries that still wait, and the worker would conclude that later events may be sent (W3).
CREATE OR REPLACE FUNCTION "millrace"."read_waiting_deliveries"(
  p_ids text[],
  p_units text[],
  p_skip bigint[],
  p_each integer,
  p_rows integer,
  p_bytes integer,
  p_version bigint
) RETURNS TABLE (
  o_webhook_id text, o_offset bigint, o_unit text, o_attempts integer, o_due_in_ms bigint, o_planned_in_ms bigint,
  o_type text, o_key text, o_tenant text, o_data text, o_headers text, o_published text, o_cut boolean
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off SET enable_incremental_sort = off AS $$
DECLARE
  v_now CONSTANT timestamptz := clock_timestamp();
  v_data json;
  v_rows integer := 0;
  v_bytes bigint := 0;
BEGIN
  IF p_version IS NOT NULL AND p_version IS DISTINCT FROM (SELECT w.lease_version FROM "millrace"."webhooks" w WHERE w.id = p_ids[1]) THEN
    RETURN NEXT;
    RETURN;
  END IF;
  FOR o_webhook_id, o_offset, o_unit, o_attempts, o_due_in_ms, o_planned_in_ms, o_type, o_key, o_tenant, v_data, o_headers, o_published IN
    SELECT w.id, d."offset", d.unit, d.attempts,
        CASE WHEN d.due_at > v_now THEN (extract(epoch FROM d.due_at - v_now) * 1000)::bigint ELSE 0 END,
        CASE WHEN d.due_at > v_now THEN 0 WHEN d.planned_at > v_now THEN (extract(epoch FROM d.planned_at - v_now) * 1000)::bigint ELSE 0 END,
        e.type, e.key, e.tenant, e.data, e.headers::text, encode(timestamptz_send(e.published_at), 'hex')
      FROM unnest(p_ids) AS i (id)
      CROSS JOIN LATERAL (SELECT w.id, w.stream_id FROM "millrace"."webhooks" w WHERE w.id = i.id OFFSET 0) w
      CROSS JOIN LATERAL (
        (SELECT d."offset", d.unit, d.attempts, d.due_at, d.planned_at FROM "millrace"."deliveries" d
          WHERE p_units IS NULL AND d.webhook_id = w.id AND d.state = 'retrying' AND d.due_at <= v_now
            AND d."offset" NOT IN (SELECT unnest(p_skip))
          ORDER BY d.due_at LIMIT p_each)
        UNION ALL
        SELECT d.* FROM unnest(p_units) AS u (unit) CROSS JOIN LATERAL (
          SELECT d."offset", d.unit, d.attempts, d.due_at, d.planned_at FROM "millrace"."deliveries" d
            WHERE d.webhook_id = w.id AND d.unit BETWEEN u.unit AND u.unit AND d.state <> 'dead'
              AND d."offset" NOT IN (SELECT unnest(p_skip))
            ORDER BY d.unit, d."offset" LIMIT p_each) d
      ) d
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."events" e WHERE e.stream_id = w.stream_id AND e."offset" = d."offset" OFFSET 0) e ON true
  LOOP
    -- not in the query, which runs ahead and would decompress events that don't fit
    o_data := v_data::text;
    v_rows := v_rows + 1;
    v_bytes := v_bytes + coalesce(octet_length(o_data), 0);
    o_cut := (v_rows >= p_rows OR v_bytes >= p_bytes) IS TRUE;
    RETURN NEXT;
    EXIT WHEN o_cut;
  END LOOP;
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
-- From drizzle/functions/readers/release_hold.sql
-- Returns the offsets that one reader may no longer hold, and takes them off its hold. The caller has the stream's retention lock, and
-- checks them again.
--
-- Other customers' held events lie between those of a tenant. So for a tenant's webhook, it returns single events, unless it has more
-- than p_most of them. Otherwise it returns a range, and the check notes again what the reader still holds there.
CREATE OR REPLACE FUNCTION "millrace"."release_hold"(p_hold "millrace"."reader_states", p_age_ms bigint, p_most integer)
RETURNS int8range[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_nestloop = on AS $$
DECLARE
  v_now CONSTANT record := "millrace"."hold_of"(p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name);
  -- null: a trim or an erasure has deleted what it held
  v_oldest CONSTANT timestamptz := (
    SELECT e.o_published_at FROM "millrace"."events_between"(p_hold.stream_id, p_hold.tenant, p_hold.holds_from, p_hold.holds_through, 1) e);
  v_stands CONSTANT boolean := (v_now.o_terms = p_hold.hold_terms AND v_oldest IS NOT NULL) IS TRUE;
  v_ended bigint;
  v_through bigint := p_hold.holds_through;
  v_kept bigint[] := '{}';
  v_freed int8range[];
  v_left numeric;
BEGIN
  IF v_stands THEN
    v_ended := "millrace"."end_hold"(p_hold, p_age_ms, v_oldest);
    IF v_now.o_place = p_hold.hold_place AND v_ended IS NULL THEN
      RETURN '{}';
    END IF;
    v_through := least(v_through, greatest(CASE WHEN v_now.o_place <> p_hold.hold_place THEN v_now.o_reach END, v_ended, p_hold.holds_from - 1));
  END IF;
  IF p_hold.tenant <> '' AND p_most > 0 THEN
    IF v_stands AND p_hold.kind = 'dead letters' THEN
      v_kept := "millrace"."held_dead_letters"(p_hold.name, p_hold.holds_from - 1, v_through, NULL);
    ELSIF v_stands THEN
      v_kept := ("millrace"."unread_events"(p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name, NULL,
        greatest(p_hold.holds_from - 1, v_ended), v_through)).o_offsets;
    END IF;
    v_freed := ARRAY(
      SELECT int8range(e.o_offset, e.o_offset + 1)
        FROM "millrace"."events_between"(p_hold.stream_id, p_hold.tenant, p_hold.holds_from, v_through, cardinality(v_kept) + p_most + 1) e
        WHERE e.o_offset NOT IN (SELECT unnest(v_kept)));
  END IF;
  IF v_freed IS NULL OR cardinality(v_freed) > p_most THEN
    v_freed := array_remove(ARRAY[int8range(p_hold.holds_from, v_through + 1)], 'empty');
    v_kept := '{}';
  END IF;
  -- the share of its held events that it keeps
  v_left := least(1, (p_hold.holds_through - v_through)::numeric / (p_hold.holds_through - p_hold.holds_from + 1)
    + cardinality(v_kept)::numeric / greatest(p_hold.held_events, 1));
  DELETE FROM "millrace"."reader_states" r
    WHERE NOT v_stands AND (r.stream_id, r.kind, r.tenant, r.name) = (p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name)
      AND NOT EXISTS (SELECT FROM "millrace"."find_reader"(r.stream_id, r.kind, r.tenant, r.name));
  UPDATE "millrace"."reader_states" r
    SET holds_from = CASE WHEN v_left > 0 THEN coalesce(v_kept[1], v_through + 1) END, holds_through = CASE WHEN v_left > 0 THEN r.holds_through END,
      hold_place = v_now.o_place, held_events = ceil(round(r.held_events * v_left, 6)), held_bytes = ceil(round(r.held_bytes * v_left, 6))
    WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name);
  RETURN v_freed;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/release_holds.sql
-- Returns the offsets of a stream that a reader may no longer hold: see release_hold. The caller has the stream's retention lock.
--
-- It checks each of the operator's readers. Thousands of customers may hold events, so their webhooks take turns (D4), in the order of
-- the index `reader_states_holding`. A call stops after ten that free nothing, unless their round has taken 20 hours. So a daily cron
-- checks them all.
CREATE OR REPLACE FUNCTION "millrace"."release_holds"(p_stream_id integer) RETURNS int8multirange
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_age_ms CONSTANT bigint := (SELECT s.retain_age_ms FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  v_after bigint;
  v_is_late boolean;
  v_hold "millrace"."reader_states";
  v_checked bigint;
  v_unchanged integer := 0;
  v_own int8range[];
  v_freed int8range[] := '{}';
BEGIN
  SELECT coalesce(min(h.checked_bytes), -1), coalesce(min(h.round_began_at) <= now() - interval '20 hours', true) INTO v_after, v_is_late
    FROM "millrace"."held_ranges" h WHERE h.stream_id = p_stream_id;
  -- coalesce hides the index of all holders
  FOR v_hold IN
    SELECT r.* FROM unnest('{consumer,dead letters,job,webhook}'::text[]) AS k (kind) CROSS JOIN LATERAL (
      SELECT * FROM "millrace"."reader_states" r
        WHERE r.stream_id = p_stream_id AND r.kind = k.kind AND r.tenant = '' AND coalesce(r.holds_from, 0) > 0 ORDER BY r.name) r
  LOOP
    v_freed := v_freed || "millrace"."release_hold"(v_hold, v_age_ms, 0);
  END LOOP;
  FOR v_hold IN
    (SELECT * FROM "millrace"."reader_states" r
      WHERE r.stream_id = p_stream_id AND r.holds_from IS NOT NULL AND r.held_bytes > v_after AND r.tenant || '' <> '' ORDER BY r.held_bytes)
    UNION ALL
    (SELECT * FROM "millrace"."reader_states" r
      WHERE r.stream_id = p_stream_id AND r.holds_from IS NOT NULL AND r.held_bytes <= v_after AND r.tenant || '' <> '' ORDER BY r.held_bytes)
  LOOP
    IF v_unchanged >= 10 AND NOT v_is_late AND v_hold.held_bytes <> v_checked THEN
      UPDATE "millrace"."held_ranges" h
        SET checked_bytes = v_checked, round_began_at = CASE WHEN v_checked <= v_after THEN now() ELSE h.round_began_at END
        WHERE h.stream_id = p_stream_id;
      EXIT;
    END IF;
    -- each step of retention stores all the gaps, so there mustn't be too many
    v_own := "millrace"."release_hold"(v_hold, v_age_ms, 10000 - cardinality(v_freed));
    v_freed := v_freed || v_own;
    v_unchanged := v_unchanged + (v_own = '{}')::integer;
    v_checked := v_hold.held_bytes;
  END LOOP;
  UPDATE "millrace"."held_ranges" h SET round_began_at = now() WHERE v_is_late AND h.stream_id = p_stream_id;
  RETURN coalesce((SELECT range_agg(f) FROM unnest(v_freed) AS f), '{}');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/renew_ancestry.sql
-- Keeps `ancestry` in step with the installation row. It is a trigger, so that it covers every change of that row, also one by hand.
--
-- Adopting takes over all rows, wherever they came from. Removing the installation row only forgets what was created
-- here, so a copy that gets a new one is still a copy.
CREATE OR REPLACE FUNCTION "millrace"."renew_ancestry"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF TG_OP = 'UPDATE' THEN
    DELETE FROM "millrace"."ancestry" a WHERE a.installation_id <> NEW.id;
    INSERT INTO "millrace"."ancestry" (installation_id, database_identity) VALUES (NEW.id, "millrace"."database_identity"())
      ON CONFLICT (installation_id) DO UPDATE SET database_identity = excluded.database_identity, table_oid = excluded.table_oid;
  ELSE
    DELETE FROM "millrace"."ancestry" a WHERE a.database_identity = "millrace"."database_identity"();
  END IF;
  RETURN NULL;
END
$$;
CREATE OR REPLACE TRIGGER renew_ancestry AFTER UPDATE OF id ON "millrace"."installation" FOR EACH ROW
  EXECUTE FUNCTION "millrace"."renew_ancestry"();
CREATE OR REPLACE TRIGGER forget_ancestry AFTER DELETE OR TRUNCATE ON "millrace"."installation" FOR EACH STATEMENT
  EXECUTE FUNCTION "millrace"."renew_ancestry"();
--> statement-breakpoint
-- From drizzle/functions/runs/take_back_reached.sql
-- A retry by hand takes positions of steps back, and other steps get them. So what park_run has noted must not lie beyond the last one,
-- or new code would count as a replay (R10). The caller has inserted the messages of these runs in this transaction.
CREATE OR REPLACE FUNCTION "millrace"."take_back_reached"(p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  UPDATE "millrace"."messages" m
    SET headers = (m.headers::jsonb || jsonb_build_object('millrace-reached', (SELECT l.o_position::text FROM "millrace"."last_step"(m.id) l)))::json
    WHERE m.id = ANY (p_ids) AND (m.headers ->> 'millrace-reached')::integer > (SELECT l.o_position FROM "millrace"."last_step"(m.id) l);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/reopen_runs.sql
-- Lets runs whose dead letters were redriven continue at their failed steps (R7). A failure stays if the job's code has
-- started another step after it, because that step may have undone earlier ones. A run of bury_late also continues at the
-- steps that were being retried. Fan-outs that the end of their run has stopped go on.
--
-- redrive_dead_letters has locked their failed callers, and inserted their messages in this transaction. This goes on downwards, and
-- only waits for the called run of a step that has failed. That run doesn't wait for its caller when it ends.
CREATE OR REPLACE FUNCTION "millrace"."reopen_runs"(p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_late bigint[] := ARRAY(SELECT r.id FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND r.state || '' = 'cancelled');
  v_run record;
  v_step record;
  v_child record;
BEGIN
  UPDATE "millrace"."runs" r SET state = NULL, ended_at = NULL, error = NULL, cause_steps = NULL, key = NULL, data = NULL
    WHERE r.id = ANY (p_ids);
  DELETE FROM "millrace"."resumptions" o WHERE o.run_id = ANY (p_ids);
  -- in the order of note_children, because children may be ending
  PERFORM FROM "millrace"."fan_outs" f
    WHERE f.id = ANY (ARRAY(SELECT o.id FROM "millrace"."fan_outs" o WHERE o.run_id = ANY (p_ids))) ORDER BY f.id FOR UPDATE;
  -- They are unfinished again, so they get their dedupe keys back, unless other runs have them. With IS NOT NULL, Postgres 14
  -- would read the whole index of dedupe keys.
  PERFORM "millrace"."assign_shared_keys"(r.queue_id, ARRAY[r.dedupe_key], ARRAY[r.tenant])
    FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND coalesce(r.dedupe_key, '') <> '';
  INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done)
    SELECT r.queue_id, "millrace"."stored_dedupe_key"(r.dedupe_key, r.tenant), r.id, clock_timestamp() + interval '24 hours', true
      FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND coalesce(r.dedupe_key, '') <> ''
    ON CONFLICT DO NOTHING;
  -- The row of a key outlasts the run that had it: see take_dedupe_keys. If it is locked, a sender is taking it.
  FOR v_run IN
    SELECT r.id, r.queue_id, "millrace"."stored_dedupe_key"(r.dedupe_key, r.tenant) AS dedupe_key
      FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND coalesce(r.dedupe_key, '') <> ''
  LOOP
    PERFORM FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_run.queue_id AND k.key = v_run.dedupe_key AND k.message_id <> v_run.id
      FOR UPDATE SKIP LOCKED;
    CONTINUE WHEN NOT FOUND;
    UPDATE "millrace"."dedupe_keys" k SET message_id = v_run.id
      WHERE k.queue_id = v_run.queue_id AND k.key = v_run.dedupe_key
        AND (k.until_done OR k.expires_at <= clock_timestamp()
          OR k.unless_failed AND (SELECT r.state FROM "millrace"."runs" r WHERE r.id = k.message_id) IN ('failed', 'cancelled'))
        AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = k.message_id) IS NULL;
  END LOOP;
  FOR v_step IN
    SELECT s.* FROM (
      SELECT s.ctid AS row, s.run_id, s.name, s.kind, s.child_id, s.state, s.position, max(s.seen) OVER (PARTITION BY s.run_id) AS seen
        FROM "millrace"."steps" s WHERE s.run_id = ANY (p_ids)) s
      WHERE s.state = 'failed' AND s.position > s.seen
        OR s.run_id = ANY (v_late) AND s.state = 'pending' OR s.state = 'waiting' AND s.kind = 'callMany'
  LOOP
    UPDATE "millrace"."steps" s
      SET state = CASE WHEN s.kind IN ('call', 'callMany') THEN 'waiting' ELSE 'pending' END, position = NULL, attempts = 0,
          ended_at = NULL, due_at = CASE WHEN s.state <> 'pending' THEN s.due_at END,
          error = CASE WHEN s.kind NOT IN ('call', 'callMany') THEN s.error END
      WHERE s.ctid = v_step.row;
    -- a caller only waits now, maybe for long, and must not look as if it were failing
    IF v_step.kind IN ('call', 'callMany') THEN
      UPDATE "millrace"."messages" m SET last_error = NULL WHERE m.id = v_step.run_id AND m.last_error IS NOT NULL;
    END IF;
    IF v_step.kind = 'callMany' THEN
      PERFORM "millrace"."resume_fan_out"(v_step.run_id, v_step.name);
    END IF;
    CONTINUE WHEN v_step.child_id IS NULL;
    -- the called run continues too, unless somebody has already retried it
    PERFORM FROM "millrace"."dead_letters" d WHERE d.id = v_step.child_id FOR UPDATE;
    CONTINUE WHEN "millrace"."lock_run"(v_step.child_id);
    SELECT r.state, (SELECT q.name FROM "millrace"."queues" q WHERE q.id = r.queue_id) AS job INTO v_child
      FROM "millrace"."runs" r WHERE r.id = v_step.child_id;
    IF v_child.state = 'succeeded' THEN
      PERFORM "millrace"."answer_callers"(ARRAY[v_step.child_id]);
    ELSIF "millrace"."redrive_dead_letters"(v_child.job, ARRAY[v_step.child_id], 1) = '{}' THEN
      -- it was cancelled or removed, so the step starts a new one
      DELETE FROM "millrace"."steps" s WHERE s.child_id = v_step.child_id;
    END IF;
  END LOOP;
  PERFORM "millrace"."take_back_reached"(p_ids);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/replace_messages.sql
-- For messages in the modes `replace` and `debounce`: takes over their dedupe keys, and cancels the messages that had them. The arrays
-- are those of send_messages, and the caller has locked the rows of the keys. Returns the ids for the new messages.
--
-- `debounce` spares a message that has started (Q13). In the mode `replace`, one that is running gets a key of its own, which no
-- sender can use, so that drop_replaced deletes it before another attempt. Writing to its row would make its worker wait for the
-- sender's transaction.
--
-- If the longest wait is over, the new message gets the id of the old one, and with it its place. Otherwise, steady sends would
-- keep it at the end of a backlog. Such a run only gets new data, so it isn't cancelled, and its `onEnd` isn't called (R21).
--
-- Postgres doesn't keep the order of those who wait for a row. So a call that commits by itself, which `millrace.called_at` shows,
-- doesn't replace a message that was sent while it waited.
--
-- It has to wait for a busy run, which would otherwise go on beside its successor. With only dedupe rows held, cancel_runs may do
-- that. Without a longest wait, `replace` locks nothing else. For v_unstarted, this locks the keys and then the messages itself, so
-- the cancellation has nothing left to wait for. Never lock a started run in that way: it can be a caller, whose lock comes before
-- keys. A call with both kinds, or with over 500 messages, does wait with keys held: see the cycles in docs/contributing/locks.md.
--
-- @param p_offsets of the events that the messages are for; 0: none. An event never replaces a later one, nor a later send.
CREATE OR REPLACE FUNCTION "millrace"."replace_messages"(
  p_queue text,
  p_queue_id integer,
  p_now timestamptz,
  p_ids bigint[],
  p_keys text[],
  p_windows_ms bigint[],
  p_modes text[],
  p_offsets bigint[]
)
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- parallel, with an element for each key that is taken over
  v_positions bigint[];
  v_keys text[];
  v_old bigint[];
  v_firsts timestamptz[];
  v_offsets bigint[];
  -- the old messages, by what happens to them
  v_replaced bigint[];
  v_watched bigint[];
  v_overdue bigint[];
  v_unstarted bigint[];
  v_cancelled bigint[];
  v_freed text[];
BEGIN
  IF p_offsets IS NOT NULL THEN
    PERFORM "millrace"."keep_later_sends"(p_queue_id, p_keys, p_offsets);
  END IF;
  SELECT array_agg(d.position), array_agg(d.key), array_agg(k.message_id), array_agg(k.first_sent_at),
      array_agg(greatest(nullif(p_offsets[d.position], 0), k.event_offset)),
      array_agg(k.message_id) FILTER (WHERE d.mode = 'replace'),
      array_agg(k.message_id) FILTER (WHERE d.mode = 'debounce' OR d.window_ms < 0),
      array_agg(k.message_id) FILTER (WHERE d.window_ms < 0 AND k.first_sent_at - d.window_ms * interval '1 ms' <= p_now)
    INTO v_positions, v_keys, v_old, v_firsts, v_offsets, v_replaced, v_watched, v_overdue
    FROM "millrace"."first_of_dedupe_keys"(p_keys, p_windows_ms, p_modes) d
    CROSS JOIN LATERAL (SELECT * FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = d.key OFFSET 0) k
    WHERE d.mode IN ('replace', 'debounce') AND k.message_id <> p_ids[d.position]
      AND (nullif(p_offsets[d.position], 0) < k.event_offset) IS NOT TRUE
      AND (current_setting('millrace.called_at', true) <> '' AND (
        SELECT m.sent_at > p_now AND m.sent_at <= clock_timestamp() FROM "millrace"."messages" m WHERE m.id = k.message_id)) IS NOT TRUE;
  IF v_positions IS NULL THEN
    RETURN p_ids;
  END IF;

  IF v_watched IS NOT NULL THEN
    -- Locked, so that none starts before it is cancelled. Their keys come first, but of many only those whose holders may wait
    -- for these rows: see try_lock_keys.
    PERFORM "millrace"."lock_keys"(p_queue_id, ARRAY(
      SELECT m.key FROM "millrace"."messages" m
        WHERE m.id = ANY (v_watched) AND m.key IS NOT NULL AND m.state || '' IN ('ready', 'delayed', 'blocked')
          AND (cardinality(v_watched) <= 500 OR m.state || '' = 'blocked')
          AND NOT "millrace"."has_started"(m.attempts, m.lapses, m.last_error, m.headers)));
    v_unstarted := ARRAY(
      SELECT m.id FROM "millrace"."messages" m
        WHERE m.id = ANY (v_watched) AND m.state || '' IN ('ready', 'delayed', 'blocked')
          AND NOT "millrace"."has_started"(m.attempts, m.lapses, m.last_error, m.headers)
        FOR UPDATE);
  END IF;
  v_cancelled := v_replaced || v_unstarted;
  IF v_overdue && v_unstarted THEN
    -- remove_runs would skip what is locked. Whoever copies an event's data may be waiting for us, so such a run loses its place.
    v_overdue := ARRAY(
      SELECT unnest(v_overdue) INTERSECT SELECT unnest(v_unstarted)
      EXCEPT (SELECT e.run_id FROM "millrace"."run_events" e WHERE e.run_id = ANY (v_overdue)
        EXCEPT SELECT l.run_id FROM (SELECT e.run_id FROM "millrace"."run_events" e WHERE e.run_id = ANY (v_overdue) FOR UPDATE SKIP LOCKED) l));
    PERFORM FROM "millrace"."runs" r WHERE r.id = ANY (v_overdue) FOR UPDATE;
    WITH gone AS (DELETE FROM "millrace"."messages" m WHERE m.id = ANY (v_overdue) RETURNING m.key)
    SELECT array_agg(DISTINCT g.key) INTO v_freed FROM gone g WHERE g.key IS NOT NULL;
    PERFORM "millrace"."release_keys"(p_queue_id, v_freed) WHERE v_freed IS NOT NULL;
    PERFORM "millrace"."remove_runs"(v_overdue);
    FOR i IN 1..cardinality(v_old) LOOP
      CONTINUE WHEN v_old[i] <> ALL (v_overdue);
      p_ids[v_positions[i]] := v_old[i];
    END LOOP;
    v_cancelled := ARRAY(SELECT unnest(v_cancelled) EXCEPT SELECT unnest(v_overdue));
  END IF;
  PERFORM "millrace"."cancel_replaced"(p_queue, v_cancelled, true) WHERE v_cancelled <> '{}';
  INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done)
    SELECT p_queue_id, E'\n' || m.id, m.id, p_now + interval '24 hours', true
      FROM "millrace"."messages" m WHERE m.id = ANY (v_replaced) AND m.state <> 'done'
    ON CONFLICT DO NOTHING;

  -- an insert, because a cancellation can delete a key
  INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done, first_sent_at, event_offset)
    SELECT p_queue_id, u.key, p_ids[u.position], p_now + interval '24 hours', true,
        least(p_now, CASE WHEN u.id IN (SELECT unnest(v_unstarted)) THEN u.first_sent_at END), u.event_offset
      FROM unnest(v_positions, v_keys, v_old, v_firsts, v_offsets) AS u (position, key, id, first_sent_at, event_offset)
    ON CONFLICT (queue_id, key) DO UPDATE
      SET message_id = excluded.message_id, expires_at = excluded.expires_at, until_done = true, unless_failed = false,
          first_sent_at = excluded.first_sent_at, event_offset = excluded.event_offset;
  RETURN p_ids;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/reserve_run_ids.sql
-- Draws ids for the events that wait up to p_through, before some of them get early runs. The runs of a key start in the order of their
-- ids, so an event that only other code wants would otherwise come after those (J3). Returns the new `reserved_ids` of the trigger,
-- which the caller has locked. See use_reserved_ids.
--
-- An event gets one id for its early run, and one for the run that it gets if that is cancelled. Events of all types count, because other
-- code may select more. An event without ids must never come before one with ids, so this ends at the horizon. It also ends after
-- 10,000 events, because each page that is routed rewrites the column.
CREATE OR REPLACE FUNCTION "millrace"."reserve_run_ids"(p_trigger "millrace"."job_triggers", p_through bigint) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_sequence CONSTANT regclass := '"millrace"."messages_id_seq"';
  v_horizon CONSTANT bigint := ("millrace"."horizon"(p_trigger.stream_id)).o_horizon;
  v_known record;
  v_offsets bigint[];
  v_reserved jsonb;
BEGIN
  SELECT count(*) AS count, greatest(max(k::bigint), p_trigger."offset") AS through INTO v_known
    FROM jsonb_object_keys(p_trigger.reserved_ids) AS k;
  v_offsets := ARRAY(
    SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = p_trigger.stream_id AND e."offset" > v_known.through AND e."offset" <= p_through AND e."offset" <= v_horizon
      ORDER BY e."offset" LIMIT 10000 - v_known.count);
  IF v_offsets = '{}' THEN
    RETURN p_trigger.reserved_ids;
  END IF;
  -- as in send_messages
  IF has_function_privilege('"millrace"."continue_sequences"'::regproc::oid, 'EXECUTE')
      AND current_setting(btrim('"millrace"', '"') || '.sequences', true) IS DISTINCT FROM 'continued' THEN
    PERFORM "millrace"."continue_sequences"(false);
  END IF;
  IF has_function_privilege('"millrace"."mark_sequences"'::regproc::oid, 'EXECUTE')
      AND (pg_sequence_last_value(v_sequence) & 16383) + 2 * cardinality(v_offsets) > 16383 THEN
    PERFORM "millrace"."mark_sequences"();
  END IF;
  UPDATE "millrace"."job_triggers" t
    SET reserved_ids = coalesce(t.reserved_ids, '{}') || (
      SELECT jsonb_object_agg(u."offset", ARRAY[nextval(v_sequence), nextval(v_sequence)]) FROM unnest(v_offsets) AS u ("offset"))
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_trigger.stream_id, p_trigger.queue_id, false)
    RETURNING t.reserved_ids INTO v_reserved;
  RETURN v_reserved;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/retry_from_step.sql
-- Retries a failed run, which forgets its steps_from p_name (R27). If that step itself hasn't succeeded, it continues as in any
-- retry, so a called run keeps its work. Returns `retried`, `notFailed` or `noStep`. The caller ensures that it is a run of p_job.
CREATE OR REPLACE FUNCTION "millrace"."retry_from_step"(p_job text, p_id bigint, p_name text) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_first record;
  v_names text[];
BEGIN
  -- in the order of redrive_dead_letters
  PERFORM "millrace"."lock_callers"(ARRAY(SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = p_id));
  PERFORM FROM "millrace"."dead_letters" d WHERE d.id = p_id FOR UPDATE;
  IF NOT FOUND THEN
    RETURN 'notFailed';
  END IF;
  SELECT s.kind, s.state, s.position INTO v_first FROM "millrace"."steps_from"(p_id, p_name) f
    CROSS JOIN LATERAL (SELECT * FROM "millrace"."steps" s WHERE s.run_id = p_id AND s.name = p_name AND s.kind = f.o_kind OFFSET 0) s
    WHERE f.o_is_first;
  IF NOT FOUND THEN
    RETURN 'noStep';
  END IF;
  v_names := ARRAY(SELECT f.o_name FROM "millrace"."steps_from"(p_id, p_name) f WHERE f.o_kind <> 'signal');
  PERFORM "millrace"."forget_step"(p_id, f.o_name, f.o_kind) FROM "millrace"."steps_from"(p_id, p_name) f WHERE NOT f.o_is_first;
  -- the moment at which the code has reached the first step: see `moment` in src/work/steps/execution.ts
  PERFORM "millrace"."withdraw_output"(p_id, v_names, (count(*) + count(s.position) FILTER (WHERE s.name <> p_name))::integer)
    FROM "millrace"."steps" s WHERE s.run_id = p_id AND s.seen IS NOT NULL;
  -- A process only checks the last of the steps that it has kept, by its time: see src/work/steps/kept-steps.ts.
  UPDATE "millrace"."steps" s SET ended_at = s.ended_at + interval '1 microsecond' WHERE s.run_id = p_id AND s.position > v_first.position;
  -- The first step is still there, so a failure that it has reacted to isn't repeated (R7).
  PERFORM "millrace"."redrive_dead_letters"(p_job, ARRAY[p_id], 1);
  IF v_first.state IN ('succeeded', 'timedOut') THEN
    PERFORM "millrace"."forget_step"(p_id, p_name, v_first.kind);
    PERFORM "millrace"."take_back_reached"(ARRAY[p_id]);
  END IF;
  RETURN 'retried';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/use_reserved_ids.sql
-- Gives runs the ids that reserve_run_ids has drawn for their events, and returns p_ids with those. The caller has just sent the runs, with
-- their trigger locked, so nobody else knows their ids. The arrays are parallel; a null id is skipped.
--
-- A run stays at the end of its key if a later one has started, which would otherwise lose its turn when it waits.
CREATE OR REPLACE FUNCTION "millrace"."use_reserved_ids"(
  p_queue_id integer,
  p_reserved jsonb,
  p_ids bigint[],
  p_offsets bigint[],
  p_are_early boolean
) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- a copy, or each use would decompress it
  v_reserved CONSTANT jsonb := p_reserved || '{}';
  v_id bigint;
  v_key text;
BEGIN
  FOR i IN 1..cardinality(p_ids) LOOP
    v_id := v_reserved -> p_offsets[i]::text ->> CASE WHEN p_are_early THEN 0 ELSE 1 END;
    CONTINUE WHEN (v_id < p_ids[i]) IS NOT TRUE;
    UPDATE "millrace"."messages" m SET id = v_id
      WHERE m.id = p_ids[i]
        -- after a rename and its revert, an event can get a second early run
        AND (SELECT r.id FROM "millrace"."runs" r WHERE r.id = v_id) IS NULL
        AND NOT EXISTS (
          SELECT FROM "millrace"."head_of_key"(p_queue_id, m.key) h JOIN "millrace"."messages" o ON o.id = h.o_id
            WHERE o.id > v_id AND o.headers ->> 'millrace-undecided' IS NULL
              AND "millrace"."has_started"(o.attempts, o.lapses, o.last_error, o.headers) OFFSET 0);
    CONTINUE WHEN NOT FOUND;
    UPDATE "millrace"."runs" r SET id = v_id WHERE r.id = p_ids[i] RETURNING "millrace"."stored_dedupe_key"(r.dedupe_key, r.tenant) INTO v_key;
    UPDATE "millrace"."dedupe_keys" k SET message_id = v_id WHERE k.queue_id = p_queue_id AND k.key = v_key;
    p_ids[i] := v_id;
  END LOOP;
  RETURN p_ids;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/route_to_job.sql
-- Sends a page of events to a job, and moves the offset of its trigger in the same transaction (J3). The lock on the
-- trigger keeps the messages in the order of their events. o_more is null if another call has it.
--
-- If more than a page is waiting, the events of small tenants come first: see events_ahead. The trigger remembers them until
-- its offset has passed them.
--
-- The run of an event of 512 bytes or more shares its data: see shared_bytes and keep_event_data.
CREATE OR REPLACE FUNCTION "millrace"."route_to_job"(
  p_stream_id integer,
  p_queue_id integer,
  p_horizon bigint,
  OUT o_routed integer,
  OUT o_more boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_trigger record;
  v_event record;
  v_stream text;
  v_from jsonb;
  v_through bigint;
  v_rows integer := 1000;
  v_bytes bigint := 4194304;
  v_data text[];
  v_types text[];
  v_keys text[];
  v_headers text[];
  v_seen bigint;
  v_until bigint;
  v_ahead bigint[];
  v_size integer;
  v_offsets bigint[];
  v_ids bigint[];
BEGIN
  o_routed := 0;
  SELECT * INTO v_trigger FROM "millrace"."job_triggers" t
    WHERE t.stream_id = p_stream_id AND t.queue_id = p_queue_id AND t.routing IS NULL AND t.retired_at IS NULL FOR UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  SELECT s.name INTO v_stream FROM "millrace"."streams" s WHERE s.id = p_stream_id;
  SELECT o -> 'from' INTO v_from
    FROM "millrace"."jobs" j CROSS JOIN jsonb_array_elements(j.declaration -> 'on') o
    WHERE j.queue_id = p_queue_id AND o ->> 'stream' = v_stream;
  v_seen := greatest(v_trigger.seen_through, v_trigger."offset" + v_rows);
  v_until := least(p_horizon, v_trigger."offset" + 200000);
  IF v_seen < v_until AND coalesce(cardinality(v_trigger.routed_ahead), 0) < 2000 THEN
    v_ahead := "millrace"."events_ahead"(p_stream_id, v_trigger."offset", v_seen, v_until);
    v_trigger.seen_through := v_until;
  END IF;
  FOR v_event IN
    SELECT e.*, (v_trigger.types IS NULL OR e.type = ANY (v_trigger.types) OR e.type LIKE ANY (v_trigger.type_patterns))
        AND (v_from IS NULL OR "millrace"."is_from"(v_from, e.origin, e.type, e.headers))
        AND e."offset" > coalesce((SELECT t.erase_through FROM "millrace"."tenants" t WHERE t.name = e.tenant), 0) AS is_wanted
      FROM (
        SELECT e.*, true AS is_ahead FROM unnest(v_ahead) AS a ("offset") CROSS JOIN LATERAL (
          SELECT * FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" = a."offset" OFFSET 0) e
        UNION ALL
        (SELECT e.*, false FROM "millrace"."events" e
          WHERE e.stream_id = p_stream_id AND e."offset" > v_trigger."offset" AND e."offset" <= p_horizon
          ORDER BY e."offset" LIMIT v_rows)
      ) e
  LOOP
    IF NOT v_event.is_ahead THEN
      v_through := v_event."offset";
      v_rows := v_rows - 1;
    END IF;
    CONTINUE WHEN NOT v_event.is_wanted OR v_event."offset" = ANY (v_trigger.routed_ahead);
    IF v_event.is_ahead THEN
      v_trigger.routed_ahead := v_trigger.routed_ahead || v_event."offset";
    END IF;
    o_routed := o_routed + 1;
    v_data[o_routed] := v_event.data::text;
    v_size := octet_length(v_data[o_routed]);
    IF v_size >= 512 AND v_event."offset" > v_trigger.shares_after THEN
      v_data[o_routed] := format('"Stored with its event: %s bytes"', v_size);
    END IF;
    v_offsets[o_routed] := v_event."offset";
    v_types[o_routed] := v_event.type;
    v_keys[o_routed] := v_event.key;
    v_headers[o_routed] := "millrace"."run_headers"(v_stream, v_event."offset", v_event.published_at, v_event.tenant, v_event.headers);
    v_bytes := v_bytes - v_size;
    EXIT WHEN v_bytes <= 0;
  END LOOP;
  o_more := v_rows = 0 OR v_bytes <= 0;
  UPDATE "millrace"."job_triggers" t
    SET "offset" = coalesce(v_through, t."offset"), seen_through = v_trigger.seen_through,
        shares_after = coalesce(t.shares_after, "millrace"."last_offset"()),
        routed_ahead = CASE WHEN v_trigger.routed_ahead IS NOT NULL THEN (
          SELECT array_agg(a."offset") FROM unnest(v_trigger.routed_ahead) AS a ("offset")
            WHERE a."offset" > coalesce(v_through, t."offset")) END
    WHERE t.stream_id = p_stream_id AND t.queue_id = p_queue_id AND NOT t.cancels AND (v_through IS NOT NULL OR o_routed > 0);
  IF o_routed > 0 THEN
    SELECT ("millrace"."send_messages"(j.d ->> 'name', v_data, v_types, v_keys, v_headers, ARRAY[(j.d ->> 'priority')::bigint],
        NULL, NULL, ARRAY[(j.d ->> 'maxAttempts')::bigint], ARRAY[(j.d ->> 'leaseMs')::bigint],
        ARRAY[(j.d #>> '{backoff,baseMs}')::bigint], ARRAY[(j.d #>> '{backoff,maxMs}')::bigint],
        ARRAY[(j.d #>> '{backoff,factor}')::double precision], NULL, NULL, NULL)).o_ids INTO v_ids
      FROM (SELECT j.declaration AS d FROM "millrace"."jobs" j WHERE j.queue_id = p_queue_id) j;
    IF v_trigger.reserved_ids IS NOT NULL THEN
      v_ids := "millrace"."use_reserved_ids"(p_queue_id, v_trigger.reserved_ids, v_ids, v_offsets, false);
    END IF;
    PERFORM "millrace"."note_run_events"(p_stream_id, v_ids, v_offsets, v_data);
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
  IF v_trigger.reserved_ids IS NOT NULL THEN
    PERFORM "millrace"."forget_reserved_ids"(p_stream_id, p_queue_id);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/url_hash.sql
-- Identifies the URL of a webhook. A secret URL is in p_sealed_auth, and p_url only has its origin.
CREATE OR REPLACE FUNCTION "millrace"."url_hash"(p_url text, p_sealed_auth text) RETURNS bigint
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
  SELECT hashtextextended(CASE WHEN right(p_url, 8) = '/#hidden' THEN p_sealed_auth ELSE p_url END, 0)
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/save_last_test.sql
-- Stores the outcome of a test, unless the webhook has got another URL since p_url_hash was read. No worker needs to know of it.
-- The time-out is for an open transaction that has changed the webhook, and may itself be waiting for the test.
CREATE OR REPLACE FUNCTION "millrace"."save_last_test"(p_id text, p_url_hash bigint, p_outcome json) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off SET lock_timeout = '1s' AS $$
BEGIN
  UPDATE "millrace"."webhooks" w SET last_test = p_outcome, tested_url_hash = p_url_hash
    WHERE w.id = p_id AND "millrace"."url_hash"(w.url, w.sealed_auth) = p_url_hash;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/settle_early_runs.sql
-- The part of route_chosen for the events that start_early has had. Their runs get the options that were chosen now, or are
-- cancelled. Returns the choices that are left for start_chosen_runs. The caller has locked the trigger.
--
-- It only waits for a run to cancel it: the transaction that has signalled one may need the trigger next. decide_run
-- gives a busy run its options, like one that `runOptions` has failed for.
--
-- But decide_run only sees a run once it is claimed, and an outdated delay or key can put that off for long. So this first tries
-- for 200 ms to lock all runs whose key changes, or whose delay gets over a second shorter. It holds no run while it sleeps.
--
-- @param p_through with p_ahead, the events of the page. Those without a choice are skipped
CREATE OR REPLACE FUNCTION "millrace"."settle_early_runs"(p_trigger "millrace"."job_triggers", p_choices jsonb, p_through bigint, p_ahead bigint[]) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_choices CONSTANT jsonb := (SELECT jsonb_object_agg(c ->> 'offset', c) FROM jsonb_array_elements(p_choices) AS c);
  v_job CONSTANT text := (SELECT q.name FROM "millrace"."queues" q WHERE q.id = p_trigger.queue_id);
  v_event record;
  v_run "millrace"."messages";
  v_tenant text;
  -- the event's dedupe key with its tenant
  v_key text;
  v_keeps_key boolean;
  v_is_free boolean;
  v_settled bigint[] := '{}';
  v_outdated bigint[];
  v_old_keys bigint[];
BEGIN
  SELECT array_agg(m.id), array_agg("millrace"."key_lock"(p_trigger.queue_id, m.old_key)) FILTER (WHERE m.old_key IS NOT NULL)
    INTO v_outdated, v_old_keys
    FROM jsonb_each_text(p_trigger.early_runs) e
      CROSS JOIN jsonb_to_record(v_choices -> e.key) AS c (key text, "delayMs" double precision, at timestamptz, error text, unreadable text)
      CROSS JOIN LATERAL (
        SELECT m.id, m.state, m.sent_at, m.due_at, nullif(m.key, c.key) AS old_key FROM "millrace"."messages" m
          WHERE m.id = e.value::bigint AND e.key::bigint = (SELECT n."offset" FROM "millrace"."run_events" n WHERE n.run_id = m.id) OFFSET 0) m
    WHERE (e.key::bigint <= p_through OR e.key::bigint = ANY (p_ahead)) AND c.error IS NULL AND c.unreadable IS NULL
      AND (m.old_key IS NOT NULL OR m.state <> 'leased'
        AND m.due_at > greatest(clock_timestamp(), c.at, m.sent_at + c."delayMs" * interval '1 ms') + interval '1 second');
  FOR v_try IN 1..20 LOOP
    EXIT WHEN v_outdated IS NULL;
    -- all or none: the exception gives the locks back
    BEGIN
      EXIT WHEN "millrace"."try_locks"(v_old_keys, 0) IS NULL AND "millrace"."try_lock_runs"(v_outdated, true, 0) IS NULL;
      RAISE no_data_found;
    EXCEPTION WHEN no_data_found THEN
      PERFORM pg_sleep(0.01);
    END;
  END LOOP;

  FOR v_event IN
    SELECT u.*, r.*, u."offset" <> (SELECT n."offset" FROM "millrace"."run_events" n WHERE n.run_id = u.id) AS is_duplicate
      FROM (SELECT e.key::bigint AS "offset", e.value::bigint AS id, v_choices -> e.key AS choice
        FROM jsonb_each_text(p_trigger.early_runs) e WHERE e.value IS NOT NULL) u
      CROSS JOIN jsonb_to_record(u.choice) AS r (key text, "dedupeKey" text, "dedupeMode" text, "dedupeWindowMs" bigint)
      WHERE u."offset" <= p_through OR u."offset" = ANY (p_ahead) ORDER BY u."offset"
  LOOP
    v_keeps_key := v_event."dedupeKey" = (SELECT r.dedupe_key FROM "millrace"."runs" r WHERE r.id = v_event.id);
    IF v_event.is_duplicate THEN
      -- if the caller has cancelled that run, this event doesn't start it again
      v_settled := v_settled || CASE WHEN v_keeps_key AND v_event."dedupeMode" NOT IN ('replace', 'debounce')
        AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = v_event.id) IS NULL
        AND (SELECT r.error IS NULL FROM "millrace"."runs" r WHERE r.id = v_event.id) THEN ARRAY[v_event."offset"] END;
      CONTINUE;
    END IF;
    v_settled := v_settled || v_event."offset";
    v_tenant := (SELECT e.tenant FROM "millrace"."events" e WHERE e.stream_id = p_trigger.stream_id AND e."offset" = v_event."offset");
    PERFORM "millrace"."assign_shared_keys"(p_trigger.queue_id, ARRAY[v_event."dedupeKey"], ARRAY[v_tenant]);
    v_key := "millrace"."stored_dedupe_key"(v_event."dedupeKey", v_tenant);
    -- a run that was sent after it has replaced it, and the events before it
    IF v_event."dedupeMode" IN ('replace', 'debounce') AND "millrace"."keep_later_sends"(p_trigger.queue_id, ARRAY[v_key], ARRAY[v_event."offset"]) THEN
      PERFORM "millrace"."cancel_replaced"(v_job, ARRAY[v_event.id], true);
      CONTINUE;
    END IF;
    SELECT * INTO v_run FROM "millrace"."messages" m
      WHERE m.id = v_event.id AND m.headers ->> 'millrace-undecided' = 'early' FOR UPDATE SKIP LOCKED;
    v_is_free := FOUND AND (v_event.choice ?| '{error,unreadable}') IS NOT TRUE;
    -- others take the key first
    IF v_is_free AND v_run.key IS NOT NULL AND (v_run.state = 'leased' OR v_run.key IS DISTINCT FROM v_event.key) THEN
      v_is_free := pg_try_advisory_xact_lock("millrace"."key_lock"(p_trigger.queue_id, v_run.key));
    END IF;
    IF v_is_free THEN
      PERFORM "millrace"."apply_run_options"(v_run, v_event.choice);
    ELSIF v_keeps_key AND v_event.id IS DISTINCT FROM (
      SELECT k.message_id FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_trigger.queue_id AND k.key = v_key
    ) THEN
      -- it is busy or has ended, but takes its dedupe key all the same
      INSERT INTO "millrace"."dedupe_keys" AS k (queue_id, key, message_id, expires_at, until_done)
        VALUES (p_trigger.queue_id, v_key, 0, clock_timestamp(), true)
        ON CONFLICT (queue_id, key) DO UPDATE SET until_done = k.until_done WHERE false;
      PERFORM "millrace"."take_dedupe_keys"(p_trigger.queue_id, ARRAY[v_event.id], ARRAY[v_key],
        ARRAY[v_event."dedupeWindowMs"], ARRAY[v_event."dedupeMode"]);
      PERFORM "millrace"."replace_messages"(v_job, p_trigger.queue_id, clock_timestamp(), ARRAY[v_event.id], ARRAY[v_key],
        ARRAY[0::bigint], ARRAY[v_event."dedupeMode"], ARRAY[v_event."offset"]);
    END IF;
    PERFORM "millrace"."cancel_runs"(ARRAY[v_event.id], format('the event %s has cancelled it', n.type), true) FROM "millrace"."cancellations" n
      WHERE n.tenant = coalesce(v_tenant, '') AND n.key = v_event.key
        AND n.queue_id = p_trigger.queue_id AND n."offset" + 0 > v_event."offset";
  END LOOP;
  RETURN (SELECT jsonb_agg(c) FROM jsonb_array_elements(p_choices) AS c WHERE (c ->> 'offset')::bigint <> ALL (v_settled));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/skip_through.sql
-- A seek of a locked webhook to p_offset that only gives up the deliveries through p_through, which is not after p_offset (W13).
-- In each of their units, the next delivery becomes due. Returns how many deliveries still wait.
--
-- The caller has ended the lease, so no worker saves a delivery afterwards. Like seek_deliveries, this publishes no `webhook.exhausted`.
CREATE OR REPLACE FUNCTION "millrace"."skip_through"(p_id text, p_offset bigint, p_through bigint) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
BEGIN
  -- first, because it restores the retries that a resend has put aside, and drops the repeats, which would become dead letters
  PERFORM "millrace"."end_resend"(p_id, 0);
  WITH given_up AS (
    UPDATE "millrace"."deliveries" d
      SET state = 'dead', due_at = NULL, format_error = NULL, format_failing_since = NULL, updated_at = clock_timestamp(),
          is_given_up = true, has_one_try = NULL, last_error = 'skipped by a seek' || coalesce('; last error: ' || d.last_error, '')
      WHERE d.webhook_id = p_id AND d.state <> 'dead' AND d."offset" <= p_through RETURNING d.unit)
  UPDATE "millrace"."deliveries" d SET state = 'retrying', due_at = clock_timestamp(), updated_at = clock_timestamp()
    WHERE d.webhook_id = p_id AND d.state = 'blocked' AND d."offset" = ANY (ARRAY(
      SELECT (
          SELECT h."offset" FROM "millrace"."deliveries" h
            WHERE h.webhook_id = p_id AND h.unit BETWEEN g.unit AND g.unit AND h.state <> 'dead' AND h."offset" > p_through
            ORDER BY h.unit, h."offset" LIMIT 1)
        FROM (SELECT DISTINCT u.unit FROM given_up u) g));
  RETURN "millrace"."seek_webhook"(p_id, p_offset, false);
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
-- From drizzle/functions/jobs/start_chosen_runs.sql
-- The part of route_chosen that creates runs, like route_to_job. Some end at once: those that a later event has cancelled (J7),
-- and those whose `runOptions` has failed (J6). They are sent without their keys, so that they wait for no other run.
--
-- The caller has locked the trigger, so p_trigger says which events have their runs. Nobody else sees the new runs yet, and those that
-- end have no keys. So their cancellation has nothing to wait for, and bury_messages returns no key to release.
CREATE OR REPLACE FUNCTION "millrace"."start_chosen_runs"(p_trigger "millrace"."job_triggers", p_choices jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_stream text := (SELECT s.name FROM "millrace"."streams" s WHERE s.id = p_trigger.stream_id);
  v_may_be_cancelled boolean := EXISTS (SELECT FROM "millrace"."cancellations" c WHERE c.queue_id = p_trigger.queue_id);
  v_group record;
  v_ids bigint[];
  v_lease uuid;
BEGIN
  FOR v_group IN
    SELECT r.cancelled_by, r.choice ? 'error' AS has_failed, array_agg(r.choice ORDER BY r."offset") AS choices,
        array_agg(r."offset" ORDER BY r."offset") AS offsets, array_agg(r.type ORDER BY r."offset") AS types,
        array_agg(r.headers ORDER BY r."offset") AS headers, array_agg(r.data ORDER BY r."offset") AS data
      FROM (
        -- Cancelled runs are sent first. So the duplicate of an earlier event that isn't cancelled stays with that one, where it
        -- is dropped, and can't take its dedupe key.
        SELECT o.choice, o."offset", o.type, o.data, o.headers,
            CASE WHEN o.choice ->> 'dedupeKey' IS NULL OR o.choice ->> 'dedupeMode' IN ('replace', 'debounce')
              OR every(o.cancelled_by IS NOT NULL) OVER (PARTITION BY o.tenant, o.choice ->> 'dedupeKey' ORDER BY o."offset")
              THEN o.cancelled_by END AS cancelled_by
        FROM (
          SELECT c.choice, e."offset", e.type, e.tenant,
              CASE WHEN octet_length(e.text) >= 512 AND e."offset" > p_trigger.shares_after
                THEN format('"Stored with its event: %s bytes"', octet_length(e.text)) ELSE e.text END AS data,
              ("millrace"."run_headers"(v_stream, e."offset", e.published_at, e.tenant, e.headers) || CASE
                WHEN c.choice ?| '{error,unreadable,early}' THEN jsonb_build_object('millrace-event-key', coalesce(e.key, ''),
                  'millrace-undecided', CASE WHEN c.choice ? 'early' THEN 'early' ELSE '1' END)
                -- a run that is cancelled at once has no key yet when its `onEnd` is sent
                WHEN c.choice ->> 'key' IS DISTINCT FROM e.key OR v_may_be_cancelled THEN jsonb_build_object('millrace-event-key', coalesce(e.key, ''))
                ELSE '{}' END)::text AS headers,
              CASE WHEN v_may_be_cancelled AND NOT c.choice ? 'early' THEN (
                SELECT n.type FROM "millrace"."cancellations" n
                  WHERE n.tenant = coalesce(e.tenant, '') AND n.key = c.choice ->> 'key' AND n.queue_id = p_trigger.queue_id
                    AND n."offset" + 0 > e."offset") END AS cancelled_by
            FROM jsonb_array_elements(p_choices) AS c (choice) CROSS JOIN LATERAL (
              SELECT e.*, e.data::text AS text FROM "millrace"."events" e
                WHERE e.stream_id = p_trigger.stream_id AND e."offset" = (c.choice ->> 'offset')::bigint OFFSET 0) e
            WHERE e."offset" > p_trigger."offset" AND (e."offset" = ANY (p_trigger.routed_ahead)) IS NOT TRUE
              AND e."offset" > coalesce((SELECT t.erase_through FROM "millrace"."tenants" t WHERE t.name = e.tenant), 0)
            OFFSET 0
        ) o
      ) r
      GROUP BY 1, 2 ORDER BY 1 NULLS LAST, 2
  LOOP
    v_ids := "millrace"."send_chosen"(p_trigger.queue_id, v_group.data, v_group.types, v_group.headers,
      CASE WHEN v_group.cancelled_by IS NULL AND NOT v_group.has_failed THEN v_group.choices
        ELSE ARRAY(SELECT unnest(v_group.choices) - 'key') END);
    IF p_trigger.reserved_ids IS NOT NULL THEN
      v_ids := "millrace"."use_reserved_ids"(p_trigger.queue_id, p_trigger.reserved_ids, v_ids, v_group.offsets, v_group.choices[1] ? 'early');
    END IF;
    PERFORM "millrace"."note_run_events"(p_trigger.stream_id, v_ids, v_group.offsets, v_group.data);
    IF v_group.cancelled_by IS NOT NULL THEN
      PERFORM "millrace"."cancel_runs"(array_remove(v_ids, NULL), format('the event %s has cancelled it', v_group.cancelled_by), true, false);
      FOR v_place IN 1..cardinality(v_ids) LOOP
        UPDATE "millrace"."runs" r SET key = v_group.choices[v_place] ->> 'key' WHERE r.id = v_ids[v_place];
      END LOOP;
    ELSIF v_group.has_failed THEN
      v_lease := gen_random_uuid();
      UPDATE "millrace"."messages" m SET state = 'leased', lease_token = v_lease, due_at = clock_timestamp(), attempts = 1
        WHERE m.id = ANY (v_ids);
      PERFORM "millrace"."bury_messages"(p_trigger.queue_id, v_ids, array_fill(v_lease, ARRAY[cardinality(v_ids)]),
        ARRAY(SELECT unnest(v_group.choices) ->> 'error'));
    END IF;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/start_early.sql
-- Creates early runs, for a call whose code may be outdated (J5, R26). They have the caller's options, but don't start. Their
-- events still wait for a process that runs the job, and settle_early_runs then gives them its options.
--
-- So nothing here may be final: no trigger moves, and no other run is replaced or cancelled. A run that would do that is sent
-- without its dedupe key, and locate_run prefers it. `early_runs` of the trigger gets the id of each event's run, or of the early
-- run that it is a duplicate of, or else null.
--
-- It only cancels early runs. It may hold others by then, so it doesn't wait, and leaves a busy one to settle_early_runs.
--
-- @param p_choices in order: see `EarlyChoice` in src/work/jobs/early-runs.ts
CREATE OR REPLACE FUNCTION "millrace"."start_early"(p_job text, p_routing text, p_choices jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_queue_id integer := (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_job);
  v_trigger "millrace"."job_triggers";
  v_event record;
  v_latest record;
  v_takes_over boolean;
  v_id bigint;
  v_unsent jsonb[];
  v_offsets bigint[];
  v_ids bigint[];
  v_early jsonb;
BEGIN
  -- in the order of route_chosen
  PERFORM FROM "millrace"."job_triggers" t WHERE t.queue_id = v_queue_id ORDER BY t.stream_id, t.cancels FOR UPDATE;
  FOR v_trigger IN
    SELECT * FROM "millrace"."job_triggers" t WHERE t.queue_id = v_queue_id AND t.routing = p_routing AND t.retired_at IS NULL AND NOT t.cancels
  LOOP
    v_early := coalesce(v_trigger.early_runs || '{}', '{}');
    v_trigger.early_runs := NULL;
    v_trigger.reserved_ids := "millrace"."reserve_run_ids"(v_trigger, (
      SELECT max(c."offset") FROM jsonb_to_recordset(p_choices) AS c ("streamId" integer, "offset" bigint) WHERE c."streamId" = v_trigger.stream_id));
    v_unsent := '{}';
    v_offsets := '{}';
    v_ids := '{}';
    FOR v_event IN
      SELECT c.choice, e.tenant, r.*, r."dedupeMode" IN ('replace', 'debounce') AS replaces,
          r."dedupeKey" IS NOT NULL AND r."offset" < max(r."offset") OVER (PARTITION BY e.tenant, r."dedupeKey", r."dedupeMode") AS is_followed
        FROM jsonb_array_elements(p_choices) AS c (choice) CROSS JOIN jsonb_to_record(c.choice)
          AS r ("streamId" integer, "offset" bigint, "dedupeKey" text, "dedupeMode" text, "cancelledAt" bigint)
          LEFT JOIN LATERAL (
            SELECT e.tenant FROM "millrace"."events" e WHERE e.stream_id = v_trigger.stream_id AND e."offset" = r."offset" OFFSET 0) e ON true
        WHERE r."streamId" = v_trigger.stream_id AND r."offset" > v_trigger."offset" AND NOT v_early ? r."offset"::text
        ORDER BY r."offset"
    LOOP
      SELECT r.id, coalesce(n."offset", 0) AS "offset", m.headers ->> 'millrace-undecided' = 'early' AS is_early INTO v_latest
        FROM "millrace"."latest_run"(v_queue_id, v_event."dedupeKey", v_event.tenant) AS r (id)
        LEFT JOIN "millrace"."run_events" n ON n.run_id = r.id LEFT JOIN "millrace"."messages" m ON m.id = r.id
        WHERE r.id IS NOT NULL;
      v_takes_over := v_event.replaces OR v_event."dedupeMode" <> 'window' AND v_latest."offset" < v_event."cancelledAt";
      v_id := NULL;
      IF v_event.replaces AND (v_event.is_followed OR v_latest."offset" > v_event."offset") THEN
        NULL;
      ELSIF v_latest.is_early AND NOT coalesce(v_takes_over, false) THEN
        v_id := v_latest.id;
      ELSE
        -- Its event is routed like any other, in case this one turns out not to replace it. So leave it to a worker that is
        -- there: that may be routing its event alone, which would get a second run.
        IF v_latest.is_early AND v_event.replaces AND v_early ? v_latest."offset"::text AND NOT EXISTS (
          SELECT FROM "millrace"."present_workers"() p JOIN "millrace"."workers" w ON w.name = p.o_name
            WHERE p.o_state IS NOT NULL AND p_job = ANY (w.jobs)
        ) THEN
          v_early := CASE WHEN "millrace"."cancel_replaced"(p_job, ARRAY[v_latest.id], false) = '{}' THEN v_early
            ELSE v_early || jsonb_build_object(v_latest."offset", NULL) END;
        END IF;
        v_unsent := v_unsent || ('{"early":true}' || CASE
          WHEN v_takes_over THEN v_event.choice - '{dedupeKey,dedupeMode,dedupeWindowMs}'::text[] ELSE v_event.choice END);
        -- the others are sent together, which is much faster
        IF v_takes_over OR v_event.is_followed THEN
          PERFORM "millrace"."start_chosen_runs"(v_trigger, to_jsonb(v_unsent));
          v_unsent := '{}';
          INSERT INTO "millrace"."runs" (id, queue_id, dedupe_key)
            SELECT m.id, v_queue_id, v_event."dedupeKey" FROM "millrace"."run_events" n JOIN "millrace"."messages" m ON m.id = n.run_id
              WHERE v_takes_over AND n.stream_id = v_trigger.stream_id AND n."offset" = v_event."offset" AND m.queue_id + 0 = v_queue_id
            ON CONFLICT (id) DO UPDATE SET dedupe_key = excluded.dedupe_key;
        END IF;
      END IF;
      v_offsets := v_offsets || v_event."offset";
      v_ids := v_ids || v_id;
    END LOOP;
    PERFORM "millrace"."start_chosen_runs"(v_trigger, to_jsonb(v_unsent));
    UPDATE "millrace"."job_triggers" t
      SET early_runs = v_early || (
        SELECT jsonb_object_agg(u.place, coalesce(u.id, (
            SELECT max(m.id) FROM "millrace"."run_events" n JOIN "millrace"."messages" m ON m.id = n.run_id
              WHERE n.stream_id = v_trigger.stream_id AND n."offset" = u.place AND m.queue_id + 0 = v_queue_id)))
          FROM unnest(v_offsets, v_ids) AS u (place, id))
      WHERE (t.stream_id, t.queue_id, t.cancels) = (v_trigger.stream_id, v_queue_id, false) AND v_offsets <> '{}';
  END LOOP;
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
    IF 'webhook.disabled' = ANY (v_now.o_types) THEN
      PERFORM "millrace"."audit_disabled"(ARRAY(
        SELECT n.id FROM unnest(v_now.o_types, v_now.o_keys) AS n (type, id) WHERE n.type = 'webhook.disabled'));
    END IF;
  END IF;
  o_news := v_now.o_news;
  o_busy := array_to_json(coalesce(v_held.o_busy, '{}'));
  o_lost := array_to_json(coalesce(v_held.o_lost, '{}'));
END
$$;
--> statement-breakpoint
-- Without drizzle/functions/webhooks/write_successes.sql
-- The next release runs: DROP FUNCTION "millrace"."write_successes";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/read_deliveries.sql
-- The next release runs: DROP FUNCTION "millrace"."read_deliveries";
