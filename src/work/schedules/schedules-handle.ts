import type { Calls } from '../../postgres/db/calls.ts'
import type { Db, TxOption } from '../../postgres/db/port.ts'
import { jsonTextOf } from '../../base/json/json-text-of.ts'
import { deleteSchedule, pauseSchedule, resumeSchedule } from './change-schedule.ts'
import { putSchedule } from './put-schedule.ts'
import { getSchedule, listSchedules, type SchedulePage } from './read-schedules.ts'
import { runNow, type RanNow } from './run-now.ts'
import type { NewSchedule, Schedule } from './schedule.ts'

/** The settings of a schedule. Its data is converted to JSON. */
export type ScheduleInput = Omit<NewSchedule, 'dataText'> & { data: unknown }

/** The schedules of a database. They fire in a forwarder, `millrace dev` or a serverless app. */
export interface Schedules {
  /**
   * Creates or updates a schedule. You can call this each time your app starts.
   *
   * @throws CONFLICT if it would give a declared job's cron or schedule another target
   */
  put(name: string, schedule: ScheduleInput, options?: TxOption): Promise<Schedule>
  get(name: string, options?: TxOption): Promise<Schedule | null>
  list(range?: { after?: string; limit?: number }): Promise<SchedulePage>
  /** Returns whether it existed. */
  delete(name: string, options?: TxOption): Promise<boolean>
  /** Times that pass during a pause are skipped. */
  pause(name: string, options?: TxOption): Promise<Schedule>
  resume(name: string, options?: TxOption): Promise<Schedule>
  /** Sends its message once, now. */
  runNow(name: string, options?: TxOption): Promise<RanNow>
}

export const scheduleCalls: Calls<Schedules> = {
  put: { options: 2, wakes: 'all' },
  resume: { options: 1, wakes: 'all' },
  runNow: { options: 1, wakes: 'all' },
  delete: { options: 1, wakes: 'nobody' },
  pause: { options: 1, wakes: 'nobody' },
  get: { options: 1 },
  list: {},
}

/** Sends no statement. */
export function createSchedules(db: Db): Schedules {
  return {
    async put(name, schedule, options) {
      const { data, ...rest } = schedule
      return putSchedule(db, name, { ...rest, dataText: jsonTextOf(data, 'data') }, options)
    },
    get: (name, options) => getSchedule(db, name, options),
    list: (range) => listSchedules(db, range),
    delete: (name, options) => deleteSchedule(db, name, options),
    pause: (name, options) => pauseSchedule(db, name, options),
    resume: (name, options) => resumeSchedule(db, name, options),
    runNow: (name, options) => runNow(db, name, options),
  }
}
