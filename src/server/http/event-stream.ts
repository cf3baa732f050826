import { invalidInput, isMillraceError } from '../../base/errors/millrace-error.ts'
import { createBackoff } from '../../base/ports/backoff.ts'
import { sleep } from '../../base/ports/sleep.ts'
import { maxPageEvents, type ReadRange } from '../../events/streams/read-events.ts'
import type { AppOptions } from './context.ts'
import { eventTexts } from './event-page.ts'
import { followParts, type FollowParts } from './follow-parts.ts'
import { serverSentEvents, sseMessage } from './server-sent-events.ts'
import { viewOf } from './tenant-view.ts'
import type { RouteContext } from './route-context.ts'

/** The pause before trying again if the database can't be reached. */
const retry = { minMs: 50, maxMs: 2_000 }
/** A platform allows a request only so many subrequests. The client reconnects, and gets a new allowance. */
const maxFailedPolls = 5
/** A write costs more than an event, but stays in memory while the client is slow. The reader limits their size. */
const eventsPerWrite = 100

/**
 * A stream as server-sent events. Each message is one event: its `id` is the offset, and its `data` is the same as
 * in a page. Reads only as fast as the client.
 */
export async function eventStream(
  c: RouteContext,
  options: AppOptions,
  stream: string,
  range: ReadRange,
): Promise<Response> {
  const parts = followParts(options)
  const view = viewOf(c)
  const { show } = view.offsets
  const { after = 0, types, tenant } = range
  const reader = parts.open(stream, { after, types, tenant, limit: maxPageEvents })
  // an invalid position should be an error with a status, not a broken stream
  let events = (await reader.first()).events
  return serverSentEvents(parts, c, (signal) => {
    const nextPage = reader.follow(signal)
    return {
      startId: String(show(after)),
      async next() {
        if (events.length === 0) events = (await untilAnswered(parts, nextPage, signal))?.events ?? []
        const sent = events.splice(0, eventsPerWrite)
        const texts = await untilAnswered(parts, () => eventTexts(options, view, sent), signal)
        if (!texts?.length || signal.aborted) return null
        return texts.map((data, at) => sseMessage({ id: String(show(sent[at]!.offset)), data })).join('')
      },
    }
  })
}

/** An event stream survives lost connections to the database (S7). */
async function untilAnswered<Answer>(
  { ports, polls }: FollowParts,
  read: () => Promise<Answer>,
  signal: AbortSignal,
): Promise<Answer | null> {
  const backoff = createBackoff(retry)
  for (let failures = 1; !signal.aborted; failures++) {
    try {
      return await read()
    } catch (error) {
      if (!isMillraceError(error)) throw error
      if (error.code === 'STORE_CLOSED') return null
      if (!error.retryable || (polls && failures === maxFailedPolls)) throw error
      await sleep(ports.clock, backoff.next(), signal)
    }
  }
  return null
}

/** The position from which a reconnecting client continues. It takes precedence over query parameters. */
export function lastEventId(c: RouteContext): number | undefined {
  const text = c.req.header('last-event-id')
  if (text === undefined || text === '') return undefined
  const offset = /^\d+$/.test(text) ? Number(text) : Number.NaN
  if (!Number.isSafeInteger(offset)) throw invalidInput('Last-Event-ID', 'must be an offset')
  return offset
}
