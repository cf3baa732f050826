import { sql, type SQL } from 'drizzle-orm'
import type { Db, Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { storedEvents } from './stored-events.ts'

/**
 * An SQL condition: whether a tenant has events, webhooks or consumers on the stream `s`. Otherwise, the stream doesn't
 * exist for the tenant's keys, because its name may tell something about others.
 */
export function isUsedBy(on: Executor, tenant: string): SQL<boolean> {
  const { offsets, webhooks } = on.tables
  return sql`(exists (select from ${storedEvents(on)} and e.tenant = ${tenant}::text)
    or exists (select from ${webhooks} w where w.tenant = ${tenant}::text and w.stream_id = s.id)
    or exists (select from ${offsets} o where o.tenant = ${tenant}::text and o.stream_id = s.id))`
}

/** Whether a tenant uses a stream, see {@link isUsedBy}. One statement. */
export async function usesStream(db: Db, stream: string, tenant: string): Promise<boolean> {
  const rows = await runQuery(
    db,
    sql`select 1 as found from ${db.tables.streams} s where s.name = ${stream}::text and ${isUsedBy(db, tenant)}`,
  )
  return rows.length > 0
}
