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

/** `isHandled`: the customer's code has run, although the request fails. */
export type Response = Answer & { isHandled?: true }

export interface Trouble {
  kind: string
  title: string
  /** Returns undefined for a request that it lets through. */
  respond(request: Request): Response | undefined
  /** Whether the event never succeeds. */
  rejects?(event: number): boolean
}

/** From 0 up to 1, and the same for the same values. */
export function luckOf(...values: unknown[]): number {
  return createHash('md5').update(values.join(' ')).digest().readUInt32BE() / 2 ** 32
}

/** A status, with a `Retry-After` that is true, fixed or absent. A proxy answers, unless the customer's code does. */
function refusal(random: Random, statuses: number[]): [string, (leftMs?: number) => Response] {
  const status = random.pick(statuses)
  const header = [429, 503].includes(status)
    ? random.pick(['none', 'none', 'true', 'true', 1, 5, 60])
    : 'none'
  const retryAfter = status === 521 ? random.pick(['none', 120]) : header
  const name = { 0: 'reset', [Infinity]: 'hang' }[status] ?? status
  const respond = (leftMs = second): Response => {
    if (status === Infinity) return { status: 0, afterMs: Infinity }
    const seconds = retryAfter === 'true' ? Math.ceil(leftMs / second) : retryAfter
    return { status, afterMs: 20, headers: seconds === 'none' ? {} : { 'retry-after': String(seconds) } }
  }
  return [retryAfter === 'none' ? `${name}` : `${name} (Retry-After ${retryAfter})`, respond]
}

/** Each takes `count` requests in `ms`. It returns 0 for one that it takes, or else the time until it takes one. */
const limiters: Record<string, (count: number, ms: number) => (at: number) => number> = {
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
}

function limit(kind: string, random: Random, [count, ms]: [number, number], statuses: number[]): Trouble {
  const algorithm = random.pick(Object.keys(limiters))
  const waitMs = limiters[algorithm]!(count, ms)
  const [name, refuse] = refusal(random, statuses)
  return {
    kind,
    title: `${name} above ${count} in ${ms / second} s (${algorithm})`,
    respond({ at }) {
      const leftMs = waitMs(at)
      return leftMs > 0 ? refuse(leftMs) : undefined
    },
  }
}

function outage(random: Random, trafficMs: number): Trouble {
  const lengths = [1.5, 3, 8, 20, 40, 90, 400, 2_400, 7_500].map((seconds) => seconds * second)
  const lastsMs = random.pick(lengths.filter((ms) => ms < 14 * trafficMs))
  const from = random.chance(0.3) ? 0 : random.whole(0, trafficMs / 2)
  const [name, refuse] = refusal(random, [0, 404, 429, 429, 500, 502, 503, 503, 521, Infinity])
  return {
    kind: 'outage',
    title: `${name} for ${lastsMs / second} s`,
    respond: ({ at }) => (at >= from && at < from + lastsMs ? refuse(from + lastsMs - at) : undefined),
  }
}

function rateLimit(random: Random): Trouble {
  const rates: [number, number][] = [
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
  const most = random.pick([2, 5, 10])
  const [name, refuse] = refusal(random, [429, 429, 500, 503])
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
  const [name, refuse] = refusal(random, [0, 429, 429, 500, 502, 503])
  return {
    kind: 'random failures',
    title: `${name} for ${100 * share}% at random`,
    respond: ({ event, count }) => (luckOf(seed, event, count) < share ? refuse() : undefined),
  }
}

function oneBadEvent(random: Random): Trouble {
  const bad = random.whole(0, 12)
  const [name, refuse] = refusal(random, [0, 500, 502, 502, 503, 503, Infinity])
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
    title: `${afterMs === Infinity ? 'hang' : '3 s'} for ${100 * share}% at random`,
    respond: ({ event, count }) => (luckOf(seed, event, count) < share ? slow : undefined),
  }
}

/** After 15 idle seconds, it needs a while to start. Requests wait for that, or fail. */
function coldStarts(random: Random): Trouble {
  const startMs = random.pick([2 * second, 8 * second])
  const [name, refuse] = refusal(random, [429, 502, 503])
  const waits = random.chance(0.3)
  let [lastAt, upAt] = [-Infinity, 0]
  return {
    kind: 'cold starts',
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
export const troubles: ((random: Random, trafficMs: number) => Trouble)[] = [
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
]
