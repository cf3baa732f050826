import { bigint, index, text, uuid } from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz, writtenAt } from './column-types.ts'

/** Locks with a time limit. */
export function lockTables(schema: PgSchema) {
  /**
   * One sequence for the fences of all locks. So the row of an unused lock can be deleted, and the next holder
   * still gets a higher fence.
   */
  const lockFence = schema.sequence('lock_fence', { startWith: 1, minValue: 1, cache: 1 })

  const locks = schema.table(
    'locks',
    {
      name: text('name').primaryKey(),
      /** Proves that the caller holds the lock; null: released. */
      token: uuid('token'),
      fence: bigint('fence', { mode: 'number' }).notNull(),
      /** When the lock expires; in the past: free. */
      until: timestamptz('until').notNull(),
      acquiredAt: writtenAt('acquired_at'),
    },
    (t) => [index('locks_until').on(t.until)],
  )

  return { lockFence, locks }
}
