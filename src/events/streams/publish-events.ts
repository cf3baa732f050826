import { assertJoined } from '../../postgres/db/open-transaction.ts'
import type { Db } from '../../postgres/db/port.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import type { Log } from '../../base/ports/ports.ts'
import { inWriteSpan } from '../../base/ports/tracing.ts'
import { assertSharedName } from '../../base/names/names.ts'
import { appendEvents, type Published, type PublishOptions } from './append-events.ts'
import type { NewEvent } from './event.ts'
import { publishMatching } from './publish-matching.ts'
import { appendShared, appendSharedOnce, mayShare } from './share-publishes.ts'
import { validateEvent } from './validate-event.ts'

/** One call uses one statement and one lock. Split anything larger. */
const maxEventsPerPublish = 10_000

/**
 * Publishes events to a stream, all or none. The stream is created with its first event. One round trip, one
 * statement. Outside a transaction, it commits by itself and then wakes listeners. With `{ tx }`, the events and
 * the wake are part of the caller's transaction.
 *
 * Small concurrent calls in a process share statements, so that many publishers need few commits.
 * With HTTP drivers, each call is a separate request.
 *
 * @param log gets a warning for events that don't match the schema of their type, if that is only reported
 * @throws INVALID_NAME, INVALID_INPUT, INVALID_JSON, JSON_TOO_DEEP, EVENT_INVALID, IDEMPOTENCY_CONFLICT
 */
export async function publishEvents(
  db: Db,
  stream: string,
  events: readonly NewEvent[],
  options: PublishOptions = {},
  log: Log | null = null,
): Promise<Published> {
  assertJoined(db.drizzle, options)
  assertSharedName('stream', stream)
  assertEvents(events)
  if (events.length > maxEventsPerPublish) {
    throw invalidInput('events', `are more than ${maxEventsPerPublish} in one call`)
  }
  const valid = events.map((event, index) => validateEvent(event, events.length > 1 ? `[${index}].` : ''))
  const { tx, idempotencyKey = null } = options
  return inWriteSpan('publish', stream, options.traceparent, (traceparent) => {
    const events = traceparent === undefined ? valid : valid.map((event) => withTrace(event, traceparent))
    return publishMatching(db, stream, { events, options, log }, (catalogue) => {
      if (tx !== undefined || !mayShare(db, events))
        return appendEvents(db, stream, events, catalogue, options)
      return idempotencyKey === null
        ? appendShared(db, stream, events, catalogue)
        : appendSharedOnce(db, stream, events, catalogue, idempotencyKey)
    })
  })
}

function withTrace(event: NewEvent, traceparent: string): NewEvent {
  return event.headers?.traceparent === undefined
    ? { ...event, headers: { ...event.headers, traceparent } }
    : event
}

/**
 * Checks that the argument is a list of events.
 *
 * @throws INVALID_INPUT
 */
export function assertEvents(events: unknown): void {
  if (!Array.isArray(events)) throw invalidInput('events', 'must be an array')
}
