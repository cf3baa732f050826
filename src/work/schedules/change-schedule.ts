import { and, eq, sql } from 'drizzle-orm'
import { toDate } from '../../postgres/db/decode.ts'
import { assertNoBatch } from '../../postgres/db/batch.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import { retryWhileLocked } from '../../postgres/db/lock-retry.ts'
import { lockTimeout, type LockTimeout } from '../../postgres/db/lock-timeout.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { translated } from '../../postgres/db/run.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { noSchedule } from './read-schedules.ts'
import { scheduleColumns, timingOf, toSchedule, wakeTimers } from './rows.ts'
import type { Schedule } from './schedule.ts'
import { loadCalendar, nextBoundary } from './timing.ts'

/** Deletes a schedule, but not what it has sent. Returns whether it existed. */
export async function deleteSchedule(db: Db, name: string, options: TxOption = {}): Promise<boolean> {
  const on = executorFor(db, options)
  const { schedules } = on.tables
  const rows = await retryWhileLocked(on, options, { schedule: name }, (timeoutMs) =>
    translated(
      on.drizzle
        .delete(schedules)
        .where(and(eq(schedules.name, name), lockTimeout(timeoutMs)))
        .returning({ name: schedules.name }),
    ),
  )
  return rows.length === 1
}

/**
 * Pauses a schedule until it is resumed. Due times that haven't fired yet are skipped.
 *
 * @throws NOT_FOUND
 */
export async function pauseSchedule(db: Db, name: string, options: TxOption = {}): Promise<Schedule> {
  const on = executorFor(db, options)
  const { schedules } = on.tables
  const [row] = await retryWhileLocked(on, options, { schedule: name }, (timeoutMs) =>
    translated(
      on.drizzle
        .update(schedules)
        .set({ paused: true, revision: sql`gen_random_uuid()`, updatedAt: sql`clock_timestamp()` })
        .where(and(eq(schedules.name, name), lockTimeout(timeoutMs)))
        .returning(scheduleColumns(on)),
    ),
  )
  if (row === undefined) throw noSchedule(name)
  return toSchedule(row)
}

/** Only retries if somebody changes the schedule between two statements. */
const maxTries = 10

/**
 * Resumes a paused schedule with its next due time. Due times during the pause are skipped. Has no effect if the
 * schedule isn't paused.
 *
 * @throws NOT_FOUND; DATABASE_BUSY if others keep changing it
 */
export async function resumeSchedule(db: Db, name: string, options: TxOption = {}): Promise<Schedule> {
  const on = executorFor(db, options)
  assertNoBatch(on, 'resuming a schedule')
  await loadCalendar()
  for (let attempt = 0; attempt < maxTries; attempt++) {
    const current = await readWithClock(on, name)
    if (current === undefined) throw noSchedule(name)
    if (!current.schedule.paused) return current.schedule
    const nextAt = nextBoundary(timingOf(current.schedule), current.now)
    const resumed = await retryWhileLocked(on, options, { schedule: name }, (timeoutMs) =>
      resumeAt(on, name, current.revision, nextAt, timeoutMs),
    )
    if (resumed !== undefined) return resumed
  }
  throw new MillraceError('DATABASE_BUSY', `the schedule "${name}" is being changed by another request`)
}

async function readWithClock(on: Executor, name: string) {
  const { schedules } = on.tables
  const [row] = await translated(
    on.drizzle
      .select({
        ...scheduleColumns(on),
        revision: schedules.revision,
        now: isoText(sql`clock_timestamp()`),
      })
      .from(schedules)
      .where(eq(schedules.name, name)),
  )
  if (row === undefined) return undefined
  const { revision, now, ...rest } = row
  return { schedule: toSchedule(rest), revision, now: toDate(now) }
}

async function resumeAt(
  on: Executor,
  name: string,
  revision: string,
  nextAt: Date | null,
  timeoutMs: LockTimeout,
): Promise<Schedule | undefined> {
  const { schedules } = on.tables
  const [row] = await translated(
    on.drizzle
      .update(schedules)
      .set({
        paused: false,
        nextAt,
        revision: sql`gen_random_uuid()`,
        failures: 0,
        lastError: null,
        retryAt: null,
        updatedAt: sql`clock_timestamp()`,
      })
      .where(
        and(eq(schedules.name, name), eq(schedules.revision, sql`${revision}::uuid`), lockTimeout(timeoutMs)),
      )
      .returning({ ...scheduleColumns(on), woken: wakeTimers(on) }),
  )
  if (row === undefined) return undefined
  const { woken: _, ...stored } = row
  return toSchedule(stored)
}
