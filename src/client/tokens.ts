import type { CreatedToken, NewPortalLink, NewToken, PortalLink } from '../base/api/token.ts'
import { assertTenantOrAll } from '../base/errors/tenant-or-all.ts'
import { bodyOf } from './data.ts'
import { jsonOf, type Send } from './request.ts'
import type { CreateOptions } from './types.ts'

export type { CreatedToken, NewPortalLink, NewToken, PortalLink }

export async function createToken(
  send: Send,
  input: NewToken,
  options?: CreateOptions,
): Promise<CreatedToken> {
  assertTenantOrAll(input)
  return jsonOf(await send({ ...options, method: 'POST', path: '/v1/tokens', body: bodyOf(input) }))
}

export async function createPortalLink(
  send: Send,
  input: NewPortalLink,
  options?: CreateOptions,
): Promise<PortalLink> {
  return jsonOf(await send({ ...options, method: 'POST', path: '/v1/portal-links', body: bodyOf(input) }))
}
