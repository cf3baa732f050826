/** What happens to due times that passed while nothing was running. */
export type CatchUp =
  /** All of them fire, up to the newest 64. */
  | 'all'
  /** Only the newest one fires. */
  | 'last'
  /** The newest fires if it is at most five minutes late. */
  | 'none'

/** Where a schedule's messages go. */
export interface ScheduleTarget {
  kind: 'stream' | 'queue'
  name: string
}

/** When a schedule fires. Use either `cron` (with `timeZone`) or `everyMs`. */
export interface Timing {
  /**
   * Five fields (minute, hour, day, month, weekday) or six (seconds first), with names, lists, ranges, steps, and
   * `L`, `W`, `#` for days; or `@hourly` to `@yearly`. At most 256 characters.
   *
   * When clocks go **forward**, a cron with fixed times (no `*` and no step in its seconds, minutes and hours, such
   * as `30 2 * * *`) fires right after the gap (at 03:00) if its time is skipped. With a wildcard or a step (such
   * as `* 2 * * *`), skipped times don't fire. When clocks go **back**, a cron with fixed times only fires in the
   * first of the two equal hours. With a wildcard or a step, it fires in both.
   *
   * Steps such as `0/5` and names such as `Monday` work. So do AWS and Quartz crons that end with a year, such as `0
   * 12 * * ? *`. In those, weekday 1 is Sunday. Ambiguous values, such as `0 0 12 ? * 2` or the zone `BST`, are
   * refused unless the schedule already has them. A cron with both a day and a weekday fires on either. Over HTTP,
   * `put` answers with the next three times in `nextTimes`.
   */
  cron?: string | null
  /** The IANA time zone of `cron`, such as `Europe/Berlin`. Default: UTC. */
  timeZone?: string | null
  /**
   * Instead of `cron`: an interval from 100 ms to 365 days. It is counted from 1970-01-01T00:00:00Z, so saving the
   * schedule again doesn't shift it, and daylight saving time doesn't matter.
   */
  everyMs?: number | null
}

/** The settings of a schedule. */
export interface NewSchedule extends Timing {
  target: ScheduleTarget
  /**
   * Which times still fire after a downtime: `all` (up to the newest 64), the `last`, or `none` unless the newest is at
   * most five minutes late. Default: `last`.
   */
  catchUp?: CatchUp
  /** The type of each message: 1 to 256 characters. Optional for queues. */
  type?: string | null
  /** The key of each message: 1 to 512 characters; absent or null: none. */
  key?: string | null
  /** For a queue or job: the customer of its messages, with whom it is erased. Default: none, or unchanged. */
  tenant?: string | null
  /** One JSON document, the data of each message byte for byte (outer white space is trimmed). */
  dataText: string
  /** A paused schedule doesn't fire. Default: `false`, or unchanged. */
  paused?: boolean
}

/** A schedule as stored. */
export interface Schedule {
  name: string
  target: ScheduleTarget
  cron: string | null
  timeZone: string | null
  everyMs: number | null
  catchUp: CatchUp
  type: string | null
  key: string | null
  tenant: string | null
  dataText: string
  paused: boolean
  /** When it fires next; null: never again. */
  nextAt: Date | null
  /** When it last fired; null: never. */
  lastAt: Date | null
  /** How many times in a row it failed to fire. */
  failures: number
  /** Why it last failed; null: it didn't. */
  lastError: string | null
  createdAt: Date
  updatedAt: Date
}
