import type { NewRunToken } from '../../base/api/job.ts'
import type { OutputPage, OutputPart } from '../../base/api/output.ts'
import type {
  CancelScope,
  RetryPoint,
  Run,
  RunAddress,
  RunList,
  RunQuery,
  RunSelection,
} from '../../base/api/run.ts'
import type { CreatedToken } from '../../base/api/token.ts'
import type { OutputOptions } from '../../client/follow-output.ts'
import type { Transaction } from '../../postgres/db/adapters/clients.ts'
import type { Answer, WithTx } from '../../postgres/db/held-call.ts'
import type { TxOption } from '../../postgres/db/port.ts'
import type { ChosenOptions } from '../../work/jobs/choose.ts'
import type { JobSettings } from '../../work/jobs/declarations.ts'
import type { JobEvent } from '../../work/jobs/event-of.ts'
import type { InputOf, StandardSchema } from '../../base/json/standard-schema.ts'
import type { NewMessage } from '../../work/queues/message.ts'
import type { SendOptions } from '../../work/queues/send-arguments.ts'
import type { SentMessage } from '../../work/queues/send-messages.ts'
import type { NewSchedule, Schedule, Timing } from '../../work/schedules/schedule.ts'
import type { SignalSchemas } from '../../work/steps/check-signal.ts'
import type { RunContext } from '../../work/steps/job-code.ts'
import type { Callable, Saved } from '../../work/steps/step.ts'
import type { SignalName, SignalValue, WithoutValue } from './signal-types.ts'
import type { EventSelection } from '../streams/stream-types.ts'

/** Environment variables. For Cloudflare's bindings, use `defineApp<Env>()`. */
export type Variables = Record<string, string | undefined>

/** The event that has started a run. */
export type RunEvent<Event = { type: string; data: unknown }> = Event extends {
  type: infer Type
  data: infer Data
}
  ? Omit<JobEvent, 'type'> & { type: Type; data: Data }
  : never

/** What a job's handler gets. */
export interface JobRun<
  Data = unknown,
  Env = Variables,
  Event = RunEvent | undefined,
  Chunk = unknown,
  Progress = unknown,
> extends Omit<RunContext<Chunk, Progress>, 'message' | 'input'> {
  /** The run's input, or the data of its event. */
  readonly data: Data
  /** The event that has started the run. Undefined for a run that was sent or scheduled. */
  readonly event: Event
  /** The run's id, which is the same for every attempt. */
  readonly id: number
  /** The number of this attempt, from 1. */
  readonly attempt: number
  /** The app's environment variables or bindings. */
  readonly env: Env
}

/** What `runOptions` and `cancelKey` get: the part of a handler's argument that comes from the event. */
type FromEvent<Run> = Run extends { data: infer Data; env: infer Env; event: infer Event }
  ? Pick<JobRun<Data, Env, NonNullable<Event>>, 'data' | 'event' | 'tenant' | 'env'>
  : never

/** What `condition && …` can give, except for undefined. */
type Falsy = false | null | 0 | ''

export type Selections = EventSelection | readonly EventSelection[]

/** How a run has ended. The fields are those of `job.get`. */
export interface EndedRun {
  readonly id: number
  readonly state: 'succeeded' | 'failed' | 'cancelled'
  /** What the handler has returned, as JSON. Undefined unless the run has succeeded. */
  readonly result: unknown
  /**
   * Why it has failed, or why Millrace has cancelled it. Otherwise null.
   *
   * | cancelled by | `error` |
   * | --- | --- |
   * | `cancel`, `cancelAll` | null |
   * | `cancelOn` | `the event user.deleted has cancelled it` |
   * | `startWithinMs` | `it did not start in time (startWithinMs)` |
   * | `finishWithinMs` | `it did not finish in time (finishWithinMs)` |
   * | `dedupeMode: 'replace'` | `a later run with its dedupe key has replaced it` |
   * | its caller | `a run that called it was cancelled` |
   */
  readonly error: string | null
}

/** What `onEnd` gets in addition to a handler's argument. */
interface End {
  readonly run: EndedRun
  /** False: the job's schemas reject the run. `data` and `event` are then as they were sent, and may not match their types. */
  readonly isDataValid: boolean
}

