import { sql, type SQL } from 'drizzle-orm'
import type { Webhook } from '../../base/api/webhook.ts'
import { assertNoBatch } from '../../postgres/db/batch.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { getWebhook, noWebhook } from './get-webhook.ts'
import { isWebhookId } from './webhook-id.ts'
import { awaitQuiet } from './await-quiet.ts'

/**
 * Pauses a webhook: nothing more is sent, and its events wait. With a clock, it returns when the worker that was
 * delivering has stopped, although requests in flight can still arrive. Without one (in a transaction), the worker
 * notices it with its next flush. A disabled webhook stays disabled.
 *
 * @throws NOT_FOUND
 */
export async function pauseWebhook(
  db: Db,
  id: string,
  options: TxOption & { clock?: Clock } = {},
): Promise<Webhook> {
  await changeState(db, id, sql`state = case when w.state = 'active' then 'paused' else w.state end`, options)
  if (options.clock !== undefined) await awaitQuiet(db, id, options.clock)
  return getWebhook(db, id, options)
}

/**
 * Resumes a paused or disabled webhook. It continues where it stopped, no longer counts as failing, and its
 * `disableAfterMs` starts anew. One statement, and one to read the webhook.
 *
 * @throws NOT_FOUND
 */
export async function resumeWebhook(db: Db, id: string, options: TxOption = {}): Promise<Webhook> {
  await changeState(db, id, sql`state = 'active', state_reason = null, disable_after = null`, options)
  return getWebhook(db, id, options)
}

async function changeState(db: Db, id: string, assignment: SQL, options: TxOption): Promise<void> {
  if (!isWebhookId(id)) throw noWebhook()
  const on = executorFor(db, options)
  assertNoBatch(on, 'a change of state')
  const [row] = await runQuery<{ id: string }>(
    on,
    sql`with changed as (
        update ${on.tables.webhooks} w set ${assignment}, updated_at = clock_timestamp()
        where w.id = ${id}::text returning w.id, w.stream_id
      )
      select c.id, ${qualified(on, 'wake_webhook')}(c.id), ${qualified(on, 'wake_stream')}(c.stream_id)
      from changed c`,
  )
  if (row === undefined) throw noWebhook()
}
