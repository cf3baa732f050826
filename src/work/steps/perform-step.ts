import { forLog } from '../../base/errors/bare-error.ts'
import type { StepKind } from '../../base/api/run.ts'
import { executorFor, type TxOption } from '../../postgres/db/port.ts'
import { isRefusedConnection, pauseAfterRefusal } from '../../postgres/db/refused-connection.ts'
import { loggable } from '../../base/errors/describe-error.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import type { InContext } from '../../base/ports/keep-context.ts'
import { inSpan } from '../../base/ports/tracing.ts'
import { runFacts } from '../queues/log-facts.ts'
import { askedDelayMs, failureFacts } from '../queues/asked-delay.ts'
import { cleanText } from '../queues/settle-messages.ts'
import { runAround, type Around } from './around.ts'
import { interrupted, triedBefore } from './at-most-once.ts'
import { isFinal, originalOf, reasonOf, snoozeOf } from './give-up.ts'
import type { RunHost } from './job-code.ts'
import type { Journal, JournalParts } from './journal.ts'
import { resultText } from './limits.ts'
import type { RunRecord } from './run-record.ts'
import { saveInTransaction } from './save-in-transaction.ts'
import type { SaveAnswer, StepWrite } from './save-steps.ts'
import { errorText } from './saved-error.ts'
import type { StepAttempt } from './step-attempt.ts'
import type { Checkpoint, WaitPlan, WorkPlan } from './plan.ts'

/** A step that the code has reached. */
export interface Reached {
  name: string
  kind: StepKind
  /** The highest position of the results that the code had by then. */
  seen: number
  traceparent: string | undefined
  /** It has broken a rule, so nothing is saved for it. */
  isRefused: boolean
  /** The database gave its last try no connection, so that was no attempt, and it has to run again (Q9). */
  lacksConnection: boolean
}

/** What the steps of a run share. */
export interface Stage extends Pick<JournalParts, 'message' | 'ports'> {
  job: string
  host: RunHost
  /** No work may start twice (R23). */
  isOnce: boolean
  journal: Journal
  around: Around | undefined
  /** The worker's context. Turns and statements run in it, because they are shared between branches and runs. */
  inOwnContext: InContext
  /** What is added to it is stored no later than the next write to the journal. */
  record(): RunRecord
  /** The record, if it has entries to store. */
  unstored(): RunRecord | undefined
  /** Called before a step's function. */
  onAttempt(attempt: StepAttempt): void
  /** Called before a failed attempt is saved. @param startedAt local time */
  onFailed(attempt: StepAttempt, error: unknown, startedAt: number): void
  /** Fails the run because of this step (R10). */
  refuse(step: Reached, error: unknown): void
}

/**
 * Written after every transaction that seems to have committed. If it has, the database keeps its result, and answers
 * with that. Clients don't tell: a COMMIT after a failed statement rolls back without an error (R2).
 */
const notCommitted =
  'the transaction has ended without saving the step: await every statement in it, and never commit or roll back yourself'

/** Puts what a step waits for into the journal. Never rejects. */
export async function beginWait(stage: Stage, step: Reached, plan: WaitPlan): Promise<void> {
  const { name, kind, seen } = step
  const room = plan.inputSize && stage.journal.inputs.take(name, plan.inputSize)
  if (room !== undefined) await room
  if (!stage.journal.takesWaits) return
  try {
    const wait = await inStepSpan(stage, step, 1, async (traceparent) => plan.wait(traceparent))
    stage.journal.write({ name, kind, seen, state: 'waiting', attempts: 0, ...wait })
  } catch (error) {
    stage.refuse(step, error)
  }
}

/** Makes one attempt at a step, and puts its outcome into the journal. Never rejects. */
export async function performStep(
  stage: Stage,
  step: Reached,
  plan: WorkPlan,
  attempt: StepAttempt,
): Promise<void> {
  const { journal, host, ports, isOnce } = stage
  const { name, kind, seen } = step
  const startedAt = ports.clock.now()
  const outcome = (result: string | null): StepWrite => {
    const tookMs = Math.round(ports.clock.now() - startedAt)
    return { name, kind, seen, state: 'succeeded', attempts: attempt.attempt, tookMs, result }
  }
  let committed: SaveAnswer | undefined
  let lacksRun = false
  step.lacksConnection = false
  const checkpoint: Checkpoint = async (tx, result) => {
    if (attempt.isOver) throw attempt.signal.reason
    const on = executorFor(host.db, { tx } as TxOption)
    const write = outcome(textOf(stage, step, result))
    const parts = { db: host.db, clock: ports.clock, journal, message: stage.message, attempt }
    try {
      if (kind === 'batch') committed = await journal.saveIn(on, write)
      else await saveInTransaction(on, write, { ...parts, record: stage.unstored() })
    } catch (error) {
      lacksRun = isMillraceError(error) && error.code === 'CONFLICT'
      throw error
    }
  }
  let text: string | null = null
  // within the attempt, so that `around` and the span see a result that can't be saved (R22)
  const check = (result: unknown): unknown => {
    if (kind !== 'transaction' && committed === undefined) text = textOf(stage, step, result)
    return result
  }
  stage.onAttempt(attempt)
  try {
    if (isOnce && attempt.attempt > 1) throw triedBefore()
    await inStepSpan(stage, step, attempt.attempt, () =>
      inAround(stage, step, plan, attempt, () => {
        const work = attempt.run(
          async () => plan.work(attempt, checkpoint),
          ports.clock,
          plan.options.timeoutMs,
        )
        if (kind === 'run') return work.then(check)
        return work.then(check, async (error: unknown) => {
          if (isMillraceError(error) && error.code === 'TRANSACTION_UNSUPPORTED') stage.refuse(step, error)
          if (lacksRun) await checkLease(stage)
          throw error
        })
      }),
    )
    if (kind === 'transaction') journal.write({ ...outcome(null), state: 'failed', error: notCommitted })
    else if (committed === undefined) journal.write(outcome(text))
    else journal.learn(committed)
  } catch (thrown) {
    const error = loggable(thrown)
    step.lacksConnection = isRefusedConnection(error) && !isFinal(error)
    // a snooze is the code's own word, so it also holds after a stop (R29)
    const isCut = isCutOff(host) && (hasLostLease(host) || snoozeOf(error, ports.clock) === undefined)
    const wouldRepeat = step.lacksConnection || (!step.isRefused && isCut)
    if (isOnce && wouldRepeat && (kind === 'run' || attempt.hasBegun)) stage.refuse(step, interrupted(error))
    else if (step.lacksConnection)
      await pauseAfterRefusal(
        ports,
        {
          job: stage.job,
          ...runFacts(stage.message),
          step: name,
          attempt: attempt.attempt,
          err: forLog(error),
        },
        host.signal,
      )
    // if only the answer to a commit was lost, the database keeps the result, and answers this write with it
    else if (!step.isRefused && !isCut && journal.state === 'held') {
      const snoozed = snoozedWrite(stage, outcome(null), error)
      if (snoozed === undefined) stage.onFailed(attempt, error, startedAt)
      journal.write(snoozed ?? failureOf(stage, plan, outcome(null), error))
    }
    // a commit that is still under way can win too, and leave the step without a position
    if (kind === 'transaction' && journal.isUnsaved(step)) journal.reload()
  }
  plan.slots?.release()
}

