import { forLog } from '../../base/errors/bare-error.ts'
import { ofMillraceTransport } from '../../base/errors/known-options.ts'
import { assertArguments } from '../../base/errors/unknown-options.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type {
  CoreDependencies,
  Logger,
  Middleware,
  Transport,
  TransportInitializationOptions,
  TransportMessage,
} from '@node-ts/bus-core'
import type { Command, Event, Message, MessageAttributes } from '@node-ts/bus-messages'
import type { Db, DrizzlePg } from '../../postgres/db/port.ts'
import type { ClaimedMessage, NewMessage } from '../queues/message.ts'
import {
  purgeDeadLetters,
  redriveDeadLetters,
  type DeadLetterChoice,
  type DeadLetterPage,
  type RedriveOptions,
} from '../queues/dead-letters.ts'
import { sendMessages } from '../queues/send-messages.ts'
import { publishToTopic, type TopicPublished } from '../queues/topics.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { createSystemPorts } from '../../base/ports/system-ports.ts'
import { endsWithin } from '../../base/ports/deadline.ts'
import { decodeAttributes, encodeAttributes } from './attributes.ts'
import { createBusLog, listBusDeadLetters, retryDelayMs, type BusDeadLetter } from './bus-parts.ts'
import { provision, requireQueue, verify } from './addresses.ts'
import { Inbox } from './inbox.ts'
import { createTransactionScopes } from './node-transaction-scope.ts'
import { Settlements } from './settlements.ts'
import { topicOf } from './topic-name.ts'
import { describeFailure, serializable } from './failure.ts'
import type { QueryClient, Transaction } from '../../postgres/db/adapters/clients.ts'
import { runQuery } from '../../postgres/db/run.ts'
import {
  resolveSettings,
  type BusEndpointOptions,
  type BusMessageOptions,
  type ResolvedSettings,
} from './options.ts'
import { sql } from 'drizzle-orm'
import { createNotifier, type Notifier } from '../../postgres/wakes/notifier.ts'
import { createSettler, type Settler } from '../queues/work/settler.ts'

export type { BusAttributes } from './attributes.ts'
export type { BusDeadLetter } from './bus-parts.ts'
export type { BusFailure } from './failure.ts'
export type { QueryClient }
/** A transaction of Drizzle, or the client on which one was begun. `Transaction` from `millrace` covers every ORM. */
export type TransactionClient = DrizzlePg | QueryClient
export { topicOf }

/** Options of {@link MillraceTransport}. */
export type MillraceTransportOptions = BusEndpointOptions & {
  /** Returns options for a message, such as the key that keeps it in order. Default: none. */
  messageOptions?: (message: Message) => BusMessageOptions
}

/** The raw message that the bus passes around: the claimed message, and how often it was delivered before. */
export interface BusReceipt extends ClaimedMessage {
  /** The number of earlier deliveries, except up to two that ended in a crash (Q8). */
  failedAttempts: number
}

type Received = TransportMessage<unknown>

/** Begins a transaction, runs `work` with it, and commits once `work` resolves. */
export type Transactor = (work: (client: Transaction) => Promise<void>) => Promise<void>

/** How long a settlement waits for others to join it. */
const settleBatchMs = 1
const settleBatchSize = 100
/** How long `disconnect` keeps trying to settle messages. */
const closeMs = 5000

