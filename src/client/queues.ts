import type { CurrentFailure } from '../base/api/failure.ts'
import type { ClaimedFields, DedupeMode, Held } from '../base/api/message.ts'
import type { ConfiguredQueue, QueueChange, QueueCounts, QueueSettings } from '../base/api/queue.ts'
import { bodyOf, bodyWithData, listWithData, objectWithData, type DataInput } from './data.ts'
import { getFailure } from './failure.ts'
import { jsonOf, meantForAll, segment, type Send } from './request.ts'
import type { CallOptions, CreateOptions, PageOptions } from './types.ts'

/** A message to send. Units and defaults are the same as in the library. */
export type NewMessage = DataInput & {
  type?: string | null
  /** Messages with the same key are processed one at a time, in order. */
  key?: string | null
  headers?: Record<string, string> | null
  /** Lower is claimed first. Default 0. */
  priority?: number
  delayMs?: number
  /** RFC 3339 with a zone; not with `delayMs`. */
  at?: string
  /** Default 25. */
  maxAttempts?: number
  /** Default 30,000. */
  leaseMs?: number
  backoff?: { baseMs?: number; factor?: number; maxMs?: number }
  dedupeKey?: string | null
  dedupeWindowMs?: number
  /** What happens if another message has the same dedupe key. Default: `window`. */
  dedupeMode?: DedupeMode
  /** With `debounce` or `replace`: the longest wait, from the first of the sends that have replaced each other. */
  maxDelayMs?: number
}

/** The fields to change in a waiting message. Absent fields stay as they are. */
export type MessageChange = { data?: unknown; dataText?: string } & Pick<
  NewMessage,
  'type' | 'headers' | 'priority' | 'delayMs' | 'at'
>

/** The result of sending a message. */
export interface SentMessage {
  id: number
  /** It wasn't sent, because another message has its dedupe key. `id` is the id of that message. */
  duplicate: boolean
}

export type { Held }

/** A claimed message. */
export interface ClaimedMessage extends ClaimedFields {
  /** ISO 8601, UTC. */
  sentAt: string
  data: unknown
}

/** The result of settling a message. If `held` is false, the lease was lost, and nothing was changed. */
export interface Settled {
  id: number
  held: boolean
  /** For a retry: it was the last attempt, and the message became a dead letter. */
  dead?: boolean
}

/** A dead letter. */
export interface DeadLetter {
  id: number
  type: string | null
  key: string | null
  headers: Record<string, string> | null
  priority: number
  attempts: number
  maxAttempts: number
  sentAt: string
  diedAt: string
  reason: string
  data: unknown
  dataText: string
}

/** A message in its queue. */
export interface WaitingMessage {
  id: number
  state: 'ready' | 'delayed' | 'leased' | 'blocked'
  type: string | null
  key: string | null
  priority: number
  attempts: number
  maxAttempts: number
  sentAt: string
  /** When it can be claimed, or when its lease ends; null: now, or after the message before it. */
  dueAt: string | null
  lastError: string | null
  data: unknown
  dataText: string
}

/** A queue with its message counts. */
export interface QueueStats extends QueueSettings, QueueCounts {
  name: string
  oldestReadyAt: string | null
}

/** The options of a claim. */
export interface ClaimOptions {
  /** The maximum number: 1 to 1000, default 1. */
  limit?: number
  /** Only messages of these types. Default all. */
  types?: readonly string[]
  /** How long the messages are leased. Default: the time of each message. */
  leaseMs?: number
  /** How long to wait if there is no message: 0 to 30,000 ms, default 0. */
  waitMs?: number
}

/** A queue on the server. */
export interface QueueClient {
  readonly name: string
  /**
   * For a job, use `client.job(name).start`: a message doesn't get the job's `maxAttempts`, `backoff`, `leaseMs` or `priority`.
   *
   * @throws INVALID_INPUT, INVALID_NAME, INVALID_JSON, BODY_TOO_LARGE
   */
  send(message: NewMessage, options?: CreateOptions): Promise<SentMessage>
  /** Sends 1 to 10,000 messages, all or none. */
  sendMany(messages: readonly NewMessage[], options?: CreateOptions): Promise<SentMessage[]>
  /**
   * Claims messages, and waits up to `waitMs` (0 to 30,000, default 0) if there are none. `nextDueMs` is the time
   * until more may be due; null: unknown.
   *
   * @throws INVALID_INPUT, WRONG_ENVIRONMENT
   */
  claim(
    options?: ClaimOptions & CallOptions,
  ): Promise<{ messages: ClaimedMessage[]; nextDueMs: number | null }>
  /** Returns the next messages in one state, in order, without claiming them: 1 to 100, default 50. */
  peek(state: WaitingMessage['state'], options?: { limit?: number } & CallOptions): Promise<WaitingMessage[]>
  ack(items: readonly Held[], options?: CallOptions): Promise<Settled[]>
  /** Gives back messages that weren't started. No attempt counts. */
  giveBack(items: readonly Held[], options?: CallOptions): Promise<Settled[]>
  retry(
    items: readonly (Held & { delayMs?: number; error?: string })[],
    options?: CallOptions,
  ): Promise<Settled[]>
  extend(items: readonly Held[], options?: { leaseMs?: number } & CallOptions): Promise<Settled[]>
  fail(items: readonly (Held & { reason: string })[], options?: CallOptions): Promise<Settled[]>
  /** @throws NOT_FOUND */
  stats(options?: CallOptions): Promise<QueueStats>
  /** Why the next retry is needed, or else why the last dead letter of the past day failed; null: there is neither. */
  failure(options?: CallOptions): Promise<CurrentFailure | null>
  /** Returns a message that isn't done. @throws NOT_FOUND */
  get(id: number, options?: CallOptions): Promise<WaitingMessage>
  /** Changes a waiting message, or when it is due. @throws NOT_FOUND, CONFLICT while it is being processed */
  update(id: number, change: MessageChange, options?: CallOptions): Promise<WaitingMessage>
  /** Deletes a waiting message. @throws NOT_FOUND, CONFLICT while it is being processed */
  cancel(id: number, options?: CallOptions): Promise<void>
  /** Changes some settings: limits, a pause, or the target that messages are sent to. */
  configure(change: QueueChange, options?: CreateOptions): Promise<ConfiguredQueue>
  deadLetters(options?: PageOptions<number>): Promise<{ dead: DeadLetter[]; next: number | null }>
  /** Sends up to 10,000 dead letters again, and returns their ids. To continue, pass the last one as `after`. */
  redrive(
    options?: { ids?: readonly number[]; limit?: number; after?: number } & CallOptions,
  ): Promise<number[]>
  /** Deletes dead letters, all by default, and returns how many. */
  purge(options?: { ids?: readonly number[] } & CallOptions): Promise<number>
}

