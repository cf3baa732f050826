import type { SeekTarget } from '../../base/api/webhook.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { sql, type SQL } from 'drizzle-orm'
import { toNumber } from '../../postgres/db/decode.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { dateText } from '../../base/errors/date-text.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { forgetSpans } from './forget-spans.ts'
import { noWebhook } from './get-webhook.ts'
import { isWebhookId } from './webhook-id.ts'
import { audited, type ByOption } from '../../events/streams/audit.ts'

/**
 * Moves a webhook in its stream, back or forward. Events after that place are delivered, even if they were before.
 * Failed deliveries and dead letters after it are put aside, because their events are sent again (W23). Those before it
 * continue, unless they are skipped (W13). The current lease ends, although requests in flight can still arrive. Returns
 * the offset, and how many earlier events still wait. One statement.
 *
 * @throws NOT_FOUND, INVALID_INPUT, OFFSET_AHEAD
 */
export async function seekWebhook(
  db: Db,
  id: string,
  target: SeekTarget,
  options: TxOption & ByOption = {},
): Promise<{ offset: number; waiting: number; isBack: boolean }> {
  assertTarget(id, target)
  const { skipRetries = false, direction } = target
  const on = executorFor(db, options)
  const row = await move(on, id, placeOf(on, target), {
    skipRetries,
    direction,
    given: givenPlaceOf(on, target),
    by: options.by,
  })
  if (row === undefined) throw noWebhook()
  if (row.waiting === null) throw offsetAhead(row)
  return { offset: toNumber(row.to), waiting: toNumber(row.waiting), isBack: row.is_back }
}

/** @throws NOT_FOUND, INVALID_INPUT */
export function assertTarget(id: string, target: SeekTarget & { dryRun?: unknown }): void {
  if (!isWebhookId(id)) throw noWebhook()
  if ('offset' in target) assertInteger(target.offset, 'offset', 0)
  for (const flag of ['skipRetries', 'dryRun'] as const)
    if (target[flag] !== undefined && typeof target[flag] !== 'boolean')
      throw invalidInput(flag, 'must be true or false')
  if (![undefined, 'back', 'forward'].includes(target.direction))
    throw invalidInput('direction', 'must be back or forward')
}

export function offsetAhead({ to, last }: Pick<Moved, 'to' | 'last'>): MillraceError {
  return new MillraceError('OFFSET_AHEAD', `offset ${to} is beyond ${last}, the last one of this database`, {
    details: { field: 'offset', last: toNumber(last) },
  })
}

/**
 * Moves a paused or disabled webhook past its stream's last event, skips its retries, and resumes it. An active one stays
 * as it is, so that a repeat loses no new events. Returns whether it has moved. One statement.
 *
 * @param resuming the assignments that resume it
 */
export async function skipAndResume(
  on: Executor,
  id: string,
  resuming: SQL,
  { by }: ByOption,
): Promise<boolean> {
  // if retention has emptied the stream, its end is 0, and a seek back would delete the dead letters
  const end = sql`greatest(least(f."from", f.last), ${qualified(on, 'offset_at')}(f.stream_id, 'infinity'::timestamptz))`
  return (await move(on, id, end, { skipRetries: true, resuming, by })) !== undefined
}

type Moved = { to: string; last: string; is_back: boolean; waiting: string | null }

interface Move extends ByOption, Pick<SeekTarget, 'direction'> {
  skipRetries: boolean
  /** The place that was asked for, if `direction` can change it. */
  given?: SQL
  resuming?: SQL
}

async function move(
  on: Executor,
  id: string,
  to: SQL,
  { skipRetries, direction, given = to, resuming, by }: Move,
): Promise<Moved | undefined> {
  const { webhooks } = on.tables
  // a statement can't change the spans that its function has changed, and those begin here
  const changed = sql`select p.id, least(p."from", p."to", p.resent_after) as place from place p join moved m on m.id = p.id`
  // even a seek to the same place can skip retries, or repeat events
  const fields = {
    offset: sql`true`,
    ...effectsOf(on, skipRetries || direction === 'forward'),
    ...(resuming && { state: sql`true` }),
  }
  // the webhook may have gone on since that place was chosen, and its later retries were not meant
  const seek =
    skipRetries && direction === 'forward'
      ? sql`${qualified(on, 'skip_through')}(m.id, p."to", p.given)`
      : sql`${qualified(on, 'seek_webhook')}(m.id, p."to", ${skipRetries}::boolean)`
  const [row] = await runQuery<Moved>(
    on,
    sql`with found as (
        select w.id, w.stream_id, w."offset" as "from", (w.resend ->> 'after'::text)::bigint as resent_after,
          greatest(w."offset", (w.resend ->> 'origin'::text)::bigint) as origin, ${qualified(on, 'last_offset')}() as last
        from ${webhooks} w
        where w.id = ${id}::text ${resuming && sql`and w.state <> 'active'`} for update
      ), place as materialized (select f.*, ${to} as "to", ${given} as given from found f),
      moved as (
        update ${webhooks} w set lease_token = null, lease_until = null, lease_version = w.lease_version + 1,
          updated_at = clock_timestamp() ${resuming && sql`, ${resuming}`}
        from place p where w.id = p.id and p."to" <= p.last returning w.id, w.stream_id, w.tenant
      ), ${forgetSpans(on, changed)}
      select p."to"::text, p.last::text, p."to" < p."from" as is_back,
        (select ${seek} from moved m)::text as waiting,
        ${qualified(on, 'wake_stream')}(p.stream_id),
        ${audited(on, 'webhook.updated', 'moved', by, fields)} as audited
      from place p`,
  )
  return row
}

/** What a move `p` has done, for the history. During a resend, `origin` is where the webhook was before it. */
function effectsOf(on: Executor, isSkip: boolean): Record<string, SQL> {
  return {
    resendStopped: sql`p."from" < p.origin and p."to" >= p.origin`,
    // a skip to the end of a quiet stream can lead back, and yet repeat nothing
    resent: sql`(p."to" <= p."from" and not ${isSkip}::boolean) or ${qualified(on, 'resend_of')}(p.id, 1::bigint) is not null`,
    skipped: sql`p."to" > p.origin or ${isSkip}::boolean`,
  }
}

/** An SQL expression for the offset that the target names in the stream of a webhook `f`, whatever its `direction`. */
export function givenPlaceOf(on: Executor, target: SeekTarget): SQL {
  return 'offset' in target
    ? sql`${target.offset}::bigint`
    : sql`${qualified(on, 'offset_at')}(f.stream_id, ${dateText(target.time, 'time')}::timestamptz)`
}

/** An SQL expression for the target's offset, at a webhook `f` whose own offset is `"from"`, and was `origin` before its resend. */
export function placeOf(on: Executor, target: SeekTarget): SQL {
  const place = givenPlaceOf(on, target)
  if (target.direction === undefined) return place
  if (target.direction === 'back') return sql`least(f."from", ${place})`
  // after a failover, a webhook can be beyond the last offset
  return sql`greatest(least(f.origin, ${qualified(on, 'last_offset')}()), ${place})`
}
