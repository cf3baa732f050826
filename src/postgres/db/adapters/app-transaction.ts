import type { MillraceError } from '../../../base/errors/millrace-error.ts'
import { createAsyncContext, type AsyncContext } from '../../../base/ports/async-context.ts'
import { sharedByCopies } from '../../../base/ports/shared-by-copies.ts'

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
}

/** The app's transactions in whose functions the caller runs, from the inside out. They may have ended since. */
export const enclosingTransactions: AsyncContext<readonly AppTransaction[]> = sharedByCopies(
  'enclosingTransactions',
  createAsyncContext<readonly AppTransaction[]>,
)
