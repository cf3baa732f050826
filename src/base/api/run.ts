/** `waiting`: for a step, such as a sleep or a signal. `queued`: for a worker, a delay, or the retry of the whole job. */
export const runStates = ['queued', 'running', 'waiting', 'succeeded', 'failed', 'cancelled'] as const

/** One of {@link runStates}. */
export type RunState = (typeof runStates)[number]

/**
 * The id of a run, or the latest run of a tenant with a dedupe key. Without `tenant`, the run may belong to any tenant, and the
 * call throws CONFLICT if several tenants have runs with the key (Q15).
 */
export type RunAddress = number | { dedupeKey: string; tenant?: string }

/** Selects the runs of a job that have this `key` (not a dedupe key), this tenant, or both. */
export type RunSelection = { key: string; tenant?: string } | { key?: string; tenant: string }

/** What else a cancellation ends. */
export interface CancelScope {
  /**
   * Also cancel the runs that `step.call` has started, at any depth (R15). Default: false for `cancel`, true for `cancelAll`.
   */
  calledRuns?: boolean
}

/** Where a failed run goes on. */
export interface RetryPoint {
  /**
   * The name of a step. The run forgets it and all steps that were saved after it, so they run again, with the same
   * idempotency keys (R27). Without this option, the run keeps all steps that have succeeded.
   */
  fromStep?: string | undefined
}

/** A run of a job. */
export interface Run<Result = unknown, Time = Date, Progress = unknown> {
  /** The id that `send` has returned. */
  id: number
  /**
   * A `queued` run waits for a worker, a delay or a retry of the whole job. A `waiting` one waits in a step, such as a
   * sleep.
   */
  state: RunState
  /** What the job has returned; undefined until it has succeeded. */
  result: Result | undefined
  /** Why it has failed or was cancelled, or why the last attempt failed. Null after a success, `cancel` or `cancelAll`. */
  error: string | null
  /** The last value that the job has reported; null: none. */
  progress: Progress | null
  /**
   * Counts the runs of its `callMany` steps: `total`, `started`, `succeeded`, `failed` and `cancelled`. Missing until
   * there are any.
   */
  children?: ChildCounts
  /** The customer that the run belongs to. */
  tenant: string | null
  /** Who runs it now, or made the attempt that ended it, as in `GET /v1/workers`. Null: nobody, or it isn't recorded. */
  worker: string | null
  /** When the run was created. */
  sentAt: Time
  /** When it ended, or null if it hasn't. */
  endedAt: Time | null
}

/** Which runs `job.list` returns. They match all that is given. */
export interface RunQuery {
  /** Only runs with this ordering key. Default: all. */
  key?: string | undefined
  /** Only the runs of this tenant. Default: all. */
  tenant?: string
  /** Only runs in this state. Default: all. */
  state?: RunState | undefined
  /**
   * Only runs with this text in their input's JSON, in upper or lower case: up to 256 characters. A page checks at most
   * 1,000 runs.
   */
  contains?: string | undefined
  /** The size of the page: 1 to 100, default 20. */
  limit?: number | undefined
  /** The `next` of the previous page, which had the same filters. */
  after?: string | undefined
}

/** A page of a job's runs, the newest first. */
export interface RunList<Result = unknown, Progress = unknown> {
  runs: (Run<Result, Date, Progress> & { key: string | null; dedupeKey: string | null })[]
  /** Null: there are no more. A page can be short or empty and still have a `next`. */
  next: string | null
}

/** How far `step.callMany` has got. A child counts in the transaction in which it ends. */
export interface ChildCounts {
  /** The number of inputs. */
  total: number
  /** Those that have a run, including the ones that have ended. */
  started: number
  succeeded: number
  failed: number
  cancelled: number
}

/** The method of `step` that made a step. `signal` stands for `waitFor`, and `sleep` also for `sleepUntil`. */
export type StepKind = 'run' | 'transaction' | 'batch' | 'sleep' | 'signal' | 'call' | 'callMany'

/** `pending`: its function has to run, or run again. `waiting`: for a time, a signal or another run. */
export type StepState = 'pending' | 'waiting' | 'succeeded' | 'failed' | 'timedOut'

/**
 * What became of a signal. It isn't `accepted` if the run already has one of that name (`duplicate`), if the wait has
 * timed out (`late`), if the run has `ended`, or if it is `unknown`.
 */
export type SignalOutcome = 'accepted' | 'duplicate' | 'late' | 'ended' | 'unknown'
