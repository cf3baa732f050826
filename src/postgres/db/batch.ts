import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { sharedByCopies } from '../../base/ports/shared-by-copies.ts'
import { whileMaking } from './part-of-batch.ts'
import type { BatchResults, BatchWork, Db, DrizzlePg, Executor } from './port.ts'
import { isCatalogueOutdated } from './translate-error.ts'

const batches = sharedByCopies('batches', () => new WeakSet<object>())
const ofCallers = new WeakSet<object>()
const preparations = sharedByCopies('batchPreparations', () => new WeakMap<object, Promise<unknown>>())

/** How often event types can change while a batch is being sent, before it fails. */
const maxTries = 5

/** Whether this is the `tx` of a batch over HTTP, which has committed by the time that its writes get their answers. */
export function isHttpBatch(tx: object): boolean {
  return ofCallers.has(tx) || (batches.has(tx) && !('rollback' in tx))
}

/** Whether the other items of a batch have committed by the time that a write can throw. Its statement has to fail instead. */
export function commitsWithOthers({ drizzle }: Executor): boolean {
  return batches.has(drizzle) && isHttpBatch(drizzle)
}

/** Whether this `tx` stands for the caller's own database over HTTP: see join-batch.ts. */
export function isCallersBatch(tx: object): boolean {
  return ofCallers.has(tx)
}

/** @param hasOthers false: the call is the only item, so it may take several statements */
export function asCallersBatch(tx: DrizzlePg, hasOthers: boolean): DrizzlePg {
  ofCallers.add(tx)
  if (hasOthers) batches.add(tx)
  return tx
}

/**
 * Makes a call of a batch over HTTP, which is only sent after `work`, and not if that rejects. Our own batch sends its statements
 * in the order in which they come, so there the call doesn't wait.
 */
export function callAfter<T>(tx: object, work: Promise<unknown>, call: () => Promise<T>): Promise<T> {
  if (ofCallers.has(tx)) return work.then(call)
  const all = Promise.all([preparations.get(tx), work])
  preparations.set(tx, all)
  return Promise.all([all, call()]).then(([, answer]) => answer)
}

/** What {@link callAfter} has been given for this batch. */
export function preparationsOf(tx: object): Promise<unknown> | undefined {
  return preparations.get(tx)
}

/**
 * Sends a batch over HTTP. Its events were checked against event types that may be outdated. In that case, nothing was
 * stored, and the writes run again with the new types, which their publishes have loaded in the meantime.
 */
export async function retryingOutdated<T>(send: () => Promise<T>): Promise<T> {
  for (let tries = 1; ; tries++) {
    try {
      return await send()
    } catch (error) {
      if (tries === maxTries || !isCatalogueOutdated(error)) throw error
    }
  }
}

/** Starts the writes of a batch on `tx`. A query of Drizzle runs when its result is awaited. */
export function startBatch<Items extends readonly unknown[]>(
  tx: DrizzlePg,
  work: BatchWork<Items>,
): Promise<unknown>[] {
  batches.add(tx)
  const items: unknown = whileMaking(() => work(tx))
  if (!Array.isArray(items)) throw invalidInput('batch', 'must return a list of its calls: `(tx) => [ … ]`')
  return items.map((item) => Promise.resolve(item))
}

/** A batch for drivers with transactions: it runs in one. */
export function batchInTransaction<Items extends readonly unknown[]>(
  transaction: Db['transaction'],
  work: BatchWork<Items>,
): Promise<BatchResults<Items>> {
  return transaction(async ({ drizzle }) => {
    const items = startBatch(drizzle, work)
    const settled = Promise.allSettled(items)
    try {
      return (await Promise.all(items)) as BatchResults<Items>
    } finally {
      // no write may still be running when the transaction ends
      await settled
    }
  })
}

/**
 * Rejects a write that needs an answer before its next statement, because a batch gets no answers before it has
 * committed.
 *
 * @throws TRANSACTION_UNSUPPORTED
 */
export function assertNoBatch({ drizzle }: Executor, write: string): void {
  if (!batches.has(drizzle)) return
  throw new MillraceError(
    'TRANSACTION_UNSUPPORTED',
    `${write} needs several statements, so it cannot be part of a batch: call it on its own, or in a transaction`,
  )
}
