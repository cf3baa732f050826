import { inTransactionOf, type TransactionSource } from '../../postgres/db/adapters/in-transaction-of.ts'
import { isTransaction } from '../../postgres/db/adapters/clients.ts'
import { inStyleOf, isHttpDatabase, type BatchDatabase } from '../../postgres/db/adapters/http-database.ts'
import { driverPoolOf, poolOf } from '../../postgres/db/adapters/pool-of.ts'
import { isPrisma, prismaLimits } from '../../postgres/db/adapters/prisma-limits.ts'
import { isKnownPool } from '../../postgres/db/client-internals.ts'
import { translateRefusal } from '../../postgres/db/refused-connection.ts'
import { executorFor, type DrizzlePg, type TxOption } from '../../postgres/db/port.ts'
import { hasSameLogin } from '../../postgres/db/same-login.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { beginInWorkerd } from './begin-in-workerd.ts'
import { callLent } from './call-lent.ts'
import { giveUp } from './give-up.ts'
import type { JobCode, RunHost } from './job-code.ts'
import { isInTransaction, markTransaction, newMark } from './mark-transaction.ts'
import { explainRefusal } from './save-in-transaction.ts'
import { slotsOf, type Slots } from './slots.ts'
import type { StepParts, WorkPlan } from './plan.ts'
import type { StepAttempt } from './step-attempt.ts'
import type { Step, StepContext } from './step.ts'
import { endUnlessRolledBack } from './stop-transaction.ts'
import { watchTransaction } from './watch-transaction.ts'

/** A plan without its options. */
type Work = Omit<WorkPlan, 'options'>

interface Parts {
  code: Pick<JobCode, 'name' | 'ports' | 'transaction' | 'pool'>
  host: RunHost
  /** The first statement of `work` marks the transaction, and fails if there is none. */
  marksItself?: boolean
  /** It is a consumer's replay, which must not send again. */
  refusesSends?: boolean
}

/** Over HTTP, each transaction opens a connection. Steps take turns on those as on a pool: four at a time. */
const socketPoolSize = 5

/** The plan of `step.transaction`. @param client undefined: Millrace's own */
export function planTransaction(
  parts: Parts,
  client: TransactionSource | undefined,
  work: (tx: unknown, context: StepContext) => unknown,
): Work {
  if (isHttpDatabase(client)) return planOverHttp(parts, client, work)
  const source = client ?? parts.code
  const slots = slotsFor(parts, client) ?? slotsOf({ id: parts.host.db, size: socketPoolSize }, parts.host.db)
  const limits = isPrisma(source) ? prismaLimits(source) : []
  async function begin(inside: (tx: unknown) => Promise<unknown>): Promise<unknown> {
    let hasBegun = false
    const noted = (tx: unknown): Promise<unknown> => {
      hasBegun = true
      return inside(tx)
    }
    try {
      return await inTransactionOf(source, noted, ...limits)
    } catch (error) {
      throw hasBegun ? error : translateRefusal(error)
    }
  }
  return {
    kind: 'transaction',
    slots,
    work(attempt, checkpoint) {
      // otherwise, its locks would hold up readers, and the worker that takes over
      attempt.signal.addEventListener('abort', () => attempt.cutOff(attempt.signal.reason))
      async function inside(tx: unknown): Promise<unknown> {
        await prepare(parts, client, attempt, tx)
        attempt.hasBegun = true
        const result = await callLent(parts, attempt, tx, work)
        // last, because its lock keeps the lease from being renewed
        const saving = checkpoint(tx, result)
        await (client === undefined ? saving : saving.catch(explainOtherDatabase))
        return result
      }
      const open: typeof begin = hidesPool(parts, client)
        ? (given) => watchTransaction(parts.host.db, attempt, begin, given)
        : begin
      const transact: typeof begin = (given) => slots.transact(open, given, attempt)
      const mayBeStale = client !== undefined && globalThis.navigator?.userAgent === 'Cloudflare-Workers'
      const transaction = mayBeStale ? beginInWorkerd(attempt, transact, inside) : transact(inside)
      attempt.signal.addEventListener('abort', () => {
        void endUnlessRolledBack(parts.host.db, parts.code.ports.log, attempt, transaction)
      })
      return transaction.catch(explainIsolation)
    },
  }
}

/** For a `db` whose `transaction` only calls the function that it is given. */
export const noTransaction =
  'db has not begun a transaction: its `transaction(work)` has to send BEGIN, and give `work` that same connection'

