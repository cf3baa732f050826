import { hostname } from 'node:os'
import { sql } from 'drizzle-orm'
import pg from 'pg'
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { findUnattendedJobs } from '../../../src/admin/health/unattended-jobs.ts'
import { listWorkers } from '../../../src/admin/health/workers.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import type { App } from '../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { version } from '../../../src/base/api/version.ts'
import type { ListedWorker } from '../../../src/base/api/worker.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { stalls } from '../../../src/admin/findings/state-findings.ts'
import { createClient } from '../../../src/client/client.ts'
import { adoptEnvironment } from '../../../src/postgres/db/adopt-environment.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { startDelivery, type RunningDelivery } from '../../../src/runtime/node/start-delivery.ts'
import { createDeployment } from '../../../src/work/jobs/deployment.ts'
import { sendMessages } from '../../../src/work/queues/send-messages.ts'
import { appWith, rootKey } from '../../app/support/apps.ts'
import { run } from '../../cli/support/run.ts'
import { asleep } from '../../runtime/node/support/asleep.ts'
import { startIdleProcess } from '../../runtime/node/support/idle-process.ts'
import { copyDatabase } from '../../support/database.ts'
import { startMillraceProcess } from '../../support/millrace-process.ts'
import { hasPgBouncer, startPgBouncer } from '../../support/pgbouncer.ts'
import { createRuntimeRole, type RuntimeRole } from '../../support/runtime-role.ts'
import { sealer } from '../../support/encryption.ts'

const minute = 60_000
const patience = { timeout: 30_000 }

/** Workers have the runtime role, and `reader` is that role looking at the owner's sessions, too. */
let role: RuntimeRole
let reader: Db
beforeEach(async () => {
  role = await createRuntimeRole()
  reader = createNodePostgresDb({ url: role.url })
  // after the apps of the test have closed
  onTestFinished(() => role.drop())
})
afterEach(() => reader.close())

const list = (): Promise<ListedWorker[]> => listWorkers(reader)
const names = async (): Promise<string[]> => (await list()).map(({ name }) => name)
const unattended = async (): Promise<string[]> => (await findUnattendedJobs(reader)).map(({ name }) => name)
const drain = (app: App): Promise<unknown> => runtimeOf(app).drainAll(30_000)

async function asOwner(text: string, url = role.ownerUrl): Promise<Record<string, unknown>[]> {
  const client = new pg.Client(url)
  await client.connect()
  return client
    .query(text)
    .then(({ rows }) => rows)
    .finally(() => client.end())
}

function appOf(jobs: string[], env: object = {}, name = 'shop'): App {
  const app = appWith({ DATABASE_URL: role.url, MILLRACE_ROOT_KEY: rootKey, ...env }, { name })
  for (const job of jobs) app.job(job, {}, () => {})
  return app
}

/** What a web process does: it stores the declarations, and runs nothing. */
async function declare(names: string[], name = 'shop'): Promise<void> {
  const jobs = names.map((job) => ({ name: job, handler() {} }))
  await (
    await createDeployment({ name, jobs, streams: [], env: {}, ports: createSystemPorts() })
  ).sync(reader)
}

function forwarder(
  env: Record<string, string> = {},
  url = role.url,
): RunningDelivery & { end(): Promise<void> } {
  const settings = readSettings(env)
  const db = createNodePostgresDb({ url, environment: settings.environment })
  const running = startDelivery({ db, settings, sealer, ports: createSystemPorts() })
  let ended: Promise<void> | undefined
  const end = (): Promise<void> => (ended ??= running.stop({ withinMs: 100 }).then(() => db.close()))
  onTestFinished(end)
  return { ...running, end }
}

