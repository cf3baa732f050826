import { sql } from 'drizzle-orm'
import { expect, it, onTestFinished, vi } from 'vitest'
import { listJobRuns } from '../../../src/app/jobs/list-runs.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { giveUp } from '../../../src/work/steps/give-up.ts'
import { mayGiveKey } from '../../../src/work/jobs/early-runs.ts'
import { readResults } from '../../../src/work/steps/read-results.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { adoptEnvironment } from '../../../src/postgres/db/adopt-environment.ts'
import { missingGrants } from '../../../src/postgres/db/grants/check-grants.ts'
import { assertMigrated } from '../../../src/postgres/db/migrate/check-migrations.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { declaredJobs, stuck } from '../../../src/admin/findings/state-findings.ts'
import { brokenSchemas } from '../../../src/admin/findings/schema-findings.ts'
import { checkRecent } from '../../../src/events/event-types/check-recent.ts'
import { forgottenWaits } from '../../../src/admin/findings/wait-findings.ts'
import { findDroppedJobs } from '../../../src/admin/health/dropped-jobs.ts'
import { findUnattendedJobs } from '../../../src/admin/health/unattended-jobs.ts'
import { listWorkers } from '../../../src/admin/health/workers.ts'
import { createDeployment } from '../../../src/work/jobs/deployment.ts'
import { listDeployments, retireDeployment } from '../../../src/work/jobs/stored-deployments.ts'
import { startDelivery } from '../../../src/runtime/node/start-delivery.ts'
import { startJobs } from '../../../src/runtime/node/start-jobs.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { purgeLocks } from '../../../src/work/locks/purge-locks.ts'
import { tryAcquireLock } from '../../../src/work/locks/try-acquire.ts'
import { ackAndLease, claimMessages } from '../../../src/work/queues/claim-messages.ts'
import { sendMessages } from '../../../src/work/queues/send-messages.ts'
import { ackMessages } from '../../../src/work/queues/settle-messages.ts'
import { sweepQueues } from '../../../src/work/queues/sweep-queues.ts'
import { putSchedule } from '../../../src/work/schedules/put-schedule.ts'
import { tickSchedules } from '../../../src/work/schedules/tick-schedules.ts'
import { configureStream } from '../../../src/events/streams/configure-stream.ts'
import { saveOffset } from '../../../src/events/streams/consumer-offsets.ts'
import { continueOffsets, listAhead } from '../../../src/events/streams/continue-offsets.ts'
import { listHorizonHolders } from '../../../src/events/streams/horizon-holders.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { readEvents } from '../../../src/events/streams/read-events.ts'
import { runRetention } from '../../../src/events/streams/retention.ts'
import { createDelivery } from '../../../src/webhooks/engine/attempt/attempt.ts'
import { drain } from '../../webhooks/delivery/support/drain.ts'
import { removeOldAttempts } from '../../../src/webhooks/registry/attempt-retention.ts'
import { continueScans } from '../../../src/webhooks/registry/daily-scans.ts'
import { createWebhook } from '../../../src/webhooks/registry/create-webhook.ts'
import { createNodeSender } from '../../../src/webhooks/sending/node-sender.ts'
import { createNodeSigner } from '../../../src/webhooks/signing/node-sign.ts'
import { describeOnEveryDriver } from '../contract/drivers.ts'
import { ManualJob } from '../../work/steps/support/manual-job.ts'
import { startReceiver } from '../../support/receiver.ts'
import { checkedClient } from '../../server/http/support/checked-client.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { plantTraps } from './support/traps.ts'
import { sealer } from '../../support/encryption.ts'

const ports = createSystemPorts()
const policy = { allowInsecure: true }

async function createTrappedDatabase() {
  const database = await createMigratedDatabase()
  await plantTraps(database.url)
  return database
}

it("support's searches and lists run into no trap", async () => {
  const database = await createTrappedDatabase()
  const db = createNodePostgresDb({ url: database.url })
  onTestFinished(() => db.close().then(() => database.drop()))
  const client = checkedClient(db)
  await client.stream('orders').publish({ type: 'made', tenant: 'acme', key: 'order_1', data: 1 })
  for (const search of ['Acme order 1', 'order 1']) {
    expect((await client.search(search)).byKey.events).toHaveLength(1)
    expect((await client.stream('orders').search({ search })).events).toHaveLength(1)
  }
  for (const whose of [{}, { tenant: 'acme' }])
    expect((await client.webhooks.list({ ...whose, problem: 'any' })).webhooks).toEqual([])
  expect((await client.overview()).troubledCount).toBe(0)
})

