import type { Dispatcher } from 'undici'
import { keptHeaders } from '../answer-headers.ts'
import { collectAnswer, loggedBody, type AnswerCollector } from '../answer-text.ts'
import { isWornOut } from './connection-age.ts'
import type { Link, LinkedList } from '../linked-list.ts'
import type { Connection, Connections } from './node-connections.ts'
import type { Deadlines, RunningDeadline } from './node-deadlines.ts'
import type { ResponseHead } from './response-head.ts'
import { notHttp, reasonOf, toSendFailure, type AttemptEnd } from '../send-error.ts'
import { spelledHeaders } from '../send-request.ts'
import type { SendAnswer, SendRequest, SendResult } from '../sender.ts'

/** The parts of a target URL that a request needs, parsed once. */
export interface Destination {
  origin: string
  /** Includes the query. */
  path: string
}

/** What the exchanges of a sender share. */
export interface Exchanges {
  connections: Connections
  /** The exchanges in progress. */
  underWay: LinkedList<Exchange>
  deadlines: Deadlines
  /** A clock that never goes back, in milliseconds. */
  nowMs: () => number
}

/**
 * Sends a request and reads the start of the answer, under one deadline. It implements undici's dispatch interface
 * itself: undici's `request` adds a stream and an abort signal to each attempt, which at thousands a second is half of
 * the work.
 */
export class Exchange implements Dispatcher.DispatchHandler {
  readonly result: Promise<SendResult>
  readonly #request: SendRequest
  readonly #shared: Exchanges
  readonly #startMs: number
  readonly #deadline: RunningDeadline
  readonly #place: Link<Exchange>
  readonly #link: Link<() => void> | null
  /** Most answers have no body. */
  #answer: AnswerCollector | null = null
  #settle: ((result: SendResult) => void) | null = null
  #controller: Dispatcher.DispatchController | null = null
  #path = ''
  #connection: Connection | null = null
  /** null: the request hasn't been written to any connection. */
  #head: ResponseHead | null = null

  constructor(request: SendRequest, shared: Exchanges) {
    this.#request = request
    this.#shared = shared
    this.#startMs = shared.nowMs()
    this.#place = shared.underWay.add(this)
    this.result = new Promise((resolve) => void (this.#settle = resolve))
    this.#deadline = shared.deadlines.start(request.timeoutMs, () => this.#end('timeout'))
    this.#link = request.cancel?.add(() => this.abort()) ?? null
    if (request.cancel?.cancelled === true) this.abort()
  }

  /** Sends the request, unless it was cancelled already. */
  start({ origin, path }: Destination): Promise<SendResult> {
    if (this.#settle === null) return this.result
    this.#path = path
    this.#sendOn(this.#shared.connections.take(origin))
    return this.result
  }

  /** Cancels it: its result is `aborted`. */
  abort(): void {
    this.#end('aborted')
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    this.#controller = controller
    const connection = this.#connection
    if (this.#settle === null || connection === null)
      return controller.abort(new Error('the attempt is over'))
    if (!connection.keptAlive) connection.firstUsedAtMs = this.#startMs
    this.#head = connection.wire.expectResponse()
  }

  /** The wire has read the real head already, unless something has replaced undici's `dispatch`, as mocks do. */
  onResponseStart(
    _controller: Dispatcher.DispatchController,
    status: number,
    headers: Record<string, string | string[] | undefined>,
  ): void {
    const head = this.#head
    if (head?.status !== 0) return
    head.status = status
    for (const [name, value] of Object.entries(headers)) head.headers.push([name, String(value)])
  }

  onResponseData(controller: Dispatcher.DispatchController, chunk: Uint8Array): void {
    this.#answer ??= collectAnswer()
    if (this.#answer.add(chunk)) return
    this.#conclude(null, null)
    controller.abort(new Error('the rest of the answer is not read'))
  }

  onResponseEnd(): void {
    const connection = this.#connection
    if (connection === null) return
    const { framing } = connection.wire
    const isOld = isWornOut(this.#startMs - connection.firstUsedAtMs, this.#head?.status ?? 0)
    if (framing?.isReusable && !isOld) this.#shared.connections.giveBack(connection)
    else this.#shared.connections.discard(connection)
    this.#connection = null
    this.#conclude(framing?.isGuess ? notHttp() : null, null)
  }

  onResponseError(_controller: Dispatcher.DispatchController, error: Error): void {
    const connection = this.#connection
    if (connection === null) return
    const { connections } = this.#shared
    connections.discard(connection)
    this.#connection = null
    const isUnanswered = this.#settle !== null && !this.#head?.status && this.#head?.hasInterim !== true
    // other bytes may be the rest of the last response, but a queue's target must not run twice because of a guess
    const mayRepeat = this.#request.needsEnd !== true || reasonOf(error) === 'reset'
    // the receiver may have closed it as idle while the request was on its way, and its other idle ones too
    if (isUnanswered && mayRepeat && connection.keptAlive) this.#sendOn(connections.open(connection.origin))
    else this.#conclude(error, null)
  }

  #sendOn(connection: Connection): void {
    this.#connection = connection
    this.#controller = null
    connection.client.dispatch(
      { path: this.#path, method: 'POST', headers: spelledHeaders(this.#request), body: this.#request.body },
      this,
    )
  }

  /** Aborts what is still open of the exchange. */
  #end(how: AttemptEnd): void {
    this.#conclude(null, how)
    this.#controller?.abort(new Error('the attempt is over'))
  }

  /** Once a status has come, it is the result, however the rest of the response ends, unless the request `needsEnd`. */
  #conclude(error: Error | null, how: AttemptEnd | null): void {
    if (this.#settle === null) return
    const head = this.#head
    const durationMs = this.#shared.nowMs() - this.#startMs
    const lacksEnd = this.#request.needsEnd === true && (error ?? how) !== null
    const result =
      head?.status && !lacksEnd
        ? this.#answerOf(head, durationMs)
        : toSendFailure(error, how, this.#request.timeoutMs, durationMs, head !== null)
    const settle = this.#settle
    this.#settle = null
    this.#shared.deadlines.clear(this.#deadline)
    this.#shared.underWay.remove(this.#place)
    if (this.#link !== null) this.#request.cancel?.delete(this.#link)
    settle(result)
  }

  #answerOf(head: ResponseHead, durationMs: number): SendAnswer {
    return {
      kind: 'answer',
      status: head.status,
      retryAfter: head.all('retry-after') ?? null,
      location: head.first('location'),
      challengeResponse: head.all('webhook-challenge-response'),
      headers: this.#request.keepsHeaders ? keptHeaders(head.headers) : undefined,
      body: loggedBody(
        head.first('content-encoding') ?? null,
        () => this.#answer?.text(head.first('content-type')) ?? '',
      ),
      durationMs,
    }
  }
}
