import { isNotNull, sql } from 'drizzle-orm'
import { bigint, boolean, check, index, integer, text, uuid } from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz, verbatimJson, writtenAt } from './column-types.ts'

/** Schedules, which publish events or send messages at set times. */
export function scheduleTables(schema: PgSchema) {
  const schedules = schema.table(
    'schedules',
    {
      name: text('name').primaryKey(),
      targetKind: text('target_kind', { enum: ['stream', 'queue'] }).notNull(),
      /** The name of the stream or queue. */
      target: text('target').notNull(),
      /** 5 or 6 fields, in `time_zone`; null: the schedule runs every `every_ms`. */
      cron: text('cron'),
      timeZone: text('time_zone'),
      everyMs: bigint('every_ms', { mode: 'number' }),
      catchUp: text('catch_up', { enum: ['all', 'last', 'none'] }).notNull(),
      /** Null for a message without a type. */
      type: text('type'),
      key: text('key'),
      data: verbatimJson('data').notNull(),
      /** The customer of its runs. It is erased with that tenant. */
      tenant: text('tenant'),
      /** `job.schedule` has made it, so it only fires while its job is declared. */
      isOfJob: boolean('is_of_job').notNull().default(false),
      /** What `next_at` was when its job was retired: see hold_schedules.sql. */
      heldAt: timestamptz('held_at'),
      paused: boolean('paused').notNull().default(false),
      /** The next time to fire; null: never again. In whole milliseconds. */
      nextAt: timestamptz('next_at'),
      /** The last time that fired. */
      lastAt: timestamptz('last_at'),
      /** Changes with every update of the row. A firing compares it, so that it happens only once (Q5). */
      revision: uuid('revision')
        .notNull()
        .default(sql`gen_random_uuid()`),
      /** How many firings in a row have failed. */
      failures: integer('failures').notNull().default(0),
      lastError: text('last_error'),
      /** After a failure: the earliest time to try again. */
      retryAt: timestamptz('retry_at'),
      createdAt: writtenAt('created_at'),
      updatedAt: writtenAt('updated_at'),
    },
    (t) => [
      // finds what is due, and when the next one is
      index('schedules_due')
        .on(sql`greatest(${t.nextAt}, ${t.retryAt})`)
        .where(sql`not ${t.paused} and ${t.nextAt} is not null`),
      index('schedules_of_tenant').on(t.tenant).where(isNotNull(t.tenant)),
      index('schedules_held').on(t.target).where(isNotNull(t.heldAt)),
      check('schedules_timing', sql`(${t.cron} is null) <> (${t.everyMs} is null)`),
      check('schedules_type', sql`${t.type} is not null or ${t.targetKind} = 'queue'`),
      check('schedules_time_zone', sql`(${t.cron} is null) = (${t.timeZone} is null)`),
    ],
  )

  return { schedules }
}
