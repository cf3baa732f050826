import { Client, StreamableHTTPClientTransport } from '@modelcontextprotocol/client'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { version } from '../../../src/base/api/version.ts'
import { startReceiver, type ReceivedRequest } from '../../support/receiver.ts'
import { hosts, type McpHost } from './support/hosts.ts'
import { rpc, secret, signatureOf, type RpcOptions } from './support/rpc.ts'

const name = 'event.published'
let host: McpHost
// the rows of the table name its address
const receiver = await startReceiver()

beforeAll(async () => {
  host = await hosts.Node()
  await host.call('PUT', '/v1/streams/orders/agents')
  await host.call('POST', '/v1/streams/private/events', { type: 'made', data: 1 })
})
afterAll(async () => {
  await host.close()
  await receiver.close()
})

/** Answers a verification as an endpoint has to, and all else with 200. */
const echo = ({ body }: ReceivedRequest) => {
  const { challenge } = JSON.parse(String(body)) as { challenge?: string }
  return { body: JSON.stringify({ challenge }) }
}
beforeEach(() => {
  receiver.requests.length = 0
  receiver.answer(echo)
})

const call = (method: string, params: Record<string, unknown> = {}, options: RpcOptions = {}) =>
  rpc(host.url, method, params, { key: host.key, ...options })
const subscription = (more: Record<string, unknown> = {}, delivery: Record<string, unknown> = {}) => ({
  name,
  arguments: { stream: 'orders' },
  delivery: { mode: 'webhook', url: `${receiver.url}/hook`, secret, ...delivery },
  ...more,
})

describe.each(['Node', 'workerd'] as const)('the protocol on %s', (where) => {
  // one is there for all that follows
  let there: McpHost
  beforeAll(async () => {
    there = where === 'Node' ? host : await hosts[where]()
    await there.call('PUT', '/v1/streams/orders/agents')
  })
  afterAll(async () => {
    if (there !== host) await there.close()
  })

  it.each<[string, number, number, string, Record<string, unknown>, RpcOptions]>([
    ['a header is missing', 400, -32020, 'tools/list', {}, { headers: { 'mcp-method': null } }],
    [
      'a header says something else',
      400,
      -32020,
      'tools/call',
      { name: 'a' },
      { headers: { 'mcp-name': 'b' } },
    ],
    [
      'a tool is not named in the headers',
      400,
      -32020,
      'tools/call',
      { name: 'a' },
      { headers: { 'mcp-name': null } },
    ],
    [
      'the header has another version',
      400,
      -32020,
      'ping',
      {},
      { headers: { 'mcp-protocol-version': '2027-01-01' } },
    ],
    [
      'the version is not supported',
      400,
      -32022,
      'ping',
      {},
      {
        headers: { 'mcp-protocol-version': '2027-01-01' },
        meta: { 'io.modelcontextprotocol/protocolVersion': '2027-01-01' },
      },
    ],
    ['_meta is missing', 400, -32602, 'ping', {}, { meta: null }],
    ['there is no such method', 404, -32601, 'events/stream', {}, {}],
    ['there is no key', 401, -32024, 'tools/list', {}, { headers: { authorization: null } }],
    ['the key is not valid', 401, -32024, 'tools/list', {}, { key: `mr_key_${'0'.repeat(48)}` }],
    [
      'the arguments do not fit',
      200,
      -32602,
      'events/subscribe',
      subscription({ arguments: { streem: 'orders' } }),
      {},
    ],
    ['there is no such event', 200, -32023, 'events/poll', { name: 'nothing.such' }, {}],
    [
      'there is no such subscription',
      200,
      -32023,
      'events/unsubscribe',
      subscription({ arguments: { stream: 'x' } }),
      {},
    ],
    [
      'the stream is not open',
      200,
      -32024,
      'events/subscribe',
      subscription({ arguments: { stream: 'private' } }),
      {},
    ],
    [
      'the stream is not open, and the secret is none',
      200,
      -32602,
      'events/subscribe',
      subscription({ arguments: { stream: 'private' } }, { secret: 'whsec_short' }),
      {},
    ],
    ['the secret is none', 200, -32602, 'events/subscribe', subscription({}, { secret: 'whsec_short' }), {}],
    [
      'the URL is none',
      200,
      -32602,
      'events/subscribe',
      subscription({}, { url: receiver.url.replace('http', 'ftp') }),
      {},
    ],
    ['the mode is another', 200, -32026, 'events/subscribe', subscription({}, { mode: 'push' }), {}],
    [
      'the filter has more than 4 KiB',
      200,
      -32602,
      'events/subscribe',
      subscription({ arguments: { stream: 'orders', filter: { id: ['x'.repeat(5_000)] } } }),
      {},
    ],
    ['the cursor is not valid', 200, -32602, 'events/poll', subscription({ cursor: 'abc' }), {}],
  ])('answers as the table says when %s', async (_when, status, code, method, params, options) => {
    const answer = await rpc(there.url, method, params, { key: there.key, ...options })
    expect({ status: answer.status, code: answer.error?.code }).toEqual({ status, code })
  })
})

