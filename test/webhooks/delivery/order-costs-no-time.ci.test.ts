// The same seeded outages with each ordering. A webhook without order is the oracle.
import { expect } from 'vitest'
import { defaultScheduleMs } from '../../../src/webhooks/engine/attempt/retry-policy.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { extent } from '../../support/extent.ts'
import { createRandom, testSeed } from '../../support/random.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { drivenWays } from './support/driven-ways.ts'

const second = 1_000
const minute = 60 * second
const hour = 60 * minute
/** Once a second for a key, outcomes that wait for their flush, and a platform's queue, which counts whole seconds. */
const slackMs = 3 * second
const answerMs = 100
const startPlatform = usePlatform()

/** Some events of two keys, during an outage of seconds to hours, in which a proxy finds no server. A 530 has no ladder, so all early tries are lent. */
function outageOf(seed) {
  const random = createRandom(seed)
  const lastsMs = random.pick([10 * second, 90 * second, 20 * minute, 4 * hour])
  const times = Array.from({ length: random.whole(3, 7) }, () => random.whole(0, lastsMs - 1))
  const events = times
    .toSorted((a, b) => a - b)
    .map((at, data) => ({ at, data, key: random.pick(['a', 'b']) }))
  return { lastsMs, events, status: 530 }
}

async function play([, way, tenant], ordering, { lastsMs, events, status }, untilMs) {
  const platform = await startPlatform(way)
  const { id } = await platform.webhook('shop', { ordering, tenant })
  await platform.advance(minute)
  const start = platform.now
  const statementTimes = []
  platform.fault = () => void statementTimes.push(platform.now - start)
  platform.endpoints.answer = ({ begun }) => ({
    status: begun - start < lastsMs ? status : 200,
    afterMs: answerMs,
  })
  for (const { at, data, key } of events) {
    await platform.advance(start + at - platform.now)
    await platform.publish([{ data, key, tenant }])
  }
  await platform.advance(start + untilMs - platform.now)
  const requests = platform.endpoints.arrivals.map(({ data, begun, status }) => ({
    data,
    status,
    at: begun - start,
  }))
  const log = []
  for (let cursor; cursor !== null;) {
    const page = await platform.store.webhooks.attempts(id, { limit: 100, cursor })
    log.unshift(...page.attempts.toReversed())
    cursor = page.next
  }
  return { requests, log, statementTimes }
}

/** Each event's attempts have consecutive numbers, and only one that succeeds comes before its time. */
function expectFullSchedules(log) {
  for (const offset of new Set(log.map((line) => line.offset))) {
    const attempts = log.filter((line) => line.offset === offset && !line.early)
    expect(attempts.map(({ attempt }) => attempt)).toEqual(attempts.map((_, n) => n + 1))
    for (const [n, { at, outcome }] of attempts.entries())
      if (n > 0 && outcome !== 'delivered')
        expect(Date.parse(at) - Date.parse(attempts[n - 1].at)).toBeGreaterThanOrEqual(defaultScheduleMs[n])
  }
}

describeInTurns(drivenWays, 'order with %s', (way, it) => {
  const seeds = Array.from({ length: extent(2, 12) }, (_, n) => `${testSeed()} ${way[0]} ${n}`)

  it.for(seeds)("W18: never makes a key's newest event wait longer (%s)", async (seed) => {
    const outage = outageOf(seed)
    const { lastsMs, events } = outage
    const untilMs = lastsMs + 8 * hour
    const none = await play(way, 'none', outage, untilMs)
    const failed = none.requests.filter(({ status }) => status !== 200)
    for (const ordering of ['key', 'stream']) {
      const { requests, log } = await play(way, ordering, outage, untilMs)
      const unitOf = (data) => (ordering === 'key' ? events[data].key : '')
      const newest = (unit, at) =>
        events.findLast((event) => unitOf(event.data) === unit && event.at <= at).data
      // whenever the newest event was tried without order, its unit was tried
      for (const { data, at } of failed.filter(
        ({ data, at }) => newest(unitOf(data), at + slackMs) === data,
      )) {
        const isNear = (one) => unitOf(one.data) === unitOf(data) && Math.abs(one.at - at) <= slackMs
        expect(requests.some(isNear), `${ordering}: event ${data} at ${at} ms`).toBe(true)
      }
      for (const unit of new Set(events.map(({ data }) => unitOf(data)))) {
        const delivered = requests.filter(({ data, status }) => unitOf(data) === unit && status === 200)
        expect(delivered.map(({ data }) => data)).toEqual(
          events.map(({ data }) => data).filter((data) => unitOf(data) === unit),
        )
        const tries = failed.filter(({ data }) => data === delivered.at(-1).data)
        const dueAt = (tries.at(-1)?.at ?? lastsMs) + defaultScheduleMs[tries.length]
        // if the outage ends just then, one of the two tries may be before its end
        if (dueAt > lastsMs + slackMs) expect(delivered[0].at).toBeLessThanOrEqual(dueAt + slackMs)
      }
      expectFullSchedules(log)
    }
    expectFullSchedules(none.log)
  })

  it.for(seeds.slice(0, extent(1, 6)))(
    'W18: costs a dead endpoint and the database nothing (%s)',
    async (seed) => {
      const outage = { ...outageOf(seed), lastsMs: Infinity }
      const days = defaultScheduleMs.reduce((sum, ms) => sum + ms)
      // until just before the first event's last attempt, after which the events behind it begin their own
      const untilMs = outage.events[0].at + days - minute
      const none = await play(way, 'none', outage, untilMs)
      // Neon sleeps after five idle minutes
      const wouldSleepAt = (at) =>
        !none.statementTimes.some((last) => at >= last - slackMs && at <= last + 5 * minute)
      for (const ordering of ['key', 'stream']) {
        const { requests, log, statementTimes } = await play(way, ordering, outage, untilMs)
        expect(requests.length).toBeLessThanOrEqual(none.requests.length)
        expect(statementTimes.filter(wouldSleepAt)).toEqual([])
        expect(log.filter(({ offset, early }) => offset === log[0].offset && !early)).toHaveLength(9)
        expect(log.filter(({ outcome }) => outcome !== 'retry')).toEqual([])
        expectFullSchedules(log)
      }
    },
  )

  it('W18: costs an endpoint that answers 503 no more requests than without order', async () => {
    const outage = { ...outageOf(seeds[0]), lastsMs: Infinity, status: 503 }
    const untilMs = outage.events[0].at + 8 * hour
    const none = await play(way, 'none', outage, untilMs)
    const { requests, log } = await play(way, 'key', outage, untilMs)
    expect(requests.length).toBeLessThanOrEqual(none.requests.length)
    expectFullSchedules(log)
  })
})
