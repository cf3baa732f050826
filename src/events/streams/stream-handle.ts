import type { Calls } from '../../postgres/db/calls.ts'
import type { PublishedMany, PublishedOne } from '../../base/api/published.ts'
import type { ConsumerPlace } from '../../base/api/reader.ts'
import type { EventErasure } from '../../base/api/tenant.ts'
import type { Db, TxOption } from '../../postgres/db/port.ts'
import { assertTenantOrAll } from '../../base/errors/tenant-or-all.ts'
import type { Clock, Log } from '../../base/ports/ports.ts'
import { assertLocalName, assertReadableName } from '../../base/names/names.ts'
import type { PublishOptions } from './append-events.ts'
import { decodeWith, encodeWith, jsonCodec, type Codec } from './codec.ts'
import {
  deleteConsumer,
  getOffset,
  readAtOffset,
  saveOffset,
  seekOffset,
  type SaveOptions,
} from './consumer-offsets.ts'
import { configureStream } from './configure-stream.ts'
import { openToAgents } from './open-to-agents.ts'
import type { NewEvent, StoredEvent } from './event.ts'
import { withoutInternalHeaders } from './internal-headers.ts'
import { assertEvents, publishEvents } from './publish-events.ts'
import { readEvents, type ReadRange } from './read-events.ts'
import { searchEvents, type EventSearch } from './search-events.ts'
import { streamInfo, type Retention, type StreamInfo } from './stream-info.ts'
import type { AttachWaker } from '../../base/ports/waker.ts'
import {
  follow,
  subscribe,
  type Following,
  type FollowOptions,
  type SubscribeOptions,
  type Subscription,
} from './subscribe.ts'
import type { OwnSaves } from './track-offset.ts'
import { trimStream } from './trim-stream.ts'
import { assertEvent, isParsed } from './validate-event.ts'
import type { UserOption } from '../../base/api/history.ts'
import { byLibrary } from './audit.ts'

/** Event types of a stream and the data of each: `{ 'order.created': { total: number } }`. */
export type EventMap = Record<string, unknown>

/** An event to publish. */
export type EventOf<Events extends EventMap> = {
  [Type in keyof Events & string]: {
    /** What happened, such as `order.placed`: 1 to 256 characters. */
    type: Type
    /** The event's data, as its type declares it. */
    data: Events[Type]
    /** The ordering key, such as an order's id: 1 to 512 characters. Events with the same key are delivered in order. */
    key?: string | null
    /** The customer that the event belongs to, by your own id: 1 to 128 characters. */
    tenant?: string | null
    /** Metadata of the event: at most 64 names, 8 KiB in total. */
    headers?: Record<string, string> | null
  }
}[keyof Events & string]

/** An event that was read. */
export type ReadEventOf<Events extends EventMap> = {
  [Type in keyof Events & string]: Omit<StoredEvent, 'type'> & {
    /** What happened, such as `order.placed`. */
    type: Type
    /** The stored data, parsed. */
    data: Events[Type]
  }
}[keyof Events & string]

/** A page of decoded events. */
export interface PageOf<Events extends EventMap> {
  events: ReadEventOf<Events>[]
  next: number
  horizon: number | null
  more: boolean
  held: boolean
}

/** A consumer of a stream. */
export interface ConsumerHandle<Events extends EventMap> {
  readonly name: string
  /**
   * Returns the saved offset, which is 0 before the first save.
   *
   * @example
   * const position = await billing.offset()
   */
  offset(options?: TxOption): Promise<number>
  /**
   * Saves the position. A lower offset than the saved one changes nothing (S3). Returns the saved offset.
   *
   * @example
   * await billing.save(page.next, { from: page.after, tx }) // your writes in `tx` commit once for each event
   * @throws CONFLICT if the saved offset isn't `from`
   */
  save(offset: number, options?: SaveOptions): Promise<number>
  /**
   * Moves the saved offset back or forward, and returns it. Running subscriptions obey a seek back. A loop of `read` and
   * `save` only does if it passes `from` (S12).
   *
   * @example
   * await billing.seek(0) // read everything again
   */
  seek(offset: number, options?: TxOption): Promise<number>
  /** Reads the events after the saved offset, without saving. */
  read(range?: Omit<ReadRange, 'after'>, options?: TxOption): Promise<PageOf<Events> & ConsumerPlace>
  /**
   * Deletes the saved offset, so that retention no longer waits for this reader. Returns whether it existed. A save
   * creates it again.
   *
   * @example
   * await billing.delete()
   */
  delete(options?: TxOption): Promise<boolean>
  /** Follows the stream from the saved offset. */
  subscribe(options?: SubscribeOptions): Subscription<ReadEventOf<Events>>
}

