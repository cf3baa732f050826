import type { Db } from '../../../postgres/db/port.ts'
import type { ClaimedMessage } from '../message.ts'
import { ackAndFollow } from './ack-and-follow.ts'
import { runClaimLoop } from './claim-loop.ts'
import { createState, type ReceiverOptions } from './receiver-state.ts'
import type { Ack } from './settler.ts'
import { confirm, isTooLate } from './start-times.ts'
import { freshMs } from './stock.ts'

/**
 * One loop that claims messages for everyone who is waiting. However many there are, an idle queue gets one query
 * per poll or wake. A claim that found something is followed by another one right away, except with `isListening`.
 */
export interface Receiver {
  /** Whether the loop still claims: see `claimsAgain`. */
  claims(): boolean
  /** Whether messages wait for their start. */
  hasStock(): boolean
  /** The next message; undefined if the receiver stops. */
  next(): Promise<ClaimedMessage | undefined>
  /** Ask right before a message starts. If it may not, give it back. */
  mayStart(message: ClaimedMessage): boolean | Promise<boolean>
  /** One of `handlers` has finished a message. The receiver only claims ahead what they can start soon. */
  handled(durationMs: number, handlers: number): void
  /** Like `ackMessages`. If handlers wait, the same statement claims the next messages of the keys. One call at a time. */
  ack: Ack
  /**
   * A message was settled. That can make another one available without a wake, such as the next one with the same
   * key, so it claims again, now or after the claim in progress.
   *
   * @param isDone false: the message may come again
   * @returns whether its acknowledgement has already claimed the next message of its key
   */
  settled(message: ClaimedMessage, isDone: boolean): boolean
  /** Call it when a message is no longer held, for whatever reason. */
  released(message: ClaimedMessage): void
  /** Drops a message, unless it was handed out. Returns whether it has. */
  drop(message: ClaimedMessage): boolean
  /**
   * Stops claiming, gives back the messages that nobody took, and ends all calls of `next`. Resolves after the claims in
   * progress.
   */
  stop(): Promise<void>
}

export function createReceiver(db: Db, queue: string, options: ReceiverOptions): Receiver {
  const state = createState(db, queue, options)
  const { stock } = state
  const running = runClaimLoop(state)
  return {
    claims: () => state.claims,
    hasStock: () => stock.size > 0,
    next: () => stock.take(),
    mayStart: (message) =>
      !isTooLate(message, options.ports.clock) &&
      (!stock.needsConfirming(message) || confirm(state, message)),
    handled(durationMs, handlers) {
      const startSoon = handlers * Math.floor(freshMs / 2 / durationMs)
      state.prefetch = Math.min(state.prefetch + 1, options.prefetch, startSoon)
    },
    ack: (messages, results) => ackAndFollow(state, messages, results),
    settled(message, isDone) {
      if (message.key !== null && state.followed.has(message)) return true
      state.freed = true
      if (message.key !== null || !isDone || state.limitedBy === 'concurrency') options.waker.wake()
      return false
    },
    released: (message) => stock.released(message),
    drop: (message) => stock.drop(message),
    async stop() {
      state.stopping.abort()
      state.wanted?.()
      options.waker.wake()
      stock.close()
      await Promise.allSettled([running, state.following?.answer])
    },
  }
}
