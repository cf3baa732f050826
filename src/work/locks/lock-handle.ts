import type { Calls } from '../../postgres/db/calls.ts'
import type { Db, TxOption } from '../../postgres/db/port.ts'
import { assertSharedName } from '../../base/names/names.ts'
import { acquireLock, type AcquireOptions } from './acquire.ts'
import { releaseLock, renewLock, type RenewOptions } from './hold.ts'
import type { Lock } from './lock.ts'
import { readLock, type LockState } from './read-lock.ts'
import { tryAcquireLock, type TryAcquireOptions } from './try-acquire.ts'
import { withLock, type LockPorts, type WithLock } from './with-lock.ts'

/** A lock by name. */
export interface LockHandle {
  readonly name: string
  /** Null: somebody else holds it. */
  tryAcquire(options: TryAcquireOptions): Promise<Lock | null>
  /** Null: somebody else still held it after `waitMs`. */
  acquire(options: AcquireOptions): Promise<Lock | null>
  renew(lock: Pick<Lock, 'token'>, options: RenewOptions): Promise<Date | null>
  release(lock: Pick<Lock, 'token'>, options?: TxOption): Promise<boolean>
  /** Runs `work` while holding the lock. */
  with<T>(
    options: AcquireOptions,
    work: (lock: Lock, signal: AbortSignal) => Promise<T>,
  ): Promise<WithLock<T>>
  /** The lock's state, for display only; null: nobody has held it lately. */
  state(options?: TxOption): Promise<LockState | null>
}

export const lockCalls: Calls<LockHandle> = {
  tryAcquire: { options: 0, wakes: 'nobody', sends: false, skipsDeclarations: true },
  renew: { options: 1, wakes: 'nobody', sends: false, skipsDeclarations: true },
  release: { options: 1, wakes: 'nobody', sends: false, skipsDeclarations: true },
  // these can wait for long, so they must not hold up `close`
  acquire: { skipsDeclarations: true },
  with: { skipsDeclarations: true },
  state: { options: 0, skipsDeclarations: true },
}

/**
 * Creates a handle for a lock. Sends no statement.
 *
 * @throws INVALID_NAME
 */
export function createLockHandle(name: string, db: Db, ports: LockPorts): LockHandle {
  assertSharedName('lock', name)
  return {
    name,
    tryAcquire: (options) => tryAcquireLock(db, name, options),
    acquire: (options) => acquireLock(db, ports, name, options),
    renew: ({ token }, options) => renewLock(db, { name, token }, options),
    release: ({ token }, options) => releaseLock(db, { name, token }, options),
    with: (options, work) => withLock(db, ports, name, options, work),
    state: (options) => readLock(db, name, options),
  }
}
