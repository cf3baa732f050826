import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { createClient, type Client } from '../../../src/client/client.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { createWebhook } from '../../../src/webhooks/registry/create-webhook.ts'
import { rpc, secret } from '../../server/mcp/support/rpc.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'
import { sealer } from '../../support/encryption.ts'
import { readsOf } from '../../support/reads-of.ts'
import { startReceiver } from '../../support/receiver.ts'

let server: ApiServer
let store: Millrace
let client: Client
const receiver = await startReceiver()
const endpoint = { stream: 'billing', tenant: 'acme', url: receiver.url }
const refusalOf = (entry: string): object => ({
  code: 'INVALID_INPUT',
  details: { field: 'types' },
  message: expect.stringContaining(`"${entry}"`),
})

beforeAll(async () => {
  server = await startApiServer({ deliver: true })
  store = createMillrace({ db: server.db, webhooks: { targets: { allowInsecure: true } } })
  client = createClient({ url: server.url, key: server.rootKey })
  for (const type of ['invoice.paid', 'fraud.suspected']) await store.eventTypes.set('billing', type)
  await store.stream('billing').publish({ type: 'invoice.printed', tenant: 'acme', data: 1 })
  await store.stream('billing').publish({ type: 'invoice.disputed', tenant: 'globex', data: 1 })
})
afterAll(() => Promise.all([server.close(), receiver.close()]))

async function customer(access: 'key' | { types?: string[] }): Promise<Client['webhooks']> {
  const { stream, tenant } = endpoint
  const key =
    access === 'key'
      ? (await client.keys.create({ name: 'own', tenant, streams: [stream], scopes: ['read', 'manage'] })).key
      : (await client.createPortalLink({ tenant, stream, ...access })).url.split('#token=')[1]!
  return createClient({ url: server.url, key }).webhooks
}

it.each(['library', 'client', 'key', 'portal'])('refuses a type that matches nothing: %s', async (kind) => {
  const webhooks =
    { library: store.webhooks, client: client.webhooks }[kind] ?? (await customer(kind === 'key' ? kind : {}))
  const types = ['invoice.paid', 'invoice.printed', 'fraud.*', 'invoice.pr*']
  const { id } = await webhooks.create({ ...endpoint, types })
  const before = await store.webhooks.list()
  for (const entry of ['invoice.payed', 'invoices.*', 'invoice', 'invoice_pai%', 'Invoice.paid']) {
    const wrong = { types: ['invoice.paid', entry], description: 'changed' }
    await expect(webhooks.create({ ...endpoint, ...wrong })).rejects.toMatchObject(refusalOf(entry))
    await expect(webhooks.update(id, wrong)).rejects.toMatchObject(refusalOf(entry))
  }
  expect(await store.webhooks.list()).toEqual(before)
  for (const types of [['invoice.*'], null, ['invoice.paid']])
    expect(await webhooks.update(id, { types })).toMatchObject({ types })
  await webhooks.create({ ...endpoint, types: ['*'] })
})

it('takes any type on a stream that describes none', async () => {
  await store.stream('loose').publish({ type: 'made', data: 1 })
  for (const stream of ['loose', 'new']) {
    const { id } = await store.webhooks.create({ ...endpoint, stream, types: ['later'] })
    expect(await store.webhooks.update(id, { types: ['much.later'] })).toMatchObject({
      types: ['much.later'],
    })
  }
})

it('lets an import and an existing webhook keep their types', async () => {
  const { tenant, url } = endpoint
  const [imported] = await store.webhooks.import('billing', [
    { id: '1', tenant, url, secret, types: ['old'] },
  ])
  const id = imported!.id!
  await store.webhooks.update(id, { description: 'kept' })
  const types = ['old', 'invoice.paid']
  expect(await store.webhooks.update(id, { types })).toMatchObject({ types })
  await expect(store.webhooks.update(id, { types: ['old', 'older'] })).rejects.toMatchObject(
    refusalOf('older'),
  )
})

