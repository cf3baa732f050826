import type { Context } from 'hono'
import { parseBody } from '../../api/parse-body.ts'
import type { tokenRoutes } from '../../api/routes/tokens.ts'
import { portalLinkBody, tokenBody } from '../../api/token.ts'
import { invalidInput } from '../../errors/millrace-error.ts'
import type { Granted } from '../access.ts'
import { readJsonObject } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { issuePortalLink, issueToken, type Issuer } from '../issue-token.ts'
import type { Handlers } from '../resource.ts'
import { isHttps } from '../session.ts'
import { ownTenant, viewOf } from '../tenant-view.ts'

/**
 * `POST /v1/tokens` for browsers that follow a stream, `POST /v1/portal-links` for customers. Neither is stored.
 */
export function tokenHandlers(options: AppOptions): Handlers<typeof tokenRoutes> {
  const { db, rootKey, ports, basePath = '' } = options
  return {
    async 'POST /v1/tokens'(c) {
      const given = parseBody(tokenBody, await readJsonObject(c.req.raw))
      const { stream = null, expiresInSeconds } = given
      const tenant = ownTenant(viewOf(c), given.tenant ?? null)
      if (stream === null && tenant === null) throw invalidInput('stream', 'or tenant must be given')
      return c.json(await issueToken(issuerOf(c), { stream, tenant }, expiresInSeconds), 201)
    },
    async 'POST /v1/portal-links'(c) {
      const body = parseBody(portalLinkBody, await readJsonObject(c.req.raw))
      const tenant = ownTenant(viewOf(c), body.tenant)
      const publicUrl = options.publicUrl ?? `${ownAddress(c)}${basePath}`
      return c.json(await issuePortalLink(issuerOf(c), { ...body, tenant }, publicUrl), 201)
    },
  }

  function issuerOf(c: object): Issuer {
    return { db, rootKey, clock: ports.clock, issuer: (c as Context<Granted>).get('subject') ?? 'root' }
  }
}

/** The address at which the request arrived. */
function ownAddress(c: Context): string {
  const { host } = new URL(c.req.url)
  return `${isHttps(c) ? 'https' : 'http'}://${host}`
}
