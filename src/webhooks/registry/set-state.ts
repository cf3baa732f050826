import { sql, type SQL } from 'drizzle-orm'
import type { ResumeOption, Webhook } from '../../base/api/webhook.ts'
import { assertNoBatch } from '../../postgres/db/batch.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import type { Clock, Log } from '../../base/ports/ports.ts'
import { getWebhook, noWebhook } from './get-webhook.ts'
import { skipAndResume } from './seek-webhook.ts'
import { isWebhookId } from './webhook-id.ts'
import { awaitQuiet } from './await-quiet.ts'
import { audited, type ByOption } from '../../events/streams/audit.ts'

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
  options: TxOption & ByOption & { clock?: Clock } = {},
): Promise<Webhook> {
  await changeState(db, id, sql`state = case when w.state = 'active' then 'paused' else w.state end`, options)
  if (options.clock !== undefined) await awaitQuiet(db, id, options.clock)
  return getWebhook(db, id, options)
}

/**
 * Resumes a paused or disabled webhook. It continues where it stopped, no longer counts as failing, and its
 * `disableAfterMs` starts anew. One statement, and one to read the webhook.
 *
 * @param options.skipWaiting see W13
 * @throws NOT_FOUND, INVALID_INPUT
 */
export async function resumeWebhook(
  db: Db,
  id: string,
  options: TxOption & ByOption & ResumeOption = {},
  log?: Log,
): Promise<Webhook> {
  const { skipWaiting = false } = options
  if (typeof skipWaiting !== 'boolean') throw invalidInput('skipWaiting', 'must be true or false')
  const resuming = sql`state = 'active', state_reason = null, disable_after = null`
  if (!skipWaiting) {
    await changeState(db, id, resuming, options)
    return getWebhook(db, id, options)
  }
  const on = executorFor(db, options)
  if (!isWebhookId(id)) throw noWebhook()
  assertNoBatch(on, 'a change of state')
  const hasSkipped = await skipAndResume(on, id, resuming, options)
  const webhook = await getWebhook(db, id, options)
  if (!hasSkipped)
    log?.warn(
      { webhookId: id },
      'Nothing was skipped, because the webhook was active. To skip its events, use seek',
    )
  return webhook
}

async function changeState(db: Db, id: string, assignment: SQL, options: TxOption & ByOption): Promise<void> {
  if (!isWebhookId(id)) throw noWebhook()
  const on = executorFor(db, options)
  assertNoBatch(on, 'a change of state')
  const [row] = await runQuery<{ id: string }>(
    on,
    sql`with locked as materialized (
        select w.id, w.state from ${on.tables.webhooks} w where w.id = ${id}::text for no key update
      ), changed as (
        update ${on.tables.webhooks} w set ${assignment}, updated_at = clock_timestamp()
        where w.id = (select l.id from locked l) returning w.id, w.stream_id, w.tenant, w.state
      )
      select c.id, ${qualified(on, 'wake_webhook')}(c.id), ${qualified(on, 'wake_stream')}(c.stream_id),
        ${audited(on, 'webhook.updated', 'changed', options.by, { state: sql`c.state <> l.state` })} as audited
      from changed c cross join locked l`,
  )
  if (row === undefined) throw noWebhook()
}
