import { sql, type SQL } from 'drizzle-orm'
import type { Stuck } from '../../base/api/stuck.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import { explainStuck, type FoundStuck } from './explain-stuck.ts'
import { readHeldUp } from './held-up.ts'

/** Listeners that keep up leave next to nothing, and a wake takes about 50 bytes. */
const leastUnreadMegabytes = 8

/**
 * Finds what only a person can move (O2): what was set aside, then other warnings, and then notes, each the oldest first. Two
 * statements, and up to two more to explain what was set aside. They write nothing.
 *
 * @param scan how many of each kind to check: see drizzle/functions/readers/stuck_work.sql
 * @param most how many to return
 */
export async function readStuck(db: Db, scan = 1_000, most = 20): Promise<Stuck[]> {
  const rows = await runQuery<FoundStuck>(
    db,
    sql`select s.o_kind as kind, s.o_name as name, s.o_what as what, s.o_needs as needs, s.o_count as count,
        ${isoText(sql`s.o_since`)} as since, s.o_example as example, s.o_is_chosen as "isChosen",
        s.o_kind = 'queue' and exists (select from ${db.tables.jobs} j
          where j.queue_id = (select q.id from ${db.tables.queues} q where q.name = s.o_name)) as "isConsumer"
      from (select * from ${qualified(db, 'stuck_work')}(${scan}::integer) union all ${unreadNotifications()}) s
      order by s.o_is_chosen, s.o_since nulls first, s.o_name, s.o_what limit ${most}::integer`,
  )
  const waits = rows.map((row) => explainStuck(row, row.count === scan))
  return [...(await readHeldUp(db, scan)), ...waits].slice(0, most)
}

/** Like a row of `stuck_work`. Before Postgres 17, the queue of NOTIFY has a fixed size. */
function unreadNotifications(): SQL {
  return sql`select 'database', current_database()::text, 'MB of notifications', 'listener', n.megabytes, null, null, false
    from (
      select (pg_notification_queue_usage() * coalesce(current_setting('max_notify_queue_pages', true), '1048576')::double precision
        * 0.008192::double precision)::integer as megabytes offset 0
    ) n where n.megabytes >= ${leastUnreadMegabytes}::integer`
}
