import type { Deliver } from './postgres/db/after-commit.ts'
import { expose, type CallPath } from './postgres/db/calls.ts'
import type { BatchCalls } from './postgres/db/held-call.ts'
import type { Db, DrizzlePg, StoreTransaction, TxOption } from './postgres/db/port.ts'
import type { EventTypes } from './events/event-types/event-types-handle.ts'
import type { Sources } from './webhooks/inbound/sources-handle.ts'
import type { Keys } from './admin/keys/keys-handle.ts'
import { readEncryptionKeys } from './admin/settings/settings.ts'
import type { LockHandle } from './work/locks/lock-handle.ts'
import type { LockState } from './work/locks/read-lock.ts'
import { assertArguments } from './base/errors/unknown-options.ts'
import { ofStore, ofCreateMillrace } from './base/errors/known-options.ts'
import type { Ports } from './base/ports/ports.ts'
import type { PollOptions } from './base/ports/waker.ts'
import type { QueueHandle } from './work/queues/queue-handle.ts'
import type { QueuePage, QueueStats } from './work/queues/queue-stats.ts'
import type { TopicHandle } from './work/queues/topic-handle.ts'
import type { TopicRange, TopicSummary } from './work/queues/topics.ts'
import type { Schedules } from './work/schedules/schedules-handle.ts'
import type { Codec } from './events/streams/codec.ts'
import type { ConsumerHandle, EventMap, StreamHandle } from './events/streams/stream-handle.ts'
import type { listStreams, StreamList } from './events/streams/stream-info.ts'
import type { Tenants } from './admin/tenants/tenants-handle.ts'
import type { Listener, ListenOptions } from './postgres/wakes/fan-out.ts'
import type { Notifier } from './postgres/wakes/notifier.ts'
import type { WebhookOptions, Webhooks } from './webhooks/registry/webhooks-handle.ts'
import { openStore, storeCalls, type OpenedStore, type StoreCalls } from './store.ts'

export type { ImportedEndpoint, ImportResult } from './base/api/webhook-import.ts'
export type { Transaction } from './postgres/db/adapters/clients.ts'

/** The options of {@link createMillrace}. */
export interface MillraceOptions extends PollOptions {
  /** From `millrace/node-postgres`, `millrace/postgres-js`, `millrace/neon-ws`, `millrace/neon-http` or `millrace/pglite`. */
  db: Db
  /**
   * Set this to false to poll instead of using LISTEN, which doesn't work through a pooler in transaction mode.
   * Default: what the driver supports.
   */
  listen?: boolean
  /** Clock, random and log. Default: the system's, with a log that only prints errors. */
  ports?: Ports
  /**
   * For serverless platforms: pass `edge.deliver(env, waitUntil)` from `millrace/edge` to deliver what this library
   * publishes and sends. Without it, and without a forwarder, events and messages wait for the next cron run or
   * publish over HTTP.
   *
   * The store calls it after these:
   *
   * - streams: `publish`, `publishMany`, `configure`
   * - queues: `send`, `sendMany`, `update`, `cancel`, `redrive`, `configure`, and a worker that stops. If the queue
   *   has a target, also `ack`, `giveBack`, `retry` and `fail`
   * - topics: `publish`
   * - webhooks: `create`, `import`, `update`, `resume`, `seek`, `recover`, `redrive`, `retry`, `retryAll`, `giveUp`, `rotateSecret`
   * - schedules: `put`, `resume`, `runNow`
   * - tenants: `resume`, `erase`
   *
   * `transaction` and `batch` call it once, after the commit. In a transaction that you began yourself, the write's
   * statement returns the transaction's id, which adds no round trip. The store then checks on another connection
   * whether it has ended: after 20 ms, then with pauses that double up to 5 seconds. It holds no connection in
   * between. A commit calls `deliver`, and a rollback doesn't. After 15 minutes, six failed checks in a row or
   * `close`, it calls `deliver` anyway.
   *
   * The app and `edge.deliver` keep a serverless function alive meanwhile. If you write or wrap `deliver`, give it a
   * `waitUntil` property. If it has an `isNeeded()` that returns false, the store doesn't wait.
   */
  deliver?: Deliver
  /**
   * How to create webhooks and targets of queues. Use the same settings as the processes that deliver. Default:
   * the key in `MILLRACE_ENCRYPTION_KEY`, and only https and public addresses.
   */
  webhooks?: WebhookOptions
  /** @internal Stops the workers, with its reason. */
  stopping?: AbortSignal
}

