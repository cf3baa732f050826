import { within } from '../../base/ports/deadline.ts'
import type { DrainSetup } from './drain-setup.ts'
import { queueMs } from './merge-wakes.ts'
import { sendTimer } from './timers.ts'

/** The check comes at a multiple of this time, at least this long after the ring, so that writes share it. */
const periodMs = 30_000

/** Call it after a ring. Returns false if the queue has refused the timer. It never rejects. */
export type CheckForwarder = () => Promise<boolean>

/**
 * A forwarder can die after it has answered a ring, and no later write may come. So a timer starts a drain, which takes what
 * is left, and sets further timers for leases and retries (W1). If the forwarder has finished, that costs one statement.
 */
export function createForwarderCheck({ ports, queue }: DrainSetup): CheckForwarder {
  const { clock, log } = ports
  let acceptedAt = 0
  return async () => {
    const at = (Math.ceil(clock.date().getTime() / periodMs) + 1) * periodMs
    if (queue === undefined || at === acceptedAt) return true
    try {
      await within(
        clock,
        { ms: queueMs, what: 'sending a wake' },
        sendTimer({ queue, clock }, [{ at, row: at }]),
      )
      acceptedAt = at
      return true
    } catch (err) {
      log.warn({ err }, 'Could not queue a timer: delivering in this invocation instead')
      return false
    }
  }
}
