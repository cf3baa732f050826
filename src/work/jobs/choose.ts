// Calls a job's `runOptions` or `cancelKey` for one event, and checks the answer.
import { forLog } from '../../base/errors/bare-error.ts'
import { describeWithCauses } from '../../base/errors/describe-error.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { assertFields } from '../../base/errors/unknown-options.ts'
import type { Ports } from '../../base/ports/ports.ts'
import type { NewMessage } from '../queues/message.ts'
import { dedupeWindowOf } from '../queues/send-arguments.ts'
import { cleanText } from '../queues/settle-messages.ts'
import { validateMessage } from '../queues/validate-message.ts'
import { assertLabel } from '../../base/names/labels.ts'
import type { JobEvent, OfferedEvent } from './event-of.ts'
import type { Chooser, LocalJob } from './local-job.ts'

const optionFields = {
  key: 1,
  priority: 1,
  delayMs: 1,
  at: 1,
  dedupeKey: 1,
  dedupeWindowMs: 1,
  dedupeMode: 1,
  maxDelayMs: 1,
} as const

/** What `runOptions` can give to the run of an event. Without a `key`, the run has the event's; with null, none. */
export type ChosenOptions = { [Name in keyof typeof optionFields]?: NewMessage[Name] | undefined }

/** What happens to an event: see drizzle/functions/jobs/send_chosen.sql and start_chosen_runs.sql. */
export interface Choice {
  /** Of its run, or of the runs that it cancels. */
  key?: string | undefined
  priority?: number | undefined
  delayMs?: number | undefined
  at?: string | undefined
  dedupeKey?: string
  /** As `send_messages` takes it. */
  dedupeWindowMs?: number
  dedupeMode?: string
  /** Its run fails at once, for this reason. */
  error?: string
  /** Why the event can't be read here. A later deployment may know its type. Its run asks again at each attempt. */
  unreadable?: string
}

/** What a call needs. */
export interface CallParts {
  ports: Pick<Ports, 'clock' | 'log'>
  timeoutMs: number
  /** For the log, if the event already has a run. */
  facts?: object
  /** The user's function has returned a promise, so it may have made a request. */
  onPromise?: (() => void) | undefined
  /** The function has failed. It gets what that has thrown, or an error that says why. */
  onFailure?: (error: unknown) => void
}

/** How long `runOptions` and `cancelKey` may take. Later events of the job wait that long. */
export const chooseTimeoutMs = 5_000

type Answer = { value: unknown } | { problem: string; error?: unknown; isUnreadable?: true }

/** Returns the options of an event's run; null: it gets none. Never throws. */
export async function chooseOptions(
  { name, runOptions }: LocalJob,
  event: OfferedEvent,
  parts: CallParts,
): Promise<Choice | null> {
  const key = event.key ?? undefined
  if (runOptions === undefined) return { key }
  const answer = checked(await ask('runOptions', runOptions, event, parts), 'runOptions', (value) =>
    choiceOf(value, event.key),
  )
  if ('value' in answer) return answer.value as Choice | null
  if (answer.isUnreadable) return { key, unreadable: cleanText(answer.problem) }
  reportProblem(name, event, answer, parts, 'Could not choose the options of a run, so it has failed')
  return { error: cleanText(answer.problem) }
}

/** Returns the key of the runs that an event cancels; null: it cancels none. Never throws. */
export async function chooseCancelKey(
  { name, cancelKey, onKeyless }: LocalJob,
  event: OfferedEvent,
  parts: CallParts,
): Promise<Choice | null> {
  if (cancelKey === undefined) {
    if (event.key !== null) return { key: event.key }
    onKeyless?.(event)
    return null
  }
  const answer = checked(await ask('cancelKey', cancelKey, event, parts), 'cancelKey', (key) => {
    // the other falsy values skip an event on purpose
    if (key === undefined) onKeyless?.(event)
    if (!key) return null
    assertLabel(key, 'the key', 512)
    return { key: key as string }
  })
  if ('value' in answer) return answer.value as Choice | null
  reportProblem(name, event, answer, parts, 'Could not get the key of an event, so it cancels no run')
  return null
}

function reportProblem(
  job: string,
  { stream, offset, tenant }: JobEvent,
  { problem, error }: { problem: string; error?: unknown },
  { ports, facts, onFailure }: CallParts,
  message: string,
): void {
  const details = {
    job,
    stream,
    offset,
    problem,
    ...(tenant !== null && { tenant }),
    ...(error !== undefined && { err: forLog(error) }),
  }
  ports.log.error({ ...details, ...facts }, message)
  onFailure?.(error ?? new Error(problem))
}

function ask(what: string, chooser: Chooser, event: OfferedEvent, parts: CallParts): Promise<Answer> {
  const { ports, timeoutMs } = parts
  return new Promise((resolve) => {
    const late = (): void => resolve({ problem: `${what} took longer than ${timeoutMs} ms` })
    const timer = ports.clock.setTimeout(late, timeoutMs)
    void call(what, chooser, event, parts).then((answer) => {
      ports.clock.clearTimeout(timer)
      resolve(answer)
    })
  })
}

async function call(what: string, chooser: Chooser, event: OfferedEvent, parts: CallParts): Promise<Answer> {
  let prepared: Awaited<ReturnType<Chooser>>
  try {
    prepared = await chooser(event)
  } catch (error) {
    return { problem: describeWithCauses(error), error, isUnreadable: true }
  }
  if (typeof prepared !== 'function') return { problem: prepared.refused }
  try {
    const value = prepared()
    if (typeof (value as Partial<Promise<unknown>> | undefined)?.then !== 'function') return { value }
    parts.onPromise?.()
    return { value: await value }
  } catch (error) {
    return { problem: `${what} threw: ${describeWithCauses(error)}`, error }
  }
}

function checked(answer: Answer, what: string, check: (value: unknown) => Choice | null): Answer {
  if (!('value' in answer)) return answer
  try {
    return { value: check(answer.value) }
  } catch (error) {
    const problem = isMillraceError(error) ? error.message : describeWithCauses(error)
    return { problem: `${what} returned a bad value: ${problem}` }
  }
}

/** Undefined is no skip: `() => { key }` and a forgotten `return` give that, and would drop every event unnoticed. */
function choiceOf(value: unknown, eventKey: string | null): Choice | null {
  if (value === undefined) throw new Error('undefined. Return options, true, or false to skip the event')
  if (!value) return null
  if (value === true) return { key: eventKey ?? undefined }
  if (Object.prototype.toString.call(value) !== '[object Object]')
    throw new Error('it must be an object of options, true or false')
  const options = { ...value } as Partial<NewMessage>
  assertFields(options, optionFields)
  const ready = validateMessage({ ...options, dataText: 'null' })
  const { dedupeKey, dedupeMode } = ready
  return {
    key: (options.key === undefined ? eventKey : ready.key) ?? undefined,
    priority: options.priority ?? undefined,
    delayMs: ready.delayMs ?? undefined,
    at: ready.at ?? undefined,
    ...(dedupeKey !== null && { dedupeKey, dedupeMode, dedupeWindowMs: dedupeWindowOf(ready) }),
  }
}
