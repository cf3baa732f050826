// An event that the app publishes on the handle of a source or a table didn't come from there, so it starts none of their
// jobs (I4). In `testApp`, it stands in for the provider's request or the table's change.
import { assertHeaders } from '../../base/names/labels.ts'
import type { EventMap, EventOf } from '../../events/streams/stream-handle.ts'
import { assertEvent } from '../../events/streams/validate-event.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { typeMatcher } from '../../events/streams/type-filter.ts'
import type { DeclaredJob, DeclaredStream } from '../lifecycle/declared.ts'
import type { Runtime } from '../lifecycle/runtime.ts'

/** Has an event's origin and its own headers as JSON. Only the database of a test knows it. */
export const standInHeader = 'millrace-stand-in'

/** Returns a function that prepares each event which is published on this handle. It refuses one that a job would miss. */
export function publishingByHand(
  runtime: Runtime,
  { name, origin }: DeclaredStream,
): (event: EventOf<EventMap>) => EventOf<EventMap> {
  return (event) => {
    if (origin === undefined) return event
    assertEvent(event, '')
    if (runtime.isInTest) {
      if (event.headers) assertHeaders(event.headers, 'headers')
      return {
        ...event,
        headers: { [standInHeader]: JSON.stringify({ origin, headers: event.headers ?? undefined }) },
      }
    }
    const missed = runtime.declared.jobs.all().find((job) => misses(job, name, origin, event))
    if (missed !== undefined) throw notVerified(name, missed)
    return event
  }
}

/** Whether a job selects such events from this origin, but not those that anybody publishes. */
function misses(
  { declaration }: DeclaredJob,
  stream: string,
  origin: string,
  event: EventOf<EventMap>,
): boolean {
  return [declaration.on, declaration.cancelOn].some((triggers = []) => {
    const matching = triggers.filter((one) => one.stream === stream && typeMatcher(one.types)(event.type))
    return matching.some((one) => one.origin === origin) && matching.every((one) => one.origin !== undefined)
  })
}

function notVerified(stream: string, { declaration: { name, consumer } }: DeclaredJob): Error {
  const reader = consumer ? `consumer "${consumer.name}"` : `job "${name}"`
  return invalidInput(
    'event',
    `would not reach the ${reader}, which only gets what its source has verified or its table has changed. Publish with \`app.stream('${stream}').publish\`, and select such events with \`app.stream('${stream}').on\``,
  )
}
