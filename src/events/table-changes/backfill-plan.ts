import { sql } from 'drizzle-orm'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, queryJson } from '../../postgres/db/run.ts'
import type { WatchedTable } from './watched-tables.ts'

/** Counting more could take longer than a statement may. */
export const maxCounted = 1_000_000
const maxNamed = 5

/** What a backfill would do. */
export interface BackfillPlan {
  /** Up to {@link maxCounted}; null: the backfill will refuse the table. */
  rows: number | null
  /** Those whose types select its events, with the names of the first few. */
  readers: { kind: 'consumer' | 'job' | 'webhook'; count: number; names: string[] }[]
}

/** One statement, which writes nothing. It needs more grants than a backfill, and more time than one of its batches. */
export async function planBackfill(db: Db, watched: WatchedTable): Promise<BackfillPlan> {
  const { streams, webhooks, jobTriggers, queues, offsets } = db.tables
  const type = sql`${`${watched.eventName}.backfilled`}::text`
  const streamId = sql`(select s.id from ${streams} s where s.name = ${watched.stream}::text)`
  const isReached = sql`${watched.tenantColumn !== null}::boolean`
  return queryJson<BackfillPlan>(
    db,
    sql`with readers (kind, name, is_shared) as (
        select 'webhook', concat(w.id, ' ', w.url), w.tenant is null from ${webhooks} w
          where w.stream_id = ${streamId} and (w.tenant is null or ${isReached})
            and (coalesce(cardinality(w.types), 0) = 0 or exists (select from unnest(w.types) t (type)
              where t.type = ${type} or t.type like '%*' and starts_with(${type}, rtrim(t.type, '*'))))
        union all
        select case when t.consumer is null then 'job' else 'consumer' end, coalesce(t.consumer, q.name), true
          from ${jobTriggers} t join ${queues} q on q.id = t.queue_id
          where t.stream_id = ${streamId} and t.retired_at is null and not t.cancels
            and (t.types is null or ${type} = any (t.types) or ${type} like any (t.type_patterns))
        union all
        select 'consumer', o.consumer, o.tenant = '' from ${offsets} o
          where o.stream_id = ${streamId} and o.batches is null and (o.tenant = '' or ${isReached})
      )
      select json_build_object(
        'rows', ${qualified(db, 'count_backfill')}(${watched.table}::text::regclass, ${maxCounted}::integer),
        'readers', array(
          select json_build_object('kind', r.kind, 'count', count(*),
            'names', (array_agg(r.name order by r.is_shared desc, r.name))[1 : ${maxNamed}::integer])
          from readers r group by r.kind order by r.kind desc))::text as plan`,
  )
}
