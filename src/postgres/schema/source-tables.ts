import { isNotNull, sql } from 'drizzle-orm'
import { bigint, index, primaryKey, text, uuid, type PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz, verbatimJson } from './column-types.ts'

/** Sources of inbound webhooks. The ids of their events are in `publish_keys`: see append_received.sql. */
export function sourceTables(schema: PgSchema) {
  const sources = schema.table(
    'sources',
    {
      name: text('name').primaryKey(),
      provider: text('provider').notNull(),
      /** The stream's name. */
      stream: text('stream').notNull(),
      tenant: text('tenant'),
      hmac: verbatimJson('hmac'),
      endpointId: text('endpoint_id'),
      /** Its secrets as JSON, encrypted if there is a master key; null: it is declared in code, which has them. */
      sealed: text('sealed'),
      /** Changes with the settings, so that a process can't store events by outdated ones. */
      version: uuid('version').notNull().defaultRandom(),
    },
    (t) => [
      index('sources_order').on(sql`${t.name} collate "C"`),
      index('sources_tenant').on(t.tenant).where(isNotNull(t.tenant)),
    ],
  )

  /** One row for each reason, so that no number of requests fills the table, or hides a rare reason. */
  const sourceRejections = schema.table(
    'source_rejections',
    {
      source: text('source')
        .notNull()
        .references(() => sources.name, { onDelete: 'cascade' }),
      reason: text('reason').notNull(),
      detail: text('detail').notNull(),
      count: bigint('count', { mode: 'number' }).notNull(),
      lastAt: timestamptz('last_at').notNull(),
    },
    (t) => [primaryKey({ columns: [t.source, t.reason] })],
  )

  return { sources, sourceRejections }
}
