// Follows docs/start/hono-drizzle-neon.md. A quick test holds its code equal to the example's files.
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'dotenv'
import { sign } from 'hono/jwt'
import { Miniflare } from 'miniflare'
import pg from 'pg'
import { parse as parseToml } from 'smol-toml'
import { Webhook } from 'standardwebhooks'
import { describe, expect, it, onTestFinished } from 'vitest'
import manifest from '../../../examples/hono-drizzle-neon/package.json' with { type: 'json' }
import { randomHex } from '../../../src/admin/keys/api-key.ts'
import { createClient } from '../../../src/client/client.ts'
import { blocksOf } from '../docs/support/code-blocks.ts'
import { overNeon } from '../../support/database-routes.ts'
import { createTestDatabase } from '../../support/database.ts'
import { freePort } from '../../support/free-port.ts'
import { createGate, startReceiver, type ReceivedRequest, type Receiver } from '../../support/receiver.ts'
import { builtWorker } from './support/built-worker.ts'
import { root, runProgram, shellEnv, startProgram } from './support/programs.ts'
import { localTargets } from './support/shop.ts'

/** What the page's `npm install` installs beside Millrace. */
export const examplePackages: string[] = Object.keys({
  ...manifest.dependencies,
  ...manifest.devDependencies,
})

type Settings = Record<string, string>

/** The shop in workerd, and the endpoint of its customer `acme`. */
interface Site {
  origin: string
  settings: Settings
  receiver: Receiver
  webhook: { id: string; secret: string }
}

/** @param project the path of a folder beside the installed packages */
export function describeHonoExample(project: (folder?: string) => string): void {
  function copyTo(folder: string): string {
    cpSync(join(root, 'examples/hono-drizzle-neon'), project(folder), { recursive: true })
    return project(folder)
  }

  describe('the page on Hono, Drizzle and Neon', () => {
    it('W1: offline, the Worker delivers a webhook and runs the job, and its own test passes', async () => {
      const cwd = copyTo('offline')
      const printed = await startProgram(cwd, shell(block('--database-only')), {}, 'Press Ctrl-C')
      writeFileSync(join(cwd, '.dev.vars'), printed.match(/^[A-Z_]+=.*\n/gm)!.join(''))
      const said = await runProgram(cwd, shell(block('drizzle-kit generate')))
      // the example already has all that `init` would add to code and configuration
      expect(said.match(/^(create|add to|Left) .*/gm)?.toSorted()).toEqual([
        'add to .dev.vars',
        'create .gitignore',
        'create AGENTS.md',
      ])

      const [port, inspector] = [await freePort(), await freePort()]
      const dev = `${block('wrangler dev')} --ip 127.0.0.1 --port ${port} --inspector-port ${inspector}`
      await startProgram(cwd, shell(dev), {}, 'Ready on')
      const receiver = await endpoint()
      const requests = block('post /orders ')
        .replace('localhost:8787', `127.0.0.1:${port}`)
        .replace('http://localhost:9000', receiver.url)
      const answers = await runProgram(cwd, shell(requests))
      const [webhook, order] = answers.match(/\{.*?\}/g)!.map((answer) => JSON.parse(answer))
      const settings = parse(readFileSync(join(cwd, '.dev.vars')))
      const site = { origin: `http://127.0.0.1:${port}`, settings, receiver, webhook }
      expect(await whoDelivered(site, order)).toBe('drain')

      const definitions = requests.slice(0, requests.indexOf('post /webhooks'))
      const paid = await runProgram(cwd, shell(definitions + block('/pay')))
      expect(paid).toMatch(/"status":"paid".*No open order/)
      await expect
        .poll(() => receiver.requests.filter(({ body }) => body.includes('order.paid')))
        .toHaveLength(1)

      expect(await runProgram(cwd, shell(block('vitest run')))).toMatch(/Tests +1 passed/)
    })

    it('W1: deployed, the Worker delivers, then the forwarder, and the Worker again once that is killed', async () => {
      const cwd = copyTo('deployed')
      const { url, drop } = await createTestDatabase()
      onTestFinished(() => drop())
      // as on Neon; the tests' databases have none
      const database = { settings: { DATABASE_URL: url } }
      await query(database, `alter database ${new URL(url).pathname.slice(1)} set search_path to public`)
      await runProgram(cwd, ['npx', 'drizzle-kit', 'generate'])
      await runProgram(cwd, ['npx', 'drizzle-kit', 'generate', '--custom', '--name', 'watch'])
      const watch = `create table notes (id integer primary key); select millrace.watch_table('notes', columns => array['id'])`
      writeFileSync(join(cwd, 'drizzle/0001_watch.sql'), watch)
      const deploy = block('npm run deploy').replace('postgres://…', url)
      await runProgram(cwd, shell(`${deploy} -- --dry-run --outdir out`))
      expect(await query(database, 'select environment from millrace.installation')).toEqual([
        { environment: 'production' },
      ])
      const settings = {
        ...secretsIn(`${block('put JWT_SECRET')}\n${block('put MILLRACE_ROOT_KEY')}`),
        MILLRACE_ENVIRONMENT: 'production',
        ...localTargets,
        ...(await overNeon(url)),
      }
      const config = parseToml(readFileSync(join(cwd, 'wrangler.toml'), 'utf8'))
      const worker = new Miniflare(builtWorker(cwd, config, settings))
      onTestFinished(() => worker.dispose())
      const site = await register((await worker.ready).origin, settings)

      await expectRefusals(site)
      await placeOrder(site, 'globex')
      expect(await whoDelivered(site, await placeOrder(site))).toBe('drain')

      const doorbellPort = await freePort()
      Object.assign(settings, secretsIn(block('put MILLRACE_DOORBELL_URL')), {
        MILLRACE_DOORBELL_URL: `http://127.0.0.1:${doorbellPort}`,
      })
      await worker.setOptions(builtWorker(cwd, config, settings))
      site.origin = (await worker.ready).origin
      const forwarder = await startForwarder(project(), settings, doorbellPort)
      // the drain for the order's job may be first, as the page says
      await expect.poll(async () => whoDelivered(site, await placeOrder(site))).toBe('forwarder')
      const list = block('millrace workers')
        .replace('https://shop.example.com', site.origin)
        .replace('…', site.settings.MILLRACE_ROOT_KEY!)
      expect(await runProgram(cwd, shell(list))).toContain('forwarder')

      // no write follows the kill until the Worker has repeated the request
      const interrupted = await orderThatHangsInForwarder(site)
      forwarder.kill('SIGKILL')
      await once(forwarder, 'exit')
      expect(await whoDelivered(site, interrupted)).toBe('drain')
      const ids = requestsFor(site, interrupted).map(({ headers }) => headers['webhook-id'])
      expect(ids).toEqual([ids[0], ids[0]])

      expect(await whoDelivered(site, await placeOrder(site))).toBe('drain')
      expect(site.receiver.requests.filter(({ body }) => body.includes('globex'))).toEqual([])
    })
  })
}

