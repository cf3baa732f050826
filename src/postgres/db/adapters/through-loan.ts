// Makes the statements of a transaction pass through its loan. Each library has one place where they all come by. The borrower gets
// the library's own `tx`, because apps file their hooks under it. Only a driver's client, which can't be gated in place, has a stand-in.
import { createAsyncContext } from '../../../base/ports/async-context.ts'
import { transactionEnded } from '../transaction-ended.ts'
import { drizzleKind, hasMethod, isPrisma8, isSingleUse, isTransaction, lentRunners } from './clients.ts'
import { inTurn, type Foreign, type Gate, type Method } from './foreign.ts'
import { ofPrisma, ofPrisma8 } from './gate-prisma.ts'
import { callerScopes, type Loan } from './loan.ts'
import type { Enter, Scope } from './scope.ts'
import { noteUnsentWrites } from './unsent-writes.ts'
import { unlessEnded, watchClient, watchConnection, watchKysely, watchPostgresJs } from './watch-end.ts'

/** The first match counts. */
const libraries: [matches: (tx: Foreign) => boolean, Gate][] = [
  [(tx) => drizzleKind(tx) !== '' && tx.session?.client !== undefined, ofDrizzle],
  [isPrisma8, ofPrisma8],
  [(tx) => hasMethod(tx, '$queryRawUnsafe'), ofPrisma],
  [(tx) => hasMethod(tx, 'getExecutor') && tx.isTransaction === true, ofKysely],
  [(tx) => hasMethod((tx.queryRunner ?? tx).databaseConnection, 'query'), ofTypeOrm],
  [(tx) => hasMethod(tx, 'query'), ofQueryClient],
  [(tx) => typeof tx === 'function' && hasMethod(tx, 'unsafe') && hasMethod(tx, 'savepoint'), ofPostgresJs],
  [(tx) => hasMethod(tx, 'isCompleted') && hasMethod(tx.client, 'query'), ofKnex],
]

/** Returns what the borrower gets. The library itself can still commit and roll back. */
export function throughLoan<Tx>(tx: Tx, scope: Scope): Tx {
  const found = libraries.find(([matches]) => matches(Object(tx)))
  if (found === undefined || scope.loan.gated.has(tx as object)) return tx
  const lent = found[1](tx as Foreign, scope) as Tx
  scope.loan.gated.add(lent as object)
  return lent
}

function copyOf(original: object, changes: object): Foreign {
  return Object.assign(Object.create(Object.getPrototypeOf(original)), original, changes)
}

function ignore(): void {}

function callNow(call: () => unknown): unknown {
  return call()
}

/** The clients behind the stand-ins of {@link ofQueryClient}. */
const originals = new WeakMap<object, Foreign>()

function ofDrizzle(given: Foreign, scope: Scope): object {
  // a wrapper may pass a whole database, and Millrace's own COMMIT passes no gate
  const tx = scope.loan.owner !== undefined && isSingleUse(given as never) ? given : copyOf(given, {})
  gateSession(tx, scope, tx.nestedIndex ?? 0)
  // a wrapper may lend a savepoint
  if (tx.nestedIndex > 0) scope.loan.lastStatement ??= `release savepoint sp${tx.nestedIndex}`
  tx._ = { ...tx._, session: tx.session }
  return noteUnsentWrites(tx, scope)
}

/** The session is a copy, because a transaction shares it with its savepoints, and with a database on a single client. */
function gateSession(tx: Foreign, scope: Scope, lentDepth: number): object {
  const client: Foreign = originals.get(tx.session.client) ?? tx.session.client
  const session = copyOf(tx.session, { client: throughLoan(client, scope) })
  const query = { ...tx.query }
  for (const table in query) query[table] = copyOf(query[table], { session })
  return gateSavepoints(Object.assign(tx, { session, query }), scope, lentDepth)
}

/**
 * Lets the savepoints of a transaction of Drizzle take turns, unless its driver makes them.
 *
 * @param lentDepth how many savepoints a wrapper had open when it lent the transaction
 */
