// Users' code in a transaction can make calls that would outlast its rollback, or repeat what a consumer has sent before.
// Such a call is refused, and fails the transaction even if its error is caught: otherwise the rows would commit without it.
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import type { Log } from '../../base/ports/ports.ts'
import { systemClock } from '../../base/ports/system-ports.ts'
import { enclosingTransactions, transactionCounts, type AppTransaction } from './adapters/app-transaction.ts'
import { isTransaction } from './adapters/clients.ts'
import { isHttpDatabase } from './adapters/http-database.ts'
import { callerScopes, keepCallers, type Loan } from './adapters/loan.ts'
import { isOtherDatabase } from './adapters/other-database.ts'
import type { UnsentWrite } from './adapters/unsent-writes.ts'
import { isKnownPool } from './client-internals.ts'
import { outsideTransactions } from './open-transaction.ts'
import type { Db, TxOption } from './port.ts'

/** A public call, as it is made. */
export interface GuardedCall {
  name: string
  options: TxOption | undefined
  /** It is a write that takes `{ tx }`. */
  needsTx: boolean
  /** A replay must not repeat it. */
  sends: boolean
  db(): Db
}

/** Which calls a transaction refuses. */
export interface Guard {
  db: Db
  /** Calls on another store are none of its business. */
  isForOneStore?: boolean
  /** It refuses all that sends, also with `{ tx }`. */
  refusesSends?: boolean | undefined
}

/** Each returns why a call is refused. */
const guards = new WeakMap<Loan, (call: GuardedCall) => MillraceError | undefined>()

/**
 * Branches of `Promise.all` go on after a rollback, and timers after a replay. They are refused for this long, and no longer,
 * because a connection or a loop that was started in the transaction keeps its context for good.
 */
const lingerMs = 10_000

/** Runs users' code that has borrowed a transaction, and checks its calls. */
export function guardWrites<T>(loan: Loan, guard: Guard, work: () => T): Promise<Awaited<T>> {
  let isRunning = true
  let isLingering = false
  guards.set(loan, (call) => {
    if (guard.refusesSends && call.sends && (isRunning || isLingering)) return sendsAgain(call.name)
    const mayRollBack = loan.outcome !== 'resolved' && (isRunning || isLingering || !loan.isClosed)
    return mayRollBack ? outsideOf(loan, guard, call) : undefined
  })
  function linger(): Promise<void> {
    isLingering = true
    return new Promise<void>((resolve) => {
      Object(systemClock.setTimeout(resolve, lingerMs)).unref?.()
    }).then(() => void (isLingering = false))
  }
  // after a timeout, `work` outlives its loan
  return keepCallers(async (): Promise<Awaited<T>> => {
    let mayCommit = false
    try {
      const result = await work()
      if (loan.unsent.size > 0) await refuseUnsent(loan)
      mayCommit = !loan.isClosed && loan.misuse === undefined
      return result
    } finally {
      isRunning = false
      if (!mayCommit || guard.refusesSends) void keepCallers(linger)
    }
  })
}

/** Fails a transaction in which a write was built, and never run. */
async function refuseUnsent(loan: Loan): Promise<void> {
  // a branch that nobody awaits may still get to it
  await (loan.callerScope ?? loan).idle()
  loan.misuse ??= neverRan([...loan.unsent])
}

/** The same for a transaction that the app has begun with Drizzle, and in which Millrace has written. */
export async function assertAllSent({ notes, outer }: AppTransaction): Promise<void> {
  // what a savepoint has built may still run after its release
  if (outer !== undefined || notes?.hasOurWrite !== true) return
  const built = [...notes.unsent]
  // `await` only starts a query in the next turn
  await Promise.resolve()
  const err = neverRan(built.filter((write) => notes.unsent.has(write)))
  if (err !== undefined) throw err
}

function neverRan(unsent: readonly UnsentWrite[]): MillraceError | undefined {
  const write = unsent.find(({ scope }) => !scope.isUndone())
  if (write === undefined) return undefined
  return refusal(
    `tx.${write.begunBy}`,
    'has built a query that never ran, so the transaction cannot commit: Drizzle only runs a query when you await it. Add the missing `await`, or build the query only where you run it',
  )
}

