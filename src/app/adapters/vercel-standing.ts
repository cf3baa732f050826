import { parseUrl } from '../../base/errors/parse-url.ts'
import type { Environment } from '../../admin/settings/settings.ts'
import { ringDoorbell } from '../../runtime/doorbell/ring-doorbell.ts'
import type { VercelInvocation } from '../../runtime/edge/vercel-invocation.ts'
import { versionOf, type Standing } from '../../work/jobs/deployment.ts'
import type { Host, Opened, Site } from '../lifecycle/platform.ts'

type RequestHeaders = NonNullable<VercelInvocation['headers']>

/** Enough for a cold start. */
const timeoutMs = 10_000

/**
 * What a request shows about a production deployment (J5). One that is staged or replaced keeps production's variables, but
 * only answers at addresses of its own, and to requests that are pinned to it. A wake shows nothing, because Vercel may choose
 * its deployment.
 */
export function vercelStanding(env: Environment, headers: RequestHeaders = {}): Host['standing'] {
  const { host } = headers
  if (env.VERCEL_ENV !== 'production' || host === undefined) return undefined
  const live = [env.VERCEL_PROJECT_PRODUCTION_URL, parseUrl(String(env.MILLRACE_PUBLIC_URL))?.host]
  const ofHost = live.includes(host) ? 'live' : host.endsWith('.vercel.app') ? 'unproven' : undefined
  const standing = ofHost !== 'unproven' && mayBePinned(env, headers) ? 'pinnable' : ofHost
  return (cause) => (cause === 'request' ? standing : undefined)
}

/** Skew Protection also takes a pin from the query, which the headers don't show. */
function mayBePinned(env: Environment, { cookie = '', 'x-deployment-id': id }: RequestHeaders): boolean {
  return env.VERCEL_SKEW_PROTECTION_ENABLED === '1' || id !== undefined || cookie.includes('__vdpl=')
}

/**
 * Rings the production domain without a pin, and returns whether this deployment has answered. Undefined: it doesn't tell.
 *
 * @param host of the request. MILLRACE_PUBLIC_URL may belong to another project, unless a request has come from there.
 */
export async function askDomain(
  { env, settings: { rootKey, publicUrl }, ports }: Opened,
  { basePath }: Site,
  host?: string,
): Promise<Standing | undefined> {
  const domain = env.VERCEL_PROJECT_PRODUCTION_URL as string | undefined
  const isPublic = publicUrl !== null && parseUrl(publicUrl)?.host === host
  const base = isPublic ? publicUrl : domain && `https://${domain}${basePath}`
  const version = encodeURIComponent(versionOf(env))
  if (!base || version === '' || rootKey === null) return undefined
  const ring = { url: `${base}/doorbell`, secret: rootKey, ports, timeoutMs }
  const live = await ringDoorbell({ ...ring, ring: { streamIds: 'all' } }).then(
    ({ deployment }) => deployment,
    () => undefined,
  )
  return live === undefined ? undefined : live === version ? 'live' : 'unproven'
}
