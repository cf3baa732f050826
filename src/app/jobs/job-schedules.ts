import { inArray, sql } from 'drizzle-orm'
import { assertNoBatch } from '../../postgres/db/batch.ts'
import type { Calls } from '../../postgres/db/calls.ts'
import { retryWhileLocked } from '../../postgres/db/lock-retry.ts'
import { lockTimeout } from '../../postgres/db/lock-timeout.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { translated } from '../../postgres/db/run.ts'
import { sha256Hex } from '../../postgres/db/sha256-hex.ts'
import type { Schedule } from '../../work/schedules/schedule.ts'
import { assertFields } from '../../base/errors/assert.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { isObject } from '../../base/json/is-object.ts'
import { jsonTextOf } from '../../base/json/json-text-of.ts'
import { putSchedule } from '../../work/schedules/put-schedule.ts'
import { assertLabel } from '../../base/names/labels.ts'
import { checkArrived, rejectedData } from './check-data.ts'
import { onlyOnEvents, type DeclaredJob } from '../lifecycle/declared.ts'
import type { JobSchedule } from './job-types.ts'

const scheduleFields = {
  ...{ cron: true, timeZone: true, everyMs: true, catchUp: true },
  ...{ data: true, key: true, tenant: true, paused: true },
} as const satisfies Record<keyof JobSchedule, true>

/** The usual name of a schedule, and the one that it gets if another target has that. */
type StoredNames = [usual: string, spare: string]

interface PlainSchedules {
  schedule(
    names: StoredNames,
    stored: Parameters<typeof putSchedule>[2],
    options?: TxOption,
  ): Promise<Schedule>
  unschedule(name: string, options?: TxOption): Promise<boolean>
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
    assertFields(schedule, scheduleFields)
    const { data, ...rest } = schedule
    const stored = { ...rest, target, dataText: await checkedText(job, data) }
    // a schedule has no dedupe key, and fires once for each time
    job.warnings?.checkSent?.({ key: schedule.key, dedupeKey: null })
    return [await storedNamesOf(target.name, name), stored, options]
  }
  return {
    schedule: { options: 2, wakes: 'all', prepare },
    unschedule: { options: 1, wakes: 'nobody', skipsDeclarations: true },
  }
}

export function createJobSchedules(db: Db, job: string): PlainSchedules {
  return {
    async schedule(names, stored, options = {}) {
      return putSchedule(db, await freeName(executorFor(db, options), job, names), stored, options, true)
    },
    async unschedule(name, options = {}) {
      const on = executorFor(db, options)
      const { schedules: s } = on.tables
      const [schedule, spare] = await storedNamesOf(job, name)
      const isOwn = sql`${s.name} in (${schedule}::text, ${spare}::text)
        and ${s.targetKind} = 'queue' and ${s.target} = ${job}::text`
      const rows = await retryWhileLocked(on, options, { schedule }, (timeoutMs) =>
        translated(
          on.drizzle
            .delete(s)
            .where(sql`${isOwn} and ${lockTimeout(timeoutMs)}`)
            .returning({ name: s.name }),
        ),
      )
      return rows.length > 0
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

/** `JOB:NAME`. If that is no valid name of a schedule, as with an e-mail address, a hash keeps it apart from others. */
async function storedNamesOf(job: string, name: string): Promise<StoredNames> {
  assertLabel(name, 'name', 256)
  const whole = `${job}:${name}`
  const valid = whole.replace(/[^\w.:-]/g, '_')
  const hashed = async (text: string): Promise<string> =>
    `${valid.slice(0, 100)}.${(await sha256Hex(text)).slice(0, 24)}`
  return [
    valid === whole && whole.length <= 128 ? whole : await hashed(whole),
    await hashed(`${job}\n${name}`),
  ]
}

/** `a:b:c` may be the cron of that job, a schedule of `a` or of `a:b`, or one that somebody has put. One statement. */
async function freeName(on: Executor, job: string, names: StoredNames): Promise<string> {
  assertNoBatch(on, 'putting a schedule')
  const [usual, spare] = names
  const { schedules: s } = on.tables
  const rows = await translated(
    on.drizzle
      .select({ name: s.name, kind: s.targetKind, target: s.target })
      .from(s)
      .where(inArray(s.name, names)),
  )
  return rows.some(({ name, kind, target }) => name === spare || kind !== 'queue' || target !== job)
    ? spare
    : usual
}
