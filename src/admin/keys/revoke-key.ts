import { sql } from 'drizzle-orm'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { audited, type ByOption } from '../../events/streams/audit.ts'
import { staysWithin, type StreamLimits } from './stream-limits.ts'

/**
 * Deletes an API key. This also ends requests that are waiting with it, in every process, and the subscriptions of
 * agents that used it. Returns whether the key existed.
 *
 * @param options.tenant only if the key is bound to this tenant; null, the default: any key
 * @param options.within only if the key reaches no other streams; null, the default: any key
 */
export async function revokeKey(
  db: Db,
  id: string,
  {
    tenant = null,
    within = null,
    ...options
  }: TxOption & ByOption & { tenant?: string | null; within?: StreamLimits | null } = {},
): Promise<boolean> {
  const on = executorFor(db, options)
  const rows = await runQuery(
    on,
    sql`with gone as (
        delete from ${on.tables.apiKeys} k
        where k.id = ${id}::text and (${tenant}::text is null or k.tenant = ${tenant}::text)
          ${within === null ? sql`` : sql`and ${staysWithin(within)}`} returning k.id
      ), ended as (delete from ${on.tables.webhooks} w using gone g where w.owner = g.id returning w.id, w.stream_id, w.tenant)
      select pg_notify(${`${on.schema}.wake`}::text, 'k')::text as woken,
        ${audited(on, 'webhook.deleted', 'ended', options.by)} as audited
      from gone`,
  )
  return rows.length > 0
}
