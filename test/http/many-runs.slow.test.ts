import { afterAll, beforeAll, expect, it } from 'vitest'
import type { RunFilter } from '../../src/api/job.ts'
import { runStates } from '../../src/api/run.ts'
import type { Db } from '../../src/db/port.ts'
import { findMatches } from '../../src/http/handlers/find-matches.ts'
import { getJobStats, listJobs } from '../../src/http/job-lists/job-stats.ts'
import { listRuns } from '../../src/http/job-lists/list-runs.ts'
import { readRunText } from '../../src/http/job-lists/run-details.ts'
import { listFailingQueues } from '../../src/queues/failing-queues.ts'
import { openDb, type OpenDb } from '../queues/support.ts'
import { readsOf } from '../support/reads-of.ts'

const each = 40_000
const job = 'busy'

/** As many runs have succeeded (ten a second), wait without a timeout, and are queued. Only the first has failed. */
const history = `
  alter table millrace.runs set (autovacuum_enabled = off);
  alter table millrace.messages set (autovacuum_enabled = off);
  insert into millrace.queues (name, is_job, created_at) values ('${job}', true, now() - interval '9 days');
  insert into millrace.jobs (queue_id, deployment_id, declaration) values (1, 1, '{}');
  insert into millrace.runs (id, queue_id, state, tenant, key, sent_at, started_at, ended_at, attempts, data)
    select i, 1, case i when 1 then 'failed' else 'succeeded' end, 'big', 'hot', at, at - interval '70 ms', at, 1, '1'
    from generate_series(1, ${each}) i, lateral (select now() - (${each} - i) * interval '100 ms' as at) t;
  insert into millrace.runs (id, queue_id, parked, dedupe_key) select i, 1, true, 'd' || i from generate_series(${each + 1}, ${2 * each}) i;
  insert into millrace.messages (id, queue_id, state, priority, attempts, max_attempts, lease_ms, backoff_base_ms,
      backoff_max_ms, backoff_factor, sent_at, data)
    select i, 1, case when i > ${2 * each} then 'ready' else 'delayed' end, 0, 0, 1, 1000, 1, 1, 2, now(), '1'
    from generate_series(${each + 1}, ${3 * each}) i`

const filters: RunFilter[] = [
  {},
  ...runStates.map((state) => ({ state })),
  { tenant: 'big' },
  { tenant: 'big', cursor: '0.100' },
  { tenant: 'small' },
  { key: 'hot', state: 'failed' },
  { key: `d${each + 1}` },
]
const reads: Record<string, (db: Db) => Promise<unknown>> = {
  ...Object.fromEntries(
    filters.map((filter) => [JSON.stringify(filter), (db: Db) => listRuns(db, { job, ...filter })]),
  ),
  jobs: (db) => listJobs(db, '', 50),
  job: (db) => getJobStats(db, job),
  run: (db) => readRunText(db, 5),
  search: (db) => findMatches(db, '5'),
  attention: (db) => listFailingQueues(db),
}

let open: OpenDb
beforeAll(async () => {
  open = await openDb()
  await open.pool.query(history)
})
afterAll(() => open.close())

it.each([
  ['without statistics', ''],
  ['with statistics', 'analyze millrace.runs, millrace.messages, millrace.queues'],
])('no page reads all runs of a state, %s', async (_, prepare) => {
  await open.pool.query(prepare)
  for (const [name, read] of Object.entries(reads)) {
    const { entries, mostIn } = await readsOf(open.db, read)
    expect.soft(entries, `${name} in ${mostIn}`).toBeLessThan(30_000)
  }
})

it('says what it has not counted or listed, and takes the rate from the runs that it has read', async () => {
  const stats = await getJobStats(open.db, job)
  expect(stats).toMatchObject({
    capped: true,
    failed: 1,
    recent: { succeeded: 5_000, failed: 0, medianMs: 70 },
  })
  expect(stats.recent.spanMs).toBeGreaterThan(499_000)
  expect(stats.recent.spanMs).toBeLessThan(each * 50)
  expect(await listRuns(open.db, { job, state: 'waiting' })).toMatchObject({ capped: true })
})

it('continues a search after a page without a match', async () => {
  const filter = { tenant: 'big', state: 'failed' } as const
  const { runs, next } = await listRuns(open.db, { ...filter, cursor: '0.2002' })
  expect(runs).toEqual([])
  expect(await listRuns(open.db, { ...filter, cursor: next! })).toMatchObject({
    runs: [{ id: 1 }],
    next: null,
  })
})
