import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { withMillrace } from '../../../src/app/adapters/cloudflare.ts'
import { serverless } from '../../../src/app/adapters/node-serverless.ts'
import { runCron } from '../../../src/app/adapters/vercel-routes.ts'
import type { App } from '../../../src/app/entries/node-app.ts'
import { environmentOf } from '../../../src/app/lifecycle/not-live.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import type { Log } from '../../../src/base/ports/ports.ts'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { runRetention } from '../../../src/events/streams/retention.ts'
import { appWith } from '../../app/support/apps.ts'
import { run } from '../../cli/support/run.ts'
import { createInvocation, hostedApp, stubEnvs } from '../../app/adapters/support/host.ts'
import { ignoreIdleConnections } from '../../app/adapters/support/vercel.ts'
import { appSettings } from '../../support/main-job.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { host, remoteDatabase } from './support/remote-database.ts'

const dayMs = 86_400_000
const ofProduction = { crons: ['report'], days: 30 }
const ofBranch = { crons: [], days: 1 }
afterEach(() => void vi.unstubAllEnvs().unstubAllGlobals())

/** Production's code, or that of a branch, which drops the cron and shortens the retention. */
function declare(app: App, name: 'production' | 'branch', ran: string[] = []) {
  const orders = app.stream('orders', { retention: { ageMs: (name === 'branch' ? 1 : 30) * dayMs } })
  if (name === 'production') app.job('report', { cron: '0 0 29 2 *' }, () => {})
  else app.job('added', { on: orders.on('placed') }, () => void ran.push('added'))
  return { app, orders, mail: app.job('mail', {}, () => void ran.push(name)) }
}

async function stored(DATABASE_URL: string): Promise<object> {
  const { store } = appWith({ DATABASE_URL })
  const { rows } = await store.db.drizzle.execute(
    'select name from millrace.schedules where next_at is not null',
  )
  const { retention } = (await store.stream('orders').info())!
  return { crons: rows.map(({ name }) => name), days: retention.ageMs! / dayMs }
}

function recordWarnings(): { log: Log; warnings: string[] } {
  const warnings: string[] = []
  return { warnings, log: { ...silentLog, warn: (_facts, message) => void warnings.push(message) } }
}

const remoteUrl = async (): Promise<string> => remoteDatabase(await createMigratedDatabase())

/** An environment on Railway, with a copy of production's variables. */
function onRailway(name: string): Record<string, string> {
  return { MILLRACE_ENVIRONMENT: 'production', RAILWAY_ENVIRONMENT_NAME: name, RAILWAY_DEPLOYMENT_ID: name }
}

it("J5: on Railway, a pull request with production's variables leaves its jobs and crons alone", async () => {
  const DATABASE_URL = await remoteUrl()
  await run(['adopt', '--keep-identity', '--environment', 'production'], { env: { DATABASE_URL } })
  const ran: string[] = []
  const live = declare(appWith({ DATABASE_URL, ...onRailway('main') }), 'production', ran)
  await runtimeOf(live.app).ready()
  const preview = declare(appWith({ DATABASE_URL, ...onRailway('shop-pr-7') }), 'branch', ran)
  await preview.mail.send(null)
  await runtimeOf(preview.app).drainAll(10_000)
  await preview.app.start()
  expect([await stored(DATABASE_URL), ran]).toEqual([ofProduction, []])
  await live.app.start()
  await expect.poll(() => ran).toEqual(['production'])
})

