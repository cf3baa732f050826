-- Says whether webhooks of one format wait for their app. Call refresh_backlog first. It only goes back to the last webhook that
-- got work, so its cost doesn't depend on how many wait. Like claim_backlog, it removes rows whose work is done: a started app
-- leaves them.
--
-- o_since: when that webhook began to wait; null: none waits, or a worker has it. o_next_at: when to look again.
CREATE OR REPLACE FUNCTION "millrace"."format_work"(p_format text, OUT o_since timestamptz, OUT o_next_at timestamptz)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_webhook record;
  v_first bigint;
  v_idle text[] := '{}';
BEGIN
  FOR v_webhook IN
    SELECT c.id, c.due_at AS since, w.stream_id, w.tenant, w.lease_until, "millrace"."is_due"(w, v_now) AS due,
        CASE WHEN "millrace"."is_active"(w) THEN "millrace"."work_after"(w, v_now) END AS work_after
      FROM (
        (SELECT b.webhook_id AS id, b.due_at FROM "millrace"."backlog" b
          WHERE b.format = p_format AND b.due_at <= v_now ORDER BY b.due_at DESC)
        UNION ALL
        (SELECT b.webhook_id, b.due_at FROM "millrace"."backlog" b
          WHERE b.format = "millrace"."backlog_line"(p_format, NULL) AND b.due_at <= v_now ORDER BY b.due_at DESC)
        UNION ALL
        (SELECT w.id, w.due_at FROM "millrace"."webhooks" w
          WHERE "millrace"."format_key"(w.stream_id, w.format) = p_format AND "millrace"."is_due"(w, v_now) ORDER BY w.due_at DESC)
        ORDER BY due_at DESC
      ) c
      LEFT JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w ON true
  LOOP
    IF v_webhook.lease_until > v_now THEN
      -- Its worker tells nobody when it gives the webhook back, or when the next retry is.
      o_next_at := least(v_webhook.lease_until, v_now + greatest(v_now - v_webhook.since, interval '2 seconds'));
      EXIT;
    END IF;
    v_first := (SELECT f.o_first FROM "millrace"."first_event"(v_webhook.stream_id, v_webhook.tenant, v_webhook.work_after) f);
    IF (v_webhook.due OR v_first IS NOT NULL) IS NOT TRUE THEN
      v_idle := v_idle || v_webhook.id;
      CONTINUE WHEN cardinality(v_idle) < 2000;
      o_next_at := v_now;
      EXIT;
    END IF;
    IF v_webhook.due OR v_first <= ("millrace"."horizon"(v_webhook.stream_id)).o_horizon THEN
      -- the row may be left from earlier events
      o_since := greatest(v_webhook.since, v_webhook.lease_until, (
        SELECT e.published_at FROM "millrace"."events" e WHERE e.stream_id = v_webhook.stream_id AND e."offset" = v_first));
      EXIT;
    END IF;
    -- a transaction that rolls back wakes nobody
    o_next_at := v_now + interval '2 seconds';
  END LOOP;
  -- after the clock has stepped back, a row can be due later without a retry
  o_next_at := least(o_next_at,
    (SELECT b.due_at FROM "millrace"."backlog" b WHERE b.format = p_format AND b.due_at > v_now ORDER BY b.due_at LIMIT 1),
    (SELECT b.due_at FROM "millrace"."backlog" b
      WHERE b.format = "millrace"."backlog_line"(p_format, NULL) AND b.due_at > v_now ORDER BY b.due_at LIMIT 1));
  IF v_idle <> '{}' THEN
    PERFORM "millrace"."move_in_backlog"(v_idle);
  END IF;
  o_next_at := least(o_next_at, "millrace"."next_retry_at"(ARRAY[p_format], v_now));
END
$$;
