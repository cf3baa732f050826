import type { ConsumerPlace } from '../../base/api/reader.ts'
import type { EventTypeFields } from '../../base/api/event-type.ts'
import type { PublishedMany, PublishedOne } from '../../base/api/published.ts'
import type { CreatedToken, NewToken } from '../../base/api/token.ts'
import type { Transaction } from '../../postgres/db/adapters/clients.ts'
import type { Answer, WithTx } from '../../postgres/db/held-call.ts'
import type { TxOption } from '../../postgres/db/port.ts'
import type { AsJson } from '../../base/json/as-json.ts'
import type { InputOf, OutputOf, StandardSchema } from '../../base/json/standard-schema.ts'
import type { PublishOptions } from '../../events/streams/append-events.ts'
import type { SaveOptions } from '../../events/streams/consumer-offsets.ts'
import type { ReadRange } from '../../events/streams/read-events.ts'
import type {
  ConsumerHandle,
  EventMap,
  EventOf,
  PageOf,
  ReadEventOf,
  StreamHandle,
} from '../../events/streams/stream-handle.ts'
import type { Retention } from '../../events/streams/stream-info.ts'
import type { Following, FollowOptions, Subscription } from '../../events/streams/subscribe.ts'
import type { PreviewedRequest, PreviewOptions } from '../../webhooks/registry/preview-webhook.ts'
import type { Format } from '../../webhooks/sending/formats/own-format.ts'

/** An event type's schema, with what the catalogue and the portal say about it. */
export interface DescribedEvent extends Partial<Omit<EventTypeFields, 'schema'>> {
  /** Checks and types the event's data. */
  schema: StandardSchema
}

/** The schema of each event type: `{ 'order.placed': Order }`. */
export type EventSchemas = Record<string, StandardSchema | DescribedEvent>

/** The options of `app.stream`. */
export interface StreamOptions<Events extends EventSchemas = EventSchemas> {
  /**
   * The only event types that the app may publish. Give each type a schema, or an object with its schema and details.
   * Default: any type and data.
   *
   * A schema or example that the catalogue can't hold is left out, with a warning.
   *
   * If one event of a batch is invalid, none is published. The error's `details` have its `index`, its `eventType`,
   * and the value's `path` as a JSON pointer.
   *
   * Older code needs this option to recognize a new event type, and to leave it to the newer deployment (J2, W11).
   */
  events?: Events
  /**
   * How long events are kept. If an operator has set a longer retention, that one stays (J14). Default: the stored one,
   * at first forever. It is the only option of Millrace's own streams, such as `millrace.audit`.
   */
  retention?: Partial<Retention>
}

/** More options of `app.stream`. `Read` is the stored data of each event type. */
export interface FormatOptions<Read extends EventMap = EventMap, Env = unknown> {
  /**
   * Your own formats for webhooks, by name. A webhook chooses one with `format`. Default: none.
   *
   * Only this app delivers these webhooks (W11). If it listens, it learns of their work from the database. Otherwise,
   * the process that notices the work wakes it, at growing intervals of up to an hour until the work is picked up. A
   * serverless app with formats starts a drain after each of its own writes, even if it also wakes a forwarder. That
   * drain delivers other webhooks too.
   *
   * Other processes can create webhooks with a new format once the active deployment has run. If you remove a format
   * that webhooks still have, their events wait. Retention keeps them while the format is missing, and for one day
   * after it is back, unless you pause or delete the webhook.
   *
   * - To be woken, a long-running app has to serve its wake-up endpoint at `MILLRACE_PUBLIC_URL`.
   * - Send test events and challenges through the app's own console, portal or API. Other processes answer `CONFLICT`.
   * - For a fixed source address, the app itself needs the egress proxy. That isn't possible on Cloudflare Workers or
   *   Deno.
   *
   * `millrace doctor`, the console and the metric `millrace_format_problems` report three problems:
   *
   * | problem | meaning | what to do |
   * | --- | --- | --- |
   * | `missing` | no current deployment declares the format, so events wait | deploy it again, or delete its webhooks |
   * | `stalled` | the app hasn't picked up its webhooks for two minutes | start it, or check its cron, queue and wake-up endpoint |
   * | `failing` | the function fails | fix it |
   *
   * `millrace webhooks list --failing` and the attempt log only show failures of endpoints.
   */
  formats?: Record<string, Format<Read, Env>>
}

