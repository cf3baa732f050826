import { lru } from 'tiny-lru'
import type { Db } from '../../postgres/db/port.ts'
import { canShare } from '../../postgres/db/share-statement.ts'
import type { Grant } from '../../admin/keys/api-key.ts'
import { findChanged, hashOf, versionOf } from '../../admin/keys/find-changed.ts'
import { findGrant } from '../../admin/keys/find-grant.ts'
import { endsWithin } from '../../base/ports/deadline.ts'
import type { Clock } from '../../base/ports/ports.ts'

/**
 * If a key is revoked on another server, it can still be used here for this long. During this time, a known key
 * needs no query.
 */
export const knownMs = 10_000
/** Earlier than that, so that no request has to look up its own key while all of them are being confirmed. */
const confirmMs = 8_000
/** A key is confirmed with the others if it was used this recently. A long poll returns within half of it. */
const inUseMs = 60_000
/** Limits the memory. If more keys are in use, some have to be looked up again. */
export const maxKnown = 10_000

interface Entry {
  grant: Grant
  checkedAt: number
  usedAt: number
}

/** The cache of API keys, and of the rows behind tenants' tokens and sessions. */
export interface KnownKeys {
  /** What the key with this hash gives access to; null: there is no such key. */
  lookUp(hash: string): Promise<Grant | null>
  /**
   * Checks these versions of keys (see `versionOf`) and all keys that are in use. Returns the versions
   * that were revoked or have changed; undefined if the
   * database doesn't answer. One statement.
   */
  confirm(watched: Iterable<string>): Promise<Set<string> | undefined>
  /** How long ago this version of a key was last found in the database; 0 if it isn't cached. */
  ageMs(version: string): number
  /** A key was revoked on this server. */
  forget(): void
}

/** One statement confirms all keys that are in use, so their number doesn't matter. */
export function createKnownKeys(db: Db, clock: Clock): KnownKeys {
  const known = lru<Entry>(maxKnown)
  /** Counts revocations: anything that was looked up during one may be outdated. */
  let revocations = 0
  let confirmedAt = -Infinity
  /** If it is slow, requests wait for it: their own statements would fill the pool. Not where they can't share one. */
  let confirming: Promise<unknown> | undefined

  function confirm(watched: Iterable<string>): Promise<Set<string> | undefined> {
    const checking = check(watched).finally(() => {
      if (confirming === checking) confirming = undefined
    })
    if (canShare(db)) confirming = checking
    return checking
  }

  async function check(watched: Iterable<string>): Promise<Set<string> | undefined> {
    const now = (confirmedAt = clock.now())
    const asked = new Map(Array.from(watched, (version) => [version, entryOf(version)]))
    for (const [hash, entry] of known.entries() as [string, Entry][])
      if (now - entry.usedAt < inUseMs) asked.set(versionOf(hash, entry.grant), entry)
    const keys = Array.from(asked, ([version, entry]) => ({ version, secret: entry?.grant.tenant?.secret }))
    const changed = await findChanged(db, keys).catch(() => undefined)
    if (changed === undefined) return undefined
    for (const [version, entry] of asked) {
      if (changed.has(version)) known.delete(hashOf(version))
      else if (entry !== undefined) entry.checkedAt = Math.max(entry.checkedAt, now)
    }
    return changed
  }

  function entryOf(version: string): Entry | undefined {
    const hash = hashOf(version)
    const entry = known.peek(hash)
    return entry && versionOf(hash, entry.grant) === version ? entry : undefined
  }

  async function lookUp(hash: string): Promise<Grant | null> {
    const now = clock.now()
    let remembered = known.get(hash)
    if (remembered !== undefined) {
      remembered.usedAt = now
      const ageMs = now - remembered.checkedAt
      if (known.size > 1 && Math.min(ageMs, now - confirmedAt) >= confirmMs) await confirm([])
      else if (ageMs >= knownMs && confirming !== undefined) await endsWithin(clock, confirmMs, confirming)
      remembered = known.get(hash)
    }
    if (remembered !== undefined && now - remembered.checkedAt < knownMs) return remembered.grant
    const before = revocations
    const grant = await findGrant(db, hash)
    if (revocations !== before) return lookUp(hash)
    known.delete(hash)
    if (grant !== null) known.set(hash, { grant, checkedAt: now, usedAt: now })
    return grant
  }

  return {
    lookUp,
    confirm,
    ageMs(version) {
      const entry = entryOf(version)
      return entry === undefined ? 0 : clock.now() - entry.checkedAt
    },
    forget() {
      revocations += 1
      known.clear()
    },
  }
}
