-- Compatible with processes that know 0097_older_grants.
-- Folded from 0101_safe_defaults_and_receipts.
-- Folded from 0100_safe_defaults.
-- Folded from 0109_one_database.
-- Folded from 0101_safe_defaults.
-- Folded from 0110_one_database.
-- Folded from 0111_today_only.
-- Folded from 0112_lock_order.
-- Folded from 0113_sources_without_type_version.
-- Folded from 0114_sources_without_type_version.
-- Folded from 0115_settle_webhook.
-- Folded from 0102_drop_unreleased_functions.
-- Folded from 0103_keep_unread_by_default.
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
    FROM unnest(ARRAY['deliveries', 'failed events', 'readers', 'old attempts', 'old deliveries', 'old notices', 'old requests']) AS n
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
-- 0.9.0 reads this column, and gives a source with 1 the old event types. Nothing writes it any more, so every source needs 2.
-- Replacing the column does that without scanning the table.
ALTER TABLE "millrace"."sources" DROP "type_version", ADD "type_version" integer DEFAULT 2 NOT NULL;
--> statement-breakpoint
DROP FUNCTION "millrace"."find_work";
--> statement-breakpoint
DROP FUNCTION "millrace"."flush_outcomes";
--> statement-breakpoint
ALTER TABLE "millrace"."held_ranges" ADD COLUMN "checked_bytes" bigint;
--> statement-breakpoint
ALTER TABLE "millrace"."held_ranges" ADD COLUMN "round_began_at" timestamp with time zone DEFAULT now() NOT NULL;
--> statement-breakpoint
ALTER TABLE "millrace"."reader_states" ADD COLUMN "hold_reported_at" timestamp with time zone;
--> statement-breakpoint
ALTER TABLE "millrace"."streams" ADD COLUMN "drops_unread" boolean DEFAULT false NOT NULL;
--> statement-breakpoint
-- From drizzle/functions/queues/release_keys.sql
-- Call this after settling messages with these keys in the same transaction. It releases the next ones and wakes
-- workers. It also wakes them if the next one wasn't blocked, because a claim may have skipped the key in the
-- meantime.
CREATE OR REPLACE FUNCTION "millrace"."release_keys"(p_queue_id integer, p_keys text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  -- With an older snapshot, it wouldn't see which messages are blocked, and they would never be released.
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'messages with a key are settled at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  PERFORM "millrace"."lock_keys"(p_queue_id, p_keys);
  PERFORM "millrace"."unblock_heads"(p_queue_id, p_keys);
  PERFORM "millrace"."wake_line"(j.limit_id, k.key) FROM "millrace"."job_limits" j CROSS JOIN (SELECT DISTINCT unnest(p_keys) AS key) k
    WHERE j.queue_id = p_queue_id AND j.option = 'keyConcurrency';
  -- ack_and_claim decides after its claim whether anything is left for others
  IF current_setting('millrace.claims_next', true) = 'on' THEN
    RETURN;
  END IF;
  IF EXISTS (SELECT FROM unnest(p_keys) AS u (key) CROSS JOIN LATERAL "millrace"."head_of_key"(p_queue_id, u.key)) THEN
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/ack_messages.sql
-- Marks messages as done: deletes them, or keeps them if the queue has a retention for finished messages.
--
-- All functions that settle messages (ack, retry, return, extend, fail) take the lease of each message (Q1). They
-- return the positions (from 1) of the messages whose lease was still valid, and don't change the others. A lease
-- ends when the message is settled, or when somebody claims or sweeps it after its time. Until then it stays valid,
-- so work that is done a moment late still counts.
--
-- If all leases were valid, which is nearly always the case, this returns {0}. Writing and reading a thousand
-- positions took the caller as long as the rest of the result.
--
-- None of these functions checks the state: a message has a token if and only if it is `leased` (a check
-- constraint). With the state in the query, the planner would use the partial index of all leased or delayed
-- messages. They read the messages by id, and match the leases with a hash join.
CREATE OR REPLACE FUNCTION "millrace"."ack_messages"(p_queue text, p_ids bigint[], p_leases uuid[]) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_nestloop = off SET enable_mergejoin = off SET enable_hashjoin = on AS $$
DECLARE
  v_queue_id integer;
  v_retain_ms bigint;
  v_positions bigint[];
  v_keys text[];
  v_counted boolean;
  v_ids bigint[];
  v_is_job boolean;
BEGIN
  SELECT q.id, q.retain_finished_ms, q.concurrency IS NOT NULL, q.is_job INTO v_queue_id, v_retain_ms, v_counted, v_is_job
    FROM "millrace"."queues" q WHERE q.name = p_queue;
  IF v_is_job THEN
    RETURN CASE WHEN p_ids = '{}' THEN p_ids ELSE "millrace"."ack_runs"(p_queue, p_ids, p_leases, NULL, NULL, false) END;
  ELSIF v_retain_ms IS NULL AND p_leases[1] = ALL (p_leases) THEN
    -- usually they are from one claim, which needs no join
    WITH done AS (
      DELETE FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.queue_id = v_queue_id AND m.lease_token = p_leases[1]
        RETURNING m.id, m.key
    )
    SELECT array_agg(d.id), array_agg(d.key) FILTER (WHERE d.key IS NOT NULL) INTO v_ids, v_keys FROM done d;
    IF cardinality(v_ids) < cardinality(p_ids) THEN
      v_positions := ARRAY(SELECT array_position(p_ids, unnest(v_ids)));
    END IF;
  ELSIF v_retain_ms IS NULL THEN
    WITH done AS (
      DELETE FROM "millrace"."messages" m
        USING unnest(p_ids, p_leases) WITH ORDINALITY AS g (id, lease, position)
        WHERE m.id = ANY (p_ids) AND m.id = g.id AND m.queue_id = v_queue_id AND m.lease_token = g.lease
        RETURNING g.position, m.key
    )
    SELECT array_agg(d.position), array_agg(DISTINCT d.key) FILTER (WHERE d.key IS NOT NULL)
      INTO v_positions, v_keys FROM done d;
  ELSE
    WITH done AS (
      UPDATE "millrace"."messages" m
        SET state = 'done', lease_token = NULL, due_at = clock_timestamp() + v_retain_ms * interval '1 ms'
        FROM unnest(p_ids, p_leases) WITH ORDINALITY AS g (id, lease, position)
        WHERE m.id = ANY (p_ids) AND m.id = g.id AND m.queue_id = v_queue_id AND m.lease_token = g.lease
        RETURNING g.position, m.key
    )
    SELECT array_agg(d.position), array_agg(DISTINCT d.key) FILTER (WHERE d.key IS NOT NULL)
      INTO v_positions, v_keys FROM done d;
  END IF;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."release_keys"(v_queue_id, v_keys);
  END IF;
  -- others may be waiting for these places of the queue's concurrency; ack_and_claim decides after its claim
  IF v_counted AND current_setting('millrace.claims_next', true) IS DISTINCT FROM 'on'
    AND "millrace"."ready_messages"(v_queue_id, NULL, 1) <> '{}' THEN
    PERFORM "millrace"."wake_queue"(v_queue_id);
  END IF;
  IF cardinality(coalesce(v_ids, v_positions)) = cardinality(p_ids) THEN
    RETURN '{0}';
  END IF;
  RETURN coalesce(v_positions, '{}');
END
$$;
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
  IF EXISTS (SELECT FROM "millrace"."ancestry" a WHERE a.installation_id <> (SELECT i.id FROM "millrace"."installation" i)) THEN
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
-- From drizzle/functions/queues/release_due.sql
-- Applies what has become due: delayed messages become ready. So do messages with expired leases, or they become
-- dead letters if that was their last attempt. Messages that another transaction has locked are
-- left for the next call. If that transaction is the run's own, it is ended (R28).
--
-- It has the keys before bury_messages locks the callers of runs, which is against the usual order. So it only waits 100 ms for
-- a caller, and then leaves all last attempts for the next call: see test/work/steps/lock-order.test.ts.
--
-- A provisional attempt is given back (Q8): the message may never have started, or another one crashed the worker.
-- After two expired leases, workers run the message in a way that leaves no such doubt: see start_message.
-- Only a job with `atMostOnce` sets `provisional` to false for a last attempt: see src/work/steps/at-most-once.ts.
CREATE OR REPLACE FUNCTION "millrace"."release_due"(
  p_queue_id integer,
  p_limit integer,
  OUT o_released bigint,
  OUT o_died bigint
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_from timestamptz := "millrace"."next_due_at"(p_queue_id);
  v_ids bigint[];
  v_keys text[];
  v_dead_ids bigint[];
  v_dead_leases uuid[];
  v_reasons text[];
  v_crashed bigint[];
  v_has_expired boolean;
  v_lock_timeout text;
BEGIN
  SELECT array_agg(d.id) FILTER (WHERE NOT d.exhausted),
      array_agg(DISTINCT d.key) FILTER (WHERE d.key IS NOT NULL AND d.state = 'leased'),
      array_agg(d.id) FILTER (WHERE d.exhausted),
      array_agg(d.lease_token) FILTER (WHERE d.exhausted),
      array_agg(format('the lease of attempt %s of %s ran out', d.attempts, d.max_attempts)
        || CASE WHEN NOT d.provisional THEN '. It may have done its work, so atMostOnce keeps it from starting again' ELSE '' END
        || coalesce('; before that: ' || d.last_error, '')) FILTER (WHERE d.exhausted),
      array_agg(d.id) FILTER (WHERE d.state = 'leased' AND NOT d.exhausted)
    INTO v_ids, v_keys, v_dead_ids, v_dead_leases, v_reasons, v_crashed
    FROM (
      SELECT m.*, m.state = 'leased' AND m.attempts >= m.max_attempts AND m.provisional IS NOT TRUE AS exhausted
        FROM "millrace"."messages" m
        WHERE m.queue_id = p_queue_id AND m.state IN ('delayed', 'leased') AND m.due_at BETWEEN v_from AND v_now
          AND (m.state = 'delayed' OR m.key IS NULL
            OR pg_try_advisory_xact_lock("millrace"."key_lock"(p_queue_id, m.key)))
          AND (m.state = 'delayed' OR pg_try_advisory_xact_lock("millrace"."run_lock"(m.id)))
        ORDER BY m.due_at
        LIMIT p_limit
        FOR UPDATE SKIP LOCKED
    ) d;
  o_released := coalesce(cardinality(v_ids), 0);
  o_died := coalesce(cardinality(v_dead_ids), 0);
  v_has_expired := v_crashed IS NOT NULL OR o_died > 0;
  IF NOT v_has_expired AND o_released < p_limit THEN
    v_has_expired := EXISTS (
      SELECT FROM "millrace"."messages" m
        WHERE m.queue_id = p_queue_id AND m.state IN ('delayed', 'leased') AND m.due_at BETWEEN v_from AND v_now
          AND m.state || '' = 'leased');
  END IF;
  IF v_crashed IS NOT NULL THEN
    PERFORM "millrace"."note_crashes"(p_queue_id, v_crashed);
  END IF;
  IF o_released > 0 THEN
    UPDATE "millrace"."messages" m
      SET state = 'ready', due_at = NULL, lease_token = NULL,
          attempts = m.attempts - (m.state = 'leased' AND m.provisional IS TRUE)::integer,
          lapses = CASE WHEN m.state = 'leased' THEN coalesce(m.lapses, 0) + 1 ELSE m.lapses END
      WHERE m.id = ANY (v_ids);
  END IF;
  IF o_died > 0 THEN
    v_lock_timeout := current_setting('lock_timeout');
    BEGIN
      PERFORM set_config('lock_timeout', '100', true);
      PERFORM "millrace"."note_crashes"(p_queue_id, v_dead_ids);
      PERFORM "millrace"."bury_messages"(p_queue_id, v_dead_ids, v_dead_leases, v_reasons);
      PERFORM set_config('lock_timeout', v_lock_timeout, true);
    EXCEPTION WHEN lock_not_available THEN
      o_died := 0;
    END;
  END IF;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."unblock_heads"(p_queue_id, v_keys);
  END IF;
  IF v_has_expired THEN
    PERFORM "millrace"."end_lost_transactions"(q.id) FROM "millrace"."queues" q WHERE q.id = p_queue_id AND (q.is_job OR q.is_consumer);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/claim_messages.sql
-- Claims up to p_limit messages with a new lease token. If there are fewer, the last row has no id, and says in how
-- many milliseconds to look again (null: nothing is due by itself). The caller sorts the rows, because that is
-- cheaper there. If the database belongs to another environment than p_environment, it raises MR004.
--
-- If it had to leave a message that is due, because another transaction has locked its row or its key, o_suspect of the
-- last row is true, and the time is a second at most. That transaction may end without a wake (N6).
--
-- Within a priority, tenants take turns (Q10), unless the claim has p_types. A queue only pays for that from the first claim on
-- that meets a tenant: they come first in the index.
--
-- A claim ends with the message at which the size of data and headers reaches 3 MiB, so it returns fewer large
-- messages.
--
-- If a limit of the queue held back messages, o_type of the last row says which one: see limit_claim. With a rate
-- limit, o_next_ms of a message is the time until it can start, counted from o_sent_at of the last row, and only a claim
-- with p_ahead_ms gets messages that have to wait. A sender for the queue's target passes the p_target_version it knows.
--
-- A queue with a start limit (Q11) always has a last row, whose o_type is `starts` unless another limit applies. A claim counts
-- as the start, so this tells workers not to claim ahead. When the limit is used up, messages stay ready, and the claim only
-- reads those that have started before, which have an index of their own.
--
-- So does a job with shared limits (Q14). Its o_type is `shared` if one of them has held back runs.
--
-- A worker that holds several messages passes p_can_start: whether it can start one at once. Its attempts are then
-- provisional (see release_due), except for a single message that starts at once and has more attempts left. o_suspect
-- says that the worker has to call start_message before it starts the message.
--
-- p_worker is the caller's name, which a job's runs show.
CREATE OR REPLACE FUNCTION "millrace"."claim_messages"(
  p_queue text,
  p_limit integer,
  p_types text[],
  p_lease_ms integer,
  p_environment text,
  p_ahead_ms integer,
  p_target_version integer,
  p_can_start boolean,
  p_worker text
)
RETURNS TABLE (
  o_id bigint,
  o_lease uuid,
  o_attempt integer,
  o_max_attempts integer,
  o_lease_ms integer,
  o_priority integer,
  o_type text,
  o_key text,
  o_data text,
  o_headers text,
  o_sent_at timestamptz,
  o_last_error text,
  o_next_ms bigint,
  o_suspect boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_incremental_sort = off AS $$
DECLARE
  v_queue_id integer;
  v_ours boolean;
  v_limited boolean;
  v_key_places integer;
  v_why text;
  v_counted boolean;
  v_next_at timestamptz;
  v_gap interval;
  v_key_gap interval;
  v_now timestamptz := clock_timestamp();
  v_token uuid := gen_random_uuid();
  v_left integer := p_limit;
  v_rounds integer := 0;
  v_ids bigint[];
  v_keyed boolean;
  v_contended text[];
  v_busy text[] := '{}';
  v_parked boolean;
  v_more boolean := false;
  v_bytes bigint;
  v_fitting bigint[];
  v_unsure boolean;
  -- the only message so far, if it can start at once
  v_lone_id bigint;
  v_full boolean := false;
  v_noted_at timestamptz;
  v_room bigint := 3145728;
  v_entries bigint := "millrace"."entries_read"();
  v_front_at timestamptz;
  v_stamp bigint;
  v_moved boolean;
  v_due_at timestamptz;
  v_taken integer := 0;
  v_skipped boolean;
  v_has_tenants boolean;
  v_in_turns boolean;
  v_met_tenant boolean;
  v_order bigint[];
  v_heads integer;
  v_starts integer;
  v_period_ms bigint;
  v_has_key_starts boolean;
  v_counts_starts boolean;
  -- how many first starts are left for this claim; null: any number
  v_start_room integer;
  v_is_cut boolean;
  v_started record;
  v_held_until timestamptz;
  v_has_deadlines boolean;
  v_finish_within interval;
  v_worker text;
  -- the options of its shared limits; null: it has none
  v_shared text[];
  v_shares_keys boolean;
  v_share record;
  -- what the shared limits have taken off v_left
  v_withheld integer;
  v_is_waiting boolean;
  v_has_missed boolean;
BEGIN
  SELECT q.id, "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment),
      q.paused OR coalesce(q.concurrency, q.rate_limit, q.key_rate_limit) IS NOT NULL OR q.target_version <> p_target_version,
      "millrace"."key_places"(q.key_concurrency, q.key_order), q.claimed_at, q.has_tenants, q.has_tenants AND p_types IS NULL,
      q.start_limit, q.start_period_ms, q.key_start_limit IS NOT NULL, coalesce(q.start_limit, q.key_start_limit) IS NOT NULL,
      coalesce(q.start_within_ms, q.finish_within_ms) IS NOT NULL, q.finish_within_ms * interval '1 ms',
      CASE WHEN q.is_job THEN p_worker END, q.limit_options
    INTO v_queue_id, v_ours, v_limited, v_key_places, v_noted_at, v_has_tenants, v_in_turns,
      v_starts, v_period_ms, v_has_key_starts, v_counts_starts, v_has_deadlines, v_finish_within, v_worker, v_shared
    FROM "millrace"."installation" i LEFT JOIN "millrace"."queues" q ON q.name = p_queue
    WHERE i.singleton = 1;
  IF v_ours IS NOT TRUE THEN
    RAISE EXCEPTION 'the database belongs to another environment' USING ERRCODE = 'MR004';
  END IF;
  IF v_queue_id IS NULL THEN
    RETURN;
  END IF;
  -- If the server crashes and forgets this claim, the messages are waiting again and the lease is invalid. Nothing
  -- is lost, so the commit doesn't have to wait for the disk.
  PERFORM set_config('synchronous_commit', 'off', true);

  IF v_shared IS NOT NULL THEN
    PERFORM "millrace"."lock_limits"(v_queue_id, true);
    v_now := clock_timestamp();
    v_counts_starts := v_counts_starts OR v_shared && '{startLimit,keyStartLimit}';
    v_shares_keys := v_shared && '{keyConcurrency,keyRateLimit,keyStartLimit}';
    v_has_missed := "millrace"."release_missed"(v_queue_id);
  END IF;

  -- before the front is read: see move_front
  LOCK TABLE "millrace"."messages" IN ROW EXCLUSIVE MODE;
  SELECT f.moved_at, cardinality(f.head_priorities) INTO v_front_at, v_heads
    FROM "millrace"."queue_fronts" f WHERE f.queue_id = v_queue_id ORDER BY f.rank LIMIT 1;
  -- an older snapshot may not show it
  IF FOUND OR current_setting('transaction_isolation') <> 'read committed' THEN
    v_stamp := pg_sequence_last_value('"millrace"."messages_id_seq"');
    v_due_at := "millrace"."next_due_at"(v_queue_id);
  ELSE
    SELECT m.due_at INTO v_due_at FROM "millrace"."messages" m
      WHERE m.queue_id = v_queue_id AND m.state IN ('delayed', 'leased') AND m.due_at <= v_now
      LIMIT 1;
  END IF;
  IF v_due_at <= v_now THEN
    SELECT d.o_released + d.o_died >= p_limit + 100 INTO v_more
      FROM "millrace"."release_due"(v_queue_id, p_limit + 100) d;
    -- another tenant's message may be due behind these, and only gets a turn once it is ready; so may an urgent one
    -- that competes for the next start of its key
    IF v_more AND (v_in_turns OR v_key_places IS NOT NULL AND (v_limited OR v_has_key_starts)) THEN
      PERFORM "millrace"."release_delayed"(v_queue_id, 10000);
    END IF;
  END IF;

  IF v_limited THEN
    SELECT l.o_limit, l.o_why, l.o_counted, l.o_next_at, l.o_gap, l.o_key_gap
      INTO v_left, v_why, v_counted, v_next_at, v_gap, v_key_gap
      FROM "millrace"."limit_claim"(v_queue_id, p_limit, p_ahead_ms, p_target_version) l;
    v_now := clock_timestamp();
  END IF;
  IF v_starts IS NOT NULL AND v_left > 0 THEN
    -- the lock of limit_claim
    PERFORM pg_advisory_xact_lock("millrace"."key_lock"(v_queue_id, ''));
    v_now := clock_timestamp();
    SELECT r.o_room INTO v_start_room
      FROM "millrace"."room_for_starts"("millrace"."key_lock"(v_queue_id, ''), v_starts, v_period_ms, v_now, v_left) r;
  END IF;
  IF v_shared IS NOT NULL AND v_left > 0 THEN
    -- the leases of other jobs say nothing about this queue's front
    v_entries := v_entries - "millrace"."entries_read"();
    v_share := "millrace"."limits_room"(v_queue_id, '', v_left, v_now);
    v_entries := v_entries + "millrace"."entries_read"();
    v_withheld := v_left - least(v_left, v_share.o_room);
    v_left := v_left - v_withheld;
    v_start_room := least(v_start_room, v_share.o_start_room);
    v_counted := true;
  END IF;

  WHILE v_left > 0 LOOP
    v_rounds := v_rounds + 1;
    IF v_start_room = 0 AND v_front_at IS NOT NULL THEN
      -- a few more, in case some are locked
      SELECT array_agg(c.id), bool_or(c.key IS NOT NULL), true, false, sum(c.bytes)
        INTO v_ids, v_keyed, v_moved, v_met_tenant, v_bytes
        FROM (
          SELECT m.* FROM unnest("millrace"."started_messages"(v_queue_id, p_types, v_busy, v_left + 10)) AS r (id)
            CROSS JOIN LATERAL (
              SELECT m.id, m.key, "millrace"."most_bytes"(m.data, m.headers) AS bytes FROM "millrace"."messages" m
                WHERE m.id = r.id AND m.state || '' = 'ready' FOR UPDATE SKIP LOCKED) m
            LIMIT v_left
        ) c;
    ELSIF v_start_room = 0 THEN
      SELECT array_agg(c.id), bool_or(c.key IS NOT NULL), true, false, sum(c.bytes)
        INTO v_ids, v_keyed, v_moved, v_met_tenant, v_bytes
        FROM (
          SELECT m.id, m.key, "millrace"."most_bytes"(m.data, m.headers) AS bytes FROM "millrace"."messages" m
            WHERE m.queue_id = v_queue_id AND m.state = 'ready' AND m.started AND (p_types IS NULL OR m.type = ANY (p_types))
              AND (m.key IS NULL OR m.key <> ALL (v_busy))
            ORDER BY m.priority, m.id
            LIMIT v_left
            FOR UPDATE SKIP LOCKED
        ) c;
    ELSIF v_front_at IS NOT NULL OR v_in_turns THEN
      SELECT l.o_ids, l.o_keyed, l.o_moved, l.o_tenants, l.o_bytes INTO v_ids, v_keyed, v_moved, v_met_tenant, v_bytes
        FROM "millrace"."lock_next"(v_queue_id, p_types, v_busy, v_left, v_in_turns) l;
    ELSIF p_types IS NULL THEN
      SELECT array_agg(c.id), bool_or(c.key IS NOT NULL), bool_or(c.stamp IS NOT NULL), bool_or(c.tenant <> ''), sum(c.bytes)
        INTO v_ids, v_keyed, v_moved, v_met_tenant, v_bytes
        FROM (
          SELECT m.id, m.key, m.stamp, m.tenant, "millrace"."most_bytes"(m.data, m.headers) AS bytes FROM "millrace"."messages" m
            WHERE m.queue_id = v_queue_id AND m.state = 'ready'
              AND (m.key IS NULL OR m.key <> ALL (v_busy))
            ORDER BY m.priority, m.tenant DESC, m.id
            LIMIT v_left
            FOR UPDATE SKIP LOCKED
        ) c;
    ELSE
      -- Reads each type from its own index, without looking at other messages.
      SELECT array_agg(c.id), bool_or(c.key IS NOT NULL), bool_or(c.stamp IS NOT NULL), sum(c.bytes)
        INTO v_ids, v_keyed, v_moved, v_bytes
        FROM (
          SELECT f.id, f.key, f.stamp, f.bytes FROM (SELECT DISTINCT unnest(p_types) AS type) t
            CROSS JOIN LATERAL (
              SELECT m.id, m.key, m.stamp, m.priority, "millrace"."most_bytes"(m.data, m.headers) AS bytes
                FROM "millrace"."messages" m
                WHERE m.queue_id = v_queue_id AND m.state = 'ready' AND m.type BETWEEN t.type AND t.type
                  AND (m.key IS NULL OR m.key <> ALL (v_busy))
                ORDER BY m.type, m.priority, m.id
                LIMIT v_left
                FOR UPDATE SKIP LOCKED
            ) f
            ORDER BY f.priority, f.id
            LIMIT v_left
        ) c;
    END IF;
    IF v_met_tenant AND NOT v_in_turns AND p_types IS NULL THEN
      v_in_turns := true;
      CONTINUE;
    END IF;
    v_order := v_ids;
    v_parked := false;
    IF v_start_room > 0 AND cardinality(v_ids) > v_start_room THEN
      v_ids := "millrace"."fit_starts"(v_ids, v_start_room);
    END IF;
    v_is_cut := v_ids <> v_order;
    IF v_keyed THEN
      IF v_key_places IS NULL THEN
        SELECT a.o_admitted, a.o_contended, a.o_parked INTO v_ids, v_contended, v_parked
          FROM "millrace"."admit_in_key_order"(v_queue_id, v_ids) a;
      ELSE
        SELECT a.o_admitted, a.o_contended, a.o_parked INTO v_ids, v_contended, v_parked
          FROM "millrace"."admit_beside_others"(v_queue_id, v_ids, v_key_places) a;
      END IF;
      v_busy := v_busy || coalesce(v_contended, '{}');
      IF v_key_places IS NOT NULL AND (v_has_key_starts OR v_key_gap IS NOT NULL OR v_shares_keys) AND v_rounds < 20 THEN
        CONTINUE WHEN "millrace"."unblock_urgent"(v_queue_id, v_ids);
      END IF;
    END IF;
    IF v_moved THEN
      v_fitting := "millrace"."drop_replaced"(p_queue, v_queue_id, v_ids);
      v_parked := v_parked OR v_fitting IS DISTINCT FROM v_ids;
      v_ids := v_fitting;
    END IF;
    IF v_has_deadlines AND v_ids IS NOT NULL THEN
      v_fitting := "millrace"."drop_late"(v_queue_id, v_ids, v_finish_within IS NOT NULL);
      v_parked := v_parked OR v_fitting IS DISTINCT FROM v_ids;
      v_ids := v_fitting;
    END IF;
    IF v_keyed AND v_ids IS NOT NULL THEN
      -- A lease that has just ended may have kept others blocked. The order selects the index. An old snapshot fills that with dead
      -- entries, so with a front, it is cheaper to ask for each key.
      PERFORM FROM "millrace"."stopping_runs" s WHERE v_front_at IS NULL AND s.until > v_now - interval '1 minute' ORDER BY s.until DESC LIMIT 1;
      IF FOUND OR v_front_at IS NOT NULL THEN
        v_fitting := "millrace"."wait_for_stopping"(v_queue_id, v_ids, v_key_places);
        v_parked := v_parked OR v_fitting IS DISTINCT FROM v_ids;
        v_ids := v_fitting;
      END IF;
    END IF;
    IF v_keyed AND v_has_key_starts AND v_ids IS NOT NULL THEN
      v_fitting := "millrace"."hold_starts"(v_queue_id, v_ids, v_now);
      v_parked := v_parked OR v_fitting IS DISTINCT FROM v_ids;
      v_ids := v_fitting;
    END IF;
    IF v_shares_keys AND v_keyed AND v_ids IS NOT NULL THEN
      v_fitting := "millrace"."fit_limits"(v_queue_id, v_ids, v_key_places, v_now);
      IF v_fitting IS DISTINCT FROM v_ids THEN
        v_parked := true;
        v_is_waiting := true;
      END IF;
      v_ids := v_fitting;
    END IF;
    IF v_keyed AND v_key_gap IS NOT NULL AND v_ids IS NOT NULL THEN
      v_fitting := "millrace"."pace_keys"(v_queue_id, v_ids, v_key_gap);
      v_parked := v_parked OR v_key_places > 1 IS TRUE OR v_fitting IS DISTINCT FROM v_ids;
      v_ids := v_fitting;
    END IF;
    IF v_keyed AND (v_in_turns OR v_bytes > v_room) AND v_ids IS NOT NULL THEN
      v_ids := ARRAY(SELECT u.id FROM unnest(v_order) AS u (id) WHERE u.id = ANY (v_ids));
    END IF;
    IF v_bytes > v_room AND cardinality(v_ids) > 1 THEN
      v_fitting := "millrace"."fit_messages"(v_ids, v_room);
      v_full := cardinality(v_fitting) < cardinality(v_ids);
      v_ids := v_fitting;
    END IF;
    IF v_ids IS NOT NULL THEN
      -- messages that pass those that are held back must not move the turn past them
      IF v_in_turns AND v_start_room IS DISTINCT FROM 0 THEN
        PERFORM "millrace"."pass_turn"(v_queue_id, v_ids);
      END IF;
      -- a message of this round may start before it (Q8)
      IF v_lone_id IS NOT NULL THEN
        UPDATE "millrace"."messages" m SET provisional = true WHERE m.id = v_lone_id;
      END IF;
      v_unsure := NOT p_can_start OR v_taken > 0 OR cardinality(v_ids) > 1 OR v_gap IS NOT NULL;
      v_lone_id := CASE WHEN NOT v_unsure THEN v_ids[1] END;
      RETURN QUERY
        UPDATE "millrace"."messages" m
          SET state = 'leased', lease_token = v_token, attempts = m.attempts + 1, counted = v_counted, stamp = v_stamp,
              shares_key = v_key_places IS NOT NULL OR NULL,
              provisional = CASE WHEN p_can_start IS NOT NULL
                THEN v_unsure OR m.lapses >= 2 OR m.attempts + 1 >= m.max_attempts END,
              start_by = NULL, worker = v_worker,
              finish_by = CASE WHEN v_finish_within IS NOT NULL AND m.headers ->> 'millrace-failed-run' IS NULL
                THEN coalesce(m.finish_by, v_now + v_finish_within) END,
              due_at = v_now + coalesce(p_lease_ms, m.lease_ms) * interval '1 ms'
          WHERE m.id = ANY (v_ids)
          RETURNING m.id, v_token, m.attempts, m.max_attempts, coalesce(p_lease_ms, m.lease_ms), m.priority::integer,
              m.type, m.key, "millrace"."data_of"(m.id, m.data)::text,
              CASE WHEN m.finish_by IS NULL THEN m.headers::text ELSE "millrace"."with_time_left"(m.headers, m.finish_by) END,
              m.sent_at, m.last_error,
              CASE WHEN v_gap IS NOT NULL THEN greatest(0, ceil(extract(epoch
                FROM v_next_at + (array_position(v_ids, m.id) - 1) * v_gap - v_now) * 1000))::bigint END,
              m.lapses >= 2;
      IF v_gap IS NOT NULL THEN
        v_next_at := v_next_at + cardinality(v_ids) * v_gap;
      END IF;
      IF v_shared IS NOT NULL THEN
        PERFORM "millrace"."count_for_limits"(v_queue_id, v_ids, v_shares_keys, v_now);
        IF v_shares_keys AND v_keyed AND v_key_places > 1 THEN
          -- two for each, as in count_starts
          PERFORM "millrace"."unblock_heads"(v_queue_id, ARRAY(
            SELECT m.key FROM "millrace"."messages" m CROSS JOIN generate_series(1, 2) WHERE m.id = ANY (v_ids) AND m.key IS NOT NULL));
          v_parked := true;
        END IF;
      END IF;
      IF v_counts_starts THEN
        v_started := "millrace"."count_starts"(v_queue_id, v_ids, v_now, v_starts IS NOT NULL, v_has_key_starts);
        v_start_room := v_start_room - v_started.o_count;
        v_parked := v_parked OR v_started.o_released;
      END IF;
      v_left := v_left - cardinality(v_ids);
      v_taken := v_taken + cardinality(v_ids);
    END IF;
    EXIT WHEN v_left <= 0 OR v_full;
    v_room := v_room - coalesce(v_bytes, 0);
    EXIT WHEN NOT v_parked AND v_contended IS NULL AND v_is_cut IS NOT TRUE;
    -- Enough messages were blocked for one call.
    IF v_rounds >= 20 THEN
      v_more := true;
      EXIT;
    END IF;
    v_contended := NULL;
  END LOOP;

  IF v_gap IS NOT NULL THEN
    INSERT INTO "millrace"."paces" (queue_id, key, next_at) VALUES (v_queue_id, '', v_next_at)
      ON CONFLICT (queue_id, key) DO UPDATE SET next_at = excluded.next_at;
  END IF;

  -- For stalled_queues. Seldom, without waiting, and after all other locks, because all claims share this row.
  IF v_taken > 0 AND (v_noted_at IS NULL OR v_noted_at < v_now - interval '15 seconds' OR v_in_turns AND NOT v_has_tenants) THEN
    UPDATE "millrace"."queues" q SET claimed_at = v_now, has_tenants = q.has_tenants OR v_in_turns
      WHERE q.id = (SELECT o.id FROM "millrace"."queues" o WHERE o.id = v_queue_id FOR NO KEY UPDATE SKIP LOCKED);
  END IF;

  o_sent_at := CASE WHEN v_gap IS NOT NULL THEN v_now END;
  o_type := CASE WHEN v_counts_starts OR v_shared IS NOT NULL THEN 'starts' END;
  IF v_shared IS NOT NULL THEN
    v_left := v_left + coalesce(v_withheld, 0);
    IF v_left <= 0 AND p_limit > 0 AND v_taken = 0 THEN
      PERFORM "millrace"."leave_lines"(v_queue_id, '', '{2,3}', v_now);
    END IF;
  END IF;
  IF v_left <= 0 AND v_why IS NOT NULL THEN
    o_type := v_why;
    o_next_ms := CASE v_why
      -- Workers that settle a message know that there is room again. All others check from time to time.
      WHEN 'concurrency' THEN 1000
      -- wait until several can start, not just the next one
      WHEN 'rate' THEN greatest(1, ceil(extract(epoch FROM v_next_at - clock_timestamp()) * 1000
        + CASE WHEN p_ahead_ms > 0 THEN -p_ahead_ms / 2 ELSE 25 END))
    END;
    RETURN NEXT;
  ELSIF v_left > 0 THEN
    -- One snapshot for both, or a message that another claim moves from one state to the other would be in neither.
    SELECT "millrace"."next_due_at"(v_queue_id), "millrace"."ready_messages"(v_queue_id, p_types, 1) <> '{}',
        CASE WHEN v_start_room = 0 THEN "millrace"."held_until"(v_queue_id, p_types) END
      INTO v_due_at, v_skipped, v_held_until;
    IF v_shared IS NOT NULL THEN
      v_share := "millrace"."end_limited_claim"(v_queue_id, v_skipped AND (v_held_until > v_now) IS NOT TRUE, v_left, v_now);
      v_held_until := greatest(v_held_until, v_share.o_until);
      IF v_is_waiting OR v_share.o_until IS NOT NULL THEN
        o_type := 'shared';
      END IF;
      IF v_share.o_has_expired THEN
        v_held_until := NULL;
      END IF;
    END IF;
    IF v_due_at IS NOT NULL THEN
      o_next_ms := greatest(0, ceil(extract(epoch FROM v_due_at - clock_timestamp()) * 1000));
    END IF;
    IF v_more OR v_full THEN
      o_next_ms := 0;
    ELSIF o_next_ms = 0 OR v_skipped AND v_held_until IS NULL OR v_has_missed THEN
      o_suspect := true;
      o_next_ms := least(1000, nullif(o_next_ms, 0));
    END IF;
    IF v_skipped AND v_held_until IS NOT NULL THEN
      o_next_ms := least(o_next_ms, greatest(1, ceil(extract(epoch FROM v_held_until - clock_timestamp()) * 1000)));
    END IF;
    RETURN NEXT;
  ELSIF v_gap IS NOT NULL OR o_type IS NOT NULL THEN
    o_next_ms := 0;
    RETURN NEXT;
  END IF;
  -- Each message leaves a few dead entries, which the next claim marks so that no scan reads them again. If there are
  -- more, an old snapshot may be keeping them. Turns read more entries, and a move reads one for each tenant.
  IF "millrace"."entries_read"() - v_entries > 40 + (CASE WHEN v_in_turns THEN 16 ELSE 4 END) * v_taken + coalesce(v_heads, 0)
    OR v_front_at < v_now - interval '1 minute' THEN
    PERFORM "millrace"."move_front"(v_queue_id);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/ack_and_claim.sql
-- Acknowledges messages and claims others, so that the next message of a key needs no round trip of its own. The first
-- row only has o_held, the result of ack_messages. The others are those of claim_messages. p_keys are the keys of the
-- acknowledged messages: if the claim takes the next message of each, and leaves no place of the queue's
-- concurrency that a message waits for, nobody is woken.
--
-- It claims with the locks of the acknowledgement. So it only tries shared limits, and claims nothing if one is busy.
CREATE OR REPLACE FUNCTION "millrace"."ack_and_claim"(
  p_queue text,
  p_limit integer,
  p_types text[],
  p_lease_ms integer,
  p_environment text,
  p_ahead_ms integer,
  p_target_version integer,
  p_can_start boolean,
  p_worker text,
  p_ids bigint[],
  p_leases uuid[],
  p_keys text[]
)
RETURNS TABLE (
  o_id bigint,
  o_lease uuid,
  o_attempt integer,
  o_max_attempts integer,
  o_lease_ms integer,
  o_priority integer,
  o_type text,
  o_key text,
  o_data text,
  o_headers text,
  o_sent_at timestamptz,
  o_last_error text,
  o_next_ms bigint,
  o_suspect boolean,
  o_held bigint[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_durability text := current_setting('synchronous_commit');
  v_queue_id integer;
  v_ordered boolean;
  v_concurrency integer;
  v_has_limits boolean;
BEGIN
  SELECT q.id, "millrace"."key_places"(q.key_concurrency, q.key_order) IS NULL, q.concurrency, q.limit_options IS NOT NULL
    INTO v_queue_id, v_ordered, v_concurrency, v_has_limits FROM "millrace"."queues" q WHERE q.name = p_queue;
  PERFORM set_config('millrace.claims_next', CASE WHEN v_ordered THEN 'on' ELSE 'off' END, true);
  o_held := "millrace"."ack_messages"(p_queue, p_ids, p_leases);
  RETURN NEXT;
  IF NOT v_has_limits OR "millrace"."lock_limits"(v_queue_id, false) THEN
    RETURN QUERY SELECT l.*, NULL::bigint[] FROM "millrace"."claim_messages"(
      p_queue, p_limit, p_types, p_lease_ms, p_environment, p_ahead_ms, p_target_version, p_can_start, p_worker) l;
  END IF;
  -- a claim doesn't wait for the disk, but an acknowledgement does
  PERFORM set_config('synchronous_commit', v_durability, true), set_config('millrace.claims_next', 'off', true);
  IF v_ordered AND EXISTS (
    SELECT FROM unnest(p_keys) AS u (key)
      CROSS JOIN LATERAL "millrace"."head_of_key"(v_queue_id, u.key) h
      WHERE (SELECT m.state FROM "millrace"."messages" m WHERE m.id = h.o_id) <> 'leased'
  ) OR v_concurrency IS NOT NULL AND "millrace"."free_places"(v_queue_id, v_concurrency) > 0
    AND "millrace"."ready_messages"(v_queue_id, NULL, 1) <> '{}' THEN
    PERFORM "millrace"."wake_queue"(v_queue_id);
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
  -- the changes that the webhook's own row lists. Older ones go to `webhook_changes`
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
-- From drizzle/functions/tenants/begin_tenant_erasure.sql
-- Starts to erase a tenant, or finds that this has already started. From now on, nothing is sent to its webhooks,
-- its keys and sources are deleted, and it can't get new ones until it is erased. Events that are published after this stay.
-- Returns the webhooks that are currently being delivered to, at most 100.
CREATE OR REPLACE FUNCTION "millrace"."begin_tenant_erasure"(p_tenant text) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_ids text[];
BEGIN
  INSERT INTO "millrace"."tenants" (name) VALUES (p_tenant) ON CONFLICT DO NOTHING;
  UPDATE "millrace"."tenants" t
    SET erasing_since = clock_timestamp(), erase_through = "millrace"."last_offset"(), notices_through = 0
    WHERE t.name = p_tenant AND t.erasing_since IS NULL;
  v_ids := ARRAY(SELECT w.o_id FROM "millrace"."webhooks_of_tenants"(ARRAY[p_tenant]) w);
  UPDATE "millrace"."webhooks" w SET suspended = true WHERE w.id = ANY (v_ids) AND NOT w.suspended;
  DELETE FROM "millrace"."sources" s WHERE s.tenant = p_tenant;
  DELETE FROM "millrace"."api_keys" k WHERE k.tenant = p_tenant;
  IF FOUND THEN
    PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', 'k');
  END IF;
  PERFORM "millrace"."wake_webhook"(w.id) FROM "millrace"."webhooks" w
    WHERE w.id = ANY (v_ids) AND w.lease_until > clock_timestamp();
  -- if the caller doesn't finish, housekeeping continues within a minute
  PERFORM "millrace"."wake_stream"(s.id) FROM "millrace"."streams" s WHERE s.name = 'millrace.webhooks';
  RETURN ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids) AND w.lease_until > clock_timestamp() LIMIT 100);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/callers_of.sql
-- Returns the runs that answer_callers may lock when these end: their callers, and the parents of their open fan-outs.
CREATE OR REPLACE FUNCTION "millrace"."callers_of"(p_ids bigint[]) RETURNS SETOF bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  RETURN QUERY
    SELECT s.run_id FROM (SELECT s.run_id, s.state FROM "millrace"."steps" s WHERE s.child_id = ANY (p_ids) OFFSET 0) s
      WHERE s.state = 'waiting'
    UNION ALL
    SELECT f.run_id FROM "millrace"."fan_outs" f
      WHERE f.id = ANY (ARRAY(SELECT c.fan_out_id FROM "millrace"."fan_out_children" c WHERE c.child_id = ANY (p_ids))) AND f.is_open;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/cancel_messages.sql
-- Deletes waiting messages, and returns their ids. Messages that are leased or done aren't deleted. It locks
-- in the order of a send that replaces them: dedupe rows, keys, messages. For a job, it is cancel_runs, which may wait.
CREATE OR REPLACE FUNCTION "millrace"."cancel_messages"(p_queue text, p_ids bigint[]) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_queue_id integer;
  v_is_job boolean;
  v_keys text[];
  v_cancelled bigint[];
  v_frees_dedupe_keys boolean;
BEGIN
  SELECT q.id, q.is_job INTO v_queue_id, v_is_job FROM "millrace"."queues" q WHERE q.name = p_queue;
  IF v_is_job THEN
    RETURN "millrace"."cancel_runs"(
      ARRAY(SELECT m.id FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.queue_id = v_queue_id
        UNION ALL (SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (p_ids) AND d.queue_id + 0 = v_queue_id ORDER BY d.id)),
      NULL, false, true, false);
  END IF;
  PERFORM FROM "millrace"."dedupe_keys" k WHERE k.unless_failed AND k.message_id = ANY (p_ids) ORDER BY k.key FOR UPDATE;
  v_frees_dedupe_keys := FOUND;
  SELECT array_agg(DISTINCT m.key) INTO v_keys
    FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.queue_id = v_queue_id AND m.key IS NOT NULL;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."lock_keys"(v_queue_id, v_keys);
  END IF;
  WITH gone AS (
    DELETE FROM "millrace"."messages" m
      WHERE m.id = ANY (p_ids) AND m.queue_id = v_queue_id AND m.state IN ('ready', 'delayed', 'blocked')
      RETURNING m.id
  )
  SELECT array_agg(g.id) INTO v_cancelled FROM gone g;
  PERFORM "millrace"."free_dedupe_keys"(v_cancelled, true) WHERE v_frees_dedupe_keys;
  IF v_keys IS NOT NULL THEN
    PERFORM "millrace"."release_keys"(v_queue_id, v_keys);
  END IF;
  RETURN coalesce(v_cancelled, '{}');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/settle_webhook.sql
-- Brings a webhook in line with its deliveries, and wakes it. Outside of the flush, whatever changes a waiting delivery or a pause ends
-- with this call. A needless call costs one claim at most. For a webhook that doesn't exist, it does nothing.
--
-- It promises:
-- - `due_at` is the time of the first retry; null: there is none. If a lost worker has left events of a webhook with a format in code,
--   it is now at the latest (see review_leases). During a pause, keep_pause makes it the pause's end.
-- - `saturated` is off, because the change may have made room. Only a worker knows its limit, and its flush sets the flag again.
-- - The webhook is in the backlog, and the commit notifies the workers, even if no column has changed.
-- - The lease and its version stay. If the change makes a worker's data wrong, the caller must increase `lease_version`.
--
-- Locks: the caller locks the webhook's row (FOR UPDATE or FOR NO KEY UPDATE) before it changes a delivery, and several webhooks in the
-- order of their ids (docs/contributing/locks.md). Without that lock, this waits for it, so claims and clean-ups take it with SKIP LOCKED first.
--
-- It only sees what the calling statement has already written. So a statement that writes in a CTE must read that CTE to its end first.
--
-- test/webhooks/delivery/settle.test.ts holds all this, and scripts/column-writers.mjs keeps others from setting the two columns.
CREATE OR REPLACE FUNCTION "millrace"."settle_webhook"(p_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_webhook record;
  v_due_at timestamptz;
BEGIN
  -- The lock has its own statement, so that the next one sees the deliveries of a transaction that this one has waited for.
  SELECT w.stream_id, w.tenant, w."offset", w.lease_until <= now() AND "millrace"."format_key"(w.stream_id, w.format) <> '' AS is_left
    INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id FOR NO KEY UPDATE;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  v_due_at := (SELECT d.due_at FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d.state = 'retrying' ORDER BY d.due_at LIMIT 1);
  IF v_webhook.is_left THEN
    IF ("millrace"."events_after"(v_webhook.stream_id, v_webhook.tenant, v_webhook."offset")).o_first IS NOT NULL THEN
      v_due_at := least(v_due_at, now());
    END IF;
  END IF;
  -- Always written: a transaction with an older snapshot must fail at the lock above, and not overlook the caller's deliveries.
  UPDATE "millrace"."webhooks" w SET due_at = v_due_at, saturated = false WHERE w.id = p_id;
  PERFORM "millrace"."wake_webhook"(p_id);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/check_backlog.sql
-- Goes through all webhooks of these streams, and adds those that the backlog lacks. That sets the backlog up for a stream with a
-- history, and later is a safety net. It leaves a stream alone whose last check has ended less than p_check_after ago.
--
-- 0.7.0 stored a pause as `saturated`, and could leave that flag behind. So it settles a webhook that has the flag and has had a pause.
-- If the flag was right, that costs one claim, whose worker sets it again.
--
-- A call checks about 5,000 webhooks, and the next call of any worker goes on from `routed_streams.checked_id`.
-- o_more: call again. o_held: another call has locked one of the streams.
CREATE OR REPLACE FUNCTION "millrace"."check_backlog"(p_stream_ids integer[], p_check_after interval, OUT o_more boolean, OUT o_held boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_room integer := 5000;
  v_id integer;
  v_stream record;
  v_horizon bigint;
  v_page record;
  v_cleared text[];
BEGIN
  o_more := false;
  o_held := false;
  -- An insert waits for that of another call, so all calls use one order.
  FOR v_id IN SELECT s.id FROM unnest(p_stream_ids) AS s (id) ORDER BY s.id LOOP
    o_more := v_room <= 0;
    EXIT WHEN o_more;
    INSERT INTO "millrace"."routed_streams" (stream_id, through, checked_at)
      SELECT v_id, 0, 'epoch' WHERE NOT EXISTS (SELECT FROM "millrace"."routed_streams" r WHERE r.stream_id = v_id)
      ON CONFLICT DO NOTHING;
    SELECT * INTO v_stream FROM "millrace"."routed_streams" r WHERE r.stream_id = v_id FOR UPDATE SKIP LOCKED;
    o_held := o_held OR NOT FOUND;
    CONTINUE WHEN NOT FOUND OR v_stream.checked_at >= now() - p_check_after;
    -- The check saves reading a long history. It also mends a position that a restore has left beyond the last event.
    IF v_stream.checked_id IS NULL AND (
      (SELECT true FROM "millrace"."events" e WHERE e.stream_id = v_id AND e."offset" > v_stream.through ORDER BY e."offset" OFFSET 10000 LIMIT 1)
      OR v_stream.through > (SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_id ORDER BY e."offset" DESC LIMIT 1)
    ) THEN
      v_horizon := ("millrace"."horizon"(v_id)).o_horizon;
      v_stream.through := coalesce((
        SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_id AND e."offset" <= v_horizon ORDER BY e."offset" DESC LIMIT 1), 0);
    END IF;
    SELECT count(*), max(w.id) AS last_id, array_agg(w.id) FILTER (WHERE w.is_behind) AS ids,
        array_agg(w.id) FILTER (WHERE w.is_doubtful) AS doubtful_ids,
        array_agg("millrace"."backlog_line"("millrace"."format_key"(v_id, w.format), w.tenant)) FILTER (WHERE w.is_behind) AS lines
      INTO v_page FROM (
        SELECT w.id, w.format, w.tenant, w.saturated AND w.slowed_until IS NOT NULL AS is_doubtful,
            w.state = 'active' AND w."offset" < v_stream.through
            AND (SELECT f.o_first FROM "millrace"."first_event"(v_id, w.tenant, w."offset") f) <= v_stream.through AS is_behind
          FROM "millrace"."webhooks" w
          -- a stream's first check has nothing to find without a history
          WHERE (v_stream.through > 0 OR v_stream.checked_at <> 'epoch' OR v_stream.checked_id IS NOT NULL)
            AND w.stream_id = ANY (ARRAY[v_id]) AND w.id > coalesce(v_stream.checked_id, '')
          ORDER BY w.stream_id, w.id LIMIT v_room) w;
    PERFORM "millrace"."add_to_backlog"(v_page.ids, v_page.lines);
    IF v_page.doubtful_ids IS NOT NULL THEN
      v_cleared := ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE w.id = ANY (v_page.doubtful_ids) FOR UPDATE SKIP LOCKED);
      PERFORM "millrace"."settle_webhook"(i.id) FROM unnest(v_cleared) AS i (id);
    END IF;
    o_more := v_page.count = v_room;
    UPDATE "millrace"."routed_streams" r
      SET through = v_stream.through, checked_id = CASE WHEN o_more THEN v_page.last_id END,
        checked_at = CASE WHEN o_more THEN 'epoch' ELSE now() END
      WHERE r.stream_id = v_id;
    -- a stream costs about as much as ten webhooks
    v_room := v_room - v_page.count - 10;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/hold_tenants.sql
-- Like ensure_tenant, for many tenants, of which one that is refused doesn't stop the others. Without p_hold, it only looks.
--
-- Returns an object with the tenants that need attention: "suspended" for those that are, and {code, message} for those
-- that can't get a webhook.
CREATE OR REPLACE FUNCTION "millrace"."hold_tenants"(p_tenants text[], p_hold boolean) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_known text[] := p_tenants;
  v_missing text[] := CASE WHEN p_hold THEN p_tenants ELSE '{}' END;
BEGIN
  WHILE v_missing <> '{}' LOOP
    -- in one order, so that two calls never wait for each other
    WITH made AS (
      INSERT INTO "millrace"."tenants" (name) SELECT n FROM unnest(v_missing) AS n ORDER BY n COLLATE "C"
        ON CONFLICT DO NOTHING RETURNING name)
    SELECT ARRAY(SELECT unnest(v_known) EXCEPT SELECT m.name FROM made m) INTO v_known;
    -- one that was erased just now is inserted again
    v_missing := ARRAY(
      SELECT n FROM unnest(v_known) AS n
        WHERE (SELECT true FROM "millrace"."tenants" t WHERE t.name = n FOR SHARE) IS NULL);
  END LOOP;
  RETURN (
    SELECT coalesce(jsonb_object_agg(t.name, CASE WHEN t.erasing_since IS NULL THEN '"suspended"'
        ELSE jsonb_build_object('code', 'MR005', 'message', 'the tenant is being erased') END), '{}')
      FROM unnest(v_known) AS n CROSS JOIN LATERAL (SELECT * FROM "millrace"."tenants" t WHERE t.name = n OFFSET 0) t
      WHERE t.suspended_at IS NOT NULL OR t.erasing_since IS NOT NULL);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/check_imports.sql
-- Decides which endpoints of an import get a webhook. The arrays are parallel, and o_place counts from 1. An endpoint
-- without a URL is invalid, and is only looked up.
--
-- With p_hold, other imports to the stream wait until the caller commits, and then find what it has inserted. A look-up in
-- the caller's own statement couldn't, because its snapshot is from before the wait.
--
-- p_most: the endpoints are those of one customer, who can have this many unless it has its own limit, and learns nothing about others.
--
-- o_verdict is the first of these that applies:
-- - 'refused': the tenant can't get a webhook, see o_refusal
-- - 'for all': o_other has the endpoint's id and no tenant
-- - 'exists': o_own is its webhook, and o_other may be a second one
-- - 'invalid'
-- - 'twin': o_other has its id and URL, and another tenant
-- - 'ahead': it starts beyond the last offset
-- - 'full'
-- - 'new'
CREATE OR REPLACE FUNCTION "millrace"."check_imports"(
  p_stream_id integer,
  p_ids text[],
  p_tenants text[],
  p_urls text[],
  p_shared boolean[],
  p_starts bigint[],
  p_most integer,
  p_hold boolean
)
RETURNS TABLE (o_place integer, o_verdict text, o_suspended boolean, o_refusal jsonb, o_own text, o_other text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_last CONSTANT bigint := "millrace"."last_offset"();
  v_room integer;
  v_states jsonb;
BEGIN
  IF p_hold THEN
    IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
      RAISE EXCEPTION 'webhooks are imported at READ COMMITTED only' USING ERRCODE = 'MR001';
    END IF;
    PERFORM pg_advisory_xact_lock(hashtextextended('"millrace".imports', p_stream_id));
  END IF;
  IF p_most IS NOT NULL THEN
    SELECT q.o_max - q.o_used INTO v_room FROM "millrace"."webhook_quota"(p_stream_id, p_tenants[1], p_most, p_hold) q;
  END IF;
  v_states := "millrace"."hold_tenants"(ARRAY(
    SELECT DISTINCT g.tenant FROM unnest(p_tenants, p_urls) AS g (tenant, url)
      WHERE g.tenant IS NOT NULL AND g.url IS NOT NULL), p_hold);
  RETURN QUERY
  WITH judged AS MATERIALIZED (
    SELECT g.place, v_states -> g.tenant AS state, coalesce(f.own, f.alias) AS own,
        coalesce(f.for_all, f.twin, CASE WHEN f.own IS NOT NULL AND g.tenant IS NOT NULL THEN f.alias END) AS other, CASE
          WHEN jsonb_typeof(v_states -> g.tenant) = 'object' THEN 'refused'
          WHEN f.for_all IS NOT NULL THEN 'for all'
          WHEN coalesce(f.own, f.alias) IS NOT NULL THEN 'exists'
          WHEN g.url IS NULL THEN 'invalid'
          WHEN f.twin IS NOT NULL AND NOT g.shared THEN 'twin'
          WHEN g.start > v_last THEN 'ahead'
          ELSE 'new' END AS verdict
      FROM unnest(p_ids, p_tenants, p_urls, p_shared, p_starts) WITH ORDINALITY AS g (id, tenant, url, shared, start, place)
      CROSS JOIN LATERAL (
        SELECT min(w.id) FILTER (WHERE w.tenant IS NOT DISTINCT FROM g.tenant AND s.id = g.id) AS own,
            min(w.id) FILTER (WHERE w.tenant IS NOT DISTINCT FROM g.tenant AND s.id <> g.id) AS alias,
            min(w.id) FILTER (WHERE w.tenant IS NULL AND g.tenant IS NOT NULL) AS for_all,
            min(w.id) FILTER (WHERE w.tenant <> coalesce(g.tenant, '') AND w.url = g.url) AS twin
          -- for an endpoint without an id, earlier releases stored one of the last three
          FROM unnest(CASE WHEN g.id ^@ 'svix:url:' OR g.id ^@ 'outpost:url:'
            THEN ARRAY[g.id, split_part(g.id, ':', 1) || ':', split_part(g.id, ':', 1) || ':undefined',
              split_part(g.id, ':', 1) || ':null']
            -- `millrace import` puts svix: before an id without --table, and the same file may be imported with it
            WHEN g.id ^@ 'svix:' THEN ARRAY[g.id, substr(g.id, 6)]
            ELSE ARRAY[g.id, 'svix:' || g.id] END) AS s (id)
          CROSS JOIN LATERAL (
            (SELECT w.id, w.stream_id, w.tenant, w.url, w.metadata FROM "millrace"."webhooks" w
              WHERE strpos(w.metadata::text, '"importedFrom"') > 0
                AND hashtextextended(w.metadata ->> 'importedFrom', w.stream_id) = hashtextextended(s.id, p_stream_id)
                AND w.tenant = g.tenant OFFSET 0)
            UNION ALL
            -- Those without a tenant come first. An id that many tenants use is only unique within each, so a few will do.
            (SELECT w.id, w.stream_id, w.tenant, w.url, w.metadata FROM "millrace"."webhooks" w
              WHERE strpos(w.metadata::text, '"importedFrom"') > 0
                AND hashtextextended(w.metadata ->> 'importedFrom', w.stream_id) = hashtextextended(s.id, p_stream_id)
                AND p_most IS NULL
              ORDER BY w.tenant DESC LIMIT 20)) w
          WHERE w.stream_id = p_stream_id AND w.metadata ->> 'importedFrom' = s.id AND (s.id = g.id OR w.url = g.url)) f)
  SELECT j.place::integer,
      CASE WHEN j.verdict = 'new' AND count(*) FILTER (WHERE j.verdict = 'new') OVER (ORDER BY j.place) > v_room
        THEN 'full' ELSE j.verdict END,
      coalesce(j.state = '"suspended"', false), CASE WHEN j.verdict = 'refused' THEN j.state END, j.own, j.other
    FROM judged j;
END
$$;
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
        ELSE (SELECT max((SELECT max(s.id) FROM "millrace"."successes" s WHERE s.webhook_id = w.id)) FROM "millrace"."webhooks" w) END)
    WHEN 'fan_outs_id_seq' THEN (SELECT max(f.id) FROM "millrace"."fan_outs" f)
    WHEN 'backlog_id_seq' THEN (SELECT max(b.id) FROM "millrace"."backlog" b)
    WHEN 'streams_id_seq' THEN (SELECT max(s.id) FROM "millrace"."streams" s)
    WHEN 'queues_id_seq' THEN (SELECT max(q.id) FROM "millrace"."queues" q)
    WHEN 'deployments_id_seq' THEN (SELECT max(d.id) FROM "millrace"."deployments" d)
  END;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/sequence_states.sql
-- The sequences that continue_sequences protects. o_last is the last number that each has given out here, o_highest the
-- highest that the tables know of, and o_gap how far it jumps. Without p_scan, o_highest only comes from sequence_marks.
--
-- Offsets have their own rules: see continue_offsets. The ids of queued_changes never outlive their transaction.
CREATE OR REPLACE FUNCTION "millrace"."sequence_states"(p_scan boolean)
RETURNS TABLE (o_name text, o_last bigint, o_highest bigint, o_gap bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
BEGIN
  FOR o_name, o_gap IN VALUES
    ('messages_id_seq', 1000000), ('lock_fence', 1000000), ('attempts_id_seq', 1000000), ('fan_outs_id_seq', 1000000),
    ('backlog_id_seq', 1000000),
    -- these only have 31 bits
    ('streams_id_seq', 10000), ('queues_id_seq', 10000), ('deployments_id_seq', 10000)
  LOOP
    o_highest := coalesce((SELECT k.reached FROM "millrace"."sequence_marks" k WHERE k.name = o_name), 0);
    IF p_scan THEN
      o_highest := greatest(o_highest, "millrace"."highest_number"(o_name));
    END IF;
    -- after the tables, so that a number that is taken meanwhile doesn't make the sequence look behind
    EXECUTE format('SELECT s.last_value - (NOT s.is_called)::integer FROM "millrace".%I s', o_name) INTO o_last;
    RETURN NEXT;
  END LOOP;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."sequence_states"(boolean) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/base/continue_sequences.sql
-- The part of continue_offsets for all other sequences (D1): if the server has a history that the installation doesn't
-- know yet, each jumps. Every session calls this before it takes its first number. With p_repair, a sequence that is behind
-- its tables jumps too, whatever the history.
--
-- It often runs in a user's transaction, which may stay open or roll back. So it writes no row and keeps no lock. The
-- sequence continued_history says which change of the history was dealt with, because a rollback doesn't undo setval.
CREATE OR REPLACE FUNCTION "millrace"."continue_sequences"(p_repair boolean) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_history text := "millrace"."server_history"();
  -- null: the history is known
  v_change bigint := (
    SELECT hashtextextended(concat_ws(' ', i.server_history, i.gap_through, v_history), 0) & 9223372036854775807
      FROM "millrace"."installation" i WHERE i.server_history <> v_history);
  v_done regclass := '"millrace"."continued_history"';
  v_is_new boolean;
BEGIN
  IF p_repair OR v_change <> coalesce(pg_sequence_last_value(v_done), 0) THEN
    BEGIN
      PERFORM pg_advisory_xact_lock(hashtextextended('"millrace".continued_history', 0));
      v_is_new := v_change <> coalesce(pg_sequence_last_value(v_done), 0);
      PERFORM setval(q.seqrelid, least(greatest(s.o_last, s.o_highest) + s.o_gap, q.seqmax))
        FROM "millrace"."sequence_states"(true) s
        JOIN pg_sequence q ON q.seqrelid = format('"millrace".%I', s.o_name)::regclass::oid
        WHERE s.o_highest > s.o_last OR v_is_new;
      IF v_is_new THEN
        PERFORM setval(v_done, v_change);
      END IF;
      -- rolling this block back releases its locks
      RAISE SQLSTATE 'MR000';
    EXCEPTION WHEN SQLSTATE 'MR000' THEN NULL;
    END;
  END IF;
  PERFORM set_config(btrim('"millrace"', '"') || '.sequences', 'continued', false);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."continue_sequences"(boolean) FROM PUBLIC;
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
      UPDATE "millrace"."installation" SET gap_through = o_through,
        gap_after = greatest(o_after, (SELECT max(h.horizon) FROM "millrace"."horizon_marks" h),
          (SELECT max((SELECT max(e."offset") FROM "millrace"."events" e WHERE e.stream_id = s.id)) FROM "millrace"."streams" s)),
        server_history = CASE WHEN server_history IS NOT NULL THEN v_history END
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
-- From drizzle/functions/jobs/declare_app.sql
-- Decides whether the declarations of a deployment apply, and stores them. src/work/jobs/declare-app.ts describes the request
-- and the result. Declarations that the database has never seen are newer than all others, and so are known ones with a
-- version that it has never seen. If nothing has changed, it takes no lock and writes nothing.
--
-- A deployment that may not be live changes nothing (J5). It only notes since when it has run, as a row of
-- `deployment_timers` that ends 15 minutes later. If it turns out to be live, its new jobs get the events since then.
CREATE OR REPLACE FUNCTION "millrace"."declare_app"(p_request jsonb) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_ask record;
  v_row record;
  v_taken text;
  v_is_new boolean;
  v_is_back boolean;
  v_names jsonb;
  v_formats text[];
  v_note text;
  v_wait interval;
  v_before jsonb;
  v_effects jsonb;
BEGIN
  SELECT * INTO v_ask FROM jsonb_to_record(p_request) AS r (
    environment text, app text, hash text, version text, url text, mode text, declarations jsonb, "cronTimes" jsonb,
    since timestamptz, "isPassive" boolean, "usedForMs" double precision, "waitMs" double precision);
  IF (SELECT NOT "millrace"."belongs_to_environment"(i.environment, i.database_identity, v_ask.environment)
      FROM "millrace"."installation" i) THEN
    RETURN jsonb_build_object('outcome', 'foreign');
  END IF;

  v_note := 'unproven ' || v_ask.hash || v_ask.version;
  v_wait := coalesce(v_ask."waitMs", 600000) * interval '1 millisecond';

  FOR v_round IN 1..2 LOOP
    SELECT d.id, d.state, d.versions, d.url, d.alone_since INTO v_row FROM "millrace"."deployments" d WHERE d.hash = v_ask.hash;
    v_is_new := NOT FOUND OR (v_ask.version <> ALL (v_row.versions)
      AND (v_ask.version <> '' OR v_row.versions = '{dev-or-preview}'));
    -- after a rollback to a deploy with the same declarations
    v_is_back := v_ask.mode = 'contest' AND v_row.state = 'current' AND v_ask.version NOT IN ('', v_row.versions[1]);
    EXIT WHEN v_round = 2;
    IF v_ask.mode = 'ask' AND (v_is_new OR v_row.state <> 'current' OR v_ask.version NOT IN ('', v_row.versions[1])) THEN
      INSERT INTO "millrace"."deployment_timers" (owner, at)
        SELECT v_note, clock_timestamp() + interval '15 minutes' - least(v_ask."usedForMs", 60000) * interval '1 millisecond'
          WHERE NOT EXISTS (SELECT FROM "millrace"."deployment_timers" t WHERE t.owner = v_note AND t.at > clock_timestamp())
        ON CONFLICT DO NOTHING;
      RETURN jsonb_build_object('outcome', 'unproven');
    END IF;
    IF NOT v_is_new AND NOT v_is_back AND (
        v_row.state = 'current' AND (v_ask.url IS NULL OR v_ask.url = v_row.url OR v_ask.mode = 'ask')
        OR v_row.state = 'replaced' AND (v_ask.mode = 'sync' OR v_ask.mode = 'contest' AND v_row.alone_since > clock_timestamp() - v_wait)
    ) THEN
      RETURN jsonb_build_object('outcome', v_row.state, 'id', v_row.id);
    END IF;
    LOCK TABLE "millrace"."deployments" IN SHARE ROW EXCLUSIVE MODE;
  END LOOP;

  IF v_row.state IS DISTINCT FROM 'current' AND (v_is_new OR v_ask.mode = 'force'
      OR v_ask.mode = 'contest' AND v_row.alone_since <= clock_timestamp() - v_wait) THEN
    IF v_ask.declarations IS NULL THEN
      RETURN jsonb_build_object('outcome', 'wanted', 'now', floor(extract(epoch FROM clock_timestamp()) * 1000));
    END IF;
    -- A bundler may give a function only the modules that it imports. That doesn't end the other jobs or formats of its deploy.
    -- Without a version, it could be a deploy that removes them. Then a process that runs jobs will say so.
    v_names := jsonb_path_query_array(v_ask.declarations, '$.jobs[*].name');
    v_formats := "millrace"."declared_formats"(v_ask.declarations);
    IF (v_ask.version <> '' OR v_ask."isPassive" AND (v_names <> '[]' OR v_formats <> '{}')) AND v_ask.mode <> 'force' AND EXISTS (
      SELECT FROM "millrace"."deployments" d CROSS JOIN jsonb_path_query_array(d.declarations, '$.jobs[*].name') AS names
        CROSS JOIN "millrace"."declared_formats"(d.declarations) AS formats
        WHERE d.app = v_ask.app AND d.state = 'current' AND d.versions[1] = v_ask.version AND names @> v_names
          AND (names <> v_names OR formats @> v_formats AND formats <> v_formats)
    ) THEN
      RETURN jsonb_build_object('outcome', 'partial');
    END IF;
    -- The platform gives the app's deploys an id, so this is a script that runs somewhere else.
    IF v_ask."isPassive" AND EXISTS (
      SELECT FROM "millrace"."deployments" d
        WHERE d.app = v_ask.app AND d.state = 'current' AND d.versions[1] NOT IN ('', 'dev-or-preview') AND (d.app <> ''
          OR jsonb_path_query_array(d.declarations, '$.jobs[*].name') ?| (SELECT "millrace"."all_job_names"(v_ask.declarations))
          OR d.declarations -> 'jobs' = '[]' AND "millrace"."declared_formats"(d.declarations) && v_formats)
    ) THEN
      RETURN jsonb_build_object('outcome', 'partial', 'lacksId', true);
    END IF;
    SELECT s.name INTO v_taken FROM "millrace"."schedules" s
      WHERE v_ask."cronTimes" ? s.name AND (s.target_kind, s.target) <> ('queue', s.name);
    IF FOUND THEN
      RETURN jsonb_build_object('outcome', 'taken', 'schedule', v_taken);
    END IF;
    v_before := "millrace"."before_deploy"(v_ask.declarations);
    v_row.id := "millrace"."apply_declarations"(v_ask.app, v_ask.hash, v_ask.declarations, v_ask."cronTimes", least(v_ask.since, (
      SELECT min(t.at) - interval '15 minutes' FROM "millrace"."deployment_timers" t
        WHERE t.owner = v_note AND t.at > clock_timestamp())));
    v_effects := "millrace"."deploy_effects"(v_ask.declarations, v_before);
    v_row.state := 'applied';
  ELSIF v_row.state = 'displaced' THEN
    PERFORM "millrace"."note_deployment"(v_ask.hash);
    v_row.state := 'applied';
  END IF;

  v_is_back := v_is_back OR v_ask.mode = 'contest' AND v_row.state = 'applied' AND v_ask.version <> '';
  DELETE FROM "millrace"."deployment_timers" t WHERE t.owner = v_note;
  UPDATE "millrace"."deployments" d
    SET versions = CASE WHEN v_is_new OR v_is_back THEN v_ask.version || array_remove(d.versions[:999], v_ask.version) ELSE d.versions END,
        url = CASE WHEN v_is_new OR v_is_back OR v_ask.version IN ('', d.versions[1]) THEN coalesce(v_ask.url, d.url) ELSE d.url END,
        alone_since = CASE WHEN d.state = 'replaced' AND v_ask.mode = 'contest' THEN coalesce(d.alone_since, clock_timestamp()) END
    WHERE d.id = v_row.id;
  -- for schedules, forwarders, and the processes of other deployments, which answer with note_deployment
  PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', 't');
  RETURN jsonb_build_object('outcome', v_row.state, 'id', v_row.id, 'effects', v_effects);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/retention_of.sql
-- The retention of a stream, with the fields that the API has.
CREATE OR REPLACE FUNCTION "millrace"."retention_of"(p_stream_id integer) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (SELECT jsonb_build_object('ageMs', s.retain_age_ms, 'count', s.retain_count,
      'keepUnread', CASE WHEN s.keep_unread THEN true WHEN s.drops_unread THEN false END)
    FROM "millrace"."streams" s WHERE s.id = p_stream_id);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/declare_retention.sql
-- The part of declare_stream for the retention. Each field has one owner (J14). An operator who has set it to keep more than the
-- code declares owns it until both agree. Otherwise the code does.
--
-- A field that isn't what the last deploy declared was set by somebody else, whichever release or app that was. If that deploy
-- didn't declare it, `retention_owners` tells.
CREATE OR REPLACE FUNCTION "millrace"."declare_retention"(p_stream_id integer, p_declared jsonb, p_before jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_owners jsonb;
  v_values jsonb;
  v_field text;
  v_now jsonb;
  v_new jsonb;
  v_keeps_more boolean;
BEGIN
  SELECT s.retention_owners INTO v_owners FROM "millrace"."streams" s WHERE s.id = p_stream_id FOR NO KEY UPDATE;
  v_values := "millrace"."retention_of"(p_stream_id);
  FOR v_field, v_now IN SELECT * FROM jsonb_each(v_values) LOOP
    CONTINUE WHEN (p_declared ? v_field OR p_before ? v_field) IS NOT TRUE;
    v_new := coalesce(p_declared -> v_field, 'null');
    v_keeps_more := CASE WHEN v_field = 'keepUnread' THEN v_now <> v_new AND (v_now = 'true' OR v_new = 'false')
      ELSE v_new <> 'null' AND (v_now = 'null' OR v_now > v_new) END;
    IF coalesce(v_now <> p_before -> v_field, v_owners ->> v_field = 'operator') AND v_keeps_more THEN
      v_owners := coalesce(v_owners, '{}') || jsonb_build_object(v_field, 'operator');
    ELSE
      v_owners := coalesce(v_owners, '{}') || jsonb_build_object(v_field, 'code');
      v_values := v_values || jsonb_build_object(v_field, v_new);
    END IF;
  END LOOP;
  UPDATE "millrace"."streams" s
    SET retain_age_ms = (v_values ->> 'ageMs')::bigint, retain_count = (v_values ->> 'count')::bigint,
        keep_unread = v_values -> 'keepUnread' = 'true', drops_unread = v_values -> 'keepUnread' = 'false', retention_owners = v_owners
    WHERE s.id = p_stream_id;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/may_alert.sql
-- Whether append lets the caller publish alerts. A role may have been granted no more than trims.
CREATE OR REPLACE FUNCTION "millrace"."may_alert"() RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN has_table_privilege(coalesce(nullif(current_setting('role'), 'none'), session_user), '"millrace"."webhooks"', 'UPDATE');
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
-- @param p_holders it may leave out those for which retention doesn't wait: see hold_kind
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
-- From drizzle/functions/webhooks/describe_webhooks.sql
-- Returns everything that is needed to deliver to some webhooks, as a JSON object that has a list for each field: Postgres
-- writes that in a third of the time that a list of objects takes. The three arrays are parallel: p_offsets has the offset
-- to continue after (null: the webhook's own), and p_heads has the offset of its last event, if known. Secrets are in lists of
-- their own, with the position of their webhook. Deliveries in trouble are only looked up for webhooks that have any.
-- A large filter is left out, and has a stamp instead: see src/webhooks/engine/claim/large-filters.ts.
CREATE OR REPLACE FUNCTION "millrace"."describe_webhooks"(p_ids text[], p_offsets bigint[], p_heads bigint[])
RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_default_disable_ms CONSTANT bigint := 5 * 86400000;
  v_usual text;
  v_has_rare boolean;
  v_agents json[] := array_fill(NULL::json, ARRAY[cardinality(p_ids)]);
  v_troubles json[] := v_agents;
  -- left out unless one of them logs answers
  v_logging text;
BEGIN
  SELECT json_build_object(
      'id', array_agg(t.id), 'streamId', array_agg(t.stream_id), 'stream', array_agg((SELECT s.name FROM "millrace"."streams" s WHERE s.id = t.stream_id)),
      'tenant', array_agg(t.tenant), 'url', array_agg(t.url), 'types', array_agg(to_json(t.types)),
      'filter', array_agg(CASE WHEN NOT t.has_large_filter THEN t.filter END),
      'filterStamps', json_object_agg(t.id, extract(epoch FROM t.updated_at)::text) FILTER (WHERE t.has_large_filter),
      'ordering', array_agg(t.ordering), 'format', array_agg(t.format),
      'maxAttempts', array_agg(t.max_attempts), 'signature', array_agg(t.signature),
      'scheduleMs', array_agg(to_json(t.schedule_ms)), 'jitterPercent', array_agg(t.jitter_percent),
      'giveUpOn', json_object_agg(t.id, t.give_up_on) FILTER (WHERE t.give_up_on IS NOT NULL),
      'disableAfterMs', json_object_agg(t.id, t.disable_after_ms) FILTER (WHERE t.disable_after_ms IS DISTINCT FROM v_default_disable_ms),
      'timeoutMs', array_agg(t.timeout_ms), 'rateLimit', array_agg(t.rate_limit), 'headers', array_agg(t.headers),
      'eventHeaders', array_agg(t.event_headers), 'headerPrefix', array_agg(t.header_prefix),
      'credentials', json_object_agg(t.id, json_build_object('auth', t.sealed_auth, 'headers', t.sealed_headers))
        FILTER (WHERE t.credentials_origin IS NOT NULL),
      'notes', json_object_agg(t.id, json_build_object('description', t.description, 'metadata', t.metadata))
        FILTER (WHERE t.format NOT IN ('standard', 'raw', 'cloudevents', 'cloudevents-binary', 'mcp')),
      'offset', array_agg(coalesce(c."offset", t."offset")), 'head', array_agg(c.head), 'saturated', array_agg(t.saturated),
      'settled', array_agg(t.settled), 'dueInMs', array_agg(ceil(extract(epoch FROM t.due_at - now()) * 1000)),
      'expiresInMs', array_agg(ceil(extract(epoch FROM t.expires_at - now()) * 1000)),
      'format1Through', (SELECT i.format_1_through FROM "millrace"."installation" i WHERE i.singleton = 1),
      'version', array_agg(t.lease_version), 'secrets', (
        SELECT json_build_object('of', array_agg(k.position - 1), 'id', array_agg(k.id), 'sealed', array_agg(k.sealed),
            'expiresInMs', array_agg(ceil(extract(epoch FROM k.expires_at - now()) * 1000)))
          FROM (
            SELECT c.position, k.* FROM unnest(p_ids) WITH ORDINALITY AS c (id, position)
              CROSS JOIN LATERAL (
                SELECT k.id, k.sealed, k.expires_at, k.created_at FROM "millrace"."webhook_secrets" k
                  WHERE k.webhook_id = c.id AND (k.expires_at IS NULL OR k.expires_at > now()) OFFSET 0) k
              ORDER BY c.position, k.expires_at DESC NULLS FIRST, k.created_at DESC
          ) k)),
      -- old dead letters are nothing that a worker has to know
      bool_or(t.format = 'mcp' OR t.log_answers OR greatest(t.slowed_until, t.failing_since, t.took_refused_at) > now() - interval '2 minutes'
        OR t.takeover_version = t.lease_version OR coalesce(
        (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = t.id AND d."offset" > t."offset" ORDER BY d."offset" LIMIT 1),
        (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = t.id AND d.state <> 'dead' ORDER BY d.unit LIMIT 1)
      ) IS NOT NULL)
    INTO v_usual, v_has_rare
    FROM unnest(p_ids, p_offsets, p_heads) AS c (id, "offset", head)
    -- OFFSET 0 makes Postgres use the index for each webhook, even if it misjudges the size of the table
    CROSS JOIN LATERAL (
      SELECT w.*, "millrace"."is_large_filter"(w.filter) AS has_large_filter FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) t;
  IF v_has_rare THEN
    SELECT array_agg(CASE WHEN w.format = 'mcp' THEN json_build_object('event', w.subscription ->> 'event',
          'lost', coalesce(w.lost_through > w."offset", false), 'numbers', CASE WHEN w.tenant IS NOT NULL THEN (
            SELECT left("millrace"."tenant_secret"(i.id, w.tenant), 24) FROM "millrace"."installation" i) END) END),
        array_agg(CASE WHEN (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id LIMIT 1) IS NOT NULL
            OR w.takeover_version = w.lease_version
            OR greatest(w.slowed_until, w.took_refused_at) > now() - interval '2 minutes'
          THEN json_build_object(
            'isTakeover', w.takeover_version = w.lease_version,
            'failures', CASE WHEN w.failing_since IS NULL THEN 0 WHEN w.is_in_outage THEN 2 ELSE 1 END,
            'takesRefusedMs', ceil(1000 * extract(epoch FROM w.took_refused_at + interval '2 minutes' - now())),
            'slowed', CASE WHEN greatest(w.slowdown_ends_at, w.slowed_until) > now() OR w.failing_since IS NOT NULL THEN json_build_object(
              'pauseMs', coalesce(ceil(1000 * extract(epoch FROM w.slowed_until - now())), -60000), -- none: as if it were long over
              'rate', CASE WHEN w.slowdown_ends_at > now() THEN w.slowed_rate END,
              'endsInMs', ceil(1000 * extract(epoch FROM w.slowdown_ends_at - now())),
              'failing', CASE WHEN w.failing_since IS NOT NULL THEN json_build_object(
                'ms', ceil(extract(epoch FROM now() - w.failing_since) * 1000),
                'refused', (SELECT count(*) FROM (
                  SELECT d.first_failed_at, d.first_status FROM "millrace"."deliveries" d
                    WHERE d.webhook_id = w.id ORDER BY d."offset" DESC LIMIT 32) d
                  WHERE d.first_failed_at > w.failing_since - interval '100 milliseconds' AND d.first_status IN (429, 503))) END) END,
            'units', (SELECT json_agg(DISTINCT d.unit) FROM "millrace"."deliveries" d
              WHERE NOT p.has_many_units AND d.webhook_id = w.id AND d.state <> 'dead' AND d.unit IS NOT NULL),
            'recorded', (SELECT json_agg(d."offset") FROM "millrace"."deliveries" d
              WHERE d.webhook_id = w.id AND d."offset" > w."offset"),
            'unorderedRetries', (SELECT count(*) FROM (
              SELECT FROM "millrace"."deliveries" d
                WHERE d.webhook_id = w.id AND d.state = 'retrying' AND d.unit IS NULL LIMIT 1000) t), 'hasUnlistedUnits', p.has_many_units) END),
        '"logAnswers" : ' || (json_object_agg(w.id, true) FILTER (WHERE w.log_answers))::text || ', '
      INTO v_agents, v_troubles, v_logging
      FROM unnest(p_ids) AS c (id)
      LEFT JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w ON true
      CROSS JOIN LATERAL (
        SELECT
          -- A recovery can queue any number of keys, too many to list in each claim. Without the list, the worker must take no
          -- new events. follow_recoveries ends that.
          w.recovery_version IS NOT NULL AND w.ordering = 'key' AND (
            SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d.state = 'retrying' ORDER BY d.due_at OFFSET 999 LIMIT 1
          ) IS NOT NULL AND (
            SELECT d.unit FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d.state <> 'dead' ORDER BY d.unit LIMIT 1
          ) IS NOT NULL AS has_many_units OFFSET 0) p;
  END IF;
  RETURN format('{"agent" : %s, "trouble" : %s, %s', to_json(v_agents), to_json(v_troubles), v_logging) || substr(v_usual, 2);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/hold_ends_at.sql
-- When a limited hold on an event ends (U2): 90 days after the stream's age limit, and at least a week after an alert about the reader.
-- An alert only counts for the events that were published before it. Without one, this is the earliest that the hold can end.
--
-- @param p_reported_at `hold_reported_at` of the reader
CREATE OR REPLACE FUNCTION "millrace"."hold_ends_at"(p_age_ms bigint, p_published_at timestamptz, p_reported_at timestamptz)
RETURNS timestamptz
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN greatest(p_published_at + coalesce(p_age_ms, 0)::double precision * interval '1 millisecond' + interval '2160 hours',
    CASE WHEN p_reported_at >= p_published_at THEN p_reported_at ELSE now() END + interval '168 hours');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/hold_kind.sql
-- How long retention waits for a reader (U2): 'endless', 'limited' (see hold_ends_at) or null, not at all. It always waits for jobs (J3),
-- for the consumers that Millrace runs, and for webhooks whose format is missing (W11). It never waits for the consumers of tenants, so
-- that customers can't fill the operator's disk.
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
-- From drizzle/functions/readers/events_between.sql
-- Lists the first p_limit events of a stream from p_from to p_through, in order.
--
-- @param p_tenant only those of this tenant; '': all
CREATE OR REPLACE FUNCTION "millrace"."events_between"(p_stream_id integer, p_tenant text, p_from bigint, p_through bigint, p_limit integer)
RETURNS TABLE (o_offset bigint, o_published_at timestamptz)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  IF p_tenant = '' THEN
    RETURN QUERY SELECT e."offset", e.published_at FROM "millrace"."events" e
      WHERE e.stream_id = p_stream_id AND e."offset" BETWEEN p_from AND p_through ORDER BY e."offset" LIMIT p_limit;
  ELSE
    -- ANY and ORDER BY choose the index of tenants
    RETURN QUERY SELECT e."offset", e.published_at FROM "millrace"."events" e
      WHERE e.tenant = ANY (ARRAY[p_tenant]) AND e.stream_id = p_stream_id AND e."offset" BETWEEN p_from AND p_through
      ORDER BY e.tenant, e."offset" LIMIT p_limit;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/end_hold.sql
-- Returns up to which offset a reader's hold has ended (U2); null: for none of its events. A week before that, it publishes the
-- alert without which no hold ends. The caller has the stream's retention lock.
--
-- @param p_oldest when the first stored event in the hold's range was published
CREATE OR REPLACE FUNCTION "millrace"."end_hold"(p_hold "millrace"."reader_states", p_age_ms bigint, p_oldest timestamptz) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_in_a_week CONSTANT timestamptz := now() + interval '168 hours';
  v_since timestamptz;
  v_through bigint;
  v_page record;
BEGIN
  IF "millrace"."hold_ends_at"(p_age_ms, p_oldest, NULL) > v_in_a_week
    OR "millrace"."hold_kind"(p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name) IS DISTINCT FROM 'limited' THEN
    RETURN NULL;
  END IF;
  v_since := ("millrace"."unread_events"(p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name, 1, p_hold.holds_from - 1, p_hold.holds_through)).o_since;
  IF v_since IS NULL OR "millrace"."hold_ends_at"(p_age_ms, v_since, p_hold.hold_reported_at) > v_in_a_week THEN
    RETURN NULL;
  END IF;
  IF (p_hold.hold_reported_at >= v_since) IS NOT TRUE THEN
    UPDATE "millrace"."reader_states" r SET hold_reported_at = now()
      WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name) AND "millrace"."may_alert"();
    IF FOUND THEN
      PERFORM "millrace"."append_alerts"('{reader.behind}',
        ARRAY["millrace"."reader_alert"(p_hold.stream_id, p_hold.kind, p_hold.name, 'holds', v_since, p_hold.missed)]);
    END IF;
    RETURN NULL;
  END IF;
  WHILE "millrace"."hold_ends_at"(p_age_ms, v_since, p_hold.hold_reported_at) <= now() LOOP
    SELECT count(*), max(e.o_offset) AS last INTO v_page
      FROM "millrace"."events_between"(p_hold.stream_id, p_hold.tenant, coalesce(v_through + 1, p_hold.holds_from), p_hold.holds_through, 50) e
      WHERE "millrace"."hold_ends_at"(p_age_ms, e.o_published_at, p_hold.hold_reported_at) <= now();
    v_through := coalesce(v_page.last, v_through);
    EXIT WHEN v_page.count = 0;
  END LOOP;
  RETURN v_through;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/resend_of.sql
-- Returns a webhook's `resend` for the API, counted up to p_limit; null: no resend is running (W23).
--
-- A resend runs while the webhook has events to read before its origin, or one of the repeats waits in `deliveries`. The offset alone
-- would end it too soon: after one failure for each key, a worker quickly writes rows for all other events, and moves on.
--
-- It is volatile, so that it sees what the calling statement has changed.
CREATE OR REPLACE FUNCTION "millrace"."resend_of"(p_id text, p_limit bigint) RETURNS json
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_webhook record;
  v_unread record;
  v_waiting bigint;
  v_left bigint;
BEGIN
  SELECT w.stream_id, w.tenant, w.types, w."offset", r.* INTO v_webhook FROM "millrace"."webhooks" w
    CROSS JOIN LATERAL jsonb_to_record(w.resend) AS r (after bigint, origin bigint, "startedAt" text, total bigint, "totalCapped" boolean)
    WHERE w.id = p_id AND w.resend IS NOT NULL;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  SELECT count(*) INTO v_waiting FROM (
    SELECT FROM "millrace"."deliveries" d
      -- `|| ''` hides the partial index of waiting deliveries, which would read all of the webhook's
      WHERE d.webhook_id = p_id AND d."offset" > v_webhook.after AND d."offset" <= least(v_webhook."offset", v_webhook.origin)
        AND d.state || '' <> 'dead'
        AND (SELECT s.is_owed FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id AND s."offset" = d."offset") IS NOT TRUE
      ORDER BY d."offset" LIMIT p_limit + 1) d;
  IF v_waiting = 0 AND NOT (
      "millrace"."count_resent"(v_webhook.stream_id, v_webhook.tenant, NULL, v_webhook."offset", v_webhook.origin, 0)).o_capped THEN
    RETURN NULL;
  END IF;
  v_unread := "millrace"."count_resent"(v_webhook.stream_id, v_webhook.tenant, v_webhook.types, v_webhook."offset", v_webhook.origin, p_limit);
  v_left := least(v_unread.o_count + v_waiting, p_limit);
  -- a change of the types can add events
  RETURN json_build_object('startedAt', v_webhook."startedAt", 'total', greatest(v_webhook.total, v_left), 'totalCapped', v_webhook."totalCapped",
    'left', v_left, 'leftCapped', v_unread.o_capped OR v_unread.o_count + v_waiting > p_limit);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/end_resend.sql
-- Ends a webhook's resend, and its lease (W23). The events that the resend has sent stay delivered, and all others are again what they were
-- before the seek. Returns whether a resend was running.
--
-- The rows that the resend has written up to p_kept_through stay, because a seek keeps earlier retries. So do those of events that the
-- webhook owes anyway.
CREATE OR REPLACE FUNCTION "millrace"."end_resend"(p_id text, p_kept_through bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_webhook record;
  v_resend record;
  v_dropped bigint[];
  v_undone_after bigint;
  v_offset bigint;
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
  UPDATE "millrace"."webhooks" w
    SET "offset" = v_offset, settled = "millrace"."join_settled"(v_offset, v_resend.settled, v_webhook.settled), resend = NULL,
      lease_token = NULL, lease_until = NULL, lease_version = w.lease_version + 1, updated_at = clock_timestamp()
    WHERE w.id = p_id;
  PERFORM "millrace"."restore_deliveries"(p_id);
  PERFORM "millrace"."settle_webhook"(p_id);
  RETURN true;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/ensure_tenant.sql
-- Makes sure that a tenant exists before it gets a webhook or a key, and returns whether it is suspended. Until the
-- caller commits, the tenant can't be suspended, resumed or erased, so those functions also see the new webhook or
-- key.
CREATE OR REPLACE FUNCTION "millrace"."ensure_tenant"(p_tenant text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_suspended boolean;
  v_erasing boolean;
BEGIN
  LOOP
    SELECT t.suspended_at IS NOT NULL, t.erasing_since IS NOT NULL INTO v_suspended, v_erasing
      FROM "millrace"."tenants" t WHERE t.name = p_tenant FOR SHARE;
    EXIT WHEN FOUND;
    INSERT INTO "millrace"."tenants" (name) VALUES (p_tenant) ON CONFLICT DO NOTHING;
  END LOOP;
  IF v_erasing THEN
    RAISE EXCEPTION 'the tenant is being erased' USING ERRCODE = 'MR005';
  END IF;
  RETURN v_suspended;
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
-- From drizzle/functions/readers/hold_of.sql
-- On what terms retention waits for a reader (U2); null: it doesn't (see hold_kind), or the reader is gone.
--
-- While o_terms and o_place stay the same, so do the events that it holds. If only o_place changes, those after o_reach do.
CREATE OR REPLACE FUNCTION "millrace"."hold_of"(
  p_stream_id integer,
  p_kind text,
  p_tenant text,
  p_name text,
  OUT o_terms text,
  OUT o_place text,
  OUT o_reach bigint
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  SELECT md5(string_agg((s.retain_age_ms, s.retain_count, r.o_types, r.o_patterns)::text, '')),
      md5(string_agg((r, d.count, d.sum, a.count)::text, '')),
      max(greatest(r.o_offset, r.o_to, a.last, (SELECT max(o) FROM unnest(r.o_done) AS o)))
    INTO o_terms, o_place, o_reach
    FROM "millrace"."streams" s
    CROSS JOIN "millrace"."find_reader"(p_stream_id, p_kind, p_tenant, p_name) r
    CROSS JOIN (
      SELECT count(*), sum(d."offset") FROM (
        SELECT d."offset" FROM "millrace"."deliveries" d WHERE p_kind = 'webhook' AND d.webhook_id = p_name AND d.state <> 'dead'
          ORDER BY d.unit, d."offset" LIMIT 1000) d) d
    -- an event can be given up before the webhook has reached it
    CROSS JOIN LATERAL (
      SELECT count(*), max(a."offset") AS last FROM (
        SELECT a."offset" FROM "millrace"."deliveries" a WHERE p_kind = 'webhook' AND a.webhook_id = p_name AND a."offset" > r.o_offset
          ORDER BY a."offset" LIMIT 1000) a) a
    WHERE s.id = p_stream_id AND "millrace"."hold_kind"(p_stream_id, p_kind, p_tenant, p_name) IS NOT NULL;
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
    IF v_stands THEN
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
    SELECT r.* FROM unnest('{consumer,job,webhook}'::text[]) AS k (kind) CROSS JOIN LATERAL (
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
-- From drizzle/functions/readers/note_holds.sql
-- Returns those of some expired events that retention has to keep, and notes for whom. It reads the events and the readers' places
-- in one snapshot, so release_holds notices every later change. The caller has the stream's retention lock, so the order of the rows
-- doesn't matter.
--
-- @param p_bytes the average size of these events
CREATE OR REPLACE FUNCTION "millrace"."note_holds"(p_stream_id integer, p_offsets bigint[], p_tenants text[], p_bytes bigint)
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_nestloop = on AS $$
DECLARE
  v_age_ms CONSTANT bigint := (SELECT s.retain_age_ms FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  v_held bigint[];
BEGIN
  WITH holders AS MATERIALIZED (
    SELECT o.o_kind, o.o_tenant, o.o_name, k.o_offsets, h.o_terms, h.o_place, cardinality(k.o_offsets)::bigint
          - coalesce(width_bucket(r.holds_through, k.o_offsets) - width_bucket(r.holds_from - 1, k.o_offsets), 0) AS added,
        -- holders with the same size share a turn in release_holds, so a few bytes keep them apart
        CASE WHEN r.holds_from IS NULL THEN hashtext(o.o_name) & 255 ELSE 0 END AS spread
      FROM "millrace"."owed_events"(p_stream_id, p_offsets, p_tenants, true) o
      CROSS JOIN LATERAL "millrace"."hold_of"(p_stream_id, o.o_kind, o.o_tenant, o.o_name) h
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."reader_states" r
          WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_stream_id, o.o_kind, o.o_tenant, o.o_name) OFFSET 0) r ON true
      CROSS JOIN LATERAL (
        SELECT CASE WHEN r.hold_reported_at IS NULL OR "millrace"."hold_kind"(p_stream_id, o.o_kind, o.o_tenant, o.o_name) = 'endless'
          THEN o.o_offsets ELSE ARRAY(
            SELECT e."offset" FROM unnest(o.o_offsets) AS e ("offset") WHERE "millrace"."hold_ends_at"(v_age_ms, (
              SELECT t.published_at FROM "millrace"."events" t WHERE t.stream_id = p_stream_id AND t."offset" = e."offset"), r.hold_reported_at) > now())
          END AS o_offsets OFFSET 0) k
      WHERE h.o_terms IS NOT NULL
  ), noted AS (
    INSERT INTO "millrace"."reader_states" AS r (
        stream_id, kind, tenant, name, holds_from, holds_through, hold_terms, hold_place, held_events, held_bytes)
      SELECT p_stream_id, h.o_kind, h.o_tenant, h.o_name, h.o_offsets[1], h.o_offsets[cardinality(h.o_offsets)], h.o_terms, h.o_place,
          h.added, h.added * p_bytes + h.spread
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
  SELECT s.id, s.starts_after INTO v_stream FROM "millrace"."streams" s WHERE s.name = p_stream;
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
    v_range := range_merge(v_due);
    SELECT count(*), max(e."offset") AS last, avg(e.bytes)::bigint AS bytes,
        array_agg(e."offset") AS offsets, array_agg(e.tenant) AS tenants
      INTO v_page
      FROM (
        SELECT e.* FROM unnest(v_due) AS r CROSS JOIN LATERAL (
          SELECT e."offset", e.tenant, 100 + pg_column_size(e.data) + coalesce(pg_column_size(e.headers), 0) AS bytes
            FROM "millrace"."events" e
            WHERE e.stream_id = v_stream.id AND e."offset" >= greatest(lower(r), v_stream.starts_after + 1) AND e."offset" < upper(r)
            ORDER BY e."offset" LIMIT p_limit) e
          LIMIT p_limit) e;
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
-- From drizzle/functions/runs/expired_runs.sql
-- Returns up to p_limit runs of a job that have ended longer ago than p_retain_ms; null: 7 days, or 30 if they have failed.
CREATE OR REPLACE FUNCTION "millrace"."expired_runs"(p_queue_id integer, p_retain_ms bigint, p_limit integer) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_now CONSTANT timestamptz := clock_timestamp();
BEGIN
  RETURN ARRAY(
    SELECT r.id FROM (VALUES ('succeeded', 604800000), ('failed', 2592000000), ('cancelled', 604800000)) AS u (state, default_ms)
      CROSS JOIN LATERAL (
        SELECT r.id FROM "millrace"."runs" r WHERE r.queue_id = p_queue_id AND r.state = u.state
            AND r.ended_at <= v_now - coalesce(p_retain_ms, u.default_ms) * interval '1 ms'
          ORDER BY r.ended_at LIMIT p_limit) r
      LIMIT p_limit);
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
  RETURN true;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/find_work_for_drain.sql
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
CREATE OR REPLACE FUNCTION "millrace"."find_work_for_drain"(p_request json, OUT o_facts text, OUT o_webhooks text, OUT o_pages text)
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
  v_relay := "millrace"."relay_state"();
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
  v_freed_ids text[];
  v_freed_units text[];
BEGIN
  DELETE FROM "millrace"."attempts" a WHERE a.webhook_id = ANY (v_ids) AND a."offset" = ANY (p_offsets);
  DELETE FROM "millrace"."sent_requests" r WHERE r.webhook_id = ANY (v_ids) AND r."offset" = ANY (p_offsets);
  v_ids := ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids)
        AND (w."offset" < v_last OR EXISTS (
          SELECT FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = ANY (p_offsets)) OR EXISTS (
          SELECT FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = w.id AND s."offset" = ANY (p_offsets)))
      ORDER BY w.id FOR UPDATE);
  IF cardinality(v_ids) = 0 THEN
    RETURN false;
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
-- From drizzle/functions/webhooks/give_up_delivery.sql
-- Makes one delivery a dead letter, and the next one in its unit due (W14). p_waits: the webhook selects the event, and hadn't
-- passed it when the caller looked. Returns false if there is nothing to give up; null if there is no such webhook.
--
-- The lease stays, so that its worker can still save its other outcomes. It notices the version, which grows by p_step, and
-- write_troubled_deliveries keeps it from reviving the delivery until then. Like a seek, this publishes no `webhook.exhausted`.
CREATE OR REPLACE FUNCTION "millrace"."give_up_delivery"(p_id text, p_offset bigint, p_waits boolean, p_step integer)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  v_webhook record;
  v_row record;
BEGIN
  SELECT w.stream_id, w."offset", w.settled::jsonb AS settled INTO v_webhook
    FROM "millrace"."webhooks" w WHERE w.id = p_id FOR UPDATE;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  SELECT d.state, d.unit INTO v_row FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = p_offset;
  IF v_row.state = 'dead' THEN
    RETURN true;
  ELSIF v_row.state IS NULL AND (NOT p_waits OR p_offset <= v_webhook."offset" OR v_webhook.settled -> 'done' @> to_jsonb(p_offset)
      OR (p_offset <= (v_webhook.settled ->> 'to')::bigint AND NOT v_webhook.settled -> 'open' @> to_jsonb(p_offset))) THEN
    RETURN false;
  END IF;
  INSERT INTO "millrace"."deliveries" AS d (webhook_id, "offset", state, last_error, is_given_up) VALUES (p_id, p_offset, 'dead', 'given up', true)
    ON CONFLICT (webhook_id, "offset") DO UPDATE SET
      state = 'dead', due_at = NULL, format_error = NULL, format_failing_since = NULL, updated_at = clock_timestamp(),
      is_given_up = true, has_one_try = NULL, last_error = excluded.last_error || coalesce('; last error: ' || d.last_error, '');
  UPDATE "millrace"."deliveries" d SET state = 'retrying', due_at = clock_timestamp(), updated_at = clock_timestamp()
    WHERE d.webhook_id = p_id AND d.state = 'blocked' AND d."offset" = (
      SELECT h."offset" FROM "millrace"."deliveries" h
        WHERE h.webhook_id = p_id AND h.unit BETWEEN v_row.unit AND v_row.unit AND h.state <> 'dead'
        ORDER BY h.unit, h."offset" LIMIT 1);
  UPDATE "millrace"."webhooks" w SET lease_version = w.lease_version + p_step WHERE w.id = p_id;
  PERFORM "millrace"."settle_webhook"(p_id), "millrace"."wake_stream"(v_webhook.stream_id);
  RETURN true;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/has_refusals.sql
-- Whether Postgres has refused anything lately. Only then do statements that many items share call passes_alone.
CREATE OR REPLACE FUNCTION "millrace"."has_refusals"() RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN coalesce((SELECT max(a.retry_at) FROM "millrace"."set_aside" a) > now() - interval '2 minutes', false);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/idle_readers.sql
-- Lists the readers that have unread events and don't read: webhooks that are paused, disabled or suspended, and the operator's
-- consumers. Each is stalled from o_stalled_at on, unless it changes: after two days, or half of the stream's retention if that is
-- less. Among ten times p_scan webhooks, it checks up to p_scan that are idle, the lowest offsets first.
--
-- Only a few are ever shown. So unless it is for alerts, it stops after 60 that are stalled, and after 60 webhooks that were stopped
-- lately and will miss events.
--
-- @param p_stream_id null: all streams
-- @param p_unreported for alerts: without the webhooks of tenants and those that were reported at their offset, and with consumers
--   that have saved lately
CREATE OR REPLACE FUNCTION "millrace"."idle_readers"(p_stream_id integer, p_scan integer, p_unreported boolean)
RETURNS TABLE (o_stream_id integer, o_kind text, o_tenant text, o_name text, o_offset bigint, o_since timestamptz, o_stalled_at timestamptz)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  v_low CONSTANT integer := coalesce(p_stream_id, 0);
  v_high CONSTANT integer := coalesce(p_stream_id, 2147483647);
  -- a stream's index is in another order than the table
  v_reads_all CONSTANT boolean := NOT p_unreported AND (p_stream_id IS NULL OR EXISTS (
    SELECT FROM "millrace"."webhooks" w WHERE w.stream_id = p_stream_id ORDER BY w.stream_id, w.id OFFSET 1000));
  v_streams CONSTANT jsonb := (
    SELECT jsonb_object_agg(s.id, jsonb_build_object('allowedMs', least(s.retain_age_ms / 2, 2 * 86400000),
        'deletes', NOT s.keep_unread AND coalesce(s.retain_age_ms, s.retain_count) IS NOT NULL, 'drops', s.drops_unread))
      FROM "millrace"."streams" s WHERE s.id BETWEEN v_low AND v_high);
  v_stalled integer := 0;
  v_recent integer := 0;
  v_reader record;
BEGIN
  FOR v_reader IN
    SELECT r.*, s.allowed, r.updated_at + s.allowed > now() AS is_recent FROM (
        (SELECT o.stream_id, 'consumer'::text AS kind, o.tenant, o.consumer AS name, o."offset", o.updated_at, false AS has_retry,
            false AS is_disabled
          FROM "millrace"."streams" s CROSS JOIN LATERAL (
            SELECT * FROM "millrace"."offsets" o WHERE o.stream_id = s.id AND o.tenant = '' ORDER BY o.consumer) o
          WHERE s.id BETWEEN v_low AND v_high LIMIT p_scan / 10)
        UNION ALL
        SELECT w.stream_id, 'webhook', coalesce(w.tenant, ''), w.id, w."offset", w.updated_at, w.due_at IS NOT NULL, w.state = 'disabled' FROM (
            SELECT * FROM "millrace"."webhooks" w WHERE v_reads_all
            UNION ALL
            (SELECT * FROM "millrace"."webhooks" w WHERE NOT v_reads_all AND NOT p_unreported AND w.stream_id = p_stream_id ORDER BY w.stream_id, w.id)
            UNION ALL
            (SELECT * FROM "millrace"."webhooks" w WHERE p_unreported AND w.tenant IS NULL
              ORDER BY w.stream_id, "millrace"."format_key"(w.stream_id, w.format), w.tenant)
            LIMIT 10 * p_scan) w
          WHERE "millrace"."is_stopped"(w) AND w.stream_id BETWEEN v_low AND v_high) r
      CROSS JOIN LATERAL (
        SELECT (v_streams -> r.stream_id::text -> 'allowedMs')::double precision * interval '1 millisecond' AS allowed,
          (v_streams -> r.stream_id::text -> 'deletes')::boolean AND (r.is_disabled OR (v_streams -> r.stream_id::text -> 'drops')::boolean) AS deletes) s
      WHERE CASE WHEN p_unreported THEN r."offset" IS DISTINCT FROM (
          SELECT n.stall_reported_offset FROM "millrace"."reader_states" n
            WHERE (n.stream_id, n.kind, n.tenant, n.name) = (r.stream_id, r.kind, r.tenant, r.name))
        ELSE r.updated_at + s.allowed <= now() OR r.kind = 'webhook' AND s.deletes END
      ORDER BY r.kind, r."offset" LIMIT p_scan
  LOOP
    CONTINUE WHEN NOT p_unreported AND CASE WHEN v_reader.is_recent THEN v_recent ELSE v_stalled END >= 60;
    -- many customers have left, which is quicker to find out
    CONTINUE WHEN v_reader.tenant <> '' AND NOT v_reader.has_retry
      AND (SELECT f.o_first FROM "millrace"."first_event"(v_reader.stream_id, v_reader.tenant, v_reader."offset") f) IS NULL;
    SELECT v_reader.stream_id, v_reader.kind, v_reader.tenant, v_reader.name, v_reader."offset", u.o_since,
        greatest(u.o_since, v_reader.updated_at) + v_reader.allowed
      INTO o_stream_id, o_kind, o_tenant, o_name, o_offset, o_since, o_stalled_at
      FROM "millrace"."unread_events"(v_reader.stream_id, v_reader.kind, v_reader.tenant, v_reader.name, 1) u;
    CONTINUE WHEN o_since IS NULL;
    v_stalled := v_stalled + (o_stalled_at <= now())::integer;
    v_recent := v_recent + v_reader.is_recent::integer;
    RETURN NEXT;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/is_abandoned.sql
-- Whether the fan-outs of a run have to stop: it has failed or was cancelled, or its tenant is being erased. After its
-- success they go on, like a called run.
CREATE OR REPLACE FUNCTION "millrace"."is_abandoned"(p_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  RETURN NOT EXISTS (
    SELECT FROM "millrace"."runs" r WHERE r.id = p_id AND coalesce(r.state, '') NOT IN ('failed', 'cancelled')
      AND (SELECT t.erasing_since FROM "millrace"."tenants" t WHERE t.name = r.tenant) IS NULL);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/lend_to_next_retry.sql
-- Like lend_try, for one of the retries of a webhook that are due next: the first that can take such a try.
-- Returns whether there is one.
--
-- It relies on its callers' planner settings.
CREATE OR REPLACE FUNCTION "millrace"."lend_to_next_retry"(p_id text, p_since timestamptz) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_head record;
BEGIN
  -- a try of any of them counts, or one event would lend its try to each
  SELECT (array_agg(d."offset" ORDER BY greatest(d.lent_from, now()), d.due_at))[1] AS "offset", max(d.lent_through) AS lent_through
    INTO v_head FROM (
      SELECT d."offset", d.lent_through, d.lent_from, d.due_at FROM "millrace"."deliveries" d
        WHERE d.webhook_id = p_id AND d.state = 'retrying' ORDER BY d.due_at LIMIT 100) d
    WHERE d.lent_through IS NOT NULL;
  IF v_head."offset" IS NOT NULL AND p_since IS NOT NULL THEN
    PERFORM "millrace"."lend_try"(p_id, v_head."offset", p_since, v_head.lent_through);
  END IF;
  RETURN v_head."offset" IS NOT NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/lend_from_unread.sql
-- A saturated webhook's new events wait in the stream, and have no rows. This passes the newest to lend_to_next_retry (W18). While a retry
-- takes its tries, it sets `seen_through`. Claims then take the webhook for each later event, and the flush that releases it comes
-- here again.
--
-- It relies on its callers' planner settings.
CREATE OR REPLACE FUNCTION "millrace"."lend_from_unread"(p_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_webhook record;
  v_new record;
  v_seen bigint;
BEGIN
  SELECT w.stream_id, w.tenant, nullif(w.types, '{}') AS types, w.seen_through,
      CASE WHEN w.seen_through IS NOT NULL THEN w.newest_seen_at END AS seen_at,
      greatest(w.seen_through, w."offset", (
        SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id ORDER BY d."offset" DESC LIMIT 1)) AS after
    INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id;
  SELECT coalesce(max(e."offset"), v_webhook.after) AS last,
      coalesce(max(e.published_at) FILTER (WHERE v_webhook.types IS NULL OR EXISTS (
        SELECT FROM unnest(v_webhook.types) AS t (type)
          WHERE e.type = t.type OR (right(t.type, 1) = '*' AND starts_with(e.type, left(t.type, -1))))), v_webhook.seen_at) AS since
    INTO v_new FROM (
      (SELECT e."offset", e.type, e.published_at FROM "millrace"."events" e
        WHERE v_webhook.tenant IS NULL AND e.stream_id = v_webhook.stream_id AND e."offset" > v_webhook.after
        ORDER BY e."offset" DESC LIMIT CASE WHEN v_webhook.types IS NULL THEN 1 ELSE 1000 END)
      UNION ALL
      -- `= ANY` and the order by tenant select the index of tenants
      (SELECT e."offset", e.type, e.published_at FROM "millrace"."events" e
        WHERE v_webhook.tenant IS NOT NULL AND e.tenant = ANY (ARRAY[v_webhook.tenant])
          AND e.stream_id = v_webhook.stream_id AND e."offset" > v_webhook.after
        ORDER BY e.tenant DESC, e."offset" DESC LIMIT CASE WHEN v_webhook.types IS NULL THEN 1 ELSE 1000 END)) e;
  IF "millrace"."lend_to_next_retry"(p_id, v_new.since) THEN
    v_seen := v_new.last;
  END IF;
  IF v_seen IS DISTINCT FROM v_webhook.seen_through THEN
    UPDATE "millrace"."webhooks" w SET seen_through = v_seen, newest_seen_at = v_new.since WHERE w.id = p_id;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/note_taken_refusal.sql
-- Notes that a webhook's endpoint has taken an event that it had refused. So its refusals aren't the events' fault, and those
-- that were left off the ladder for that reason are due again (W18). It relies on its caller's planner settings.
CREATE OR REPLACE FUNCTION "millrace"."note_taken_refusal"(p_id text, p_most_steps integer) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM FROM "millrace"."webhooks" w WHERE w.id = p_id AND w.took_refused_at > now() - interval '2 minutes';
  IF NOT FOUND THEN
    UPDATE "millrace"."deliveries" d SET planned_at = d.due_at, due_at = greatest(d.early_from, now())
      WHERE d.ctid = ANY (ARRAY(
        SELECT r.row FROM (
          SELECT r.ctid AS row, r.due_at, r.planned_at, r.early_from, r.early_tries, r.last_status FROM "millrace"."deliveries" r
            WHERE r.webhook_id = p_id AND r.state = 'retrying' AND r.due_at > now()
            ORDER BY r.due_at LIMIT 5000) r
          WHERE r.planned_at IS NULL AND r.early_from < r.due_at AND r.early_tries < p_most_steps
            AND (r.last_status IN (429, 502, 503) OR r.last_status BETWEEN 520 AND 529)));
  END IF;
  UPDATE "millrace"."webhooks" w SET took_refused_at = now() WHERE w.id = p_id;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/owe_deliveries.sql
-- Notes that somebody has asked to send events again, so that the stop of a resend doesn't take that back (W23). These are the event at
-- p_offset, or else the dead letters of a period, including those that the resend has yet to reach. Call it before they are queued.
CREATE OR REPLACE FUNCTION "millrace"."owe_deliveries"(p_id text, p_offset bigint, p_since timestamptz, p_until timestamptz) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_after bigint;
BEGIN
  SELECT (w.resend ->> 'after')::bigint INTO v_after FROM "millrace"."webhooks" w WHERE w.id = p_id AND w.resend IS NOT NULL FOR UPDATE;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  INSERT INTO "millrace"."saved_deliveries" AS s (webhook_id, "offset", is_owed)
    SELECT p_id, p_offset, true WHERE p_offset > v_after
    UNION ALL
    SELECT p_id, d."offset", true FROM "millrace"."deliveries" d
      WHERE p_offset IS NULL AND d.webhook_id = p_id AND d."offset" > v_after AND d.state = 'dead'
        AND d.updated_at >= p_since AND d.updated_at < p_until
    ON CONFLICT (webhook_id, "offset") DO UPDATE SET is_owed = true WHERE NOT s.is_owed;
  UPDATE "millrace"."saved_deliveries" s SET is_owed = true
    WHERE p_offset IS NULL AND s.webhook_id = p_id AND NOT s.is_owed
      AND (s.delivery ->> 'updated_at')::timestamptz >= p_since AND (s.delivery ->> 'updated_at')::timestamptz < p_until;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/plan_tries.sql
-- The step of write_outcomes that moves the next tries of webhooks in trouble: later if the worker has slowed down (W19),
-- and earlier after a recovery or for events that wait (W18). p_held_ids are locked, and their deliveries are written. The other
-- arguments are those of write_outcomes.
--
-- An early try moves a retry's `due_at`, and keeps its time by the schedule in `planned_at`. write_troubled_deliveries moves it back if
-- the try fails.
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
      FROM ROWS FROM (json_to_recordset(p_log) AS (id text, "pauseMs" integer, rate real, "endsInMs" integer))
        WITH ORDINALITY AS a (id, "pauseMs", rate, ends_in_ms, place)
      WHERE a."pauseMs" IS NOT NULL AND a.id = ANY (p_held_ids) ORDER BY a.id, a.place DESC
  LOOP
    UPDATE "millrace"."webhooks" w
      SET slowed_until = greatest(w.slowed_until, v_now + v_step.pause_ms * interval '1 millisecond'), slowed_rate = v_step.rate,
        -- a flush is late, which must not prolong the slowdown each time
        slowdown_ends_at = CASE WHEN v_step.rate IS NULL OR w.slowdown_ends_at > v_now + interval '2 seconds' THEN w.slowdown_ends_at
          ELSE v_now + v_step.ends_in_ms * interval '1 millisecond' END,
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
              WHERE r.webhook_id = v_step.id AND r.state = 'retrying' AND r.due_at > v_now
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
              WHERE r.webhook_id = v_step.id AND r.state = 'retrying' AND r.due_at > v_now
              ORDER BY r.due_at LIMIT 5000) r
            WHERE r.early_from < r.due_at AND r.attempts + 1 < v_step.default_attempts
              AND (r.is_brought_forward IS NULL AND v_step.flags ? 'recovered'
                OR v_step.id = ANY (v_crowded) AND r.planned_at IS NULL AND r.early_from > v_lately AND r.early_tries < v_most_in_crowds)));
    END IF;
    IF v_step.flags ? 'saturated' THEN
      PERFORM "millrace"."lend_from_unread"(v_step.id);
    END IF;
  END LOOP;

  FOR v_step IN
    SELECT r.id, array_agg(DISTINCT r.unit) AS units FROM json_to_recordset(p_rows) AS r (id text, unit text, state text)
      WHERE r.state IN ('retrying', 'blocked') AND r.unit IS NOT NULL AND r.id = ANY (p_held_ids) GROUP BY r.id
  LOOP
    -- without order, so many failures would saturate the webhook, and all its keys would share their early tries
    PERFORM FROM "millrace"."deliveries" d WHERE d.webhook_id = v_step.id AND d.state <> 'dead' ORDER BY d.unit OFFSET 999 LIMIT 1;
    IF FOUND THEN
      PERFORM "millrace"."lend_to_next_retry"(v_step.id, d.created_at)
        FROM (SELECT d.state, d.created_at FROM "millrace"."deliveries" d WHERE d.webhook_id = v_step.id ORDER BY d."offset" DESC LIMIT 1) d
        WHERE d.state = 'blocked';
      CONTINUE;
    END IF;
    FOREACH v_unit IN ARRAY v_step.units LOOP
      SELECT d."offset", d.state, d.due_at, d.lent_through INTO v_head FROM "millrace"."deliveries" d
        WHERE d.webhook_id = v_step.id AND d.unit BETWEEN v_unit AND v_unit AND d.state <> 'dead'
        ORDER BY d.unit, d."offset" LIMIT 1;
      CONTINUE WHEN (v_head.state = 'retrying' AND v_head.lent_through IS NOT NULL) IS NOT TRUE;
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
-- From drizzle/functions/events/put_source.sql
-- Creates or replaces a source. Its stream may get the default_retention. Without p_sealed, the source is declared in
-- code. The two kinds never replace each other: then it returns false.
CREATE OR REPLACE FUNCTION "millrace"."put_source"(p_source json, p_sealed text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_put boolean;
BEGIN
  IF p_sealed IS NOT NULL AND p_source ->> 'tenant' IS NOT NULL THEN
    PERFORM "millrace"."ensure_tenant"(p_source ->> 'tenant');
  END IF;
  INSERT INTO "millrace"."sources" AS s (name, provider, stream, tenant, hmac, endpoint_id, sealed)
    SELECT n.*, p_sealed FROM json_to_record(p_source)
      AS n (name text, provider text, stream text, tenant text, hmac json, "endpointId" text)
    ON CONFLICT (name) DO UPDATE
      SET provider = excluded.provider, stream = excluded.stream, tenant = excluded.tenant, hmac = excluded.hmac,
        endpoint_id = excluded.endpoint_id, sealed = excluded.sealed, version = excluded.version
      WHERE (s.sealed IS NULL) = (p_sealed IS NULL);
  v_put := FOUND;
  -- an app uses its declaration in any case
  IF v_put OR p_sealed IS NULL THEN
    PERFORM "millrace"."default_retention"(p_source ->> 'stream');
  END IF;
  RETURN v_put;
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
-- From drizzle/functions/webhooks/read_deliveries.sql
-- Returns stored deliveries with their events. Without p_units, these are the due retries of each webhook in p_ids, the
-- oldest first. With p_units, they are the deliveries of each of these units of one webhook, in order. Each webhook or unit
-- gets p_each at most, and none with an offset in p_skip. o_type is null if the event was trimmed.
--
-- o_due_in_ms is 0 for a delivery that is due. If that is an early try (W18), o_planned_in_ms is the time until the planned
-- attempt. Otherwise that is 0.
--
-- It stops after the row that reaches p_rows (null: no limit) or p_bytes, and marks that row with o_cut.
CREATE OR REPLACE FUNCTION "millrace"."read_deliveries"(
  p_ids text[],
  p_units text[],
  p_skip bigint[],
  p_each integer,
  p_rows integer,
  p_bytes integer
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
-- From drizzle/functions/events/read_tails.sql
-- Reads what is new in several streams, for all readers of a process that wait at their ends. p_tails is a list with:
-- - `tail`: a number, which the rows repeat as o_tail
-- - `stream`, and its `id` as far as the caller knows it
-- - `after`: how far the caller has read
-- - `tenants`: whose events it wants; `whole`: whether it also wants those of the whole stream, with o_whole
--
-- It always gets to the horizon, so that one busy tenant doesn't delay the others. Whoever has too many events or bytes
-- is only named, and reads on its own.
--
-- A stream without news has no rows. Otherwise, its last row has no type, and o_data is JSON:
-- - `id`
-- - `head`: the offset of the last event up to the horizon
-- - `newest`: that of the last committed event. If it is higher, an open transaction holds it back
-- - `skipped`: the tenants whose events are incomplete; null stands for the whole stream
CREATE OR REPLACE FUNCTION "millrace"."read_tails"(p_tails json, p_max_bytes integer)
RETURNS TABLE (
  o_tail integer,
  o_whole boolean,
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
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_tail record;
  v_part record;
  v_event record;
  v_horizon bigint;
  v_head bigint;
  v_newest bigint;
  v_seen text[];
  v_tenants text[];
  v_skipped text[];
  v_offset bigint;
  v_bytes bigint := 0;
  v_most_bytes bigint;
BEGIN
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'streams are read at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  FOR v_tail IN
    SELECT t.tail, t.after, t.tenants, t.whole, s.id
      FROM json_to_recordset(p_tails) AS t (tail integer, stream text, id integer, after bigint, tenants text[], whole boolean)
      LEFT JOIN LATERAL (SELECT s.id FROM "millrace"."streams" s WHERE s.name = t.stream OFFSET 0) s ON true
      WHERE s.id IS DISTINCT FROM t.id OR t.after <> coalesce((
        SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = s.id ORDER BY e."offset" DESC LIMIT 1), 0)
  LOOP
    -- The same order as in read_events: first the horizon, then newer snapshots for the events.
    v_horizon := CASE WHEN v_tail.id IS NOT NULL THEN (SELECT h.o_horizon FROM "millrace"."horizon"(v_tail.id) h) END;
    v_head := coalesce((SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = v_tail.id AND e."offset" <= v_horizon ORDER BY e."offset" DESC LIMIT 1), 0);
    v_newest := coalesce((SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = v_tail.id ORDER BY e."offset" DESC LIMIT 1), 0);

    -- With few events, they say which tenants to read. With many, it is cheaper to try each tenant.
    v_seen := ARRAY(SELECT e.tenant FROM "millrace"."events" e
      WHERE e.stream_id = v_tail.id AND e."offset" > v_tail.after AND e."offset" <= v_head ORDER BY e."offset" LIMIT 1001);
    v_tenants := CASE WHEN cardinality(v_seen) > 1000 THEN v_tail.tenants
      ELSE ARRAY(SELECT unnest(v_seen) INTERSECT SELECT unnest(v_tail.tenants)) END;
    v_skipped := '{}';
    o_tail := v_tail.tail;

    FOR v_part IN
      SELECT NULL::text AS tenant, 1000 AS most, ARRAY(SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = v_tail.id AND e."offset" > v_tail.after AND e."offset" <= v_head
          ORDER BY e."offset" LIMIT 1001) AS offsets
        WHERE v_tail.whole
      UNION ALL
      -- `= ANY` and the order by tenant select the index of tenants
      SELECT t.tenant, 100, ARRAY(SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = v_tail.id AND e.tenant = ANY (ARRAY[t.tenant]) AND e."offset" > v_tail.after AND e."offset" <= v_head
          ORDER BY e.tenant, e."offset" LIMIT 101)
        FROM unnest(v_tenants) AS t (tenant)
    LOOP
      IF cardinality(v_part.offsets) > v_part.most THEN
        v_skipped := array_append(v_skipped, v_part.tenant);
        CONTINUE;
      END IF;
      o_whole := v_part.tenant IS NULL;
      v_most_bytes := least(v_bytes + p_max_bytes / 8, p_max_bytes);
      -- One by one, so that it only decompresses what it returns.
      FOREACH v_offset IN ARRAY v_part.offsets LOOP
        SELECT e.type, e.key, e.data, e.headers, e.published_at, e.tenant INTO v_event FROM "millrace"."events" e
          WHERE e.stream_id = v_tail.id AND e."offset" BETWEEN v_offset AND v_offset ORDER BY e."offset" LIMIT 1;
        CONTINUE WHEN NOT FOUND;
        o_data := CASE WHEN v_bytes + pg_column_size(v_event.data) <= v_most_bytes THEN v_event.data::text END;
        IF o_data IS NULL OR v_bytes + octet_length(o_data) > v_most_bytes THEN
          v_skipped := array_append(v_skipped, v_part.tenant);
          EXIT;
        END IF;
        o_offset := v_offset;
        o_type := v_event.type;
        o_key := v_event.key;
        o_headers := v_event.headers::text;
        o_published := encode(timestamptz_send(v_event.published_at), 'hex');
        o_tenant := v_event.tenant;
        RETURN NEXT;
        -- the other columns count, too, or there would be no limit to tiny events
        v_bytes := v_bytes + octet_length(o_data) + coalesce(octet_length(o_headers), 0) + 200;
      END LOOP;
    END LOOP;

    RETURN QUERY SELECT v_tail.tail, false, v_head, NULL::text, NULL::text,
      json_build_object('id', v_tail.id, 'head', v_head, 'newest', v_newest, 'skipped', v_skipped)::text,
      NULL::text, NULL::text, NULL::text;
  END LOOP;
END
$$;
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
          CASE WHEN o_resent > 0 OR w.slowed_until = w.recovering_until THEN v_pause_until END)
      WHERE w.id = p_id;
  END IF;
  o_turned_on := v_webhook.is_disabled AND NOT o_has_more;
  IF o_turned_on THEN
    UPDATE "millrace"."webhooks" w SET state = 'active', state_reason = NULL, disable_after = NULL, updated_at = clock_timestamp()
      WHERE w.id = p_id;
  END IF;
  PERFORM "millrace"."settle_webhook"(p_id), "millrace"."wake_stream"(v_webhook.stream_id);
  o_stream_id := v_webhook.stream_id;
  o_tenant := v_webhook.tenant;
  RETURN NEXT;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/review_leases.sql
-- Rechecks claims with a lease that may have ended. Counts the webhooks that each still holds, and sets when to look next.
-- Forgets a claim unless one of its webhooks is still leased, or has work that nobody could take (p_waiting). All others are
-- found by their next event or retry. Returns false if another worker is reviewing some of the claims at this moment.
--
-- The caller may lack a webhook's format, and can't tell then whether it has work. So settle_webhook makes a webhook with a
-- format in code due instead, which only those see who can take it (W11).
CREATE OR REPLACE FUNCTION "millrace"."review_leases"(p_tokens uuid[], p_waiting text[]) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_tokens uuid[];
  v_left text[];
  v_locked boolean;
BEGIN
  v_tokens := ARRAY(
    SELECT l.token FROM "millrace"."webhook_leases" l WHERE l.token = ANY (p_tokens) FOR UPDATE SKIP LOCKED);
  WITH claim AS MATERIALIZED (
    SELECT l.token, min(w.lease_until) FILTER (WHERE CASE WHEN w.is_left THEN k.id IS NULL
          ELSE w.lease_until > now() OR w.id = ANY (p_waiting) END) AS ends_at,
        array_agg(k.id) AS left_ids, bool_or(w.is_left AND k.id IS NULL) AS locked,
        -- of those whose lease has ended, too: their worker may still give them back
        count(*) AS held
      FROM "millrace"."webhook_leases" l
      CROSS JOIN LATERAL unnest(l.webhook_ids) AS i (id)
      JOIN LATERAL (
        SELECT w.*, w.lease_until <= now() AND "millrace"."format_key"(w.stream_id, w.format) <> '' AS is_left
          FROM "millrace"."webhooks" w WHERE w.id = i.id OFFSET 0) w ON w.lease_token = l.token
      LEFT JOIN LATERAL (
        SELECT k.id FROM "millrace"."webhooks" k WHERE w.is_left AND k.id = w.id FOR UPDATE SKIP LOCKED) k ON true
      WHERE l.token = ANY (v_tokens)
      GROUP BY l.token
  ), kept AS (
    UPDATE "millrace"."webhook_leases" l SET ends_at = c.ends_at, held = c.held
      FROM claim c WHERE l.token = c.token AND c.ends_at IS NOT NULL
  ), forgotten AS (
    DELETE FROM "millrace"."webhook_leases" l
      WHERE l.token = ANY (v_tokens)
        AND NOT EXISTS (SELECT FROM claim c WHERE c.token = l.token AND c.ends_at IS NOT NULL)
  )
  SELECT array_agg(i.id) FILTER (WHERE i.id IS NOT NULL), bool_or(c.locked) INTO v_left, v_locked
    FROM claim c CROSS JOIN unnest(c.left_ids) AS i (id);
  IF v_left IS NOT NULL THEN
    PERFORM "millrace"."settle_webhook"(i.id) FROM unnest(v_left) AS i (id);
  END IF;
  RETURN cardinality(v_tokens) = cardinality(p_tokens) AND v_locked IS NOT TRUE;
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
    PERFORM "millrace"."note_run_events"(p_stream_id, v_ids, v_offsets, v_data);
    PERFORM "millrace"."wake_queue"(p_queue_id);
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/save_steps.sql
-- The one statement of runs that are being processed, for any number of runs of a job. It checks their leases, saves steps
-- and progress, parks those that only wait, and returns what their workers don't know yet. Repeating it has no effect.
-- src/work/steps/save-steps.ts describes the request. p_results is parallel to p_steps, and `run` is a position in p_runs.
-- The inputs of fan-outs follow in p_results, at the position that `inputs` gives.
--
-- Each run gets a row without a name: o_state is `held`, `parked`, `lost` or `busy`, and o_position is that of its last
-- step. The steps that ended after `known` follow, up to 3 MiB. An empty o_result stands for the one that was just sent.
-- Their o_due_in_ms is the time of their end instead, in microseconds since 1970.
--
-- Usually, every run is held and there is nothing new but the steps that were sent. The answer is then a single row
-- without o_run, whose o_due_in_ms is the time of their end.
--
-- With several runs, it waits for none: one that somebody has locked is `busy`. With p_strict, it raises an error
-- unless it saves every step, so that the caller's other writes roll back (R2).
CREATE OR REPLACE FUNCTION "millrace"."save_steps"(p_runs json, p_steps json, p_results text[], p_strict boolean)
RETURNS TABLE (
  o_run integer,
  o_name text,
  o_kind text,
  o_state text,
  o_position integer,
  o_seen integer,
  o_attempts integer,
  o_due_in_ms bigint,
  o_error text,
  o_result text
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_is_alone boolean;
  v_has_waited boolean := false;
  v_now timestamptz;
  v_queue_id integer;
  -- parallel to p_runs; the id is null unless the run is held
  v_ids bigint[];
  v_known integer[];
  v_lasts integer[];
  v_leases_ms integer[];
  -- the runs that need each part of the work
  v_touched bigint[];
  v_advanced bigint[];
  v_waiting bigint[];
  v_loading bigint[];
  v_parked bigint[];
  v_notes boolean;
  v_parks boolean;
  v_saved integer;
  v_keys text[];
BEGIN
  LOOP
    v_now := clock_timestamp();
    SELECT min(m.queue_id), array_agg(m.id), array_agg(r.known), array_agg(r."leaseMs"),
        -- extend_messages skips a locked row, so this renews the lease well before that is due
        array_agg(m.id) FILTER (WHERE r."ageMs" IS NOT NULL AND m.headers ->> 'millrace-steps' IS NULL
          OR m.due_at < v_now + r."leaseMs" * interval '0.75 ms' OR r.advances AND (m.attempts > 1 OR m.lapses > 0 OR m.has_error)),
        array_agg(m.id) FILTER (WHERE r.advances), array_agg(m.id) FILTER (WHERE r.waits), array_agg(m.id) FILTER (WHERE r.loads),
        bool_or(r."ageMs" IS NOT NULL OR r.progress IS NOT NULL), bool_or(r.park IS NOT NULL)
      INTO v_queue_id, v_ids, v_known, v_leases_ms, v_touched, v_advanced, v_waiting, v_loading, v_notes, v_parks
      FROM json_to_recordset(p_runs) AS r (id bigint, lease uuid, "leaseMs" integer, known integer, "ageMs" bigint,
        advances boolean, waits boolean, loads boolean, progress text, park json)
      LEFT JOIN LATERAL (
        SELECT m.id, m.queue_id, m.due_at, m.attempts, m.lapses, m.headers, m.last_error IS NOT NULL AS has_error
          FROM "millrace"."messages" m
          WHERE m.id = r.id AND m.lease_token = r.lease FOR UPDATE SKIP LOCKED) m ON true;
    v_is_alone := cardinality(v_ids) = 1;
    EXIT WHEN v_has_waited OR v_is_alone IS NOT TRUE OR v_ids[1] IS NOT NULL;
    PERFORM FROM "millrace"."messages" m WHERE m.id = (p_runs -> 0 ->> 'id')::bigint FOR UPDATE;
    v_has_waited := true;
  END LOOP;

  IF v_touched IS NOT NULL THEN
    -- the header tells later claims that there is something to load
    UPDATE "millrace"."messages" m
      SET headers = (coalesce(m.headers::jsonb, '{}') || '{"millrace-steps": "1"}')::json,
          due_at = greatest(m.due_at, v_now + v_leases_ms[array_position(v_ids, m.id)] * interval '1 ms'),
          attempts = CASE WHEN m.id = ANY (v_advanced) THEN 1 ELSE m.attempts END,
          lapses = CASE WHEN m.id = ANY (v_advanced) THEN NULL ELSE m.lapses END,
          last_error = CASE WHEN m.id = ANY (v_advanced) THEN NULL ELSE m.last_error END
      WHERE m.id = ANY (v_touched);
  END IF;
  IF v_notes THEN
    INSERT INTO "millrace"."runs" AS o (id, queue_id, started_at, progress)
      SELECT v_ids[r.run], v_queue_id, v_now - r."ageMs" * interval '1 ms', r.progress::json
        FROM ROWS FROM (json_to_recordset(p_runs) AS ("ageMs" bigint, progress text)) WITH ORDINALITY AS r ("ageMs", progress, run)
        WHERE v_ids[r.run] IS NOT NULL AND (r."ageMs" IS NOT NULL OR r.progress IS NOT NULL)
      ON CONFLICT (id) DO UPDATE
        SET parked = NULL, started_at = coalesce(o.started_at, excluded.started_at), progress = coalesce(excluded.progress, o.progress);
  END IF;
  IF v_waiting IS NOT NULL THEN
    PERFORM "millrace"."end_waits"(u.id) FROM unnest(v_waiting) AS u (id);
  END IF;

  v_lasts := ARRAY(SELECT l.o_position FROM unnest(v_ids) AS u (id) CROSS JOIN LATERAL "millrace"."last_step"(u.id) l);
  INSERT INTO "millrace"."steps" AS o
      (run_id, name, kind, state, position, seen, attempts, started_at, ended_at, due_at, bytes, result, error)
    SELECT v_ids[s.run], s.name, s.kind, s.state, v_lasts[s.run] + s.rank, s.seen, s.attempts,
        v_now - coalesce(s."tookMs", 0) * interval '1 ms', CASE WHEN s.rank IS NOT NULL THEN v_now END,
        CASE WHEN s.backoff IS NULL THEN coalesce(s.at, v_now + s."waitMs" * interval '1 ms') ELSE (
          -- as in retry_messages
          SELECT v_now + (0.5 + random() / 2) * interval '1 ms' * least(coalesce(b."maxMs", m.backoff_max_ms),
              coalesce(b."baseMs", m.backoff_base_ms) * power(coalesce(b.factor, m.backoff_factor), least(s.attempts, 64) - 1))
            FROM "millrace"."messages" m, json_to_record(s.backoff) AS b ("baseMs" integer, "maxMs" integer, factor double precision)
            WHERE m.id = v_ids[s.run]) END,
        coalesce(octet_length(s.unnest), 0), s.unnest::json, s.error
      FROM ROWS FROM (
        json_to_recordset(p_steps) AS (run integer, rank integer, name text, kind text, state text, seen integer,
          attempts integer, "tookMs" bigint, "waitMs" bigint, at timestamptz, backoff json, error text),
        unnest(p_results)) s
      WHERE v_ids[s.run] IS NOT NULL
    ON CONFLICT (run_id, name, kind) DO UPDATE
      SET state = excluded.state, position = excluded.position, attempts = excluded.attempts, ended_at = excluded.ended_at,
          due_at = excluded.due_at, bytes = excluded.bytes, result = excluded.result,
          error = CASE WHEN excluded.state = 'pending' THEN excluded.error ELSE coalesce(excluded.error, o.error) END
      -- a snooze has a time, but no error and no further attempt (R29)
      WHERE o.state = 'pending' AND (o.attempts < excluded.attempts
        OR o.attempts = excluded.attempts AND excluded.state = 'pending' AND excluded.due_at IS NOT NULL AND excluded.error IS NULL);
  GET DIAGNOSTICS v_saved = ROW_COUNT;
  IF p_strict AND v_saved < json_array_length(p_steps) THEN
    RAISE EXCEPTION 'the run was cancelled, or another attempt has taken over the step' USING ERRCODE = 'MR005';
  END IF;
  -- only a run that waits can have a pending step, whose row would differ from what was sent
  IF v_saved = json_array_length(p_steps) AND v_lasts = v_known AND v_waiting IS NULL AND v_loading IS NULL AND NOT v_parks
    AND array_position(v_ids, NULL) IS NULL THEN
    o_due_in_ms := extract(epoch FROM v_now) * 1000000;
    RETURN NEXT;
    RETURN;
  END IF;
  -- a run that saves a wait also loads it
  IF v_loading IS NOT NULL THEN
    PERFORM CASE WHEN s."fanOut" IS NULL THEN "millrace"."start_call"(v_ids[s.run], s.name, s.job, s.message)
        ELSE "millrace"."start_fan_out"(v_ids[s.run], s.name, s.job, s.message, s."fanOut", p_results[s.inputs]) END
      FROM json_to_recordset(p_steps) AS s (run integer, name text, job text, message json, "fanOut" json, inputs integer)
      WHERE s.job IS NOT NULL AND v_ids[s.run] IS NOT NULL;
    -- As in snooze_messages. But the lapses stay until it parks, because a parallel step may still crash this attempt (Q8).
    UPDATE "millrace"."messages" m SET last_error = NULL
      WHERE m.last_error IS NOT NULL AND m.id = ANY (ARRAY(
        SELECT v_ids[s.run] FROM json_to_recordset(p_steps) AS s (run integer, state text, "waitMs" bigint, error text)
          WHERE s.state = 'pending' AND s."waitMs" IS NOT NULL AND s.error IS NULL));
  END IF;

  IF v_parks THEN
    SELECT array_agg(v_ids[r.run]), array_remove(array_agg("millrace"."park_run"(v_ids[r.run], r.park)), NULL) INTO v_parked, v_keys
      FROM ROWS FROM (json_to_recordset(p_runs) AS (park text[])) WITH ORDINALITY AS r (park, run)
      WHERE r.park IS NOT NULL AND v_ids[r.run] IS NOT NULL AND v_lasts[r.run] = v_known[r.run];
    IF v_keys <> '{}' THEN
      PERFORM "millrace"."release_keys"(v_queue_id, v_keys);
    END IF;
    IF v_parked IS NOT NULL THEN
      PERFORM "millrace"."cancel_circular_calls"(u.id) FROM unnest(v_parked) AS u (id) WHERE "millrace"."awaited_calls"(u.id) IS NOT NULL;
      PERFORM "millrace"."wake_queue"(v_queue_id);
      PERFORM "millrace"."wake_limits"(q.id) FROM "millrace"."queues" q WHERE q.id = v_queue_id AND q.limit_options IS NOT NULL;
    END IF;
  END IF;

  RETURN QUERY
    SELECT r.run::integer, a.* FROM unnest(v_ids, v_known, v_lasts) WITH ORDINALITY AS r (id, known, last, run)
      CROSS JOIN LATERAL (
        SELECT NULL::text, NULL::text,
            CASE WHEN r.id = ANY (v_parked) THEN 'parked' WHEN r.id IS NOT NULL THEN 'held' WHEN v_is_alone THEN 'lost' ELSE 'busy' END,
            l.o_position, NULL::integer, NULL::integer, NULL::bigint, NULL::text, NULL::text
          FROM "millrace"."last_step"(r.id) l
        UNION ALL
        SELECT s.name, s.kind, s.state, s.position, s.seen, s.attempts, (extract(epoch FROM s.ended_at) * 1000000)::bigint, s.error,
            CASE WHEN s.position > r.last THEN '' ELSE s.result::text END
          FROM (
            SELECT s.*, sum(s.bytes) OVER (ORDER BY s.position ROWS UNBOUNDED PRECEDING) AS total FROM "millrace"."steps" s
              WHERE s.run_id = r.id AND s.position > r.known) s
          WHERE s.total - s.bytes < 3145728
        UNION ALL
        (SELECT s.name, s.kind, s.state, NULL, s.seen, s.attempts, ceil(extract(epoch FROM s.due_at - v_now) * 1000)::bigint, NULL, NULL
          FROM "millrace"."steps" s
          WHERE r.id = ANY (v_loading) AND (r.id = ANY (v_parked)) IS NOT TRUE AND s.run_id = r.id AND s.position IS NULL
          ORDER BY s.due_at)
      ) a;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/seek_deliveries.sql
-- The part of a seek that changes the stored deliveries of a webhook, which the caller has locked. It deletes those after
-- p_offset. With p_skip, the earlier ones become dead letters (W13). Returns how many still wait.
--
-- This is a function for its new snapshot: that of the seek lacks what a flush wrote while it waited for the lock. It publishes
-- no `webhook.exhausted`, because somebody has asked for these dead letters, and there can be millions.
CREATE OR REPLACE FUNCTION "millrace"."seek_deliveries"(p_id text, p_offset bigint, p_skip boolean) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
BEGIN
  DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" > p_offset;
  IF NOT p_skip THEN
    RETURN (SELECT count(*) FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d.state <> 'dead');
  END IF;
  UPDATE "millrace"."deliveries" d
    SET state = 'dead', due_at = NULL, format_error = NULL, format_failing_since = NULL, updated_at = clock_timestamp(),
        is_given_up = true, has_one_try = NULL, last_error = 'skipped by a seek' || coalesce('; last error: ' || d.last_error, '')
    WHERE d.webhook_id = p_id AND d.state <> 'dead';
  RETURN 0;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/seek_webhook.sql
-- Moves a locked webhook to p_offset, with its spans and its deliveries. Returns how many earlier deliveries still wait.
--
-- A running resend ends first. So a second seek back has the first one's origin, and a seek forward skips no event that was delivered
-- before the resend (W23). With p_skip, it keeps none of its repeats, which would become dead letters.
CREATE OR REPLACE FUNCTION "millrace"."seek_webhook"(p_id text, p_offset bigint, p_skip boolean) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- a role whose grants were written by hand may lack these, and then its seek can't be stopped
  v_may_save CONSTANT boolean := has_table_privilege('"millrace"."saved_deliveries"', 'INSERT')
    AND has_table_privilege('"millrace"."events"', 'SELECT');
  v_webhook record;
  v_resend jsonb;
  v_waiting bigint;
BEGIN
  IF v_may_save THEN
    PERFORM "millrace"."end_resend"(p_id, CASE WHEN p_skip THEN 0 ELSE p_offset END);
    DELETE FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id;
  END IF;
  SELECT w."offset", w.types, w.filter INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id;
  IF p_offset < v_webhook."offset" AND v_may_save THEN
    v_resend := "millrace"."begin_resend"(p_id, p_offset);
  ELSIF p_offset > v_webhook."offset" THEN
    INSERT INTO "millrace"."webhook_spans" (webhook_id, after, skipped, types, filter, taken)
      VALUES (p_id, v_webhook."offset", true, v_webhook.types, v_webhook.filter, ARRAY(
        SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" > v_webhook."offset" AND d."offset" <= p_offset
        UNION ALL SELECT e.o_offset FROM "millrace"."sent_events"(p_id, v_webhook."offset", p_offset) e WHERE v_may_save))
      ON CONFLICT (webhook_id, after) DO UPDATE SET skipped = true, types = excluded.types, filter = excluded.filter, taken = excluded.taken;
  END IF;
  DELETE FROM "millrace"."webhook_spans" s WHERE s.webhook_id = p_id AND s.after >= p_offset;
  INSERT INTO "millrace"."webhook_spans" (webhook_id, after, types, filter)
    SELECT w.id, p_offset, w.types, w.filter FROM "millrace"."webhooks" w WHERE w.id = p_id;
  v_waiting := "millrace"."seek_deliveries"(p_id, p_offset, p_skip);
  UPDATE "millrace"."webhooks" w SET "offset" = p_offset, settled = NULL, resend = v_resend WHERE w.id = p_id;
  PERFORM "millrace"."settle_webhook"(p_id);
  RETURN v_waiting;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/send_end_hooks.sql
-- Sends a run of `onEnd` for each of these runs, which this transaction has ended (R21). It reads the endings from `runs`, so call it
-- when they are complete. p_headers are those of their messages. It skips the runs of hooks, and of a tenant that is being erased.
--
-- The hook is a job of its own, so the limits of the other don't apply, and code that lacks it never claims it. Its key keeps the
-- endings of one run in order. Its data is a copy, because the run may be retried or removed before the hook starts:
-- src/app/jobs/end-hook.ts reads it.
CREATE OR REPLACE FUNCTION "millrace"."send_end_hooks"(p_ids bigint[], p_headers json[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_nestloop = on AS $$
DECLARE
  v_batch record;
  v_job jsonb;
BEGIN
  -- in batches, because an array holds at most 1 GB
  FOR v_first IN 1..coalesce(cardinality(p_ids), 0) BY 100 LOOP
    FOR v_batch IN
      SELECT q.end_hook_id AS queue_id, array_agg(r.type) AS types, array_agg('run ' || r.id) AS keys,
          array_agg("millrace"."hook_headers"(u.headers, r.id, r.key, r.error)) AS headers,
          array_agg(format('{"run":{"id":%s,"state":"%s",%s"error":%s},"data":%s}', r.id, r.state, '"result":' || r.result::text || ',',
            coalesce(to_json(r.error), 'null'), "millrace"."data_of"(r.id, r.data))) AS data
        FROM unnest(p_ids[v_first:v_first + 99], p_headers[v_first:v_first + 99]) AS u (id, headers)
        CROSS JOIN LATERAL (SELECT * FROM "millrace"."runs" r WHERE r.id BETWEEN u.id AND u.id ORDER BY r.id LIMIT 1) r
        CROSS JOIN LATERAL (SELECT q.end_hook_id FROM "millrace"."queues" q WHERE q.id = r.queue_id OFFSET 0) q
        WHERE q.end_hook_id IS NOT NULL AND u.headers ->> 'millrace-failed-run' IS NULL
          AND (SELECT t.erasing_since FROM "millrace"."tenants" t WHERE t.name = r.tenant) IS NULL
        GROUP BY q.end_hook_id
    LOOP
      SELECT j.declaration INTO v_job FROM "millrace"."jobs" j WHERE j.queue_id = v_batch.queue_id;
      PERFORM "millrace"."send_messages"(v_job ->> 'name', v_batch.data, v_batch.types, v_batch.keys, v_batch.headers,
        NULL, NULL, NULL, ARRAY[(v_job ->> 'maxAttempts')::bigint], ARRAY[(v_job ->> 'leaseMs')::bigint],
        ARRAY[(v_job #>> '{backoff,baseMs}')::bigint], ARRAY[(v_job #>> '{backoff,maxMs}')::bigint],
        ARRAY[(v_job #>> '{backoff,factor}')::double precision], NULL, NULL, NULL);
      PERFORM "millrace"."wake_queue"(v_batch.queue_id);
    END LOOP;
  END LOOP;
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
-- Cleans up what claims haven't: expired leases in queues without workers, finished messages and runs after their retention, and
-- expired dedupe keys. At most p_limit of each kind and queue; o_more means that there is more left. It skips locked rows. In a
-- database of another environment than p_environment, it does nothing.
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
  DELETE FROM "millrace"."paces" p WHERE p.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."paces" o WHERE o.next_at < v_now - interval '1 minute' FOR UPDATE SKIP LOCKED));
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
-- From drizzle/functions/readers/trim_stream.sql
-- Deletes a stream's events up to an offset, the lowest first and at most p_limit, whether they were read or not. Rows that another
-- call is deleting are skipped. It runs with its owner's privileges, like append, because events can only be deleted by such
-- functions.
CREATE OR REPLACE FUNCTION "millrace"."trim_stream"(p_stream text, p_through bigint, p_limit integer) RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off AS $$
DECLARE
  v_stream_id integer;
  v_start bigint;
  v_page record;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."trim_stream"');
  -- a rebuild comes before this transaction or after it (C4)
  PERFORM pg_advisory_xact_lock_shared("millrace"."key_lock"(0, E'\ntrim ' || p_stream));
  SELECT s.id, s.starts_after INTO v_stream_id, v_start FROM "millrace"."streams" s WHERE s.name = p_stream;
  SELECT array_agg(e."offset") AS offsets, array_agg(e.tenant) AS tenants INTO v_page FROM (
    SELECT e."offset", e.tenant FROM "millrace"."events" e
      WHERE e.stream_id = v_stream_id AND e."offset" > v_start AND e."offset" <= p_through
      ORDER BY e."offset" LIMIT p_limit
      FOR UPDATE SKIP LOCKED) e;
  RETURN "millrace"."delete_events"(v_stream_id, v_page.offsets, v_page.tenants);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."trim_stream"(text, bigint, integer) FROM PUBLIC;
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
-- From drizzle/functions/webhooks/write_successes.sql
-- Logs deliveries that succeeded on the first attempt, in one row per webhook. p_entries has the contents of each
-- row and p_counts the number of deliveries in it, null if there are none. Nothing is written for webhooks in
-- p_except.
--
-- It also counts deliveries by the minute, for all webhooks together.
--
-- The newest thousand deliveries of each webhook are kept. Older ones are deleted here now and then: the more a row
-- contains, the more likely.
CREATE OR REPLACE FUNCTION "millrace"."write_successes"(
  p_ids text[],
  p_counts integer[],
  p_entries text[],
  p_except text[],
  p_worker text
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
    SELECT l.id, nextval('"millrace"."attempts_id_seq"'), clock_timestamp(), l.count, l.entries, p_worker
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
-- From drizzle/functions/webhooks/write_outcomes.sql
-- Writes the outcomes of many webhooks: offsets, deliveries in trouble, the attempt log and leases. Publishes
-- operational events, such as a disabled webhook. The arrays p_ids to p_versions, p_success_counts and p_successes
-- have an entry for each webhook; write_webhooks and write_successes explain them. The lease token guards each
-- webhook's part, so a worker that lost its lease changes nothing. The results are JSON: nothing was written for
-- webhooks in o_lost, which lost their lease, and in o_busy, which someone else is changing right now. For all
-- others, o_news has their state if it is news to the caller. p_worker is the caller's name, for the attempt log.
--
-- p_flags lists by id what is true of only a few webhooks:
-- - saturated: as many deliveries are in trouble as allowed. troubled: it has an entry in p_rows or p_promote.
-- - failed: its last attempt has failed. isInOutage: that was part of an outage. recovered: an outage has ended.
-- - changed: the caller knows that the webhook was changed.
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
  IF p_success_counts IS NOT NULL THEN
    PERFORM "millrace"."write_successes"(p_ids, p_success_counts, p_successes, coalesce(v_held.o_busy || v_held.o_lost, '{}'), p_worker);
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
