import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { subscriptionIds } from '../../../src/webhooks/registry/subscriptions.ts'
import { startReceiver, type ReceivedRequest } from '../../support/receiver.ts'
import { expireAll, hosts, type McpHost } from './support/hosts.ts'
import { rpc, secret, signatureOf, type RpcAnswer } from './support/rpc.ts'

const name = 'event.published'
const receiver = await startReceiver()
let host: McpHost

beforeAll(async () => {
  host = await hosts.Node()
  receiver.answer(({ body }) => {
    const { challenge } = JSON.parse(String(body)) as { challenge?: string }
    return { body: JSON.stringify({ challenge }) }
  })
}, 60_000)
afterAll(async () => {
  await host.close()
  await receiver.close()
})

interface Sent {
  type?: string
  cursor: string
  eventId: string
  data: { offset: number; tenant?: string; data: unknown; omitted?: boolean }
}

/** A stream of its own that is open to agents, and how to subscribe to it. */
async function openStream(stream: string, key = host.key) {
  await host.call('PUT', `/v1/streams/${stream}/agents`)
  const url = `${receiver.url}/${stream}`
  const params = (more: object = {}, signed = secret) => ({
    name,
    arguments: { stream },
    delivery: { mode: 'webhook', url, secret: signed },
    ...more,
  })
  return {
    url,
    subscribe: async (more?: object, signed?: string): Promise<NonNullable<RpcAnswer['result']>> => {
      const { result, error } = await rpc(host.url, 'events/subscribe', params(more, signed), { key })
      if (result === undefined) throw new Error(JSON.stringify(error))
      return result
    },
    poll: async (more: object) =>
      (await rpc(host.url, 'events/poll', { name, arguments: { stream }, ...more }, { key })).result,
    publish: async (...data: unknown[]): Promise<number[]> => {
      const events = data.map((one) => ({ type: 'made', data: one }))
      return (await host.call('POST', `/v1/streams/${stream}/events`, events)).offsets as number[]
    },
    /** What came, but for verifications. */
    received: async (count: number): Promise<(ReceivedRequest & { sent: Sent })[]> => {
      const mine = (all: ReceivedRequest[]) =>
        all
          .filter(({ path, body }) => path === `/${stream}` && !String(body).includes('"verification"'))
          .map((request) => ({ ...request, sent: JSON.parse(String(request.body)) as Sent }))
      return mine(await receiver.waitFor((all) => mine(all).length >= count))
    },
    webhook: async () =>
      ((await host.call('GET', `/v1/webhooks?stream=${stream}`)).webhooks as Record<string, unknown>[])[0],
  }
}

const dataOf = (requests: { sent: Sent }[]) => requests.map(({ sent }) => sent.data.data)

it('gives an event the same id and body on every attempt, and another id at another agent', async () => {
  const stream = await openStream('ids')
  await stream.subscribe()
  receiver.answerNext({ status: 500 })
  await host.call('POST', '/v1/webhooks', { stream: 'ids', url: `${receiver.url}/ids`, format: 'mcp' })
  await stream.publish('a')
  const requests = await stream.received(2)
  const ids = new Set(requests.map(({ headers }) => headers['webhook-id']))
  expect(ids.size).toBe(2)
  for (const { headers, sent } of requests) expect(sent.eventId).toBe(headers['webhook-id'])
})

it('is shown as an agent’s among the webhooks, and ends when somebody deletes it', async () => {
  const stream = await openStream('shown')
  const { id, refreshBefore } = await stream.subscribe()
  const webhook = await stream.webhook()
  expect(webhook).toMatchObject({
    format: 'mcp',
    agent: { id, owner: 'root', event: name, arguments: { stream: 'shown' }, expiresAt: refreshBefore },
  })
  await host.call('DELETE', `/v1/webhooks/${String(webhook?.id)}`)
  await stream.publish('unheard')
  expect(await stream.webhook()).toBeUndefined()
})

