-- Compatible with processes that know 0097_older_grants.
ALTER TABLE "millrace"."ancestry" ADD COLUMN "table_oid" bigint DEFAULT '"millrace"."ancestry"'::regclass::oid::bigint NOT NULL;
--> statement-breakpoint
ALTER TABLE "millrace"."job_triggers" ADD COLUMN "reserved_ids" jsonb;
--> statement-breakpoint
ALTER TABLE "millrace"."offsets" ADD COLUMN "seek_id" uuid;
--> statement-breakpoint
ALTER TABLE "millrace"."workers" ADD COLUMN "hash" text;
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