it('the jobs of an app run into no trap', async () => {
  const database = await createTrappedDatabase()
  const db = createNodePostgresDb({ url: database.url })
  const [handler, warn] = [vi.fn<() => void>(), vi.fn<() => void>()]
  const setup = { db, ports: { ...ports, log: { ...ports.log, warn } } }
  const jobs = [{ name: 'job', on: [{ stream: 'orders' }], handler }]
  const deployment = await createDeployment({ jobs, streams: [], ports, env: {} })
  const delivery = startDelivery({ ...setup, settings: readSettings({}), sealer })
  const running = await startJobs({ ...setup, notifier: delivery.notifier, deployment })
  await publishEvents(db, 'orders', [{ type: 'made', dataText: '1' }])
  await vi.waitFor(() => expect(handler).toHaveBeenCalled(), 20_000)
  await Promise.all([running.stop(), delivery.stop({ withinMs: 5_000 })])
  const client = checkedClient(db)
  const { id } = await client.queue('job').send({ data: 1 })
  for (const filter of [
    {},
    { key: 'k' },
    { tenant: 't' },
    { contains: 'x' },
    { job: undefined, contains: 'x' },
    { job: undefined, contains: 'x', state: 'failed' as const },
  ])
    await client.runs({ job: 'job', ...filter })
  for (const label of [{}, { key: 'k' }, { tenant: 't' }])
    for (const state of [undefined, 'running', 'failed'] as const)
      await client.job('job').list({ ...label, state })
  await listJobRuns(db, 'job')
  await readResults(db, [{ job: 'job', id, dedupeKey: null, tenant: null, wantsWake: true }])
  const routed = { ...deployment, routings: new Map([['job', '']]) }
  const code = { deployment: routed, job: 'job', ports, isServerless: false, runsJobs: false }
  const question = { dedupeKey: 'k', through: '1', isOver: () => false }
  await mayGiveKey(db, db, { ...code, skippedThrough: new Map() }, question)
  await Promise.all([client.jobs(), client.job('job').get(id), client.job('job').steps(id)])
  const job = client.job('job')
  await Promise.all([job.activity('day'), job.failures(), client.runs({ stream: 'orders', offset: 1 })])
  await runQuery(
    db,
    sql`update millrace.messages set attempts = 1, last_error = 'down' where id = ${id}::bigint`,
  )
  for (const state of ['retrying', 'failed'] as const) await job.retryFailures({ state, pattern: 'down' })
  // so many that they are estimated
  await runQuery(
    db,
    sql`with runs as (
        insert into millrace.runs (id, queue_id, state, ended_at)
        select n, q.id, 'succeeded', now() from millrace.queues q, generate_series(1001, 31000) n)
      insert into millrace.events (stream_id, "offset", type, data, published_at)
      select s.id, n, 't', '1', now() from millrace.streams s, generate_series(1001, 11000) n where s.name = 'orders'`,
  )
  expect((await client.activity('hour')).runs.estimated).toBe(true)
  await client.job('job').cancel(id)
  await client.job('job').cancelAll({ key: 'k' })
  await retireDeployment(db, (await listDeployments(db, 1))[0]!.id)
  expect(await declaredJobs(db)).toMatchObject([{ text: '0 jobs declared; nobody handles job any more' }])
  await stuck(db)
  expect(await forgottenWaits(db)).toEqual([])
  expect(await checkRecent(db, 'none')).toEqual([])
  expect(await brokenSchemas(db)).not.toContainEqual(expect.objectContaining({ level: 'warn' }))
  expect(warn.mock.calls).toEqual([])
  await db.close()
  await database.drop()
})

