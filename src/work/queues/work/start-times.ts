// Whether a claimed message may still start: by its queue's rate limit (Q7), and by its lease (Q1).
import type { Clock } from '../../../base/ports/ports.ts'
import { sleep } from '../../../base/ports/sleep.ts'
import { startMessage, type PacedClaim } from '../claim-messages.ts'
import { messageFacts } from '../log-facts.ts'
import type { ClaimedMessage } from '../message.ts'
import type { ReceiverState } from './receiver-state.ts'

/** If the answer to a claim takes this long, or as long as a lease, the leases are checked before anything starts. */
export const lateMs = 5_000

/**
 * A message can start this long after its time. A later start could coincide with others and exceed the rate, so the
 * message is given back and gets another time.
 */
const graceMs = 50

/** The start times of messages from queues with a rate limit, by the local clock. Not fields, because users see those. */
const startTimes = new WeakMap<ClaimedMessage, number>()

/** Whether it is too late to start a message. */
export function isTooLate(message: ClaimedMessage, clock: Clock): boolean {
  const startAt = startTimes.get(message)
  return startAt !== undefined && clock.now() > startAt + graceMs
}

export function noteStartTimes(
  state: ReceiverState,
  { messages, paced }: PacedClaim,
  claimedAt: number,
): number[] | undefined {
  if (paced === undefined) return undefined
  const now = state.options.ports.clock.now()
  const delayMs = state.measureDelay(claimedAt, now, paced.from.getTime())
  state.usualDelayMs = Math.min(delayMs, state.delayMs)
  state.delayMs = delayMs
  const times = paced.startsInMs.map((ms) => now - delayMs + ms)
  messages.forEach((message, index) => startTimes.set(message, times[index]!))
  return times
}

export function confirm(
  { db, queue, options }: ReceiverState,
  message: ClaimedMessage,
): boolean | Promise<boolean> {
  const { clock } = options.ports
  const lateAt = clock.now() + Math.min(message.leaseMs, lateMs)
  // this process may have been frozen since the database answered (Q1)
  const confirmed = startMessage(db, message).then(
    (isHeld) => isHeld && clock.now() < lateAt,
    (error: unknown) => {
      options.ports.log.warn({ ...messageFacts(queue, message), err: error }, 'Could not start a message')
      return false
    },
  )
  const startAt = startTimes.get(message)
  if (startAt === undefined) return confirmed
  // a request can't crash this process before that is saved, so it doesn't have to miss its start time
  if (options.gate?.isRemote === true) return true
  // a handler can, but the statement only has to be on its way, and a late start would exceed the rate (Q7)
  return Promise.race([confirmed, sleep(clock, startAt + graceMs / 2 - clock.now()).then(() => true)])
}
