import { sql } from 'drizzle-orm'
import type { TestOutcome } from '../../base/api/delivery.ts'
import { isOwnFormat } from '../../base/api/webhook-format.ts'
import type { StoredEvent } from '../../events/streams/event.ts'
import { typeMatcher } from '../../events/streams/type-filter.ts'
import { createDatabaseClock, databaseMsText } from '../../postgres/db/database-clock.ts'
import { toNumber } from '../../postgres/db/decode.ts'
import { belongsToEnvironment } from '../../postgres/db/environment.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { foreignDatabase } from '../../postgres/db/translate-error.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { assertLabel } from '../../base/names/labels.ts'
import type { Clock, Ports } from '../../base/ports/ports.ts'
import { readWebhooks, type ClaimedWebhook } from '../engine/claim/claim.ts'
import type { Delivery } from '../engine/attempt/attempt.ts'
import { formatTimeoutMs, logFormatFailure, notPrepared } from '../engine/attempt/format-failure.ts'
import { attemptNow, type AttemptResult } from './attempt-now.ts'
import { describeCloudflareAnswer } from '../sending/cloudflare-answers.ts'
import { describeAnswer, describeError } from '../sending/failure-text.ts'
import type { StreamFormats } from '../sending/formats/own-format.ts'
import { noWebhook } from './get-webhook.ts'
import { lackingFormat } from './lacking-format.ts'
import { saveLastTest, type Tested } from './save-last-test.ts'
import { isWebhookId } from './webhook-id.ts'

/** What is needed to send a request at once. */
export interface ProbeParts {
  delivery: (installationId: string) => Delivery
  ports: Pick<Ports, 'clock' | 'log'>
  signal: AbortSignal
  /** Only the examples of these types may be used, as a portal link says. Default: all. */
  shownTypes?: readonly string[] | null | undefined
}

/** An event that is in no stream. */
interface Probe {
  type: string
  dataText: string
  /** Somebody has chosen its type, so no other one replaces it. */
  isExample?: boolean
}

const testEvent: Probe = {
  type: 'millrace.test',
  dataText: '{"message":"This is a test event."}',
}

const skipsTest =
  'the format skipped the test event: return a request for millrace.test, or give an example to an event type that the webhook takes'
const skipsExamples =
  'the format skipped the test event and the examples, which also have isTest: return a request for one of them'
const skipsType = 'the format skipped the example of this type, which has isTest'

/**
 * Sends a signed test event to a webhook now, regardless of its state, types, filter and order, and returns the
 * response. The outcome becomes its `lastTest`. Two statements, and another one for an example.
 *
 * @param type sends the example of this event type instead of `millrace.test`
 * @throws NOT_FOUND; INVALID_INPUT if the type has no example; CONFLICT while its tenant is suspended, or if this process
 *   lacks its format; WRONG_ENVIRONMENT if the database belongs to another environment (W7)
 */
export async function testWebhook(
  db: Db,
  id: string,
  parts: ProbeParts,
  type: string = testEvent.type,
): Promise<TestOutcome> {
  const probe = type === testEvent.type ? testEvent : await readExample(db, id, type, parts.shownTypes)
  const { result, triedExamples, tested } = await sendProbe(db, id, parts, probe)
  const outcome = outcomeOf(result, probe.isExample ? skipsType : triedExamples ? skipsExamples : skipsTest)
  // a test that its caller has aborted says nothing about the endpoint
  if (result.kind === 'answer' || !parts.signal.aborted)
    await saveLastTest(db, tested, outcome, parts.ports.log)
  return outcome
}

export async function readExample(
  db: Db,
  id: string,
  type: string,
  shownTypes: ProbeParts['shownTypes'],
): Promise<Probe> {
  assertLabel(type, 'type', 256)
  if (!isWebhookId(id)) throw noWebhook()
  const [row] = await runQuery<{ example: string | null }>(
    db,
    sql`select t.example::text as example from ${db.tables.webhooks} w
      left join ${db.tables.eventTypes} t on t.stream_id = w.stream_id and t.type = ${type}::text
      where w.id = ${id}::text`,
  )
  if (row === undefined) throw noWebhook()
  if (row.example === null || !typeMatcher(shownTypes)(type))
    throw invalidInput('type', "must be an event type of the webhook's stream that has an example")
  return { type, dataText: row.example, isExample: true }
}

