import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createClient, type Client } from '../../../src/client/client.ts'
import { followStream } from '../../../src/client/live.ts'
import { rpc } from '../mcp/support/rpc.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'
import { expectProblem } from './suite/answers.ts'

let server: ApiServer
let client: Client
const stream = 'orders'
const event = { type: 'made', data: 1 }
const webhook = { stream, url: 'https://example.com/' }
const key = { name: 'a key', scopes: ['read' as const] }

beforeAll(async () => {
  server = await startApiServer()
  client = createClient({ url: server.url, key: server.rootKey })
  await client.stream(stream).publish({ ...event, tenant: 'globex' })
  await client.stream(stream).openToAgents(true)
})
afterAll(() => server.close())

function call(path: string, body?: object): Promise<Response> {
  const headers = { authorization: `Bearer ${server.rootKey}`, 'content-type': 'application/json' }
  return fetch(`${server.url}/v1/${path}`, {
    headers,
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
  })
}

const refusal = (field: string): object => ({ code: 'INVALID_INPUT', details: { field } })

describe.each([
  ['tenant', ''],
  ['tenantId', 'acme'],
  ['tennant', 'acme'],
])('%s=%s never means all tenants', (field, value) => {
  const wrong: object = { [field]: value }

  it.each([
    'webhooks',
    'keys',
    'streams/orders/events',
    'streams/orders/search',
    'streams/orders/consumers/c/events',
  ])(
    'in GET /v1/%s',
    async (path) =>
      void (await expectProblem(await call(`${path}?${field}=${value}`), 'INVALID_INPUT', field)),
  )

  it.each(
    Object.entries({ webhooks: webhook, keys: key, tokens: { stream }, 'streams/orders/events': event }),
  )('in POST /v1/%s', async (path, body) => {
    await expectProblem(await call(path, { ...body, ...wrong }), 'INVALID_INPUT', field)
    await expectProblem(await call(`${path}?${field}=${value}`, body), 'INVALID_INPUT', field)
  })

  it.each(
    Object.entries({
      read: () => client.stream(stream).read(wrong),
      follow: async () => client.stream(stream).follow(wrong).next(),
      search: () => client.stream(stream).search(wrong),
      'consumer.read': () => client.stream(stream).consumer('c').read(wrong),
      publish: () => client.stream(stream).publish({ ...event, ...wrong }),
      'webhooks.list': () => client.webhooks.list(wrong),
      'keys.list': () => client.keys.list(wrong),
    }),
  )("in the client's %s", async (_, run) => {
    await expect(run()).rejects.toMatchObject(refusal(field))
  })

  it("in an agent's URL, parameters or arguments", async () => {
    const poll = { name: 'event.published', arguments: { stream }, cursor: '0' }
    for (const [query, params] of [
      [`?${field}=${value}`, poll],
      ['', { ...poll, ...wrong }],
      ['', { ...poll, arguments: { stream, ...wrong } }],
    ] as const) {
      const { error } = await rpc(`${server.url}/mcp${query}`, 'events/poll', params, { key: server.rootKey })
      expect(error?.data.detail).toMatch(new RegExp(`^${field} `))
    }
  })
})

describe('a tenant in options that would ignore it', () => {
  const options: object = { tenant: 'acme' }

  it.each(
    Object.entries({
      createClient: async () => createClient({ url: server.url, ...options }),
      createToken: () => client.createToken({ stream }, options),
      'webhooks.create': () => client.webhooks.create(webhook, options),
      'keys.create': () => client.keys.create(key, options),
      publish: () => client.stream(stream).publish(event, options),
      publishMany: () => client.stream(stream).publishMany([event], options),
      publishNdjson: () => client.stream(stream).publishNdjson(JSON.stringify(event), options),
      trim: () => client.stream(stream).trim(0, options),
      erase: () => client.stream(stream).erase([], options),
    }),
  )('is refused by %s', async (_, run) => {
    await expect(run()).rejects.toMatchObject(refusal('tenant'))
  })

  it('is refused by followStream', () => {
    const live = { url: server.url, stream, token: async () => '', onEvent() {}, ...options }
    expect(() => followStream(live)()).toThrow('create the token for the tenant')
  })
})

it('a tenant that nobody knows has no events', async () => {
  expect(await client.stream(stream).read({ tenant: 'acme' })).toMatchObject({ events: [] })
})
