-- Compatible with processes that know 0097_older_grants.
-- Folded from 0099_safe_defaults_and_receipts.
-- Folded from 0099_safe_defaults.
-- Folded from 0098_webhooks_for_all_tenants.
-- Folded from 0099_keys_name_streams.
-- Folded from 0100_named_databases_and_watches.
-- Folded from 0101_workers_that_may_not_send.
-- Folded from 0102_link_types_and_sources.
-- Folded from 0103_cheaper_identity.
-- Folded from 0104_tenants_own_their_keys.
-- Folded from 0105_receipts_default.
-- Folded from 0106_drop_old_wrappers.
-- Folded from 0107_names_without_numbers.
-- Folded from 0108_typed_rows.
-- A named database that has moved, and was used in its new place, stays the original. A fresh copy shows no such use: nobody has
-- migrated, published, sent or worked there.
UPDATE "millrace"."installation" i SET database_identity = "millrace"."database_identity"()
  WHERE i.environment IS NOT NULL AND i.database_identity <> "millrace"."database_identity"() AND (
    coalesce(pg_catalog.starts_with(i.server_history, "millrace"."database_identity"() || '/'::text), true)
    OR pg_catalog.pg_sequence_last_value('"millrace"."continued_history"'::regclass) = pg_catalog.hashtextextended(
      pg_catalog.concat_ws(' ', i.server_history, i.gap_through, "millrace"."server_history"()), 0) & 9223372036854775807
    OR EXISTS (SELECT FROM "millrace"."workers" w WHERE w.database_identity = "millrace"."database_identity"()));
--> statement-breakpoint
-- Without drizzle/functions/legacy/write_webhooks.sql
DROP FUNCTION "millrace"."write_webhooks";
--> statement-breakpoint
-- Without drizzle/functions/legacy/flush_outcomes.sql
DROP FUNCTION "millrace"."flush_outcomes";
--> statement-breakpoint
-- Without drizzle/functions/legacy/suspend_tenant.sql
DROP FUNCTION "millrace"."suspend_tenant";
--> statement-breakpoint
-- Without drizzle/functions/legacy/find_work.sql
DROP FUNCTION "millrace"."find_work";
--> statement-breakpoint
-- Without drizzle/functions/base/storable_json.sql
DROP FUNCTION "millrace"."storable_json";
--> statement-breakpoint
-- Without drizzle/functions/legacy/claim_webhooks_and_events.sql
DROP FUNCTION "millrace"."claim_webhooks_and_events";
--> statement-breakpoint
-- Without drizzle/functions/legacy/known_formats.sql
DROP FUNCTION "millrace"."known_formats";
--> statement-breakpoint
-- Without drizzle/functions/legacy/wake_for_formats.sql
DROP FUNCTION "millrace"."wake_for_formats";
--> statement-breakpoint
-- Without drizzle/functions/legacy/units_to_promote.sql
DROP FUNCTION "millrace"."units_to_promote";
--> statement-breakpoint
-- Without drizzle/functions/legacy/claim_backlog_2.sql
DROP FUNCTION "millrace"."claim_backlog_2";
--> statement-breakpoint
-- Without drizzle/functions/legacy/plan_tries.sql
DROP FUNCTION "millrace"."plan_tries";
--> statement-breakpoint
-- Without drizzle/functions/legacy/audit_webhooks.sql
DROP FUNCTION "millrace"."audit_webhooks";
--> statement-breakpoint
-- Without drizzle/functions/legacy/follow_recoveries.sql
DROP FUNCTION "millrace"."follow_recoveries";
--> statement-breakpoint
-- Without drizzle/functions/legacy/claim_webhooks_for_news.sql
DROP FUNCTION "millrace"."claim_webhooks_for_news";
--> statement-breakpoint
-- Without drizzle/functions/events/key_comparison.sql
DROP FUNCTION "millrace"."key_comparison";
--> statement-breakpoint
-- Without drizzle/functions/legacy/end_single_tries.sql
DROP FUNCTION "millrace"."end_single_tries";
--> statement-breakpoint
-- Without drizzle/functions/legacy/with_saturating_count.sql
DROP FUNCTION "millrace"."with_saturating_count";
--> statement-breakpoint
-- Without drizzle/functions/legacy/named_flags.sql
DROP FUNCTION "millrace"."named_flags";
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
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/tenant_publish_key.sql
-- The key in `publish_keys` for a tenant's idempotency key. Any other key with a line break begins with one, or with the name of a
-- source: see append. It has no settings, so that Postgres inlines it.
CREATE OR REPLACE FUNCTION "millrace"."tenant_publish_key"(p_key text, p_tenant text) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
  SELECT E'\t' OPERATOR(pg_catalog.||) p_tenant OPERATOR(pg_catalog.||) E'\n' OPERATOR(pg_catalog.||) p_key
$$;
--> statement-breakpoint
-- From drizzle/functions/events/append.sql
-- Appends events to a stream, in the caller's transaction. The stream is created with its first event. The arrays
-- are parallel, with one element per event. With an idempotency key, a repeated call within 24 hours returns the
-- offsets of the first call (o_replayed), or raises MR002 if the content hash differs. If all events have one tenant, the key is that tenant's own.
--
-- Without an idempotency key, p_content_hash is the events' origin: see assert_origin. An argument of its own would make
-- this another function, without the grants that roles have on it.
--
-- p_catalogue is the version of the stream's event types that the events were checked against ('': no types). If it
-- is outdated, nothing is stored, and o_offsets is null, or with p_must_match it raises MR007. If it is null, the
-- version isn't checked.
--
-- It runs with its owner's privileges, so that a role that publishes doesn't need privileges on the events table,
-- and can't bypass this function. That's why it has a fixed search path, and requires a grant.
CREATE OR REPLACE FUNCTION "millrace"."append"(
  p_stream text,
  p_types text[],
  p_keys text[],
  p_data text[],
  p_headers text[],
  p_idempotency_key text,
  p_content_hash text,
  p_tenants text[] DEFAULT NULL,
  p_catalogue text DEFAULT NULL,
  p_must_match boolean DEFAULT false,
  OUT o_stream_id integer,
  OUT o_offsets bigint[],
  OUT o_replayed boolean
)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off SET enable_seqscan = off AS $$
DECLARE
  v_lock_key integer;
  v_held text;
  v_last bigint;
  v_shown bigint;
  v_hash text;
  v_catalogue uuid;
  v_shared_keys_until timestamptz;
  v_is_shared boolean;
  v_key_tenant text;
  v_origin CONSTANT text := CASE WHEN p_idempotency_key IS NULL THEN p_content_hash END;
BEGIN
  -- the condition saves each publish a call
  IF has_function_privilege('public', '"millrace"."append"'::regproc::oid, 'EXECUTE') THEN
    PERFORM "millrace"."assert_caller"('"millrace"."append"', '"millrace"."publish_event"', '"millrace"."publish_on_commit"');
  END IF;
  o_replayed := false;
  -- Millrace's own streams can only be written by roles that manage webhooks.
  IF starts_with(p_stream, 'millrace.') AND NOT has_table_privilege(
      coalesce(nullif(current_setting('role'), 'none'), session_user), '"millrace"."webhooks"', 'UPDATE') THEN
    RAISE EXCEPTION 'the stream % is written by Millrace itself', p_stream USING ERRCODE = '42501';
  END IF;
  -- Every reader has to be able to hold an event, and an index its key. If everything together is small, the events
  -- don't have to be checked one by one.
  IF pg_column_size(p_data) > 4194304 OR pg_column_size(p_headers) > 65536 OR pg_column_size(p_keys) > 2048
      OR pg_column_size(p_types) > 1024 OR pg_column_size(p_tenants) > 512 THEN
    PERFORM FROM unnest(p_types, p_keys, p_data, p_headers, p_tenants) AS e (type, key, data, headers, tenant)
      WHERE octet_length(e.data) > 4194304 OR octet_length(e.headers) > 65536 OR octet_length(e.key) > 2048
        OR octet_length(e.type) > 1024 OR octet_length(e.tenant) > 512;
    IF FOUND THEN
      RAISE EXCEPTION 'an event is too large' USING ERRCODE = 'MR006',
        DETAIL = 'At most: 4 MiB of data, 64 KiB of headers, and 256, 512 and 128 characters of type, key and tenant.';
    END IF;
  END IF;
  -- Most calls need no closer look. A header's name can be written with escapes.
  IF (CASE WHEN v_origin IS NULL THEN array_to_string(p_headers, '') ~* E'"source"|\\\\u'
      ELSE v_origin <> 'table' OR pg_trigger_depth() = 0 END) THEN
    PERFORM "millrace"."assert_origin"(p_stream, v_origin, p_headers);
  END IF;
  -- Once per session, because this may be another server than before, with a sequence that was left behind.
  IF current_setting(btrim('"millrace"', '"') || '.offsets', true) IS DISTINCT FROM 'continued' THEN
    PERFORM "millrace"."continue_offsets"(false);
  END IF;
  SELECT s.id, s.catalogue_version, s.shared_keys_until INTO o_stream_id, v_catalogue, v_shared_keys_until
    FROM "millrace"."streams" s WHERE s.name = p_stream;
  IF NOT FOUND THEN
    IF p_stream !~ '^[A-Za-z0-9][A-Za-z0-9._:-]{0,127}$' THEN
      RAISE EXCEPTION 'a stream name has 1 to 128 letters, digits, ".", "_", ":" and "-", and begins with a letter or digit'
        USING ERRCODE = '22023';
    END IF;
    o_stream_id := "millrace"."ensure_stream"(p_stream);
    SELECT s.catalogue_version INTO v_catalogue FROM "millrace"."streams" s WHERE s.id = o_stream_id;
  END IF;
  -- The ids of a source begin with its name and a line break (append_received), so callers' keys with a line break are
  -- kept apart by one in front, and tenants' keys by their tenant. Those that an earlier release has stored count until they expire.
  IF p_idempotency_key IS NOT NULL THEN
    IF strpos(p_idempotency_key, chr(10)) > 0 THEN
      PERFORM FROM "millrace"."publish_keys" k WHERE k.stream_id = o_stream_id AND k.key = p_idempotency_key
        AND k.content_hash <> '' AND k.expires_at > clock_timestamp() + interval '1 minute' AND NOT starts_with(k.key, chr(10))
        AND k.tenant IS NOT DISTINCT FROM p_tenants[1];
      IF NOT FOUND THEN
        p_idempotency_key := chr(10) || p_idempotency_key;
      END IF;
    END IF;
    IF p_tenants[1] = ALL (p_tenants) THEN
      IF v_shared_keys_until > now() THEN
        PERFORM FROM "millrace"."publish_keys" k WHERE k.stream_id = o_stream_id AND k.key = p_idempotency_key
          AND k.tenant || '' = p_tenants[1] AND k.expires_at > clock_timestamp();
        v_is_shared := FOUND;
      END IF;
      IF v_is_shared IS NOT TRUE THEN
        p_idempotency_key := "millrace"."tenant_publish_key"(p_idempotency_key, p_tenants[1]);
      END IF;
      v_key_tenant := p_tenants[1];
    END IF;
  END IF;
  IF p_catalogue <> coalesce(v_catalogue::text, '') THEN
    -- A repeated call stores nothing, so it succeeds even with outdated types. Keys that expire within a minute don't
    -- count, because they could be gone before the lookup below.
    PERFORM FROM "millrace"."publish_keys" k WHERE k.stream_id = o_stream_id AND k.key = p_idempotency_key
      AND k.expires_at > clock_timestamp() + interval '1 minute';
    IF NOT FOUND AND p_must_match THEN
      RAISE EXCEPTION 'the event types of the stream % have changed', p_stream USING ERRCODE = 'MR007';
    ELSIF NOT FOUND THEN
      RETURN;
    END IF;
  END IF;

  -- Events about a tenant's webhook belong to that tenant.
  IF p_stream = 'millrace.webhooks' THEN
    p_tenants := ARRAY(
      SELECT (SELECT w.tenant FROM "millrace"."webhooks" w WHERE w.id = k.id)
        FROM unnest(p_keys) WITH ORDINALITY AS k (id, place) ORDER BY k.place);
  END IF;

  -- Before taking the lock, because waiting here for a concurrent call with the same key must not hold back
  -- readers.
  IF p_idempotency_key IS NOT NULL THEN
    INSERT INTO "millrace"."publish_keys" AS k (stream_id, key, content_hash, tenant, expires_at)
      VALUES (o_stream_id, p_idempotency_key, p_content_hash, v_key_tenant, clock_timestamp() + interval '24 hours')
      ON CONFLICT (stream_id, key) DO UPDATE
        SET content_hash = excluded.content_hash, tenant = excluded.tenant, offsets = NULL,
          expires_at = excluded.expires_at
        WHERE k.expires_at < clock_timestamp();
    IF NOT FOUND THEN
      SELECT k.content_hash, k.offsets INTO v_hash, o_offsets FROM "millrace"."publish_keys" k
        WHERE k.stream_id = o_stream_id AND k.key = p_idempotency_key;
      IF v_hash IS DISTINCT FROM p_content_hash THEN
        RAISE EXCEPTION 'the idempotency key was used with other content' USING ERRCODE = 'MR002';
      END IF;
      o_replayed := true;
      RETURN;
    END IF;
  END IF;

  -- By this lock, readers recognise publishers among all sessions that hold such an advisory lock: see horizon. It
  -- has to come first.
  LOCK TABLE "millrace"."events" IN ROW EXCLUSIVE MODE;
  v_lock_key := "millrace"."stream_lock_key"(o_stream_id);
  -- the same as last_offset, but faster; null before the first offset
  v_last := pg_sequence_last_value('"millrace"."event_offset"');
  IF v_last IS NULL THEN
    v_last := "millrace"."last_offset"();
  END IF;
  v_shown := v_last;
  -- One lock per stream and transaction is enough, because the first one shows the lowest L. More would fill up the
  -- lock table if a transaction publishes thousands of times. The setting remembers the lock. It is local to the
  -- transaction, and is rolled back with a savepoint, as the lock is. The caller could change it, so it is only a
  -- hint: the lock is taken again, and its value has to be one that readers can interpret.
  v_held := coalesce(current_setting('millrace.held', true), '');
  IF v_held <> '' THEN
    v_shown := coalesce(
      nullif(split_part(split_part(v_held, ',' || v_lock_key || '=', 2), ',', 1), '')::bigint, v_last);
    IF v_shown NOT BETWEEN v_last - 1073741824 AND v_last THEN
      v_shown := v_last;
    END IF;
  END IF;
  -- This only fails if another database user holds an exclusive lock. Then another number avoids it.
  WHILE NOT pg_try_advisory_xact_lock_shared(v_lock_key, (v_shown & 2147483647)::integer) LOOP
    v_last := nextval('"millrace"."event_offset"');
    v_shown := v_last;
  END LOOP;
  IF v_shown = v_last THEN
    v_held := set_config('millrace.held', ',' || v_lock_key || '=' || v_last || ',' || v_held, true);
  END IF;

  -- Offsets may only be taken after this point. For a single event, the plain INSERT takes half the time.
  IF cardinality(p_types) = 1 THEN
    INSERT INTO "millrace"."events" (stream_id, "offset", type, key, data, headers, published_at, tenant, origin)
      VALUES (o_stream_id, nextval('"millrace"."event_offset"'), p_types[1], p_keys[1], p_data[1]::json,
        p_headers[1]::json, clock_timestamp(), p_tenants[1], v_origin)
      RETURNING ARRAY["offset"] INTO o_offsets;
  ELSE
    WITH inserted AS (
      INSERT INTO "millrace"."events" (stream_id, "offset", type, key, data, headers, published_at, tenant, origin)
      SELECT o_stream_id, nextval('"millrace"."event_offset"'), e.type, e.key, e.data::json, e.headers::json,
             clock_timestamp(), e.tenant, v_origin
        FROM unnest(p_types, p_keys, p_data, p_headers, p_tenants) AS e (type, key, data, headers, tenant)
      RETURNING "offset"
    )
    SELECT coalesce(array_agg(i."offset" ORDER BY i."offset"), '{}') INTO o_offsets FROM inserted i;
  END IF;

  IF p_idempotency_key IS NOT NULL THEN
    UPDATE "millrace"."publish_keys" k SET offsets = o_offsets
      WHERE k.stream_id = o_stream_id AND k.key = p_idempotency_key;
  END IF;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."append"(text, text[], text[], text[], text[], text, text, text[], text, boolean)
  FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/jobs/release_early_runs.sql
