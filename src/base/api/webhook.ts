import { progressFields, type ReaderProgress } from './reader.ts'
import { resendFields, type Resend } from './resend.ts'
import type { TestOutcome } from './delivery.ts'
import type { EventFilter } from './event-filter.ts'
import {
  anyObject,
  body,
  boolean,
  integer,
  list,
  number,
  object,
  oneOf,
  orNull,
  text,
  textMap,
  time,
  type Fields,
  type Schema,
} from './json-schema.ts'
import { webhookProblems } from './overview.ts'
import {
  shownCredentials,
  webhookCredentials,
  type ShownCredentials,
  type WebhookCredentials,
} from './webhook-auth.ts'
import { builtInFormats, type FormatName } from './webhook-format.ts'

/** The settings of a webhook that you can change. */
export interface WebhookSettings {
  /**
   * Where to send events: at most 2048 characters. Has to be `https` and a public address, unless the server allows
   * others. `user:password@` is moved to `auth`.
   *
   * If it has a user name and a password, percent-encode `/`, `?`, `#`, `\` and `%` in the password, and `@` in the
   * path and query.
   */
  url: string
  /** The event types to deliver: 1 to 100 types, or patterns such as `order.*`. Default: all. */
  types: string[] | null
  /**
   * Only deliver events whose `type`, `key` and `data` match this pattern, such as `{ data: { status: ['paid'] } }`. At
   * most 128 KiB as JSON, or 4 KiB if a customer's API key sets it. Default: all.
   *
   * 128 KiB hold 1,000 ids of 120 characters, and matching takes as long for 1,000 ids as for one. An empty list is
   * refused, because some senders mean "all" by it, and others "none". The console can change a filter. The portal only
   * shows it.
   *
   * After a change:
   * - Events of the same transaction, later ones, and those that still wait in the stream get the new filter.
   * - Skipped and delivered events stay so, unless you `seek` back.
   * - Events that wait for a retry or behind one are still sent, and so are redriven dead letters.
   * - A worker needs a moment to notice. Until then, it can send an event of a removed id. It never skips a new event
   *   of an added id.
   * - Requests that are under way finish, and the webhook's other events wait for them. So change many ids in one
   *   `update`. To follow a whole folder or project, publish its id too, and filter by that.
   */
  filter: EventFilter | null
  /**
   * How many attempts are made before an event becomes a dead letter: 1 to 50, default 10.
   *
   * On Node, a request is repeated at once if its reused connection closes. That costs no attempt, but the endpoint
   * may get both. On Cloudflare, `fetch` doesn't report reuse, so every broken connection costs an attempt.
   */
  maxAttempts: number
  /**
   * The delay before each attempt: 1 to 50 entries of at most 7 days. The first one is 0, and the last one repeats.
   * Default: 0 s, 5 s, 5 min, 30 min, 2 h, 5 h, 10 h, 14 h, 20 h, 24 h.
   */
  scheduleMs: number[] | null
  /** Adds up to this percentage to each delay at random (jitter): 0 to 100, default 20. */
  jitterPercent: number
  /**
   * Responses that make the event a dead letter at once: up to 50 statuses from 300 to 599, or `'4xx'`, which leaves
   * out 408, 410 and 429. Default: none.
   *
   * They are failures like others: they publish `webhook.exhausted`, and count towards `disableAfterMs`.
   * A 410 that you list no longer disables it at once. The rules of Slack and Discord come first.
   */
  giveUpOn: (number | '4xx')[] | null
  /**
   * Disables the webhook when an event fails its last attempt, and every attempt has failed for this long: 1 second to
   * 365 days. With null, it is never disabled. Default: 432,000,000 (5 days).
   *
   * With null, a 410 is retried like any other failure, and so is a refusal by Slack or Discord.
   */
  disableAfterMs: number | null
  /** The time limit of an attempt, until the response is complete: 1000 to 30,000 ms, default 15,000. */
  timeoutMs: number
  /**
   * The webhook's rate limit in requests per second, including retries: a whole number from 1 to 10,000. Events over
   * the limit wait, and aren't dropped. The formats for Slack and Discord use their service's rate instead. Default: no
   * limit.
   */
  rateLimit: number | null
  /** Headers to send with each request: at most 32, 4 KiB in total. `authorization` and `cookie` become `secretHeaders`. Put other credentials there yourself. `content-type` can only be `application/json; charset=utf-8`. */
  headers: Record<string, string>
  /**
   * Also sends the `headers` that each event was published with, as HTTP headers: up to 32, and 4 KiB. It skips
   * `authorization`, `cookie`, the webhook's own headers, reserved ones such as `content-type` and `webhook-*`, and
   * values that aren't printable ASCII. Default: `false`.
   */
  eventHeaders: boolean
  /**
   * Also sends the id, timestamp and signature with this prefix, for receivers that verify those headers: `svix` adds
   * `svix-id`, `svix-timestamp` and `svix-signature`. At most 32 letters, digits and `-`. Default: none.
   */
  headerPrefix: string | null
  /**
   * Also logs the response when a first attempt succeeds: its first 16 KiB, with `***` in place of credentials.
   * Responses to failed attempts and to retries are always logged. Default: `false`.
   *
   * A response stays as long as its attempt, also after you turn this off.
   */
  logAnswers: boolean
  /** What the webhook is for: at most 1024 characters. */
  description: string | null
  /** Your own data: at most 50 strings, 4 KiB in total. An update replaces it, but keeps `importedFrom` unless you give one. */
  metadata: Record<string, string>
}

