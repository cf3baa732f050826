import { versionOf } from '../../admin/keys/find-changed.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { systemClock } from '../../base/ports/system-ports.ts'
import type { RouteContext } from './route-context.ts'

/** How many requests can wait at once: event streams, long polls, and claims and locks that wait. */
export interface WaitLimits {
  /** For each API key. The root key has no such limit. Default: 500. */
  perKey?: number
  /** In total. The tokens of one API key can use half of it. Default: 5000. */
  inAll?: number
}

/** The place of one waiting request. */
export interface Place {
  /** Keeps it for as long again, from now. */
  renew(): void
  leave(): void
}

/** Counts waiting requests. In workerd, a request whose client has left ends without running any more code, so places expire. */
export interface Places {
  /**
   * @param issuer who created the token of the request: there can be any number of tokens, so together they get
   *   half of all places
   * @param forMs the request leaves or renews the place within this time
   * @throws TOO_MANY_REQUESTS
   */
  take(subject: string, issuer?: string, forMs?: number): Place
}

/** Only data, so that it keeps nothing of a vanished request in memory. */
interface Held {
  holders: string[]
  until: number
}

/** For a timer or a last statement that is late. */
const graceMs = 10_000
const sweepMs = 1_000

export function createPlaces(
  { perKey = 500, inAll = 5000 }: WaitLimits = {},
  clock: Clock = systemClock,
): Places {
  const taken = new Map<string, number>()
  const all = new Set<Held>()
  let sweptAt = -Infinity

  function count({ holders }: Held, by: 1 | -1): void {
    for (const who of holders) {
      const rest = (taken.get(who) ?? 0) + by
      if (rest === 0) taken.delete(who)
      else taken.set(who, rest)
    }
  }

  function free(held: Held): void {
    if (all.delete(held)) count(held, -1)
  }

  function freeExpired(now: number): void {
    if (now - sweptAt < sweepMs) return
    sweptAt = now
    for (const held of all) if (held.until <= now) free(held)
  }

  function hold(holders: string[], forMs: number): Place {
    const held = { holders, until: 0 }
    function renew(): void {
      held.until = clock.now() + forMs + graceMs
      // also after it has expired, because the process may only have been frozen
      if (!all.has(held)) count(held, 1)
      all.add(held)
    }
    renew()
    return { renew, leave: () => free(held) }
  }

  return {
    take(subject, issuer = 'root', forMs = 0) {
      freeExpired(clock.now())
      const bounds: [who: string, most: number, noun: string][] = []
      if (subject !== 'root') bounds.push([subject, perKey, 'this API key has'])
      if (issuer !== 'root')
        bounds.push([`tokens of ${issuer}`, inAll / 2, 'the tokens of this API key have'])
      for (const [who, most, noun] of bounds)
        if ((taken.get(who) ?? 0) >= most) throw tooMany(`${noun} ${most} requests waiting`, most)
      if (all.size >= inAll) throw tooMany(`this server has ${all.size} requests waiting`, inAll)
      const holders = bounds.map(([who]) => who)
      return hold(holders, forMs)
    },
  }
}

function tooMany(problem: string, limit: number): MillraceError {
  return new MillraceError('TOO_MANY_REQUESTS', `${problem}, and no more may`, { details: { limit } })
}

/**
 * Takes a place for a waiting request.
 *
 * @param forMs as in {@link Places.take}
 * @param onRevoked called when the request's key is revoked or changed, or its session ends
 * @throws TOO_MANY_REQUESTS
 */
export function takePlace(c: RouteContext, forMs: number, onRevoked: () => void): Place {
  const { places, watchKey, subject, grant } = c.caller
  // a customer can create any number of keys
  const tenant = grant.tenant?.name
  const who = grant.isAppLogin ? 'app login' : tenant === undefined ? subject : `tenant ${tenant}`
  const place = places.take(who, grant.token?.issuer, forMs)
  const { issuer = subject, tenantKey } = grant.token ?? {}
  const watched = [issuer !== 'root' && versionOf(issuer, grant), tenantKey, grant.session]
  const unwatch = watched.map((key) => key && watchKey(key, onRevoked))
  return {
    renew: () => place.renew(),
    leave() {
      for (const end of unwatch) if (end) end()
      place.leave()
    },
  }
}

/**
 * Runs something that may wait, in its own place.
 *
 * @param work has to stop waiting when the signal aborts, because the client has disconnected, or its key was
 *   revoked
 * @throws TOO_MANY_REQUESTS
 */
export async function inPlace<T>(
  c: RouteContext,
  waitMs: number | undefined,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const gone = c.req.raw.signal
  if (!waitMs) return work(gone)
  const revoked = new AbortController()
  const { leave } = takePlace(c, waitMs, () => revoked.abort())
  try {
    return await work(AbortSignal.any([gone, revoked.signal]))
  } finally {
    leave()
  }
}