describe("a developer's machine", () => {
  it.each([
    [{ NODE_ENV: 'development' }, 'dev-or-preview'],
    [{ NODE_ENV: 'development', MILLRACE_ENVIRONMENT: 'production' }, 'dev-or-preview'],
    [{ npm_lifecycle_event: 'start:dev' }, 'dev-or-preview'],
    [{ VERCEL: '1', VERCEL_ENV: 'production' }, 'dev-or-preview'],
    [{ IS_PULL_REQUEST: 'true', RENDER_GIT_COMMIT: 'abc' }, 'dev-or-preview'],
    [{ HEROKU_PR_NUMBER: '7' }, 'dev-or-preview'],
    [onRailway('shop-pr-7'), 'dev-or-preview'],
    [onRailway('pr-7'), 'dev-or-preview'],
    [onRailway('pr-7-0a1b2c3'), 'dev-or-preview'],
    [onRailway('pr-de58cb-7'), 'dev-or-preview'],
    [{ ...onRailway('fix/totals'), RAILWAY_GIT_PR_NUMBER: '7' }, 'dev-or-preview'],
    [{ ...onRailway('pr-7'), DATABASE_URL: 'postgres://app@postgres.railway.internal/app' }, 'production'],
    [{ ...onRailway('production'), RAILWAY_GIT_PR_NUMBER: '7' }, 'production'],
    [onRailway('main'), 'production'],
    [onRailway('gdpr-2'), 'production'],
    [onRailway('pr-agency'), 'production'],
    [{ RAILWAY_ENVIRONMENT_NAME: 'prod' }, null],
    [{ NODE_ENV: 'development', MILLRACE_ENVIRONMENT: 'staging' }, 'staging'],
    [{ NODE_ENV: 'development', RAILWAY_DEPLOYMENT_ID: 'abc' }, null],
    [{ NODE_ENV: 'development', DATABASE_URL: 'postgres://app@localhost/app' }, null],
    [{ NODE_ENV: 'development', DATABASE_URL: 'postgres://app@db/app' }, null],
    [{ NODE_ENV: 'production', npm_lifecycle_event: 'dev' }, null],
    [{ IS_PULL_REQUEST: 'false' }, null],
    [{ VERCEL: '1', VERCEL_ENV: 'production', MILLRACE_DEPLOYMENT: 'abc' }, 'production'],
  ])('J5: with %j, the environment is %s', (variables, expected) => {
    const env = { DATABASE_URL: `postgres://app@${host}/app`, ...variables }
    expect(environmentOf({ env }, readSettings(env))).toBe(expected)
  })

  it('J5: works on a remote database until a deployed app has run there, and then says what to do', async () => {
    const DATABASE_URL = await remoteUrl()
    const ran: string[] = []
    const warn = vi.fn<(facts: object, message: string) => void>()
    const develop = (name: 'production' | 'branch') =>
      declare(appWith({ DATABASE_URL, NODE_ENV: 'development' }, { log: { ...silentLog, warn } }), name, ran)
    const early = develop('production')
    await early.app.start()
    await early.mail.send(null)
    await expect.poll(() => ran).toEqual(['production'])
    await early.app.close()

    await runtimeOf(declare(appWith({ DATABASE_URL }), 'production').app).ready()
    const late = develop('branch')
    const { id } = await late.mail.send(null)
    await runtimeOf(late.app).drainAll(10_000)
    await late.app.start()
    expect(await stored(DATABASE_URL)).toEqual(ofProduction)
    expect(await late.mail.get(id)).toMatchObject({ state: 'queued' })

    const [, advice = ''] = /run `millrace (adopt .*?)`/.exec(warn.mock.calls.join()) ?? []
    expect(await run(advice.split(' '), { env: { DATABASE_URL } })).toMatchObject({ code: 0 })
    await expect.poll(() => ran).toEqual(['production', 'branch'])
    expect(await stored(DATABASE_URL)).toEqual(ofBranch)
  })

  it("J5: a development server isn't told to name production's database, which would stop production", async () => {
    const DATABASE_URL = await remoteUrl()
    await runtimeOf(declare(appWith({ DATABASE_URL }), 'production').app).ready()
    const error = vi.fn<(facts: object, message: string) => void>()
    const app = appWith({ DATABASE_URL, NODE_ENV: 'development' }, { log: { ...silentLog, error } })
    await declare(app, 'branch').app.start()
    await expect.poll(() => error.mock.calls.join()).toContain("counts as production's")
    expect(error.mock.calls.join()).not.toContain('--environment production')
  })

  it("J5: a process that looks like a deploy deletes nothing that production's running code keeps", async () => {
    const database = await createMigratedDatabase()
    onTestFinished(() => database.drop())
    const start = async (name: 'production' | 'branch') => {
      // as in another process: a second start in this one would be a hot reload, which stops the first
      Reflect.deleteProperty(globalThis, Symbol.for('millrace.started'))
      const declared = declare(appWith({ DATABASE_URL: database.url }), name)
      await declared.app.start()
      return declared
    }
    const production = await start('production')
    await production.orders.publish({ type: 'paid', data: 1 })
    const { db } = appWith({ DATABASE_URL: database.url }).store
    const count = async (table: string) =>
      (await db.drizzle.execute(`select from millrace.${table}`)).rows.length
    const cleanUp = () => runRetention(db, createSystemPorts())
    await expect.poll(() => count('workers')).toBe(1)
    await cleanUp()
    await db.drizzle.execute(`update millrace.horizon_marks set at = at - interval '48 hours'`)
    const branch = await start('branch')
    expect(await stored(database.url)).toEqual(ofBranch)
    expect(await cleanUp()).toEqual({ deleted: 0, nextDueInMs: 60_000 })
    expect(await count('events')).toBe(1)
    // so it was a deploy after all
    await production.app.close()
    await expect.poll(() => cleanUp().then(() => count('events'))).toBe(0)
    await branch.app.close()
  })

  it("J5: nor does a stream's first retention apply while production's code has none", async () => {
    const database = await createMigratedDatabase()
    onTestFinished(() => database.drop())
    const start = async (options: object) => {
      Reflect.deleteProperty(globalThis, Symbol.for('millrace.started'))
      const app = appWith({ DATABASE_URL: database.url })
      const orders = app.stream('orders', options)
      app.job('ship', {}, () => {})
      await app.start()
      return { app, orders }
    }
    const production = await start({})
    await production.orders.publishMany([1, 2, 3].map((data) => ({ type: 'paid', data })))
    const { db } = appWith({ DATABASE_URL: database.url }).store
    await expect
      .poll(async () => (await db.drizzle.execute('select from millrace.workers')).rows)
      .toHaveLength(1)
    const branch = await start({ retention: { count: 1 } })
    const left = async () => (
      await runRetention(db, createSystemPorts()),
      (await branch.orders.read()).events
    )
    expect(await left()).toHaveLength(3)
    await production.app.close()
    await expect.poll(left).toHaveLength(1)
    await branch.app.close()
  })

  it('J5: a script without an id leaves the declarations of a deploy that has one', async () => {
    const DATABASE_URL = await remoteUrl()
    await runtimeOf(declare(appWith({ DATABASE_URL, MILLRACE_DEPLOYMENT: '1' }), 'production').app).ready()
    const script = declare(appWith({ DATABASE_URL }), 'branch')
    await script.mail.send(null)
    await script.app.close()
    expect(await stored(DATABASE_URL)).toEqual(ofProduction)
  })
})

