import { sql } from 'drizzle-orm'
import { expect, it, onTestFinished } from 'vitest'
import { readFormatProblems } from '../../src/admin/health/format-problems.ts'
import { measureJobs } from '../../src/admin/health/run-metrics.ts'
import { readStalls } from '../../src/admin/health/stalls.ts'
import { createSystemPorts } from '../../src/base/ports/system-ports.ts'
import { countPublishes } from '../../src/events/streams/publish-counts.ts'
import { createNodePostgresDb } from '../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../src/postgres/db/port.ts'
import { runQuery } from '../../src/postgres/db/run.ts'
import { dueChores } from '../../src/runtime/drains/chores.ts'
import { cleanUpTasks } from '../../src/runtime/drains/clean-up-tasks.ts'
import { readOverview } from '../../src/server/http/handlers/read-overview.ts'
import { listJobs } from '../../src/server/http/job-lists/job-stats.ts'
import { countRuns } from '../../src/server/http/job-lists/run-counts.ts'
import { deliveryBacklog } from '../../src/webhooks/registry/delivery-backlog.ts'
import { countDeliveries } from '../../src/webhooks/registry/delivery-counts.ts'
import { listWebhooks } from '../../src/webhooks/registry/list-webhooks.ts'
import { nextSweepInMs } from '../../src/work/queues/next-sweep.ts'
import { listQueues } from '../../src/work/queues/queue-stats.ts'
import { tickSchedules } from '../../src/work/schedules/tick-schedules.ts'
import { createMigratedDatabase } from '../support/migrated.ts'
import { readsOf } from '../support/reads-of.ts'
import { ageByAMinute, ageByAYear, forgetTheYear } from './support/aged.ts'
import { analyze, stopAutovacuum } from './support/statistics.ts'

const rows = 10_000
const ports = createSystemPorts()
const lastHour = () => ({ fromMs: Date.now() - 3_600_000, stepMs: 60_000, steps: 60 })

/** `counts`: how many tables it reads in full at this size, because it counts or samples up to a higher limit. */
type Routine = [name: string, work: (db: Db) => Promise<unknown>, counts?: number]

const checkCleanUp = (db: Db) => runQuery(db, sql`select ${dueChores(db)}`)
const routines: Routine[] = [
  ['the first metrics of jobs', measureJobs],
  ['the check for clean-up', checkCleanUp],
  ...Object.entries(cleanUpTasks).map(([name, { run }]): Routine => {
    return [name, (db) => run({ db, clock: ports.clock, mayGoOn: () => true })]
  }),
  ['the check for clean-up, with nothing to do', checkCleanUp],
  ['the next sweep', nextSweepInMs],
  ['schedules', (db) => tickSchedules(db, ports)],
  ['stalls', readStalls],
  ['formats', readFormatProblems],
  ['the backlog', deliveryBacklog, 1],
  ['the metrics of jobs', measureJobs],
  // deliveries, dead letters, and the events of two streams
  ['the overview', readOverview, 4],
  ['webhooks', (db) => listWebhooks(db, { limit: 10 })],
  ['queues', listQueues],
  ['jobs', (db) => listJobs(db, '', 100)],
  ['the chart of events', (db) => countPublishes(db, lastHour())],
  ['the chart of deliveries', (db) => countDeliveries(db, lastHour())],
  ['the chart of runs', (db) => countRuns(db, lastHour())],
]

it.for([
  { say: 'that all is empty', before: [analyze], after: [] },
  {
    say: 'what was a year ago',
    before: [ageByAYear(200, `now() - interval '1 year'`), analyze, forgetTheYear],
    after: [],
  },
  { say: 'the truth', before: [], after: [analyze] },
])(
  'D4: after a year, routine work costs what it does if the statistics say $say',
  async ({ before, after }) => {
    const database = await createMigratedDatabase()
    const db = createNodePostgresDb({ url: database.url, maxConnections: 1 })
    onTestFinished(() => db.close().then(database.drop))
    for (const text of [stopAutovacuum, ...before, ageByAYear(rows), ...after, ageByAMinute])
      await db.drizzle.execute(text)

    const dearer: string[] = []
    for (const [name, work, counts = 0] of routines) {
      const { buffers, entries, mostIn } = await readsOf(db, work)
      if (entries > (counts + 0.9) * rows || buffers > 0.5 * rows)
        dearer.push(`${name}: ${buffers} buffers, ${entries} entries, most in ${mostIn}`)
    }
    expect(dearer).toEqual([])
    expect(await runQuery(db, sql`select ${dueChores(db)}::text as due`)).toEqual([
      { due: expect.not.stringContaining('true') },
    ])
  },
)

it("D4: a job's cron and what has just become due get their turn among more schedules than a page compares", async () => {
  const database = await createMigratedDatabase()
  const db = createNodePostgresDb({ url: database.url })
  onTestFinished(() => db.close().then(database.drop))
  await db.drizzle.execute(`insert into millrace.queues (name, is_job) values ('report', true);
    insert into millrace.schedules (name, target_kind, target, every_ms, catch_up, data, next_at)
      select coalesce(n::text, target), 'queue', target, 86400000, 'last', '1', now() - ago::interval from (
        select n, 'sync', '1 hour' from generate_series(1, 50100) n
        union all select null, 'report', '1 hour'
        union all select n, 'sync', '1 minute' from generate_series(-200, -1) n
        union all select null, 'new', '1 second') s (n, target, ago)`)
  expect(await tickSchedules(db, ports, { limit: 3 })).toMatchObject({ fired: 3, more: true })
  expect(
    await runQuery(db, sql`select target from millrace.schedules where last_at is not null order by 1`),
  ).toEqual(['new', 'report', 'sync'].map((target) => ({ target })))
})
