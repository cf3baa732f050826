// A statement that waits for a lock keeps its connection, so a few calls for a key that an open transaction holds would
// fill the pool (D5). Instead, such a statement gives up after milliseconds, and the call waits here for its next try.
//
// In workerd, one request can't wait for another. So there, waiting calls only share plain data, and each has its own timer.
import { sql } from 'drizzle-orm'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { endsWithin } from '../../base/ports/deadline.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { sleep } from '../../base/ports/sleep.ts'
import { createSlots } from '../../base/ports/slots.ts'
import { createSystemPorts, systemClock } from '../../base/ports/system-ports.ts'
import { isLocked, type LockTimeout } from './lock-timeout.ts'
import type { Db, Executor, TxOption } from './port.ts'
import { runQuery } from './run.ts'
import { canShare } from './share-statement.ts'
import { lockNotAvailable } from './translate-error.ts'

type Write<T> = (timeoutMs: LockTimeout) => Promise<T>

/** What a call writes to. Calls with equal subjects need the same locks. The log shows all fields but `key`. */
interface Subject {
  key?: unknown
  [fact: string]: unknown
}

const retryTimeoutMs = 25
/** Far longer than workers make each other wait. */
const batchTimeoutMs = 250
const firstLongTryAfterMs = 250
const firstPauseMs = 10
const longestPauseMs = 1000
/** Between two retries of one {@link RetryBudget}. */
const retryGapMs = 250
/** While the database gives no answers, calls must fail together, and not a few at a time. */
const slotWaitMs = 5000
/** As long as any single statement may take. */
const longestWaitMs = 60_000
const warnAfterMs = 1000
/** A wait is logged again once no call has waited for this long. */
const quietMs = 10_000

/**
 * Limits the retries of the calls that have waited for about equally long, and so probably for the same transaction. A
 * thousand of them send no more statements than a few, and don't delay the retries of an older or a younger call.
 */
interface RetryBudget {
  nextAt: number
  /** Tries that needn't wait for `nextAt`. Each call that gets through lets two others try. */
  extra: number
}

/** The waiting calls for one subject. Only the oldest tries, so that older data never replaces newer. */
interface Line {
  /** Resolves when the last of them has ended. */
  ended?: Promise<void>
  /** The latest try has got its locks. */
  isMoving: boolean
}

/** The calls that wait on one database. */
interface Waits {
  /** Without the clock: the transaction ends in real time, also in a test that drives its own. */
  ports: Pick<Ports, 'log' | 'random'>
  /**
   * Keeps a burst of calls out of the pool's queue, so that other statements pass it, and its later calls get the short
   * timeout. Absent where calls can't wait for each other.
   */
  slots?: ReturnType<typeof createSlots> | undefined
  /** By subject. Absent like `slots`. */
  lines?: Map<string, Line> | undefined
  count: number
  /** Only one call at a time waits long on a connection. */
  longTryEndsAt: number
  /** By the logarithm of the time waited. */
  budgets: RetryBudget[]
  quietAt: number
  /** How long a call may wait in all; undefined: not asked yet. */
  limitMs?: number
}

const waitsByDatabase = new WeakMap<object, Waits>()

function waitsOf(db: Executor | Db): Waits {
  let waits = waitsByDatabase.get(db.drizzle)
  if (waits === undefined) {
    const pool = 'pool' in db ? db.pool : undefined
    // the transaction that holds the lock may have one of its connections, and other calls need one too
    const longTryEndsAt = pool !== undefined && pool.size < 3 ? Infinity : 0
    waits = { ports: createSystemPorts(), count: 0, longTryEndsAt, budgets: [], quietAt: 0 }
    if (pool !== undefined && canShare(db as Db)) {
      waits.slots = createSlots(2 * pool.size)
      waits.lines = new Map()
    }
    waitsByDatabase.set(db.drizzle, waits)
  }
  return waits
}

/** Says where to report that calls on this database wait for an open transaction. */
export function logLockWaits(db: Executor, ports: Waits['ports']): void {
  waitsOf(db).ports = ports
}

/**
 * Runs a write that may need a lock of somebody's open transaction, and repeats it until it gets that. With `{ tx }`, it
 * runs once, and waits on the transaction's own connection.
 *
 * @param write sends one statement, which applies the timeout as in lock-timeout.ts
 * @throws DATABASE_BUSY after a minute, or after the database's own `lock_timeout` or `statement_timeout`
 */
export async function retryWhileLocked<T>(
  db: Executor,
  options: TxOption | undefined,
  subject: Subject,
  write: Write<T>,
): Promise<T> {
  if (options?.tx !== undefined) return write(null)
  const waits = waitsOf(db)
  const name = JSON.stringify(subject)
  const line = waits.lines?.get(name)
  // without joining it, or the line of a busy key would never end
  if (line?.isMoving) await line.ended
  const first = await inSlot(waits, async () =>
    waits.lines?.has(name) ? undefined : attempt(write, firstTimeoutMs(waits.count)),
  )
  return first?.outcome ?? joinLine(db, subject, name, write)
}

