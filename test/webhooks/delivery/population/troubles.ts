// What endpoints do to requests. Chance only depends on the event and its number of requests, so each release has the same luck.
import { createHash } from 'node:crypto'
import type { Answer } from '../../../runtime/edge/support/driven-endpoints.ts'
import type { Random } from '../../../support/random.ts'

export const second = 1_000
export const minute = 60 * second
export const hour = 60 * minute

export interface Request {
  /** Milliseconds since the endpoint's traffic began. */
  at: number
  /** The number of its event, from 0. */
  event: number
  /** How often the event was sent, from 1. */
  count: number
  /** How many requests the customer's code is working on. */
  open: number
}

export interface Response extends Answer {
  /** The customer's code has run, although the request fails. */
  isHandled?: true
  /** The connection is refused, so nothing has got the request. */
  isUnreached?: true
}

/** A status, or a way to fail without one. */
export type Failure = number | 'reset' | 'hang' | 'no connection'

/** Its title, and a function from the time until the endpoint takes requests again to the response. */
export type Refusal = [string, (leftMs?: number) => Response]

export interface Trouble {
  kind: string
  title: string
  /** Returns undefined for a request that it lets through. */
  respond(request: Request): Response | undefined
  /** Whether the event never succeeds. */
  rejects?(event: number): boolean
  /** Events that it adds to the traffic, each with a key of its own. They always get this response. */
  adds?: { times: number[]; response: Response }
  /** It fails requests however slowly they come, so nobody can say when a key's events will have arrived. */
  isByChance?: true
}

/** From 0 up to 1, and the same for the same values. */
export function luckOf(...values: unknown[]): number {
  return createHash('md5').update(values.join(' ')).digest().readUInt32BE() / 2 ** 32
}

/** @param retryAfter in seconds. 'true': the time that is really left */
export function refusalOf(status: Failure, retryAfter: number | string = 'none'): Refusal {
  const respond = (leftMs = second): Response => {
    if (status === 'hang') return { status: 0, afterMs: Infinity }
    if (status === 'reset') return { status: 0, afterMs: 20 }
    if (status === 'no connection') return { status: 0, afterMs: 20, isUnreached: true }
    const seconds = retryAfter === 'true' ? Math.ceil(leftMs / second) : retryAfter
    return { status, afterMs: 20, headers: seconds === 'none' ? {} : { 'retry-after': String(seconds) } }
  }
  return [retryAfter === 'none' ? `${status}` : `${status} (Retry-After ${retryAfter})`, respond]
}

/** One of these failures, with a `Retry-After` that is true, fixed or absent. */
function refusal(random: Random, failures: Failure[]): Refusal {
  const status = random.pick(failures)
  if (status === 429 || status === 503)
    return refusalOf(status, random.pick(['none', 'none', 'true', 'true', 1, 5, 60]))
  return refusalOf(status, status === 521 ? random.pick(['none', 120]) : 'none')
}

/** Each takes `count` requests in `ms`. It returns 0 for one that it takes, or else the time until it takes one. */
const limiters = {
  window(count, ms) {
    let [window, taken] = [-1, 0]
    return (at) => {
      if (Math.floor(at / ms) !== window) [window, taken] = [Math.floor(at / ms), 0]
      return ++taken <= count ? 0 : ms - (at % ms)
    }
  },
  bucket(count, ms) {
    let [tokens, last] = [count, 0]
    return (at) => {
      ;[tokens, last] = [Math.min(count, tokens + ((at - last) * count) / ms), at]
      if (tokens < 1) return ((1 - tokens) * ms) / count
      tokens--
      return 0
    }
  },
  log(count, ms) {
    const times: number[] = []
    return (at) => {
      const leftMs = Math.max(0, (times.at(-count) ?? -Infinity) + ms - at)
      if (leftMs === 0) times.push(at)
      return leftMs
    }
  },
  // as HAProxy's `http_req_rate`: all requests of this period, and a share of those of the last one
  'counts refusals'(count, ms) {
    let [period, current, previous] = [0, 0, 0]
    return (at) => {
      const passed = Math.floor(at / ms) - period
      if (passed > 0) [period, previous, current] = [period + passed, passed === 1 ? current : 0, 0]
      return ++current + Math.floor(previous * (1 - (at % ms) / ms)) <= count ? 0 : ms
    }
  },
} satisfies Record<string, (count: number, ms: number) => (at: number) => number>

type Rate = [count: number, ms: number]

export function limitOf(
  algorithm: keyof typeof limiters,
  [count, ms]: Rate,
  [name, refuse]: Refusal,
): Trouble {
  const waitMs = limiters[algorithm](count, ms)
  return {
    kind: algorithm === 'counts refusals' ? 'limit that counts refusals' : 'rate limit',
    title: `${name} above ${count} in ${ms / second} s (${algorithm})`,
    respond({ at }) {
      const leftMs = waitMs(at)
      return leftMs > 0 ? refuse(leftMs) : undefined
    },
  }
}

