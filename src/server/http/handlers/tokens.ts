import { parseBody } from '../../../base/api/parse-body.ts'
import type { tokenRoutes } from '../../../base/api/routes/tokens.ts'
import { portalLinkBody } from '../../../base/api/token.ts'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { tenantField } from '../../../base/errors/tenant-or-all.ts'
import { readJsonObject } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { issuePortalLink, issueStreamToken, readNewToken, type Issuer } from '../issue-token.ts'
import { namedFormats } from '../portal-formats.ts'
import { publicUrlOf } from '../public-url.ts'
import { dbOf } from '../repeats.ts'
import type { Handlers } from '../resource.ts'
import { assertMayChoose, ownStream, ownTenant, viewOf } from '../tenant-view.ts'
import type { RouteContext } from '../route-context.ts'

/**
 * `POST /v1/tokens` for browsers that follow a stream, `POST /v1/portal-links` for customers.
 */
export function tokenHandlers(options: AppOptions): Handlers<typeof tokenRoutes> {
  return {
    async 'POST /v1/tokens'(c) {
      const given = readNewToken(await readJsonObject(c.req.raw))
      const tenant = tenantField(ownTenant(viewOf(c), given.tenant))
      ownStream(viewOf(c), given.stream)
      return c.json(await issueStreamToken(issuerOf(c, options), { ...given, ...tenant }), 201)
    },
    async 'POST /v1/portal-links'(c) {
      const body = parseBody(portalLinkBody, await readJsonObject(c.req.raw))
      const view = viewOf(c)
      const tenant = ownTenant(view, body.tenant)
      ownStream(view, body.stream)
      // the history would show a name that the customer has made up
      if (view.tenant !== null && typeof body.user === 'string')
        throw new MillraceError(
          'FORBIDDEN',
          'a key that is bound to a tenant cannot set user: leave it out',
          {
            details: { field: 'user' },
          },
        )
      for (const { name } of namedFormats(body))
        assertMayChoose(view, name, body.formats ? 'formats' : 'format')
      return c.json(
        await issuePortalLink(issuerOf(c, options), { ...body, tenant }, publicUrlOf(c.hono, options)),
        201,
      )
    },
  }
}

/** The caller of a request, as the issuer of a token. */
export function issuerOf(c: RouteContext, { db, rootKey, ports, formats }: AppOptions): Issuer {
  return { db: dbOf(c, db), rootKey, clock: ports.clock, formats, issuer: c.caller.subject }
}
