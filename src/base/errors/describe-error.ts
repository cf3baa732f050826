import { isMillraceError } from './millrace-error.ts'
import { holdsValues, withoutValues } from './query-values.ts'
import { shortened } from './text.ts'
import { unlessThrown } from './unless-thrown.ts'

/** Used if the thrown value can't be described. */
const nameless = 'something was thrown that cannot be described'

/**
 * Describes an error, or whatever else was thrown, in one line and without a query's values. It never throws, although `String()` does for
 * objects without a prototype, and a getter or a proxy can throw at any access.
 *
 * @param withName start with the error's name, as in `TypeError: …`
 */
export function describeError(error: unknown, { withName = false } = {}): string {
  return describeSafely(() => withoutValues(wordsOf(error, withName)))
}

/** The same for an error that no query can have caused. The client only needs this, so browsers load less. */
export function describePlainError(error: unknown): string {
  return describeSafely(() => wordsOf(error, false))
}

function wordsOf(error: unknown, withName: boolean): string {
  if (isMillraceError(error)) return `${error.code}: ${error.message}`
  if (!(error instanceof Error)) return messageOf(error) ?? String(error)
  return withName ? `${error.name}: ${error.message}` : String(error.message || error.name)
}

/** The limits of {@link describeWithCauses}. */
const maxLength = 2_000
const maxErrors = 8
const maxCauseLength = 200

/**
 * Describes why work has failed, for storing it: the message, the code and the chain of causes, in at most 2,000
 * characters. Other objects are shown as JSON. It never throws.
 *
 * @param options as in {@link describeError}
 */
export function describeWithCauses(error: unknown, options: { withName?: boolean } = {}): string {
  const [own = '', ...causes] = chainOf(error).map((link) =>
    describeSafely(() => withoutValues(describeLink(link, options))),
  )
  const rest = causes
    .filter((cause) => !own.slice(0, maxCauseLength).includes(cause))
    .map((cause) => `; caused by: ${shortened(cause, maxCauseLength)}`)
    .join('')
  return shortened(own, maxLength - rest.length) + rest
}

/** The error, its causes and the members of an `AggregateError`, each once. */
function chainOf(error: unknown): unknown[] {
  const chain = new Set([error])
  for (const link of chain)
    for (const cause of unlessThrown(() => causesOf(link)) ?? []) if (chain.size < maxErrors) chain.add(cause)
  return [...chain]
}

function causesOf(error: unknown): unknown[] {
  // Millrace's errors already tell their cause, without the parameters of statements
  if (isMillraceError(error) || messageOf(error) === undefined) return []
  const { cause, errors } = error as { cause?: unknown; errors?: unknown }
  const members: unknown[] =
    Array.isArray(errors) && !holdsValues(error, 'errors') ? errors.slice(0, maxErrors) : []
  return [cause, ...members].filter((link) => link !== undefined && link !== null)
}

function describeLink(error: unknown, options: { withName?: boolean }): string {
  if (typeof error !== 'object' || error === null) return String(error)
  if (error instanceof Response) return `a response with status ${error.status}`
  if (!(error instanceof Error) && messageOf(error) === undefined) return describeObject(error)
  const text = describeError(error, options)
  const { code } = error as { code?: unknown }
  // the number of a DOMException only repeats its name
  const hasCode = typeof code === 'string' || (typeof code === 'number' && !(error instanceof DOMException))
  return hasCode && !text.includes(String(code)) ? `${code}: ${text}` : text
}

function describeObject(value: object): string {
  const text = 'toString' in value ? String(value) : '[object'
  if (!text.includes('[object')) return text
  const seen = new Set<unknown>()
  return String(
    JSON.stringify(value, (_name, part: unknown) => {
      if (typeof part !== 'object' || part === null) return typeof part === 'bigint' ? String(part) : part
      if (seen.has(part) || seen.size >= 100) return '…'
      seen.add(part)
      return part instanceof Error ? describeError(part) : part
    }),
  )
}

/** Many libraries throw plain objects with a message, and errors of another realm are no instances of `Error`. */
function messageOf(error: unknown): string | undefined {
  const message = (error as { message?: unknown } | null | undefined)?.message
  return typeof message === 'string' ? message : undefined
}

/** Returns what `describe` returns, or a fixed text if it throws. */
export function describeSafely(describe: () => string): string {
  try {
    return describe()
  } catch {
    return nameless
  }
}

/** Makes a thrown value safe to log: if reading it would throw, it is replaced by a text. */
export function loggable(error: unknown): unknown {
  try {
    for (let at: unknown = error, depth = 0; typeof at === 'object' && at !== null && depth < 8; depth++) {
      const { name, message, stack, code, cause } = at as Record<string, unknown>
      String([name, message, stack, code])
      at = cause
    }
    return error
  } catch {
    return new Error(describeError(error))
  }
}
