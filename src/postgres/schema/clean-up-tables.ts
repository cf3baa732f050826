import { bigint, index, integer, primaryKey, text, type PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz, writtenAt } from './column-types.ts'

/** What erasures and the clean-up need to find rows whose parent is gone. */
export function cleanUpTables(schema: PgSchema) {
  /**
   * The tenants of events that have failed at a webhook for all tenants. Deliveries, attempts and `webhook.exhausted` can quote
   * such an event, and outlive it. Writers only add rows, so that none waits for another: see `note_failed_events.sql`.
   */
  const failedEvents = schema.table(
    'failed_events',
    {
      offset: bigint('offset', { mode: 'number' }).notNull(),
      at: writtenAt('at'),
      streamId: integer('stream_id').notNull(),
      /** '': the row is only there for `run_ids`. */
      tenant: text('tenant').notNull(),
      /** Runs that the event has led to, and whose errors a `job.failed` quotes: see `report_failures.sql`. */
      runIds: bigint('run_ids', { mode: 'number' }).array(),
    },
    (t) => [
      primaryKey({ columns: [t.streamId, t.offset, t.at] }),
      index('failed_events_tenant').on(t.tenant),
      index('failed_events_at').on(t.at),
    ],
  )

  /** The tenants of dedupe keys that have outlived their run. A row expires with its key. */
  const dedupeTenants = schema.table(
    'dedupe_tenants',
    {
      messageId: bigint('message_id', { mode: 'number' }).notNull(),
      expiresAt: timestamptz('expires_at').notNull(),
      queueId: integer('queue_id').notNull(),
      tenant: text('tenant').notNull(),
      key: text('key').notNull(),
    },
    (t) => [primaryKey({ columns: [t.tenant, t.messageId] }), index('dedupe_tenants_expiry').on(t.expiresAt)],
  )

  /** How far the clean-up has come in tables where no index leads to what is due: see `continue_scans.sql`. */
  const scans = schema.table('scans', {
    name: text('name').primaryKey(),
    /** The key of the last row that was checked; null: the next step is the first. */
    position: text('position').array(),
    /** When the next step is due; infinity: it only runs once, and has. */
    dueAt: timestamptz('due_at').notNull(),
  })

  /** Work that Postgres has refused: see `note_refusal.sql`. Postgres's message isn't kept, because it can quote users' data. */
  const setAside = schema.table(
    'set_aside',
    {
      since: timestamptz('since').notNull(),
      refusedAt: timestamptz('refused_at').notNull(),
      retryAt: timestamptz('retry_at').notNull(),
      /** `webhook`, `texts`, `events`, `choices`, `alerts`, `deadline`, `sweep`, or `all`: see docs/contributing/database.md. */
      kind: text('kind').notNull(),
      name: text('name').notNull(),
      sqlState: text('sql_state'),
      tableName: text('table_name'),
      constraintName: text('constraint_name'),
    },
    (t) => [primaryKey({ columns: [t.kind, t.name] }), index('set_aside_retry').on(t.retryAt)],
  )

  return { failedEvents, dedupeTenants, scans, setAside }
}
