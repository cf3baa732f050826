import { neon, neonConfig } from '@neondatabase/serverless'
import { like, sql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/neon-http'
import { pgSchema, text } from 'drizzle-orm/pg-core'
import { afterAll, beforeAll, expect, expectTypeOf, it, onTestFinished, vi } from 'vitest'
import type { App, AppOptions } from '../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { createNeonFetchDb } from '../../../src/postgres/db/drivers/neon-fetch.ts'
import { createNeonHttpDb } from '../../../src/postgres/db/drivers/neon-http.ts'
import { createNeonWsDb } from '../../../src/postgres/db/drivers/neon-ws.ts'
import type { CloseWithin, DrizzlePg } from '../../../src/postgres/db/port.ts'
import type { NeonGateway } from '../../../src/postgres/gateway/neon-gateway.ts'
import { ended, uniqueName, useLendingShop } from '../../work/steps/support/app-hosts.ts'
import { startGateway, useGateway } from '../../support/gateway.ts'

const shop = useLendingShop()
const ledger = pgSchema('shop').table('ledger', { line: text('line').primaryKey() })
const open = (url = shop.url(), config = {}) => drizzle({ client: neon(url), ...config })
const quickly = { backoff: { baseMs: 5, maxMs: 5 } }
let gateway: NeonGateway
let restore: () => void

beforeAll(async () => {
  gateway = await startGateway(shop.url())
  restore = useGateway(gateway)
  await shop.query('create schema shop; create table shop.ledger (line text primary key, booked_by text)')
})
afterAll(async () => {
  restore()
  await gateway.close()
})

/** An app in a serverless function on Neon. */
function inFunction(options?: AppOptions): App {
  const app = shop.create(options)
  const left: Promise<unknown>[] = []
  const env = { DATABASE_URL: shop.url(), MILLRACE_NEON_GATEWAY: `${gateway.host}:${gateway.port}` }
  // it has no cron, and Neon's driver takes long for each login on a server with the usual password hashes
  const limits = { waitUntilMs: 300_000 }
  runtimeOf(app).setHost(() => ({ env, limits, waitUntil: (work) => void left.push(work) }))
  onTestFinished(async () => {
    while (left.length > 0) await left.pop()
  })
  return app
}

/** The WebSockets that Neon's driver opens from now on. */
function watchSockets(): { opened: { readyState: number }[]; most(): number } {
  const { webSocketConstructor: Socket } = neonConfig
  const opened: InstanceType<NonNullable<typeof Socket>>[] = []
  let most = 0
  neonConfig.webSocketConstructor = class extends Socket! {
    constructor(...given: unknown[]) {
      super(...given)
      opened.push(this)
      most = Math.max(most, opened.filter(({ readyState }) => readyState < 2).length)
    }
  }
  onTestFinished(() => void (neonConfig.webSocketConstructor = Socket))
  return { opened, most: () => most }
}

const lines = async (name: string): Promise<number> =>
  (await shop.query('select from shop.ledger where line ^@ $1', [name])).length

it.each<[string, () => AppOptions, boolean?]>([
  ["Millrace's own driver", () => ({})],
  ["the step's own neon-http database", () => ({}), true],
  ['a db with an address', () => ({ db: createNeonFetchDb({ url: shop.url(), gateway }) })],
  ['a db without one', () => ({ db: createNeonHttpDb({ drizzle: open() }) })],
])(
  'R2 N5: parallel transaction steps in a function, with %s, roll back, commit once, wake, and leave no socket',
  async (_, options, hasClient) => {
    // Node 20 has none
    vi.stubGlobal('WebSocket', neonConfig.webSocketConstructor)
    onTestFinished(() => void vi.unstubAllGlobals())
    const [app, name, sockets, db] = [inFunction(options()), uniqueName(), watchSockets(), open()]
    const events = app.stream(name)
    const seen: unknown[] = []
    app.job(uniqueName(), { on: events.on() }, ({ data }) => void seen.push(data))
    const job = app.job(name, quickly, ({ step }) =>
      Promise.all(
        [0, 1, 2, 3, 4].map((n) => {
          async function work(tx: DrizzlePg, { attempt }: { attempt: number }): Promise<number> {
            if (n === 1) await tx.execute(sql`set transaction isolation level repeatable read`)
            await tx.insert(ledger).values({ line: name + n })
            await events.publish({ type: 'booked', data: n }, { tx })
            if (n === 0 && attempt === 1) throw new Error('not yet')
            return attempt
          }
          return hasClient ? step.transaction(`${n}`, db, work) : step.transaction(`${n}`, work)
        }),
      ),
    )
    expect(await ended(job, (await job.send()).id)).toMatchObject({ result: [2, 1, 1, 1, 1] })
    await expect.poll(() => seen.toSorted()).toEqual([0, 1, 2, 3, 4])
    expect([await lines(name), sockets.opened.length]).toEqual([5, 6])
    expect(sockets.most()).toBeLessThanOrEqual(4)
    await expect.poll(() => sockets.opened.every(({ readyState }) => readyState === 3)).toBe(true)
  },
)

it('R2: savepoints take turns in a step with a neon-http database, and their events wake', async () => {
  const [app, name] = [inFunction(), uniqueName()]
  const [events, seen] = [app.stream(name), [] as unknown[]]
  app.job(uniqueName(), { on: events.on() }, ({ data }) => void seen.push(data))
  const book = (tx: DrizzlePg, n: number) =>
    tx.transaction(async (inner) => {
      await events.publish({ type: 'booked', data: n }, { tx: inner })
      if (n === 1) inner.rollback()
    })
  const job = app.job(name, {}, ({ step }) =>
    step.transaction(
      'book',
      open(),
      async (tx) => void (await Promise.allSettled([0, 1, 2].map((n) => book(tx, n)))),
    ),
  )
  await ended(job, (await job.send()).id)
  await expect.poll(() => seen.toSorted()).toEqual([0, 2])
})

it('a socket that Postgres has ended does not hold up the close, and so the retry of its step', async () => {
  const socket = createNeonWsDb({ url: shop.url(), gateway })
  const sockets = watchSockets()
  const lost = socket.transaction(async ({ drizzle: tx }) => {
    await tx.execute('select pg_terminate_backend(pg_backend_pid())').catch(() => {})
    await expect.poll(() => sockets.opened[0]!.readyState).toBe(3)
  })
  await expect(lost).rejects.toMatchObject({ code: 'DATABASE_UNAVAILABLE' })
  const close: CloseWithin = socket.close
  await close({ withinMs: 3_600_000, onCut() {} })
})

it('R2: a function without a WebSocket class uses TCP', async () => {
  vi.stubGlobal('WebSocket', undefined)
  onTestFinished(() => void vi.unstubAllGlobals())
  const [name, sockets] = [uniqueName(), watchSockets()]
  const job = inFunction().job(name, {}, ({ step }) =>
    step.transaction('book', async (tx) => void (await tx.insert(ledger).values({ line: name }))),
  )
  expect(await ended(job, (await job.send()).id)).toMatchObject({ state: 'succeeded' })
  expect([await lines(name), sockets.opened]).toEqual([1, []])
})

it("R2: in a started app, the transaction for a neon-http database has that one's schema, logger and savepoints", async () => {
  const [app, name, logged] = [shop.create(), uniqueName(), [] as string[]]
  const logger = { logQuery: (query: string) => void logged.push(query) }
  const { defineRelations } = (await import('drizzle-orm')) as { defineRelations?(tables: object): object }
  const schema = { ledger }
  const db = drizzle({
    client: neon(shop.url()),
    schema,
    logger,
    ...{ relations: defineRelations?.(schema) },
  })
  const job = app.job(name, {}, ({ step }) =>
    step.transaction('book', db, async (tx) => {
      await tx.insert(ledger).values({ line: name })
      await tx.transaction((inner) => inner.insert(ledger).values({ line: name })).catch(() => {})
      return (await tx.query.ledger.findMany()).some(({ line }) => line === name)
    }),
  )
  await app.start()
  expect(await ended(job, (await job.send()).id)).toMatchObject({ result: true })
  expect([await lines(name), logged.some((query) => query.startsWith('insert into "shop"'))]).toEqual([
    1,
    true,
  ])
})

it('R2 R10: a neon-http database at another address fails the step at once, and nothing runs', async () => {
  const other = open(Object.assign(new URL(shop.url()), { pathname: '/postgres' }).href)
  const work = vi.fn<() => void>()
  const job = inFunction().job(uniqueName(), {}, ({ step }) => step.transaction('book', other, work))
  expect((await ended(job, (await job.send()).id)).error).toContain('another database or role')
  await expect(
    inFunction({ db: createNeonHttpDb({ drizzle: other }) }).store.transaction(async () => work()),
  ).rejects.toThrow('pass `url`')
  expect(work).not.toHaveBeenCalled()
})

it('C1 C4: in a function, a consumer with a neon-http database rolls back, commits once, and leaves no socket', async () => {
  vi.stubGlobal('WebSocket', neonConfig.webSocketConstructor)
  onTestFinished(() => void vi.unstubAllGlobals())
  const [app, name, sockets] = [inFunction(), uniqueName(), watchSockets()]
  const stream = app.stream(name)
  let calls = 0
  const consumer = app.consumer(
    name,
    {
      on: stream.on(),
      db: open(),
      ...quickly,
      reset: ({ tx }) => tx.delete(ledger).where(like(ledger.line, `${name}%`)),
    },
    async ({ events, tx }) => {
      await tx.insert(ledger).values(events.map(({ offset }) => ({ line: name + offset })))
      if (++calls === 1) throw new Error('not yet')
    },
  )
  await consumer.reached((await stream.publish({ type: 'booked', data: 1 })).offset)
  await consumer.reached(await consumer.rebuild())
  expect([await lines(name), calls]).toEqual([1, 3])
  await expect.poll(() => sockets.opened.map(({ readyState }) => readyState)).toEqual([3, 3, 3, 3])
})

it('C3: a consumer blames no event for a neon-http database at another address', async () => {
  const db = open(Object.assign(new URL(shop.url()), { pathname: '/postgres' }).href)
  const [app, name, handler] = [inFunction(), uniqueName(), vi.fn<() => void>()]
  const stream = app.stream(name)
  const consumer = app.consumer(
    name,
    { on: stream.on(), db, maxAttempts: 1, backoff: { baseMs: 3_600_000 } },
    handler,
  )
  await expect(
    consumer.reached((await stream.publish({ type: 'booked', data: 1 })).offset),
  ).rejects.toMatchObject({
    message: expect.stringContaining('another database or role'),
    details: { offset: null },
  })
  expect(handler).not.toHaveBeenCalled()
})

it("R2: batches and transactions have the casing and the logger of the app's neon-http database", async () => {
  vi.stubGlobal('WebSocket', neonConfig.webSocketConstructor)
  onTestFinished(() => void vi.unstubAllGlobals())
  const [name, logged] = [uniqueName(), [] as string[]]
  const logger = { logQuery: (query: string) => void logged.push(query) }
  const app = inFunction({
    db: createNeonHttpDb({ drizzle: open(shop.url(), { casing: 'snake_case', logger }) }),
  })
  // in Drizzle 1, tables have the casing
  const hasCasing = !('defineRelations' in (await import('drizzle-orm')))
  const cased = pgSchema('shop').table('ledger', {
    line: text(),
    bookedBy: hasCasing ? text() : text('booked_by'),
  })
  const book = (tx: DrizzlePg, n: number) => tx.insert(cased).values({ line: name + n, bookedBy: 'ada' })
  const job = app.job(name, { maxAttempts: 1 }, async ({ step }) => {
    await step.batch('batch', (tx) => [book(tx, 1)])
    await step.transaction('transaction', async (tx) => void (await book(tx, 2)))
  })
  expect(await ended(job, (await job.send()).id)).toMatchObject({ error: null, state: 'succeeded' })
  expect([await lines(name), logged.filter((query) => query.includes('"booked_by"')).length]).toEqual([2, 2])
})

it.each([
  ['table', 'select from shop.nowhere'],
  ['column', 'select nothing from shop.ledger'],
  ['function', 'select shop.nothing()'],
])("a batch advises no migration for a missing %s of the app's own", async (_, statement) => {
  const job = inFunction().job(uniqueName(), {}, ({ step }) =>
    step.batch('read', (tx) => [tx.execute(statement)], { maxAttempts: 1 }),
  )
  const { error } = await ended(job, (await job.send()).id)
  expect(error).toContain('does not exist')
  expect(error).not.toMatch(/migrate/i)
})

it.each([
  ['an invalid uuid', "select 'a'::uuid", 'DATABASE_ERROR'],
  ['an unsupported clause', 'select count(*) from shop.ledger for update', 'DATABASE_ERROR'],
  [
    'a missing grant',
    'do $$ begin set local role pg_monitor; perform from shop.ledger; end $$',
    'PERMISSION_DENIED',
  ],
])("a batch doesn't blame Millrace for %s in the app's own query", async (_, statement, code) => {
  await expect(inFunction().store.batch((tx) => [tx.execute(statement)])).rejects.toMatchObject({
    code,
    message: expect.stringMatching(/^the database refused a statement/),
  })
})

it("a batch with the app's own queries still advises a migration if Millrace's schema is missing", async () => {
  const store = createMillrace({ db: createNeonHttpDb({ drizzle: open(), schema: 'absent' }) })
  const sent = store.batch((tx) => [tx.execute('select 1'), store.queue('mail').send({ data: 1 }, { tx })])
  await expect(sent).rejects.toMatchObject({ code: 'NOT_MIGRATED' })
})

it('the types accept a Drizzle database on a plain `neon(url)`', () => {
  expectTypeOf(createNeonHttpDb).toBeCallableWith({ drizzle: open() })
})

it("an error of the app's own item rejects a batch as it is", async () => {
  const own = new RangeError('no such order')
  await expect(inFunction().store.batch(() => [Promise.reject(own)])).rejects.toBe(own)
})
