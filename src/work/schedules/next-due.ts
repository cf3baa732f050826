import { sql, type SQL } from 'drizzle-orm'
import { toDate, toDateOrNull } from '../../postgres/db/decode.ts'
import { belongsToEnvironment } from '../../postgres/db/environment.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'

/** When the next schedule is due, or the next retry of one that failed. All times are the database's. */
export interface NextDue {
  now: Date
  /** If it is in the past, it is due. Null: never. */
  at: Date | null
  /** Milliseconds from now, 0 or more: how long a local timer should wait. */
  inMs: number | null
  /** Whether this process can fire it (W7). */
  ours: boolean
}

/** @param after leaves out those that were due by this time */
export async function readDue(db: Executor, after?: Date): Promise<NextDue> {
  const [row] = await runQuery<{ now: unknown; at: unknown; ours: boolean }>(db, nextDueStatement(db, after))
  const now = toDate(row?.now)
  const at = toDateOrNull(row?.at)
  return { now, at, inMs: at && Math.max(0, at.getTime() - now.getTime()), ours: row?.ours === true }
}

export function nextDueStatement(db: Executor, after?: Date): SQL {
  return sql`select clock_timestamp() as now, ${belongsToEnvironment(db)} as ours, ${nextScheduleAt(db, after)} as at`
}

/** An SQL expression: when the next schedule is due. Reads the first entry of the index `schedules_due`. */
function nextScheduleAt({ tables: { schedules } }: Executor, after?: Date): SQL {
  const later = after && sql` and greatest(s.next_at, s.retry_at) > ${after.toISOString()}::timestamptz`
  return sql`(
    select greatest(s.next_at, s.retry_at) from ${schedules} s
    where not s.paused and s.next_at is not null${later}
    order by greatest(s.next_at, s.retry_at) limit 1)`
}