-- Ends the early runs' wait for settle_early_runs, when their trigger will never call it. The caller has locked the trigger.
-- Their events count as routed, and decide_run gives them their options.
--
-- @param p_unwanted runs to cancel instead. Their events still wait
CREATE OR REPLACE FUNCTION "millrace"."release_early_runs"(p_trigger "millrace"."job_triggers", p_unwanted bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_cancelled bigint[] := '{}';
BEGIN
  IF p_unwanted <> '{}' THEN
    v_cancelled := "millrace"."cancel_runs"(p_unwanted, 'a job with another name has taken over its event', true);
  END IF;
  UPDATE "millrace"."job_triggers" t
    SET early_runs = NULL, routed_ahead = t.routed_ahead || ARRAY(
      SELECT n."offset" FROM jsonb_each_text(t.early_runs) e
        JOIN "millrace"."run_events" n ON n.run_id = e.value::bigint AND n."offset" = e.key::bigint
        WHERE n.run_id <> ALL (v_cancelled))
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_trigger.stream_id, p_trigger.queue_id, false);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/take_over_triggers.sql
-- Gives a job the positions that its other names have reached (J13), right before declare_job. It writes them as triggers that
-- were retired just now, so the job continues there like any that returns.
--
-- In each stream, the position is that of the active trigger, or else of the one that was retired last. That trigger ends here,
-- under its lock, unless a current deployment declares it. So no event gets a run under both names.
--
-- Cancelling triggers go back to the earlier position, and both stay: to cancel twice does no harm (J7).
CREATE OR REPLACE FUNCTION "millrace"."take_over_triggers"(p_job jsonb, p_others text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_id integer := "millrace"."ensure_queue"(p_job ->> 'name');
  v_ids integer[] := v_id || ARRAY(SELECT q.id FROM "millrace"."queues" q WHERE q.name = ANY (p_others));
  v_now timestamptz := clock_timestamp();
  v_on record;
  v_from record;
  v_kept text[];
  v_has_taken boolean := false;
BEGIN
  -- in the order of route_chosen
  PERFORM FROM "millrace"."job_triggers" t WHERE t.queue_id = ANY (v_ids) ORDER BY t.stream_id, t.queue_id, t.cancels FOR UPDATE;
  DELETE FROM "millrace"."job_triggers" t WHERE t.queue_id = ANY (v_ids) AND t.retired_at <= v_now - interval '24 hours';
  FOR v_on IN
    SELECT s.id, s.name, k.cancels FROM (VALUES ('on', false), ('cancelOn', true)) k (field, cancels)
      CROSS JOIN jsonb_array_elements(p_job -> k.field) o JOIN "millrace"."streams" s ON s.name = o ->> 'stream' ORDER BY k.cancels
  LOOP
    v_kept := ARRAY(SELECT j ->> 'name' FROM "millrace"."current_jobs"(p_others) j
      WHERE j -> 'on' @> jsonb_build_array(jsonb_build_object('stream', v_on.name)));
    -- an early run keeps its name if that still has code to choose its options
    PERFORM "millrace"."release_early_runs"(t, ARRAY(
        SELECT m.id FROM jsonb_each_text(t.early_runs) e JOIN "millrace"."messages" m ON m.id = e.value::bigint
          WHERE m.headers ->> 'millrace-undecided' = 'early'
            AND NOT EXISTS (SELECT FROM "millrace"."current_jobs"(ARRAY[q.name]) j WHERE j ? 'routing')))
      FROM "millrace"."job_triggers" t JOIN "millrace"."queues" q ON q.id = t.queue_id
      WHERE NOT v_on.cancels AND t.stream_id = v_on.id AND t.early_runs IS NOT NULL AND q.name = ANY (p_others) AND q.name <> ALL (v_kept);
    SELECT * INTO v_from FROM "millrace"."job_triggers" t
      WHERE t.stream_id = v_on.id AND t.cancels = v_on.cancels AND t.queue_id = ANY (v_ids)
        AND NOT (v_on.cancels AND v_has_taken AND t.queue_id = v_id)
      ORDER BY t.retired_at DESC NULLS FIRST, t.queue_id <> v_id LIMIT 1;
    IF v_from.queue_id <> v_id THEN
      v_has_taken := v_has_taken OR NOT v_on.cancels;
      INSERT INTO "millrace"."job_triggers" AS t (stream_id, queue_id, cancels, "offset", routed_ahead, seen_through, retired_at)
        VALUES (v_on.id, v_id, v_on.cancels, v_from."offset", v_from.routed_ahead, v_from.seen_through, v_now)
        ON CONFLICT (stream_id, queue_id, cancels) DO UPDATE
          SET "offset" = least(excluded."offset", CASE WHEN t.cancels THEN t."offset" END), routed_ahead = excluded.routed_ahead,
              seen_through = excluded.seen_through, retired_at = v_now;
      INSERT INTO "millrace"."cancellations" AS c (tenant, key, queue_id, "offset", type)
        SELECT o.tenant, o.key, v_id, o."offset", o.type FROM "millrace"."cancellations" o
          WHERE v_on.cancels AND o.queue_id = v_from.queue_id
        ON CONFLICT (tenant, key, queue_id) DO UPDATE SET "offset" = excluded."offset", type = excluded.type
          WHERE c."offset" < excluded."offset";
    END IF;
    CONTINUE WHEN v_on.cancels;
    -- within an app, src/work/jobs/replaces.ts has left that `on` out
    PERFORM "millrace"."assert_argument"(NOT coalesce(p_job ->> 'replaces' = ANY (v_kept), false), format(
      'the job "%s" cannot replace "%s", which another app still runs on the stream "%s": remove its `on` there first',
      p_job ->> 'name', p_job ->> 'replaces', v_on.name));
    UPDATE "millrace"."job_triggers" t SET retired_at = v_now FROM "millrace"."queues" q
      WHERE q.id = t.queue_id AND q.name = ANY (p_others) AND q.name <> ALL (v_kept)
        AND t.stream_id = v_on.id AND NOT t.cancels AND t.retired_at IS NULL;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/is_from.sql
-- Whether an event is among those that a job selects on a stream with a source or a watched table (I4). Stored sources
-- have no handle, so one that was pointed at the stream of a declared source of its provider counts as that source. A
-- tenant's source never does: the customer has its secret, and can sign any event.
--
-- @param p_from `from` of a StoredJob's trigger: the types for each origin; an entry without an origin takes any
CREATE OR REPLACE FUNCTION "millrace"."is_from"(p_from jsonb, p_origin text, p_type text, p_headers json) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  -- Earlier releases stored no origin. Their events count if they look as a table or a source wrote them.
  IF p_origin = 'unknown' THEN
    p_origin := CASE WHEN p_headers IS NULL THEN 'table'
      WHEN p_headers ->> 'source-id' IS NOT NULL THEN 'source:' || (p_headers ->> 'source') END;
  END IF;
  RETURN EXISTS (
    SELECT FROM jsonb_to_recordset(p_from) AS f (origin text, exact text[], patterns text[])
      WHERE (f.exact IS NULL OR p_type = ANY (f.exact) OR p_type LIKE ANY (f.patterns))
        AND (f.origin IS NULL OR f.origin = p_origin OR EXISTS (
          SELECT FROM "millrace"."sources" stored JOIN "millrace"."sources" own USING (provider, stream)
            WHERE stored.name = substr(p_origin, 8) AND stored.sealed IS NOT NULL AND stored.tenant IS NULL
              AND own.name = substr(f.origin, 8))));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/wanted_offsets.sql
-- Returns the offsets of the first p_limit events in a range that a trigger selects, and hasn't routed ahead.
CREATE OR REPLACE FUNCTION "millrace"."wanted_offsets"(
  p_trigger "millrace"."job_triggers",
  p_after bigint,
  p_through bigint,
  p_limit integer
) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_from jsonb := (
    SELECT o -> 'from' FROM "millrace"."jobs" j
      CROSS JOIN jsonb_array_elements(j.declaration -> CASE WHEN p_trigger.cancels THEN 'cancelOn' ELSE 'on' END) o
      WHERE j.queue_id = p_trigger.queue_id
        AND o ->> 'stream' = (SELECT s.name FROM "millrace"."streams" s WHERE s.id = p_trigger.stream_id));
BEGIN
  RETURN ARRAY(
    SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = p_trigger.stream_id AND e."offset" > p_after AND e."offset" <= p_through
        AND (p_trigger.types IS NULL OR e.type = ANY (p_trigger.types) OR e.type LIKE ANY (p_trigger.type_patterns))
        AND (v_from IS NULL OR "millrace"."is_from"(v_from, e.origin, e.type, e.headers))
        AND (e."offset" = ANY (p_trigger.routed_ahead)) IS NOT TRUE
        AND e."offset" > coalesce((SELECT t.erase_through FROM "millrace"."tenants" t WHERE t.name = e.tenant), 0)
      ORDER BY e."offset" LIMIT p_limit);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/skip_unwanted_events.sql
-- Moves a trigger that only the app can route past the events that it doesn't select. So those wake no app, and retention
-- doesn't wait for one. Returns whether to call again; null: another call has the trigger.
CREATE OR REPLACE FUNCTION "millrace"."skip_unwanted_events"(p_trigger "millrace"."job_triggers", p_horizon bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_next bigint := "millrace"."next_event"(p_trigger.stream_id, p_trigger."offset");
  v_end bigint := least(p_horizon, v_next + 100000);
  v_wanted bigint;
BEGIN
  IF (v_next <= p_horizon) IS NOT TRUE OR "millrace"."wanted_offsets"(p_trigger, v_next - 1, v_next, 1) <> '{}' THEN
    RETURN false;
  END IF;
  -- read again, because a deploy may have changed what it selects
  SELECT * INTO p_trigger FROM "millrace"."job_triggers" t
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_trigger.stream_id, p_trigger.queue_id, p_trigger.cancels) AND t.retired_at IS NULL
    FOR UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  v_wanted := ("millrace"."wanted_offsets"(p_trigger, p_trigger."offset", v_end, 1))[1];
  PERFORM "millrace"."advance_trigger"(p_trigger, coalesce(v_wanted - 1, v_end), NULL, NULL);
  RETURN v_wanted IS NULL AND v_end < p_horizon;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/route_to_triggers.sql
-- Creates the messages for new events, one page for each trigger. Calls don't wait for each other. It leaves the events
-- of a trigger with a `routing` to the app: see offer_events.
--
-- o_more: call again. o_held: an open transaction or another call holds back some events, and may wake nobody. o_horizons: see refresh_backlog.
CREATE OR REPLACE FUNCTION "millrace"."route_to_triggers"(OUT o_routed integer, OUT o_more boolean, OUT o_held boolean, OUT o_horizons jsonb)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_trigger record;
  v_page record;
  v_stream_id integer;
  v_horizon bigint;
  v_has_refusals boolean;
BEGIN
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'events are routed at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  o_routed := 0;
  o_more := false;
  o_held := false;
  o_horizons := '{}';
  FOR v_trigger IN
    SELECT t.stream_id, t.queue_id, t.routing, t.consumer, t AS whole, h.head FROM "millrace"."job_triggers" t
      CROSS JOIN LATERAL (
        SELECT e."offset" AS head FROM "millrace"."events" e WHERE e.stream_id = t.stream_id AND e."offset" > t."offset" ORDER BY e."offset" DESC LIMIT 1) h
      WHERE t.retired_at IS NULL
      ORDER BY t.stream_id, t.queue_id
  LOOP
    -- First the horizon, then newer snapshots for the events: so none up to the horizon is missed.
    IF v_stream_id IS DISTINCT FROM v_trigger.stream_id THEN
      v_stream_id := v_trigger.stream_id;
      v_horizon := ("millrace"."horizon"(v_stream_id)).o_horizon;
      o_horizons := o_horizons || jsonb_build_object(v_stream_id, v_horizon);
    END IF;
    v_has_refusals := coalesce(v_has_refusals, "millrace"."has_refusals"());
    CONTINUE WHEN v_has_refusals AND NOT "millrace"."passes_alone"('events', v_trigger.queue_id || ' ' || v_stream_id, CASE
      WHEN v_trigger.consumer IS NOT NULL THEN 'SELECT "millrace"."route_to_consumer"($2[1]::integer, $2[2]::integer, $2[3])'
      ELSE 'SELECT "millrace"."route_to_job"($2[1]::integer, $2[2]::integer, $2[3])' END, ARRAY[v_stream_id, v_trigger.queue_id, v_horizon]);
    IF v_trigger.consumer IS NOT NULL THEN
      SELECT * INTO v_page FROM "millrace"."route_to_consumer"(v_stream_id, v_trigger.queue_id, v_horizon);
    ELSIF v_trigger.routing IS NULL THEN
      SELECT * INTO v_page FROM "millrace"."route_to_job"(v_stream_id, v_trigger.queue_id, v_horizon);
    ELSE
      SELECT 0 AS o_routed, "millrace"."skip_unwanted_events"(v_trigger.whole, v_horizon) AS o_more INTO v_page;
      -- for a forwarder, which wakes the app
      PERFORM "millrace"."wake_queue"(j.queue_id) FROM "millrace"."jobs" j
        WHERE j.queue_id = v_trigger.queue_id AND (SELECT d.url FROM "millrace"."deployments" d WHERE d.id = j.deployment_id) IS NOT NULL;
    END IF;
    o_routed := o_routed + v_page.o_routed;
    o_more := o_more OR coalesce(v_page.o_more, false);
    o_held := o_held OR v_page.o_more IS NULL OR v_trigger.head > v_horizon;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/apply_declarations.sql
-- Makes a deployment the current one of its app, and returns its id. The caller has locked `deployments`.
--
-- Without a name, only a job in common, under any of its names, shows that two deployments are one app, or a format if the earlier
-- one has no jobs. Others may be an earlier version, or another service. So they are only displaced: their jobs stop, and continue
-- without a gap as soon as they show a sign of life.
CREATE OR REPLACE FUNCTION "millrace"."apply_declarations"(
  p_app text,
  p_hash text,
  p_declarations jsonb,
  p_cron_times jsonb,
  p_since timestamptz
) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_id integer;
  v_item jsonb;
  v_job record;
  v_names text[] := "millrace"."all_job_names"(p_declarations);
  v_formats text[] := "millrace"."declared_formats"(p_declarations);
  v_replaced integer[];
  v_before jsonb;
BEGIN
  -- Retention can't note a deletion while a deploy has locked the stream's row, and a new consumer has to learn of it: see note_incomplete.
  PERFORM pg_advisory_xact_lock_shared("millrace"."key_lock"(0, E'\nretention ' || (j #>> '{on,0,stream}')))
    FROM jsonb_array_elements(p_declarations -> 'jobs') j WHERE j ? 'consumer';
  PERFORM "millrace"."lock_limits"(NULL, true);
  v_replaced := ARRAY(
    SELECT d.id FROM "millrace"."deployments" d CROSS JOIN "millrace"."declared_formats"(d.declarations) AS formats
      WHERE d.state <> 'replaced' AND (d.app = p_app AND (p_app <> '' OR d.declarations -> 'jobs' = '[]' AND formats = '{}')
        OR d.app = '' AND d.declarations -> 'jobs' = '[]' AND formats && v_formats
        OR d.app = '' AND jsonb_path_query_array(d.declarations, '$.jobs[*].name') ?| v_names));
  SELECT jsonb_object_agg(s ->> 'name', s ORDER BY d.applied_at) INTO v_before
    FROM "millrace"."deployments" d CROSS JOIN jsonb_array_elements(d.declarations -> 'streams') s WHERE d.id = ANY (v_replaced);
  UPDATE "millrace"."deployments" d
    SET state = CASE WHEN d.id = ANY (v_replaced) THEN 'replaced' WHEN d.state = 'current' THEN 'displaced' ELSE d.state END,
        alone_since = NULL
    WHERE d.id = ANY (v_replaced) OR d.app = p_app AND (d.state = 'current' OR d.alone_since IS NOT NULL);
  UPDATE "millrace"."deployments" d SET state = 'current', applied_at = clock_timestamp() WHERE d.hash = p_hash
    RETURNING d.id INTO v_id;
  IF NOT FOUND THEN
    INSERT INTO "millrace"."deployments" (app, hash, versions, declarations, state)
      VALUES (p_app, p_hash, '{}', p_declarations, 'current') RETURNING id INTO v_id;
  END IF;

  FOR v_job IN
    SELECT j AS declaration, r.* FROM jsonb_array_elements(p_declarations -> 'jobs') j
      JOIN "millrace"."renamed_jobs"(p_declarations) r ON r.o_name = j ->> 'name' ORDER BY r.o_name
  LOOP
    PERFORM "millrace"."take_over_triggers"(v_job.declaration, v_job.o_others);
    p_cron_times := p_cron_times
      || jsonb_strip_nulls(jsonb_build_object(v_job.o_name, "millrace"."take_over_cron"(v_job.declaration, v_job.o_others)));
  END LOOP;
  -- other earlier events go by the earlier declarations
  PERFORM "millrace"."route_to_triggers"();

  -- first, because their streams only get a retention if they have none
  PERFORM "millrace"."put_source"(s::json, NULL) FROM jsonb_array_elements(p_declarations -> 'sources') s;
  FOR v_item IN SELECT jsonb_array_elements(p_declarations -> 'streams') LOOP
    PERFORM "millrace"."declare_stream"(v_item, v_before -> (v_item ->> 'name'));
  END LOOP;
  FOR v_item IN SELECT jsonb_array_elements(p_declarations -> 'jobs') LOOP
    PERFORM "millrace"."declare_job"(v_id, v_item, (p_cron_times ->> (v_item ->> 'name'))::timestamptz, p_since);
  END LOOP;
  PERFORM "millrace"."retire_jobs"();
  PERFORM "millrace"."declare_limits"();
  RETURN v_id;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/stored_dedupe_key.sql
-- The key in `dedupe_keys` for a tenant's dedupe key (Q15). No dedupe key contains a line break, so no other pair gives the same
-- text. It has no settings, so that Postgres inlines it.
CREATE OR REPLACE FUNCTION "millrace"."stored_dedupe_key"(p_key text, p_tenant text) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
  SELECT CASE WHEN p_tenant OPERATOR(pg_catalog.<>) '' THEN p_key OPERATOR(pg_catalog.||) E'\n' OPERATOR(pg_catalog.||) p_tenant ELSE p_key END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/assign_shared_keys.sql
-- Release 0.9.0 stored dedupe keys without their tenant. This gives each of these keys to the tenant whose message has it, so that
-- the key still holds for that tenant, and for nobody else. Call it before you take a key. The arrays are parallel.
--
-- A tenant leaves the key of another tenant alone, so it never waits for that tenant's transaction.
CREATE OR REPLACE FUNCTION "millrace"."assign_shared_keys"(p_queue_id integer, p_keys text[], p_tenants text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_key record;
  v_owner text;
BEGIN
  FOR v_key IN
    SELECT u.key, u.tenant, k.message_id FROM unnest(p_keys, p_tenants) AS u (key, tenant)
      CROSS JOIN LATERAL (SELECT k.message_id FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = u.key OFFSET 0) k
      ORDER BY u.key
  LOOP
    v_owner := coalesce(
      (SELECT r.tenant FROM "millrace"."runs" r WHERE r.id = v_key.message_id),
      (SELECT t.tenant FROM "millrace"."dedupe_tenants" t WHERE t.tenant = v_key.tenant AND t.message_id = v_key.message_id), '');
    CONTINUE WHEN v_owner = '' OR v_owner <> nullif(v_key.tenant, '');
    WITH gone AS (
      DELETE FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = v_key.key AND k.message_id + 0 = v_key.message_id
        RETURNING k.*
    )
    INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done, unless_failed, first_sent_at, event_offset)
      SELECT g.queue_id, "millrace"."stored_dedupe_key"(g.key, v_owner), g.message_id, g.expires_at, g.until_done, g.unless_failed,
          g.first_sent_at, g.event_offset
        FROM gone g
      ON CONFLICT DO NOTHING;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/apply_run_options.sql
-- Gives its options to an undecided run, which the caller has locked. It is sent again, and keeps its id. It is cancelled if it
-- turns out to be a duplicate, or if p_choice is null, which skips its event.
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
  -- as many as 0.8.0 shows of a history. Older ones go to `webhook_changes`
  v_kept CONSTANT integer := 50;
  v_count CONSTANT integer := coalesce(cardinality(p_ids), 0);
  -- a role whose grants were written by hand may lack these
  v_may_note CONSTANT boolean := has_table_privilege('"millrace"."webhook_changes"', 'INSERT')
    AND has_table_privilege('"millrace"."events"', 'SELECT');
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
      SELECT row_to_json(d)::text FROM (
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
-- From drizzle/functions/base/database_identity.sql
-- Identifies the current database, so that a copy can be detected: by the branch on Neon, otherwise by the server's
-- system identifier and the database's OID. A restart, a minor upgrade and a standby that takes over don't change
-- it. If a service hides the system identifier, only the OID is left.
--
-- It is computed once per session, which takes 0.1 ms. It runs with its owner's privileges, so that all roles get
-- the same result.
CREATE OR REPLACE FUNCTION "millrace"."database_identity"() RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_identity text := current_setting('millrace.database_identity', true);
BEGIN
  IF v_identity <> '' THEN
    RETURN v_identity;
  END IF;
  v_identity := nullif(current_setting('neon.branch_id', true), '');
  IF v_identity IS NULL THEN
    BEGIN
      v_identity := (pg_control_system()).system_identifier::text;
    EXCEPTION WHEN OTHERS THEN
      v_identity := 'hidden';
    END;
  END IF;
  v_identity := v_identity || '/' || (SELECT d.oid::text FROM pg_database d WHERE d.datname = current_database());
  RETURN set_config('millrace.database_identity', v_identity, false);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."database_identity"() FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/base/belongs_to_environment.sql
-- Whether a process of the environment p_environment may work on a database. The name and identity come from the
-- installation row. If the database has a name, it has to match. Without one, it belongs to production. Both only hold in
-- the place where it was created or adopted. A copy belongs to nobody, and neither does a database into which another
-- installation's rows were loaded.
--
-- `dev-or-preview` is a process that isn't live and has no name (J5). It gets a database that is named for development, or
-- one that shows no sign of production: no other kind of process has declared anything, and no webhooks were there first.
CREATE OR REPLACE FUNCTION "millrace"."belongs_to_environment"(p_name text, p_identity text, p_environment text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  -- a role may have the grants of an earlier release
  IF has_table_privilege('"millrace"."ancestry"'::regclass::oid, 'SELECT') THEN
    IF EXISTS (SELECT FROM "millrace"."ancestry" a WHERE a.installation_id <> (SELECT i.id FROM "millrace"."installation" i)) THEN
      RETURN false;
    END IF;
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
-- From drizzle/functions/jobs/cancel_for_events.sql
-- The part of route_chosen for cancelling events (J7). Offsets are in order across streams, so they say which event was
-- earlier. For a run that was sent, the database's clock does. Earlier events that have no run yet find a row in
-- `cancellations`.
CREATE OR REPLACE FUNCTION "millrace"."cancel_for_events"(p_queue_id integer, p_routing text, p_pages jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_ids bigint[];
  v_types text;
BEGIN
  WITH latest AS (
    SELECT DISTINCT ON (e.tenant, c.key) coalesce(e.tenant, '') AS tenant, c.key, e."offset", e.type, e.published_at
      FROM jsonb_to_recordset(p_pages) AS p ("streamId" integer, cancels boolean, choices jsonb)
      CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."job_triggers" t
          WHERE t.stream_id = p."streamId" AND t.queue_id = p_queue_id AND t.cancels AND p.cancels
            AND t.routing = p_routing AND t.retired_at IS NULL OFFSET 0) t
      CROSS JOIN jsonb_to_recordset(p.choices) AS c ("offset" bigint, key text)
      CROSS JOIN LATERAL (SELECT * FROM "millrace"."events" e WHERE e.stream_id = t.stream_id AND e."offset" = c."offset" OFFSET 0) e
      WHERE c."offset" > t."offset"
        AND e."offset" > coalesce((SELECT n.erase_through FROM "millrace"."tenants" n WHERE n.name = e.tenant), 0)
      ORDER BY e.tenant, c.key, e."offset" DESC
  ), noted AS (
    INSERT INTO "millrace"."cancellations" AS c (tenant, key, queue_id, "offset", type)
      SELECT l.tenant, l.key, p_queue_id, l."offset", l.type FROM latest l
      ON CONFLICT (tenant, key, queue_id) DO UPDATE SET "offset" = excluded."offset", type = excluded.type
        WHERE c."offset" < excluded."offset"
  )
  SELECT array_agg(m.id), string_agg(DISTINCT l.type, ' or ') INTO v_ids, v_types FROM latest l
    CROSS JOIN unnest("millrace"."replaced_queues"(p_queue_id)) AS q (id)
    CROSS JOIN LATERAL "millrace"."selected_runs"(q.id, l.key, l.tenant) AS u (id)
    CROSS JOIN LATERAL (
      SELECT m.id, m.sent_at, m.headers FROM "millrace"."messages" m WHERE m.id = u.id
      UNION ALL SELECT d.id, d.sent_at, d.headers FROM "millrace"."dead_letters" d WHERE d.id = u.id LIMIT 1) m
    WHERE CASE WHEN m.headers ->> 'millrace-stream' IS NULL THEN m.sent_at <= l.published_at
      ELSE (m.headers ->> 'millrace-offset')::bigint < l."offset" END
      -- its key isn't final, so settle_early_runs does it
      AND NOT "millrace"."is_early"(p_queue_id, m.id);
  IF v_ids IS NOT NULL THEN
    PERFORM "millrace"."cancel_runs"(v_ids, format('the event %s has cancelled it', "millrace"."cut_text"(v_types, 1000)), true);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/claim_backlog.sql
-- Leases up to p_limit webhooks for a drain, as waiting_webhooks finds them. p_formats is from known_formats (W11).
-- A webhook stays in the backlog until a later call finds it done, so nothing is lost if the drain is killed.
--
-- o_waiting: how many more there are for other drains, counted up to 20. o_more: call again at once. o_held: an open
-- transaction holds back some work. p_horizons: see refresh_backlog.
CREATE OR REPLACE FUNCTION "millrace"."claim_backlog"(
  p_token uuid,
  p_lease_ms integer,
  p_limit integer,
  p_timeout_ms integer,
  p_key_ids text[],
  p_formats text[],
  INOUT p_horizons jsonb,
  OUT o_ids text[],
  OUT o_heads bigint[],
  OUT o_unreadable text[],
  OUT o_waiting integer,
  OUT o_more boolean,
  OUT o_held boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_until timestamptz := clock_timestamp() + p_lease_ms * interval '1 millisecond';
  v_found record;
  v_ended uuid[] := "millrace"."ended_leases"();
BEGIN
  IF v_ended IS NOT NULL THEN
    PERFORM "millrace"."grant_grace"(v_ended);
  END IF;
  v_found := "millrace"."waiting_webhooks"(p_formats, p_key_ids, true, NULL, NULL, p_limit, p_timeout_ms, p_horizons);
  p_horizons := v_found.p_horizons;
  o_ids := v_found.o_ids;
  o_heads := '{}';
  o_unreadable := v_found.o_unreadable;
  o_waiting := v_found.o_waiting;
  o_more := v_found.o_more;
  o_held := v_found.o_held;
  IF o_ids <> '{}' THEN
    o_heads := ARRAY(
      SELECT (SELECT ("millrace"."events_after"(w.stream_id, w.tenant, w."offset")).o_last FROM "millrace"."webhooks" w WHERE w.id = i.id)
        FROM unnest(o_ids) AS i (id));
    PERFORM "millrace"."lease_webhooks"(v_found.o_rows, p_token, v_until);
    INSERT INTO "millrace"."webhook_leases" (token, webhook_ids, held, ends_at)
      VALUES (p_token, o_ids, cardinality(o_ids), v_until);
  END IF;
  IF v_found.o_stale <> '{}' THEN
    PERFORM "millrace"."move_in_backlog"(v_found.o_stale);
  END IF;
  -- forwarders that listen rarely read the backlog, so the claims of dead workers are kept for them while there is work
  IF v_ended IS NOT NULL THEN
    o_held := NOT "millrace"."review_leases"(v_ended, ARRAY(
      SELECT b.webhook_id FROM "millrace"."webhook_leases" l
        CROSS JOIN LATERAL (SELECT b.webhook_id FROM "millrace"."backlog" b WHERE b.webhook_id = ANY (l.webhook_ids) OFFSET 0) b
        WHERE l.token = ANY (v_ended))) OR o_held;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/known_formats.sql
-- The format keys of the webhooks that a process may take. p_format_keys lists its formats as 'format STREAM NAME'.
--
-- It would skip the events for which it has no text. So it leaves a chat format alone, unless it also lists each type for
-- which the current deployment has one, as 'text STREAM NAME TYPE'.
CREATE OR REPLACE FUNCTION "millrace"."known_formats"(p_format_keys text[]) RETURNS text[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
BEGIN
  IF p_format_keys = '{}' THEN
    RETURN ARRAY[''];
  END IF;
  RETURN ARRAY[''] || ARRAY(
    SELECT "millrace"."format_key"(s.id, split_part(k.id, ' ', 3))
      FROM unnest(p_format_keys) AS k (id)
      CROSS JOIN LATERAL (SELECT s.id FROM "millrace"."streams" s WHERE s.name = split_part(k.id, ' ', 2) OFFSET 0) s
      WHERE k.id ^@ 'format ' AND p_format_keys @> ARRAY(
        SELECT 'text ' || substr(k.id, 8) || ' ' || unnest(f.types) FROM "millrace"."webhook_formats" f
          WHERE f.stream_id = s.id AND f.name = split_part(k.id, ' ', 3) AND f.chat IS NOT NULL));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/refresh_backlog.sql
-- Puts the webhooks that have new events into the backlog, for p_stream_ids or, if that is null, for all streams. It
-- only looks at the events after `routed_streams.through`, so its cost doesn't depend on the number of customers. It also checks
-- all webhooks of a stream if that was last done more than p_check_after ago: see check_backlog.
--
-- o_more: there is more to look at. o_held: an open transaction holds back some events.
-- p_horizons has those that this transaction has computed, by stream. One that doesn't reach the stream's last event is computed again.
CREATE OR REPLACE FUNCTION "millrace"."refresh_backlog"(
  p_stream_ids integer[],
  p_check_after interval,
  INOUT p_horizons jsonb,
  OUT o_more boolean,
  OUT o_held boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_stream record;
  v_unchecked integer[];
  v_ids integer[] := '{}';
  v_heads bigint[];
  v_horizon bigint;
  v_advance record;
  -- how many streams it may still advance
  v_room integer := 500;
BEGIN
  o_more := false;
  o_held := false;
  FOR v_stream IN
    SELECT s.id, r.through, r.checked_at, h.head
      FROM (
        SELECT s.id FROM "millrace"."streams" s WHERE p_stream_ids IS NULL
        UNION SELECT unnest(p_stream_ids)
        -- Millrace itself publishes to them
        UNION SELECT s.id FROM "millrace"."streams" s WHERE s.name IN ('millrace.webhooks', 'millrace.jobs')
      ) s
      LEFT JOIN LATERAL (SELECT * FROM "millrace"."routed_streams" r WHERE r.stream_id = s.id OFFSET 0) r ON true
      CROSS JOIN LATERAL (
        SELECT e."offset" AS head FROM "millrace"."events" e WHERE e.stream_id = s.id ORDER BY e."offset" DESC LIMIT 1) h
      WHERE (r.through IS NULL OR h.head > r.through OR r.checked_at < now() - p_check_after)
        AND (SELECT w.stream_id FROM "millrace"."webhooks" w WHERE w.stream_id >= s.id ORDER BY w.stream_id LIMIT 1) = s.id
      -- streams take turns
      ORDER BY r.through, s.id
  LOOP
    IF (v_stream.checked_at >= now() - p_check_after) IS NOT TRUE THEN
      v_unchecked := v_unchecked || v_stream.id;
    END IF;
    CONTINUE WHEN v_stream.head = v_stream.through;
    v_ids := v_ids || v_stream.id;
    v_heads := v_heads || v_stream.head;
  END LOOP;
  IF v_unchecked IS NOT NULL THEN
    SELECT * INTO o_more, o_held FROM "millrace"."check_backlog"(v_unchecked, p_check_after);
  END IF;
  FOR n IN 1 .. cardinality(v_ids) LOOP
    o_more := o_more OR v_room = 0;
    EXIT WHEN v_room = 0;
    -- First the horizon, then newer snapshots for the events: so none up to the horizon is missed.
    v_horizon := p_horizons ->> v_ids[n]::text;
    IF (v_horizon >= v_heads[n]) IS NOT TRUE THEN
      v_horizon := ("millrace"."horizon"(v_ids[n])).o_horizon;
      p_horizons := p_horizons || jsonb_build_object(v_ids[n], v_horizon);
    END IF;
    v_advance := "millrace"."advance_backlog"(v_ids[n], v_horizon);
    o_more := o_more OR (v_advance.o_is_behind AND v_advance.o_moved);
    o_held := o_held OR (v_advance.o_is_behind AND NOT v_advance.o_moved) OR v_heads[n] > v_horizon;
    -- streams that are held back must not make the caller come back at once
    v_room := v_room - (v_advance.o_moved OR o_more)::integer;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/claim_webhooks_and_events.sql
-- The full claim: leases webhooks that have work and that nobody else holds, and returns everything needed to deliver to them.
-- docs/contributing/delivery.md follows one claim through the seven phases.
--
-- It looks at the webhooks of p_stream_ids (of all streams if p_all), at the changed webhooks in p_ids, and always at due
-- retries and at what dead workers left. p_routed has the caller's position in each of p_stream_ids: only tenants with later events
-- are checked. Without a position (null or negative), it goes on from `routed_streams.through`, and reads the backlog for all
-- earlier work. So does every claim for all streams. o_routed has the streams and positions for the next call.
--
-- p_tenant_limit is the room for tenants' webhooks, where each counts 3, or 4 if it has several events. p_limit is the maximum
-- number of all others. New events get half of the room if they need it, and retries and the backlog get the rest.
--
-- It leaves out webhooks with a format that p_format_keys doesn't list (W11), and says nothing about them: see known_formats.
-- With p_has_grace, its leases have a grace period: see grant_grace.
--
-- The other results:
-- - o_pages: up to p_page_events events for each tenant's webhook, as tenant_pages returns them. That includes those that
--   the caller holds already, if p_positions has the offset up to which they have read.
-- - o_unreadable: some webhooks that have work, but a secret that none of p_key_ids can decrypt
-- - o_busy: tenants' webhooks that another claim holds, with the offset of their last new event
-- - o_elsewhere: more webhooks that others hold or are changing, without their events
-- - o_more: there is more to hand out right away, by a claim for all streams
-- - o_held: there are events above the horizon, or a webhook with work was locked. That transaction may never wake anybody,
--   so look at the same streams again soon, and at those of p_ids that are in o_elsewhere.
-- - o_active: how many active webhooks without a tenant each of p_stream_ids has. 0 is only listed for a stream that has
--   no webhook at all, in any state. A claim for all streams lists none.
CREATE OR REPLACE FUNCTION "millrace"."claim_webhooks_and_events"(
  p_all boolean,
  p_stream_ids integer[],
  p_routed bigint[],
  p_ids text[],
  p_token uuid,
  p_lease_ms integer,
  p_has_grace boolean,
  p_limit integer,
  p_tenant_limit integer,
  p_environment text,
  p_key_ids text[],
  p_format_keys text[],
  p_page_events integer,
  p_page_bytes integer,
  p_positions jsonb,
  OUT o_webhooks text,
  OUT o_pages text,
  OUT o_unreadable text,
  OUT o_busy text,
  OUT o_elsewhere text,
  OUT o_routed text,
  OUT o_more boolean,
  OUT o_held boolean,
  OUT o_active text,
  OUT o_next_due_in_ms bigint,
  OUT o_installation_id text,
  OUT o_environment text,
  OUT o_ours boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_check_after CONSTANT interval := interval '36 hours';
  -- how many offsets the backlog stays behind a position, and how many it moves at a time
  v_lag CONSTANT bigint := 2048;
  -- If more webhooks have new events, each claim would sort them all.
  v_crowd CONSTANT integer := 1024;
  v_formats text[] := "millrace"."known_formats"(p_format_keys);
  -- in a claim for all streams, those to survey; and those whose new events go through the backlog instead
  v_asked integer[];
  v_crowded integer[];
  -- claims of which a lease may have ended, and their locked webhooks that still have a grace period to come
  v_ended uuid[];
  v_spared text[];
  v_has_retries boolean;
  v_unrouted record;
  v_survey record;
  v_routed record;
  v_filled record;
  v_waiting record;
  v_chosen record;
  -- the webhooks that may have work, beside those of the survey and p_ids
  v_wanted text[];
  -- how many tenants' webhooks have new events, and the room that is kept for them
  v_new_tenants integer := 0;
  v_reserve integer;
  -- how far routing has read in each stream, and whether it has stopped before a horizon
  v_reached bigint[];
  v_routes_more boolean;
  v_reads_backlog boolean;
  v_waited text[];
  v_stale text[];
  v_other_horizons jsonb;
  v_elsewhere text[];
  v_unreadable text[];
  -- an open transaction has kept waiting_webhooks from some work
  v_missed boolean;
  v_lease_until timestamptz;
  v_positions json[];
  v_trails boolean;
  v_is_check_due boolean;
  v_reviewed boolean;
BEGIN
  -- 1. Prepare.
  SELECT i.id::text, i.environment, "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment),
      (SELECT true FROM "millrace"."webhooks" d
        WHERE "millrace"."format_key"(d.stream_id, d.format) = ANY (v_formats) AND "millrace"."is_due"(d, now()) LIMIT 1)
    INTO o_installation_id, o_environment, o_ours, v_has_retries FROM "millrace"."installation" i;
  o_unreadable := '[]';
  o_busy := '[]';
  o_elsewhere := '[]';
  o_active := '[]';
  IF NOT o_ours THEN
    SELECT '[]', false, false INTO o_routed, o_more, o_held;
    RETURN;
  END IF;
  v_ended := "millrace"."ended_leases"();
  IF v_ended IS NOT NULL THEN
    v_spared := "millrace"."grant_grace"(v_ended);
  END IF;

  -- 2. Survey the streams. Events are only read after this, with snapshots newer than the horizons, so none is missed.
  IF p_all THEN
    -- if Postgres crashes and forgets this call, the next one finds the same work
    SET LOCAL synchronous_commit = off;
    v_unrouted := "millrace"."unrouted_streams"(v_check_after);
    v_asked := v_unrouted.o_ids[:32];
    v_crowded := v_unrouted.o_ids[33:];
    IF v_unrouted.o_unchecked IS NOT NULL THEN
      SELECT * INTO o_more, o_held FROM "millrace"."check_backlog"(v_unrouted.o_unchecked, v_check_after);
    END IF;
  END IF;
  v_survey := "millrace"."survey_streams"(coalesce(v_asked, p_stream_ids), p_all, p_stream_ids, p_routed, p_token, v_formats, v_crowd);

  -- 3. Collect the webhooks that may have work: for new events, retries, the backlog, and what dead workers have left.
  IF v_survey.o_streams IS NOT NULL THEN
    v_routed := "millrace"."route_to_webhooks"(
      v_survey.o_streams, v_survey.o_from, v_survey.o_horizons, (p_tenant_limit + 2) / 3, p_token, v_formats);
    v_wanted := v_routed.o_webhook_ids;
    v_new_tenants := cardinality(v_routed.o_webhook_ids);
    v_elsewhere := v_routed.o_elsewhere;
    v_reached := v_routed.o_through;
    v_routes_more := v_routed.o_more;
  END IF;
  v_reserve := least(4 * v_new_tenants, greatest(p_tenant_limit / 2, 3));
  v_reads_backlog := p_all OR v_survey.o_unknown IS NOT NULL OR v_survey.o_crowded IS NOT NULL;
  IF v_reads_backlog OR v_has_retries THEN
    v_crowded := v_crowded || v_survey.o_crowded;
    IF v_crowded <> '{}' THEN
      SET LOCAL synchronous_commit = off;
      v_filled := "millrace"."refresh_backlog"(v_crowded, v_check_after, '{}');
      o_more := o_more OR v_filled.o_more;
      o_held := o_held OR v_filled.o_held;
    END IF;
    -- Room for one webhook can't be halved, so chance decides. Otherwise, a new event that nobody can take would keep it for ever.
    v_waiting := "millrace"."waiting_webhooks"(v_formats, p_key_ids, v_reads_backlog,
      greatest(p_limit - least(coalesce(cardinality(v_survey.o_shared_ids), 0), (p_limit + 1) / 2), least(p_limit, random()::integer)),
      greatest(p_tenant_limit - v_reserve, least(p_tenant_limit, random()::integer)),
      NULL, NULL, coalesce(jsonb_object(v_survey.o_streams::text[], v_survey.o_horizons::text[]), '{}'));
    v_waited := v_waiting.o_ids;
    v_wanted := v_wanted || v_waited || v_waiting.o_busy;
    v_stale := v_waiting.o_stale;
    v_unreadable := nullif(v_waiting.o_unreadable, '{}');
    v_other_horizons := v_waiting.p_horizons;
    v_missed := v_waiting.o_held;
    -- repeating a claim for some streams would not read the backlog again
    o_more := o_more OR v_waiting.o_more OR (v_missed AND v_reads_backlog AND NOT p_all);
  END IF;
  IF v_ended IS NOT NULL THEN
    v_wanted := v_wanted || "millrace"."abandoned_webhooks"(v_ended);
  END IF;

  -- 4. Choose and lock.
  v_chosen := "millrace"."choose_webhooks"(
    v_survey.o_shared_ids || v_wanted || p_ids, v_waited, v_spared,
    v_survey.o_streams, v_survey.o_from, v_reached, v_survey.o_horizons, v_other_horizons,
    p_limit, p_tenant_limit, v_reserve, v_new_tenants > v_crowd, v_lag,
    p_token, p_key_ids, v_formats, p_positions);
  IF v_missed OR v_chosen.o_missed THEN
    -- A transaction that locks one of these and rolls back wakes nobody. It may lock them for a long time.
    o_held := true;
    v_routes_more := v_routes_more AND (v_chosen.o_ids IS NOT NULL OR v_chosen.p_ends <> v_survey.o_from);
    v_elsewhere := v_elsewhere || ARRAY(SELECT l.id FROM unnest(v_chosen.o_left) AS l (id) WHERE l.id = ANY (p_ids));
  END IF;

  -- 5. Read the first events, and lease.
  IF v_chosen.o_page_starts IS NOT NULL AND p_page_events > 0 THEN
    o_pages := "millrace"."tenant_pages"(v_chosen.o_page_streams, v_chosen.o_page_tenants, v_chosen.o_page_starts,
      array_fill(p_page_events, ARRAY[cardinality(v_chosen.o_page_starts)]), v_chosen.o_page_horizons, p_page_bytes);
  END IF;
  IF v_chosen.o_ids IS NOT NULL THEN
    v_lease_until := clock_timestamp() + p_lease_ms * interval '1 millisecond';
    SET LOCAL synchronous_commit = off;
    PERFORM "millrace"."lease_webhooks"(v_chosen.o_rows, p_token, v_lease_until);
    INSERT INTO "millrace"."webhook_leases" (token, webhook_ids, held, ends_at, stream_id, horizon, graced_ids)
      VALUES (p_token, v_chosen.o_ids, cardinality(v_chosen.o_ids), v_lease_until, v_survey.o_streams[1],
        least(v_survey.o_horizons[1], coalesce(v_chosen.o_heads[cardinality(v_chosen.o_heads)], 0)),
        CASE WHEN p_has_grace THEN '{}'::text[] END);
    o_webhooks := coalesce(
      CASE WHEN cardinality(v_chosen.o_ids) <= 10 THEN "millrace"."describe_few_webhooks"(v_chosen.o_ids, v_chosen.o_offsets, v_chosen.o_heads) END,
      "millrace"."describe_webhooks"(v_chosen.o_ids, v_chosen.o_offsets, v_chosen.o_heads));
  END IF;

  -- 6. Update the backlog.
  IF p_ids <> '{}' THEN
    -- each change has added a row
    v_stale := v_stale || ARRAY(
      SELECT b.webhook_id FROM (SELECT * FROM "millrace"."backlog" b WHERE b.webhook_id = ANY (p_ids) OFFSET 0) b WHERE b.format = ANY (v_formats)
      EXCEPT SELECT unnest(v_chosen.o_left));
  END IF;
  IF v_stale <> '{}' OR v_chosen.o_deferred IS NOT NULL THEN
    SET LOCAL synchronous_commit = off;
    PERFORM "millrace"."move_in_backlog"(v_stale), "millrace"."add_to_backlog"(v_chosen.o_deferred, v_chosen.o_deferred_lines);
    -- It takes a claim for all streams to read these rows. If this is one, repeating it at once would not help a locked webhook.
    o_more := o_more OR v_chosen.o_overflowed OR (v_chosen.o_deferred IS NOT NULL AND NOT p_all);
  END IF;
  FOR n IN 1 .. coalesce(cardinality(v_survey.o_streams), 0) LOOP
    v_positions := v_positions || json_build_array(v_survey.o_streams[n], v_chosen.p_ends[n]);
    v_trails := v_trails OR p_all OR v_chosen.p_ends[n] / v_lag > v_survey.o_from[n] / v_lag;
  END LOOP;
  IF v_trails THEN
    v_is_check_due := "millrace"."trail_positions"(v_survey.o_streams, v_survey.o_from, v_chosen.p_ends, v_survey.o_horizons,
      -- the next poll should find these streams quiet
      ARRAY(SELECT s.id FROM unnest(v_survey.o_unknown) AS s (id) WHERE p_all AND (s.id = ANY (v_chosen.o_unfinished)) IS NOT TRUE),
      v_routes_more AND 6 * v_new_tenants < p_tenant_limit, v_lag, v_check_after);
    -- a claim for all streams does the regular checks
    o_more := o_more OR (v_is_check_due AND NOT p_all);
  END IF;
  IF p_all THEN
    -- streams without tenants' webhooks have no position
    PERFORM "millrace"."advance_backlog"(s.id, ("millrace"."horizon"(s.id)).o_horizon)
      FROM unnest(v_asked) AS s (id) WHERE s.id <> ALL (v_survey.o_streams || v_crowded || v_chosen.o_unfinished);
  END IF;

  -- 7. Report, and say when to claim again.
  o_routed := coalesce(to_json(v_positions), '[]');
  o_more := (o_more OR v_survey.o_more OR v_routes_more) IS TRUE;
  o_held := (o_held OR v_survey.o_held) IS TRUE;
  IF v_chosen.o_busy IS NOT NULL THEN
    o_busy := to_json(v_chosen.o_busy);
  END IF;
  IF v_survey.o_active IS NOT NULL AND NOT p_all THEN
    o_active := to_json(v_survey.o_active);
  END IF;
  IF v_unreadable IS NOT NULL OR v_chosen.o_unreadable IS NOT NULL THEN
    o_unreadable := to_json(ARRAY(SELECT DISTINCT u.id FROM unnest(v_unreadable || v_chosen.o_unreadable) AS u (id) ORDER BY u.id LIMIT 20));
  END IF;
  IF v_elsewhere <> '{}' OR v_chosen.o_elsewhere IS NOT NULL THEN
    o_elsewhere := (SELECT json_agg(DISTINCT e.id) FROM unnest(v_elsewhere || v_chosen.o_elsewhere) AS e (id));
  END IF;
  IF v_ended IS NOT NULL THEN
    v_reviewed := "millrace"."review_leases"(v_ended, v_chosen.o_left);
  END IF;
  -- Look again after a second at webhooks that others were just claiming or changing.
  SELECT least(ceil(extract(epoch FROM least(min(l.ends_at), "millrace"."next_retry_at"(v_formats, now())) - clock_timestamp()) * 1000),
      CASE WHEN v_missed OR v_chosen.o_missed OR NOT v_reviewed THEN 1000 END)
    INTO o_next_due_in_ms FROM "millrace"."webhook_leases" l
    -- The caller claims again if it loses a lease. A look at the end of its own short one would cost most events a statement.
    WHERE l.held > 0 AND l.ends_at > now() AND (l.token <> p_token OR l.graced_ids IS NULL);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/claim_webhooks_for_news.sql
-- The small claim of a forwarder: a few new events in one stream, after the caller's position, for tenants' webhooks that have nothing
-- older to send. It looks for no retries and no lost workers. If it meets anything else, it has written nothing yet, and makes the
-- full claim instead: claim_webhooks_and_events, which explains the arguments.
--
-- The result is a list of texts between \x1E, which JSON can't contain: see src/webhooks/engine/claim/small-claim.ts.
CREATE OR REPLACE FUNCTION "millrace"."claim_webhooks_for_news"(
  p_stream_id integer,
  p_position bigint,
  p_token uuid,
  p_lease_ms integer,
  p_has_grace boolean,
  p_limit integer,
  p_tenant_limit integer,
  p_environment text,
  p_key_ids text[],
  p_format_keys text[],
  p_page_events integer,
  p_page_bytes integer,
  p_positions jsonb
) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  -- pairs of an event and a webhook; for more, the full claim is cheaper
  v_room integer := least(16, p_page_events, p_tenant_limit / 4);
  v_lag CONSTANT bigint := 2048; -- as in the full claim
  v_found record;
  v_horizon record;
  v_row record;
  v_full record;
  v_has_lock boolean;
  -- the webhooks to lease, with the offset to read after and the last event of each
  v_ids text[];
  v_rows tid[];
  v_offsets bigint[];
  v_heads bigint[];
  v_busy json[];
  v_events text[];
  v_last_event bigint;
  -- when a lease of another worker ends, or a retry that such a worker may have left is due
  v_look_at timestamptz;
  v_held boolean;
  v_missed boolean;
  v_more boolean;
  v_until timestamptz;
  v_webhooks text;
  v_pages text;
BEGIN
  <<small>>
  BEGIN
    -- 1. Prepare. Webhooks without a tenant need no claim while the caller holds them. Tokens of one worker begin alike.
    SELECT i.id, "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment) AS is_ours,
        ARRAY(SELECT w.lease_until > now() AND w.lease_token::text ^@ left(p_token::text, 18) FROM "millrace"."webhooks" w
          WHERE w.stream_id = p_stream_id AND w.tenant IS NULL AND "millrace"."is_active"(w)
          ORDER BY "millrace"."format_key"(w.stream_id, w.format) LIMIT 16) AS shared
      INTO v_found FROM "millrace"."installation" i;
    EXIT small WHEN (v_found.is_ours AND true = ALL (v_found.shared) AND cardinality(v_found.shared) < 16
      AND current_setting('transaction_isolation') = 'read committed') IS NOT TRUE;

    -- 2. Compute the horizon. Events are only read after this, with a newer snapshot, so none below it is missed.
    v_horizon := "millrace"."claim_horizon"(p_stream_id);
    -- The loop fetches ahead, so it would only notice a burst after looking up 60 webhooks.
    IF v_horizon.o_horizon - p_position > v_room THEN
      PERFORM FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" > p_position ORDER BY e."offset" OFFSET greatest(v_room, 0) LIMIT 1;
      EXIT small WHEN FOUND;
    END IF;

    -- 3. Read the events with their webhooks, and lock the free ones.
    FOR v_row IN
      SELECT e."offset", e.tenant, e.type, e.key, e.published_at, e.headers, e.data, w.*
        FROM "millrace"."events" e
        -- BETWEEN, `= ANY` and the order by tenant select the indexes of tenants
        LEFT JOIN LATERAL (
          SELECT w.ctid AS row, w.id, w."offset" AS done, w.lease_token, w.lease_until, w.due_at,
              "millrace"."format_key"(w.stream_id, w.format) AS format_key,
              "millrace"."takes_events"(w) AND NOT "millrace"."has_expired"(w, now()) AND c.o_can AS is_open,
              (SELECT n."offset" FROM "millrace"."events" n WHERE n.stream_id = p_stream_id AND n.tenant = ANY (ARRAY[e.tenant])
                  AND n."offset" > coalesce(CASE WHEN w.lease_token IS NOT NULL THEN (p_positions -> w.id)::bigint END, w."offset")
                ORDER BY n.tenant, n."offset" LIMIT 1) AS first_unread
            FROM "millrace"."webhooks" w CROSS JOIN LATERAL "millrace"."can_decrypt"(w.id, w.sealed_auth, w.sealed_headers, p_key_ids) c
            WHERE w.stream_id = p_stream_id AND w.tenant BETWEEN e.tenant AND e.tenant AND "millrace"."is_active"(w)
            ORDER BY w.tenant) w ON true
        WHERE e.stream_id = p_stream_id AND e."offset" > p_position ORDER BY e."offset"
    LOOP
      IF v_row."offset" > v_horizon.o_horizon THEN
        v_held := v_horizon.o_horizon < v_horizon.o_last;
        EXIT;
      END IF;
      v_room := v_room - 1;
      EXIT small WHEN v_room < 0 OR v_row.lease_until <= now();
      IF v_row.format_key <> '' THEN
        CONTINUE WHEN v_row.format_key <> ALL ("millrace"."known_formats"(p_format_keys));
      END IF;
      IF (v_row.lease_token IS NULL AND v_row.done < v_row."offset") IS NOT TRUE THEN
        -- Another worker may die, and leave its lease or its retries.
        IF (v_row.lease_token::text ^@ left(p_token::text, 18)) IS NOT TRUE THEN
          v_look_at := least(v_look_at, coalesce(v_row.lease_until, v_row.due_at));
        END IF;
        CONTINUE WHEN (v_row.done < v_row."offset") IS NOT TRUE;
        v_busy := v_busy || json_build_array(v_row.id, v_row."offset", CASE WHEN v_row.first_unread > p_position THEN v_row.tenant END);
        CONTINUE WHEN NOT p_positions ? v_row.id;
      ELSIF v_row.id = ANY (v_ids) THEN
        v_heads[array_position(v_ids, v_row.id)] := v_row."offset";
      ELSE
        EXIT small WHEN NOT v_row.is_open OR v_row.first_unread <= p_position;
        -- a row that has changed since has another ctid
        SELECT w.ctid = v_row.row INTO v_has_lock FROM "millrace"."webhooks" w WHERE w.ctid = v_row.row FOR UPDATE SKIP LOCKED;
        IF v_has_lock IS NOT TRUE OR v_row.first_unread < v_row."offset" THEN
          -- Usually, another forwarder is just claiming it. The position stays, so that the next claim finds out.
          v_missed := true;
          CONTINUE;
        END IF;
        v_ids := v_ids || v_row.id;
        v_rows := v_rows || v_row.row;
        v_offsets := v_offsets || v_row."offset" - 1;
        v_heads := v_heads || v_row."offset";
      END IF;
      CONTINUE WHEN v_row."offset" = v_last_event;
      EXIT small WHEN pg_column_size(v_row.data) > 65536 OR octet_length(v_row.data::text) > 65536; -- 64 KiB: see tenant_pages
      v_last_event := v_row."offset";
      v_events := v_events || ARRAY[json_build_array(v_row."offset", v_row.tenant, v_row.type, v_row.key,
        encode(timestamptz_send(v_row.published_at), 'hex'), v_row.headers::text)::text, v_row.data::text];
    END LOOP;

    -- 4. Lease.
    IF v_ids IS NOT NULL THEN
      v_until := clock_timestamp() + p_lease_ms * interval '1 millisecond';
      SET LOCAL synchronous_commit = off;
      PERFORM "millrace"."lease_webhooks"(v_rows, p_token, v_until);
      INSERT INTO "millrace"."webhook_leases" (token, webhook_ids, held, ends_at, stream_id, horizon, graced_ids)
        VALUES (p_token, v_ids, cardinality(v_ids), v_until, p_stream_id, v_last_event, CASE WHEN p_has_grace THEN '{}'::text[] END);
      v_webhooks := coalesce("millrace"."describe_few_webhooks"(v_ids, v_offsets, v_heads), "millrace"."describe_webhooks"(v_ids, v_offsets, v_heads));
    END IF;

    -- 5. Let the backlog follow, as the full claim does, and report.
    IF v_missed IS NULL AND v_horizon.o_horizon / v_lag > p_position / v_lag THEN
      v_more := "millrace"."trail_positions"(
        ARRAY[p_stream_id], ARRAY[p_position], ARRAY[v_horizon.o_horizon], ARRAY[v_horizon.o_horizon], '{}', false, v_lag, interval '36 hours');
    END IF;
    RETURN array_to_string(ARRAY[json_build_array(v_found.id, v_horizon.o_horizon, v_missed, v_held, v_more, v_busy,
      ceil(extract(epoch FROM v_look_at - clock_timestamp()) * 1000))::text, v_webhooks] || v_events, E'\x1E', '');
  END;

  v_full := "millrace"."claim_webhooks_and_events"(false, ARRAY[p_stream_id], ARRAY[p_position], '{}', p_token, p_lease_ms, p_has_grace,
    p_limit, p_tenant_limit, p_environment, p_key_ids, p_format_keys, p_page_events, p_page_bytes, p_positions);
  -- beside the rest, so that these large texts aren't escaped again
  v_webhooks := v_full.o_webhooks;
  v_pages := v_full.o_pages;
  v_full.o_webhooks := NULL;
  v_full.o_pages := NULL;
  RETURN concat(row_to_json(v_full), E'\x1E', v_webhooks, E'\x1E') || coalesce(v_pages, '');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/latest_run.sql
-- Returns the id of a tenant's latest run with a dedupe key; null: there is none. A p_tenant of null means runs without a tenant.
--
-- Thousands of tenants may use one key, and a tenant may have millions of runs. So this skips back through `runs_dedupe_key` and
-- `runs_tenant` in turns, and only needs as many steps as the shorter list has runs.
CREATE OR REPLACE FUNCTION "millrace"."latest_run"(p_queue_id integer, p_key text, p_tenant text) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_through bigint := 9223372036854775807;
  v_run record;
BEGIN
  IF coalesce(p_tenant, '') = '' THEN
    RETURN (SELECT r.id FROM "millrace"."runs" r
      WHERE r.queue_id = p_queue_id AND r.dedupe_key BETWEEN p_key AND p_key AND coalesce(r.tenant, '') = ''
      ORDER BY r.dedupe_key DESC, r.id DESC LIMIT 1);
  END IF;
  LOOP
    SELECT r.id, r.tenant INTO v_run FROM "millrace"."runs" r
      WHERE r.queue_id = p_queue_id AND r.dedupe_key BETWEEN p_key AND p_key AND r.id <= v_through
      ORDER BY r.dedupe_key DESC, r.id DESC LIMIT 1;
    IF NOT FOUND OR v_run.tenant = p_tenant THEN
      RETURN v_run.id;
    END IF;
    v_through := (SELECT r.id FROM "millrace"."runs" r WHERE r.tenant BETWEEN p_tenant AND p_tenant AND r.id < v_run.id
      ORDER BY r.tenant DESC, r.id DESC LIMIT 1);
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/closed_by.sql
-- Says what keeps a run that has failed or was cancelled from going on by itself (R25); null: nothing does. Whatever closes a
-- caller also closes the runs below it. `CallerObstacle` in src/base/api/job.ts explains the values.
CREATE OR REPLACE FUNCTION "millrace"."closed_by"(p_id bigint) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_id bigint := p_id;
  v_reason text;
BEGIN
  WHILE v_id IS NOT NULL LOOP
    SELECT CASE
        WHEN r.state = 'cancelled' OR (SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = v_id) IS NULL THEN 'cancellation'
        WHEN o.run_id IS NULL THEN 'upgrade'
        WHEN o.closed_by IS NOT NULL THEN o.closed_by
        -- the job may have got the option since
        WHEN (SELECT j.declaration -> 'atMostOnce' FROM "millrace"."jobs" j WHERE j.queue_id = r.queue_id) IS NOT NULL THEN 'atMostOnce'
        WHEN o.until <= clock_timestamp() THEN 'deadline'
        WHEN r.dedupe_key IS NOT NULL AND "millrace"."latest_run"(r.queue_id, r.dedupe_key, r.tenant) > v_id THEN 'dedupeKey'
      END INTO v_reason
      FROM "millrace"."runs" r LEFT JOIN LATERAL (SELECT * FROM "millrace"."resumptions" o WHERE o.run_id = v_id OFFSET 0) o ON true
      WHERE r.id = v_id AND r.state || '' IN ('failed', 'cancelled');
    IF v_reason IS NOT NULL THEN
      RETURN CASE WHEN v_id = p_id THEN v_reason ELSE 'caller' END;
    END IF;
    v_id := "millrace"."caller_of"(v_id);
  END LOOP;
  RETURN NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/decide_run.sql
-- Gives its options to a run that was created without them (J6), if its lease is still the given one. See apply_run_options.
-- An early run waits for settle_early_runs instead, because earlier events may change what becomes of it.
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
  IF "millrace"."is_early"(v_run.queue_id, p_id) THEN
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
-- From drizzle/functions/jobs/declare_triggers.sql
-- The part of declare_job for the events that start and cancel its runs. A trigger keeps its offset if the job gains or loses
-- its `routing`, so the events that wait go by the new declaration.
CREATE OR REPLACE FUNCTION "millrace"."declare_triggers"(p_deployment_id integer, p_queue_id integer, p_job jsonb, p_since timestamptz)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_on record;
  v_starting integer[] := '{}';
  v_cancelling integer[] := '{}';
BEGIN
  -- in the order of route_chosen
  PERFORM FROM "millrace"."job_triggers" t WHERE t.queue_id = p_queue_id ORDER BY t.stream_id, t.cancels FOR UPDATE;
  DELETE FROM "millrace"."job_triggers" t WHERE t.queue_id = p_queue_id AND t.retired_at <= clock_timestamp() - interval '24 hours';
  FOR v_on IN
    SELECT r.*, k.cancels, "millrace"."ensure_stream"(r.stream) AS id FROM (VALUES ('on', false), ('cancelOn', true)) k (field, cancels)
      CROSS JOIN jsonb_to_recordset(p_job -> k.field) AS r (stream text, exact text[], patterns text[])
  LOOP
    IF v_on.cancels THEN
      v_cancelling := v_cancelling || v_on.id;
    ELSE
      v_starting := v_starting || v_on.id;
    END IF;
    UPDATE "millrace"."job_triggers" t
      SET types = v_on.exact, type_patterns = v_on.patterns, routing = p_job ->> 'routing', retired_at = NULL
      WHERE t.stream_id = v_on.id AND t.queue_id = p_queue_id AND t.cancels = v_on.cancels;
    CONTINUE WHEN FOUND;
    INSERT INTO "millrace"."job_triggers" (stream_id, queue_id, cancels, types, type_patterns, routing, "offset")
      VALUES (v_on.id, p_queue_id, v_on.cancels, v_on.exact, v_on.patterns, p_job ->> 'routing',
        "millrace"."trigger_start"(p_deployment_id, v_on.id, p_since));
  END LOOP;
  UPDATE "millrace"."job_triggers" t SET retired_at = clock_timestamp()
    WHERE t.queue_id = p_queue_id AND t.stream_id <> ALL (CASE WHEN t.cancels THEN v_cancelling ELSE v_starting END)
      AND t.retired_at IS NULL;
  -- route_to_job knows no early runs
  PERFORM "millrace"."release_early_runs"(t, '{}') FROM "millrace"."job_triggers" t
    WHERE t.queue_id = p_queue_id AND t.routing IS NULL AND t.early_runs IS NOT NULL;
  DELETE FROM "millrace"."cancellations" c WHERE c.queue_id = p_queue_id AND v_cancelling = '{}';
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
-- @param p_holders it may leave out those for which retention doesn't wait: see hold_of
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
  v_all CONSTANT boolean := NOT p_holders OR (SELECT s.keep_unread FROM "millrace"."streams" s WHERE s.id = p_stream_id);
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
-- From drizzle/functions/readers/delete_events.sql
-- Deletes events that the caller has locked, and returns how many. Each reader that hasn't read some gets them as `missed` (U3), and
-- the operator gets an alert: once until the reader moves, and at most once an hour. p_offsets is in order, and p_tenants has their
-- tenants.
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
  -- append lets only such roles publish alerts, and a role may have been granted no more than trims
  v_may_alert CONSTANT boolean := has_table_privilege(
    coalesce(nullif(current_setting('role'), 'none'), session_user), '"millrace"."webhooks"', 'UPDATE');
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
      array_agg(cardinality(o.o_offsets)) AS counts, array_agg(o.o_offsets[cardinality(o.o_offsets)]) AS lasts
    INTO v_losses FROM "millrace"."owed_events"(p_stream_id, p_offsets, p_tenants, false) o;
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
-- From drizzle/functions/jobs/deploy_effects.sql
-- Returns what a deploy has done that its author may not expect (J13, J14). src/work/jobs/deploy-warnings.ts describes the result.
--
-- @param p_before the result of before_deploy
CREATE OR REPLACE FUNCTION "millrace"."deploy_effects"(p_declarations jsonb, p_before jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
BEGIN
  RETURN (
    WITH ended AS MATERIALIZED (
      SELECT t AS whole, t.stream_id, t."offset", q.name FROM "millrace"."job_triggers" t JOIN "millrace"."queues" q ON q.id = t.queue_id
        WHERE NOT t.cancels AND t.retired_at IS NOT NULL AND p_before -> 'jobs' -> q.name @> to_jsonb(t.stream_id)
    )
    SELECT jsonb_build_object(
      'left', ARRAY(
        SELECT jsonb_build_object('job', t.name, 'stream', s.name, 'events', count(*))
          FROM ended t JOIN "millrace"."streams" s ON s.id = t.stream_id
          LEFT JOIN "millrace"."renamed_jobs"(p_declarations) r ON r.o_name = t.name
          CROSS JOIN unnest("millrace"."wanted_offsets"(t.whole, t."offset", "millrace"."last_offset"(), 1000)) AS e ("offset")
          WHERE NOT EXISTS (
            SELECT FROM "millrace"."job_triggers" n JOIN "millrace"."queues" o ON o.id = n.queue_id
              WHERE o.name = ANY (r.o_others) AND n.stream_id = t.stream_id AND NOT n.cancels AND n.retired_at IS NULL
                AND "millrace"."wanted_offsets"(n, e."offset" - 1, e."offset", 1) <> '{}')
          GROUP BY t.name, s.name ORDER BY t.name, s.name),
      'unhandled', ARRAY(
        SELECT j.declaration ->> 'name' FROM "millrace"."jobs" j JOIN "millrace"."deployments" d ON d.id = j.deployment_id
          WHERE p_before -> 'jobs' ? (j.declaration ->> 'name') AND j.retired_at IS NOT NULL AND d.state = 'replaced'
            AND (j.queue_id IN (SELECT w.o_queue_id FROM "millrace"."waiting_queues"(1, true) w) OR (
              SELECT m.id FROM "millrace"."messages" m
                WHERE m.queue_id = j.queue_id AND m.state IN ('delayed', 'leased') AND m.due_at IS NULL ORDER BY m.due_at LIMIT 1) IS NOT NULL)
          ORDER BY 1),
      'unknown', ARRAY(
        SELECT jsonb_build_object('job', n -> 'name', 'replaces', n -> 'replaces') FROM jsonb_array_elements(p_declarations -> 'jobs') n
          WHERE n ? 'replaces' AND p_before -> 'jobs' <> 'null' AND NOT p_before -> 'jobs' ? (n ->> 'name')
            AND NOT EXISTS (SELECT FROM "millrace"."jobs" j WHERE j.declaration -> 'name' = n -> 'replaces')),
      'consumers', ARRAY(SELECT r FROM "millrace"."consumer_risks"() r WHERE NOT p_before -> 'consumers' @> jsonb_build_array(r) ORDER BY r),
      'retentions', ARRAY(
        SELECT jsonb_build_object('stream', s.name, 'declared', d -> 'retention', 'was', p_before -> 'retentions' -> s.name,
            'is', "millrace"."retention_of"(s.id), 'hasReset', "millrace"."rebuildable_consumers"(s.id) <> '{}')
          FROM jsonb_array_elements(p_declarations -> 'streams') d JOIN "millrace"."streams" s ON s.name = d ->> 'name'
          WHERE d ? 'retention')));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/end_single_tries.sql
-- The step of flush_outcomes that gives an event up again if its one try in a recovery has failed (W22). Workers don't know of that
-- rule, so this corrects what they report: the log says `dead`, and the failure neither disables the webhook nor makes it count as
-- failing. o_counted is the log without those tries. p_held_ids are locked, and the other arguments are those of flush_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."end_single_tries"(
  p_held_ids text[], p_rows json, INOUT p_flags jsonb, INOUT p_disable json, INOUT p_log json, OUT o_counted json)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET lock_timeout = 100 AS $$
DECLARE
  -- harmlessStep of src/webhooks/engine/claim/versions.ts
  v_harmless_step CONSTANT integer := 65536;
  v_row record;
  v_ended text[];
BEGIN
  o_counted := p_log;
  FOR v_row IN
    SELECT r.* FROM json_to_recordset(p_rows) AS r (id text, "offset" bigint, state text, attempts integer, status integer, error text, answer text)
      WHERE r.error IS NOT NULL AND r.id = ANY (p_held_ids)
        AND (SELECT d.has_one_try FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset")
  LOOP
    UPDATE "millrace"."deliveries" d
      SET attempts = v_row.attempts, last_status = v_row.status, last_error = v_row.error, last_answer = v_row.answer, answer_attempt_id = NULL
      WHERE d.webhook_id = v_row.id AND d."offset" = v_row."offset";
    -- A worker that expects a retry holds the unit's later events back, until the version tells it of a change.
    PERFORM "millrace"."give_up_delivery"(v_row.id, v_row."offset", false, CASE v_row.state WHEN 'dead' THEN 0 ELSE v_harmless_step END);
    v_ended := v_ended || format('%s %s', v_row.id, v_row."offset");
  END LOOP;
  IF v_ended IS NULL THEN
    RETURN;
  END IF;
  SELECT json_agg(a.entry || CASE WHEN a.has_ended THEN '{"outcome": "dead"}'::jsonb ELSE '{}' END), json_agg(a.entry) FILTER (WHERE NOT a.has_ended)
    INTO p_log, o_counted FROM (
      SELECT e.entry, format('%s %s', e.entry ->> 'id', e.entry ->> 'offset') IN (SELECT unnest(v_ended)) AS has_ended
        FROM jsonb_array_elements(p_log::jsonb) AS e (entry)) a;
  SELECT json_object_agg(d.key, d.value) INTO p_disable FROM json_each(p_disable) d
    WHERE d.key IN (SELECT a.id FROM json_to_recordset(o_counted) AS a (id text, outcome text) WHERE a.outcome = 'disabled');
  SELECT jsonb_object_agg(f.key, CASE WHEN f.key IN (
      SELECT a.id FROM json_to_recordset(o_counted) AS a (id text, outcome text, early boolean) WHERE a.outcome <> 'delivered' AND a.early IS NOT TRUE
    ) THEN f.value ELSE f.value - 'failed' END) INTO p_flags FROM jsonb_each(p_flags) f;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/keep_closed.sql
-- For runs that are about to be removed: stores what closed_by can only see while they exist. So the runs that they have
-- called, and their tenants' earlier runs with their dedupe keys, stay closed (R25).
CREATE OR REPLACE FUNCTION "millrace"."keep_closed"(p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  IF (SELECT o.run_id FROM "millrace"."resumptions" o ORDER BY o.run_id DESC LIMIT 1) IS NULL THEN
    RETURN;
  END IF;
  PERFORM "millrace"."close_runs"(ARRAY(SELECT "millrace"."called_runs"(ARRAY(
    SELECT r.id FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND r.state || '' <> 'succeeded'), true)), 'caller');
  PERFORM "millrace"."close_runs"(ARRAY(
    SELECT o.run_id FROM (SELECT r.id, r.queue_id, r.tenant, r.dedupe_key FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) OFFSET 0) r
      CROSS JOIN LATERAL (
        SELECT o.run_id FROM "millrace"."resumptions" o
          WHERE o.dedupe_key BETWEEN r.dedupe_key AND r.dedupe_key AND o.queue_id = r.queue_id AND o.closed_by IS NULL
            AND coalesce(o.tenant, '') = coalesce(r.tenant, '')
          ORDER BY o.dedupe_key OFFSET 0) o
      WHERE o.run_id < r.id), 'dedupeKey');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/remove_runs.sql
-- Deletes runs that have ended, with their steps, entries and dead letters. Returns how many. It skips those that are
-- just being retried, or get a copy of their event's data.
CREATE OR REPLACE FUNCTION "millrace"."remove_runs"(p_ids bigint[]) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_dead bigint[] := ARRAY(SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (p_ids) ORDER BY d.id FOR UPDATE SKIP LOCKED);
  v_busy bigint[] := ARRAY(SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (p_ids) AND d.id <> ALL (v_dead) ORDER BY d.id);
  v_ids bigint[];
  v_have_ended boolean;
  v_sharing bigint[] := ARRAY(SELECT e.run_id FROM "millrace"."run_events" e WHERE e.run_id = ANY (p_ids) FOR UPDATE SKIP LOCKED);
BEGIN
  v_busy := v_busy || ARRAY(
    SELECT e.run_id FROM "millrace"."run_events" e WHERE e.run_id = ANY (p_ids) EXCEPT SELECT unnest(v_sharing));
  SELECT coalesce(array_agg(r.id), '{}'), bool_or(r.state IS NOT NULL) INTO v_ids, v_have_ended FROM (
    SELECT r.id, r.state FROM "millrace"."runs" r
      WHERE r.id = ANY (p_ids) AND r.id <> ALL (v_busy) AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = r.id) IS NULL
      FOR UPDATE SKIP LOCKED) r;
  PERFORM "millrace"."pass_on_events"(v_ids) WHERE v_have_ended;
  v_ids := "millrace"."remove_fan_outs"(v_ids);
  IF v_have_ended THEN
    PERFORM "millrace"."keep_closed"(v_ids);
  END IF;
  PERFORM "millrace"."free_dedupe_keys"(ARRAY(SELECT r.id FROM "millrace"."runs" r WHERE r.id = ANY (v_ids) AND r.state <> 'succeeded'), false);
  -- an erasure finds dedupe keys by their runs
  WITH gone AS (DELETE FROM "millrace"."runs" r WHERE r.id = ANY (v_ids) RETURNING r.id, r.queue_id, r.tenant, r.dedupe_key)
  INSERT INTO "millrace"."dedupe_tenants" (tenant, message_id, queue_id, key, expires_at)
    SELECT g.tenant, g.id, g.queue_id, g.dedupe_key, k.expires_at FROM gone g CROSS JOIN LATERAL (
      -- both forms: see assign_shared_keys
      SELECT k.message_id, k.expires_at FROM "millrace"."dedupe_keys" k
        WHERE k.queue_id = g.queue_id AND k.key IN (g.dedupe_key, "millrace"."stored_dedupe_key"(g.dedupe_key, g.tenant)) OFFSET 0) k
      WHERE g.tenant IS NOT NULL AND g.dedupe_key IS NOT NULL AND k.message_id = g.id AND v_have_ended
    ON CONFLICT DO NOTHING;
  DELETE FROM "millrace"."steps" s WHERE s.run_id = ANY (v_ids);
  DELETE FROM "millrace"."run_entries" e WHERE e.run_id = ANY (v_ids);
  IF v_have_ended THEN
    DELETE FROM "millrace"."resumptions" o WHERE o.run_id = ANY (v_ids);
  END IF;
  IF v_sharing <> '{}' THEN
    DELETE FROM "millrace"."run_events" e WHERE e.run_id = ANY (v_ids);
  END IF;
  IF v_dead <> '{}' THEN
    DELETE FROM "millrace"."dead_letters" d WHERE d.id = ANY (v_ids);
  END IF;
  RETURN cardinality(v_ids);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/forget_runs.sql
-- For an erasure: cancels runs, and deletes them with their dedupe keys. Returns how many. It skips those that remove_runs does.
CREATE OR REPLACE FUNCTION "millrace"."forget_runs"(p_ids bigint[]) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_run record;
BEGIN
  FOR v_run IN SELECT r.id, r.queue_id, r.tenant, r.dedupe_key FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) LOOP
    -- both forms: see assign_shared_keys
    DELETE FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_run.queue_id
      AND k.key IN (v_run.dedupe_key, "millrace"."stored_dedupe_key"(v_run.dedupe_key, v_run.tenant)) AND k.message_id = v_run.id;
  END LOOP;
  PERFORM "millrace"."cancel_runs"(p_ids, NULL, false) WHERE p_ids <> '{}';
  -- a queue that is no job may have kept them
  DELETE FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.state || '' = 'done';
  RETURN "millrace"."remove_runs"(p_ids);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/erase_runs.sql
-- Cancels and deletes up to p_limit runs of a tenant (R9), its schedules, and the dedupe keys of its earlier runs. Returns whether
-- any are left, including runs that the others have started meanwhile.
CREATE OR REPLACE FUNCTION "millrace"."erase_runs"(p_tenant text, p_limit integer) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_run record;
BEGIN
  -- first, to wait for one that is firing
  DELETE FROM "millrace"."schedules" s WHERE s.tenant = p_tenant;
  PERFORM "millrace"."forget_runs"(ARRAY(
    SELECT r.id FROM "millrace"."runs" r WHERE r.tenant BETWEEN p_tenant AND p_tenant ORDER BY r.tenant DESC, r.id DESC LIMIT p_limit));
  FOR v_run IN
    DELETE FROM "millrace"."dedupe_tenants" t WHERE t.ctid = ANY (ARRAY(
      SELECT o.ctid FROM "millrace"."dedupe_tenants" o WHERE o.tenant = p_tenant LIMIT p_limit)) RETURNING t.*
  LOOP
    -- both forms: see assign_shared_keys
    DELETE FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_run.queue_id
      AND k.key IN (v_run.key, "millrace"."stored_dedupe_key"(v_run.key, p_tenant)) AND k.message_id = v_run.message_id;
  END LOOP;
  DELETE FROM "millrace"."cancellations" c WHERE c.tenant = p_tenant;
  -- with the lock of pass_turn, so that no claim waits for these rows
  PERFORM pg_advisory_xact_lock("millrace"."key_lock"(t.queue_id, E'\nturns')) FROM "millrace"."queue_turns" t WHERE t.tenant = p_tenant;
  DELETE FROM "millrace"."queue_turns" t WHERE t.tenant = p_tenant;
  RETURN EXISTS (SELECT FROM "millrace"."runs" r WHERE r.tenant = p_tenant)
    OR EXISTS (SELECT FROM "millrace"."dedupe_tenants" t WHERE t.tenant = p_tenant);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/first_pages.sql
-- Reads the next events of some webhooks, about p_max_bytes in all, so that a drain can send right after its claim.
-- Returns a JSON list of pages: `stream`, `streamId`, `tenant`, `after`, and `rows` like those of read_events. For p_horizons, see refresh_backlog.
CREATE OR REPLACE FUNCTION "millrace"."first_pages"(p_ids text[], p_max_events integer, p_max_bytes integer, p_horizons jsonb) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_start record;
  v_event record;
  v_horizon bigint;
  v_rows json[];
  v_data text;
  v_more boolean;
  v_pages text[] := '{}';
  v_bytes bigint := 0;
BEGIN
  FOR v_start IN
    SELECT (SELECT s.name FROM "millrace"."streams" s WHERE s.id = w.stream_id) AS stream, w.stream_id, w.tenant,
        w."offset", p_max_bytes / count(*) OVER () AS bytes,
        coalesce((SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = w.stream_id ORDER BY e."offset" DESC LIMIT 1), 0) AS head
      FROM (SELECT w.stream_id, w.tenant, w."offset", w.saturated FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids) OFFSET 0) w
      WHERE NOT w.saturated GROUP BY w.stream_id, w.tenant, w."offset"
  LOOP
    v_horizon := p_horizons ->> v_start.stream_id::text;
    IF (v_horizon >= v_start.head) IS NOT TRUE THEN
      v_horizon := ("millrace"."horizon"(v_start.stream_id)).o_horizon;
      p_horizons := p_horizons || jsonb_build_object(v_start.stream_id, v_horizon);
    END IF;
    v_rows := '{}';
    v_more := p_max_events < 1;
    -- As in read_events, this snapshot is newer than the horizon. `= ANY` and the order by tenant select the index of tenants.
    FOR v_event IN
      (SELECT e."offset", e.type, e.key, e.data, e.headers, e.published_at, e.tenant FROM "millrace"."events" e
        WHERE v_start.tenant IS NULL AND e.stream_id = v_start.stream_id AND e."offset" > v_start."offset" AND e."offset" <= v_horizon
        ORDER BY e."offset" LIMIT p_max_events)
      UNION ALL
      (SELECT e."offset", e.type, e.key, e.data, e.headers, e.published_at, e.tenant FROM "millrace"."events" e
        WHERE v_start.tenant IS NOT NULL AND e.stream_id = v_start.stream_id AND e.tenant = ANY (ARRAY[v_start.tenant])
          AND e."offset" > v_start."offset" AND e."offset" <= v_horizon ORDER BY e.tenant, e."offset" LIMIT p_max_events)
    LOOP
      v_data := v_event.data;
      v_rows := array_append(v_rows, json_build_object('o_offset', v_event."offset", 'o_type', v_event.type, 'o_key', v_event.key, 'o_data', v_data,
        'o_headers', v_event.headers::text, 'o_published', encode(timestamptz_send(v_event.published_at), 'hex'), 'o_tenant', v_event.tenant));
      v_start.bytes := v_start.bytes - octet_length(v_data) - coalesce(octet_length(v_event.headers::text), 0);
      v_more := cardinality(v_rows) >= p_max_events OR v_start.bytes <= 0;
      EXIT WHEN v_more;
    END LOOP;
    -- checked after reading, because if the events are missing since the tenant has moved, that is visible by now
    CONTINUE WHEN (SELECT p.away FROM "millrace"."placements" p WHERE p.tenant = v_start.tenant);
    v_pages := v_pages || json_build_object('stream', v_start.stream, 'streamId', v_start.stream_id, 'tenant', v_start.tenant,
      'after', v_start."offset", 'rows', v_rows || json_build_object('o_data', json_build_object(
        'horizon', v_horizon, 'more', v_more, 'held', v_start.head > greatest(v_horizon, v_start."offset"),
        'through', CASE WHEN v_more OR v_start.head > v_horizon THEN 0 ELSE v_start.head END)::text))::text;
    v_bytes := v_bytes + octet_length(v_pages[cardinality(v_pages)]);
    -- each page has at least one event, however large
    EXIT WHEN v_bytes >= 2 * p_max_bytes;
  END LOOP;
  RETURN '[' || array_to_string(v_pages, ',') || ']';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/who_sends.sql
-- Says who has to send what a drain leaves (W6): see LeftTo in src/runtime/drains/find-work.ts. Call fill_backlog first.
--
-- @param p_formats what known_formats returns for the drain
CREATE OR REPLACE FUNCTION "millrace"."who_sends"(p_formats text[]) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
DECLARE
  v_has_app boolean;
  v_is_awake boolean;
BEGIN
  SELECT bool_or(starts_with(p.o_name, 'app:')), bool_or(p.o_state <> 'sleeping') INTO v_has_app, v_is_awake
    FROM "millrace"."present_workers"() p WHERE p.o_state IS NOT NULL;
  IF v_has_app IS NOT TRUE AND EXISTS (
    SELECT FROM unnest(array_remove(p_formats, '')) AS f (key) WHERE ("millrace"."format_work"(f.key)).o_since IS NOT NULL
  ) THEN
    RETURN 'started app';
  END IF;
  RETURN CASE WHEN v_is_awake THEN 'forwarder' ELSE 'sleeper' END;
END
$$;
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
    name text, host text, version text, app text, deployment text, jobs text[], refusal text,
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
  -- for a listener of 0.6.0, which may connect just after a relay was lost
  ELSIF v_own."pollsForMs" IS NULL AND has_function_privilege('"millrace"."check_relay"'::regproc::oid, 'EXECUTE') THEN
    PERFORM "millrace"."check_relay"();
  END IF;
  INSERT INTO "millrace"."workers" (
      name, kind, host, version, app, deployment, jobs, refusal, database_identity, started_at, seen_at, polls_until, sleeps_until)
    VALUES (v_own.name, v_own.kind, v_own.host, v_own.version, v_own.app, v_own.deployment, v_own.jobs, v_own.refusal,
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
  IF v_own.jobs <> '{}' THEN
    PERFORM "millrace"."expect_workers"(v_own.jobs, true);
  END IF;
  RETURN true;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/find_work.sql
-- Everything that a drain needs to go on, in one statement: it claims webhooks with their first events, lists the queues
-- that have something for their targets or its jobs, and says what is left and when more is due.
-- src/runtime/drains/find-work.ts describes the request and the results. They are JSON, so that deployments of different versions
-- can call the same function.
--
-- A drain only gets work while it holds one of `maxDrains` slots. It gives its slot back with the call that finds nothing
-- more to do. With `countsConnections`, it only gets a slot if Postgres has four free connections for each drain, which is
-- the most that one opens. So the app keeps some even if all drains open theirs at once. One drain may always work, and
-- a cron run beside it, which has more time than some.
--
-- A drain with `leavesRequests` may not send (W6), and asks with a limit of 0. It only learns who has to take the webhooks and
-- targets. If they counted as its work, it would come back for them again and again.
CREATE OR REPLACE FUNCTION "millrace"."find_work"(p_request json, OUT o_facts text, OUT o_webhooks text, OUT o_pages text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_ask record;
  v_owner record;
  v_filled record;
  v_claim record;
  v_slot integer;
  v_most integer;
  v_highest integer;
  v_keeps boolean;
  v_targets json := '[]';
  v_targets_due boolean := false;
  v_erasure_at timestamptz;
  v_now timestamptz;
  v_commit text := current_setting('synchronous_commit');
  v_lock_timeout text := current_setting('lock_timeout');
  v_state text;
  v_alerts integer := 0;
  v_routed record;
  v_job_queues jsonb := '[]';
  v_job_facts jsonb;
  v_deadline timestamptz;
  v_formats text[];
  v_app_urls text[];
  v_apps_at timestamptz;
  v_relay text;
  v_left_to text;
BEGIN
  SELECT * INTO v_ask FROM json_to_record(p_request) AS r (
    environment text, "keyIds" text[], "formatKeys" text[], "streamIds" integer[], drain uuid, "maxDrains" integer, busy boolean,
    "cronTimeoutMs" integer, token uuid, "leaseMs" integer, "limit" integer, "timeoutMs" integer, "pageEvents" integer,
    "tenantEvents" integer, "pageBytes" integer, "webhookIds" text[], "readyCount" integer, deployment jsonb,
    "countsConnections" boolean, "wakesApps" boolean, worker json, "lockTimeoutMs" text, "leavesRequests" boolean);
  SELECT i.id AS "installationId", i.environment,
      "millrace"."belongs_to_environment"(i.environment, i.database_identity, v_ask.environment) AS ours
    INTO v_owner FROM "millrace"."installation" i;
  IF v_owner.ours IS NOT TRUE THEN
    o_facts := CASE WHEN FOUND THEN to_json(v_owner) END;
    RETURN;
  END IF;
  -- before this transaction wakes anybody itself
  IF has_function_privilege('"millrace"."relay_state"'::regproc::oid, 'EXECUTE') THEN
    v_relay := "millrace"."relay_state"();
  END IF;
  IF v_ask.deployment IS NOT NULL THEN
    v_state := "millrace"."note_deployment"(v_ask.deployment ->> 'hash');
  END IF;
  PERFORM set_config('lock_timeout', v_ask."lockTimeoutMs", true) WHERE v_ask."lockTimeoutMs" IS NOT NULL;
  IF (SELECT f.at FROM "millrace"."unreported_failures" f ORDER BY f.queue_id, f.at LIMIT 1) IS NOT NULL THEN
    v_alerts := "millrace"."publish_alerts"(false);
  END IF;
  v_routed := "millrace"."route_to_triggers"();
  v_deadline := ("millrace"."cancel_overdue"()).o_next_at;
  -- if Postgres crashes and forgets this call, the next one finds the same work
  PERFORM set_config('synchronous_commit', 'off', true), set_config('lock_timeout', v_lock_timeout, true);

  IF NOT EXISTS (SELECT FROM "millrace"."drain_slots" d WHERE d.slot = v_ask."maxDrains") THEN
    INSERT INTO "millrace"."drain_slots" (slot) SELECT generate_series(0, v_ask."maxDrains") ON CONFLICT DO NOTHING;
  END IF;
  IF v_ask."cronTimeoutMs" IS NOT NULL THEN
    UPDATE "millrace"."drain_slots" d SET until = now() + interval '150 seconds', timeout_ms = v_ask."cronTimeoutMs"
      WHERE d.slot = (SELECT c.slot FROM "millrace"."drain_slots" c WHERE c.slot = 0 FOR UPDATE SKIP LOCKED);
  END IF;
  v_most := v_ask."maxDrains";
  IF v_ask."countsConnections" THEN
    v_most := greatest(1, least(v_most, "millrace"."free_connections"() / 4));
  END IF;
  IF v_most < v_ask."maxDrains" THEN
    -- The count lacks the drains that take a slot right now, so the slot's number is limited too. The spare number is for
    -- a cron run, or in case a drain that is about to leave has locked the only other one.
    SELECT CASE WHEN count(*) < v_most + (v_ask."cronTimeoutMs" IS NOT NULL)::integer THEN v_most + 1 ELSE 0 END INTO v_highest
      FROM "millrace"."drain_slots" d WHERE d.slot > 0 AND d.until > now() AND d.drain <> v_ask.drain;
  END IF;
  SELECT d.slot INTO v_slot FROM "millrace"."drain_slots" d
    WHERE d.slot BETWEEN 1 AND v_ask."maxDrains" AND (d.drain = v_ask.drain OR d.until IS NULL OR d.until <= now())
      AND (d.drain = v_ask.drain OR v_highest IS NULL OR d.slot <= v_highest)
    ORDER BY d.drain IS DISTINCT FROM v_ask.drain, d.slot LIMIT 1 FOR UPDATE SKIP LOCKED;

  v_filled := "millrace"."refresh_backlog"(v_ask."streamIds",
    CASE WHEN v_ask."cronTimeoutMs" IS NULL THEN interval '36 hours' ELSE interval '1 hour' END, v_routed.o_horizons);
  v_now := clock_timestamp();
  v_formats := "millrace"."known_formats"(v_ask."formatKeys");
  v_claim := "millrace"."claim_backlog"(v_ask.token, v_ask."leaseMs",
    CASE WHEN v_slot IS NULL THEN 0 ELSE v_ask."limit" END, v_ask."timeoutMs", v_ask."keyIds", v_formats, v_filled.p_horizons);
  IF v_claim.o_ids <> '{}' THEN
    o_webhooks := "millrace"."describe_webhooks"(v_claim.o_ids, '{}', v_claim.o_heads);
    o_pages := "millrace"."first_pages"(v_claim.o_ids, least(v_ask."pageEvents", (
        SELECT v_ask."tenantEvents" / nullif(count(w.tenant), 0) FROM "millrace"."webhooks" w WHERE w.id = ANY (v_claim.o_ids)
      ))::integer, v_ask."pageBytes", v_claim.p_horizons);
  END IF;
  IF v_ask."wakesApps" THEN
    SELECT * INTO v_app_urls, v_apps_at FROM "millrace"."apps_to_wake"(v_formats, v_ask.deployment ->> 'app', '0')
      WHERE (SELECT f.name FROM "millrace"."webhook_formats" f ORDER BY f.stream_id, f.name LIMIT 1) IS NOT NULL;
  END IF;

  IF (SELECT q.id FROM "millrace"."queues" q WHERE q.target_url IS NOT NULL ORDER BY q.id LIMIT 1) IS NOT NULL THEN
    SELECT coalesce(json_agg(json_build_object('id', q.id, 'name', q.name, 'url', q.target_url,
          'timeoutMs', q.target_timeout_ms, 'secret', q.target_secret, 'auth', q.target_auth, 'version', q.target_version,
          'concurrency', q.concurrency, 'ready', t.o_ready,
          'dueInMs', ceil(extract(epoch FROM t.o_due_at - clock_timestamp()) * 1000)) ORDER BY t.turn), '[]'),
        coalesce(bool_or(t.o_due_at <= clock_timestamp() AND q.target_timeout_ms <= v_ask."timeoutMs"), false)
      INTO v_targets, v_targets_due
      FROM (
        -- queues take turns, however old their backlogs are
        SELECT t.*, greatest(t.o_due_at, (SELECT q.claimed_at FROM "millrace"."queues" q WHERE q.id = t.o_queue_id)) AS turn
          FROM "millrace"."waiting_queues"(v_ask."readyCount", false) t ORDER BY turn LIMIT 256
      ) t
      CROSS JOIN LATERAL (SELECT * FROM "millrace"."queues" q WHERE q.id = t.o_queue_id OFFSET 0) q;
  END IF;

  IF v_ask."leavesRequests" THEN
    IF v_claim.o_waiting > 0 OR v_claim.o_unreadable <> '{}' OR json_array_length(v_targets) > 0 THEN
      v_left_to := "millrace"."who_sends"(v_formats);
    END IF;
    v_claim.o_waiting := 0;
    v_claim.o_unreadable := '{}';
    v_targets := '[]';
    v_targets_due := false;
  END IF;

  IF v_ask.deployment IS NOT NULL THEN
    SELECT j.o_queues, j.o_facts || jsonb_build_object('state', v_state) INTO v_job_queues, v_job_facts
      FROM "millrace"."find_jobs"(v_ask.deployment, v_ask."readyCount") j;
    v_targets_due := v_targets_due OR (v_ask."timeoutMs" > 0 AND v_job_queues @? '$[*] ? (@.dueInMs <= 0)');
  END IF;
  -- if this call were forgotten, an event would get a second run, with another id (J3)
  IF v_routed.o_routed + v_alerts > 0 THEN
    PERFORM set_config('synchronous_commit', v_commit, true);
  END IF;

  v_keeps := v_slot IS NOT NULL AND (v_ask.busy OR v_claim.o_ids <> '{}' OR v_targets_due);
  UPDATE "millrace"."drain_slots" d
    SET drain = CASE WHEN v_keeps THEN v_ask.drain END,
        until = CASE WHEN v_keeps THEN now() + v_ask."leaseMs" * interval '1 millisecond' END
    WHERE d.slot = v_slot AND (v_keeps OR d.drain IS NOT NULL);
  -- last, so that it waits for nothing while it has those locks
  IF v_ask.worker IS NOT NULL THEN
    PERFORM "millrace"."note_worker"(v_ask.worker, v_ask.environment);
  END IF;

  v_erasure_at := least((SELECT e.due_at FROM "millrace"."erased_events" e ORDER BY e.due_at LIMIT 1),
    (SELECT v_now FROM "millrace"."tenants" t WHERE t.erasing_since IS NOT NULL ORDER BY t.erasing_since LIMIT 1));
  o_facts := to_jsonb(v_owner) || jsonb_build_object(
    'admitted', v_slot IS NOT NULL, 'holdsSlot', v_keeps, 'targets', v_targets::jsonb || v_job_queues, 'jobs', v_job_facts,
    'waiting', v_claim.o_waiting, 'unreadable', v_claim.o_unreadable, 'appUrls', v_app_urls, 'leftTo', v_left_to,
    'more', v_filled.o_more OR v_claim.o_more OR v_routed.o_more OR v_state IS NOT DISTINCT FROM 'displaced',
    'held', v_filled.o_held OR v_claim.o_held OR v_routed.o_held,
    'maxDrains', v_most, 'backendId', pg_backend_pid(), 'relay', v_relay,
    'drains', (SELECT count(*) FROM "millrace"."drain_slots" d WHERE d.slot > 0 AND d.until > now()),
    'cronTimeoutMs', (SELECT d.timeout_ms FROM "millrace"."drain_slots" d WHERE d.slot = 0 AND d.until > now()),
    'heads', (
      SELECT coalesce(json_agg(json_build_array(w.id, a.o_last)), '[]') FROM "millrace"."webhooks" w
        CROSS JOIN LATERAL "millrace"."events_after"(w.stream_id, w.tenant, w."offset") a
        WHERE w.id = ANY (v_ask."webhookIds") AND a.o_last IS NOT NULL),
    'erases', (v_erasure_at <= v_now) IS TRUE,
    'scheduleInMs', (SELECT ceil(1000 * extract(epoch FROM greatest(s.next_at, s.retry_at) - clock_timestamp())) FROM "millrace"."schedules" s
      WHERE NOT s.paused AND s.next_at IS NOT NULL ORDER BY greatest(s.next_at, s.retry_at) LIMIT 1),
    'nextDueInMs', ceil(1000 * extract(epoch FROM least(
      CASE WHEN v_ask."leavesRequests" IS NOT TRUE THEN "millrace"."next_retry_at"(v_formats, v_now) END,
      v_apps_at,
      v_deadline,
      "millrace"."set_aside_until"('{webhook,events}'),
      -- A forwarder renews its short leases, so a drain at the end of each would be in vain. A grace period ends within seconds, and a
      -- drain waits for what is due in under one: see grant_grace.
      (SELECT min(CASE WHEN l.graced_ids IS NULL THEN l.ends_at WHEN l.graced_ids = '{}' THEN l.ends_at + interval '25 seconds'
          ELSE least(l.ends_at, v_now + interval '0.9 seconds') END)
        FROM "millrace"."webhook_leases" l WHERE l.held > 0 AND l.ends_at > now() AND v_ask."leavesRequests" IS NOT TRUE),
      -- if it is due, another call has it
      (SELECT greatest(a.at, v_now + interval '1 second') FROM "millrace"."next_alert_at"(false) AS a (at)
        WHERE a.at IS NOT NULL AND (SELECT f.at FROM "millrace"."unreported_failures" f ORDER BY f.queue_id, f.at LIMIT 1) IS NOT NULL),
      -- Erasures only continue when a drain starts, so they are always left to a later one.
      CASE WHEN v_erasure_at IS NOT NULL THEN greatest(v_erasure_at, v_now + interval '1 minute') END
    ) - clock_timestamp())),
    'timers', jsonb_build_object('now', ceil(1000 * extract(epoch FROM clock_timestamp())), 'rows', coalesce(v_job_facts -> 'timers', to_jsonb(ARRAY(
      SELECT round(1000 * extract(epoch FROM t.at)) FROM "millrace"."timers" t WHERE t.at > clock_timestamp() ORDER BY t.at LIMIT 10)))));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/find_work_2.sql
-- Everything that a drain needs to go on, in one statement: it claims webhooks with their first events, lists the queues
-- that have something for their targets or its jobs, and says what is left and when more is due.
-- src/runtime/drains/find-work.ts describes the request and the results. They are JSON, so that deployments of different versions
-- can call the same function.
--
-- A drain only gets work while it holds one of `maxDrains` slots. It gives its slot back with the call that finds nothing
-- more to do. With `countsConnections`, it only gets a slot if Postgres has four free connections for each drain, which is
-- the most that one opens. So the app keeps some even if all drains open theirs at once. One drain may always work, and
-- a cron run beside it, which has more time than some.
--
-- A drain with `leavesRequests` may not send (W6), and asks with a limit of 0. It only learns who has to take the webhooks and
-- targets. If they counted as its work, it would come back for them again and again.
CREATE OR REPLACE FUNCTION "millrace"."find_work_2"(p_request json, OUT o_facts text, OUT o_webhooks text, OUT o_pages text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_ask record;
  v_owner record;
  v_filled record;
  v_claim record;
  v_slot integer;
  v_most integer;
  v_highest integer;
  v_keeps boolean;
  v_targets json := '[]';
  v_targets_due boolean := false;
  v_erasure_at timestamptz;
  v_now timestamptz;
  v_commit text := current_setting('synchronous_commit');
  v_lock_timeout text := current_setting('lock_timeout');
  v_state text;
  v_alerts integer := 0;
  v_routed record;
  v_job_queues jsonb := '[]';
  v_job_facts jsonb;
  v_deadline timestamptz;
  v_formats text[];
  v_app_urls text[];
  v_apps_at timestamptz;
  v_relay text;
  v_left_to text;
BEGIN
  SELECT * INTO v_ask FROM json_to_record(p_request) AS r (
    environment text, "keyIds" text[], "formatKeys" text[], "streamIds" integer[], drain uuid, "maxDrains" integer, busy boolean,
    "cronTimeoutMs" integer, token uuid, "leaseMs" integer, "limit" integer, "timeoutMs" integer, "pageEvents" integer,
    "tenantEvents" integer, "pageBytes" integer, "webhookIds" text[], "readyCount" integer, deployment jsonb,
    "countsConnections" boolean, "wakesApps" boolean, worker json, "lockTimeoutMs" text, "leavesRequests" boolean);
  SELECT i.id AS "installationId", i.environment,
      "millrace"."belongs_to_environment"(i.environment, i.database_identity, v_ask.environment) AS ours
    INTO v_owner FROM "millrace"."installation" i;
  IF v_owner.ours IS NOT TRUE THEN
    o_facts := CASE WHEN FOUND THEN to_json(v_owner) END;
    RETURN;
  END IF;
  -- before this transaction wakes anybody itself
  IF has_function_privilege('"millrace"."relay_state"'::regproc::oid, 'EXECUTE') THEN
    v_relay := "millrace"."relay_state"();
  END IF;
  IF v_ask.deployment IS NOT NULL THEN
    v_state := "millrace"."note_deployment"(v_ask.deployment ->> 'hash');
  END IF;
  PERFORM set_config('lock_timeout', v_ask."lockTimeoutMs", true) WHERE v_ask."lockTimeoutMs" IS NOT NULL;
  IF (SELECT f.at FROM "millrace"."unreported_failures" f ORDER BY f.queue_id, f.at LIMIT 1) IS NOT NULL THEN
    v_alerts := "millrace"."publish_alerts"(false);
  END IF;
  v_routed := "millrace"."route_to_jobs_2"();
  v_deadline := ("millrace"."cancel_overdue"()).o_next_at;
  -- if Postgres crashes and forgets this call, the next one finds the same work
  PERFORM set_config('synchronous_commit', 'off', true), set_config('lock_timeout', v_lock_timeout, true);

  IF NOT EXISTS (SELECT FROM "millrace"."drain_slots" d WHERE d.slot = v_ask."maxDrains") THEN
    INSERT INTO "millrace"."drain_slots" (slot) SELECT generate_series(0, v_ask."maxDrains") ON CONFLICT DO NOTHING;
  END IF;
  IF v_ask."cronTimeoutMs" IS NOT NULL THEN
    UPDATE "millrace"."drain_slots" d SET until = now() + interval '150 seconds', timeout_ms = v_ask."cronTimeoutMs"
      WHERE d.slot = (SELECT c.slot FROM "millrace"."drain_slots" c WHERE c.slot = 0 FOR UPDATE SKIP LOCKED);
  END IF;
  v_most := v_ask."maxDrains";
  IF v_ask."countsConnections" THEN
    v_most := greatest(1, least(v_most, "millrace"."free_connections"() / 4));
  END IF;
  IF v_most < v_ask."maxDrains" THEN
    -- The count lacks the drains that take a slot right now, so the slot's number is limited too. The spare number is for
    -- a cron run, or in case a drain that is about to leave has locked the only other one.
    SELECT CASE WHEN count(*) < v_most + (v_ask."cronTimeoutMs" IS NOT NULL)::integer THEN v_most + 1 ELSE 0 END INTO v_highest
      FROM "millrace"."drain_slots" d WHERE d.slot > 0 AND d.until > now() AND d.drain <> v_ask.drain;
  END IF;
  SELECT d.slot INTO v_slot FROM "millrace"."drain_slots" d
    WHERE d.slot BETWEEN 1 AND v_ask."maxDrains" AND (d.drain = v_ask.drain OR d.until IS NULL OR d.until <= now())
      AND (d.drain = v_ask.drain OR v_highest IS NULL OR d.slot <= v_highest)
    ORDER BY d.drain IS DISTINCT FROM v_ask.drain, d.slot LIMIT 1 FOR UPDATE SKIP LOCKED;

  v_filled := "millrace"."fill_backlog_2"(v_ask."streamIds",
    CASE WHEN v_ask."cronTimeoutMs" IS NULL THEN interval '36 hours' ELSE interval '1 hour' END, v_routed.o_horizons);
  v_now := clock_timestamp();
  v_formats := "millrace"."known_formats_2"(v_ask."formatKeys");
  v_claim := "millrace"."claim_backlog_3"(v_ask.token, v_ask."leaseMs",
    CASE WHEN v_slot IS NULL THEN 0 ELSE v_ask."limit" END, v_ask."timeoutMs", v_ask."keyIds", v_formats, v_filled.p_horizons);
  IF v_claim.o_ids <> '{}' THEN
    o_webhooks := "millrace"."describe_webhooks"(v_claim.o_ids, '{}', v_claim.o_heads);
    o_pages := "millrace"."first_pages_2"(v_claim.o_ids, least(v_ask."pageEvents", (
        SELECT v_ask."tenantEvents" / nullif(count(w.tenant), 0) FROM "millrace"."webhooks" w WHERE w.id = ANY (v_claim.o_ids)
      ))::integer, v_ask."pageBytes", v_claim.p_horizons);
  END IF;
  IF v_ask."wakesApps" THEN
    SELECT * INTO v_app_urls, v_apps_at FROM "millrace"."apps_to_wake"(v_formats, v_ask.deployment ->> 'app', '0')
      WHERE (SELECT f.name FROM "millrace"."webhook_formats" f ORDER BY f.stream_id, f.name LIMIT 1) IS NOT NULL;
  END IF;

  IF (SELECT q.id FROM "millrace"."queues" q WHERE q.target_url IS NOT NULL ORDER BY q.id LIMIT 1) IS NOT NULL THEN
    SELECT coalesce(json_agg(json_build_object('id', q.id, 'name', q.name, 'url', q.target_url,
          'timeoutMs', q.target_timeout_ms, 'secret', q.target_secret, 'auth', q.target_auth, 'version', q.target_version,
          'concurrency', q.concurrency, 'ready', t.o_ready,
          'dueInMs', ceil(extract(epoch FROM t.o_due_at - clock_timestamp()) * 1000)) ORDER BY t.turn), '[]'),
        coalesce(bool_or(t.o_due_at <= clock_timestamp() AND q.target_timeout_ms <= v_ask."timeoutMs"), false)
      INTO v_targets, v_targets_due
      FROM (
        -- queues take turns, however old their backlogs are
        SELECT t.*, greatest(t.o_due_at, (SELECT q.claimed_at FROM "millrace"."queues" q WHERE q.id = t.o_queue_id)) AS turn
          FROM "millrace"."waiting_queues"(v_ask."readyCount", false) t ORDER BY turn LIMIT 256
      ) t
      CROSS JOIN LATERAL (SELECT * FROM "millrace"."queues" q WHERE q.id = t.o_queue_id OFFSET 0) q;
  END IF;

  IF v_ask."leavesRequests" THEN
    IF v_claim.o_waiting > 0 OR v_claim.o_unreadable <> '{}' OR json_array_length(v_targets) > 0 THEN
      v_left_to := "millrace"."who_sends"(v_formats);
    END IF;
    v_claim.o_waiting := 0;
    v_claim.o_unreadable := '{}';
    v_targets := '[]';
    v_targets_due := false;
  END IF;

  IF v_ask.deployment IS NOT NULL THEN
    SELECT j.o_queues, j.o_facts || jsonb_build_object('state', v_state) INTO v_job_queues, v_job_facts
      FROM "millrace"."find_jobs"(v_ask.deployment, v_ask."readyCount") j;
    v_targets_due := v_targets_due OR (v_ask."timeoutMs" > 0 AND v_job_queues @? '$[*] ? (@.dueInMs <= 0)');
  END IF;
  -- if this call were forgotten, an event would get a second run, with another id (J3)
  IF v_routed.o_routed + v_alerts > 0 THEN
    PERFORM set_config('synchronous_commit', v_commit, true);
  END IF;

  v_keeps := v_slot IS NOT NULL AND (v_ask.busy OR v_claim.o_ids <> '{}' OR v_targets_due);
  UPDATE "millrace"."drain_slots" d
    SET drain = CASE WHEN v_keeps THEN v_ask.drain END,
        until = CASE WHEN v_keeps THEN now() + v_ask."leaseMs" * interval '1 millisecond' END
    WHERE d.slot = v_slot AND (v_keeps OR d.drain IS NOT NULL);
  -- last, so that it waits for nothing while it has those locks
  IF v_ask.worker IS NOT NULL THEN
    PERFORM "millrace"."note_worker"(v_ask.worker, v_ask.environment);
  END IF;

  v_erasure_at := least((SELECT e.due_at FROM "millrace"."erased_events" e ORDER BY e.due_at LIMIT 1),
    (SELECT v_now FROM "millrace"."tenants" t WHERE t.erasing_since IS NOT NULL ORDER BY t.erasing_since LIMIT 1));
  o_facts := to_jsonb(v_owner) || jsonb_build_object(
    'admitted', v_slot IS NOT NULL, 'holdsSlot', v_keeps, 'targets', v_targets::jsonb || v_job_queues, 'jobs', v_job_facts,
    'waiting', v_claim.o_waiting, 'unreadable', v_claim.o_unreadable, 'appUrls', v_app_urls, 'leftTo', v_left_to,
    'more', v_filled.o_more OR v_claim.o_more OR v_routed.o_more OR v_state IS NOT DISTINCT FROM 'displaced',
    'held', v_filled.o_held OR v_claim.o_held OR v_routed.o_held,
    'maxDrains', v_most, 'backendId', pg_backend_pid(), 'relay', v_relay,
    'drains', (SELECT count(*) FROM "millrace"."drain_slots" d WHERE d.slot > 0 AND d.until > now()),
    'cronTimeoutMs', (SELECT d.timeout_ms FROM "millrace"."drain_slots" d WHERE d.slot = 0 AND d.until > now()),
    'heads', (
      SELECT coalesce(json_agg(json_build_array(w.id, a.o_last)), '[]') FROM "millrace"."webhooks" w
        CROSS JOIN LATERAL "millrace"."events_after"(w.stream_id, w.tenant, w."offset") a
        WHERE w.id = ANY (v_ask."webhookIds") AND a.o_last IS NOT NULL),
    'erases', (v_erasure_at <= v_now) IS TRUE,
    'scheduleInMs', (SELECT ceil(1000 * extract(epoch FROM greatest(s.next_at, s.retry_at) - clock_timestamp())) FROM "millrace"."schedules" s
      WHERE NOT s.paused AND s.next_at IS NOT NULL ORDER BY greatest(s.next_at, s.retry_at) LIMIT 1),
    'nextDueInMs', ceil(1000 * extract(epoch FROM least(
      CASE WHEN v_ask."leavesRequests" IS NOT TRUE THEN "millrace"."next_retry_at"(v_formats, v_now) END,
      v_apps_at,
      v_deadline,
      "millrace"."set_aside_until"('{webhook,events}'),
      -- A forwarder renews its short leases, so a drain at the end of each would be in vain. A grace period ends within seconds, and a
      -- drain waits for what is due in under one: see grant_grace.
      (SELECT min(CASE WHEN l.graced_ids IS NULL THEN l.ends_at WHEN l.graced_ids = '{}' THEN l.ends_at + interval '25 seconds'
          ELSE least(l.ends_at, v_now + interval '0.9 seconds') END)
        FROM "millrace"."webhook_leases" l WHERE l.held > 0 AND l.ends_at > now() AND v_ask."leavesRequests" IS NOT TRUE),
      -- if it is due, another call has it
      (SELECT greatest(a.at, v_now + interval '1 second') FROM "millrace"."next_alert_at"(false) AS a (at)
        WHERE a.at IS NOT NULL AND (SELECT f.at FROM "millrace"."unreported_failures" f ORDER BY f.queue_id, f.at LIMIT 1) IS NOT NULL),
      -- Erasures only continue when a drain starts, so they are always left to a later one.
      CASE WHEN v_erasure_at IS NOT NULL THEN greatest(v_erasure_at, v_now + interval '1 minute') END
    ) - clock_timestamp())),
    'timers', jsonb_build_object('now', ceil(1000 * extract(epoch FROM clock_timestamp())), 'rows', coalesce(v_job_facts -> 'timers', to_jsonb(ARRAY(
      SELECT round(1000 * extract(epoch FROM t.at)) FROM "millrace"."timers" t WHERE t.at > clock_timestamp() ORDER BY t.at LIMIT 10)))));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/units_to_promote.sql
-- Returns p_promote for write_deliveries, with all units in p_rows whose webhook was changed after the claim: their head may have
-- been given up (W14), and the worker doesn't know that yet. The arguments are those of flush_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."units_to_promote"(p_ids text[], p_flags jsonb, p_versions bigint[], p_rows json, p_promote json)
RETURNS json
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_changed CONSTANT text[] := ARRAY(
    SELECT l.id FROM unnest(p_ids, p_versions) AS l (id, version)
      WHERE p_flags -> l.id ? 'troubled' AND l.version <> (SELECT w.lease_version FROM "millrace"."webhooks" w WHERE w.id = l.id));
BEGIN
  IF v_changed = '{}' THEN
    RETURN p_promote;
  END IF;
  RETURN (
    SELECT json_agg(u) FROM (
      SELECT p.id, p.unit FROM json_to_recordset(p_promote) AS p (id text, unit text)
      UNION
      -- a recovery may have given the delivery a unit since the worker loaded it
      SELECT r.id, coalesce(r.unit, (SELECT d.unit FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset"))
        FROM json_to_recordset(p_rows) AS r (id text, "offset" bigint, unit text) WHERE r.id = ANY (v_changed)) u
      WHERE u.unit IS NOT NULL);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/plan_tries.sql
-- The step of flush_outcomes that moves the next tries of webhooks in trouble: later if the worker has slowed down (W19),
-- and earlier after a recovery or for events that wait (W18). p_held_ids are locked, and their deliveries are written. The other
-- arguments are those of flush_outcomes.
--
-- An early try moves a retry's `due_at`, and keeps its time by the schedule in `planned_at`. write_deliveries moves it back if
-- the try fails. The database does both, so that a worker of an earlier release uses up no attempt either.
CREATE OR REPLACE FUNCTION "millrace"."plan_tries"(p_held_ids text[], p_ids text[], p_succeeded boolean[], p_flags jsonb, p_rows json, p_log json)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET lock_timeout = 100 AS $$
DECLARE
  -- so that a recovery doesn't use up the early tries of an event that always fails
  v_most_in_crowds CONSTANT integer := 6;
  v_now CONSTANT timestamptz := clock_timestamp();
  -- import_tenant postpones deliveries beyond this, while another database may still send them
  v_postponed CONSTANT timestamptz := v_now + interval '1200 hours';
  v_lately CONSTANT timestamptz := v_now - interval '5 seconds';
  -- the webhooks of which a request has failed in this flush, and those that had several retries, of which one has succeeded
  v_with_failures text[];
  v_crowded text[];
  v_step record;
  v_unit text;
  v_head record;
BEGIN
  FOR v_step IN
    SELECT DISTINCT ON (a.id) a.*, max(a."pauseMs") OVER (PARTITION BY a.id) AS pause_ms
      FROM ROWS FROM (json_to_recordset(p_log) AS (id text, "pauseMs" integer, rate real, "endsInMs" integer, "isForBacklog" boolean))
        WITH ORDINALITY AS a (id, "pauseMs", rate, ends_in_ms, is_for_backlog, place)
      -- 0.8.0 has a rate that only holds retries, and gives its rates no end
      WHERE a."pauseMs" IS NOT NULL AND a.is_for_backlog IS NOT TRUE AND a.id = ANY (p_held_ids) ORDER BY a.id, a.place DESC
  LOOP
    UPDATE "millrace"."webhooks" w
      SET slowed_until = greatest(w.slowed_until, v_now + v_step.pause_ms * interval '1 millisecond'), slowed_rate = v_step.rate,
        -- a flush is late, which must not prolong the slowdown each time
        slowdown_ends_at = CASE WHEN v_step.rate IS NULL OR w.slowdown_ends_at > v_now + interval '2 seconds' THEN w.slowdown_ends_at
          ELSE v_now + coalesce(v_step.ends_in_ms * interval '1 millisecond', interval '1 minute') END,
        slowed_since = coalesce(CASE WHEN greatest(w.slowdown_ends_at, w.slowed_until) > v_now - interval '1 minute' THEN w.slowed_since END, v_now)
      WHERE w.id = v_step.id;
  END LOOP;

  SELECT array_agg(a.id) FILTER (WHERE a.has_failed), array_agg(a.id) FILTER (WHERE a.is_crowded) INTO v_with_failures, v_crowded FROM (
    SELECT a.id, bool_or(a.outcome = 'retry') AS has_failed, bool_or(a.outcome = 'delivered') AND count(*) FILTER (WHERE a.attempt > 1) > 3 AS is_crowded
      FROM json_to_recordset(p_log) AS a (id text, attempt integer, outcome text) GROUP BY a.id) a;
  FOR v_step IN
    SELECT l.*, coalesce(p_flags -> l.id, '[]') AS flags, w.* FROM unnest(p_ids, p_succeeded) AS l (id, succeeded)
      CROSS JOIN LATERAL (
        SELECT w.failing_since, w.took_refused_at, CASE WHEN w.schedule_ms IS NULL THEN w.max_attempts END AS default_attempts
          FROM "millrace"."webhooks" w WHERE w.id = l.id OFFSET 0) w
      WHERE (l.succeeded OR p_flags -> l.id ?| '{saturated,recovered}') AND l.id = ANY (p_held_ids)
  LOOP
    -- The endpoint works, and takes no event that it has refused, so a 502 or 503 may be the event's own fault: its ladder ends.
    -- A try before `lent_from` is no step of the ladder.
    IF v_step.succeeded AND NOT v_step.flags ? 'failed' AND (v_step.id = ANY (v_with_failures) OR v_step.failing_since IS NOT NULL)
        AND (v_step.took_refused_at > v_now - interval '2 minutes') IS NOT TRUE THEN
      UPDATE "millrace"."deliveries" d
        SET lent_through = NULL, lent_from = NULL,
          due_at = CASE WHEN d.is_brought_forward OR d.due_at < d.lent_from THEN d.due_at ELSE coalesce(d.planned_at, d.due_at) END,
          planned_at = CASE WHEN d.is_brought_forward OR d.due_at < d.lent_from THEN d.planned_at END
        WHERE d.ctid = ANY (ARRAY(
          SELECT r.row FROM (
            SELECT r.ctid AS row, r.lent_from FROM "millrace"."deliveries" r
              WHERE r.webhook_id = v_step.id AND r.state = 'retrying' AND r.due_at > v_now AND r.due_at < v_postponed
              ORDER BY r.due_at LIMIT 5000) r
            WHERE r.lent_from IS NOT NULL));
    END IF;
    -- An outage is over, or the retries that have just failed may only have been too many at once.
    IF v_step.flags ? 'recovered' OR v_step.id = ANY (v_crowded) THEN
      -- the limit keeps a flush short during a redrive
      UPDATE "millrace"."deliveries" d
        SET planned_at = coalesce(d.planned_at, d.due_at), due_at = greatest(d.early_from, v_now), is_brought_forward = true
        WHERE d.ctid = ANY (ARRAY(
          SELECT r.row FROM (
            SELECT r.ctid AS row, r.due_at, r.planned_at, r.early_from, r.is_brought_forward, r.early_tries, r.attempts FROM "millrace"."deliveries" r
              WHERE r.webhook_id = v_step.id AND r.state = 'retrying' AND r.due_at > v_now AND r.due_at < v_postponed
              ORDER BY r.due_at LIMIT 5000) r
            WHERE r.early_from < r.due_at AND r.attempts + 1 < v_step.default_attempts
              AND (r.is_brought_forward IS NULL AND v_step.flags ? 'recovered'
                OR v_step.id = ANY (v_crowded) AND r.planned_at IS NULL AND r.early_from > v_lately AND r.early_tries < v_most_in_crowds)));
    END IF;
    IF v_step.flags ? 'saturated' THEN
      PERFORM "millrace"."lend_from_stream"(v_step.id, v_postponed);
    END IF;
  END LOOP;

  FOR v_step IN
    SELECT r.id, array_agg(DISTINCT r.unit) AS units FROM json_to_recordset(p_rows) AS r (id text, unit text, state text)
      WHERE r.state IN ('retrying', 'blocked') AND r.unit IS NOT NULL AND r.id = ANY (p_held_ids) GROUP BY r.id
  LOOP
    -- without order, so many failures would saturate the webhook, and all its keys would share their early tries
    PERFORM FROM "millrace"."deliveries" d WHERE d.webhook_id = v_step.id AND d.state <> 'dead' ORDER BY d.unit OFFSET 999 LIMIT 1;
    IF FOUND THEN
      PERFORM "millrace"."lend_to_next"(v_step.id, d.created_at, v_postponed)
        FROM (SELECT d.state, d.created_at FROM "millrace"."deliveries" d WHERE d.webhook_id = v_step.id ORDER BY d."offset" DESC LIMIT 1) d
        WHERE d.state = 'blocked';
      CONTINUE;
    END IF;
    FOREACH v_unit IN ARRAY v_step.units LOOP
      SELECT d."offset", d.state, d.due_at, d.lent_through INTO v_head FROM "millrace"."deliveries" d
        WHERE d.webhook_id = v_step.id AND d.unit BETWEEN v_unit AND v_unit AND d.state <> 'dead'
        ORDER BY d.unit, d."offset" LIMIT 1;
      CONTINUE WHEN (v_head.state = 'retrying' AND v_head.lent_through IS NOT NULL AND v_head.due_at < v_postponed) IS NOT TRUE;
      PERFORM "millrace"."lend_try"(v_step.id, v_head."offset", d.created_at, v_head.lent_through) FROM (
          SELECT d.state, d.created_at FROM "millrace"."deliveries" d
            WHERE d.webhook_id = v_step.id AND d.unit BETWEEN v_unit AND v_unit AND d.state <> 'dead'
            ORDER BY d.unit DESC, d."offset" DESC LIMIT 1) d
        WHERE d.state = 'blocked';
    END LOOP;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/follow_recoveries.sql
-- The step of flush_outcomes for webhooks on which recover_deliveries was called (W22). p_held_ids are locked, and their deliveries are
-- written. The other arguments are those of flush_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."follow_recoveries"(p_held_ids text[], p_ids text[], p_flags jsonb, p_versions bigint[], p_rows json)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET lock_timeout = 100 AS $$
DECLARE
  -- harmlessStep of src/webhooks/engine/claim/versions.ts
  v_harmless_step CONSTANT integer := 65536;
  v_webhook record;
BEGIN
  FOR v_webhook IN
    SELECT w.id, w.recovery_version, array_position(p_ids, w.id) AS place FROM "millrace"."webhooks" w
      WHERE w.id = ANY (p_held_ids) AND w.recovery_version IS NOT NULL
  LOOP
    IF p_versions[v_webhook.place] < v_webhook.recovery_version THEN
      -- These requests were under way during the call. Their failures must neither undo it, nor give a unit a second head.
      PERFORM "millrace"."recover_delivery"(r.id, r."offset", d.unit, d.attempts)
        FROM json_to_recordset(p_rows) AS r (id text, "offset" bigint)
        CROSS JOIN LATERAL (SELECT * FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset" OFFSET 0) d
        WHERE r.id = v_webhook.id AND d.state = 'retrying';
      CONTINUE;
    END IF;
    PERFORM FROM "millrace"."deliveries" d WHERE d.webhook_id = v_webhook.id AND d.state = 'retrying' ORDER BY d.due_at OFFSET 999 LIMIT 1;
    CONTINUE WHEN FOUND;
    -- describe_webhooks lists the units again. A worker that didn't get them takes no new events until it claims the webhook anew.
    UPDATE "millrace"."webhooks" w SET recovery_version = NULL, lease_version = w.lease_version
        + CASE WHEN w.ordering = 'key' AND p_flags -> w.id ? 'saturated' THEN v_harmless_step ELSE 0 END
      WHERE w.id = v_webhook.id;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/write_webhooks.sql
-- Writes the state of webhooks locked by hold_webhooks: their offset, whether they work, and whether the lease is
-- kept.
--
-- For each of p_ids, the parallel arrays say whether to release or renew its lease, and whether any attempt has succeeded. flush_outcomes
-- explains p_flags. In p_exhausted, an event has failed its last attempt. p_disable has the reasons for webhooks to disable, by id,
-- and p_settled what is done beyond the offset.
--
-- During a pause, keep_pause replaces the `due_at` that is set here.
--
-- A webhook is also disabled when an event fails its last attempt, and all attempts have failed for disable_after_ms.
--
-- After a change, the next worker has to look at all events after the offset again, because it may want some that this
-- one has skipped. So the offset stays. The lease is only released if the caller knows about the change, because only
-- then does p_settled list what must not be sent again.
--
-- o_news has, as JSON, the state of webhooks for which it is news to the caller: those that are no longer active
-- (or whose tenant is suspended, which counts as paused), have a retry, or have another version than in p_versions.
-- o_kept has the webhooks that were to be released, but weren't because of such a change. The other results are the
-- operational events: a webhook works again, or was disabled.
CREATE OR REPLACE FUNCTION "millrace"."write_webhooks"(
  p_held_ids text[],
  p_not_healthy text[],
  p_states text[],
  p_failing_since timestamptz[],
  p_disable_after timestamptz[],
  p_ids text[],
  p_offsets bigint[],
  p_releases boolean[],
  p_renews boolean[],
  p_succeeded boolean[],
  p_versions bigint[],
  p_flags jsonb,
  p_exhausted text[],
  p_disable json,
  p_settled json,
  p_lease_ms integer,
  OUT o_news text,
  OUT o_kept text[],
  OUT o_types text[],
  OUT o_keys text[],
  OUT o_data text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_nestloop = off SET enable_mergejoin = off AS $$
DECLARE
  v_lease CONSTANT interval := p_lease_ms * interval '1 millisecond';
  v_now CONSTANT timestamptz := clock_timestamp();
BEGIN
  IF p_held_ids IS NULL THEN
    o_news := '[]';
    RETURN;
  END IF;
  WITH lane AS MATERIALIZED (
    SELECT l.*, (p_flags -> l.id ? 'saturated') IS TRUE AS saturated, (p_flags -> l.id ? 'failed') IS TRUE AS failed,
        p_flags -> l.id ? 'troubled' AS troubled, (p_flags -> l.id ? 'changed') IS TRUE AS changed, p_flags -> l.id ? 'isInOutage' AS is_in_outage,
        p_disable ->> l.id AS disable, coalesce(h.state, 'active') AS was, h.failing_since AS failed_since,
        p_disable ->> l.id IS NOT NULL OR (l.id = ANY (p_exhausted) AND NOT l.succeeded
          AND h.disable_after - "millrace"."disable_after_lead"() + (
          SELECT w.disable_after_ms * interval '1 millisecond' FROM "millrace"."webhooks" w WHERE w.id = l.id
        ) < clock_timestamp()) AS over
      FROM unnest(p_ids, p_offsets, p_releases, p_renews, p_succeeded, p_versions) AS l (id, "offset", release, renew, succeeded, version)
      LEFT JOIN unnest(p_not_healthy, p_states, p_failing_since, p_disable_after)
        AS h (id, state, failing_since, disable_after) ON h.id = l.id
  ), flushed AS (
    UPDATE "millrace"."webhooks" w SET
        "offset" = CASE WHEN w.lease_version = l.version THEN greatest(w."offset", l."offset") ELSE w."offset" END,
        -- the change may have made room
        saturated = l.saturated AND w.lease_version = l.version,
        -- during a pause, a new event can bring no try forward
        seen_through = CASE WHEN l.saturated AND (w.slowed_until > v_now) IS NOT TRUE THEN w.seen_through END,
        is_in_outage = CASE WHEN l.failed THEN l.is_in_outage ELSE w.is_in_outage END,
        settled = CASE
          WHEN w.lease_version <> l.version AND NOT l.changed THEN w.settled
          WHEN w.lease_version <> l.version OR greatest((coalesce(p_settled -> l.id, w.settled) ->> 'to')::bigint,
            (coalesce(p_settled -> l.id, w.settled) -> 'done' ->> -1)::bigint) > l."offset"
          THEN coalesce(p_settled -> l.id, w.settled) END,
        lease_token = CASE WHEN l.release AND (l.changed OR w.lease_version = l.version) THEN NULL
          ELSE w.lease_token END,
        -- Keeping the old end saves index updates. An end that is near is always replaced: a claim that saw it pass
        -- has older data than what is written here, and must find the row changed.
        lease_until = CASE WHEN l.release AND (l.changed OR w.lease_version = l.version) THEN NULL
          WHEN l.renew OR w.lease_until < clock_timestamp() + v_lease / 2
          -- a flush that arrives late must not shorten a lease that has grown since
          THEN greatest(clock_timestamp() + v_lease, w.lease_until + interval '1 microsecond')
          ELSE w.lease_until END,
        -- a webhook without a retry only gets one when rows are written
        due_at = CASE WHEN w.due_at IS NOT NULL OR l.troubled THEN (
          SELECT d.due_at FROM "millrace"."deliveries" d
            WHERE d.webhook_id = w.id AND d.state = 'retrying' ORDER BY d.due_at LIMIT 1) END,
        failing_since = CASE
          WHEN l.succeeded AND NOT l.failed THEN NULL
          WHEN l.succeeded THEN clock_timestamp()
          WHEN l.failed THEN coalesce(w.failing_since, clock_timestamp())
          ELSE w.failing_since END,
        disable_after = CASE
          -- once it is enabled again, its time starts anew
          WHEN l.over OR (l.succeeded AND NOT l.failed) THEN NULL
          WHEN l.succeeded THEN clock_timestamp() + "millrace"."disable_after_lead"()
          WHEN l.failed THEN coalesce(w.disable_after, clock_timestamp() + "millrace"."disable_after_lead"())
          ELSE w.disable_after END,
        state = CASE WHEN w.state = 'active' AND l.over THEN 'disabled' ELSE w.state END,
        state_reason = CASE WHEN w.state <> 'active' THEN w.state_reason ELSE coalesce(l.disable,
          CASE WHEN l.over THEN (
            SELECT format('every attempt has failed for %s %s%s', w.disable_after_ms / u.ms, u.name,
                CASE WHEN w.disable_after_ms > u.ms THEN 's' END)
              FROM (VALUES (86400000, 'day'), (3600000, 'hour'), (60000, 'minute'), (1000, 'second'), (1, 'millisecond')) AS u (ms, name)
              WHERE w.disable_after_ms % u.ms = 0 ORDER BY u.ms DESC LIMIT 1) END, w.state_reason) END,
        updated_at = CASE WHEN w.state = 'active' AND l.over THEN clock_timestamp() ELSE w.updated_at END
      FROM lane l
      WHERE w.id = ANY (p_held_ids) AND w.id = l.id
      RETURNING w.id, w.stream_id, w.state, "millrace"."is_active"(w), w.state_reason, w.due_at, w.lease_version, l.version,
        l.release AND w.lease_token IS NOT NULL AS kept, l.failed_since, w.is_reported,
        CASE WHEN l.was = 'active' AND w.state = 'disabled' THEN 'webhook.disabled'
          WHEN l.failed_since IS NOT NULL AND l.succeeded AND NOT l.failed AND NOT l.over
          THEN 'webhook.recovered' END AS news
  ), told AS (
    -- for webhooks on the operational stream itself, only report that they were disabled, which happens once
    SELECT f.id, f.news, CASE f.news
        WHEN 'webhook.disabled' THEN json_build_object('webhookId', f.id, 'stream', s.name, 'reason', f.state_reason)
        ELSE json_build_object('webhookId', f.id, 'stream', s.name, 'failingSince',
          to_char(f.failed_since AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'), 'wasReported', f.is_reported IS NOT NULL) END AS data
      FROM flushed f JOIN "millrace"."streams" s ON s.id = f.stream_id
      WHERE f.news = 'webhook.disabled' OR (f.news IS NOT NULL AND s.name <> 'millrace.webhooks')
  )
  SELECT
      (SELECT coalesce(json_agg(json_build_object('webhookId', f.id, 'state',
        CASE WHEN NOT f.is_active AND f.state = 'active' THEN 'paused' ELSE f.state END, 'version', f.lease_version,
        'dueInMs', ceil(extract(epoch FROM f.due_at - clock_timestamp()) * 1000))), '[]')
        FROM flushed f
        WHERE NOT f.is_active OR f.due_at IS NOT NULL OR f.lease_version <> f.version)::text,
      (SELECT array_agg(f.id) FROM flushed f WHERE f.kept),
      (SELECT array_agg(t.news) FROM told t),
      (SELECT array_agg(t.id) FROM told t),
      (SELECT array_agg(t.data::text) FROM told t)
    INTO o_news, o_kept, o_types, o_keys, o_data;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/flush_outcomes.sql
-- Writes the outcomes of many webhooks: offsets, deliveries in trouble, the attempt log and leases. Publishes
-- operational events, such as a disabled webhook. The arrays p_ids to p_versions, p_success_counts and p_successes
-- have an entry for each webhook; write_webhooks and log_successes explain them. The lease token guards each
-- webhook's part, so a worker that lost its lease changes nothing. The results are JSON: nothing was written for
-- webhooks in o_lost, which lost their lease, and in o_busy, which someone else is changing right now. For all
-- others, o_news has their state if it is news to the caller.
--
-- p_flags lists by id what is true of only a few webhooks:
-- - saturated: as many deliveries are in trouble as allowed. troubled: it has an entry in p_rows or p_promote.
-- - failed: its last attempt has failed. isInOutage: that was part of an outage. recovered: an outage has ended.
-- - changed: the caller knows that the webhook was changed.
--
-- This is a function because sessions cache the plans of functions: as a plain statement, it took 2 ms to parse and
-- plan, and 0.3 ms to run.
CREATE OR REPLACE FUNCTION "millrace"."flush_outcomes"(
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
  IF coalesce(p_rows, p_promote, p_log) IS NOT NULL THEN
    SELECT * INTO p_flags, p_disable, p_log, v_counted FROM "millrace"."end_single_tries"(v_held.o_ids, p_rows, p_flags, p_disable, p_log);
    -- The log says which events have used their last attempt, whichever release the worker has. A dead letter that isn't in the log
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
    v_dead := "millrace"."write_deliveries"(v_written, p_rows, "millrace"."units_to_promote"(p_ids, p_flags, p_versions, p_rows, p_promote), p_log);
  END IF;
  IF v_held.o_not_healthy IS NOT NULL OR p_rows IS NOT NULL THEN
    PERFORM "millrace"."plan_tries"(v_written || v_held.o_not_healthy, p_ids, p_succeeded, p_flags, p_rows, p_log);
    PERFORM "millrace"."follow_recoveries"(v_written, p_ids, p_flags, p_versions, p_rows) WHERE p_rows IS NOT NULL;
  END IF;
  IF p_success_counts IS NOT NULL THEN
    PERFORM "millrace"."log_successes"(p_ids, p_success_counts, p_successes, coalesce(v_held.o_busy || v_held.o_lost, '{}'));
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
      'millrace.webhooks', v_types, v_dead.o_keys || v_now.o_keys, v_dead.o_data || v_now.o_data,
      array_fill(NULL::text, ARRAY[cardinality(v_types)]), NULL, NULL) a;
    PERFORM "millrace"."wake_stream"(v_told);
  END IF;
  o_news := v_now.o_news;
  o_busy := array_to_json(coalesce(v_held.o_busy, '{}'));
  o_lost := array_to_json(coalesce(v_held.o_lost, '{}'));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/hand_over_watch.sql
-- Gives the trigger function of a watched table to the table's owner, if should_hand_over says so, because it reads values of
-- that role's types. Other roles lose their grants on it (T6).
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
    EXCEPTION WHEN insufficient_privilege THEN
      -- the owner may not create functions in its table's schema, or the current role may not switch to it
      NULL;
    END;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/has_several_tenants.sql
-- Whether a job has runs with this dedupe key for more than one tenant. Runs without a tenant count as one tenant.
--
-- It reads all runs with the key, which can be many. So in a job that has never started a tenant's run, it stops after the latest 100.
CREATE OR REPLACE FUNCTION "millrace"."has_several_tenants"(p_queue text, p_key text) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_queue record;
  v_first text;
  v_tenant text;
BEGIN
  SELECT q.id, q.has_tenants INTO v_queue FROM "millrace"."queues" q WHERE q.name = p_queue;
  -- a run without a tenant has no row in `runs` until its job is declared
  v_first := (SELECT m.tenant FROM "millrace"."messages" m
    WHERE m.id = (SELECT k.message_id FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_queue.id AND k.key = p_key));
  FOR v_tenant IN
    SELECT coalesce(r.tenant, '') FROM "millrace"."runs" r WHERE r.queue_id = v_queue.id AND r.dedupe_key BETWEEN p_key AND p_key
      ORDER BY r.dedupe_key DESC, r.id DESC LIMIT CASE WHEN NOT v_queue.has_tenants THEN 100 END
  LOOP
    v_first := coalesce(v_first, v_tenant);
    IF v_tenant <> v_first THEN
      RETURN true;
    END IF;
  END LOOP;
  RETURN false;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/hold_dedupe_key.sql
-- Keeps senders from the dedupe key of a failed run that is about to go on by itself, and returns whether it still may. It may not
-- if a sender has the key just now, because that could be sending a later run.
CREATE OR REPLACE FUNCTION "millrace"."hold_dedupe_key"(p_id bigint, p_queue_id integer, p_key text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_tenant CONSTANT text := (SELECT r.tenant FROM "millrace"."runs" r WHERE r.id = p_id);
  v_key CONSTANT text := "millrace"."stored_dedupe_key"(p_key, v_tenant);
BEGIN
  PERFORM "millrace"."assign_shared_keys"(p_queue_id, ARRAY[p_key], ARRAY[v_tenant]);
  -- As in reopen_runs. Only an insert waits for a sender who is inserting the key.
  IF (SELECT k.key FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = v_key) IS NULL THEN
    INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done)
      VALUES (p_queue_id, v_key, p_id, clock_timestamp() + interval '24 hours', true) ON CONFLICT DO NOTHING;
  END IF;
  PERFORM FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = v_key FOR UPDATE SKIP LOCKED;
  RETURN FOUND AND "millrace"."closed_by"(p_id) IS NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/keep_requests.sql
-- Keeps what formats in code have made of events, and the answers for `logAnswers`.
-- It runs after flush_outcomes, in the same statement, and writes
-- nothing for the webhooks in p_busy and p_lost, which are that function's results. The arrays p_ids to p_answers have
-- an entry for each attempt, and p_skipped_ids and p_skipped_offsets for each event that was skipped. p_answers may be empty.
--
-- As many requests of a webhook are kept as attempts. Older ones are deleted here now and then, as in log_successes.
CREATE OR REPLACE FUNCTION "millrace"."keep_requests"(
  p_busy text,
  p_lost text,
  p_ids text[],
  p_offsets bigint[],
  p_attempts integer[],
  p_at_once boolean[],
  p_tenants text[],
  p_requests text[],
  p_answers text[],
  p_skipped_ids text[],
  p_skipped_offsets bigint[]
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_except CONSTANT text[] := ARRAY(SELECT jsonb_array_elements_text(p_busy::jsonb || p_lost::jsonb));
  v_step record;
  -- of the oldest row that is kept; null: all are
  v_first timestamptz;
BEGIN
  INSERT INTO "millrace"."sent_requests" (webhook_id, at_once, at, "offset", attempt, tenant, request, answer)
    SELECT r.id, r.at_once, statement_timestamp(), r."offset", r.attempt, r.tenant, r.request, r.answer
      FROM unnest(p_ids, p_at_once, p_offsets, p_attempts, p_tenants, p_requests, p_answers)
        AS r (id, at_once, "offset", attempt, tenant, request, answer)
      WHERE r.id <> ALL (v_except)
    ON CONFLICT DO NOTHING;
  -- after a seek, new code may send what it has skipped before
  FOR v_step IN
    SELECT r.id, r."offset" FROM unnest(p_ids, p_offsets) AS r (id, "offset")
      CROSS JOIN LATERAL (
        SELECT FROM "millrace"."skipped_events" k WHERE k.webhook_id = r.id AND k."offset" = r."offset" OFFSET 0) k
      WHERE r.id <> ALL (v_except)
  LOOP
    DELETE FROM "millrace"."skipped_events" k WHERE k.ctid = (
      SELECT o.ctid FROM "millrace"."skipped_events" o WHERE o.webhook_id = v_step.id AND o."offset" = v_step."offset" FOR UPDATE SKIP LOCKED);
  END LOOP;
  INSERT INTO "millrace"."skipped_events" (webhook_id, "offset", stream_id)
    SELECT k.id, k."offset", (SELECT w.stream_id FROM "millrace"."webhooks" w WHERE w.id = k.id)
      FROM unnest(p_skipped_ids, p_skipped_offsets) AS k (id, "offset")
      WHERE k.id <> ALL (v_except)
    ON CONFLICT DO NOTHING;
  FOR v_step IN
    SELECT c.* FROM (
      SELECT r.id, r.at_once, count(*) AS added, CASE WHEN r.at_once THEN 1000 ELSE 10000 END AS kept
        FROM unnest(p_ids, p_at_once) AS r (id, at_once) WHERE r.id <> ALL (v_except)
        GROUP BY r.id, r.at_once OFFSET 0) c
      WHERE c.added > random() * c.kept / 10
  LOOP
    SELECT r.at INTO v_first FROM "millrace"."sent_requests" r
      WHERE r.webhook_id = v_step.id AND r.at_once = v_step.at_once
      ORDER BY r.at DESC OFFSET v_step.kept - 1 LIMIT 1;
    DELETE FROM "millrace"."sent_requests" r WHERE r.ctid = ANY (ARRAY(SELECT o.ctid FROM "millrace"."sent_requests" o
      WHERE o.webhook_id = v_step.id AND o.at_once = v_step.at_once AND o.at < v_first FOR UPDATE SKIP LOCKED));
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/locate_run.sql
-- Returns the id of a job's run: p_id, or that of p_tenant's latest one with p_dedupe_key; null: there is none. Without a tenant,
-- the key may belong to any one tenant, and is refused if it belongs to several (Q15).
CREATE OR REPLACE FUNCTION "millrace"."locate_run"(p_queue text, p_id bigint, p_dedupe_key text, p_tenant text) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_queue_id integer := (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_queue);
  v_id bigint := p_id;
  v_tenant text := p_tenant;
  v_latest bigint;
BEGIN
  IF p_id IS NULL THEN
    IF p_tenant IS NOT NULL THEN
      v_latest := "millrace"."latest_run"(v_queue_id, p_dedupe_key, p_tenant);
    ELSIF "millrace"."has_several_tenants"(p_queue, p_dedupe_key) THEN
      -- the same words as in src/work/steps/run-address.ts
      RAISE EXCEPTION 'several tenants have a run with this dedupe key: also pass the tenant, as in { dedupeKey, tenant }, or use the run''s id'
        USING ERRCODE = 'MR005';
    ELSE
      SELECT r.id, r.tenant INTO v_latest, v_tenant FROM "millrace"."runs" r
        WHERE r.queue_id = v_queue_id AND r.dedupe_key BETWEEN p_dedupe_key AND p_dedupe_key ORDER BY r.dedupe_key DESC, r.id DESC LIMIT 1;
    END IF;
    -- dedupe_keys has the keys of runs that were sent before the job was declared, but forgets them after their window
    v_id := (SELECT k.message_id FROM "millrace"."dedupe_keys" k
      WHERE k.queue_id = v_queue_id AND k.key = "millrace"."stored_dedupe_key"(p_dedupe_key, v_tenant));
    -- an early run takes no key away from another run, but is about to
    IF v_id IS NULL OR v_latest > v_id AND "millrace"."is_early"(v_queue_id, v_latest) THEN
      v_id := v_latest;
    END IF;
  END IF;
  RETURN CASE WHEN v_queue_id = coalesce(
    (SELECT m.queue_id FROM "millrace"."messages" m WHERE m.id = v_id),
    (SELECT r.queue_id FROM "millrace"."runs" r WHERE r.id = v_id)) THEN v_id END;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/note_holds.sql
-- Returns those of some expired events that retention has to keep, and notes for whom. It reads the events and the readers' places
-- in one snapshot, so release_holds notices every later change.
--
-- @param p_bytes the average size of these events
CREATE OR REPLACE FUNCTION "millrace"."note_holds"(p_stream_id integer, p_offsets bigint[], p_tenants text[], p_bytes bigint)
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_nestloop = on AS $$
DECLARE
  v_held bigint[];
BEGIN
  WITH holders AS MATERIALIZED (
    SELECT o.*, h.o_terms, h.o_place, cardinality(o.o_offsets)::bigint
        - coalesce(width_bucket(r.holds_through, o.o_offsets) - width_bucket(r.holds_from - 1, o.o_offsets), 0) AS added
      FROM "millrace"."owed_events"(p_stream_id, p_offsets, p_tenants, true) o
      CROSS JOIN LATERAL "millrace"."hold_of"(p_stream_id, o.o_kind, o.o_tenant, o.o_name) h
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."reader_states" r
          WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_stream_id, o.o_kind, o.o_tenant, o.o_name) OFFSET 0) r ON true
      WHERE h.o_terms IS NOT NULL
  ), noted AS (
    INSERT INTO "millrace"."reader_states" AS r (
        stream_id, kind, tenant, name, holds_from, holds_through, hold_terms, hold_place, held_events, held_bytes)
      SELECT p_stream_id, h.o_kind, h.o_tenant, h.o_name, h.o_offsets[1], h.o_offsets[cardinality(h.o_offsets)], h.o_terms, h.o_place,
          h.added, h.added * p_bytes
        FROM holders h WHERE h.added > 0
      ON CONFLICT (stream_id, kind, tenant, name) DO UPDATE
        SET holds_from = least(r.holds_from, excluded.holds_from), holds_through = greatest(r.holds_through, excluded.holds_through),
          hold_terms = CASE WHEN r.holds_from IS NULL THEN excluded.hold_terms ELSE r.hold_terms END,
          hold_place = CASE WHEN r.holds_from IS NULL THEN excluded.hold_place ELSE r.hold_place END,
          held_events = r.held_events + excluded.held_events, held_bytes = r.held_bytes + excluded.held_bytes
  )
  SELECT array_agg(DISTINCT e) INTO v_held FROM (SELECT DISTINCT h.o_offsets FROM holders h) h CROSS JOIN LATERAL unnest(h.o_offsets) AS e;
  RETURN coalesce(v_held, '{}');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/page_to_offer.sql
-- The part of offer_events for one trigger: up to 1000 events, and before them those of small tenants, as in route_to_job.
--
-- o_through: it has left out no event up to this offset. o_page is null if there is none. o_waits: the stream has events
-- after the trigger's offset.
CREATE OR REPLACE FUNCTION "millrace"."page_to_offer"(
  p_trigger "millrace"."job_triggers",
  p_horizon bigint,
  p_bytes bigint,
  p_with_data boolean,
  OUT o_page text,
  OUT o_through bigint,
  OUT o_bytes bigint,
  OUT o_waits boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_next bigint;
  v_stream text;
  v_wanted bigint[];
  v_ahead bigint[] := '{}';
  v_seen bigint;
  v_until bigint;
  v_event record;
  v_events text[];
  v_count integer := 0;
BEGIN
  SELECT t."offset", t.routed_ahead INTO p_trigger."offset", p_trigger.routed_ahead FROM "millrace"."job_triggers" t
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_trigger.stream_id, p_trigger.queue_id, p_trigger.cancels);
  v_next := "millrace"."next_event"(p_trigger.stream_id, p_trigger."offset");
  o_through := least(p_horizon, v_next + 100000);
  o_bytes := 0;
  o_waits := v_next IS NOT NULL;
  IF (v_next <= p_horizon) IS NOT TRUE THEN
    RETURN;
  END IF;
  v_wanted := "millrace"."wanted_offsets"(p_trigger, p_trigger."offset", o_through, 1000);
  IF cardinality(v_wanted) = 1000 THEN
    o_through := v_wanted[1000];
    v_seen := greatest(p_trigger.seen_through, o_through);
    v_until := least(p_horizon, p_trigger."offset" + 200000);
    IF NOT p_trigger.cancels AND v_seen < v_until AND coalesce(cardinality(p_trigger.routed_ahead), 0) < 2000 THEN
      v_ahead := ARRAY(
        SELECT unnest("millrace"."wanted_offsets"(p_trigger, a."offset" - 1, a."offset", 1))
          FROM unnest("millrace"."events_ahead"(p_trigger.stream_id, p_trigger."offset", v_seen, v_until)) AS a ("offset"));
      p_trigger.seen_through := v_until;
    END IF;
  END IF;
  SELECT s.name INTO v_stream FROM "millrace"."streams" s WHERE s.id = p_trigger.stream_id;
  FOR v_event IN
    SELECT e.*, u.place > cardinality(v_ahead) AS is_in_turn
      FROM unnest(v_ahead || v_wanted) WITH ORDINALITY AS u ("offset", place) CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."events" e WHERE e.stream_id = p_trigger.stream_id AND e."offset" = u."offset" OFFSET 0) e
      WHERE u.place <= cardinality(v_ahead) OR u."offset" <> ALL (v_ahead)
  LOOP
    IF o_bytes >= p_bytes THEN
      o_through := CASE WHEN v_event.is_in_turn THEN v_event."offset" ELSE v_wanted[1] END - 1;
      EXIT;
    END IF;
    v_count := v_count + 1;
    v_events[v_count] := concat('[', json_build_array(v_event."offset", v_event.type, v_event.key), ',',
      "millrace"."run_headers"(v_stream, v_event."offset", v_event.published_at, v_event.tenant, v_event.headers), ',',
      CASE WHEN p_with_data THEN v_event.data ELSE 'null' END, ']');
    o_bytes := o_bytes + octet_length(v_events[v_count]);
  END LOOP;
  o_page := format('{"streamId":%s,"cancels":%s,"through":%s,"seen":%s,"events":[%s]}', p_trigger.stream_id,
    p_trigger.cancels::text, o_through, coalesce(p_trigger.seen_through::text, 'null'), array_to_string(v_events, ','));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/offer_events.sql
-- Returns the events that wait for the jobs of an app, whose code then chooses what route_chosen does with them (J6, J7). It
-- holds nothing for the caller, so a crash costs nothing, and several callers may get the same events. src/work/jobs/offer-events.ts
-- describes the result.
--
-- A job's cancelling events come first, and its other pages end where those do. So when a run is created, every earlier
-- cancellation is done, and can't free a dedupe key too late. A job without pages is held back by an open transaction.
--
-- @param p_routings the `routing` of each job that the caller has, by name
CREATE OR REPLACE FUNCTION "millrace"."offer_events"(p_routings jsonb) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_job record;
  v_trigger "millrace"."job_triggers";
  v_page record;
  v_horizons jsonb := '{}';
  v_bytes bigint := 4194304;
  v_bound bigint;
  v_through bigint;
  v_waits boolean;
  v_pages text[];
  v_jobs text[];
BEGIN
  FOR v_job IN
    SELECT u.o_queue_id AS id, u.o_routing AS routing, j.declaration FROM "millrace"."unrouted_jobs"() u
      CROSS JOIN LATERAL (SELECT j.declaration FROM "millrace"."jobs" j WHERE j.queue_id = u.o_queue_id OFFSET 0) j
      WHERE p_routings ->> (j.declaration ->> 'name') = u.o_routing ORDER BY u.o_since
  LOOP
    EXIT WHEN v_bytes <= 0;
    v_bound := NULL;
    v_waits := false;
    v_pages := NULL;
    FOR v_trigger IN
      SELECT * FROM "millrace"."job_triggers" t WHERE t.queue_id = v_job.id AND t.routing = v_job.routing AND t.retired_at IS NULL
        ORDER BY t.cancels DESC, t."offset"
    LOOP
      -- First the horizon, then newer snapshots for the events: so none up to the horizon is missed.
      IF NOT v_horizons ? v_trigger.stream_id::text THEN
        v_horizons := v_horizons || jsonb_build_object(v_trigger.stream_id, ("millrace"."horizon"(v_trigger.stream_id)).o_horizon);
      END IF;
      v_through := (v_horizons ->> v_trigger.stream_id::text)::bigint;
      PERFORM "millrace"."skip_unwanted_events"(v_trigger, v_through);
      SELECT * INTO v_page FROM "millrace"."page_to_offer"(v_trigger, least(v_through, CASE WHEN NOT v_trigger.cancels THEN v_bound END),
        v_bytes, v_job.declaration ? CASE WHEN v_trigger.cancels THEN 'hasCancelKey' ELSE 'hasRunOptions' END);
      v_bytes := v_bytes - v_page.o_bytes;
      v_waits := v_waits OR v_page.o_waits;
      v_pages := v_pages || v_page.o_page;
      IF v_trigger.cancels THEN
        v_bound := least(v_bound, v_page.o_through);
      END IF;
    END LOOP;
    CONTINUE WHEN NOT v_waits;
    v_jobs := v_jobs || format('{"name":%s,"pages":[%s]}', v_job.declaration -> 'name', array_to_string(v_pages, ','));
  END LOOP;
  RETURN format('{"jobs":[%s],"more":%s,"streamIds":%s}', array_to_string(v_jobs, ','), (v_bytes <= 0)::text, to_json(ARRAY(
    SELECT DISTINCT t.stream_id FROM "millrace"."job_triggers" t WHERE t.routing IS NOT NULL AND t.retired_at IS NULL)));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/waiting_offsets.sql
-- Like wanted_offsets, but without the events that start_early has had.
--
-- @param p_with_own false: also without those of the caller's transaction, which nobody can route before it commits
CREATE OR REPLACE FUNCTION "millrace"."waiting_offsets"(
  p_trigger "millrace"."job_triggers",
  p_after bigint,
  p_through bigint,
  p_limit integer,
  p_with_own boolean
) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- a copy, or each use would decompress it
  v_early CONSTANT jsonb := coalesce(p_trigger.early_runs || '{}', '{}');
  v_may_be_own CONSTANT boolean := NOT p_with_own AND pg_current_xact_id_if_assigned() IS NOT NULL;
  v_size integer := p_limit;
  v_wanted bigint[];
  v_found bigint[] := '{}';
BEGIN
  LOOP
    v_wanted := "millrace"."wanted_offsets"(p_trigger, p_after, p_through, v_size);
    v_found := v_found || ARRAY(
      SELECT u."offset" FROM unnest(v_wanted) AS u ("offset")
        WHERE CASE WHEN v_early ? u."offset"::text THEN false WHEN v_may_be_own THEN NOT "millrace"."is_own_row"((
          SELECT e.xmin FROM "millrace"."events" e WHERE e.stream_id = p_trigger.stream_id AND e."offset" = u."offset")) ELSE true END
        LIMIT p_limit - cardinality(v_found));
    IF cardinality(v_wanted) < v_size OR cardinality(v_found) = p_limit THEN
      RETURN v_found;
    END IF;
    p_after := v_wanted[v_size];
    v_size := 1000;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/offer_waiting.sql
-- Returns the next events after an offset that wait for a job, for a call by dedupe key. It changes nothing, and also shows
-- what open transactions hold back. Null: the job has another `routing`. src/work/jobs/early-runs.ts describes the result.
CREATE OR REPLACE FUNCTION "millrace"."offer_waiting"(p_job text, p_routing text, p_after bigint, p_through bigint) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_triggers "millrace"."job_triggers"[] := ARRAY(
    SELECT t FROM "millrace"."job_triggers" t
      WHERE t.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_job) AND t.routing IS NOT NULL AND t.retired_at IS NULL);
  v_horizons jsonb;
  v_event record;
  v_events text[];
  v_count integer := 0;
  v_bytes bigint := 0;
BEGIN
  IF EXISTS (SELECT FROM unnest(v_triggers) t WHERE t.routing <> p_routing) THEN
    RETURN NULL;
  END IF;
  -- First the horizons, then a newer snapshot for the events: so none up to a horizon is missed.
  SELECT jsonb_object_agg(t.stream_id, ("millrace"."horizon"(t.stream_id)).o_horizon) INTO v_horizons FROM unnest(v_triggers) t;
  FOR v_event IN
    SELECT w.cancels, e.*, (SELECT s.name FROM "millrace"."streams" s WHERE s.id = w.stream_id) AS stream FROM (
        SELECT t.stream_id, t.cancels, u."offset" FROM "millrace"."job_triggers" t
          CROSS JOIN unnest("millrace"."waiting_offsets"(t, greatest(t."offset", p_after), p_through, 1000, true)) AS u ("offset")
          WHERE t.queue_id = (v_triggers[1]).queue_id AND t.routing = p_routing AND t.retired_at IS NULL
          ORDER BY u."offset", t.cancels DESC LIMIT 1000) w
      CROSS JOIN LATERAL (
        SELECT e.*, "millrace"."is_own_row"(e.xmin) AS is_own FROM "millrace"."events" e WHERE e.stream_id = w.stream_id AND e."offset" = w."offset" OFFSET 0) e
  LOOP
    EXIT WHEN v_bytes >= 4194304;
    v_count := v_count + 1;
    v_events[v_count] := format('{"streamId":%s,"cancels":%s,"isOwn":%s,"event":[%s,%s,%s]}', v_event.stream_id,
      v_event.cancels::text, v_event.is_own::text, json_build_array(v_event."offset", v_event.type, v_event.key),
      "millrace"."run_headers"(v_event.stream, v_event."offset", v_event.published_at, v_event.tenant, v_event.headers), v_event.data);
    v_bytes := v_bytes + octet_length(v_events[v_count]);
  END LOOP;
  RETURN format('{"horizons":%s,"more":%s,"events":[%s]}', coalesce(v_horizons, '{}'),
    (v_count = 1000 OR v_bytes >= 4194304)::text, array_to_string(v_events, ','));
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
  v_data text := "millrace"."storable_json"(CASE WHEN NOT data_is_null THEN data END, data_type);
  v_headers text := "millrace"."storable_headers"(headers);
  v_hash text;
  v_appended record;
  v_ignored boolean;
BEGIN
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
-- From drizzle/functions/events/queue_event.sql
-- Checks the arguments of publish_on_commit, and keeps the event for publish_queued. It refuses now what append would refuse at
-- the commit, but takes none of append's locks, so nobody waits for the caller. The arguments are as publish_text takes them.
--
-- Each row fires the trigger itself, and stays out of queue_change's list. Otherwise it could have that list published while an
-- earlier change of a watched row is still on its way.
CREATE OR REPLACE FUNCTION "millrace"."queue_event"(
  p_stream text,
  p_type text,
  p_data text,
  p_data_type regtype,
  p_data_is_null boolean,
  p_key text,
  p_tenant text,
  p_headers jsonb,
  p_idempotency_key text
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_data text;
  v_headers text;
  v_hash text;
  v_key text;
  v_ignored boolean;
BEGIN
  -- assignments, because PERFORM would start the executor
  v_ignored := "millrace"."assert_caller"('"millrace"."publish_on_commit"') IS NULL;
  -- The trigger can't be enabled for such sessions, because a logical replica would then publish the event again.
  IF current_setting('session_replication_role') = 'replica' THEN
    RAISE EXCEPTION 'publish_on_commit needs a trigger, which session_replication_role = replica turns off'
      USING ERRCODE = '55000', HINT = 'Call publish_event instead.';
  END IF;
  -- the cast checks the syntax
  v_data := "millrace"."storable_json"(CASE WHEN NOT p_data_is_null THEN p_data END, p_data_type)::json;
  v_headers := "millrace"."storable_headers"(p_headers);
  v_ignored := "millrace"."assert_name"('stream', p_stream) IS NULL
    OR "millrace"."assert_labels"(coalesce(p_type, ''), p_key, p_tenant) IS NULL;
  IF v_headers IS NOT NULL THEN
    PERFORM "millrace"."assert_origin"(p_stream, NULL, ARRAY[v_headers]);
  END IF;
  IF p_tenant IS NOT NULL THEN
    PERFORM "millrace"."assert_resident"(ARRAY[p_tenant]) FROM "millrace"."installation" i WHERE i.database_name IS NOT NULL;
  END IF;
  IF p_idempotency_key IS NOT NULL THEN
    v_hash := "millrace"."content_hash"(p_idempotency_key, p_type, p_key, v_data, p_headers, p_tenant);
    -- These reads would make serializable transactions fail each other, even with different keys.
    IF current_setting('transaction_isolation') <> 'serializable' THEN
      -- append explains the line break
      v_key := CASE WHEN strpos(p_idempotency_key, chr(10)) > 0 THEN chr(10) ELSE '' END || p_idempotency_key;
      IF v_hash <> coalesce(
          (SELECT q.content_hash FROM "millrace"."queued_changes" q
            WHERE q.stream = p_stream AND q.idempotency_key = p_idempotency_key AND q.event_tenant IS NOT DISTINCT FROM p_tenant LIMIT 1),
          (SELECT k.content_hash FROM "millrace"."publish_keys" k
            WHERE k.stream_id = (SELECT s.id FROM "millrace"."streams" s WHERE s.name = p_stream)
              AND k.key = CASE WHEN p_tenant IS NULL THEN v_key ELSE "millrace"."tenant_publish_key"(v_key, p_tenant) END
              AND k.expires_at >= clock_timestamp())) THEN
        RAISE EXCEPTION 'the idempotency key was used with other content' USING ERRCODE = 'MR002';
      END IF;
    END IF;
  END IF;
  -- also after SET CONSTRAINTS ALL IMMEDIATE
  SET CONSTRAINTS "millrace"."publish_queued" DEFERRED;
  INSERT INTO "millrace"."queued_changes" (stream, type, key, event_tenant, data, headers, idempotency_key, content_hash)
    VALUES (p_stream, p_type, p_key, p_tenant, v_data, v_headers, p_idempotency_key, v_hash);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/recover_deliveries.sql
-- One step of `webhooks.recover` (W22): queues the next p_limit of a webhook's stored deliveries, oldest first. The last step turns a
-- disabled webhook on. Returns no row if there is no such webhook.
--
-- Between steps, the webhook pauses, or a key's newer events would pass the dead letters of a later step. If no step follows, the
-- pause ends by itself, and the next call begins anew. For five seconds after the last of several steps, a call queues nothing: it
-- comes from a second caller, who was told that there is more, and would count every event again.
--
-- The lease stays, so that its worker can save what it has sent. That worker notices the version, which grows by p_version_step.
--
-- @param p_exact, p_patterns the types of a portal link; null: all. Dead letters of other types stay dead. Their retries are queued, because
--   they are sent in any case, and later events may wait behind them.
CREATE OR REPLACE FUNCTION "millrace"."recover_deliveries"(p_id text, p_limit integer, p_version_step integer, p_exact text[], p_patterns text[])
RETURNS TABLE (o_resent integer, o_has_more boolean, o_turned_on boolean, o_stream_id integer, o_tenant text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- import_tenant postpones deliveries beyond this, while another database may still send them
  v_postponed CONSTANT timestamptz := clock_timestamp() + interval '1200 hours';
  v_webhook record;
  v_row record;
  v_through bigint;
  v_pause_until timestamptz;
BEGIN
  SELECT w.stream_id, w.tenant, w.ordering, w."offset", w.state = 'disabled' AS is_disabled,
      w.recovered_through IS NULL AND w.recovering_until > clock_timestamp() AND w.state <> 'disabled' AS has_just_ended,
      -- while nothing was sent, the earlier steps still hold
      CASE WHEN w.recovering_until > CASE w.state WHEN 'active' THEN clock_timestamp() ELSE w.updated_at END THEN w.recovered_through END AS through
    INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id FOR UPDATE;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  -- null selects no delivery
  v_through := CASE WHEN v_webhook.has_just_ended THEN NULL ELSE coalesce(v_webhook.through, -1) END;
  PERFORM "millrace"."owe_deliveries"(p_id, NULL, '-infinity', 'infinity') WHERE v_through = -1;
  o_resent := 0;
  FOR v_row IN
    SELECT d.*, e.key, e."offset" IS NOT NULL AND (p_exact IS NULL OR e.type = ANY (p_exact) OR e.type LIKE ANY (p_patterns)) AS is_wanted FROM (
        SELECT d."offset", d.state, d.unit, d.attempts, greatest(d.planned_at, d.due_at) AS attempt_at FROM "millrace"."deliveries" d
          WHERE d.webhook_id = p_id AND d."offset" > v_through ORDER BY d."offset" LIMIT p_limit) d
      LEFT JOIN LATERAL (
        SELECT e."offset", e.key, e.type FROM "millrace"."events" e WHERE e.stream_id = v_webhook.stream_id AND e."offset" = d."offset" OFFSET 0) e ON true
  LOOP
    v_through := v_row."offset";
    -- An event that was given up before its turn would pass the earlier ones of its key, which are still in the stream.
    CONTINUE WHEN v_row.state = 'dead' AND (NOT v_row.is_wanted
      OR (v_row."offset" > v_webhook."offset" AND v_row.attempts = 0 AND v_row.unit IS NULL));
    CONTINUE WHEN v_row.attempt_at > v_postponed;
    o_resent := o_resent + v_row.is_wanted::integer;
    CONTINUE WHEN v_row.state = 'blocked';
    PERFORM "millrace"."recover_delivery"(p_id, v_row."offset",
      -- a redrive takes a delivery out of its unit
      coalesce(v_row.unit, CASE v_webhook.ordering WHEN 'stream' THEN '' WHEN 'key' THEN v_row.key END),
      CASE WHEN v_row.state = 'dead' THEN 0
        -- Its time has passed, so it can't be early. It repeats its last attempt instead, or each call would cost one after a 410.
        WHEN v_webhook.is_disabled AND v_row.attempt_at <= clock_timestamp() THEN greatest(v_row.attempts - 1, 0)
        ELSE v_row.attempts END);
  END LOOP;

  PERFORM FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" > v_through ORDER BY d."offset" LIMIT 1;
  o_has_more := FOUND;
  v_pause_until := CASE WHEN o_has_more THEN clock_timestamp() + interval '30 seconds' END;
  IF v_through >= 0 THEN
    UPDATE "millrace"."webhooks" w
      SET lease_version = w.lease_version + p_version_step, recovery_version = w.lease_version + p_version_step,
        recovered_through = CASE WHEN o_has_more THEN v_through END,
        recovering_until = coalesce(v_pause_until, CASE WHEN v_webhook.through IS NOT NULL THEN clock_timestamp() + interval '5 seconds' END),
        slowed_until = greatest(nullif(w.slowed_until, w.recovering_until),
          CASE WHEN o_resent > 0 OR w.slowed_until = w.recovering_until THEN v_pause_until END),
        due_at = (SELECT d.due_at FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d.state = 'retrying' ORDER BY d.due_at LIMIT 1)
      WHERE w.id = p_id;
  END IF;
  o_turned_on := v_webhook.is_disabled AND NOT o_has_more;
  IF o_turned_on THEN
    UPDATE "millrace"."webhooks" w SET state = 'active', state_reason = NULL, disable_after = NULL, updated_at = clock_timestamp()
      WHERE w.id = p_id;
  END IF;
  PERFORM "millrace"."wake_webhook"(p_id), "millrace"."wake_stream"(v_webhook.stream_id);
  o_stream_id := v_webhook.stream_id;
  o_tenant := v_webhook.tenant;
  RETURN NEXT;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/reopen_runs.sql
-- Lets runs whose dead letters were redriven continue at their failed steps (R7). A failure stays if the job's code has
-- started another step after it, because that step may have undone earlier ones. A run of bury_late also continues at the
-- steps that were being retried. Fan-outs that the end of their run has stopped go on.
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
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/resend_run.sql
-- Gives its options to an undecided run, which the caller has locked. It is sent again, and keeps its id. It is cancelled if it
-- turns out to be a duplicate, or if p_choice is null, which skips its event.
--
-- @param p_run a row of messages
CREATE OR REPLACE FUNCTION "millrace"."resend_run"(p_run record, p_choice jsonb) RETURNS void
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
-- From drizzle/functions/jobs/settle_early_runs.sql
-- The part of route_chosen for the events that start_early has had. Their runs get the options that were chosen now, or are
-- cancelled. Returns the choices that are left for start_chosen_runs.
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
    UPDATE "millrace"."dedupe_keys" k SET event_offset = greatest(k.event_offset, v_event."offset")
      WHERE v_event."dedupeMode" IN ('replace', 'debounce') AND k.queue_id = p_trigger.queue_id AND k.key = v_key
        AND k.message_id + 0 > v_event.id AND (SELECT n.run_id FROM "millrace"."run_events" n WHERE n.run_id = k.message_id) IS NULL;
    IF FOUND THEN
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
-- From drizzle/functions/jobs/start_chosen_runs.sql
-- The part of route_chosen that creates runs, like route_to_job. Some end at once: those that a later event has cancelled (J7),
-- and those whose `runOptions` has failed (J6). They are sent without their keys, so that they wait for no other run.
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
      CASE WHEN v_group.cancelled_by IS NULL THEN v_group.choices ELSE ARRAY(SELECT unnest(v_group.choices) - 'key') END);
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
-- From drizzle/functions/jobs/route_chosen.sql
-- Does what an app has chosen for the pages of offer_events, and moves the job's triggers in the same transaction (J3). It
-- ignores the events that another call has routed meanwhile, and all of them if a deploy has changed the job's `routing`.
-- src/work/jobs/route-chosen.ts describes the pages.
--
-- It locks all triggers of the job, so that a cancellation sees the runs of other calls, or they see its row in `cancellations`.
CREATE OR REPLACE FUNCTION "millrace"."route_chosen"(p_job text, p_routing text, p_pages jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_queue_id integer := (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_job);
  v_triggers "millrace"."job_triggers"[];
  v_trigger "millrace"."job_triggers";
  v_page record;
  v_routed bigint;
  v_horizon bigint;
BEGIN
  v_triggers := ARRAY(
    SELECT t FROM "millrace"."job_triggers" t WHERE t.queue_id = v_queue_id AND t.routing = p_routing AND t.retired_at IS NULL
      ORDER BY t.stream_id, t.cancels FOR UPDATE);
  IF p_pages @? '$[*] ? (@.cancels == true).choices[*]' THEN
    PERFORM "millrace"."cancel_for_events"(v_queue_id, p_routing, p_pages);
  END IF;
  FOREACH v_trigger IN ARRAY v_triggers LOOP
    SELECT * INTO v_page
      FROM jsonb_to_recordset(p_pages) AS p ("streamId" integer, cancels boolean, through bigint, seen bigint, ahead bigint[], choices jsonb)
      WHERE p."streamId" = v_trigger.stream_id AND p.cancels = v_trigger.cancels;
    CONTINUE WHEN NOT FOUND;
    IF NOT v_trigger.cancels THEN
      IF v_trigger.early_runs IS NOT NULL THEN
        v_page.choices := "millrace"."settle_early_runs"(v_trigger, v_page.choices, v_page.through, v_page.ahead);
      END IF;
      PERFORM "millrace"."start_chosen_runs"(v_trigger, v_page.choices);
    END IF;
    PERFORM "millrace"."advance_trigger"(v_trigger, v_page.through, v_page.ahead, v_page.seen);
  END LOOP;

  IF v_triggers = '{}' OR NOT EXISTS (SELECT FROM "millrace"."cancellations" c WHERE c.queue_id = v_queue_id) THEN
    RETURN;
  END IF;
  v_routed := "millrace"."last_offset"();
  FOR v_trigger IN
    SELECT * FROM "millrace"."job_triggers" t
      WHERE t.queue_id = v_queue_id AND t.routing IS NOT NULL AND t.retired_at IS NULL AND NOT t.cancels
  LOOP
    v_horizon := ("millrace"."horizon"(v_trigger.stream_id)).o_horizon;
    v_routed := least(v_routed, v_horizon, "millrace"."next_event"(v_trigger.stream_id, v_trigger."offset"));
  END LOOP;
  DELETE FROM "millrace"."cancellations" c WHERE c.queue_id = v_queue_id AND c."offset" <= v_routed;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/send_messages.sql
-- Sends messages to a queue, in the caller's transaction. The queue is created with its first message. The arrays
-- are parallel to p_data, with one element per message; if an array is null, so are all its values. For priorities,
-- attempts, leases and backoffs, the first element applies to all messages without one, because sending the same
-- numbers a thousand times would cost more than the messages. If its tenant has taken the dedupe key of a message, the message
-- isn't sent: o_ids has the id of the one with the key, and o_sent doesn't contain its position. o_sent has the
-- positions (from 1) of the messages that were sent; null: all.
--
-- In the modes `replace` and `debounce`, a negative dedupe window is the longest wait, from the first of the replaced sends.
CREATE OR REPLACE FUNCTION "millrace"."send_messages"(
  p_queue text,
  p_data text[],
  p_types text[],
  p_keys text[],
  p_headers text[],
  p_priorities bigint[],
  p_delays_ms bigint[],
  p_times text[],
  p_max_attempts bigint[],
  p_lease_ms bigint[],
  p_backoff_base_ms bigint[],
  p_backoff_max_ms bigint[],
  p_backoff_factors double precision[],
  p_dedupe_keys text[],
  p_dedupe_windows_ms bigint[],
  p_dedupe_modes text[],
  OUT o_queue_id integer,
  OUT o_ids bigint[],
  OUT o_sent bigint[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan SET enable_seqscan = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_sequence regclass := '"millrace"."messages_id_seq"';
  v_ids bigint[];
  v_behind boolean[];
  v_taken bigint;
  v_has_duplicates boolean;
  -- the dedupe keys with their tenants
  v_keys text[];
  v_shared_keys_until timestamptz;
  v_is_job boolean;
  v_tenants text[];
  v_has_front boolean;
  v_offsets bigint[];
  v_reused bigint[];
  v_start_within interval;
  v_due_at timestamptz;
BEGIN
  -- See guard_sequences. A role with hand-picked grants may lack these two, and still has to be able to send.
  IF current_setting(btrim('"millrace"', '"') || '.sequences', true) IS DISTINCT FROM 'continued'
      AND has_function_privilege('"millrace"."continue_sequences"'::regproc::oid, 'EXECUTE') THEN
    PERFORM "millrace"."continue_sequences"(false);
  END IF;
  IF (pg_sequence_last_value(v_sequence) & 16383) + cardinality(p_data) > 16383
      AND has_function_privilege('"millrace"."mark_sequences"'::regproc::oid, 'EXECUTE') THEN
    PERFORM "millrace"."mark_sequences"();
  END IF;
  SELECT q.id, q.start_within_ms * interval '1 ms', q.shared_keys_until INTO o_queue_id, v_start_within, v_shared_keys_until
    FROM "millrace"."queues" q WHERE q.name = p_queue;
  o_queue_id := coalesce(o_queue_id, "millrace"."ensure_queue"(p_queue));
  IF starts_with(p_headers[1], '{"millrace-schedule"') AND p_dedupe_keys IS NULL THEN
    SELECT * INTO p_headers, p_dedupe_keys, p_dedupe_windows_ms, p_dedupe_modes
      FROM "millrace"."scheduled_options"(p_queue, o_queue_id, p_headers);
  END IF;
  -- before the ids are taken: see move_front
  LOCK TABLE "millrace"."messages" IN ROW EXCLUSIVE MODE;
  IF cardinality(p_data) = 1 THEN
    v_ids := ARRAY[nextval(v_sequence)];
  ELSE
    v_ids := ARRAY(SELECT nextval(v_sequence) FROM generate_series(1, cardinality(p_data)));
  END IF;
  o_ids := v_ids;
  IF strpos(array_to_string(p_headers, ''), '"millrace-tenant"') > 0 THEN
    v_tenants := ARRAY(SELECT unnest(p_headers)::json ->> 'millrace-tenant');
    -- an older snapshot may not show it
    v_has_front := current_setting('transaction_isolation') <> 'read committed'
      OR (SELECT f.rank FROM "millrace"."queue_fronts" f WHERE f.queue_id = o_queue_id ORDER BY f.rank LIMIT 1) IS NOT NULL;
  END IF;

  IF p_dedupe_keys IS NOT NULL THEN
    IF v_shared_keys_until > v_now THEN
      PERFORM "millrace"."assign_shared_keys"(o_queue_id, p_dedupe_keys, v_tenants);
    END IF;
    IF cardinality(p_dedupe_keys) = 1 THEN
      v_keys := ARRAY["millrace"."stored_dedupe_key"(p_dedupe_keys[1], v_tenants[1])];
    ELSE
      v_keys := ARRAY(SELECT "millrace"."stored_dedupe_key"(u.key, u.tenant) FROM unnest(p_dedupe_keys, v_tenants) AS u (key, tenant));
    END IF;
    -- a call that has given up its wait for the key counts from when it was made: see replace_messages
    IF p_dedupe_modes && '{replace,debounce}' THEN
      v_now := least(v_now, nullif(current_setting('millrace.called_at', true), '')::timestamptz);
    END IF;
    IF p_dedupe_modes && '{replace,debounce}' AND strpos(array_to_string(p_headers, ''), '"millrace-stream"') > 0 THEN
      v_offsets := ARRAY(
        SELECT CASE WHEN h.header ->> 'millrace-stream' IS NULL THEN 0 ELSE (h.header ->> 'millrace-offset')::bigint END
          FROM unnest(p_headers::json[]) AS h (header));
    END IF;
    INSERT INTO "millrace"."dedupe_keys" AS k (queue_id, key, message_id, expires_at, until_done, unless_failed, first_sent_at, event_offset)
      SELECT o_queue_id, d.key, v_ids[d.position], v_now + CASE WHEN d.window_ms < 0 THEN 86400000 ELSE d.window_ms END * interval '1 ms',
          d.mode NOT IN ('window', 'unlessFailed'), d.mode = 'unlessFailed',
          CASE WHEN d.mode IN ('replace', 'debounce') THEN v_now END, nullif(v_offsets[d.position], 0)
        FROM "millrace"."first_of_dedupe_keys"(v_keys, p_dedupe_windows_ms, p_dedupe_modes) d
      ON CONFLICT (queue_id, key) DO UPDATE
        SET message_id = excluded.message_id, expires_at = excluded.expires_at, until_done = excluded.until_done,
            unless_failed = excluded.unless_failed, first_sent_at = excluded.first_sent_at, event_offset = excluded.event_offset
        -- a run keeps its key past the window until it has ended: take_dedupe_keys looks at that
        WHERE k.expires_at <= v_now AND NOT k.until_done
          AND NOT (SELECT q.is_job FROM "millrace"."queues" q WHERE q.id = o_queue_id);
    GET DIAGNOSTICS v_taken = ROW_COUNT;
    v_has_duplicates := v_taken < cardinality(array_remove(v_keys, NULL));
    IF v_has_duplicates THEN
      IF v_taken < (SELECT count(DISTINCT u.key) FROM unnest(v_keys) AS u (key)) THEN
        PERFORM "millrace"."take_dedupe_keys"(o_queue_id, v_ids, v_keys, p_dedupe_windows_ms, p_dedupe_modes);
        IF p_dedupe_modes && '{replace,debounce}' THEN
          v_ids := "millrace"."replace_messages"(p_queue, o_queue_id, v_now, v_ids, v_keys, p_dedupe_windows_ms, p_dedupe_modes, v_offsets);
          v_reused := ARRAY(SELECT u.id FROM unnest(v_ids, o_ids) AS u (id, drawn) WHERE u.id <> u.drawn);
        END IF;
      END IF;
    END IF;
    IF 0 > ANY (p_dedupe_windows_ms) THEN
      p_times := ARRAY(
        SELECT CASE WHEN u.window_ms < 0 THEN to_json(least(coalesce(u.at::timestamptz, v_now + u.delay_ms * interval '1 ms', v_now),
            (SELECT k.first_sent_at FROM "millrace"."dedupe_keys" k WHERE k.queue_id = o_queue_id AND k.key = u.key) - u.window_ms * interval '1 ms'
          )) #>> '{}' ELSE u.at END
          FROM unnest(v_keys, p_dedupe_windows_ms, p_delays_ms, p_times) AS u (key, window_ms, delay_ms, at));
    END IF;
    IF v_has_duplicates THEN
      o_ids := ARRAY(
        SELECT coalesce(k.message_id, v_ids[u.position])
          FROM unnest(v_keys) WITH ORDINALITY AS u (key, position)
          LEFT JOIN LATERAL (
            SELECT k.message_id FROM "millrace"."dedupe_keys" k WHERE k.queue_id = o_queue_id AND k.key = u.key OFFSET 0) k ON true
          ORDER BY u.position
      );
      o_sent := ARRAY(
        SELECT u.position FROM unnest(v_ids, o_ids) WITH ORDINALITY AS u (drawn, id, position)
          WHERE u.drawn = u.id
          ORDER BY u.position
      );
    END IF;
  END IF;

  -- All messages after the first one with the same key are blocked immediately. They are committed together, so
  -- whoever settles the first one finds them. Where keys have no order, claims decide instead.
  IF cardinality(p_data) > 1 AND array_remove(p_keys, NULL) <> '{}' THEN
    IF NOT EXISTS (
      SELECT FROM "millrace"."queues" q WHERE q.id = o_queue_id AND "millrace"."key_places"(q.key_concurrency, q.key_order) IS NOT NULL
    ) THEN
      v_behind := ARRAY(
        SELECT k.key IS NOT NULL AND row_number() OVER (PARTITION BY k.key, k.sent ORDER BY k.position) > 1
          FROM (
            SELECT u.key, u.position, o_ids[u.position] = v_ids[u.position] AS sent
              FROM unnest(p_keys) WITH ORDINALITY AS u (key, position)
          ) k
          ORDER BY k.position
      );
    END IF;
  END IF;
  -- For a single message, the plain INSERT takes much less time. Change both together.
  IF cardinality(p_data) = 1 AND o_ids = v_ids THEN
    v_due_at := nullif(greatest(coalesce(p_times[1]::timestamptz, v_now + p_delays_ms[1] * interval '1 ms'), v_now), v_now);
    INSERT INTO "millrace"."messages" (id, due_at, queue_id, state, priority, attempts, max_attempts, lease_ms,
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, tenant, stamp, start_by)
      VALUES (v_ids[1], v_due_at, o_queue_id, CASE WHEN v_due_at IS NOT NULL THEN 'delayed' ELSE 'ready' END,
        coalesce(p_priorities[1], 0), 0, p_max_attempts[1], p_lease_ms[1], p_backoff_base_ms[1], p_backoff_max_ms[1],
        p_backoff_factors[1], v_now, p_types[1], p_keys[1], p_data[1]::json, p_headers[1]::json, coalesce(v_tenants[1], ''),
        CASE WHEN v_due_at IS NOT NULL OR v_has_front AND v_tenants[1] <> '' THEN v_ids[1] END,
        CASE WHEN v_start_within IS NOT NULL AND p_headers[1]::json ->> 'millrace-failed-run' IS NULL
          THEN coalesce(v_due_at, v_now) + v_start_within END);
  ELSE
    INSERT INTO "millrace"."messages" (id, due_at, queue_id, state, priority, attempts, max_attempts, lease_ms,
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, tenant, stamp, start_by)
      SELECT v_ids[u.position], w.due_at, o_queue_id,
          CASE
            WHEN v_behind[u.position] THEN 'blocked'
            WHEN w.due_at IS NOT NULL THEN 'delayed'
            ELSE 'ready'
          END,
          coalesce(u.priority, p_priorities[1], 0), 0,
          coalesce(u.max_attempts, p_max_attempts[1]), coalesce(u.lease_ms, p_lease_ms[1]),
          coalesce(u.backoff_base_ms, p_backoff_base_ms[1]), coalesce(u.backoff_max_ms, p_backoff_max_ms[1]),
          coalesce(u.backoff_factor, p_backoff_factors[1]), v_now, u.type, u.key, u.data::json, u.headers::json,
          coalesce(u.tenant, ''), CASE WHEN w.due_at IS NOT NULL OR v_has_front AND u.tenant <> '' THEN v_ids[u.position] END,
          CASE WHEN v_start_within IS NOT NULL AND u.headers::json ->> 'millrace-failed-run' IS NULL
            THEN coalesce(w.due_at, v_now) + v_start_within END
        FROM unnest(p_data, p_types, p_keys, p_headers, v_tenants, p_priorities, p_delays_ms, p_times, p_max_attempts,
          p_lease_ms, p_backoff_base_ms, p_backoff_max_ms, p_backoff_factors) WITH ORDINALITY
          AS u (data, type, key, headers, tenant, priority, delay_ms, at, max_attempts,
          lease_ms, backoff_base_ms, backoff_max_ms, backoff_factor, position)
        CROSS JOIN LATERAL (
          SELECT CASE WHEN d.at > v_now THEN d.at END AS due_at
            FROM (SELECT coalesce(u.at::timestamptz, v_now + u.delay_ms * interval '1 ms') AS at) d
        ) w
        WHERE o_ids[u.position] = v_ids[u.position];
  END IF;
  IF v_reused <> '{}' THEN
    -- each may be the first of its key, and this stamps them: see move_front
    UPDATE "millrace"."messages" m SET state = 'ready' WHERE m.id = ANY (v_reused);
  END IF;

  -- runs are found by their tenant and their dedupe key, which messages have no index for
  IF v_tenants IS NULL AND p_dedupe_keys IS NULL THEN
    RETURN;
  END IF;
  v_is_job := (SELECT q.is_job FROM "millrace"."queues" q WHERE q.id = o_queue_id);
  IF v_is_job OR v_tenants IS NOT NULL THEN
    INSERT INTO "millrace"."runs" (id, queue_id, tenant, dedupe_key)
      SELECT u.id, o_queue_id, u.tenant, u.dedupe_key
        FROM unnest(v_ids, o_ids, v_tenants, p_dedupe_keys) AS u (drawn, id, tenant, dedupe_key)
        WHERE u.drawn = u.id AND (v_is_job AND u.dedupe_key IS NOT NULL OR u.tenant IS NOT NULL);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/send.sql
-- Sends messages outside a transaction, in one round trip: send, COMMIT, and only then wake. See `publish` for the
-- reason. Inside a transaction, this raises 2D000: call `send_messages` and `wake_queue` instead.
CREATE OR REPLACE PROCEDURE "millrace"."send"(
  p_queue text,
  p_data text[],
  p_types text[],
  p_keys text[],
  p_headers text[],
  p_priorities bigint[],
  p_delays_ms bigint[],
  p_times text[],
  p_max_attempts bigint[],
  p_lease_ms bigint[],
  p_backoff_base_ms bigint[],
  p_backoff_max_ms bigint[],
  p_backoff_factors double precision[],
  p_dedupe_keys text[],
  p_dedupe_windows_ms bigint[],
  p_dedupe_modes text[],
  INOUT o_queue_id integer DEFAULT NULL,
  INOUT o_ids bigint[] DEFAULT NULL,
  INOUT o_sent bigint[] DEFAULT NULL
)
LANGUAGE plpgsql AS $$
DECLARE
  v_lock_timeout CONSTANT pg_catalog.text := pg_catalog.current_setting('lock_timeout');
  v_called_at CONSTANT pg_catalog.text := pg_catalog.current_setting('millrace.called_at', true);
BEGIN
  IF pg_catalog.current_setting('transaction_isolation') OPERATOR(pg_catalog.<>) 'read committed' THEN
    COMMIT;
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
  END IF;
  IF "millrace"."announce_wake"('queue', p_queue) THEN
    SET LOCAL synchronous_commit = off;
    SET LOCAL lock_timeout TO DEFAULT;
    COMMIT AND CHAIN;
  END IF;
  IF pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.=) 'off' THEN
    SET LOCAL synchronous_commit = on;
  END IF;
  -- The call's arguments may have set it for the transaction, which a commit above has ended. It never applies to a commit.
  IF pg_catalog.current_setting('lock_timeout') OPERATOR(pg_catalog.<>) v_lock_timeout THEN
    PERFORM pg_catalog.set_config('lock_timeout', v_lock_timeout, true);
  END IF;
  IF v_called_at OPERATOR(pg_catalog.<>) '' THEN
    PERFORM pg_catalog.set_config('millrace.called_at', v_called_at, true);
  END IF;
  SELECT s.o_queue_id, s.o_ids, s.o_sent INTO o_queue_id, o_ids, o_sent
    FROM "millrace"."send_messages"(p_queue, p_data, p_types, p_keys, p_headers, p_priorities, p_delays_ms,
      p_times, p_max_attempts, p_lease_ms, p_backoff_base_ms, p_backoff_max_ms, p_backoff_factors,
      p_dedupe_keys, p_dedupe_windows_ms, p_dedupe_modes) s;
  SET LOCAL lock_timeout TO DEFAULT;
  COMMIT AND CHAIN;
  -- Also if there are only duplicates, because the call that sent them may have ended before this.
  IF pg_catalog.cardinality(o_ids) OPERATOR(pg_catalog.>) 0 THEN
    SET LOCAL synchronous_commit = off;
    PERFORM "millrace"."wake_queue"(o_queue_id);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/send_one.sql
-- Sends one message in the caller's transaction, and wakes workers: see wake_after_write. It does what send_messages does, in
-- half the time, and leaves everything unusual to it. Change both together. The headers are a caller's, so none of them steers a run.
--
-- Returns JSON: the transaction's id, the result of wake_after_write, the queue's id, the message's id, and whether it is a
-- duplicate. As one text, that needs no query around the call, which Postgres would have to plan.
CREATE OR REPLACE FUNCTION "millrace"."send_one"(
  p_queue text,
  p_data text,
  p_type text,
  p_key text,
  p_headers text,
  p_priority bigint,
  p_delay_ms bigint,
  p_at text,
  p_max_attempts bigint,
  p_lease_ms bigint,
  p_backoff_base_ms bigint,
  p_backoff_max_ms bigint,
  p_backoff_factor double precision,
  p_dedupe_key text,
  p_dedupe_window_ms bigint,
  p_dedupe_mode text,
  p_waker text
) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET enable_seqscan = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_queue_id integer;
  v_is_job boolean;
  v_start_within interval;
  v_shared_keys_until timestamptz;
  v_id bigint;
  v_due_at timestamptz;
  v_headers json;
  v_tenant text;
  v_is_stamped boolean;
  v_is_duplicate boolean;
BEGIN
  <<usual>>
  BEGIN
    -- if the sequence needs a jump or a mark, send_messages sees to that
    SELECT q.id, q.is_job, q.start_within_ms * interval '1 ms', q.shared_keys_until
      INTO v_queue_id, v_is_job, v_start_within, v_shared_keys_until FROM "millrace"."queues" q
      WHERE q.name = p_queue AND current_setting(btrim('"millrace"', '"') || '.sequences', true) = 'continued'
        AND pg_sequence_last_value('"millrace"."messages_id_seq"') & 16383 < 16383;
    EXIT usual WHEN NOT FOUND OR p_dedupe_window_ms < 0;
    -- before the id is taken: see move_front
    LOCK TABLE "millrace"."messages" IN ROW EXCLUSIVE MODE;
    v_id := nextval('"millrace"."messages_id_seq"');
    -- Postgres sets up each expression anew in each transaction, so a plain message skips them all
    IF NOT (p_headers, p_dedupe_key, p_at, p_delay_ms) IS NULL THEN
      v_headers := p_headers::json;
      v_tenant := v_headers ->> 'millrace-tenant';
      IF p_dedupe_key IS NOT NULL THEN
        IF v_tenant IS NOT NULL AND v_shared_keys_until > v_now THEN
          -- see assign_shared_keys
          PERFORM FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_queue_id AND k.key = p_dedupe_key;
          EXIT usual WHEN FOUND;
          -- A stamp is never wrong, and saving the look for a front below pays for this one.
          v_is_stamped := true;
        END IF;
        INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done, unless_failed, first_sent_at)
          VALUES (v_queue_id, "millrace"."stored_dedupe_key"(p_dedupe_key, v_tenant), v_id, v_now + p_dedupe_window_ms * interval '1 ms',
            p_dedupe_mode NOT IN ('window', 'unlessFailed'), p_dedupe_mode = 'unlessFailed',
            CASE WHEN p_dedupe_mode IN ('replace', 'debounce') THEN v_now END)
          ON CONFLICT DO NOTHING;
        EXIT usual WHEN NOT FOUND;
      END IF;
      IF NOT (p_at, p_delay_ms) IS NULL THEN
        v_due_at := nullif(greatest(coalesce(p_at::timestamptz, v_now + p_delay_ms * interval '1 ms'), v_now), v_now);
        v_is_stamped := v_is_stamped OR v_due_at IS NOT NULL;
      END IF;
      IF v_tenant <> '' AND v_is_stamped IS NOT TRUE THEN
        v_is_stamped := current_setting('transaction_isolation') <> 'read committed'
          OR (SELECT f.rank FROM "millrace"."queue_fronts" f WHERE f.queue_id = v_queue_id ORDER BY f.rank LIMIT 1) IS NOT NULL;
      END IF;
      IF v_tenant IS NOT NULL OR v_is_job AND p_dedupe_key IS NOT NULL THEN
        INSERT INTO "millrace"."runs" (id, queue_id, tenant, dedupe_key) VALUES (v_id, v_queue_id, v_tenant, p_dedupe_key);
      END IF;
    END IF;
    INSERT INTO "millrace"."messages" (id, due_at, queue_id, state, priority, attempts, max_attempts, lease_ms,
        backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, type, key, data, headers, tenant, stamp, start_by)
      VALUES (v_id, v_due_at, v_queue_id, CASE WHEN v_due_at IS NOT NULL THEN 'delayed' ELSE 'ready' END, p_priority, 0, p_max_attempts,
        p_lease_ms, p_backoff_base_ms, p_backoff_max_ms, p_backoff_factor, v_now, p_type, p_key, p_data::json, v_headers,
        coalesce(v_tenant, ''), CASE WHEN v_is_stamped THEN v_id END, coalesce(v_due_at, v_now) + v_start_within);
    v_is_duplicate := false;
  END;
  IF v_is_duplicate IS NULL THEN
    SELECT s.o_queue_id, s.o_ids[1], s.o_sent IS NOT DISTINCT FROM '{}' INTO v_queue_id, v_id, v_is_duplicate
      FROM "millrace"."send_messages"(p_queue, ARRAY[p_data], ARRAY[p_type], ARRAY[p_key], ARRAY[p_headers], ARRAY[p_priority],
        ARRAY[p_delay_ms], ARRAY[p_at], ARRAY[p_max_attempts], ARRAY[p_lease_ms], ARRAY[p_backoff_base_ms], ARRAY[p_backoff_max_ms],
        ARRAY[p_backoff_factor], CASE WHEN p_dedupe_key IS NOT NULL THEN ARRAY[p_dedupe_key] END, ARRAY[p_dedupe_window_ms],
        ARRAY[p_dedupe_mode]) s;
  END IF;
  RETURN json_build_array(pg_current_xact_id(), "millrace"."wake_after_write"('queue', p_queue, v_queue_id, p_waker), v_queue_id, v_id,
    v_is_duplicate);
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
  v_data text := "millrace"."storable_json"(CASE WHEN NOT data_is_null THEN data END, data_type);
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
-- From drizzle/functions/jobs/settle_early.sql
-- The part of route_chosen for the events that start_early has had. Their runs get the options that were chosen now, or are
-- cancelled. Returns the choices that are left for start_chosen.
--
-- It only waits for a run to cancel it: the transaction that has signalled one may need the trigger next. decide_run
-- gives a busy run its options, like one that `runOptions` has failed for.
--
-- But decide_run only sees a run once it is claimed, and an outdated delay or key can put that off for long. So this first tries
-- for 200 ms to lock all runs whose key changes, or whose delay gets over a second shorter. It holds no run while it sleeps.
--
-- @param p_trigger a row of job_triggers
-- @param p_through with p_ahead, the events of the page. Those without a choice are skipped
CREATE OR REPLACE FUNCTION "millrace"."settle_early"(p_trigger record, p_choices jsonb, p_through bigint, p_ahead bigint[]) RETURNS jsonb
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
    UPDATE "millrace"."dedupe_keys" k SET event_offset = greatest(k.event_offset, v_event."offset")
      WHERE v_event."dedupeMode" IN ('replace', 'debounce') AND k.queue_id = p_trigger.queue_id AND k.key = v_key
        AND k.message_id + 0 > v_event.id AND (SELECT n.run_id FROM "millrace"."run_events" n WHERE n.run_id = k.message_id) IS NULL;
    IF FOUND THEN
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
      PERFORM "millrace"."resend_run"(v_run, v_event.choice);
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
-- From drizzle/functions/jobs/start_chosen.sql
-- The part of route_chosen that creates runs, like route_to_job. Some end at once: those that a later event has cancelled (J7),
-- and those whose `runOptions` has failed (J6). They are sent without their keys, so that they wait for no other run.
--
-- @param p_trigger a row of job_triggers
CREATE OR REPLACE FUNCTION "millrace"."start_chosen"(p_trigger record, p_choices jsonb) RETURNS void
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
      CASE WHEN v_group.cancelled_by IS NULL THEN v_group.choices ELSE ARRAY(SELECT unnest(v_group.choices) - 'key') END);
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
-- From drizzle/functions/tenants/suspend_tenant.sql
-- Suspends or resumes a tenant. This marks each of its webhooks, which keep their own state. Returns the webhooks
-- that are currently being delivered to, at most 100. Null: there is no such tenant to resume. p_by is for audit_webhooks.
CREATE OR REPLACE FUNCTION "millrace"."suspend_tenant"(p_tenant text, p_suspended boolean, p_by json) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_erasing boolean;
  v_ids text[];
  v_changed record;
BEGIN
  PERFORM "millrace"."assert_resident"(ARRAY[p_tenant]);
  IF p_suspended THEN
    INSERT INTO "millrace"."tenants" (name) VALUES (p_tenant) ON CONFLICT DO NOTHING;
  END IF;
  UPDATE "millrace"."tenants" t
    SET suspended_at = CASE WHEN p_suspended THEN coalesce(t.suspended_at, clock_timestamp()) END
    WHERE t.name = p_tenant
    RETURNING t.erasing_since IS NOT NULL INTO v_erasing;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  IF v_erasing THEN
    RAISE EXCEPTION 'the tenant is being erased' USING ERRCODE = 'MR005';
  END IF;
  v_ids := ARRAY(SELECT w.o_id FROM "millrace"."webhooks_of_tenants"(ARRAY[p_tenant]) w);
  WITH changed AS (
    UPDATE "millrace"."webhooks" w SET suspended = p_suspended, updated_at = clock_timestamp()
      WHERE w.id = ANY (v_ids) AND w.suspended <> p_suspended RETURNING w.id, w.stream_id, w.tenant
  )
  SELECT array_agg(c.id) AS ids, array_agg(c.stream_id) AS stream_ids, array_agg(c.tenant) AS tenants INTO v_changed FROM changed c;
  PERFORM "millrace"."audit_webhooks"('webhook.updated', p_by, '{suspended}', v_changed.ids, v_changed.stream_ids, v_changed.tenants, NULL);
  PERFORM "millrace"."wake_webhook"(w.id) FROM "millrace"."webhooks" w
    WHERE w.id = ANY (v_ids) AND (NOT p_suspended OR w.lease_until > clock_timestamp());
  RETURN ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids) AND w.lease_until > clock_timestamp() LIMIT 100);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/sweep_queues.sql
-- Cleans up what claims haven't: expired leases in queues without workers, finished messages and runs after their retention,
-- and expired dedupe keys. At most p_limit of each kind and queue; o_more means that there is more left. It never
-- waits for a lock. In a database of another environment than p_environment, it does nothing.
CREATE OR REPLACE FUNCTION "millrace"."sweep_queues"(
  p_limit integer,
  p_environment text,
  OUT o_released bigint,
  OUT o_died bigint,
  OUT o_removed bigint,
  OUT o_forgotten bigint,
  OUT o_more boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_queue_id integer;
  v_swept record;
  v_count bigint;
  v_has_refusals CONSTANT boolean := "millrace"."has_refusals"();
BEGIN
  o_released := 0;
  o_died := 0;
  o_removed := 0;
  o_more := false;
  o_forgotten := 0;
  IF NOT EXISTS (
    SELECT FROM "millrace"."installation" i
      WHERE "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment)
  ) THEN
    RETURN;
  END IF;
  PERFORM "millrace"."end_lost_transactions"(NULL);
  FOR v_queue_id IN SELECT q.id FROM "millrace"."queues" q ORDER BY q.id LOOP
    CONTINUE WHEN v_has_refusals AND NOT "millrace"."passes_alone"(
      'sweep', v_queue_id::text, 'SELECT "millrace"."sweep_queue"($1::integer, $2[1]::integer)', ARRAY[p_limit]);
    v_swept := "millrace"."sweep_queue"(v_queue_id, p_limit);
    o_released := o_released + v_swept.o_released;
    o_died := o_died + v_swept.o_died;
    o_removed := o_removed + v_swept.o_removed;
    o_more := o_more OR v_swept.o_more;
  END LOOP;
  -- claims do this too, but a queue may have gone quiet. The front of a shared limit stays, because its line is found by it.
  PERFORM "millrace"."move_front"(f.queue_id) FROM "millrace"."queue_fronts" f
    WHERE f.queue_id >= 0 AND NOT (SELECT "millrace"."has_old_snapshot"());
  -- Keys that are valid until their message is done, as those of runs are at least, are checked again after a day.
  WITH expired AS MATERIALIZED (
    SELECT e.ctid AS row, (e.until_done OR (SELECT q.is_job FROM "millrace"."queues" q WHERE q.id = e.queue_id)) AND (
        SELECT m.id FROM "millrace"."messages" m WHERE m.id = e.message_id AND m.queue_id = e.queue_id AND m.state <> 'done'
      ) IS NOT NULL AS held
      FROM "millrace"."dedupe_keys" e
      WHERE e.expires_at <= v_now
      ORDER BY e.expires_at
      LIMIT p_limit
      FOR UPDATE SKIP LOCKED
  ), kept AS (
    UPDATE "millrace"."dedupe_keys" k SET expires_at = v_now + interval '1 day', until_done = true,
        -- as in assign_shared_keys, because senders only call that for a time
        key = coalesce((
          SELECT s.key FROM "millrace"."runs" r, "millrace"."stored_dedupe_key"(r.dedupe_key, r.tenant) AS s (key)
            WHERE r.id = k.message_id AND r.dedupe_key || '' = k.key
              AND (SELECT o.key FROM "millrace"."dedupe_keys" o WHERE o.queue_id = k.queue_id AND o.key = s.key) IS NULL), k.key)
      WHERE k.ctid = ANY (ARRAY(SELECT e.row FROM expired e WHERE e.held))
  ), gone AS (
    DELETE FROM "millrace"."dedupe_keys" k
      WHERE k.ctid = ANY (ARRAY(SELECT e.row FROM expired e WHERE NOT e.held))
  )
  SELECT count(*) FILTER (WHERE NOT e.held), o_more OR count(*) >= p_limit INTO o_forgotten, o_more FROM expired e;
  DELETE FROM "millrace"."dedupe_tenants" t WHERE t.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."dedupe_tenants" o WHERE o.expires_at <= v_now ORDER BY o.expires_at LIMIT p_limit FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS v_count = ROW_COUNT;
  o_more := o_more OR v_count >= p_limit;
  DELETE FROM "millrace"."paces" p WHERE p.next_at < v_now - interval '1 minute';
  -- take_blocked leaves these when the last blocked messages of a key go in another way
  DELETE FROM "millrace"."blocked_priorities" p WHERE p.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."queues" q CROSS JOIN LATERAL (
      SELECT o.ctid FROM "millrace"."blocked_priorities" o
        WHERE o.queue_id = q.id AND (
          SELECT b.id FROM "millrace"."messages" b WHERE b.queue_id = q.id AND b.state = 'blocked' ORDER BY b.key DESC, b.id LIMIT 1) IS NULL
        LIMIT p_limit FOR UPDATE SKIP LOCKED) o));
  GET DIAGNOSTICS v_count = ROW_COUNT;
  o_more := o_more OR v_count >= p_limit;
  DELETE FROM "millrace"."stopping_runs" s WHERE s.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."stopping_runs" o WHERE o.until < v_now - interval '1 minute'
      ORDER BY o.until LIMIT p_limit FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS v_count = ROW_COUNT;
  o_more := o_more OR v_count >= p_limit;
  -- their runs were cancelled
  DELETE FROM "millrace"."limit_waits" w WHERE w.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."limit_waits" o
      WHERE o.due_at < v_now - interval '1 hour' AND o.run_id IS NOT NULL LIMIT p_limit FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS v_count = ROW_COUNT;
  o_more := o_more OR v_count >= p_limit;
  o_more := "millrace"."forget_starts"(p_limit) OR o_more;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/unrouted_through.sql
-- Whether events that wait for a job's `runOptions` may give a dedupe key to a new run (R26). Returns the offset up to which
-- they have to be routed first; null: locate_run has the answer. Both use the snapshot of the caller's statement. The
-- events of the caller's own transaction don't count.
--
-- @param p_dedupe_key with its tenant, if the call has one: see stored_dedupe_key
-- @param p_through an earlier result, so that later events don't count; null: all count
CREATE OR REPLACE FUNCTION "millrace"."unrouted_through"(p_queue text, p_dedupe_key text, p_through bigint) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_trigger record;
  v_queue_id integer;
  v_through bigint;
  v_starts boolean := false;
  v_cancels boolean := false;
BEGIN
  FOR v_trigger IN
    SELECT t.queue_id, t.cancels, t."offset", t AS whole, least(h.head, p_through) AS through FROM "millrace"."job_triggers" t
      CROSS JOIN LATERAL (
        SELECT e."offset" AS head FROM "millrace"."events" e WHERE e.stream_id = t.stream_id AND e."offset" > t."offset" ORDER BY e."offset" DESC LIMIT 1) h
      WHERE t.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_queue)
        AND t.routing IS NOT NULL AND t.retired_at IS NULL AND least(h.head, p_through) > t."offset"
  LOOP
    CONTINUE WHEN "millrace"."waiting_offsets"(v_trigger.whole, v_trigger."offset", v_trigger.through, 1, false) = '{}';
    v_queue_id := v_trigger.queue_id;
    v_through := greatest(v_through, v_trigger.through);
    v_starts := v_starts OR NOT v_trigger.cancels;
    v_cancels := v_cancels OR v_trigger.cancels;
  END LOOP;
  IF NOT v_starts OR NOT (SELECT j.declaration ? 'hasRunOptions' FROM "millrace"."jobs" j WHERE j.queue_id = v_queue_id) THEN
    RETURN NULL;
  END IF;
  -- While the key is taken, its events are duplicates, unless they replace the run or a cancellation frees it.
  IF NOT v_cancels AND EXISTS (
    SELECT FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_queue_id AND k.key = p_dedupe_key AND k.first_sent_at IS NULL
      AND (NOT k.until_done AND NOT k.unless_failed AND k.expires_at > clock_timestamp()
        OR (SELECT m.state FROM "millrace"."messages" m WHERE m.id = k.message_id) <> 'done')
  ) THEN
    RETURN NULL;
  END IF;
  RETURN v_through;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/wake_for_formats.sql
-- What a forwarder does for the formats that it lacks (W11): it finds their webhooks with new events as a drain does, and then
-- the apps to wake. src/runtime/node/wake-for-formats.ts describes the result.
CREATE OR REPLACE FUNCTION "millrace"."wake_for_formats"(p_format_keys text[]) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
  v_formats text[] := "millrace"."known_formats"(p_format_keys);
  v_streams integer[];
  v_filled record;
  v_apps record;
BEGIN
  v_streams := ARRAY(
    SELECT DISTINCT f.stream_id FROM "millrace"."webhook_formats" f
      CROSS JOIN LATERAL (SELECT d.state, d.url FROM "millrace"."deployments" d WHERE d.id = f.deployment_id OFFSET 0) d
      WHERE "millrace"."format_key"(f.stream_id, f.name) <> ALL (v_formats) AND d.state = 'current' AND d.url IS NOT NULL);
  IF v_streams = '{}' THEN
    RETURN NULL;
  END IF;
  -- if Postgres crashes and forgets this call, the next one finds the same work
  PERFORM set_config('synchronous_commit', 'off', true);
  SELECT * INTO v_filled FROM "millrace"."refresh_backlog"(v_streams, interval '36 hours', '{}');
  SELECT * INTO v_apps FROM "millrace"."apps_to_wake"(v_formats, NULL, interval '0.25 seconds');
  RETURN json_build_object('streamIds', v_streams, 'urls', v_apps.o_urls, 'nextDueInMs', least(
    ceil(extract(epoch FROM v_apps.o_next_at - clock_timestamp()) * 1000),
    CASE WHEN v_filled.o_more THEN 0 WHEN v_filled.o_held THEN 1000 END));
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
