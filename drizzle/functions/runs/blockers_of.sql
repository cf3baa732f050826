-- The runs that a run has to wait for. For a parked run that only waits for calls, these are the called runs, with the name of their step.
-- It goes on once all runs of any one step have ended. Each step has a row, if need be without an id. For another run, it is the first
-- of its ordered key, without a step.
CREATE OR REPLACE FUNCTION "millrace"."blockers_of"(p_id bigint) RETURNS TABLE (o_step text, o_id bigint)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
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
