import type { EventCount } from '../base/api/event-count.ts'
import type { ConsumerPlace } from '../base/api/reader.ts'
import type { PublishedMany, PublishedOne } from '../base/api/published.ts'
import type { EventErasure } from '../base/api/tenant.ts'
import { isMillraceError } from '../base/errors/millrace-error.ts'
import { assertTenantOrAll } from '../base/errors/tenant-or-all.ts'
import { bodyOf } from './data.ts'
import {
  eventsOf,
  eventText,
  getEvents,
  postEvents,
  toPage,
  toPublishedMany,
  toPublishedOne,
  typeList,
} from './events.ts'
import { follow } from './follow.ts'
import { jsonOf, meantForAll, segment, type Send } from './request.ts'
import type {
  AnyEvents,
  CallOptions,
  ChangeOptions,
  EventPage,
  FollowOptions,
  FoundEvents,
  NewEvent,
  PublishOptions,
  ReadEvent,
  ReadOptions,
  Retention,
  SearchOptions,
  StreamInfo,
  StreamListOptions,
  StreamSummary,
} from './types.ts'

/** A stream on the server. */
export interface StreamClient<Events extends object = AnyEvents> {
  readonly name: string
  /**
   * Publishes one event. The stream is created with its first event.
   *
   * @throws INVALID_INPUT, INVALID_NAME, INVALID_JSON, BODY_TOO_LARGE, IDEMPOTENCY_CONFLICT and whatever
   *   every call can throw: UNAUTHORIZED, FORBIDDEN, SERVER_UNREACHABLE, ABORTED, DATABASE_UNAVAILABLE, INTERNAL
   */
  publish(event: NewEvent<Events>, options?: PublishOptions): Promise<PublishedOne>
  /** Publishes 1 to 10,000 events, all or none; see {@link StreamClient.publish}. */
  publishMany(events: readonly NewEvent<Events>[], options?: PublishOptions): Promise<PublishedMany>
  /** Like `publishMany`, from lines of JSON: `{"type":…,"data":…,"key"?:…,"headers"?:…}`. */
  publishNdjson(text: string, options?: PublishOptions): Promise<PublishedMany>
  /**
   * Reads a page of events in the order of their offsets. A stream that does not exist reads as empty.
   *
   * @throws OFFSET_AHEAD if `after` is beyond the last offset of the database
   */
  read(options?: ReadOptions): Promise<EventPage<Events>>
  /**
   * Yields the events after an offset, then new ones as they come, until the signal aborts. It survives lost connections and
   * restarts of the server.
   *
   * @example
   * for await (const event of client.stream('orders').follow({ after: saved })) handle(event)
   */
  follow(options?: FollowOptions): AsyncGenerator<ReadEvent<Events>, void, undefined>
  /** The current horizon: `follow({ after: await stream.head() })` yields only new events. */
  head(options?: CallOptions): Promise<number>
  /** Whether the stream exists. It is created with its first event. */
  exists(options?: CallOptions): Promise<boolean>
  /**
   * Searches the stream, newest events first. Each call checks a limited number of events, so a page can be short
   * or empty and still have a `next`.
   */
  search(options?: SearchOptions): Promise<FoundEvents<Events>>
  /** Its state, its readers, and transactions that hold it back. @throws NOT_FOUND */
  info(options?: CallOptions): Promise<StreamInfo>
  /** Sets its retention. Absent fields stay as they are. Creates the stream if needed. */
  configure(retention: Partial<Retention>, options?: CallOptions): Promise<Retention>
  /** Counts the events that are beyond these limits, up to 100,000. Changes nothing. @throws NOT_FOUND */
  previewRetention(
    options: CallOptions & { ageMs?: number | undefined; count?: number | undefined },
  ): Promise<EventCount>
  /** Allows AI agents to read the stream and subscribe to it, or ends that and all their subscriptions. */
  openToAgents(open: boolean, options?: ChangeOptions): Promise<void>
  /** Deletes the events up to an offset. Returns how many. */
  trim(through: number, options?: CallOptions): Promise<number>
  /**
   * Erases up to 1,000 events for good, with their deliveries and the runs that they have started. If there is a lot, `done` is
   * false after a few seconds, and the server continues.
   */
  erase(offsets: readonly number[], options?: CallOptions): Promise<EventErasure>
  /** A consumer of this stream, by name: 1 to 128 characters. */
  consumer(name: string): ConsumerClient<Events>
}

/** A named reader with a saved offset. */
export interface ConsumerClient<Events extends object = AnyEvents> {
  readonly name: string
  /** The saved offset; 0 before the first save. */
  offset(options?: CallOptions): Promise<number>
  /** Reads the events after the saved offset, without saving. With `waitSeconds`, the server waits for the first one. */
  read(
    options?: Pick<ReadOptions, 'limit' | 'types' | 'tenant' | 'waitSeconds' | 'signal'>,
  ): Promise<EventPage<Events> & ConsumerPlace>
  /**
   * Saves the position. A lower offset than the saved one changes nothing. Returns the saved offset.
   *
   * @example
   * await billing.save(page.next, { from: page.after })
   * @throws CONFLICT if the saved offset isn't `from`; NOT_FOUND (no such stream), OFFSET_AHEAD, INVALID_INPUT
   */
  save(offset: number, options?: CallOptions & { from?: number | undefined }): Promise<number>
  /** Moves the saved offset, back or forward, and returns it. Throws the same errors as `save` without `from`. */
  seek(offset: number, options?: CallOptions): Promise<number>
  /**
   * Has a consumer of `app.consumer` call its `reset`, and read the stream again. Returns at once, with the offset of the stream's
   * last event. Needs the scope `manage`.
   *
   * @throws NOT_FOUND; CONFLICT without a `reset`, or if the stream's first events were deleted and `force` isn't set
   */
  rebuild(options?: CallOptions & { force?: boolean | undefined }): Promise<number>
  /**
   * Has a consumer of `app.consumer` that fails try again now. Returns false if it doesn't fail, or an attempt is running. Needs
   * the scope `manage`.
   *
   * @throws NOT_FOUND
   */
  retry(options?: CallOptions): Promise<boolean>
  /** Deletes the consumer, so that retention no longer waits for it. Returns whether it existed. A save creates it again. */
  delete(options?: CallOptions): Promise<boolean>
}

