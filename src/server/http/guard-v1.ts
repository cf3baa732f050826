import type { Context, Hono, MiddlewareHandler, Next } from 'hono'
import { COMPOSED_HANDLER } from 'hono/utils/constants'
import { findTargetHandler, isMiddleware } from 'hono/utils/handler'
import { admit, problemFor } from './admit.ts'
import type { Gate } from './auth.ts'
import { isBelow } from './base-path.ts'
import { assertReadablePath, noEndpoint } from './route-context.ts'

type Handler = (c: Context, next: Next) => unknown

/**
 * Requires a key for the rest of `/v1`: for unknown addresses, and for each handler that is added to the app from now on.
 * Those get the check themselves, because the router of a host could skip a middleware.
 */
export function guardV1(app: Hono, gate: Gate): void {
  const keyed = (handler: Handler) => async (c: Context, next: Next) => {
    const caller = await admit(c, gate)
    if (!('grant' in caller)) return caller
    assertReadablePath(c.req.url)
    return handler(c, next)
  }
  const atRoot = keyed(async (_, next) => void (await next()))
  const unknown = keyed((c) => problemFor(c, noEndpoint()))
  const inV1 = new WeakSet<Context>()

  app.use('/v1/*', (async (c, next) => {
    if (isBelow('/v1', c.req.path)) return atRoot(c, next)
    // below a path such as `/api`, the host may have routes of its own in `/api/v1`, and its own 404
    inV1.add(c)
    const { routeIndex } = c.req
    await next()
    if (c.req.routeIndex !== routeIndex || !(await isPlainNotFound(c.res))) return
    c.finalized = false
    return unknown(c, next)
  }) as MiddlewareHandler)

  function guarded(path: string, handler: Handler): Handler {
    const isInV1 = isBelow('/v1', path)
    if (!isInV1 && isMiddleware(findTargetHandler(handler))) return handler
    const checked = keyed(handler)
    // a pattern such as `/:version/report` matches there, too
    const guard: Handler = isInV1 ? checked : (c, next) => (inV1.has(c) ? checked : handler)(c, next)
    // tools that list or describe routes look for the handler here
    return Object.assign(guard, { [COMPOSED_HANDLER]: handler })
  }

  const add = app.router.add.bind(app.router)
  app.router.add = (method, path, [handler, route]) => {
    // a host's `route` copies the handler from here
    route.handler = guarded(path, handler)
    add(method, path, [route.handler, route])
  }
}

/** Whether it is what Hono answers by default. */
async function isPlainNotFound(response: Response): Promise<boolean> {
  return response.status === 404 && (await response.clone().text()) === '404 Not Found'
}
