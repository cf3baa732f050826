import type { Calls } from '../../postgres/db/calls.ts'
import type { Db, TxOption } from '../../postgres/db/port.ts'
import type { CurrentFailure } from '../../base/api/failure.ts'
import type { ConfiguredQueue, QueueChange } from '../../base/api/queue.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { jsonTextOf, Serialized } from '../../base/json/json-text-of.ts'
import { assertSharedName } from '../../base/names/names.ts'
import { parseData } from '../../base/json/parse-data.ts'
import { claimOrWait, type ClaimWaitParts, type WaitingClaimOptions } from './claim-or-wait.ts'
import {
  listDeadLetters,
  purgeDeadLetters,
  redriveDeadLetters,
  type DeadLetter,
  type DeadLetterChoice,
  type DeadLetterPage,
  type RedriveOptions,
} from './dead-letters.ts'
import type { ClaimedMessage, Held, NewMessage } from './message.ts'
import { getMessage, peekMessages, type WaitingMessage, type WaitingState } from './peek-messages.ts'
import { cancelMessages } from './cancel-messages.ts'
import { configureQueue, type TargetRules } from './configure-queue.ts'
import { getQueueFailure } from './failing-queues.ts'
import { updateMessage, type MessageChange } from './update-message.ts'
import { getQueueStats, type QueueStats } from './queue-stats.ts'
import type { SendOptions } from './send-arguments.ts'
import { sendToQueue, type SentMessage } from './send-messages.ts'
import {
  extendMessages,
  failMessages,
  retryMessages,
  returnMessages,
  type ExtendOptions,
  type Failure,
  type Retry,
  type RetryOutcome,
  type SettleOptions,
} from './settle-messages.ts'
import { createSharedAck, createSharedClaim } from './shared-calls.ts'
import { assertHandler, type WorkOptions } from './work/options.ts'
import type { HandlerContext, HandlerOutcome, Worker } from './work/work-queue.ts'

/** A message to send. Its data is converted to JSON. */
export type MessageOf<Data> = Omit<NewMessage, 'dataText'> & { data: Data }

/** Changes to a waiting message. */
export type ChangeOf<Data> = Omit<MessageChange, 'dataText'> & { data?: Data }

/** A message that was claimed. */
export type ClaimedOf<Data> = ClaimedMessage & { data: Data }

/** Processes one message. Returning acknowledges it, except with a {@link HandlerOutcome}. Throwing retries it, and keeps the error's message. */
export type HandlerOf<Data> = (
  message: ClaimedOf<Data>,
  context: HandlerContext,
) => Promise<HandlerOutcome | void> | HandlerOutcome | void

/** Options of `work`. */
export type HandleWorkOptions = Omit<WorkOptions, 'ports' | 'attach'>

