-- Sends a run of `onEnd` for each of these runs, which this transaction has ended (R21). It reads the endings from `runs`, so call it
-- when they are complete. p_headers are those of their messages. It skips the runs of hooks, and of a tenant that is being erased.
--
-- The hook is a job of its own, so the limits of the other don't apply, and code that lacks it never claims it. Its key keeps the
-- endings of one run in order. Its data is a copy, because the run may be retried or removed before the hook starts:
-- src/app/jobs/end-hook.ts reads it.
CREATE OR REPLACE FUNCTION "millrace"."send_end_hooks"(p_ids bigint[], p_headers json[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) SET enable_nestloop = on AS $$
DECLARE
  v_batch record;
  v_job jsonb;
BEGIN
  -- in batches, because an array holds at most 1 GB
  FOR v_first IN 1..coalesce(cardinality(p_ids), 0) BY 100 LOOP
    FOR v_batch IN
      SELECT q.end_hook_id AS queue_id, array_agg(r.type) AS types, array_agg('run ' || r.id) AS keys,
          array_agg("millrace"."hook_headers"(u.headers, r.id, r.key, r.error)) AS headers,
          array_agg(format('{"run":{"id":%s,"state":"%s",%s"error":%s},"data":%s}', r.id, r.state, '"result":' || r.result::text || ',',
            coalesce(to_json(r.error), 'null'), "millrace"."data_of"(r.id, r.data))) AS data
        FROM unnest(p_ids[v_first:v_first + 99], p_headers[v_first:v_first + 99]) AS u (id, headers)
        CROSS JOIN LATERAL (SELECT * FROM "millrace"."runs" r WHERE r.id BETWEEN u.id AND u.id ORDER BY r.id LIMIT 1) r
        CROSS JOIN LATERAL (SELECT q.end_hook_id FROM "millrace"."queues" q WHERE q.id = r.queue_id OFFSET 0) q
        WHERE q.end_hook_id IS NOT NULL AND u.headers ->> 'millrace-failed-run' IS NULL
          AND (SELECT t.erasing_since FROM "millrace"."tenants" t WHERE t.name = r.tenant) IS NULL
        GROUP BY q.end_hook_id
    LOOP
      SELECT j.declaration INTO v_job FROM "millrace"."jobs" j WHERE j.queue_id = v_batch.queue_id;
      PERFORM "millrace"."send_messages"(v_job ->> 'name', v_batch.data, v_batch.types, v_batch.keys, v_batch.headers,
        NULL, NULL, NULL, ARRAY[(v_job ->> 'maxAttempts')::bigint], ARRAY[(v_job ->> 'leaseMs')::bigint],
        ARRAY[(v_job #>> '{backoff,baseMs}')::bigint], ARRAY[(v_job #>> '{backoff,maxMs}')::bigint],
        ARRAY[(v_job #>> '{backoff,factor}')::double precision], NULL, NULL, NULL);
      PERFORM "millrace"."wake_queue"(v_batch.queue_id);
    END LOOP;
  END LOOP;
END
$$;
