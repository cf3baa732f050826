import { sql, type SQL } from 'drizzle-orm'
import { splitTypes, typeMatcher } from '../../../events/streams/type-filter.ts'
import { textArray } from '../../../postgres/db/array-literal.ts'
import type { Executor } from '../../../postgres/db/port.ts'
import type { DeliveryReader } from './read-content.ts'

/** Whether a reader may see an event of this type. A trimmed event has none, and may have been of any. */
export function isShownType({ types }: DeliveryReader, type: string | null): boolean {
  return !types || (type !== null && typeMatcher(types)(type))
}

/** The same as an SQL condition, for the event with this offset. */
export function hasShownType(db: Executor, { types }: DeliveryReader, streamId: SQL, offset: SQL): SQL {
  const { exact, patterns } = splitTypes(types)
  if (exact === null || patterns === null) return sql`true`
  return sql`coalesce((select o.type = any (${textArray(exact)}) or o.type like any (${textArray(patterns)})
    from ${db.tables.events} o where o.stream_id = ${streamId} and o."offset" = ${offset}), false)`
}
