import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { neon } from '@neondatabase/serverless'
import { drizzle } from 'drizzle-orm/neon-http'
import { Kysely, PostgresDialect } from 'kysely'
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { uncached } from '../../../src/base/ports/uncached.ts'
import { createClient } from '../../../src/client/client.ts'
import { createRunConnection } from '../../../src/client/run-connection.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { createNeonFetchDb } from '../../../src/postgres/db/drivers/neon-fetch.ts'
import { createNeonHttpDb } from '../../../src/postgres/db/drivers/neon-http.ts'
import type { NeonGateway } from '../../../src/postgres/gateway/neon-gateway.ts'
import { wakeQueueOf } from '../../../src/runtime/edge/wake-queue.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'
import { startGateway } from '../../support/gateway.ts'

interface State {
  incrementalCache: Map<string, Response>
  isDynamic?: true
  /** What `fetch` throws to stop the render. */
  signal?: Error | undefined
}

const storage = new AsyncLocalStorage<State>()
const realFetch = globalThis.fetch

/** Caches like the `fetch` of Next.js with `fetchCache = 'force-cache'`. next-cache.platform.test.ts has the real one. */
async function nextFetch(input: string | Request, init?: RequestInit): Promise<Response> {
  const state = storage.getStore()
  if (state?.signal) throw state.signal
  if (state && init?.cache === 'no-store') state.isDynamic = true
  const request = new Request(input, init)
  const key = JSON.stringify([
    request.url,
    request.method,
    [...request.headers],
    await request.clone().text(),
  ])
  const response = state?.incrementalCache?.get(key)?.clone() ?? (await realFetch(request))
  state?.incrementalCache?.set(key, response.clone())
  return response
}

const plain = Object.assign(nextFetch, { __nextGetStaticStore: () => storage })
/** It has none of Next.js's properties, and makes a request of its own. */
const wrapped = (url: string, init?: RequestInit) => nextFetch(new Request(url, init))

/** Runs `work` as a route of Next.js, and returns the route's state. */
async function inRoute(work: () => PromiseLike<unknown>, signal?: Error): Promise<State> {
  const state = { incrementalCache: new Map(), signal }
  await storage.run(state, async () => await work())
  return state
}

let api: ApiServer
let gateway: NeonGateway

beforeAll(async () => {
  api = await startApiServer()
  gateway = await startGateway(api.databaseUrl)
})

beforeEach(() => void vi.stubGlobal('fetch', plain))

afterAll(async () => {
  vi.unstubAllGlobals()
  storage.disable()
  await gateway.close()
  await api.close()
})

const event = { type: 'placed', data: 1 }
const address = () => ({ url: api.databaseUrl, gateway: `${gateway.host}:${gateway.port}` })
const ownDrizzle = () =>
  drizzle({ client: neon(Object.assign(new URL(api.databaseUrl), { host: address().gateway }).href) })

/** Kysely as Neon's dialect sets it up: each statement is a request. */
function kyselyOver(sql: ReturnType<typeof neon>) {
  const query = (text: string, values: unknown[]) => sql.query(text, values, { fullResults: true })
  const pool = { connect: async () => ({ query, release() {} }) }
  return new Kysely({ dialect: new PostgresDialect({ pool: pool as never }) })
}

const drivers: [string, () => Db][] = [
  ['neon-http', () => createNeonHttpDb(address())],
  ['neon-fetch', () => createNeonFetchDb(address())],
  ['own-drizzle', () => createNeonHttpDb({ ...address(), drizzle: ownDrizzle() })],
]

interface Way {
  publish(): PromiseLike<unknown>
  read(): Promise<{ events: unknown[] }>
}

/** Each way to publish, and what opens it on a stream. */
const ways: [string, (name: string) => Way][] = [
  [
    'client',
    (name) => {
      const stream = createClient({ url: api.url, key: api.rootKey }).stream(name)
      return { publish: () => stream.publish(event), read: () => stream.read() }
    },
  ],
]
for (const [driver, openDb] of drivers)
  for (const way of ['alone', 'batch', 'own-tx', 'own-batch', 'own-neon', 'own-kysely'] as const)
    ways.push([
      `${driver}.${way}`,
      (name) => {
        const store = createMillrace({ db: openDb() })
        const stream = store.stream(name)
        const own = ownDrizzle()
        const publishes = {
          alone: () => stream.publish(event),
          batch: () => store.batch((tx) => [stream.publish(event, { tx })]),
          'own-tx': () => stream.publish(event, { tx: own }),
          'own-batch': () => own.batch([stream.publish(event, { tx: own })]),
          'own-neon': () => stream.publish(event, { tx: own.$client }),
          'own-kysely': () => stream.publish(event, { tx: kyselyOver(own.$client) }),
        }
        return { publish: publishes[way], read: () => stream.read() }
      },
    ])

