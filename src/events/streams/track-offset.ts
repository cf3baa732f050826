import { isMillraceError } from '../../base/errors/millrace-error.ts'
import type { Db } from '../../postgres/db/port.ts'
import { readOnlyState } from '../../postgres/db/translate-error.ts'
import { findOffset, passEvents, type ConsumerId, type SeekGuard } from './consumer-offsets.ts'

/** What was saved through a consumer's handle. */
export interface OwnSaves {
  /** Without that, a subscription may only be looking at the events of somebody else's consumer. */
  hasAny?: boolean
  /** It tells a seek from a loop that has yet to save. */
  last?: { offset: number }
  /** Of the subscription that the handle's last event came from. */
  guard?: OffsetTracker | undefined
}

/** Keeps a subscription and its consumer's saved offset in step. */
export interface OffsetTracker extends SeekGuard {
  /** A save has found a seek back, so the subscription has to start again. */
  readonly isOutdated: boolean
  /** Call it for each event that is yielded: the handle's saves are then for this subscription. */
  guardSaves(offset: number): void
  /** For a save of the handle, which may come late: for an event that was only yielded before a seek back. */
  guardFor(offset: number): SeekGuard
  /** Set when the subscription ends. Only the handle's next save can still be for one of its events. */
  hasEnded?: boolean
  /** The saved offset. */
  start(): Promise<number>
  /**
   * For a subscription that has nothing left to yield. If the consumer has saved `done`, and its handle saves, it advances to `next` (S11). Returns the
   * saved offset, and whether somebody has moved it back (S12); null if there is none, or a transaction is about to change it.
   *
   * @param done the subscription wants no event after this offset, up to `next`
   */
  compare(done: number, next: number): Promise<{ saved: number; isMovedBack: boolean } | null>
}

export function trackOffset(db: Db, id: ConsumerId, saves: OwnSaves): OffsetTracker {
  let seen = 0
  let seenSave: OwnSaves['last']
  let seekId: string | null = null
  let isOutdated = false
  let yielded = 0
  let beforeSeek: { seekId: string | null; yielded: number } = { seekId, yielded }
  // a consumer that was deleted has lost its id
  const isNewSeek = (found: string | null): boolean => found !== null && found !== seekId
  return {
    get seekId() {
      return seekId
    },
    get isOutdated() {
      return isOutdated
    },
    notice(found) {
      isOutdated ||= isNewSeek(found)
    },
    guardSaves(offset) {
      yielded = offset
      saves.guard = this
    },
    guardFor(offset) {
      return yielded < offset && offset <= beforeSeek.yielded
        ? { seekId: beforeSeek.seekId, notice: this.notice }
        : this
    },
    async start() {
      seenSave = saves.last
      const found = await findOffset(db, id)
      if (isNewSeek(found?.seekId ?? null)) beforeSeek = { seekId, yielded }
      yielded = found?.saved ?? 0
      seekId = found?.seekId ?? null
      isOutdated = false
      return (seen = found?.saved ?? 0)
    },
    async compare(done, next) {
      const { last } = saves
      const expected = Math.max(seen, last === seenSave ? 0 : last!.offset)
      const through = saves.hasAny ? next : 0
      const found = await findOffset(db, id)
      if (found !== null && isNewSeek(found.seekId)) return { saved: found.saved, isMovedBack: true }
      let saved = found?.saved ?? null
      // deleting a consumer retires it, and is no seek
      if (saved === null) seen = 0
      // our own save may be in a transaction that is still open, which the lock shows
      else if (saved >= seen && (saved < expected || (done <= saved && saved < through)))
        saved = await passEvents(db, id, done, through).catch(nullIfDenied)
      if (saved === null) return null
      seen = saved
      seenSave = last
      return { saved, isMovedBack: saved < expected }
    },
  }
}

/** A role or a session that only reads can subscribe too. */
function nullIfDenied(error: unknown): null {
  if (
    isMillraceError(error) &&
    (error.code === 'PERMISSION_DENIED' || error.details.sqlState === readOnlyState)
  )
    return null
  throw error
}
