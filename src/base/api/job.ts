import { messageOptions } from './bodies.ts'
import { childCounts } from './children.ts'
import {
  anyJson,
  body,
  boolean,
  integer,
  list,
  object,
  oneOf,
  orNull,
  text,
  time,
  type Fields,
  type Schema,
} from './json-schema.ts'
import type { DedupeMode } from './message.ts'
import { outputPage, type OutputPage } from './output.ts'
import { queueSettings, type QueueSettings } from './queue.ts'
import { runStates, type ChildCounts, type RunState, type StepKind, type StepState } from './run.ts'
import { expiresInSeconds } from './token.ts'

/** Events of a stream. */
export interface EventSelection {
  stream: string
  /** Such as `order.placed` or `order.*`; empty: all. */
  types: string[]
}

/** A job that an app has declared, and how its runs do. */
export interface JobStats {
  name: string
  /** False: no current deployment declares it, so its runs wait. */
  handled: boolean
  paused: boolean
  cron: string | null
  /** The streams whose events start it. */
  streams: string[]
  /** Which of their events do. */
  on: EventSelection[]
  queued: number
  running: number
  waiting: number
  /** Failed runs that are still kept. */
  failed: number
  /** Counting stopped early, so the four counts may be too low. */
  capped: boolean
  /** The runs that have ended in the last `spanMs`: a day, or less for a job that is new, busy or keeps them briefly. */
  recent: {
    spanMs: number
    succeeded: number
    failed: number
    /** From start to success, with all waits. Null: none has succeeded. */
    medianMs: number | null
    p95Ms: number | null
  }
}

/** What `app.limit` has declared. Its settings have the names of a queue's, and are null if it doesn't have them. */
interface LimitOfJob extends Pick<
  QueueSettings,
  'concurrency' | 'keyConcurrency' | 'rateLimit' | 'keyRateLimit' | 'startLimit' | 'keyStartLimit'
> {
  name: string
}

/** A job with its options. Its own limits are in the settings of its queue. */
export interface JobDetails extends JobStats {
  /**
   * What starts a run by hand: input that its `schema` accepts, `any` JSON, or only an `event`. `unknown`: this server
   * doesn't have the job's code.
   */
  input: 'schema' | 'any' | 'event' | 'unknown'
  cancelOn: EventSelection[]
  hasRunOptions: boolean
  startWithinMs: number | null
  finishWithinMs: number | null
  overlap: 'skip' | null
  /** Those that it shares with other jobs, by name. */
  limits: LimitOfJob[]
}

/** A run to start, with the options of `job.send`. Their meaning, ranges and defaults are the same. */
export interface NewRun {
  /** Leave it out for a job without input. */
  data?: unknown
  /** Runs with the same key go one at a time, in order. */
  key?: string | null
  tenant?: string | null
  headers?: Record<string, string> | null
  /** Lower starts first. This and the next three are the job's by default. */
  priority?: number
  maxAttempts?: number
  leaseMs?: number
  backoff?: { baseMs?: number; factor?: number; maxMs?: number }
  delayMs?: number
  /** RFC 3339 with a zone; not with `delayMs`. */
  at?: string
  dedupeKey?: string | null
  dedupeWindowMs?: number
  /** What happens if another run has the same dedupe key. Default: `window`. */
  dedupeMode?: DedupeMode
  /** With `debounce` or `replace`: the longest wait, from the first of the runs that have replaced each other. */
  maxDelayMs?: number
  /**
   * Start it even if the server doesn't have the job's schema. The app then checks the input before it calls the handler,
   * and fails the run if it is invalid.
   */
  unchecked?: boolean
}

/** A run in a list. Times are ISO 8601, UTC. */
export interface ListedRun {
  id: number
  job: string
  state: RunState
  tenant: string | null
  key: string | null
  dedupeKey: string | null
  /** Attempts of the whole job. Steps count their own. */
  attempts: number
  /** Why it has failed, or why the last attempt did. */
  error: string | null
  /** This run is the failure hook of that one. */
  hookOf: number | null
  sentAt: string
  startedAt: string | null
  /** When it continues, if it waits for a time. */
  dueAt: string | null
  endedAt: string | null
  /** Up to 200 characters of its input's JSON; empty after 4 MiB of a page's inputs, as stored. */
  dataPreview: string
}