it('lets an agent begin where it likes, and says when something is missing', async () => {
  const stream = await openStream('places')
  const [first, second, third] = (await stream.publish(1, 2, 3)) as [number, number, number]
  const fresh = await stream.poll({ cursor: null })
  expect(fresh).toMatchObject({ events: [], truncated: false, hasMore: false })
  expect(await stream.poll({ cursor: fresh?.cursor })).toMatchObject({ events: [], truncated: false })
  const some = await stream.poll({ cursor: String(first), maxEvents: 1 })
  expect(some).toMatchObject({ cursor: String(second), truncated: false, hasMore: true })
  expect((some!.events as Sent[]).map(({ data }) => data.data)).toEqual([2])
  // nothing is so young
  expect(await stream.poll({ cursor: String(first), maxAgeMs: 0 })).toMatchObject({
    events: [],
    truncated: true,
  })
  await host.call('DELETE', `/v1/streams/places/events?through=${second}`)
  expect(await stream.poll({ cursor: String(first) })).toMatchObject({
    cursor: String(third),
    truncated: true,
  })
  expect(await stream.poll({ cursor: String(third) })).toMatchObject({ truncated: false })
  // as after a restore to an earlier time
  expect(await stream.poll({ cursor: String(third + 1_000_000) })).toMatchObject({
    events: [],
    truncated: true,
  })
  expect(await stream.subscribe({ cursor: String(first) })).toMatchObject({ truncated: true })
  expect(dataOf(await stream.received(1))).toEqual([3])
  expect(await stream.poll({ cursor: '0', maxAgeMs: Number.MAX_SAFE_INTEGER })).toMatchObject({
    truncated: true,
  })
})

it('knows what an agent missed of a stream that was empty, and that it missed nothing when all it got is gone', async () => {
  const stream = await openStream('emptied')
  const { cursor } = (await stream.poll({}))!
  const [, second, third] = (await stream.publish(1, 2, 3)) as [number, number, number]
  const trim = (through: number) => host.call('DELETE', `/v1/streams/emptied/events?through=${through}`)
  await trim(second)
  expect(await stream.poll({ cursor })).toMatchObject({ truncated: true, cursor: String(third) })
  await trim(third)
  expect(await stream.poll({ cursor: String(third) })).toMatchObject({
    truncated: false,
    cursor: String(third),
  })
  const told = (await stream.poll({ cursor: String(second) }))!
  expect(told).toMatchObject({ truncated: true })
  expect(await stream.poll({ cursor: told.cursor })).toMatchObject({ truncated: false })
})

it('is another one for each customer that a user belongs to', async () => {
  const key = { owner: 'user:alice', url: receiver.url, event: name, arguments: {} }
  const ids = ['acme', 'globex'].map(async (tenant) => (await subscriptionIds({ ...key, tenant })).id)
  expect(new Set(await Promise.all(ids)).size).toBe(2)
})

it('tells an agent of events that were trimmed before it got them', async () => {
  const stream = await openStream('gaps')
  await stream.subscribe()
  const id = String((await stream.webhook())?.id)
  await host.call('POST', `/v1/webhooks/${id}/pause`)
  const [, second] = await stream.publish(1, 2, 3)
  await host.call('DELETE', `/v1/streams/gaps/events?through=${second}`)
  await host.call('POST', `/v1/webhooks/${id}/resume`)
  await stream.publish(4)
  const [gap, ...events] = await stream.received(3)
  expect(gap?.sent).toEqual({ type: 'gap', cursor: expect.any(String) })
  expect(gap?.headers['webhook-id']).toMatch(/^msg_gap_/)
  expect(dataOf(events)).toEqual([3, 4])
  // and the cursor of the gap leads to what follows it
  const [next] = (await stream.poll({ cursor: gap?.sent.cursor }))!.events as Sent[]
  expect(next?.data.data).toBe(3)
})

it('goes on with a disabled subscription when the agent renews it, and not with a paused one', async () => {
  const stream = await openStream('renewed')
  await stream.subscribe()
  const id = String((await stream.webhook())?.id)
  const { webhooks } = host.db.tables
  await runQuery(
    host.db,
    sql`update ${webhooks} set state = 'disabled', state_reason = 'failed', failing_since = now() where id = ${id}::text`,
  )
  await stream.publish('waits')
  expect(await stream.subscribe()).toMatchObject({
    deliveryStatus: { active: false, failedSince: expect.any(String) },
  })
  expect(dataOf(await stream.received(1))).toEqual(['waits'])
  await vi.waitFor(
    async () =>
      expect(await stream.subscribe()).toMatchObject({ deliveryStatus: { active: true, lastError: null } }),
    10_000,
  )
  await host.call('POST', `/v1/webhooks/${id}/pause`)
  expect(await stream.subscribe()).toMatchObject({ deliveryStatus: { active: false } })
  expect(await stream.webhook()).toMatchObject({ state: 'paused' })
})

