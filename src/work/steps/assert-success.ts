import { invalidInput } from '../../base/errors/millrace-error.ts'
import { assertNoError } from '../../base/errors/returned-error.ts'
import { isObject } from '../../base/json/is-object.ts'

const outcomes = new Set<unknown>(['retry', 'fail', 'return'])
const outcomeFields = new Set(['outcome', 'delayMs', 'atLeastMs', 'error', 'reason'])

/**
 * Refuses a result by which a job, a step or a consumer means to say that it has failed.
 *
 * @throws INVALID_INPUT
 */
export function assertSuccess(result: unknown, field: string): void {
  if (!isObject(result)) return
  assertNoError(result, field)
  if (outcomes.has(result.outcome) && Object.keys(result).every((key) => outcomeFields.has(key)))
    throw invalidInput(
      field,
      `is { outcome: '${result.outcome}' }, which only a queue's worker can return: throw an error to retry, retryAfter(ms, reason) to choose the time, or giveUp(reason) to fail. If it is your own data, rename the field`,
    )
}
