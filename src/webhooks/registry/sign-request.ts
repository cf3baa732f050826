import { sql } from 'drizzle-orm'
import type { SignedRequest } from '../../base/api/delivery.ts'
import { isOwnFormat } from '../../base/api/webhook-format.ts'
import type { Ports } from '../../base/ports/ports.ts'
import type { StoredEvent } from '../../events/streams/event.ts'
import { toEvent, type EventRow } from '../../events/streams/read-events.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import type { ClaimedWebhook } from '../engine/claim/claim.ts'
import type { Sealer } from '../sealing/seal.ts'
import { secretName } from '../sending/formats/sent-request.ts'
import { spelledHeaders } from '../sending/send-request.ts'
import type { SendRequest } from '../sending/sender.ts'
import { lackingFormat } from './lacking-format.ts'
import { getFate, noEvent } from './log/list-deliveries.ts'
import type { DeliveryReader } from './log/read-content.ts'
import { noRequest, recordAttempt } from './record-attempt.ts'
import { probeEvent, readExample, readProbed, type ProbeParts } from './test-webhook.ts'

interface SignParts {
  /** Only asked for the app's formats. */
  delivery: ProbeParts['delivery'] | undefined
  sealer: Sealer | null
  ports: Pick<Ports, 'clock' | 'log' | 'random'>
  signal: AbortSignal
  shownTypes?: ProbeParts['shownTypes']
}

/**
 * A webhook's request for one of its events or for a type's example, signed now and without credentials. Nothing is sent
 * or stored. Two statements for an example, and up to four for an event.
 *
 * @throws like `testWebhook`; NOT_FOUND also if the reader can't see the event, or it was trimmed; CONFLICT also if the
 *   webhook leaves the event out, or its format fails or puts the secret into the body
 */
export async function signRequest(
  db: Db,
  id: string,
  subject: { offset: number } | { type: string },
  { delivery, signal, shownTypes, ...parts }: SignParts,
  reader: DeliveryReader,
): Promise<SignedRequest> {
  const { webhook, installationId, clock } = await readProbed(db, id, parts.ports)
  delete webhook.credentials
  const at = clock.date()
  const event =
    'type' in subject
      ? probeEvent(webhook, await readExample(db, id, subject.type, shownTypes), at)
      : await readSelected(db, id, subject.offset, reader)
  const formats = delivery?.(installationId).formatsOf
  if (isOwnFormat(webhook.format) && formats?.(webhook.stream)?.formats.has(webhook.format) !== true)
    throw await lackingFormat(db, webhook)
  const call = { attempt: 1, at, signal }
  const request = await recordAttempt({ ...parts, formats }, { webhook, installationId }, event, call)
  if (request === null) throw noRequest('the format skips this event')
  return withoutSecrets(request, webhook)
}

async function readSelected(
  db: Db,
  id: string,
  offset: number,
  reader: DeliveryReader,
): Promise<StoredEvent> {
  const { isHidden } = await getFate(db, id, offset, reader)
  if (isHidden) throw noRequest("the webhook's types, filter or format leave this event out")
  const [row] = await runQuery<EventRow>(
    db,
    sql`select e."offset"::text as o_offset, e.type as o_type, e.key as o_key, e.tenant as o_tenant,
        e.data::text as o_data, e.headers::text as o_headers, encode(timestamptz_send(e.published_at), 'hex') as o_published
      from ${db.tables.webhooks} w
      join ${db.tables.events} e on e.stream_id = w.stream_id and e."offset" = ${offset}::bigint
      where w.id = ${id}::text`,
  )
  if (row === undefined) throw noEvent(offset)
  return toEvent(row)
}

/** Leaves out what the log would hide. The webhook's own `headers` aren't even named, because a portal doesn't show them. */
function withoutSecrets(request: SendRequest, webhook: ClaimedWebhook): SignedRequest {
  // running a format in code has set `hide`, and no other format gets the secret
  const { hide, headerPrefix } = webhook
  const hasSecret = (text: string): boolean => hide !== undefined && hide(text) !== text
  const body = request.body as string
  if (hasSecret(body)) throw noRequest('the format puts the signing secret into the body')
  const prefixed = new Set(['id', 'timestamp', 'signature'].map((part) => `${headerPrefix}-${part}`))
  const signed: SignedRequest = { headers: {}, body, omittedHeaders: [] }
  for (const [spelled, value] of Object.entries(spelledHeaders(request))) {
    const name = spelled.toLowerCase()
    if (Object.hasOwn(webhook.headers, name) && name !== 'content-type') continue
    if ((secretName.test(name) && !prefixed.has(name)) || hasSecret(value))
      signed.omittedHeaders.push(spelled)
    else signed.headers[spelled] = value
  }
  return signed
}
