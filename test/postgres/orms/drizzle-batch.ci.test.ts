import { neon } from '@neondatabase/serverless'
import { drizzle } from 'drizzle-orm/neon-http'
import { integer, pgSchema } from 'drizzle-orm/pg-core'
import {
  afterAll,
  beforeAll,
  beforeEach,
  describe,
  expect,
  expectTypeOf,
  it,
  onTestFinished,
  vi,
} from 'vitest'
import { z } from 'zod'
import type { App } from '../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { createNeonHttpDb } from '../../../src/postgres/db/drivers/neon-http.ts'
import type { NeonGateway } from '../../../src/postgres/gateway/neon-gateway.ts'
import { useApps } from '../../app/support/apps.ts'
import { startGateway, useGateway } from '../../support/gateway.ts'
import { watchedStore, type WatchedStore } from './support/watched-store.ts'
import { withKey } from '../../support/encryption.ts'

const apps = useApps()
const orders = pgSchema('shop').table('orders', { id: integer('id').primaryKey() })
const open = () => drizzle({ client: neon(apps.url()) })
const Order = z.object({ id: z.number() }).refine(async ({ id }) => id > 0)
let gateway: NeonGateway
let restore: () => void
let db: ReturnType<typeof open>
let name: string
let count = 0

beforeAll(async () => {
  gateway = await startGateway(apps.url())
  restore = useGateway(gateway)
  db = open()
  await db.execute('create schema shop')
  await db.execute('create table shop.orders (id integer primary key)')
})
afterAll(async () => {
  restore()
  await gateway.close()
})
beforeEach(async () => {
  name = `shop${++count}`
  await db.delete(orders)
})

const insert = (id: number) => db.insert(orders).values({ id })
const placed = (id: number) => ({ type: 'order.placed' as const, data: { id } })

/** How many orders there are, and how many events of this test. */
async function stored(): Promise<number[]> {
  const { rows } = await db.execute(`select (select count(*)::int from shop.orders) as orders,
    (select count(*)::int from millrace.events e join millrace.streams s on s.id = e.stream_id where s.name = '${name}') as events`)
  return Object.values(rows[0]!) as number[]
}

describe.each(['serverless functions', 'a started app'])("Drizzle's db.batch in %s", (where) => {
  async function declare() {
    const app = apps.create()
    const left: Promise<unknown>[] = []
    if (where === 'serverless functions') {
      const env = {
        ...withKey,
        DATABASE_URL: apps.url(),
        MILLRACE_NEON_GATEWAY: `${gateway.host}:${gateway.port}`,
      }
      runtimeOf(app).setHost(() => ({ env, waitUntil: (work) => void left.push(work) }))
      onTestFinished(async () => {
        while (left.length > 0) await left.pop()
      })
    }
    const ran: string[] = []
    const events = app.stream(name, { events: { 'order.placed': Order } })
    app.job(`${name}-receipt`, { on: events.on() }, ({ data }) => void ran.push(`receipt ${data.id}`))
    const pack = app.job(`${name}-pack`, { input: Order }, ({ data, tenant }) => {
      ran.push(`pack ${data.id} ${tenant}`)
    })
    if (where === 'a started app') await app.start()
    return { events, pack, ran }
  }

  it('Q3 N5 J1: commits rows, events and runs, even as the first call, and their jobs run with no later write', async () => {
    const { events, pack, ran } = await declare()
    const [rows, one, many, none, sent] = await db.batch([
      insert(1).returning(),
      events.publish(placed(1), { tx: db, idempotencyKey: 'first' }),
      events.publishMany([placed(2), placed(3)], { tx: db }),
      pack.sendMany([], { tx: db }),
      pack.send({ id: 1 }, { tx: db, tenant: 'acme', dedupeKey: 'one' }),
    ])
    expectTypeOf(one.offset).toEqualTypeOf<number>()
    expect([rows, many.offsets, none]).toEqual([[{ id: 1 }], [one.offset + 1, one.offset + 2], []])
    await expect.poll(() => ran.toSorted()).toEqual(['pack 1 acme', 'receipt 1', 'receipt 2', 'receipt 3'])

    const [again, run] = await db.batch([
      events.publish(placed(1), { tx: db, idempotencyKey: 'first' }),
      pack.send({ id: 2 }, { tx: db, delayMs: 3_600_000 }),
    ])
    expect(again).toMatchObject({ offset: one.offset, replayed: true })
    expect(run.id).toBeGreaterThan(sent.id)
    const changes = [pack.signal(run.id, 'go', 1, { tx: db }), pack.cancel(run.id, { tx: db })] as const
    expect(await db.batch(changes)).toEqual([true, true])
  })

  it('S10: commits rows with a save that has from, and none if that is refused', async () => {
    const { events } = await declare()
    const { offset } = await events.publish(placed(1))
    const consumer = events.consumer('c')
    const apply = (id: number, to: number, from: number) =>
      db.batch([insert(id), consumer.save(to, { from, tx: db })])
    const [, saved] = await apply(1, offset, 0)
    expectTypeOf(saved).toEqualTypeOf<number>()
    expect(saved).toBe(offset)
    await expect(apply(2, offset, 0)).rejects.toMatchObject({ code: 'CONFLICT' })
    await expect(apply(3, 1e12, offset)).rejects.toMatchObject({ code: 'OFFSET_AHEAD' })
    expect(await stored()).toEqual([1, 1])
  })

  it('Q3 J1: commits nothing if a query, a schema or a key refuses, or a call needs several statements', async () => {
    const { events, pack, ran } = await declare()
    const publish = (id: number, idempotencyKey?: string) =>
      events.publish(placed(id), { tx: db, idempotencyKey })
    const twice = db.batch([publish(1), pack.send({ id: 1 }, { tx: db }), insert(1), insert(1)])
    await expect(twice).rejects.toMatchObject({ code: '23505' })
    // the first call has waited for the declarations: a failed one wakes nobody who would store them
    const declared = await db.execute(`select 1 from millrace.queues where name = '${name}-receipt'`)
    expect(declared.rows).toHaveLength(1)
    await expect(db.batch([insert(1), publish(1), publish(-1)])).rejects.toMatchObject({
      code: 'EVENT_INVALID',
    })
    await expect(db.batch([insert(1), publish(1, 'key'), publish(2, 'key')])).rejects.toMatchObject({
      code: 'IDEMPOTENCY_CONFLICT',
    })
    const schedule = pack.schedule('daily', { cron: '0 0 * * *', data: { id: 1 } }, { tx: db })
    // @ts-expect-error -- it is no item of a batch
    await expect(db.batch([insert(1), publish(1), schedule])).rejects.toMatchObject({
      code: 'TRANSACTION_UNSUPPORTED',
    })
    expect([await stored(), ran, await pack.unschedule('daily')]).toEqual([[0, 0], [], false])
  })
})

