import type { Claim, ClaimRequest } from '../../../../src/webhooks/engine/claim/claim.ts'
import { createClaims } from '../../../../src/webhooks/engine/claim/small-claim.ts'
import { streamIdOf } from './customers.ts'
import type { World } from './world.ts'
import { keyIds } from '../../../support/encryption.ts'

/** The claim of a new forwarder with this position in `orders`, after a wake. */
export async function claimFrom(
  world: World,
  position: number,
  changes: Partial<ClaimRequest> = {},
): Promise<Claim> {
  const id = await streamIdOf(world)
  return createClaims(world.db)({
    scope: { streams: [id] },
    routed: new Map([[id, position]]),
    token: crypto.randomUUID(),
    leaseMs: 600_000,
    isShort: false,
    limit: 100,
    tenantLimit: 300,
    environment: null,
    keyIds,
    formatKeys: [],
    read: { events: 32, bytes: 1_000_000, positions: {} },
    ...changes,
  })
}