/** A run with its input and result. */
export interface RunDetails extends Omit<ListedRun, 'dataPreview'> {
  data: unknown
  /** Null until it has succeeded. */
  result: unknown
  progress: unknown
  /** The sum of its `callMany` steps; missing until one has children. */
  children?: ChildCounts
  /** Who runs it now, or made the attempt that ended it, as in `GET /v1/workers`. Null: nobody, or it isn't recorded. */
  worker: string | null
  /** The name of the shared limit that has no room for it now. Null: none holds it back. */
  waitsForLimit: string | null
  /** The run whose `step.call` or `step.callMany` has started this one. */
  parent: RunReference | null
  /** The event that has started it, which may have been deleted since. */
  event: { stream: string; offset: number; type: string } | null
  /** What a retry would do; missing unless the run has failed and can be retried. */
  retry?: {
    /** A retry would only replay the failure, unless it starts from this step. Null: it needs none. */
    fromStep: string | null
    /** Those that have failed or were cancelled, from the nearest up. One goes on with the run unless it has an `obstacle`. */
    callers: (RunReference & { obstacle: CallerObstacle | null })[]
  }
}

const callerObstacles = [
  'cancellation',
  'deadline',
  'dedupeKey',
  'onFailure',
  'atMostOnce',
  'caller',
  'upgrade',
  'laterStep',
  'otherFailure',
  'otherCalls',
] as const

/**
 * Why a caller stays as it is when its called run is retried (R25).
 *
 * - `cancellation`: it was cancelled or dismissed, or would have been if it hadn't failed.
 * - `deadline`: its `finishWithinMs` is over.
 * - `dedupeKey`: a later run has its dedupe key.
 * - `onFailure`: that hook was sent, and may have undone its work.
 * - `atMostOnce`: somebody may have done its work by hand.
 * - `caller`: one of these applies to a run above it, or that run no longer waits for it.
 * - `upgrade`: it failed before the database recorded these.
 * - `laterStep`: a step has started after the failure, and may have undone work.
 * - `otherFailure`: the call isn't why it has failed, or a step of its own has failed too.
 * - `otherCalls`: it goes on once its other failed calls are retried.
 */
export type CallerObstacle = (typeof callerObstacles)[number] | (string & {})

/** Identifies a run of any job. */
export interface RunReference {
  job: string
  id: number
}

/** Which runs to list. `job`, `tenant`, `contains` or an event is required. */
export interface RunFilter {
  job?: string | undefined
  tenant?: string
  /** With `offset`: the runs that this event has started. */
  stream?: string | undefined
  offset?: number | undefined
  /** Matches `key` and `dedupeKey`. */
  key?: string | undefined
  state?: RunState | undefined
  /** A text in their input's JSON, in either case: up to 256 characters. A page checks at most 1,000 runs. */
  contains?: string | undefined
  /** The `next` of the previous page. */
  cursor?: string | undefined
  /** 1 to 100, default 20. */
  limit?: number | undefined
}

/** Runs, the latest first. With several filters, a page can be short or empty and still have a `next`. */
export interface RunPage {
  runs: ListedRun[]
  next: string | null
  /** The job has thousands of unfinished runs, and only some are listed. Lists by key or tenant are complete. */
  capped: boolean
}

/** A step of a run. */
export interface RunStep {
  name: string
  kind: StepKind
  state: StepState
  attempts: number
  result: unknown
  /** Its last error, which stays if a later attempt succeeds. */
  error: string | null
  /** A long result was left out, or a long error cut. Ask for the step by its name to get both. */
  shortened: boolean
  /** The run that a `call` has started, while it is kept. */
  child: RunReference | null
  /** For a `callMany` with inputs. Its `result` is always null: list the children instead. */
  children?: ChildCounts
  startedAt: string
  /** When its sleep, its timeout or the pause before its next attempt ends. */
  dueAt: string | null
  endedAt: string | null
}

/** The settings of a token with which a web page follows one run. */
export interface NewRunToken {
  /** How long the token works: 60 to 86,400, default 3600. */
  expiresInSeconds?: number
  /** Also shows the run's error, which can reveal internals. Default: `false`. */
  showError?: boolean
}

