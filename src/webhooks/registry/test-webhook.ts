import { sql } from 'drizzle-orm'
import type { TestOutcome } from '../../api/delivery.ts'
import { createDatabaseClock, databaseMsText } from '../../db/database-clock.ts'
import { toNumber } from '../../db/decode.ts'
import { belongsToEnvironment } from '../../db/environment.ts'
import type { Db } from '../../db/port.ts'
import { qualified, runQuery } from '../../db/run.ts'
import { foreignDatabase } from '../../db/translate-error.ts'
import { MillraceError } from '../../errors/millrace-error.ts'
import type { Ports } from '../../ports/ports.ts'
import { readWebhooks, type ClaimedWebhook } from '../engine/claim.ts'
import type { Delivery } from '../engine/attempt.ts'
import { cancelOn } from '../sending/cancel.ts'
import { describeAnswer, describeError } from '../sending/failure-text.ts'
import { noWebhook } from './get-webhook.ts'
import type { SendResult } from '../sending/sender.ts'
import { isWebhookId } from './webhook-id.ts'

/** What is needed to send a request at once. */
export interface ProbeParts {
  delivery: (installationId: string) => Delivery
  ports: Pick<Ports, 'clock' | 'log'>
  signal: AbortSignal
}

/** The data of a test event. */
const testData = '{"message":"This is a test event from Millrace. It is not part of any stream."}'

/**
 * Sends a signed test event (`millrace.test`) to a webhook now, regardless of its state, filter and order, and
 * returns the response. Nothing is stored. One statement.
 *
 * @throws NOT_FOUND; CONFLICT while its tenant is suspended; WRONG_ENVIRONMENT if the database belongs to another
 *   environment (W7)
 */
export async function testWebhook(db: Db, id: string, parts: ProbeParts): Promise<TestOutcome> {
  const { result } = await sendProbe(db, id, parts, { type: 'millrace.test', dataText: testData })
  return outcomeOf(result)
}

/** Sends an event that is in no stream, with more headers for the request. Throws like {@link testWebhook}. */
export async function sendProbe(
  db: Db,
  id: string,
  parts: ProbeParts,
  { type, dataText, headers }: { type: string; dataText: string; headers?: Record<string, string> },
): Promise<{ webhook: ClaimedWebhook; result: SendResult }> {
  if (!isWebhookId(id)) throw noWebhook()
  const { webhooks, installation } = db.tables
  const clock = createDatabaseClock(db, parts.ports)
  const askedAt = clock.now()
  const [row] = await runQuery<{
    webhook: string
    installation_id: string
    ours: boolean
    suspended: boolean
    now: string
  }>(
    db,
    sql`select ${qualified(db, 'describe_webhooks')}(array[w.id], null, null) as webhook,
        w.suspended, i.id::text as installation_id, ${belongsToEnvironment(db)} as ours,
        ${sql.raw(databaseMsText)} as now
      from ${webhooks} w cross join ${installation} i
      where w.id = ${id}::text`,
  )
  if (row === undefined) throw noWebhook()
  if (!row.ours) throw new MillraceError('WRONG_ENVIRONMENT', foreignDatabase)
  if (row.suspended) throw new MillraceError('CONFLICT', 'the tenant is suspended, so nothing is sent to it')
  clock.learn(toNumber(row.now), askedAt)
  const now = clock.date()
  // events never have negative offsets, and each test uses another one, because receivers drop duplicates
  const event = {
    offset: -now.getTime(),
    type,
    key: null,
    tenant: null,
    dataText,
    headers: null,
  }
  const webhook = readWebhooks(row.webhook)[0]!
  const result = await parts
    .delivery(row.installation_id)
    .attempt(
      { ...webhook, headers: { ...webhook.headers, ...headers } },
      { ...event, publishedAt: now, publishedUs: now.getTime() * 1000 },
      cancelOn(parts.signal),
      now,
    )
  return { webhook, result }
}

function outcomeOf(result: SendResult): TestOutcome {
  const durationMs = Math.round(result.durationMs)
  if (result.kind === 'error') return { delivered: false, error: describeError(result), durationMs }
  const { status, body } = result
  const redirect = status >= 300 && status < 400 && { error: describeAnswer(result) }
  return { delivered: status >= 200 && status < 300, status, answer: body, ...redirect, durationMs }
}
