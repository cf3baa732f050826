import type { FormatProblem } from '../../base/api/format-problem.ts'
import type { Stall } from '../../base/api/overview.ts'
import type { ListedWorker } from '../../base/api/worker.ts'
import { ownFormatAdvice, refusalAdvice, type SendRefusal } from '../../base/errors/send-refusal.ts'

/** A stall, with what its own rows say about the cause. */
export interface FoundStall extends Pick<Stall, 'kind' | 'name' | 'since'> {
  cause:
    | 'open-transaction'
    | 'no-worker'
    | 'job'
    | 'consumer'
    | 'unrouted'
    | 'retired-job'
    | 'format'
    | 'missing-format'
    | null
  /** Why a schedule failed to fire. */
  error: string | null
}

/** What the database knows about those who should do the work. */
export interface Deliverers {
  /** The database belongs to this environment (W7). */
  ours: boolean
  /** Those that `millrace workers` lists. */
  workers: Pick<ListedWorker, 'kind' | 'state'>[]
  /** The names of Millrace's commands that are connected, also of those that aren't listed. */
  processes: string[]
  /** The highest MILLRACE_MAX_DRAINS so far; 0: no drain has ever run. */
  slots: number
  /** How many drains are working. */
  drains: number
  /** Null: no cron has ever run. */
  cronIsRecent: boolean | null
  /** Why drains send nothing (W6); null: they do. */
  refusal: SendRefusal | null
}

type Explanation = Pick<Stall, 'cause' | 'advice'>

/** What to do about a format whose webhooks get nothing. */
export const formatAdvice: Record<FormatProblem['problem'], string> = {
  missing:
    'Events wait, and retention keeps them. Deploy an app that has the format in the `formats` of this stream, or delete the webhooks. After a rollback, see `millrace deployments --help`.',
  stalled:
    "Only the app that has a webhook's format can deliver to it: no forwarder, and no other version. Check that it calls `app.start()`, or that its cron and its queue consumer run, and read its log. A forwarder can only wake it if the app has MILLRACE_PUBLIC_URL, and both have the same MILLRACE_ROOT_KEY.",
  failing:
    "Fix the format's function and deploy it: the app's log has the stack. Events wait without using up attempts, and are tried again within 15 minutes.",
}

const ownAdvice: Record<'environment' | NonNullable<FoundStall['cause']>, string> = {
  environment:
    'The database is a copy, or belongs to another environment. `millrace doctor` says which. A database that was moved counts as a copy until you adopt it. A copy needs a name of its own: see `millrace adopt --help`.',
  'open-transaction':
    'An open transaction holds the stream back. Commit or end it: `millrace doctor` names its session.',
  'no-worker': 'No worker takes the messages. Start one or read its log, set a target, or pause the queue.',
  job: "The app doesn't run this job. Read its log, and check that a process calls `app.start()` for this job, or that its cron and its queue consumer run. If it sleeps, writers have to ring its doorbell. After a rollback, see `millrace deployments --help`.",
  consumer:
    "The app doesn't run the consumer that this queue wakes. Read its log, and check that a process calls `app.start()` for this consumer, or that the app's cron and its queue consumer run. If it sleeps, writers have to ring its doorbell. After a rollback, see `millrace deployments --help`.",
  unrouted:
    "Events wait for the job's `runOptions` or `cancelOn`, which only the app that has declared them can run: no forwarder, and no other version. Start that app, or check that its cron and its queue consumer run, and read its log. An open transaction on one of the job's streams also holds them back.",
  format: formatAdvice.stalled,
  'missing-format': "No current deployment declares the webhook's format. Deploy an app that has it.",
  'retired-job':
    'Nobody handles this job, because no current deployment declares it. Declare it again, cancel its runs, or pause it.',
}

type JobCause = 'job' | 'unrouted' | 'retired-job'

/** A stalled job always has one of these causes, and nothing else does. */
export function isOfJob(cause: string | null): cause is JobCause {
  return cause === 'job' || cause === 'unrouted' || cause === 'retired-job'
}

