import type { Db } from './port.ts'
import { splitRefused } from './split-refused.ts'

/** One caller's part of a statement. */
interface Call<Item, Result> {
  items: readonly Item[]
  resolve(results: Result[]): void
  reject(reason: unknown): void
}

/**
 * Whether callers in one process can share statements. Not with HTTP drivers, because on Workers, a request can't
 * wait for what another one has sent.
 */
export function canShare({ capabilities }: Db): boolean {
  return capabilities.sharedStatements ?? capabilities.interactiveTx
}

/** Options for sharing statements. */
export interface ShareOptions {
  /** The maximum number of items that share a statement. A single call can have more. */
  maxItems: number
  /** Even the first call waits for those that follow in the same turn of the event loop. Default: false. */
  gathers?: boolean
  /** Called when no calls are left. */
  onIdle?(): void
}

/**
 * If a statement takes longer than this, the next one no longer waits for it. So a statement that hangs on a lock
 * or a dead connection only holds up the calls that share it.
 */
const patienceMs = 100
/** The maximum number of statements that run at the same time, no matter how long they take. */
const maxUnderWay = 4

/**
 * Waits until callers that were just answered could make their next call, so that it joins those that are waiting.
 * Without this, with sixteen publishers in a loop, one and fifteen of them would take turns, and need twice as many
 * commits.
 */
export const soon: (run: () => void) => void = realImmediate() ?? ((run) => setTimeout(run, 0))

/** The set-up of Jest or Vitest may have faked the timers before this import. Theirs have a `clock`, and wait for the test. */
function realImmediate(): ((run: () => void) => void) | undefined {
  if (!('clock' in Object(globalThis.setImmediate))) return globalThis.setImmediate
  const { scheduler } = process.getBuiltinModule('node:timers/promises')
  return (run) => void scheduler.yield().then(run)
}

/**
 * Calls that arrive while a statement is running share the next one. No call waits for others to arrive, and with
 * many callers, each needs only a part of a round trip and a commit. A call is never split, and gets the results
 * for its own items.
 *
 * @param run runs one statement, and returns a result for each item, in the same order
 */
export function shareStatement<Item, Result>(
  run: (items: readonly Item[]) => Promise<readonly Result[]>,
  { maxItems, gathers = false, onIdle = () => {} }: ShareOptions,
): (items: readonly Item[]) => Promise<Result[]> {
  const waiting: Call<Item, Result>[] = []
  let underWay = 0
  let young = false

  function next(): void {
    if (waiting.length === 0 && underWay === 0) onIdle()
    if (waiting.length === 0 || young || underWay >= maxUnderWay) return
    let mine = true
    const age = (): void => {
      if (mine) young = false
      mine = false
    }
    const patience = setTimeout(() => {
      age()
      next()
    }, patienceMs)
    young = true
    underWay++
    void settle(run, takeShare(waiting, maxItems)).then(() => {
      clearTimeout(patience)
      soon(() => {
        age()
        underWay--
        next()
      })
    })
  }
  return (items) =>
    new Promise((resolve, reject) => {
      waiting.push({ items, resolve, reject })
      if (!gathers) next()
      else if (waiting.length === 1) soon(next)
    })
}

/** Takes the calls that fit into one statement, in order, but at least one. */
function takeShare<Item, Result>(waiting: Call<Item, Result>[], maxItems: number): Call<Item, Result>[] {
  let fitting = 0
  for (let size = 0; fitting < waiting.length; fitting++) {
    size += waiting[fitting]!.items.length
    if (fitting > 0 && size > maxItems) break
  }
  return waiting.splice(0, fitting)
}

/** Runs calls together, so that none fails because Postgres refuses another. Never rejects. */
function settle<Item, Result>(
  run: (items: readonly Item[]) => Promise<readonly Result[]>,
  all: Call<Item, Result>[],
): Promise<void> {
  async function together(calls: Call<Item, Result>[]): Promise<void> {
    const results = await run(calls.length === 1 ? calls[0]!.items : calls.flatMap(({ items }) => items))
    let next = 0
    for (const { items, resolve } of calls) resolve(results.slice(next, (next += items.length)))
  }
  return splitRefused(all, together, (calls, error) => calls.forEach(({ reject }) => reject(error)))
}