/** A queue. Every write takes `{ tx }` to become part of your transaction (Q3). */
export interface QueueHandle<Data> {
  readonly name: string
  /** Sends one message. The queue is created with its first message. */
  send(message: MessageOf<Data>, options?: SendOptions): Promise<SentMessage>
  /** Sends several messages, all or none. */
  sendMany(messages: readonly MessageOf<Data>[], options?: SendOptions): Promise<SentMessage[]>
  /**
   * Claims messages. With `waitMs`, it waits if there are none. `nextDueMs` is the time until the next message is
   * due, as in claimMessages. Concurrent calls on this handle share statements, and so do those of `ack`.
   *
   * It ignores other options, also `tx`, and warns of each once in the log. So do a topic's `publish` and the calls
   * that settle, peek at, change, redrive or purge messages, `deadLetters` and `configure`, with options that they
   * don't know.
   *
   * While an old snapshot such as that of `pg_dump` is open, claims stay fast, unless:
   *
   * - that transaction has itself sent, changed or settled a message;
   * - a queue has a `rateLimit` per second, over 30 priorities, or many messages with one key;
   * - workers claim by `types` while an older message of another type waits.
   *
   * @throws INVALID_INPUT; WRONG_ENVIRONMENT; ABORTED if the signal aborts before anything was claimed;
   *   STORE_CLOSED
   */
  claim(options?: WaitingClaimOptions): Promise<{ messages: ClaimedOf<Data>[]; nextDueMs: number | null }>
  /** Acknowledges messages: they are done. Returns for each whether its lease was still valid (Q1). */
  ack(items: readonly Held[], options?: TxOption): Promise<boolean[]>
  /** Gives back messages that weren't started. They are available again at once, and no attempt counts. */
  giveBack(items: readonly Held[], options?: TxOption): Promise<boolean[]>
  retry(items: readonly Retry[], options?: TxOption): Promise<RetryOutcome[]>
  extend(items: readonly Held[], options?: ExtendOptions): Promise<boolean[]>
  /** Moves messages to the dead letters. */
  fail(items: readonly Failure[], options?: TxOption): Promise<boolean[]>
  /**
   * Processes messages until it is stopped or the store is closed.
   *
   * The store's workers don't poll while notifications arrive, unless you set `pollMs`. `stop` gives back the messages
   * of handlers that outlast `stopGraceMs`, and returns two seconds later at the latest.
   *
   * A settled message frees its slot under the queue's `concurrency`. That notifies the workers if other messages are
   * ready, unless the same worker takes the slot at once. An expired lease sends no notification, so workers that wait
   * for a slot also poll every second.
   */
  work(handler: HandlerOf<Data>, options?: HandleWorkOptions): Worker
  /** Returns the next messages in one state, in order, without claiming them. */
  peek(
    state: WaitingState,
    options?: TxOption & { limit?: number },
  ): Promise<(WaitingMessage & { data: Data })[]>
  /** A page of dead letters. A reason has the error's message, code and causes, in up to 2,000 characters. */
  deadLetters(page?: DeadLetterPage): Promise<(DeadLetter & { data: Data })[]>
  /**
   * Sends up to 10,000 dead letters again, and returns their ids. To continue, pass the last id as `after`, which
   * leaves out those that have died again.
   */
  redrive(options?: RedriveOptions): Promise<number[]>
  purgeDeadLetters(options?: DeadLetterChoice): Promise<number>
  /** Returns a message that isn't done; undefined: there is none with this id. */
  get(id: number, options?: TxOption): Promise<(WaitingMessage & { data: Data }) | undefined>
  /** Changes a waiting message, or when it is due. Returns whether it was still waiting. */
  update(id: number, change: ChangeOf<Data>, options?: TxOption): Promise<boolean>
  /** Deletes waiting messages. Returns for each whether it was still waiting. */
  cancel(ids: readonly number[], options?: TxOption): Promise<boolean[]>
  /**
   * Changes some settings: limits, a pause, or the target that messages are sent to. See configureQueue.
   *
   * You can also set `startLimit` and `keyStartLimit` beside a number in `rateLimit` or `keyRateLimit`. A job that
   * declares the number clears them.
   */
  configure(change: QueueChange, options?: TxOption): Promise<ConfiguredQueue>
  /** Undefined if the queue doesn't exist. */
  stats(options?: TxOption): Promise<QueueStats | undefined>
  /** Why the next retry is needed, or else why the last dead letter of the past day failed; null: there is neither. */
  failure(): Promise<CurrentFailure | null>
}

/** What a queue handle needs. */
export interface QueueParts {
  db: Db
  /** How claims wait, using the wakes of the store. */
  claimWait: ClaimWaitParts
  /** The rules for targets. */
  targetRules: () => Promise<TargetRules>
  /** Called after messages were settled in a queue with a target. */
  settled?: (options?: TxOption) => Promise<void> | void
  /** Aborts when the store closes. */
  closing: AbortSignal | undefined
  /** @throws STORE_CLOSED */
  assertOpen: () => void
  /** Starts a worker that uses the wakes of the store. */
  startWorker(
    queue: string,
    handler: (message: ClaimedMessage, context: HandlerContext) => ReturnType<HandlerOf<unknown>>,
    options: HandleWorkOptions,
  ): Worker
}

export const queueCalls: Calls<QueueHandle<unknown>> = {
  send: { options: 1, wakes: 'queues', adds: true },
  sendMany: { options: 1, wakes: 'queues', adds: true },
  update: { options: 2, wakes: 'queues' },
  redrive: { options: 0, wakes: 'queues' },
  // frees a key
  cancel: { options: 1, wakes: 'queues' },
  // may give the queue a target
  configure: { options: 1, wakes: 'all' },
  // these free a key or a slot under the queue's limit, and wake if the queue has a target
  ack: { options: 1, wakes: 'itself' },
  giveBack: { options: 1, wakes: 'itself' },
  retry: { options: 1, wakes: 'itself' },
  fail: { options: 1, wakes: 'itself' },
  extend: { options: 1, wakes: 'nobody' },
  purgeDeadLetters: { options: 0, wakes: 'nobody' },
  claim: {},
  peek: { options: 1 },
  get: { options: 1 },
  stats: { options: 0 },
  deadLetters: { options: 0 },
  failure: {},
  work: 'direct',
}