it('signs with both secrets for a while when an agent brings another one', async () => {
  const stream = await openStream('rotated')
  await stream.subscribe()
  const other = `whsec_${Buffer.alloc(24, 9).toString('base64')}`
  await stream.subscribe({}, other)
  await stream.subscribe({}, other)
  await stream.publish('signed')
  const { headers, body } = (await stream.received(1))[0]!
  const [id, at] = [String(headers['webhook-id']), String(headers['webhook-timestamp'])]
  const signed = [other, secret].map((by) => signatureOf(id, at, String(body), by))
  expect(headers['webhook-signature']).toBe(signed.join(' '))
})

it('grants the time that is asked for, within bounds', async () => {
  const stream = await openStream('times')
  const hours = async (ttlMs: number | null) => {
    const { refreshBefore } = await stream.subscribe({ ttlMs })
    return refreshBefore === null
      ? null
      : Math.round((Date.parse(String(refreshBefore)) - Date.now()) / 3_600_000)
  }
  expect(await hours(null)).toBeNull()
  expect(await hours(2 * 3_600_000)).toBe(2)
  expect(await hours(1)).toBe(0)
  expect(await hours(1e15)).toBe(365 * 24)
})

it('leaves data out that are too large for agents, which can ask for them', async () => {
  const stream = await openStream('large')
  await stream.subscribe()
  await stream.publish('x'.repeat(300_000))
  const { sent } = (await stream.received(1))[0]!
  expect(sent.data).toMatchObject({ type: 'made', omitted: true })
})

it('ends with the key that it was made with, and when its stream is closed to agents', async () => {
  const { id, key } = (await host.call('POST', '/v1/keys', { name: 'agent', scopes: ['read'] })) as {
    id: string
    key: string
  }
  const stream = await openStream('revoked', key)
  await stream.subscribe()
  expect(await stream.webhook()).toMatchObject({ agent: { owner: id } })
  await host.call('DELETE', `/v1/keys/${id}`)
  expect(await stream.webhook()).toBeUndefined()
  const other = await openStream('closed')
  await other.subscribe()
  await host.call('DELETE', '/v1/streams/closed/agents')
  expect(await other.webhook()).toBeUndefined()
  await expect(other.subscribe()).rejects.toThrow('-32024')
})

it('is not made with a key that was revoked while the endpoint was asked', async () => {
  const made = await host.call('POST', '/v1/keys', { name: 'agent', scopes: ['read'] })
  const stream = await openStream('revoking', String(made.key))
  const revoked = receiver
    .waitFor((all) => all.some(({ path }) => path === '/revoking'))
    .then(() => host.call('DELETE', `/v1/keys/${String(made.id)}`))
  receiver.answerNext(({ body }) => ({ body, until: revoked.then(() => {}) }))
  await expect(stream.subscribe()).rejects.toThrow('revoked')
  expect(await stream.webhook()).toBeUndefined()
})

it('of a customer’s key concerns that customer alone, and tells nothing of the others', async () => {
  const made = { name: 'acme', scopes: ['read'], tenant: 'acme', streams: ['customers'] }
  const { key } = (await host.call('POST', '/v1/keys', made)) as { key: string }
  const stream = await openStream('customers', key)
  const publish = (tenant: string, n: number) =>
    host.call('POST', '/v1/streams/customers/events', { type: 'made', data: n, tenant })
  const { cursor } = await stream.subscribe()
  expect(cursor).toBe('0')
  await publish('globex', 1)
  await publish('acme', 2)
  await publish('globex', 3)
  const { sent } = (await stream.received(1))[0]!
  expect(sent.data).toEqual({
    stream: 'customers',
    offset: Number(sent.cursor),
    type: 'made',
    key: null,
    data: 2,
  })
  await publish('acme', 4)
  expect(dataOf(await stream.received(2))).toEqual([2, 4])
  await expireAll(host.db)
  await publish('acme', 5)
  expect(await stream.subscribe({ cursor: sent.cursor })).toMatchObject({ truncated: false })
  expect(dataOf(await stream.received(4))).toEqual([2, 4, 4, 5])
  const polled = (await stream.poll({ cursor: sent.cursor }))!.events as Sent[]
  expect(polled.map(({ data }) => data.data)).toEqual([4, 5])
})

