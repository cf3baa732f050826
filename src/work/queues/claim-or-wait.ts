import { lru } from 'tiny-lru'
import { assertInteger } from '../../base/errors/assert.ts'
import type { Db } from '../../postgres/db/port.ts'
import type { Clock } from '../../base/ports/ports.ts'
import type { AttachWaker, Waker } from '../../base/ports/waker.ts'
import { defaultMessagesPerClaim, assertClaim, type Claimed, type ClaimOptions } from './claim-messages.ts'
import { ensureQueue, findQueue } from './queue-settings.ts'

/** Proxies close silent connections after a minute, some after 30 seconds. */
export const maxWaitMs = 30_000

/** Options of a claim that may wait. */
export interface WaitingClaimOptions extends ClaimOptions {
  /** How long to wait if there is no message: 0 to 30000 ms, default 0. */
  waitMs?: number
  /** Ends the wait. A claim that was already sent is not undone. */
  signal?: AbortSignal
}

/** What a waiting claim needs. */
export interface ClaimWaitParts {
  clock: Clock
  /** See {@link attachToQueues}. */
  attach: (queue: string) => Promise<Waker>
}

/**
 * Claims at once. If there is nothing, claims again at each wake and when something is due, until it gets a message
 * or `waitMs` have passed. Ends early, with the result of the last claim, if the signal aborts or wakes are no
 * longer available. As long as wakes work, it sends no statements while it waits.
 *
 * @param claim a single claim that doesn't wait, so that callers can share its statements
 * @throws INVALID_INPUT, and what `claim` throws
 */
export async function claimOrWait(
  claim: (options: ClaimOptions) => Promise<Claimed>,
  queue: string,
  { waitMs = 0, signal, ...chosen }: WaitingClaimOptions,
  { clock, attach }: ClaimWaitParts,
): Promise<Claimed> {
  assertInteger(waitMs, 'waitMs', 0, maxWaitMs)
  if (waitMs === 0 || !(Math.floor(chosen.limit ?? defaultMessagesPerClaim) > 0)) return claim(chosen)
  // before a queue is created just to wait for it
  assertClaim(queue, chosen)
  const deadline = clock.now() + waitMs
  // attach first, then claim: a message sent in between wakes us
  const waker = await attach(queue)
  try {
    for (;;) {
      const claimed = await claim(chosen)
      const leftMs = deadline - clock.now()
      if (claimed.messages.length > 0 || leftMs <= 0) return claimed
      const dueInMs = Math.min(leftMs, claimed.nextDueMs ?? leftMs)
      if ((await waker.wait({ signal, dueInMs })) === 'aborted') return claimed
    }
  } finally {
    waker.close()
  }
}

/** Without wakes, poll at least this often, because a caller is waiting, and for 30 seconds at most. */
const longestPollMs = 4_000

/** How many queue numbers a process remembers. Beyond that, they are looked up again. */
const maxNumbers = 10_000

/**
 * Attaches to queues by name. Looks up the number of each queue only once, because it never changes.
 *
 * @param absent how to wait for a queue that doesn't exist and must not be created. Default: it is created
 */
export function attachToQueues(db: Db, attach: AttachWaker, absent?: () => Waker): ClaimWaitParts['attach'] {
  const numbers = lru<number>(maxNumbers)
  const find = absent === undefined ? ensureQueue : findQueue
  return async (queue) => {
    const number = numbers.get(queue) ?? (await find(db, queue))
    if (number === null) return absent!()
    numbers.set(queue, number)
    return attach(`q${number}`, longestPollMs)
  }
}
