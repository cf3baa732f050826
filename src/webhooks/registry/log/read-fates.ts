import { sql, type SQL } from 'drizzle-orm'
import { dateText } from '../../../base/errors/date-text.ts'
import type { WebhookDelivery } from '../../../base/api/delivery.ts'
import { isOwnFormat } from '../../../base/api/webhook-format.ts'
import { bigintArray } from '../../../postgres/db/array-literal.ts'
import { toNumber } from '../../../postgres/db/decode.ts'
import { isoText } from '../../../postgres/db/sql-text.ts'
import { fittingRows } from '../../../postgres/db/page-of.ts'
import type { Executor } from '../../../postgres/db/port.ts'
import { qualified, runQuery } from '../../../postgres/db/run.ts'
import type { IdentifiedEvent } from '../../signing/message-id.ts'
import { createFates, isSkipped, spanJson, type SeenEvent, type Standing } from './delivery-fate.ts'
import { deliveryIds, eventIdentity, idScheme, type IdScheme } from './delivery-id.ts'
import { noWebhook } from '../get-webhook.ts'
import { isWebhookId } from '../webhook-id.ts'

/** Which events of a webhook's stream to look at. */
export interface FateRange {
  /** The `next` of the previous page. */
  cursor?: number | undefined
  /** Only deliveries in this state: `delivered`, `retrying`, `waiting`, `dead` or `skipped`. Default: all. */
  state?: string | undefined
  /** Only events that were published at or after this time. */
  since?: Date | undefined
  /** Only events that were published before this time. */
  until?: Date | undefined
}

/** An event, and its state at a webhook. */
export type Fate = Pick<WebhookDelivery, 'offset' | 'state' | 'messageId' | 'type' | 'key' | 'publishedAt'>

/** A {@link Fate}, and what may be done with it. */
export interface SeenFate extends Fate {
  tenant: string | null
  /** Only a seek has kept it from the webhook, so it can still be sent. */
  isPassedOver: boolean
  /** The webhook's types, filter or format keep it from the customer, or would if they were asked (W15). */
  isHidden: boolean
}

interface Line extends SeenEvent, Pick<SeenFate, 'publishedAt' | 'tenant'> {
  identity: IdentifiedEvent | null
}

/** How many events are checked for a page, whatever the filter. */
const seenPerPage = 1_000

/**
 * The states of the newest events in a range, without details about failures. One statement, and another one if a
 * filter needs the data.
 *
 * @returns also whether there are more
 * @throws NOT_FOUND
 */
export async function readFates(
  db: Executor,
  id: string,
  range: FateRange,
  count = seenPerPage,
): Promise<{ seen: SeenFate[]; more: boolean }> {
  if (!isWebhookId(id)) throw noWebhook()
  const { webhooks, webhookSpans, deliveries, events } = db.tables
  const [row] = await runQuery<{ format: string; standing: string; scheme: string; seen: string }>(
    db,
    sql`with webhook as materialized (
        select w.*, ${placeOf(db, 'since', range.since, 0)} as low,
          least(${(range.cursor ?? Number.MAX_SAFE_INTEGER) - 1}::bigint,
            ${placeOf(db, 'until', range.until, Number.MAX_SAFE_INTEGER)}) as high
        from ${webhooks} w where w.id = ${id}::text
      ), seen as materialized (${seenOffsets(db, range.state, count)})
      select w.format, (
          select json_build_object('offset', w."offset", 'settled', w.settled,
            'spans', coalesce(json_agg(${spanJson(sql`select o."offset" from seen o`)} order by s.after desc), '[]'),
            'present', case when bool_or(s.skipped) then json_build_object('types', w.types, 'filter', w.filter) end)
          from ${webhookSpans} s where s.webhook_id = w.id)::text as standing,
        ${idScheme(db)}::text as scheme,
        (select coalesce(json_agg(json_build_object('offset', o."offset", 'type', e.type, 'row', d.state, 'tenant', coalesce(e.tenant, w.tenant),
            'key', coalesce(e.key, nullif(d.unit, '')), 'publishedAt', ${isoText(sql`e.published_at`)},
            'identity', ${eventIdentity()}, 'isSkipped', ${isSkipped(db, sql`o."offset"`)})
            order by o."offset" desc), '[]')
          from seen o
          left join ${events} e on e.stream_id = w.stream_id and e."offset" = o."offset"
          left join ${deliveries} d on d.webhook_id = w.id and d."offset" = o."offset")::text as seen
      from webhook w`,
  )
  if (row === undefined) throw noWebhook()
  const fates = createFates(JSON.parse(row.standing) as Standing)
  const found = JSON.parse(row.seen) as Line[]
  const idOf = deliveryIds(JSON.parse(row.scheme) as IdScheme)
  const asked = found.filter(fates.needsData).map(({ offset }) => offset)
  const data = asked.length === 0 ? new Map<number, string>() : await readData(db, id, asked)
  // events that didn't fit are left for the next page
  const lowest = data.size < asked.length ? Math.min(...data.keys()) : 0
  const seen = found.flatMap((event): SeenFate[] => {
    const { offset, type, key, tenant, publishedAt, identity } = event
    if (offset < lowest) return []
    const state = fates.of(event, data.get(offset))
    const isPassedOver = fates.isPassedOver(event, data.get(offset))
    // nobody knows what a format in code would make of an event that it hasn't seen
    const isHidden = event.isSkipped || (state === 'skipped' && (!isPassedOver || isOwnFormat(row.format)))
    return [
      { offset, state, messageId: idOf(identity), type, key, tenant, publishedAt, isPassedOver, isHidden },
    ]
  })
  return { seen, more: found.length === count || seen.length < found.length }
}

