import type { Socket } from 'node:net'
import type { buildConnector } from 'undici'
import { framingOf, type Framing } from './response-framing.ts'
import { ResponseHead } from './response-head.ts'
import { notHttp } from '../send-error.ts'

/** The last short response that came in one piece. A busy endpoint often repeats it byte for byte, until its `Date` changes. */
let last: { chunk: Buffer; head: ResponseHead; framing: Framing; passed: Buffer } | undefined

/**
 * Stands between undici and the socket of a connection. undici's parser has no lenient mode: it rejects a whole response,
 * status included, for one odd header or for a `100 Continue`. So we read each head ourselves, and undici gets a plain one
 * that only says where the body ends.
 */
export class Wire {
  /** Of the last response. Null while one is awaited. */
  framing: Framing | null = null
  /** Null: no head is awaited. */
  #head: ResponseHead | null = null
  #isRequestNext = false
  #chunks = 0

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
      if (chunk === null || this.#head?.state !== 'reading') return push(chunk)
      const passed = this.#read(this.#head, chunk, socket)
      // an idle connection must not keep a large head
      if (passed !== null) this.#head = null
      return passed === null || push(passed)
    }
    socket.write = (data: unknown, ...rest: unknown[]) => {
      // undici writes these two in lower case, unlike curl and Workers. Small servers compare them letter by letter.
      if (this.#isRequestNext && typeof data === 'string')
        data = data
          .replace('\r\nhost: ', '\r\nHost: ')
          .replace('\r\ncontent-length: ', '\r\nContent-Length: ')
      this.#isRequestNext = false
      return write(data, ...rest)
    }
  }

  /** Call it just before a request is written. The result fills as the response arrives. */
  expectResponse(): ResponseHead {
    this.framing = null
    this.#chunks = 0
    this.#isRequestNext = true
    return (this.#head = new ResponseHead())
  }

  /** What undici gets in place of the chunk. */
  #read(head: ResponseHead, chunk: Buffer, socket: Socket): Buffer | null {
    const isShortStart = this.#chunks++ === 0 && chunk.length <= 1024
    if (isShortStart && last?.chunk.equals(chunk)) {
      Object.assign(head, last.head)
      this.framing = last.framing
      return last.passed
    }
    const headBytes = head.read(chunk)
    if (head.state === 'foreign') socket.destroy(notHttp())
    if (head.state === 'foreign' || head.state === 'reading') return null
    this.framing = framingOf(head, chunk.length - headBytes)
    const plain = Buffer.from(plainHead(head, this.framing), 'latin1')
    const passed = headBytes === chunk.length ? plain : Buffer.concat([plain, chunk.subarray(headBytes)])
    if (isShortStart) last = { chunk, head, framing: this.framing, passed }
    return passed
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