/** Whether the job's own timeout has ended the attempt. */
export function hasTimedOut({ signal }: Pick<RunHost, 'signal'>): boolean {
  return (signal.reason as Error | undefined)?.name === 'TimeoutError'
}

/** Whether the worker has taken the run away from its code, so that an error is not the code's fault. */
export function isCutOff(host: Pick<RunHost, 'signal'>): boolean {
  return host.signal.aborted && !hasTimedOut(host)
}

/** Whether the run was cancelled, or continues elsewhere. No error of this attempt can fail it then, not even a final one. */
export function hasLostLease({ signal }: Pick<RunHost, 'signal'>): boolean {
  return isMillraceError(signal.reason) && signal.reason.code === 'LEASE_LOST'
}

/** A transaction that doesn't find its run is at fault only if the run is still ours. Otherwise, it was interrupted. */
function checkLease({ journal, inOwnContext }: Stage): Promise<void> {
  journal.reload()
  return new Promise((resolve) => inOwnContext(() => resolve(journal.flush())))
}

function isInterrupted({ journal, host }: Stage): boolean {
  return journal.state !== 'held' || isCutOff(host)
}

function textOf(stage: Stage, step: Reached, result: unknown): string | null {
  try {
    const text = resultText(result, 'result')
    stage.journal.count(step.name, text)
    return text
  } catch (error) {
    stage.refuse(step, error)
    throw error
  }
}

/** Gives the attempt back (R29). Undefined: the error is a failure. */
function snoozedWrite(
  { job, message, ports }: Stage,
  write: StepWrite,
  error: unknown,
): StepWrite | undefined {
  const delayMs = snoozeOf(error, ports.clock)
  if (delayMs === undefined) return undefined
  ports.log.debug({ job, ...runFacts(message), step: write.name, delayMs }, 'A step was snoozed')
  return { ...write, state: 'pending', attempts: write.attempts - 1, waitMs: delayMs }
}

function failureOf(
  { job, message, ports }: Stage,
  { options }: WorkPlan,
  write: StepWrite,
  err: unknown,
): StepWrite {
  const { maxAttempts = message.maxAttempts, backoff = {} } = options
  const isLast = write.attempts >= maxAttempts || isFinal(err)
  const waitMs = isLast ? undefined : askedDelayMs(err, ports.clock)
  const facts = { job, ...runFacts(message), step: write.name, attempt: write.attempts }
  ports.log.warn({ ...facts, ...failureFacts(err, waitMs) }, 'A step failed')
  const error = cleanText(reasonOf(err))
  if (isLast) return { ...write, state: 'failed', error, result: errorText(originalOf(err)) }
  return { ...write, state: 'pending', error, ...(waitMs === undefined ? { backoff } : { waitMs }) }
}

function inAround(
  stage: Stage,
  step: Reached,
  { options: { maxAttempts = stage.message.maxAttempts } }: WorkPlan,
  { name, attempt }: StepAttempt,
  work: () => Promise<unknown>,
): Promise<unknown> {
  if (stage.around === undefined) return work()
  const parts = {
    ...{ job: stage.job, message: stage.message, step: name, attempt },
    hasAttemptsLeft: () => !step.isRefused && attempt < maxAttempts,
    isInterrupted: () => isInterrupted(stage),
    isSnooze: (error: unknown) => snoozeOf(error, stage.ports.clock) !== undefined,
  }
  return runAround(stage.around, parts, work)
}

function inStepSpan<Result>(
  { job, message, ports }: Stage,
  { name, kind, traceparent }: Reached,
  attempt: number,
  work: (traceparent: string | undefined) => Promise<Result>,
): Promise<Result> {
  const attributes = {
    'millrace.job': job,
    'millrace.run.id': message.id,
    'millrace.step.kind': kind,
    'millrace.step.attempt': attempt,
  }
  const isExpected = (error: unknown): boolean => snoozeOf(error, ports.clock) !== undefined
  return inSpan({ name: `step ${name}`, kind: 'internal', parent: traceparent, attributes, isExpected }, work)
}
