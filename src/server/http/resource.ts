import type { Context, Hono } from 'hono'
import { methodAndPath, type Route, type Routes } from '../../base/api/routes/route.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { assertAccess, type Granted } from './access.ts'
import { notifyHost, type AppOptions } from './context.ts'
import { problemResponse } from './problem.ts'
import { assertKnown } from './query.ts'
import { handleOnce, type RepeatOptions } from './repeats.ts'

/** The context of a request, with the path parameters of its route. */
export type RouteContext<Name> = Context<object, Name extends `${string} ${infer Path}` ? Path : string>

/** Handles the requests of a route. */
export type Handler<Name, Result = Response> = (
  c: RouteContext<Name>,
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
export type Handlers<Declared> = { [Name in keyof Declared]: Handler<Name, ResultOf<Declared[Name]>> }

type Host = Pick<AppOptions, 'ports' | 'onNewWork'>

/** The host is required as soon as one route replays, or wakes something. */
type HostOf<Declared> = [Extract<Declared[keyof Declared], { repeat: 'replays' }>] extends [never]
  ? Declared[keyof Declared] extends { wakes: 'nothing' }
    ? [host?: Host]
    : [host: Host]
  : [host: Host & RepeatOptions]

/**
 * Serves declared routes. Checks the caller's access and the names of query parameters, calls the handler, and
 * reports new work to the host. Other methods of a path get a 405. HEAD works wherever GET does.
 */
export function resource<Declared extends Routes>(
  app: Hono,
  declared: Declared,
  handlers: NoInfer<Handlers<Declared>>,
  ...[host]: HostOf<Declared>
): void {
  const allowed = new Map<string, string[]>()
  for (const [name, route] of Object.entries<Route>(declared)) {
    const [method, path] = methodAndPath(name)
    const handle = handlers[name as keyof Declared] as Handler<string, AnyResult>
    const isStrict = path.startsWith('/v1/') && route.callers !== 'everyone'
    const parameters = Object.keys(route.query ?? {})
    app.on(method, path, async (c) => {
      const refusal = await refusalOf(c, route)
      if (refusal) return refusal
      await assertAccess(c, route, path)
      const { searchParams } = new URL(c.req.url)
      if (isStrict) assertKnown(searchParams, parameters)
      const run = async (): Promise<AnyResult> => handle(c, searchParams)
      const hasKey = route.repeat === 'replays' && c.req.header('idempotency-key') !== undefined
      const result = await (hasKey ? handleOnce(c, route, host as Host & RepeatOptions, run) : run())
      return respond(c, route, result, host)
    })
    allowed.set(path, [...(allowed.get(path) ?? []), method === 'GET' ? 'GET, HEAD' : method])
  }
  for (const [path, methods] of allowed) app.all(path, (c) => notAllowed(c.req.method, methods.join(', ')))
}

/** If another Hono app has mounted the routes below a path, only the route that has matched knows that it needs a key. */
function refusalOf(context: object, { callers }: Route): Promise<Response | void> | undefined {
  const c = context as Context<Granted>
  return callers === 'everyone' ? undefined : c.get('skippedGate')?.(c, async () => {})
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
