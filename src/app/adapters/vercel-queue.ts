import type { QueueClient } from '@vercel/queue'
import { consoleLog } from '../../ports/console-log.ts'
import { nextServer } from './next-server.ts'

/** The trigger in vercel.json names it, too. */
const topic = 'millrace-wakes'

let loaded: Promise<typeof QueueClient | undefined> | undefined

/** Lets every copy of the app in this process send its wakes to Vercel Queues. Undefined: the package is missing. */
export async function connectVercelQueue(): Promise<QueueClient | undefined> {
  const Client = await (loaded ??= loadClient())
  if (Client === undefined) return undefined
  // by default, a wake returns to the deployment that sent it, so a replaced one would keep running the crons
  const client = new Client(process.env.VERCEL_ENV === 'production' ? { deploymentId: null } : {})
  nextServer().queue ??= { send: (wake, options) => client.send(topic, wake, options) }
  return client
}

async function loadClient(): Promise<typeof QueueClient | undefined> {
  // bundlers only accept a missing package inside `try`
  try {
    return (await import('@vercel/queue')).QueueClient
  } catch (error) {
    consoleLog.warn(
      { err: error },
      "Retries, sleeps and crons wait for the next write or for Vercel's cron. To run them on time, install @vercel/queue",
    )
    return undefined
  }
}
