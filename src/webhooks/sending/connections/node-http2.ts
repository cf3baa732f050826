import { createCancel } from '../cancel.ts'
import { startDeadline } from '../deadline.ts'
import { createHttp2Connections } from './node-http2-connections.ts'
import { exchange } from './node-http2-exchange.ts'
import { forbiddenTarget } from '../send-request.ts'
import { toSendFailure } from '../send-error.ts'
import type { Sender, SendRequest, SendResult } from '../sender.ts'
import { createNodeSender, type NodeSenderOptions } from '../node-sender.ts'
import { checkTargetUrl } from '../targets/target-url.ts'

/**
 * A sender for HTTP/2 only, with many requests at once on one connection and the same guard as for HTTP/1.1. It uses
 * Node's own client: undici 7 sends the POSTs of a connection one after the other, so one that hangs blocks the rest.
 */
export function createHttp2Sender(options: NodeSenderOptions): Sender {
  const connections = createHttp2Connections(options, options.monotonicMs ?? (() => performance.now()))
  const closing = createCancel()
  return {
    async send(request) {
      const startMs = performance.now()
      const check = checkTargetUrl(request.url, options.policy)
      if (!check.ok) return forbiddenTarget(check.reason)
      const deadline = startDeadline(request.timeoutMs, [request.cancel, closing])
      const progress = { mayHaveArrived: false }
      try {
        const answer = await exchange(connections, check.url, request, deadline, progress)
        return { kind: 'answer', ...answer, durationMs: performance.now() - startMs }
      } catch (error) {
        return toSendFailure(
          error,
          deadline.ended(),
          request.timeoutMs,
          performance.now() - startMs,
          progress.mayHaveArrived,
        )
      } finally {
        deadline.clear()
      }
    },
    async close() {
      closing.cancel()
      connections.end()
    },
  }
}

/** How many origins that speak only HTTP/2 are remembered; there are few such receivers. */
const keptOrigins = 1_000

/**
 * Prefers HTTP/1.1, and uses HTTP/2 for receivers that speak nothing else. Those refuse the TLS handshake before
 * anything is sent, and the same attempt continues over HTTP/2. If one returns to HTTP/1.1, its next handshake says so,
 * and the attempt continues over that. With a receiver that speaks both, HTTP/1.1 is three times as fast.
 */
export function preferHttp1(http1: Sender, http2: Sender): Sender {
  const needsHttp2 = new Set<string>()

  function learn(origin: string): void {
    const [oldest] = needsHttp2
    if (needsHttp2.size >= keptOrigins && oldest !== undefined) needsHttp2.delete(oldest)
    needsHttp2.add(origin)
  }

  return {
    send(request) {
      // without TLS there is no handshake to refuse
      if (!request.url.startsWith('https:')) return http1.send(request)
      const known = needsHttp2.size > 0 && needsHttp2.has(originOf(request))
      return known
        ? sendByEither(http2, http1, request, () => needsHttp2.delete(originOf(request)))
        : sendByEither(http1, http2, request, () => learn(originOf(request)))
    },
    async close() {
      await Promise.all([http1.close(), http2.close()])
    },
  }
}

/** Opens the sender that Node processes use. */
export function openNodeSender(options: NodeSenderOptions): Sender {
  return preferHttp1(createNodeSender(options), createHttp2Sender(options))
}

function originOf({ url }: SendRequest): string {
  return new URL(url).origin
}

/** Sends by the first sender, or by the second in the time left when the receiver does not speak the first's protocol. */
async function sendByEither(
  first: Sender,
  second: Sender,
  request: SendRequest,
  turn: () => void,
): Promise<SendResult> {
  const result = await first.send(request)
  if (result.kind === 'answer' || result.reason !== 'alpn') return result
  turn()
  const timeoutMs = Math.max(1, request.timeoutMs - Math.round(result.durationMs))
  const again = await second.send({ ...request, timeoutMs })
  return { ...again, durationMs: again.durationMs + result.durationMs }
}
