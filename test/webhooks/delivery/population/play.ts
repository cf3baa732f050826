import type { Arrival } from '../../../runtime/edge/support/driven-endpoints.ts'
import type { DrivenPlatform } from '../../../runtime/edge/support/driven-platform.ts'
import type { Endpoint } from './generate.ts'
import { hour, luckOf, minute, second, type Response } from './troubles.ts'

/** What happened at an endpoint. */
export interface Figures {
  /** How late the acceptable events arrived, in seconds. */
  median: number
  p99: number
  requests: number
  /** The most requests for one event that reached the customer's code. */
  reached: number
}

/** One webhook's endpoint during a play. */
class Receiver {
  readonly endpoint: Endpoint
  /** When its traffic begins, by the driven clock. */
  readonly startAt: number
  readonly #acceptable: number[]
  readonly #arrivedAt = new Map<number, number>()
  readonly #reached = new Map<number, number>()
  #busyUntil: number[] = []
  #requests = 0

  constructor(endpoint: Endpoint, startAt: number) {
    this.endpoint = endpoint
    this.startAt = startAt
    this.#acceptable = acceptableOf(endpoint)
  }

  get hasAll(): boolean {
    return this.#acceptable.every((event) => this.#arrivedAt.has(event))
  }

  respond({ begun, data: event }: Arrival, count: number): Response {
    const at = begun - this.startAt
    this.#requests++
    this.#busyUntil = this.#busyUntil.filter((end) => end > at)
    const request = { at, event, count, open: this.#busyUntil.length }
    const { troubles, answerMs, number } = this.endpoint
    const response = troubles.reduce<Response | undefined>(
      (found, one) => found ?? one.respond(request),
      undefined,
    )
    const afterMs = response?.afterMs ?? Math.round(answerMs * (0.8 + 0.4 * luckOf(number, event, count)))
    const succeeds = response?.status === undefined
    if (succeeds && !this.#arrivedAt.has(event)) this.#arrivedAt.set(event, at)
    if (succeeds || response.isHandled) {
      this.#reached.set(event, (this.#reached.get(event) ?? 0) + 1)
      this.#busyUntil.push(at + Math.min(afterMs, 15 * second))
    }
    return { ...response, afterMs }
  }

  /** An event that hasn't arrived counts as arriving at `now`. */
  figures(now: number): Figures {
    const delays = this.#acceptable
      .map((event) => (this.#arrivedAt.get(event) ?? now - this.startAt) - this.endpoint.events[event]!.at)
      .toSorted((a, b) => a - b)
    const percentile = (share: number): number =>
      Math.round((delays[Math.ceil(share * delays.length) - 1] ?? 0) / 100) / 10
    const reached = Math.max(0, ...this.#reached.values())
    return { median: percentile(0.5), p99: percentile(0.99), requests: this.#requests, reached }
  }
}

/** The events that the endpoint can take, and that don't have to wait for one that it can't. */
function acceptableOf({ events, troubles, keys }: Endpoint): number[] {
  const blocked = new Set<string | null>()
  return [...events.keys()].filter((event) => {
    const unit = keys === 'stream order' ? '' : events[event]!.key
    const isRejected = troubles.some((trouble) => trouble.rejects?.(event))
    if (isRejected && unit !== null) blocked.add(unit)
    return !isRejected && !blocked.has(unit)
  })
}

/** A play ends when all acceptable events have arrived, within these limits. */
const [leastMs, mostMs] = [11 * minute, 3 * hour]

/** Gives each endpoint a tenant and a webhook with default settings, and plays their traffic at the same time. */
export async function play(platform: DrivenPlatform, endpoints: Endpoint[]): Promise<Figures[]> {
  for (const { number, keys } of endpoints) {
    const ordering = keys === 'stream order' ? 'stream' : 'key'
    await platform.webhook(`e${number}`, { tenant: `t${number}`, ordering, jitterPercent: 20 })
  }
  await platform.advance(second)
  const start = platform.now
  // not all bursts at once, or they would wait for the worker's limit on requests
  const receivers = endpoints.map((endpoint, n) => new Receiver(endpoint, start + n * 300))
  const named = new Map(receivers.map((receiver) => [`e${receiver.endpoint.number}`, receiver]))
  platform.endpoints.answer = (arrival, count) => {
    const response = named.get(arrival.to)!.respond(arrival, count)
    // an event's jitter is the same in each release: this timer rings just before the response arrives
    const fixJitter = (): unknown =>
      Object.assign(platform, { random: () => luckOf(arrival.to, arrival.data, count) })
    platform.time.clock.setTimeout(fixJitter, Math.min(response.afterMs!, 15 * second - 1))
    return response
  }
  for (const [at, events] of ticksOf(receivers)) {
    await platform.advance(at - platform.now)
    await platform.publish(events)
  }
  const goesOn = (ms: number): boolean =>
    ms < leastMs || (ms < mostMs && !receivers.every(({ hasAll }) => hasAll))
  while (goesOn(platform.now - start)) await platform.advance(minute)
  return receivers.map((receiver) => receiver.figures(start + mostMs))
}

type Published = Parameters<DrivenPlatform['publish']>[0][number]

function ticksOf(receivers: Receiver[]): [number, Published[]][] {
  const ticks = new Map<number, Published[]>()
  for (const { endpoint, startAt } of receivers)
    for (const [data, { at, key }] of endpoint.events.entries()) {
      if (!ticks.has(startAt + at)) ticks.set(startAt + at, [])
      ticks.get(startAt + at)!.push({ data, key, tenant: `t${endpoint.number}` })
    }
  return [...ticks].toSorted(([a], [b]) => a - b)
}
