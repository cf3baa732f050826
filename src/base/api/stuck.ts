import { integer, oneOf, orNull, text, time, type Fields } from './json-schema.ts'

const kinds = ['job', 'queue', 'stream', 'database'] as const
const needs = [
  'code',
  'stream',
  'types',
  'worker',
  'key',
  'redrive',
  'signal',
  'resume',
  'listener',
  'write',
] as const

/** Unfinished things of one job, queue or stream that only a person can move (O2). */
export interface Stuck {
  kind: (typeof kinds)[number]
  name: string
  /**
   * What they lack. Later versions may know more.
   *
   * - `code`: runs or schedules of a job that was removed.
   * - `stream`, `types`: webhooks whose stream, or all of whose event types, were removed two days ago.
   * - `worker`: messages that nobody has claimed for a week.
   * - `key`: runs that have been behind a wait without a timeout, or in a deadlock, for a week.
   * - `redrive`: a queue's dead letters, after 30 days.
   * - `signal`: runs that have waited without a timeout for 30 days.
   * - `resume`: what has waited in a paused job or queue for 30 days.
   * - `listener`: megabytes of notifications that a session of the Postgres server doesn't read.
   * - `write`: work that was set aside, because Postgres refuses its rows, or another session has locked them.
   */
  needs: (typeof needs)[number]
  /** `note`: it may be on purpose, like a pause or a long wait. */
  level: 'warn' | 'note'
  /** The overview counts among the first 1,000 of each kind. */
  count: number
  /** Since when the first of them has lacked it; null: unknown. */
  since: string | null
  /** What is stuck, for people to read. It continues a sentence that begins with the kind and the name. */
  summary: string
  /** What to do, for people to read. */
  advice: string
}

/** The schema for each field of {@link Stuck}. */
export const stuckFields = {
  kind: oneOf(...kinds),
  name: text,
  needs: oneOf(...needs),
  level: oneOf('warn', 'note'),
  count: integer,
  since: orNull(time),
  summary: text,
  advice: text,
} satisfies Fields<Stuck>