/** Starts a server that notes the path of each request. */
async function startReceiver(): Promise<{ url: string; paths: string[] }> {
  const paths: string[] = []
  const server = createServer((request, response) => response.end(String(paths.push(request.url!))))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, paths }
}

describe.each([
  ['plain', plain],
  ['wrapped', wrapped],
])('under the %s `fetch` of Next.js', (kind, fetch) => {
  beforeEach(() => void vi.stubGlobal('fetch', fetch))

  /** Runs `work` three times in one route. Only a wrapper lets Next.js store the responses. */
  async function thrice(work: (count: number) => PromiseLike<unknown>): Promise<void> {
    const { incrementalCache } = await inRoute(async () => {
      for (const count of [1, 2, 3]) await work(count)
    })
    expect(incrementalCache.size > 0).toBe(fetch === wrapped)
  }

  it.each(ways)('equal publishes are stored, and reads are current: %s', async (way, open) => {
    const { publish, read } = open(`${kind}.${way}`)
    await thrice(async (count) => {
      await publish()
      expect((await read()).events).toHaveLength(count)
    })
  })

  it.each(drivers)("the app's statements on Millrace's Drizzle all run: %s", async (_driver, openDb) => {
    const db = openDb()
    const answers = new Set<unknown>()
    await thrice(async () =>
      answers.add((await db.drizzle.execute('select random() as value -- comment')).rows[0].value),
    )
    expect(answers.size).toBe(3)
  })

  it('equal requests of webhooks, tokens and the doorbell all arrive, at their own address', async () => {
    const { url, paths } = await startReceiver()
    await thrice(() => createSystemPorts().fetch(`${url}/hook?a=1`, { method: 'POST', body: '{}' }))
    expect(paths).toEqual(Array(3).fill('/hook?a=1'))
  })

  it('each poll of a run arrives', async () => {
    const { url, paths } = await startReceiver()
    await thrice(() => createRunConnection(url).get(undefined, 'token', new AbortController().signal))
    expect(paths).toHaveLength(3)
  })
})

describe('an error with which Next.js stops a render', () => {
  const dynamic = Object.assign(new Error('Dynamic server usage'), { digest: 'DYNAMIC_SERVER_USAGE' })
  const bailout = Object.assign(new Error('`dynamic = "error"`'), { code: 'NEXT_STATIC_GEN_BAILOUT' })

  it.each(ways)('reaches the caller as it is: %s', async (way, open) => {
    const { publish, read } = open(`signal.${way}`)
    for (const signal of [dynamic, bailout]) {
      await expect(inRoute(publish, signal)).rejects.toBe(signal)
      await expect(inRoute(read, signal)).rejects.toBe(signal)
      // the second round finds the stream's event types loaded
      await publish()
    }
  })

  it.each([
    ['client', 'SERVER_UNREACHABLE'],
    ['neon-http.alone', 'DATABASE_UNAVAILABLE'],
  ])('differs from a failure of the network: %s', async (way, code) => {
    const { read } = new Map(ways).get(way)!('unreachable')
    await expect(inRoute(read, new TypeError('fetch failed'))).rejects.toMatchObject({ code })
  })
})

describe('under Next.js', () => {
  const get = (init?: RequestInit) => fetch(`${api.url}/health`, init)

  it("the platform's queue bypasses the cache", async () => {
    const queue = wakeQueueOf({ MILLRACE_QUEUE: { send: () => get() } })!
    expect((await inRoute(() => queue.send({}))).incrementalCache.size).toBe(0)
  })

  it("the app's own requests keep their cache", async () => {
    const state = await inRoute(() => Promise.all([uncached(() => get({ method: 'HEAD' })), get()]))
    expect([...state.incrementalCache.keys()]).toEqual([expect.not.stringContaining('HEAD')])
  })

  it('a request can still make its page dynamic', async () => {
    const state = await inRoute(() => uncached(() => get({ cache: 'no-store' })))
    expect(state.isDynamic).toBe(true)
  })
})
