// The times that a reader can work out from docs/reference/deliveries.md. A deploy takes 20 seconds, and an outage an hour.
import { expect } from 'vitest'
import { usePlatform } from '../../../runtime/edge/support/use-platform.ts'
import { describeInTurns } from '../../../support/taking-turns.ts'
import { bursts, endpointOf, type Keys } from './generate.ts'
import { isSuccess } from './history.ts'
import { play } from './play.ts'
import { hour, limitOf, outageOf, refusalOf, second, type Failure, type Trouble } from './troubles.ts'
import { ways, type Way } from './ways.ts'

/** The trouble, the seconds at which events are published, and the seconds between which the last one arrives. */
type Case = [trouble: () => Trouble, published: number[], arrives: [number, number], keys?: Keys]

const deploy = (failure: Failure) => () => outageOf(0, 20 * second, refusalOf(failure))
const outage = (failure: Failure) => () => outageOf(0, hour, refusalOf(failure))
const fiveIn = (seconds: number, retryAfter?: 'true') => () =>
  limitOf('window', [5, seconds * second], refusalOf(429, retryAfter))

const cases: Record<string, Case> = {
  'a deploy with 503': [deploy(503), [3], [20, 30]],
  'a deploy with refused connections': [deploy('no connection'), [3], [308, 370]],
  'a deploy with refused connections, and a later event': [deploy('no connection'), [3, 60], [60, 62]],
  'a deploy with 500': [deploy(500), [3], [308, 370]],
  'an outage with 502': [outage(502), [600], [9_905, 11_770]],
  'an outage with 502, and two events': [outage(502), [0, 1_200], [3_600, 4_800]],
  'an outage with refused connections, and one key': [
    outage('no connection'),
    [0, 4_000],
    [4_000, 4_002],
    'one key',
  ],
  'an outage with 500, and one key': [outage(500), [0, 4_000], [9_305, 11_170], 'one key'],
  'a rate limit': [fiveIn(1), bursts(8).times, [1, 2]],
  'a rate limit with Retry-After': [fiveIn(20, 'true'), bursts(8).times, [20, 25]],
  'a burst at a rate limit': [fiveIn(1), bursts(150).times, [29, 40]],
}

describeInTurns(Object.keys(ways) as Way[], '%s', (way, it) => {
  const startPlatform = usePlatform()

  it.for(Object.keys(cases))('W18, W19: after %s, events arrive when the manual says', async (name) => {
    const [trouble, published, [earliest, latest], keys = 'many keys'] = cases[name]!
    const endpoint = endpointOf('0', {
      troubles: [trouble()],
      traffic: { title: name, times: published.map((at) => at * second) },
      keys,
      answerMs: 50,
      leastMs: latest * second,
    })
    const [history] = await play(await startPlatform(ways[way].options), [endpoint])
    const arrivals = history!.exchanges.filter(isSuccess).map(({ begun }) => begun / second)
    expect(arrivals).toHaveLength(published.length)
    expect(arrivals.at(-1)).toBeGreaterThanOrEqual(earliest)
    expect(arrivals.at(-1)).toBeLessThanOrEqual(latest)
  })
})
