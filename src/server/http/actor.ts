import type { Grant } from '../../admin/keys/api-key.ts'
import type { Actor } from '../../base/api/history.ts'

/** Who makes a request, for `millrace.audit`. Only an agent has an `owner`. */
export function actorOf({ caller: { grant, owner } }: { caller: { grant: Grant; owner?: string } }): Actor {
  const kind = grant.token?.portal ? 'portal' : grant.keyName === undefined ? 'login' : 'key'
  return {
    kind,
    name: grant.token?.portal?.user ?? grant.keyName ?? owner ?? null,
    isCustomer: Boolean(grant.tenant),
  }
}
