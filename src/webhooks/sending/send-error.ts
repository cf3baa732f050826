import { describeError, describeSafely } from '../../base/errors/describe-error.ts'
import { cleanLine } from './answer-text.ts'
import { isLocalFailure } from './local-failure.ts'
import type { SendErrorReason, SendFailure } from './sender.ts'

const reasonsByCode: Readonly<Record<string, SendErrorReason>> = {
  TARGET_FORBIDDEN: 'forbidden',
  PROXY_FAILED: 'proxy',
  DNS_FAILED: 'dns',
  ENOTFOUND: 'dns',
  EAI_AGAIN: 'dns',
  UND_ERR_CONNECT_TIMEOUT: 'timeout',
  ETIMEDOUT: 'timeout',
  ECONNRESET: 'reset',
  EPIPE: 'reset',
  UND_ERR_SOCKET: 'reset',
  ECONNREFUSED: 'connect',
  // of Bun's fetch
  ConnectionRefused: 'connect',
  EHOSTUNREACH: 'connect',
  ENETUNREACH: 'connect',
  EADDRNOTAVAIL: 'connect',
  EPROTO: 'tls',
  ERR_SSL_TLSV1_ALERT_NO_APPLICATION_PROTOCOL: 'alpn',
  DEPTH_ZERO_SELF_SIGNED_CERT: 'tls',
  SELF_SIGNED_CERT_IN_CHAIN: 'tls',
  HOSTNAME_MISMATCH: 'tls',
  NOT_HTTP: 'protocol',
  // undici's parser asserts, for example that a status is at least 100
  ERR_ASSERTION: 'protocol',
  // undici's parser gives most of its errors no code
  HTTPParserError: 'protocol',
}

const reasonsByPrefix: readonly (readonly [string, SendErrorReason])[] = [
  ['ERR_TLS_', 'tls'],
  ['ERR_SSL_', 'tls'],
  ['CERT_', 'tls'],
  ['UNABLE_TO_', 'tls'],
  ['ERR_HTTP2_', 'protocol'],
  ['HPE_', 'protocol'],
  ['UND_ERR_', 'protocol'],
]

/** How we ended an attempt: by its deadline, or because it was cancelled. */
export type AttemptEnd = 'timeout' | 'aborted'

/** The error of a connection that was reset. */
export function connectionReset(message: string): Error {
  return Object.assign(new Error(message), { code: 'ECONNRESET' })
}

const notHttpText = 'the answer is not valid HTTP'

/** The error of a response that doesn't begin with a status line. */
export function notHttp(): Error {
  return Object.assign(new Error(notHttpText), { code: 'NOT_HTTP' })
}

/**
 * Why an attempt failed. If we ended it, that counts, and not the error that this caused.
 *
 * @param mayHaveArrived the request may have been written to a connection. Default: the error has to tell.
 */
export function toSendFailure(
  error: unknown,
  ended: AttemptEnd | null,
  timeoutMs: number,
  durationMs: number,
  mayHaveArrived?: boolean,
): SendFailure {
  if (ended === 'timeout') {
    const message = `no complete answer in ${timeoutMs} ms`
    return {
      kind: 'error',
      reason: 'timeout',
      message,
      durationMs,
      ...(mayHaveArrived === false && { isUnsent: true }),
    }
  }
  if (ended === 'aborted') {
    return { kind: 'error', reason: 'aborted', message: 'the attempt was aborted', durationMs }
  }
  const reason = mayHaveArrived === true ? reasonAfterSending(error) : reasonOf(error)
  const text = cleanLine(describe(error)) || 'no answer'
  // "connect ECONNREFUSED": the reason is already shown before the message
  const message = text.startsWith(`${reason} `) ? text.slice(reason.length + 1) : text
  return { kind: 'error', reason, message, durationMs }
}

/** The failure of an attempt that went wrong on our side, before anything was sent. */
export function brokenAttempt(error: unknown): SendFailure {
  const message = cleanLine(describeError(error, { withName: true }))
  return { kind: 'error', reason: 'protocol', message, durationMs: 0 }
}

/** With TLS 1.3, a server that wants a client certificate only ends the handshake after we have written the request. */
const refusedHandshake = /^ERR_SSL_.*ALERT_(?:CERTIFICATE_REQUIRED|HANDSHAKE_FAILURE)$/

/** `connect`, `dns` and `tls` promise that the receiver hasn't seen the request. */
function reasonAfterSending(error: unknown): SendErrorReason {
  const reason = reasonOf(error)
  if (reason !== 'connect' && reason !== 'dns' && reason !== 'tls') return reason
  return causesOf(error).some(({ code }) => refusedHandshake.test(String(code))) ? 'tls' : 'reset'
}

/** Classifies by the error codes of the causes. Unknown ones count as connection errors. */
export function reasonOf(error: unknown): SendErrorReason {
  return knownReasonOf(error) ?? 'connect'
}

/** The same, but an unknown error has no reason. */
export function knownReasonOf(error: unknown): SendErrorReason | undefined {
  if (isLocalFailure(error)) return 'local'
  for (const code of causesOf(error).flatMap(codesOf)) {
    const known = reasonsByCode[code] ?? reasonsByPrefix.find(([prefix]) => code.startsWith(prefix))?.[1]
    if (known !== undefined) return known
  }
  return undefined
}

/** The error and its causes, up to a bound, since they may form a cycle. */
function causesOf(error: unknown): { code?: unknown; name?: unknown; message?: unknown }[] {
  const chain: object[] = []
  for (let at = error; typeof at === 'object' && at !== null && chain.length < 8;) {
    chain.push(at)
    at = (at as { cause?: unknown }).cause
  }
  return chain
}

function codesOf({ code, name }: { code?: unknown; name?: unknown }): string[] {
  return [code, name].filter((mark) => typeof mark === 'string')
}

/** The message of the first error with a code; "fetch failed" around it says nothing. */
function describe(error: unknown): string {
  return describeSafely(() => {
    const chain = causesOf(error)
    const telling = chain.find(({ code }) => typeof code === 'string') ?? chain.at(-1)
    if (telling?.code === 'ERR_ASSERTION') return notHttpText
    // when several addresses failed, there is a code but no message
    return String(telling?.message || telling?.code || error)
  })
}
