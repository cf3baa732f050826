import type { Answer } from './answer-error.ts'
import { jsonOf, segment, type Send } from './request.ts'
import type { CallOptions, CreateOptions, PageOptions } from './types.ts'
import { bodyWithData, listWithData, objectWithData, type DataInput } from './data.ts'

/** The settings of a schedule. Use either `cron` (with `timeZone`) or `everyMs`. */
export type ScheduleInput = DataInput & {
  target: { kind: 'stream' | 'queue'; name: string }
  cron?: string
  /** IANA name. Default UTC. */
  timeZone?: string
  /** 100 to 31,536,000,000. */
  everyMs?: number
  /** What happens to due times that were missed. Default: `last`. */
  catchUp?: 'all' | 'last' | 'none'
  type?: string | null
  key?: string | null
  /** For a queue or job: the customer of its messages, with whom it is erased. Default: none, or unchanged. */
  tenant?: string | null
  paused?: boolean
}

/** A schedule as the server returns it. */
export interface Schedule {
  name: string
  target: { kind: 'stream' | 'queue'; name: string }
  cron: string | null
  timeZone: string | null
  everyMs: number | null
  catchUp: 'all' | 'last' | 'none'
  type: string | null
  key: string | null
  tenant: string | null
  data: unknown
  /** The data, byte for byte as it was put. */
  dataText?: string
  paused: boolean
  /** ISO 8601: the next due time. */
  nextAt: string | null
  /** Only from `put`: the next three due times. */
  nextTimes?: string[]
  lastAt: string | null
  failures: number
  lastError: string | null
}

/** The schedules of the server. */
export interface SchedulesClient {
  /** @throws INVALID_NAME, INVALID_INPUT */
  put(name: string, schedule: ScheduleInput, options?: CallOptions): Promise<Schedule>
  /** @throws NOT_FOUND */
  get(name: string, options?: CallOptions): Promise<Schedule>
  /** Lists them by name, one page at a time. */
  list(options?: PageOptions): Promise<{ schedules: Schedule[]; next: string | null }>
  /** @throws NOT_FOUND */
  pause(name: string, options?: CallOptions): Promise<Schedule>
  /** @throws NOT_FOUND */
  resume(name: string, options?: CallOptions): Promise<Schedule>
  /**
   * Sends its message now. Returns the due time in the message, and its offset or id.
   *
   * @throws NOT_FOUND
   */
  runNow(name: string, options?: CreateOptions): Promise<{ dueAt: string; number: number }>
  /** @throws NOT_FOUND */
  delete(name: string, options?: CallOptions): Promise<void>
}

const collection = '/v1/schedules'
const scheduleOf = objectWithData<Schedule & { dataText: string }>

export function createSchedules(send: Send): SchedulesClient {
  const item = (name: string): string => `${collection}/${segment('schedule', name)}`
  const act = (
    name: string,
    action: string,
    { signal, idempotencyKey }: CreateOptions = {},
  ): Promise<Answer> => send({ method: 'POST', path: `${item(name)}/${action}`, signal, idempotencyKey })
  return {
    async put(name, schedule, { signal } = {}) {
      return scheduleOf(await send({ method: 'PUT', path: item(name), body: bodyWithData(schedule), signal }))
    },
    get: async (name, options) => scheduleOf(await send({ path: item(name), signal: options?.signal })),
    async list({ signal, ...range } = {}) {
      const answer = await send({ path: collection, query: range, signal })
      return {
        ...jsonOf<{ next: string | null }>(answer),
        schedules: listWithData<Schedule>(answer, 'schedules'),
      }
    },
    pause: async (name, options) => scheduleOf(await act(name, 'pause', options)),
    resume: async (name, options) => scheduleOf(await act(name, 'resume', options)),
    runNow: async (name, options) => jsonOf(await act(name, 'run', options)),
    async delete(name, options) {
      await send({ method: 'DELETE', path: item(name), signal: options?.signal })
    },
  }
}
