import type { Context, HonoRequest } from 'hono'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { percentDecoded } from '../../base/errors/parse-url.ts'
import type { Db } from '../../postgres/db/port.ts'
import type { Admitted } from './admit.ts'
import { pathOf } from './path-below.ts'

/**
 * What the handler of a route knows of its request. Hono's context may be that of another app, whose parameters and
 * variables must not count here.
 */
// oxlint-disable-next-line no-explicit-any -- Hono's own default, which every path fits
export interface OpenContext<Path extends string = any> extends Pick<Context, 'json' | 'body' | 'header'> {
  req: Pick<HonoRequest<Path>, 'raw' | 'url' | 'method' | 'header' | 'param'>
  /** For cookies, the platform's bindings and the host's hooks. */
  hono: Context
}

/** The same for a route that needs a key. Its handler only runs with a caller. */
// oxlint-disable-next-line no-explicit-any -- as above
export interface RouteContext<Path extends string = any> extends OpenContext<Path> {
  caller: Admitted
  /** Set for a request with an idempotency key: see `dbOf`. */
  keyedDb?: Db
}

/**
 * The context of a request to a route. Parameters come from the end of the URL's path, so it doesn't matter what a host
 * has put before that.
 *
 * @param pattern the segments of the route's path
 * @throws NOT_FOUND if the path doesn't end in the route's
 */
export function contextOf(hono: Context, pattern: readonly string[]): OpenContext {
  const { raw } = hono.req
  const params = paramsOf(pathOf(raw), pattern)
  if (params === undefined) throw noEndpoint()
  const req = {
    ...{ raw, url: raw.url, method: raw.method },
    header: (name: string) => raw.headers.get(name) ?? undefined,
    param: (name?: string) => (name === undefined ? { ...params } : params[name]),
  } as OpenContext['req']
  return { req, hono, json: hono.json, body: hono.body, header: hono.header }
}

function paramsOf(path: string, pattern: readonly string[]): Record<string, string> | undefined {
  const segments = path.split('/').slice(-pattern.length)
  const params: Record<string, string> = {}
  for (const [at, part] of pattern.entries()) {
    const segment = segments[at] ?? ''
    if (part.startsWith(':') && segment !== '') params[part.slice(1)] = percentDecoded(segment) ?? segment
    else if (part !== segment) return undefined
  }
  return params
}

/** The segments of a route's path, for {@link contextOf}. */
export function patternOf(path: string): string[] {
  return path.split('/').slice(1)
}

export function noEndpoint(): MillraceError {
  return new MillraceError('NOT_FOUND', 'there is no such endpoint: check the URL')
}

/** @throws BAD_REQUEST if the path isn't valid percent-encoded UTF-8 */
export function assertReadablePath(url: string): void {
  if (url.includes('%') && percentDecoded(new URL(url).pathname) === undefined)
    throw new MillraceError('BAD_REQUEST', 'the path is not valid percent-encoded UTF-8')
}