export function gateSavepoints<Tx extends Foreign>(tx: Tx, scope: Scope, lentDepth = 0): Tx {
  if (savepointMethods.some((name) => hasMethod(tx.session.client, name))) return tx
  const gate: Gate = (nested, inner) => {
    // Millrace's driver for postgres.js passes a whole transaction, whose COMMIT is never sent
    if (nested.session !== tx.session) return gateSession(copyOf(nested, {}), inner, lentDepth)
    // the wakes of a transaction are collected by this
    nested._ = { ...nested._, session: tx._.session }
    scope.loan.gated.add(nested)
    return gateSession(nested, inner, lentDepth)
  }
  const { transaction } = tx
  // Drizzle names a savepoint by the depth of its `tx`. One of an outer `tx` would hide the open one, and take its rollback.
  function begin(this: unknown, ...given: unknown[]): unknown {
    const depth = lentDepth + callerScopes().filter(({ loan }) => loan === scope.loan).length - 2
    return transaction.apply(depth > tx.nestedIndex ? copyOf(tx, { nestedIndex: depth }) : this, given)
  }
  return Object.assign(tx, { transaction: inTurn(begin, scope, gate) })
}

const savepointMethods = ['savepoint', 'transaction']

/** A client of `pg`, which serves one transaction after the other, or anything else with `query`. */
function ofQueryClient(client: Foreign, scope: Scope): object {
  const isPg = hasMethod(client, 'escapeLiteral')
  if (isPg || hasMethod(client, 'runOuterTx')) watchClient(client, scope.loan)
  const inner = isPg ? {} : gatedMembers(client, scope)
  const whileOpen = isPg || Object.keys(inner).length > 0 ? callNow : unlessEnded(client, scope.loan)
  const query = (...given: Foreign[]): unknown =>
    scope.send(given[0]?.text ?? given[0], () => whileOpen(() => client.query(...given)))
  // only the owner gives the connection back
  const replaced: Foreign = isPg
    ? { query: queryOfPg(client, () => scope), release: ignore }
    : { query, ...inner }
  const standIn = new Proxy(Object.isFrozen(client) ? copyOf(client, {}) : client, {
    get(_, name) {
      if (Object.hasOwn(replaced, name)) return replaced[name]
      const value = client[name]
      if (typeof value !== 'function' || name in Object.prototype) return value
      return new Proxy(value, {
        apply(method, _self, given) {
          if (savepointMethods.includes(name as string) && given.some((one) => typeof one === 'function'))
            // it may queue its savepoints itself, as Drizzle's own driver does
            return whileOpen(() => inTurn(method, scope, throughLoan, false).apply(client, given))
          // any method of a wrapper may send statements, or be its `commit`
          if (!isPg) scope.loan.admit(name === 'commit' || name === 'rollback' ? name : undefined)
          // on the client itself, for private fields
          const call = (): unknown => Reflect.apply(method, client, given)
          // any other method has to return at once
          return method[Symbol.toStringTag] === 'AsyncFunction' ? whileOpen(call) : call()
        },
      })
    },
  })
  originals.set(standIn, client)
  return standIn
}

/** An app's own wrapper may show the transaction that it wraps. */
function gatedMembers(wrapper: Foreign, scope: Scope): Foreign {
  const members: Foreign = {}
  for (const [name, inner] of Object.entries(wrapper)) {
    if (!hasMethod(inner, 'escapeLiteral') && !(isTransaction(inner) && isSingleUse(inner))) continue
    members[name] = throughLoan(inner, scope)
    if (members[name] !== inner) continue
    scope.loan.isShared = true
    // its statements would count twice
    members.query = async (...given: unknown[]) => (scope.loan.admit(given[0]), wrapper.query(...given))
  }
  return members
}

/** `pg` has a queue of its own, but warns of its use, and counts the wait towards `query_timeout`. */
const lastStatements = new WeakMap<Loan, Promise<unknown>>()

function queryOfPg(client: Foreign, scopeNow: () => Scope): (...given: Foreign[]) => unknown {
  const { loan } = scopeNow()
  return (...given) => {
    const text = given[0]?.text ?? given[0]
    const now = async (): Promise<unknown> => (loan.admit(text), client.query(...given))
    function send(): Promise<unknown> {
      const last = loan.isBusy && client.pipeline !== true ? lastStatements.get(loan) : undefined
      const answer = last?.then(now, now) ?? now()
      lastStatements.set(loan, answer)
      return answer
    }
    const isCursor = hasMethod(given[0], 'submit')
    const callback = [given.at(-1), given[0]?.callback].find((one) => typeof one === 'function')
    if (!isCursor && callback === undefined) return scopeNow().send(text, send)
    // these have no promise that could reject
    loan.admit(text)
    void (scopeNow().send(text, send) as Promise<unknown>).catch(callback ?? ignore)
    if (!isCursor) return undefined
    // a time-out may end the session under a stream that nobody reads any more
    loan.onClose.add(() => given[0]!.on?.('error', ignore))
    return given[0]
  }
}