describe('on Cloudflare', () => {
  /** Versions of a Worker, of which the queue only calls the one that is deployed. */
  async function createWorker(more: object = {}) {
    const DATABASE_URL = await remoteUrl()
    const [ran, due, context] = [[] as string[], [] as unknown[], createInvocation()]
    const { log, warnings } = recordWarnings()
    const send = async (body: unknown, { delaySeconds = 0 } = {}) => delaySeconds > 0 || due.push(body)
    function upload(name: 'production' | 'branch', id: string = name) {
      const { app, mail, orders } = declare(hostedApp({ log }), name, ran)
      const env = {
        ...appSettings,
        DATABASE_URL,
        CF_VERSION_METADATA: { id },
        MILLRACE_QUEUE: { send },
        ...more,
      }
      const write = async () =>
        Response.json([await orders.publish({ type: 'placed', data: 1 }), await mail.send(null)])
      const worker = withMillrace(app, { fetch: write })
      return {
        fetch: (url: string) => worker.fetch(new Request(url), env, context).finally(context.ended),
        cron: () => worker.scheduled({ cron: '17 3 * * *' }, env, context).finally(context.ended),
        async consume() {
          while (due.length > 0)
            await worker.queue(
              { queue: 'wakes', messages: due.splice(0).map((body) => ({ body })) },
              env,
              context,
            )
          await context.ended()
        },
      }
    }
    return { upload, ran, warnings, url: DATABASE_URL, stored: () => stored(DATABASE_URL) }
  }

  it('J3, J5: a deploy takes over with its first wake, and its new job gets the events that came before', async () => {
    const worker = await createWorker()
    await worker.upload('production').cron()
    await worker.upload('branch').fetch('https://shop.test/')
    expect(await worker.stored()).toEqual(ofProduction)
    // as if the statement that notes the first request had waited for a connection
    await appWith({ DATABASE_URL: worker.url }).store.db.drizzle.execute(
      `update millrace.events set published_at = published_at - interval '2 seconds'`,
    )
    await worker.upload('branch').consume()
    expect([await worker.stored(), worker.ran.toSorted()]).toEqual([ofBranch, ['added', 'branch']])
  })

  it('J5: without a queue, a version at its own address takes no job, even with the same declarations', async () => {
    const worker = await createWorker({ MILLRACE_QUEUE: undefined })
    const live = worker.upload('production')
    await live.cron()
    await worker.upload('branch').fetch('https://fix-shop.acme.workers.dev/')
    await worker.upload('production', 'other').fetch('https://0a1b2c3d-shop.acme.workers.dev/')
    expect([await worker.stored(), worker.ran]).toEqual([ofProduction, []])
    await worker.upload('production').fetch('https://my-shop.acme.workers.dev/')
    expect(worker.ran).toEqual(['production', 'production', 'production'])
  })

  it('J5: a version that only assumes to be live says so, and the cron deletes nothing by its retention', async () => {
    const worker = await createWorker({ MILLRACE_QUEUE: undefined })
    const live = worker.upload('production')
    await live.cron()
    await live.fetch('https://shop.test/')
    await live.cron()
    expect(worker.warnings).toEqual([])
    await worker.upload('branch').fetch('https://preview.shop.test/')
    expect(worker.warnings).toEqual([
      expect.stringContaining('has shortened the retention'),
      expect.stringContaining('set MILLRACE_QUEUE or MILLRACE_PUBLIC_URL'),
    ])
    const { drizzle } = appWith({ DATABASE_URL: worker.url }).store.db
    await drizzle.execute(`update millrace.horizon_marks set at = at - interval '48 hours'`)
    // the first one learns that it was replaced, and the second one begins to wait
    await live.cron()
    await live.cron()
    await drizzle.execute(`update millrace.deployments set alone_since = alone_since - interval '30 seconds'`)
    await live.cron()
    expect(await worker.stored()).toEqual(ofProduction)
    expect((await drizzle.execute('select from millrace.events')).rows).toHaveLength(2)
  })

  it('J5: without a queue and the id of its version, a version that runs jobs says what to add', async () => {
    const worker = await createWorker({ MILLRACE_QUEUE: undefined, CF_VERSION_METADATA: undefined })
    await worker.upload('production').cron()
    await worker.upload('production').fetch('https://0a1b2c3d-shop.acme.workers.dev/')
    expect(worker.warnings).toEqual([expect.stringContaining('CF_VERSION_METADATA')])
  })

  it('J1, J5: in a development build, an edit removes a job, but not in the database of production', async () => {
    const worker = await createWorker()
    async function edit(name: 'production' | 'branch'): Promise<object> {
      vi.stubEnv('NODE_ENV', 'development')
      const loaded = worker.upload(name, 'the same')
      await loaded.fetch('http://localhost:5173/')
      await loaded.consume()
      vi.unstubAllEnvs()
      return worker.stored()
    }
    expect([await edit('production'), await edit('branch')]).toEqual([ofProduction, ofBranch])
    await worker.upload('production').cron()
    worker.ran.length = 0
    expect([await edit('branch'), worker.ran]).toEqual([ofProduction, []])
  })
})

