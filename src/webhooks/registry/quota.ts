import { sql, type SQL } from 'drizzle-orm'
import type { WebhookPage } from '../../base/api/webhook.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'

type Quota = NonNullable<WebhookPage['quota']>

/**
 * How many webhooks a customer may have, and how many it has. One statement.
 *
 * @param most the limit on a stream for a tenant without its own
 */
export async function readQuota(on: Executor, stream: string, tenant: string, most: number): Promise<Quota> {
  const [row] = await runQuery<Quota>(
    on,
    sql`select q.o_max as max, q.o_used as used from ${qualified(on, 'webhook_quota')}(
      (select s.id from ${on.tables.streams} s where s.name = ${stream}::text), ${tenant}::text, ${most}::integer, false) q`,
  )
  return row!
}

/** An SQL expression for a tenant's `maxWebhooks`. */
export function ownLimit(on: Executor, tenant: string | null): SQL {
  return sql`(select t.max_webhooks from ${on.tables.tenants} t where t.name = ${tenant}::text)`
}
