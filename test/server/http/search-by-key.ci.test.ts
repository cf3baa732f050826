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

it('the search box, a stream and a webhook find the same events, and `key` stays exact', async () => {
  const stream = client.stream('shop')
  const { id } = await world.webhook({ stream: 'shop', tenant: 'hooli' })
  const keys = [
    '77',
    'order_77',
    'cart_177',
    'order_770',
    'Größe/Ü8',
    '(.*)',
    'a\\b[9]',
    '注文-😀',
    'INV2042',
    'INV-3042',
  ]
  for (const key of keys) await stream.publish({ type: 'invoice.paid', tenant: 'hooli', key, data: 1 })
  const both = ['77', 'order_77']
  const keysOf = (events: { key: string | null }[]) => events.map(({ key }) => key).toSorted()
  for (const [search, wanted] of Object.entries({
    '#77': both,
    'Hooli 77': both,
    'invoice # 77.': both,
    'order 77': ['order_77'],
    ORDER_77: ['order_77'],
    '“order-77”': ['order_77'],
    'HOOLI order #77': ['order_77'],
    'grÖße ü8': ['Größe/Ü8'],
    '(.*)': ['(.*)'],
    'A\\B[9': ['a\\b[9]'],
    '😀': ['注文-😀'],
    '77 hooli': both,
    'order 77, Hooli': ['order_77'],
    '77 order': ['order_77'],
    'order no. 77': ['order_77'],
    'Order No.77': ['order_77'],
    'invoice number INV-3042': ['INV-3042'],
    'no 77': both,
    '77 globex': [],
    'hooli invoice': [],
    'cart no. 77': [],
    'cart 77': [],
    'globex 77': [],
    '8': ['Größe/Ü8'],
    '2042': ['INV2042'],
    'INV-2042': ['INV2042'],
    'inv 2042': ['INV2042'],
    INV3042: ['INV-3042'],
    'Hooli: 3042': ['INV-3042'],
    'hooli\u00a0inv\t3042\r\n': ['INV-3042'],
    '042': [],
    NV2042: [],
    'INV20-42': [],
    '.*': [],
  })) {
    const results = [
      (await client.search(search)).byKey.events,
      (await stream.search({ search })).events,
      (await client.webhooks.deliveries(id, { search })).deliveries,
    ]
    expect.soft(results.map(keysOf), search).toEqual([wanted, wanted, wanted])
  }
  expect(keysOf((await stream.search({ key: '77' })).events)).toEqual(['77'])
  expect(keysOf((await client.webhooks.deliveries(id, { key: '77' })).deliveries)).toEqual(['77'])
  await stream.publish({ type: 'a', tenant: 'globex', key: '78', data: 1 })
  expect(await client.webhooks.deliveries(id, { search: 'globex 78' })).toEqual({
    deliveries: [],
    next: null,
  })
  await expect(stream.search({ search: 'a\0' })).rejects.toMatchObject({ code: 'INVALID_INPUT' })
})

it('lists `order_6` before newer random ids that happen to end in 6', async () => {
  const keys = ['order_6', ...Array.from({ length: 25 }, (_, n) => `c0ffee${n}a6`)]
  await client.stream('ids').publishMany(keys.map((key) => ({ type: 'a', key, data: 1 })))
  expect((await found('#6')).slice(0, 2)).toEqual(['ids order_6', 'ids c0ffee24a6'])
})

it("takes a customer's name, and a name that is also a word hides nothing", async () => {
  const names = ['Initech Inc', 'Initech Europe', 'Order Desk']
  for (const [n, name] of names.entries()) {
    await world.sql(`insert into millrace.tenants (name, description) values ('org_${n}', '${name}')`)
    await world.publishFor([`org_${n}`], 'order_55')
  }
  const owners = async (text: string) =>
    (await client.search(text)).byKey.events.map(({ tenant }) => tenant).toSorted()
  expect(await owners('initech inc order 55')).toEqual(['org_0'])
  for (const name of [
    'Initech Inc:',
    '[Initech Inc]',
    '“Initech Inc”,',
    'Initech\u00a0Inc',
    'Initech  Inc -',
  ])
    for (const gap of [' ', '\t', '\u00a0', '\u202f'])
      expect.soft(await owners(`${name}${gap}55`), name + gap).toEqual(['org_0'])
  expect((await client.search('Initech\u00a0Inc')).tenants).toMatchObject([{ name: 'org_0' }])
  expect(await owners('order no. 55 Initech Inc')).toEqual(['org_0'])
  expect((await client.search('Globex')).tenants).toMatchObject([{ name: 'globex' }])
  expect(await owners('55 org_1')).toEqual(['org_1'])
  expect(await owners('55 Initech')).toEqual(['org_0', 'org_1'])
  expect(await owners('Initech 55')).toEqual(['org_0', 'org_1'])
  expect(await owners('order 55')).toEqual(['org_0', 'org_1', 'org_2'])
})

it('gives a long stream the share that short ones leave', async () => {
  await world.sql(`insert into millrace.events (stream_id, "offset", tenant, key, type, data, published_at)
    select s.id, nextval('millrace.event_offset'), 'busy', 'k' || n || 'x', 'a', '1', now()
    from millrace.streams s, generate_series(1, 19000) n where s.name = 'orders'`)
  expect(await found('1042')).toEqual(['invoices 1042', 'orders 1042', 'orders order_1042'])
})

it('names the stream if more events have the key than are listed', async () => {
  await world.publish(Array.from({ length: 21 }, () => 'often'))
  expect((await found('often')).slice(19)).toEqual(['orders often', 'more in orders'])
})

it('reads a limited part of a long history, says so, and still finds the old events of a tenant or a quiet stream', async () => {
  await world.sql(`insert into millrace.events (stream_id, "offset", tenant, key, type, data, published_at)
    select s.id, nextval('millrace.event_offset'), 'busy', 'k' || n || 'x', 'a', '1', now()
    from millrace.streams s, generate_series(1, 50000) n where s.name = 'orders'`)
  expect(await found('1042')).toEqual(['invoices 1042', 'more in orders'])
  expect(await found('Acme Ltd 1042')).toEqual(['orders 1042', 'orders order_1042'])
  expect(await found('1042 Acme Ltd')).toEqual(['orders 1042', 'orders order_1042'])
  for (const prepare of ['', 'analyze millrace.events']) {
    await world.sql(prepare)
    for (const [text, most] of Object.entries({
      '1042': 20_100,
      'busy 1042': 20_100,
      'Acme Ltd 1042': 100,
    })) {
      const { entries } = await readsOf(world.db, (db) => findMatches(db, text))
      expect.soft(entries, `${text} ${prepare}`).toBeLessThan(most)
    }
  }
})
