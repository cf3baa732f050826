import { base64 } from '@scure/base'
import { readAppSettings } from '../../admin/settings/app-settings.ts'
import type { Environment } from '../../admin/settings/settings.ts'
import type { PortalFiles } from './portal-files.ts'
import { asPortal, withFilesFor } from './portal-page.ts'

/** Serves the portal's page at `/portal`, and its other files beside it. Undefined: the request is for something else. */
export function servePortal(
  built: PortalFiles,
  { method, url }: Request,
  { env, basePath }: { env: Environment; basePath: string },
): Response | undefined {
  const { pathname } = new URL(url)
  if (method !== 'GET' || !pathname.startsWith(`${basePath}/`)) return undefined
  const path = pathname.slice(basePath.length + 1)
  if (!/^portal\/?$/.test(path)) return serveFile(built, path.replace(/\/$/, ''))
  const page = serveFile(built, 'portal.html', (html) => withFilesFor(url, html))
  return page && asPortal(page, ["'self'", ...readAppSettings(env).allowedOrigins])
}

/** Serves one built file; undefined: none has this name. */
export function serveFile(
  { headers, files }: PortalFiles,
  name: string,
  change = (text: string): string => text,
): Response | undefined {
  if (!Object.hasOwn(files, name)) return undefined
  const [type, content] = files[name]!
  const body = type.startsWith('font/')
    ? (base64.decode(content) as Uint8Array<ArrayBuffer>)
    : change(content)
  // these names contain a hash of their content
  const kept = name.startsWith('assets/') ? 'public, max-age=31536000, immutable' : 'no-store'
  return new Response(body, { headers: { ...headers, 'content-type': type, 'cache-control': kept } })
}
