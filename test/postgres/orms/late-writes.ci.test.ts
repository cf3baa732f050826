// The app begins these transactions itself, so Millrace has no loan that watches them.
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createRequire } from 'node:module'
import { Pool as NeonPool } from '@neondatabase/serverless'
import { sql } from 'drizzle-orm'
import { drizzle as onNeon } from 'drizzle-orm/neon-serverless'
import { drizzle as onPg } from 'drizzle-orm/node-postgres'
import { drizzle as onPostgresJs } from 'drizzle-orm/postgres-js'
import { PgSchema, text } from 'drizzle-orm/pg-core'
import pg from 'pg'
import postgres from 'postgres'
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { slowsPromises } from '../../../src/base/ports/async-context.ts'
import type { Millrace } from '../../../src/millrace.ts'
import { enclosingTransactions } from '../../../src/postgres/db/adapters/app-transaction.ts'
import type { Transaction } from '../../../src/postgres/db/adapters/clients.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db, DrizzlePg } from '../../../src/postgres/db/port.ts'
import type { NeonGateway } from '../../../src/postgres/gateway/neon-gateway.ts'
import type { TestDatabase } from '../../support/database.ts'
import { startGateway, useGateway } from '../../support/gateway.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { watchedStore } from './support/watched-store.ts'

let database: TestDatabase
let gateway: NeonGateway
let leaveGateway: () => void
let db: Db
let store: Millrace
let logged: string[]
let name: string

beforeAll(async () => {
  database = await createMigratedDatabase()
  gateway = await startGateway(database.url)
  leaveGateway = useGateway(gateway)
  db = createNodePostgresDb({ url: database.url })
  await db.drizzle.execute('create table public.lines (name text)')
})
afterAll(async () => {
  leaveGateway()
  await gateway.close()
  await db.close()
  await database.drop()
})
beforeEach(() => {
  ;({ store, logged } = watchedStore(db, () => false))
  name = `n${randomUUID()}`
})

const undo = new Error('undo')
const alone = 'would commit on its own'
const ignore = (): void => {}
const ended = 'belongs to a transaction that has ended'
const insert = (tx: DrizzlePg) => tx.execute(sql`insert into public.lines values (${name})`)
const lines = new PgSchema('public').table('lines', { name: text('name') })
const add = (tx: DrizzlePg) => tx.insert(lines).values({ name })
const publish = (tx?: Transaction | false) => store.stream(name).publish({ type: 'made', data: 1 }, { tx })
/** It hashes the event before its statement. */
const publishSlowly = (tx: Transaction) =>
  store.stream(name).publish({ type: 'made', data: 1 }, { tx, idempotencyKey: 'k' })

async function stored(): Promise<{ rows: number; events: number }> {
  const { rows } = await db.drizzle.execute(sql`select from public.lines where name = ${name}`)
  return { rows: rows.length, events: (await store.stream(name).read()).events.length }
}

const drivers = {
  pg: (connectionString: string) => onPg({ client: new pg.Pool({ connectionString, max: 1 }) }),
  "Neon's pool": (connectionString: string) => onNeon({ client: new NeonPool({ connectionString, max: 1 }) }),
  'postgres.js': (url: string) => onPostgresJs({ client: postgres(url, { max: 1 }) }),
}

