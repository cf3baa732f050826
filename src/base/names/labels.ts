import { invalidInput } from '../errors/millrace-error.ts'
import { isDots, isLongerThan } from '../errors/text.ts'

const headerLimits = { maxProperties: 64, maxBytes: 8192 }
const maxEntryNameLength = 256

// oxlint-disable-next-line no-control-regex -- control characters are what this refuses
const controlCharacter = /[\u0000-\u001f\u007f]/

/**
 * The rule for short texts that are compared and logged (types, keys): 1 to `maxLength` characters, no
 * control characters, well-formed Unicode.
 *
 * @throws INVALID_INPUT; `details.field` is `field`
 */
export function assertLabel(value: unknown, field: string, maxLength: number): void {
  if (typeof value !== 'string') throw invalidInput(field, 'must be a string')
  if (value === '') throw invalidInput(field, 'must not be empty')
  if (value.length > maxLength) throw invalidInput(field, `is longer than ${maxLength} characters`)
  if (controlCharacter.test(value)) throw invalidInput(field, 'must not contain control characters')
  if (!value.isWellFormed()) throw invalidInput(field, 'must be well-formed Unicode')
}

/**
 * The rule for tenants, which an operator names by ids of its own: a label of 1 to 128 characters that can stand in a
 * URL.
 *
 * @throws INVALID_INPUT
 */
export function assertTenant(tenant: unknown, field = 'tenant'): void {
  assertLabel(tenant, field, 128)
  if (isDots(tenant as string)) throw invalidInput(field, 'must not be "." or ".."')
}

/** The rule for the name that a webhook's history shows beside a change. @throws INVALID_INPUT */
export function assertUser(user: unknown): void {
  assertLabel(user, 'user', 128)
}

/**
 * The rule for names of environments, which are compared, printed and passed as flags: 1 to 64 letters, digits,
 * `.`, `_` and `-`, not beginning with `-`.
 */
export function isEnvironmentName(name: string): boolean {
  return /^[A-Za-z0-9._][A-Za-z0-9._-]{0,63}$/.test(name)
}

/** The rule of {@link isEnvironmentName} for error messages, to follow the field's name. */
export const environmentNameRule = 'must be 1 to 64 letters, digits, ".", "_" or "-", not beginning with "-"'

/**
 * The rule for headers of events and messages: a plain object of strings, at most 64 of them, 8 KiB in all.
 *
 * @throws INVALID_INPUT; `details.field` names the header
 */
export function assertHeaders(headers: unknown, field: string): asserts headers is Record<string, string> {
  assertTextMap(headers, field, headerLimits)
}

/**
 * The rule for maps of strings. `maxBytes` counts names and values together.
 *
 * @throws INVALID_INPUT; `details.field` names the entry
 */
export function assertTextMap(
  map: unknown,
  field: string,
  { maxProperties = Infinity, maxBytes = Infinity }: { maxProperties?: number; maxBytes?: number },
): void {
  if (!isPlainObject(map)) throw invalidInput(field, 'must be a plain object of strings')
  const entries = Object.entries(map)
  if (entries.length > maxProperties) throw invalidInput(field, `has more than ${maxProperties} entries`)
  for (const [name, value] of entries) {
    assertLabel(name, `${field} name`, maxEntryNameLength)
    if (typeof value !== 'string') throw invalidInput(`${field}.${name}`, 'must be a string')
    assertText(value, `${field}.${name}`)
  }
  if (maxBytes < Infinity && isLongerThan(entries.flat().join(''), maxBytes))
    throw invalidInput(field, `has more than ${maxBytes} bytes in total`)
}

/**
 * The rule for texts that Postgres stores and nobody compares.
 *
 * @throws INVALID_INPUT
 */
export function assertText(value: string, field: string, maxLength = Infinity): void {
  if (value.length > maxLength) throw invalidInput(field, `is longer than ${maxLength} characters`)
  if (!value.isWellFormed() || value.includes('\0'))
    throw invalidInput(field, 'must be well-formed Unicode without NUL')
}

/** JSON would not keep the entries of a Map, a `Headers` or an array. */
export function isPlainObject(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  // not compared with Object.prototype, since the object may come from another realm
  return prototype === null || Object.getPrototypeOf(prototype) === null
}
