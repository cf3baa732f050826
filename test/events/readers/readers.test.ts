import { describe, expect, it } from 'vitest'
import { readers as readerFindings } from '../../../src/admin/findings/state-findings.ts'
import type { ConsumerPlace } from '../../../src/base/api/reader.ts'
import { runRetention } from '../../../src/events/streams/retention.ts'
import { findPlace } from '../../../src/server/mcp/events/find-place.ts'
import { viewOf } from '../../../src/server/http/tenant-view.ts'
import type { DrivenPlatform } from '../../runtime/edge/support/driven-platform.ts'
import { numbered, usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { codeOf, onOrders } from '../../work/jobs/support/code.ts'

const start = usePlatform()
const [minuteMs, dayMs] = [60_000, 86_400_000]

const clean = async ({ quietStore, time }: DrivenPlatform): Promise<number> =>
  (await runRetention(quietStore.db, { clock: time.clock })).deleted
const findings = async ({ quietStore }: DrivenPlatform): Promise<string[]> =>
  (await readerFindings(quietStore.db)).map(({ level, text }) => `${level}: ${text}`)

async function publish(
  { quietStore }: DrivenPlatform,
  count: number,
  tenant: string | null = null,
  type = 'made',
): Promise<number[]> {
  return (await quietStore.stream('orders').publishMany(numbered(count, () => ({ type, tenant })))).offsets
}

describe('keepUnread', () => {
  it('U2: keeps only the events of a customer who has left, names the endpoint, and frees them with it', async () => {
    const platform = await start()
    const orders = platform.quietStore.stream('orders')
    await orders.configure({ count: 0, keepUnread: true })
    await platform.webhook('quiet', { tenant: 'quiet' })
    const { id } = await platform.webhook('gone', { tenant: 'gone', types: ['made'], paused: true })
    const owed = await publish(platform, 2, 'gone')
    await publish(platform, 1, 'gone', 'other')
    for (const _ of [1, 2, 3]) await publish(platform, 900, 'busy')
    owed.push(...(await publish(platform, 1, 'gone')))
    expect(await clean(platform)).toBe(2701)
    expect((await orders.read()).events.map(({ offset }) => offset)).toEqual(owed)
    expect(await findings(platform)).toEqual([
      expect.stringMatching(
        `^warn: webhook ${id} of gone on the stream orders holds about 3 events .* MB.*webhooks delete ${id}`,
      ),
    ])
    await platform.time.finish(platform.quietStore.webhooks.delete(id))
    expect(await findings(platform)).toEqual([])
    expect(await clean(platform)).toBe(3)
    expect(
      await platform.sql('select from millrace.reader_states union all select from millrace.held_ranges'),
    ).toEqual([])
  })

  it('D4: does not read held events again, until their holder moves', async () => {
    const platform = await start()
    const orders = platform.quietStore.stream('orders')
    await orders.configure({ count: 0, keepUnread: true })
    await orders.consumer('old').save(0)
    const [first] = await publish(platform, 900)
    for (const _ of [1, 2, 3]) await publish(platform, 900)
    const steps = async (): Promise<number> => {
      let count = 0
      await runRetention(platform.quietStore.db, { clock: platform.time.clock, mayGoOn: () => ++count > 0 })
      return count
    }
    const [all, none] = [await steps(), await steps()]
    expect(all - none).toBe(3)
    await orders.consumer('old').save(first!)
    expect(await steps()).toBe(none)
    expect((await orders.info())!.first).toBe(first! + 1)
  })

  it('U2: frees an event that a paused webhook has given up, when its dead letter is 30 days old', async () => {
    const platform = await start()
    const { quietStore: store } = platform
    await store.stream('orders').configure({ count: 0, keepUnread: true })
    const { id } = await platform.webhook('away', { paused: true })
    const offsets = await publish(platform, 3)
    expect(await clean(platform)).toBe(0)
    await platform.time.finish(store.webhooks.giveUp(id, offsets[1]!))
    expect(await clean(platform)).toBe(0)
    await platform.advance(31 * dayMs)
    await clean(platform)
    const { events } = await store.stream('orders').read()
    expect(events.map(({ offset }) => offset)).toEqual([offsets[0], offsets[2]])
  })

  it.each([null, 'acme'])(
    'tells a polling agent of %s that events after held ones are gone',
    async (tenant) => {
      const platform = await start()
      const { quietStore: store } = platform
      await store.stream('orders').configure({ count: 1, keepUnread: true })
      await platform.sql('update millrace.streams set agents = true')
      await platform.webhook('away', { types: ['held'], paused: true })
      await publish(platform, 1, 'acme', 'held')
      const [seen, , left] = await publish(platform, 3, 'acme')
      const view = {
        ...viewOf({ caller: { grant: { keyId: null, scopes: [], streamPrefix: null, tenant: null } } }),
        tenant,
      }
      const place = (cursor: number) =>
        findPlace(store.db, { stream: 'orders', cursor: String(cursor), maxAgeMs: null, view })
      expect(await place(seen!)).toMatchObject({ truncated: false })
      expect(await clean(platform)).toBe(2)
      const { after, truncated } = await place(seen!)
      expect(truncated).toBe(true)
      expect((await store.stream('orders').read({ after })).events).toMatchObject([{ offset: left }])
      expect(await place(after)).toMatchObject({ after, truncated: false })
    },
  )
})

it('J3: retention waits up to a day for the job of an app that another one has displaced', async () => {
  const platform = await start()
  const [shop, other] = [codeOf({ receipt: { on: onOrders } }), codeOf({ report: {} })]
  const run = (code: typeof shop): Promise<unknown> => {
    platform.code = code
    return platform.cron()
  }
  await run(shop)
  await platform.quietStore.stream('orders').configure({ count: 0 })
  await run(other)
  await publish(platform, 2)
  expect(await clean(platform)).toBe(0)
  await run(shop)
  expect(shop.done).toHaveLength(2)
  await run(codeOf({ third: {} }))
  await publish(platform, 1)
  await clean(platform)
  await platform.advance(dayMs + minuteMs)
  expect(await clean(platform)).toBe(1)
})

describe('a loss', () => {
  it('W1, U3, U4: is announced, counted and reported once, and the webhook goes on with what is left', async () => {
    const platform = await start({ forwarders: 1 })
    const { store } = platform
    await store.stream('orders').configure({ ageMs: 10 * minuteMs, keepUnread: false })
    await platform.webhook('pager', { stream: 'millrace.jobs' })
    const { id } = await platform.webhook('away', { paused: true })
    await platform.publish(numbered(2))
    const { missesAt } = await store.webhooks.get(id)
    expect(Date.parse(missesAt!) - platform.time.clock.date().getTime()).toBeCloseTo(10 * minuteMs, -3)
    expect(await findings(platform)).toEqual([
      expect.stringMatching(`^note: .*begins to miss them on ${missesAt!.slice(0, 10)}`),
    ])
    await platform.advance(7 * minuteMs)
    await platform.publish([{ data: 2 }])
    await platform.advance(8 * minuteMs)
    await platform.publish([{ data: 3 }])
    await platform.advance(7 * minuteMs)
    expect(await store.webhooks.get(id)).toMatchObject({ missed: 3, unread: 1, lag: 1 })
    expect(platform.endpoints.at('pager').map(({ data }) => data)).toMatchObject([
      { stream: 'orders', kind: 'webhook', reader: id, problem: 'stalled', missed: 0 },
      { reader: id, problem: 'missed', missed: 2 },
    ])
    await platform.time.finish(store.webhooks.resume(id))
    await platform.advance(minuteMs)
    expect(platform.endpoints.at('away')).toMatchObject([{ data: 3 }])
  })

  it("U4: a customer's paused webhook causes no alert while it misses nothing", async () => {
    const platform = await start({ queue: {}, cronMs: dayMs })
    await platform.webhook('pager', { stream: 'millrace.jobs' })
    await platform.webhook('customer', { tenant: 'acme', paused: true })
    const { id } = await platform.webhook('own', { paused: true })
    await publish(platform, 1, 'acme')
    await platform.advance(4.5 * dayMs)
    expect(platform.endpoints.arrivals).toMatchObject([{ data: { reader: id, problem: 'stalled' } }])
  })

  it('U4: a cron reports a consumer that has stopped, once', async () => {
    const platform = await start({ queue: {}, cronMs: dayMs })
    await platform.webhook('pager', { stream: 'millrace.jobs' })
    await publish(platform, 1)
    await platform.store.stream('orders').consumer('billing').save(0)
    await platform.advance(1.5 * dayMs)
    expect(platform.endpoints.arrivals).toEqual([])
    await platform.advance(3 * dayMs)
    expect(platform.endpoints.arrivals).toMatchObject([{ data: { reader: 'billing', problem: 'stalled' } }])
  })

  it("U3: shows on a consumer's page until it has saved past it, also after a trim", async () => {
    const platform = await start({ forwarders: 1 })
    const offsets = await publish(platform, 5)
    const billing = platform.store.stream('orders').consumer('billing')
    await billing.save(offsets[0]!)
    await platform.sql(`select millrace.trim_stream('orders', $1, 1000)`, [offsets[2]])
    const page = await billing.read()
    expect(page).toMatchObject({ after: offsets[0], missed: 2, events: { length: 2 } })
    await billing.save(page.next)
    expect(await billing.read()).toMatchObject({ after: page.next, missed: 0 } satisfies ConsumerPlace)
    expect((await platform.store.stream('orders').info())!.consumers).toMatchObject([
      { missed: 2, unread: 0 },
    ])
    expect([await billing.delete(), await billing.delete()]).toEqual([true, false])
    await billing.save(0)
    expect(await billing.read()).toMatchObject({ missed: 0 })
  })

  it('U3: is not recorded for an erasure, or for events that a job has routed ahead', async () => {
    const platform = await start()
    const { quietStore: store } = platform
    const offsets = [...(await publish(platform, 3)), ...(await publish(platform, 2, 'erased'))]
    await platform.sql(
      `insert into millrace.job_triggers (stream_id, queue_id, "offset", routed_ahead)
        select s.id, millrace.ensure_queue('receipt'), 0, $1 from millrace.streams s where s.name = 'orders'`,
      [[offsets[1]]],
    )
    await platform.time.finish(store.tenants.erase('erased'))
    expect((await store.stream('orders').info())!.jobs).toMatchObject([
      { name: 'receipt', unread: 2, missed: 0 },
    ])
    await store.stream('orders').trim(offsets[4]!)
    expect((await store.stream('orders').info())!.jobs).toEqual([
      { name: 'receipt', unread: 0, lagMs: 0, missed: 2 },
    ])
  })
})
