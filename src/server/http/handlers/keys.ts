import { keyBody } from '../../../base/api/bodies.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import type { keyRoutes } from '../../../base/api/routes/keys.ts'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { createKey } from '../../../admin/keys/create-key.ts'
import { listKeys } from '../../../admin/keys/list-keys.ts'
import { revokeKey } from '../../../admin/keys/revoke-key.ts'
import type { Gate } from '../auth.ts'
import { readJsonObject } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { pageLimit, single } from '../query.ts'
import { dbOf } from '../repeats.ts'
import type { Handler, Handlers } from '../resource.ts'
import { ownTenant, viewOf } from '../tenant-view.ts'
import { actorOf } from '../actor.ts'

export function keyHandlers(options: AppOptions, gate: Gate): Handlers<typeof keyRoutes> {
  return {
    'POST /v1/keys': create(options),
    'GET /v1/keys': list(options),
    'DELETE /v1/keys/:id': revoke(options, gate),
  }
}

/** A key can only create keys with scopes that it has itself. */
function create({ db }: AppOptions): Handler<'POST /v1/keys'> {
  return async (c) => {
    const wanted = parseBody(keyBody, await readJsonObject(c.req.raw))
    const own = c.caller.grant.scopes
    const scope = wanted.scopes.find((one) => !own.includes(one))
    if (scope !== undefined) {
      throw new MillraceError(
        'FORBIDDEN',
        `a key can only create keys with its own scopes, and "${scope}" is not one of them`,
        {
          details: { scope },
        },
      )
    }
    const tenant = ownTenant(viewOf(c), wanted.tenant)
    const subject = c.caller.subject
    // a key that was revoked a moment ago in another process leaves none behind
    const by = subject === 'root' ? null : subject
    return c.json(await createKey(dbOf(c, db), { ...wanted, tenant }, { by }), 201)
  }
}

function list({ db }: AppOptions): Handler<'GET /v1/keys'> {
  return async (c, query) => {
    const tenant = single(query, 'tenant')
    return c.json(await listKeys(db, { after: single(query, 'cursor'), limit: pageLimit(query), tenant }))
  }
}

function revoke({ db }: AppOptions, gate: Gate): Handler<'DELETE /v1/keys/:id'> {
  return async (c) => {
    if (!(await revokeKey(db, c.req.param('id'), { tenant: viewOf(c).tenant, by: actorOf(c) })))
      throw new MillraceError('NOT_FOUND', 'there is no API key with this id')
    gate.forget()
    return c.body(null, 204)
  }
}
