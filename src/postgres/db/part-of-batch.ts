import { invalidInput } from '../../base/errors/millrace-error.ts'
import { sharedByCopies } from '../../base/ports/shared-by-copies.ts'

/**
 * How many batches are creating their writes in this call stack: calls in the meantime come from one of them.
 */
const making = sharedByCopies('makingBatches', () => ({ count: 0 }))

/** The calls that the innermost of those batches has made. Each call adds itself. */
export const batchInMaking: { calls?: Promise<unknown>[] | undefined } = {}

/** Lets a batch create its writes. Every call inside `work` has to be part of it. */
export function whileMaking<T>(work: () => T): T {
  const outer = batchInMaking.calls
  const calls = (batchInMaking.calls = [])
  making.count++
  try {
    return work()
  } catch (error) {
    // an item has thrown, so nobody gets the earlier calls, whose failures would end the process
    void Promise.allSettled(calls)
    throw error
  } finally {
    making.count--
    batchInMaking.calls = outer
  }
}

/** Whether the caller is one of a batch's writes. */
export function isMakingBatch(): boolean {
  return making.count > 0
}

/**
 * Throws for calls inside a batch that can't be part of it, because they would commit on their own, even if the
 * batch fails. For calls that can be part of a transaction, see `assertJoined`.
 *
 * @throws INVALID_INPUT
 */
export function assertPartOfBatch(options: { tx?: unknown } | undefined): void {
  if (making.count > 0 && options?.tx === undefined)
    throw invalidInput('tx', 'is missing: in a batch, pass `{ tx }` to every call')
}