/** Settings that can't be changed after a webhook was created. */
export interface WebhookChoices {
  /** The stream to deliver; created if it does not exist. */
  stream: string
  /** The tenant whose events it gets; null: it gets those of all. */
  tenant: string | null
  /**
   * Deliver the events of all tenants, to an endpoint of your own. A webhook without a `tenant` needs it once the stream has a
   * tenant's event or webhook, except on Millrace's own streams. Default: `false`.
   *
   * A webhook that was created without either gets all events too. `doctor` lists it until an update sets `allTenants`.
   */
  allTenants: boolean
  /** What is delivered in order: the whole `stream`, the events of each ordering `key`, or `none`. Default: `key`. */
  ordering: 'stream' | 'key' | 'none'
  /**
   * The format of requests: `standard`, `raw`, `cloudevents`, `cloudevents-binary`, `mcp` (for AI agents), or one that
   * the app declares for the stream. Default: `standard`.
   */
  format: FormatName
  /**
   * How requests are signed: `v1` (HMAC-SHA256), `v2a` (ed25519, with the webhook's id as the endpoint id) or the older
   * `v1a` (ed25519). With ed25519, `secret` is a private key, so give receivers the webhook's `publicKey`. Default:
   * `v1`, or `v1a` if `secret` is a private key.
   */
  signature: 'v1' | 'v1a' | 'v2a'
}

/** The subscription of an AI agent. */
export interface AgentSubscription {
  /** `sub_` and 32 hexadecimal digits. The agent uses this id. */
  id: string
  /** Who subscribed: the id of an API key, `root`, or a user of the operator's identity provider. */
  owner: string
  /** The name of the event, from `events/list`. */
  event: string
  arguments: object
  /** When it ends unless the agent renews it, ISO 8601; null: never. */
  expiresAt: string | null
}

/** When a webhook was last tested, and how that ended. */
export interface LastTest extends Pick<TestOutcome, 'delivered' | 'durationMs' | 'status' | 'error'> {
  /** When the test was sent: ISO 8601, UTC. */
  at: string
}

