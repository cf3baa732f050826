import type { Clock, Log, Ports } from './ports.ts'
import { nonce, uncached } from './uncached.ts'

const startedAt = performance.timeOrigin

/** The clock of the process. `now()` never goes back. */
export const systemClock: Clock = {
  now: () => Math.floor(startedAt + performance.now()),
  date: () => new Date(),
  // a deadline may have passed already, and Node warns of a negative delay
  setTimeout: (fn, ms) => setTimeout(fn, Math.max(0, ms)),
  clearTimeout: (handle) => clearTimeout(handle as ReturnType<typeof setTimeout>),
}

/** A log that ignores everything. */
export const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {} }

/**
 * Creates the real ports.
 *
 * @param log where to log; default: nowhere
 */
export function createSystemPorts(log: Log = silentLog): Ports {
  return {
    clock: systemClock,
    random: Math.random,
    log,
    fetch(input, init) {
      // a fragment is part of the key of Next.js's cache, but the receiver never sees it
      const unique = input instanceof Request ? input : `${input}#${nonce()}`
      // Called directly, fetch would lose its `this` on workerd ("Illegal invocation").
      return uncached(() => globalThis.fetch(unique, init))
    },
  }
}
