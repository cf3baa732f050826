import type { ClaimedFields, DedupeMode } from '../../base/api/message.ts'

/** The delays between attempts. */
export interface Backoff {
  /** The longest delay after the first attempt: 0 to 7 days, default 1000. */
  baseMs?: number
  /** The factor by which each further delay grows: 1 to 100, default 2. */
  factor?: number
  /** The longest delay after any attempt: 0 to 7 days, default 10,800,000 (3 hours). */
  maxMs?: number
}

/** A message to send, with its data as JSON text. */
export interface NewMessage {
  /** One JSON document, kept byte for byte (outer white space is trimmed). */
  dataText: string
  /** Claims can select by type: 1 to 256 characters; absent or null: none. */
  type?: string | null
  /**
   * Messages with the same key are processed one at a time, in the order in which they were sent, regardless of
   * priority. A delayed message also delays those after it. If the queue has a `keyConcurrency`, that many are processed
   * at the same time, without an order. 1 to 512 characters; absent or null: not ordered.
   */
  key?: string | null
  /**
   * Metadata of the message: at most 64 names, 8 KiB in total.
   *
   * A send drops the headers with which Millrace steers a run, such as `millrace-stream`, `millrace-steps` and
   * `millrace-failed-run`, and `update` leaves them as they are. You can set `millrace-tenant`. An update keeps
   * it, `millrace-checked` and `millrace-alert`, unless you give them new values.
   */
  headers?: Record<string, string> | null
  /** Lower is claimed first: -32768 to 32767, default 0. */
  priority?: number
  /**
   * How long to wait before the start: up to 366 days, default 0.
   *
   * Not with `at`.
   */
  delayMs?: number
  /** When it can be claimed, by the database's clock. Not with `delayMs`. */
  at?: Date
  /**
   * Attempts before it becomes a dead letter: 1 to 1000, default 25, which take about a day.
   *
   * The first two crashes of a run's worker don't count, because nobody knows which run caused them. A worker takes
   * only one such suspect at a time, so its neighbours keep their attempts. Even those two count, though never as
   * the last attempt, if the worker held only this run, could start it at once, and the job has no `rateLimit`.
   *
   * A connection that the database refuses doesn't count either, in Millrace's own calls or in the client of
   * `step.transaction`. On Neon, that includes `Failed to acquire permit to connect`, `Too many connections`,
   * `Couldn't connect to compute node`, and `Control plane request failed` unless the endpoint is gone or disabled.
   * Errors of other clients count, as they may be for another database. So does a pool's own timeout. A lease that
   * can't be renewed ends as in a crash.
   */
  maxAttempts?: number
  /**
   * How long a claim holds it, in milliseconds, unless the claim sets another time: 1 to 86400000, default 30000.
   */
  leaseMs?: number
  /** The delay between attempts. Half of each delay is random (jitter). Default: from 1 second, doubling, up to 3 hours. */
  backoff?: Backoff
  /**
   * Prevents duplicates: while this key is valid, no other message of the same tenant with it is sent to the queue.
   * 1 to 256 characters.
   */
  dedupeKey?: string | null
  /**
   * How long `dedupeKey` is valid in the modes `window` and `unlessFailed`: 1 ms to 30 days, default 86,400,000 (a
   * day).
   */
  dedupeWindowMs?: number
  /**
   * What `dedupeKey` does; default `window`.
   *
   * - The first run's mode decides how long the key is taken. The second's decides whether it replaces.
   * - With `replace`, a run that a worker has claimed can finish, but isn't retried.
   * - If a run still waits after `maxDelayMs`, as in a backlog, the next send takes over its position and id.
   * - A manual retry always runs. With `unlessFailed`, it gets its key back, unless a newer run has it. Then both run.
   * - A run's input is fixed once a step is saved: the queue's `update` returns false, and `debounce` spares the run.
   *   `replace` cancels it when it next waits or changes invocation. If that wait starts just before the newer run
   *   commits, it is cancelled when the wait ends.
   */
  dedupeMode?: DedupeMode
  /**
   * In the modes `debounce` and `replace`: the longest wait, counted from the first of the sends that have replaced
   * each other. 1 ms to 366 days. Default: no limit.
   */
  maxDelayMs?: number
}

export type { DedupeMode, Held } from '../../base/api/message.ts'

/** A claimed message. */
export interface ClaimedMessage extends ClaimedFields {
  /** By the database's clock. */
  sentAt: Date
}
