import { sql, type SQL } from 'drizzle-orm'
import type { Erasure, EventErasure } from '../../base/api/tenant.ts'
import { isInsideTransaction } from '../../postgres/db/open-transaction.ts'
import { assertPartOfBatch } from '../../postgres/db/part-of-batch.ts'
import { toNumber } from '../../postgres/db/decode.ts'
import { belongsToEnvironment } from '../../postgres/db/environment.ts'
import type { Db, TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { assertReadableName } from '../../base/names/names.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { sleep } from '../../base/ports/sleep.ts'
import { takeTurns } from '../../base/ports/take-turns.ts'
import { assertTenant } from '../../base/names/labels.ts'
import { awaitQuiet } from '../../webhooks/registry/await-quiet.ts'
import { checkName, checkTenant } from './unknown-names.ts'

/** How many rows of each kind a statement deletes, so that none holds locks for long. */
const stepRows = 1_000
export const maxErasedEvents = 1_000
/** The longest time that a request should wait. */
const defaultBudgetMs = 10_000
/** Most open publishes have just started. */
const undecidedMs = 50

/** Options of {@link eraseTenant}. */
export interface EraseOptions {
  clock: Clock
  /**
   * The time limit of this call. After it, `done` is false, and housekeeping or the next call does the rest. Default:
   * 10,000.
   */
  budgetMs?: number
  /** Stops the call early. */
  signal?: AbortSignal
}

/**
 * Erases a tenant for good, in small steps: its webhooks with their secrets and deliveries, its keys, its events in
 * all streams, and everything stored about them. Other readers and deliveries aren't affected. Anything that is
 * published or created for it afterwards starts anew. You can stop and repeat this at any time.
 *
 * @throws INVALID_INPUT
 */
export async function eraseTenant(db: Db, tenant: string, options: EraseOptions): Promise<Erasure> {
  assertTenant(tenant)
  const begin = sql`select ${qualified(db, 'begin_tenant_erasure')}(${tenant}::text) as o_delivering, 0 as o_events`
  assertOnItsOwn(db, 'a tenant')
  const check = await checkTenant(db, tenant)
  const erased = await erase(db, { begin, step: () => eraseStep(db, tenant) }, options)
  // an open transaction may have committed its first event meanwhile
  return erased.events === 0 ? { ...erased, ...check } : erased
}

/**
 * Erases single events for good, as {@link eraseTenant} erases those of a tenant. They may have expired already.
 *
 * @throws INVALID_NAME, INVALID_INPUT, NOT_FOUND (no such stream)
 */
export async function eraseEvents(
  db: Db,
  { stream, offsets }: { stream: string; offsets: readonly number[] },
  options: EraseOptions,
): Promise<EventErasure> {
  assertReadableName('stream', stream)
  if ((options as TxOption).tx !== undefined) throw inTransaction('events')
  if (!Array.isArray(offsets) || offsets.length > maxErasedEvents)
    throw invalidInput('offsets', `must be an array of at most ${maxErasedEvents} offsets`)
  for (const [index, offset] of offsets.entries()) assertInteger(offset, `offsets[${index}]`, 1)
  const begin = sql`select * from ${qualified(db, 'begin_event_erasure')}(${stream}::text, ${`{${offsets.join()}}`}::text::bigint[])`
  async function step(): Promise<Step> {
    const swept = await sweep(db)
    const done = !(await erasesEvents(db))
    return { done, isIdle: !done && swept === 0, events: 0, webhooks: 0 }
  }
  assertOnItsOwn(db, 'events')
  const { done, events } = await erase(db, { begin, step }, options)
  // offsets come from a stream, and no stream is ever deleted
  if (events === 0 && offsets.length > 0 && (await checkName(db, 'stream', stream)).warning)
    throw new MillraceError(
      'NOT_FOUND',
      `there is no stream "${stream}", so nothing was erased: check the name`,
    )
  return { done, events }
}

/** What an erasure is about. */
interface Selection {
  /** A query for the webhooks that have to learn of it (`o_delivering`), and the number of events that it deletes (`o_events`). */
  begin: SQL
  step(): Promise<Step>
}

/** `isIdle`: it found nothing to erase, but has to wait for an open transaction. */
type Step = Erasure & { isIdle: boolean }

function assertOnItsOwn(db: Db, what: string): void {
  assertPartOfBatch(undefined)
  // the steps commit on their own, and would wait forever for rows that the transaction has locked
  if (isInsideTransaction(db.drizzle)) throw inTransaction(what)
}

async function erase(db: Db, selection: Selection, options: EraseOptions): Promise<Erasure> {
  const { clock, budgetMs = defaultBudgetMs, signal } = options
  const endAt = clock.now() + budgetMs
  const [row] = await runQuery<{ delivering: string | null; events: string | null }>(
    db,
    sql`select array_to_json(b.o_delivering)::text as delivering, b.o_events::text as events from (${selection.begin}) b`,
  )
  const delivering = JSON.parse(row?.delivering ?? '[]') as string[]
  await Promise.all(delivering.map((id) => awaitQuiet(db, id, clock)))
  const erased: Erasure = { done: false, events: toNumber(row?.events ?? 0), webhooks: 0 }
  while (!erased.done && signal?.aborted !== true && clock.now() < endAt) {
    const step = await selection.step()
    erased.events += step.events
    erased.webhooks += step.webhooks
    erased.done = step.done
    if (step.isIdle) await sleep(clock, undecidedMs, signal)
  }
  return erased
}

function inTransaction(what: string): MillraceError {
  return invalidInput('tx', `cannot erase ${what}: call \`erase\` after the transaction`)
}

async function eraseStep(db: Db, tenant: string): Promise<Step> {
  const [row] = await runQuery<{ o_events: string; o_webhooks: string; o_done: boolean; o_idle: boolean }>(
    db,
    sql`select o_events::text, o_webhooks::text, o_done, o_idle
      from ${qualified(db, 'erase_tenant')}(${tenant}::text, ${stepRows}::integer)`,
  )
  if (row === undefined) throw new Error('a step of an erasure returned no row')
  const { o_done: done, o_idle: isIdle } = row
  return { done, isIdle, events: toNumber(row.o_events), webhooks: toNumber(row.o_webhooks) }
}

/** The result of {@link runErasures}. */
export interface ErasureReport {
  /** Events that were erased or checked. */
  erased: number
  /** Milliseconds until there is more to do; null: nothing is left. */
  nextDueInMs: number | null
}

/** How long to wait before checking an erasure again that waits for an open transaction. */
const waitingMs = 60_000

/**
 * Continues erasures that were started and not finished, and deletes records that were written about erased events
 * while they were being sent. Several workers can run it at once. It deletes nothing in a database of another
 * environment (W7). If there is nothing to do, it is one statement.
 *
 * @param isOver called before each step: if it returns true, the next run continues
 */
export async function runErasures(db: Db, isOver: () => boolean): Promise<ErasureReport> {
  const report: ErasureReport = { erased: 0, nextDueInMs: null }
  const begun = await readBegun(db)
  const turns = begun.tenants.map((tenant) => async () => {
    const { events, done, isIdle } = await eraseStep(db, tenant)
    report.erased += events
    return !done && !isIdle
  })
  if (begun.sweepInMs !== null && begun.sweepInMs <= 0)
    turns.push(async () => {
      const swept = await sweep(db)
      report.erased += swept
      return swept >= stepRows || (swept > 0 && (await erasesEvents(db)))
    })
  await takeTurns(turns, () => !isOver())
  if (begun.tenants.length === 0 && begun.sweepInMs === null) return report
  if (isOver()) return { ...report, nextDueInMs: 0 }
  const left = await readBegun(db)
  const dueInMs = Math.min(left.tenants.length > 0 ? waitingMs : Infinity, left.sweepInMs ?? Infinity)
  return { ...report, nextDueInMs: dueInMs === Infinity ? null : Math.max(0, dueInMs) }
}

/** The tenants that are being erased, at most 100, and when there are records to delete. */
async function readBegun(db: Db): Promise<{ tenants: string[]; sweepInMs: number | null }> {
  const { tenants, erasedEvents } = db.tables
  const [row] = await runQuery<{ begun: string }>(
    db,
    sql`select json_build_object(
        'tenants', (select coalesce(json_agg(b.name), '[]') from (
          select t.name from ${tenants} t where t.erasing_since is not null order by t.erasing_since limit (select 100)) b),
        'sweepInMs', (
          select ceil(extract(epoch from min(e.due_at) - clock_timestamp()) * 1000.0) from ${erasedEvents} e)
      )::text as begun where ${belongsToEnvironment(db)}`,
  )
  return row === undefined
    ? { tenants: [], sweepInMs: null }
    : (JSON.parse(row.begun) as { tenants: string[]; sweepInMs: number | null })
}

async function sweep(db: Db): Promise<number> {
  const [row] = await runQuery<{ swept: string }>(
    db,
    sql`select ${qualified(db, 'sweep_erased')}(${stepRows}::integer)::text as swept`,
  )
  return toNumber(row?.swept)
}

/** Whether an erasure of single events is under way. */
async function erasesEvents(db: Db): Promise<boolean> {
  const [row] = await runQuery<{ erases: boolean | null }>(
    db,
    sql`select min(e.due_at) = 'epoch'::timestamptz as erases from ${db.tables.erasedEvents} e`,
  )
  return row?.erases === true
}

/** An SQL condition: whether {@link runErasures} would do something. */
export function erasuresAreDue(db: Db): SQL<boolean> {
  const { tenants, erasedEvents } = db.tables
  return sql`((select min(t.erasing_since) from ${tenants} t) is not null
    or coalesce((select min(e.due_at) from ${erasedEvents} e) <= now(), false))`
}
