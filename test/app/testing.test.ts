import { integer, pgTable } from 'drizzle-orm/pg-core'
import { expect, it } from 'vitest'
import { defineApp } from '../../src/app/node-app.ts'
import { openTestApp } from './support/open-test-app.ts'

const [hourMs, dayMs] = [3_600_000, 86_400_000]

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
