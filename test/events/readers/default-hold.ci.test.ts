import { describe, expect, it } from 'vitest'
import { readers as readerFindings } from '../../../src/admin/findings/state-findings.ts'
import type { JobAlerts } from '../../../src/admin/health/alerts.ts'
import type { Overview } from '../../../src/base/api/overview.ts'
import type { Retention } from '../../../src/base/api/stream.ts'
import { runRetention } from '../../../src/events/streams/retention.ts'
import type { DrivenPlatform } from '../../runtime/edge/support/driven-platform.ts'
import { numbered, usePlatform } from '../../runtime/edge/support/use-platform.ts'

const start = usePlatform()
const [minuteMs, dayMs] = [60_000, 86_400_000]

const orders = ({ quietStore }: DrivenPlatform) => quietStore.stream('orders')
const stored = async (platform: DrivenPlatform): Promise<number[]> =>
  (await orders(platform).read()).events.map(({ offset }) => offset)

/** Runs a clean-up, and returns how many events of `orders` it has deleted. */
async function clean(platform: DrivenPlatform): Promise<number> {
  const { length } = await stored(platform)
  await runRetention(platform.quietStore.db, { clock: platform.time.clock })
  return length - (await stored(platform)).length
}

async function publish(platform: DrivenPlatform, ...tenants: (string | null)[]): Promise<number[]> {
  return (await orders(platform).publishMany(tenants.map((tenant) => ({ type: 'made', tenant, data: 0 }))))
    .offsets
}

async function alerts({ quietStore }: DrivenPlatform): Promise<string[]> {
  const { events } = await quietStore.stream('millrace.jobs').read()
  return events.map(({ data }) => (data as JobAlerts['reader.behind']).problem)
}

async function cleanAfter(platform: DrivenPlatform, days: number): Promise<number> {
  await platform.advance(days * dayMs)
  return clean(platform)
}

describe('by default', () => {
  it.each([
    ['a forwarder', { forwarders: 1 }],
    ['drains', { queue: {}, cronMs: minuteMs }],
  ])('U2: a slow webhook gets all of an import, which is then deleted, with %s', async (_, options) => {
    const platform = await start(options)
    await orders(platform).configure({ count: 10 })
    const { id } = await platform.webhook('slow', { rateLimit: 1 })
    await platform.publish(numbered(150))
    await platform.advance(5 * minuteMs)
    expect(new Set(platform.endpoints.at('slow').map(({ data }) => data)).size).toBe(150)
    expect(await platform.store.webhooks.get(id)).toMatchObject({ missed: 0 })
    await clean(platform)
    expect(await stored(platform)).toHaveLength(10)
  })

  it('U2: a webhook that is down for longer than the retention gets its events', async () => {
    const platform = await start({ forwarders: 1 })
    await platform.store.stream('orders').configure({ ageMs: 10 * minuteMs })
    await platform.webhook('down', { scheduleMs: [0, 30 * minuteMs] })
    platform.endpoints.answer = () => ({ status: 500 })
    await platform.publish(numbered(3))
    await platform.advance(20 * minuteMs)
    platform.endpoints.answer = () => ({ status: 200 })
    await platform.advance(30 * minuteMs)
    expect(platform.endpoints.at('down').filter(({ status }) => status === 200)).toHaveLength(3)
  })

  it('U2: the overview and doctor name a paused customer, and the events of others go on time', async () => {
    const platform = await start()
    await orders(platform).configure({ count: 0 })
    const { id } = await platform.webhook('away', { tenant: 'away', paused: true })
    const [, held] = await publish(platform, 'other', 'away', 'other')
    await clean(platform)
    expect(await stored(platform)).toEqual([held])
    const { missesAt } = await platform.quietStore.webhooks.get(id)
    expect(Date.parse(missesAt!) - platform.time.clock.date().getTime()).toBeCloseTo(90 * dayMs, -4)
    expect(await readerFindings(platform.quietStore.db)).toMatchObject([
      { text: expect.stringMatching(`${id} of away .* holds about 1 event .* on ${missesAt!.slice(0, 10)}`) },
    ])
    const { readerProblems } = await platform.call<Overview>('GET', '/v1/overview')
    expect(readerProblems).toMatchObject([{ name: id, problem: 'holds' }])
    await orders(platform).trim(held!)
    expect(await stored(platform)).toEqual([])
  })
})

