// The path of every public call, for jobs, streams and the store. A handle only does the work. A table beside it describes
// each of its calls, and `expose` does the rest, in the order of `enter`, `start` and `make`.
import {
  type KnownCalls,
  type KnownArguments,
  assertArguments,
  checkDirect,
} from '../../base/errors/unknown-options.ts'
import { hasMethod, mayBeBatched, type Transaction } from './adapters/clients.ts'
import { transactionCounts } from './adapters/app-transaction.ts'
import { holdingEnd, isLentClient } from './adapters/hold-end.ts'
import { lending } from './adapters/lend.ts'
import {
  appTransactionsOf,
  finishBeforeEnd,
  isAppTransaction,
  watchDrizzle,
} from './adapters/watch-drizzle.ts'
import type { TellingDb } from './after-commit.ts'
import { copyArguments } from './copy-arguments.ts'
import { refusedRepeat, replays } from './guard-repeats.ts'
import { refusedCall, refusedLate } from './guard-writes.ts'
import { hold, type HoldParts } from './held-call.ts'
import { assertJoined, assertNoBareTx, besideTransaction } from './open-transaction.ts'
import { batchInMaking } from './part-of-batch.ts'
import type { Db, TxOption } from './port.ts'
import { transactionEnded } from './transaction-ended.ts'

/** Describes a call that returns a promise. */
export interface Call {
  /** The position of the argument that can have `{ tx }`. With one, the call can be an item of the caller's batch. */
  options?: number
  /**
   * Makes it a write, and says whom it wakes after its commit. `all`: any work may be due. `queues`: only messages.
   * `itself`: its own code tells. NOTIFY is part of its statement.
   */
  wakes?: 'all' | 'queues' | 'itself' | 'nobody'
  /** Whether a consumer's replay must not repeat it: see guard-writes.ts. Default: whether it is a write. */
  sends?: boolean
  /** It adds events or messages, so the replay of a run must not repeat it: see guard-repeats.ts. `data`: its first argument is the user's own. */
  adds?: true | 'data'
  /** It doesn't depend on what the app declares. */
  skipsDeclarations?: true
  /** Turns the caller's arguments into those of the handle. It starts before any wait, so the caller can reuse its objects. */
  prepare?(...given: never[]): Promise<unknown[]>
}

/** Describes a member with calls of its own. With `assertName`, it is a function that returns a handle by name. */
interface Branch<Table = object> {
  calls: Table
  assertName?(name: string): void
}

/** Describes each member of a handle. `direct`: it returns no promise, and is only passed on. */
export type Calls<Handle> = { [Name in Exclude<keyof Handle, 'name'>]: Description<Handle[Name]> }

type Description<Member> = Member extends (...given: infer Given) => infer Result
  ? Result extends Promise<unknown>
    ? Call & ([OptionsAt<Given>] extends [never] ? { options?: never } : { options: OptionsAt<Given> })
    : 'direct' | Required<Branch<Calls<Result>>>
  : Branch<Calls<Member>>

type OptionsAt<Given extends unknown[]> = {
  [At in keyof Given]-?: 'tx' extends keyof NonNullable<Given[At]>
    ? At extends `${infer Position extends number}`
      ? Position
      : never
    : never
}[number]

/** The database on which a call runs. */
export interface Target {
  db: Db
  /** Absent: nobody is told of writes. */
  telling?: TellingDb | undefined
}

/** What a store or an app adds to its calls. */
export interface CallPath<Opened extends Target> extends HoldParts {
  /** It is asked at each call. */
  open(): Opened
  /** False: the call has to pass `afterDeclaring`. */
  hasDeclared?(opened: Opened): boolean
  afterDeclaring?<T>(opened: Opened, options: TxOption | undefined, call: () => Promise<T>): Promise<T>
  /** What `close` has to know. */
  writes?: Writes
}

/** The writes of an app since its last `close`. */
export interface Writes {
  hasAny: boolean
  /** Those that commit by themselves and haven't ended. Absent where a promise belongs to one request. */
  pending: Set<Promise<unknown>> | undefined
}

/** Without `takes`, it is a callback, which may get any arguments. */
type CheckedCall = Call & { takes: KnownArguments | undefined }

type Method = (...given: unknown[]) => Promise<unknown>
type Members = Record<string, Method>

/**
 * Returns the public form of a handle. It opens nothing until a call is made.
 *
 * @param known the options of its calls, from known-options.ts
 * @param create makes the handle, once for each database
 * @param owner the handle's name, for messages
 */
