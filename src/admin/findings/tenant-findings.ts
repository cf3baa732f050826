import { sql } from 'drizzle-orm'
import type { Finding } from '../../base/api/diagnosis.ts'
import { hasTenants } from '../../events/streams/has-tenants.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'

const maxNamed = 20

/** Webhooks that get every customer's events without `allTenants`: they are older than their stream's tenants, or than that field. */
export async function unconfirmedWebhooks(db: Db): Promise<Finding[]> {
  const { streams, webhooks } = db.tables
  const isUnconfirmed = sql`w.tenant is null and w.all_tenants is not true
    and (w.expires_at is null or w.expires_at > now())`
  const rows = await runQuery<{ id: string; stream: string }>(
    db,
    sql`with candidates as materialized (
        select s.* from ${streams} s where s.id in (select w.stream_id from ${webhooks} w where ${isUnconfirmed})),
      shared as materialized (select s.id, s.name from candidates s where ${hasTenants(db)})
      select w.id, s.name as stream from shared s join ${webhooks} w on w.stream_id = s.id
      where ${isUnconfirmed} order by s.name, w.id`,
  )
  if (rows.length === 0) return []
  const names = rows.slice(0, maxNamed).map(({ id, stream }) => `${id} on ${stream}`)
  const more = rows.length > maxNamed ? `, and ${rows.length - maxNamed} more` : ''
  const text = `these webhooks get the events of all tenants, and nobody has confirmed that: ${names.join(', ')}${more}. If one is a customer's, delete it and create it with its tenant. If it is yours, confirm it with \`millrace webhooks update ID --all-tenants\``
  return [{ level: 'warn', topic: 'tenants', text }]
}
