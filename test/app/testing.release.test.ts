import { eq } from 'drizzle-orm'
import { drizzle as onPg } from 'drizzle-orm/node-postgres'
import { integer, pgTable, text } from 'drizzle-orm/pg-core'
import { drizzle } from 'drizzle-orm/pglite'
import pg from 'pg'
import postgres from 'postgres'
import { expect, expectTypeOf, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { defineApp } from '../../src/app/entries/node-app.ts'
import { testApp } from '../../src/app/testing/test-app.ts'
import type { DrizzlePg } from '../../src/postgres/db/port.ts'
import { parseWebhook } from '../../src/webhooks/signing/receive.ts'
import { freePort } from '../support/free-port.ts'
import { appWith, call } from './support/apps.ts'
import { openTestApp } from './support/open-test-app.ts'

const [hourMs, dayMs] = [3_600_000, 86_400_000]

it('retries, and lets a rate limit pass, only when time moves', async () => {
  const app = defineApp()
  const calls = { job: 0, step: 0, limited: 0, hook: 0 }
  function fail(name: 'job' | 'step'): never {
    calls[name]++
    throw new Error('down')
  }
  const job = app.job('job', { maxAttempts: 4, onFailure: () => calls.hook++ }, () => fail('job'))
  const stepped = app.job('step', { maxAttempts: 3 }, ({ step }) => step.run('a', () => fail('step')))
  const limited = app.job('limited', { rateLimit: 2 }, () => calls.limited++)
  const test = await openTestApp(app, { now: new Date('2020-01-01') })
  await app.start()
  await Promise.all([job.send(), stepped.send(), limited.sendMany([1, 2, 3, 4, 5].map((data) => ({ data })))])
  await test.runUntilIdle()
  expect(calls).toEqual({ job: 1, step: 1, limited: 1, hook: 0 })
  await test.advance(60_000)
  expect(calls).toEqual({ job: 4, step: 3, limited: 5, hook: 1 })
})

it('R21: calls onEnd after a success, a failure, a cancellation and a missed deadline', async () => {
  const app = defineApp()
  const videos = pgTable('videos', { id: integer(), status: text() })
  const render = app.job(
    'render',
    {
      input: z.object({ videoId: z.number() }),
      ...{ maxAttempts: 2, finishWithinMs: hourMs },
      onEnd: ({ run, data, step }) =>
        step.transaction('mark', (tx) =>
          tx.update(videos).set({ status: run.state }).where(eq(videos.id, data.videoId)),
        ),
    },
    async ({ data: { videoId }, step }) => {
      if (videoId === 2) throw new Error('broken')
      if (videoId > 2) await step.sleep('long', dayMs)
      return { videoId }
    },
  )
  const test = await openTestApp(app)
  await test.pglite.exec(`create table videos as select generate_series(1, 4) as id, 'processing' as status`)
  const sent = await render.sendMany([1, 2, 3, 4].map((videoId) => ({ data: { videoId } })))
  await test.runUntilIdle()
  await render.cancel(sent[2]!.id)
  await test.advance(hourMs + 1_000)
  const rows = await drizzle({ client: test.pglite }).select().from(videos).orderBy(videos.id)
  expect(rows.map(({ status }) => status)).toEqual(['succeeded', 'failed', 'cancelled', 'cancelled'])
  const runs = await test.runs(render)
  expect(runs).toHaveLength(4)
  // the hook leaves the result's type to the handler
  expectTypeOf(runs[0]!.result).toEqualTypeOf<{ videoId: number } | undefined>()
})

it("captures signed webhooks and their retries, and lists events from the app's own transactions", async () => {
  const app = defineApp()
  const orders = app.stream('orders', { events: { placed: z.number() } })
  const mails = app.stream('mails')
  app.job('receipt', { on: orders.on() }, ({ step, env }) =>
    step.transaction('note', (tx) => mails.publish({ type: 'sent', data: env.SENDER }, { tx })),
  )
  const statuses = [500, 500, 204]
  const test = await openTestApp(app, { env: { SENDER: 'shop' }, respond: () => statuses.shift()! })
  const webhook = { stream: 'orders', tenant: 'acme', url: 'https://acme.example/hooks' }
  const { secret } = await app.store.webhooks.create({ ...webhook, scheduleMs: [0, 500, hourMs] })
  await drizzle({ client: test.pglite }).transaction((tx) =>
    orders.publish({ type: 'placed', tenant: 'acme', data: 1 }, { tx }),
  )
  expect((await call(app, '/v1/streams/orders/events', { type: 'placed', data: 'x' }, test.key)).status).toBe(
    422,
  )
  await test.runUntilIdle()
  expect(test.delivered()).toMatchObject([{ url: webhook.url, status: 500, payload: { data: 1 } }])
  await test.advance(dayMs)
  expect(test.delivered().map(({ status }) => status)).toEqual([500, 500, 204])
  expect(await parseWebhook({ ...test.delivered()[2]!, secret: secret! })).toMatchObject({
    payload: { data: 1 },
  })
  expect(await test.published()).toMatchObject([{ stream: 'orders' }, { stream: 'mails', data: 'shop' }])
  const [event] = await test.published(orders)
  expectTypeOf(event!.data).toBeNumber()
  expect(event).toMatchObject({ tenant: 'acme' })
})

it('starts each test empty, and gives the app its own settings back', async () => {
  const app = appWith({})
  const notes = app.stream('notes')
  const first = await openTestApp(app)
  await notes.publish({ type: 'a', data: 1 })
  await expect(testApp(app)).rejects.toThrow('in another test')
  await expect(first.advance(-1)).rejects.toMatchObject({ code: 'INVALID_INPUT' })
  await first.close()
  await expect(first.runUntilIdle()).rejects.toMatchObject({ code: 'STORE_CLOSED' })
  await expect(notes.read()).rejects.toThrow('DATABASE_URL is not set')
  expect(await (await openTestApp(app)).published()).toEqual([])
})

it('takes long-lived clients from one test to the next, and rolls back what a lost one has left open', async () => {
  const [app, port] = [defineApp(), await freePort()]
  const url = `postgres://postgres@127.0.0.1:${port}/postgres`
  const [pool, sql] = [new pg.Pool({ connectionString: url }), postgres(url)]
  onTestFinished(async () => void (await Promise.all([pool.end(), sql.end()])))
  const count = { name: 'count', text: 'select count(*)::int from notes where id > $1', values: [0] }
  for (const id of [1, 2]) {
    const test = await openTestApp(app)
    expect([await test.listen(port), await test.listen(port)]).toEqual([url, url])
    await pool.query('create table notes (id integer primary key, body text)')
    const body = 'é'.repeat(1_000_000)
    expect(await sql`insert into notes values (${id}, ${body}) returning body`).toEqual([{ body }])
    await expect(sql`insert into notes values (${id})`).rejects.toMatchObject({ code: '23505' })
    await expect(pool.query('select $1::integer', ['x'])).rejects.toMatchObject({ code: '22P02' })
    const lost = await pool.connect()
    await lost.query('begin; insert into notes values (3)')
    lost.release(true)
    const answers = await Promise.all([pool.query(count), pool.query(count)])
    expect(answers.map(({ rows }) => rows)).toEqual([[{ count: 1 }], [{ count: 1 }]])
    await test.close()
  }
  await expect(pool.query('select')).rejects.toThrow('the test of this database has ended')
})

it('lists the runs that events and steps have started, in every state', async () => {
  const app = defineApp()
  const installs = app.stream('installs', { events: { installed: z.number() } })
  const page = app.job('page', { input: z.number(), finishWithinMs: hourMs }, async ({ data, step }) => {
    await step.sleep('rest', data)
    return data
  })
  const sync = app.job('sync', { on: installs.on() }, ({ data, step }) => step.call('page', page, data))
  const test = await openTestApp(app)
  expect(await test.runs(sync)).toEqual([])
  for (const data of [1, dayMs]) await installs.publish({ type: 'installed', tenant: 'acme', data })
  await test.advance(1)
  expect(await test.runs(sync)).toMatchObject([
    { state: 'succeeded', result: 1, tenant: 'acme' },
    { state: 'waiting' },
  ])

  await test.advance(hourMs)
  await page.send(1)
  const pages = await test.runs(page)
  expectTypeOf(pages[0]!.result).toEqualTypeOf<number | undefined>()
  expect(pages.map(({ state }) => state).sort()).toEqual(['cancelled', 'queued', 'succeeded'])
  expect((await test.runs(sync))[1]).toMatchObject({
    state: 'failed',
    error: expect.stringContaining('finishWithinMs'),
  })
  // @ts-expect-error a name is no job
  await expect(test.runs('sync')).rejects.toThrow('must be what app.job returns')
})

it('passes a run that sleeps for three days, and each cron on the way, without waiting', async () => {
  const app = defineApp()
  const trial = app.job('trial', {}, async ({ step }) => {
    await step.sleep('first', dayMs)
    await step.sleep('second', 2 * dayMs)
    return (await step.waitFor('paid', { timeoutMs: hourMs })) ?? 'unpaid'
  })
  const reports: string[] = []
  app.job('report', { cron: '0 7 * * *' }, () => reports.push(test.now().toISOString().slice(0, 16)))
  const test = await openTestApp(app, { now: new Date('2030-01-01T00:00Z') })
  const [paid, unpaid] = await trial.sendMany([{ data: 1 }, { data: 2 }])
  // work that nobody takes must not make time move in small steps
  await app.store.queue('unhandled').send({ data: 1 })
  await app.store.queue('paused').configure({ paused: true })
  await app.job('paused', {}, () => {}).send()
  await trial.signal(paid!.id, 'paid', true)
  await test.advance(3 * dayMs - 1000)
  expect(await trial.get(paid!.id)).toMatchObject({ state: 'waiting' })
  await test.advance(1000)
  expect(await trial.get(paid!.id)).toMatchObject({ state: 'succeeded', result: { value: true } })
  await test.advance(hourMs)
  expect(await trial.get(unpaid!.id)).toMatchObject({ result: 'unpaid' })
  expect(reports).toEqual(['2030-01-01T07:00', '2030-01-02T07:00', '2030-01-03T07:00'])
})

it('an app in a test keeps its login', async () => {
  const app = defineApp({ authorize: ({ headers }) => headers.has('cookie') })
  await openTestApp(app)
  const statusOf = async (headers: HeadersInit): Promise<number> =>
    (await app.fetch(new Request('http://app.test/millrace/v1/streams', { headers }))).status
  expect([await statusOf({ cookie: 'a=1' }), await statusOf({})]).toEqual([200, 401])
})

it('lets what a test publishes on a source or a table stand in for its events, and nothing else', async () => {
  const app = defineApp()
  const stripe = app.source('stripe', { provider: 'stripe', secret: 'secret' })
  const changes = app.table(pgTable('orders', { id: integer() }), { columns: ['id'] })
  const ran: unknown[] = []
  app.job(
    'book',
    { on: [stripe.on(), changes.on()] },
    ({ event }) => void ran.push([event.type, event.headers]),
  )
  const test = await openTestApp(app)
  await stripe.publish({ type: 'invoice.paid', data: {}, headers: { source: 'stripe' } })
  await app.store.stream('stripe').publish({ type: 'invoice.voided', data: {} })
  await test.runUntilIdle()
  // @ts-expect-error only a test can publish a table's events
  await changes.publishMany([{ type: 'orders.inserted', data: { new: { id: 1 } } }])
  await test.runUntilIdle()
  expect(ran).toEqual([
    ['invoice.paid', { source: 'stripe' }],
    ['orders.inserted', null],
  ])
})

it('J6, J7: takes options from events, and cancels what was sent or published before an event', async () => {
  const app = defineApp()
  const carts = app.stream<{ changed: { id: string }; paid: { id: string } }>('carts')
  const reminded: unknown[] = []
  const cancelling = { cancelOn: carts.on(), cancelKey: ({ data }: { data: { id: string } }) => data.id }
  app.job(
    'remind',
    { on: carts.on('changed'), runOptions: ({ data }) => ({ key: data.id, delayMs: hourMs }), ...cancelling },
    ({ data }) => reminded.push(data.id),
  )
  const sent = app.job('sent', cancelling, ({ data }) => reminded.push(data))
  const test = await openTestApp(app)
  await carts.publishMany(['left', 'bought', 'left'].map((id) => ({ type: 'changed', data: { id } })))
  await test.advance(hourMs / 2)
  await sent.send('before', { key: 'bought' })
  await carts.publish({ type: 'paid', data: { id: 'bought' } })
  await sent.send('after', { key: 'bought' })
  await test.advance(hourMs)
  expect(reminded).toEqual(['after', 'left'])
})

it('R24: `result` runs what is due, also in a handler, and ends with the test', async () => {
  const app = defineApp()
  const double = app.job('double', { input: z.number() }, ({ data }) => data * 2)
  const order = app.job('order', {}, async () => 1 + (await double.result((await double.send(2)).id)))
  const later = app.job('later', {}, ({ step }) => step.sleep('rest', dayMs).then(() => 'rested'))
  const test = await openTestApp(app)
  expect(await order.result((await order.send()).id)).toBe(5)
  const rested = later.result((await later.send()).id)
  await test.advance(dayMs)
  expect(await rested).toBe('rested')
  const never = later.result((await later.send()).id).catch((error: unknown) => error)
  await test.close()
  expect(await never).toMatchObject({ code: 'STORE_CLOSED' })
})

it.for(['real', 'faked'])(
  'C3 C4 C5: a consumer runs, fails and rebuilds when a test says so, with %s timers',
  async (timers) => {
    const app = defineApp()
    const amounts = pgTable('amounts', { amount: integer() })
    const payments = app.stream('payments', { events: { paid: z.number() } })
    let refused: number | undefined = 3
    const consumer = app.consumer(
      'amounts',
      { on: payments.on('paid'), reset: ({ tx }) => tx.delete(amounts) },
      async ({ events, tx }) => {
        await tx.insert(amounts).values(events.map(({ data }) => ({ amount: data })))
        if (events.some(({ data }) => data === refused)) throw new Error('refused')
      },
    )
    const test = await openTestApp(app)
    if (timers === 'faked') vi.useFakeTimers({ shouldAdvanceTime: true })
    onTestFinished(() => void vi.useRealTimers())
    await test.pglite.exec('create table amounts (amount integer)')
    const rows = async () =>
      (await drizzle({ client: test.pglite }).select().from(amounts)).map(({ amount }) => amount)
    const pay = async (data: number) => (await payments.publish({ type: 'paid', data })).offset

    const first = await pay(1)
    expect(await rows()).toEqual([])
    await consumer.reached(first)
    expect(await rows()).toEqual([1])

    const offsets = [await pay(2), await pay(3), await pay(4)]
    await expect(consumer.reached(offsets[2]!)).rejects.toMatchObject({
      message: expect.stringContaining('refused'),
      details: { offset: offsets[1] },
    })
    refused = undefined
    await test.runUntilIdle()
    expect(await rows()).toEqual([1, 2])
    await test.advance(2_000)
    expect(await rows()).toEqual([1, 2, 3, 4])

    await test.pglite.exec('update amounts set amount = 0')
    await consumer.reached(await consumer.rebuild())
    expect(await rows()).toEqual([1, 2, 3, 4])

    // with nothing left to run, it needs no timer
    vi.useFakeTimers()
    await consumer.reached(offsets[2]!)
  },
)

it("C1: a consumer takes a client at the test's address, and a source's events from the test", async () => {
  const [app, port] = [defineApp(), await freePort()]
  const db = new pg.Pool({ host: '127.0.0.1', port, user: 'postgres' }).on('error', () => {})
  onTestFinished(() => db.end())
  const stripe = app.source('stripe', { provider: 'stripe', secret: 'secret' })
  const consumer = app.consumer('types', { on: stripe.on(), db }, async ({ events, tx }) => {
    for (const { type, headers } of events)
      await tx.query('insert into types values ($1, $2)', [type, headers])
  })
  await (await openTestApp(app)).listen(port)
  await db.query('create table types (type text, headers json)')
  await app.store.stream('stripe').publish({ type: 'invoice.voided', data: {} })
  await consumer.reached((await stripe.publish({ type: 'invoice.paid', data: {} })).offset)
  expect((await db.query('table types')).rows).toEqual([{ type: 'invoice.paid', headers: null }])
})

it("refuses a write beside Drizzle's transaction, which would wait for the only session", async () => {
  const app = defineApp()
  const [notices, notice] = [app.stream('notices'), { type: 'made', data: 1 }]
  const test = await openTestApp(app)
  const served = onPg(await test.listen())
  onTestFinished(() => served.$client.end())
  for (const own of [drizzle({ client: test.pglite }), served] as DrizzlePg[]) {
    await expect(own.transaction(() => notices.publish(notice))).rejects.toThrow('would commit on its own')
    await expect(own.transaction(() => notices.publish(notice, { tx: false }))).rejects.toThrow('on PGlite')
    await own.transaction((tx) => notices.publish(notice, { tx }))
  }
  expect((await notices.read()).events).toHaveLength(2)
})
