import { isNotNull, sql } from 'drizzle-orm'
import { bigint, boolean, index, integer, primaryKey, text } from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz } from './column-types.ts'
import type { webhookTables } from './webhook-tables.ts'

/** What formats in code have made of events. Nothing else can tell, because the code changes. */
export function formatLogTables(schema: PgSchema, { webhooks }: ReturnType<typeof webhookTables>) {
  const webhookId = () =>
    text('webhook_id')
      .notNull()
      .references(() => webhooks.id, { onDelete: 'cascade' })

  /**
   * A row for each attempt. With `logAnswers`, each that succeeds at once has one in a built-in format too. It is kept as
   * long as the attempt, but at most 7 days if that succeeded at once.
   */
  const sentRequests = schema.table(
    'sent_requests',
    {
      webhookId: webhookId(),
      /** The attempt is in `delivery_receipts`, not in `attempts`. */
      atOnce: boolean('at_once').notNull(),
      /** When the flush began that logged the attempt. After a redrive, only this tells attempts apart. */
      at: timestamptz('at').notNull(),
      offset: bigint('offset', { mode: 'number' }).notNull(),
      attempt: integer('attempt').notNull(),
      /** The event's tenant, if the webhook has none. An erasure needs it after the event was trimmed. */
      tenant: text('tenant'),
      /** A `SentRequest` as JSON; null: the attempt failed before there was a request, or its format is built in. */
      request: text('request'),
      /** For `logAnswers`: the body of the response, as a JSON string. */
      answer: text('answer'),
    },
    (t) => [
      primaryKey({
        name: 'sent_requests_pk',
        columns: [t.webhookId, t.atOnce, t.at, t.offset, t.attempt],
      }),
      // The condition is always true, and only the clean-up has it. Otherwise a plan that was made for an empty table may
      // read this whole index to find a webhook's rows.
      index('sent_requests_at')
        .on(t.atOnce, t.at)
        .where(sql`${t.attempt} > 0`),
      index('sent_requests_tenant').on(t.tenant).where(isNotNull(t.tenant)),
    ],
  )

  /** Events that a format has skipped, and that would look delivered without a row. It is kept as long as the event. */
  const skippedEvents = schema.table(
    'skipped_events',
    {
      webhookId: webhookId(),
      offset: bigint('offset', { mode: 'number' }).notNull(),
      streamId: integer('stream_id').notNull(),
    },
    (t) => [
      primaryKey({ columns: [t.webhookId, t.offset] }),
      // likewise
      index('skipped_events_stream').on(t.streamId, t.offset).where(isNotNull(t.streamId)),
    ],
  )

  return { sentRequests, skippedEvents }
}
