import { beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { createKey } from '../../src/admin/keys/create-key.ts'
import { serverless } from '../../src/app/adapters/node-serverless.ts'
import type { App } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import { startHttp } from '../../src/runtime/node/start-http.ts'
import { createInvocation, hostedApp, stubEnvs, useSettings } from '../app/adapters/support/host.ts'
import { createTestDatabase } from '../support/database.ts'
import { appSettings } from '../support/main-job.ts'
import { createMigratedDatabase } from '../support/migrated.ts'
import { createRuntimeRole } from '../support/runtime-role.ts'
import { run, type CommandResult } from './support/run.ts'

useSettings()
// without it, every report ends with a note
beforeEach(() => stubEnvs({ PGOPTIONS: '-c idle_in_transaction_session_timeout=5min' }))
const { MILLRACE_ROOT_KEY } = appSettings

type Site = (request: Request) => Response | Promise<Response>

function doctor(site: Site, ...args: string[]): Promise<CommandResult> {
  const fetch: typeof globalThis.fetch = async (url, init) => site(new Request(url, init))
  return run(['doctor', 'https://shop.test', '--wait', '600', ...args], { env: { MILLRACE_ROOT_KEY }, fetch })
}

function shop(): App {
  const app = hostedApp({ name: 'shop' })
  app.job('mail', {}, () => {})
  return app
}

async function execute(app: App, statement: string): Promise<unknown[]> {
  return (await app.store.db.drizzle.execute(statement)).rows
}

const probesOf = (app: App) =>
  execute(app, `select from millrace.deployment_timers where owner like 'probe%'`)

describe('an app in functions', () => {
  /** Its queue delivers before each request, if `onProbe` is given. */
  function deploy(onProbe?: (app: App) => Promise<unknown>) {
    const [app, { waitUntil, ended }, sent] = [shop(), createInvocation(), [] as unknown[]]
    const functions = serverless(app, { waitUntil, queue: { send: async (body) => sent.push(body) } })
    async function site(request: Request): Promise<Response> {
      await onProbe?.(app)
      if (onProbe) await functions.consume(sent.splice(0), 60_000)
      return app.fetch(request).finally(ended)
    }
    return { app, site }
  }
  const passDelay = (app: App) =>
    execute(
      app,
      `update millrace.deployment_timers set at = at - interval '2 seconds' where owner like '% queue'`,
    )

  it('passes if its probe comes back, and keeps no trace of it', async () => {
    stubEnvs({ MILLRACE_DEPLOYMENT: 'v1' })
    const { app, site } = deploy(passDelay)
    const { code, out } = await doctor(site)
    expect(out).toMatch(/✓ app +https:..shop.test.millrace runs Millrace [\d.]+ on Node, with 1 job/)
    expect(out).toMatch(/✓ migrations.*\n✓ probe .*through the queue.*in v1\n✓ deployment .*\(v1\) is live/)
    expect([code, await probesOf(app)]).toEqual([0, []])
  })

  it("W7: asks once for the name of production's database", async () => {
    const { url: DATABASE_URL } = await createMigratedDatabase()
    stubEnvs({ DATABASE_URL, MILLRACE_ENVIRONMENT: 'production' })
    const { code, out } = await doctor(deploy(passDelay).site)
    expect([code, out.match(/· environment +the database has no name/g)?.length]).toEqual([0, 1])
    expect(out).toMatch(/! targets +MILLRACE_ALLOW_INSECURE_TARGETS is on/)
  })

  it('says if Postgres has too few connections for all its drains', async () => {
    const { url: DATABASE_URL } = await createMigratedDatabase()
    stubEnvs({ DATABASE_URL })
    const { app, site } = deploy(passDelay)
    await execute(app, `alter database "${new URL(DATABASE_URL).pathname.slice(1)}" connection limit 100`)
    expect(await doctor(site)).toMatchObject({
      code: 0,
      out: expect.stringMatching(/connections +Postgres allows 100, .* only 20 of its 50 drains.*pooler/),
    })
    stubEnvs({ MILLRACE_MAX_DRAINS: '20' })
    expect((await doctor(deploy(passDelay).site)).out).toMatch(/✓ deployment .* is live\n$/)
  })

  it('W11: reports what plain doctor finds in the database, but shows no statement', async () => {
    const { url: DATABASE_URL } = await createMigratedDatabase()
    stubEnvs({ DATABASE_URL })
    const { app, site } = deploy(passDelay)
    await doctor(site)
    await app.store.webhooks.create({ stream: 'orders', url: 'https://example.com/' })
    await execute(app, `update millrace.webhooks set format = 'legacy'`)
    const env = { ...appSettings, DATABASE_URL, MILLRACE_URL: 'http://127.0.0.1:1' }
    const formats = ({ out }: CommandResult) => out.match(/^✗ formats.*/gm)
    const plain = await run(['doctor'], { env })
    await app.store.transaction(async (tx) => {
      await app.store.stream('orders').publish({ type: 'made', data: 1 }, { tx })
      const deployed = await doctor(site)
      expect(formats(deployed)).toEqual([expect.stringContaining('"legacy" of the stream orders is missing')])
      expect([deployed.code, formats(deployed)]).toEqual([1, formats(plain)])
      expect(deployed.out).toMatch(/horizon +stream orders is held back by .* s\)\n/)
    })
  })

  it('passes with only the grants of a runtime role, and tells a key without `read` nothing about the data', async () => {
    const role = await createRuntimeRole()
    onTestFinished(role.drop)
    stubEnvs({ DATABASE_URL: role.url })
    const { app, site } = deploy()
    const diagnose = async (key: string): Promise<unknown> =>
      (
        await site(
          new Request('https://shop.test/millrace/v1/doctor', {
            headers: { authorization: `Bearer ${key}` },
          }),
        )
      ).json()
    expect(await diagnose(MILLRACE_ROOT_KEY)).toMatchObject({ findings: [] })
    await app.store.webhooks.create({ stream: 'orders', url: 'https://example.com/' })
    await execute(app, `update millrace.webhooks set format = 'legacy'`)
    const { key } = await createKey(app.store.db, { name: 'deploys', scopes: ['manage'] })
    expect(await diagnose(MILLRACE_ROOT_KEY)).toMatchObject({ findings: [{ topic: 'formats' }] })
    expect(await diagnose(key)).toMatchObject({ findings: [] })
    await app.close()
  })

  it('passes on a site that redirects to trailing slashes', async () => {
    const { site } = deploy(passDelay)
    const { out } = await doctor((request) =>
      request.url.endsWith('/') ? site(request) : Promise.resolve(Response.redirect(`${request.url}/`, 308)),
    )
    expect(out).toMatch(/✓ probe .*through the queue/)
  })

  it('fails if nothing consumes the queue, however often it is asked, and names the live deployment', async () => {
    stubEnvs({ MILLRACE_DEPLOYMENT: 'newer' })
    await doctor(deploy(passDelay).site)
    stubEnvs({ MILLRACE_DEPLOYMENT: 'newest' })
    await doctor(deploy(passDelay).site)
    stubEnvs({ MILLRACE_DEPLOYMENT: 'newer' })
    const { app, site } = deploy()
    const { code, out } = await doctor(site, '--wait', '1')
    expect(out).toMatch(
      /✗ probe .*consumer calls `consume`.*\n! deployment .*\(newer\) is not live.*Live: newest/,
    )
    expect([code, await probesOf(app)]).toEqual([1, []])
  })

  it('fails if the queue ignores delays, refuses messages or is missing', async () => {
    const restart = (app: App) =>
      execute(
        app,
        `update millrace.deployment_timers set at = now() + interval '2 hours' where owner like '% queue'`,
      )
    expect((await doctor(deploy(restart).site)).out).toMatch(/✗ probe .*ignores `delaySeconds`/)
    const [refusing, without] = [shop(), shop()]
    serverless(refusing, { queue: { send: () => Promise.reject(new Error('no')) } })
    expect((await doctor(refusing.fetch)).out).toMatch(/✗ probe .*has refused/)
    expect((await doctor(serverless(without).wrap(without.fetch))).out).toMatch(
      /✗ probe +no queue is attached/,
    )
    expect(await probesOf(without)).toEqual([])
  })
})

