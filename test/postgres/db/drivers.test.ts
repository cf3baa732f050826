import { readFile } from 'node:fs/promises'
import { neonConfig, types } from '@neondatabase/serverless'
import { sql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import { pgSchema, text } from 'drizzle-orm/pg-core'
import pg from 'pg'
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import { createNeonFetchDb } from '../../../src/postgres/db/drivers/neon-fetch.ts'
import { createNeonHttpDb } from '../../../src/postgres/db/drivers/neon-http.ts'
import { createNodeNeonWsDb } from '../../../src/postgres/db/drivers/neon-ws-node.ts'
import { directNeonUrl } from '../../../src/postgres/db/drivers/neon-url.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { openDb } from '../../../src/postgres/db/drivers/open.ts'
import { watchWebSocket } from '../../../src/postgres/db/drivers/watch-web-socket.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { eventually } from '../contract/support/eventually.ts'

describe('a connection string', () => {
  const broken = [
    ['empty', ''],
    ['another scheme', 'mysql://u:hunter2@host/db'],
    ['an unescaped password', 'postgres://u:hunter2#@host:5432/db'],
    ['a bad escape', 'postgres://u:hunter2%zz@host/db'],
    ['a bad port', 'postgres://u:hunter2@host:54x/db'],
  ]

  it.each(broken)('that is broken (%s) is refused in one line without its password', async (_, url) => {
    for (const driver of ['auto', 'neon-ws', 'neon-http'] as const) {
      const error = await openDb({ url, driver }).catch((failure: unknown) => failure)
      expect(error).toMatchObject({ code: 'INVALID_SETTING', details: { setting: 'DATABASE_URL' } })
      expect(String(error)).toMatch(/^MillraceError: DATABASE_URL [^\n]+$/)
      expect(String(error)).not.toContain('hunter2')
      expect((error as Error).cause).toBeUndefined()
    }
  })

  it('for the direct connection is named by its own setting', async () => {
    await expect(openDb({ url: 'postgres://u@h/d', directUrl: 'nonsense' })).rejects.toMatchObject({
      details: { setting: 'DATABASE_URL_UNPOOLED' },
    })
  })

  it.each(['postgres://u:p@h/d', 'postgresql://h', 'postgres://u@/d?host=/var/run/postgresql'])(
    'as people write them is taken: %s',
    async (url) => {
      const db = await openDb({ url })
      expect(db.driver).toBe('node-postgres')
      await db.close()
    },
  )

  it.each([
    [
      'postgres://u:p@ep-cool-fog-123456-pooler.eu-central-1.aws.neon.tech/db?sslmode=require',
      'postgres://u:p@ep-cool-fog-123456.eu-central-1.aws.neon.tech/db?sslmode=require',
    ],
    [
      'postgres://u:p@ep-cool-fog-123456.eu.neon.tech/db',
      'postgres://u:p@ep-cool-fog-123456.eu.neon.tech/db',
    ],
    ['postgres://u:p@my-pooler.example.com/db', 'postgres://u:p@my-pooler.example.com/db'],
    ['not a url', 'not a url'],
  ])('of Neon leads to the direct host: %s', (pooled, direct) => {
    expect(directNeonUrl(pooled)).toBe(direct)
  })

  it('is refused for a schema that is no plain identifier', async () => {
    await expect(openDb({ url: 'postgres://h/d', schema: 'a"b' })).rejects.toMatchObject({
      code: 'INVALID_SETTING',
    })
  })
})

describe('a driver without a URL', () => {
  const drivers = [createNodePostgresDb, createNodeNeonWsDb, createNeonHttpDb, createNeonFetchDb]

  it.each(drivers)(
    'can be made, as builds do, and says with the first call what is missing: %o',
    async (make) => {
      for (const [url, problem] of [
        [undefined, 'DATABASE_URL is not set (`npx millrace dev` prints one for development)'],
        ['', 'DATABASE_URL is empty'],
      ]) {
        const db = make({ url })
        const missing = { code: 'INVALID_SETTING', message: problem, details: { setting: 'DATABASE_URL' } }
        await expect(runQuery(db, sql`select 1`)).rejects.toMatchObject(missing)
        if (db.capabilities.interactiveTx) {
          await expect(db.transaction(async () => 1)).rejects.toMatchObject(missing)
          await expect(db.connectDirect()).rejects.toMatchObject(missing)
        }
        await db.close()
      }
    },
  )
})

describe('a pool of the caller', () => {
  const orders = pgSchema('shop').table('orders', { orderId: text().primaryKey() })
  let database: TestDatabase
  beforeAll(async () => {
    database = await createMigratedDatabase()
  })
  afterAll(() => database.drop())

  it('is used, and stays open and unchanged after close', async () => {
    const pool = new pg.Pool({ connectionString: database.url, max: 2 }).on('error', () => {})
    const connect = pool.connect
    const store = createMillrace({ db: createNodePostgresDb({ pool }) })
    const stream = store.stream('shared')
    const subscription = stream.subscribe()
    const first = subscription.next()
    await store.notifier.waitFor('listening')
    await store.transaction(async (tx) => void (await stream.publish({ type: 'a', data: 1 }, { tx })))
    expect((await first).value).toMatchObject({ data: 1 })
    expect(pool.totalCount).toBeGreaterThan(0)
    await store.close()
    await expect(stream.read()).rejects.toMatchObject({ code: 'STORE_CLOSED' })
    expect((await pool.query('select 1 as n')).rows).toEqual([{ n: 1 }])
    expect(pool.connect).toBe(connect)
    await pool.end()
  })

  it('below a Drizzle database gives transactions with its own settings', async () => {
    const own = drizzle({
      client: new pg.Pool({ connectionString: database.url }).on('error', () => {}),
      casing: 'snake_case',
    })
    await own.execute(sql`create schema shop`)
    await own.execute(sql`create table shop.orders (order_id text primary key)`)
    const store = createMillrace({ db: createNodePostgresDb({ drizzle: own }) })
    const regret = new Error('changed my mind')
    const undone = store.transaction(async (tx) => {
      await tx.insert(orders).values({ orderId: 'o_1' })
      await store.stream('own').publish({ type: 'a', data: 1 }, { tx })
      throw regret
    })
    await expect(undone).rejects.toBe(regret)
    await store.transaction(async (tx) => {
      await tx.insert(orders).values({ orderId: 'o_2' })
      await store.stream('own').publish({ type: 'a', data: 2 }, { tx })
    })
    expect(await own.select().from(orders)).toEqual([{ orderId: 'o_2' }])
    expect((await store.stream('own').read()).events).toMatchObject([{ data: 2 }])
    await store.close()
    await own.$client.end()
  })

  it('has to be one: a single connection is refused', () => {
    const client = new pg.Client({ connectionString: database.url })
    const refused = { code: 'INVALID_INPUT', details: { field: 'drizzle' } }
    expect(() => createNodePostgresDb({ drizzle: drizzle({ client }) as never })).toThrow(
      expect.objectContaining(refused),
    )
  })

  it('is refused with how to pass it, where it is passed wrongly', () => {
    const pool = new pg.Pool()
    expect(() => createNodePostgresDb({ drizzle: pool as never })).toThrow('pass a pool as `{ pool }`')
    expect(() => createNodePostgresDb(database.url as never)).toThrow('pass `{ url }`')
  })
})

describe('an unreachable server', () => {
  it('fails each kind of call with DATABASE_UNAVAILABLE, and closes', async () => {
    // port 1 is reserved, and nothing listens there
    const db = createNodePostgresDb({ url: 'postgres://u:hunter2@127.0.0.1:1/d' })
    const calls: Promise<unknown>[] = [
      runQuery(db, sql`select 1`),
      db.transaction(async () => 1),
      db.connectDirect(),
    ]
    const errors = await Promise.all(calls.map((call) => call.catch((error: unknown) => error)))
    for (const error of errors) {
      expect(error).toMatchObject({ code: 'DATABASE_UNAVAILABLE', retryable: true })
      expect(String(error)).not.toContain('hunter2')
    }
    await db.close()
  })
})

describe('a half-open socket', () => {
  it.runIf(process.platform === 'linux')(
    'of node-postgres is probed by the kernel within 10 s of silence (S7)',
    async () => {
      const database = await createTestDatabase()
      const db = createNodePostgresDb({ url: database.url })
      const connection = await db.connectDirect()
      const [row] = await connection.query('select inet_client_port() as local, inet_server_port() as remote')
      const ports = [Number(row!.local), Number(row!.remote)]
      await eventually(async () => expect(await keepAliveSeconds(ports)).toBeLessThanOrEqual(10))
      await connection.close()
      await db.close()
      await database.drop()
    },
  )

  afterEach(() => vi.useRealTimers())

  function socketThat(answers: () => boolean) {
    let pong = (): void => {}
    return {
      pings: 0,
      on(_event: 'pong', listener: () => void) {
        pong = listener
      },
      ping() {
        this.pings += 1
        if (answers()) pong()
      },
    }
  }

  it('of neon-ws is cut when a ping stays unanswered, at the latest after 20 s (S7)', () => {
    vi.useFakeTimers()
    let alive = true
    const dead = vi.fn<() => void>()
    const stop = watchWebSocket(
      socketThat(() => alive),
      dead,
    )
    vi.advanceTimersByTime(60_000)
    expect(dead).not.toHaveBeenCalled()
    alive = false
    vi.advanceTimersByTime(20_000)
    expect(dead).toHaveBeenCalledTimes(1)
    stop()
  })

  it('is left alone where the WebSocket cannot ping', () => {
    vi.useFakeTimers()
    watchWebSocket({}, () => {})
    expect(vi.getTimerCount()).toBe(0)
  })
})

/** The keepalive timer of a local socket, from /proc/net/tcp: `02:<jiffies in hex>`, at 100 a second. */
async function keepAliveSeconds(ports: number[]): Promise<number> {
  const [local, remote] = ports.map((port) => `:${port.toString(16).toUpperCase().padStart(4, '0')}`)
  const lines = (await readFile('/proc/net/tcp', 'utf8')).split('\n').map((line) => line.trim().split(/\s+/))
  // sockets to other servers, also closed ones, can have the same local port
  const timer = lines.find((line) => line[1]?.endsWith(local!) && line[2]?.endsWith(remote!))?.[5]?.split(':')
  return timer?.[0] === '02' ? parseInt(timer[1]!, 16) / 100 : Number.POSITIVE_INFINITY
}

describe('neon-http', () => {
  it('leaves the type parsers and the endpoint of others in the process as they were', async () => {
    const parser = types.getTypeParser(1184)
    const db = createNeonHttpDb({ url: 'postgres://u:p@h/d', gateway: { host: '127.0.0.1', port: 9999 } })
    expect(types.getTypeParser(1184)).toBe(parser)
    await db.batch(() => []).catch(() => {})
    expect(types.getTypeParser(1184)).toBe(parser)
    const endpoint = neonConfig.fetchEndpoint as (host: string, port: string) => string
    expect(endpoint('127.0.0.1', '9999')).toBe('http://127.0.0.1:9999/sql')
    expect(endpoint('ep-x.eu.neon.tech', '')).toBe('https://api.eu.neon.tech/sql')
  })
})
