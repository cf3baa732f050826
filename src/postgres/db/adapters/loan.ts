import { describeError } from '../../../base/errors/describe-error.ts'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { createAsyncContext } from '../../../base/ports/async-context.ts'
import { sqlStateOf } from '../sql-state.ts'
import { transactionEnded } from '../transaction-ended.ts'
import { causes } from '../translate-error.ts'
import { isSavepointCommand, SqlSavepoints } from './sql-savepoints.ts'
import type { Scope } from './scope.ts'
import type { UnsentWrite } from './unsent-writes.ts'

/** The SQLSTATE of a COMMIT or ROLLBACK by somebody who has only borrowed the transaction: see refuse_commit.sql. */
export const endedByBorrower = 'MR023'

/** The SQLSTATE of all statements after one that has failed. */
export const aborted = '25P02'

const endsTransaction =
  /^(?:\s|--[^\n]*\n|\/\*(?:[^*]|\*(?!\/))*\*\/)*(commit|end|abort|rollback(?!\s+((work|transaction)\s+)?to\b)|prepare\s+transaction)\b/i

const plainRollback = /^\s*rollback\s*;?\s*$/i

function isEnd(text: unknown): boolean {
  return typeof text === 'string' && endsTransaction.test(text)
}

/** For code that has committed or rolled back a transaction that isn't its own, or has tried to. */
export function ownTransactionControl(): MillraceError {
  return new MillraceError(
    'CONFLICT',
    'never commit or roll back `tx` yourself, because Millrace ends that transaction. To roll back, throw. To undo a part, use a savepoint',
    { details: { sqlState: endedByBorrower } },
  )
}

/** For a transaction whose COMMIT would roll back without an error. */
export function swallowedError(failure: unknown): MillraceError {
  // the outer errors may have the statement's parameters
  const words = failure === undefined ? '' : ` (${describeError([...causes(failure)].at(-1))})`
  return new MillraceError(
    'CONFLICT',
    `a statement of the transaction has failed${words}, so it cannot commit: await every statement, and catch no error of one without a savepoint`,
    { details: { sqlState: aborted }, cause: failure },
  )
}

/** For a transaction that would commit without writes that had succeeded. */
export function undoneNeighbour(): MillraceError {
  return new MillraceError(
    'CONFLICT',
    'the rollback of a savepoint also undoes statements that ran beside it, so the transaction cannot commit: run savepoints in a loop, and await each one before the next statement',
  )
}

/** The code that has begun a transaction, and will end it: a library with its hooks, or an app's wrapper. */
export interface Owner {
  /** A wrapper may try several times. */
  lastLoan?: Loan
  hasEnded: boolean
  onEnd: (() => void)[]
}

/** An owner and a borrower can have the same `tx`. Only this tells them apart, and likewise the branches of a borrower. */
const callers = createAsyncContext<readonly (Owner | Scope)[]>()

/** Marks all that `work` starts as the doing of an owner, or of a borrower in this scope. */
export function runAs<T>(caller: Owner | Scope, work: () => Promise<T>): Promise<T> {
  const outer = callers.get()?.filter((one) => !('loan' in one ? one.loan : one).hasEnded) ?? []
  return callers.run([caller, ...outer], work)
}

/** Keeps the caller's context in use until `work` has ended. Without any work, Node forgets it: see `createAsyncContext`. */
export function keepCallers<T>(work: () => Promise<T>): Promise<T> {
  return callers.run(callers.get() ?? [], work)
}

/** Runs `work` as nobody's doing. */
export function withoutCallers<T>(work: () => T): T {
  return callers.exit(work)
}

/** The scopes in which the caller runs, from the inside out. */
export function callerScopes(): Scope[] {
  return callers.get()?.filter((one) => 'loan' in one) ?? []
}

/**
 * The gate for all statements of a transaction that users' code has borrowed. Once it is closed, only the owner's pass. Once the
 * transaction is over, only the owner's ROLLBACK or COMMIT does.
 */
export class Loan {
  /** Undefined: it sends nothing through the gate. */
  readonly owner: Owner | undefined
  isClosed = false
  /** The owner's COMMIT or ROLLBACK is on its way. */
  isOver = false
  /** The `application_name` of the transaction, if it has one of its own. */
  mark: string | undefined
  /** How the borrower has given it back. */
  outcome: 'resolved' | 'rejected' | undefined
  /** The borrower has the owner's very object. */
  isShared = false
  /** The last error of a statement, apart from those that only follow from it. */
  failure: unknown
  /** No statement has been sent and succeeded since that error. */
  mayBeAborted = false
  /** Why the transaction must not commit. */
  misuse: MillraceError | undefined
  /** What the borrower has thrown, and the refusals since. */
  rejection: { error: unknown; refusals: WeakSet<object> } | undefined
  /** After this statement, the owner goes on with a `tx` that passes no gate. */
  lastStatement: string | undefined
  /** Called for each statement that comes too late. */
  onLate: (() => void) | undefined
  readonly onClose = new Set<() => void>()
  /** Called when the owner takes over. */
  onReturn: (() => void) | undefined
  /** Asks Postgres whether the last error has aborted the transaction, which updates {@link mayBeAborted}. */
  checkAborted: (() => Promise<void>) | undefined
  /** The objects whose statements pass it. A wrapper may show one again. */
  readonly gated = new WeakSet<object>()
  /** The writes of Drizzle that the borrower has built, but not used: see unsent-writes.ts. */
  readonly unsent: Set<UnsentWrite> = new Set()
  /** The number of statements that have passed. */
  sent = 0
  /** The transaction has ended before its owner did. */
  #isOverInTime = false
  readonly #pending = new Set<Promise<void>>()
  readonly #savepoints = new SqlSavepoints()

