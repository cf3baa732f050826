import { sql } from 'drizzle-orm'
import type { EventDelivery } from '../../../base/api/delivery.ts'
import { shortPage } from '../../../base/api/page-sizes.ts'
import { isoText } from '../../../postgres/db/sql-text.ts'
import { fittingRows, pageOf } from '../../../postgres/db/page-of.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
import { assertInteger } from '../../../base/errors/assert.ts'
import { invalidInput } from '../../../base/errors/millrace-error.ts'
import type { IdentifiedEvent } from '../../signing/message-id.ts'
import { createFates, isSkipped, spanJson, type Standing } from './delivery-fate.ts'
import { deliveryIds, eventIdentity, idScheme, type IdScheme } from './delivery-id.ts'
import { deliveryRow, fieldsOfRow, receiptsOf, successfulRetries, type DeliveryRow } from './delivery-row.ts'
import { noEvent } from './list-deliveries.ts'
import type { Fate } from './read-fates.ts'
import { isWebhookId } from '../webhook-id.ts'

/** Which webhooks of an event to list. */
export interface EventDeliveryRange {
  /** The `next` of the previous page. */
  cursor?: string | undefined
  /** The size of the page: 1 to 100, default 20. */
  limit?: number | undefined
  /**
   * Only webhooks of this tenant, and only if the event belongs to it. Default: all webhooks that can receive the
   * event.
   */
  tenant?: string
}

/**
 * The state of an event at each webhook of its stream that receives the events of all tenants, or of the event's
 * tenant, by id. A page ends early if the filters are large. One statement.
 *
 * @throws NOT_FOUND if there is no such event, or it was trimmed; INVALID_INPUT
 */
export async function listEventDeliveries(
  db: Db,
  stream: string,
  offset: number,
  range: EventDeliveryRange = {},
): Promise<{ deliveries: EventDelivery[]; next: string | null }> {
  const { cursor = '', limit = shortPage.default, tenant } = range
  assertInteger(offset, 'offset', 0)
  assertInteger(limit, 'limit', 1, shortPage.max)
  if (cursor !== '' && !isWebhookId(cursor)) throw invalidInput('cursor', 'must be the `next` of a page')
  const { streams, events, webhooks, webhookSpans, deliveries } = db.tables
  const own = tenant === undefined ? sql`` : sql`and e.tenant = ${tenant}::text`
  const span = sql`from ${webhookSpans} s where s.webhook_id = w.id and s.after < e."offset" order by s.after desc limit 1`
  const list = sql`select w.id, (select s.filter ${span}) as data, null::json as headers from (
      select w.id from (
        select w.id from ${webhooks} w
          where ${tenant === undefined}::boolean and w.stream_id = e.stream_id and w.tenant is null
        union all
        select w.id from ${webhooks} w where w.stream_id = e.stream_id and w.tenant = e.tenant) w
      where w.id > ${cursor}::text order by w.id limit ${limit + 1}::integer) w
    order by w.id`
  const [row] = await runQuery<{ lines: string; data: string }>(
    db,
    sql`select (
        select coalesce(json_agg(l.line), '[]') from (
          select json_build_object(
              'found', f.found, 'webhookId', w.id, 'url', w.url, 'offset', e."offset", 'type', e.type, 'key', e.key,
              'publishedAt', ${isoText(sql`e.published_at`)}, 'row', ${deliveryRow(db)},
              'attempt', (select r.attempt from (${successfulRetries(db, sql`w.id`, sql`array[e."offset"]`)}) r where d.state is null limit 1),
              'receipts', ${receiptsOf(db, sql`w.id`, sql`e."offset"`)},
              'identity', ${eventIdentity()}, 'scheme', ${idScheme(db)}, 'isSkipped', ${isSkipped(db, sql`e."offset"`)},
              'standing', json_build_object('offset', w."offset", 'settled', w.settled, 'spans', (
                select coalesce(json_agg(s.span), '[]') from (
                  select ${spanJson(sql`e."offset"`)} as span ${span}) s))) as line
          from (${fittingRows(list)}) f
          cross join lateral (select * from ${webhooks} w where w.id = f.id offset 0) w
          left join ${deliveries} d on d.webhook_id = w.id and d."offset" = e."offset"
          order by f.place) l)::text as lines,
        e.data::text as data
      from ${events} e join ${streams} s on s.id = e.stream_id
      where s.name = ${stream}::text and e."offset" = ${offset}::bigint ${own}`,
  )
  if (row === undefined) throw noEvent(offset)
  const lines = JSON.parse(row.lines) as Line[]
  const { page, next } = pageOf(lines, limit, ({ webhookId }) => webhookId, lines[0]?.found)
  return { deliveries: page.map((line) => toDelivery(line, row.data)), next }
}

interface Line
  extends Omit<Fate, 'state' | 'messageId'>, Pick<EventDelivery, 'webhookId' | 'url' | 'receipts'> {
  /** How many webhooks there were before the page was shortened. */
  found: number
  identity: IdentifiedEvent
  scheme: IdScheme
  standing: Standing
  row: DeliveryRow | null
  attempt: number | null
  isSkipped: boolean
}

function toDelivery(read: Line, dataText: string): EventDelivery {
  const { found: _, identity, scheme, standing, row, attempt, receipts, isSkipped, ...line } = read
  const state = createFates(standing).of({ ...line, isSkipped, row: row?.state ?? null }, dataText)
  return {
    ...line,
    url: (state === 'delivered' ? receipts.at(-1)?.url : undefined) ?? line.url,
    state,
    messageId: deliveryIds(scheme)(identity),
    ...fieldsOfRow(row, receipts, attempt),
  }
}
