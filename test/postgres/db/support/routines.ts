import { sql } from 'drizzle-orm'
import { expect } from 'vitest'
import { runChecks, tableChecks } from '../../../../src/admin/findings/checks.ts'
import { readFormatProblems } from '../../../../src/admin/health/format-problems.ts'
import { measureReaders } from '../../../../src/admin/health/reader-metrics.ts'
import { measureJobs } from '../../../../src/admin/health/run-metrics.ts'
import { readStalls } from '../../../../src/admin/health/stalls.ts'
import { getTenant, listTenants } from '../../../../src/admin/tenants/read-tenants.ts'
import { createSystemPorts } from '../../../../src/base/ports/system-ports.ts'
import { continueOffsets } from '../../../../src/events/streams/continue-offsets.ts'
import { countPublishes } from '../../../../src/events/streams/publish-counts.ts'
import { readReaderProblems } from '../../../../src/events/streams/reader-problems.ts'
import { listStreams, streamInfo } from '../../../../src/events/streams/stream-info.ts'
import type { Db } from '../../../../src/postgres/db/port.ts'
import { runQuery } from '../../../../src/postgres/db/run.ts'
import { dueChores } from '../../../../src/runtime/drains/chores.ts'
import { cleanUpTasks } from '../../../../src/runtime/drains/clean-up-tasks.ts'
import { findWork } from '../../../../src/runtime/drains/find-work.ts'
import { readOverview } from '../../../../src/server/http/handlers/read-overview.ts'
import { listJobs } from '../../../../src/server/http/job-lists/job-stats.ts'
import { countRuns } from '../../../../src/server/http/job-lists/run-counts.ts'
import { Engine } from '../../../../src/webhooks/engine/engine.ts'
import { defaultEngineSettings } from '../../../../src/webhooks/engine/limits/settings.ts'
import { deliveryBacklog } from '../../../../src/webhooks/registry/log/delivery-backlog.ts'
import { countDeliveries } from '../../../../src/webhooks/registry/log/delivery-counts.ts'
import { listWebhooks } from '../../../../src/webhooks/registry/list-webhooks.ts'
import { nextSweepInMs } from '../../../../src/work/queues/next-sweep.ts'
import { listQueues } from '../../../../src/work/queues/queue-stats.ts'
import { tickSchedules } from '../../../../src/work/schedules/tick-schedules.ts'
import { createScriptedEndpoint } from '../../../webhooks/delivery/support/script.ts'
import { stoppedClock } from '../../../support/stopped-clock.ts'
import { keyIds, sealer } from '../../../support/encryption.ts'

const ports = createSystemPorts()
const lastHour = () => ({ fromMs: Date.now() - 3_600_000, stepMs: 60_000, steps: 60 })

/** `counts`: how many tables it reads in full at 10,000 rows, because it counts or samples up to a higher limit. */
type Routine = [name: string, work: (db: Db) => Promise<unknown>, counts?: number]

const checkCleanUp = (db: Db) => runQuery(db, sql`select ${dueChores(db)}`)
/** What runs again and again, in an order that leaves nothing due. */
export const routines: Routine[] = [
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

let engine: Engine
/** The forwarder outlives the transaction in which a routine is counted. */
const ofForwarder = {} as Db

async function startForwarder(db: Db): Promise<void> {
  await continueOffsets(db)
  const delivery = createScriptedEndpoint(ports.clock, () => []).deliveryFor('forwarder')
  const still = { ...ports, clock: stoppedClock(ports.clock) }
  engine = new Engine({
    db: Object.assign(ofForwarder, db),
    ports: still,
    delivery,
    settings: defaultEngineSettings,
    environment: null,
    keyIds,
  })
  await poll(db)
}

async function poll(db: Db): Promise<void> {
  Object.assign(ofForwarder, db)
  engine.wakeAll()
  for (let claims = 0; claims < 1_000; claims++) if (!(await engine.claim({ streams: 'all' })).more) return
  throw new Error('the claims do not end')
}

function look(db: Db): Promise<unknown> {
  const drain = {
    environment: null,
    keyIds,
    drain: crypto.randomUUID(),
    maxDrains: 4,
    busy: false,
    cronTimeoutMs: null,
  }
  const lease = { token: crypto.randomUUID(), leaseMs: 60_000, limit: 10, timeoutMs: 60_000 }
  const reads = { streamIds: null, webhookIds: [], pageEvents: 10, pageBytes: 100_000, readyCount: 5 }
  return findWork(db, { ...drain, ...lease, ...reads }, null)
}

function doctor(db: Db): Promise<void> {
  return runChecks(
    tableChecks,
    { db, clock: ports.clock, sealer: async () => sealer, isDeployed: true },
    (findings) => expect(findings.filter(({ level }) => level === 'fail')).toEqual([]),
  )
}

/** These need the rows of `addCustomers`. */
export const routinesOfCustomers: Routine[] = [
  ['the problems of readers', readReaderProblems],
  ['the metrics of readers', measureReaders],
  ['doctor', doctor],
  ['streams', listStreams],
  ['a stream', (db) => streamInfo(db, 'shop-0')],
  ['tenants', listTenants],
  ['a tenant', (db) => getTenant(db, 'c7')],
  ["a tenant's webhooks", (db) => listWebhooks(db, { tenant: 'c7' })],
  ['failing webhooks', (db) => listWebhooks(db, { failing: true })],
  ["a drain's look", look],
  ["a forwarder's start", startForwarder],
  ["a forwarder's idle poll", (db) => poll(db).finally(() => engine.close())],
  ['suspending a tenant', (db) => runQuery(db, sql`select millrace.suspend_tenant('c7', true, null)`)],
  [
    'erasing a tenant',
    (db) =>
      runQuery(db, sql`select millrace.begin_tenant_erasure('c7'), millrace.erase_tenant('c7', 100000)`),
  ],
]
