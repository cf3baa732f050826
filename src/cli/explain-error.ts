import { loaderMistakeInKey } from '../admin/settings/loader-mistakes.ts'
import { isMillraceError, type MillraceError } from '../base/errors/millrace-error.ts'
import { isLoopback } from '../postgres/db/address/is-local.ts'
import { findServer } from './connection.ts'
import type { Io } from './io.ts'
import { printable } from './printable.ts'

/** An error as one line for a person, with advice where there is some. */
export function explainError(error: unknown, io: Io): string {
  if (!isMillraceError(error)) return printable(error instanceof Error ? error.message : String(error))
  switch (error.code) {
    case 'SERVER_UNREACHABLE':
      return printable(unreachable(error, io))
    case 'UNAUTHORIZED':
      return unauthorized(io)
    case 'ABORTED':
      return 'stopped'
    case 'TARGET_FORBIDDEN':
      return `${printable(error.message)} (TARGET_FORBIDDEN; for local and http addresses in development, run the server with MILLRACE_ALLOW_INSECURE_TARGETS=1; in production, list the origin in MILLRACE_ALLOWED_TARGETS)`
    default:
      return `${printable(error.message)} (${error.code})`
  }
}

/** Common reasons that add nothing to the message. */
const plainReasons = new Set(['ECONNREFUSED', 'ECONNRESET', 'UND_ERR_SOCKET'])

function unreachable(error: MillraceError, io: Io): string {
  const { url, file } = findServer(io.env, io.sources)
  const reason = reasonOf(error.cause)
  const detail = reason === '' || plainReasons.has(reason) ? '' : ` (${reason})`
  if (file !== undefined) return `${error.message}${detail}: start your app, or check MILLRACE_URL in ${file}`
  const advice = isLoopback(url)
    ? 'start it with `npx millrace dev`, or set MILLRACE_URL'
    : 'check MILLRACE_URL'
  return `${error.message}${detail}: ${advice}`
}

/** The system's code for the failure (ENOTFOUND), which fetch hides in the cause of its own error. */
function reasonOf(cause: unknown): string {
  if (typeof cause !== 'object' || cause === null) return ''
  const { code, cause: inner } = cause as { code?: unknown; cause?: unknown }
  return typeof code === 'string' ? code : reasonOf(inner)
}

function unauthorized(io: Io): string {
  const { url, key } = findServer(io.env, io.sources)
  const mistake = key && loaderMistakeInKey(key.value)
  if (mistake) return `the server at ${url} does not accept the key: ${key.source} ${mistake}`
  if (key !== null)
    return `the server at ${url} does not accept the key from ${key.source}: set MILLRACE_KEY to one of its API keys, or to its MILLRACE_ROOT_KEY`
  return `the server at ${url} requires a key: set MILLRACE_KEY${
    isLoopback(url) ? ', or run this in the folder where the server was started' : ''
  }`
}
