-- Compatible with processes that know 0000_baseline.
CREATE SEQUENCE "millrace"."relay_until" INCREMENT BY 1 MINVALUE -1 MAXVALUE 9223372036854775807 START WITH 0 CACHE 1;
--> statement-breakpoint
CREATE TABLE "millrace"."left_wakes" (
	"transaction_id" "xid8" NOT NULL,
	"subject" text NOT NULL,
	"seen" text
);
--> statement-breakpoint
ALTER TABLE "millrace"."streams" ADD COLUMN "starts_after" bigint DEFAULT 0 NOT NULL;
--> statement-breakpoint
CREATE INDEX "left_wakes_transaction" ON "millrace"."left_wakes" USING btree ("transaction_id");
--> statement-breakpoint
-- From drizzle/functions/base/relay_offer_ms.sql
-- For how many more milliseconds a commit may leave its wakes to the relay. 0: it may not.
--
-- The sequence relay_until has the end of that offer, in milliseconds since 1970. -1: there is no offer, but commits that
-- took the last one may be under way. 0: all of their wakes have been sent.
-- No offer has 5 seconds left, unless the clock has stepped back.
CREATE OR REPLACE FUNCTION "millrace"."relay_offer_ms"() RETURNS double precision
LANGUAGE sql VOLATILE AS $$
  SELECT coalesce(nullif(least(5000, greatest(0,
    pg_sequence_last_value('"millrace"."relay_until"') - date_part('epoch', clock_timestamp()) * 1000)), 5000), 0)
$$;
--> statement-breakpoint
-- From drizzle/functions/base/relay_state.sql
-- Says how the relay is:
--
-- - running: another session is in relay_wakes.
-- - needed: commits of our writers queue, or a relay has left without withdrawing its offer.
-- - crowded: only for a writer, if many others overlap with it. Writers in lockstep see no queue, because all write before any commits.
-- - closing: the offer was withdrawn, but some wakes may not have been sent yet.
-- - off: none of these.
CREATE OR REPLACE FUNCTION "millrace"."relay_state"() RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
DECLARE
  v_until CONSTANT bigint := coalesce(pg_sequence_last_value('"millrace"."relay_until"'), 0);
BEGIN
  -- If no writer has the lock of wake_stream, none queues. One expression takes and releases it, so no cancel can come between.
  IF v_until = 0 AND (CASE WHEN pg_try_advisory_lock_shared(hashtextextended('"millrace".notifies', 0))
      THEN pg_advisory_unlock_shared(hashtextextended('"millrace".notifies', 0)) END) THEN
    RETURN 'off';
  END IF;
  -- Our writers and our relay have read the sequence, and so have a lock on it.
  RETURN (
    SELECT CASE WHEN bool_or(s.relays) THEN 'running' WHEN v_until > 0 OR count(*) FILTER (WHERE s.queues) >= 2 THEN 'needed'
        WHEN count(*) >= 8 AND current_setting(btrim('"millrace"', '"') || '.woken', true) <> '' THEN 'crowded'
        WHEN v_until < 0 THEN 'closing' ELSE 'off' END
      FROM (
        SELECT bool_or(l.locktype = 'advisory' AND (l.classid::bigint << 32 | l.objid::bigint) = hashtextextended('"millrace".relay', 0)) AS relays,
            bool_or(l.locktype = 'object' AND l.classid = 'pg_database'::regclass AND l.objid = 0 AND NOT l.granted) AS queues
          FROM pg_locks l WHERE l.pid <> pg_backend_pid() GROUP BY l.pid
          HAVING bool_or(l.relation = '"millrace"."relay_until"'::regclass
            AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()))) s);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."relay_state" FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/base/leave_wake.sql
