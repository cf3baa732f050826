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
-- It waits for the locks of shared limits and of the queue, and only tries those of messages and keys. In each round of its loop, the
-- phases after admit_in_key_order or admit_beside_others rely on both locks for every message in v_ids.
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
PLANNER (cached_plan, index_scans, index_order, nested_loops) SET enable_incremental_sort = off AS $$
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
