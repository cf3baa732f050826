import { unlessThrown } from '../../base/errors/unless-thrown.ts'

/**
 * The content of a ring: the streams that may have new events. It is only a hint: the forwarder checks the tables.
 */
export interface Ring {
  /** The streams' numbers; `all`: look at everything. */
  streamIds: readonly number[] | 'all'
  /** With `all`: only messages have changed. It travels in a header. */
  isOnlyQueues?: boolean
}

/** With more streams a ring says `all`, so that it stays small. */
export const mostStreams = 100

/** The body of a ring; empty for `all`. */
export function formatRing({ streamIds }: Ring): string {
  if (streamIds === 'all' || streamIds.length > mostStreams) return ''
  return JSON.stringify({ streamIds })
}

/** Parses a body; null when it is invalid. */
export function parseRing(body: string): Ring | null {
  if (body === '') return { streamIds: 'all' }
  const ids = unlessThrown((): unknown => JSON.parse(body).streamIds)
  if (!Array.isArray(ids) || ids.length === 0 || ids.length > mostStreams) return null
  return ids.every(isStreamId) ? { streamIds: ids } : null
}

function isStreamId(id: unknown): id is number {
  return Number.isSafeInteger(id) && (id as number) > 0
}
