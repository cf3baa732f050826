import { sql } from 'drizzle-orm'
import pg from 'pg'
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { createEdge as onDeno } from '../../../src/runtime/edge/deno-edge.ts'
import { createEdge as withOnlyFetch } from '../../../src/runtime/edge/fetch-edge.ts'
import { createEdge as onNode } from '../../../src/runtime/edge/node-edge.ts'
import { createEdge as inWorkerd } from '../../../src/runtime/edge/workerd-edge.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import type { TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'

const ports = createSystemPorts()
let database: TestDatabase
beforeAll(async () => {
  database = await createMigratedDatabase()
})
afterAll(() => database.drop())
afterEach(() => vi.restoreAllMocks())

describe.each([
  ['node', onNode],
  ['deno', onDeno],
  ['workerd', inWorkerd],
])('the edge app for %s', (name, createEdge) => {
  it('refuses settings for the API, and jobs, which it would ignore', () => {
    expect(() => createEdge(ports, { api: { allowedOrigins: [] } } as object)).toThrow(/api.*use `createApp`/)
    expect(() => createEdge(ports, { deployment() {} } as object)).toThrow(/deployment.*use `defineApp`/)
  })

  it.each([
    ['ep-a-pooler.eu-central-1.aws.neon.tech', 'neon-http'],
    ['ep-a.us-east-1.postgres.vercel-storage.com', 'neon-http'],
    ['db.neon.tech.example', 'node-postgres'],
    ['localhost', 'node-postgres'],
  ])('chooses for %s: %s', (host, driver) => {
    expect(createEdge(ports).db({ DATABASE_URL: `postgres://u:p@${host}/d` }).driver).toBe(driver)
  })

  it('reports a missing address only with the first call', async () => {
    const db = createEdge(ports).db({})
    await expect(runQuery(db, sql`select 1`)).rejects.toThrow('DATABASE_URL is not set')
  })

  it('Q3: shares one database between stores, whose transactions commit or roll back', async () => {
    const edge = createEdge(ports)
    const db = edge.db({ DATABASE_URL: database.url })
    expect(edge.db({ DATABASE_URL: database.url })).toBe(db)
    await createMillrace({ db }).close()
    const store = createMillrace({ db })
    await store.transaction((tx) => store.queue(name).send({ data: 1 }, { tx }))
    const failed = db.drizzle.transaction(
      async (tx) => {
        await store.queue(name).send({ data: 2 }, { tx })
        throw new Error(
          ((await tx.execute(sql`show transaction_isolation`)) as pg.QueryResult).rows[0]
            .transaction_isolation,
        )
      },
      { isolationLevel: 'serializable' },
    )
    await expect(failed).rejects.toThrow('serializable')
    expect(await store.queue(name).stats()).toMatchObject({ ready: 1 })
  })
})

it('a runtime without TCP refuses a database that is not on Neon, and sends nothing', async () => {
  const fetch = vi.spyOn(globalThis, 'fetch').mockRejectedValue(new Error('no network'))
  const drain = withOnlyFetch(ports).drainAll({ DATABASE_URL: 'postgres://u:p@db.host.example/d' }, 10_000)
  await expect(drain).rejects.toMatchObject({ code: 'INVALID_SETTING' })
  expect(fetch).not.toHaveBeenCalled()
})

describe('behind a Hyperdrive that caches', () => {
  type Query = (
    config: pg.QueryConfig,
    values: unknown[],
    done: (error: unknown, result: unknown) => void,
  ) => void

  /** Answers each repeated read outside a transaction from a cache. */
  function cachedStream(keyOf: (text: string, values: unknown[]) => string) {
    const client = pg.Client.prototype as unknown as { query: Query }
    const { query } = client
    const cache = new Map<string, unknown>()
    vi.spyOn(client, 'query').mockImplementation(function (this: unknown, config, values, done) {
      if (done === undefined || !/^\s*(select|with)/.test(config.text))
        return query.call(this, config, values, done)
      const key = keyOf(config.text, values)
      if (cache.has(key)) return done(undefined, cache.get(key))
      query.call(this, config, values, (error, result) => done(error, cache.set(key, result).get(key)))
    })
    // `pg` connects to the host in the parameter
    const url = new URL(database.url)
    url.searchParams.set('host', url.hostname)
    url.hostname = 'id.hyperdrive.local'
    return createMillrace({ db: inWorkerd(ports).db({ HYPERDRIVE: { connectionString: url.href } }) }).stream(
      'orders',
    )
  }

  it('S1: every read reaches the database', async () => {
    const orders = cachedStream((text, values) => JSON.stringify([text, values]))
    for (const count of [1, 2]) {
      await orders.publish({ type: 'a', data: count })
      expect((await orders.read()).events).toHaveLength(count)
    }
  })

  it('S1: a cache that answers nevertheless is refused', async () => {
    await expect(cachedStream((text) => text).read()).rejects.toThrow('--caching-disabled')
  })
})
