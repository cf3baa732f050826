import { drizzle } from 'drizzle-orm/node-postgres'
import { bigint, pgTable, text } from 'drizzle-orm/pg-core'
import { expect, it, onTestFinished } from 'vitest'
import { createClient, type ClientOptions } from '../../../src/client/client.ts'
import { call, useApps } from '../../app/support/apps.ts'
import { startReceiver } from '../../support/receiver.ts'
import { blocksOf } from './support/code-blocks.ts'
import { recipeOf, runRecipe } from './support/run-recipe.ts'

const apps = useApps()

it("pinned endpoints don't get an event's second shape, on any page of the list", async () => {
  const app = apps.create()
  const { webhooks } = app.store
  const choices = [null, ['invoice.*'], ['invoice.paid'], ['refund.*']]
  const tenant = 'pinned'
  const endpoints = Array.from({ length: 24 }, (_, n) => ({
    id: `${n}`,
    tenant,
    url: `https://customer.test/${n}`,
    types: choices[n % 4]!,
    paused: true,
  }))
  const created = await webhooks.import('events', endpoints)
  for (const _ of ['once', 'again'])
    await runRecipe(recipeOf('events/schemas.md', 'const today'), { app }, 'cursor')
  await app.store
    .stream('events')
    .publishMany(['invoice.paid', 'invoice.paid.v2'].map((type) => ({ type, tenant, data: 1 })))
  for (const [n, { id }] of created.entries()) {
    const { deliveries } = await webhooks.deliveries(id!, { state: 'waiting' })
    expect(deliveries.map(({ type }) => type)).toEqual(n % 4 === 3 ? [] : ['invoice.paid'])
  }
})

it('the loop after an outage recovers the webhooks on every page, and leaves a disabled one off', async () => {
  const receiver = await startReceiver()
  onTestFinished(() => receiver.close())
  receiver.answer(({ path }) => ({ status: path === '/gone' ? 410 : 500 }))
  const app = apps.create()
  const events = app.stream('outage')
  const { webhooks } = app.store
  const create = (path: string) =>
    webhooks.create({ stream: 'outage', url: `${receiver.url}/${path}`, maxAttempts: 1 })
  const gone = await create('gone')
  for (let n = 0; n < 24; n++) await create(`${n}`)
  await app.start()
  await events.publish({ type: 'a', data: 1 })
  const withDead = async () =>
    (await webhooks.list({ stream: 'outage', problem: 'dead', limit: 100 })).webhooks
  await expect.poll(withDead).toHaveLength(24)
  await expect.poll(() => webhooks.get(gone.id)).toMatchObject({ state: 'disabled' })

  receiver.answer({ status: 200 })
  for (const _ of ['once', 'again'])
    await runRecipe(recipeOf('reference/recovery.md', "problem: 'any'"), { webhooks }, 'cursor')
  await receiver.waitFor((all) => new Set(all.slice(25).map(({ path }) => path)).size === 24)
  expect(await webhooks.get(gone.id)).toMatchObject({ state: 'disabled' })
})

it('a customer pulls its own events with their headers, and nothing else', async () => {
  const app = apps.create()
  const key = await runRecipe<string>(recipeOf('reference/portal.md', 'const reader'), { app }, 'reader.key')
  const path = recipeOf('reference/portal.md', '?after=').split(/\s/)[1]!
  const publish = (stream: string, tenant: string, data: number): Promise<unknown> =>
    app.store.stream(stream).publish({ type: 'a', tenant, data, headers: { region: 'eu' } })
  const get = (from: string): Promise<Response> => call(app, from, undefined, key)
  await publish('events', 'org_123', 1)
  await publish('events', 'other', 2)
  await publish('internal', 'org_123', 3)
  const first = (await (await get(path)).json()) as { next: number }
  expect(first).toMatchObject({ events: [{ data: 1, headers: { region: 'eu' } }] })
  await publish('events', 'org_123', 4)
  expect(await (await get(path.replace(/0$/, `${first.next}`))).json()).toMatchObject({
    events: [{ data: 4 }],
  })
  for (const other of ['/v1/streams/internal/events', '/v1/webhooks'])
    expect((await get(other)).status).toBe(403)
})

it('the join from a table of invoices says when and where INV-1042 has arrived', async () => {
  const receiver = await startReceiver()
  onTestFinished(() => receiver.close())
  receiver.answer({ status: 202 })
  const app = apps.create()
  const events = app.stream('events')
  const { webhooks } = app.store
  const db = drizzle({ connection: { connectionString: apps.url(), options: '-c search_path=public' } })
  onTestFinished(() => db.$client.end())
  await db.execute('create table invoices (number text, customer text, event_offset bigint)')
  const invoices = pgTable('invoices', {
    number: text('number'),
    customer: text('customer'),
    eventOffset: bigint('event_offset', { mode: 'number' }),
  })
  const [first, moved] = [`${receiver.url}/first`, `${receiver.url}/moved`]
  const { id } = await webhooks.create({ stream: 'events', tenant: 'acme', url: first })
  const own = await webhooks.create({ stream: 'events', allTenants: true, url: `${receiver.url}/own` })
  const join = recipeOf('reference/managing-webhooks.md', 'event_receipts')
  expect(blocksOf('README.md').map(({ code }) => code)).toContain(join)
  const arrivals = async () => (await db.$client.query(join)).rows

  await runRecipe(
    recipeOf('reference/managing-webhooks.md', 'const invoice'),
    { db, events, invoices },
    'invoice',
  )
  expect(await arrivals()).toEqual([{ delivered_at: null, status: null, url: null }])
  await app.start()
  const receipt = { delivered_at: expect.any(Date), status: 202, url: first }
  await expect.poll(arrivals).toEqual([receipt])
  await webhooks.update(id, { url: moved })
  const [invoice] = await db.select().from(invoices)
  await webhooks.retry(id, invoice!.eventOffset!)
  await expect.poll(arrivals).toEqual([receipt, { ...receipt, url: moved }])
  await webhooks.delete(own.id)
})

it('a customer who checks for missed events finds just those, on every page', async () => {
  const receiver = await startReceiver()
  onTestFinished(() => receiver.close())
  const app = apps.create()
  const tenant = 'reconciling'
  await app.store.webhooks.create({ stream: 'events', tenant, url: receiver.url })
  const { key } = await app.store.keys.create({ name: tenant, scopes: ['read'], tenant, streams: ['events'] })
  const events = app.store.stream('events')
  await events.publishMany(Array.from({ length: 110 }, (_, data) => ({ type: 'a', tenant, data })))
  await events.publish({ type: 'a', tenant: 'other', data: 0 })
  await app.start()
  const lost = [5, 107]
  const kept = (await receiver.waitFor(110)).filter(
    ({ body }) => !lost.includes(JSON.parse(String(body)).data),
  )
  const missed: unknown[] = []
  const customer = {
    createClient: (options: ClientOptions) =>
      createClient({ ...options, fetch: async (to, init) => app.fetch(new Request(to, init)) }),
    url: 'http://app.test/millrace',
    key,
    handledIds: new Set(kept.map(({ headers }) => headers['webhook-id'])),
    handle: ({ data }: { data: unknown }) => missed.push(data),
  }
  await runRecipe(recipeOf('reference/recovery.md', 'handledIds'), customer, 'after')
  expect(missed).toEqual(lost)
})
