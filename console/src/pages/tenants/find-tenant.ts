import { client, type Tenant } from '../../api.ts'
import { unlessMissing } from '../../parts/unless-missing.ts'

/**
 * Returns a tenant; null: it only has events or runs, so it isn't registered. Call it before a request that would
 * register an erased tenant anew.
 *
 * @throws NOT_FOUND if nothing has this tenant
 */
export async function findTenant(name: string, signal?: AbortSignal): Promise<Tenant | null> {
  const found = await unlessMissing(client.tenants.get(name, { signal }))
  if (found === null) await client.tenants.previewErasure(name, { signal })
  return found
}
