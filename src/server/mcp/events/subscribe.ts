import type { WebhookInput } from '../../../base/api/webhook.ts'
import { createDatabaseClock } from '../../../postgres/db/database-clock.ts'
import { isMillraceError } from '../../../base/errors/millrace-error.ts'
import { unlessThrown } from '../../../base/errors/unless-thrown.ts'
import { notifyHost } from '../../http/context.ts'
import { canonicalJson } from '../../../base/json/canonical-json.ts'
import { isObject } from '../../../base/json/is-object.ts'
import { createWebhook } from '../../../webhooks/registry/create-webhook.ts'
import { rotateSecret } from '../../../webhooks/registry/rotate-secret.ts'
import {
  endSubscription,
  endSubscriptionsOf,
  forgetExpired,
  readSubscriber,
  renewSubscription,
  subscriptionIds,
  type KnownSubscription,
  type Subscriber,
} from '../../../webhooks/registry/subscriptions.ts'
import { updateWebhook } from '../../../webhooks/registry/update-webhook.ts'
import { openCredentials } from '../../../webhooks/sealing/stored-credentials.ts'
import { openSecret } from '../../../webhooks/sealing/stored-secret.ts'
import { basicHeader } from '../../../webhooks/sending/basic-auth.ts'
import { readTarget, type Target } from '../../../webhooks/sending/targets/target-url.ts'
import { parseSigningSecret } from '../../../webhooks/signing/secrets.ts'
import type { Call } from '../call.ts'
import { assertOpenStream } from '../open-streams.ts'
import { RpcError } from '../rpc-error.ts'
import { resultText } from '../rpc.ts'
import { mayHaveCommitted } from '../../../postgres/db/may-have-committed.ts'
import { wantedEvents, type WantedEvents } from './event-types.ts'
import { findPlace } from './find-place.ts'
import { reasonOf, type Verifier } from './verify-callback.ts'
import { actorOf } from '../../http/actor.ts'

const dayMs = 86_400_000
/** Long, because some clients never renew, and would get nothing after it. */
const defaultTtlMs = 30 * dayMs
const [minTtlMs, maxTtlMs] = [60_000, 365 * dayMs]
/** The limit per owner. */
const maxSubscriptions = 10_000
const timeoutMs = 10_000
/** Agents need an event within a quarter of an hour, or not at all. */
const retries = { maxAttempts: 5, scheduleMs: [0, 5_000, 30_000, 120_000, 480_000] }

/** A subscription request, with all defaults filled in. */
interface Wanted extends WantedEvents, Target {
  id: string
  webhookId: string
  owner: string
  tenant: string | null
  secret: string
  ttlMs: number | null
}

/** `events/subscribe`: creates a subscription, or renews it. */
export async function subscribe(call: Call, verifier: Verifier): Promise<string> {
  return waking(call, createOrRenew(call, verifier))
}

/** Tells the host of a write that has, or may have, committed. */
async function waking<Result>({ options, context }: Call, write: Promise<Result>): Promise<Result> {
  const wake = (): void =>
    notifyHost(options.ports, options.onNewWork, { wakes: 'all work', streamIds: 'all', context })
  const result = await write.catch((error: unknown) => {
    if (mayHaveCommitted(error)) wake()
    throw error
  })
  wake()
  return result
}

async function createOrRenew(call: Call, verifier: Verifier): Promise<string> {
  const { options } = call
  const wanted = await readWanted(call)
  const clock = createDatabaseClock(options.db, options.ports)
  const askedAt = clock.now()
  const known = await readSubscriber(options.db, wanted)
  clock.learn(known.databaseMs, askedAt)
  const renewed = known.subscription?.live === true ? await renew(call, wanted, known.subscription) : null
  if (renewed !== null) return renewed
  if (known.suspended) throw new RpcError('Forbidden', { detail: 'the customer is suspended' })
  if (known.owned >= maxSubscriptions) throw tooMany()
  if (!known.verified) await verify(call, wanted, known, verifier, clock.date())
  return begin(call, wanted).catch(async (error: unknown) => {
    // the same subscription may have been requested twice at once
    const { subscription } = await readSubscriber(options.db, wanted)
    const renewed = subscription?.live === true ? await renew(call, wanted, subscription) : null
    if (renewed !== null) return renewed
    // concurrent requests have taken the last places
    throw isMillraceError(error) && error.code === 'FORBIDDEN' ? tooMany() : error
  })
}

function tooMany(): RpcError {
  return new RpcError('ResourceExhausted', { limit: 'subscriptions', max: maxSubscriptions })
}

/** Checks a subscription in the order that the protocol asks for. */
async function readWanted(call: Call): Promise<Wanted> {
  const events = await wantedEvents(call)
  const { url, auth, secret, mode = 'webhook' } = deliveryOf(call)
  if (typeof secret !== 'string' || unlessThrown(() => parseSigningSecret(secret).version) !== 'v1')
    throw new RpcError('InvalidParams', {
      detail: 'delivery.secret must be whsec_ and 24 to 64 bytes in base64',
    })
  if (mode !== 'webhook') throw new RpcError('Unsupported', { feature: 'deliveryMode', value: String(mode) })
  await assertOpenStream(call, events.stream)
  const { owner } = call.caller
  const { tenant } = call.view
  const ids = await subscriptionIds({ owner, tenant, url, event: events.name, arguments: events.arguments })
  return { ...events, ...ids, owner, tenant, url, auth, secret, ttlMs: ttlOf(call.params.ttlMs) }
}

