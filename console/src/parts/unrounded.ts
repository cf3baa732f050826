import { invalidInput } from './invalid-input.ts'

/** For a field's JSON that is parsed here, and written again for a job. @throws INVALID_INPUT */
export function unrounded(value: unknown, field: string): unknown {
  if (isRounded(value))
    throw invalidInput(field, 'has a number that JavaScript may round: write it as a string')
  return value
}

function isRounded(value: unknown): boolean {
  if (typeof value === 'number') return Math.abs(value) > Number.MAX_SAFE_INTEGER
  return value instanceof Object && Object.values(value).some(isRounded)
}