describe('O1: the list of workers', () => {
  it('has a started app under the name of its attempts, until it closes', async () => {
    const app = appOf(['mail'], { MILLRACE_DEPLOYMENT: 'v7' })
    const job = app.job('bill', {}, () => {})
    await app.start()
    const { id } = await job.send()
    await expect.poll(() => job.get(id), patience).toMatchObject({ state: 'succeeded' })
    const url = 'http://app.test/millrace'
    const fetch: typeof globalThis.fetch = (...request) => app.fetch(new Request(...request))
    const client = createClient({ url, key: rootKey, fetch })
    const worker = {
      ...{ name: (await job.get(id))!.worker, kind: 'app', state: 'listening', host: hostname(), version },
      ...{ app: 'shop', deployment: 'v7', jobs: ['bill', 'mail'] },
      ...{ startedAt: expect.stringMatching(/Z$/), lastSeenAt: expect.stringMatching(/Z$/) },
    }
    await expect.poll(() => client.workers(), patience).toEqual([worker])
    const options = { env: { MILLRACE_URL: url, MILLRACE_KEY: rootKey }, fetch }
    expect((await run(['workers'], options)).out).toMatch(
      /\napp:\S+ +listening +\S+Z +\S+ +shop +v7 +bill, mail\n$/,
    )
    expect(JSON.parse((await run(['workers', '--json'], options)).out)).toEqual(worker)
    await app.close()
    expect(await asOwner('select from millrace.workers')).toEqual([])
  })

  it('drops a forwarder of another role that is killed, and the next start removes its row', async () => {
    const env = { DATABASE_URL: role.ownerUrl, MILLRACE_ROOT_KEY: rootKey }
    const killed = startMillraceProcess({ args: ['forward'], env })
    onTestFinished(killed.kill)
    await expect
      .poll(list, { timeout: minute })
      .toMatchObject([{ kind: 'forwarder', state: 'listening', jobs: [] }])
    await killed.kill()
    await expect.poll(list, patience).toEqual([])
    await forwarder().notifier.waitFor('listening')
    expect(await asOwner('select from millrace.workers')).toHaveLength(1)
  })

  it('has a process once after it has reconnected, even if a failover has lost its row', async () => {
    await forwarder().notifier.waitFor('listening')
    const before = await names()
    expect(before).toHaveLength(1)
    await asOwner(`delete from millrace.workers; select pg_terminate_backend(pid) from pg_locks where locktype = 'advisory'
      and mode = 'ShareLock' and database = (select oid from pg_database where datname = current_database())`)
    await expect.poll(list, patience).toMatchObject([{ name: before[0], state: 'listening' }])
  })

  it.skipIf(!hasPgBouncer)(
    'has a process behind a transaction pooler as polling, and leaves no lock there',
    async () => {
      const bouncer = await startPgBouncer(role.ownerUrl)
      onTestFinished(() => bouncer.close())
      const running = forwarder({}, bouncer.through(role.ownerUrl))
      await expect.poll(list, patience).toMatchObject([{ state: 'polling' }])
      await running.end()
      expect(await list()).toEqual([])
    },
  )

  it('renews a process that polls only when it polls, and drops it when it is overdue', async () => {
    const env = { MILLRACE_LISTEN: '0', MILLRACE_POLL_MIN_MS: '600000', MILLRACE_POLL_MAX_MS: '600000' }
    const { world, door, pass, quiet, close } = await startIdleProcess(env)
    onTestFinished(close)
    await pass(3 * minute)
    await quiet()
    const left = `select from millrace.workers where polls_until > seen_at + interval '11 minutes'`
    expect(await world.sql(left)).toHaveLength(1)
    await world.sql(`update millrace.workers set polls_until = now()`)
    const asked = door.statements.length
    await pass(minute)
    expect([door.statements.slice(asked), await listWorkers(world.db)]).toEqual([[], []])
    await pass(10 * minute)
    await quiet()
    expect(await listWorkers(world.db)).toMatchObject([{ state: 'polling' }])
  })

  it('has a process that sleeps until it is overdue, or another one with its jobs starts on its host', async (test) => {
    const { world } = await asleep(test)
    await expect.poll(() => listWorkers(world.db), patience).toMatchObject([{ state: 'sleeping' }])
    await world.sql(`update millrace.workers set sleeps_until = sleeps_until - interval '63 minutes'`)
    expect(await listWorkers(world.db)).toEqual([])
    await world.sql(
      `update millrace.workers set sleeps_until = 'infinity', seen_at = seen_at - interval '1 minute'`,
    )
    await world.sql(
      `insert into millrace.workers select (jsonb_populate_record(w, '{"name": "pool", "jobs": ["video"]}')).* from millrace.workers w`,
    )
    const successor = forwarder({}, world.url)
    await successor.notifier.waitFor('listening')
    expect(await listWorkers(world.db)).toMatchObject([
      { state: 'listening' },
      { name: 'pool', state: 'sleeping' },
    ])
    await successor.end()
  })

  it("has none of the original's in a copy, before and after it is adopted", async () => {
    const app = appOf(['bill'])
    await drain(app)
    await app.close()
    await asOwner(`select millrace.note_worker(
      '{"name":"forwarder:vm:0","version":"","jobs":[],"sleepsForMs":3600000}', null)`)
    expect(await list()).toHaveLength(2)
    await reader.close()
    const copy = await copyDatabase(role.ownerUrl)
    const db = createNodePostgresDb({ url: copy.url })
    onTestFinished(() => db.close().then(() => copy.drop()))
    expect(await listWorkers(db)).toEqual([])
    await adoptEnvironment(db, { environment: 'preview' })
    expect(await asOwner('select from millrace.workers', copy.url)).toEqual([])
  })

  it('only has a process while the database belongs to its environment', async () => {
    await forwarder({ MILLRACE_ENVIRONMENT: 'preview' }).notifier.waitFor('listening')
    await drain(appOf(['bill'], { MILLRACE_ENVIRONMENT: 'preview' }))
    expect(await list()).toEqual([])
    const owner = createNodePostgresDb({ url: role.ownerUrl })
    onTestFinished(() => owner.close())
    await adoptEnvironment(owner, { environment: 'preview' })
    await expect.poll(list, patience).toMatchObject([{ kind: 'forwarder', state: 'listening' }])
    await adoptEnvironment(owner, { environment: 'production' })
    await expect.poll(list, patience).toEqual([])
  })

  it("says when an app's drains last ran, and no drain waits for another that writes it", async () => {
    const app = appOf([], { MILLRACE_DEPLOYMENT: 'v7' })
    const job = app.job('bill', {}, () => {})
    const { id } = await job.send()
    await drain(app)
    await expect.poll(() => job.get(id), patience).toMatchObject({ state: 'succeeded' })
    const name = (await job.get(id))!.worker
    expect(await list()).toMatchObject([
      { name, kind: 'drain', state: null, deployment: 'v7', jobs: ['bill'] },
    ])
    const old = '2020-01-01T00:00:00'
    await asOwner(`update millrace.workers set seen_at = '${old}Z'`)
    await reader.transaction(async (tx) => {
      const note = JSON.stringify({ name, version, jobs: [] })
      await runQuery(tx, sql`select millrace.note_worker(${note}::text::json, null)`)
      await drain(app)
    })
    await asOwner(`update millrace.workers set seen_at = '${old}Z'`)
    await drain(app)
    expect((await list())[0]!.lastSeenAt).not.toContain(old)
  })

  it('forgets the drains of replaced declarations after a day, but not those of an idle app', async () => {
    await drain(appOf(['bill']))
    await drain(appOf(['index'], {}, 'search'))
    await asOwner(`update millrace.workers set seen_at = now() - interval '25 hours'`)
    await drain(appOf(['bill', 'mail']))
    expect((await list()).map(({ jobs }) => jobs)).toEqual([['bill', 'mail'], ['index']])
  })
})

