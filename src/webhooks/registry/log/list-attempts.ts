import { sql, type SQL } from 'drizzle-orm'
import type { SentRequest, WebhookAttempt } from '../../../base/api/delivery.ts'
import { shortPage } from '../../../base/api/page-sizes.ts'
import { isoText } from '../../../postgres/db/sql-text.ts'
import { pageOf } from '../../../postgres/db/page-of.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { qualified, runQuery } from '../../../postgres/db/run.ts'
import { assertInteger } from '../../../base/errors/assert.ts'
import { dateText } from '../../../base/errors/date-text.ts'
import { invalidInput } from '../../../base/errors/millrace-error.ts'
import { noWebhook } from '../get-webhook.ts'
import { isWebhookId } from '../webhook-id.ts'
import type { DeliveryReader } from './read-content.ts'
import { hasShownType } from './shown-types.ts'

/** Which attempts of a webhook to list. */
export interface AttemptListRange {
  /** The `next` of the previous page. */
  cursor?: string | undefined
  /** The size of the page: 1 to 100, default 20. */
  limit?: number | undefined
  /** Only attempts with this outcome: `delivered`, `retry`, `dead` or `disabled`. Default: all. */
  outcome?: string | undefined
  /** Only the attempts for the event with this offset. Default: all. */
  offset?: number | undefined
  /** Only those that ended at or after this time. */
  since?: Date | undefined
  /** Only those that ended before this time. */
  until?: Date | undefined
}

/** The maximum number of successes in one row. */
const perRow = 1_000
/** Time in microseconds, offset, number of the attempt. */
const cursorPattern = /^(\d{1,16})\.(\d{1,16})\.(\d{1,9})$/

/**
 * Lists the attempts of a webhook, newest first. One statement, which only reads a part of the receipts. So if most of those
 * are hidden, a page can be short or empty and still have a `next`.
 *
 * A cursor has what the attempts are sorted by: the time, offset and number of the last one on the page. So it stays valid
 * when that attempt is deleted. The id would show a customer how many attempts others have.
 *
 * @throws NOT_FOUND, INVALID_INPUT
 */
export async function listAttempts(
  db: Db,
  id: string,
  range: AttemptListRange = {},
  reader: DeliveryReader = {},
): Promise<{ attempts: WebhookAttempt[]; next: string | null }> {
  const { cursor = '', limit = shortPage.default, outcome } = range
  assertInteger(limit, 'limit', 1, shortPage.max)
  if (outcome !== undefined && !['delivered', 'retry', 'dead', 'disabled'].includes(outcome)) {
    throw invalidInput('outcome', 'must be delivered, retry, dead or disabled')
  }
  if (!isWebhookId(id)) throw noWebhook()
  const place = placeOf(cursor)
  const since = range.since === undefined ? '-infinity' : dateText(range.since, 'since')
  const [row] = await runQuery<{ lines: string; edge: string | null }>(
    db,
    sql`select (
        select coalesce(json_agg(json_build_object(
            'id', a.id, 'offset', a."offset", 'attempt', a.attempt, 'at', ${isoText(sql`a.at`)},
            'durationMs', a.duration_ms, 'outcome', a.outcome, 'status', a.status, 'error', a.error,
            'answer', case when a.is_answer_apart then ${kept(db, sql`r.answer`)}::json else to_json(a.answer) end,
            'early', a.early, 'worker', a.worker, 'request', ${kept(db, sql`r.request`)},
            'afterTakeover', ${isAfterTakeover(db)},
            'atUs', ${microseconds(sql`a.at`)}) order by ${newestFirst}), '[]')
          from (
            select * from (
              select * from (${logged(db)} union all ${successes(db)}) a
              where ${isBefore(place)} and a.at >= coalesce(page.o_edge, '-infinity') ${conditions(range)}
              order by ${newestFirst} offset 0) a
            where ${isVisible(db)} and ${hasShownType(db, reader, sql`w.stream_id`, sql`a."offset"`)}
            order by ${newestFirst} limit ${limit + 1}::integer) a)::text as lines,
        case when page.o_edge > ${since}::timestamptz then ${microseconds(sql`page.o_edge`)}::text end as edge
      from ${db.tables.webhooks} w cross join lateral ${receiptPage(db, range, place)} page where w.id = ${id}::text`,
  )
  if (row === undefined) throw noWebhook()
  const lines = JSON.parse(row.lines) as Line[]
  const { page, next } = pageOf(lines, limit, ({ atUs, offset, attempt }) => `${atUs}.${offset}.${attempt}`)
  const attempts = page.map((line) => {
    const { atUs: _, request, early, afterTakeover, ...attempt } = line
    return {
      ...attempt,
      ...(early && { early }),
      ...(afterTakeover && { afterTakeover }),
      ...(request !== null && { request: JSON.parse(request) as SentRequest }),
    }
  })
  return { attempts, next: next ?? (row.edge === null ? null : `${row.edge}.0.0`) }
}

type Line = Omit<WebhookAttempt, 'request' | 'early' | 'afterTakeover'> & {
  atUs: number
  request: string | null
  early: boolean | null
  afterTakeover: boolean | null
}

/**
 * Whether `a` is its event's first attempt since a takeover of webhook `w` that left the event in doubt; null: it isn't. See
 * drizzle/functions/webhooks/lease_webhooks.sql. Packed successes are searched as text, which is faster than unpacking them again.
 */
