import { withoutValues } from '../../base/errors/query-values.ts'
import { errorTitles } from '../../base/errors/code-titles.ts'
import { isMillraceError, MillraceError, type JsonSafe } from '../../base/errors/millrace-error.ts'
import type { Log } from '../../base/ports/ports.ts'

/**
 * How long a client should wait before it repeats a request that failed because the database was busy or down.
 */
const retryAfterSeconds = 1

/**
 * An error as an `application/problem+json` response: `type`, `title`, `status`, `detail`, the stable `code`, and
 * the error's details (`field`).
 *
 * For server errors (5xx), the response only has the code. The message can contain hosts, roles and rows, so it
 * goes to the log.
 *
 * Source: RFC 9457.
 */
export function problemResponse(error: MillraceError, headers: Record<string, string> = {}): Response {
  const title = errorTitles[error.code]
  // a run that isn't there yet and a missing encryption key are no secrets, and the title wouldn't explain them
  const { reason } = error.details
  const ours = error.status >= 500 && reason !== 'unrouted' && reason !== 'no-key'
  const problem: { [key: string]: JsonSafe } = {
    ...(ours ? publicDetails(error) : error.details),
    type: `/errors/${error.code}`,
    title,
    status: error.status,
    detail: ours ? title : error.message,
    code: error.code,
  }
  const retry: Record<string, string> = error.retryable ? { 'retry-after': String(retryAfterSeconds) } : {}
  return new Response(JSON.stringify(problem), {
    status: error.status,
    headers: { 'content-type': 'application/problem+json', ...retry, ...headers },
  })
}

/** The SQLSTATE is public vocabulary of Postgres. No other details of server errors are returned. */
function publicDetails(error: MillraceError): { [key: string]: JsonSafe } {
  const { sqlState } = error.details
  return sqlState === undefined ? {} : { sqlState }
}

/** Converts anything that was thrown to a MillraceError. Unknown errors become INTERNAL. */
export function asMillraceError(error: unknown): MillraceError {
  if (isMillraceError(error)) return error
  return new MillraceError('INTERNAL', 'an unexpected error', { cause: error })
}

/** Logs a server error: the request and what happened, but never a query string, header or body. */
export function logFailure(log: Log, request: Request, error: MillraceError): void {
  const facts = {
    method: request.method,
    // clients that can't send headers have their key in the URL
    path: new URL(request.url).pathname.replace(/mr_key_\w+/, 'mr_key_…'),
    code: error.code,
    cause: describe(error),
  }
  if (error.retryable) log.warn(facts, error.message)
  else log.error(facts, error.message)
}

/**
 * Only the cause's name, message and stack, because the `detail` of a database error contains the row. An outage fails
 * every request, and no line of code is at fault, so it gets no stack.
 */
function describe({ cause, retryable }: MillraceError): object | string | undefined {
  if (cause === undefined) return undefined
  if (!(cause instanceof Error)) return typeof cause
  const { name, message, stack = '' } = cause
  return { name, message: withoutValues(message), ...(!retryable && { stack: withoutValues(stack) }) }
}