describe('O1: doctor', () => {
  const warnings = async (): Promise<string[]> =>
    (await stalls(reader)).filter(({ level }) => level !== 'ok').map(({ text }) => text)

  it('says when no process has a job, and once if its runs are stalled, too', async () => {
    const app = appOf(['bill', 'mail'])
    await declare(['bill', 'mail'])
    await forwarder().notifier.waitFor('listening')
    expect(await warnings()).toEqual([expect.stringMatching(/^nobody is there for bill, mail\. /)])
    await app.start()
    await expect.poll(warnings, patience).toEqual([])
    await app.close()
    await sendMessages(reader, 'bill', [{ dataText: '1' }])
    await asOwner(`update millrace.messages set sent_at = now() - interval '1 hour';
      update millrace.queues set claimed_at = null, paused = name = 'mail'`)
    expect(await warnings()).toEqual([
      expect.stringMatching(/^stalled: job bill .* No connected process has the job/),
    ])
  })

  it("doesn't miss anybody for a serverless app that is idle, even after a deploy with a new job", async () => {
    await drain(appOf(['bill']))
    await asOwner(`update millrace.workers set seen_at = now() - interval '1 year'`)
    await declare(['bill', 'mail'])
    await declare(['index'], 'search')
    expect(await unattended()).toEqual(['index'])
  })

  it('names the jobs of an app that has moved from drains to processes, after a day', async () => {
    await drain(appOf(['bill']))
    await appOf(['bill']).start({ jobs: [] })
    await expect.poll(list, patience).toHaveLength(2)
    expect(await unattended()).toEqual([])
    await asOwner(`update millrace.workers set seen_at = now() - interval '25 hours' where kind = 'drain'`)
    expect(await unattended()).toEqual(['bill'])
  })

  it('names the jobs of an app whose process has ended', async () => {
    const app = appOf(['bill', 'mail'])
    await app.start()
    await expect.poll(list, patience).toHaveLength(1)
    expect(await unattended()).toEqual([])
    await app.close()
    expect(await unattended()).toEqual(['bill', 'mail'])
  })
})
