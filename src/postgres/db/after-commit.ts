import type { Ports } from '../../base/ports/ports.ts'
import type { Written } from '../../base/ports/written.ts'
import { isSingleUse, isTransaction, type Transaction } from './adapters/clients.ts'
import { askingForId } from './adapters/transaction-id.ts'
import { isHttpBatch } from './batch.ts'
import { CommitWatch, transactionIdOf } from './foreign-commit.ts'
import { outsideTransactions } from './open-transaction.ts'
import type { BatchResults, BatchWork, Db, DrizzlePg, Executor, TxOption } from './port.ts'
import { canShare } from './share-statement.ts'
import { mayHaveCommitted } from './may-have-committed.ts'

/** Called with what was written, after the commit. Also after a write that has lost its answer, and may have committed. */
export interface Deliver {
  (written: Written): void
  /** Keeps a serverless invocation alive while the store waits for the commit of a transaction that it didn't begin. */
  waitUntil?(work: Promise<unknown>): void
  /** Return false while there is nobody to wake, to save the statements that wait for such a commit. */
  isNeeded?(): boolean
  /** @internal Called instead if only messages have changed. */
  toQueues?(): void
}

/** What a write may have made due; `queues`: only messages. */
export type Told = Written | 'queues'

/** Returns what `deliver` does, which may be a promise. */
function pass(deliver: Deliver, told: Told): void {
  // after a call with `{ tx: false }`, a drain would otherwise run its jobs inside the caller's transaction
  return outsideTransactions(() => {
    if (told !== 'queues') return deliver(told)
    return deliver.toQueues === undefined ? deliver({ streamIds: 'all' }) : deliver.toQueues()
  })
}

/** A database, and how to report writes. */
export interface TellingDb {
  db: Db
  /**
   * Reports a write: at once, or when the transaction it belongs to commits. With `{ tx }`, await it: outside of
   * `write`, it sends a statement in the transaction.
   */
  tell(written: Told, options?: TxOption): Promise<void> | void
  /** Runs a write and reports it, so that both share a statement. @param wakes `itself`: `run` calls `tell` */
  write<T>(
    options: TxOption | undefined,
    run: () => Promise<T>,
    wakes: 'all' | 'queues' | 'itself',
  ): Promise<T>
}

/**
 * Reports writes after their commit. That costs no statement in transactions that were started with `transaction` and
 * `batch` of the returned database. For all others, see foreign-commit.ts.
 */
