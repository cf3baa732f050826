import { sql } from 'drizzle-orm'
import { maxCountedEvents, type EventCount } from '../../base/api/event-count.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { assertReadableName } from '../../base/names/names.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { storedEvents } from './stored-events.ts'

/**
 * Counts the events that are beyond these limits now. It includes those that a retention only deletes later, because a reader
 * needs them, or because their age has just begun to count. One statement, which searches for the last old event as a seek does.
 *
 * @throws INVALID_NAME, NOT_FOUND
 */
export async function previewRetention(
  db: Db,
  stream: string,
  { ageMs, count }: Record<'ageMs' | 'count', number | undefined>,
): Promise<EventCount> {
  assertReadableName('stream', stream)
  const age = sql`${ageMs}::double precision * interval '1 millisecond'`
  const lastOld = sql`${qualified(db, 'offset_at')}(s.id, now() - ${age})`
  const lastSurplus = sql`(select e."offset" from ${storedEvents(db)} order by e."offset" desc offset ${count}::bigint limit 1)`
  const [row] = await runQuery<{ events: number }>(
    db,
    sql`select (select count(*)::integer from (
        select from ${storedEvents(db)} and e."offset" <= (select greatest(
          ${ageMs === undefined ? sql`0` : lastOld}, ${count === undefined ? sql`0` : lastSurplus})::bigint)
        order by e."offset" limit (select ${maxCountedEvents}::integer)) o) as events
      from ${db.tables.streams} s where s.name = ${stream}::text`,
  )
  if (row === undefined) throw new MillraceError('NOT_FOUND', `there is no stream "${stream}"`)
  return { events: row.events, capped: row.events === maxCountedEvents }
}
