import type { EventTypeFields } from '../../base/api/event-type.ts'
import type { SourceDefinition } from '../../base/api/source.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { checksum } from '../../base/json/checksum.ts'
import type { NewMessage } from '../queues/message.ts'
import { validateMessage, type ReadyMessage } from '../queues/validate-message.ts'
import { assertCatchUp } from '../schedules/put-schedule.ts'
import type { CatchUp } from '../schedules/schedule.ts'
import { readCron } from '../schedules/read-cron.ts'
import { assertReadableName, assertSharedName } from '../../base/names/names.ts'
import type { Retention } from '../../events/streams/stream-info.ts'
import { splitTypes, type SplitTypes } from '../../events/streams/type-filter.ts'
import { checkLimits, type JobLimits, type StoredLimits } from './limits.ts'
import { checkSharedLimits, type SharedLimit, type StoredLimit } from './shared-limits.ts'

type MessageDefault = 'priority' | 'maxAttempts' | 'leaseMs' | 'backoff'
type Deadlines = Pick<JobSettings, 'startWithinMs' | 'finishWithinMs'>

/** The options of a job: those of its queue, the defaults of its messages, and how its handler runs. */
export interface JobSettings extends JobLimits, Pick<NewMessage, MessageDefault> {
  /** Limits from `app.limit` that the job shares with other jobs (Q14). They apply beside its own. Default: none. */
  limit?: SharedLimit | readonly SharedLimit[]
  /**
   * The name that this job had before (J13). Both names share one position in each stream of `on`, so an event gets one run, also
   * during a deploy and after a revert. A `cron` continues in the same way. Default: none.
   *
   * - The old job gets no more events from these streams, and its cron rests if this job has one. Its runs and the schedules
   *   of `job.schedule` stay with it, so keep it until they have ended.
   * - `cancelOn` also cancels the old job's runs.
   * - Each name has its own dedupe keys, limits, pause and order of keys.
   */
  replaces?: string
  /**
   * Starts a run at these times: five fields, or six with the seconds first.
   *
   * When the clocks change, a fixed time such as `30 2 * * *` fires once. With a `*` or a step in the time, skipped
   * times don't fire, and repeated ones fire twice.
   */
  cron?: string
  /** The IANA time zone of `cron`. Default: UTC. */
  timeZone?: string
  /**
   * Which times of `cron` still fire after a downtime: `all` (up to the newest 64), the `last`, or `none` unless the
   * newest is at most five minutes late. Default: `last`.
   */
  catchUp?: CatchUp
  /**
   * With `skip`, the job's cron and each of its schedules start no run until their previous run has ended (J8).
   * Default: runs can overlap.
   *
   * "Run now" is skipped like a due time. A failed run that you retry can overlap with a later one. When you add
   * the option, the runs that exist by then don't count.
   */
  overlap?: 'skip'
  /**
   * How long the handler may take, or each of its steps: 1 ms to a day. Default: no limit, or that of a serverless
   * function.
   *
   * A serverless invocation only starts an attempt if it has this time left, or 250 seconds by default (J4). A job
   * that needs more than a whole invocation starts at the beginning of one, and gets what is left. Without this option
   * and without a platform's queue, twice the job's longest run in this invocation is enough, and at least a tenth of
   * its time limit. Such an attempt can be cut off and fail, but a last attempt never starts that late. So set this if
   * the duration varies widely.
   */
  timeoutMs?: number
  /**
   * Cancels a run that hasn't started this long after it was sent, or after its delay: 1 ms to 366 days. Default: no
   * limit.
   *
   * For an event, it counts from when the run is created. It includes waiting for a key, a limit or a worker, and a
   * pause of the job. For both deadlines:
   *
   * - The database's clock counts. An idle app is woken for a deadline, and sends no statements for it until then.
   *   In serverless functions without a queue, the next cron cancels the run, which doesn't start or continue
   *   meanwhile.
   * - A run keeps its deadline if you change the value, and loses it if you remove the option. If you add this one,
   *   waiting runs get it from then on.
   * - A long-running process prefetches no runs of the job, so very short runs take more statements.
   */
  startWithinMs?: number
  /**
   * Cancels a run that hasn't ended this long after its start, with all its waits and retries: 1 ms to 366 days.
   * Default: no limit.
   *
   * If the run is running, its `signal` aborts at the deadline. An outcome that reaches the database before the
   * cancellation still counts. If you add the option, runs that have started get it when they continue. See also
   * `startWithinMs`.
   */
  finishWithinMs?: number
  /**
   * A handler or a step that may have started is never started again, not even after a crash or a stop: it fails instead
   * (R23). Runs that wait go on, and code outside of steps then runs again as usual. Hooks are still retried. Default: false.
   *
   * It costs one statement before each call of the handler. A handler without steps is called at most once.
   * `maxAttempts` has to be 1 or left out: otherwise the declaration and `send` throw INVALID_INPUT, and a step or
   * a call fails its run.
   *
   * - The run fails if the handler throws (also `retryAfter`, but not `snooze`) or times out, if a stop interrupts the handler or a
   *   step, or if the database refuses their code a connection. After a crash or a lost lease, also between two
   *   steps, it fails when the lease ends.
   * - A step that throws or times out rejects with STEP_FAILED at once, which the handler may catch. That includes
   *   `step.transaction` and `step.batch`, whose functions can do more than write. Parallel steps that have
   *   started are still awaited and saved.
   * - The run goes on if its steps end in time for a stop, if its worker ends between the claim and the start, or
   *   if the connection for `step.transaction` is refused. One that older code can't read is left to the newer
   *   deployment.
   * - In a serverless function, the run moves on before a step that may not fit. Being cut off counts as a
   *   timeout.
   * - A cancelled run stays `cancelled`, also after a deadline, and may have done its work. `unlessFailed` frees
   *   the dedupe key of such a run, and of a failed one.
   * - Each start is committed first, so it survives a crash of Postgres, and a failover to a synchronous standby.
   * - A manual retry starts the failed work once more, and so does one of a run that has called this one. Saved
   *   steps stay.
   * - Without a platform's queue, a run that may take longer than the time after a response waits for a cron that has
   *   more, if one ran in the last 150 seconds. A cron may only start runs in its first 2 seconds, so a backlog is slow.
   *   To start at once, set a `timeoutMs` that fits: 20,000 by default.
   * - The steps of hooks are retried too. A job that you call follows its own options.
   * - When you add the option, runs and steps that wait for a retry fail. What was started with it is safe from
   *   all code. When you remove it, runs that were sent or started with it keep `maxAttempts: 1`.
   */
  atMostOnce?: boolean
  /**
   * How many runs one process or invocation works on at once: 1 to 1000. Default: the smallest `concurrency` of the job
   * and its limits, or 10.
   *
   * A run with a result of more than 32 KB keeps its slot until that result is saved.
   */
  localConcurrency?: number
  /**
   * On Cloudflare: how many subrequests to set aside for the handler, or each of its steps. 0 to 10000, default 5.
   *
   * Millrace can't count them. If an invocation has fewer than about 1,200 subrequests, leases aren't renewed: an
   * attempt ends after 280 seconds at most, or its `timeoutMs` plus 30, and its lease 10 seconds later.
   */
  subrequests?: number
}

