import { tenantField } from '../../../base/errors/tenant-or-all.ts'
import type { ConsumerPlace } from '../../../base/api/reader.ts'
import { assertStart, newestOffset } from '../../../events/streams/newest-offset.ts'
import {
  defaultPageEvents,
  maxPageEvents,
  readEvents,
  type EventPage,
  type ReadRange,
} from '../../../events/streams/read-events.ts'
import type { AppOptions } from '../context.ts'
import { eventPageText, eventTexts } from '../event-page.ts'
import { eventStream, lastEventId } from '../event-stream.ts'
import { followParts } from '../follow-parts.ts'
import { waitForPage, type LongPoll } from '../long-poll.ts'
import { integer, list, single } from '../query.ts'
import type { Handler } from '../resource.ts'
import { shownEnd, viewOf } from '../tenant-view.ts'
import type { RouteContext } from '../route-context.ts'
import { jsonText } from '../verbatim.ts'

/** Proxies close silent connections after a minute, some after 30 seconds. */
export const maxWaitSeconds = 30

/**
 * `GET /v1/streams/{stream}/events?after=&from=&limit=&type=&tenant=&wait=`: the events after an offset, in order.
 * `after` is 0 by default. `from=now` starts with the next event that is published. `limit` is 100 by default and
 * at most 1000; with 0 or less, nothing is read. With `wait`, it waits up to 30 seconds for an event instead of
 * returning an empty page. With `Accept: text/event-stream`, it streams the events, see event-stream.ts.
 */
export function readStream(options: AppOptions): Handler<'GET /v1/streams/:stream/events'> {
  return async (c, query) => {
    const stream = c.req.param('stream')
    const view = viewOf(c)
    const isEventStream = c.req.header('accept')?.includes('text/event-stream') === true
    const start = { after: integer(query, 'after'), from: single(query, 'from') }
    assertStart(start)
    const named = pageRange(query)
    const shown = (isEventStream ? lastEventId(c) : undefined) ?? start.after
    const after =
      shown === undefined && start.from === 'now'
        ? await newestOffset(options.db, stream, named.tenant)
        : view.offsets.find(shown)
    const range = { ...named, after }
    if (isEventStream) return eventStream(c, options, stream, range)
    return pageResponse(
      c,
      options,
      await readPage(c, options, { stream, range, waitMs: waitMsOf(query) }),
      range.after,
    )
  }
}

/** The `wait` of a query. */
export function waitMsOf(query: URLSearchParams): number {
  return (integer(query, 'wait', 0, maxWaitSeconds) ?? 0) * 1000
}

/** Reads a page. If it would be empty, waits up to `waitMs` for an event. */
export async function readPage(c: RouteContext, options: AppOptions, poll: LongPoll): Promise<EventPage> {
  const { stream, range, waitMs } = poll
  const nothingAskedFor = range.limit !== undefined && range.limit <= 0
  const shared =
    waitMs === 0 || nothingAskedFor ? undefined : await waitForPage(c, followParts(options), poll)
  return shared === undefined || isCutShort(shared, range) ? readEvents(options.db, stream, range) : shared
}

/**
 * The `limit`, `type` and `tenant` of a query. `type` can be repeated, and contain several types separated by
 * commas.
 */
export function pageRange(query: URLSearchParams): ReadRange {
  return {
    limit: integer(query, 'limit'),
    types: list(query, 'type'),
    ...tenantField(single(query, 'tenant')),
  }
}

/** Reads a page of events after an offset, and returns it as the response. */
export async function pageResponse(
  c: RouteContext,
  options: AppOptions,
  page: EventPage,
  after?: number,
  place?: ConsumerPlace,
): Promise<Response> {
  const view = viewOf(c)
  const events = await eventTexts(options, view, page.events)
  return jsonText(c, eventPageText(events, shownEnd(view, page, after), place))
}

/** Shared pages are small. A reader that is behind gets a page of the full size. */
function isCutShort({ more, events }: EventPage, { limit = defaultPageEvents }: ReadRange): boolean {
  return more && events.length > 0 && events.length < Math.min(limit, maxPageEvents)
}
