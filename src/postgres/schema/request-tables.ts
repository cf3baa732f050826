import { isNotNull } from 'drizzle-orm'
import { index, text } from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz } from './column-types.ts'

/** What requests with an `Idempotency-Key` have done: see db/run-once.ts. Publishes use `publish_keys` instead. */
export function requestTables(schema: PgSchema) {
  const receipts = schema.table(
    'receipts',
    {
      /** A hash of the caller and the key. */
      id: text('id').primaryKey(),
      /** The row that the request's statement has returned, as JSON. */
      result: text('result').notNull(),
      /** What the process has generated for the response, encrypted. Only the same request can decrypt it. */
      sealed: text('sealed').notNull(),
      /** Null: none, or several. */
      tenant: text('tenant'),
      expiresAt: timestamptz('expires_at').notNull(),
    },
    (t) => [
      index('receipts_expires').on(t.expiresAt),
      index('receipts_tenant').on(t.tenant).where(isNotNull(t.tenant)),
    ],
  )

  return { receipts }
}