function deliveryOf({ params, options }: Call): Target & { secret: unknown; mode: unknown } {
  const { url, secret, mode } = isObject(params.delivery) ? params.delivery : {}
  try {
    return { secret, mode, ...readTarget(String(url ?? ''), options.targetPolicy, 'delivery.url') }
  } catch (error) {
    throw isMillraceError(error) && error.status < 500
      ? new RpcError('InvalidParams', { detail: error.message })
      : error
  }
}

/** Absent: the default; null: no end. */
function ttlOf(given: unknown): number | null {
  if (given === undefined) return defaultTtlMs
  if (given === null) return null
  if (Number.isSafeInteger(given)) return Math.min(Math.max(given as number, minTtlMs), maxTtlMs)
  throw new RpcError('InvalidParams', { detail: 'ttlMs must be a whole number, or null' })
}

/** Null: the subscription has just ended. */
async function renew(call: Call, wanted: Wanted, was: KnownSubscription): Promise<string | null> {
  const { db, sealer, targetPolicy: policy } = call.options
  const { id, webhookId, secret, auth, ttlMs } = wanted
  const by = actorOf(call)
  const renewed = await renewSubscription(db, webhookId, ttlMs, { by })
  if (renewed === undefined) return null
  const current = await openSecret(sealer, was.secrets[0] ?? '', webhookId)
  if (current !== secret) await rotateSecret(db, webhookId, { secret }, { sealer, by })
  if (
    auth &&
    canonicalJson(auth) !== canonicalJson(await openCredentials(sealer, was.auth, webhookId, 'auth'))
  )
    await updateWebhook(db, webhookId, { auth }, { sealer, policy }, { by })
  return resultText({
    id,
    refreshBefore: renewed.expiresAt,
    cursor: String(call.view.offsets.show(was.offset)),
    truncated: false,
    deliveryStatus: statusOf(was),
  })
}

/** Unknown fields are left out, because not every client accepts null. */
function statusOf(was: KnownSubscription): object {
  const { active, lastDeliveryAt, failingSince, lastStatus, lastError } = was
  return {
    active,
    ...(lastDeliveryAt !== null && { lastDeliveryAt }),
    lastError: failingSince === null ? null : reasonOf(lastStatus, lastError),
    ...(failingSince !== null && { failedSince: failingSince }),
  }
}

async function verify(
  { options, context }: Call,
  { id, webhookId, owner, url, auth, secret }: Wanted,
  { installationId }: Subscriber,
  verifier: Verifier,
  at: Date,
): Promise<void> {
  if (options.delivery === undefined)
    throw new RpcError('Unsupported', { feature: 'deliveryMode', value: 'webhook' })
  const endpoint = {
    id: webhookId,
    url,
    timeoutMs,
    headers: { ...headersOf(id), ...(auth && { authorization: basicHeader(auth) }) },
    headerPrefix: null,
    secrets: [{ id: crypto.randomUUID(), sealed: secret }],
  }
  await verifier.verify(options.delivery(installationId), endpoint, {
    owner,
    signal: context.req.raw.signal,
    at,
  })
}

function headersOf(id: string): Record<string, string> {
  return { 'x-mcp-subscription-id': id }
}

async function begin(call: Call, wanted: Wanted): Promise<string> {
  const { options, params, view } = call
  const { db, targetPolicy: policy, sealer } = options
  const { id, webhookId, owner, name: event, arguments: given, stream, types, filter, url, secret } = wanted
  const { cursor = null, maxAgeMs } = params
  const place = await findPlace(db, { stream, cursor, maxAgeMs, view })
  await forgetExpired(db, webhookId)
  const input: WebhookInput = {
    stream,
    url,
    auth: wanted.auth,
    secret,
    types,
    filter,
    ...(view.tenant === null ? { allTenants: true } : { tenant: view.tenant }),
    from: cursor === null ? 'now' : place.after,
    format: 'mcp',
    ordering: 'stream',
    ...retries,
    timeoutMs,
    headers: headersOf(id),
  }
  const agent = { id, webhookId, owner, event, arguments: given, ttlMs: wanted.ttlMs }
  const created = await createWebhook(
    db,
    input,
    { policy, sealer },
    { agent, most: maxSubscriptions, by: actorOf(call) },
  )
  await assertStanding(call)
  notifyHost(options.ports, options.onWebhookChange, { id: webhookId, change: 'created' })
  return resultText({
    id,
    refreshBefore: created.agent?.expiresAt ?? null,
    cursor: String(view.offsets.show(place.after)),
    truncated: place.truncated,
  })
}

/**
 * Checks that the key still exists. If it was revoked during the verification, or a moment ago in another process,
 * no subscription may remain.
 *
 * @throws RpcError
 */
async function assertStanding({ caller: { key, owner }, gate, options }: Call): Promise<void> {
  if (key === null || owner === 'root' || (await gate.stands(key))) return
  await endSubscriptionsOf(options.db, owner)
  throw new RpcError('Forbidden', { detail: 'the key was revoked' }, 401)
}

/** `events/unsubscribe`: ends a subscription. */
export async function unsubscribe(call: Call): Promise<string> {
  const { name, arguments: given = {} } = call.params
  if (typeof name !== 'string' || !isObject(given)) throw new RpcError('InvalidParams')
  const { owner } = call.caller
  const key = { owner, tenant: call.view.tenant, url: deliveryOf(call).url, event: name, arguments: given }
  const { webhookId } = await subscriptionIds(key)
  if (!(await waking(call, endSubscription(call.options.db, webhookId, owner, { by: actorOf(call) }))))
    throw new RpcError('NotFound', { kind: 'subscription' })
  return resultText()
}
