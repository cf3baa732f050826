import { errorStatuses, type ErrorCode } from '../base/errors/codes.ts'
import { MillraceError } from '../base/errors/millrace-error.ts'
import { ownProblem } from './own-problem.ts'

/** A response whose body was read. */
export interface Answer {
  status: number
  headers: Headers
  text: string
}

/** More of a proxy's HTML would hide the message. */
const quotedCharacters = 200

/** Proxies respond with these while the server behind them is down. */
const gatewayStatuses = new Set([502, 503, 504])

/** A proxy says with these that the request is too large, which no repeat changes. */
const sizeStatuses = new Set([413, 414, 431])

/** The standard fields of a problem document, which aren't part of the error's details. */
const standardMembers = new Set(['type', 'title', 'status', 'detail', 'code'])

/**
 * Converts a response to an error with the server's code, message and details. If this version doesn't know the
 * code, it becomes INTERNAL with the server's message.
 */
export function errorOfAnswer(answer: Answer): MillraceError {
  const problem = ownProblem(answer.text)
  if (problem === undefined) return foreignError(answer)
  const { code, detail } = problem
  const words = String(detail)
  const details = Object.fromEntries(Object.entries(problem).filter(([name]) => !standardMembers.has(name)))
  if (isErrorCode(code)) return new MillraceError(code, words, { details })
  return new MillraceError('INTERNAL', `${String(code)}: ${words}`, {
    details: { ...details, code: String(code), status: answer.status },
  })
}

/** The response isn't from Millrace, but from a proxy or another program on the port. So it may pass, as during a deploy. */
function foreignError({ status, text }: Answer): MillraceError {
  const code = gatewayStatuses.has(status) ? 'SERVER_UNREACHABLE' : 'INTERNAL'
  const quoted = text.replace(/\s+/g, ' ').trim().slice(0, quotedCharacters)
  const words = quoted === '' ? 'nothing' : `"${quoted}"`
  const hint = status >= 500 ? 'look into the log of the server' : 'this is not a Millrace server'
  const error = new MillraceError(code, `got status ${status} and ${words}: ${hint}`, {
    details: { status },
  })
  return Object.assign(error, { retryable: !sizeStatuses.has(status) })
}

function isErrorCode(code: unknown): code is ErrorCode {
  return typeof code === 'string' && Object.hasOwn(errorStatuses, code)
}
