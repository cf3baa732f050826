// An owner's COMMIT or ROLLBACK may pass no gate. The loan has to learn of it all the same. Otherwise, a hook that uses `tx` after the
// end would write outside of the transaction, or in that of the connection's next user.
import { transactionEnded } from '../transaction-ended.ts'
import { hasMethod } from './clients.ts'
import type { Foreign, Method } from './foreign.ts'
import type { Loan } from './loan.ts'
import type { Scope } from './scope.ts'

const watchers = new WeakSet<Method>()

/** Whether a loan is watching the `query` of a client. A wrapper around that would keep the loan from restoring it. */
export function isWatchedByLoan(client: object): boolean {
  return watchers.has(Object.getOwnPropertyDescriptor(client, 'query')?.value)
}

/**
 * Watches a method that sends statements, until the transaction is over. The target then serves others again.
 *
 * @returns a function that stops watching
 */
function watchMethod(target: Foreign, name: string, loan: Loan): () => void {
  const own = Object.getOwnPropertyDescriptor(target, name)
  // not `target[name]`, which an app's proxy may answer with a function that looks it up again
  const original: Method = own?.value ?? Object.getPrototypeOf(target)[name]
  function watching(this: unknown, ...given: Foreign[]): unknown {
    if (loan.isOwnersEnd(given[0]?.text ?? given[0]?.sql ?? given[0])) {
      loan.end()
      restore()
    }
    return original.apply(this, given)
  }
  function restore(): void {
    if (Object.getOwnPropertyDescriptor(target, name)?.value !== watching) return
    if (own === undefined) Reflect.deleteProperty(target, name)
    else Reflect.defineProperty(target, name, own)
  }
  watchers.add(watching as Method)
  Reflect.defineProperty(target, name, { value: watching, writable: true, configurable: true })
  loan.owner!.onEnd.push(restore)
  return restore
}

/** What is watched already. Each savepoint of a loan shows its client again. */
const watched = new WeakSet<object>()

/** A client of `pg`, or a connection of Drizzle's own driver. */
export function watchClient(client: Foreign, loan: Loan): void {
  if (loan.owner?.hasEnded !== false || watched.has(loan)) return
  watched.add(loan)
  const restore = watchMethod(client, 'query', loan)
  if (!hasMethod(client.connection, 'removeListener')) return
  // the owner may have bound `query` of `pg` before
  function onReady({ status }: Foreign): void {
    if (status !== 'I' || loan.outcome === undefined) return
    loan.end()
    // the client returns to its pool now, and the owner may run for much longer
    restore()
    client.connection.removeListener('readyForQuery', onReady)
  }
  client.connection.on('readyForQuery', onReady)
  loan.owner.onEnd.push(() => client.connection.removeListener('readyForQuery', onReady))
}

/** Only the later versions of Kysely 0.28 refuse statements after the end. */
export function watchKysely(tx: Foreign, loan: Loan): void {
  if (loan.owner === undefined) return
  const watch = async (connection: Foreign): Promise<unknown> => watchMethod(connection, 'executeQuery', loan)
  // if the transaction has ended, its first statement says so
  tx.getExecutor()
    .provideConnection(watch)
    .catch(() => {})
}

/** By the `handler` that a transaction of postgres.js gives to its queries, and by the `state` that its connection does. */
const scopes = new WeakMap<object, Scope>()

/** Version 3 ends a transaction with a query like any other, and shows it to nobody. So this wraps a method of all queries, once. */
export function watchPostgresJs(sql: Foreign, scope: Scope): void {
  if (scope.loan.owner === undefined || watched.has(scope.loan)) return
  watched.add(scope.loan)
  // it is never awaited, so it isn't sent
  const query: Foreign = sql.unsafe('')
  if (!hasMethod(query, 'handler')) return
  scopes.set(query.handler, scope)
  const shared: Foreign = Object.getPrototypeOf(query)
  if (watched.has(shared)) return
  watched.add(shared)
  const { handle } = shared
  shared.handle = function (this: Foreign): unknown {
    const scope = scopes.get(this.handler)
    // if a savepoint was lent, the end has another handler
    if (scope === undefined && /^(commit|rollback)$/.test(this.strings[0]))
      onAnswer(this, () => sendOrEnd(scopes.get(this.state), this, () => {}))
    return sendOrEnd(scope, this, () => handle.call(this))
  }
}

/** A query shows its connection once it is sent. In version 4, that has a lease for each transaction. */
export function watchConnection(query: Foreign, scope: Scope): void {
  if (scope.loan.owner === undefined) return
  onAnswer(query, () => {
    if (scope.loan.isClosed) return
    if (query.state) scopes.set(query.state, scope)
    const lease: Foreign | undefined = query.connection?.lease
    if (!lease || watched.has(lease)) return
    watched.add(lease)
    const { send } = lease
    lease.send = (one: Foreign) => sendOrEnd(scope, one, () => send.call(lease, one))
  })
}

/** The query's own `then` would send it. */
function onAnswer(query: Foreign, listener: () => unknown): void {
  void Promise.prototype.then.call(query, listener, listener)
}

function sendOrEnd(scope: Scope | undefined, query: Foreign, send: () => unknown): unknown {
  return scope?.loan.isOwnersEnd(query.strings[0]) ? scope.end(query.strings[0], send) : send()
}

/**
 * For an app's own object, whose end nobody can watch. Returns a function that makes a call of a hook, if Postgres confirms that the
 * transaction is still open. That takes a statement, unless the call follows at once when the borrower has returned.
 */
export function unlessEnded(client: Foreign, loan: Loan): (call: () => unknown) => unknown {
  let mayHaveEnded = false
  loan.onClose.add(() => void loan.idle().then(() => (mayHaveEnded = true)))
  async function confirm(): Promise<void> {
    // if nobody awaits the hook, the end has to get ahead of the question
    await loan.idle()
    const answer: unknown = await client.query('show application_name', [])
    if (JSON.stringify(Object(answer).rows ?? answer).includes(`"${loan.mark}"`)) return
    loan.end()
  }
  return (call) => {
    if (!mayHaveEnded || loan.isShared || loan.mark === undefined) return call()
    // in an aborted transaction, only the question fails, and a rollback to a savepoint doesn't
    return confirm()
      .catch(() => {})
      .then(() => (loan.isOver ? Promise.reject(transactionEnded()) : call()))
  }
}
