import type { Context, Hono } from 'hono'
import { methodAndPath, type Route, type Routes } from '../../base/api/routes/route.ts'
import { isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import { mayHaveCommitted } from '../../postgres/db/may-have-committed.ts'
import { assertMayCall, keepToTenant } from './access.ts'
import { admit } from './admit.ts'
import { assertNoFields } from './body.ts'
import type { Gate } from './auth.ts'
import { notifyHost, type AppOptions } from './context.ts'
import { keepResponse } from './keep-response.ts'
import { problemResponse } from './problem.ts'
import { assertKnown } from './query.ts'
import { handleOnce, type RepeatOptions } from './repeats.ts'
import {
  assertReadablePath,
  contextOf,
  patternOf,
  type OpenContext,
  type RouteContext,
} from './route-context.ts'

type PathOf<Name> = Name extends `${string} ${infer Path}` ? Path : string

/** Handles the requests of a route that needs a key. */
export type Handler<Name, Result = Response> = (
  c: RouteContext<PathOf<Name>>,
  query: URLSearchParams,
) => Promise<Result> | Result

/** Handles the requests of a route that is public, or has its own check. It gets no caller. */
export type OpenHandler<Name, Result = Response> = (
  c: OpenContext<PathOf<Name>>,
  query: URLSearchParams,
) => Promise<Result> | Result

/** What a handler returns if its route wakes a stream. */
export interface Appended {
  response: Response
  /** Null: the request had no event. */
  streamId: number | null
}

/** What a handler can return if its route wakes queue targets: without a target, nobody is woken. */
export interface QueueChanged {
  response: Response
  hasTarget: boolean
}

type ResultOf<Of> = Of extends { wakes: 'stream' }
  ? Appended
  : Of extends { wakes: 'queue targets' }
    ? Response | QueueChanged
    : Response
type AnyResult = Response | Appended | QueueChanged

/** A handler for each declared route. */
export type Handlers<Declared> = {
  [Name in keyof Declared]: Declared[Name] extends { callers: string }
    ? OpenHandler<Name, ResultOf<Declared[Name]>>
    : Handler<Name, ResultOf<Declared[Name]>>
}

type Host = Pick<AppOptions, 'ports' | 'onNewWork'>
type KeyedHost = Host & Pick<AppOptions, 'db'> & { gate: Gate }

/** What the routes need from their host: to replay, to check keys, or to wake something. */
type HostOf<Declared> = [
  Extract<Declared[keyof Declared], { repeat: 'replays' } | { keepsResponse: true }>,
] extends [never]
  ? Declared[keyof Declared] extends { callers: string }
    ? Declared[keyof Declared] extends { wakes: 'nothing' }
      ? [host?: Host]
      : [host: Host]
    : [host: KeyedHost]
  : [host: KeyedHost & RepeatOptions]

/**
 * Serves declared routes. Each one asks the gate itself, so it needs no middleware. It checks the caller's access and
 * the names of query parameters, calls the handler, and reports new work to the host. Other methods of a path get a 405.
 * HEAD works wherever GET does.
 */
export function resource<Declared extends Routes>(
  app: Hono,
  declared: Declared,
  handlers: NoInfer<Handlers<Declared>>,
  ...[given]: HostOf<Declared>
): void {
  const host = given as KeyedHost & RepeatOptions
  const allowed = new Map<string, string[]>()
  for (const [name, route] of Object.entries<Route>(declared)) {
    const [method, path] = methodAndPath(name)
    const handle = handlers[name as keyof Declared] as OpenHandler<string, AnyResult>
    const serve =
      typeof route.callers === 'string'
        ? serveOpen(path, handle, route, given)
        : serveKeyed(path, handle, route, host)
    app.on(method, path, async (c) => respond(c, route, await serve(c), given))
    allowed.set(path, [...(allowed.get(path) ?? []), method === 'GET' ? 'GET, HEAD' : method])
  }
  for (const [path, methods] of allowed)
    app.all(path, async (c) => {
      const caller = path.startsWith('/v1/') ? await admit(c, host.gate) : undefined
      return caller === undefined || 'grant' in caller ? notAllowed(c.req.method, methods.join(', ')) : caller
    })
}

type Serve = (hono: Context) => Promise<AnyResult> | AnyResult

function serveOpen(path: string, handle: OpenHandler<string, AnyResult>, route: Route, host?: Host): Serve {
  const pattern = patternOf(path)
  return (hono) => wakingInDoubt(hono, route, host, () => handle(contextOf(hono, pattern), queryOf(hono)))
}

function serveKeyed(
  path: string,
  handle: Handler<string, AnyResult>,
  route: Route,
  host: KeyedHost & RepeatOptions,
): Serve {
  const pattern = patternOf(path)
  const parameters = Object.keys(route.query ?? {})
  const isStrict = path.startsWith('/v1/')
  const takesKey = route.repeat === 'replays' || route.keepsResponse === true
  const hasKey = ({ req }: RouteContext): boolean => takesKey && req.header('idempotency-key') !== undefined
  // the repeat of a deletion can't be checked against what it has deleted, and its response shows nothing
  const checksOnce = (c: RouteContext): boolean =>
    hasKey(c) && c.req.method === 'DELETE' && route.shows === 'own webhook'

  async function check(hono: Context, query: URLSearchParams): Promise<RouteContext | Response> {
    const caller = await admit(hono, host.gate)
    if (!('grant' in caller)) return caller
    assertReadablePath(hono.req.url)
    const c = { ...contextOf(hono, pattern), caller }
    assertMayCall(c, route, query)
    if (!checksOnce(c)) await keepToTenant(c, route, query, host.db)
    return c
  }

  return async (hono) => {
    const query = queryOf(hono)
    const c = await check(hono, query).catch(throwWithResponse)
    if (!('caller' in c)) return c
    if (isStrict) assertKnown(query, parameters)
    // with a key, the body is first read for its hash, which leaves a copy
    const run = async () => {
      if (route.body === undefined) await assertNoFields(c.req.raw)
      return handle(c, query)
    }
    return wakingInDoubt(hono, route, host, () => {
      if (!hasKey(c)) return run()
      if (route.repeat === 'replays') return handleOnce(c, host, run)
      return keepResponse(c, route, host, async () => {
        if (checksOnce(c)) await keepToTenant(c, route, query, host.db)
        return run()
      })
    })
  }
}

/** Reports new work if a handler fails, but may have committed. Its caller may never repeat the request. */
async function wakingInDoubt(
  context: Context,
  { wakes }: Route,
  host: Host | undefined,
  handle: () => ReturnType<Serve>,
): Promise<AnyResult> {
  try {
    return await handle()
  } catch (error) {
    if (host !== undefined && wakes !== 'nothing' && mayHaveCommitted(error))
      notifyHost(host.ports, host.onNewWork, { wakes, streamIds: 'all', context })
    throw error
  }
}

/** In an app without an error handler, Hono would make a 500 of a refusal. */
function throwWithResponse(error: unknown): never {
  if (!isMillraceError(error) || error.status >= 500) throw error
  throw Object.assign(error, { getResponse: () => problemResponse(error) })
}

function queryOf({ req: { url } }: Context): URLSearchParams {
  return url.includes('?') ? new URL(url).searchParams : new URLSearchParams()
}

function respond(context: Context, { wakes }: Route, result: AnyResult, host?: Host): Response {
  const response = 'response' in result ? result.response : result
  if ('hasTarget' in result && !result.hasTarget) return response
  const streamId = 'streamId' in result ? result.streamId : undefined
  if (streamId !== null && host !== undefined && wakes !== 'nothing' && response.ok) {
    const streamIds = streamId === undefined ? 'all' : [streamId]
    notifyHost(host.ports, host.onNewWork, { wakes, streamIds, context })
  }
  return response
}

function notAllowed(method: string, allow: string): Response {
  const error = new MillraceError('METHOD_NOT_ALLOWED', `${method} is not supported here: use ${allow}`)
  return problemResponse(error, { allow })
}
