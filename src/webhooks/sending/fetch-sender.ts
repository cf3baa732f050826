import { MillraceError } from '../../base/errors/millrace-error.ts'
import { keptHeaders } from './answer-headers.ts'
import { loggedBody, readAnswerText } from './answer-text.ts'
import { createCancel, type Cancel } from './cancel.ts'
import { startDeadline } from './deadline.ts'
import { forbiddenTarget, spelledHeaders } from './send-request.ts'
import { toSendFailure } from './send-error.ts'
import type { SendAnswer, Sender, SendRequest, SendResult } from './sender.ts'
import { checkTargetUrl, type TargetPolicy } from './target-url.ts'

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
 *
 * @throws INVALID_SETTING if the policy has a proxy
 */
export function createFetchSender(options: FetchSenderOptions): Sender {
  if (options.policy.egressProxy) {
    const setting = 'MILLRACE_EGRESS_PROXY'
    const message = `${setting} needs Node, so nothing is sent from this runtime: deliver with a forwarder, or remove the setting`
    throw new MillraceError('INVALID_SETTING', message, { details: { setting } })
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
  try {
    const answer = await deadline.race(exchange(check.url, request, options, deadline.signal))
    return { kind: 'answer', ...answer, durationMs: nowMs() - startMs }
  } catch (error) {
    return toSendFailure(error, deadline.ended(), request.timeoutMs, nowMs() - startMs)
  } finally {
    deadline.clear()
  }
}

async function exchange(
  url: URL,
  request: SendRequest,
  // destructured: some runtimes refuse to run fetch as a method of another object
  { fetch }: FetchSenderOptions,
  signal: AbortSignal,
): Promise<Omit<SendAnswer, 'kind' | 'durationMs'>> {
  const headers = spelledHeaders(request)
  // the type also allows shared memory, which we never pass
  const sent = request.body as string | Uint8Array<ArrayBuffer>
  const post = (): Promise<Response> =>
    fetch(url.href, { method: 'POST', headers, body: sent, redirect: 'manual', signal })
  const response = await post().catch((error: unknown) =>
    lostKeptConnection(error) ? post() : Promise.reject(error),
  )
  const body = await readBody(response)
  const location = response.headers.get('location') ?? undefined
  const challengeResponse = response.headers.get('webhook-challenge-response') ?? undefined
  return {
    status: statusOf(response),
    retryAfter: response.headers.get('retry-after'),
    location,
    challengeResponse,
    headers: request.keepsHeaders ? keptHeaders(response.headers) : undefined,
    body,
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

async function readBody(response: Response): Promise<string> {
  const text = response.body === null ? '' : await readAnswerText(chunksOf(response.body))
  return loggedBody(response.headers.get('content-encoding'), () => text)
}

async function* chunksOf(stream: ReadableStream<Uint8Array>): AsyncGenerator<Uint8Array> {
  const reader = stream.getReader()
  try {
    for (let next = await reader.read(); !next.done; next = await reader.read()) yield next.value
  } finally {
    // not awaited: a receiver that never stops sending may never confirm
    reader.cancel().catch(() => {})
  }
}
