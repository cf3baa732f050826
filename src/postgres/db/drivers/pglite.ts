import { PGlite } from '@electric-sql/pglite'
import { drizzle } from 'drizzle-orm/pglite'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { ofCreatePgliteDb } from '../../../base/errors/known-options.ts'
import { assertArguments } from '../../../base/errors/unknown-options.ts'
import { defaultSchema, defineTables } from '../../schema/tables.ts'
import { batchInTransaction } from '../batch.ts'
import { isInsideTransaction } from '../open-transaction.ts'
import type { Db, DrizzlePg } from '../port.ts'
import { createSettingsGuard, setUsualSettings, type SettingsGuard } from '../settings-guard.ts'
import { drizzleTransaction } from './drizzle-transaction.ts'
import { openPgliteSession } from './pglite-session.ts'
import { storeClosed } from './store-closed.ts'

/** How to create a PGlite, or use an existing one. */
export interface PgliteOptions {
  /**
   * The data folder; absent: in memory. If two processes use the same folder, rows are silently lost, so the caller
   * has to lock it.
   */
  dataDir?: string
  /** Your own PGlite. It stays open after `close`. */
  pglite?: PGlite
  /**
   * Your own Drizzle database with PGlite. It stays open after `close`. Transactions use it, so `tx` has your
   * schema, casing and logger.
   */
  drizzle?: DrizzlePg & { $client: PGlite }
  /** The Postgres schema for Millrace. Default: `millrace`. */
  schema?: string
  /** The environment of this process, which has to match a named database. Default: none, even if `MILLRACE_ENVIRONMENT` is set. */
  environment?: string | null
}

/**
 * Postgres inside the process, with a single session for everyone. During a transaction, all other calls wait until
 * it ends, so inside one, only use its own `tx`. A transaction that is still open 5 seconds after `close` is rolled
 * back and fails with STORE_CLOSED.
 *
 * @throws INVALID_SETTING if the schema's name is invalid
 */
export function createPgliteDb(options: PgliteOptions = {}): Db {
  assertArguments(ofCreatePgliteDb, [options])
  const { schema = defaultSchema, environment = null } = options
  const tables = defineTables(schema)
  const given = options.pglite ?? options.drizzle?.$client
  const pglite = given ?? new PGlite(options.dataDir)
  const state: PgliteState = { closing: undefined, sessions: new Set(), transactions: new Set() }
  const client = guard(pglite, state, () => isInsideTransaction(db), createSettingsGuard(schema))
  const db: DrizzlePg = drizzle({ client })
  const transaction: Db['transaction'] = (work) =>
    drizzleTransaction(options.drizzle ?? db, schema, (tx) =>
      work({ drizzle: tx, tables, schema, environment }),
    )
  return {
    driver: 'pglite',
    capabilities: { interactiveTx: true, listen: true, sessionLocks: true },
    drizzle: db,
    pool: { id: pglite, size: 1, hasOneSession: true },
    tables,
    schema,
    environment,
    transaction,
    batch: (work) => batchInTransaction(transaction, work),
    async connectDirect({ signal } = {}) {
      if (state.closing !== undefined) throw storeClosed()
      const session = await openPgliteSession(pglite, signal)
      state.sessions.add(session)
      session.onClose(() => state.sessions.delete(session))
      return session
    },
    close: () => (state.closing ??= close(pglite, state, given === undefined)),
  }
}

interface PgliteState {
  closing: Promise<void> | undefined
  sessions: Set<{ close(): Promise<void> }>
  /** Functions that end an open transaction, whatever its work is doing. */
  transactions: Set<(error: Error) => void>
}

/** How long open transactions have to finish. */
const closeMs = 5_000

/**
 * Sessions are only views of the single session, so they end with it. Waits for the open transaction, and never
 * leaves PGlite running, because the caller unlocks the folder after this.
 */
async function close(pglite: PGlite, state: PgliteState, owned: boolean): Promise<void> {
  const timer = setTimeout(() => {
    for (const end of state.transactions) end(storeClosed())
  }, closeMs)
  try {
    await Promise.all([...state.sessions].map((session) => session.close()))
    if (owned && !pglite.closed) await pglite.close()
  } finally {
    clearTimeout(timer)
  }
}

/** The result of a transaction's work, unless `close` ends it first; PGlite then rolls back. */
async function endable<T>({ transactions }: PgliteState, work: Promise<T>): Promise<T> {
  let end: (error: Error) => void = () => {}
  const ended = new Promise<never>((_, reject) => (end = reject))
  transactions.add(end)
  try {
    return await Promise.race([work, ended])
  } finally {
    transactions.delete(end)
  }
}

/**
 * Wraps the two functions that Drizzle calls. They fail after `close`, and inside a transaction, where they would
 * wait forever.
 */
function guard(pglite: PGlite, state: PgliteState, isInside: () => boolean, settings: SettingsGuard): PGlite {
  function open(): PGlite {
    if (state.closing !== undefined) throw storeClosed()
    if (isInside())
      throw new MillraceError(
        'TRANSACTION_UNSUPPORTED',
        'PGlite has a single session, which the open transaction is using: pass `{ tx }`, or call this before or after the transaction',
      )
    return pglite
  }
  const guarded: Pick<PGlite, 'query' | 'transaction'> = {
    query: <Row>(...[text, parameters, options]: Parameters<PGlite['query']>) =>
      settings(text, {
        alone: (sent) => open().query<Row>(sent, parameters, options),
        inTransaction: (sent) =>
          open().transaction(async (tx) => {
            await tx.exec(`set transaction isolation level read committed; ${setUsualSettings}`)
            return tx.query<Row>(sent, parameters, options)
          }),
      }),
    transaction: async (work) =>
      open().transaction(async (tx) => {
        // it may have waited for another one until now
        open()
        return endable(state, work(tx))
      }),
  }
  return guarded as PGlite
}