/** @throws INVALID_NAME for names that can't be part of a URL */
export function createStream<Events extends object>(send: Send, name: string): StreamClient<Events> {
  const path = `/v1/streams/${segment('stream', name)}`
  const read: StreamClient<Events>['read'] = async (options = {}) =>
    toPage(await getEvents(send, `${path}/events`, options))
  return {
    name,
    async publish(event, options = {}) {
      return toPublishedOne(await postEvents(send, name, { text: eventText(event as NewEvent) }, options))
    },
    async publishMany(events, options = {}) {
      const texts = events.map((event, index) => eventText(event as NewEvent, `[${index}].`))
      return toPublishedMany(await postEvents(send, name, { text: `[${texts.join(',')}]` }, options))
    },
    async publishNdjson(text, options = {}) {
      const body = { text, contentType: 'application/x-ndjson' }
      return toPublishedMany(await postEvents(send, name, body, options))
    },
    async read(options) {
      assertTenantOrAll(options)
      return read(options)
    },
    follow: (options = {}) => follow(read, options),
    // every page contains the horizon, and the smallest one is the cheapest
    head: async (options = {}) => (await read({ ...options, limit: 1 })).horizon ?? 0,
    exists: async ({ signal } = {}) => isFound(send({ path, signal })),
    async search(options = {}) {
      assertTenantOrAll(options)
      const { before, limit, types, key, search, tenant, signal } = options
      const query = { before, limit, type: typeList(types), key, search, tenant }
      const answer = await send({ path: `${path}/search`, query, signal })
      return { events: eventsOf<Events>(answer), next: jsonOf<{ next: number | null }>(answer).next }
    },
    info: async ({ signal } = {}) => jsonOf(await send({ path, signal })),
    async configure(retention, { signal } = {}) {
      const answer = await send({ method: 'PATCH', path, body: bodyOf({ retention }), signal })
      return jsonOf<{ retention: Retention }>(answer).retention
    },
    async previewRetention({ signal, ...query }) {
      return jsonOf(await send({ path: `${path}/retention-preview`, query, signal }))
    },
    async openToAgents(open, options) {
      const request = { ...options, path: `${path}/agents` }
      await send(open ? { ...request, method: 'PUT' } : { ...request, method: 'DELETE', query: meantForAll })
    },
    async trim(through, options = {}) {
      const { signal } = options
      const answer = await send({ method: 'DELETE', path: `${path}/events`, query: { through }, signal })
      return jsonOf<{ deleted: number }>(answer).deleted
    },
    async erase(offsets, options = {}) {
      const { signal } = options
      return jsonOf(await send({ method: 'POST', path: `${path}/erase`, body: bodyOf({ offsets }), signal }))
    },
    consumer: (consumer) => createConsumer(send, path, consumer),
  }
}

function createConsumer<Events extends object>(
  send: Send,
  streamPath: string,
  name: string,
): ConsumerClient<Events> {
  const path = `${streamPath}/consumers/${segment('consumer', name)}`
  const move = async (
    request: { method: 'PUT' | 'POST'; path: string },
    fields: object,
    { signal }: CallOptions = {},
  ): Promise<number> => {
    const answer = await send({ ...request, body: bodyOf(fields), signal })
    return jsonOf<{ offset: number }>(answer).offset
  }
  return {
    name,
    offset: async ({ signal } = {}) => jsonOf<{ offset: number }>(await send({ path, signal })).offset,
    async read(options = {}) {
      assertTenantOrAll(options)
      const { limit, types, tenant, waitSeconds, signal } = options
      const answer = await getEvents(send, `${path}/events`, { limit, types, tenant, waitSeconds, signal })
      const { next, horizon, after, missed } = jsonOf<EventPage & ConsumerPlace>(answer)
      return { events: eventsOf<Events>(answer), next, horizon, after, missed }
    },
    delete: ({ signal } = {}) => isFound(send({ method: 'DELETE', path, signal })),
    save: (offset, options) => move({ method: 'PUT', path }, { offset, from: options?.from }, options),
    rebuild: (options) =>
      move({ method: 'POST', path: `${path}/rebuild` }, { force: options?.force }, options),
    retry: async ({ signal } = {}) =>
      jsonOf<{ retried: boolean }>(await send({ method: 'POST', path: `${path}/retry`, signal })).retried,
    seek: (offset, options) => move({ method: 'POST', path: `${path}/seek` }, { offset }, options),
  }
}

function isFound(request: Promise<unknown>): Promise<boolean> {
  return request.then(
    () => true,
    (error: unknown) =>
      isMillraceError(error) && error.code === 'NOT_FOUND' ? false : Promise.reject(error),
  )
}

/** A page of the streams of a server, by name. */
export async function listStreams(
  send: Send,
  { prefix, signal, ...range }: StreamListOptions = {},
): Promise<{ streams: StreamSummary[]; next: string | null }> {
  return jsonOf(await send({ path: '/v1/streams', query: { ...range, prefix }, signal }))
}
