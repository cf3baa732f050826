import type { CreatedToken, NewPortalLink, NewToken, PortalLink } from '../base/api/token.ts'
import { assertTenantOrAll } from '../base/errors/tenant-or-all.ts'
import { bodyOf } from './data.ts'
import { jsonOf, type Send } from './request.ts'
import type { CreateOptions } from './types.ts'

export type { CreatedToken, NewPortalLink, NewToken, PortalLink }

export async function createToken(
  send: Send,
  input: NewToken,
  options: CreateOptions = {},
): Promise<CreatedToken> {
  assertTenantOrAll(input)
  const { signal, idempotencyKey } = options
  return jsonOf(
    await send({ method: 'POST', path: '/v1/tokens', body: bodyOf(input), signal, idempotencyKey }),
  )
}

export async function createPortalLink(
  send: Send,
  input: NewPortalLink,
  { signal, idempotencyKey }: CreateOptions = {},
): Promise<PortalLink> {
  return jsonOf(
    await send({ method: 'POST', path: '/v1/portal-links', body: bodyOf(input), signal, idempotencyKey }),
  )
}