/** What a run's token shows. */
export interface LiveRun<Result = unknown, Progress = unknown> {
  state: RunState
  /** Null until it has succeeded. */
  result: Result | null
  /** The last value that the job has reported; null: none. */
  progress: Progress | null
  /** The sum of its `callMany` steps; missing until one has children. */
  children?: ChildCounts
  /** Null unless the token has `showError`. */
  error: string | null
  /** ISO 8601, UTC; null: it hasn't ended. */
  endedAt: string | null
}

export const runState: Schema<RunState> = oneOf(...runStates)
export const runReference: Schema<RunReference> = object({ job: text, id: integer })
const someText = orNull(text)
const someTime = orNull(time)

const eventSelection: Schema<EventSelection> = object({ stream: text, types: list(text) })

const statsFields = {
  name: text,
  handled: boolean,
  paused: boolean,
  cron: someText,
  streams: list(text),
  on: list(eventSelection),
  queued: integer,
  running: integer,
  waiting: integer,
  failed: integer,
  capped: boolean,
  recent: object({
    spanMs: integer,
    succeeded: integer,
    failed: integer,
    medianMs: orNull(integer),
    p95Ms: orNull(integer),
  }),
} satisfies Fields<JobStats>

export const jobStats: Schema<JobStats> = object(statsFields)

const { concurrency, keyConcurrency, rateLimit, keyRateLimit, startLimit, keyStartLimit } = queueSettings

export const jobDetails: Schema<JobDetails> = object({
  ...statsFields,
  input: oneOf('schema', 'any', 'event', 'unknown'),
  cancelOn: list(eventSelection),
  hasRunOptions: boolean,
  startWithinMs: orNull(integer),
  finishWithinMs: orNull(integer),
  overlap: orNull(oneOf('skip')),
  limits: list(
    object({ name: text, concurrency, keyConcurrency, rateLimit, keyRateLimit, startLimit, keyStartLimit }),
  ),
})

const listedRun = {
  id: integer,
  job: text,
  state: runState,
  tenant: someText,
  key: someText,
  dedupeKey: someText,
  attempts: integer,
  error: someText,
  hookOf: orNull(integer),
  sentAt: time,
  startedAt: someTime,
  dueAt: someTime,
  endedAt: someTime,
} satisfies Fields<Omit<ListedRun, 'dataPreview'>>

export const runPage: Schema<RunPage> = object({
  runs: list(object({ ...listedRun, dataPreview: text })),
  next: someText,
  capped: boolean,
})

export const runDetails: Schema<RunDetails> = object({
  ...listedRun,
  data: anyJson,
  result: anyJson,
  progress: anyJson,
  'children?': childCounts,
  worker: someText,
  waitsForLimit: someText,
  parent: orNull(runReference),
  event: orNull(object({ stream: text, offset: integer, type: text })),
  'retry?': object({
    fromStep: someText,
    callers: list(
      object({ job: text, id: integer, obstacle: orNull({ ...text, examples: callerObstacles }) }),
    ),
  }),
})

export const runStep: Schema<RunStep> = object({
  name: text,
  kind: oneOf('run', 'transaction', 'batch', 'sleep', 'signal', 'call', 'callMany'),
  state: oneOf('pending', 'waiting', 'succeeded', 'failed', 'timedOut'),
  attempts: integer,
  result: anyJson,
  error: someText,
  shortened: boolean,
  child: orNull(runReference),
  'children?': childCounts,
  startedAt: time,
  dueAt: someTime,
  endedAt: someTime,
})

export const liveRun: Schema<LiveRun & { output?: OutputPage }> = object({
  state: runState,
  result: anyJson,
  progress: anyJson,
  'children?': childCounts,
  error: someText,
  endedAt: someTime,
  'output?': outputPage,
})

export const newRunBody: Schema<NewRun> = body({
  'data?': anyJson,
  ...messageOptions,
  'tenant?': orNull(text),
  'unchecked?': boolean,
})
export const signalBody = body({ name: text, 'value?': anyJson })
export const cancelBody = body({ 'calledRuns?': boolean })
export const retryBody = body({ 'fromStep?': text })
export const cancelAllBody = body({ 'key?': text, 'tenant?': text, 'calledRuns?': boolean })
export const runTokenBody: Schema<NewRunToken> = body({
  'expiresInSeconds?': expiresInSeconds,
  'showError?': boolean,
})