/** A stream. */
export interface StreamHandle<Events extends EventMap> {
  readonly name: string
  /** Publishes one event. The stream is created with its first event. */
  publish(event: EventOf<Events>, options?: PublishOptions): Promise<PublishedOne>
  /** Publishes several events, all or none. */
  publishMany(events: readonly EventOf<Events>[], options?: PublishOptions): Promise<PublishedMany>
  read(range?: ReadRange, options?: TxOption): Promise<PageOf<Events>>
  /**
   * The events after an offset, or from now on, and then each as it comes. Nothing is saved: see `consumer` for that.
   *
   * @example
   * for await (const event of store.stream('orders').subscribe({ from: 'now' })) show(event)
   */
  subscribe(options?: FollowOptions): Following<ReadEventOf<Events>>
  /** A named reader that saves its position. */
  consumer(name: string): ConsumerHandle<Events>
  /**
   * Searches the stream, newest events first. Returns `{ events, next }`, where `next` is null on the last page. Use it
   * to show events to people, and `read` to process them.
   *
   * @example
   * const found = await orders.search({ key: 'o-42' })
   */
  search(search?: EventSearch): Promise<{ events: ReadEventOf<Events>[]; next: number | null }>
  /**
   * Deletes the events up to and including an offset, whether they were read or not. Returns how many it has deleted.
   *
   * @example
   * const deleted = await orders.trim(offset)
   */
  trim(through: number, options?: TxOption): Promise<number>
  /**
   * Erases up to 1,000 events for good, with their deliveries and the runs that they have started. Returns
   * `{ done, events }`. Don't call it in a transaction, because it commits in steps.
   *
   * It also works if retention has already deleted the events. Readers go on, but a debounce loses its run with its
   * newest event.
   *
   * @param options.budgetMs The time limit of this call. After it, `done` is false, and housekeeping does the rest.
   *   Default: 10,000.
   * @param options.signal Stops the call early.
   * @example
   * const { done } = await orders.erase([offset])
   */
  erase(
    offsets: readonly number[],
    options?: { budgetMs?: number; signal?: AbortSignal },
  ): Promise<EventErasure>
  /**
   * Returns the stream's `first` and `last` offset, its `retention`, the progress of its `consumers` and `jobs`, and in
   * `heldBy` the open transactions that hold back readers. Returns null if the stream doesn't exist.
   *
   * @example
   * const info = await orders.info()
   */
  info(options?: TxOption): Promise<StreamInfo | null>
  /**
   * Changes the stream's retention as an operator would, and returns the new retention. Fields that you leave out stay
   * as they are.
   *
   * @example
   * await orders.configure({ ageMs: days(365) })
   */
  configure(retention: Partial<Retention>, options?: TxOption): Promise<Retention>
  /**
   * With `true`, allows AI agents to read the stream and subscribe to it. With `false`, ends that access and all their
   * subscriptions.
   *
   * @example
   * await orders.openToAgents(true)
   */
  openToAgents(open: boolean, options?: TxOption & UserOption): Promise<void>
}

/** What a stream handle needs. */
export interface StreamParts {
  db: Db
  attach: AttachWaker
  clock: Clock
  log?: Log
  codec?: Codec
  erase: StreamHandle<EventMap>['erase']
  /** Called after each publish. */
  published?: (streamId: number, options?: TxOption) => Promise<void> | void
  /** Called after a save of a consumer that Millrace runs. */
  moved?: (options?: TxOption) => Promise<void> | void
  /** Throws STORE_CLOSED if the store was closed, for calls that don't reach the database. */
  assertOpen?: () => void
}

export const consumerCalls: Calls<ConsumerHandle<EventMap>> = {
  save: { options: 1, wakes: 'itself' },
  // its subscriptions have to read again
  seek: { options: 1, wakes: 'all' },
  // what it has held becomes due
  delete: { options: 0, wakes: 'all' },
  offset: { options: 0 },
  read: { options: 1 },
  subscribe: 'direct',
}

export const streamCalls: Calls<StreamHandle<EventMap>> = {
  publish: { options: 1, wakes: 'itself', adds: true },
  publishMany: { options: 1, wakes: 'itself', adds: true },
  // a shorter retention makes trimming due
  configure: { options: 1, wakes: 'all' },
  trim: { options: 1, wakes: 'nobody' },
  // frees what waited for these events
  erase: { wakes: 'all' },
  openToAgents: { options: 1, wakes: 'all' },
  read: { options: 1 },
  search: {},
  info: { options: 0 },
  subscribe: 'direct',
  consumer: { calls: consumerCalls, assertName: (name) => assertLocalName('consumer', name) },
}

