import { sql } from 'drizzle-orm'
import { mediumPage } from '../../base/api/page-sizes.ts'
import { textArray } from '../../postgres/db/array-literal.ts'
import { toNumberOrNull } from '../../postgres/db/decode.ts'
import { fittingRows } from '../../postgres/db/page-of.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { assertTenant } from '../../base/names/labels.ts'
import { assertReadableName } from '../../base/names/names.ts'
import type { StoredEvent } from './event.ts'
import { matchesSearch } from './key-search.ts'
import { toEvent, type EventRow } from './read-events.ts'
import { splitTypes } from './type-filter.ts'

/** How many events a search checks before it returns what it has found. */
const scanLimit = 10_000

/** The options of {@link searchEvents}. */
export interface EventSearch {
  /** Only events before this offset: pass the `next` of the previous page. */
  before?: number
  /** The maximum number of events: 1 to 100, default 50. */
  limit?: number
  /** Only events of these types, or of patterns such as `order.*`. Default: all. */
  types?: readonly string[]
  /** Only events with this ordering key. Default: all. */
  key?: string
  /** Only events whose key a person would mean by this text: `Order #1042` finds `order_1042`. Default: all. */
  search?: string
  /** Only the events of this tenant. Default: all. */
  tenant?: string
}

/** The result of {@link searchEvents}. */
export interface FoundEvents {
  /** Newest first. */
  events: StoredEvent[]
  /** Pass this as `before` to continue; null: the start of the stream is reached. */
  next: number | null
}

/**
 * Searches a stream backwards from its newest event. It's made for people: to process every event, read forward
 * instead. Each call checks at most 10,000 events (or 10,000 of the tenant), so a page can be short or empty and
 * still have a `next`. One statement.
 *
 * @throws INVALID_NAME, INVALID_INPUT
 */
export async function searchEvents(db: Db, stream: string, search: EventSearch = {}): Promise<FoundEvents> {
  assertReadableName('stream', stream)
  const { key = null, tenant, search: text } = search
  if (tenant !== undefined) assertTenant(tenant)
  const limit = assertInteger(search.limit ?? mediumPage.default, 'limit', 1, mediumPage.max)
  const before = search.before === undefined ? null : assertInteger(search.before, 'before', 0)
  const { exact, patterns } = splitTypes(search.types)
  const anyType = exact === null && patterns === null
  const scanned = anyType && key === null && text === undefined ? limit : scanLimit
  const { streams, events } = db.tables
  const rows = await runQuery<SearchRow>(
    db,
    sql`with place as materialized (
        select s.id, s.starts_after, least(h.o_horizon, ${before}::bigint - 1) as top
        from ${streams} s cross join lateral ${qualified(db, 'horizon')}(s.id) h where s.name = ${stream}::text
      ), looked as materialized (
        select e."offset", e.type, e.key, e.tenant from place p cross join lateral (
          select l."offset", l.type, l.key, l.tenant from ${events} l where l.stream_id = p.id and l."offset" > p.starts_after and l."offset" <= p.top
            ${tenant === undefined ? sql`` : sql`and l.tenant = ${tenant}::text`}
          order by l."offset" desc limit ${scanned}::integer) e
      ), found as materialized (
        select l."offset" from looked l
        where (${key}::text is null or l.key = ${key}::text)
          and ${text === undefined ? sql`true` : matchesSearch(sql`l`, text)}
          and (${anyType}::boolean or l.type = any(${textArray(exact)}) or l.type like any(${textArray(patterns)}))
        order by l."offset" desc limit ${limit}::integer
      ), page as (${fittingRows(sql`
        select e."offset" as id, e.data, e.headers
        from found f join place p on true join ${events} e on e.stream_id = p.id and e."offset" = f."offset"
        order by e."offset" desc`)})
      select e."offset"::text as o_offset, e.type as o_type, e.key as o_key, e.tenant as o_tenant, e.data::text as o_data,
        e.headers::text as o_headers, encode(timestamptz_send(e.published_at), 'hex') as o_published,
        (select count(*)::integer from found) as found, (select count(*)::integer from looked) as looked,
        (select min(l."offset")::text from looked l) as lowest
      from (select) one left join (
        page g join place p on true join ${events} e on e.stream_id = p.id and e."offset" = g.id) on true
      order by e."offset" desc`,
  )
  const page = rows.filter((row) => row.o_offset !== null).map(toEvent)
  const [{ found, looked, lowest } = { found: 0, looked: 0, lowest: null }] = rows
  // full, or shortened because of its size: the rest comes with the next page
  if (found === limit || found > page.length) return { events: page, next: page.at(-1)?.offset ?? null }
  return { events: page, next: looked === scanned ? toNumberOrNull(lowest) : null }
}

interface SearchRow extends EventRow {
  /** How many events matched, how many were checked, and where the search ended. */
  found: number
  looked: number
  lowest: string | null
}
