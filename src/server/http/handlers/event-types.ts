import type { eventTypeRoutes } from '../../../base/api/routes/event-types.ts'
import { createEventTypes } from '../../../events/event-types/event-types-handle.ts'
import { typeMatcher } from '../../../events/streams/type-filter.ts'
import { usesStream } from '../../../events/streams/used-by-tenant.ts'
import { readOptionalObject } from '../body.ts'
import type { AppOptions } from '../context.ts'
import type { Handlers } from '../resource.ts'
import { viewOf } from '../tenant-view.ts'

/** `GET /v1/streams/{stream}/types` and `…/type-check`, `PUT` and `DELETE /v1/streams/{stream}/types/{type}`. */
export function eventTypeHandlers({ db }: AppOptions): Handlers<typeof eventTypeRoutes> {
  const types = createEventTypes(db)
  return {
    async 'GET /v1/streams/:stream/types'(c) {
      const stream = c.req.param('stream')
      const { tenant, isPortal, types: linkTypes } = viewOf(c)
      // a portal shows them before the tenant has its first webhook there
      const isKnown = tenant === null || isPortal || (await usesStream(db, stream, tenant))
      const isShown = typeMatcher(linkTypes)
      return c.json({ types: isKnown ? (await types.list(stream)).filter(({ type }) => isShown(type)) : [] })
    },
    async 'GET /v1/streams/:stream/type-check'(c) {
      return c.json({ types: await types.check(c.req.param('stream')) })
    },
    async 'PUT /v1/streams/:stream/types/:type'(c) {
      const { stream, type } = c.req.param()
      return c.json(await types.set(stream, type, await readOptionalObject(c.req.raw)))
    },
    async 'DELETE /v1/streams/:stream/types/:type'(c) {
      const { stream, type } = c.req.param()
      await types.remove(stream, type)
      return c.body(null, 204)
    },
  }
}
