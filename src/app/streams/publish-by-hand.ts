// An event that the app publishes on the handle of a source or a table didn't come from there, so it starts none of their
// jobs (I4). In `testApp`, it stands in for the provider's request or the table's change.
import { assertHeaders } from '../../base/names/labels.ts'
import type { EventMap, EventOf } from '../../events/streams/stream-handle.ts'
import { assertEvent } from '../../events/streams/validate-event.ts'
import type { DeclaredStream } from '../lifecycle/declared.ts'
import type { Runtime } from '../lifecycle/runtime.ts'

/** Has an event's origin and its own headers as JSON. Only the database of a test knows it. */
export const standInHeader = 'millrace-stand-in'

/** Returns a function that prepares each event which is published on this handle. */
export function publishingByHand(
  runtime: Runtime,
  { name, origin }: DeclaredStream,
): (event: EventOf<EventMap>) => EventOf<EventMap> {
  let hasWarned = false
  return (event) => {
    if (origin === undefined) return event
    if (runtime.isInTest) {
      assertEvent(event, '')
      if (event.headers) assertHeaders(event.headers, 'headers')
      return {
        ...event,
        headers: { [standInHeader]: JSON.stringify({ origin, headers: event.headers ?? undefined }) },
      }
    }
    if (!hasWarned)
      runtime.ports.log.warn(
        { stream: name },
        'Events that you publish start no jobs on a source or a table. To run a job for them, select them with app.stream(…).on',
      )
    hasWarned = true
    return event
  }
}
