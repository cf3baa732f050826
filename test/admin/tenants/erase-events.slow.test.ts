import { afterEach, beforeEach, expect, it } from 'vitest'
import { eraseEvents, runErasures } from '../../../src/admin/tenants/erase-tenant.ts'
import { defineApp } from '../../../src/app/entries/node-app.ts'
import { silentLog, systemClock } from '../../../src/base/ports/system-ports.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { recipeOf, runRecipe } from '../../project/docs/support/run-recipe.ts'
import { extent } from '../../support/extent.ts'
import { readsOf } from '../../support/reads-of.ts'
import { createGate } from '../../support/receiver.ts'
import { rowsWith } from '../../support/rows-with.ts'

let world: World
let store: Millrace
beforeEach(async () => {
  world = await createWorld()
  store = createMillrace({ db: world.db })
})
afterEach(() => world.close())

const erase = (...offsets: number[]) => store.stream('orders').erase(offsets)
const until = (rows: string, count: number) =>
  world.until(`select from millrace.${rows}`, ({ length }) => length === count)
const route =
  'select millrace.route_to_job(stream_id, queue_id, millrace.last_offset()) from millrace.job_triggers'

async function publish(texts: string[], key?: string): Promise<number[]> {
  const events = texts.map((data) => ({ type: 'a', tenant: 'acme', key: key ?? data, data }))
  return (await store.stream('orders').publishMany(events)).offsets
}

async function lookAgain(): Promise<void> {
  await world.sql('update millrace.erased_events set due_at = now()')
  await runErasures(world.db, () => false)
}

/** An app with a job on all events of `orders`, which nobody runs. */
async function declareJob() {
  const app = defineApp({ db: world.db, log: silentLog })
  const orders = app.stream('orders')
  app.job('sync', { on: orders.on() }, () => {})
  await orders.info()
  return app
}

it.each(['is stored', 'has expired'])(
  'O3: erases the failures of an event that %s, and the alerts about them',
  async (age) => {
    await world.webhook({ maxAttempts: 1 })
    await world.webhook({ maxAttempts: 1, tenant: 'acme' })
    await world.webhook({ maxAttempts: 1, stream: 'millrace.webhooks' })
    world.receiver.answer(({ body }) => ({ status: 400, body: String(body) }))
    const [secret] = await publish(['hunter2', 'harmless'])
    world.start()
    await until(`deliveries where state = 'dead'`, 8)
    if (age === 'has expired') await store.stream('orders').trim(secret!)
    const others = await rowsWith(world.db, ['harmless'])
    expect(await erase(secret!)).toEqual({ done: true, events: age === 'is stored' ? 1 : 0 })
    expect(await rowsWith(world.db, ['hunter2'])).toEqual([])
    expect(await rowsWith(world.db, ['harmless'])).toEqual(others)
  },
)

it('W3 U3: lets a blocked key go on, and no reader misses anything', async () => {
  await world.webhook({ tenant: 'acme', scheduleMs: [0, 600_000] })
  world.receiver.answer(({ body }) => ({ status: String(body).includes('hunter2') ? 500 : 200 }))
  const [secret] = await publish(['hunter2', 'harmless'], 'one key')
  const consumer = store.stream('orders').consumer('export')
  await consumer.save(0)
  world.start()
  await until('deliveries', 2)
  await erase(secret!)
  await world.receiver.waitFor(2)
  await until('deliveries', 0)
  expect(await consumer.read()).toMatchObject({ missed: 0, events: [{ data: 'harmless' }] })
  expect((await store.stream('orders').info())!.consumers).toMatchObject([{ missed: 0 }, { missed: 0 }])
})

it('O3: erases the answer to a request that was under way, and then its own records', async () => {
  const gate = createGate()
  await world.webhook({ tenant: 'acme', maxAttempts: 1 })
  world.receiver.answer(({ body }) => ({ status: 400, body: String(body), until: gate.opened }))
  const [secret] = await publish(['hunter2'])
  world.start()
  await world.receiver.waitFor(1)
  expect(await erase(secret!)).toEqual({ done: true, events: 1 })
  gate.open()
  await until('deliveries', 1)
  await lookAgain()
  expect(await rowsWith(world.db, ['hunter2', 'webhook.exhausted'])).toEqual([])
  for (let look = 0; look < 2; look++) await lookAgain()
  expect(await world.sql('table millrace.erased_events')).toEqual([])
})

