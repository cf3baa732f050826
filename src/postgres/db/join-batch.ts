// Drizzle's `batch` asks each item for its statement without waiting, but ours are only ready after schemas, hashes and
// declarations. So we wrap the `batch` of its session class. A list without a call of ours passes through as it is.
import { invalidInput, type MillraceError } from '../../base/errors/millrace-error.ts'
import { uncached, uniqueStatement } from '../../base/ports/uncached.ts'
import { asDrizzle } from './adapters/as-drizzle.ts'
import { hasMethod, senderOf, type Transaction } from './adapters/clients.ts'
import { isHttpDatabase, type BatchDatabase, type BatchSession } from './adapters/http-database.ts'
import { cutAtParameters } from './adapters/statement-text.ts'
import { asCallersBatch, retryingOutdated } from './batch.ts'
import { isOwnRefusal } from './fail-batch.ts'
import { rethrowWrappedSignal, translateError } from './translate-error.ts'

/** A call that waits for a batch, or to be awaited. */
export interface HeldCall {
  db: BatchDatabase
  run(tx: Transaction): Promise<unknown>
  /** Decides where its result comes from. Only the first one counts. */
  take(outcome: () => Promise<unknown>): void
  taken: AbortSignal
}

const held = new WeakMap<object, HeldCall>()
const joined = new WeakSet<object>()
/** The calls since the last microtask. */
let justMade: HeldCall[] = []

/** Makes the batches of a call's database accept `item` for it. */
export function joinBatches(item: object, call: HeldCall): void {
  held.set(item, call)
  if (justMade.push(call) === 1) queueMicrotask(() => (justMade = []))
  const shared = Object.getPrototypeOf(call.db._.session) as BatchSession
  if (joined.has(shared)) return
  joined.add(shared)
  const { batch } = shared
  shared.batch = function (this: BatchSession, items, options) {
    const calls = items.map((one) => held.get(one as object))
    const reason = reasonAgainst(this, items, calls)
    if (reason !== undefined) return Promise.reject(refuseCalls(reason, calls))
    if (calls.every((one) => one === undefined)) return batch.call(this, items, options)
    const results = commit(items, calls, (queries) => batch.call(this, queries, options))
    calls.forEach((one, at) => one?.take(async () => (await results)[at]))
    return results
  }
}

const reasons = {
  wrapped:
    'of db.batch is a promise. Put each call in the list as it is, with `{ tx: db }`, and without `async`, `then` or `catch` around it',
  started:
    'of db.batch has already run. Make each call in the list, without `await`, and use it once: `db.batch([query, events.publish(event, { tx: db })])`',
  otherDatabase: 'of db.batch has another `tx`. Pass the same `db` whose batch you call: `{ tx: db }`',
  otherList:
    'can only join db.batch, not `pipeline`, `parallel` or the batch of another `tx`. Pass the same `db` whose batch you call: `{ tx: db }`',
}

type Calls = readonly (HeldCall | undefined)[]

function reasonAgainst(
  session: BatchSession,
  items: readonly unknown[],
  calls: Calls,
): keyof typeof reasons | undefined {
  const ours = calls.filter((call) => call !== undefined)
  const hasPromise = items.some((item) => item instanceof Promise && !hasMethod(item, '_prepare'))
  if (hasPromise && ours.length + justMade.length > 0) return 'wrapped'
  if (new Set(ours).size < ours.length || ours.some(({ taken }) => taken.aborted)) return 'started'
  // `$withAuth` of Drizzle 0 wraps the session and its members in proxies, but not their prototypes
  const clientOf = (of: BatchSession): unknown =>
    (Object.getOwnPropertyDescriptor(of, 'client') ?? Object.getOwnPropertyDescriptor(of, 'httpClient'))
      ?.value
  return ours.some(({ db }) => clientOf(db._.session) !== clientOf(session)) ? 'otherDatabase' : undefined
}

/** Rejects the calls of a list. If we can't see all its items, any call that was just made may be one of them. */
export function refuseCalls(reason: keyof typeof reasons, calls: Calls): MillraceError {
  const error = invalidInput('item', reasons[reason])
  for (const call of reason === 'wrapped' || reason === 'otherList' ? [...calls, ...justMade] : calls)
    call?.take(() => Promise.reject(error))
  return error
}

/** The `tx` of a call that is awaited without a batch. */
export function onItsOwn(db: BatchDatabase): Transaction {
  const tx = { query: async (text: string, values: unknown[]) => queryOf(db, text, values) }
  // any other may be a connection on which the caller has begun a transaction
  return isHttpDatabase(db) ? asCallersBatch(asDrizzle(tx), false) : tx
}

/** A query of the caller's database. It only runs if it is awaited. */
function queryOf(db: BatchDatabase, text: string, values: unknown[]): PromiseLike<unknown> {
  return senderOf(db)(cutAtParameters(isHttpDatabase(db) ? uniqueStatement(text) : text, values))
}

/** A query of the batch, and who waits for its answer. */
interface Part {
  query: unknown
  resolve(answer: unknown): void
  reject(error: unknown): void
}

/** An item of the list. */
interface Item {
  /** Undefined: it has ended without a statement, such as a send of no messages. */
  part: Promise<Part | undefined>
  result: Promise<unknown>
}

function commit(items: readonly unknown[], calls: Calls, send: BatchSession['batch']): Promise<unknown[]> {
  return retryingOutdated(async () => {
    const started = items.map((item, at) => (calls[at] ? startCall(calls[at]) : startQuery(item)))
    const results = started.map(({ result }) => result)
    const settled = Promise.allSettled(results)
    let answers: unknown[] = []
    try {
      // if a call is rejected before it has its statement, nothing is sent
      const parts = (await Promise.all(started.map(({ part }) => part))).filter((part) => part !== undefined)
      if (parts.length > 0) answers = await uncached(() => send(parts.map(({ query }) => query)))
      parts.forEach(({ resolve }, at) => resolve(answers[at]))
    } catch (error) {
      await Promise.allSettled(started.map(async ({ part }) => (await part)?.reject(error)))
      rethrowWrappedSignal(error)
      // the errors of the caller's own queries stay as Drizzle throws them
      throw isOwnRefusal(error) ? translateError(error) : error
    } finally {
      await settled
    }
    const { metrics } = answers as { metrics?: object }
    return Object.assign(await Promise.all(results), metrics && { metrics })
  })
}

function startQuery(query: unknown): Item {
  let part!: Part
  const result = new Promise((resolve, reject) => (part = { query, resolve, reject }))
  return { part: Promise.resolve(part), result }
}

function startCall({ db, run }: HeldCall): Item {
  let first: Item | undefined
  let onPart: (part: Item['part']) => void
  const asked: Item['part'] = new Promise((resolve) => (onPart = resolve))
  function query(text: string, values: unknown[]): Promise<unknown> {
    // only a read has a second statement: see `assertNoBatch`
    if (first !== undefined) return first.result.then(() => queryOf(db, text, values))
    first = startQuery(queryOf(db, text, values))
    onPart(first.part)
    return first.result
  }
  const result = run(asCallersBatch(asDrizzle({ query }), true))
  return { part: Promise.race([asked, result.then(() => undefined)]), result }
}
