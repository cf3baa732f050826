import { describeError } from '../../base/errors/describe-error.ts'
import { versionOf } from '../../work/jobs/deployment.ts'
import { eventOf } from '../../work/jobs/event-of.ts'
import type { JobHandler } from '../../work/jobs/local-job.ts'
import { consoleJobLog, consoleLog } from '../../base/ports/console-log.ts'
import { parseData } from '../../base/json/parse-data.ts'
import { withoutCredentials } from '../../work/steps/saved-error.ts'
import type { ClaimedMessage } from '../../work/queues/message.ts'
import { failureHeaders } from '../../work/queues/run-headers.ts'
import type { Around } from '../../work/steps/around.ts'
import { checkerOf } from '../../work/steps/check-now.ts'
import { giveUp } from '../../work/steps/give-up.ts'
import type { JobCode, LeaveToNewer, RunContext } from '../../work/steps/job-code.ts'
import { createRunHandler } from '../../work/steps/run-handler.ts'
import { checkArrived, describeMistake } from './check-data.ts'
import { unknownType, type Declared, type DeclaredJob } from '../lifecycle/declared.ts'
import { isOvertaken, type Ending } from './end-hook.ts'
import type { JobRun, RunEvent, Variables } from './job-types.ts'
import type { Opened } from '../lifecycle/platform.ts'

type Arrived = Pick<JobRun, 'data' | 'event'>

/** Why a message can never become a run. */
interface Refused {
  refused: string
}

function readingOf({ input }: RunContext): Promise<Arrived | Refused> {
  return input as Promise<Arrived | Refused>
}

/**
 * Makes the handler of a job's messages: it checks their data, and calls the user's functions. What this code can't
 * read is left to a newer deployment, if there is one (J2).
 */
export function handlerOf(
  job: DeclaredJob,
  declared: Declared,
  { store, ports, env }: Opened,
  around: Around | undefined,
  leaveToNewer: LeaveToNewer,
): JobHandler {
  const { run, onFailure, onEnd } = job
  const callOnFailure: JobCode['onFailure'] =
    onFailure &&
    (async (context, { id, error }) => {
      const arrived = await readingOf(context)
      if ('refused' in arrived) return
      await onFailure(Object.assign(runOf(context, arrived, env as Variables), { id, error }))
    })
  const callOnEnd: JobCode['onFailure'] =
    onEnd &&
    (async (context, { id, key }) => {
      // like the handler, it never sees a run that was sent to a job which only events may start (I4)
      if (job.needsEvent && eventOf(context.message) === undefined) return
      const { run, data } = parseData(context.message.dataText) as Ending
      const arrived = await readingOf(context).catch(() => undefined)
      const isDataValid = arrived !== undefined && !('refused' in arrived)
      const given = isDataValid ? arrived : unchecked({ ...context.message, key }, data)
      await onEnd(Object.assign(runOf(context, given, env as Variables), { id, run, isDataValid }))
    })
  // only the job `NAME.onEnd` has `onEnd`, and its runs carry the same headers as those of `onFailure`
  const hook = callOnEnd ?? callOnFailure
  const handler = createRunHandler({
    name: job.declaration.name,
    ports,
    log:
      ports.log === consoleLog
        ? consoleJobLog((env as Variables).MILLRACE_LOG_LEVEL, withoutCredentials)
        : ports.log,
    deployment: versionOf(env) || undefined,
    around,
    atMostOnce: job.declaration.atMostOnce,
    checkChunk: job.output && checkerOf(job.output, 'chunk'),
    checkProgress: job.progress && checkerOf(job.progress, 'progress'),
    signals: job.signals,
    leaveToNewer,
    transaction: (work) => store.transaction(work),
    batch: (work) => store.batch(work),
    pool: store.db.pool,
    async run(context) {
      if (onEnd !== undefined) throw giveUp('only the end of a run starts this job, but this run was sent')
      const arrived = await readingOf(context)
      if ('refused' in arrived) throw giveUp(arrived.refused)
      return run(runOf(context, arrived, env as Variables))
    },
    onFailure: hook,
    given: { run, onFailure: onEnd ?? onFailure },
  })
  return async (message, context) => {
    const { [failureHeaders.id]: failedRun, [failureHeaders.key]: key = null } = message.headers ?? {}
    if (onEnd !== undefined && (await isOvertaken(context.db, job.declaration.name, message)))
      return { outcome: 'ack' }
    const reading = read(job, declared, failedRun === undefined ? message : { ...message, key })
    const refusal = await reading.then((arrived) => (arrived as Partial<Refused>).refused, describeError)
    const problem = failedRun !== undefined && hook === undefined ? 'the job has no onFailure' : refusal
    const left = problem === undefined ? undefined : await leaveToNewer(context.db, message, problem)
    return left ?? handler(message, context, reading)
  }
}

const contextOfRun = Symbol('context')

/**
 * Getters, because most handlers use none of them, and making them takes time. All runs share these functions: V8 puts a
 * getter in the old generation, so one of its own would keep a whole run in memory until the next full collection.
 */
const getters = (['step', 'log', 'signal', 'progress', 'emit'] as const).map((name) => {
  function get(this: { [contextOfRun]: RunContext }): unknown {
    return this[contextOfRun][name]
  }
  return { name, descriptor: { get, enumerable: true, configurable: true } }
})

function runOf(context: RunContext, { data, event }: Arrived, env: Variables): JobRun {
  const { message, tenant } = context
  const run = { data, event, env, tenant, id: message.id, attempt: message.attempt }
  Object.defineProperty(run, contextOfRun, { value: context })
  for (const { name, descriptor } of getters) Object.defineProperty(run, name, descriptor)
  return run as JobRun
}

function unchecked(message: ClaimedMessage, data: unknown): Arrived {
  const event = eventOf(message)
  return { data, event: event && { ...event, data } }
}

async function read(
  { input, needsEvent, onEnd }: DeclaredJob,
  declared: Declared,
  message: ClaimedMessage,
): Promise<Arrived | Refused> {
  const parsed = parseData(message.dataText)
  const stored = onEnd === undefined ? parsed : (parsed as Ending).data
  const found = eventOf(message)
  if (found === undefined && needsEvent)
    return { refused: 'the job only runs on events, but this run was sent' }
  const event = found && (await readEvent(declared, { ...found, data: stored }))
  if (event !== undefined && 'refused' in event) return event
  // the headers of an event are about the schema of its type
  return event === undefined
    ? withInput(input, stored, undefined, message.headers)
    : withInput(input, event.data, event, null)
}

export async function withInput(
  input: DeclaredJob['input'],
  data: unknown,
  event: RunEvent | undefined,
  headers: ClaimedMessage['headers'],
): Promise<Arrived | Refused> {
  if (input === undefined) return { data, event }
  const checked = await checkArrived(input, { data, headers })
  return 'problem' in checked ? { refused: describeMistake(checked) } : { data: checked.data, event }
}

export async function readEvent({ streams }: Declared, event: RunEvent): Promise<RunEvent | Refused> {
  const stream = streams.get(event.stream)
  if (stream?.decode !== undefined) return { ...event, data: stream.decode(event.data) }
  if (stream?.events === undefined) return event
  const described = stream.events.get(event.type)
  // retried, because a newer deployment may know the type
  if (described === undefined) throw unknownType(stream, 'event', event.type)
  const checked = await checkArrived(described.schema, event)
  return 'problem' in checked
    ? { refused: `event "${event.type}": ${describeMistake(checked)}` }
    : { ...event, data: checked.data }
}
