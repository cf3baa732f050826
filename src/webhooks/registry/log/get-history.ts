import { sql, type SQL } from 'drizzle-orm'
import type { HistoryEntry, HistoryRange } from '../../../base/api/history.ts'
import { mediumPage } from '../../../base/api/page-sizes.ts'
import { assertInteger } from '../../../base/errors/assert.ts'
import { auditStream } from '../../../events/streams/audit.ts'
import { storedEvents } from '../../../events/streams/stored-events.ts'
import type { Executor } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
import { isoText } from '../../../postgres/db/sql-text.ts'
import { noWebhook } from '../get-webhook.ts'
import { isWebhookId } from '../webhook-id.ts'

interface Line extends Omit<HistoryEntry, 'url' | 'reason' | 'next'> {
  offset: number
  url: NonNullable<HistoryEntry['url']> | null
  keyName: string | null
  reason: string | null
}

/**
 * Returns a page of a webhook's changes, newest first. It reads no events of other tenants. It also ignores the horizon, or one open
 * transaction that has changed a webhook would hide the later changes of all. One statement.
 *
 * @throws NOT_FOUND, INVALID_INPUT
 */
export async function getWebhookHistory(
  db: Executor,
  id: string,
  { limit = mediumPage.default, cursor }: HistoryRange = {},
): Promise<HistoryEntry[]> {
  assertInteger(limit, 'limit', 1, mediumPage.max)
  if (cursor !== undefined) assertInteger(cursor, 'cursor', 0, Number.MAX_SAFE_INTEGER)
  if (!isWebhookId(id)) throw noWebhook()
  const [row] = await runQuery<{ history: string }>(db, historyStatement(db, id, limit + 1, cursor))
  if (row === undefined) throw noWebhook()
  const lines = JSON.parse(row.history) as Line[]
  return lines.slice(0, limit).map(({ offset, url, keyName, reason, ...entry }, place) => ({
    ...entry,
    ...(keyName !== null && { by: { ...entry.by, keyName } }),
    ...(reason !== null && { reason }),
    ...(url && { url }),
    next: place + 1 < lines.length ? offset : null,
  }))
}

function historyStatement(db: Executor, id: string, count: number, cursor: number | undefined): SQL {
  const { streams, webhooks, webhookChanges } = db.tables
  const before = (offset: SQL): SQL => (cursor === undefined ? sql`` : sql`and ${offset} < ${cursor}::bigint`)
  const changes = sql`select e."offset", e.key, e.type, e.data, e.published_at from ${storedEvents(db)} ${before(sql`e."offset"`)}`
  return sql`select array_to_json(array(
      select json_build_object('offset', c."offset", 'type', c.type, 'fields', c.data -> 'fields'::text, 'by', c.data -> 'by'::text,
        'keyName', c.data -> 'keyName'::text, 'state', c.data -> 'state'::text, 'at', ${isoText(sql`c.published_at`)},
        'reason', c.data -> 'reason'::text,
        'url', (select json_build_object('from', u.old_url, 'to', u.new_url) from ${webhookChanges} u
          where u."offset" = c."offset" and u.new_url is not null))
      from ${streams} s cross join lateral (
        -- only the index of tenants has this order, and a limit that Postgres can't see makes it prefer the index
        (select * from (${changes} and w.tenant is not null and e.tenant between w.tenant and w.tenant
          order by e.tenant desc, e."offset" desc limit (select null::integer)) e
          where e.key = w.id limit ${count}::integer)
        union all
        select e.* from (
            select unnest(w.audit_offsets)
            union (select u."offset" from ${webhookChanges} u where u.tenant is null and u.webhook_id = w.id ${before(sql`u."offset"`)}
              order by u."offset" desc limit ${count}::integer)) as o (n)
          cross join lateral (${changes} and e."offset" = o.n offset 0) e) c
      where s.name = ${auditStream}::text and c.key = w.id
      order by c."offset" desc limit ${count}::integer))::text as history
    from ${webhooks} w where w.id = ${id}::text`
}
