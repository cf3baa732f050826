// A rollback to a savepoint undoes all statements since, whichever branch of the code has sent them. So while a savepoint is
// open, other branches wait.
import { endsWithin } from '../../../base/ports/deadline.ts'
import { systemClock } from '../../../base/ports/system-ports.ts'
import { transactionEnded } from '../transaction-ended.ts'
import { runAs, undoneNeighbour, type Loan } from './loan.ts'
import { mayWrite } from './may-write.ts'
import { isSavepointCommand } from './sql-savepoints.ts'

/** A savepoint that sends nothing for this long may be waiting for a branch that waits for it. */
const stallMs = 1_000

/** Calls the user's function of a savepoint. */
export type Enter = (work: (scope: Scope) => unknown) => Promise<unknown>

/** A lent transaction, or one of its savepoints. */
export class Scope {
  readonly loan: Loan
  readonly #parent: Scope | undefined
  readonly #root: Scope
  /** The savepoint that is open in it, or about to be. */
  #child: Scope | undefined
  #phase: 'waiting' | 'beginning' | 'working' | 'ending' | 'ended' = 'waiting'
  /** Resolves when it has ended. */
  #ended: Promise<void> | undefined
  /** Its function has rejected. */
  #hasFailed = false
  /** Another branch may have written in it. */
  #hasNeighbours = false
  /** Only of the root: a savepoint has stalled while statements waited, so they no longer do. */
  #hasStalled = false
  /** What waits for the end of its child. */
  readonly #statements: (() => void)[] = []
  readonly #savepoints: { begin(parent: Scope): void; canNest: boolean }[] = []

  constructor(loan: Loan, parent?: Scope) {
    this.loan = loan
    this.#parent = parent
    this.#root = parent === undefined ? this : parent.#root
  }

  /** Whether it is the transaction itself. */
  get isRoot(): boolean {
    return this.#root === this
  }

  /** Whether a statement or a savepoint is under way. */
  get isBusy(): boolean {
    return this.loan.isBusy || this.#child !== undefined
  }

