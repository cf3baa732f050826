import { isNotNull, sql } from 'drizzle-orm'
import { bigint, boolean, check, index, integer, jsonb, primaryKey, text, uuid } from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz, verbatimJson, writtenAt } from './column-types.ts'

/** Streams, their event types and events, consumers' positions, and idempotency keys. */
export function streamTables(schema: PgSchema) {
  /**
   * One sequence numbers the events of all streams. CACHE must be 1: with a larger cache, a session would draw
   * offsets before it holds the lock.
   */
  const eventOffset = schema.sequence('event_offset', { startWith: 1, minValue: 1, cache: 1 })

  const streams = schema.table(
    'streams',
    {
      id: integer('id').primaryKey().generatedAlwaysAsIdentity(),
      name: text('name').notNull().unique(),
      createdAt: writtenAt('created_at'),
      /** Retention: events older than this may be deleted; null: no limit. */
      retainAgeMs: bigint('retain_age_ms', { mode: 'number' }),
      /** Retention: how many of the newest events are kept; null: all. */
      retainCount: bigint('retain_count', { mode: 'number' }),
      /** `keepUnread: true`. It wins over `drops_unread`. With neither, the stream has the default: see `hold_kind.sql`. */
      keepUnread: boolean('keep_unread').notNull().default(false),
      /** `keepUnread: false`. */
      dropsUnread: boolean('drops_unread').notNull().default(false),
      /** The last event that was trimmed while agents could read the stream; 0: none. */
      trimmedThrough: bigint('trimmed_through', { mode: 'number' }).notNull().default(0),
      /** Retention or a trim has deleted events, or may have before this was recorded. */
      isTrimmed: boolean('is_trimmed').notNull().default(false),
      /** The highest offset among those events; null: none, or it wasn't recorded. */
      deletedThrough: bigint('deleted_through', { mode: 'number' }),
      /** No event is at or below this offset, so searches begin here: see advance_start.sql. */
      startsAfter: bigint('starts_after', { mode: 'number' }).notNull().default(0),
      /** AI agents may subscribe to the stream. */
      agents: boolean('agents').notNull().default(false),
      /** Changes with every change of the stream's event types; null: it never had any. */
      catalogueVersion: uuid('catalogue_version'),
      /** Who has set each field of the retention: `code` or `operator`. Null: unknown, because an earlier release created the stream. */
      retentionOwners: jsonb('retention_owners'),
      /** Since when no app declares it any more; null: one does, or none ever did. */
      retiredAt: timestamptz('retired_at'),
      /** Until then, it may have idempotency keys that are stored without their tenant: see `append.sql`. */
      sharedKeysUntil: timestamptz('shared_keys_until'),
    },
    (t) => [
      check('streams_retain_age', sql`${t.retainAgeMs} > 0`),
      check('streams_retain_count', sql`${t.retainCount} >= 0`),
    ],
  )

  const eventTypes = schema.table(
    'event_types',
    {
      streamId: integer('stream_id')
        .notNull()
        .references(() => streams.id, { onDelete: 'cascade' }),
      type: text('type').notNull(),
      description: text('description').notNull(),
      /** A JSON Schema; null: any data is valid. */
      schema: verbatimJson('schema'),
      example: verbatimJson('example'),
      version: text('version'),
      deprecated: boolean('deprecated').notNull(),
      onMismatch: text('on_mismatch', { enum: ['refuse', 'report'] }).notNull(),
      /** What the patterns of its schema take in the memory of whoever publishes. */
      patternBytes: integer('pattern_bytes').notNull(),
      updatedAt: writtenAt('updated_at'),
      /** Like that of a stream. */
      retiredAt: timestamptz('retired_at'),
    },
    (t) => [primaryKey({ columns: [t.streamId, t.type] })],
  )

  /** `offset` has no default, so that events can only be inserted with `append`. */
  const events = schema.table(
    'events',
    {
      streamId: integer('stream_id').notNull(),
      offset: bigint('offset', { mode: 'number' }).notNull(),
      type: text('type').notNull(),
      key: text('key'),
      data: verbatimJson('data').notNull(),
      headers: verbatimJson('headers'),
      publishedAt: timestamptz('published_at').notNull(),
      /** The customer that the event is about, by the operator's own id; null: none, or all. */
      tenant: text('tenant'),
      /** `source:NAME` or `table`; null: a caller has published it. The default is for events of earlier releases. */
      origin: text('origin').default('unknown'),
    },
    (t) => [
      primaryKey({ columns: [t.streamId, t.offset] }),
      // lets a customer's webhooks and readers skip the events of others. The tenant comes first, because erasing a
      // tenant finds all of its events with this index, too
      index('events_tenant').on(t.tenant, t.streamId, t.offset).where(isNotNull(t.tenant)),
    ],
  )

  const offsets = schema.table(
    'offsets',
    {
      streamId: integer('stream_id')
        .notNull()
        .references(() => streams.id, { onDelete: 'cascade' }),
      /** The tenant whose keys use this consumer: each tenant has its own names; '': the operator. */
      tenant: text('tenant').notNull().default(''),
      consumer: text('consumer').notNull(),
      offset: bigint('offset', { mode: 'number' }).notNull(),
      updatedAt: writtenAt('updated_at'),
      /** How often Millrace has moved it as a consumer of an app; null: no app has declared it. */
      batches: bigint('batches', { mode: 'number' }),
      /** The last `rebuild` of its trigger whose reset has committed. */
      rebuild: bigint('rebuild', { mode: 'number' }),
      /** The highest offset that one of those batches has reached. Events up to it are a replay. */
      appliedThrough: bigint('applied_through', { mode: 'number' }),
      /** New with each seek back, so that a subscription can tell that from its own rollback (S12); null: there was none. */
      seekId: uuid('seek_id'),
    },
    (t) => [
      primaryKey({ columns: [t.streamId, t.tenant, t.consumer] }),
      index('offsets_tenant')
        .on(t.tenant)
        .where(sql`${t.tenant} <> ''`),
    ],
  )

  const publishKeys = schema.table(
    'publish_keys',
    {
      streamId: integer('stream_id').notNull(),
      key: text('key').notNull(),
      /** A hash of what was published with the key, to tell a retry from a key that was reused by mistake. */
      contentHash: text('content_hash').notNull(),
      /** The tenant of all events published with the key; null: none, or several. */
      tenant: text('tenant'),
      offsets: bigint('offsets', { mode: 'number' }).array(),
      expiresAt: timestamptz('expires_at').notNull(),
    },
    (t) => [
      primaryKey({ columns: [t.streamId, t.key] }),
      // finds the few expired keys among the many of a day
      index('publish_keys_expires').on(t.expiresAt),
      index('publish_keys_tenant').on(t.tenant).where(isNotNull(t.tenant)),
    ],
  )

  /** What readers could see at certain times. Retention by age uses these, never an event's own time. */
  const horizonMarks = schema.table(
    'horizon_marks',
    {
      streamId: integer('stream_id').notNull(),
      at: timestamptz('at').notNull(),
      horizon: bigint('horizon', { mode: 'number' }).notNull(),
    },
    (t) => [primaryKey({ columns: [t.streamId, t.at] })],
  )

  return { eventOffset, streams, eventTypes, events, offsets, publishKeys, horizonMarks }
}
