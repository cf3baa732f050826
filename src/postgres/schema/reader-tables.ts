import { isNotNull, sql } from 'drizzle-orm'
import { bigint, customType, index, integer, primaryKey, text } from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz } from './column-types.ts'

const offsetRanges = customType<{ data: string }>({ dataType: () => 'int8multirange' })
const number = <Name extends string>(name: Name) => bigint(name, { mode: 'number' })

/** What retention and trims have found out about the readers of streams. */
export function readerTables(schema: PgSchema) {
  /**
   * Only readers that have missed events, held some, stalled or are incomplete have a row. It is apart from the reader's own, and has no
   * foreign key, so that retention never waits for a reader's transaction, and notices when a holder is deleted.
   */
  const readerStates = schema.table(
    'reader_states',
    {
      streamId: integer('stream_id').notNull(),
      /** For `dead letters`, see `held_dead_letters.sql`. */
      kind: text('kind', { enum: ['webhook', 'consumer', 'job', 'dead letters'] }).notNull(),
      /** '': the reader belongs to no tenant. */
      tenant: text('tenant').notNull(),
      /** For a webhook, its id. */
      name: text('name').notNull(),
      /** How many events were deleted while it hadn't read them. */
      missed: number('missed').notNull().default(0),
      /** How many of them it has yet to pass, while its offset is below `missed_through`. */
      missedLately: number('missed_lately').notNull().default(0),
      missedThrough: number('missed_through'),
      missedAt: timestamptz('missed_at'),
      /** When a consumer of an app last began to read behind deleted events: see `note_incomplete.sql`. */
      incompleteAt: timestamptz('incomplete_at'),
      /** The reader's offset at the last alert of each kind. That of a loss only counts with its time. */
      lossReportedOffset: number('loss_reported_offset'),
      lossReportedAt: timestamptz('loss_reported_at'),
      stallReportedOffset: number('stall_reported_offset'),
      /** The last alert that its hold will end: see `hold_ends_at.sql`. */
      holdReportedAt: timestamptz('hold_reported_at'),
      /** The expired events that are kept for it lie between these offsets; null: there are none. */
      holdsFrom: number('holds_from'),
      holdsThrough: number('holds_through'),
      /** See `hold_of.sql`. */
      holdTerms: text('hold_terms'),
      holdPlace: text('hold_place'),
      /** Estimates, once the reader has read some of them. */
      heldEvents: number('held_events').notNull().default(0),
      heldBytes: number('held_bytes').notNull().default(0),
    },
    (t) => [
      primaryKey({ columns: [t.streamId, t.kind, t.tenant, t.name] }),
      index('reader_states_holding').on(t.streamId, t.heldBytes).where(isNotNull(t.holdsFrom)),
      index('reader_states_missed')
        .on(t.streamId, t.missedAt)
        .where(sql`${t.missedAt} is not null and (${t.kind} <> 'consumer' or ${t.tenant} = '')`),
      index('reader_states_tenant')
        .on(t.tenant)
        .where(sql`${t.tenant} <> ''`),
    ],
  )

  /** Where retention has left only events that a reader holds: see `expire_events.sql`. */
  const heldRanges = schema.table('held_ranges', {
    streamId: integer('stream_id').primaryKey(),
    offsets: offsetRanges('offsets').notNull(),
    /** The `held_bytes` of the last holder that has had its turn in `release_holds.sql`, and when their round began. */
    checkedBytes: number('checked_bytes'),
    roundBeganAt: timestamptz('round_began_at')
      .notNull()
      .default(sql`now()`),
  })

  return { readerStates, heldRanges }
}
