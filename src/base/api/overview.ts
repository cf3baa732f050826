import { failureFields, type CurrentFailure, type FailureCause } from './failure.ts'
import { formatProblemFields, type FormatProblem } from './format-problem.ts'
import { boolean, integer, list, object, oneOf, orNull, text, time, type Fields } from './json-schema.ts'
import { readerProblemFields, type ReaderProblem } from './reader.ts'
import { stuckFields, type Stuck } from './stuck.ts'

/** What needs attention. Times are ISO 8601, UTC. */
export interface Overview {
  webhooks: { active: number; paused: number; disabled: number }
  /** Webhooks that are disabled or currently fail every attempt: at most 10. */
  failing: {
    id: string
    stream: string
    url: string
    state: 'active' | 'paused' | 'disabled'
    failingSince: string | null
    tenant: string | null
    cause: FailureCause
  }[]
  /** Whose the lag, the retries and the dead letters are: at most 5 webhooks for each problem. One with several comes once for each. */
  troubled: TroubledWebhook[]
  /** How many webhooks fail or have a problem, named or not. `webhooks.list({ problem: 'any' })` lists them. */
  troubledCount: number
  /** Whether the database has any jobs, and any other queues. */
  uses: { jobs: boolean; queues: boolean }
  /** Queues with a message that waits for a retry, or with a dead letter of the last day: at most 10. One with both comes twice. */
  failingQueues: FailingQueue[]
  /** Deliveries that failed, and those that wait for them. */
  deliveries: { retrying: number; blocked: number; dead: number }
  /** When the oldest event was published that an active webhook hasn't tried yet. */
  oldestWaitingAt: string | null
  /** Messages of all queues. */
  messages: { ready: number; delayed: number; leased: number; blocked: number }
  /** Dead letters of all queues, without callers that have only failed because of a called run that is counted. */
  deadLetters: number
  /** Of those messages and dead letters, the runs of jobs. */
  runs: { ready: number; leased: number; dead: number }
  /** The fields above whose count has stopped at a limit, such as `deliveries.dead`. There may be more, or an older event. */
  capped: string[]
  /** The next schedules to fire: at most 10. */
  schedules: {
    name: string
    nextAt: string
    target: { kind: 'stream' | 'queue'; name: string }
    isJob: boolean
  }[]
  stalled: Stalls
  /** What only a person can move: at most 20, warnings first. */
  stuck: Stuck[]
  /** Formats in the app's code whose webhooks get nothing. */
  formats: FormatProblem[]
  /** Readers that hold a stream past its retention, have missed events, or will. */
  readerProblems: ReaderProblem[]
  /** Who has blocked vacuum for 10,000 transactions or more, and what to do, for people to read. */
  oldSnapshot: { summary: string; advice: string } | null
  disk: DiskUse
  /** Only over HTTP: a setting of this server is unsafe in production. */
  warning?: string
}

export const webhookProblems = ['slowed', 'late', 'paused', 'flaky', 'retrying', 'dead'] as const

/** A problem to list webhooks by. `late` means more than a minute, and `any` includes failing webhooks. */
export type ProblemFilter = TroubledWebhook['problem'] | 'any'

/** A webhook with a problem. */
export interface TroubledWebhook {
  id: string
  url: string
  tenant: string | null
  /**
   * - `slowed`: it has been slowed down for five minutes, and an event has waited that long for its first attempt.
   * - `late`: it has an event that it hasn't tried. The first one has the overview's `oldestWaitingAt`.
   * - `paused`: it is paused, and events wait.
   * - `flaky`: at least three attempts have failed in the last hour, but not all. A single outage whose retries are done doesn't count.
   * - `retrying`, `dead`: it has such deliveries.
   */
  problem: (typeof webhookProblems)[number]
  /** The time of the oldest of those events or failures. For `dead`, that of the latest. For `slowed`, its `slowdown.since`. */
  since: string
}

/**
 * A queue whose messages fail.
 *
 * The overview looks for a retry among its next 50 timed messages, and the queue's own `failure` among 5,000.
 */
export interface FailingQueue {
  name: string
  /** Its messages are the runs of a job. */
  isJob: boolean
  failure: CurrentFailure
}

