import { invalidInput } from '../../base/errors/millrace-error.ts'
import { createAsyncContext } from '../../base/ports/async-context.ts'
import type { Log } from '../../base/ports/ports.ts'
import { enclosingTransactions, transactionCounts } from './adapters/app-transaction.ts'
import { assertTransaction, isTransaction } from './adapters/clients.ts'
import type { DrizzlePg, TxOption } from './port.ts'
import { withoutCallers } from './adapters/loan.ts'
import { outsideReplays } from './guard-repeats.ts'
import { assertPartOfBatch } from './part-of-batch.ts'

/** A transaction whose work is running. */
interface OpenTransaction {
  /** The database that calls without `{ tx }` would use. */
  database: DrizzlePg
  /** False when it has ended: code that was started in it and continues can use the database again. */
  open: boolean
  /** The surrounding transaction of another database, if any. */
  outer: OpenTransaction | undefined
}

/** `isBeside`: the caller is a call with `{ tx: false }`. */
const context = createAsyncContext<{ transaction: OpenTransaction; isBeside?: true }>()

/** Runs the work of a transaction, so that calls in it without `{ tx }` are detected. */
export async function insideTransaction<T>(database: DrizzlePg, work: () => Promise<T>): Promise<T> {
  const mine: OpenTransaction = { database, open: true, outer: context.get()?.transaction }
  try {
    return await context.run({ transaction: mine }, work)
  } finally {
    mine.open = false
  }
}

let callsBeside = 0

/** Whether an open transaction may be waiting for a call that needs another connection. */
export function hasCallsBeside(): boolean {
  return callsBeside > 0
}

/** Makes a call that is meant to commit on its own, whatever transaction its caller is in. */
export function besideTransaction<T>(call: () => Promise<T>): Promise<T> {
  const found = context.get()
  if (found === undefined && transactionCounts.running === 0) return call()
  callsBeside++
  const made = found === undefined ? call() : context.run({ ...found, isBeside: true }, call)
  return made.finally(() => callsBeside--)
}

/** Runs what only happens to start in a transaction, such as a worker or the app's log. Its calls aren't checked, and can't fail the transaction. */
export function outsideTransactions<T>(work: () => T): T {
  return context.exit(() => withoutCallers(() => enclosingTransactions.exit(() => outsideReplays(work))))
}

/** A log that may publish its lines, wherever they are written. */
export function logOutsideTransactions(log: Log): Log {
  const at = (level: keyof Log) => (facts: object, message: string) =>
    outsideTransactions(() => log[level](facts, message))
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') }
}

/** Whether the caller runs inside an open transaction on this database. */
export function isInsideTransaction(database: DrizzlePg): boolean {
  for (let found = context.get()?.transaction; found !== undefined; found = found.outer)
    if (found.open && found.database === database) return true
  return false
}

/** @throws INVALID_INPUT if a transaction stands in place of the options */
export function assertNoBareTx(options: TxOption | undefined): void {
  if (options !== undefined && isTransaction(options))
    throw invalidInput('tx', 'must be passed in an object: `{ tx }`')
}

/**
 * Throws for a call without `{ tx }` inside a batch or a transaction: it would commit on its own, even if the
 * transaction rolls back. Functions that may wait for others before they use the database have to call this first.
 *
 * @throws INVALID_INPUT
 */
export function assertJoined(database: DrizzlePg, options: TxOption | undefined): void {
  assertPartOfBatch(options)
  if (options?.tx !== undefined) {
    assertTransaction(options.tx)
    return
  }
  assertNoBareTx(options)
  if (isInsideTransaction(database) && !context.get()?.isBeside) {
    throw invalidInput(
      'tx',
      'is missing: inside `transaction`, pass `{ tx }` to every call. To make one on its own, pass `{ tx: false }`. If it takes no `tx`, call it before or after the transaction',
    )
  }
}
