import { isRefusedConnection } from '../../postgres/db/refused-connection.ts'
import { tenantHeader } from '../queues/run-headers.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import { asFinal, giveUp, isFinal } from './give-up.ts'
import { parseData } from '../../base/json/parse-data.ts'

/** An attempt of a job's handler, or of one of its steps. */
export interface Attempt {
  readonly job: string
  /** Of the run. */
  readonly id: number
  readonly tenant: string | null
  /** The run's data, as it is stored. */
  readonly data: unknown
  /** The step's name; null for the handler. */
  readonly step: string | null
  /** From 1. */
  readonly attempt: number
  /** Whether it has no attempts left if it fails now. After `next` has rejected, that includes a final error. */
  readonly isLast: boolean
  /**
   * Whether it was cut off by a stop, a cancellation, a lost lease or a refused connection, or has thrown `snooze`. Its error then costs no attempt.
   *
   * Like `isLast`, it changes with the outcome, so read it in your `catch`.
   */
  readonly isInterrupted: boolean
}

/**
 * Wraps an attempt, and has to call `next` once. That rejects with the original error, also at a timeout, and if the result
 * can't be saved (R22). For a handler, it also resolves when the run starts to wait.
 * It may throw another error, but can't change a result or turn a failure into a success.
 *
 * - It is called again when the run continues, but not for steps that are replayed. A final failure stays final,
 *   and a snooze stays a snooze.
 * - A step's failure that fails the run is seen twice: with the step's name, and then as STEP_FAILED of the
 *   handler.
 * - After a timeout of the handler, the worker waits one second for it. Throwing another error changes nothing
 *   then, nor after a result that can't be saved or a failure of `runOptions`.
 * - If an attempt fails before or after the handler, it gets an extra call, whose `next` rejects at once. Examples
 *   are `runOptions`, a schema that hangs, and output that can't be stored.
 * - It never sees a crash, which only shows among the run's failed attempts.
 */
export type Around = (attempt: Attempt, next: () => Promise<unknown>) => unknown

/** What the {@link Attempt} is made from. */
export interface AttemptParts extends Pick<Attempt, 'job' | 'step' | 'attempt'> {
  message: Pick<ClaimedMessage, 'id' | 'headers' | 'dataText'>
  hasAttemptsLeft(): boolean
  isInterrupted(hasFailedForGood: boolean): boolean
  /** Undefined where a snooze is an ordinary error. */
  isSnooze?(error: unknown): boolean
}

function attemptOf(parts: AttemptParts, hasFailedForGood: () => boolean, isFree: () => boolean): Attempt {
  const { job, message, step, attempt } = parts
  const isInterrupted = (): boolean => isFree() || parts.isInterrupted(hasFailedForGood())
  return {
    ...{ job, id: message.id, tenant: message.headers?.[tenantHeader] ?? null, step, attempt },
    get data() {
      return parseData(message.dataText)
    },
    get isLast() {
      return !isInterrupted() && (hasFailedForGood() || !parts.hasAttemptsLeft())
    },
    get isInterrupted() {
      return isInterrupted()
    },
  }
}

/** Makes an attempt inside of `around`. Settles when both have ended, like `work` unless `around` throws. */
export async function runAround<Result>(
  around: Around,
  parts: AttemptParts,
  work: () => Promise<Result>,
): Promise<Result> {
  let working: Promise<Result> | undefined
  let isOver = false
  let hasFailedForGood = false
  /** An error that costs no attempt, which `around` can't replace. */
  let free: unknown
  const attempt = attemptOf(
    parts,
    () => hasFailedForGood,
    () => free !== undefined,
  )
  function next(): Promise<Result> {
    if (working !== undefined || isOver)
      throw giveUp('around may call next only once, before it returns. To try again, throw')
    working = work()
    // before `around` sees the error. It may also await it late, or not at all
    working.catch((error: unknown) => {
      hasFailedForGood = isFinal(error)
      if (!hasFailedForGood && (isRefusedConnection(error) || parts.isSnooze?.(error))) free = error
    })
    return working
  }
  try {
    await around(attempt, next)
  } catch (error) {
    isOver = true
    await working?.catch(() => {})
    throw hasFailedForGood ? asFinal(error) : (free ?? error)
  }
  isOver = true
  if (working === undefined) throw giveUp('around has returned without calling next')
  return working
}