describe.each(Object.entries(drivers))("Q3: the app's own transaction of Drizzle on %s", (_, open) => {
  let own: ReturnType<typeof drivers.pg>
  beforeAll(() => void (own = open(database.url) as never))
  afterAll(() => own.$client.end())

  it('refuses the write of a branch that goes on after another one has failed', async () => {
    let branch!: Promise<unknown>
    const failing = own.transaction((tx) => {
      const bad = insert(tx).then(() => Promise.reject(undo))
      branch = insert(tx).then(() => publish(tx))
      return Promise.all([bad, branch])
    })
    await expect(failing).rejects.toBe(undo)
    await expect(branch).rejects.toThrow(ended)
    expect(await stored()).toEqual({ rows: 0, events: 0 })
  })

  it('commits the writes of branches that all succeed', async () => {
    await own.transaction((tx) => Promise.all([1, 2].map(() => insert(tx).then(() => publish(tx)))))
    expect([await stored(), logged]).toEqual([{ rows: 2, events: 2 }, []])
  })

  it('rolls back writes that nobody awaits', async () => {
    const writes: Promise<unknown>[] = []
    const failing = own.transaction((tx) => {
      writes.push(publishSlowly(tx), store.queue(name).send({ data: 1 }, { tx }))
      return tx.rollback()
    })
    await expect(failing).rejects.toThrow('Rollback')
    await Promise.allSettled(writes)
    expect(await stored()).toEqual({ rows: 0, events: 0 })
    expect((await store.queue(name).claim()).messages).toEqual([])
  })

  it('commits a write that nobody awaits with its rows', async () => {
    await own.transaction(async (tx) => {
      await insert(tx)
      void publishSlowly(tx)
    })
    expect([await stored(), logged]).toEqual([{ rows: 1, events: 1 }, []])
  })

  it('fails if a write that nobody awaits fails after its function has returned', async () => {
    await store.stream(name).publish({ type: 'other', data: 1 }, { idempotencyKey: 'k' })
    const failing = own.transaction(async (tx) => {
      await insert(tx)
      void publishSlowly(tx)
    })
    await expect(failing).rejects.toMatchObject({ code: 'IDEMPOTENCY_CONFLICT' })
    expect(await stored()).toEqual({ rows: 0, events: 1 })
  })

  it('commits if its function has caught the error of a write', async () => {
    await own.transaction(async (tx) => {
      await insert(tx)
      await expect(store.stream(name).publish({ type: '', data: 1 }, { tx })).rejects.toThrow('type')
    })
    expect(await stored()).toEqual({ rows: 1, events: 0 })
  })

  it("keeps a late write out of the connection's next transaction, and logs it", async () => {
    const [outer, inner] = await own.transaction(async (tx) => [tx, await tx.transaction(async (one) => one)])
    await own.transaction(async () => {
      // a rejection that nobody handles would fail this test
      void publish(outer!)
      await expect(publish(inner!)).rejects.toThrow(ended)
    })
    expect([await stored(), logged.length]).toEqual([{ rows: 0, events: 0 }, 2])
  })

  it('keeps the writes of a savepoint that rolls back out of the rest', async () => {
    await own.transaction(async (tx) => {
      let undone!: DrizzlePg
      const failing = tx.transaction(async (inner) => {
        void publishSlowly((undone = inner))
        throw undo
      })
      await expect(failing).rejects.toBe(undo)
      await expect(publish(undone)).rejects.toThrow(ended)
      await insert(tx)
      await publish(tx)
    })
    expect(await stored()).toEqual({ rows: 1, events: 1 })
  })

  it.each<[string, (tx: DrizzlePg) => unknown]>([
    ['is awaited', () => publish()],
    ['is caught', () => publish().catch(ignore)],
    ['is not awaited', () => void publish()],
    ['is a send', () => store.queue(name).send({ data: 1 })],
    ['is in a savepoint', (tx) => tx.transaction(() => publish()).catch(ignore)],
  ])('fails for a write without `{ tx }` that %s', async (_title, write) => {
    await expect(own.transaction((tx) => insert(tx).then(() => write(tx)))).rejects.toThrow(alone)
    expect(await stored()).toEqual({ rows: 0, events: 0 })
    expect((await store.queue(name).claim()).messages).toEqual([])
  })

  it.each<[string, (tx: DrizzlePg) => unknown]>([
    ['insert', (tx) => void add(tx)],
    ['update', (tx) => void tx.update(lines).set({ name })],
    ['delete', (tx) => void tx.delete(lines)],
    ['execute', (tx) => void insert(tx)],
    ['with', (tx) => void tx.with().update(lines).set({ name })],
    ['insert in a savepoint', (tx) => tx.transaction(async (inner) => void add(inner))],
  ])('fails for a query that never ran, but only beside a write of Millrace: %s', async (title, forget) => {
    const neverRan = `tx.${title.split(' ')[0]} has built a query that never ran`
    const run = (write: (tx: DrizzlePg) => unknown) =>
      own.transaction(async (tx) => [await insert(tx), await forget(tx), await write(tx)])
    await expect(run(publish)).rejects.toThrow(neverRan)
    await expect(run((tx) => tx.transaction(publish))).rejects.toThrow(neverRan)
    expect(await stored()).toEqual({ rows: 0, events: 0 })
    await run(() => store.stream(name).read())
    expect(await stored()).toEqual({ rows: 1, events: 0 })
  })

  it.each<[string, number, (tx: DrizzlePg) => unknown]>([
    ['is returned', 1, add],
    ['is executed', 2, (tx) => Promise.all([add(tx).execute(), insert(tx).execute()])],
    ['is awaited by a branch', 1, (tx) => [1].forEach(async () => await add(tx))],
    ['is prepared', 0, (tx) => add(tx).prepare('unused')],
    ['is printed', 0, (tx) => add(tx).toSQL()],
    ['is part of another', 1, (tx) => tx.execute(sql`with added as ${add(tx)} select 1`)],
    [
      'is a common table',
      1,
      (tx) => {
        const added = tx.$with('added').as(add(tx).returning())
        return tx.with(added).select().from(added)
      },
    ],
    ['only reads', 0, (tx) => void tx.select().from(lines)],
    ['runs after its savepoint', 1, (tx) => tx.transaction(async (sp) => [add(sp)]).then(([one]) => one)],
    [
      'belongs to a savepoint that has failed',
      0,
      (tx) => tx.transaction(async (inner) => [add(inner), add(tx), inner.rollback()]).catch(ignore),
    ],
  ])('commits with a query that %s', async (_title, rows, use) => {
    await own.transaction((tx) => publish(tx).then(() => use(tx)))
    expect(await stored()).toEqual({ rows, events: 1 })
  })

  it('keeps a write with `{ tx: false }` after its rollback', async () => {
    const failing = own.transaction((tx) => insert(tx).then(() => publish(false).then(() => tx.rollback())))
    await expect(failing).rejects.toThrow('Rollback')
    expect(await stored()).toEqual({ rows: 0, events: 1 })
  })

  it('leaves alone a concurrent request, a read, and callbacks after its end', async () => {
    let [onBegun, onEnded] = [ignore, ignore]
    const request = new Promise<void>((resolve) => (onBegun = resolve)).then(() => publish())
    const end = new Promise<void>((resolve) => (onEnded = resolve))
    const later: Promise<unknown>[] = []
    async function work(tx: DrizzlePg): Promise<void> {
      later.push(end.then(() => publish()))
      onBegun()
      await Promise.all([request, insert(tx), store.stream(name).read()])
    }
    await own.transaction(work)
    await own.transaction((tx) => work(tx).then(() => tx.rollback())).catch(ignore)
    // another transaction keeps the context in use
    await own.transaction(() => (onEnded(), Promise.all(later)))
    await publish()
    expect([await stored(), logged]).toEqual([{ rows: 1, events: 4 }, []])
  })

  it("leaves alone a write in a read-only transaction, or in another database's", async () => {
    await own.transaction(() => publish(), { accessMode: 'read only' })
    const other = open(Object.assign(new URL(database.url), { pathname: '/postgres' }).href) as typeof own
    onTestFinished(() => other.$client.end())
    await other.transaction(() => publish())
    await expect(own.transaction(() => other.transaction(() => publish()))).rejects.toThrow(alone)
    expect(await stored()).toEqual({ rows: 0, events: 2 })
  })

  it('leaves a write with the whole database alone', async () => {
    await own.transaction(publish)
    await publish(own)
    expect(await stored()).toEqual({ rows: 0, events: 2 })
  })
})