/** @throws INVALID_NAME for names that can't be part of a URL */
export function createQueue(send: Send, name: string): QueueClient {
  const path = `/v1/queues/${segment('queue', name)}`
  const post = (to: string, body: string, { signal, idempotencyKey }: CreateOptions = {}) =>
    send({ method: 'POST', path: `${path}/${to}`, body, signal, idempotencyKey })
  const settle = async (to: string, items: readonly Held[], fields: string[], options?: CallOptions) => {
    // a claimed message can be passed as it is, but has more fields than the server accepts
    const chosen = ['id', 'lease', ...fields]
    const texts = items.map((item, index) => bodyOf(chosenOf(item, chosen), `[${index}].`))
    const body = `[${texts.join(',')}]`
    return jsonOf<{ results: Settled[] }>(await post(to, body, options)).results
  }
  return {
    name,
    send: async (message, options) => jsonOf(await post('messages', bodyWithData(message), options)),
    async sendMany(messages, options) {
      const texts = messages.map((message, index) => bodyWithData(message, `[${index}].`))
      const answer = await post('messages', `[${texts.join(',')}]`, options)
      return jsonOf<{ messages: SentMessage[] }>(answer).messages
    },
    async claim({ signal, ...chosen } = {}) {
      const { waitMs = 0 } = chosen
      const body = bodyOf(chosen)
      const answer = await send({ method: 'POST', path: `${path}/claim`, body, signal, waitMs })
      const { nextDueMs } = jsonOf<{ nextDueMs: number | null }>(answer)
      return { messages: listWithData<ClaimedMessage>(answer, 'messages'), nextDueMs }
    },
    async peek(state, { limit, signal } = {}) {
      const answer = await send({ path: `${path}/messages`, query: { state, limit }, signal })
      return listWithData<WaitingMessage>(answer, 'messages')
    },
    ack: (items, options) => settle('ack', items, [], options),
    giveBack: (items, options) => settle('return', items, [], options),
    retry: (items, options) => settle('retry', items, ['delayMs', 'error'], options),
    fail: (items, options) => settle('fail', items, ['reason'], options),
    extend: (items, { leaseMs, signal } = {}) =>
      settle(leaseMs === undefined ? 'extend' : `extend?leaseMs=${leaseMs}`, items, [], { signal }),
    failure: (options) => getFailure(send, path, options),
    stats: async ({ signal } = {}) => jsonOf(await send({ path, signal })),
    get: async (id, options) =>
      objectWithData(await send({ path: `${path}/messages/${id}`, signal: options?.signal })),
    async update(id, { data, dataText, ...change }, { signal } = {}) {
      const isGiven = data !== undefined || dataText !== undefined
      const body = isGiven ? bodyWithData({ data, dataText, ...change } as DataInput) : bodyOf(change)
      return objectWithData(await send({ method: 'PATCH', path: `${path}/messages/${id}`, body, signal }))
    },
    async cancel(id, options) {
      await send({ method: 'DELETE', path: `${path}/messages/${id}`, signal: options?.signal })
    },
    configure: async (change, { signal, idempotencyKey } = {}) =>
      jsonOf(await send({ method: 'PATCH', path, body: bodyOf(change), signal, idempotencyKey })),
    async deadLetters({ signal, ...range } = {}) {
      const answer = await send({ path: `${path}/dead`, query: range, signal })
      return {
        dead: listWithData<DeadLetter>(answer, 'dead'),
        next: jsonOf<{ next: number | null }>(answer).next,
      }
    },
    async redrive({ signal, ...chosen } = {}) {
      return jsonOf<{ redriven: number[] }>(await post('redrive', bodyOf(chosen), { signal })).redriven
    },
    async purge({ ids, signal } = {}) {
      if (ids?.length === 0) return 0
      const answer = await send({
        method: 'DELETE',
        path: `${path}/dead`,
        query: { id: ids?.join(','), ...meantForAll },
        signal,
      })
      return jsonOf<{ deleted: number }>(answer).deleted
    },
  }
}

function chosenOf(item: object, fields: readonly string[]): object {
  return Object.fromEntries(Object.entries(Object(item)).filter(([name]) => fields.includes(name)))
}
