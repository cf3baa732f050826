import { forLog } from '../../base/errors/bare-error.ts'
import type { Db } from '../../postgres/db/port.ts'
import { listDeadLetters, type DeadLetter, type DeadLetterPage } from '../queues/dead-letters.ts'
import { decodeAttributes, type BusAttributes } from './attributes.ts'
import { failureOf, type BusFailure } from './failure.ts'
import type { Logger, RetryStrategy } from '@node-ts/bus-core'
import type { Log } from '../../base/ports/ports.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import { maxDelayMs } from '../queues/settle-messages.ts'

/** A dead letter of the bus. `type` is the message's `$name`, `dataText` its body. */
export interface BusDeadLetter extends DeadLetter, BusAttributes {
  /** Undefined if its last lease expired, so that no worker could say why. */
  failure: BusFailure | undefined
}

/** The dead letters of a queue with their attributes decoded, oldest first. */
export async function listBusDeadLetters(
  db: Db,
  queue: string,
  page?: DeadLetterPage,
): Promise<BusDeadLetter[]> {
  const letters = await listDeadLetters(db, queue, page)
  return letters.map((letter) => ({
    ...letter,
    ...decodeAttributes(letter.headers),
    failure: failureOf(letter.headers),
  }))
}

/** A log that writes to the bus's logger. That only exists once the bus is built, and earlier lines are dropped. */
export function createBusLog(logger: () => Logger | undefined): Log {
  return {
    debug: (facts, message) => logger()?.debug(message, facts),
    info: (facts, message) => logger()?.info(message, facts),
    warn: (facts, message) => logger()?.warn(message, facts),
    error: (facts, message) => logger()?.error(message, facts),
  }
}

/**
 * The delay that the bus's retry strategy returns, in whole milliseconds. If it throws or returns something other
 * than a number, the message's own backoff applies, so that the message is still retried.
 */
export function retryDelayMs(strategy: RetryStrategy, message: ClaimedMessage, log: Log): number | undefined {
  try {
    // it expects the number of earlier retries, starting at 0
    const delayMs = Number(strategy.calculateRetryDelay(message.attempt - 1))
    if (!Number.isNaN(delayMs)) return Math.min(Math.max(0, Math.round(delayMs)), maxDelayMs)
    log.error({ message: message.id }, 'The retry strategy did not return a number of milliseconds')
  } catch (error) {
    log.error({ message: message.id, err: forLog(error) }, 'The retry strategy failed')
  }
  return undefined
}
