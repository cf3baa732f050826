import { randomUUID } from 'node:crypto'
import { mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { tryPidLock } from './pid-lock.ts'

/**
 * Records that this process uses the server, so that the last one to leave stops it, whoever started it. Processes
 * that were killed don't count.
 *
 * @returns stops using the server, and tells whether nobody else uses it; call it while holding the start lock
 */
export function joinUsers(dataDir: string): () => boolean {
  const folder = join(dataDir, 'users')
  mkdirSync(folder, { recursive: true })
  const lock = tryPidLock(join(folder, `${process.pid}-${randomUUID()}`))
  return () => {
    if (lock.held) lock.release()
    return readdirSync(folder).every((name) => isGone(join(folder, name)))
  }
}

/** If the lock can be taken, its process is gone, and its file is removed. */
function isGone(path: string): boolean {
  const lock = tryPidLock(path)
  if (lock.held) lock.release()
  return lock.held
}
