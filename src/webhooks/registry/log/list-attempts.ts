import { sql, type SQL } from 'drizzle-orm'
import type { SentRequest, WebhookAttempt } from '../../../base/api/delivery.ts'
import { shortPage } from '../../../base/api/page-sizes.ts'
import { isoText } from '../../../postgres/db/sql-text.ts'
import { pageOf } from '../../../postgres/db/page-of.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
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

/**
 * How many deliveries that succeeded at once are shown. About as many are kept; see
 * drizzle/functions/webhooks/write_successes.sql.
 */
const keptSuccesses = 1_000
/** The maximum number in one row. */
const perRow = 1_000
/** Time in microseconds, offset, number of the attempt. */
const cursorPattern = /^(\d{1,16})\.(\d{1,16})\.(\d{1,9})$/

/**
 * Lists the latest attempts of a webhook, newest first. One statement, which reads no more rows than retention
 * keeps.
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
  const [row] = await runQuery<{ lines: string }>(
    db,
    sql`select (
        select coalesce(json_agg(json_build_object(
            'id', a.id, 'offset', a."offset", 'attempt', a.attempt, 'at', ${isoText(sql`a.at`)},
            'durationMs', a.duration_ms, 'outcome', a.outcome, 'status', a.status, 'error', a.error,
            'answer', case when a.is_answer_apart then ${kept(db, sql`r.answer`)}::json else to_json(a.answer) end,
            'early', a.early, 'worker', a.worker, 'request', ${kept(db, sql`r.request`)},
            'afterTakeover', ${isAfterTakeover(db)},
            'atUs', (extract(epoch from a.at) * 1000000::numeric)::bigint) order by ${newestFirst}), '[]')
          from (
            select * from (${logged(db)} union all ${successes(db)}) a
            where ${isBefore(cursor)} ${conditions(range)}
              and ${hasShownType(db, reader, sql`w.stream_id`, sql`a."offset"`)}
            order by ${newestFirst} limit ${limit + 1}::integer) a)::text as lines
      from ${db.tables.webhooks} w where w.id = ${id}::text`,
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
  return { attempts, next }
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
function isAfterTakeover({ tables }: Db): SQL {
  return sql`(select true from jsonb_to_recordset(w.takeovers) as t (at timestamptz, offsets int8multirange)
    where t.at < a.logged_at and t.offsets @> a."offset"
      and (select true from ${tables.attempts} b
        where b.webhook_id = w.id and b."offset" = a."offset" and b.at > t.at and b.at < a.logged_at limit 1) is null
      and (select true from ${tables.successes} s
        where s.webhook_id = w.id and s.at > t.at and s.at < a.logged_at
          and strpos(s.entries, concat('[', a."offset", ',')) > 0 limit 1) is null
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

/** @throws INVALID_INPUT */
function isBefore(cursor: string): SQL {
  if (cursor === '') return sql`true`
  const [, atUs, offset, attempt] = cursorPattern.exec(cursor) ?? []
  if (atUs === undefined) throw invalidInput('cursor', 'must be the `next` of a page')
  const ms = dateText(new Date(Math.floor(Number(atUs) / 1000)), 'cursor')
  const at = ms.replace('Z', `${atUs.slice(-3).padStart(3, '0')}Z`)
  return sql`(a.at, a."offset", a.attempt) < (${at}::timestamptz, ${offset}::bigint, ${attempt}::integer)`
}

/** Failed attempts and retries of webhook `w`. Their ids leave gaps for those of successes. */
function logged(db: Db): SQL {
  return sql`select a.id * ${perRow}::integer as id, a."offset", a.attempt, a.at, a.duration_ms, a.outcome, a.status,
      a.error, a.answer, a.worker, false as at_once, a.at as logged_at, false as is_answer_apart, a.early
    from ${db.tables.attempts} a where a.webhook_id = w.id`
}

function successes(db: Db): SQL {
  return sql`select s.id * ${perRow}::integer + n.position - 1, (n.entry ->> 0)::bigint, 1,
      s.at - (n.entry ->> 3)::double precision * interval '1 millisecond', (n.entry ->> 2)::integer, 'delivered',
      (n.entry ->> 1)::integer, null, null, s.worker, true, s.at, n.entry ->> 4 is not null, null
    from (
      select s.id, s.at, s.entries, s.worker, sum(s.count) over (order by s.id desc) - s.count as newer
      from ${db.tables.successes} s where s.webhook_id = w.id order by s.id desc limit ${keptSuccesses}::integer) s
    cross join lateral json_array_elements(s.entries::json) with ordinality as n (entry, position)
    where s.newer < ${keptSuccesses}::integer`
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
