import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type AddressInfo } from 'node:net'
import { sql } from 'drizzle-orm'
import { jsonb, pgTable, timestamp } from 'drizzle-orm/pg-core'
import { drizzle } from 'drizzle-orm/postgres-js'
import pg from 'pg'
import postgres from 'postgres'
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { inTransactionOf } from '../../../src/postgres/db/adapters/in-transaction-of.ts'
import { askingForId } from '../../../src/postgres/db/adapters/transaction-id.ts'
import { createNeonHttpDb } from '../../../src/postgres/db/drivers/neon-http.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createPostgresJsDb } from '../../../src/postgres/db/drivers/postgres-js.ts'
import { executorFor, type Db } from '../../../src/postgres/db/port.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import type { Millrace, Transaction } from '../../../src/millrace.ts'
import type { TestDatabase } from '../../support/database.ts'
import { startGateway } from '../../support/gateway.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { orms, type Orm } from './support/orms.ts'
import { watchedStore, type WatchedStore } from './support/watched-store.ts'

let database: TestDatabase
let db: Db
let watched: WatchedStore
let store: Millrace
let name: string

beforeAll(async () => {
  database = await createMigratedDatabase()
  db = createNodePostgresDb({ url: database.url })
})
afterAll(async () => {
  await db.close()
  await database.drop()
})
beforeEach(() => {
  watch(db)
  name = `n${randomUUID()}`
})

function watch(...given: Parameters<typeof watchedStore>): void {
  watched = watchedStore(...given)
  store = watched.store
}

const data = { snake_case: ['?', '$1', "'", '"', '\\', '\u0000', 'é😀'], at: '2026-01-01T00:00:00.000Z' }
const event = { type: 'made', key: 'k', data, headers: { my_header: '?' } }
const undo = new Error('undo')
const publish = (tx: Transaction) => store.stream(name).publish(event, { tx })
const published = async () => (await store.stream(name).read()).events

