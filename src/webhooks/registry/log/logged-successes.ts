import { sql, type SQL } from 'drizzle-orm'
import type { Db } from '../../../postgres/db/port.ts'
import { qualified } from '../../../postgres/db/run.ts'

/** The most entries in one row: see drizzle/functions/webhooks/write_receipts.sql. */
export const perRow: number = 1_000
/** How many receipts a page looks at, however long the history is. It then takes the rest of a flush, and one more. */
const perPage = 500

/** The part of webhook `w`'s deliveries that succeeded at once, which one page of its log looks at. */
export interface SuccessWindow {
  /** An SQL expression: the window is complete back to this time; null: nothing is older. */
  edge: SQL
  /** An SQL condition on the row `s` of `delivery_receipts`. It can use `page.edge`. */
  rows: SQL
}

/** For a page that lists no successes. */
export const noSuccesses: SuccessWindow = { edge: sql`null::timestamptz`, rows: sql`false` }

/** All successes of one event. */
export function successesOf(db: Db, offset: SQL): SuccessWindow {
  return {
    edge: noSuccesses.edge,
    rows: sql`s.bin = any (${qualified(db, 'receipt_bins')}(${offset})) and ${offset} between s.first_offset and s.last_offset`,
  }
}

/**
 * The newest successes before a time. A delivery ends before its row is written, but after the flush before the previous one.
 * So two flushes after that time can have some of them.
 */
export function successesBefore({ tables: { deliveryReceipts } }: Db, before: SQL): SuccessWindow {
  const next = (condition: SQL): SQL =>
    sql`(select r.at from ${deliveryReceipts} r where r.webhook_id = w.id and ${condition} order by r.at limit 1)`
  return {
    // the first flush before the one that has filled the page
    edge: sql`(select r.at from ${deliveryReceipts} r where r.webhook_id = w.id and r.at < (
        select n.at from (
          select n.at, sum(n.count) over (order by n.at desc rows unbounded preceding) as seen from (
            select r.at, r.count from ${deliveryReceipts} r where r.webhook_id = w.id and r.at < ${before}
            order by r.at desc limit ${perPage}::integer) n) n
        where n.seen >= ${perPage}::bigint order by n.at desc limit 1)
      order by r.at desc limit 1)`,
    rows: sql`s.at between coalesce(page.edge, '-infinity') and coalesce(${next(sql`r.at > ${next(sql`r.at >= ${before}`)}`)}, 'infinity')`,
  }
}

/** The successes in a window, with the columns of the log of attempts. The table `successes` has about 1,000 of a webhook at most. */
export function loggedSuccesses({ tables }: Db, window: SuccessWindow): SQL {
  return sql`select s.id * ${perRow}::integer + n.position - 1, (n.entry ->> 0)::bigint, 1,
      s.at - (n.entry ->> 3)::double precision * interval '1 millisecond', (n.entry ->> 2)::integer, 'delivered',
      (n.entry ->> 1)::integer, null, null, s.worker, true, s.at, n.entry ->> 4 is not null, null, s.is_receipt
    from (
      select s.id, s.at, s.entries, s.worker, true as is_receipt from ${tables.deliveryReceipts} s
        where s.webhook_id = w.id and s.attempt is null and ${window.rows}
      union all
      select s.id, s.at, s.entries, s.worker, false from ${tables.successes} s where s.webhook_id = w.id) s
    cross join lateral json_array_elements(s.entries::json) with ordinality as n (entry, position)`
}
