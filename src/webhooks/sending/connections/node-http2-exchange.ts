import { constants, type ClientHttp2Stream, type IncomingHttpHeaders } from 'node:http2'
import { keptHeaders } from '../answer-headers.ts'
import { collectAnswer, loggedBody } from '../answer-text.ts'
import type { Deadline } from '../deadline.ts'
import type { Http2Connection } from './node-http2-connection.ts'
import type { Http2Connections } from './node-http2-connections.ts'
import { connectionReset } from '../send-error.ts'
import { prepareHeaders } from '../send-request.ts'
import type { SendAnswer, SendRequest } from '../sender.ts'

export type Answer = Omit<SendAnswer, 'kind' | 'durationMs'>

/** The work's result, or a rejection at the deadline. */
type Race = <Result>(work: Promise<Result>) => Promise<Result>

/** How far an exchange got. */
interface Progress {
  /** The request was written to a connection. */
  mayHaveArrived: boolean
}

interface Limits {
  deadline: Deadline
  race: Race
}

/** Peers refuse requests when they shut down. One that refuses repeatedly is retried by the schedule. */
const maxRefusals = 2

/**
 * Sends a request and reads the start of the answer. A request that the peer has not processed is sent again at
 * once, on another connection. So is one whose kept-alive connection breaks before the answer begins, but only once.
 */
export async function exchange(
  connections: Http2Connections,
  url: URL,
  request: SendRequest,
  deadline: Deadline,
  progress: Progress,
): Promise<Answer> {
  // shared by all waits: each would add a listener to the deadline's signal
  const over = deadline.race(new Promise<never>(() => {}))
  over.catch(() => {})
  const race: Race = (work) => Promise.race([work, over])
  for (let refusals = 0, losses = 0; ;) {
    deadline.signal.throwIfAborted()
    const connection = connections.pick(url)
    const outcome = await visit(connection, connections, url, request, { deadline, race }, progress)
    if (outcome === 'elsewhere') continue
    if (outcome === 'lost') {
      if (++losses > 1) throw connectionReset('the connection closed before the answer')
      connections.renew(url)
      continue
    }
    if (outcome !== 'refused') {
      connections.answered(connection, outcome.status)
      return outcome
    }
    // the peer has said that it didn't look at this one
    progress.mayHaveArrived = losses > 0
    if (++refusals > maxRefusals) throw connectionReset('the receiver refused the request')
  }
}

async function visit(
  connection: Http2Connection,
  connections: Http2Connections,
  url: URL,
  request: SendRequest,
  { deadline, race }: Limits,
  progress: Progress,
): Promise<Answer | 'elsewhere' | 'refused' | 'lost'> {
  let heardBytes = connection.heardBytes()
  connection.enter()
  try {
    const session = await race(connection.ready)
    deadline.signal.throwIfAborted()
    if (session.closed || session.destroyed) return 'elsewhere'
    if (connection.users() > connection.limit() && connections.hasRoom(url)) return 'elsewhere'
    heardBytes = connection.heardBytes()
    const path = url.pathname + url.search
    const stream = session.request({
      ...prepareHeaders(request.headers),
      // HTTP/2 doesn't need it, but a gateway may refuse the request without it, or pass on no body
      'content-length': Buffer.byteLength(request.body),
      ':method': 'POST',
      ':path': path,
    })
    progress.mayHaveArrived = true
    return await answerOn(stream, connection, request, { deadline, race })
  } finally {
    // nothing else reveals a path that drops everything
    if (deadline.ended() === 'timeout' && connection.heardBytes() === heardBytes) connection.retire()
    connection.leave()
  }
}

async function answerOn(
  stream: ClientHttp2Stream,
  connection: Http2Connection,
  request: SendRequest,
  { deadline, race }: Limits,
): Promise<Answer | 'refused' | 'lost'> {
  const mayBeStale = connection.keptAlive
  stream.once('response', () => void (connection.keptAlive = true))
  const { ended, answer } = readAnswer(stream, request)
  try {
    stream.end(request.body)
    return await race(ended)
  } catch (error) {
    // the status stands, even if the body breaks off or never ends
    const partial = answer()
    if (partial !== null) return request.needsEnd === true ? Promise.reject(error) : partial
    const isRefused = connection.refused(stream)
    if (deadline.ended() !== null || !(isRefused || (mayBeStale && connection.lost()))) throw error
    connection.retire()
    return isRefused ? 'refused' : 'lost'
  } finally {
    if (stream.rstCode === constants.NGHTTP2_PROTOCOL_ERROR) connection.retire()
    // a finished stream needs no reset, and peers limit how many they accept
    if (!stream.readableEnded || !stream.writableFinished) stream.close(constants.NGHTTP2_CANCEL)
  }
}

/** `ended` resolves with the end of the body, or once we have enough of it. `answer` is what has come so far. */
function readAnswer(
  stream: ClientHttp2Stream,
  { keepsHeaders = false, needsEnd = false }: SendRequest,
): { ended: Promise<Answer>; answer(): Answer | null } {
  const collected = collectAnswer()
  let bytes = 0
  let headers: (IncomingHttpHeaders & { ':status'?: number }) | null = null
  const answer = (): Answer | null =>
    headers && {
      status: Number(headers[':status']),
      retryAfter: headers['retry-after'] ?? null,
      location: headers.location,
      challengeResponse: headers['webhook-challenge-response']?.toString(),
      headers: keepsHeaders ? keptHeaders(Object.entries(headers)) : undefined,
      body: loggedBody(headers['content-encoding'] ?? null, () => collected.text(headers?.['content-type'])),
    }
  const ended = new Promise<Answer>((resolve, reject) => {
    const end = (): void => {
      const whole = answer()
      if (whole !== null) resolve(whole)
    }
    stream.on('response', (came) => void (headers = came))
    stream.on('data', (chunk: Uint8Array) => {
      bytes += chunk.length
      if (!collected.add(chunk)) end()
    })
    stream.on('end', () => {
      if (!needsEnd || isWhole(stream, headers?.['content-length'], bytes)) end()
    })
    // the promise has reported it; later errors concern nobody
    stream.on('error', reject)
    stream.on('close', () => reject(connectionReset('the connection closed before the end of the answer')))
  })
  return { ended, answer }
}

/**
 * Node ends the body of a broken stream like that of a complete one. A complete body ends while the stream is open, or
 * has the announced length, or at least ends without an error.
 */
function isWhole(stream: ClientHttp2Stream, announced: string | undefined, bytes: number): boolean {
  if (!stream.closed || stream.endAfterHeaders) return true
  return announced === undefined ? stream.rstCode === constants.NGHTTP2_NO_ERROR : bytes === Number(announced)
}