/** The executor belongs to this transaction alone. `withSchema` and plugins derive others from it. */
function ofKysely(tx: Foreign, scope: Scope): object {
  const { loan } = scope
  function gate(executor: Foreign): Foreign {
    const { executeQuery, stream } = executor
    executor.executeQuery = (...given: Foreign[]) =>
      scope.send(given[0]!.sql, () => executeQuery.apply(executor, given))
    executor.stream = async function* (...given: Foreign[]): AsyncGenerator<unknown> {
      loan.admit(given[0]!.sql)
      const rows: AsyncGenerator<unknown> = stream.apply(executor, given)
      // an open stream keeps the connection from the ROLLBACK, and from its pool
      loan.onClose.add(() => void rows.throw(transactionEnded()).catch(ignore))
      yield* rows
      loan.admit(undefined)
    }
    for (const name of ['withPlugin', 'withPlugins', 'withPluginAtFront', 'withoutPlugins']) {
      const derive: Method = executor[name]
      executor[name] = (...given: unknown[]) => gate(derive.apply(executor, given) as Foreign)
    }
    loan.gated.add(executor)
    return executor
  }
  // a copy of a transaction that the owner ends by hand replaces the executor
  function gateCopies(one: Foreign): object {
    if (!loan.gated.has(one.getExecutor())) gate(one.getExecutor())
    for (const name of ['withPlugin', 'withoutPlugins', 'withSchema', 'withTables']) {
      const copy: Method | undefined = one[name]
      if (copy) one[name] = (...given: unknown[]) => gateCopies(copy.apply(one, given) as Foreign)
    }
    return one
  }
  gateCopies(tx)
  watchKysely(tx, loan)
  // its COMMIT can't wait for the borrower
  loan.onReturn = () => loan.close()
  return tx
}

/** The savepoints of TypeORM have no `tx` of their own. This is only set in their functions, not in subscribers of their end. */
const typeOrmScope = createAsyncContext<Scope>()

/** A manager or its query runner. The gate is below the runner, where the statements of subscribers and streams come by too. */
function ofTypeOrm(tx: Foreign, scope: Scope): object {
  const { loan } = scope
  const runner: Foreign = tx.queryRunner ?? tx
  const { databaseConnection, manager, release, transactionDepth } = runner
  const { transaction } = manager
  const scopeNow = (): Scope => (typeOrmScope.get()?.loan === loan ? typeOrmScope.get()! : scope)
  const query = queryOfPg(databaseConnection, scopeNow)
  // subscribers of the end may use the runner, which keeps its connection until it is released
  const isFree = (): boolean => loan.isOver && loan.isCalledByOwner
  runner.databaseConnection = new Proxy(databaseConnection, {
    get: (own, name) => (name !== 'query' ? own[name] : isFree() ? own.query.bind(own) : query),
  })
  lentRunners.add(runner)
  runner.release = async (): Promise<unknown> => {
    if (loan.callerScope !== undefined) return undefined
    // at a deadline, TypeORM may only have rolled back the wrapper's own savepoint
    if (!loan.isOver && !runner.isReleased)
      await (query('rollback' as never) as Promise<unknown>).catch(ignore)
    return release.call(runner)
  }
  manager.transaction = (...given: Method[]) => {
    if (isFree()) return transaction.apply(manager, given)
    return scopeNow().savepoint((enter) => {
      const work = (own: unknown): unknown =>
        enter((inner) => typeOrmScope.run(inner, async () => given.at(-1)!(own)))
      return transaction.apply(manager, given.with(given.length - 1, work))
    }, true)
  }
  // with the borrower's depth, the owner would only end a savepoint that is still open
  const depths = { owner: transactionDepth, borrower: transactionDepth }
  const caller = (): keyof typeof depths => (loan.callerScope === undefined ? 'owner' : 'borrower')
  Object.defineProperty(runner, 'transactionDepth', {
    get: () => depths[caller()],
    set(depth: number) {
      depths[caller()] = depth
    },
  })
  // a borrower without its context counts as the owner
  loan.onReturn = () => (depths.owner = transactionDepth)
  const restore = (): void => {
    Object.defineProperty(runner, 'transactionDepth', { value: runner.transactionDepth, writable: true })
    lentRunners.delete(runner)
    Object.assign(runner, { databaseConnection, release })
    manager.transaction = transaction
  }
  // the context stays on for branches that outlive their savepoint
  void typeOrmScope.run(scope, () => new Promise<void>((resolve) => loan.onClose.add(resolve)))
  // an app may use its runner again
  loan.owner?.onEnd.push(() =>
    runner.isReleased ? (runner.query = async () => loan.admit(undefined)) : restore(),
  )
  return tx
}