/** The options of `app.job`. */
export interface JobOptions<Run = JobRun, CancelOn = Selections> extends JobSettings {
  /**
   * Checks and types the data of each run. The handler gets the schema's output, as JSON. Default: any data.
   *
   * - Data from HTTP, `app.store` or SQL is checked at each attempt, so a random default can differ.
   * - To reject data, report an issue. An error that a transform throws could be an outage, so it counts as one of your
   *   code: `send` throws it as it is, the HTTP API answers 500, and a run is retried. `step.call` fails its run.
   * - The header `millrace-checked` marks data that the app has written and checked. It does so with a checksum, not a
   *   signature. Your own keys and database roles can forge it and skip your schema, though not the catalogue's. It is
   *   removed from what a tenant's key publishes, and readers and webhooks don't get it.
   * - Older code leaves a run that it can't read to the newer deployment (J2), and requeues it for 5 seconds at a
   *   time. If only the schema has changed, that needs a deployment id, and ends ten minutes after the send.
   */
  input?: StandardSchema
  /** Checks and types each chunk of `emit`. It has to be synchronous. Readers get its output, as JSON. */
  output?: StandardSchema
  /** Checks and types the values of `progress`. It has to be synchronous. */
  progress?: StandardSchema
  /**
   * A synchronous schema for each signal, by name. It types `job.signal` and `step.waitFor`, which gets the schema's
   * output. The sender gets INVALID_INPUT for a value that the schema rejects, also over the app's HTTP API. Other
   * names take any value.
   *
   * - A name that isn't listed is a type error, unless it is computed.
   * - The value is checked and stored as JSON. A server without the app's code, such as `millrace forward`, accepts
   *   any value, and the run fails if it is wrong.
   * - The run checks the value with the newest schema in every replay. So keep accepting old values, or use a new
   *   name. `job.retry` continues such a failed run once the schema accepts its value.
   * - So a schema must be synchronous, and give the same output every time: no random default, and no look at the clock.
   *   That only shows when it runs: the sender gets INVALID_INPUT from one that is asynchronous.
   * - Older code leaves a run whose signal it rejects to the newer deployment (J2). If only the schema has changed, that
   *   needs a deployment id, and lasts for ten minutes after the signal.
   */
  signals?: SignalSchemas
  /**
   * Starts one run for each of these events. Events with the same ordering key run in order.
   *
   * - Events become runs in order, 1,000 at a time. In a backlog, a tenant with at most 100 events among the next
   *   200,000 offsets goes first.
   * - Events without a tenant never skip ahead. An event can't pass another tenant's event with the same key, and
   *   then its tenant's later events wait too.
   */
  on?: EventSelection | readonly EventSelection[]
  /**
   * Chooses the options of the run for each event of `on`. It gets `{ data, event, tenant, env }`. Return any of `key`,
   * `priority`, `delayMs`, `at` and the dedupe options of `job.send`, or `true` for the usual options, or `false` to
   * skip the event. If it returns undefined, throws or takes more than 5 seconds, the run fails. It may be called more
   * than once for an event.
   *
   * Null, 0 and '' also skip the event.
   *
   * - Without a `key`, the run gets the event's, and with `key: null` none. Neither changes `event.key`. The run
   *   always has the event's tenant. Delays and windows count from when the run is created.
   * - It is called before the run exists, and the job's later events wait meanwhile. Other jobs don't. On
   *   Cloudflare, one subrequest is reserved for each call that returns a promise.
   * - If it fails or returns a bad value, `onFailure` is called, and later events go on. A retry of that run calls
   *   it again, and keeps the run's id. The run is cancelled if the event is now skipped, or turns out to be a
   *   duplicate.
   * - With this or `cancelOn`, a forwarder leaves the job's events alone, and wakes a serverless app instead. So
   *   does a deployment that declares other events for the job, or lacks one of its functions.
   * - Events that are waiting at a deploy get the new options, even if you add or remove this one. After a
   *   rollback, they wait until the older declarations apply.
   * - In a backlog of more than 1,000 events, small tenants go ahead. So if it gives several tenants the same key,
   *   their runs can change places. Each tenant's runs keep their order.
   * - Only your app's code can apply this and `cancelOn`. If no process has it, the events wait and are kept. After
   *   two minutes, the console and `millrace doctor` report the job as stalled.
   */
  runOptions?: (from: FromEvent<Run>) => ChosenOptions | true | Falsy | Promise<ChosenOptions | true | Falsy>
  /**
   * Each of these events cancels the earlier runs with its ordering key and its tenant, and the runs that they have
   * called.
   *
   * - A run is earlier if its event has a lower offset, in any stream, or if it was sent before this event was
   *   published. An earlier event that has no run yet still gets one, which is cancelled before it starts.
   * - An event that is also in `on` ends the old run and starts a new one, which waits until the old one's code
   *   has stopped.
   * - Runs that you send or schedule are cancelled too, if they have that key and tenant. A schedule goes on until
   *   `unschedule`.
   * - A cancelled run hasn't failed: `onFailure` isn't called, and its `error` names the event's type.
   * - As with `on`, an event of a source or a watched table only counts if it really came from there.
   * - Cancellations are applied first. So an open transaction that has published to any of the job's streams holds
   *   back its later events.
   */
  cancelOn?: CancelOn
  /**
   * Returns the ordering key of the runs that an event of `cancelOn` cancels. It gets `{ data, event, tenant, env }`.
   * If it returns no key, nothing is cancelled. Default: the event's key.
   *
   * Each process warns of the first event without a key. Return false to skip an event without a warning. If it
   * fails, nothing is cancelled, and an error is logged.
   */
  cancelKey?: (
    from: FromEvent<EventRun<CancelOn, Run extends { env: infer Env } ? Env : never>>,
  ) => string | Falsy | undefined | Promise<string | Falsy | undefined>
  /**
   * Called when a run has failed for good or was failing at its `finishWithinMs`, unless its data was invalid. The hook
   * gets a handler's argument with `error`. It is retried, and can have steps.
   *
   * It has a run of its own in the same job, with at least 10 attempts and no deadlines. If the job also has
   * `onEnd`, a failure calls both, in any order.
   */
  onFailure?: (run: Run & { readonly error: string }) => unknown
  /**
   * Called once each time a run succeeds, fails for good or is cancelled (R21). The hook gets a handler's argument with
   * `run: { id, state, result, error }` and `isDataValid`. It is retried, and can have steps. It runs as the job
   * `NAME.onEnd`, so the limits of this job don't hold it up.
   *
   * - `data`, `event`, `tenant` and `id` are those of the run that has ended. `step`, `log`, `signal`, `progress`,
   *   `emit` and `attempt` belong to the hook's own run.
   * - Invalid data also ends a run. It then arrives as it was sent, without the schema's defaults and transforms.
   *   If senders that you don't trust can reach the job, check `isDataValid` first.
   * - The endings of one run arrive in order, one at a time. The hook doesn't wait for the code of a cancelled run
   *   to stop. The runs of hooks call no hooks, and deleting a run or its dead letter is no ending.
   * - It has no deadlines, and pausing this job doesn't pause it. It has at least 10 attempts, and this job's
   *   `backoff`, `leaseMs`, `timeoutMs`, `subrequests` and `retainFinishedMs`. A process works on up to ten hooks
   *   of a job at once.
   * - The console, alerts and `around` show it as `NAME.onEnd`, so NAME can have up to 122 characters. Its runs
   *   have keys such as `run 42`, and the data `{ run, data }`.
   * - Retry a failed hook in the console, or with `app.store.queue('NAME.onEnd').redrive()`. If a later ending of
   *   the same run has reached the hook by then, the retry does nothing.
   * - Erasing a tenant calls no hook, and deletes the unfinished ones, because they hold its data. Delete that
   *   tenant's rows yourself.
   * - Once you add the hook, every ending calls it, even if older code ends the run. Only code that has the hook
   *   runs it, and older code leaves data that it rejects to the newer deployment. If you remove it or roll back,
   *   hooks that were sent wait until it is back. To drop them, cancel them in the console.
   */
  onEnd?: (ended: Run & End) => unknown
}

