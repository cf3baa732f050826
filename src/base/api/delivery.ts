import {
  boolean,
  integer,
  list,
  object,
  oneOf,
  orNull,
  text,
  textMap,
  time,
  type Fields,
  type Schema,
} from './json-schema.ts'

/**
 * The state of an event at a webhook:
 * - `delivered`: it was answered with a 2xx;
 * - `retrying`: an attempt failed, and there will be another;
 * - `waiting`: it is next in line, or waits for an earlier event with the same key;
 * - `dead`: it ran out of attempts, or was given up;
 * - `skipped`: it doesn't match the webhook, is older than it, or was skipped by a `seek` or by the webhook's format.
 */
export const deliveryStates = ['delivered', 'retrying', 'waiting', 'dead', 'skipped'] as const

/** One of {@link deliveryStates}. */
export type DeliveryState = (typeof deliveryStates)[number]

/** The record of a request that was answered with a 2xx. It lasts as long as its event. */
export interface DeliveryReceipt {
  /** When the response arrived; ISO 8601, UTC. */
  at: string
  status: number
  /** The number of the attempt, from 1. A resend counts from 1 again. */
  attempt: number
  /** The webhook's `url` at that time. */
  url: string
}

/** The delivery of one event to one webhook. */
export interface WebhookDelivery {
  offset: number
  state: DeliveryState
  /** The `webhook-id` header of its requests. Null if the event was trimmed, as for the next three fields. */
  messageId: string | null
  type: string | null
  key: string | null
  /** ISO 8601, UTC. */
  publishedAt: string | null
  /** What has gone wrong so far; null: nothing, or it is resolved. */
  trouble: DeliveryTrouble | null
  /** Each time that the event has arrived, oldest first. A resend adds one. Empty if the event was trimmed, or if a release without receipts delivered it. */
  receipts: DeliveryReceipt[]
  /** How many attempts it has had, if one has failed; otherwise 0. After its success, it's 0 again once the webhook has logged 1,000 more failures and retries. */
  attempts: number
}

/** The delivery of one event, with the data that was sent. */
export interface DeliveredEvent extends WebhookDelivery {
  /**
   * The event's data as it was published, byte for byte; null: the event was trimmed. A tenant's key or token doesn't get
   * it if the webhook has a format in code.
   */
  dataText: string | null
  /** The request's body in the webhook's current format. Absent for `mcp`, and for a format in code, where each attempt has its `request`. */
  body?: string
}

/** Why a delivery is retrying, dead or waiting again. */
export interface DeliveryTrouble {
  attempts: number
  /** When the next attempt is due, ISO 8601; null unless it is retrying. */
  dueAt: string | null
  /**
   * When the next request is due, ISO 8601; null unless it is retrying. An early try makes it sooner than `dueAt`, and
   * a slowdown can make it later.
   */
  nextRequestAt: string | null
  /** The status of the last attempt; null: there was no response. */
  status: number | null
  error: string | null
  answer: string | null
  /** The webhook's format in code has failed, not the endpoint. A tenant's key or token only gets a general text. */
  formatError?: string
  updatedAt: string
}

/** The delivery of an event to one webhook. */
export interface EventDelivery extends WebhookDelivery {
  webhookId: string
  /** If the event is delivered, the URL of its last receipt. Otherwise, or without a receipt, the webhook's current URL. */
  url: string
}

/** One attempt to deliver an event. */
export interface WebhookAttempt {
  id: number
  offset: number
  /** The number of the attempt, from 1. */
  attempt: number
  /** When it ended, ISO 8601. */
  at: string
  durationMs: number
  outcome: 'delivered' | 'retry' | 'dead' | 'disabled'
  /** Null: there was no response. */
  status: number | null
  error: string | null
  /**
   * The start of the response body, if the attempt failed or wasn't the first, or the webhook had `logAnswers`. Those for
   * `logAnswers` count towards the 3 MB and 4 MiB of {@link SentRequest}.
   */
  answer: string | null
  /** An early try that failed. It used up no attempt, and has the number of the attempt that is planned. */
  early?: boolean
  /**
   * A worker was lost before this attempt, and may have sent the event without logging that. So the endpoint may have received
   * it twice. Only kept for a webhook's last ten takeovers.
   */
  afterTakeover?: boolean
  /** Who made it, as in `GET /v1/workers`. Null for customers, and if it isn't recorded. */
  worker: string | null
  /** What was sent. Only kept if the webhook has a format in code. */
  request?: SentRequest
}

