import type { ConsumerPlace } from '../../base/api/reader.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { sql, type SQL } from 'drizzle-orm'
import { toNumber } from '../../postgres/db/decode.ts'
import { fixedStatement } from '../../postgres/db/fixed-statement.ts'
import { retryWhileLocked } from '../../postgres/db/lock-retry.ts'
import { lockTimeout } from '../../postgres/db/lock-timeout.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { qualified, queryJson, runQuery } from '../../postgres/db/run.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { assertLocalName, assertReadableName } from '../../base/names/names.ts'
import { readerOfRow } from './unread.ts'
import { isUsedBy } from './used-by-tenant.ts'

/** A consumer of a stream, by name. */
export interface ConsumerId {
  stream: string
  consumer: string
  /** The tenant it belongs to: a key that is bound to a tenant has its own namespace. Default: the operator. */
  tenant?: string | undefined
  /** @internal The caller may not move or delete a consumer of an app. */
  isRestricted?: boolean
}

/** The options of {@link saveOffset}. */
export interface SaveOptions extends TxOption {
  /**
   * The saved offset that you expect, which is 0 before the first save. If it differs, the call throws, and `tx` can
   * only roll back (S10). Default: no check.
   */
  from?: number | undefined
  /** @internal Called if Millrace runs the consumer, which then has work. Takes no extra statement. */
  onManaged?: () => unknown
  /** @internal Of the subscription that has yielded the event. */
  guard?: SeekGuard | undefined
}

/** Keeps a subscription's saves from undoing a seek back (S12). */
export interface SeekGuard {
  /** The last seek back that the subscription has obeyed; null: there was none. */
  readonly seekId: string | null
  /** Gets the consumer's last one, from a save. If that is another, the save has changed nothing. */
  notice(seekId: string | null): void
}

/** Where a consumer is. */
export interface SavedOffset {
  saved: number
  /** Its last seek back; null: there was none. */
  seekId: string | null
}

/**
 * The saved offset of a consumer; 0 if it never saved one, or if the stream doesn't exist.
 *
 * @throws INVALID_NAME
 */
export async function getOffset(db: Db, id: ConsumerId, options: TxOption = {}): Promise<number> {
  return (await findOffset(db, id, options))?.saved ?? 0
}

/** The same with its last seek back, and null if there is no such consumer. */
export async function findOffset(
  db: Db,
  id: ConsumerId,
  options: TxOption = {},
): Promise<SavedOffset | null> {
  assertConsumer(id)
  const on = executorFor(db, options)
  const [row] = await runQuery<{ saved: string; seek_id: string | null }>(
    on,
    offsetStatement(on, [id.stream, id.tenant ?? '', id.consumer]),
  )
  return row === undefined ? null : { saved: toNumber(row.saved), seekId: row.seek_id }
}

const offsetStatement = fixedStatement(
  (named) => `select o."offset"::text as saved, o.seek_id::text as seek_id
    from ${named('offsets')} o join ${named('streams')} s on s.id = o.stream_id
    where s.name = $1::text and o.tenant = $2::text and o.consumer = $3::text`,
)

/**
 * Reads a page after a consumer's saved offset, and says what the consumer has missed. Two statements, and a third if the page
 * doesn't begin with the event that was next: that may have been deleted in between.
 *
 * @throws INVALID_NAME
 */
export async function readAtOffset<Page extends { events: { offset: number }[] }>(
  db: Db,
  id: ConsumerId,
  read: (after: number) => Promise<Page>,
  options: TxOption = {},
): Promise<Page & ConsumerPlace> {
  assertConsumer(id)
  const on = executorFor(db, options)
  const { after, missed, first } = await readPlace(on, id, null)
  const page = await read(after)
  const isWhole = first === null || first === page.events[0]?.offset
  return { ...page, after, missed: isWhole ? missed : (await readPlace(on, id, after)).missed }
}

/** @param after null: the saved offset */
async function readPlace(
  on: Executor,
  id: ConsumerId,
  after: number | null,
): Promise<ConsumerPlace & { first: number | null }> {
  const { offsets, readerStates } = on.tables
  return queryJson<ConsumerPlace & { first: number | null }>(
    on,
    sql`select json_build_object('after', p.after, 'first', ${qualified(on, 'next_event')}(${streamIdOf(on, id)}, p.after),
        'missed', coalesce((select r.missed_lately from ${readerStates} r where ${isStateOf(on, id)} and r.missed_through > p.after), 0)
      )::text as place
      from (select coalesce(${after}::bigint, (select o."offset" from ${offsets} o where ${isRowOf(on, id)}), 0) as after offset 0) p`,
  )
}

