import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { sql } from 'drizzle-orm'
import { sign } from 'hono/jwt'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { reviewAgentsOfUsers } from '../../../src/postgres/db/migrate/review/agents-of-users.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { createApp } from '../../../src/server/http/app.ts'
import { genericEvent } from '../../../src/webhooks/sending/formats/format.ts'
import { mcpRoutes } from '../../../src/server/mcp/mcp-routes.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'
import { startReceiver } from '../../support/receiver.ts'
import { rpc, secret, type RpcAnswer } from './support/rpc.ts'
import { sealer } from '../../support/encryption.ts'

const publicUrl = 'https://hooks.example.com'
const pair = (await crypto.subtle.generateKey({ name: 'ECDSA', namedCurve: 'P-256' }, true, [
  'sign',
  'verify',
])) as CryptoKeyPair
const jwk = async (key: CryptoKey) => ({
  ...(await crypto.subtle.exportKey('jwk', key)),
  kid: 'one',
  alg: 'ES256' as const,
})

/** An identity provider, as far as somebody who checks its tokens sees it. */
const provider = createServer((request, response) => {
  const answer = async () =>
    request.url === '/keys' ? { keys: [await jwk(pair.publicKey)] } : { issuer, jwks_uri: `${issuer}/keys` }
  void answer().then((body) =>
    response.setHeader('content-type', 'application/json').end(JSON.stringify(body)),
  )
})
await new Promise<void>((resolve) => provider.listen(0, '127.0.0.1', resolve))
const issuer = `http://127.0.0.1:${(provider.address() as AddressInfo).port}`

let server: ApiServer
beforeAll(async () => {
  server = await startApiServer({
    deliver: true,
    env: {
      MILLRACE_MCP_TOOLS: 'publish,redrive',
      MILLRACE_PUBLIC_URL: publicUrl,
      MILLRACE_MCP_ISSUER: issuer,
      MILLRACE_MCP_TENANT_CLAIM: 'org',
      MILLRACE_MCP_TENANT_STREAMS: 'orders',
    },
  })
  await call('PUT', '/v1/streams/orders/agents')
  for (const tenant of ['acme', 'globex'])
    await call('POST', '/v1/streams/orders/events', { type: 'made', tenant, data: tenant })
})
afterAll(async () => {
  await server.close()
  provider.close()
})

