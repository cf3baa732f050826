// One response is news about one event: what a failure may cost the customer, and what a recovery sends.
import { describe, expect, it } from 'vitest'
import { numbered, usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { drainsOrAll, forwardersOrAll } from './support/driven-ways.ts'

const second = 1_000
const minute = 60 * second
const hour = 60 * minute
const startPlatform = usePlatform()

describe.for(drainsOrAll)('an event that always fails, with %s', ([, way, tenant]) => {
  /** Publishes for these keys at once, then every 500 ms, and ever more rarely until the first event's last attempt. */
  async function requestsFor(ordering, keys, answer, untilMs = 76 * hour) {
    const platform = await startPlatform(way)
    const { id } = await platform.webhook('shop', { tenant, ordering })
    platform.endpoints.answer = ({ data }) => (data === 0 ? answer : {})
    const start = platform.now
    for (let n = 0; platform.now - start < untilMs; n++) {
      await platform.publish(keys.map((key, at) => ({ data: n + at, key, tenant })))
      await platform.advance(Math.max(500, (platform.now - start) / 3))
    }
    const times = platform.endpoints.arrivals
      .filter(({ data }) => data === 0)
      .map(({ begun }) => begun - start)
    return { times, webhook: await platform.store.webhooks.get(id) }
  }

  it('W18: only gets its attempts after a 502, while another key succeeds', async () => {
    const { times, webhook } = await requestsFor('key', ['bad', 'good'], { status: 502, afterMs: 20 })
    expect([times.length, webhook.dead]).toEqual([10, 1])
  })

  it('W18: is sent at most 40 times if nothing else can succeed, with gaps that grow with its failing time', async () => {
    const { times, webhook } = await requestsFor('stream', ['bad'], { status: 503 })
    expect(webhook.dead).toBe(1)
    expect(times.length).toBeGreaterThan(25)
    expect(times.length).toBeLessThanOrEqual(40)
    // only its planned attempts come sooner
    expect(times.filter((at, n) => at - times[n - 1] < (times[n - 1] - second) / 4).length).toBeLessThan(10)
  })

  it('W18: gets 28 early tries after a 429, while another key succeeds', async () => {
    const { times } = await requestsFor('key', ['bad', 'good'], { status: 429 })
    expect(times).toHaveLength(10 + 28)
  })

  it("W18: is tried for each new event after Cloudflare's 521, whatever its `Retry-After`", async () => {
    const answer = { status: 521, headers: { 'retry-after': '120' } }
    const { times } = await requestsFor('key', ['bad', 'good'], answer, 20 * second)
    expect(times.length).toBeGreaterThan(8)
  })
})

describe.for(forwardersOrAll)('a recovery, with %s', ([, way, tenant]) => {
  it('W18: gives an event that fails again with a 502 no further early tries', async () => {
    const platform = await startPlatform(way)
    await platform.webhook('shop', { tenant })
    platform.endpoints.answer = ({ data }) => (data === 0 ? { status: 502 } : {})
    await platform.publish([{ data: 0, key: 'bad', tenant }])
    await platform.advance(4 * second)
    for (const { data } of numbered(20)) {
      await platform.advance(3 * second)
      await platform.publish([{ data: 1 + data, key: data % 2 === 0 ? 'good' : 'bad', tenant }])
    }
    // its ladder ends with the first success, which also ends what has looked like an outage
    const { arrivals } = platform.endpoints
    const succeededAt = arrivals.find(({ status }) => status === 200).ended
    expect(arrivals.filter(({ data, begun }) => data === 0 && begun > succeededAt)).toHaveLength(1)
  })

  it('W18: finds the pace of a gateway that answers 500 above ten requests at once', async () => {
    const platform = await startPlatform(way)
    const { id } = await platform.webhook('shop', { tenant })
    const { endpoints } = platform
    endpoints.answer = () => ({ status: 500, afterMs: 10 })
    await platform.publish(numbered(300, (n) => ({ key: `k${n}`, tenant })))
    await platform.advance(minute)
    endpoints.answer = ({ begun }) => {
      const open = endpoints.arrivals.filter(({ status, ended }) => status === 200 && ended > begun)
      return open.length < 10 ? {} : { status: 500, afterMs: 10 }
    }
    const before = endpoints.arrivals.length
    await platform.publish([{ data: 300, tenant }])
    await platform.advance(minute)
    expect(await platform.store.webhooks.get(id)).toMatchObject({ retrying: 0, unread: 0 })
    expect(endpoints.arrivals.length - before).toBeLessThan(450)
  })
})
