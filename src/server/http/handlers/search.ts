import { searchEvents } from '../../../events/streams/search-events.ts'
import type { AppOptions } from '../context.ts'
import { eventTexts } from '../event-page.ts'
import { list, single, integer } from '../query.ts'
import type { Handler } from '../resource.ts'
import { viewOf } from '../tenant-view.ts'
import { jsonText } from '../verbatim.ts'

/** `GET /v1/streams/{stream}/search`: events, newest first. */
export function search(options: AppOptions): Handler<'GET /v1/streams/:stream/search'> {
  return async (c, query) => {
    const { events, next } = await searchEvents(options.db, c.req.param('stream'), {
      before: integer(query, 'before'),
      limit: integer(query, 'limit'),
      types: list(query, 'type'),
      key: single(query, 'key'),
      search: single(query, 'search'),
      tenant: single(query, 'tenant'),
    })
    const texts = await eventTexts(options, viewOf(c), events)
    return jsonText(c, `{"events":[${texts.join(',')}],"next":${next}}`)
  }
}
