import { forLog } from '../../base/errors/bare-error.ts'
import { describeWithCauses } from '../../base/errors/describe-error.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { someWrapped } from '../../base/errors/wrapped-errors.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { maxDelayMs } from './settle-messages.ts'

/** A time can pass while the code runs, which must not cost an attempt. Without a pause, it could loop at full speed. */
const overdueSnoozeMs = 1000

/**
 * The delay that an error from `retryAfter` asks for, also if another error wraps it (R18). Of several, it is the longest,
 * but an outer one overrides those that it wraps. Undefined: the usual backoff applies. It never throws.
 */
export function askedDelayMs(error: unknown, clock: Clock): number | undefined {
  return longestDelayMs(error, clock, 'RETRY_AFTER')
}

/** The same for `snooze` (R29). Undefined: the error is a failure. */
export function snoozeDelayMs(error: unknown, clock: Clock): number | undefined {
  return longestDelayMs(error, clock, 'SNOOZED')
}

function longestDelayMs(error: unknown, clock: Clock, code: 'RETRY_AFTER' | 'SNOOZED'): number | undefined {
  let longestMs: number | undefined
  const note = (link: object): boolean => {
    const delayMs = isMillraceError(link) && link.code === code ? ownDelayMs(link, clock) : undefined
    if (delayMs !== undefined) longestMs = Math.max(longestMs ?? 0, delayMs)
    return false
  }
  someWrapped(error, note, (link) => ownDelayMs(link, clock) === undefined)
  return longestMs
}

/**
 * What the log says of a failed attempt. One that has chosen when to go on is expected, and can come by the thousand, so it
 * gets no stack.
 */
export function failureFacts(error: unknown, askedMs: number | undefined): object {
  return askedMs === undefined
    ? { err: forLog(error) }
    : { error: describeWithCauses(error), retryInMs: askedMs }
}

/** A missing header becomes 0 or NaN, and a timestamp that is taken for a duration becomes decades. */
function ownDelayMs(link: object, clock: Clock): number | undefined {
  if (!isMillraceError(link) || (link.code !== 'RETRY_AFTER' && link.code !== 'SNOOZED')) return undefined
  const { delayMs, at } = link.details
  const ms = typeof at === 'string' ? Date.parse(at) - clock.date().getTime() : delayMs
  if (link.code === 'SNOOZED' && typeof ms === 'number' && ms <= 0) return overdueSnoozeMs
  return typeof ms === 'number' && ms > 0 && ms <= maxDelayMs ? Math.ceil(ms) : undefined
}
