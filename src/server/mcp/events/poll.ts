import { filterMatcher } from '../../../events/streams/event-filter.ts'
import { readEvents } from '../../../events/streams/read-events.ts'
import { shownEnd } from '../../http/tenant-view.ts'
import { agentEvent } from '../../../webhooks/sending/formats/format.ts'
import { messageIds } from '../../../webhooks/signing/message-id.ts'
import type { Call } from '../call.ts'
import { assertOpenStream } from '../open-streams.ts'
import { resultText } from '../rpc.ts'
import { wantedEvents } from './event-types.ts'
import { findPlace } from './find-place.ts'

const defaultEvents = 50
const maxEvents = 200
/** When to poll again if there was nothing new. */
const nextPollMs = 30_000

/** `events/poll`: the events after a cursor. */
export async function pollEvents(call: Call): Promise<string> {
  const { view, params, options } = call
  const { name, stream, types, filter } = await wantedEvents(call)
  await assertOpenStream(call, stream)
  const { cursor, maxAgeMs } = params
  const { after, truncated, installationId } = await findPlace(options.db, { stream, cursor, maxAgeMs, view })
  const answer = { cursor: String(view.offsets.show(after)), truncated, hasMore: false, nextPollMs }
  if (cursor === null || cursor === undefined) return resultText({ events: [], ...answer })
  const page = await readEvents(options.db, stream, {
    after,
    limit: limitOf(params.maxEvents),
    types: types ?? undefined,
    tenant: view.tenant ?? undefined,
  })
  const idOf = messageIds(installationId)
  const events = page.events.filter(filterMatcher(filter)).map((event) =>
    agentEvent({
      ...event,
      id: idOf(event),
      tenant: view.tenant === null ? event.tenant : null,
      publishedAt: event.publishedAt.toISOString(),
      streamName: stream,
      agent: { event: name, offset: view.offsets.show(event.offset) },
    }),
  )
  const next = String(shownEnd(view, page, after).next)
  return resultText({ ...answer, cursor: next, hasMore: page.more }, { events: `[${events.join(',')}]` })
}

function limitOf(given: unknown): number {
  return typeof given === 'number' && given >= 1 ? Math.min(Math.floor(given), maxEvents) : defaultEvents
}
