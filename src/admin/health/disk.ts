import { sql } from 'drizzle-orm'
import type { DiskUse } from '../../base/api/overview.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, queryJson } from '../../postgres/db/run.ts'
import { relationOf, sampleShare } from '../../postgres/db/sample-share.ts'

/** How much of the events is read, however many there are. */
const samplePages = 300
/** A row's header, its fixed columns and its index entries. */
const overheadBytes = 80
/** Events take at most this many times their own size. Beyond that, the table has free space from deleted ones. */
const maxSlack = 1.5
const maxNamed = 5

/**
 * Reads how much disk the tables take, and estimates from a sample of events which streams fill it, and how fast. One
 * statement, which doesn't load the events' data.
 */
export async function readDiskUse(db: Db): Promise<DiskUse> {
  const events = relationOf(db, 'events')
  const share = sampleShare(events, samplePages)
  return queryJson<DiskUse>(
    db,
    sql`with sampled as (
        select e.stream_id, min(e.published_at) as first_at, sum(b.bytes)::float8 as bytes,
          coalesce(sum(b.bytes) filter (where e.published_at > now() - interval '168 hours'), 0)::float8 as recent
        from ${db.tables.events} e tablesample pg_catalog.system (100::float8 * ${share}) repeatable (0)
        cross join lateral (
          select ${overheadBytes}::integer + pg_column_size(e.data) + coalesce(pg_column_size(e.headers), 0)
            + octet_length(e.type) + coalesce(octet_length(e.key), 0) + coalesce(octet_length(e.tenant), 0) as bytes) b
        group by e.stream_id
      ), scale as materialized (
        select least(pg_total_relation_size(${events})::float8 / sum(x.bytes), ${maxSlack}::float8 / ${share}) as factor
        from sampled x
      ), streams as (
        select s.name, (x.bytes * f.factor)::bigint as bytes,
          (x.recent * f.factor / least(7, greatest(1, date_part('epoch', now() - x.first_at) / 86400::float8)))::bigint
            as "bytesPerDay",
          coalesce(s.retain_age_ms, s.retain_count) is not null as "hasRetention",
          cardinality(${qualified(db, 'rebuildable_consumers')}(s.id)) > 0 as "hasReset"
        from sampled x cross join scale f join ${db.tables.streams} s on s.id = x.stream_id
      )
      select json_build_object(
        'bytes', (select sum(pg_total_relation_size(c.oid::regclass)) from pg_catalog.pg_class c
          join pg_catalog.pg_namespace n on n.oid = c.relnamespace where n.nspname = ${db.schema}::name and c.relkind = 'r'),
        'growthBytesPerDay', (select coalesce(sum(s."bytesPerDay"), 0) from streams s where not s."hasRetention"),
        'streams', (select coalesce(json_agg(s), '[]') from (
          select * from streams s order by s.bytes desc, s.name limit ${maxNamed}::integer) s))::text as disk`,
  )
}
