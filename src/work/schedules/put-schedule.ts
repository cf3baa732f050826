import { sql, type SQL } from 'drizzle-orm'
import { assertNoBatch } from '../../postgres/db/batch.ts'
import { retryWhileLocked } from '../../postgres/db/lock-retry.ts'
import { withLockTimeout } from '../../postgres/db/lock-timeout.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { runQuery, translated } from '../../postgres/db/run.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { validateMessage } from '../queues/validate-message.ts'
import { assertTenant } from '../../base/names/labels.ts'
import { assertSharedName } from '../../base/names/names.ts'
import { validateEvent } from '../../events/streams/validate-event.ts'
import { scheduleColumns, toSchedule, wakeTimers } from './rows.ts'
import type { NewSchedule, Schedule, ScheduleTarget } from './schedule.ts'
import { loadCalendar, nextBoundary, validateTiming, type ValidTiming } from './timing.ts'
import { toDate } from '../../postgres/db/decode.ts'
import { isoText } from '../../postgres/db/sql-text.ts'

export const defaultCatchUp = 'last'

/**
 * Creates or updates a schedule. It first fires at the next due time. If an update doesn't change `cron`,
 * `timeZone` and `everyMs`, the schedule keeps its position, and missed times are still caught up on. So an app can
 * put its schedules at every start. Setting `paused` to false works like `resumeSchedule`. It never takes a schedule
 * away from a tenant.
 *
 * @param isOfJob for `job.schedule`, which never takes the schedule of another target. Other callers only can't
 *   take one away from a declared job
 * @throws INVALID_NAME, INVALID_INPUT, INVALID_JSON, JSON_TOO_DEEP; `details.field` names the field; CONFLICT
 */
export async function putSchedule(
  db: Db,
  name: string,
  schedule: NewSchedule,
  options: TxOption = {},
  isOfJob = false,
): Promise<Schedule> {
  assertSharedName('schedule', name)
  const on = executorFor(db, options)
  assertNoBatch(on, 'putting a schedule')
  await loadCalendar()
  const now = await databaseNow(on)
  const timing = validateTiming(schedule, now)
  const columns = { name, ...validate(schedule, timing, now), ...(isOfJob && { isOfJob }) }
  const { schedules } = on.tables
  const [row] = await retryWhileLocked(on, options, { schedule: name }, (timeoutMs) =>
    translated(
      on.drizzle
        .insert(schedules)
        .values({ ...columns, name: withLockTimeout(name, timeoutMs) })
        .onConflictDoUpdate({
          target: schedules.name,
          set: {
            ...columns,
            paused: schedule.paused ?? sql`${schedules.paused}`,
            nextAt: sql`case when ${keepsItsPlace(on, schedule.paused)} then ${schedules.nextAt} else excluded.next_at end`,
            revision: sql`gen_random_uuid()`,
            failures: 0,
            lastError: null,
            retryAt: null,
            updatedAt: sql`clock_timestamp()`,
          },
          setWhere: sql`(${isOfJob ? hasSameTarget(on) : takesNoJobsSchedule(on)}) and ${keepsItsTenant(on, schedule)}`,
        })
        .returning({ ...scheduleColumns(on), woken: wakeTimers(on) }),
    ),
  )
  if (row === undefined)
    throw new MillraceError(
      'CONFLICT',
      `the schedule "${name}" belongs to another tenant or target: choose another name`,
      {
        details: { schedule: name },
      },
    )
  const { woken: _, ...stored } = row
  return toSchedule(stored)
}

function hasSameTarget({ tables: { schedules: s } }: Executor): SQL {
  return sql`${s.targetKind} = excluded.target_kind and ${s.target} = excluded.target`
}

/** Only a call that leaves `tenant` out may change any tenant's schedule. A missing value is usually a login without its customer. */
function keepsItsTenant({ tables: { schedules: s } }: Executor, schedule: NewSchedule): SQL {
  return 'tenant' in schedule ? sql`(${s.tenant} is null or ${s.tenant} = excluded.tenant)` : sql`true`
}

/** A job's cron is named after the job, and its other schedules are named `JOB:NAME`. */
function takesNoJobsSchedule({ tables: { schedules: s, queues, jobs } }: Executor): SQL {
  return sql`(${s.targetKind} = excluded.target_kind and ${s.target} = excluded.target) or not exists (
    select from ${queues} q join ${jobs} j on j.queue_id = q.id
      where ${s.targetKind} = 'queue' and q.name = ${s.target} and j.retired_at is null
        and (${s.isOfJob} and starts_with(${s.name}, left(concat(q.name, ':'), 100))
          or ${s.name} = q.name and j.declaration ->> 'schedule' is not null))`
}

function keepsItsPlace(on: Executor, paused: boolean | undefined) {
  const { schedules: s } = on.tables
  return sql`(${s.cron} is not distinct from excluded.cron
    and ${s.timeZone} is not distinct from excluded.time_zone
    and ${s.everyMs} is not distinct from excluded.every_ms
    and not (${s.paused} and ${paused === false}::boolean))`
}

function validate(schedule: NewSchedule, timing: ValidTiming, now: Date) {
  const target = assertTarget(schedule.target)
  const message = validateContent(target.kind, schedule)
  return {
    ...timing,
    targetKind: target.kind,
    target: target.name,
    catchUp: assertCatchUp(schedule.catchUp ?? defaultCatchUp),
    type: message.type,
    key: message.key ?? null,
    ...tenantOf(schedule),
    data: message.dataText,
    paused: schedule.paused ?? false,
    nextAt: nextBoundary(timing, now),
  }
}

function tenantOf({ tenant, target }: NewSchedule): Pick<NewSchedule, 'tenant'> {
  if (tenant === undefined) return {}
  if (tenant === null) return { tenant }
  assertTenant(tenant)
  if (target.kind !== 'queue')
    throw invalidInput('tenant', 'can only be used if the target is a queue or job')
  return { tenant }
}

/** Uses the rules of the target, so that the message can also be sent. */
function validateContent(kind: ScheduleTarget['kind'], { type, key, dataText }: NewSchedule) {
  // TypeScript guarantees this, but over HTTP, the type can be anything: these rules report what is wrong.
  if (kind === 'stream') return validateEvent({ type: type as string, key, dataText })
  return validateMessage({ type, key, dataText })
}

function assertTarget(target: ScheduleTarget): ScheduleTarget {
  if (target?.kind !== 'stream' && target?.kind !== 'queue') {
    throw invalidInput('target', 'must be a stream or a queue, such as { kind: "queue", name: "reports" }')
  }
  assertSharedName(target.kind, target.name)
  return target
}

export function assertCatchUp<T extends string>(catchUp: T): T {
  if (!['all', 'last', 'none'].includes(catchUp)) throw invalidInput('catchUp', 'must be all, last or none')
  return catchUp
}

/** The database's time in whole milliseconds. It decides what is due (Q6). */
async function databaseNow(on: Executor): Promise<Date> {
  const [row] = await runQuery<{ now: unknown }>(on, sql`select ${isoText(sql`clock_timestamp()`)} as now`)
  return toDate(row?.now)
}
