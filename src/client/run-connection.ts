import type { LiveRun } from '../base/api/job.ts'
import type { OutputPage } from '../base/api/output.ts'
import { uncached, uniqueAccept } from '../base/ports/uncached.ts'

/** Over HTTP/1.1, a browser has six connections to a server, and the page needs some for itself. Further runs are polled. */
const maxStreams = 2
/** The first event is sent at once. If it takes longer, a proxy probably buffers the response. */
const firstEventMs = 3_000

let streams = 0

/** The response to a request, or an event that stands for one. */
type Reply = Pick<Response, 'ok' | 'status'> & { text: string }

/** Gets the answers about one run: as server-sent events if the server offers them, and otherwise with a request each. */
export interface RunConnection {
  /** Whether the next answer comes without a request, so that no pause is needed. */
  isOpen(): boolean
  /** The signal also closes a stream that has brought the reply. Rejects if the stream has ended. */
  get(after: number | undefined, token: string, signal: AbortSignal): Promise<Reply>
  /** Call it with each answer, which decides how the next one comes. */
  note(answer: LiveRun & { output?: OutputPage }): void
}

export function createRunConnection(url: string): RunConnection {
  let open: { events: AsyncIterator<string>; controller: AbortController } | undefined
  /** Where the server would continue; undefined: it has nothing to stream. */
  let next: number | undefined
  let isBuffered = false

  async function get(after: number | undefined, token: string, signal: AbortSignal): Promise<Reply> {
    signal.throwIfAborted()
    // after a failover, the reader goes back
    if (after !== next) open?.controller.abort()
    if (open !== undefined) return nextEvent(signal)
    const request = (accept: string, until: AbortSignal): Promise<Response> =>
      uncached(() =>
        fetch(`${url}/v1/run${after === undefined ? '' : `?after=${after}`}`, {
          headers: { authorization: `Bearer ${token}`, accept: uniqueAccept(accept) },
          signal: until,
        }),
      )
    if (next === undefined || isBuffered || streams >= maxStreams)
      return replyOf(await request('application/json', signal))

    const controller = new AbortController()
    streams++
    controller.signal.addEventListener('abort', () => {
      streams--
      open = undefined
    })
    signal.addEventListener('abort', () => controller.abort())
    const timer = setTimeout(() => ((isBuffered = true), controller.abort()), firstEventMs)
    try {
      const response = await request('application/json, text/event-stream', controller.signal)
      controller.signal.throwIfAborted()
      if (!response.headers.get('content-type')?.startsWith('text/event-stream')) {
        clearTimeout(timer)
        return await replyOf(response)
      }
      open = { events: eventsOf(response.body!, controller.signal), controller }
      return await nextEvent(signal)
    } finally {
      clearTimeout(timer)
      if (open?.controller !== controller) controller.abort()
    }
  }

  async function nextEvent(signal: AbortSignal): Promise<Reply> {
    const { events, controller } = open!
    signal.addEventListener('abort', () => controller.abort())
    try {
      return { ok: true, status: 200, text: (await events.next()).value as string }
    } catch (error) {
      controller.abort()
      throw error
    }
  }

  return {
    isOpen: () => open !== undefined,
    get,
    note({ state, endedAt, output }) {
      next = endedAt === null && state !== 'waiting' ? output?.next : undefined
      if (next === undefined) open?.controller.abort()
    },
  }
}

async function replyOf(response: Response): Promise<Reply> {
  return { ok: response.ok, status: response.status, text: await response.text() }
}

/** Yields the data of events that have one line each, and throws at the end. */
async function* eventsOf(body: ReadableStream<Uint8Array>, signal: AbortSignal): AsyncGenerator<string> {
  const [reader, decoder] = [body.getReader(), new TextDecoder()]
  signal.addEventListener('abort', () => void reader.cancel().catch(() => {}))
  for (let rest = ''; ;) {
    const { done, value } = await reader.read()
    if (done) throw new Error('the stream has ended')
    const lines = decoder.decode(value, { stream: true }).split('\n')
    lines[0] = rest + lines[0]
    rest = lines.pop()!
    for (const line of lines) if (line.startsWith('data: ')) yield line.slice('data: '.length)
  }
}
