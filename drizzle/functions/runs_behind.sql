-- Of the runs that a parked run waits for, at any depth, those that have this job and key. A null stands for inputs of a fan-out
-- that have no run yet.
CREATE OR REPLACE FUNCTION "millrace"."runs_behind"(p_id bigint, p_queue_id integer, p_key text) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_callers bigint[] := ARRAY[p_id];
  v_found bigint[];
  v_ids bigint[];
BEGIN
  WHILE v_callers IS NOT NULL LOOP
    SELECT array_agg(m.id) FILTER (WHERE m.state = 'delayed' AND m.is_behind IS NOT TRUE), array_agg(m.id) FILTER (WHERE m.is_behind OR c.id IS NULL)
      INTO v_callers, v_ids
      FROM unnest(v_callers) AS u (id)
      CROSS JOIN unnest("millrace"."awaited_calls"(u.id)) AS a (name)
      LEFT JOIN LATERAL (SELECT f.id, f.job, f.started FROM "millrace"."fan_outs" f WHERE f.run_id = u.id AND f.name = a.name OFFSET 0) f ON true
      CROSS JOIN LATERAL (
        SELECT s.child_id FROM "millrace"."steps" s WHERE s.run_id = u.id AND s.name = a.name AND s.kind = 'call'
        UNION ALL
        (SELECT c.child_id FROM "millrace"."fan_out_children" c WHERE c.state BETWEEN 'running' AND 'running' AND c.fan_out_id = f.id
          ORDER BY c.state, c.index)
        UNION ALL
        (SELECT NULL FROM "millrace"."fan_out_children" c
          WHERE f.job = (SELECT q.name FROM "millrace"."queues" q WHERE q.id = p_queue_id) AND c.fan_out_id = f.id AND c.index >= f.started
            AND c.key = p_key LIMIT 1)) c (id)
      LEFT JOIN LATERAL (
        SELECT m.id, m.state, m.queue_id = p_queue_id AND m.key = p_key AS is_behind FROM "millrace"."messages" m WHERE m.id = c.id OFFSET 0) m ON true;
    v_found := v_found || v_ids;
  END LOOP;
  RETURN v_found;
END
$$;