it('O3: waits for a transaction that is creating the run of the event', async () => {
  await declareJob()
  const [secret] = await publish(['hunter2'])
  const routing = await world.transaction(route)
  let hasEnded = false
  const erasing = erase(secret!).finally(() => (hasEnded = true))
  const waiting = `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
  await world.until(waiting, ({ length }) => hasEnded || length > 0)
  await routing.query('commit')
  await erasing
  expect(await rowsWith(world.db, ['hunter2'])).toEqual([])
})

it('leaves the rest to housekeeping, and spares the events that come later', async () => {
  await declareJob()
  const [secret] = await publish(['hunter2'])
  await world.sql(route)
  const erasure = await store.stream('orders').erase([secret!, secret! + 1], { budgetMs: 0 })
  expect(erasure).toEqual({ done: false, events: 1 })
  expect(await publish(['harmless'])).toEqual([secret! + 1])
  await world.sql(route)
  await runErasures(world.db, () => false)
  expect(await rowsWith(world.db, ['hunter2'])).toEqual([])
  expect(await world.sql('select data from millrace.messages')).toEqual([{ data: 'harmless' }])
})

it('refuses bad offsets, a tenant and a transaction, and leaves other streams alone', async () => {
  const orders = store.stream('orders')
  const [offset] = await publish(['harmless'])
  const calls = [
    ...[[0], [1.5], ['1'], 1, Array(1001).fill(1)].map((offsets) => () => orders.erase(offsets as never)),
    () => orders.erase([offset!], { tenant: 'other' } as never),
    () => store.transaction(() => orders.erase([offset!])),
    () => world.db.transaction(({ drizzle: tx }) => orders.erase([offset!], { tx } as never)),
  ]
  for (const call of calls) await expect(call()).rejects.toMatchObject({ code: 'INVALID_INPUT' })
  await expect(store.stream('unknown').erase([offset!])).rejects.toMatchObject({ code: 'NOT_FOUND' })
  expect(await store.stream('unknown').erase([])).toEqual({ done: true, events: 0 })
  expect(await store.stream('millrace.webhooks').erase([offset!])).toEqual({ done: true, events: 0 })
  expect((await orders.read()).events).toHaveLength(1)
})

it("the manual's recipe withdraws a backfill, with its queued runs", async () => {
  await world.sql(`create table public.orders (id int primary key); insert into public.orders select generate_series(1, 1100);
    select millrace.watch_table('public.orders', '{id}')`)
  const app = await declareJob()
  const { id } = await world.webhook({ path: '/paused', paused: true })
  // this one leaves the events in the forwarder's memory
  await world.webhook({ types: ['orders.inserted'] })
  world.start()
  await world.sql(
    `select millrace.backfill_rows('public.orders', 2000); insert into public.orders values (0)`,
  )
  await world.receiver.waitFor(1)
  await world.sql(`${route}; ${route}`)
  await until('messages', 1101)

  await runRecipe(recipeOf('events/table-changes.md', 'stream.erase('), { app }, '0')
  await store.webhooks.resume(id)
  await world.receiver.waitFor(2)
  await until('webhooks where "offset" = 1101', 2)
  expect(world.receiver.requests).toHaveLength(2)
  expect(await world.sql('select from millrace.job_runs')).toHaveLength(1)
  expect(await rowsWith(world.db, ['backfilled'])).toEqual([])
})

it(
  'costs at most twice as much with many events and runs as with ten thousand',
  { timeout: 600_000 },
  async () => {
    await declareJob()
    await world.webhook({ paused: true })
    await world.webhook({ paused: true, tenant: 'acme' })
    let stored = 0
    async function buffersWith(count: number): Promise<number> {
      const [secret] = await publish(['hunter2'])
      await world.sql(route)
      // each with a run that has ended
      await world.sql(`with added as (
        insert into millrace.events (stream_id, "offset", type, data, published_at, tenant)
          select stream_id, nextval('millrace.event_offset'), 'a', '1', now(), 'acme'
          from millrace.job_triggers, generate_series(1, ${count - stored}) returning stream_id, "offset"
      ), noted as (
        insert into millrace.run_events select nextval('millrace.messages_id_seq'), "offset", stream_id, 'null' from added returning run_id
      )
      insert into millrace.runs (id, queue_id, state, ended_at, tenant) select run_id, queue_id, 'succeeded', now(), 'acme' from noted, millrace.job_triggers;
      update millrace.job_triggers set "offset" = millrace.last_offset()`)
      stored = count
      const { buffers } = await readsOf(world.db, async (db) => {
        const events = { stream: 'orders', offsets: [secret!] }
        expect(await eraseEvents(db, events, { clock: systemClock })).toEqual({ done: true, events: 1 })
      })
      expect(await world.sql('select from millrace.messages')).toEqual([])
      return buffers
    }
    const few = await buffersWith(10_000)
    const many = await buffersWith(extent(60_000, 1_000_000))
    expect(many).toBeLessThanOrEqual(2 * few)
  },
)
