import { withoutValues } from '../../base/errors/query-values.ts'
import { describeError, describeWithCauses, loggable } from '../../base/errors/describe-error.ts'
import {
  isMillraceError,
  MillraceError,
  type MillraceErrorOptions,
} from '../../base/errors/millrace-error.ts'
import { someWrapped } from '../../base/errors/wrapped-errors.ts'
import { ofRetryAfter, ofGiveUp } from '../../base/errors/known-options.ts'
import { assertArguments } from '../../base/errors/unknown-options.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { sharedByCopies } from '../../base/ports/shared-by-copies.ts'
import { snoozeDelayMs } from '../queues/asked-delay.ts'
import { savedError } from './saved-error.ts'

/** The causes of steps that have failed for good. */
const finalCauses = sharedByCopies('finalCauses', () => new WeakSet<object>())
const standsForCause = Symbol.for('millrace.standsForCause')

/**
 * Returns an error that isn't retried. Throw it in a step to fail that step, or outside of steps to fail the run.
 *
 * After `giveUp(text, { cause })`, the `cause` of STEP_FAILED has the code GIVEN_UP, and your error is
 * `cause.cause`. The failure stays final if another error has it as a cause, in a field or in a list, as with
 * `Promise.any`.
 *
 * @param reason a text, or an error that you have caught. That error becomes the `cause` of STEP_FAILED.
 * @param options.cause The error behind a `reason` that is a text.
 * @example
 * if (response.status === 404) throw giveUp('the account no longer exists')
 */
export function giveUp(reason: string | Error, options?: { cause?: unknown }): MillraceError {
  assertArguments(ofGiveUp, [reason, options])
  return errorFor('GIVEN_UP', reason, { cause: options?.cause })
}

/**
 * Returns an error that says when to try again, instead of the backoff. Throw it in a step or outside of steps. It
 * counts as an attempt, so after the last one, the step or the run fails (R18).
 *
 * The time is exact: it has no jitter, and `backoff.maxMs` doesn't cap it. If one error wraps several, the latest
 * time applies, and a final error among them wins. The log's warning has `error` and `retryInMs`. Only the run's
 * failed attempts keep the stack.
 *
 * @param when milliseconds from now, or a time. If it isn't within the next 366 days, as with 0, NaN or an invalid
 *   date, the usual backoff applies. So a value from a header needs no check.
 * @param reason as for {@link giveUp}.
 * @param options.cause The error behind a `reason` that is a text.
 * @example
 * if (response.status === 429) throw retryAfter(minutes(1), 'too many requests')
 */
export function retryAfter(
  when: number | Date,
  reason: string | Error = 'asked for a later attempt',
  options?: { cause?: unknown },
): MillraceError {
  assertArguments(ofRetryAfter, [when, reason, options])
  return errorFor('RETRY_AFTER', reason, { cause: options?.cause, details: timeDetails(when) })
}

/**
 * Returns an error that postpones a step, or the run if you throw it outside of steps. The step or handler then starts
 * again from its top. That is no failure and uses no attempt, so only a deadline or a cancellation limits how often it
 * happens (R29).
 *
 * Saved steps don't run again, so throw it in the step that checks what you are waiting for. It also works if another error
 * wraps it, and in the handlers of consumers and of `queue.work`.
 *
 * @param when milliseconds from now, or a time. If that has already come, as with 0, it waits for a second. NaN, an invalid date
 *   and more than 366 days make it an ordinary error, which uses an attempt.
 * @example
 * if (response.status === 202) throw snooze(minutes(5))
 */
export function snooze(when: number | Date): MillraceError {
  const details = timeDetails(when)
  // only a snooze that hasn't worked is stored or logged with this text
  const text = `snooze(${details.at ?? describeError(when)}) needs a time in the next 366 days, and a handler or a step to postpone`
  return new MillraceError('SNOOZED', text, { details })
}

function timeDetails(when: number | Date): { at?: string | null; delayMs?: number | null } {
  return Object.prototype.toString.call(when) === '[object Date]'
    ? { at: (when as Date).toJSON() }
    : { delayMs: Number.isFinite(when) ? (when as number) : null }
}

function errorFor(
  code: 'GIVEN_UP' | 'RETRY_AFTER',
  reason: string | Error,
  options: MillraceErrorOptions,
): MillraceError {
  if (typeof reason !== 'object' || reason === null) return new MillraceError(code, reason, options)
  const error = new MillraceError(code, reasonOf(reason), { ...options, cause: reason })
  return Object.defineProperty(error, standsForCause, { value: true })
}

/** The error that was passed to {@link giveUp} or {@link retryAfter}; otherwise, this one. */
export function originalOf(error: unknown): unknown {
  return isMillraceError(error) && standsForCause in error ? originalOf(error.cause) : error
}

/** What a step rejects with. @param causeText from `errorText`; null if nothing was thrown, or an older release saved it */
export function stepFailed(
  step: string,
  reason: string | null,
  causeText: string | null = null,
): MillraceError {
  const cause = causeText === null ? undefined : savedError(causeText)
  if (cause !== undefined) finalCauses.add(cause)
  return new MillraceError('STEP_FAILED', `step "${step}": ${reason}`, { details: { step, reason }, cause })
}

/** The text that is saved for a failure. */
export function reasonOf(error: unknown): string {
  const safe = loggable(error)
  return isMillraceError(safe) && isFinal(safe) ? withoutValues(safe.message) : describeWithCauses(error)
}

/** For how long an error postpones its step or run; undefined: it is a failure. A final error wins over a snooze. */
export function snoozeOf(error: unknown, clock: Clock): number | undefined {
  const delayMs = snoozeDelayMs(error, clock)
  return delayMs === undefined || isFinal(error) ? undefined : delayMs
}

/** Wraps an error that stands for a final one, unless it is final itself. */
export function asFinal(error: unknown): unknown {
  return isFinal(error) ? error : giveUp(reasonOf(error), { cause: loggable(error) })
}

/**
 * Whether another attempt is pointless: the error is from {@link giveUp} or a saved failure of a step, or has one among
 * its causes or fields. It never throws.
 */
export function isFinal(error: unknown): boolean {
  return someWrapped(
    error,
    (link) =>
      finalCauses.has(link) ||
      (isMillraceError(link) && (link.code === 'GIVEN_UP' || link.code === 'STEP_FAILED')),
  )
}
