import { existsSync } from 'node:fs'
import { serveStatic } from '@hono/node-server/serve-static'
import { Hono, type MiddlewareHandler } from 'hono'
import { compress } from 'hono/compress'
import { consolePageBelow } from '../../edge/console-page.ts'
import { asPortal, portalAt } from '../../edge/portal-page.ts'
import { serveFile } from '../../edge/serve-portal.ts'
import { pageHeaders } from './page-headers.ts'

/** Handles everything except pages, and knows its endpoints. */
export interface Api extends Pick<Hono, 'fetch'> {
  routes: readonly { path: string }[]
}

/** The names of built files contain a hash of their contents. */
const forEver = 'public, max-age=31536000, immutable'

/**
 * Serves the console and the API together. The console's files are served as they are. Browsers get its page for
 * every address that the API doesn't have, and the page shows the right view.
 *
 * @param folder the built console
 * @param origins the origins that can embed the customer portal at /portal
 * @param publicUrl MILLRACE_PUBLIC_URL
 */
export function consoleSite(
  folder: string,
  api: Api,
  origins: readonly string[] = [],
  publicUrl: string | null = null,
): Pick<Hono, 'fetch'> {
  const taken = new Set(api.routes.map(({ path }) => path.split('/')[1]))
  const isPage = (request: Request): boolean =>
    request.method === 'GET' &&
    request.headers.get('accept')?.includes('text/html') === true &&
    !taken.has(new URL(request.url).pathname.split('/')[1])
  const site = new Hono({ strict: false })
  const files = serveStatic({ root: folder })
  site.get(
    '/assets/*',
    pageHeaders,
    kept(forEver),
    compress(),
    existsSync(`${folder}/assets`) ? files : packagedAssets,
  )
  site.get('/favicon.svg', pageHeaders, files)
  const portal = new Hono({ strict: false })
  portal.get('/portal', pageHeaders, kept('no-store'), serveStatic({ path: `${folder}/portal.html` }))
  site.get('/portal', async (c) =>
    asPortal(await portalAt(c.req.url, await portal.fetch(c.req.raw)), origins),
  )
  const page = new Hono()
  page.get('*', pageHeaders, kept('no-store'), serveStatic({ path: `${folder}/index.html` }))
  const showPage = async (request: Request, env: unknown): Promise<Response> => {
    const built = await page.fetch(request, env)
    return built.status === 200 ? consolePageBelow(built, '', publicUrl) : built
  }
  site.all('*', (c) => (isPage(c.req.raw) ? showPage(c.req.raw, c.env) : api.fetch(c.req.raw, c.env)))
  return site
}

/** The package has the assets only once, in the modules that apps serve them from. */
const packagedAssets: MiddlewareHandler = async (c, next) => {
  const { portalFiles } = await import('../../edge/portal-files.ts')
  const name = c.req.path.slice(1)
  return (
    serveFile(portalFiles, name) ??
    serveFile((await import('../../edge/console-files.ts')).consoleFiles, name) ??
    next()
  )
}

/** How long browsers can cache the files. */
function kept(cacheControl: string): MiddlewareHandler {
  return async (c, next) => {
    await next()
    if (c.res.ok) c.header('cache-control', cacheControl)
  }
}
