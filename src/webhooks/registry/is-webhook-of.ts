import { sql, type SQL } from 'drizzle-orm'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { isWebhookId } from './webhook-id.ts'

/** Whose a webhook has to be. Neither its tenant nor its stream ever changes. */
export interface Owner {
  tenant: string
  /** An SQL condition on its stream `s`. */
  streams: SQL
}

/** Whether a webhook with this id belongs to the tenant and one of the streams. One statement. */
export async function isWebhookOf(db: Db, id: string, { tenant, streams }: Owner): Promise<boolean> {
  if (!isWebhookId(id)) return false
  const rows = await runQuery(
    db,
    sql`select 1 as found from ${db.tables.webhooks} w join ${db.tables.streams} s on s.id = w.stream_id
      where w.id = ${id}::text and w.tenant = ${tenant}::text and ${streams}`,
  )
  return rows.length > 0
}