/**
 * How many webhooks, queues and schedules have had work due for two minutes without any progress.
 *
 * - A webhook is stalled if an event or a retry is due and no attempt was logged, a queue if a message is due and none
 *   was claimed, and a schedule if its time has passed.
 * - What is paused, disabled or suspended isn't stalled. Neither is what waits for a retry or a rate limit, nor a
 *   queue that is processing a message. So a handler that hangs while its lease is renewed looks like a long job.
 * - A ready message counts from when it was sent. So after a delay, a pause or a redrive, a queue can show as stalled
 *   until its next claim. So can a webhook whose filter skips old events for minutes.
 * - The console and the metrics check up to 1,000 of each kind that have work.
 *   `millrace doctor` checks 100,000, and fails for a stall. For a queue without a target, it only warns.
 */
export interface Stalls {
  webhooks: number
  queues: number
  schedules: number
  /** There were too many to check them all, so the three counts may be too low. */
  capped: boolean
  /** Those that have waited longest: at most 3 of each kind, preferring queues with a target. */
  oldest: Stall[]
}

const causes = [
  'environment',
  'open-transaction',
  'no-worker',
  'format',
  'no-forwarder',
  'no-drain',
  'drains-full',
  'error',
  'unknown',
] as const

/** Work that is due and doesn't move. */
export interface Stall {
  kind: 'webhook' | 'queue' | 'schedule'
  /** For a webhook, its id. */
  name: string
  /** It is a queue whose messages are the runs of a job. */
  isJob: boolean
  /** The customer whose webhook it is; otherwise null. */
  tenant: string | null
  since: string
  /** The most likely cause. Later versions may know more. */
  cause: (typeof causes)[number]
  /** The cause and what to do, for people to read. */
  advice: string
}

/** What fills the disk. All numbers but the total are estimated from a sample, and those per day from the last week. */
export interface DiskUse {
  /** All tables of the schema, with their indexes and free space. */
  bytes: number
  /** New events in streams without retention. */
  growthBytesPerDay: number
  /** The largest streams: at most 5. `bytesPerDay` doesn't count events that were deleted. `hasReset`: a consumer's rebuild needs them all. */
  streams: { name: string; bytes: number; bytesPerDay: number; hasRetention: boolean; hasReset: boolean }[]
}

const state = oneOf('active', 'paused', 'disabled')

/** The schema for each field of {@link Overview}. */
export const overviewFields = {
  webhooks: object({ active: integer, paused: integer, disabled: integer }),
  failing: list(
    object({
      id: text,
      stream: text,
      url: text,
      state,
      failingSince: orNull(time),
      tenant: orNull(text),
      cause: failureFields.cause,
    }),
  ),
  troubled: list(
    object({ id: text, url: text, tenant: orNull(text), problem: oneOf(...webhookProblems), since: time }),
  ),
  troubledCount: integer,
  uses: object({ jobs: boolean, queues: boolean }),
  failingQueues: list(object({ name: text, isJob: boolean, failure: object(failureFields) })),
  deliveries: object({ retrying: integer, blocked: integer, dead: integer }),
  oldestWaitingAt: orNull(time),
  messages: object({ ready: integer, delayed: integer, leased: integer, blocked: integer }),
  deadLetters: integer,
  runs: object({ ready: integer, leased: integer, dead: integer }),
  capped: list(text),
  schedules: list(
    object({
      name: text,
      nextAt: time,
      target: object({ kind: oneOf('stream', 'queue'), name: text }),
      isJob: boolean,
    }),
  ),
  stalled: object({
    webhooks: integer,
    queues: integer,
    schedules: integer,
    capped: boolean,
    oldest: list(
      object({
        kind: oneOf('webhook', 'queue', 'schedule'),
        name: text,
        isJob: boolean,
        tenant: orNull(text),
        since: time,
        cause: oneOf(...causes),
        advice: text,
      }),
    ),
  }),
  stuck: list(object(stuckFields)),
  formats: list(object(formatProblemFields)),
  readerProblems: list(object(readerProblemFields)),
  oldSnapshot: orNull(object({ summary: text, advice: text })),
  disk: object({
    bytes: integer,
    growthBytesPerDay: integer,
    streams: list(
      object({ name: text, bytes: integer, bytesPerDay: integer, hasRetention: boolean, hasReset: boolean }),
    ),
  }),
} satisfies Fields<Omit<Overview, 'warning'>>
