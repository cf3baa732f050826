import { AsyncLocalStorage } from 'node:async_hooks'
import { neon } from '@neondatabase/serverless'
import { drizzle } from 'drizzle-orm/neon-http'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { uncached } from '../../../src/base/ports/uncached.ts'
import { createClient } from '../../../src/client/client.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { createNeonFetchDb } from '../../../src/postgres/db/drivers/neon-fetch.ts'
import { createNeonHttpDb } from '../../../src/postgres/db/drivers/neon-http.ts'
import type { NeonGateway } from '../../../src/postgres/gateway/neon-gateway.ts'
import { wakeQueueOf } from '../../../src/runtime/edge/wake-queue.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'
import { startGateway } from '../../support/gateway.ts'

interface State {
  incrementalCache: Map<string, Response>
  isDynamic?: true
}

const storage = new AsyncLocalStorage<State>()
const realFetch = globalThis.fetch

/** Caches like the `fetch` of Next.js with `fetchCache = 'force-cache'`. next-cache.platform.test.ts has the real one. */
async function nextFetch(url: string, init?: RequestInit): Promise<Response> {
  const state = storage.getStore()
  if (state && init?.cache === 'no-store') state.isDynamic = true
  const key = JSON.stringify([url, init?.method, init?.body])
  const response = state?.incrementalCache?.get(key)?.clone() ?? (await realFetch(url, init))
  state?.incrementalCache?.set(key, response.clone())
  return response
}

/** Runs `work` as a route of Next.js, and returns the route's state. */
async function inRoute(work: () => Promise<unknown>): Promise<State> {
  const state = { incrementalCache: new Map() }
  await storage.run(state, work)
  return state
}

let api: ApiServer
let gateway: NeonGateway

beforeAll(async () => {
  api = await startApiServer()
  gateway = await startGateway(api.databaseUrl)
  vi.stubGlobal('fetch', Object.assign(nextFetch, { __nextGetStaticStore: () => storage }))
})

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

async function expectThreeOfThree(
  publish: () => PromiseLike<unknown>,
  read: () => Promise<{ events: unknown[] }>,
): Promise<void> {
  const { incrementalCache } = await inRoute(async () => {
    for (const count of [1, 2, 3]) {
      await publish()
      expect((await read()).events).toHaveLength(count)
    }
  })
  expect(incrementalCache.size).toBe(0)
}

describe.each([
  ['neon-http', () => createNeonHttpDb(address())],
  ['neon-fetch', () => createNeonFetchDb(address())],
  ['own-drizzle', () => createNeonHttpDb({ ...address(), drizzle: ownDrizzle() })],
])('under Next.js, %s', (driver, openDb) => {
  it.each(['alone', 'batch', 'own-tx', 'own-batch'] as const)('stores equal publishes: %s', async (way) => {
    const store = createMillrace({ db: openDb() })
    const stream = store.stream(`${driver}.${way}`)
    const own = ownDrizzle()
    const ways = {
      alone: () => stream.publish(event),
      batch: () => store.batch((tx) => [stream.publish(event, { tx })]),
      'own-tx': () => stream.publish(event, { tx: own }),
      'own-batch': () => own.batch([stream.publish(event, { tx: own })]),
    }
    await expectThreeOfThree(ways[way], () => stream.read())
  })

  it("keeps the app's statements on Millrace's Drizzle out of the cache", async () => {
    const state = await inRoute(async () => await openDb().drizzle.execute('select 1'))
    expect(state.incrementalCache.size).toBe(0)
  })
})

describe('under Next.js', () => {
  const get = (init?: RequestInit) => fetch(`${api.url}/health`, init)

  it('the HTTP client stores equal publishes', async () => {
    const stream = createClient({ url: api.url, key: api.rootKey }).stream('client')
    await expectThreeOfThree(
      () => stream.publish(event),
      () => stream.read(),
    )
  })

  it.each([
    [
      'the `fetch` of webhooks, tokens and the doorbell',
      () => createSystemPorts().fetch(`${api.url}/health`),
    ],
    ["the platform's queue", () => wakeQueueOf({ MILLRACE_QUEUE: { send: () => get() } })!.send({})],
  ])('%s bypasses the cache', async (_name, send) => {
    expect((await inRoute(send)).incrementalCache.size).toBe(0)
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
