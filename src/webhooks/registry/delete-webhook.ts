import { sql } from 'drizzle-orm'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { noWebhook } from './get-webhook.ts'
import { pauseWebhook } from './set-state.ts'
import { isWebhookId } from './webhook-id.ts'
import { audited, type ByOption } from '../../events/streams/audit.ts'

/**
 * Deletes a webhook with its secrets, its failed deliveries and its attempts. The daily scan deletes its receipts, which can be
 * millions. With a clock, it first pauses the
 * webhook, so that the worker that was delivering has stopped when this returns, although requests in flight can
 * still arrive. Without one (in a transaction), the worker notices it with its next flush.
 *
 * @throws NOT_FOUND
 */
export async function deleteWebhook(
  db: Db,
  id: string,
  options: TxOption & ByOption & { clock?: Clock } = {},
): Promise<void> {
  if (!isWebhookId(id)) throw noWebhook()
  if (options.clock !== undefined) await pauseWebhook(db, id, { clock: options.clock })
  const on = executorFor(db, options)
  const [row] = await runQuery(
    on,
    sql`with gone as (delete from ${on.tables.webhooks} w where w.id = ${id}::text returning w.id, w.stream_id, w.tenant)
      select ${audited(on, 'webhook.deleted', 'gone', options.by)} as audited from gone`,
  )
  if (row === undefined) throw noWebhook()
}
