import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import type { Ports } from '../../base/ports/ports.ts'
import type { Polls } from '../../base/ports/waker.ts'
import type { ClaimedMessage, NewMessage } from '../queues/message.ts'
import { sendMessages } from '../queues/send-messages.ts'
import { publishToTopic } from '../queues/topics.ts'
import { createSettler } from '../queues/work/settler.ts'
import { createNotifier, type Notifier } from '../../postgres/wakes/notifier.ts'
import { sql } from 'drizzle-orm'
import { findQueue, provision, verify } from './addresses.ts'
import { createInbox } from './inbox.ts'
import { createTransactionScopes, type TransactionScopes } from './node-transaction-scope.ts'
import { resolveSettings, type BusEndpointOptions } from './options.ts'
import { endsWithin } from '../../base/ports/deadline.ts'
import { createSettlements, type Settlements } from './settlements.ts'
import { topicOf } from './topic-name.ts'

/** A message to send, with its body as JSON text. */
export type Outgoing = Omit<NewMessage, 'type' | 'maxAttempts' | 'leaseMs' | 'backoff'> & {
  /** The bus's `$name`. */
  name: string
}

/**
 * What every transport of the bus does, whatever the bus's version: send by `$name`, receive with leases, settle
 * once, and use transactions. The transport translates this to the interface of its version.
 */
export interface BusEndpoint extends Settlements {
  readonly db: Db
  readonly queue: string
  readonly scopes: TransactionScopes
  /** @throws DATABASE_UNAVAILABLE, NOT_MIGRATED */
  connect(): Promise<void>
  /**
   * Creates or checks, depending on `provision`, the bindings of the queue to these message names and topics.
   *
   * @throws ENDPOINT_NOT_FOUND, INVALID_NAME
   */
  subscribe(to: { messageNames: readonly string[]; topics: readonly string[] }): Promise<void>
  start(): void
  /** Waits for a message; undefined once stopped. */
  next(): Promise<ClaimedMessage | undefined>
  stop(): Promise<void>
  /** Sends to every queue that is bound to the name. Returns their number. */
  publish(message: Outgoing): Promise<number>
  /** @throws ENDPOINT_NOT_FOUND */
  sendTo(queue: string, message: Outgoing): Promise<void>
  /**
   * Finishes settling messages, and closes what the endpoint opened itself. Every call returns the same promise.
   */
  close(): Promise<void>
}

/** How long a settlement waits for others to join it. */
const settleBatchMs = 1
const settleBatchSize = 100
/** How long `close` keeps trying to settle messages. */
const closeMs = 5000

/**
 * Creates an endpoint, which does nothing until `connect` or `start`.
 *
 * @throws INVALID_NAME, INVALID_INPUT naming the option
 */
export function createBusEndpoint(options: BusEndpointOptions, ports: Ports): BusEndpoint {
  const settings = resolveSettings(options)
  const { queueName: queue, maxAttempts } = settings
  const { db, notifier, owned } = openStore(options, settings.polls, ports)
  const scopes = createTransactionScopes()
  const settler = createSettler(db, queue, { ports, batchSize: settleBatchSize, batchMs: settleBatchMs })
  const inbox = createInbox({ db, queue, attach: notifier.attach, settler, ...settings, ports })
  let queueId: number | undefined
  let closing: Promise<void> | undefined
  return {
    db,
    queue,
    scopes,
    ...createSettlements({ db, queue, maxAttempts, ports, scopes, inbox, settler }),
    ...createSending(db, scopes, maxAttempts),
    connect: () => probe(db),
    async subscribe({ messageNames, topics }) {
      const wanted = { queue, topics: [...new Set([...messageNames.map(topicOf), ...topics])] }
      queueId = await (settings.provision === 'create' ? provision : verify)(db, ports.log, wanted)
    },
    start() {
      if (queueId === undefined) throw new Error('the endpoint was not subscribed to anything')
      notifier.start()
      inbox.start(queueId)
    },
    next: () => inbox.next(),
    stop: () => inbox.stop(),
    close: () => (closing ??= close()),
  }

  async function close(): Promise<void> {
    await endsWithin(ports.clock, closeMs, inbox.stop().then(settler.flush))
    settler.hurry()
    await inbox.close()
    if (owned) await Promise.all([notifier.close(), db.close()])
  }
}

function openStore(
  options: BusEndpointOptions,
  polls: Polls,
  ports: Ports,
): { db: Db; notifier: Notifier; owned: boolean } {
  if (options.db === undefined)
    return { db: options.millrace.db, notifier: options.millrace.notifier, owned: false }
  const { db } = options
  const notifier = createNotifier({
    connect: (signal) => db.connectDirect({ signal }),
    schema: db.schema,
    ports,
    listen: options.listen ?? db.capabilities.listen,
    polls,
  })
  return { db, notifier, owned: true }
}

/** Reports a wrong address or missing tables at once, even if the bus only sends. */
async function probe(db: Db): Promise<void> {
  await runQuery(db, sql`select from ${db.tables.queues} limit 1`)
}

function createSending(
  db: Db,
  scopes: TransactionScopes,
  maxAttempts: number,
): Pick<BusEndpoint, 'publish' | 'sendTo'> {
  const toNew = ({ name, ...rest }: Outgoing): NewMessage => ({ ...rest, type: name, maxAttempts })
  const inTurn = <T>(statement: (tx: { tx?: never }) => Promise<T>): Promise<T> => {
    const scope = scopes.current()
    if (scope === undefined) return statement({})
    return scope.inTurn(() => statement({ tx: scope.tx as never }))
  }
  return {
    publish: (message) =>
      inTurn(async (tx) => {
        const { queueIds } = await publishToTopic(db, topicOf(message.name), [toNew(message)], tx)
        return queueIds.length
      }),
    sendTo: (queue, message) =>
      inTurn(async (tx) => {
        await findQueue(db, queue, tx)
        await sendMessages(db, queue, [toNew(message)], tx)
      }),
  }
}