/** The first block of code with this text, on the page or on those that it sends its reader to. */
function block(text: string): string {
  const pages = ['start/hono-drizzle-neon', 'deploy/index', 'deploy/sleep', 'deploy/deploy-service']
  const blocks = pages.flatMap((page) => blocksOf(`docs/${page}.md`))
  return blocks.find(({ language, code }) => /sh|ini/.test(language) && code.includes(text))!.code.trim()
}

function shell(code: string): string[] {
  return ['bash', '-euc', code]
}

function secretsIn(commands: string): Settings {
  return Object.fromEntries(commands.split('\n').map((line) => [line.split(' ').at(-1), randomHex(24)]))
}

async function endpoint(): Promise<Receiver> {
  const receiver = await startReceiver()
  onTestFinished(() => receiver.close())
  return receiver
}

/** Runs the command of the systemd unit with the page's `production.env`, and a lease that ends sooner. */
async function startForwarder(cwd: string, settings: Settings, port: number): Promise<ChildProcess> {
  const unit = readFileSync(join(root, 'deploy/millrace-forwarder.service'), 'utf8')
  const [file = '', ...args] = /^ExecStart=(.*)/m.exec(unit)![1]!.split(' ')
  const own = Object.entries(parse(block('# Once a forwarder runs'))).map(([name, value]) => [
    name,
    settings[name] ?? value,
  ])
  const env = {
    ...shellEnv,
    ...Object.fromEntries(own),
    DATABASE_URL_UNPOOLED: settings.DATABASE_URL,
    ...localTargets,
    MILLRACE_ENVIRONMENT: settings.MILLRACE_ENVIRONMENT,
  }
  Object.assign(env, { MILLRACE_DOORBELL_PORT: String(port), MILLRACE_LEASE_MS: '5000' })
  const child = spawn(file, args, { cwd, env, stdio: ['ignore', 'ignore', 'inherit'] })
  onTestFinished(() => void child.kill('SIGKILL'))
  await expect
    .poll(async () => (await fetch(`http://127.0.0.1:${port}/readyz`)).status, { interval: 200 })
    .toBe(200)
  return child
}

