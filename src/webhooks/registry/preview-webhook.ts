import { sql } from 'drizzle-orm'
import type { EventFilter } from '../../base/api/event-filter.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { dateText } from '../../base/errors/date-text.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Ports } from '../../base/ports/ports.ts'
import type { NewEvent, StoredEvent } from '../../events/streams/event.ts'
import { filterMatcher } from '../../events/streams/event-filter.ts'
import { typeMatcher } from '../../events/streams/type-filter.ts'
import { validateEvent } from '../../events/streams/validate-event.ts'
import type { DeliveryOptions } from '../engine/attempt/attempt.ts'
import { readWebhooks, type ClaimedWebhook } from '../engine/claim/claim.ts'
import { prepareHeaders, spelledHeaders } from '../sending/send-request.ts'
import { noWebhook } from './get-webhook.ts'
import { recordAttempt } from './record-attempt.ts'
import { isWebhookId } from './webhook-id.ts'

/** The attempt whose request you want to see. */
export interface PreviewOptions {
  /** The number of the attempt: 1 to 50, default 1. */
  attempt?: number | undefined
  /** When the attempt is made. Default: now. */
  time?: Date | undefined
  /** When the event was published. Default: `time`. */
  publishedAt?: Date | undefined
}

/** A POST as Millrace would send it. It contains the endpoint's credentials, but only a placeholder for an OAuth 2 token. */
export interface PreviewedRequest {
  /** As the webhook shows it: a secret URL stays hidden. */
  url: string
  /** Names in lower case. Without those of the connection, such as `host` and `content-length`. */
  headers: Record<string, string>
  /** The names of these headers, spelled as they are sent. */
  headerNames: string[]
  body: string
}

interface PreviewParts extends Pick<DeliveryOptions, 'sealer' | 'formats'> {
  db: Db
  ports: Pick<Ports, 'clock' | 'random'>
}

/**
 * Makes a real attempt with a sender that only records, whatever the webhook's state. Returns null if the webhook doesn't
 * take the event, or its format skips it. One statement, which writes nothing.
 *
 * @throws INVALID_INPUT; NOT_FOUND if the stream has no such webhook; CONFLICT if the format fails or is missing, or if a
 *   secret can't be decrypted
 */
export async function previewWebhook(
  { db, ...parts }: PreviewParts,
  { stream, id }: { stream: string; id: string },
  given: NewEvent,
  options: PreviewOptions = {},
): Promise<PreviewedRequest | null> {
  const { clock } = parts.ports
  const { attempt = 1, time = clock.date(), publishedAt = time } = options
  assertInteger(attempt, 'attempt', 1, 50)
  dateText(time, 'time')
  dateText(publishedAt, 'publishedAt')
  const event = asStored(validateEvent(given), publishedAt)
  const { webhook, installationId } = await readWebhook(db, stream, id)
  if (!takes(webhook, event)) return null
  const call = { attempt, at: time, signal: new AbortController().signal }
  const request = await recordAttempt(parts, { webhook, installationId }, event, call)
  if (request === null) return null
  const headerNames = Object.keys(spelledHeaders(request))
  return {
    url: webhook.url,
    headers: prepareHeaders(request.headers),
    headerNames,
    body: request.body as string,
  }
}

/** No stored event has the offset 0, and those of test events are negative. */
function asStored(event: NewEvent, publishedAt: Date): StoredEvent {
  const { type, dataText, key = null, tenant = null, headers = null } = event
  const publishedUs = publishedAt.getTime() * 1000
  return { offset: 0, type, dataText, key, tenant, headers, publishedAt, publishedUs }
}

async function readWebhook(
  db: Db,
  stream: string,
  id: string,
): Promise<{ webhook: ClaimedWebhook; installationId: string }> {
  if (!isWebhookId(id)) throw noWebhook()
  const { webhooks, streams, installation } = db.tables
  // the description leaves a large filter out
  const [row] = await runQuery<{ webhook: string; filter: string | null; installation_id: string }>(
    db,
    sql`select ${qualified(db, 'describe_webhooks')}(array[w.id], null, null) as webhook,
        w.filter::text as filter, i.id::text as installation_id
      from ${webhooks} w join ${streams} s on s.id = w.stream_id cross join ${installation} i
      where w.id = ${id}::text and s.name = ${stream}::text`,
  )
  if (row === undefined) throw new MillraceError('NOT_FOUND', `"${stream}" has no webhook with this id`)
  const filter = JSON.parse(row.filter ?? 'null') as EventFilter | null
  return { webhook: { ...readWebhooks(row.webhook)[0]!, filter }, installationId: row.installation_id }
}

function takes({ tenant, types, filter }: ClaimedWebhook, event: StoredEvent): boolean {
  const isOwn = tenant === null || tenant === event.tenant
  return isOwn && typeMatcher(types)(event.type) && filterMatcher(filter)(event)
}
