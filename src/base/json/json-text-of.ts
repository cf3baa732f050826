import { describePlainError } from '../errors/describe-error.ts'
import { invalidInput } from '../errors/millrace-error.ts'

/**
 * A value as JSON text. Undefined, functions, BigInts and cycles are not serializable.
 *
 * @throws INVALID_INPUT naming the field
 */
export function jsonTextOf(value: unknown, field: string): string {
  let problem = 'is required and must be JSON-serializable'
  try {
    const text = JSON.stringify(value) as string | undefined
    if (text !== undefined) return text
  } catch (error) {
    problem = `is not JSON-serializable: ${describePlainError(error)}`
  }
  throw invalidInput(field, problem)
}