type Call = (id: string, isLive: boolean, waitUntil: (work: Promise<unknown>) => void) => void

const onVercel: Call = (id, isLive, waitUntil) => {
  stubEnvs({ VERCEL_REGION: 'iad1', VERCEL_ENV: 'production', VERCEL_PROJECT_PRODUCTION_URL: 'shop.test' })
  vi.stubEnv('VERCEL_DEPLOYMENT_ID', id)
  const headers = { host: isLive ? 'shop.test' : `shop-${id}.vercel.app` }
  vi.stubGlobal(Symbol.for('@vercel/request-context'), { get: () => ({ waitUntil, headers }) })
}

const onNetlify: Call = (id, published, waitUntil) => {
  const deploy = { context: 'production', id, published }
  vi.stubGlobal('Netlify', { context: { waitUntil, deploy, site: { url: 'https://shop.test' } } })
}

it.each([
  ['Vercel', onVercel],
  ['Netlify', onNetlify],
])(
  'J5: on %s, a production build only takes over when it is promoted, or rolled back to',
  async (_, call) => {
    const DATABASE_URL = await remoteUrl()
    stubEnvs({ ...appSettings, DATABASE_URL })
    ignoreIdleConnections()
    const [ran, rung] = [[] as string[], [] as string[]]
    vi.stubGlobal(
      'fetch',
      async (url: string) => (rung.push(String(url).split('#')[0]!), Response.json({}, { status: 202 })),
    )
    async function request(name: 'production' | 'branch', isLive: boolean): Promise<object> {
      const { waitUntil, ended } = createInvocation()
      call(name, isLive, waitUntil)
      await declare(hostedApp(), name, ran).mail.send(null)
      await ended()
      return stored(DATABASE_URL)
    }
    await request('production', true)
    expect(await request('branch', false)).toEqual(ofProduction)
    expect([ran, rung]).toEqual([['production'], ['https://shop.test/millrace/doorbell']])
    expect(await request('branch', true)).toEqual(ofBranch)
    expect(await request('production', true)).toEqual(ofBranch)
    await appWith({ DATABASE_URL }).store.db.drizzle.execute(
      `update millrace.deployments set alone_since = alone_since - interval '30 seconds'`,
    )
    expect(await request('production', false)).toEqual(ofBranch)
    expect(await request('production', true)).toEqual(ofProduction)
  },
)

