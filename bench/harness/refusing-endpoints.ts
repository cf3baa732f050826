import { setTimeout as delay } from 'node:timers/promises'
import type { Sample } from './case.ts'
import type { Published, Scene } from './scene.ts'
import type { Answer } from './scripted-endpoints.ts'

/** A customer whose endpoint refuses some requests, and its steady traffic. */
interface Refusing {
  title: string
  perSecond: number
  seconds: number
  /** How many keys take turns; 0: events have none. */
  keys: number
  /** The endpoint never takes every tenth event. */
  hasRefusedAccount?: true
  answer(isRefused: (n: number) => boolean): Answer
}

const taken = { status: 200, afterMs: 50 }
const refused = { status: 429, afterMs: 5 }

function tenAtOnce(): Answer {
  let open = 0
  return () => {
    if (open >= 10) return refused
    open++
    setTimeout(() => open--, 300)
    return { status: 200, afterMs: 300 }
  }
}

export const refusingEndpoints: Record<string, Refusing> = {
  random: {
    title: 'answers 429 to 2% at random',
    perSecond: 20,
    seconds: 70,
    keys: 100,
    answer: () => () => (Math.random() < 0.02 ? refused : taken),
  },
  account: {
    title: 'refuses one account of ten, without keys',
    perSecond: 10,
    seconds: 120,
    keys: 0,
    hasRefusedAccount: true,
    answer: (isRefused) => (n) => (isRefused(n) ? refused : taken),
  },
  key: {
    title: 'refuses one key of ten, with `Retry-After: 60`',
    perSecond: 2,
    seconds: 120,
    keys: 10,
    hasRefusedAccount: true,
    answer: (isRefused) => (n) => (isRefused(n) ? { ...refused, retryAfter: 60 } : taken),
  },
  concurrent: {
    title: 'answers 429 above ten at once',
    perSecond: 30,
    seconds: 70,
    keys: 100,
    answer: tenAtOnce,
  },
}

/** Counts the acceptable events that haven't arrived 7 seconds after the traffic has ended. */
export async function playRefusing(scene: Scene, endpoint: Refusing): Promise<Sample> {
  const { perSecond, seconds, keys, hasRefusedAccount } = endpoint
  const ofRefusedAccount = new Set<number>()
  await scene.addCustomer(
    'refusing',
    endpoint.answer((n) => ofRefusedAccount.has(n)),
    keys === 0 ? 'none' : undefined,
  )
  const start = performance.now()
  const publishing: Promise<Published[]>[] = []
  for (let turn = 0; turn < perSecond * seconds; turn++) {
    await delay(Math.max(0, start + (1000 * turn) / perSecond - performance.now()))
    if (hasRefusedAccount && turn % 10 === 0) ofRefusedAccount.add(scene.published.length)
    publishing.push(scene.publish('refusing', [`k${turn % Math.max(keys, 1)}`]))
  }
  const events = (await Promise.all(publishing)).flat()
  await delay(7_000)
  return {
    missing: events.filter(({ n }) => !ofRefusedAccount.has(n) && !scene.endpoints.arrivals.has(n)).length,
  }
}
