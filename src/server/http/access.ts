import type { Context, MiddlewareHandler } from 'hono'
import type { Scope } from '../../base/api/key.ts'
import type { Route } from '../../base/api/routes/route.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Grant, TokenClaims } from '../../admin/keys/api-key.ts'
import type { Owner } from '../../webhooks/registry/is-webhook-of.ts'
import type { WatchKey } from './key-watch.ts'
import type { Places } from './places.ts'

/** The context variables in which the middleware stores the access of a request's key. */
export interface Granted {
  Variables: {
    /** Whose request it is: `root`, or the hash of the API key. */
    subject?: string
    places?: Places
    watchKey?: WatchKey
    grant?: Grant
    /** Set if the path didn't look as if it needed a key. */
    skippedGate?: MiddlewareHandler<Granted>
    isWebhookOf?: (id: string, owner: Owner) => Promise<boolean>
  }
}

/** The access of the request's key; undefined: the endpoint is open to everyone. */
export function grantOf(c: object): Grant | undefined {
  return (c as Context<Granted>).get('grant')
}

/**
 * Throws unless the request's key gives access to the route, and to the webhook in its path. Endpoints without a
 * key are open to everyone.
 *
 * @throws FORBIDDEN; NOT_FOUND for a key that is bound to a tenant, if the resource isn't the tenant's
 */
export async function assertAccess(context: object, { callers, scopes }: Route, path: string): Promise<void> {
  const c = context as Context<Granted>
  const grant = grantOf(c)
  if (grant === undefined || callers === 'everyone') return
  const { token } = grant
  const tenant = grant.tenant?.name
  if (token !== undefined)
    assertToken(
      token,
      callers.includes(token.run ? 'run tokens' : token.portal ? 'portal tokens' : 'event tokens'),
      c,
    )
  else if (!callers.includes(tenant === undefined ? 'keys' : 'tenant keys')) throw nothingThere()
  if (scopes.length > 0) assertScopes(c, grant, scopes, path)
  if (tenant === undefined) return
  // Millrace's own streams contain real offsets
  if (c.req.param('stream')?.startsWith('millrace.')) throw nothingThere()
  const webhook = path.startsWith('/v1/webhooks/') ? c.req.param('id') : undefined
  const owner = { tenant, stream: token?.stream ?? null }
  if (webhook !== undefined && !(await c.get('isWebhookOf')?.(webhook, owner))) throw nothingThere()
}

function assertToken({ stream, portal }: TokenClaims, isOpen: boolean, { req }: Context): void {
  if (!isOpen || (portal?.readOnly === true && req.method !== 'GET'))
    throw new MillraceError('FORBIDDEN', 'this token does not give access to this endpoint')
  if (stream !== null && (req.param('stream') ?? stream) !== stream)
    throw new MillraceError('FORBIDDEN', `this token only gives access to the stream "${stream}"`)
}

function nothingThere(): MillraceError {
  return new MillraceError('NOT_FOUND', 'there is no such endpoint: check the URL')
}

function assertScopes(c: Context<Granted>, grant: Grant, scopes: readonly Scope[], path: string): void {
  const scope = scopes.find((one) => !grant.scopes.includes(one))
  if (scope !== undefined) {
    const caller = grant.isAppLogin ? 'your login' : 'the API key'
    throw new MillraceError('FORBIDDEN', `${caller} lacks the scope "${scope}"`, { details: { scope } })
  }
  const { streamPrefix } = grant
  if (streamPrefix === null) return
  const reached = path === '/v1/streams' ? c.req.query('prefix') : c.req.param('stream')
  if (reached?.startsWith(streamPrefix) !== true) {
    throw new MillraceError(
      'FORBIDDEN',
      `the API key can only use streams that begin with "${streamPrefix}"`,
      {
        details: { streamPrefix },
      },
    )
  }
}