/** The options of one run. They override the job's options. */
export interface RunOptions extends Omit<NewMessage, 'dataText' | 'type'> {
  /**
   * The customer that the run belongs to. Erasing that tenant erases the run.
   *
   * Erasing deletes the runs that are committed by the time it finishes. Each tenant has its own dedupe keys.
   */
  tenant?: string | null
}

/** What the runs of a job have emitted (R19). Both calls throw NOT_FOUND if the job has no such run. */
export interface Outputs<Chunk = unknown> {
  /**
   * Returns an async iterator over what a run emits, until the run has ended. It continues after an outage. A part of
   * the type `chunk` has a `value`. One of the type `restart` withdraws the chunks of a step that starts again.
   *
   * To answer 404 for an unknown run, call `get` before your response begins. Text that you have sent on can't be
   * withdrawn. So send an API client the parts, for example as lines of JSON, and let it call `applyOutput`. If it
   * only takes plain text, send the run's result at the end.
   *
   * @example
   * for await (const part of summary.output(id)) {
   *   if (part.type === 'chunk') console.log(part.value)
   * }
   */
  output(run: RunAddress, options?: OutputOptions): AsyncIterable<OutputPart<Chunk>>
  /**
   * Returns a page of what a run has emitted so far, with `parts`, `next`, `hasMore` and `ended`. Pass `next` as
   * `after` to continue.
   *
   * If a failover loses output, positions can repeat. If you read pages yourself, start again when `history` changes.
   *
   * @example
   * const { parts } = await summary.readOutput(id)
   */
  readOutput(run: RunAddress, options?: Pick<OutputOptions, 'after'>): Promise<OutputPage<Chunk>>
}

