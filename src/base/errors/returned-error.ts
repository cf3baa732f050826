import { describeError } from './describe-error.ts'
import { invalidInput } from './millrace-error.ts'

/** For what a handler has returned, which would otherwise count as a success. @throws INVALID_INPUT */
export function assertNoError(returned: unknown, field: string): void {
  if (returned instanceof Error)
    throw invalidInput(field, `is an error: throw it instead of returning it (${describeError(returned)})`)
}
