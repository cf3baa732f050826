import { invalidInput } from './millrace-error.ts'

/**
 * Checks that a value is a whole number within limits, and returns it.
 *
 * @throws INVALID_INPUT; `details.field` is `field`
 */
export function assertInteger(value: unknown, field: string, least = -Infinity, most = Infinity): number {
  if (Number.isSafeInteger(value) && Number(value) >= least && Number(value) <= most) return Number(value)
  const from = least === -Infinity ? '' : ` from ${least}`
  throw invalidInput(field, `must be a whole number${from}${most === Infinity ? '' : ` to ${most}`}`)
}