/**
 * The runs of a job, by id or `{ dedupeKey, tenant }`. With `{ tx }`, a change takes effect when that transaction commits.
 *
 * Without `tenant`, a dedupe key finds the run of any tenant, and the call rejects with CONFLICT if several have one (Q15).
 *
 * A dedupe key also finds the run of an event that has just committed (R26). If that run can't be created within seconds, the call
 * rejects with DATABASE_BUSY.
 */
export interface Runs<
  Result = unknown,
  Chunk = unknown,
  Progress = unknown,
  Signals = unknown,
> extends Outputs<Chunk> {
  /**
   * Returns a run, or undefined if the job has no such run, or no longer keeps it.
   *
   * @example
   * const run = await welcome.get(id)
   */
  get(run: RunAddress, options?: TxOption): Promise<Run<Saved<Result>, Date, Progress> | undefined>
  /**
   * Waits until a run has ended, and returns what its handler has returned, as JSON (R24). It waits through retries, sleeps
   * and outages of the database, so pass a `signal` to limit the time. An abort doesn't cancel the run.
   *
   * - Waiting calls share their statements, and hold no connection of the pool. With LISTEN, they answer within 100 ms of
   *   the end. Otherwise they poll, at least about once a second.
   * - A dedupe key means the run that has it now, or had it last. If a later run replaces that one, the call rejects.
   *   It first waits until `runOptions` has seen the events that were committed before the call.
   * - It finds the runs of all tenants.
   * - In a handler, it holds the run's worker while it waits. `step.call` doesn't.
   * - In `millrace/testing`, it first runs what is due.
   *
   * @param options.signal Ends the wait.
   * @example
   * const result = await welcome.result(id, { signal: AbortSignal.timeout(10_000) })
   * @throws RUN_FAILED if the run fails for good or is cancelled: `details.state` says which, and `cause` has the run's
   *   `error` as its message; NOT_FOUND if the job has no such run, also if it isn't committed yet; ABORTED; STORE_CLOSED
   *   if the app of a process closes; INVALID_INPUT, also inside `app.store.transaction` or `step.transaction`
   */
  result(run: RunAddress, options?: { signal?: AbortSignal | undefined }): Promise<Saved<Result>>
  /**
   * Returns a page of the job's runs, newest first, as `{ runs, next }`. Go on until `next` is null, because a page can
   * be short or empty.
   *
   * It leaves out the runs of `onFailure`. If the only filter is the `state` of an ending, the runs that have ended
   * last come first.
   *
   * Each run is what `get` returns, with its `key` and `dedupeKey`. Without a `tenant`, it lists those of all
   * tenants. A page reads a few thousand runs at most, and ends when its results and progress reach 3 MiB. To
   * count or sort runs, or to filter by their data, use the view `millrace.job_runs`.
   *
   * @example
   * const { runs, next } = await welcome.list({ tenant: 'acme', state: 'failed' })
   * @throws INVALID_INPUT
   */
  list(query?: RunQuery, options?: TxOption): Promise<RunList<Saved<Result>, Progress>>
  /** Sends a signal that needs no value. */
  signal<Name extends string>(
    run: RunAddress,
    name: SignalName<WithoutValue<Signals>, Name>,
  ): Promise<boolean>
  /**
   * Sends a signal with a value of up to 1 MiB to the run's `step.waitFor` of this name. The signal is kept until the
   * run gets there (R3). Returns false if the run is unknown or has ended, if it already has this signal, or if the
   * wait has timed out.
   *
   * With `tx`, it locks the run until the transaction ends, so keep that short.
   *
   * @example
   * await welcome.signal(id, 'confirmed', { plan: 'pro' })
   * @throws INVALID_INPUT, also if the job's `signals` reject the value; BODY_TOO_LARGE; ISOLATION_LEVEL unless `tx` is READ COMMITTED
   */
  signal<Tx extends Transaction = Transaction, Name extends string = string>(
    run: RunAddress,
    name: SignalName<Signals, Name>,
    value: SignalValue<Signals, Name>,
    options?: WithTx<TxOption, Tx>,
  ): Answer<boolean, Tx>
  /**
   * Cancels a run, and returns false if there was nothing to cancel. A step that is running may finish, but isn't saved
   * (R5). A run that has ended keeps its state, but the unfinished runs of its `step.callMany` are cancelled (R17).
   *
   * With `tx`, it locks the run until the transaction ends, so keep that short. At the latest, the run's worker
   * notices with its next save or lease renewal.
   *
   * A run that is running blocks its key until its code stops:
   *
   * | if | the key's next run starts |
   * | --- | --- |
   * | the code stops | within 2 seconds |
   * | the worker crashes or stops | within 2 seconds of the lease's end |
   * | the code never stops | at `timeoutMs` or the function's time limit; without either, after 10 minutes |
   *
   * Its `signal` aborts at once in a long-running process, or within a second without LISTEN. A serverless function
   * takes up to 5 seconds, or longer if it is short of subrequests.
   *
   * @example
   * await welcome.cancel({ dedupeKey: 'user-42' })
   * @throws INVALID_INPUT; ISOLATION_LEVEL unless `tx` is READ COMMITTED
   */
  cancel<Tx extends Transaction = Transaction>(
    run: RunAddress,
    options?: WithTx<CancelScope & TxOption, Tx>,
  ): Answer<boolean, Tx>
  /**
   * Cancels all unfinished runs of the job with an ordering key, a tenant, or both (R14), and the runs that they have
   * called. Returns how many matched.
   *
   * - Without `tenant`, it matches the runs of every tenant. An empty or null field is refused too, because
   *   ignoring it would cancel more runs.
   * - It only cancels runs that exist. An event that has no run yet still gets one, and a failed run stays failed.
   * - It is one statement, whose cost depends on the runs that it cancels and their called runs.
   * - With `tx`, it locks these runs and their keys until the transaction ends, so keep that short. To avoid a
   *   deadlock, call it before the transaction signals or cancels other runs.
   *
   * @param selection.key Only runs with this ordering key. Pass this, `tenant` or both. Default: all.
   * @param selection.tenant Only the runs of this tenant. Default: all.
   * @example
   * const cancelled = await welcome.cancelAll({ tenant: 'acme' })
   * @throws INVALID_INPUT, also for a field that is undefined or unknown; ISOLATION_LEVEL unless `tx` is READ COMMITTED
   */
  cancelAll<Tx extends Transaction = Transaction>(
    selection: RunSelection,
    options?: WithTx<CancelScope & TxOption, Tx>,
  ): Answer<number, Tx>
  /**
   * Continues a failed run at the step that failed (R7). That includes a run that was failing at its `finishWithinMs`
   * (R16). If the run, or one that it has called, is waiting for its next attempt, that attempt starts now. Returns
   * false for any other run.
   *
   * - Callers that have failed because of it go on too, once all of their failed calls were retried. One stays failed if something
   *   has closed it, such as a cancellation, a later run with its dedupe key or its `onFailure` (R25).
   * - If another step has started after a failure, such as in a `catch`, the run fails again, and says why. Pass `fromStep` then.
   * - Saved steps stay. Failed steps and called runs get all their attempts again, at once. Called runs that the
   *   deadline has cancelled start anew.
   * - The run has no deadline for its start, and gets the whole `finishWithinMs` again.
   * - If an attempt that the deadline has cancelled ignores its `signal`, the retry only waits for it as the next
   *   run of its key would. Without a key, or with a free slot in `keyConcurrency`, the two overlap.
   * - The run gets its dedupe key back, unless another run has it.
   *
   * @example
   * await welcome.retry(id)
   * @throws INVALID_INPUT if the run has no step `fromStep`
   */
  retry<Tx extends Transaction = Transaction>(
    run: RunAddress,
    options?: WithTx<RetryPoint & TxOption, Tx>,
  ): Answer<boolean, Tx>
  /**
   * Creates a token with which a web page follows this run, through `followRun` of `millrace/live`. Returns
   * `{ token, expiresAt }`.
   *
   * It names the run by its id and the time when it was sent (D1). So it needs replacing when a `debounce` or
   * `replace` has waited its longest, and a new run takes the old one's id.
   *
   * Creating it takes one statement. If the run isn't committed yet, the token shows no run that is sent after its
   * creation. If the database doesn't answer within 250 ms, it only shows a run that was sent at most 10 seconds after
   * that, by the app's clock.
   *
   * @example
   * const { token } = await welcome.token(id)
   * @throws INVALID_INPUT; NOT_FOUND for an unknown dedupe key; INVALID_SETTING without MILLRACE_ROOT_KEY
   */
  token(run: RunAddress, options?: NewRunToken): Promise<CreatedToken>
}

