import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { isForeignRequest } from '../../postgres/gateway/foreign-request.ts'

/** How the receiver responds. */
export interface AnswerPlan {
  /** Used in turn, and then from the first again. At least one. */
  statuses: readonly number[]
  /** How long to wait before each response. */
  delayMs: number
  /** The Retry-After of responses that are not a success. Null: none. */
  retryAfterSeconds: number | null
}

/** A request that arrived. */
export interface Received {
  headers: IncomingHttpHeaders
  body: Uint8Array
  /** The status of the response. */
  status: number
}

/** A running receiver. */
export interface Receiver {
  /** `http://127.0.0.1:PORT/` */
  url: string
  close(): Promise<void>
}

/** Events are at most 1 MiB, so a larger body is not from Millrace. */
const maxBodyBytes = 4 * 1024 * 1024

/**
 * Listens on 127.0.0.1 and passes on every POST, in the order in which they were received completely.
 *
 * @param port 0: a free one
 * @throws INVALID_SETTING if the port is taken or not allowed
 */
export async function startReceiver(
  port: number,
  plan: AnswerPlan,
  onReceived: (received: Received) => Promise<void>,
): Promise<Receiver> {
  const stop = new AbortController()
  let count = 0
  const answer = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    // don't check Host: deliveries may come through a tunnel. They never have an Origin
    if (isForeignRequest({ origin: request.headers.origin })) return void response.writeHead(403).end()
    if (request.method !== 'POST') return void response.writeHead(405, { allow: 'POST' }).end()
    const body = await readBody(request)
    if (body === null) return void response.writeHead(413, { connection: 'close' }).end()
    const status = plan.statuses[count++ % plan.statuses.length] ?? 200
    await onReceived({ headers: request.headers, body, status })
    if (plan.delayMs > 0) await delay(plan.delayMs, undefined, { signal: stop.signal })
    const retryAfter = status >= 300 && plan.retryAfterSeconds !== null
    response.writeHead(status, retryAfter ? { 'retry-after': String(plan.retryAfterSeconds) } : {}).end()
  }
  const server = createServer((request, response) => {
    // it is no failure of the receiver if the sender gives up, or if the end comes during the delay
    answer(request, response).catch(() => response.destroy())
  })
  await once(server.listen(port, '127.0.0.1'), 'listening').catch((error) => refusePort(port, error))
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
    async close() {
      stop.abort()
      const closed = new Promise((resolve) => server.close(resolve))
      server.closeAllConnections()
      await closed
    },
  }
}

async function readBody(request: IncomingMessage): Promise<Uint8Array | null> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of request as AsyncIterable<Uint8Array>) {
    bytes += chunk.length
    if (bytes > maxBodyBytes) return null
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}

function refusePort(port: number, cause: NodeJS.ErrnoException): never {
  const problem =
    cause.code === 'EADDRINUSE'
      ? `port ${port} is already in use: choose another with --port (0: any free one)`
      : `port ${port} cannot be used: ${cause.message}`
  throw new MillraceError('INVALID_SETTING', problem, { details: { setting: '--port' }, cause })
}
