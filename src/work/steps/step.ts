import type { TransactionOf, TransactionSource } from '../../postgres/db/adapters/in-transaction-of.ts'
import type { DrizzlePg } from '../../postgres/db/port.ts'
import type { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Noting, OnlyWith, OnlyWithout } from '../../base/errors/overloads.ts'
import type { AsJson } from '../../base/json/as-json.ts'
import type { StandardSchema } from '../../base/json/standard-schema.ts'
import type { Backoff, NewMessage } from '../queues/message.ts'

/** What a step's function knows of its attempt. */
export interface StepContext {
  /** The same for every attempt of this step in this run, and for no other step. At most 48 ASCII characters. */
  readonly idempotencyKey: string
  /**
   * The number of the step's attempt, from 1. An attempt that a crash or a deadline has interrupted is repeated with
   * the same number.
   */
  readonly attempt: number
  /** Aborts when the step times out, or the run is cancelled or has to stop. */
  readonly signal: AbortSignal
}

/** The retries of a step. */
export interface StepOptions {
  /** How many attempts the step gets: 1 to 1000. Default: the run's. */
  maxAttempts?: number
  /** The delay between those attempts. Default: the run's, for each field. */
  backoff?: Backoff
  /** How long an attempt may take: 1 ms to a day. The job's `timeoutMs` applies too. */
  timeoutMs?: number
}

/** The options of the run that `step.call` starts. It belongs to the caller's tenant. */
export type CallOptions = Pick<
  NewMessage,
  'key' | 'priority' | 'delayMs' | 'maxAttempts' | 'leaseMs' | 'backoff'
>

/** The options of `step.callMany`. Those of `step.call` apply to each run. */
export interface CallManyOptions<Input = unknown> extends Omit<CallOptions, 'key'> {
  /** How many of its runs may be unfinished at once: 1 to 1000. Default: 100. */
  concurrency?: number
  /** Wait for every run, and return outcomes like those of `Promise.allSettled`. Default: false. */
  allSettled?: boolean
  /** The ordering key of all runs, or a function that returns the key for an input and its index. */
  key?: CallOptions['key'] | ((input: Input, index: number) => string | null | undefined)
}

/** How one run of a `step.callMany` has ended. The `reason` is STEP_FAILED, as `step.call` would throw it. */
export type CallOutcome<Value = unknown> =
  | { status: 'fulfilled'; value: Value }
  | { status: 'rejected'; reason: MillraceError & { cause?: Error & { code?: unknown; status?: unknown } } }

/** Where a job keeps what `step.call` needs. */
export const callable: unique symbol = Symbol.for('millrace.callable')

/** A job that `step.call` can run. */
export interface Callable<Input, Result> {
  readonly name: string
  /** @internal Only a type: a job with `on` has it if it lacks an `input`. */
  readonly '~withoutInput'?: never
  readonly [callable]: {
    /** Checks the input, and adds the job's defaults. */
    message: (input: Input, options: CallOptions) => NewMessage | Promise<NewMessage>
    /** Only a type. */
    result?: Result
  }
}

/** A result after it was saved as JSON. Undefined stays undefined. */
export type Saved<Result> = Result extends void ? Result : AsJson<Result>

/**
 * The steps of a run. A job's function starts from the top whenever its run continues, and a step that has ended gives
 * its saved result (R1). A name has 1 to 256 characters. If it is repeated, it is numbered: `scene`, `scene [#2]`. Only
 * `waitFor` needs a name that the run hasn't used.
 *
 * A step only rejects after its last attempt, with STEP_FAILED, whose `cause` is a copy of what was thrown (R12). If the
 * run has to wait, the promise never settles.
 *
 * - The console, errors, logs, output and the HTTP API use the numbered names. All kinds of steps share the
 *   numbers. A number skips names that the run has used, and doesn't count towards the 256 characters.
 * - The `cause` is an `Error` with the `name`, `message`, `stack`, plain fields and causes of what was thrown,
 *   shortened to 8 KiB. It is a copy even the first time. It lacks instances of classes, the fields `config`,
 *   `options` and `request`, and fields whose names end in `authorization`, `cookie`, `password`, `secret`, `token`
 *   or `apiKey`. It also lacks the values of a failed query. The console and the HTTP API show it among the run's failed attempts.
 * - Without `AsyncLocalStorage`, a step inside a step is only detected before the first `await`.
 * - A run with 20 steps or more stays in its worker for a wait that is shorter than its replay.
 *
 * Repeated names are numbered in the order in which the code reaches them:
 *
 * - If a deploy adds or removes an earlier use of the name, later uses get other results.
 * - Adding or removing other steps is safe in a plain loop or before branches, but a run that was interrupted while
 *   starting its branches can fail.
 * - Three changes aren't safe: making a loop parallel, adding or removing steps in branches that repeat names, and
 *   doing so in a loop that races a wait. If a result could then be another branch's, the run fails. Roll back, and retry it.
 * - If a branch awaits something that isn't a step and then repeats a name, the run fails if another branch is in a
 *   step. Otherwise, results can swap. Fix the code, and send a new run.
 *
 * A replay takes up to 0.1 ms per step. A process caches up to 20 MiB of the steps of waiting runs, and reads only new
 * ones.
 *
 * A failure stays final if you wrap it, rethrow its `cause` or quote its message. Any other error that you throw is
 * retried, unless it is `giveUp`.
 *
 * Parallel steps share one process, and are saved before the run waits or ends. Meanwhile, signals are only noticed at
 * a save. On Cloudflare, four work at once.
 */
