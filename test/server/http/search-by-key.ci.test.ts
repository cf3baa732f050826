import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { findMatches } from '../../../src/server/http/handlers/find-matches.ts'
import { readsOf } from '../../support/reads-of.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { checkedClient } from './support/checked-client.ts'

let world: World
let client: Client
beforeAll(async () => {
  world = await createWorld()
  client = checkedClient(world.db)
  for (const key of ['1042', 'order_1042', '11042', '10420', 'two words', null])
    await world.publishFor(['Acme Ltd'], key)
  await client.stream('invoices').publish({ type: 'paid', tenant: 'globex', key: '1042', data: 1 })
})
afterAll(() => world.close())

async function found(text: string): Promise<string[]> {
  const { events, cappedStreams } = (await client.search(text)).byKey
  return [
    ...events.map(({ stream, key }) => `${stream} ${key}`),
    ...cappedStreams.map((name) => `more in ${name}`),
  ]
}

it.for([
  ['1042', ['invoices 1042', 'orders 1042', 'orders order_1042']],
  ['Acme Ltd 1042', ['orders 1042', 'orders order_1042']],
  ['nobody 1042', []],
  ['two words', ['orders two words']],
  ['%', []],
  ['(.*', []],
  ['', []],
] as const)('the search for "%s" finds whole keys and their last parts', async ([text, events]) => {
  expect(await found(text)).toEqual(events)
})

it('names the stream if more events have the key than are listed', async () => {
  await world.publish(Array.from({ length: 21 }, () => 'often'))
  expect((await found('often')).slice(19)).toEqual(['orders often', 'more in orders'])
})

it('reads a limited part of a long history, says so, and still finds the old events of a tenant or a quiet stream', async () => {
  await world.sql(`insert into millrace.events (stream_id, "offset", tenant, key, type, data, published_at)
    select s.id, nextval('millrace.event_offset'), 'busy', 'k' || n, 'a', '1', now()
    from millrace.streams s, generate_series(1, 50000) n where s.name = 'orders'`)
  expect(await found('1042')).toEqual(['invoices 1042', 'more in orders'])
  expect(await found('Acme Ltd 1042')).toEqual(['orders 1042', 'orders order_1042'])
  for (const prepare of ['', 'analyze millrace.events']) {
    await world.sql(prepare)
    for (const [text, most] of Object.entries({
      '1042': 10_100,
      'busy 1042': 20_100,
      'Acme Ltd 1042': 100,
    })) {
      const { entries } = await readsOf(world.db, (db) => findMatches(db, text))
      expect.soft(entries, `${text} ${prepare}`).toBeLessThan(most)
    }
  }
})
