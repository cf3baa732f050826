-- Compatible with processes that know 0000_baseline.
-- From drizzle/functions/queues/leave_lines.sql
-- Takes a job out of the lines of its shared limits of these kinds, in all ('') or for one key, and wakes those that are next.
-- The caller has the locks of the limits.
CREATE OR REPLACE FUNCTION "millrace"."leave_lines"(p_queue_id integer, p_key text, p_kinds integer[], p_now timestamptz) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_rule record;
  v_run_id bigint;
BEGIN
  FOR v_rule IN
    SELECT j.* FROM "millrace"."job_limits" j WHERE j.queue_id = p_queue_id AND j.per_key = (p_key <> '') AND j.kind = ANY (p_kinds)
  LOOP
    DELETE FROM "millrace"."limit_waits" w WHERE w.subject = "millrace"."line_of"(v_rule.limit_id, p_key) AND w.queue_id = p_queue_id
      RETURNING w.run_id INTO v_run_id;
    CONTINUE WHEN NOT FOUND;
    -- Another run of the key may have used the job's turn. Without its row in the line, nobody would wake the run that has waited (N6).
    IF v_run_id IS NOT NULL THEN
      PERFORM "millrace"."release_waiter"(v_run_id, NULL);
    END IF;
    -- whoever frees a place wakes the line, but for a rate, the first one has to learn its time
    CONTINUE WHEN v_rule.kind = 2 AND ("millrace"."limit_places"(v_rule.limit_id, p_key, p_now)).o_taken >= v_rule.amount;
    PERFORM "millrace"."wake_line"(v_rule.limit_id, p_key);
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/queues/hold_for_limit.sql
-- Delays the most urgent of p_ids, which are runs of a key that a shared limit holds back, and puts it in line. It stands for all runs
-- of its job and key, so it takes over from the one that did before. Where the key has no order, the caller blocks the runs
-- that this returns: p_ids, and the run that has waited before.
CREATE OR REPLACE FUNCTION "millrace"."hold_for_limit"(p_queue_id integer, p_key text, p_ids bigint[], p_now timestamptz) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_ids bigint[];
  v_first record;
  v_is_settling boolean;
  v_until timestamptz;
BEGIN
  v_ids := p_ids || ARRAY(
    SELECT w.run_id FROM "millrace"."job_limits" j
      CROSS JOIN LATERAL (
        SELECT w.run_id FROM "millrace"."limit_waits" w WHERE w.subject = "millrace"."key_lock"(j.limit_id, p_key) AND w.queue_id = p_queue_id
          -- a run can keep its id and get another key: see replace_messages
          AND (SELECT m.key FROM "millrace"."messages" m WHERE m.id = w.run_id) = p_key OFFSET 0) w
      WHERE j.queue_id = p_queue_id AND "millrace"."release_waiter"(w.run_id, NULL));
  -- In a key with an order, p_ids only has the first run. Claims never block that run, so it has to be the one that waits.
  -- Otherwise, every claim would pick it again.
  IF v_ids <> p_ids AND (
    SELECT "millrace"."key_places"(q.key_concurrency, q.key_order) FROM "millrace"."queues" q WHERE q.id = p_queue_id) IS NULL THEN
    v_ids := p_ids;
  END IF;
  SELECT m.id, m.started IS TRUE AS has_started INTO v_first FROM "millrace"."messages" m
    WHERE m.id = ANY (v_ids) ORDER BY m.started NULLS LAST, m.priority, m.id LIMIT 1;
  -- Whoever frees a place takes the lock of its key, and then looks at the line. If somebody has it now, they won't see this run.
  SELECT bool_or(NOT pg_try_advisory_xact_lock("millrace"."key_lock"(h.id, p_key))) INTO v_is_settling
    FROM "millrace"."job_limits" j CROSS JOIN LATERAL unnest(("millrace"."limit_places"(j.limit_id, p_key, p_now)).o_queue_ids) AS h (id)
    WHERE j.queue_id = p_queue_id AND j.option = 'keyConcurrency';
  v_until := ("millrace"."wait_for_limit"(p_queue_id, p_key, v_first.id, v_first.has_started, 1, p_now)).o_until;
  IF v_until IS NULL THEN
    RETURN '{}';
  ELSIF v_is_settling OR v_until <= p_now THEN
    v_until := p_now + interval '100 ms';
  END IF;
  UPDATE "millrace"."messages" m SET state = 'delayed', due_at = v_until, paced_until = v_until WHERE m.id = v_first.id;
  RETURN v_ids;
END
$$;
