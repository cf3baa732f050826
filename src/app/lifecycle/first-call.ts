// A deployment's first call has to find its declarations in the database, as its later calls do (J1).
import { isCallersBatch, isHttpBatch } from '../../postgres/db/batch.ts'
import { isMakingBatch } from '../../postgres/db/part-of-batch.ts'
import type { Db, TxOption } from '../../postgres/db/port.ts'
import { canShare } from '../../postgres/db/share-statement.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import type { PlainStore } from '../../store.ts'
import { endsWithin } from '../../base/ports/deadline.ts'
import type { Clock } from '../../base/ports/ports.ts'
import type { Declared } from './declared.ts'
import type { KeptDeployment } from './keep-deployment.ts'

/** Makes a call after the declarations are stored. Once they are, it makes it at once. */
export type AfterDeclaring = <T>(options: TxOption | undefined, call: () => Promise<T>) => Promise<T>

/** What {@link declaringFirst} needs. */
export interface FirstCallParts {
  store: PlainStore
  clock: Clock
  declared: Declared
  deployment: KeptDeployment
  /** False: there is no database, or another copy of the app is started in this process, whose declarations apply. */
  mayDeclare(): boolean
}

/**
 * The declarations take a connection of their own, which may wait for the caller's transaction. So the call goes ahead
 * after this time. In a transaction, that is well before Prisma ends it.
 */
const waitMs = { alone: 5_000, inTransaction: 2_000 }

export function declaringFirst(parts: FirstCallParts): AfterDeclaring {
  const { store, clock, declared, deployment, mayDeclare } = parts
  let shared: Promise<void> | undefined

  /** Whoever gets the wake of the next write tries again, and logs the error. Returns whether it was tried in earnest. */
  async function sync(): Promise<boolean> {
    try {
      if (await (await deployment.get()).sync(store.db)) deployment.owesWake = true
      return true
    } catch (error) {
      return !isMillraceError(error) || !error.retryable
    }
  }
  async function wait(ms: number): Promise<void> {
    const { revision } = declared
    const syncing = sync()
    if (!(await endsWithin(clock, ms, syncing)) || (await syncing)) deployment.triedRevision = revision
  }
  return (options, call) => {
    if (deployment.isSynced) deployment.triedRevision = declared.revision
    if (deployment.triedRevision === declared.revision) return call()
    const tx = options?.tx
    if (isMakingBatch() || (tx && !canWaitIn(store.db, tx)) || !mayDeclare()) return call()
    const ms = tx ? waitMs.inTransaction : waitMs.alone
    // on Workers, a promise belongs to one request
    const waiting = canShare(store.db) ? (shared ??= wait(ms).finally(() => (shared = undefined))) : wait(ms)
    // a write wakes others itself, but only after its commit
    return tx ? waiting.then(call) : waiting.then(call).finally(() => deployment.owesWake && store.deliver())
  }
}

/** Whether a call in this transaction can wait for a statement on another connection. */
export function canWaitIn({ pool }: Db, tx: object): boolean {
  const isOnlySession = pool?.hasOneSession === true || (pool?.size === 1 && pool.lacksSpare === true)
  return isCallersBatch(tx) || (!isOnlySession && !isHttpBatch(tx))
}
