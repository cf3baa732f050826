import type { CheckedType } from '../../base/api/event-type.ts'
import { counted } from '../../base/errors/text.ts'

/** Such as `checked 40 recent events, 2 invalid`. */
export function summarizeCheck(types: readonly CheckedType[]): string {
  const sum = (field: 'checked' | 'invalid'): number => types.reduce((total, one) => total + one[field], 0)
  if (sum('checked') === 0) return 'nothing was checked: no recent event has a type with a schema'
  return `checked ${counted(sum('checked'), 'recent event')}, ${sum('invalid') || 'none'} invalid`
}

/** Where an event breaks its schema, and how. */
export function explainInvalid(event: NonNullable<CheckedType['lastInvalid']>): string {
  const { offset, publishedAt, path, problem } = event
  return `the data${path && ` at ${path}`} ${problem} (offset ${offset}, ${publishedAt})`
}
