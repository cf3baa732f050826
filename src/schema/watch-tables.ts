import { bigint, primaryKey, text, uuid, type PgSchema } from 'drizzle-orm/pg-core'

/** What watching the user's tables needs. Their triggers say which ones are watched: see `watched_tables.sql`. */
export function watchTables(schema: PgSchema) {
  /** Backfills that haven't finished. Watching a table again makes a new trigger, so its backfill starts over. */
  const backfills = schema.table(
    'backfills',
    {
      triggerId: bigint('trigger_id', { mode: 'number' }).notNull(),
      /** The table's name. After a restore, another table's trigger can have the same number. */
      name: text('name').notNull(),
      /** The primary key of the last row that was published; null: none yet. */
      after: text('after').array(),
      rows: bigint('rows', { mode: 'number' }).notNull().default(0),
    },
    (t) => [primaryKey({ columns: [t.triggerId, t.name] })],
  )

  /** Always empty: see `defer_truncation.sql`. */
  const truncations = schema.table('truncations', {
    id: uuid('id').primaryKey(),
    stream: text('stream').notNull(),
    name: text('name').notNull(),
    partition: text('partition'),
  })

  return { backfills, truncations }
}
