import { mostStreams, type Ring } from '../doorbell/ring.ts'
import { createBackoff } from '../../base/ports/backoff.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { sleep } from '../../base/ports/sleep.ts'

/** How long the queue may take to accept a wake. */
export const queueMs = 3_000

/** The pause after a wake grows with the writes that have shared it, so that sparse writes hardly wait. */
const pausePerWriteMs = 50
export const longestPauseMs = 250

/** How writes share their wakes. */
interface Sharing {
  /** The pause after a wake that so many writes have shared. At most `longestPauseMs`. */
  pauseMs: (writes: number) => number
  /** How many writes of a refused wake are told so. */
  mostFallbacks: number
}

const forQueue: Sharing = {
  pauseMs: (writes) => Math.min(longestPauseMs, writes * pausePerWriteMs),
  // each starts a drain for all of them, and hundreds would only wait for connections
  mostFallbacks: 4,
}

/** Wakes a drain for some streams, and returns within `queueMs` whether the queue has accepted that. It never rejects. */
export type SendWake = (streamIds: Ring['streamIds']) => Promise<boolean>

/** One wake, and the writes that share it. */
interface SharedWake {
  streamIds: Set<number> | 'all'
  writes: number
  /** How many of them have been told that it was refused. */
  fallbacks: number
  /** Undefined: it hasn't been sent, so writes can still join. */
  sentAt?: number
  /** Undefined: the queue hasn't answered. */
  isAccepted?: boolean
}

/**
 * Lets the writes of an instance share wakes. The first one after a pause is sent at once.
 *
 * No wake is lost (N6): a write only joins one that hasn't been sent, and its call only returns when the queue has answered.
 * Any invocation can end or be frozen, and on Cloudflare its timers and promises end with it. So every write waits with
 * timers of its own, whichever comes first sends the wake, and the others take over if that one never reports back.
 *
 * @param timeLeftMs of the caller's invocation
 * @returns a function whose caller has to deliver, for all streams, if it returns false
 */
export function mergeWakes(
  clock: Clock,
  timeLeftMs: () => number,
  send: SendWake,
  { pauseMs, mostFallbacks }: Sharing = forQueue,
): SendWake {
  let next: SharedWake | undefined
  let nextAt = -Infinity

  async function sendNow(wake: SharedWake): Promise<boolean> {
    next = undefined
    wake.sentAt = clock.now()
    nextAt = wake.sentAt + pauseMs(wake.writes)
    return (wake.isAccepted = await send(wake.streamIds === 'all' ? 'all' : [...wake.streamIds]))
  }

  async function answerTo(wake: SharedWake, sentAt: number): Promise<boolean | undefined> {
    const pauses = createBackoff({ minMs: 25, maxMs: longestPauseMs })
    while (wake.isAccepted === undefined && clock.now() < sentAt + queueMs + longestPauseMs)
      await sleep(clock, pauses.next())
    return wake.isAccepted
  }

  return async (streamIds) => {
    for (;;) {
      const wake = (next ??= { streamIds: new Set(), writes: 0, fallbacks: 0 })
      join(wake, streamIds)
      const waitMs = Math.min(nextAt - clock.now(), longestPauseMs)
      if (waitMs > 0 && timeLeftMs() > waitMs + 2 * queueMs) await sleep(clock, waitMs)
      const isAccepted = await (wake.sentAt === undefined ? sendNow(wake) : answerTo(wake, wake.sentAt))
      if (isAccepted !== undefined) return isAccepted || ++wake.fallbacks > mostFallbacks
    }
  }
}

function join(wake: SharedWake, streamIds: Ring['streamIds']): void {
  const known = wake.streamIds
  wake.writes++
  if (known === 'all') return
  if (streamIds !== 'all') for (const id of streamIds) known.add(id)
  if (streamIds === 'all' || known.size > mostStreams) wake.streamIds = 'all'
}
