import { index, text } from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz, xid8 } from './column-types.ts'

/** Who does the work (O1), and the wakes that are on their way to them. */
export function workerTables(schema: PgSchema) {
  /** A row for each process, and one for all drains of a set of declarations. `present_workers.sql` says which count. */
  const workers = schema.table('workers', {
    name: text('name').primaryKey(),
    kind: text('kind', { enum: ['forwarder', 'app', 'drain'] }).notNull(),
    host: text('host'),
    version: text('version').notNull(),
    app: text('app'),
    deployment: text('deployment'),
    /** Of its declarations, as in `deployments`; null: it has none. */
    hash: text('hash'),
    jobs: text('jobs').array().notNull(),
    /** Where the row was written. */
    databaseIdentity: text('database_identity').notNull(),
    startedAt: timestamptz('started_at'),
    seenAt: timestamptz('seen_at').notNull(),
    /** Without a LISTEN session, a process counts until one of these times. */
    pollsUntil: timestamptz('polls_until'),
    sleepsUntil: timestamptz('sleeps_until'),
    /** Why its drains leave webhooks and targets to a forwarder (W6); null: they send. */
    refusal: text('refusal', { enum: ['proxy', 'flag'] }),
  })

  /** Wakes that commits have left to the relay: see `leave_wake.sql`. `confirm_wake.sql` makes the table unlogged. */
  const leftWakes = schema.table(
    'left_wakes',
    {
      transactionId: xid8('transaction_id').notNull(),
      subject: text('subject').notNull(),
      /** Only in the relay's own row: see `send_left_wakes.sql`. */
      seen: text('seen'),
    },
    (t) => [index('left_wakes_transaction').on(t.transactionId)],
  )

  /** Holds a time, and gives out no numbers: see `relay_offer_ms.sql`. */
  const relayUntil = schema.sequence('relay_until', { startWith: 0, minValue: -1, cache: 1 })

  return { workers, leftWakes, relayUntil }
}
