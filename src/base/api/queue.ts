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
  /**
   * The time limit of an attempt, until the response is complete: 1000 to 900,000 ms, default 30,000.
   *
   * A serverless sender's time limit caps it: in the examples, at 14 minutes on Cloudflare, almost 5 on Vercel, and 24
   * seconds on Netlify.
   */
  timeoutMs: number
}

/**
 * At most `starts` messages start in any period of `perMs`, and they may start all at once. Retries and runs that continue
 * after a wait neither count nor wait for it.
 *
 * Neither do `onFailure` and dead letters that you retry. Workers prefetch nothing in such a queue, except with
 * their first claim in `work` or for a target. Messages that wait for the queue's limit are `ready`, and those
 * that wait for a key's are `delayed` or `blocked`.
 */
export interface StartLimit {
  /** How many may start in any period: 1 to 1,000,000. */
  starts: number
  /** The length of the period: 1 ms to 366 days. */
  perMs: number
}

/** The settings of a queue. */
export interface QueueSettings {
  /**
   * How long finished messages are kept, in milliseconds. With null, the default, a queue deletes them at once, and a
   * job keeps its runs for 7 days, and failed ones for 30.
   */
  retainFinishedMs: number | null
  /** While this is true, no messages are handed out or sent. Those that are being processed continue. */
  paused: boolean
  /**
   * How many messages all workers together process at the same time: 1 to 100,000; null, the default: no limit.
   *
   * You can change limits while messages wait. Those that a worker has prefetched can still start for 500 ms.
   */
  concurrency: number | null
  /**
   * How many messages of each key are processed at the same time: 1 to 100,000; null, the default: one at a time, in the
   * order in which they were sent. Above 1, they have no order.
   */
  keyConcurrency: number | null
  /**
   * Whether the messages of a key keep their order, if only one is processed at a time. Default: true. With false, a message
   * that waits for its time, a retry or a step lets the next one go.
   *
   * If a key gets its order back, its oldest unfinished message goes first.
   */
  keyOrder: boolean
  /**
   * How many messages start per second, in total: 0.001 to 100,000; null, the default: no limit. 0.1 is one every
   * 10 seconds. Every attempt counts. A limit that was given as `{ starts, perMs }` is in `startLimit` instead.
   */
  rateLimit: number | null
  /** Like `rateLimit`, but for each key separately. */
  keyRateLimit: number | null
  /** How many messages have their first start in a period; null, the default: no limit. */
  startLimit: StartLimit | null
  /** Like `startLimit`, but for each key separately. */
  keyStartLimit: StartLimit | null
  /**
   * Send each message to this URL; null, the default: workers claim them.
   *
   * Without a `concurrency`, each sender makes up to 128 requests at once (four on Cloudflare). Busy queues are served
   * round-robin.
   */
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
export interface QueueChange extends Partial<
  Omit<QueueSettings, 'target' | 'paused' | 'keyOrder' | 'rateLimit' | 'keyRateLimit'>
> {
  paused?: boolean
  /** False: a key only limits, so a message that waits lets the next one go. Default: true. */
  keyOrder?: boolean | null
  /**
   * How many attempts start per second (0.001 to 100,000), or how many messages have their first start in a period. Each
   * form replaces the other, unless you also give `startLimit`.
   *
   * With a quota, `{ starts, perMs }`:
   *
   * - A start counts when a worker claims the message. If it is requeued, it doesn't count again.
   * - A new quota counts from when it is set. A changed one also counts earlier starts, as far back as the old period.
   * - While a quota is used up, retries and continuing runs go by priority and age, not by tenant.
   */
  rateLimit?: number | StartLimit | null
  /** Like `rateLimit`, but for each ordering key separately. Default: no limit. */
  keyRateLimit?: number | StartLimit | null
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
  /** Pausing or resuming has created the queue, so its name may be misspelled. */
  warning?: string
}

const decadeMs = 10 * 366 * 86_400_000
const retention = { ...integer, minimum: 1, maximum: decadeMs }
const rate = { ...number, minimum: 0.001, maximum: 100_000 }
const startFields = {
  starts: { ...integer, minimum: 1, maximum: 1_000_000 },
  perMs: { ...integer, minimum: 1, maximum: 366 * 86_400_000 },
}
const anyRate: Schema<number | StartLimit> = { oneOf: [rate, body(startFields)] }
const places = { ...integer, minimum: 1, maximum: 100_000 }
const timeoutMs = { ...integer, minimum: 1000, maximum: 900_000 }

/** A limit of a queue, which a job can declare too. Its column in the table `queues` has the same name. */
export interface Limit {
  name: Exclude<keyof QueueSettings, 'startLimit' | 'keyStartLimit' | 'paused' | 'target'>
  /** Without null, which restores the default. */
  schema: Schema
  /** For its option of `millrace queues configure`. */
  help: string
  /** For a rate: the setting that holds it if it is given as `{ starts, perMs }`. */
  inPeriod?: 'startLimit' | 'keyStartLimit'
}

/** Their order is part of a deployment's hash. drizzle/functions/jobs/declare_queue.sql lists them too. */
export const queueLimits: readonly Limit[] = [
  { name: 'retainFinishedMs', schema: retention, help: 'how long finished messages are kept' },
  { name: 'concurrency', schema: places, help: 'how many messages are processed at once' },
  {
    name: 'keyConcurrency',
    schema: places,
    help: 'how many messages of each ordering key are processed at once; without a limit, one, in order',
  },
  {
    name: 'rateLimit',
    schema: rate,
    help: 'how many messages start per second; or STARTS/MS, such as 100/3600000: first starts in any period',
    inPeriod: 'startLimit',
  },
  {
    name: 'keyRateLimit',
    schema: rate,
    help: 'a rate limit for each ordering key, in the same forms',
    inPeriod: 'keyStartLimit',
  },
  {
    name: 'keyOrder',
    schema: boolean,
    help: 'if false, a message that waits lets the next one with its ordering key go',
  },
]

function schemasOf(field: (limit: Limit) => [name: string, schema: Schema]): Record<string, Schema> {
  return Object.fromEntries(queueLimits.map(field))
}

/** The request body that changes the settings of a queue. */
export const queueChange: Schema<QueueChange> = body({
  ...schemasOf(({ name, schema, inPeriod }) => [`${name}?`, orNull(inPeriod ? anyRate : schema)]),
  'startLimit?': orNull(body(startFields)),
  'keyStartLimit?': orNull(body(startFields)),
  'paused?': boolean,
  'target?': orNull(body({ url: text, 'timeoutMs?': timeoutMs, 'secret?': text })),
})

/** The settings as the server returns them. */
export const queueSettings = {
  ...schemasOf(({ name, schema }) => [name, schema === boolean ? schema : orNull(schema)]),
  startLimit: orNull(object(startFields)),
  keyStartLimit: orNull(object(startFields)),
  paused: boolean,
  target: orNull(object({ url: text, timeoutMs: integer })),
} as Fields<QueueSettings>
