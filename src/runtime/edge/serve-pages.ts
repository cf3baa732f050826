import { routes } from '../../base/api/routes/routes.ts'
import { pathBelow } from '../../server/http/path-below.ts'
import type { Environment } from '../../admin/settings/settings.ts'
import { consolePageBelow } from './console-page.ts'
import { serveFile, servePortal } from './serve-portal.ts'

/** The first segments of the API's paths. */
const ofApi = new Set(Object.keys(routes).map((name) => name.split('/')[1]))

/**
 * Serves the console and the portal below a base path. Their files hold no data, so they need no key. They are only
 * loaded when a browser asks for them. Undefined: the request is for the API.
 */
export async function servePages(
  request: Request,
  site: { env: Environment; basePath: string },
): Promise<Response | undefined> {
  if (request.method !== 'GET') return undefined
  const path = pathBelow(site.basePath)(request)
  if (ofApi.has(path.split('/')[1])) return undefined
  const { portalFiles } = await import('./portal-files.ts')
  // the host may have removed the base path
  const slash = path !== '/' && new URL(request.url).pathname.endsWith('/') ? '/' : ''
  const ofPortal = servePortal(portalFiles, new Request(`http://app${site.basePath}${path}${slash}`), site)
  if (ofPortal !== undefined) return ofPortal
  const { consoleFiles } = await import('./console-files.ts')
  if (path.startsWith('/assets/') || path === '/favicon.svg') return serveFile(consoleFiles, path.slice(1))
  if (path !== '/' && !request.headers.get('accept')?.includes('text/html')) return undefined
  const page = serveFile(consoleFiles, 'index.html')
  return page && consolePageBelow(page, site.basePath, site.env.MILLRACE_PUBLIC_URL)
}