type SchemaOf<Event> = Event extends StandardSchema
  ? Event
  : Event extends DescribedEvent
    ? Event['schema']
    : never

/** The data that `publish` takes for each type. */
export type WrittenEvents<Events> = { [Type in keyof Events]: InputOf<SchemaOf<Events[Type]>> }

/** The data that readers get for each type. */
export type StoredEvents<Events> = { [Type in keyof Events]: AsJson<OutputOf<SchemaOf<Events[Type]>>> }

type Patterns<Type> = Type extends `${infer First}.${infer Rest}` ? `${First}.${'*' | Patterns<Rest>}` : never

/** An event type, or a pattern such as `order.*` that matches at least one. */
export type TypeFilter<Events> = (keyof Events & string) | Patterns<keyof Events> | '*'

type Matched<Filter> = Filter extends `${infer Start}*` ? `${Start}${string}` : Filter

/** The event types that pass a filter. */
export type Filtered<Events, Filter> = string extends keyof Events
  ? Events
  : { [Type in keyof Events as Type extends Matched<Filter> ? Type : never]: Events[Type] }

type WithTypes<Options, Filter> = Omit<Options, 'types'> & {
  /** Only events of these types, or of patterns such as `order.*`. Default: all. */
  types?: readonly Filter[]
}

/** Events that start a job: pass this as its `on`. */
export interface EventSelection<Event = unknown> {
  readonly stream: string
  /** Empty: all. */
  readonly types: readonly string[]
  /** Set by a source or a watched table, whose jobs only run for what came from there. */
  readonly origin?: string
  /** Only exists for the compiler. */
  readonly '~event'?: Event
}

/** A consumer whose filters are checked, and narrow its events. */
export interface AppConsumer<Events extends EventMap> extends Omit<
  ConsumerHandle<Events>,
  'save' | 'read' | 'subscribe'
> {
  /**
   * Saves the reader's offset, and returns the saved offset. An offset below the saved one changes nothing (S3).
   *
   * @example
   * await app.store.transaction(async (tx) => {
   *   await billing.save(page.next, { from: page.after, tx })
   *   // your other writes in `tx` commit once for each event
   * })
   * @throws CONFLICT if the saved offset isn't `from`
   */
  save<Tx extends Transaction = Transaction>(
    offset: number,
    options?: WithTx<SaveOptions, Tx>,
  ): Answer<number, Tx>
  /**
   * Reads a page of events after the saved offset, and saves nothing. Returns what `stream.read` returns, with the
   * saved offset as `after`. `missed` counts the events that were deleted before they were read.
   *
   * @example
   * const page = await billing.read({ limit: 500 })
   */
  read<Filter extends TypeFilter<Events> = '*'>(
    range?: WithTypes<Omit<ReadRange, 'after'>, Filter>,
    options?: TxOption,
  ): Promise<PageOf<Filtered<Events, Filter>> & ConsumerPlace>
  /**
   * Returns a subscription: an async iterator that yields the events after the saved offset, and then each new one.
   * Call `save` once you have handled an event.
   *
   * @example
   * const subscription = billing.subscribe({ types: ['order.*'] })
   */
  subscribe<Filter extends TypeFilter<Events> = '*'>(
    options?: WithTypes<FollowOptions, Filter>,
  ): Subscription<ReadEventOf<Filtered<Events, Filter>>>
}

/** A stream of an app. `Written` is the data that you publish, and `Read` what is stored. */
export interface AppStream<Written extends EventMap = EventMap, Read extends EventMap = Written> extends Omit<
  StreamHandle<Read>,
  'publish' | 'publishMany' | 'read' | 'subscribe' | 'consumer'