it('takes a type that the same transaction has described', async () => {
  await store.transaction(async (tx) => {
    await store.eventTypes.set('billing', 'refund.made', {}, { tx })
    const types = ['refund.*']
    expect(await store.webhooks.create({ ...endpoint, types }, { tx })).toMatchObject({ types })
  })
})

it.each(['key', {}] as const)(
  "tells a customer nothing about other customers' events: %j",
  async (access) => {
    const webhooks = await customer(access)
    const { id } = await webhooks.create(endpoint)
    const types = ['invoice.disputed']
    await expect(webhooks.create({ ...endpoint, types })).rejects.toMatchObject(refusalOf(types[0]!))
    const error = await webhooks.update(id, { types }).catch((error: Error) => error)
    expect(error).toMatchObject(refusalOf(types[0]!))
    expect(String(error)).not.toMatch(/fraud|paid|globex/)
    await store.webhooks.update(id, { types })
  },
)

it('tells a link nothing about the types that it hides, and takes its own', async () => {
  const invoices = await customer({ types: ['invoice.*', 'planned'] })
  for (const types of [['fraud.suspected'], ['fraud.invented']])
    await expect(invoices.create({ ...endpoint, types })).rejects.toMatchObject({ code: 'FORBIDDEN' })
  await expect(invoices.create({ ...endpoint, types: ['invoice.payed'] })).rejects.toMatchObject(
    refusalOf('invoice.payed'),
  )
  const { id, types } = await invoices.create(endpoint)
  expect(types).toEqual(['invoice.*', 'planned'])
  await invoices.update(id, { types: ['invoice.paid'] })
  await invoices.update(id, { types: null })
  // this link sees no described type, so it gets the answer of a stream that has none
  const parcels = await customer({ types: ['parcel.*'] })
  const parcel = await parcels.create({ ...endpoint, types: ['parcel.sent'] })
  await parcels.update(parcel.id, { types: ['parcel.lost'] })
})

it("refuses an agent's subscription", async () => {
  receiver.answer(({ body }) => ({ body: JSON.stringify({ challenge: JSON.parse(String(body)).challenge }) }))
  const key = server.rootKey
  await fetch(`${server.url}/v1/streams/billing/agents`, {
    method: 'PUT',
    headers: { authorization: `Bearer ${key}` },
  })
  const delivery = { mode: 'webhook', url: receiver.url, secret }
  const subscribe = (type: string) =>
    rpc(
      `${server.url}/mcp`,
      'events/subscribe',
      { name: 'event.published', arguments: { stream: 'billing', types: [type] }, delivery },
      { key },
    )
  expect((await subscribe('invoice.payed')).error).toMatchObject({
    message: 'InvalidParams',
    data: { detail: expect.stringContaining('"invoice.payed"') },
  })
  expect((await subscribe('invoice.paid')).error).toBeUndefined()
})

it('reads only the newest events of a long stream, also for a quiet customer', async () => {
  const { db, close } = await startApiServer()
  onTestFinished(close)
  await createMillrace({ db }).eventTypes.set('long', 'made')
  await runQuery(
    db,
    sql`insert into millrace.events (stream_id, "offset", type, data, published_at, tenant)
      select s.id, n, 'made', '1', now(), case when n < 3 then 'quiet' else 'busy' end
      from millrace.streams s, generate_series(1, 30000) n where s.name = 'long'`,
  )
  const rules = { sealer, policy: { allowInsecure: true } }
  for (const statistics of [sql`select 1`, sql`analyze millrace.events`]) {
    await runQuery(db, statistics)
    for (const tenant of ['quiet', 'busy', 'new'])
      for (const isCustomer of [true, false]) {
        const input = { ...endpoint, stream: 'long', tenant, types: ['maid'] }
        const by = { kind: 'key', name: null, isCustomer } as const
        const { entries } = await readsOf(db, (inside) =>
          expect(createWebhook(inside, input, rules, { by })).rejects.toMatchObject(refusalOf('maid')),
        )
        expect(entries).toBeLessThan(2200)
      }
  }
})
