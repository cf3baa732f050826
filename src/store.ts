// The inside of the library: its handles, without the path that `expose` puts before their calls.
import { tellAfterCommit, type TellingDb } from './postgres/db/after-commit.ts'
import type { Calls, Target } from './postgres/db/calls.ts'
import { loanOf } from './postgres/db/adapters/lend.ts'
import { guardWrites } from './postgres/db/guard-writes.ts'
import {
  insideTransaction,
  isInsideTransaction,
  outsideTransactions,
} from './postgres/db/open-transaction.ts'
import type { BatchResults, BatchWork, Db, StoreTransaction } from './postgres/db/port.ts'
import { invalidInput, MillraceError } from './base/errors/millrace-error.ts'
import { assertReadableName, assertSharedName } from './base/names/names.ts'
import { createEventTypes, eventTypeCalls } from './events/event-types/event-types-handle.ts'
import { createSources, sourceCalls } from './webhooks/inbound/sources-handle.ts'
import { createKeys, keyCalls } from './admin/keys/keys-handle.ts'
import { createLockHandle, lockCalls } from './work/locks/lock-handle.ts'
import { listLocks } from './work/locks/read-lock.ts'
import { errorLog } from './base/ports/console-log.ts'
import { logLockWaits } from './postgres/db/lock-retry.ts'
import type { Ports } from './base/ports/ports.ts'
import { pollsOf, type AttachWaker } from './base/ports/waker.ts'
import { attachToQueues } from './work/queues/claim-or-wait.ts'
import {
  createQueueHandle,
  queueCalls,
  type QueueHandle,
  type QueueParts,
} from './work/queues/queue-handle.ts'
import { listQueues } from './work/queues/queue-stats.ts'
import { createTopicHandle, topicCalls, type TopicHandle } from './work/queues/topic-handle.ts'
import { listTopics } from './work/queues/topics.ts'
import { workQueue, type Worker } from './work/queues/work/work-queue.ts'
import { createSchedules, scheduleCalls } from './work/schedules/schedules-handle.ts'
import type { Codec } from './events/streams/codec.ts'
import {
  createStreamHandle,
  streamCalls,
  type EventMap,
  type StreamHandle,
  type StreamParts,
} from './events/streams/stream-handle.ts'
import { listStreams } from './events/streams/stream-info.ts'
import { eraseEvents } from './admin/tenants/erase-tenant.ts'
import { createTenants, tenantCalls } from './admin/tenants/tenants-handle.ts'
import { createSystemPorts } from './base/ports/system-ports.ts'
import type { Millrace, MillraceOptions } from './millrace.ts'
import { createNotifier, type Notifier } from './postgres/wakes/notifier.ts'
import { notify } from './postgres/wakes/notify.ts'
import {
  createSealers,
  createWebhooks,
  webhookCalls,
  type Webhooks,
} from './webhooks/registry/webhooks-handle.ts'

/** A store whose calls only do their work: they join no batch of the caller's, and most of them wake nobody. */
export interface PlainStore extends Omit<Millrace, 'stream' | 'webhooks' | 'queue' | 'topic'> {
  stream(name: string, options?: { codec?: Codec }): StreamHandle<EventMap>
  readonly webhooks: Webhooks
  queue(name: string): QueueHandle<unknown>
  topic(name: string): TopicHandle<unknown>
}

/** The members of a store that are calls, or lead to calls. */
export type StoreCalls = Omit<PlainStore, 'db' | 'notifier'>

export const storeCalls: Calls<StoreCalls> = {
  stream: { calls: streamCalls, assertName: (name) => assertReadableName('stream', name) },
  queue: { calls: queueCalls, assertName: (name) => assertSharedName('queue', name) },
  topic: { calls: topicCalls, assertName: (name) => assertSharedName('topic', name) },
  lock: { calls: lockCalls, assertName: (name) => assertSharedName('lock', name) },
  webhooks: { calls: webhookCalls },
  tenants: { calls: tenantCalls },
  schedules: { calls: scheduleCalls },
  eventTypes: { calls: eventTypeCalls },
  sources: { calls: sourceCalls },
  keys: { calls: keyCalls },
  notify: { options: 2, wakes: 'nobody', skipsDeclarations: true },
  batch: { wakes: 'itself', sends: false },
  // the pool gives it until the end of the grace period, and it may be the one that closes the app
  transaction: {},
  streams: {},
  queues: { options: 0 },
  topics: {},
  locks: { skipsDeclarations: true },
  close: { skipsDeclarations: true },
  listen: 'direct',
  deliver: 'direct',
}

/** A store, and what the path of its calls needs. */
export interface OpenedStore extends Target {
  store: PlainStore
  ports: Ports
}

/** @throws like `createMillrace` */
export function openStore(options: MillraceOptions): OpenedStore {
  assertDriver(options.db)
  const ports = options.ports ?? createSystemPorts(errorLog)
  logLockWaits(options.db, ports)
  const telling = options.deliver && tellAfterCommit(options.db, options.deliver, ports)
  const db = telling?.db ?? options.db
  return { db, telling, ports, store: createStore({ ...options, db }, ports, telling?.tell) }
}

