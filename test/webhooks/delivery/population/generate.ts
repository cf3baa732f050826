import { createRandom, type Random } from '../../../support/random.ts'
import { minute, second, troubles, type Trouble } from './troubles.ts'

/** An endpoint, and the traffic that it gets. Its troubles have state, so it can be played once. */
export interface Endpoint {
  number: number
  title: string
  troubles: Trouble[]
  /** How long the customer's code takes. */
  answerMs: number
  traffic: Traffic
  keys: Keys
  /** `at` counts from the start of its traffic. */
  events: { at: number; key: string | null }[]
}

type Traffic = keyof typeof traffics
type Keys = keyof typeof keyOf

/** Each returns its title, and the times of its events. */
const traffics = {
  trickle(random: Random): [string, number[]] {
    return ['a trickle', Array.from({ length: 30 }, () => random.whole(0, 10 * minute))]
  },
  steady(random: Random, isSerial: boolean): [string, number[]] {
    const rate = random.pick(isSerial ? [0.33, 1, 2] : [0.33, 1, 5, 20])
    const times = Array.from({ length: 60 * rate }, (_, n) => ((n + random.next()) * second) / rate)
    return [`${rate} a second`, times]
  },
  bursts(random: Random): [string, number[]] {
    const [count, size] = [random.pick([1, 1, 2]), random.pick([14, 50, 200])]
    const times = Array.from({ length: count * size }, (_, n) => Math.floor(n / size) * 45 * second)
    return [`${count} × ${size} at once`, times]
  },
}

const keyOf = {
  'one key': () => 'k',
  'five keys': (event: number) => `k${event % 5}`,
  'many keys': (event: number) => `k${event % 100}`,
  'no keys': () => null,
  'stream order': (event: number) => `k${event % 100}`,
}

/** Events are published at multiples of this time, so that endpoints share statements. */
const tickMs = 100

/** The same number always gives the same endpoint. Every fourth has a second trouble. */
export function generateEndpoint(number: number): Endpoint {
  const random = createRandom(`endpoint ${number}`)
  const keys = random.pick<Keys>([...(Object.keys(keyOf) as Keys[]), 'many keys', 'no keys'])
  const traffic = random.pick<Traffic>(['trickle', 'steady', 'steady', 'bursts'])
  const [pace, times] = traffics[traffic](random, keys === 'one key' || keys === 'stream order')
  const events = times
    .toSorted((a, b) => a - b)
    .map((at, event) => ({ at: tickMs * Math.floor(at / tickMs), key: keyOf[keys](event) }))
  const makers = [
    troubles[number % troubles.length]!,
    ...(random.chance(0.25) ? [random.pick(troubles)] : []),
  ]
  const own = makers.map((make) => make(random, Math.max(events.at(-1)!.at, 10 * second)))
  const answerMs = random.pick([50, 200, 200, 400])
  const title = `${own.map((trouble) => trouble.title).join(', and ')}; ${pace}, ${keys}, ${answerMs} ms`
  return { number, title, troubles: own, answerMs, traffic, keys, events }
}
