// When a connection closes, `begin` of postgres.js rejects, but its function goes on. In version 3, the next statement, COMMIT or
// ROLLBACK then ends the process, or runs outside the transaction if the connection has been opened again.
import { sleep } from '../../../base/ports/sleep.ts'
import { systemClock } from '../../../base/ports/system-ports.ts'
import { hasMethod } from './clients.ts'
import { asOwner, lend } from './lend.ts'

type Work<Tx, T> = (tx: Tx) => Promise<T>

/** Lends the transaction of `begin` to `work`. If it is one of postgres.js, also under Drizzle, nothing is sent after its end. */
export function outlivePostgresJs<Tx, T>(
  begin: (work: Work<Tx, T>) => Promise<T>,
  work: Work<Tx, T>,
): Promise<T> {
  return asOwner((owner) =>
    begin(async (tx) => {
      const scope: unknown = Object(tx).session?.client ?? tx
      if (!hasMethod(scope, 'savepoint') || !hasMethod(scope, 'unsafe')) return lend(tx, work, owner)
      try {
        return await lend(tx, work, owner)
      } catch (error) {
        // if the socket has failed, let it close first
        await sleep(systemClock, 1)
        throw error
      } finally {
        // the caller has its error
        if (owner.hasEnded) await new Promise(() => {})
      }
    }),
  )
}