/** The data of events, newest first, as much as fits into a page. */
async function readData(db: Executor, id: string, offsets: readonly number[]): Promise<Map<number, string>> {
  const { webhooks, events } = db.tables
  const list = sql`select e."offset" as id, e.data, null::json as headers
    from ${webhooks} w join ${events} e on e.stream_id = w.stream_id
    where w.id = ${id}::text and e."offset" = any (${bigintArray(offsets)}) order by e."offset" desc`
  const rows = await runQuery<{ offset: string; data: string }>(
    db,
    sql`select e."offset"::text, e.data::text as data
      from (${fittingRows(list)}) p join ${webhooks} w on w.id = ${id}::text
      join ${events} e on e.stream_id = w.stream_id and e."offset" = p.id`,
  )
  return new Map(rows.map(({ offset, data }) => [toNumber(offset), data]))
}

/** The offset after which the events begin that were published at or after a time. */
function placeOf(db: Executor, field: string, time: Date | undefined, otherwise: number): SQL {
  if (time === undefined) return sql`${otherwise}::bigint`
  return sql`${qualified(db, 'offset_at')}(w.stream_id, ${dateText(time, field)}::timestamptz)`
}

/**
 * The newest offsets that may be in a state: those of its events, and of failed deliveries whose event was trimmed.
 * Dead and retrying ones are found by their rows alone, however many others there are.
 */
function seenOffsets(db: Executor, state: string | undefined, count: number): SQL {
  const { events, deliveries } = db.tables
  const newest = (from: SQL): SQL =>
    sql`(select o."offset" from ${from} and o."offset" > w.low and o."offset" <= w.high
      order by o."offset" desc limit ${count}::integer)`
  const rows = (condition: SQL): SQL => newest(sql`${deliveries} o where o.webhook_id = w.id ${condition}`)
  if (state === 'dead')
    return sql`select d."offset" from webhook w cross join lateral ${rows(sql`and o.state = 'dead'`)} d`
  if (state === 'retrying')
    return sql`select d."offset" from webhook w cross join lateral ${rows(sql`and o.state = 'retrying'`)} d`
  const isStored = sql`o.stream_id = w.stream_id
    and o."offset" > (select t.starts_after from ${db.tables.streams} t where t.id = w.stream_id)`
  return sql`select s."offset" from webhook w cross join lateral (
      ${newest(sql`${events} o where w.tenant is null and ${isStored}`)}
      union ${newest(sql`${events} o where o.tenant = w.tenant and ${isStored}`)}
      union ${rows(sql``)}
    ) s order by s."offset" desc limit ${count}::integer`
}
