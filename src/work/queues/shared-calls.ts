import { lru } from 'tiny-lru'
import { assertJoined } from '../../postgres/db/open-transaction.ts'
import { assertPartOfBatch } from '../../postgres/db/part-of-batch.ts'
import type { Db } from '../../postgres/db/port.ts'
import { canShare, shareStatement } from '../../postgres/db/share-statement.ts'
import {
  defaultMessagesPerClaim,
  claimMessages,
  maxMessagesPerClaim,
  type Claimed,
  type ClaimOptions,
} from './claim-messages.ts'
import type { ClaimedMessage, Held } from './message.ts'
import { ackMessages, assertHeld, maxItems, type SettleOptions } from './settle-messages.ts'

/** The result for one place in a shared claim: a message, or when to look again. */
type Place = { message: ClaimedMessage } | { nextDueMs: number | null }

/**
 * Like claimMessages, for many callers in one process. Concurrent calls with the same types and lease time share a
 * statement. Callers are served in the order of their calls.
 */
export function createSharedClaim(db: Db, queue: string): (options?: ClaimOptions) => Promise<Claimed> {
  const groups = lru<(places: readonly null[]) => Promise<Place[]>>(maxGroups)
  function groupOf({ types, leaseMs }: ClaimOptions): (places: readonly null[]) => Promise<Place[]> {
    const key = JSON.stringify([types ?? [], leaseMs ?? null])
    const found = groups.get(key)
    if (found !== undefined) return found
    const group = shareStatement<null, Place>(
      (places) => claimPlaces(db, queue, { types, leaseMs, limit: places.length }),
      { maxItems: maxMessagesPerClaim },
    )
    groups.set(key, group)
    return group
  }
  return async (options = {}) => {
    // a claim can't be part of a batch
    assertPartOfBatch(undefined)
    const limit = Math.min(Math.floor(options.limit ?? defaultMessagesPerClaim), maxMessagesPerClaim)
    if (!(limit > 0) || !canShare(db)) return claimMessages(db, queue, options)
    const places = await groupOf(options)(Array.from({ length: limit }, () => null))
    const messages = places.flatMap((place) => ('message' in place ? [place.message] : []))
    const last = places.at(-1)!
    return { messages, nextDueMs: 'message' in last ? 0 : last.nextDueMs }
  }
}

/** Like {@link createSharedClaim}, for any number of queues. */
export function createSharedClaims(db: Db): (queue: string, options?: ClaimOptions) => Promise<Claimed> {
  const queues = lru<ReturnType<typeof createSharedClaim>>(maxQueues)
  return (queue, options) => {
    if (!queues.has(queue)) queues.set(queue, createSharedClaim(db, queue))
    return queues.get(queue)!(options)
  }
}

/** Callers can ask for any queue name. */
const maxQueues = 1000
/** More combinations of types and lease times than callers of one queue normally use. */
const maxGroups = 100

async function claimPlaces(
  db: Db,
  queue: string,
  options: ClaimOptions & { limit: number },
): Promise<Place[]> {
  const { messages, nextDueMs } = await claimMessages(db, queue, options)
  return Array.from({ length: options.limit }, (_, place) => {
    const message = messages[place]
    return message === undefined ? { nextDueMs } : { message }
  })
}

/** Like ackMessages. Calls that aren't part of a transaction share statements, as claims do. */
export function createSharedAck(
  db: Db,
  queue: string,
): (items: readonly Held[], options?: SettleOptions) => Promise<boolean[]> {
  const ack = shareStatement<Held, boolean>((items) => ackMessages(db, queue, items), { maxItems })
  const ackAndLook = shareStatement<Held, { held: boolean; hasTarget: boolean }>(
    async (items) => {
      let hasTarget = false
      const leases = await ackMessages(db, queue, items, { onTarget: () => (hasTarget = true) })
      return leases.map((held) => ({ held, hasTarget }))
    },
    { maxItems },
  )
  return async (items, options) => {
    assertJoined(db.drizzle, options)
    if (options?.tx !== undefined || items.length === 0 || !canShare(db))
      return ackMessages(db, queue, items, options)
    // an invalid call must not make others fail
    assertHeld(items)
    if (options?.onTarget === undefined) return ack(items)
    const results = await ackAndLook(items)
    if (results.some(({ hasTarget }) => hasTarget)) options.onTarget()
    return results.map(({ held }) => held)
  }
}
