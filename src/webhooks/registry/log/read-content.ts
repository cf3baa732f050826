import { sql } from 'drizzle-orm'
import type { DeliveredEvent } from '../../../base/api/delivery.ts'
import { isOwnFormat } from '../../../base/api/webhook-format.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
import { formatEvent } from '../../sending/formats/format.ts'
import type { Fate } from './read-fates.ts'

/** Who reads a delivery. */
export interface DeliveryReader {
  /** A customer doesn't get the data if the webhook has a format in code, which may have left some of it out. */
  isCustomer?: boolean
  /** A portal doesn't get events that types, a filter or a format may be there to keep from the customer. */
  isPortal?: boolean
  /** A portal link's `types`: events of other types are neither shown nor sent again. Default: all. */
  types?: readonly string[] | null
}

/** The data of an event, and the body that a built-in format always makes of it. One statement. */
export async function readContent(
  db: Db,
  id: string,
  { offset, messageId, type, key, publishedAt }: Fate,
  { isCustomer = false }: DeliveryReader,
): Promise<Pick<DeliveredEvent, 'dataText' | 'body'>> {
  const { webhooks, streams, events } = db.tables
  const [row] = await runQuery<{ format: string; stream: string; tenant: string | null; data: string }>(
    db,
    sql`select w.format, s.name as stream, case when w.tenant is null then e.tenant end as tenant, e.data::text as data
      from ${webhooks} w join ${streams} s on s.id = w.stream_id
      join ${events} e on e.stream_id = w.stream_id and e."offset" = ${offset}::bigint
      where w.id = ${id}::text`,
  )
  if (row === undefined || messageId === null || type === null || publishedAt === null)
    return { dataText: null }
  const { format, stream: streamName, tenant, data: dataText } = row
  if (isOwnFormat(format)) return { dataText: isCustomer ? null : dataText }
  // an agent's body depends on its subscription
  if (format === 'mcp') return { dataText }
  const event = { id: messageId, type, key, tenant, dataText, publishedAt, streamName }
  return { dataText, body: formatEvent(format, event).body }
}
