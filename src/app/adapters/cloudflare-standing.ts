import { hasObjects, type ObjectState } from '../../runtime/edge/objects/namespace.ts'
import { wakeQueueOf } from '../../runtime/edge/wake-queue.ts'
import { parseUrl } from '../../base/errors/parse-url.ts'
import { unlessThrown } from '../../base/errors/unless-thrown.ts'
import { runsOffCloudflare } from '../../base/ports/off-cloudflare.ts'
import type { Standing } from '../../work/jobs/deployment.ts'
import type { Environment } from '../../admin/settings/settings.ts'
import type { Host } from '../lifecycle/platform.ts'
import { isolate } from './cloudflare-isolate.ts'

/** `<version or alias>-<worker>.<account>.workers.dev`. A Worker's own name may have a hyphen, too. */
const maybeVersionUrl = /^[^.][^.-]*-[^.]+\.[^.]+\.workers\.dev$/

/** For the invocations of a local server that have no request to tell. */
let hasServedLocally = false

/**
 * What an invocation shows about its version (J5). A version that is only uploaded has production's bindings and gets
 * requests, but no alarms of objects, no messages of the queue, and no cron.
 */
export function cloudflareStanding(
  bindings: object,
  request?: Request,
): Pick<Host, 'standing' | 'isDevelopment'> {
  // the local runtime adds this header to the requests that it gets from outside
  hasServedLocally ||= request?.headers.has('cf-connecting-ip') === true && isLocal(request)
  return {
    isDevelopment: hasServedLocally || isDevelopmentBuild(),
    standing: (cause) => (cause === 'wake' ? 'live' : standingOf(bindings as Environment, request)),
  }
}

function standingOf(env: Environment, request: Request | undefined): Standing {
  const canWake = hasObjects(env) || wakeQueueOf(env) !== undefined
  if (canWake || request?.headers.has('cloudflare-workers-version-overrides')) return 'unproven'
  // the class without its binding is a sign of a Preview, which inherits none
  const otherwise = isolate().hasObjectClass ? 'unproven' : 'assumed'
  if (request === undefined) return otherwise
  const { hostname } = new URL(request.url)
  const live = parseUrl(String(env.MILLRACE_PUBLIC_URL))?.hostname
  if (live !== undefined) return hostname === live ? 'live' : 'unproven'
  return maybeVersionUrl.test(hostname) ? 'unproven' : otherwise
}

/** After a local server has restarted, an alarm may come before any request. So its objects remember where they are. */
export async function rememberIfLocal({ storage }: ObjectState): Promise<void> {
  if ((await storage.get('isLocal')) !== true) {
    if (hasServedLocally) await storage.put('isLocal', true)
  } else if (runsOffCloudflare()) hasServedLocally = true
}

/** If the Worker has routes, `wrangler dev` puts their host into the URL, and the real one into a header. */
export function isLocal({ url, headers }: Request): boolean {
  // Cloudflare adds this to every request from outside
  if (headers.has('cf-ray')) return false
  const looksLocal =
    headers.has('mf-original-hostname') || ['localhost', '127.0.0.1', '[::1]'].includes(new URL(url).hostname)
  // through a service binding, the caller chooses the URL and all headers
  return looksLocal && runsOffCloudflare()
}

/** Wrangler and Vite replace this expression. Otherwise, a Worker may have no `process`. */
function isDevelopmentBuild(): boolean {
  return unlessThrown(() => process.env.NODE_ENV) === 'development'
}
