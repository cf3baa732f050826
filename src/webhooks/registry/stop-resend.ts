import { sql } from 'drizzle-orm'
import type { Webhook } from '../../base/api/webhook.ts'
import { audited, type ByOption } from '../../events/streams/audit.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { assertNoBatch } from '../../postgres/db/batch.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { getWebhook, noWebhook } from './get-webhook.ts'
import { isWebhookId } from './webhook-id.ts'

/**
 * Ends a webhook's resend, if one is running, and returns the webhook (W23). Requests in flight can still
 * arrive. Two statements.
 *
 * @throws NOT_FOUND
 */
export async function stopResend(db: Db, id: string, options: TxOption & ByOption = {}): Promise<Webhook> {
  if (!isWebhookId(id)) throw noWebhook()
  const on = executorFor(db, options)
  assertNoBatch(on, 'the stop of a resend')
  await runQuery(
    on,
    sql`with ended as materialized (select ${qualified(on, 'end_resend')}(${id}::text, 0::bigint) as was_running),
      stopped as materialized (
        select w.id, w.stream_id, w.tenant from ${on.tables.webhooks} w, ended e where w.id = ${id}::text and e.was_running)
      select ${qualified(on, 'wake_stream')}(s.stream_id),
        ${audited(on, 'webhook.updated', 'stopped', options.by, { offset: sql`true`, resendStopped: sql`true` })} as audited
      from stopped s`,
  )
  return getWebhook(db, id, options)
}
