// A query of Drizzle only runs when it is awaited. So if a borrower forgets an `await`, its transaction would commit without that write.
import { hasMethod } from './clients.ts'
import type { Foreign, Method } from './foreign.ts'
import type { Scope } from './scope.ts'

/** The methods of `tx` that begin a write. */
const beginners = ['insert', 'update', 'delete', 'execute', 'refreshMaterializedView', 'with']
/** Those of a builder that isn't a query yet. */
const continuers = ['insert', 'update', 'delete', 'values', 'set', 'select']
/** One of these is called when a query is run, prepared, printed, or made a part of another. */
const uses = ['execute', 'getSQL', '_prepare']

/** Notes in the loan which writes were built with a `tx` of Drizzle or one of its savepoints, until they are used. It changes `tx`. */
export function noteUnsentWrites<Tx extends Foreign>(tx: Tx, scope: Scope): Tx {
  for (const name of beginners) tap(tx, name, (made) => follow(made, `tx.${name}`, scope))
  const { transaction } = tx
  return Object.assign(tx, {
    transaction(this: unknown, work: Method, ...rest: unknown[]): unknown {
      return transaction.call(this, (inner: Foreign) => work(noteUnsentWrites(inner, scope)), ...rest)
    },
  })
}

function follow(made: Foreign, begunBy: string, scope: Scope): void {
  if (!hasMethod(made, 'then')) {
    for (const name of continuers) tap(made, name, (next) => follow(next, begunBy, scope))
    return
  }
  // an app's own method may have started it
  if (!hasMethod(made, 'getSQL')) return
  const { loan } = scope
  loan.unsent.set(made, { begunBy, scope: loan.callerScope ?? scope })
  for (const name of uses) tap(made, name, () => loan.unsent.delete(made))
}

/** Shows a listener what each call of a method returns: undefined if it throws. */
function tap(target: Foreign, name: string, listener: (result: Foreign) => unknown): void {
  if (!hasMethod(target, name)) return
  const method: Method = target[name]
  target[name] = function (this: unknown, ...given: unknown[]): unknown {
    let result: unknown
    try {
      return (result = method.apply(this, given))
    } finally {
      listener(result as Foreign)
    }
  }
}
