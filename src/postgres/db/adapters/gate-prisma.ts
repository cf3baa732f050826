// Prisma refuses an operation that begins after the transaction's end. But one that has begun sends the rest of its statements,
// even after the ROLLBACK. So the loan has to know of each, and wait for it.
import { hasMethod, isSingleUse } from './clients.ts'
import { inTurn, type Foreign, type Method } from './foreign.ts'
import type { Scope } from './scope.ts'

/** By `tx`, and by the object that stands for it in requests. */
const scopes = new WeakMap<object, Scope>()
/** By the id of their transaction. */
const roots = new Map<unknown, Scope>()
const gatedParts = new WeakSet<object>()

/** Prisma 6 and 7. What is set on a `tx` lands on its client, so these methods have to serve all transactions. */
export function ofPrisma(tx: Foreign, scope: Scope): object {
  if (!hasMethod(tx._requestHandler, 'request') || !hasMethod(tx, '_createPrismaPromise')) return tx
  // a wrapper that passes the client itself is refused later
  if (!isSingleUse(tx as never)) return tx
  tx._createPrismaPromise(async (own?: Foreign) => own && noteTransaction(own, scope)).then()
  scopes.set(tx, scope)
  gateRequests(tx._requestHandler)
  gateEnds(tx._engine)
  if (hasMethod(tx, '$transaction')) tx._transactionWithCallback = nest
  return tx
}

function noteTransaction(own: Foreign, scope: Scope): void {
  scopes.set(own, scope)
  if (roots.has(own.id) || scope.loan.isClosed) return
  roots.set(own.id, scope)
  scope.loan.onClose.add(() => roots.delete(own.id))
}

/** The borrower's savepoints end here too. */
function gateEnds(engine: Foreign): void {
  if (!hasMethod(engine, 'transaction') || gatedParts.has(engine)) return
  gatedParts.add(engine)
  const { transaction } = engine
  engine.transaction = (action: string, headers: unknown, own?: Foreign) => {
    const send = (): unknown => transaction.call(engine, action, headers, own)
    const scope = roots.get(own?.id)
    if (!scope?.loan.isOwnersEnd(action)) return send()
    // It may only end a savepoint that a wrapper has lent. After the transaction, Prisma refuses operations itself.
    return scope.end(action, () => ((scope.loan.isOver = false), send()))
  }
}

function gateRequests(handler: Foreign): void {
  if (gatedParts.has(handler)) return
  gatedParts.add(handler)
  const send: Method = handler.request.bind(handler)
  handler.request = (request: Foreign) => {
    const scope = scopes.get(request.transaction)
    if (scope === undefined) return send(request)
    const text = /^(find|count|aggregate|groupBy)/.test(request.action) ? 'select' : request.args?.query
    return scope.send(text, () => send(request), true)
  }
}

function nest(this: Foreign, given: Foreign): unknown {
  const { _transactionWithCallback: original } = Object.getPrototypeOf(this._originalClient)
  const begin: Method = (callback) => original.call(this, { ...given, callback })
  const scope = scopes.get(this)
  return (scope === undefined ? begin : inTurn(begin, scope, ofPrisma, false))(given.callback)
}

/** `tx` inherits from the object that its models use. */
export function ofPrisma8(tx: Foreign, scope: Scope): object {
  const context: Foreign = Object.getPrototypeOf(tx)
  if (Object.hasOwn(context, 'query') && !scope.loan.gated.has(context)) gateQueryable(context, scope)
  return tx
}

/** Each operation of a model begins an activity, which has the same methods. One with several writes opens a savepoint. */
function gateQueryable(target: Foreign, scope: Scope): Foreign {
  scope.loan.gated.add(target)
  for (const key of Reflect.ownKeys(target)) {
    const name = typeof key === 'symbol' ? key.description : key
    const own = target[key]
    if (name === 'activitySource') gateQueryable(own, scope)
    else if (name === 'transaction') target[key] = inTurn(own, scope, gateQueryable, false)
    else if (name === 'startActivity')
      target[key] = async (activity: unknown) => gateQueryable(await own(activity), scope)
    else if (name === 'execute' || name === 'preparedStatementExecute')
      target[key] = (...given: Foreign[]) => scope.send(textOf(given[0]), () => own(...given), true)
    else if (name === 'query' || name === 'preparedStatementQuery')
      target[key] = (...given: Foreign[]) => gateRows(own(...given), textOf(given[0]), scope)
  }
  return target
}

/** A query is sent when its first row is asked for. */
function gateRows(rows: Foreign, text: unknown, scope: Scope): object {
  const generator: Foreign = Object(rows.generator)
  const { next } = generator
  generator.next = () => {
    generator.next = next
    return scope.send(text, () => generator.next(), true)
  }
  return rows
}

function textOf(plan: Foreign | undefined): unknown {
  return plan?.ast?.parts?.filter((part: unknown) => typeof part === 'string').join('?') ?? plan?.ast?.kind
}
