import { describeSafely, loggable } from './describe-error.ts'
import { isMillraceError } from './millrace-error.ts'
import { holdsValues, isOfQuery, withoutValues } from './query-values.ts'
import { someWrapped } from './wrapped-errors.ts'

const maxErrors = 8

/**
 * What may be printed of a thrown value: its name, message, stack and code, and the same of its causes. Other fields can hold a
 * whole request, with its credentials and data. It never throws.
 */
export function bareError(thrown: unknown, seen = new Set<unknown>()): unknown {
  if (Object(thrown) !== thrown) return typeof thrown === 'string' ? withoutValues(thrown) : thrown
  if (seen.has(thrown) || seen.size >= maxErrors) return '…'
  seen.add(thrown)
  try {
    return copyOf(thrown as Record<string, unknown>, seen)
  } catch {
    return describeSafely(() => withoutValues(String(thrown)))
  }
}

/**
 * A user's error for the app's logger, which may print all of its fields and causes. It stays the same object, which error
 * trackers recognize, unless it has a query's values. It never throws.
 */
export function forLog(thrown: unknown): unknown {
  const error = loggable(thrown)
  return typeof error === 'string' || someWrapped(error, hasValues) ? bareError(error) : error
}

function hasValues(link: { message?: unknown }): boolean {
  const { message } = link
  return isOfQuery(link) || (typeof message === 'string' && withoutValues(message) !== message)
}

function copyOf(error: Record<string, unknown>, seen: Set<unknown>): unknown {
  if (error instanceof Response) return `a response with status ${error.status}`
  const { name = 'Error', message, stack, code, cause, errors } = error
  if (typeof message !== 'string')
    return `an object with the fields ${Object.keys(error).slice(0, 20).join(', ')}`
  // error trackers that watch the console recognize an error that they have seen
  const isBare = Object.keys(error).length === 0 && (cause ?? errors) === undefined
  if (error instanceof Error && isBare && !hasValues(error)) return error
  const copy = Object.defineProperty(new Error(withoutValues(message)), 'name', { value: String(name) })
  copy.stack = typeof stack === 'string' ? withoutValues(stack) : String(copy)
  if (typeof code === 'string' || typeof code === 'number') Object.assign(copy, { code })
  // its message tells its cause, without the parameters of statements
  if (isMillraceError(error)) return Object.assign(copy, { details: error.details })
  if (cause !== undefined) copy.cause = bareError(cause, seen)
  if (!Array.isArray(errors) || holdsValues(error, 'errors')) return copy
  return Object.assign(copy, { errors: errors.slice(0, maxErrors).map((one) => bareError(one, seen)) })
}
