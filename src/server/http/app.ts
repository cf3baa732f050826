import type { Hono, MiddlewareHandler } from 'hono'
import { coreRoutes } from '../../base/api/routes/routes.ts'
import { ofCreateApp } from '../../base/errors/known-options.ts'
import { assertArguments } from '../../base/errors/unknown-options.ts'
import { problemsBelow } from './base-path.ts'
import { gateOf, problemFor } from './admit.ts'
import type { Gate } from './auth.ts'
import type { AppOptions } from './context.ts'
import { createRouter } from './create-router.ts'
import { crossOrigin } from './cross-origin.ts'
import { guardV1 } from './guard-v1.ts'
import { activityHandlers } from './handlers/activity.ts'
import { channelHandlers } from './handlers/channels.ts'
import { consumerHandlers } from './handlers/consumers.ts'
import { errorHandlers } from './handlers/errors.ts'
import { eventTypeHandlers } from './handlers/event-types.ts'
import { eventHandlers } from './handlers/events.ts'
import { checkDatabase, healthHandlers } from './handlers/health.ts'
import { keyHandlers } from './handlers/keys.ts'
import { metricsHandlers } from './handlers/metrics.ts'
import { overviewHandlers } from './handlers/overview.ts'
import { sessionHandlers } from './handlers/sessions.ts'
import { sourceHandlers } from './handlers/sources.ts'
import { streamHandlers } from './handlers/streams.ts'
import { tenantHandlers } from './handlers/tenants.ts'
import { tokenHandlers } from './handlers/tokens.ts'
import { webhookActionHandlers } from './handlers/webhook-actions.ts'
import { webhookLogHandlers } from './handlers/webhook-log.ts'
import { webhookHandlers } from './handlers/webhooks.ts'
import { asMillraceError, logFailure } from './problem.ts'
import { resource, type Handlers } from './resource.ts'
import { noEndpoint } from './route-context.ts'
import { liveCacheControl } from './server-sent-events.ts'

/**
 * The HTTP API. It runs wherever `fetch(request)` does: Node, Cloudflare Workers, Vercel, Deno.
 *
 * Everything that it serves under `/v1` requires a key, a token or the console's login, however it is mounted. Only logging
 * in and out needs none. That includes routes that you add to it there, but their scopes and tenants aren't checked. Every
 * error is a problem document with a stable `code`.
 *
 * If your app has another version of Hono, such as 5, give the result your own type before you pass it to `route`:
 * `const api: Hono = createApp(…)`.
 *
 * @throws INVALID_SETTING if the root key is empty or the text `undefined`, or the base path is invalid
 */
export function createApp<YourHono = unknown>(options: AppOptions): Hono & YourHono
export function createApp(options: AppOptions): Hono {
  assertArguments(ofCreateApp, [options])
  const { basePath = '' } = options
  const app = createRouter(basePath)
  app.onError((error, c) => {
    const known = asMillraceError(error)
    if (known.status >= 500) logFailure(options.ports.log, c.req.raw, known)
    return problemFor(c, known)
  })
  app.notFound((c) => problemFor(c, noEndpoint()))
  app.use(plainHeaders, crossOrigin(options.allowedOrigins ?? []))
  if (basePath !== '') app.use(problemsBelow(basePath))
  const gate = gateOf(app, options)
  resource(app, coreRoutes, coreHandlers(options, gate), { ...options, gate })
  guardV1(app, gate)
  options.workRoutes?.(app, options)
  options.docRoutes?.(app, options, gate)
  options.mcpRoutes?.(app, options, gate)
  options.receiverRoutes?.(app, options)
  return app
}

function coreHandlers(options: AppOptions, gate: Gate): Handlers<typeof coreRoutes> {
  return {
    ...healthHandlers({ ports: options.ports, ready: options.ready ?? (() => checkDatabase(options.db)) }),
    ...metricsHandlers(options),
    ...errorHandlers(),
    ...sessionHandlers(options, gate),
    ...overviewHandlers(options),
    ...activityHandlers(options),
    ...streamHandlers(options),
    ...eventHandlers(options),
    ...eventTypeHandlers(options),
    ...consumerHandlers(options),
    ...webhookHandlers(options),
    ...webhookActionHandlers(options),
    ...webhookLogHandlers(options),
    ...sourceHandlers(options),
    ...tenantHandlers(options, gate),
    ...channelHandlers(options),
    ...tokenHandlers(options),
    ...keyHandlers(options, gate),
  }
}

/**
 * Responses are only valid at the time of the request, and for programs, so nothing may cache them or guess their
 * type.
 */
const plainHeaders: MiddlewareHandler = async (c, next) => {
  await next()
  c.res.headers.set('x-content-type-options', 'nosniff')
  if (c.res.headers.get('cache-control') !== liveCacheControl) c.res.headers.set('cache-control', 'no-store')
}