/** The client belongs to this transaction alone. Knex's own statements are texts, and all others objects. */
function ofKnex(tx: Foreign, scope: Scope): object {
  const { client } = tx
  const { query, transaction } = client
  client.query = (connection: unknown, statement: string | Foreign) => {
    const send = (): unknown => query.call(client, connection, statement)
    return typeof statement === 'string' ? send() : scope.send(statement.sql, send)
  }
  client.transaction = (...given: unknown[]) => gateKnexSavepoint(transaction.apply(client, given), scope)
  // its COMMIT can't wait for the borrower
  scope.loan.onReturn = () => scope.loan.close()
  return tx
}

/** Knex calls `_evaluateContainer` when the previous savepoint has ended. */
function gateKnexSavepoint(savepoint: Foreign, scope: Scope): object {
  const { _evaluateContainer: evaluate } = savepoint
  savepoint._evaluateContainer = (config: unknown, work: Method) => {
    let outcome: Promise<unknown>
    const run = (enter: Enter): Promise<unknown> =>
      new Promise((endTurn, reject) => {
        outcome = evaluate.call(savepoint, config, (tx: Foreign) => {
          let result: unknown = outcome
          const working = enter((inner) => (result = work(throughLoan(tx, inner))))
          // without a promise, the app ends the savepoint itself, from any branch
          return hasMethod(result, 'then') ? working : endTurn(undefined)
        })
        outcome.then(endTurn, reject)
      })
    return scope.savepoint(run, false).then(() => outcome)
  }
  return savepoint
}

/** A query is only sent when it is awaited, and then calls its `handler`. */
function ofPostgresJs(sql: Foreign, scope: Scope): object {
  watchPostgresJs(sql, scope)
  function gate(query: Foreign): unknown {
    if (!(query instanceof Promise) || !hasMethod(query, 'handler')) return query
    const lazy: Foreign = query
    const { handler } = lazy
    function handle(): void {
      let isSent = false
      // the promise of a cursor never settles
      const send = (): unknown => ((isSent = true), handler(query), lazy.cursorFn ? undefined : query)
      const sending = scope.send(lazy.strings.join('?'), send) as Promise<unknown>
      watchConnection(lazy, scope)
      if (lazy.streaming)
        lazy.then(
          (stream: Foreign) =>
            scope.loan.isClosed && scope.loan.outcome === undefined
              ? endCopy(stream)
              : scope.loan.onClose.add(() => endCopy(stream)),
          ignore,
        )
      if (!isSent) sending.catch((refusal: unknown) => isSent || lazy.reject(refusal))
    }
    return Object.assign(query, { handler: Object.assign(handle, handler) })
  }
  function savepoint(begin: Method, given: unknown[]): unknown {
    const work = given.at(-1)
    // it is used as a tag
    if (typeof work !== 'function') return savepoint(begin, [(inner: Method) => inner(...given)])
    const awaitAll = (inner: unknown): unknown => {
      const result: unknown = work(inner)
      return Array.isArray(result) ? Promise.all(result) : result
    }
    return inTurn(begin, scope, ofPostgresJs)(...given.with(given.length - 1, awaitAll))
  }
  return new Proxy(sql, {
    apply: (_, self, given) => gate(Reflect.apply(sql as Method, self, given) as Foreign),
    get(_, name) {
      const value = sql[name]
      if (typeof value !== 'function') return value
      if (name === 'unsafe' || name === 'file') return (...given: unknown[]) => gate(value(...given))
      return name === 'savepoint' || name === 'begin'
        ? (...given: unknown[]) => savepoint(value, given)
        : value
    },
  })
}

/** During a COPY, postgres.js refuses its own ROLLBACK, and puts the connection back into its pool. */
function endCopy(stream: Foreign): void {
  stream.on?.('error', ignore)
  if (stream.writable) stream.destroy()
}
