import { afterAll, beforeAll, expect, it } from 'vitest'
import { previewErasure } from '../../../src/admin/tenants/preview-erasure.ts'
import { systemClock } from '../../../src/base/ports/system-ports.ts'
import type { Client } from '../../../src/client/client.ts'
import { previewRetention } from '../../../src/events/streams/preview-retention.ts'
import { runRetention } from '../../../src/events/streams/retention.ts'
import { readsOf } from '../../support/reads-of.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { checkedClient } from './support/checked-client.ts'

let world: World
let client: Client
beforeAll(async () => {
  world = await createWorld()
  client = checkedClient(world.db)
})
afterAll(() => world.close())

const dayMs = 86_400_000

it('the preview of a retention counts what is beyond either limit, and as many are then deleted', async () => {
  const stream = client.stream('visits')
  for (let data = 0; data < 10; data += 1) {
    await stream.publish({ type: 'visit', data })
    await client.stream('between').publish({ type: 'visit', data })
  }
  await world.sql(`update millrace.events set published_at = now() - interval '48 hours'
    where data::text::integer < 4 and type = 'visit'`)
  for (const [limits, events] of [
    [{}, 0],
    [{ count: 10 }, 0],
    [{ count: 0 }, 10],
    [{ ageMs: 3 * dayMs }, 0],
    [{ ageMs: dayMs }, 4],
    [{ ageMs: dayMs, count: 8 }, 4],
    [{ ageMs: dayMs, count: 3 }, 7],
  ] as const)
    expect
      .soft(await stream.previewRetention(limits), JSON.stringify(limits))
      .toEqual({ events, capped: false })
  await stream.configure({ count: 3 })
  expect((await runRetention(world.db, { clock: systemClock })).deleted).toBe(7)
  await expect(client.stream('nowhere').previewRetention({})).rejects.toMatchObject({ code: 'NOT_FOUND' })
  await expect(stream.previewRetention({ count: -1 })).rejects.toMatchObject({ code: 'INVALID_INPUT' })
})

it('the preview of an erasure has the count of the erasure, and knows a tenant that only has events', async () => {
  for (const [stream, tenant] of [
    ['a', 'acme'],
    ['b', 'acme'],
    ['a', 'globex'],
  ] as const)
    await client.stream(stream).publish({ type: 'paid', tenant, data: 1 })
  await client.webhooks.create({ stream: 'a', tenant: 'acme', url: world.receiver.url })
  expect((await client.stream('millrace.audit').search({ tenant: 'acme' })).events).not.toEqual([])
  expect(await client.tenants.previewErasure('globex')).toEqual({ events: 1, capped: false })
  expect(await client.tenants.previewErasure('acme')).toEqual({ events: 2, capped: false })
  await expect(client.tenants.previewErasure('Acme')).rejects.toMatchObject({ code: 'NOT_FOUND' })
  expect(await client.tenants.erase('acme')).toMatchObject({ done: true, events: 2 })
  await expect(client.tenants.previewErasure('acme')).rejects.toMatchObject({ code: 'NOT_FOUND' })
})

it("both stop at 100,000 events and say so, and read none of the events that they don't count", async () => {
  await world.sql(`insert into millrace.events (stream_id, "offset", tenant, type, data, published_at)
    select s.id, nextval('millrace.event_offset'), 'busy', 'a', '1', now()
    from millrace.streams s, generate_series(1, 100010) n where s.name = 'a'`)
  const capped = { events: 100_000, capped: true }
  expect(await client.tenants.previewErasure('busy')).toEqual(capped)
  expect(await client.stream('a').previewRetention({ count: 1 })).toEqual(capped)
  for (const prepare of ['', 'analyze millrace.events']) {
    await world.sql(prepare)
    expect((await readsOf(world.db, (db) => previewErasure(db, 'globex'))).entries).toBeLessThan(100)
    const ofAge = await readsOf(world.db, (db) =>
      previewRetention(db, 'a', { ageMs: dayMs, count: undefined }),
    )
    expect(ofAge.entries).toBeLessThan(100)
  }
})
