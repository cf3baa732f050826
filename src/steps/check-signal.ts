import { invalidInput } from '../errors/millrace-error.ts'
import { mistakeOf } from '../json/schema-mistake.ts'
import type { StandardSchema } from '../json/standard-schema.ts'

/**
 * The schema's output for the value of a signal. It can't wait for the schema, because steps have to settle in the same
 * order every time (R1).
 *
 * @throws INVALID_INPUT
 */
export function checkSignal(schema: StandardSchema, value: unknown): unknown {
  const check = (given: unknown): Awaited<ReturnType<StandardSchema['~standard']['validate']>> => {
    const result = schema['~standard'].validate(given)
    if (!('then' in result)) return result
    // Zod also returns a promise if a transform throws, and that must not end the process
    result.then(undefined, () => {})
    throw invalidInput('schema', 'must be synchronous, and must not throw')
  }
  const result = check(value)
  if (!result.issues) return result.value
  // over HTTP, a signal without a value has null
  const absent = value === null ? check(undefined) : result
  if (!absent.issues) return absent.value
  const { path, problem } = mistakeOf(result.issues)
  throw invalidInput(`the signal's value${path && ` at ${path}`}`, problem)
}