/** Whether a stall may only lack somebody who sends its requests. */
export function needsSender({ kind, cause }: FoundStall): boolean {
  return kind !== 'schedule' && (cause === null || cause === 'format')
}

/** The most likely cause of a stall, and what to do about it. */
export function explainStall(stall: FoundStall, deliverers: Deliverers): Explanation {
  const cause = deliverers.ours ? stall.cause : 'environment'
  if (isOfJob(cause) || cause === 'consumer') return { cause: 'no-worker', advice: ownAdvice[cause] }
  if (cause === 'missing-format') return { cause: 'format', advice: ownAdvice[cause] }
  if (cause === 'format' && deliverers.refusal)
    return { cause, advice: `${refusalAdvice[deliverers.refusal]} ${ownFormatAdvice}` }
  if (cause !== null) return { cause, advice: ownAdvice[cause] }
  if (stall.error !== null)
    return { cause: 'error', advice: `Firing fails until you fix this: ${stall.error}` }
  return explainDeliverers(stall, deliverers)
}

function explainDeliverers(stall: FoundStall, deliverers: Deliverers): Explanation {
  const { workers, processes, slots, refusal } = deliverers
  const awake = workers.find(({ state }) => state === 'listening' || state === 'polling')
  if (awake !== undefined)
    return { cause: 'unknown', advice: `${describeWorker(awake)}, but doesn't do this work: read its log.` }
  if (refusal && needsSender(stall))
    return { cause: 'no-forwarder', advice: `No forwarder is awake. ${refusalAdvice[refusal]}` }
  const ofDrains = slots > 0 ? explainDrains(stall, deliverers) : undefined
  const asleep = workers.find(({ state }) => state === 'sleeping')
  if (asleep !== undefined) {
    if (ofDrains !== undefined && ofDrains.cause !== 'no-drain') return ofDrains
    return {
      cause: ofDrains?.cause ?? 'no-forwarder',
      advice: `${describeWorker(asleep)}. Run \`millrace ring\`, and check that writers ring its doorbell. If that doesn't help, read its log.`,
    }
  }
  if (processes.some((name) => name === 'millrace forwarder' || name === 'millrace dev'))
    return {
      cause: 'unknown',
      advice: `No forwarder has registered for this work, though a process has connected under that name: read its log.`,
    }
  return (
    ofDrains ?? {
      cause: 'no-forwarder',
      advice: `No forwarder was found, and no drain has ever run. Start \`millrace forward\`, or set up your serverless app's cron. If a forwarder is asleep, run \`millrace ring\`. If another process should deliver, read its log.`,
    }
  )
}

function describeWorker({ kind, state }: Deliverers['workers'][number]): string {
  return `A ${kind === 'app' ? 'started app' : 'forwarder'} is ${state}`
}

function explainDrains({ kind }: FoundStall, { slots, drains, cronIsRecent }: Deliverers): Explanation {
  // schedules fire without a slot
  if (drains >= slots && kind !== 'schedule')
    return {
      cause: 'drains-full',
      advice: `All drain slots (${slots}) are taken by other work. Raise MILLRACE_MAX_DRAINS, or add a forwarder.`,
    }
  if (drains > 0 || cronIsRecent === true)
    return {
      cause: 'unknown',
      advice: `Your app runs drains (${drains} now), but they don't get to this work. To run more, set MILLRACE_QUEUE or MILLRACE_PUBLIC_URL, or raise MILLRACE_MAX_DRAINS. If Postgres is short of connections, use a pooler. Otherwise, read its log.`,
    }
  const cron = cronIsRecent === null ? 'has never run' : "hasn't run in the last two minutes"
  return {
    cause: 'no-drain',
    advice: `No forwarder or drain was found, and the cron ${cron}. Check that the consumer of MILLRACE_QUEUE runs, and that the library has its \`deliver\` option. Without a queue, run the cron every minute, and set MILLRACE_PUBLIC_URL.`,
  }
}
