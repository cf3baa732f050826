import { afterAll, beforeAll, describe, expect, expectTypeOf, it, vi } from 'vitest'
import { createClient, type Client } from '../../../src/client/client.ts'
import { envOf, run } from '../../cli/support/run.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'
import { startReceiver, type Receiver } from '../../support/receiver.ts'

let server: ApiServer
let receiver: Receiver
let client: Client
let id: string
/** Three events that fail, and three that wait for the first. */
let offsets: number[]

beforeAll(async () => {
  server = await startApiServer({ deliver: true })
  receiver = await startReceiver()
  receiver.answer(() => ({ status: 500, body: 'down' }))
  client = createClient({ url: server.url, key: server.rootKey })
  const events = [...'abcaaa'].map((key) => ({ type: 'order.created', tenant: 'acme', key, data: 1 }))
  offsets = (await client.stream('orders').publishMany(events)).offsets
  const webhook = { stream: 'orders', tenant: 'acme', url: receiver.url, scheduleMs: [0, 3_600_000] }
  id = (await client.webhooks.create({ ...webhook, ordering: 'key', from: 'start' })).id
  await vi.waitUntil(async () => (await client.webhooks.get(id)).offset === offsets.at(-1), 60_000)
})
afterAll(async () => {
  await server.close()
  await receiver.close()
})

describe('a program for the first release', () => {
  it('reads what went wrong from the delivery itself', async () => {
    const { deliveries } = await client.webhooks.deliveries(id, { state: 'retrying' })
    const first = deliveries.find(({ unit }) => unit === 'a')!
    expect(first).toMatchObject({
      attempts: 1,
      lastStatus: 500,
      lastError: 'answered 500',
      lastAnswer: 'down',
    })
    expect(Date.parse(first.dueAt!)).toBeGreaterThan(Date.parse(first.updatedAt))
  })

  it('pages through blocked deliveries, oldest first', async () => {
    const first = await client.webhooks.deliveries(id, { state: 'blocked', limit: 2 })
    const second = await client.webhooks.deliveries(id, { state: 'blocked', cursor: first.next! })
    expectTypeOf(first.deliveries[0]!.state).toEqualTypeOf<'blocked'>()
    expect([...first.deliveries, ...second.deliveries]).toMatchObject(
      offsets.slice(3).map((offset) => ({ offset, state: 'blocked', unit: 'a', attempts: 0, dueAt: null })),
    )
    expect(second.next).toBeNull()
  })

  it('lists blocked deliveries on the command line', async () => {
    const { code, out } = await run(['webhooks', 'deliveries', id, '--state', 'blocked'], {
      env: envOf(server),
    })
    expect([code, out.match(/blocked/g)?.length]).toEqual([0, 3])
  })

  it('continues the attempts after a number', async () => {
    const { attempts } = await client.webhooks.attempts(id)
    const after = async (cursor: number) => (await client.webhooks.attempts(id, { cursor })).attempts
    expect(attempts).toHaveLength(3)
    expect(await after(attempts[0]!.id)).toEqual(attempts.slice(1))
    const keptFromBeforeTheUpgrade = attempts[1]!.id / 1000
    expect(await after(keptFromBeforeTheUpgrade)).toEqual(attempts.slice(2))
    expect(await after(Number.MAX_SAFE_INTEGER)).toEqual(attempts)
  })
})

describe('the deprecated forms', () => {
  it('refuse filters that they would ignore', async () => {
    await expect(client.webhooks.deliveries(id, { state: 'blocked', key: 'a' })).rejects.toThrow(
      'use waiting',
    )
  })

  it("don't let a customer try the ids of attempts", async () => {
    const { key } = await client.keys.create({
      name: 'acme',
      scopes: ['read', 'manage'],
      tenant: 'acme',
      streams: ['orders'],
    })
    const attempts = createClient({ url: server.url, key }).webhooks.attempts(id, { cursor: 2000 })
    await expect(attempts).rejects.toMatchObject({ code: 'INVALID_INPUT' })
  })
})
