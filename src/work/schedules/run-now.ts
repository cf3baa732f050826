import { sql } from 'drizzle-orm'
import { toDate, toNumber, toNumbers } from '../../postgres/db/decode.ts'
import { assertNoBatch } from '../../postgres/db/batch.ts'
import { retryWhileLocked } from '../../postgres/db/lock-retry.ts'
import { lockTimeout } from '../../postgres/db/lock-timeout.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import { runOnce } from '../../postgres/db/run-once.ts'
import { noSchedule, getSchedule } from './read-schedules.ts'
import { scheduleHeader } from '../queues/run-headers.ts'
import { dueAtHeader, sendStatement } from './targets.ts'

/** The result of {@link runNow}. */
export interface RanNow {
  /** The due time in the message: the database's time of the call. */
  dueAt: Date
  /** The offset of the event, or the id of the message. */
  number: number
}

/**
 * Sends the message of a schedule once, right now, even if the schedule is paused. Its due times don't change.
 *
 * @throws NOT_FOUND
 */
export async function runNow(db: Db, name: string, options: TxOption = {}): Promise<RanNow> {
  const on = executorFor(db, options)
  assertNoBatch(on, 'running a schedule')
  const schedule = await getSchedule(db, name, options)
  if (schedule === null) throw noSchedule(name)
  const { schedules } = on.tables
  const headers = sql`array[(select h.headers from header h)]`
  const { row } = await retryWhileLocked(on, options, { schedule: name }, (timeoutMs) =>
    runOnce<{ numbers: unknown; due_at: string }>(
      on,
      sql`with clock as materialized (
        select ${isoText(sql`clock_timestamp()`)} as due_at
      ), header as materialized (
        select json_build_object(${scheduleHeader}::text, ${name}::text, ${dueAtHeader}::text, c.due_at)::text as headers
        from clock c
      ), wanted as (
        select s.target, s.type, s.key, s.data::text as data from ${schedules} s
        where s.name = ${name} and s.target_kind = ${schedule.target.kind} and ${lockTimeout(timeoutMs)}
      ), sent as materialized (${sendStatement(on, schedule.target.kind, sql`wanted`, headers)})
      select sent.numbers, c.due_at from sent, clock c`,
    ),
  )
  if (row === undefined) throw noSchedule(name)
  const number = toNumber(toNumbers(row.numbers)[0])
  return { dueAt: toDate(row.due_at), number }
}