describe.each(Object.keys(orms))('a transaction of %s', (kind) => {
  let orm: Orm
  beforeAll(() => void (orm = orms[kind]!(database.url)))
  afterAll(() => orm.close())

  it('Q3: takes effect with its commit, and is then delivered once', async () => {
    for (const before of [0, 1]) {
      await orm.transaction(async (tx) => {
        await Promise.all([publish(tx), store.queue(name).send(event, { tx })])
        await watched.look()
        expect(watched.waiting.size).toBe(1)
        expect(watched.delivered).toHaveLength(before)
        expect(await published()).toHaveLength(before)
      })
      await watched.look()
      expect(watched.delivered.slice(before)).toEqual([{ streamIds: 'all' }])
    }
    expect(await published()).toMatchObject([event, event])
    expect((await store.queue(name).claim()).messages).toMatchObject([event])
  })

  it('Q3: leaves and delivers nothing after a rollback', async () => {
    await expect(orm.transaction((tx) => publish(tx).then(() => Promise.reject(undo)))).rejects.toBe(undo)
    await watched.look()
    expect([watched.waiting.size, watched.delivered, await published()]).toEqual([0, [], []])
  })

  it('Q3: delivers what a savepoint wrote after the outer commit', async () => {
    await orm.transaction(async (outer) => {
      await expect(orm.savepoint(outer, (tx) => publish(tx).then(() => Promise.reject(undo)))).rejects.toBe(
        undo,
      )
      await orm.savepoint(outer, publish)
      await watched.look()
      expect(watched.delivered).toEqual([])
    })
    await watched.look()
    expect(watched.delivered).toHaveLength(1)
    expect(await published()).toHaveLength(1)
  })

  it('gets no id from a read, also after a write on the same connection', async () => {
    await orm.transaction(publish)
    const rows = await orm.transaction(async (tx) => {
      await store.stream(name).read({}, { tx })
      return runQuery(executorFor(db, { tx }), sql`select pg_current_xact_id_if_assigned()::text as id`)
    })
    expect(rows).toEqual([{ id: null }])
  })

  it('works with streams and locks', async () => {
    const [stream, lock] = [store.stream(name), store.lock(name)]
    const consumer = stream.consumer('c')
    const { offsets } = await stream.publishMany([event, event])
    const read = async (tx?: Transaction) => [
      await stream.read({}, { tx }),
      await stream.info({ tx }),
      await consumer.offset({ tx }),
      await store.eventTypes.list(name, { tx }),
    ]
    const inside = await orm.transaction(async (tx) => {
      expect(await stream.configure({ count: 5 }, { tx })).toMatchObject({ count: 5 })
      expect(await consumer.save(offsets[1]!, { tx })).toBe(offsets[1])
      expect(await stream.trim(offsets[0]!, { tx })).toBe(1)
      await stream.openToAgents(true, { tx })
      await store.eventTypes.set(name, 'made', { schema: { type: 'object' } }, { tx })
      await store.notify(name, 'hello', { tx })
      const held = (await lock.tryAcquire({ ttlMs: 600_000, tx }))!
      expect(await lock.state({ tx })).toMatchObject({ fence: held.fence, until: held.until })
      expect(await lock.renew(held, { ttlMs: 600_000, tx })).toBeInstanceOf(Date)
      expect(await lock.release(held, { tx })).toBe(true)
      return read(tx)
    })
    expect(inside).toEqual(await read())
  })

  it('works with queues, topics and schedules', async () => {
    const queue = store.queue(name)
    const { schedules } = store
    await queue.sendMany([{ data }, { data }, { data }])
    const [first, second, third] = (await queue.claim({ limit: 3 })).messages
    const read = async (tx?: Transaction) => [
      await queue.deadLetters({ tx }),
      await queue.get(third!.id, { tx }),
      await schedules.get(name, { tx }),
    ]
    const inside = await orm.transaction(async (tx) => {
      expect(await queue.ack([first!], { tx })).toEqual([true])
      await queue.fail([{ ...second!, reason: 'no' }], { tx })
      await queue.retry([third!], { tx })
      await queue.update(third!.id, { delayMs: 600_000 }, { tx })
      expect(await queue.configure({ concurrency: 2 }, { tx })).toMatchObject({ concurrency: 2 })
      expect(await queue.stats({ tx })).toMatchObject({ dead: 1 })
      expect(await store.topic(name).bind(name, { tx })).toBe(true)
      await store.topic(name).publish([event], { tx })
      expect(await store.topic(name).unbind(name, { tx })).toBe(true)
      await schedules.put(name, { target: { kind: 'queue', name }, everyMs: 600_000, data }, { tx })
      await schedules.pause(name, { tx })
      expect(await schedules.resume(name, { tx })).toMatchObject({
        paused: false,
        dataText: JSON.stringify(data),
      })
      await schedules.runNow(name, { tx })
      return read(tx)
    })
    expect(inside).toEqual(await read())
    expect(inside[0]).toMatchObject([{ reason: 'no', data }])
  })

  it('works with webhooks, tenants and keys', async () => {
    const { webhooks, tenants, keys } = store
    const inside = await orm.transaction(async (tx) => {
      await tenants.put(name, { description: '?' }, { tx })
      const { id } = await webhooks.create({ stream: name, tenant: name, url: 'http://127.0.0.1:1/' }, { tx })
      await webhooks.update(id, { types: ['a.*', 'b'], rateLimit: 5 }, { tx })
      await webhooks.rotateSecret(id, { tx })
      await webhooks.pause(id, { tx })
      await webhooks.resume(id, { tx })
      await webhooks.seek(id, { time: new Date() }, { tx })
      await webhooks.seek(id, { offset: 0, dryRun: true }, { tx })
      await webhooks.stopResend(id, { tx })
      expect(await webhooks.redrive(id, { since: new Date(), tx })).toBe(0)
      await tenants.suspend(name, { tx })
      await tenants.resume(name, { tx })
      await tenants.revokeLinks(name, { tx })
      const key = await keys.create({ name, scopes: ['read'] }, { tx })
      expect(await keys.revoke(key.id, { tx })).toBe(true)
      return webhooks.get(id, { tx })
    })
    expect(inside).toEqual(await webhooks.get(inside.id))
    await orm.transaction((tx) => webhooks.delete(inside.id, { tx }))
    await expect(webhooks.get(inside.id)).rejects.toMatchObject({ code: 'NOT_FOUND' })
  })

  // Sequelize looks for parameters inside comments
  it.skipIf(kind === 'Sequelize')(
    'keeps quoted texts, comments, operators and the order of rows',
    async () => {
      const statement = sql`with recursive n (i) as (select 1 union all select i + 1 from n where i < ${2}::integer) -- it's $9 )
      (select i as row_1, '$1 ? (' as "Text", ${'{"a":1}'}::jsonb ? 'a' as has_a from n order by i desc) -- end`
      const rows = await orm.transaction((tx) => runQuery(executorFor(db, { tx }), statement))
      expect(rows).toEqual([2, 1].map((i) => ({ row_1: i, Text: '$1 ? (', has_a: true })))
    },
  )

  it('fails with the same errors as any other call', async () => {
    const again = (tx?: Transaction) =>
      store.stream(name).publish({ ...event, data: 2 }, { idempotencyKey: 'k', tx })
    const divide = (tx?: Transaction) => runQuery(executorFor(db, { tx }), sql`select 1 / ${0}::integer`)
    await store.stream(name).publish(event, { idempotencyKey: 'k' })
    for (const call of [again, divide]) {
      const { code, message, details } = await call().catch((error) => error)
      await expect(orm.transaction<unknown>(call)).rejects.toMatchObject({ code, message, details })
    }
    await expect(orm.transaction((tx) => store.stream(name).publish(event, tx as never))).rejects.toThrow(
      'must be passed in an object',
    )
  })

  it.runIf(['Knex', 'Prisma', 'TypeORM'].includes(kind))('is refused once it has ended', async () => {
    const { tx } = await orm.transaction(async (ended) => ({ tx: ended }))
    await expect(publish(tx)).rejects.toThrow('belongs to a transaction that has ended')
  })
})