describe('the protocol', () => {
  it('takes GET and DELETE for what they are, and pages of other origins not at all', async () => {
    for (const method of ['GET', 'DELETE']) expect((await fetch(host.url, { method })).status).toBe(405)
    const page = await fetch(host.url, {
      method: 'POST',
      headers: { origin: 'https://evil.example' },
      body: '{}',
    })
    expect(page.status).toBe(403)
  })

  it('answers a notification with nothing, and what is no message with an error', async () => {
    const post = (body: string) =>
      fetch(host.url, {
        method: 'POST',
        headers: { authorization: `Bearer ${host.key}`, 'content-type': 'application/json' },
        body,
      })
    const notified = await post('{"jsonrpc":"2.0","method":"notifications/initialized"}')
    expect([notified.status, await notified.text()]).toEqual([202, ''])
    const codes = ['{', '[]', '{"id":1}'].map(async (body) => {
      const { error } = (await (await post(body)).json()) as { error: { code: number } }
      return error.code
    })
    expect(await Promise.all(codes)).toEqual([-32700, -32600, -32600])
  })

  it('is spoken by the official client, which begins with what the server supports', async () => {
    const client = new Client({ name: 'test', version: '1' }, { versionNegotiation: { mode: 'auto' } })
    const requestInit = { headers: { authorization: `Bearer ${host.key}` } }
    await client.connect(new StreamableHTTPClientTransport(new URL(host.url), { requestInit }))
    const { tools } = await client.listTools()
    expect(tools.map((tool) => tool.name)).toEqual([
      ...['list_streams', 'read_events', 'search_events', 'get_event', 'get_deliveries'],
    ])
    const listed = await client.callTool({ name: 'list_streams', arguments: {} })
    expect(listed.content).toEqual([{ type: 'text', text: '{"streams":["orders"]}' }])
    await client.close()
  })

  it('is spoken in the way of older clients, too', async () => {
    const older = {
      meta: null,
      headers: { 'mcp-method': null, 'mcp-name': null, 'mcp-protocol-version': '2025-06-18' },
    }
    const begun = await call('initialize', { protocolVersion: '2025-06-18' }, older)
    expect(begun.result).toMatchObject({
      protocolVersion: '2025-06-18',
      capabilities: { tools: {}, events: {} },
      serverInfo: { version },
    })
    expect((await call('tools/list', {}, older)).result?.tools).toHaveLength(5)
    expect((await call('initialize', { protocolVersion: '1999-01-01' }, older)).result).toMatchObject({
      protocolVersion: '2025-11-25',
    })
  })
})

describe('a subscription', () => {
  it('is verified first, with the headers and the signature of a delivery', async () => {
    const { result } = await call('events/subscribe', subscription({}, { url: `${receiver.url}/first` }))
    const [{ headers, body }] = (await receiver.waitFor(1)) as [ReceivedRequest]
    expect(JSON.parse(String(body))).toEqual({ type: 'verification', challenge: expect.any(String) })
    expect(headers).toMatchObject({
      'content-type': 'application/json',
      'x-mcp-subscription-id': result?.id,
      'webhook-id': expect.stringMatching(/^msg_verification_[\w-]+$/),
    })
    const [id, at] = [String(headers['webhook-id']), String(headers['webhook-timestamp'])]
    expect(headers['webhook-signature']).toBe(signatureOf(id, at, String(body)))
  })

  it.each([
    ['echoes something else', { body: '{"challenge":"no"}' }, 'challenge_failed'],
    ['echoes nothing', {}, 'challenge_failed'],
    ['redirects', { status: 302, headers: { location: '/' } }, 'challenge_failed'],
    ['refuses', { status: 403, body: 'secret words' }, 'http_4xx'],
    ['fails', { status: 500 }, 'http_5xx'],
    ['breaks off', { reset: true }, 'connection_refused'],
  ])('is refused when the endpoint %s', async (_what, answer, reason) => {
    receiver.answer(answer)
    const refused = await call('events/subscribe', subscription({}, { url: `${receiver.url}/refuses` }))
    expect(refused.error).toEqual({ code: -32027, message: 'CallbackEndpointError', data: { reason } })
    expect(
      ((await host.call('GET', '/v1/webhooks')).webhooks as { url: string }[]).map(({ url }) => url),
    ).not.toContain(`${receiver.url}/refuses`)
  })

  it('is the same whatever the order of its arguments, and another one for another caller', async () => {
    const ids = await Promise.all(
      [
        { stream: 'orders', key: 'a', filter: { b: [1], a: [2] } },
        { filter: { a: [2], b: [1] }, key: 'a', stream: 'orders' },
      ].map(async (given) => (await call('events/subscribe', subscription({ arguments: given }))).result?.id),
    )
    expect(ids[0]).toBe(ids[1])
    const { key } = (await host.call('POST', '/v1/keys', { name: 'agent', scopes: ['read'] })) as {
      key: string
    }
    const other = await call(
      'events/subscribe',
      subscription({ arguments: { stream: 'orders', key: 'a', filter: { b: [1], a: [2] } } }),
      { key },
    )
    expect(other.result?.id).toMatch(/^sub_/)
    expect(other.result?.id).not.toBe(ids[0])
  })

  it('is refused when one owner has had too many challenges fail at a host, which is nobody else’s loss', async () => {
    receiver.answer({ status: 404 })
    const tries = Array.from({ length: 55 }, (_, n) =>
      call('events/subscribe', subscription({}, { url: `${receiver.url}/nobody/${n}` })),
    )
    const codes = (await Promise.all(tries)).map(({ error }) => error?.code)
    expect(codes.filter((code) => code === -32025).length).toBeGreaterThanOrEqual(5)
    expect(receiver.requests.length).toBeLessThanOrEqual(50)
    receiver.answer(echo)
    const { key } = (await host.call('POST', '/v1/keys', { name: 'other', scopes: ['read'] })) as {
      key: string
    }
    expect((await call('events/subscribe', subscription(), { key })).result?.id).toMatch(/^sub_/)
  })
})
