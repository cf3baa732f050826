import type { LogLevel } from '../../base/api/run-log.ts'
import type { Db, DrizzlePg, PoolFacts } from '../../postgres/db/port.ts'
import type { Log, Ports } from '../../base/ports/ports.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import type { Outcome } from '../queues/work/outcome.ts'
import type { Around } from './around.ts'
import type { SignalSchemas } from './check-signal.ts'
import type { SparePlaces } from './step-places.ts'
import type { Step } from './step.ts'

/**
 * Writes to the app's logger, and keeps the line with the run (R20). Each method takes any values, in the order of
 * `console` or of pino, and never throws. `log` is the same as `info`. Outside of steps, a replay writes nothing.
 *
 * - The first plain object becomes the line's fields, the first error becomes the field `err`, and the rest is the
 *   message, with placeholders such as `%s` filled. The logger also gets `job`, `run`, `step`, `tenant` and `attempt`.
 *   Without a logger, the console prints all levels but `debug`, or fewer if `MILLRACE_LOG_LEVEL` is `warn` or `error`.
 * - A retried step logs again, and so does a retried handler, from its last saved step on. If a replay fails, its last
 *   50 lines are written after all.
 * - Lines are stored about once a second, and before a step or the run ends. A crash loses those on their way. In a
 *   drain with few subrequests left, they wait for the end of the step. A cancelled run keeps no more lines.
 * - Tenants' keys and a run's token don't see lines or failed attempts. Both are deleted with the run, and with its
 *   tenant.
 */
export type JobLog = Readonly<Record<LogLevel | 'log', (...values: unknown[]) => void>>

/** What a job's function knows of its run. Its functions and its signal are created when they are first read. */
export interface RunContext<Chunk = unknown, Progress = unknown> {
  readonly message: ClaimedMessage
  /** What the caller of the run's handler has passed along. */
  readonly input: unknown
  /** The customer that the run belongs to. */
  readonly tenant: string | null
  /** Splits the run into steps, whose results are saved. */
  readonly step: Step
  /** Aborts when the attempt times out, or the run is cancelled or has to stop. */
  readonly signal: AbortSignal
  /**
   * Writes to the app's logger, and keeps the last 1,000 lines with the run. It also works inside steps.
   *
   * A deploy that changes steps keeps a run's lines, with three limits. New calls in code that the run has passed
   * may be skipped. If you remove the wait that a run is in, its next lines are only stored when it waits again or
   * ends. If you add a step and then a wait to code that it has passed, the lines from there to the next step
   * repeat.
   *
   * A run keeps its last 1,000 log lines of up to 8 KiB, and its last 20 failed attempts with up to 16 KiB of each
   * error. Older ones are dropped and longer ones cut, which never fails the run.
   */
  readonly log: JobLog
  /**
   * Reports any JSON value of up to 64 KiB. It is saved in the background, about once a second.
   *
   * It throws if the value is too large, isn't JSON or fails the job's schema. You can catch that and go on, but if
   * the step or handler then throws any error, it isn't retried. While a step that a deploy has added runs, the
   * progress is what the code before it reports.
   */
  readonly progress: (value: Progress) => void
  /**
   * Appends any JSON value of up to 256 KiB to the run's output (R19). It is stored in the background: the promise only
   * waits if the database falls behind, and never rejects. After the end of the step or the run, it does nothing.
   *
   * - If a step starts again, its earlier chunks are deleted, so a later reader never gets them. Those of its last
   *   attempt stay, even if that has failed. The handler's own chunks stay once it has reached its next step.
   * - A replay recognizes the handler's chunks by their values, and leaves them out. One that varies in more than
   *   numbers, times and ids repeats if a deploy adds a step right after it. New calls in code that the run has
   *   passed may be skipped.
   * - It finds its step through `AsyncLocalStorage`, so call it from the step's own code, not from a listener that
   *   was set up elsewhere. A Worker without `nodejs_compat` gives each chunk to the step that started last, if
   *   that is still running.
   * - A run that emits notices a cancellation with its next chunks, which aborts its `signal`.
   * - You can catch its error and go on, and earlier chunks stay. But if the step or handler then throws any error,
   *   it isn't retried.
   * - Small chunks share rows: 200 of a few characters take about 5 KB with their index, after a vacuum.
   * - On Cloudflare, each write is a subrequest, so chunks are stored less often as those run out: every 60 ms with
   *   1,000 left, and at first every 2 to 3 seconds with a MILLRACE_SUBREQUESTS of 50. With none left, chunks wait
   *   for the end of their step, which takes one of the job's `subrequests`.
   * - Withdrawn chunks don't count towards the limits.
   *
   * @throws GIVEN_UP if the chunk is invalid, or beyond the run's 100,000 chunks or 16 MiB
   */
  readonly emit: (chunk: Chunk) => Promise<void>
}

