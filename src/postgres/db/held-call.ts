// With a database of Drizzle that has `batch` as `tx`, a call may be on its way into that batch. So it starts like a
// query of Drizzle: when it is awaited, or when the batch takes it (Q3).
import type { Ports } from '../../base/ports/ports.ts'
import { sleep } from '../../base/ports/sleep.ts'
import type { BatchDatabase } from './adapters/http-database.ts'
import { retryingOutdated } from './batch.ts'
import { joinBatches, onItsOwn, refuseCalls, type HeldCall } from './join-batch.ts'

/** What a call needs to report that nobody has awaited it. */
export interface HoldParts {
  ports: Pick<Ports, 'clock' | 'log'>
  waitUntil?: ((work: Promise<unknown>) => void) | undefined
}

/** The options of a call for `db.batch([…])`, where `db` is a database of Drizzle. */
export interface InBatch {
  tx: { $with: unknown; batch: unknown }
}

/** Options whose `tx` decides the type of the call's {@link Answer}. Overloads would hide what is wrong with a call. */
export type WithTx<Options, Tx> = Omit<Options, 'tx'> & {
  /** Your transaction: of Drizzle, Prisma, Kysely, Knex, postgres.js or `pg`. A database of Drizzle: for its `batch`. `false`: on purpose outside of it. */
  tx?: Tx | false
}

/** A promise. With a database of Drizzle that has `batch` as `tx`, it can also be an item of that batch. */
export type Answer<Result, Tx> = [Tx] extends [InBatch['tx']] ? BatchItem<Result> : Promise<Result>

/** A handle's calls without their types for `db.batch`. */
export type PlainCalls<Handle, Name extends keyof Handle> = Omit<Handle, Name> & {
  [Call in Name]: Handle[Call] extends (...given: infer Given) => infer Result
    ? (...given: Given) => Result
    : never
}

/** The forms for `db.batch` of a handle's calls that take one argument before their options. */
export type BatchCalls<Handle, Name extends keyof Handle> = {
  [Call in Name]: Handle[Call] extends (input: infer Input, options?: infer Options) => Promise<infer Result>
    ? (input: Input, options: Options & InBatch) => BatchItem<Result>
    : never
} & Handle

/** A call that you can await, or pass to `db.batch`. `_` only exists for the compiler. */
export type BatchItem<Result> = Promise<Result> & {
  readonly _: { readonly dialect: 'pg'; readonly result: Result }
}

/** A call that hasn't started by then is logged. It can still be awaited or batched later. */
const forgottenMs = 2_000

/** Holds a call until it is awaited, or the `batch` of `db` takes it. Otherwise it never runs: its batch may have failed to begin. */
export function hold(
  name: string,
  db: BatchDatabase,
  run: HeldCall['run'],
  { ports, waitUntil }: HoldParts,
): Promise<unknown> {
  const taken = new AbortController()
  let settle: (outcome: Promise<unknown>) => void
  const result = new Promise((resolve) => (settle = resolve))
  // a batch reports the failure itself
  result.catch(() => {})
  function take(outcome: () => Promise<unknown>): void {
    if (taken.signal.aborted) return
    taken.abort()
    settle(outcome())
  }
  const runAlone = (): void => take(() => retryingOutdated(() => run(onItsOwn(db))))

  async function logIfForgotten(): Promise<void> {
    await sleep(ports.clock, forgottenMs, taken.signal)
    if (taken.signal.aborted) return
    ports.log.error(
      { call: name },
      `${name} has not run: with \`{ tx: db }\`, a call only starts when you await it, or when db.batch takes it. Add the missing \`await\`, unless its batch failed before it began`,
    )
  }
  const watching = logIfForgotten()
  try {
    waitUntil?.(watching)
  } catch {
    // outside a request, there is nothing to keep alive
  }

  // Not a native promise, whose `then` neither `await` nor a Worker's `waitUntil` would call
  const item: Promise<unknown> = Object.assign(Object.create(Promise.prototype), {
    // oxlint-disable-next-line unicorn/no-thenable -- awaiting it starts the call
    then(...handlers: Parameters<typeof result.then>) {
      // a batch in the same expression comes first
      queueMicrotask(runAlone)
      return result.then(...handlers)
    },
    /** Only a list that we haven't joined calls this. */
    _prepare() {
      throw refuseCalls('otherList', [call])
    },
  })
  const call: HeldCall = { db, run, take, taken: taken.signal }
  joinBatches(item, call)
  return item
}