-- Wakes for a transaction that overlaps with one that notifies. While the relay offers it, this inserts a row instead of
-- notifying. The row commits and rolls back as a notification would, and confirm_wake checks the offer again at the commit.
-- If a relay is needed, it says `crowded` to listeners, and in a setting for wake_after_write.
--
-- It allows nothing but a wake, which any role may send. It reads no table, so it can't cause a serialization failure.
CREATE OR REPLACE FUNCTION "millrace"."leave_wake"(p_subject text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_woken CONSTANT text := coalesce(current_setting(btrim('"millrace"', '"') || '.woken', true), '');
  v_offer_ms double precision;
  v_state text;
  v_ignored text;
BEGIN
  IF strpos(v_woken, concat(' ', p_subject, ' ')) > 0 THEN
    RETURN;
  END IF;
  -- Null if the transaction has written nothing: its commit doesn't wait for the disk.
  v_offer_ms := CASE WHEN pg_current_xact_id_if_assigned() IS NOT NULL AND current_setting('transaction_read_only') = 'off'
    THEN "millrace"."relay_offer_ms"() END;
  -- a subject that is too long for a notification would stop the relay
  IF v_offer_ms > 0 AND octet_length(p_subject) < 16 THEN
    INSERT INTO "millrace"."left_wakes" (transaction_id, subject) VALUES (pg_current_xact_id(), p_subject);
  ELSE
    v_ignored := pg_notify(btrim('"millrace"', '"') || '.wake', p_subject);
  END IF;
  -- after the insert, so that confirm_wake notices if it runs at once
  v_ignored := set_config(btrim('"millrace"', '"') || '.woken', concat(right(v_woken, 1000), ' ', p_subject, ' '), true);
  -- A relay that runs renews its offer earlier. Only one transaction in eight asks, because that reads pg_locks.
  IF v_offer_ms < 200 THEN
    v_state := CASE WHEN v_woken = '' AND hashtext(pg_current_xact_id()::text) & 7 = 0 THEN "millrace"."relay_state"() END;
    IF v_state IN ('needed', 'crowded') THEN
      -- a listener checks for a queue before it starts the relay, but a writer doesn't
      PERFORM CASE WHEN v_state = 'needed' THEN set_config(btrim('"millrace"', '"') || '.crowded', 'crowded', true) END,
        CASE WHEN v_offer_ms = 0 THEN pg_notify(btrim('"millrace"', '"') || '.wake', 'crowded') END;
    END IF;
  END IF;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."leave_wake" FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/base/wake_queue.sql
-- Notifies workers that a queue may have new messages, or messages with a new due time. Sent when the transaction
-- commits.
--
-- Commits that notify take turns, so only the transaction that gets this lock is sure to notify. For the others, see leave_wake.
CREATE OR REPLACE FUNCTION "millrace"."wake_queue"(p_queue_id integer) RETURNS void
LANGUAGE plpgsql VOLATILE AS $$
DECLARE
  v_ignored boolean;
BEGIN
  -- assignments, because PERFORM would start the executor
  IF pg_catalog.pg_try_advisory_xact_lock(pg_catalog.hashtextextended('"millrace".notifies', 0)) THEN
    v_ignored := pg_catalog.pg_notify(pg_catalog.btrim('"millrace"', '"') OPERATOR(pg_catalog.||) '.wake',
      'q' OPERATOR(pg_catalog.||) p_queue_id::pg_catalog.text) IS NULL;
  ELSIF pg_catalog.has_function_privilege('"millrace"."leave_wake"'::pg_catalog.regproc::pg_catalog.oid, 'EXECUTE') THEN
    v_ignored := "millrace"."leave_wake"(pg_catalog.concat('q', p_queue_id)) IS NULL;
  ELSE
    PERFORM pg_catalog.pg_notify(pg_catalog.btrim('"millrace"', '"') OPERATOR(pg_catalog.||) '.wake', 'q' OPERATOR(pg_catalog.||) p_queue_id);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/next_event.sql
-- The offset of a stream's first event after p_after; null: it has none.
CREATE OR REPLACE FUNCTION "millrace"."next_event"(p_stream_id integer, p_after bigint) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off AS $$
BEGIN
  RETURN (
    SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = p_stream_id AND e."offset" > greatest(p_after, (SELECT s.starts_after FROM "millrace"."streams" s WHERE s.id = p_stream_id))
      ORDER BY e."offset" LIMIT 1);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/advance_start.sql
-- Moves a stream's `starts_after` past the events that were deleted at its start. Their index entries stay until a vacuum, and every
-- search from offset 0 would read them.
--
-- No event may appear at or below that offset later. So the order matters: the row's lock keeps import_events out, the horizon stays
-- below open publishes, and only then does a new snapshot look for the first event. If that isn't possible, the next deletion catches up.
CREATE OR REPLACE FUNCTION "millrace"."advance_start"(p_stream_id integer) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_start bigint;
BEGIN
  SELECT s.deleted_through INTO v_start FROM "millrace"."streams" s
    WHERE s.id = p_stream_id AND current_setting('transaction_isolation') IN ('read committed', 'read uncommitted')
    FOR NO KEY UPDATE SKIP LOCKED;
  IF FOUND THEN
    v_start := least(v_start, ("millrace"."horizon"(p_stream_id)).o_horizon);
    v_start := least(v_start, "millrace"."next_event"(p_stream_id, 0) - 1);
    UPDATE "millrace"."streams" s SET starts_after = v_start WHERE s.id = p_stream_id AND s.starts_after < v_start;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/highest_offset.sql
-- The highest offset in this database, in events and in saved positions of readers and webhooks. It is never higher
-- than the last one taken from the sequence, unless the sequence was left behind.
CREATE OR REPLACE FUNCTION "millrace"."highest_offset"() RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off
SET enable_sort = off SET enable_incremental_sort = off AS $$
BEGIN
  RETURN (SELECT coalesce(max(a."offset"), 0) FROM (
    SELECT greatest(s.starts_after, (SELECT max(e."offset") FROM "millrace"."events" e WHERE e.stream_id = s.id)) AS "offset"
      FROM "millrace"."streams" s
    UNION ALL SELECT max(o."offset") FROM "millrace"."offsets" o
    UNION ALL SELECT max(t."offset") FROM "millrace"."job_triggers" t
    UNION ALL SELECT max(h.horizon) FROM "millrace"."horizon_marks" h
    UNION ALL SELECT max(r.through) FROM "millrace"."routed_streams" r
    UNION ALL
    SELECT max(greatest(w."offset", (w.settled ->> 'to')::bigint, (w.settled -> 'done' ->> -1)::bigint)) FROM "millrace"."webhooks" w
    UNION ALL (
      -- Most webhooks have no failed delivery, and a few have very many. So this reads the index backwards, a few rows at a
      -- time, and skips the rest of the last webhook's.
      WITH RECURSIVE page (webhook_id, "offset") AS (
        (SELECT d.webhook_id, d."offset" FROM "millrace"."deliveries" d ORDER BY d.webhook_id DESC, d."offset" DESC LIMIT 1)
        UNION ALL
        SELECT n.* FROM page p CROSS JOIN LATERAL (
          SELECT min(d.webhook_id), max(d."offset") FROM (
            SELECT d.webhook_id, d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id < p.webhook_id
              ORDER BY d.webhook_id DESC, d."offset" DESC LIMIT 16) d) n
          WHERE p.webhook_id IS NOT NULL)
      SELECT max(p."offset") FROM page p)
  ) a);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/continue_offsets.sql
-- Makes sure that no offset is used twice, and that new offsets are higher than any that a reader has passed. After
-- a failover that lost the last commits, in a restored copy, or after a logical migration, the sequence can be too
-- low. So every session calls this before its first publish: if the server has a history that the installation
-- doesn't know yet, new offsets start a million above the highest one that is saved anywhere. The row's lock makes
-- other sessions wait, so nobody takes offsets in the meantime. continue_sequences does the same for all other numbers.
--
-- With p_repair, it also checks if the history is the same, in case the sequence or tables were restored by hand.
-- Then others may be publishing, and raise_offsets waits for them. Returns the last offset before the gap that it
-- created, and the last one in it; null if there was no need for one.
CREATE OR REPLACE FUNCTION "millrace"."continue_offsets"(
  p_repair boolean,
  OUT o_after bigint,
  OUT o_through bigint
)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_history text := "millrace"."server_history"();
  v_known text;
  v_last bigint;
  v_gap bigint;
BEGIN
  SELECT i.server_history INTO v_known FROM "millrace"."installation" i;
  -- before the history is stored, because that tells other sessions that all sequences have jumped
  PERFORM "millrace"."continue_sequences"(p_repair OR v_known <> v_history);
  IF v_known <> v_history OR (p_repair AND "millrace"."highest_offset"() > "millrace"."last_offset"()) THEN
    SELECT i.server_history INTO v_known FROM "millrace"."installation" i FOR UPDATE;
    v_last := "millrace"."last_offset"();
    v_gap := greatest("millrace"."highest_offset"() - v_last, 0);
    IF v_known <> v_history THEN
      o_through := v_last + v_gap + 1000000;
      PERFORM setval('"millrace"."event_offset"', o_through);
    ELSIF v_gap > 0 THEN
      SELECT r.o_through INTO o_through FROM "millrace"."raise_offsets"(v_last + v_gap) r;
    END IF;
    IF o_through IS NOT NULL THEN
      o_after := v_last;
      -- a move leaves the sequence behind, but loses none of the events that readers have passed
      UPDATE "millrace"."installation" SET gap_through = o_through, gap_at = clock_timestamp(),
        gap_after = greatest(o_after, (SELECT max(h.horizon) FROM "millrace"."horizon_marks" h),
          (SELECT max((SELECT max(e."offset") FROM "millrace"."events" e WHERE e.stream_id = s.id)) FROM "millrace"."streams" s)),
        server_history = CASE WHEN server_history IS NOT NULL THEN v_history END,
        -- a standby's sequence is a little ahead, which assert_resident would take for a move
        placement_change = coalesce(pg_sequence_last_value('"millrace"."placement_change"'), 0)
        WHERE singleton = 1;
    END IF;
  END IF;
  IF p_repair THEN
    PERFORM "millrace"."mark_sequences"();
    -- events that were put back by hand
    UPDATE "millrace"."streams" s SET starts_after = 0 WHERE s.starts_after > 0 AND s.starts_after >= (
      SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = s.id ORDER BY e."offset" LIMIT 1);
  END IF;
  PERFORM set_config(btrim('"millrace"', '"') || '.offsets', 'continued', false);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."continue_offsets"(boolean) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/base/wake_stream.sql
-- Notifies readers that a stream may have new events. Sent when the transaction commits.
--
-- Commits that notify take turns, so only the transaction that gets this lock is sure to notify. For the others, see leave_wake.
CREATE OR REPLACE FUNCTION "millrace"."wake_stream"(p_stream_id integer) RETURNS void
LANGUAGE plpgsql VOLATILE AS $$
DECLARE
  v_ignored boolean;
BEGIN
  -- assignments, because PERFORM would start the executor
  IF pg_catalog.pg_try_advisory_xact_lock(pg_catalog.hashtextextended('"millrace".notifies', 0)) THEN
    v_ignored := pg_catalog.pg_notify(pg_catalog.btrim('"millrace"', '"') OPERATOR(pg_catalog.||) '.wake',
      's' OPERATOR(pg_catalog.||) p_stream_id::pg_catalog.text) IS NULL;
  ELSIF pg_catalog.has_function_privilege('"millrace"."leave_wake"'::pg_catalog.regproc::pg_catalog.oid, 'EXECUTE') THEN
    v_ignored := "millrace"."leave_wake"(pg_catalog.concat('s', p_stream_id)) IS NULL;
  ELSE
    PERFORM pg_catalog.pg_notify(pg_catalog.btrim('"millrace"', '"') OPERATOR(pg_catalog.||) '.wake', 's' OPERATOR(pg_catalog.||) p_stream_id);
  END IF;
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
      AND NOT has_function_privilege('public', '"millrace"."append_change"'::regproc::oid, 'EXECUTE')) IS NOT TRUE THEN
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
-- From drizzle/functions/base/wake_after_write.sql
-- Sees to it that workers are woken when the caller's transaction commits. p_waker says who does that:
--
-- - null: this transaction.
-- - 'relay': the same, and the result is `crowded` if the caller should start the relay: see leave_wake.
-- - '': the process that has begun it. The wake is only announced, in case that process ends first.
-- - a server_run: the session of a burst (src/postgres/db/burst-wakes.ts), if it is on this server. Then the result is the transaction's id, which
--   that session needs. In all other cases, the result is empty.
--
-- It is one expression, which Postgres puts in place of the call.
--
-- @param p_kind stream or queue
CREATE OR REPLACE FUNCTION "millrace"."wake_after_write"(p_kind text, p_name text, p_id integer, p_waker text) RETURNS text
LANGUAGE sql VOLATILE AS $$
  SELECT CASE
    WHEN p_waker OPERATOR(pg_catalog.=) "millrace"."server_run"() THEN pg_catalog.pg_current_xact_id()::pg_catalog.text
    WHEN p_waker OPERATOR(pg_catalog.=) '' THEN CASE WHEN "millrace"."announce_wake"(p_kind, p_name) IS NOT NULL THEN '' END
    WHEN p_kind OPERATOR(pg_catalog.=) 'queue' THEN "millrace"."wake_queue"(p_id)::pg_catalog.text
    ELSE "millrace"."wake_stream"(p_id)::pg_catalog.text
  END OPERATOR(pg_catalog.||) CASE WHEN p_waker OPERATOR(pg_catalog.=) 'relay'
    THEN coalesce(pg_catalog.current_setting(pg_catalog.btrim('"millrace"', '"') OPERATOR(pg_catalog.||) '.crowded', true), '') ELSE '' END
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
-- From drizzle/functions/base/assert_labels.sql
-- Checks the labels that events and messages have in common. Each may be null.
CREATE OR REPLACE FUNCTION "millrace"."assert_labels"(p_type text, p_key text, p_tenant text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_problem CONSTANT text := CASE
    WHEN NOT "millrace"."is_label"(p_type, 256) THEN 'type must be 1 to 256 characters, without control characters'
    WHEN NOT "millrace"."is_label"(p_key, 512) THEN 'key must be 1 to 512 characters, without control characters'
    WHEN NOT "millrace"."is_label"(p_tenant, 128) OR p_tenant IN ('.', '..')
    THEN 'tenant must be 1 to 128 characters, without control characters, and not "." or ".."' END;
BEGIN
  IF v_problem IS NOT NULL THEN
    PERFORM "millrace"."assert_argument"(false, v_problem);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/assert_name.sql
-- The rule of `assertSharedName` in src/schema/names.ts.
CREATE OR REPLACE FUNCTION "millrace"."assert_name"(p_kind text, p_name text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_problem CONSTANT text := CASE
    WHEN p_name IS NULL OR length(p_name) > 128 OR p_name COLLATE "C" !~ '^[A-Za-z0-9][A-Za-z0-9._:-]*$'
    THEN ' must be 1 to 128 letters, digits, ".", "_", ":" and "-", and begin with a letter or digit'
    WHEN starts_with(p_name COLLATE "C", 'millrace.') THEN ' must not begin with "millrace.", which is reserved' END;
BEGIN
  IF v_problem IS NOT NULL THEN
    PERFORM "millrace"."assert_argument"(false, p_kind || v_problem);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/send_left_wakes.sql
-- Notifies for the rows of left_wakes, and deletes them. Returns how many transactions had left them. The caller has the relay's lock.
--
-- It only looks at transactions that the last call couldn't see, so rows that vacuum hasn't removed cost nothing. For that, each
-- call leaves one row with its snapshot. That row's subject is the server_run, because a snapshot means nothing to another server.
CREATE OR REPLACE FUNCTION "millrace"."send_left_wakes"() RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_sort = off SET enable_seqscan = off SET enable_bitmapscan = on AS $$
DECLARE
  v_server CONSTANT text := "millrace"."server_run"();
  v_from xid8;
  v_open xid8[];
  v_seen pg_snapshot;
  v_subjects text[];
  v_commits integer;
BEGIN
  SELECT pg_snapshot_xmax(l.seen::pg_snapshot), ARRAY(SELECT pg_snapshot_xip(l.seen::pg_snapshot)) || l.transaction_id INTO v_from, v_open
    FROM "millrace"."left_wakes" l WHERE l.seen IS NOT NULL AND l.subject = v_server ORDER BY l.transaction_id DESC LIMIT 1;
  WITH gone AS (
    DELETE FROM "millrace"."left_wakes" l WHERE l.transaction_id >= coalesce(v_from, '0') OR l.transaction_id = ANY (v_open) RETURNING l.*)
  SELECT array_agg(DISTINCT g.subject), count(DISTINCT g.transaction_id), pg_current_snapshot() INTO v_subjects, v_commits, v_seen
    FROM gone g WHERE g.seen IS NULL;
  INSERT INTO "millrace"."left_wakes" (transaction_id, subject, seen) VALUES (pg_current_xact_id(), v_server, v_seen);
  PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', s) FROM unnest(v_subjects) AS s;
  RETURN v_commits;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/relay_tick.sql
-- One transaction of the relay, at READ COMMITTED: changes its offer (see relay_offer_ms), and sends the wakes that were left.
-- Returns whether writers still need a relay. Null: the relay has ended, or another session does its work.
--
-- Listeners hear of the relay before its first offer, and with each tick. When that stops, they call check_relay. Those of 0.6.0
-- read the same notifications as a request to poll in about a second, and again within a minute.
--
-- @param p_offer_ms 0 withdraws the offer. Null leaves it as it is, and doesn't pause.
CREATE OR REPLACE FUNCTION "millrace"."relay_tick"(p_offer_ms double precision) RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_before bigint;
  v_until bigint;
  v_have_ended boolean;
  v_commits integer;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."relay_tick"');
  IF current_setting('transaction_isolation') <> 'read committed' OR NOT pg_try_advisory_xact_lock(hashtextextended('"millrace".relay', 0)) THEN
    RETURN NULL;
  END IF;
  -- a wake doesn't have to survive a crash of the server
  SET LOCAL synchronous_commit = off;
  SET LOCAL lock_timeout = 0;
  v_before := coalesce(pg_sequence_last_value('"millrace"."relay_until"'), 0);
  v_until := setval('"millrace"."relay_until"', CASE
    WHEN p_offer_ms > 0 AND v_before <> 0 THEN (date_part('epoch', clock_timestamp()) * 1000 + least(p_offer_ms, 4900))::bigint
    WHEN p_offer_ms IS NULL AND "millrace"."relay_offer_ms"() > 0 THEN v_before
    ELSE -1 END);
  PERFORM pg_sleep(0.01) WHERE p_offer_ms IS NOT NULL;
  -- Before the rows are read: a writer releases its lock after its commit has become visible.
  v_have_ended := CASE WHEN v_until < 0 THEN pg_try_advisory_xact_lock(hashtextextended('"millrace".left_wakes', 0)) END;
  v_commits := "millrace"."send_left_wakes"();
  PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', p) FROM unnest(ARRAY['again all relay', 'soon all relay']) AS p;
  IF v_until > 0 THEN
    RETURN p_offer_ms IS NULL OR v_commits >= 2;
  ELSIF v_before = 0 OR "millrace"."relay_state"() = 'needed' THEN
    RETURN true;
  -- Not in a tick that has sent wakes: a rollback would take those back, but not the sequence's value.
  ELSIF v_have_ended AND v_commits = 0 THEN
    PERFORM setval('"millrace"."relay_until"', 0);
    RETURN NULL;
  END IF;
  RETURN false;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."relay_tick" FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/base/check_relay.sql
-- For a listener that has connected, or no longer hears the relay: sends the wakes that a lost relay has left, and returns
-- the relay_state. The listener repeats that until the state is `off`.
CREATE OR REPLACE FUNCTION "millrace"."check_relay"() RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_state CONSTANT text := "millrace"."relay_state"();
BEGIN
  IF v_state = 'running' OR coalesce(pg_sequence_last_value('"millrace"."relay_until"'), 0) = 0 THEN
    RETURN v_state;
  END IF;
  IF current_setting('transaction_isolation') = 'read committed' THEN
    PERFORM "millrace"."relay_tick"(NULL);
  ELSE
    -- this snapshot may miss rows, so listeners have to poll
    PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', p) FROM unnest(ARRAY['again all', 'soon all']) AS p;
  END IF;
  RETURN "millrace"."relay_state"();
END
$$;

REVOKE ALL ON FUNCTION "millrace"."check_relay" FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/base/confirm_wake.sql
-- Runs at the commit of a transaction that has left a wake, and notifies after all if the relay's offer has ended. So the relay
-- only has to wait for commits, never for a long transaction.
CREATE OR REPLACE FUNCTION "millrace"."confirm_wake"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  -- The order matters: the lock, and then the offer. relay_tick withdraws the offer, and then tries the lock.
  -- SET CONSTRAINTS runs this trigger early, before or after leave_wake ends. The lock would cover that too, but keep the relay from ending.
  IF (CASE WHEN NEW.seen IS NOT NULL THEN true
      WHEN current_query() COLLATE "C" ~* '^[[:space:]]*set[[:space:]]+constraints +all'
        OR strpos(coalesce(current_setting(btrim('"millrace"', '"') || '.woken', true), ''), ' ' || NEW.subject || ' ') = 0 THEN false
      WHEN pg_try_advisory_xact_lock_shared(hashtextextended('"millrace".left_wakes', 0)) THEN "millrace"."relay_offer_ms"() > 0 END) THEN
    RETURN NULL;
  END IF;
  PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', NEW.subject);
  RETURN NULL;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."confirm_wake"() FROM PUBLIC;

DO $do$ BEGIN
  CREATE CONSTRAINT TRIGGER "confirm_wake" AFTER INSERT ON "millrace"."left_wakes"
    DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION "millrace"."confirm_wake"();
EXCEPTION WHEN duplicate_object THEN NULL;
END $do$;

-- A crash loses these rows, as it loses notifications. Vacuum doesn't shorten the file, because writers would wait for that.
ALTER TABLE "millrace"."left_wakes" SET UNLOGGED, SET (vacuum_truncate = off), ENABLE ALWAYS TRIGGER "confirm_wake";
--> statement-breakpoint
-- From drizzle/functions/events/read_events.sql
-- Reads a stream after an offset, up to the horizon. It returns the events in order. The last row has no type, and
-- contains facts about the page: o_offset is the last offset taken in this database, and o_data is JSON:
-- - `horizon`
-- - `more`: whether the page ended before the stream did
-- - `through`: how far a filtered read has checked, if the page contains everything that it found, otherwise 0
-- - `held`: whether there are committed events above the horizon, held back by an open transaction. If that one
--   rolls back, nobody is woken, so readers have to look again.
--
-- The page ends with the event at which the size of data and headers reaches p_max_bytes. Times are microseconds
-- since 2000 in hex, as they are stored, because that is the fastest format to write and read.
--
-- It is VOLATILE, so each statement inside uses a new snapshot, and the SELECT sees every commit up to the horizon.
-- At REPEATABLE READ and above, that isn't the case, so it raises an error.
CREATE OR REPLACE FUNCTION "millrace"."read_events"(
  p_stream text,
  p_after bigint,
  p_limit integer,
  p_types text[],
  p_type_patterns text[],
  p_max_bytes bigint,
  p_scan_limit integer
)
RETURNS TABLE (
  o_offset bigint,
  o_type text,
  o_key text,
  o_data text,
  o_headers text,
  o_published text,
  o_tenant text
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off AS $$
DECLARE
  v_stream_id integer;
  v_last bigint;
  v_horizon bigint := 0;
  v_held boolean := false;
  v_filtered boolean := p_types IS NOT NULL OR p_type_patterns IS NOT NULL;
  v_through bigint;
  v_scanned bigint := 0;
  v_more boolean := false;
  v_rows integer := 0;
  v_bytes bigint := 0;
  v_loop boolean;
  v_share bigint;
  v_data json;
  v_headers json;
BEGIN
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'streams are read at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  SELECT s.id, greatest(p_after, s.starts_after) INTO v_stream_id, p_after FROM "millrace"."streams" s WHERE s.name = p_stream;
  IF v_stream_id IS NULL THEN
    -- Not a horizon from last_offset(), because the stream may just be committing its first events.
    v_last := "millrace"."last_offset"();
  ELSE
    -- steps 1 and 2
    SELECT h.o_last, h.o_horizon INTO v_last, v_horizon FROM "millrace"."horizon"(v_stream_id) h;
    -- step 3
    v_through := v_horizon;
    IF v_horizon < v_last THEN
      v_held := EXISTS (
        SELECT 1 FROM "millrace"."events" e
          WHERE e.stream_id = v_stream_id AND e."offset" > greatest(v_horizon, p_after));
    END IF;
    -- A filter that matches few events must not scan millions of them in one call.
    IF v_filtered THEN
      SELECT coalesce(max(s."offset"), 0), count(*) >= p_scan_limit INTO v_scanned, v_more
        FROM (
          SELECT e."offset" FROM "millrace"."events" e
            WHERE e.stream_id = v_stream_id AND e."offset" > p_after AND e."offset" <= v_horizon
            ORDER BY e."offset"
            LIMIT p_scan_limit
        ) s;
      v_through := v_scanned;
    END IF;

    -- step 4. Most pages are far too small to reach the limit, because no event has more than its share of
    -- p_max_bytes. The size of an event is only known without reading it if it isn't compressed, because a few
    -- bytes can become a hundred times as many. For a few events, the check isn't worth it.
    v_loop := v_through - p_after <= 100;
    IF NOT v_loop THEN
      v_share := p_max_bytes / greatest(p_limit, 1);
      v_loop := EXISTS (
        SELECT 1
          FROM (
            SELECT e.data, e.headers FROM "millrace"."events" e
              WHERE e.stream_id = v_stream_id AND e."offset" > p_after AND e."offset" <= v_through
                AND (NOT v_filtered OR e.type = ANY (p_types) OR e.type LIKE ANY (p_type_patterns))
              ORDER BY e."offset"
              LIMIT p_limit
          ) s
          WHERE pg_column_size(s.data) >= v_share OR pg_column_compression(s.data) IS NOT NULL
            OR s.headers IS NOT NULL AND (
              pg_column_size(s.data) + pg_column_size(s.headers) >= v_share
              OR pg_column_compression(s.headers) IS NOT NULL));
    END IF;
    IF NOT v_loop THEN
      RETURN QUERY
        SELECT e."offset", e.type, e.key, e.data::text, e.headers::text, encode(timestamptz_send(e.published_at), 'hex'),
            e.tenant
          FROM "millrace"."events" e
          WHERE e.stream_id = v_stream_id AND e."offset" > p_after AND e."offset" <= v_through
            AND (NOT v_filtered OR e.type = ANY (p_types) OR e.type LIKE ANY (p_type_patterns))
          ORDER BY e."offset"
          LIMIT p_limit;
      GET DIAGNOSTICS v_rows = ROW_COUNT;
    ELSE
      -- A loop, so that it only decompresses as many events as the page can hold.
      FOR o_offset, o_type, o_key, v_data, v_headers, o_published, o_tenant IN
        SELECT e."offset", e.type, e.key, e.data, e.headers, encode(timestamptz_send(e.published_at), 'hex'), e.tenant
          FROM "millrace"."events" e
          WHERE e.stream_id = v_stream_id AND e."offset" > p_after AND e."offset" <= v_through
            AND (NOT v_filtered OR e.type = ANY (p_types) OR e.type LIKE ANY (p_type_patterns))
          ORDER BY e."offset"
          LIMIT p_limit
      LOOP
        o_data := v_data;
        o_headers := v_headers;
        RETURN NEXT;
        v_rows := v_rows + 1;
        v_bytes := v_bytes + octet_length(o_data) + coalesce(octet_length(o_headers), 0);
        EXIT WHEN v_bytes >= p_max_bytes;
      END LOOP;
    END IF;
    IF v_rows >= p_limit OR v_bytes >= p_max_bytes THEN
      v_more := true;
      v_scanned := 0;
    END IF;
  END IF;

  o_offset := v_last;
  o_type := NULL;
  o_key := NULL;
  o_data := json_build_object('horizon', v_horizon, 'through', v_scanned, 'more', v_more, 'held', v_held);
  o_headers := NULL;
  o_published := NULL;
  o_tenant := NULL;
  RETURN NEXT;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/tidy_deliveries.sql
-- Checks about p_limit deliveries after p_position for events that are gone. It deletes their dead letters after 30 days. Their retries
-- become dead letters if the webhook is stopped, because then no worker does that. Like a seek, this publishes no `webhook.exhausted`.
-- o_position is null at the end of the table.
--
-- It only reads deliveries below a stream's first event, or among the events that retention has left for a reader.
CREATE OR REPLACE FUNCTION "millrace"."tidy_deliveries"(p_position text[], p_limit integer, OUT o_position text[], OUT o_removed integer)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_id text := coalesce(p_position[1], '');
  v_after bigint := p_position[2];
  v_left integer := p_limit;
  v_webhook record;
  v_page record;
  v_count integer;
  -- each takes several statements, with its webhook locked
  v_may_give_up integer := p_limit / 10;
  v_row record;
BEGIN
  o_removed := 0;
  WHILE v_left > 0 LOOP
    IF v_after IS NULL THEN
      v_id := (SELECT d.webhook_id FROM "millrace"."deliveries" d WHERE d.webhook_id > v_id ORDER BY d.webhook_id, d."offset" LIMIT 1);
      IF v_id IS NULL THEN
        RETURN;
      END IF;
    END IF;
    SELECT w.stream_id, greatest((SELECT upper(h.offsets) FROM "millrace"."held_ranges" h WHERE h.stream_id = w.stream_id), coalesce((
        SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = w.stream_id AND e."offset" > (SELECT s.starts_after FROM "millrace"."streams" s WHERE s.id = w.stream_id)
          ORDER BY e."offset" LIMIT 1), 9223372036854775807)) AS below
      INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = v_id;
    SELECT count(*), max(d."offset") AS last,
        array_agg(d."offset") FILTER (WHERE d.is_gone AND d.state = 'dead') AS dead,
        array_agg(d."offset") FILTER (WHERE d.is_gone AND d.state <> 'dead') AS waiting INTO v_page
      FROM (
        SELECT d."offset", d.state, (SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_webhook.stream_id AND e."offset" = d."offset") IS NULL AS is_gone
          FROM "millrace"."deliveries" d
          WHERE d.webhook_id = v_id AND d."offset" > coalesce(v_after, -9223372036854775807) AND d."offset" < v_webhook.below
          ORDER BY d."offset" LIMIT v_left) d;
    IF v_page.dead IS NOT NULL THEN
      DELETE FROM "millrace"."deliveries" d WHERE d.ctid = ANY (ARRAY(
        SELECT o.ctid FROM "millrace"."deliveries" o
          WHERE o.webhook_id = v_id AND o."offset" = ANY (v_page.dead) AND o.state = 'dead' AND o.updated_at < now() - interval '720 hours'
          ORDER BY o."offset" FOR UPDATE SKIP LOCKED));
      GET DIAGNOSTICS v_count = ROW_COUNT;
      o_removed := o_removed + v_count;
    END IF;
    -- an erasure locks deliveries before their webhook, so it could deadlock with this
    PERFORM FROM "millrace"."webhooks" w
      WHERE v_page.waiting IS NOT NULL AND w.id = v_id AND (w.state <> 'active' OR w.suspended) AND (w.lease_until > now()) IS NOT TRUE
        AND (SELECT t.erasing_since FROM "millrace"."tenants" t WHERE t.name = w.tenant) IS NULL
      FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
      FOR v_row IN
        SELECT d."offset" FROM "millrace"."deliveries" d
          WHERE d.webhook_id = v_id AND d."offset" = ANY (v_page.waiting) AND d.state || '' <> 'dead' ORDER BY d."offset" FOR UPDATE SKIP LOCKED
      LOOP
        PERFORM "millrace"."give_up_delivery"(v_id, v_row."offset", false, 1);
        UPDATE "millrace"."deliveries" d SET last_error = 'the event was trimmed from the stream before it could be delivered',
            last_status = NULL, last_answer = NULL, answer_attempt_id = NULL
          WHERE d.webhook_id = v_id AND d."offset" = v_row."offset";
        v_may_give_up := v_may_give_up - 1;
        IF v_may_give_up <= 0 THEN
          o_position := ARRAY[v_id, v_row."offset"::text];
          RETURN;
        END IF;
      END LOOP;
    END IF;
    v_after := CASE WHEN v_page.count = v_left THEN v_page.last END;
    v_left := v_left - greatest(v_page.count, 5);
  END LOOP;
  o_position := ARRAY[v_id, v_after::text];
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/forget_failed_events.sql
-- Deletes up to p_limit rows of `failed_events` whose events no delivery, attempt or notice can quote any more. Returns whether
-- there may be more. A row whose event still has a delivery is checked again after another 31 days.
CREATE OR REPLACE FUNCTION "millrace"."forget_failed_events"(p_limit integer) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- a row stands for what is written in the day after it, too
  v_before CONSTANT timestamptz := least(now() - interval '720 hours', (SELECT min(a.at) FROM "millrace"."attempts" a), (
    SELECT e.published_at FROM "millrace"."streams" s CROSS JOIN LATERAL (
        SELECT e.published_at FROM "millrace"."events" e WHERE e.stream_id = s.id AND e."offset" > s.starts_after ORDER BY e."offset" LIMIT 1) e
      WHERE s.name = 'millrace.webhooks'
  )) - interval '25 hours';
  v_kept record;
BEGIN
  WITH gone AS (
    DELETE FROM "millrace"."failed_events" f WHERE f.ctid = ANY (ARRAY(
      SELECT o.ctid FROM "millrace"."failed_events" o WHERE o.at < v_before ORDER BY o.at LIMIT p_limit FOR UPDATE SKIP LOCKED))
      RETURNING f.*
  )
  SELECT (SELECT count(*) FROM gone) AS count, array_agg(g.stream_id) AS stream_ids, array_agg(g."offset") AS offsets,
      array_agg(g.tenant) AS tenants INTO v_kept
    FROM gone g WHERE (
      SELECT true FROM "millrace"."webhooks" w
        WHERE w.stream_id = g.stream_id AND w.tenant IS NULL
          AND (SELECT true FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = g."offset")
        ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant LIMIT 1);
  PERFORM "millrace"."note_failed_events"(v_kept.stream_ids, v_kept.offsets, v_kept.tenants);
  RETURN v_kept.count >= p_limit;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/unread_events.sql
-- The one definition of unread (U1): an event is unread by a reader if it is stored, matches the reader's tenant and types, and the
-- reader isn't done with it. A webhook is done with a dead letter, but not with a delivery that waits for a retry.
--
-- o_offsets has the first p_limit unread events in order, and o_since says when the first was published. o_untried and
-- o_untried_since are about the first one whose delivery hasn't failed or been blocked.
--
-- With a limit, the search is limited too, and what it doesn't reach counts as unread. Without one, pass a short range.
CREATE OR REPLACE FUNCTION "millrace"."unread_events"(
  p_stream_id integer,
  p_kind text,
  p_tenant text,
  p_name text,
  p_limit bigint,
  p_after bigint DEFAULT 0,
  p_through bigint DEFAULT 9223372036854775807,
  OUT o_offsets bigint[],
  OUT o_since timestamptz,
  OUT o_untried bigint,
  OUT o_untried_since timestamptz
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_searched CONSTANT bigint := CASE WHEN p_limit IS NOT NULL THEN greatest(p_limit, 10000) END;
  v_reader record;
  v_after bigint;
  v_failed bigint[];
  v_more bigint[];
BEGIN
  o_offsets := '{}';
  FOR v_reader IN SELECT * FROM "millrace"."find_reader"(p_stream_id, p_kind, p_tenant, p_name) LOOP
    v_after := greatest(p_after, v_reader.o_offset, (SELECT s.starts_after FROM "millrace"."streams" s WHERE s.id = p_stream_id));
    v_failed := ARRAY(
      SELECT d."offset" FROM "millrace"."deliveries" d
        WHERE p_kind = 'webhook' AND d.webhook_id = p_name AND d."offset" > v_after AND d."offset" <= p_through
        ORDER BY d."offset" LIMIT CASE WHEN p_limit IS NOT NULL THEN 500 END);
    -- Up to here, the indexes are enough. Only a reader with types needs the rows.
    v_more := ARRAY(
      SELECT e."offset" FROM (
        SELECT e."offset", row_number() OVER (ROWS UNBOUNDED PRECEDING) AS place FROM (
          (SELECT e."offset" FROM "millrace"."events" e
            WHERE p_tenant = '' AND e.stream_id = p_stream_id AND e."offset" > v_after AND e."offset" <= p_through
            ORDER BY e."offset")
          UNION ALL
          -- ANY and ORDER BY choose the index of tenants
          (SELECT e."offset" FROM "millrace"."events" e
            WHERE p_tenant <> '' AND e.tenant = ANY (ARRAY[p_tenant]) AND e.stream_id = p_stream_id
              AND e."offset" > v_after AND e."offset" <= p_through
            ORDER BY e.tenant, e."offset")) e) e
        WHERE (e."offset" <= v_reader.o_to AND e."offset" <> ALL (v_reader.o_open)) IS NOT TRUE
          AND (e."offset" IN (SELECT unnest(v_reader.o_done || v_failed))) IS NOT TRUE
          AND CASE WHEN v_reader.o_types IS NULL OR e.place > v_searched THEN true ELSE (
            SELECT t.type = ANY (v_reader.o_types) OR t.type LIKE ANY (v_reader.o_patterns) FROM "millrace"."events" t
              WHERE t.stream_id = p_stream_id AND t."offset" = e."offset") END
        LIMIT p_limit);
    o_untried := least(o_untried, v_more[1]);
    IF o_offsets = '{}' THEN
      o_offsets := v_more;
    ELSE
      o_offsets := ARRAY(SELECT DISTINCT o FROM unnest(o_offsets || v_more) AS o ORDER BY o LIMIT p_limit);
    END IF;
  END LOOP;
  IF p_kind = 'webhook' THEN
    v_more := ARRAY(
      SELECT d."offset" FROM (
        SELECT d."offset" FROM (
          (SELECT d."offset" FROM "millrace"."deliveries" d
            WHERE p_limit IS NULL AND d.webhook_id = p_name AND d."offset" > p_after AND d."offset" <= p_through AND d.state || '' <> 'dead'
            ORDER BY d."offset")
          UNION ALL
          -- this index has no dead letters to pass
          (SELECT d."offset" FROM "millrace"."deliveries" d
            WHERE p_limit IS NOT NULL AND d.webhook_id = p_name AND d.state <> 'dead'
            ORDER BY d.unit, d."offset" LIMIT greatest(p_limit, 1000))) d
          WHERE d."offset" > p_after AND d."offset" <= p_through ORDER BY d."offset" OFFSET 0) d
        WHERE (SELECT true FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" = d."offset")
        LIMIT p_limit);
    IF v_more <> '{}' THEN
      o_offsets := ARRAY(SELECT DISTINCT o FROM unnest(o_offsets || v_more) AS o ORDER BY o LIMIT p_limit);
    END IF;
  END IF;
  IF o_offsets <> '{}' THEN
    o_since := (SELECT e.published_at FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" = o_offsets[1]);
    o_untried_since := CASE WHEN o_untried = o_offsets[1] THEN o_since ELSE (
      SELECT e.published_at FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" = o_untried) END;
  END IF;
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
    INTO v_losses FROM "millrace"."owed_events_2"(p_stream_id, p_offsets, p_tenants, false) o;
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
  PERFORM "millrace"."append_alerts"(array_fill('reader.behind'::text, ARRAY[cardinality(v_alerts)]), v_alerts);
  PERFORM "millrace"."advance_start"(p_stream_id);
  RETURN cardinality(p_offsets);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/first_offsets.sql
-- The offset of a tenant's oldest event in each stream that has any, by the stream's name. Trims and erasures delete the
-- oldest events first, so this shows how far they have come.
CREATE OR REPLACE FUNCTION "millrace"."first_offsets"(p_tenant text) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
BEGIN
  RETURN (
    SELECT coalesce(jsonb_object_agg(s.name, f."offset"), '{}') FROM "millrace"."streams" s CROSS JOIN LATERAL (
      SELECT e."offset" FROM "millrace"."events" e WHERE e.tenant = p_tenant AND e.stream_id = s.id AND e."offset" > s.starts_after
        ORDER BY e."offset" LIMIT 1) f);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/expire_events.sql
-- One step of a stream's retention: of the next p_limit events after p_after and up to p_through, it deletes those that nobody
-- holds (U2). Pass 0 as p_after first, and then o_next until that is null. If another call is at the stream, this one does nothing.
-- If a transaction has locked the stream's row, both results are null.
--
-- `held_ranges` says where all events that are left are held. They aren't read again until one of their holders changes, so a round
-- doesn't cost more with their number (D4).
CREATE OR REPLACE FUNCTION "millrace"."expire_events"(
  p_stream text,
  p_after bigint,
  p_through bigint,
  p_limit integer,
  OUT o_deleted integer,
  OUT o_next bigint
)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_stream record;
  v_known int8multirange;
  v_checked int8multirange;
  v_due int8multirange;
  v_range int8range;
  v_page record;
  v_held bigint[] := '{}';
  v_free record;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."expire_events"');
  o_deleted := 0;
  SELECT s.id, s.starts_after, i.database_name IS NOT NULL AS has_moves, i.home, CASE WHEN s.retain_count IS NULL
      THEN clock_timestamp() - s.retain_age_ms::double precision * interval '1 millisecond' ELSE 'infinity' END AS before
    INTO v_stream FROM "millrace"."streams" s CROSS JOIN "millrace"."installation" i WHERE s.name = p_stream;
  IF NOT FOUND OR NOT pg_try_advisory_xact_lock("millrace"."key_lock"(0, E'\nretention ' || p_stream)) THEN
    RETURN;
  END IF;
  v_known := coalesce((SELECT h.offsets FROM "millrace"."held_ranges" h WHERE h.stream_id = v_stream.id FOR UPDATE), '{}');
  v_checked := v_known;
  IF p_after = 0 THEN
    v_checked := v_checked - "millrace"."release_holds"(v_stream.id);
  END IF;
  v_due := int8multirange(int8range(p_after + 1, p_through + 1)) - v_checked;
  IF NOT isempty(v_due) THEN
    v_range := (SELECT r FROM unnest(v_due) AS r LIMIT 1);
    -- Events of a tenant that has moved here have low offsets, however new they are. During its move, its readers are elsewhere.
    SELECT count(*), max(e."offset") AS last, avg(e.bytes)::bigint AS bytes,
        array_agg(e."offset") FILTER (WHERE e.is_due) AS offsets, array_agg(e.tenant) FILTER (WHERE e.is_due) AS tenants
      INTO v_page
      FROM (
        SELECT e."offset", e.tenant, 100 + pg_column_size(e.data) + coalesce(pg_column_size(e.headers), 0) AS bytes,
            NOT v_stream.has_moves OR e.published_at < v_stream.before AND (e.tenant IS NULL OR NOT coalesce(
              (SELECT p.away FROM "millrace"."placements" p WHERE p.tenant = e.tenant), NOT v_stream.home)) AS is_due
          FROM "millrace"."events" e
          WHERE e.stream_id = v_stream.id AND e."offset" >= greatest(lower(v_range), v_stream.starts_after + 1) AND e."offset" < upper(v_range)
          ORDER BY e."offset" LIMIT p_limit) e;
    IF v_page.count = p_limit THEN
      v_range := int8range(lower(v_range), v_page.last + 1);
    END IF;
    IF v_page.offsets IS NOT NULL THEN
      v_held := "millrace"."note_holds"(v_stream.id, v_page.offsets, v_page.tenants, v_page.bytes);
      SELECT array_agg(e."offset") AS offsets, array_agg(e.tenant) AS tenants INTO v_free FROM (
        SELECT e."offset", e.tenant FROM "millrace"."events" e
          WHERE e.stream_id = v_stream.id AND e."offset" = ANY (ARRAY(SELECT unnest(v_page.offsets) EXCEPT SELECT unnest(v_held)))
          ORDER BY e."offset" FOR UPDATE SKIP LOCKED) e;
      -- delete_events would wait for the stream's row. A later round deletes them instead
      PERFORM FROM "millrace"."streams" s WHERE s.id = v_stream.id AND v_free.offsets IS NOT NULL FOR NO KEY UPDATE SKIP LOCKED;
      IF FOUND THEN
        o_deleted := "millrace"."delete_events"(v_stream.id, v_free.offsets, v_free.tenants);
      ELSIF v_free.offsets IS NOT NULL THEN
        o_deleted := NULL;
      END IF;
    END IF;
    IF o_deleted + cardinality(v_held) = v_page.count THEN
      v_checked := v_checked + int8multirange(v_range);
    END IF;
    o_next := CASE WHEN o_deleted IS NOT NULL AND upper(v_range) < upper(v_due) THEN upper(v_range) - 1 END;
  END IF;
  IF NOT EXISTS (SELECT FROM "millrace"."reader_states" r WHERE r.stream_id = v_stream.id AND r.holds_from IS NOT NULL) THEN
    DELETE FROM "millrace"."held_ranges" h WHERE h.stream_id = v_stream.id;
  ELSIF v_checked <> v_known THEN
    INSERT INTO "millrace"."held_ranges" (stream_id, offsets) VALUES (v_stream.id, v_checked)
      ON CONFLICT (stream_id) DO UPDATE SET offsets = excluded.offsets;
  END IF;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."expire_events"(text, bigint, bigint, integer) FROM PUBLIC;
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
    name text, host text, version text, app text, deployment text, jobs text[],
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
      name, kind, host, version, app, deployment, jobs, database_identity, started_at, seen_at, polls_until, sleeps_until)
    VALUES (v_own.name, v_own.kind, v_own.host, v_own.version, v_own.app, v_own.deployment, v_own.jobs,
      "millrace"."database_identity"(), v_now - v_own."runsForMs" * interval '1 ms', v_now,
      v_now + v_own."pollsForMs" * interval '1 ms', v_now + v_own."sleepsForMs" * interval '1 ms')
    ON CONFLICT (name) DO UPDATE
      SET version = excluded.version, deployment = excluded.deployment, database_identity = excluded.database_identity,
          seen_at = v_now, polls_until = excluded.polls_until, sleeps_until = excluded.sleeps_until;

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
-- src/drains/find-work.ts describes the request and the results. They are JSON, so that deployments of different versions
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
    "countsConnections" boolean, "wakesApps" boolean, worker json);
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
  IF (SELECT f.at FROM "millrace"."unreported_failures" f ORDER BY f.queue_id, f.at LIMIT 1) IS NOT NULL THEN
    v_alerts := "millrace"."publish_alerts"(false);
  END IF;
  v_routed := "millrace"."route_to_jobs_2"();
  v_deadline := ("millrace"."cancel_overdue"()).o_next_at;
  -- if Postgres crashes and forgets this call, the next one finds the same work
  PERFORM set_config('synchronous_commit', 'off', true);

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
      -- A forwarder renews its short leases, so a drain at the end of each would be in vain. A grace period ends within seconds, and a
      -- drain waits for what is due in under one: see grant_grace.
      (SELECT min(CASE WHEN l.graced_ids IS NULL THEN l.ends_at WHEN l.graced_ids = '{}' THEN l.ends_at + interval '25 seconds'
          ELSE least(l.ends_at, v_now + interval '0.9 seconds') END)
        FROM "millrace"."webhook_leases" l WHERE l.ends_at > now()),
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
-- From drizzle/functions/tenants/import_events.sql
-- Inserts events of a tenant that is moving to this database, with their original offsets, times and texts. They
-- come from the other database as JSON. Their data is a string, because nested JSON doesn't always stay byte for
-- byte the same. Their idempotency keys are copied, too, so that a repeated publish still stores nothing. An empty
-- origin means none; an earlier release sends no such field.
CREATE OR REPLACE FUNCTION "millrace"."import_events"(p_tenant text, p_stream text, p_events text, p_keys text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
DECLARE
  v_stream_id CONSTANT integer := "millrace"."ensure_stream"(p_stream);
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."import_events"');
  -- the tenant doesn't belong to this database yet: see refuse_elsewhere
  PERFORM set_config('millrace.arriving', p_tenant, true);
  -- These events may be older than the stream's start. The row stays locked, so advance_start can't pass them before they are visible.
  UPDATE "millrace"."streams" s SET starts_after = 0 WHERE s.id = v_stream_id;
  INSERT INTO "millrace"."events" (stream_id, "offset", type, key, data, headers, published_at, tenant, origin)
    SELECT v_stream_id, e."offset", e.type, e.key, e.data::json, e.headers::json, e.published_at,
        p_tenant, nullif(coalesce(e.origin, 'unknown'), '')
      FROM json_to_recordset(p_events::json) AS e (
        "offset" bigint, type text, key text, data text, headers text, published_at timestamptz, origin text);
  INSERT INTO "millrace"."publish_keys" (stream_id, key, content_hash, tenant, offsets, expires_at)
    SELECT v_stream_id, k.key, k.content_hash, k.tenant, k.offsets, k.expires_at
      FROM json_populate_recordset(NULL::"millrace"."publish_keys", p_keys::json) k
    ON CONFLICT DO NOTHING;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."import_events"(text, text, text, text) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/events/offset_at.sql
-- The offset after which the events of a stream begin that were published at or after a time. It uses a binary
-- search, because times increase with offsets, except for events of long transactions.
CREATE OR REPLACE FUNCTION "millrace"."offset_at"(p_stream_id integer, p_time timestamptz) RETURNS bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off AS $$
DECLARE
  v_start CONSTANT bigint := (SELECT s.starts_after FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  v_low bigint := 0;
  v_high bigint;
  v_middle bigint;
  v_found bigint;
  v_time timestamptz;
BEGIN
  v_high := coalesce((
    SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" > v_start ORDER BY e."offset" DESC LIMIT 1), 0);
  -- invariant: events up to v_low are older, and those after v_high aren't
  WHILE v_low < v_high LOOP
    v_middle := (v_low + v_high) / 2;
    SELECT e."offset", e.published_at INTO v_found, v_time FROM "millrace"."events" e
      WHERE e.stream_id = p_stream_id AND e."offset" > greatest(v_middle, v_start)
      ORDER BY e."offset" LIMIT 1;
    IF v_found IS NULL OR v_time >= p_time THEN
      v_high := v_middle;
    ELSE
      v_low := v_found;
    END IF;
  END LOOP;
  RETURN v_low;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/storable_json.sql
-- Checks data as src/json/storable-json.ts does, and returns the text to store. The insert checks its syntax.
CREATE OR REPLACE FUNCTION "millrace"."storable_json"(p_data anycompatible) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_text text COLLATE "C";
  v_brackets text COLLATE "C";
BEGIN
  -- A cast from any other type could be the caller's own code, and would run with the owner's privileges.
  IF pg_typeof(p_data) <> ALL ('{text,varchar,json,jsonb}'::regtype[]) THEN
    RAISE EXCEPTION 'data must be text, json or jsonb: convert other values with to_jsonb()' USING ERRCODE = '22023';
  ELSIF p_data IS NULL THEN
    RAISE EXCEPTION 'data must not be NULL: for no data, pass ''null'' or ''{}''' USING ERRCODE = '22023';
  END IF;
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
-- From drizzle/functions/events/publish_event.sql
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
  v_ignored boolean;
BEGIN
  -- assignments, because PERFORM would start the executor
  v_ignored := "millrace"."assert_name"('stream', stream) IS NULL;
  v_ignored := "millrace"."assert_labels"(coalesce(type, ''), key, tenant) IS NULL;
  IF idempotency_key IS NOT NULL THEN
    PERFORM "millrace"."assert_argument"(length(idempotency_key) BETWEEN 1 AND 256, 'idempotency_key must be 1 to 256 characters');
    -- the same as `contentHash` in src/streams/append-events.ts, so that a repeat can come from the library or over HTTP
    v_hash := encode(sha256(convert_to(to_json(ARRAY[[to_json(type), to_json(key), to_json(v_data),
      "millrace"."storable_headers"(headers - 'traceparent')::json, to_json(tenant)]])::text, 'UTF8')), 'hex');
  END IF;
  v_appended := "millrace"."append"(stream COLLATE "default", ARRAY[type], ARRAY[key], ARRAY[v_data], ARRAY[v_headers],
    idempotency_key, v_hash, ARRAY[tenant]);
  v_ignored := "millrace"."wake_stream"(v_appended.o_stream_id) IS NULL;
  RETURN v_appended.o_offsets[1];
END
$$;

REVOKE ALL ON FUNCTION "millrace"."publish_event" FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/events/read_tenant_events.sql
-- Like read_events, but for the events of one tenant. It finds them with an index, so events of other tenants cost
-- nothing. It checks sizes while it reads, because a customer usually has few events at a time. If there are no
-- more events of the tenant, `through` is the last offset of the whole stream. `last` is the offset of the tenant's
-- last event.
--
-- `= ANY` and the order by tenant select that index. With `=`, Postgres may walk through the events of all tenants.
CREATE OR REPLACE FUNCTION "millrace"."read_tenant_events"(
  p_stream text,
  p_after bigint,
  p_limit integer,
  p_types text[],
  p_type_patterns text[],
  p_max_bytes bigint,
  p_scan_limit integer,
  p_tenant text
)
RETURNS TABLE (
  o_offset bigint,
  o_type text,
  o_key text,
  o_data text,
  o_headers text,
  o_published text,
  o_tenant text
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off AS $$
DECLARE
  v_stream_id integer;
  v_start bigint;
  v_last bigint;
  v_horizon bigint := 0;
  v_held boolean := false;
  v_scanned bigint;
  v_through bigint := 0;
  v_more boolean := false;
  v_rows integer := 0;
  v_bytes bigint := 0;
  v_data json;
  v_headers json;
BEGIN
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'streams are read at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  SELECT s.id, s.starts_after, greatest(p_after, s.starts_after) INTO v_stream_id, v_start, p_after
    FROM "millrace"."streams" s WHERE s.name = p_stream;
  IF v_stream_id IS NULL THEN
    v_last := "millrace"."last_offset"();
  ELSE
    -- The same order as in read_events, on which its correctness depends: first the horizon, then a newer snapshot
    -- for the events.
    SELECT h.o_last, h.o_horizon INTO v_last, v_horizon FROM "millrace"."horizon"(v_stream_id) h;
    v_held := v_horizon < v_last AND (
      SELECT 1 FROM "millrace"."events" e
        WHERE e.stream_id = v_stream_id AND e.tenant = ANY (ARRAY[p_tenant]) AND e."offset" > greatest(v_horizon, p_after)
        ORDER BY e.tenant, e."offset" LIMIT 1) IS NOT NULL;
    SELECT max(s."offset"), count(*) >= p_scan_limit INTO v_scanned, v_more
      FROM (
        SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = v_stream_id AND e.tenant = ANY (ARRAY[p_tenant])
            AND e."offset" > p_after AND e."offset" <= v_horizon
          ORDER BY e.tenant, e."offset"
          LIMIT p_scan_limit
      ) s;
    FOR o_offset, o_type, o_key, v_data, v_headers, o_published, o_tenant IN
      SELECT e."offset", e.type, e.key, e.data, e.headers, encode(timestamptz_send(e.published_at), 'hex'), e.tenant
        FROM "millrace"."events" e
        WHERE e.stream_id = v_stream_id AND e.tenant = ANY (ARRAY[p_tenant])
          AND e."offset" > p_after AND e."offset" <= v_scanned
          AND (p_types IS NULL AND p_type_patterns IS NULL
            OR e.type = ANY (p_types) OR e.type LIKE ANY (p_type_patterns))
        ORDER BY e.tenant, e."offset"
        LIMIT p_limit
    LOOP
      o_data := v_data;
      o_headers := v_headers;
      RETURN NEXT;
      v_rows := v_rows + 1;
      v_bytes := v_bytes + octet_length(o_data) + coalesce(octet_length(o_headers), 0);
      EXIT WHEN v_bytes >= p_max_bytes;
    END LOOP;
    IF v_rows >= p_limit OR v_bytes >= p_max_bytes THEN
      v_more := true;
    ELSIF v_more THEN
      v_through := v_scanned;
    ELSE
      v_through := coalesce((SELECT e."offset" FROM "millrace"."events" e
        WHERE e.stream_id = v_stream_id AND e."offset" > v_start AND e."offset" <= v_horizon ORDER BY e."offset" DESC LIMIT 1), 0);
    END IF;
  END IF;

  -- checked after reading, because if the events are missing since the tenant has moved, that is visible by now
  IF EXISTS (SELECT FROM "millrace"."placements" p WHERE p.tenant = p_tenant AND p.away) THEN
    PERFORM "millrace"."assert_resident"(ARRAY[p_tenant]);
  END IF;
  o_offset := v_last;
  o_type := NULL;
  o_key := NULL;
  o_data := json_build_object('horizon', v_horizon, 'through', v_through, 'more', v_more, 'held', v_held,
    'last', coalesce((SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = v_stream_id AND e.tenant = ANY (ARRAY[p_tenant]) AND e."offset" > v_start AND e."offset" <= v_horizon
      ORDER BY e.tenant DESC, e."offset" DESC LIMIT 1), 0));
  o_headers := NULL;
  o_published := NULL;
  o_tenant := NULL;
  RETURN NEXT;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/relay_wakes.sql
-- The relay: notifies every 10 ms for writers whose commits would queue (see leave_wake). It returns at once if another session
-- does that. It needs no state of its session, so it works through a pooler and over HTTP.
--
-- A call takes about a second, so it fits the time limits of statements and requests. If writers still need a relay then,
-- o_continues is true, and the offer stays open for the next call. If that call never comes, see check_relay.
CREATE OR REPLACE PROCEDURE "millrace"."relay_wakes"(INOUT o_continues boolean DEFAULT NULL)
LANGUAGE plpgsql AS $$
DECLARE
  v_term_ms double precision;
  v_offer_ms double precision;
  v_is_needed boolean;
  -- Times in milliseconds. They go on with each tick, even if the clock steps back or stands still.
  v_now double precision;
  v_began double precision;
  v_ticked double precision;
  v_needed double precision := '-infinity';
BEGIN
  o_continues := false;
  LOOP
    COMMIT;
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
    SET LOCAL search_path = pg_catalog, pg_temp;
    v_now := greatest(date_part('epoch', clock_timestamp()) * 1000, v_ticked);
    IF v_ticked IS NULL THEN
      v_term_ms := least(1000, nullif(date_part('epoch', current_setting('statement_timeout')::interval), 0) * 500);
    ELSE
      -- The first commit may have waited behind all writers, so the term begins after it.
      v_began := coalesce(v_began, v_now);
      v_needed := CASE WHEN v_is_needed THEN v_now ELSE v_needed END;
      -- The next commit may queue for as long as the last one did, and the offer has to outlast that.
      v_offer_ms := CASE WHEN o_continues THEN 400 + 2 * (v_now - v_ticked) ELSE 0 END;
    END IF;
    v_is_needed := "millrace"."relay_tick"(v_offer_ms);
    v_ticked := greatest(date_part('epoch', clock_timestamp()) * 1000, v_ticked + 10);
    o_continues := v_is_needed IS NOT NULL AND (v_is_needed OR v_ticked - v_needed < v_term_ms * 0.4);
    -- a relay that is no longer needed gets more time, to close
    EXIT WHEN v_is_needed IS NULL OR v_ticked - v_began >= v_term_ms * (CASE WHEN o_continues THEN 1 ELSE 1.5 END);
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/waits_of_stream.sql
-- Lists the active webhooks of a stream that only select what apps no longer declare: see stuck_work. It reads up to p_scan
-- webhooks. An event that came more than a day after the removal shows that somebody else publishes them.
CREATE OR REPLACE FUNCTION "millrace"."waits_of_stream"(p_stream_id integer, p_scan integer)
RETURNS TABLE (o_what text, o_needs text, o_since timestamptz, o_example text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_retired_at CONSTANT timestamptz := (SELECT s.retired_at FROM "millrace"."streams" s WHERE s.id = p_stream_id);
BEGIN
  IF v_retired_at IS NULL THEN
    PERFORM FROM "millrace"."event_types" t WHERE t.stream_id = p_stream_id AND t.retired_at IS NOT NULL LIMIT 1;
    IF NOT FOUND THEN
      RETURN;
    END IF;
  ELSIF EXISTS (
    -- these publish without the app, however rarely
    SELECT FROM "millrace"."streams" s WHERE s.id = p_stream_id AND s.name IN (
      SELECT o.stream FROM "millrace"."sources" o
      UNION ALL
      SELECT w.o_stream FROM "millrace"."watched_tables"() w
      UNION ALL
      SELECT d.target FROM (
        SELECT * FROM "millrace"."schedules" d WHERE NOT d.paused AND d.next_at IS NOT NULL ORDER BY greatest(d.next_at, d.retry_at) LIMIT p_scan) d
        WHERE d.target_kind = 'stream')
  ) THEN
    RETURN;
  END IF;
  RETURN QUERY
    WITH latest AS MATERIALIZED (
      SELECT e.type, max(e.published_at) - interval '24 hours' AS at FROM (
        SELECT e.type, e.published_at FROM "millrace"."events" e
          WHERE e.stream_id = p_stream_id AND e."offset" > (SELECT s.starts_after FROM "millrace"."streams" s WHERE s.id = p_stream_id)
          ORDER BY e."offset" DESC LIMIT 1000) e
        GROUP BY e.type
    ), types AS MATERIALIZED (
      SELECT t.type, t.retired_at FROM "millrace"."event_types" t WHERE t.stream_id = p_stream_id
    ), webhooks AS MATERIALIZED (
      SELECT w.id, w.types FROM (
        SELECT * FROM "millrace"."webhooks" w WHERE w.stream_id = p_stream_id ORDER BY w.stream_id, w.id LIMIT p_scan) w
        WHERE w.state = 'active' AND NOT w.suspended AND w.expires_at IS NULL
    ), selections AS MATERIALIZED (
      SELECT s.types, r.since FROM (SELECT DISTINCT w.types FROM webhooks w) s
        CROSS JOIN LATERAL (
          SELECT ARRAY(SELECT replace(replace(u, '_', E'\\_'), '*', '%') FROM unnest(coalesce(s.types, '{*}')) u) AS patterns OFFSET 0) p
        CROSS JOIN LATERAL (
          SELECT coalesce(v_retired_at, (
            SELECT max(t.retired_at) FROM types t WHERE t.type LIKE ANY (p.patterns) HAVING count(*) = count(t.retired_at))) AS since OFFSET 0) r
        WHERE r.since IS NOT NULL AND NOT EXISTS (SELECT FROM latest l WHERE l.at > r.since AND l.type LIKE ANY (p.patterns))
    )
    SELECT 'webhooks', CASE WHEN v_retired_at IS NULL THEN 'types' ELSE 'stream' END, s.since, w.id
      FROM selections s JOIN webhooks w ON w.types IS NOT DISTINCT FROM s.types;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/trim_events.sql
-- Deletes a stream's events up to an offset, the lowest first and at most p_limit, whether they were read or not. Rows that another
-- call is deleting are skipped. It runs with its owner's privileges, like append, because events can only be deleted by such
-- functions.
--
-- Earlier releases also call it for retention. With p_before, it only deletes events that were published before that time.
CREATE OR REPLACE FUNCTION "millrace"."trim_events"(
  p_stream text,
  p_through bigint,
  p_limit integer,
  p_before timestamptz
) RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off AS $$
DECLARE
  v_stream_id integer;
  v_start bigint;
  v_page record;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."trim_events"');
  -- a rebuild comes before this transaction or after it (C4)
  PERFORM pg_advisory_xact_lock_shared("millrace"."key_lock"(0, E'\ntrim ' || p_stream));
  SELECT s.id, s.starts_after INTO v_stream_id, v_start FROM "millrace"."streams" s WHERE s.name = p_stream;
  SELECT array_agg(e."offset") AS offsets, array_agg(e.tenant) AS tenants INTO v_page FROM (
    SELECT e."offset", e.tenant FROM "millrace"."events" e
      WHERE e.stream_id = v_stream_id AND e."offset" > v_start AND e."offset" <= p_through
        AND (p_before IS NULL OR e.published_at < p_before)
      ORDER BY e."offset" LIMIT p_limit
      FOR UPDATE SKIP LOCKED) e;
  RETURN "millrace"."delete_events"(v_stream_id, v_page.offsets, v_page.tenants);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."trim_events"(text, bigint, integer, timestamptz) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/jobs/unrouted_through.sql
-- Whether events that wait for a job's `runOptions` may give a dedupe key to a new run (R26). Returns the offset up to which
-- they have to be routed first; null: find_run has the answer. Both use the snapshot of the caller's statement. The
-- events of the caller's own transaction don't count.
--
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
    CONTINUE WHEN "millrace"."waiting_events"(v_trigger.whole, v_trigger."offset", v_trigger.through, 1, false) = '{}';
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