describe('the wait for a commit', () => {
  let pool: pg.Pool
  beforeAll(() => void (pool = new pg.Pool({ connectionString: database.url, max: 1 }).on('error', () => {})))
  afterAll(() => pool.end())

  it("doesn't hold up a transaction that has the only connection of a shared pool", async () => {
    watch(createNodePostgresDb({ pool }))
    await inTransactionOf(pool, async (tx) => {
      await publish(tx)
      await watched.advance(5_000)
      await expect.poll(() => pool.waitingCount).toBe(1)
      await publish(tx)
    })
    await Promise.all(watched.waiting)
    expect(watched.delivered).toEqual([{ streamIds: [expect.any(Number)] }])
  })

  it('follows a message that is settled in a queue with a target', async () => {
    const queue = store.queue(name)
    await queue.send(event)
    const { messages } = await queue.claim()
    await queue.configure({ target: { url: 'http://127.0.0.1:1/' } })
    await inTransactionOf(pool, async (tx) => {
      await queue.ack(messages, { tx })
      expect(watched.waiting.size).toBe(1)
    })
  })

  it('ends with a warning and a wake after 15 minutes', () =>
    inTransactionOf(pool, async (tx) => {
      await publish(tx)
      await watched.look(600_000)
      expect(watched.delivered).toEqual([])
      await watched.look(310_000)
      expect([watched.delivered.length, watched.logged]).toEqual([1, [expect.stringContaining('Gave up')]])
    }))

  it('outlasts a failed statement, but not many', async () => {
    const closed = createNodePostgresDb({ url: database.url })
    await closed.close()
    watch(closed)
    await inTransactionOf(pool, publish)
    await watched.look(20)
    expect(watched.delivered).toEqual([])
    for (let round = 0; round < 5; round++) await watched.look()
    expect([watched.delivered.length, watched.logged.length]).toEqual([1, 1])
  })

  it('ends with a wake when the store closes', async () => {
    await inTransactionOf(pool, publish)
    await store.close()
    await Promise.all(watched.waiting)
    expect([watched.delivered.length, watched.logged]).toEqual([1, []])
  })

  it.each([
    [true, 1],
    [false, 0],
  ])(
    "asks for the id at most once, in a write's statement (somebody to wake: %s)",
    async (isNeeded, times) => {
      watch(db, () => isNeeded)
      const sent: string[] = []
      const client = postgres(database.url)
      onTestFinished(() => client.end())
      const own = drizzle({ client, logger: { logQuery: (text) => void sent.push(text) } })
      // the statement of a single event always returns the id
      const publishTwo = (tx) => store.stream(name).publishMany([event, event], { tx })
      await own.transaction((tx) => publishTwo(tx).then(() => Promise.all([publishTwo(tx), publishTwo(tx)])))
      expect(sent).toHaveLength(3)
      expect(sent.filter((text) => text.includes('pg_current_xact_id'))).toHaveLength(times)
    },
  )

  it("follows a client's next transaction, although a write of the last one hasn't returned", async () => {
    const client = await pool.connect()
    onTestFinished(() => client.release())
    let release = (): void => {}
    const tx = { query: (text: string, values: unknown[]) => client.query(text, values) }
    const late = askingForId(tx, () => new Promise<void>((resolve) => (release = resolve)))
    for (const before of [0, 1]) {
      await client.query('begin')
      await publish(tx)
      await watched.look()
      expect(watched.delivered).toHaveLength(before)
      await client.query('commit')
      await watched.look()
      expect(watched.delivered).toHaveLength(before + 1)
    }
    release()
    await late
  })

  it('works over HTTP, where a batch needs none', async () => {
    const gateway = await startGateway(database.url)
    onTestFinished(() => gateway.close())
    const overHttp = createNeonHttpDb({ url: database.url, gateway })
    watch(overHttp)
    await overHttp.batch((tx) => [publish(tx)])
    expect(watched.delivered).toHaveLength(1)
    await inTransactionOf(pool, publish)
    await watched.look()
    expect(watched.delivered).toHaveLength(2)
  })
})

