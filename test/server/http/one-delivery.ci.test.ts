import { afterAll, beforeAll, expect, it } from 'vitest'
import type { NewPortalLink } from '../../../src/base/api/token.ts'
import type { WebhookInput } from '../../../src/base/api/webhook.ts'
import { createClient, type Client } from '../../../src/client/client.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { checkedClient } from './support/checked-client.ts'
import { wholeApp } from './support/whole-app.ts'

const tenant = 'acme'
let world: World
let client: Client

beforeAll(async () => {
  world = await createWorld()
  client = checkedClient(world.db)
})
afterAll(() => world.close())

function webhooksOf(key: string): Client['webhooks'] {
  const app = wholeApp({ db: world.db })
  const url = 'http://millrace.test'
  return createClient({ url, key, fetch: async (to, init) => app.fetch(new Request(to, init)) }).webhooks
}

async function portalOf(stream: string, more: Partial<NewPortalLink> = {}): Promise<Client['webhooks']> {
  const { url } = await client.createPortalLink({ tenant, stream, ...more })
  return webhooksOf(new URLSearchParams(new URL(url).hash.slice(1)).get('token')!)
}

/** A customer's webhook, and an event for each key, which is also its type and its data. Nothing delivers them. */
async function arrange(stream: string, keys: string[], input: Partial<WebhookInput> = {}) {
  const { id } = await world.webhook({ stream, tenant, ...input })
  await client.stream(stream).publishMany(keys.map((key) => ({ type: key, key, tenant, data: { key } })))
  const { key } = await client.keys.create({
    name: stream,
    scopes: ['read', 'manage'],
    tenant,
    streams: [stream],
  })
  const bound = webhooksOf(key)
  const { deliveries } = await bound.deliveries(id)
  const offsets = Object.fromEntries(deliveries.map((one) => [one.key!, one.offset]))
  const portal = await portalOf(stream)
  const shown = async (): Promise<string[]> =>
    (await portal.deliveries(id)).deliveries.map((one) => `${one.key} ${one.state}`).toReversed()
  return { id, bound, portal, offsets, shown }
}

const skipAll = (id: string): Promise<number> => client.webhooks.seek(id, { time: new Date('2999-01-01') })

async function expectHidden(portal: Client['webhooks'], id: string, offset: number): Promise<void> {
  for (const call of ['delivery', 'retry', 'giveUp'] as const)
    await expect(portal[call](id, offset)).rejects.toMatchObject({ code: 'NOT_FOUND' })
}

it('W15: a portal shows and sends what a seek has skipped, and nothing that types or a filter leave out', async () => {
  const { id, bound, portal, offsets, shown } = await arrange('skips', ['a', 'b', 'c', 'd'], {
    ...{ types: ['a', 'b', 'c'], filter: { data: { key: ['a', 'b', 'd'] } } },
  })
  await skipAll(id)
  expect(await shown()).toEqual(['a skipped', 'b skipped'])
  expect(await portal.delivery(id, offsets.a!)).toMatchObject({ dataText: '{"key":"a"}' })
  await portal.retry(id, offsets.a!)
  await client.webhooks.update(id, { types: null, filter: { data: { key: ['a', 'c', 'd'] } } })
  expect(await shown()).toEqual(['a retrying'])
  for (const key of ['b', 'c', 'd']) {
    await expectHidden(portal, id, offsets[key]!)
    await expect(bound.retry(id, offsets[key]!)).rejects.toMatchObject({ code: 'CONFLICT' })
  }
})

it('W15: what an earlier release has skipped stays hidden, because its seek kept no filter', async () => {
  const { id, bound, portal, offsets, shown } = await arrange('earlier', ['a', 'b'], {
    filter: { key: ['a'] },
  })
  await skipAll(id)
  await world.sql(
    'update millrace.webhook_spans set filter = null, taken = null where webhook_id = $1 and skipped',
    [id],
  )
  await client.webhooks.update(id, { filter: null })
  expect(await shown()).toEqual([])
  await expectHidden(portal, id, offsets.b!)
  await expect(bound.retry(id, offsets.b!)).rejects.toMatchObject({ code: 'CONFLICT' })
})

it('W15: a portal shows nothing that a format in code has skipped, or has never seen', async () => {
  const { id, bound, portal, offsets, shown } = await arrange('own', ['a', 'b'])
  await world.sql(`update millrace.webhooks set format = 'own' where id = $1`, [id])
  await world.sql(
    `insert into millrace.skipped_events (webhook_id, "offset", stream_id)
      select w.id, e."offset", w.stream_id from millrace.webhooks w join millrace.events e using (stream_id)
      where w.id = $1 and e.key = 'a'`,
    [id],
  )
  // as after a seek back
  expect(await shown()).toEqual(['b waiting'])
  await expectHidden(portal, id, offsets.a!)
  await skipAll(id)
  expect(await shown()).toEqual([])
  await expectHidden(portal, id, offsets.b!)
  await bound.retry(id, offsets.b!)
  await expect(bound.retry(id, offsets.a!)).rejects.toMatchObject({ code: 'CONFLICT' })
})

it('W14: customers give up their own deliveries, and nobody else does', async () => {
  const { id, bound, portal, offsets, shown } = await arrange('gives-up', ['a', 'b', 'c'])
  for (const [other, code] of [
    [await portalOf('gives-up', { readOnly: true }), 'FORBIDDEN'],
    [await portalOf('gives-up', { tenant: 'globex' }), 'NOT_FOUND'],
  ] as const)
    await expect(other.giveUp(id, offsets.c!)).rejects.toMatchObject({ code })
  const { offset } = await client.stream('gives-up').publish({ type: 'a', tenant: 'globex', data: 1 })
  await expect(client.webhooks.giveUp(id, offset)).rejects.toMatchObject({ code: 'NOT_FOUND' })
  await Promise.all([
    portal.giveUp(id, offsets.a!),
    portal.giveUp(id, offsets.a!),
    bound.giveUp(id, offsets.b!),
  ])
  expect(await shown()).toEqual(['a dead', 'b dead', 'c waiting'])
  expect((await portal.delivery(id, offsets.a!)).trouble?.error).toBe('given up')
  await expect(portal.update(id, { giveUpOn: [413] })).rejects.toMatchObject({ code: 'FORBIDDEN' })
})

it('lets a portal turn logAnswers on, and refuses what is no boolean', async () => {
  const { id, portal } = await arrange('logs', ['a', 'b', 'c'])
  expect(await portal.update(id, { logAnswers: true })).toMatchObject({ logAnswers: true })
  await expect(portal.update(id, { logAnswers: 'no' as never })).rejects.toMatchObject({
    code: 'INVALID_INPUT',
    details: { field: 'logAnswers' },
  })
})

it.for([[200], [600], [413.5], ['413'], ['5xx'], [null]])('refuses giveUpOn: [%j]', async (giveUpOn) => {
  await expect(world.webhook({ giveUpOn: giveUpOn as never })).rejects.toMatchObject({
    code: 'INVALID_INPUT',
    details: { field: 'giveUpOn[0]' },
  })
})
