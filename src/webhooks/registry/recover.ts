import { sql } from 'drizzle-orm'
import type { Recovered } from '../../base/api/redrive.ts'
import { audited, type ByOption } from '../../events/streams/audit.ts'
import { splitTypes } from '../../events/streams/type-filter.ts'
import { textArray } from '../../postgres/db/array-literal.ts'
import { assertNoBatch } from '../../postgres/db/batch.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { harmlessStep } from '../engine/claim/versions.ts'
import { noWebhook } from './get-webhook.ts'
import type { DeliveryReader } from './log/read-content.ts'
import { isWebhookId } from './webhook-id.ts'

/** Keeps the webhook's lock short, and the call within a serverless function's time. */
const maxRecovered = 10_000

/**
 * Queues the next 10,000 deliveries that have failed or wait behind a failure, in the order of their keys (W22). One
 * statement.
 *
 * @throws NOT_FOUND
 */
export async function recoverWebhook(
  db: Db,
  id: string,
  options: TxOption & ByOption = {},
  reader: DeliveryReader = {},
): Promise<Recovered> {
  if (!isWebhookId(id)) throw noWebhook()
  const on = executorFor(db, options)
  assertNoBatch(on, 'a recovery')
  const { exact, patterns } = splitTypes(reader.types)
  const [row] = await runQuery<{ resent: number; has_more: boolean }>(
    on,
    sql`with step as materialized (
        select * from ${qualified(on, 'recover_deliveries')}(${id}::text, ${maxRecovered}::integer, ${harmlessStep}::integer,
          ${textArray(exact)}, ${textArray(patterns)})
      ), changed as (select ${id}::text as id, s.o_stream_id as stream_id, s.o_tenant as tenant from step s)
      select s.o_resent as resent, s.o_has_more as has_more,
        ${audited(on, 'webhook.updated', 'changed', options.by, { state: sql`s.o_turned_on` })} as audited
      from step s`,
  )
  if (row === undefined) throw noWebhook()
  return { resent: row.resent, hasMore: row.has_more }
}
