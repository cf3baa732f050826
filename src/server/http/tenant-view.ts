import { sql, type SQL } from 'drizzle-orm'
import { isOwnFormat } from '../../base/api/webhook-format.ts'
import type { Webhook, WebhookInput } from '../../base/api/webhook.ts'
import { sha256Hex } from '../../postgres/db/sha256-hex.ts'
import { errorTitles } from '../../base/errors/code-titles.ts'
import { type ErrorCode } from '../../base/errors/codes.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { assertSharedName } from '../../base/names/names.ts'
import { assertFilter, smallFilterBytes } from '../../events/streams/event-filter.ts'
import type { EventPage } from '../../events/streams/read-events.ts'
import { notPrepared } from '../../webhooks/engine/attempt/format-failure.ts'
import { opaqueNumbers } from '../../webhooks/signing/opaque-numbers.ts'
import type { Grant } from '../../admin/keys/api-key.ts'
import { assertReachesStream, reachesStream, type StreamLimits } from '../../admin/keys/stream-limits.ts'
import { showsEntry } from './portal-types.ts'

/**
 * How the owner of a request's key sees the server. A key that is bound to a tenant only sees that tenant. Offsets
 * and the ids of attempts would reveal how much others publish, so such a key gets other numbers.
 */
export interface View {
  /** The tenant that the key is bound to; null: it is bound to none. */
  readonly tenant: string | null
  /** The only stream that its token gives access to; null: all. */
  readonly stream: string | null
  /** The streams of its key, or of the key that has created its token; null: it is bound to no tenant. */
  readonly limits: StreamLimits | null
  /**
   * The request comes from a customer in its portal, and only gets the fields of a webhook that the portal shows.
   */
  readonly isPortal: boolean
  /** The format of the webhooks that it creates there; null: the default. */
  readonly format: WebhookInput['format'] | null
  /** The formats that it may choose there instead. */
  readonly formats: readonly string[]
  /** The only event types that its portal shows; null: all. */
  readonly types: readonly string[] | null
  readonly offsets: ShownNumbers
  readonly attempts: ShownNumbers
}

/** Converts numbers in requests and responses. */
export interface ShownNumbers {
  show(number: number): number
  /** @throws OFFSET_AHEAD for a number that was never returned */
  find<Shown extends number | undefined>(shown: Shown): Shown
}

const asTheyAre: ShownNumbers = { show: (number) => number, find: (shown) => shown }
const wholeView: View = {
  ...{ tenant: null, stream: null, isPortal: false, format: null, formats: [], types: null },
  limits: null,
  ...{ offsets: asTheyAre, attempts: asTheyAre },
}

/** How the owner of the request's key sees the server. */
export function viewOf({ caller: { grant } }: { caller: { grant: Grant } }): View {
  if (!grant.tenant) return wholeView
  const { name, secret } = grant.tenant
  return {
    tenant: name,
    stream: grant.token?.stream ?? null,
    limits: grant,
    isPortal: grant.token?.portal !== undefined,
    format: grant.token?.portal?.format ?? null,
    formats: grant.token?.portal?.formats?.map((format) => format.name) ?? [],
    types: grant.token?.portal?.types ?? null,
    offsets: hidden(secret.slice(0, 24)),
    attempts: hidden(secret.slice(24, 48)),
  }
}

/**
 * A guessed number is accepted if it stands for any offset of the database. To accept only the tenant's own offsets,
 * we would have to keep those of deleted events, too: a reader may continue after an event that was trimmed, or lost in a
 * failover.
 */
function hidden(key: string): ShownNumbers {
  const numbers = opaqueNumbers(key)
  return {
    show: numbers.hide,
    find<Shown extends number | undefined>(shown: Shown): Shown {
      // other invalid values are reported by the function that uses them
      if (shown === undefined || !Number.isSafeInteger(shown) || shown < 0) return shown
      const number = numbers.find(shown)
      if (number === null) throw new MillraceError('OFFSET_AHEAD', errorTitles.OFFSET_AHEAD)
      return number as Shown
    },
  }
}

/**
 * The tenant of a request: the one that the key is bound to, otherwise the one in the request.
 *
 * @throws FORBIDDEN if a bound key names another tenant, even one that doesn't exist
 */
export function ownTenant<Named extends string | null | undefined>(view: View, named: Named): string | Named {
  return ownOf(view, 'tenant', named)
}

/** The stream of a request for webhooks or tokens, in the same way. A tenant's key has to reach it. @throws FORBIDDEN */
export function ownStream<Named extends string | null | undefined>(view: View, named: Named): string | Named {
  const stream = ownOf(view, 'stream', named)
  if (view.limits !== null && typeof stream === 'string') assertReachesStream(view.limits, stream)
  return stream
}

/** An SQL condition: whether the caller may see webhooks on the stream `s`. A prefix must not open Millrace's own streams. Undefined: on all. */
export function ownStreams({ stream, limits }: View): SQL | undefined {
  if (limits === null) return undefined
  return sql`${reachesStream(limits, sql`s.name`)} and not starts_with(s.name, 'millrace.')
    and (${stream}::text is null or s.name = ${stream}::text)`
}

function ownOf<Named extends string | null | undefined>(
  view: View,
  field: 'tenant' | 'stream',
  named: Named,
): string | Named {
  const own = view[field]
  if (own === null) return named
  if (named === null || named === undefined || named === own) return own
  throw new MillraceError('FORBIDDEN', `the API key is bound to another ${field}`, { details: { field } })
}