it('runs and their steps run into no trap', async () => {
  const database = await createTrappedDatabase()
  const db = createNodePostgresDb({ url: database.url })
  const job = await ManualJob.create(db, async ({ step }) => {
    const strict = sql`set transaction isolation level serializable; set local lock_timeout = '1min'`
    await step.transaction('book', async (tx) => void (await tx.execute(strict)))
    return step.waitFor('go')
  })
  const { id, error } = await job.start({ key: 'k' })
  expect(error).toBeNull()
  expect(await job.queue.update(id, { data: 1 })).toBe(false)
  await job.signal(id, 'go')
  const done = await job.claim()
  await ackAndLease(db, job.name, done, { limit: 1 }, [{ text: '1', durationMs: 1 }])
  expect([await job.get(id), await job.cancel(id), await job.retry(id)]).toMatchObject([
    { result: 1 },
    false,
    false,
  ])
  for (const error of [giveUp('no'), new Error('no')]) {
    job.run = () => Promise.reject(error)
    expect(await job.start({ maxAttempts: 1 })).toMatchObject({ state: 'failed' })
  }
  await db.close()
  await database.drop()
})

it('the traps catch a statement that names a function or an operator alone', async () => {
  const database = await createTrappedDatabase()
  const db = createNodePostgresDb({ url: database.url })
  for (const statement of [sql`select unnest('{a}'::text[])`, sql`select 1::integer * interval '1 s'`])
    await expect(db.drizzle.execute(statement)).rejects.toMatchObject({ cause: { message: /^trap: / } })
  await db.close()
  await database.drop()
})

describeOnEveryDriver(
  'what is planted on the search path',
  (given, { capabilities }) => {
    it('is run by no statement of ours: publishing, reading, delivering, working, and what recurs', async () => {
      await plantTraps(given().url)
      const trapped = given().another()
      await expect(trapped.drizzle.execute(sql`select unnest('{a}'::text[])`)).rejects.toThrow()
      const receiver = await startReceiver()
      const sender = createNodeSender({ policy })
      const delivery = createDelivery({ sender, createSigner: createNodeSigner, sealer, ports })
      await createWebhook(trapped, { stream: 's', url: receiver.url, scheduleMs: [0, 0] }, { sealer, policy })
      receiver.answerNext({ status: 500 })
      const event = { type: 'a', key: 'k', dataText: '1' }
      const { offsets } = await publishEvents(trapped, 's', [event, event], { idempotencyKey: 'once' })
      await vi.waitFor(
        async () => {
          await drain({ db: trapped, ports, delivery, environment: null, budgetMs: 5_000 })
          expect(receiver.requests).toHaveLength(3)
        },
        { timeout: 20_000 },
      )
      expect((await readEvents(trapped, 's', { types: ['a'] })).events).toHaveLength(2)
      await saveOffset(trapped, { stream: 's', consumer: 'c' }, offsets[0]!)
      await configureStream(trapped, 's', { count: 1, ageMs: 1_000 })
      await sendMessages(trapped, 'q', [{ dataText: '1', key: 'k' }])
      const { messages } = await claimMessages(trapped, 'q')
      expect(await ackMessages(trapped, 'q', messages)).toEqual([true])
      await putSchedule(trapped, 'each', {
        target: { kind: 'stream', name: 's' },
        type: 'a',
        everyMs: 100,
        dataText: '1',
      })
      await tickSchedules(trapped, ports)
      await tryAcquireLock(trapped, 'l', { ttlMs: 1_000 })
      await drain({ db: trapped, ports, delivery, environment: null, budgetMs: 60_000, cause: 'cron' })
      await runRetention(trapped, ports)
      await removeOldAttempts(trapped, { maxPerWebhook: 1 })
      await continueScans(trapped)
      await sweepQueues(trapped)
      await purgeLocks(trapped)
      await listHorizonHolders(trapped)
      await listWorkers(trapped)
      await findUnattendedJobs(trapped)
      await findDroppedJobs(trapped)
      await listAhead(trapped)
      expect(await continueOffsets(trapped)).toBeNull()
      expect(await missingGrants(trapped)).toEqual([])
      await assertMigrated(trapped, await readMigrationFiles())
      if (capabilities.interactiveTx) await adoptEnvironment(trapped, { environment: 'mine' })
      await sender.close()
      await receiver.close()
      await trapped.close()
    }, 120_000)
  },
  { needs: ['sessions'] },
)
