import { expect, it } from 'vitest'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import type { Retention } from '../../../src/events/streams/stream-info.ts'
import { defineSource } from '../../../src/webhooks/inbound/definition.ts'
import { createDeployment } from '../../../src/work/jobs/deployment.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'

const start = usePlatform()
const days = (count: number): number => count * 86_400_000

async function startShop() {
  const platform = await start()
  const { quietStore: store } = platform
  const orders = store.stream('orders')
  let version = 0
  return {
    platform,
    orders,
    retention: async (name = 'orders') => (await store.stream(name).info()).retention,
    /** Each deploy adds a job. Returns its warnings. */
    async deploy(retention?: Partial<Retention>, sources: string[] = []): Promise<string[]> {
      const warnings: string[] = []
      const ports = createSystemPorts()
      const deployment = await createDeployment({
        jobs: Array.from({ length: ++version }, (_, n) => ({ name: `job-${n}`, handler() {} })),
        streams: [{ name: 'orders', retention }],
        sources: sources.map((name) => defineSource(name, { provider: 'stripe' })),
        ports: { ...ports, log: { ...ports.log, info() {}, warn: (_, text) => void warnings.push(text) } },
        env: {},
      })
      await deployment.sync(store.db)
      return warnings
    },
  }
}

it.each<[Partial<Retention>, Partial<Retention>]>([
  [{ ageMs: days(30) }, { ageMs: days(365) }],
  [{ ageMs: days(30) }, { ageMs: null }],
  [{ count: 5 }, { count: 6 }],
  [{ keepUnread: false }, { keepUnread: true }],
  [{ keepUnread: false }, { keepUnread: null }],
  [{ keepUnread: null }, { keepUnread: true }],
])('J14: a deploy that declares %j leaves %j, which an operator has set', async (declared, byHand) => {
  const shop = await startShop()
  await shop.deploy(declared)
  await shop.orders.configure(byHand)
  const warning = [expect.stringMatching(/stream "orders" keeps .* `millrace retention orders --/)]
  expect(await shop.deploy(declared)).toEqual(warning)
  expect(await shop.deploy()).toEqual([])
  expect(await shop.deploy(declared)).toEqual(warning)
  expect(await shop.retention()).toMatchObject(byHand)
})

it('J14: the code has a retention back when both agree, and says when it shortens it', async () => {
  const shop = await startShop()
  await shop.orders.configure({ ageMs: days(365) })
  await shop.orders.publish({ type: 'made', data: 1 })
  expect(await shop.deploy({ ageMs: days(30) })).toEqual([expect.stringContaining('--days 30`')])
  await shop.deploy({ ageMs: days(60) })
  expect(await shop.retention()).toMatchObject({ ageMs: days(365) })
  await shop.orders.configure({ ageMs: days(60) })
  expect(await shop.deploy({ ageMs: days(7) })).toEqual([
    expect.stringMatching(/has shortened the retention of the stream "orders".*60 days.*7 days/),
  ])
  await shop.orders.configure({ ageMs: days(1) })
  expect(await shop.deploy({ ageMs: days(7) })).toEqual([])
  expect(await shop.retention()).toMatchObject({ ageMs: days(7) })
})

it('J14: a deploy leaves what an earlier release has set by hand', async () => {
  const shop = await startShop()
  await shop.deploy({ ageMs: days(30) })
  await shop.platform.sql('update millrace.streams set retain_age_ms = $1', [days(365)])
  await shop.deploy({ ageMs: days(30) })
  await shop.deploy()
  await shop.deploy({ ageMs: days(30) })
  expect(await shop.retention()).toMatchObject({ ageMs: days(365) })
})

it('J14: a source or a watched table gives its default to a stream that others have only named', async () => {
  const shop = await startShop()
  const { quietStore: store, sql } = shop.platform
  await shop.deploy()
  await shop.platform.webhook('hook', { stream: 'hooked' })
  await store.stream('read').configure({})
  await sql('create table public.watched (id integer primary key)')
  await sql(`select millrace.watch_table('public.watched', '{id}', 'read')`)
  await sql('drop table public.watched')
  await shop.deploy(undefined, ['orders', 'hooked', 'new'])
  for (const name of ['orders', 'hooked', 'read', 'new'])
    expect(await shop.retention(name), name).toEqual({ ageMs: days(30), count: null, keepUnread: true })
})

it('J14: no default replaces a chosen "forever", or reaches a stream of an earlier release', async () => {
  const shop = await startShop()
  await shop.deploy({ ageMs: null })
  await shop.platform.webhook('hook', { stream: 'chosen' })
  await shop.platform.quietStore.stream('chosen').configure({ ageMs: null })
  await shop.platform.sql(`insert into millrace.streams (name) values ('earlier')`)
  await shop.platform.quietStore.stream('earlier').configure({})
  await shop.deploy(undefined, ['orders', 'chosen', 'earlier'])
  for (const name of ['orders', 'chosen', 'earlier'])
    expect(await shop.retention(name), name).toEqual({ ageMs: null, count: null, keepUnread: null })
})
