import { sql, type SQL } from 'drizzle-orm'
import type { Matches } from '../../base/api/matches.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import { storedEvents } from './stored-events.ts'

/** How many events a search checks. Keys have no index, because every publish would pay for it. */
const maxChecked = 20_000
const maxEvents = 20
const maxStreams = 10

/**
 * Finds the latest events with an ordering key, in all streams but Millrace's own. `1042` also finds `order_1042`, but not
 * `11042`. Each stream gets an equal share of the search, so that a busy one can't hide the others. One statement.
 *
 * @param tenant only checks this tenant's events, and so reaches much further back
 */
export async function findByKey(db: Db, key: string, tenant: string | null): Promise<Matches['byKey']> {
  const [row] = await runQuery<{ found: string }>(
    db,
    sql`with filled as materialized (
        select s.id, s.name, s.starts_after, e."offset" as first from ${db.tables.streams} s
        cross join lateral (${eventsOfStream(db, tenant, sql`asc`)} limit 1) e where not starts_with(s.name, 'millrace.'::text)
      ), checked as materialized (
        select s.name as stream, s.first, e.* from filled s cross join lateral (${eventsOfStream(db, tenant, sql`desc`)}
          limit (select greatest(1, ${maxChecked}::bigint / greatest(1, count(*))) from filled)) e
      ), listed as materialized (
        select c.stream, c."offset", c.type, c.key, c.tenant, ${isoText(sql`c.published_at`)} as "publishedAt",
          row_number() over (order by c.key <> ${key}::text, c."offset" desc) as place
        from checked c where right(c.key, length(${key}::text)) = ${key}::text
          and left(c.key, -length(${key}::text)) !~ '[[:alnum:]]$'::text
      )
      select json_build_object(
        'events', array(select to_jsonb(l) - 'place'::text from listed l order by l.place limit ${maxEvents}::integer),
        'cappedStreams', array(select c.stream from checked c group by c.stream
          having min(c."offset") > min(c.first) or c.stream in (select l.stream from listed l where l.place > ${maxEvents}::bigint)
          order by max(c."offset") desc limit ${maxStreams}::integer))::text as found`,
  )
  return { key, tenant, ...(JSON.parse(row!.found) as Omit<Matches['byKey'], 'key' | 'tenant'>) }
}

/** The events of the stream `s`. `any` and the order choose the index of tenants. */
function eventsOfStream(db: Db, tenant: string | null, direction: SQL): SQL {
  const all = sql`select e."offset", e.type, e.key, e.tenant, e.published_at from ${storedEvents(db)}`
  return tenant === null
    ? sql`${all} order by e."offset" ${direction}`
    : sql`${all} and e.tenant = any (array[${tenant}::text]) order by e.tenant ${direction}, e."offset" ${direction}`
}