/** Where a page of events ends, and where its stream does. */
export type PageEnd = Pick<EventPage, 'next' | 'horizon'>

/**
 * The end of a page as the owner of the key sees it. For a bound key, it ends at the tenant's last event, because
 * the end of the stream would show when others publish.
 *
 * @param after the offset after which it was read
 */
export function shownEnd({ tenant, offsets }: View, page: EventPage, after = 0): PageEnd {
  if (tenant === null) return page
  const { last = 0 } = page
  return {
    next: offsets.show(page.more ? page.next : Math.max(after, last)),
    horizon: page.horizon === null ? null : offsets.show(last),
  }
}

/** The fields of a webhook that customers can set in the portal. */
const portalFields = new Set([
  'stream',
  'tenant',
  'url',
  'description',
  'types',
  'auth',
  'secretHeaders',
  'logAnswers',
])

/** Rejects other fields, because only the operator can set them. @throws FORBIDDEN */
export function assertOwnFields({ isPortal, tenant }: View, input: object): void {
  const field = Object.keys(input).find((name) => !portalFields.has(name))
  if (isPortal && field !== undefined)
    throw new MillraceError('FORBIDDEN', 'a portal cannot set this field', { details: { field } })
  // one customer's large filters could push those of all others out of the workers' memory
  if (tenant !== null && 'filter' in input && input.filter) assertFilter(input.filter, smallFilterBytes)
}

/**
 * A format in code may send what the event doesn't say, so a customer only gets one that its portal link offers.
 *
 * @throws FORBIDDEN, whether the format exists or not
 */
export function assertMayChoose(
  { tenant, isPortal, formats }: View,
  format: unknown,
  field = 'format',
): void {
  if (tenant === null || format === undefined) return
  if (isPortal ? formats.includes(format as string) : typeof format !== 'string' || !isOwnFormat(format))
    return
  const problem = isPortal
    ? 'the portal link does not offer this format'
    : 'a key that is bound to a tenant can only choose a built-in format'
  throw new MillraceError('FORBIDDEN', problem, { details: { field } })
}

/**
 * The fields of a new webhook. A bound key can only create webhooks for its tenant, and not on Millrace's own
 * streams.
 */
export function ownWebhook(view: View, input: WebhookInput): WebhookInput {
  if (view.tenant === null) return input
  const { format, ...others } = input
  assertOwnFields(view, others)
  assertMayChoose(view, format)
  if (typeof input.stream === 'string') assertSharedName('stream', input.stream)
  const { from } = input
  return {
    ...input,
    tenant: ownTenant(view, input.tenant),
    stream: ownStream(view, input.stream),
    ...(view.format && { format: format ?? view.format }),
    ...(typeof from === 'number' && { from: view.offsets.find(from) }),
  }
}

/** A webhook as the owner of the key sees it. */
export function shownWebhook<Shown extends Webhook>(
  { offsets, isPortal, types }: View,
  webhook: Shown,
): Shown {
  const shownTypes = webhook.types?.filter((entry) => showsEntry(types, entry)) ?? null
  const notes = isPortal && { headers: {}, metadata: {}, types: shownTypes }
  return { ...webhook, ...notes, offset: offsets.show(webhook.offset) }
}

/** A customer learns that a format has failed, but not why: the error may quote the app's code and data. */
export function shownFormatError<Shown extends { formatError?: string }>(
  { tenant }: View,
  shown: Shown,
): Shown {
  return tenant === null || shown.formatError === undefined ? shown : { ...shown, formatError: notPrepared }
}

/**
 * The idempotency key to store. Tenants have their own keys, because otherwise, a conflict would reveal that
 * somebody else uses the same one.
 */
export async function ownIdempotencyKey(
  { tenant }: View,
  key: string | undefined,
): Promise<string | undefined> {
  // invalid keys are rejected when they are stored
  if (tenant === null || key === undefined || key === '' || key.length > 256) return key
  return sha256Hex(JSON.stringify([tenant, key]))
}

/** Errors whose messages only contain facts from the request, and nothing that is stored. */
const ofTheRequest = new Set<ErrorCode>([
  'BAD_REQUEST',
  'INVALID_INPUT',
  'INVALID_JSON',
  'JSON_TOO_DEEP',
  'EVENT_INVALID',
  'INVALID_NAME',
  'TARGET_FORBIDDEN',
  'BODY_TOO_LARGE',
  'UNSUPPORTED_MEDIA_TYPE',
  'FORBIDDEN',
])

/** Only for operators, because a customer can't change a setting. */
const targetHint =
  'List its origin in MILLRACE_ALLOWED_TARGETS. On Cloudflare, only a forwarder can reach a private address. Only in development, set MILLRACE_ALLOW_INSECURE_TARGETS=1.'

/**
 * An error as the owner of the key may see it. For a bound key, everything that isn't its own looks as if it didn't
 * exist.
 */
export function shownError(grant: Grant, error: MillraceError): MillraceError {
  if (!grant.tenant && error.code === 'TARGET_FORBIDDEN')
    return new MillraceError(error.code, error.message, { details: { ...error.details, hint: targetHint } })
  if (!grant.tenant || ofTheRequest.has(error.code)) return error
  const { field } = error.details
  const message =
    error.code === 'NOT_FOUND'
      ? 'there is no such resource for this key, which is bound to a tenant'
      : errorTitles[error.code]
  return new MillraceError(error.code, message, {
    details: field === undefined ? {} : { field },
    cause: error.cause,
  })
}
