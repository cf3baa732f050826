import {
  bigint,
  boolean,
  doublePrecision,
  index,
  integer,
  primaryKey,
  smallint,
  text,
  uuid,
} from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz } from './column-types.ts'

/** The limits that jobs share (Q14). */
export function limitTables(schema: PgSchema) {
  /** One row for each job and each option of its limits: see `declare_limits.sql`. */
  const jobLimits = schema.table(
    'job_limits',
    {
      queueId: integer('queue_id').notNull(),
      /** A hash of the name and the option. It is negative, and takes the place of a queue's id in `starts` and `paces`. */
      limitId: integer('limit_id').notNull(),
      name: text('name').notNull(),
      /** Such as `concurrency`. A rate that is given as `{ starts, perMs }` is `startLimit` or `keyStartLimit`. */
      option: text('option').notNull(),
      perKey: boolean('per_key').notNull(),
      /** What `amount` counts. 1: first starts in `per_ms`. 2: places. 3: starts per second. See `wait_for_limit.sql` for the order. */
      kind: smallint('kind').notNull(),
      amount: doublePrecision('amount').notNull(),
      perMs: bigint('per_ms', { mode: 'number' }),
    },
    (t) => [primaryKey({ columns: [t.queueId, t.limitId] }), index('job_limits_limit').on(t.limitId)],
  )

  /** The jobs that wait in line for a limit, or for one key of it: see `wait_for_limit.sql`. */
  const limitWaits = schema.table(
    'limit_waits',
    {
      /** The `line_of` the limit or the key. It is a hash, so no customer's name outlives its erasure here. */
      subject: bigint('subject', { mode: 'bigint' }).notNull(),
      queueId: integer('queue_id').notNull(),
      limitId: integer('limit_id').notNull(),
      /** For a key: the run that is delayed until there is room. */
      runId: bigint('run_id', { mode: 'number' }),
      /** The order of the line. */
      since: timestamptz('since').notNull(),
      /** How many runs its worker would start; 0: it has had its turn here, and waits for another limit. */
      wanted: integer('wanted').notNull(),
      /** When it last claimed, and when a job behind it has asked it to claim again since. */
      seenAt: timestamptz('seen_at').notNull(),
      askedAt: timestamptz('asked_at'),
      /** When its last claim expected room at the latest. */
      dueAt: timestamptz('due_at').notNull(),
    },
    (t) => [primaryKey({ columns: [t.subject, t.queueId] })],
  )

  /** Runs that were locked when their key got room: see `release_waiter.sql`. The key is random, so that no insert waits for another. */
  const missedReleases = schema.table(
    'missed_releases',
    {
      id: uuid('id').notNull().defaultRandom(),
      queueId: integer('queue_id').notNull(),
      runId: bigint('run_id', { mode: 'number' }).notNull(),
    },
    (t) => [primaryKey({ columns: [t.queueId, t.id] })],
  )

  return { jobLimits, limitWaits, missedReleases }
}
