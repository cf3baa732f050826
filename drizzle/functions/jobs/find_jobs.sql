-- The part of find_work_for_drain for a drain that runs jobs. o_queues: those of its jobs that have messages. o_facts: see `JobFacts`
-- in src/runtime/drains/find-work.ts.
CREATE OR REPLACE FUNCTION "millrace"."find_jobs"(p_deployment jsonb, p_count integer, OUT o_queues jsonb, OUT o_facts jsonb)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) AS $$
DECLARE
  v_timeouts jsonb := p_deployment -> 'timeouts';
  v_now timestamptz := clock_timestamp();
  v_other_at timestamptz;
  v_overdue boolean;
  v_latest text;
  v_unrouted jsonb := '[]';
  v_waiting json := (SELECT json_agg(t) FROM "millrace"."waiting_queues"(p_count, true) t);
  v_once record;
BEGIN
  o_queues := '[]';
  IF v_waiting IS NOT NULL THEN
    SELECT coalesce(jsonb_agg(jsonb_build_object('id', w.id, 'name', w.name, 'url', NULL, 'timeoutMs', v_timeouts -> w.name,
          'concurrency', w.concurrency, 'ready', w.o_ready,
          'dueInMs', ceil(extract(epoch FROM w.o_due_at - clock_timestamp()) * 1000)) ORDER BY w.turn)
          FILTER (WHERE w.is_own AND w.o_ready IS NOT NULL), '[]'),
        coalesce(jsonb_agg(w.name) FILTER (WHERE w.is_own AND w.o_ready IS NULL), '[]'),
        -- the longer nobody has taken them, the less often it is worth another wake
        min(greatest(w.o_due_at, v_now + least((v_now - w.turn) / 2, interval '1 hour'))) FILTER (WHERE NOT w.is_own),
        bool_or(w.o_due_at <= v_now) FILTER (WHERE NOT w.is_own)
      INTO o_queues, v_unrouted, v_other_at, v_overdue
      FROM (
        SELECT t.*, q.id, q.name, q.concurrency, greatest(t.o_due_at, q.claimed_at) AS turn,
            CASE WHEN t.o_ready IS NOT NULL THEN v_timeouts ? q.name ELSE EXISTS (
              SELECT FROM "millrace"."jobs" j
                WHERE j.queue_id = q.id AND j.declaration -> 'routing' = p_deployment -> 'routings' -> q.name) END AS is_own
          FROM json_to_recordset(v_waiting) AS t (o_queue_id integer, o_due_at timestamptz, o_ready integer)
          CROSS JOIN LATERAL (SELECT * FROM "millrace"."queues" q WHERE q.id = t.o_queue_id OFFSET 0) q
      ) w
      WHERE w.is_own OR (
        SELECT coalesce(j.retired_at, v_now) > v_now - interval '24 hours'
            AND (SELECT d.app FROM "millrace"."deployments" d WHERE d.id = j.deployment_id) = p_deployment ->> 'app'
          FROM "millrace"."jobs" j WHERE j.queue_id = w.id);
  END IF;
  -- for jobs with `atMostOnce`: see src/runtime/drains/once-backlogs.ts
  IF p_deployment ? 'asksForHelp' THEN
    FOR v_once IN
      SELECT e.place::integer - 1 AS place, (e.queue ->> 'id')::integer AS id,
          p_deployment -> 'asksForHelp' -> (e.queue ->> 'name') = 'true' AND (e.queue ->> 'ready')::integer > 0 AS asks
        FROM jsonb_array_elements(o_queues) WITH ORDINALITY AS e (queue, place)
        WHERE p_deployment -> 'asksForHelp' ? (e.queue ->> 'name')
    LOOP
      -- it lasts until the next cron has judged the job, and is renewed only now and then
      UPDATE "millrace"."jobs" j SET needs_help_until = v_now + interval '90 seconds'
        WHERE v_once.asks AND j.queue_id = (
          SELECT l.queue_id FROM "millrace"."jobs" l
            WHERE l.queue_id = v_once.id AND (l.needs_help_until > v_now + interval '80 seconds') IS NOT TRUE FOR NO KEY UPDATE SKIP LOCKED);
      o_queues := jsonb_set(o_queues, ARRAY[v_once.place::text], o_queues -> v_once.place || jsonb_build_object(
        'needsHelp', (SELECT j.needs_help_until > v_now FROM "millrace"."jobs" j WHERE j.queue_id = v_once.id) IS TRUE,
        'holdsBack', EXISTS (
          SELECT FROM unnest("millrace"."ready_messages"(v_once.id, NULL, p_count)) AS r (id)
            CROSS JOIN LATERAL (SELECT m.key FROM "millrace"."messages" m WHERE m.id = r.id OFFSET 0) m
            CROSS JOIN LATERAL (
              SELECT FROM "millrace"."messages" b WHERE b.queue_id = v_once.id AND b.key = m.key AND b.state = 'blocked' OFFSET 2 LIMIT 1) b)));
    END LOOP;
  END IF;
  -- A platform may deliver each wake to the deployment that sent it. If an earlier one didn't leave the timers to the latest,
  -- it would wake up for every cron, for ever.
  SELECT coalesce(min(d.hash || d.versions[1]) FILTER (WHERE d.hash = p_deployment ->> 'hash'),
      CASE WHEN count(*) = 1 THEN min(d.hash || d.versions[1]) END)
    INTO v_latest FROM "millrace"."deployments" d WHERE d.app = p_deployment ->> 'app' AND d.state = 'current';
  o_facts := jsonb_build_object(
    'othersInMs', ceil(extract(epoch FROM v_other_at - v_now) * 1000), 'othersWait', coalesce(v_overdue, false),
    'unrouted', v_unrouted,
    'timers', ARRAY(
      SELECT round(extract(epoch FROM t.at) * 1000) FROM "millrace"."deployment_timers" t
        WHERE t.owner IN (p_deployment ->> 'owner', v_latest) AND t.at > v_now ORDER BY t.at LIMIT 10));
END
$$;
