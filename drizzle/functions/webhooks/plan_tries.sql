-- The step of flush_outcomes that moves the next tries of webhooks in trouble: later if the endpoint has asked us to slow down (W19),
-- and earlier after a recovery or for events that wait (W18). p_held_ids are locked, and their deliveries are written. The other
-- arguments are those of flush_outcomes.
--
-- An early try moves a retry's `due_at`, and keeps its time by the schedule in `planned_at`. write_deliveries moves it back if
-- the try fails. The database does both, so that a worker of an earlier release uses up no attempt either.
CREATE OR REPLACE FUNCTION "millrace"."plan_tries"(p_held_ids text[], p_ids text[], p_flags integer[], p_rows json, p_log json)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_saturated CONSTANT integer := 4;
  v_recovered CONSTANT integer := 256;
  v_now CONSTANT timestamptz := clock_timestamp();
  -- import_tenant postpones deliveries beyond this, while another database may still send them
  v_postponed CONSTANT timestamptz := v_now + interval '1200 hours';
  v_step record;
  v_unit text;
  v_head record;
BEGIN
  FOR v_step IN
    SELECT a.id, max(a."pauseMs") AS pause_ms, min(a.rate) AS rate
      FROM json_to_recordset(p_log) AS a (id text, "pauseMs" integer, rate real)
      WHERE a."pauseMs" IS NOT NULL AND a.id = ANY (p_held_ids) GROUP BY a.id
  LOOP
    UPDATE "millrace"."webhooks" w
      SET slowed_until = greatest(w.slowed_until, v_now + v_step.pause_ms * interval '1 millisecond'), slowed_rate = v_step.rate
      WHERE w.id = v_step.id;
  END LOOP;

  FOR v_step IN
    SELECT l.id, l.flags FROM unnest(p_ids, p_flags) AS l (id, flags)
      WHERE l.flags & (v_saturated | v_recovered) <> 0 AND l.id = ANY (p_held_ids)
  LOOP
    IF v_step.flags & v_recovered <> 0 THEN
      -- the limit keeps a flush short during a redrive
      UPDATE "millrace"."deliveries" d
        SET planned_at = coalesce(d.planned_at, d.due_at), due_at = greatest(d.early_from, v_now), is_brought_forward = true
        WHERE d.ctid = ANY (ARRAY(
          SELECT r.row FROM (
            SELECT r.ctid AS row, r.due_at, r.early_from, r.is_brought_forward FROM "millrace"."deliveries" r
              WHERE r.webhook_id = v_step.id AND r.state = 'retrying' AND r.due_at > v_now AND r.due_at < v_postponed
              ORDER BY r.due_at LIMIT 5000) r
            WHERE r.early_from < r.due_at AND r.is_brought_forward IS NULL));
    END IF;
    IF v_step.flags & v_saturated <> 0 THEN
      PERFORM "millrace"."lend_from_stream"(v_step.id, v_postponed);
    END IF;
  END LOOP;

  FOR v_step IN
    SELECT r.id, array_agg(DISTINCT r.unit) AS units FROM json_to_recordset(p_rows) AS r (id text, unit text, state text)
      WHERE r.state IN ('retrying', 'blocked') AND r.unit IS NOT NULL AND r.id = ANY (p_held_ids) GROUP BY r.id
  LOOP
    -- without order, so many failures would saturate the webhook, and all its keys would share their early tries
    PERFORM FROM "millrace"."deliveries" d WHERE d.webhook_id = v_step.id AND d.state <> 'dead' ORDER BY d.unit OFFSET 999 LIMIT 1;
    IF FOUND THEN
      PERFORM "millrace"."lend_to_next"(v_step.id, d.created_at, v_postponed)
        FROM (SELECT d.state, d.created_at FROM "millrace"."deliveries" d WHERE d.webhook_id = v_step.id ORDER BY d."offset" DESC LIMIT 1) d
        WHERE d.state = 'blocked';
      CONTINUE;
    END IF;
    FOREACH v_unit IN ARRAY v_step.units LOOP
      SELECT d."offset", d.state, d.due_at, d.lent_through INTO v_head FROM "millrace"."deliveries" d
        WHERE d.webhook_id = v_step.id AND d.unit BETWEEN v_unit AND v_unit AND d.state <> 'dead'
        ORDER BY d.unit, d."offset" LIMIT 1;
      CONTINUE WHEN (v_head.state = 'retrying' AND v_head.lent_through IS NOT NULL AND v_head.due_at < v_postponed) IS NOT TRUE;
      PERFORM "millrace"."lend_try"(v_step.id, v_head."offset", d.created_at, v_head.lent_through) FROM (
          SELECT d.state, d.created_at FROM "millrace"."deliveries" d
            WHERE d.webhook_id = v_step.id AND d.unit BETWEEN v_unit AND v_unit AND d.state <> 'dead'
            ORDER BY d.unit DESC, d."offset" DESC LIMIT 1) d
        WHERE d.state = 'blocked';
    END LOOP;
  END LOOP;
END
$$;
