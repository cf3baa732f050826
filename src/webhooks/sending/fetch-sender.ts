import { keptHeaders } from './answer-headers.ts'
import { loggedBody, readAnswerText } from './answer-text.ts'
import { createCancel, type Cancel } from './cancel.ts'
import { startDeadline, type Deadline } from './deadline.ts'
import { fetchRefusal } from './fetch-refusal.ts'
import { forbiddenTarget, spelledHeaders } from './send-request.ts'
import { knownReasonOf, notHttp, toSendFailure } from './send-error.ts'
import type { SendAnswer, Sender, SendRequest, SendResult } from './sender.ts'
import { checkTargetUrl, type TargetPolicy } from './targets/target-url.ts'

export interface FetchSenderOptions {
  /** The runtime's `fetch`. */
  fetch: (url: string, init: RequestInit) => Promise<Response>
  policy: TargetPolicy
  /** A clock that never goes back, in milliseconds. Defaults to `performance.now`. */
  monotonicMs?: () => number
}

/**
 * The sender for the edge. It checks each URL before sending, but cannot see which address a
 * name resolves to. So it is only for runtimes whose `fetch` cannot reach private networks,
 * such as Cloudflare Workers. On Node use node-sender.ts.
 */
export function createFetchSender(options: FetchSenderOptions): Sender {
  const refusal = fetchRefusal(options.policy)
  if (refusal !== undefined)
    return {
      refusal,
      send: async () => forbiddenTarget("can't be reached from this runtime"),
      async close() {},
    }
  const closing = createCancel()
  return {
    send: (request) => send(request, options, closing),
    async close() {
      closing.cancel()
    },
  }
}

async function send(request: SendRequest, options: FetchSenderOptions, closing: Cancel): Promise<SendResult> {
  const nowMs = options.monotonicMs ?? (() => performance.now())
  const startMs = nowMs()
  const check = checkTargetUrl(request.url, options.policy)
  if (!check.ok) return forbiddenTarget(check.reason)
  const deadline = startDeadline(request.timeoutMs, [request.cancel, closing])
  const post = (): Promise<Response> =>
    deadline.race(startRequest(check.url, request, options, deadline.signal))
  let isRepeat = false
  try {
    const response = await post().catch((error: unknown) => {
      isRepeat = lostKeptConnection(error)
      return isRepeat ? post() : Promise.reject(error)
    })
    const answer = await readAnswer(response, request, deadline)
    return { kind: 'answer', ...answer, durationMs: nowMs() - startMs }
  } catch (error) {
    // workerd's errors have no codes, and don't say how far the request got
    const mayHaveArrived = isRepeat || deadline.ended() !== null || knownReasonOf(error) === undefined
    return toSendFailure(error, deadline.ended(), request.timeoutMs, nowMs() - startMs, mayHaveArrived)
  } finally {
    deadline.clear()
  }
}

function startRequest(
  url: URL,
  request: SendRequest,
  // destructured: some runtimes refuse to run fetch as a method of another object
  { fetch }: FetchSenderOptions,
  signal: AbortSignal,
): Promise<Response> {
  // the type also allows shared memory, which we never pass
  const body = request.body as string | Uint8Array<ArrayBuffer>
  return fetch(url.href, {
    method: 'POST',
    headers: spelledHeaders(request),
    body,
    redirect: 'manual',
    signal,
  })
}

async function readAnswer(
  response: Response,
  request: SendRequest,
  deadline: Deadline,
): Promise<Omit<SendAnswer, 'kind' | 'durationMs'>> {
  const { headers, body } = response
  const status = statusOf(response)
  // workerd passes on any number, and takes an interim response for the final one
  if (status < 200 || status > 999) {
    body?.cancel().catch(() => {})
    throw notHttp()
  }
  const text =
    body === null
      ? ''
      : await readAnswerText(
          chunksOf(body, deadline, request.needsEnd === true),
          headers.get('content-type') ?? '',
        )
  const encoding = headers.get('content-encoding')
  // Cloudflare asks for these whatever we send, and every runtime's `fetch` unpacks them. If that fails, there is no text.
  const isUnpacked = (encoding === 'gzip' || encoding === 'br') && text !== ''
  return {
    status,
    retryAfter: headers.get('retry-after'),
    location: headers.get('location') ?? undefined,
    challengeResponse: headers.get('webhook-challenge-response') ?? undefined,
    headers: request.keepsHeaders ? keptHeaders(headers) : undefined,
    body: isUnpacked ? text : loggedBody(encoding, () => text),
  }
}

/** Only undici's `fetch` says whether a connection that was closed had been used before. */
function lostKeptConnection(error: unknown): boolean {
  const cause = (error as { cause?: { code?: unknown; socket?: { bytesRead?: number } } } | null)?.cause
  return cause?.code === 'UND_ERR_SOCKET' && (cause.socket?.bytesRead ?? 0) > 0
}

/** Runtimes that follow the Fetch standard report a redirect as status 0. */
function statusOf(response: Response): number {
  return response.type === 'opaqueredirect' ? 302 : response.status
}

/** If the body breaks off or outlasts the deadline, it ends early, so that the status stands. With `needsEnd`, it throws. */
async function* chunksOf(
  stream: ReadableStream<Uint8Array>,
  deadline: Deadline,
  needsEnd: boolean,
): AsyncGenerator<Uint8Array> {
  const reader = stream.getReader()
  // not awaited: a receiver that never stops sending may never confirm
  const stop = (): void => void reader.cancel().catch(() => {})
  const read = (): Promise<Uint8Array | undefined> =>
    reader.read().then(
      ({ value }) => value,
      (error: unknown) => (needsEnd ? Promise.reject(error) : undefined),
    )
  deadline.signal.addEventListener('abort', stop)
  try {
    for (let chunk = await read(); chunk !== undefined; chunk = await read()) yield chunk
    if (needsEnd) deadline.signal.throwIfAborted()
  } finally {
    stop()
  }
}