/**
 * A transport for `@node-ts/bus-core` 1.3 that uses Millrace's queues. Each service is a queue, and each `$name` a
 * topic: commands and events go to every queue that is bound to the name. Delivers at least once; with {@link
 * MillraceTransport.transactional}, changes to the database happen exactly once.
 *
 * - A worker that has lost its lease can't finish, return or fail the message, and logs a warning (Q1).
 * - Retries run on time, even if no notifications arrive.
 * - Stopping ends waiting reads, and gives back messages that weren't started. Running handlers settle theirs. You can
 *   start the bus again.
 * - While idle, it sends no query if notifications arrive, and otherwise one for each poll, whatever the concurrency.
 * - Bindings without a handler stay, because another version of the service may need them. `initialize` warns of them.
 *   Remove one with `store.topic(topic).unbind(queue)`.
 * - A custom handler's `topicIdentifier` is the name of any Millrace topic.
 * - Any program can send to a bus. The data is the serializer's output, and the type is the `$name`. The headers are
 *   `correlationId`, `attributes` and `stickyAttributes`, up to 8 KiB in total. Other headers arrive as attributes.
 */
export class MillraceTransport implements Transport<BusReceipt> {
  readonly #settings: ResolvedSettings
  readonly #messageOptions: MillraceTransportOptions['messageOptions']
  readonly #ownsDb: boolean
  readonly #ports: Ports
  readonly #db: Db
  readonly #notifier: Notifier
  readonly #scopes = createTransactionScopes()
  readonly #settler: Settler
  readonly #inbox: Inbox
  readonly #settlements: Settlements
  #core: CoreDependencies | undefined
  #logger: Logger | undefined
  #queueId: number | undefined
  #closing: Promise<void> | undefined