/** Sends an event that is in no stream, with more headers for the request. Throws like {@link testWebhook}. */
export async function sendProbe(
  db: Db,
  id: string,
  parts: ProbeParts,
  { headers, isExample, ...probe }: Probe & { headers?: Record<string, string> },
): Promise<{ webhook: ClaimedWebhook; result: AttemptResult; tested: Tested; triedExamples?: boolean }> {
  const { webhook, urlHash, installationId, clock, askedAt } = await readProbed(db, id, parts.ports)
  const now = clock.date()
  const tested = { id, urlHash, at: now }
  const delivery = parts.delivery(installationId)
  const to = { ...webhook, headers: { ...webhook.headers, ...headers } }
  const call = { attempt: 1, at: now, signal: parts.signal, clock, log: parts.ports.log }
  if (!isOwnFormat(webhook.format))
    return { webhook, tested, result: await attemptNow(delivery, to, probeEvent(webhook, probe, now), call) }
  const declared = delivery.formatsOf?.(webhook.stream)
  if (declared?.formats.has(webhook.format) !== true) throw await lackingFormat(db, webhook)
  let first: AttemptResult = { kind: 'skipped' }
  const events = isExample
    ? [probe]
    : testEventsOf(declared, webhook).filter(
        (one) => one === testEvent || typeMatcher(parts.shownTypes)(one.type),
      )
  for (const event of events) {
    const result = await attemptNow(delivery, to, probeEvent(webhook, event, now), call)
    if (result.kind === 'answer' || result.kind === 'error') return { webhook, tested, result }
    if (first.kind === 'skipped') first = result
    if (clock.now() - askedAt >= formatTimeoutMs) break
  }
  if (first.kind === 'failed') logFormatFailure(parts.ports, webhook, first)
  return { webhook, tested, result: first, triedExamples: events.length > 1 }
}

/** A webhook for which a request may be made now, and the database's clock. One statement. */
export async function readProbed(
  db: Db,
  id: string,
  ports: ProbeParts['ports'],
): Promise<{
  webhook: ClaimedWebhook
  urlHash: string
  installationId: string
  clock: Clock
  askedAt: number
}> {
  if (!isWebhookId(id)) throw noWebhook()
  const { webhooks, installation } = db.tables
  const clock = createDatabaseClock(db, ports)
  const askedAt = clock.now()
  const [row] = await runQuery<{
    webhook: string
    url_hash: string
    installation_id: string
    ours: boolean
    suspended: boolean
    now: string
  }>(
    db,
    sql`select ${qualified(db, 'describe_webhooks')}(array[w.id], null, null) as webhook,
        ${qualified(db, 'url_hash')}(w.url, w.sealed_auth)::text as url_hash,
        w.suspended, i.id::text as installation_id, ${belongsToEnvironment(db)} as ours,
        ${sql.raw(databaseMsText)} as now
      from ${webhooks} w cross join ${installation} i
      where w.id = ${id}::text`,
  )
  if (row === undefined) throw noWebhook()
  if (!row.ours) throw new MillraceError('WRONG_ENVIRONMENT', foreignDatabase)
  if (row.suspended)
    throw new MillraceError(
      'CONFLICT',
      'the tenant is suspended, so nothing is sent to it until it is resumed',
    )
  clock.learn(toNumber(row.now), askedAt)
  return {
    webhook: readWebhooks(row.webhook)[0]!,
    urlHash: row.url_hash,
    installationId: row.installation_id,
    clock,
    askedAt,
  }
}

export function probeEvent(webhook: ClaimedWebhook, { type, dataText }: Probe, now: Date): StoredEvent {
  return {
    // events never have negative offsets, and each test uses another one, because receivers drop duplicates
    offset: -now.getTime(),
    type,
    dataText,
    key: null,
    tenant: isOwnFormat(webhook.format) ? webhook.tenant : null,
    headers: null,
    publishedAt: now,
    publishedUs: now.getTime() * 1000,
  }
}

/** A format may only know the stream's own types, so it gets their examples after the test event. */
function testEventsOf(declared: StreamFormats, { types }: ClaimedWebhook): Probe[] {
  const takes = typeMatcher(types)
  const examples = declared.examples.filter(({ type }) => takes(type))
  return [testEvent, ...examples.map(({ type, data }) => ({ type, dataText: JSON.stringify(data) }))]
}

function outcomeOf(result: AttemptResult, skipped: string): TestOutcome {
  if (result.kind === 'failed' || result.kind === 'skipped') {
    const formatError = result.kind === 'failed' ? result.error : skipped
    return { delivered: false, error: notPrepared, formatError, durationMs: 0 }
  }
  const durationMs = Math.round(result.durationMs)
  if (result.kind === 'error') return { delivered: false, error: describeError(result), durationMs }
  const { status, body } = result
  const error = status >= 300 && status < 400 ? describeAnswer(result) : describeCloudflareAnswer(result)
  return {
    delivered: status >= 200 && status < 300,
    status,
    answer: body,
    ...(error && { error }),
    durationMs,
  }
}