/** The state of a webhook. */
export interface WebhookStatus extends ReaderProgress {
  /** `wh_` and 20 letters and digits. */
  id: string
  /** Only an active webhook gets events. Millrace disables one that keeps failing, or whose endpoint responds with 410. */
  state: 'active' | 'paused' | 'disabled'
  /** Why it is disabled. */
  stateReason: string | null
  /** Its tenant is suspended, so nothing is sent, whatever its state. */
  suspended: boolean
  /**
   * Since when every attempt has failed, ISO 8601. Resuming the webhook resets this. Null: the last attempt succeeded,
   * or there was none yet.
   */
  failingSince: string | null
  /**
   * The current slowdown, as `{ cause, since, until, rate }`; null: there is none, or the webhook is stopped. With the
   * cause `refused`, the endpoint has refused 24 first attempts in a row, and gets about `rate` requests per second. With
   * `requested`, it has asked for a wait and gets nothing, and `rate` is null. The slowdown ends at `until`, within a
   * minute, but another can follow. `since` is when the first of such a series began. Times are ISO 8601.
   */
  slowdown: { cause: 'refused' | 'requested'; since: string; until: string; rate: number | null } | null
  /**
   * The progress of a `seek` back, as `{ startedAt, total, totalCapped, left, leftCapped }`. New events wait behind it, and
   * `stopResend` ends it. Null: there is none, or it is done.
   */
  resend: Resend | null
  /**
   * Its last test, whoever has sent it, as `{ at, delivered, durationMs, status, error }`. `status` is absent if there was no
   * response, and `error` has at most 300 characters. Null: its current URL has had no test.
   */
  lastTest: LastTest | null
  /** The subscription of an AI agent, or null for an ordinary webhook. */
  agent: AgentSubscription | null
  /**
   * Every matching event up to here was delivered, or is counted in `retrying`, `blocked` and `dead`. For a
   * tenant's webhook, this is the offset of one of the tenant's events; 0: there is none.
   */
  offset: number
  /**
   * It has delivered events that this database lost in a failover or a restore. New events are still delivered. To
   * send earlier ones again, use `seek`.
   */
  ahead: boolean
  /**
   * While it is paused, disabled or suspended: when retention will begin to delete its unread events for their age.
   * Null if that won't happen, or if none is unread.
   */
  missesAt: string | null
  /** The same as `unread`. */
  lag: number
  /** There are more events than `unread` and `lag` show. */
  lagCapped: boolean
  /** Deliveries that failed and will be retried. */
  retrying: number
  /** Deliveries that wait for an earlier one with the same ordering key. */
  blocked: number
  /** Dead letters: deliveries that ran out of attempts, or were given up. */
  dead: number
  /**
   * There are more deliveries than `retrying`, `blocked` or `dead` show. Each counts up to 10,000, or less in long
   * lists.
   */
  deliveriesCapped: boolean
  /** When it was created: ISO 8601, UTC. */
  createdAt: string
}

/** A webhook as the server returns it, without its secrets. */
export interface Webhook extends WebhookStatus, WebhookChoices, WebhookSettings, ShownCredentials {
  /**
   * For v1a and v2a: the `whpk_…` key that receivers verify with. Only `create` and `get` return it, and `get` only if
   * it can decrypt the secret.
   */
  publicKey?: string
  /**
   * All its problems, in this order: `failing`, `slowed`, `late`, `paused`, `flaky`, `retrying`, `dead`. Only a list
   * that is filtered by `problem` returns it.
   */
  problems?: ('failing' | (typeof webhookProblems)[number])[]
}

/** Absent and null both mean the default, except for `disableAfterMs`. */
type OrDefault<Fields> = { [Name in keyof Fields]?: Fields[Name] | null }

/** The settings of a new webhook. */
export interface WebhookInput
  extends OrDefault<Omit<WebhookChoices & WebhookSettings, 'stream' | 'tenant' | 'url'>>, WebhookCredentials {
  /** The stream whose events it gets. It is created if it doesn't exist. */
  stream: string
  /** Only deliver this tenant's events: 1 to 128 characters. `null` and `undefined` are refused. Default: all, see `allTenants`. */
  tenant?: string
  /**
   * Where to send events: at most 2048 characters. It has to be `https` and a public address, unless the server allows
   * others. `user:password@` is moved to `auth`.
   */
  url: string
  /**
   * Where in the stream the webhook begins. `now` only sends new events. `start` first sends all events that the stream
   * still has. An offset sends the events after it. Default: `now`.
   */
  from?: 'now' | 'start' | number | null
  /**
   * The signing secret: `whsec_` and 24 to 64 bytes in base64, or a private key, `whsk_` and 32 bytes. With a format in
   * code, any text of 1 to 1024 characters. Default: a new one.
   */
  secret?: string | null
  /** Start paused: events wait until you resume it. Default: false. */
  paused?: boolean | null
}

/** The settings to change. Absent ones stay as they are, and null restores the default, except for `disableAfterMs`. */
export interface WebhookChange extends OrDefault<Omit<WebhookSettings, 'url'>>, WebhookCredentials {
  /** The new URL. If it has another origin, pass the webhook's `auth` and `secretHeaders` again. Default: unchanged. */
  url?: string
  /** Confirms that a webhook without a tenant is meant to get the events of all tenants. Default: unchanged. */
  allTenants?: true
}

/** A new webhook with its secret, which is returned only once. */
export interface CreatedWebhook extends Webhook {
  /** The one that was given, or a new one: `whsec_…` for v1, otherwise `whsk_…`. */
  secret: string
}

/** A page of webhooks. */
export interface WebhookPage {
  webhooks: Webhook[]
  /** Pass this as `cursor` to get the next page; null: this was the last one. */
  next: string | null
  /**
   * Only for a portal link. It can create a webhook while `used` is below `max`, which is the tenant's `maxWebhooks`, or 500.
   * `used` can be above `max`, and with `maxWebhooks` it includes the tenant's webhooks on other streams.
   */
  quota?: { max: number; used: number }
}

