import { sql, type SQL } from 'drizzle-orm'
import type { Matches } from '../../base/api/matches.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import { matchesSearch, searchRank } from './key-search.ts'
import { storedEvents } from './stored-events.ts'

/** How many events a search checks. Keys have no index, because every publish would pay for it. */
const maxChecked = 20_000
/** Each word is one more pattern to test, so a text with more words than this checks fewer events. */
const fewWords = 4
const maxEvents = 20
const maxStreams = 10

/**
 * Finds the latest events that match a text, in all streams but Millrace's own. Each stream gets an equal share of the
 * search, so that a busy one can't hide the others. What short streams leave over is shared in another round. One statement.
 *
 * @param tenant only checks this tenant's events, and so reaches much further back
 * @param shares how many searches share the limit of events
 */
export async function findByKey(
  db: Db,
  key: string,
  tenant: string | null,
  shares = 1,
): Promise<Matches['byKey']> {
  const room = Math.ceil(maxChecked / shares / Math.max(1, key.split(/\s+/).length / fewWords))
  // with a range of offsets, Postgres would prefer the primary key to the index of tenants
  const isUnchecked = tenant === null ? sql`e."offset" < s.low` : sql`e."offset" + 0::bigint < s.low`
  const [row] = await runQuery<{ found: string }>(
    db,
    sql`with recursive filled as materialized (
        select s.id, s.name, s.starts_after, e."offset" as first from ${db.tables.streams} s
        cross join lateral (${eventsOfStream(db, tenant, sql`asc`)} limit 1) e where not starts_with(s.name, 'millrace.'::text)
      ), rounds as (
        select s.*, ${Number.MAX_SAFE_INTEGER}::bigint as low, null::bigint as high, null::bigint[] as offsets, null::integer[] as ranks,
          greatest(${room}::bigint, count(*) over ()) as room, count(*) over () as unfinished from filled s
        union all
        select s.id, s.name, s.starts_after, s.first, c.low, c.high, c.offsets, c.ranks,
          s.room - sum(c.count::integer) over (), count(*) filter (where c.low > s.first) over ()
        from rounds s cross join lateral (
          select count(*), min(e."offset") as low, max(e."offset") as high,
            array_agg(e."offset") filter (where e.matches) as offsets, array_agg(${searchRank(sql`e`, key)}) filter (where e.matches) as ranks
          from (select e."offset", e.key, ${matchesSearch(sql`e`, key)} as matches
            from (${eventsOfStream(db, tenant, sql`desc`, isUnchecked)} limit s.room / s.unfinished) e offset 0) e) c
        where s.low > s.first and s.room >= s.unfinished
      ), listed as materialized (
        select m.id, m.name, m."offset", row_number() over (order by m.rank, m."offset" desc) as place
        from (select r.id, r.name, unnest(r.offsets) as "offset", unnest(r.ranks) as rank from rounds r) m
      )
      select json_build_object(
        'events', array(select (
            select json_build_object('stream', l.name, 'offset', e."offset", 'type', e.type, 'key', e.key, 'tenant', e.tenant,
              'publishedAt', ${isoText(sql`e.published_at`)})
            from ${db.tables.events} e where e.stream_id = l.id and e."offset" = l."offset")
          from listed l where l.place <= ${maxEvents}::bigint order by l.place),
        'cappedStreams', array(select r.name from rounds r group by r.name
          having min(r.low) > min(r.first) or r.name in (select l.name from listed l where l.place > ${maxEvents}::bigint)
          order by count(r.offsets) = 0::bigint, max(r.high) desc limit ${maxStreams}::integer))::text as found`,
  )
  return { key, tenant, ...(JSON.parse(row!.found) as Omit<Matches['byKey'], 'key' | 'tenant'>) }
}

/** Joins the results of several searches, under the text of the first. */
export function joinFound(results: Matches['byKey'][]): Matches['byKey'] {
  const byOffset = new Map(
    results.flatMap(({ events }) => events).map((event) => [`${event.stream} ${event.offset}`, event]),
  )
  const events = [...byOffset.values()]
  const cut = events.splice(maxEvents).map(({ stream }) => stream)
  const streams = new Set([...cut, ...results.flatMap(({ cappedStreams }) => cappedStreams)])
  return { ...results[0]!, events, cappedStreams: [...streams].slice(0, maxStreams) }
}

/** The events of the stream `s`. `any` and the order choose the index of tenants. */
function eventsOfStream(db: Db, tenant: string | null, direction: SQL, range: SQL = sql`true`): SQL {
  const all = sql`select e."offset", e.type, e.key, e.tenant from ${storedEvents(db)} and ${range}`
  return tenant === null
    ? sql`${all} order by e."offset" ${direction}`
    : sql`${all} and e.tenant = any (array[${tenant}::text]) order by e.tenant ${direction}, e."offset" ${direction}`
}
