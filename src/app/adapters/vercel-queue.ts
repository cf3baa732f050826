import type { QueueClient } from '@vercel/queue'
import type { WakeQueue } from '../../runtime/edge/wake-queue.ts'
import { wakesTrigger } from '../../admin/settings/vercel-trigger.ts'
import { sharedByCopies } from '../../base/ports/shared-by-copies.ts'

/** What an adapter has set up in this process. Global, because a framework may load this package once for each bundle. */
export function vercelInstance(): { queue?: WakeQueue | undefined } {
  return sharedByCopies('vercel', () => ({}))
}

/** Lets every app in this process send its wakes to Vercel Queues. */
export function sendWakesWith(Client: typeof QueueClient): QueueClient {
  // by default, a wake returns to the deployment that sent it, so a replaced one would keep running the crons
  const client = new Client(process.env.VERCEL_ENV === 'production' ? { deploymentId: null } : {})
  vercelInstance().queue ??= { send: (wake, options) => client.send(wakesTrigger.topic, wake, options) }
  return client
}
