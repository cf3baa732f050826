import { sql, type SQL } from 'drizzle-orm'
import { beforeEach, expect, it } from 'vitest'
import type { Webhook } from '../../../src/base/api/webhook.ts'
import type { App } from '../../../src/app/entries/node-app.ts'
import { maxPageBytes } from '../../../src/postgres/db/page-of.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import type { StoredEvent } from '../../../src/events/streams/event.ts'
import { createLargeFilters } from '../../../src/webhooks/engine/claim/large-filters.ts'
import { call, useApps } from '../../app/support/apps.ts'
import { clicked, idOf, idsFrom, linksFilter } from './support/ids.ts'

const apps = useApps()
const filter = linksFilter(idsFrom(0))
const endpoint = { stream: 'links', tenant: 'acme', url: 'http://127.0.0.1:1/' }
let app: App

const query = <Row extends object>(text: SQL): Promise<Row[]> => runQuery<Row>(app.store.db, text)

beforeEach(async () => {
  app = apps.create()
  await query(sql`delete from millrace.webhooks`)
})

async function createMany(count: number): Promise<string[]> {
  const ids: string[] = []
  while (ids.length < count) ids.push((await app.store.webhooks.create({ ...endpoint, filter })).id)
  return ids.toSorted()
}

it('takes 1,000 ids over HTTP, but not from a customer, and never an empty list', async () => {
  const created = (await (await call(app, '/v1/webhooks', { ...endpoint, filter })).json()) as Webhook
  expect((await app.store.webhooks.get(created.id)).filter).toEqual(filter)
  const { key } = await app.store.keys.create({
    name: 'own',
    scopes: ['read', 'manage'],
    tenant: 'acme',
    streams: [endpoint.stream],
  })
  const patch = (change: object): Promise<Response> =>
    app.fetch(
      new Request(`http://app.test/millrace/v1/webhooks/${created.id}`, {
        method: 'PATCH',
        headers: { authorization: `Bearer ${key}`, 'content-type': 'application/json' },
        body: JSON.stringify(change),
      }),
    )
  expect(await (await patch({ filter })).text()).toContain('at most 4096 bytes')
  expect(await (await patch({ description: 'mine' })).json()).toMatchObject({ filter })
  await expect(app.store.webhooks.update(created.id, { filter: linksFilter([]) })).rejects.toThrow(
    /filter.data.linkId .* to match every value, .* to match none/,
  )
})

it('loses none of the ids that concurrent transactions add and remove', async () => {
  const [id] = (await createMany(1)) as [string]
  const { store } = app
  const replace = (n: number): Promise<void> =>
    store.transaction(async (tx) => {
      const { linkId } = (await store.webhooks.update(id, {}, { tx })).filter!.data as { linkId: string[] }
      const kept = linkId.filter((link) => link !== idOf(n))
      await store.webhooks.update(id, { filter: linksFilter([...kept, idOf(1_000 + n)]) }, { tx })
    })
  await Promise.all([0, 1, 2, 3, 4, 5].map(replace))
  const { linkId } = (await store.webhooks.get(id)).filter!.data as { linkId: string[] }
  expect(linkId.toSorted()).toEqual(idsFrom(6).toSorted())
})

it('keeps claims, lists and the memory of a worker small, however many large filters there are', async () => {
  const ids = await createMany(50)
  const { offset } = await app.stream('links').publish(clicked(7))
  const [described] = await query<{ text: string }>(
    sql`select millrace.describe_webhooks(array(select id from millrace.webhooks), '{}', '{}') as text`,
  )
  expect(described!.text.length).toBeLessThan(1_000 * ids.length)

  const fitting = Math.ceil(maxPageBytes / JSON.stringify(filter).length)
  const { webhooks } = app.store
  const first = await webhooks.list({ limit: 100 })
  const second = await webhooks.list({ limit: 100, cursor: first.next! })
  expect([first.webhooks.length, second.next]).toEqual([fitting, null])
  expect([...first.webhooks, ...second.webhooks].map(({ id }) => id)).toEqual(ids)
  const states = await webhooks.eventDeliveries('links', offset, { limit: 100 })
  const others = await webhooks.eventDeliveries('links', offset, { limit: 100, cursor: states.next! })
  expect([states.deliveries.length, others.next]).toEqual([fitting, null])
  expect([...states.deliveries, ...others.deliveries]).toMatchObject(
    ids.map((webhookId) => ({ webhookId, state: 'waiting' })),
  )

  let statements = 0
  const select = createLargeFilters(app.store.db, (load) => (statements++, load()), 1024 * 1024)
  const events = [7, 1_000].map((n) => ({ dataText: JSON.stringify(clicked(n).data) }) as StoredEvent)
  const selectFor = (id: string) => select({ id, filterStamp: '1' }, events)
  expect(await Promise.all([...ids, 'deleted'].map(selectFor))).toEqual([...ids.map(() => [events[0]]), []])
  expect(statements).toBe(2)
  const answers = ids.map(selectFor)
  expect(answers.filter(Array.isArray)).toHaveLength(9)
  await Promise.all(answers)
})

it('remembers 1 MiB of earlier filters, and still knows that the events of added ids were delivered', async () => {
  const [id] = (await createMany(1)) as [string]
  for (let n = 1_000; n < 1_020; n++) {
    await app.store.webhooks.update(id, { filter: linksFilter(idsFrom(0, n + 1)) })
    const { offset } = await app.stream('links').publish(clicked(n))
    await query(sql`update millrace.webhooks set "offset" = ${offset}::bigint`)
  }
  expect(await query(sql`select after from millrace.webhook_spans`)).toHaveLength(17)
  const { deliveries } = await app.store.webhooks.deliveries(id, { state: 'delivered', limit: 100 })
  expect(deliveries).toHaveLength(20)
})
