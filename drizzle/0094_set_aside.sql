-- Compatible with processes that know 0080_log_answers.
CREATE TABLE "millrace"."set_aside" (
	"since" timestamp with time zone NOT NULL,
	"refused_at" timestamp with time zone NOT NULL,
	"retry_at" timestamp with time zone NOT NULL,
	"kind" text NOT NULL,
	"name" text NOT NULL,
	"sql_state" text,
	"table_name" text,
	"constraint_name" text,
	CONSTRAINT "set_aside_kind_name_pk" PRIMARY KEY("kind","name")
);
--> statement-breakpoint
ALTER TABLE "millrace"."queued_changes" ALTER COLUMN "name" DROP NOT NULL;
--> statement-breakpoint
ALTER TABLE "millrace"."queued_changes" ADD COLUMN "headers" text;
--> statement-breakpoint
ALTER TABLE "millrace"."queued_changes" ADD COLUMN "idempotency_key" text;
--> statement-breakpoint
ALTER TABLE "millrace"."queued_changes" ADD COLUMN "content_hash" text;
--> statement-breakpoint
CREATE INDEX "set_aside_retry" ON "millrace"."set_aside" USING btree ("retry_at");
--> statement-breakpoint
CREATE INDEX "queued_changes_idempotency_key" ON "millrace"."queued_changes" USING btree ("idempotency_key","stream") WHERE idempotency_key is not null;
--> statement-breakpoint
-- From drizzle/functions/base/cut_text.sql
-- Like `left`. In SQL_ASCII, that counts bytes, and no client could read a text that ends with half a character.
CREATE OR REPLACE FUNCTION "millrace"."cut_text"(p_text text, p_length integer) RETURNS text
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF getdatabaseencoding() <> 'SQL_ASCII' OR length(p_text) <= p_length THEN
    RETURN left(p_text, p_length);
  END IF;
  RETURN regexp_replace(left(p_text, p_length + 1), E'[^\\x80-\\xbf][\\x80-\\xbf]*$', '');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/fan_out_outcome.sql
-- The result and the error with which the step of a fan-out ends. src/work/steps/call-many.ts reads them.
CREATE OR REPLACE FUNCTION "millrace"."fan_out_outcome"(p_id bigint, OUT o_result json, OUT o_error text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_fan_out record;
BEGIN
  SELECT f.bytes, f.failed + f.cancelled > 0 AND NOT f.all_settled AS has_failed INTO v_fan_out FROM "millrace"."fan_outs" f WHERE f.id = p_id;
  IF v_fan_out.bytes > 16777216 THEN
    o_result := 'null';
    o_error := 'the sum of all results is over the limit of 16777216 bytes. Let the called job store its result, and return an id';
  ELSIF v_fan_out.has_failed THEN
    SELECT c.result, format('inputs[%s]: %s', c.index, c.error) INTO o_result, o_error
      FROM unnest('{failed,cancelled}'::text[]) AS u (state) CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."fan_out_children" c WHERE c.state = u.state AND c.fan_out_id = p_id ORDER BY c.index LIMIT 1) c
      LIMIT 1;
  ELSE
    -- Failures are shortened once they have used their room, so that every child may fail.
    SELECT '[' || string_agg(CASE WHEN c.state = 'succeeded' THEN concat('[', c.result, ']')
          WHEN c.used <= least(4194304, (16777216 - v_fan_out.bytes) / 2)
            THEN concat('{"error":', to_json(c.error), ',"cause":' || c.result::text, '}')
          ELSE concat('{"error":', to_json("millrace"."cut_text"(c.error, 100)), '}') END, ',' ORDER BY c.index) || ']'
      INTO o_result
      FROM (
        SELECT c.index, c.state, c.result, c.error,
            sum(octet_length(to_json(c.error)::text) + coalesce(octet_length(c.result::text) + 9, 0))
              OVER (ORDER BY c.index ROWS UNBOUNDED PRECEDING) AS used
          FROM "millrace"."fan_out_children" c WHERE c.fan_out_id = p_id) c;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/end_lost_transactions.sql
-- Ends the sessions whose open transaction belongs to a run's lease that is over (R28). A frozen or lost worker can't roll back, so
-- its locks would stay. src/work/steps/mark-transaction.ts puts the lease into application_name. It never waits.
--
-- A cancelled run's lease lasts as long as stopping_runs says. One that has only expired can still be renewed, and only counts in
-- p_queue_id, whose expired leases the caller is ending (null: none). It couldn't end this one, perhaps because of the transaction's
-- own locks. That is spared while Postgres works for it, and while somebody else's lock keeps the lease from being renewed.
CREATE OR REPLACE FUNCTION "millrace"."end_lost_transactions"(p_queue_id integer) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_pattern text := '^run [0-9]{1,18} of millrace ' || left(encode(sha256(convert_to('"millrace"', 'UTF8')), 'hex'), 12) || ' .{8}( .+)?$';
  v_open record;
  v_message record;
  v_own_role text := current_setting('role');
  v_role text;
BEGIN
  PERFORM pg_stat_clear_snapshot();
  FOR v_open IN
    SELECT a.pid, a.application_name AS mark, split_part(a.application_name, ' ', 2)::bigint AS id,
        split_part(a.application_name, ' ', 6) AS lease, a.state = 'active' AND a.wait_event_type IS DISTINCT FROM 'Client' AS is_working
      FROM pg_stat_get_activity(NULL) a
      WHERE a.datid = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database())
        AND a.application_name ~ v_pattern AND a.pid <> pg_backend_pid()
        -- an older snapshot may not show its lease yet
        AND (current_setting('transaction_isolation') = 'read committed' OR a.xact_start < now())
  LOOP
    SELECT m.queue_id, m.due_at, m.xmax AS locker INTO v_message FROM "millrace"."messages" m
      WHERE m.id = v_open.id AND left(m.lease_token::text, 8) = v_open.lease;
    IF FOUND THEN
      CONTINUE WHEN v_message.queue_id IS DISTINCT FROM p_queue_id OR v_message.due_at > clock_timestamp() OR v_open.is_working;
      CONTINUE WHEN EXISTS (
        SELECT FROM pg_locks l WHERE l.transactionid = v_message.locker AND l.granted
          AND l.pid <> v_open.pid AND v_open.pid <> ALL (pg_blocking_pids(l.pid)));
    ELSE
      CONTINUE WHEN EXISTS (
        SELECT FROM "millrace"."stopping_runs" s
          WHERE s.until > now() AND s.run_id = v_open.id AND left(s.lease::text, 8) = v_open.lease);
    END IF;
    -- it may have finished meanwhile, and its session may serve somebody else
    PERFORM pg_stat_clear_snapshot();
    -- after ALTER ROLE ... SET role, only the login itself may end its sessions
    FOREACH v_role IN ARRAY ARRAY[v_own_role, 'none'] LOOP
      BEGIN
        IF v_role <> v_own_role THEN PERFORM set_config('role', v_role, true); END IF;
        PERFORM pg_terminate_backend(a.pid) FROM pg_stat_get_activity(v_open.pid) a WHERE a.application_name = v_open.mark;
        IF v_role <> v_own_role THEN PERFORM set_config('role', v_own_role, true); END IF;
        EXIT;
      EXCEPTION WHEN insufficient_privilege THEN
        -- the caller's own work goes on, and a worker with the session's role can end it
        NULL;
      END;
    END LOOP;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/limit_claim.sql
