import { sql } from 'drizzle-orm'
import type { TestOutcome } from '../../base/api/delivery.ts'
import type { LastTest } from '../../base/api/webhook.ts'
import { forLog } from '../../base/errors/bare-error.ts'
import type { Log } from '../../base/ports/ports.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { withEscapes } from '../../postgres/db/with-escapes.ts'

/** Where and when a test was sent. */
export interface Tested {
  id: string
  /** From `url_hash`, read together with the URL that got the request. */
  urlHash: string
  at: Date
}

/** Each flush copies the webhook's row, so it has to stay small. */
const maxErrorLength = 300

/**
 * Stores a webhook's `lastTest`. Customers see it, so it has neither the response's body nor a format's error. It never
 * throws, because the test has been sent, and its caller needs the outcome. One statement.
 */
export async function saveLastTest(
  db: Db,
  { id, urlHash, at }: Tested,
  { delivered, durationMs, status, error }: TestOutcome,
  log: Log,
): Promise<void> {
  const shortError = error && Array.from(error).slice(0, maxErrorLength).join('')
  const test: LastTest = {
    at: at.toISOString(),
    delivered,
    durationMs,
    status,
    error: shortError,
  } as LastTest
  await withEscapes((escape) =>
    runQuery(
      db,
      sql`select ${qualified(db, 'save_last_test')}(${id}::text, ${urlHash}::bigint, ${escape.json(JSON.stringify(test))}::text::json)`,
    ),
  ).catch((cause: unknown) =>
    log.warn(
      { webhookId: id, err: forLog(cause) },
      "A test was sent, but could not be stored as the webhook's lastTest",
    ),
  )
}
