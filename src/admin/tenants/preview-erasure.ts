import { sql } from 'drizzle-orm'
import { maxCountedEvents, type EventCount } from '../../base/api/event-count.ts'
import { assertTenant } from '../../base/names/labels.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { noTenant } from './tenant-view.ts'
import { traceOf } from './unknown-names.ts'

/**
 * Counts a tenant's events as its erasure does: without its webhooks' history and alerts. One statement, whose `any` and order
 * choose the index of tenants.
 *
 * @throws INVALID_INPUT; NOT_FOUND if nothing has this tenant
 */
export async function previewErasure(db: Db, tenant: string): Promise<EventCount> {
  assertTenant(tenant)
  const { events, streams } = db.tables
  const [row] = await runQuery<{ events: number }>(
    db,
    sql`select (select count(*)::integer from (
        select from ${events} e where e.tenant = any (array[${tenant}::text]) and e.stream_id <> all (array(
          select s.id from ${streams} s where s.name in ('millrace.audit'::text, 'millrace.webhooks'::text)))
        order by e.tenant limit ${maxCountedEvents}::integer) e) as events
      where exists (${traceOf(db, tenant)})`,
  )
  if (row === undefined) throw noTenant()
  return { events: row.events, capped: row.events === maxCountedEvents }
}
