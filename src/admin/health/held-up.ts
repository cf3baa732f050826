import { sql } from 'drizzle-orm'
import type { Stall } from '../../base/api/overview.ts'
import type { Stuck } from '../../base/api/stuck.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import { lockNotAvailable } from '../../postgres/db/translate-error.ts'
import { listAdditions } from './additions.ts'
import { explainHeldStall, explainHeldUp, type HeldUp } from './explain-held-up.ts'
import { listOpenWriters } from './open-writers.ts'

/**
 * What was set aside, with one entry for the items that share an owner and a cause. One statement, and up to two more to
 * name the causes.
 */
export async function readHeldUp(db: Db, scan: number): Promise<Stuck[]> {
  const items = await listHeldUp(db, scan)
  const writers = items.some(({ state }) => state === lockNotAvailable) ? await listOpenWriters(db) : []
  const additions = items.some(({ state }) => state !== lockNotAvailable) ? await listAdditions(db) : []
  const groups = new Map<string, HeldUp[]>()
  for (const item of items) {
    const key = JSON.stringify([item.kind, item.owner, item.state, item.table, item.constraint])
    const alike = groups.get(key) ?? []
    alike.push(item)
    groups.set(key, alike)
  }
  return [...groups.values()].map((alike) => explainHeldUp(alike, { writers, additions }, db.schema))
}

/** Corrects the causes of stalls by what Postgres knows: what was set aside, locked or added. Up to three statements. */
export async function withHoldUps(db: Db, stalls: Stall[], scan: number): Promise<Stall[]> {
  const webhookIds = stalls.filter(({ kind }) => kind === 'webhook').map(({ name }) => name)
  const items = await listHeldUp(db, scan)
  const writers = webhookIds.length > 0 ? await listOpenWriters(db, webhookIds) : []
  const additions = stalls.some(({ cause }) => cause === 'unknown') ? await listAdditions(db) : []
  return stalls.map((stall) => ({ ...stall, ...explainHeldStall(stall, items, { writers, additions }) }))
}

/**
 * The oldest first. Rows of some kinds stay after their trouble has ended, so they only count until a minute after their next
 * try. A lock counts once it has lasted five seconds.
 */
function listHeldUp(db: Db, scan: number): Promise<readonly HeldUp[]> {
  const { setAside, webhooks, streams, queues, messages, jobs } = db.tables
  return runQuery<HeldUp>(
    db,
    sql`select a.kind, a.name, w.tenant, ${isoText(sql`a.since`)} as since, ${isoText(sql`a.retry_at`)} as "retryAt",
        a.sql_state as state, a.table_name as "table", a.constraint_name as "constraint",
        floor(date_part('epoch'::text, now() - a.refused_at))::integer as "secondsAgo",
        case when w.stream is not null then 'stream' when q.is_job then 'job' else 'queue' end as "ownerKind",
        coalesce(w.stream, q.name) as owner,
        exists (select from ${jobs} j where j.queue_id = q.id and j.declaration ? 'consumer'::text) as "isConsumer"
      from (
        select * from ${setAside} a
        where a.retry_at > now() - case when a.kind in ('webhook', 'texts', 'choices') then interval '1 minute' else interval '24 hours' end
          and ((a.sql_state = ${lockNotAvailable}::text) is not true or a.refused_at >= a.since + interval '5 seconds')
          and not (a.kind = 'texts' and exists (select from ${setAside} o where o.kind = 'webhook' and o.name = a.name and o.refused_at > a.refused_at))
        order by a.since, a.name limit ${scan}::integer
      ) a
      left join lateral (
        select w.tenant, (select s.name from ${streams} s where s.id = w.stream_id) as stream from ${webhooks} w
        where a.kind in ('webhook', 'texts') and w.id = a.name offset 0) w on true
      left join lateral (
        select q.id, q.name, q.is_job from ${queues} q where q.id = case when a.kind in ('events', 'alerts', 'sweep') then split_part(a.name, ' ', 1)::integer
          when a.kind = 'choices' then (select o.id from ${queues} o where o.name = a.name)
          when a.kind = 'deadline' then (select m.queue_id from ${messages} m where m.id = a.name::bigint and m.state <> 'done') end offset 0) q on true
      where w.stream is not null or q.name is not null
      order by a.since, a.name`,
  )
}