export function tellAfterCommit(db: Db, deliver: Deliver, ports: Ports): TellingDb {
  const open = new WeakMap<object, Told[]>()
  const foreign = tellAfterForeignCommit(db, deliver, ports)

  async function telling<T>(begin: (watch: (tx: DrizzlePg) => void) => Promise<T>): Promise<T> {
    const written: Told[] = []
    const result = await begin((tx) => void open.set(sessionOf(tx), written)).catch((error: unknown) => {
      // over HTTP, a write that succeeded has committed, even if another one rejects the batch
      const isInDoubt = !db.capabilities.interactiveTx || mayHaveCommitted(error)
      if (isInDoubt && written.length > 0) passAfterFailure(together(written))
      throw error
    })
    if (written.length > 0) pass(deliver, together(written))
    return result
  }

  /** The caller has to get the error of its write, not that of the wake. */
  function passAfterFailure(told: Told): void {
    try {
      pass(deliver, told)
    } catch (err) {
      ports.log.error({ err }, 'Could not wake others after a write that may have committed')
    }
  }

  /** A caller's transaction that has lost its connection can't be asked for its id, so that doesn't wait for a commit. */
  function tellInDoubt(told: Told, tx: Transaction | undefined): void {
    const own = tx && open.get(sessionOf(tx))
    if (own === undefined) passAfterFailure(told)
    else own.push(told)
  }

  /** A batch over HTTP has committed by the time that its writes return. A transaction is never one. */
  const commitsAtOnce = (tx: Transaction): boolean =>
    tx === db.drizzle || (!isSingleUse(tx) && isHttpBatch(tx))

  function tell(written: Told, options?: TxOption): Promise<void> | void {
    const tx = options?.tx || undefined
    const own = tx && open.get(sessionOf(tx))
    if (own !== undefined) return void own.push(written)
    return tx === undefined || commitsAtOnce(tx) ? void pass(deliver, written) : foreign.tell(written, tx)
  }

  return {
    tell,
    write(options, run, wakes) {
      const tx = options?.tx || undefined
      async function runAndTell(): ReturnType<typeof run> {
        const told: Told = wakes === 'queues' ? wakes : { streamIds: 'all' }
        let result: Awaited<ReturnType<typeof run>>
        try {
          result = await run()
        } catch (error) {
          if (mayHaveCommitted(error)) tellInDoubt(told, tx)
          throw error
        }
        // a loop that sends or redrives nothing must not keep the others awake
        const isEmpty = Array.isArray(result) && result.length === 0
        if (wakes !== 'itself' && !isEmpty) await tell(told, options)
        return result
      }
      const isForeign =
        tx !== undefined && isTransaction(tx) && !open.has(sessionOf(tx)) && !commitsAtOnce(tx)
      return isForeign && deliver.isNeeded?.() !== false ? askingForId(tx, runAndTell) : runAndTell()
    },
    db: {
      ...db,
      close() {
        foreign.stop()
        return db.close()
      },
      transaction: <T>(work: (tx: Executor) => Promise<T>) =>
        telling((watch) =>
          db.transaction((tx) => {
            watch(tx.drizzle)
            return work(tx)
          }),
        ),
      batch: <Items extends readonly unknown[]>(work: BatchWork<Items>): Promise<BatchResults<Items>> =>
        telling((watch) =>
          db.batch((tx) => {
            watch(tx)
            return work(tx)
          }),
        ),
    },
  }
}

/** Transactions wait together, except where one invocation can't wait for the statements of another, as in workerd. */
function tellAfterForeignCommit(
  db: Db,
  deliver: Deliver,
  ports: Ports,
): { tell(written: Told, tx: Transaction): Promise<void>; stop(): void } {
  const open = new Map<string, { written: Told[]; stopping: AbortController }>()
  const shared = canShare(db) ? new CommitWatch(db, ports) : undefined

  async function watch(id: string, written: Told[]): Promise<void> {
    const stopping = new AbortController()
    open.set(id, { written, stopping })
    const outcome = await (shared ?? new CommitWatch(db, ports)).outcomeOf(id, stopping)
    open.delete(id)
    // in doubt, deliver: a wake only finds what has committed
    if (outcome === 'aborted') return
    // part of this wait, for hosts that take no more work once they have responded
    await pass(deliver, together(written))
  }

  return {
    async tell(written, tx) {
      if (deliver.isNeeded?.() === false) return
      const id = await transactionIdOf(db, tx)
      const watched = open.get(id)
      if (watched !== undefined) return void watched.written.push(written)
      const failed = (err: unknown): void => ports.log.error({ err }, 'Delivery after a commit failed')
      const watching = watch(id, [written]).catch(failed)
      try {
        deliver.waitUntil?.(watching)
      } catch (error) {
        // outside a request, for example: no reason to roll back the caller's transaction
        failed(error)
      }
    },
    stop: () => open.forEach(({ stopping }) => stopping.abort()),
  }
}

/** What a transaction of Drizzle shares with its savepoints. */
function sessionOf(tx: Transaction): object {
  return (tx as Partial<DrizzlePg>)._?.session ?? tx
}

function together(all: readonly Told[]): Told {
  if (all.every((told) => told === 'queues')) return 'queues'
  const ids = all.map((told) => (told === 'queues' ? 'all' : told.streamIds))
  return { streamIds: ids.includes('all') ? 'all' : [...new Set(ids.flatMap((some) => some as number[]))] }
}