const dayMs = 24 * 60 * 60 * 1000

/**
 * The settings as data. The input check, the SQL, the OpenAPI document and the options of the command line are
 * generated from this table and the two below. AGENTS.md says what else a new setting needs.
 */
export const webhookSettings = {
  url: { ...text, description: 'the URL that receives the events' },
  types: {
    ...list(text),
    minItems: 1,
    maxItems: 100,
    default: null,
    description: 'event types to deliver, such as order.* (default: all)',
  },
  filter: {
    ...(anyObject as Schema<EventFilter>),
    default: null,
    description: 'deliver only events that match this pattern, such as {"data":{"status":["paid"]}}',
  },
  maxAttempts: {
    ...integer,
    minimum: 1,
    maximum: 50,
    default: 10,
    description: 'attempts before an event becomes a dead letter',
  },
  scheduleMs: {
    ...list({ ...integer, minimum: 0, maximum: 7 * dayMs }),
    minItems: 1,
    maxItems: 50,
    default: null,
    description:
      'delay before each attempt, in milliseconds; the first is 0, and the last repeats (default: 0 s, 5 s, 5 min, 30 min, 2 h, 5 h, 10 h, 14 h, 20 h, 24 h)',
  },
  jitterPercent: {
    ...integer,
    minimum: 0,
    maximum: 100,
    default: 20,
    description: 'random extra delay (jitter), up to this percentage',
  },
  giveUpOn: {
    ...list<number | '4xx'>({ oneOf: [{ ...integer, minimum: 300, maximum: 599 }, oneOf('4xx')] }),
    maxItems: 50,
    default: null,
    description: 'statuses that make a dead letter at once, such as 413 or 4xx',
  },
  disableAfterMs: {
    ...orNull(integer),
    minimum: 1000,
    maximum: 365 * dayMs,
    default: 5 * dayMs,
    description:
      'disable the webhook when an event fails its last attempt, and every attempt has failed for this long; null (in a command, `none`) means never',
  },
  timeoutMs: {
    ...integer,
    minimum: 1000,
    maximum: 30_000,
    default: 15_000,
    description: 'time limit of an attempt',
  },
  rateLimit: {
    ...integer,
    minimum: 1,
    maximum: 10_000,
    default: null,
    description: 'the rate limit, in requests per second',
  },
  headers: {
    ...textMap,
    default: {},
    description: 'headers to send with each request; authorization and cookie become secret headers',
  },
  eventHeaders: { ...boolean, default: false, description: "send the event's own headers, too" },
  headerPrefix: {
    ...text,
    maxLength: 32,
    default: null,
    description: 'also send the signature headers with this prefix, such as svix',
  },
  logAnswers: { ...boolean, default: false, description: 'log the responses to successes, too' },
  description: { ...text, maxLength: 1024, default: null, description: 'what the webhook is for' },
  metadata: {
    ...textMap,
    maxProperties: 50,
    maxBytes: 4096,
    countedApart: ['importedFrom', 'importedState'],
    default: {},
    description: 'your own data, kept with the webhook',
  },
} satisfies Fields<WebhookSettings>

/** The fixed settings, as data. */
export const webhookChoices = {
  stream: { ...text, description: 'the stream to deliver; created if it does not exist' },
  tenant: { ...text, maxLength: 128, default: null, description: "deliver this tenant's events only" },
  allTenants: {
    ...boolean,
    default: false,
    description: 'deliver the events of all tenants; without a tenant, a stream that has tenants requires it',
  },
  ordering: {
    ...oneOf('stream', 'key', 'none'),
    default: 'key',
    description: 'whether order holds for the whole stream, for each ordering key, or not at all',
  },
  format: {
    ...text,
    maxLength: 64,
    examples: builtInFormats,
    default: 'standard',
    description: `the format of requests: ${builtInFormats.join(', ')}, or one that the app declares`,
  },
  signature: {
    ...oneOf('v1', 'v1a', 'v2a'),
    default: 'v1',
    description:
      'HMAC-SHA256 (v1) or ed25519 (v2a, or the older v1a, which is the default if the secret is a private key)',
  },
} satisfies Fields<WebhookChoices>