it('of a customer’s keys are 10,000 at most together, and leave its webhooks room', async () => {
  const keys = [1, 2].map(() =>
    host.call('POST', '/v1/keys', {
      name: 'many',
      scopes: ['read', 'manage'],
      tenant: 'many',
      streamPrefix: 'm',
    }),
  )
  const [one, other] = (await Promise.all(keys)) as { key: string }[]
  await (await openStream('many', one!.key)).subscribe()
  const { webhooks } = host.db.tables
  await runQuery(
    host.db,
    sql`insert into ${webhooks} select (jsonb_populate_record(w, jsonb_build_object('id', left(w.id, -6) || '-' || n))).*
      from ${webhooks} w cross join generate_series(10001, 19999) n where w.tenant = 'many'`,
  )
  const more = await openStream('more', other!.key)
  await expect(more.subscribe()).rejects.toThrow('"limit":"subscriptions"')
  const answer = await fetch(`${new URL(host.url).origin}/v1/webhooks`, {
    method: 'POST',
    headers: { authorization: `Bearer ${other!.key}`, 'content-type': 'application/json' },
    body: JSON.stringify({ stream: 'many', url: receiver.url }),
  })
  expect(answer.status).toBe(201)
  await runQuery(host.db, sql`delete from ${webhooks} w where w.tenant = 'many' returning 1 as gone`)
})

it('can be to an event type that the operator described, with its schema', async () => {
  const stream = await openStream('described')
  const schema = {
    type: 'object',
    properties: { total: { $ref: '#/$defs/money' } },
    $defs: { money: { type: 'number' } },
  }
  const fields = { description: 'An order was paid.', schema }
  await host.call('PUT', '/v1/streams/described/types/order.paid', fields)
  await host.call('PUT', '/v1/streams/places/types/hidden', {})
  // the same name once more
  await host.call('PUT', '/v1/streams/described.order/types/paid', {})
  await host.call('PUT', '/v1/streams/described.order/agents')
  await host.call('DELETE', '/v1/streams/places/agents')
  const { result } = await rpc(host.url, 'events/list', {}, { key: host.key })
  const [generic, ...events] = result!.events as { name: string; payloadSchema: object }[]
  expect(generic?.name).toBe(name)
  expect(events).toMatchObject([
    {
      name: 'described.order.paid',
      description: 'An order was paid. Published to the stream described.',
      payloadSchema: { properties: { data: { $id: 'urn:millrace:described.order.paid', ...schema } } },
    },
  ])
  const wanted = { name: 'described.order.paid', arguments: { filter: { total: [1, 2] } } }
  await stream.subscribe(wanted)
  const publish = (type: string, total: number) =>
    host.call('POST', '/v1/streams/described/events', { type, data: { total } })
  await publish('order.made', 1)
  await publish('order.paid', 3)
  await publish('order.paid', 2)
  const { sent } = (await stream.received(1))[0]!
  expect(sent).toMatchObject({ name: wanted.name, data: { type: 'order.paid', data: { total: 2 } } })
  expect(
    ((await stream.poll({ ...wanted, cursor: '0' }))!.events as Sent[]).map(({ data }) => data.data),
  ).toEqual([{ total: 2 }])
})

it('sends the credentials of a URL, and takes new ones with a renewal', async () => {
  const stream = await openStream('guarded')
  const subscribe = (login: string) =>
    stream.subscribe({ delivery: { secret, url: stream.url.replace('//', `//${login}@`) } })
  const { id } = await subscribe('agent:old')
  expect(await subscribe('agent:new')).toMatchObject({ id })
  await stream.publish(1)
  await stream.received(1)
  const requests = (await receiver.waitFor(2)).filter(({ path }) => path === '/guarded')
  expect(requests.map(({ headers }) => atob(String(headers.authorization).slice(6)))).toEqual([
    'agent:old',
    'agent:new',
  ])
})

it.for(['key', 'stream'])("W21: records an agent's changes, and who has closed its %s", async (closed) => {
  const stream = `audited-${closed}`
  const made = await host.call('POST', '/v1/keys', { name: 'assistant', scopes: ['read'] })
  const key = made.key as string
  const { url, subscribe, webhook } = await openStream(stream, key)
  for (const signed of [secret, secret, `whsec_${btoa('n'.repeat(32))}`]) await subscribe({}, signed)
  const { id } = (await webhook())!
  await rpc(
    host.url,
    'events/unsubscribe',
    { name, arguments: { stream }, delivery: { mode: 'webhook', url } },
    { key },
  )
  await host.call('DELETE', closed === 'key' ? `/v1/keys/${made.id}` : `/v1/streams/${stream}/agents`)
  const by = { kind: 'key', name: 'assistant' }
  expect((await host.call('GET', `/v1/streams/millrace.audit/search?key=${id}`)).events).toMatchObject([
    { type: 'webhook.deleted', data: { by: { name: 'root' } } },
    { data: { fields: ['expiresAt'], by } },
    { data: { fields: ['secret'], by } },
    { type: 'webhook.created', data: { by } },
  ])
})
