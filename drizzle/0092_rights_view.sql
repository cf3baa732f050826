-- Compatible with processes that know 0080_log_answers.
-- From drizzle/views/job_runs.sql
-- Public: see docs/reference/sql.md. Apps build their own views on it, so never drop it, and only add columns at the end.
-- src/work/steps/get-run.ts has the same rules for `state` and `error`, and src/postgres/schema/job-runs.ts the same columns.
--
-- Its shape lets a join use the indexes that the tables have, which test/work/jobs/many-runs.slow.test.ts checks:
-- - Postgres only passes a join's condition into a UNION ALL whose parts have one table and no WHERE. So `shown` filters them.
-- - The key of an unfinished run is in `messages`, but its dedupe key and its tenant are in `runs`. So those two come from a
--   second look at `runs`, where a query can also begin.
-- - `due_at` is a constant for runs that have ended, so a condition on it leaves their part out.
-- - Subqueries are inside the union, where Postgres counts their cost once for each lookup. Outside, they would set off JIT.
--
-- It calls none of our functions, because they would run with the reader's privileges. Postgres's own have their schema,
-- or the view could be bound to another role's function that fits the arguments better.
CREATE OR REPLACE VIEW "millrace"."job_runs" AS
SELECT u.id, q.name AS job, u.state, u.key, r.tenant, r.dedupe_key,
    -- a reader's condition may run before the joins, and its errors must not quote the message of a plain queue
    CASE WHEN q.is_job AND q.id = u.queue_id THEN u.data END AS data,
    r.progress, r.result,
    CASE WHEN q.is_job AND q.id = u.queue_id THEN u.error END AS error,
    u.attempts AS attempt, u.sent_at AS created_at, r.started_at, u.ended_at, u.due_at
  FROM (
    SELECT r.id, r.queue_id, r.state, r.key,
        -- a stand-in: see data_of
        coalesce(CASE WHEN pg_catalog.pg_column_size(r.data) < 48 AND r.data::text ~ '^"Stored with its event: [0-9]{1,9} bytes"$' THEN (
          SELECT coalesce(n.data, (SELECT e.data FROM "millrace"."events" e WHERE e.stream_id = n.stream_id AND e."offset" = n."offset"))
            FROM "millrace"."run_events" n WHERE n.run_id = r.id) END, r.data) AS data,
        r.error, r.attempts, r.sent_at, r.ended_at, NULL::timestamptz AS due_at, r.ended_at IS NOT NULL AS shown
      FROM "millrace"."runs" r
    UNION ALL
    SELECT m.id, m.queue_id,
        CASE WHEN m.state = 'leased' THEN 'running'
          WHEN m.state = 'delayed' AND (SELECT r.parked FROM "millrace"."runs" r WHERE r.id = m.id) THEN 'waiting' ELSE 'queued' END,
        m.key,
        coalesce(CASE WHEN pg_catalog.pg_column_size(m.data) < 48 AND m.data::text ~ '^"Stored with its event: [0-9]{1,9} bytes"$' THEN (
          SELECT coalesce(n.data, (SELECT e.data FROM "millrace"."events" e WHERE e.stream_id = n.stream_id AND e."offset" = n."offset"))
            FROM "millrace"."run_events" n WHERE n.run_id = m.id) END, m.data),
        coalesce((
          SELECT pg_catalog.concat('step "', s.name, '": ', s.error) FROM "millrace"."steps" s
            WHERE s.run_id = m.id AND s.position IS NULL AND s.error IS NOT NULL ORDER BY s.due_at LIMIT 1), m.last_error),
        m.attempts, m.sent_at, NULL::timestamptz,
        -- a message forgets its time when it becomes ready
        CASE m.state WHEN 'delayed' THEN m.due_at WHEN 'ready' THEN m.sent_at END, m.state <> 'done'
      FROM "millrace"."messages" m
  ) u
  JOIN "millrace"."queues" q ON q.id = u.queue_id
  LEFT JOIN "millrace"."runs" r ON r.id = u.id AND r.queue_id = u.queue_id
  -- A union has no statistics, so Postgres takes a job for a 200th of all runs, and would rather read them all than look 50 up.
  -- It expects 33 rows here, and gets one. With many more, a LIMIT would make it walk through the primary key.
  JOIN pg_catalog.json_array_elements_text('[1]') AS once (n) ON once.n > ''
  -- IS NULL would make it expect too few rows until `runs` is analyzed
  WHERE u.shown AND q.is_job AND pg_catalog.num_nonnulls(r.hook_of) <> 1;
