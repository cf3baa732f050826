import type { Route } from '../../base/api/routes/route.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Grant, TokenClaims } from '../../admin/keys/api-key.ts'
import { assertReachesStream } from '../../admin/keys/stream-limits.ts'
import type { Db } from '../../postgres/db/port.ts'
import { isWebhookOf } from '../../webhooks/registry/is-webhook-of.ts'
import { single } from './query.ts'
import { noEndpoint, type RouteContext } from './route-context.ts'
import { ownStreams, ownTenant, viewOf } from './tenant-view.ts'

/**
 * Throws unless the caller is of a kind that the route admits, has its scopes, and reaches its stream.
 *
 * @throws FORBIDDEN; NOT_FOUND for a key that is bound to a tenant
 */
export function assertMayCall(c: RouteContext, route: Route, query: URLSearchParams): void {
  const { callers, shows } = route
  if (typeof callers === 'string') throw noEndpoint()
  const { grant } = c.caller
  const { token, tenant } = grant
  if (token !== undefined)
    assertToken(
      token,
      callers.includes(token.run ? 'run tokens' : token.portal ? 'portal tokens' : 'event tokens'),
      c,
    )
  else if (!callers.includes(tenant ? 'tenant keys' : 'keys')) throw noEndpoint()
  const stream = c.req.param('stream')
  assertScopes(grant, route)
  if (!tenant || grant.revision === null)
    assertPrefix(grant, route, shows === 'streams by prefix' ? query.get('prefix') : stream)
  if (!tenant) return
  if (shows !== 'own data' && shows !== 'own webhook') throw noEndpoint()
  // Millrace's own streams contain real offsets
  if (stream?.startsWith('millrace.')) throw noEndpoint()
  if (stream !== undefined) assertReachesStream(grant, stream)
}

/**
 * Limits the request of a caller that is bound to a tenant to what the route `shows`.
 *
 * @throws NOT_FOUND if the webhook is another's or on a stream beyond the caller's reach, FORBIDDEN if the query names another tenant
 */
export async function keepToTenant(
  c: RouteContext,
  route: Route,
  query: URLSearchParams,
  db: Db,
): Promise<void> {
  const view = viewOf(c)
  const { tenant } = view
  if (tenant === null) return
  const owner = { tenant, streams: ownStreams(view)! }
  if (route.shows === 'own webhook' && !(await isWebhookOf(db, c.req.param('id') ?? '', owner)))
    throw noEndpoint()
  if (route.query?.tenant) query.set('tenant', ownTenant(view, single(query, 'tenant')) ?? tenant)
}

function assertToken({ stream, portal }: TokenClaims, isOpen: boolean, { req }: RouteContext): void {
  if (!isOpen || (portal?.readOnly === true && req.method !== 'GET'))
    throw new MillraceError('FORBIDDEN', 'this token does not give access to this endpoint')
  if (stream !== null && (req.param('stream') ?? stream) !== stream)
    throw new MillraceError('FORBIDDEN', `this token only gives access to the stream "${stream}"`)
}

function assertScopes(grant: Grant, { scopes }: Route): void {
  const scope = scopes.find((one) => !grant.scopes.includes(one))
  if (scope !== undefined) {
    const caller = grant.isAppLogin ? 'your login' : 'the API key'
    throw new MillraceError('FORBIDDEN', `${caller} lacks the scope "${scope}"`, { details: { scope } })
  }
}

/**
 * A key with a prefix and no tenant reaches nothing besides streams. Neither does a tenant's key that an earlier release has
 * stored, because its issuer relied on that.
 *
 * @param reached the stream of the request, or what the names of its streams begin with; undefined: the route has neither
 */
function assertPrefix({ streamPrefix }: Grant, route: Route, reached: string | null | undefined): void {
  if (streamPrefix === null || route.scopes.length === 0) return
  if (reached?.startsWith(streamPrefix) === true) return
  throw new MillraceError('FORBIDDEN', explainPrefix(streamPrefix, route, reached), {
    details: { streamPrefix },
  })
}

/** Why a key's `streamPrefix` refuses a request. The stream's name is only one of three causes. */
function explainPrefix(streamPrefix: string, { shows }: Route, reached: string | null | undefined): string {
  if (reached === undefined)
    return "an API key with a streamPrefix can't use this endpoint, for any stream: use a key without a streamPrefix. For a customer, that is a key with a `tenant` and `streams`"
  const limit = `the API key can only use streams that begin with "${streamPrefix}"`
  return shows === 'streams by prefix' ? `${limit}: pass that, or a longer prefix, as ?prefix=` : limit
}
