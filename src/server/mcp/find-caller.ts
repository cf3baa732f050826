import { bearerToken } from '../http/bearer-token.ts'
import type { Grant } from '../../admin/keys/api-key.ts'
import { findTenant } from '../../admin/keys/find-grant.ts'
import { assertTenant } from '../../base/names/labels.ts'
import type { Caller, McpParts } from './call.ts'
import type { Claims, TokenCheck } from './identity-provider.ts'
import type { OpenContext } from '../http/route-context.ts'

/** Finds out who sent a request; null: unknown. */
export type FindCaller = (c: OpenContext) => Promise<Caller | null>

/**
 * Accepts API keys, in a header or, for clients that can't send one, in the URL; and tokens of the operator's
 * identity provider.
 */
export function createFindCaller({ options, settings, gate }: McpParts): FindCaller {
  const { issuer, url: audience } = settings
  // the result, never the promise: on Workers, that belongs to its request
  let check: TokenCheck | undefined

  /** Loaded with the first token, because most agents use a key. */
  async function loadCheck(from: { issuer: string; audience: string }): Promise<TokenCheck> {
    const { createTokenCheck } = await import('./identity-provider.ts')
    return (check ??= createTokenCheck(from, options.ports))
  }

  async function byKey(key: string): Promise<Caller | null> {
    const found = await gate.identify(key)
    return found && { owner: found.grant.keyId ?? 'root', grant: found.grant, key }
  }

  /** Users of the identity provider may only read. Changing something requires a key. */
  async function byClaims(claims: Claims): Promise<Caller | null> {
    const { sub, scope, scp } = claims
    const scopes = [scope ?? scp ?? []].flat().flatMap((words) => String(words).split(' '))
    const limits = scopes.includes('read') ? await limitsOf(claims) : null
    return (
      limits && {
        owner: `user:${sub}`,
        grant: { keyId: null, scopes: ['read'], streamPrefix: null, ...limits },
        key: null,
      }
    )
  }

  /** What a user reaches; null: nothing, because the token names no tenant. */
  async function limitsOf(claims: Claims): Promise<Pick<Grant, 'tenant' | 'streams'> | null> {
    const { tenantClaim, tenantStreams } = settings
    if (tenantClaim === 'none') return { tenant: null }
    const name = claims[tenantClaim!]
    const tenant = isTenant(name) ? await findTenant(options.db, name) : null
    return tenant && { tenant, streams: tenantStreams }
  }

  return async (c) => {
    const inAddress = c.req.param('key')
    // the root key is too powerful to be part of a URL
    if (inAddress !== undefined) return inAddress.startsWith('mr_key_') ? byKey(inAddress) : null
    const token = bearerToken(c.req.header('authorization'))
    if (token === undefined) return null
    const caller = await byKey(token)
    if (caller !== null || issuer === null || audience === null) return caller
    const claimsOf = check ?? (await loadCheck({ issuer, audience }))
    const claims = await claimsOf(token)
    return claims && byClaims(claims)
  }
}

function isTenant(name: unknown): name is string {
  try {
    assertTenant(name)
    return true
  } catch {
    return false
  }
}
