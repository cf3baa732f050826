import type { SQL } from 'drizzle-orm'
import { arrayLiteral } from '../../postgres/db/array-literal.ts'
import { isHttpBatch } from '../../postgres/db/batch.ts'
import { wakeOrReturnId } from '../../postgres/db/burst-statements.ts'
import { writeAndWake, type BurstRow } from '../../postgres/db/burst-wakes.ts'
import { toNumber, toNumbers } from '../../postgres/db/decode.ts'
import { fixedStatement, type Value } from '../../postgres/db/fixed-statement.ts'
import { jsonList, splitJsonList } from '../../postgres/db/json-list.ts'
import { retryWhileLocked } from '../../postgres/db/lock-retry.ts'
import { withLockTimeoutText } from '../../postgres/db/lock-timeout.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { sha256Hex } from '../../postgres/db/sha256-hex.ts'
import { wakesAfterCommit } from '../../postgres/db/wake-after-commit.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import type { NewEvent } from './event.ts'

/** Options of publishEvents. */
export interface PublishOptions extends TxOption {
  /**
   * A repeat with the same key within 24 hours returns the first call's offsets and publishes nothing:
   * 1 to 256 characters, per stream.
   */
  idempotencyKey?: string
  /**
   * The W3C `traceparent` that events get as a header if they have none. Default: that of the active OpenTelemetry span, if
   * there is one.
   */
  traceparent?: string | undefined
}

/** What publishEvents returns. */
export interface Published {
  /** The offsets of the events, in the order given. */
  offsets: number[]
  /** The idempotency key was used before: these are the offsets of the first call. */
  replayed: boolean
  /** The stream's number in the database, which wakes use. */
  streamId: number
}

/**
 * Like publishEvents, but for events that were already checked, and always in its own statement.
 *
 * @param catalogue the version of the event types that the events were checked against; null: any
 * @returns null if that version is outdated: nothing was stored
 */
export async function appendEvents(
  db: Db,
  stream: string,
  events: readonly NewEvent[],
  catalogue: string | null,
  options: PublishOptions = {},
): Promise<Published | null> {
  const on = executorFor(db, options)
  const wakes = wakesAfterCommit(options.tx)
  const waking = wakes === undefined ? appendStatement : announcingStatement
  const inTransaction = options.tx && isHttpBatch(options.tx) ? batchStatement : waking
  const statement = options.tx === undefined ? publishStatement : inTransaction
  const values = await publishValues(stream, events, options.idempotencyKey)
  const all = [...values, catalogue]
  const run = (server?: string): Promise<AppendRow> =>
    appendRow(on, server === undefined ? statement(on, all) : burstStatement(on, [...all, server]))
  const row = await (statement === appendStatement
    ? writeAndWake(db, {
        tx: options.tx!,
        name: `s${stream}`,
        run,
        subjectOf: (added) => `s${added.o_stream_id}`,
      })
    : statement === publishStatement && options.idempotencyKey !== undefined
      ? retryWhileLocked(db, options, { stream, key: options.idempotencyKey }, (timeoutMs) =>
          appendRow(on, keyedStatement(on, [...all, String(timeoutMs)])),
        )
      : run())
  if (row.o_offsets === null) return null
  wakes?.streams.add(toNumber(row.o_stream_id))
  return { offsets: toNumbers(row.o_offsets), replayed: row.o_replayed, streamId: toNumber(row.o_stream_id) }
}

interface AppendRow extends BurstRow {
  o_stream_id: number
  o_offsets: unknown
  o_replayed: boolean
}

async function appendRow(on: Executor, statement: SQL): Promise<AppendRow> {
  const [row] = await runQuery<AppendRow>(on, statement)
  if (row === undefined) throw new Error('append returned no row')
  return row
}

const parameters = `$2::text::text[], ${splitJsonList('$3')}, ${splitJsonList('$4')}, ${splitJsonList('$5')},
  $6::text, $7::text`
const checked = `${splitJsonList('$8')}, $9::text`

const publishStatement = fixedStatement(
  (named) => `call ${named('publish')}($1::text, ${parameters}, null, null, null, ${checked})`,
)

/** The same with an idempotency key, which an open transaction may hold. */
const keyedStatement = fixedStatement(
  (named) =>
    `call ${named('publish')}(${withLockTimeoutText('$1::text', '$10')}, ${parameters}, null, null, null, ${checked})`,
)

/** The variant for a transaction. */
const appendStatement = fixedStatement((named) => appendIn(named, false))

/** The same, in a burst of transactions. */
const burstStatement = fixedStatement((named) =>
  appendIn(named, false, wakeOrReturnId(`${named('wake_stream')}(a.o_stream_id)`, '$10')),
)

/** The same, where the wake comes after the commit. */
const announcingStatement = fixedStatement((named) =>
  appendIn(named, false, `${named('announce_wake')}('stream', $1::text)`),
)

/**
 * The variant for a batch over HTTP. Nothing can react to its answer, so it fails where the others return null.
 */
const batchStatement = fixedStatement((named) => appendIn(named, true))

function appendIn(
  named: (name: string) => string,
  mustMatch: boolean,
  wake = `${named('wake_stream')}(a.o_stream_id)`,
): string {
  return `
    select a.o_stream_id, a.o_offsets, a.o_replayed, ${wake}
    from ${named('append')}($1::text, ${parameters}, ${checked}, ${mustMatch}) a`
}

async function publishValues(
  stream: string,
  events: readonly NewEvent[],
  idempotencyKey: string | undefined,
): Promise<Value[]> {
  const hash = idempotencyKey === undefined ? null : await contentHash(idempotencyKey, events)
  return [
    stream,
    arrayLiteral(events.map((event) => event.type)),
    jsonList(events.map((event) => event.key ?? null)),
    jsonList(events.map((event) => event.dataText)),
    jsonList(events.map((event) => (event.headers ? JSON.stringify(event.headers) : null))),
    idempotencyKey ?? null,
    hash,
    events.some((event) => event.tenant) ? jsonList(events.map((event) => event.tenant ?? null)) : null,
  ]
}

/**
 * SHA-256 of everything that identifies the publish, except for the trace: a retry may belong to another span.
 */
async function contentHash(key: string, events: readonly NewEvent[]): Promise<string> {
  if (key === '' || key.length > 256) throw invalidInput('Idempotency-Key', 'must be 1 to 256 characters')
  const content = JSON.stringify(
    events.map((event) => [
      event.type,
      event.key ?? null,
      event.dataText,
      withoutTrace(event.headers),
      event.tenant ?? null,
    ]),
  )
  return sha256Hex(content)
}

function withoutTrace(headers: NewEvent['headers']): object | null {
  if (headers?.traceparent === undefined) return headers ?? null
  const { traceparent: _, ...rest } = headers
  return Object.keys(rest).length === 0 ? null : rest
}
