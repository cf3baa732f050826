import { nothing } from '../../../base/api/bodies.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import type { tenantRoutes } from '../../../base/api/routes/tenants.ts'
import { tenantBody, type Tenant } from '../../../base/api/tenant.ts'
import { putTenant, resumeTenant, suspendTenant } from '../../../admin/tenants/change-tenant.ts'
import { eraseTenant } from '../../../admin/tenants/erase-tenant.ts'
import { previewErasure } from '../../../admin/tenants/preview-erasure.ts'
import { getTenant, listTenants } from '../../../admin/tenants/read-tenants.ts'
import { revokeLinks } from '../../../admin/tenants/revoke-links.ts'
import { readOptionalObject } from '../body.ts'
import type { Gate } from '../auth.ts'
import type { AppOptions } from '../context.ts'
import { integer, single } from '../query.ts'
import type { Handler, Handlers } from '../resource.ts'
import { actorWithUser } from '../actor.ts'
import type { Actor } from '../../../base/api/history.ts'

export function tenantHandlers(
  { db, ports, shutdown }: AppOptions,
  gate: Gate,
): Handlers<typeof tenantRoutes> {
  return {
    async 'GET /v1/tenants'(c, query) {
      return c.json(
        await listTenants(db, { cursor: single(query, 'cursor'), limit: integer(query, 'limit') }),
      )
    },
    'GET /v1/tenants/:tenant': async (c) => c.json(await getTenant(db, c.req.param('tenant'))),
    async 'PUT /v1/tenants/:tenant'(c) {
      const input = parseBody(tenantBody, await readOptionalObject(c.req.raw))
      return c.json(await putTenant(db, c.req.param('tenant'), input))
    },
    'GET /v1/tenants/:tenant/erasure-preview': async (c) =>
      c.json(await previewErasure(db, c.req.param('tenant'))),
    /**
     * Returns 200 when everything is deleted, or 202 if that takes too long for a request: then housekeeping continues.
     */
    async 'DELETE /v1/tenants/:tenant'(c) {
      const gone = c.req.raw.signal
      const signal = shutdown === undefined ? gone : AbortSignal.any([gone, shutdown])
      const erasure = await eraseTenant(db, c.req.param('tenant'), { clock: ports.clock, signal })
      gate.forget()
      return c.json(erasure, erasure.done ? 200 : 202)
    },
    'POST /v1/tenants/:tenant/suspend': act((tenant, by) =>
      suspendTenant(db, tenant, { clock: ports.clock, by }),
    ),
    'POST /v1/tenants/:tenant/resume': act((tenant, by) => resumeTenant(db, tenant, { by })),
    'POST /v1/tenants/:tenant/revoke-links': act((tenant) => revokeLinks(db, tenant).finally(gate.forget)),
  }
}

function act(run: (tenant: string, by: Actor) => Promise<Tenant>): Handler<string> {
  return async (c) => {
    parseBody(nothing, await readOptionalObject(c.req.raw))
    return c.json(await run(c.req.param('tenant') ?? '', actorWithUser(c)))
  }
}
