import { sql } from 'drizzle-orm'
import { assertInteger } from '../../base/errors/assert.ts'
import { arrayLiteral } from '../../postgres/db/array-literal.ts'
import { toNumber } from '../../postgres/db/decode.ts'
import { maxPageBytes } from '../../postgres/db/page-of.ts'
import { fixedStatement, type Value } from '../../postgres/db/fixed-statement.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { assertTenant } from '../../base/names/labels.ts'
import { assertReadableName } from '../../base/names/names.ts'
import { publishTime, type StoredEvent } from './event.ts'
import { splitTypes } from './type-filter.ts'

/** The maximum number of events in a page. */
export const maxPageEvents = 1000
export const defaultPageEvents = 100
/** How many events a filtered read checks before it returns what it has found. */
export const filterScanLimit = 10_000

/** The options of {@link readEvents}. */
export interface ReadRange {
  /** Read the events after this offset. 0 is the start of the stream. Default: 0. */
  after?: number
  /** The maximum number of events: 1 to 1000, default 100. With 0 or less, nothing is read. */
  limit?: number
  /** Only events of these types, or of patterns such as `order.*`. Default: all. */
  types?: readonly string[]
  /** Only the events of this tenant. Default: all. */
  tenant?: string
}

/** The result of {@link readEvents}. */
export interface EventPage {
  events: StoredEvent[]
  /** Pass this as `after` to continue. */
  next: number
  /**
   * Every publish up to here has committed or rolled back, and readers see nothing after it. Null if `limit` was 0
   * or less.
   */
  horizon: number | null
  /** There may be more right now; if false, wait for a wake. */
  more: boolean
  /**
   * There are committed events above the horizon, which an open transaction holds back. If it rolls back, nobody is
   * woken, so look again after a while.
   */
  held: boolean
  /** For reads of one tenant: the offset of its last event up to the horizon; 0: there is none. */
  last?: number
}

/**
 * Reads a stream after an offset, in order and never past the horizon. If you continue with `next`, you see every
 * committed event exactly once (S1). A stream that doesn't exist reads as empty. One round trip, one statement;
 * none if the limit is 0 or less (S5).
 *
 * @param options.maxBytes the page ends with the event that reaches this size
 * @throws INVALID_NAME, INVALID_INPUT, OFFSET_AHEAD if `after` is beyond the last offset of the database,
 *   ISOLATION_LEVEL if `{ tx }` uses a higher level than READ COMMITTED
 */
export async function readEvents(
  db: Db,
  stream: string,
  range: ReadRange = {},
  { maxBytes = maxPageBytes, ...options }: TxOption & { maxBytes?: number } = {},
): Promise<EventPage> {
  assertReadableName('stream', stream)
  const after = assertInteger(range.after ?? 0, 'after', 0)
  const limit = Math.min(assertLimit(range.limit ?? defaultPageEvents), maxPageEvents)
  const types = splitTypes(range.types)
  if (range.tenant !== undefined) assertTenant(range.tenant)
  if (limit <= 0) return { events: [], next: after, horizon: null, more: false, held: false }
  const on = executorFor(db, options)
  const values = [
    stream,
    after,
    limit,
    types.exact && arrayLiteral(types.exact),
    types.patterns && arrayLiteral(types.patterns),
    maxBytes,
    filterScanLimit,
  ]
  const read = () => readRows(on, values, range.tenant)
  let { rows, summary } = await read()
  if (after > toNumber(summary.o_offset) && options.tx === undefined) {
    // after a failover, the reader's offset may be right: then new offsets continue above it
    await runQuery(on, sql`select ${qualified(on, 'continue_offsets')}(false)::text`)
    ;({ rows, summary } = await read())
  }
  assertNotAhead(after, toNumber(summary.o_offset))
  return toPage(rows, JSON.parse(summary.o_data) as Summary, after)
}

async function readRows(on: Executor, values: Value[], tenant: string | undefined) {
  const statement =
    tenant === undefined ? readStatement(on, values) : readTenantStatement(on, [...values, tenant])
  const rows = await runQuery<EventRow>(on, statement)
  const summary = rows.pop()
  if (summary === undefined) throw new Error('read_events returned no summary')
  return { rows, summary }
}

const columns = 'o_offset, o_type, o_key, o_data, o_headers, o_published, o_tenant'
const parameters =
  '$1::text, $2::bigint, $3::integer, $4::text::text[], $5::text::text[], $6::bigint, $7::integer'

const readStatement = fixedStatement(
  (named) => `select ${columns} from ${named('read_events')}(${parameters})`,
)
const readTenantStatement = fixedStatement(
  (named) => `select ${columns} from ${named('read_tenant_events')}(${parameters}, $8::text)`,
)

/** A limit of 0 or less reads nothing (S5). */
function assertLimit(limit: number): number {
  if (typeof limit === 'number' && (limit <= 0 || Number.isInteger(limit))) return limit
  throw invalidInput('limit', 'must be a whole number')
}

/** @throws OFFSET_AHEAD */
export function assertNotAhead(after: number, lastNumber: number, field = 'after'): void {
  if (after <= lastNumber) return
  throw new MillraceError(
    'OFFSET_AHEAD',
    `${field}=${after} is beyond ${lastNumber}, the last offset of this database: this may be another database, or one that was restored to an earlier time`,
    { details: { field, last: lastNumber } },
  )
}

/** An event as `read_events` returns it, and queries that select the same columns. */
export interface EventRow {
  o_offset: unknown
  o_type: string
  o_key: string | null
  o_data: string
  o_headers: string | null
  /** Microseconds since 2000, in hex. */
  o_published: string
  o_tenant: string | null
}

/** The `o_data` of the last row. */
interface Summary {
  horizon: number
  through: number
  more: boolean
  held: boolean
  last?: number
}

/**
 * `next` is never higher than the offset of an existing event. After a database crash, an offset that was never
 * committed can be used again, and a reader that had continued after it would miss that event.
 */
function toPage(rows: EventRow[], { through, ...summary }: Summary, after: number): EventPage {
  const events = rows.map(toEvent)
  return { events, next: Math.max(after, events.at(-1)?.offset ?? 0, through), ...summary }
}

/** Converts all rows that `read_events` has returned. */
export function pageOfRows(rows: readonly EventRow[], after: number): EventPage {
  return toPage(rows.slice(0, -1), JSON.parse(rows.at(-1)!.o_data) as Summary, after)
}

/** Converts such a row. */
export function toEvent(row: EventRow): StoredEvent {
  const { publishedAt, publishedUs } = publishTime(row.o_published)
  return {
    offset: toNumber(row.o_offset),
    type: row.o_type,
    key: row.o_key,
    tenant: row.o_tenant,
    dataText: row.o_data,
    headers: row.o_headers === null ? null : parseHeaders(row.o_headers),
    publishedAt,
    publishedUs,
  }
}

const onlyChecked = /^\{"millrace-checked":"(\w+)"\}$/

/** Most events of an app only have this header, and `JSON.parse` takes almost as long for it as for their data. */
function parseHeaders(text: string): Record<string, string> {
  const stamp = onlyChecked.exec(text)?.[1]
  return stamp === undefined ? (JSON.parse(text) as Record<string, string>) : { 'millrace-checked': stamp }
}
