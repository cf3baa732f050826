import { sessionBody } from '../../../base/api/bodies.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import type { sessionRoutes } from '../../../base/api/routes/sessions.ts'
import { invalidInput, MillraceError } from '../../../base/errors/millrace-error.ts'
import type { Grant } from '../../../admin/keys/api-key.ts'
import { deleteSessions, storeSession } from '../../../admin/keys/stored-sessions.ts'
import type { Gate } from '../auth.ts'
import { readJsonObject } from '../body.ts'
import type { AppOptions } from '../context.ts'
import type { Handlers } from '../resource.ts'
import {
  assertOwnPage,
  beginSession,
  endSession,
  isLoginCode,
  readSessions,
  type SessionRules,
} from '../session.ts'

export function sessionHandlers(options: AppOptions, gate: Gate): Handlers<typeof sessionRoutes> {
  const { db, rootKey, basePath, publicUrl, ports } = options
  const rulesNow = (): SessionRules => ({ rootKey, basePath, publicUrl, now: ports.clock.date().getTime() })
  return {
    'POST /v1/session': async (c) => {
      assertOwnPage(c.hono, options)
      const rules = rulesNow()
      const { subject, grant } = await identify(await readJsonObject(c.req.raw), gate, rules)
      await beginSession(c.hono, { subject, hash: await storeSession(db) }, rules)
      return c.json(shown(grant))
    },
    'GET /v1/session': (c) => c.json(shown(c.caller.grant)),
    'DELETE /v1/session': async (c) => {
      assertOwnPage(c.hono, options)
      const hashes = (await readSessions(c.hono, rulesNow())).map(({ hash }) => hash)
      if (hashes.length > 0 && (await deleteSessions(db, hashes))) gate.forget()
      endSession(c.hono, options)
      return c.body(null, 204)
    },
  }
}

/** Everything except the tenant's secret, and who created a token. */
function shown({ keyName, scopes, streams = null, streamPrefix, tenant, token, isAppLogin }: Grant): object {
  const grant = { scopes, streams, streamPrefix, tenant: tenant === null ? null : tenant.name }
  if (isAppLogin) return { ...grant, appLogin: true }
  // the operator may have named a customer's key, and the customer only sees such names in the list of keys
  if (token === undefined) return tenant === null || scopes.includes('manage') ? { ...grant, keyName } : grant
  const { stream, until, portal } = token
  return { ...grant, stream, expiresAt: new Date(until).toISOString(), ...(portal && { portal }) }
}

/** @throws INVALID_INPUT, UNAUTHORIZED */
async function identify(body: object, gate: Gate, rules: SessionRules) {
  const { key, code } = parseBody(sessionBody, body)
  if ((key === undefined) === (code === undefined)) throw invalidInput('key', 'or code is required, not both')
  // a login code is signed with the root key, and gives the same access
  const meant = key ?? ((await isLoginCode(code ?? '', rules)) ? rules.rootKey : undefined)
  if (meant === undefined) throw new MillraceError('UNAUTHORIZED', 'the link has expired')
  const found = await gate.identify(meant)
  if (found === null) throw new MillraceError('UNAUTHORIZED', 'the API key is not valid')
  return found
}
