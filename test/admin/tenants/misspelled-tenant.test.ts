import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createClient } from '../../../src/client/client.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { envOf, run } from '../../cli/support/run.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'

let server: ApiServer
let store: Millrace
const orders = (): ReturnType<Millrace['stream']> => store.stream('orders')
const url = 'http://127.0.0.1:9/hooks'
const webhook = { stream: 'orders', url, paused: true }
const key = { name: 'reader', scopes: ['read'] } as const

beforeAll(async () => {
  server = await startApiServer()
  const db = createNodePostgresDb({ url: server.databaseUrl })
  store = createMillrace({ db, webhooks: { targets: { allowInsecure: true } } })
  await orders().publishMany(['acme', 'globex'].map((tenant) => ({ type: 'placed', tenant, data: 1 })))
})
afterAll(async () => {
  await store.close()
  await server.close()
})

type Calls = Record<string, (fields: object) => Promise<unknown>>

const refusal = (field: string): object => ({ code: 'INVALID_INPUT', details: { field } })

const takingTenant: Calls = {
  publish: (fields) => store.stream('other').publish({ type: 'placed', data: 1, ...fields }),
  read: (fields) => orders().read(fields),
  search: (fields) => orders().search(fields),
  subscribe: async (fields) => orders().subscribe(fields).tryNext(),
  'consumer.read': (fields) => orders().consumer('c').read(fields),
  'consumer.subscribe': async (fields) => orders().consumer('c').subscribe(fields).tryNext(),
  'webhooks.create': (fields) => store.webhooks.create({ ...webhook, ...fields }),
  'webhooks.list': (fields) => store.webhooks.list(fields),
  'webhooks.eventDeliveries': (fields) => store.webhooks.eventDeliveries('orders', 1, fields),
  'keys.create': (fields) => store.keys.create({ ...key, ...fields }),
  'keys.list': (fields) => store.keys.list(fields),
}

describe.each(Object.entries(takingTenant))('%s', (_name, call) => {
  it('refuses a misspelled tenant', async () => {
    const names = 'tenantId tenant_id Tenant tenants tennant tenent tenat teannt customerId org_id appId'
    for (const name of names.split(' '))
      await expect(call({ [name]: 'acme' })).rejects.toMatchObject(refusal(name))
  })

  it('refuses an empty tenant, and one that is not a string', async () => {
    for (const tenant of ['', 0, false, ['acme']])
      await expect(call({ tenant })).rejects.toMatchObject(refusal('tenant'))
  })
})

const takingNone: Calls = {
  read: (fields) => orders().read({}, fields),
  'consumer.read': (fields) => orders().consumer('c').read({}, fields),
  stream: async (fields) => store.stream('orders', fields),
  trim: (fields) => store.stream('other').trim(0, fields),
  'webhooks.create': (fields) => store.webhooks.create(webhook, fields),
  'webhooks.import': (fields) => store.webhooks.import('orders', [], fields),
  'keys.create': (fields) => store.keys.create(key, fields),
  'schedules.put': (fields) =>
    store.schedules.put('s', {
      target: { kind: 'stream', name: 's' },
      type: 't',
      everyMs: 1e6,
      data: 1,
      ...fields,
    }),
}

it.each(Object.entries(takingNone))('%s refuses a tenant where it has no effect', async (_name, call) => {
  await expect(call({ tenant: 'acme' })).rejects.toMatchObject(refusal('tenant'))
})

it('refuses another name also beside a tenant, and accepts a field that is undefined', async () => {
  const beside: object = { tenant: 'acme', tenantId: 7 }
  await expect(orders().read(beside)).rejects.toThrow('tenantId is not a known field: use `tenant`')
  expect((await orders().read({ tenantId: undefined } as object)).events).toHaveLength(2)
})

describe('the command line', () => {
  const creations = [`webhooks create other ${url} --paused`, 'keys create reader --scopes read']

  it.each([...creations, 'webhooks list', 'tail orders', 'publish orders 1 --type placed'])(
    'refuses an empty --tenant: %s',
    async (command) => {
      const { code, out, err } = await run([...command.split(' '), '--tenant', ''], { env: envOf(server) })
      expect({ code, out }).toEqual({ code: 1, out: '' })
      expect(err).toContain('tenant must not be empty')
    },
  )

  it.each(creations)('says which tenants it covers: %s', async (command) => {
    const env = envOf(server)
    expect((await run(command.split(' '), { env })).out).toContain('for all tenants')
    expect(
      (
        await run(
          `${command} --tenant acme${command.startsWith('keys') ? ' --streams orders' : ''}`.split(' '),
          { env },
        )
      ).out,
    ).toContain('for the tenant acme')
  })
})

it('the command line leaves out a tenant that it was not given', async () => {
  for (const command of ['tail orders --no-follow', 'webhooks list', 'keys list', 'jobs runs --contains x'])
    expect(await run(command.split(' '), { env: envOf(server) })).toMatchObject({ code: 0 })
})

it('a list refuses a `next` in the option of other lists, with which a loop would never end', async () => {
  const client = createClient({ url: server.url, key: server.rootKey })
  const stream = client.stream('orders')
  const lists: [string, string, (store: Millrace) => Calls[string]][] = [
    ['after', 'cursor', () => client.streams],
    ['after', 'before', () => stream.search],
    ['cursor', 'after', () => stream.read],
    ['after', 'cursor', ({ streams }) => streams],
    ['after', 'cursor', ({ tenants }) => tenants.list],
    ['after', 'cursor', ({ webhooks }) => webhooks.list],
    ['after', 'cursor', (own) => (range) => own.webhooks.eventDeliveries('orders', 1, range)],
    ['after', 'before', (own) => own.stream('orders').search],
    ['cursor', 'after', (own) => own.stream('orders').read],
    ['cursor', 'after', ({ queues }) => queues],
    ['cursor', 'after', ({ topics }) => topics],
    ['cursor', 'after', ({ locks }) => locks],
    ['cursor', 'after', ({ schedules }) => schedules.list],
    ['cursor', 'after', ({ sources }) => sources.list],
    ['cursor', 'after', ({ keys }) => keys.list],
  ]
  const store = createMillrace({ db: server.db })
  for (const [name, right, listOf] of lists)
    await expect(listOf(store)({ [name]: 'z' })).rejects.toThrow(`pass a page's \`next\` as \`${right}\``)
})