it.each([
  ['a stream', (app: App) => app.stream(name)],
  ['app.store', (app: App) => app.store.stream(name)],
])('Q3: app.close() does not start a call of %s that nobody has awaited', async (_, streamOf) => {
  const app = apps.create()
  const call = streamOf(app).publish(placed(1), { tx: db })
  await app.close()
  expect(await stored()).toEqual([0, 0])
  // so that no later test gets its error
  await call
})

describe("a call with Drizzle's neon-http database as its tx", () => {
  let watched: WatchedStore
  beforeEach(() => void (watched = watchedStore(createNeonHttpDb({ url: apps.url(), gateway }))))
  const publish = (tx = db) => watched.store.stream(name).publish(placed(1), { tx })

  it('Q3 N5: publishes once and wakes, whether it is awaited, in a batch, or both', async () => {
    expect(await publish()).toMatchObject({ replayed: false })
    const call = publish()
    const [early, [, inBatch]] = await Promise.all([call.then(), db.batch([insert(1), call])])
    expect([early, await call]).toEqual([inBatch, inBatch])
    expect([await stored(), watched.delivered.length, watched.waiting.size]).toEqual([[1, 2], 2, 0])
  })

  it('Q3: waits in a list while other queries run, also for `$withAuth`', async () => {
    // Drizzle 0 keeps the token for later queries
    const own = open()
    const call = publish(own)
    expect(await stored()).toEqual([0, 0])
    const send = fetch
    // the gateway takes no tokens
    const requests = vi.spyOn(globalThis, 'fetch').mockImplementation((url, init) => {
      const headers = new Headers(init!.headers)
      headers.delete('authorization')
      return send(url, { ...init, headers })
    })
    onTestFinished(() => requests.mockRestore())
    // Drizzle's types leave `batch` out here
    await (own.$withAuth('token') as typeof own).batch([insert(1), call])
    expect(await stored()).toEqual([1, 1])
  })

  it.each<[string, () => unknown]>([
    ['nobody awaits it', () => void publish()],
    [
      'a later item throws before the batch begins',
      () => expect(() => db.batch([insert(1), publish(), db.insert(orders).values([])])).toThrow('values()'),
    ],
    [
      'a later item hangs',
      () => void (async () => db.batch([publish(), await new Promise<never>(() => {})]))(),
    ],
  ])(
    'Q3: never runs if %s, and keeps the invocation alive for an error that names it',
    async (_, program) => {
      program()
      expect(watched.waiting.size).toBe(1)
      await watched.advance(2_000)
      await Promise.all(watched.waiting)
      expect(watched.logged).toEqual([expect.stringContaining(`${name}.publish has not run`)])
      // a call that had started would be stored before this one
      await publish()
      expect(await stored()).toEqual([0, 1])
    },
  )

  it('Q3: joins its batch, however slow a later item is', async () => {
    const call = publish()
    await watched.advance(60_000)
    await db.batch([call, insert(1)])
    expect(await stored()).toEqual([1, 1])
  })

  it.each<[string, (call: Promise<unknown>) => unknown]>([
    ['await', async (call) => void (await call)],
    ['catch', (call) => void call.catch(() => {})],
    ['finally', (call) => void call.finally(() => {})],
    ['Promise.all', (call) => Promise.all([call, db.select().from(orders)])],
    ['Promise.allSettled', (call) => void Promise.allSettled([call])],
  ])('Q3 N5: %s starts it', async (_, start) => {
    await start(publish())
    await expect.poll(() => watched.delivered.length).toBe(1)
    await watched.advance(2_000)
    expect([await stored(), watched.logged]).toEqual([[0, 1], []])
  })

  it('Q3: is refused by a batch once it has run', async () => {
    const call = publish()
    await call
    await expect(db.batch([insert(1), call])).rejects.toThrow('without `await`')
    expect(await stored()).toEqual([0, 1])
  })

  it.each<[string, () => unknown[], string]>([
    ['is in an async function', () => [(async () => publish())()], 'as it is'],
    ['has a catch', () => [publish().catch(() => {})], 'as it is'],
    ['has another database', () => [publish(), publish(open())], 'the same `db`'],
    ['is there twice', () => Array(2).fill(publish()), 'use it once'],
  ])('Q3: publishes nothing if it %s, and the batch says what to write', async (_, make, advice) => {
    const items = make()
    const refused = db.batch([insert(1), ...(items as never[])])
    await Promise.allSettled([refused, ...items])
    await expect(refused).rejects.toThrow(advice)
    await watched.advance(2_000)
    expect([await stored(), watched.logged]).toEqual([[0, 0], []])
  })

  it('Q3: commits once if the event types have changed, and refuses what they forbid', async () => {
    const { eventTypes } = watchedStore(createNeonHttpDb({ url: apps.url(), gateway })).store
    const change = (required: string[]) => eventTypes.set(name, 'order.placed', { schema: { required } })
    await change([])
    await publish()
    await change(['id'])
    await db.batch([insert(1), publish()])
    await change(['total'])
    await expect(db.batch([insert(2), publish()])).rejects.toMatchObject({ code: 'EVENT_INVALID' })
    expect(await stored()).toEqual([1, 2])
  })

  it.each([
    ['"order.plaecd"', { tenant: 'acme', types: ['order.plaecd'] }],
    ['`allTenants: true`', {}],
    ['from is beyond', { tenant: 'acme', from: 2 ** 50 }],
  ])('Q3: commits no row beside a webhook that is refused: %s', async (words, given) => {
    const { store } = watched
    await store.eventTypes.set(name, 'order.placed')
    await store.stream(name).publish({ ...placed(1), tenant: 'acme' })
    const input = { stream: name, url: 'https://example.com/hook', ...given }
    const refusal = { code: 'INVALID_INPUT', message: expect.stringContaining(words) }
    const error = await db.batch([insert(1), store.webhooks.create(input, { tx: db })]).catch((e) => e)
    expect(await stored()).toEqual([0, 1])
    expect(error).toMatchObject(refusal)
    await expect(
      store.batch((tx) => [tx.insert(orders).values({ id: 1 }), store.webhooks.create(input, { tx })]),
    ).rejects.toMatchObject(refusal)
    expect(await stored()).toEqual([0, 1])
  })

  it('Q3: commits no row beside a change to a misspelled type', async () => {
    const { store } = watched
    await store.eventTypes.set(name, 'order.placed')
    const { id } = await store.webhooks.create({ stream: name, url: 'https://example.com/hook' })
    const change = (type: string) =>
      store.batch((tx) => [
        tx.insert(orders).values({ id: 1 }),
        store.webhooks.update(id, { types: [type] }, { tx }),
      ])
    await expect(change('order.plaecd')).rejects.toThrow('"order.plaecd"')
    expect(await stored()).toEqual([0, 0])
    await change('order.placed')
    expect(await stored()).toEqual([1, 0])
  })

  it('Q3: sends to queues and topics and creates a webhook, in one request', async () => {
    const { store } = watched
    await store.topic(name).bind(name)
    const requests = vi.spyOn(globalThis, 'fetch')
    onTestFinished(() => requests.mockRestore())
    const [sent, , webhook] = await db.batch([
      store.queue(name).send({ data: 1 }, { tx: db }),
      store.topic(name).publish([{ data: 2 }], { tx: db }),
      store.webhooks.create({ stream: name, url: 'https://example.com/hook' }, { tx: db }),
    ])
    expect(requests).toHaveBeenCalledOnce()
    expect(await store.queue(name).get(sent.id)).toMatchObject({ data: 1 })
    expect(await store.webhooks.get(webhook.id)).toMatchObject({ stream: name })
  })
})
