import type { MiddlewareHandler } from 'hono'
import { MillraceError } from '../../base/errors/millrace-error.ts'

/** @throws INVALID_SETTING */
export function assertBasePath(basePath: string): void {
  if (basePath !== '' && !/^(?:\/[\w.~-]+)+$/.test(basePath))
    throw new MillraceError(
      'INVALID_SETTING',
      'basePath must look like /millrace, without a slash at the end',
    )
}

/** The base path that browsers see, which a proxy may change into another one. */
export function pathOfPublicUrl({ pathname }: URL): string {
  return pathname.replace(/(?<!\/)\/+$/, '')
}

/** Whether a path is the base path, or one below it. */
export function isBelow(basePath: string, path: string): boolean {
  return `${path}/`.startsWith(`${basePath}/`)
}

/** Adds the base path to the `type` of problems, so that the link works. */
export function problemsBelow(basePath: string): MiddlewareHandler {
  return async (c, next) => {
    await next()
    if (c.res.headers.get('content-type') !== 'application/problem+json') return
    const problem = (await c.res.json()) as { type: string }
    const type = problem.type.replace(/^\/errors\/\w+$/, `${basePath}$&`)
    c.res = new Response(JSON.stringify({ ...problem, type }), c.res)
  }
}
