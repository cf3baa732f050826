import { isNotNull, sql } from 'drizzle-orm'
import { bigint, boolean, index, integer, primaryKey, text } from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz, writtenAt } from './column-types.ts'

/** Tenants with webhooks, keys or settings, and the progress of erasing them. */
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
      createdAt: writtenAt('created_at'),
      /** Since when the tenant is suspended, and nothing is sent to its webhooks; null: it is not. */
      suspendedAt: timestamptz('suspended_at'),
      /** Since when the tenant is being erased. The row itself is deleted last. */
      erasingSince: timestamptz('erasing_since'),
      /** Events up to this offset are erased; later ones stay. */
      eraseThrough: bigint('erase_through', { mode: 'number' }),
      /** How far Millrace's own stream has been searched for notices about the tenant's events. */
      noticesThrough: bigint('notices_through', { mode: 'number' }),
      /** The tokens of its runs that were issued before this time no longer work. */
      linksRevokedAt: timestamptz('links_revoked_at'),
    },
    // lists are sorted like this, whatever the database's collation
    (t) => [
      index('tenants_order').on(sql`${t.name} collate "C"`),
      index('tenants_erasing').on(t.erasingSince).where(isNotNull(t.erasingSince)),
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

  return { tenants, erasedEvents }
}
