// What the readers of the stream `orders` should have got, from what was published and what their endpoints and handlers saw.
import type { DrivenPlatform } from '../../../runtime/edge/support/driven-platform.ts'
import type { Random } from '../../../support/random.ts'

export const slowMs = 12_000

export interface ModelEvent {
  /** Its data. */
  number: number
  offset: number
  type: string
  tenant: string
  at: number
}

export interface ModelReader {
  kind: 'webhook' | 'consumer' | 'job'
  /** For a webhook, its id. */
  name: string
  /** Whether an event is after its start, and has its tenant and one of its types. */
  matches(event: ModelEvent): boolean
  isDone(event: ModelEvent): boolean
  /** Whether a webhook has a dead letter for it. No run is long enough for one to let go. */
  isDead?(event: ModelEvent): boolean
  /** The first part of a webhook's host name. */
  endpoint?: string
  tenant?: string | null
  /** Whether a webhook was disabled at the last check. */
  isDisabled?: boolean
  /** The offsets that a webhook was told to give up. */
  givenUp?: Set<number>
  /** A consumer's saved offset. */
  offset?: number
  /** What was deleted before it was done with it. It may also have missed what it read in the same step. */
  missed: { least: number; most: number }
}

/** The code that new processes load. */
export interface Release {
  job: 'receipt' | 'receipt-2'
  env: { VERCEL_DEPLOYMENT_ID: string }
}

export interface Model {
  release: Release
  platform: DrivenPlatform
  random: Random
  /** Those that were stored at the last check, and those since. */
  events: ModelEvent[]
  published: number
  readers: ModelReader[]
  retention: { ageMs: number | null; count: number | null; keepUnread: boolean | null; since: number }
  /** How far this step has trimmed. */
  trimmed: number
  /** The status with which an endpoint answers every third event. Default: 200. */
  failures: Map<string, number>
  /** The endpoints that take {@link slowMs} to answer. */
  slow: Set<string>
}

export function unreadBy(reader: ModelReader, events: readonly ModelEvent[]): ModelEvent[] {
  return events.filter((event) => reader.matches(event) && !reader.isDone(event))
}
