import { invalidInput } from '../errors/millrace-error.ts'
import { isTransaction } from './adapters/clients.ts'
import type { DrizzlePg, TxOption } from './port.ts'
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

/** The part of `AsyncLocalStorage` that is needed. */
interface Context {
  run<T>(value: OpenTransaction, work: () => T): T
  getStore(): OpenTransaction | undefined
  disable?(): void
}

/** Created with the first transaction, because it slows down the process. Null: the runtime doesn't have it. */
let context: Context | null | undefined
/** How many transactions are open in this process. */
let running = 0

/** Looked up instead of imported, because bundles for browsers and edge runtimes can't import Node modules. */
function createContext(): Context | null {
  const runtime = globalThis as {
    process?: { getBuiltinModule?: (name: string) => { AsyncLocalStorage?: new () => Context } | undefined }
    AsyncLocalStorage?: new () => Context
  }
  const Storage =
    runtime.process?.getBuiltinModule?.('node:async_hooks')?.AsyncLocalStorage ?? runtime.AsyncLocalStorage
  return Storage === undefined ? null : new Storage()
}

/** Runs the work of a transaction, so that calls in it without `{ tx }` are detected, until it calls `allowAll`. */
export async function insideTransaction<T>(
  database: DrizzlePg,
  work: (allowAll: () => void) => Promise<T>,
): Promise<T> {
  context ??= createContext()
  if (context === null) return work(() => {})
  const mine: OpenTransaction = { database, open: true, outer: context.getStore() }
  running++
  try {
    return await context.run(mine, () => work(() => void (mine.open = false)))
  } finally {
    mine.open = false
    if (--running === 0) endContext(context)
  }
}

/** Before version 24, Node slows down every promise in the process while a context is in use. */
function endContext({ disable }: Context): void {
  try {
    disable?.call(context)
  } catch {
    // not every runtime supports this, and those that don't aren't slowed down
  }
}

/** Whether the caller runs inside an open transaction on this database. */
export function isInsideTransaction(database: DrizzlePg): boolean {
  for (let found = context?.getStore(); found !== undefined; found = found.outer)
    if (found.open && found.database === database) return true
  return false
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
    if (!isTransaction(options.tx))
      throw invalidInput(
        'tx',
        'must be a transaction of Drizzle, Prisma, Kysely, Knex, pg or postgres.js, or have `query(text, values)`',
      )
  } else if (isTransaction(options)) {
    throw invalidInput('tx', 'must be passed in an object: `{ tx }`')
  } else if (isInsideTransaction(database)) {
    throw invalidInput(
      'tx',
      'is missing: inside `transaction`, pass `{ tx }` to every call. To commit something on its own, call it before or after the transaction',
    )
  }
}
