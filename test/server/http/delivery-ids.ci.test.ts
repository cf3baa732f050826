import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createClient, type Client } from '../../../src/client/client.ts'
import { createSystemPorts, systemClock } from '../../../src/base/ports/system-ports.ts'
import type { AppOptions } from '../../../src/server/http/context.ts'
import { createWebhooks } from '../../../src/webhooks/registry/webhooks-handle.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { spyOn } from '../../work/queues/spied-db.ts'
import { checkedClient } from './support/checked-client.ts'
import { rootKey, wholeApp } from './support/whole-app.ts'

let world: World
let client: Client

beforeAll(async () => {
  world = await createWorld()
  world.start()
  client = checkedClient(world.db)
})
afterAll(() => world.close())

/** The `webhook-id` of the first request to a path. */
async function receivedId(path: string): Promise<string> {
  const all = await world.receiver.waitFor((requests) => requests.some((one) => one.path === path))
  return String(all.find((one) => one.path === path)!.headers['webhook-id'])
}

async function portalOf(tenant: string, stream: string): Promise<Client> {
  const { url } = await client.createPortalLink({ tenant, stream })
  const key = new URLSearchParams(new URL(url).hash.slice(1)).get('token')!
  const app = wholeApp({ db: world.db })
  return createClient({
    url: 'http://millrace.test',
    key,
    fetch: async (to, init) => app.fetch(new Request(to, init)),
  })
}

describe('the webhook-id of a delivery', () => {
  it.each([
    ['plain', null, 'standard', 0, /^evt_\w{36}_\d+_\d+$/],
    ['tenant', 'acme', 'standard', 0, /^evt_\w{36}_\d+_\d+$/],
    ['agent', 'acme', 'mcp', 0, /^evt_\w{36}_\d+_\d+_\w{20}$/],
    ['format-1', null, 'standard', 1_000, /^evt_[0-9a-f]{32}_\d+$/],
    ['format-1-agent', null, 'mcp', 1_000, /^evt_\w{36}_\d+_\d+_\w{20}$/],
  ] as const)(
    'W2: is the one that the receiver got, and finds it: %s',
    async (stream, tenant, format, through, form) => {
      await world.sql('update millrace.installation set format_1_through = $1', [through])
      const { id } = await world.webhook({ stream, tenant, format, path: `/${stream}` })
      const { offset } = await client.stream(stream).publish({ type: 'made', tenant, data: 1 })
      const messageId = await receivedId(`/${stream}`)
      expect(messageId).toMatch(form)
      await client.stream(stream).publish({ type: 'later', tenant, data: 2 })
      for (const webhooks of [client.webhooks, createWebhooks(world.db, createSystemPorts())]) {
        expect((await webhooks.deliveries(id)).deliveries[1]).toMatchObject({ offset, messageId })
        expect(await webhooks.delivery(id, offset)).toMatchObject({ messageId })
        expect((await webhooks.eventDeliveries(stream, offset)).deliveries).toMatchObject([{ messageId }])
        expect(await webhooks.deliveries(id, { messageId })).toMatchObject({
          deliveries: [{ offset }],
          next: null,
        })
        expect((await webhooks.deliveries(id, { messageId, state: 'dead' })).deliveries).toEqual([])
      }
    },
  )

  it('is in the list of waiting deliveries, and null once the event is trimmed', async () => {
    const { id } = await world.webhook({ stream: 'stuck', scheduleMs: [0, 3_600_000] })
    world.receiver.answer(({ path }) => ({ status: path === '/' ? 500 : 200 }))
    const [, offset] = await world.publish(['k', 'k'], 'stuck')
    const { messageId } = await client.webhooks.delivery(id, offset!)
    const waiting = async () => (await client.webhooks.deliveries(id, { state: 'waiting' })).deliveries
    await expect.poll(async () => (await client.webhooks.get(id)).blocked).toBe(1)
    expect(await waiting()).toMatchObject([{ messageId }])
    await world.sql('delete from millrace.events where "offset" = $1', [offset])
    expect(await waiting()).toMatchObject([{ messageId: null }])
    expect(await client.webhooks.delivery(id, offset!)).toMatchObject({ messageId: null })
  })

  it("tells a tenant nothing about others' events or real offsets", async () => {
    const stream = 'shared'
    const { id } = await world.webhook({ stream, tenant: 'own', path: '/own' })
    const other = await world.webhook({ stream, tenant: 'other', path: '/other' })
    const { offset } = await client.stream(stream).publish({ type: 'a', tenant: 'own', data: 1 })
    await client.stream(stream).publish({ type: 'a', tenant: 'other', key: 'theirs', data: 1 })
    const [own, foreign] = [await receivedId('/own'), await receivedId('/other')]
    const { webhooks } = await portalOf('own', stream)
    const { deliveries } = await webhooks.deliveries(id, { messageId: own })
    expect(deliveries).toMatchObject([{ messageId: own }])
    expect([deliveries[0]!.offset, Number(own.split('_').at(-1))]).not.toContain(offset)
    const nothing = { deliveries: [], next: null }
    const guesses = [own.replace(/\d+$/, String(offset)), `evt_${'0'.repeat(32)}_${offset}`]
    for (const messageId of [foreign, ...guesses, `${own}_x`, 'nonsense'])
      expect(await webhooks.deliveries(id, { messageId })).toEqual(nothing)
    expect(await webhooks.deliveries(id, { key: 'theirs' })).toEqual(nothing)
    await expect(webhooks.deliveries(other.id, { messageId: foreign })).rejects.toMatchObject({
      code: 'NOT_FOUND',
    })
  })

  it("of a queue's target finds its message", async () => {
    const queue = client.queue('pdfs')
    world.receiver.answer({ status: 500, headers: { 'retry-after': '3600' } })
    await queue.configure({ target: { url: `${world.receiver.url}/pdfs` } })
    await queue.send({ type: 'print', data: 1, maxAttempts: 1 })
    const header = await receivedId('/pdfs')
    await expect
      .poll(async () => (await client.search(header)).messages)
      .toEqual([{ queue: 'pdfs', id: Number(header.split('_').at(-1)), state: 'dead' }])
    // the same id at another time, as after a restore
    expect((await client.search(header.replace(/_\d+_/, '_1_'))).messages).toEqual([])
  })
})

