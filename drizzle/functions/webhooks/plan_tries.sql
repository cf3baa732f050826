-- The step of write_outcomes that moves the next tries of webhooks in trouble: later if the worker has slowed down (W19),
-- and earlier after a recovery or for events that wait (W18). p_held_ids are locked, and their deliveries are written. The other
-- arguments are those of write_outcomes.
--
-- An early try moves a retry's `due_at`, and keeps its time by the schedule in `planned_at`. write_troubled_deliveries moves it back if
-- the try fails.
CREATE OR REPLACE FUNCTION "millrace"."plan_tries"(p_held_ids text[], p_ids text[], p_succeeded boolean[], p_flags jsonb, p_rows json, p_log json)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk, short_waits) AS $$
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
