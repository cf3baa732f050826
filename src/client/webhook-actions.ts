import type {
  ChallengeOutcome,
  DeliveredEvent,
  DeliveryReceipt,
  EventDelivery,
  RotatedSecret,
  SignedRequest,
  TestOutcome,
  WebhookAttempt,
  WebhookDelivery,
} from '../base/api/delivery.ts'
import type { CurrentFailure } from '../base/api/failure.ts'
import type { HistoryEntry, HistoryRange } from '../base/api/history.ts'
import type { EarlyOption, Recovered } from '../base/api/redrive.ts'
import type { DryRunOption, ResendEstimate } from '../base/api/resend.ts'
import type { ResumeOption, SeekTarget } from '../base/api/webhook.ts'
import { assertTenantOrAll } from '../base/errors/tenant-or-all.ts'
import { bodyOf, withDataText } from './data.ts'
import { typeList } from './events.ts'
import { getFailure } from './failure.ts'
import { redriveInSteps, type WebhookRedriveOptions } from './redrive.ts'
import { jsonOf, segment, type Send } from './request.ts'
import type { CallOptions, ChangeOptions, CreateOptions, Webhook } from './types.ts'

export type {
  DeliveredEvent,
  DeliveryReceipt,
  EventDelivery,
  RotatedSecret,
  TestOutcome,
  WebhookAttempt,
  WebhookDelivery,
}

/** Options of the two lists. */
interface RangeOptions<Cursor> extends CallOptions {
  /** 1 to 100, default 20. */
  limit?: number | undefined
  /** The `next` of the previous page. */
  cursor?: Cursor | undefined
  /** Only events published, or attempts that ended, at or after this time. */
  since?: Date | undefined
  /** Only before this time. */
  until?: Date | undefined
}

/** Which deliveries to list. */
export interface DeliveryListOptions extends RangeOptions<number> {
  state?: WebhookDelivery['state'] | undefined
  /** Only these types. `*` at the end matches everything that begins like this. */
  types?: readonly string[] | undefined
  /** Only events with this key. */
  key?: string | undefined
  /** Only events whose key a person would mean by this text: `Order #1042` finds `order_1042`. Default: all. */
  search?: string | undefined
  /** Only the delivery with this `webhook-id` header, however old it is. */
  messageId?: string | undefined
}

/** Which attempts to list. */
export interface AttemptListOptions extends RangeOptions<string> {
  outcome?: WebhookAttempt['outcome'] | undefined
  /** Only those of this event. */
  offset?: number | undefined
}

