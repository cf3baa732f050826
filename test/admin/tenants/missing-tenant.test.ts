import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createClient, type Client } from '../../../src/client/client.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { appWith } from '../../app/support/apps.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'

let server: ApiServer
let store: Millrace
let client: Client

beforeAll(async () => {
  server = await startApiServer()
  store = createMillrace({ db: server.db, webhooks: { targets: { allowInsecure: true } } })
  client = createClient({ url: server.url, key: server.rootKey })
  await store
    .stream('orders')
    .publishMany(['acme', 'globex'].map((tenant) => ({ type: 'placed', tenant, data: 1 })))
})
afterAll(() => server.close())

type Call = (fields: object) => Promise<unknown>

function callsOf(of: () => Millrace | Client): Record<string, Call> {
  const orders = () => of().stream('orders')
  return {
    read: (fields) => orders().read(fields),
    search: (fields) => orders().search(fields),
    'consumer.read': (fields) => orders().consumer('c').read(fields),
    'webhooks.create': (fields) =>
      of().webhooks.create({
        stream: crypto.randomUUID(),
        url: 'http://127.0.0.1:9/',
        paused: true,
        ...fields,
      }),
    'webhooks.list': (fields) => of().webhooks.list(fields),
    'webhooks.eventDeliveries': (fields) => of().webhooks.eventDeliveries('orders', 1, fields),
  }
}

function declared() {
  const app = appWith({ DATABASE_URL: server.databaseUrl })
  return { orders: app.stream('orders'), render: app.job('render', {}, () => {}) }
}

describe.each<[string, Record<string, Call>]>([
  [
    'the library',
    {
      ...callsOf(() => store),
      subscribe: async (fields) => store.stream('orders').subscribe(fields).tryNext(),
      'consumer.subscribe': async (fields) =>
        store.stream('orders').consumer('d').subscribe(fields).tryNext(),
    },
  ],
  [
    'the client',
    {
      ...callsOf(() => client),
      follow: (fields) => client.stream('orders').follow(fields).next(),
      runs: (fields) => client.runs({ contains: 'x', ...fields }),
    },
  ],
  [
    'an app',
    {
      read: (fields) => declared().orders.read(fields),
      subscribe: async (fields) => declared().orders.subscribe(fields).tryNext(),
      'job.list': (fields) => declared().render.list(fields),
    },
  ],
])('%s', (_name, calls) => {
  it.each(Object.entries(calls))(
    'H8: %s only covers all tenants if `tenant` is left out',
    async (_call, call) => {
      for (const tenant of [null, undefined, ''])
        await expect(call({ tenant })).rejects.toMatchObject({
          code: 'INVALID_INPUT',
          message: expect.stringContaining('If the user has none, refuse their request'),
        })
      await call({})
    },
  )
})

it.each([
  'streams/orders/events?',
  'streams/orders/search?',
  'streams/orders/consumers/c/events?',
  'webhooks?',
  'runs?contains=x&',
])('GET /v1/%stenant= is refused', async (path) => {
  for (const accept of ['application/json', 'text/event-stream']) {
    const headers = { authorization: `Bearer ${server.rootKey}`, accept }
    const response = await fetch(`${server.url}/v1/${path}tenant=`, { headers })
    expect(response.status).toBeGreaterThanOrEqual(400)
    expect(await response.text()).toContain('tenant must not be empty')
  }
})

it.each<[unknown]>([
  ['acme'],
  [7],
  [['acme']],
  [new URLSearchParams('tenant=acme')],
  [Promise.resolve({ tenant: 'acme' })],
])('H8: %o in place of `{ tenant }` is refused, and a class instance is not', async (given) => {
  const { orders, render } = declared()
  const calls = [store, client].flatMap(({ stream, webhooks, keys }): Call[] => [
    (range) => stream('orders').read(range),
    (range) => stream('orders').search(range),
    (range) => stream('orders').consumer('c').read(range),
    (range) => webhooks.list(range),
    (range) => keys.list(range),
  ])
  calls.push(
    (range) => render.list(range),
    (range) => orders.read(range),
    async (range) => orders.consumer('c').subscribe(range).tryNext(),
    (range) => client.job('render').list(range),
    async (range) => store.stream('orders').subscribe(range).tryNext(),
    (range) => client.stream('orders').follow(range)[Symbol.asyncIterator]().next(),
  )
  for (const call of calls)
    await expect
      .soft((async () => call(given as object))(), String(call))
      .rejects.toMatchObject({ code: 'INVALID_INPUT' })
  const query = new (class Query {
    tenant = 'acme'
  })()
  expect((await store.stream('orders').read(query)).events).toMatchObject([{ tenant: 'acme' }])
})

it('a call that reaches every tenant refuses one, which would seem to limit it', async () => {
  const options = { tenant: 'acme' } as never
  const { render } = declared()
  const calls = [store, client].flatMap(({ webhooks, schedules, sources, keys, queue }) => [
    ...(
      [
        'get',
        'delete',
        'pause',
        'redrive',
        'recover',
        'retryAll',
        'history',
        'test',
        'challenge',
        'failure',
      ] as const
    ).map((name) => () => webhooks[name]('wh_1', options)),
    () => webhooks.update('wh_1', {}, options),
    () => webhooks.retry('wh_1', 1, options),
    () => webhooks.delivery('wh_1', 1, options),
    () => keys.revoke('key_1', options),
    () => keys.update('key_1', { scopes: ['read'] }, options),
    () => sources.get('shop', options),
    () => sources.delete('shop', options),
    () => schedules.get('daily', options),
    () => schedules.delete('daily', options),
    () => schedules.list(options),
    () => sources.list(options),
    () => queue('mail').redrive(options),
    () => queue('mail').deadLetters(options),
  ])
  calls.push(
    ...(['get', 'cancel', 'retry'] as const).map((name) => () => render[name](1, options)),
    () => render.cancelAll({ key: 'k' }, options),
    () => store.queue('mail').purgeDeadLetters(options),
    () => client.queue('mail').purge(options),
    () => client.job('render').cancelFailures({ state: 'failed', pattern: 'x' }, options),
  )
  for (const call of calls)
    await expect.soft(call(), String(call)).rejects.toMatchObject({
      code: 'INVALID_INPUT',
      details: { field: 'tenant' },
    })
})

it("where no tenant means nobody's, a result's `tenant: null` can be written back", async () => {
  for (const { stream, schedules } of [store, client]) {
    const notes = stream('notes')
    await notes.publish({ type: 'noted', data: 1, tenant: undefined })
    const { type, data, tenant } = (await notes.read()).events[0]!
    await notes.publish({ type, data, tenant })
    const schedule = { target: { kind: 'stream', name: 'notes' }, type, data, cron: '0 0 1 1 *' } as const
    const stored = await schedules.put('yearly', schedule)
    expect(await schedules.put('yearly', { ...schedule, tenant: stored.tenant })).toMatchObject({
      tenant: null,
    })
    expect((await notes.read({ tenant: 'acme' })).events).toEqual([])
  }
})
