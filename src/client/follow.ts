import { isMillraceError, type MillraceError } from '../base/errors/millrace-error.ts'
import { assertTenantOrAll } from '../base/errors/tenant-or-all.ts'
import { createBackoff } from '../base/ports/backoff.ts'
import { aborted, sleep } from '../base/ports/sleep.ts'
import { systemClock } from '../base/ports/system-ports.ts'
import type { FollowOptions, ReadOptions } from './types.ts'
import { isHidden, onVisibility } from './visibility.ts'
import { warnOfProxy } from './warn-of-proxy.ts'

/** Less than the 30 s that the server allows, and less than the idle timeout of most proxies. */
const defaultWaitSeconds = 25
const defaultPollMs = 1000
const retry = { minMs: 100, maxMs: 2000 }

/** Reads one page of the followed stream. */
export type ReadPage<Event> = (options: ReadOptions) => Promise<{ events: Event[]; next: number }>

/** Where to continue; undefined: with the next new event. */
type Place = number | undefined

/**
 * Yields the events after an offset, or only new ones, then further ones as they arrive, until the signal aborts.
 * If the server is down, it waits until it is back. If the server doesn't support waiting, it polls every `pollMs`.
 *
 * @throws errors of reading that trying again can't solve
 */
export async function* follow<Event>(
  read: ReadPage<Event>,
  options: FollowOptions,
): AsyncGenerator<Event, void, undefined> {
  assertTenantOrAll(options)
  const { signal, pollMs = defaultPollMs } = options
  const ask = createAsking(read, options)
  let after: Place = options.from === undefined ? (options.after ?? 0) : undefined
  while (!isAborted(signal)) {
    const askedAt = systemClock.now()
    const page = await (after === undefined || options.whileHidden
      ? ask(after, signal)
      : whileShown((shown) => ask(after, shown), signal))
    if (page === undefined) continue
    yield* page.events
    // a customer's key gets opaque offsets, which have no order
    const idle = page.events.length === 0 && page.next === after
    after = page.next
    if (idle) await sleep(systemClock, Math.max(0, pollMs - (systemClock.now() - askedAt)), signal)
  }
}

/** Ends a request when the tab is hidden. In a hidden tab, it only waits until that is shown, and returns undefined. */
async function whileShown<T>(
  ask: (signal: AbortSignal) => Promise<T>,
  outer: AbortSignal | undefined,
): Promise<T | undefined> {
  const over = new AbortController()
  const end = (): void => over.abort()
  outer?.addEventListener('abort', end, { signal: over.signal })
  onVisibility(end, over.signal)
  try {
    return isHidden() ? void (await aborted(over.signal)) : await ask(over.signal)
  } finally {
    end()
  }
}

/** Tries until there is a response; undefined: the signal aborted. */
function createAsking<Event>(read: ReadPage<Event>, options: FollowOptions) {
  const { from, limit, types, tenant, waitSeconds = defaultWaitSeconds } = options
  let canWait = true
  const backoff = createBackoff(retry)
  let interrupted = false

  async function overcome(error: unknown, signal: AbortSignal | undefined): Promise<void> {
    if (canWait && isWaitRefusal(error)) {
      canWait = false
      return
    }
    if (!isPassing(error)) throw error
    if (!options.onInterrupted) warnOfProxy(error)
    else if (!interrupted) options.onInterrupted(error)
    interrupted = true
    await sleep(systemClock, backoff.next(), signal)
  }

  // don't wait when asking for the current position: if that response got lost, events in the meantime would be
  // missed
  const startOf = (after: Place): ReadOptions =>
    after === undefined ? { from } : { after, ...(canWait ? { waitSeconds } : {}) }

  return async (after: Place, signal: AbortSignal | undefined) => {
    while (!isAborted(signal)) {
      try {
        const page = await read({ ...startOf(after), limit, types, tenant, signal })
        if (interrupted) options.onResumed?.()
        interrupted = false
        backoff.reset()
        return page
      } catch (error) {
        if (isAborted(signal)) return undefined
        await overcome(error, signal)
      }
    }
    return undefined
  }
}

function isAborted(signal: AbortSignal | undefined): boolean {
  return signal?.aborted === true
}

function isWaitRefusal(error: unknown): boolean {
  return isMillraceError(error) && error.code === 'INVALID_INPUT' && error.details.field === 'wait'
}

/** Errors that occur while the server or its database restarts. */
function isPassing(error: unknown): error is MillraceError {
  return isMillraceError(error) && (error.retryable || error.code === 'STORE_CLOSED')
}
