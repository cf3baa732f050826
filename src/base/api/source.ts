import {
  body,
  boolean,
  integer,
  list,
  object,
  oneOf,
  orNull,
  text,
  time,
  type Fields,
  type Schema,
} from './json-schema.ts'

/** The senders that a source can verify. `hmac` is for any other one that signs with a shared secret. */
export const providerNames = [
  ...([
    'stripe',
    'github',
    'shopify',
    'slack',
    'twilio',
    'paddle',
    'linear',
    'discord',
    'meta',
    'vercel',
  ] as const),
  ...(['clerk', 'resend', 'polar', 'openai', 'svix', 'standard-webhooks', 'hmac'] as const),
] as const

/** One of {@link providerNames}. */
export type ProviderName = (typeof providerNames)[number]

/** How a sender signs, for the provider `hmac`. The key is the secret in UTF-8. */
export interface HmacSettings {
  /** The header with the signature. It can have several parts, separated by commas, semicolons or spaces. */
  header: string
  /** What comes before a signature, such as `sha256=`. Default: nothing. */
  prefix?: string
  /** The hash function. Default: `sha256`. */
  algorithm?: 'sha1' | 'sha256' | 'sha512'
  /** How the signature is written. Default: `hex`. */
  encoding?: 'hex' | 'base64'
  /** What is signed. It ends with `{body}`, and can contain `{timestamp}`. Default: `{body}`. */
  content?: string
  /** The header with the timestamp, in seconds. */
  timestampHeader?: string
  /** Instead of `timestampHeader`: what comes before the timestamp in the signature's header, such as `t=`. */
  timestampPrefix?: string
  /** How old the timestamp may be: up to 604800, a week. Raise it if retries keep the first timestamp. Default: 300. */
  toleranceSeconds?: number
  /** The header with the event's id. Without an id, events with the same type and body count as repeats. */
  idHeader?: string
  /** Instead of `idHeader`: the path of the id in the body, such as `meta.id`. */
  idField?: string
  /** The header with the event's type. An event without one gets the type `received`. */
  typeHeader?: string
  /** Instead of `typeHeader`: the path of the type in the body. */
  typeField?: string
}

/** The settings of a source that aren't secret. */
export interface SourceSettings {
  /**
   * Who sends the requests. Use `hmac` for any other sender that signs with a shared secret.
   *
   * **Signed times.** A retry may carry the time of the first attempt. So a source accepts old times for as long as
   * the provider retries, unless the provider says that it signs each attempt anew. A time may be five minutes in the
   * future (Discord: 15).
   *
   * | provider | retries for | a signed time may be this old |
   * | --- | --- | --- |
   * | `stripe` | 3 days; by hand, 30 days | 5 minutes |
   * | Standard Webhooks | depends on the sender; 3 days in the specification's example | 5 minutes |
   * | `paddle` | 3 days; sandbox, 15 minutes | 4 days |
   * | `slack` | 24 hours, with Delayed Events | 2 days |
   * | `linear` | 7 hours | 1 day |
   * | `discord` | 10 minutes | 15 minutes |
   * | `hmac` | depends on the sender | `toleranceSeconds`, by default 5 minutes |
   *
   * **Repeats.** For 32 days, a request with a known id gets the usual answer and stores nothing, even if its body
   * differs. Without an id, the same type and body count as a repeat. Linear doesn't sign its id, so a known body
   * counts too. Changing a source's name or stream forgets its ids. Older events that you resend by hand, as Paddle
   * and Svix allow, are stored again. Meta and Vercel sign no time, so their requests can be replayed after the 32
   * days.
   *
   * **Types of Twilio and Meta.** The same kind of event has the same type on every channel. A batch stays one event, so go
   * through all its entries.
   *
   * | request | type |
   * | --- | --- |
   * | Twilio: an incoming message | `message.received` |
   * | Twilio: a receipt for SMS or WhatsApp | `message.STATUS`, such as `message.delivered` or `message.undelivered` |
   * | Twilio: a recording or a transcription | `recording.completed`, `transcription.completed` |
   * | Twilio: a conference or a video room | `conference.participant-join`, `video.room-ended` |
   * | Twilio: Event Streams | the `type` of the first event |
   * | Meta: a message, or a batch that has one | `messages` |
   * | Meta: anything else | the field that you have subscribed to, such as `message_echoes` or `standby` |
   *
   * **Requests.**
   *
   * - A body can be compressed with gzip or deflate, and signed before or after that.
   * - It is stored in UTF-8, without a byte order mark. If it isn't UTF-8, the `charset` of its Content-Type counts.
   * - A header that a proxy has repeated counts once.
   * - Twilio also signs the address. A source tries `MILLRACE_PUBLIC_URL`, the request's own address, the headers
   *   `Forwarded` and `X-Forwarded-…`, and the usual ways to escape the query. It can't undo a changed order of the
   *   parameters.
   * - Slack's `ssl_check` and a `HEAD` request, with which Intercom checks an address, need no signature and get an
   *   empty 200.
   * - Bodies over 64 KiB share about 16 MiB of memory in each app or server. When that is full, further ones wait.
   *   While any are waiting, a body is refused if it stalls for five seconds, or arrives at less than 100 KB a second.
   *
   * Rejected requests get these answers:
   *
   * | status | why a request is rejected |
   * | --- | --- |
   * | 400 | The body is neither JSON nor a form. |
   * | 401 | The signature is wrong, or its time is off. |
   * | 413 | The body is over 4 MiB: as sent, inflated, or as JSON. |
   * | 415 | The body uses Brotli, zstd or broken gzip. |
   * | 429 | Too many large bodies are arriving at once. |
   * | 5xx | The database is down, or the secret is missing. Most providers retry. |
   */
  provider: ProviderName
  /**
   * The stream that gets the events. A new stream keeps events for 30 days, and unread ones for longer. Default: the
   * source's name.
   */
  stream?: string | null | undefined
  /** The tenant of all its events. Default: none. */
  tenant?: string | null | undefined
  /** How the sender signs. Required for the provider `hmac`. */
  hmac?: HmacSettings | null | undefined
  /** For Standard Webhooks with v2a signatures: the id that the sender gave you with its public key. */
  endpointId?: string | null | undefined
}

