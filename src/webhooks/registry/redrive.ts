import { sql, type SQL } from 'drizzle-orm'
import { toNumber } from '../../db/decode.ts'
import { assertNoBatch } from '../../db/batch.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../db/port.ts'
import { qualified, runQuery } from '../../db/run.ts'
import { dateText } from '../../errors/date-text.ts'
import { MillraceError } from '../../errors/millrace-error.ts'
import { noWebhook } from './get-webhook.ts'
import { getDelivery } from './list-deliveries.ts'
import { isWebhookId } from './webhook-id.ts'

/** How many rows a statement changes. */
const stepRows = 5_000

/**
 * Sends the dead letters of a webhook again, with a new set of attempts. Later events were sent long ago, so the
 * order no longer applies to them. Dead letters whose event was trimmed stay as they are. Returns how many it sends.
 *
 * @param options.since only events that became dead letters at or after this time; default: all
 * @throws NOT_FOUND
 */
export async function redriveWebhook(
  db: Db,
  id: string,
  { since, ...options }: TxOption & { since?: Date | undefined } = {},
): Promise<number> {
  const on = executorFor(db, options)
  assertNoBatch(on, 'a redrive')
  const wanted =
    since === undefined ? sql`true` : sql`d.updated_at >= ${dateText(since, 'since')}::timestamptz`
  let total = 0
  for (;;) {
    const moved = await revive(on, id, sql`d.state = 'dead' and ${wanted}`)
    if (moved === null) throw noWebhook()
    total += moved
    if (moved < stepRows) return total
  }
}

/**
 * Makes the waiting retries of a webhook due now, the oldest 5,000 at most. They keep their order, and each counts as an
 * attempt. Returns how many. One statement.
 *
 * @throws NOT_FOUND
 */
export async function retryWebhook(db: Db, id: string, options: TxOption = {}): Promise<number> {
  const on = executorFor(db, options)
  assertNoBatch(on, 'a retry')
  const moved = await revive(on, id, sql`d.state = 'retrying' and d.due_at > now()`)
  if (moved === null) throw noWebhook()
  return moved
}

/**
 * Sends one event again now. A dead or delivered one gets a new set of attempts, and the order doesn't apply to it.
 *
 * @throws NOT_FOUND; CONFLICT if it waits for another event with the same key, or was never sent
 */
export async function retryDelivery(
  db: Db,
  id: string,
  offset: number,
  options: TxOption = {},
): Promise<void> {
  const on = executorFor(db, options)
  assertNoBatch(on, 'a retry')
  const moved = await revive(on, id, sql`d.state <> 'blocked' and d."offset" = ${offset}::bigint`)
  if (moved === null) throw noWebhook()
  if (moved > 0) return
  const { deliveries } = on.tables
  const [blocked] = await runQuery<{ head: string }>(
    on,
    sql`select (
        select min(h."offset") from ${deliveries} h
        where h.webhook_id = d.webhook_id and h.unit = d.unit and h.state <> 'dead')::text as head
      from ${deliveries} d
      where d.webhook_id = ${id}::text and d."offset" = ${offset}::bigint and d.state = 'blocked'`,
  )
  if (blocked === undefined) return sendAgain(db, on, { id, offset })
  throw new MillraceError(
    'CONFLICT',
    `the event has to wait for the one at offset ${blocked.head}: retry that one`,
  )
}

async function sendAgain(
  db: Db,
  on: Executor,
  { id, offset }: { id: string; offset: number },
): Promise<void> {
  const { state, publishedAt } = await getDelivery(db, id, offset)
  if (publishedAt === null) throw new MillraceError('CONFLICT', 'the event was trimmed from its stream')
  if (state !== 'delivered')
    throw new MillraceError('CONFLICT', `the event is ${state}: only events that were sent can be sent again`)
  const { webhooks, deliveries } = on.tables
  await runQuery(
    on,
    sql`with again as (
        insert into ${deliveries} (webhook_id, "offset", state, due_at)
        values (${id}::text, ${offset}::bigint, 'retrying', clock_timestamp()) on conflict do nothing
      ), target as (
        update ${webhooks} w set due_at = clock_timestamp() where w.id = ${id}::text returning w.id
      )
      select ${qualified(on, 'wake_webhook')}(t.id) from target t`,
  )
}

async function revive(on: Executor, id: string, which: SQL): Promise<number | null> {
  if (!isWebhookId(id)) return null
  const { webhooks, deliveries, events } = on.tables
  // a dead letter whose event was trimmed keeps saying what went wrong
  const isThere = sql`(d.state <> 'dead' or exists (
    select 1 from ${events} e where e.stream_id = t.stream_id and e."offset" = d."offset"))`
  const [row] = await runQuery<{ moved: string }>(
    on,
    sql`with target as (select w.id, w.stream_id from ${webhooks} w where w.id = ${id}::text for update),
      chosen as (
        select d.webhook_id, d."offset" from ${deliveries} d join target t on t.id = d.webhook_id
        where ${which} and ${isThere} order by d."offset" limit ${stepRows}::integer for update of d
      ), moved as (
        update ${deliveries} d set
          unit = case when d.state = 'dead' then null else d.unit end,
          attempts = case when d.state = 'dead' then 0 else d.attempts end,
          state = 'retrying', due_at = clock_timestamp(), updated_at = clock_timestamp()
        from chosen c where d.webhook_id = c.webhook_id and d."offset" = c."offset" returning 1
      ), due as (
        update ${webhooks} w set due_at = clock_timestamp() from target t
        where w.id = t.id and exists (select 1 from chosen)
      )
      select (select count(*) from moved)::text as moved, ${qualified(on, 'wake_webhook')}(t.id) from target t`,
  )
  return row === undefined ? null : toNumber(row.moved)
}
