import { sql } from 'drizzle-orm'
import type { BlockedDelivery } from '../../../base/api/delivery.ts'
import { shortPage } from '../../../base/api/page-sizes.ts'
import { isoText } from '../../../postgres/db/sql-text.ts'
import { pageOf } from '../../../postgres/db/page-of.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
import { assertInteger } from '../../../base/errors/assert.ts'
import { invalidInput } from '../../../base/errors/millrace-error.ts'
import type { IdentifiedEvent } from '../../signing/message-id.ts'
import { deliveryIds, eventIdentity, idScheme, type IdScheme } from './delivery-id.ts'
import { deliveryRow, fieldsOfRow, type DeliveryRow } from './delivery-row.ts'
import { noWebhook } from '../get-webhook.ts'
import type { DeliveryListRange } from './list-deliveries.ts'
import type { Fate } from './read-fates.ts'
import { isWebhookId } from '../webhook-id.ts'
import type { DeliveryReader } from './read-content.ts'
import { hasShownType } from './shown-types.ts'

/**
 * Answers the deprecated filter `?state=blocked`: the deliveries that wait for an earlier one, oldest first. One
 * statement.
 *
 * @throws NOT_FOUND, INVALID_INPUT
 */
export async function listBlocked(
  db: Db,
  id: string,
  range: DeliveryListRange,
  reader: DeliveryReader = {},
): Promise<{ deliveries: BlockedDelivery[]; next: number | null }> {
  const { cursor = 0, limit = shortPage.default, state: _, ...filters } = range
  assertInteger(limit, 'limit', 1, shortPage.max)
  if (Object.values(filters).some((filter) => filter !== undefined))
    throw invalidInput('state', 'cannot be blocked together with other filters: use waiting')
  if (!isWebhookId(id)) throw noWebhook()
  const { webhooks, deliveries, events } = db.tables
  const [found] = await runQuery<{ lines: string; scheme: string }>(
    db,
    sql`select (
        select coalesce(json_agg(l.line order by l."offset"), '[]') from (
          select d."offset", json_build_object(
              'offset', d."offset", 'type', e.type, 'key', coalesce(e.key, nullif(d.unit, '')),
              'publishedAt', ${isoText(sql`e.published_at`)}, 'row', ${deliveryRow(db)},
              'identity', ${eventIdentity()}) as line
          from ${deliveries} d left join ${events} e on e.stream_id = w.stream_id and e."offset" = d."offset"
          where d.webhook_id = w.id and d.state = 'blocked' and d."offset" > ${cursor}::bigint
            and ${hasShownType(db, reader, sql`w.stream_id`, sql`d."offset"`)}
          order by d."offset" limit ${limit + 1}::integer) l)::text as lines,
        ${idScheme(db)}::text as scheme
      from ${webhooks} w where w.id = ${id}::text`,
  )
  if (found === undefined) throw noWebhook()
  const { page, next } = pageOf(JSON.parse(found.lines) as Line[], limit, ({ offset }) => offset)
  const idOf = deliveryIds(JSON.parse(found.scheme) as IdScheme)
  const blocked = page.map(({ row, identity, ...event }): BlockedDelivery => ({
    ...event,
    state: 'blocked',
    messageId: idOf(identity),
    ...fieldsOfRow(row, event.publishedAt),
  }))
  return { deliveries: blocked, next }
}

interface Line extends Omit<Fate, 'state' | 'messageId'> {
  identity: IdentifiedEvent | null
  row: DeliveryRow
}