-- Applies the limits of a queue to a claim of p_limit messages. Returns how many it can take, and what limits it
-- (`paused`, `target`: the target was changed, `concurrency` or `rate`). From here on, claims of the queue take
-- turns, so that together they stay within the limits. Sending and settling never wait for them.
--
-- With a rate limit, each message has its own start time, o_gap after the previous one. o_next_at is the time of
-- the next one: see next_starts.
CREATE OR REPLACE FUNCTION "millrace"."limit_claim"(
  p_queue_id integer,
  p_limit integer,
  p_ahead_ms integer,
  p_target_version integer,
  OUT o_limit integer,
  OUT o_why text,
  OUT o_counted boolean,
  OUT o_next_at timestamptz,
  OUT o_gap interval,
  OUT o_key_gap interval
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_queue record;
  v_free integer;
  v_is_locked boolean;
BEGIN
  SELECT q.paused, q.concurrency, q.rate_limit, q.key_rate_limit, q.target_version INTO v_queue
    FROM "millrace"."queues" q WHERE q.id = p_queue_id;
  o_limit := p_limit;
  IF v_queue.paused OR v_queue.target_version <> p_target_version THEN
    o_limit := 0;
    o_why := CASE WHEN v_queue.paused THEN 'paused' ELSE 'target' END;
    RETURN;
  END IF;
  o_key_gap := interval '1 second' / v_queue.key_rate_limit;
  IF v_queue.concurrency IS NULL AND v_queue.rate_limit IS NULL THEN
    RETURN;
  END IF;
  -- keys are never empty, so this lock belongs to the queue itself
  PERFORM pg_advisory_xact_lock("millrace"."key_lock"(p_queue_id, ''));

  IF v_queue.concurrency IS NOT NULL THEN
    o_counted := true;
    v_free := "millrace"."free_places"(p_queue_id, v_queue.concurrency);
    IF v_free < o_limit THEN
      o_limit := v_free;
      o_why := 'concurrency';
    END IF;
  END IF;

  IF v_queue.rate_limit IS NOT NULL THEN
    o_gap := interval '1 second' / v_queue.rate_limit;
    SELECT p.next_at, (SELECT true FROM "millrace"."paces" l WHERE l.ctid = p.ctid FOR UPDATE SKIP LOCKED) IS NULL INTO o_next_at, v_is_locked
      FROM "millrace"."paces" p WHERE p.queue_id = p_queue_id AND p.key = '';
    -- a claim that waited for this row would hold up a whole drain (D6)
    IF v_is_locked THEN
      SELECT 0, 'rate', clock_timestamp() + interval '1 second' + p_ahead_ms * interval '1 millisecond', NULL INTO o_limit, o_why, o_next_at, o_gap;
      RETURN;
    END IF;
    SELECT s.o_first_at, s.o_count INTO o_next_at, v_free
      FROM "millrace"."next_starts"(o_next_at, clock_timestamp(), v_queue.rate_limit, p_ahead_ms, p_limit) s;
    IF v_free < o_limit THEN
      o_limit := v_free;
      o_why := 'rate';
    END IF;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/pace_keys.sql
-- Of the messages that a claim can take, returns one for each key that had no other message within p_gap. The others are
-- delayed until it's their turn. Where a key has several places, only the most urgent one is, and the rest is blocked, as in
-- hold_starts: each start releases the next (Q12). The caller has the locks of the keys.
CREATE OR REPLACE FUNCTION "millrace"."pace_keys"(p_queue_id integer, p_ids bigint[], p_gap interval) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_ids bigint[];
  v_changed boolean;
  v_paced bigint[];
  v_times timestamptz[];
  v_has_places boolean;
  v_firsts bigint[];
  v_keys text[];
BEGIN
  -- If the limit is just being changed, apply_rates wouldn't see what we delay. So all keys wait for a moment instead.
  v_changed := NOT pg_try_advisory_xact_lock_shared("millrace"."key_lock"(p_queue_id, E'\nrates'));
  SELECT v_changed OR interval '1 second' / q.key_rate_limit IS DISTINCT FROM p_gap, q.key_concurrency > 1
    INTO v_changed, v_has_places FROM "millrace"."queues" q WHERE q.id = p_queue_id;
  SELECT array_agg(t.id), array_agg(t.due_at) INTO v_paced, v_times
    FROM (
      SELECT k.id, CASE WHEN v_changed OR p.is_locked THEN v_now + interval '250 ms'
          ELSE greatest(v_now, least(coalesce(p.next_at, v_now), v_now + p_gap)) + (k.rank - 1) * p_gap END AS due_at
        FROM (
          SELECT r.id, r.key, row_number() OVER (PARTITION BY r.key ORDER BY r.priority, r.id) AS rank
            FROM "millrace"."messages" r WHERE r.id = ANY (p_ids) AND r.key IS NOT NULL
        ) k
        LEFT JOIN LATERAL (
          SELECT p.next_at, (SELECT true FROM "millrace"."paces" l WHERE l.ctid = p.ctid FOR UPDATE SKIP LOCKED) IS NULL AS is_locked
            FROM "millrace"."paces" p WHERE p.queue_id = p_queue_id AND p.key = k.key OFFSET 0) p ON true
    ) t
    WHERE t.due_at > v_now;
  SELECT array_agg(g.id) INTO v_ids FROM unnest(p_ids) AS g (id) WHERE g.id <> ALL (coalesce(v_paced, '{}'));
  IF v_has_places AND v_paced IS NOT NULL AND NOT v_changed AND "millrace"."may_block"(p_queue_id) THEN
    SELECT array_agg(f.id), array_agg(f.key) INTO v_firsts, v_keys FROM (
      SELECT DISTINCT ON (m.key) m.id, m.key FROM "millrace"."messages" m WHERE m.id = ANY (v_paced)
        ORDER BY m.key, m.priority, m.id) f;
    PERFORM "millrace"."block_keys"(p_queue_id, v_keys, v_paced, v_firsts || v_ids);
  END IF;
  UPDATE "millrace"."messages" m
    SET state = 'delayed', due_at = v_times[array_position(v_paced, m.id)], paced_until = v_times[array_position(v_paced, m.id)]
    WHERE m.id = ANY (coalesce(v_firsts, v_paced));
  IF v_has_places AND v_ids IS NOT NULL THEN
    PERFORM "millrace"."unblock_heads"(p_queue_id, ARRAY(
      SELECT m.key FROM "millrace"."messages" m
        WHERE m.id = ANY (v_ids) AND m.key IS NOT NULL AND m.key <> ALL (coalesce(v_keys, '{}'))));
  END IF;
  INSERT INTO "millrace"."paces" (queue_id, key, next_at)
    SELECT p_queue_id, m.key, v_now + p_gap FROM "millrace"."messages" m
      WHERE m.id = ANY (v_ids) AND m.key IS NOT NULL
    ON CONFLICT (queue_id, key) DO UPDATE SET next_at = excluded.next_at;
  RETURN v_ids;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/append.sql
-- Appends events to a stream, in the caller's transaction. The stream is created with its first event. The arrays
-- are parallel, with one element per event. With an idempotency key, a repeated call within 24 hours returns the
-- offsets of the first call (o_replayed), or raises MR002 if the content hash differs.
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
  SELECT s.id, s.catalogue_version INTO o_stream_id, v_catalogue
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
  -- kept apart by one in front. Those that an earlier release has stored count until they expire.
  IF strpos(p_idempotency_key, chr(10)) > 0 THEN
    PERFORM FROM "millrace"."publish_keys" k WHERE k.stream_id = o_stream_id AND k.key = p_idempotency_key
      AND k.content_hash <> '' AND k.expires_at > clock_timestamp() + interval '1 minute' AND NOT starts_with(k.key, chr(10));
    IF NOT FOUND THEN
      p_idempotency_key := chr(10) || p_idempotency_key;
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
      VALUES (o_stream_id, p_idempotency_key, p_content_hash,
        CASE WHEN p_tenants[1] = ALL (p_tenants) THEN p_tenants[1] END, clock_timestamp() + interval '24 hours')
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
-- From drizzle/functions/base/has_refusals.sql
-- Whether Postgres has refused anything lately. Only then do statements that many items share call passes_alone.
CREATE OR REPLACE FUNCTION "millrace"."has_refusals"() RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  -- a role with the grants of an earlier release works on, and sets nothing aside
  IF NOT has_table_privilege('"millrace"."set_aside"'::regclass::oid, 'UPDATE') THEN
    RETURN false;
  END IF;
  RETURN coalesce((SELECT max(a.retry_at) FROM "millrace"."set_aside" a) > now() - interval '2 minutes', false);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/note_refusal.sql
-- Sets an item aside that Postgres has refused (D6), and returns for how many milliseconds: as long as its trouble has lasted, up
-- to an hour. After two minutes in which it was due and wasn't refused, a refusal counts as new trouble.
CREATE OR REPLACE FUNCTION "millrace"."note_refusal"(p_kind text, p_name text, p_state text, p_table text, p_constraint text) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_now CONSTANT timestamptz := clock_timestamp();
  v_since CONSTANT timestamptz := coalesce((
    SELECT a.since FROM "millrace"."set_aside" a WHERE a.kind = p_kind AND a.name = p_name AND a.retry_at > v_now - interval '2 minutes'), v_now);
  v_gap CONSTANT interval := least(greatest(v_now - v_since, interval '0.25 seconds'), interval '1 hour');
BEGIN
  DELETE FROM "millrace"."set_aside" a WHERE (a.kind, a.name) IN (
    SELECT o.kind, o.name FROM "millrace"."set_aside" o WHERE o.retry_at < v_now - interval '24 hours' FOR UPDATE SKIP LOCKED);
  INSERT INTO "millrace"."set_aside" (kind, name, since, refused_at, retry_at, sql_state, table_name, constraint_name)
    VALUES (p_kind, p_name, v_since, v_now, v_now + v_gap, p_state, nullif(p_table, ''), nullif(p_constraint, ''))
    ON CONFLICT (kind, name) DO UPDATE SET since = v_since, refused_at = v_now, retry_at = excluded.retry_at,
      sql_state = p_state, table_name = excluded.table_name, constraint_name = excluded.constraint_name;
  RETURN ceil(extract(epoch FROM v_gap) * 1000);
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
  RAISE SQLSTATE 'MR000';
EXCEPTION
  WHEN SQLSTATE 'MR000' THEN
    -- whether a webhook's outcomes can be saved only shows later
    DELETE FROM "millrace"."set_aside" a WHERE a.kind = p_kind AND a.name = p_name AND p_kind <> 'webhook';
    RETURN true;
  WHEN OTHERS THEN
    -- an outage, a conflict, a full disk, and a missing grant or migration aren't the item's fault
    IF SQLSTATE ~ '^(08|0A|2[56]|40|42(?!P10)|5[378]|55006|72|XX|MR00[134])' THEN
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
-- From drizzle/functions/jobs/route_to_jobs_2.sql
-- Creates the messages for new events, one page for each trigger. Calls don't wait for each other. It leaves the events
-- of a trigger with a `routing` to the app: see offer_events.
--
-- o_more: call again. o_held: an open transaction or another call holds back some events, and may wake nobody. o_horizons: see fill_backlog_2.
CREATE OR REPLACE FUNCTION "millrace"."route_to_jobs_2"(OUT o_routed integer, OUT o_more boolean, OUT o_held boolean, OUT o_horizons jsonb)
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
      SELECT 0 AS o_routed, "millrace"."skip_unwanted"(v_trigger.whole, v_horizon) AS o_more INTO v_page;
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
      -- its key isn't final, so settle_early does it
      AND NOT "millrace"."is_early"(p_queue_id, m.id);
  IF v_ids IS NOT NULL THEN
    PERFORM "millrace"."cancel_runs"(v_ids, format('the event %s has cancelled it', "millrace"."cut_text"(v_types, 1000)), true);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/set_aside_until.sql
-- When the first item of these kinds, or the one with p_name, is due again; null: none is set aside.
-- It is volatile, so that it sees what its caller has just noted.
CREATE OR REPLACE FUNCTION "millrace"."set_aside_until"(p_kinds text[], p_name text DEFAULT NULL) RETURNS timestamptz
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF NOT "millrace"."has_refusals"() THEN
    RETURN NULL;
  END IF;
  RETURN (SELECT min(a.retry_at) FROM "millrace"."set_aside" a WHERE a.retry_at > now() AND a.kind = ANY (p_kinds) AND a.name = coalesce(p_name, a.name));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/cancel_overdue.sql
-- Cancels runs of all jobs that are past their deadline (R16), and says when to call it again; null: no run has a deadline.
-- It doesn't depend on claims, because a job may be paused, or all its workers busy. It never waits for a lock.
CREATE OR REPLACE FUNCTION "millrace"."cancel_overdue"(OUT o_cancelled integer, OUT o_next_at timestamptz)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_ids bigint[];
BEGIN
  o_cancelled := 0;
  o_next_at := "millrace"."next_deadline"();
  IF o_next_at <= v_now THEN
    v_ids := ARRAY(
      SELECT m.id FROM "millrace"."messages" m WHERE coalesce(m.finish_by, m.start_by) BETWEEN o_next_at AND v_now
          AND (NOT (SELECT "millrace"."has_refusals"()) OR "millrace"."passes_alone"('deadline', m.id::text, 'SELECT "millrace"."cancel_late"($2, false)', ARRAY[m.id]))
        ORDER BY coalesce(m.finish_by, m.start_by) LIMIT 500);
    o_cancelled := "millrace"."cancel_late"(v_ids, false);
    o_next_at := "millrace"."next_deadline"();
  END IF;
  IF o_next_at <= v_now AND v_ids = '{}' THEN
    o_next_at := least("millrace"."set_aside_until"('{deadline}'), (SELECT coalesce(m.finish_by, m.start_by) FROM "millrace"."messages" m
      WHERE coalesce(m.finish_by, m.start_by) > v_now ORDER BY coalesce(m.finish_by, m.start_by) LIMIT 1));
  -- another transaction has it, and may end without a wake (N6)
  ELSIF o_next_at <= v_now AND o_cancelled = 0 THEN
    o_next_at := clock_timestamp() + interval '1 second';
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/may_lease.sql
-- False while a webhook is set aside, because Postgres refuses its outcomes or any change of its row (D6).
CREATE OR REPLACE FUNCTION "millrace"."may_lease"(p_id text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN "millrace"."passes_alone"('webhook', p_id, $sql$UPDATE "millrace"."webhooks" w SET lease_until = now(), lease_version = w.lease_version + 1
    WHERE w.ctid = (SELECT l.ctid FROM "millrace"."webhooks" l WHERE l.id = $1 FOR UPDATE SKIP LOCKED)$sql$, NULL);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/choose_webhooks.sql
-- The phase of claim_webhooks_and_events that decides about each webhook in p_wanted, and locks those to lease.
-- It changes no row. An empty list and false may be null in its results, because each assignment costs every event.
--
-- A free webhook with work that isn't taken must be found again, or its event would be lost. So either p_ends comes back below
-- that event, or the webhook is in o_deferred, or o_missed has the claim repeated.
--
-- A webhook is only leased if its row is unchanged when it is locked: another worker may have held it since the
-- snapshot, and using the older state would break the order of its events (W3).
--
-- - p_waited: those that waiting_webhooks has locked. They come first. p_spared count as locked by others: see grant_grace.
-- - p_streams, p_from, p_ends, p_horizons: the streams with tenants' webhooks, and for each the position before and after this
--   claim, and the horizon. p_other_horizons has those of other streams, by id.
-- - p_reserve: the part of p_tenant_room that only new events and p_waited may use
-- - p_is_crowd: too many webhooks have new events to hold a position back for them. p_lag: how far a locked one may hold it back.
-- - o_ids, o_rows, o_offsets, o_heads: the webhooks to lease, with the ctid, the offset to read after and the last event of each
-- - o_page_*: which events to read for them, as tenant_pages takes it. Returning the events would copy them several times.
-- - o_left: free webhooks with work that weren't taken. o_missed: one of them had room, but was locked or has changed.
-- - o_deferred, o_deferred_lines: those of o_left that have to go into the backlog. o_overflowed: one of them had no room.
-- - o_unfinished: the streams of the deferred webhooks that have no tenant
--
-- The other arguments and results are as in the claim.
--
-- It relies on its caller's planner settings, because setting them again would cost every event.
CREATE OR REPLACE FUNCTION "millrace"."choose_webhooks"(
  p_wanted text[],
  p_waited text[],
  p_spared text[],
  p_streams integer[],
  p_from bigint[],
  INOUT p_ends bigint[],
  p_horizons bigint[],
  p_other_horizons jsonb,
  p_shared_room integer,
  p_tenant_room integer,
  p_reserve integer,
  p_is_crowd boolean,
  p_lag bigint,
  p_token uuid,
  p_key_ids text[],
  p_formats text[],
  p_positions jsonb,
  OUT o_ids text[],
  OUT o_rows tid[],
  OUT o_offsets bigint[],
  OUT o_heads bigint[],
  OUT o_page_streams integer[],
  OUT o_page_tenants text[],
  OUT o_page_starts bigint[],
  OUT o_page_horizons bigint[],
  OUT o_busy json[],
  OUT o_elsewhere text[],
  OUT o_unreadable text[],
  OUT o_left text[],
  OUT o_missed boolean,
  OUT o_deferred text[],
  OUT o_deferred_lines text[],
  OUT o_overflowed boolean,
  OUT o_unfinished integer[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_webhook record;
  -- the offset of the webhook's last unread event; null: it has none
  v_head bigint;
  -- of the webhook's stream; null: this claim hasn't computed it
  v_horizon bigint;
  -- the offset after which its worker reads on
  v_page_start bigint;
  -- its tenant's first unread event is after the position
  v_is_new boolean;
  v_has_room boolean;
  v_has_lock boolean;
  -- how many pages there are; null: none
  v_pages integer;
  v_has_refusals CONSTANT boolean := "millrace"."has_refusals"();
BEGIN
  FOR v_webhook IN
    SELECT w.ctid AS row, w.id, w.stream_id, w.tenant, w.format, w."offset", w.lease_token, w.lease_until > now() AS busy,
        w.id = ANY (p_waited) AS has_waited, array_position(p_streams, w.stream_id) AS place,
        w.due_at <= now() AS due, w.due_at, w.seen_through,
        -- it takes no new events before it is due: see keep_pause
        (w.saturated AND w.due_at IS NOT NULL) OR (w.due_at = w.slowed_until) IS TRUE AS is_full,
        -- the first new events of its tenant, which are usually all
        ARRAY(SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = w.stream_id AND e.tenant = ANY (ARRAY[w.tenant]) AND e."offset" > w."offset"
          ORDER BY e.tenant, e."offset" LIMIT 8) AS news,
        CASE WHEN w.tenant IS NULL THEN (
          SELECT e."offset" FROM "millrace"."events" e
            WHERE e.stream_id = w.stream_id AND e."offset" > w."offset" ORDER BY e."offset" DESC LIMIT 1) END AS head,
        (w.credentials_origin IS NULL OR p_key_ids @> array_remove(ARRAY[
          substring(w.sealed_auth, '^v1[.]([^.]+)'), substring(w.sealed_headers, '^v1[.]([^.]+)')], NULL)) AND (
            -- not EXISTS, for which Postgres would read the secrets of all webhooks
            SELECT k.id FROM "millrace"."webhook_secrets" k
              WHERE k.webhook_id = w.id AND (k.expires_at IS NULL OR k.expires_at > now())
                AND k.sealed ^@ 'v1.' AND split_part(k.sealed, '.', 2) <> ALL (p_key_ids) LIMIT 1) IS NULL AS readable
      FROM "millrace"."webhooks" w
      WHERE w.id = ANY (p_wanted)
        AND w.state = 'active' AND NOT w.suspended AND (w.expires_at IS NULL OR w.expires_at > now())
        AND "millrace"."format_key"(w.stream_id, w.format) = ANY (p_formats)
      -- tenants' webhooks in the order of their first new events, so that the position moves on
      ORDER BY has_waited DESC, place, news, w.lease_version, w.id
  LOOP
    v_head := coalesce(v_webhook.head, v_webhook.news[cardinality(v_webhook.news)]);
    IF cardinality(v_webhook.news) = 8 AND (v_webhook.busy OR p_tenant_room > 0) THEN
      v_head := greatest(v_head, ("millrace"."events_after"(v_webhook.stream_id, v_webhook.tenant, v_head)).o_last);
    END IF;
    v_horizon := p_horizons[v_webhook.place];
    IF v_horizon IS NULL THEN
      v_horizon := p_other_horizons ->> v_webhook.stream_id::text;
    END IF;
    IF v_webhook.busy THEN
      CONTINUE WHEN v_head IS NULL;
      IF v_webhook.tenant IS NOT NULL THEN
        o_busy := o_busy || json_build_array(v_webhook.id, v_head);
      -- Its worker may give it back, and die before it looks for new events. Tokens of one worker begin alike.
      ELSIF left(v_webhook.lease_token::text, 18) <> left(p_token::text, 18) THEN
        o_elsewhere := o_elsewhere || v_webhook.id;
      END IF;
      v_page_start := (p_positions ->> v_webhook.id)::bigint;
    -- a new event of a full webhook is work too, if its try would be sooner than the next one: see lend_from_stream
    ELSIF v_webhook.due IS NOT TRUE AND (v_head IS NULL
        OR (v_webhook.is_full AND (v_head > v_webhook.seen_through AND v_webhook.due_at > now() + interval '1 second') IS NOT TRUE)) THEN
      CONTINUE;
    ELSIF v_webhook.readable IS NOT TRUE THEN
      o_unreadable := o_unreadable || v_webhook.id;
      CONTINUE;
    ELSIF v_has_refusals AND NOT "millrace"."may_lease"(v_webhook.id) THEN
      o_elsewhere := o_elsewhere || v_webhook.id;
      CONTINUE;
    ELSE
      v_has_lock := false;
      v_is_new := v_webhook.news[1] > p_from[v_webhook.place];
      -- If others are just claiming or changing a webhook, the next one takes its place. Otherwise, workers that claim at the
      -- same time would all want the same ones.
      v_has_room := CASE WHEN v_webhook.tenant IS NULL THEN p_shared_room
        WHEN v_is_new OR v_webhook.has_waited THEN p_tenant_room ELSE p_tenant_room - p_reserve END > 0;
      IF v_has_room AND (v_webhook.id = ANY (p_spared)) IS NOT TRUE THEN
        -- a row that has changed since has another ctid
        SELECT w.ctid = v_webhook.row INTO v_has_lock FROM "millrace"."webhooks" w WHERE w.ctid = v_webhook.row FOR UPDATE SKIP LOCKED;
      END IF;
      IF v_has_lock IS NOT TRUE THEN
        o_missed := o_missed OR v_has_room;
        o_left := o_left || v_webhook.id;
        -- The position stops before a tenant's new event, so the next claim meets it again. But each claim would then sort a crowd
        -- again, or read more and more events behind a webhook that stays locked.
        IF v_is_new AND NOT p_is_crowd AND NOT (v_has_room AND p_ends[v_webhook.place] - v_webhook.news[1] > p_lag) THEN
          p_ends[v_webhook.place] := least(p_ends[v_webhook.place], v_webhook.news[1] - 1);
        -- No position leads back to this event, so the backlog has to. Two cases need no row: a retry stays due, and a locked
        -- webhook without a tenant is found by its own offset when the claim is repeated.
        ELSIF v_head IS NOT NULL AND NOT (v_has_room AND v_webhook.tenant IS NULL) THEN
          o_deferred := o_deferred || v_webhook.id;
          o_deferred_lines := o_deferred_lines || "millrace"."backlog_line"("millrace"."format_key"(v_webhook.stream_id, v_webhook.format), v_webhook.tenant);
          o_overflowed := o_overflowed OR NOT v_has_room;
          CONTINUE WHEN v_webhook.tenant IS NOT NULL;
          o_unfinished := o_unfinished || v_webhook.stream_id;
        END IF;
        CONTINUE;
      ELSIF v_webhook.tenant IS NULL THEN
        p_shared_room := p_shared_room - 1;
      ELSE
        p_tenant_room := p_tenant_room - CASE WHEN cardinality(v_webhook.news) > 1 THEN 4 ELSE 3 END;
      END IF;
      -- above the horizon, an earlier event may still be uncommitted
      v_page_start := CASE WHEN v_webhook.news[1] > 0 AND v_horizon > 0
        THEN greatest(v_webhook."offset", least(v_webhook.news[1] - 1, v_horizon)) END;
      o_rows := o_rows || v_webhook.row;
      o_ids := o_ids || v_webhook.id;
      o_offsets := o_offsets || v_page_start;
      o_heads := o_heads || v_head;
    END IF;
    -- The webhooks of a tenant that are equally far come one after the other, and share a page.
    IF v_page_start < v_head AND v_horizon IS NOT NULL AND v_webhook.tenant IS NOT NULL AND NOT v_webhook.is_full
        AND (v_page_start = o_page_starts[v_pages] AND v_webhook.tenant = o_page_tenants[v_pages]
          AND v_webhook.stream_id = o_page_streams[v_pages]) IS NOT TRUE THEN
      v_pages := coalesce(v_pages + 1, 1);
      o_page_streams := o_page_streams || v_webhook.stream_id;
      o_page_tenants := o_page_tenants || v_webhook.tenant;
      o_page_starts := o_page_starts || v_page_start;
      o_page_horizons := o_page_horizons || v_horizon;
    END IF;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/grant_grace.sql
-- Extends the short leases of these claims that have ended by 1.5 seconds, once. A lease also ends while Postgres is away, or
-- while a transaction locks its webhook. Its worker then has outcomes to save, and tries twice a second. Without the grace period,
-- the first claim after the outage would take the webhook, and send those events again. A lost worker lets it pass.
--
-- Claims call this before they take anything, so it also binds the workers of earlier releases. Returns the webhooks that are locked,
-- and so still have their grace period to come.
CREATE OR REPLACE FUNCTION "millrace"."grant_grace"(p_tokens uuid[]) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_until timestamptz := clock_timestamp() + interval '1.5 seconds';
  v_claim record;
  v_found record;
  v_granted text[];
  v_locked text[] := '{}';
BEGIN
  FOR v_claim IN
    SELECT l.token, l.webhook_ids, l.graced_ids FROM "millrace"."webhook_leases" l WHERE l.token = ANY (p_tokens) AND l.graced_ids IS NOT NULL
  LOOP
    -- a lease that lasts longer than a grace period was renewed, and gets another one the next time
    SELECT coalesce(array_agg(w.id) FILTER (WHERE w.id = ANY (v_claim.graced_ids)), '{}') AS graced,
        coalesce(array_agg(w.id) FILTER (WHERE w.lease_until <= now() AND w.id <> ALL (v_claim.graced_ids)), '{}') AS ended
      INTO v_found FROM unnest(v_claim.webhook_ids) AS i (id)
      JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = i.id OFFSET 0) w
        ON w.lease_token = v_claim.token AND w.lease_until <= v_until;
    CONTINUE WHEN v_found.ended = '{}' AND cardinality(v_found.graced) = cardinality(v_claim.graced_ids);
    v_granted := '{}';
    PERFORM FROM "millrace"."webhook_leases" l WHERE l.token = v_claim.token AND l.graced_ids = v_claim.graced_ids FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
      v_granted := ARRAY(
        SELECT w.id FROM "millrace"."webhooks" w
          WHERE w.id = ANY (v_found.ended) AND w.lease_token = v_claim.token AND w.lease_until <= now()
            AND (NOT "millrace"."has_refusals"() OR "millrace"."may_lease"(w.id)) FOR UPDATE SKIP LOCKED);
      UPDATE "millrace"."webhooks" w SET lease_until = v_until WHERE w.id = ANY (v_granted);
      UPDATE "millrace"."webhook_leases" l SET graced_ids = v_found.graced || v_granted WHERE l.token = v_claim.token;
    END IF;
    v_locked := v_locked || ARRAY(SELECT unnest(v_found.ended) EXCEPT SELECT unnest(v_granted));
  END LOOP;
  RETURN v_locked;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/waiting_webhooks.sql
-- Finds and locks webhooks whose work has waited, for the claims of forwarders and drains. Each of p_formats has three lines:
-- due retries, and, if p_reads_backlog, the two lines of the backlog (see backlog_line). The lines take turns. In each, whoever
-- has waited longest comes first, so the cost follows the room and not the length of the lines.
--
-- A forwarder has room for p_shared_room webhooks without a tenant, and p_tenant_room for the others, which count as in
-- claim_webhooks_and_events. A drain takes p_limit of any kind, and none with a timeout above p_timeout_ms. Null: no such limit.
--
-- - o_ids, o_rows: the locked webhooks, and their ctids
-- - o_stale: give these to move_in_backlog after the lease. They have had their turn, or have nothing to do.
-- - o_busy: webhooks that somebody holds, or that are set aside
-- - o_unreadable: some with work, but with a secret that none of p_key_ids can decrypt
-- - o_waiting: how many are left for other drains, counted up to 20
-- - o_more: it has stopped at the end of a forwarder's room, or after 2,000 stale rows
-- - o_held: an open transaction holds back some work. p_horizons: see fill_backlog_2.
--
-- It relies on its callers' planner settings, because setting them again would cost every event.
CREATE OR REPLACE FUNCTION "millrace"."waiting_webhooks"(
  p_formats text[],
  p_key_ids text[],
  p_reads_backlog boolean,
  p_shared_room integer,
  p_tenant_room integer,
  p_limit integer,
  p_timeout_ms integer,
  INOUT p_horizons jsonb,
  OUT o_ids text[],
  OUT o_rows tid[],
  OUT o_stale text[],
  OUT o_busy text[],
  OUT o_unreadable text[],
  OUT o_waiting integer,
  OUT o_more boolean,
  OUT o_held boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  -- For each line: its cursor, format key and `backlog.format` (null for retries), its first webhook (null at its end), since when
  -- that waits, and the line's share of this call so far: 100 for a webhook, and 1 for a stale row.
  v_cursors refcursor[] := '{}';
  v_formats text[];
  v_keys text[];
  v_firsts text[];
  v_times timestamptz[];
  v_shares integer[];
  -- the line whose turn it is
  v_line integer;
  v_cursor refcursor;
  v_format text;
  v_key text;
  v_id text;
  v_time timestamptz;
  v_webhook record;
  v_computed integer[] := '{}';
  v_waiting text[] := '{}';
  v_is_locked boolean;
  -- locked webhooks whose rows this transaction has added
  v_new text[];
  v_has_refusals CONSTANT boolean := "millrace"."has_refusals"();
BEGIN
  o_ids := '{}';
  o_stale := '{}';
  o_unreadable := '{}';
  o_more := false;
  o_held := false;
  FOREACH v_format IN ARRAY p_formats LOOP
    FOREACH v_key IN ARRAY ARRAY[NULL, v_format, "millrace"."backlog_line"(v_format, NULL)] LOOP
      v_cursor := NULL;
      IF v_key IS NULL THEN
        OPEN v_cursor NO SCROLL FOR SELECT w.id, w.due_at FROM "millrace"."webhooks" w
          WHERE "millrace"."format_key"(w.stream_id, w.format) = v_format AND w.state = 'active' AND w.due_at <= v_now
            AND (w.lease_until > v_now OR w.suspended) IS NOT TRUE ORDER BY w.due_at;
      ELSE
        EXIT WHEN NOT p_reads_backlog;
        OPEN v_cursor NO SCROLL FOR SELECT b.webhook_id, b.due_at FROM "millrace"."backlog" b
          WHERE b.format = v_key ORDER BY b.due_at;
      END IF;
      FETCH v_cursor INTO v_id, v_time;
      IF NOT FOUND THEN
        CLOSE v_cursor;
        CONTINUE;
      END IF;
      v_cursors := v_cursors || v_cursor;
      v_formats := v_formats || v_format;
      v_keys := v_keys || v_key;
      v_firsts := v_firsts || v_id;
      v_times := v_times || v_time;
      v_shares := v_shares || 0;
    END LOOP;
  END LOOP;

  WHILE cardinality(o_stale) < 2000 AND (cardinality(v_waiting) < 20 OR cardinality(o_ids) < p_limit) LOOP
    IF v_firsts[v_line] IS NOT NULL THEN
      FETCH v_cursor INTO v_id, v_time;
      v_firsts[v_line] := v_id;
      v_times[v_line] := v_time;
    END IF;
    v_line := NULL;
    FOR n IN 1 .. cardinality(v_cursors) LOOP
      CONTINUE WHEN v_firsts[n] IS NULL OR (v_shares[n], v_times[n]) >= (v_shares[v_line], v_times[v_line]);
      v_line := n;
    END LOOP;
    EXIT WHEN v_line IS NULL;
    v_cursor := v_cursors[v_line];
    v_format := v_formats[v_line];
    v_key := v_keys[v_line];
    v_id := v_firsts[v_line];

    SELECT w.ctid AS row, w.stream_id, w.tenant, w.timeout_ms, w.lease_until > v_now AS busy, w.expires_at <= v_now AS expired,
        -- a row under another format is moved to the right one
        w.state = 'active' AND NOT w.suspended AND "millrace"."format_key"(w.stream_id, w.format) = v_format AS active,
        (w.due_at <= v_now) IS TRUE AS due, w.due_at, w.seen_through,
        -- it takes no new events before it is due: see keep_pause
        (w.saturated AND w.due_at IS NOT NULL) OR (w.due_at = w.slowed_until) IS TRUE AS is_full,
        (w.credentials_origin IS NULL OR p_key_ids @> array_remove(ARRAY[
          substring(w.sealed_auth, '^v1[.]([^.]+)'), substring(w.sealed_headers, '^v1[.]([^.]+)')], NULL)) AS opens,
        (SELECT f.o_first FROM "millrace"."first_event"(w.stream_id, w.tenant, w."offset") f WHERE (w.lease_until > v_now) IS NOT TRUE) AS first
      INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = v_id;
    -- A row that waits for its webhook's retry ends the line, and that retry has a timer. Any other row in the future has none, so
    -- it counts as due: the clock has stepped back, or the retry has moved.
    IF v_times[v_line] > v_now AND v_times[v_line] = v_webhook.due_at AND v_webhook.active THEN
      v_firsts[v_line] := NULL;
      CONTINUE;
    END IF;
    -- an expired subscription keeps its row until it is deleted
    CONTINUE WHEN v_webhook.expired;
    -- a new event of a full webhook is work too, if its try would be sooner than the next one: see lend_from_stream
    IF v_webhook.seen_through IS NOT NULL AND v_webhook.due_at > v_now + interval '1 second' THEN
      v_webhook.is_full := v_webhook.is_full
        AND NOT EXISTS (SELECT FROM "millrace"."first_event"(v_webhook.stream_id, v_webhook.tenant, v_webhook.seen_through));
    END IF;
    IF v_webhook.busy THEN
      o_busy := o_busy || v_id;
      CONTINUE;
    ELSIF v_webhook.active IS NOT TRUE OR (NOT v_webhook.due AND (v_webhook.is_full OR v_webhook.first IS NULL)) OR v_id = ANY (o_ids) THEN
      CONTINUE WHEN v_key IS NULL;
      v_shares[v_line] := v_shares[v_line] + 1;
      o_stale := o_stale || v_id;
      CONTINUE;
    END IF;
    CONTINUE WHEN v_id = ANY (v_waiting);

    IF (CASE WHEN v_webhook.tenant IS NULL THEN p_shared_room ELSE p_tenant_room END) <= 0 THEN
      o_more := true;
      IF v_key <> "millrace"."backlog_line"(v_format, v_webhook.tenant) THEN
        -- it makes way for the tenants behind it
        o_stale := o_stale || v_id;
      ELSIF v_key IS NOT NULL OR greatest(p_shared_room, p_tenant_room) <= 0 THEN
        v_firsts[v_line] := NULL;
      -- Both kinds share the index of retries. Go on with the kind that has room.
      ELSIF p_tenant_room > 0 THEN
        CLOSE v_cursor;
        OPEN v_cursor NO SCROLL FOR SELECT w.id, w.due_at FROM "millrace"."webhooks" w
          WHERE "millrace"."format_key"(w.stream_id, w.format) = v_format AND w.state = 'active' AND w.due_at <= v_now AND w.tenant IS NOT NULL
            AND (SELECT true FROM "millrace"."webhooks" t WHERE t.tenant IS NOT NULL ORDER BY t.stream_id, t.tenant LIMIT 1)
          ORDER BY w.due_at;
      ELSE
        -- There are usually few. If not, the rest wait for their turn among the tenants.
        CLOSE v_cursor;
        OPEN v_cursor NO SCROLL FOR SELECT w.id, w.due_at FROM (
            SELECT w.id, w.due_at FROM "millrace"."webhooks" w WHERE w.tenant IS NULL
              ORDER BY w.stream_id, "millrace"."format_key"(w.stream_id, w.format) LIMIT 1024) w
          WHERE w.due_at <= v_now;
      END IF;
      CONTINUE;
    END IF;

    IF v_webhook.first > coalesce((p_horizons ->> v_webhook.stream_id::text)::bigint, 0) AND v_webhook.stream_id <> ALL (v_computed) THEN
      p_horizons := p_horizons || jsonb_build_object(v_webhook.stream_id, ("millrace"."horizon"(v_webhook.stream_id)).o_horizon);
      v_computed := v_computed || v_webhook.stream_id;
    END IF;
    IF NOT v_webhook.due AND v_webhook.first > (p_horizons ->> v_webhook.stream_id::text)::bigint THEN
      o_held := true;
    ELSIF NOT v_webhook.opens OR EXISTS (
      SELECT FROM "millrace"."webhook_secrets" k
        WHERE k.webhook_id = v_id AND (k.expires_at IS NULL OR k.expires_at > now())
          AND k.sealed ^@ 'v1.' AND split_part(k.sealed, '.', 2) <> ALL (p_key_ids)
    ) THEN
      o_unreadable := (o_unreadable || v_id)[1:20];
    ELSIF v_has_refusals AND NOT "millrace"."may_lease"(v_id) THEN
      o_busy := o_busy || v_id;
    ELSIF cardinality(o_ids) >= p_limit OR v_webhook.timeout_ms > p_timeout_ms THEN
      v_waiting := v_waiting || v_id;
      -- a line with many long timeouts must not stop the others
      IF cardinality(v_waiting) % 20 = 0 THEN
        v_firsts[v_line] := NULL;
      END IF;
    ELSE
      -- a row that has changed since has another ctid
      SELECT w.ctid = v_webhook.row INTO v_is_locked FROM "millrace"."webhooks" w WHERE w.ctid = v_webhook.row FOR UPDATE SKIP LOCKED;
      o_held := o_held OR v_is_locked IS NOT TRUE;
      CONTINUE WHEN v_is_locked IS NOT TRUE;
      o_ids := o_ids || v_id;
      o_rows := o_rows || v_webhook.row;
      v_shares[v_line] := v_shares[v_line] + 100;
      IF v_key IS NOT NULL AND v_times[v_line] < now() THEN
        o_stale := o_stale || v_id;
      ELSIF v_key IS NOT NULL THEN
        v_new := v_new || v_id;
      END IF;
      IF v_webhook.tenant IS NULL THEN
        p_shared_room := p_shared_room - 1;
      ELSIF p_tenant_room IS NOT NULL THEN
        p_tenant_room := p_tenant_room - 3 - (SELECT count(*) FROM "millrace"."first_event"(v_webhook.stream_id, v_webhook.tenant, v_webhook.first));
      END IF;
    END IF;
  END LOOP;
  FOREACH v_cursor IN ARRAY v_cursors LOOP
    CLOSE v_cursor;
  END LOOP;
  o_waiting := least(cardinality(v_waiting), 20);
  o_more := o_more OR cardinality(o_stale) >= 2000;
  -- a row that was added just now is at the end already, unless others came with it and have to wait
  IF o_more OR o_waiting > 0 THEN
    o_stale := o_stale || v_new;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/content_hash.sql
-- Checks an idempotency key, and returns the hash by which append recognizes a repeat of its event. It is the same as `contentHash` in
-- src/events/streams/append-events.ts, so that a repeat can come from the library or over HTTP.
CREATE OR REPLACE FUNCTION "millrace"."content_hash"(
  p_idempotency_key text,
  p_type text,
  p_key text,
  p_data text,
  p_headers jsonb,
  p_tenant text
) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM "millrace"."assert_argument"(length(p_idempotency_key) BETWEEN 1 AND 256, 'idempotency_key must be 1 to 256 characters');
  RETURN encode(sha256(convert_to(to_json(ARRAY[[to_json(p_type), to_json(p_key), to_json(p_data),
    "millrace"."storable_headers"(p_headers - 'traceparent')::json, to_json(p_tenant)]])::text, 'UTF8')), 'hex');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/describe_output.sql
-- Returns what a worker has to know of a run's output, as JSON: see src/work/steps/stored-output.ts.
CREATE OR REPLACE FUNCTION "millrace"."describe_output"(p_id bigint) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  -- there, `left` and `right` count bytes
  v_has_bytes CONSTANT boolean := getdatabaseencoding() = 'SQL_ASCII';
  v_characters CONSTANT text := E'(?:[^\\x80-\\xbf][\\x80-\\xbf]*){48}';
BEGIN
  RETURN (
    WITH entries (position, type, step, data) AS MATERIALIZED (
      SELECT u.* FROM "millrace"."run_entries" e CROSS JOIN LATERAL "millrace"."unpack_entry"(e.position, e.type, e.step, e.data) u
        WHERE e.run_id = p_id AND e.kind = 'output'
    ), mark AS MATERIALIZED (
      SELECT e.position, e.data FROM entries e WHERE e.type = 'mark' ORDER BY e.position DESC LIMIT 1
    )
    SELECT json_build_object(
      'last', coalesce((SELECT max(e.position) FROM entries e), 0),
      'markedUntil', coalesce((SELECT m.data FROM mark m), '0'),
      'excerpts', ARRAY(
        SELECT json_build_array(x.excerpt, count(*)) FROM (
          SELECT CASE WHEN length(e.data::text) <= 96 THEN e.data::text
              WHEN NOT v_has_bytes THEN left(e.data::text, 48) || right(e.data::text, 48)
              WHEN length(convert_to(e.data::text, 'UTF8'), 'UTF8') <= 96 THEN e.data::text
              ELSE substring(left(e.data::text, 192), '^' || v_characters) || substring(right(e.data::text, 192), v_characters || '$')
            END AS excerpt
            FROM entries e WHERE e.position < (SELECT m.position FROM mark m) AND e.type = 'chunk' AND e.step IS NULL) x
          GROUP BY x.excerpt),
      'sources', ARRAY(
        SELECT to_json(s) FROM (
          SELECT e.step, e.step IS NULL AND e.position < coalesce((SELECT m.position FROM mark m), 0) AS "isFinal",
              min(e.position) AS "from", count(*), sum(octet_length(e.data::text)) AS bytes
            FROM entries e WHERE e.type = 'chunk' GROUP BY 1, 2) s))::text);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/end_single_tries.sql
-- The step of flush_outcomes that gives an event up again if its one try in a recovery has failed (W22). Workers don't know of that
-- rule, so this corrects what they report: the log says `dead`, and the failure neither disables the webhook nor makes it count as
-- failing. o_counted is the log without those tries. p_held_ids are locked, and the other arguments are those of flush_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."end_single_tries"(
  p_held_ids text[], p_ids text[], p_rows json, INOUT p_flags integer[], INOUT p_disable json, INOUT p_log json, OUT o_counted json)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET lock_timeout = 100 AS $$
DECLARE
  v_failed CONSTANT integer := 16;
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
  p_flags := ARRAY(
    SELECT CASE WHEN l.id IN (
        SELECT a.id FROM json_to_recordset(o_counted) AS a (id text, outcome text, early boolean) WHERE a.outcome <> 'delivered' AND a.early IS NOT TRUE
      ) THEN l.flags ELSE l.flags & ~v_failed END
      FROM unnest(p_ids, p_flags) WITH ORDINALITY AS l (id, flags, place) ORDER BY l.place);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/failure_alerts.sql
-- Lists the jobs that have unreported failures, each with the time at which they may be reported.
CREATE OR REPLACE FUNCTION "millrace"."failure_alerts"() RETURNS TABLE (o_queue_id integer, o_due_at timestamptz)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_nestloop = on AS $$
BEGIN
  o_queue_id := 0;
  LOOP
    SELECT f.queue_id, greatest(f.at, (SELECT a.paused_until FROM "millrace"."job_alerts" a WHERE a.queue_id = f.queue_id),
        "millrace"."set_aside_until"('{alerts}', f.queue_id::text))
      INTO o_queue_id, o_due_at
      FROM "millrace"."unreported_failures" f WHERE f.queue_id > o_queue_id ORDER BY f.queue_id, f.at LIMIT 1;
    EXIT WHEN NOT FOUND;
    RETURN NEXT;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/publish_alerts.sql
-- Publishes the events of millrace.jobs that are due (J10), and returns how many. With p_stalls, it also looks for stalled
-- jobs, if anybody listens. If another call is at it, this one does nothing, and next_alert_at tells what that has left.
CREATE OR REPLACE FUNCTION "millrace"."publish_alerts"(p_stalls boolean) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_nestloop = on AS $$
DECLARE
  v_stalls boolean := p_stalls AND "millrace"."has_alert_listener"();
  v_events record;
BEGIN
  IF NOT v_stalls AND NOT EXISTS (SELECT FROM "millrace"."failure_alerts"() f WHERE f.o_due_at <= clock_timestamp()) THEN
    RETURN 0;
  ELSIF NOT pg_try_advisory_xact_lock("millrace"."key_lock"(0, E'\nalerts')) THEN
    RETURN 0;
  END IF;
  SELECT array_agg(e.type) AS types, array_agg(e.data) AS data INTO v_events
    FROM (
      SELECT 'job.failed', "millrace"."report_failures"(f.o_queue_id) FROM "millrace"."failure_alerts"() f
        WHERE CASE WHEN f.o_due_at <= clock_timestamp() THEN NOT "millrace"."has_refusals"() OR "millrace"."passes_alone"('alerts', f.o_queue_id::text,
          $sql$SELECT "millrace"."append_alerts"('{job.failed}', ARRAY["millrace"."report_failures"($1::integer)])$sql$, NULL) END
      UNION ALL
      SELECT 'job.stalled', s.data FROM "millrace"."report_stalls"() AS s (data) WHERE v_stalls
    ) e (type, data);
  PERFORM "millrace"."append_alerts"(v_events.types, v_events.data);
  RETURN coalesce(cardinality(v_events.types), 0);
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
BEGIN
  SELECT * INTO v_ask FROM json_to_record(p_request) AS r (
    environment text, "keyIds" text[], "streamIds" integer[], drain uuid, "maxDrains" integer, busy boolean,
    "cronTimeoutMs" integer, token uuid, "leaseMs" integer, "limit" integer, "timeoutMs" integer, "pageEvents" integer,
    "tenantEvents" integer, "pageBytes" integer, "webhookIds" text[], "readyCount" integer, deployment jsonb,
    "countsConnections" boolean, "wakesApps" boolean, worker json, "lockTimeoutMs" text);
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
  v_claim := "millrace"."claim_backlog_2"(
    v_ask.token, v_ask."leaseMs", CASE WHEN v_slot IS NULL THEN 0 ELSE v_ask."limit" END, v_ask."timeoutMs", v_ask."keyIds", v_filled.p_horizons);
  IF v_claim.o_ids <> '{}' THEN
    o_webhooks := "millrace"."describe_webhooks"(v_claim.o_ids, '{}', v_claim.o_heads);
    o_pages := "millrace"."first_pages_2"(v_claim.o_ids, least(v_ask."pageEvents", (
        SELECT v_ask."tenantEvents" / nullif(count(w.tenant), 0) FROM "millrace"."webhooks" w WHERE w.id = ANY (v_claim.o_ids)
      ))::integer, v_ask."pageBytes", v_claim.p_horizons);
  END IF;
  v_formats := "millrace"."known_formats"(v_ask."keyIds");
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
    'waiting', v_claim.o_waiting, 'unreadable', v_claim.o_unreadable, 'appUrls', v_app_urls,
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
      "millrace"."next_retry_at"(v_formats, v_now),
      v_apps_at,
      v_deadline,
      "millrace"."set_aside_until"('{webhook,events}'),
      -- A forwarder renews its short leases, so a drain at the end of each would be in vain. A grace period ends within seconds, and a
      -- drain waits for what is due in under one: see grant_grace.
      (SELECT min(CASE WHEN l.graced_ids IS NULL THEN l.ends_at WHEN l.graced_ids = '{}' THEN l.ends_at + interval '25 seconds'
          ELSE least(l.ends_at, v_now + interval '0.9 seconds') END)
        FROM "millrace"."webhook_leases" l WHERE l.held > 0 AND l.ends_at > now()),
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
-- From drizzle/functions/webhooks/write_deliveries.sql
-- Writes deliveries in trouble, removes those that no longer are, and adds to the attempt log, for webhooks locked
-- by hold_webhooks. p_rows has the new state of deliveries. p_promote names units whose head is gone: the next
-- blocked delivery of each becomes the head and is due at once. Returns the operational events for deliveries that
-- have just become dead. One plan serves all sizes, because planning costs more than writing a few rows.
--
-- The worker may not know yet that a delivery was given up (W14). So it changes no dead letter, nor one that is being sent again,
-- which has lost its unit.
--
-- A row with `refers` points to its answer in the log instead of repeating it. Versions that only read last_answer
-- don't set that.
--
-- A row with `formatError` waits at least as long as its format has failed already, up to 15 minutes, so the delay doubles
-- whichever process tries next.
--
-- An early try that has failed leaves the attempts and the planned time as they were (W18). A row says so with `isEarly`. Those of
-- earlier releases, and those without a request, don't say, and are early if the planned time hasn't come. `earlyInMs` is the
-- time until the next try may be early, and `isUnreached` says that the request can't have reached the customer's code. 0.7.0
-- says that after a 502 or 503 too.
--
-- After a 429, 502, 503 or 52x, the next try is a step of the ladder: within half the time for which the event has been failing.
-- With `isSpared`, the last attempt itself becomes that step, until the ladder ends.
CREATE OR REPLACE FUNCTION "millrace"."write_deliveries"(
  p_ids text[],
  p_rows json,
  p_promote json,
  p_log json,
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
      SELECT a.id, a."offset", a.attempt, clock_timestamp(), a."durationMs", a.outcome, a.status, a.error, a.answer, a.early,
          nullif(current_setting('millrace.worker', true), '')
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
            SELECT s.at FROM "millrace"."successes" s WHERE s.webhook_id = r.id ORDER BY s.id DESC LIMIT 1)
          -- a webhook's only waiting event isn't worth waking a database, or starting a drain, 28 times
          WHEN facts.first_failed_at < now() - interval '45 seconds' THEN (
            SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d.state <> 'dead' ORDER BY d.unit OFFSET 1 LIMIT 1) IS NULL
            AND (r.unit = '' AND EXISTS (SELECT FROM "millrace"."first_event"(h.stream_id, h.tenant, r."offset"))) IS NOT TRUE
          END AS needs_lender
      FROM json_to_recordset(coalesce(p_rows, '[]')) AS r (
        id text, "offset" bigint, unit text, state text, attempts integer, delay bigint,
        status integer, error text, answer text, refers boolean, "formatError" text, tenant text,
        "isEarly" boolean, "earlyInMs" integer, "isUnreached" boolean, "isSpared" boolean, "isTimeStopped" boolean)
      -- A full join is never a nested loop, which would take quadratic time. The coalesce below keeps it a full join.
      FULL JOIN held h ON h.id = r.id
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."deliveries" d WHERE r.state = 'retrying' AND d.webhook_id = r.id AND d."offset" = r."offset" OFFSET 0
      ) was ON true
      CROSS JOIN LATERAL (
        SELECT was.attempts IS NOT NULL AND coalesce(r."isEarly", was.planned_at > now(), false) AS is_early,
          h.has_default_schedule AND r.attempts + 1 < h.max_attempts AS may_borrow,
          (r."isUnreached" AND coalesce(r.status, 0) NOT IN (502, 503)) IS TRUE AS is_unreached,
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
          r.status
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
        first_failed_at = excluded.first_failed_at, early_tries = excluded.early_tries, lent_from = excluded.lent_from,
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
-- From drizzle/functions/webhooks/plan_tries.sql
-- The step of flush_outcomes that moves the next tries of webhooks in trouble: later if the worker has slowed down (W19),
-- and earlier after a recovery or for events that wait (W18). p_held_ids are locked, and their deliveries are written. The other
-- arguments are those of flush_outcomes.
--
-- An early try moves a retry's `due_at`, and keeps its time by the schedule in `planned_at`. write_deliveries moves it back if
-- the try fails. The database does both, so that a worker of an earlier release uses up no attempt either.
CREATE OR REPLACE FUNCTION "millrace"."plan_tries"(p_held_ids text[], p_ids text[], p_flags integer[], p_rows json, p_log json)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET lock_timeout = 100 AS $$
DECLARE
  v_saturated CONSTANT integer := 4;
  v_succeeded CONSTANT integer := 8;
  v_failed CONSTANT integer := 16;
  v_recovered CONSTANT integer := 256;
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
          ELSE v_now + coalesce(v_step.ends_in_ms, 60000) * interval '1 millisecond' END,
        slowed_since = coalesce(CASE WHEN greatest(w.slowdown_ends_at, w.slowed_until) > v_now - interval '1 minute' THEN w.slowed_since END, v_now)
      WHERE w.id = v_step.id;
  END LOOP;

  SELECT array_agg(a.id) FILTER (WHERE a.has_failed), array_agg(a.id) FILTER (WHERE a.is_crowded) INTO v_with_failures, v_crowded FROM (
    SELECT a.id, bool_or(a.outcome = 'retry') AS has_failed, bool_or(a.outcome = 'delivered') AND count(*) FILTER (WHERE a.attempt > 1) > 3 AS is_crowded
      FROM json_to_recordset(p_log) AS a (id text, attempt integer, outcome text) GROUP BY a.id) a;
  FOR v_step IN
    SELECT l.id, l.flags, w.* FROM unnest(p_ids, p_flags) AS l (id, flags)
      CROSS JOIN LATERAL (
        SELECT w.failing_since, w.took_refused_at, CASE WHEN w.schedule_ms IS NULL THEN w.max_attempts END AS default_attempts
          FROM "millrace"."webhooks" w WHERE w.id = l.id OFFSET 0) w
      WHERE l.flags & (v_saturated | v_succeeded | v_recovered) <> 0 AND l.id = ANY (p_held_ids)
  LOOP
    -- The endpoint works, and takes no event that it has refused, so a 502 or 503 may be the event's own fault: its ladder ends.
    -- A try before `lent_from` is no step of the ladder.
    IF v_step.flags & (v_succeeded | v_failed) = v_succeeded AND (v_step.id = ANY (v_with_failures) OR v_step.failing_since IS NOT NULL)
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
    IF v_step.flags & v_recovered <> 0 OR v_step.id = ANY (v_crowded) THEN
      -- the limit keeps a flush short during a redrive
      UPDATE "millrace"."deliveries" d
        SET planned_at = coalesce(d.planned_at, d.due_at), due_at = greatest(d.early_from, v_now), is_brought_forward = true
        WHERE d.ctid = ANY (ARRAY(
          SELECT r.row FROM (
            SELECT r.ctid AS row, r.due_at, r.planned_at, r.early_from, r.is_brought_forward, r.early_tries, r.attempts FROM "millrace"."deliveries" r
              WHERE r.webhook_id = v_step.id AND r.state = 'retrying' AND r.due_at > v_now AND r.due_at < v_postponed
              ORDER BY r.due_at LIMIT 5000) r
            WHERE r.early_from < r.due_at AND r.attempts + 1 < v_step.default_attempts
              AND (r.is_brought_forward IS NULL AND v_step.flags & v_recovered <> 0
                OR v_step.id = ANY (v_crowded) AND r.planned_at IS NULL AND r.early_from > v_lately AND r.early_tries < v_most_in_crowds)));
    END IF;
    IF v_step.flags & v_saturated <> 0 THEN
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
-- The step of flush_outcomes for webhooks on which recover_webhook was called (W22). p_held_ids are locked, and their deliveries are
-- written. The other arguments are those of flush_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."follow_recoveries"(p_held_ids text[], p_ids text[], p_flags integer[], p_versions bigint[], p_rows json)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET lock_timeout = 100 AS $$
DECLARE
  v_saturated CONSTANT integer := 4;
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
        + CASE WHEN w.ordering = 'key' AND p_flags[v_webhook.place] & v_saturated <> 0 THEN v_harmless_step ELSE 0 END
      WHERE w.id = v_webhook.id;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/log_successes.sql
-- Logs deliveries that succeeded on the first attempt, in one row per webhook. p_entries has the contents of each
-- row and p_counts the number of deliveries in it, null if there are none. Nothing is written for webhooks in
-- p_except.
--
-- It also counts deliveries by the minute, for all webhooks together.
--
-- The newest thousand deliveries of each webhook are kept. Older ones are deleted here now and then: the more a row
-- contains, the more likely.
CREATE OR REPLACE FUNCTION "millrace"."log_successes"(
  p_ids text[],
  p_counts integer[],
  p_entries text[],
  p_except text[]
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_kept CONSTANT integer := 1000;
  v_full text[];
  v_id text;
  -- the oldest row that is kept; null: all are
  v_first bigint;
BEGIN
  INSERT INTO "millrace"."successes" (webhook_id, id, at, count, entries, worker)
    SELECT l.id, nextval('"millrace"."attempts_id_seq"'), clock_timestamp(), l.count, l.entries,
        nullif(current_setting('millrace.worker', true), '')
      FROM unnest(p_ids, p_counts, p_entries) AS l (id, count, entries)
      WHERE l.count > 0 AND l.id <> ALL (p_except);
  INSERT INTO "millrace"."delivery_counts" AS c (minute, session, delivered)
    SELECT date_trunc('minute', clock_timestamp()), pg_backend_pid(), sum(l.count)
      FROM unnest(p_ids, p_counts) AS l (id, count) WHERE l.count > 0 AND l.id <> ALL (p_except) HAVING count(*) > 0
    ON CONFLICT (minute, session) DO UPDATE SET delivered = c.delivered + excluded.delivered;
  v_full := ARRAY(
    SELECT l.id FROM unnest(p_ids, p_counts) AS l (id, count) WHERE l.count > random() * v_kept / 10);
  -- one by one, because no plan for all of them at once is good for both an empty and a full table
  FOREACH v_id IN ARRAY v_full LOOP
    SELECT max(r.id) INTO v_first
      FROM (
        SELECT r.id, sum(r.count) OVER (ORDER BY r.id DESC) AS newer FROM "millrace"."successes" r
          WHERE r.webhook_id = v_id ORDER BY r.id DESC LIMIT v_kept
      ) r
      WHERE r.newer >= v_kept;
    DELETE FROM "millrace"."successes" s WHERE s.ctid = ANY (ARRAY(
      SELECT o.ctid FROM "millrace"."successes" o WHERE o.webhook_id = v_id AND o.id < v_first FOR UPDATE SKIP LOCKED));
  END LOOP;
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
-- This is a function because sessions cache the plans of functions: as a plain statement, it took 2 ms to parse and
-- plan, and 0.3 ms to run.
CREATE OR REPLACE FUNCTION "millrace"."flush_outcomes"(
  p_ids text[],
  p_tokens uuid[],
  p_offsets bigint[],
  p_flags integer[],
  p_versions bigint[],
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
  v_exhausted text[];
  v_trimmed json;
  -- the attempts that can raise an alert or disable their webhook
  v_counted json;
  -- the claims whose webhooks were released, and how many webhooks of each
  v_claims uuid[];
  v_counts integer[];
BEGIN
  -- Usually all went well, and the webhooks are given back: flag 1, with or without 8.
  IF p_flags <@ '{1,9}' AND coalesce(p_disable, p_settled, p_rows, p_promote, p_log) IS NULL THEN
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
    SELECT * INTO p_flags, p_disable, p_log, v_counted FROM "millrace"."end_single_tries"(v_held.o_ids, p_ids, p_rows, p_flags, p_disable, p_log);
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
      p_flags := ARRAY(
        SELECT l.flags | CASE WHEN l.id IN (SELECT unnest(v_exhausted)) THEN 128 ELSE 0 END
          FROM unnest(p_ids, p_flags) WITH ORDINALITY AS l (id, flags, place) ORDER BY l.place);
    END IF;
    v_written := ARRAY(SELECT unnest(v_held.o_ids)
      INTERSECT SELECT r.id FROM unnest(ARRAY[p_rows, p_promote, p_log]) AS j (list), json_to_recordset(j.list) AS r (id text));
    v_dead := "millrace"."write_deliveries"(v_written, p_rows, "millrace"."units_to_promote"(p_ids, p_flags, p_versions, p_rows, p_promote), p_log);
  END IF;
  IF v_held.o_not_healthy IS NOT NULL OR p_rows IS NOT NULL THEN
    PERFORM "millrace"."plan_tries"(v_written || v_held.o_not_healthy, p_ids, p_flags, p_rows, p_log);
    PERFORM "millrace"."follow_recoveries"(v_written, p_ids, p_flags, p_versions, p_rows) WHERE p_rows IS NOT NULL;
  END IF;
  IF p_success_counts IS NOT NULL THEN
    PERFORM "millrace"."log_successes"(p_ids, p_success_counts, p_successes, coalesce(v_held.o_busy || v_held.o_lost, '{}'));
  END IF;
  v_now := "millrace"."write_webhooks"(
    v_held.o_ids, v_held.o_not_healthy, v_held.o_states, v_held.o_failing_since, v_held.o_disable_after,
    p_ids, p_offsets, p_flags, p_versions, p_disable, p_settled, p_lease_ms);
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
      SELECT l.token, count(*) FROM unnest(p_ids, p_tokens, p_flags) AS l (id, token, flags)
        WHERE l.flags & 1 <> 0 AND l.id <> ALL (coalesce(v_held.o_busy || v_held.o_lost || v_now.o_kept, '{}'))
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
-- From drizzle/functions/webhooks/keep_requests_2.sql
-- Keeps what formats in code have made of events, and the answers for `logAnswers`.
-- It runs after flush_outcomes, in the same statement, and writes
-- nothing for the webhooks in p_busy and p_lost, which are that function's results. The arrays p_ids to p_answers have
-- an entry for each attempt, and p_skipped_ids and p_skipped_offsets for each event that was skipped. p_answers may be empty.
--
-- As many requests of a webhook are kept as attempts. Older ones are deleted here now and then, as in log_successes.
CREATE OR REPLACE FUNCTION "millrace"."keep_requests_2"(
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
  v_data := "millrace"."storable_json_2"(CASE WHEN NOT p_data_is_null THEN p_data END, p_data_type)::json;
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
      IF v_hash <> coalesce(
          (SELECT q.content_hash FROM "millrace"."queued_changes" q
            WHERE q.stream = p_stream AND q.idempotency_key = p_idempotency_key LIMIT 1),
          (SELECT k.content_hash FROM "millrace"."publish_keys" k
            WHERE k.stream_id = (SELECT s.id FROM "millrace"."streams" s WHERE s.name = p_stream)
              AND k.key = CASE WHEN strpos(p_idempotency_key, chr(10)) > 0 THEN chr(10) ELSE '' END || p_idempotency_key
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
-- From drizzle/functions/events/publish_on_commit.sql
-- Public: see docs/reference/sql.md. Publishes an event when the caller's transaction commits. publish_event explains why this is
-- plain SQL.
CREATE OR REPLACE FUNCTION "millrace"."publish_on_commit"(
  stream text,
  type text,
  data anycompatible,
  key text DEFAULT NULL,
  tenant text DEFAULT NULL,
  headers jsonb DEFAULT NULL,
  idempotency_key text DEFAULT NULL
) RETURNS void
LANGUAGE sql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
  SELECT "millrace"."queue_event"(stream COLLATE "default", type, concat(data), pg_typeof(data), data IS NULL,
    key, tenant, headers, idempotency_key)
$$;

REVOKE ALL ON FUNCTION "millrace"."publish_on_commit" FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/events/publish_queued.sql
-- Publishes what queue_change has kept, at the commit. Changes stay in their order, except that those of one key trade
-- places if a nested statement has overtaken another: see record_change.
--
-- It also runs for each event that queue_event has kept, in the order of the calls.
CREATE OR REPLACE FUNCTION "millrace"."publish_queued"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan SET enable_seqscan = off AS $$
DECLARE
  v_last tid := nullif(nullif(current_setting(btrim('"millrace"', '"') || '.queued', true), ''), 'all')::tid;
  v_rows tid[];
  v_key record;
  v_from integer := 1;
  v_ignored boolean;
  v_batch record;
BEGIN
  -- the columns of another table could have casts, which would run with the owner's privileges
  IF TG_RELID <> '"millrace"."queued_changes"'::regclass THEN
    RETURN NULL;
  END IF;
  IF NEW.name IS NULL THEN
    -- Creates all new streams in the order of their names, or two commits could each wait for the other's.
    IF NOT EXISTS (SELECT FROM "millrace"."streams" s WHERE s.name = NEW.stream) THEN
      PERFORM "millrace"."ensure_stream"(n.stream)
        FROM (SELECT DISTINCT q.stream FROM "millrace"."queued_changes" q WHERE q.name IS NULL ORDER BY q.stream) n;
    END IF;
    v_ignored := "millrace"."wake_stream"(("millrace"."append"(NEW.stream, ARRAY[NEW.type], ARRAY[NEW.key], ARRAY[NEW.data],
      ARRAY[NEW.headers], NEW.idempotency_key, NEW.content_hash, ARRAY[NEW.event_tenant])).o_stream_id) IS NULL;
    DELETE FROM "millrace"."queued_changes" q WHERE q.ctid = NEW.ctid;
    RETURN NULL;
  END IF;
  -- assignments, because PERFORM would start the executor
  v_ignored := set_config(btrim('"millrace"', '"') || '.queued', '', true) IS NULL;
  IF v_last = NEW.ctid THEN
    -- the only one
    IF NEW.type IS NOT NULL THEN
      v_ignored := "millrace"."wake_stream"(("millrace"."append"(NEW.stream, ARRAY[NEW.type], ARRAY[NEW.key], ARRAY[NEW.data], NULL, NULL,
        'table', ARRAY[NEW.event_tenant])).o_stream_id) IS NULL;
    END IF;
    DELETE FROM "millrace"."queued_changes" q WHERE q.ctid = v_last;
    RETURN NULL;
  END IF;
  v_rows := ARRAY(
    WITH RECURSIVE walk (tid, previous, id) AS (
      SELECT q.ctid, q.previous, q.id FROM "millrace"."queued_changes" q WHERE q.ctid = v_last
      UNION ALL
      SELECT q.* FROM walk w CROSS JOIN LATERAL (
        SELECT q.ctid, q.previous, q.id FROM "millrace"."queued_changes" q
          WHERE q.ctid = w.previous::tid AND q.id + 0 < w.id OFFSET 0) q)
    SELECT w.tid FROM walk w ORDER BY w.id);
  -- The setting was reset in between. Only this transaction's rows are visible.
  IF v_rows[1] IS DISTINCT FROM NEW.ctid THEN
    v_rows := ARRAY(SELECT q.ctid FROM "millrace"."queued_changes" q WHERE q.name IS NOT NULL ORDER BY q.id);
  END IF;

  -- A row's versions can't be followed across a change that wasn't watched, a TRUNCATE, or a rewrite of the table.
  IF current_setting(btrim('"millrace"', '"') || '.skipped', true) IS DISTINCT FROM 'yes' THEN
    FOR v_key IN
      SELECT k.* FROM (
        SELECT array_agg(c.place ORDER BY c.place) AS places, array_agg(c.tid ORDER BY c.place) AS rows,
            "millrace"."order_versions"(array_agg(c.old_version ORDER BY c.place), array_agg(c.new_version ORDER BY c.place)) AS sorted
          FROM (
            SELECT u.tid, u.place::integer, q.file, q.key, q.old_version, q.new_version,
                count(*) FILTER (WHERE q.file IS NULL) OVER (PARTITION BY q.name ORDER BY u.place) AS truncations
              FROM unnest(v_rows) WITH ORDINALITY AS u (tid, place)
              CROSS JOIN LATERAL (
                SELECT q.name COLLATE "C" AS name, q.file, q.key COLLATE "C" AS key, q.old_version, q.new_version
                  FROM "millrace"."queued_changes" q WHERE q.ctid = u.tid OFFSET 0) q) c
          WHERE c.key IS NOT NULL GROUP BY c.file, c.truncations, c.key HAVING count(*) > 1 OFFSET 0) k
        WHERE k.sorted IS NOT NULL
    LOOP
      FOR i IN 1..cardinality(v_key.sorted) LOOP
        v_rows[v_key.places[i]] := v_key.rows[v_key.sorted[i]];
      END LOOP;
    END LOOP;
  END IF;

  -- the events of a batch have to fit into one array of 1 GB
  WHILE v_from <= cardinality(v_rows) LOOP
    FOR v_batch IN
      SELECT q.stream, array_agg(q.type ORDER BY u.place) AS types, array_agg(q.key ORDER BY u.place) AS keys,
          array_agg(q.data ORDER BY u.place) AS data, array_agg(q.event_tenant ORDER BY u.place) AS tenants
        FROM unnest(v_rows[v_from : v_from + 199]) WITH ORDINALITY AS u (tid, place)
        CROSS JOIN LATERAL (SELECT * FROM "millrace"."queued_changes" q WHERE q.ctid = u.tid OFFSET 0) q
        WHERE q.type IS NOT NULL GROUP BY q.stream ORDER BY min(u.place)
    LOOP
      v_ignored := "millrace"."wake_stream"(("millrace"."append"(v_batch.stream, v_batch.types, v_batch.keys, v_batch.data, NULL, NULL,
        'table', v_batch.tenants)).o_stream_id) IS NULL;
    END LOOP;
    DELETE FROM "millrace"."queued_changes" q WHERE q.ctid = ANY (v_rows[v_from : v_from + 199]);
    v_from := v_from + 200;
  END LOOP;
  RETURN NULL;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."publish_queued"() FROM PUBLIC;

DO $do$ BEGIN
  CREATE CONSTRAINT TRIGGER "publish_queued" AFTER INSERT ON "millrace"."queued_changes"
    DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.previous IS NULL) EXECUTE FUNCTION "millrace"."publish_queued"();
EXCEPTION WHEN duplicate_object THEN NULL;
END $do$;
--> statement-breakpoint
-- From drizzle/functions/queues/sweep_queue.sql
-- The part of sweep_queues for the messages and runs of one queue. It relies on its caller's planner settings.
CREATE OR REPLACE FUNCTION "millrace"."sweep_queue"(
  p_queue_id integer, p_limit integer, OUT o_released bigint, OUT o_died bigint, OUT o_removed bigint, OUT o_more boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET lock_timeout = 100 AS $$
DECLARE
  v_count bigint;
  v_ids bigint[];
BEGIN
  SELECT d.o_released, d.o_died INTO o_released, o_died FROM "millrace"."release_due"(p_queue_id, p_limit) d;
  IF o_released + o_died > 0 THEN
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
  DELETE FROM "millrace"."messages" m WHERE m.id = ANY (ARRAY(
    SELECT f.id FROM "millrace"."messages" f WHERE f.queue_id = p_queue_id AND f.state = 'done' AND f.due_at <= (SELECT clock_timestamp())
      ORDER BY f.due_at LIMIT p_limit FOR UPDATE SKIP LOCKED));
  GET DIAGNOSTICS o_removed = ROW_COUNT;
  o_more := o_released + o_died >= p_limit OR o_removed >= p_limit;
  SELECT "millrace"."expired_runs"(q.id, q.retain_finished_ms, p_limit) INTO v_ids FROM "millrace"."queues" q WHERE q.id = p_queue_id AND q.is_job;
  IF v_ids <> '{}' THEN
    v_ids := "millrace"."counted_runs"(p_queue_id, v_ids, p_limit);
    v_count := "millrace"."remove_runs"(v_ids);
    o_removed := o_removed + v_count;
    -- large fan-outs go one by one
    o_more := o_more OR v_count >= p_limit OR v_count BETWEEN 1 AND cardinality(v_ids) - 1;
  END IF;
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
    UPDATE "millrace"."dedupe_keys" k SET expires_at = v_now + interval '1 day', until_done = true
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
