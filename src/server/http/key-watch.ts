import type { Clock, TimerHandle } from '../../base/ports/ports.ts'
import type { AttachWaker, Waker } from '../../base/ports/waker.ts'
import type { AppOptions } from './context.ts'
import type { KnownKeys } from './known-keys.ts'

/** Calls `end` when the key with this hash, as `versionOf` gives it, is revoked or changed, in any process. Returns a function that stops this. */
export type WatchKey = (hash: string, end: () => void) => () => void

/** Without wakes, each request looks this often at what the others have found. */
const tickMs = 1_000

/**
 * Watches the keys of waiting requests, with one statement for all of them.
 *
 * @param withinMs a request ends within this time, even if no wake arrives
 */
export function createKeyWatch(
  { ports: { clock }, attach }: Pick<AppOptions, 'ports' | 'attach'>,
  known: KnownKeys,
  withinMs: number,
): WatchKey {
  return attach === undefined
    ? pollKeys(known, clock, withinMs)
    : listenForKeys(known, clock, attach, withinMs)
}

/** A revocation sends a wake. One more check finds keys that were revoked before their request arrived, while the cache had them. */
function listenForKeys(known: KnownKeys, clock: Clock, attach: AttachWaker, lookMs: number): WatchKey {
  const watched = new Map<string, Set<() => void>>()
  let timer: TimerHandle | undefined
  let lookAt = 0
  let waker: Waker | undefined

  function lookLater(inMs = lookMs): void {
    if (timer !== undefined && lookAt <= clock.now() + inMs) return
    if (timer !== undefined) clock.clearTimeout(timer)
    lookAt = clock.now() + inMs
    timer = clock.setTimeout(() => {
      timer = undefined
      void look()
    }, inMs)
  }

  async function look(): Promise<void> {
    const revoked = await known.confirm(watched.keys())
    for (const hash of revoked ?? []) for (const end of Array.from(watched.get(hash) ?? [])) end()
    if (watched.size > 0 && revoked === undefined) lookLater()
  }

  async function listen(own: Waker): Promise<void> {
    while ((await own.wait()) !== 'aborted') await look()
  }

  return (hash, end) => {
    const ends = watched.get(hash) ?? new Set()
    watched.set(hash, ends.add(end))
    if (waker === undefined) {
      waker = attach('k', lookMs)
      void listen(waker)
    }
    lookLater(Math.max(0, lookMs - known.ageMs(hash)))
    return () => {
      ends.delete(end)
      if (ends.size === 0 && watched.get(hash) === ends) watched.delete(hash)
      if (watched.size > 0) return
      waker?.close()
      waker = undefined
      if (timer !== undefined) clock.clearTimeout(timer)
      timer = undefined
    }
  }
}

/**
 * In workerd, a timer ends with its request, and one request can't end another. So each has its own timer and ends itself,
 * and the first one that finds a check due makes it for all.
 */
function pollKeys(known: KnownKeys, clock: Clock, withinMs: number): WatchKey {
  const everyMs = withinMs - 2 * tickMs
  const watched = new Map<string, { wantedAt: number; isRevoked: boolean }>()
  let sweptAt = -Infinity
  let askedAt = -Infinity
  let checkedAt = -Infinity

  function want(hash: string): { isRevoked: boolean } {
    const key = watched.get(hash) ?? { wantedAt: 0, isRevoked: false }
    watched.set(hash, key)
    key.wantedAt = clock.now()
    return key
  }

  function forgetUnwanted(now: number): void {
    if (now - sweptAt < withinMs) return
    sweptAt = now
    for (const [hash, { wantedAt }] of watched) if (now - wantedAt > withinMs) watched.delete(hash)
  }

  async function check(now: number): Promise<void> {
    askedAt = now
    forgetUnwanted(now)
    const revoked = await known.confirm(watched.keys())
    if (revoked === undefined) return
    checkedAt = Math.max(checkedAt, now)
    for (const hash of revoked) want(hash).isRevoked = true
  }

  return (hash, end) => {
    const since = clock.now() - known.ageMs(hash)
    const endIfRevoked = (): void => void (want(hash).isRevoked && end())
    let timer = clock.setTimeout(function tick() {
      timer = clock.setTimeout(tick, tickMs)
      endIfRevoked()
      const now = clock.now()
      if (now - Math.max(since, checkedAt) >= everyMs && now - askedAt >= 2 * tickMs)
        void check(now).then(endIfRevoked)
    }, tickMs)
    forgetUnwanted(clock.now())
    want(hash)
    return () => clock.clearTimeout(timer)
  }
}
