import { sql, type SQL } from 'drizzle-orm'
import {
  maxRedriveLimit,
  type EarlyOption,
  type RedriveProgress,
  type RedriveRange,
} from '../../base/api/redrive.ts'
import { assertNoBatch } from '../../postgres/db/batch.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { dateText } from '../../base/errors/date-text.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { noWebhook } from './get-webhook.ts'
import { getFate } from './log/list-deliveries.ts'
import type { DeliveryReader } from './log/read-content.ts'
import { hasShownType } from './log/shown-types.ts'
import { settleAfter } from './settle-after.ts'
import { isWebhookId } from './webhook-id.ts'
import { storedEvents } from '../../events/streams/stored-events.ts'

const maxRetried = 5_000
/** Limits the time that a step spends on counting. */
const maxCounted = 1_000_000

/**
 * Sends the dead letters of a webhook again, with a new set of attempts. Later events were sent long ago, so the
 * order no longer applies to them. Dead letters whose event was trimmed stay as they are. Returns how many it sends.
 *
 * @throws NOT_FOUND
 */
export async function redriveWebhook(
  db: Db,
  id: string,
  { since, until, ...options }: TxOption & RedriveRange = {},
  reader: DeliveryReader = {},
): Promise<number> {
  const on = executorFor(db, options)
  assertNoBatch(on, 'a redrive')
  const { which } = await findDead(on, id, { since, until }, 0, true, reader)
  for (let total = 0; ;) {
    const { moved, isFull } = await revive(on, id, which, maxRedriveLimit)
    total += moved
    if (!isFull) return total
  }
}

/** Like {@link redriveWebhook}, for the first `limit` dead letters. Two statements. */
export async function redriveStep(
  db: Db,
  id: string,
  { limit, ...range }: RedriveRange & { limit: number },
  reader: DeliveryReader = {},
): Promise<RedriveProgress> {
  const { which, count, until } = await findDead(db, id, range, maxCounted + limit, limit > 0, reader)
  if (limit === 0) return { redriven: 0, remaining: count, until }
  const { moved, isFull } = await revive(db, id, which, limit)
  return { redriven: moved, remaining: isFull ? Math.max(0, count - limit) : 0, until }
}

/**
 * Ends the range at the database's present time, at the latest, and counts up to `most` of its dead letters. One that dies
 * again gets a later time, so it no longer meets the condition `which`.
 *
 * @param sends the caller is going to send them, so the stop of a resend must not leave them dead
 */
async function findDead(
  on: Executor,
  id: string,
  { since, until }: RedriveRange,
  most: number,
  sends: boolean,
  reader: DeliveryReader,
): Promise<{ which: SQL; count: number; until: string }> {
  const { webhooks, deliveries, streams } = on.tables
  const from = since === undefined ? '-infinity' : dateText(since, 'since')
  const to = until === undefined ? 'infinity' : dateText(until, 'until')
  if (!isWebhookId(id)) throw noWebhook()
  const diedBefore = (time: SQL): SQL => sql`d.state = 'dead' and d.updated_at >= ${from}::timestamptz
    and d.updated_at < ${time} and d."offset" >= (
      select (select e."offset" from ${storedEvents(on)} order by e."offset" limit 1)
      from ${streams} s where s.id = (select t.stream_id from t)) and ${isShown(on, reader)}`
  const [row] = await runQuery<{ count: number; until: string }>(
    on,
    // rounded up, because callers only keep milliseconds
    sql`with t as materialized (
        select w.stream_id, least(${to}::timestamptz,
          date_trunc('milliseconds', clock_timestamp()) + interval '1 millisecond') as until
        from ${webhooks} w where w.id = ${id}::text)
      select ${isoText(sql`t.until`)} as until, (select count(*)::integer from (
        select from ${deliveries} d where d.webhook_id = ${id}::text and ${diedBefore(sql`t.until`)}
        limit ${most}::integer) c) as count
        ${sends ? sql`, ${qualified(on, 'owe_deliveries')}(${id}::text, null::bigint, ${from}::timestamptz, t.until)` : undefined}
      from t`,
  )
  if (row === undefined) throw noWebhook()
  return { ...row, which: diedBefore(sql`${row.until}::timestamptz`) }
}

/**
 * Makes the waiting retries of a webhook due now, the oldest 5,000 at most. They keep their order, and each counts as an
 * attempt. Returns how many. One statement.
 *
 * @throws NOT_FOUND
 */
export async function retryWebhook(
  db: Db,
  id: string,
  options: TxOption = {},
  reader: DeliveryReader = {},
): Promise<number> {
  const on = executorFor(db, options)
  assertNoBatch(on, 'a retry')
  const which = sql`d.state = 'retrying' and coalesce(d.planned_at, d.due_at) > now() and ${isShown(on, reader)}`
  return (await revive(on, id, which, maxRetried)).moved
}

/**
 * Sends one event now. One that is dead, delivered or skipped by a seek (W15) gets a new set of attempts, and the order
 * doesn't apply to it.
 *
 * @throws NOT_FOUND; CONFLICT if it waits for its turn, or the webhook leaves it out
 */