function limit(kind: string, random: Random, rate: Rate, statuses: number[]): Trouble {
  return { ...limitOf(random.pick(['window', 'bucket', 'log']), rate, refusal(random, statuses)), kind }
}

function countingLimit(random: Random): Trouble {
  const rate = random.pick<Rate>([
    [10, second],
    [20, 10 * second],
    [100, 10 * second],
  ])
  return limitOf('counts refusals', rate, refusalOf(429))
}

export function outageOf(from: number, lastsMs: number, [name, refuse]: Refusal): Trouble {
  return {
    kind: name === 'no connection' ? 'refused connections' : 'outage',
    title: `${name} for ${lastsMs / second} s`,
    respond: ({ at }) => (at >= from && at < from + lastsMs ? refuse(from + lastsMs - at) : undefined),
  }
}

function outage(random: Random, trafficMs: number): Trouble {
  const lengths = [1.5, 3, 8, 20, 40, 90, 400, 2_400, 7_500].map((seconds) => seconds * second)
  const lastsMs = random.pick(lengths.filter((ms) => ms < 14 * trafficMs))
  const from = random.chance(0.3) ? 0 : random.whole(0, trafficMs / 2)
  const failures: Failure[] = [404, 429, 429, 500, 502, 503, 503, 521, 'reset', 'hang']
  return outageOf(from, lastsMs, refusal(random, random.chance(0.25) ? ['no connection'] : failures))
}

/** One of two servers behind a proxy is down for 20 seconds. */
export function rollingDeployOf(from: number): Trouble {
  let requests = 0
  return {
    kind: 'rolling deploy',
    title: '502 for every second request for 20 s',
    respond: ({ at }) =>
      at >= from && at < from + 20 * second && ++requests % 2 === 1 ? refusalOf(502)[1]() : undefined,
  }
}

function rollingDeploy(random: Random, trafficMs: number): Trouble {
  return rollingDeployOf(random.chance(0.3) ? 0 : random.whole(0, trafficMs / 2))
}

/** Events of a type that the customer's code can't handle, or of an account that is always refused. */
export function hopelessOf(times: number[], [name, refuse]: Refusal): Trouble {
  const response = refuse(hour)
  const isRefused = response.status === 429
  return {
    kind: isRefused ? 'refused account' : 'hopeless events',
    title: `${name} for ${times.length} more events`,
    respond: () => undefined,
    adds: { times, response: isRefused ? response : { status: response.status!, isHandled: true } },
  }
}

/** Events that keep the customer's code busy for this long, and then fail. Infinity: they hang. */
export function slowHopelessOf(times: number[], afterMs: number): Trouble {
  const hangs = afterMs === Infinity
  return {
    kind: 'slow hopeless events',
    title: `${hangs ? 'hang' : `500 after ${afterMs / second} s`} for ${times.length} more events`,
    respond: () => undefined,
    adds: { times, response: { status: hangs ? 0 : 500, afterMs, isHandled: true } },
  }
}

function spread(random: Random, trafficMs: number): number[] {
  return Array.from(
    { length: random.pick([10, 100, 100]) },
    () => second * random.whole(0, trafficMs / second),
  )
}

function hopelessType(random: Random, trafficMs: number): Trouble | Trouble[] {
  if (random.chance(2 / 3)) return slowHopelessAmidFailures(random, trafficMs)
  return hopelessOf(spread(random, trafficMs), refusal(random, [400, 500]))
}

/** They come in one batch or spread out, and the retries of good events compete with theirs. */
function slowHopelessAmidFailures(random: Random, trafficMs: number): Trouble[] {
  const batch = Array<number>(random.pick([5, 30])).fill(random.whole(0, trafficMs / 2))
  const times = random.chance(0.5) ? batch : spread(random, trafficMs)
  return [
    slowHopelessOf(times, random.pick([1.5 * second, 3 * second, 10 * second, Infinity, Infinity])),
    failsOnceOf(random.next(), random.pick([0.02, 0.05]), refusal(random, [500, 502, 'reset'])),
  ]
}

function hopelessBeforeOutage(random: Random, trafficMs: number): Trouble[] {
  const at = second * random.whole(0, trafficMs / 4 / second)
  const failure = refusal(random, ['no connection', 'no connection', 502, 503])
  return [
    hopelessOf(Array<number>(100).fill(at), refusal(random, [400, 500])),
    outageOf(at + random.pick([1, 3, 8]) * second, 30 * second, failure),
  ]
}

function refusedAccountAmidFailures(random: Random, trafficMs: number): Trouble[] {
  return [
    hopelessOf(spread(random, Math.min(trafficMs, 30 * second)), refusal(random, [429])),
    failsOnceOf(random.next(), random.pick([0.02, 0.05]), refusal(random, [500, 502, 'reset'])),
  ]
}

