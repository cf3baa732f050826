import { sql } from 'drizzle-orm'
import type { Calls } from '../../postgres/db/calls.ts'
import { retryWhileLocked } from '../../postgres/db/lock-retry.ts'
import { lockTimeout } from '../../postgres/db/lock-timeout.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import type { Schedule } from '../../work/schedules/schedule.ts'
import { invalidInput, isMillraceError } from '../../base/errors/millrace-error.ts'
import { assertTenantOrAll } from '../../base/errors/tenant-or-all.ts'
import { isObject } from '../../base/json/is-object.ts'
import { jsonTextOf } from '../../base/json/json-text-of.ts'
import { deleteSchedule } from '../../work/schedules/change-schedule.ts'
import { putSchedule } from '../../work/schedules/put-schedule.ts'
import { checkArrived, rejectedData } from './check-data.ts'
import { onlyOnEvents, type DeclaredJob } from '../lifecycle/declared.ts'
import type { JobSchedule } from './job-types.ts'
import { freeName, hasNameOf, severalSchedules, storedNamesOf, type StoredNames } from './schedule-names.ts'

interface PlainSchedules {
  schedule(
    names: StoredNames,
    stored: Parameters<typeof putSchedule>[2],
    options?: TxOption,
  ): Promise<Schedule>
  unschedule(name: string, options?: TxOption & { tenant?: string }): Promise<boolean>
}

export function scheduleCallsOf(job: DeclaredJob): Calls<PlainSchedules> {
  const target = { kind: 'queue', name: job.declaration.name } as const
  async function prepare(
    name: string,
    schedule: JobSchedule,
    options?: TxOption,
  ): Promise<Parameters<PlainSchedules['schedule']>> {
    if (job.needsEvent) throw onlyOnEvents(target.name)
    if (!isObject(schedule as unknown)) throw invalidInput('schedule', 'must be an object: `{ cron, data }`')
    const { data, ...rest } = schedule
    const stored = { ...rest, target, dataText: await checkedText(job, data) }
    // a schedule has no dedupe key, and fires once for each time
    job.assertKeys?.({ ...rest, dedupeKey: null }, () => JSON.parse(stored.dataText), '')
    return [await storedNamesOf(target.name, name, schedule.tenant ?? undefined), stored, options]
  }
  return {
    schedule: { options: 2, wakes: 'all', prepare },
    unschedule: { options: 1, wakes: 'nobody', skipsDeclarations: true },
  }
}

export function createJobSchedules(db: Db, job: string): PlainSchedules {
  return {
    async schedule(names, stored, options = {}) {
      async function put(): Promise<Schedule> {
        const { name, twin } = await freeName(executorFor(db, options), job, names)
        const schedule = await putSchedule(db, name, stored, options, true)
        if (twin !== undefined) await deleteSchedule(db, twin, options)
        return schedule
      }
      return put().catch((error: unknown) => {
        // another tenant may have taken the name just now
        if (names.tenant !== undefined && isMillraceError(error) && error.details.schedule) return put()
        throw error
      })
    },
    async unschedule(name, options = {}) {
      assertTenantOrAll(options)
      const on = executorFor(db, options)
      const { schedules: s } = on.tables
      const { tenant } = options
      const names = await storedNamesOf(job, name, tenant)
      const isOwn = sql`${hasNameOf(on, names)} and ${s.targetKind} = 'queue' and ${s.target} = ${job}::text
        and ${tenant === undefined ? sql`true` : sql`${s.tenant} = ${tenant}::text`}`
      const [row] = await retryWhileLocked(on, options, { schedule: names.usual, key: tenant }, (timeoutMs) =>
        runQuery<Record<'several' | 'deleted', boolean>>(
          on,
          sql`with several as (select from ${s} where ${isOwn} and ${tenant === undefined}::boolean offset 1 limit 1),
            gone as (delete from ${s} where ${isOwn} and not exists (select from several) and ${lockTimeout(timeoutMs)} returning 1)
            select exists (select from several) as several, exists (select from gone) as deleted`,
        ),
      )
      if (row!.several) throw severalSchedules()
      return row!.deleted
    },
  }
}

/** A schedule outlives versions of the schema, so its data is stored as given, and checked again for each run. */
async function checkedText({ input, declaration }: DeclaredJob, data: unknown): Promise<string> {
  const text = jsonTextOf(data ?? null, 'data')
  const checked = input && (await checkArrived(input, { data: JSON.parse(text) }))
  if (checked === undefined || !('problem' in checked)) return text
  throw rejectedData(declaration.name, checked)
}
