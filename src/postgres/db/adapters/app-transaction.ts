import type { MillraceError } from '../../../base/errors/millrace-error.ts'
import { createAsyncContext, slowsPromises, type AsyncContext } from '../../../base/ports/async-context.ts'
import { sharedByCopies } from '../../../base/ports/shared-by-copies.ts'
import type { AppNotes } from './unsent-writes.ts'

/** A transaction or a savepoint of Drizzle that the app has begun. */
export interface AppTransaction {
  /** Whose `transaction` method has begun it. */
  source: object
  outer: AppTransaction | undefined
  /** Its function hasn't returned yet. */
  isRunning: boolean
  hasEnded: boolean
  /** Our writes that are under way in it. Its end waits for them. */
  writes: Set<Promise<unknown>>
  /** Why it must not commit. */
  misuse?: MillraceError
  /** The writes of Drizzle that the app has built, but not used. */
  notes?: AppNotes
}

/** The app's transactions in whose functions the caller runs, from the inside out. They may have ended since. */
export const enclosingTransactions: AsyncContext<readonly AppTransaction[]> = sharedByCopies(
  'enclosingTransactions',
  createAsyncContext<readonly AppTransaction[]>,
)

/**
 * `running`: how many of their functions haven't returned. `quiet`: how many have begun since a write without `{ tx }` was made
 * while one was running.
 */
export const transactionCounts: { running: number; quiet: number } = sharedByCopies(
  'transactionCounts',
  () => ({ running: 0, quiet: 0 }),
)

const maxQuiet = 1_000
let isContextSlow: boolean | undefined

/**
 * Whether the next transaction gets a context. Where that costs a tenth of its CPU time, it doesn't while no write could have been refused
 * for a long time. The next such write switches it on again, so at most the transactions that are open then go unchecked.
 */
export function needsContext(): boolean {
  return ++transactionCounts.quiet <= maxQuiet || !(isContextSlow ??= slowsPromises())
}
