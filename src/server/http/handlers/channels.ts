import { notificationBody } from '../../../base/api/bodies.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import type { channelRoutes } from '../../../base/api/routes/channels.ts'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { endsWithin } from '../../../base/ports/deadline.ts'
import { readJsonObject } from '../body.ts'
import type { AppOptions, ChannelPort, ChannelValue } from '../context.ts'
import type { Handler, Handlers } from '../resource.ts'
import { serverSentEvents, sseMessage, type MessageSource } from '../server-sent-events.ts'

/** How long a request waits for a lost LISTEN connection. */
const readyMs = 5_000

export function channelHandlers(options: AppOptions): Handlers<typeof channelRoutes> {
  return {
    async 'POST /v1/channels/:channel'(c) {
      const { payload } = parseBody(notificationBody, await readJsonObject(c.req.raw))
      await channelsOf(options).notify(c.req.param('channel'), payload)
      return c.body(null, 204)
    },
    'GET /v1/channels/:channel': listen(options),
  }
}

/**
 * `reconnected` and `lagged` are named events, and notifications are plain messages. The response starts when
 * LISTEN works, so that nothing that is sent after that is missed.
 */
function listen(options: AppOptions): Handler<'GET /v1/channels/:channel'> {
  return async (c) => {
    const { listen: open } = channelsOf(options)
    if (open === undefined)
      throw new MillraceError('LISTEN_UNSUPPORTED', 'this server has no LISTEN connection')
    const left = new AbortController()
    const signal = AbortSignal.any([left.signal, c.req.raw.signal])
    const listener = open(c.req.param('channel'), { signal })
    try {
      // if the connection is being restored, `reconnected` reports when it works
      if (await endsWithin(options.ports.clock, readyMs, listener.ready)) await listener.ready
      return serverSentEvents(options, c, (ended) => toSource(listener, ended, left))
    } catch (error) {
      left.abort()
      throw error
    } finally {
      if (c.req.method === 'HEAD') left.abort()
    }
  }
}

function toSource(
  listener: AsyncIterable<ChannelValue>,
  ended: AbortSignal,
  left: AbortController,
): MessageSource {
  const values = listener[Symbol.asyncIterator]()
  if (ended.aborted) left.abort()
  else ended.addEventListener('abort', () => left.abort(), { once: true })
  return { next: () => values.next().then(({ done, value }) => (done ? null : toMessage(value))) }
}

function toMessage(value: ChannelValue): string {
  if (value.kind === 'notification') return sseMessage({ data: JSON.stringify({ payload: value.payload }) })
  const { kind, ...facts } = value
  return sseMessage({ event: kind, data: JSON.stringify(facts) })
}

function channelsOf({ channels }: AppOptions): ChannelPort {
  if (channels === undefined) throw new MillraceError('NOT_FOUND', 'this server has no channels')
  return channels
}