export function failsOnceOf(seed: number, share: number, [name, refuse]: Refusal): Trouble {
  return {
    kind: 'single failures',
    title: `${name} once for ${100 * share}% of the events`,
    respond: ({ event, count }) => (count === 1 && luckOf(seed, event) < share ? refuse() : undefined),
  }
}

function rateLimit(random: Random): Trouble {
  const rates: Rate[] = [
    [1, 2 * second],
    [2, second],
    [10, second],
    [10, second],
  ]
  return limit('rate limit', random, random.pick(rates), [429, 429, 429, 503])
}

function minuteLimit(random: Random): Trouble {
  return limit('limit by the minute', random, [random.pick([30, 120, 600]), minute], [429])
}

function concurrencyLimit(random: Random): Trouble {
  return concurrencyLimitOf(random.pick([2, 5, 10]), refusal(random, [429, 429, 500, 503]))
}

export function concurrencyLimitOf(most: number, [name, refuse]: Refusal): Trouble {
  return {
    kind: 'limit on concurrent requests',
    title: `${name} above ${most} at once`,
    respond: ({ open }) => (open >= most ? refuse() : undefined),
  }
}

/** The account's events are spread over the traffic, or come in one piece, as from an import. */
function accountLimit(random: Random): Trouble {
  const [seed, share] = [random.next(), random.pick([0.1, 0.1, 0.3, 0.5])]
  const inOnePiece = random.chance(0.25)
  const isOfAccount = (event: number): boolean =>
    inOnePiece ? event >= 5 && event < 5 + 100 * share : luckOf(seed, event) < share
  const account = inOnePiece ? `${100 * share} events in a row` : `${100 * share}% of the events`
  const isShut = random.chance(0.6)
  const [name, refuse] = refusal(random, [429])
  const limited = limit('', random, [1, second], [429])
  return {
    kind: 'limit for one account',
    title: `${isShut ? name : limited.title} for ${account}`,
    respond(request) {
      if (!isOfAccount(request.event)) return undefined
      return isShut ? refuse(hour) : limited.respond(request)
    },
    rejects: (event) => isShut && isOfAccount(event),
  }
}

function randomFailures(random: Random): Trouble {
  const [seed, share] = [random.next(), random.pick([0.02, 0.1, 0.3])]
  const [name, refuse] = refusal(random, ['reset', 'no connection', 429, 429, 500, 502, 503])
  return {
    kind: 'random failures',
    isByChance: true,
    title: `${name} for ${100 * share}% at random`,
    respond: ({ event, count }) => (luckOf(seed, event, count) < share ? refuse() : undefined),
  }
}

function oneBadEvent(random: Random): Trouble {
  return badEventOf(random.whole(0, 12), refusal(random, ['reset', 500, 502, 502, 503, 503, 'hang']))
}

export function badEventOf(bad: number, [name, refuse]: Refusal): Trouble {
  return {
    kind: 'one event always fails',
    title: `${name} for one event`,
    respond: ({ event }) => (event === bad ? { ...refuse(), isHandled: true } : undefined),
    rejects: (event) => event === bad,
  }
}

function slowResponses(random: Random): Trouble {
  const [seed, share, afterMs] = [
    random.next(),
    random.pick([0.02, 0.2]),
    random.pick([3 * second, Infinity]),
  ]
  const slow: Response = afterMs === Infinity ? { status: 0, afterMs, isHandled: true } : { afterMs }
  return {
    kind: 'slow responses',
    ...(afterMs === Infinity && { isByChance: true }),
    title: `${afterMs === Infinity ? 'hang' : '3 s'} for ${100 * share}% at random`,
    respond: ({ event, count }) => (luckOf(seed, event, count) < share ? slow : undefined),
  }
}

/** After 15 idle seconds, it needs a while to start. Requests wait for that, or fail. */
function coldStarts(random: Random): Trouble {
  const startMs = random.pick([2 * second, 8 * second])
  const [name, refuse] = refusal(random, [429, 502, 503, 'no connection'])
  const waits = random.chance(0.3)
  let [lastAt, upAt] = [-Infinity, 0]
  return {
    kind: 'cold starts',
    // a retry that comes late meets the next cold start
    ...(!waits && { isByChance: true }),
    title: `${waits ? 'a wait' : name} in a cold start of ${startMs / second} s`,
    respond({ at }) {
      if (at - lastAt > 15 * second) upAt = at + startMs
      lastAt = at
      if (at >= upAt) return undefined
      return waits ? { afterMs: upAt - at } : refuse(upAt - at)
    },
  }
}

/** Those that are listed twice have more cases. */
export const troubles: ((random: Random, trafficMs: number) => Trouble | Trouble[])[] = [
  outage,
  rateLimit,
  accountLimit,
  randomFailures,
  oneBadEvent,
  concurrencyLimit,
  minuteLimit,
  outage,
  slowResponses,
  coldStarts,
  rollingDeploy,
  countingLimit,
  hopelessType,
  hopelessBeforeOutage,
  refusedAccountAmidFailures,
]