/** When a schedule of a job fires, and what its runs get. */
export type JobSchedule<Input = unknown> = Timing &
  Pick<NewSchedule, 'catchUp' | 'key' | 'tenant' | 'paused'> &
  (undefined extends Input ? { data?: Input } : { data: Input })

/** The schedules of a job, such as one for each customer. Their names are yours: 1 to 256 characters. */
export interface JobSchedules<Input = unknown> {
  /**
   * Creates or changes a schedule that starts a run at each due time (J9), and returns the schedule. It needs either
   * `cron` or `everyMs`. An existing schedule keeps its next time unless its timing changes.
   *
   * - Each tenant has its own names. Without `tenant`, the call changes the job's one schedule of this name.
   * - The console and `app.store.schedules` list it as `JOB:NAME`. Characters
   *   that such a name can't have are replaced. Then, or if another target or tenant has that name, a hash is added.
   * - The job's schema checks the data now, and again for each run.
   * - A due schedule waits up to a second for a lock, for example if your open transaction has created its target.
   *   Then it counts as failed, and is tried again after 1 to 60 seconds, so that other schedules go on.
   * - Thousands of schedules that are due at once take one statement each, so spread them over the hour. Other jobs'
   *   schedules stay on time.
   *
   * @param schedule.data The data of each run. Required if the job's `input` needs any.
   * @param schedule.key The ordering key of each run: 1 to 512 characters.
   * @param schedule.tenant The customer of its runs. Erasing that tenant erases the schedule. Default: none, or
   *   unchanged.
   * @example
   * await summary.schedule('weekly', {
   *   cron: '0 9 * * MON',
   *   timeZone: 'Europe/Berlin',
   *   tenant: 'acme',
   * })
   * @throws INVALID_INPUT, also if the job's schema rejects the data; CONFLICT without a tenant, if several tenants
   *   have this name, or if `tenant` is null or undefined and one has it
   */
  schedule(name: string, schedule: JobSchedule<Input>, options?: TxOption): Promise<Schedule>
  /**
   * Deletes a schedule, but not its runs. Returns whether it existed.
   *
   * @param options.tenant Only deletes the schedule of this tenant. Default: that of any tenant.
   * @example
   * await summary.unschedule('weekly', { tenant: 'acme' })
   * @throws CONFLICT without `tenant`, if several tenants have this name
   */
  unschedule<Tx extends Transaction = Transaction>(
    name: string,
    options?: WithTx<TxOption & { tenant?: string }, Tx>,
  ): Answer<boolean, Tx>
}