/** Events that start a job. */
export interface JobTrigger {
  stream: string
  /** Such as `order.placed` or `order.*`. Default, or if empty: all. */
  types?: readonly string[] | undefined
  /** Only events from there: `source:NAME` or `table`. Default: any. */
  origin?: string | undefined
}

/** A job. Its queue has the same name, and so does the schedule of its cron. */
export interface JobDeclaration extends JobSettings {
  name: string
  on?: readonly JobTrigger[] | undefined
  cancelOn?: readonly JobTrigger[] | undefined
  hasFailureHook?: boolean
  /** @internal The name of the job that runs its `onEnd`. It has to be in the same deployment. */
  endHook?: string | undefined
  hasRunOptions?: boolean
  hasCancelKey?: boolean
  /** @internal The declared event types that the patterns of `cancelOn` match. `cancelKey` can read no others. */
  cancelTypes?: readonly string[]
  /** @internal The consumer that it runs: see drizzle/functions/jobs/read_batch.sql. */
  consumer?: { name: string; selection: string; hasReset?: true }
}

/** An event type that was checked. */
export interface EventTypeDeclaration extends Omit<EventTypeFields, 'schema' | 'example'> {
  type: string
  /** JSON text. */
  schema: string | null
  /** JSON text. */
  example: string | null
  patternBytes: number
}

/** What a process without the code of a webhook's format has to know of it. */
export interface FormatDeclaration {
  name: string
  /** The service whose messages it makes. Default: none. */
  chat?: 'slack' | 'discord' | undefined
  /** @internal The event types for which it has a message, sorted. */
  texts?: readonly string[] | undefined
}

/** A stream whose name and retention were checked. */
export interface StreamDeclaration {
  name: string
  retention?: Partial<Retention> | undefined
  eventTypes?: readonly EventTypeDeclaration[]
  /** Sorted by name. */
  formats?: readonly FormatDeclaration[]
}

/** What the database needs to know of a job: see drizzle/functions/jobs/declare_job.sql. */
export interface StoredJob extends Pick<ReadyMessage, MessageDefault>, Deadlines {
  name: string
  /** See drizzle/functions/jobs/renamed_jobs.sql. */
  replaces?: string
  limits: StoredLimits
  /** @internal */
  sharedLimits?: StoredLimit[]
  hasFailureHook: boolean
  /** @internal */
  endHook?: string
  /** @internal See drizzle/functions/runs/failed_by_calls.sql. */
  atMostOnce?: true
  schedule: { cron: string; timeZone: string; catchUp: CatchUp } | null
  /** See drizzle/functions/queues/scheduled_options.sql. */
  overlap?: 'skip'
  /** One for each stream. `from` narrows it, if a trigger has an origin: see drizzle/functions/jobs/is_from.sql. */
  on: ({ stream: string; from?: (Pick<JobTrigger, 'origin'> & SplitTypes)[] } & SplitTypes)[]
  cancelOn?: StoredJob['on']
  hasRunOptions?: true
  hasCancelKey?: true
  /** Only a process whose job has the same may route its events: see drizzle/functions/jobs/offer_events.sql. Default: any. */
  routing?: string
  /** @internal */
  consumer?: JobDeclaration['consumer']
}