/** Actions on a webhook. Each one throws NOT_FOUND if there is no webhook with the id. */
export interface WebhookActions {
  /** Pauses deliveries. Events wait, as long as the stream keeps them. Resolves when the worker that was delivering has stopped. */
  pause(id: string, options?: ChangeOptions): Promise<Webhook>
  /** Resumes a paused or disabled webhook where it stopped, or with `skipWaiting` at the next new event. */
  resume(id: string, options?: ChangeOptions & ResumeOption): Promise<Webhook>
  /**
   * Sends a signed test event now: `millrace.test`, or the example of `type`, which looks like a real event.
   *
   * @throws CONFLICT if the server doesn't deliver webhooks; INVALID_INPUT if the type has no example
   */
  test(id: string, options?: CallOptions & { type?: string | undefined }): Promise<TestOutcome>
  /**
   * The request for an event or for a type's example, signed now and without credentials. Nothing is sent.
   *
   * @throws NOT_FOUND, also for an unknown event; INVALID_INPUT if the type has no example; CONFLICT if the webhook leaves
   *   the event out, or its format fails or puts the secret into the body
   */
  sign(
    id: string,
    subject: { offset: number } | { type: string },
    options?: CallOptions,
  ): Promise<SignedRequest>
  /** Asks the endpoint to prove that it has the secret. @throws CONFLICT, like `test` */
  challenge(id: string, options?: CallOptions): Promise<ChallengeOutcome>
  /**
   * Creates a new secret. The old one also signs for `overlapMs`: 0 to 7 days, default 24 hours.
   *
   * @throws INVALID_INPUT
   */
  rotateSecret(
    id: string,
    options?: CreateOptions & ChangeOptions & { secret?: string | undefined; overlapMs?: number | undefined },
  ): Promise<RotatedSecret>
  /**
   * Counts what this seek would send again, and estimates how long new events would wait behind it. Changes nothing.
   *
   * @throws INVALID_INPUT, OFFSET_AHEAD
   */
  seek(id: string, place: SeekTarget & DryRunOption, options?: ChangeOptions): Promise<ResendEstimate>
  /**
   * Moves the webhook to an offset, or to the first event published at or after a time. Returns the offset. Afterwards,
   * `retrying` and `blocked` of `get` count the earlier events that still wait.
   *
   * @throws INVALID_INPUT, OFFSET_AHEAD
   */
  seek(id: string, place: SeekTarget, options?: ChangeOptions): Promise<number>
  /**
   * Stops a resend: the webhook goes on where it was before the `seek` back. The retries, dead letters and skipped events
   * that the resend hasn't reached are again what they were. Without a resend, nothing changes. Returns the webhook.
   */
  stopResend(id: string, options?: ChangeOptions): Promise<Webhook>
  /**
   * Sends retries, dead letters and the events behind them, a key's events oldest first, and turns a disabled webhook on. A
   * waiting retry that fails again loses no attempt. While `hasMore` is true, call it again at once.
   */
  recover(id: string, options?: ChangeOptions): Promise<Recovered>
  /**
   * Sends dead letters again, with a new set of attempts: all, or those of a period, 5,000 in each request. Returns
   * how many.
   *
   * After an interruption, the queued ones are still delivered, and the rest stay dead.
   */
  redrive(id: string, options?: WebhookRedriveOptions): Promise<number>
  /**
   * Sends one event again now, even if it was delivered, or if a `seek` has skipped it.
   *
   * @throws NOT_FOUND; CONFLICT if it waits for its turn, or the webhook's types, filter or format leave it out
   */
  retry(id: string, offset: number, options?: CallOptions & EarlyOption): Promise<void>
  /**
   * Makes one event that waits or is retried a dead letter, so that those behind it go on. A repeat changes nothing.
   *
   * @throws NOT_FOUND; CONFLICT if it was delivered or skipped
   */
  giveUp(id: string, offset: number, options?: CallOptions): Promise<void>
  /** Makes up to 5,000 waiting retries due now, for example after a fix. Each counts as an attempt. Returns how many. */
  retryAll(id: string, options?: CallOptions): Promise<number>
  /** Why the webhook is failing; null: it isn't, or the log no longer says why. */
  failure(id: string, options?: CallOptions): Promise<CurrentFailure | null>
  /** A page of the webhook's changes, newest first, and who made them. For more, pass the last entry's `next` as `cursor`. */
  history(id: string, options?: CallOptions & HistoryRange): Promise<HistoryEntry[]>
  /**
   * The states of events at the webhook, newest first. A page covers a thousand events, so with a filter it can be
   * short or empty and still have a `next`.
   */
  deliveries(
    id: string,
    options?: DeliveryListOptions,
  ): Promise<{ deliveries: WebhookDelivery[]; next: number | null }>
  /**
   * The state of one event at the webhook, with the event's data.
   *
   * @throws NOT_FOUND, also for an unknown event
   */
  delivery(id: string, offset: number, options?: CallOptions): Promise<DeliveredEvent>
  /**
   * The state of an event at each webhook that it matches, by id.
   *
   * @throws NOT_FOUND if there is no such event
   */
  eventDeliveries(
    stream: string,
    offset: number,
    options?: CallOptions & { limit?: number | undefined; cursor?: string | undefined; tenant?: string },
  ): Promise<{ deliveries: EventDelivery[]; next: string | null }>
  /** The latest attempts, newest first: failures, retries, and up to a thousand that succeeded at once. */
  attempts(
    id: string,
    options?: AttemptListOptions,
  ): Promise<{ attempts: WebhookAttempt[]; next: string | null }>
}

