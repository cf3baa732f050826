import { retentionBody } from '../../../base/api/bodies.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import type { streamRoutes } from '../../../base/api/routes/streams.ts'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { configureStream, maxAgeMs, minAgeMs } from '../../../events/streams/configure-stream.ts'
import type { HorizonHolder } from '../../../events/streams/horizon-holders.ts'
import { previewRetention } from '../../../events/streams/preview-retention.ts'
import { listStreams, streamInfo } from '../../../events/streams/stream-info.ts'
import { readStoredFormats } from '../../../webhooks/registry/stored-formats.ts'
import { readJsonObject } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { single, integer } from '../query.ts'
import type { Handlers } from '../resource.ts'
import type { RouteContext } from '../route-context.ts'

export function streamHandlers({ db, ports }: AppOptions): Handlers<typeof streamRoutes> {
  return {
    async 'GET /v1/streams'(c, query) {
      const [cursor, prefix] = [single(query, 'cursor'), single(query, 'prefix')]
      return c.json(await listStreams(db, { cursor, prefix, limit: integer(query, 'limit') }))
    },
    async 'GET /v1/streams/:stream'(c) {
      const stream = c.req.param('stream')
      const info = await streamInfo(db, stream)
      if (info === null) throw new MillraceError('NOT_FOUND', `there is no stream "${stream}"`)
      const heldBy = seesSessions(c) ? info.heldBy : info.heldBy.map(withoutNames)
      const formats = (await readStoredFormats(db, stream)).flatMap(({ name, isLive }) =>
        isLive ? [name] : [],
      )
      return c.json({ ...info, heldBy, ...(formats.length > 0 && { formats }) })
    },
    async 'PATCH /v1/streams/:stream'(c) {
      const { retention } = parseBody(retentionBody, await readJsonObject(c.req.raw))
      return c.json(await configureStream(db, c.req.param('stream'), retention, {}, ports.log))
    },
    async 'GET /v1/streams/:stream/retention-preview'(c, query) {
      const limits = { ageMs: integer(query, 'ageMs', minAgeMs, maxAgeMs), count: integer(query, 'count', 0) }
      return c.json(await previewRetention(db, c.req.param('stream'), limits))
    },
  }
}

/** Only keys with the scope `manage` for the whole server see names and statements of other sessions. */
function seesSessions({ caller: { grant } }: RouteContext): boolean {
  return grant.streamPrefix === null && grant.scopes.includes('manage')
}

function withoutNames(holder: HorizonHolder): HorizonHolder {
  return { ...holder, prepared: null, application: '', user: '', query: '' }
}
