// A query of Drizzle only runs when it is awaited. So after a forgotten `await`, a transaction would commit without that write.
// The methods of Drizzle's classes are wrapped once, because wrapping those of each `tx` and query would slow every transaction.
import type { AppTransaction } from './app-transaction.ts'
import type { Foreign, Method } from './foreign.ts'
import type { Scope } from './scope.ts'

/** A write that was built, and hasn't been used. */
export interface UnsentWrite {
  /** The method of `tx`. */
  begunBy: string
  /** The savepoint in which it was built, or the transaction. */
  scope: Pick<Scope, 'isUndone'>
  list: Set<UnsentWrite>
}

/** Where a `tx` notes its writes. */
interface Notes {
  unsent: Set<UnsentWrite>
  scopeNow(): UnsentWrite['scope']
}

/** The notes that a transaction of the app shares with its savepoints. */
export class AppNotes implements Notes {
  readonly unsent: Set<UnsentWrite> = new Set()
  /** Without a write of Millrace, the transaction is none of our business. */
  hasOurWrite = false
  /** The savepoint that has begun last, or the transaction. */
  newest!: AppTransaction

  scopeNow(): UnsentWrite['scope'] {
    let open = this.newest
    while (!open.isRunning && open.outer !== undefined) open = open.outer
    return { isUndone: () => hasFailed(open) }
  }
}

/** A savepoint that was released doesn't count as ended. */
function hasFailed({ outer, hasEnded }: AppTransaction): boolean {
  return outer !== undefined && (hasEnded || hasFailed(outer))
}

/** The methods of `tx` that begin a write. */
const beginners = ['insert', 'update', 'delete', 'execute', 'refreshMaterializedView', 'with']
/** Those of a builder that isn't a query yet. */
const continuers = ['insert', 'update', 'delete', 'values', 'set', 'select']
/** One of these is called when a query is run, prepared, printed, or made a part of another. */
const uses = ['execute', 'getSQL', '_prepare']

// Properties cost less than weak maps, and they also show through an app's proxy.
const notesKey = Symbol('millrace.notes')
const beginnerKey = Symbol('millrace.begunBy')
const writeKey = Symbol('millrace.write')

/** Notes in the loan which writes were built with a `tx` of Drizzle or one of its savepoints, until they are used. It changes `tx`. */
export function noteUnsentWrites<Tx extends Foreign>(tx: Tx, scope: Scope): Tx {
  const { loan } = scope
  noteIn({ unsent: loan.unsent, scopeNow: () => loan.callerScope ?? scope }, tx)
  const { transaction } = tx
  return Object.assign(tx, {
    transaction(this: unknown, work: Method, ...rest: unknown[]): unknown {
      return transaction.call(this, (inner: Foreign) => work(noteUnsentWrites(inner, scope)), ...rest)
    },
  })
}

/** The same for the `tx` of a transaction or savepoint that the app has begun. */
export function noteAppWrites(tx: object, own: AppTransaction): void {
  own.notes = own.outer?.notes ?? new AppNotes()
  own.notes.newest = own
  noteIn(own.notes, tx)
}

function noteIn(notes: Notes, tx: Foreign): void {
  tx[notesKey] = notes
  wrapClasses(tx, beginners, following)
}

function following(method: Method, name: string): Method {
  return function (this: Foreign | undefined, ...given: unknown[]): unknown {
    const made = method.apply(this, given)
    const notes: Notes | undefined = this?.[notesKey]
    if (notes !== undefined) follow(made as Foreign, this![beginnerKey] ?? name, notes)
    return made
  }
}

function follow(made: Foreign | undefined, begunBy: string, notes: Notes): void {
  if (typeof made !== 'object' || made === null) return
  if (made.then === undefined) {
    made[notesKey] = notes
    made[beginnerKey] = begunBy
    // `with` returns functions that belong to no class
    if (made.constructor === Object)
      wrapOwn(made, continuers, (method, name) => following(method, name).bind(made))
    else wrapClasses(made, continuers, following)
    return
  }
  // an app's own method may have started it, or have passed it on
  if (made.getSQL === undefined || made[writeKey] !== undefined) return
  notes.unsent.add((made[writeKey] = { begunBy, scope: notes.scopeNow(), list: notes.unsent }))
  wrapClasses(made, uses, using)
  // the `execute` of a raw query calls no method of its class
  if (begunBy === 'execute' && Object.hasOwn(made, 'execute')) made.execute = using(made.execute).bind(made)
}

function using(method: Method): Method {
  return function (this: Foreign | undefined, ...given: unknown[]): unknown {
    const write: UnsentWrite | undefined = this?.[writeKey]
    write?.list.delete(write)
    return method.apply(this, given)
  }
}

type Wrap = (method: Method, name: string) => Method

/** Drizzle's `execute` by our wrapper of it. Our own statements are always awaited, so a send needn't pay for the notes. */
export const unwrapped: WeakMap<object, Method> = new WeakMap()

const wrapped = new WeakSet<object>([Object.prototype])

function wrapClasses(instance: object, names: readonly string[], wrap: Wrap): void {
  let shared: Foreign | null = Object.getPrototypeOf(instance)
  for (; shared !== null && !wrapped.has(shared); shared = Object.getPrototypeOf(shared)) {
    wrapped.add(shared)
    const { execute } = shared
    wrapOwn(shared, names, wrap)
    if (shared.execute !== execute) unwrapped.set(shared.execute, execute)
  }
}

function wrapOwn(target: Foreign, names: readonly string[], wrap: Wrap): void {
  for (const name of names)
    if (Object.hasOwn(target, name) && typeof target[name] === 'function')
      target[name] = wrap(target[name], name)
}