/** Fields that are only used when creating a webhook, as data. */
export const webhookBeginning = {
  from: {
    oneOf: [oneOf('now', 'start'), integer],
    default: 'now',
    description: 'deliver from now on, from the start, or after an offset',
  },
  secret: { ...text, default: null, description: 'the signing secret (default: generated)' },
  paused: { ...boolean, default: false, description: 'start paused: its events wait' },
} satisfies Fields<Omit<WebhookInput, keyof Webhook | keyof WebhookCredentials>>

/** The state, as data. */
export const webhookStatus = {
  id: text,
  state: oneOf('active', 'paused', 'disabled'),
  stateReason: orNull(text),
  suspended: boolean,
  failingSince: orNull(time),
  slowdown: orNull(
    object({ cause: oneOf('refused', 'requested'), since: time, until: time, rate: orNull(number) }),
  ),
  resend: orNull(object(resendFields)),
  lastTest: orNull(
    object({ at: time, delivered: boolean, durationMs: integer, 'status?': integer, 'error?': text }),
  ),
  agent: orNull(
    object({ id: text, owner: text, event: text, arguments: anyObject, expiresAt: orNull(time) }),
  ),
  offset: integer,
  ahead: boolean,
  ...progressFields,
  missesAt: orNull(time),
  lag: integer,
  lagCapped: boolean,
  retrying: integer,
  blocked: integer,
  dead: integer,
  deliveriesCapped: boolean,
  createdAt: time,
} satisfies Fields<WebhookStatus>

const { default: _, ...givenTenant } = webhookChoices.tenant
/** The request body that creates a webhook. */
export const webhookInput: Schema<WebhookInput> = body({
  ...optional({ ...webhookChoices, ...webhookSettings, ...webhookCredentials, ...webhookBeginning }),
  'tenant?': givenTenant,
}) as Schema<never>

/** The field that only an update has in this meaning, as data. */
export const webhookConfirmation = {
  allTenants: {
    ...boolean,
    description: 'confirm that this webhook, which has no tenant, is meant to get the events of all tenants',
  },
}

const { url, ...rest } = webhookSettings
/** The request body that changes a webhook. */
export const webhookChange: Schema<WebhookChange> = body({
  ...optional({ ...rest, ...webhookCredentials }),
  'url?': url,
  'allTenants?': webhookConfirmation.allTenants,
}) as Schema<never>

/** A webhook as the server returns it. */
export const shownWebhook = {
  ...webhookStatus,
  ...shown(webhookChoices),
  ...shown(webhookSettings),
  ...shownCredentials,
  'publicKey?': text,
  'problems?': list(oneOf('failing', ...webhookProblems)),
}

/** Fields with a default are optional, and can be null. */
function optional(fields: Record<string, Schema>): Record<string, Schema> {
  return Object.fromEntries(
    Object.entries(fields).map(([name, schema]) =>
      'default' in schema ? [`${name}?`, orNull(schema)] : [name, schema],
    ),
  )
}

/** Fields whose default is null can be null. */
function shown(fields: Record<string, Schema>): Record<string, Schema> {
  return Object.fromEntries(
    Object.entries(fields).map(([name, schema]) => [name, schema.default === null ? orNull(schema) : schema]),
  )
}

/** Where to move a webhook: to an offset, or to the first event published at or after a time. */
export type SeekTarget = ({ offset: number } | { time: Date }) & {
  /**
   * Makes dead letters of the earlier events that wait for a retry, or behind one. Otherwise they are still sent.
   * Default: `false`.
   */
  skipRetries?: boolean | undefined
  /**
   * Only moves the webhook this way. With `back`, it skips no event that still waits. With `forward`, it starts no resend if
   * the webhook has already passed that place, and `skipRetries` spares the retries after it. Default: either way.
   */
  direction?: 'back' | 'forward' | undefined
}

/** What happens to the events that have waited for a paused or disabled webhook. */
export interface ResumeOption {
  /**
   * Skips the events that have waited, like a `seek` to now with `skipRetries` in the same commit (W13). An active
   * webhook skips nothing, so a repeated call loses no new events. Default: `false`.
   */
  skipWaiting?: boolean | undefined
}

/** How far to count when one webhook is read. */
export interface CountOption {
  /**
   * How far to count `unread`, `lag`, `retrying`, `blocked` and `dead`: up to 1,000,000. Counting further takes longer.
   * Default: 10,000.
   *
   * `unread` is the number of events that are still to be sent, including retries and those that the webhook's
   * filter will leave out. The console and the portal show it every 5 seconds while an active webhook has
   * retries or is more than 100 events behind. After a reload, their bar starts again from what is left.
   */
  countTo?: number | undefined
}
