import { sql } from 'drizzle-orm'
import { bigint, boolean, index, integer, primaryKey, text } from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz } from './column-types.ts'

/** Tenants with webhooks, keys or settings, the progress of erasing them, and the databases they live in. */
export function tenantTables(schema: PgSchema) {
  /**
   * A tenant's row is created with its first webhook or key, or when it is described. Publishing doesn't create
   * one.
   */
  const tenants = schema.table(
    'tenants',
    {
      name: text('name').primaryKey(),
      /** The operator's description of the tenant. */
      description: text('description'),
      /** The customer can't create a webhook once it has this many: see webhook_quota.sql. */
      maxWebhooks: integer('max_webhooks'),
      createdAt: timestamptz('created_at')
        .notNull()
        .default(sql`clock_timestamp()`),
      /** Since when the tenant is suspended, and nothing is sent to its webhooks; null: it is not. */
      suspendedAt: timestamptz('suspended_at'),
      /** Since when the tenant is being erased. The row itself is deleted last. */
      erasingSince: timestamptz('erasing_since'),
      /** Events up to this offset are erased; later ones stay. */
      eraseThrough: bigint('erase_through', { mode: 'number' }),
      /** How far Millrace's own stream has been searched for notices about the tenant's events. */
      noticesThrough: bigint('notices_through', { mode: 'number' }),
      /** Its runs are erased too: it hasn't just moved to another database. */
      erasesRuns: boolean('erases_runs'),
    },
    // lists are sorted like this, whatever the database's collation
    (t) => [
      index('tenants_order').on(sql`${t.name} collate "C"`),
      index('tenants_erasing')
        .on(t.erasingSince)
        .where(sql`${t.erasingSince} is not null`),
    ],
  )

  /**
   * Events that were erased one by one, and those of erased tenants that may have been on their way to a webhook. What is
   * written about them later is deleted, too.
   */
  const erasedEvents = schema.table(
    'erased_events',
    {
      streamId: integer('stream_id').notNull(),
      offset: bigint('offset', { mode: 'number' }).notNull(),
      /** When to look for new records about the event; the epoch: its erasure is under way. */
      dueAt: timestamptz('due_at').notNull(),
      /** Whether that is the last time to look. */
      last: boolean('last').notNull().default(false),
      /** The webhooks of tenants that may have records about it; null: it was erased with its tenant. */
      webhookIds: text('webhook_ids').array(),
      /** Like that of a tenant. */
      noticesThrough: bigint('notices_through', { mode: 'number' }),
    },
    (t) => [primaryKey({ columns: [t.streamId, t.offset] }), index('erased_events_due').on(t.dueAt)],
  )

  /**
   * The database that each tenant lives in, if the installation has several. The home database has a row for each
   * tenant that was ever placed; the others, for those that live or lived there.
   */
  const placements = schema.table(
    'placements',
    {
      tenant: text('tenant').primaryKey(),
      /** The first part of the ids of its webhooks. */
      tag: text('tag').notNull().unique(),
      /** The name of the tenant's database. */
      database: text('database').notNull(),
      /** The tenant lives in another database than this one. */
      away: boolean('away').notNull(),
      /** While the tenant is being moved: until then, this database sends nothing for it. */
      heldUntil: timestamptz('held_until'),
      /** Until then, this database accepts nothing for it either. */
      closed: boolean('closed').notNull().default(false),
      /** The tenant has left, but the home database doesn't know that yet. */
      untold: boolean('untold').notNull().default(false),
      /**
       * In the home database: another database with rows of the tenant, copied for a move or left over from one.
       */
      copyIn: text('copy_in'),
    },
    (t) => [
      index('placements_moving')
        .on(t.tenant)
        .where(sql`${t.heldUntil} is not null or ${t.untold}`),
    ],
  )

  /**
   * Counts the changes of placements outside transactions, so that a transaction can tell that its snapshot is old.
   */
  const placementChange = schema.sequence('placement_change', { startWith: 1, minValue: 1, cache: 1 })
  /** Numbers the ranges of offsets that databases get. Only used in the home database. */
  const offsetRange = schema.sequence('offset_range', { startWith: 1, minValue: 1, cache: 1 })

  return { tenants, erasedEvents, placements, placementChange, offsetRange }
}
