import { longPage } from '../../base/api/page-sizes.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { unknownField } from '../../base/errors/unknown-options.ts'

/**
 * Rejects unknown query parameters, because with a typo (`?afer=5`), a request would silently read from the start.
 *
 * @throws INVALID_INPUT with the name
 */
export function assertKnown(query: URLSearchParams, known: readonly string[]): void {
  for (const name of query.keys()) {
    if (!known.includes(name)) throw unknownField(name, known)
  }
}

/**
 * Reads a parameter that can be given once; absent: undefined.
 *
 * @throws INVALID_INPUT if it is given more than once
 */
export function single(query: URLSearchParams, name: string): string | undefined {
  const [value, ...more] = query.getAll(name)
  if (more.length > 0) throw invalidInput(name, 'must be given only once')
  return value
}

/**
 * Reads a whole number within limits; absent: undefined.
 *
 * @throws INVALID_INPUT
 */
export function integer(
  query: URLSearchParams,
  name: string,
  least?: number,
  most?: number,
): number | undefined {
  const text = single(query, name)
  return text === undefined ? undefined : integerOf(text, name, least, most)
}

/** Parses a whole number. @throws INVALID_INPUT */
export function integerOf(text: string, name: string, least?: number, most?: number): number {
  return assertInteger(/^-?\d+$/.test(text) ? Number(text) : Number.NaN, name, least, most)
}

/**
 * Reads a list. The parameter can be repeated, and each one can contain several values separated by commas; absent:
 * undefined.
 *
 * @throws INVALID_INPUT if an entry is empty or contains a control character
 */
export function list(query: URLSearchParams, name: string): string[] | undefined {
  if (!query.has(name)) return undefined
  const values = query.getAll(name).flatMap((value) => value.split(','))
  for (const value of values) {
    if (value === '') throw invalidInput(name, 'has an empty entry')
    // oxlint-disable-next-line no-control-regex -- control characters are what this refuses
    if (/[\u0000-\u001f\u007f]/.test(value)) throw invalidInput(name, 'must not contain control characters')
  }
  return values
}

/**
 * Reads true or false; absent: undefined.
 *
 * @throws INVALID_INPUT
 */
export function boolean(query: URLSearchParams, name: string): boolean | undefined {
  const text = single(query, name)
  if (text !== undefined && text !== 'true' && text !== 'false')
    throw invalidInput(name, 'must be true or false')
  return text && text === 'true'
}

/**
 * Reads the `limit` of a long page.
 *
 * @throws INVALID_INPUT
 */
export function pageLimit(query: URLSearchParams): number {
  return integer(query, 'limit', 1, longPage.max) ?? longPage.default
}
