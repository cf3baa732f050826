import { sql } from 'drizzle-orm'
import type { HistoryEntry } from '../../../base/api/history.ts'
import { auditStream } from '../../../events/streams/audit.ts'
import { storedEvents } from '../../../events/streams/stored-events.ts'
import type { Executor } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
import { isoText } from '../../../postgres/db/sql-text.ts'
import { noWebhook } from '../get-webhook.ts'
import { isWebhookId } from '../webhook-id.ts'

/** Also in audit_webhooks.sql. */
const maxEntries = 50

/**
 * Returns a webhook's latest changes, newest first. It reads no events of other tenants. It also ignores the horizon, or one open
 * transaction that has changed a webhook would hide the later changes of all. One statement.
 *
 * @throws NOT_FOUND
 */
export async function getWebhookHistory(db: Executor, id: string): Promise<HistoryEntry[]> {
  if (!isWebhookId(id)) throw noWebhook()
  const { streams, webhooks } = db.tables
  const changes = sql`select e."offset", e.key, e.type, e.data, e.published_at from ${storedEvents(db)}`
  const [row] = await runQuery<{ history: string }>(
    db,
    sql`select array_to_json(array(
        select json_build_object('type', c.type, 'fields', c.data -> 'fields'::text, 'by', c.data -> 'by'::text,
          'state', c.data -> 'state'::text, 'at', ${isoText(sql`c.published_at`)})
        from ${streams} s cross join lateral (
          -- only the index of tenants has this order, and a limit that Postgres can't see makes it prefer the index
          (select * from (${changes} and w.tenant is not null and e.tenant between w.tenant and w.tenant
            order by e.tenant desc, e."offset" desc limit (select null::integer)) e
            where e.key = w.id limit ${maxEntries}::integer)
          union all
          select e.* from unnest(w.audit_offsets) as o (n) cross join lateral (${changes} and e."offset" = o.n offset 0) e) c
        where s.name = ${auditStream}::text and c.key = w.id
        order by c."offset" desc limit ${maxEntries}::integer))::text as history
      from ${webhooks} w where w.id = ${id}::text`,
  )
  if (row === undefined) throw noWebhook()
  return JSON.parse(row.history) as HistoryEntry[]
}