  constructor(owner: Owner | undefined) {
    this.owner = owner
  }

  /** Whether nobody may use it any more. */
  get hasEnded(): boolean {
    return this.owner?.hasEnded ?? this.isClosed
  }

  /** Whether a statement has yet to be answered. */
  get isBusy(): boolean {
    return this.#pending.size > 0
  }

  /** Where the caller runs. Undefined: it isn't the borrower, or its context was lost. */
  get callerScope(): Scope | undefined {
    return callerScopes().find(({ loan }) => loan === this)
  }

  /** Whether the caller runs in the owner's context, and not in the borrower's. */
  get isCalledByOwner(): boolean {
    return this.#mayBeOwner() && callers.get()?.includes(this.owner!) === true
  }

  close(): void {
    this.isClosed = true
    for (const listener of this.onClose) listener()
    this.onClose.clear()
  }

  /** Hands the transaction back to its owner. */
  giveBack(outcome: NonNullable<Loan['outcome']>): void {
    if (this.outcome !== undefined) return
    this.outcome = outcome
    this.onReturn?.()
  }

  /** Notes that the owner ends the transaction. A wrapper with a deadline does so while the borrower still works. */
  end(): void {
    if (this.outcome === undefined) this.misuse ??= ownTransactionControl()
    this.isOver = true
    this.#isOverInTime ||= !this.hasEnded
    this.close()
    this.giveBack('rejected')
  }

  /** Whether a statement ends the transaction, and doesn't come from the borrower. */
  isOwnersEnd(text: unknown): boolean {
    return isEnd(text) && this.#mayBeOwner()
  }

  /** Whether that end may pass the gate. A refused ROLLBACK would leave the transaction open in its pool. */
  admitsEnd(text: unknown): boolean {
    if (!this.isShared || !isEnd(text) || this.callerScope !== undefined) return false
    // a wrapper with a deadline may have given up before its library ends the transaction
    if (this.hasEnded) return !this.#isOverInTime && plainRollback.test(text as string)
    return this.outcome !== undefined || plainRollback.test(text as string)
  }

  /** Why a statement must not be sent. Undefined: it may. */
  refusal(text: unknown): MillraceError | undefined {
    if (!this.isClosed && !this.#isLateControl(text))
      return isEnd(text) ? (this.misuse ??= ownTransactionControl()) : this.misuse
    if (this.isOver ? this.admitsEnd(text) : this.#isOwnersTurn()) return undefined
    this.onLate?.()
    const refusal = transactionEnded()
    this.rejection?.refusals.add(refusal)
    return refusal
  }

  /** A borrower that has returned gets no savepoints. If nobody awaits one, it could commit in part, or undo the owner's writes. */
  #isLateControl(text: unknown): boolean {
    if (this.outcome === undefined || !(isSavepointCommand(text) || isEnd(text))) return false
    return callerScopes().some(({ loan, isRoot }) => loan === this && isRoot)
  }

  /** The owner's context can be lost, as behind a queue. But the borrower's begins with its function. */
  #mayBeOwner(): boolean {
    return this.owner?.hasEnded === false && this.callerScope === undefined
  }

  #isOwnersTurn(): boolean {
    if (this.outcome === undefined || !this.#mayBeOwner()) return false
    // the owner only uses a stand-in through the borrower's hooks
    return this.isShared || (this.outcome === 'resolved' && this.isCalledByOwner)
  }

  /** Throws the refusal, if there is one. */
  admit(text: unknown): void {
    const refusal = this.refusal(text)
    if (refusal !== undefined) throw refusal
  }

  /**
   * Sends a statement, unless it is refused. If `send` returns a promise, the statement is under way until that settles.
   *
   * @param isOperation it can fail without a word from Postgres, which doesn't concern the transaction
   */
  send(text: unknown, send: () => unknown, isOperation = false): unknown {
    const refusal = this.refusal(text)
    if (refusal !== undefined) return Promise.reject(refusal)
    if (this.outcome !== undefined && text !== undefined && text === this.lastStatement) this.close()
    if (this.isClosed) return send()
    if (this.outcome === undefined && this.#savepoints.undoesNeighbour(text))
      return Promise.reject((this.misuse = undoneNeighbour()))
    const answer = send()
    this.sent++
    if (!(answer instanceof Promise)) return answer
    this.#track(answer, isOperation)
    this.#savepoints.note(text, answer)
    return answer
  }

  #track(answer: Promise<unknown>, isOperation: boolean): void {
    const before = this.failure
    const onSuccess = (): void => {
      this.#pending.delete(answered)
      if (this.failure === before) this.mayBeAborted = false
    }
    const onError = (error: unknown): void => {
      this.#pending.delete(answered)
      const state = sqlStateOf(error)
      // a COMMIT may close the loan while a statement is under way
      if (this.isClosed && this.outcome !== 'resolved') return
      if (state === aborted || (state === undefined && (isOperation || this.outcome !== undefined))) return
      this.failure = error
      this.mayBeAborted = true
    }
    const answered: Promise<void> = answer.then(onSuccess, onError)
    this.#pending.add(answered)
  }

  /** Resolves when the statements that are under way now have their answers. */
  answered(): Promise<unknown> {
    return Promise.all(this.#pending)
  }

  /** Resolves when no statement is under way. Those that follow from an answer count too, as in `forEach(async …)`. */
  async idle(): Promise<void> {
    do {
      await this.answered()
      // A statement and its answer take some turns through their library. A timer would do, but a test may have faked those.
      for (let turn = 0; turn < 100 && !this.isBusy; turn++) await Promise.resolve()
    } while (this.isBusy)
  }
}
