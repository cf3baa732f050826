import type { ConsumerPlace } from '../../base/api/reader.ts'
import type { StoredEvent } from '../../events/streams/event.ts'
import { withoutInternalHeaders } from '../../events/streams/internal-headers.ts'
import type { EventPage } from '../../events/streams/read-events.ts'

/**
 * A page of events as the text of the response. It is put together by hand, so that the data of each event stays
 * byte for byte the same (S9).
 */
export function eventPageText(page: EventPage, place?: ConsumerPlace): string {
  const events = page.events.map(eventText).join(',')
  const own = place === undefined ? '' : `,"after":${place.after},"missed":${place.missed}`
  return `{"events":[${events}],"next":${page.next},"horizon":${page.horizon}${own}}`
}

/** One event as JSON text, with its original data. */
export function eventText(event: StoredEvent): string {
  const members = [
    `"offset":${event.offset}`,
    `"type":${JSON.stringify(event.type)}`,
    `"key":${JSON.stringify(event.key)}`,
    `"tenant":${JSON.stringify(event.tenant)}`,
    `"data":${event.dataText}`,
    `"headers":${JSON.stringify(withoutInternalHeaders(event.headers))}`,
    `"publishedAt":"${event.publishedAt.toISOString()}"`,
  ]
  return `{${members.join(',')}}`
}
