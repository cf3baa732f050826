import { invalidInput } from '../../base/errors/millrace-error.ts'
import { sharedByCopies } from '../../base/ports/shared-by-copies.ts'

/**
 * How many batches are creating their writes in this call stack: calls in the meantime come from one of them.
 */
const making = sharedByCopies('makingBatches', () => ({ count: 0 }))

/** The calls that those batches have made. */
const made: Promise<unknown>[] = []

/** Lets a batch create its writes. Every call inside `work` has to be part of it. */
export function whileMaking<T>(work: () => T): T {
  const from = made.length
  making.count++
  try {
    return work()
  } catch (error) {
    // an item has thrown, so nobody gets the earlier calls, whose failures would end the process
    void Promise.allSettled(made.slice(from))
    throw error
  } finally {
    making.count--
    made.length = from
  }
}

/** Tells {@link whileMaking} of a call. */
export function noteCall(call: Promise<unknown>): void {
  if (making.count > 0) made.push(call)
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
