import { sql, type SQL } from 'drizzle-orm'
import { toDate, toNumberOrNull } from '../../postgres/db/decode.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { describeError } from '../../base/errors/describe-error.ts'
import { isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { dueBoundaries } from './due-boundaries.ts'
import { fireSchedule } from './fire.ts'
import { readDue } from './next-due.ts'
import { noteFailure } from './note-failure.ts'
import { timingOf } from './rows.ts'
import type { CatchUp, ScheduleTarget } from './schedule.ts'
import { loadCalendar } from './timing.ts'

/** Pages are small, because the data of schedules isn't read. */
export const pageSize = 100
/** How many due schedules are compared for a page, so that its cost has a limit. */
const maxCompared = 50_000
/** Less than the six connections that a Cloudflare worker can have open. */
const concurrency = 4
/** The pause while a due schedule is locked. It is as long as the schedule is overdue, so it doubles. */
const whileLocked = { minMs: 50, maxMs: 1_000 }

/** Options of {@link tickSchedules}. */
export interface TickOptions {
  /**
   * The maximum number of schedules, for platforms that count requests: each needs one. Default: all that are due.
   */
  limit?: number
  /** Ends the tick after the schedules in progress. */
  signal?: AbortSignal
}

/** The result of {@link tickSchedules}. */
export interface Tick {
  /**
   * `idle`: nothing was due; `fired`: this process fired schedules, or found that others did; `foreign`: the
   * database belongs to another environment, and nothing fires (W7).
   */
  role: 'idle' | 'fired' | 'foreign'
  /** Messages sent. */
  fired: number
  /** Schedules that failed to fire. They are retried after 1 s, 2 s, 4 s … up to 60 s. */
  failed: number
  /** When to call this again, for a local timer; null: only after a schedule was put. */
  nextDueInMs: number | null
  /** Present if it has reached its `limit`, so that more may be due. */
  more?: true
}

/**
 * Fires all due schedules. Any number of processes can call this at any time: each due time fires only once (Q5).
 * They don't wait for each other, or for a transaction that changes a schedule, so neither delays other schedules. The
 * database's clock decides what is due (Q6). If nothing is due, this is a single query.
 *
 * @throws INVALID_INPUT; DATABASE_UNAVAILABLE and similar errors: whatever hasn't fired is still due
 */
export async function tickSchedules(
  db: Executor,
  ports: Pick<Ports, 'random' | 'log'>,
  options: TickOptions = {},
): Promise<Tick> {
  const { now, at, inMs, ours } = await readDue(db)
  if (!ours) return { role: 'foreign', fired: 0, failed: 0, nextDueInMs: null }
  if (at === null || at > now) return { role: 'idle', fired: 0, failed: 0, nextDueInMs: inMs }
  const counts = { fired: 0, failed: 0 }
  await loadCalendar()
  const ticking = { db, ports, asOf: now, counts, progressed: false }
  if (await fireAll(ticking, options)) return { role: 'fired', ...counts, nextDueInMs: 0, more: true }
  const next = await readDue(db)
  const isLocked =
    next.at !== null && next.at <= now && !ticking.progressed && options.signal?.aborted !== true
  const nextDueInMs = isLocked ? await pauseWhileLocked(ticking, next.at!) : next.inMs
  return { role: 'fired', ...counts, nextDueInMs }
}

/** If the transaction rolls back, it wakes nobody (N6). The pause ends early for other schedules. */
async function pauseWhileLocked({ db, asOf }: Ticking, dueAt: Date): Promise<number> {
  const pauseMs = Math.min(Math.max(asOf.getTime() - dueAt.getTime(), whileLocked.minMs), whileLocked.maxMs)
  return Math.min(pauseMs, (await readDue(db, asOf)).inMs ?? Infinity)
}

interface Ticking {
  db: Executor
  ports: Pick<Ports, 'random' | 'log'>
  /** Only fires what was due at the start, so that it ends even if schedules have very short intervals. */
  asOf: Date
  counts: { fired: number; failed: number }
  /** It has moved a schedule to its next due time. */
  progressed: boolean
}

/** Returns whether it has reached the limit. */
async function fireAll(ticking: Ticking, { limit = Infinity, signal }: TickOptions): Promise<boolean> {
  let left = limit
  for (; left > 0 && signal?.aborted !== true; left -= pageSize) {
    const size = Math.min(pageSize, left)
    const page = await readPage(ticking, size)
    const firing = shuffled(page, ticking.ports.random).values()
    const lane = async (): Promise<void> => {
      for (const due of firing) {
        if (signal?.aborted === true) return
        await fireOne(ticking, due)
      }
    }
    throwFirst(await Promise.allSettled(Array.from({ length: concurrency }, lane)))
    if (page.length < size) return false
  }
  return left <= 0
}

/** Processes that run at the same time start with different schedules, so that they share the work. */
function shuffled<Item>(items: readonly Item[], random: Ports['random']): Item[] {
  return items
    .map((item) => ({ item, at: random() }))
    .sort((a, b) => a.at - b.at)
    .map(({ item }) => item)
}

function throwFirst(results: PromiseSettledResult<void>[]): void {
  for (const result of results) if (result.status === 'rejected') throw result.reason
}

interface DueSchedule {
  name: string
  kind: ScheduleTarget['kind']
  target: string
  tenant: string | null
  cron: string | null
  time_zone: string | null
  every_ms: string | null
  catch_up: CatchUp
  revision: string
  next_at: unknown
}

/**
 * The targets take turns, so that one with many due schedules holds up no other (D4). Beyond `maxCompared`, that still
 * holds for the crons of jobs, and for what has just become due. Leaves out locked schedules, which would otherwise fill
 * every page.
 */
function readPage({ db, asOf }: Ticking, size: number): Promise<DueSchedule[]> {
  const { schedules, queues } = db.tables
  const dueAt = sql`greatest(s.next_at, s.retry_at)`
  const isDue = sql`not s.paused and s.next_at is not null and ${dueAt} <= ${asOf.toISOString()}::timestamptz`
  const due = (from: SQL): SQL => sql`select s.name, s.target, ${dueAt} as at from ${from} s where ${isDue}`
  // Postgres can't see these limits, so it takes the index even if it expects fewer rows
  const first = (count: number, order = sql``, lock = sql``): SQL =>
    sql`(${due(sql`${schedules}`)} order by at ${order} limit (select ${count}::integer) ${lock})`
  const unlocked = sql`for no key update skip locked`
  // the offset keeps Postgres on the primary key
  const named = (name: SQL, lock = sql``): SQL =>
    sql`lateral (select * from ${schedules} s where s.name = ${name} offset 0 ${lock})`
  return runQuery<DueSchedule>(
    db,
    sql`select s.name, s.target_kind as kind, s.target, s.tenant, s.cron, s.time_zone, s.every_ms::text, s.catch_up,
        s.revision::text, s.next_at
      from (
        select d.name from (
          select * from ${first(size, sql`asc`, unlocked)} o union ${first(pageSize, sql`desc`)}
          union select * from ${first(maxCompared)} o where o.target <> (select f.target from ${first(1)} f)
          union ${due(sql`${queues} q, ${named(sql`q.name`)}`)} and q.is_job
        ) d order by row_number() over (partition by d.target collate "C" order by d.at), d.at
      ) d, ${named(sql`d.name`, unlocked)} s
      where ${isDue} limit ${size}::integer`,
  )
}

async function fireOne(ticking: Ticking, row: DueSchedule): Promise<void> {
  try {
    const timing = timingOf({
      cron: row.cron,
      timeZone: row.time_zone,
      everyMs: toNumberOrNull(row.every_ms),
    })
    const due = dueBoundaries(timing, row.catch_up, toDate(row.next_at), ticking.asOf)
    const sent = await fireSchedule(ticking.db, {
      name: row.name,
      targetKind: row.kind,
      revision: row.revision,
      due,
    })
    if (sent?.length === 0 && due.fire.length > 0)
      ticking.ports.log.warn(
        { schedule: row.name, job: row.target, ...(row.tenant !== null && { tenant: row.tenant }) },
        'A schedule was skipped, because its previous run has not ended',
      )
    ticking.progressed ||= sent !== null
    ticking.counts.fired += sent?.length ?? 0
  } catch (error) {
    const failure = isMillraceError(error) ? error : unexpected(error)
    // The schedule isn't the cause, and the failure couldn't be saved.
    if (failure.code === 'DATABASE_UNAVAILABLE') throw failure
    ticking.counts.failed++
    ticking.ports.log.error({ schedule: row.name, err: failure }, 'A schedule could not fire')
    await noteFailure(ticking.db, row, failure)
  }
}

/** For example, a time zone that this runtime doesn't know. */
function unexpected(error: unknown): MillraceError {
  const message = `the next boundary could not be computed: ${describeError(error)}`
  return new MillraceError('INTERNAL', message, { cause: error })
}