describe('the webhookId of a pulled event', () => {
  type Get = (path: string, accept?: string) => Promise<Response>

  /** Requests to an app that has just started. */
  function getter(key: string, options: Partial<AppOptions> = {}): Get {
    const app = wholeApp({ db: world.db, ...options })
    return async (path, accept = '*/*') =>
      app.request(`/v1/streams/${path}`, { headers: { authorization: `Bearer ${key}`, accept } })
  }

  async function idsIn(response: Promise<Response>): Promise<string[]> {
    const { events } = (await (await response).json()) as { events: { webhookId: string }[] }
    return events.map(({ webhookId }) => webhookId)
  }

  /** Reads server-sent events up to the one with this number, from 1. */
  async function heardIds(response: Response, count: number): Promise<string[]> {
    let heard = ''
    const ids = (): string[] => heard.match(/(?<="webhookId":")\w+(?=")/g) ?? []
    for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
      heard += chunk
      if (ids().length >= count) break
    }
    return ids()
  }

  it.each([
    ['pulled', null, 0],
    ['pulled-tenant', 'acme', 0],
    ['pulled-format-1', null, 1_000],
  ] as const)(
    'W2: is the header that the receiver got, however it is read: %s',
    async (stream, tenant, through) => {
      world.receiver.answer({ status: 200 })
      await world.sql('update millrace.installation set format_1_through = $1', [through])
      await world.webhook({ stream, tenant, path: `/${stream}` })
      await client.stream(stream).publish({ type: 'made', tenant, data: 1 })
      const sent = await receivedId(`/${stream}`)
      const { key } = await client.keys.create({
        name: stream,
        scopes: ['read'],
        ...(tenant !== null && { tenant, streams: [stream] }),
      })
      expect(await idsIn(getter(rootKey)(`${stream}/search`))).toEqual([sent])
      for (const get of [getter(rootKey), getter(key)]) {
        for (const path of ['events', 'events?wait=1', 'consumers/books/events'])
          expect(await idsIn(get(`${stream}/${path}`)), path).toEqual([sent])
        expect(await heardIds(await get(`${stream}/events`, 'text/event-stream'), 1)).toEqual([sent])
      }
    },
  )

  it('S7: reaches a follower even if the statement that it needs is lost', async () => {
    const spied = spyOn(world.db)
    await world.webhook({ stream: 'followed', path: '/followed' })
    const response = await getter(rootKey, { db: spied.db })('followed/events', 'text/event-stream')
    spied.lose('other', 1)
    await client.stream('followed').publish({ type: 'made', data: 1 })
    expect(await heardIds(response, 1)).toEqual([await receivedId('/followed')])
    expect(spied.calls('other')).toBe(2)
  })

  it("costs one statement in ten seconds, and follows a change of the installation's id", async () => {
    const spied = spyOn(world.db)
    let now = 0
    const ports = { ...createSystemPorts(), clock: { ...systemClock, now: () => now } }
    const get = getter(rootKey, { db: spied.db, ports })
    expect(await idsIn(get('adopted/events'))).toEqual([])
    expect(spied.calls('other')).toBe(0)
    await client.stream('adopted').publish({ type: 'made', data: 1 })
    const [before] = await Promise.all([1, 2, 3].map(() => idsIn(get('adopted/events'))))
    expect(await idsIn(get('adopted/events'))).toEqual(before)
    expect(spied.calls('other')).toBe(1)
    await world.sql('update millrace.installation set id = gen_random_uuid()')
    await world.webhook({ stream: 'adopted', path: '/adopted', from: 'start' })
    const sent = await receivedId('/adopted')
    expect([sent]).not.toEqual(before)
    now = 10_000
    expect(await idsIn(get('adopted/events'))).toEqual([sent])
  })

  it("doesn't keep the event from being published again, and the copy gets its own", async () => {
    await client.stream('original').publish({ type: 'made', data: 1 })
    const { dataText: _, ...event } = (await client.stream('original').read()).events[0]!
    await client.stream('copy').publish(event)
    const [copy] = (await client.stream('copy').read()).events
    expect(copy).toMatchObject({ type: 'made', data: 1, webhookId: expect.stringMatching(/^evt_/) })
    expect(copy!.webhookId).not.toBe(event.webhookId)
  })
})