describe.each([
  ['pg', pg.Pool],
  ['Neon', NeonPool as never],
])('Q3: a bare client of %s', (_, Pool) => {
  let pool: pg.Pool
  let client: pg.PoolClient
  beforeAll(async () => {
    pool = new Pool({ connectionString: database.url, max: 1 })
    client = await pool.connect()
  })
  afterAll(() => (client.release(), pool.end()))

  it.each([
    ['begin', 'rollback', 0],
    ['begin', 'commit', 1],
    ['begin', 'select 1; /* undo */ ABORT', 0],
    ['begin; savepoint a', 'rollback to a; commit', 0],
    ['begin', 'savepoint a; rollback to a; commit', 1],
    ['select 1', 'begin; select 1; rollback', 1],
  ])('keeps writes that nobody awaits between `%s` and `%s`', async (before, after, count) => {
    await client.query(before)
    const writes = [publishSlowly(client), store.queue(name).send({ data: 1 }, { tx: client })]
    await client.query(after)
    const atEnd = await stored()
    await Promise.all(writes)
    expect([atEnd.events, (await stored()).events]).toEqual([count, count])
    expect((await store.queue(name).claim()).messages).toHaveLength(count)
  })

  it('keeps the order of transactions that are sent all at once', async () => {
    const event = { type: 'made', data: 0 }
    const sent = ['rollback', 'commit', 'rollback'].flatMap((end) => {
      event.data++
      return [
        client.query('begin'),
        store.stream(name).publish(event, { tx: client }),
        client.query('insert into public.lines values ($1)', [name]),
        new Promise((resolve) => client.query({ text: end }, resolve)),
      ]
    })
    const query = new pg.Query('select 1')
    if (Pool === pg.Pool) {
      expect(client.query(query)).toBe(query)
      await once(query, 'end')
    }
    await Promise.all(sent)
    expect((await store.stream(name).read()).events).toMatchObject([{ data: 2 }])
    expect((await stored()).rows).toBe(1)
  })

  it('goes on after a write that has failed', async () => {
    await client.query('begin')
    const failing = store.stream(name).publish({ type: '', data: 1 }, { tx: client })
    await Promise.all([expect(failing).rejects.toThrow('type'), client.query('rollback')])
    await publish(client)
    expect(await stored()).toEqual({ rows: 0, events: 1 })
  })

  it('works through a proxy that passes a statement on as one object', async () => {
    const query = (text: string, values: unknown[]): unknown => client.query({ text, values })
    const proxy = new Proxy(client, {
      get: (target, key) => (key === 'query' ? query : Reflect.get(target, key)),
    })
    await client.query('begin')
    await Promise.all([publishSlowly(proxy), client.query('commit')])
    expect(await stored()).toEqual({ rows: 0, events: 1 })
  })

  it('is wrapped only once by two copies of Millrace', async () => {
    vi.resetModules()
    const copy = (await import('../../../src/millrace.ts')).createMillrace({ db }).stream(name)
    await publish(client)
    const { query } = client
    await client.query('begin')
    const writes = [publishSlowly(client), copy.publish({ type: 'made', data: 1 }, { tx: client })]
    await Promise.all([...writes, client.query('rollback')])
    expect([client.query === query, (await stored()).events]).toEqual([true, 1])
  })

  it("works below and above the app's own `query`", async () => {
    const { query } = client
    const logging = async (...given: unknown[]) => (
      await Promise.resolve(),
      Reflect.apply(query, client, given)
    )
    for (const one of [logging, query]) {
      client.query = one as never
      await client.query('begin')
      await Promise.all([publishSlowly(client), client.query('rollback')])
    }
    expect(await stored()).toEqual({ rows: 0, events: 0 })
  })
})

it('Q3: spares promises the context where that is slow, until a write has no `{ tx }`', async () => {
  const own = onPg({ client: { query: async () => ({ rows: [] }) } as never })
  const hasContext = () => own.transaction(async () => enclosingTransactions.get() !== undefined)
  for (let n = 0; n < 1_000; n++) await hasContext()
  expect(slowsPromises()).toBe(Number.parseInt(process.versions.node) < 24)
  expect(await hasContext()).toBe(!slowsPromises())
  await own.transaction(() => publish()).catch(ignore)
  await expect(own.transaction(() => publish())).rejects.toThrow(alone)
})

it("Q3: watches Drizzle's CommonJS build from its first write on", async () => {
  const own = createRequire(import.meta.url)('drizzle-orm/node-postgres').drizzle(database.url)
  onTestFinished(() => own.$client.end())
  await own.transaction(publish)
  await expect(publish(await own.transaction(async (tx: DrizzlePg) => tx))).rejects.toThrow(ended)
  expect(await stored()).toEqual({ rows: 0, events: 1 })
})
