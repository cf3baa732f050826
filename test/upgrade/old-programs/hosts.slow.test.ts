// Apps that were written for `millrace/edge`, before there were adapters.
import { neonConfig } from '@neondatabase/serverless'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { startHttp } from '../../../src/runtime/node/start-http.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import type { NeonGateway } from '../../../src/postgres/gateway/neon-gateway.ts'
import { createWebhook } from '../../../src/webhooks/registry/create-webhook.ts'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { fromLambda, toLambda } from '../../app/adapters/support/lambda.ts'
import { startGateway } from '../../support/gateway.ts'
import { startReceiver, type Receiver } from '../../support/receiver.ts'
import { throughGateway } from '../../../src/postgres/db/drivers/gateway-address.ts'
import { useGatewayForHttp } from '../../../src/postgres/db/drivers/neon-gateway.ts'
import { sealer } from '../../support/encryption.ts'

const rootKey = 'Root-key-0123456789'
const headers = { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json' }

let database: TestDatabase
let gateway: NeonGateway
let db: Db
let receiver: Receiver
const crons: (() => Promise<unknown>)[] = []

beforeAll(async () => {
  database = await createTestDatabase()
  db = createNodePostgresDb({ url: database.url })
  await migrate(db, { files: await readMigrationFiles() })
  // where the apps have their own tables
  await db.drizzle.execute(
    `alter database ${new URL(database.url).pathname.slice(1)} set search_path to public`,
  )
  gateway = await startGateway(database.url)
  // the library of the examples reaches the database of this test by the gateway, too
  useGatewayForHttp(neonConfig, gateway)
  vi.stubEnv('DATABASE_URL', throughGateway(database.url, gateway))
  vi.stubEnv('MILLRACE_NEON_GATEWAY', `${gateway.host}:${gateway.port}`)
  vi.stubEnv('MILLRACE_ROOT_KEY', rootKey)
  vi.stubEnv('MILLRACE_ALLOW_INSECURE_TARGETS', '1')
  vi.stubEnv('CRON_SECRET', 'cron-secret')
  vi.stubEnv('VERCEL', '1')
  vi.stubEnv('DENO_DEPLOYMENT_ID', 'deployed')
  vi.stubEnv('MILLRACE_ALLOWED_ORIGINS', 'https://shop.example')
  vi.stubGlobal('Deno', {
    cron: async (_name: string, _at: string, run: () => Promise<unknown>) => crons.push(run),
  })
})
afterAll(async () => {
  vi.unstubAllEnvs()
  vi.unstubAllGlobals()
  await gateway.close()
  await db.close()
  await database.drop()
})
beforeEach(async () => {
  receiver = await startReceiver()
})
afterEach(() => receiver.close())

const left: Promise<unknown>[] = []
const invocation = { waitUntil: (promise: Promise<unknown>) => void left.push(promise) }

// Vercel's queue, as far as it calls back
vi.mock('next/server', () => ({ after: invocation.waitUntil }))
vi.mock('@vercel/queue', () => ({
  QueueClient: class {
    isPinned: boolean
    constructor({ deploymentId }: { deploymentId?: string | null }) {
      this.isPinned = deploymentId !== null
    }
    handleCallback = (handler: (message: unknown) => Promise<unknown>) => handler
    async send(_topic: string, payload: unknown, { delaySeconds = 0 } = {}) {
      const { POST } = await import('./hosts/vercel/app/api/wakes/route.ts')
      const wake = () => (POST as unknown as (message: unknown) => Promise<unknown>)(payload)
      if (delaySeconds === 0) left.push(wake())
    }
  },
}))

/** An example: how to send it a request, and how its platform runs what is due. */
interface Example {
  /** The path that its API is below; default: none. */
  below?: string
  fetch(request: Request): Promise<Response>
  drain(): Promise<unknown>
}

const examples: [string, () => Promise<Example>][] = [
  [
    'Vercel',
    async () => {
      const api = await import('./hosts/vercel/app/millrace/[...path]/route.ts')
      const { GET } = await import('./hosts/vercel/app/api/drain/route.ts')
      const cron = new Request('http://app/api/drain', { headers: { authorization: 'Bearer cron-secret' } })
      return { below: '/millrace', fetch: api.POST, drain: () => GET(cron) }
    },
  ],
  [
    'Netlify',
    async () => {
      const api = await import('./hosts/netlify/netlify/functions/api.ts')
      const { default: drain } = await import('./hosts/netlify/netlify/functions/drain.ts')
      const context = { ...invocation, deploy: { context: 'production' } }
      return {
        below: '/millrace',
        fetch: (request) => api.default(request, context),
        drain: () => drain(new Request('http://app/'), context),
      }
    },
  ],
  [
    'Deno',
    async () => {
      const { default: server } = await import('./hosts/deno/main.ts')
      return { fetch: server.fetch, drain: async () => crons[0]?.() }
    },
  ],
  [
    'Lambda',
    async () => {
      const { handler, drain } = await import('./hosts/lambda/handler.ts')
      return {
        fetch: async (request) => fromLambda(await handler(await toLambda(request))),
        drain: () => drain({}, { getRemainingTimeInMillis: () => 60_000 }),
      }
    },
  ],
]

describe.each(examples)('the example for %s', (name, load) => {
  it('serves the API, delivers after a publish, and by its cron', async () => {
    const example = await load()
    const post = async (path: string, body: unknown): Promise<Response> => {
      const init = { method: 'POST', headers, body: JSON.stringify(body) }
      return example.fetch(new Request(`http://app${example.below ?? ''}${path}`, init))
    }
    const stream = name.toLowerCase()
    expect((await post('/v1/webhooks', { stream, url: `${receiver.url}/` })).status).toBe(201)
    expect((await post(`/v1/streams/${stream}/events`, { type: 'made', data: 1 })).status).toBe(201)
    // these platforms may stop the app once it has responded
    if (name !== 'Deno' && name !== 'Lambda') await receiver.waitFor(1, 20_000)
    expect(receiver.requests).toHaveLength(1)
    await Promise.all(left)
    await publishEvents(db, stream, [{ type: 'made', dataText: '2' }])
    // the drain after the publish may hold the lease a moment longer
    await vi.waitFor(
      async () => {
        await example.drain()
        expect(receiver.requests).toHaveLength(2)
      },
      { timeout: 20_000 },
    )
  })
})

it('the cron of the Vercel example refuses whoever has not its secret', async () => {
  const { GET } = await import('./hosts/vercel/app/api/drain/route.ts')
  const call = (init?: RequestInit) => GET(new Request('http://app/api/drain', init))
  expect((await call()).status).toBe(401)
  expect((await call({ headers: { authorization: 'Bearer wrong' } })).status).toBe(401)
  vi.stubEnv('CRON_SECRET', '')
  expect((await call({ headers: { authorization: 'Bearer ' } })).status).toBe(401)
  vi.stubEnv('CRON_SECRET', 'cron-secret')
})

it('the Vercel example answers preflights, which Next.js would answer without CORS headers', async () => {
  const { OPTIONS } = await import('./hosts/vercel/app/millrace/[...path]/route.ts')
  const preflight = { origin: 'https://shop.example', 'access-control-request-method': 'GET' }
  const answer = await OPTIONS(
    new Request('http://app/millrace/v1/webhooks', { method: 'OPTIONS', headers: preflight }),
  )
  expect(answer.headers.get('access-control-allow-origin')).toBe(preflight.origin)
})

it('the Vercel example ties wakes to their deployment in previews, but not in production', async () => {
  const { wakeQueue } = await import('./hosts/vercel/lib/edge.ts')
  const queues = ['production', 'preview'].map((name) => {
    vi.stubEnv('VERCEL_ENV', name)
    return wakeQueue()
  })
  vi.stubEnv('VERCEL_ENV', undefined)
  expect(queues).toMatchObject([{ isPinned: false }, { isPinned: true }])
})

it('in the Vercel example, what a route publishes with the library is delivered, too', async () => {
  const { store } = await import('./hosts/vercel/lib/edge.ts')
  const policy = { allowInsecure: true }
  await createWebhook(db, { stream: 'library', url: `${receiver.url}/` }, { sealer, policy })
  await store.stream('library').publish({ type: 'made', data: 1 })
  await receiver.waitFor(1, 20_000)
  await Promise.all(left)
})

it('Q3: in the Vercel example, a route sends a message in its transaction, and another one handles it', async () => {
  await db.drizzle.execute('create table public.users (email text primary key)')
  let handler: (request: Request) => Promise<Response> = async () => new Response(null, { status: 503 })
  const app = await startHttp({ fetch: (request) => handler(request) }, { port: 0, hostname: '127.0.0.1' })
  const millrace = await import('./hosts/vercel/app/millrace/[...path]/route.ts')
  const target = { url: `http://127.0.0.1:${app.port}/api/emails` }
  const configured = await millrace.PATCH(
    new Request('http://app/millrace/v1/queues/emails', {
      ...{ method: 'PATCH', headers, body: JSON.stringify({ target }) },
    }),
  )
  vi.stubEnv('EMAILS_SECRET', ((await configured.json()) as { secret: string }).secret)
  handler = (await import('./hosts/vercel/app/api/emails/route.ts')).POST
  const said = vi.spyOn(console, 'log').mockImplementation(() => {})
  const { POST } = await import('./hosts/vercel/app/api/signup/route.ts')
  const signUp = () =>
    POST(new Request('http://app/api/signup', { method: 'POST', body: '{"email":"ada@example.com"}' }))
  expect((await signUp()).status).toBe(201)
  await vi.waitFor(() => expect(said.mock.calls.at(-1)).toContain('ada@example.com'), 20_000)
  // she is there already, so nothing is sent
  await expect(signUp()).rejects.toThrow('users_pkey')
  await Promise.all(left)
  expect(said).toHaveBeenCalledOnce()
  said.mockRestore()
  await app.stop({ withinMs: 1_000 })
})