it.each([
  [null, ['active', 'paused', 'suspended']],
  [true, ['active', 'paused', 'suspended', 'disabled']],
  [false, []],
])('U2: with keepUnread %s, these webhooks hold: %j', async (keepUnread, holders) => {
  const platform = await start()
  await orders(platform).configure({ count: 0, keepUnread: true })
  const tenants = ['active', 'paused', 'suspended', 'disabled']
  for (const tenant of tenants) await platform.webhook(tenant, { tenant, paused: tenant === 'paused' })
  await platform.sql(`update millrace.webhooks set state = 'disabled' where tenant = 'disabled'`)
  await platform.time.finish(platform.quietStore.tenants.suspend('suspended'))
  await publish(platform, ...tenants, 'consumer')
  await platform.sql(`insert into millrace.offsets (stream_id, tenant, consumer, "offset")
    select id, 'consumer', 'own', 0 from millrace.streams where name = 'orders'`)
  expect(await clean(platform)).toBe(1)
  expect(await orders(platform).configure({ keepUnread })).toMatchObject({ keepUnread })
  await clean(platform)
  expect((await orders(platform).read()).events.map(({ tenant }) => tenant)).toEqual(holders)
})

describe.each([
  ["a customer's webhook", 'acme'],
  ['a webhook for all', null],
])('a dead letter of %s', (_, tenant) => {
  /** Of three expired events, the first two are dead letters. */
  async function bury(retention: Partial<Retention> = {}) {
    const platform = await start({ queue: {} })
    await orders(platform).configure({ count: 0, ...retention })
    const { id } = await platform.webhook('down', { tenant, maxAttempts: 1 })
    platform.endpoints.answer = ({ data }) => ({ status: data === 2 ? 200 : 500 })
    await platform.publish(numbered(3).map((event, data) => ({ ...event, data, tenant: 'acme' })))
    await platform.advance(minuteMs)
    expect(platform.endpoints.at('down')).toHaveLength(3)
    platform.endpoints.answer = () => ({ status: 200 })
    await clean(platform)
    return { platform, id }
  }

  it('U2, W1: keeps its event for a redrive, and lets it go within a day after that', async () => {
    const { platform, id } = await bury()
    expect(await cleanAfter(platform, 29)).toBe(0)
    const [first, second] = await stored(platform)
    await platform.call('POST', `/v1/webhooks/${id}/deliveries/${first}/retry`)
    await platform.advance(minuteMs)
    expect(platform.endpoints.at('down').slice(3)).toMatchObject([{ data: 0, status: 200 }])
    await platform.sql(`update millrace.deliveries set updated_at = now()`)
    await cleanAfter(platform, 1)
    expect(await stored(platform)).toEqual([second])
  })

  it('U2: is named by doctor, and lets go after 30 days without counting as missed', async () => {
    const { platform, id } = await bury()
    expect(await readerFindings(platform.quietStore.db)).toMatchObject([
      { text: expect.stringMatching(`^webhook ${id} .* holds about 2 events .* for its dead letters`) },
    ])
    expect(await cleanAfter(platform, 29)).toBe(0)
    expect(await cleanAfter(platform, 1)).toBe(2)
    expect(await readerFindings(platform.quietStore.db)).toEqual([])
    expect(await platform.quietStore.webhooks.get(id)).toMatchObject({ missed: 0, unread: 0 })
  })

  it('U2: holds while its webhook is disabled, but not once that is deleted', async () => {
    const { platform, id } = await bury()
    await platform.sql(`update millrace.webhooks set state = 'disabled'`)
    expect(await cleanAfter(platform, 2)).toBe(0)
    await platform.time.finish(platform.quietStore.webhooks.delete(id))
    expect(await clean(platform)).toBe(2)
  })

  it('U2: holds nothing if the limit is a deadline', async () => {
    const { platform } = await bury({ keepUnread: false })
    expect(await stored(platform)).toEqual([])
  })
})

