// The statements of a consumer that Millrace runs.
import {
  filterScanLimit,
  pageOfRows,
  type EventPage,
  type EventRow,
} from '../../events/streams/read-events.ts'
import { fixedStatement, type FixedStatement } from '../../postgres/db/fixed-statement.ts'
import { maxPageBytes } from '../../postgres/db/page-of.ts'
import type { Db, Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { withEscapes } from '../../postgres/db/with-escapes.ts'
import type { Held } from '../queues/message.ts'
import { cleanText } from '../queues/settle-messages.ts'
import type { Learnt } from './pace.ts'

/** A consumer, as its code declares it. */
export interface ConsumerNames {
  name: string
  job: string
  /** A checksum of the events that it wants. */
  selection: string
}

/** What a consumer's attempts pass on to each other. */
export interface Memory {
  /** Not `pace`: an earlier release may have stored other figures under that name. */
  timing?: Learnt
}

/** Where a consumer was when its batch was read: see drizzle/functions/jobs/read_batch.sql. */
export interface Place {
  streamId: number
  after: number
  /** No further message will come for the events up to this offset. */
  wokenThrough: number
  rebuild: number | null
  /** Not null: the batch is a reset. */
  dueRebuild: number | null
  /** False: the current deployment wants other events than this code. */
  isOwn: boolean
  /** Events up to this offset are a replay. */
  appliedThrough: number
  memory: Memory
  hasFailure: boolean
  /** See drizzle/functions/base/server_run.sql. */
  server: string
}

/** What one transaction has to do. */
export interface Batch extends Pick<EventPage, 'events' | 'next' | 'more' | 'held'> {
  place: Place
}

const read = fixedStatement(
  (named) =>
    `select * from ${named('read_batch')}($1::text, $2::text, $3::integer, $4::bigint, $5::integer, $6::boolean)`,
)

/**
 * Undefined: the consumer is no longer declared. One statement.
 *
 * @param previous the last batch of this attempt
 */
export async function readBatch(
  db: Db,
  names: ConsumerNames,
  limit: number,
  previous: Batch | undefined,
): Promise<Batch | undefined> {
  // where most events are wanted, a long search for them would be a third of the read's time
  const scanLimit = previous?.events.length === limit ? 2 * limit : filterScanLimit
  const values = [names.job, names.selection, limit, maxPageBytes, scanLimit, String(previous === undefined)]
  const [first, ...rows] = await runQuery<EventRow>(db, read(db, values))
  if (first === undefined) return undefined
  const place = JSON.parse(first.o_data) as Place
  if (rows.length === 0) return { place, events: [], next: 0, more: true, held: false }
  const { events, next, more, held } = pageOfRows(rows, place.after)
  return { place, events: events.filter(({ dataText }) => dataText !== null), next, more, held }
}

/** Whether the consumer has applied a batch's events before. */
export function isReplay({ place, events: [first] }: Batch): boolean {
  return first !== undefined && first.offset <= place.appliedThrough
}

/** The beginning of a batch: at most `size` events, which are all a replay or all new. */
export function firstOf(batch: Batch, size: number): Batch {
  const through = isReplay(batch) ? batch.place.appliedThrough : Infinity
  const events = batch.events.filter(({ offset }, index) => index < size && offset <= through)
  if (events.length === batch.events.length) return batch
  return { ...batch, events, next: events.at(-1)!.offset, more: true }
}

const taking = (name: string): FixedStatement =>
  fixedStatement(
    (named) => `select 1 as taken where ${named(name)}($1::text, $2::text::json, $3::bigint, $4::text)`,
  )
const take = taking('take_batch')
const begin = taking('begin_batch')
const end = fixedStatement(() => 'close millrace_batch')

/** Moves the consumer past a batch that has nothing for its handler, unless that is out of date. One statement. */
export async function passBatch(db: Db, name: string, { place, next }: Batch): Promise<boolean> {
  return (await runQuery(db, take(db, [name, JSON.stringify(place), next, null]))).length > 0
}

/**
 * Locks the consumer, and moves it past the batch. The transaction can't commit before {@link endBatch}. False: the batch is out
 * of date. One statement.
 *
 * @param mark of the transaction: see `newMark`
 */
export async function beginBatch(
  tx: Executor,
  name: string,
  { place, next }: Batch,
  mark: string | undefined,
): Promise<boolean> {
  return (await runQuery(tx, begin(tx, [name, JSON.stringify(place), next, mark ?? null]))).length > 0
}

/** Fails unless this is the transaction of {@link beginBatch}, and it can commit. One statement. */
export async function endBatch(tx: Executor): Promise<void> {
  await runQuery(tx, end(tx, []))
}

const remembering = fixedStatement(
  (named) => `select ${named('remember_for_consumer')}($1::integer, $2::text, $3::text::jsonb)::text`,
)

/** Adds to the consumer's memory. One statement. */
export async function remember(db: Db, job: string, { streamId }: Place, memory: Memory): Promise<void> {
  await runQuery(db, remembering(db, [streamId, job, JSON.stringify(memory)]))
}

/** Why a consumer doesn't get on. */
export interface BatchFailure {
  /** Null: no event is at fault. */
  offset: number | null
  error: string
  /** It ends the message's attempt. Otherwise, it is that of the previous attempt. */
  isOver: boolean
  /** Default: the message's backoff. */
  delayMs?: number | undefined
}

const note = fixedStatement(
  (named) => `select 1 as noted where ${named('note_batch')}($1::text, $2::bigint, $3::uuid, $4::text::json,
    $5::text::jsonb, $6::integer, $7::boolean, $8::bigint)`,
)

/** Stores a failure, or without one, that the consumer gets on again. False: that is out of date. One statement. */
export async function noteBatch(
  db: Db,
  { job, maxAttempts }: { job: string; maxAttempts: number | null },
  { id, lease }: Held,
  place: Place,
  failure?: BatchFailure,
): Promise<boolean> {
  const rows = await withEscapes((escape) => {
    const stored =
      failure && JSON.stringify({ offset: failure.offset, error: cleanText(failure.error, escape) })
    const values = [stored ?? null, maxAttempts, String(failure?.isOver === true), failure?.delayMs ?? null]
    return runQuery(db, note(db, [job, id, lease, JSON.stringify(place), ...values]))
  })
  return rows.length > 0
}
