import type { eventRoutes } from '../../../base/api/routes/events.ts'
import { withoutInternalHeaders } from '../../../events/streams/internal-headers.ts'
import { publishEvents } from '../../../events/streams/publish-events.ts'
import { isParsed } from '../../../events/streams/validate-event.ts'
import { dataBodyBytes, maxDataBytes, readBody } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { parsePublishBody } from '../publish-body.ts'
import type { Appended, Handler, Handlers } from '../resource.ts'
import { readStream } from './read.ts'
import { search } from './search.ts'
import { erase, trim } from './streams.ts'
import { ownIdempotencyKey, ownTenant, viewOf } from '../tenant-view.ts'

export function eventHandlers(options: AppOptions): Handlers<typeof eventRoutes> {
  return {
    'POST /v1/streams/:stream/events': publish(options),
    'GET /v1/streams/:stream/events': readStream(options),
    'GET /v1/streams/:stream/search': search(options),
    'DELETE /v1/streams/:stream/events': trim(options),
    'POST /v1/streams/:stream/erase': erase(options),
  }
}

function publish(options: AppOptions): Handler<'POST /v1/streams/:stream/events', Appended> {
  return async (c) => {
    const body = await readBody(c.req.raw, { maxBytes: dataBodyBytes, ndjson: true })
    const view = viewOf(c)
    const { events, single } = parsePublishBody(body, maxDataBytes)
    // a customer must not get past the app's schema, or silence the alerts of its runs
    if (view.tenant !== null)
      for (const event of events) event.headers = withoutInternalHeaders(event.headers ?? null)
    const stream = c.req.param('stream')
    const idempotencyKey = await ownIdempotencyKey(view, c.req.header('idempotency-key'))
    const published = await publishEvents(
      options.db,
      stream,
      events.map((event) => ({ ...event, tenant: ownTenant(view, event.tenant), [isParsed]: true })),
      {
        ...(idempotencyKey === undefined ? {} : { idempotencyKey }),
        traceparent: c.req.header('traceparent'),
      },
      options.ports.log,
    )
    if (published.replayed) c.header('idempotent-replayed', 'true')
    const { streamId } = published
    const offsets = published.offsets.map(view.offsets.show)
    return { response: c.json(single ? { offset: offsets[0] } : { offsets }, 201), streamId }
  }
}
