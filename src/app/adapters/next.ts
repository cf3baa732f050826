// The entry point of `millrace/next`.
import { isOnCloudflare } from '../../runtime/edge/limits.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { isBelow } from '../../server/http/base-path.ts'
import { consoleLog } from '../../base/ports/console-log.ts'
import type { App } from '../entries/define-app.ts'
import { runtimeOf, type Runtime } from '../lifecycle/runtime.ts'
import { connectVercelQueue } from './next-queue.ts'
import { nextServer } from './next-server.ts'
import { runWorkers } from './node-next-workers.ts'
import { refuseRequest } from './refuse-request.ts'
import { consumeWake, isCron, runCron } from './vercel-routes.ts'
import { isOnVercel } from './vercel.ts'
import { parseUrl } from '../../base/errors/parse-url.ts'

/** A route handler of Next.js. */
export type RouteHandler = (request: Request) => Promise<Response>

/**
 * Serves the HTTP API, the console and the portal, and `/cron` for whoever has `CRON_SECRET`.
 *
 * @example
 * // app/millrace/[[...path]]/route.ts
 * export const { GET, POST, PUT, PATCH, DELETE, OPTIONS } = nextHandlers(app)
 */
export function nextHandlers(
  app: App<unknown>,
): Record<'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE' | 'OPTIONS', RouteHandler> {
  const runtime = runtimeOf(app)
  const handler: RouteHandler = (request) => handle(runtime, request)
  return { GET: handler, POST: handler, PUT: handler, PATCH: handler, DELETE: handler, OPTIONS: handler }
}

/**
 * Runs what is due when Vercel Queues call. It needs a route of its own, because Vercel makes that route private.
 * Anywhere else, it answers with status 404.
 */
export function vercelQueueHandler(app: App<unknown>): RouteHandler {
  const runtime = runtimeOf(app)
  return async (request) => consumeWake(runtime, await connectVercelQueue(), request)
}

/**
 * Call this from `register` in instrumentation.ts. In `next dev` and `next start`, it runs jobs, crons and webhooks in
 * the server's process. On Vercel, it connects all your routes to the queue, and doesn't load the app. On AWS Lambda, it
 * warns unless `CRON_SECRET` is set.
 *
 * After an edit in `next dev`, the new code takes over with the next request that imports the app. Jobs whose files
 * that route doesn't import keep their earlier code. Millrace can't tell them from deleted jobs, so restart after you
 * delete one.
 *
 * @param load imports the file that exports `app`
 * @throws INVALID_INPUT if that isn't an app
 */
export async function registerApp(load: () => Promise<{ app: App<unknown> }>): Promise<void> {
  if (typeof load !== 'function')
    throw invalidInput('load', "must be a function, such as `() => import('./millrace')`")
  // there, the Worker's entry runs the jobs
  if (isOnCloudflare()) return
  if (isOnVercel(process.env)) await connectVercelQueue()
  // Netlify and others run Next.js on Lambda, which would freeze workers in the middle of their jobs
  else if (process.env.AWS_LAMBDA_FUNCTION_NAME) warnWithoutCron()
  else await runWorkers(runtimeOf((await load()).app), process.env.NODE_ENV === 'development')
}

/** Whether a scheduler calls the route can't be seen from here, but without the secret none can. */
function warnWithoutCron(): void {
  if (process.env.CRON_SECRET) return
  const what =
    'Netlify' in globalThis ? 'retries, sleeps or crons on Netlify' : 'jobs or webhooks on AWS Lambda'
  consoleLog.warn(
    { setting: 'CRON_SECRET' },
    `Next.js runs no ${what} by itself. Set CRON_SECRET, and call /millrace/cron every minute with it as the bearer token, or start the app in a long-lived process`,
  )
}

async function handle(runtime: Runtime, request: Request): Promise<Response> {
  const { basePath } = runtime
  const url = publicUrlOf(request, basePath)
  if (url === undefined)
    return refuseRequest(
      runtime,
      request,
      `this route isn't at ${basePath}: pass its path to defineApp as \`basePath\``,
    )
  await connectVercelQueue()
  if (isCron(runtime, url)) return runCron(runtime, request)
  const { method, headers, body, signal } = request
  const copies = nextServer().copies.get(basePath)
  // only the copy with the workers has a LISTEN connection, for live events and metrics
  return (copies?.running() ? copies : runtime).fetch(
    new Request(url, { method, headers, body, signal, duplex: 'half' } as RequestInit),
  )
}

/**
 * The address that the client has asked for. Next.js names the host that it listens on, and leaves out the `basePath` of
 * its own configuration. Undefined: it isn't below ours.
 */
function publicUrlOf({ url, headers }: Request, basePath: string): URL | undefined {
  const { protocol, host, pathname, search } = new URL(url)
  const prefixes = ['', ...Array.from(basePath.matchAll(/\//g), ({ index }) => basePath.slice(0, index))]
  const prefix = prefixes.find((start) => isBelow(basePath, start + pathname))
  if (prefix === undefined) return undefined
  const named = headers.get('host') ?? ''
  const isValid = /^[\w.:[\]-]+$/.test(named) && parseUrl(`${protocol}//${named}`) !== undefined
  return new URL(`${protocol}//${isValid ? named : host}${prefix}${pathname}${search}`)
}
