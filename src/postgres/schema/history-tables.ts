import { isNotNull, sql } from 'drizzle-orm'
import { bigint, index, text } from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'

/** What the history of webhooks needs besides the events on `millrace.audit`. */
export function historyTables(schema: PgSchema) {
  /**
   * A row belongs to the event with its offset, and is deleted with it. It has the URLs that readers of the stream must not
   * get (W21). A row without them only leads to an event that no longer fits into its webhook's `audit_offsets`.
   */
  const webhookChanges = schema.table(
    'webhook_changes',
    {
      offset: bigint('offset', { mode: 'number' }).primaryKey(),
      /** No foreign key, because the history outlasts the webhook. */
      webhookId: text('webhook_id').notNull(),
      tenant: text('tenant'),
      /** Both as the column `url` of the webhook had them, so without credentials or a secret path. */
      oldUrl: text('old_url'),
      newUrl: text('new_url'),
    },
    (t) => [
      index('webhook_changes_tenant').on(t.tenant).where(isNotNull(t.tenant)),
      index('webhook_changes_webhook')
        .on(t.webhookId, t.offset)
        .where(sql`${t.tenant} is null`),
    ],
  )

  return { webhookChanges }
}
