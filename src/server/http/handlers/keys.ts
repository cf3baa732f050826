import { keyBody, keyChangeBody } from '../../../base/api/bodies.ts'
import type { NewKey, Scope } from '../../../base/api/key.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import type { keyRoutes } from '../../../base/api/routes/keys.ts'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { assertTenantOrAll, tenantField } from '../../../base/errors/tenant-or-all.ts'
import type { Grant } from '../../../admin/keys/api-key.ts'
import { createKey } from '../../../admin/keys/create-key.ts'
import { versionOf } from '../../../admin/keys/find-changed.ts'
import { listKeys } from '../../../admin/keys/list-keys.ts'
import { revokeKey } from '../../../admin/keys/revoke-key.ts'
import { assertReachesStream } from '../../../admin/keys/stream-limits.ts'
import { noSuchKey, updateKey } from '../../../admin/keys/update-key.ts'
import type { Gate } from '../auth.ts'
import { readJsonObject } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { pageLimit, single } from '../query.ts'
import { dbOf } from '../repeats.ts'
import type { Handlers } from '../resource.ts'
import { ownTenant, viewOf, type View } from '../tenant-view.ts'
import { actorWithUser } from '../actor.ts'

export function keyHandlers({ db }: AppOptions, gate: Gate): Handlers<typeof keyRoutes> {
  return {
    async 'POST /v1/keys'(c) {
      const body = await readJsonObject(c.req.raw)
      assertTenantOrAll(body)
      const wanted = parseBody(keyBody, body)
      const { grant, subject } = c.caller
      assertOwnScopes(grant, wanted.scopes)
      // a key that was revoked or changed a moment ago in another process leaves none behind
      const by = subject === 'root' ? null : versionOf(subject, grant)
      return c.json(await createKey(dbOf(c, db), ownKey(viewOf(c), wanted), { by }), 201)
    },
    async 'GET /v1/keys'(c, query) {
      const ofTenant = tenantField(single(query, 'tenant'))
      assertTenantOrAll(ofTenant)
      const range = { after: single(query, 'cursor'), limit: pageLimit(query), ...ofTenant }
      return c.json(await listKeys(db, range, viewOf(c).limits))
    },
    async 'PATCH /v1/keys/:id'(c) {
      const change = parseBody(keyChangeBody, await readJsonObject(c.req.raw))
      assertOwnScopes(c.caller.grant, change.scopes ?? [])
      const key = await updateKey(db, c.req.param('id'), change, { by: actorWithUser(c) })
      gate.forget()
      return c.json(key)
    },
    async 'DELETE /v1/keys/:id'(c) {
      const { tenant, limits: within } = viewOf(c)
      if (!(await revokeKey(db, c.req.param('id'), { tenant, within, by: actorWithUser(c) })))
        throw noSuchKey()
      gate.forget()
      return c.body(null, 204)
    },
  }
}

/** A key can only pass on scopes that it has itself. */
function assertOwnScopes(grant: Grant, scopes: readonly Scope[]): void {
  const scope = scopes.find((one) => !grant.scopes.includes(one))
  if (scope === undefined) return
  const problem = `a key can only give others its own scopes, and "${scope}" is not one of them`
  throw new MillraceError('FORBIDDEN', problem, { details: { scope } })
}

/** A tenant's key creates keys for its own tenant and streams, or for fewer streams. */
function ownKey(view: View, wanted: NewKey): NewKey {
  const { limits } = view
  if (limits === null) return wanted
  const own = { ...wanted, ...tenantField(ownTenant(view, wanted.tenant)) }
  const { streams = null, streamPrefix = null } = wanted
  if (streams === null && streamPrefix === null)
    return { ...own, streams: limits.streams ?? null, streamPrefix: limits.streamPrefix }
  if (streamPrefix !== null && limits.streams)
    throw new MillraceError(
      'FORBIDDEN',
      'a key that names its streams cannot set streamPrefix: pass streams',
      {
        details: { field: 'streamPrefix' },
      },
    )
  for (const stream of streams ?? [streamPrefix!]) assertReachesStream(limits, stream)
  return own
}