describe('an app on a server', () => {
  it('passes if a worker answers, also from another process', async () => {
    const web = shop()
    const http = await startHttp(web, { port: 0, hostname: '127.0.0.1', setting: 'PORT' })
    onTestFinished(() => http.stop({ withinMs: 1_000 }))
    const check = (...args: string[]) =>
      run(['doctor', `http://127.0.0.1:${http.port}/millrace/`, ...args], { env: { MILLRACE_ROOT_KEY } })
    expect(await check('--wait', '1')).toMatchObject({
      code: 1,
      out: expect.stringMatching(/✗ probe .*app.start/),
    })
    const worker = shop()
    await worker.start()
    const passed = { code: 0, out: expect.stringMatching(/✓ probe .*from a worker.*\n✓ deployment/) }
    expect(await Promise.all([check('--wait', '600'), doctor(worker.fetch)])).toMatchObject([passed, passed])
    expect(await probesOf(web)).toEqual([])
  })

  it('says that it polls, and when it takes over after a rollback', async () => {
    stubEnvs({ MILLRACE_DEPLOYMENT: 'rolled-back-to', MILLRACE_LISTEN: '0' })
    const older = shop()
    await older.start()
    stubEnvs({ MILLRACE_DEPLOYMENT: 'faulty' })
    const newer = shop()
    newer.job('added', {}, () => {})
    await runtimeOf(newer).ready()
    const { code, out } = await doctor(older.fetch)
    expect(out).toMatch(/! deployment .*Live: faulty.*20 minutes.*millrace deployments use/)
    expect(out).toMatch(/! wakes +polling.*DATABASE_URL_UNPOOLED/)
    expect(code).toBe(0)
  })

  it('J5: says how to keep a laptop out of a database without a name', async () => {
    const { url: DATABASE_URL } = await createMigratedDatabase()
    stubEnvs({ DATABASE_URL, MILLRACE_ENVIRONMENT: 'production', MILLRACE_ALLOW_INSECURE_TARGETS: '0' })
    const app = shop()
    await app.start()
    const [, advice = ''] = /· environment .*run `millrace (.*?)`/.exec((await doctor(app.fetch)).out) ?? []
    expect(await run(advice.split(' '), { env: { DATABASE_URL } })).toMatchObject({ code: 0 })
    expect((await doctor(app.fetch)).out).toMatch(/✓ deployment .* is live\n$/)
  })

  it('fails for another environment, missing migrations and a database that is down', async () => {
    stubEnvs({ MILLRACE_ENVIRONMENT: 'preview' })
    expect((await doctor(shop().fetch)).out).toMatch(/✗ environment .*"preview"/)
    const empty = await createTestDatabase()
    onTestFinished(empty.drop)
    stubEnvs({ DATABASE_URL: empty.url })
    expect((await doctor(shop().fetch)).out).toMatch(/✗ migrations +\d+ missing.*migrate --deploy/)
    stubEnvs({ DATABASE_URL: 'postgres://app:hunter2@127.0.0.1:9/app' })
    const { out } = await doctor(shop().fetch)
    expect(out).toMatch(/✗ app .*DATABASE_UNAVAILABLE.*DATABASE_URL/)
    expect(out).not.toContain('hunter2')
  })
})

