import type { Dispatcher } from 'undici'
import { keptHeaders } from './answer-headers.ts'
import { collectAnswer, loggedBody, type AnswerCollector } from './answer-text.ts'
import type { Link, LinkedList } from './linked-list.ts'
import type { Connection, Connections } from './node-connections.ts'
import type { Deadlines, RunningDeadline } from './node-deadlines.ts'
import { reasonOf, toSendFailure, type AttemptEnd } from './send-error.ts'
import { spelledHeaders } from './send-request.ts'
import type { SendRequest, SendResult } from './sender.ts'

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
  #status = 0
  #retryAfter: string | null = null
  #location: string | undefined
  #challengeResponse: string | undefined
  #encoding: string | null = null
  #headers: Record<string, string> | undefined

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
    if (this.#settle === null) controller.abort(new Error('the attempt is over'))
  }

  onResponseStart(
    ...[, status, headers]: Parameters<NonNullable<Dispatcher.DispatchHandler['onResponseStart']>>
  ): void {
    this.#status = status
    this.#retryAfter = firstOf(headers['retry-after'])
    this.#location = firstOf(headers.location) ?? undefined
    this.#challengeResponse = headers['webhook-challenge-response']?.toString()
    this.#encoding = firstOf(headers['content-encoding'])
    if (this.#request.keepsHeaders) this.#headers = keptHeaders(Object.entries(headers))
  }

  onResponseData(controller: Dispatcher.DispatchController, chunk: Uint8Array): void {
    this.#answer ??= collectAnswer()
    if (this.#answer.add(chunk)) return
    this.#succeed()
    controller.abort(new Error('the rest of the answer is not read'))
  }

  onResponseEnd(): void {
    if (this.#connection !== null) this.#shared.connections.giveBack(this.#connection)
    this.#connection = null
    this.#succeed()
  }

  onResponseError(_controller: Dispatcher.DispatchController, error: Error): void {
    const connection = this.#connection
    if (connection === null) return
    const { connections } = this.#shared
    connections.discard(connection)
    this.#connection = null
    const isUnanswered = this.#settle !== null && this.#status === 0
    // the receiver may have closed it as idle while the request was on its way, and its other idle ones too
    if (isUnanswered && connection.keptAlive && reasonOf(error) === 'reset')
      this.#sendOn(connections.open(connection.origin))
    else this.#fail(error, null)
  }

  #sendOn(connection: Connection): void {
    this.#connection = connection
    this.#controller = null
    connection.client.dispatch(
      { path: this.#path, method: 'POST', headers: spelledHeaders(this.#request), body: this.#request.body },
      this,
    )
  }

  #succeed(): void {
    const body = loggedBody(this.#encoding, () => this.#answer?.text() ?? '')
    const durationMs = this.#shared.nowMs() - this.#startMs
    this.#finish({
      kind: 'answer',
      status: this.#status,
      retryAfter: this.#retryAfter,
      location: this.#location,
      challengeResponse: this.#challengeResponse,
      headers: this.#headers,
      body,
      durationMs,
    })
  }

  /** Aborts what is still open of the exchange. */
  #end(how: AttemptEnd): void {
    this.#fail(null, how)
    this.#controller?.abort(new Error('the attempt is over'))
  }

  #fail(error: Error | null, how: AttemptEnd | null): void {
    this.#finish(toSendFailure(error, how, this.#request.timeoutMs, this.#shared.nowMs() - this.#startMs))
  }

  /** Only the first call counts. */
  #finish(result: SendResult): void {
    if (this.#settle === null) return
    const settle = this.#settle
    this.#settle = null
    this.#shared.deadlines.clear(this.#deadline)
    this.#shared.underWay.remove(this.#place)
    if (this.#link !== null) this.#request.cancel?.delete(this.#link)
    settle(result)
  }
}

function firstOf(value: string | string[] | undefined): string | null {
  return (Array.isArray(value) ? value[0] : value) ?? null
}