/** A test event can take as long as the webhook's timeout, and the server waits for it. */
const longestAttemptMs = 30_000

export function createWebhookActions(send: Send, item: (id: string) => string): WebhookActions {
  const post = async (
    id: string,
    action: string,
    options?: CreateOptions & ChangeOptions,
    body: object = {},
  ) => {
    return send({
      ...options,
      method: 'POST',
      path: `${item(id)}/${action}`,
      body: bodyOf(body),
      ...(action === 'test' || action === 'challenge' ? { waitMs: longestAttemptMs } : {}),
    })
  }
  const onDelivery =
    (action: string): WebhookActions['retry'] =>
    async (id, offset, { signal, early } = {}) => {
      const path = `${item(id)}/deliveries/${segment('offset', String(offset))}/${action}`
      await send({ method: 'POST', path, signal, ...(early !== undefined && { body: bodyOf({ early }) }) })
    }
  return {
    pause: async (id, options) => jsonOf(await post(id, 'pause', options)),
    async resume(id, options) {
      return jsonOf(await post(id, 'resume', options, { skipWaiting: options?.skipWaiting }))
    },
    test: async (id, options) => jsonOf(await post(id, 'test', options, { type: options?.type })),
    sign: async (id, subject, options) => jsonOf(await post(id, 'sign', options, subject)),
    challenge: async (id, options) => jsonOf(await post(id, 'challenge', options)),
    async rotateSecret(id, { secret, overlapMs, ...options } = {}) {
      return jsonOf(await post(id, 'rotate-secret', options, { secret, overlapMs }))
    },
    async seek<Result>(
      id: string,
      place: SeekTarget & Partial<DryRunOption>,
      options?: ChangeOptions,
    ): Promise<Result> {
      const { dryRun } = place
      const body = 'time' in place ? { ...place, time: place.time.toISOString() } : place
      const answer = await post(id, 'seek', options, body)
      return jsonOf<Record<'offset' | 'estimate', Result>>(answer)[dryRun ? 'estimate' : 'offset']
    },
    stopResend: async (id, options) => jsonOf(await post(id, 'stop-resend', options)),
    recover: async (id, options) => jsonOf(await post(id, 'recover', options)),
    async redrive(id, { signal, onProgress, ...range } = {}) {
      return redriveInSteps(
        async (step) => jsonOf(await post(id, 'redrive', { signal }, { ...timesOf(range), ...step })),
        onProgress,
      )
    },
    retry: onDelivery('retry'),
    giveUp: onDelivery('give-up'),
    retryAll: async (id, options) => jsonOf<{ retried: number }>(await post(id, 'retry', options)).retried,
    failure: async (id, options) => getFailure(send, item(id), { signal: options?.signal }),
    async history(id, { signal, ...range } = {}) {
      const answer = await send({ path: `${item(id)}/history`, query: range, signal })
      return jsonOf<{ history: HistoryEntry[] }>(answer).history
    },
    async deliveries<Page>(
      id: string,
      { signal, types, since, until, ...query }: DeliveryListOptions = {},
    ): Promise<Page> {
      const chosen = { ...query, type: typeList(types), ...timesOf({ since, until }) }
      return jsonOf(await send({ path: `${item(id)}/deliveries`, query: chosen, signal }))
    },
    async delivery(id, offset, options) {
      return withDataText(await send({ path: `${item(id)}/deliveries/${offset}`, signal: options?.signal }))
    },
    async eventDeliveries(stream, offset, options = {}) {
      assertTenantOrAll(options)
      const { signal, ...query } = options
      const path = `/v1/streams/${segment('stream', stream)}/events/${offset}/deliveries`
      return jsonOf(await send({ path, query, signal }))
    },
    async attempts(id, { signal, since, until, ...query } = {}) {
      const chosen = { ...query, ...timesOf({ since, until }) }
      return jsonOf(await send({ path: `${item(id)}/attempts`, query: chosen, signal }))
    },
  }
}

function timesOf({ since, until }: Pick<RangeOptions<unknown>, 'since' | 'until'>) {
  return { since: since?.toISOString(), until: until?.toISOString() }
}
