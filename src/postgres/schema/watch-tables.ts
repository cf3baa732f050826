import { sql } from 'drizzle-orm'
import { bigint, index, primaryKey, text, uuid, type PgSchema } from 'drizzle-orm/pg-core'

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

  /** Changes and events that wait for the commit of their transaction, which deletes them: see `queue_change.sql` and `queue_event.sql`. */
  const queuedChanges = schema.table(
    'queued_changes',
    {
      id: bigint('id', { mode: 'number' }).primaryKey().generatedAlwaysAsIdentity(),
      /** The `ctid` of the transaction's row before this one. */
      previous: text('previous'),
      stream: text('stream').notNull(),
      /** The table's name in events; null for an event of `publish_on_commit`. */
      name: text('name'),
      /** Null: the change publishes nothing. */
      type: text('type'),
      key: text('key'),
      /** No row outlives its transaction, so erasing a tenant finds none. */
      eventTenant: text('event_tenant'),
      data: text('data'),
      /** The file of the table or partition; null for a truncation. */
      file: bigint('file', { mode: 'number' }),
      /** The places in that file of the row before and after the change. */
      oldVersion: text('old_version'),
      newVersion: text('new_version'),
      /** Only events of `publish_on_commit` have these three. */
      headers: text('headers'),
      idempotencyKey: text('idempotency_key'),
      contentHash: text('content_hash'),
    },
    (t) => [
      index('queued_changes_idempotency_key')
        .on(t.idempotencyKey, t.stream)
        .where(sql`idempotency_key is not null`),
    ],
  )

  return { backfills, truncations, queuedChanges }
}
