import { linkSync, readFileSync, unlinkSync, writeFileSync } from 'node:fs'
import { randomUUID } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { processExists, processStart } from './process-identity.ts'

/** The result of {@link tryPidLock}: the lock, or the process that holds it. */
export type PidLock = { held: true; release(): void } | { held: false; pid: number }

interface Holder {
  pid: number
  start: string | undefined
  id: string
}

/**
 * Takes the lock file at `path` if no living process of this machine holds it. The file contains the holder's
 * process id, and the lock of a dead process is taken over. A process can't take the same lock twice.
 *
 * It is synchronous, so that the lock can be released in an exit hook.
 */
export function tryPidLock(path: string): PidLock {
  const own: Holder = { pid: process.pid, start: processStart(process.pid), id: randomUUID() }
  const draft = `${path}.${own.id}`
  writeFileSync(draft, JSON.stringify(own), { mode: 0o644 })
  try {
    // a hard link appears with its content, or not at all
    for (;;) {
      if (tryLink(draft, path)) return { held: true, release: () => release(path, own.id) }
      const holder = readHolder(path)
      if (holder === undefined) continue
      if (isAlive(holder)) return { held: false, pid: holder.pid }
      // Only one process at a time may remove a dead lock, and it checks again first. Otherwise a second process
      // could remove the new lock that the first has just created.
      const removal = tryPidLock(`${path}.removal`)
      if (!removal.held) return removal
      release(path, holder.id)
      removal.release()
    }
  } finally {
    unlinkSync(draft)
  }
}

/**
 * Waits for the lock.
 *
 * @returns the release function, or `undefined` when `timeoutMs` ran out
 */
export async function waitForPidLock(path: string, timeoutMs: number): Promise<(() => void) | undefined> {
  const deadline = performance.now() + timeoutMs
  for (;;) {
    const lock = tryPidLock(path)
    if (lock.held) return lock.release
    if (performance.now() > deadline) return undefined
    await delay(25)
  }
}

function isAlive(holder: Holder): boolean {
  if (!processExists(holder.pid)) return false
  return holder.start === undefined || holder.start === processStart(holder.pid)
}

function release(path: string, id: string): void {
  if (readHolder(path)?.id === id) unlinkSync(path)
}

function readHolder(path: string): Holder | undefined {
  try {
    return JSON.parse(readFileSync(path, 'utf8')) as Holder
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    // cut off by a full disk or a crash: nobody holds it
    if (error instanceof SyntaxError) return { pid: 0, start: undefined, id: 'unreadable' }
    throw error
  }
}

function tryLink(draft: string, path: string): boolean {
  try {
    linkSync(draft, path)
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false
    throw error
  }
}
