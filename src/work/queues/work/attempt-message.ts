// One message's attempt: runs its handler within the time limit, and judges how it ended.
import { isRefusedConnection } from '../../../postgres/db/refused-connection.ts'
import { describeWithCauses, loggable } from '../../../base/errors/describe-error.ts'
import { endsWithin } from '../../../base/ports/deadline.ts'
import { aborted } from '../../../base/ports/sleep.ts'
import { inSpan, isTracing, validTraceparent } from '../../../base/ports/tracing.ts'
import { assertNoError } from '../../../base/errors/returned-error.ts'
import { askedDelayMs, failureFacts, snoozeDelayMs } from '../asked-delay.ts'
import { messageFacts } from '../log-facts.ts'
import type { ClaimedMessage } from '../message.ts'
import type { InHand } from './lease-keeper.ts'
import { problemOf, type Outcome } from './outcome.ts'
import { limitTo, type TimeLimit } from './time-limit.ts'
import type { Parts, WorkerParts } from './work-queue.ts'

/** An outcome whose error, if any, was judged. */
export type Judged = Exclude<Outcome, { outcome: 'threw' }>

/**
 * After the grace period, handlers get this much time to react to their signal, and the database the same to save
 * results. Leases that are left expire by themselves.
 */
export const lastGraceMs = 1000

/** What the log calls a message. */
export function nounOf({ options }: WorkerParts): string {
  return options.cancelled ? 'run' : 'message'
}

export function attempt(parts: Parts, held: InHand, mayStart: boolean): Promise<Judged> | Judged {
  if (parts.keeper.inHand(held.message) === undefined) return { outcome: 'lost' }
  if (!mayStart || parts.isInterrupted) return { outcome: 'return' }
  const { timeoutMs, limitTime, ports } = parts.options
  const limit = (held.limit = timeoutMs === undefined ? limitTime?.() : limitTo(ports.clock, timeoutMs))
  const handling = (held.handling = handle(parts, held))
  return limit === undefined ? handling : handleWithin(parts, held, handling, limit)
}

async function handleWithin(
  parts: Parts,
  held: InHand,
  handling: Promise<Judged>,
  limit: TimeLimit,
): Promise<Judged> {
  const { clock, log } = parts.options.ports
  // the timer must not outlive a worker that has stopped
  const ended = Promise.race([handling, aborted(held.signal)])
  for (let endsAt = -Infinity; endsAt < limit.endsAt;) {
    ;({ endsAt } = limit)
    if (!(await endsWithin(clock, Math.max(1, endsAt - clock.now()), ended))) continue
    if (parts.isInterrupted || !held.signal.aborted) return handling
    return (await endsWithin(clock, lastGraceMs, handling)) ? handling : { outcome: 'lost' }
  }
  const error = limit.expire()
  log.warn(
    { ...messageFacts(parts.queue, held.message), error },
    `The handler of a ${nounOf(parts)} timed out`,
  )
  held.abort(new DOMException(error, 'TimeoutError'))
  if (!(await endsWithin(clock, lastGraceMs, handling))) return { outcome: 'retry', error }
  const how = await handling
  if (how.outcome === 'settled' || how.outcome === 'lost' || how.overridesAbort) return how
  return { outcome: 'retry', error, cause: how.outcome === 'ack' ? undefined : how.cause }
}

/** Never rejects. */
async function handle(parts: Parts, held: InHand): Promise<Judged> {
  const { message, limit } = held
  try {
    const how = isTracing()
      ? await handleInSpan(parts, held)
      : outcomeOf(parts, await parts.handler(message, held, limit))
    return how.outcome === 'threw' ? judge(parts, message, how) : how
  } catch (error) {
    return judge(parts, message, { outcome: 'threw', error })
  }
}

function outcomeOf({ check }: Parts, returned: Outcome | void): Outcome {
  assertNoError(returned, 'the result of the handler')
  if (typeof returned !== 'object' || returned === null || !('outcome' in returned)) return { outcome: 'ack' }
  return check === undefined ? returned : check(returned)
}

function judge(parts: Parts, message: ClaimedMessage, threw: Outcome & { outcome: 'threw' }): Judged {
  const { error, cause, stopped } = threw
  if (isRefusedConnection(error))
    return { outcome: 'return', refusal: loggable(error), cause, stopped, overridesAbort: true }
  const { queue, options } = parts
  const snoozeMs = snoozeDelayMs(error, options.ports.clock)
  if (snoozeMs !== undefined) return { outcome: 'snooze', delayMs: snoozeMs, stopped }
  const delayMs = askedDelayMs(error, options.ports.clock)
  const isLast = message.attempt >= message.maxAttempts
  const facts = { ...messageFacts(queue, message), ...failureFacts(error, isLast ? undefined : delayMs) }
  if (!parts.isInterrupted && !options.cancelled?.has(message))
    options.ports.log.warn(facts, `The handler of a ${nounOf(parts)} failed`)
  return { outcome: 'retry', error: describeWithCauses(error), delayMs, cause, stopped }
}

/** Everything the handler does belongs to the message's trace. */
function handleInSpan(parts: Parts, held: InHand): Promise<Outcome> {
  const { queue } = parts
  const { message, limit } = held
  const attributes = {
    'messaging.system': 'millrace',
    'messaging.destination.name': queue,
    'messaging.message.id': String(message.id),
  }
  const parent = validTraceparent(message.headers?.traceparent)
  const signal = limit && held.signal
  const isExpected = (error: unknown): boolean =>
    snoozeDelayMs(error, parts.options.ports.clock) !== undefined
  return inSpan(
    { name: `process ${queue}`, kind: 'consumer', parent, attributes, problemOf, isExpected, signal },
    async () => outcomeOf(parts, await parts.handler(message, held, limit)),
  )
}
