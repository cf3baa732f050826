import type { Db, DrizzlePg, Executor } from '../port.ts'
import { isMillraceError } from '../../../base/errors/millrace-error.ts'
import { createTurns } from '../../../base/ports/in-turn.ts'
import { dropIfLeftOpen, isBusy } from '../client-internals.ts'
import { whileWatched } from '../pool-watch.ts'
import { transactionEnded } from '../transaction-ended.ts'
import { translateError, translateSharedError } from '../translate-error.ts'
import { createCommitWaker, type CommitWaker, type OpenWakes } from './commit-waker.ts'
import { drizzleTransaction } from './drizzle-transaction.ts'
import type { GuardedPool, PooledClient } from './pool.ts'
import { storeClosed } from './store-closed.ts'

/** What transactions on a pool are made of. */
interface TransactionParts<Client> {
  pool: GuardedPool<Client>
  toDrizzle: (client: Client) => DrizzlePg
  /** What a transaction has in common with its database. */
  base: Omit<Executor, 'drizzle'>
  waker: CommitWaker
}

/**
 * Runs a transaction on a pooled client. Drizzle's own transactions leak the client if BEGIN fails, and replace the
 * caller's error with that of a ROLLBACK on a dead connection.
 *
 * Errors of `work` are passed on as they are, and failures of BEGIN and COMMIT are translated. If `close` has cut
 * the connection, the error is STORE_CLOSED.
 */
async function transactionOn<Client extends PooledClient, T>(
  { pool, toDrizzle, base, waker }: TransactionParts<Client>,
  work: (tx: Executor) => Promise<T>,
): Promise<T> {
  const client = await pool.acquire().catch((error: unknown) => {
    throw translateError(error)
  })
  let failure: { error: unknown } | undefined
  let reusable = false
  let over = false
  let wakes: OpenWakes | undefined
  const direct = { ...base, drizzle: toDrizzle(client) }
  try {
    const result = await toDrizzle(clientOfTransaction(client, () => over)).transaction(
      async (drizzle) => {
        const begun = waker.begin(drizzle)
        const done = await work({ ...base, drizzle })
          .catch((error: unknown) => {
            failure = { error }
            throw error
          })
          .finally(() => (over = true))
        await begun.beforeCommit(direct)
        wakes = begun
        return done
      },
      // reading streams requires this level, whatever the database's default is
      { isolationLevel: 'read committed' },
    )
    reusable = true
    return result
  } catch (error) {
    const thrown = failure === undefined ? translateSharedError(error, base.schema) : failure.error
    // don't reuse it if the rollback failed too, or if the server is read-only or shutting down: after a failover,
    // only a new connection reaches the new primary
    reusable = failure !== undefined && error === failure.error && !isConnectionLoss(thrown)
    // Drizzle 1 doesn't report a rollback that has timed out
    reusable &&= !isBusy(client)
    throw pool.cut && isConnectionLoss(thrown) ? storeClosed() : thrown
  } finally {
    // the caller doesn't wait for the wakes
    const waking = reusable ? wakes?.afterCommit(direct) : null
    if (!waking) client.release(!reusable)
    else
      waking.then(
        () => client.release(),
        () => client.release(true),
      )
  }
}

function isConnectionLoss(error: unknown): boolean {
  return isMillraceError(error) && error.code === 'DATABASE_UNAVAILABLE'
}

/** Starts transactions on the pool, or those of the caller's own Drizzle database. */
export function transactionsOn<Client extends PooledClient>(
  parts: Omit<TransactionParts<Client>, 'waker'>,
  own: (DrizzlePg & { $client: object }) | undefined,
): Db['transaction'] {
  const { pool, base } = parts
  const all = { ...parts, waker: createCommitWaker() }
  if (own === undefined) return (work) => transactionOn(all, work)
  return async (work) => {
    if (pool.closed) throw storeClosed()
    return whileWatched(own.$client, () =>
      drizzleTransaction(own, base.schema, (drizzle) => {
        dropIfLeftOpen(own.$client, drizzle)
        return work({ ...base, drizzle })
      }),
    )
  }
}

/**
 * The client as a transaction uses it. It runs one query after the other: `pg` does that itself, but will stop in its next
 * version. Once the work is done, it only accepts COMMIT and ROLLBACK. A query of a call that nobody awaited would run
 * outside the transaction, or in the next one on this client.
 */
function clientOfTransaction<Client extends PooledClient>(client: Client, isOver: () => boolean): Client {
  const { query } = client as unknown as { query(...args: unknown[]): Promise<unknown> }
  const takeTurns = createTurns()
  const queued = {
    query: async (...args: unknown[]) => {
      if (isOver() && !isEnd(args[0])) throw transactionEnded()
      return takeTurns(() => query.apply(client, args))
    },
  }
  return queued as unknown as Client
}

function isEnd(query: unknown): boolean {
  const text = typeof query === 'string' ? query : (query as { text: string }).text
  return text === 'commit' || text === 'rollback'
}