/**
 * Creates a handle for a stream. Sends no statement.
 *
 * @throws INVALID_NAME
 */
export function createStreamHandle<Events extends EventMap>(
  name: string,
  parts: StreamParts,
): StreamHandle<Events> {
  assertReadableName('stream', name)
  const { db, log, codec = jsonCodec } = parts
  async function publish(events: NewEvent[], options: PublishOptions = {}): Promise<PublishedMany> {
    const { offsets, replayed, streamId } = await publishEvents(db, name, events, options, log)
    await parts.published?.(streamId, options)
    return { offsets, replayed }
  }
  return {
    name,
    async publish(event, options) {
      const { offsets, replayed } = await publish([encodeEvent(event, codec)], options)
      return { offset: offsets[0]!, replayed }
    },
    async publishMany(events, options) {
      assertEvents(events)
      return publish(
        events.map((event, index) => encodeEvent(event, codec, `[${index}].`)),
        options,
      )
    },
    read: (range, options) => readDecoded<Events>(parts, name, range, options),
    async search(search) {
      assertTenantOrAll(search)
      const { events, next } = await searchEvents(db, name, search)
      return { events: events.map((event) => decode<Events>(event, codec)), next }
    },
    subscribe: (options) =>
      follow(parts, { stream: name, decode: (event) => decode<Events>(event, codec) }, options),
    consumer: (consumer) => createConsumerHandle<Events>({ stream: name, consumer }, parts),
    async trim(through, options) {
      parts.assertOpen?.()
      return trimStream(db, name, through, options)
    },
    erase: parts.erase,
    info: (options) => streamInfo(db, name, options),
    configure: async (change, options) => (await configureStream(db, name, change, options, log)).retention,
    openToAgents: async (open, options) => openToAgents(db, name, open, byLibrary(options)),
  }
}

function createConsumerHandle<Events extends EventMap>(
  id: { stream: string; consumer: string },
  parts: StreamParts,
): ConsumerHandle<Events> {
  assertLocalName('consumer', id.consumer)
  const { db, moved } = parts
  const saves: OwnSaves = {}
  function forgetEnded(): void {
    if (saves.guard?.hasEnded) saves.guard = undefined
  }
  return {
    name: id.consumer,
    offset: (options) => getOffset(db, id, options),
    async save(offset, options) {
      const guard = saves.guard?.guardFor(offset)
      forgetEnded()
      const saved = await saveOffset(db, id, offset, {
        ...options,
        guard,
        onManaged: () => moved?.(options),
      })
      saves.hasAny = true
      // without `from`, a loop goes on after a rollback, so that must not look like a seek
      if (options?.tx === undefined || options.from !== undefined) saves.last = { offset: saved }
      return saved
    },
    seek(offset, options) {
      forgetEnded()
      return seekOffset(db, id, offset, options)
    },
    delete: (options) => deleteConsumer(db, id, options),
    async read(range, options) {
      assertTenantOrAll(range)
      // the next save is for this page
      saves.guard = undefined
      return readAtOffset(
        db,
        id,
        (after) => readDecoded<Events>(parts, id.stream, { ...range, after }, options),
        options,
      )
    },
    subscribe(options) {
      assertTenantOrAll(options)
      return subscribe(parts, id, saves, {
        ...options,
        decode: (event) => decode<Events>(event, parts.codec),
      })
    },
  }
}

/**
 * Returns an event with its data as text.
 *
 * @param at the prefix for field names in errors
 */
export function encodeEvent(event: EventOf<EventMap>, codec: Codec, at = ''): NewEvent {
  assertEvent(event, at)
  const { type, data, key, tenant, headers } = event
  const encoded = { type, key, tenant, headers, dataText: encodeWith(codec, data, type) }
  return codec === jsonCodec ? Object.assign(encoded, { [isParsed]: true }) : encoded
}

function decode<Events extends EventMap>(event: StoredEvent, codec: Codec = jsonCodec): ReadEventOf<Events> {
  const headers = withoutInternalHeaders(event.headers)
  return { ...event, headers, data: decodeWith(codec, event) } as ReadEventOf<Events>
}

async function readDecoded<Events extends EventMap>(
  { db, codec, assertOpen }: StreamParts,
  stream: string,
  range?: ReadRange,
  options?: TxOption,
): Promise<PageOf<Events>> {
  assertOpen?.()
  assertTenantOrAll(range)
  const page = await readEvents(db, stream, range, options)
  return { ...page, events: page.events.map((event) => decode<Events>(event, codec)) }
}