it('J5: on Vercel, a staged deployment leaves its cron to the one at the production domain', async () => {
  const DATABASE_URL = await remoteUrl()
  stubEnvs({ ...appSettings, DATABASE_URL, CRON_SECRET: 'random\n' })
  async function cron(name: 'production' | 'branch', atDomain: string | null): Promise<object> {
    const live = hostedApp()
    const env = { ...appSettings, DATABASE_URL, VERCEL_DEPLOYMENT_ID: atDomain }
    runtimeOf(live).setHost(() => ({ env, waitUntil: undefined }))
    vi.stubGlobal('fetch', async (url: string, init: RequestInit) =>
      atDomain === null ? new Response(null, { status: 401 }) : live.fetch(new Request(url, init)),
    )
    onVercel(name, false, () => {})
    const request = new Request('https://shop.test/', { headers: { authorization: 'Bearer random' } })
    const { app } = declare(hostedApp(), name)
    expect((await runCron(runtimeOf(app), request)).status).toBe(204)
    return stored(DATABASE_URL)
  }
  expect(await cron('production', null)).toEqual(ofProduction)
  expect(await cron('branch', 'production')).toEqual(ofProduction)
  expect(await cron('branch', 'branch')).toEqual(ofBranch)
})

it('J5: on an unknown platform, new declarations say how to keep previews out, until the environment has a name', async () => {
  stubEnvs({ ...appSettings, DATABASE_URL: await remoteUrl(), MILLRACE_ALLOW_INSECURE_TARGETS: '0' })
  const { log, warnings } = recordWarnings()
  async function request(name: 'production' | 'branch'): Promise<void> {
    const { app, mail } = declare(hostedApp({ log }), name)
    await serverless(app).wrap(() => mail.send(null))()
  }
  await request('production')
  await request('production')
  expect(warnings).toEqual([expect.stringContaining('set MILLRACE_ENVIRONMENT')])
  vi.stubEnv('MILLRACE_ENVIRONMENT', 'production')
  await request('branch')
  expect(warnings).toHaveLength(1)
})
