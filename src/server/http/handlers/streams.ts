import { eraseEvents } from '../../../admin/tenants/erase-tenant.ts'
import { checkName } from '../../../admin/tenants/unknown-names.ts'
import { eraseBody, retentionBody } from '../../../base/api/bodies.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import type { streamRoutes } from '../../../base/api/routes/streams.ts'
import { invalidInput, MillraceError } from '../../../base/errors/millrace-error.ts'
import { configureStream, maxAgeMs, minAgeMs } from '../../../events/streams/configure-stream.ts'
import type { HorizonHolder } from '../../../events/streams/horizon-holders.ts'
import { previewRetention } from '../../../events/streams/preview-retention.ts'
import { listStreams, streamInfo } from '../../../events/streams/stream-info.ts'
import { trimStream } from '../../../events/streams/trim-stream.ts'
import { readStoredFormats } from '../../../webhooks/registry/stored-formats.ts'
import { readJsonObject } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { single, integer } from '../query.ts'
import type { Handler, Handlers } from '../resource.ts'
import type { RouteContext } from '../route-context.ts'

export function streamHandlers(options: AppOptions): Handlers<typeof streamRoutes> {
  return {
    'GET /v1/streams': list(options),
    'GET /v1/streams/:stream': show(options),
    'PATCH /v1/streams/:stream': configure(options),
    'GET /v1/streams/:stream/retention-preview': preview(options),
  }
}

function list({ db }: AppOptions): Handler<'GET /v1/streams'> {
  return async (c, query) => {
    const [cursor, prefix, limit] = [
      single(query, 'cursor'),
      single(query, 'prefix'),
      integer(query, 'limit'),
    ]
    return c.json(await listStreams(db, { cursor, prefix, limit }))
  }
}

function show({ db }: AppOptions): Handler<'GET /v1/streams/:stream'> {
  return async (c) => {
    const stream = c.req.param('stream')
    const info = await streamInfo(db, stream)
    if (info === null) throw new MillraceError('NOT_FOUND', `there is no stream "${stream}"`)
    const heldBy = seesSessions(c) ? info.heldBy : info.heldBy.map(withoutNames)
    const formats = (await readStoredFormats(db, stream)).flatMap(({ name, isLive }) =>
      isLive ? [name] : [],
    )
    return c.json({ ...info, heldBy, ...(formats.length > 0 && { formats }) })
  }
}

/** Only keys with the scope `manage` for the whole server see names and statements of other sessions. */
function seesSessions({ caller: { grant } }: RouteContext): boolean {
  return grant.streamPrefix === null && grant.scopes.includes('manage')
}

function withoutNames(holder: HorizonHolder): HorizonHolder {
  return { ...holder, prepared: null, application: '', user: '', query: '' }
}

function configure({ db, ports }: AppOptions): Handler<'PATCH /v1/streams/:stream'> {
  return async (c) => {
    const { retention } = parseBody(retentionBody, await readJsonObject(c.req.raw))
    return c.json(await configureStream(db, c.req.param('stream'), retention, {}, ports.log))
  }
}

function preview({ db }: AppOptions): Handler<'GET /v1/streams/:stream/retention-preview'> {
  return async (c, query) => {
    const limits = { ageMs: integer(query, 'ageMs', minAgeMs, maxAgeMs), count: integer(query, 'count', 0) }
    return c.json(await previewRetention(db, c.req.param('stream'), limits))
  }
}

/** Deletes the events up to an offset. */
export function trim({ db }: AppOptions): Handler<'DELETE /v1/streams/:stream/events'> {
  return async (c, query) => {
    const through = integer(query, 'through')
    if (through === undefined) throw invalidInput('through', 'is missing: the offset up to which to delete')
    const stream = c.req.param('stream')
    const deleted = await trimStream(db, stream, through)
    return c.json({ deleted, ...(deleted === 0 && (await checkName(db, 'stream', stream))) })
  }
}

/** Returns 202 if it takes too long for a request: then housekeeping continues. */
export function erase({ db, ports, shutdown }: AppOptions): Handler<'POST /v1/streams/:stream/erase'> {
  return async (c) => {
    const { offsets } = parseBody(eraseBody, await readJsonObject(c.req.raw))
    const events = { stream: c.req.param('stream'), offsets }
    const erasure = await eraseEvents(db, events, { clock: ports.clock, signal: shutdown })
    return c.json(erasure, erasure.done ? 200 : 202)
  }
}
