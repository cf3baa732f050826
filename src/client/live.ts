// The entry point of `millrace/live`, for web pages. It has to stay very small.
import { createBackoff } from '../base/ports/backoff.ts'
import { parseData } from '../base/json/parse-data.ts'
import { isHidden, onVisibility } from './visibility.ts'
import { ofFollowStream } from '../base/errors/known-options.ts'
import { assertLiveOptions } from './live-options.ts'

export type { LiveRun } from '../base/api/job.ts'
export type { ChunkOf, ProgressOf, ResultOf } from './job-types.ts'
export { followRun, type LiveRunOptions } from './follow-run.ts'

/** An event, as plain JSON. */
export interface LiveEvent<Data = unknown> {
  /** With a token for a tenant, offsets are opaque: compare them only for equality. */
  offset: number
  type: string
  key: string | null
  tenant: string | null
  data: Data
  headers: Record<string, string> | null
  /** ISO 8601, UTC. */
  publishedAt: string
  /** The `webhook-id` header that webhooks send with this event. */
  webhookId: string
}

/** The options of {@link followStream}. */
export interface LiveOptions<Data = unknown> {
  /** The address of Millrace. If the page has another origin, MILLRACE_ALLOWED_ORIGINS must list it. */
  url: string
  stream: string
  /** Returns a new token for each connection. Get it from your own server, which calls `client.createToken`. */
  token: () => Promise<string>
  /** Start after this offset. Default: with the next new event. */
  after?: number
  /** Only these types. `*` at the end matches everything that begins like this. Default: all. */
  types?: readonly string[]
  /** Called for each event, in order. */
  onEvent: (event: LiveEvent<Data>) => void
  /** Called when the connection is established, and when it is lost or the tab is hidden. It reconnects by itself. */
  onConnected?: (isConnected: boolean) => void
  /**
   * Stay connected while the tab is hidden. Default: false, so its events arrive when it is shown again.
   *
   * A hidden tab only misses what the stream's retention has deleted meanwhile. One that starts hidden and has no
   * `after` connects once, to learn where the stream ends.
   */
  whileHidden?: boolean
  /** @internal Called with the offset after which a connection starts. */
  onPosition?: (offset: number) => void
}

const tokenTimeoutMs = 30_000

/**
 * Follows a stream in a web page, over an `EventSource`, until the function that it returns is called. After a lost
 * connection, a restart of the server, an expired token or a time in a hidden tab it continues where it was: no event is
 * missed or repeated.
 *
 * If a token is refused, it tries again, at most 30 seconds apart. When the platform ends a serverless function,
 * the page gets a new token and reconnects, which costs a statement for a tenant's token.
 *
 * A process reads each event once for all its pages, across tenants. A page that is behind, or whose tenant gets over
 * 100 events at once, reads on its own and delays no other. So does each `subscribe` of the library.
 *
 * Serverless functions poll. On Cloudflare, the pages of one isolate share statements. That was tested in workerd, not
 * on Cloudflare itself.
 *
 * | open pages | statements per instance | delay |
 * | --- | --- | --- |
 * | one | one in 4 seconds; more after an event | up to 4 s |
 * | several | one a second; two while events arrive | up to 1.5 s |
 * | with tokens of tenants or API keys | one more in 8 seconds, to find revocations | |
 *
 * @example
 * useEffect(() => followStream({ url, stream: 'orders', token, onEvent: (event) => add(event) }), [])
 */
export function followStream<Data = unknown>(options: LiveOptions<Data>): () => void {
  assertLiveOptions(ofFollowStream, options)
  const { url, stream, token, types, onEvent, onConnected, onPosition, whileHidden } = options
  const backoff = createBackoff({ minMs: 500, maxMs: 30_000, random: Math.random })
  const stopped = new AbortController()
  let position = options.after
  let source: EventSource | undefined
  let timer: ReturnType<typeof setTimeout> | undefined
  let isConnected = false
  /** Counts the attempts to connect. One that is still waiting for its token is void after the next. */
  let attempt = 0

  /** A tab that starts hidden connects once, to learn where "now" is. */
  const rests = (): boolean => !whileHidden && isHidden() && position !== undefined

  async function connect(own: number): Promise<void> {
    timer = setTimeout(again, tokenTimeoutMs)
    const query = new URLSearchParams({ token: await token() })
    if (own !== attempt) return
    clearTimeout(timer)
    if (position === undefined) query.set('from', 'now')
    else query.set('after', String(position))
    for (const type of types ?? []) query.append('type', type)
    source = new EventSource(`${url}/v1/streams/${encodeURIComponent(stream)}/events?${query}`)
    source.addEventListener('position', ({ lastEventId }) => {
      position = Number(lastEventId)
      onPosition?.(position)
      backoff.reset()
      if (rests()) return close()
      isConnected = true
      onConnected?.(true)
    })
    source.addEventListener('message', ({ data, lastEventId }: MessageEvent<string>) => {
      position = Number(lastEventId)
      onEvent(parseData(data) as LiveEvent<Data>)
    })
    source.addEventListener('error', () => {
      again()
      onConnected?.(false)
    })
  }

  function close(): void {
    attempt += 1
    isConnected = false
    clearTimeout(timer)
    source?.close()
    source = undefined
  }

  /** Reconnects itself, because a browser would use the old token and give up when it is rejected. */
  function again(): void {
    close()
    timer = setTimeout(start, backoff.next())
  }

  function start(): void {
    close()
    const own = attempt
    if (!rests()) connect(own).catch(() => own === attempt && again())
  }

  onVisibility(() => {
    const wasConnected = isConnected
    if (rests() || (!isHidden() && source === undefined)) start()
    if (wasConnected && !isConnected) onConnected?.(false)
  }, stopped.signal)
  start()
  return () => {
    stopped.abort()
    close()
  }
}