/** Millrace as a library, on one database. */
export interface Millrace {
  readonly db: Db
  /** The LISTEN connection and its mode. */
  readonly notifier: Notifier
  /** A stream by name, typed by its events. Sends no query. */
  stream<Events extends EventMap = Record<string, unknown>>(
    name: string,
    options?: { codec?: Codec },
  ): { consumer(name: string): BatchCalls<ConsumerHandle<Events>, 'save'> } & BatchCalls<
    StreamHandle<Events>,
    'publish' | 'publishMany'
  >
  /**
   * Returns a page of streams, sorted by name, as `{ streams, next }`. `next` is null on the last page.
   *
   * @param range.cursor The `next` of the previous page.
   * @param range.limit The size of the page: 1 to 100, default 50.
   * @param range.prefix Only streams whose names begin with this. Default: all.
   * @example
   * const { streams } = await app.store.streams({ prefix: 'order' })
   */
  streams(range?: Parameters<typeof listStreams>[1]): Promise<StreamList>
  /** The event types of streams, and their schemas. */
  readonly eventTypes: EventTypes
  readonly webhooks: BatchCalls<Webhooks, 'create'>
  readonly tenants: Tenants
  readonly keys: Keys
  /** The addresses at which the HTTP API receives the webhooks of providers. */
  readonly sources: Sources
  /** A queue by name, typed by the data of its messages. Sends no query. */
  queue<Data = unknown>(name: string): BatchCalls<QueueHandle<Data>, 'send' | 'sendMany'>
  /** Lists queues by name, with their message counts: 100 by default. */
  queues(range?: QueuePage): Promise<QueueStats[]>
  /** A topic by name. Its messages go to every queue that is bound to it. Sends no query. */
  topic<Data = unknown>(name: string): BatchCalls<TopicHandle<Data>, 'publish'>
  /** Lists topics that have queues, by name: 100 by default. */
  topics(range?: Partial<TopicRange>): Promise<TopicSummary[]>
  /** A lock by name. Sends no query. */
  lock(name: string): LockHandle
  /** Lists locks that are held, by name: 100 by default. */
  locks(range?: { after?: string; limit?: number }): Promise<LockState[]>
  readonly schedules: Schedules
  /** Notifies a channel, at most 7999 bytes. In a transaction it is sent on commit (N1). */
  notify(channel: string, payload: string, options?: TxOption): Promise<void>
  /** Listens to a channel. Anyone can send to it with `pg_notify`. */
  listen(channel: string, options?: ListenOptions): Listener
  /**
   * Runs `work` in a transaction, and returns its result. It commits when `work` resolves, and rolls back when `work`
   * rejects. `tx` is a Drizzle transaction: use it for your own tables, and pass it as `{ tx }` to every Millrace call.
   *
   * @example
   * await app.store.transaction(async (tx) => {
   *   await tx.insert(sales).values(order)
   *   await orders.publish({ type: 'order.placed', key: order.id, data: order }, { tx })
   * })
   * @throws TRANSACTION_UNSUPPORTED with neon-http, except in `app.store`; INVALID_INPUT for a call without `{ tx }`, which would
   *   commit on its own (runtimes without `AsyncLocalStorage` can't detect that)
   */
  transaction<T>(work: (tx: StoreTransaction) => Promise<T>): Promise<T>
  /** The same. Types that are derived with `Parameters` get this one, which fits any Drizzle transaction. */
  transaction<T>(work: (tx: DrizzlePg) => Promise<T>): Promise<T>
  /**
   * Commits several writes together, all or none, and returns their results in order. It works with every driver, and
   * with neon-http it is one request. `work` returns the writes without awaiting them. Each runs even if an earlier one
   * changes no row, so publish beside an update in `transaction`.
   *
   * These writes need several statements: `trim`; `put`, `resume` and `runNow` of schedules; `pause`, `resume`,
   * `rotateSecret`, `recover`, `redrive`, `retry`, `retryAll` and `giveUp` of webhooks; `suspend` and `resume` of tenants.
   *
   * @example
   * await app.store.batch((tx) => [
   *   tx.insert(sales).values(order),
   *   orders.publish({ type: 'order.placed', key: order.id, data: order }, { tx }),
   * ])
   * @throws TRANSACTION_UNSUPPORTED for a write with several statements, such as `trim`, which needs `transaction`;
   *   INVALID_INPUT for a call without `{ tx }`, which would commit on its own
   */
  batch: Db['batch']
  /** Delivers whatever is due, if `deliver` was set: for example, what you wrote with SQL. The library's calls do this themselves. */
  deliver(): void
  /**
   * Stops workers, ends subscriptions, listeners and the connection, and closes the database. Later calls fail with
   * STORE_CLOSED.
   */
  close(): Promise<void>
}

/** Without a key in the options, the store uses the same variables as the processes that deliver. */
function withEncryptionKeys(given: WebhookOptions | undefined): WebhookOptions {
  if (given?.encryptionKey !== undefined) return given
  const { encryptionKey, previousEncryptionKeys } = readEncryptionKeys(globalThis.process?.env ?? {})
  return {
    ...given,
    encryptionKey: encryptionKey ?? undefined,
    previousEncryptionKeys: given?.previousEncryptionKeys ?? previousEncryptionKeys,
  }
}

/**
 * Creates a Millrace store on a database. It connects with the first call, and starts to listen with the first
 * subscription or `listen`.
 *
 * @throws INVALID_INPUT if a poll interval is invalid, or if `db` doesn't come from a driver of Millrace;
 *   INVALID_SETTING if `MILLRACE_ENCRYPTION_KEY` is too short, or easy to guess
 */
export function createMillrace(options: MillraceOptions): Millrace {
  assertArguments(ofCreateMillrace, [options])
  const opened = openStore({ ...options, webhooks: withEncryptionKeys(options.webhooks) })
  const { db, notifier } = opened.store
  const path: CallPath<OpenedStore> = {
    open: () => opened,
    ports: opened.ports,
    waitUntil: (work) => options.deliver?.waitUntil?.(work),
  }
  return {
    db,
    notifier,
    ...expose<StoreCalls, OpenedStore>(storeCalls, ofStore, path, ({ store }) => store),
  } as Millrace
}
