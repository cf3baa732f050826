import { assertInteger } from '../../base/errors/assert.ts'
import { and, eq, sql } from 'drizzle-orm'
import { toNumber } from '../../postgres/db/decode.ts'
import { retryWhileLocked } from '../../postgres/db/lock-retry.ts'
import { lockTimeout } from '../../postgres/db/lock-timeout.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery, translated } from '../../postgres/db/run.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { assertLocalName, assertReadableName } from '../../base/names/names.ts'
import { isUsedBy } from './used-by-tenant.ts'

/** A consumer of a stream, by name. */
export interface ConsumerId {
  stream: string
  consumer: string
  /** The tenant it belongs to: a key that is bound to a tenant has its own namespace. Default: the operator. */
  tenant?: string | undefined
}

/**
 * The saved offset of a consumer; 0 if it never saved one, or if the stream doesn't exist.
 *
 * @throws INVALID_NAME
 */
export async function getOffset(db: Db, id: ConsumerId, options: TxOption = {}): Promise<number> {
  assertConsumer(id)
  const on = executorFor(db, options)
  const { streams, offsets } = on.tables
  const [row] = await translated(
    on.drizzle
      .select({ offset: offsets.offset })
      .from(offsets)
      .innerJoin(streams, eq(streams.id, offsets.streamId))
      .where(
        and(
          eq(streams.name, id.stream),
          eq(offsets.tenant, id.tenant ?? ''),
          eq(offsets.consumer, id.consumer),
        ),
      ),
  )
  return row === undefined ? 0 : row.offset
}

/**
 * Saves the position of a consumer. A saved offset never goes back: saving a lower one changes nothing (S3). One
 * statement. Returns the saved offset.
 *
 * @throws INVALID_NAME, INVALID_INPUT, NOT_FOUND (no such stream), OFFSET_AHEAD, TENANT_MOVING, TENANT_ELSEWHERE
 */
export async function saveOffset(
  db: Db,
  id: ConsumerId,
  offset: number,
  options: TxOption = {},
): Promise<number> {
  return writeOffset(db, id, offset, 'forward', options)
}

/**
 * Moves a consumer to an offset, back or forward. This is the only way back.
 *
 * @throws INVALID_NAME, INVALID_INPUT, NOT_FOUND (no such stream), OFFSET_AHEAD, TENANT_MOVING, TENANT_ELSEWHERE
 */
export async function seekOffset(
  db: Db,
  id: ConsumerId,
  offset: number,
  options: TxOption = {},
): Promise<number> {
  return writeOffset(db, id, offset, 'anywhere', options)
}

async function writeOffset(
  db: Db,
  id: ConsumerId,
  offset: number,
  direction: 'forward' | 'anywhere',
  options: TxOption,
): Promise<number> {
  const on = executorFor(db, options)
  assertConsumer(id)
  assertInteger(offset, 'offset', 0)
  const kept = direction === 'forward' ? sql`greatest(o."offset", excluded."offset")` : sql`excluded."offset"`
  const isResident =
    id.tenant === undefined ? sql`true` : sql`${qualified(on, 'hold_resident')}(${id.tenant}::text)`
  const [row] = await retryWhileLocked(
    on,
    options,
    { stream: id.stream, consumer: id.consumer, tenant: id.tenant },
    (timeoutMs) =>
      runQuery<{ last: string; found: boolean; saved: string | null }>(
        on,
        sql`with target as (
        select s.id, ${qualified(on, 'last_offset')}() as last from ${on.tables.streams} s
        where s.name = ${id.stream} and ${id.tenant === undefined ? sql`true` : isUsedBy(on, id.tenant)}
          and ${lockTimeout(timeoutMs)}
      ), saved as (
        insert into ${on.tables.offsets} as o (stream_id, tenant, consumer, "offset")
        select t.id, ${id.tenant ?? ''}::text, ${id.consumer}::text, ${offset}::bigint from target t
        where ${offset}::bigint <= t.last and ${isResident}
        on conflict (stream_id, tenant, consumer) do update set "offset" = ${kept}, updated_at = clock_timestamp()
        returning o."offset"
      )
      select t.last::text, true as found, (select "offset"::text from saved) as saved from target t`,
      ),
  )
  if (row === undefined) throw new MillraceError('NOT_FOUND', `there is no stream "${id.stream}"`)
  if (row.saved !== null) return toNumber(row.saved)
  throw new MillraceError(
    'OFFSET_AHEAD',
    `offset ${offset} is beyond ${row.last}, the last one of this database`,
    { details: { field: 'offset', last: toNumber(row.last) } },
  )
}

function assertConsumer(id: ConsumerId): void {
  assertReadableName('stream', id.stream)
  assertLocalName('consumer', id.consumer)
}
