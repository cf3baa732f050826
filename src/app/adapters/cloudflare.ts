// The entry point of `millrace/cloudflare`.
import { openInvocationScope } from '../../postgres/db/drivers/invocation-scope.ts'
import type { Invocation } from '../../runtime/edge/create-edge.ts'
import { cloudflareBudgetMs } from '../../runtime/edge/limits.ts'
import { createObjectClass, type ObjectClass } from '../../runtime/edge/objects/object-class.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { ofWithMillrace } from '../../base/errors/known-options.ts'
import { assertArguments } from '../../base/errors/unknown-options.ts'
import { isBelow } from '../../server/http/base-path.ts'
import { isObject } from '../../base/json/is-object.ts'
import { consoleLog } from '../../base/ports/console-log.ts'
import { createSystemPorts } from '../../base/ports/system-ports.ts'
import type { App } from '../entries/define-app.ts'
import type { Host } from '../lifecycle/platform.ts'
import { runtimeOf, type Runtime } from '../lifecycle/runtime.ts'
import { cloudflareEnv, isWake } from './cloudflare-env.ts'
import { isolate } from './cloudflare-isolate.ts'
import { cloudflareStanding, rememberIfLocal } from './cloudflare-standing.ts'
import { startIsolate } from './cloudflare-start.ts'

export type { ObjectClass }

/** The handlers of a Worker with Millrace. */
export interface MillraceWorker {
  fetch(request: Request, env: object, context: Invocation): Promise<Response>
  queue(
    batch: { queue: string; messages: readonly { body: unknown }[] },
    env: object,
    context: Invocation,
  ): Promise<void>
  scheduled(event: { cron: string }, env: object, context: Invocation): Promise<void>
}

/** The options of {@link withMillrace}. */
export interface CloudflareOptions {
  /** Which of the Worker's cron triggers is Millrace's. Your `scheduled` gets the others. Default: `17 3 * * *`. */
  cron?: string
}

type Handler = (event: unknown, env: object, context: Invocation) => Promise<unknown>

/** Handlers that Millrace has no use for. */
const otherHandlers = ['email', 'tail', 'tailStream', 'trace', 'test']

/**
 * Adds the app to a Worker. Millrace takes the requests below its base path, its own queue and its own cron trigger.
 * Your handlers get everything else, and can publish and send.
 *
 * Your own Durable Objects can publish and send, too. After a development server reloads, pending retries may wait for
 * a request.
 *
 * Cloudflare lets six requests of an invocation wait for their response headers, and queues the seventh. That includes
 * statements over Neon's HTTP driver, and sockets while they connect. A drain keeps one connection for results and
 * leases, and one for webhooks. Runs and parallel steps share the other four (J4), so six parallel steps of 45 seconds
 * take 90.
 *
 * - Sleeps, signals and calls of other jobs need no connection.
 * - If one step has to make several slow requests at once, set the `leaseMs` of all jobs above twice the longest wait.
 *   That also delays a retry after a crash.
 * - A request that ignores `signal` keeps its connection after its step has timed out.
 * - A step that waits for another through a variable can time out before that one has its turn. Await the promise of
 *   `step.run` instead, which hands the turn over.
 *
 * With a queue instead of Durable Objects, Cloudflare only adds consumers after a batch has ended, and `wrangler dev`
 * has one. So a drain looks for new work every second, or every five if it has few subrequests left. If it asks for
 * more drains and none starts within two seconds, it finishes its running work and returns. If a long job prevents
 * that, it takes no new work for 2 to 16 seconds. A backlog then spreads in steps of a few seconds, or of your longest
 * job.
 *
 * With neither, each write starts a drain that assumes it has all but three of the invocation's subrequests, and these
 * drains share its six connections. If a route writes several times or makes many requests, lower
 * `MILLRACE_SUBREQUESTS`.
 *
 * A production build counts as a development server once it gets a request at `localhost` in a runtime whose clock
 * advances while code runs. On Cloudflare, that clock stands still, so a call through a service binding can have any
 * URL and headers.
 *
 * Two kinds of Worker look like the active deployment, and so run production's jobs:
 *
 * - Any Worker on a custom domain without Durable Objects, a queue or `MILLRACE_PUBLIC_URL`. Add one of them.
 * - A version with unchanged definitions, without a queue and `CF_VERSION_METADATA`. Add that binding.
 *
 * If your tests call Hono's `app.request`, export the Hono app by name. Millrace ignores the `.env` files that
 * OpenNext copies.
 *
 * @param own what the Worker exported before: its handlers, a Hono app, or the Worker that a framework has built
 * @example
 * export default withMillrace(app, hono)
 * @throws INVALID_INPUT
 */
export function withMillrace(
  app: App<unknown>,
  own: object = {},
  options: CloudflareOptions = {},
): MillraceWorker {
  const runtime = runtimeOf(app)
  if (!isObject(own as unknown))
    throw invalidInput('handlers', 'must be an object, such as `{ fetch }` or a Hono app')
  assertArguments(ofWithMillrace, [app, own, options])
  const { cron = '17 3 * * *' } = options
  if (typeof cron !== 'string') throw invalidInput('cron', "must be one of the Worker's cron triggers")
  const given = own as Record<string, Handler | undefined>
  const ours = {
    fetch: onFetch(runtime, own),
    queue: onQueue(runtime, own),
    scheduled: onCron(runtime, own, cron),
  }
  const inInvocation = followInvocations(runtime)
  return Object.fromEntries([
    ...otherHandlers.filter((name) => Object.hasOwn(own, name)).map((name) => [name, given[name]?.bind(own)]),
    ...Object.entries(ours).map(([name, handler]) => [name, inInvocation(handler as Handler)]),
  ]) as MillraceWorker
}

