-- Returns what a deploy has done that its author may not expect (J13, J14). src/work/jobs/deploy-warnings.ts describes the result.
--
-- @param p_before the result of before_deploy
CREATE OR REPLACE FUNCTION "millrace"."deploy_effects"(p_declarations jsonb, p_before jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
BEGIN
  RETURN (
    WITH ended AS MATERIALIZED (
      SELECT t AS whole, t.stream_id, t."offset", q.name FROM "millrace"."job_triggers" t JOIN "millrace"."queues" q ON q.id = t.queue_id
        WHERE NOT t.cancels AND t.retired_at IS NOT NULL AND p_before -> 'jobs' -> q.name @> to_jsonb(t.stream_id)
    )
    SELECT jsonb_build_object(
      'left', ARRAY(
        SELECT jsonb_build_object('job', t.name, 'stream', s.name, 'events', count(*))
          FROM ended t JOIN "millrace"."streams" s ON s.id = t.stream_id
          LEFT JOIN "millrace"."renamed_jobs"(p_declarations) r ON r.o_name = t.name
          CROSS JOIN unnest("millrace"."wanted_offsets"(t.whole, t."offset", "millrace"."last_offset"(), 1000)) AS e ("offset")
          WHERE NOT EXISTS (
            SELECT FROM "millrace"."job_triggers" n JOIN "millrace"."queues" o ON o.id = n.queue_id
              WHERE o.name = ANY (r.o_others) AND n.stream_id = t.stream_id AND NOT n.cancels AND n.retired_at IS NULL
                AND "millrace"."wanted_offsets"(n, e."offset" - 1, e."offset", 1) <> '{}')
          GROUP BY t.name, s.name ORDER BY t.name, s.name),
      'unhandled', ARRAY(
        SELECT j.declaration ->> 'name' FROM "millrace"."jobs" j JOIN "millrace"."deployments" d ON d.id = j.deployment_id
          WHERE p_before -> 'jobs' ? (j.declaration ->> 'name') AND j.retired_at IS NOT NULL AND d.state = 'replaced'
            AND (j.queue_id IN (SELECT w.o_queue_id FROM "millrace"."waiting_queues"(1, true) w) OR (
              SELECT m.id FROM "millrace"."messages" m
                WHERE m.queue_id = j.queue_id AND m.state IN ('delayed', 'leased') AND m.due_at IS NULL ORDER BY m.due_at LIMIT 1) IS NOT NULL)
          ORDER BY 1),
      'unknown', ARRAY(
        SELECT jsonb_build_object('job', n -> 'name', 'replaces', n -> 'replaces') FROM jsonb_array_elements(p_declarations -> 'jobs') n
          WHERE n ? 'replaces' AND p_before -> 'jobs' <> 'null' AND NOT p_before -> 'jobs' ? (n ->> 'name')
            AND NOT EXISTS (SELECT FROM "millrace"."jobs" j WHERE j.declaration -> 'name' = n -> 'replaces')),
      'consumers', ARRAY(SELECT r FROM "millrace"."consumer_risks"() r WHERE NOT p_before -> 'consumers' @> jsonb_build_array(r) ORDER BY r),
      'retentions', ARRAY(
        SELECT jsonb_build_object('stream', s.name, 'declared', d -> 'retention', 'was', p_before -> 'retentions' -> s.name,
            'is', "millrace"."retention_of"(s.id), 'hasReset', "millrace"."rebuildable_consumers"(s.id) <> '{}')
          FROM jsonb_array_elements(p_declarations -> 'streams') d JOIN "millrace"."streams" s ON s.name = d ->> 'name'
          WHERE d ? 'retention')));
END
$$;
