import { keyedShares } from '../../postgres/db/keyed-shares.ts'
import type { Db } from '../../postgres/db/port.ts'
import { canShare } from '../../postgres/db/share-statement.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { appendEach, appendEvents, contentHash, type KeyedPublish, type Published } from './append-events.ts'
import type { NewEvent } from './event.ts'

/** Larger calls get their own statement, so that small ones don't wait for them. */
const maxOfCall = { events: 100, characters: 16_384 }
/** With calls of the maximum size, a statement has up to 16 MB. */
export const maxOfStatement = 1000

/** Whether a publish or a send can share a statement with other concurrent ones in this process. */
export function mayShare(db: Db, events: readonly { dataText: string }[]): boolean {
  if (!canShare(db) || events.length === 0 || events.length > maxOfCall.events) return false
  let characters = 0
  for (const { dataText } of events) characters += dataText.length
  return characters <= maxOfCall.characters
}

/** The result for one event. */
interface Place {
  offset: number
  streamId: number
}

/** By stream and version of its event types. No place: the types that the event was checked against are outdated. */
const share = keyedShares<NewEvent, Place | null>({ maxItems: maxOfStatement })

/**
 * Like appendEvents, for at least one event, but shares statements with concurrent publishes to the same stream.
 */
export async function appendShared(
  db: Db,
  stream: string,
  events: readonly NewEvent[],
  catalogue: string | null,
): Promise<Published | null> {
  const results = await share(db, `${stream} ${catalogue}`, events, (all) =>
    appendPlaces(db, stream, all, catalogue),
  )
  const places = results.filter((place) => place !== null)
  const [first] = places
  return first === undefined
    ? null
    : { offsets: places.map(({ offset }) => offset), replayed: false, streamId: first.streamId }
}

async function appendPlaces(
  db: Db,
  stream: string,
  events: readonly NewEvent[],
  catalogue: string | null,
): Promise<(Place | null)[]> {
  const published = await appendEvents(db, stream, events, catalogue)
  if (published === null) return events.map(() => null)
  return published.offsets.map((offset) => ({ offset, streamId: published.streamId }))
}

/** By stream and version of its event types. */
const shareKeyed = keyedShares<KeyedPublish, Published | null>({ maxItems: 100 })

/**
 * Like {@link appendShared}, with an idempotency key. If Postgres refuses the shared statement, each publish is repeated
 * outside of the share, which its key makes safe. There it fails alone, or waits for its key without holding up others.
 */
export async function appendSharedOnce(
  db: Db,
  stream: string,
  events: readonly NewEvent[],
  catalogue: string | null,
  key: string,
): Promise<Published | null> {
  const publish = { events, key, hash: await contentHash(key, events) }
  try {
    const [published = null] = await shareKeyed(db, `${stream} ${catalogue}`, [publish], (all) =>
      appendEach(db, stream, all, catalogue),
    )
    return published
  } catch (error) {
    // CONFLICT: the connection is in a transaction, which has now failed
    if (!isMillraceError(error) || ['DATABASE_UNAVAILABLE', 'CONFLICT'].includes(error.code)) throw error
    return appendEvents(db, stream, events, catalogue, { idempotencyKey: key })
  }
}