/** Apps' own wrappers whose transactions are real. */
const proven = new WeakSet<object>()

/** Makes sure that `tx` is a transaction, and marks it. */
async function prepare(
  { host: { db }, marksItself }: Parts,
  client: TransactionSource | undefined,
  attempt: StepAttempt,
  tx: unknown,
): Promise<void> {
  if (attempt.isOver) throw attempt.signal.reason
  if (!isTransaction(tx))
    throw giveUp(
      "Millrace can't save the step in a transaction of db: pass an object whose `transaction(work)` calls `work` with a tx that has `query(text, values)`",
    )
  attempt.mark = await newMark(db, attempt.message)
  if (marksItself) return
  const on = executorFor(db, { tx } as TxOption)
  if (client !== undefined && !isTransaction(client) && !proven.has(client)) {
    if (!(await isInTransaction(on))) throw giveUp(noTransaction)
    proven.add(client)
  }
  if (attempt.mark !== undefined) await markTransaction(on, attempt.mark)
  if (attempt.isOver) throw attempt.signal.reason
}

/** Over HTTP, Drizzle has no transactions, so one of Millrace's stands in. */
function planOverHttp(
  parts: Parts,
  client: BatchDatabase,
  work: Parameters<typeof planTransaction>[2],
): Work {
  const plan = planTransaction(parts, undefined, (tx, context) =>
    work(inStyleOf(client, tx as DrizzlePg), context),
  )
  return {
    ...plan,
    async work(attempt, checkpoint) {
      if (await hasSameLogin(client, parts.host.db)) return plan.work(attempt, checkpoint)
      throw giveUp(
        'db has another database or role than Millrace, and its HTTP driver has no transactions of its own: give both the same address, or pass a database of drizzle-orm/neon-serverless',
      )
    },
  }
}

/** The plan of `step.batch`. */
export function planBatch(parts: StepParts, work: Parameters<Step['batch']>[1]): Work {
  const { code, host } = parts
  return {
    kind: 'batch',
    slots: slotsFor(parts, undefined),
    work: (attempt, checkpoint) =>
      code.batch((tx) => {
        attempt.hasBegun = true
        let writes = work(tx, attempt)
        const record = parts.unstored()
        if (record !== undefined) {
          const on = executorFor(host.db, { tx } as TxOption)
          writes = withLast(writes, () => record.saveIn(on).catch(explainRefusal), host)
        }
        return withLast(writes, () => checkpoint(tx).catch(explainRefusal), host)
      }),
  }
}

/** Only for libraries that we know: another one may send BEGIN as late as it likes. */
function hidesPool({ host: { db } }: Parts, client: TransactionSource | undefined): boolean {
  if (db.pool?.hasOneSession === true) return false
  if (client === undefined) return db.pool?.lacksSpare === true
  return isTransaction(client) && !isKnownPool(driverPoolOf(client))
}

/** Undefined over HTTP, where nothing holds a connection. */
function slotsFor({ code, host: { db } }: Parts, client: TransactionSource | undefined): Slots | undefined {
  if (db.pool?.hasOneSession === true) return slotsOf(db.pool, db)
  const pool = client === undefined ? (code.pool ?? db.pool) : poolOf(client)
  return pool && slotsOf(pool, db)
}

/**
 * Another database lacks Millrace's schema, or the run. Its own errors suggest a migration or a cancellation. If the run
 * has indeed gone on without this attempt, the failure isn't saved.
 */
function explainOtherDatabase(error: unknown): never {
  if (!isMillraceError(error)) throw error
  const lacksRun = error.code === 'CONFLICT' && error.details.sqlState === undefined
  if (!lacksRun && error.code !== 'NOT_MIGRATED') throw error
  throw giveUp(
    "db does not find this run. Unless the run was cancelled or continues elsewhere, db is a client of another database: connect it to Millrace's, which under testApp is at the address that test.listen() returns",
  )
}

function explainIsolation(error: unknown): never {
  if (!isMillraceError(error) || error.code !== 'ISOLATION_LEVEL') throw error
  throw giveUp(`${error.message}: move that call to a step of its own`)
}

/** Adds a write to a batch. Over HTTP, no write ends before all were created. */
function withLast(
  writes: readonly unknown[],
  last: () => Promise<void>,
  { db }: RunHost,
): readonly unknown[] {
  // the batch rejects it
  if (!Array.isArray(writes)) return writes
  const started = writes.map((write: unknown) => Promise.resolve(write))
  return [...started, Promise.all(db.capabilities.interactiveTx ? started : []).then(last)]
}