describe('the end of a hold', () => {
  const readers: Record<string, (platform: DrivenPlatform) => Promise<unknown>> = {
    "a customer's webhook": (platform) => platform.webhook('away', { tenant: 'acme', paused: true }),
    'a webhook for all': (platform) => platform.webhook('away', { tenant: null, paused: true }),
    'a consumer': (platform) => orders(platform).consumer('old').save(0),
  }

  async function hold(
    retention: Partial<Retention>,
    reader = "a customer's webhook",
  ): Promise<DrivenPlatform> {
    const platform = await start()
    await orders(platform).configure(retention)
    await readers[reader]!(platform)
    await publish(platform, 'acme', 'acme')
    expect(await clean(platform)).toBe(0)
    return platform
  }

  it.each(Object.keys(readers))(
    'U2, U4: comes 90 days after the limit and after an alert, for %s',
    async (reader) => {
      const platform = await hold({ ageMs: 30 * dayMs }, reader)
      expect(await cleanAfter(platform, 20)).toBe(0)
      const later = await publish(platform, 'acme')
      await clean(platform)
      expect([await cleanAfter(platform, 92.9), await alerts(platform)]).toEqual([0, []])
      expect([await cleanAfter(platform, 0.2), await alerts(platform)]).toEqual([0, ['holds']])
      expect(await cleanAfter(platform, 6.8)).toBe(0)
      expect([await cleanAfter(platform, 0.3), await alerts(platform)]).toEqual([2, ['holds', 'missed']])
      expect(await stored(platform)).toEqual(later)
      expect([await cleanAfter(platform, 20), await alerts(platform)]).toEqual([1, ['holds', 'missed']])
    },
  )

  it('U2, U4: waits a week after a late alert, and newer events need another', async () => {
    const platform = await hold({ count: 0 })
    expect([await cleanAfter(platform, 200), await alerts(platform)]).toEqual([0, ['holds']])
    expect(await cleanAfter(platform, 6.9)).toBe(0)
    const newer = await publish(platform, 'acme')
    expect(await cleanAfter(platform, 0.2)).toBe(2)
    await cleanAfter(platform, 200)
    expect([await stored(platform), (await alerts(platform)).at(-1)]).toEqual([newer, 'holds'])
    await cleanAfter(platform, 7.1)
    expect(await stored(platform)).toEqual([])
  })

  it('U2: never comes with keepUnread, also if that is set after the alert', async () => {
    const platform = await hold({ count: 0 })
    await cleanAfter(platform, 85)
    await orders(platform).configure({ count: 1, keepUnread: true })
    for (const _ of [1, 2]) await cleanAfter(platform, 200)
    expect(await stored(platform)).toHaveLength(2)
  })
})

it("U2, D4: customers' holds take turns, and each is released within a round, or by a daily clean-up", async () => {
  const platform = await start()
  await orders(platform).configure({ count: 0 })
  const tenants = Array.from({ length: 40 }, (_, n) => `t${n}`)
  for (const tenant of tenants) await platform.webhook(tenant, { tenant, paused: true })
  await publish(platform, ...tenants, ...tenants)
  await clean(platform)
  const catchUp = (order: string): Promise<unknown> =>
    platform.sql(`update millrace.webhooks set "offset" = millrace.last_offset() where id = (
      select name from millrace.reader_states where holds_from is not null order by held_bytes ${order} limit 1)`)
  await catchUp('desc')
  const deleted = [await clean(platform), await clean(platform), await clean(platform), await clean(platform)]
  expect(deleted).toEqual([0, 0, expect.any(Number), 2 - deleted[2]!])
  for (const order of ['asc', 'desc']) {
    await catchUp(order)
    expect(await cleanAfter(platform, 1)).toBe(2)
  }
})
