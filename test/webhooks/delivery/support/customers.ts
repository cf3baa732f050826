import {
  claimWebhooks,
  tokensOfWorker,
  type Claim,
  type ClaimRequest,
  type ClaimScope,
} from '../../../../src/webhooks/engine/claim/claim.ts'
import { Routed } from '../../../../src/webhooks/engine/claim/routed.ts'
import type { World } from './world.ts'
import { keyIds } from '../../../support/encryption.ts'

/** So many webhooks with the ids `NAME1`, `NAME2` and so on. The other options are SQL, in which `n` is that number. */
interface Group {
  name: string
  count?: number
  stream?: string
  /** Default: the same as the webhook's id. */
  tenant?: string
}

function rowsOf({ name, count = 1, stream = `'orders'`, tenant = `'${name}' || n` }: Group): string {
  return `(select '${name}' || n as id, millrace.ensure_stream(${stream}) as stream_id, (${tenant})::text as tenant
    from generate_series(1, ${count}) n) g`
}

/** Adds webhooks at the end of their streams, without a wake or a row in the backlog. */
export async function addWebhooks(world: World, group: Group): Promise<void> {
  await world.sql(`insert into millrace.webhooks (id, stream_id, tenant, url, ordering, format, signature, state, max_attempts, timeout_ms, "offset")
    select g.*, 'https://' || g.id || '.example/', 'stream', 'standard', 'v1', 'active', 10, 1000, millrace.last_offset() from ${rowsOf(group)}`)
}

/** Adds an event for each webhook of the group, without a wake. */
export async function addEvents(world: World, group: Group): Promise<void> {
  await world.sql(`insert into millrace.events (stream_id, "offset", tenant, type, data, published_at)
    select g.stream_id, nextval('millrace.event_offset'), g.tenant, 'a', '1', now() from ${rowsOf(group)}`)
}

/** Gives webhooks back, as after all their deliveries. */
export async function finish(world: World, ids: string[]): Promise<void> {
  await world.sql(
    `update millrace.webhooks set "offset" = millrace.last_offset(), due_at = null, lease_token = null, lease_until = null where id = any ($1)`,
    [ids],
  )
}

/** The claims of a forwarder, with room for `limit` webhooks of each kind. */
export function createClaimer(world: World, limit: number, request: Partial<ClaimRequest> = {}) {
  const routed = new Routed()
  const newToken = tokensOfWorker()
  async function claim(
    scope: ClaimScope = { streams: 'all' },
    db = world.db,
  ): Promise<Claim & { ids: string[] }> {
    const lease = { token: newToken(), leaseMs: 600_000, limit, environment: null, keyIds }
    const claimed = await claimWebhooks(db, { scope, routed: routed.begin(), ...lease, ...request })
    routed.claimed(claimed.routed)
    return { ...claimed, ids: claimed.webhooks.map(({ id }) => id) }
  }
  /** Claims and finishes webhooks until nothing is left. Returns the ids of each claim. */
  async function work(first?: ClaimScope): Promise<string[][]> {
    const claims = []
    for (let scope = first; ; scope = undefined) {
      const { ids, more } = await claim(scope)
      claims.push(ids)
      await finish(world, ids)
      if (!more && ids.length === 0) return claims
    }
  }
  return { claim, work, reconnect: () => routed.doubt() }
}

/** The ids that one look of a drain leases. */
export async function claimAsDrain(
  world: World,
  limit: number,
  known: readonly string[] = keyIds,
): Promise<string[]> {
  await world.sql(`select millrace.refresh_backlog(null, '36 hours', '{}')`)
  const [row] = await world.sql<{ ids: string[] }>(
    `select o_ids as ids from millrace.claim_backlog(gen_random_uuid(), 600000, $1, 60000, $2, millrace.known_formats($2), '{}')`,
    [limit, known],
  )
  return row!.ids
}

export async function streamIdOf(world: World, name = 'orders'): Promise<number> {
  return (await world.sql<{ id: number }>('select millrace.ensure_stream($1) as id', [name]))[0]!.id
}
