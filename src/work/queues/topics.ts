import { and, asc, eq, sql, type SQL } from 'drizzle-orm'
import { toNumber, toNumbers } from '../../postgres/db/decode.ts'
import { retryWhileLocked } from '../../postgres/db/lock-retry.ts'
import { withLockTimeout, type CalledAt, type LockTimeout } from '../../postgres/db/lock-timeout.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { requestOf, runOnce } from '../../postgres/db/run-once.ts'
import { qualified, runQuery, translated } from '../../postgres/db/run.ts'
import { wakesAfterCommit } from '../../postgres/db/wake-after-commit.ts'
import { inWriteSpan } from '../../base/ports/tracing.ts'
import { assertReadableName, assertSharedName } from '../../base/names/names.ts'
import type { NewMessage } from './message.ts'
import {
  commonTenant,
  dedupeKeysOf,
  readyMessages,
  sendArguments,
  type SendOptions,
} from './send-arguments.ts'

/** A queue that is bound to a topic. */
export interface TopicBinding {
  topic: string
  queue: string
}

/**
 * Binds a queue, so that it receives everything published to the topic from now on. Creates the queue if needed.
 * Binding it again has no effect. Returns whether this call bound it.
 *
 * @throws INVALID_NAME
 */
export async function bindQueue(db: Db, binding: TopicBinding, options: TxOption = {}): Promise<boolean> {
  assertSharedName('topic', binding.topic)
  assertSharedName('queue', binding.queue)
  const on = executorFor(db, options)
  const rows = await runQuery(
    on,
    sql`insert into ${on.tables.topicBindings} (topic, queue_id)
      select ${binding.topic}::text, ${qualified(on, 'ensure_queue')}(${binding.queue}::text)
      on conflict do nothing returning 1 as bound`,
  )
  return rows.length > 0
}

/**
 * Ends a binding. Messages that are already in the queue stay there. Returns whether it existed.
 *
 * @throws INVALID_NAME
 */
export async function unbindQueue(db: Db, binding: TopicBinding, options: TxOption = {}): Promise<boolean> {
  assertSharedName('topic', binding.topic)
  assertSharedName('queue', binding.queue)
  const on = executorFor(db, options)
  const rows = await runQuery(
    on,
    sql`delete from ${on.tables.topicBindings} b using ${on.tables.queues} q
      where q.id = b.queue_id and b.topic = ${binding.topic}::text and q.name = ${binding.queue}::text
      returning 1 as unbound`,
  )
  return rows.length > 0
}

/**
 * Lists the bindings of a topic, of a queue, or all, by topic and queue.
 *
 * @throws INVALID_NAME
 */
export async function listBindings(
  db: Db,
  filter: Partial<TopicBinding> = {},
  options: TxOption = {},
): Promise<TopicBinding[]> {
  if (filter.topic !== undefined) assertReadableName('topic', filter.topic)
  if (filter.queue !== undefined) assertReadableName('queue', filter.queue)
  const on = executorFor(db, options)
  const { topicBindings, queues } = on.tables
  return translated(
    on.drizzle
      .select({ topic: topicBindings.topic, queue: queues.name })
      .from(topicBindings)
      .innerJoin(queues, eq(queues.id, topicBindings.queueId))
      .where(
        and(
          filter.topic === undefined ? undefined : eq(topicBindings.topic, filter.topic),
          filter.queue === undefined ? undefined : eq(queues.name, filter.queue),
        ),
      )
      .orderBy(asc(topicBindings.topic), asc(queues.name)),
  )
}

/** A topic that queues are bound to. */
export interface TopicSummary {
  topic: string
  /** How many queues are bound. */
  queues: number
}

/** Which page of a list to return. */
export interface TopicRange {
  /** Only names after this one. */
  after?: string | undefined
  /** The maximum number: 1 to 1000. */
  limit: number
}

/** Lists the topics with bound queues by name, one page at a time. One statement. */
export async function listTopics(db: Db, { after = '', limit }: TopicRange): Promise<TopicSummary[]> {
  const rows = await runQuery<{ topic: string; queues: string }>(
    db,
    sql`select b.topic, count(*)::text as queues from ${db.tables.topicBindings} b
      where b.topic collate "C" > ${after}::text
      group by b.topic order by b.topic collate "C" limit ${limit}::integer`,
  )
  return rows.map(({ topic, queues }) => ({ topic, queues: toNumber(queues) }))
}

/**
 * Lists the queues bound to a topic by name, one page at a time. One statement.
 *
 * @throws INVALID_NAME
 */
export async function listBoundQueues(
  db: Db,
  topic: string,
  { after = '', limit }: TopicRange,
): Promise<string[]> {
  assertReadableName('topic', topic)
  const rows = await runQuery<{ name: string }>(
    db,
    sql`select q.name from ${db.tables.topicBindings} b join ${db.tables.queues} q on q.id = b.queue_id
      where b.topic = ${topic}::text and q.name collate "C" > ${after}::text
      order by q.name collate "C" limit ${limit}::integer`,
  )
  return rows.map(({ name }) => name)
}

/** The result of {@link publishToTopic}. */
export interface TopicPublished {
  /** Numbers of the queues that received the messages. Can be empty. */
  queueIds: number[]
  /** How many messages were sent in total, without duplicates. */
  sent: number
}

/**
 * Sends messages to every queue that is bound to a topic, in one statement, all or none. A dedupe key applies to
 * each queue separately. If no queue is bound, nothing is sent, and the result shows that. With `{ tx }`, it takes
 * effect when the caller's transaction commits (Q3).
 *
 * @throws INVALID_NAME, INVALID_INPUT, INVALID_JSON, JSON_TOO_DEEP
 */
export async function publishToTopic(
  db: Db,
  topic: string,
  messages: readonly NewMessage[],
  options: SendOptions = {},
): Promise<TopicPublished> {
  assertSharedName('topic', topic)
  return inWriteSpan('publish', topic, options.traceparent, (traceparent) => {
    const ready = readyMessages(messages, traceparent)
    const tenant = requestOf(db) && commonTenant(messages)
    const write = (timeoutMs: LockTimeout, calledAt?: CalledAt): Promise<TopicPublished> =>
      publish(
        db,
        topic,
        sql`${withLockTimeout(topic, timeoutMs, calledAt)}, ${sendArguments(ready)}`,
        options,
        tenant,
      )
    const key = dedupeKeysOf(ready)
    return key.length > 0 ? retryWhileLocked(db, options, { topic, key }, write) : write(null)
  })
}

async function publish(
  db: Db,
  topic: string,
  args: SQL,
  options: TxOption,
  tenant?: string,
): Promise<TopicPublished> {
  const on = executorFor(db, options)
  const wakes = wakesAfterCommit(options.tx || undefined)
  const wake =
    wakes === undefined
      ? sql`${qualified(on, 'wake_queues')}(s.o_queue_ids)`
      : sql`${qualified(on, 'announce_wake')}('topic', ${topic}::text)`
  const statement =
    options.tx === undefined && !requestOf(on)
      ? sql`call ${qualified(on, 'publish_to_topic')}(${args}, null, null)`
      : sql`select s.o_queue_ids, s.o_sent, ${wake}
        from ${qualified(on, 'send_to_topic')}(${args}) s`
  const { row } = await runOnce<{ o_queue_ids: unknown; o_sent: unknown }>(on, statement, { tenant })
  if (row === undefined) throw new Error('publish returned no row')
  const queueIds = toNumbers(row.o_queue_ids)
  for (const id of queueIds) wakes?.queues.add(id)
  return { queueIds, sent: toNumber(row.o_sent) }
}