async function post(
  { origin, settings }: Pick<Site, 'origin' | 'settings'>,
  path: string,
  body: object,
  claims: { sub?: string } = { sub: 'acme' },
  secret = settings.JWT_SECRET!,
): Promise<Response> {
  const headers = { authorization: `Bearer ${await sign(claims, secret)}` }
  return fetch(origin + path, { method: 'POST', headers, body: JSON.stringify(body) })
}

async function register(origin: string, settings: Settings): Promise<Site> {
  const receiver = await endpoint()
  // the tenant in the body has no effect
  const response = await post({ origin, settings }, '/webhooks', { url: receiver.url, tenant: 'globex' })
  expect(response.status).toBe(201)
  return { origin, settings, receiver, webhook: await response.json() }
}

async function expectRefusals(site: Site): Promise<void> {
  const { url } = site.receiver
  const responses = [
    await post(site, '/webhooks', { url }, { sub: 'acme' }, 'another secret'),
    await post(site, '/webhooks', { url }, {}),
    await post(site, '/webhooks', { url: 'no address' }),
    await post(site, '/orders', { id: 'o1', total: null }),
  ]
  expect(responses.map(({ status }) => status)).toEqual([401, 401, 400, 500])
  const events = `select 1 from millrace.events where type = 'order.placed'`
  expect(await query(site, `${events} union all select 1 from public.orders`)).toEqual([])
}

async function placeOrder(site: Site, sub = 'acme'): Promise<{ id: string }> {
  const response = await post(site, '/orders', { id: crypto.randomUUID(), total: 42 }, { sub })
  expect(response.status).toBe(201)
  return response.json()
}

async function orderThatHangsInForwarder(site: Site): Promise<{ id: string }> {
  const { opened: never } = createGate()
  site.receiver.answer((request) => (isFromWorkerd(request) ? {} : { until: never }))
  for (;;) {
    const order = await placeOrder(site)
    await expect.poll(() => requestsFor(site, order)).not.toEqual([])
    if (!isFromWorkerd(requestsFor(site, order)[0]!)) return order
  }
}

function isFromWorkerd({ headers }: ReceivedRequest): boolean {
  return 'cf-worker' in headers
}

function requestsFor({ receiver }: Site, order: { id: string }): ReceivedRequest[] {
  return receiver.requests.filter(({ body }) => body.includes(order.id))
}

/** Waits for an order's webhook and its job, and returns the kind of worker that Millrace names for the webhook. */
async function whoDelivered(site: Site, order: { id: string }): Promise<string> {
  const { origin, settings, webhook } = site
  const answered = (): ReceivedRequest | undefined => requestsFor(site, order).find((one) => one.answered)
  await expect.poll(answered).toBeDefined()
  const request = answered()!
  const event = new Webhook(webhook.secret).verify(request.body, request.headers as Settings)
  expect(event).toMatchObject({ type: 'order.placed', data: order })
  expect(await query(site, `select total from public.orders where id = '${order.id}'`)).toEqual([
    { total: 42 },
  ])

  const api = createClient({ url: `${origin}/millrace`, key: settings.MILLRACE_ROOT_KEY! })
  const { events } = await api.stream('events').read()
  const { offset } = events.find(({ data }) => (data as typeof order).id === order.id)!
  const kind = isFromWorkerd(request) ? 'drain' : 'forwarder'
  await expect
    .poll(async () => (await api.webhooks.attempts(webhook.id)).attempts, { interval: 200 })
    .toContainEqual(expect.objectContaining({ offset, worker: expect.stringMatching(`^${kind}:`) }))
  const orders = await query(site, 'select 1 from public.orders')
  await expect
    .poll(async () => (await api.runs({ job: 'email' })).runs.map(({ state }) => state), { interval: 200 })
    .toEqual(orders.map(() => 'succeeded'))
  await expect
    .poll(() => query(site, 'select sum(total)::int as total from public.sales'), { interval: 200 })
    .toEqual([{ total: 42 * orders.length }])
  return kind
}

async function query({ settings }: Pick<Site, 'settings'>, text: string): Promise<unknown[]> {
  const client = new pg.Client(settings.DATABASE_URL)
  await client.connect()
  return client
    .query(text)
    .then(({ rows }) => rows)
    .finally(() => client.end())
}
