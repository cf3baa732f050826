// Drizzle's `tx` still sends statements after its COMMIT or ROLLBACK. A write would then commit on its own, or in the transaction
// of the connection's next user. Neither `tx` nor the connection shows that, so we wrap `transaction` of Drizzle's classes.
// That also shows which calls are made inside a transaction without its `tx`.
import { drizzle } from 'drizzle-orm/pg-proxy'
import { sharedByCopies } from '../../../base/ports/shared-by-copies.ts'
import { assertAllSent } from '../guard-writes.ts'
import {
  enclosingTransactions,
  needsContext,
  transactionCounts,
  type AppTransaction,
} from './app-transaction.ts'
import { drizzleKind, hasMethod, isSingleUse, isTransaction, type Transaction } from './clients.ts'
import type { Foreign } from './foreign.ts'
import { lending, loanOf } from './lend.ts'
import { noteAppWrites } from './unsent-writes.ts'

const { transactions, wrapped } = sharedByCopies('drizzleTransactions', () => ({
  transactions: new WeakMap<object, AppTransaction>(),
  wrapped: new WeakSet<object>(),
}))

let isWatching = false

/** Watches the transactions that begin from now on, with any driver. */
export function watchDrizzle(): void {
  if (!isWatching) wrapClassesOf(drizzle(async () => ({ rows: [] })))
  isWatching = true
}

/** Whether a `tx` is that of a transaction or savepoint that the app has begun with Drizzle. */
export function isAppTransaction(tx: Transaction | false | undefined): boolean {
  return transactions.has(tx as object)
}

/** The transaction of a `tx`, and those around it. None for other clients, and for a `tx` that its loan watches. */
export function appTransactionsOf(tx: Transaction | false | undefined): AppTransaction[] {
  if (!tx || drizzleKind(tx) === '' || (lending.hasBegun && loanOf(tx) !== undefined)) return []
  const all: AppTransaction[] = []
  for (let one = transactions.get(tx); one !== undefined; one = one.outer) all.push(one)
  // the app has another copy of Drizzle, such as its CommonJS build
  if (all.length === 0 && isTransaction(tx) && isSingleUse(tx)) wrapClassesOf(tx)
  return all
}

/** Makes transactions wait for a write, in case its caller doesn't. */
export function finishBeforeEnd<T>(write: Promise<T>, around: readonly AppTransaction[]): Promise<T> {
  if (around.length === 0) return write
  around[0]!.notes!.hasOurWrite = true
  const watched: Promise<T> = write.finally(() => around.forEach(({ writes }) => writes.delete(watched)))
  for (const { writes } of around) writes.add(watched)
  return watched
}

function wrapClassesOf(database: object): void {
  for (
    let shared = Object.getPrototypeOf(database);
    shared !== null;
    shared = Object.getPrototypeOf(shared)
  ) {
    if (wrapped.has(shared)) return
    wrapped.add(shared)
    if (!Object.hasOwn(shared, 'transaction')) continue
    const { transaction } = shared
    shared.transaction = function (this: object, work: Work, ...rest: unknown[]): unknown {
      return transaction.call(this, (tx: Foreign) => runWatched(work, tx, this, rest[0]), ...rest)
    }
  }
}

type Work = (tx: object) => unknown

function runWatched(work: Work, tx: object, source: object, config: unknown): unknown {
  const own: AppTransaction = {
    source,
    outer: transactions.get(source),
    isRunning: true,
    hasEnded: false,
    writes: new Set(),
  }
  transactions.set(tx, own)
  noteAppWrites(tx, own)
  // each driver has its own method for savepoints
  wrapClassesOf(tx)
  transactionCounts.running++
  let returned: unknown
  function run(): Promise<unknown> {
    try {
      returned = work(tx)
    } catch (error) {
      returned = Promise.reject(error)
    }
    if (!Array.isArray(returned) || own.misuse !== undefined) return endAfter(returned, own)
    noteReturn(own)
    return Promise.resolve()
  }
  // a savepoint is in its transaction's context already, and no write could join a read-only transaction
  const isGuarded = !hasMethod(source, 'rollback') && Object(config).accessMode !== 'read only'
  const around = enclosingTransactions.get()?.filter(({ isRunning }) => isRunning) ?? []
  const ended = isGuarded && needsContext() ? enclosingTransactions.run([own, ...around], run) : run()
  // postgres.js runs a list of queries, but only one that is returned at once
  return Array.isArray(returned) && own.misuse === undefined ? returned : ended
}

function noteReturn(own: AppTransaction): void {
  own.isRunning = false
  transactionCounts.running--
}

async function endAfter(returned: unknown, own: AppTransaction): Promise<unknown> {
  let result: unknown
  let unfinished: Promise<unknown>[]
  try {
    result = await returned
  } finally {
    noteReturn(own)
    own.hasEnded = true
    unfinished = [...own.writes]
    if (unfinished.length > 0) await Promise.allSettled(unfinished)
  }
  // the rows must not commit without their event
  if (own.misuse !== undefined) throw own.misuse
  for (const write of unfinished) await write
  if (own.notes!.unsent.size > 0) await assertAllSent(own)
  // what a released savepoint writes still commits with its rows
  own.hasEnded = own.outer === undefined
  return result
}
