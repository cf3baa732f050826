import { deliveryStates } from '../../../src/base/api/delivery.ts'
import type { Random } from '../../support/random.ts'

/** What a session may name in its requests. */
export interface Surroundings {
  random: Random
  /** Names of streams, queues, locks and the like that this session uses. */
  names: readonly string[]
  /** Where webhooks may send to; what is under `/fails` is refused there. */
  receiverUrl: string
}

export const types = ['order.created', 'order.paid', 'a']
const keys = ['k1', 'k2', 'Ключ 🗝']

/**
 * The schemas say what type a field has, and not which values make sense: those are here, by the field's name.
 * A field that is not here gets any value of its type.
 */
const byName: Record<string, (surroundings: Surroundings) => unknown> = {
  stream: name,
  queue: name,
  topic: name,
  name,
  channel: name,
  consumer: name,
  prefix: name,
  streamPrefix: name,
  code: ({ random }) => random.pick(['NOT_FOUND', 'INTERNAL']),
  url: ({ random, receiverUrl }) => `${receiverUrl}/${random.pick(['ok', 'fails'])}`,
  type: ({ random }) => random.pick(types),
  types: ({ random }) => [random.pick(types)],
  filter: ({ random }) => ({ type: [random.pick(types)], data: [{ exists: true }] }),
  key: ({ random }) => random.pick(keys),
  dedupeKey: ({ random }) => random.pick(keys),
  headers: () => ({ 'x-made-by': 'fuzz' }),
  secret: () => `whsec_${Buffer.alloc(24, 7).toString('base64')}`,
  limit: between(1, 20),
  wait: () => 0,
  waitMs: between(0, 20),
  ttlMs: between(100, 2_000),
  leaseMs: between(1, 2_000),
  delayMs: between(0, 50),
  everyMs: between(1_000, 100_000),
  ageMs: between(60_000, 100_000_000),
  retainFinishedMs: between(0, 1_000),
  overlapMs: between(0, 1_000),
  timeoutMs: between(1_000, 2_000),
  scheduleMs: () => [0, 20],
  maxAttempts: between(1, 5),
  giveUpOn: () => [501, '4xx'],
  disableAfterMs: between(1000, 86_400_000),
  jitterPercent: between(0, 100),
  rateLimit: between(100, 10_000),
  factor: between(1, 3),
  at: () => new Date(Date.now() + 100).toISOString(),
  time: () => new Date(Date.now() - 1_000).toISOString(),
  since: () => new Date(Date.now() - 1_000).toISOString(),
  cron: ({ random }) => random.pick(['*/5 * * * *', '0 0 3 1 *']),
  timeZone: ({ random }) => random.pick(['Europe/Berlin', 'UTC']),
  state: ({ random }) => random.pick(deliveryStates),
  outcome: ({ random }) => random.pick(['delivered', 'retry', 'dead']),
}

/** A value that makes sense under this name; undefined: any of its type does. */
export function sensibleValue(field: string, surroundings: Surroundings): unknown {
  return Object.hasOwn(byName, field) ? byName[field]!(surroundings) : undefined
}

function name({ random, names }: Surroundings): string {
  return random.pick(names)
}

function between(least: number, most: number) {
  return ({ random }: Surroundings): number => random.whole(least, most)
}
