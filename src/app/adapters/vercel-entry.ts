// The entry point of `millrace/vercel`.
import { QueueClient } from '@vercel/queue'
import type { App } from '../entries/define-app.ts'
import { runtimeOf } from '../lifecycle/runtime.ts'
import { sendWakesWith } from './vercel-queue.ts'
import { consumeWake, isCron, runCron } from './vercel-routes.ts'
import { isOnVercel } from './vercel.ts'

/**
 * Connects an app to Vercel's queue and cron, in any framework. On Vercel, its writes then wake the function that
 * consumes the queue. `app.fetch` also serves `/cron`, for whoever has `CRON_SECRET`. Call it in the app's file.
 *
 * As with Next.js, an instance stays awake for 5 seconds after its last statement, to close its connections before
 * Vercel suspends it. Responses don't wait for that, and Neon doesn't need it. For your own pool, use
 * `attachDatabasePool` from `@vercel/functions`.
 *
 * With Skew Protection, an older Vercel deployment calls `/millrace/doorbell` at the production domain, at most every
 * 15 seconds, and takes over if the call reaches it. The call needs the root key, and has to pass your firewall.
 * Otherwise a rollback waits for the cron.
 *
 * A staged Vercel deployment takes over if it gets the queue's message, or gets the cron while no other answers at the
 * domain. In a gradual rollout, both versions are active, and the newer definitions apply.
 *
 * Links use the production or preview domain, unless you set `MILLRACE_PUBLIC_URL`.
 *
 * @example
 * export const app = defineApp()
 * connectVercel(app)
 * @throws INVALID_INPUT if it isn't an app
 */
export function connectVercel(app: App<unknown>): void {
  const runtime = runtimeOf(app)
  const client = connectQueue()
  runtime.adapterRoutes = (request) => {
    // a private copy of the framework's server, which only the queue can call
    if (process.env.MILLRACE_QUEUE_CONSUMER === '1') return consumeWake(runtime, client, request)
    return isCron(runtime, request.url) ? runCron(runtime, request) : undefined
  }
}

/**
 * Runs what is due when Vercel Queues call. It needs a function of its own, because the queue's trigger makes that
 * function private. Anywhere else, it answers with status 404.
 *
 * @example
 * // api/millrace.ts
 * export const POST = vercelQueueHandler(app)
 * @throws INVALID_INPUT if it isn't an app
 */
export function vercelQueueHandler(app: App<unknown>): (request: Request) => Promise<Response> {
  const runtime = runtimeOf(app)
  const client = connectQueue()
  return (request) => consumeWake(runtime, client, request)
}

function connectQueue(): QueueClient | undefined {
  return isOnVercel(process.env) ? sendWakesWith(QueueClient) : undefined
}
