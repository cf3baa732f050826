import { sql } from 'drizzle-orm'
import { bigint, index, integer, primaryKey, text, uuid } from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz } from './column-types.ts'
import type { webhookTables } from './webhook-tables.ts'

/** When each event has reached each webhook, and at which URL (W26). */
export function receiptTables(schema: PgSchema, { webhooks }: ReturnType<typeof webhookTables>) {
  /**
   * Every successful delivery, packed: usually one row per flush and webhook. Without a foreign key, whose check would cost as
   * much as the row: tidy_receipts.sql deletes the rows of a deleted webhook. They have no URL, and no text of a user.
   */
  const deliveryReceipts = schema.table(
    'delivery_receipts',
    {
      /** From the same sequence as the ids of `attempts`, since both are one log. */
      id: bigint('id', { mode: 'number' }).notNull(),
      /** When the flush wrote it. All rows of a flush have the same time. */
      at: timestamptz('at').notNull(),
      /** The end of the smallest aligned block of 1, 16, 256, 4,096 or 65,536 offsets that has all entries: see receipt_bins.sql. */
      bin: bigint('bin', { mode: 'number' }).notNull(),
      firstOffset: bigint('first_offset', { mode: 'number' }).notNull(),
      lastOffset: bigint('last_offset', { mode: 'number' }).notNull(),
      /** The `lease_version` of the claim, which says what the URL was: see `former_urls`. */
      version: bigint('version', { mode: 'number' }).notNull(),
      count: integer('count').notNull(),
      /** The attempt that succeeded, which is also in `attempts`; null: they succeeded at once. */
      attempt: integer('attempt'),
      webhookId: text('webhook_id').notNull(),
      /**
       * A JSON list for each delivery, without spaces: offset, status, duration in milliseconds, milliseconds from its end
       * to `at`. A 1 follows if its answer went to `sent_requests`.
       */
      entries: text('entries').notNull(),
      /** Who made them, if they succeeded at once. */
      worker: text('worker'),
    },
    (t) => [
      primaryKey({ columns: [t.webhookId, t.bin, t.id] }),
      // The condition is always true, and only searches by time have it. Otherwise a plan that was made for a small table may
      // read all of a webhook's rows in this index to find an event.
      index('delivery_receipts_at')
        .on(t.webhookId, t.at)
        .where(sql`${t.count} > 0`),
    ],
  )

  /** The URLs that a webhook has had, for as long as a receipt names them. */
  const formerUrls = schema.table(
    'former_urls',
    {
      webhookId: text('webhook_id')
        .notNull()
        .references(() => webhooks.id, { onDelete: 'cascade' }),
      /** Claims up to this `lease_version` have had the URL, back to the previous row. */
      lastVersion: bigint('last_version', { mode: 'number' }).notNull(),
      /** As the column `url` of the webhook had it, so without credentials or a secret path (W12). */
      url: text('url').notNull(),
      replacedAt: timestamptz('replaced_at').notNull(),
      /** The webhook's lease at that time, whose holder can still write receipts for the URL; null: there was none. */
      leaseToken: uuid('lease_token'),
    },
    (t) => [primaryKey({ columns: [t.webhookId, t.lastVersion] })],
  )

  return { deliveryReceipts, formerUrls }
}