  /** Resolves when no statement or savepoint is under way. */
  async idle(): Promise<void> {
    do {
      if (this.#child !== undefined) await this.#child.#ended
      await this.loan.idle()
    } while (this.#child !== undefined)
  }

  /** {@link Loan.send}, once no savepoint of another branch is open. */
  send(text: unknown, send: () => unknown, isOperation?: boolean): unknown {
    const { loan } = this
    if (loan.admitsEnd(text)) return this.end(text as string, send)
    if (this.isUndone() && !isSavepointCommand(text)) return Promise.reject(transactionEnded())
    // without a context, it may well come from inside the savepoint
    if (this.#root.#child === undefined || loan.isClosed || loan.callerScope === undefined)
      return loan.send(text, send, isOperation)
    const home = this.#home()
    const open = home.#inner().filter((one) => one.#phase !== 'waiting')
    if (open.length > 0 && !(this.#root.#hasStalled && open.at(-1)!.#phase === 'working'))
      return new Promise<void>((resolve) => home.#statements.push(resolve)).then(() =>
        this.send(text, send, isOperation),
      )
    for (const one of open) one.#hasNeighbours ||= mayWrite(text)
    return loan.send(text, send, isOperation)
  }

  /** Sends the owner's COMMIT or ROLLBACK, so that nothing can come after it. */
  async end(text: string, send: () => unknown): Promise<unknown> {
    const { loan } = this
    if (loan.outcome === 'resolved' && !loan.isClosed && /commit/i.test(text)) {
      // an operation may have more statements, but a forgotten loop never ends
      if (loan.isBusy) await loan.answered().then(() => endsWithin(systemClock, stallMs, loan.idle()))
      // not every error of Prisma comes from Postgres
      if (loan.mayBeAborted) await loan.checkAborted!().catch(() => {})
    }
    loan.end()
    if (loan.isBusy) await loan.idle()
    return send()
  }

  /**
   * Runs a savepoint in its turn.
   *
   * @param run calls the library
   * @param canNest the library would begin it while another one is open
   */
  savepoint(run: (enter: Enter) => unknown, canNest: boolean): Promise<unknown> {
    return new Promise((resolve: (scope: Scope | undefined) => void) => {
      this.loan.admit('savepoint any')
      if (this.isUndone()) throw transactionEnded()
      if (this.loan.outcome !== undefined) return resolve(undefined)
      const begin = (parent: Scope): void => resolve((parent.#child = new Scope(this.loan, parent)))
      const home = this.#home()
      if (home.#child === undefined) begin(home)
      else home.#savepoints.push({ begin, canNest })
    }).then((scope) => (scope === undefined ? this.#runForOwner(run) : scope.#run(run)))
  }

  /** The owner's savepoints take no turns, and hold nobody back. */
  async #runForOwner(run: (enter: Enter) => unknown): Promise<unknown> {
    const { loan } = this
    const { mayBeAborted } = loan
    const begin = async (): Promise<unknown> => run(async (work) => work(this))
    try {
      // outside of a scope, Prisma's end of the savepoint would pass for that of the transaction
      return await (loan.isClosed ? begin() : runAs(new Scope(loan, this), begin))
    } catch (error) {
      // its rollback may pass no gate, and no later statement may come to show that the failure is undone
      loan.mayBeAborted = mayBeAborted
      throw error
    }
  }

  async #run(run: (enter: Enter) => unknown): Promise<unknown> {
    const { loan } = this
    let onEnded!: () => void
    let onClose!: () => void
    this.#ended = new Promise((resolve) => (onEnded = resolve))
    const runUntilClosed = (): Promise<unknown> =>
      new Promise((resolve, reject) => {
        loan.onClose.add((onClose = () => reject(transactionEnded())))
        Promise.resolve(run((work) => this.#enter(work))).then(resolve, reject)
      })
    try {
      // what has begun before it stays outside
      if (!loan.isClosed) await endsWithin(systemClock, stallMs, loan.idle())
      // from now on, even a branch that never pauses has to wait
      this.#phase = 'beginning'
      if (loan.isBusy && !loan.isClosed) await loan.idle()
      if (loan.isClosed) throw transactionEnded()
      void this.#watch(this.#ended)
      return await runAs(this, runUntilClosed)
    } catch (error) {
      if (this.#hasNeighbours) loan.misuse ??= undoneNeighbour()
      throw error
    } finally {
      loan.onClose.delete(onClose)
      this.#phase = 'ended'
      const parent = this.#parent!
      parent.#child = undefined
      parent.#wakeStatements()
      parent.#savepoints.shift()?.begin(parent)
      onEnded()
    }
  }

  async #enter(work: (scope: Scope) => unknown): Promise<unknown> {
    this.#phase = 'working'
    this.#parent!.#wakeStatements()
    let hasFailed = true
    try {
      const result = await work(this)
      hasFailed = false
      return result
    } finally {
      await this.idle()
      this.#hasFailed = hasFailed
      if (this.#phase === 'working') this.#phase = 'ending'
      // the library would end the savepoint, on a connection that somebody else may have by now
      if (this.loan.isClosed) await new Promise(() => {})
    }
  }

  /** If this savepoint stalls, lets in what waits for it. Its rollback then fails the transaction. */
  async #watch(ended: Promise<void>): Promise<void> {
    const [loan, parent] = [this.loan, this.#parent!]
    for (let sent = -1; !(await endsWithin(systemClock, stallMs, ended)); sent = loan.sent) {
      const open = parent.#inner()
      const last = open.at(-1)
      if (loan.isBusy || loan.sent !== sent || last === undefined || last.#phase !== 'working') continue
      if (parent.#statements.length > 0) {
        this.#root.#hasStalled = true
        parent.#wakeStatements()
      } else if (parent.#savepoints[0]?.canNest) {
        for (const one of open) one.#hasNeighbours = true
        parent.#savepoints.shift()!.begin(last)
      }
    }
  }

  #wakeStatements(): void {
    for (const wake of this.#statements.splice(0)) wake()
  }

  /** Where a call belongs. Code inside a savepoint may use the `tx` of an outer scope. */
  #home(): Scope {
    const own = this.#nearestOpen()
    const caller = (this.loan.callerScope ?? own).#nearestOpen()
    return own.#inner().includes(caller) ? caller : own
  }

  #nearestOpen(): Scope {
    return this.#phase === 'ended' ? this.#parent!.#nearestOpen() : this
  }

  /** The savepoints that are open in it, from the outside in. */
  #inner(): Scope[] {
    return this.#child === undefined ? [] : [this.#child, ...this.#child.#inner()]
  }

  /** Whether it is a savepoint that has failed, or is inside of one. */
  isUndone(): boolean {
    return this.#hasFailed || (this.#parent !== undefined && this.#parent.isUndone())
  }
}
