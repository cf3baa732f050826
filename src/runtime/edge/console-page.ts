import { base64 } from '@scure/base'
import { unquoted } from '../../postgres/db/address/read-address.ts'
import { parseUrl, pastedUrl } from '../../base/errors/parse-url.ts'
import { pathOfPublicUrl } from '../../server/http/base-path.ts'

/**
 * Runs in the browser, and chooses between the app's own path and the public one. The server can't: a proxy that removes a
 * prefix may leave no trace in the request, and operators also open the console without it.
 */
const choosePath = `
const { dataset } = document.documentElement
const isBelow = (path) => (location.pathname + '/').startsWith(path + '/')
const isCloser = dataset.publicPath.length > dataset.ownPath.length && location.host === dataset.publicHost
const isPublic = isBelow(dataset.publicPath) && (isCloser || !isBelow(dataset.ownPath))
dataset.basePath = isPublic ? dataset.publicPath : dataset.ownPath
const styles = Array.from(document.querySelectorAll('link[rel=stylesheet]'), (link) =>
  new Promise((resolve) => (link.onload = link.onerror = resolve)))
for (const link of document.querySelectorAll('link[data-href]')) link.href = dataset.basePath + link.dataset.href
await Promise.all(styles)
await import(document.querySelector('link[data-main]').href)
`

/**
 * Makes the console's page load its files from below the base path, or from below the path of MILLRACE_PUBLIC_URL if the
 * browser has come through that.
 *
 * @param publicUrl the setting; an invalid one is left for the API to report
 */
export async function consolePageBelow(
  page: Response,
  basePath: string,
  publicUrl: unknown,
): Promise<Response> {
  const url = typeof publicUrl === 'string' ? parseUrl(unquoted(pastedUrl(publicUrl))) : undefined
  const publicPath = url === undefined ? basePath : pathOfPublicUrl(url)
  const html = await page.text()
  const headers = new Headers(page.headers)
  headers.delete('content-length')
  if (url === undefined || publicPath === basePath)
    return new Response(movedBelow(basePath, html), { headers })
  const policy = headers.get('content-security-policy') ?? ''
  const allowed = `script-src 'self' 'sha256-${await hashOf(choosePath)}'`
  headers.set('content-security-policy', policy.replace("script-src 'self'", allowed))
  const paths = `data-own-path="${basePath}" data-public-path="${escaped(publicPath)}" data-public-host="${escaped(url.host)}"`
  const choosing = html
    .replace(
      /<script [^>]*src="([^"]+)"><\/script>/,
      '<link rel="modulepreload" crossorigin data-main href="$1">',
    )
    .replaceAll(' href="/', ' data-href="/')
    .replace('<html', () => `<html ${paths}`)
    .replace('</head>', `<script type="module">${choosePath}</script></head>`)
  return new Response(choosing, { headers })
}

/** `pathBelow` allows no character in a base path that HTML would have to escape. */
function movedBelow(basePath: string, html: string): string {
  return html
    .replaceAll(/ (src|href)="\//g, ` $1="${basePath}/`)
    .replace('<html', `<html data-base-path="${basePath}"`)
}

function escaped(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('"', '&quot;')
}

async function hashOf(script: string): Promise<string> {
  const hash = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(script))
  return base64.encode(new Uint8Array(hash))
}