/**
 * A request as it was sent, with `***` in place of secrets and credentials.
 *
 * - `***` replaces the webhook's secrets wherever they appear, the values of its own headers and credentials, and
 *   headers whose name contains `auth`, `cookie`, `secret`, `token`, `password` or `api-key`. That also applies to an
 *   answer that repeats them. Other secrets of your app in a body aren't recognized.
 * - The first 16 KiB of the body are kept, uncompressed, as long as the attempt is, also after the event was trimmed.
 *   With bodies of 2 KB, that is about 3 MB for each busy webhook. Deleting the webhook or erasing the event's tenant
 *   deletes it.
 * - An attempt may have no request. Only 3 MB are kept between two writes of a webhook's progress. Failures and newer
 *   requests take precedence.
 * - Test events aren't logged.
 * - If the format sets its own `webhook-id`, the request shows it. `messageId` and the search still use Millrace's id.
 */
export interface SentRequest {
  /** Names in lower case. */
  headers: Record<string, string>
  body: string
  /** The body was longer, and this much of it is kept; null: it is complete. */
  cutAtBytes: number | null
}

/** The result of a test event. */
export interface TestOutcome {
  /** The response was a 2xx. */
  delivered: boolean
  durationMs: number
  /** Absent if there was no response. */
  status?: number
  answer?: string
  /** Why there was no response, or only Cloudflare's. For a redirect, it has the `Location`. */
  error?: string
  /** Why the app's format has made no request. A tenant's key or token only gets a general text. */
  formatError?: string
}

/** A webhook's request with a new signature, for the caller to send. */
export interface SignedRequest {
  /** Without the webhook's `auth`, `secretHeaders` and `headers`. */
  headers: Record<string, string>
  body: string
  /** The names of a format's or an event's headers that were left out, because they may be secret. */
  omittedHeaders: string[]
}

/** The result of an endpoint challenge of Standard Webhooks. */
export interface ChallengeOutcome {
  /** The endpoint has proved that it has the secret. */
  verified: boolean
  /** Why it isn't verified. */
  error: string | null
}

/** A new signing secret. It is returned only once. */
export interface RotatedSecret {
  /** `whsec_…` for v1, otherwise `whsk_…`. A portal's token gets the public key instead of a private one. */
  secret: string
  /** For v1a and v2a: the key that receivers verify with. */
  publicKey?: string
  /** Until when the old secret also signs; ISO 8601. */
  overlapUntil: string
  /** An old secret or the credentials can't be decrypted: what that means, and what to do. Customers don't get it. */
  warning?: string
}

/** The schema for each field of a {@link WebhookDelivery}. */
export const webhookDelivery = {
  offset: integer,
  state: oneOf(...deliveryStates),
  messageId: orNull(text),
  type: orNull(text),
  key: orNull(text),
  publishedAt: orNull(time),
  trouble: orNull(
    object({
      attempts: integer,
      dueAt: orNull(time),
      nextRequestAt: orNull(time),
      status: orNull(integer),
      error: orNull(text),
      answer: orNull(text),
      'formatError?': text,
      updatedAt: time,
    }),
  ),
  receipts: list(
    object({ at: time, status: integer, attempt: integer, url: text } satisfies Fields<DeliveryReceipt>),
  ),
  attempts: integer,
} satisfies Fields<WebhookDelivery>

/** The schema for each field of an {@link EventDelivery}. */
export const eventDelivery = {
  webhookId: text,
  url: text,
  ...webhookDelivery,
} satisfies Fields<EventDelivery>

/** The schema for each field of a {@link WebhookAttempt}. */
export const webhookAttempt = {
  id: integer,
  offset: integer,
  attempt: integer,
  at: time,
  durationMs: integer,
  outcome: oneOf('delivered', 'retry', 'dead', 'disabled'),
  status: orNull(integer),
  error: orNull(text),
  answer: orNull(text),
  'early?': boolean,
  'afterTakeover?': boolean,
  'request?': object({
    headers: textMap,
    body: text,
    cutAtBytes: orNull(integer),
  } satisfies Fields<SentRequest>),
  worker: orNull(text),
} satisfies Fields<Omit<WebhookAttempt, 'request' | 'early' | 'afterTakeover'>> & {
  'request?': Schema<SentRequest>
  'early?': Schema<boolean>
  'afterTakeover?': Schema<boolean>
}
