import type { SentRequest } from '../../base/api/delivery.ts'
import type { SendRefusal } from '../../base/errors/send-refusal.ts'
import type { Cancel } from './cancel.ts'
import type { SocketBudget } from './connections/socket-budget.ts'

/** One attempt to deliver, ready to be sent as a POST. */
export interface SendRequest {
  url: string
  /** Names in lower case. */
  headers: Record<string, string>
  /** @internal How to spell some of these names, where the protocol keeps that. */
  spellings?: ReadonlyMap<string, string> | undefined
  /** @internal The answer needs its `headers`. */
  keepsHeaders?: boolean | undefined
  /** @internal An answer whose body breaks off or outlasts the timeout is a failure, whatever its status. */
  needsEnd?: boolean | undefined
  body: string | Uint8Array
  /** For name lookup, connecting, and the whole answer together. */
  timeoutMs: number
  /** Cancels the attempt; its result is then `aborted`. */
  cancel?: Cancel
}

/** Why there is no answer. After `connect`, `dns` and `tls`, the receiver can't have seen the request. */
export type SendErrorReason =
  | 'timeout'
  | 'connect'
  | 'dns'
  | 'tls'
  /** The receiver speaks none of the offered protocols. */
  | 'alpn'
  | 'reset'
  | 'forbidden'
  /** The egress proxy can't be reached, or refuses. */
  | 'proxy'
  /** This machine is out of sockets, ports or memory. It says nothing about the receiver. */
  | 'local'
  | 'aborted'
  | 'protocol'

/** A response with a status. Without `needsEnd`, whatever goes wrong after the status only shortens the body. */
export interface SendAnswer {
  kind: 'answer'
  /** May be a 3xx: redirects are never followed. */
  status: number
  /** The `Retry-After` header, unparsed. */
  retryAfter: string | null
  /** The `Location` header, unparsed. */
  location?: string | undefined
  /** The `webhook-challenge-response` header. Several are joined by commas. */
  challengeResponse?: string | undefined
  /** @internal If the request has `keepsHeaders`: see answer-headers.ts. */
  headers?: Record<string, string> | undefined
  /** The first 16 KiB of the answer's body as clean text: see answer-text.ts. */
  body: string
  durationMs: number
  /** @internal The request, for the log of a webhook with a format in code. */
  sent?: SentRequest
}

export interface SendFailure {
  kind: 'error'
  reason: SendErrorReason
  /** For the attempt log; one line of at most 300 characters. */
  message: string
  durationMs: number
  /** @internal It has timed out before there was a connection. */
  isUnsent?: true
  /** @internal The request, for the log of a webhook with a format in code. */
  sent?: SentRequest
}

export type SendResult = SendAnswer | SendFailure

/** Sends deliveries. `send` never rejects: a failure is a result. */
export interface Sender {
  send(request: SendRequest): Promise<SendResult>
  /** Closes idle connections, and ends attempts in flight as `aborted`. */
  close(): Promise<void>
  /** @internal What all drains of the process share. Default: there is no limit. */
  sockets?: SocketBudget
  /** @internal Every request would fail for this reason, so its work is left to others. Default: it may send. */
  refusal?: SendRefusal
}