/**
 * Creates a handle for a queue. Sends no statement.
 *
 * @throws INVALID_NAME
 */
export function createQueueHandle<Data>(name: string, parts: QueueParts): QueueHandle<Data> {
  const { db, startWorker, claimWait, closing, targetRules, settled } = parts
  assertSharedName('queue', name)
  const send = async (
    messages: readonly MessageOf<Data>[],
    options: SendOptions = {},
  ): Promise<SentMessage[]> => {
    return (await sendToQueue(db, name, encodeMessages(messages), options, true)).messages
  }
  const claim = createSharedClaim(db, name)
  const ack = createSharedAck(db, name)
  const settling = (options?: TxOption): SettleOptions | undefined =>
    settled === undefined ? options : { ...options, onTarget: () => settled(options) }
  return {
    name,
    send: async (message, options) => (await send([message], options))[0]!,
    sendMany: send,
    async claim(options = {}) {
      const assertNotAborted = (): void => {
        if (options.signal?.aborted) throw new MillraceError('ABORTED', 'the claim was aborted')
      }
      assertNotAborted()
      const signal =
        options.signal && closing ? AbortSignal.any([options.signal, closing]) : (options.signal ?? closing)
      const { messages, nextDueMs } = await claimOrWait(claim, name, { ...options, signal }, claimWait)
      if (messages.length === 0) {
        assertNotAborted()
        parts.assertOpen()
      }
      return { messages: messages.map(decode<Data, ClaimedMessage>), nextDueMs }
    },
    ack: (items, options) => ack(items, settling(options)),
    giveBack: (items, options) => returnMessages(db, name, items, settling(options)),
    retry: (items, options) => retryMessages(db, name, items, settling(options)),
    extend: (items, options) => extendMessages(db, name, items, options),
    fail: (items, options) => failMessages(db, name, items, settling(options)),
    work(handler, options = {}) {
      assertHandler(handler)
      const decoding = (message: ClaimedMessage, context: HandlerContext): ReturnType<HandlerOf<Data>> =>
        handler(decode<Data, ClaimedMessage>(message), context)
      return startWorker(name, decoding, options)
    },
    peek: async (state, options) =>
      (await peekMessages(db, name, state, options)).map((message) => decode<Data, WaitingMessage>(message)),
    deadLetters: async (page) =>
      (await listDeadLetters(db, name, page)).map((letter) => decode<Data, DeadLetter>(letter)),
    redrive: (options) => redriveDeadLetters(db, name, options),
    purgeDeadLetters: (options) => purgeDeadLetters(db, name, options),
    async get(id, options) {
      const message = await getMessage(db, name, id, options)
      return message && decode<Data, WaitingMessage>(message)
    },
    async update(id, change, options) {
      const encoded = 'data' in change ? encode(change, null) : change
      return updateMessage(db, name, id, encoded, options)
    },
    cancel: (ids, options) => cancelMessages(db, name, ids, options),
    async configure(change, options) {
      return configureQueue(db, name, change, { ...options, rules: await targetRules() })
    },
    failure: () => getQueueFailure(db, name),
    stats: (options) => getQueueStats(db, name, options),
  }
}

/**
 * Converts the data of messages to JSON text.
 *
 * @throws INVALID_INPUT if it isn't a list of messages, or if data can't be converted to JSON; `details.field`
 *   names the message
 */
export function encodeMessages(messages: readonly MessageOf<unknown>[]): NewMessage[] {
  if (!Array.isArray(messages)) throw invalidInput('messages', 'must be a list of messages')
  return messages.map((message: MessageOf<unknown>, index) =>
    encode(message, messages.length > 1 ? index : null),
  )
}

/** @param index the position for error messages; null: a single message */
function encode<Given extends { data?: unknown }>(
  message: Given,
  index: number | null,
): Omit<Given, 'data'> & { dataText: string } {
  if (typeof message !== 'object' || message === null || Array.isArray(message))
    throw invalidInput(index === null ? 'message' : `[${index}]`, 'must be an object with data')
  const { data, ...rest } = message
  const dataText =
    data instanceof Serialized ? data.text : jsonTextOf(data, index === null ? 'data' : `[${index}].data`)
  return Object.assign(rest, { dataText })
}

/**
 * Changes the object itself: nobody else has it yet, and copying a dozen fields takes as long as parsing the data.
 */
function decode<Data, Stored extends { dataText: string }>(stored: Stored): Stored & { data: Data } {
  const decoded = stored as Stored & { data: Data }
  decoded.data = parseData(stored.dataText) as Data
  return decoded
}