/** The answer to a call that a surrounding transaction refuses. Undefined: none does. */
export function refusedCall(call: GuardedCall, log: Log): Promise<never> | undefined {
  for (const { loan } of callerScopes()) {
    const err = guards.get(loan)?.(call)
    if (err === undefined) continue
    if (!isOpen(loan)) return refusedLate(err, log)
    loan.misuse ??= err
    return reported(err)
  }
  return transactionCounts.running > 0 ? refusedByApp(call) : undefined
}

/** The same for the transactions that the app has begun with Drizzle. */
function refusedByApp(call: GuardedCall): Promise<never> | undefined {
  const wouldHang = call.options?.tx === false && call.db().driver === 'pglite'
  if (!wouldHang && !lacksTx(call)) return undefined
  transactionCounts.quiet = 0
  for (const own of enclosingTransactions.get() ?? []) {
    if (!own.isRunning || isOtherDatabase(own.source, call.db())) continue
    const err = wouldHang ? lacksSession(call) : commitsAlone(call)
    own.misuse ??= err
    return reported(err)
  }
  return undefined
}

/** The answer to a call that comes after the end of its transaction. */
export function refusedLate(err: MillraceError, log: Log): Promise<never> {
  // a log that publishes would be refused in turn, without end
  outsideTransactions(() =>
    log.error({ err }, 'A call came after its transaction had ended, and was refused'),
  )
  return reported(err)
}

/** The error is reported elsewhere, so a call that nobody awaits needn't end the process. */
function reported(err: MillraceError): Promise<never> {
  const refused = Promise.reject(err)
  refused.catch(() => {})
  return refused
}

function isOpen(loan: Loan): boolean {
  return !loan.isClosed && loan.outcome === undefined
}

function outsideOf(loan: Loan, guard: Guard, call: GuardedCall): MillraceError | undefined {
  if (call.options?.tx === false) {
    const { pool } = guard.db
    if (!isOpen(loan) || pool?.hasOneSession !== true || pool.id !== call.db().pool?.id) return undefined
    return lacksSession(call)
  }
  if (!lacksTx(call) || (guard.isForOneStore && call.db().drizzle !== guard.db.drizzle)) return undefined
  return commitsAlone(call)
}

function lacksSession({ name }: GuardedCall): MillraceError {
  return new MillraceError(
    'TRANSACTION_UNSUPPORTED',
    `${name} can't use \`{ tx: false }\` on PGlite or a pool of one connection, because it needs a second one: call it before or after the transaction, or use a Postgres server with a larger pool`,
  )
}

function lacksTx({ needsTx, options }: GuardedCall): boolean {
  const tx = options?.tx
  return needsTx && tx !== false && (tx === undefined || isWholeDatabase(tx))
}

function commitsAlone({ name, options }: GuardedCall): MillraceError {
  const missing = isTransaction(options) ? 'must be passed in an object' : 'is missing'
  const problem = options?.tx === undefined ? missing : 'is the whole database'
  return refusal(
    'tx',
    `${problem}: inside a transaction, ${name} would commit on its own, even after a rollback. Pass the transaction's \`{ tx }\`. Only pass \`{ tx: false }\` if it has to survive a rollback`,
  )
}

/** Only where that is certain: an app's own client may pass its statements on to the current transaction. */
function isWholeDatabase(tx: object): boolean {
  return isHttpDatabase(tx) || isKnownPool(Object(tx).$client ?? tx)
}

/** For a consumer that replays events. @param what has been called or written */
export function sendsAgain(what: string): MillraceError {
  return refusal(
    'sendsInReplay',
    `is not set: in a rebuild or a replay, ${what} would take effect again. Skip that call if \`isReplay\` is true. To repeat it on purpose, give the consumer \`sendsInReplay: true\``,
  )
}

const refusals = new WeakSet<object>()

function refusal(field: string, problem: string): MillraceError {
  const error = invalidInput(field, problem)
  refusals.add(error)
  return error
}

/** Whether an error is a guard's, so that only a change of the code can end it. */
export function isGuardsRefusal(error: object): boolean {
  return refusals.has(error)
}