/** A job that you can send. */
export interface Job<
  Input = unknown,
  Result = unknown,
  Chunk = unknown,
  Progress = unknown,
  Signals = unknown,
>
  extends
    Runs<Result, Chunk, Progress, Signals>,
    Omit<Callable<Input, Result>, '~withoutInput'>,
    JobSchedules<Input> {
  /**
   * Starts a run, and returns `{ id, duplicate }`. If a dedupe key has prevented the run, `duplicate` is true, and `id`
   * is that of the earlier run. With `{ tx }`, the run exists if and only if your transaction commits. Options that the
   * job also has default to the job's values.
   *
   * @param options.key The ordering key: 1 to 512 characters. Runs with the same key go one at a time, in the order in
   *   which they were sent, unless the job sets `keyConcurrency` or `keyOrder`.
   * @param options.headers Metadata of the run: at most 64 names, 8 KiB in total.
   * @param options.at Instead of `delayMs`: when the run may start, by the database's clock. Default: now.
   * @param options.dedupeKey Prevents duplicates among the job's runs of this tenant: 1 to 256 characters.
   * @param options.dedupeMode What happens if an earlier run has the dedupe key. `window` drops the new run during
   *   `dedupeWindowMs`. `unlessFailed` does too, unless the earlier run has failed or was cancelled. `untilDone` drops
   *   it until the earlier run has ended. `debounce` replaces an earlier run that hasn't started. `replace` also
   *   replaces one that waits for a retry or in a step. Default: `window`.
   * @example
   * const { id } = await welcome.send(
   *   { email: 'ada@example.com' },
   *   { delayMs: minutes(10), dedupeKey: 'user-42' },
   * )
   * @throws INVALID_INPUT, also if the job's schema rejects the data
   */
  send<Tx extends Transaction = Transaction>(
    ...given: undefined extends Input
      ? [data?: Input, options?: WithTx<RunOptions & SendOptions, Tx>]
      : [data: Input, options?: WithTx<RunOptions & SendOptions, Tx>]
  ): Answer<SentMessage, Tx>
  /**
   * Starts several runs, all or none, with one statement. Returns `{ id, duplicate }` for each, in order.
   *
   * @param runs.data The run's input.
   * @example
   * await welcome.sendMany(users.map((data) => ({ data, tenant: 'acme' })))
   */
  sendMany<Tx extends Transaction = Transaction>(
    runs: readonly (RunOptions & { data: Input })[],
    options?: WithTx<SendOptions, Tx>,
  ): Answer<SentMessage[], Tx>
}

/** A job that only events start. To send, call or schedule it too, give it an `input`. Import it as `EventJob`. */
export interface EventJobWithoutInput<
  Result = unknown,
  Chunk = unknown,
  Progress = unknown,
  Signals = unknown,
> extends Runs<Result, Chunk, Progress, Signals> {
  readonly name: string
}

type Selected<On> = On extends readonly (infer One)[]
  ? Selected<One>
  : On extends EventSelection<infer Event>
    ? unknown extends Event
      ? RunEvent
      : RunEvent<Event>
    : never

export type EventRun<
  On,
  Env,
  Chunk extends StandardSchema = StandardSchema,
  Progress extends StandardSchema = StandardSchema,
> = JobRun<
  Selected<On> extends { data: unknown } ? Selected<On>['data'] : never,
  Env,
  Selected<On>,
  InputOf<Chunk>,
  InputOf<Progress>
>
