import { eraseEvents } from '../../../admin/tenants/erase-tenant.ts'
import { checkName } from '../../../admin/tenants/unknown-names.ts'
import { eraseBody } from '../../../base/api/bodies.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import type { eventRoutes } from '../../../base/api/routes/events.ts'
import { invalidInput } from '../../../base/errors/millrace-error.ts'
import { withoutInternalHeaders } from '../../../events/streams/internal-headers.ts'
import { publishEvents } from '../../../events/streams/publish-events.ts'
import { searchEvents } from '../../../events/streams/search-events.ts'
import { trimStream } from '../../../events/streams/trim-stream.ts'
import { isParsed } from '../../../events/streams/validate-event.ts'
import { dataBodyBytes, maxDataBytes, readBody, readJsonObject } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { eventTexts } from '../event-page.ts'
import { parsePublishBody } from '../publish-body.ts'
import type { Handlers } from '../resource.ts'
import { readStream } from './read.ts'
import { integer, list, single } from '../query.ts'
import { ownIdempotencyKey, ownTenant, viewOf } from '../tenant-view.ts'
import { jsonText } from '../verbatim.ts'

export function eventHandlers(options: AppOptions): Handlers<typeof eventRoutes> {
  const { db, ports, shutdown } = options
  return {
    async 'POST /v1/streams/:stream/events'(c) {
      const body = await readBody(c.req.raw, { maxBytes: dataBodyBytes, ndjson: true })
      const view = viewOf(c)
      const { events, single: isSingle } = parsePublishBody(body, maxDataBytes)
      // a customer must not get past the app's schema, or silence the alerts of its runs
      if (view.tenant !== null)
        for (const event of events) event.headers = withoutInternalHeaders(event.headers ?? null)
      const stream = c.req.param('stream')
      const idempotencyKey = await ownIdempotencyKey(view, c.req.header('idempotency-key'))
      const published = await publishEvents(
        db,
        stream,
        events.map((event) => ({ ...event, tenant: ownTenant(view, event.tenant), [isParsed]: true })),
        {
          ...(idempotencyKey === undefined ? {} : { idempotencyKey }),
          traceparent: c.req.header('traceparent'),
        },
        ports.log,
      )
      if (published.replayed) c.header('idempotent-replayed', 'true')
      const { streamId } = published
      const offsets = published.offsets.map(view.offsets.show)
      return { response: c.json(isSingle ? { offset: offsets[0] } : { offsets }, 201), streamId }
    },
    'GET /v1/streams/:stream/events': readStream(options),
    /** Events, newest first. */
    async 'GET /v1/streams/:stream/search'(c, query) {
      const { events, next } = await searchEvents(db, c.req.param('stream'), {
        before: integer(query, 'before'),
        limit: integer(query, 'limit'),
        types: list(query, 'type'),
        key: single(query, 'key'),
        search: single(query, 'search'),
        tenant: single(query, 'tenant'),
      })
      const texts = await eventTexts(options, viewOf(c), events)
      return jsonText(c, `{"events":[${texts.join(',')}],"next":${next}}`)
    },
    /** Deletes the events up to an offset. */
    async 'DELETE /v1/streams/:stream/events'(c, query) {
      const through = integer(query, 'through')
      if (through === undefined) throw invalidInput('through', 'is missing: the offset up to which to delete')
      const stream = c.req.param('stream')
      const deleted = await trimStream(db, stream, through)
      return c.json({ deleted, ...(deleted === 0 && (await checkName(db, 'stream', stream))) })
    },
    /** Returns 202 if it takes too long for a request: then housekeeping continues. */
    async 'POST /v1/streams/:stream/erase'(c) {
      const { offsets } = parseBody(eraseBody, await readJsonObject(c.req.raw))
      const events = { stream: c.req.param('stream'), offsets }
      const erasure = await eraseEvents(db, events, { clock: ports.clock, signal: shutdown })
      return c.json(erasure, erasure.done ? 200 : 202)
    },
  }
}