describe('the public key of a webhook', () => {
  it.each(['v1a', 'v2a'] as const)(
    'can be read again, and a portal never gets the private one: %s',
    async (signature) => {
      const { id, publicKey } = await world.webhook({ stream: 'signed', tenant: 'own', signature })
      const { webhooks } = await portalOf('own', 'signed')
      expect((await client.webhooks.get(id)).publicKey).toBe(publicKey)
      const rotated = await webhooks.rotateSecret(id)
      expect(rotated.publicKey).not.toBe(publicKey)
      const read = await webhooks.get(id)
      expect(read.publicKey).toBe(rotated.publicKey)
      expect(JSON.stringify([rotated, read])).not.toContain('whsk_')
      expect((await client.webhooks.rotateSecret(id)).secret).toMatch(/^whsk_/)
    },
  )

  it('is absent for a shared secret, and without the key that decrypts it', async () => {
    const ports = createSystemPorts()
    const webhooks = createWebhooks(world.db, ports, {
      encryptionKey: 'k'.repeat(43),
      targets: { allowInsecure: true },
    })
    const input = { stream: 'sealed', url: world.receiver.url }
    const { id, publicKey } = await webhooks.create({ ...input, signature: 'v2a' })
    expect((await webhooks.get(id)).publicKey).toBe(publicKey)
    for (const encryptionKey of [undefined, 'x'.repeat(43)])
      expect(await createWebhooks(world.db, ports, { encryptionKey }).get(id)).not.toHaveProperty('publicKey')
    expect(await webhooks.get((await webhooks.create(input)).id)).not.toHaveProperty('publicKey')
  })
})
