// `allTenants`, with which a webhook says that it is meant to get every customer's events.
import { sql, type SQL } from 'drizzle-orm'
import type { WebhookInput } from '../../base/api/webhook.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { streamHasTenants } from '../../events/streams/has-tenants.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'

/** An SQL condition: the new webhook would get all customers' events, and doesn't say so. */
export function lacksAllTenants(
  on: Executor,
  { stream, tenant, allTenants }: Pick<WebhookInput, 'stream' | 'tenant' | 'allTenants'>,
): SQL {
  return tenant !== undefined || allTenants ? sql`false` : streamHasTenants(on, stream)
}

/**
 * For an update with `allTenants`. One statement. A webhook's tenant never changes, so the answer still holds for the update.
 *
 * @throws INVALID_INPUT if the webhook has a tenant
 */
export async function assertWithoutTenant(on: Executor, id: string): Promise<void> {
  const rows = await runQuery(
    on,
    sql`select 1 as found from ${on.tables.webhooks} w where w.id = ${id}::text and w.tenant is not null`,
  )
  if (rows.length > 0)
    throw invalidInput(
      'allTenants',
      'cannot be set, because the webhook has a tenant: create another webhook',
    )
}
