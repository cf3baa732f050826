import { isNotNull, sql } from 'drizzle-orm'
import {
  bigint,
  boolean,
  check,
  doublePrecision,
  index,
  integer,
  primaryKey,
  smallint,
  text,
  uniqueIndex,
  uuid,
} from 'drizzle-orm/pg-core'
import type { PgSchema } from 'drizzle-orm/pg-core'
import { timestamptz, verbatimJson, writtenAt } from './column-types.ts'

/** The columns that a message and its dead letter have in common. */
function carried() {
  return {
    /** Messages with smaller numbers are claimed first. */
    priority: smallint('priority').notNull(),
    attempts: integer('attempts').notNull(),
    maxAttempts: integer('max_attempts').notNull(),
    leaseMs: integer('lease_ms').notNull(),
    backoffBaseMs: integer('backoff_base_ms').notNull(),
    backoffMaxMs: integer('backoff_max_ms').notNull(),
    backoffFactor: doublePrecision('backoff_factor').notNull(),
    sentAt: timestamptz('sent_at').notNull(),
    type: text('type'),
    key: text('key'),
    data: verbatimJson('data').notNull(),
    headers: verbatimJson('headers'),
  }
}

/** Queues, their messages, dead letters and deduplication keys, and the topics bound to each queue. */
export function queueTables(schema: PgSchema) {
  const queues = schema.table(
    'queues',
    {
      id: integer('id').primaryKey().generatedAlwaysAsIdentity(),
      name: text('name').notNull().unique(),
      createdAt: writtenAt('created_at'),
      /** How long finished messages are kept; null: they are deleted at once. */
      retainFinishedMs: bigint('retain_finished_ms', { mode: 'number' }),
      /** Nothing is claimed until the queue is resumed. */
      paused: boolean('paused').notNull().default(false),
      /** How many messages may be leased at once; null: any number. */
      concurrency: integer('concurrency'),
      /** How many messages of a key may be leased at once, without an order; null or 1: one, in order. */
      keyConcurrency: integer('key_concurrency'),
      /** How many messages may be claimed per second; null: any number. */
      rateLimit: doublePrecision('rate_limit'),
      /** Like `rate_limit`, but for the messages of each key. */
      keyRateLimit: doublePrecision('key_rate_limit'),
      /** How many messages may have their first start in any period of `start_period_ms`; null: any number. */
      startLimit: integer('start_limit'),
      startPeriodMs: bigint('start_period_ms', { mode: 'number' }),
      /** The same, for the messages of each key. */
      keyStartLimit: integer('key_start_limit'),
      keyStartPeriodMs: bigint('key_start_period_ms', { mode: 'number' }),
      /** False: a key has no order, even if only one of its messages may be leased. */
      keyOrder: boolean('key_order'),
      /** The URL that each message is sent to; null: workers claim them. */
      targetUrl: text('target_url'),
      targetTimeoutMs: integer('target_timeout_ms'),
      /** Signs the requests to the target. Encrypted if a master key is set. */
      targetSecret: text('target_secret'),
      /** Basic credentials for the target as JSON, encrypted in the same way. */
      targetAuth: text('target_auth'),
      /** Changes with the target. A sender that knows another one gets no more messages. */
      targetVersion: integer('target_version').notNull().default(0),
      /** When a message was last claimed, up to 15 seconds too early. Tells a busy queue from a stalled one. */
      claimedAt: timestamptz('claimed_at'),
      /** Its messages are runs. Those that have ended are kept in `runs`, for `retain_finished_ms`: see `expired_runs.sql`. */
      isJob: boolean('is_job').notNull().default(false),
      /** Its messages only wake a consumer of an app. It has a row in `jobs`, but no runs, so `isJob` is false. */
      isConsumer: boolean('is_consumer').notNull().default(false),
      hasFailureHook: boolean('has_failure_hook').notNull().default(false),
      /** The queue of the job that runs its `onEnd`; null: it has none. */
      endHookId: integer('end_hook_id'),
      /** The options of its job, from which its messages get `start_by` and `finish_by`; null: no deadline. */
      startWithinMs: bigint('start_within_ms', { mode: 'number' }),
      finishWithinMs: bigint('finish_within_ms', { mode: 'number' }),
      /** A claim has met a message with a tenant, so claims go by turns. */
      hasTenants: boolean('has_tenants').notNull().default(false),
      /** The options of its job's shared limits, as in `job_limits`; null: it has none. */
      limitOptions: text('limit_options').array(),
      /** Until then, it may have dedupe keys that are stored without their tenant: see `assign_shared_keys.sql`. */
      sharedKeysUntil: timestamptz('shared_keys_until'),
    },
    (t) => [
      check('queues_retain_finished', sql`${t.retainFinishedMs} > 0`),
      check('queues_target', sql`(${t.targetUrl} is null) = (${t.targetSecret} is null)`),
      index('queues_target_url').on(t.id).where(isNotNull(t.targetUrl)),
    ],
  )

  /** For queues with a rate limit: when the next message may be claimed, of the whole queue or of a key. */
  const paces = schema.table(
    'paces',
    {
      queueId: integer('queue_id').notNull(),
      /** '': the whole queue. */
      key: text('key').notNull(),
      nextAt: timestamptz('next_at').notNull(),
    },
    (t) => [primaryKey({ columns: [t.queueId, t.key] }), index('paces_next').on(t.nextAt)],
  )

  /** The first starts that start limits count: see `room_for_starts.sql`. */
  const starts = schema.table(
    'starts',
    {
      /** The `key_lock` of the queue or of a key. It is a hash, so no customer's name outlives its erasure here. */
      subject: bigint('subject', { mode: 'bigint' }).notNull(),
      /** Without gaps, for each subject. */
      number: bigint('number', { mode: 'number' }).notNull(),
      at: timestamptz('at').notNull(),
      queueId: integer('queue_id').notNull(),
    },
    (t) => [primaryKey({ columns: [t.subject, t.number] }), index('starts_at').on(t.queueId, t.at)],
  )

  /**
   * No foreign key to queues, because all senders would then lock the same row.
   *
   * The states: `ready`: can be claimed; claims look through no others. `delayed`: until `due_at`. `leased`: until
   * `due_at`. `blocked`: behind another message with its key. `done`: kept until `due_at`. A run that waits without
   * a timeout is `delayed` without a `due_at`.
   */
  const messages = schema.table(
    'messages',
    {
      id: bigint('id', { mode: 'number' }).primaryKey().generatedByDefaultAsIdentity(),
      dueAt: timestamptz('due_at'),
      leaseToken: uuid('lease_token'),
      queueId: integer('queue_id').notNull(),
      state: text('state', { enum: ['ready', 'delayed', 'leased', 'blocked', 'done'] }).notNull(),
      ...carried(),
      /** Why the last attempt failed, if the worker said so. */
      lastError: text('last_error'),
      /** The message was leased while its queue had a concurrency limit or a shared limit. */
      counted: boolean('counted'),
      /** It was leased from a queue where several messages of a key can be leased at once. */
      sharesKey: boolean('shares_key'),
      /** The latest id of any message when this one last moved in the queue: see `move_front.sql`. */
      stamp: bigint('stamp', { mode: 'number' }),
      /** Equal to `due_at` while the message only waits for the rate limit of its key. */
      pacedUntil: timestamptz('paced_until'),
      /** If the current lease expires, its attempt doesn't count. */
      provisional: boolean('provisional'),
      /** How many of its leases have expired; null: none. */
      lapses: integer('lapses'),
      /** A run is cancelled at these times (R16). Its first claim removes `start_by`, and sets `finish_by`. */
      startBy: timestamptz('start_by'),
      finishBy: timestamptz('finish_by'),
      /** Whose turns it uses (Q10); '': it has no tenant. */
      tenant: text('tenant').notNull().default(''),
      /** Start limits neither count it again nor hold it back. Claims only set it in queues that have one. */
      started: boolean('started'),
      /** Who claimed it last. Claims only set it for jobs. */
      worker: text('worker'),
      /** Somebody waits for its result, so its end notifies: see `mark_awaited.sql`. */
      awaited: boolean('awaited'),
    },
    (t) => [
      // without tenants, exactly the order of a claim, which would otherwise sort all waiting messages; tenants come
      // first, so that such a claim notices them
      index('messages_ready')
        .on(t.queueId, t.priority, t.tenant.desc().nullsFirst(), t.id)
        .where(sql`${t.state} = 'ready'`),
      // for a claim of certain types, which takes no turns
      index('messages_ready_type')
        .on(t.queueId, t.type, t.priority, t.id)
        .where(sql`${t.state} = 'ready' and ${t.type} is not null`),
      // finds the messages whose state changes with time, and when the next one is due
      index('messages_due')
        .on(t.queueId, t.dueAt)
        .where(sql`${t.state} in ('delayed', 'leased')`),
      index('messages_done')
        .on(t.queueId, t.dueAt)
        .where(sql`${t.state} = 'done'`),
      // finds the first message of a key
      index('messages_key')
        .on(t.queueId, t.key, t.id)
        .where(sql`${t.key} is not null and ${t.state} <> 'done'`),
      // lets the database itself guarantee the order per key: no two messages of a key are leased at once, unless allowed
      uniqueIndex('messages_key_leased')
        .on(t.queueId, t.key, sql`(case when ${t.sharesKey} then ${t.id} else 0 end)`)
        .where(sql`${t.key} is not null and ${t.state} = 'leased'`),
      // finds the next message of a key if several can be leased at once; its order differs from that of
      // `messages_key`, so that a query can choose between them
      index('messages_key_blocked')
        .on(t.queueId, t.key.desc().nullsFirst(), t.id)
        .where(sql`${t.state} = 'blocked'`),
      // these two find messages that have started among those that a start limit holds back; their orders differ from
      // those of the other indexes, so that a query can choose them
      index('messages_started')
        .on(t.queueId, t.priority, t.id)
        .where(sql`${t.started} and ${t.state} = 'ready'`),
      index('messages_started_blocked')
        .on(t.queueId, t.key.asc().nullsFirst(), t.id)
        .where(sql`${t.started} and ${t.state} = 'blocked'`),
      index('messages_counted')
        .on(t.queueId, t.dueAt, t.id)
        .where(sql`${t.counted} and ${t.state} = 'leased'`),
      index('messages_stamp').on(t.queueId, t.stamp).where(isNotNull(t.stamp)),
      index('messages_deadline')
        .on(sql`coalesce(${t.finishBy}, ${t.startBy})`)
        .where(sql`coalesce(${t.finishBy}, ${t.startBy}) is not null`),
      check('messages_lease', sql`(${t.state} = 'leased') = (${t.leaseToken} is not null)`),
    ],
  )

  /** The blocked messages of keys without an order, by priority. Rows may be out of date: see `take_blocked.sql`. */
  const blockedPriorities = schema.table(
    'blocked_priorities',
    {
      /** The `key_lock` of the key. */
      subject: bigint('subject', { mode: 'bigint' }).notNull(),
      id: bigint('id', { mode: 'number' }).notNull(),
      queueId: integer('queue_id').notNull(),
      priority: smallint('priority').notNull(),
    },
    (t) => [primaryKey({ columns: [t.queueId, t.subject, t.priority, t.id] })],
  )

  /** Where the messages of a queue begin, while an old snapshot keeps dead rows: see `move_front.sql` and `replace_front.sql`. */
  const queueFronts = schema.table(
    'queue_fronts',
    {
      queueId: integer('queue_id').notNull(),
      /** The next `stamp`, negated, so that the row comes before its dead predecessors in the index. */
      rank: bigint('rank', { mode: 'number' }).notNull(),
      /** The transactions that have to end before the next stamp is valid; null: not known yet. */
      writers: text('writers').array(),
      /** Messages with this stamp or a later one can be anywhere; null: the front is at the very beginning. */
      stamp: bigint('stamp', { mode: 'number' }),
      /** From each of these priorities up to the next, no other ready message without a tenant has an id below that in `ids`. */
      priorities: integer('priorities').array().notNull(),
      ids: bigint('ids', { mode: 'number' }).array().notNull(),
      /** Each tenant and priority with other ready messages, and the lowest id of those; null: there are none. */
      headPriorities: integer('head_priorities').array(),
      headTenants: text('head_tenants').array(),
      headIds: bigint('head_ids', { mode: 'number' }).array(),
      /** No other delay or lease ends earlier. */
      dueAt: timestamptz('due_at').notNull(),
      /** No other lease that counts for the concurrency ends earlier. */
      countedAt: timestamptz('counted_at').notNull(),
      movedAt: timestamptz('moved_at').notNull(),
    },
    (t) => [primaryKey({ columns: [t.queueId, t.rank] })],
  )

  /** For each priority of a queue, the tenant that had the last turn: see `pass_turn.sql`. */
  const queueTurns = schema.table(
    'queue_turns',
    {
      queueId: integer('queue_id').notNull(),
      priority: smallint('priority').notNull(),
      /** Falls with each change, so that the row comes before its dead predecessors in the index. */
      rank: bigint('rank', { mode: 'number' }).notNull(),
      tenant: text('tenant').notNull(),
    },
    (t) => [primaryKey({ columns: [t.queueId, t.priority, t.rank] })],
  )

  const deadLetters = schema.table(
    'dead_letters',
    {
      /** The message's own number, which it gets back when it is redriven. */
      id: bigint('id', { mode: 'number' }).primaryKey(),
      queueId: integer('queue_id').notNull(),
      ...carried(),
      diedAt: timestamptz('died_at').notNull(),
      reason: text('reason').notNull(),
    },
    (t) => [index('dead_letters_queue').on(t.queueId, t.id)],
  )

  const dedupeKeys = schema.table(
    'dedupe_keys',
    {
      queueId: integer('queue_id').notNull(),
      /**
       * With its tenant: see `stored_dedupe_key.sql`. A line break and an id stand for a message that was replaced while it
       * ran: see `replace_messages.sql`.
       */
      key: text('key').notNull(),
      messageId: bigint('message_id', { mode: 'number' }).notNull(),
      expiresAt: timestamptz('expires_at').notNull(),
      /** The key holds until its message is done; `expires_at` only says when to check that. */
      untilDone: boolean('until_done').notNull().default(false),
      /** The key is free once its message has failed or was cancelled. */
      unlessFailed: boolean('unless_failed').notNull().default(false),
      /** When the first of the messages was sent that have replaced each other without a start. */
      firstSentAt: timestamptz('first_sent_at'),
      /** No earlier event may take the key, because a later event or send has had it. */
      eventOffset: bigint('event_offset', { mode: 'number' }),
    },
    (t) => [
      primaryKey({ columns: [t.queueId, t.key] }),
      index('dedupe_keys_expiry').on(t.expiresAt),
      index('dedupe_keys_unless_failed')
        .on(t.messageId)
        .where(sql`${t.unlessFailed}`),
    ],
  )

  const topicBindings = schema.table(
    'topic_bindings',
    {
      topic: text('topic').notNull(),
      queueId: integer('queue_id')
        .notNull()
        .references(() => queues.id, { onDelete: 'cascade' }),
      createdAt: writtenAt('created_at'),
    },
    (t) => [primaryKey({ columns: [t.topic, t.queueId] }), index('topic_bindings_queue').on(t.queueId)],
  )

  return {
    queues,
    paces,
    starts,
    messages,
    blockedPriorities,
    queueFronts,
    queueTurns,
    deadLetters,
    dedupeKeys,
    topicBindings,
  }
}
