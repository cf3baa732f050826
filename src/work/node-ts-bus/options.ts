import { assertInteger } from '../../base/errors/assert.ts'
import type { Db } from '../../postgres/db/port.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { pollsOf, type PollOptions, type Polls } from '../../base/ports/waker.ts'
import type { NewMessage } from '../queues/message.ts'
import { defaultMaxAttempts } from '../queues/validate-message.ts'
import { assertSharedName } from '../../base/names/names.ts'
import type { Notifier } from '../../postgres/wakes/notifier.ts'

/** An existing store, as returned by `createMillrace`. */
export interface SharedStore {
  readonly notifier: Notifier
  readonly db: Db
}

/** The endpoint's database: one of its own, or a store that it shares. */
export type BusDatabase =
  | {
      /** From `millrace/node-postgres` or another driver. The transport owns it, and closes it with the bus. */
      db: Db
      millrace?: undefined
    }
  | {
      /** Uses the store's pool and its LISTEN connection, and leaves both open. */
      millrace: SharedStore
      db?: undefined
    }

/** Options for sending a message, besides its body and attributes. */
export type BusMessageOptions = Pick<
  NewMessage,
  'key' | 'priority' | 'delayMs' | 'at' | 'dedupeKey' | 'dedupeWindowMs'
>

/** The polling intervals only apply with `db`, since a store has its own. */
export interface BusEndpointSettings extends PollOptions {
  /** The queue that this service receives from. */
  queueName: string
  /**
   * `create` creates the queue and its bindings when the bus is initialized; `verify` only checks that they exist.
   * Default `create`.
   */
  provision?: 'create' | 'verify'
  /**
   * How often a message is attempted before it becomes a dead letter: 1 to 1000, default 25.
   *
   * If sender and receiver differ, the lower value counts.
   */
  maxAttempts?: number
  /**
   * How long a message is leased, in milliseconds. The lease is extended while the message is handled. 1 to
   * 86400000, default 30000.
   */
  leaseMs?: number
  /**
   * The longest time that a lease is extended for. The bus forgets a message if its `afterReceive` or `onError`
   * listener throws; after this time, the message is delivered again. 1 to 86400000, default 3600000 (an hour).
   */
  maxHandlingMs?: number
  /**
   * False if LISTEN doesn't work, as with a transaction-mode pooler. Only with `db`. Default: true if the driver
   * supports it.
   */
  listen?: boolean
  /** Clock, random numbers and log. Default: the system's, with the bus's logger. */
  ports?: Ports
}

/** All options of a bus endpoint. */
export type BusEndpointOptions = BusDatabase & BusEndpointSettings

/** The settings, with defaults filled in. */
export type ResolvedSettings = BusEndpointSettings &
  Required<Pick<BusEndpointSettings, 'provision' | 'maxAttempts' | 'leaseMs' | 'maxHandlingMs'>> & {
    polls: Polls
  }

const day = 86_400_000

/**
 * Checks the options, and fills in defaults.
 *
 * @throws INVALID_NAME, INVALID_INPUT naming the option
 */
export function resolveSettings(options: BusEndpointOptions): ResolvedSettings {
  assertSharedName('queue', options.queueName)
  const {
    provision = 'create',
    maxAttempts = defaultMaxAttempts,
    leaseMs = 30_000,
    maxHandlingMs = 3_600_000,
  } = options
  if ((options.db === undefined) === (options.millrace === undefined))
    throw invalidInput('db', 'or millrace is required')
  if (provision !== 'create' && provision !== 'verify')
    throw invalidInput('provision', 'must be create or verify')
  return {
    ...options,
    provision,
    polls: pollsOf(options),
    maxAttempts: assertInteger(maxAttempts, 'maxAttempts', 1, 1000),
    leaseMs: assertInteger(leaseMs, 'leaseMs', 1, day),
    maxHandlingMs: assertInteger(maxHandlingMs, 'maxHandlingMs', 1, day),
  }
}
