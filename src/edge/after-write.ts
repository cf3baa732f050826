import { tryRing } from '../doorbell/try-ring.ts'
import type { Deployment } from '../jobs/deployment.ts'
import { within } from '../ports/deadline.ts'
import type { Written } from '../ports/written.ts'
import { runDrain, type WakeParts } from './run-drain.ts'
import { syncDeployment } from './sync-deployment.ts'
import { runNow, type Wake } from './wake-queue.ts'

/**
 * Requests that this invocation may already have used: the key, the write, and a doorbell that didn't respond.
 */
const usedRequests = 3
/** How long the queue may take to accept a wake. */
const queueMs = 3_000

/**
 * Makes sure that new events and messages are delivered. Rings the forwarder's doorbell. If there is none, or it
 * doesn't respond, sends a wake to the queue. Without a queue, delivers in this invocation. Errors are logged.
 *
 * @param isRing the app's own doorbell was rung, so nothing was written here
 */
export async function deliverWritten(wakeParts: WakeParts, written: Written, isRing = false): Promise<void> {
  const { clock, log } = wakeParts.ports
  const endAt = clock.now() + Math.min(wakeParts.limits.waitUntilMs, wakeParts.limits.timeLeftMs())
  const deployment = await wakeParts.deployment?.()
  // before the wake, which may reach another deployment; if this fails, the drain tries again
  const sync = { cause: 'write', budgetMs: wakeParts.limits.waitUntilMs / 3 } as const
  const syncRequests = deployment ? await syncDeployment(wakeParts, deployment, sync).catch(() => 2) : 0
  if (await wakeAnother(wakeParts, written)) return
  const budgetMs = Math.max(0, Math.ceil(endAt - clock.now()))
  await runDrain(wakeParts, {
    cause: 'write',
    streams: written.streamIds,
    budgetMs,
    usedRequests: usedRequests + syncRequests,
    isRing,
  }).catch((error: unknown) => log.error({ err: error }, 'Delivery after a write failed'))
}

/** Returns whether a forwarder or the queue has taken the wake. */
export async function wakeAnother(
  { parts, ports, queue, deployment }: WakeParts,
  { streamIds }: Written,
): Promise<boolean> {
  const hasRung = await tryRing(parts.settings.doorbell, ports, streamIds)
  if (hasRung && !needsDrain(await deployment?.(), streamIds)) return true
  if (queue === undefined) return false
  const wake: Wake = streamIds === 'all' ? runNow(ports.clock) : { streamIds }
  try {
    await within(ports.clock, { ms: queueMs, what: 'sending a wake' }, Promise.resolve(queue.send(wake)))
    return true
  } catch (error) {
    ports.log.warn({ err: error }, 'Could not queue a wake: delivering in this invocation instead')
    return false
  }
}

/** A forwarder can neither store declarations nor run jobs. */
function needsDrain(deployment: Deployment | undefined, streamIds: Written['streamIds']): boolean {
  if (deployment === undefined) return false
  const jobs = [...deployment.jobs.values()]
  return !deployment.isSynced || jobs.some(({ on = [] }) => streamIds === 'all' || on.length > 0)
}
