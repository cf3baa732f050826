import type { Socket } from 'node:net'
import type { buildConnector } from 'undici'
import { framingOf, type Framing } from './response-framing.ts'
import { ResponseHead } from './response-head.ts'
import { notHttp } from '../send-error.ts'

/**
 * Stands between undici and the socket of a connection. undici's parser has no lenient mode: it rejects a whole response,
 * status included, for one odd header or for a `100 Continue`. So we read each head ourselves, and undici gets a plain one
 * that only says where the body ends.
 */
export class Wire {
  /** Whether the last response allows another request on this socket. */
  isReusable = false
  /** Whether the end of its body was a guess. */
  isGuess = false
  /** Null: no head is awaited. */
  #head: ResponseHead | null = null
  #isRequestNext = false

  /** A connector whose sockets pass through this wire. */
  around(connect: buildConnector.connector): buildConnector.connector {
    return (target, callback) =>
      connect(target, (...outcome) => {
        if (outcome[0] === null) this.#attach(outcome[1])
        callback(...outcome)
      })
  }

  #attach(socket: Socket): void {
    this.#head = null
    readBeforeWriteErrors(socket)
    const push = socket.push.bind(socket)
    const write = socket.write.bind(socket) as (...given: unknown[]) => boolean
    socket.push = (chunk: Buffer | null) => {
      const head = this.#head
      if (chunk === null || head?.state !== 'reading') return push(chunk)
      const passed = this.#read(head, chunk, socket)
      return passed === null || push(passed)
    }
    socket.write = (data: unknown, ...rest: unknown[]) => {
      const isHead = this.#isRequestNext && typeof data === 'string'
      this.#isRequestNext = false
      return write(isHead ? withUsualSpelling(data) : data, ...rest)
    }
  }

  /** Call it just before a request is written. The result fills as the response arrives. */
  expectResponse(): ResponseHead {
    this.isReusable = false
    this.#isRequestNext = true
    return (this.#head = new ResponseHead())
  }

  /** What undici gets in place of the chunk. */
  #read(head: ResponseHead, chunk: Buffer, socket: Socket): Buffer | null {
    const headBytes = head.read(chunk)
    if (head.state === 'foreign') socket.destroy(notHttp())
    if (head.state === 'foreign' || head.state === 'reading') return null
    const framing = framingOf(head, chunk.length - headBytes)
    this.isReusable = framing.isReusable
    this.isGuess = framing.isGuess
    // an idle connection must not keep a large one
    this.#head = null
    const plain = Buffer.from(plainHead(head, framing), 'latin1')
    return headBytes === chunk.length ? plain : Buffer.concat([plain, chunk.subarray(headBytes)])
  }
}

function plainHead(head: ResponseHead, { body, isReusable }: Framing): string {
  let text = `HTTP/1.1 ${head.status} \r\n`
  if (body === 'chunked') text += 'transfer-encoding: chunked\r\n'
  else if (body !== 'until-close') text += `content-length: ${body}\r\n`
  if (!isReusable) return `${text}connection: close\r\n\r\n`
  const keepAlive = head.first('keep-alive')
  return keepAlive ? `${text}keep-alive: ${keepAlive}\r\n\r\n` : `${text}\r\n`
}

/**
 * A server may answer and close without reading a large request. Our write then fails, and Node would destroy the socket
 * with the response unread. So the error waits until the event loop has read once more.
 */
function readBeforeWriteErrors(socket: Socket): void {
  const writev = socket._writev?.bind(socket)
  if (writev === undefined) return
  socket._writev = (chunks, done) =>
    writev(chunks, (error) => (error ? setImmediate(() => setImmediate(done, error)) : done()))
}

/** undici writes these two in lower case, unlike curl and Workers. Small servers compare them letter by letter. */
function withUsualSpelling(head: string): string {
  return head.replace('\r\nhost: ', '\r\nHost: ').replace('\r\ncontent-length: ', '\r\nContent-Length: ')
}
