import type { Calls } from '../../postgres/db/calls.ts'
import type { ChallengeOutcome, DeliveredEvent, RotatedSecret, TestOutcome } from '../../base/api/delivery.ts'
import type { CurrentFailure } from '../../base/api/failure.ts'
import type { EarlyOption, Recovered, RedriveRange } from '../../base/api/redrive.ts'
import type { DryRunOption, ResendEstimate } from '../../base/api/resend.ts'
import type { ImportedEndpoint, ImportOptions, ImportResult } from '../../base/api/webhook-import.ts'
import type {
  CountOption,
  CreatedWebhook,
  ResumeOption,
  Webhook,
  WebhookChange,
  WebhookInput,
  WebhookPage,
  SeekTarget,
} from '../../base/api/webhook.ts'
import type { Db, TxOption } from '../../postgres/db/port.ts'
import { invalidInput, isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { assertTenant } from '../../base/names/labels.ts'
import { createDelivery } from '../engine/attempt/attempt.ts'
import { createSealer, type Sealer } from '../sealing/seal.ts'
import type { LocalFormats } from '../sending/formats/own-format.ts'
import type { Sender } from '../sending/sender.ts'
import type { TargetPolicy } from '../sending/targets/target-url.ts'
import { createSigner } from '../signing/sign.ts'
import { challengeWebhook } from './challenge-webhook.ts'
import { createWebhook } from './create-webhook.ts'
import { deleteWebhook } from './delete-webhook.ts'
import { getWebhookFailure } from './log/get-failure.ts'
import { getWebhook } from './get-webhook.ts'
import { giveUpDelivery } from './give-up.ts'
import { importWebhooks } from './import-webhooks.ts'
import { listAttempts, type AttemptListRange } from './log/list-attempts.ts'
import { getDelivery, listDeliveries, type DeliveryListRange } from './log/list-deliveries.ts'
import { listEventDeliveries, type EventDeliveryRange } from './log/list-event-deliveries.ts'
import { listWebhooks, type WebhookListRange } from './list-webhooks.ts'
import { withPublicKey } from './public-key.ts'
import { recoverWebhook } from './recover.ts'
import { redriveWebhook, retryDelivery, retryWebhook } from './redrive.ts'
import { rotateSecret, type Rotation } from './rotate-secret.ts'
import { estimateResend } from './estimate-resend.ts'
import { seekWebhook } from './seek-webhook.ts'
import { stopResend } from './stop-resend.ts'
import { pauseWebhook, resumeWebhook } from './set-state.ts'
import { testWebhook, type ProbeParts } from './test-webhook.ts'
import { updateWebhook } from './update-webhook.ts'
import { byLibrary } from '../../events/streams/audit.ts'
import type { HistoryEntry, HistoryRange, UserOption } from '../../base/api/history.ts'
import { type SureTenant, assertTenantOrAll } from '../../base/errors/tenant-or-all.ts'
import { getWebhookHistory } from './log/get-history.ts'

/** How to create webhooks. Use the same settings as the processes that deliver. */
export interface WebhookOptions {
  /**
   * The key of the processes that deliver. Without one, no secret can be stored. Default: `MILLRACE_ENCRYPTION_KEY`.
   *
   * With `millrace dev`, use the key that `init` has written, or the one in `.millrace/encryption-key`.
   */
  encryptionKey?: string | undefined
  /** Earlier keys, for secrets that are still encrypted with one of them. Default: without `encryptionKey`, `MILLRACE_PREVIOUS_ENCRYPTION_KEYS`. */
  previousEncryptionKeys?: readonly string[]
  /** Which URLs are allowed. Default: https and public addresses. */
  targets?: TargetPolicy
  /**
   * Sends test events. Create it with `createNodeSender` from `millrace/node`. Default: none, and `test` fails.
   *
   * Its `policy.egressProxy` names a proxy.
   */
  sender?: Sender
  /** @internal The formats of an app. */
  formats?: LocalFormats | undefined
}

/**
 * The webhooks of a database. A forwarder, `millrace dev` or a serverless app delivers to them. Calls that take an id
 * throw NOT_FOUND if there is no such webhook.
 */
export interface Webhooks {
  /**
   * Creates a webhook, and returns its settings, its status and its signing `secret`. The secret is returned only once.
   * Each call creates another webhook, even for the same URL.
   *
   * If the stream describes its event types, each entry of `types` has to match one of them, or one of the newest 1,000 events of the stream
   * or the tenant. For a customer's key or portal link, only its own events count. `update` checks new entries in the same way, and `import` checks none.
   *
   * With `v2a` or `v1a`, `secret` is a private key: show the customer `publicKey`.
   *
   * @example
   * const { webhooks } = app.store
   *
   * const { id, secret } = await webhooks.create({
   *   stream: 'orders',
   *   url: 'https://example.com/hooks',
   *   tenant: 'acme',
   *   types: ['order.*'],
   * })
   */
  create<Shape>(
    input: WebhookInput & SureTenant<Shape>,
    options?: TxOption & UserOption,
  ): Promise<CreatedWebhook>
  /**
   * Creates the webhooks that are missing for up to 1,000 endpoints, with one statement. Returns an object for each
   * endpoint, in order, whose `result` is `created`, `exists`, `failed`, or `new` in a dry run. An endpoint that fails
   * doesn't stop the others. A repeat creates nothing twice, and changes nothing.
   *
   * - That also holds after a crash, or from two processes at once. Use `update` and `rotateSecret` for what
   *   `differs`. A webhook that was deleted is created again.
   * - Your id is in `metadata.importedFrom`, where a format can read it. A repeat looks for it among the tenant's
   *   webhooks on the stream, and an update of `metadata` keeps it. With the same URL, `17` also finds `svix:17`,
   *   which `millrace import` stores without `--table`. If both exist, `sharedWith` names the second.
   * - The same id and URL for a second tenant fails with CONFLICT, because the URL would get the events of both. If
   *   that is right, set `shared: true`. An id that was imported without a tenant fails for every tenant.
   *   Stored URLs of Slack and Discord are sealed, and aren't compared.
   * - `{ tx }` needs READ COMMITTED. Other imports to the stream wait until it ends.
   *
   * @example
   * const results = await webhooks.import('orders', [
   *   { id: '17', tenant: 'acme', url: 'https://example.com/hooks', secret },
   * ])
   */
  import(
    stream: string,
    endpoints: readonly ImportedEndpoint[],
    options?: TxOption & UserOption & ImportOptions,
  ): Promise<ImportResult[]>
  /**
   * Returns a page of webhooks, sorted by id, as `{ webhooks, next }`. `next` is null on the last page.
   *
   * @example
   * const page = await webhooks.list({ tenant: 'acme', failing: true })
   */
  list(range?: WebhookListRange): Promise<WebhookPage>
  /**
   * Returns a webhook's settings and status, without its secrets. With the signatures `v2a` and `v1a`, it also has the
   * `publicKey` for receivers.
   *
   * @example
   * const { state, unread, dead } = await webhooks.get(id)
   */
  get(id: string, options?: TxOption & CountOption): Promise<Webhook>
  /**
   * Changes the settings that you pass, such as the URL or the rate limit, and returns the webhook. Null restores a
   * default, except for `disableAfterMs`. You can't change `stream`, `tenant`, `ordering`, `format` or `signature`, or remove
   * a tenant.
   *
   * With `{ tx }`, an empty change locks the webhook and returns its settings, so that concurrent edits lose nothing.
   *
   * @example
   * // at most 10 requests per second, and events of all types
   * await webhooks.update(id, { rateLimit: 10, types: null })
   */
  update(id: string, change: WebhookChange, options?: TxOption & UserOption): Promise<Webhook>
  /**
   * Deletes a webhook with its secrets, retries, dead letters and log of attempts. The events stay in their stream. A
   * request that is under way can still arrive.
   *
   * @example
   * await webhooks.delete(id)
   */
  delete(id: string, options?: TxOption & UserOption): Promise<void>
  /**
   * Pauses deliveries, and returns the webhook. Its events wait, as long as the stream keeps them.
   *
   * @example
   * await webhooks.pause(id)
   */
  pause(id: string, options?: TxOption & UserOption): Promise<Webhook>
  /**
   * Resumes a paused or disabled webhook where it stopped, and returns it.
   *
   * @example
   * await webhooks.resume(id)
   */
  resume(id: string, options?: TxOption & UserOption & ResumeOption): Promise<Webhook>
  /**
   * Sends a signed test event now. Returns `delivered` and `durationMs`, with the response's `status` and its body as
   * `answer`, or with an `error`. The webhook keeps the outcome as its `lastTest`.
   *
   * @param options.type Sends the example of this event type, which looks like a real event. Default: a `millrace.test`
   *   event.
   * @param options.signal Aborts the request.
   * @example
   * const { delivered, status } = await webhooks.test(id)
   * @throws INVALID_INPUT if the type has no example; CONFLICT in a store without a `sender` (an app always has one)
   */
  test(id: string, options?: { type?: string | undefined; signal?: AbortSignal }): Promise<TestOutcome>
  /**
   * Asks the endpoint to prove that it has the secret, which it can do with `answerChallenge`. Returns
   * `{ verified, error }`.
   *
   * @param options.signal Aborts the request.
   * @example
   * const { verified } = await webhooks.challenge(id)
   * @throws CONFLICT in a store without a `sender` (an app always has one)
   */
  challenge(id: string, options?: { signal?: AbortSignal }): Promise<ChallengeOutcome>
  /**
   * Replaces the signing secret, and returns `{ secret, overlapUntil }`. Until that time, the old secret also signs, so
   * that the receiver can switch.
   *
   * A built-in format signs with both secrets, for 24 hours by default. A format in code chooses from its `secrets`.
   *
   * The old secret expires by the database's clock.
   *
   * @example
   * const rotated = await webhooks.rotateSecret(id, { overlapMs: hours(48) })
   */
  rotateSecret(id: string, rotation?: Rotation & TxOption & UserOption): Promise<RotatedSecret>
  /** Changes nothing, and returns what the seek would send again or skip. */
  seek(
    id: string,
    target: SeekTarget & DryRunOption,
    options?: TxOption & UserOption,
  ): Promise<ResendEstimate>
  /**
   * Moves the webhook back to replay events, or forward to skip them. Returns its new offset.
   *
   * A seek back starts a resend. New events wait behind it, and the webhook's `resend` shows its progress.
   *
   * If you move it forward without `skipRetries`, a warning says how many earlier events still wait.
   *
   * @param target.offset Continue with the event after this offset. Pass either this or `time`. Default: none.
   * @param target.time Continue with the first event that was published at or after this time. Pass either this or
   *   `offset`. Default: none.
   * @example
   * // replay the last six hours
   * const time = new Date(Date.now() - hours(6))
   * const { count, waitMs } = await webhooks.seek(id, { time, dryRun: true })
   * await webhooks.seek(id, { time, direction: 'back' })
   */
  seek(id: string, target: SeekTarget, options?: TxOption & UserOption): Promise<number>
  /**
   * Stops a resend, and returns the webhook. It goes on where it was before the `seek` back, and loses no event that would
   * have arrived without the resend. If none is running, nothing changes.
   *
   * Events that the resend has delivered stay delivered. All others are again what they were: delivered, waiting, dead
   * or skipped.
   *
   * @example
   * await webhooks.stopResend(id)
   */
  stopResend(id: string, options?: TxOption & UserOption): Promise<Webhook>
  /**
   * Sends retries, dead letters and the events behind them, and turns a disabled webhook on. A key's events
   * go out oldest first. Returns `{ resent, hasMore }`, where `resent` counts the events that it has queued.
   *
   * A waiting retry that fails again keeps its attempts and its time. A dead letter gets a new set of attempts, or one
   * try if it was given up. A paused webhook stays paused.
   *
   * One call takes 10,000 events. While `hasMore` is true, call it again within 30 seconds: the webhook waits for that.
   *
   * @example
   * const { resent, hasMore } = await webhooks.recover(id)
   */
  recover(id: string, options?: TxOption & UserOption): Promise<Recovered>
  /**
   * Replays dead letters, each with a new set of attempts. Returns how many it has queued.
   *
   * They go out in no particular order. Only those that died before the call are taken, so one that dies again isn't
   * queued twice. Those whose event was trimmed stay dead.
   *
   * This queues everything in one call, with a statement for each 10,000, as does an HTTP request without `limit`. If a
   * serverless function has more than that to queue, use the HTTP route with `limit`, or the client, which reports to
   * `onProgress` and continues with `until: new Date(until)`.
   *
   * @example
   * const queued = await webhooks.redrive(id, { since: new Date('2026-03-01') })
   */
  redrive(id: string, options?: TxOption & RedriveRange): Promise<number>
  /**
   * Replays one event now, even if it was delivered, or if a `seek` has skipped it.
   *
   * @example
   * await webhooks.retry(id, offset, { early: true })
   * @throws CONFLICT if the event still waits for its turn, or the webhook's types, filter or format leave it out
   */
  retry(id: string, offset: number, options?: TxOption & EarlyOption): Promise<void>
  /**
   * Turns one waiting or failing event into a dead letter, so that the events behind it go on. A repeat changes
   * nothing.
   *
   * It publishes no `webhook.exhausted`, and `retry` or `redrive` can still send the event. Requests that are under way
   * finish first, so one for this event may still arrive. Like `pause`, it waits up to 3 seconds for a worker to notice.
   *
   * @example
   * await webhooks.giveUp(id, offset)
   * @throws CONFLICT if the event was delivered or skipped
   */
  giveUp(id: string, offset: number, options?: TxOption): Promise<void>
  /**
   * Makes up to 5,000 waiting retries due now, and returns how many. Each counts as an attempt.
   *
   * @example
   * const due = await webhooks.retryAll(id)
   */
  retryAll(id: string, options?: TxOption): Promise<number>
  /**
   * Returns why the webhook is failing, as `{ cause, error, answer, nextAttemptAt }`. `answer` is the start of the
   * response's body. Returns null if the webhook isn't failing, or if the log no longer says why.
   *
   * A failure stays until deliveries succeed again and no event waits for a later retry, or until its event is
   * skipped by a seek or given up. A successful test event doesn't count. After a new URL or new credentials, it has `changedSince: true` until a
   * delivery succeeds, and the console and the portal suggest a retry.
   *
   * @example
   * const failure = await webhooks.failure(id)
   */
  failure(id: string): Promise<CurrentFailure | null>
  /**
   * Returns a page of the webhook's changes, newest first, each as `{ type, fields, by, state, at, next }`. A change of the URL
   * also has `url: { from, to }`. For older changes, pass the last entry's `next` as `cursor`, until that is null. They last as
   * long as the stream `millrace.audit` keeps them: 30 days, unless you set its retention.
   *
   * @example
   * const changes = await webhooks.history(id)
   */
  history(id: string, range?: HistoryRange): Promise<HistoryEntry[]>
  /**
   * Returns a page of the webhook's deliveries, newest first, as `{ deliveries, next }`. Each has its event's `offset`,
   * `type` and `key`, its `messageId` and its `state`. After a failure, `trouble` has the details. Go on until `next`
   * is null, because a filtered page can be short or empty.
   *
   * A page of webhooks, or of an event's deliveries, ends early once its filters have 3 MiB. The log of deliveries
   * remembers a webhook's last 100 changes of `types`, `filter` or position, with up to 1 MiB of filters. For events
   * before those, it can confuse `delivered` and `skipped`.
   *
   * @example
   * const { deliveries } = await webhooks.deliveries(id, { state: 'dead' })
   */
  deliveries(id: string, range?: DeliveryListRange): ReturnType<typeof listDeliveries>
  /**
   * Returns the delivery of one event to the webhook, with the event's data as `dataText`. Its `body` is the request's
   * body in the webhook's current format. There is no `body` for `mcp`, for a format in code, or once the event is deleted.
   *
   * @example
   * const { trouble, dataText } = await webhooks.delivery(id, offset)
   */
  delivery(id: string, offset: number): Promise<DeliveredEvent>
  /**
   * Returns a page of one event's deliveries to all its webhooks, as `{ deliveries, next }`. Each also has the
   * `webhookId` and the `url`.
   *
   * @example
   * const sent = await webhooks.eventDeliveries('orders', offset)
   */
  eventDeliveries(
    stream: string,
    offset: number,
    range?: EventDeliveryRange,
  ): ReturnType<typeof listEventDeliveries>
  /**
   * Returns a page of the webhook's attempts, newest first, as `{ attempts, next }`. Follow `next` even after a short page. Each attempt has its event's
   * `offset`, its time `at`, and its `outcome`, `status`, `error` and `durationMs`.
   *
   * @example
   * const { attempts } = await webhooks.attempts(id, { offset })
   */
  attempts(id: string, range?: AttemptListRange): ReturnType<typeof listAttempts>
}

export const webhookCalls: Calls<Webhooks> = {
  create: { options: 1, wakes: 'all' },
  import: { options: 2, wakes: 'all' },
  update: { options: 2, wakes: 'all' },
  resume: { options: 1, wakes: 'all' },
  seek: { options: 2, wakes: 'all' },
  stopResend: { options: 1, wakes: 'all' },
  recover: { options: 1, wakes: 'all' },
  redrive: { options: 1, wakes: 'all' },
  retry: { options: 2, wakes: 'all' },
  giveUp: { options: 2, wakes: 'all' },
  retryAll: { options: 1, wakes: 'all' },
  // these publish events on Millrace's own streams
  rotateSecret: { options: 1, wakes: 'all' },
  delete: { options: 1, wakes: 'all' },
  pause: { options: 1, wakes: 'all' },
  get: { options: 1 },
  list: {},
  test: { sends: true },
  challenge: { sends: true },
  deliveries: {},
  delivery: {},
  eventDeliveries: {},
  attempts: {},
  failure: {},
  history: {},
}

/** Sends no statement. */
export function createWebhooks(db: Db, ports: Ports, options: WebhookOptions = {}): Webhooks {
  const { targets: policy = {}, sender, formats } = options
  const sealerOf = createSealers(options)
  // in a transaction, no worker can know about the change yet, so there is nothing to wait for
  const waiting = <Given extends TxOption>(given?: Given) => ({
    ...given,
    ...(given?.tx === undefined && { clock: ports.clock }),
  })
  async function probeParts({ signal = new AbortController().signal } = {}): Promise<
    ProbeParts & { sealer: Sealer | null }
  > {
    if (sender === undefined)
      throw new MillraceError(
        'CONFLICT',
        'createMillrace needs webhooks.sender to send test events: pass `createNodeSender({ policy: {} })` from millrace/node',
      )
    const sealer = await sealerOf()
    return {
      delivery: createDelivery({ sender, createSigner, sealer, formats, ports }),
      ports,
      signal,
      sealer,
    }
  }
  return {
    async create(input, given) {
      assertTenantOrAll(input)
      const rules = { sealer: await sealerOf(), policy, formats }
      return createWebhook(db, input, rules, byLibrary(given)).catch(explainTarget)
    },
    async import(stream, endpoints, given = {}) {
      const request = { stream, endpoints, dryRun: given.dryRun }
      return importWebhooks(
        db,
        request,
        { sealer: await sealerOf(), policy, formats },
        byLibrary({ tx: given.tx, user: given.user, shown: withHint }),
      )
    },
    async list(range) {
      assertTenantOrAll(range)
      return listWebhooks(db, range)
    },
    get: async (id, given) => withPublicKey(db, await getWebhook(db, id, given), sealerOf, given),
    async update(id, change, given) {
      return updateWebhook(db, id, change, { sealer: await sealerOf(), policy }, byLibrary(given)).catch(
        explainTarget,
      )
    },
    delete: async (id, given) => deleteWebhook(db, id, byLibrary(waiting(given))),
    pause: async (id, given) => pauseWebhook(db, id, byLibrary(waiting(given))),
    async resume(id, given) {
      return resumeWebhook(db, id, byLibrary(given), ports.log)
    },
    test: async (id, given) => testWebhook(db, id, await probeParts(given), given?.type),
    challenge: async (id, given) => challengeWebhook(db, id, await probeParts(given)),
    async rotateSecret(id, { tx, user, ...rotation } = {}) {
      return rotateSecret(db, id, rotation, {
        sealer: await sealerOf(),
        log: ports.log,
        ...byLibrary(waiting({ tx, user })),
      })
    },
    async seek<Result>(
      id: string,
      target: SeekTarget & Partial<DryRunOption>,
      given?: TxOption & UserOption,
    ): Promise<Result> {
      if (Object(target).offset !== undefined && Object(target).time !== undefined)
        throw invalidInput('time', 'cannot be combined with offset')
      if (target.dryRun) return (await estimateResend(db, id, target, given)) as Result
      const { offset, waiting: left, isBack } = await seekWebhook(db, id, target, byLibrary(given))
      if (left > 0 && !isBack && target.skipRetries === undefined)
        ports.log.warn(
          { webhookId: id, waiting: left },
          'Events before this seek still wait for a retry, and will be sent. To make them dead letters, pass skipRetries: true',
        )
      return offset as Result
    },
    async stopResend(id, given) {
      return stopResend(db, id, byLibrary(given))
    },
    async recover(id, given) {
      return recoverWebhook(db, id, byLibrary(given))
    },
    redrive(id, given) {
      return redriveWebhook(db, id, given)
    },
    retry(id, offset, given) {
      return retryDelivery(db, id, offset, given)
    },
    giveUp: (id, offset, given) => giveUpDelivery(db, id, offset, waiting(given)),
    retryAll: (id, given) => retryWebhook(db, id, given),
    failure: (id) => getWebhookFailure(db, id),
    history: (id, range) => getWebhookHistory(db, id, range),
    deliveries: (id, range) => listDeliveries(db, id, range),
    delivery: (id, offset) => getDelivery(db, id, offset),
    async eventDeliveries(stream, offset, range) {
      assertTenantOrAll(range)
      if (range?.tenant !== undefined) assertTenant(range.tenant)
      return listEventDeliveries(db, stream, offset, range)
    },
    attempts: (id, range) => listAttempts(db, id, range),
  }
}

function explainTarget(error: unknown): never {
  throw isMillraceError(error) ? withHint(error) : error
}

/** Whoever tries this out begins with an address on the own machine. */
function withHint(error: MillraceError): MillraceError {
  if (error.code !== 'TARGET_FORBIDDEN') return error
  const hint =
    'for local and http addresses in development, set webhooks.targets.allowInsecure, or for an app MILLRACE_ALLOW_INSECURE_TARGETS=1; in production, list the origin in MILLRACE_ALLOWED_TARGETS'
  return new MillraceError(error.code, `${error.message} (${hint})`, { details: error.details })
}

/**
 * Creates the sealer when it is first needed, and keeps it. It doesn't keep the promise, because on Workers, a
 * promise belongs to one request.
 */
export function createSealers(options: WebhookOptions): () => Promise<Sealer | null> {
  const { encryptionKey: current, previousEncryptionKeys: previous } = options
  let sealer: Sealer | undefined
  return async () => (current === undefined ? null : (sealer ??= await createSealer({ current, previous })))
}
