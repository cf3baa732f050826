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
PLANNER (index_walk) AS $$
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
