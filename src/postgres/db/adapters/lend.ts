import { sqlStateOf } from '../sql-state.ts'
import { transactionEnded } from '../transaction-ended.ts'
import { causes, translateError } from '../translate-error.ts'
import { enclosingTransactions } from './app-transaction.ts'
import { senderOf, type Transaction } from './clients.ts'
import { aborted, Loan, runAs, swallowedError, type Owner } from './loan.ts'
import { Scope } from './scope.ts'
import { throughLoan } from './through-loan.ts'

const scopes = new WeakMap<object, Scope>()

/** A process that only publishes and sends never lends a transaction, so its calls skip the checks for that. */
export const lending = { hasBegun: false }

/** The scope of a `tx` that {@link lend} has handed out, or of one in its style. */
export function scopeOf(tx: unknown): Scope | undefined {
  return scopes.get(keyOf(tx))
}

/** The loan of such a `tx`. */
export function loanOf(tx: unknown): Loan | undefined {
  return scopeOf(tx)?.loan
}

function keyOf(tx: unknown): object {
  return Object(tx)._?.session ?? Object(tx)
}

/**
 * Runs a whole transaction of somebody else's code, which may still use it after {@link lend}.
 *
 * @throws CONFLICT if a statement after `lend` has aborted it, because its COMMIT then rolls back without an error
 */
export async function asOwner<T>(transact: (owner: Owner) => Promise<T>): Promise<T> {
  const owner: Owner = { hasEnded: false, onEnd: [] }
  return runAs(owner, async () => {
    try {
      const result = await transact(owner)
      const { lastLoan: loan } = owner
      if (loan?.outcome === 'resolved' && loan.mayBeAborted) throw swallowedError(loan.failure)
      return result
    } catch (error) {
      throw unmasked(error, owner.lastLoan?.rejection)
    } finally {
      owner.hasEnded = true
      for (const listener of owner.onEnd.splice(0).toReversed()) listener()
    }
  })
}

/** A wrapper may await what a failed borrower has started. Our refusal of that would hide the borrower's error. */
function unmasked(error: unknown, rejection: Loan['rejection']): unknown {
  // TypeORM has its own name for the cause
  const all = [...causes(error), Object(error).driverError]
  return all.some((one) => rejection?.refusals.has(one)) ? rejection!.error : error
}

/**
 * Hands an open transaction to users' code. When this settles, no statement is under way. If it resolves, the transaction can commit.
 * The borrower's later statements are refused, unless it has succeeded with the owner's very object: the owner may await them.
 * Its later savepoints are always refused.
 *
 * @throws CONFLICT if `work` has tried to end the transaction, has ignored an error that aborted it, or has undone another branch's writes
 */
export async function lend<Tx, T>(tx: Tx, work: (tx: Tx) => Promise<T>, owner?: Owner): Promise<T> {
  // a step without `db` gets a transaction of the store, which is lent already
  if (loanOf(tx)?.isClosed === false) return work(tx)
  if (owner?.hasEnded === true) throw transactionEnded()
  lending.hasBegun = true
  const loan = new Loan(owner)
  const scope = new Scope(loan)
  const lent = throughLoan(tx, scope)
  scopes.set(keyOf(lent), scope)
  loan.isShared ||= lent === tx
  loan.checkAborted = () => assertNotAborted(lent as Transaction, loan.failure)
  // The connection may be lost, or a wrapper may give up without ending its transaction. Its library has to roll back then.
  let abandon: ((error: Error) => void) | undefined
  owner?.onEnd.push(() => {
    loan.close()
    abandon?.(transactionEnded())
  })
  if (owner !== undefined) owner.lastLoan = loan
  let outcome: NonNullable<Loan['outcome']> = 'rejected'
  return runAs(scope, async () => {
    try {
      const result = await new Promise<T>((resolve, reject) => {
        abandon = reject
        // Drizzle may have begun it, but the rules of a loan apply
        Promise.resolve(enclosingTransactions.exit(() => work(lent))).then(resolve, reject)
      }).finally(() => (abandon = undefined))
      do {
        if (scope.isBusy) await scope.idle()
        if (loan.misuse !== undefined) throw loan.misuse
        if (loan.mayBeAborted) await loan.checkAborted!()
      } while (scope.isBusy)
      outcome = 'resolved'
      return result
    } catch (error) {
      loan.rejection = { error, refusals: new WeakSet() }
      throw error
    } finally {
      if (outcome === 'rejected' || owner === undefined || !loan.isShared) loan.close()
      // a statement that waits in its library could pass the ROLLBACK
      if (loan.isBusy) await loan.idle()
      loan.giveBack(outcome)
    }
  })
}

/** A savepoint may have undone the failure. */
async function assertNotAborted(tx: Transaction, failure: unknown): Promise<void> {
  try {
    await senderOf(tx)({ pieces: ['select 1'], values: [] })
  } catch (error) {
    throw sqlStateOf(error) === aborted ? swallowedError(failure) : translateError(error)
  }
}