function isAfterTakeover(db: Db): SQL {
  const { tables } = db
  const isBetween = sql`s.webhook_id = w.id and s.at > t.at and s.at < a.logged_at
    and strpos(s.entries, concat('[', a."offset", ',')) > 0`
  return sql`(select true from jsonb_to_recordset(w.takeovers) as t (at timestamptz, offsets int8multirange)
    where t.at < a.logged_at and t.offsets @> a."offset"
      and (select true from ${tables.attempts} b
        where b.webhook_id = w.id and b."offset" = a."offset" and b.at > t.at and b.at < a.logged_at limit 1) is null
      and (select true from ${tables.deliveryReceipts} s
        where ${isBetween} and s.attempt is null and s.bin = any (${qualified(db, 'receipt_bins')}(a."offset")) limit 1) is null
      and (select true from ${tables.successes} s where ${isBetween} limit 1) is null
    limit 1)`
}

/** A column of the row `r` in `sent_requests` that the flush of attempt `a` has written. */
function kept(db: Db, column: SQL): SQL {
  return sql`(select ${column} from ${db.tables.sentRequests} r
    where r.webhook_id = w.id and r.at_once = a.at_once and r.at <= a.logged_at
      and r."offset" = a."offset" and r.attempt = a.attempt
    order by r.at desc limit 1)`
}

/** Converts the offset in a cursor, because a customer's key gets other offsets. */
export function convertCursor(cursor: string, convert: (offset: number) => number): string {
  const [, atUs, offset, attempt] = cursorPattern.exec(cursor) ?? []
  return atUs === undefined ? cursor : `${atUs}.${convert(Number(offset))}.${attempt}`
}

/** A webhook never attempts an event twice at once, so no two attempts have the same place. */
const newestFirst = sql`a.at desc, a."offset" desc, a.attempt desc`

/** What a cursor stands for. */
interface Place {
  at: string
  offset: string
  attempt: string
}

/** @throws INVALID_INPUT */
function placeOf(cursor: string): Place | null {
  if (cursor === '') return null
  const [, atUs, offset, attempt] = cursorPattern.exec(cursor) ?? []
  if (atUs === undefined || offset === undefined || attempt === undefined)
    throw invalidInput('cursor', 'must be the `next` of a page')
  const ms = dateText(new Date(Math.floor(Number(atUs) / 1000)), 'cursor')
  const at = ms.replace('Z', `${atUs.slice(-3).padStart(3, '0')}Z`)
  return { at, offset, attempt }
}

function isBefore(place: Place | null): SQL {
  if (place === null) return sql`true`
  const { at, offset, attempt } = place
  return sql`(a.at, a."offset", a.attempt) < (${at}::timestamptz, ${offset}::bigint, ${attempt}::integer)`
}

/** Failed attempts and retries of webhook `w`. Their ids leave gaps for those of successes. */
function logged(db: Db): SQL {
  return sql`select a.id * ${perRow}::integer as id, a."offset", a.attempt, a.at, a.duration_ms, a.outcome, a.status,
      a.error, a.answer, a.worker, false as at_once, a.at as logged_at, false as is_answer_apart, a.early, false as is_receipt
    from ${db.tables.attempts} a where a.webhook_id = w.id`
}

/** The deliveries of webhook `w` that succeeded at once: those of the `page`, and the thousand or so that `successes` may have. */
function successes({ tables }: Db): SQL {
  return sql`select s.id * ${perRow}::integer + n.position - 1, (n.entry ->> 0)::bigint, 1,
      s.at - (n.entry ->> 3)::double precision * interval '1 millisecond', (n.entry ->> 2)::integer, 'delivered',
      (n.entry ->> 1)::integer, null, null, s.worker, true, s.at, n.entry ->> 4 is not null, null, s.is_receipt
    from (
      select s.id, s.at, s.entries, s.worker, true as is_receipt from unnest(page.o_rows) s where s.attempt is null
      union all
      select s.id, s.at, s.entries, s.worker, false from ${tables.successes} s where s.webhook_id = w.id) s
    cross join lateral json_array_elements(s.entries::json) with ordinality as n (entry, position)`
}

/** See drizzle/functions/webhooks/receipt_page.sql. */
function receiptPage(
  db: Db,
  { outcome = 'delivered', offset, until }: AttemptListRange,
  place: Place | null,
): SQL {
  const end = until === undefined ? 'infinity' : dateText(until, 'until')
  const wanted =
    outcome === 'delivered'
      ? sql`${offset ?? null}::bigint, least(${place?.at ?? 'infinity'}::timestamptz, ${end}::timestamptz)`
      : sql`null::bigint, null::timestamptz`
  return sql`${qualified(db, 'receipt_page')}(w.id, ${wanted})`
}

/** A receipt is only visible as long as its event, although the clean-up deletes it later (W26). */
function isVisible({ tables }: Db): SQL {
  return sql`(not a.is_receipt or (select true from ${tables.events} e where e.stream_id = w.stream_id and e."offset" = a."offset"))`
}

function microseconds(time: SQL): SQL {
  return sql`(extract(epoch from ${time}) * 1000000::numeric)::bigint`
}

function conditions({ outcome, offset, since, until }: AttemptListRange): SQL {
  const wanted = [
    outcome === undefined ? sql`` : sql`and a.outcome = ${outcome}::text`,
    offset === undefined ? sql`` : sql`and a."offset" = ${offset}::bigint`,
    since === undefined ? sql`` : sql`and a.at >= ${dateText(since, 'since')}::timestamptz`,
    until === undefined ? sql`` : sql`and a.at < ${dateText(until, 'until')}::timestamptz`,
  ]
  return sql.join(wanted, sql` `)
}