/** The run that a failure hook is called for. */
export interface RunFailure {
  id: number
  key: string | null
  error: string
}

/** The functions of a job. */
export interface JobCode {
  name: string
  ports: Pick<Ports, 'clock' | 'random' | 'log'>
  /** For the lines of the job's code. Default: that of `ports`. */
  log?: Log | undefined
  /** The platform's id of this deploy, for failed attempts. */
  deployment?: string | undefined
  /** Returns the run's result. */
  run: (context: RunContext) => unknown
  /** Has a run of its own, with the data, type, headers and tenant of the one that failed. */
  onFailure?: ((context: RunContext, failure: RunFailure) => unknown) | undefined
  /** The user's functions behind those two, whose texts `UnawaitedSteps` reads. */
  given?: { run: unknown; onFailure: unknown }
  around?: Around | undefined
  /** It doesn't apply to `onFailure`. */
  atMostOnce?: boolean | undefined
  /** These two return the value to store, or throw. */
  checkChunk?: ((chunk: unknown) => unknown) | undefined
  checkProgress?: ((progress: unknown) => unknown) | undefined
  /** For `step.waitFor`, unless it has a schema of its own. */
  signals?: SignalSchemas | undefined
  /** For a run with a signal that this code rejects (J2). */
  leaveToNewer?: LeaveToNewer
  /** Opens the transaction of `step.transaction`, unless the step names a client. */
  transaction: <Result>(work: (tx: DrizzlePg) => Promise<Result>) => Promise<Result>
  /** The pool of `transaction` and `batch`. Default: that of the worker. */
  pool?: PoolFacts | undefined
  /** Commits the writes of `step.batch`. */
  batch: (work: (tx: DrizzlePg) => readonly unknown[]) => Promise<readonly unknown[]>
}

/** The worker or drain that holds a run's message. */
export interface RunHost {
  readonly db: Db
  readonly signal: AbortSignal
  /** Whether `signal` can abort with a `TimeoutError`. Default: false. */
  readonly hasTimeLimit?: boolean | undefined
  /** Whether another step, with this timeout of its own, may start. If not, the run continues elsewhere. */
  mayContinue(timeoutMs: number | undefined, mayBeCutOff: boolean): boolean
  /** Without spare ones, progress, output and logs wait for the next step or the end. */
  readonly requests?: { readonly spare: number } | undefined
  /** For parallel steps. Default: any number may work at once. */
  readonly sparePlaces?: SparePlaces | undefined
  /** See `WorkerContext`. */
  isRepeatable?: boolean
  /** `around` sees a failure of this attempt now, or has seen one. Otherwise, see src/work/jobs/report-failures.ts. */
  isWatched?: boolean
  /** Called after a step has started the run of another job. */
  onWork?(): void
}

/**
 * Gives a run back at no cost in attempts. Undefined: no newer deployment has its job. One statement.
 *
 * @param signal the name of the signal that this code can't read. Default: the problem is as old as the run
 */
export type LeaveToNewer = (
  db: Db,
  message: ClaimedMessage,
  problem: string,
  signal?: string,
) => Promise<Outcome | undefined>
