import { chmodSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { defineApp } from '../../../src/app/entries/node-app.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { openDatabase } from '../../../src/runtime/node/open-database.ts'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { buildProgram, type BuiltProgram } from '../../support/build-program.ts'
import { compiled } from '../../support/compiled.ts'
import { extent } from '../../support/extent.ts'
import { startMillraceProcess } from '../../support/millrace-process.ts'
import { startReceiver } from '../../support/receiver.ts'
import { untilStored, type Api } from './support/api.ts'
import {
  createMigratedPlace,
  createPlace,
  createPlaceOf,
  describeSchema,
  select,
} from './support/database.ts'
import { fill, hourMs, type Claimed } from './support/fill.ts'
import { grantAsIn, passTime, restoreRows } from './support/fixture.ts'
import { expectToGoOn } from './support/goes-on.ts'
import { declarePools } from './support/pools.ts'
import {
  checkOut,
  formats,
  lastFormat,
  runCommand,
  startServer,
  startShopOf,
  startTraffic,
  type Format,
  type Release,
} from './support/releases.ts'
import { expectShopToGoOn } from './support/runs.ts'

const timeout = 400_000
const files = await readMigrationFiles()

/** The short form has the one that is converted, and the last. */
const tried = extent<Format[]>([1, lastFormat], formats)

let present: BuiltProgram
let releases: Record<Format, Release>
beforeAll(async () => {
  present = await buildProgram()
  releases = Object.fromEntries(tried.map((format) => [format, checkOut(format)])) as typeof releases
}, timeout)
afterAll(async () => {
  await present.remove()
  for (const format of tried) releases[format].remove()
})

const start: typeof startServer = async (...args) => {
  const server = await startServer(...args)
  onTestFinished(async () => void (await server.stop()))
  return server
}

describe.each(extent([lastFormat], formats))(
  'the data folder of a `millrace dev` in format %i',
  { timeout },
  (format) => {
    it.each(extent(['postgres'], ['postgres', 'pglite']))(
      'goes on in this version, with %s (W2)',
      async (embedded) => {
        const folder = mkdtempSync(join(tmpdir(), 'millrace-format-'))
        // so that the cluster is inside it, also when root runs this
        chmodSync(folder, 0o755)
        onTestFinished(() => rmSync(folder, { recursive: true }))
        const receiver = await startReceiver()
        onTestFinished(receiver.close)
        // without a key, `dev` keeps its own in the folder
        const env = {
          MILLRACE_DATA_DIR: folder,
          MILLRACE_EMBEDDED: embedded,
          MILLRACE_ENCRYPTION_KEY: '',
        }
        const old = await start(releases[format], 'dev', env)
        const filled = await fill(old.api, receiver, format)
        await old.kill()
        const { db, close } = await openDatabase(readSettings(env), {
          log: silentLog,
          applicationName: 'formats',
        })
        await passTime(db, 2 * hourMs).finally(close)
        receiver.requests.length = 0
        receiver.answer({})
        await expectToGoOn((await start(present, 'dev', env)).api, receiver, filled)
      },
    )
  },
)

/** Publishes an event and sends a message through one server, and works the message through another. */
async function work(from: Api, to: Api, data: string): Promise<void> {
  await from('POST /streams/mixed/events', { type: 'counted', tenant: 'acme', data })
  await from('POST /queues/mixed/messages', { data })
  const { messages } = await to<Claimed>('POST /queues/mixed/claim', {})
  expect(messages).toMatchObject([{ data }])
  await to(
    'POST /queues/mixed/ack',
    messages.map(({ id, lease }) => ({ id, lease })),
  )
}

const deadlocks = 'select deadlocks::integer from pg_stat_database where datname = current_database()'

describe('a busy app of format 1', { timeout }, () => {
  it('D2: loses no transaction to the locks of the conversion, which still finishes', async () => {
    const { db, url } = await createPlaceOf(1)
    await restoreRows(db, 1)
    const traffic = await startTraffic(releases[1], { DATABASE_URL: url })
    onTestFinished(traffic.kill)
    await runCommand(present, ['migrate'], { DATABASE_URL: url })
    const { failures } = await traffic.end()
    // once it is converted, this release can't work, and fails in many ways
    expect(failures.filter((text) => /deadlock|lock_timeout/.test(text))).toEqual([])
    expect(await select(db, deadlocks)).toEqual([0])
  })
})

describe('a process of the last release, with the grants it had', { timeout }, () => {
  it("starts on this version's schema, and does every kind of work there", async () => {
    const receiver = await startReceiver()
    onTestFinished(receiver.close)
    const { db, url, addRole } = await createPlaceOf(lastFormat)
    const app = await addRole('app')
    const filled = await restoreRows(db, lastFormat, receiver.url)
    await grantAsIn(db, lastFormat, app.name)
    await migrate(db, { files })
    await runCommand(releases[lastFormat], ['migrate'], { DATABASE_URL: url })
    await expectToGoOn(
      (await start(releases[lastFormat], 'serve', { DATABASE_URL: app.url })).api,
      receiver,
      filled,
    )
  })

  it('D2: works through the migration and beside this version: no transaction fails, and each event arrives once, in order', async () => {
    const receiver = await startReceiver()
    onTestFinished(receiver.close)
    const { db, url, addRole } = await createPlace()
    const app = await addRole('app')
    await runCommand(releases[lastFormat], ['migrate', '--role', app.name], { DATABASE_URL: url })
    const old = await start(releases[lastFormat], 'serve', { DATABASE_URL: app.url })
    const webhook = {
      stream: 'mixed',
      tenant: 'acme',
      url: receiver.url,
      ordering: 'stream',
      format: 'raw',
    }
    const { id } = await old.api<{ id: string }>('POST /webhooks', webhook)
    const traffic = await startTraffic(releases[lastFormat], { DATABASE_URL: app.url })
    onTestFinished(traffic.kill)

    let count = 0
    const upgrade = { done: false }
    const started = runCommand(present, ['migrate'], { DATABASE_URL: url })
      .then(async () => expect((await traffic.end()).failures).toEqual([]))
      .then(() => start(present, 'serve', { DATABASE_URL: app.url }))
      .finally(() => (upgrade.done = true))
    // its error is reported below
    started.catch(() => {})
    while (!upgrade.done) await Promise.all([work(old.api, old.api, String(count++)), setTimeout(100)])
    const { api } = await started
    for (let round = 0; round < 25; round++) {
      await work(old.api, api, String(count++))
      await work(api, old.api, String(count++))
    }
    expect(await old.stop()).toBe(0)
    await work(api, api, String(count++))
    await untilStored(api, id, { lag: 0 })
    expect(receiver.requests.map(({ body }) => String(body))).toEqual(
      Array.from({ length: count }, (_, n) => `"${n}"`),
    )
    expect(await select(db, deadlocks)).toEqual([0])
  })
})

it("the last release delivers with this version's grants", { timeout }, async () => {
  const receiver = await startReceiver()
  onTestFinished(receiver.close)
  const { db, addRole } = await createPlaceOf(lastFormat)
  const app = await addRole('app')
  const filled = await restoreRows(db, lastFormat, receiver.url)
  await migrate(db, { files, grantTo: app.name })
  // what its drains call, for a tenant's webhook
  const pages = `select millrace.first_pages_2(array_agg(id), 10, 1000, '{}') from millrace.webhooks`
  expect(await select(app.db, pages)).toHaveLength(1)
  const { api } = await start(releases[lastFormat], 'serve', { DATABASE_URL: app.url })
  await expectToGoOn(api, receiver, filled)
})

describe('an app of the last release, with the grants it had', { timeout }, () => {
  it("continues its runs on this version's schema", async () => {
    const receiver = await startReceiver()
    onTestFinished(receiver.close)
    const { db, addRole } = await createPlaceOf(lastFormat)
    const app = await addRole('app')
    await restoreRows(db, lastFormat, receiver.url)
    await grantAsIn(db, lastFormat, app.name)
    await migrate(db, { files })
    const shop = await startShopOf(releases[lastFormat], 'after', { DATABASE_URL: app.url })
    onTestFinished(shop.kill)
    await expectShopToGoOn(shop.port, db)
  })
})

describe.each(extent<Format[]>([11], [5, 8, 11]))('a process of format %i', { timeout }, (format) => {
  it('keeps `migrate` from changing anything until it is killed, and then refuses to start', async () => {
    const { db, url } = await createPlace()
    const env = { DATABASE_URL: url }
    const release = checkOut(format)
    onTestFinished(release.remove)
    await runCommand(release, ['migrate'], env)
    const old = await start(release, 'serve', env)
    const states = (): Promise<unknown[]> => select(db, 'select o_state from millrace.present_workers()')
    await expect.poll(states).toEqual(['listening'])
    const before = await describeSchema(db)
    const advice = /older than 0\.9\.0 .* forwarder:.* Stop all old processes/
    expect(await runCommand(present, ['migrate', '--dry-run'], env)).toMatch(advice)
    await expect(runCommand(present, ['migrate'], env)).rejects.toThrow(advice)
    expect(await describeSchema(db)).toEqual(before)
    await old.kill()
    await expect.poll(states).toEqual([])
    await migrate(db, { files })
    await expect(start(release, 'serve', env)).rejects.toThrow(/NOT_MIGRATED/)
  })
})

it(
  'J1 J11: pools of this version take over from a process of the last release that runs all jobs',
  { timeout },
  async () => {
    const { db, addRole } = await createMigratedPlace()
    const role = await addRole('app')
    await grantAsIn(db, lastFormat, role.name)
    const script = compiled('test/upgrade/old-databases/support/pools-process.ts')
    const old = startMillraceProcess({
      script,
      args: [releases[lastFormat].library],
      env: { DATABASE_URL: role.url },
    })
    onTestFinished(old.kill)
    await old.said('started')
    /** Its own address keeps it from replacing the others, as a hot reload would. */
    async function startPool(name: string): Promise<ReturnType<typeof declarePools>> {
      const pool = declarePools(
        defineApp({ databaseUrl: `${role.url}?application_name=${name}`, log: silentLog }),
        name,
      )
      onTestFinished(() => pool.app.close())
      await pool.app.start({ jobs: [pool.encode, pool.store].filter((job) => job.name === name) })
      return pool
    }
    const { app } = await startPool('web')
    const upload = (): Promise<unknown> =>
      app.store
        .stream('uploads')
        .publishMany(Array.from({ length: 10 }, (_, data) => ({ type: 'uploaded', data })))
    async function ranBy(uploads: number): Promise<unknown[]> {
      const succeeded = `from millrace.runs r join millrace.queues q on q.id = r.queue_id where r.state = 'succeeded'`
      await expect
        .poll(() => select(db, `select count(*)::integer ${succeeded}`), { timeout: 60_000 })
        .toEqual([3 * uploads])
      return select(db, `select concat_ws(' ', q.name, r.result::jsonb #>> '{}') ${succeeded} order by r.id`)
    }
    await upload()
    expect(new Set(await ranBy(10))).toEqual(new Set(['encode old', 'store old', 'encode.onEnd']))
    await Promise.all([startPool('encode'), upload(), startPool('store'), upload()])
    await Promise.all([upload(), old.stop()])
    const own = ['encode encode', 'store store', 'encode.onEnd']
    expect(
      (await ranBy(40)).filter((run) => !own.includes(run as string) && !String(run).endsWith(' old')),
    ).toEqual([])
    await upload()
    expect(new Set((await ranBy(50)).slice(120))).toEqual(new Set(own))
    expect(await select(db, 'select next_at is not null from millrace.schedules')).toEqual([true])
  },
)