async function call(method: string, path: string, body?: object): Promise<Record<string, unknown>> {
  const headers = { authorization: `Bearer ${server.rootKey}`, 'content-type': 'application/json' }
  const answer = await fetch(server.url + path, {
    method,
    headers,
    ...(body && { body: JSON.stringify(body) }),
  })
  const text = await answer.text()
  if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text}`)
  return text === '' ? {} : (JSON.parse(text) as Record<string, unknown>)
}

const keyWith = async (scopes: string[], more: object = {}): Promise<string> =>
  String((await call('POST', '/v1/keys', { name: 'agent', scopes, ...more })).key)

const toolsOf = ({ result }: RpcAnswer) => (result!.tools as { name: string }[]).map(({ name }) => name)

/** What a tool told the model. */
async function use(key: string, name: string, given: object): Promise<string> {
  const { result, error } = await rpc(`${server.url}/mcp`, 'tools/call', { name, arguments: given }, { key })
  if (result === undefined) throw new Error(JSON.stringify(error))
  return (result.content as { text: string }[])[0]!.text
}

const tokenWith = async (claims: object): Promise<string> => {
  const exp = Math.floor(Date.now() / 1000) + 60
  const whole = {
    iss: issuer,
    aud: `${publicUrl}/mcp`,
    sub: 'alice',
    exp,
    scope: 'openid read',
    org: 'acme',
    ...claims,
  }
  return sign(whole, await jwk(pair.privateKey))
}

it('takes an API key in the address, but no root key and none that may not read', async () => {
  const key = await keyWith(['read'])
  expect((await rpc(`${server.url}/mcp/${key}`, 'tools/list')).status).toBe(200)
  expect((await rpc(`${server.url}/mcp/${server.rootKey}`, 'tools/list')).status).toBe(401)
  const other = await rpc(`${server.url}/mcp/${await keyWith(['publish'])}`, 'tools/list')
  expect(other.error).toMatchObject({ code: -32024, data: { detail: 'the key lacks the scope read' } })
})

it('keeps a key in the address out of the log', async () => {
  const lines: string[] = []
  const note = (facts: object, message: string) => void lines.push(JSON.stringify([facts, message]))
  const ports = createSystemPorts({ debug: note, info: note, warn: note, error: note })
  const db = createNodePostgresDb({ url: 'postgres://nobody@127.0.0.1:1/nowhere' })
  const routes = mcpRoutes(readSettings({}).mcp)
  const app = createApp({
    db,
    rootKey: 'a-root-key',
    ports,
    targetPolicy: {},
    sealer,
    mcpRoutes: routes,
  })
  const key = `mr_key_${'7'.repeat(48)}`
  const body = '{"jsonrpc":"2.0","id":1,"method":"ping"}'
  const headers = { 'content-type': 'application/json' }
  const answer = await app.request(`/mcp/${key}`, { method: 'POST', headers, body })
  expect(await answer.json()).toMatchObject({ error: { code: -32603, message: 'InternalError' } })
  expect(lines).toHaveLength(1)
  expect(lines.join()).toContain('/mcp/mr_key_…')
  expect(lines.join()).not.toContain(key)
  await db.close()
})

it('shows a customer’s key that customer’s events only', async () => {
  const key = await keyWith(['read'], { tenant: 'acme', streams: ['orders'] })
  const { events } = JSON.parse(await use(key, 'read_events', { stream: 'orders' })) as {
    events: { offset: number }[]
  }
  expect(events).toMatchObject([{ tenant: 'acme', data: 'acme' }])
  const one = { stream: 'orders', offset: events[0]?.offset }
  expect(JSON.parse(await use(key, 'get_event', one))).toMatchObject({
    ...{ offset: one.offset },
    data: 'acme',
  })
  expect(JSON.parse(await use(key, 'get_deliveries', one))).toEqual({ deliveries: [] })
  expect(JSON.parse(await use(key, 'search_events', { stream: 'orders' }))).toMatchObject({
    events: [one.offset].map((offset) => ({ offset })),
  })
})

it('finds a customer’s events however many of others came after them', async () => {
  await call('PUT', '/v1/streams/busy/agents')
  await call('POST', '/v1/streams/busy/events', { type: 'made', tenant: 'acme', data: 'acme' })
  const ofOthers = Array.from({ length: 10_000 }, () => ({ type: 'made', tenant: 'globex', data: 0 }))
  await call('POST', '/v1/streams/busy/events', ofOthers)
  const key = await keyWith(['read'], { tenant: 'acme', streams: ['busy'] })
  for (const narrowed of [{}, { types: ['made'] }])
    expect(JSON.parse(await use(key, 'search_events', { stream: 'busy', ...narrowed }))).toMatchObject({
      events: [{ data: 'acme' }],
      more: 'these are all',
    })
})

it('sends a customer who is suspended neither a verification nor a test', async () => {
  const key = await keyWith(['read'], { tenant: 'initech', streams: ['orders'] })
  const { id } = await call('POST', '/v1/webhooks', { stream: 'orders', url: issuer, tenant: 'initech' })
  await call('POST', '/v1/tenants/initech/suspend')
  const delivery = { url: issuer, secret }
  const wanted = { name: 'event.published', arguments: { stream: 'orders' }, delivery }
  const { error } = await rpc(`${server.url}/mcp`, 'events/subscribe', wanted, { key })
  expect(error).toMatchObject({ message: 'Forbidden', data: { detail: 'the customer is suspended' } })
  await expect(call('POST', `/v1/webhooks/${String(id)}/test`)).rejects.toThrow('409')
})

it('lets a user of the identity provider read what belongs to the customer that the token names', async () => {
  const mcp = `${server.url}/mcp`
  const refused = await rpc(mcp, 'tools/list')
  const challenge = refused.headers.get('www-authenticate')
  expect(challenge).toBe(`Bearer resource_metadata="${publicUrl}/.well-known/oauth-protected-resource/mcp"`)
  const metadata = await fetch(`${server.url}/.well-known/oauth-protected-resource/mcp`)
  expect(await metadata.json()).toEqual({
    resource: `${publicUrl}/mcp`,
    authorization_servers: [issuer],
    scopes_supported: ['read'],
  })
  const read = JSON.parse(await use(await tokenWith({}), 'read_events', { stream: 'orders' })) as {
    events: object[]
  }
  expect(read.events).toMatchObject([{ data: 'acme' }])
  const bad = [
    { aud: 'https://other.example/mcp' },
    { iss: 'https://other.example' },
    { exp: 1 },
    { exp: undefined },
    { scope: 'openid' },
    ...[undefined, null, '', 7, ['acme'], 'a\0'].map((org) => ({ org })),
  ]
  for (const claims of bad)
    expect([claims, (await rpc(mcp, 'tools/list', {}, { key: await tokenWith(claims) })).status]).toEqual([
      claims,
      401,
    ])
  const forged = (await tokenWith({ org: 'globex' }))
    .split('.')
    .toSpliced(2, 1, (await tokenWith({})).split('.')[2]!)
  expect((await rpc(mcp, 'tools/list', {}, { key: forged.join('.') })).status).toBe(401)
})

it("keeps a customer's user from open streams that aren't listed for customers", async () => {
  const [stream, key, mcp] = ['risk', await tokenWith({}), `${server.url}/mcp`]
  await call('PUT', `/v1/streams/${stream}/agents`)
  onTestFinished(async () => void (await call('DELETE', `/v1/streams/${stream}/agents`)))
  await call('PUT', `/v1/streams/${stream}/types/scored`, {})
  await call('POST', `/v1/streams/${stream}/events`, { type: 'scored', tenant: 'acme', data: 'internal' })
  expect(await use(server.rootKey, 'read_events', { stream })).toContain('internal')
  expect(JSON.parse(await use(key, 'list_streams', {}))).toEqual({ streams: ['orders'] })
  for (const tool of ['read_events', 'search_events'])
    expect(await use(key, tool, { stream })).toContain('not open to agents')
  expect(JSON.stringify((await rpc(mcp, 'events/list', {}, { key })).result)).not.toContain(stream)
  const polled = await rpc(mcp, 'events/poll', { name: genericEvent, arguments: { stream } }, { key })
  expect(polled.error).toMatchObject({ data: { open: ['orders'] } })
})

it('refuses a `tenant` from an agent that has none, whatever its value', async () => {
  const key = await keyWith(['read'])
  for (const tenant of [null, '', 'acme']) {
    expect(await use(key, 'read_events', { stream: 'orders', tenant })).toContain(
      'tenant is not a known field',
    )
    const { error } = await rpc(`${server.url}/mcp`, 'events/list', { tenant }, { key })
    expect(JSON.stringify(error)).toContain('tenant has no effect')
  }
})

it('needs a claim and its streams with an issuer, or `none` for users who see all tenants', async () => {
  const env = { MILLRACE_PUBLIC_URL: publicUrl, MILLRACE_MCP_ISSUER: issuer }
  const read = (claim?: string, streams?: string) => () =>
    readSettings({ ...env, MILLRACE_MCP_TENANT_CLAIM: claim, MILLRACE_MCP_TENANT_STREAMS: streams }).mcp
  for (const claim of [undefined, '']) expect(read(claim)).toThrow('MILLRACE_MCP_TENANT_CLAIM is required')
  expect(read('org')).toThrow('MILLRACE_MCP_TENANT_STREAMS is required')
  expect(read('none', 'orders')).toThrow('MILLRACE_MCP_TENANT_STREAMS has no effect')
  const settings = read('none')()
  expect(() => mcpRoutes({ ...settings, tenantClaim: null })).toThrow('MILLRACE_MCP_TENANT_CLAIM is required')

  const { db, rootKey } = server
  const app = createApp({
    db,
    rootKey,
    ports: createSystemPorts(),
    targetPolicy: {},
    sealer: null,
    mcpRoutes: mcpRoutes(settings),
  })
  const params = { name: 'read_events', arguments: { stream: 'orders' } }
  const answer = await app.request('/mcp', {
    method: 'POST',
    headers: {
      authorization: `Bearer ${await tokenWith({ org: undefined })}`,
      'content-type': 'application/json',
    },
    body: JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'tools/call', params }),
  })
  expect(await answer.text()).toMatch(/acme.*globex/)
})

it("names the subscriptions of the identity provider's users before an upgrade", async () => {
  for (const whose of [{ tenant: 'acme' }, { allTenants: true }])
    await call('POST', '/v1/webhooks', { stream: 'reviewed', url: issuer, description: 'reviewed', ...whose })
  await runQuery(
    server.db,
    sql`update millrace.webhooks set owner = 'user:alice' where description = 'reviewed'`,
  )
  const connection = { query: (text: string) => runQuery(server.db, sql.raw(text)) } as never
  expect(await reviewAgentsOfUsers({ connection, schema: 'millrace' })).toEqual([
    expect.stringContaining('1 subscription to the stream "reviewed" without a tenant'),
    expect.stringContaining('1 subscription to the stream "reviewed" with a tenant'),
  ])
})

it('has tools that change something only where the operator named them, and for keys that may', async () => {
  const list = async (key: string) => toolsOf(await rpc(`${server.url}/mcp`, 'tools/list', {}, { key }))
  const reading = ['list_streams', 'read_events', 'search_events', 'get_event', 'get_deliveries']
  const publisher = await keyWith(['read', 'publish'])
  expect(await list(await keyWith(['read']))).toEqual(reading)
  expect(await list(publisher)).toEqual([...reading, 'publish_event'])
  expect(await list(server.rootKey)).toEqual([...reading, 'publish_event', 'redrive'])
  expect(await list(await tokenWith({}))).toEqual(reading)
  await expect(use(server.rootKey, 'send_message', { queue: 'q', data: 1 })).rejects.toThrow('-32602')

  const event = { stream: 'orders', type: 'noted', key: 'o_1', data: { text: 'hi' } }
  const { offset } = JSON.parse(await use(publisher, 'publish_event', event)) as { offset: number }
  const found = JSON.parse(await use(publisher, 'get_event', { stream: 'orders', offset })) as object
  expect(found).toMatchObject({ type: 'noted', key: 'o_1', data: { text: 'hi' } })
  expect(await use(publisher, 'publish_event', { ...event, stream: 'closed' })).toMatch(/^Forbidden: /)
  expect(await use(server.rootKey, 'redrive', { webhook: 'wh_none' })).toMatch(/^NotFound: /)
})

it('pages lists, and says how to get more', async () => {
  await call('PUT', '/v1/streams/many/agents')
  const events = Array.from({ length: 3 }, (_, n) => ({ type: 'made', data: n === 0 ? 'x'.repeat(5000) : n }))
  await call('POST', '/v1/streams/many/events', events)
  const first = JSON.parse(await use(server.rootKey, 'read_events', { stream: 'many', limit: 1 })) as {
    events: { offset: number; data: string }[]
    more: string
  }
  expect(first.events[0]?.data).toMatch(/^"x+… \(5002 characters; get_event shows more\)$/)
  const after = Number(/"after": (\d+)/.exec(first.more)?.[1])
  const rest = JSON.parse(await use(server.rootKey, 'read_events', { stream: 'many', after })) as typeof first
  expect([rest.events.map(({ data }) => data), rest.more]).toEqual([[1, 2], 'that was the newest'])
  const whole = await use(server.rootKey, 'get_event', { stream: 'many', offset: first.events[0]?.offset })
  expect((JSON.parse(whole) as { data: string }).data).toHaveLength(5000)
})

it('gives data in parts that are too long for one answer', async () => {
  await call('PUT', '/v1/streams/long/agents')
  const text = Array.from({ length: 40_000 }, (_, n) => n).join(' ')
  const { offset } = await call('POST', '/v1/streams/long/events', { type: 'made', data: text })
  let read = ''
  for (let from: number | undefined = 0; from !== undefined;) {
    const told = JSON.parse(await use(server.rootKey, 'get_event', { stream: 'long', offset, from })) as {
      data: string
    }
    const [, part = '', next] =
      /^(.*?)(?:… \(\d+ characters; get_event with "from": (\d+) shows more\))?$/.exec(told.data)!
    read += part
    from = next === undefined ? undefined : Number(next)
  }
  expect(JSON.parse(read)).toBe(text)
})

it('opens any number of streams, and lists them in pages', async () => {
  const { streams } = server.db.tables
  await runQuery(
    server.db,
    sql`insert into ${streams} (name, agents) select 'crowd-' || lpad(n::text, 4, '0'), true from generate_series(1, 1001) n`,
  )
  const key = await keyWith(['read'], { streamPrefix: 'crowd-' })
  const last = { stream: 'crowd-1001' }
  expect(JSON.parse(await use(key, 'read_events', last))).toMatchObject({ events: [] })
  const page = JSON.parse(await use(key, 'list_streams', {})) as { streams: string[]; more: string }
  expect(page.streams).toHaveLength(100)
  expect(page.more).toBe('there are more: list_streams with "after": "crowd-0100"')
  const end = JSON.parse(await use(key, 'list_streams', { after: 'crowd-1000' })) as object
  expect(end).toEqual({ streams: ['crowd-1001'] })
})

it('says when an event has arrived, but not at which URL, and gives its webhook-id', async () => {
  const receiver = await startReceiver()
  onTestFinished(() => receiver.close())
  await call('PUT', '/v1/streams/arrived/agents')
  await call('POST', '/v1/webhooks', { stream: 'arrived', url: receiver.url })
  const { offset } = await call('POST', '/v1/streams/arrived/events', { type: 'made', data: 1 })
  const read = async (tool: string) =>
    JSON.parse(await use(server.rootKey, tool, { stream: 'arrived', offset }))
  await expect
    .poll(async () => (await read('get_deliveries')).deliveries[0].receipts)
    .toEqual([{ at: expect.stringMatching(/Z$/), status: 200, attempt: 1 }])
  expect(await read('get_event')).toMatchObject({ webhookId: receiver.requests[0]!.headers['webhook-id'] })
})

it('lists all webhooks that an event went to, in pages', async () => {
  await call('PUT', '/v1/streams/wide/agents')
  for (let n = 0; n < 51; n++)
    await call('POST', '/v1/webhooks', { stream: 'wide', url: `http://127.0.0.1:1/${n}` })
  const { offset } = await call('POST', '/v1/streams/wide/events', { type: 'made', data: 1 })
  const read = async (more: object) =>
    JSON.parse(await use(server.rootKey, 'get_deliveries', { stream: 'wide', offset, ...more })) as {
      deliveries: object[]
      more?: string
    }
  const first = await read({})
  const after = /"after": "(wh_\w+)"/.exec(first.more ?? '')?.[1]
  expect([first.deliveries.length, (await read({ after })).deliveries.length]).toEqual([50, 1])
})