export interface Step {
  /**
   * Runs `work` at least once, then saves its result and returns it as JSON.
   *
   * - The result is JSON, even the first time: a `Date` becomes a string. A `Map` or a promise inside it fails the run.
   * - Don't wrap a step in a limiter or lock that runs share: a step that waits or retries never releases it. The
   *   log warns of a run that then gets no further for 30 seconds, or times out.
   * - With the limiter inside `work`, waiting for it counts towards `timeoutMs`, and `app.close` waits too. Begin
   *   the limited function with `signal.throwIfAborted()`, or it still runs after its step was interrupted.
   * - `work` is called at once. So if you start more than 1,000 steps together, the first 1,000 still run.
   * - Some limiters, such as `p-limit` 3, switch `AsyncLocalStorage` contexts, so set yours inside their callback.
   *
   * @example
   * const emailId = await step.run('email', ({ idempotencyKey }) =>
   *   sendEmail(user.email, { idempotencyKey }),
   * )
   */
  run<Result>(
    name: string,
    work: (context: StepContext) => Result,
    options?: StepOptions,
  ): Promise<Saved<Awaited<Result>>>
  /**
   * Runs `work` in a transaction that also saves its result, so it commits exactly once (R2). Returns the result as
   * JSON.
   *
   * - If the step is interrupted, its transaction rolls back at once, and `tx` refuses further statements.
   * - Return to commit, and throw to roll back. Your own `commit` or `rollback` fails the step.
   * - Lease renewals, `progress`, signals and other steps cause no serialization failure. Above READ COMMITTED, the
   *   commit briefly needs a second connection, even behind a pooler, and `signal` or `cancel` with `tx` fails the
   *   step at its first attempt.
   * - If the role of `set local role` may not save the step, the session's own role does. `lock_timeout` doesn't
   *   apply to that write either. Both are restored for the commit.
   * - After a refused connection, the step tries again within 5 seconds, at no cost in attempts. If its server has
   *   vanished, as after a failover, it ends, and that costs an attempt. A step that is only slow, or that waits
   *   between two statements, is never ended for that.
   * - While several jobs wait for the pool, they are served round-robin. The wait uses none of the step's
   *   `timeoutMs`. If the job's `timeoutMs` passes meanwhile, the run is requeued.
   * - With `createNeonHttpDb({ drizzle })`, the WebSocket's address comes from its `url`, or else from
   *   DATABASE_URL. Without one, the step fails with TRANSACTION_UNSUPPORTED.
   * - A step that can never commit fails at once: in a read-only transaction, in another database, or without
   *   Millrace's grants.
   * - With `set local role`, `publish` and `send` need grants, so call them before it, or after `reset role`.
   *
   * @param db your own client, in the second form: Drizzle, Prisma, Kysely, Knex, postgres.js, or a pool of `pg`.
   *   Without it, `tx` is a Drizzle transaction.
   * @example
   * await step.transaction('record', async (tx) => {
   *   await tx.insert(sales).values(order)
   * })
   */
  transaction<Result>(
    name: string,
    work: (tx: DrizzlePg, context: StepContext) => Result,
    options?: StepOptions,
  ): Promise<Saved<Awaited<Result>>>
  /**
   * The same in a transaction of your own client: Drizzle, Prisma, Kysely, Knex, postgres.js, or a pool of `pg`.
   * Wrap any other in an object whose `transaction(work)` passes a `tx` with `query(text, values)`, or the step fails at once.
   *
   * It has to use Millrace's database. Kysely, Prisma 8, and Prisma without a driver adapter hide their pool's size, so
   * it counts as 10. Prisma's default limits, 2 seconds for a connection and 5 for the transaction, don't apply.
   * Use `timeoutMs` instead. Your own `transactionOptions.timeout` and Accelerate's limits do apply.
   *
   * For TypeORM, pass the `DataSource`: `tx` is an `EntityManager`. With `drizzle-orm/neon-http`, `tx` is Millrace's,
   * with your schema, casing and logger. The database and role must match Millrace's.
   *
   * After a failover, with a pooler or a client that hides its connections (Kysely, Knex, postgres.js, or Prisma without
   * a pool of yours), Millrace also waits for any transaction on the new primary that could be the step's.
   */
  transaction<Source extends TransactionSource, Result>(
    name: string,
    db: Source,
    work: (tx: TransactionOf<Source>, context: StepContext) => Result,
    options?: StepOptions,
  ): Promise<Saved<Awaited<Result>>>
  /**
   * Commits the writes that `work` returns exactly once, with any driver (R2). It has no result.
   *
   * @example
   * await step.batch('record', (tx) => [tx.insert(sales).values(order)])
   */
  batch(
    name: string,
    work: (tx: DrizzlePg, context: StepContext) => readonly unknown[],
    options?: StepOptions,
  ): Promise<void>
  /**
   * Pauses the run for `ms`, counted from when it first got here: up to 3,660 days.
   *
   * @example
   * await step.sleep('trial', days(14))
   */
  sleep(name: string, ms: number): Promise<void>
  /**
   * Pauses the run until a time, by the database's clock.
   *
   * @example
   * await step.sleepUntil('launch', new Date('2030-01-01T09:00:00Z'))
   */
  sleepUntil(name: string, time: Date): Promise<void>
  /**
   * Waits for the `job.signal` of this name, which may have come already (R3). Returns `{ value }`, or undefined after
   * the timeout.
   *
   * @param options.timeoutMs How long to wait. Default: no limit.
   * @example
   * const confirmed = await step.waitFor('confirmed', { timeoutMs: days(3) })
   */
  waitFor<Value = unknown>(
    name: string,
    options?: {
      timeoutMs?: number
      /**
       * Checks the value each time the run gets here. It has to be synchronous. A value that it rejects fails the run.
       *
       * It gets the value as it was sent, and no `catch` sees its failure. The signal stays, so a retry only helps
       * once the schema accepts it. To go on instead, use a fallback such as `z.boolean().catch(false)`. If the
       * job's `signals` have this name too, the run uses this schema, and senders use that one.
       */
      schema?: StandardSchema<unknown, Value>
    },
  ): Promise<{ value: Value } | undefined>
  /**
   * Starts exactly one run of a job, waits for it, and returns its result. The step fails if that run fails or is
   * cancelled.
   *
   * The `cause` of STEP_FAILED is what made the called run fail. There is none after a crash or a cancellation. If
   * you start more than 1,000 calls at once, none of them runs.
   *
   * A waiting run blocks its `key`, unless the job has `keyOrder: false`. So calling its own job with its own key
   * fails. If runs call each other's keys, the call that closes the cycle fails (J12).
   *
   * @example
   * const sent = await step.call('greet', welcome, user)
   */
  call<Input, Result>(
    name: string,
    job: Callable<Input, Result>,
    input: NoInfer<Input>,
    options?: CallOptions,
  ): Promise<Saved<Result>>
  /**
   * Starts exactly one run of a job for each of up to 100,000 inputs, and returns their results in that order (R17).
   * The step fails as soon as one run fails or is cancelled. Then no more runs start, and those that have started go
   * on.
   *
   * - All inputs are checked and saved first. If one is invalid or they are too large, the run fails, and no child
   *   starts. When the run continues, the inputs and options that the code passes are ignored.
   * - Children that wait count towards `concurrency`. A child's `delayMs` counts from when its turn comes, and its
   *   `retryAfter` delays no other child.
   * - `job.retry` continues the failed children, starts the remaining inputs, and sends new runs for children that
   *   were cancelled or removed.
   * - Results count towards the run's 16 MiB, each with 3 more bytes. When they cross it, no more children start,
   *   and the run fails. The children keep their own results.
   * - Cancelling the run cancels its children. If it fails, those that were sent still run, and the others wait for a retry.
   *   If it succeeds first, as when the step loses a race, they go on, and the run is kept until they have ended.
   *
   * @example
   * const all = await step.callMany('greet all', welcome, users, { concurrency: 10 })
   */
  callMany<Input, Result, Shape = unknown>(
    name: string,
    job: Callable<Input, Result>,
    inputs: readonly NoInfer<Input>[],
    options?: CallManyOptions<NoInfer<Input>> & { allSettled?: false } & Noting<Shape>,
    ...none: OnlyWithout<Shape, { allSettled: true }>
  ): Promise<Saved<Result>[]>
  /**
   * Runs them all, whichever fail, and returns the outcome of each.
   *
   * The step succeeds, so a retry of the run doesn't repeat the failed children. After 4 MiB of errors, or half of
   * the room that the results leave, further reasons have 100 characters and no `cause`.
   */
  callMany<Input, Result, Shape = unknown>(
    name: string,
    job: Callable<Input, Result>,
    inputs: readonly NoInfer<Input>[],
    options: CallManyOptions<NoInfer<Input>> & { allSettled: true } & Noting<Shape>,
    ...none: OnlyWith<Shape, { allSettled: true }>
  ): Promise<CallOutcome<Saved<Result>>[]>
}
