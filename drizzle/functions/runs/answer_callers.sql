-- Passes the outcomes of runs that have ended to the steps that called them (R4, R17). It reads them from `runs`. It waits for
-- fan-outs and then for callers, each by id. try_cancel takes these locks beforehand, so keep callers_of in step with it.
CREATE OR REPLACE FUNCTION "millrace"."answer_callers"(p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_call record;
  v_fan_outs bigint[] := "millrace"."note_children"(p_ids);
BEGIN
  FOR v_call IN
    SELECT s.run_id, s.name, s.child_id, NULL::bigint AS fan_out_id
      FROM (SELECT s.run_id, s.name, s.child_id, s.state FROM "millrace"."steps" s WHERE s.child_id = ANY (p_ids) OFFSET 0) s
      WHERE s.state = 'waiting'
    UNION ALL
    SELECT f.run_id, f.name, NULL, f.id FROM "millrace"."fan_outs" f WHERE f.id = ANY (v_fan_outs)
    ORDER BY run_id
  LOOP
    -- a caller that has failed needs the answer if it is retried, and that may be happening just now
    IF NOT "millrace"."lock_run"(v_call.run_id) THEN
      PERFORM FROM "millrace"."dead_letters" d WHERE d.id = v_call.run_id FOR UPDATE;
      CONTINUE WHEN NOT FOUND AND NOT "millrace"."lock_run"(v_call.run_id);
    END IF;
    IF v_call.fan_out_id IS NOT NULL THEN
      PERFORM "millrace"."answer_step"(v_call.run_id, v_call.name, 'callMany', o.o_result, o.o_error)
        FROM "millrace"."fan_out_outcome"(v_call.fan_out_id) o;
      CONTINUE;
    END IF;
    PERFORM "millrace"."answer_step"(v_call.run_id, v_call.name, 'call', r.result,
        CASE r.state WHEN 'failed' THEN r.error WHEN 'cancelled' THEN format('run %s was cancelled', r.id) || coalesce(': ' || r.error, '') END)
      FROM "millrace"."runs" r WHERE r.id = v_call.child_id
        -- retry_from_step may have forgotten the call meanwhile
        AND (SELECT true FROM "millrace"."steps" s WHERE s.child_id = v_call.child_id LIMIT 1);
  END LOOP;
END
$$;
