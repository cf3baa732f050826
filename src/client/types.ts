import type { ProblemFilter } from '../base/api/overview.ts'
import type { StreamReaders } from '../base/api/reader.ts'
import type { StreamSummary } from '../base/api/stream.ts'

export type { Health } from '../base/api/health.ts'
export type { Retention, StreamSummary } from '../base/api/stream.ts'
export type {
  CreatedWebhook,
  Webhook,
  WebhookChange,
  WebhookInput,
  WebhookPage,
} from '../base/api/webhook.ts'
import type { UserOption } from '../base/api/history.ts'

/** The event types of a stream, with the data of each: `{ 'order.created': { id: string } }`. */
export type AnyEvents = Record<string, unknown>

/** The options of {@link createClient}. */
export interface ClientOptions {
  /** The address of the server, such as `http://localhost:8787`. It may have a path. */
  url: string
  /** The API key, or MILLRACE_ROOT_KEY. Null or absent: no key is sent. */
  key?: string | null | undefined
  /** A `fetch` to use instead of the global one. */
  fetch?: typeof globalThis.fetch
  /** The timeout of a request, in addition to the time that it asks the server to wait. Default: 30,000 ms. */
  timeoutMs?: number
}

/** Options of every call. */
export interface CallOptions {
  signal?: AbortSignal | undefined
}

/** Options of calls that a webhook's history records. */
export type ChangeOptions = CallOptions & UserOption

/** Options of calls that create something. */
export interface CreateOptions extends CallOptions {
  /**
   * A repeat within 24 hours creates nothing and returns the first result, with its secrets. Another call with the same
   * key throws IDEMPOTENCY_CONFLICT. 1 to 256 printable ASCII characters.
   *
   * A repeat shows the past, so its token or lock may have expired. If the path's webhook, schedule or run was
   * deleted, you get a 404.
   *
   * A request with an idempotency key takes one more round trip to the database, or two for a token. The statement
   * that creates something also stores its result, in the table `receipts`. Secrets in it are encrypted with a key
   * derived from the root key and the idempotency key, neither of which is stored. Later requests and workers delete
   * expired receipts, but never wake a sleeping database for that.
   */
  idempotencyKey?: string | undefined
}

/** Which page of a list to return. */
export interface PageOptions<Cursor = string> extends CallOptions {
  /** 1 to 500, default 100. */
  limit?: number | undefined
  /** The `next` of the previous page. */
  cursor?: Cursor | undefined
}

/** An event to publish. Pass either `data`, or `dataText` to keep the JSON byte for byte. */
export type NewEvent<Events extends object = AnyEvents> = {
  [Type in keyof Events & string]: {
    /** 1 to 256 characters. */
    type: Type
    /** What the event is about, such as an order's id: 1 to 512 characters. Events with the same key are delivered in order. */
    key?: string | null
    /** The customer that the event belongs to, by your own id: 1 to 128 characters. */
    tenant?: string | null
    /** At most 64 names, 8 KiB in total. */
    headers?: Record<string, string> | null
  } & ({ data: Events[Type]; dataText?: never } | { data?: never; dataText: string })
}[keyof Events & string]

/** An event that was read. */
export type ReadEvent<Events extends object = AnyEvents> = {
  [Type in keyof Events & string]: {
    /** Increases within the stream. There can be gaps. */
    offset: number
    type: Type
    key: string | null
    tenant: string | null
    data: Events[Type]
    /** The data, byte for byte as it was published. In `data`, an integer that JavaScript would round is a string. */
    dataText: string
    headers: Record<string, string> | null
    publishedAt: Date
    /** The `webhook-id` header that webhooks send with this event. */
    webhookId: string
  }
}[keyof Events & string]

/** Options of publishing. */
export interface PublishOptions extends CallOptions {
  /**
   * A repeat within 24 hours publishes nothing and returns the offsets from the first call. 1 to 256 printable
   * ASCII characters.
   */
  idempotencyKey?: string | undefined
}

