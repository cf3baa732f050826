// What an endpoint has seen during a play, and the figures that follow from it.
import type { Endpoint } from './generate.ts'
import { minute, second, type Response } from './troubles.ts'

/** A request and its response. Times count from the start of the endpoint's traffic. */
export interface Exchange {
  event: number
  /** How often the event was sent, from 1. */
  count: number
  begun: number
  /** When the response arrived, or the request timed out. */
  ended: number
  response: Response
}

export interface History {
  endpoint: Endpoint
  /** In the order of sending. */
  exchanges: Exchange[]
  /** The events that became dead letters. */
  dead: Set<number>
  /** When the play of this endpoint ended. */
  endedAt: number
}

export interface Figures {
  /** How late the acceptable events arrived, in seconds. Dead ones don't count, and missing ones count until the end. */
  median: number
  p99: number
  latest: number
  requests: number
  /** Responses with 429 or 503. */
  refusals: number
  delivered: number
  /** The most requests for one event that reached the customer's code. */
  runs: number
  /** Acceptable events that became dead letters. */
  dead: number
  /** Acceptable events that still waited at the end. */
  missing: number
}

export function isSuccess({ response }: Exchange): boolean {
  return response.status === undefined
}

/** Events with the same unit are delivered in order; null: this one has no order. */
export function unitOf({ keys, events }: Endpoint, event: number): string | null {
  return keys === 'stream order' ? '' : events[event]!.key
}

/** The events that the endpoint can take, and that don't have to wait for one that it can't. */
export function acceptableOf(endpoint: Endpoint): number[] {
  const blocked = new Set<string | null>()
  return [...endpoint.events.keys()].filter((event) => {
    const unit = unitOf(endpoint, event)
    const isRejected =
      endpoint.events[event]!.response !== undefined || endpoint.troubles.some((one) => one.rejects?.(event))
    if (isRejected && unit !== null) blocked.add(unit)
    return !isRejected && !blocked.has(unit)
  })
}

export function figuresOf({ endpoint, exchanges, dead, endedAt }: History): Figures {
  const successes = exchanges.filter(isSuccess)
  const arrivedAt = new Map(successes.toReversed().map(({ event, begun }) => [event, begun]))
  const acceptable = acceptableOf(endpoint)
  const alive = acceptable.filter((event) => !dead.has(event))
  const delays = alive
    .map((event) => (arrivedAt.get(event) ?? endedAt) - endpoint.events[event]!.at)
    .toSorted((a, b) => a - b)
  const percentile = (share: number): number =>
    Math.round((delays[Math.ceil(share * delays.length) - 1] ?? 0) / 100) / 10
  const runs = endpoint.events.map(() => 0)
  for (const one of exchanges) if (isSuccess(one) || one.response.isHandled) runs[one.event]!++
  return {
    median: percentile(0.5),
    p99: percentile(0.99),
    latest: percentile(1),
    requests: exchanges.length,
    refusals: exchanges.filter(({ response }) => response.status === 429 || response.status === 503).length,
    delivered: arrivedAt.size,
    runs: Math.max(...runs),
    dead: acceptable.length - alive.length,
    missing: alive.filter((event) => !arrivedAt.has(event)).length,
  }
}

export function totalsOf(histories: History[]): Record<Total, number> {
  const all = histories.map(figuresOf)
  const sum = (name: keyof Figures): number => all.reduce((total, figures) => total + figures[name], 0)
  const lateBy = (ms: number): number => all.filter(({ p99 }) => p99 * second > ms).length
  return {
    'endpoints with events 1 minute late': lateBy(minute),
    'endpoints with events 10 minutes late': lateBy(10 * minute),
    '429s and 503s for each delivery': Math.round((100 * sum('refusals')) / sum('delivered')) / 100,
    'dead events': sum('dead'),
  }
}

export type Total =
  | 'endpoints with events 1 minute late'
  | 'endpoints with events 10 minutes late'
  | '429s and 503s for each delivery'
  | 'dead events'