function joinLine<T>(db: Executor, subject: Subject, name: string, write: Write<T>): Promise<T> {
  const waits = waitsOf(db)
  const line = waits.lines?.get(name) ?? { isMoving: false }
  const outcome = retry(db, subject, write, line, line.ended)
  const leave = (): void => {
    waits.count--
    if (line.ended === ended) waits.lines?.delete(name)
  }
  const ended = (line.ended = outcome.then(leave, leave))
  waits.lines?.set(name, line)
  waits.count++
  return outcome
}

/** Enough for several other calls with the same key to commit. The more calls wait already, the less likely is that the reason. */
function firstTimeoutMs(waiting: number): number {
  return Math.ceil(500 / (10 + waiting))
}

async function inSlot<T>({ slots }: Waits, work: () => Promise<T>): Promise<T> {
  let started: Promise<T> | undefined
  const start = (): Promise<T> => (started ??= work())
  if (slots !== undefined) await endsWithin(systemClock, slotWaitMs, slots(start))
  return start()
}

async function retry<T>(
  db: Executor,
  subject: Subject,
  write: Write<T>,
  line: Line,
  ahead: Promise<void> | undefined,
): Promise<T> {
  const waits = waitsOf(db)
  const startedAt = systemClock.now()
  if (ahead !== undefined) await endsWithin(systemClock, longestWaitMs, ahead)
  let longTryAfterMs = firstLongTryAfterMs
  for (let pauseMs = 0; ; pauseMs = Math.min(2 * pauseMs || firstPauseMs, longestPauseMs)) {
    if (pauseMs > 0) await sleep(systemClock, (pauseMs * (1 + waits.ports.random())) / 2)
    const waitedMs = systemClock.now() - startedAt
    if (waitedMs >= (waits.limitMs ?? longestWaitMs)) throw waitedTooLong(waitedMs)
    const budget = (waits.budgets[Math.floor(Math.log2(waitedMs + 1))] ??= { nextAt: 0, extra: 0 })
    if (!line.isMoving && !spend(budget)) continue
    const longMs = !line.isMoving && waitedMs >= longTryAfterMs ? startLongTry(waits, waitedMs) : undefined
    if (longMs !== undefined) longTryAfterMs = 4 * waitedMs
    const tried = await attempt(write, longMs ?? retryTimeoutMs)
    line.isMoving = tried !== undefined
    budget.extra = tried === undefined ? 0 : budget.extra + 2
    if (tried !== undefined) return tried.outcome
    waits.limitMs ??= await readLimitMs(db)
    if (systemClock.now() - startedAt >= warnAfterMs) warn(waits, subject)
  }
}

/**
 * A lock that passes from one transaction straight to the next is never free, so now and then a call has to queue for it in
 * Postgres. Returns for how long; undefined: no connection can be spared for that.
 */
function startLongTry(waits: Waits, waitedMs: number): number | undefined {
  const now = systemClock.now()
  if (now < waits.longTryEndsAt) return undefined
  const timeoutMs = Math.ceil(Math.min(waitedMs / 2, (waits.limitMs ?? longestWaitMs) - waitedMs))
  waits.longTryEndsAt = now + timeoutMs
  return timeoutMs
}

/** Undefined: the statement didn't get a lock, and has changed nothing. Otherwise, its result or its error. */
async function attempt<T>(write: Write<T>, timeoutMs: number): Promise<{ outcome: Promise<T> } | undefined> {
  const outcome = write(timeoutMs)
  return (await outcome.then(() => false, isLocked)) ? undefined : { outcome }
}

function spend(budget: RetryBudget): boolean {
  const now = systemClock.now()
  if (budget.extra > 0) budget.extra--
  else if (now >= budget.nextAt) budget.nextAt = now + retryGapMs
  else return false
  return true
}

/** A database or role that limits how long a statement waits also limits the call. */
async function readLimitMs(db: Executor): Promise<number> {
  const [row] = await runQuery<{ ms: number | null }>(
    db,
    sql`select min(nullif(s.setting::integer, 0)) as ms from pg_catalog.pg_settings s
      where s.name in ('lock_timeout'::text, 'statement_timeout'::text)`,
  )
  return Math.min(row?.ms ?? longestWaitMs, longestWaitMs)
}

function waitedTooLong(waitedMs: number): MillraceError {
  return new MillraceError(
    'DATABASE_BUSY',
    `the call waited ${waitedMs} ms for an open transaction, and changed nothing: \`millrace doctor\` names the transaction`,
    { details: { sqlState: lockNotAvailable } },
  )
}

function warn(waits: Waits, { key: _key, ...facts }: Subject): void {
  const now = systemClock.now()
  if (now >= waits.quietAt)
    waits.ports.log.warn(
      facts,
      'A call waits for an open transaction that has used the same key, run or name: `millrace doctor` names the transaction',
    )
  waits.quietAt = now + quietMs
}

/**
 * The timeout of a worker's statement for several runs. After it, each goes on alone with {@link retryAlone}. Null: requests
 * may be counted, as on Workers, so the statement waits.
 */
export function batchTimeoutOf(db: Db): LockTimeout {
  return canShare(db) ? batchTimeoutMs : null
}

/** Like {@link retryWhileLocked}, for a worker's statement about a message that an open transaction has signalled or cancelled. */
export function retryAlone<T>(db: Db, message: number, write: Write<T>): Promise<T> {
  return canShare(db) ? retryWhileLocked(db, undefined, { message }, write) : write(null)
}