describe('a shared pool of postgres.js', () => {
  const notes = pgTable('notes', { body: jsonb('body'), at: timestamp('at', { withTimezone: true }) })

  it.each(['sql', 'drizzle'])(
    "as `%s` runs the app's queries in `transaction`, and stays open",
    async (form) => {
      const client = postgres(database.url, {
        max: 1,
        ssl: 'prefer',
        transform: { column: postgres.toPascal },
      })
      onTestFinished(() => client.end())
      const shared = createPostgresJsDb(form === 'sql' ? { sql: client } : { drizzle: drizzle({ client }) })
      watch(shared)
      await client`create temp table notes (body jsonb, at timestamptz)`
      const note = { body: { a: [1] }, at: new Date() }
      await store.stream(name).publish(event)
      await store.transaction(async (tx) => {
        expect(await tx.insert(notes).values(note).returning()).toEqual([note])
        await publish(tx)
      })
      expect(watched.delivered).toHaveLength(2)
      expect(await published()).toMatchObject([event, event])
      await (await shared.connectDirect()).close()
      await shared.close()
      expect([...(await client`select jsonb_typeof(body) as kind from notes`)]).toEqual([{ Kind: 'object' }])
    },
  )

  it('is refused if it is none, or transforms rows', () => {
    expect(() => createPostgresJsDb({})).toThrow('must be a pool of postgres.js')
    expect(() => createPostgresJsDb({ sql: postgres(database.url, { transform: { row: String } }) })).toThrow(
      'transform.row',
    )
  })
})

