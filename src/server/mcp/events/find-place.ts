import { sql } from 'drizzle-orm'
import type { Db } from '../../../postgres/db/port.ts'
import { qualified, runQuery } from '../../../postgres/db/run.ts'
import type { View } from '../../http/tenant-view.ts'
import { RpcError } from '../rpc-error.ts'
import { storedEvents } from '../../../events/streams/stored-events.ts'

/** The position to start from in a stream. */
export interface Place {
  /** After this offset. */
  after: number
  /** Events after the cursor were left out, or may have been trimmed. */
  truncated: boolean
  installationId: string
}

/** Parameters of {@link findPlace}. */
export interface PlaceRequest {
  stream: string
  /** The agent's cursor; null and undefined: only new events. */
  cursor: unknown
  /** Leave out events that are older than this many milliseconds. */
  maxAgeMs: unknown
  view: View
}

interface Facts {
  installationId: string
  /** The last offset that the database has given out. */
  last: number
  /** The last event that the caller can read, and the last of those that are too old; 0: none. */
  now: number
  floor: number
  /** The last event that was trimmed while agents could read the stream; 0: none. */
  trimmed: number
  /** The last event up to the cursor; 0: none. */
  previous: number
  /** Whether there is an event between the cursor and the floor. */
  older: boolean
  /** The first event after the cursor; null: none. */
  next: number | null
}

/**
 * Finds a cursor's position. Events after it may be missing if it is before the last trimmed event, or if none up to it is
 * left. An earlier event proves nothing, because a reader may hold it (U2). A tenant's cursor is always at one of its
 * events, and counts as lost once that is gone. So does a cursor that this database can't have given out, for example
 * after a restore. One statement.
 *
 * @throws RpcError
 */
export async function findPlace(db: Db, request: PlaceRequest): Promise<Place> {
  const given = cursorOf(request.cursor)
  const cursor = given === null ? null : request.view.offsets.find(given)
  const facts = await readFacts(db, request, cursor ?? 0)
  const { installationId, last, now, floor, trimmed, previous, older, next } = facts
  if (cursor === null) return { after: now, truncated: false, installationId }
  if (cursor > last) return { after: now, truncated: true, installationId }
  // `trimmed` may be an event of others, so a tenant must not learn whether it comes after the cursor
  const isBound = request.view.tenant !== null
  const lost = isBound ? previous !== cursor : cursor < trimmed || (previous === 0 && cursor !== trimmed)
  // reported once: an agent that continues from here has lost nothing more
  const left = isBound ? previous : Math.min(trimmed, (next ?? Infinity) - 1)
  return {
    after: Math.max(lost ? left : cursor, older ? floor : 0),
    truncated: lost || older,
    installationId,
  }
}

async function readFacts(
  db: Db,
  { stream, maxAgeMs, view: { tenant } }: PlaceRequest,
  cursor: number,
): Promise<Facts> {
  const { streams, installation } = db.tables
  // for a tenant, only its own events: it must not learn about those of others
  const own = sql`${storedEvents(db)} ${tenant === null ? sql`` : sql`and e.tenant = ${tenant}::text`}`
  const ageMs = ageOf(maxAgeMs)
  const floor =
    ageMs === null
      ? sql`0`
      : sql`${qualified(db, 'offset_at')}(s.id, clock_timestamp() - ${ageMs}::double precision * interval '1 millisecond')`
  const [row] = await runQuery<{ facts: string }>(
    db,
    sql`select json_build_object('installationId', i.id, 'last', h.o_last, 'floor', f.floor, 'trimmed', s.trimmed_through,
        'now', (select coalesce(max(e."offset"), 0) from ${own} and e."offset" <= h.o_horizon),
        'next', (select min(e."offset") from ${own} and e."offset" > ${cursor}::bigint),
        'previous', (select coalesce(max(e."offset"), 0) from ${own} and e."offset" <= ${cursor}::bigint),
        'older', exists (select 1 from ${own} and e."offset" > ${cursor}::bigint and e."offset" <= f.floor))::text as facts
      from ${streams} s cross join ${installation} i cross join lateral ${qualified(db, 'horizon')}(s.id) h
      cross join lateral (select ${floor} as age_limit) a
      cross join lateral (select coalesce(max(e."offset"), 0) as floor from ${own} and e."offset" <= a.age_limit) f
      where s.name = ${stream}::text`,
  )
  if (row === undefined) throw new RpcError('NotFound', { kind: 'event' })
  return JSON.parse(row.facts) as Facts
}

function cursorOf(cursor: unknown): number | null {
  if (cursor === null || cursor === undefined) return null
  const number = typeof cursor === 'string' && /^\d{1,16}$/.test(cursor) ? Number(cursor) : Number.NaN
  if (!Number.isSafeInteger(number)) throw new RpcError('InvalidParams', { detail: 'cursor is not valid' })
  return number
}

/** A hundred years: Postgres can't represent times much earlier. */
const longestAgeMs = 3.2e12

function ageOf(ms: unknown): number | null {
  if (ms === null || ms === undefined) return null
  if (Number.isSafeInteger(ms) && (ms as number) >= 0) return Math.min(ms as number, longestAgeMs)
  throw new RpcError('InvalidParams', { detail: 'maxAgeMs must be a whole number, 0 or more' })
}
