import { bigint, index, integer, text, uuid } from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz, writtenAt } from './column-types.ts'

/** What drains remember from one invocation to the next, and forwarders from one start or poll to the next. */
export function drainTables(schema: PgSchema) {
  /**
   * Webhooks that may have events to deliver. A webhook can have several rows, and there is no foreign key, so that
   * adding a row never waits for another transaction.
   */
  const backlog = schema.table(
    'backlog',
    {
      id: bigint('id', { mode: 'number' }).primaryKey().generatedAlwaysAsIdentity(),
      webhookId: text('webhook_id').notNull(),
      /** Who can take the webhook: see `format_key.sql` and `backlog_line.sql`. */
      format: text('format').notNull().default(''),
      /** Claims take webhooks in this order, and not before this time. */
      dueAt: writtenAt('due_at'),
    },
    (t) => [index('backlog_due').on(t.format, t.dueAt), index('backlog_webhook').on(t.webhookId)],
  )

  const routedStreams = schema.table('routed_streams', {
    streamId: integer('stream_id').primaryKey(),
    /** Every active webhook with an undelivered event up to this offset is in the backlog. */
    through: bigint('through', { mode: 'number' }).notNull(),
    /** When all webhooks of the stream were last checked for that. During a check, it is in 1970. */
    checkedAt: timestamptz('checked_at').notNull(),
    /** The last webhook that a check has reached; null: none is under way. The backlog may lack later webhooks. */
    checkedId: text('checked_id'),
  })

  /** Limits how many drains work at once: each holds a slot. Slot 0 says that a cron has just run. */
  const drainSlots = schema.table('drain_slots', {
    slot: integer('slot').primaryKey(),
    drain: uuid('drain'),
    /** The slot is free after this time; null: it is free. */
    until: timestamptz('until'),
    /** In slot 0: the longest attempt that fits into a cron run. */
    timeoutMs: integer('timeout_ms'),
  })

  return { backlog, routedStreams, drainSlots }
}
