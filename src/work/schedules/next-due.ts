import { sql, type SQL } from 'drizzle-orm'
import { toDate, toDateOrNull } from '../../postgres/db/decode.ts'
import { belongsToEnvironment } from '../../postgres/db/environment.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'

/** When something is due, for a timer. */
export interface NextDue {
  /** By the database's clock. If it is in the past, it is due. */
  at: Date
  /** Milliseconds from now by the database's clock, 0 or more: how long a local timer should wait. */
  inMs: number
}

/**
 * When the next schedule is due, or the next retry of one that failed; null: never.
 *
 * @param after leaves out those that were due by this time
 */
export async function nextDueAt(db: Executor, after?: Date): Promise<NextDue | null> {
  const { at, now } = await readDue(db, after)
  return at === null ? null : { at, inMs: Math.max(0, at.getTime() - now.getTime()) }
}

/** The database's time, when the next schedule is due, and whether this process can fire it (W7). */
export async function readDue(
  db: Executor,
  after?: Date,
): Promise<{ now: Date; at: Date | null; ours: boolean }> {
  const [row] = await runQuery<{ now: unknown; at: unknown; ours: boolean }>(db, nextDueStatement(db, after))
  return { now: toDate(row?.now), at: toDateOrNull(row?.at), ours: row?.ours === true }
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
