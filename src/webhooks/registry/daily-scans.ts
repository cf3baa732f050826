import { sql, type SQL } from 'drizzle-orm'
import { belongsToEnvironment } from '../../postgres/db/environment.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'

/** How many rows each scan reads in one statement. */
const stepRows = 1_000

/**
 * Continues the scans that are due, and returns how many dead letters they have deleted: see
 * drizzle/functions/readers/continue_scans.sql. It does nothing in a database of another environment (W7).
 *
 * @param mayGoOn asked before each statement but the first
 */
export async function continueScans(db: Db, mayGoOn: () => boolean = () => true): Promise<number> {
  let removed = 0
  for (;;) {
    const [step] = await runQuery<{ removed: number; more: boolean }>(
      db,
      sql`select s.o_removed as removed, s.o_more as more
        from ${qualified(db, 'continue_scans')}(${stepRows}::integer) s where ${belongsToEnvironment(db)}`,
    )
    removed += step?.removed ?? 0
    if (step?.more !== true || !mayGoOn()) return removed
  }
}

/** An SQL condition: whether a scan is due that has something to read. */
export function scansAreDue({ tables }: Db): SQL {
  const { scans, deliveries, deliveryReceipts, failedEvents, formerUrls, readerStates, savedDeliveries } =
    tables
  return sql`exists (select from ${scans} s where s.due_at <= now() and case s.name
    when 'deliveries' then (select min(d.webhook_id) from ${deliveries} d) is not null
      or (select min(d.webhook_id) from ${savedDeliveries} d) is not null
    when 'failed events' then (select min(f.at) from ${failedEvents} f) is not null
    when 'receipts' then coalesce(
      (select min(r.webhook_id) from ${deliveryReceipts} r), (select min(u.webhook_id) from ${formerUrls} u)) is not null
    when 'readers' then (select min(r.stream_id) from ${readerStates} r) is not null
    else true end)`
}