/**
 * Deletes a consumer, so that retention no longer waits for it. A later save creates it again. Returns whether it existed. One
 * statement.
 *
 * @throws CONFLICT while an app declares it, INVALID_NAME
 */
export async function deleteConsumer(db: Db, id: ConsumerId, options: TxOption = {}): Promise<boolean> {
  const on = executorFor(db, options)
  assertConsumer(id)
  const { offsets, readerStates } = on.tables
  const rows = await retryWhileLocked(on, options, subjectOf(id), (timeoutMs) =>
    runQuery(
      on,
      sql`with deleted as (
            delete from ${offsets} o
            where ${isRowOf(on, id)} and ${lockTimeout(timeoutMs)} and ${mayWrite(on, id)}
            returning o.stream_id
          ), forgotten as (
            -- what it holds stays, for retention to release
            update ${readerStates} r set missed = 0, missed_lately = 0, missed_through = null, missed_at = null, incomplete_at = null,
              loss_reported_offset = null, loss_reported_at = null, stall_reported_offset = null
            where ${isStateOf(on, id)} and exists (select from deleted)
          )
          select ${qualified(on, 'wake_stream')}(d.stream_id)::text from deleted d`,
    ),
  )
  return rows.length > 0
}

/**
 * Saves the position of a consumer. A saved offset never goes back: saving a lower one changes nothing (S3). One
 * statement. Returns the saved offset.
 *
 * @throws CONFLICT, INVALID_NAME, INVALID_INPUT, NOT_FOUND (no such stream), OFFSET_AHEAD
 */
export async function saveOffset(
  db: Db,
  id: ConsumerId,
  offset: number,
  options: SaveOptions = {},
): Promise<number> {
  const { from } = options
  if (from === undefined) return writeOffset(db, id, offset, 'forward', options)
  const on = executorFor(db, options)
  assertConsumer(id)
  assertInteger(offset, 'offset', 0)
  assertInteger(from, 'from', 0)
  const [row] = await retryWhileLocked(on, options, subjectOf(id), (timeoutMs) =>
    runQuery<{ saved: string; batches: string | null }>(
      on,
      sql`select ${qualified(on, 'save_offset_from')}((select s.id from ${on.tables.streams} s where ${isStreamOf(on, id)}),
            ${id.tenant ?? ''}::text, ${id.consumer}::text, ${from}::bigint, ${offset}::bigint)::text as saved, ${batchesOf(on, id)}
          where ${lockTimeout(timeoutMs)} and ${mayWrite(on, id)}`,
    ),
  )
  if (row!.batches !== null) await options.onManaged?.()
  return toNumber(row!.saved)
}

/**
 * Moves a consumer to `through`, if its saved offset is between `after` and that. Returns the saved offset; null if there is no
 * such consumer, an app declares it, or a transaction has locked it. One statement, which never waits.
 */
export async function passEvents(
  db: Db,
  id: ConsumerId,
  after: number,
  through: number,
): Promise<number | null> {
  const { offsets } = db.tables
  const [row] = await runQuery<{ saved: string }>(
    db,
    sql`with locked as (
        select o."offset" from ${offsets} o where ${isRowOf(db, id)}
          and (o.batches is null or not exists (select from ${qualified(db, 'managed_consumer')}(o.stream_id, o.consumer)))
        for no key update skip locked
      ), moved as (
        update ${offsets} o set "offset" = ${through}::bigint, updated_at = clock_timestamp() from locked l
        where ${isRowOf(db, id)} and l."offset" >= ${after}::bigint and l."offset" < ${through}::bigint and ${mayWrite(db, id)}
        returning o."offset"
      )
      select coalesce((select m."offset" from moved m), l."offset")::text as saved from locked l`,
  )
  return row === undefined ? null : toNumber(row.saved)
}