/** What a source verifies requests with. */
export interface SourceSecrets {
  /** As the provider shows it. During a rotation, pass two, the new one first. */
  secret: string | readonly string[]
  /** For Meta: the token that you enter there with the address. */
  verifyToken?: string | null | undefined
}

/** Everything that defines a source. */
export interface SourceInput extends Omit<SourceSettings, 'tenant'>, SourceSecrets {
  /**
   * The customer who has its secret, and the tenant of all its events. A customer's source never starts the jobs of a
   * source in your code. `undefined` is refused, and so is `null` unless it replaces a source of your own. Default: none, so the
   * source is your own.
   */
  tenant?: string | null
}

/**
 * The requests that were rejected for one reason.
 *
 * A rejected request to a declared source never wakes the database. It is logged at once, and the console shows it
 * after that process accepts an event or serves the page. Requests to undeclared names query the database.
 */
export interface SourceRejection {
  /** `too_large`, `bad_body`, `bad_secret`, `busy`, or a reason of WEBHOOK_INVALID, such as `no_match` or `too_old`. */
  reason: string
  /** What was wrong with the last one. */
  detail: string
  /** At least this many. */
  count: number
  /** When the last one came; ISO 8601. */
  lastAt: string
}

/** A source, without its secrets. */
export interface Source {
  name: string
  provider: ProviderName
  stream: string
  tenant: string | null
  hmac: HmacSettings | null
  endpointId: string | null
  /** It comes from `app.source`, and can only be changed there. */
  declared: boolean
  /** Up to five, newest first, from the last thousand events of its stream. */
  lastEvents: { offset: number; type: string; publishedAt: string }[]
  /** Those of the last seven days, newest first. */
  rejections: SourceRejection[]
}

/** The checked settings of a source, with their defaults. */
export type SourceDefinition = Omit<Source, 'declared' | 'lastEvents' | 'rejections'>

/** A source as a server returns it. */
export interface ServedSource extends Source {
  /** The address to give to the provider; null: it is declared in an app that has another server. */
  url: string | null
}

const short: Schema<string> = { ...text, maxLength: 128 }
const secret: Schema<string> = { ...text, maxLength: 1024 }

const hmacSettings: Schema<HmacSettings> = body({
  header: short,
  'prefix?': short,
  'algorithm?': oneOf('sha1', 'sha256', 'sha512'),
  'encoding?': oneOf('hex', 'base64'),
  'content?': short,
  'timestampHeader?': short,
  'timestampPrefix?': short,
  'toleranceSeconds?': { ...integer, minimum: 1, maximum: 604_800 },
  'idHeader?': short,
  'idField?': short,
  'typeHeader?': short,
  'typeField?': short,
})

const settings = {
  provider: oneOf(...providerNames),
  'stream?': orNull(text),
  'tenant?': orNull(text),
  'hmac?': orNull(hmacSettings),
  'endpointId?': orNull(text),
}

export const sourceSettings: Schema<SourceSettings> = body(settings)

/** Whoever only learned that the field is unknown would remove it, and their jobs would stop matching. */
export const formerSourceFields = {
  typeVersion:
    "remove it. If it was 1, first let your jobs, consumers and webhooks select today's types of Twilio and Meta, such as message.delivered for DELIVERED, and messages for page",
}

/** The request body that creates or replaces a source. */
export const sourceInput: Schema<SourceInput> = {
  instead: formerSourceFields,
  ...body({
    ...settings,
    secret: { oneOf: [secret, { ...list(secret), maxItems: 2 }] } as Schema<string | string[]>,
    'verifyToken?': orNull(secret),
  }),
}

/** The schema for each field of a {@link ServedSource}. */
export const servedSource = {
  name: text,
  provider: settings.provider,
  url: orNull(text),
  stream: text,
  tenant: orNull(text),
  hmac: orNull(hmacSettings),
  endpointId: orNull(text),
  declared: boolean,
  lastEvents: list(object({ offset: integer, type: text, publishedAt: time })),
  rejections: list(object({ reason: text, detail: text, count: integer, lastAt: time })),
} satisfies Fields<ServedSource>
