import { describe, expect, it } from 'vitest'
import { mostAtOnce, urlOf } from '../../runtime/edge/support/driven-endpoints.ts'
import { dataOf, numbered, usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { extent } from '../../support/extent.ts'
import { beginPause } from './support/begin-pause.ts'
import { drainsOrAll, drivenWays } from './support/driven-ways.ts'

const second = 1_000
const minute = 60 * second
const startPlatform = usePlatform()

const refusal = (status, seconds) => ({ status, afterMs: 20, headers: { 'retry-after': String(seconds) } })
const accepted = ({ endpoints }) => endpoints.arrivals.filter(({ status }) => status === 200)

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

// The last two may never refuse 24 requests in a row. Without a slowdown, only the ladder limits their refusals.
const bursts = [
  ['in a fixed window', fixedWindow, { keys: 200, afterMs: 50, mostRefused: 60 }],
  ['from a bucket, with one key', tokenBucket, { keys: 1, afterMs: 10, mostRefused: 60 }],
  ['from a bucket', tokenBucket, { keys: 200, afterMs: 200, mostRefused: 300 }],
  ['in a fixed window, with five keys', fixedWindow, { keys: 5, afterMs: 50, mostRefused: 100 }],
]

describe.for(drainsOrAll)('an endpoint that asks us to slow down, with %s', ([, way, tenant]) => {
  it.for(extent(bursts.slice(0, 2), bursts))(
    'W19: gets a burst at its pace of ten a second, %s',
    async ([, limiter, { keys, afterMs, mostRefused }]) => {
      const platform = await startPlatform(way)
      await platform.webhook('shop', { tenant })
      const takes = limiter()
      const { arrivals } = platform.endpoints
      platform.endpoints.answer = ({ begun }) =>
        takes(begun) ? { afterMs } : { status: 429, afterMs: 10, headers: { 'retry-after': '1' } }
      await platform.publish(numbered(200, (n) => ({ key: `k${n % keys}`, tenant })))
      await platform.advance(25 * second)
      expect(accepted(platform).length).toBeGreaterThanOrEqual(180)
      // an event that has been refused for so long may wait half as long again for its next step
      await platform.advance(15 * second)
      expect(accepted(platform)).toHaveLength(200)
      expect(arrivals.filter(({ status }) => status === 429).length).toBeLessThanOrEqual(mostRefused)
    },
  )

  it('W19: gets 14 events within 90 seconds if it takes one every two seconds', async () => {
    const platform = await startPlatform(way)
    await platform.webhook('shop', { tenant })
    let takenAt = -Infinity
    platform.endpoints.answer = ({ begun }) => {
      if (begun - takenAt < 2 * second) return refusal(429, 2)
      takenAt = begun
      return {}
    }
    await platform.publish(numbered(14, (n) => ({ key: `k${n}`, tenant })))
    await platform.advance(90 * second)
    expect(accepted(platform)).toHaveLength(14)
  })

  it.for([
    [429, 20],
    [503, 20],
    [429, 3_600],
  ])('W4: gets its other events at once after one %i with `Retry-After: %i`', async ([status, seconds]) => {
    const platform = await startPlatform(way)
    await platform.webhook('shop', { tenant })
    const { arrivals } = platform.endpoints
    platform.endpoints.answer = ({ data }) => (data === -1 ? refusal(status, seconds) : {})
    await platform.publish([{ data: -1, key: 'a', tenant }])
    await platform.advance(500)
    await platform.publish(numbered(10, () => ({ tenant })))
    await platform.advance(2 * second)
    expect(accepted(platform)).toHaveLength(10)
    await platform.advance(17 * second)
    expect(arrivals).toHaveLength(11)
  })

  it.for([429, 503])(
    'W19: gets a slowdown after the 24th %i in a row, although each has had a worker of its own',
    async (status) => {
      const platform = await startPlatform(way)
      const { id } = await platform.webhook('shop', { tenant })
      const slowdown = async () => (await platform.store.webhooks.get(id)).slowdown
      platform.endpoints.answer = () => refusal(status, 3_600)
      for (const { data } of numbered(24)) {
        expect(await slowdown()).toBeNull()
        await platform.publish([{ data, tenant }])
        await platform.advance(2 * second)
      }
      expect(await slowdown()).toMatchObject({ cause: 'refused' })
      platform.endpoints.answer = () => ({})
      await platform.publish([{ data: 24, tenant }])
      await platform.untilArrived(25)
      // half of the 46 seconds in which nothing has succeeded
      const { arrivals } = platform.endpoints
      expect(Math.abs(arrivals[24].begun - arrivals[23].ended - 23 * second)).toBeLessThan(2 * second)
    },
  )

  it('W19: gets no slowdown after 23 responses with 503 and no `Retry-After`, and then a 429', async () => {
    const platform = await startPlatform(way)
    // without retries, each event has a worker of its own
    const { id } = await platform.webhook('shop', { tenant, maxAttempts: 1 })
    platform.endpoints.answer = ({ data }) => ({ status: data < 23 ? 503 : 429, afterMs: 20 })
    for (const { data } of numbered(24)) {
      await platform.publish([{ data, tenant }])
      await platform.advance(2 * second)
    }
    expect(await platform.store.webhooks.get(id)).toMatchObject({ dead: 24, slowdown: null })
  })

  it('W19: gets no slowdown from refused retries that make dead letters', async () => {
    const platform = await startPlatform(way)
    const { id } = await platform.webhook('shop', { tenant, maxAttempts: 2, scheduleMs: [0, 10 * second] })
    platform.endpoints.answer = ({ data }) => (data === 23 ? {} : { status: 429, afterMs: 20 })
    await platform.publish(numbered(23, () => ({ tenant })))
    await platform.advance(3 * second)
    // a success ends the run of refusals, before the retries
    await platform.publish([{ data: 23, tenant }])
    await platform.advance(15 * second)
    await platform.publish([{ data: 24, tenant }])
    await platform.advance(2 * second)
    expect(await platform.store.webhooks.get(id)).toMatchObject({ dead: 23, slowdown: null })
  })

  it('W19: gets full speed a minute after its slowdown began, whatever it refuses meanwhile', async () => {
    const platform = await startPlatform(way)
    await platform.webhook('shop', { tenant })
    platform.endpoints.answer = ({ data }) => (data < 40 || data % 2 === 0 ? refusal(429, 3_600) : {})
    await platform.publish(numbered(400, () => ({ tenant })))
    await platform.advance(58 * second)
    expect(accepted(platform).length).toBeLessThan(60)
    await platform.advance(20 * second)
    expect(accepted(platform)).toHaveLength(180)
  })

  it('W19: gets no slowdown from refused retries', async () => {
    const platform = await startPlatform(way)
    const { id } = await platform.webhook('shop', { tenant })
    platform.endpoints.answer = (_, count) => (count === 1 ? { status: 500, afterMs: 20 } : refusal(429, 1))
    await platform.publish(numbered(30, () => ({ tenant })))
    await platform.advance(20 * second)
    expect(platform.endpoints.arrivals.length).toBeGreaterThan(90)
    expect((await platform.store.webhooks.get(id)).slowdown).toBeNull()
  })

  it('W19: keeps the longer wait when an open request is refused with a shorter one', async () => {
    const platform = await startPlatform(way)
    await platform.webhook('shop', { tenant, maxAttempts: 1 })
    const { arrivals } = platform.endpoints
    platform.endpoints.answer = ({ data }) =>
      data === 7 ? { ...refusal(429, 1), afterMs: 500 } : refusal(429, 30)
    await platform.publish(numbered(7, () => ({ tenant })))
    await platform.advance(2 * second)
    await platform.publish([7, 8].map((data) => ({ data, tenant })))
    await platform.advance(2 * second)
    await platform.publish([{ data: 9, tenant }])
    await platform.advance(26 * second)
    expect(arrivals).toHaveLength(9)
    await platform.advance(5 * second)
    expect(arrivals).toHaveLength(10)
  })

  it('W19: keeps its pace after dead letters at a limit by the second, although it asks for a minute', async () => {
    const platform = await startPlatform(way)
    const { id } = await platform.webhook('shop', { tenant, maxAttempts: 1 })
    const takes = fixedWindow()
    platform.endpoints.answer = ({ begun }) => (takes(begun) ? { afterMs: 50 } : refusal(429, 60))
    await platform.publish(numbered(200, (n) => ({ key: `k${n % 5}`, tenant })))
    await platform.advance(50 * second)
    const { unread, dead } = await platform.store.webhooks.get(id)
    expect([unread, dead < 60]).toEqual([0, true])
  })

  it('W19: is believed after eight refusals if each refusal makes a dead letter', async () => {
    const platform = await startPlatform(way)
    const { id } = await platform.webhook('shop', { tenant, maxAttempts: 1 })
    const upAt = platform.now + 50 * second
    platform.endpoints.answer = ({ begun }) =>
      begun < upAt ? refusal(503, Math.ceil((upAt - begun) / second)) : {}
    for (const { data } of numbered(30)) {
      await platform.publish([{ data, tenant }])
      await platform.advance(2 * second)
    }
    expect(await platform.store.webhooks.get(id)).toMatchObject({ dead: 8, unread: 0 })
  })

  it('W19: is left alone from its response on, and not from when that was stored', async () => {
    const platform = await startPlatform(way)
    await platform.webhook('shop', { tenant, maxAttempts: 1 })
    platform.endpoints.answer = () => refusal(429, 20)
    for (const { data } of numbered(12)) {
      await platform.publish([{ data, tenant }])
      await platform.advance(2 * second)
    }
    await platform.advance(minute)
    const [last, next] = platform.endpoints.arrivals.slice(7)
    expect(next.begun - last.begun).toBeGreaterThanOrEqual(20 * second)
    // a queue only counts whole seconds
    expect(next.begun - last.begun).toBeLessThan(20 * second + ('forwarders' in way ? 200 : 1_200))
  })

  it('W19: is not left alone for a minute after three seconds of maintenance', async () => {
    const platform = await startPlatform(way)
    await platform.webhook('shop', { tenant })
    const upAt = platform.now + 3 * second
    platform.endpoints.answer = ({ begun }) => (begun < upAt ? refusal(503, 60) : {})
    for (const { data } of numbered(40)) {
      await platform.publish([{ data, tenant }])
      await platform.advance(200)
    }
    await platform.advance(second)
    expect(dataOf(accepted(platform))).toEqual(
      expect.arrayContaining(numbered(25).map(({ data }) => data + 15)),
    )
  })

  it('W19: is not slowed down for long if it refuses three events of ten at any pace', async () => {
    const platform = await startPlatform(way)
    await platform.webhook('shop', { tenant })
    platform.endpoints.answer = ({ data }) => (data < 10 || data % 10 < 3 ? refusal(429, 60) : {})
    await platform.publish(numbered(210, () => ({ tenant })))
    await platform.advance(25 * second)
    expect(accepted(platform)).toHaveLength(140)
  })

  it('W19: gets the events behind many that it never takes, after about a minute', async () => {
    const platform = await startPlatform(way)
    await platform.webhook('shop', { tenant })
    platform.endpoints.answer = ({ data }) => (data < 100 ? refusal(429, 3_600) : {})
    await platform.publish(numbered(110, () => ({ tenant })))
    await platform.advance(135 * second)
    expect(accepted(platform)).toHaveLength(10)
  })

  it.for([
    ['giveUp', (webhooks, id, offset) => webhooks.giveUp(id, offset), 28 * second],
    ['a new URL', (webhooks, id) => webhooks.update(id, { url: urlOf('moved') }), 0],
  ])(
    'W19: gets its waiting event without needless claims, after %s during the pause',
    async ([, change, dueMs]) => {
      const platform = await startPlatform(way)
      const { webhooks } = platform.store
      const { id } = await platform.webhook('shop', { tenant })
      await beginPause(platform, tenant)
      const changedAt = platform.now
      await platform.publish([{ data: 1, tenant }])
      await change(webhooks, id, (await webhooks.attempts(id)).attempts[0].offset)
      const statements = platform.statements.length
      await platform.time.until(() => accepted(platform).length === 1)
      expect(Math.abs(platform.now - changedAt - dueMs)).toBeLessThan(2 * second)
      const claims = platform.statements
        .slice(statements)
        .filter((text) => /claim_webhooks|find_work_for_drain/.test(text))
      expect(claims.length).toBeLessThan(10)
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
})

it('W19: a drain without a queue waits for a short pause, and then sends what has come meanwhile', async () => {
  const platform = await startPlatform({})
  await platform.webhook('shop', { scheduleMs: [0, 10 * minute] })
  platform.endpoints.answer = ({ data }) => (data < 24 ? refusal(429, 2) : {})
  await platform.publish(numbered(24))
  await platform.advance(500)
  await platform.publish([{ data: 24 }])
  await platform.advance(400)
  expect(accepted(platform)).toHaveLength(0)
  await platform.advance(2 * second)
  expect(accepted(platform)).toHaveLength(1)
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
