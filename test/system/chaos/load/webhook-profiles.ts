import type { Random } from '../../../support/random.ts'
import { brokenKey } from './streams.ts'

/** What a receiver does with a request. */
export type Act = 'ok' | 'slow' | 'error' | 'reset' | 'hang'

/** A webhook of a run, and how its receiver behaves. */
export interface WebhookProfile {
  name: string
  ordering: 'stream' | 'key'
  maxAttempts: number
  timeoutMs: number
  broken: 'all' | readonly string[]
  /** Its URL is changed, and its events are resent. */
  isChanged?: true
  /** What happens to a request for an event that was not delivered yet. */
  act(random: Random, event: { key: string | null; number: number }): Act
}

/** In real time, a busy machine can delay an answer by this much. Its sender may then time out, and rightly sends again. */
export const longestStallMs = 10_000

/** Receivers answer each success with the next of many statuses, so a receipt's status tells which request it is for. */
export function successStatus(request: number): number {
  return 200 + (request % 100)
}

const patient = { maxAttempts: 50, timeoutMs: 30_000 }

export const webhookProfiles: readonly WebhookProfile[] = [
  {
    ...{ name: 'steady', ordering: 'key', broken: [brokenKey], ...patient },
    act: (random, { key }) => (key === brokenKey ? 'error' : random.chance(0.1) ? 'slow' : 'ok'),
  },
  {
    ...{ name: 'moody', ordering: 'key', broken: [], ...patient },
    act: (random) => random.pick(['ok', 'ok', 'ok', 'ok', 'ok', 'ok', 'slow', 'error', 'reset']),
  },
  {
    ...{ name: 'in one order', ordering: 'stream', broken: [], ...patient },
    act: (random) => (random.chance(0.02) ? 'error' : 'ok'),
  },
  {
    // each twentieth event is never taken, and dies
    ...{ name: 'picky', ordering: 'key', broken: [], ...patient, maxAttempts: 3 },
    act: (_, { number }) => (number % 20 === 0 ? 'error' : 'ok'),
  },
  {
    ...{ name: 'hanging', ordering: 'key', broken: 'all', maxAttempts: 50, timeoutMs: 1_000 },
    act: (random) => random.pick(['hang', 'error']),
  },
  {
    name: 'moving',
    ordering: 'key',
    broken: [],
    isChanged: true,
    ...patient,
    // slow requests are still open when the URL changes
    act: (random) => random.pick(['ok', 'ok', 'ok', 'slow', 'slow', 'error']),
  },
]