/** What a deployment declares, as it is stored. */
export interface Declarations {
  jobs: StoredJob[]
  streams: StreamDeclaration[]
  sources: SourceDefinition[]
}

/**
 * Checks a job, except for the values in its cron, which need the calendar.
 *
 * @throws INVALID_NAME, INVALID_INPUT
 */
export function checkJob(job: JobDeclaration): StoredJob {
  const { name } = job
  assertSharedName('job', name)
  if (job.timeoutMs !== undefined) assertInteger(job.timeoutMs, 'timeoutMs', 1, 86_400_000)
  if (job.localConcurrency !== undefined) assertInteger(job.localConcurrency, 'localConcurrency', 1, 1000)
  if (job.subrequests !== undefined) assertInteger(job.subrequests, 'subrequests', 0, 10_000)
  const limits = checkLimits(job)
  const sharedLimits = checkSharedLimits(job.limit)
  const { hasFailureHook = false, endHook, on = [] } = job
  return {
    name,
    ...replacesOf(job),
    limits,
    ...(sharedLimits.length > 0 && { sharedLimits }),
    hasFailureHook,
    ...(endHook !== undefined && { endHook }),
    ...(job.atMostOnce && { atMostOnce: true }),
    ...messageDefaults(job),
    ...deadlinesOf(job),
    schedule: scheduleOf(job),
    ...overlapOf(job),
    on: byStream(on),
    ...routingOf(job),
    ...(job.consumer && { consumer: job.consumer }),
  }
}

/** Code that was written for other events must not decide on these, because a skip can't be undone. */
function routingOf({
  on = [],
  cancelOn = [],
  hasRunOptions,
  hasCancelKey,
  cancelTypes = [],
}: JobDeclaration): Partial<StoredJob> {
  if (hasRunOptions && on.length === 0) throw invalidInput('runOptions', 'can only be used with on')
  if (hasCancelKey && cancelOn.length === 0) throw invalidInput('cancelKey', 'can only be used with cancelOn')
  if (!hasRunOptions && cancelOn.length === 0) return {}
  const stored = {
    ...(cancelOn.length > 0 && { cancelOn: byStream(cancelOn) }),
    ...(hasRunOptions && { hasRunOptions }),
    ...(hasCancelKey && { hasCancelKey }),
  }
  return { ...stored, routing: checksum(JSON.stringify([byStream(on), stored, ...cancelTypes])) }
}

function messageDefaults(job: JobDeclaration): Pick<ReadyMessage, MessageDefault> {
  const pick = <From extends Pick<NewMessage, MessageDefault>>(from: From): Pick<From, MessageDefault> => {
    const { priority, maxAttempts, leaseMs, backoff } = from
    return { priority, maxAttempts, leaseMs, backoff }
  }
  return pick(validateMessage({ ...pick(job), dataText: 'null' }))
}

function deadlinesOf(job: JobDeclaration): Deadlines {
  const deadlines: Deadlines = {}
  for (const field of ['startWithinMs', 'finishWithinMs'] as const)
    if (job[field] !== undefined) deadlines[field] = assertInteger(job[field], field, 1, 31_622_400_000)
  return deadlines
}

function scheduleOf({ cron, timeZone, catchUp }: JobDeclaration): StoredJob['schedule'] {
  if (cron !== undefined)
    return {
      cron: readCron(cron),
      timeZone: timeZone ?? 'UTC',
      catchUp: assertCatchUp(catchUp ?? 'last'),
    }
  for (const [field, value] of Object.entries({ timeZone, catchUp }))
    if (value !== undefined) throw invalidInput(field, 'can only be used with cron')
  return null
}

function replacesOf({ replaces }: JobDeclaration): Pick<StoredJob, 'replaces'> {
  if (replaces === undefined) return {}
  try {
    assertSharedName('job', replaces)
  } catch (error) {
    throw invalidInput('replaces', `must be the name of a job: ${(error as Error).message}`)
  }
  return { replaces }
}

function overlapOf({ overlap }: JobDeclaration): Pick<StoredJob, 'overlap'> {
  if (overlap === undefined) return {}
  if (overlap !== 'skip') throw invalidInput('overlap', 'must be "skip", or left out')
  return { overlap }
}

/** An event that matches several triggers still starts one run. */
function byStream(triggers: readonly JobTrigger[]): StoredJob['on'] {
  const types = new Map<string, string[]>()
  for (const { stream, types: given = [] } of triggers) {
    assertReadableName('stream', stream)
    types.set(stream, [...(types.get(stream) ?? []), ...(given.length === 0 ? ['*'] : given)])
  }
  return Array.from(types, ([stream, all]) => {
    const from = triggers
      .filter((trigger) => trigger.stream === stream)
      .map(({ origin, types }) => ({ origin, ...splitTypes(types) }))
    return { stream, ...splitTypes(all), ...(from.some(({ origin }) => origin) && { from }) }
  })
}