> {
  /**
   * Publishes an event, and returns `{ offset, replayed }`. With `{ tx }`, the event exists if and only if your
   * transaction commits.
   *
   * In Drizzle's `db.batch([…])`, pass `{ tx: db }`.
   *
   * @example
   * const { offset } = await orders.publish({
   *   type: 'order.placed',
   *   data: { id: 'o-42', total: 99 },
   *   key: 'o-42',
   *   tenant: 'acme',
   * })
   */
  publish<Tx extends Transaction = Transaction>(
    event: EventOf<Written>,
    options?: WithTx<PublishOptions, Tx>,
  ): Answer<PublishedOne, Tx>
  /**
   * Publishes several events, all or none. Returns `{ offsets, replayed }`.
   *
   * @example
   * const { offsets } = await orders.publishMany([
   *   { type: 'order.placed', data: { id: 'o-43', total: 20 } },
   *   { type: 'order.placed', data: { id: 'o-44', total: 35 } },
   * ])
   */
  publishMany<Tx extends Transaction = Transaction>(
    events: readonly EventOf<Written>[],
    options?: WithTx<PublishOptions, Tx>,
  ): Answer<PublishedMany, Tx>
  /**
   * Returns a selection of events, for the `on` of a job or a consumer. Pass types or patterns such as `order.*`, or
   * nothing for all events.
   *
   * @example
   * app.job('log-order', { on: orders.on('order.placed') }, ({ data, log }) => {
   *   log.info(data.total)
   * })
   * @throws INVALID_INPUT for a filter that matches no declared type
   */
  on<Filter extends TypeFilter<Read> = '*'>(
    ...types: Filter[]
  ): EventSelection<ReadEventOf<Filtered<Read, Filter>>>
  /**
   * Returns the request that a webhook would get for an event, as `{ url, headers, headerNames, body }`. It sends and
   * stores nothing. The result contains the endpoint's credentials, so don't log it. It is null if the webhook doesn't
   * take the event, or its format skips it.
   *
   * It runs the schema and the format, whatever the webhook's state. The event has no offset yet, so its `event.id` and
   * `webhook-id` are made up. No OAuth 2 token is requested: the header says `Bearer preview`. The URL of a Slack or
   * Discord webhook stays hidden.
   *
   * @example
   * const request = await orders.preview(webhookId, {
   *   type: 'order.placed',
   *   data: order,
   * })
   * @throws NOT_FOUND if the stream has no such webhook; CONFLICT if its format fails; what `publish` throws for the event
   */
  preview(
    webhookId: string,
    event: EventOf<Written>,
    options?: PreviewOptions,
  ): Promise<PreviewedRequest | null>
  /**
   * Creates a token with which a browser follows this stream. Returns `{ token, expiresAt }`. Once the stream has a
   * tenant's event or webhook, pass either `tenant` or `allTenants: true`.
   *
   * @example
   * const { token } = await orders.token({ tenant: 'acme' })
   */
  token(options?: Omit<NewToken, 'stream'>): Promise<CreatedToken>
  /**
   * Reads a page of events, oldest first. Returns `{ events, next, more, horizon, held }`. While `more` is true, pass
   * `next` as `after` to continue. Readers see nothing beyond the offset `horizon`, and `held` is true if an open
   * transaction holds back later events.
   *
   * @example
   * const { events, next } = await orders.read({ after: 0, limit: 50 })
   */
  read<Filter extends TypeFilter<Read> = '*'>(
    range?: WithTypes<ReadRange, Filter>,
    options?: TxOption,
  ): Promise<PageOf<Filtered<Read, Filter>>>
  /**
   * Returns an async iterator that yields the stored events, and then each new one. Leave the loop, or call its
   * `close()`, to end it.
   *
   * @example
   * for await (const event of orders.subscribe({ from: 'now' })) {
   *   console.log(event.type, event.data)
   * }
   */
  subscribe<Filter extends TypeFilter<Read> = '*'>(
    options?: WithTypes<FollowOptions, Filter>,
  ): Following<ReadEventOf<Filtered<Read, Filter>>>
  /**
   * Returns a reader that saves its offset under this name.
   *
   * @example
   * const billing = orders.consumer('billing')
   */
  consumer(name: string): AppConsumer<Read>
}
