import { sql } from 'drizzle-orm'
import { maxCountedEvents, type EventCount } from '../../base/api/event-count.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { assertReadableName } from '../../base/names/names.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { storedEvents } from './stored-events.ts'

/**
 * Counts the events that are beyond these limits now. It includes those that a retention only deletes later, because a reader
 * needs them, or because their age has just begun to count. One statement.
 *
 * @throws INVALID_NAME, NOT_FOUND
 */
export async function previewRetention(
  db: Db,
  stream: string,
  { ageMs, count }: Record<'ageMs' | 'count', number | undefined>,
): Promise<EventCount> {
  assertReadableName('stream', stream)
  const isOld =
    ageMs === undefined
      ? sql`false`
      : sql`o.published_at <= now() - ${ageMs}::double precision * interval '1 millisecond'`
  const isSurplus =
    count === undefined
      ? sql`false`
      : sql`o."offset" <= (select e."offset" from ${storedEvents(db)} order by e."offset" desc offset ${count}::bigint limit 1)`
  const [row] = await runQuery<{ events: number }>(
    db,
    sql`select (select count(*)::integer from (
        select e."offset", e.published_at from ${storedEvents(db)} order by e."offset" limit ${maxCountedEvents}::integer) o
        where ${isOld} or ${isSurplus}) as events
      from ${db.tables.streams} s where s.name = ${stream}::text`,
  )
  if (row === undefined) throw new MillraceError('NOT_FOUND', `there is no stream "${stream}"`)
  return { events: row.events, capped: row.events === maxCountedEvents }
}