/** Options of reading. */
export interface ReadOptions extends CallOptions {
  /** Read the events after this offset. Default 0: from the start. */
  after?: number | undefined
  /** `now` starts with the next event that is published. Use it instead of `after`. */
  from?: 'now' | undefined
  /** 1 to 1000, default 100. With 0 or less, nothing is read. */
  limit?: number | undefined
  /** Only these types. `*` at the end matches everything that begins like this. Default: all. */
  types?: readonly string[] | undefined
  /** Only the events of this tenant. Default: all tenants. */
  tenant?: string
  /** How many seconds the server waits for the first event, at most 30. Default: 0. */
  waitSeconds?: number | undefined
}

/** A page of events. */
export interface EventPage<Events extends object = AnyEvents> {
  events: ReadEvent<Events>[]
  /** Pass this as `after` to continue. */
  next: number
  /** Every publish up to here has committed or rolled back; readers see nothing past it. Null if `limit` was 0 or less. */
  horizon: number | null
}

/** The options of a search. */
export interface SearchOptions extends CallOptions {
  /** Only events before this offset: pass `next` of the previous page. Default: start with the newest event. */
  before?: number | undefined
  /** 1 to 100, default 50. */
  limit?: number | undefined
  /** Only these types. `*` at the end matches everything that begins like this. Default: all. */
  types?: readonly string[] | undefined
  /** Only events with this key. */
  key?: string | undefined
  /** Only events whose key a person would mean by this text: `Order #1042` finds `order_1042`. Default: all. */
  search?: string | undefined
  /** Only the events of this tenant. */
  tenant?: string
}

/** The events that were found, newest first. */
export interface FoundEvents<Events extends object = AnyEvents> {
  events: ReadEvent<Events>[]
  /** Pass this as `before` to continue; null: the start of the stream is reached. */
  next: number | null
}

/** The state of a stream. */
export interface StreamInfo extends StreamSummary, StreamReaders {
  /** The formats that the app declares for it. Absent if there are none. */
  formats?: string[]
  /**
   * The open transactions that have published and hold back readers, the oldest first. Names and statements are
   * empty unless the key has the scope `manage` for the whole server.
   */
  heldBy: {
    pid: number | null
    /** The name of a prepared transaction. */
    prepared: string | null
    ageMs: number
    application: string
    user: string
    state: string
    query: string
  }[]
}

/** Which streams to list. */
export interface StreamListOptions extends PageOptions {
  /** Only names with this prefix. */
  prefix?: string | undefined
}

/** Options of following. */
export interface FollowOptions extends Omit<ReadOptions, 'waitSeconds'> {
  /** How long each request waits at the server. Default 25, at most 30. */
  waitSeconds?: number | undefined
  /** How often to ask a server that does not support waiting. Default 1000 ms. */
  pollMs?: number | undefined
  /** Called when the server stops answering. Following continues by itself. */
  onInterrupted?: ((error: Error) => void) | undefined
  /** Called when it answers again. */
  onResumed?: (() => void) | undefined
  /** In a browser: go on while the tab is hidden. Default: false, so its events arrive when it is shown again. */
  whileHidden?: boolean | undefined
}

/** Which webhooks to list. */
export interface WebhookListOptions extends CallOptions {
  /** 1 to 100, default 20. */
  limit?: number | undefined
  /** The `next` of the previous page. */
  cursor?: string | undefined
  stream?: string | undefined
  /** Only the webhooks of this tenant. */
  tenant?: string
  /** Only webhooks of AI agents, or only the others. Default: both. */
  agents?: boolean | undefined
  /**
   * Only those that are disabled or currently fail every attempt, or only the others. Paused webhooks and those of
   * suspended tenants aren't failing. Default: both.
   */
  failing?: boolean | undefined
  /**
   * Only those that are `slowed` for five minutes, `late` by over a minute, `paused` while events wait, or `flaky`, or
   * that have `retrying` or `dead` deliveries. `any` lists all of these, and the failing ones. Default: all.
   */
  problem?: ProblemFilter | undefined
}
