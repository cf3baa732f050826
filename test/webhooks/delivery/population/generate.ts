import { createRandom, type Random } from '../../../support/random.ts'
import { hour, minute, second, troubles, type Response, type Trouble } from './troubles.ts'

/** What an endpoint is made from. */
export interface Plan {
  troubles: Trouble[]
  traffic: Traffic
  keys: Keys
  /** How long the customer's code takes. Default: 200. */
  answerMs?: number
  /** The webhook's own settings. Default: none. */
  settings?: Settings
  /** It is played for at least this long. Default: until a minute after its last event. */
  leastMs?: number
}

/** An endpoint, and the traffic that it gets. Its troubles have state, so it can be played once. */
export interface Endpoint extends Required<Plan> {
  /** Its luck depends on this. */
  name: string
  title: string
  /** `at` counts from the start of its traffic. An event with a `response` always gets that. */
  events: { at: number; key: string | null; response?: Response }[]
}

export interface Settings {
  maxAttempts?: number
  scheduleMs?: number[]
}

export interface Traffic {
  title: string
  times: number[]
  /** Only steady traffic has this. */
  perSecond?: number
}

export type Keys = keyof typeof keyOf

const keyOf = {
  'one key': () => 'k',
  'five keys': (event: number) => `k${event % 5}`,
  'ten keys': (event: number) => `k${event % 10}`,
  'many keys': (event: number) => `k${event % 100}`,
  'no keys': () => null,
  'stream order': (event: number) => `k${event % 100}`,
}

/** Events are published at multiples of this time, so that endpoints share statements. */
export const tickMs = 500

export const defaultSettings: Required<Settings> = {
  maxAttempts: 10,
  scheduleMs: [
    0,
    5 * second,
    5 * minute,
    30 * minute,
    ...[2, 5, 10, 14, 20, 24].map((hours) => hours * hour),
  ],
}

/** The first sample of the manual's page on retries. */
export const ownSchedule: Settings = { maxAttempts: 5, scheduleMs: [0, 10 * second, 5 * minute, hour] }

export function steady(perSecond: number, lastsMs: number): Traffic {
  const length = Math.round((perSecond * lastsMs) / second)
  const times = Array.from({ length }, (_, n) => (n * second) / perSecond)
  return { title: `${perSecond} a second for ${lastsMs / second} s`, times, perSecond }
}

export function bursts(size: number, count = 1): Traffic {
  const times = Array.from({ length: count * size }, (_, n) => Math.floor(n / size) * 45 * second)
  return { title: `${count} × ${size} at once`, times }
}

export function isSerial(keys: Keys): boolean {
  return keys === 'one key' || keys === 'stream order'
}

export function endpointOf(name: string, plan: Plan): Endpoint {
  const { traffic, keys, answerMs = 200, settings = {} } = plan
  const usual = traffic.times.toSorted((a, b) => a - b).map((at, n) => ({ at, key: keyOf[keys](n) }))
  const added = plan.troubles
    .flatMap(({ adds }) => adds?.times.map((at) => ({ at, response: adds.response })) ?? [])
    .map((event, n) => ({ ...event, key: keys === 'no keys' ? null : `added ${n}` }))
  const events = [...usual, ...added]
    .map((event) => ({ ...event, at: tickMs * Math.floor(event.at / tickMs) }))
    .toSorted((a, b) => a.at - b.at)
  const own = Object.entries(settings).map(([setting, value]) => `${setting} ${String(value)}`)
  const facts = [traffic.title, keys, `${answerMs} ms`, ...own].join(', ')
  const title = `${plan.troubles.map((trouble) => trouble.title).join(', and ')}; ${facts}`
  return { leastMs: events.at(-1)!.at + minute, ...plan, answerMs, settings, name, title, events }
}

/** Heavy traffic is rare, because it takes most of a play's time. */
function pickTraffic(random: Random, keys: Keys): Traffic {
  const share = random.next()
  if (share < 0.02 && !isSerial(keys)) return bursts(1_500)
  if (share < 0.07) return steady(random.pick(isSerial(keys) ? [0.33, 1] : [0.33, 1, 2]), 10 * minute)
  if (share < 0.25)
    return { title: 'a trickle', times: Array.from({ length: 30 }, () => random.whole(0, 10 * minute)) }
  if (share < 0.55) return bursts(random.pick([14, 50, 200]), random.pick([1, 1, 2]))
  return steady(random.pick(isSerial(keys) ? [0.33, 1, 2] : [0.33, 1, 1, 2, 2, 5, 5, 20]), minute)
}

const ownSettings: Settings[] = [
  ownSchedule,
  ownSchedule,
  { scheduleMs: [0, second, 5 * second, 30 * second] },
  { maxAttempts: 1 },
  { maxAttempts: 2 },
  { maxAttempts: 3 },
]

/** The same seed and number always give the same endpoint. A third get another trouble, and a fifth have own settings. */
export function generateEndpoint(seed: string, number: number): Endpoint {
  const random = createRandom(`${seed} endpoint ${number}`)
  const keys = random.pick<Keys>([...(Object.keys(keyOf) as Keys[]), 'many keys', 'no keys'])
  const traffic = pickTraffic(random, keys)
  const makers = [
    troubles[number % troubles.length]!,
    ...(random.chance(1 / 3) ? [random.pick(troubles)] : []),
  ]
  return endpointOf(`${number}`, {
    troubles: makers.flatMap((make) => make(random, Math.max(...traffic.times, 10 * second))),
    traffic,
    keys,
    answerMs: random.pick([50, 200, 200, 400]),
    settings: random.chance(0.2) ? random.pick(ownSettings) : {},
  })
}
