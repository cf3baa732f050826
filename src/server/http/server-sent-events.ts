import type { Clock } from '../../base/ports/ports.ts'
import { loginStreamMs } from './app-login.ts'
import type { AppOptions } from './context.ts'
import { takePlace } from './places.ts'
import type { RouteContext } from './route-context.ts'

/** Proxies close connections that are silent for 30 seconds. */
const heartbeatMs = 15_000

/** The `Cache-Control` of an event stream. */
export const liveCacheControl = 'no-store, no-transform'

/** The source of an event stream's messages: one or several at a time, null at the end. */
export interface MessageSource {
  next(): Promise<string | null>
  /**
   * The id from which a client continues if it is disconnected before the first message. It is sent as an event
   * called `position`.
   */
  startId?: string
}

/** One message. Data with several lines keeps them. */
export function sseMessage({ id, event, data }: { id?: string; event?: string; data: string }): string {
  const lines = `data: ${data.replace(/\r\n|\r|\n/g, '\ndata: ')}\n`
  return `${event === undefined ? '' : `event: ${event}\n`}${id === undefined ? '' : `id: ${id}\n`}${lines}\n`
}

/**
 * Responds with server-sent events until the source ends, the client disconnects, its key is revoked, its token
 * or login expires or the host shuts down. Comments keep the connection open. The next message is only requested when the
 * client has received the previous ones.
 *
 * @param open creates the source; if it throws, this function does, too, while the response can still have an error
 *   status
 * @throws TOO_MANY_REQUESTS
 */
export function serverSentEvents(
  { ports, shutdown }: Pick<AppOptions, 'ports' | 'shutdown'>,
  c: RouteContext,
  open: (signal: AbortSignal) => MessageSource,
): Response {
  const request = c.req.raw
  const headers = {
    'content-type': 'text/event-stream; charset=utf-8',
    // without these, nginx, Express's `compression` and Hono's `etag` would wait for more of the body
    'x-accel-buffering': 'no',
    'cache-control': liveCacheControl,
    etag: `W/"${crypto.randomUUID()}"`,
  }
  // nobody reads the body of the response to a HEAD request, or closes it
  if (request.method === 'HEAD') return new Response(null, { headers })
  const cancelled = new AbortController()
  const expired = new AbortController()
  const { renew, leave } = takePlace(c, heartbeatMs, () => expired.abort())
  const signal = AbortSignal.any([
    cancelled.signal,
    expired.signal,
    request.signal,
    ...(shutdown === undefined ? [] : [shutdown]),
  ])
  if (signal.aborted) leave()
  else signal.addEventListener('abort', leave, { once: true })
  endWithAccess(c, ports.clock, { signal, end: () => expired.abort() })
  const encoder = new TextEncoder()
  const source = open(signal)
  const body = new ReadableStream<Uint8Array>({
    start(controller) {
      // the headers are sent with the first bytes
      const { startId: id } = source
      const start = id === undefined ? '\n' : sseMessage({ event: 'position', id, data: id })
      controller.enqueue(encoder.encode(`: open\n${start}`))
      beat(ports.clock, signal, () => {
        renew()
        if ((controller.desiredSize ?? 0) > 0) controller.enqueue(encoder.encode(': still here\n\n'))
      })
    },
    async pull(controller) {
      const message = await source.next().catch((error: unknown) => {
        ports.log.warn({ err: error }, 'An event stream failed')
        return null
      })
      if (cancelled.signal.aborted) return
      // This also keeps the request alive. On Node, its signal never aborts once it has been collected.
      if (message !== null && !request.signal.aborted) return controller.enqueue(encoder.encode(message))
      cancelled.abort()
      controller.close()
    },
    cancel: () => cancelled.abort(),
  })
  return new Response(body, { headers })
}

/** A page that stays open reconnects with a new token, or has its login checked again. */
function endWithAccess(
  c: RouteContext,
  clock: Clock,
  { signal, end }: { signal: AbortSignal; end: () => void },
) {
  const { token, isAppLogin } = c.caller.grant
  const leftMs = isAppLogin ? loginStreamMs : token && token.until - clock.date().getTime()
  if (leftMs === undefined || signal.aborted) return
  const timer = clock.setTimeout(end, leftMs)
  signal.addEventListener('abort', () => clock.clearTimeout(timer), { once: true })
}

function beat(clock: Clock, signal: AbortSignal, send: () => void): void {
  let timer = clock.setTimeout(function again() {
    send()
    timer = clock.setTimeout(again, heartbeatMs)
  }, heartbeatMs)
  const stop = (): void => clock.clearTimeout(timer)
  if (signal.aborted) stop()
  else signal.addEventListener('abort', stop, { once: true })
}