/**
 * The Durable Object class that runs the app's jobs and deliveries, and keeps its timers. Export it from the Worker's
 * entry, and bind it as MILLRACE_OBJECTS.
 *
 * Each write wakes one object, the scheduler. It keeps the timers, and gives the work to an idle object, which runs a
 * drain in an alarm, with its own six connections, CPU time and 15 minutes. New work doesn't wait for a busy drain.
 *
 * - Objects only store when to look at Postgres. If one is killed, Cloudflare runs its alarm again. An idle app keeps
 *   no object active, and only has an alarm if something is due later.
 * - While a deploy is broken, for example by a missing secret, objects try again every five minutes.
 * - The scheduler takes about 1,000 wakes a second. If it refuses one, the request that wrote does the work itself.
 * - An alarm usually starts within milliseconds, but can be a minute late during Cloudflare's maintenance.
 * - An active object keeps its code through a deploy or a rollback. When a wake comes from another version, the
 *   scheduler asks an object that wasn't running which version is deployed, at most every 15 seconds. Objects with
 *   other code then finish their jobs, and take no more. This needs the binding `CF_VERSION_METADATA`.
 * - In a gradual deployment, each object has one version, and one object gets all work while there is little. So a job
 *   that only the new version has may wait until that version has all traffic.
 *
 * @param app or a function that loads it, if the entry can't import it
 * @example
 * export class MillraceObject extends durableObject(app) {}
 * @throws INVALID_INPUT
 */
export function durableObject(
  app: App<unknown> | ((env: object, context: Invocation) => Promise<App<unknown>>),
): ObjectClass {
  const ports = typeof app === 'function' ? createSystemPorts(consoleLog) : runtimeOf(app).ports
  isolate().hasObjectClass = true
  return createObjectClass(ports, async (wakes, env, state, stopping) => {
    await rememberIfLocal(state)
    const runtime = runtimeOf(typeof app === 'function' ? await app(env, state) : app)
    return followInvocations(runtime)(() => runtime.drainWakes(wakes, cloudflareBudgetMs, stopping))(
      {},
      env,
      state,
    )
  })
}

/** Tells the app which invocation calls it, and lets the calls of an invocation share their connections. */
function followInvocations(runtime: Runtime): (handler: Handler) => Handler {
  // without `nodejs_compat`, the app only knows what `cloudflare:workers` says
  const hooks = globalThis.process?.getBuiltinModule?.('node:async_hooks')
  if (hooks === undefined) return (handler) => handler
  const current = (isolate().invocation ??= new hooks.AsyncLocalStorage<Host>())
  runtime.setHost(() => current.getStore() ?? {})
  return (handler) => (event, env, context) => {
    const scope = openInvocationScope()
    // not `instanceof`, because OpenNext replaces the class Request
    const { url } = event as Partial<Request>
    const host: Host = {
      ...cloudflareStanding(env, url === undefined ? undefined : (event as Request)),
      env: cloudflareEnv(env),
      waitUntil: (promise) => context.waitUntil(scope.run(() => promise)),
      origin: url && new URL(url).origin,
    }
    context.waitUntil(scope.closed)
    return current.run(host, () => scope.run(() => handler(event, env, context)))
  }
}

function onFetch(runtime: Runtime, own: Partial<MillraceWorker>): MillraceWorker['fetch'] {
  let isStarted = false
  return async (request, env, context) => {
    if (!isStarted) context.waitUntil(startIsolate(runtime, request))
    isStarted = true
    if (isBelow(runtime.basePath, new URL(request.url).pathname)) return runtime.fetch(request)
    if (own.fetch) return own.fetch(request, env, context)
    const { ASSETS: assets } = env as { ASSETS?: { fetch(request: Request): Promise<Response> } }
    return assets?.fetch(request) ?? new Response('Not Found', { status: 404 })
  }
}

function onQueue(runtime: Runtime, own: Partial<MillraceWorker>): MillraceWorker['queue'] {
  return async (batch, env, context) => {
    const bodies = batch.messages.map(({ body }) => body)
    if (bodies.every(isWake)) return void (await runtime.drainWakes(bodies, cloudflareBudgetMs))
    // to return would acknowledge the messages
    if (bodies.some(isWake))
      throw new MillraceError(
        'INVALID_SETTING',
        `MILLRACE_QUEUE needs a queue of its own, but ${batch.queue} has other messages`,
      )
    if (!own.queue)
      throw new MillraceError(
        'INVALID_SETTING',
        `nothing handles the queue ${batch.queue}: pass \`{ queue }\` to withMillrace`,
      )
    return own.queue(batch, env, context)
  }
}

function onCron(runtime: Runtime, own: Partial<MillraceWorker>, cron: string): MillraceWorker['scheduled'] {
  return async (event, env, context) => {
    if (own.scheduled && event.cron !== cron) await own.scheduled(event, env, context)
    else await runtime.drainAll(cloudflareBudgetMs)
  }
}