/**
 * Moves a consumer to an offset, back or forward, and wakes its subscriptions (S12). This is the only way back.
 *
 * @throws INVALID_NAME, INVALID_INPUT, NOT_FOUND (no such stream), OFFSET_AHEAD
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
  options: SaveOptions,
): Promise<number> {
  const on = executorFor(db, options)
  assertConsumer(id)
  assertInteger(offset, 'offset', 0)
  const { guard } = options
  const change = direction === 'forward' ? forward(guard) : anywhere
  const seekId = guard === undefined ? sql`null` : sql`o.seek_id`
  const wake = direction === 'forward' ? sql`` : sql`, ${qualified(on, 'wake_stream')}(o.stream_id)::text`
  const [row] = await retryWhileLocked(on, options, subjectOf(id), (timeoutMs) =>
    runQuery<{ last: string; saved: string | null; seek_id: string | null; batches: string | null }>(
      on,
      sql`with target as (
        select s.id, ${qualified(on, 'last_offset')}() as last from ${on.tables.streams} s
        where ${isStreamOf(on, id)} and ${lockTimeout(timeoutMs)}
      ), saved as (
        insert into ${on.tables.offsets} as o (stream_id, tenant, consumer, "offset")
        select t.id, ${id.tenant ?? ''}::text, ${id.consumer}::text, ${offset}::bigint from target t
        where ${offset}::bigint <= t.last and ${mayWrite(on, id)}
        on conflict (stream_id, tenant, consumer) do update set ${change}, updated_at = clock_timestamp()
        returning o."offset", ${seekId}::text as seek_id${wake}
      )
      select t.last::text, s."offset"::text as saved, s.seek_id, ${batchesOf(on, id)} from target t left join saved s on true`,
    ),
  )
  if (row === undefined) throw new MillraceError('NOT_FOUND', `there is no stream "${id.stream}"`)
  guard?.notice(row.seek_id)
  if (row.batches !== null) await options.onManaged?.()
  if (row.saved !== null) return toNumber(row.saved)
  throw new MillraceError(
    'OFFSET_AHEAD',
    `offset ${offset} is beyond ${row.last}, the last one of this database`,
    { details: { field: 'offset', last: toNumber(row.last) } },
  )
}

/** The same for all writes that need the consumer's row. */
function subjectOf({ stream, consumer, tenant }: ConsumerId): Record<string, unknown> {
  return { stream, consumer, tenant }
}

/** How a save changes the row `o`. */
function forward(guard: SeekGuard | undefined): SQL {
  const higher = sql`greatest(o."offset", excluded."offset")`
  if (guard === undefined) return sql`"offset" = ${higher}`
  return sql`"offset" = case when o.seek_id is null or o.seek_id = ${guard.seekId}::text::uuid then ${higher} else o."offset" end`
}

/** How a seek does. */
const anywhere = sql`"offset" = excluded."offset",
  seek_id = case when excluded."offset" < o."offset" then gen_random_uuid() else o.seek_id end`

/** Raises an error if not. */
function mayWrite(on: Executor, id: ConsumerId): SQL {
  return id.isRestricted && id.tenant === undefined
    ? sql`${qualified(on, 'assert_unmanaged')}(${streamIdOf(on, id)}, ${id.consumer}::text)`
    : sql`true`
}

/** A column: null unless an app has declared the consumer. */
function batchesOf(on: Executor, id: ConsumerId): SQL {
  return sql`(select o.batches::text from ${on.tables.offsets} o where ${isRowOf(on, id)}) as batches`
}

/** Whether `s` is the consumer's stream, and exists for its tenant. */
function isStreamOf(on: Executor, { stream, tenant }: ConsumerId): SQL {
  return sql`s.name = ${stream}::text and ${tenant === undefined ? sql`true` : isUsedBy(on, tenant)}`
}

function streamIdOf(on: Executor, { stream }: ConsumerId): SQL {
  return sql`(select s.id from ${on.tables.streams} s where s.name = ${stream}::text)`
}

function isRowOf(on: Executor, id: ConsumerId): SQL {
  return sql`o.stream_id = ${streamIdOf(on, id)} and o.tenant = ${id.tenant ?? ''}::text and o.consumer = ${id.consumer}::text`
}

function isStateOf(on: Executor, id: ConsumerId): SQL {
  return sql`(${readerOfRow}) = (${streamIdOf(on, id)}, 'consumer'::text, ${id.tenant ?? ''}::text, ${id.consumer}::text)`
}

function assertConsumer(id: ConsumerId): void {
  assertReadableName('stream', id.stream)
  assertLocalName('consumer', id.consumer)
}