const mikroOrm = { execute: async () => [], begin: async () => {}, getTransactionContext() {} }

it.each([null, 'tx', {}, mikroOrm, { query: async () => 1 }, { query: async () => [[{ row: '{}' }], 1] }])(
  'refuses %j as a transaction, and as a source of transactions',
  async (given) => {
    await expect(publish(given as never)).rejects.toMatchObject({ code: 'INVALID_INPUT' })
    await expect(inTransactionOf(given as never, publish)).rejects.toMatchObject({ code: 'INVALID_INPUT' })
  },
)

it('a TypeError of a client is no unavailable database', async () => {
  const tx = { query: async (text: string) => (text as never as { plan: { rows: [] } }).plan.rows }
  await expect(publish(tx)).rejects.toMatchObject({ code: 'DATABASE_ERROR', retryable: false })
})

it('an error of Bun.sql, as from a wrapper or from Drizzle on it, is read by its SQLSTATE', async () => {
  const fields = { name: 'PostgresError', code: 'ERR_POSTGRES_SERVER_ERROR', errno: '23505', table: 'events' }
  const tx = { query: () => Promise.reject(Object.assign(new Error('duplicate key'), fields)) }
  await expect(publish(tx)).rejects.toMatchObject({
    code: 'DATABASE_ERROR',
    message: expect.stringContaining('duplicate key'),
    details: { sqlState: '23505', table: 'events' },
  })
})

it("D5: the app's pool gets no connection back whose rollback `query_timeout` has ended", async () => {
  const pool = new pg.Pool({ connectionString: database.url, max: 1 })
  onTestFinished(() => pool.end())
  const connected = once(pool, 'connect')
  const failing = createNodePostgresDb({ pool }).transaction(async ({ drizzle: tx }) => {
    const [client] = await connected
    // only now, so that no other statement can time out
    client.connectionParameters.query_timeout = 20
    await tx.execute('select pg_sleep(60)')
  })
  await expect(failing).rejects.toThrow('Failed query')
  expect(pool.totalCount).toBe(0)
})

it('refuses a transaction of Sequelize by name', async () => {
  const tx = { afterCommit() {}, sequelize: { getQueryInterface() {} } }
  await expect(publish(tx as never)).rejects.toThrow('is a client of Sequelize')
})

it.each(['pg', 'postgres.js'])(
  "a commit advises no migration if the app's own deferred trigger misses a table, on %s",
  async (driver) => {
    const client = postgres(database.url, { max: 1 })
    onTestFinished(() => client.end())
    const own = driver === 'pg' ? db : createPostgresJsDb({ sql: client })
    const committing = own.transaction(({ drizzle: tx }) =>
      tx.execute(`do $do$ begin
        create table public.audited (id integer);
        create function public.audit() returns trigger language plpgsql
          as 'begin insert into public.nowhere values (1); return null; end';
        create constraint trigger audit after insert on public.audited initially deferred
          for each row execute function public.audit();
        insert into public.audited values (1);
      end $do$`),
    )
    await expect(committing).rejects.toMatchObject({ code: 'DATABASE_ERROR', details: { sqlState: '42P01' } })
  },
)

it.each([
  ['before', ''],
  ['during', 'HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\n{'],
])(
  "fetch's TypeError for a connection that ends %s the answer is an unavailable database",
  async (_, sent) => {
    const server = createServer((socket) => socket.once('data', () => socket.end(sent))).listen(
      0,
      '127.0.0.1',
    )
    onTestFinished(() => void server.close())
    await once(server, 'listening')
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    const tx = { query: async () => (await fetch(url)).json() }
    await expect(publish(tx)).rejects.toMatchObject({ code: 'DATABASE_UNAVAILABLE', retryable: true })
  },
)
