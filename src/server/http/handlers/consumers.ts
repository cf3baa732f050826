import { offsetBody, rebuildBody, saveOffsetBody } from '../../../base/api/bodies.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import type { consumerRoutes } from '../../../base/api/routes/consumers.ts'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import {
  deleteConsumer,
  getOffset,
  readAtOffset,
  saveOffset,
  seekOffset,
  type ConsumerId,
} from '../../../events/streams/consumer-offsets.ts'
import { rebuildConsumer } from '../../../work/consumers/rebuild.ts'
import { retryConsumer } from '../../../work/consumers/retry.ts'
import { readJsonObject, readOptionalObject } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { pageRange, pageResponse, readPage, waitMsOf } from './read.ts'
import type { Handlers } from '../resource.ts'
import type { RouteContext } from '../route-context.ts'
import { viewOf } from '../tenant-view.ts'

export function consumerHandlers(options: AppOptions): Handlers<typeof consumerRoutes> {
  const { db, ports } = options
  return {
    /** The saved offset; 0 if none was saved. */
    async 'GET /v1/streams/:stream/consumers/:consumer'(c) {
      return c.json({ offset: viewOf(c).offsets.show(await getOffset(db, consumerOf(c))) })
    },
    /** Saves an offset, and returns the saved one. It never moves back (S3), and with `from` only from there (S10). */
    async 'PUT /v1/streams/:stream/consumers/:consumer'(c) {
      const { offset, from } = parseBody(saveOffsetBody, await readJsonObject(c.req.raw))
      const { show, find } = viewOf(c).offsets
      let hasTarget = false
      const saving = { from: find(from), onManaged: () => (hasTarget = true) }
      const saved = await saveOffset(db, consumerOf(c), find(offset), saving)
      return { response: c.json({ offset: show(saved) }), hasTarget }
    },
    async 'DELETE /v1/streams/:stream/consumers/:consumer'(c) {
      const id = consumerOf(c)
      if (await deleteConsumer(db, id)) return c.body(null, 204)
      throw new MillraceError('NOT_FOUND', `the stream "${id.stream}" has no consumer "${id.consumer}"`)
    },
    async 'POST /v1/streams/:stream/consumers/:consumer/seek'(c) {
      const { offset } = parseBody(offsetBody, await readJsonObject(c.req.raw))
      const { show, find } = viewOf(c).offsets
      return c.json({ offset: show(await seekOffset(db, consumerOf(c), find(offset))) })
    },
    async 'POST /v1/streams/:stream/consumers/:consumer/rebuild'(c) {
      const { force = false } = parseBody(rebuildBody, await readOptionalObject(c.req.raw))
      return c.json({ offset: await rebuildConsumer(db, consumerOf(c), force, ports.log) })
    },
    'POST /v1/streams/:stream/consumers/:consumer/retry': async (c) =>
      c.json({ retried: await retryConsumer(db, consumerOf(c)) }),
    /** Reads the events after the saved offset, without saving. With `wait`, it waits for one like a stream's long poll. */
    async 'GET /v1/streams/:stream/consumers/:consumer/events'(c, query) {
      const range = pageRange(query)
      const id = consumerOf(c)
      const read = (waitMs: number) =>
        readAtOffset(db, id, (after) =>
          readPage(c, options, { stream: id.stream, range: { ...range, after }, waitMs }),
        )
      const waitMs = waitMsOf(query)
      let page = await read(waitMs)
      // saving a page from before a seek would undo it
      if (waitMs > 0 && (await getOffset(db, id)) !== page.after) page = await read(0)
      return pageResponse(c, options, page, page.after, {
        after: viewOf(c).offsets.show(page.after),
        missed: page.missed,
      })
    },
  }
}

function consumerOf(c: RouteContext<'/v1/streams/:stream/consumers/:consumer'>): ConsumerId {
  const isRestricted = !c.caller.grant.scopes.includes('manage')
  return { ...c.req.param(), isRestricted, tenant: viewOf(c).tenant ?? undefined }
}
