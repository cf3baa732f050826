-- Continues a `callMany` that has failed or was stopped, for a retry of its run (R7). Children that have succeeded stay, those
-- that have failed continue, and those that were cancelled or removed are sent again. With `allSettled`, one that is still open
-- was only held up by its run's failure, and keeps all outcomes. reopen_runs has locked the run and its fan-outs.
CREATE OR REPLACE FUNCTION "millrace"."resume_fan_out"(p_id bigint, p_name text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_fan_out record;
  v_ids bigint[];
  v_gone integer[];
BEGIN
  SELECT * INTO v_fan_out FROM "millrace"."fan_outs" f WHERE f.run_id = p_id AND f.name = p_name FOR UPDATE;
  UPDATE "millrace"."fan_outs" f SET is_open = true WHERE f.id = v_fan_out.id;
  -- over its limit, it only fails again
  IF v_fan_out.bytes <= 16777216 AND NOT (v_fan_out.is_open AND v_fan_out.all_settled) THEN
    v_ids := ARRAY(
      SELECT c.child_id FROM "millrace"."fan_out_children" c WHERE c.state IN ('failed', 'cancelled') AND c.fan_out_id = v_fan_out.id);
    PERFORM FROM "millrace"."dead_letters" d WHERE d.id = ANY (v_ids) FOR UPDATE;
    PERFORM "millrace"."redrive_dead_letters"(v_fan_out.job, v_ids, cardinality(v_ids));
    -- Their messages aren't locked. One that is ending now waits for the fan-out, and is recorded after this.
    WITH resumed AS (
      UPDATE "millrace"."fan_out_children" c SET state = 'running', result = NULL, error = NULL WHERE c.child_id = ANY (v_ids)
        RETURNING c.index, c.child_id
    )
    SELECT array_agg(r.index ORDER BY r.index) INTO v_gone FROM resumed r
      WHERE (SELECT m.id FROM "millrace"."messages" m WHERE m.id = r.child_id) IS NULL;
    IF v_gone IS NOT NULL THEN
      PERFORM "millrace"."start_children"(v_fan_out.id, v_fan_out.job, v_fan_out.message, v_gone);
    END IF;
    UPDATE "millrace"."fan_outs" f SET failed = 0, cancelled = 0 WHERE f.id = v_fan_out.id;
  END IF;
  IF "millrace"."advance_fan_out"(v_fan_out.id, 0, 0, 0, 0) THEN
    PERFORM "millrace"."answer_step"(p_id, p_name, 'callMany', o.o_result, o.o_error) FROM "millrace"."fan_out_outcome"(v_fan_out.id) o;
  END IF;
END
$$;
