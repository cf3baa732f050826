import type { ConsumerPlace } from '../../base/api/reader.ts'
import type { StoredEvent } from '../../events/streams/event.ts'
import { withoutInternalHeaders } from '../../events/streams/internal-headers.ts'
import type { AppOptions } from './context.ts'
import type { PageEnd, View } from './tenant-view.ts'
import { webhookIds } from './webhook-ids.ts'

/** A page as the text of the response, from the result of {@link eventTexts}. */
export function eventPageText(events: readonly string[], end: PageEnd, place?: ConsumerPlace): string {
  const own = place === undefined ? '' : `,"after":${place.after},"missed":${place.missed}`
  return `{"events":[${events.join(',')}],"next":${end.next},"horizon":${end.horizon}${own}}`
}

/**
 * Stored events as the caller sees them, each as JSON text. It is put together by hand, so that the data stays
 * byte for byte the same (S9).
 */
export async function eventTexts(
  options: AppOptions,
  { offsets }: View,
  events: readonly StoredEvent[],
): Promise<string[]> {
  if (events.length === 0) return []
  const idOf = await webhookIds(options)
  return events.map(
    (event) =>
      `{"offset":${offsets.show(event.offset)}` +
      `,"type":${JSON.stringify(event.type)}` +
      `,"key":${JSON.stringify(event.key)}` +
      `,"tenant":${JSON.stringify(event.tenant)}` +
      `,"data":${event.dataText}` +
      `,"headers":${JSON.stringify(withoutInternalHeaders(event.headers))}` +
      `,"publishedAt":"${event.publishedAt.toISOString()}"` +
      `,"webhookId":"${idOf(event)}"}`,
  )
}
