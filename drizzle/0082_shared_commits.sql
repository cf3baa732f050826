-- Compatible with processes that know 0000_baseline.
CREATE SEQUENCE "millrace"."relay_until" INCREMENT BY 1 MINVALUE -1 MAXVALUE 9223372036854775807 START WITH 0 CACHE 1;
--> statement-breakpoint
CREATE TABLE "millrace"."left_wakes" (
	"transaction_id" "xid8" NOT NULL,
	"subject" text NOT NULL,
	"seen" text
);
--> statement-breakpoint
CREATE INDEX "left_wakes_transaction" ON "millrace"."left_wakes" USING btree ("transaction_id");
--> statement-breakpoint
-- From drizzle/functions/base/relay_offer_ms.sql
-- For how many more milliseconds a commit may leave its wakes to the relay. 0: it may not.
--
-- The sequence relay_until has the end of that offer, in milliseconds since 1970. -1: there is no offer, but commits that
-- took the last one may be under way. 0: all of their wakes have been sent.
CREATE OR REPLACE FUNCTION "millrace"."relay_offer_ms"() RETURNS double precision
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_ms CONSTANT double precision := pg_sequence_last_value('"millrace"."relay_until"') - date_part('epoch', clock_timestamp()) * 1000;
BEGIN
  -- no offer is longer, unless the clock has stepped back
  RETURN CASE WHEN v_ms BETWEEN 0 AND 5000 THEN v_ms ELSE 0 END;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/relay_state.sql
-- Says how the relay is:
--
-- - running: another session is in relay_wakes.
-- - needed: commits of our writers queue, or a relay has left without withdrawing its offer.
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
  v_ignored text;
BEGIN
  IF strpos(v_woken, concat(' ', p_subject, ' ')) > 0 THEN
    RETURN;
  END IF;
  v_ignored := set_config(btrim('"millrace"', '"') || '.woken', concat(right(v_woken, 1000), ' ', p_subject, ' '), true);
  -- Null if the transaction has written nothing: its commit doesn't wait for the disk.
  v_offer_ms := CASE WHEN pg_current_xact_id_if_assigned() IS NOT NULL AND current_setting('transaction_read_only') = 'off'
    THEN "millrace"."relay_offer_ms"() END;
  -- a subject that is too long for a notification would stop the relay
  IF v_offer_ms > 0 AND octet_length(p_subject) < 16 THEN
    -- also after SET CONSTRAINTS ALL IMMEDIATE
    SET CONSTRAINTS "millrace"."confirm_wake" DEFERRED;
    INSERT INTO "millrace"."left_wakes" (transaction_id, subject) VALUES (pg_current_xact_id(), p_subject);
  ELSE
    v_ignored := pg_notify(btrim('"millrace"', '"') || '.wake', p_subject);
  END IF;
  -- A relay that runs renews its offer earlier. Only one transaction in eight asks, because that reads pg_locks.
  IF v_offer_ms < 200 THEN
    IF v_woken = '' AND hashtext(pg_current_xact_id()::text) & 7 = 0 AND "millrace"."relay_state"() = 'needed' THEN
      PERFORM set_config(btrim('"millrace"', '"') || '.crowded', 'crowded', true),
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
-- - a server_run: a session of a process up to 0.6.0, if it is on this server. Then the result is the transaction's id, which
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
  PERFORM "millrace"."relay_tick"(NULL);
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
  -- SET CONSTRAINTS runs this trigger before the commit. The lock would cover that too, but keep the relay from ending.
  IF (CASE WHEN current_query() COLLATE "C" ~* '^\s*set\s+constraints' THEN false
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
    DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.seen IS NULL) EXECUTE FUNCTION "millrace"."confirm_wake"();
EXCEPTION WHEN duplicate_object THEN NULL;
END $do$;

-- A crash loses these rows, as it loses notifications. Vacuum doesn't shorten the file, because writers would wait for that.
ALTER TABLE "millrace"."left_wakes" SET UNLOGGED, SET (vacuum_truncate = off), ENABLE ALWAYS TRIGGER "confirm_wake";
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
  -- times in milliseconds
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
    v_now := date_part('epoch', clock_timestamp()) * 1000;
    IF v_ticked IS NULL THEN
      v_term_ms := least(1000, nullif(date_part('epoch', current_setting('statement_timeout')::interval), 0) * 500);
    ELSE
      -- The first commit may have waited behind all writers, so the term begins after it.
      v_began := coalesce(v_began, v_now);
      v_needed := CASE WHEN v_is_needed THEN v_now ELSE v_needed END;
      -- The next commit may queue for as long as the last one did, and the offer has to outlast that.
      v_offer_ms := CASE WHEN o_continues THEN 400 + 2 * abs(v_now - v_ticked) ELSE 0 END;
    END IF;
    v_is_needed := "millrace"."relay_tick"(v_offer_ms);
    v_ticked := date_part('epoch', clock_timestamp()) * 1000;
    o_continues := v_is_needed IS NOT NULL AND (v_is_needed OR abs(v_ticked - v_needed) < v_term_ms * 0.4);
    -- a relay that is no longer needed gets more time, to close
    EXIT WHEN v_is_needed IS NULL OR abs(v_ticked - v_began) >= v_term_ms * (CASE WHEN o_continues THEN 1 ELSE 1.5 END);
  END LOOP;
END
$$;
