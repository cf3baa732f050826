import { fixedStatement, type FixedStatement } from '../../../postgres/db/fixed-statement.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { runQuery } from '../../../postgres/db/run.ts'
import type { StoredEvent } from '../event.ts'
import { toEvent, type EventRow } from '../read-events.ts'

/** For all streams together. One tenant, or a whole stream, gets an eighth of it. */
const maxBytes = 4 * 1024 * 1024

/** Whose events a reader wants; null: those of the whole stream. */
export type Audience = string | null

/** What is known of a stream, and who waits for more. */
export interface TailQuery {
  stream: string
  id: number | null
  after: number
  audiences: readonly Audience[]
}

/** What has happened in a stream. */
export interface TailNews {
  id: number | null
  /** The offset of the last event that readers can see. */
  head: number
  /** The offset of the last committed event. */
  newest: number
  events: Map<Audience, StoredEvent[]>
  /** These have more than fits. Their `events` are incomplete. */
  skipped: Audience[]
}

const statement: FixedStatement = fixedStatement(
  (named) => `select o_tail, o_whole, o_offset, o_type, o_key, o_data, o_headers, o_published, o_tenant
    from ${named('read_tails')}($1::text::json, $2::integer)`,
)

/** Reads the new events of several streams. Returns undefined for a stream without news. One statement. */
export async function readTails(db: Db, queries: readonly TailQuery[]): Promise<(TailNews | undefined)[]> {
  const tails = queries.map(({ audiences, ...query }, tail) => ({
    ...{ ...query, tail, whole: audiences.includes(null) },
    tenants: audiences.filter((audience) => audience !== null),
  }))
  const rows = await runQuery<EventRow & { o_tail: number; o_whole: boolean }>(
    db,
    statement(db, [JSON.stringify(tails), maxBytes]),
  )
  const news: (TailNews | undefined)[] = queries.map(() => undefined)
  let events: TailNews['events'] = new Map()
  for (const row of rows) {
    if (row.o_type === null) {
      news[row.o_tail] = { ...(JSON.parse(row.o_data) as Omit<TailNews, 'events'>), events }
      events = new Map()
      continue
    }
    const audience = row.o_whole ? null : row.o_tenant
    if (!events.has(audience)) events.set(audience, [])
    events.get(audience)!.push(toEvent(row))
  }
  return news
}
