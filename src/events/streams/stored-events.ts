import { sql, type SQL } from 'drizzle-orm'
import type { Executor } from '../../postgres/db/port.ts'

/** What follows `from` in a search among the events `e` of the stream `s`. It skips the index entries of those deleted at its start. */
export function storedEvents({ tables: { events } }: Executor): SQL {
  return sql`${events} e where e.stream_id = s.id and e."offset" > s.starts_after`
}