export async function retryDelivery(
  db: Db,
  id: string,
  offset: number,
  options: TxOption & EarlyOption = {},
  reader: DeliveryReader = {},
): Promise<void> {
  // drivers return a stored offset as text
  assertInteger(Number(offset), 'offset', 0)
  const { early = false } = options
  if (typeof early !== 'boolean') throw invalidInput('early', 'must be true or false')
  const on = executorFor(db, options)
  assertNoBatch(on, 'a retry')
  if (reader.types) await getFate(on, id, offset, reader)
  const { moved } = await revive(on, id, sql`d.state <> 'blocked' and d."offset" = ${offset}::bigint`, 1, {
    isEarly: early,
    offset,
  })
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
  if (blocked === undefined) return sendAgain(on, id, offset, reader)
  throw new MillraceError(
    'CONFLICT',
    `the event has to wait for the one at offset ${blocked.head}: retry that one`,
  )
}

async function sendAgain(on: Executor, id: string, offset: number, reader: DeliveryReader): Promise<void> {
  const { state, publishedAt, isPassedOver } = await getFate(on, id, offset, reader)
  if (publishedAt === null) throw new MillraceError('CONFLICT', 'the event was trimmed from its stream')
  if (state !== 'delivered' && !isPassedOver)
    throw new MillraceError(
      'CONFLICT',
      `the event is ${state}: only events that were sent, or that only a seek has skipped, can be sent again`,
    )
  const { webhooks, webhookSpans, deliveries } = on.tables
  await runQuery(
    on,
    sql`with target as (select w.id from ${webhooks} w where w.id = ${id}::text for no key update),
      again as (
        insert into ${deliveries} (webhook_id, "offset", state, due_at)
        select t.id, ${offset}::bigint, 'retrying', clock_timestamp() from target t on conflict do nothing returning 1
      ), taken as (
        update ${webhookSpans} s set taken = array_append(s.taken, ${offset}::bigint) from target t
        where ${isPassedOver}::boolean and s.webhook_id = t.id and s.skipped and s.after = (
          select max(o.after) from ${webhookSpans} o where o.webhook_id = t.id and o.after < ${offset}::bigint)
      )
      select ${settleAfter(on, sql`t.id`, 'again')}, ${owe(on, offset)} from target t`,
  )
}

/** An SQL condition: the reader may see the delivery `d` of the webhook `t`. */
function isShown(on: Executor, reader: DeliveryReader): SQL {
  return hasShownType(on, reader, sql`(select t.stream_id from t)`, sql`d."offset"`)
}

/** An SQL expression that keeps the stop of a resend from taking back the retry of an event at the webhook `t`. */
function owe(on: Executor, offset: number): SQL {
  return sql`${qualified(on, 'owe_deliveries')}(t.id, ${offset}::bigint, null::timestamptz, null::timestamptz)`
}

/**
 * Makes the first `limit` deliveries `d` that meet a condition due now. They are updated as a range of offsets, because
 * with outdated statistics, a join can take quadratic time.
 */
async function revive(
  on: Executor,
  id: string,
  which: SQL,
  limit: number,
  one?: { isEarly: boolean; offset: number },
): Promise<{ moved: number; isFull: boolean }> {
  if (!isWebhookId(id)) throw noWebhook()
  const { webhooks, deliveries, events } = on.tables
  const wanted = sql`d.webhook_id = (select t.id from t) and ${which}`
  // a dead letter whose event was trimmed keeps saying what went wrong
  const isThere = sql`(d.state <> 'dead' or (
    select true from ${events} e where e.stream_id = (select t.stream_id from t) and e."offset" = d."offset"))`
  // like recover_delivery.sql
  const plan = one?.isEarly
    ? sql`planned_at = case when d.state <> 'dead' then coalesce(d.planned_at, d.due_at) end, early_tries = null,
        is_brought_forward = null, updated_at = case when d.state = 'dead' then clock_timestamp() else d.updated_at end`
    : sql`planned_at = null, updated_at = clock_timestamp()`
  const [row] = await runQuery<{ moved: number; found: number }>(
    on,
    sql`with t as (select w.id, w.stream_id from ${webhooks} w where w.id = ${id}::text for update),
      chosen as (
        select min(c."offset") as first, max(c."offset") as last, count(*)::integer as found from (
          select d."offset" from (
            select d."offset", d.state from ${deliveries} d where ${wanted} order by d."offset" offset 0) d
          where ${isThere} limit ${limit}::integer) c
      ), moved as (
        update ${deliveries} d set
          unit = case when d.state = 'dead' then null else d.unit end,
          attempts = case when d.state = 'dead' then 0 else d.attempts end,
          state = 'retrying', due_at = clock_timestamp(), is_given_up = null, has_one_try = null, ${plan}
        where ${wanted} and d."offset" between (select c.first from chosen c) and (select c.last from chosen c)
          and ${isThere} returning 1
      )
      select (select count(*)::integer from moved) as moved, c.found, ${settleAfter(on, sql`t.id`, 'moved')}
        ${one && sql`, case when c.found > 0 then ${owe(on, one.offset)}::text end`}
      from t, chosen c`,
  )
  if (row === undefined) throw noWebhook()
  return { moved: row.moved, isFull: row.found === limit }
}