  /** @throws INVALID_NAME, INVALID_INPUT naming the option */
  constructor(options: MillraceTransportOptions) {
    assertArguments(ofMillraceTransport, [options])
    const settings = (this.#settings = resolveSettings(options))
    const ports = (this.#ports = options.ports ?? createSystemPorts(createBusLog(() => this.#logger)))
    const db = (this.#db = options.db ?? options.millrace.db)
    const queue = settings.queueName
    this.#messageOptions = options.messageOptions
    this.#ownsDb = options.db !== undefined
    this.#notifier =
      options.millrace?.notifier ??
      createNotifier({
        connect: (signal) => db.connectDirect({ signal }),
        schema: db.schema,
        ports,
        listen: options.listen ?? db.capabilities.listen,
        polls: settings.polls,
      })
    this.#settler = createSettler(db, queue, { ports, batchSize: settleBatchSize, batchMs: settleBatchMs })
    const parts = { ...settings, db, queue, ports, settler: this.#settler }
    this.#inbox = new Inbox({ ...parts, attach: this.#notifier.attach })
    this.#settlements = new Settlements({ ...parts, scopes: this.#scopes, inbox: this.#inbox })
  }

  prepare(core: CoreDependencies): void {
    this.#core = core
    this.#logger = core.loggerFactory('millrace/node-ts-bus:transport')
  }

  /** @throws DATABASE_UNAVAILABLE, NOT_MIGRATED */
  async connect(): Promise<void> {
    // reports a wrong address or missing tables at once, even if the bus only sends
    await runQuery(this.#db, sql`select from ${this.#db.tables.queues} limit 1`)
  }

  /** @throws ENDPOINT_NOT_FOUND if `provision` is `verify` and something is missing */
  async initialize({ handlerRegistry, sendOnly }: TransportInitializationOptions): Promise<void> {
    if (sendOnly) return
    const topics = new Set([
      ...handlerRegistry.getMessageNames().map(topicOf),
      ...handlerRegistry.getExternallyManagedTopicIdentifiers(),
    ])
    const wanted = { queue: this.#settings.queueName, topics: [...topics] }
    const subscribe = this.#settings.provision === 'create' ? provision : verify
    this.#queueId = await subscribe(this.#db, this.#ports.log, wanted)
  }

  async start(): Promise<void> {
    if (this.#queueId === undefined) throw new Error('the endpoint was not subscribed to anything')
    this.#notifier.start()
    this.#inbox.start(this.#queueId)
  }

  stop(): Promise<void> {
    return this.#inbox.stop()
  }

  disconnect(): Promise<void> {
    return (this.#closing ??= this.#close())
  }

  dispose(): Promise<void> {
    return (this.#closing ??= this.#close())
  }

  async publish<TEvent extends Event>(event: TEvent, attributes?: MessageAttributes): Promise<void> {
    await this.#publish(event, attributes)
  }

  /** @throws ENDPOINT_NOT_FOUND if no queue is bound to the command, which would be lost */
  async send<TCommand extends Command>(command: TCommand, attributes?: MessageAttributes): Promise<void> {
    const { queueIds } = await this.#publish(command, attributes)
    if (queueIds.length > 0) return
    throw new MillraceError(
      'ENDPOINT_NOT_FOUND',
      `no queue is bound to the command "${command.$name}": first initialize the bus that handles it, or publish an event if nobody has to receive it`,
    )
  }

  /**
   * Sends to one queue, whatever topics it is bound to.
   *
   * @throws ENDPOINT_NOT_FOUND if the queue doesn't exist
   */
  sendToAddress(queueName: string, message: Message, attributes?: MessageAttributes): Promise<void> {
    const outgoing = this.#outgoing(message, attributes)
    return this.#scopes.join(async (options) => {
      await requireQueue(this.#db, queueName, options)
      await sendMessages(this.#db, queueName, [outgoing], options)
    })
  }

  /**
   * Waits for a message; undefined once the transport is stopped. A message that can't be parsed becomes a dead
   * letter.
   */
  async readNextMessage(): Promise<TransportMessage<BusReceipt> | undefined> {
    for (;;) {
      const claimed = await this.#inbox.next()
      if (claimed === undefined) return undefined
      try {
        return this.#toTransportMessage(claimed)
      } catch (error) {
        await this.#buryUnreadable(claimed, error)
      }
    }
  }

  deleteMessage(message: Received): Promise<void> {
    return this.#settlements.settle(receiptOf(message), { outcome: 'ack' })
  }

  returnMessage(message: Received): Promise<void> {
    const receipt = receiptOf(message)
    const delayMs = retryDelayMs(this.#required().retryStrategy, receipt, this.#ports.log)
    return this.#settlements.settle(receipt, { outcome: 'retry', delayMs })
  }

  fail(message: Received): Promise<void> {
    return this.#settlements.settle(receiptOf(message), { outcome: 'fail' })
  }

  /**
   * Runs `work` in your own transaction: everything that this transport sends and settles within it becomes part of
   * the transaction. Pass Drizzle's transaction, or the client of `pg`, Neon or PGlite that you began it on. You
   * commit it.
   */
  withTransaction<T>(client: Transaction, work: () => Promise<T>): Promise<T> {
    return this.#scopes.within(client, work)
  }

  /**
   * The transaction of {@link withTransaction} or {@link transactional}, for a handler's own writes; undefined
   * outside. It is the object that you passed there: name its type if that is not Drizzle's.
   */
  currentTransaction<Client extends Transaction = DrizzlePg>(): Client | undefined
  /** The same. Types that are derived with `ReturnType` get this one. */
  currentTransaction<Client extends TransactionClient = DrizzlePg>(): Client | undefined
  currentTransaction(): Transaction | undefined {
    return this.#scopes.current()?.tx
  }

  /**
   * A middleware that handles each message in a transaction. What the handlers write in {@link currentTransaction},
   * what they send, and the message's acknowledgement are committed together, or not at all.
   *
   * - All handlers of a message share its transaction. If one throws, the writes of all are rolled back.
   * - Messages with keys need READ COMMITTED, Postgres's default.
   * - If the worker has lost its lease, the transaction rolls back with LEASE_LOST, and the other worker's result
   *   counts.
   * - `failMessage()` and `returnMessage()` are part of the transaction. If it rolls back after `failMessage()`, the
   *   message still becomes a dead letter, but nothing else is written.
   *
   * @param begin default: a Drizzle transaction on the transport's own database
   */
  transactional(begin: Transactor = this.#begin): Middleware<Received> {
    const record = this.recordErrors()
    return (message, next) =>
      record(message, () => begin((client) => this.withTransaction(client, async () => next())))
  }

  /**
   * A middleware that stores the error of a failed delivery with the message, for its next delivery or its dead
   * letter.
   *
   * The bus doesn't tell a transport what went wrong. With this, the next attempt has it in `message.raw.lastError`.
   * If the process dies during the last attempt, the dead letter has a reason and no `failure`.
   */
  recordErrors(): Middleware<Received> {
    return async (message, next) => {
      try {
        await next()
      } catch (error) {
        this.#settlements.note(receiptOf(message), error)
        throw serializable(error)
      }
    }
  }

  /** The dead letters of this service's queue, oldest first. */
  deadLetters(page?: DeadLetterPage): Promise<BusDeadLetter[]> {
    return listBusDeadLetters(this.#db, this.#settings.queueName, page)
  }

  /** Sends dead letters again, with all their attempts. Returns the numbers of the messages sent. */
  redriveDeadLetters(options?: RedriveOptions): Promise<number[]> {
    return redriveDeadLetters(this.#db, this.#settings.queueName, options)
  }

  /** Deletes dead letters permanently. Returns how many. */
  purgeDeadLetters(options?: DeadLetterChoice): Promise<number> {
    return purgeDeadLetters(this.#db, this.#settings.queueName, options)
  }

  readonly #begin: Transactor = (work) => this.#db.transaction((tx) => work(tx.drizzle))

  /** Finishes settling messages, and closes what the transport owns. */
  async #close(): Promise<void> {
    await endsWithin(this.#ports.clock, closeMs, this.#inbox.stop().then(this.#settler.flush))
    this.#settler.hurry()
    await this.#inbox.close()
    if (this.#ownsDb) await Promise.all([this.#notifier.close(), this.#db.close()])
  }

  #publish(message: Message, attributes?: MessageAttributes): Promise<TopicPublished> {
    const outgoing = this.#outgoing(message, attributes)
    return this.#scopes.join((options) =>
      publishToTopic(this.#db, topicOf(message.$name), [outgoing], options),
    )
  }

  #required(): CoreDependencies {
    if (this.#core === undefined) throw new Error('the transport was not prepared by a bus')
    return this.#core
  }

  #outgoing(message: Message, attributes?: MessageAttributes): NewMessage {
    return {
      ...this.#messageOptions?.(message),
      type: message.$name,
      maxAttempts: this.#settings.maxAttempts,
      dataText: this.#required().messageSerializer.serialize(message),
      headers: encodeAttributes(attributes),
    }
  }

  #toTransportMessage(claimed: ClaimedMessage): TransportMessage<BusReceipt> {
    const domainMessage: unknown = this.#required().messageSerializer.deserialize(claimed.dataText)
    if (typeof domainMessage !== 'object' || domainMessage === null) throw new Error('it is not an object')
    return {
      id: String(claimed.id),
      domainMessage: domainMessage as Message,
      // must be the claimed message itself, because `Settlements` uses it to know what was settled
      raw: Object.assign(claimed, { failedAttempts: claimed.attempt - 1 }),
      attributes: decodeAttributes(claimed.headers),
    }
  }

  async #buryUnreadable(claimed: ClaimedMessage, error: unknown): Promise<void> {
    const reason = `the body cannot be parsed: ${describeFailure(error)}`
    try {
      await this.#settlements.settle(claimed, { outcome: 'fail', reason })
      this.#ports.log.error(
        { message: claimed.id, err: forLog(error) },
        'Could not parse a message; it is now a dead letter',
      )
    } catch (refused) {
      this.#ports.log.error(
        { message: claimed.id, err: refused },
        'Could not parse a message or move it to the dead letters; it returns when its lease ends',
      )
    }
  }
}

function receiptOf(message: Received): BusReceipt {
  return message.raw as BusReceipt
}