function createStore(options: MillraceOptions, ports: Ports, tell?: TellingDb['tell']): PlainStore {
  const { db } = options
  const deliver = (): void => void tell?.({ streamIds: 'all' })
  const published: StreamParts['published'] =
    tell && ((streamId, given) => tell({ streamIds: [streamId] }, given))
  const settled: QueueParts['settled'] = tell && ((given) => tell('queues', given))
  const notifier = createNotifier({
    connect: (signal) => db.connectDirect({ signal }),
    schema: db.schema,
    ports,
    listen: options.listen ?? db.capabilities.listen,
    polls: pollsOf(options),
  })
  let closing: Promise<void> | undefined
  let closed: MillraceError | undefined
  // In workerd, only the request that has made a signal can use it. There, waiting claims end with the notifier.
  const ending = globalThis.navigator?.userAgent === 'Cloudflare-Workers' ? undefined : new AbortController()
  const assertOpen = (): void => {
    if (closed !== undefined) throw closed
  }
  const open = (): Notifier => {
    assertOpen()
    notifier.start()
    return notifier
  }
  const attach: AttachWaker = (subject, longestPollMs) => open().attach(subject, longestPollMs)
  const { startWorker, stopWorkers } = createWorkers(db, open, ports, deliver, options.stopping)
  const sealerOf = createSealers(options.webhooks ?? {})
  const targetRules = async () => ({ sealer: await sealerOf(), policy: options.webhooks?.targets ?? {} })
  const claimWait = { clock: ports.clock, attach: attachToQueues(db, attach) }
  return {
    db,
    notifier,
    stream(name, given = {}) {
      const { clock, log } = ports
      return createStreamHandle(name, {
        db,
        attach,
        clock,
        log,
        codec: given.codec,
        assertOpen,
        published,
        moved: settled,
        erase: (offsets, erasing) => eraseEvents(db, { stream: name, offsets }, { ...erasing, clock }),
      })
    },
    streams: (range) => listStreams(db, range),
    eventTypes: createEventTypes(db),
    webhooks: createWebhooks(db, ports, options.webhooks),
    tenants: createTenants(db, ports.clock),
    keys: createKeys(db),
    sources: createSources(db, sealerOf),
    queue: (name) =>
      createQueueHandle(name, {
        db,
        startWorker,
        claimWait,
        targetRules,
        settled,
        assertOpen,
        closing: ending?.signal,
      }),
    queues: (range) => listQueues(db, range),
    topic: (name) => createTopicHandle(name, db),
    topics: ({ after, limit = 100 } = {}) => listTopics(db, { after, limit }),
    lock: (name) => createLockHandle(name, db, ports),
    locks: ({ after = '', limit = 100 } = {}) => listLocks(db, { after, limit }),
    schedules: createSchedules(db),
    notify: (channel, payload, tx) => notify(db, channel, payload, tx),
    listen: (channel, listening) => open().listen(channel, listening),
    ...createTransactions(db),
    deliver,
    close() {
      closed ??= new MillraceError('STORE_CLOSED', 'the store was closed')
      // workers may need time to finish, but a waiting claim can end at once
      ending?.abort(closed)
      return (closing ??= stopWorkers()
        .then(() => Promise.all([notifier.close(), db.close()]))
        .then(() => {}))
    },
  }
}

function assertDriver(db: unknown): void {
  if (typeof db === 'object' && db !== null && 'capabilities' in db) return
  throw invalidInput(
    'db',
    'must come from a driver, such as createNodePostgresDb from millrace/node-postgres',
  )
}

/** Both are rejected inside an open transaction, because they wouldn't be part of it. */
function createTransactions(db: Db): Pick<Millrace, 'transaction' | 'batch'> {
  const assertNotInside = (): void => {
    if (!isInsideTransaction(db.drizzle)) return
    throw invalidInput('transaction', 'is already open: use its `tx`, or `tx.transaction` for a savepoint')
  }
  return {
    async transaction<T>(work: (tx: StoreTransaction) => Promise<T>): Promise<T> {
      assertNotInside()
      return db.transaction(({ drizzle: tx }) =>
        insideTransaction(db.drizzle, () =>
          guardWrites(loanOf(tx)!, { db, isForOneStore: true }, () => work(tx as StoreTransaction)),
        ),
      )
    },
    async batch<Items extends readonly unknown[]>(work: BatchWork<Items>): Promise<BatchResults<Items>> {
      assertNotInside()
      return db.batch(work)
    },
  }
}

/** The workers of a store. They have to end before the database is closed. */
function createWorkers(
  db: Db,
  open: () => Notifier,
  ports: Ports,
  deliver: () => void,
  stopping: AbortSignal | undefined,
): Pick<QueueParts, 'startWorker'> & { stopWorkers(): Promise<void> } {
  const workers = new Map<Worker, AbortController>()
  stopping?.addEventListener('abort', () => workers.forEach((ending) => ending.abort(stopping.reason)))
  return {
    startWorker(queue, handler, options) {
      const { attach } = open()
      const ending = new AbortController()
      const settings = { ...options, pollMs: options.pollMs ?? null, ports, attach }
      const worker = outsideTransactions(() => workQueue(db, queue, handler, settings, ending))
      workers.set(worker, ending)
      void worker.stopped.then(() => workers.delete(worker))
      // what it gave back or freed last is left to the queue's target
      worker.stopped
        .then(deliver)
        .catch((err: unknown) => ports.log.warn({ err }, 'Could not wake others after a worker stopped'))
      return worker
    },
    async stopWorkers() {
      await Promise.all(Array.from(workers.keys(), (worker) => worker.stop()))
    },
  }
}
