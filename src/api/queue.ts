import {
  body,
  boolean,
  integer,
  number,
  object,
  orNull,
  text,
  type Fields,
  type Schema,
} from './json-schema.ts'

/** The target of a queue: the URL that its messages are sent to. */
export interface QueueTarget {
  /**
   * Receives each message as a POST. Has to be `https` and a public address, unless the server allows others.
   * `user:password@` is sent as Basic authentication, and shown as `***@`. Pass that back to keep it.
   */
  url: string
  /** The time limit of an attempt, until the response is complete: 1000 to 900,000 ms, default 30,000. */
  timeoutMs: number
}

/** The settings of a queue. */
export interface QueueSettings {
  /** How long finished messages are kept, in milliseconds; null, the default: they are deleted at once. */
  retainFinishedMs: number | null
  /** While this is true, no messages are handed out or sent. Those that are being processed continue. */
  paused: boolean
  /**
   * How many messages all workers together process at the same time: 1 to 100,000; null, the default: no limit.
   */
  concurrency: number | null
  /**
   * How many messages of each key are processed at the same time: 1 to 100,000; null, the default: one at a time, in the
   * order in which they were sent. Above 1, they have no order.
   */
  keyConcurrency: number | null
  /**
   * How many messages start per second, in total: 0.001 to 100,000; null, the default: no limit. 0.1 is one every
   * 10 seconds.
   */
  rateLimit: number | null
  /** Like `rateLimit`, but for each key separately. */
  keyRateLimit: number | null
  /** Send each message to this URL; null, the default: workers claim them. */
  target: QueueTarget | null
}

/** How many messages a queue has in each state. */
export interface QueueCounts {
  /** Ready to be claimed. */
  ready: number
  /** Delayed, or waiting to be retried. */
  delayed: number
  /** Waiting for an earlier message with the same key. */
  blocked: number
  leased: number
  /** Done, but still kept. */
  done: number
  dead: number
  /** There are more messages than the counts show. Each count goes up to 10,000, or less in long lists. */
  capped: boolean
}

/** The settings to change. Absent ones stay as they are, and null restores the default. */
export interface QueueChange extends Partial<Omit<QueueSettings, 'target' | 'paused'>> {
  paused?: boolean
  target?: {
    url: string
    timeoutMs?: number
    /**
     * The secret for signing requests: `whsec_` and 24 to 64 bytes in base64, or `whsk_` and 32. Default: the
     * current one, or a new one.
     */
    secret?: string
  } | null
}

/** The settings after a change. */
export interface ConfiguredQueue extends QueueSettings {
  /** The signing secret, if this change has set it. It is returned only once. */
  secret?: string
  /** For a `whsk_…` secret: the `whpk_…` key that the target verifies with. */
  publicKey?: string
}

const decadeMs = 10 * 366 * 86_400_000
const rate = { ...number, minimum: 0.001, maximum: 100_000 }
const places = { ...integer, minimum: 1, maximum: 100_000 }
const timeoutMs = { ...integer, minimum: 1000, maximum: 900_000 }

const limits = {
  retainFinishedMs: orNull({ ...integer, minimum: 1, maximum: decadeMs }),
  concurrency: orNull(places),
  keyConcurrency: orNull(places),
  rateLimit: orNull(rate),
  keyRateLimit: orNull(rate),
}

/** The request body that changes the settings of a queue. */
export const queueChange: Schema<QueueChange> = body({
  'retainFinishedMs?': limits.retainFinishedMs,
  'paused?': boolean,
  'concurrency?': limits.concurrency,
  'keyConcurrency?': limits.keyConcurrency,
  'rateLimit?': limits.rateLimit,
  'keyRateLimit?': limits.keyRateLimit,
  'target?': orNull(body({ url: text, 'timeoutMs?': timeoutMs, 'secret?': text })),
})

/** The settings as the server returns them. */
export const queueSettings = {
  ...limits,
  paused: boolean,
  target: orNull(object({ url: text, timeoutMs: integer })),
} satisfies Fields<QueueSettings>