export function expose<Handle extends object, Opened extends Target>(
  table: NoInfer<Calls<Handle>>,
  known: KnownCalls,
  path: CallPath<Opened>,
  create: (opened: Opened) => Handle,
  owner?: string,
): Omit<Handle, 'name'> {
  watchDrizzle()
  // kept, because concurrent calls of one handle share their statements
  const handles = new WeakMap<Opened, Handle>()
  function handleOf(opened: Opened): Members {
    if (!handles.has(opened)) handles.set(opened, create(opened))
    return handles.get(opened) as Members
  }
  function memberOf(name: string, described: Call | Branch | 'direct'): object {
    const methodOf = (opened: Opened): Method => handleOf(opened)[name]!
    const own = known[name] as KnownCalls | undefined
    if (described === 'direct') return checkDirect(own, (...given) => methodOf(path.open())(...given))
    const fullName = owner === undefined ? name : `${owner}.${name}`
    if (!('calls' in described)) {
      const call = { ...described, takes: known[name] as KnownArguments | undefined }
      return (...given: unknown[]) => enter(path, call, fullName, methodOf, given)
    }
    const { calls, assertName } = described
    if (assertName === undefined) return expose<object, Opened>(calls, own!, path, methodOf, name)
    return checkDirect(own, (...given) => {
      const named = given[0] as string
      assertName(named)
      return {
        name: named,
        ...expose<object, Opened>(calls, own!, path, (opened) => methodOf(opened)(...given), named),
      }
    })
  }
  const exposed: Record<string, object> = {}
  for (const [name, described] of Object.entries<Call | Branch | 'direct'>(table))
    exposed[name] = memberOf(name, described)
  return exposed as Handle
}

/** Not async: a batch has to see its calls before the first `await`. */
function enter<Opened extends Target>(
  path: CallPath<Opened>,
  call: CheckedCall,
  name: string,
  methodOf: (opened: Opened) => Method,
  given: unknown[],
): Promise<unknown> {
  const repeat = call.adds && replays.running > 0 ? refusedRepeat(name, call.adds, given) : undefined
  if (repeat !== undefined) return repeat
  const options = optionsOf(call, given)
  const tx = options?.tx
  const isWrite = call.wakes !== undefined
  const needsTx = isWrite && call.options !== undefined
  const db = (): Db => path.open().db
  const refused =
    lending.hasBegun || (transactionCounts.running > 0 && !isAppTransaction(tx))
      ? refusedCall({ name, options, needsTx, sends: call.sends ?? isWrite, db }, path.ports.log)
      : undefined
  if (isWrite && hasMethod(tx, 'escapeLiteral') && !isLentClient(tx as object))
    return (
      refused ??
      holdingEnd(tx as object, (mustWait) => {
        const kept = mustWait ? copyArguments(given) : given
        return () => start(path, call, methodOf, kept)
      })
    )
  if (tx !== false && !mayBeBatched(tx)) return refused ?? start(path, call, methodOf, given)
  const copy = { ...options }
  // a held call starts later
  const kept = tx === false ? given : copyArguments(given)
  const startIn = (own: Transaction | undefined): Promise<unknown> =>
    refused ?? start(path, call, methodOf, kept.with(call.options!, { ...copy, tx: own }))
  // the handles never see `false`
  if (tx === false) return refused ?? besideTransaction(() => startIn(undefined))
  return hold(name, tx, startIn, path)
}

function start<Opened extends Target>(
  path: CallPath<Opened>,
  call: CheckedCall,
  methodOf: (opened: Opened) => Method,
  given: unknown[],
): Promise<unknown> {
  const around = call.wakes === undefined ? [] : appTransactionsOf(optionsOf(call, given)?.tx)
  if (around.some(({ hasEnded }) => hasEnded)) return refusedLate(transactionEnded(), path.ports.log)
  const making = finishBeforeEnd(make(path, call, methodOf, given), around)
  batchInMaking.calls?.push(making)
  if (call.wakes === undefined || path.writes === undefined) return making
  path.writes.hasAny = true
  const { pending } = path.writes
  if (pending === undefined || optionsOf(call, given)?.tx !== undefined) return making
  pending.add(making)
  // a new promise, so that a failure that nobody handles is still reported
  return making.finally(() => pending.delete(making))
}

async function make<Opened extends Target>(
  path: CallPath<Opened>,
  call: CheckedCall,
  methodOf: (opened: Opened) => Method,
  given: unknown[],
): Promise<unknown> {
  let options = optionsOf(call, given)
  // first, because its fields would count as unknown options
  if (options?.tx === undefined) assertNoBareTx(options)
  if (call.takes !== undefined) assertArguments(call.takes, given)
  const opened = path.open()
  const { db, telling } = opened
  const { wakes } = call
  // after an `await`, nobody could tell that the call came from a batch
  if (wakes !== undefined && call.options !== undefined && options?.tx === undefined)
    assertJoined(db.drizzle, options)
  const mustWait = !call.skipsDeclarations && path.hasDeclared?.(opened) === false
  let prepared = given
  if (call.prepare !== undefined) prepared = await call.prepare(...(given as never[]))
  else if (mustWait && wakes !== undefined) prepared = copyArguments(given)
  options = optionsOf(call, prepared)
  const run = (): Promise<unknown> => methodOf(opened)(...prepared)
  const runAndWake =
    telling === undefined || wakes === undefined || wakes === 'nobody'
      ? run
      : () => telling.write(options, run, wakes)
  return mustWait ? path.afterDeclaring!(opened, options, runAndWake) : runAndWake()
}

function optionsOf({ options }: Call, given: unknown[]): TxOption | undefined {
  return options === undefined ? undefined : (given[options] as TxOption | undefined)
}