describe('something else at the address', () => {
  const page =
    (status: number): Site =>
    () =>
      new Response('<html>token-of-the-page</html>', { status })
  const redirect =
    (location: string): Site =>
    () =>
      new Response(null, { status: 307, headers: { location } })

  it.each([
    [page(401), 'protected preview'],
    [page(404), 'Add the app.s `basePath`'],
    [page(200), 'Add the app.s `basePath`'],
    [page(500), 'status 500. Its log says why'],
    [
      redirect('https://login.test/sso?nonce=token-of-the-page'),
      'https://login.test, which looks like a login',
    ],
    [
      redirect('https://www.shop.test/millrace/v1/doctor'),
      'redirects to https://www.shop.test/millrace. Check',
    ],
    [redirect('/millrace/v1/doctor/'), 'with a slash'],
    [
      () => Promise.reject(new Error('invalid header token-of-the-user')),
      'could not reach https://shop.test',
    ],
  ])('is explained, gets no key, and has nothing printed (%#)', async (site, advice) => {
    const seen: Headers[] = []
    const { code, out } = await doctor(
      (request) => (seen.push(request.headers), site(request)),
      ...['--header', 'x-bypass=token-of-the-user'],
    )
    expect([code, out]).toEqual([1, expect.stringMatching(advice)])
    expect(out).not.toContain('token-of')
    for (const headers of seen) expect([...headers]).toEqual([['x-bypass', 'token-of-the-user']])
  })

  it('says so if the key is wrong', async () => {
    stubEnvs({ MILLRACE_ROOT_KEY: `other-${MILLRACE_ROOT_KEY}` })
    expect((await doctor(shop().fetch)).out).toContain('refuses the key')
  })

  it.each([
    [['https://shop.test/?token=hunter2'], 'no user, password or query'],
    [['postgres://app:hunter2@shop.test/app'], "must be your app's"],
    [['https://shop.test'], 'set MILLRACE_ROOT_KEY'],
    [['--wait', '5'], 'need the address'],
  ])('refuses %j', async (args, advice) => {
    const { code, err } = await run(['doctor', ...args], {
      fetch: () => Promise.reject(new Error('was called')),
    })
    expect([code, err.includes('hunter2'), err]).toEqual([2, false, expect.stringContaining(advice)])
  })
})
