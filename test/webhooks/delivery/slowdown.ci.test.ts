import { describe, expect, it } from 'vitest'
import { mostAtOnce, urlOf } from '../../runtime/edge/support/driven-endpoints.ts'
import { numbered, usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { extent } from '../../support/extent.ts'
import { drivenWays } from './support/driven-ways.ts'

const second = 1_000
const minute = 60 * second
const startPlatform = usePlatform()

/** Takes ten requests in each second of the clock. */
function fixedWindow() {
  const counts = new Map()
  return (at) => {
    const window = Math.floor(at / second)
    counts.set(window, (counts.get(window) ?? 0) + 1)
    return counts.get(window) <= 10
  }
}

/** Takes ten requests at once, and another every 100 ms. */
function tokenBucket() {
  let [tokens, last] = [10, 0]
  return (at) => {
    ;[tokens, last] = [Math.min(10, tokens + (at - last) / 100), at]
    if (tokens < 1) return false
    tokens--
    return true
  }
}

const bursts = [
  ['in a fixed window', fixedWindow, 200, 50],
  ['from a bucket, with one key', tokenBucket, 1, 10],
  ['from a bucket', tokenBucket, 200, 200],
  ['in a fixed window, with five keys', fixedWindow, 5, 50],
]

describe.for(drivenWays)('an endpoint that asks us to slow down, with %s', ([, way, tenant]) => {
  it.for(extent(bursts.slice(0, 2), bursts))(
    'W19: gets a burst at its pace of ten a second, %s',
    async ([, limiter, keys, afterMs]) => {
      const platform = await startPlatform(way)
      await platform.webhook('shop', { tenant })
      const takes = limiter()
      const { arrivals } = platform.endpoints
      platform.endpoints.answer = ({ begun }) =>
        takes(begun) ? { afterMs } : { status: 429, afterMs: 10, headers: { 'retry-after': '1' } }
      await platform.publish(numbered(200, (n) => ({ key: `k${n % keys}`, tenant })))
      await platform.advance(30 * second)
      expect(arrivals.filter(({ status }) => status === 200)).toHaveLength(200)
      expect(arrivals.filter(({ status }) => status === 429).length).toBeLessThanOrEqual(60)
    },
  )

  it.for([
    [429, '20', 20 * second],
    [503, '20', 20 * second],
    [429, '3600', minute],
    [429, undefined, second],
  ])(
    'W19: gets nothing after a %i with `Retry-After: %s`, and then its other events',
    async ([status, value, pauseMs]) => {
      const platform = await startPlatform(way)
      const { id } = await platform.webhook('shop', { tenant, scheduleMs: [0, 10 * minute] })
      const { arrivals } = platform.endpoints
      const headers = value === undefined ? {} : { 'retry-after': value }
      platform.endpoints.answer = ({ data }) => (data === 0 ? { status, headers } : {})
      await platform.publish([{ data: 0, key: 'a', tenant }])
      await platform.untilArrived(1)
      await platform.advance(Math.min(pauseMs / 2, 5 * second))
      await platform.publish([{ data: 1, key: 'b', tenant }])
      await platform.advance(3 * second)
      // no lease is kept, so a drain has ended and a database can sleep
      const statements = platform.statements.length
      await platform.advance(pauseMs - 10 * second)
      if (pauseMs > 10 * second) expect(platform.statements.length - statements).toBeLessThanOrEqual(2)
      await platform.untilArrived(2)
      expect(arrivals[1].begun - arrivals[0].ended).toBeGreaterThanOrEqual(pauseMs)
      expect(arrivals[1].begun - arrivals[0].ended).toBeLessThan(pauseMs + 2 * second)
      expect((await platform.store.webhooks.deliveries(id, { state: 'retrying' })).deliveries).toMatchObject([
        { trouble: { attempts: 1, status } },
      ])
    },
  )

  it.for([
    ['giveUp', (webhooks, id, offset) => webhooks.giveUp(id, offset), 30 * second],
    ['a new URL', (webhooks, id) => webhooks.update(id, { url: urlOf('moved') }), 5 * second],
  ])(
    'W19: gets its waiting event without needless claims, after %s during the pause',
    async ([, change, dueMs]) => {
      const platform = await startPlatform(way)
      const { webhooks } = platform.store
      const { id } = await platform.webhook('shop', { tenant })
      const { arrivals } = platform.endpoints
      platform.endpoints.answer = ({ data }) =>
        data === 0 ? { status: 429, headers: { 'retry-after': '30' } } : {}
      await platform.publish([{ data: 0, tenant }])
      await platform.advance(5 * second)
      await platform.publish([{ data: 1, tenant }])
      await change(webhooks, id, (await webhooks.attempts(id)).attempts[0].offset)
      const statements = platform.statements.length
      await platform.untilArrived(2)
      expect(Math.abs(arrivals[1].begun - arrivals[0].begun - dueMs)).toBeLessThan(2 * second)
      expect(platform.statements.length - statements).toBeLessThan(30)
    },
  )

  it('W19: gets no rate from one refused event', async () => {
    const platform = await startPlatform(way)
    await platform.webhook('shop', { tenant })
    platform.endpoints.answer = ({ data }) => (data === -1 ? { status: 429 } : {})
    await platform.publish([{ data: -1, tenant }])
    await platform.advance(500)
    await platform.publish(numbered(20, () => ({ tenant })))
    await platform.advance(4 * second)
    expect(platform.endpoints.arrivals.filter(({ status }) => status === 200)).toHaveLength(20)
  })

  it('W4: gets its other keys while one busy key keeps asking for a pause with a 503', async () => {
    const platform = await startPlatform(way)
    await platform.webhook('shop', { tenant })
    const { endpoints } = platform
    endpoints.answer = ({ data }) => (data < 0 ? { status: 503, headers: { 'retry-after': '10' } } : {})
    await platform.publish([{ data: -1, key: 'bad', tenant }])
    await platform.advance(30 * second)
    for (const { data } of numbered(5)) {
      await platform.publish([
        { data: -1, key: 'bad', tenant },
        { data, key: 'good', tenant },
      ])
      await platform.advance(2 * second)
      expect(endpoints.arrivals.filter((arrival) => arrival.data === data)).toHaveLength(1)
    }
  })

  it('W19: gets full speed again a minute later', async () => {
    const platform = await startPlatform(way)
    await platform.webhook('shop', { tenant })
    const { arrivals } = platform.endpoints
    platform.endpoints.answer = () => (arrivals.length === 0 ? { status: 429 } : {})
    await platform.publish([{ data: 0, tenant }])
    await platform.advance(minute + 5 * second)
    await platform.publish(numbered(20, () => ({ tenant })))
    await platform.advance(3 * second)
    expect(arrivals).toHaveLength(22)
  })
})

it('W19: a drain without a queue waits for a short pause, and then sends what has come meanwhile', async () => {
  const platform = await startPlatform({})
  await platform.webhook('shop', { scheduleMs: [0, 10 * minute] })
  const { arrivals } = platform.endpoints
  platform.endpoints.answer = ({ data }) =>
    data === 0 ? { status: 429, headers: { 'retry-after': '5' } } : {}
  await platform.publish([{ data: 0 }])
  await platform.advance(2 * second)
  await platform.publish([{ data: 1 }])
  await platform.advance(2 * second)
  expect(arrivals).toHaveLength(1)
  await platform.advance(3 * second)
  expect(arrivals).toHaveLength(2)
})

describe.for(drivenWays)('one slow request, with %s', ([, way, tenant]) => {
  it('W4: holds only its own key, also after it has timed out', async () => {
    const platform = await startPlatform(way)
    await platform.webhook('shop', { tenant, timeoutMs: 10 * second, scheduleMs: [0, 0] })
    const { arrivals } = platform.endpoints
    platform.endpoints.answer = ({ data }) => (data === 0 ? { afterMs: Infinity } : {})
    await platform.publish([{ data: 0, key: 'slow', tenant }])
    for (const [data, afterMs] of [
      [1, 3 * second],
      [2, 8 * second],
    ]) {
      await platform.advance(afterMs)
      await platform.publish([{ data, key: 'other', tenant }])
      await platform.advance(2 * second)
      expect(arrivals.filter((arrival) => arrival.data === data)).toHaveLength(1)
    }
  })

  it('W4: lets an endpoint that hangs have two requests', async () => {
    const platform = await startPlatform(way)
    await platform.webhook('shop', { tenant })
    platform.endpoints.answer = () => ({ afterMs: Infinity })
    for (const { data } of numbered(5)) {
      await platform.publish([{ data, tenant }])
      await platform.advance(2 * second)
    }
    expect(mostAtOnce(platform.endpoints.arrivals)).toBe(2)
  })
})
