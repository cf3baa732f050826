// The entry point of `millrace/live`, for web pages. It has to stay very small.
import { createBackoff } from '../ports/backoff.ts'

export type { LiveRun } from '../api/job.ts'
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
  /** Called when the connection is established, and when it is lost. It reconnects by itself. */
  onConnected?: (isConnected: boolean) => void
}

/**
 * Follows a stream in a web page, over an `EventSource`, until the function that it returns is called. After a lost
 * connection, a restart of the server or an expired token it continues where it was: no event is missed or repeated.
 *
 * @example
 * useEffect(() => followStream({ url, stream: 'orders', token, onEvent: (event) => add(event) }), [])
 */
export function followStream<Data = unknown>(options: LiveOptions<Data>): () => void {
  if ('tenant' in options && options.tenant)
    throw new TypeError('tenant has no effect here: create the token for the tenant')
  const { url, stream, token, types, onEvent, onConnected } = options
  const backoff = createBackoff({ minMs: 500, maxMs: 30_000, random: Math.random })
  let position = options.after
  let source: EventSource | undefined
  let timer: ReturnType<typeof setTimeout> | undefined
  let stopped = false

  async function connect(): Promise<void> {
    const query = new URLSearchParams({ token: await token() })
    if (stopped) return
    if (position === undefined) query.set('from', 'now')
    else query.set('after', String(position))
    for (const type of types ?? []) query.append('type', type)
    source = new EventSource(`${url}/v1/streams/${encodeURIComponent(stream)}/events?${query}`)
    source.addEventListener('position', ({ lastEventId }) => {
      position = Number(lastEventId)
      backoff.reset()
      onConnected?.(true)
    })
    source.addEventListener('message', ({ data, lastEventId }: MessageEvent<string>) => {
      position = Number(lastEventId)
      onEvent(JSON.parse(data) as LiveEvent<Data>)
    })
    source.addEventListener('error', () => {
      onConnected?.(false)
      again()
    })
  }

  /** Reconnects itself, because a browser would use the old token and give up when it is rejected. */
  function again(): void {
    source?.close()
    if (!stopped) timer = setTimeout(start, backoff.next())
  }

  function start(): void {
    connect().catch(again)
  }

  start()
  return () => {
    stopped = true
    clearTimeout(timer)
    source?.close()
  }
}
